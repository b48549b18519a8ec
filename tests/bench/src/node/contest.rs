//! Lets contenders copy the same topic one after the other.

use std::collections::BTreeMap;
use std::process::{Command, Stdio};

use serde_json::Value;

use super::{mirror_maker, replicator};
use crate::arena::{Arena, Cost, QUEUES, SOURCE, stream};
use crate::floor::{self, Sends};
use causeway_tests::java;
use causeway_tests::scenario::node::{NewStream, NodeSettings};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Contender {
    Floor,
    /// Causeway with its defaults.
    Carried,
    /// The floor, and each copy keeps its born timestamp.
    FloorSingles,
    /// Causeway, and each copy keeps its born timestamp.
    Exact,
    BridgeBatches,
    BridgeSingles,
    Replicator,
    MirrorMaker,
}

impl Contender {
    /// Name on the page.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Floor => "minimum: pull, verify checksums, send batches",
            Self::Carried => "Causeway, `born_timestamp = carried`",
            Self::FloorSingles => "minimum that keeps born timestamps: single sends",
            Self::Exact => "Causeway, `born_timestamp = exact`",
            Self::BridgeBatches => "Java bridge, batches of 32",
            Self::BridgeSingles => "Java bridge, single sends",
            Self::Replicator => "replicator of rocketmq-connect",
            Self::MirrorMaker => "MirrorMaker 2, on Kafka 4.1.1",
        }
    }
}

pub(super) struct Contest<'a> {
    arena: &'a Arena,
    /// Costs of each contender, round by round.
    pub(super) costs: BTreeMap<Contender, Vec<Cost>>,
}

impl<'a> Contest<'a> {
    pub(super) fn new(arena: &'a Arena) -> Self {
        Self { arena, costs: BTreeMap::new() }
    }

    /// Copies the first `messages` of the source to a new topic. Causeway copies everything, so for Causeway `messages`
    /// has to be all that the source holds.
    pub(super) fn measure(&mut self, contender: Contender, round: usize, messages: u64) {
        let target = format!("bench-{contender:?}-{round}").to_lowercase();
        let cost = match contender {
            Contender::Floor => self.floor(&target, messages, Sends::Batches),
            Contender::FloorSingles => self.floor(&target, messages, Sends::Singles),
            Contender::Carried => self.causeway(&target, false, messages),
            Contender::Exact => self.causeway(&target, true, messages),
            Contender::BridgeBatches => self.bridge(&target, true, messages),
            Contender::BridgeSingles => self.bridge(&target, false, messages),
            Contender::Replicator => replicator::copy(self.arena, &target, messages),
            Contender::MirrorMaker => mirror_maker::copy(self.arena.folder(), messages),
        };
        let (name, cpu, rate) = (contender.name(), cost.cpu_per_million, cost.rate);
        eprintln!("round {round}: {name:<45} {cpu:7.2} CPU-s/M {rate:9.0} msg/s");
        self.costs.entry(contender).or_default().push(cost);
    }

    fn floor(&self, target: &str, messages: u64, sends: Sends) -> Cost {
        self.arena.cluster.admin().create_topic(target, QUEUES);
        let broker = self.arena.cluster.brokers[0].address();
        floor::copy(&broker, (SOURCE, target), QUEUES, messages / u64::from(QUEUES), sends)
    }

    fn bridge(&self, target: &str, batches: bool, messages: u64) -> Cost {
        self.arena.cluster.admin().create_topic(target, QUEUES);
        let access = self.arena.cluster.access();
        let mut command = java::bridge(&access, &access, (SOURCE, target), messages, batches);
        command.args(["--group", &format!("group-{target}")]);
        let figures = json_line(&mut command);
        let figure = |name: &str| figures[name].as_f64().unwrap_or_else(|| panic!("the bridge printed no {name}"));
        Cost::new(figure("messages") as u64, figure("cpu_seconds"), figure("seconds"), 0.0)
    }

    fn causeway(&self, target: &str, exact: bool, messages: u64) -> Cost {
        let mut node = self.arena.node(target, &NodeSettings::default());
        let cost = self.arena.copy(&mut node, target, messages, |node| {
            node.create_stream(&NewStream { exact_born_timestamps: exact, ..stream(SOURCE, target) });
        });
        node.stop();
        cost
    }
}

/// Runs a program and reads the last line of JSON that it prints.
fn json_line(command: &mut Command) -> Value {
    let output =
        command.stdin(Stdio::null()).output().unwrap_or_else(|error| panic!("cannot start {command:?}: {error}"));
    let printed = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?} failed:\n{printed}\n{errors}");
    let line = printed.lines().rev().find_map(|line| serde_json::from_str(line).ok());
    line.unwrap_or_else(|| panic!("{command:?} printed no figures:\n{printed}\n{errors}"))
}
