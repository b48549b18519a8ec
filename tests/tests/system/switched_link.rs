//! Groups and topics are created, reset and deleted after a link has been switched.

use causeway_tests::aged::{becomes, skipped_and_repeated};
use causeway_tests::link::{GROUPS, LINK, wait};
use serde_json::json;

use crate::retention::{TOPIC, linked, switch};

#[test]
fn a_new_group_that_lags_gets_its_offset_on_a_switched_link() {
    let (pair, source, target) = linked();
    switch(&pair, "target");
    target.commit("from-the-start", 0);
    source.wait_committed("from-the-start", 0);
    target.send(40..50);
    switch(&pair, "source");
    source.send(50..60);
    for offset in [0, 20, 40, 45, 55] {
        let group = format!("at-{offset}");
        source.commit(&group, offset);
        target.wait_committed(&group, offset);
        becomes(&Some((0, 0)), || skipped_and_repeated(&pair.node, &group));
    }
    target.commit("at-20", 30);
    becomes(&Some((10, 0)), || skipped_and_repeated(&pair.node, "at-20"));
    pair.run("link resync-group dr at-20");
    target.wait_committed("at-20", 20);
}

#[test]
fn a_reset_at_the_new_primary_stays_and_reaches_the_standby() {
    let (pair, source, target) = linked();
    switch(&pair, "target");
    target.send(40..50);
    pair.node.wait_through("dr.back.orders", 50);
    // The first one comes before the group has consumed there.
    for offset in [30, 50, 20, 5, 45, 0] {
        target.commit("billing", offset);
        source.wait_committed("billing", offset);
    }
    switch(&pair, "source");
    assert_eq!(source.consume("billing"), Vec::from_iter(0..50));
}

#[test]
fn an_idle_group_that_is_deleted_at_the_old_primary_belongs_to_the_new_one() {
    let (mut pair, source, target) = linked();
    switch(&pair, "target");
    pair.node.stop();
    pair.source.stub.store().groups =
        [("TOOLS_CONSUMER".to_owned(), json!({ "consumeEnable": true }))].into_iter().collect();
    pair.node.start_again();
    wait(&pair.node, GROUPS, "the new home", |groups| groups["items"][0]["home"] == "target");
    target.send(40..50);
    target.commit("billing", 45);
    source.wait_committed("billing", 45);
    assert!(pair.source.stub.store().groups.contains_key("billing"));
}

#[test]
fn a_topic_that_is_created_again_at_once_needs_one_decision() {
    let (mut pair, source, target) = linked();
    switch(&pair, "target");
    pair.node.wait_through("dr.back.orders", 40);
    pair.node.stop();
    pair.target.stub.store().create_topic(TOPIC, 1);
    target.send(40..100);
    pair.node.start_again();
    wait(&pair.node, LINK, "both faults", |link| link["figures"]["stream_states"]["faulted"] == 2);
    pair.run("stream resolve dr.back.orders --all --restart earliest");
    wait(&pair.node, LINK, "both ways", |link| link["figures"]["stream_states"]["running"] == 2);
    switch(&pair, "source");
    assert_eq!([source.held(), target.held()], [0..100, 40..100].map(Vec::from_iter));
}
