//! The consumer group that one team names in a stream does not harm the group of that name of another team.

use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_tests::brokers::Cluster;
use causeway_tests::fixture::Fixture;
use causeway_tests::java;
use causeway_tests::orders::{QUEUES, messages};
use serde_json::{Value, json};

use super::{GROUPS, READINESS, STATUS_TIMEOUT, check, wait};

const DRIFT: &str = "/v1/links/dr/drift";

fn wait_until(what: &str, is_done: impl Fn() -> bool) {
    let began = Instant::now();
    while !is_done() {
        assert!(began.elapsed() < STATUS_TIMEOUT, "waited for {what}");
        sleep(Duration::from_millis(100));
    }
}

fn commit(cluster: &Cluster, group: &str, topic: &str, offset: i64) {
    let mut offsets = cluster.group_offsets_of(0);
    (0..QUEUES).for_each(|queue| offsets.commit(group, topic, queue, offset));
}

/// Commits an offset at the source, and waits until the target has it.
fn expect_synced(fixture: &Fixture, group: &str, topic: &str, offset: i64) {
    commit(&fixture.source, group, topic, offset);
    // Asking for one offset would create the group at a broker of 5.x.
    let place = (format!("{topic}@{group}"), 0);
    wait_until(&format!("{place:?}"), || fixture.target.group_offsets_of(0).all().get(&place) == Some(&offset));
}

/// Creates a stream from the topic `payments` as the team that is limited to it.
fn create_stream(fixture: &mut Fixture, token: &str, instance: &str, group: &str) {
    let admin = fixture.node.token().to_owned();
    fixture.node.set_token(token);
    // Searches for the group must not find the topic.
    let name = format!("payments-{}", group.to_uppercase());
    let (from, to) = (format!("{instance}/payments"), format!("target/{name}"));
    let options = ["--start", "earliest", "--consumer-group", group];
    fixture.run(&[&["stream", "create", &name, "--from", &from, "--to", &to], &options[..]].concat());
    fixture.node.set_token(&admin);
}

/// Settings of a group that differ, each with whether `sync-settings` would change it.
fn differences(fixture: &Fixture, group: &str) -> Vec<(Value, Value)> {
    let drift = fixture.node.get(DRIFT);
    let own = drift["differences"].as_array().unwrap().iter().filter(|found| found["name"] == group);
    own.map(|found| (found["setting"].clone(), found["is_alignable"].clone())).collect()
}

/// Needs link `dr` for all topics and groups, before any switchover.
pub(super) fn expect_groups_safe_from_streams(fixture: &mut Fixture) {
    fixture.run(&["link", "update", "dr", "--policies", "[]"]);
    for topic in ["payroll", "payments"] {
        fixture.source.admin().create_topic(topic, QUEUES);
        java::send(&fixture.source.access(), topic, &messages(0..40));
    }
    fixture.source.admin().create_group(0, "wages");
    expect_synced(fixture, "wages", "payroll", 5);
    expect_synced(fixture, "wages", "payments", 5);
    fixture.run(&["user", "create", "team", "--role", "operator", "--streams", "payments*", "--topics", "payments*"]);
    let made: Value = serde_json::from_str(&fixture.run(&["user", "token", "team", "--output", "json"])).unwrap();
    let token = made["token"].as_str().unwrap();

    // The application's offsets and settings are synced, also in the stream's own topic.
    create_stream(fixture, token, "source", "wages");
    expect_synced(fixture, "wages", "payroll", 9);
    expect_synced(fixture, "wages", "payments", 9);
    fixture.source.admin().put_group(0, &json!({ "groupName": "wages", "retryMaxTimes": 3 }));
    assert_eq!(differences(fixture, "wages"), [(json!("retryMaxTimes"), json!(true))]);

    // A group that the standby lacks is not created closed there. A stream that reads the standby delays no offset.
    fixture.source.admin().create_group(0, "bonuses");
    create_stream(fixture, token, "target", "bonuses");
    create_stream(fixture, token, "target", "pensions");
    create_stream(fixture, token, "source", "progress");
    wait_until("the refusal", || {
        let log = std::fs::read_to_string(fixture.node.log()).unwrap();
        log.lines().any(|line| line.contains("progress is not shown") && line.contains("bonuses"))
    });
    assert_eq!(fixture.target.admin().traces(0, "bonuses"), [""; 0]);
    expect_synced(fixture, "bonuses", "payments", 7);
    assert_eq!(differences(fixture, "bonuses"), []);

    // The stream had the name first.
    wait_until("the stream's progress", || fixture.target.admin().traces(0, "pensions").contains(&"offsets"));
    fixture.source.admin().create_group(0, "pensions");
    expect_synced(fixture, "pensions", "payroll", 3);
    assert_eq!(differences(fixture, "pensions"), [], "it is open at the standby");
    // The stream's last offsets stay, and would count if the application began that topic there.
    wait(&fixture.node, READINESS, "the advice", |found| found.to_string().contains("link resync-group dr pensions"));
    fixture.run(&["link", "resync-group", "dr", "pensions"]);

    // Only the stream's own group is left out, and not in silence.
    wait_until("the stream's progress", || fixture.source.admin().traces(0, "progress").contains(&"offsets"));
    wait(&fixture.node, GROUPS, "the reason", |groups| groups.to_string().contains("in payments are the progress"));
    let consumers = check(&fixture.node.get(READINESS), "consumers");
    assert!(consumers["verdict"] == "at_risk" && consumers.to_string().contains("progress"), "{consumers:#}");
    assert_eq!(differences(fixture, "progress"), []);
    assert_eq!(fixture.target.admin().traces(0, "@progress"), [""; 0]);

    // The closed group that a deleted stream leaves behind does not close its namesake at the standby.
    fixture.source.admin().put_group(0, &json!({ "groupName": "local", "consumeEnable": false }));
    fixture.target.admin().create_topic("of-target", QUEUES);
    fixture.target.admin().create_group(0, "local");
    commit(&fixture.target, "local", "of-target", 0);
    assert_eq!(differences(fixture, "local"), [(json!("consumeEnable"), json!(false))]);
}
