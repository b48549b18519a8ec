//! Handles requests and messages of other nodes.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use bytes::Bytes;
use causeway_core::command::Command;
use causeway_core::ids::NodeId;
use causeway_core::name::Name;
use causeway_core::node::{Liveness, ProcessId};
use causeway_core::outcome::{Outcome, Refusal as StateRefusal};
use causeway_core::state::State;

use super::announcement::AnnouncedAddresses;
use super::explain::ErrorExplainer;
use super::leadership::Leadership;
use super::log_limiter::LogLimiter;
use super::removal::Removal;
use super::rpc::{Answer, Failure, Joined, Request, SharedDataStore};
use super::{FORWARDING_TIMEOUT, Figures, StreamServer, Wire, from_transport, successor, unexpected};
use crate::error::{ChangeRefusal, Error, MessageFault};
use crate::handle::{Handle, WeakHandle};
use crate::liveness;
use crate::transport::streams::{NotServed, StreamSender};
use crate::transport::{Handler, Peer, PeerAddress, Refusal, RefusalCode};

/// Holds no strong reference that would keep the node alive.
pub(super) struct GroupHandler {
    pub(super) handle: WeakHandle,
    pub(super) me: NodeId,
    /// The nodes of the cluster when this one joined.
    pub(super) at_join: BTreeMap<NodeId, PeerAddress>,
    pub(super) leadership: Arc<Leadership>,
    pub(super) wire: Arc<OnceLock<Wire>>,
    /// Data shared by all nodes.
    pub(super) shared_data: Arc<dyn SharedDataStore>,
    /// Metrics of this node.
    pub(super) figures: Figures,
    pub(super) streams: Arc<OnceLock<Arc<dyn StreamServer>>>,
    pub(super) moved: AnnouncedAddresses,
    pub(super) removal: Removal,
    /// Limits warnings about rejected messages.
    pub(super) refused: LogLimiter,
}

impl GroupHandler {
    /// Responds to a request of the node `from`.
    pub(super) async fn answer(&self, from: NodeId, request: Request) -> Answer {
        match self.try_answer(from, request).await {
            Ok(answer) => answer,
            Err(error) => Answer::Failed(error.into()),
        }
    }

    /// On another thread, because this one carries the heartbeats.
    async fn figures(&self, known: u64) -> Result<Answer, Error> {
        let figures = Arc::clone(&self.figures);
        causeway_host::spawn_blocking(move || Answer::Figures(figures(known))).await.map_err(|_| Error::Stopped)
    }

    async fn try_answer(&self, from: NodeId, request: Request) -> Result<Answer, Error> {
        let handle = self.handle.upgrade().ok_or(Error::Stopped)?;
        match request {
            Request::Propose(command) | Request::ProposeV6(command) => {
                let outcome = self.propose_checked(&handle, *command).await?;
                Ok(Answer::Outcome { outcome, applied: handle.status().applied })
            }
            Request::Lease { process } => self.lease(&handle, from, process).await,
            Request::ReturnLease { process } => {
                self.leadership.return_lease(leading(&handle)?, from, process);
                Ok(Answer::Done)
            }
            Request::Loads(loads) => {
                self.leadership.loads(leading(&handle)?, from, loads);
                Ok(Answer::Done)
            }
            Request::Join { token, spec } => self.admit(&handle, Command::AdmitNode { token, spec }).await,
            Request::Replace { token, spec } => self.admit(&handle, Command::ReplaceNode { token, spec }).await,
            Request::AnnounceStart { spec, process } => {
                self.moved.note(from, spec.address.as_ref(), &handle.view());
                let (outcome, applied) =
                    self.propose_or_forward(&handle, Command::StartNode { node: from, spec, process }).await?;
                Ok(Answer::Outcome { outcome, applied })
            }
            Request::Figures => self.figures(0).await,
            Request::FiguresSince(known) => self.figures(known).await,
            Request::TransferLeadership(to) => {
                let view = handle.view();
                let to = match to.or_else(|| successor(&handle.status(), &view)) {
                    Some(to) => to,
                    None => return leading(&handle).and(Err(ChangeRefusal::NoSuccessor.into())),
                };
                handle.transfer_leader(to).await?;
                Ok(Answer::Done)
            }
            Request::Share(data) => {
                let shared_data = Arc::clone(&self.shared_data);
                let taken = causeway_host::spawn_blocking(move || shared_data.update(&data)).await;
                let taken = taken.unwrap_or_else(|error| Err(error.to_string()));
                Ok(taken.map_or_else(|reason| Answer::Failed(Failure::Refused(reason)), |()| Answer::Done))
            }
        }
    }

    /// Requires that a majority confirms this node's leadership after the request has arrived: see [`crate::liveness`].
    async fn lease(&self, handle: &Handle, from: NodeId, process: ProcessId) -> Result<Answer, Error> {
        let term = leading(handle)?;
        let confirmed = handle.read_barrier().await?;
        if leading(handle)? != term {
            return Err(Error::NotLeader { leader: handle.status().leader });
        }
        let view = handle.view();
        match view.nodes.get(&from).map(|node| node.process) {
            Some(latest) if latest == process => {}
            Some(_) => return Ok(Answer::Failed(Failure::DuplicateProcess)),
            None => {
                let reason = format!("node {from} is not a member of the cluster");
                return Ok(Answer::Failed(Failure::Refused(reason)));
            }
        }
        let applied_at_least = confirmed.max(handle.status().applied);
        Ok(match self.leadership.ask(term, from, process, applied_at_least) {
            liveness::Answer::Granted { applied_at_least } => {
                Answer::Lease { length: self.leadership.terms().length, applied_at_least }
            }
            liveness::Answer::NotNow => Answer::Failed(Failure::NotNow),
            liveness::Answer::DuplicateProcess { .. } => Answer::Failed(Failure::DuplicateProcess),
        })
    }

    /// Commits a command as the leader. Rejects the replacement of a node that may still write.
    async fn propose_checked(&self, handle: &Handle, command: Command) -> Result<Outcome, Error> {
        let Command::ReplaceNode { spec, .. } = &command else { return handle.propose(command).await };
        let term = leading(handle)?;
        if self.may_run(&handle.view(), term, &spec.name) {
            return Ok(Outcome::Refused(StateRefusal::NodeAlive(spec.name.clone())));
        }
        handle.propose_in(term, command).await
    }

    /// Returns true if the process of a node may still run, as far as the leader knows. A node that was admitted but
    /// never started cannot hold a lease.
    fn may_run(&self, view: &State, term: u64, name: &Name) -> bool {
        let Some((id, node)) = view.nodes.iter().find(|(_, node)| node.name == *name) else { return false };
        let connected = || {
            let peers = self.wire.get().map(|wire| wire.transport.peers()).unwrap_or_default();
            peers.get(id).is_some_and(|peer| peer.state.is_connected())
        };
        let down = || self.leadership.liveness_snapshot(term, view).nodes.get(id) == Some(&Liveness::Down);
        *id == self.me || connected() || (node.starts > 0 && !down())
    }

    /// Commits a command for a node that knows no leader, forwarding it to the leader if necessary.
    async fn propose_or_forward(&self, handle: &Handle, command: Command) -> Result<(Outcome, u64), Error> {
        match self.propose_checked(handle, command.clone()).await {
            Err(Error::NotLeader { leader: Some(leader) }) if leader != self.me => {
                self.forward(handle, leader, command).await
            }
            outcome => Ok((outcome?, handle.status().applied)),
        }
    }

    async fn admit(&self, handle: &Handle, command: Command) -> Result<Answer, Error> {
        // The requesting node knows none of the others, so it gets a complete explanation if there is no leader.
        let in_words = |error: Error| match error {
            Error::NotLeader { .. } => Error::RefusedByPeer { reason: self.explainer(handle).explain(&error) },
            other => other,
        };
        let (outcome, applied) = self.propose_or_forward(handle, command).await.map_err(in_words)?;
        let node = match outcome {
            Outcome::NodeAdmitted(node) => node,
            Outcome::Refused(refusal) => return Ok(Answer::NotJoined(refusal)),
            other => return Ok(Answer::Failed(Failure::Refused(format!("unexpected outcome: {other:?}")))),
        };
        // This node may be behind the leader. That does not matter, because the addresses in its state suffice to find
        // the leader.
        let mut status = handle.watch_status();
        let _seen = tokio::time::timeout(FORWARDING_TIMEOUT, status.wait_for(|status| status.applied >= applied)).await;
        let view = handle.view();
        let Some(cluster) = view.cluster else {
            return Ok(Answer::Failed(Failure::Refused("the cluster is not initialised yet".to_owned())));
        };
        let others = view.nodes.iter().filter(|(id, _)| **id != node);
        let others = others.filter_map(|(id, is)| Some((*id, is.name.clone(), is.address.clone()?))).collect();
        Ok(Answer::Joined(Joined { cluster, node, others, shared_data: self.shared_data.current() }))
    }

    /// Returns true if requests other than Raft messages are accepted from a node. Its certificate proves only its
    /// name. The state tells which id belongs to the name, and whether the node is still a member.
    fn belongs(&self, peer: &Peer) -> bool {
        peer.is_member && self.handle.upgrade().is_some_and(|handle| is_known(&handle.view(), peer))
    }

    /// Returns true if Raft messages are accepted from a node. Raft follows any sender with a higher term, and a
    /// removed node could claim a new id, so the sender must be known. Nothing is lost by that: this node has no
    /// address to answer an unknown one.
    fn takes_part(&self, handle: &Handle, peer: &Peer) -> bool {
        let (view, id) = (handle.view(), peer.identity.node);
        if view.nodes.contains_key(&id) {
            return is_known(&view, peer);
        }
        let is_catching_up = view.highest_node < self.me;
        if is_catching_up && self.at_join.get(&id).is_some_and(|node| node.name == peer.identity.name) {
            return true;
        }
        // A removed node is a member until the change of the membership is committed.
        handle.status().members.iter().any(|member| member.node == id)
    }

    fn explainer(&self, handle: &Handle) -> ErrorExplainer {
        let peers = self.wire.get().map(|wire| wire.transport.peers()).unwrap_or_default();
        let (view, status) = (handle.view(), handle.status());
        let removed = self.removal.look(&view, &status, &peers);
        ErrorExplainer::new(self.me, view, status, peers, removed)
    }

    async fn forward(&self, handle: &Handle, leader: NodeId, command: Command) -> Result<(Outcome, u64), Error> {
        let wire = self.wire.get().ok_or(Error::NotLeader { leader: Some(leader) })?;
        let limit = handle.proposal_timeout().saturating_add(FORWARDING_TIMEOUT);
        let asked = wire.transport.request(leader, Request::Propose(command.into()).encode()?, limit).await;
        match Answer::decode(&asked.map_err(|error| from_transport(leader, error))?)? {
            Answer::Outcome { outcome, applied } => Ok((outcome, applied)),
            Answer::Failed(failure) => Err(failure.into()),
            other => Err(unexpected(other)),
        }
    }
}

/// Returns true if the state contains a node with this id and name. If not, the node was removed or never admitted, or
/// this node does not know it yet.
fn is_known(view: &State, peer: &Peer) -> bool {
    view.nodes.get(&peer.identity.node).is_some_and(|node| node.name == peer.identity.name)
}

/// The current term, if this node is the leader and its view is complete.
fn leading(handle: &Handle) -> Result<u64, Error> {
    let status = handle.status();
    if status.ready { Ok(status.term) } else { Err(Error::NotLeader { leader: status.leader }) }
}

impl Handler for GroupHandler {
    fn raft(&self, peer: &Peer, message: Vec<u8>) {
        let Some(handle) = self.handle.upgrade().filter(|_| !self.removal.is_excluded()) else { return };
        let from = peer.identity.node;
        let received = if self.takes_part(&handle, peer) {
            handle.receive(from, &message)
        } else {
            Err(handle.refuse(MessageFault::Unexpected { reason: "the sender is not a node of the cluster" }))
        };
        if let Err(error) = received
            && self.refused.now(Instant::now())
        {
            let refused = handle.status().refused_messages;
            tracing::warn!(%from, %error, refused, "rejected a message of another node; further ones are only counted");
        }
    }

    async fn request(&self, from: Arc<Peer>, body: Vec<u8>) -> Vec<u8> {
        let answer = match Request::decode(&body) {
            // If connections use TLS, the peer has proved the name of its identity.
            Ok(Request::Join { spec, .. } | Request::Replace { spec, .. } | Request::AnnounceStart { spec, .. })
                if spec.name != from.identity.name =>
            {
                Answer::Failed(Failure::Refused(format!("{} is not {}", from.identity.name, spec.name)))
            }
            // Without certificates, anybody could use the name.
            Ok(Request::Replace { token: None, .. }) if from.certificate_expires_at.is_none() => {
                Answer::NotJoined(StateRefusal::NoSuchJoinToken)
            }
            Ok(request @ (Request::Join { .. } | Request::Replace { .. })) => {
                self.answer(from.identity.node, request).await
            }
            Ok(request) if self.belongs(&from) => self.answer(from.identity.node, request).await,
            Ok(_) => Answer::Failed(Failure::Refused("only nodes of the cluster may send this request".to_owned())),
            Err(error) => Answer::Failed(Failure::Refused(format!("the request cannot be decoded: {error}"))),
        };
        answer.encode()
    }

    async fn serve_stream(&self, from: Arc<Peer>, opening: Bytes, sender: StreamSender) -> Result<(), NotServed> {
        if !self.belongs(&from) {
            return Err(NotServed::UnknownNode);
        }
        match self.streams.get() {
            Some(server) => server.serve(from, opening, sender).await,
            None => Err(NotServed::NotSupported),
        }
    }

    fn unreachable(&self, to: NodeId) {
        if let Some(handle) = self.handle.upgrade() {
            handle.unreachable(to);
        }
    }

    /// Rejects nodes that were removed, and reports the reason. If this node's state may be outdated, the connection is
    /// accepted, but nothing that arrives on it until this node knows the sender.
    fn admit(&self, peer: &Peer) -> Result<(), Refusal> {
        let Some(handle) = self.handle.upgrade() else { return Ok(()) };
        let view = handle.view();
        let (id, name, status) = (peer.identity.node, &peer.identity.name, handle.status());
        if !peer.is_member || view.nodes.is_empty() {
            return Ok(());
        }
        match view.nodes.get(&id) {
            Some(node) if node.name == *name => Ok(()),
            Some(node) => {
                let reason = format!("node {id} is named {0}, not {name}: set node.name back to {0}", node.name);
                Err(Refusal::new(RefusalCode::OtherName, reason))
            }
            // It is a member until its removal is committed.
            None if status.members.iter().any(|member| member.node == id) => Ok(()),
            None if id <= view.highest_node => {
                let reason = format!("{name} (node {id}) was removed from the cluster");
                Err(Refusal::new(RefusalCode::Removed, reason))
            }
            // This node is the leader and has a complete state, so the node was never admitted.
            None if status.ready => {
                let reason = format!("{name} (node {id}) was never admitted to the cluster");
                Err(Refusal::new(RefusalCode::NotAdmitted, reason))
            }
            None => Ok(()),
        }
    }
}
