//! Three nodes in two regions with two masters each. First the region with the majority is lost, then the other one.

use std::path::Path;
use std::time::Duration;

use causeway_tests::brokers::{Cluster, ClusterSettings, MASTERS, Version, broker_jars};
use causeway_tests::java;
use causeway_tests::members::{Members, succeeded};
use causeway_tests::process::Process;
use causeway_tests::scenario::node::{Node, NodeSettings};
use causeway_tests::soak::links::copies::{Differences, compare, vanished};
use causeway_tests::soak::links::journal::{self, Message, Sent};
use serde_json::Value;
use tempfile::TempDir;

use super::{LINK, READINESS, STATUS_TIMEOUT, check, wait};

const GUIDE: &str = include_str!("../../../../docs/guides/lost-region.md");
const TOPICS: [&str; 2] = ["orders-0", "orders-1"];

/// Names of the regions and their instances, by the parity of the messages that are produced there.
const REGIONS: [&str; 2] = ["qingdao", "hohhot"];
const QINGDAO: usize = 0;
const HOHHOT: usize = 1;

/// Places of the nodes in each region.
const NODES: [&[usize]; 2] = [&[0, 1], &[2]];

struct World {
    nodes: Members,
    clusters: [Cluster; 2],
    /// Acknowledged messages.
    sent: Vec<Sent>,
    folder: TempDir,
}

impl World {
    fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let clusters = REGIONS.map(|name| {
            Cluster::start(ClusterSettings {
                name: name.to_owned(),
                ..ClusterSettings::several_masters(Version::V5_5_0)
            })
        });
        TOPICS.iter().for_each(|topic| clusters[QINGDAO].admin().create_topic(topic, 1));
        let nodes = Members::found(folder.path(), &["qingdao", "qingdao", "hohhot"], &NodeSettings::default());
        REGIONS.iter().zip(&clusters).for_each(|(name, cluster)| nodes.any().register(name, &cluster.access()));
        succeeded(&nodes.any().command(&["link", "create", "dr", "--from", "qingdao", "--to", "hohhot"]));
        wait(nodes.any(), LINK, "both streams", |link| link["figures"]["stream_states"]["running"] == 2);
        Self { nodes, clusters, sent: Vec::new(), folder }
    }

    fn messages(&self, region: usize) -> i64 {
        TOPICS.iter().map(|topic| self.clusters[region].admin().messages(topic, 1)).sum()
    }

    /// Produces 300 messages a second in a region, and runs `event` while that goes on. Each producer's numbers start
    /// at `first`.
    fn produce(&mut self, (region, first): (usize, u32), event: impl FnOnce(&mut Self)) {
        let path = self.folder.path().join(format!("sent-{region}-{first}"));
        let mut command = java::program("RovingProduce", &self.clusters[region].access());
        command.args(["--topics", "2", "--rate", "300", "--route-poll", "1000", "--out"]).arg(&path);
        command.args(["--parity", &region.to_string(), "--first", &first.to_string()]);
        let before = self.messages(region);
        let mut producer = Process::start("RovingProduce", command, &path.with_extension("log"));
        self.nodes.wait("messages", |_| (self.messages(region) > before + 600).then_some(()));
        event(self);
        producer.terminate(STATUS_TIMEOUT);
        self.sent.extend(journal::sent(&path));
    }

    fn lose(&mut self, region: usize) {
        NODES[region].iter().for_each(|place| self.nodes.kill9(*place));
        self.clusters[region].brokers.iter_mut().for_each(|broker| broker.kill9());
    }

    fn bring_back(&mut self, region: usize) {
        self.clusters[region].brokers.iter_mut().for_each(|broker| broker.start());
        NODES[region].iter().for_each(|place| self.nodes.start(*place));
    }

    /// Runs the commands of the guide that contain `word`.
    fn follow_guide(&self, word: &str) {
        let block = GUIDE.split("```").skip(1).step_by(2).find(|block| block.contains(word)).unwrap();
        let tools = self.folder.path().join("mqadmin");
        let jars = broker_jars(Version::V5_5_0);
        let main = "org.apache.rocketmq.tools.command.MQAdminStartup";
        let options = format!("-Xmx128m -XX:TieredStopAtLevel=1 -Duser.home={}", self.folder.path().display());
        std::fs::write(&tools, format!("#!/bin/sh\nexec java {options} -cp '{}/*' {main} \"$@\"\n", jars.display()))
            .unwrap();
        std::fs::set_permissions(&tools, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
        let path = format!("{}:{}", self.folder.path().display(), std::env::var("PATH").unwrap());
        let name_server = &self.clusters[HOHHOT].name_servers()[0];
        let variables = [("PATH", &*path), ("NAME_SERVER", name_server), ("CLUSTER", "hohhot")];
        succeeded(&self.nodes.node(2).shell(block.trim_start_matches("sh"), &variables));
    }

    fn held(&self, region: usize) -> Vec<Message> {
        let path = self.folder.path().join("held");
        let options = [("topics", "2"), ("queues", "1"), ("out", path.to_str().unwrap())];
        java::run("Held", &self.clusters[region].access(), &options);
        journal::held(&path)
    }

    /// Copies what only the lost instance has. Then each acknowledged message must be at both instances, once.
    fn settle(&self, node: &Node) {
        wait(node, LINK, "the end of the failover", |link| link["operation"].is_null());
        self.nodes.wait("the decision", |_| {
            node.command(&["link", "stranded", "dr", "--copy"]).status.success().then_some(())
        });
        wait(node, LINK, "all streams", |link| link["figures"]["stream_states"]["running"] == 4);
        self.nodes.wait("all copies", |_| (self.messages(QINGDAO) == self.messages(HOHHOT)).then_some(()));
        let [qingdao, hohhot] = [QINGDAO, HOHHOT].map(|region| self.held(region));
        assert_eq!(vanished(&self.sent, &qingdao, &hohhot), []);
        assert_eq!(compare(&qingdao, &hohhot, [MASTERS.into(); 2]), Differences::default());
        assert!(qingdao.len() >= self.sent.len() && self.sent.len() > 1_000, "{} messages", self.sent.len());
    }
}

fn refusal(node: &Node, arguments: &[&str]) -> String {
    let output = node.command(arguments);
    assert!(!output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    words(&output.stderr)
}

fn words(output: &[u8]) -> String {
    String::from_utf8_lossy(output).split_whitespace().collect::<Vec<_>>().join(" ")
}

fn wait_removed(node: &Node) {
    wait(node, "/v1/status", "the removal", |status| status["raft"]["removed"].is_string());
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

#[test]
fn no_message_is_lost_or_doubled_when_regions_are_lost_and_return() {
    let mut world = World::start();
    lose_the_majority(&mut world);
    lose_the_minority(&mut world);
}

fn lose_the_majority(world: &mut World) {
    let failover = ["link", "failover", "dr", "--to", "hohhot"];
    let dry_run = [&failover[..], &["--dry-run"]].concat();
    world.produce((QINGDAO, 0), |world| world.lose(QINGDAO));
    // It knows the link without a leader, also after a restart.
    world.nodes.kill9(2);
    world.nodes.start(2);
    let survivor = world.nodes.node(2);
    assert!(refusal(survivor, &dry_run).contains("2 of 3 voters are out of reach"));
    assert!(refusal(survivor, &failover).contains("open the topics of hohhot by hand"));

    world.follow_guide("updateTopicPerm");
    world.produce((HOHHOT, 0), |_| {});
    let readiness = world.nodes.node(2).get(READINESS);
    assert_eq!((&readiness["verdict"], &readiness["rpo_seconds"]), (&"not_ready".into(), &Value::Null));
    assert!(check(&readiness, "decision")["message"].as_str().unwrap().contains("out of reach"), "{readiness:#}");
    assert!(check(&readiness, "standby")["advice"].as_str().unwrap().contains("failover dr --to hohhot"));

    world.nodes.stop(2);
    let config = world.nodes.node(2).config();
    succeeded(&world.nodes.node(2).command(&["cluster", "recover", "--others-are-gone", "--config", text(&config)]));
    world.nodes.start(2);
    assert!(words(succeeded(&world.nodes.node(2).command(&dry_run)).as_bytes()).contains("are open already"));
    world.follow_guide("link failover");
    let link = world.nodes.node(2).get(LINK);
    assert_eq!(link["both_ways_since"], link["created_at"], "however long ago the topics were opened");

    // The old nodes are a majority of their cluster, in which qingdao is still the primary.
    world.bring_back(QINGDAO);
    NODES[QINGDAO].iter().for_each(|place| wait_removed(world.nodes.node(*place)));
    world.produce((HOHHOT, 100_000), |_| {});
    world.settle(world.nodes.node(2));

    // They remember it when nobody tells them.
    world.nodes.stop(2);
    world.nodes.kill9(0);
    world.nodes.start(0);
    wait_removed(world.nodes.node(0));
    NODES[QINGDAO].iter().for_each(|place| world.nodes.kill9(*place));
    world.nodes.start(2);
    for place in NODES[QINGDAO] {
        world.nodes.rejoin(*place);
        world.nodes.wait_whole();
    }
}

fn lose_the_minority(world: &mut World) {
    let failover = ["link", "failover", "dr", "--to", "qingdao"];
    world.produce((HOHHOT, 200_000), |world| world.lose(HOHHOT));
    // Half of the standby is away as well.
    world.clusters[QINGDAO].brokers[1].stop();
    world.nodes.wait_leader();
    let plan = succeeded(&world.nodes.node(0).command(&[&failover[..], &["--dry-run"]].concat()));
    assert!(words(plan.as_bytes()).contains("but broker-b only when it answers again"), "{plan}");
    succeeded(&world.nodes.node(0).command(&failover));
    let waits_for = |broker: &str| {
        let is_wanted = |link: &Value| link["operation"]["waits_for"].as_str().is_some_and(|why| why.contains(broker));
        world.nodes.node(0).wait_for(LINK, broker, Duration::from_secs(100), is_wanted);
    };
    waits_for("broker-b of qingdao is away");
    world.clusters[QINGDAO].brokers[1].start();
    wait(world.nodes.node(0), LINK, "the second broker", |link| {
        link["operation"]["waits_for"].as_str().is_some_and(|why| why.contains("hohhot"))
    });

    let at_second = |world: &World| world.clusters[QINGDAO].admin().maximum_offset(1, TOPICS[0], 0);
    let before = at_second(world);
    world.produce((QINGDAO, 300_000), |_| {});
    assert!(at_second(world) > before, "the broker that was away takes producers");
    world.bring_back(HOHHOT);
    world.settle(world.nodes.node(0));
}
