//! Changes that connections do not show: a topic that is created again, target queues that are taken away, and a broker
//! that returns under another name while its old one is still listed.

use causeway_tests::brokers::admin::TopicSettings;
use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::java;
use causeway_tests::orders::{QUEUES, expected, held, messages, numbers};
use causeway_tests::scenario::Topic;
use causeway_tests::scenario::node::{NewStream, Node, NodeSettings};
use causeway_tests::steps;
use tempfile::TempDir;

struct Clusters {
    node: Node,
    source: Cluster,
    target: Cluster,
    folder: TempDir,
}

impl Clusters {
    /// Creates a topic with 20 orders.
    fn topic(&self, topic: &str) {
        self.source.admin().create_topic(topic, QUEUES);
        java::send(&self.source.access(), topic, &messages(0..20));
    }

    /// Copies these orders into a topic with the name of the stream.
    fn copy(&self, name: &str, source: (&str, &str)) {
        self.node.create_stream(&NewStream { name, source, target: ("target", name), exact_born_timestamps: false });
        self.node.wait_through(name, 10);
    }

    #[track_caller]
    fn assert_copies(&self, name: &str, orders: usize) {
        let copies = held(Topic { cluster: &self.target, name, queues: QUEUES }, self.folder.path());
        assert_eq!(numbers(&copies), expected(0..orders, |_| true), "{name}");
    }
}

#[test]
fn changes_that_no_connection_shows_lose_and_double_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let source = Cluster::start(ClusterSettings { proxied: true, ..ClusterSettings::new(Version::V5_5_0) });
    let target = Cluster::start(ClusterSettings { name: "target".to_owned(), ..ClusterSettings::new(Version::V4_9_7) });
    let settings = NodeSettings::default().key("schedule.discovery_interval_ms", 1_000);
    let node = Node::start(&folder.path().join("node"), &settings);
    for (name, access) in [("source", source.access()), ("proxy", source.entrance()), ("target", target.access())] {
        node.register(name, &access);
    }
    steps::run(
        &mut Clusters { node, source, target, folder },
        &[
            ("a topic is created again", topic_is_created_again),
            ("a target queue is taken away", target_queue_is_taken_away),
            ("the old name is still listed", old_name_is_still_listed),
        ],
    );
}

fn topic_is_created_again(clusters: &mut Clusters) {
    clusters.topic("again");
    clusters.copy("again", ("source", "again"));
    let Clusters { node, source, .. } = &*clusters;
    source.admin().delete_topic("again");
    source.admin().create_topic("again", QUEUES);
    java::send(&source.access(), "again", &messages(20..60));
    node.wait_stream("again", "stopped", |_| {
        node.partitions("again").iter().all(|partition| partition.fault.is_some())
    });
    clusters.assert_copies("again", 20);
}

fn target_queue_is_taken_away(clusters: &mut Clusters) {
    clusters.topic("fewer");
    clusters.copy("fewer", ("source", "fewer"));
    let Clusters { node, source, target, .. } = &*clusters;
    let advises = |why: &String| why.contains("topic fewer of target at least 2 read and write queues");
    target.admin().create_topic_with(&TopicSettings { write_queues: 1, ..TopicSettings::new("fewer", QUEUES) });
    node.wait_stream("fewer", "warned", |found| found.state == "running" && found.why.iter().any(advises));
    target.admin().create_topic("fewer", 1);
    java::send(&source.access(), "fewer", &messages(20..40));
    node.wait_stream("fewer", "interrupted", |found| found.state == "blocked" && found.why.iter().any(advises));
    target.admin().create_topic("fewer", QUEUES);
    node.wait_through("fewer", 20);
    clusters.assert_copies("fewer", 40);
}

/// The machine of a broker is lost, and its disk is started elsewhere.
fn old_name_is_still_listed(clusters: &mut Clusters) {
    clusters.topic("moved");
    let streams = [("direct", "source"), ("proxied", "proxy")];
    streams.iter().for_each(|(name, instance)| clusters.copy(name, (instance, "moved")));
    let Clusters { node, source, .. } = &mut *clusters;
    source.brokers[0].pause();
    source.add_copy_of_master(0, "moved");
    for (name, _) in streams {
        let explains = |why: &String| why.contains("broker broker-a");
        node.wait_stream(name, "continued at the new name", |found| {
            assert_eq!(found.partitions, 2, "the queues of {name} are copied a second time");
            found.why.iter().any(explains) && node.partitions(name).iter().all(|partition| partition.epoch > 1)
        });
    }
    source.brokers.remove(0).kill9();
    java::send(&source.access(), "moved", &messages(20..40));
    for (name, _) in streams {
        clusters.node.wait_through(name, 20);
        clusters.assert_copies(name, 40);
    }
}
