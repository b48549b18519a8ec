//! Streams and their partitions in version 6.

use super::*;

frozen! {
    struct Endpoint = topic::Endpoint { instance: Name, topic: String };
    struct QueueId = topic::QueueId { broker: String, queue: u32 };
    enum StartPosition = topic::StartPosition { Earliest, Latest, Timestamp(i64), Offset(i64) };
    struct About = about::About { description: String, labels: Map<String, String>, annotations: Map<String, String> };
    enum BodyFormat = rules::BodyFormat { Text, Json, Binary };
    struct FieldRule = rules::FieldRule { form: Option<String>, value: Option<String>, template: Option<String> };
    struct TransformRules = rules::TransformRules {
        body: Option<FieldRule>, properties: Option<FieldRule>, keys: Option<FieldRule>, tags: Option<FieldRule>,
        sharding_key: Option<FieldRule>,
    };
    struct Rules = rules::Rules {
        tag_expression: String, sql: Option<String>, pattern: Option<String>, body_format: BodyFormat,
        transform: TransformRules,
    };
    struct PastRules = rules::PastRules { version: RuleVersion, rules: Arc<Rules>, replaced_at: Timestamp };
    struct Activation = rules::Activation { version: RuleVersion, from: i64 };
    enum Guarantee = delivery::Guarantee { EffectivelyOnce, AtLeastOnce };
    enum ErrorsTolerance = delivery::ErrorsTolerance { None, All };
    enum RetryStrategy = delivery::RetryStrategy { BackoffRetry, ExponentialDecayRetry };
    struct RetryPolicy = delivery::RetryPolicy {
        strategy: RetryStrategy, maximum_attempts: Option<u32>, maximum_age_seconds: Option<u32>,
    };
    struct BatchWindow = delivery::BatchWindow { messages: u32, seconds: u32 };
    struct Throttle = delivery::Throttle { messages_per_second: Option<u32>, bytes_per_second: Option<u64> };
    struct Delivery = delivery::Delivery {
        guarantee: Guarantee, errors_tolerance: ErrorsTolerance, retry: Option<RetryPolicy>,
        dead_letters: Option<Endpoint>, batch_window: Option<BatchWindow>, throttle: Throttle,
        maximum_tasks: Option<u32>,
    };
    struct ParkedRecord = delivery::ParkedRecord { offset: i64, reason: String, at: Timestamp };
    enum BornTimestamp = stream::BornTimestamp { Carried, Exact };
    enum Durability = stream::Durability { Confirmed, Stored };
    enum SlaveReads = stream::SlaveReads { MasterGone, ColdCatchUp, Never };
    enum QueueMapping = stream::QueueMapping { SameQueue, ShardingKey, RoundRobin };
    enum FilterAt = stream::FilterAt { Node, Broker };
    struct RunOptions = stream::RunOptions {
        born_timestamp: BornTimestamp, durability: Durability, slave_reads: SlaveReads,
    };
    struct StreamNetworks = stream::StreamNetworks { source: Option<Name>, target: Option<Name> };
    struct StreamSpec = stream::StreamSpec {
        name: Name, source: Endpoint, target: Endpoint, start: StartPosition, rules: Arc<Rules>, run: RunOptions,
        delivery: Delivery, mapping: QueueMapping, filter_at: FilterAt, consumer_group: Option<String>,
        about: Arc<About>, networks: StreamNetworks,
    } later { extensions };
    enum DesiredState = stream::DesiredState { Running, Paused, Ready };
    struct LinkMember = stream::LinkMember { link: Name, topic: String };
    struct Stream = stream::Stream {
        id: StreamId, spec: StreamSpec, link: Option<LinkMember>, writes_closed_topics: bool, generation: Generation,
        rule_version: RuleVersion, past_rules: Vec<PastRules>, lanes: Vec<QueueId>, replayed: Map<QueueId, i64>,
        replayed_of: Option<Endpoint>, desired: DesiredState, version: u64, run_version: u64, created_at: Timestamp,
        started_at: Timestamp, changed_at: Timestamp,
    } later { extensions };
    struct LastCopy = checkpoint::LastCopy { source_offset: i64, target_offset: i64 };
    struct Checkpoint = checkpoint::Checkpoint {
        epoch: Epoch, rule_version: RuleVersion, source_next: i64, target_next: i64, source_incarnation: Incarnation,
        target_incarnation: Incarnation, fingerprint: Option<u64>, last_copy: Option<LastCopy>,
    };
    enum Fault = fault::Fault {
        SourceGap { from: i64, to: i64 },
        SourceExpired { from: i64, to: i64 },
        SourceRolledBack { copied: i64, maximum: i64 },
        SourceDiverged { offset: i64 },
        DamagedRecord { offset: i64, reason: String },
        BadRecord { offset: i64, reason: String },
        TargetTailGone { from: i64, to: i64 },
        TargetLost { queue: String, below: i64 },
        Repeated { offset: i64, times: u32, reason: String },
        Panicked { next: i64, times: u32 },
        StoredElsewhere { from: i64, to: i64, asked: u32, found: u32 },
    };
    enum Resolution = fault::Resolution { Retry, Skip, Restart { start: StartPosition } };
    struct SourceQueue = source_queue::SourceQueue { phase: QueuePhase, broker: Option<String>, since: Timestamp };
    enum QueuePhase = source_queue::QueuePhase { Open, Unreadable, Closed, Ended(QueueEnd), Retired(Option<QueueEnd>) };
    struct QueueEnd = source_queue::QueueEnd { begin: i64, end: i64 };
    struct WrittenOffset = group_offset::WrittenOffset { offset: i64, replaced: Option<i64> };
    struct PartitionId = partition::PartitionId { stream: StreamId, source: QueuePart };
    struct ResolvedFault = partition::ResolvedFault { fault: Fault, resolution: Resolution, at: Timestamp };
    struct Partition = partition::Partition {
        generation: Generation, target: QueueId, start: StartPosition, source_incarnation: Incarnation,
        target_incarnation: Incarnation, epoch: Epoch, owner: Option<NodeId>, moving_to: Option<NodeId>,
        predecessor: Predecessor, checkpoint: Option<Checkpoint>, fault: Option<RaisedFault>,
        resolved: Vec<ResolvedFault>, rewinds: u64, furthest_next: i64, activations: Vec<Activation>,
        parked: Vec<ParkedRecord>, queue: SourceQueue, group_offsets: Arc<Map<String, WrittenOffset>>,
    } later { extensions };
    struct RaisedFault = partition::RaisedFault { fault: Fault, since: Timestamp };
}

/// A queue, or a lane of it. The lane follows the broker's name after a zero byte.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct QueuePart {
    broker: String,
    queue: u32,
}

impl Frozen<crate::queue_part::QueuePart> for QueuePart {
    fn thaw(self) -> crate::queue_part::QueuePart {
        let marked = self.broker.rsplit_once('\0').and_then(|(name, lane)| Some((name.to_owned(), lane.parse().ok()?)));
        let (broker, lane) = marked.unwrap_or((self.broker, 0));
        crate::queue_part::QueuePart { broker, queue: self.queue, lane }
    }
}
