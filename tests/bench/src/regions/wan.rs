//! Clusters and nodes in two regions, with long lines between them.
//!
//! Source and target are Apache clusters of their own. Two Causeway nodes, one in each region, reach each other over
//! long lines only, with TLS; beside them one node in the target's region copies directly from a second source cluster,
//! whose servers it reaches over long lines only. Brokers beside a node are reached without a line.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::arena::{POLL_INTERVAL, arrivals};
use crate::latency::{self, Latency};
use causeway_tests::brokers::{Access, Cluster, ClusterSettings, Version};
use causeway_tests::certificates::{Authority, NodeFiles};
use causeway_tests::long_line::LongLine;
use causeway_tests::measure::load::Load;
use causeway_tests::members::{Members, name, succeeded};
use causeway_tests::process::cpu_seconds;
use causeway_tests::scenario::node::{NewStream, Node, NodeSettings};

/// Address that the far cluster's broker announces; a line listens there.
const ANNOUNCED: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

/// Timeout of one run.
const COPY_TIMEOUT: Duration = Duration::from_secs(180);

/// Places of the nodes: the first one founds the cluster and leads, beside the target.
const REGIONS: [&str; 2] = ["target", "source"];

/// Topic of a load.
fn topic(load: &Load) -> String {
    format!("wan-{}-{}-{}", load.queues, load.content.word(), load.messages)
}

fn fill(cluster: &Cluster, load: &Load) {
    cluster.admin().create_topic(&topic(load), load.queues);
    load.send(&cluster.brokers[0].address(), &topic(load));
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Run {
    /// Messages a second, from the first copy to the last.
    pub(super) rate: f64,
    /// Bytes of bodies a second.
    pub(super) bytes: f64,
    /// Seconds from the stream's creation to the first copy.
    pub(super) first: f64,
    /// Processor seconds of all nodes per million messages.
    pub(super) cpu_per_million: f64,
    /// Bytes on the lines per message, both directions.
    pub(super) carried_per_message: f64,
}

/// One stream to the target.
struct Copying<'a> {
    target: &'a Cluster,
    load: Load,
    number: u32,
}

impl Copying<'_> {
    /// Copies all messages. `spent` returns processor seconds and bytes on lines so far.
    fn run(&self, node: &Node, source: &str, mut spent: impl FnMut() -> (f64, u64)) -> Run {
        let (copy, topic) = (format!("copy-{}", self.number), topic(&self.load));
        let stream = format!("run-{}", self.number);
        self.target.admin().create_topic(&copy, self.load.queues);
        let (cpu_before, carried_before) = spent();
        let created = Instant::now();
        node.create_stream(&NewStream {
            name: &stream,
            source: (source, &topic),
            target: ("target", &copy),
            exact_born_timestamps: false,
        });
        let Load { queues, messages, .. } = self.load;
        let [first, last] = arrivals(self.target, &copy, queues, messages, COPY_TIMEOUT, || {});
        let (cpu, carried) = spent();
        let seconds = last.duration_since(first).max(POLL_INTERVAL).as_secs_f64();
        let messages = messages as f64;
        succeeded(&node.command(&["stream", "delete", &stream, "--wait", "--timeout-seconds", "60"]));
        Run {
            rate: messages / seconds,
            bytes: messages * self.load.body as f64 / seconds,
            first: first.duration_since(created).as_secs_f64(),
            cpu_per_million: (cpu - cpu_before) / messages * 1e6,
            carried_per_message: (carried - carried_before) as f64 / messages,
        }
    }
}

/// Two nodes with long lines between them.
pub(super) struct Relay {
    members: Members,
    lines: Vec<LongLine>,
}

impl Relay {
    /// Founds the cluster; its lines have no length yet.
    fn found(folder: &Path, window: usize, settings: &NodeSettings) -> Self {
        std::fs::create_dir_all(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
        let authority = Authority::create(&folder.join("authority"));
        let mut lines = Vec::new();
        let members = Members::found_each(folder, &REGIONS, |place, listen| {
            let files = NodeFiles::new(&folder.join("certificates"), &name(place));
            authority.issue(&files);
            authority.trust(&files);
            let line = LongLine::start("127.0.0.1:0", window);
            line.lead_to(listen);
            let mut settings = settings.clone().text("cluster.advertise", &line.address().to_string());
            settings.keys.extend(files.settings().keys);
            lines.push(line);
            settings
        });
        Self { members, lines }
    }

    fn set_one_way(&self, time: Duration) {
        self.lines.iter().for_each(|line| line.set_one_way(time));
    }
}

/// One node beside the target, and long lines to every server of the source.
struct Direct {
    node: Node,
    lines: Vec<LongLine>,
}

/// The clusters of both regions, and the nodes.
pub(super) struct Wan {
    folder: PathBuf,
    window: usize,
    source: Cluster,
    target: Cluster,
    far: Option<Cluster>,
    direct: Option<Direct>,
    runs: u32,
}

impl Wan {
    /// Starts the source and the target. `window` is the number of bytes that a connection carries in a round trip.
    pub(super) fn start(folder: &Path, window: usize) -> Self {
        let source = Cluster::start(ClusterSettings::new(Version::V5_5_0));
        let target = Cluster::start(ClusterSettings::new(Version::V5_5_0));
        Self { folder: folder.to_owned(), window, source, target, far: None, direct: None, runs: 0 }
    }

    /// Fills the source that a relay reads.
    pub(super) fn fill(&self, load: &Load) {
        fill(&self.source, load);
    }

    /// Fills the source that is read directly.
    pub(super) fn fill_far(&mut self, load: &Load) {
        let far = self.far.get_or_insert_with(|| {
            Cluster::start(ClusterSettings { announced: Some(ANNOUNCED), ..ClusterSettings::new(Version::V5_5_0) })
        });
        fill(far, load);
    }

    /// Starts two nodes that know both instances.
    pub(super) fn relay(&self, label: &str, settings: &NodeSettings) -> Relay {
        let relay = Relay::found(&self.folder.join(label), self.window, settings);
        relay.members.node(0).register("source", &self.source.access());
        relay.members.node(0).register("target", &self.target.access());
        relay
    }

    /// Copies a load through the relay, with a line of this length.
    pub(super) fn relayed(&mut self, relay: &mut Relay, load: Load, one_way: Duration) -> Run {
        relay.set_one_way(one_way);
        self.runs += 1;
        let copying = Copying { target: &self.target, load, number: self.runs };
        let Relay { members, lines } = relay;
        let ids: Vec<u32> = (0..members.count()).map(|place| members.node_mut(place).process().id()).collect();
        copying.run(members.node(0), "source", || {
            let cpu = ids.iter().map(|id| cpu_seconds(*id)).sum();
            (cpu, lines.iter().map(LongLine::carried).sum())
        })
    }

    /// Has both relays copy the same messages as they are sent.
    pub(super) fn latencies(&mut self, relays: &[Relay; 2], load: Load) -> [Latency; 2] {
        self.runs += 1;
        let (source, nodes) = (format!("live-{}", self.runs), relays.each_ref().map(|relay| relay.members.node(0)));
        let copies = [0, 1].map(|number| format!("{source}-copy-{number}"));
        self.source.admin().create_topic(&source, load.queues);
        for (node, copy) in nodes.iter().zip(&copies) {
            self.target.admin().create_topic(copy, load.queues);
            let ends = (("source", source.as_str()), ("target", copy.as_str()));
            node.create_stream(&NewStream { name: copy, source: ends.0, target: ends.1, exact_born_timestamps: false });
            node.wait_condition(copy, "running", None);
        }
        let [from, to] = [&self.source, &self.target].map(|cluster| cluster.brokers[0].address());
        load.send(&from, &source);
        let per_queue = usize::try_from(load.messages / u64::from(load.queues)).expect("a count");
        [0, 1].map(|at| {
            arrivals(&self.target, &copies[at], load.queues, load.messages, COPY_TIMEOUT, || {});
            succeeded(&nodes[at].command(&["stream", "delete", &copies[at], "--wait", "--timeout-seconds", "60"]));
            latency::added((&from, &source), (&to, &copies[at]), load.queues, per_queue)
        })
    }

    /// Copies a load directly, with a line of this length between the node and the source's servers. The source was
    /// filled by [`Wan::fill_far`].
    pub(super) fn directly(&mut self, load: Load, one_way: Duration) -> Run {
        let far = self.far.as_ref().expect("the far cluster was filled");
        if self.direct.is_none() {
            self.direct = Some(Direct::start(&self.folder.join("direct"), far, &self.target, self.window));
        }
        let direct = self.direct.as_mut().expect("it was just started");
        direct.lines.iter().for_each(|line| line.set_one_way(one_way));
        self.runs += 1;
        let copying = Copying { target: &self.target, load, number: self.runs };
        let id = direct.node.process().id();
        copying.run(&direct.node, "far", || (cpu_seconds(id), direct.lines.iter().map(LongLine::carried).sum()))
    }
}

impl Direct {
    fn start(folder: &Path, far: &Cluster, target: &Cluster, window: usize) -> Self {
        let broker = &far.brokers[0];
        let at_broker = LongLine::start(&broker.announced(), window);
        at_broker.lead_to(&broker.address());
        let mut lines = vec![at_broker];
        let mut name_servers = Vec::new();
        for server in far.name_servers() {
            let line = LongLine::start("127.0.0.1:0", window);
            line.lead_to(&server);
            name_servers.push(line.address().to_string());
            lines.push(line);
        }
        let node = Node::start(folder, &NodeSettings::default().text("node.region", "target"));
        node.register("far", &Access { name_servers, ..far.access() });
        node.register("target", &target.access());
        Self { node, lines }
    }
}
