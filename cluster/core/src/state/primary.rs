//! Finds the instance at which buses and event streams use a topic: the primary of the link that copies it.

use std::cmp::Reverse;
use std::sync::Arc;

use super::{Entry, ForeignEvents, State};
use crate::bus::{DeadLetters, EventSource, Object, Origin, ReaderId, Setting, TargetSpec, Translation, same_key};
use crate::ids::Epoch;
use crate::link::{Direction, Link};
use crate::name::Name;
use crate::outcome::{Outcome, Refusal};
use crate::stream::Stream;
use crate::topic::Endpoint;

impl State {
    /// The link that a topic follows, and the topic at the other instance. A link that has moved comes first.
    #[must_use]
    pub fn link_of(&self, topic: &Endpoint) -> Option<(&Link, Endpoint)> {
        let links = self.links.values().filter_map(|link| Some((link, self.counterpart(link, topic)?)));
        links.min_by_key(|(link, _)| {
            (link.primary == topic.instance, !link.is_moving(), Reverse(link.extensions.moved_at))
        })
    }

    /// The link that is moving a topic, or did so last.
    #[must_use]
    pub fn link_in_use(&self, topic: &Endpoint) -> Option<&Link> {
        self.link_of(&self.primary_of(topic)).or_else(|| self.link_of(topic)).map(|(link, _)| link)
    }

    /// The topic that is used in place of the named one now.
    #[must_use]
    pub fn primary_of(&self, topic: &Endpoint) -> Endpoint {
        let mut used = topic.clone();
        for _ in 0..self.links.len() {
            let Some((_, other)) = self.link_of(&used).filter(|(link, _)| link.primary != used.instance) else { break };
            used = other;
        }
        used
    }

    /// The stream of a link that copies a topic.
    #[must_use]
    pub fn link_stream(&self, link: &Link, from: &Endpoint) -> Option<&Stream> {
        let is_member = |stream: &&Stream| stream.is_of_link(&link.spec.name);
        self.streams_reading(from).into_iter().find(is_member)
    }

    /// The topic at the other instance of a link, if that can take its place: the link copies every message unchanged.
    #[must_use]
    pub fn counterpart(&self, link: &Link, topic: &Endpoint) -> Option<Endpoint> {
        let spec = &link.spec;
        if self.has_lone_links()
            || link.extensions.is_spare
            || spec.direction != Direction::OneWay
            || ![&spec.source, &spec.target].contains(&&topic.instance)
        {
            return None;
        }
        let stream = self.link_stream(link, topic);
        // While the streams of a link are replaced, its topics stay where they are.
        let is_replaced = stream.is_none()
            && link.extensions.reset_at.is_some()
            && (link.copies_both_ways() || topic.instance == spec.source);
        let replaced =
            is_replaced.then(|| self.links_at(topic).into_iter().find(|(other, _)| other.id == link.id)).flatten();
        let (name, other) = match stream {
            Some(stream) => (stream.link.as_ref()?.topic.as_str(), stream.spec.target.clone()),
            None if let Some((_, name)) = replaced => {
                (name, self.topic_at(link, name, link.other_instance(&topic.instance)))
            }
            // Topics for dead letters and traces are created with their first message.
            None if topic.instance == spec.source && !topic.topic.starts_with('%') => {
                let name = topic.topic.strip_prefix(&self.topic_prefix(&spec.source))?;
                let topic = self.topic_prefix(&spec.target) + &spec.mapping.target_of(name);
                (name, Endpoint { instance: spec.target.clone(), topic })
            }
            None => return None,
        };
        let rules = spec.options_for(name).rules;
        // A link leaves some topics out although they match, such as those for replies.
        let is_never_copied = || {
            let is_foreign = || ForeignEvents::of_link(self, spec).is_some_and(|events| events.is_touched(spec, name));
            stream.is_none()
                && replaced.is_none()
                && self.link_stream(link, &other).is_none()
                && (self.is_source(topic) || is_foreign())
        };
        (spec.selects(name) && rules.select_everything() && rules.are_only_tags() && !is_never_copied())
            .then_some(other)
    }

    /// True if a source or an event stream reads a topic.
    fn is_source(&self, topic: &Endpoint) -> bool {
        let of_buses = self.catalog.sources.values().map(|source| &source.spec.origin);
        let of_streams = self.catalog.streams.values().filter_map(|stream| stream.spec.source.origin());
        of_buses.chain(of_streams).any(|origin| origin.topic() == Some(topic))
    }

    /// Start of the full name of each topic at an instance; empty without a namespace.
    #[must_use]
    pub fn topic_prefix(&self, instance: &Name) -> String {
        let namespace = self.instances.get(instance).and_then(|instance| instance.spec.namespace());
        namespace.map(|namespace| format!("{namespace}%")).unwrap_or_default()
    }

    /// The topic that the offsets of a reader refer to.
    #[must_use]
    pub fn topic_read_by(&self, id: &ReaderId) -> Option<&Endpoint> {
        self.readers.get(id)?.extensions.topic.as_ref().or_else(|| self.catalog.topic_of(id))
    }

    /// The topic that a reader should read.
    #[must_use]
    pub fn topic_for(&self, id: &ReaderId) -> Option<Endpoint> {
        self.catalog.topic_of(id).map(|named| self.primary_of(named))
    }

    /// The new epoch rejects reports with the old positions.
    pub(super) fn move_reader(
        &mut self,
        id: &ReaderId,
        (epoch, revision): (Epoch, u64),
        to: &Translation,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        let reader = self.reader_in(id, epoch)?;
        super::expect_version(revision, reader.revision)?;
        reader.epoch = Epoch(entry.index);
        reader.progress.positions = super::reader::positions_at(&to.offsets);
        reader.progress.counts.missing = reader.progress.counts.missing.saturating_add(to.missing);
        if to.missing > 0 {
            reader.extensions.lost_at = Some(entry.at);
        }
        (reader.progress.lag, reader.progress.problem) = (None, None);
        reader.skips.clear();
        reader.extensions.retrying = None;
        reader.disabled_at.iter_mut().for_each(|ends| ends.clear());
        reader.replay.iter_mut().for_each(|replay| replay.spans.clone_from(&to.replay));
        reader.extensions.topic = Some(to.topic.clone());
        reader.extensions.moved = Some(Arc::new(crate::bus::Moved { at: entry.at, ..to.moved.clone() }));
        Ok(Outcome::NewEpoch(reader.epoch))
    }

    /// Changes or deletes a link. Objects that have followed it stay where they are, so their settings name that topic
    /// afterwards.
    pub(super) fn keeping_topics(
        &mut self,
        entry: Entry,
        change: impl FnOnce(&mut Self) -> Result<Outcome, Refusal>,
    ) -> Result<Outcome, Refusal> {
        let before = self.clone();
        let outcome = change(self)?;
        let in_use = |after: &Self, named: &Endpoint| {
            Some(before.primary_of(named)).filter(|used| used != named && *used != after.primary_of(named))
        };
        self.replace_earlier_letters(in_use);
        for object in before.catalog.objects() {
            let mut kept = object.clone();
            replace_topics(&mut kept, &|named| in_use(self, named));
            if kept != object {
                self.insert_object(&kept, entry);
            }
        }
        for (id, reader) in &mut self.readers {
            if self.catalog.topic_of(id) != before.catalog.topic_of(id) {
                Arc::make_mut(reader).extensions.topic = before.topic_read_by(id).cloned();
            }
        }
        if !Arc::ptr_eq(&self.catalog, &before.catalog) {
            self.readers.values_mut().for_each(|reader| Arc::make_mut(reader).revision = entry.index);
        }
        Ok(outcome)
    }
}

type Replacement<'a> = &'a dyn Fn(&Endpoint) -> Option<Endpoint>;

fn replace_topics(object: &mut Object, with: Replacement<'_>) {
    if object.topics().into_iter().all(|topic| with(topic).is_none()) {
        return;
    }
    match object {
        Object::Bus(bus) => replace(&mut Arc::make_mut(bus).topic, with),
        Object::Source(source) => {
            let source = Arc::make_mut(source);
            if let Origin::Rocketmq(origin) = &mut source.origin {
                replace(&mut origin.topic, with);
                source.annotation = None;
            }
        }
        Object::Rule(rule) => Arc::make_mut(rule).targets.iter_mut().for_each(|target| replace_in_target(target, with)),
        Object::Stream(stream) => {
            let stream = Arc::make_mut(stream);
            match &mut stream.source {
                EventSource::Read(Origin::Rocketmq(origin)) => replace(&mut origin.topic, with),
                EventSource::Webhook { topic, .. } => replace(topic, with),
                _ => {}
            }
            replace_in_target(&mut stream.target, with);
        }
        Object::Connection(_) | Object::Destination(_) | Object::Secret(_) => {}
    }
}

fn replace(topic: &mut Endpoint, with: Replacement<'_>) {
    if let Some(other) = with(topic) {
        *topic = other;
    }
}

fn replace_in_target(target: &mut TargetSpec, with: Replacement<'_>) {
    if target.topics().any(|topic| with(topic).is_some()) {
        target.annotation = None;
    }
    if let Some(DeadLetters::Topic(topic)) = &mut target.dead_letters {
        replace(topic, with);
    }
    let Some(topic) = target.topic.as_ref().and_then(with) else { return };
    let values =
        [("instance", topic.instance.as_str()), ("InstanceId", topic.instance.as_str()), ("topic", &topic.topic)];
    for parameter in &mut target.parameters {
        if let Some((_, value)) = values.iter().find(|(key, _)| same_key(key, parameter.key.trim())) {
            parameter.value = Some(Setting::Text((*value).to_owned()));
        }
    }
    target.topic = Some(topic);
}
