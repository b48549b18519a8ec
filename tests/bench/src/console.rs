//! The console with many streams: time and bytes until its first picture, and what open pages cost the node.

use std::collections::BTreeMap;
use std::ops::Range;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use clap::Args;
use serde_json::{Value, json};

use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::browser;
use causeway_tests::measure::page::{median, processor, rounded, section};
use causeway_tests::scenario::markdown::{Table, grouped};
use causeway_tests::scenario::node::{Node, NodeSettings};

const CLIENTS: usize = 16;
const TARGET_TOPICS: usize = 50;
const START_TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Debug, Args)]
pub(super) struct Options {
    /// All streams
    #[arg(long, default_value_t = 10_000)]
    streams: usize,
    /// Those of them that run; the others are paused
    #[arg(long, default_value_t = 1_000)]
    running: usize,
    /// Open pages, each in a browser profile of its own
    #[arg(long, default_value_t = 50)]
    pages: usize,
    /// Seconds of each measurement of the processor
    #[arg(long, default_value_t = 30)]
    seconds: u64,
}

pub(super) fn run(options: &Options) -> String {
    let folder = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(ClusterSettings::new(Version::V5_5_0));
    let sources = (0..options.running.div_ceil(TARGET_TOPICS)).map(|number| format!("in-{number}"));
    for topic in sources.chain((0..TARGET_TOPICS).map(|number| format!("out-{number}"))) {
        cluster.admin().create_topic(&topic, 1);
    }
    let settings = NodeSettings::default().key("schedule.discovery_interval_ms", 3_600_000);
    let mut node = Node::start(&folder.path().join("node"), &settings);
    ["source", "target"].iter().for_each(|name| node.register(name, &cluster.access()));
    node.post(
        "/v1/instances",
        &json!({ "name": "away", "region": "away", "rocketmq": { "name_servers": ["127.0.0.1:1"] } }),
    );
    create_streams(&node, "source", 0..options.running);
    let is_running = |overview: &Value| overview["totals"]["states"]["running"] == options.running;
    node.wait_for("/v1/overview?limit=0", "the first streams run", START_TIMEOUT, is_running);
    create_streams(&node, "away", options.running..options.streams);

    let (mut visits, mut cores) = (Vec::new(), BTreeMap::new());
    let settings =
        json!({ "url": format!("http://{}", node.address()), "token": node.token(), "pages": options.pages });
    browser::run("load.js", &settings, |what, with| {
        if what == "visit" {
            visits.push(with.clone());
        } else {
            let (began, before) = (Instant::now(), node.process().cpu_seconds());
            sleep(Duration::from_secs(options.seconds));
            let used = (node.process().cpu_seconds() - before) / began.elapsed().as_secs_f64();
            cores.insert(with.as_str().unwrap().to_owned(), used);
        }
        Value::Null
    });
    node.stop();
    page(options, &visits, &cores)
}

/// Each source topic is copied into each target topic.
fn create_streams(node: &Node, instance: &str, numbers: Range<usize>) {
    let create = |number: usize| {
        let source = json!({ "instance": instance, "topic": format!("in-{}", number / TARGET_TOPICS) });
        let target = json!({ "instance": "target", "topic": format!("out-{}", number % TARGET_TOPICS) });
        let stream = json!({ "name": format!("stream-{number}"), "source": source, "target": target });
        node.post("/v1/streams", &stream);
        // Their retries would cost more than the pages, and not the same in each measurement.
        if instance == "away" {
            node.post(&format!("/v1/streams/stream-{number}:pause"), &Value::Null);
        }
        // A user may send 500 requests a second.
        sleep(Duration::from_millis(70));
    };
    scope(|scope| {
        for client in 0..CLIENTS {
            let own = numbers.clone().skip(client).step_by(CLIENTS);
            scope.spawn(move || own.for_each(create));
        }
    });
}

fn page(options: &Options, visits: &[Value], cores: &BTreeMap<String, f64>) -> String {
    let conditions = format!(
        "One node has {} streams. {} of them wait for messages in one queue each at an Apache 5.5.0 broker; the others \
         are paused and have no queues. Chromium runs on the same machine ({}). A first visit has \
         an empty cache and a session, and ends when the overview shows streams; median of five. The open pages show \
         the overview, lists and single streams, half of them in Chinese.",
        grouped(options.streams as u64),
        grouped(options.running as u64),
        processor(),
    );
    let mut table = Table::new(&["", "measured"]);
    for (locale, language) in [("en", "English"), ("zh-CN", "Chinese")] {
        let of = |field: &str| {
            median(visits.iter().filter(|visit| visit["locale"] == locale).filter_map(|visit| visit[field].as_f64()))
        };
        table.row(&[
            format!("first picture, {language}"),
            format!("{} ms, {:.0} KiB", rounded(of("milliseconds")), of("bytes") / 1_024.0),
        ]);
    }
    let cost = cores["open"] - cores["before"].midpoint(cores["after"]);
    table.row(&[
        "node without pages, before and after".to_owned(),
        format!("{:.2} and {:.2} cores", cores["before"], cores["after"]),
    ]);
    table.row(&[format!("node with {} open pages", options.pages), format!("{:.2} cores", cores["open"])]);
    table.row(&["cost of the pages".to_owned(), format!("{cost:.2} cores")]);
    section("Console", &conditions) + table.text()
}
