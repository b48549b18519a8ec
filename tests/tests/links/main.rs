//! Links between real clusters: topics, consumer groups, users, drills, and the move of producers and consumers.

mod access_control;
mod delayed;
mod drift;
mod drills;
mod failover_rule;
mod follow;
mod groups;
mod lost_region;
mod monitoring;
mod pops;
mod queues;
mod sites;
mod source_of_4_9;
mod switchover;
mod topics;

use std::time::Duration;

use causeway_tests::fixture::{Fixture, ORDERS};
use causeway_tests::scenario::node::Node;
use serde_json::Value;

/// The link of these tests.
const LINK: &str = "/v1/links/dr";

/// Its consumer groups.
const GROUPS: &str = "/v1/links/dr/groups";

const READINESS: &str = "/v1/links/dr/readiness";

/// Timeout for a status. Nodes check for some changes only once a minute.
const STATUS_TIMEOUT: Duration = Duration::from_secs(100);

/// Polls a path until the answer is as wanted.
fn wait(node: &Node, path: &str, what: &str, wanted: impl Fn(&Value) -> bool) -> Value {
    node.wait_for(path, what, STATUS_TIMEOUT, wanted)
}

/// The check of a subject in the answer of [`READINESS`]; null if there is none.
fn check(readiness: &Value, subject: &str) -> Value {
    let checks = readiness["checks"].as_array().map_or(&[][..], Vec::as_slice);
    checks.iter().find(|check| check["subject"] == subject).cloned().unwrap_or_default()
}

/// Creates the link with these options, and waits until it has copied all orders.
fn link(fixture: &Fixture, options: &[&str]) {
    fixture.run(&[&["link", "create", "dr", "--from", "source", "--to", "target"], options].concat());
    // Delayed messages have two streams of their own.
    let streams = if options.contains(&"--delayed") { 3 } else { 1 };
    wait(&fixture.node, LINK, "all streams", |link| link["figures"]["streams"] == streams);
    fixture.wait("dr.orders", ORDERS);
}
