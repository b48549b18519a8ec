//! Links: created, planned, shown.

mod findings;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use causeway_core::link::{
    Direction, LinkSpec, LinkSpecExtensions, Pattern, Protection, Selection, StreamOptions, StreamOptionsExtensions,
    TopicMapping, TopicPolicy,
};
use causeway_core::name::Name;
use causeway_core::rules::{BodyFormat, Rules, TransformRules};
use causeway_core::settings_sync::SettingsSync;
use causeway_core::stream::FilterAt;
use causeway_core::topic::StartPosition;
use serde::{Deserialize, Deserializer, Serialize};

pub use self::findings::{Divergence, DivergentQueue, Exposure, ExposurePoint, GroupList, GroupView};
pub use self::view::{LinkFigures, LinkView};
use crate::about::AboutSettings;
use crate::failover_rule::FailoverRuleSettings;
use crate::objective::ObjectiveSettings;
use crate::rate_limit::RateLimitSettings;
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
    /// Replicates delayed messages and retries before they are due, for a failover; each is copied twice then. Left
    /// out: those of the link's topics, where that is possible. `true`: those of all topics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "bool"))]
    pub delayed: Option<bool>,
    /// The consumer groups whose progress is kept at the instance where they do not consume; when left out all of a
    /// one-way link, and of a two-way link none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<SelectionSettings>,
    /// The consumer groups whose dead letters are replicated, from the topics `%DLQ%GROUP`. Left out: the link's
    /// own groups for a new link, where that is possible, and as before for a changed one; `null` for none.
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
    /// What it keeps in step at the standby. Left out: `settings` for a new link, where that is possible, and as before
    /// for a changed one; `null` or `none` for nothing.
    #[serde(default, deserialize_with = "crate::objective::removable", skip_serializing_if = "Option::is_none")]
    pub sync_settings: Option<SettingsSync>,
    /// Fields of a changed link that return to their default if they are left out.
    #[serde(default, skip_serializing_if = "is_default")]
    pub defaults: BTreeSet<Protection>,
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
        let is_chosen = |what| !spec.is_default(what);
        let TopicMapping { prefix, renamed } = spec.mapping.clone();
        Self {
            name: spec.name.to_string(),
            source: spec.source.to_string(),
            target: spec.target.to_string(),
            primary: spec.extensions.starts_switched.then(|| spec.target.to_string()),
            direction: spec.direction,
            topics: (&spec.topics).into(),
            delayed: is_chosen(Protection::Delayed).then_some(spec.delayed),
            groups,
            dead_letters: is_chosen(Protection::DeadLetters).then(|| (&spec.dead_letters).into()),
            mapping: MappingSettings { prefix, renamed },
            start: spec.start,
            policies: spec.policies.iter().map(PolicySettings::from).collect(),
            about: (&*spec.about).into(),
            objective: ObjectiveSettings::of(spec.objective),
            failover_rule: spec.failover_rule.map(Into::into),
            rate_limit: RateLimitSettings::of(&spec.rate_limit),
            sync_settings: is_chosen(Protection::SyncSettings).then_some(spec.sync_settings),
            defaults: BTreeSet::new(),
        }
    }
}

impl CreateLink {
    /// The spec with what was chosen, before it gets its defaults. Patterns and names were checked before.
    #[must_use]
    pub fn into_spec(self, name: Name, [source, target]: [Name; 2], policies: Vec<TopicPolicy>) -> LinkSpec {
        let are_off = [
            self.delayed == Some(false),
            self.dead_letters.as_ref().is_some_and(|groups| groups.include.is_empty()),
            self.sync_settings == Some(SettingsSync::None),
        ];
        let declined = Protection::ALL.into_iter().zip(are_off).filter_map(|(what, is_off)| is_off.then_some(what));
        let Self { direction, topics, delayed, groups, dead_letters, mapping, start, about, .. } = self;
        let MappingSettings { prefix, renamed } = mapping;
        let starts_switched = self.primary.as_deref() == Some(target.as_str());
        LinkSpec {
            name,
            source,
            target,
            direction,
            topics: topics.into(),
            delayed: delayed.unwrap_or_default(),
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
            extensions: LinkSpecExtensions { starts_switched, declined: declined.collect(), ..Default::default() },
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

/// Query of `POST /v1/links/NAME/groups/GROUP:follow`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ResyncQuery {
    /// Check everything and answer what would be done, but do nothing.
    pub dry_run: bool,
    /// Use the committed offsets: the group pulls, or has acknowledged all that it has popped.
    pub committed: bool,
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
