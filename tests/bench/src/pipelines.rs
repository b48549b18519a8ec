//! Event streams: a slow webhook with many keys, and the memory of a source with many backlogged partitions.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_tests::events::{wait_count, wait_status};
use causeway_tests::java::{self, Outgoing};
use causeway_tests::measure::bodies::Content;
use causeway_tests::measure::load::Load;
use causeway_tests::measure::page::{processor, rounded, section};
use causeway_tests::members::succeeded;
use causeway_tests::scenario::markdown::Table;
use causeway_tests::scenario::node::{Node, NodeSettings};
use causeway_tests::servers::Kafka;
use causeway_tests::web::{Response, Web};

use super::arena::Arena;

const KEYS: usize = 1_000;
const EVENTS: usize = 30_000;
const PARTITIONS: u32 = 200;

pub(super) fn run() -> String {
    let arena = Arena::start(false);
    let mut table = Table::new(&["", "result"]);
    for (concurrency, events) in [(1, 400), (256, EVENTS)] {
        let (rate, overtaken) = slow_webhook(&arena, concurrency, events);
        let name = format!("a webhook of 100 ms, `--concurrency {concurrency}`");
        table.row(&[name, format!("{} events/s, {overtaken} out of order", rounded(rate))]);
    }
    arena
        .fill("wide", &Load { queues: PARTITIONS, messages: 60_000, body: 16_384, content: Content::Same, rate: None });
    let kafka = Kafka::start(&[]);
    kafka.run("place", &["wide", &PARTITIONS.to_string(), "1"]);
    kafka.run("send", &["wide", "n", "10000", "large"]);
    for (name, source) in [("RocketMQ", "--rocketmq source/wide"), ("Kafka, with gzip", "--kafka kafka/wide")] {
        let memory = backlog(&arena, &kafka, source);
        table.row(&[format!("{PARTITIONS} partitions of {name}, target down"), format!("{} MiB", rounded(memory))]);
    }
    let conditions = format!(
        "The webhook gets a backlog from 4 queues with 1,000 sharding keys. The partitions hold 1 GB before compression; \
         the result is the node's largest resident memory in 30 s. One run each, with all on the same cores ({}).",
        processor()
    );
    format!("{}{}", section("Event streams", &conditions), table.text())
}

fn create(node: &Node, web: &Web, options: &str) {
    let (address, url) = (web.address(), web.url("/"));
    let script = format!(
        "causeway target allow {address}
        causeway event-stream create bench --start earliest --type http --set url={url} {options}"
    );
    succeeded(&node.shell(&script, &[]));
}

/// Events a second, and the number of those that came after a later one of their key.
fn slow_webhook(arena: &Arena, concurrency: u32, events: usize) -> (f64, usize) {
    let (topic, arrivals) = (format!("slow-{concurrency}"), Arc::<Mutex<Vec<(usize, Instant)>>>::default());
    let kept = Arc::clone(&arrivals);
    let web = Web::forgetful(move |request| {
        sleep(Duration::from_millis(100));
        kept.lock().unwrap().push((request.text().parse().unwrap(), request.at));
        Response::new(200, "")
    });
    let message = |number: usize| Outgoing {
        queue: number % 4,
        body: number.to_string().into(),
        properties: vec![("__SHARDINGKEY".to_owned(), (number % KEYS).to_string())],
        ..Outgoing::default()
    };
    arena.cluster.admin().create_topic(&topic, 4);
    java::send(&arena.cluster.access(), &topic, &Vec::from_iter((0..events).map(message)));
    let node = arena.node(&topic, &NodeSettings::default());
    create(&node, &web, &format!("--rocketmq source/{topic} --path 'body=$.data.body' --concurrency {concurrency}"));
    wait_count(&node, "bench", "delivered", events);
    let (arrivals, mut last) = (arrivals.lock().unwrap(), HashMap::new());
    let overtaken = arrivals.iter().filter(|(number, _)| last.insert(number % KEYS, *number) > Some(*number)).count();
    (events as f64 / (arrivals[events - 1].1 - arrivals[0].1).as_secs_f64(), overtaken)
}

fn backlog(arena: &Arena, kafka: &Kafka, source: &str) -> f64 {
    let mut node = arena.node(&source[2..7], &NodeSettings::default());
    let (web, address) = (Web::forgetful(|_| Response::new(503, "")), kafka.0.address());
    let script = format!(
        "causeway target allow {address}
        causeway connection create kafka --type kafka --set bootstrap_servers={address}"
    );
    succeeded(&node.shell(&script, &[]));
    create(&node, &web, source);
    wait_status(&node, "bench", "blocked", |status| status["state"] == "blocked");
    let measure = |_| {
        sleep(Duration::from_millis(100));
        node.process().resident_mib()
    };
    (0..300).map(measure).fold(0.0, f64::max)
}
