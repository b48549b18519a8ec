//! Commands for buses, and the reasons for rejecting them. The order of variants is part of the stored form.

use serde::{Deserialize, Serialize};

use super::ClosedLetters;
use crate::bus::{Object, ObjectId, Offsets, Progress, ReaderId, Replay, RuleId, Skip, Stop, Translation};
use crate::error_code::ErrorCode;
use crate::ids::{Epoch, NodeId, Timestamp};
use crate::name::Name;
use crate::topic::Endpoint;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BusCommand {
    /// Creates or changes an object.
    Put {
        object: Object,
        /// Expected current version; none if the object must not exist yet.
        expected: Option<u64>,
        /// Ends of the queues that a rule or a source reads, as the proposer found them. New readers begin there.
        ends: Offsets,
    },
    /// Removes an object that no other one needs. Nothing changes at an instance.
    Delete {
        id: ObjectId,
    },
    SetAllowList {
        rules: Vec<String>,
        expected: u64,
    },
    /// Makes a node the owner of a reader.
    Assign {
        reader: ReaderId,
        /// Current epoch of the reader.
        epoch: Epoch,
        node: NodeId,
    },
    /// Asks the owner of a reader to release it.
    Revoke {
        reader: ReaderId,
        /// Current epoch of the reader.
        epoch: Epoch,
    },
    /// Progress of many readers in one log entry. Each report is accepted or rejected on its own.
    Record {
        node: NodeId,
        reports: Vec<Report>,
    },
    /// Lets a stopped reader continue.
    Decide {
        reader: ReaderId,
        /// The events that the operator saw, so that no others are skipped.
        at: Skip,
        decision: Decision,
    },
    /// Begins a replay at all targets of these rules. None cancels their replays.
    Replay {
        rules: Vec<RuleId>,
        replay: Option<Replay>,
    },
    /// A command whose offsets were read in this topic, and not in the one that the settings name.
    At {
        topic: Endpoint,
        command: Box<BusCommand>,
    },
    /// Lets a reader continue in another topic.
    Move {
        reader: ReaderId,
        /// Epoch and revision whose positions were translated.
        epoch: Epoch,
        revision: u64,
        to: Box<Translation>,
    },
    /// Keeps other requests from the dead letters of a target, so that none is sent twice.
    LockDeadLetters {
        reader: ReaderId,
        until: Timestamp,
    },
    /// Notes dead letters that were sent again or discarded, and ends the lock.
    CloseDeadLetters {
        reader: ReaderId,
        locked_until: Timestamp,
        decision: Decision,
        closed: ClosedLetters,
    },
}

/// Progress of one reader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub reader: ReaderId,
    pub epoch: Epoch,
    /// Revision that the owner ran. A stop of an earlier one is ignored, because its cause may be gone.
    pub revision: u64,
    pub progress: Progress,
    /// With [`ErrorCode::DeliveryFailed`] the reader has not stopped, but retries that event.
    pub stop: Option<Stop>,
    /// True if the owner has stopped for good, and another node may begin.
    pub releases: bool,
}

/// Decision about the events at which a reader has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Decision {
    Retry,
    Skip,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum BusRefusal {
    #[error("{0} already exists")]
    Exists(ObjectId),
    #[error("there is no {0}")]
    Missing(ObjectId),
    #[error("there is no {0}")]
    NoSuchReader(ReaderId),
    #[error("{object} is used by {user}: change or delete that first")]
    InUse { object: ObjectId, user: ObjectId },
    #[error("instance {instance} is used by {user}")]
    InstanceInUse { instance: Name, user: ObjectId },
    #[error("the {part} of {object} cannot be changed: create another one instead")]
    Fixed { object: ObjectId, part: String },
    #[error("{object} would write into a topic of bus {bus}: name another topic")]
    TopicOfBus { object: ObjectId, bus: Name },
    #[error("the limit of {maximum} {what} is reached")]
    Limit { what: String, maximum: usize },
    #[error("{0} is not stopped at that event: show it again")]
    NotStopped(ReaderId),
    #[error("{0} is still replaying: wait until it has finished, or cancel that replay")]
    Replaying(ReaderId),
    #[error("rule {0} is disabled: enable it first")]
    Disabled(RuleId),
    #[error("{0} has not followed its link yet: try again when it runs")]
    Moving(ReaderId),
    #[error("another request works on the dead letters of {0}: try again in a moment")]
    LettersLocked(ReaderId),
}

impl BusRefusal {
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Exists(_) => ErrorCode::NameTaken,
            Self::Missing(_) | Self::NoSuchReader(_) => ErrorCode::NoSuchObject,
            Self::InUse { .. } | Self::Replaying(_) | Self::Moving(_) | Self::LettersLocked(_) => {
                ErrorCode::ObjectInUse
            }
            Self::InstanceInUse { .. } => ErrorCode::InstanceInUse,
            Self::Fixed { .. } | Self::TopicOfBus { .. } | Self::Limit { .. } | Self::Disabled(_) => {
                ErrorCode::InvalidRequest
            }
            Self::NotStopped(_) => ErrorCode::CannotResolve,
        }
    }
}
