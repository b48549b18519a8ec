//! Stand-ins for a cloud, and the steps that tests with hosted instances share.

pub mod management;
pub mod vendor;

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::brokers::{Access, Cluster};
use crate::fixture::Fixture;
use crate::java;
use crate::link::wait;

/// Runs a line, and returns all that it has printed.
pub fn run(fixture: &Fixture, line: &str, succeeds: bool) -> String {
    let output = fixture.node.shell(&format!("causeway {line}"), &[]);
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    println!("$ causeway {line}\n{printed}");
    assert_eq!(output.status.success(), succeeds, "{line}");
    printed
}

pub fn has(printed: &str, texts: &[&str]) {
    let words = Vec::from_iter(printed.split_whitespace()).join(" ");
    texts.iter().for_each(|text| assert!(words.contains(text), "{text:?} is missing"));
}

/// The capabilities that an instance lacks. All have been tried.
pub fn lacking(fixture: &Fixture, instance: &str, topic: &str) -> Vec<String> {
    let test = fixture.node.post(&format!("/v1/instances/{instance}:test?topic={topic}&round_trip=true"), &json!({}));
    let tried = test["capabilities"].as_array().unwrap();
    assert!(test["passed"] == true && tried.iter().all(|one| one["verdict"] != "unknown"), "{test:#}");
    let lacking = tried.iter().filter(|one| one["verdict"] == "failed");
    lacking.map(|one| one["capability"].as_str().unwrap().to_owned()).collect()
}

/// Wait for the copies first: without any, a group has nothing to repeat.
pub fn wait_synced(fixture: &Fixture, group: &str) {
    wait(&fixture.node, "/v1/links/dr/groups", "the offsets of the group", |groups| {
        let is_synced = |one: &Value| one["name"] == group && one["repeated_messages"] == 0 && one["why"].is_null();
        groups["items"].as_array().is_some_and(|items| items.iter().any(is_synced))
    });
}

/// Like [`wait_synced`] for a group of the hosted instance whose consumers came and went too fast to be seen.
pub fn place_stopped(fixture: &Fixture, group: &str) {
    wait(&fixture.node, "/v1/links/dr/groups", "the group's home", |groups| {
        let is_known = |one: &Value| one["name"] == group && one["home"] == "cloud" && one["why"].is_null();
        groups["items"].as_array().is_some_and(|items| items.iter().any(is_known))
    });
    run(fixture, &format!("link resync-group dr {group} --committed"), true);
    wait_synced(fixture, group);
}

pub fn wait_messages(cluster: &Cluster, topic: &str, queues: u32, count: usize) {
    let began = Instant::now();
    while cluster.admin().messages(topic, queues) < i64::try_from(count).unwrap() {
        assert!(began.elapsed() < Duration::from_secs(120), "{topic} does not get {count} messages");
        sleep(Duration::from_millis(200));
    }
}

/// Counts the deliveries of each order to a group.
#[derive(Default)]
pub struct Ledger(BTreeMap<usize, usize>);

impl Ledger {
    pub fn consume(&mut self, access: &Access, (topic, group): (&str, &str), count: Option<usize>) {
        for message in java::consume(access, topic, group, "number", count) {
            *self.0.entry(message.value.parse().unwrap()).or_default() += 1;
        }
    }

    pub fn expect_each_once(&self, orders: usize) {
        assert_eq!(self.0, (0..orders).map(|order| (order, 1)).collect());
    }
}
