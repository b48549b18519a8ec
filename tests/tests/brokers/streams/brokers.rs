//! Brokers that return with other names, addresses that another cluster gets, and name servers that two clusters share.

use std::net::Ipv4Addr;

use causeway_rocketmq::{Client, ClientSettings};
use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};
use causeway_tests::java;
use causeway_tests::orders::{QUEUES, expected, messages, numbers};
use causeway_tests::proxy::FaultProxy;
use causeway_tests::scenario::node::NewStream;
use serde_json::json;
use tokio::runtime::Runtime;

/// Address that the broker of the target advertises. A proxy there leads to it, or to another broker.
const ADVERTISED: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

/// Topic that the end of a drill deletes.
const RETRIES: &str = "%RETRY%drill";

#[test]
fn brokers_go_on_under_other_names_and_a_second_cluster_gets_nothing() {
    let target = ClusterSettings { announced: Some(ADVERTISED), ..ClusterSettings::with_timers(Version::V5_5_0) };
    let mut fixture = Fixture::with(ClusterSettings::new(Version::V4_9_7), target);
    let settings = ClusterSettings { name: "second".to_owned(), ..ClusterSettings::with_timers(Version::V5_5_0) };
    let mut second = Cluster::start(settings);

    // The address belongs to the second cluster before the first message is copied. Both brokers have the same name.
    let (advertised, address) = (fixture.target.brokers[0].announced(), fixture.target.brokers[0].address());
    let door = FaultProxy::start(&advertised, &address);
    for cluster in [&fixture.source, &second] {
        cluster.admin().create_topic("fresh", QUEUES);
    }
    let (source, target) = (("source", "fresh"), ("target", "fresh"));
    fixture.node.create_stream(&NewStream { name: "fresh", source, target, exact_born_timestamps: false });
    fixture.node.wait_condition("fresh", "running", None);
    drop(door);
    let door = FaultProxy::start(&advertised, &second.brokers[0].address());
    java::send(&fixture.source.access(), "fresh", &messages(0..20));
    let strays = || second.admin().messages("fresh", QUEUES);
    fixture.node.wait_stream("fresh", "interrupted", |found| found.code.as_deref() == Some("CWY-0313") || strays() > 0);
    assert_eq!(strays(), 0, "the second cluster has copies");
    drop(door);
    let _door = FaultProxy::start(&advertised, &address);
    fixture.wait("fresh", 20);
    assert_eq!(numbers(&fixture.copies("fresh")), expected(0..20, |_| true));

    fixture.stream("copies", &json!({}), &json!({}));
    fixture.wait("copies", ORDERS);
    let mut orders = ORDERS;
    for end in ["source", "target"] {
        let cluster = if end == "source" { &mut fixture.source } else { &mut fixture.target };
        let broker = &mut cluster.brokers[0];
        broker.stop();
        broker.rename("renamed");
        broker.start();
        java::send(&fixture.source.access(), SOURCE, &messages(orders..orders + ORDERS));
        orders += ORDERS;
        fixture.wait("copies", orders);
        assert_eq!(numbers(&fixture.copies("copies")), expected(0..orders, |_| true), "the {end} has another name");
    }

    let stranger = &mut second.brokers[0];
    stranger.stop();
    stranger.rename("stranger");
    stranger.register_at(&fixture.target.name_servers());
    stranger.start();
    fixture.stream("later", &json!({}), &json!({}));
    fixture.wait("later", orders);
    assert_eq!(numbers(&fixture.copies("later")), expected(0..orders, |_| true));
    assert!(second.admin().traces(0, "later").is_empty(), "the other cluster has the topic too");

    let server = fixture.target.name_servers().remove(0);
    let add = ["instance", "add", "third", "--region", "r", "--name-server", &server];
    let asked = fixture.node.command(&add);
    let why = String::from_utf8_lossy(&asked.stderr).into_owned();
    assert!(!asked.status.success() && why.contains("second, target"), "{why}");
    fixture.run(&[&add[..], &["--cluster", "second"]].concat());
    let tested = fixture.run(&["instance", "test", "third"]);
    assert!(tested.contains("stranger") && !tested.contains("renamed"), "{tested}");
    let plan = fixture.run(&["link", "create", "other", "--from", "third", "--to", "source", "--dry-run"]);
    assert!(plan.contains("fresh") && !plan.contains("later"), "{plan}");

    for cluster in [&second, &fixture.target] {
        cluster.admin().create_topic(RETRIES, 1);
    }
    let name_servers = ClientSettings::new(fixture.target.name_servers());
    let settings = ClientSettings { cluster: Some("target".to_owned()), ..name_servers };
    let deleted = async { Client::new(settings).unwrap().delete_group_topic(RETRIES).await };
    Runtime::new().unwrap().block_on(deleted).unwrap();
    assert_eq!(fixture.target.admin().traces(0, RETRIES), ["topics"], "the second cluster has the topic too");
}
