//! Translates resource names of access control from one instance of a link to the other. Pure.
//!
//! Topics may be renamed; groups keep their names. Resources that the link does not select have no translation.

use causeway_core::link::{Link, LinkSpec};
use causeway_core::name::Name;

const TOPIC: &str = "Topic";
const GROUP: &str = "Group";

/// Marks a resource that matches a prefix.
const ANY_END: char = '*';

/// Translates resource names in one direction of a link.
#[derive(Debug, Clone, Copy)]
pub struct Naming<'a> {
    spec: &'a LinkSpec,
    is_to_target: bool,
}

impl<'a> Naming<'a> {
    /// Translates from this instance of the link to the other one.
    #[must_use]
    pub fn from(link: &'a Link, instance: &Name) -> Self {
        Self { spec: &link.spec, is_to_target: *instance == link.spec.source }
    }

    #[must_use]
    pub fn reversed(self) -> Self {
        Self { is_to_target: !self.is_to_target, ..self }
    }

    /// Name of a resource at the other instance; `None` if the link does not select it.
    #[must_use]
    pub fn of(&self, resource: &str) -> Option<String> {
        let Some((kind, name)) = resource.split_once(':') else { return Some(resource.to_owned()) };
        match (kind, name.strip_suffix(ANY_END)) {
            (TOPIC, Some(beginning)) => self.beginning(beginning).map(|name| format!("{TOPIC}:{name}{ANY_END}")),
            (TOPIC, None) => self.topic(name).map(|name| format!("{TOPIC}:{name}")),
            (GROUP, None) => self.spec.groups.selects(name).then(|| resource.to_owned()),
            _ => Some(resource.to_owned()),
        }
    }

    fn topic(&self, name: &str) -> Option<String> {
        let (topics, mapping) = (&self.spec.topics, &self.spec.mapping);
        if self.is_to_target {
            return topics.selects(name).then(|| mapping.target_of(name));
        }
        let renamed = mapping.renamed.iter().find(|(_, target)| *target == name).map(|(topic, _)| topic.as_str());
        let topic = renamed.or_else(|| name.strip_prefix(mapping.prefix.as_str()))?;
        (topics.selects(topic) && mapping.target_of(topic) == name).then(|| topic.to_owned())
    }

    /// Translates a prefix of topic names.
    fn beginning(&self, name: &str) -> Option<String> {
        let prefix = self.spec.mapping.prefix.as_str();
        if self.is_to_target {
            return Some(format!("{prefix}{name}"));
        }
        let all = || prefix.starts_with(name).then_some("");
        name.strip_prefix(prefix).or_else(all).map(str::to_owned)
    }

    /// True if the link selects everything that a resource can match at either instance. A wider pattern also covers
    /// topics that the link leaves out or that only the other instance has.
    #[must_use]
    pub fn is_whole(&self, resource: &str) -> bool {
        let Some((kind, name)) = resource.split_once(':') else { return false };
        let Some(beginning) = name.strip_suffix(ANY_END) else { return self.of(resource).is_some() };
        if kind != TOPIC {
            return self.spec.groups.selects_all_with_prefix(beginning);
        }
        let at_source = if self.is_to_target { Some(beginning.to_owned()) } else { self.beginning(beginning) };
        let mapping = &self.spec.mapping;
        at_source.is_some_and(|beginning| {
            let at_target = format!("{}{beginning}", mapping.prefix);
            // A renamed topic may match at only one of the instances.
            let is_mixed =
                |(topic, target): (&String, &String)| topic.starts_with(&beginning) || target.starts_with(&at_target);
            self.spec.topics.selects_all_with_prefix(&beginning) && !mapping.renamed.iter().any(is_mixed)
        })
    }

    /// Renamed topics that a prefix covers here, but not at the other instance. Returns their names there.
    pub fn escaping(&self, resource: &'a str) -> impl Iterator<Item = String> {
        let covers = |resource: &str, topic: &str| {
            let beginning = resource.strip_prefix(TOPIC).and_then(|rest| rest.strip_prefix(':')?.strip_suffix(ANY_END));
            beginning.is_some_and(|beginning| topic.starts_with(beginning))
        };
        let there = self.of(resource).unwrap_or_default();
        let renamed = self.spec.mapping.renamed.iter().filter(|(topic, _)| self.spec.topics.selects(topic));
        let pairs = renamed.map(|(topic, target)| if self.is_to_target { (topic, target) } else { (target, topic) });
        let escaping = pairs.filter(move |(here, other)| covers(resource, here) && !covers(&there, other));
        escaping.map(|(_, other)| format!("{TOPIC}:{other}"))
    }
}

/// True for topics, groups and their prefixes, which give no rights over the instance itself.
#[must_use]
pub fn is_plain(resource: &str) -> bool {
    resource.split_once(':').is_some_and(|(kind, _)| [TOPIC, GROUP].contains(&kind))
}

/// True if two resources of an instance have anything in common.
#[must_use]
pub fn overlap(one: &str, other: &str) -> bool {
    let covers = |wide: &str, other: &str| wide.strip_suffix(ANY_END).is_some_and(|all| other.starts_with(all));
    one == other || covers(one, other) || covers(other, one)
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::{LinkId, Timestamp};
    use causeway_core::link::{Pattern, Selection, TopicMapping};

    use super::*;
    use crate::topics::tests::link;

    fn renaming(prefix: &str) -> Link {
        let patterns = |texts: &[&str]| texts.iter().map(|text| Pattern::new(*text).unwrap()).collect();
        let mapping =
            TopicMapping { prefix: prefix.to_owned(), renamed: [("pay".to_owned(), "paid".to_owned())].into() };
        let topics = Selection { include: patterns(&["orders*", "pay"]), exclude: patterns(&["*-test"]) };
        let groups = Selection { include: patterns(&["*"]), exclude: patterns(&["audit"]) };
        Link::new(LinkId(7), LinkSpec { topics, groups, mapping, ..link() }, 7, Timestamp(9))
    }

    #[test]
    fn topics_have_the_names_that_the_link_gives_them_and_groups_their_own() {
        let link = renaming("qd-");
        let there = Naming::from(&link, &link.spec.source);
        let pairs = [
            ("Topic:orders", "Topic:qd-orders"),
            ("Topic:pay", "Topic:paid"),
            ("Topic:ord*", "Topic:qd-ord*"),
            ("Topic:*", "Topic:qd-*"),
            ("Group:billing", "Group:billing"),
            ("Group:*", "Group:*"),
            ("Cluster:*", "Cluster:*"),
            ("*", "*"),
        ];
        for (here, other) in pairs {
            assert_eq!(there.of(here).as_deref(), Some(other));
            assert_eq!(there.reversed().of(other).as_deref(), Some(here));
        }
        for foreign in ["Topic:stock", "Topic:orders-test", "Group:audit"] {
            assert_eq!(there.of(foreign), None, "{foreign}");
        }
        let back = |resource: &str| there.reversed().of(resource);
        assert_eq!([back("Topic:orders"), back("Topic:qd-pay"), back("Topic:x*")], [None, None, None]);
        assert_eq!(back("Topic:*").as_deref(), Some("Topic:*"), "it means the link's topics as well");
    }

    #[test]
    fn a_renamed_topic_escapes_the_beginning_that_it_had() {
        let escaping = |prefix: &str, resource: &'static str| {
            let link = renaming(prefix);
            Naming::from(&link, &link.spec.source).escaping(resource).collect::<Vec<_>>()
        };
        assert_eq!(escaping("qd-", "Topic:*"), ["Topic:paid"]);
        assert_eq!([escaping("", "Topic:pa*"), escaping("", "Topic:orders*")], [[""; 0]; 2], "both begin so");
        assert_eq!(escaping("", "Topic:pay*"), ["Topic:paid"]);
    }

    #[test]
    fn a_pattern_is_whole_where_the_link_selects_all_that_it_means() {
        let whole = |link: &Link, resource: &str| {
            let there = Naming::from(link, &link.spec.source);
            let other = there.of(resource).unwrap();
            (there.is_whole(resource), there.reversed().is_whole(&other))
        };
        let some = renaming("qd-");
        for resource in ["Topic:*", "Topic:ord*", "Topic:orders*", "Group:*", "Group:au*", "*"] {
            assert_eq!(whole(&some, resource), (false, false), "{resource}");
        }
        for resource in ["Topic:orders", "Topic:pay", "Group:b*", "Group:billing"] {
            assert_eq!(whole(&some, resource), (true, true), "{resource}");
        }
        let mut all = renaming("qd-");
        all.spec.topics = Selection { include: vec![Pattern::everything()], exclude: Vec::new() };
        assert_eq!(["Topic:orders*", "Topic:*"].map(|resource| whole(&all, resource).0), [true, false], "pay is paid");
    }

    #[test]
    fn resources_overlap_where_one_begins_the_other() {
        let pairs = [("*", "Group:g"), ("Topic:*", "Topic:o*"), ("Topic:orders", "Topic:ord*"), ("Group:g", "Group:g")];
        assert!(pairs.iter().all(|(one, other)| overlap(one, other) && overlap(other, one)));
        let apart = [("Topic:*", "Group:*"), ("Topic:o", "Topic:orders"), ("Topic:a*", "Topic:b*")];
        assert!(!apart.iter().any(|(one, other)| overlap(one, other) || overlap(other, one)));
    }

    #[test]
    fn only_topics_and_groups_are_plain() {
        let plain = ["Topic:*", "Group:billing", "Cluster:*", "*"].map(is_plain);
        assert_eq!(plain, [true, true, false, false]);
    }
}
