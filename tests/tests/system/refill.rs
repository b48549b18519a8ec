//! Refills of a standby in states that Apache's brokers pass too quickly for a test.

use std::thread::sleep;
use std::time::Duration;

use causeway_tests::estate::{Estate, topic};
use causeway_tests::link::{LINK, READINESS, wait};

use crate::stub_pair::Pair;

/// Copies five messages of one queue.
fn linked() -> (Pair, Estate) {
    let (pair, mut estate) = Pair::linked((1, 1));
    estate.send(4, None);
    estate.wait_copied(&pair.target.stub.address(), 0);
    (pair, estate)
}

#[test]
fn undispatched_messages_are_no_loss_and_the_decision_waits_for_the_refill_of_lost_ones() {
    let (pair, estate) = linked();
    pair.run("link failover dr --to target --force");
    wait(&pair.node, LINK, "the way back", |link| {
        link["operation"].is_null() && link["figures"]["stream_states"]["running"] == 1
    });
    let created = || pair.node.get("/v1/streams/dr.estate-0")["created_at"].clone();
    let before = created();
    assert!(!before.is_null());
    pair.source.stub.store().undo_dispatch(&topic(0), 0, 2);
    // The standby is checked every five seconds.
    sleep(Duration::from_secs(8));
    pair.source.stub.store().dispatch();
    sleep(Duration::from_secs(2));
    assert_eq!(created(), before, "the stream was replaced");

    pair.source.stub.store().truncate(&topic(0), 0, 2);
    wait(&pair.node, LINK, "the comparison", |link| link["comparing"] == true);
    assert!(pair.run("link stranded dr").contains("continue: causeway link stranded dr --copy"));
    assert!(pair.run("link stranded dr --copy").contains("copied now: 0 messages"));
    estate.wait_copied(&pair.source.stub.address(), 0);
}

#[test]
fn a_comparison_waits_for_undispatched_copies() {
    let (pair, mut estate) = linked();
    pair.target.stub.store().undo_dispatch(&topic(0), 0, 2);
    pair.run("link refill dr");
    wait(&pair.node, READINESS, "the reason", |readiness| {
        readiness.to_string().contains("broker stub of target has stored messages that cannot be read yet")
    });
    pair.target.stub.store().dispatch();
    estate.send(1, None);
    wait(&pair.node, LINK, "the copies", |link| link["comparing"] != true && link["figures"]["lag_messages"] == 0);
    estate.wait_copied(&pair.target.stub.address(), 0);
}
