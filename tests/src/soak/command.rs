//! The command line of `causeway-soak`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{Args, Parser, Subcommand};

use super::chaos::ChaosPlan;
use super::crash::{CrashPlan, CrashReport};
use super::crowd::CrowdPlan;
use super::failover::{FailoverPlan, FailoverReport};
use super::masters::MastersPlan;
use super::promotion::{Arrivals, PromotionPlan, PromotionReport};
use super::rotation::RotationPlan;
use super::slave_reads::{ColdReport, SlaveReadsPlan, TakeoverReport};
use super::upgrade::UpgradePlan;
use super::{
    api_fuzz, chaos, clients, compare, crash, crowd, events, failover, fidelity, follow, ledger, links, masters,
    promotion, rotation, shapes, slave_reads, sql92, upgrade,
};
use crate::brokers::Version;
use crate::scenario::build;

/// Runs long tests against real Apache brokers. Needs a JDK, and Maven for the first run. Exit code 1 when a test
/// failed.
#[derive(Debug, Parser)]
#[command(name = "causeway-soak")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
    /// Folder for the reports, which are printed without it
    #[arg(long, global = true, value_name = "FOLDER")]
    report: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// All of the following up to rotation
    All(Seed),
    #[command(flatten)]
    One(Soak),
    /// Links with 200 topics and 50 consumer groups: failover, switchover, both ways, delay
    Links(links::command::Options),
    /// Links between clusters in controller mode, with acting masters, DLedger or tiered storage
    Shapes(shapes::Options),
    /// Java, Go and Python applications follow switchovers and a failover; needs Go and Python, and prints its report
    Follow(follow::command::Options),
    /// Services with Spring, Go, C++, gRPC and Flink arrive after each move, or are named; prints its report
    Clients(clients::command::Options),
    /// Every kind of Java application follows switchovers and a silent region; prints its report
    Ledger(ledger::command::Options),
    /// Compares two dumps of topics that a failed test left behind; exit code 2 when they cannot be read
    Compare(compare::Options),
}

#[derive(Debug, Clone, Subcommand)]
enum Soak {
    /// Copies between all pairs of releases keep every field
    Fidelity,
    /// The same from releases since 4.4.0 to the newest, and back
    Versions,
    /// 200,000 messages, 20 kills of the node, 5 restarts of brokers
    Crash,
    /// Nodes of a cluster are killed, paused, drained and started again
    Failover {
        /// Rounds with every event
        #[arg(long, default_value_t = 2, value_name = "N")]
        rounds: usize,
        #[command(flatten)]
        seed: Seed,
    },
    /// A thousand clients of the API while messages are copied
    Crowd,
    /// Requests that no client sends
    ApiFuzz {
        /// Minutes of requests
        #[arg(long, default_value_t = 10, value_name = "N")]
        minutes: u64,
        #[command(flatten)]
        seed: Seed,
    },
    /// Three nodes of the last release are upgraded under load, go back, are upgraded again and finish
    Upgrade {
        /// Binary of the last release; without it, that commit is built from the git history
        #[arg(long, value_name = "FILE")]
        released: Option<PathBuf>,
        /// Messages a second through each of a stream, a link and a bus
        #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u64).range(20..=10_000), value_name = "N")]
        rate: u64,
        /// Limit for copying to stop while a node is replaced
        #[arg(long, default_value_t = failover::PLANNED.as_secs(), value_name = "N")]
        stop_seconds: u64,
    },
    /// A slave without the last copies becomes master of the target
    Promotion,
    /// The slave of the source is read
    SlaveReads,
    /// Masters of a source are killed, renamed, added and retired while consumer groups commit
    Masters {
        /// Minutes of events; each of them happens at least once
        #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=600), value_name = "N")]
        minutes: u64,
        #[command(flatten)]
        seed: Seed,
    },
    /// Events over one bus to five targets, while nodes and targets are killed
    Events {
        /// Events
        #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..), value_name = "N")]
        events: u64,
        #[command(flatten)]
        seed: Seed,
    },
    /// Passwords change every ten seconds while messages are copied
    Rotation {
        /// Minutes of changes
        #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=60), value_name = "N")]
        minutes: u64,
    },
    /// Nodes in two regions are killed, paused and disconnected at random under load, for hours
    Chaos {
        /// Messages
        #[arg(long, default_value_t = 5_000_000, value_parser = clap::value_parser!(u64).range(1..), value_name = "N")]
        messages: u64,
        /// Kills of a node
        #[arg(long, default_value_t = 100, value_name = "N")]
        kills: usize,
        /// Pauses of a node that are longer than a lease
        #[arg(long, default_value_t = 50, value_name = "N")]
        pauses: usize,
        /// Cuts between two nodes, one way or both
        #[arg(long, default_value_t = 30, value_name = "N")]
        cuts: usize,
        #[command(flatten)]
        seed: Seed,
    },
    /// Generated SQL92 expressions have the verdicts of Apache's own filter
    Sql92 {
        /// Expressions
        #[arg(long, default_value_t = 100_000, value_name = "N")]
        cases: usize,
    },
}

#[derive(Debug, Clone, Copy, Args)]
struct Seed {
    /// Chooses all that is random
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..), value_name = "N")]
    seed: u64,
}

struct Outcome {
    failures: Vec<String>,
    report: String,
}

impl Outcome {
    fn new(failures: impl IntoIterator<Item = String>, report: String) -> Self {
        Self { failures: failures.into_iter().collect(), report }
    }
}

/// Runs the command line.
pub fn main() -> ExitCode {
    let Arguments { command, report } = Arguments::parse();
    let started = Instant::now();
    let mut progress = |line: &str| eprintln!("[{:>5} s] {line}", started.elapsed().as_secs());
    if !matches!(command, Command::Compare(_)) {
        if let Some(folder) = &report {
            fs::create_dir_all(folder).unwrap_or_else(|error| panic!("cannot create {}: {error}", folder.display()));
        }
        progress("building causeway, unless it is up to date");
        build::ensure();
    }
    let soaks = match command {
        Command::Compare(options) => return compare::run(&options),
        Command::Links(options) => return links::command::run(&options, report.as_deref(), &progress),
        Command::Shapes(options) => return shapes::run(&options, report.as_deref(), &progress),
        Command::Ledger(options) => return ledger::command::run(&options, &progress),
        Command::Clients(options) => return clients::command::run(&options, &progress),
        Command::Follow(options) => return follow::command::run(&options, &progress),
        Command::All(seed) => all(seed),
        Command::One(soak) => vec![soak],
    };
    let mut failures = Vec::new();
    for soak in soaks {
        let words = soak.words();
        progress(&words);
        let command = format!("cargo run --release -p causeway-tests --bin causeway-soak -- {words}");
        let outcome = soak.run(&command, &mut progress);
        failures.extend(outcome.failures);
        match &report {
            Some(folder) => write(folder, words.split(' ').next().unwrap_or_default(), &outcome.report),
            None => println!("{}", outcome.report),
        }
    }
    failures.iter().for_each(|failure| progress(&format!("FAILED: {failure}")));
    if failures.is_empty() {
        progress("everything passed");
        return ExitCode::SUCCESS;
    }
    ExitCode::FAILURE
}

fn all(seed: Seed) -> Vec<Soak> {
    vec![
        Soak::Fidelity,
        Soak::Versions,
        Soak::Crash,
        Soak::Failover { rounds: 2, seed },
        Soak::Crowd,
        Soak::ApiFuzz { minutes: 10, seed },
        Soak::Upgrade { released: None, rate: 500, stop_seconds: failover::PLANNED.as_secs() },
        Soak::Promotion,
        Soak::SlaveReads,
        Soak::Masters { minutes: 10, seed },
        Soak::Events { events: 1_000_000, seed },
        Soak::Rotation { minutes: 5 },
    ]
}

fn write(folder: &Path, name: &str, text: &str) {
    let path = folder.join(format!("{name}.md"));
    fs::write(&path, text).unwrap_or_else(|error| panic!("cannot write {}: {error}", path.display()));
}

impl Soak {
    fn run(&self, command: &str, progress: &mut dyn FnMut(&str)) -> Outcome {
        match self {
            Self::Fidelity => {
                let run = fidelity::run(&fidelity::pairs::long(), progress);
                Outcome::new(run.failures(), run.markdown(command))
            }
            Self::Versions => {
                let run = fidelity::run(&fidelity::pairs::migrations(), progress);
                Outcome::new(run.failures(), run.markdown(command))
            }
            Self::Crash => {
                let pairs = [(Version::V4_9_7, Version::V5_5_0), (Version::V5_5_0, Version::V4_9_7)];
                let runs = pairs.map(|(source, target)| {
                    progress(&format!("crash run from {source} to {target}"));
                    crash::run(&CrashPlan::long(source, target), progress)
                });
                let failures = runs.iter().flat_map(CrashReport::failures);
                Outcome::new(failures, crash::report::markdown(&runs, command))
            }
            Self::Failover { rounds, seed } => {
                let runs = [["target", "target", "target"], ["target", "source", "target"]].map(|regions| {
                    progress(&format!("failover run with nodes in {}", regions.join(", ")));
                    let (source, target) = (Version::V4_9_7, Version::V5_5_0);
                    failover::run(&FailoverPlan::long(source, target, &regions, *rounds, seed.seed), progress)
                });
                let failures = runs.iter().flat_map(FailoverReport::failures);
                Outcome::new(failures, failover::report::markdown(&runs, command))
            }
            Self::Crowd => {
                let plan = CrowdPlan { clients: 1_000, rate: 2_000, time: Duration::from_secs(60) };
                let run = crowd::run(plan, progress);
                Outcome::new(run.failures(), run.markdown(command))
            }
            Self::ApiFuzz { minutes, seed } => {
                let run = api_fuzz::run(Duration::from_secs(minutes * 60), seed.seed, progress);
                Outcome::new(run.failures(), run.markdown(command))
            }
            Self::Upgrade { released, rate, stop_seconds } => {
                // Nodes run in folders of their own.
                let absolute = |file: &PathBuf| {
                    fs::canonicalize(file).unwrap_or_else(|error| panic!("cannot find {}: {error}", file.display()))
                };
                let released = released.as_ref().map_or_else(upgrade::build_released, absolute);
                let plan = UpgradePlan { released, rate: *rate, longest_stop: Duration::from_secs(*stop_seconds) };
                let run = upgrade::run(&plan, progress);
                Outcome::new(run.failures(), run.markdown(command))
            }
            Self::Promotion => {
                let runs: Vec<_> = promotions().map(|plan| promotion::run(plan, progress)).collect();
                let failures = runs.iter().flat_map(PromotionReport::failures);
                Outcome::new(failures, promotion::markdown(&runs, command))
            }
            Self::SlaveReads => {
                let plans = [Version::V4_9_7, Version::V5_3_3, Version::V5_5_0].map(|source| SlaveReadsPlan {
                    source,
                    target: Version::V5_5_0,
                    messages: 6_000,
                });
                let takeovers = plans.map(|plan| slave_reads::takeover(plan, progress));
                let colds = plans.map(|plan| slave_reads::cold(plan, progress));
                let failures = takeovers.iter().flat_map(TakeoverReport::failures);
                let failures = failures.chain(colds.iter().flat_map(ColdReport::failures));
                Outcome::new(failures, slave_reads::markdown(&takeovers, &colds, command))
            }
            Self::Masters { minutes, seed } => {
                let time = Duration::from_secs(minutes * 60);
                let plan = MastersPlan { source: Version::V4_9_7, target: Version::V5_5_0, time, seed: seed.seed };
                let run = masters::run(plan, progress);
                Outcome::new(run.failures(), run.markdown(command))
            }
            Self::Events { events, seed } => {
                let run = events::run(&events::EventsPlan::long(*events, seed.seed), progress);
                Outcome::new(run.failures(), run.markdown(command))
            }
            Self::Rotation { minutes } => {
                let run = rotation::run(RotationPlan::long(*minutes), progress);
                Outcome::new(run.failures(), run.markdown(command))
            }
            Self::Chaos { messages, kills, pauses, cuts, seed } => {
                let plan = ChaosPlan::long(*messages, *kills, *pauses, *cuts, seed.seed);
                let run = chaos::run(&plan, progress);
                Outcome::new(run.failures(), chaos::report::markdown(&run, command))
            }
            Self::Sql92 { cases } => {
                let found = sql92::run(*cases, progress);
                Outcome::new(found.failures(), sql92::markdown(&found, *cases, command))
            }
        }
    }

    /// Name and arguments that repeat the run.
    fn words(&self) -> String {
        match self {
            Self::Fidelity => "fidelity".to_owned(),
            Self::Versions => "versions".to_owned(),
            Self::Crash => "crash".to_owned(),
            Self::Failover { rounds, seed } => format!("failover --rounds {rounds} --seed {}", seed.seed),
            Self::Crowd => "crowd".to_owned(),
            Self::ApiFuzz { minutes, seed } => format!("api-fuzz --minutes {minutes} --seed {}", seed.seed),
            Self::Upgrade { rate, stop_seconds, .. } => format!("upgrade --rate {rate} --stop-seconds {stop_seconds}"),
            Self::Promotion => "promotion".to_owned(),
            Self::SlaveReads => "slave-reads".to_owned(),
            Self::Masters { minutes, seed } => format!("masters --minutes {minutes} --seed {}", seed.seed),
            Self::Events { events, seed } => format!("events --events {events} --seed {}", seed.seed),
            Self::Rotation { minutes } => format!("rotation --minutes {minutes}"),
            Self::Chaos { messages, kills, pauses, cuts, seed } => format!(
                "chaos --messages {messages} --kills {kills} --pauses {pauses} --cuts {cuts} --seed {}",
                seed.seed
            ),
            Self::Sql92 { cases } => format!("sql92 --cases {cases}"),
        }
    }
}

fn promotions() -> impl Iterator<Item = PromotionPlan> {
    let releases = [Version::V4_9_7, Version::V5_3_3, Version::V5_5_0].into_iter();
    releases.flat_map(|target| {
        [Arrivals::Steady, Arrivals::Silent].map(|arrivals| PromotionPlan {
            source: Version::V5_5_0,
            target,
            arrivals,
            replicated: 20_000,
            unreplicated: 8_000,
        })
    })
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn a_report_names_arguments_that_repeat_the_run() {
        Arguments::command().debug_assert();
        let parsed = |line: &str| Arguments::parse_from(["causeway-soak"].into_iter().chain(line.split(' '))).command;
        for line in [
            "failover --rounds 1 --seed 31",
            "api-fuzz --minutes 2 --seed 4",
            "upgrade --rate 50 --stop-seconds 3",
            "masters --minutes 30 --seed 8",
            "rotation --minutes 1",
            "chaos --messages 10 --kills 1 --pauses 2 --cuts 3 --seed 6",
            "sql92 --cases 7",
        ] {
            let Command::One(soak) = parsed(line) else { panic!("{line} is one soak") };
            assert_eq!(soak.words(), line);
        }
        let Command::All(seed) = parsed("all --seed 3") else { panic!("all is no soak of its own") };
        assert!(all(seed).iter().any(|soak| soak.words() == "failover --rounds 2 --seed 3"));
    }
}
