//! No message is lost, duplicated or reordered while nodes of a cluster are killed, paused, drained and started again,
//! and copying stops only for a short time. The late batch of a paused node is the one exception, and must be reported.
//!
//! Numbered messages arrive at a steady rate over eight queues between two Apache clusters with two masters each, which
//! stay up. Reading order: [`FailoverPlan`] and [`Event`], [`run`], [`course`] (the events), [`stops`] (measures how
//! long copying stops), [`report`].

mod course;
pub mod report;
pub mod stops;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::brokers::{Cluster, ClusterSettings, MASTERS, Version};
use crate::java::{self, Numbered};
use crate::members::{Members, name};
use crate::scenario::node::{NewStream, NodeSettings};
use crate::scenario::view::Queue;
use crate::scenario::{self, NAME, Topic, copy_rules};
use course::Course;
pub use report::{EventResult, FailoverReport};
use stops::Watch;

use crate::checker::Rules;

/// Limit for copying to stop when the owner of a partition is lost: a lease and its margin, or an election and a lease,
/// then requests in flight and the target's tail. On a quiet machine it takes about five seconds.
pub const LOST: Duration = Duration::from_secs(10);

/// Limit for copying to stop when a partition moves on request, or because its node stops.
pub const PLANNED: Duration = Duration::from_secs(2);

/// Limit for copies to arrive after a quorum is lost: a lease, and requests in flight.
pub const LEASE: Duration = Duration::from_secs(3);

/// An event in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    /// Nothing, to see how the machine itself disturbs copying.
    Nothing,
    /// The node with most partitions is killed, if possible not the leader.
    KillOwner,
    /// The same, and it starts again at once.
    KillAndStart,
    KillLeader,
    /// The node with most partitions is paused for eight seconds.
    PauseOwner,
    /// The leader is paused for eight seconds.
    PauseLeader,
    /// All nodes but one are killed. One of them starts later.
    LoseQuorum,
    /// The node at this place stops and starts again.
    Restart(usize),
    /// A node's partitions move away.
    Drain(usize),
    /// A drained node gets partitions again.
    Undrain(usize),
    TransferLeader,
    /// A killed node starts again, and partitions may move to it.
    ComeBack,
}

impl Event {
    /// Limit for copying of one partition to stop; none where it has to stop.
    fn limit(self) -> Option<Duration> {
        match self {
            Self::KillOwner | Self::KillAndStart | Self::KillLeader | Self::PauseOwner | Self::PauseLeader => {
                Some(LOST)
            }
            // After the quorum is back.
            Self::LoseQuorum => Some(LOST),
            Self::Restart(_) | Self::Drain(_) | Self::Undrain(_) | Self::TransferLeader | Self::ComeBack => {
                Some(PLANNED)
            }
            Self::Nothing => None,
        }
    }

    /// Returns true if the event proves nothing unless an ownership changes.
    fn has_to_strike(self) -> bool {
        matches!(self, Self::KillOwner | Self::KillAndStart | Self::PauseOwner | Self::LoseQuorum)
    }
}

#[derive(Debug, Clone)]
pub struct FailoverPlan {
    pub source: Version,
    pub target: Version,
    /// Region of each node. The target's is `target`, and its nodes own the partitions as long as one of them runs.
    pub regions: Vec<&'static str>,
    /// Queues over all masters.
    pub queues: u32,
    /// Messages a second over all queues.
    pub rate: u64,
    pub events: Vec<Event>,
    /// True if each event waits until every node in the target's region has partitions. Rebalancing begins only after a
    /// quiet time.
    pub evens_out: bool,
    /// Chooses the moments of the events, and the node that survives the loss of a quorum.
    pub seed: u64,
}

impl FailoverPlan {
    /// The short form: an owner is killed, an owner is paused, the leader is killed.
    pub fn short() -> Self {
        Self {
            source: Version::V4_9_7,
            target: Version::V5_5_0,
            regions: vec!["source", "target", "target"],
            queues: 8,
            rate: 1_000,
            events: vec![Event::KillOwner, Event::PauseOwner, Event::KillLeader],
            evens_out: false,
            seed: 1,
        }
    }

    /// The long form: all events, `rounds` times.
    pub fn long(source: Version, target: Version, regions: &[&'static str], rounds: usize, seed: u64) -> Self {
        let places = 0..regions.len();
        let mut round = vec![Event::Nothing, Event::KillOwner, Event::PauseOwner, Event::KillLeader];
        round.extend([Event::KillAndStart, Event::PauseLeader, Event::LoseQuorum, Event::TransferLeader]);
        round.extend(places.clone().map(Event::Restart));
        round.extend(places.flat_map(|place| [Event::Drain(place), Event::Undrain(place)]));
        let events = std::iter::repeat_n(round, rounds).flatten().collect();
        // At a higher rate, reading everything back would take longer than copying it.
        Self { source, target, regions: regions.to_vec(), rate: 500, events, evens_out: true, seed, ..Self::short() }
    }
}

pub fn run(plan: &FailoverPlan, progress: &mut dyn FnMut(&str)) -> FailoverReport {
    let started = Instant::now();
    let [source, target] = [("source", plan.source), ("target", plan.target)].map(|(name, version)| {
        Cluster::start(ClusterSettings { name: name.to_owned(), ..ClusterSettings::several_masters(version) })
    });
    let queues = plan.queues / MASTERS;
    source.admin().create_topic(NAME, queues);
    progress("both clusters run");
    let mut members = TestNodes::new("causeway-failover-");
    let path = members.path();
    let nodes = members.members.insert(Members::found(&path.join("nodes"), &plan.regions, &NodeSettings::default()));
    progress(&format!("{} nodes are one cluster", nodes.count()));
    let target_of = create_stream(nodes, &source, &target);
    let numbered = Numbered { rate: plan.rate, batch: 4, deadline: 7_200, ..Numbered::new(plan.rate * 7_200) };
    let mut producer = java::start_numbered(&source.access(), NAME, &numbered, &path.join("producer.log"));
    let watch = Watch::start(source.end_reader(NAME, queues), target.end_reader(NAME, queues), target_of);
    let mut course = Course::new(plan, nodes, watch);
    for event in &plan.events {
        assert!(producer.ended().is_none(), "the producer has ended:\n{}", producer.log_tail(40));
        course.apply(*event, progress);
    }
    let results = course.end();
    producer.terminate(Duration::from_secs(30));
    progress("no more messages; waiting until all are copied");
    let from = Topic { cluster: &source, name: NAME, queues };
    let to = Topic { cluster: &target, name: NAME, queues };
    scenario::wait_caught_up(nodes.any(), NAME, from, to);
    let partitions = nodes.partitions(NAME);
    let zombies = partitions.values().filter_map(|partition| partition.figures).map(|figures| figures.zombie_writes);
    let zombies = zombies.sum();
    let rewinds = partitions.values().map(|partition| partition.rewinds).sum();
    let unclean = nodes.running().into_iter().filter(|place| !nodes.stop(*place).success()).map(name).collect();
    let log_errors = log_errors(nodes);
    let rules = Rules { born_timestamp: false, ..copy_rules() };
    let verdict = scenario::judge(from, to, &path.join("dumps"), &rules);
    progress(&verdict.to_string());
    let seconds = started.elapsed().as_secs();
    let report =
        FailoverReport { plan: plan.clone(), results, verdict, zombies, rewinds, unclean, log_errors, seconds };
    if !report.failures().is_empty() {
        members.keep();
    }
    report
}

/// Registers both clusters and creates the stream. Returns the target queue of each source queue.
pub(crate) fn create_stream(members: &Members, source: &Cluster, target: &Cluster) -> BTreeMap<Queue, Queue> {
    let node = members.any();
    node.register("source", &source.access());
    node.register("target", &target.access());
    let (source, target) = (("source", NAME), ("target", NAME));
    node.create_stream(&NewStream { name: NAME, source, target, exact_born_timestamps: false });
    node.wait_stream(NAME, "known with its queues", |stream| stream.partitions > 0);
    node.partitions(NAME).into_iter().map(|partition| (partition.source, partition.target)).collect()
}

/// Errors in the nodes' logs, at most twenty of each node.
pub(crate) fn log_errors(members: &Members) -> Vec<String> {
    let of_node = |place: usize| {
        let errors = errors_in(&members.node(place).log()).into_iter();
        errors.map(move |line| format!("{}: {line}", name(place)))
    };
    (0..members.count()).flat_map(of_node).collect()
}

/// Errors in the log of a node, at most twenty.
pub(crate) fn errors_in(log: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    // Warnings may name an error code of RocketMQ, such as SYSTEM_ERROR.
    let bad = text.lines().filter(|line| line.contains(" ERROR ") || line.contains("panicked"));
    bad.take(20).map(str::to_owned).collect()
}

/// The nodes with their folder, which stays after a failure.
pub(crate) struct TestNodes {
    pub(crate) members: Option<Members>,
    folder: Option<tempfile::TempDir>,
}

impl TestNodes {
    pub(crate) fn new(prefix: &str) -> Self {
        let folder = tempfile::Builder::new().prefix(prefix).tempdir().unwrap();
        Self { members: None, folder: Some(folder) }
    }

    pub(crate) fn path(&self) -> std::path::PathBuf {
        self.folder.as_ref().expect("it is there until the end").path().to_owned()
    }

    pub(crate) fn keep(&mut self) {
        if let Some(folder) = self.folder.take() {
            eprintln!("--- the nodes' files are kept in {}", folder.keep().display());
        }
    }
}

impl Drop for TestNodes {
    fn drop(&mut self) {
        // Processes first: a running node would leave files behind.
        self.members = None;
        if std::thread::panicking() {
            self.keep();
        }
    }
}
