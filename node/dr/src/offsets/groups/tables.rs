//! The offsets of all groups of an instance, kept up to date by differences.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use causeway_core::name::Name;
use causeway_core::topic::QueueId;
use causeway_replication::request_error::{RequestError, code_of};
use causeway_rocketmq::{Client, CommittedOffset, OffsetChanges, OffsetTable};
use futures::StreamExt as _;

use super::far::{self, Far, GroupQueue};
use super::{Offsets, TopicQueue};

/// Number of brokers asked concurrently.
const CONCURRENCY: usize = 8;

/// Errors of brokers that did not return their offsets.
pub(super) type Missing = BTreeMap<String, RequestError>;

/// All names are full ones.
#[derive(Debug, Default)]
pub(super) struct OffsetTables {
    pub(super) groups: BTreeMap<String, Offsets>,
    /// Groups by topic.
    readers: BTreeMap<String, BTreeSet<String>>,
    /// Each with the [`digest`] of its queue.
    changed: Vec<(String, u64)>,
    /// Groups that have committed between two readings of a broker.
    pub(super) moved: BTreeSet<String>,
    /// Set when an offset is gone.
    pub(super) has_removed: bool,
    pub(super) far: Far,
    tables: BTreeMap<String, OffsetTable>,
}

impl OffsetTables {
    /// Reads these brokers, and drops the offsets of all that do not answer. Fails if none does.
    pub(super) async fn refresh(
        &mut self,
        client: &Client,
        instance: &Name,
        brokers: &BTreeSet<String>,
    ) -> Result<Missing, RequestError> {
        let (mut tables, mut missing) = (std::mem::take(&mut self.tables), Missing::new());
        self.moved.clear();
        let known = Vec::from_iter(tables.keys().cloned());
        let period = far::period();
        let asked = Vec::from_iter(brokers.iter().map(|broker| {
            let (mut table, wanted) = (tables.remove(broker).unwrap_or_default(), self.far.take(broker, period));
            async move {
                match advance(client, broker, &mut table, wanted.as_deref()).await {
                    Some(changes) => (broker.clone(), Ok(changes), table, true),
                    None => (broker.clone(), client.refresh_offsets(broker, &mut table).await, table, false),
                }
            }
        }));
        let mut asked = futures::stream::iter(asked).buffer_unordered(CONCURRENCY);
        while let Some((broker, changes, table, is_partial)) = asked.next().await {
            if is_partial {
                self.far.note_partial(&broker);
            } else {
                self.far.note_whole(&broker, (changes.is_ok() && table.is_costly()).then_some(period));
            }
            match changes {
                Ok(changes) => {
                    self.apply(&broker, changes, known.contains(&broker));
                    self.tables.insert(broker, table);
                }
                Err(error) => {
                    let why = format!("cannot read consumer offsets from broker {broker} of {instance}: {error}");
                    missing.insert(broker, RequestError { code: code_of(&error), why });
                }
            }
        }
        if known.iter().any(|broker| !self.tables.contains_key(broker)) {
            let all = self.groups.iter().flat_map(|(group, offsets)| offsets.keys().map(move |place| (group, place)));
            let gone = all.filter(|(_, place)| !self.tables.contains_key(&place.queue.broker));
            for (group, place) in Vec::from_iter(gone.map(|(group, place)| (group.clone(), place.clone()))) {
                self.remove(group, place);
            }
        }
        match missing.values().next() {
            Some(failure) if self.tables.is_empty() => Err(failure.clone()),
            _ => Ok(missing),
        }
    }

    /// Reads those of the offsets that the last reading has not covered. Returns the groups of which one may differ
    /// from what is known. The next reading shows how.
    pub(super) async fn changed_among(&mut self, client: &Client, offsets: Vec<GroupQueue>) -> BTreeSet<String> {
        let mut by_broker = BTreeMap::<_, Vec<_>>::new();
        for offset in offsets.into_iter().filter(|(_, place)| self.far.is_unsure(place)) {
            by_broker.entry(offset.1.queue.broker.clone()).or_default().push(offset);
        }
        let mut changed = BTreeSet::new();
        for (broker, offsets) in by_broker {
            let Some(table) = self.tables.get_mut(&broker) else { continue };
            if let Some(changes) = advance(client, &broker, table, Some(&offsets)).await {
                changed.extend(changes.written.iter().map(|offset| offset.group.clone()));
                self.apply(&broker, changes, true);
            } else {
                changed.extend(offsets.into_iter().map(|(group, _)| group));
                self.far.want_whole();
            }
        }
        changed
    }

    fn apply(&mut self, broker: &str, OffsetChanges { written, removed }: OffsetChanges, was_read: bool) {
        let place = |topic, queue| TopicQueue { topic, queue: QueueId { broker: broker.to_owned(), queue } };
        for CommittedOffset { group, topic, queue, .. } in removed {
            self.remove(group, place(topic, queue));
        }
        for CommittedOffset { group, topic, queue, offset } in written {
            let digest = digest(&topic, broker, queue);
            let before = self.groups.entry(group.clone()).or_default().insert(place(topic.clone(), queue), offset);
            if was_read && before != Some(offset) {
                self.moved.insert(group.clone());
            }
            if before.is_none() {
                self.readers.entry(topic).or_default().insert(group.clone());
            }
            self.changed.push((group, digest));
        }
    }

    fn remove(&mut self, group: String, place: TopicQueue) {
        let Some(offsets) = self.groups.get_mut(&group) else { return };
        offsets.remove(&place);
        self.has_removed = true;
        self.changed.push((group.clone(), place.digest()));
        if !has_topic(offsets, &place.topic)
            && let Entry::Occupied(mut readers) = self.readers.entry(place.topic)
        {
            readers.get_mut().remove(&group);
            if readers.get().is_empty() {
                readers.remove();
            }
        }
        if offsets.is_empty() {
            self.groups.remove(&group);
        }
    }

    /// Groups with an offset in a topic.
    pub(super) fn readers(&self, topic: &str) -> impl Iterator<Item = &String> {
        self.readers.get(topic).into_iter().flatten()
    }

    /// Groups whose offsets in one of these queues have changed since the last call.
    pub(super) fn take_changed(&mut self, queues: &HashSet<u64>) -> BTreeSet<String> {
        let changed = std::mem::take(&mut self.changed).into_iter();
        changed.filter(|(_, queue)| queues.contains(queue)).map(|(group, _)| group).collect()
    }
}

/// None if the whole table has to be read.
async fn advance(
    client: &Client,
    broker: &str,
    table: &mut OffsetTable,
    wanted: Option<&[GroupQueue]>,
) -> Option<OffsetChanges> {
    let wanted = Vec::from_iter(wanted?.iter().map(|(group, place)| (group.as_str(), place.queue())));
    client.advance_offsets(broker, table, &wanted).await
}

pub(super) fn has_topic(offsets: &Offsets, topic: &str) -> bool {
    offsets.range(TopicQueue::first_of(topic)..).next().is_some_and(|(known, _)| known.topic == topic)
}

/// Stands for a queue in large sets. Two queues with the same digest only cause a needless comparison.
fn digest(topic: &str, broker: &str, queue: u32) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one((topic, broker, queue))
}

impl TopicQueue {
    pub(super) fn digest(&self) -> u64 {
        digest(&self.topic, &self.queue.broker, self.queue.queue)
    }
}
