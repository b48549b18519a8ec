//! Streams and topics to which credentials are limited.
//!
//! Patterns match topics without the namespace of their instance. The topics of a link are patterns themselves: a
//! pattern of a scope includes another one if it matches its text, because only a `*` can match a `*`.

use causeway_api::stream::{CreateStream, PlaceSettings};
use causeway_core::instance::InstanceSpec;
use causeway_core::link::{LinkSpec, Protection};
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::topic::{DEAD_LETTER_PREFIX, Endpoint};
use causeway_core::user::{NamePattern, TopicPattern};
use causeway_replication::{namespace, topic_name};

/// Stands for all topics of an instance.
const EVERY_TOPIC: &str = "*";

/// A limit. An empty list limits nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Scope {
    pub streams: Vec<NamePattern>,
    pub topics: Vec<TopicPattern>,
    /// True for a user who has only buses.
    pub has_no_streams: bool,
}

impl Scope {
    /// Limits streams, and no topics.
    #[must_use]
    pub fn of_streams(streams: Vec<NamePattern>) -> Self {
        Self { streams, ..Self::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// True if the name of a stream or link is in scope.
    pub(super) fn includes(&self, name: &Name) -> bool {
        (self.streams.is_empty() && !self.has_no_streams) || self.streams.iter().any(|pattern| pattern.matches(name))
    }

    /// True if a topic, or everything that a pattern for topics matches, is in scope.
    pub(super) fn includes_topic(&self, topic: &Endpoint) -> bool {
        (self.topics.is_empty() && !self.has_no_streams) || self.topics.iter().any(|pattern| pattern.matches(topic))
    }

    /// True if a stream in scope could have the name of this topic.
    pub(super) fn includes_namesake(&self, topic: &Endpoint) -> bool {
        // Names of streams may contain characters that no topic has.
        let mut patterns = self.streams.iter().filter_map(|pattern| TopicPattern::new(pattern.to_string()).ok());
        (self.streams.is_empty() && !self.has_no_streams) || patterns.any(|pattern| pattern.matches(topic))
    }
}

/// Topic of an instance as patterns match it. Topics in which brokers and links keep messages of all others, such as
/// delayed ones, count as every topic.
pub(crate) fn matched(instance: &InstanceSpec, topic: &str) -> Endpoint {
    let is_shared = topic_name::is_system(topic);
    let topic = if is_shared { EVERY_TOPIC.to_owned() } else { namespace::bare(instance, topic) };
    Endpoint { instance: instance.name.clone(), topic }
}

/// Instances and topics that a request for a stream names.
#[must_use]
pub fn ends(request: &CreateStream) -> Vec<(&str, &str)> {
    let CreateStream { source, target, run, .. } = request;
    let letters =
        run.dead_letters.as_ref().map(|PlaceSettings { instance, topic }| (instance.as_str(), topic.as_str()));
    let ends = [(source.instance.as_str(), source.topic.as_str()), (target.instance.as_str(), target.topic.as_str())];
    ends.into_iter().chain(letters).collect()
}

/// Topics that a link can copy, close and open, at both of its instances, as names and patterns.
#[must_use]
pub fn topics_of_link(spec: &LinkSpec) -> Vec<Endpoint> {
    let at = |instance: &Name, topic: String| Endpoint { instance: instance.clone(), topic };
    let at_both = |topic: String| [at(&spec.source, topic.clone()), at(&spec.target, topic)];
    let mut all = Vec::new();
    for topic in &spec.topics.include {
        all.push(at(&spec.source, topic.to_string()));
        all.push(at(&spec.target, format!("{}{topic}", spec.mapping.prefix)));
    }
    let renamed = spec.mapping.renamed.iter().filter(|(topic, _)| spec.topics.selects(topic));
    all.extend(renamed.map(|(_, name)| at(&spec.target, name.clone())));
    // By default, a link copies only dead letters and delayed messages of the topics above.
    let letters = spec.dead_letters.include.iter().filter(|_| !spec.is_implied(Protection::DeadLetters));
    all.extend(letters.flat_map(|group| at_both(format!("{DEAD_LETTER_PREFIX}{group}"))));
    if spec.delayed && !spec.is_implied(Protection::Delayed) {
        all.extend(at_both(EVERY_TOPIC.to_owned()));
    }
    all
}

/// Topics for the dead letters of a link's streams.
pub(crate) fn letters_of_link(view: &State, spec: &LinkSpec) -> Vec<Endpoint> {
    let letters = spec.policies.iter().filter_map(|policy| policy.options.delivery.dead_letters.as_ref());
    letters.filter_map(|end| Some(matched(&view.instances.get(&end.instance)?.spec, &end.topic))).collect()
}

#[cfg(test)]
mod tests {
    use causeway_core::link::Pattern;

    use super::*;
    use crate::tests::{Fixture, name};

    /// Limits topics to several patterns, separated by blanks.
    fn topics(patterns: &str) -> Scope {
        let topics = patterns.split(' ').map(|text| TopicPattern::new(text).unwrap()).collect();
        Scope { topics, ..Scope::default() }
    }

    #[test]
    fn a_link_is_in_scope_with_all_that_it_can_select() {
        let link = Fixture::with_a_link().cluster.view_now().links[&name("dr")].spec.clone();
        let selecting = |text: &str| {
            let mut link = link.clone();
            link.topics.include = vec![Pattern::new(text).unwrap()];
            link
        };
        let includes = |scope: &str, link: &LinkSpec| {
            let scope = topics(scope);
            topics_of_link(link).iter().all(|topic| scope.includes_topic(topic))
        };
        for (scope, selected, expected) in [
            ("*", "*", true),
            ("orders*", "*", false),
            ("orders*", "orders", true),
            ("orders*", "orders-*", true),
            ("orders-*", "orders*", false),
            ("*-eu", "orders*-eu", true),
            ("qingdao/orders*", "orders*", false),
            ("qingdao/orders* hohhot/*", "orders*", true),
        ] {
            assert_eq!(includes(scope, &selecting(selected)), expected, "{scope} {selected}");
        }
        let mut renaming = selecting("orders*");
        renaming.mapping.renamed.insert("orders".to_owned(), "payments".to_owned());
        assert!(!includes("orders*", &renaming));
        let mut prefixed = selecting("orders*");
        prefixed.mapping.prefix = "qd-".to_owned();
        assert!(!includes("orders*", &prefixed) && includes("orders* hohhot/qd-orders*", &prefixed));
        let delayed = LinkSpec { delayed: true, ..selecting("orders") };
        assert!(!includes("orders*", &delayed) && includes("*", &delayed));
    }

    #[test]
    fn topics_that_hold_messages_of_all_others_count_as_every_topic() {
        let view = Fixture::with_two_streams().cluster.view_now();
        let instance = &view.instances[&name("qingdao")].spec;
        for (scope, topic, expected) in [
            ("SCHEDULE*", "SCHEDULE_TOPIC_XXXX", false),
            ("*", "SCHEDULE_TOPIC_XXXX", true),
            ("CAUSEWAY*", "CAUSEWAY_DELAYED_dr_LEVELS", false),
            ("orders*", "%DLQ%orders", false),
            ("%DLQ%orders*", "%DLQ%orders-billing", true),
        ] {
            assert_eq!(topics(scope).includes_topic(&matched(instance, topic)), expected, "{scope} {topic}");
        }
    }
}
