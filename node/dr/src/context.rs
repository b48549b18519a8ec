//! Parts of the node that disaster recovery uses.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;

use causeway_api::node_figures::{LeaseState, NodeFigures};
use causeway_cluster::Group;
use causeway_cluster::transport::LinkState;
use causeway_core::command::Command;
use causeway_core::ids::NodeId;
use causeway_core::name::Name;
use causeway_core::privacy::Audience;
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_runtime::connections::ClientPool;
use causeway_runtime::status::StatusBoard;
use causeway_runtime::status::node::NodeBoard;
use causeway_runtime::telemetry::RateHistory;
use serde_json::Value;
use tokio::time::Instant;

use crate::links::board::LinkBoard;

/// The cluster as one member sees it.
pub trait Membership: Send + Sync {
    /// The state as applied by this node.
    fn view(&self) -> Arc<State>;

    /// Reason why no change can be committed until nodes return or an operator acts.
    fn no_majority(&self) -> Option<String>;

    /// Members to which this node has no connection.
    fn unreachable(&self) -> BTreeSet<NodeId>;
}

impl Membership for Group {
    fn view(&self) -> Arc<State> {
        Group::view(self)
    }

    fn no_majority(&self) -> Option<String> {
        self.explainer().no_majority()
    }

    fn unreachable(&self) -> BTreeSet<NodeId> {
        let peers = self.peers();
        peers.iter().filter(|(_, peer)| !matches!(peer.state, LinkState::Connected { .. })).map(|(id, _)| *id).collect()
    }
}

/// Commits changes with audit records, in the name of a user or a task.
pub trait Committer {
    type Error: From<RequestError> + Display;

    /// Commits a command. A refusal is an error.
    fn commit(&self, command: Command) -> impl Future<Output = Result<(), Self::Error>>;

    /// Records a change at the instances of a link. Afterwards, the view includes everything committed before.
    fn record(
        &self,
        action: &str,
        link: &Name,
        before: &Value,
        after: &Value,
    ) -> impl Future<Output = Result<(), Self::Error>>;
}

/// The side from which a link is examined.
#[derive(Debug, Clone, Copy)]
pub struct Asker<'a> {
    /// The committed state.
    pub whole: &'a State,
    /// The part of it that the user may see.
    pub view: &'a State,
    /// False if the user must not learn of buses, producers, and groups outside the link.
    pub sees_everything: bool,
    /// False if the user must not learn the names of the brokers' users.
    pub sees_users: bool,
    /// Decides whether findings have reasons that can quote a message.
    pub audience: Audience,
    /// Lists of clients from before this time are made anew.
    pub since: Instant,
}

impl<'a> Asker<'a> {
    #[must_use]
    pub fn now(whole: &'a State, view: &'a State, sees_everything: bool) -> Self {
        let (sees_users, audience) = (sees_everything, Audience::Everyone);
        Self { whole, view, sees_everything, sees_users, audience, since: Instant::now() }
    }
}

#[derive(Clone)]
pub struct Context {
    pub cluster: Arc<dyn Membership>,
    pub links: Arc<LinkBoard>,
    pub instances: Arc<ClientPool>,
    /// Partitions of all nodes.
    pub board: Arc<StatusBoard>,
    pub rates: Arc<RateHistory>,
    pub nodes: Arc<NodeBoard>,
}

impl Context {
    /// True if this node [`acts`].
    pub(crate) fn acts(&self) -> bool {
        acts(&self.nodes.own().figures)
    }
}

/// True if a node acts for the whole cluster. A leader that lost its majority has no lease.
pub(crate) fn acts(node: &NodeFigures) -> bool {
    node.leads && node.lease != LeaseState::None
}
