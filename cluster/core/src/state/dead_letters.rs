//! Remembers the dead-letter topics that a stream or a target has left, so that its open dead letters stay reachable.
//! A stream that a link replaces passes them on to its successor.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Entry, State};
use crate::bus::{DeadLetters, ReaderId};
use crate::ids::StreamId;
use crate::link::Link;
use crate::name::Name;
use crate::outcome::{Outcome, Refusal};
use crate::stream::{LeftLetters, LetterOffsets, Stream};
use crate::topic::{Endpoint, QueueId};

/// Version of the cluster from which earlier topics are remembered.
const REMEMBERS_SINCE: u16 = 9;

/// Number of earlier topics of one stream or target. Beyond it the oldest is forgotten, and plans say so.
const MAXIMUM_EARLIER_TOPICS: usize = 16;

/// Number of predecessors that keep their offsets. The replayed dead letters of older ones count as open again.
const MAXIMUM_WITH_OFFSETS: usize = 16;

impl Stream {
    /// Dead-letter topics, the latest first, each with the first offsets that were not replayed.
    pub fn letter_topics(&self) -> impl Iterator<Item = (&Endpoint, &LetterOffsets)> {
        let earlier = self.extensions.earlier_letters.iter().map(|(topic, replayed)| (topic, replayed));
        self.replayed_of.iter().map(|topic| (topic, &self.replayed)).chain(earlier)
    }

    /// Its own replayed offsets by topic, and then those of its predecessors.
    pub(super) fn letter_topics_mut(&mut self) -> impl Iterator<Item = (&Endpoint, &mut LetterOffsets)> {
        let earlier = self.extensions.earlier_letters.iter_mut().map(|(topic, replayed)| (&*topic, replayed));
        let inherited = self.extensions.predecessors.values_mut().flatten();
        self.replayed_of.as_ref().map(|topic| (topic, &mut self.replayed)).into_iter().chain(earlier).chain(inherited)
    }

    /// Makes a topic the latest one. A topic that was used before keeps its offsets, so nothing is replayed twice.
    pub(super) fn use_letter_topic(&mut self, topic: &Endpoint, entry: Entry) {
        if self.replayed_of.as_ref() == Some(topic) {
            return;
        }
        let earlier = &mut self.extensions.earlier_letters;
        let known = earlier.iter().position(|(known, _)| known == topic).map(|at| earlier.remove(at).1);
        let replayed = std::mem::replace(&mut self.replayed, known.unwrap_or_default());
        if let Some(left) = self.replayed_of.replace(topic.clone()).filter(|_| entry.version >= REMEMBERS_SINCE) {
            earlier.insert(0, (left, replayed));
            earlier.truncate(MAXIMUM_EARLIER_TOPICS);
        }
    }
}

impl State {
    /// Dead-letter topics of a target as its settings named them, the latest first.
    pub fn letter_topics<'s>(&'s self, id: &ReaderId) -> impl Iterator<Item = &'s Endpoint> + use<'s> {
        let earlier = self.readers.get(id).into_iter().flat_map(|reader| &reader.extensions.earlier_letters);
        self.letter_topic(id).into_iter().chain(earlier)
    }

    fn letter_topic(&self, id: &ReaderId) -> Option<&Endpoint> {
        match self.catalog.target_of(id)?.dead_letters.as_ref()? {
            DeadLetters::Topic(topic) => Some(topic),
            DeadLetters::Bus(bus) => Some(&self.catalog.buses.get(bus)?.spec.topic),
        }
    }

    /// Makes a change after which these readers keep the topics that they had.
    pub(super) fn keeping_letters(&mut self, readers: &[ReaderId], entry: Entry, change: impl FnOnce(&mut Self)) {
        let readers = readers.iter().filter(|_| entry.version >= REMEMBERS_SINCE);
        let before: BTreeMap<_, _> = readers.map(|id| (id, Vec::from_iter(self.letter_topics(id).cloned()))).collect();
        change(self);
        for (id, mut topics) in before {
            topics.retain(|topic| self.letter_topic(id) != Some(topic));
            topics.truncate(MAXIMUM_EARLIER_TOPICS);
            self.set_earlier_letters(id, topics);
        }
    }

    /// Renames the earlier topics of all readers.
    pub(super) fn replace_earlier_letters(&mut self, with: impl Fn(&Self, &Endpoint) -> Option<Endpoint>) {
        for (id, reader) in self.readers.clone() {
            let topics = reader.extensions.earlier_letters.iter();
            let topics = topics.map(|topic| with(self, topic).unwrap_or_else(|| topic.clone())).collect();
            self.set_earlier_letters(&id, topics);
        }
    }

    fn set_earlier_letters(&mut self, id: &ReaderId, topics: Vec<Endpoint>) {
        if let Some(reader) = self.readers.get_mut(id).filter(|reader| reader.extensions.earlier_letters != topics) {
            Arc::make_mut(reader).extensions.earlier_letters = topics;
        }
    }

    /// Notes the dead letters of a stream in its link, which is about to remove it.
    pub(super) fn leave_letters(&self, link: &mut Link, name: &Name) {
        let has_letters = |stream: &&Stream| stream.replayed_of.is_some() && self.cluster_version >= REMEMBERS_SINCE;
        let Some(stream) = self.streams.get(name).filter(has_letters) else { return };
        let Some(member) = &stream.link else { return };
        let mut writers = stream.extensions.predecessors.clone();
        writers.insert(stream.id, BTreeMap::new());
        writers.values_mut().rev().skip(MAXIMUM_WITH_OFFSETS).for_each(BTreeMap::clear);
        // Its replays have covered the dead letters of its predecessors too.
        for of_writer in writers.values_mut().rev().take(MAXIMUM_WITH_OFFSETS) {
            for (topic, replayed) in stream.letter_topics() {
                for (queue, next) in replayed {
                    let known = of_writer.entry(topic.clone()).or_default().entry(queue.clone()).or_default();
                    *known = (*known).max(*next);
                }
            }
        }
        let topics = stream.letter_topics().map(|(topic, _)| topic.clone()).collect();
        let place = (member.topic.clone(), stream.spec.source.instance.clone());
        link.extensions.left_letters.insert(place, LeftLetters { topics, writers });
    }

    /// Gives a new stream of a link the dead letters of the one that it replaces.
    pub(super) fn inherit_letters(&mut self, name: &Name, entry: Entry) {
        let Some(stream) = self.streams.get_mut(name) else { return };
        let left = stream.link.as_ref().and_then(|member| {
            let place = (member.topic.clone(), stream.spec.source.instance.clone());
            self.links.get_mut(&member.link)?.extensions.left_letters.remove(&place)
        });
        let Some(LeftLetters { topics, writers }) = left else { return };
        let own = stream.replayed_of.take();
        topics.iter().rev().chain(&own).for_each(|topic| stream.use_letter_topic(topic, entry));
        stream.extensions.predecessors = writers;
    }

    /// Without a topic, the offset refers to the latest one.
    pub(super) fn note_replayed(
        &mut self,
        id: StreamId,
        topic: Option<&Endpoint>,
        letters: &QueueId,
        next: i64,
    ) -> Result<Outcome, Refusal> {
        let name = self.stream_by_id(id).map(|stream| stream.spec.name.clone());
        let stream = name.and_then(|name| self.streams.get_mut(&name));
        let stream = stream.ok_or_else(|| Refusal::NoSuchPartition(id.to_string()))?;
        let replayed = match topic {
            Some(topic) => stream.letter_topics_mut().find(|(known, _)| *known == topic).map(|(_, replayed)| replayed),
            None => Some(&mut stream.replayed),
        };
        if let Some(replayed) = replayed {
            replayed.insert(letters.clone(), next);
        }
        Ok(Outcome::Done)
    }
}
