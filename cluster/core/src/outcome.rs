//! Results of applied commands. A rejected command is a regular result, not an error: it is the same on every replica.

mod shape;
mod site;
mod topic_move;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use self::shape::ShapeRefusal;
pub use self::site::SiteRefusal;
pub use self::topic_move::MoveRefusal;
use crate::bus::BusRefusal;
use crate::error_code::ErrorCode;
use crate::fault::Fault;
use crate::ids::{Epoch, NodeId, StreamId};
use crate::name::Name;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// Success without further information.
    Done,
    StreamCreated(StreamId),
    /// New version of the changed object.
    Changed(u64),
    /// Result of a progress report.
    Recorded {
        /// Number of entries that were rejected: because of another owner, because something changed since, or because
        /// progress would go back.
        refused: usize,
    },
    /// New epoch of the partition.
    NewEpoch(Epoch),
    NodeAdmitted(NodeId),
    /// Rejected; the state is unchanged.
    Refused(Refusal),
}

/// Reason for rejecting a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("the cluster is already initialised")]
    AlreadyInitialised,
    #[error("instance {0} already exists")]
    InstanceExists(Name),
    #[error("there is no instance {0}")]
    NoSuchInstance(Name),
    /// The instance is the source or target of a stream.
    #[error("instance {instance} is used by stream {stream}")]
    InstanceInUse {
        instance: Name,
        /// One of the streams.
        stream: Name,
    },
    /// The object was changed concurrently.
    #[error(
        "the current version is {current}, not {expected}, because of a concurrent change: read it again and retry"
    )]
    VersionConflict { expected: u64, current: u64 },
    #[error("stream {0} already exists")]
    StreamExists(Name),
    #[error("there is no stream {0}")]
    NoSuchStream(Name),
    #[error("source and target are the same topic of the same instance: every copy would be copied again")]
    SameTopic,
    #[error("there is no partition {0}")]
    NoSuchPartition(String),
    /// Another owner has taken over the partition.
    #[error("epoch {proposed} is not the current epoch {current}")]
    StaleEpoch { proposed: Epoch, current: Epoch },
    #[error("partition {0} is not stopped by a fault")]
    NotFaulted(String),
    #[error("this fault cannot be skipped: {0}")]
    CannotSkip(Fault),
    /// Messages before the fault are not known to be copied yet, so a skip could drop them.
    #[error("progress is committed only up to offset {committed}, before the fault at {fault}: retry first, then skip")]
    ProgressBehindFault {
        /// First offset without committed progress.
        committed: i64,
        /// First offset of the fault.
        fault: i64,
    },
    #[error("a rewind must go back within the same source incarnation")]
    NotARewind,
    /// The partition has another fault than the one that the operator saw.
    #[error("the partition has another fault now: {0}")]
    FaultChanged(Fault),
    /// Another instance has the identity.
    #[error("instance {0} already has this identity, which must be unique")]
    IdentityTaken(Name),
    /// Another stream copies the same messages between the same topics.
    #[error("stream {0} already copies between these topics: messages that both select would be duplicated")]
    DuplicateStream(Name),
    #[error("node {0} is not a member of the cluster")]
    NoSuchNode(NodeId),
    /// Another node has the name.
    #[error(
        "node {node} is already named {name}, and names must be unique; if it is this node before it lost its data, \
         readmit it with a new id: `causeway cluster rejoin --peer HOST:PORT --config FILE`"
    )]
    NodeNameTaken {
        name: Name,
        /// The node that has the name.
        node: NodeId,
    },
    /// The address is not `host:port`.
    #[error("invalid node address: {0}")]
    InvalidAddress(String),
    /// The join token is unknown, used or expired.
    #[error("the join token is unknown, used or expired: issue a new one with `causeway cluster token`")]
    NoSuchJoinToken,
    /// A limit of the cluster is reached.
    #[error("the limit of {maximum} {what} is reached")]
    LimitReached { what: Limit, maximum: usize },
    /// A node's build does not support the required version of the command set.
    #[error("node {node} supports version {knows} of the command set, but version {needed} is required: upgrade it")]
    BuildTooOld {
        node: Name,
        /// Latest version that it supports.
        knows: u16,
        /// Required version.
        needed: u16,
    },
    /// No build supports the version.
    #[error("there is no version {0} of the command set")]
    NoSuchVersion(u16),
    /// No voter would remain.
    #[error("this is the last voter of the cluster: make another node a voter first")]
    LastVoter,
    /// The release of a partition was not requested.
    #[error("no move of partition {0} was requested")]
    NotMoving(String),
    /// A later process of the node has started.
    #[error(
        "a later process of node {0} has started; if this one is the latest, its data directory is an outdated copy, \
         which must not be used: readmit the node with `causeway cluster rejoin`"
    )]
    StaleProcess(NodeId),
    /// There is no node of this name to replace.
    #[error(
        "there is no node {0}: it was removed or never admitted; to admit it as a new node, issue a join token on \
         another node (`causeway cluster token`) and pass it to the same command"
    )]
    NoNodeToReplace(Name),
    /// The checkpoint is behind the committed one.
    #[error("the progress of partition {0} cannot go back")]
    ProgressGoesBack(String),
    /// A node that is to be replaced may still run. Detected by the leader, before a command is proposed.
    #[error(
        "{0} may still be running: it is connected, or its lease has not expired yet; stop its process, wait until it \
         is shown as down, and retry"
    )]
    NodeAlive(Name),
    #[error("user {0} already exists")]
    UserExists(Name),
    #[error("there is no user {0}")]
    NoSuchUser(Name),
    #[error("access key {0} already exists")]
    AccessKeyExists(String),
    #[error("the user has no access key {0}")]
    NoSuchAccessKey(String),
    /// The change affects a part of a stream that is fixed at creation.
    #[error("the {what} of stream {stream} cannot be changed: create another stream instead")]
    FixedAtCreation { stream: Name, what: ImmutablePart },
    #[error("link {0} already exists")]
    LinkExists(Name),
    #[error("there is no link {0}")]
    NoSuchLink(Name),
    /// The change affects a part of a link that is fixed at creation.
    #[error(
        "instances, direction, topic names and start position of link {0} cannot be changed: create another \
         link instead"
    )]
    LinkFixedAtCreation(Name),
    /// The stream is managed by a link.
    #[error("stream {stream} is managed by link {link}: change or delete the link, or exclude the topic there")]
    ManagedByLink { stream: Name, link: Name },
    /// Switchover or failover is not possible.
    #[error("link {link} {why}")]
    CannotSwitch { link: Name, why: SwitchRefusal },
    /// Messages that were to be skipped are copied by now, or are being copied.
    #[error("{0} has changed in the meantime, or its stream is running: list the messages again and retry")]
    PositionChanged(String),
    /// The instance is used by a link.
    #[error("instance {instance} is used by link {link}")]
    InstanceUsedByLink {
        instance: Name,
        /// One of the links.
        link: Name,
    },
    /// The name or alias belongs to another network.
    #[error("a network named {0} already exists")]
    NetworkExists(String),
    #[error("there is no network {0}")]
    NoSuchNetwork(Name),
    /// The network is used by instances.
    #[error("instance {instance} uses network {network}")]
    NetworkInUse {
        network: Name,
        /// One of the instances.
        instance: Name,
    },
    /// The network is used by streams.
    #[error("stream {stream} uses network {network}")]
    NetworkUsedByStream {
        network: Name,
        /// One of the streams.
        stream: Name,
    },
    /// The source queue of a partition is not as the operator saw it.
    #[error("the source queue of partition {0} has changed in the meantime: read it again and retry")]
    QueueChanged(String),
    /// Something else is known of a broker, or its new name belongs to another one.
    #[error("what is known of broker {0} has changed in the meantime: read it again and retry")]
    BrokerChanged(String),
    /// Partitions of a stream already copy from a broker of this name.
    #[error("stream {stream} already copies from a broker named {broker}: retire those queues first")]
    BrokerInUse { broker: String, stream: Name },
    #[error(transparent)]
    Bus(Box<BusRefusal>),
    #[error(transparent)]
    Site(#[from] SiteRefusal),
    #[error(transparent)]
    Shape(#[from] ShapeRefusal),
    #[error(transparent)]
    Move(#[from] MoveRefusal),
}

impl From<BusRefusal> for Refusal {
    fn from(refusal: BusRefusal) -> Self {
        Self::Bus(Box::new(refusal))
    }
}

/// Reason why a link cannot change its primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum SwitchRefusal {
    /// Two-way link.
    #[error("serves producers at both instances, so there is nothing to switch")]
    TwoWay,
    #[error("is paused: resume it first")]
    Paused,
    /// The link has no streams, so there is nothing to open or close.
    #[error("has no topics yet")]
    NoTopics,
    /// The instance is the primary already.
    #[error("already serves producers there")]
    AlreadyPrimary,
    /// Another operation is in progress.
    #[error("is already being switched: wait until that is complete, or end it with `causeway link abort`")]
    InProgress,
    /// Messages that exist only at the lost instance need a decision.
    #[error("needs a decision about messages that only the lost instance has: see `causeway link stranded`")]
    DecisionPending,
    /// There is no operation to abort.
    #[error("is not being switched")]
    NotInProgress,
    /// Producers may use the new primary already.
    #[error("is already opening its topics to producers: wait until that is complete, then switch back")]
    AlreadyOpening,
    #[error("copies from a standby, so its topics would be open at two instances: move the link before it first")]
    NotFromPrimary,
    #[error("shares topics with a link that is being switched: wait until that is complete, or abort it")]
    OtherInProgress,
    #[error("is still filling its standby: wait until `causeway link readiness` no longer says so")]
    Filling,
    #[error("is a spare, because other links connect its instances: use one of those")]
    Spare,
}

/// Part of a stream that is fixed at creation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImmutablePart {
    Source,
    Target,
    Start,
    Mapping,
}

impl fmt::Display for ImmutablePart {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Source => "source",
            Self::Target => "target",
            Self::Start => "start position",
            Self::Mapping => "queue mapping",
        })
    }
}

/// Objects of which there is a limited number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Limit {
    Nodes,
    /// Unused join tokens.
    JoinTokens,
    /// Total size of rules and descriptions.
    RuleBytes,
    Users,
    /// Access keys per user.
    AccessKeys,
    Links,
    /// Consumer groups per link.
    Groups,
    Networks,
    /// Consumer group offsets per command.
    GroupOffsets,
}

impl fmt::Display for Limit {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Nodes => "nodes",
            Self::JoinTokens => "join tokens",
            Self::RuleBytes => "bytes of rules and descriptions (including previous rules)",
            Self::Users => "users",
            Self::AccessKeys => "access keys of this user",
            Self::Links => "links",
            Self::Groups => "consumer groups of this link",
            Self::Networks => "networks",
            Self::GroupOffsets => "consumer group offsets in one command",
        })
    }
}

impl Refusal {
    /// The error code that is shown to operators.
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::AlreadyInitialised => ErrorCode::AlreadyInitialised,
            Self::IdentityTaken(_) => ErrorCode::InvalidRequest,
            Self::DuplicateStream(_) => ErrorCode::DuplicateStream,
            Self::InstanceExists(_)
            | Self::StreamExists(_)
            | Self::UserExists(_)
            | Self::AccessKeyExists(_)
            | Self::LinkExists(_)
            | Self::NetworkExists(_) => ErrorCode::NameTaken,
            Self::NoSuchNetwork(_) => ErrorCode::NoSuchNetwork,
            Self::NetworkInUse { .. } | Self::NetworkUsedByStream { .. } => ErrorCode::NetworkInUse,
            Self::NoSuchLink(_) => ErrorCode::NoSuchLink,
            Self::ManagedByLink { .. } => ErrorCode::ManagedByLink,
            Self::CannotSwitch { .. } => ErrorCode::CannotSwitch,
            Self::NoSuchUser(_) | Self::NoSuchAccessKey(_) => ErrorCode::NoSuchUser,
            Self::NoSuchInstance(_) => ErrorCode::NoSuchInstance,
            Self::InstanceInUse { .. } | Self::InstanceUsedByLink { .. } => ErrorCode::InstanceInUse,
            Self::VersionConflict { .. }
            | Self::FaultChanged(_)
            | Self::PositionChanged(_)
            | Self::QueueChanged(_)
            | Self::BrokerChanged(_) => ErrorCode::VersionConflict,
            Self::NoSuchStream(_) => ErrorCode::NoSuchStream,
            Self::SameTopic => ErrorCode::SameTopic,
            Self::NoSuchPartition(_) => ErrorCode::NoSuchPartition,
            Self::StaleEpoch { .. }
            | Self::NotARewind
            | Self::NotMoving(_)
            | Self::StaleProcess(_)
            | Self::ProgressGoesBack(_) => ErrorCode::StaleEpoch,
            Self::NoSuchNode(_) | Self::NoNodeToReplace(_) => ErrorCode::NoSuchNode,
            Self::NodeNameTaken { .. } => ErrorCode::NameTaken,
            Self::InvalidAddress(_)
            | Self::LimitReached { .. }
            | Self::NoSuchVersion(_)
            | Self::BrokerInUse { .. }
            | Self::FixedAtCreation { .. }
            | Self::LinkFixedAtCreation(_) => ErrorCode::InvalidRequest,
            Self::NoSuchJoinToken => ErrorCode::NoSuchJoinToken,
            Self::BuildTooOld { .. } => ErrorCode::NodeTooOld,
            Self::Bus(refusal) => refusal.code(),
            Self::Site(refusal) => refusal.code(),
            Self::Move(MoveRefusal::NoTopic { .. }) => ErrorCode::InvalidRequest,
            Self::Shape(_) | Self::Move(_) => ErrorCode::LinksConflict,
            Self::LastVoter => ErrorCode::LastVoter,
            Self::NodeAlive(_) => ErrorCode::NodeAlive,
            Self::NotFaulted(_) | Self::CannotSkip(_) | Self::ProgressBehindFault { .. } => ErrorCode::CannotResolve,
        }
    }
}
