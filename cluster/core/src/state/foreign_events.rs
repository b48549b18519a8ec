//! Topics with events that a limited user must neither read nor write, whatever patterns for topics the user has.
//!
//! Names are compared without their instance, because a cluster can be registered under addresses that look unrelated.

use std::collections::BTreeSet;

use super::State;
use super::catalog::readers_of;
use crate::bus::{DeadLetters, Object, TargetSpec};
use crate::link::LinkSpec;
use crate::name::Name;
use crate::pattern;
use crate::topic::Endpoint;
use crate::user::{NamePattern, TopicPattern};

/// Such names are protected also before their bus exists, after it is deleted, and behind the prefix of a link.
const RESERVED: [&str; 2] = ["CAUSEWAY_BUS_", "CAUSEWAY_WEBHOOK_"];

#[derive(Debug, Clone, Default)]
pub struct ForeignEvents {
    buses: Vec<NamePattern>,
    /// Patterns by which an administrator has given such topics on purpose.
    granted: Vec<TopicPattern>,
    own: BTreeSet<String>,
    others: BTreeSet<String>,
}

impl ForeignEvents {
    /// For a user with these limits.
    #[must_use]
    pub fn new(state: &State, buses: &[NamePattern], topics: &[TopicPattern]) -> Self {
        let is_explicit = |pattern: &&TopicPattern| {
            let text = pattern.to_string();
            text.rsplit('/').next().is_some_and(|topic| !topic.contains('*') || reserved(topic).is_some())
        };
        let granted = topics.iter().filter(is_explicit).cloned().collect();
        let mut events = Self { buses: buses.to_vec(), granted, ..Self::default() };
        state.catalog.objects().for_each(|object| events.add(state, &object));
        events
    }

    /// None if the link may copy all events.
    #[must_use]
    pub fn of_link(state: &State, link: &LinkSpec) -> Option<Self> {
        let Some(user) = state.users.get(link.extensions.limited_to.as_ref()?).map(|user| &user.spec) else {
            return Some(Self::new(state, &[], &[]));
        };
        let is_limited = !(user.streams.is_empty() && user.topics.is_empty() && user.extensions.buses.is_empty());
        is_limited.then(|| Self::new(state, &user.extensions.buses, &user.topics))
    }

    /// Adds the topics of an object, and the copies that links make of them.
    pub fn add(&mut self, state: &State, object: &Object) {
        let Some((owner, mut next)) = object.event_topics() else { return };
        let readers = readers_of(object).into_iter().filter_map(|id| state.readers.get(&id));
        next.extend(readers.flat_map(|reader| reader.extensions.earlier_letters.iter().cloned()));
        let names = if self.buses.iter().any(|bus| bus.matches(owner)) { &mut self.own } else { &mut self.others };
        let mut seen = BTreeSet::new();
        while let Some(end) = next.pop() {
            if seen.insert(end.clone()) {
                names.insert(bare(&end.topic).to_owned());
                let streams = state.streams_using(&end).into_iter().filter(|stream| stream.link.is_some());
                next.extend(streams.flat_map(|stream| [stream.spec.source.clone(), stream.spec.target.clone()]));
            }
        }
    }

    /// Also takes a pattern, which counts if it names reserved topics.
    #[must_use]
    pub fn contains(&self, instance: &Name, topic: &str) -> bool {
        let topic = bare(topic);
        let is_own =
            |bus| self.own.contains(topic) || self.buses.iter().any(|own| pattern::matches(&own.to_string(), bus));
        let grants =
            |one: &TopicPattern| one.matches(&Endpoint { instance: instance.clone(), topic: topic.to_owned() });
        (self.others.contains(topic) || reserved(topic).is_some_and(|bus| !is_own(bus)))
            && !self.granted.iter().any(grants)
    }

    /// Like [`Self::contains`], without names that are only reserved.
    #[must_use]
    pub fn is_held(&self, instance: &Name, topic: &str) -> bool {
        self.others.contains(bare(topic)) && self.contains(instance, topic)
    }

    /// True if a link would read or write such a topic to copy this one.
    #[must_use]
    pub fn is_touched(&self, link: &LinkSpec, topic: &str) -> bool {
        self.contains(&link.source, topic) || self.contains(&link.target, &link.mapping.target_of(topic))
    }
}

impl Object {
    /// Topics with its events, traces and dead letters, and the name that decides who owns them.
    #[must_use]
    pub fn event_topics(&self) -> Option<(&Name, Vec<Endpoint>)> {
        let letters = |target: &TargetSpec| match &target.dead_letters {
            Some(DeadLetters::Topic(topic)) => Some(topic.clone()),
            _ => None,
        };
        match self {
            Self::Bus(bus) => Some((&bus.name, vec![bus.topic.clone(), bus.trace_topic()])),
            Self::Rule(rule) => Some((&rule.id.bus, rule.targets.iter().filter_map(letters).collect())),
            Self::Stream(stream) => {
                let requests = stream.own_bus().map(|bus| bus.topic.clone());
                Some((&stream.name, requests.into_iter().chain(letters(&stream.target)).collect()))
            }
            Self::Source(_) | Self::Connection(_) | Self::Destination(_) | Self::Secret(_) => None,
        }
    }
}

/// The name of the bus in a reserved name.
fn reserved(topic: &str) -> Option<&str> {
    RESERVED.iter().find_map(|prefix| Some(topic.rsplit_once(prefix)?.1))
}

/// A name without any namespace.
fn bare(topic: &str) -> &str {
    let topic = topic.trim();
    topic.strip_prefix("MQ_INST_").and_then(|rest| rest.split_once('%')).map_or(topic, |(_, name)| name)
}
