//! A node of today goes on with the data directory of the released build.

use std::process::Command;
use std::thread;

use causeway_tests::brokers::{Acl, Cluster, ClusterSettings, Version};
use causeway_tests::checker::Rules;
use causeway_tests::java::{self, Outgoing};
use causeway_tests::members::succeeded;
use causeway_tests::released::{missing_series, released};
use causeway_tests::repository::{assert_none, path};
use causeway_tests::scenario::node::{Node, NodeSettings};
use causeway_tests::scenario::{Topic, copy_rules, judge, wait_caught_up};
use serde_json::Value;

use super::way_back;

/// Queues of each topic.
const QUEUES: u32 = 2;

/// The streams and their topics, which are called the same at both instances.
const STREAMS: [(&str, &str); 3] = [("orders", "orders"), ("refunds", "refunds"), ("dr.payments", "payments")];

/// Returns true if an answer still says what it said; it may say more.
fn says(now: &Value, before: &Value) -> bool {
    match (now, before) {
        (Value::Object(now), Value::Object(before)) => {
            before.iter().all(|(name, before)| now.get(name).is_some_and(|now| says(now, before)))
        }
        (Value::Array(now), Value::Array(before)) => {
            now.len() == before.len() && now.iter().zip(before).all(|(now, before)| says(now, before))
        }
        _ => now == before,
    }
}

/// Each line of `answers.txt` is a path and what the released build answered there from these data.
fn check_answers(node: &Node) {
    let mut other = Vec::new();
    for line in released("answers.txt").lines() {
        let (path, before) = line.split_once(' ').unwrap();
        let now = node.get(path);
        if !says(&now, &serde_json::from_str(before).unwrap()) {
            other.push(format!("{path}\n    was {before}\n    is  {now}"));
        }
    }
    assert_none(other, "answers that changed");
}

/// Sends messages that every stream copies.
fn send(cluster: &Cluster, topic: &str, numbers: std::ops::Range<usize>) {
    let message = |number: usize| Outgoing {
        queue: number % 2,
        tag: "paid".to_owned(),
        body: format!("{topic} {number}").into_bytes(),
        ..Outgoing::default()
    };
    java::send(&cluster.access(), topic, &numbers.map(message).collect::<Vec<_>>());
}

#[test]
fn a_data_directory_opens_and_its_streams_go_on_where_they_stopped() {
    let folder = tempfile::tempdir().unwrap();
    let archive = path("tests/released/data.tar.gz");
    succeeded(&Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(folder.path()).output().unwrap());
    let start = |name: &str, version, acl| {
        let store = Some(folder.path().join(name));
        Cluster::start(ClusterSettings { name: name.to_owned(), store, acl, ..ClusterSettings::new(version) })
    };
    let acl = Acl::default();
    let keys = [("QD_AK", acl.admin.access_key.as_str()), ("SPARE_KEY", "key")];
    let environment = keys.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    let settings = NodeSettings { environment, ..NodeSettings::default() };
    let token = released("token");
    let mut node = Node::kept(&folder.path().join("node"), token.trim(), &settings);

    // The brokers start while the node is asked: it finds nobody where they were.
    let (qd, ht) = thread::scope(|scope| {
        let qd = scope.spawn(|| start("qd", Version::V4_9_7, Some(acl)));
        let ht = scope.spawn(|| start("ht", Version::V5_5_0, None));
        node.start_again();
        check_answers(&node);
        let export = path("tests/released/export.yaml");
        succeeded(&node.command(&["diff", "-f", export.to_str().unwrap()]));
        succeeded(&node.command(&["audit", "verify"]));
        node.set_token(released("team-token").trim());
        assert_eq!(node.get("/v1/identity")["user"], "team");
        node.set_token(token.trim());
        (qd.join().unwrap(), ht.join().unwrap())
    });
    for (name, cluster) in [("qd", &qd), ("ht", &ht)] {
        succeeded(&node.command(&["instance", "update", name, "--name-server", &cluster.name_servers()[0]]));
    }
    succeeded(&node.command(&["stream", "resume", "refunds"]));
    for (stream, topic) in STREAMS {
        send(&qd, topic, 120..160);
        let [from, to] = [&qd, &ht].map(|cluster| Topic { cluster, name: topic, queues: QUEUES });
        wait_caught_up(&node, stream, from, to);
        let rules = Rules { born_timestamp: false, ..copy_rules() };
        let verdict = judge(from, to, &folder.path().join(topic), &rules);
        assert!(verdict.is_good(), "{topic}: {verdict}");
        let rewinds: Vec<u64> = node.partitions(stream).iter().map(|partition| partition.rewinds).collect();
        assert_eq!(rewinds, [0, 0], "{stream}");
    }
    let scrape = node.get("/metrics");
    assert_none(missing_series(scrape.as_str().unwrap()), "series of the released build");
    way_back::check(&mut node, folder.path());
}
