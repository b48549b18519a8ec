//! What a link remembers about target queues that several partitions copy into.
//!
//! A master that was retired returns no offsets any more. A group that lags in another source queue has yet to pass its
//! copies at the target, and may do so if it had consumed them. Only this node knows that, until it stops.

use std::collections::{BTreeMap, BTreeSet};

use causeway_core::ids::Incarnation;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::source_queue::QueuePhase;
use causeway_core::state::State;
use causeway_replication::recover::offset_map::OffsetMap;
use causeway_replication::recover::shared_queue::SharedQueue;
use causeway_replication::rocketmq::TargetQueue;
use causeway_rocketmq::Client;
use futures::StreamExt as _;

use crate::offsets::groups::{Comparison, TargetOffsets, TopicQueue};

/// Number of queues read concurrently.
const CONCURRENCY: usize = 16;

#[derive(Debug, Default)]
pub(super) struct SharedQueues {
    /// Last known source offsets, by group and partition.
    consumed: BTreeMap<(String, PartitionId), (Incarnation, i64)>,
    read: BTreeMap<TopicQueue, SharedQueue>,
    /// Offset of each selected group in each queue, as last compared.
    places: BTreeMap<TopicQueue, BTreeMap<String, i64>>,
}

/// Offsets of groups in shared queues.
fn shared(comparison: &Comparison) -> impl Iterator<Item = (&String, &TargetOffsets)> {
    let all = comparison.groups.iter().flat_map(|(at, look)| look.standings.iter().map(|offsets| (&at.group, offsets)));
    all.filter(|(_, offsets)| offsets.consumed.len() > 1 || !offsets.retired.is_empty())
}

impl SharedQueues {
    /// Takes a comparison into account.
    pub(super) fn note(&mut self, view: &State, comparison: &Comparison) {
        if comparison.is_complete() {
            let groups: BTreeSet<&String> = comparison.groups.keys().map(|place| &place.group).collect();
            let is_retired = |partition: &Partition| matches!(partition.queue.phase, QueuePhase::Retired(_));
            self.consumed
                .retain(|(group, id), _| groups.contains(group) && view.partitions.get(id).is_some_and(is_retired));
        }
        for (group, offsets) in shared(comparison) {
            self.consumed.extend(offsets.consumed.iter().filter_map(|(id, offset)| {
                Some(((group.clone(), id.clone()), (view.partitions.get(id)?.source_incarnation, *offset)))
            }));
        }
    }

    /// Retired partitions of a queue whose copies the group had all consumed, with its last source offsets.
    pub(super) fn retired(&self, view: &State, group: &str, offsets: &TargetOffsets) -> Vec<(OffsetMap, i64)> {
        let consumed = |id: &PartitionId| {
            let partition = view.partitions.get(id)?;
            let offset = self.last_offset(group, id, partition)?;
            Some((OffsetMap::new(view.cluster.unwrap_or_default(), id, partition), offset))
        };
        offsets.retired.iter().filter_map(consumed).collect()
    }

    /// The other retired partitions with copies ahead of the group. Only the target still has their messages.
    pub(super) fn unconsumed(&self, view: &State, group: &str, offsets: &TargetOffsets) -> Vec<OffsetMap> {
        let unconsumed = |id: &PartitionId| {
            let partition = view.partitions.get(id).filter(|partition| !partition.queue.is_replaced())?;
            let is_ahead = offsets.found? <= partition.checkpoint.as_ref()?.last_copy?.target_offset;
            (is_ahead && self.last_offset(group, id, partition).is_none())
                .then(|| OffsetMap::new(view.cluster.unwrap_or_default(), id, partition))
        };
        offsets.retired.iter().filter_map(unconsumed).collect()
    }

    /// None unless the group had consumed all copied messages of the partition.
    fn last_offset(&self, group: &str, id: &PartitionId, partition: &Partition) -> Option<i64> {
        let (incarnation, offset) = *self.consumed.get(&(group.to_owned(), id.clone()))?;
        let is_through = partition.checkpoint.as_ref()?.last_copy?.source_offset < offset;
        (is_through && partition.source_incarnation == incarnation).then_some(offset)
    }

    /// See [`SharedQueue::skip`].
    pub(super) fn skip(&self, place: &TopicQueue, consumed: &[(&OffsetMap, i64)], from: i64) -> i64 {
        self.read.get(place).map_or(from, |queue| queue.skip(consumed, from))
    }

    /// Reads ahead of the selected groups. Can be cancelled at any point.
    pub(super) async fn read_ahead(
        &mut self,
        view: &State,
        target: &Client,
        comparison: &Comparison,
        selects: impl Fn(&str) -> bool,
    ) {
        let mut wanted = BTreeMap::new();
        if comparison.only.is_none() {
            self.places.clear();
        }
        for (group, offsets) in shared(comparison).filter(|(group, _)| selects(group)) {
            wanted.entry(&offsets.place).or_insert(offsets);
            self.places
                .entry(offsets.place.clone())
                .or_default()
                .insert(group.clone(), offsets.found.unwrap_or(offsets.clear));
            self.read.entry(offsets.place.clone()).or_default();
        }
        if comparison.is_complete() {
            self.read.retain(|place, _| wanted.contains_key(place));
        }
        let mut reads = Vec::new();
        for (place, read) in &mut self.read {
            let Some(offsets) = wanted.get(place) else { continue };
            let Some(&from) = self.places.get(place).and_then(|groups| groups.values().min()) else { continue };
            let ids = offsets.consumed.iter().map(|(id, _)| id).chain(&offsets.retired);
            let partitions = ids.filter_map(|id| view.partitions.get_key_value(id));
            let ends = partitions.clone().filter_map(|(_, partition)| Some(partition.checkpoint.as_ref()?.target_next));
            let end = ends.max().unwrap_or(from);
            let cluster = view.cluster.unwrap_or_default();
            let maps: Vec<_> = partitions.map(|(id, partition)| OffsetMap::new(cluster, id, partition)).collect();
            let queue = TargetQueue { client: target.clone(), queue: place.queue() };
            // After a failure groups read for themselves, and report it.
            reads.push(async move { _ = read.read_ahead(&maps, &queue, from..end).await });
        }
        futures::stream::iter(reads).buffer_unordered(CONCURRENCY).count().await;
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::checkpoint::LastCopy;
    use causeway_core::link::GroupTopic;
    use causeway_test_support::two_streams::{partition_at, two_streams};

    use super::*;
    use crate::offsets::groups::GroupLook;
    use crate::offsets::written::tests::standing;

    #[test]
    fn a_group_passes_the_copies_of_a_retired_master_only_if_it_had_consumed_them() {
        let mut view = two_streams();
        let ids: Vec<PartitionId> = view.partitions.keys().take(2).cloned().collect();
        let mut partition = partition_at(10);
        partition.checkpoint.as_mut().unwrap().last_copy = Some(LastCopy { source_offset: 9, target_offset: 30 });
        partition.queue.phase = QueuePhase::Retired(None);
        view.partitions.insert(ids[1].clone(), partition);
        let after = TargetOffsets { retired: vec![ids[1].clone()], ..standing(&ids[0], Some(4), 40) };
        let passed = |last: i64| {
            let consumed = vec![(ids[0].clone(), 2), (ids[1].clone(), last)];
            let mut queues = SharedQueues::default();
            for offsets in [TargetOffsets { consumed, ..standing(&ids[0], Some(4), 4) }, after.clone(), after.clone()] {
                let place = GroupTopic { group: "billing".to_owned(), topic: "orders".to_owned() };
                let look = GroupLook { standings: vec![offsets], ..GroupLook::default() };
                queues.note(&view, &Comparison { groups: [(place, look)].into(), ..Comparison::default() });
            }
            ["billing", "shipping"].map(|group| {
                let passed = queues.retired(&view, group, &after).len();
                assert_eq!(queues.unconsumed(&view, group, &after).len(), 1 - passed);
                passed
            })
        };
        assert_eq!([passed(10), passed(9)], [[1, 0], [0, 0]]);
    }
}
