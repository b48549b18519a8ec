//! One Apache broker that is source and target, and the cost of copying a topic there.

use std::path::Path;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::measure::bodies::Content;
use causeway_tests::measure::load::Load;
use causeway_tests::scenario::node::{NewStream, Node, NodeSettings};

/// The topic that every run copies.
pub(crate) const SOURCE: &str = "bench-source";

/// Queues of a topic, unless a benchmark is about many.
pub(crate) const QUEUES: u32 = 4;

/// Bytes of a body.
pub(crate) const BODY: usize = 1024;

/// Time between two reads of the end offsets, and the shortest time of a run.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Timeout of one run.
pub(crate) const COPY_TIMEOUT: Duration = Duration::from_secs(600);

/// Cost of a run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Cost {
    /// Processor seconds per million messages, of the process that copies.
    pub cpu_per_million: f64,
    /// Messages a second, from the first to the last on the target.
    pub rate: f64,
    /// Largest resident memory in MiB; 0 where it was not measured.
    pub resident_mib: f64,
}

impl Cost {
    /// From the totals of a run.
    pub(crate) fn new(messages: u64, cpu_seconds: f64, seconds: f64, resident_mib: f64) -> Self {
        let messages = messages as f64;
        Self { cpu_per_million: cpu_seconds / messages * 1e6, rate: messages / seconds, resident_mib }
    }
}

/// The broker, and a folder for the nodes.
#[derive(Debug)]
pub(crate) struct Arena {
    /// Source and target.
    pub cluster: Cluster,
    folder: TempDir,
}

impl Arena {
    /// Starts the broker.
    pub(crate) fn start(proxied: bool) -> Self {
        let settings = ClusterSettings { proxied, ..ClusterSettings::new(Version::V5_5_0) };
        eprintln!("starting Apache RocketMQ {}", settings.version);
        Self { cluster: Cluster::start(settings), folder: tempfile::tempdir().expect("a temporary folder") }
    }

    /// Folder for the data and logs of nodes.
    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Fills [`SOURCE`] as fast as the broker allows.
    pub(crate) fn fill_source(&self, messages: u64, content: Content) {
        eprintln!("loading {messages} messages");
        self.fill(SOURCE, &Load { queues: QUEUES, messages, body: BODY, content, rate: None });
    }

    /// Creates a topic and fills it.
    pub(crate) fn fill(&self, topic: &str, load: &Load) {
        self.cluster.admin().create_topic(topic, load.queues);
        load.send(&self.cluster.brokers[0].address(), topic);
    }

    /// Starts a node that knows the broker as `source` and as `target`.
    pub(crate) fn node(&self, name: &str, settings: &NodeSettings) -> Node {
        let node = Node::start(&self.folder().join(name), settings);
        node.register("source", &self.cluster.access());
        node.register("target", &self.cluster.access());
        node
    }

    /// Copies all `messages` of [`SOURCE`] to a new topic, through the stream that `create` makes, and returns the cost
    /// of the node.
    pub(crate) fn copy(&self, node: &mut Node, target: &str, messages: u64, create: impl FnOnce(&Node)) -> Cost {
        self.cluster.admin().create_topic(target, QUEUES);
        let before = node.process().cpu_seconds();
        create(node);
        let (seconds, resident_mib) = self.watch(node, target, QUEUES, messages);
        Cost::new(messages, node.process().cpu_seconds() - before, seconds, resident_mib)
    }

    /// Waits until the target topic holds all messages. Returns the seconds from the first message to the last, and the
    /// largest resident memory in MiB.
    pub(crate) fn watch(&self, node: &mut Node, target: &str, queues: u32, messages: u64) -> (f64, f64) {
        let mut resident_mib: f64 = 0.0;
        let poll = || resident_mib = resident_mib.max(node.process().resident_mib());
        let [first, last] = arrivals(&self.cluster, target, queues, messages, COPY_TIMEOUT, poll);
        (last.duration_since(first).max(POLL_INTERVAL).as_secs_f64(), resident_mib)
    }
}

/// Waits until a topic holds all messages, and calls `poll` after each read of the end offsets. Returns the time of the
/// first and of the last message.
pub(crate) fn arrivals(
    cluster: &Cluster,
    topic: &str,
    queues: u32,
    messages: u64,
    timeout: Duration,
    mut poll: impl FnMut(),
) -> [Instant; 2] {
    let mut reader = cluster.end_reader(topic, queues);
    let (began, mut first) = (Instant::now(), None);
    loop {
        let ends = reader.read();
        let now = Instant::now();
        poll();
        let copied: i64 = ends.as_ref().map_or(0, |ends| ends.values().sum());
        let copied = u64::try_from(copied).expect("a count");
        if copied > 0 {
            first.get_or_insert(now);
        }
        if copied >= messages {
            return [first.unwrap_or(now), now];
        }
        assert!(began.elapsed() < timeout, "{topic} holds {copied} of {messages} after {timeout:?}: {ends:?}");
        sleep(POLL_INTERVAL);
    }
}

/// Measures two variants at the same time. The machine's noise then affects both alike, which makes the ratio of their
/// CPU times several times as precise as that of runs in turn.
pub(crate) fn side_by_side<V: Send, T: Send>(variants: [V; 2], measure: impl Fn(V) -> T + Sync) -> [T; 2] {
    let measure = &measure;
    scope(|scope| {
        let runs = variants.map(|variant| scope.spawn(move || measure(variant)));
        runs.map(|run| run.join().expect("a variant has failed"))
    })
}

/// A stream `bench` from a topic of the instance `source` to one of the instance `target`.
pub(crate) fn stream<'a>(source: &'a str, target: &'a str) -> NewStream<'a> {
    let (source, target) = (("source", source), ("target", target));
    NewStream { name: "bench", source, target, exact_born_timestamps: false }
}
