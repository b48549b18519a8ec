//! One link with thousands of mostly quiet topics: what it costs, and how long each operation takes.

mod line;
mod run;

use causeway_tests::estate::QUEUES;
use causeway_tests::measure::page::{processor, section};
use causeway_tests::scenario::markdown::{Table, grouped};
use clap::Args;

use self::run::{Figures, Size, measure};
use crate::arena::BODY;

#[derive(Debug, Args)]
pub(super) struct Options {
    /// Numbers of topics for one node and Apache's brokers
    #[arg(long, num_args = 0.., default_values_t = [100, 1_000, 2_000])]
    topics: Vec<u64>,
    /// Numbers of topics for three nodes and stub brokers
    #[arg(long, num_args = 0.., default_values_t = [1_000, 10_000])]
    stub_topics: Vec<u64>,
    /// Messages a second over all queues
    #[arg(long, default_value_t = 500)]
    rate: u64,
    /// Seconds of each measurement with traffic; the one without takes twice as long
    #[arg(long, default_value_t = 30)]
    seconds: u64,
    #[command(flatten)]
    regions: line::LineOptions,
}

impl Options {
    /// Name of the section of the page.
    pub(super) fn section(&self) -> &'static str {
        if self.regions.line.is_empty() { "estate" } else { "line" }
    }
}

pub(super) fn run(options: &Options) -> String {
    if !options.regions.line.is_empty() {
        return line::run(&options.regions, options.seconds);
    }
    let conditions = format!(
        "One default link between two clusters of one broker ({}). Each topic has {QUEUES} queues and a consumer group. \
         Traffic is {} single messages of {BODY} bytes a second, into all queues in turn. One run of each size. CPU and \
         memory are those of the busiest node; brokers count together, with their name servers. Times end when the \
         target has the result for every queue, or when the command returns; those of commands that only read are \
         medians of five. The switchover has no traffic, and `--route-seconds 0`.",
        processor(),
        grouped(options.rate)
    );
    let mut out = section("Thousands of topics", &conditions);
    for (title, sizes, is_stubbed) in [
        ("**One node, RocketMQ 5.5.0.**", &options.topics, false),
        (
            "**Three nodes, stub brokers**, because two cores cannot carry Apache's at this size.",
            &options.stub_topics,
            true,
        ),
    ] {
        let runs: Vec<Figures> =
            sizes.iter().map(|topics| measure(Size { topics: *topics, is_stubbed }, options)).collect();
        let Some(first) = runs.first() else { continue };
        let heads: Vec<String> = sizes.iter().map(|topics| format!("{} topics", grouped(*topics))).collect();
        let mut table = Table::new(&Vec::from_iter([""].into_iter().chain(heads.iter().map(String::as_str))));
        for (row, (name, _)) in first.iter().enumerate() {
            table.row(&Vec::from_iter([name].into_iter().chain(runs.iter().map(|run| &run[row].1)).cloned()));
        }
        out += &format!("{title}\n\n{}\n", table.text());
    }
    out
}
