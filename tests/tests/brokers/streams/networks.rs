//! A cluster in another network: reached only through a proxy, at other addresses than its brokers advertise, and
//! within the network's bandwidth.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use causeway_rocketmq::stub::{ForwardOptions, ForwardProxy};
use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};
use causeway_tests::java;
use causeway_tests::orders::{QUEUES, expected, messages, numbers};
use causeway_tests::proxy::FaultProxy;
use causeway_tests::scenario::node::{Node, NodeSettings};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

/// Name that only the proxy can resolve.
const NAME_SERVER: &str = "names.hohhot.example:9876";
const BROKER: &str = "broker-a.hohhot.example:10911";

/// Address that the brokers advertise. Nothing listens there.
const ADVERTISED: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 9);

fn proxy(runtime: &Runtime, target: &Cluster) -> ForwardProxy {
    let servers = [target.name_servers().remove(0), target.brokers[0].address()];
    let places = [NAME_SERVER, BROKER].map(str::to_owned).into_iter().zip(servers).collect();
    let login = Some(("causeway".to_owned(), "proxy-password".to_owned()));
    runtime.block_on(ForwardProxy::start(ForwardOptions { places, login, listen: None })).unwrap()
}

#[test]
fn messages_are_copied_to_a_cluster_behind_a_changing_proxy() {
    let runtime = Runtime::new().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let source = Cluster::start(ClusterSettings::new(Version::V4_9_7));
    let target = Cluster::start(ClusterSettings {
        name: "target".to_owned(),
        announced: Some(ADVERTISED),
        ..ClusterSettings::new(Version::V5_5_0)
    });
    source.admin().create_topic(SOURCE, QUEUES);
    java::send(&source.access(), SOURCE, &messages(0..ORDERS));
    let settings = NodeSettings {
        environment: vec![("PROXY_PASSWORD".to_owned(), "proxy-password".to_owned())],
        ..NodeSettings::default()
    };
    let node = Node::start(&folder.path().join("node"), &settings);
    node.register("source", &source.access());
    let fixture = Fixture { node, source, target, folder };

    let first = proxy(&runtime, &fixture.target);
    let through = |protocol: &str, proxy: &ForwardProxy| format!("{protocol}://causeway@{}", proxy.address());
    let advertised = fixture.target.brokers[0].announced();
    let mapped = format!("{advertised}={BROKER}");
    let path = through("socks5", &first);
    let network = ["network", "add", "hohhot", "--path", &path, "--password", "env:PROXY_PASSWORD"];
    fixture.run(&[&network[..], &["--map-address", &mapped, "--allow", "*.hohhot.example"]].concat());
    let instance = ["instance", "add", "target", "--region", "hohhot", "--name-server", NAME_SERVER];
    fixture.run(&[&instance[..], &["--network", "hohhot"]].concat());
    let tested: Value = serde_json::from_str(&fixture.run(&["instance", "test", "target", "-o", "json"])).unwrap();
    assert_eq!(tested["brokers"][0]["name"], "broker-a", "{tested:#}");

    fixture.stream("copies", &json!({}), &json!({}));
    fixture.wait("copies", ORDERS);
    let asked: BTreeSet<String> = first.asked().into_iter().collect();
    assert_eq!(asked, BTreeSet::from([NAME_SERVER.to_owned(), BROKER.to_owned()]));

    // The next proxy speaks HTTP. The first one is tried before it, and is gone.
    let second = proxy(&runtime, &fixture.target);
    let password = fixture.folder.path().join("password");
    std::fs::write(&password, "that of last month").unwrap();
    let found = format!("file:{}", password.display());
    let paths = [through("socks5", &first), through("http", &second)];
    let change = ["network", "update", "hohhot", "--path", &paths[0], "--path", &paths[1]];
    drop(first);
    fixture.run(&[&change[..], &["--password", &found]].concat());
    java::send(&fixture.source.access(), SOURCE, &messages(ORDERS..2 * ORDERS));
    let why = fixture.node.wait_condition("copies", "blocked", Some("CWY-0302"));
    assert!(why.contains("407"), "{why}");
    // The node reads the file again by itself.
    std::fs::write(&password, "proxy-password").unwrap();
    fixture.wait("copies", 2 * ORDERS);
    assert!(second.asked().contains(&BROKER.to_owned()), "{:?}", second.asked());

    // The Java client connects without a proxy.
    let _door = FaultProxy::start(&advertised, &fixture.target.brokers[0].address());
    assert_eq!(numbers(&fixture.copies("copies")), expected(0..2 * ORDERS, |_| true));
}

#[test]
fn a_stream_can_use_another_network_than_its_instance() {
    let fixture = Fixture::new(Version::V4_9_7, Version::V5_5_0);
    fixture.run(&["network", "add", "closed", "--allow", "10.0.0.0/8"]);
    fixture.run(&["network", "add", "open", "--allow", "127.0.0.0/8"]);
    fixture.run(&["instance", "update", "target", "--network", "closed"]);
    fixture.stream("copies", &json!({}), &json!({ "networks": { "target": "open" } }));
    fixture.wait("copies", ORDERS);
    fixture.run(&["stream", "update", "copies", "--target-network", ""]);
    fixture.node.wait_condition("copies", "blocked", Some("CWY-0310"));
    java::send(&fixture.source.access(), SOURCE, &messages(ORDERS..2 * ORDERS));
    fixture.run(&["stream", "update", "copies", "--target-network", "open"]);
    fixture.wait("copies", 2 * ORDERS);
    assert_eq!(numbers(&fixture.copies("copies")), expected(0..2 * ORDERS, |_| true));
}

#[test]
fn a_network_limits_connections_and_bandwidth() {
    let fixture = Fixture::new(Version::V5_5_0, Version::V5_3_3);
    fixture.run(&["network", "add", "office", "--connections-per-host", "1"]);
    fixture.run(&["instance", "update", "target", "--network", "office"]);
    fixture.stream("copies", &json!({}), &json!({}));
    let why = fixture.node.wait_condition("copies", "blocked", Some("CWY-0312"));
    assert!(why.contains("network office allows 1 connection to one host"), "{why}");
    fixture.run(&["network", "update", "office", "--connections-per-host", "0", "--bytes-per-second", "400000"]);
    fixture.wait("copies", ORDERS);

    // Four megabytes take ten seconds.
    let mut large = messages(ORDERS..2 * ORDERS);
    for message in &mut large {
        (message.compression, message.body) = (None, vec![b'x'; 20_000]);
    }
    let began = Instant::now();
    java::send(&fixture.source.access(), SOURCE, &large);
    fixture.wait("copies", 2 * ORDERS);
    assert!(began.elapsed() > Duration::from_secs(9), "{:?}", began.elapsed());
    assert_eq!(numbers(&fixture.copies("copies")), expected(0..2 * ORDERS, |_| true));
    let waited = fixture.node.metric("causeway_network_wait_seconds_total", &["sent_bytes"]);
    assert!(waited.is_some_and(|seconds| seconds > 5.0), "{waited:?}");
}
