//! Applications that a move can leave behind: the roll call, offsets that consumers keep, and transactions over gRPC.

mod other_clients;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_tests::brokers::admin::TopicSettings;
use causeway_tests::brokers::{Access, Cluster, ClusterSettings, Version, grpc_client_jars};
use causeway_tests::java;
use causeway_tests::members::succeeded;
use causeway_tests::ports::Ports;
use causeway_tests::process::Process;
use causeway_tests::scenario::node::Node;
use causeway_tests::soak::follow::application;
use causeway_tests::soak::follow::balancer::Balancer;
use causeway_tests::soak::follow::regions::name_server;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{LINK, wait};

const TIMEOUT: Duration = Duration::from_secs(150);

/// A link whose node is the name server of its applications.
struct World {
    node: Node,
    source: Cluster,
    target: Cluster,
    nodes: String,
    folder: TempDir,
    _ports: Ports,
}

impl World {
    fn start(settings: &ClusterSettings, topics: &[TopicSettings]) -> Self {
        let (folder, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
        let nodes = format!("127.0.0.1:{}", ports.at(0));
        let node = Node::start(&folder.path().join("node"), &name_server(&nodes, std::slice::from_ref(&nodes)));
        let [source, target] = ["source", "target"].map(|name| {
            let cluster = Cluster::start(ClusterSettings { name: name.to_owned(), ..settings.clone() });
            node.register(name, &cluster.access());
            cluster
        });
        topics.iter().for_each(|topic| source.admin().create_topic_with(topic));
        Self { node, source, target, nodes, folder, _ports: ports }
    }

    fn run(&self, line: &str) -> String {
        succeeded(&self.node.command(&Vec::from_iter(line.split(' '))))
    }

    fn link(&self, flags: &str, streams: usize) {
        self.run(format!("link create dr --from source --to target {flags}").trim());
        wait(&self.node, LINK, "its streams", |link| link["figures"]["stream_states"]["running"] == streams);
    }

    /// Starts `Applications.java`.
    fn applications(&self) -> Program {
        let access = Access { name_servers: vec![self.nodes.clone()], credentials: None, tls: None };
        let mut command = java::program("Applications", &access);
        command.arg("--journal").arg(self.folder.path().join("journal"));
        Program::start(command, self.folder.path())
    }
}

struct Program {
    process: Process,
    journal: PathBuf,
    commands: File,
}

impl Program {
    fn start(command: std::process::Command, folder: &Path) -> Self {
        let commands = File::create(folder.join("journal.commands")).unwrap();
        Self {
            process: Process::start("clients", command, &folder.join("log")),
            journal: folder.join("journal"),
            commands,
        }
    }

    fn tell(&self, line: &str) {
        (&self.commands).write_all(format!("{line}\n").as_bytes()).unwrap();
    }

    /// The rest of the journal's lines that begin with this word.
    fn lines(&self, word: &str) -> Vec<String> {
        let journal = fs::read_to_string(&self.journal).unwrap_or_default();
        let lines = journal.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')?.split_once(' '));
        lines.filter(|(first, _)| *first == word).map(|(_, rest)| rest.to_owned()).collect()
    }

    fn wait(&self, what: &str, is_done: impl Fn() -> bool) {
        let began = Instant::now();
        while !is_done() {
            assert_eq!(self.lines("failed"), [""; 0], "an application has ended");
            assert!(began.elapsed() < TIMEOUT, "waited in vain for {what}:\n{}", self.process.log_tail(30));
            sleep(Duration::from_millis(300));
        }
    }

    fn wait_for_more(&self, name: &str, count: usize) {
        let before = self.lines(name).len();
        self.wait(name, || self.lines(name).len() >= before + count);
    }

    /// Returns the offsets of a consumer that keeps them.
    fn stop(&self, name: &str) -> String {
        let [ended, offsets] = ["ended", "offset"].map(|word| format!("{name}.{word}"));
        let (ends, known) = (self.lines(&ended).len(), self.lines(&offsets).len());
        self.tell(&format!("stop {name}"));
        self.wait(&ended, || self.lines(&ended).len() > ends);
        self.lines(&offsets)[known..].join(" ")
    }
}

#[test]
fn the_roll_call_names_a_stuck_consumer_and_a_forgotten_producer_but_no_quiet_topic() {
    let topics = ["orders", "legacy", "crashing", "quiet"].map(|name| TopicSettings::new(name, 2));
    let mut world = World::start(&ClusterSettings::new(Version::V5_5_0), &topics);
    world.link("", topics.len());
    let (clients, nodes, old) = (world.applications(), &world.nodes, world.source.name_servers().join(";"));
    for line in ["produce shop orders", "produce crash crashing", "consume billing orders", "consume stuck orders"] {
        clients.tell(&format!("{line} {nodes} 1000"));
    }
    clients.tell(&format!("produce forgotten legacy {old} 3600000"));
    ["billing", "stuck"].into_iter().for_each(|group| clients.wait_for_more(group, 1));
    clients.tell(&format!("produce once quiet {nodes} 1000"));
    clients.wait_for_more("once", 1);
    clients.stop("once");
    // Half a minute, so that the node sees the groups advance.
    clients.wait_for_more("shop", 170);
    ["stuck", "crash"].into_iter().for_each(|name| clients.tell(&format!("stop {name}")));
    world.run("link switchover dr --to target --route-seconds 0 --force");

    // The next leader knows the traffic only from the record.
    wait(&world.node, "/v1/links/dr/moves", "a plan and a roll call", |moves| {
        moves["items"][0]["roll_call"]["topics"]["arrived"] == 1 && moves["items"][0]["plan"].is_object()
    });
    world.node.kill9();
    world.node.start_again();
    let output = world.node.command(&["link", "moves", "dr", "--wait"]);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("stuck: its consumers are absent or stuck"), "{output:?}");
    let record = world.node.get("/v1/links/dr/moves")["items"][0].take();
    let shown = |item: &Value| json!([item["topic"], item["group"], item["state"], item["hosts"]]);
    let expected = json!([
        ["legacy", null, "stayed", ["127.0.0.1"]],
        ["crashing", null, "silent", ["127.0.0.1"]],
        ["orders", "stuck", "silent", ["127.0.0.1"]],
        ["orders", "billing", "arrived", ["127.0.0.1"]],
        ["orders", null, "arrived", ["127.0.0.1"]],
    ]);
    let sorted = |all: &Value, shown: &dyn Fn(&Value) -> Value| {
        BTreeSet::from_iter(all.as_array().unwrap().iter().map(|item| shown(item).to_string()))
    };
    assert_eq!(sorted(&record["roll_call"]["items"], &shown), sorted(&expected, &Value::clone), "{record:#}");
    assert_eq!(sorted(&record["steps"], &|step| step["step"].clone()).len(), 3);
    let silent = ["kind=\"consumers\"", "state=\"silent\""];
    assert_eq!(world.node.metric("causeway_link_roll_call_applications", &silent), Some(1.0));

    world.run("link switchover dr --to source --route-seconds 0 --force");
    let readiness = world.node.get("/v1/links/dr/readiness").to_string();
    assert!(
        readiness.contains("group stuck in topic orders, producers of crashing, producers of legacy"),
        "{readiness}"
    );
}

#[test]
fn a_consumer_with_its_own_offsets_gets_each_message_once_through_a_pause_and_a_failover() {
    let mut world = World::start(&ClusterSettings::new(Version::V5_5_0), &[TopicSettings::new("orders", 2)]);
    let (clients, nodes) = (world.applications(), world.nodes.clone());
    // Messages before the link give the instances different offsets.
    clients.tell(&format!("produce early orders {nodes} 1000"));
    clients.wait_for_more("early", 20);
    clients.stop("early");
    sleep(Duration::from_secs(1));
    let now = causeway_core::format::time(causeway_replication::clock::now());
    world.link(&format!("--start {}", now.replace(" UTC", "Z").replace(' ', "T")), 1);
    clients.tell(&format!("produce shop orders {nodes} 1000"));
    clients.tell(&format!("assign flink orders {nodes} 1000"));
    clients.wait_for_more("flink", 50);
    let refused = world.node.command(&["link", "translate-offsets", "dr", "--from=source", "orders/broker-a/0=1"]);
    assert!(String::from_utf8_lossy(&refused.stdout).contains("consume up to there first"), "{refused:?}");

    world.run("link switchover dr --to target --route-seconds 15 --force --no-wait");
    wait(&world.node, LINK, "the pause", |link| link["operation"]["step"] == "draining");
    sleep(Duration::from_secs(4));
    clients.tell(&format!("assign flink orders {nodes} 1000 {}", clients.stop("flink")));
    wait(&world.node, LINK, "the opening", |link| link["operation"].is_null());
    clients.wait_for_more("flink", 30);
    let at_source = clients.stop("flink");
    assert!(!at_source.contains("target."), "it has discovered other queues: {at_source}");

    let continue_at = |world: &World, cluster: &Cluster, from: &str, offsets: &str| {
        let line = format!("link translate-offsets dr --from {from} -o json {offsets}");
        let translated: Value = serde_json::from_str(&world.run(&line)).unwrap();
        let offsets = translated["items"].as_array().unwrap().iter().map(|item| {
            assert!(item["why"].is_null(), "{item}");
            format!("orders/broker-a/{}={}", item["to"]["queue"], item["to"]["offset"])
        });
        let (at, offsets) = (cluster.name_servers().join(";"), Vec::from_iter(offsets).join(" "));
        clients.tell(&format!("assign flink orders {at} 1000 {offsets}"));
    };
    clients.wait_for_more("shop", 20);
    continue_at(&world, &world.target, "source", &at_source);
    clients.wait_for_more("flink", 40);
    let at_target = clients.stop("flink");
    clients.wait_for_more("shop", 20);
    clients.stop("shop");
    let sent = [clients.lines("early"), clients.lines("shop")].concat();
    clients.wait("the last copies", || world.source.admin().messages("orders", 2) >= sent.len().try_into().unwrap());
    world.target.brokers[0].kill9();
    world.run("link failover dr --to source --force");
    assert!(world.run("link translate-offsets dr --from target orders/broker-a/0=99999").contains("only up to offset"));
    continue_at(&world, &world.source, "target", &at_target);
    clients.wait("every message", || sent.iter().all(|one| clients.lines("flink").contains(one)));
    let consumed = clients.lines("flink");
    assert_eq!(BTreeSet::from_iter(&consumed).len(), consumed.len(), "{consumed:?}");
}

#[test]
fn transactions_over_grpc_are_settled_in_a_pause_and_otherwise_reported() {
    let checks = [("transactionCheckInterval", "3000"), ("transactionTimeOut", "3000"), ("transactionCheckMax", "4")];
    let broker_properties = checks.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let topic = TopicSettings { attributes: "+message.type=TRANSACTION".to_owned(), ..TopicSettings::new("paid", 1) };
    let world = World::start(
        &ClusterSettings { broker_properties, timers: true, ..ClusterSettings::new(Version::V5_5_0) },
        &[topic],
    );
    world.link("", 1);
    let (folder, nodes) = (world.folder.path(), [(); 3].map(|()| world.nodes.clone()));
    let balancer = Balancer::start([&world.source, &world.target].map(Cluster::start_proxy), &nodes, folder);
    let source = ("TransactGrpc", include_str!("../../../java/TransactGrpc.java"));
    let mut command = application::java("transact-grpc", source, &grpc_client_jars(), folder);
    command.args([&balancer.endpoint(), "paid"]).arg(folder.join("journal"));
    let producer = Program::start(command, folder);
    producer.wait_for_more("committed", 5);

    let first = producer.lines("sent").len();
    world.run("link switchover dr --to target --route-seconds 40 --force");
    let before = producer.lines("sent").split_off(first);
    producer.wait("every commit", || before.iter().all(|number| producer.lines("committed").contains(number)));
    let left = world.node.get("/v1/links/dr/divergence");
    assert_eq!([&left["open_transactions"], &left["discarded_transactions"]], [0, 0], "{left}");

    producer.wait_for_more("sent", 5);
    world.run("link switchover dr --to source --route-seconds 0 --force");
    producer.wait("the report", || world.run("link stranded dr").contains("target has discarded"));
}
