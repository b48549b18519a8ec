//! Decodes log entries, and has the frozen form of the commands up to version 6.

use std::fmt;

use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::command::Envelope;
use crate::frozen::identifiers::*;
use crate::frozen::v5::*;
use crate::frozen::v6::*;
use crate::frozen::{Frozen, Map, frozen};
use crate::version::LAST_FROZEN_VERSION;

/// Deserializes a command from the form of version 6, in which nodes of version 8 also forward it.
pub fn deserialize_v6<'de, D: Deserializer<'de>, C>(deserializer: D) -> Result<C, D::Error>
where
    C: From<crate::command::Command>,
{
    Command::deserialize(deserializer).map(|frozen| C::from(frozen.thaw()))
}

#[derive(Deserialize)]
struct ReadV6(#[serde(deserialize_with = "deserialize_v6")] crate::command::Command);

impl<'de> Deserialize<'de> for Envelope {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_tuple(2, Fields)
    }
}

struct Fields;

impl<'de> Visitor<'de> for Fields {
    type Value = Envelope;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Envelope")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut fields: A) -> Result<Envelope, A::Error> {
        let (version, request, at) = fields.next_element()?.ok_or_else(|| de::Error::missing_field("version"))?;
        let command = match version {
            ..=LAST_FROZEN_VERSION => fields.next_element()?.map(|ReadV6(command)| command),
            _ => fields.next_element()?,
        };
        Ok(Envelope { version, request, at, command: command.ok_or_else(|| de::Error::missing_field("command"))? })
    }
}

frozen! {
    enum Command = command::Command {
        Initialise { cluster: ClusterId },
        NodeStarted { node: NodeId, name: Name, region: Name },
        PutInstance { spec: InstanceSpecV1, identity: InstanceIdentity, expected: Option<u64> },
        DeleteInstance { name: Name },
        CreateStream { spec: StreamSpecV1 },
        PauseStream { name: Name },
        ResumeStream { name: Name },
        DeleteStream { name: Name },
        AddPartitions { stream: StreamId, partitions: Vec<NewPartition> },
        Assign { partition: PartitionId, node: NodeId, epoch: Epoch },
        RecordProgress { node: NodeId, progress: Vec<Progress> },
        Rewind { partition: PartitionId, epoch: Epoch, checkpoint: Checkpoint },
        RaiseFault { partition: PartitionId, epoch: Epoch, fault: Fault },
        ResolveFault { partition: PartitionId, resolution: Resolution },
        PutToken { name: Name, hash: [u8; 32] },
        DecideFault { partition: PartitionId, raised: RaisedFault, resolution: Resolution },
        StartNode { node: NodeId, spec: NodeSpec, process: ProcessId },
        IssueJoinToken { hash: [u8; 32], token: JoinToken },
        AdmitNode { token: [u8; 32], spec: NodeSpec },
        SetRole { node: NodeId, role: MemberRole },
        SetDraining { node: NodeId, draining: bool },
        RemoveNode { node: NodeId },
        RaiseVersion { to: u16 },
        Move { partition: PartitionId, epoch: Epoch, to: NodeId },
        Release { partition: PartitionId, node: NodeId, epoch: Epoch, checkpoint: Option<Checkpoint>, settled: bool },
        LeaveNode { node: NodeId, process: ProcessId },
        ReplaceNode { token: Option<[u8; 32]>, spec: NodeSpec },
        PutStream { spec: StreamSpec, before: ExpectedStream },
        Unpark { partition: PartitionId, offsets: Vec<i64> },
        NoteReplayed { stream: StreamId, letters: QueueId, next: i64 },
        PutUser { spec: UserSpecV5, expected: Option<u64> },
        DeleteUser { name: Name },
        PutUserToken { user: Name, hash: Option<[u8; 32]> },
        PutAccessKey { user: Name, id: String, sealed_secret: Vec<u8> },
        DeleteAccessKey { user: Name, id: String },
        Audited { request: Request, command: Box<Command> },
        UseSealingKey { key: SealingKeyId, before: Option<SealingKeyId>, highest_node: NodeId },
        Reseal { secrets: Vec<ResealedSecret> },
        PutLink { spec: LinkSpecV5, expected: Option<u64> },
        PauseLink { name: Name },
        ResumeLink { name: Name },
        DeleteLink { name: Name, keep_streams: bool },
        FollowTopic { link: LinkId, found: FoundTopic },
        SetGroupHomes { link: LinkId, homes: Map<GroupTopic, Name>, seen: bool },
        ResetGroupHome { link: Name, group: String },
        BeginOperation {
            link: Name, kind: OperationKind, to: Name, route_seconds: u32, lost_seconds: Option<u64>,
            fenced: Vec<String>,
        },
        ReportStep { link: LinkId, step: OperationStep, since: Timestamp, waits_for: Option<String> },
        SkipUncopied { link: Name, of: Name, stretches: Vec<OffsetRange>, is_decided: bool },
        AbortOperation { link: Name },
        RegisterInstance { spec: InstanceSpecV5, identity: InstanceIdentity, expected: Option<u64> },
        PutNetwork { spec: NetworkSpec, expected: Option<u64> },
        DeleteNetwork { name: Name },
        Note,
        SetInstance { spec: InstanceSpec, identity: InstanceIdentity, expected: Option<u64> },
        SetUser { spec: UserSpec, expected: Option<u64> },
        SetLink { spec: LinkSpec, expected: Option<u64> },
        NoteBrokers { instance: InstanceIdentity, brokers: Vec<BrokerChange> },
        RenameBrokers { instance: InstanceIdentity, brokers: Vec<RenamedBroker> },
        NoteQueues { queues: Vec<QueueChange> },
        RetireQueues { queues: Vec<SeenQueue> },
        NoteGroupOffsets { node: NodeId, written: Vec<GroupOffsets> },
        Bus(BusCommand),
        CopyBack { link: Name },
        Site(SiteCommand),
    };
    enum ExpectedStream = command::ExpectedStream { Missing(DesiredState), Version(u64) };
    struct NewPartition = command::NewPartition { source: QueueId, target: QueueId };
    struct Progress = command::Progress { partition: PartitionId, checkpoint: Checkpoint };
    struct OffsetRange = command::OffsetRange { partition: PartitionId, from: i64, to: i64 };
    struct ResealedSecret = command::ResealedSecret { before: Vec<u8>, after: Vec<u8> };
    struct BrokerChange = command::BrokerChange {
        name: String, before: Option<KnownBroker>, after: Option<KnownBroker>,
    };
    struct RenamedBroker = command::RenamedBroker { from: String, to: String, known: KnownBroker };
    struct QueueChange = command::QueueChange { partition: PartitionId, before: SourceQueue, phase: QueuePhase };
    struct SeenQueue = command::SeenQueue { partition: PartitionId, queue: SourceQueue };
    struct GroupOffsets = command::GroupOffsets {
        partition: PartitionId, epoch: Epoch, offsets: Map<String, Option<WrittenOffset>>,
    };
}
