//! Instances behind the remoting port of Apache's proxies, with access control, are copied like others.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_tests::brokers::{Acl, Cluster, ClusterSettings, Version};
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};
use causeway_tests::java;
use causeway_tests::orders::messages;
use causeway_tests::scenario::node::{Node, NodeSettings};
use causeway_tests::soak::crash::{self, CrashPlan};
use causeway_tests::soak::fidelity;
use causeway_tests::soak::fidelity::pairs::proxied;

#[test]
fn copies_from_to_and_between_proxies_keep_every_field() {
    let report = fidelity::run(&proxied(), &mut |step| println!("{step}"));
    let failures = report.failures();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert_eq!(report.outcomes.len(), 3);
}

#[test]
fn kills_of_the_node_and_of_proxies_leave_each_message_once_and_in_order() {
    let report = crash::run(&CrashPlan::proxied(), &mut |step| println!("{step}"));
    let failures = report.failures();
    assert!(failures.is_empty(), "{}\n{}", failures.join("\n"), report.kills_table().text());
}

#[test]
fn a_link_between_proxies_moves_producers_and_consumers() {
    let behind =
        |version| ClusterSettings { proxied: true, acl: Some(Acl::default()), ..ClusterSettings::new(version) };
    let fixture = Fixture::with(behind(Version::V5_3_3), behind(Version::V5_5_0));
    let [source, target] = [("source", &fixture.source), ("target", &fixture.target)].map(|(name, cluster)| {
        let (entrance, behind) = (cluster.entrance(), cluster.name_servers().remove(0));
        fixture.run(&[
            "instance",
            "update",
            name,
            "--name-server",
            &entrance.name_servers[0],
            "--admin-name-server",
            &behind,
        ]);
        let printed = fixture.run(&["instance", "test", name]);
        assert!(printed.contains("answers as a proxy") && printed.contains("can be used"), "{printed}");
        entrance
    });
    let wait = |path: &str, what: &str, wanted: &dyn Fn(&serde_json::Value) -> bool| {
        fixture.node.wait_for(path, what, Duration::from_secs(60), wanted);
    };
    fixture.run(&["link", "create", "dr", "--from", "source", "--to", "target"]);
    wait("/v1/links/dr", "the stream", &|link| link["figures"]["streams"] == 1);
    fixture.wait("dr.orders", ORDERS);

    let first = java::consume(&source, SOURCE, "billing", "number", Some(70));
    let is_kept = |groups: &serde_json::Value| {
        let found = groups["items"].as_array().and_then(|items| items.iter().find(|group| group["name"] == "billing"));
        found.is_some_and(|group| group["repeated_messages"] == 0)
    };
    wait("/v1/links/dr/groups", "the progress of the group", &is_kept);
    // A proxy caches a route for 20 s, and so do its producers.
    let printed = fixture.run(&["link", "switchover", "dr", "--to", "target", "--route-seconds", "25"]);
    assert!(printed.ends_with("target takes producers\n"), "{printed}");
    // The proxy of the target may have read the closed route just before.
    let opened = Instant::now();
    while java::is_closed(&target, SOURCE) {
        assert!(opened.elapsed() < Duration::from_secs(60), "the proxy keeps the closed route");
        sleep(Duration::from_secs(1));
    }
    java::send(&target, SOURCE, &messages(ORDERS..ORDERS + 40));
    let second = java::consume(&target, SOURCE, "billing", "number", None);
    let given: BTreeSet<usize> = first.iter().chain(&second).map(|message| message.value.parse().unwrap()).collect();
    assert_eq!(given, (0..ORDERS + 40).collect());
    assert_eq!(first.len() + second.len(), given.len(), "nothing comes twice");
}

#[test]
fn a_probe_identifies_the_server_at_an_address() {
    let cluster = Cluster::start(ClusterSettings { proxied: true, ..ClusterSettings::new(Version::V5_5_0) });
    let folder = tempfile::tempdir().unwrap();
    let node = Node::start(&folder.path().join("node"), &NodeSettings::default());
    let proxy = cluster.proxy.as_ref().unwrap();
    let mut found = Vec::new();
    for address in
        [cluster.name_servers().remove(0), cluster.brokers[0].address(), proxy.remoting_address(), proxy.grpc_address()]
    {
        let printed = node.command(&["instance", "probe", &address, "-o", "json"]);
        let printed: serde_json::Value =
            serde_json::from_slice(&printed.stdout).unwrap_or_else(|_| panic!("{printed:?}"));
        found.push(printed["serves"].to_string());
    }
    // The remoting port accepts gRPC as well.
    assert_eq!(
        found,
        [r#"["name_server"]"#, r#"["broker"]"#, r#"["remoting_proxy","grpc_proxy"]"#, r#"["grpc_proxy"]"#]
    );
}
