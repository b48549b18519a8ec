//! Commands: everything that can be proposed to the cluster.
//!
//! Commands are pure data. Permissions are checked before a command is proposed, and [`crate::state`] applies it.
//!
//! Compatibility: the order of the variants is part of the stored form. Add new ones at the end, in a version that no
//! release has; never remove or reorder any. A new field of a spec needs no new command: see `extension`.
//! A cluster has version 8 until its upgrade is finished, so a change in [`crate::state`] has to depend on the entry's
//! version. [`crate::compat`] reads the entries of older versions.
//!
//! | version | changes |
//! |---|---|
//! | 9 | `latest` is the moment of the command in every queue: `WithEnds` |
//! | 9 | sessions that were signed out: `EndSessions`; earlier dead-letter topics: `NoteReplayedIn` |
//! | 9 | links protect delayed messages, dead letters and settings by default; `RaiseVersion` turns that on |

mod build;
mod envelope;
mod parts;
mod since;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use self::envelope::Envelope;
pub use self::parts::{
    BrokerChange, ExpectedStream, GroupOffsets, NewPartition, OffsetRange, Progress, QueueChange, RenamedBroker,
    ResealedSecret, SeenQueue,
};
use crate::audit;
use crate::bus::BusCommand;
use crate::checkpoint::Checkpoint;
use crate::fault::{Fault, Resolution};
use crate::frozen::{InstanceSpecV1, InstanceSpecV5, LinkSpecV5, StreamSpecV1, UserSpecV5};
use crate::ids::{ClusterId, Epoch, InstanceIdentity, LinkId, NodeId, SealingKeyId, StreamId, Timestamp};
use crate::instance::InstanceSpec;
use crate::link::{ChoreCommand, FoundTopic, GroupTopic, LinkSpec, RecoveryCommand};
use crate::name::Name;
use crate::network::NetworkSpec;
use crate::node::{JoinToken, MemberRole, NodeSpec, ProcessId};
use crate::operation::{OperationCommand, OperationKind, OperationStep};
use crate::partition::{PartitionId, RaisedFault};
use crate::site::SiteCommand;
use crate::stream::StreamSpec;
use crate::topic::QueueId;
use crate::user::UserSpec;
pub use crate::version::{CURRENT_VERSION, OLDEST_VERSION};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Gives a new cluster its id. Rejected if it has one.
    Initialise {
        /// 64 random bits.
        cluster: ClusterId,
    },
    /// The process of the only node started. Versions 1 and 2; replaced by [`Self::StartNode`].
    NodeStarted {
        node: NodeId,
        name: Name,
        region: Name,
    },
    /// Old form of [`Self::SetInstance`].
    PutInstance {
        spec: InstanceSpecV1,
        /// Identity for a new instance; ignored for a change.
        identity: InstanceIdentity,
        /// Expected current version; none if the instance must not exist yet.
        expected: Option<u64>,
    },
    /// Removes an instance that no stream uses.
    DeleteInstance {
        name: Name,
    },
    /// Old form of [`Self::PutStream`] for a new stream.
    CreateStream {
        spec: StreamSpecV1,
    },
    /// Stops copying and keeps all progress.
    PauseStream {
        name: Name,
    },
    ResumeStream {
        name: Name,
    },
    /// Removes a stream and its partitions. Nothing changes at either instance.
    DeleteStream {
        name: Name,
    },
    /// Adds newly discovered source queues. Existing partitions stay unchanged.
    AddPartitions {
        stream: StreamId,
        partitions: Vec<NewPartition>,
    },
    /// Makes a node the owner of a partition.
    Assign {
        partition: PartitionId,
        node: NodeId,
        /// Must be the partition's epoch plus one.
        epoch: Epoch,
    },
    /// Checkpoints of many partitions in one log entry.
    RecordProgress {
        /// The reporting owner.
        node: NodeId,
        /// Each checkpoint is accepted or rejected on its own.
        progress: Vec<Progress>,
    },
    /// Moves a partition back to the last own copy that was found, because the target lost acknowledged copies.
    Rewind {
        partition: PartitionId,
        /// Epoch of the reporting owner.
        epoch: Epoch,
        /// Position to continue from, in the next incarnation of the target queue. Its epoch is set when the command is
        /// applied.
        checkpoint: Checkpoint,
    },
    /// Stops a partition until an operator decides.
    RaiseFault {
        partition: PartitionId,
        /// Epoch of the reporting owner.
        epoch: Epoch,
        fault: Fault,
    },
    /// Resolves the current fault of a partition, whichever it is. Version 1; replaced by [`Self::DecideFault`].
    ResolveFault {
        partition: PartitionId,
        resolution: Resolution,
    },
    /// Adds or replaces an API token. Only its hash is stored.
    PutToken {
        name: Name,
        /// SHA-256 of the token.
        hash: [u8; 32],
    },
    /// Resolves one fault of a partition. Rejected if the partition has another fault by now, so that a skip never
    /// drops messages that the operator has not seen.
    DecideFault {
        partition: PartitionId,
        /// The fault that the operator saw.
        raised: RaisedFault,
        resolution: Resolution,
    },
    /// A node's process started. Every partition that the node owns gets a new epoch, which fences off what the
    /// previous process left behind. Rejected for a node that was never admitted, except for the first node.
    StartNode {
        node: NodeId,
        spec: NodeSpec,
        process: ProcessId,
    },
    /// Issues a token with which one more node can join.
    IssueJoinToken {
        /// SHA-256 of the token.
        hash: [u8; 32],
        token: JoinToken,
    },
    /// Admits a node that presents a join token, and gives it an id.
    AdmitNode {
        /// SHA-256 of the token.
        token: [u8; 32],
        spec: NodeSpec,
    },
    /// Sets the desired role of a node.
    SetRole {
        node: NodeId,
        role: MemberRole,
    },
    /// Sets whether a node gives its partitions to other nodes.
    SetDraining {
        node: NodeId,
        draining: bool,
    },
    /// Removes a node permanently.
    RemoveNode {
        node: NodeId,
    },
    /// Raises the version of the command set that may be proposed. Rejected while a node does not support it.
    RaiseVersion {
        to: u16,
    },
    /// Asks the owner of a partition to release it to another node.
    Move {
        partition: PartitionId,
        /// Current epoch of the partition.
        epoch: Epoch,
        /// The new owner. Naming the current one cancels an earlier request.
        to: NodeId,
    },
    /// The owner released a partition and sends nothing any more.
    Release {
        partition: PartitionId,
        /// The releasing owner.
        node: NodeId,
        /// Its epoch.
        epoch: Epoch,
        /// Final progress; none if nothing was copied since the last report.
        checkpoint: Option<Checkpoint>,
        /// True if every send was answered, so that the target holds exactly what the checkpoint says.
        settled: bool,
    },
    /// A node's process is shutting down. Its partitions move to other nodes until it starts again.
    LeaveNode {
        node: NodeId,
        /// The process that is shutting down. Rejected if a later one has started.
        process: ProcessId,
    },
    /// Readmits a node that lost its data: removes the node of the same name and gives a new id.
    ReplaceNode {
        /// SHA-256 of a join token, which is used up. None if the proposer has other proof that it is the same node.
        token: Option<[u8; 32]>,
        spec: NodeSpec,
    },
    /// Creates a stream, or changes rules and options of one. Source, target and start position cannot change.
    PutStream {
        spec: StreamSpec,
        /// Expected current stream.
        before: ExpectedStream,
    },
    /// Removes parked records from a partition: they were copied after all, or are discarded.
    Unpark {
        partition: PartitionId,
        /// Source offsets of the records. Offsets that are not parked are ignored.
        offsets: Vec<i64>,
    },
    /// Records that the dead letters of a queue before `next` were replayed or discarded.
    NoteReplayed {
        stream: StreamId,
        /// Queue of the dead-letter topic.
        letters: QueueId,
        /// First offset that is not replayed yet. Decreases only if the topic was re-created.
        next: i64,
    },
    /// Old form of [`Self::SetUser`].
    PutUser {
        spec: UserSpecV5,
        /// Expected current version; none if the user must not exist yet.
        expected: Option<u64>,
    },
    /// Removes a user with all credentials.
    DeleteUser {
        name: Name,
    },
    /// Replaces or revokes a user's token.
    PutUserToken {
        user: Name,
        /// SHA-256 of the token; none to revoke it.
        hash: Option<[u8; 32]>,
    },
    /// Adds an access key to a user.
    PutAccessKey {
        user: Name,
        /// Public part, unique in the cluster.
        id: String,
        /// Encrypted secret part.
        sealed_secret: Vec<u8>,
    },
    DeleteAccessKey {
        user: Name,
        /// Public part.
        id: String,
    },
    /// Another command, together with an audit record of who requested it.
    Audited {
        request: audit::Request,
        command: Box<Command>,
    },
    /// Switches all nodes to another key for encrypting secrets. All of them have it already.
    UseSealingKey {
        key: SealingKeyId,
        /// Current key; none for the initial one.
        before: Option<SealingKeyId>,
        /// [`State::highest_node`](crate::state::State::highest_node) when distribution of the key began. The command
        /// is rejected if a node joined since, because that node may lack the key.
        highest_node: NodeId,
    },
    /// Replaces secrets by their re-encrypted form, wherever they are stored.
    Reseal {
        secrets: Vec<ResealedSecret>,
    },
    /// Old form of [`Self::SetLink`].
    PutLink {
        spec: LinkSpecV5,
        /// Expected current version; none if the link must not exist yet.
        expected: Option<u64>,
    },
    /// Pauses all streams of a link, including those that are added later.
    PauseLink {
        name: Name,
    },
    /// Resumes the streams of a link whose topics it still selects.
    ResumeLink {
        name: Name,
    },
    DeleteLink {
        name: Name,
        /// True if its streams continue as independent streams. Otherwise they are deleted.
        keep_streams: bool,
    },
    /// Adds a stream for a discovered topic that a link selects, unless there is one.
    FollowTopic {
        link: LinkId,
        found: FoundTopic,
    },
    /// Records at which instance of a link consumer groups are active.
    SetGroupHomes {
        link: LinkId,
        /// Active instance by group and topic.
        homes: BTreeMap<GroupTopic, Name>,
        /// True if consumers were observed there. Otherwise the entry is only used if none exists.
        seen: bool,
    },
    /// Resets the active instance of a consumer group to the primary of a link.
    ResetGroupHome {
        /// Name of the link.
        link: Name,
        group: String,
    },
    /// Starts a switchover or failover of a link.
    BeginOperation {
        /// Name of the link.
        link: Name,
        kind: OperationKind,
        /// The new primary instance.
        to: Name,
        /// Seconds for which producers may keep sending with cached routes.
        route_seconds: u32,
        /// Upper bound for the age of messages that a failover loses, in seconds; none if unknown.
        lost_seconds: Option<u64>,
        /// Users that are denied sending to the old primary during a switchover.
        fenced: BTreeSet<String>,
    },
    /// Reports the result of the current step of an operation.
    ReportStep {
        link: LinkId,
        step: OperationStep,
        /// Start time of the step, so that a late report is not applied to a later step.
        since: Timestamp,
        /// Reason for waiting; none if the step is complete.
        waits_for: Option<String>,
    },
    /// Permanently skips messages that exist only at a former primary and wait for a decision. All ranges are applied,
    /// or none.
    SkipUncopied {
        /// Name of the link.
        link: Name,
        /// The instance that has the messages.
        of: Name,
        stretches: Vec<OffsetRange>,
        /// True if this completes the decision, so that the streams continue after the ranges.
        is_decided: bool,
    },
    /// Aborts a switchover, or stops a failover from waiting for the lost instance.
    AbortOperation {
        /// Name of the link.
        link: Name,
    },
    /// Old form of [`Self::SetInstance`].
    RegisterInstance {
        spec: InstanceSpecV5,
        /// Identity for a new instance; ignored for a change.
        identity: InstanceIdentity,
        /// Expected current version; none if the instance must not exist yet.
        expected: Option<u64>,
    },
    /// Creates or changes a network.
    PutNetwork {
        spec: NetworkSpec,
        /// Expected current version; none if the network must not exist yet.
        expected: Option<u64>,
    },
    /// Removes a network that no instance or stream uses.
    DeleteNetwork {
        name: Name,
    },
    /// Changes no object. Records actions on instances within [`Self::Audited`], and converts an older cluster.
    Note,
    /// Registers or changes an instance.
    SetInstance {
        spec: InstanceSpec,
        /// Identity for a new instance; ignored for a change.
        identity: InstanceIdentity,
        /// Expected current version; none if the instance must not exist yet.
        expected: Option<u64>,
    },
    /// Creates or changes a user.
    SetUser {
        spec: UserSpec,
        /// Expected current version; none if the user must not exist yet.
        expected: Option<u64>,
    },
    /// Creates a link, or changes one together with its streams.
    SetLink {
        spec: LinkSpec,
        /// Expected current version; none if the link must not exist yet.
        expected: Option<u64>,
    },
    /// Records brokers of an instance. Each change is accepted or rejected on its own.
    NoteBrokers {
        instance: InstanceIdentity,
        brokers: Vec<BrokerChange>,
    },
    /// Records that brokers of an instance have other names. Their queues stay the same at source and target.
    RenameBrokers {
        instance: InstanceIdentity,
        brokers: Vec<RenamedBroker>,
    },
    /// Records that source queues changed. Each change is accepted or rejected on its own.
    NoteQueues {
        queues: Vec<QueueChange>,
    },
    /// Gives source queues up: nothing more is copied from them.
    RetireQueues {
        queues: Vec<SeenQueue>,
    },
    /// Records consumer group offsets that a link writes. Use [`Command::note_group_offsets`], which keeps to the
    /// maximum size.
    NoteGroupOffsets {
        /// The writing owner.
        node: NodeId,
        /// The offsets of each partition are accepted or rejected on their own.
        written: Vec<GroupOffsets>,
    },
    /// Event buses with their sources, rules and targets.
    Bus(BusCommand),
    /// Lets a one-way link copy back everything that was produced at its target since the link exists, because the
    /// target's topics were open. Changes nothing if it copies back already.
    CopyBack {
        /// Name of the link.
        link: Name,
    },
    /// Sites and their operations.
    Site(SiteCommand),
    /// Shows how far a long step of a switchover or failover is. Decides nothing.
    ReportProgress {
        link: LinkId,
        /// Start of the step. A report of another step is ignored.
        since: Timestamp,
        progress: String,
    },
    /// Fills or replaces the standby of a link.
    Recovery(RecoveryCommand),
    /// Starts the switchover of a link or a site, with a deadline for each link.
    WithDeadline {
        seconds: u32,
        begin: Box<Command>,
    },
    Operation(OperationCommand),
    Chore(ChoreCommand),
    MoveTopics(Box<crate::link::TopicMove>),
    /// Creates or first starts a stream that begins at `latest`, with the ends that its source queues have now.
    WithEnds {
        stream: Name,
        ends: crate::stream::QueueEnds,
        begin: Box<Command>,
    },
    /// Signs sessions of a user out at all nodes.
    EndSessions(Name, crate::session::EndedSessions),
    /// Like [`Self::NoteReplayed`], for any of the stream's dead-letter topics. Ignored if that one is forgotten.
    NoteReplayedIn {
        stream: StreamId,
        topic: crate::topic::Endpoint,
        letters: QueueId,
        next: i64,
    },
}
