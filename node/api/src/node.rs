//! Nodes of the cluster, and what is asked of the cluster itself.

use causeway_core::ids::{NodeId, Timestamp};
use causeway_core::name::Name;
use causeway_core::node::MemberRole;
use causeway_core::queue_part::QueuePart;
use serde::{Deserialize, Serialize};

use crate::node_figures::{NodeFigures, NodeLiveness};

/// A node, as the node that answers knows it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeView {
    /// Its number, never used again.
    pub id: NodeId,
    /// Its name.
    pub name: Name,
    /// Its region label.
    pub region: Name,
    /// Its cluster address; none for a node that is alone.
    pub address: Option<String>,
    /// Its requested role.
    pub role: MemberRole,
    /// Its current role in the Raft group; none if it is no member yet.
    pub member: Option<MemberRole>,
    /// True if it leads.
    pub leader: bool,
    /// True if it is the node that answers.
    pub answers: bool,
    /// `up`, `silent` (it may still hold a lease) or `down`, by the leader's word; none while it is not heard, and
    /// while a new leader had no time to hear the node.
    pub liveness: Option<NodeLiveness>,
    /// Log entries that it lacks, by the leader's word; none while it is not heard.
    pub behind_entries: Option<u64>,
    /// Connection from the answering node: `connected`, or why not. None for that node itself.
    pub connection: Option<String>,
    /// True if its partitions are to go elsewhere.
    pub draining: bool,
    /// True if they are, because its process is about to end.
    #[serde(default)]
    pub leaving: bool,
    /// Partitions that it runs.
    pub partitions: usize,
    /// Partitions among them that are on their way to another node.
    pub leaving_partitions: usize,
    /// Partitions of other nodes that are on their way to it.
    #[serde(default)]
    pub arriving_partitions: usize,
    /// The newest version of the command set that its build knows.
    pub command_version: u16,
    /// Number of starts of its process.
    pub starts: u64,
    /// When it started last; when it was let in before its first start.
    pub started_at: Timestamp,
    /// Its own report; none if it sent none within the last three seconds.
    #[serde(default)]
    pub figures: Option<NodeFigures>,
}

/// A node as it is behind a change of it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ChangedNode {
    /// The node.
    #[serde(flatten)]
    pub node: NodeView,
    /// Side effects of the change that may be unwanted; left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A partition that is on its way from one living node to another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MoveView {
    /// The stream.
    pub stream: Name,
    /// Its part of the source topic.
    pub source: QueuePart,
    /// Its owner, until that one has released it.
    pub from: NodeId,
    /// Its next owner.
    pub to: NodeId,
}

/// The answer of `GET /v1/nodes`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeList {
    /// The nodes, in the order of their numbers. One whose `member` is none is to be made a member.
    pub items: Vec<NodeView>,
    /// Always none: a cluster has few nodes.
    pub next: Option<String>,
    /// Members of the Raft group that are no nodes of the cluster, or none yet as far as the node that answers knows.
    /// They are taken out; one whose vote counts still is needed for a majority.
    #[serde(default)]
    pub strange_members: Vec<StrangeMember>,
    /// Why the node that answers is no member of the cluster any more; none while nothing says so.
    #[serde(default)]
    pub removed: Option<String>,
    /// The upgrade that is not finished; none if there is none.
    #[serde(default)]
    pub upgrade: Option<Upgrade>,
}

/// An upgrade that is not finished: every node can still go back to the previous version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Upgrade {
    /// Version of the command set that the cluster uses.
    pub from: u16,
    /// Latest version that a node supports.
    pub to: u16,
    /// Nodes that do not support it yet.
    pub waiting_for: Vec<Name>,
}

/// A member of the Raft group that is no node of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StrangeMember {
    /// Its number.
    pub id: NodeId,
    /// Its role in the Raft group.
    pub member: MemberRole,
    /// True if it leads.
    pub leader: bool,
    /// Log entries that it lacks, by the leader's word; none while it is not heard.
    pub behind_entries: Option<u64>,
    /// Connection from the answering node: `connected`, or why not. None if that node does not connect to it.
    pub connection: Option<String>,
}

/// Body of `POST /v1/cluster/join-tokens`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct IssueJoinToken {
    /// Role of the node that joins with it; a voter when left out.
    #[serde(default)]
    pub role: MemberRole,
    /// Lifetime in seconds, 60 to 604,800; an hour when left out.
    #[serde(default = "an_hour")]
    pub valid_seconds: u64,
}

fn an_hour() -> u64 {
    3_600
}

/// A join token, shown once.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct JoinTokenAnswer {
    /// The token. It is kept nowhere.
    pub token: String,
    /// Role of the node that joins with it.
    pub role: MemberRole,
    /// When it ends.
    pub expires_at: Timestamp,
    /// Cluster addresses of members: any of them will do.
    pub members: Vec<String>,
}

impl std::fmt::Debug for JoinTokenAnswer {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("JoinTokenAnswer").field("role", &self.role).finish_non_exhaustive()
    }
}

/// Query of `GET /v1/cluster/backup`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct BackupQuery {
    /// Take what the node that answers has applied, without a majority's word that nothing newer is committed.
    pub stale: bool,
}

/// Body of `POST /v1/cluster/leader`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct TransferLeader {
    /// Next leader; the voter that lacks least when left out.
    pub to: Option<Name>,
}
