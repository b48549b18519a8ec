//! A link: replicates selected topics of one instance to another.
//!
//! A link does not copy messages itself. It manages one stream per topic: the stream is created when the topic is
//! discovered ([`Command::FollowTopic`](crate::command::Command::FollowTopic)) and is changed in the same log entry as
//! the link, so that both always match. Otherwise it is a stream like any other, with checkpoints and faults.

mod chores;
mod defaults;
pub mod delay_filter;
pub mod moves;
mod recovery;
mod roles;
mod selection;
mod topic_move;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use self::chores::{ChoreCommand, DeletedTopic};
pub use self::defaults::Protection;
pub use self::recovery::{ComparedPartition, ComparedStream, RecoveryCommand};
pub use self::selection::{InvalidPattern, Pattern, Selection};
pub use self::topic_move::TopicMove;
use crate::about::About;
use crate::delayed;
use crate::delivery::Delivery;
use crate::extension::extensions;
use crate::failover_rule::FailoverRule;
use crate::group_offset::WrittenOffsets;
use crate::ids::{LinkId, Timestamp};
use crate::name::{MAXIMUM_NAME_BYTES, Name, plain};
use crate::objective::Objective;
use crate::operation::{Operation, OperationStep, StopCause, Unfinished, Unopened};
use crate::rate_limit::RateLimit;
use crate::rules::Rules;
use crate::settings_sync::SettingsSync;
use crate::shared_map::SharedMap;
use crate::stream::{
    CLOCK_MARGIN_MILLISECONDS, DesiredState, FilterAt, LeftLetters, QueueMapping, RunOptions, Stream, StreamNetworks,
    StreamSpec,
};
use crate::topic::{DEAD_LETTER_PREFIX, Endpoint, QueueId, StartPosition};

/// Maximum number of links in a cluster.
pub const MAXIMUM_LINKS: usize = 256;

/// Maximum size of the rules and descriptions of all links, in bytes. Keeps the snapshot of the state at a readable
/// size.
pub const MAXIMUM_LINK_BYTES: usize = 4 * 1024 * 1024;

/// Maximum number of policies, of renamed topics, and of patterns of each kind, per link.
pub const MAXIMUM_LINK_ENTRIES: usize = 256;

/// Maximum number of entries in [`Link::homes`].
pub const MAXIMUM_HOMES: usize = 20_000;

/// Source and target instance of a copy direction.
pub type CopyDirection<'a> = (&'a Name, &'a Name);

/// Names of topics at the target.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TopicMapping {
    /// Prefix of the target names; empty to keep the source names.
    pub prefix: String,
    /// Exceptions from the prefix rule: target name by source name.
    pub renamed: BTreeMap<String, String>,
}

impl TopicMapping {
    /// Target name of a source topic.
    #[must_use]
    pub fn target_of(&self, topic: &str) -> String {
        self.renamed.get(topic).cloned().unwrap_or_else(|| format!("{}{topic}", self.prefix))
    }
}

/// Copy direction of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// From the source to the target.
    #[default]
    OneWay,
    /// In both directions, between topics of the same names. A message is never copied back to an instance that it has
    /// passed.
    TwoWay,
}

/// Options of a link's streams.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct StreamOptions {
    /// Filter and transform.
    pub rules: Arc<Rules>,
    pub run: RunOptions,
    pub delivery: Delivery,
    /// Side that filters messages.
    pub filter_at: FilterAt,
    pub extensions: StreamOptionsExtensions,
}

/// Options for some topics of a link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicPolicy {
    pub topics: Vec<Pattern>,
    pub options: StreamOptions,
}

/// Configuration of a link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkSpec {
    pub name: Name,
    /// The instance whose topics are replicated.
    pub source: Name,
    /// The standby instance.
    pub target: Name,
    pub direction: Direction,
    /// Topics to replicate.
    pub topics: Selection,
    /// True if delayed messages that are not due yet are replicated too.
    pub delayed: bool,
    /// Consumer groups whose offsets are synchronised to the target.
    pub groups: Selection,
    /// Topic names at the target.
    pub mapping: TopicMapping,
    /// Start position in topics that exist already. Topics created later are copied completely.
    pub start: StartPosition,
    /// Options by topic. The first matching policy applies; without one, the defaults do.
    pub policies: Vec<TopicPolicy>,
    /// Description, labels and annotations.
    pub about: Arc<About>,
    /// Consumer groups whose dead-letter topics are replicated.
    pub dead_letters: Selection,
    pub objective: Objective,
    /// None if only operators start a failover.
    pub failover_rule: Option<FailoverRule>,
    /// Limits over all of its streams. [`Link::rate_limit`] is the one that applies.
    pub rate_limit: RateLimit,
    pub sync_settings: SettingsSync,
    pub extensions: LinkSpecExtensions,
}

impl LinkSpec {
    /// Returns true if the link replicates a topic.
    #[must_use]
    pub fn selects(&self, topic: &str) -> bool {
        if delayed::is_delay_topic(topic) {
            return self.delayed;
        }
        match topic.strip_prefix(DEAD_LETTER_PREFIX) {
            Some(group) => self.dead_letters.selects(group),
            None => self.topics.selects(topic),
        }
    }

    /// Returns true if `other` selects topics by the same settings.
    #[must_use]
    pub fn selects_like(&self, other: &Self) -> bool {
        (&self.topics, self.delayed, &self.dead_letters) == (&other.topics, other.delayed, &other.dead_letters)
    }

    /// Returns true if the link selects the topic of a stream. False for streams without a link, and for
    /// those of deleted topics.
    #[must_use]
    pub fn selects_stream(&self, stream: &Stream) -> bool {
        !stream.extensions.is_deleted && stream.link.as_ref().is_some_and(|member| self.selects(&member.topic))
    }

    /// Options for a topic.
    #[must_use]
    pub fn options_for(&self, topic: &str) -> StreamOptions {
        let names = |policy: &&TopicPolicy| policy.topics.iter().any(|pattern| pattern.matches(topic));
        self.policies.iter().find(names).map(|policy| policy.options.clone()).unwrap_or_default()
    }

    /// Returns true if the configuration may change to `wanted`. The existing streams depend on the parts that must
    /// stay.
    #[must_use]
    pub fn can_change_to(&self, wanted: &Self) -> bool {
        let kept = |spec: &Self| (spec.source.clone(), spec.target.clone(), spec.direction, spec.start);
        kept(self) == kept(wanted) && self.mapping == wanted.mapping && self.first_primary() == wanted.first_primary()
    }

    /// The primary at the creation of the link.
    #[must_use]
    pub fn first_primary(&self) -> &Name {
        if self.extensions.starts_switched { &self.target } else { &self.source }
    }

    /// All instances that the link names, including those of its policies.
    pub fn instances(&self) -> impl Iterator<Item = &Name> {
        let letters = self.policies.iter().filter_map(|policy| policy.options.delivery.dead_letters.as_ref());
        [&self.source, &self.target].into_iter().chain(letters.map(|end| &end.instance))
    }

    /// Total size of its texts, in bytes.
    #[must_use]
    pub fn text_bytes(&self) -> usize {
        let rules = self.policies.iter().map(|policy| policy.options.rules.text_bytes());
        rules.fold(self.about.text_bytes(), usize::saturating_add)
    }
}

/// A topic that was discovered at one of a link's instances.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundTopic {
    /// Name as shown to users, which patterns are matched against.
    pub topic: String,
    pub source: Endpoint,
    pub target: Endpoint,
}

/// A consumer group in a topic of a link.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct GroupTopic {
    pub group: String,
    /// Name of the topic at the link's source, as shown to users.
    pub topic: String,
}

/// A link with its current state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// Unique id. A link that is re-created with the same name has another one.
    pub id: LinkId,
    pub spec: LinkSpec,
    /// Desired state of its streams, including new ones.
    pub desired: DesiredState,
    /// Increases with each change; compared with `If-Match`.
    pub version: u64,
    pub created_at: Timestamp,
    pub changed_at: Timestamp,
    /// Instance at which a consumer group is active, by topic. Its offsets there are authoritative and are synchronised
    /// to the other instance, provided that messages are copied in that direction. Groups that were not examined yet
    /// are missing.
    pub homes: SharedMap<GroupTopic, Name>,
    /// The instance that serves producers. In a two-way link, both do.
    pub primary: Name,
    /// Time since which a one-way link also copies back: when its target first became the primary.
    pub both_ways_since: Option<Timestamp>,
    /// True if messages that exist only at the standby since a failover still wait for a decision. Until then, streams
    /// from the standby stay paused, even if the link or a stream is resumed.
    pub undecided: bool,
    /// Current switchover or failover.
    pub operation: Option<Operation>,
    /// Users that are denied sending to topics of the link, by the instance where that applies.
    pub fences: BTreeMap<Name, BTreeSet<String>>,
    pub extensions: LinkExtensions,
}

extensions! {
    StreamOptionsExtensions {}
    LinkSpecExtensions {
        /// True if the target was the primary when the link was created.
        701 => starts_switched: bool,
        /// The limited user who chose its topics. It leaves out those with the events of others.
        840 => limited_to: Option<Name>,
        /// Protection that was turned off on purpose.
        901 => declined: BTreeSet<Protection>,
        /// Protection that is on although nobody asked for it.
        902 => implied: BTreeSet<Protection>,
    }
    LinkExtensions {
        /// Time at which the primary last changed.
        701 => moved_at: Option<Timestamp>,
        /// How far the current step of the operation is.
        702 => progress: Option<String>,
        /// Source and target as they were configured, while the link connects other instances to follow a primary.
        703 => declared: Option<[Name; 2]>,
        /// True if it has no streams, because other links connect its instances.
        704 => is_spare: bool,
        /// True if it leaves out topics that conflict with other links. Set once, when the link is created.
        705 => checks_shape: bool,
        /// True if its target may hold copies of a deleted link, so that each topic is compared first.
        706 => compares_topics: bool,
        /// Time at which its streams were last replaced.
        707 => reset_at: Option<Timestamp>,
        /// Topics whose streams were removed then, and have no successor yet.
        708 => pending: SharedMap<String, ()>,
        /// Brokers that those streams used, by instance. The new ones wait for them.
        709 => brokers: BTreeMap<Name, BTreeSet<String>>,
        /// Overrides [`Link::produced_since`].
        710 => produced_since: BTreeMap<Name, Timestamp>,
        /// Time at which an operator last dropped the messages that only an instance has.
        711 => dropped_at: BTreeMap<Name, Timestamp>,
        /// Time of the failover that left the standby undecided.
        712 => lost_at: Option<Timestamp>,
        /// Deadline of the latest switchover, in seconds after its start; none for the default.
        801 => deadline_seconds: Option<u32>,
        /// Set while the step `opening` may be given up.
        802 => stopping: Option<StopCause>,
        /// Set if the latest operation did not open its new primary.
        803 => unfinished: Option<Unfinished>,
        /// Read it with [`Link::unopened`].
        804 => unopened: Option<Unopened>,
        805 => deleted: SharedMap<String, DeletedTopic>,
        /// By topic: a standby's messages from before this time are not copied back, because the primary gave them up.
        806 => given_up: SharedMap<String, (Name, Timestamp)>,
        /// Time at which an operator last asked for a refill. It also brings messages that expired at the standby.
        820 => refilled_at: Option<Timestamp>,
        /// Messages that its groups may skip in the latest switchover of its site.
        821 => accepted_skips: u64,
        /// Time until which the latest failover has delivered delayed messages.
        822 => delivered_until: Option<Timestamp>,
        /// Offsets that it had written at the primary before a refill, until the new partitions take them.
        823 => written_before_refill: WrittenOffsets,
        /// By queue of the primary: the first offset that was not copied before a refill, until the comparison ends.
        824 => uncopied_before_refill: SharedMap<(Endpoint, QueueId), i64>,
        /// True if the last refill began before the decision that follows a failover.
        825 => refilled_undecided: bool,
        /// Its latest moves, oldest first.
        826 => moves: Vec<Arc<moves::MoveRecord>>,
        /// By topic and source instance: the dead letters of removed streams that have no successor yet.
        920 => left_letters: SharedMap<(String, Name), LeftLetters>,
        /// By the start of a failover in `moves`: the number of delayed messages that it could not deliver.
        921 => undelivered: BTreeMap<Timestamp, u64>,
    }
}

impl Link {
    #[must_use]
    pub fn new(id: LinkId, spec: LinkSpec, version: u64, at: Timestamp) -> Self {
        Self {
            id,
            desired: DesiredState::Running,
            version,
            created_at: at,
            changed_at: at,
            homes: SharedMap::default(),
            primary: spec.first_primary().clone(),
            both_ways_since: spec.extensions.starts_switched.then_some(at),
            undecided: false,
            operation: None,
            fences: BTreeMap::new(),
            extensions: Default::default(),
            spec,
        }
    }

    /// Options for a topic, by copy direction. The filter and transform of a one-way link do not apply on the way back,
    /// because the source must be able to take over again completely.
    #[must_use]
    pub fn options_for(&self, topic: &str, from: &Name) -> StreamOptions {
        if delayed::is_delay_topic(topic) {
            return StreamOptions { rules: Arc::new(delayed::rules()), ..StreamOptions::default() };
        }
        let options = self.spec.options_for(topic);
        let is_back = self.spec.direction == Direction::OneWay && *from == self.spec.target;
        if is_back { StreamOptions { rules: Arc::default(), ..options } } else { options }
    }

    /// Start of the messages that the link protects.
    #[must_use]
    pub fn start(&self) -> StartPosition {
        match self.spec.start {
            // Topics created after the link are copied from the beginning, however late they are discovered.
            StartPosition::Latest => with_margin(self.created_at),
            start => start,
        }
    }

    /// Configuration of the stream that replicates a topic.
    #[must_use]
    pub fn stream(&self, name: Name, found: &FoundTopic) -> StreamSpec {
        let from = &found.source.instance;
        let StreamOptions { rules, run, delivery, filter_at, extensions: StreamOptionsExtensions {} } =
            self.options_for(&found.topic, from);
        let start = match self.both_ways_since.filter(|_| from != self.spec.first_primary()) {
            _ if delayed::is_delay_topic(&found.topic) => StartPosition::Earliest,
            Some(since) => with_margin(since),
            None => self.start(),
        };
        StreamSpec {
            name,
            source: found.source.clone(),
            target: found.target.clone(),
            start,
            rules,
            run,
            delivery,
            mapping: QueueMapping::SameQueue,
            filter_at,
            consumer_group: None,
            about: Arc::default(),
            networks: StreamNetworks::default(),
            extensions: Default::default(),
        }
    }

    /// An unused name for the stream of a topic: `LINK.TOPIC`, or `LINK.back.TOPIC` for the opposite direction. If it
    /// is taken or too long, a number is appended.
    #[must_use]
    pub fn stream_name(&self, found: &FoundTopic, is_taken: impl Fn(&Name) -> bool) -> Name {
        let way = if found.source.instance == self.spec.source { "" } else { "back." };
        let whole = format!("{}.{way}{}", self.spec.name, plain(&found.topic));
        let mut number = 1_u64;
        loop {
            let ending = if number == 1 { String::new() } else { format!(".{number}") };
            let room = MAXIMUM_NAME_BYTES.saturating_sub(ending.len());
            let start = if number == 1 { whole.as_str() } else { whole.get(..room).unwrap_or(&whole) };
            match Name::new(format!("{start}{ending}")) {
                Ok(name) if !is_taken(&name) => return name,
                _ => number = number.saturating_add(1),
            }
        }
    }

    /// The rate limit that applies. None does while producers leave the primary and the rest is copied, because they
    /// wait for that.
    #[must_use]
    pub fn rate_limit(&self) -> RateLimit {
        match self.operation.as_ref().map(|operation| operation.step) {
            Some(OperationStep::Closing | OperationStep::Draining) => RateLimit::default(),
            _ => self.spec.rate_limit.clone(),
        }
    }
}

fn with_margin(at: Timestamp) -> StartPosition {
    StartPosition::Timestamp(at.0.saturating_sub(CLOCK_MARGIN_MILLISECONDS))
}

#[cfg(test)]
mod tests;
