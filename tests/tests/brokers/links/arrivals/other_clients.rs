//! Clients for Go and Python, and brokers of 4.9, in the situations that are known to trouble them.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_tests::brokers::admin::TopicSettings;
use causeway_tests::brokers::{Access, Acl, Cluster, ClusterSettings, Version, broker_jars};
use causeway_tests::java;
use causeway_tests::members::succeeded;
use causeway_tests::orders::messages;
use causeway_tests::process::Process;
use causeway_tests::soak::clients::service::{Client, Estate};
use causeway_tests::soak::clients::verdict::Verdict;
use causeway_tests::soak::follow::balancer::Balancer;
use causeway_tests::soak::links::fixture::now;
use serde_json::Value;

use super::super::{GROUPS, LINK, wait};
use super::{TIMEOUT, World};

fn estate(world: &World) -> Estate {
    Estate { folder: world.folder.path().to_owned(), user: Acl::default().user, flink_jars: None }
}

fn wait_for_deliveries(estate: &Estate, service: &Process, topic: &str, count: usize) {
    let (since, began) = (now(), Instant::now());
    while estate.book().entries('C', topic).filter(|entry| entry.at > since).count() < count {
        assert!(began.elapsed() < TIMEOUT, "{topic} is not consumed:\n{}", service.log_tail(30));
        sleep(Duration::from_millis(500));
    }
}

#[test]
fn clients_that_a_bug_of_their_own_stops_are_named_after_a_failover() {
    let topics = ["old-go", "python-grpc"];
    let settings = ClusterSettings { timers: true, ..ClusterSettings::new(Version::V5_5_0) };
    let mut world = World::start(&settings, &topics.map(|name| TopicSettings::new(name, 2)));
    world.link("", topics.len());
    let (estate, nodes) = (estate(&world), [(); 3].map(|()| world.nodes.clone()));
    let balancer = Balancer::start([&world.source, &world.target].map(Cluster::start_proxy), &nodes, &estate.folder);
    let services =
        [estate.start(Client::OldGo, 0, &world.nodes), estate.start(Client::PythonGrpc, 0, &balancer.endpoint())];
    wait_for_deliveries(&estate, &services[0], topics[0], 1);
    // Half a minute, so that the node sees the groups advance.
    wait_for_deliveries(&estate, &services[1], topics[1], 70);

    world.source.brokers[0].kill9();
    world.run("link failover dr --to target --force");
    let opened = now();
    let output = world.node.command(&["link", "moves", "dr", "--wait"]);
    let roll_call = world.node.get("/v1/links/dr/moves")["items"][0]["roll_call"].take();
    let book = estate.book();
    let verdicts = topics.map(|topic| Verdict::of(topic, &book, (opened, now()), &Value::Null, &roll_call));
    assert_eq!(verdicts.each_ref().map(Verdict::fault), [None; 2], "{verdicts:?} {roll_call:#}");
    assert_eq!(verdicts[0].named, ["consumers silent"], "{roll_call:#}");
    assert_eq!(output.status.code(), Some(1), "{output:?}");
}

#[test]
fn a_go_service_with_traces_survives_a_start_in_the_pause() {
    let settings = ClusterSettings::new(Version::V5_5_0).property("traceTopicEnable", "true");
    let world = World::start(&settings, &[TopicSettings::new("go", 2)]);
    world.link("", 1);
    let estate = estate(&world);
    estate.prepare(Client::Go);
    world.run("link switchover dr --to target --route-seconds 15 --force --no-wait");
    wait(&world.node, LINK, "the pause", |link| link["operation"]["step"] == "draining");
    let mut service = estate.start(Client::Go, 0, &world.nodes);
    wait(&world.node, LINK, "the opening", |link| link["operation"].is_null());
    assert!(estate.book().entries('F', "go").next().is_some(), "no send has met the pause");
    assert!(service.ended().is_none(), "{}", service.log_tail(30));
    wait_for_deliveries(&estate, &service, "go", 5);
    wait(&world.node, LINK, "traces", |_| world.target.admin().messages("RMQ_SYS_TRACE_TOPIC", 1) > 0);
}

#[test]
fn a_stopped_group_is_reset_at_a_new_primary_of_4_9() {
    let world = World::start(&ClusterSettings::new(Version::V4_9_7), &[TopicSettings::new("orders", 2)]);
    world.link("", 1);
    let nodes = Access { name_servers: vec![world.nodes.clone()], credentials: None, tls: None };
    let consume = || {
        let found = java::consume(&nodes, "orders", "billing", "number", Some(20));
        BTreeSet::from_iter(found.into_iter().map(|message| message.value))
    };
    let wait_for_offsets = |cluster: &Cluster, wanted: i64| {
        let offsets = || [0, 1].map(|queue| cluster.admin().group_offset(0, "billing", "orders", queue).unwrap_or(0));
        wait(&world.node, GROUPS, "the offsets", |_| offsets().iter().sum::<i64>() == wanted);
    };
    java::send(&world.source.access(), "orders", &messages(0..20));
    let first = consume();
    wait_for_offsets(&world.target, 20);
    world.run("link switchover dr --to target --route-seconds 0 --force");

    let mut mqadmin = Command::new("java");
    mqadmin.args(["-XX:TieredStopAtLevel=1", "-cp"]).arg(broker_jars(Version::V4_9_7).join("*"));
    mqadmin.arg(format!("-Duser.home={}", world.folder.path().display()));
    mqadmin.args(["org.apache.rocketmq.tools.command.MQAdminStartup", "resetOffsetByTime", "-n"]);
    mqadmin.arg(world.target.name_servers().join(";")).args(["-g", "billing", "-t", "orders", "-s", "1"]);
    fs::create_dir(world.folder.path().join("conf")).unwrap();
    fs::write(world.folder.path().join("conf/logback_tools.xml"), "<configuration/>").unwrap();
    println!("{}", succeeded(&mqadmin.env("ROCKETMQ_HOME", world.folder.path()).output().unwrap()));
    wait_for_offsets(&world.source, 0);
    assert_eq!(first.len(), 20);
    assert_eq!(consume(), first);
}
