//! Founds a cluster, lets it copy many partitions and measures each node.

use std::net::TcpStream;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use causeway_tests::brokers::Cluster;
use causeway_tests::measure::raw::{connect, header, send, store_timestamps};
use causeway_tests::members::Members;
use causeway_tests::scenario::node::{NewStream, Node, NodeSettings};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Timeout for all partitions to run, and for the last copies.
const COPY_TIMEOUT: Duration = Duration::from_secs(240);

/// Time after a restart without polls. Each poll is a request for every queue, and would slow the restart down.
const UNPOLLED: Duration = Duration::from_secs(6);

#[derive(Debug, Clone, Copy)]
pub(super) struct Plan {
    /// Nodes, all in the target's region.
    pub(super) nodes: usize,
    /// Topics, one stream each.
    pub(super) topics: u32,
    /// Queues of each topic.
    pub(super) queues: u32,
    /// Messages a second over all queues.
    pub(super) rate: u64,
    /// Bytes of a body.
    pub(super) body: usize,
    /// Time for which the nodes are measured.
    pub(super) time: Duration,
    /// Milliseconds between two checkpoints of a node; `None` for the default.
    pub(super) checkpoint_interval: Option<u64>,
}

impl Plan {
    pub(super) fn partitions(&self) -> usize {
        usize::try_from(self.topics * self.queues).expect("a count")
    }
}

/// Cost of one node.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Cost {
    /// Resident MiB before there was a stream.
    pub(super) idle_mib: f64,
    /// Largest resident memory in MiB while it copied.
    pub(super) peak_mib: f64,
    /// Disk syncs a second.
    pub(super) syncs: f64,
    /// Share of one core.
    pub(super) processor: f64,
}

#[derive(Debug, Clone)]
pub(super) struct Outcome {
    pub(super) nodes: Vec<Cost>,
    /// Time from the creation of the first stream until every partition ran.
    pub(super) started: Duration,
}

impl Outcome {
    /// Highest value of all nodes.
    pub(super) fn most(&self, of: fn(&Cost) -> f64) -> f64 {
        self.nodes.iter().map(of).fold(0.0, f64::max)
    }
}

/// Measures one cluster. Its topics are named after `label`.
pub(super) fn measure(cluster: &Cluster, plan: &Plan, label: &str, folder: &Path, progress: &dyn Fn(&str)) -> Outcome {
    let broker = cluster.brokers[0].address();
    let streams = prepare(cluster, plan, label);
    let all = u64::try_from(plan.partitions()).expect("a count");
    progress("founding the cluster");
    let mut settings = NodeSettings::default();
    if let Some(interval) = plan.checkpoint_interval {
        settings = settings.key("schedule.checkpoint_interval_ms", interval);
    }
    let mut members = Members::found(folder, &vec!["target"; plan.nodes], &settings);
    members.any().register("source", &cluster.access());
    members.any().register("target", &cluster.access());
    let mut nodes: Vec<Cost> = (0..plan.nodes)
        .map(|place| Cost { idle_mib: members.node_mut(place).process().resident_mib(), ..Cost::default() })
        .collect();
    let created = Instant::now();
    create_streams(&members, &streams);
    wait_running(&members, plan, &streams, created);
    let started = created.elapsed();
    progress(&format!("every partition runs after {:.1} s", started.as_secs_f64()));
    let (sent, ended) = (AtomicU64::new(all), AtomicBool::new(false));
    scope(|scope| {
        // Over a connection of its own: a broker closes one that was silent while the partitions started.
        scope.spawn(|| trickle(connect(&broker), plan, &streams, &sent, &ended));
        let _ends = Ends(&ended);
        observe(&mut members, plan, &mut nodes, progress);
    });
    let messages = sent.load(Ordering::Relaxed);
    wait_copied(cluster, plan, &streams, messages);
    Outcome { nodes, started }
}

/// Time from the start of a single node until every partition has copied a new message: after a stop, and after a kill.
pub(super) fn measure_restarts(cluster: &Cluster, plan: &Plan, folder: &Path) -> [Duration; 2] {
    let streams = prepare(cluster, plan, "restart");
    let all = u64::try_from(plan.partitions()).expect("a count");
    let mut members = Members::found(folder, &["target"], &NodeSettings::default());
    members.any().register("source", &cluster.access());
    members.any().register("target", &cluster.access());
    create_streams(&members, &streams);
    wait_running(&members, plan, &streams, Instant::now());
    [(false, 2), (true, 3)].map(|(is_killed, rounds)| {
        let node = members.node_mut(0);
        if is_killed {
            node.kill9();
        } else {
            node.stop();
        }
        send_to_each(cluster, plan, &streams);
        let began = SystemTime::now();
        node.start_again();
        sleep(UNPOLLED);
        wait_copied(cluster, plan, &streams, all * rounds);
        last_stored(cluster, plan, &streams, rounds).duration_since(began).expect("copies follow the start")
    })
}

/// Time at which the broker stored the last copy, when each queue has `copies` of them.
fn last_stored(cluster: &Cluster, plan: &Plan, streams: &[Names], copies: u64) -> SystemTime {
    let (broker, copies) = (cluster.brokers[0].address(), usize::try_from(copies).expect("a count"));
    let queues = streams.iter().flat_map(|names| (0..plan.queues).map(move |queue| (&names.target, queue)));
    let last = queues.flat_map(|(topic, queue)| store_timestamps(&broker, topic, queue, copies)).max();
    UNIX_EPOCH + Duration::from_millis(last.expect("there are copies").unsigned_abs())
}

/// Creates the topics. Every queue gets a message: an empty one counts as read only after many seconds.
fn prepare(cluster: &Cluster, plan: &Plan, label: &str) -> Vec<Names> {
    let streams: Vec<Names> = (0..plan.topics).map(|number| Names::new(label, number)).collect();
    for names in &streams {
        cluster.admin().create_topic(&names.source, plan.queues);
        cluster.admin().create_topic(&names.target, plan.queues);
    }
    send_to_each(cluster, plan, &streams);
    streams
}

fn send_to_each(cluster: &Cluster, plan: &Plan, streams: &[Names]) {
    let mut line = connect(&cluster.brokers[0].address());
    let all = u64::try_from(plan.partitions()).expect("a count");
    (0..all).for_each(|number| send_one(&mut line, plan, streams, number));
}

fn create_streams(members: &Members, streams: &[Names]) {
    for names in streams {
        members.any().create_stream(&NewStream {
            name: &names.stream,
            source: ("source", &names.source),
            target: ("target", &names.target),
            exact_born_timestamps: false,
        });
    }
}

/// The names of one stream and its topics.
struct Names {
    stream: String,
    source: String,
    target: String,
}

impl Names {
    fn new(label: &str, number: u32) -> Self {
        let stream = format!("many-{label}-{number}");
        Self { source: format!("{stream}-source"), target: format!("{stream}-target"), stream }
    }
}

/// Ends the producer when it is dropped, also after a panic: the scope waits for its threads.
struct Ends<'a>(&'a AtomicBool);

impl Drop for Ends<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn wait_running(members: &Members, plan: &Plan, streams: &[Names], since: Instant) {
    let runs = |names: &Names| {
        let found = members.any().stream(&names.stream);
        found.state == "running" && found.partitions == usize::try_from(plan.queues).expect("a count")
    };
    while !streams.iter().all(runs) {
        let states: Vec<_> = streams.iter().map(|names| members.any().stream(&names.stream)).collect();
        assert!(since.elapsed() < COPY_TIMEOUT, "not every partition runs after {COPY_TIMEOUT:?}: {states:#?}");
        sleep(POLL_INTERVAL);
    }
}

/// Sends a message into the next queue of the next topic.
fn send_one(line: &mut TcpStream, plan: &Plan, streams: &[Names], number: u64) {
    let topics = u64::from(plan.topics);
    let names = &streams[usize::try_from(number % topics).expect("below the topics")];
    let queue = number / topics % u64::from(plan.queues);
    let body = vec![b'x'; plan.body];
    send(line, &header(310, &names.source, queue, number, "TAGS\\u0001many\\u0002", false), &body);
}

/// Sends messages at a steady rate.
fn trickle(mut line: TcpStream, plan: &Plan, streams: &[Names], sent: &AtomicU64, ended: &AtomicBool) {
    let (first, began) = (sent.load(Ordering::Relaxed), Instant::now());
    while !ended.load(Ordering::Relaxed) {
        let number = sent.load(Ordering::Relaxed);
        send_one(&mut line, plan, streams, number);
        sent.store(number + 1, Ordering::Relaxed);
        let due = began + Duration::from_secs_f64((number + 1 - first) as f64 / plan.rate as f64);
        sleep(due.saturating_duration_since(Instant::now()));
    }
}

/// Measures all nodes for the time of the plan.
fn observe(members: &mut Members, plan: &Plan, nodes: &mut [Cost], progress: &dyn Fn(&str)) {
    // The start is over by then.
    sleep(Duration::from_secs(5).min(plan.time));
    let counted = |members: &mut Members| -> Vec<(f64, f64)> {
        (0..plan.nodes)
            .map(|place| (syncs(members.node(place)), members.node_mut(place).process().cpu_seconds()))
            .collect()
    };
    let (began, before) = (Instant::now(), counted(members));
    let mut reported = Instant::now();
    while began.elapsed() < plan.time {
        for (place, node) in nodes.iter_mut().enumerate() {
            node.peak_mib = node.peak_mib.max(members.node_mut(place).process().resident_mib());
        }
        if reported.elapsed() > Duration::from_secs(15) {
            reported = Instant::now();
            let memory: Vec<String> = nodes.iter().map(|node| format!("{:.0} MiB", node.peak_mib)).collect();
            progress(&format!("after {:.0} s: {}", began.elapsed().as_secs_f64(), memory.join(", ")));
        }
        sleep(POLL_INTERVAL);
    }
    let (seconds, after) = (began.elapsed().as_secs_f64(), counted(members));
    for ((node, before), after) in nodes.iter_mut().zip(before).zip(after) {
        node.syncs = (after.0 - before.0) / seconds;
        node.processor = (after.1 - before.1) / seconds;
    }
}

/// Number of disk syncs of a node.
fn syncs(node: &Node) -> f64 {
    node.metric("causeway_barrier_seconds_count", &[]).expect("the metrics count disk syncs")
}

fn wait_copied(cluster: &Cluster, plan: &Plan, streams: &[Names], messages: u64) {
    let since = Instant::now();
    loop {
        let copied: i64 = streams
            .iter()
            .map(|names| {
                let ends = cluster.end_reader(&names.target, plan.queues).read().expect("the target answers");
                ends.values().sum::<i64>()
            })
            .sum();
        if u64::try_from(copied).expect("a count") >= messages {
            return;
        }
        assert!(since.elapsed() < COPY_TIMEOUT, "{copied} of {messages} messages are copied after {COPY_TIMEOUT:?}");
        sleep(POLL_INTERVAL);
    }
}
