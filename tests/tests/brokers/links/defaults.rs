//! A link without options loses nothing that applications would have got, although its primary never returns.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use causeway_tests::brokers::Version;
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};
use causeway_tests::java;
use causeway_tests::orders::{held, messages, numbers};
use causeway_tests::scenario::Topic;
use serde_json::{Value, json};

use super::{LINK, READINESS, STATUS_TIMEOUT, check, link, wait};

/// The delay of level 5.
const DELAY: Duration = Duration::from_secs(60);

/// The order that becomes a dead letter of `billing`, and the one that `audit` has to retry.
const DEAD: usize = 7;
const FAILING: usize = 9;

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis().try_into().unwrap()
}

/// The orders that the primary has acknowledged, and those that each group has finished.
#[derive(Default)]
struct Ledger {
    acknowledged: BTreeSet<usize>,
    billing: BTreeSet<usize>,
    audit: BTreeSet<usize>,
}

impl Ledger {
    fn send(&mut self, fixture: &Fixture, orders: Range<usize>, delay: Option<(&str, String)>) {
        let mut messages = messages(orders.clone());
        let property = delay.map(|(name, value)| (name.to_owned(), value));
        messages.iter_mut().for_each(|message| message.properties.extend(property.clone()));
        java::send(&fixture.source.access(), SOURCE, &messages);
        self.acknowledged.extend(orders);
    }
}

fn consume(cluster: &causeway_tests::brokers::Cluster, group: &str, options: &[(&str, &str)]) -> BTreeSet<usize> {
    let usual = [("topic", SOURCE), ("group", group), ("property", "number"), ("idle", "2000")];
    let report = java::run("Consume", &cluster.access(), &[&usual, options].concat());
    report.iter().map(|line| line["value"].as_str().unwrap().parse().unwrap()).collect()
}

/// Time until which a failover would lose nothing, in ms since 1970.
fn safe_until(readiness: &Value) -> Option<f64> {
    Some(readiness["at"].as_f64()? - readiness["rpo_seconds"].as_f64()? * 1_000.0)
}

fn survives_the_loss_of_its_primary(version: Version) {
    let mut fixture = Fixture::with_timers(version, version);
    let mut ledger = Ledger { acknowledged: (0..ORDERS).collect(), ..Ledger::default() };
    link(&fixture, &[]);
    assert_eq!(fixture.node.get(LINK)["by_default"], json!(["delayed", "dead_letters", "sync_settings"]));

    ledger.billing = consume(&fixture.source, "billing", &[("fails", &DEAD.to_string()), ("retries", "0")]);
    ledger.audit = consume(&fixture.source, "audit", &[("fails", &FAILING.to_string())]);
    assert!(!ledger.billing.contains(&DEAD) && !ledger.audit.contains(&FAILING));
    ledger.send(&fixture, ORDERS..ORDERS + 10, None);
    let first_due = Instant::now() + DELAY;
    ledger.send(&fixture, ORDERS + 10..ORDERS + 20, Some(("DELAY", "5".to_owned())));
    if version >= Version::V5_1_4 {
        let due = u128::from(now_ms()) + DELAY.as_millis();
        ledger.send(&fixture, ORDERS + 20..ORDERS + 30, Some(("TIMER_DELIVER_MS", due.to_string())));
    }
    let acknowledged_at = now_ms() as f64;
    wait(&fixture.node, READINESS, "an RPO that covers all orders", |readiness| {
        ["topics", "consumers", "delayed"].iter().all(|subject| check(readiness, subject)["verdict"] == "ready")
            && readiness["lag_messages"] == 0
            && safe_until(readiness) > Some(acknowledged_at)
    });

    fixture.source.brokers[0].kill9();
    assert!(Instant::now() < first_due, "the test was too slow to prove anything");
    let plan = fixture.run(&["link", "failover", "dr", "--to", "target", "--force"]);
    assert!(!plan.contains("delayed messages and waiting retries would be missing"), "{plan}");

    let letters = Topic { cluster: &fixture.target, name: "%DLQ%billing", queues: 1 };
    assert_eq!(numbers(&held(letters, fixture.folder.path())), [(0, vec![DEAD])].into());
    ledger.billing.insert(DEAD);
    // A standby without timers rounds the rest of a delay up to a level.
    wait(&fixture.node, LINK, "the delayed orders", |_| {
        fixture.target.admin().messages(SOURCE, 2) >= i64::try_from(ledger.acknowledged.len()).unwrap()
    });
    for (group, mut finished) in [("billing", ledger.billing), ("audit", ledger.audit)] {
        let began = Instant::now();
        while finished != ledger.acknowledged {
            let missing = &ledger.acknowledged - &finished;
            assert!(began.elapsed() < STATUS_TIMEOUT, "group {group} lacks {missing:?}");
            finished.extend(consume(&fixture.target, group, &[]));
        }
    }
}

#[test]
fn a_link_without_options_survives_the_loss_of_a_primary_of_4_9() {
    survives_the_loss_of_its_primary(Version::V4_9_7);
}

#[test]
fn a_link_without_options_survives_the_loss_of_a_primary_of_5_5() {
    survives_the_loss_of_its_primary(Version::V5_5_1);
}

mod soak {
    use super::*;

    #[test]
    fn a_failover_counts_the_timers_that_a_standby_of_4_9_cannot_take() {
        let mut fixture = Fixture::with_timers(Version::V5_5_1, Version::V4_9_7);
        link(&fixture, &[]);
        let tomorrow = Some(("TIMER_DELAY_SEC", "86400".to_owned()));
        Ledger::default().send(&fixture, ORDERS..ORDERS + 2, tomorrow);
        let acknowledged_at = now_ms() as f64;
        wait(&fixture.node, READINESS, "an RPO that covers the timers", |readiness| {
            let is_named = check(readiness, "delayed").to_string().contains("has no timers");
            is_named && readiness["verdict"] == "at_risk" && safe_until(readiness) > Some(acknowledged_at)
        });

        fixture.source.brokers[0].kill9();
        let failover = ["link", "failover", "dr", "--to", "target", "--force"];
        let plan = fixture.run(&[&failover[..], &["--dry-run"]].concat());
        assert!(plan.contains("target has no timers"), "{plan}");
        let result = fixture.node.command(&failover);
        let remarks = String::from_utf8_lossy(&result.stderr);
        assert!(remarks.contains("delayed messages that target could not take: up to 2"), "{remarks}");
        assert_eq!(fixture.node.get(&format!("{LINK}/moves"))["items"][0]["undelivered_messages"], 2);
    }
}
