//! Connections to an instance: the same messages from and to the same broker, by its name server and through proxies.

use std::collections::{BTreeMap, HashMap};

use causeway_rocketmq::stub::{ForwardOptions, ForwardProxy};
use clap::Args;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::arena::{Arena, BODY, COPY_TIMEOUT, Cost, QUEUES, SOURCE, arrivals};
use super::command::Runs;
use super::latency::Latency;
use causeway_tests::brokers::{Access, Cluster};
use causeway_tests::grpc_clients::java_bridge;
use causeway_tests::measure::bodies::Content;
use causeway_tests::measure::load::Load;
use causeway_tests::measure::page::{median, processor, ratio, rounded, section};
use causeway_tests::orders::held;
use causeway_tests::process::Process;
use causeway_tests::scenario::Topic;
use causeway_tests::scenario::markdown::{Table, grouped};
use causeway_tests::scenario::node::{Node, NodeSettings, instance};

/// Seconds of steady traffic for the latency.
const LATENCY_SECONDS: u64 = 10;

#[derive(Debug, Args)]
#[command(mut_arg("messages", |messages| messages.default_value("100000")))]
pub(super) struct Options {
    #[command(flatten)]
    pub(super) runs: Runs,
    /// Messages a second for the latency
    #[arg(long, default_value_t = 1_000)]
    rate: u64,
}

/// Connection to both ends of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Connection {
    NameServer,
    /// Name server and broker through a SOCKS 5 proxy.
    Socks,
    /// Remoting port of RocketMQ's proxy.
    Remoting,
    /// gRPC port of RocketMQ's proxy.
    Grpc,
}

impl Connection {
    const ALL: [Self; 4] = [Self::NameServer, Self::Socks, Self::Remoting, Self::Grpc];

    /// Name on the page.
    fn name(self) -> &'static str {
        match self {
            Self::NameServer => "name server and broker",
            Self::Socks => "the same, with SOCKS 5",
            Self::Remoting => "proxy, remoting port",
            Self::Grpc => "proxy, gRPC port",
        }
    }

    fn registration(self, name: &str, cluster: &Cluster) -> Value {
        let proxy = cluster.proxy.as_ref().expect("a cluster with a proxy");
        let address = match self {
            Self::NameServer => return instance(name, &cluster.access()),
            Self::Socks => {
                let mut body = instance(name, &cluster.access());
                body["rocketmq"]["network"] = json!("socks");
                return body;
            }
            Self::Remoting => proxy.remoting_address(),
            Self::Grpc => proxy.grpc_address(),
        };
        let mut body = instance(name, &Access { name_servers: vec![address], ..cluster.access() });
        if self == Self::Grpc {
            body["rocketmq"]["protocol"] = json!("grpc");
        }
        body
    }

    /// Starts a node that copies a topic over this connection. The SOCKS proxy has to live as long as the node.
    fn start(self, arena: &Arena, source: &str, target: &str, settings: &NodeSettings) -> (Node, Option<Forward>) {
        let node = Node::start(&arena.folder().join(target), settings);
        let forward = (self == Self::Socks).then(|| Forward::start(&arena.cluster));
        if let Some(Forward { proxy, .. }) = &forward {
            let path = json!({ "proxy": { "protocol": "socks5", "address": proxy.address() } });
            node.post("/v1/networks", &json!({ "name": "socks", "paths": [path] }));
        }
        for name in ["source", "target"] {
            node.post("/v1/instances", &self.registration(name, &arena.cluster));
        }
        let mut body = json!({
            "name": "bench",
            "source": { "instance": "source", "topic": source, "start": "earliest" },
            "target": { "instance": "target", "topic": target },
        });
        if self == Self::Grpc {
            let group = format!("group-{target}");
            arena.cluster.admin().create_group(0, &group);
            body["source"] = json!({ "instance": "source", "topic": source, "consumer_group": group });
            body["run"] = json!({ "guarantee": "at_least_once" });
        }
        node.post("/v1/streams", &body);
        (node, forward)
    }

    /// Copies all messages of the source. The node's start counts as well.
    pub(super) fn copy(self, arena: &Arena, target: &str, settings: &NodeSettings, messages: u64) -> Cost {
        arena.cluster.admin().create_topic(target, QUEUES);
        let (mut node, _forward) = self.start(arena, SOURCE, target, settings);
        let (seconds, resident_mib) = arena.watch(&mut node, target, QUEUES, messages);
        let cpu = node.process().cpu_seconds();
        node.stop();
        Cost::new(messages, cpu, seconds, resident_mib)
    }

    /// Delay of copies at `rate` messages a second.
    fn latency(self, arena: &Arena, rate: u64) -> Latency {
        let [source, target] = ["steady", "delayed"].map(|topic| format!("{topic}-{self:?}").to_lowercase());
        for topic in [&source, &target] {
            arena.cluster.admin().create_topic(topic, QUEUES);
        }
        let (mut node, _forward) = self.start(arena, &source, &target, &NodeSettings::default());
        node.wait_condition("bench", "running", None);
        let messages = rate * LATENCY_SECONDS;
        let load = Load { queues: QUEUES, messages, body: BODY, content: Content::Same, rate: Some(rate) };
        load.send(&arena.cluster.brokers[0].address(), &source);
        arena.watch(&mut node, &target, QUEUES, messages);
        node.stop();
        let copies = store_times(arena, &target);
        let originals = store_times(arena, &source).into_iter();
        Latency::of(originals.filter_map(|(key, at)| Some(copies.get(&key)? - at)).collect())
    }
}

/// Copies all messages of the source with Apache's Java client for gRPC, over as many connections as a node has.
fn copy_with_java(arena: &Arena, round: usize, messages: u64) -> Cost {
    let (target, group) = (format!("java-{round}"), format!("group-java-{round}"));
    arena.cluster.admin().create_topic(&target, QUEUES);
    arena.cluster.admin().create_group(0, &group);
    let endpoint = arena.cluster.proxy.as_ref().expect("a cluster with a proxy").grpc_address();
    let mut command = java_bridge(arena.folder());
    command.args([&endpoint, SOURCE, &target, &group, &QUEUES.to_string()]);
    let mut bridge = Process::start("bridge", command, &arena.folder().join(format!("{target}.log")));
    let runs = || assert!(bridge.ended().is_none(), "the bridge ended:\n{}", bridge.log_tail(40));
    let [first, last] = arrivals(&arena.cluster, &target, QUEUES, messages, COPY_TIMEOUT, runs);
    Cost::new(messages, bridge.cpu_seconds(), last.duration_since(first).as_secs_f64(), 0.0)
}

/// A SOCKS 5 proxy on threads of its own.
struct Forward {
    proxy: ForwardProxy,
    _runtime: Runtime,
}

impl Forward {
    fn start(cluster: &Cluster) -> Self {
        let runtime = Runtime::new().expect("threads for a proxy");
        let servers = cluster.name_servers().into_iter().chain([cluster.brokers[0].address()]);
        let places = servers.map(|address| (address.clone(), address)).collect();
        let options = ForwardOptions { places, ..ForwardOptions::default() };
        let proxy = runtime.block_on(ForwardProxy::start(options)).expect("a free port for a proxy");
        Self { proxy, _runtime: runtime }
    }
}

/// Store timestamps of a topic by message key.
fn store_times(arena: &Arena, topic: &str) -> HashMap<String, i64> {
    let messages = held(Topic { cluster: &arena.cluster, name: topic, queues: QUEUES }, arena.folder());
    messages.into_iter().filter_map(|message| Some((message.keys?, message.store_timestamp))).collect()
}

pub(super) fn run(options: &Options) -> String {
    let Runs { messages, rounds } = options.runs;
    let arena = Arena::start(true);
    arena.fill_source(messages, Content::Same);
    let mut costs: BTreeMap<Connection, Vec<Cost>> = BTreeMap::new();
    let mut java = Vec::new();
    for round in 0..rounds {
        for connection in Connection::ALL {
            let target = format!("{connection:?}-{round}").to_lowercase();
            let cost = connection.copy(&arena, &target, &NodeSettings::default(), messages);
            let (name, cpu, rate) = (connection.name(), cost.cpu_per_million, cost.rate);
            eprintln!("round {round}: {name:<26} {cpu:8.2} CPU-s/M {rate:9.0} msg/s");
            costs.entry(connection).or_default().push(cost);
        }
        eprintln!("round {round}: Apache's Java client");
        java.push(copy_with_java(&arena, round, messages));
    }
    let latencies = Connection::ALL.map(|connection| {
        eprintln!("latency: {}", connection.name());
        (connection, connection.latency(&arena, options.rate))
    });
    page(options, &costs, &java, &latencies)
}

fn page(
    options: &Options,
    costs: &BTreeMap<Connection, Vec<Cost>>,
    java: &[Cost],
    latencies: &[(Connection, Latency)],
) -> String {
    let out = section(
        "Connections",
        &format!(
            "One RocketMQ 5.5.0 broker with a proxy, as source and target ({}). {} messages of {BODY} bytes in {QUEUES} queues; \
             latency at {} messages/s. CPU time is that of the node or the Java client alone, from its start.",
            processor(),
            grouped(options.runs.messages),
            grouped(options.rate)
        ),
    );
    let mut table = Table::new(&[
        "both ends through",
        "CPU-seconds per million",
        "against the first",
        "messages/s",
        "median latency",
        "99th percentile",
    ]);
    let cpu = |runs: &[Cost]| median(runs.iter().map(|run| run.cpu_per_million));
    let first = cpu(&costs[&Connection::NameServer]);
    let rows = latencies.iter().map(|(connection, latency)| (connection.name(), &costs[connection][..], Some(latency)));
    for (name, runs, latency) in rows.chain([("the same, Apache's Java client 5.2.0", java, None)]) {
        table.row(&[
            name.to_owned(),
            rounded(cpu(runs)),
            ratio(cpu(runs), first),
            rounded(median(runs.iter().map(|run| run.rate))),
            latency.map(|latency| format!("{} ms", latency.p50)).unwrap_or_default(),
            latency.map(|latency| format!("{} ms", latency.p99)).unwrap_or_default(),
        ]);
    }
    out + table.text()
}
