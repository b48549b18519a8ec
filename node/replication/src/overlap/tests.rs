use std::collections::BTreeMap;

use causeway_test_support::replica::queue;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::from_master;
use super::matching::{Expired, Matching, Scan, identity};
use crate::memory::{MemoryQueue, Message, message};

fn filled(numbers: impl IntoIterator<Item = u64>) -> MemoryQueue {
    let queue = MemoryQueue::default();
    queue.append_all(numbers.into_iter().map(message));
    queue
}

fn with_keys(numbers: &[u64]) -> MemoryQueue {
    let queue = MemoryQueue::default();
    let keyed = |number: &u64| Message { properties: format!("UNIQ_KEY\x01{number}\x02").into(), ..message(*number) };
    queue.append_all(numbers.iter().map(keyed));
    queue
}

async fn opened(primary: &MemoryQueue, standby: &[MemoryQueue]) -> Matching<MemoryQueue> {
    let mut scans = vec![Scan::open(true, primary.clone(), queue(0)).await.unwrap()];
    for (number, one) in (0..).zip(standby) {
        scans.push(Scan::open(false, one.clone(), queue(number)).await.unwrap());
    }
    Matching::new(scans, true)
}

/// Starts and ends of the held ranges of a side's first queue.
fn held(matching: &Matching<MemoryQueue>, is_primary: bool) -> Vec<(i64, i64)> {
    let (ranges, _) = matching.scan(is_primary, &queue(0)).unwrap().held.longest_from(0);
    ranges.into_iter().map(|range| (range.start, range.end)).collect()
}

#[tokio::test]
async fn long_queues_are_compared_with_few_reads_and_a_hole_in_them_is_found() {
    let (primary, standby) = (filled((0..200_000).filter(|number| *number != 77_777)), filled(0..199_990));
    let mut matching = opened(&primary, std::slice::from_ref(&standby)).await;
    matching.run().await.unwrap();
    assert_eq!(held(&matching, true), [(0, 199_989)]);
    assert_eq!(held(&matching, false), [(0, 77_777), (77_778, 199_990)]);
    assert!(primary.reads() < 100, "{}", primary.reads());
}

#[tokio::test]
async fn an_empty_standby_needs_no_pass_over_the_primary() {
    let primary = filled(0..5_000);
    let mut matching = opened(&primary, &[filled([])]).await;
    matching.run().await.unwrap();
    assert_eq!((held(&matching, true), primary.reads()), (Vec::new(), 2));
}

#[tokio::test]
async fn equal_messages_count_one_by_one() {
    let mut matching = opened(&filled([1, 1, 1, 2]), &[filled([1, 1])]).await;
    matching.run().await.unwrap();
    assert_eq!(held(&matching, true), [(0, 2)]);
    let mut matching = opened(&filled([1]), &[filled([1, 1])]).await;
    matching.run().await.unwrap();
    assert_eq!(held(&matching, false), [(0, 1)], "without a key, the second may be another message");
}

#[tokio::test]
async fn the_duplicates_of_a_standby_stay_there() {
    // The side that begins with the older message is read first.
    for (primary, standby, expected) in [([0, 4, 8], [4, 4, 8, 12], (0, 3)), ([4, 8, 12], [0, 4, 4, 8], (1, 4))] {
        let mut matching = opened(&with_keys(&primary), &[with_keys(&standby), with_keys(&[8, 16])]).await;
        matching.run().await.unwrap();
        assert_eq!(held(&matching, false), [expected]);
        assert_eq!(matching.scan(false, &queue(1)).unwrap().held.first_gap(0), 1);
    }
}

#[tokio::test]
async fn messages_that_have_expired_at_the_primary_do_not_return() {
    let mut matching = opened(&filled(600..700), &[filled((0..700).chain([5]))]).await;
    let born_before = matching.scan(true, &queue(0)).unwrap().oldest.unwrap();
    matching.scan_mut(false, &queue(0)).unwrap().expired = Some(Expired { born_before, stored_before: i64::MAX });
    matching.run().await.unwrap();
    assert_eq!(held(&matching, false), [(0, 700)], "the last one was delayed, and is new");
}

#[tokio::test]
async fn a_dead_letter_holds_its_own_message_and_no_other_at_that_offset() {
    let before = filled(0..12);
    let records = from_master(&before, 0, 12).await.unwrap().records;
    let failed = records.iter().filter(|record| [1, 2, 5, 7, 11].contains(&record.queue_offset));
    let failed = failed.map(|record| (record.queue_offset, identity(record, true))).collect();
    let mut matching = opened(&filled((0..7).chain(100..103)), &[filled([])]).await;
    matching.scan_mut(true, &queue(0)).unwrap().hold_failed(&failed).await;
    matching.run().await.unwrap();
    assert_eq!(held(&matching, true), [(1, 3), (5, 6)]);
}

#[tokio::test]
async fn a_slave_proves_nothing() {
    let standby = filled(0..3);
    let mut matching = opened(&filled(0..9), std::slice::from_ref(&standby)).await;
    standby.serve_as_slave(true);
    assert!(matching.run().await.unwrap_err().why.contains("slave"));
}

/// Each message of the primary is in one of two queues of the standby or in none, and may be late there.
fn check_consumers(places: &[(u32, u64)]) {
    let numbers = [0, 1].map(|wanted| {
        let here = (0_u64..).zip(places).filter(|(_, (place, _))| *place == wanted);
        Vec::from_iter(
            BTreeMap::from_iter(here.map(|(number, (_, late))| ((number + late, number), number))).into_values(),
        )
    });
    let matching = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(async {
        let mut matching = opened(&filled((0..).take(places.len())), &numbers.clone().map(filled)).await;
        matching.run().await.unwrap();
        matching
    });
    let scan = matching.scan(true, &queue(0)).unwrap();
    let spans = scan.spans.coarse();
    for (consumed, (place, _)) in (0_i64..).zip(places) {
        assert_eq!(scan.held.first_gap(consumed) > consumed, *place < 2);
        for (id, numbers) in (0..).zip(&numbers) {
            let limit =
                spans.iter().filter(|span| span.queue == queue(id)).filter_map(|span| span.limit(consumed, None)).min();
            let mut passed = (0..limit.unwrap_or(i64::MAX)).zip(numbers);
            assert!(passed.all(|(_, number)| number.cast_signed() < consumed));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn no_consumer_skips_a_common_message(places in prop::collection::vec((0..3_u32, 0..8_u64), 0..300)) {
        check_consumers(&places);
    }
}
