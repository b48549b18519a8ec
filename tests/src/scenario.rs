//! A source cluster, a target cluster, a Causeway node and one stream between them.
//!
//! Reading order: [`Scenario`], [`node`] (the process and its API), [`view`] (answers of the API), [`provenance`] (the
//! second check beside the checker), [`markdown`] (reports). The product is used as a process only.

pub mod build;
pub mod markdown;
pub mod node;
pub mod provenance;
pub mod view;

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::thread::panicking;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::brokers::{Cluster, ClusterSettings};
use crate::checker::{self, Rules};
use crate::java;
use crate::poll::back_off;
use node::{NewStream, Node, NodeSettings};
use provenance::Findings;
use view::Queue;

/// Timeout for copying that makes no progress.
pub const PROGRESS_TIMEOUT: Duration = Duration::from_secs(180);

/// Name of the stream, the source topic and the target topic of a [`Scenario`].
pub const NAME: &str = "orders";

/// A topic of a cluster.
#[derive(Debug, Clone, Copy)]
pub struct Topic<'a> {
    pub cluster: &'a Cluster,
    pub name: &'a str,
    /// Queues on each master.
    pub queues: u32,
}

/// Two clusters, a node, and a stream from the topic [`NAME`] to a topic of the same name.
#[derive(Debug)]
pub struct Scenario {
    /// Dropped first, so that it never sees the end of its clusters.
    pub node: Node,
    /// Registered as instance `source`.
    pub source: Cluster,
    /// Registered as instance `target`.
    pub target: Cluster,
    queues: u32,
    folder: Option<TempDir>,
}

/// Results of the checker and of the check of provenance.
#[derive(Debug, Clone)]
pub struct Verdict {
    pub report: checker::Report,
    pub findings: Findings,
}

impl Verdict {
    /// Returns true if nothing is lost, duplicated, reordered or altered.
    pub fn is_good(&self) -> bool {
        self.report.identical_topics && self.findings.problems.is_empty() && self.report.source_messages > 0
    }

    /// Like [`Self::is_good`], except that exactly `late` messages are duplicated.
    pub fn is_good_but_for(&self, late: u64) -> bool {
        let found = &self.report;
        let wrong = found.lost + found.out_of_order + found.altered + found.moved + found.foreign + found.corrupt;
        // Provenance cannot be in order behind a late copy.
        if late == 0 { self.is_good() } else { wrong == 0 && u64::try_from(found.duplicated) == Ok(late) }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Findings { copies, epochs, with_original, problems } = &self.findings;
        writeln!(out, "{}provenance of {copies} copies, {epochs} epochs, {with_original} with originals", self.report)?;
        problems.iter().try_for_each(|problem| writeln!(out, "  {problem}"))
    }
}

impl Scenario {
    /// Starts both clusters and a node, and creates the source topic and the stream, which carries born timestamps in
    /// provenance.
    pub fn start(source: ClusterSettings, target: ClusterSettings, queues: u32, settings: &NodeSettings) -> Self {
        let folder = tempfile::Builder::new().prefix("causeway-scenario-").tempdir().unwrap();
        let source = Cluster::start(ClusterSettings { name: "source".to_owned(), ..source });
        let target = Cluster::start(ClusterSettings { name: "target".to_owned(), ..target });
        source.admin().create_topic(NAME, queues);
        let node = Node::start(&folder.path().join("node"), settings);
        node.register("source", &source.entrance());
        node.register("target", &target.entrance());
        if target.proxy.is_some() {
            // A proxy creates no topics.
            target.admin().create_topic(NAME, queues);
        }
        let (source_topic, target_topic) = (("source", NAME), ("target", NAME));
        node.create_stream(&NewStream {
            name: NAME,
            source: source_topic,
            target: target_topic,
            exact_born_timestamps: false,
        });
        let scenario = Self { node, source, target, queues, folder: Some(folder) };
        scenario.node.wait_stream(NAME, "known with its queues", |stream| stream.partitions > 0);
        scenario
    }

    /// Folder for the test's own files.
    pub fn folder(&self) -> &Path {
        self.folder.as_ref().expect("the folder lives as long as the scenario").path()
    }

    pub fn source_topic(&self) -> Topic<'_> {
        Topic { cluster: &self.source, name: NAME, queues: self.queues }
    }

    pub fn target_topic(&self) -> Topic<'_> {
        Topic { cluster: &self.target, name: NAME, queues: self.queues }
    }

    /// Waits until all messages of the source are durable at the target.
    pub fn wait_caught_up(&self) {
        wait_caught_up(&self.node, NAME, self.source_topic(), self.target_topic());
    }

    /// Reads both topics back with Apache's client and compares them. Born timestamps are compared with provenance.
    pub fn judge(&self) -> Verdict {
        let rules = Rules { born_timestamp: false, ..copy_rules() };
        judge(self.source_topic(), self.target_topic(), &self.folder().join("dumps"), &rules)
    }
}

impl Drop for Scenario {
    fn drop(&mut self) {
        if panicking()
            && let Some(folder) = self.folder.take()
        {
            eprintln!("--- the node's files are kept in {}", folder.keep().display());
        }
    }
}

/// Rules for a copy of Causeway's.
pub fn copy_rules() -> Rules {
    let mut rules = Rules::copy(&[provenance::PROPERTY]);
    rules.overwritten.extend([provenance::ORIGINAL, provenance::SEAL].map(str::to_owned));
    rules
}

/// End offset of each queue.
pub fn ends(topic: Topic<'_>) -> BTreeMap<Queue, i64> {
    let ends = topic.cluster.end_reader(topic.name, topic.queues).read();
    let ends = ends.unwrap_or_else(|error| panic!("cannot read the ends of {}: {error}", topic.name));
    ends.into_iter().map(|((broker, queue), end)| (Queue { broker, queue }, end)).collect()
}

/// Number of messages that a topic has received.
pub fn total(topic: Topic<'_>) -> i64 {
    ends(topic).values().sum()
}

/// Waits until all messages of the source are durable at the target. Panics when a partition waits for a decision, or
/// when there is no progress for long.
pub fn wait_caught_up(node: &Node, stream: &str, source: Topic<'_>, target: Topic<'_>) {
    let began = Instant::now();
    let mut deadline = began + PROGRESS_TIMEOUT;
    let mut best = -1;
    loop {
        let wanted = ends(source);
        let partitions = node.partitions(stream);
        if let Some(faulted) = partitions.iter().find(|partition| partition.fault.is_some()) {
            panic!("a partition of {stream} waits for a decision: {faulted:#?}");
        }
        let durable: BTreeMap<&Queue, i64> =
            partitions.iter().filter_map(|partition| Some((&partition.source, partition.durable_next()?))).collect();
        // A queue without any message may be unknown.
        let behind: Vec<_> =
            wanted.iter().filter(|(queue, end)| durable.get(queue).copied().unwrap_or(0) != **end).collect();
        let copied = total(target);
        if behind.is_empty() && copied >= wanted.values().sum() {
            return;
        }
        let sum = copied + durable.values().sum::<i64>();
        if sum > best {
            (best, deadline) = (sum, Instant::now() + PROGRESS_TIMEOUT);
        }
        assert!(
            Instant::now() < deadline,
            "no progress of {stream} for {PROGRESS_TIMEOUT:?}: {copied} of {} copied, behind {behind:?}, {partitions:#?}",
            wanted.values().sum::<i64>()
        );
        back_off(began, Duration::from_millis(50));
    }
}

/// Dumps both topics into `folder` and compares them.
pub fn judge(source: Topic<'_>, target: Topic<'_>, folder: &Path, rules: &Rules) -> Verdict {
    let (from, to) = (dump(source, folder, "source"), dump(target, folder, "target"));
    judge_dumps(&from, &to, source.name, rules)
}

/// Reads a topic back with Apache's client.
pub fn dump(topic: Topic<'_>, folder: &Path, name: &str) -> PathBuf {
    std::fs::create_dir_all(folder).unwrap();
    let path = folder.join(format!("{name}.jsonl"));
    java::dump(&topic.cluster.access(), topic.name, &path);
    path
}

/// Compares two dumps by content and by provenance.
pub fn judge_dumps(source: &Path, target: &Path, topic: &str, rules: &Rules) -> Verdict {
    let report =
        checker::compare(source, target, rules).unwrap_or_else(|error| panic!("the dumps cannot be compared: {error}"));
    let findings = provenance::check(source, target, topic, 1, &rules.first_names);
    Verdict { report, findings: findings.unwrap_or_else(|error| panic!("the dumps cannot be read: {error}")) }
}
