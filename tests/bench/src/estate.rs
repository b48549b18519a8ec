//! One link with thousands of mostly quiet topics: what it costs, and how long each operation takes.

mod line;
mod run;

use std::path::PathBuf;

use causeway_tests::estate::QUEUES;
use causeway_tests::measure::page::{processor, section};
use causeway_tests::scenario::markdown::{Table, grouped};
use clap::Args;

use self::run::{Figures, Size, measure, measure_copying};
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
    /// Binaries to compare with. Each takes its turn at the first number of topics, up to the traffic
    #[arg(long, value_name = "FILE", num_args = 1..)]
    other: Vec<PathBuf>,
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
    if !options.other.is_empty() {
        return compare(options);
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
        if !runs.is_empty() {
            let heads: Vec<String> = sizes.iter().map(|topics| format!("{} topics", grouped(*topics))).collect();
            out += &format!("{title}\n\n{}\n", table(&heads, &runs));
        }
    }
    out
}

fn compare(options: &Options) -> String {
    let topics = *options.topics.first().expect("--topics names a number");
    let others = options.other.iter().map(|path| {
        let binary = path.canonicalize().unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        (path.file_name().unwrap_or_default().display().to_string(), Some(binary))
    });
    let (heads, binaries): (Vec<_>, Vec<_>) = others.chain([("this build".to_owned(), None)]).unzip();
    let runs = Vec::from_iter(binaries.into_iter().map(|binary| measure_copying(topics, binary, options)));
    let conditions = format!("{} topics; the builds take turns ({}).", grouped(topics), processor());
    section("Against other builds", &conditions) + &table(&heads, &runs)
}

/// A column for each run.
fn table(heads: &[String], runs: &[Figures]) -> String {
    let mut table = Table::new(&Vec::from_iter([""].into_iter().chain(heads.iter().map(String::as_str))));
    for (row, (name, _)) in runs[0].iter().enumerate() {
        table.row(&Vec::from_iter([name].into_iter().chain(runs.iter().map(|run| &run[row].1)).cloned()));
    }
    table.text().to_owned()
}
