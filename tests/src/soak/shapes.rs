//! `causeway-soak shapes`: a link between two clusters in controller mode, with acting masters, with DLedger or with
//! tiered storage. Masters are killed under load, also right after a switchover and a failover.
//!
//! `course` has the events, and `account` checks what became of each message.

mod account;
mod course;

use std::path::Path;
use std::process::ExitCode;

use clap::{Args, ValueEnum};

use self::course::{End, Load};
use super::links::fixture::Progress;
use crate::brokers::{Broker, ClusterSettings, Shape, Version};
use crate::measure::page::{command, put};

#[derive(Debug, Clone, Args)]
pub(super) struct Options {
    /// Shapes of both clusters; all without it
    #[arg(value_enum)]
    shapes: Vec<Scenario>,
    /// Messages a second
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Scenario {
    /// Controller mode, in which a master does not wait for its slave
    Controller,
    /// Controller mode with allAckInSyncStateSet, with 5.3.3
    ControllerAllAck,
    /// Slaves act as masters, with 5.3.3
    ActingMaster,
    /// DLedger with 5.5.0
    Dledger,
    /// DLedger with 5.5.0, whose brokers are stopped in place of being killed
    DledgerStopped,
    /// DLedger with 5.5.0, whose killed masters return with an empty store
    DledgerEmptied,
    /// DLedger with 4.9.7
    DledgerOld,
    /// Tiered storage in files
    Tiered,
}

impl Scenario {
    fn settings(self) -> ClusterSettings {
        let new = |version, shape| ClusterSettings { shape: Some(shape), ..ClusterSettings::new(version) };
        match self {
            Self::Controller => new(Version::V5_5_0, Shape::Controller),
            Self::ControllerAllAck => new(Version::V5_3_3, Shape::Controller).property("allAckInSyncStateSet", "true"),
            // A master of 5.5.0 does not come back once its slave was read (apache/rocketmq#10284).
            Self::ActingMaster => new(Version::V5_3_3, Shape::ActingMaster),
            Self::Dledger | Self::DledgerStopped | Self::DledgerEmptied => new(Version::V5_5_0, Shape::DLedger),
            Self::DledgerOld => new(Version::V4_9_7, Shape::DLedger),
            Self::Tiered => new(Version::V5_5_0, Shape::Tiered),
        }
    }
}

/// The guide's remedy for a damaged index: the replica keeps only its settings, and fetches all messages again.
fn kill_and_empty(broker: &mut Broker) {
    broker.kill9();
    let entries = std::fs::read_dir(broker.store()).unwrap().map(|entry| entry.unwrap().path());
    for path in entries.filter(|path| !path.ends_with("config")) {
        if path.is_dir() { std::fs::remove_dir_all(path) } else { std::fs::remove_file(path) }.unwrap();
    }
}

/// Runs the chosen shapes. Exit code 1 when a promise is broken.
pub(super) fn run(options: &Options, report: Option<&Path>, progress: Progress<'_>) -> ExitCode {
    let chosen = if options.shapes.is_empty() { Scenario::value_variants() } else { &options.shapes };
    let mut is_broken = false;
    for scenario in chosen {
        let value = scenario.to_possible_value().expect("every shape has a name");
        let name = value.get_name();
        // Only a master that does not wait can acknowledge messages while its slave is frozen.
        let lags = *scenario == Scenario::Controller;
        let (end_master, end_all): (End, End) = match scenario {
            Scenario::DledgerStopped => (Broker::stop, Broker::stop),
            Scenario::DledgerEmptied => (kill_and_empty, Broker::stop),
            _ => (Broker::kill9, Broker::kill9),
        };
        let part =
            course::run(name, &scenario.settings(), Load { rate: options.rate, lags, end_master, end_all }, progress);
        part.broken().for_each(|broken| progress(&format!("BROKEN: {broken}")));
        is_broken |= part.broken().next().is_some();
        let text = format!("## {name}\n\n`{}`\n\n{}", command(&["--report"]), part.results());
        match report {
            Some(folder) => put(&folder.join("shapes.md"), name, &text),
            None => println!("{text}"),
        }
    }
    if is_broken { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}
