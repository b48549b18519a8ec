//! Event buses in version 6.

use super::*;

frozen! {
    struct Catalog = bus::Catalog {
        buses: Map<Name, Stored<BusSpec>>, sources: Map<Name, Stored<SourceSpec>>, rules: Map<RuleId, Stored<RuleSpec>>,
        connections: Map<Name, Stored<ConnectionSpec>>, destinations: Map<Name, Stored<DestinationSpec>>,
        secrets: Map<Name, Stored<SecretSpec>>, allow_list: AllowList,
    } later { streams };
    struct AllowList = bus::AllowList { rules: Vec<String>, version: u64 };
    struct RuleId = bus::RuleId { bus: Name, name: Name };
    enum Object = bus::Object {
        Bus(Arc<BusSpec>), Source(Arc<SourceSpec>), Rule(Arc<RuleSpec>), Connection(Arc<ConnectionSpec>),
        Destination(Arc<DestinationSpec>), Secret(Arc<SecretSpec>),
    };
    enum ObjectId = bus::ObjectId {
        Bus(Name), Source(Name), Rule(RuleId), Connection(Name), Destination(Name), Secret(Name),
    };
    enum BusCommand = bus::BusCommand {
        Put { object: Object, expected: Option<u64>, ends: Map<String, i64> },
        Delete { id: ObjectId },
        SetAllowList { rules: Vec<String>, expected: u64 },
        Assign { reader: ReaderId, epoch: Epoch, node: NodeId },
        Revoke { reader: ReaderId, epoch: Epoch },
        Record { node: NodeId, reports: Vec<Report> },
        Decide { reader: ReaderId, at: Skip, decision: Decision },
        Replay { rules: Vec<RuleId>, replay: Option<Replay> },
    };
    struct Report = bus::Report {
        reader: ReaderId, epoch: Epoch, revision: u64, progress: ReaderProgress, stop: Option<Stop>, releases: bool,
    };
    enum Decision = bus::Decision { Retry, Skip };
    enum ReaderId = bus::ReaderId { Source(Name), Target { rule: RuleId, target: String } };
    struct Reader = bus::Reader {
        owner: Option<NodeId>, epoch: Epoch, revoked: bool, revision: u64, created_at: Timestamp, from: Timestamp,
        progress: ReaderProgress, stop: Option<Stop>, skips: Vec<Skip>, disabled_at: Option<Map<String, i64>>,
        replay: Option<Replay>,
    } later { extensions };
    struct ReaderProgress = bus::Progress {
        positions: Map<String, Position>, counts: Counts, lag: Option<u64>, problem: Option<Problem>,
    };
    struct Position = bus::Position { next: i64, stored_at: Option<Timestamp> };
    struct Counts = bus::Counts {
        delivered: u64, filtered: u64, retries: u64, dead_letters: u64, dropped: u64, missing: u64,
    };
    struct Problem = bus::Problem { code: u16, why: String, since: Timestamp };
    struct Stop = bus::Stop { at: Skip, event: Option<String>, problem: Problem };
    struct Skip = bus::Skip { queue: String, offsets: Range<i64> };
    struct Replay = bus::Replay { number: u64, from: Timestamp, until: Timestamp, spans: Map<String, Range<i64>> };
    struct BusSpec = bus::BusSpec {
        name: Name, description: String, topic: Endpoint, queues: u32, traces: bool,
    } later { extensions };
    struct SourceSpec = bus::SourceSpec {
        name: Name, bus: Name, description: String, origin: Origin, annotation: Option<String>,
    } later { extensions };
    enum Origin = bus::Origin {
        Application, Rocketmq(RocketmqSource), Kafka(KafkaSource), Webhook(WebhookSource), Schedule(ScheduleSource),
    };
    struct RocketmqSource = bus::RocketmqSource {
        topic: Endpoint, tag: String, start: StartPosition, body_format: Option<BodyFormat>,
    };
    struct KafkaSource = bus::KafkaSource { connection: Name, topic: String, start: StartPosition };
    struct WebhookSource = bus::WebhookSource {
        token_hash: [u8; 32], token: Setting, methods: Vec<String>, addresses: Vec<String>, referers: Vec<String>,
    };
    struct ScheduleSource = bus::ScheduleSource { cron: String, time_zone: String, data: Option<String> };
    struct RuleSpec = bus::RuleSpec {
        id: RuleId, description: String, pattern: String, enabled: bool, targets: Vec<TargetSpec>,
    } later { extensions };
    struct TargetSpec = bus::TargetSpec {
        id: String, kind: String, parameters: Vec<Parameter>, uses: Option<ObjectId>, topic: Option<Endpoint>,
        retry: RetryStrategy, errors_tolerance: ErrorsTolerance, dead_letters: Option<DeadLetters>, concurrency: u32,
        events_per_second: Option<u32>, annotation: Option<String>,
    } later { extensions };
    enum DeadLetters = bus::DeadLetters { Topic(Endpoint), Bus(Name) };
    struct Parameter = bus::Parameter {
        key: String, form: Option<String>, value: Option<Setting>, template: Option<String>,
    };
    enum Setting = bus::Setting { Text(String), Sealed(Vec<u8>), Secret(Name) };
    struct ConnectionSpec = bus::ConnectionSpec {
        name: Name, description: String, kind: String, parameters: Vec<Parameter>, annotation: Option<String>,
    } later { extensions };
    struct DestinationSpec = bus::DestinationSpec {
        name: Name, description: String, url: Setting, method: String, connection: Option<Name>,
    } later { extensions };
    struct SecretSpec = bus::SecretSpec { name: Name, value: SecretReference } later { extensions };
}

#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Stored<T> {
    spec: Arc<T>,
    version: u64,
    created_at: Timestamp,
    bytes: usize,
}

impl<F: Frozen<L> + Clone, L> Frozen<crate::bus::Stored<L>> for Stored<F> {
    fn thaw(self) -> crate::bus::Stored<L> {
        let Self { spec, version, created_at, bytes } = self;
        crate::bus::Stored { spec: spec.thaw(), version, created_at, bytes }
    }
}
