//! The command line of `causeway-bench`.

use std::path::{Path, PathBuf};
use std::process::Command;

use causeway_tests::measure::page::put;
use causeway_tests::scenario::build;
use clap::{Args, Parser, Subcommand};

use super::{api, buses, connections, console, node, partitions, regions, rules, takeover, traces, versions};
use crate::{assessment, estate, pipelines};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/benchmarks.md");

/// Arguments of the benchmarks that `all` runs.
const ALL: [&str; 13] = [
    "node --messages 500000 --rounds 5",
    "regions",
    "partitions",
    "estate --seconds 15",
    "assessment",
    "takeover",
    "rules --messages 250000 --rounds 5",
    "connections --rounds 2",
    "traces --messages 400000 --rounds 7",
    "api",
    "console",
    "buses",
    "pipelines",
];

/// Measures what copying costs. Needs a JDK, and Maven for the first run.
#[derive(Debug, Parser)]
#[command(name = "causeway-bench")]
struct Arguments {
    #[command(subcommand)]
    benchmark: Benchmark,
    /// Page with a section for each benchmark, such as docs/benchmarks.md; the section is replaced and printed
    #[arg(long, global = true, value_name = "FILE")]
    report: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum Benchmark {
    /// One node beside a minimal copier and other copiers: CPU, throughput, latency, memory
    Node(node::Options),
    /// Two regions with distance between them: throughput and CPU
    Regions(regions::Options),
    /// Nodes with many partitions: memory and disk syncs
    Partitions(partitions::Options),
    /// A link with thousands of quiet topics: CPU, memory, load on brokers, time of each operation
    Estate(estate::Options),
    /// The checks of a migration with thousands of topics: time
    Assessment(assessment::Options),
    /// A node of three dies: time without copies
    Takeover(takeover::Options),
    /// Filters and transforms: CPU
    Rules(rules::Options),
    /// Name servers, SOCKS 5 and RocketMQ's proxies: CPU, throughput, latency
    Connections(connections::Options),
    /// Traces: CPU
    Traces(traces::Options),
    /// The API with few and with many streams: requests a second
    Api(api::Options),
    /// The console with many streams and many open pages: first picture, bytes, CPU
    Console(console::Options),
    /// Event buses: events a second and CPU in and out, latency
    Buses(buses::Options),
    /// Event streams: a slow webhook, and memory with many partitions
    Pipelines,
    /// This tree beside another build: CPU, throughput, memory, a scrape
    Versions(versions::Options),
    /// All of these except the last, one after the other; writes docs/benchmarks.md unless --report names another page
    All,
}

/// Amount that a benchmark copies.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Runs {
    /// Messages of each run
    #[arg(long, default_value_t = 1_000_000)]
    pub messages: u64,
    /// Rounds, each with every variant
    #[arg(long, default_value_t = 3)]
    pub rounds: usize,
}

impl Benchmark {
    /// Name of the part on the page, and its text. A brief run has none.
    fn run(&self) -> (&'static str, Option<String>) {
        match self {
            Self::Node(options) => ("node", node::run(options)),
            Self::Regions(options) => ("regions", regions::run(options)),
            Self::Partitions(options) => ("partitions", Some(partitions::run(options))),
            Self::Estate(options) => (options.section(), Some(estate::run(options))),
            Self::Assessment(options) => ("assessment", Some(assessment::run(options))),
            Self::Takeover(options) => ("takeover", Some(takeover::run(options))),
            Self::Rules(options) => ("rules", rules::run(options)),
            Self::Connections(options) => ("connections", Some(connections::run(options))),
            Self::Traces(options) => ("traces", Some(traces::run(options))),
            Self::Api(options) => ("api", Some(api::run(options))),
            Self::Console(options) => ("console", Some(console::run(options))),
            Self::Buses(options) => ("buses", Some(buses::run(options))),
            Self::Pipelines => ("pipelines", Some(pipelines::run())),
            Self::Versions(options) => ("versions", Some(versions::run(options))),
            Self::All => unreachable!("it runs the others"),
        }
    }
}

/// Runs the benchmark that the command line names.
pub(crate) fn main() {
    let arguments = Arguments::parse();
    eprintln!("building causeway, unless it is up to date");
    build::ensure();
    if matches!(arguments.benchmark, Benchmark::All) {
        return run_all(arguments.report.as_deref().unwrap_or(Path::new(PAGE)));
    }
    let (name, Some(page)) = arguments.benchmark.run() else { return };
    println!("{page}");
    if let Some(path) = &arguments.report {
        put(path, name, &page);
    }
}

/// Runs each benchmark in a process of its own, so that its section names the command that repeats it.
fn run_all(page: &Path) {
    let fails = |line: &&str| {
        let mut command = Command::new(std::env::current_exe().expect("the program has a path"));
        !command.args(line.split(' ')).arg("--report").arg(page).status().expect("the program starts").success()
    };
    let failed: Vec<&str> = ALL.into_iter().filter(fails).collect();
    assert!(failed.is_empty(), "these failed, and their sections are the old ones: {failed:?}");
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn all_runs_every_benchmark_that_needs_no_other_build() {
        for line in ALL {
            Arguments::parse_from(["causeway-bench"].into_iter().chain(line.split(' ')));
        }
        let command = Arguments::command();
        let names = command.get_subcommands().map(|benchmark| benchmark.get_name());
        let left: Vec<&str> = names.filter(|name| !ALL.iter().any(|line| line.starts_with(name))).collect();
        assert_eq!(left, ["versions", "all"]);
    }

    #[test]
    fn each_benchmark_has_its_own_default_of_messages() {
        Arguments::command().debug_assert();
        let messages = |name: &str| match Arguments::parse_from(["causeway-bench", name]).benchmark {
            Benchmark::Rules(options) => options.runs.messages,
            Benchmark::Connections(options) => options.runs.messages,
            Benchmark::Regions(options) => options.runs.messages,
            _ => 0,
        };
        assert_eq!(["rules", "connections", "regions"].map(messages), [1_000_000, 100_000, 640_000]);
    }
}
