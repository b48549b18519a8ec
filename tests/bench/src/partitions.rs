//! Many partitions with little traffic on a cluster of nodes: memory and disk syncs of each node.

mod cluster;

use std::time::Duration;

use clap::Args;

use super::arena::{Arena, BODY};
use causeway_tests::measure::page::{processor, rounded, section};
use causeway_tests::scenario::markdown::{Table, grouped};
use cluster::{Outcome, Plan, measure, measure_restarts};

#[derive(Debug, Args)]
pub(super) struct Options {
    /// Nodes of the cluster
    #[arg(long, default_value_t = 3)]
    nodes: usize,
    /// Topics, one stream each
    #[arg(long, default_value_t = 4)]
    topics: u32,
    /// Queues of each topic
    #[arg(long, default_value_t = 250)]
    queues: u32,
    /// Messages a second over all queues
    #[arg(long, default_value_t = 500)]
    rate: u64,
    /// Seconds of each run
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Milliseconds between two checkpoints of a node in the second run
    #[arg(long, default_value_t = 100)]
    checkpoint_interval: u64,
}

pub(super) fn run(options: &Options) -> String {
    let plan = |checkpoint_interval| Plan {
        nodes: options.nodes,
        topics: options.topics,
        queues: options.queues,
        rate: options.rate,
        body: BODY,
        time: Duration::from_secs(options.seconds),
        checkpoint_interval,
    };
    let arena = Arena::start(false);
    let outcomes = [("default", None), ("quicker", Some(options.checkpoint_interval))].map(|(label, interval)| {
        let (plan, folder) = (plan(interval), arena.folder().join(label));
        let outcome = measure(&arena.cluster, &plan, label, &folder, &|line| eprintln!("{label}: {line}"));
        (plan, outcome)
    });
    page(&outcomes, measure_restarts(&arena.cluster, &plan(None), &arena.folder().join("restart")))
}

fn page(outcomes: &[(Plan, Outcome)], restarts: [Duration; 2]) -> String {
    let (plan, _) = outcomes.first().expect("there are two runs");
    let mut out = section(
        "Many partitions",
        &format!(
            "{} partitions ({} streams of {} queues) on {} nodes, one RocketMQ 5.5.0 broker as source and target ({}), {} \
             messages of {} bytes a second into all queues in turn. Figures are those of the busiest node.",
            grouped(u64::try_from(plan.partitions()).expect("a count")),
            plan.topics,
            plan.queues,
            plan.nodes,
            processor(),
            grouped(plan.rate),
            plan.body,
        ),
    );
    let mut table = Table::new(&[
        "`schedule.checkpoint_interval_ms`",
        "memory before",
        "memory at most",
        "disk syncs a second",
        "CPU",
        "all partitions run after",
    ]);
    for (plan, outcome) in outcomes {
        table.row(&[
            plan.checkpoint_interval.map_or("400 (default)".to_owned(), |interval| interval.to_string()),
            format!("{:.0} MiB", outcome.most(|node| node.idle_mib)),
            format!("{:.0} MiB", outcome.most(|node| node.peak_mib)),
            rounded(outcome.most(|node| node.syncs)),
            format!("{:.0} % of one core", outcome.most(|node| node.processor) * 100.0),
            format!("{:.1} s", outcome.started.as_secs_f64()),
        ]);
    }
    out += table.text();
    out += "\nA node reports the progress of all its partitions at once, and every voter syncs each report. So there are as many \
            syncs as nodes divided by the interval, whatever the number of partitions.\n";
    let [stopped, killed] = restarts.map(|time| time.as_secs_f64());
    out += &format!(
        "\n**Restart** of a single node with all partitions, from its start until the broker has stored a new copy \
         of each: {stopped:.1} s after a stop, {killed:.1} s after a kill.\n"
    );
    out
}
