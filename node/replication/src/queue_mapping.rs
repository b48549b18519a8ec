//! Maps source queues to target queues.
//!
//! The rule is the same for every topic. Queues of both sides are sorted by (broker, queue number):
//! - when a stream is first discovered, source queue `i` is copied to target queue `i mod number of target queues`;
//! - a queue that appears later is copied to its counterpart if nothing else is: the target queue with its number, on
//!   the broker at the same position;
//! - the others that appear later are copied to the target queues that the fewest are copied to, the first ones first.
//!
//! With equal counts, queue `i` maps to queue `i`, also after both sides got more queues. With fewer target queues,
//! several source queues share one. With more, some target queues stay empty. In each case, all messages of a source
//! queue are in one target queue, in their order. A new target topic gets, on each target master, the source's queue
//! count divided by the number of masters, rounded up.
//!
//! Brokers deliver the queues of a topic with priorities by their numbers, so its queues keep them: [`map_by_number`].
//!
//! A stream that distributes messages by sharding key or round robin has a lane from each source queue to each target
//! queue instead. [`Share`](crate::transform::lane_filter) selects the messages of each lane.
//!
//! Pure. The target of an existing partition never changes: it is part of the committed state.

use std::collections::{BTreeMap, BTreeSet};

use causeway_core::command::NewPartition;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::source_queue::QueuePhase;
use causeway_core::stream::{MAXIMUM_LANES, QueueMapping};
use causeway_core::topic::{Endpoint, QueueId};

/// Maximum number of partitions of a stream with lanes. Each partition reads its source queue separately.
const MAXIMUM_PAIRS: usize = 1024;

/// Returns the partitions to add: one for each new source queue, none if the target has no queue. `in_use` has the
/// target queue of each partition whose source queue is not over.
#[must_use]
pub fn map_new<'a>(
    known: &BTreeSet<QueueId>,
    in_use: impl Iterator<Item = &'a QueueId>,
    source: &BTreeSet<QueueId>,
    target: &BTreeSet<QueueId>,
) -> Vec<NewPartition> {
    // Number of source queues that are copied to each target queue.
    let mut loads: BTreeMap<&QueueId, usize> = target.iter().map(|place| (place, 0)).collect();
    in_use.for_each(|place| add_to(&mut loads, place));
    let mut new: Vec<&QueueId> = source.iter().filter(|queue| !known.contains(*queue)).collect();
    let mut mapped: BTreeMap<&QueueId, &QueueId> = BTreeMap::new();
    if !known.is_empty() {
        let brokers: BTreeSet<&str> = known.iter().chain(source).map(|queue| queue.broker.as_str()).collect();
        let is_free = |place: &&QueueId| loads.get(*place) == Some(&0);
        let free_counterpart = |queue: &QueueId| counterpart(&brokers, queue, target).filter(is_free);
        mapped.extend(new.iter().filter_map(|queue| Some((*queue, free_counterpart(queue)?))));
    }
    mapped.values().for_each(|place| add_to(&mut loads, place));
    new.retain(|queue| !mapped.contains_key(*queue));
    for queue in new {
        let least = loads.iter().min_by_key(|(_, load)| **load).map(|(place, _)| *place);
        let Some(place) = least else { break };
        add_to(&mut loads, place);
        mapped.insert(queue, place);
    }
    let partition =
        |(source, target): (&QueueId, &QueueId)| NewPartition { source: source.clone(), target: target.clone() };
    mapped.into_iter().map(partition).collect()
}

fn add_to(loads: &mut BTreeMap<&QueueId, usize>, place: &QueueId) {
    if let Some(load) = loads.get_mut(place) {
        *load = load.saturating_add(1);
    }
}

/// Target queue with the same number, on the broker at the same position. `brokers` are those of the source.
fn counterpart<'a>(brokers: &BTreeSet<&str>, queue: &QueueId, target: &'a BTreeSet<QueueId>) -> Option<&'a QueueId> {
    let there: BTreeSet<&str> = target.iter().map(|place| place.broker.as_str()).collect();
    let position = brokers.iter().position(|broker| **broker == queue.broker)?;
    let broker = (*there.iter().nth(position)?).to_owned();
    target.get(&QueueId { broker, queue: queue.queue })
}

/// The same for a topic whose queues keep their numbers. The brokers of the source share those of the target in turn.
///
/// # Errors
/// A new source queue whose number no target queue has.
pub fn map_by_number(
    known: &BTreeSet<QueueId>,
    source: &BTreeSet<QueueId>,
    target: &BTreeSet<QueueId>,
) -> Result<Vec<NewPartition>, QueueId> {
    let brokers: BTreeSet<&str> = known.iter().chain(source).map(|queue| queue.broker.as_str()).collect();
    let new = source.iter().filter(|queue| !known.contains(*queue));
    new.map(|queue| {
        let places: Vec<&QueueId> = target.iter().filter(|place| place.queue == queue.queue).collect();
        let turn = brokers.iter().take_while(|broker| **broker != queue.broker).count();
        let place = turn.checked_rem(places.len()).and_then(|turn| places.get(turn)).ok_or_else(|| queue.clone())?;
        Ok(NewPartition { source: queue.clone(), target: (*place).clone() })
    })
    .collect()
}

/// The same for a stream with lanes: pairs each new source queue with every target queue. The first committed
/// partitions fix the set of target queues.
#[must_use]
pub fn scatter_new(
    known: &BTreeSet<QueueId>,
    source: &BTreeSet<QueueId>,
    target: &BTreeSet<QueueId>,
) -> Vec<NewPartition> {
    let new = source.iter().filter(|queue| !known.contains(*queue));
    let lanes = |queue: &QueueId| {
        let source = queue.clone();
        target.iter().map(move |target| NewPartition { source: source.clone(), target: target.clone() })
    };
    new.flat_map(lanes).collect()
}

/// Warns if a source queue that takes messages is copied into a queue that the target has closed or taken away.
/// `writable` are the write queues of the target topic. Brokers without any are away or drained, which partitions
/// report themselves.
pub fn closed_target<'a>(
    target: &Endpoint,
    partitions: impl Iterator<Item = (&'a PartitionId, &'a Partition)>,
    writable: &BTreeSet<QueueId>,
) -> Option<String> {
    let brokers: BTreeSet<&str> = writable.iter().map(|queue| queue.broker.as_str()).collect();
    let is_closed = |queue: &QueueId| brokers.contains(queue.broker.as_str()) && !writable.contains(queue);
    let takes_messages = |phase| matches!(phase, QueuePhase::Open | QueuePhase::Unreadable);
    let affected =
        partitions.filter(|(_, partition)| takes_messages(partition.queue.phase) && is_closed(&partition.target));
    let (id, partition) = affected.max_by_key(|(_, partition)| partition.target.queue)?;
    let (source, QueueId { broker, queue }) = (partition.source(id).queue_id(), &partition.target);
    Some(format!(
        "source queue {source} is copied into {broker}/{queue}, which is no write queue of the target any more: give \
         topic {} of {} at least {} read and write queues on {broker}, or take that source queue away first",
        target.topic,
        target.instance,
        queue.saturating_add(1)
    ))
}

/// Total number of queues of a new target topic, for this number of source queues.
#[must_use]
pub fn queues_wanted(mapping: QueueMapping, source_queues: usize) -> usize {
    match mapping {
        QueueMapping::SameQueue => source_queues,
        // Each master gets its share rounded up, so the total stays well below the limit.
        QueueMapping::ShardingKey | QueueMapping::RoundRobin => source_queues.min(MAXIMUM_LANES / 2),
    }
}

/// Number of partitions of a stream.
///
/// # Errors
/// The reason why the stream cannot have that many.
pub fn partition_count(
    mapping: QueueMapping,
    target: &Endpoint,
    source_queues: usize,
    target_queues: usize,
) -> Result<usize, String> {
    if mapping == QueueMapping::SameQueue {
        return Ok(source_queues);
    }
    let pairs = target_queues.saturating_mul(source_queues);
    if target_queues <= MAXIMUM_LANES && pairs <= MAXIMUM_PAIRS {
        return Ok(pairs);
    }
    Err(format!(
        "topic {} of instance {} has {target_queues} queues and the source {source_queues}: a stream scatters over at \
         most {MAXIMUM_LANES} queues and has at most {MAXIMUM_PAIRS} pairs of them; choose a target topic with fewer \
         queues, or the mapping same-queue",
        target.topic, target.instance
    ))
}

/// Number of queues of a new target topic on each of its masters; at least one.
#[must_use]
pub fn queues_per_master(source_queues: usize, target_masters: usize) -> u32 {
    let share = source_queues.div_ceil(target_masters.max(1)).max(1);
    u32::try_from(share).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use causeway_core::state::State;
    use causeway_test_support::replica::{Replica, name};
    use proptest::prelude::*;

    use super::*;

    fn queues(brokers: &[(&str, u32)]) -> BTreeSet<QueueId> {
        let of = |(broker, count): &(&str, u32)| {
            let broker = (*broker).to_owned();
            (0..*count).map(move |queue| QueueId { broker: broker.clone(), queue })
        };
        brokers.iter().flat_map(of).collect()
    }

    fn pairs(new: &[NewPartition]) -> Vec<String> {
        new.iter().map(|partition| format!("{}>{}", partition.source, partition.target)).collect()
    }

    #[test]
    fn a_closed_target_queue_is_named_while_its_source_queue_takes_messages() {
        let mut view = Replica::with_partitions(3).state;
        let target = Endpoint { instance: name("hohhot"), topic: "orders".into() };
        let broker = view.partitions.values().next().unwrap().target.broker.clone();
        let warning =
            |view: &State, writable: &[(&str, u32)]| closed_target(&target, view.partitions.iter(), &queues(writable));
        assert_eq!(warning(&view, &[(&broker, 3)]), None);
        assert_eq!(warning(&view, &[("other", 1)]), None, "its broker is away");
        assert!(warning(&view, &[(&broker, 1)]).unwrap().contains("orders of hohhot at least 3 read and write queues"));
        view.partitions.values_mut().last().unwrap().queue.phase = QueuePhase::Closed;
        assert_eq!(warning(&view, &[(&broker, 2)]), None, "both sides take the queue away");
    }

    #[test]
    fn equal_counts_are_the_identity_also_across_brokers() {
        let none = BTreeSet::new();
        let same = map_new(&none, none.iter(), &queues(&[("a", 2), ("b", 2)]), &queues(&[("a", 2), ("b", 2)]));
        assert_eq!(pairs(&same), ["a/0>a/0", "a/1>a/1", "b/0>b/0", "b/1>b/1"]);
        let folded = map_new(&none, none.iter(), &queues(&[("a", 2), ("b", 2)]), &queues(&[("x", 4)]));
        assert_eq!(pairs(&folded), ["a/0>x/0", "a/1>x/1", "b/0>x/2", "b/1>x/3"]);
    }

    #[test]
    fn fewer_target_queues_are_shared_and_no_target_queue_maps_nothing() {
        let none = BTreeSet::new();
        let shared = map_new(&none, none.iter(), &queues(&[("a", 3)]), &queues(&[("x", 2)]));
        assert_eq!(pairs(&shared), ["a/0>x/0", "a/1>x/1", "a/2>x/0"]);
        assert!(map_new(&none, none.iter(), &queues(&[("a", 3)]), &none).is_empty());
    }

    #[test]
    fn queues_with_priorities_keep_their_numbers_or_are_refused() {
        let map = |source: &[(&str, u32)], target: &[(&str, u32)]| {
            let mapped = map_by_number(&BTreeSet::new(), &queues(source), &queues(target));
            mapped.map(|new| pairs(&new)).map_err(|queue| queue.to_string())
        };
        let same = Ok(["a/0>x/0", "a/1>x/1", "b/0>y/0", "b/1>y/1"].map(str::to_owned).to_vec());
        assert_eq!(map(&[("a", 2), ("b", 2)], &[("x", 2), ("y", 2)]), same);
        assert_eq!(map(&[("a", 2), ("b", 2)], &[("x", 4), ("y", 3)]), same);
        let one = Ok(["a/0>x/0", "a/1>x/1", "b/0>x/0", "b/1>x/1"].map(str::to_owned).to_vec());
        assert_eq!(map(&[("a", 2), ("b", 2)], &[("x", 4)]), one);
        assert_eq!(map(&[("a", 3)], &[("x", 2), ("y", 2)]), Err("a/2".to_owned()));
        let later = map_by_number(&queues(&[("a", 2)]), &queues(&[("a", 2), ("b", 1)]), &queues(&[("x", 2), ("y", 2)]));
        assert_eq!(later.map(|new| pairs(&new)), Ok(vec!["b/0>y/0".to_owned()]));
    }

    #[test]
    fn a_stream_that_scatters_maps_every_new_queue_to_every_target_queue() {
        let new = scatter_new(&queues(&[("a", 1)]), &queues(&[("a", 2), ("b", 1)]), &queues(&[("x", 2)]));
        assert_eq!(pairs(&new), ["a/1>x/0", "a/1>x/1", "b/0>x/0", "b/0>x/1"]);
    }

    #[test]
    fn a_stream_that_scatters_has_a_bounded_number_of_partitions() {
        let target =
            Endpoint { instance: causeway_core::name::Name::new("hohhot").unwrap(), topic: "orders".to_owned() };
        let count = |mapping, from, to| partition_count(mapping, &target, from, to);
        assert_eq!(count(QueueMapping::SameQueue, 5000, 3), Ok(5000));
        assert_eq!(count(QueueMapping::RoundRobin, 16, 64), Ok(1024));
        for (from, to) in [(1, 65), (17, 64)] {
            let why = count(QueueMapping::ShardingKey, from, to).unwrap_err();
            assert!(
                why.starts_with(&format!("topic orders of instance hohhot has {to} queues and the source {from}")),
                "{why}"
            );
        }
        assert_eq!([QueueMapping::SameQueue, QueueMapping::RoundRobin].map(|how| queues_wanted(how, 100)), [100, 32]);
    }

    /// Maps new queues of brokers with these numbers of queues, known and now. The target has queues in use, and all.
    fn later(
        known: &[(&str, u32)],
        source: &[(&str, u32)],
        in_use: &[(&str, u32)],
        target: &[(&str, u32)],
    ) -> Vec<String> {
        pairs(&map_new(&queues(known), queues(in_use).iter(), &queues(source), &queues(target)))
    }

    #[test]
    fn new_queues_use_the_new_ones_at_the_target() {
        let (four, six) = ([("a", 4), ("b", 4)], [("a", 6), ("b", 6)]);
        assert_eq!(later(&four, &six, &four, &six), ["a/4>a/4", "a/5>a/5", "b/4>b/4", "b/5>b/5"]);
        let named_otherwise = later(&four, &six, &[("x", 4), ("y", 4)], &[("x", 6), ("y", 6)]);
        assert_eq!(named_otherwise, ["a/4>x/4", "a/5>x/5", "b/4>y/4", "b/5>y/5"]);
        let spread = later(&[("a", 8)], &[("a", 12)], &[("x", 4), ("y", 4)], &[("x", 6), ("y", 6)]);
        assert_eq!(spread, ["a/8>x/4", "a/9>x/5", "a/10>y/4", "a/11>y/5"]);
        let one_left =
            later(&[("a", 1), ("b", 1)], &[("a", 3), ("b", 2)], &[("x", 1), ("y", 1)], &[("x", 2), ("y", 2)]);
        assert_eq!(one_left, ["a/1>x/1", "a/2>x/0", "b/1>y/1"], "none takes the counterpart of another one");
    }

    #[test]
    fn new_queues_without_a_counterpart_use_the_queues_that_the_fewest_use() {
        assert_eq!(later(&[("b", 2)], &[("a", 1), ("b", 3)], &[("x", 2)], &[("x", 4)]), ["a/0>x/2", "b/2>x/3"]);
        let (four, six) = ([("a", 4), ("b", 4)], [("a", 6), ("b", 6)]);
        assert_eq!(later(&four, &six, &four, &four), ["a/4>a/0", "a/5>a/1", "b/4>a/2", "b/5>a/3"]);
        let replaced = later(&[("a", 2), ("b", 2)], &[("a", 2), ("c", 2)], &[("a", 2)], &[("a", 2), ("b", 2)]);
        assert_eq!(replaced, ["c/0>b/0", "c/1>b/1"], "the queues of b are retired");
    }

    #[test]
    fn a_new_topic_has_at_least_the_sources_queues() {
        assert_eq!(
            [(8, 1), (8, 2), (9, 2), (1, 3), (0, 0)].map(|(queues, masters)| queues_per_master(queues, masters)),
            [8, 4, 5, 1, 1]
        );
    }

    fn some_queues() -> impl Strategy<Value = BTreeSet<QueueId>> {
        let queue = (0_u8..4, 0_u32..12).prop_map(|(broker, queue)| QueueId { broker: format!("b{broker}"), queue });
        proptest::collection::btree_set(queue, 0..30)
    }

    proptest! {
        #[test]
        fn every_source_queue_has_exactly_one_target_queue_and_keeps_it(
            rounds in proptest::collection::vec(some_queues(), 1..6),
            target in some_queues(),
        ) {
            prop_assume!(!target.is_empty());
            let mut mapped: BTreeMap<QueueId, QueueId> = BTreeMap::new();
            let mut source = BTreeSet::new();
            for round in rounds {
                source.extend(round);
                let known = mapped.keys().cloned().collect();
                for partition in map_new(&known, mapped.values(), &source, &target) {
                    prop_assert!(target.contains(&partition.target));
                    prop_assert_eq!(mapped.insert(partition.source, partition.target), None, "a known queue moved");
                }
                prop_assert_eq!(mapped.keys().cloned().collect::<BTreeSet<_>>(), source.clone());
            }
            // Evenly spread: no target queue takes two source queues more than another.
            let loads: Vec<usize> = target.iter().map(|queue| mapped.values().filter(|to| *to == queue).count()).collect();
            prop_assert!(loads.iter().max().unwrap() - loads.iter().min().unwrap() <= 1);
        }
    }
}
