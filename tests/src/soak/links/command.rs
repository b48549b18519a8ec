//! `causeway-soak links`: which scenarios run, with how many topics and clients.
//!
//! A quick try: `causeway-soak links --topics 8 --queues 2 --groups 4 --rate 200 --steady 15 --both-ways 15 --clean 60
//! --route-poll 2000 --route-seconds 4`.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, ValueEnum};

use super::condition::Condition;
use super::fixture::{Progress, Size};
use super::page::{HEAD, Part};
use super::{both_ways, clean, delay, failover, site, switchover};
use crate::brokers::Version;
use crate::measure::page::{command, put};

#[derive(Debug, Clone, Args)]
pub(in crate::soak) struct Options {
    /// Scenarios; all without it
    #[arg(value_enum)]
    scenarios: Vec<Scenario>,
    /// Topics
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..))]
    topics: u32,
    /// Links of site
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    links: u32,
    /// Queues of each topic on each master
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..))]
    queues: u32,
    /// Consumer groups
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(2..))]
    groups: u32,
    /// Topics that each group consumes
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..))]
    topics_of_group: u32,
    /// Messages a second of switchover, and at each instance of both-ways; clean gets a fortieth, the others a quarter
    #[arg(long, default_value_t = 2_000, value_parser = clap::value_parser!(u32).range(4..))]
    rate: u32,
    /// Seconds of traffic before and after each event
    #[arg(long, default_value_t = 120)]
    steady: u64,
    /// Seconds of both-ways
    #[arg(long, default_value_t = 600)]
    both_ways: u64,
    /// Seconds of clean
    #[arg(long, default_value_t = 3_600)]
    clean: u64,
    /// Milliseconds between two route requests of a producer
    #[arg(long, default_value_t = 30_000)]
    route_poll: u32,
    /// Seconds that a switchover waits for producers
    #[arg(long, default_value_t = 60)]
    route_seconds: u32,
    /// Sentence about the machine and the build for the report
    #[arg(long, default_value = "")]
    remark: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Scenario {
    /// The source is killed under load, from 4.9.7 to 5.5.0
    FailoverOld,
    /// The same from 5.5.0 to 5.5.0
    FailoverNew,
    /// The same with a filter that leaves out half of the messages
    FailoverFilter,
    /// The same with half as many queues at the target
    FailoverQueues,
    /// The same with consumers that pop messages
    FailoverPop,
    /// Producers and consumers move to the target and back
    Switchover,
    /// Producers and consumers work at both instances
    BothWays,
    /// Delay of group offsets and of new topics
    Delay,
    /// Messages flow undisturbed, and continuous verification finds nothing
    Clean,
    /// A site of many links moves by one command, returns, and fails over
    Site,
}

/// Runs a scenario between two releases.
type Run = fn((Version, Version), Size, Progress<'_>) -> Part;

impl Scenario {
    /// Runs the scenario. Returns its results and the size that it ran with.
    fn run(self, options: &Options, progress: Progress<'_>) -> (Part, Size) {
        let size = options.size();
        let moderate = Size { rate: size.rate / 4, ..size };
        let source = if self == Self::FailoverOld { Version::V4_9_7 } else { Version::V5_5_0 };
        let versions = (source, Version::V5_5_0);
        let failover = |condition| (failover::run(condition, versions, moderate, progress), moderate);
        let other = |run: Run, size| (run(versions, size, progress), size);
        match self {
            Self::FailoverOld | Self::FailoverNew => failover(Condition::Plain),
            Self::FailoverFilter => failover(Condition::Filtered),
            Self::FailoverQueues => failover(Condition::Shared),
            Self::FailoverPop => failover(Condition::Popped),
            Self::Switchover => other(switchover::run, size),
            Self::BothWays => other(both_ways::run, Size { steady: Duration::from_secs(options.both_ways), ..size }),
            // The rate is so low that the node compares each message.
            Self::Clean => {
                let steady = Duration::from_secs(options.clean);
                other(clean::run, Size { rate: (size.rate / 40).max(1), steady, ..size })
            }
            Self::Site => {
                let size = Size { groups: 0, ..moderate };
                (site::run(versions, (size, options.links), progress), size)
            }
            // Each group commits in every queue.
            Self::Delay => other(delay::run, Size { topics: (size.topics / 8).max(1), ..moderate }),
        }
    }
}

impl Options {
    fn size(&self) -> Size {
        Size {
            topics: self.topics,
            queues: self.queues,
            groups: self.groups,
            topics_of_group: self.topics_of_group,
            rate: self.rate,
            steady: Duration::from_secs(self.steady),
            route_poll: self.route_poll,
            route_seconds: self.route_seconds,
        }
    }
}

/// Runs the chosen scenarios. Exit code 1 when a promise is broken.
pub(in crate::soak) fn run(options: &Options, report: Option<&Path>, progress: Progress<'_>) -> ExitCode {
    let chosen = if options.scenarios.is_empty() { Scenario::value_variants() } else { &options.scenarios };
    let mut is_broken = false;
    for scenario in chosen {
        let (part, size) = scenario.run(options, progress);
        part.broken().for_each(|broken| progress(&format!("BROKEN: {broken}")));
        is_broken |= part.broken().next().is_some();
        let text = part.text(size, &command(&["--report", "--remark"]), &options.remark);
        match report {
            Some(folder) => write(&folder.join("links.md"), *scenario, &text),
            None => println!("{text}"),
        }
    }
    if is_broken {
        return ExitCode::FAILURE;
    }
    progress("every promise was kept");
    ExitCode::SUCCESS
}

fn write(page: &Path, scenario: Scenario, text: &str) {
    if !page.exists() {
        std::fs::write(page, HEAD).unwrap_or_else(|error| panic!("{}: {error}", page.display()));
    }
    let name = scenario.to_possible_value().expect("every scenario has a name");
    put(page, name.get_name(), text);
}
