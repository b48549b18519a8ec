//! Consumers that pop messages: the offset of their group moves before they acknowledge. A failover may deliver
//! messages again, and loses none.

use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_tests::brokers::{ClusterSettings, Version};
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};

use super::{GROUPS, READINESS, STATUS_TIMEOUT, check, link, wait};
use causeway_tests::java;

const GROUP: &str = "billing";

/// End offset of each queue.
const END: i64 = (ORDERS / 2) as i64;

/// Long enough for several polls of the brokers.
const SEVERAL_POLLS: Duration = Duration::from_secs(5);

/// Waits until the first queue of the target has this offset of the group.
fn wait_kept(fixture: &Fixture, wanted: i64) {
    let began = Instant::now();
    let kept = || fixture.target.admin().group_offset(0, GROUP, SOURCE, 0);
    while kept() != Some(wanted) {
        assert!(began.elapsed() < STATUS_TIMEOUT, "waited for offset {wanted} of {GROUP}, which has {:?}", kept());
        sleep(Duration::from_millis(100));
    }
}

#[test]
fn the_offset_of_a_popping_group_stays_before_unacknowledged_messages() {
    let mut fixture = Fixture::with_timers(Version::V5_5_0, Version::V5_5_0);
    link(&fixture, &[]);
    let mut consumer = fixture.source.popper(GROUP);
    let held = consumer.pop(SOURCE, 0, Duration::from_secs(300));
    let (late, others): (Vec<_>, Vec<_>) = held.iter().partition(|popped| popped.offset == 5);
    others.iter().for_each(|popped| consumer.acknowledge(SOURCE, popped));
    wait_kept(&fixture, 5);
    let committed = fixture.source.admin().group_offset(0, GROUP, SOURCE, 0);
    assert_eq!(committed, Some(32), "the broker does not wait for acknowledgements");
    let groups = wait(&fixture.node, GROUPS, "the reason for the old offset", |groups| {
        groups["items"][0]["held_back"].as_str().is_some_and(|why| why.contains("popped 1 message that"))
    });
    assert_eq!(groups["items"][0]["repeated_messages"], 27, "{groups:#}");
    consumer.acknowledge(SOURCE, late[0]);
    wait_kept(&fixture, 32);

    // One message is not acknowledged in time and comes back through a retry topic. All others are acknowledged.
    let mut came_back = false;
    while !came_back {
        for popped in consumer.pop(SOURCE, 0, Duration::from_secs(4)) {
            came_back |= popped.is_retried;
            if !popped.is_retried && popped.offset != 40 {
                consumer.acknowledge(SOURCE, &popped);
            }
        }
    }
    sleep(SEVERAL_POLLS);
    assert_eq!(fixture.source.admin().group_offset(0, GROUP, SOURCE, 0), Some(END));
    wait_kept(&fixture, 40);
    // The next process finds it as well.
    fixture.node.stop();
    fixture.node.start_again();
    sleep(SEVERAL_POLLS);
    wait_kept(&fixture, 40);
    let again = consumer.pop(SOURCE, 0, Duration::from_secs(300));
    assert!(again.len() == 1 && again[0].is_retried, "{again:?}");
    consumer.acknowledge(SOURCE, &again[0]);
    wait_kept(&fixture, END);

    let left = java::consume(&fixture.target.access(), SOURCE, GROUP, "number", None);
    let of_first = left.iter().filter(|message| message.value.parse::<usize>().unwrap() % 2 == 0).count();
    assert_eq!((of_first, left.len()), (0, ORDERS / 2), "it never popped the other queue");
}

#[test]
fn a_group_that_pops_into_rocksdb_skips_nothing_and_one_that_pulls_stays_exact() {
    let source = ClusterSettings::with_timers(Version::V5_5_1)
        .property("popConsumerKVServiceInit", "true")
        .property("popConsumerKVServiceEnable", "true");
    let mut fixture = Fixture::with(source, ClusterSettings::with_timers(Version::V5_5_1));
    link(&fixture, &[]);
    assert_eq!(java::consume(&fixture.source.access(), SOURCE, "audit", "number", None).len(), ORDERS);
    let (mut consumer, invisible) = (fixture.source.popper(GROUP), Duration::from_mins(30));
    let mut popped = Vec::new();
    while popped.len() < ORDERS / 2 {
        popped.extend(consumer.pop(SOURCE, 0, invisible));
    }
    popped[30..].iter().for_each(|popped| consumer.acknowledge(SOURCE, popped));
    assert_eq!(consumer.try_pop(SOURCE, 0, invisible), []);
    assert_eq!(fixture.source.admin().group_offset(0, GROUP, SOURCE, 0), Some(END));

    wait(&fixture.node, GROUPS, "the repeats of both groups", |groups| {
        [&groups["items"][0]["repeated_messages"], &groups["items"][1]["repeated_messages"]] == [0, 100]
    });
    let warning = "they would repeat 100 messages: billing";
    wait(&fixture.node, READINESS, "the warning", |readiness| {
        check(readiness, "consumers").to_string().contains(warning)
    });
    let resynced = fixture.run(&["link", "resync-group", "dr", GROUP]);
    assert!(resynced.contains("it repeats 100 messages"), "{resynced}");

    // Another group has acknowledged everything, and the operator says so.
    let mut finished = fixture.source.popper("mail");
    let popped = std::iter::repeat_with(|| finished.try_pop(SOURCE, 0, invisible)).take_while(|more| !more.is_empty());
    let popped = Vec::from_iter(popped.flatten());
    popped.iter().for_each(|popped| finished.acknowledge(SOURCE, popped));
    assert_eq!(fixture.source.admin().group_offset(0, "mail", SOURCE, 0), Some(END));
    let kept = || fixture.target.admin().group_offset(0, "mail", SOURCE, 0);
    wait(&fixture.node, GROUPS, "the group's first offset", |_| kept() == Some(0));
    fixture.run(&["link", "resync-group", "dr", "mail", "--committed"]);
    sleep(SEVERAL_POLLS);
    assert_eq!(kept(), Some(END));

    fixture.source.brokers[0].kill9();
    let plan = fixture.run(&["link", "failover", "dr", "--to", "target", "--force", "--dry-run"]);
    assert!(plan.contains("hides what these groups have acknowledged"), "{plan}");
    fixture.run(&["link", "failover", "dr", "--to", "target", "--force"]);
    assert_eq!(fixture.target.admin().group_offset(0, "audit", SOURCE, 0), Some(END));
    assert_eq!(fixture.target.admin().group_offset(0, GROUP, SOURCE, 0), Some(0));
    assert_eq!(java::consume(&fixture.target.access(), SOURCE, GROUP, "number", None).len(), ORDERS);
}
