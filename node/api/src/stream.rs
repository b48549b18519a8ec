//! Streams: created, planned, shown.

use std::collections::BTreeMap;

use causeway_core::delivery::{BatchWindow, Delivery, ErrorsTolerance, Guarantee, RetryPolicy, Throttle};
use causeway_core::ids::{Generation, RuleVersion, StreamId, Timestamp};
use causeway_core::name::Name;
use causeway_core::queue_part::QueuePart;
use causeway_core::rules::{Activation, BodyFormat, Rules, TransformRules};
use causeway_core::run_state::RunState;
use causeway_core::stream::{
    BornTimestamp, DesiredState, Durability, FilterAt, QueueMapping, RunOptions, SlaveReads, Stream, StreamNetworks,
    StreamSpec,
};
use causeway_core::topic::{Endpoint, StartPosition};
use serde::{Deserialize, Serialize};

use crate::about::AboutSettings;
pub(crate) use crate::change::is_default;
use crate::instance::Finding;
use crate::status::{ConditionView, StreamFigures};

/// The body of `POST /v1/streams`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CreateStream {
    /// Its name.
    pub name: String,
    /// The source.
    pub source: SourceSettings,
    /// Transform of copied messages; fields that are left out stay as they are.
    #[serde(default, skip_serializing_if = "is_default")]
    pub transform: TransformRules,
    /// The target.
    pub target: TargetSettings,
    /// Run options.
    #[serde(default)]
    pub run: RunSettings,
    /// Its description.
    #[serde(default, skip_serializing_if = "is_default")]
    pub about: AboutSettings,
    /// The networks by which it reaches its ends; those of the instances when left out.
    #[serde(default, skip_serializing_if = "is_default")]
    pub networks: StreamNetworks,
}

impl CreateStream {
    /// A stream that copies everything that is stored from now on, with every other default.
    #[must_use]
    pub fn between(name: impl Into<String>, source: PlaceSettings, target: PlaceSettings) -> Self {
        Self {
            name: name.into(),
            source: SourceSettings {
                instance: source.instance,
                topic: source.topic,
                start: default_start(),
                filter: FilterSettings::default(),
                filter_at: FilterAt::default(),
                consumer_group: None,
                body_format: BodyFormat::default(),
            },
            transform: TransformRules::default(),
            target: TargetSettings { instance: target.instance, topic: target.topic, mapping: QueueMapping::default() },
            run: RunSettings::default(),
            about: AboutSettings::default(),
            networks: StreamNetworks::default(),
        }
    }
}

/// The source, and its filter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SourceSettings {
    /// The instance's name.
    pub instance: String,
    /// The topic there.
    pub topic: String,
    /// `"earliest"`, `"latest"`, `{"timestamp": <ms>}` (store time at the source) or `{"offset": <queue offset>}`;
    /// `"latest"` when left out. A time may also be a text: `"2026-11-20T08:00:00Z"`.
    #[serde(default = "default_start", deserialize_with = "crate::typed::start")]
    pub start: StartPosition,
    /// Which messages are copied; all when left out.
    #[serde(default)]
    pub filter: FilterSettings,
    /// Side that applies the SQL92 expression, or else the tag expression: `node` or `broker`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub filter_at: FilterAt,
    /// Format of the body for pattern and transform: `text`, `json` or `binary` (base64).
    #[serde(default, skip_serializing_if = "is_default")]
    pub body_format: BodyFormat,
    /// The consumer group at the source that the stream's progress is shown as.
    #[serde(default, skip_serializing_if = "is_default")]
    pub consumer_group: Option<String>,
}

fn default_start() -> StartPosition {
    StartPosition::Latest
}

/// Which messages are copied: those that every one of these keeps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct FilterSettings {
    /// RocketMQ tag expression: `*`, or tags joined by `||`.
    pub tag: String,
    /// SQL92 expression over the properties.
    #[serde(skip_serializing_if = "is_default")]
    pub sql: Option<String>,
    /// The JSON text of an event pattern.
    #[serde(skip_serializing_if = "is_default")]
    pub pattern: Option<String>,
}

impl Default for FilterSettings {
    fn default() -> Self {
        Self { tag: "*".to_owned(), sql: None, pattern: None }
    }
}

/// The target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TargetSettings {
    /// The instance's name.
    pub instance: String,
    /// The topic there; created with the source's queues when it does not exist.
    pub topic: String,
    /// Which target queue takes a message: `same_queue` (all order is kept), `sharding_key` (the order of messages with
    /// one key from one source queue is kept) or `round_robin` (none is). It stays what it is.
    #[serde(default, skip_serializing_if = "is_default")]
    pub mapping: QueueMapping,
}

/// A topic of an instance.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PlaceSettings {
    /// The instance's name.
    pub instance: String,
    /// The topic there.
    pub topic: String,
}

/// Run options; each has a default.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct RunSettings {
    /// `effectively_once`, or `at_least_once`: that has to be accepted where an end is reached by gRPC, and is refused
    /// elsewhere.
    #[serde(skip_serializing_if = "is_default")]
    pub guarantee: Guarantee,
    /// `carried` (full batches; the original is kept in the provenance) or `exact` (batches end where it changes).
    pub born_timestamp: BornTimestamp,
    /// `confirmed` (only a SEND_OK lets the checkpoint advance) or `stored` (on the master is enough).
    pub durability: Durability,
    /// `master_gone`, `cold_catch_up` or `never`.
    pub slave_reads: SlaveReads,
    /// Handling of a message that cannot be copied: `none` (its partition stops) or `all`
    /// (it becomes a dead letter or is parked, and copying goes on).
    #[serde(skip_serializing_if = "is_default")]
    pub errors_tolerance: ErrorsTolerance,
    /// Retries of a message that the target refuses; none when left out.
    #[serde(skip_serializing_if = "is_default")]
    pub retry: Option<RetryPolicy>,
    /// The topic that takes the originals of messages that cannot be copied; created when it does not exist.
    #[serde(skip_serializing_if = "is_default")]
    pub dead_letters: Option<PlaceSettings>,
    /// Batch window; without one, messages are sent as soon as possible.
    #[serde(skip_serializing_if = "is_default")]
    pub batch_window: Option<BatchWindow>,
    /// Rate limit of the stream, per second.
    #[serde(skip_serializing_if = "is_default")]
    pub throttle: Throttle,
    /// Number of partitions that may write at a time; all when left out.
    #[serde(skip_serializing_if = "is_default")]
    pub maximum_tasks: Option<u32>,
}

impl RunSettings {
    /// As it was asked for.
    #[must_use]
    pub fn new(run: &RunOptions, delivery: &Delivery) -> Self {
        let RunOptions { born_timestamp, durability, slave_reads } = *run;
        let Delivery { guarantee, errors_tolerance, retry, dead_letters, batch_window, throttle, maximum_tasks } =
            delivery.clone();
        let place = |end: Endpoint| PlaceSettings { instance: end.instance.to_string(), topic: end.topic };
        Self {
            guarantee,
            born_timestamp,
            durability,
            slave_reads,
            errors_tolerance,
            retry,
            dead_letters: dead_letters.map(place),
            batch_window,
            throttle,
            maximum_tasks,
        }
    }
}

impl From<&StreamSpec> for CreateStream {
    fn from(spec: &StreamSpec) -> Self {
        let Rules { tag_expression, sql, pattern, body_format, transform } = (*spec.rules).clone();
        Self {
            transform,
            name: spec.name.to_string(),
            source: SourceSettings {
                instance: spec.source.instance.to_string(),
                topic: spec.source.topic.clone(),
                start: spec.start,
                filter: FilterSettings { tag: tag_expression, sql, pattern },
                filter_at: spec.filter_at,
                consumer_group: spec.consumer_group.clone(),
                body_format,
            },
            target: TargetSettings {
                instance: spec.target.instance.to_string(),
                topic: spec.target.topic.clone(),
                mapping: spec.mapping,
            },
            run: RunSettings::new(&spec.run, &spec.delivery),
            about: (&*spec.about).into(),
            networks: spec.networks.clone(),
        }
    }
}

/// A stream, as lists and `GET /v1/streams/NAME` show it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StreamView {
    /// Its name.
    pub name: Name,
    /// Its identifier.
    pub id: StreamId,
    /// The source.
    pub source: SourceSettings,
    /// Transform of copied messages.
    #[serde(default, skip_serializing_if = "is_default")]
    pub transform: TransformRules,
    /// The target.
    pub target: TargetSettings,
    /// Run options.
    pub run: RunSettings,
    /// Its description.
    #[serde(default, skip_serializing_if = "is_default")]
    pub about: AboutSettings,
    /// The networks by which it reaches its ends in place of those of the instances.
    #[serde(default, skip_serializing_if = "is_default")]
    pub networks: StreamNetworks,
    /// The link that keeps it; left out where people do.
    #[serde(default, skip_serializing_if = "is_default")]
    pub link: Option<Name>,
    /// Desired state: `running`, `paused`, or `ready` before the first start.
    pub desired: DesiredState,
    /// Its state: the worst of its partitions.
    #[serde(flatten)]
    pub condition: ConditionView,
    /// Over how many target queues it scatters each source queue; 0, and left out, where each has one target queue.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lanes: usize,
    /// Number of its partitions.
    pub partitions: usize,
    /// Number of them in each state.
    pub partition_states: BTreeMap<RunState, usize>,
    /// Live figures.
    pub figures: StreamFigures,
    /// Number of times that it was asked to copy again.
    pub generation: Generation,
    /// Raised when its rules change.
    pub rule_version: RuleVersion,
    /// Raised at each change; also the `ETag`.
    pub version: u64,
    /// When it was created.
    pub created_at: Timestamp,
    /// When it was last changed.
    pub changed_at: Timestamp,
}

impl StreamView {
    /// Request that creates the same stream; a change of a stream is this with other rules or options.
    #[must_use]
    pub fn into_request(self) -> CreateStream {
        let Self { name, source, transform, target, run, about, networks, .. } = self;
        CreateStream { name: name.to_string(), source, transform, target, run, about, networks }
    }

    /// Joins the committed state of a stream with its status.
    #[must_use]
    pub fn new(
        stream: &Stream,
        condition: ConditionView,
        partition_states: BTreeMap<RunState, usize>,
        figures: StreamFigures,
    ) -> Self {
        let CreateStream { name: _, source, transform, target, run, about, networks } =
            CreateStream::from(&stream.spec);
        Self {
            name: stream.spec.name.clone(),
            id: stream.id,
            source,
            transform,
            target,
            run,
            about,
            networks,
            link: stream.link.as_ref().map(|member| member.link.clone()),
            desired: stream.desired,
            condition,
            lanes: stream.lanes.len(),
            partitions: partition_states.values().sum(),
            partition_states,
            figures,
            generation: stream.generation,
            rule_version: stream.rule_version,
            version: stream.version,
            created_at: stream.created_at,
            changed_at: stream.changed_at,
        }
    }
}

/// The answer of `GET /v1/streams/NAME/rules`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RuleHistory {
    /// The rules that the stream has and had, as far as they are remembered; oldest first.
    pub versions: Vec<RulesView>,
    /// From where on partitions copied by them.
    pub partitions: Vec<PartitionRules>,
}

/// Rules of a stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RulesView {
    /// Their version.
    pub version: RuleVersion,
    /// Since when the stream has them.
    pub since: Timestamp,
    /// When others took their place; none for the present ones.
    pub until: Option<Timestamp>,
    /// Which messages are copied.
    pub filter: FilterSettings,
    /// Format of the body for pattern and transform.
    pub body_format: BodyFormat,
    /// Their transform.
    pub transform: TransformRules,
}

impl RulesView {
    /// Rules and their time.
    #[must_use]
    pub fn new(version: RuleVersion, rules: &Rules, since: Timestamp, until: Option<Timestamp>) -> Self {
        let Rules { tag_expression, sql, pattern, body_format, transform } = rules.clone();
        Self {
            version,
            since,
            until,
            filter: FilterSettings { tag: tag_expression, sql, pattern },
            body_format,
            transform,
        }
    }
}

/// The rules of one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PartitionRules {
    /// Its part of the source topic.
    pub source: QueuePart,
    /// The next source offset to copy; none before the first checkpoint.
    pub source_next: Option<i64>,
    /// From which source offset on which version decided; oldest first.
    pub activations: Vec<Activation>,
}

/// The answer of `POST /v1/streams?dry_run=true`: what the stream would do. Nothing is changed anywhere.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StreamPlan {
    /// The stream with every default filled in.
    pub stream: CreateStream,
    /// The copy that would be made.
    pub would_copy: CopyPlan,
    /// The topic that would be created at the target; none where it exists.
    pub would_create: Option<TopicPlan>,
    /// Number of partitions it would have; none where the source topic is missing, or they would be too many.
    pub would_run: Option<usize>,
    /// Warnings, such as a smaller message limit at the target.
    pub findings: Vec<Finding>,
}

/// The copy that would be made.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CopyPlan {
    /// The source queues.
    pub queues: Vec<QueuePlan>,
    /// Messages that the source retains in all queues; none where a queue did not tell.
    pub retained_messages: Option<u64>,
    /// Store time of the oldest of them; none where the source does not tell.
    pub retained_since: Option<Timestamp>,
    /// Messages that are behind the start position, before the filter; none where a queue did not tell.
    pub messages_to_copy: Option<u64>,
}

/// One source queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QueuePlan {
    /// The broker's name.
    pub broker: String,
    /// The queue's number on that broker.
    pub queue: u32,
    /// Its oldest offset.
    pub minimum_offset: Option<i64>,
    /// One past its newest offset.
    pub maximum_offset: Option<i64>,
    /// Start position.
    pub start_offset: Option<i64>,
}

/// A topic that would be created.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TopicPlan {
    /// The instance.
    pub instance: Name,
    /// The topic.
    pub topic: String,
    /// Queues on each master broker; none if a vendor chooses them, or the source topic is not known.
    pub queues: Option<u32>,
}
