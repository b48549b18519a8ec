//! Partitions: shown with every figure, and resolved when they wait for a decision.

use causeway_core::checkpoint::Checkpoint;
use causeway_core::delivery::ParkedRecord;
use causeway_core::fault::{Fault, Resolution};
use causeway_core::ids::{Epoch, Generation, Incarnation, NodeId, Timestamp};
use causeway_core::queue_part::QueuePart;
use causeway_core::rules::Activation;
use causeway_core::topic::{QueueId, StartPosition};
use serde::{Deserialize, Serialize};

use crate::status::ConditionView;

/// A partition, with every figure that is known.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PartitionView {
    /// Its part of the source topic: a queue, or a lane of one.
    pub source: QueuePart,
    /// The one target queue of its copies.
    pub target: QueueId,
    /// Its state.
    #[serde(flatten)]
    pub condition: ConditionView,
    /// The node that runs it.
    pub owner: Option<NodeId>,
    /// The number of that ownership.
    pub epoch: Epoch,
    /// The stream's generation that it copies for.
    pub generation: Generation,
    /// Start position while there is no checkpoint.
    pub start: StartPosition,
    /// The current life of the source queue.
    pub source_incarnation: Incarnation,
    /// The current life of the target queue.
    pub target_incarnation: Incarnation,
    /// Committed progress; none before the first.
    pub checkpoint: Option<Checkpoint>,
    /// The fault that stopped it; action needed.
    pub fault: Option<FaultView>,
    /// The latest decisions, oldest first.
    pub resolved: Vec<ResolvedView>,
    /// Number of times that the target had lost acknowledged messages, which were copied again.
    pub rewinds: u64,
    /// From which source offset on which version of the stream's rules decided; oldest first.
    #[serde(default)]
    pub activations: Vec<Activation>,
    /// Records that could not be copied and were left out; oldest first.
    #[serde(default)]
    pub parked: Vec<ParkedRecord>,
    /// Live figures; none where the node that answers does not run it.
    pub figures: Option<PartitionFiguresView>,
}

/// Why a partition is stopped, and what can be decided.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FaultView {
    /// The stable code.
    pub code: String,
    /// The cause, in one sentence.
    pub message: String,
    /// The documentation page of the code.
    pub help: String,
    /// Since when. No other fault of the partition was raised at this time: a decision names its fault by it.
    pub since: Timestamp,
    /// The fault with its exact range.
    pub detail: Fault,
    /// Offset at which copying continues after a skip; none if it cannot be skipped.
    pub skip_to: Option<i64>,
}

/// A fault that an operator decided about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ResolvedView {
    /// The fault that had stopped the partition.
    pub fault: Fault,
    /// The decision.
    pub decision: ResolveRequest,
    /// When.
    pub at: Timestamp,
}

/// Live figures of a partition. Counters count since its present owner began to run it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PartitionFiguresView {
    /// Messages read from the source.
    pub read_messages: u64,
    /// Bytes of stored records read from the source.
    pub read_bytes: u64,
    /// Messages among those read that a slave of the source answered.
    pub slave_read_messages: u64,
    /// Messages written to the target.
    pub copied_messages: u64,
    /// Bytes of encoded messages written to the target.
    pub copied_bytes: u64,
    /// Messages left out by the filter.
    pub filtered_messages: u64,
    /// Messages left out because they had passed the target already.
    pub looped_messages: u64,
    /// Messages that could not be copied and became dead letters.
    pub dead_letter_messages: u64,
    /// Copies that a dead owner wrote after its time.
    pub zombie_writes: u64,
    /// Messages that may stand at the target twice: only streams from or to a gRPC port have such.
    #[serde(default)]
    pub possible_duplicates: u64,
    /// Bytes read ahead and not yet acknowledged by the target.
    pub in_flight_bytes: u64,
    /// By which path the source is read: `direct`, or `relay` through the node of `relay`; none while it is not
    /// known.
    #[serde(default)]
    pub read_path: Option<ReadPathView>,
    /// The node that reads for the owner; none where the owner reads the source itself.
    #[serde(default)]
    pub relay: Option<NodeId>,
    /// True for a quiet queue of a standby that is only checked every 20 s. Its lag is that of the last check.
    #[serde(default)]
    pub dormant: bool,
    /// The next source offset to read.
    pub source_next: Option<i64>,
    /// One past the newest source message, as last seen; none while the source, or who reads it, does not answer.
    pub source_maximum: Option<i64>,
    /// The first source offset that is not durable at the target; never below that of the checkpoint.
    pub durable_next: Option<i64>,
    /// Messages that the source holds and the target does not.
    pub lag_messages: Option<u64>,
    /// Lag of the target.
    pub lag_seconds: Option<f64>,
    /// Upper bound of the age of what would be lost if the source were gone now.
    pub rpo_seconds: Option<f64>,
    /// Messages written a second, averaged over the last seconds.
    pub copied_messages_per_second: Option<f64>,
    /// When everything the source held was last known to be durable at the target.
    pub caught_up_at: Option<Timestamp>,
    /// When a checkpoint was last committed.
    pub checkpoint_at: Option<Timestamp>,
}

/// By which path a source is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ReadPathView {
    /// The owner asks the broker itself.
    Direct,
    /// Another node reads near the source and sends on what it reads.
    Relay,
}

/// Query of a decision.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ResolveQuery {
    /// Check everything and answer what would be done, but do nothing.
    pub dry_run: bool,
    /// Decide only about the fault that was raised at this time; about whatever fault there is when left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault_since: Option<Timestamp>,
}

/// Query of `POST /v1/streams/NAME:retire-queues`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct RetireQueuesQuery {
    /// Check everything and answer what would be done, but do nothing.
    pub dry_run: bool,
    /// Source queues as `BROKER/QUEUE`, separated by commas; all that have ended when left out.
    pub queues: String,
    /// Retire them even if messages were not copied, or if it is not known.
    pub force: bool,
}

/// Source queues that were retired, or would be with `dry_run=true`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RetiredQueues {
    /// True when nothing was changed.
    pub dry_run: bool,
    /// The queues; empty when none has ended.
    pub queues: Vec<RetiredQueue>,
}

/// A source queue from which nothing more is copied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RetiredQueue {
    /// The queue, or a lane of one.
    pub source: QueuePart,
    /// Messages that were not copied; none where it is not known.
    pub uncopied_messages: Option<u64>,
}

/// The body of `POST /v1/streams/NAME/partitions/BROKER/QUEUE:resolve`: `{"retry":{}}`, `{"skip":{}}` or
/// `{"restart":{"start":...}}`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ResolveRequest {
    /// Try again where it stopped; right after the cause was repaired outside.
    Retry {},
    /// Leave the range or record out and go on behind it.
    Skip {},
    /// Copy again from a position, whatever was copied before.
    Restart {
        /// The position.
        #[serde(deserialize_with = "crate::typed::start")]
        start: StartPosition,
    },
}

impl From<ResolveRequest> for Resolution {
    fn from(request: ResolveRequest) -> Self {
        match request {
            ResolveRequest::Retry {} => Self::Retry,
            ResolveRequest::Skip {} => Self::Skip,
            ResolveRequest::Restart { start } => Self::Restart { start },
        }
    }
}

impl From<Resolution> for ResolveRequest {
    fn from(resolution: Resolution) -> Self {
        match resolution {
            Resolution::Retry => Self::Retry {},
            Resolution::Skip => Self::Skip {},
            Resolution::Restart { start } => Self::Restart { start },
        }
    }
}

/// Effect of a decision, or its preview with `dry_run=true`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ResolveAnswer {
    /// True when nothing was changed.
    pub dry_run: bool,
    /// The fault for which the partition needs, or needed, a decision.
    pub fault: FaultView,
    /// The decision.
    pub decision: ResolveRequest,
    /// Its meaning, in one sentence.
    pub effect: String,
    /// The source offset where copying goes on; none where the source decides it (earliest, latest, by time).
    pub continues_at: Option<i64>,
    /// Messages that will never be copied because of it; none where it is not known.
    pub left_out_messages: Option<u64>,
    /// The new epoch; none for a dry run.
    pub epoch: Option<Epoch>,
}
