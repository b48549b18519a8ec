use bytes::Bytes;
use causeway_core::ids::{Epoch, InstanceIdentity, StreamId};
use causeway_core::provenance::ProvenanceWriter;
use causeway_core::rules::Activation;
use causeway_test_support::replica::queue as source;
use causeway_test_support::two_streams::partition_at;

use super::*;
use crate::memory::{MemoryQueue, Message, message};

/// A target queue with copies of these source offsets, each accounting for the records skipped before it. `None`
/// stands for a message of another producer.
fn target(copies: impl IntoIterator<Item = Option<i64>>) -> (MemoryQueue, OffsetMap, Checkpoint) {
    target_from(0, copies)
}

/// The same for a partition that began at a source offset.
fn target_from(began: i64, copies: impl IntoIterator<Item = Option<i64>>) -> (MemoryQueue, OffsetMap, Checkpoint) {
    let copies: Vec<Option<i64>> = copies.into_iter().collect();
    let is_ordered = copies.iter().flatten().is_sorted();
    let (id, queue) = (PartitionId { stream: StreamId(3), source: source(0).into() }, MemoryQueue::default());
    let mut partition = partition_at(0);
    partition.activations = vec![Activation { version: Default::default(), from: began }];
    let places = OffsetMap::of_link(ClusterId(1), &id, &partition);
    let own = &places.own;
    let (mut next, mut last_copy) = (began, None);
    for (target_offset, copy) in (0_i64..).zip(copies) {
        let Some(offset) = copy else {
            queue.append_all([message(7)]);
            continue;
        };
        let (broker, queue_id) = (&own.source.broker, own.source.queue);
        let stamp =
            ProvenanceWriter::new(own.stream, Epoch(1), InstanceIdentity(1), broker, "t", queue_id, own.incarnation);
        let mut value = Vec::new();
        // A repeated copy accounts only for itself, as does a copy after a loss.
        let accounts_from = if is_ordered { next.min(offset) } else { offset };
        stamp.write(&mut value, &[], accounts_from..=offset, 7);
        let properties = Bytes::from([b"CAUSEWAY\x01", &value[..], b"\x02"].concat());
        queue.append_all([Message { properties, ..Message::default() }]);
        next = offset + 1;
        last_copy = Some(LastCopy { source_offset: offset, target_offset });
    }
    let target_next = i64::try_from(queue.records().len()).unwrap();
    let source_next = next + 5;
    let checkpoint = Checkpoint { source_next, target_next, last_copy, ..partition.checkpoint.unwrap() };
    (queue, places, checkpoint)
}

/// Reference definition: the first copy of the offset or a later one; if there is none, the offset after the last
/// copy.
fn defined(copies: &[Option<i64>], offset: i64) -> i64 {
    let place = copies.iter().position(|copy| copy.is_some_and(|copy| copy >= offset));
    let behind = || copies.iter().rposition(Option::is_some).unwrap() + 1;
    i64::try_from(place.unwrap_or_else(behind)).unwrap()
}

#[tokio::test]
async fn every_offset_has_the_place_that_the_definition_says() {
    let plain: Vec<Option<i64>> = (0..500).map(Some).collect();
    let half: Vec<Option<i64>> = (0..500).map(|offset| Some(offset * 2 + 1)).collect();
    let shared: Vec<Option<i64>> = (0..900).map(|place| (place % 3 == 0).then_some(place / 3)).collect();
    let uneven: Vec<Option<i64>> = (0..300).chain((300..600).map(|offset| offset * 40)).map(Some).collect();
    let foreign: Vec<Option<i64>> = (0..100).map(Some).chain(vec![None; 700]).chain((100..110).map(Some)).collect();
    for copies in [plain, half, shared, uneven, foreign] {
        let (queue, mut places, checkpoint) = target(copies.clone());
        for offset in 0..checkpoint.source_next {
            if copies.len() == 600 && offset > 400 && offset % 37 != 0 {
                continue;
            }
            let found = places.of(&queue, &checkpoint, offset).await.unwrap();
            assert_eq!(found.unwrap(), defined(&copies, offset), "{offset}");
        }
    }
}

#[tokio::test]
async fn copies_behind_a_long_pause_are_found_in_a_shared_queue() {
    let shared = (0..2_000).map(|place| (place % 5 == 0).then_some(100 + place / 5));
    let copies: Vec<Option<i64>> = (0..100).map(Some).chain(vec![None; 20_000]).chain(shared).collect();
    let (queue, mut places, checkpoint) = target(copies.clone());
    for offset in [100, 101, 300, 480] {
        assert_eq!(places.of(&queue, &checkpoint, offset).await, Ok(Some(defined(&copies, offset))), "{offset}");
    }
}

#[tokio::test]
async fn the_first_copy_is_found_behind_a_large_backlog_from_before_a_switchover() {
    let (queue, mut places, checkpoint) = target_from(60_000, (0..130_000).map(|at| (at >= 100_000).then_some(at)));
    places.has_adopted = Some(false);
    for offset in [0, 59_999, 60_000, 99_000, 99_999] {
        let reads = queue.reads();
        assert_eq!(places.of(&queue, &checkpoint, offset).await, Ok(Some(100_000)), "{offset}");
        assert_eq!(places.end_of_copies_before(&queue, &checkpoint, offset).await, Ok(None), "{offset}");
        assert_eq!(places.passed(&queue, &checkpoint, offset).await, Ok(60_000), "{offset}");
        assert!(queue.reads() - reads < 50, "{} reads for {offset}", queue.reads() - reads);
    }
}

#[tokio::test]
async fn a_large_backlog_between_two_switchovers_is_jumped_over_in_both_directions() {
    let (queue, mut places, checkpoint) = target((0..60_000).map(|at| (!(9_000..50_000).contains(&at)).then_some(at)));
    for offset in [9_000, 20_000, 49_999] {
        assert_eq!(places.of(&queue, &checkpoint, offset).await, Ok(Some(50_000)));
        assert_eq!(places.end_of_copies_before(&queue, &checkpoint, offset).await, Ok(Some(9_000)));
        assert_eq!(places.passed(&queue, &checkpoint, offset).await, Ok(9_000));
    }
}

#[tokio::test]
async fn no_copy_is_overlooked_between_long_rows_of_other_messages() {
    let is_copy = |at: &i64| [300, 777, 1_400].contains(at) || (1_000..1_050).contains(at) || *at >= 2_000;
    let copies = Vec::from_iter((0..2_010).map(|at| Some(at).filter(is_copy)));
    let (queue, mut places, checkpoint) = target_from(100, copies.clone());
    for offset in 0..checkpoint.source_next {
        assert_eq!(places.of(&queue, &checkpoint, offset).await, Ok(Some(defined(&copies, offset))), "{offset}");
        let end = copies.iter().flatten().rfind(|at| **at < offset).map(|at| at + 1);
        assert_eq!(places.end_of_copies_before(&queue, &checkpoint, offset).await, Ok(end), "{offset}");
        let next = copies.iter().flatten().copied().find(|at| *at >= offset).unwrap_or(checkpoint.source_next);
        assert_eq!(places.first_unconsumed(&queue, &checkpoint, offset).await, Ok(next), "{offset}");
    }
}

#[tokio::test]
async fn without_a_filter_one_record_is_read_and_an_answer_is_remembered() {
    let (queue, mut places, checkpoint) = target((0..100_000).map(Some));
    let reads = queue.reads();
    for _ in 0..3 {
        assert_eq!(places.of(&queue, &checkpoint, 777).await, Ok(Some(777)));
    }
    assert_eq!(queue.reads() - reads, 1);
    places.keep_only(&BTreeSet::from([5]));
    assert_eq!(places.of(&queue, &checkpoint, 777).await, Ok(Some(777)));
    assert_eq!(queue.reads() - reads, 2);
}

#[tokio::test]
async fn what_is_not_durable_or_was_removed_bounds_the_place() {
    let (queue, mut places, mut checkpoint) = target((0..200).map(Some));
    checkpoint.last_copy = Some(LastCopy { source_offset: 99, target_offset: 99 });
    (checkpoint.source_next, checkpoint.target_next) = (100, 100);
    assert_eq!(places.of(&queue, &checkpoint, 150).await, Ok(Some(100)), "the rest may still be lost");
    queue.retain_from(50);
    assert_eq!(places.of(&queue, &checkpoint, 20).await, Ok(Some(50)));
    assert_eq!(places.of(&queue, &checkpoint, 60).await, Ok(Some(60)));
}

#[tokio::test]
async fn what_was_copied_before_an_offset_is_known_the_other_way_round() {
    let shared = (0..900).map(|place| (place % 3 == 0).then_some(place / 3));
    let disorder = [0, 1, 2, 7, 8, 3, 4, 5, 6, 7, 8, 9].map(Some);
    for copies in [(0..300).map(Some).collect(), shared.collect::<Vec<_>>(), disorder.to_vec()] {
        let is_whole = copies.iter().flatten().is_sorted();
        let (queue, mut places, checkpoint) = target(copies.clone());
        places.target.1 = u64::from(!is_whole);
        for consumed in 0..=copies.len() {
            let passed = places.passed(&queue, &checkpoint, i64::try_from(consumed).unwrap()).await.unwrap();
            let (before, left) = copies.split_at(consumed);
            let before: BTreeSet<i64> = before.iter().flatten().copied().collect();
            let lost = left.iter().flatten().find(|source| **source < passed && !before.contains(source));
            assert_eq!(lost, None, "{passed} at {consumed}");
            if is_whole && left.iter().any(Option::is_some) {
                assert_eq!(passed, before.last().map_or(0, |last| last + 1), "{consumed}");
            }
        }
    }
}

#[tokio::test]
async fn what_retention_removed_does_not_count_as_consumed() {
    let (queue, mut places, checkpoint) = target((0..100).map(Some));
    queue.retain_from(50);
    assert_eq!(places.passed(&queue, &checkpoint, 49).await, Ok(0));
    assert_eq!(places.passed(&queue, &checkpoint, 50).await, Ok(50));
}

#[tokio::test]
async fn where_copies_stand_in_disorder_an_offset_has_a_proved_place_or_none() {
    for copies in [
        vec![0, 1, 2, 7, 8, 3, 4, 5, 6, 7, 8, 9],
        (0..10).chain([3, 4, 10, 11]).collect(),
        (0..300).chain(100..200).chain(300..320).collect(),
    ] {
        let (queue, mut places, checkpoint) = target(copies.iter().copied().map(Some));
        let end = copies.iter().max().unwrap() + 1;
        for offset in 0..end {
            let Ok(place) = places.of(&queue, &checkpoint, offset).await else { continue };
            let left: BTreeSet<i64> = copies[usize::try_from(place.unwrap()).unwrap()..].iter().copied().collect();
            assert!((offset..end).all(|wanted| left.contains(&wanted)), "{offset} is at {place:?}");
        }
    }
}

#[tokio::test]
async fn a_group_is_put_forward_over_what_it_consumed_and_over_nothing_else() {
    let copies = (0..40).map(Some).chain([None]).chain((40..3_000).map(Some));
    let (queue, places, _) = target(copies);
    let advance = async |consumed: i64, from: i64, to: i64, row: Range<i64>| {
        let reach = Reach { from, to, clear: to, row, passed: &(0..0) };
        OffsetMap::advance(&[(&places, consumed)], &queue, reach).await.unwrap()
    };
    assert_eq!(advance(30, 10, 30, 0..0).await, Advance::To(30));
    assert_eq!(advance(25, 10, 30, 0..0).await, Advance::To(25), "a wrong place is not believed");
    assert_eq!(advance(100, 10, 101, 0..0).await, Advance::Others(40));
    assert_eq!(advance(100, 41, 101, 0..0).await, Advance::To(101));
    assert_eq!(advance(3_000, 41, 3_001, 0..0).await, Advance::To(41 + LONGEST_WALK), "the rest at the next look");
    let reads = queue.reads();
    assert_eq!(advance(3_000, 41, 3_001, 41..3_001).await, Advance::To(3_001));
    assert_eq!(queue.reads(), reads, "what this node copied itself is not read again");
    // Messages produced there are skipped if the group has consumed their copies. A later copy stops the group.
    let reach = |passed| Reach { from: 30, to: 90, clear: 30, row: 0..3_001, passed };
    let walk = async |passed| OffsetMap::advance(&[(&places, 60)], &queue, reach(passed)).await.unwrap();
    assert_eq!([walk(&(0..41)).await, walk(&(0..40)).await], [Advance::To(61), Advance::Others(40)]);
    queue.retain_from(50);
    assert_eq!(advance(60, 10, 61, 0..0).await, Advance::To(61));
}

#[tokio::test]
async fn copies_from_before_a_restart_are_passed_unless_the_group_still_needs_their_originals() {
    let (queue, mut places, _) = target((0..100).map(Some).chain([None]));
    places.own.incarnation = places.own.incarnation.next();
    for (began, offset, expected) in [
        (0, 10, Advance::Others(100)),
        (80, 20, Advance::To(20)),
        (80, 80, Advance::To(80)),
        (80, 81, Advance::Others(100)),
    ] {
        places.began = Some(began);
        let reach = Reach { from: 10, to: 110, clear: 110, row: 0..0, passed: &(0..0) };
        assert_eq!(OffsetMap::advance(&[(&places, offset)], &queue, reach).await, Ok(expected));
    }
}

#[tokio::test]
async fn expired_copies_and_the_copies_of_expired_originals_are_exact() {
    let copies = || [None; 10].into_iter().chain((50..1_000).map(Some)).chain([None; 10]);
    for (minimum, expired) in [(5, 0), (10, 0), (11, 1), (622, 612), (960, 950), (970, 950)] {
        let (queue, mut places, checkpoint) = target_from(50, copies());
        let of_originals = places.clone().copies_of_earlier(&queue, &checkpoint, 0, 50 + expired).await.unwrap();
        assert!(of_originals.eq(10..10 + expired), "{expired}");
        queue.retain_from(usize::try_from(minimum).unwrap());
        assert_eq!(places.copied_before(&queue, &checkpoint, minimum).await, Ok(50..50 + expired));
        places.of(&queue, &checkpoint, 100).await.unwrap();
        assert_eq!(places.has_found_copy(100), expired <= 50);
    }
}
