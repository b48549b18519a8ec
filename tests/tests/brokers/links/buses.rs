//! Event buses take events while a link moves their instance's other topics.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use causeway_tests::brokers::admin::TopicSettings;
use causeway_tests::events::{Publisher, wait_count};
use causeway_tests::fixture::{Fixture, SOURCE};
use causeway_tests::java;
use serde_json::{Value, json};

use super::{LINK, READINESS, STATUS_TIMEOUT, check, wait};

const EVENTS: &str = "CAUSEWAY_BUS_shop";

fn put(fixture: &Fixture, bus: &str) -> Result<(), String> {
    let event = json!([{ "specversion": "1.0", "id": "1", "source": "test", "type": "paid" }]).to_string();
    Publisher::new(fixture.node.token()).put(fixture.node.address(), bus, &event).map_err(|error| error.to_string())
}

fn wait_copied(fixture: &Fixture, topics: &[&str]) {
    wait(&fixture.node, "/v1/streams", "the topics of the buses", |streams| {
        let items = streams["items"].as_array().unwrap();
        topics.iter().all(|topic| items.iter().any(|stream| stream["name"] == format!("dr.{topic}")))
    });
    for topic in topics {
        fixture.node.wait_condition(&format!("dr.{topic}"), "running", None);
    }
}

fn switch_over(fixture: &Fixture, to: &str, route_seconds: &str) {
    fixture.run(&["link", "switchover", "dr", "--to", to, "--route-seconds", route_seconds]);
}

/// Needs link `dr` with `source` as its primary. Bus `shop` is at the source, and bus `depot` at the target.
pub(super) fn expect_buses_to_stay_open(fixture: &mut Fixture) {
    for topic in ["paid", "failed", "stock"] {
        fixture.source.admin().create_topic(topic, 1);
    }
    fixture.run(&["bus", "create", "shop", "--instance", "source", "--queues", "1"]);
    fixture.run(&["rule", "create", "shop/all", "--pattern", r#"{"type":["paid"]}"#]);
    let place = ["--set", "instance=source", "--set", "topic=paid", "--dead-letters", "source/failed"];
    fixture.run(&[&["target", "create", "shop/all/writer", "--type", "rocketmq"], &place[..]].concat());
    fixture.run(&["source", "create", "reader", "--bus", "shop", "--rocketmq", "source/stock"]);
    put(fixture, "shop").unwrap();
    let traces = format!("{EVENTS}_TRACE");
    wait_copied(fixture, &[EVENTS, &traces, "paid", "failed", "stock"]);

    let accepted = 1 + put_during_a_switchover(fixture);
    let source = fixture.source.access();
    let closed = [EVENTS, &traces, "failed", "paid"].map(|topic| java::is_closed(&source, topic));
    assert_eq!(closed, [false, false, false, true], "the topic of a target is an application's");
    expect_warnings(fixture);

    // As after a switchover of an earlier release. The new process has no route from before.
    fixture.node.stop();
    fixture.source.admin().create_topic_with(&TopicSettings { permission: 4, ..TopicSettings::new(EVENTS, 1) });
    fixture.node.start_again();
    let began = Instant::now();
    while let Err(why) = put(fixture, "shop") {
        assert!(began.elapsed() < STATUS_TIMEOUT, "{why}");
        std::thread::sleep(Duration::from_millis(200));
    }
    // The copy at the primary is no reference for the topic of the bus.
    fixture.target.admin().create_topic(EVENTS, 2);
    let aligned = fixture.node.post("/v1/links/dr:align", &json!({})).to_string();
    assert!(!aligned.contains(EVENTS), "{aligned}");

    wait_copied(fixture, &["back.stock"]);
    switch_over(fixture, "source", "0");
    wait_count(&fixture.node, "writer", "delivered", accepted + 1);

    // A bus on a topic that is closed at the standby. It stays open when a failover leaves that instance.
    fixture.run(&["bus", "create", "depot", "--instance", "target", "--topic", "stock"]);
    put(fixture, "depot").unwrap();
    switch_over(fixture, "target", "0");
    fixture.run(&["link", "failover", "dr", "--to", "source", "--force"]);
    wait(&fixture.node, LINK, "the end of the failover", |link| link["operation"].is_null());
    assert_eq!([SOURCE, "stock"].map(|topic| java::is_closed(&fixture.target.access(), topic)), [true, false]);
}

/// Returns the number of events. They must not prolong the switchover.
fn put_during_a_switchover(fixture: &Fixture) -> usize {
    let event = json!([{ "specversion": "1.0", "id": "2", "source": "test", "type": "paid" }]).to_string();
    let (publisher, address) = (Publisher::new(fixture.node.token()), fixture.node.address());
    let (is_over, began) = (AtomicBool::new(false), Instant::now());
    std::thread::scope(|scope| {
        let putting = scope.spawn(|| {
            let mut accepted = 0;
            while !is_over.load(Ordering::Relaxed) && began.elapsed() < STATUS_TIMEOUT {
                publisher.put(address, "shop", &event).unwrap();
                accepted += 1;
                std::thread::sleep(Duration::from_millis(200));
            }
            accepted
        });
        switch_over(fixture, "target", "2");
        is_over.store(true, Ordering::Relaxed);
        putting.join().unwrap()
    })
}

/// Readiness and plans warn, and show no names to a user who may not see buses.
fn expect_warnings(fixture: &mut Fixture) {
    let readiness = fixture.node.get(READINESS);
    let buses = check(&readiness, "buses");
    let message = buses["message"].as_str().unwrap_or_default();
    assert_eq!(buses["verdict"], "at_risk", "{readiness:#}");
    for part in ["not protected", "at source: shop", "lost: reader", "lost: shop/all/writer"] {
        assert!(message.contains(part), "{message}");
    }
    assert_eq!(check(&readiness, "standby")["verdict"], "ready", "open topics of a bus are no fault: {readiness:#}");
    fixture.run(&["site", "create", "east", "--stage", "dr"]);
    for command in [
        "site readiness east",
        "site return east --dry-run",
        "link switchover dr --to source --dry-run",
        "link failover dr --to source --dry-run",
    ] {
        let output = fixture.node.command(&command.split(' ').collect::<Vec<_>>());
        assert!(String::from_utf8_lossy(&output.stdout).contains("protected"), "{command}: {output:?}");
    }
    fixture.run(&["site", "delete", "east"]);

    let admin = fixture.node.token().to_owned();
    fixture.run(&["user", "create", "ann", "--role", "viewer", "--streams", "dr"]);
    let made: Value = serde_json::from_str(&fixture.run(&["user", "token", "ann", "--output", "json"])).unwrap();
    fixture.node.set_token(made["token"].as_str().unwrap());
    let limited = check(&fixture.node.get(READINESS), "buses");
    assert_eq!(limited["message"], "event buses use topics of link dr, and are not protected");
    fixture.node.set_token(&admin);
}
