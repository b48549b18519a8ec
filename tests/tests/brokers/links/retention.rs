//! An untidy cluster moves there and back while the retention of both instances deletes files.

use std::time::Instant;

use causeway_tests::aged::{Numbers, becomes, skipped_and_repeated};
use causeway_tests::brokers::admin::TopicSettings;
use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::members::succeeded;
use causeway_tests::scenario::node::{Node, NodeSettings};
use serde_json::{Value, json};

use super::{LINK, READINESS, wait};

const LETTERS: &str = "%DLQ%billing";

struct Scene {
    node: Node,
    old: Cluster,
    new: Cluster,
    began: Instant,
}

#[test]
fn an_untidy_cluster_moves_there_and_back_without_a_decision() {
    play(Version::V4_9_7, Version::V5_5_0);
}

mod soak {
    use super::*;

    #[test]
    fn from_4_7() {
        play(Version::V4_7_1, Version::V5_5_0);
    }

    #[test]
    fn from_5_to_4() {
        play(Version::V5_5_0, Version::V4_9_7);
    }
}

fn play(old: Version, new: Version) {
    let (folder, began) = (tempfile::tempdir().unwrap(), Instant::now());
    let node = Node::start(&folder.path().join("node"), &NodeSettings::default());
    let [old, new] = [("old", old), ("new", new)].map(|(name, version)| {
        let settings = ClusterSettings {
            name: name.to_owned(),
            timers: name == "old" && version.is_five(),
            ..ClusterSettings::new(version)
        };
        let cluster = Cluster::start(settings.ageing());
        node.register(name, &cluster.access());
        cluster
    });
    let mut scene = Scene { node, old, new, began };
    scene.live();
    scene.assess_and_link();
    scene.outlive_the_standby();
    scene.move_there_and_back();
    scene.finish();
}

impl Scene {
    fn both(&self, topic: &'static str) -> [Numbers; 2] {
        [&self.old, &self.new].map(|cluster| Numbers { broker: cluster.brokers[0].address(), topic })
    }

    fn run(&self, line: &str) -> String {
        println!("{:.0?} $ {line}", self.began.elapsed());
        succeeded(&self.node.command(&Vec::from_iter(line.split(' '))))
    }

    fn switch(&self, to: &str) {
        self.run(&format!("link switchover dr --to {to} --route-seconds 0"));
    }

    #[track_caller]
    fn group_has(&self, group: &str, counts: (u64, u64)) {
        becomes(&Some(counts), || skipped_and_repeated(&self.node, group));
    }

    fn live(&self) {
        let admin = self.old.admin();
        admin.create_topic("orders", 1);
        for topic in ["quiet", "silent", "trial", LETTERS] {
            admin.create_topic(topic, 1);
            self.both(topic)[0].send(0..40);
        }
        let [quiet, _] = self.both("quiet");
        for (group, offset) in [("billing", 40), ("abandoned", 7), ("deleted", 3)] {
            quiet.commit(group, offset);
        }
        self.both("silent")[0].commit("abandoned", 7);
        self.old.group_offsets_of(0).delete_group("deleted");
        admin.age(0);
        let reported = if self.old.settings().version.is_five() { 40 } else { 0 };
        becomes(&(reported..40), || quiet.offsets());
        assert!(quiet.held().is_empty());
        self.both("trial")[0].send(40..45);
        self.both(LETTERS)[0].send(40..42);
        self.both("orders")[0].send(0..662);
    }

    fn assess_and_link(&self) {
        let allow = |permission| {
            for topic in ["silent", "trial"] {
                self.old.admin().create_topic_with(&TopicSettings { permission, ..TopicSettings::new(topic, 1) });
            }
        };
        // Queues that cannot be read are counted in another way.
        allow(2);
        let assessed = self.node.command(&["migration", "assess", "old", "new", "-o", "json"]);
        let assessed: Value = serde_json::from_slice(&assessed.stdout).unwrap();
        for (name, messages) in [("quiet", 0), ("trial", 5), ("orders", 662), ("silent", 0)] {
            let topic = assessed["topics"].as_array().unwrap().iter().find(|topic| topic["name"] == name);
            assert_eq!(topic.map(|topic| &topic["messages"]), Some(&json!(messages)), "{name}: {assessed}");
        }
        allow(6);
        self.run("link create dr --from old --to new --dead-letters billing");
        for (topic, numbers) in [("orders", 0..662), ("trial", 40..45), (LETTERS, 40..42)] {
            self.both(topic)[1].wait_held(numbers);
        }
        self.both("silent")[1].wait_committed("abandoned", 0);
        self.node.wait_through("dr.trial", 45);
        self.old.admin().delete_topic("trial");
    }

    /// The standby deletes messages that a group needs, as one with a smaller disk does.
    fn outlive_the_standby(&self) {
        let ([old, new], files) = (self.both("orders"), self.new.admin().close_files(0));
        old.send(662..1_000);
        self.both("quiet")[0].send(40..50);
        self.both("quiet")[1].wait_held(40..50);
        for (group, offset) in [("lagging", 100), ("slow", 900), ("billing", 1_000)] {
            old.commit(group, offset);
            new.wait_committed(group, offset);
        }
        self.new.admin().expire(&files);
        self.group_has("lagging", (562, 0));
        wait(&self.node, READINESS, "the count", |readiness| {
            readiness["verdict"] == "not_ready" && readiness.to_string().contains("562 messages")
        });
        let refused = self.node.command(&["link", "switchover", "dr", "--to", "new", "--route-seconds", "0"]);
        assert!(!refused.status.success() && String::from_utf8_lossy(&refused.stderr).contains("562"), "{refused:?}");
        let finish = self.node.command(&["migration", "finish", "old", "--dry-run", "-o", "json"]);
        assert!(String::from_utf8_lossy(&finish.stdout).contains("causeway link refill dr"), "{finish:?}");

        assert!(self.run("link refill dr").contains("out of order"));
        new.wait_held((662..1_000).chain(100..662));
        wait(&self.node, LINK, "the refill", |link| link["comparing"] != true && link["figures"]["lag_messages"] == 0);
        self.node.wait_through("dr.orders", 1_000);
        for (group, repeated) in [("lagging", 0), ("slow", 562), ("billing", 0)] {
            self.group_has(group, (0, repeated));
        }
        assert_eq!(old.consume("slow"), Vec::from_iter(900..1_000));
        self.group_has("slow", (0, 0));
    }

    /// Each group gets each message once.
    fn move_there_and_back(&mut self) {
        let ([old, new], [quiet, quiet_copy]) = (self.both("orders"), self.both("quiet"));
        self.switch("new");
        new.send(1_000..1_010);
        quiet_copy.send(50..55);
        assert_eq!(new.consume("lagging"), Vec::from_iter((662..1_000).chain(100..662).chain(1_000..1_010)));
        for group in ["billing", "slow"] {
            assert_eq!(new.consume(group), Vec::from_iter(1_000..1_010));
        }
        assert_eq!(quiet_copy.consume("billing"), Vec::from_iter(40..55));
        ["lagging", "billing", "slow"].into_iter().for_each(|group| old.wait_committed(group, 1_010));
        quiet.wait_committed("billing", 55);
        assert_eq!(old.held(), Vec::from_iter(0..1_010));

        // Every last copy and its original expire, and so do ten consumed messages without a copy.
        self.node.stop();
        new.send(1_010..1_020);
        ["lagging", "billing", "slow"].into_iter().for_each(|group| assert_eq!(new.consume(group).len(), 10));
        [&self.old, &self.new].into_iter().for_each(|cluster| cluster.admin().age(0));
        self.node.start_again();
        new.send(1_020..1_030);
        old.wait_held(1_020..1_030);
        becomes(&Some(10.0), || self.node.metric("causeway_expired_messages_total", &[]));
        wait(&self.node, LINK, "all streams", |link| link["figures"]["stream_states"]["running"] == 8);
        for stream in ["dr.orders", "dr.back.orders", "dr.quiet", "dr.back.quiet"] {
            self.run(&format!("stream verify {stream}"));
        }
        self.switch("old");
        old.send(1_030..1_040);
        old.wait_held(1_020..1_040);
        for group in ["lagging", "billing", "slow"] {
            assert_eq!(old.consume(group), Vec::from_iter(1_020..1_040));
            new.wait_committed(group, 1_602);
        }
    }

    fn finish(&mut self) {
        let [quiet, quiet_copy] = self.both("quiet");
        self.node.stop();
        self.old.admin().clean_expired_queues(0);
        assert_eq!(quiet.offsets(), 0..0);
        quiet.send(55..60);
        // As a consumer does when its offset is beyond the end.
        quiet.commit("billing", 0);
        self.node.start_again();
        quiet_copy.wait_held(55..60);
        wait(&self.node, LINK, "all streams", |link| link["figures"]["stream_states"]["running"] == 8);
        self.switch("new");
        assert_eq!(quiet_copy.consume("billing"), Vec::from_iter(55..60));
        let [_, new] = self.both("orders");
        assert_eq!((new.held(), new.consume("lagging")), (Vec::from_iter(1_020..1_040), Vec::new()));
        self.run("migration finish old --quiet-seconds 0 --wait --timeout-seconds 30");
    }
}
