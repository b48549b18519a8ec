//! Retention at either side of a link, at moments that a test cannot choose on Apache's brokers.

use std::thread::sleep;
use std::time::Duration;

use causeway_rocketmq::stub::StubOptions;
use causeway_tests::aged::{Numbers, becomes, skipped_and_repeated};
use causeway_tests::estate::StubBroker;
use causeway_tests::link::{GROUPS, LINK, wait};

use crate::stub_pair::{CREATE, Pair};

pub(crate) const TOPIC: &str = "orders";

/// Two brokers of 4.9.7 with 40 messages, which the group `billing` has consumed.
pub(crate) fn linked() -> (Pair, Numbers, Numbers) {
    let broker = || StubBroker::with(StubOptions { version: 407, ..StubOptions::default() });
    let pair = Pair::between(broker(), broker());
    let [source, target] = [&pair.source, &pair.target].map(|at| Numbers { broker: at.stub.address(), topic: TOPIC });
    pair.source.stub.store().create_topic(TOPIC, 1);
    source.send(0..40);
    source.commit("billing", 40);
    pair.run(CREATE);
    target.wait_committed("billing", 40);
    (pair, source, target)
}

fn expire(broker: &StubBroker, messages: usize) {
    broker.stub.store().expire(TOPIC, 0, messages);
}

pub(crate) fn switch(pair: &Pair, to: &str) {
    pair.run(&format!("link switchover dr --to {to} --route-seconds 0"));
    wait(&pair.node, LINK, "both ways", |link| link["figures"]["stream_states"]["running"] == 2);
}

fn refill(pair: &Pair) {
    pair.run("link refill dr");
    wait(&pair.node, LINK, "the refill", |link| link["comparing"] != true && link["figures"]["lag_messages"] == 0);
}

#[track_caller]
fn has_passed(pair: &Pair, messages: f64) {
    becomes(&Some(messages), || pair.node.metric("causeway_expired_messages_total", &[]));
}

fn stays_faulted(pair: &Pair, stream: &str, code: &str) {
    pair.node.wait_condition(stream, "faulted", Some(code));
    // A fault is examined within a second.
    sleep(Duration::from_secs(3));
    pair.node.wait_condition(stream, "faulted", Some(code));
}

#[test]
fn uncopied_messages_that_expire_need_a_decision_only_if_a_group_needs_them() {
    let (mut pair, source, target) = linked();
    let mut miss = |first: i64, consumed: i64| {
        pair.node.stop();
        source.send(first..first + 10);
        source.commit("billing", consumed);
        expire(&pair.source, usize::MAX);
        source.send(first + 10..first + 20);
        pair.node.start_again();
    };
    miss(40, 50);
    target.wait_held((0..40).chain(50..60));
    miss(60, 69);
    stays_faulted(&pair, "dr.orders", "CWY-0402");
    let group = &pair.node.get(GROUPS)["items"][0];
    assert!(group["skipped_messages"].is_null() && group.to_string().contains("not consumed 1 message"), "{group}");
    source.commit("billing", 70);
    has_passed(&pair, 10.0);
    target.wait_held((0..40).chain(50..60).chain(70..80));

    pair.node.stop();
    target.commit("reads-at-the-standby", 60);
    source.send(80..90);
    source.commit("billing", 90);
    expire(&pair.source, usize::MAX);
    pair.node.start_again();
    stays_faulted(&pair, "dr.orders", "CWY-0402");
}

#[test]
fn the_way_back_passes_expired_copies_and_not_a_message_that_only_the_standby_had() {
    let (pair, source, target) = linked();
    switch(&pair, "target");
    for (first, late) in [(40, 0), (50, 1)] {
        pair.run("stream pause dr.orders");
        pair.node.wait_condition("dr.orders", "paused", None);
        sleep(Duration::from_secs(1));
        source.send(900..900 + late);
        target.send(first..first + 10);
        pair.node.wait_through("dr.back.orders", first + 10);
        expire(&pair.source, usize::MAX);
        pair.run("stream resume dr.orders");
        has_passed(&pair, 10.0);
    }
    stays_faulted(&pair, "dr.orders", "CWY-0402");
}

#[test]
fn cleaned_queues_continue_and_a_truncated_one_does_not() {
    let (mut pair, source, target) = linked();
    switch(&pair, "target");
    target.send(40..50);
    source.wait_held(0..50);
    pair.node.stop();
    expire(&pair.target, usize::MAX);
    pair.target.stub.store().clean_expired_queues();
    target.send(50..55);
    pair.node.start_again();
    source.wait_held(0..55);
    wait(&pair.node, LINK, "both ways", |link| link["figures"]["stream_states"]["running"] == 2);
    target.wait_committed("billing", 0);
    // A consumer repeats its commit every 5 s. The link sets back one that comes before it has seen its own 0.
    becomes(&[Some(3), Some(53)], || {
        target.commit("billing", 3);
        sleep(Duration::from_secs(5));
        [target.committed("billing"), source.committed("billing")]
    });
    refill(&pair);
    assert_eq!([source.held(), target.held()], [0..55, 50..55].map(Vec::from_iter));

    expire(&pair.source, usize::MAX);
    pair.source.stub.store().clean_expired_queues();
    source.wait_held(50..55);
    source.wait_committed("billing", 3);

    pair.node.stop();
    pair.target.stub.store().truncate(TOPIC, 0, 5);
    pair.node.start_again();
    stays_faulted(&pair, "dr.back.orders", "CWY-0403");
}

#[test]
fn a_stopped_group_skips_nothing_after_a_switchover_from_a_cleaned_primary() {
    let (pair, source, target) = linked();
    expire(&pair.source, usize::MAX);
    pair.source.stub.store().clean_expired_queues();
    source.wait_committed("billing", 0);
    switch(&pair, "target");
    target.send(40..50);
    source.wait_held(40..50);
    source.commit("billing", 3);
    target.wait_committed("billing", 43);
    assert_eq!(target.consume("billing"), Vec::from_iter(43..50));
}

#[test]
fn a_refill_brings_originals_that_the_old_primary_has_deleted_and_nothing_returns() {
    let (pair, source, target) = linked();
    let group_has = |group, counts| becomes(&Some(counts), || skipped_and_repeated(&pair.node, group));
    source.send(40..3_000);
    target.wait_held(0..3_000);
    switch(&pair, "target");
    target.send(3_000..3_010);
    target.commit("billing", 100);
    source.wait_committed("billing", 100);
    expire(&pair.source, 662);
    group_has("billing", (562, 0));
    expire(&pair.target, 200);
    becomes(&Some(462), || skipped_and_repeated(&pair.node, "billing").map(|(skipped, _)| skipped));
    target.commit("billing", 300);
    refill(&pair);
    source.wait_held((662..3_010).chain(300..662));
    group_has("billing", (0, 0));
    target.commit("billing", 350);
    group_has("billing", (0, 50));
    // Retention goes on at both sides.
    expire(&pair.source, 38);
    group_has("billing", (38, 50));
    expire(&pair.target, 150);
    refill(&pair);
    group_has("billing", (0, 0));
    pair.node.wait_through("dr.back.orders", 3_010);
    switch(&pair, "source");
    assert_eq!(source.consume("billing"), Vec::from_iter((700..3_010).chain(300..700)));
    assert_eq!(target.held(), Vec::from_iter(350..3_010));
}

#[test]
fn a_group_keeps_its_offset_when_the_copies_that_placed_it_expire() {
    let (pair, source, target) = linked();
    let group_has = |counts| becomes(&Some(counts), || skipped_and_repeated(&pair.node, "abandoned"));
    source.commit("stays", 10);
    target.wait_committed("stays", 10);
    switch(&pair, "target");
    target.commit("abandoned", 20);
    source.wait_committed("abandoned", 20);
    expire(&pair.target, 30);
    wait(&pair.node, GROUPS, "the backlog", |groups| groups.to_string().contains("only source still has 20 messages"));
    group_has((0, 0));
    target.send(40..50);
    pair.node.wait_through("dr.back.orders", 50);
    group_has((0, 0));
    source.wait_committed("abandoned", 20);
    // Of the messages that a trial consumer takes, the primary has only those from 30 on.
    source.commit("abandoned", 35);
    group_has((5, 0));
    let refused = pair.node.command(&["link", "refill", "dr"]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("stays could skip up to 20"), "{refused:?}");
    pair.run("link refill dr --force");
}

#[test]
fn a_group_needs_all_of_a_queue_in_which_it_has_no_offset_yet() {
    let pair = Pair::start();
    let would_skip = |count| becomes(&Some(count), || Some(skipped_and_repeated(&pair.node, "billing")?.0));
    pair.source.stub.store().create_topic(TOPIC, 2);
    let [source, target] = [&pair.source, &pair.target].map(|at| Numbers { broker: at.stub.address(), topic: TOPIC });
    source.send(0..40);
    pair.source.stub.store().append(TOPIC, 1, b"consumed", b"").unwrap();
    source.commit_in(1, "billing", 1);
    pair.run(CREATE);
    wait(&pair.node, GROUPS, "the copies", |groups| groups["items"][0]["queues"] == 1);
    would_skip(0);
    target.commit("billing", 10);
    would_skip(10);
    pair.run("link resync-group dr billing");
    would_skip(0);
    expire(&pair.target, 30);
    would_skip(30);
    refill(&pair);
    target.wait_held((30..40).chain(0..30));
    would_skip(0);
}
