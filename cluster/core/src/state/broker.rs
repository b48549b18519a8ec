//! Commands for the brokers of an instance.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Entry, State, later};
use crate::command::{BrokerChange, RenamedBroker};
use crate::ids::{InstanceIdentity, StreamId};
use crate::instance::{Instance, KnownBroker, MAXIMUM_BROKERS, MAXIMUM_STORE_MARKS};
use crate::name::Name;
use crate::outcome::{Outcome, Refusal};
use crate::topic::QueueId;

/// Current names of renamed brokers, by their previous ones.
type Renamed<'a> = BTreeMap<&'a str, &'a str>;

impl State {
    /// Accepts or rejects each change on its own.
    pub(super) fn note_brokers(&mut self, id: InstanceIdentity, changes: &[BrokerChange], entry: Entry) -> Outcome {
        let (mut refused, notes_losses) = (0, !self.has_lone_links());
        let mut instance = self.instances.values_mut().find(|instance| instance.identity == id);
        for change in changes {
            let is_taken = instance.as_mut().is_some_and(|instance| note(&mut instance.brokers, change));
            refused += usize::from(!is_taken);
            // A record is removed when its store was replaced.
            if let Some(instance) = instance.as_mut().filter(|_| notes_losses && is_taken && change.after.is_none()) {
                instance.note_loss(entry.at, false);
            }
        }
        Outcome::Recorded { refused }
    }

    /// Renames all of the brokers, or none. Partitions keep their ids and progress, and continue under a new epoch.
    /// Those that were retired under a new name are replaced by them.
    pub(super) fn rename_brokers(
        &mut self,
        id: InstanceIdentity,
        brokers: &[RenamedBroker],
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        // The instance was removed in the meantime.
        let Some(instance) = self.instances.values().find(|instance| instance.identity == id) else {
            return Ok(Outcome::Done);
        };
        let renamed = self.expect_renamable(instance, brokers)?;
        let name = instance.spec.name.clone();
        if let Some(instance) = self.instances.get_mut(&name) {
            let known = std::mem::take(&mut instance.brokers);
            instance.brokers = known.into_iter().map(|(name, broker)| (now(&renamed, name), broker)).collect();
        }
        self.rename_in_partitions(&name, &renamed, entry);
        self.rename_in_readers(&name, &renamed, entry);
        for stream in self.streams.values_mut() {
            if stream.spec.target.instance == name {
                for lane in &mut stream.lanes {
                    rename(lane, &renamed);
                }
            }
            for (_, replayed) in stream.letter_topics_mut().filter(|(topic, _)| topic.instance == name) {
                let queue = |queue: QueueId| QueueId { broker: now(&renamed, queue.broker), ..queue };
                *replayed =
                    std::mem::take(replayed).into_iter().map(|(letters, next)| (queue(letters), next)).collect();
            }
        }
        Ok(Outcome::Done)
    }

    fn expect_renamable<'a>(&self, instance: &Instance, brokers: &'a [RenamedBroker]) -> Result<Renamed<'a>, Refusal> {
        let changed = brokers.iter().find(|broker| instance.brokers.get(&broker.from) != Some(&broker.known));
        if let Some(changed) = changed {
            return Err(Refusal::BrokerChanged(changed.from.clone()));
        }
        let renamed: Renamed<'a> = brokers.iter().map(|broker| (broker.from.as_str(), broker.to.as_str())).collect();
        let mut new = BTreeSet::new();
        for name in brokers.iter().map(|broker| broker.to.as_str()) {
            let is_free = renamed.contains_key(name) || !instance.brokers.contains_key(name);
            // An empty name stands for no broker, see `SourceQueue::broker`.
            if name.is_empty() || !is_free || !new.insert(name) {
                return Err(Refusal::BrokerChanged(name.to_owned()));
            }
            // Two partitions would copy the same messages.
            if !renamed.contains_key(name)
                && let Some(stream) = self.stream_that_reads(&instance.spec.name, name)
            {
                return Err(Refusal::BrokerInUse { broker: name.to_owned(), stream: stream.clone() });
            }
        }
        Ok(renamed)
    }

    /// A stream that copies from a broker.
    fn stream_that_reads(&self, instance: &Name, broker: &str) -> Option<&Name> {
        let mut streams = self.streams.values().filter(|stream| stream.spec.source.instance == *instance);
        let reads = |id| {
            let mut partitions = self.partitions_of(id);
            partitions.any(|(id, partition)| !partition.queue.phase.is_over() && partition.source_broker(id) == broker)
        };
        streams.find(|stream| reads(stream.id)).map(|stream| &stream.spec.name)
    }

    fn rename_in_partitions(&mut self, instance: &Name, renamed: &Renamed<'_>, entry: Entry) {
        let from_here = |source: &Name| source == instance;
        let ends: BTreeMap<StreamId, (bool, bool)> = self
            .streams
            .values()
            .map(|stream| {
                (stream.id, (from_here(&stream.spec.source.instance), from_here(&stream.spec.target.instance)))
            })
            .collect();
        let is_new = |broker: &str| !renamed.contains_key(broker) && renamed.values().any(|now| *now == broker);
        for (id, partition) in self.partitions.iter_mut() {
            let (is_source, is_target) = ends.get(&id.stream).copied().unwrap_or_default();
            let source = renamed.get(partition.source_broker(id)).copied().filter(|_| is_source);
            if is_source && is_new(partition.source_broker(id)) {
                partition.queue.broker = Some(String::new());
            }
            if let Some(source) = source {
                partition.queue.broker = Some(source.to_owned()).filter(|source| *source != id.source.broker);
                partition.queue.since = later(partition.queue.since, entry.at);
            }
            if let Some(overlap) = partition.extensions.overlap.as_mut().filter(|_| is_target) {
                Arc::make_mut(overlap).spans.iter_mut().for_each(|span| _ = rename(&mut span.queue, renamed));
            }
            let is_moved = is_target && rename(&mut partition.target, renamed);
            if is_moved || source.is_some() {
                partition.start_epoch();
            }
        }
    }
}

fn note(brokers: &mut BTreeMap<String, KnownBroker>, change: &BrokerChange) -> bool {
    let BrokerChange { name, before, after } = change;
    if brokers.get(name) != before.as_ref() {
        return false;
    }
    let Some(after) = after else {
        brokers.remove(name);
        return true;
    };
    let has_room = before.is_some() || brokers.len() < MAXIMUM_BROKERS;
    // Another store under the same name: a stranger, until an operator has the known broker forgotten.
    let is_same = before.as_ref().is_none_or(|before| before.marks.is_empty() || before.shares_store(after));
    // The same store under another name: a renamed broker, whose partitions have to follow.
    let is_renamed = brokers.iter().any(|(other, known)| other != name && known.shares_store(after));
    if !has_room || !is_same || is_renamed || after.marks.len() > MAXIMUM_STORE_MARKS {
        return false;
    }
    brokers.insert(name.clone(), after.clone());
    true
}

fn now(renamed: &Renamed<'_>, broker: String) -> String {
    renamed.get(broker.as_str()).map_or(broker, |now| (*now).to_owned())
}

/// Returns true if the queue's broker was renamed.
fn rename(queue: &mut QueueId, renamed: &Renamed<'_>) -> bool {
    let Some(now) = renamed.get(queue.broker.as_str()) else { return false };
    queue.broker = (*now).to_owned();
    true
}
