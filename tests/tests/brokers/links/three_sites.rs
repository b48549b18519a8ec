//! Instances that return empty or from a backup, are replaced, and follow each other's failover.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::java;
use causeway_tests::members::succeeded;
use causeway_tests::orders::{QUEUES, expected, held, messages, numbers};
use causeway_tests::scenario::Topic;
use causeway_tests::scenario::node::{Node, NodeSettings};
use causeway_tests::shop::{accepting, block, ids, order};
use serde_json::json;
use tempfile::TempDir;

use super::{STATUS_TIMEOUT, check, wait};

const GUIDE: &str = include_str!("../../../../docs/guides/three-sites.md");
const TOPIC: &str = "orders";

struct World {
    node: Node,
    clusters: BTreeMap<&'static str, Cluster>,
    /// Number of orders so far.
    sent: usize,
    /// Offsets of the groups, which are the same in every queue.
    groups: BTreeMap<&'static str, i64>,
    folder: TempDir,
}

impl World {
    fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let node = Node::start(
            &folder.path().join("node"),
            &NodeSettings::default().key("schedule.discovery_interval_ms", 3_000),
        );
        let mut world = Self { node, clusters: BTreeMap::new(), sent: 0, groups: BTreeMap::new(), folder };
        world.add("qingdao", Version::V4_9_7);
        world.add("hohhot", Version::V5_5_0);
        world.clusters["qingdao"].admin().create_topic(TOPIC, QUEUES);
        world
    }

    fn add(&mut self, name: &'static str, version: Version) {
        let cluster = Cluster::start(ClusterSettings { name: name.to_owned(), ..ClusterSettings::new(version) });
        self.node.register(name, &cluster.access());
        self.clusters.insert(name, cluster);
    }

    fn run(&self, script: &str) -> String {
        succeeded(&self.node.shell(script, &[]))
    }

    fn expect_refusal(&self, script: &str, text: &str) {
        let output = self.node.shell(script, &[]);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && said.contains(text), "{script}: {said}");
    }

    fn send(&mut self, at: &str, count: usize) {
        java::send(&self.clusters[at].access(), TOPIC, &messages(self.sent..self.sent + count));
        self.sent += count;
    }

    fn commit(&mut self, at: &str, group: &'static str, offset: i64) {
        if self.groups.insert(group, offset).is_none() {
            self.clusters[at].admin().create_group(0, group);
        }
        let mut offsets = self.clusters[at].group_offsets_of(0);
        (0..QUEUES).for_each(|queue| offsets.commit(group, TOPIC, queue, offset));
    }

    fn lose(&mut self, at: &str) {
        self.clusters.get_mut(at).unwrap().brokers[0].kill9();
    }

    /// Starts a lost broker with a backup, or with an empty disk.
    fn rebuild(&mut self, at: &str, backup: Option<&Path>) {
        let broker = &mut self.clusters.get_mut(at).unwrap().brokers[0];
        std::fs::remove_dir_all(broker.store()).unwrap();
        backup.inspect(|backup| copy(backup, broker.store()));
        broker.start();
    }

    fn until(&self, what: &str, is_done: impl Fn() -> bool) {
        let began = Instant::now();
        while !is_done() {
            assert!(
                began.elapsed() < STATUS_TIMEOUT,
                "{what}: {}\n{}",
                self.node.get("/v1/links"),
                std::fs::read_to_string(self.node.log()).unwrap()
            );
            sleep(Duration::from_millis(300));
        }
    }

    /// Waits until an instance has each order once and in order, and the offsets of all groups.
    fn expect_whole(&self, at: &str) {
        let (cluster, sent) = (&self.clusters[at], i64::try_from(self.sent).unwrap());
        self.until(&format!("{sent} orders at {at}"), || cluster.admin().messages(TOPIC, QUEUES) >= sent);
        self.until(&format!("{:?} at {at}", self.groups), || {
            let found = cluster.group_offsets_of(0).all();
            self.groups.iter().all(|(group, offset)| {
                (0..QUEUES).all(|queue| found.get(&(format!("{TOPIC}@{group}"), queue)) == Some(offset))
            })
        });
        let stored = held(Topic { cluster, name: TOPIC, queues: QUEUES }, self.folder.path());
        assert_eq!(numbers(&stored), expected(0..self.sent, |_| true), "at {at}");
    }

    /// Waits until the standby is closed and could take over.
    fn expect_ready(&self, link: &str) {
        wait(&self.node, &format!("/v1/links/{link}/readiness"), "a ready standby", |readiness| {
            ["copying", "copies", "consumers"].iter().all(|subject| check(readiness, subject)["verdict"] == "ready")
                && !check(readiness, "standby")["message"].as_str().unwrap().contains("producers can write")
                && readiness["verdict"] != "not_ready"
        });
        self.run(&format!("causeway link verify {link}"));
    }
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").args(["-a", "--sparse=always"]).args([from, to]).status().unwrap().success());
}

#[test]
fn an_instance_that_returns_empty_or_from_a_backup_is_filled_again() {
    let mut world = World::start();
    world.send("qingdao", 20);
    world.commit("qingdao", "billing", 4);
    let (backup, broker) =
        (world.folder.path().join("backup"), &mut world.clusters.get_mut("qingdao").unwrap().brokers[0]);
    broker.stop();
    copy(broker.store(), &backup);
    broker.start();
    world.run("causeway link create dr --from qingdao --to hohhot");
    world.send("qingdao", 20);
    world.expect_whole("hohhot");

    // A standby that was never switched to.
    world.lose("hohhot");
    world.rebuild("hohhot", None);
    world.expect_whole("hohhot");

    // A link that is created again continues.
    world.run("causeway link delete dr; causeway link create dr --from qingdao --to hohhot");
    world.send("qingdao", 10);
    world.commit("qingdao", "billing", 10);
    world.expect_whole("hohhot");
    world.expect_ready("dr");

    // The old primary. The limit leaves time to ask readiness and verify.
    world.lose("qingdao");
    world.run("causeway link failover dr --to hohhot");
    world.send("hohhot", 20);
    world.run("causeway link update dr --messages-per-second 2");
    world.rebuild("qingdao", None);
    let filling = wait(&world.node, super::READINESS, "the refill", |readiness| {
        check(readiness, "copies")["message"].as_str().unwrap().contains("being filled")
    });
    assert_eq!(filling["verdict"], "not_ready");
    assert!(!world.node.command(&["stream", "verify", "dr.back.orders"]).status.success());
    world.run("causeway link update dr --messages-per-second 0");
    world.expect_whole("qingdao");
    assert!(world.run("causeway link stranded dr --copy").contains("0 messages"));
    world.expect_ready("dr");

    // The backup has 20 orders, an older offset, and an open topic.
    world.lose("qingdao");
    world.send("hohhot", 10);
    world.commit("hohhot", "audit", 3);
    world.rebuild("qingdao", Some(&backup));
    world.expect_whole("qingdao");
    world.expect_ready("dr");
    world.run("causeway link switchover dr --to qingdao --route-seconds 0");
    world.send("qingdao", 10);
    world.commit("qingdao", "billing", 42);
    world.expect_whole("hohhot");
}

#[test]
fn three_sites_survive_the_loss_of_two_primaries() {
    let (mut world, web) = (World::start(), accepting());
    world.add("shanghai", Version::V5_5_0);
    world.send("qingdao", 5_000);
    world.commit("qingdao", "billing", 2_490);
    world.commit("qingdao", "audit", 700);
    world.run(&format!(
        "causeway bus create shop --instance qingdao; causeway rule create shop/all; causeway target allow {}; \
 causeway target create shop/all/web --type http --set url={}",
        web.address(),
        web.url("/")
    ));
    let delivers = |world: &World, number: usize| {
        world.until("a put", || {
            world
                .node
                .try_post("/v1/buses/shop/events", &json!([order(number, "x")]))
                .is_some_and(|answer| answer["stored"] == 1)
        });
        world.until("a delivery", || ids(&web, number).contains(&format!("order-{number}")));
    };
    delivers(&world, 1);
    world.run(block(GUIDE, "link create near"));
    ["hohhot", "shanghai"].iter().for_each(|at| world.expect_whole(at));
    let file = world.folder.path().join("links.yaml");
    std::fs::write(&file, world.run("causeway export")).unwrap();
    world.expect_refusal("causeway link create third --from hohhot --to shanghai --include 'ord*'", "CWY-0132");
    world.expect_refusal("causeway site create all --stage near,far", "CWY-0132");

    // The second standby is ahead of the one that takes over.
    world.run("causeway stream pause near.orders");
    world.node.wait_condition("near.orders", "paused", None);
    world.send("qingdao", 10);
    world.expect_whole("shanghai");
    world.lose("qingdao");
    assert!(world.run(block(GUIDE, "failover near")).contains("link far would then copy"));
    world.expect_refusal("causeway link failover far --to shanghai", "hohhot answers");
    world.expect_whole("hohhot");
    world.send("hohhot", 10);
    world.commit("hohhot", "billing", 2_503);
    world.expect_whole("shanghai");
    world.expect_ready("far");
    delivers(&world, 2);
    assert_eq!(
        check(&world.node.get("/v1/links/far/readiness"), "rehearsal")["verdict"],
        "at_risk",
        "it has only followed"
    );
    world.run(&format!("causeway diff -f {}", file.display()));

    // A link between the two that are left continues from there.
    world.run(block(GUIDE, "link create ring"));
    assert_eq!(world.node.get("/v1/links/far")["spare"], true);
    world.add("beijing", Version::V4_9_7);
    world.expect_refusal("causeway instance replace hohhot --with beijing", "CWY-0132");
    world.run(&block(GUIDE, "instance replace").lines().skip(1).collect::<Vec<_>>().join("\n"));
    world.send("hohhot", 10);
    world.commit("hohhot", "billing", 2_512);
    ["shanghai", "beijing"].iter().for_each(|at| world.expect_whole(at));
    ["ring", "near"].iter().for_each(|link| world.expect_ready(link));

    world.lose("hohhot");
    world.run("causeway link failover ring --to shanghai");
    world.send("shanghai", 10);
    world.commit("shanghai", "audit", 2_400);
    ["beijing", "shanghai"].iter().for_each(|at| world.expect_whole(at));
    world.expect_ready("far");
    delivers(&world, 3);

    // Nothing is known of a standby that cannot be compared.
    world.expect_refusal("causeway link refill ring", "no broker of hohhot answers");
    world.run("causeway link refill far");
    world.lose("beijing");
    world.expect_refusal("causeway link verify far", "compared");
    assert!(world.node.get("/v1/links/far")["figures"]["rpo_seconds"].is_null());
}
