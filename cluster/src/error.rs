//! Errors of the cluster, distinguished by what the caller can do about them.

use std::sync::Arc;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::ids::NodeId;
use causeway_core::name::Name;

pub use change_refusal::ChangeRefusal;

use crate::settings_fault::SettingsFault;

mod change_refusal;

/// Reason why a call failed. Cheap to clone, because many waiting proposals may get the same one.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// Another node is the leader. Nothing was changed.
    #[error("this node is not the leader, {}", leader.map_or_else(|| "and none is known".to_owned(), |node| format!("node {node} is")))]
    NotLeader {
        /// The leader, if this node knows it.
        leader: Option<NodeId>,
    },
    /// Too many calls are waiting. Nothing was changed. Retry later.
    #[error("too many requests are waiting: retry later")]
    Busy,
    /// The command exceeds the configured size. Nothing was changed. Split it.
    #[error("the command has {bytes} bytes, the maximum is {maximum}")]
    TooLarge { bytes: usize, maximum: usize },
    /// The command cannot be encoded and decoded again. Nothing was changed. This is a bug in Causeway.
    #[error("the command cannot be encoded: {reason}")]
    Unstorable { reason: String },
    /// No response in time. **The outcome is unknown**: the command may still be applied.
    #[error("no response within {waited:?}; the command may still be applied")]
    Timeout { waited: Duration },
    /// The node lost track of the command. **The outcome is unknown**: it may have been applied.
    #[error("the outcome of the command is unknown: it may have been applied")]
    Interrupted,
    /// A read was not confirmed as linearizable in time. Nothing was changed.
    #[error("no leader confirmed the read within {waited:?}")]
    ReadTimeout { waited: Duration },
    /// A membership change or leadership transfer was rejected. Nothing was changed.
    #[error(transparent)]
    Change(#[from] ChangeRefusal),
    /// The new leader did not take over in time. This node is still the leader.
    #[error("node {to} did not take over leadership in time")]
    NotTransferred {
        /// The intended leader.
        to: NodeId,
    },
    /// Another member's message was rejected.
    #[error(transparent)]
    Message(#[from] MessageFault),
    /// The cluster does not use the version of the command yet. Nothing was changed. Finish the upgrade.
    #[error(
        "the command requires version {needed} of the command set, but the cluster has {cluster_version}: upgrade all \
         nodes, then run `causeway cluster finish-upgrade`"
    )]
    TooNew {
        /// Version that introduced the command.
        needed: u16,
        /// Latest version that may be proposed.
        cluster_version: u16,
    },
    /// The cluster needs a conversion, and a node of an older release runs. Nothing was changed.
    #[error(
        "the cluster has format {format}, which this release cannot share with the older release on {node}: stop all \
         nodes and start them with this release, or start this node with its previous release again"
    )]
    OlderNodeRuns { node: Name, format: u16 },
    /// Another process of this node holds its lease. Nothing was changed.
    #[error("another running process has the same node id: never start two copies of a data directory")]
    DuplicateProcess,
    /// Another node rejected the request. Nothing was changed.
    #[error("another node rejected the request: {reason}")]
    RefusedByPeer {
        /// Reason, as reported by that node.
        reason: String,
    },
    /// The listener for other nodes failed to start. Nothing was started.
    #[error(transparent)]
    Transport(#[from] crate::transport::Error),
    /// The node was stopped. Nothing was changed.
    #[error("the node was stopped")]
    Stopped,
    /// The settings are invalid. Nothing was started.
    #[error("{} settings are invalid", faults.len())]
    Settings {
        /// All faults.
        faults: Vec<SettingsFault>,
    },
    /// The replica stopped permanently. **The outcome** of waiting proposals **is unknown**.
    #[error(transparent)]
    Fatal(Arc<Fatal>),
}

/// Reason for rejecting a message before Raft sees it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MessageFault {
    #[error("the message has {bytes} bytes, the maximum is {maximum}")]
    TooLarge {
        bytes: usize,
        /// Maximum for its kind.
        maximum: usize,
    },
    #[error("the message cannot be decoded: {reason}")]
    Undecodable { reason: String },
    #[error("a message to node {to} reached node {node}")]
    Misdirected {
        /// The node that the message is addressed to.
        to: NodeId,
        /// The node that received it.
        node: NodeId,
    },
    /// The sender in the message is not the node that sent it.
    #[error("node {peer} sent a message with the sender {from}")]
    Misattributed {
        /// The sender according to the message.
        from: NodeId,
        /// The node that sent it.
        peer: NodeId,
    },
    /// A correct member never sends such a message.
    #[error("invalid message: {reason}")]
    Unexpected { reason: &'static str },
}

/// Error that stops a replica. The process has to be restarted, usually after an operator has fixed the cause.
#[derive(Debug, thiserror::Error)]
pub enum Fatal {
    /// Error of the data directory or disk.
    #[error(transparent)]
    Storage(#[from] causeway_storage::Error),
    /// The data was written by a newer version of Causeway. Skipping it would make this node's state diverge.
    #[error(
        "{place} was written by a newer Causeway: its command version is {found}, but only versions up to {supported} \
         are supported"
    )]
    UnknownVersion {
        /// The log entry or snapshot.
        place: String,
        /// Its version.
        found: u16,
        /// Latest supported version.
        supported: u16,
    },
    /// A log entry or snapshot of a supported version cannot be decoded, because of a bug or tampering.
    #[error("{place} cannot be decoded: {reason}")]
    Undecodable {
        /// The log entry or snapshot.
        place: String,
        reason: String,
    },
    /// There is no readable snapshot from which the log continues.
    #[error("there is no readable snapshot for the log, which starts after entry {compacted}")]
    NoSnapshot {
        /// Last index that was removed from the log.
        compacted: u64,
    },
    /// raft-rs rejected an operation that should always succeed.
    #[error("the Raft library failed to {action}: {reason}")]
    Raft {
        action: &'static str,
        /// Error message of raft-rs.
        reason: String,
    },
    /// The replica panicked. raft-rs does so if its storage fails or its invariants are violated.
    #[error("the replica panicked: {reason}")]
    Panicked {
        /// Panic message.
        reason: String,
    },
    /// The operating system failed to create a thread or timer.
    #[error("the replica's thread cannot be started: {0}")]
    Thread(#[source] std::io::Error),
}

impl Error {
    /// Returns true if the command may have been applied, or may still be, despite the error.
    #[must_use]
    pub fn outcome_is_unknown(&self) -> bool {
        matches!(self, Self::Timeout { .. } | Self::Interrupted | Self::Fatal(_))
    }

    /// Returns true if a retry may succeed without further action.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        match self {
            Self::NotLeader { .. }
            | Self::Busy
            | Self::Timeout { .. }
            | Self::ReadTimeout { .. }
            | Self::Interrupted
            | Self::NotTransferred { .. }
            | Self::DuplicateProcess
            | Self::RefusedByPeer { .. }
            | Self::Transport(_) => true,
            Self::TooLarge { .. }
            | Self::Unstorable { .. }
            | Self::Change(_)
            | Self::Message(_)
            | Self::TooNew { .. }
            | Self::OlderNodeRuns { .. }
            | Self::Stopped
            | Self::Settings { .. }
            | Self::Fatal(_) => false,
        }
    }

    /// The error code that is shown to operators.
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::NotLeader { .. } | Self::Busy | Self::Interrupted | Self::Stopped | Self::NotTransferred { .. } => {
                ErrorCode::Unavailable
            }
            Self::Change(refusal) => refusal.code(),
            Self::Message(_) => ErrorCode::InvalidRequest,
            Self::TooLarge { .. } => ErrorCode::RequestTooLarge,
            Self::Timeout { .. } | Self::ReadTimeout { .. } => ErrorCode::TimedOut,
            Self::Settings { .. } => ErrorCode::InvalidConfiguration,
            Self::Unstorable { .. } => ErrorCode::Internal,
            Self::TooNew { .. } | Self::OlderNodeRuns { .. } => ErrorCode::NodeTooOld,
            Self::DuplicateProcess => ErrorCode::DataDirectory,
            Self::RefusedByPeer { .. } => ErrorCode::Unavailable,
            Self::Transport(error) => code_of(error),
            Self::Fatal(fatal) => fatal.code(),
        }
    }
}

pub(crate) fn code_of(error: &crate::transport::Error) -> ErrorCode {
    use crate::transport::Error as Transport;
    match error {
        Transport::Settings { .. } => ErrorCode::InvalidConfiguration,
        Transport::PlainBeyondLoopback { .. } => ErrorCode::UnsafeBind,
        Transport::Bind { .. } => ErrorCode::AddressUnusable,
        Transport::Random { .. } => ErrorCode::Internal,
        Transport::Timeout { .. } => ErrorCode::TimedOut,
        Transport::NotSent(connection) | Transport::Interrupted(connection) if connection.is_of_tls() => {
            ErrorCode::TlsFailed
        }
        _ => ErrorCode::Unreachable,
    }
}

impl Fatal {
    /// The error code that is shown to operators.
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        use causeway_storage::Error as Storage;
        match self {
            Self::Storage(
                Storage::InUse { .. }
                | Storage::WrongNode { .. }
                | Storage::WrongCluster { .. }
                | Storage::Wiped { .. },
            ) => ErrorCode::DataDirectory,
            Self::Storage(Storage::NewerFormat { .. }) | Self::UnknownVersion { .. } => ErrorCode::WrittenByNewer,
            Self::Storage(_) | Self::NoSnapshot { .. } => ErrorCode::StorageFailed,
            Self::Undecodable { .. } | Self::Raft { .. } | Self::Panicked { .. } | Self::Thread(_) => {
                ErrorCode::Internal
            }
        }
    }
}

impl From<Fatal> for Error {
    fn from(fatal: Fatal) -> Self {
        Self::Fatal(Arc::new(fatal))
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::error_code::ErrorCode;

    use super::Fatal;

    #[test]
    fn data_of_a_newer_version_has_its_own_error_code() {
        let newer = causeway_storage::Error::NewerFormat { path: "data".into(), found: 2, supported: 1 };
        let unknown = Fatal::UnknownVersion { place: "log entry 3".into(), found: 2, supported: 1 };
        for fatal in [Fatal::Storage(newer), unknown] {
            assert_eq!(fatal.code(), ErrorCode::WrittenByNewer);
            assert!(fatal.to_string().contains("written by a newer Causeway"), "{fatal}");
        }
        assert_eq!(Fatal::Storage(causeway_storage::Error::BarrierBroken).code(), ErrorCode::StorageFailed);
    }
}
