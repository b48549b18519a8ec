//! Requests between nodes, and their responses. They are sent as requests of [`crate::transport`].
//!
//! Compatibility: the order of the variants is part of the encoding. Add new ones at the end. Nodes with different
//! builds are compatible as long as the transport protocol is the same.

use std::fmt;
use std::time::Duration;

use causeway_core::codec;
use causeway_core::command::Command;
use causeway_core::compat::deserialize_v6;
use causeway_core::ids::{ClusterId, NodeId};
use causeway_core::name::Name;
use causeway_core::node::{NodeSpec, ProcessId};
use causeway_core::outcome::{Outcome, Refusal};
use causeway_core::partition::PartitionId;
use serde::{Deserialize, Serialize};
use zeroize::Zeroize as _;

use crate::error::{ChangeRefusal, Error};

/// A request to another node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Like [`Self::Propose`], in the form of version 6. Only nodes of the previous release send it.
    #[serde(skip_serializing)]
    ProposeV6(#[serde(deserialize_with = "deserialize_v6")] Box<Command>),
    /// Requests a lease for the sender. Only for the leader.
    Lease {
        /// Process that will hold the lease.
        process: ProcessId,
    },
    /// Returns the sender's lease, because its process no longer writes. Only for the leader.
    ReturnLease { process: ProcessId },
    /// Reports how much the sender's partitions copy, in bytes per second. Omits those that copy little. Only for the
    /// leader.
    Loads(Vec<(PartitionId, u64)>),
    /// Requests admission to the cluster with a join token.
    Join {
        /// SHA-256 of the token.
        token: [u8; 32],
        spec: NodeSpec,
    },
    /// Requests a new id in place of the node with the same name, whose data was lost.
    Replace {
        /// SHA-256 of a join token. Only needed if no certificate proves the name.
        token: Option<[u8; 32]>,
        spec: NodeSpec,
    },
    /// Reads the receiver's metrics.
    Figures,
    /// Transfers leadership to this voter, or to the most up-to-date one. Only for the leader.
    TransferLeadership(Option<NodeId>),
    /// Announces the sender's start and its address, which may differ from the state. The receiver forwards it to the
    /// leader, but not further.
    AnnounceStart { spec: NodeSpec, process: ProcessId },
    /// Sends updated shared data.
    Share(SharedData),
    /// Commits a command. Only for the leader.
    Propose(Box<Command>),
    /// Like `Figures`, for a node that knows them as of this version.
    FiguresSince(u64),
}

/// A response to a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Answer {
    /// The command was applied.
    Outcome {
        outcome: Outcome,
        /// Log index at which its effect is visible.
        applied: u64,
    },
    /// A lease, valid from the time of the request.
    Lease {
        length: Duration,
        /// Log index to apply before starting new work.
        applied_at_least: u64,
    },
    /// Encoded metrics.
    Figures(Vec<u8>),
    /// Success without further information.
    Done,
    /// The node was admitted.
    Joined(Joined),
    /// The node was rejected by the state machine.
    NotJoined(Refusal),
    Failed(Failure),
    /// The receiver has no data, and waits for a cluster itself.
    Waiting {
        /// Its cluster address.
        address: String,
    },
}

/// Information for a node that has joined.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Joined {
    pub cluster: ClusterId,
    /// Assigned node id.
    pub node: NodeId,
    /// The other nodes: id, name and address.
    pub others: Vec<(NodeId, Name, String)>,
    /// Shared data; see [`SharedDataStore::current`].
    pub shared_data: SharedData,
}

/// Secret data shared by all nodes of a cluster. Only interpreted by the node crate.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SharedData(pub Vec<u8>);

/// Access to the data shared by all nodes of a cluster.
pub trait SharedDataStore: Send + Sync {
    /// The data for a node that joins.
    fn current(&self) -> SharedData;

    /// Stores data received from another member. May block for the duration of a file write. On failure, returns the
    /// reason in one sentence, and has changed nothing.
    fn update(&self, data: &SharedData) -> Result<(), String>;
}

/// Constant shared data.
impl SharedDataStore for SharedData {
    fn current(&self) -> SharedData {
        self.clone()
    }

    fn update(&self, _: &SharedData) -> Result<(), String> {
        Err("the shared data of this cluster cannot be changed".to_owned())
    }
}

impl Drop for SharedData {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

impl fmt::Debug for SharedData {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Welcome(***)")
    }
}

/// Reason why a node did not perform a request: the variants of [`Error`] that are sent between nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Failure {
    NotLeader(Option<NodeId>),
    Busy,
    /// The outcome is unknown.
    Timeout(Duration),
    /// The outcome is unknown.
    Interrupted,
    /// Leadership was not confirmed in time.
    NotConfirmed(Duration),
    /// Partitions of the node are being assigned to others. Retry.
    NotNow,
    /// Another process of the same node holds the lease.
    DuplicateProcess,
    /// The request is invalid, or not allowed.
    Refused(String),
    Change(ChangeRefusal),
    NotTransferred(NodeId),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::NotLeader { leader } => Self::NotLeader(leader),
            Error::Busy => Self::Busy,
            Error::Timeout { waited } => Self::Timeout(waited),
            Error::ReadTimeout { waited } => Self::NotConfirmed(waited),
            // A stopping node may already have appended the command to its log.
            Error::Interrupted | Error::Stopped | Error::Fatal(_) => Self::Interrupted,
            Error::Change(refusal) => Self::Change(refusal),
            Error::NotTransferred { to } => Self::NotTransferred(to),
            other => Self::Refused(other.to_string()),
        }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NotLeader(leader) => Self::NotLeader { leader },
            Failure::Busy | Failure::NotNow => Self::Busy,
            Failure::Timeout(waited) => Self::Timeout { waited },
            Failure::Interrupted => Self::Interrupted,
            Failure::NotConfirmed(waited) => Self::ReadTimeout { waited },
            Failure::DuplicateProcess => Self::DuplicateProcess,
            Failure::Refused(reason) => Self::RefusedByPeer { reason },
            Failure::Change(refusal) => Self::Change(refusal),
            Failure::NotTransferred(to) => Self::NotTransferred { to },
        }
    }
}

impl Request {
    pub(crate) fn encode(&self) -> Result<Vec<u8>, Error> {
        codec::encode(self).map_err(|error| Error::Unstorable { reason: error.to_string() })
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, codec::Error> {
        codec::decode(bytes)
    }
}

impl Answer {
    /// Encodes a failure instead if the response cannot be encoded.
    pub(crate) fn encode(&self) -> Vec<u8> {
        codec::encode(self).unwrap_or_else(|error| {
            let failed = Self::Failed(Failure::Refused(error.to_string()));
            codec::encode(&failed).unwrap_or_default()
        })
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let unreadable =
            |error: codec::Error| Error::RefusedByPeer { reason: format!("the response cannot be decoded: {error}") };
        codec::decode(bytes).map_err(unreadable)
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::user::{Role, UserSpec};
    use causeway_test_support::golden;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn requests_and_responses_have_the_released_bytes() {
        golden::check::<Request>("request");
        golden::check::<Answer>("answer");
    }

    #[test]
    fn a_forwarded_command_is_read_in_both_forms_of_the_previous_release() {
        let (name, extensions) = (Name::new("ann").unwrap(), Default::default());
        let spec = UserSpec { name, role: Role::Admin, streams: Vec::new(), topics: Vec::new(), extensions };
        let command = Command::SetUser { spec, expected: Some(9) };
        let old = Request::decode(b"\x00\x36\x03ann\x02\x00\x00\x01\x09").unwrap();
        assert_eq!(old, Request::ProposeV6(command.clone().into()));
        let (request, bytes) = (Request::Propose(command.into()), b"\x0a\x36\x03ann\x02\x00\x00\x00\x01\x09");
        assert_eq!(request.encode().unwrap(), bytes);
        assert_eq!(Request::decode(bytes).unwrap(), request);
    }

    #[test]
    fn reasons_for_a_refused_transfer_survive_encoding() {
        let refusal = ChangeRefusal::NotCaughtUp { node: NodeId(3), behind: 7, active: false };
        for error in [refusal.into(), ChangeRefusal::NoSuccessor.into(), Error::NotTransferred { to: NodeId(3) }] {
            let answer = Answer::Failed(Error::clone(&error).into());
            let Answer::Failed(failure) = Answer::decode(&answer.encode()).unwrap() else { panic!("{answer:?}") };
            assert_eq!(format!("{:?}", Error::from(failure)), format!("{error:?}"));
        }
    }

    #[test]
    fn an_unknown_outcome_survives_encoding() {
        for error in [
            Error::Timeout { waited: Duration::from_secs(1) },
            Error::Interrupted,
            Error::Stopped,
            Error::NotLeader { leader: Some(NodeId(3)) },
            Error::Busy,
            Error::DuplicateProcess,
        ] {
            let answer = Answer::Failed(error.clone().into());
            let Answer::Failed(failure) = Answer::decode(&answer.encode()).unwrap() else { panic!("{answer:?}") };
            let decoded = Error::from(failure);
            // The only difference is that of a stopping node, which reports an unknown outcome.
            assert!(decoded.outcome_is_unknown() || !error.outcome_is_unknown(), "{error} became {decoded}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            let _ = Request::decode(&bytes);
            let _ = Answer::decode(&bytes);
        }
    }
}
