//! The time that `causeway migration assess` and `finish` take for thousands of topics.

use std::time::Instant;

use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::estate::{Estate, QUEUES};
use causeway_tests::measure::page::{processor, section};
use causeway_tests::members::succeeded;
use causeway_tests::scenario::markdown::{Table, grouped};
use causeway_tests::scenario::node::{Node, NodeSettings};
use clap::Args;
use serde_json::Value;

use crate::arena::BODY;

#[derive(Debug, Args)]
pub(super) struct Options {
    #[arg(long, default_value_t = 2_000)]
    topics: u64,
    /// Messages in each queue
    #[arg(long, default_value_t = 10)]
    messages: u64,
}

pub(super) fn run(&Options { topics, messages }: &Options) -> String {
    let folder = tempfile::tempdir().expect("a folder can be made");
    let node = Node::start(folder.path(), &NodeSettings::default());
    let [old, _new] = ["old", "new"].map(|name| {
        let cluster =
            Cluster::start(ClusterSettings { name: name.to_owned(), ..ClusterSettings::new(Version::V5_5_0) });
        node.register(name, &cluster.access());
        cluster
    });
    let mut estate = Estate::create(&old.brokers[0].address(), (topics, QUEUES), BODY);
    estate.send(estate.queues() * messages.saturating_sub(1), None);
    estate.wait_copied(&old.brokers[0].address(), 0);
    estate.consume_from(0);
    let mut table = Table::new(&["command", "seconds"]);
    for line in ["migration assess old new", "migration finish old --quiet-seconds 0"] {
        let began = Instant::now();
        let printed = succeeded(&node.command(&Vec::from_iter(line.split(' ').chain(["-o", "json"]))));
        table.row(&[format!("`causeway {line}`"), format!("{:.1}", began.elapsed().as_secs_f64())]);
        let found: Value = serde_json::from_str(&printed).expect("the command prints JSON");
        let counts = found["topics"].as_array().into_iter().flatten().filter_map(|topic| topic["messages"].as_u64());
        assert_eq!(counts.sum::<u64>(), estate.sent, "{line} overlooks messages");
    }
    let conditions = format!(
        "One node, and two clusters of one broker of RocketMQ 5.5.0 ({}). The old one has {} topics, each with a consumer \
         group and {QUEUES} queues of {messages} consumed messages of {BODY} bytes, all from the last hour. No link. One run.",
        processor(),
        grouped(topics)
    );
    format!("{}{}\n", section("Assessment", &conditions), table.text())
}
