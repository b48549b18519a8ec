//! Events over one bus to several targets, while nodes and targets are killed at random.
//!
//! Every event that a rule matches must reach its target, no other one may, each repeat must have the id of its event,
//! and the events of one key must first arrive in the order in which they were put.

mod sinks;

use std::collections::BTreeSet;
use std::ops::Range;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

pub use self::sinks::Kind;
use self::sinks::Sink;
use crate::brokers::{Cluster, ClusterSettings, Version};
use crate::events::Publisher;
use crate::members::{Members, succeeded};
use crate::random::Random;
use crate::scenario::markdown::{Table, grouped, heading};
use crate::scenario::node::NodeSettings;

/// Events with the same number modulo this one have the same order key.
const KEYS: u64 = 64;
pub(super) const BATCH: u64 = 100;
const END_TIMEOUT: Duration = Duration::from_secs(600);

/// A condition on the number of an event.
type Condition = fn(u64) -> bool;

/// The pattern of each rule, and the same as a condition.
const RULES: [(&str, Condition); 5] = [
    ("{}", |_| true),
    (r#"{"data":{"amount":[{"numeric":["<",500]}]}}"#, |number| number * 7 % 1_000 < 500),
    (r#"{"type":["order.0"]}"#, |number| number.is_multiple_of(3)),
    (r#"{"source":[{"suffix":"-1"}]}"#, |number| number % 4 == 1),
    (r#"{"type":[{"anything-but":"order.0"}],"source":["shop-2"]}"#, |number| {
        !number.is_multiple_of(3) && number % 4 == 2
    }),
];

#[derive(Debug, Clone)]
pub struct EventsPlan {
    pub events: u64,
    /// Events a second.
    pub rate: u64,
    /// At most five. Each has a rule of its own.
    pub targets: Vec<Kind>,
    pub seed: u64,
}

impl EventsPlan {
    pub fn short() -> Self {
        Self { events: 20_000, rate: 1_000, targets: vec![Kind::Redis, Kind::Http], seed: 20 }
    }

    pub fn long(events: u64, seed: u64) -> Self {
        let targets = vec![Kind::Rocketmq, Kind::Kafka, Kind::Postgresql, Kind::Redis, Kind::Http];
        Self { events, rate: 2_000, targets, seed }
    }
}

/// What one target received.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Received {
    pub(super) matching: usize,
    pub(super) missing: usize,
    /// Events that its rule does not match, or with another id than they were put with.
    pub(super) wrong: usize,
    pub(super) out_of_order: usize,
    pub(super) repeats: usize,
}

#[derive(Debug)]
pub struct EventsReport {
    plan: EventsPlan,
    node_kills: usize,
    /// Events that the publisher put again, because it had no answer.
    put_again: u64,
    /// With the number of its kills.
    targets: Vec<(Kind, usize, Received)>,
}

pub fn run(plan: &EventsPlan, progress: &mut dyn FnMut(&str)) -> EventsReport {
    let folder = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(ClusterSettings::new(Version::V5_5_0));
    let mut sinks: Vec<Sink> = plan.targets.iter().map(|kind| Sink::start(*kind)).collect();
    let mut members = Members::found(folder.path(), &["here"; 3], &NodeSettings::default());
    let node = members.any();
    node.register("here", &cluster.access());
    succeeded(&node.command(&["bus", "create", "soak", "--instance", "here"]));
    for (number, (sink, (pattern, _))) in sinks.iter().zip(RULES).enumerate() {
        let rule = json!({ "bus": "soak", "name": format!("rule-{number}"), "pattern": pattern, "targets": [sink.target(node)] });
        node.post("/v1/rules", &rule);
    }
    let addresses: Vec<String> = (0..members.count()).map(|place| members.node(place).address().to_owned()).collect();
    let publisher = Publisher::new(node.token());
    let (mut random, mut node_kills, mut kills) = (Random(plan.seed), 0, vec![0; sinks.len()]);
    let put_again = scope(|scope| {
        let firsts = (0..plan.events).step_by(usize::try_from(BATCH).unwrap());
        let batches = firsts.map(|first| first..plan.events.min(first + BATCH));
        let publishing = scope.spawn(|| publish(batches, plan.rate, &publisher, &addresses));
        // Nodes and targets take turns, so that a short run has both.
        while !publishing.is_finished() {
            sleep(Duration::from_millis(1_000 + random.below(3_000)));
            if node_kills <= kills.iter().sum::<usize>() {
                let place = busy_node(&members, &mut random);
                progress(&format!("killing node {}", place + 1));
                members.kill9(place);
                sleep(Duration::from_millis(500 + random.below(9_000)));
                members.start(place);
                members.wait_whole();
                node_kills += 1;
            } else {
                let index = usize::try_from(random.below(u64::try_from(sinks.len()).unwrap())).unwrap();
                progress(&format!("killing {:?}", plan.targets[index]));
                sinks[index].kill_for(Duration::from_millis(200 + random.below(3_000)));
                kills[index] += 1;
            }
        }
        publishing.join().unwrap()
    });
    progress("waiting for the last deliveries");
    wait_until_delivered(&members);
    let received = sinks.iter().zip(RULES).map(|(sink, (_, matches))| check(&sink.bodies(), plan.events, matches));
    let targets =
        plan.targets.iter().zip(kills).zip(received).map(|((kind, kills), received)| (*kind, kills, received));
    EventsReport { plan: plan.clone(), node_kills, put_again, targets: targets.collect() }
}

/// The node of a random target.
fn busy_node(members: &Members, random: &mut Random) -> usize {
    let owners: Vec<usize> = members.wait("a target with a node", |members| {
        let all = members.any().try_get("/v1/targets")?;
        let place = |status: &Value| (0..members.count()).find(|place| status["node"] == crate::members::name(*place));
        Some(all["items"].as_array()?.iter().filter_map(place).collect::<Vec<_>>()).filter(|all| !all.is_empty())
    });
    owners[usize::try_from(random.below(u64::try_from(owners.len()).unwrap())).unwrap()]
}

/// Puts each batch until some node confirms it. Returns the number of events that were put again.
pub(super) fn publish(
    batches: impl Iterator<Item = Range<u64>>,
    rate: u64,
    publisher: &Publisher,
    nodes: &[String],
) -> u64 {
    let (began, mut again, mut turn) = (Instant::now(), 0, 0);
    for numbers in batches {
        let event = |number: u64| {
            json!({
                "id": format!("event-{number}"), "source": format!("shop-{}", number % 4),
                "type": format!("order.{}", number % 3), "partitionkey": (number % KEYS).to_string(),
                "data": { "number": number, "amount": number * 7 % 1_000 },
            })
        };
        let (batch, tried) = (numbers.clone().map(event).collect::<Value>().to_string(), Instant::now());
        while let Err(error) = publisher.put(&nodes[turn % nodes.len()], "soak", &batch) {
            assert!(tried.elapsed() < END_TIMEOUT, "no node takes events: {error}");
            (turn, again) = (turn + 1, again + numbers.end - numbers.start);
            sleep(Duration::from_millis(50));
        }
        sleep((began + Duration::from_millis(numbers.end * 1_000 / rate)).saturating_duration_since(Instant::now()));
    }
    again
}

/// A status is a moment old, so it has to say the same for some seconds.
pub(super) fn wait_until_delivered(members: &Members) {
    let is_done = |all: &Value| {
        let is_done = |status: &Value| status["state"] == "running" && status["lag_events"] == 0;
        all["items"].as_array().is_some_and(|all| all.iter().all(is_done))
    };
    loop {
        let before = members.any().wait_for("/v1/targets", "the last deliveries", END_TIMEOUT, is_done);
        sleep(Duration::from_secs(4));
        if members.any().get("/v1/targets") == before {
            return;
        }
    }
}

/// Each body is the id and the number of an event.
pub(super) fn check(bodies: &[String], events: u64, matches: Condition) -> Received {
    let mut received =
        Received { matching: (0..events).filter(|number| matches(*number)).count(), ..Received::default() };
    let (mut seen, mut latest) = (BTreeSet::new(), [0; KEYS as usize]);
    for body in bodies {
        let number = body.split_once(' ').and_then(|(_, number)| number.parse::<u64>().ok());
        let is_right =
            |number: &u64| *number < events && matches(*number) && *body == format!("event-{number} {number}");
        match number.filter(is_right) {
            None => received.wrong += 1,
            Some(number) if !seen.insert(number) => received.repeats += 1,
            Some(number) => {
                let latest = &mut latest[usize::try_from(number % KEYS).unwrap()];
                received.out_of_order += usize::from(number < *latest);
                *latest = number.max(*latest);
            }
        }
    }
    Received { missing: received.matching - seen.len(), ..received }
}

impl EventsReport {
    pub fn failures(&self) -> Vec<String> {
        let failed = self.targets.iter().filter(|(_, _, got)| got.missing + got.wrong + got.out_of_order > 0);
        let failed = failed.map(|(kind, _, received)| format!("{kind:?}: {received:?}"));
        failed.chain((self.node_kills == 0).then(|| "no node was killed".to_owned())).collect()
    }

    pub fn markdown(&self, command: &str) -> String {
        let mut table = Table::new(&["target", "kills", "matching", "missing", "wrong", "out of order", "repeats"]);
        for (kind, kills, Received { matching, missing, wrong, out_of_order, repeats }) in &self.targets {
            let figures = [kills, matching, missing, wrong, out_of_order, repeats].map(|figure| grouped(*figure));
            table.row(&[format!("{kind:?}")].into_iter().chain(figures).collect::<Vec<_>>());
        }
        format!(
            "{}{} events at {} a second, three nodes, {} kills of a node. {} events were put again.\n\n{}",
            heading("Events while nodes and targets are killed", command, self.failures().is_empty()),
            grouped(self.plan.events),
            grouped(self.plan.rate),
            self.node_kills,
            grouped(self.put_again),
            table.text()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_check_finds_each_kind_of_fault() {
        let bodies =
            ["event-64 64", "event-0 0", "event-0 0", "other 2", "event-1 1", "event-200 200"].map(str::to_owned);
        let found = check(&bodies, 100, |number| number.is_multiple_of(2));
        assert_eq!(found, Received { matching: 50, missing: 48, wrong: 3, out_of_order: 1, repeats: 1 });
    }
}
