//! Links: created, planned, shown.

mod findings;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use causeway_core::delivery::Throttle;
use causeway_core::ids::Timestamp;
use causeway_core::link::{
    Direction, Link, LinkSpec, LinkSpecExtensions, Pattern, Selection, StreamOptions, StreamOptionsExtensions,
    TopicMapping, TopicPolicy,
};
use causeway_core::name::Name;
use causeway_core::rules::{BodyFormat, Rules, TransformRules};
use causeway_core::run_state::RunState;
use causeway_core::settings_sync::SettingsSync;
use causeway_core::stream::{DesiredState, FilterAt};
use causeway_core::topic::StartPosition;
use serde::{Deserialize, Deserializer, Serialize};

pub use self::findings::{Divergence, DivergentQueue, Exposure, ExposurePoint, GroupList, GroupView};
use crate::about::AboutSettings;
use crate::failover_rule::FailoverRuleSettings;
use crate::objective::ObjectiveSettings;
use crate::operation::{OperationView, UnfinishedView, UnopenedView};
use crate::rate_limit::RateLimitSettings;
use crate::status::ConditionView;
pub(crate) use crate::stream::{FilterSettings, RunSettings, is_default};

/// The body of `POST /v1/links`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CreateLink {
    /// Its name; those of its streams begin with it.
    pub name: String,
    /// The instance whose topics are replicated.
    pub source: String,
    /// The instance that they are replicated to.
    pub target: String,
    /// The instance that takes producers when the link is created; its source when left out. Later, only a switchover
    /// or failover changes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary: Option<String>,
    /// `one_way`, or `two_way` between topics of the same names.
    #[serde(default, skip_serializing_if = "is_default")]
    pub direction: Direction,
    /// Which topics; all when left out.
    #[serde(default)]
    pub topics: SelectionSettings,
    /// True if messages that are not due yet are replicated as well, for a failover; each is copied twice then.
    #[serde(default, skip_serializing_if = "is_default")]
    pub delayed: bool,
    /// The consumer groups whose progress is kept at the instance where they do not consume; when left out all of a
    /// one-way link, and of a two-way link none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<SelectionSettings>,
    /// The consumer groups whose dead letters are replicated, from the topics `%DLQ%GROUP`. Left out: none of a new
    /// link, and those of before of a changed one; `null` for none.
    #[serde(default, deserialize_with = "removable", skip_serializing_if = "Option::is_none")]
    pub dead_letters: Option<SelectionSettings>,
    /// Their names at the target; the same when left out.
    #[serde(default, skip_serializing_if = "is_default")]
    pub mapping: MappingSettings,
    /// Start position in topics that exist already: `"earliest"`, `"latest"` or `{"timestamp": <ms>}`;
    /// `"earliest"` when left out. Of later topics every message is copied. A time may also be a text:
    /// `"2026-11-20T08:00:00Z"`.
    #[serde(default = "earliest", deserialize_with = "crate::typed::start")]
    pub start: StartPosition,
    /// Policies for topics: the first one that names a topic applies.
    #[serde(default, skip_serializing_if = "is_default")]
    pub policies: Vec<PolicySettings>,
    /// Its description.
    #[serde(default, skip_serializing_if = "is_default")]
    pub about: AboutSettings,
    /// Its RPO and RTO. Left out: none of a new link, and that of before of a changed one; `null` or `{}` for none.
    #[serde(default, deserialize_with = "crate::objective::removable", skip_serializing_if = "Option::is_none")]
    pub objective: Option<ObjectiveSettings>,
    /// When it fails over by itself. Left out: never for a new link, and as before for a changed one; `null` or `{}`
    /// for never.
    #[serde(default, deserialize_with = "crate::objective::removable", skip_serializing_if = "Option::is_none")]
    pub failover_rule: Option<FailoverRuleSettings>,
    /// Its total rate limit. Left out: none for a new link, and as before for a changed one; `null` or `{}` for none.
    #[serde(default, deserialize_with = "crate::objective::removable", skip_serializing_if = "Option::is_none")]
    pub rate_limit: Option<RateLimitSettings>,
    /// What it keeps in step at the standby. Left out: nothing for a new link, and as before for a changed one; `null`
    /// or `none` for nothing.
    #[serde(default, deserialize_with = "crate::objective::removable", skip_serializing_if = "Option::is_none")]
    pub sync_settings: Option<SettingsSync>,
}

fn earliest() -> StartPosition {
    StartPosition::Earliest
}

/// Which topics, or which consumer groups: those that a pattern includes and none excludes. `*` stands for anything.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct SelectionSettings {
    /// Those that are wanted.
    pub include: Vec<Pattern>,
    /// Those that are not, whatever includes them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exclude: Vec<Pattern>,
}

impl Default for SelectionSettings {
    fn default() -> Self {
        Self { include: vec![Pattern::everything()], exclude: Vec::new() }
    }
}

impl SelectionSettings {
    /// Selects nothing.
    pub const NOTHING: Self = Self { include: Vec::new(), exclude: Vec::new() };

    /// The groups that a link selects when nothing is said.
    fn of_groups(direction: Direction) -> Self {
        match direction {
            Direction::OneWay => Self::default(),
            Direction::TwoWay => Self::NOTHING,
        }
    }
}

/// Reads a selection that a change can remove: `null` selects nothing, and differs from one that is left out.
fn removable<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<SelectionSettings>, D::Error> {
    Option::deserialize(deserializer).map(|selection| selection.or(Some(SelectionSettings::NOTHING)))
}

impl From<&Selection> for SelectionSettings {
    fn from(selection: &Selection) -> Self {
        let Selection { include, exclude } = selection.clone();
        Self { include, exclude }
    }
}

impl From<SelectionSettings> for Selection {
    fn from(SelectionSettings { include, exclude }: SelectionSettings) -> Self {
        Self { include, exclude }
    }
}

/// Names of topics at the target.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct MappingSettings {
    /// Prefix of their names.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub prefix: String,
    /// The whole names of some, by what they are called at the source.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub renamed: BTreeMap<String, String>,
}

/// Settings for some topics of a link; the options are those of a stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PolicySettings {
    /// The topics; `*` stands for anything.
    pub topics: Vec<Pattern>,
    /// Which messages are copied; all when left out.
    #[serde(default, skip_serializing_if = "is_default")]
    pub filter: FilterSettings,
    /// Side that applies the filter: `node` or `broker`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub filter_at: FilterAt,
    /// Format of the body for pattern and transform: `text`, `json` or `binary` (base64).
    #[serde(default, skip_serializing_if = "is_default")]
    pub body_format: BodyFormat,
    /// Transform of copied messages.
    #[serde(default, skip_serializing_if = "is_default")]
    pub transform: TransformRules,
    /// Run options.
    #[serde(default, skip_serializing_if = "is_default")]
    pub run: RunSettings,
}

impl From<&TopicPolicy> for PolicySettings {
    fn from(TopicPolicy { topics, options }: &TopicPolicy) -> Self {
        let StreamOptions { rules, run, delivery, filter_at, extensions: StreamOptionsExtensions {} } = options;
        let Rules { tag_expression, sql, pattern, body_format, transform } = Rules::clone(rules);
        Self {
            topics: topics.clone(),
            filter: FilterSettings { tag: tag_expression, sql, pattern },
            filter_at: *filter_at,
            body_format,
            transform,
            run: RunSettings::new(run, delivery),
        }
    }
}

impl From<&LinkSpec> for CreateLink {
    fn from(spec: &LinkSpec) -> Self {
        let groups = Some(SelectionSettings::from(&spec.groups));
        let groups = groups.filter(|groups| *groups != SelectionSettings::of_groups(spec.direction));
        let dead_letters = (spec.dead_letters != Selection::default()).then(|| (&spec.dead_letters).into());
        let TopicMapping { prefix, renamed } = spec.mapping.clone();
        Self {
            name: spec.name.to_string(),
            source: spec.source.to_string(),
            target: spec.target.to_string(),
            primary: spec.extensions.starts_switched.then(|| spec.target.to_string()),
            direction: spec.direction,
            topics: (&spec.topics).into(),
            delayed: spec.delayed,
            groups,
            dead_letters,
            mapping: MappingSettings { prefix, renamed },
            start: spec.start,
            policies: spec.policies.iter().map(PolicySettings::from).collect(),
            about: (&*spec.about).into(),
            objective: ObjectiveSettings::of(spec.objective),
            failover_rule: spec.failover_rule.map(Into::into),
            rate_limit: RateLimitSettings::of(&spec.rate_limit),
            sync_settings: spec.sync_settings.if_on(),
        }
    }
}

impl CreateLink {
    /// The spec to commit. Patterns and names were checked before.
    #[must_use]
    pub fn into_spec(self, name: Name, [source, target]: [Name; 2], policies: Vec<TopicPolicy>) -> LinkSpec {
        let Self { direction, topics, delayed, groups, dead_letters, mapping, start, about, .. } = self;
        let MappingSettings { prefix, renamed } = mapping;
        let starts_switched = self.primary.as_deref() == Some(target.as_str());
        LinkSpec {
            name,
            source,
            target,
            direction,
            topics: topics.into(),
            delayed,
            groups: groups.unwrap_or_else(|| SelectionSettings::of_groups(direction)).into(),
            mapping: TopicMapping { prefix, renamed },
            start,
            policies,
            about: Arc::new(about.into()),
            dead_letters: dead_letters.map(Selection::from).unwrap_or_default(),
            objective: self.objective.unwrap_or_default().into(),
            failover_rule: self.failover_rule.and_then(FailoverRuleSettings::into_rule),
            rate_limit: self.rate_limit.unwrap_or_default().into(),
            sync_settings: self.sync_settings.unwrap_or_default(),
            extensions: LinkSpecExtensions { starts_switched, limited_to: None },
        }
    }
}

/// A link, as lists and `GET /v1/links/NAME` show it. Its streams are in `/v1/streams`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LinkView {
    /// Its name.
    pub name: Name,
    /// The instance whose topics are replicated.
    pub source: Name,
    /// The instance that they are replicated to.
    pub target: Name,
    /// Source and target as they were configured, while the link connects other instances to follow a primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub declared: Option<[Name; 2]>,
    /// True if it copies nothing, because other links connect its instances.
    #[serde(default, skip_serializing_if = "is_default")]
    pub spare: bool,
    /// True while some topics are not copied, because they have to be compared at both instances first.
    #[serde(default, skip_serializing_if = "is_default")]
    pub comparing: bool,
    /// `one_way` or `two_way`.
    pub direction: Direction,
    /// Which topics.
    pub topics: SelectionSettings,
    /// True if messages that are not due yet are replicated as well.
    #[serde(default, skip_serializing_if = "is_default")]
    pub delayed: bool,
    /// The consumer groups whose progress is kept at the instance where they do not consume, where these are not all,
    /// or with a two-way link none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<SelectionSettings>,
    /// The consumer groups whose dead letters are replicated, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dead_letters: Option<SelectionSettings>,
    /// Their names at the target.
    #[serde(default, skip_serializing_if = "is_default")]
    pub mapping: MappingSettings,
    /// Start position in topics that existed already.
    pub start: StartPosition,
    /// Policies for topics.
    #[serde(default, skip_serializing_if = "is_default")]
    pub policies: Vec<PolicySettings>,
    /// Its description.
    #[serde(default, skip_serializing_if = "is_default")]
    pub about: AboutSettings,
    /// Its RPO and RTO, if it has an objective.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub objective: Option<ObjectiveSettings>,
    /// When it fails over by itself, if it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover_rule: Option<FailoverRuleSettings>,
    /// Its total rate limit, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate_limit: Option<RateLimitSettings>,
    /// The limits that apply now, if it has a rate limit. A field is `null` if nothing limits it now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate_limit_now: Option<Throttle>,
    /// What it keeps in step at the standby, if anything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sync_settings: Option<SettingsSync>,
    /// Desired state: `running` or `paused`.
    pub desired: DesiredState,
    /// Its state: the worst of its streams that should run.
    #[serde(flatten)]
    pub condition: ConditionView,
    /// The instance that takes producers. Topics of the other one are closed to them, as far as this link made or
    /// closed them; with a two-way link both are open.
    pub primary: Name,
    /// Since when a one-way link copies back as well: since its target took producers for the first time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub both_ways_since: Option<Timestamp>,
    /// True if a failover left messages that only the other instance has, and that need a decision:
    /// `GET /v1/links/NAME/divergence`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub undecided: bool,
    /// The switchover or failover that is under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<OperationView>,
    /// The latest operation, if it stopped before it had opened its new primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unfinished: Option<UnfinishedView>,
    /// Set while a part of the primary may still be closed after an operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unopened: Option<UnopenedView>,
    /// Users that access control keeps from sending to topics of the link, by the instance that producers left.
    #[serde(default, skip_serializing_if = "is_default")]
    pub fences: BTreeMap<Name, BTreeSet<String>>,
    /// Live figures.
    pub figures: LinkFigures,
    /// Topics that are selected and have no stream, and why.
    #[serde(default, skip_serializing_if = "is_default")]
    pub left_out: BTreeMap<String, String>,
    /// Topics that have a stream and do not exist any more; their copies stay as they are.
    #[serde(default, skip_serializing_if = "is_default")]
    pub gone: BTreeSet<String>,
    /// Topics that were deleted before they were copied to their end, with the number of messages known to be missing.
    #[serde(default, skip_serializing_if = "is_default")]
    pub deleted_uncopied: BTreeMap<String, u64>,
    /// Number of settings of topics and consumer groups that differed at the standby when the node that answers looked
    /// last; none before it has looked.
    pub differences: Option<usize>,
    /// Raised at each change; also the `ETag`.
    pub version: u64,
    /// When it was created.
    pub created_at: Timestamp,
    /// When it was last changed.
    pub changed_at: Timestamp,
}

/// Live figures of a link, over its streams that are to run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LinkFigures {
    /// Number of its streams, including paused ones.
    pub streams: usize,
    /// Number of them in each state.
    pub stream_states: BTreeMap<RunState, usize>,
    /// Source queues that are copied.
    pub partitions: usize,
    /// Messages that the source holds and the target does not; none where a stream does not know.
    pub lag_messages: Option<u64>,
    /// Age of what would be lost if the source were gone now, in seconds; none where a stream does not know.
    pub rpo_seconds: Option<f64>,
    /// Copies written a second.
    pub copied_messages_per_second: Option<f64>,
    /// Bytes a second that nodes exchange with the regions of its instances from other regions, for all links together
    /// and by purpose. The average of a minute; left out if no byte has crossed, or a node does not tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cross_region_bytes_per_second: Option<BTreeMap<String, u64>>,
}

impl LinkView {
    /// Request that creates the same link; a change of a link is this with other topics or policies.
    #[must_use]
    pub fn into_request(self) -> CreateLink {
        let [name, source, target] = [self.name, self.source, self.target].map(|name| name.to_string());
        CreateLink {
            name,
            source,
            target,
            primary: None,
            direction: self.direction,
            topics: self.topics,
            delayed: self.delayed,
            groups: self.groups,
            dead_letters: self.dead_letters,
            mapping: self.mapping,
            start: self.start,
            policies: self.policies,
            about: self.about,
            objective: self.objective,
            failover_rule: self.failover_rule,
            rate_limit: self.rate_limit,
            sync_settings: self.sync_settings,
        }
    }

    /// Joins the committed state of a link with its status.
    #[must_use]
    pub fn new(link: &Link, condition: ConditionView, figures: LinkFigures) -> Self {
        let CreateLink { direction, topics, delayed, groups, dead_letters, mapping, start, policies, about, .. } =
            CreateLink::from(&link.spec);
        let LinkSpec { name, source, target, .. } = link.spec.clone();
        Self {
            name,
            source,
            target,
            declared: link.extensions.declared.clone(),
            spare: link.extensions.is_spare,
            comparing: false,
            direction,
            topics,
            delayed,
            groups,
            dead_letters,
            mapping,
            start,
            policies,
            about,
            objective: ObjectiveSettings::of(link.spec.objective),
            failover_rule: link.spec.failover_rule.map(Into::into),
            rate_limit: RateLimitSettings::of(&link.spec.rate_limit),
            rate_limit_now: None,
            sync_settings: link.spec.sync_settings.if_on(),
            desired: link.desired,
            condition,
            primary: link.primary.clone(),
            both_ways_since: link.both_ways_since,
            undecided: link.undecided,
            operation: OperationView::of(link),
            unfinished: UnfinishedView::of(link),
            unopened: UnopenedView::of(link),
            deleted_uncopied: findings::deleted_uncopied(link),
            fences: link.fences.clone(),
            figures,
            left_out: BTreeMap::new(),
            gone: BTreeSet::new(),
            differences: None,
            version: link.version,
            created_at: link.created_at,
            changed_at: link.changed_at,
        }
    }
}

/// The answer of `POST /v1/links?dry_run=true`: which topics would be followed now. Nothing is changed anywhere.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LinkPlan {
    /// The link with every default filled in.
    pub link: CreateLink,
    /// The topics that would get a stream.
    pub would_follow: Vec<PlannedTopic>,
    /// Selected topics that would have none, and why.
    pub left_out: BTreeMap<String, String>,
    /// Warnings.
    pub warnings: Vec<String>,
}

/// A topic that would be followed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PlannedTopic {
    /// The instance that it is read from.
    pub source: Name,
    /// Its name there.
    pub topic: String,
    /// Its name at the other instance.
    pub target_topic: String,
}

/// Query of `DELETE /v1/links/NAME`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct DeleteLinkQuery {
    /// Check everything and answer what would be done, but do nothing.
    pub dry_run: bool,
    /// Leave its streams as streams of their own; otherwise they are removed as well.
    pub keep_streams: bool,
}
