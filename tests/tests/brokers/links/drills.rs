//! A drill: a copy of a consumer group receives at the standby the messages that the real group would get, and leaves
//! nothing behind.

use std::collections::BTreeSet;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_tests::brokers::{Access, Cluster, Version};
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};
use causeway_tests::java;
use causeway_tests::members::succeeded;
use causeway_tests::orders::{QUEUES, messages};
use causeway_tests::process::Process;
use causeway_tests::shop::block;
use serde_json::Value;

use super::{GROUPS, LINK, STATUS_TIMEOUT, wait};

const TUTORIAL: &str = include_str!("../../../../docs/tutorials/protect.md");
const DRILL: &str = "/v1/links/dr/drill";

/// A broker holds a pull for 15 s, and looks for expired ones every 5 s.
const HELD: Duration = Duration::from_secs(22);

/// Runs the block of the tutorial that contains `word`.
fn run_tutorial(fixture: &Fixture, word: &str) -> String {
    succeeded(&fixture.node.shell(block(TUTORIAL, word), &[]))
}

/// Waits until the standby has the group's last offsets while its consumers are at `home`.
fn wait_kept(fixture: &Fixture, home: &str) {
    let is_kept = |groups: &Value| {
        let items = groups["items"].as_array().map_or(&[][..], Vec::as_slice);
        items.len() == 1
            && items[0]["name"] == "billing"
            && items[0]["home"] == home
            && items[0]["repeated_messages"] == 0
            && items[0]["why"].is_null()
    };
    wait(&fixture.node, GROUPS, "the progress of billing, and of no other group", is_kept);
}

/// Orders that a group has not committed at a cluster.
fn left(cluster: &Cluster, orders: usize) -> BTreeSet<usize> {
    let committed = |queue| cluster.admin().group_offset(0, "billing", SOURCE, queue).unwrap();
    let committed: Vec<i64> = (0..QUEUES).map(committed).collect();
    (0..orders).filter(|order| i64::try_from(order / 2).unwrap() >= committed[order % 2]).collect()
}

/// Consumes until it is killed.
fn start_consumer(access: &Access, group: &str, log: &Path) -> Process {
    let mut command = java::program("Consume", access);
    command.args(["--topic", SOURCE, "--group", group, "--property", "number", "--idle", "120000"]);
    Process::start(group, command, log)
}

/// Sorted orders that it received, with duplicates.
fn given(consumer: &Process) -> Vec<usize> {
    let log = std::fs::read_to_string(consumer.log()).unwrap();
    let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let mut given: Vec<usize> = lines.filter_map(|line| line["value"].as_str()?.parse().ok()).collect();
    given.sort_unstable();
    given
}

/// Ends drills until nothing is left of them. A broker creates a group again when it answers a pull that it still held
/// for a consumer that is gone.
fn end_until_gone(fixture: &Fixture) {
    let began = Instant::now();
    loop {
        let printed = fixture.run(&["link", "drill", "end", "dr"]);
        let left = [&fixture.source, &fixture.target].map(|cluster| cluster.admin().traces(0, "DRILL-"));
        if printed == "there is no drill\n" && left.iter().all(Vec::is_empty) {
            return;
        }
        assert!(began.elapsed() < STATUS_TIMEOUT, "still in {left:?} after: {printed}");
    }
}

#[test]
fn a_drill_receives_the_messages_of_the_real_group_and_leaves_nothing_behind() {
    let fixture = Fixture::with_timers(Version::V4_9_7, Version::V5_5_0);
    let (source, target) = (fixture.source.access(), fixture.target.access());
    fixture.run(&["link", "create", "dr", "--from", "source", "--to", "target"]);
    java::consume(&source, SOURCE, "billing", "number", Some(70));
    wait(&fixture.node, LINK, "the stream", |link| link["figures"]["streams"] == 1);
    fixture.wait("dr.orders", ORDERS);
    wait_kept(&fixture, "source");

    let refused = fixture.node.command(&["link", "drill", "start", "dr", "--group", "nobody", "--group", "DRILL-x"]);
    let printed = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(!refused.status.success() && printed.contains("nobody") && printed.contains("DRILL-x"), "{printed}");
    assert!(fixture.target.admin().traces(0, "DRILL-").is_empty());

    let expected = left(&fixture.source, ORDERS);
    let printed = run_tutorial(&fixture, "drill start");
    assert!(printed.contains("DRILL-billing") && printed.contains(&expected.len().to_string()), "{printed}");
    let drill = fixture.node.get(DRILL)["groups"][0].clone();
    assert_eq!((&drill["state"], &drill["messages_left"]), (&"waiting".into(), &expected.len().into()), "{drill:#}");
    assert!(drill["since"].is_i64() && drill["instance"] == "target", "{drill:#}");

    // Copying and the real group continue.
    let consumer = fixture.folder.path().join("drill.log");
    let mut consumer = start_consumer(&target, "DRILL-billing", &consumer);
    java::send(&source, SOURCE, &messages(ORDERS..ORDERS + 40));
    java::consume(&source, SOURCE, "billing", "number", Some(50));
    let level = |drill: &Value| drill["groups"][0]["state"] == "level" && drill["groups"][0]["messages_left"] == 0;
    let drill = wait(&fixture.node, DRILL, "the end of what the drill is given", level);
    assert_eq!(drill["groups"][0]["consumers"], 1, "{drill:#}");
    assert!(run_tutorial(&fixture, "drill show").contains("level"));
    let all: Vec<usize> = expected.into_iter().chain(ORDERS..ORDERS + 40).collect();
    assert_eq!(given(&consumer), all, "what the real group had not consumed when the drill began, and what came later");
    wait_kept(&fixture, "source");
    assert!(left(&fixture.source, ORDERS + 40).len() <= all.len() - 50);
    assert_eq!(left(&fixture.target, ORDERS + 40), left(&fixture.source, ORDERS + 40));

    let refused = fixture.node.command(&["link", "drill", "end", "dr"]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("CWY-0123"), "{refused:?}");
    consumer.kill9();
    let killed = Instant::now();
    wait(&fixture.node, DRILL, "the end of the consumer", |drill| drill["groups"][0]["consumers"] == 0);
    fixture.target.admin().create_topic("%DLQ%DRILL-billing", 1);
    assert_eq!(fixture.target.admin().traces(0, "DRILL-"), ["groups", "offsets", "topics"]);
    assert!(fixture.source.admin().traces(0, "DRILL-").is_empty(), "the source never heard of it");
    let printed = run_tutorial(&fixture, "drill end");
    assert!(printed.contains("%RETRY%DRILL-billing") && printed.contains("%DLQ%DRILL-billing"), "{printed}");
    sleep(HELD.saturating_sub(killed.elapsed()));
    end_until_gone(&fixture);

    // A drill that runs during a switchover is listed afterwards, and its group is not copied.
    fixture.run(&["link", "drill", "start", "dr", "--group", "billing"]);
    fixture.run(&["link", "switchover", "dr", "--to", "target", "--route-seconds", "2"]);
    wait(&fixture.node, LINK, "the way back", |link| link["figures"]["streams"] == 2);
    java::consume(&target, SOURCE, "DRILL-billing", "number", Some(10));
    java::consume(&target, SOURCE, "billing", "number", None);
    wait_kept(&fixture, "target");
    assert!(fixture.source.admin().traces(0, "DRILL-").is_empty());
    let printed = fixture.run(&["link", "drill", "end", "dr"]);
    assert!(printed.contains("removed from target"), "{printed}");
    // Now the old primary is the standby.
    java::send(&target, SOURCE, &messages(ORDERS + 40..ORDERS + 50));
    fixture.node.wait_through("dr.back.orders", i64::try_from(ORDERS + 50).unwrap() / 2);
    fixture.run(&["link", "drill", "start", "dr", "--group", "billing"]);
    let drilled = java::consume(&source, SOURCE, "DRILL-billing", "number", None);
    assert_eq!(drilled.len(), 10, "{drilled:?}");
    end_until_gone(&fixture);
}
