//! Deleted topics, and switchovers that cannot finish.

use std::thread::{scope, sleep};
use std::time::Duration;

use causeway_tests::aged::{becomes, skipped_and_repeated};
use causeway_tests::estate::{Estate, StubBroker, topic};
use causeway_tests::link::{LINK, wait};
use serde_json::{Value, json};

use crate::stub_pair::{CREATE, Pair};

/// Whether a topic is open to producers, and its number of messages; none if it does not exist.
fn found(broker: &StubBroker, number: u64) -> Option<(bool, usize)> {
    let store = broker.stub.store();
    Some((store.own_route(&topic(number))?["queueDatas"][0]["perm"] == 6, store.stored(&topic(number), 0).len()))
}

fn delete(broker: &StubBroker, number: u64) {
    broker.stub.store().delete_topic(&topic(number));
}

fn append(broker: &StubBroker, number: u64, body: &str) {
    broker.stub.store().append(&topic(number), 0, body.as_bytes(), b"").unwrap();
    broker.stub.wake();
}

#[track_caller]
fn wait_streams(pair: &Pair, states: &Value) -> Value {
    wait(&pair.node, LINK, &states.to_string(), |link| {
        let figures = &link["figures"];
        figures["stream_states"] == *states
            && figures["lag_messages"] == 0
            && figures["rpo_seconds"].is_number()
            && link["state"] == "running"
            && link["operation"].is_null()
    })
}

#[test]
fn deleted_topics_hold_no_move_up_and_stay_deleted_until_they_are_created_again() {
    let (pair, _) = Pair::linked((5, 1));
    let (source, target) = (&pair.source, &pair.target);
    pair.run("stream pause dr.estate-1");
    pair.node.wait_condition("dr.estate-1", "paused", None);
    append(source, 1, "never copied");
    wait(&pair.node, "/v1/streams/dr.estate-1", "the lag", |stream| stream["figures"]["lag_messages"] == 1);
    // The link reads the lag every two seconds.
    sleep(Duration::from_secs(3));
    [(source, 1), (source, 2), (target, 2)].into_iter().for_each(|(broker, number)| delete(broker, number));
    let link = wait_streams(&pair, &json!({ "running": 3, "paused": 1 }));
    assert_eq!(link["deleted_uncopied"], json!({ "estate-1": 1 }));

    pair.run("link switchover dr --to target --route-seconds 2 --no-wait");
    wait(&pair.node, LINK, "the closed primary", |link| link["operation"]["step"] == "draining");
    delete(source, 3);
    assert_eq!(wait_streams(&pair, &json!({ "running": 4, "paused": 2 }))["primary"], "target");
    delete(target, 4);
    wait_streams(&pair, &json!({ "running": 2, "paused": 4 }));
    pair.run("link switchover dr --to source --route-seconds 0");
    let (open, closed) = (Some((true, 1)), Some((false, 1)));
    assert_eq!([0, 1, 2, 3, 4].map(|number| found(source, number)), [open, None, None, None, closed]);
    assert_eq!([0, 1, 2, 3, 4].map(|number| found(target, number)), [closed, closed, None, closed, None]);

    // The second one replaces the copy of a topic that was deleted at the other instance.
    for number in [3, 4] {
        source.stub.store().create_topic(&topic(number), 1);
        ["new", "newer"].into_iter().for_each(|body| append(source, number, body));
    }
    wait_streams(&pair, &json!({ "running": 6, "paused": 1 }));
    // A move goes by committed checkpoints.
    ["dr.estate-3", "dr.estate-4"].into_iter().for_each(|stream| pair.node.wait_through(stream, 2));
    pair.run("link switchover dr --to target --route-seconds 0");
    assert_eq!([found(source, 3), found(target, 3)], [Some((false, 2)), Some((true, 3))]);
    assert_eq!([found(source, 4), found(target, 4)], [Some((false, 2)), Some((true, 2))]);
}

#[test]
fn a_deleted_copy_is_made_again_and_an_emptied_primary_deletes_nothing() {
    let (pair, _) = Pair::linked((2, 1));
    delete(&pair.target, 1);
    wait(&pair.node, LINK, "the new copy", |_| found(&pair.target, 1) == Some((false, 1)));
    wait_streams(&pair, &json!({ "running": 2 }));

    (0..2).for_each(|number| delete(&pair.source, number));
    // As a producer does, where brokers create topics on demand.
    pair.source.stub.store().create_topic(&topic(0), 1);
    wait(&pair.node, LINK, "the missing topic", |link| link["gone"] == json!(["estate-1"]));
    // A deletion is recorded within two rounds.
    sleep(Duration::from_secs(7));
    pair.run("link failover dr --to target --force");
    assert_eq!([0, 1].map(|number| found(&pair.target, number)), [Some((true, 1)); 2]);
}

#[test]
fn a_late_switchover_reopens_the_primary_and_says_why_also_after_a_restart() {
    let (mut pair, _) = Pair::linked((1, 1));
    let failure = |pair: &Pair, line: &str, exit: i32| {
        let output = pair.node.command(&Vec::from_iter(line.split(' ')));
        assert_eq!(output.status.code(), Some(exit), "{output:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    let hold_up = |pair: &Pair| {
        wait(&pair.node, LINK, "the closed primary", |link| link["operation"]["step"] == "draining");
        pair.run("stream pause dr.estate-0");
    };
    let switch = "link switchover dr --to target --route-seconds 5";
    wait_streams(&pair, &json!({ "running": 1 }));
    assert!(pair.run(&format!("{switch} --dry-run")).contains("not open after 130 s"));
    assert!(failure(&pair, &format!("{switch} --deadline-seconds 5"), 2).contains("CWY-0102"));
    let said = scope(|threads| {
        threads.spawn(|| hold_up(&pair));
        failure(&pair, &format!("{switch} --deadline-seconds 8"), 1)
    });
    for text in [said, pair.run("link show dr")] {
        let text = Vec::from_iter(text.split_whitespace()).join(" ");
        assert!(text.contains("missed its deadline") && text.contains("stream resume dr.estate-0"), "{text}");
    }
    assert!(pair.run("audit list").contains("link.deadline"));
    assert_eq!([found(&pair.source, 0), found(&pair.target, 0)], [Some((true, 1)), Some((false, 1))]);

    pair.run("link resume dr");
    pair.run("site create east --stage dr");
    wait_streams(&pair, &json!({ "running": 1 }));
    pair.run("site switchover east --route-seconds 5 --deadline-seconds 8 --no-wait");
    hold_up(&pair);
    pair.node.kill9();
    pair.node.start_again();
    failure(&pair, "site wait east", 1);
    let link = wait(&pair.node, LINK, "the end", |link| link["operation"].is_null());
    assert_eq!((&link["unfinished"]["cause"], found(&pair.source, 0)), (&json!("deadline"), Some((true, 1))));
}

#[test]
fn a_two_way_link_forgets_a_topic_that_is_deleted_at_both_instances() {
    let pair = Pair::start();
    Estate::create(&pair.source.stub.address(), (2, 1), 16);
    pair.run(&format!("{CREATE} --two-way"));
    wait_streams(&pair, &json!({ "running": 4 }));
    [&pair.source, &pair.target].into_iter().for_each(|broker| delete(broker, 1));
    wait_streams(&pair, &json!({ "running": 2 }));
    pair.target.stub.store().create_topic(&topic(1), 1);
    append(&pair.target, 1, "new");
    wait_streams(&pair, &json!({ "running": 4 }));
    assert_eq!([found(&pair.source, 1), found(&pair.target, 1)], [Some((true, 1)); 2]);
}

#[test]
fn a_group_would_skip_the_originals_of_a_removed_queue_until_it_is_retired() {
    let pair = Pair::start();
    pair.target.stub.store().create_topic(&topic(0), 2);
    let estate = Estate::create(&pair.source.stub.address(), (1, 1), 16);
    pair.run(CREATE);
    estate.wait_consumed(&pair.target.stub.address(), 0);
    let switch = |to| pair.run(&format!("link switchover dr --to {to} --route-seconds 0"));
    let would_skip = |count| becomes(&Some((count, 0)), || skipped_and_repeated(&pair.node, "readers-0"));
    switch("target");
    pair.target.stub.store().append(&topic(0), 1, b"original", b"").unwrap();
    pair.target.stub.wake();
    wait(&pair.node, LINK, "its copy", |_| found(&pair.source, 0) == Some((false, 2)));
    switch("source");
    pair.target.stub.store().queue_counts.insert(topic(0), (1, 1));
    would_skip(1);
    // It retires nothing until a search for queues has seen the end.
    becomes(&Some((0, 0)), || {
        pair.run("link retire-queues dr --yes");
        skipped_and_repeated(&pair.node, "readers-0")
    });
    assert_eq!(found(&pair.target, 0), Some((false, 2)));
}
