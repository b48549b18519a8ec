//! Finds the links that share a topic, and checks their shape.
//!
//! They form a tree whose root takes the producers, so each message has one path to each instance. The primary of a
//! link is its end towards that root. Links of earlier releases can have any shape, so every walk is bounded.

use std::collections::{BTreeMap, BTreeSet};

use super::State;
use crate::link::{Direction, FoundTopic, Link};
use crate::name::Name;
use crate::operation::OperationKind;
use crate::outcome::{ShapeRefusal, SwitchRefusal};
use crate::stream::Stream;
use crate::topic::{DEAD_LETTER_PREFIX, Endpoint};

impl State {
    #[must_use]
    pub fn link_of_stream(&self, stream: &Stream) -> Option<&Link> {
        self.links.get(&stream.link.as_ref()?.link)
    }

    /// The stream of the same link that copies a topic in the other direction.
    #[must_use]
    pub fn opposite_of(&self, stream: &Stream) -> Option<&Stream> {
        self.link_stream(self.link_of_stream(stream)?, &stream.spec.target)
    }

    /// A topic of a link at one of its instances, by the name that users see.
    #[must_use]
    pub fn topic_at(&self, link: &Link, topic: &str, at: &Name) -> Endpoint {
        let namespace = self.topic_prefix(at);
        let topic = match topic.strip_prefix(DEAD_LETTER_PREFIX) {
            Some(group) => format!("{DEAD_LETTER_PREFIX}{namespace}{group}"),
            None if *at == link.spec.target => namespace + &link.spec.mapping.target_of(topic),
            None => namespace + topic,
        };
        Endpoint { instance: at.clone(), topic }
    }

    /// Both ends of such a topic.
    #[must_use]
    pub fn found_topic(&self, link: &Link, topic: &str) -> FoundTopic {
        let [source, target] = link.ends().map(|at| self.topic_at(link, topic, at));
        FoundTopic { topic: topic.to_owned(), source, target }
    }

    /// Selected topics of a link that wait for a new stream.
    pub fn pending_topics<'a>(&'a self, link: &'a Link) -> impl Iterator<Item = FoundTopic> {
        link.extensions
            .pending
            .keys()
            .filter(|topic| link.spec.selects(topic))
            .map(|topic| self.found_topic(link, topic))
    }

    /// Selected topics of a link that producers use.
    #[must_use]
    pub fn topics_of_link<'a>(&'a self, link: &'a Link) -> BTreeSet<&'a str> {
        let streams = self.streams_of_link(&link.spec.name).filter(|stream| !stream.keeps_delayed());
        let topics =
            streams.filter_map(|stream| Some(&stream.link.as_ref()?.topic)).chain(link.extensions.pending.keys());
        topics
            .map(String::as_str)
            .filter(|topic| link.spec.selects(topic) && !topic.starts_with(DEAD_LETTER_PREFIX))
            .collect()
    }

    /// Links that copy a topic from or to an instance, each with the name that users see.
    #[must_use]
    pub fn links_at(&self, end: &Endpoint) -> Vec<(&Link, &str)> {
        let streams = self.streams_using(end).into_iter().filter(|stream| !stream.keeps_delayed());
        let copying =
            streams.filter_map(|stream| Some((self.link_of_stream(stream)?, stream.link.as_ref()?.topic.as_str())));
        let pending = self.links.values().filter(|link| !link.extensions.pending.is_empty() && link.has(&end.instance));
        let pending = pending.filter_map(|link| {
            let (bare, mapping) = (end.topic.strip_prefix(&self.topic_prefix(&end.instance))?, &link.spec.mapping);
            let names =
                mapping.renamed.keys().map(String::as_str).chain([bare]).chain(bare.strip_prefix(&mapping.prefix));
            let mut known = names.filter_map(|name| Some(link.extensions.pending.get_key_value(name)?.0.as_str()));
            Some((link, known.find(|topic| self.topic_at(link, topic, &end.instance) == *end)?))
        });
        let selected = copying.chain(pending).filter(|(link, topic)| link.spec.selects(topic));
        BTreeMap::from_iter(selected.map(|found| (found.0.id, found))).into_values().collect()
    }

    /// True if some link has a topic at its standby.
    #[must_use]
    pub fn is_at_standby(&self, end: &Endpoint) -> bool {
        self.links_at(end).iter().any(|(link, _)| link.is_closed(&end.instance))
    }

    /// Other links that have a topic of this one at one of its instances.
    #[must_use]
    pub fn neighbours(&self, link: &Link, at: &Name) -> Vec<&Link> {
        if !self.links.values().any(|other| other.id != link.id && other.has(at)) {
            return Vec::new();
        }
        let mut others = BTreeMap::new();
        for topic in self.topics_of_link(link) {
            others
                .extend(self.links_at(&self.topic_at(link, topic, at)).into_iter().map(|(other, _)| (other.id, other)));
        }
        others.remove(&link.id);
        others.into_values().collect()
    }

    /// A link, and all that share topics with it directly or through others.
    #[must_use]
    pub fn connected_links<'a>(&'a self, link: &'a Link) -> Vec<&'a Link> {
        let (mut all, mut next) = (BTreeMap::from([(link.id, link)]), vec![link]);
        while let Some(link) = next.pop() {
            let others = link.ends().into_iter().flat_map(|at| self.neighbours(link, at));
            next.extend(others.filter(|other| all.insert(other.id, other).is_none()));
        }
        all.into_values().collect()
    }

    /// The links that bring messages from the producers to this one, nearest first. Empty in a circle.
    #[must_use]
    pub fn links_before<'a>(&'a self, link: &'a Link) -> Vec<&'a Link> {
        let (mut path, mut last) = (Vec::<&Link>::new(), link);
        while let Some(before) =
            self.neighbours(last, &last.primary).into_iter().find(|other| other.is_closed(&last.primary))
        {
            if link.has(&before.primary) || path.iter().any(|seen| seen.id == before.id) {
                return Vec::new();
            }
            path.push(before);
            last = before;
        }
        path
    }

    /// The link at the primary of a topic that is moving it, or did so last. Ignores links that rename the topic.
    #[must_use]
    pub fn leading_link(&self, start: &Endpoint) -> Option<&Link> {
        let keeps_name = |(link, topic): &(&Link, &str)| {
            link.spec.direction == Direction::OneWay && link.spec.mapping.target_of(topic) == *topic
        };
        let mut end = start.clone();
        for _ in 0..=self.links.len() {
            let links = Vec::from_iter(self.links_at(&end).into_iter().filter(keeps_name));
            // Clients stay at a standby to which no link has moved them.
            match links.iter().find(|(link, _)| link.primary != end.instance && link.copies_both_ways()) {
                Some((link, topic)) => end = self.topic_at(link, topic, &link.primary),
                None => {
                    let links = links.into_iter().map(|(link, _)| link).filter(|link| link.primary == end.instance);
                    return links
                        .max_by_key(|link| (link.is_moving(), link.extensions.moved_at, link.copies_both_ways()));
                }
            }
        }
        None
    }

    /// The instance that has the place of this one in links.
    #[must_use]
    pub fn successor<'a>(&'a self, instance: &'a Name) -> &'a Name {
        self.instances.get(instance).and_then(|old| old.extensions.replaced_by.as_ref()).unwrap_or(instance)
    }

    /// One-way links that can move the clients of an instance: those that were created from it, and from their targets.
    #[must_use]
    pub fn links_serving(&self, instance: &Name) -> Vec<&Link> {
        let (mut links, mut sources) = (BTreeMap::new(), vec![self.successor(instance)]);
        while let Some(source) = sources.pop() {
            for link in self.links.values().filter(|link| link.spec.direction == Direction::OneWay) {
                let [from, to] = link.declared();
                if from == source && links.insert(&link.spec.name, link).is_none() {
                    sources.push(to);
                }
            }
        }
        links.into_values().collect()
    }

    /// True if `link` could copy from either instance of `leader`.
    #[must_use]
    pub fn can_follow(&self, link: &Link, leader: &Link) -> bool {
        if self.has_lone_links() || !link.is_mirror() || !leader.is_mirror() {
            return false;
        }
        let ([source, _], [leaders_source, _]) = (link.declared(), leader.declared());
        let (own, leaders) = (self.topics_of_link(link), self.topics_of_link(leader));
        // Links from one instance find a new topic at different times.
        own.iter().all(|topic| leaders.contains(topic) || (source == leaders_source && leader.spec.selects(topic)))
    }

    /// Reason why a link must not copy a topic beside the other links.
    #[must_use]
    pub fn conflict(&self, link: &Link, found: &FoundTopic) -> Option<ShapeRefusal> {
        let FoundTopic { topic, source, target } = found;
        // Links side by side may split a topic by filters. Their streams are checked for that, where they exist.
        let lacks_streams = |other: &Link| other.is_mirror() && (other.copies_both_ways() || other.owns_standby());
        let is_beside = |other: &Link| {
            other.id == link.id
                || (other.primary == link.primary && other.standby() == link.standby() && !lacks_streams(other))
        };
        let others = |end: &Endpoint| self.links_at(end).into_iter().filter(|(other, _)| !is_beside(other));
        let (mut seen, mut next) = (BTreeSet::from([target.clone()]), vec![target.clone()]);
        while let Some(end) = next.pop() {
            let ends =
                others(&end).map(|(other, topic)| self.topic_at(other, topic, other.other_instance(&end.instance)));
            next.extend(ends.filter(|end| seen.insert(end.clone())));
        }
        if seen.contains(source) {
            return Some(ShapeRefusal::SecondPath {
                topic: topic.clone(),
                one: source.instance.clone(),
                other: target.instance.clone(),
            });
        }
        let standby = [source, target].into_iter().find(|end| link.is_closed(&end.instance))?;
        let is_shared = !topic.starts_with(DEAD_LETTER_PREFIX)
            && others(standby).any(|(other, _)| other.is_closed(&standby.instance));
        is_shared
            .then(|| ShapeRefusal::SecondPrimary { topic: standby.topic.clone(), standby: standby.instance.clone() })
    }

    /// True if the instances of a link are in one tree of other mirrors with the same topics.
    #[must_use]
    pub fn closes_ring(&self, link: &Link) -> bool {
        let is_alike = |other: &&Link| {
            other.id != link.id
                && !other.extensions.is_spare
                && other.is_mirror()
                && other.spec.topics == link.spec.topics
        };
        let others = || self.links.values().filter(is_alike);
        let root = |mut at| {
            for _ in 0..=self.links.len() {
                let Some(before) = others().find(|other| other.standby() == at) else { return Some(at) };
                at = &before.primary;
            }
            None
        };
        let [one, other] = link.ends().map(root);
        let is_twin = others().any(|other| other.declared().iter().all(|end| link.has(end)));
        !self.has_lone_links() && link.is_mirror() && !is_twin && one.is_some() && one == other
    }

    /// Reason why other links, or a standby that is being filled, forbid a move.
    pub(super) fn move_obstacle(&self, link: &Link, kind: OperationKind) -> Option<SwitchRefusal> {
        if self.has_lone_links() {
            return None;
        }
        let (is_failover, before) = (kind == OperationKind::Failover, self.links_before(link));
        let gives_way = |other: &Link| other.ends() == link.ends() || (is_failover && self.can_follow(other, link));
        // Only one line of links can be turned around.
        let has_several_before = |link: &&Link| {
            self.neighbours(link, &link.primary).iter().filter(|other| other.is_closed(&link.primary)).count() > 1
        };
        let is_forked = !before.is_empty() && before.iter().chain([&link]).any(has_several_before);
        let shares_topics = |other: &&Link| {
            !other.is_mirror()
                || !link.is_mirror()
                || self.topics_of_link(other).iter().any(|topic| link.spec.selects(topic))
        };
        let is_in_the_way = |other: &&Link| other.is_moving() && !gives_way(other);
        match () {
            () if is_forked || !before.iter().all(|other| gives_way(other)) => Some(SwitchRefusal::NotFromPrimary),
            () if self.connected_links(link).iter().filter(|other| is_in_the_way(other)).any(shares_topics) => {
                Some(SwitchRefusal::OtherInProgress)
            }
            () if !is_failover && !link.undecided && self.is_comparing(link) => Some(SwitchRefusal::Filling),
            () => None,
        }
    }
}
