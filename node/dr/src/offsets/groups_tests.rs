//! Offsets of groups in target queues that several source queues share.

use causeway_core::checkpoint::LastCopy;
use causeway_core::ids::StreamId;
use causeway_test_support::replica::queue;
use causeway_test_support::two_streams::partition_at;

use super::*;

/// Offsets of a group in a queue that several others are copied into. For each of them: source and target offset of
/// the last copy, the consumed offset, and its translation.
fn standing(parts: &[((i64, i64), i64, Option<i64>)]) -> TargetOffsets {
    standing_beside(parts, None, 0)
}

/// The same with an offset at the target, and the end of the copies of retired queues.
fn standing_beside(parts: &[((i64, i64), i64, Option<i64>)], present: Option<i64>, retired: i64) -> TargetOffsets {
    let place = TopicQueue { topic: "orders".to_owned(), queue: queue(0) };
    let known = parts.iter().zip(0..).map(|(((source_offset, target_offset), consumed, at), number)| {
        let mut partition = partition_at(*source_offset);
        let checkpoint = partition.checkpoint.as_mut().unwrap();
        checkpoint.last_copy = Some(LastCopy { source_offset: *source_offset, target_offset: *target_offset });
        checkpoint.target_next = target_offset + 1;
        let id = PartitionId { stream: StreamId(3), source: queue(number).into() };
        (id, partition, *consumed, BTreeMap::from([(*consumed, Ok(*at))]))
    });
    let known: Vec<_> = known.collect();
    let found: Found = known.iter().map(|(id, .., at)| (id.clone(), at.clone())).collect();
    let parts: Vec<Part<'_>> = known
        .iter()
        .map(|(id, partition, ..)| Part { topic: "orders", source: place.clone(), id, partition })
        .collect();
    let consumed: Vec<_> = parts.iter().zip(&known).map(|(part, (_, _, consumed, _))| (part, *consumed)).collect();
    let mut look = GroupLook::default();
    let present = present.map(|offset| Offsets::from([(place.clone(), offset)]));
    let retired = Retired { end: retired, ..Retired::default() };
    stand(&mut look, (&place, &retired), &consumed, present.as_ref(), (&found, Ok(0..0)));
    look.standings.remove(0)
}

#[test]
fn a_group_does_not_go_back_over_the_copies_of_a_retired_queue() {
    let through = [((5, 7), 6, Some(8))];
    let wanted = |parts: &[_], present| standing_beside(parts, present, 100).wanted;
    assert_eq!([Some(100), Some(60), Some(130), None].map(|present| wanted(&through, present)), [100, 60, 100, 8]);
    assert_eq!(wanted(&[((5, 7), 3, Some(4))], Some(100)), 4, "it was reset at the source");
}

#[test]
fn a_group_at_a_message_that_it_has_yet_to_consume_is_not_compared_again() {
    let is_settled = |(found, unconsumed)| {
        TargetOffsets { found: Some(found), unconsumed, ..standing(&[((5, 7), 6, Some(8))]) }.is_settled()
    };
    assert_eq!([(8, None), (8, Some(9)), (3, Some(3))].map(is_settled), [true; 3]);
    assert_eq!([(3, None), (2, Some(3)), (8, Some(3)), (9, Some(9))].map(is_settled), [false; 4]);
}

#[test]
fn a_queue_that_is_long_consumed_does_not_keep_a_group_back() {
    let of = |parts: &[_]| {
        let TargetOffsets { clear, wanted, reached, .. } = standing(parts);
        [clear, wanted, reached]
    };
    assert_eq!(of(&[((5, 7), 6, Some(8))]), [8, 8, 8], "alone, to its end");
    assert_eq!(of(&[((5, 7), 6, None), ((90, 99), 91, None)]), [8, 100, 100], "to both ends");
    assert_eq!(of(&[((5, 7), 6, None), ((90, 99), 60, Some(70))]), [8, 70, 70]);
    assert_eq!(of(&[((5, 7), 3, Some(4)), ((90, 99), 60, Some(70))]), [4, 4, 70], "what it repeats shows");
}
