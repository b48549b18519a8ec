//! When a switchover has drained, and what it waits for.

use causeway_core::ids::StreamId;
use causeway_core::operation::{MAXIMUM_WAIT_TEXT, OperationKind, OperationStep};
use causeway_core::source_queue::SourceQueue;
use causeway_test_support::replica::{name, queue as source};
use causeway_test_support::two_streams::{partition_at, with_a_link};

use super::*;

fn operation(since: i64) -> Operation {
    Operation {
        kind: OperationKind::Switchover,
        to: name("hohhot"),
        step: OperationStep::Draining,
        began: Timestamp(since),
        since: Timestamp(since),
        route_seconds: 60,
        lost_seconds: None,
        waits_for: None,
    }
}

#[tokio::test(start_paused = true)]
async fn draining_ends_when_everything_is_copied_that_producers_could_send() {
    let id = PartitionId { stream: StreamId(3), source: source(0).into() };
    let from = name("qingdao");
    let mut arrivals = None;
    let mut look = |since: i64, end: i64, copied: i64| {
        let partition = partition_at(copied);
        let queue = Queue { topic: "orders".into(), broker: "a".into(), id: 0 };
        let ends = BTreeMap::from([(id.clone(), end)]);
        expect_drained(&operation(since), &from, &vec![(&id, &partition, queue)], ends, &mut arrivals)
    };
    let pass = async |seconds| tokio::time::advance(Duration::from_secs(seconds)).await;
    assert!(look(1, 7, 7).unwrap_err().contains("for 60 s"));
    pass(59).await;
    assert!(look(1, 8, 8).unwrap_err().contains("for 60 s"));
    pass(1).await;
    assert!(look(1, 8, 8).unwrap_err().contains("still arrive"), "the last one came a second ago");
    pass(2).await;
    assert!(look(1, 8, 7).unwrap_err().contains("not copied to its end"));
    assert_eq!(look(1, 9, 8), Ok(()), "what comes later is copied as well");
    // Another step starts over. Its wait ends even if messages never stop.
    assert!(look(2, 9, 9).unwrap_err().contains("for 60 s"));
    for end in 10..133 {
        assert!(look(2, end, end).is_err(), "{end}");
        pass(1).await;
    }
    assert_eq!(look(2, 200, 200), Ok(()));
}

#[test]
fn events_of_a_bus_do_not_count_as_arrivals() {
    let ids = [3, 4].map(|stream| PartitionId { stream: StreamId(stream), source: source(0).into() });
    let (partition, now) = (partition_at(0), Instant::now());
    let queues = ["orders", "events"].map(|topic| Queue { topic: topic.into(), broker: "a".into(), id: 0 });
    let parts = ids.iter().zip(queues).map(|(id, queue)| (id, &partition, queue)).collect();
    let ends = |end| ids.iter().map(|id| (id.clone(), end)).collect::<BTreeMap<_, _>>();
    let first = Arrivals { step: Timestamp(1), began: now, ends: ends(4), since: now, is_over: false };
    let seen = |known| {
        let mut ends = ends(9);
        keep_first_ends(&mut ends, known, &parts, &["events".to_owned()].into());
        ends.into_values().collect::<Vec<_>>()
    };
    assert_eq!([seen(None), seen(Some(&first))], [[9, 9], [9, 4]]);
}

#[test]
fn a_queue_that_is_found_late_is_waited_for() {
    let ids = [0, 1].map(|queue| PartitionId { stream: StreamId(3), source: source(queue).into() });
    let queue = |id| Queue { topic: "orders".into(), broker: "broker-a".into(), id };
    let (ends, now) = (BTreeMap::from([(ids[0].clone(), 4)]), Instant::now());
    let mut arrivals = Some(Arrivals { step: Timestamp(1), began: now, ends, since: now, is_over: true });
    let mut look = |copied| {
        let partitions = [4, copied].map(partition_at);
        let parts =
            ids.iter().zip(&partitions).zip(0..).map(|((id, partition), number)| (id, partition, queue(number)));
        let ends = BTreeMap::from([(ids[0].clone(), 9), (ids[1].clone(), 7)]);
        expect_drained(&operation(1), &name("qingdao"), &parts.collect(), ends, &mut arrivals)
    };
    assert!(look(3).is_err());
    assert_eq!(look(7), Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_queue_that_cannot_be_read_is_named_and_waited_for() {
    let id = PartitionId { stream: StreamId(3), source: source(0).into() };
    let queue = SourceQueue { phase: QueuePhase::Unreadable, ..SourceQueue::default() };
    let partition = Partition { queue, ..partition_at(4) };
    let look = |end| {
        let (ends, now) = (BTreeMap::from([(id.clone(), end)]), Instant::now());
        let mut arrivals =
            Some(Arrivals { step: Timestamp(1), began: now, ends: ends.clone(), since: now, is_over: true });
        let queue = Queue { topic: "orders".into(), broker: "broker-a".into(), id: 0 };
        expect_drained(&operation(1), &name("qingdao"), &vec![(&id, &partition, queue)], ends, &mut arrivals)
    };
    let waits_for = look(9).unwrap_err();
    assert!(waits_for.contains("source queue broker-a/0 takes messages and cannot be read"), "{waits_for}");
    assert!(waits_for.chars().count() <= MAXIMUM_WAIT_TEXT, "{waits_for}");
    assert_eq!(look(4), Ok(()), "it has nothing that is not copied");
}

#[test]
fn a_switchover_back_waits_for_streams_back_that_do_not_exist_yet() {
    let mut view = with_a_link();
    view.links.get_mut(&name("dr")).unwrap().both_ways_since = Some(Timestamp(1));
    let (link, target, source) = (&view.links[&name("dr")], name("hohhot"), name("qingdao"));
    assert_eq!(parts(&view, link, &target).unwrap_err(), "topic refunds is not replicated back to hohhot yet");
    assert!(!parts(&view, link, &source).is_err_and(|why| why.contains("replicated back")));
}
