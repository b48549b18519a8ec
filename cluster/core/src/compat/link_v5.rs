//! Form of a link in version 5, without dead-letter topics, objective, failover rule, rate limit and settings sync.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::about::About;
use crate::ids::{LinkId, Timestamp};
use crate::link::{Direction, GroupTopic, Link, LinkSpec, Selection, TopicMapping, TopicPolicy};
use crate::name::Name;
use crate::objective::Objective;
use crate::operation::Operation;
use crate::rate_limit::RateLimit;
use crate::settings_sync::SettingsSync;
use crate::stream::DesiredState;
use crate::topic::StartPosition;

/// Configuration of a link in the form of version 5.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkSpecV5 {
    pub name: Name,
    pub source: Name,
    pub target: Name,
    pub direction: Direction,
    pub topics: Selection,
    pub delayed: bool,
    pub groups: Selection,
    pub mapping: TopicMapping,
    pub start: StartPosition,
    pub policies: Vec<TopicPolicy>,
    pub about: Arc<About>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct LinkV5 {
    id: LinkId,
    spec: LinkSpecV5,
    desired: DesiredState,
    version: u64,
    created_at: Timestamp,
    changed_at: Timestamp,
    homes: BTreeMap<GroupTopic, Name>,
    primary: Name,
    both_ways_since: Option<Timestamp>,
    undecided: bool,
    operation: Option<Operation>,
    fences: BTreeMap<Name, BTreeSet<String>>,
}

impl From<LinkSpecV5> for LinkSpec {
    fn from(stored: LinkSpecV5) -> Self {
        let LinkSpecV5 { name, source, target, direction, topics, delayed, groups, mapping, .. } = stored;
        let LinkSpecV5 { start, policies, about, .. } = stored;
        let dead_letters = Selection::default();
        Self {
            name,
            source,
            target,
            direction,
            topics,
            delayed,
            groups,
            mapping,
            start,
            policies,
            about,
            dead_letters,
            objective: Objective::default(),
            failover_rule: None,
            rate_limit: RateLimit::default(),
            sync_settings: SettingsSync::None,
        }
    }
}

impl LinkSpec {
    /// Converts to the form of version 5; none if it cannot express the whole configuration.
    #[must_use]
    pub fn to_v5(&self) -> Option<LinkSpecV5> {
        let Self {
            name,
            source,
            target,
            direction,
            topics,
            delayed,
            groups,
            mapping,
            start,
            policies,
            about,
            dead_letters,
            objective,
            failover_rule,
            rate_limit,
            sync_settings,
        } = self.clone();
        (dead_letters == Selection::default()
            && objective == Objective::default()
            && failover_rule.is_none()
            && rate_limit.is_empty()
            && sync_settings == SettingsSync::None)
            .then_some(LinkSpecV5 {
                name,
                source,
                target,
                direction,
                topics,
                delayed,
                groups,
                mapping,
                start,
                policies,
                about,
            })
    }
}

impl From<LinkV5> for Link {
    fn from(stored: LinkV5) -> Self {
        Self {
            id: stored.id,
            spec: stored.spec.into(),
            desired: stored.desired,
            version: stored.version,
            created_at: stored.created_at,
            changed_at: stored.changed_at,
            homes: stored.homes,
            primary: stored.primary,
            both_ways_since: stored.both_ways_since,
            undecided: stored.undecided,
            operation: stored.operation,
            fences: stored.fences,
        }
    }
}

impl Link {
    /// None if the form cannot express the whole link.
    pub(crate) fn into_v5(self) -> Option<LinkV5> {
        Some(LinkV5 {
            id: self.id,
            spec: self.spec.to_v5()?,
            desired: self.desired,
            version: self.version,
            created_at: self.created_at,
            changed_at: self.changed_at,
            homes: self.homes,
            primary: self.primary,
            both_ways_since: self.both_ways_since,
            undecided: self.undecided,
            operation: self.operation,
            fences: self.fences,
        })
    }
}
