//! Queues of a topic are closed, taken away and added while a link copies it, and a broker of the standby is lost.

use causeway_tests::brokers::admin::TopicSettings;
use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::fixture::SOURCE;
use causeway_tests::java;
use causeway_tests::java::Outgoing;
use causeway_tests::members::succeeded;
use causeway_tests::orders::{held, messages};
use causeway_tests::scenario::Topic;
use causeway_tests::scenario::node::{Node, NodeSettings};
use serde_json::{Value, json};

use super::{LINK, READINESS, check, wait};

const QUEUES: u32 = 4;

const STREAM: &str = "dr.orders";

const PARTITIONS: &str = "/v1/streams/dr.orders/partitions";

fn of_queue(queue: usize, count: usize) -> Vec<Outgoing> {
    messages(0..count).into_iter().map(|message| Outgoing { queue, ..message }).collect()
}

/// Waits until a partition or stream in the answer explains itself with this text.
fn wait_why(node: &Node, path: &str, text: &str) {
    wait(node, path, text, |found| {
        let explains = |item: &Value| item["why"].as_str().is_some_and(|why| why.contains(text));
        explains(found) || found["items"].as_array().is_some_and(|items| items.iter().any(explains))
    });
}

#[test]
fn queues_that_come_and_go_are_reported_and_a_switchover_leaves_no_message_behind() {
    let folder = tempfile::tempdir().unwrap();
    let source = Cluster::start(ClusterSettings::new(Version::V5_5_0));
    let settings = ClusterSettings::new(Version::V5_5_0);
    let mut target = Cluster::start(ClusterSettings { name: "target".to_owned(), brokers: 2, ..settings });
    source.admin().create_topic(SOURCE, QUEUES);
    let first: Vec<Outgoing> = (0..4).flat_map(|queue| of_queue(queue, 10)).collect();
    java::send(&source.access(), SOURCE, &first);
    let settings = NodeSettings::default().key("schedule.discovery_interval_ms", 1_000);
    let node = Node::start(&folder.path().join("node"), &settings);
    node.register("source", &source.access());
    node.register("target", &target.access());
    succeeded(&node.command(&["link", "create", "dr", "--from", "source", "--to", "target"]));
    wait(&node, LINK, "the stream", |link| link["figures"]["streams"] == 1);
    node.wait_through(STREAM, 10);

    // Half of the standby is lost.
    target.brokers[1].kill9();
    let half = wait(&node, READINESS, "the lost broker", |found| {
        check(found, "standby")["message"].as_str().is_some_and(|message| message.contains("broker-b"))
    });
    let standby = check(&half, "standby");
    assert_eq!((&standby["verdict"], &half["rto_seconds"]), (&json!("not_ready"), &Value::Null), "{half:#}");
    assert!(standby["advice"].as_str().unwrap().contains("causeway instance test target"), "{standby}");
    target.brokers[1].start();
    wait(&node, READINESS, "the whole standby", |found| check(found, "standby")["verdict"] == "ready");

    // Two queues are taken away: first they take no more messages, then they cannot be read.
    let admin = source.admin();
    let change = |read_queues, write_queues, permission| {
        let settings = TopicSettings::new(SOURCE, QUEUES);
        admin.create_topic_with(&TopicSettings { read_queues, write_queues, permission, ..settings });
    };
    change(4, 2, 6);
    wait_why(&node, PARTITIONS, "takes no more messages");
    change(2, 2, 6);
    let stream = "/v1/streams/dr.orders";
    wait_why(&node, stream, "2 source queues have ended; everything was copied");
    wait(&node, stream, "no lag", |stream| stream["figures"]["lag_messages"] == 0);
    let printed = succeeded(&node.command(&["link", "retire-queues", "dr"]));
    assert!(printed.ends_with("2 source queues of dr retired\n"), "{printed}");
    let printed = succeeded(&node.command(&["stream", "retire-queues", STREAM]));
    assert_eq!(printed, "no source queue of dr.orders has ended\n");

    // One of them takes messages again, and cannot be read yet.
    change(2, 3, 6);
    java::send(&source.access(), SOURCE, &of_queue(2, 5));
    wait_why(&node, stream, "/2 takes messages and cannot be read");
    wait(&node, stream, "the lag", |stream| stream["figures"]["lag_messages"] == 5);
    // Then the broker has no read permission for the topic.
    change(2, 3, 2);
    java::send(&source.access(), SOURCE, &of_queue(0, 5));
    wait_why(&node, PARTITIONS, "/0 takes messages and cannot be read");
    wait(&node, stream, "the lag of both queues", |stream| stream["figures"]["lag_messages"] == 10);
    let copying = check(&node.get(READINESS), "copying");
    assert_eq!(copying["verdict"], "not_ready", "{copying:#}");
    let drift = succeeded(&node.command(&["link", "drift", "dr", "--output", "json"]));
    assert!(drift.contains("unreadable_queues"), "{drift}");

    let switchover = "/v1/links/dr:switchover?to=target&route_seconds=1";
    assert_eq!(node.refused(switchover, &json!({})), "CWY-0125", "it could not finish");
    assert!(node.get(LINK)["operation"].is_null());
    change(3, 3, 6);
    wait(&node, READINESS, "readable queues", |found| check(found, "copying")["verdict"] != "not_ready");
    node.post(switchover, &json!({}));
    wait(&node, LINK, "the end of the switchover", |link| link["primary"] == "target" && link["operation"].is_null());
    let copies = held(Topic { cluster: &target, name: SOURCE, queues: QUEUES / 2 }, folder.path());
    assert_eq!(copies.len(), first.len() + 10);
}
