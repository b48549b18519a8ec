//! Reasons why a run ends, as values, so that the caller can decide without parsing text.

use causeway_core::checkpoint::Checkpoint;
use causeway_core::error_code::ErrorCode;
use causeway_core::fault::Fault;

use crate::request_error::RequestError;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PartitionExit {
    /// The run was asked to stop, or began from an outdated checkpoint. The outcome of its last send may be unknown, so
    /// the next run reads the tail.
    Stopped,
    /// The node's lease has expired or is about to. Nothing more is sent. Earlier sends were answered, or the next run
    /// finds them in the tail.
    LeaseLost,
    /// Continuing would skip, repeat or mix messages. An operator must decide.
    Fault(Fault),
    /// The source was unavailable for longer than the retry timeout. A new run tries again.
    SourceUnavailable {
        /// Code of the last failure.
        code: ErrorCode,
        /// The last failure, in one sentence.
        why: String,
    },
    /// The target was unavailable or refused messages for longer than the retry timeout. A new run tries again.
    TargetUnavailable {
        /// Code of the last failure.
        code: ErrorCode,
        /// The last failure, in one sentence.
        why: String,
    },
    /// The target lost acknowledged copies that the checkpoint covers. The committed checkpoint must be set back to
    /// this one before the next run.
    TargetRewound {
        /// Position after the newest copy that the target still has.
        checkpoint: Checkpoint,
        /// Number of source offsets between this and the old checkpoint.
        lost: u64,
    },
    /// The code panicked. Never returned by a run; set by the caller that catches the panic.
    Panicked,
}

impl PartitionExit {
    pub fn source_unavailable(failure: RequestError) -> Self {
        Self::SourceUnavailable { code: failure.code, why: failure.why }
    }

    pub fn target_unavailable(failure: RequestError) -> Self {
        Self::TargetUnavailable { code: failure.code, why: failure.why }
    }
}
