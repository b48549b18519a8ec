//! Event buses: events a second and CPU into a bus and out of it, and the time from a put to a webhook.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use causeway_tests::events::{Publisher, wait_status};
use causeway_tests::measure::page::{median, processor, rounded, section};
use causeway_tests::members::succeeded;
use causeway_tests::scenario::markdown::{Table, grouped};
use causeway_tests::scenario::node::{Node, NodeSettings};
use causeway_tests::servers::{Kafka, PASSWORD, Postgresql, USER};
use causeway_tests::web::{Response, Web};
use clap::{Args, ValueEnum};
use serde_json::json;

use super::arena::{Arena, Cost};
use super::latency::Latency;

const PUBLISHERS: u64 = 8;
const LATENCY_RATE: u64 = 1_000;
const LATENCY_SECONDS: u64 = 15;

/// From a put to the webhook, in microseconds.
struct Delays {
    all: Latency,
    /// Without the first second, in which the node opens and verifies its connections to the broker.
    warm: Latency,
}

#[derive(Debug, Args)]
pub(super) struct Options {
    /// Events to each target; the runs into the bus have more or fewer, by their speed
    #[arg(long, default_value_t = 200_000)]
    events: u64,
    /// Rounds, each with every way
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Bytes of an event as it is put
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u64).range(160..=65_536))]
    bytes: u64,
    /// Measure deliveries and the time to a webhook in turn with this binary, such as that of an earlier release
    #[arg(long, value_name = "FILE")]
    other: Option<PathBuf>,
    /// Compare only the deliveries to these targets
    #[arg(long, value_delimiter = ',', requires = "other")]
    only: Vec<Out>,
}

/// A type of target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Out {
    Rocketmq,
    Kafka,
    Postgresql,
    Http,
}

impl Out {
    /// Its type, which is also its id, and the name of its row.
    fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Rocketmq => ("rocketmq", "out to RocketMQ"),
            Self::Kafka => ("kafka", "out to Kafka"),
            Self::Postgresql => ("postgresql", "out to PostgreSQL"),
            Self::Http => ("http", "out to HTTP, one request for each"),
        }
    }
}

/// The broker and the systems that targets deliver to.
struct Stage {
    arena: Arena,
    kafka: Kafka,
    database: Postgresql,
    web: Web,
    bytes: usize,
}

pub(super) fn run(options: &Options) -> String {
    let Options { events, rounds, bytes, .. } = *options;
    let arena = Arena::start(false);
    let kafka = Kafka::start(&["out"]);
    let database = Postgresql::start();
    database.query("CREATE TABLE events (id bigint, event text)");
    let stage = Stage {
        arena,
        kafka,
        database,
        web: Web::forgetful(|_| Response::new(200, "")),
        bytes: usize::try_from(bytes).unwrap(),
    };
    if options.other.is_some() {
        let latency = options.only.is_empty().then(|| stage.compare_latency(options) + "\n");
        return latency.unwrap_or_default() + &stage.compare_deliveries(options);
    }
    // The first round warms the servers up.
    // Latency comes first: the servers go on writing to the disk for a while after a flood.
    let latencies =
        (0..=rounds).map(|round| stage.latency(&format!("latency-{round}"), None)).collect::<Vec<_>>().split_off(1);
    let results =
        (0..=rounds).map(|round| stage.round(&format!("round-{round}"), events)).collect::<Vec<_>>().split_off(1);
    let figure = |row: usize, of: fn(&Cost) -> f64| median(results.iter().map(|round| of(&round[row].1)));
    let mut table = Table::new(&["", "events/s", "CPU-seconds per million"]);
    for (row, (name, _)) in results[0].iter().enumerate() {
        let (rate, cpu) = (figure(row, |cost| cost.rate), figure(row, |cost| cost.cpu_per_million));
        table.row(&[name.clone(), rounded(rate), if cpu > 0.0 { rounded(cpu) } else { String::new() }]);
    }
    let middle = |of: fn(&Delays) -> i64| median(latencies.iter().map(|round| of(round) as f64)) as i64;
    let (p50, p99) = (middle(|round| round.all.p50), middle(|round| round.all.p99));
    let worst = latencies.iter().map(|round| round.all.p99).max().unwrap_or_default();
    let milliseconds = |micros: i64| format!("{:.1} ms", micros as f64 / 1e3);
    let conditions = format!(
        "{} events to each target, of {bytes} bytes, from {PUBLISHERS} publishers; median of {rounds} rounds. One node, one RocketMQ 5.5.0 \
         broker, Kafka 4.4.0, PostgreSQL, the publishers and the webhook share the cores ({}). CPU is the node's. Deliveries are \
         recorded for traces.",
        grouped(events),
        processor()
    );
    format!(
        "{}{}\nFrom the start of a put to the arrival at a webhook, at {} single events a second: median {}, 99th \
         percentile {} (in the worst round {}). Without the first second of a new node, the 99th percentile is {}.\n",
        section("Event buses", &conditions),
        table.text(),
        grouped(LATENCY_RATE),
        milliseconds(p50),
        milliseconds(p99),
        milliseconds(worst),
        milliseconds(middle(|round| round.warm.p99)),
    )
}

impl Stage {
    /// Measures both builds in turn. Each round begins with the build that ended the last one.
    fn compare_deliveries(&self, Options { events, rounds, other, only, .. }: &Options) -> String {
        let targets = if only.is_empty() { Out::value_variants() } else { only.as_slice() };
        let (mut builds, mut results) = ([(0, other.clone()), (1, None)], [Vec::new(), Vec::new()]);
        for round in 0..=*rounds {
            for (build, binary) in &builds {
                let bus = format!("{}-out-{round}", ["other", "this"][*build]);
                eprintln!("{bus}");
                // The end of a run is seen at a checkpoint.
                let settings = NodeSettings { binary: binary.clone(), ..NodeSettings::default() };
                let mut node = self.node(&bus, &self.web, &settings.key("schedule.checkpoint_interval_ms", 100));
                results[*build].push(self.deliver(&mut node, &bus, *events, targets));
                if targets.contains(&Out::Postgresql) {
                    let rows = self.database.query("SELECT count(*) / count(DISTINCT xmin::text) FROM events");
                    eprintln!("{} rows in a transaction", rows[0]);
                    self.database.query("TRUNCATE events");
                }
            }
            builds.reverse();
        }
        let mut table = Table::new(&["", "other", "this", "this against other"]);
        // The first round warms the servers up.
        let pairs = || results[0].iter().zip(&results[1]).skip(1);
        for (row, target) in targets.iter().enumerate() {
            let mut add = |unit: &str, of: fn(&Cost) -> f64| {
                let figures = || pairs().map(|(other, this)| (of(&other[row].1), of(&this[row].1)));
                table.row(&[
                    format!("{}, {unit}", target.names().1),
                    rounded(median(figures().map(|(other, _)| other))),
                    rounded(median(figures().map(|(_, this)| this))),
                    format!("{:.2}", median(figures().map(|(other, this)| this / other))),
                ]);
            };
            add("events/s", |cost| cost.rate);
            add("CPU-seconds per million", |cost| cost.cpu_per_million);
        }
        table.text().to_owned()
    }

    fn compare_latency(&self, Options { rounds, other, .. }: &Options) -> String {
        let mut table = Table::new(&["build", "round", "median, µs", "99th percentile, µs", "after the first second"]);
        for round in 0..=*rounds {
            for (name, binary) in [("other", other.clone()), ("this", None)] {
                let Delays { all, warm } = self.latency(&format!("{name}-{round}"), binary);
                let [p50, p99, warm] = [all.p50, all.p99, warm.p99].map(|figure| figure.to_string());
                table.row(&[name.to_owned(), round.to_string(), p50, p99, warm]);
            }
        }
        table.text().to_owned()
    }

    fn node(&self, bus: &str, web: &Web, settings: &NodeSettings) -> Node {
        let node = self.arena.node(bus, settings);
        succeeded(&node.command(&[
            "target",
            "allow",
            &web.address(),
            &self.kafka.0.address(),
            &self.database.0.address(),
        ]));
        succeeded(&node.command(&["bus", "create", bus, "--instance", "source"]));
        node
    }

    /// An event whose id is its number.
    fn event(&self, number: u64, out: &mut String) {
        let start = out.len();
        let (id, key) = (number.to_string(), (number % 64).to_string());
        out.extend([
            r#"{"specversion":"1.0","id":""#,
            &id,
            r#"","source":"shop","type":"order.paid","partitionkey":""#,
        ]);
        out.extend([&key, r#"","data":{"order":"#, &id, r#","city":"Hohhot","note":""#]);
        out.push_str(&"x".repeat(self.bytes - (out.len() - start) - 3));
        out.push_str("\"}}");
    }

    fn round(&self, bus: &str, events: u64) -> Vec<(String, Cost)> {
        let mut node = self.node(bus, &self.web, &NodeSettings::default());
        let mut costs = Vec::new();
        for (batch, events) in [(1_000, events * 2), (100, events), (16, events / 2), (1, events / 10)] {
            let name = format!("in, {} in a request", grouped(batch));
            costs.push(measure(&mut node, &name, events, |node| self.put(node, bus, events, batch)));
        }
        costs.extend(self.deliver(&mut node, bus, events, Out::value_variants()));
        let event = self.database.query("SELECT event FROM events LIMIT 1").remove(0);
        let seconds = self.kafka.run("flood", &["out", &events.to_string(), &event])[0].parse().unwrap();
        costs.push(("Kafka's Java producer, from memory".to_owned(), Cost::new(events, 0.0, seconds, 0.0)));
        let began = Instant::now();
        self.database.flood(events, &event);
        costs.push((
            "PostgreSQL's pgbench, from memory".to_owned(),
            Cost::new(events, 0.0, began.elapsed().as_secs_f64(), 0.0),
        ));
        self.database.query("TRUNCATE events");
        costs
    }

    /// Fills the bus, and lets one target after the other deliver its events.
    fn deliver(&self, node: &mut Node, bus: &str, events: u64, targets: &[Out]) -> Vec<(String, Cost)> {
        let settings = |target: &Out| {
            let parameters = match target {
                Out::Rocketmq => json!({ "instance": "target", "topic": format!("{bus}-out") }),
                Out::Kafka => json!({ "bootstrap_servers": self.kafka.0.address(), "topic": "out" }),
                Out::Postgresql => json!({
                    "address": self.database.0.address(), "database": "shop", "username": USER, "password": PASSWORD,
                    "statement": { "template": "INSERT INTO events VALUES (${$.id}, ${$})" },
                }),
                Out::Http => json!({ "url": self.web.url("/") }),
            };
            let (id, concurrency) = (target.names().0, if *target == Out::Http { 16 } else { 4 });
            // Targets take one event a second until their turn has come.
            json!({ "id": id, "type": id, "concurrency": concurrency, "events_per_second": 1, "parameters": parameters })
        };
        let settings: Vec<_> = targets.iter().map(settings).collect();
        node.post("/v1/rules", &json!({ "bus": bus, "name": "all", "targets": settings }));
        self.put(node, bus, events, 1_000);
        let cost = |(id, name): (&str, &str)| {
            measure(node, name, events, |node| {
                succeeded(&node.command(&["target", "update", &format!("{bus}/all/{id}"), "--events-per-second", "0"]));
                wait_status(node, id, "all events", |status| status["counts"]["delivered"].as_u64() >= Some(events));
            })
        };
        targets.iter().map(|target| target.names()).map(cost).collect()
    }

    fn put(&self, node: &Node, bus: &str, events: u64, batch: u64) {
        let (next, address, token) = (AtomicU64::new(0), node.address(), node.token());
        let publish = || {
            let (publisher, mut text) = (Publisher::new(token), String::new());
            while let first = next.fetch_add(batch, Ordering::Relaxed)
                && first < events
            {
                text.clear();
                for number in first..events.min(first + batch) {
                    text.push(if number == first { '[' } else { ',' });
                    self.event(number, &mut text);
                }
                text.push(']');
                // A broker that shares two cores is sometimes busy. The pause counts against the rate.
                let again = |error| {
                    eprintln!("puts again after {error:?}");
                    sleep(Duration::from_millis(500));
                    publisher.put(address, bus, &text)
                };
                publisher.put(address, bus, &text).or_else(again).expect("the bus takes the events");
            }
        };
        scope(|scope| (0..PUBLISHERS).for_each(|_| drop(scope.spawn(publish))));
    }

    /// Counts from the time at which each event is due: a slow answer does not hide the events behind it.
    fn latency(&self, bus: &str, binary: Option<PathBuf>) -> Delays {
        let arrivals = Arc::<Mutex<Vec<(u64, Instant)>>>::default();
        let kept = Arc::clone(&arrivals);
        let web = Web::forgetful(move |request| {
            kept.lock().unwrap().push((request.header("x-causeway-event-id").parse().unwrap(), request.at));
            Response::new(200, "")
        });
        let node = self.node(bus, &web, &NodeSettings { binary, ..NodeSettings::default() });
        let target = json!({ "id": "http", "type": "http", "parameters": { "url": web.url("/") } });
        node.post("/v1/rules", &json!({ "bus": bus, "name": "all", "targets": [target] }));
        wait_status(&node, "http", "running", |status| status["state"] == "running");
        let (began, events, address, token) =
            (Instant::now(), LATENCY_RATE * LATENCY_SECONDS, node.address(), node.token());
        let due = |number: u64| began + Duration::from_micros(number * 1_000_000 / LATENCY_RATE);
        let publish = |first: u64| {
            let publisher = Publisher::new(token);
            for number in (first..events).step_by(usize::try_from(PUBLISHERS).unwrap()) {
                let mut text = String::new();
                self.event(number, &mut text);
                sleep(due(number).saturating_duration_since(Instant::now()));
                publisher.put(address, bus, &text).expect("the bus takes the event");
            }
        };
        scope(|scope| (0..PUBLISHERS).for_each(|first| drop(scope.spawn(move || publish(first)))));
        wait_status(&node, "http", "all events", |status| status["counts"]["delivered"] == events);
        let delay = |(number, at): &(u64, Instant)| i64::try_from(at.duration_since(due(*number)).as_micros()).unwrap();
        let arrivals = arrivals.lock().unwrap();
        let from = |first| Latency::of(arrivals.iter().filter(|(number, _)| *number >= first).map(delay).collect());
        Delays { all: from(0), warm: from(LATENCY_RATE) }
    }
}

fn measure(node: &mut Node, name: &str, events: u64, work: impl FnOnce(&Node)) -> (String, Cost) {
    let (before, began) = (node.process().cpu_seconds(), Instant::now());
    work(node);
    let cost = Cost::new(events, node.process().cpu_seconds() - before, began.elapsed().as_secs_f64(), 0.0);
    eprintln!("{name:<36} {:6.1} CPU-s/M {:9.0} events/s", cost.cpu_per_million, cost.rate);
    (name.to_owned(), cost)
}
