//! Implements [`Cluster`] for the Raft group.

use std::time::Duration;

use causeway_api::status::RaftStatus;
use causeway_cluster::transport::{LinkState, PeerStatus};
use causeway_cluster::{Backup, ChangeRefusal, Error, Group, MemberStatus, Role, SharedData};
use causeway_core::command::Command;
use causeway_core::ids::NodeId;
use causeway_core::node::MemberRole;
use causeway_core::outcome::Outcome;
use futures::FutureExt;
use futures::future::BoxFuture;
use zeroize::Zeroizing;

use crate::state::{Cluster, Member, NoBackup, NoTransfer, ProposeError};

/// Time that another node has for writing keys to its disk and confirming it.
const SHARING: Duration = Duration::from_secs(5);

impl Cluster for Group {
    fn propose(&self, command: Command) -> BoxFuture<'static, Result<Outcome, ProposeError>> {
        let cluster = self.clone();
        async move { Group::propose(&cluster, command).await.map_err(|error| not_done(&cluster, &error)) }.boxed()
    }

    fn catch_up(&self) -> BoxFuture<'_, ()> {
        self.read_barrier().map(drop).boxed()
    }

    fn backup(&self, stale: bool) -> BoxFuture<'static, Result<Backup, NoBackup>> {
        let cluster = self.clone();
        async move {
            Group::backup(&cluster, stale).await.map_err(|error| match error {
                Error::Unstorable { .. } | Error::Fatal(_) => NoBackup::Failed(error.to_string()),
                other => NoBackup::Unconfirmed(cluster.explainer().explain(&other)),
            })
        }
        .boxed()
    }

    fn share_keys(&self, node: NodeId, keys: Zeroizing<Vec<u8>>) -> BoxFuture<'static, Result<(), String>> {
        let cluster = self.clone();
        async move {
            let shared = Group::share(&cluster, node, SharedData(keys.to_vec()), SHARING).await;
            shared.map_err(|error| match error {
                Error::RefusedByPeer { reason } => reason,
                Error::Timeout { waited } => format!("it has not answered within {} s", waited.as_secs()),
                _ => "it is not connected".to_owned(),
            })
        }
        .boxed()
    }

    fn members(&self) -> Vec<Member> {
        let (status, peers) = (self.status(), self.peers());
        let seen = |member: &MemberStatus| Member {
            node: member.node,
            role: Some(if member.is_voter() { MemberRole::Voter } else { MemberRole::Learner }),
            connection: peers.get(&member.node).map(connection),
        };
        status.members.iter().map(seen).collect()
    }

    fn transfer_leader(&self, to: Option<NodeId>) -> BoxFuture<'static, Result<(), NoTransfer>> {
        let cluster = self.clone();
        async move { Group::transfer_leader(&cluster, to).await.map_err(|error| not_handed_over(&cluster, &error)) }
            .boxed()
    }

    fn raft(&self) -> RaftStatus {
        let status = self.status();
        let role = match status.role {
            Role::Leader => "leader",
            Role::Follower => "follower",
            Role::Candidate => "candidate",
        };
        RaftStatus {
            role: role.to_owned(),
            leader: status.leader,
            term: status.term,
            applied_index: status.applied,
            apply_lag_entries: status.committed.saturating_sub(status.applied),
            nodes: Group::view(self).nodes.len(),
            removed: self.removed(),
        }
    }
}

fn not_done(cluster: &Group, error: &Error) -> ProposeError {
    ProposeError {
        outcome_is_unknown: error.outcome_is_unknown(),
        leader: if let Error::NotLeader { leader } = error { *leader } else { None },
        why: cluster.explainer().explain(error),
    }
}

/// Distinguishes problems that need an action first from temporary ones.
fn not_handed_over(cluster: &Group, error: &Error) -> NoTransfer {
    use ChangeRefusal::{NoSuccessor, NotCaughtUp, NotVoter};
    match error {
        Error::Change(NotVoter { .. }) => NoTransfer::CannotLead(format!(
            "{}: only a voter leads, so a learner has to be made one first with `causeway cluster promote`",
            cluster.explainer().explain(error)
        )),
        Error::Change(NotCaughtUp { .. } | NoSuccessor) | Error::NotTransferred { .. } => {
            NoTransfer::CannotLead(cluster.explainer().explain(error))
        }
        error => NoTransfer::Failed(not_done(cluster, error)),
    }
}

fn connection(peer: &PeerStatus) -> String {
    match &peer.state {
        LinkState::Connecting => "connecting".to_owned(),
        LinkState::Connected { .. } => "connected".to_owned(),
        LinkState::Refused(refusal) => format!("refused: {refusal}"),
        LinkState::Disconnected(error) => format!("disconnected: {error}"),
    }
}
