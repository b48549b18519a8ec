//! Brokers are added, drained and retired at either side of a link, and a topic is deleted.

use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::java::{self, Outgoing};
use causeway_tests::members::succeeded;
use causeway_tests::orders::messages;
use causeway_tests::scenario::node::{Node, NodeSettings};
use serde_json::Value;
use tempfile::TempDir;

use super::{GROUPS, LINK, READINESS, check, wait};

const SIDES: [&str; 2] = ["source", "target"];

struct Scene {
    node: Node,
    clusters: [Cluster; 2],
    primary: usize,
    sent: usize,
    consumed: Vec<usize>,
    _folder: TempDir,
}

impl Scene {
    /// Two brokers at each side, with one queue of each topic.
    fn linked() -> Self {
        Self::with_source_brokers(2)
    }

    fn with_source_brokers(count: usize) -> Self {
        let sides = [(SIDES[0], Version::V4_9_7, count), (SIDES[1], Version::V5_5_0, 2)];
        let clusters = sides.map(|(name, version, brokers)| {
            Cluster::start(ClusterSettings { name: name.to_owned(), brokers, ..ClusterSettings::new(version) })
        });
        let folder = tempfile::tempdir().unwrap();
        let node = Node::start(folder.path(), &NodeSettings::default().key("schedule.discovery_interval_ms", 1_000));
        SIDES.iter().zip(&clusters).for_each(|(name, cluster)| node.register(name, &cluster.access()));
        ["orders", "test"].iter().for_each(|topic| clusters[0].admin().create_topic(topic, 1));
        let mut scene = Self { node, clusters, primary: 0, sent: 0, consumed: Vec::new(), _folder: folder };
        scene.run("link create dr --from source --to target");
        scene.work(count);
        scene.clusters[0].admin().delete_topic("test");
        scene.node.wait_condition("dr.test", "paused", None);
        scene
    }

    fn run(&self, line: &str) -> String {
        println!("{line}");
        succeeded(&self.node.command(&Vec::from_iter(line.split(' '))))
    }

    fn wait_ready(&self) {
        wait(&self.node, LINK, "a running link", |link| {
            link["state"] == "running" && link["figures"]["lag_messages"] == 0 && link["operation"].is_null()
        });
        let is_ready = |found: &Value| {
            ["copying", "topics", "copies", "standby"]
                .iter()
                .all(|subject| check(found, subject)["verdict"] != "not_ready")
        };
        wait(&self.node, READINESS, "a ready standby", is_ready);
    }

    /// Sends to so many queues of the primary.
    fn send(&mut self, queues: usize) {
        let (access, new) = (self.clusters[self.primary].access(), self.sent..self.sent + 6);
        let spread = messages(new.clone()).into_iter().zip((0..queues).cycle());
        java::send(&access, "orders", &Vec::from_iter(spread.map(|(message, queue)| Outgoing { queue, ..message })));
        self.sent = new.end;
    }

    /// Sends, and expects that the group at the primary then has each message once.
    fn work(&mut self, queues: usize) {
        self.send(queues);
        let access = self.clusters[self.primary].access();
        let consumed = java::consume(&access, "orders", "billing", "number", None);
        self.consumed.extend(consumed.iter().map(|message| message.value.parse::<usize>().unwrap()));
        self.consumed.sort_unstable();
        assert_eq!(self.consumed, Vec::from_iter(0..self.sent));
        self.wait_ready();
        self.wait_offsets();
    }

    fn wait_offsets(&self) {
        wait(&self.node, GROUPS, "the offsets", |groups| {
            let group = &groups["items"][0];
            group["home"] == SIDES[self.primary] && group["repeated_messages"] == 0
        });
    }

    fn switch(&mut self, queues: usize) {
        self.wait_ready();
        self.wait_offsets();
        self.primary = 1 - self.primary;
        self.run(&format!("link switchover dr --to {} --route-seconds 0", SIDES[self.primary]));
        self.work(queues);
    }

    fn retire(&mut self, side: usize) {
        self.clusters[side].brokers[1].kill9();
        let line = format!("link retire-queues dr --broker broker-b --from {} --yes", SIDES[side]);
        // It is refused until the streams have noticed that the broker is gone.
        wait(&self.node, LINK, &line, |_| self.node.command(&Vec::from_iter(line.split(' '))).status.success());
        let path = format!("/v1/streams/{}/partitions", ["dr.back.orders", "dr.orders"][side]);
        wait(&self.node, LINK, "other target queues", |_| {
            let partitions = self.node.try_get(&path).unwrap_or_default();
            partitions["items"].as_array().into_iter().flatten().all(|item| item["target"]["broker"] != "broker-b")
        });
    }
}

#[test]
fn brokers_are_retired_before_the_first_move() {
    let mut scene = Scene::linked();
    scene.retire(1);
    scene.work(2);
    scene.retire(0);
    scene.switch(1);
    scene.switch(1);
    // The messages of the retired broker must not return to the primary.
    scene.run("link refill dr");
    scene.wait_ready();
    scene.work(1);
}

#[test]
fn brokers_are_drained_and_retired_after_a_move() {
    let mut scene = Scene::linked();
    scene.switch(2);
    scene.clusters[0].admin().set_broker_property(1, "brokerPermission", "4");
    scene.switch(1);
    scene.retire(0);
    scene.switch(2);
    scene.switch(1);
    scene.retire(1);
    scene.switch(1);
    scene.switch(1);
}

#[test]
fn a_broker_that_misses_an_abort_is_opened_at_its_return_and_new_brokers_join() {
    let mut scene = Scene::linked();
    scene.run("link switchover dr --to target --route-seconds 60 --no-wait");
    wait(&scene.node, LINK, "the closed primary", |link| link["operation"]["step"] == "draining");
    scene.clusters[0].brokers[1].stop();
    let said = scene.run("link abort dr");
    assert!(said.contains("source takes producers") && said.contains("--broker broker-b --from source"), "{said}");
    scene.clusters[0].brokers[1].start();
    wait(&scene.node, LINK, "the returned broker", |link| link["unopened"].is_null());
    scene.work(2);
    for (side, stream) in [(0, "dr.orders"), (1, "dr.back.orders")] {
        scene.clusters[side].add_master("broker-c");
        scene.clusters[side].admin().create_topic("orders", 1);
        wait(&scene.node, LINK, "the new queue", |_| scene.node.partitions(stream).len() == 3);
        scene.work(3);
        scene.switch(2 + side);
    }
}

#[test]
fn a_standby_gets_the_messages_again_that_were_produced_at_its_retired_broker() {
    let mut scene = Scene::with_source_brokers(1);
    scene.switch(1);
    scene.clusters[1].admin().create_topic("orders", 1);
    wait(&scene.node, LINK, "the new queue", |_| scene.node.partitions("dr.back.orders").len() == 2);
    scene.send(2);
    scene.run("link switchover dr --to source --route-seconds 0");
    scene.retire(1);
    scene.wait_ready();
    scene.run("link switchover dr --to target --route-seconds 0");
    scene.work(1);
}

#[test]
fn a_group_gets_its_backlog_of_a_retired_broker_after_a_move() {
    let mut scene = Scene::linked();
    scene.send(2);
    scene.node.wait_through("dr.orders", 6);
    scene.retire(0);
    scene.wait_ready();
    let refused = scene.node.command(&["link", "refill", "dr"]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("billing could skip up to 3"), "{refused:?}");
    scene.run("link switchover dr --to target --route-seconds 0");
    wait(&scene.node, LINK, "the way back", |link| link["figures"]["stream_states"]["running"] == 2);
    scene.node.wait_through("dr.back.orders", 6);
    // Offsets are synced twice a second.
    std::thread::sleep(std::time::Duration::from_secs(3));
    scene.primary = 1;
    scene.work(2);
}
