//! A stream: copies one source topic to one target topic, with a filter, a transform and options.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::about::About;
use crate::delayed::is_delay_topic;
use crate::delivery::Delivery;
use crate::extension::extensions;
use crate::fault::Resolution;
use crate::ids::{Generation, RuleVersion, StreamId, Timestamp};
use crate::name::Name;
use crate::network::InstanceRoute;
use crate::outcome::{ImmutablePart, Refusal};
use crate::partition::{Partition, PartitionId};
use crate::rules::{Activation, PastRules, Rules, RulesUntil};
use crate::topic::{Endpoint, QueueId, StartPosition};

pub use crate::delivery::Durability;
pub use crate::run_state::DesiredState;

/// Tolerated clock difference between brokers and the cluster, in milliseconds. Messages are searched by the broker's
/// clock, but a stream's creation time comes from the cluster's. If neither the end of a queue at that time nor its
/// broker's clock is known, `latest` therefore begins this much earlier.
pub const CLOCK_MARGIN_MILLISECONDS: i64 = 10 * 60_000;

/// Version of the command set from which a stream keeps the ends that its source queues had at its start.
pub const ENDS_SINCE: u16 = 9;

/// End offsets, by queue.
pub type QueueEnds = BTreeMap<QueueId, i64>;

/// Handling of born timestamps, of which a batch can carry only one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum BornTimestamp {
    /// A copy has its own born timestamp, or that of a message in its batch that is at most a second away. The exact
    /// one is in its provenance.
    #[default]
    Carried,
    /// A batch ends where the born timestamp changes, so that every copy keeps its own. Reduces throughput.
    Exact,
}

impl BornTimestamp {
    /// True if a copy of a message that was born at `own` may be stored with `stored`. Both are in ms.
    #[must_use]
    pub fn allows(self, own: i64, stored: i64) -> bool {
        match self {
            Self::Carried => own.abs_diff(stored) <= 1_000,
            Self::Exact => own == stored,
        }
    }
}

/// Conditions for reading from a slave of the source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum SlaveReads {
    /// Only while the master is down.
    #[default]
    MasterGone,
    /// Also if the master suggests its slave, because the messages are no longer in its memory.
    ColdCatchUp,
    /// Never.
    Never,
}

/// Mapping of messages to target queues, which determines the order of copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum QueueMapping {
    /// All messages of a source queue go to one target queue, in order.
    #[default]
    SameQueue,
    /// The target queue is selected by the sharding key of the source message. Messages from one source queue with the
    /// same key stay in order.
    ShardingKey,
    /// Messages of a source queue are distributed over the target queues in turn, without any order.
    RoundRobin,
}

/// Side that applies a stream's tag or SQL92 expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FilterAt {
    /// On a node of this cluster, which reads every message and so detects every gap.
    #[default]
    Node,
    /// On the source broker, where possible. Less is read, but gaps among filtered messages are not detected.
    Broker,
}

/// Maximum number of target queues over which a stream spreads messages. Each is a partition per source queue.
pub const MAXIMUM_LANES: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RunOptions {
    pub born_timestamp: BornTimestamp,
    pub durability: Durability,
    pub slave_reads: SlaveReads,
}

/// Networks for connections of a stream, which override those of its instances.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct StreamNetworks {
    /// Network for connections to the source.
    pub source: Option<Name>,
    /// Network for connections to the target.
    pub target: Option<Name>,
}

/// Configuration of a stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamSpec {
    pub name: Name,
    pub source: Endpoint,
    pub target: Endpoint,
    pub start: StartPosition,
    /// Filters and transform. Shared, because the state is cloned on each change.
    pub rules: Arc<Rules>,
    pub run: RunOptions,
    pub delivery: Delivery,
    pub mapping: QueueMapping,
    pub filter_at: FilterAt,
    /// Consumer group whose offsets at the source show the stream's progress; optional. Nothing else may consume with
    /// it.
    pub consumer_group: Option<String>,
    /// Description, labels and annotations.
    pub about: Arc<About>,
    pub networks: StreamNetworks,
    pub extensions: StreamSpecExtensions,
}

impl StreamSpec {
    /// A stream that copies all messages, with the default options.
    #[must_use]
    pub fn new(name: Name, source: Endpoint, target: Endpoint, start: StartPosition) -> Self {
        let (rules, run, delivery, mapping, filter_at, consumer_group, about, networks, extensions) =
            Default::default();
        Self {
            name,
            source,
            target,
            start,
            rules,
            run,
            delivery,
            mapping,
            filter_at,
            consumer_group,
            about,
            networks,
            extensions,
        }
    }

    /// Size of its rules and descriptions.
    #[must_use]
    pub fn text_bytes(&self) -> usize {
        self.rules.text_bytes().saturating_add(self.about.text_bytes())
    }

    /// Returns true if some messages certainly pass the filters of both streams, assuming valid expressions. With SQL92
    /// filters or event patterns, that cannot be determined.
    #[must_use]
    pub fn surely_overlaps(&self, other: &Self) -> bool {
        let only_tags_decide = |spec: &Self| spec.rules.sql.is_none() && spec.rules.pattern.is_none();
        let share_a_tag = match (tags(&self.rules.tag_expression), tags(&other.rules.tag_expression)) {
            (Some(mine), Some(others)) => !mine.is_disjoint(&others),
            _ => true,
        };
        share_a_tag && only_tags_decide(self) && only_tags_decide(other)
    }

    /// Checks that the configuration may change to `wanted`. Checkpoints and provenance depend on the parts that must
    /// stay.
    pub fn can_change_to(&self, wanted: &Self) -> Result<(), Refusal> {
        let what = match () {
            () if self.source != wanted.source => ImmutablePart::Source,
            () if self.target != wanted.target => ImmutablePart::Target,
            () if self.start != wanted.start => ImmutablePart::Start,
            () if self.mapping != wanted.mapping => ImmutablePart::Mapping,
            () => return Ok(()),
        };
        Err(Refusal::FixedAtCreation { stream: self.name.clone(), what })
    }

    #[must_use]
    pub fn source_route(&self) -> InstanceRoute<'_> {
        InstanceRoute { instance: &self.source.instance, network: self.networks.source.as_ref() }
    }

    #[must_use]
    pub fn target_route(&self) -> InstanceRoute<'_> {
        InstanceRoute { instance: &self.target.instance, network: self.networks.target.as_ref() }
    }

    /// All instances that the stream names.
    pub fn instances(&self) -> impl Iterator<Item = &Name> {
        let ends = [Some(&self.source), Some(&self.target), self.delivery.dead_letters.as_ref()];
        ends.into_iter().flatten().map(|end| &end.instance)
    }
}

/// The tags of an expression; none if it matches every message.
pub(crate) fn tags(expression: &str) -> Option<BTreeSet<&str>> {
    let trimmed = expression.split("||").map(|part| part.trim_matches(|c: char| c <= ' '));
    let tags: BTreeSet<&str> = trimmed.filter(|tag| !tag.is_empty()).collect();
    (!tags.is_empty() && !tags.contains("*")).then_some(tags)
}

/// Membership of a stream in a link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkMember {
    pub link: Name,
    /// Name of the topic at the stream's source, as shown to users.
    pub topic: String,
}

/// An offset for each queue of a dead-letter topic.
pub type LetterOffsets = BTreeMap<QueueId, i64>;

/// Replaced streams, each with the first offsets at which its dead letters were not replayed, by topic.
///
/// Each has its own offsets, because a topic that was lost with its instance begins again at 0.
pub type Predecessors = BTreeMap<StreamId, BTreeMap<Endpoint, LetterOffsets>>;

/// The dead letters of a stream that its link has removed, until a successor takes them over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftLetters {
    /// The latest first.
    pub topics: Vec<Endpoint>,
    /// That stream, and its predecessors.
    pub writers: Predecessors,
}

/// A stream with its current state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stream {
    pub id: StreamId,
    pub spec: StreamSpec,
    /// The link that manages the stream; none if it is independent.
    pub link: Option<LinkMember>,
    /// True if it may write to a target topic that is closed to producers. True if a link created the stream.
    pub writes_closed_topics: bool,
    /// Reserved; always 0.
    pub generation: Generation,
    /// Increases with each change of its rules.
    pub rule_version: RuleVersion,
    /// Previous rules, oldest first.
    pub past_rules: Vec<PastRules>,
    /// Target queues by lane; empty before they are discovered, or if each source queue maps to one target queue. Fixed
    /// from then on, so that each sharding key stays in its queue.
    pub lanes: Vec<QueueId>,
    /// First offset that was not replayed, by queue of the dead-letter topic.
    pub replayed: LetterOffsets,
    /// The dead-letter topic that `replayed` refers to.
    pub replayed_of: Option<Endpoint>,
    pub desired: DesiredState,
    /// Increases with each change; compared with `If-Match`.
    pub version: u64,
    /// Version of the latest change that affects copying. Running partitions restart when it changes.
    pub run_version: u64,
    pub created_at: Timestamp,
    /// Time of the first start; until then, time of creation.
    pub started_at: Timestamp,
    pub changed_at: Timestamp,
    pub extensions: StreamExtensions,
}

extensions! {
    StreamSpecExtensions {}
    StreamExtensions {
        701 => comparing_since: Option<Timestamp>,
        /// True while its link has the topic as deleted. It stays paused.
        801 => is_deleted: bool,
        /// The offsets that `latest` means. Lacks the queues that were missing or unreachable at its first start.
        901 => ends_at_start: Arc<QueueEnds>,
        /// Dead-letter topics before `replayed_of`, the latest first, each with its `replayed`.
        920 => earlier_letters: Vec<(Endpoint, LetterOffsets)>,
        /// The streams whose dead letters it has taken over.
        921 => predecessors: Predecessors,
    }
}

impl Stream {
    /// Makes their owners start them again, with the stream as it is now.
    pub(crate) fn restart_partitions(&mut self) {
        self.version = self.version.saturating_add(1);
        self.run_version = self.version;
    }

    /// The moment that `latest` means in a partition, and the end of its queue at that moment, if that is known.
    #[must_use]
    pub fn latest_in(&self, id: &PartitionId, partition: &Partition) -> (Timestamp, Option<i64>) {
        let restart = partition.resolved.iter().rfind(|past| matches!(past.resolution, Resolution::Restart { .. }));
        let end = self.extensions.ends_at_start.get(&id.source.queue_id()).filter(|_| !partition.is_restarted());
        (restart.map_or(self.started_at, |restart| restart.at), end.copied())
    }

    /// Set while the stream waits for a [comparison](crate::overlap) of its topics, and copies nothing. Increases when
    /// a comparison in progress becomes outdated.
    #[must_use]
    pub fn comparing_since(&self) -> Option<Timestamp> {
        self.extensions.comparing_since
    }

    #[must_use]
    pub fn is_of_link(&self, link: &Name) -> bool {
        self.link.as_ref().is_some_and(|member| member.link == *link)
    }

    /// Returns true if it replicates delayed messages that are not due yet, for a link.
    #[must_use]
    pub fn keeps_delayed(&self) -> bool {
        self.link.as_ref().is_some_and(|member| is_delay_topic(&member.topic))
    }

    /// Returns true if it does so from this instance.
    #[must_use]
    pub fn keeps_delayed_of(&self, at: &Name) -> bool {
        self.keeps_delayed() && self.spec.source.instance == *at
    }

    /// Size of its current and previous rules and of its descriptions.
    #[must_use]
    pub fn rule_bytes(&self) -> usize {
        let past = self.past_rules.iter().map(|past| past.rules.text_bytes());
        past.fold(self.spec.text_bytes(), usize::saturating_add)
    }

    /// Rules of a version; none if they are no longer kept.
    #[must_use]
    pub fn rules_of(&self, version: RuleVersion) -> Option<&Arc<Rules>> {
        if version == self.rule_version {
            return Some(&self.spec.rules);
        }
        self.past_rules.iter().find(|past| past.version == version).map(|past| &past.rules)
    }

    /// Previous rules that were applied in a partition, oldest first, and the first source offset from which they are
    /// known. Older ones may no longer be kept.
    #[must_use]
    pub fn past_rules_in(&self, partition: &Partition) -> (Vec<RulesUntil>, i64) {
        // Progress from before rule versions were recorded has the version in its checkpoint.
        let unnoted = partition.checkpoint.as_ref().map(|made| Activation { version: made.rule_version, from: 0 });
        let noted = &partition.activations;
        let held = if noted.is_empty() { unnoted.as_slice() } else { noted };
        let ends = held.iter().skip(1).map(|following| following.from).chain([partition.furthest()]);
        let (mut past, mut known_from) = (Vec::new(), 0);
        for (held, until) in held.iter().zip(ends).filter(|(held, _)| held.version != self.rule_version) {
            match self.rules_of(held.version) {
                Some(rules) => past.push(RulesUntil { until, rules: Arc::clone(rules) }),
                None => known_from = until,
            }
        }
        (past, known_from)
    }

    /// Previous rules for messages that the partition still has to copy. Only present while lost copies are copied
    /// again after a rewind.
    #[must_use]
    pub fn earlier_rules(&self, partition: &Partition) -> Vec<RulesUntil> {
        let next = partition.checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.source_next);
        let (mut rules, _) = self.past_rules_in(partition);
        rules.retain(|rules| rules.until > next);
        rules
    }
}
