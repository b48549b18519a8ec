//! Faults: errors that stop a partition until an operator decides.
//!
//! Continuing could skip, duplicate or mix messages. Only a link decides by itself, where retention has removed nothing
//! that is needed. Outages are not faults: they block a partition until they are over.

use serde::{Deserialize, Serialize};

use crate::error_code::ErrorCode;
use crate::privacy::Audience;
use crate::topic::StartPosition;

/// Reason why a partition is stopped. Ranges of queue offsets include `from` and exclude `to`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// The source returned a page with messages missing in the range.
    #[error("the source returned no messages for offsets {from} to {to}, although it has later ones")]
    SourceGap {
        /// First missing offset.
        from: i64,
        /// First offset after the gap.
        to: i64,
    },
    /// Retention deleted source messages before they were copied.
    #[error("retention at the source deleted offsets {from} to {to} before they were copied")]
    #[serde(rename = "retention_won")]
    SourceExpired {
        /// First deleted offset that was not copied.
        from: i64,
        /// Oldest offset that the source still holds.
        to: i64,
    },
    /// The source queue ends before the position that was already copied.
    #[error("the source queue ends at {maximum}, but offsets up to {copied} were already copied")]
    SourceRolledBack {
        /// Last copied offset plus one.
        copied: i64,
        /// Current end of the source queue.
        maximum: i64,
    },
    /// The source record before the checkpoint is not the one that was copied.
    #[error(
        "the source record at offset {offset} is not the one that was copied: the queue was rolled back or re-created"
    )]
    SourceDiverged {
        /// Offset of the record that differs.
        offset: i64,
    },
    /// A stored source record cannot be decoded, or its checksum does not match.
    #[error("the source record at offset {offset} is damaged: {reason}")]
    DamagedRecord {
        /// Source offset.
        offset: i64,
        /// Reason.
        reason: String,
    },
    /// The target permanently rejects a record.
    #[error("the target rejects the record at source offset {offset}: {reason}")]
    BadRecord {
        /// Source offset.
        offset: i64,
        /// Reason.
        reason: String,
    },
    /// The copies at the end of the target queue, which prove what was copied, cannot be read: retention deleted them,
    /// or the target does not return them.
    #[error("the target returns no messages for its offsets {from} to {to}, so the copies there cannot be verified")]
    TargetTailGone {
        /// First offset that recovery has to scan.
        from: i64,
        /// First later offset that may be readable.
        to: i64,
    },
    /// The target lost acknowledged messages, and no earlier own copy was found to continue after.
    #[error("the target lost acknowledged copies, and there are no earlier ones below offset {below} of queue {queue}")]
    TargetLost {
        /// Target queue, as broker/queue.
        queue: String,
        /// Offset at which the backward search began.
        below: i64,
    },
    /// The partition failed repeatedly with the same error at one offset.
    #[error("copying failed {times} times at source offset {offset}: {reason}")]
    Repeated {
        /// Source offset.
        offset: i64,
        /// Number of occurrences.
        times: u32,
        /// Latest error.
        reason: String,
    },
    /// Copying panicked repeatedly without progress. The record that causes it is unknown, because records are read
    /// ahead and written in batches.
    #[error("copying panicked {times} times; everything before source offset {next} is copied")]
    Panicked {
        /// First source offset that is not durable at the target.
        next: i64,
        /// Number of occurrences.
        times: u32,
    },
    /// The target stored messages in another queue than requested. Sending them again would duplicate them.
    #[error("the target stored the copies of source offsets {from} to {to} in queue {found} instead of queue {asked}")]
    StoredElsewhere {
        /// First source offset of the send.
        from: i64,
        /// Last source offset of the send plus one.
        to: i64,
        /// Requested queue.
        asked: u32,
        /// Queue that the target reported.
        found: u32,
    },
}

impl Fault {
    /// The fault without its reason, which can quote the message, unless the audience may read that.
    #[must_use]
    pub fn seen_by(&self, audience: Audience) -> Self {
        let mut fault = self.clone();
        match &mut fault {
            Self::DamagedRecord { reason, .. } | Self::BadRecord { reason, .. } | Self::Repeated { reason, .. } => {
                audience.hide(reason);
            }
            Self::SourceGap { .. }
            | Self::SourceExpired { .. }
            | Self::SourceRolledBack { .. }
            | Self::SourceDiverged { .. }
            | Self::TargetTailGone { .. }
            | Self::TargetLost { .. }
            | Self::Panicked { .. }
            | Self::StoredElsewhere { .. } => {}
        }
        fault
    }

    /// The text of the fault for logs.
    #[must_use]
    pub fn cause(&self) -> String {
        self.seen_by(Audience::Everyone).to_string()
    }

    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::SourceGap { .. } => ErrorCode::SourceGap,
            Self::SourceExpired { .. } => ErrorCode::SourceExpired,
            Self::SourceRolledBack { .. } => ErrorCode::SourceRolledBack,
            Self::SourceDiverged { .. } => ErrorCode::SourceDiverged,
            Self::DamagedRecord { .. } => ErrorCode::DamagedRecord,
            Self::BadRecord { .. } | Self::Repeated { .. } => ErrorCode::BadRecord,
            Self::TargetTailGone { .. } => ErrorCode::TargetTailGone,
            Self::TargetLost { .. } => ErrorCode::TargetLost,
            Self::Panicked { .. } | Self::StoredElsewhere { .. } => ErrorCode::RepeatedFailure,
        }
    }
}

/// An operator's decision about a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Resolution {
    /// Try again at the same position. Right after the cause was removed.
    Retry,
    /// Skip the range or record and continue after it. Rejected if the fault names none.
    Skip,
    /// Start a new incarnation of the source queue at a position, and copy from there regardless of what was copied
    /// before.
    Restart { start: StartPosition },
}

impl Fault {
    /// First source offset that the fault is about. None if it is about the target, or about no definite position.
    #[must_use]
    pub fn begins_at(&self) -> Option<i64> {
        match self {
            Self::SourceGap { from, .. } | Self::SourceExpired { from, .. } | Self::StoredElsewhere { from, .. } => {
                Some(*from)
            }
            Self::DamagedRecord { offset, .. } | Self::BadRecord { offset, .. } | Self::Repeated { offset, .. } => {
                Some(*offset)
            }
            Self::SourceRolledBack { .. }
            | Self::SourceDiverged { .. }
            | Self::TargetTailGone { .. }
            | Self::TargetLost { .. }
            | Self::Panicked { .. } => None,
        }
    }

    /// Position to continue from when the fault is skipped; none if it cannot be skipped.
    #[must_use]
    pub fn skip_to(&self) -> Option<i64> {
        match self {
            Self::SourceGap { to, .. } | Self::SourceExpired { to, .. } | Self::StoredElsewhere { to, .. } => Some(*to),
            Self::DamagedRecord { offset, .. } | Self::BadRecord { offset, .. } | Self::Repeated { offset, .. } => {
                offset.checked_add(1)
            }
            Self::SourceRolledBack { .. }
            | Self::SourceDiverged { .. }
            | Self::TargetTailGone { .. }
            | Self::TargetLost { .. }
            | Self::Panicked { .. } => None,
        }
    }
}
