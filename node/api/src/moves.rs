//! Records of the switchovers and failovers of a link.

use causeway_core::ids::Timestamp;
use causeway_core::link::moves::Presence;
use causeway_core::name::Name;
use causeway_core::operation::{OperationKind, OperationStep};
use serde::{Deserialize, Serialize};

/// The answer of `GET /v1/links/NAME/moves`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MoveList {
    /// The last eight moves, latest first.
    pub items: Vec<MoveRecordView>,
}

/// A switchover or failover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MoveRecordView {
    /// `switchover` or `failover`.
    pub kind: OperationKind,
    /// The old primary.
    pub from: Name,
    /// The new primary.
    pub to: Name,
    /// Its start.
    pub began: Timestamp,
    /// Its steps so far.
    pub steps: Vec<StepRecord>,
    /// Time since which producers can send to the new primary; none until then, and if the move was turned back.
    pub opened: Option<Timestamp>,
    /// End of its last step. A failover ends when the lost instance is closed.
    pub ended: Option<Timestamp>,
    /// Of a failover: maximum age of the messages that were not copied, in seconds; none if it is not known.
    pub lost_seconds: Option<u64>,
    /// Of a failover: maximum number of delayed messages that the new primary could not take. Left out without any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undelivered_messages: Option<u64>,
    /// The last plan before it; none if the node that made it has stopped.
    pub plan: Option<PlanRecord>,
    /// None until some seconds after the opening.
    pub roll_call: Option<RollCallView>,
}

/// A step of a move.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StepRecord {
    /// Its name.
    pub step: OperationStep,
    /// Its start.
    pub since: Timestamp,
}

/// The plan of a move. Each number is none if it was not known.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PlanRecord {
    /// Time at which it was made.
    pub at: Timestamp,
    /// Kinds of its findings, worst first.
    pub findings: Vec<String>,
    /// Messages that were not copied yet. A switchover waits for them.
    pub not_copied_messages: Option<u64>,
    /// Messages that groups would skip.
    pub skipped_messages: Option<u64>,
    /// Messages that groups would consume again.
    pub repeated_messages: Option<u64>,
}

/// The whereabouts of the applications that were active before a move.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RollCallView {
    /// Time of its last change.
    pub at: Timestamp,
    /// True once all applications have had time to arrive.
    pub complete: bool,
    /// True while it is kept current: for a day, or until the next move.
    pub open: bool,
    /// False if no node had watched the traffic before the move. It then lists only producers that have stayed.
    pub knows_traffic: bool,
    /// Numbers of topics, by the state of their producers.
    pub topics: RollTotals,
    /// Numbers of consumer groups. A group counts once for each topic.
    pub groups: RollTotals,
    /// The worst 200.
    pub items: Vec<RollEntryView>,
}

/// Numbers of a roll call, by state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RollTotals {
    /// Active at the new primary.
    pub arrived: u32,
    /// Still at the old instance.
    pub stayed: u32,
    /// Overdue at the new primary.
    pub silent: u32,
    /// Possibly on their way.
    pub awaited: u32,
    /// Too seldom active to be missed yet, or with nothing to consume.
    pub quiet: u32,
    /// The new primary does not tell.
    pub unknown: u32,
    /// The highest `arrived_seconds` of those that are listed.
    pub last_arrival_seconds: Option<u32>,
}

/// The producers of a topic, or a consumer group in a topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RollEntryView {
    /// Its name at the link's source.
    pub topic: String,
    /// None for the producers.
    pub group: Option<String>,
    /// Its whereabouts.
    pub state: Presence,
    /// Up to five addresses of its clients, as brokers see them.
    pub hosts: Vec<String>,
    /// Time after the opening at which it was first seen at the new primary.
    pub arrived_seconds: Option<u32>,
    /// The remedy; none if nothing is wrong.
    pub advice: Option<String>,
}

impl RollCallView {
    /// Number of entries that have stayed or are silent.
    #[must_use]
    pub fn left_behind(&self) -> u32 {
        [self.topics, self.groups].iter().flat_map(|all| [all.stayed, all.silent]).fold(0, u32::saturating_add)
    }
}
