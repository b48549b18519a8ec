//! One contract for all targets, as a table of targets by cases. A cell is run, or has the reason why it cannot be.
//!
//! Each target drops what has failed after three retries, as with EventBridge's defaults. Trouble must cost no event.

mod databases;
mod kafka;
mod others;
mod web;

use std::collections::BTreeSet;
use std::thread::{scope, sleep};
use std::time::Duration;

use causeway_tests::events::{Publisher, wait_status};
use causeway_tests::proxy::{Direction, FaultProxy};
use causeway_tests::servers::{Kafka, Mariadb, Minio, OpenSearch, Postgresql, Rabbitmq, Redis};
use causeway_tests::shop::Shop;
use serde_json::{Value, json};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Case {
    Values,
    Restart,
    ReadOnly,
    Silence,
    Slowness,
    Quota,
    TooLarge,
    Password,
    Pooler,
}

const CASES: [Case; 9] = [
    Case::Values,
    Case::Restart,
    Case::ReadOnly,
    Case::Silence,
    Case::Slowness,
    Case::Quota,
    Case::TooLarge,
    Case::Password,
    Case::Pooler,
];

/// What a system does with a case.
enum Cell {
    /// It has begun or ended the trouble. For [`Case::TooLarge`], it takes at most 64 KiB now.
    Set,
    /// It has run a check of its own.
    Checked,
    Empty(&'static str),
}

const NO_POOLER: Cell = Cell::Empty("it has no poolers that share a session");

/// Not UTF-8.
const BYTES: &[u8] = b"\x00\xff\xfe'\\";

/// Members of an event, and the bytes that `$.data` stands for.
const BODIES: [(&str, &[u8]); 7] = [
    (r#""data":9007199254740993"#, b"9007199254740993"),
    (r#""data":1.10"#, b"1.10"),
    (r#""data":false"#, b"false"),
    (r#""data":"a\u0000\n""#, b"a\0\n"),
    (r#""data":"2026-01-02T03:04:05+08:00""#, b"2026-01-02T03:04:05+08:00"),
    (r#""data":{"b": [null], "a": 1e400}"#, br#"{"b": [null], "a": 1e400}"#),
    (r#""data_base64":"AP/+J1w=""#, BYTES),
];

trait System {
    /// The address to put a faulty network in front of; none if clients are sent on to another one.
    fn address(&self) -> Option<String>;

    /// Of a target that stores the id and the data of each event.
    fn parameters(&self, address: &str) -> Value;

    /// The ids that it has stored.
    fn ids(&mut self) -> Vec<String>;

    fn set(&mut self, row: &mut Row<'_>, case: Case, is_on: bool) -> Cell;
}

/// A type of target, with a bus of that name.
struct Row<'s> {
    shop: &'s Shop,
    kind: &'static str,
    network: Option<FaultProxy>,
    parameters: Value,
    sent: Vec<String>,
}

impl Row<'_> {
    /// Adds a rule with one target, which gets the events of this type. Returns the name of that target.
    fn add(&self, rule: &str, changes: &Value) -> String {
        let (mut parameters, id) = (self.parameters.clone(), format!("{}-{rule}", self.kind));
        parameters.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        let target = json!({ "id": id, "type": self.kind, "parameters": parameters, "retry": "backoff_retry", "errors_tolerance": "all" });
        self.shop.node.post(
            "/v1/rules",
            &json!({ "bus": self.kind, "name": rule, "pattern": { "type": [rule] }, "targets": [target] }),
        );
        id
    }

    /// Puts events, each with its id and further members.
    fn put<'m>(&self, rule: &str, events: impl IntoIterator<Item = (String, &'m str)>) {
        let all = events
            .into_iter()
            .map(|(id, members)| format!(r#"{{"id":"{id}","source":"s","type":"{rule}",{members}}}"#));
        Publisher::new(self.shop.node.token())
            .put(self.shop.node.address(), self.kind, &format!("[{}]", Vec::from_iter(all).join(",")))
            .unwrap();
    }

    /// Has a new target try events with the ids 0, 1 and so on. Returns the number of those that it refuses.
    fn deliver(&self, rule: &str, changes: &Value, members: &[&str]) -> usize {
        let target = self.add(rule, changes);
        self.put(rule, members.iter().enumerate().map(|(id, members)| (id.to_string(), *members)));
        let status = wait_status(&self.shop.node, &target, "all events", |status| {
            count(status, "delivered") + count(status, "dropped") >= members.len()
        });
        self.shop.shell(&format!("causeway rule delete {}/{rule}", self.kind));
        count(&status, "dropped")
    }

    fn expect_bodies(&self, changes: &Value, read: impl FnOnce() -> Vec<Vec<u8>>) -> Cell {
        assert_eq!(self.deliver("bodies", changes, &BODIES.map(|(members, _)| members)), 0);
        assert_eq!(read(), BODIES.map(|(_, bytes)| bytes));
        Cell::Checked
    }

    /// Puts events of 8 KB that have to arrive.
    fn send(&mut self, events: usize) {
        let events = if self.parameters["text"].is_null() { events } else { 1 };
        let (new, data) = (
            Vec::from_iter((0..events).map(|number| format!("e{}", self.sent.len() + number))),
            format!(r#""data":"{}""#, "x".repeat(8_000)),
        );
        self.put("all", new.iter().map(|id| (id.clone(), &*data)));
        self.sent.extend(new);
    }

    fn wait(&self, what: &str, wanted: impl Fn(&Value) -> bool) -> Value {
        wait_status(&self.shop.node, &format!("{}-all", self.kind), what, wanted)
    }

    fn wait_delivered(&self) -> Value {
        self.wait("all events", |status| {
            count(status, "delivered") >= self.sent.len() && status["state"] == "running" && status["lag_events"] == 0
        })
    }

    /// Returns whether a command about the target succeeds.
    fn command(&self, verb: &str, options: &str) -> bool {
        loop {
            let output = self.shop.try_shell(&format!("causeway target {verb} {0}/all/{0}-all {options}", self.kind));
            if !String::from_utf8_lossy(&output.stderr).contains("under way") {
                return output.status.success();
            }
            sleep(Duration::from_secs(1));
        }
    }

    fn set(&mut self, system: &mut impl System, case: Case, is_on: bool) -> Cell {
        match (&self.network, case) {
            (Some(network), Case::Silence) => network.set_stalled(Direction::ToClient, is_on),
            (Some(network), Case::Slowness) => network.set_bandwidth(Direction::ToServer, is_on.then_some(32_000)),
            _ => return system.set(self, case, is_on),
        }
        Cell::Set
    }

    fn run(&mut self, system: &mut impl System, case: Case) -> Option<&'static str> {
        let seconds = if matches!(case, Case::Silence | Case::Slowness) { 3 } else { 30 };
        assert!(self.command("update", &format!("--set timeout_seconds={seconds}")));
        let before = self.wait_delivered();
        match self.set(system, case, true) {
            Cell::Empty(why) => return Some(why),
            Cell::Checked => return None,
            Cell::Set => {}
        }
        // Settings of a server apply to new sessions.
        self.network.iter().for_each(FaultProxy::cut);
        if case == Case::TooLarge {
            self.put("all", [("large".to_owned(), &*format!(r#""data":"{}""#, "x".repeat(100_000)))]);
        }
        self.send(20);
        match case {
            Case::Slowness | Case::TooLarge => drop(self.wait_delivered()),
            _ => drop(self.wait(&format!("{case:?} to show"), |status| {
                status["state"] == "blocked" && status["retrying"]["event"].is_string()
            })),
        }
        if case == Case::Restart {
            // A check that only connects finds the faulty network.
            let only_connects = ["http", "destination", "dingtalk", "feishu", "wecom"].contains(&self.kind);
            assert!(only_connects || !self.command("test", ""), "the health check passes");
            self.wait("more than three retries", |status| {
                count(status, "retries") == 0 || count(status, "retries") > count(&before, "retries") + 3
            });
        }
        self.set(system, case, false);
        assert_eq!(
            count(&self.wait_delivered(), "dropped") - count(&before, "dropped"),
            usize::from(case == Case::TooLarge),
            "{case:?}"
        );
        None
    }
}

fn count(status: &Value, name: &str) -> usize {
    status["counts"][name].as_u64().unwrap().try_into().unwrap()
}

/// Runs all cases, and returns the line of the table.
fn row(shop: &Shop, kind: &'static str, mut system: impl System) -> String {
    shop.shell(&format!("causeway bus create {kind} --instance qingdao --queues 1 --traces false"));
    let network = system.address().map(|address| FaultProxy::start("127.0.0.1:0", &address));
    let parameters =
        system.parameters(&network.as_ref().map(|network| network.address().to_string()).unwrap_or_default());
    let mut row = Row { shop, kind, network, parameters, sent: Vec::new() };
    row.add("all", &json!({}));
    row.send(1);
    row.wait_delivered();
    assert!(row.command("test", ""), "the health check of {kind} fails");
    let cells = CASES.map(|case| {
        println!("{kind}: {case:?}");
        row.run(&mut system, case).unwrap_or("passed")
    });
    assert_eq!(BTreeSet::from_iter(system.ids()), BTreeSet::from_iter(row.sent), "{kind}");
    format!("| {kind} | {} |", cells.join(" | "))
}

#[test]
fn every_target_keeps_values_and_outlasts_trouble() {
    let shop = &Shop::start();
    shop.shell("causeway target allow 127.0.0.1");
    // Few large servers at a time. The mocks mostly wait.
    let table: Vec<String> = scope(|scope| {
        let mut rows = vec![
            scope.spawn(|| {
                vec![
                    row(shop, "kafka", Kafka::start(&["all", "unusual", "mirror", "compacted"])),
                    row(shop, "redis", Redis::start()),
                ]
            }),
            scope.spawn(|| {
                vec![
                    row(shop, "postgresql", Postgresql::start()),
                    row(shop, "mysql", Mariadb::start()),
                    row(shop, "s3", Minio::start()),
                ]
            }),
            scope
                .spawn(|| vec![row(shop, "opensearch", OpenSearch::start()), row(shop, "rabbitmq", Rabbitmq::start())]),
            scope.spawn(|| others::on_instance(shop)),
        ];
        rows.extend(
            ["http", "destination", "dingtalk", "feishu", "wecom"]
                .map(|kind| scope.spawn(move || vec![row(shop, kind, web::Mock::start(shop, kind))])),
        );
        rows.into_iter().flat_map(|rows| rows.join().unwrap()).collect()
    });
    println!("| | {} |\n{}", CASES.map(|case| format!("{case:?}")).join(" | "), table.join("\n"));
    assert!(shop.node.get("/v1/overview")["losing_readers"].as_u64() > Some(0), "the headline hides dropped events");
    assert_eq!(table.len(), shop.node.get("/v1/target-types")["items"].as_array().unwrap().len(), "a type has no row");
}
