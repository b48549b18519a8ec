//! Two clusters in private networks that reach neither each other nor the node. The node enters one by a SOCKS proxy,
//! and the other one by two HTTP proxies. Copying continues after a path was forbidden, cut or lost.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_rocketmq::stub::{ForwardOptions, ForwardProxy};
use causeway_tests::brokers::{Cluster, ClusterSettings, Version, broker_jars};
use causeway_tests::checker::Rules;
use causeway_tests::host::Host;
use causeway_tests::java::{self, Numbered};
use causeway_tests::members::succeeded;
use causeway_tests::scenario::node::{NewStream, Node, NodeSettings};
use causeway_tests::scenario::{Topic, build, copy_rules, dump, ends, judge_dumps, total};
use serde_json::Value;
use tokio::runtime::Runtime;

const TOPIC: &str = "orders";
const QUEUES: u32 = 4;

const COPY_TIMEOUT: Duration = Duration::from_secs(90);

/// Messages a second while paths are cut.
const RATE: u64 = 400;

const OFFICE: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
const QINGDAO: Ipv4Addr = Ipv4Addr::new(10, 1, 0, 2);
const HOHHOT: Ipv4Addr = Ipv4Addr::new(10, 2, 0, 2);

/// A cluster on its own host, which advertises the private address of the host.
struct Site {
    cluster: Cluster,
    host: Host,
    address: Ipv4Addr,
}

impl Site {
    fn start(name: &str, address: Ipv4Addr, version: Version, folder: &Path) -> Self {
        let host = Host::start(name, folder);
        let settings =
            ClusterSettings { name: name.to_owned(), announced: Some(address), ..ClusterSettings::new(version) };
        // Other hosts connect to it as well.
        let cluster = host.run(|| Cluster::start(settings.property("bindAddress", "0.0.0.0")));
        Self { cluster, host, address }
    }

    fn name_server(&self) -> String {
        let here = self.cluster.name_servers().remove(0);
        format!("{}:{}", self.address, here.rsplit(':').next().unwrap())
    }

    fn broker(&self) -> String {
        self.cluster.brokers[0].announced()
    }

    fn topic(&self) -> Topic<'_> {
        Topic { cluster: &self.cluster, name: TOPIC, queues: QUEUES }
    }

    fn dump(&self, folder: &Path, name: &str) -> PathBuf {
        self.host.run(|| dump(self.topic(), folder, name))
    }
}

/// A proxy on a host between the office and a site.
struct Gate {
    proxy: Option<ForwardProxy>,
    runtime: Runtime,
    host: Host,
    listen: SocketAddr,
    places: BTreeMap<String, String>,
}

impl Gate {
    /// `outer` is its address for the office, `inner` the one for the site.
    fn start(office: &Host, outer: Ipv4Addr, site: &Site, inner: Ipv4Addr, folder: &Path) -> Self {
        let host = Host::start(&format!("gate-{}", outer.octets()[3]), folder);
        office.wire(OFFICE, &host, outer);
        host.wire(inner, &site.host, site.address);
        let places = [site.name_server(), site.broker()].map(|place| (place.clone(), place)).into();
        // The threads and their connections belong to this host.
        let runtime = host.run(|| Runtime::new().unwrap());
        let mut gate = Self { proxy: None, runtime, host, listen: (outer, 1080).into(), places };
        gate.open();
        gate
    }

    fn open(&mut self) {
        let options = ForwardOptions { places: self.places.clone(), login: None, listen: Some(self.listen) };
        let runtime = &self.runtime;
        self.proxy = Some(self.host.run(|| runtime.block_on(ForwardProxy::start(options)).unwrap()));
    }

    fn kill(&mut self) {
        self.proxy = None;
        let began = Instant::now();
        while self.host.run(|| TcpStream::connect(self.listen).is_ok()) {
            assert!(began.elapsed() < COPY_TIMEOUT, "the proxy does not end");
            sleep(Duration::from_millis(20));
        }
    }

    fn asked(&self) -> Vec<String> {
        self.proxy.as_ref().map(ForwardProxy::asked).unwrap_or_default()
    }
}

struct Scene<'a> {
    office: &'a Host,
    node: Node,
    source: &'a Site,
    target: &'a Site,
}

impl Scene<'_> {
    fn causeway(&self, arguments: &[&str]) -> String {
        self.office.run(|| succeeded(&self.node.command(arguments)))
    }

    fn wait_blocked(&self, code: &str) -> String {
        self.office.run(|| self.node.wait_condition(TOPIC, "blocked", Some(code)))
    }

    /// Waits for two seconds' worth of copies.
    fn wait_copies(&self, after: &str) {
        let count = || self.target.host.run(|| total(self.target.topic()));
        let (began, before) = (Instant::now(), count());
        while count() < before + i64::try_from(2 * RATE).unwrap() {
            let stream = self.office.run(|| self.node.stream(TOPIC));
            assert!(began.elapsed() < COPY_TIMEOUT, "no copies after {after}: {stream:?}");
            sleep(Duration::from_millis(100));
        }
    }

    /// Refused connections in the audit trail, after several retries of the stream.
    fn wait_refusals(&self) -> Vec<Value> {
        sleep(Duration::from_secs(12));
        let trail = self.office.run(|| self.node.get("/v1/audit?limit=1000"));
        let mut records = trail["items"].as_array().unwrap().clone();
        records.retain(|record| record["action"] == "connection.refuse" && record["subject"] == "hohhot");
        records
    }

    fn wait_caught_up(&self) {
        let is_through = || {
            let ends = self.source.host.run(|| ends(self.source.topic()));
            let partitions = self.node.partitions(TOPIC);
            partitions.iter().all(|partition| partition.durable_next() == ends.get(&partition.source).copied())
        };
        self.office.run(|| self.node.wait_stream(TOPIC, "caught up", |_| is_through()));
    }
}

fn reaches(host: &Host, place: &str) -> bool {
    let place = place.parse().unwrap();
    host.run(|| TcpStream::connect_timeout(&place, Duration::from_secs(2)).is_ok())
}

#[test]
fn clusters_behind_proxies_are_copied_while_paths_are_forbidden_cut_and_lost() {
    // The hosts reach no registry, so everything is fetched and built before.
    build::ensure();
    java::prepare();
    for version in [Version::V5_3_3, Version::V5_5_0] {
        broker_jars(version);
    }
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let source = Site::start("qingdao", QINGDAO, Version::V5_3_3, folder);
    let target = Site::start("hohhot", HOHHOT, Version::V5_5_0, folder);
    let office = Host::start("office", folder);
    let mut entrance = Gate::start(&office, Ipv4Addr::new(192, 0, 2, 2), &source, Ipv4Addr::new(10, 1, 0, 1), folder);
    let mut first = Gate::start(&office, Ipv4Addr::new(192, 0, 2, 3), &target, Ipv4Addr::new(10, 2, 0, 1), folder);
    let mut second = Gate::start(&office, Ipv4Addr::new(192, 0, 2, 4), &target, Ipv4Addr::new(10, 2, 0, 9), folder);
    assert!(reaches(&first.host, &target.broker()), "the gate reaches it");
    for (from, to) in [(&office, &source), (&office, &target), (&source.host, &target), (&target.host, &source)] {
        assert!(!reaches(from, &to.broker()), "{from:?} reaches {}", to.broker());
    }

    let node = office.run(|| Node::start(&folder.join("node"), &NodeSettings::default()));
    let scene = Scene { office: &office, node, source: &source, target: &target };
    let ways = [format!("socks5://{}", entrance.listen), format!("http://{}", first.listen)];
    let spare = format!("http://{}", second.listen);
    let (names, broker) = (target.name_server(), target.broker());
    scene.causeway(&["network", "add", "qingdao", "--path", &ways[0], "--allow", "10.1.0.0/24"]);
    let hohhot = ["network", "add", "hohhot", "--path", &ways[1], "--path", &spare];
    scene.causeway(&[&hohhot[..], &["--allow", &names, "--allow", &broker]].concat());
    for (name, site) in [("qingdao", &source), ("hohhot", &target)] {
        let instance = ["instance", "add", name, "--region", name, "--name-server", &site.name_server()];
        scene.causeway(&[&instance[..], &["--network", name]].concat());
    }
    source.host.run(|| source.cluster.admin().create_topic(TOPIC, QUEUES));
    let orders = Numbered { rate: RATE, deadline: 600, ..Numbered::new(1_000_000) };
    let mut producer = source
        .host
        .run(|| java::start_numbered(&source.cluster.access(), TOPIC, &orders, &folder.join("producer.log")));
    let (from, to) = (("qingdao", TOPIC), ("hohhot", TOPIC));
    let stream = NewStream { name: TOPIC, source: from, target: to, exact_born_timestamps: false };
    office.run(|| {
        scene.node.create_stream(&stream);
        scene.node.wait_stream(TOPIC, "known with its queues", |stream| stream.partitions > 0)
    });
    scene.wait_copies("the beginning");

    scene.causeway(&["network", "update", "hohhot", "--no-allow", &broker]);
    let why = scene.wait_blocked("CWY-0310");
    let expected = format!("network hohhot allows no connection to {broker}, only to {names}");
    assert!(why.contains(&expected), "{why}");
    let records = scene.wait_refusals();
    assert!(records.len() == 1 && records[0].to_string().contains(&broker), "{records:#?}");
    scene.causeway(&["network", "update", "hohhot", "--allow", &broker]);
    scene.wait_copies("the way was allowed again");

    entrance.kill();
    scene.wait_blocked("CWY-0301");
    entrance.open();
    scene.wait_copies("the only proxy came back");

    assert_eq!(second.asked(), Vec::<String>::new(), "the first path is taken while it works");
    first.kill();
    scene.wait_copies("the second proxy took over");
    assert!(second.asked().contains(&broker), "{:?}", second.asked());
    first.open();
    second.kill();
    scene.wait_copies("the first proxy took over again");

    producer.kill9();
    scene.wait_caught_up();
    let rules = Rules { born_timestamp: false, ..copy_rules() };
    let verdict = judge_dumps(&source.dump(folder, "source"), &target.dump(folder, "target"), TOPIC, &rules);
    assert!(verdict.is_good(), "{verdict}");
}
