//! Chores beside a running link, on stub brokers: topics move to another link, and groups are deleted.

use causeway_tests::estate::{Estate, StubBroker, commit, group, topic};
use causeway_tests::link::wait;
use causeway_tests::members::succeeded;
use causeway_tests::scenario::node::{Node, NodeSettings};
use serde_json::{Value, json};
use tempfile::TempDir;

/// Three topics with a group each at `qd`.
struct World {
    node: Node,
    estate: Estate,
    qd: StubBroker,
    ht: StubBroker,
    _folder: TempDir,
}

impl World {
    fn start() -> Self {
        let (folder, qd, ht) = (tempfile::tempdir().unwrap(), StubBroker::start(), StubBroker::start());
        let node = Node::start(&folder.path().join("node"), &NodeSettings::default());
        [("qd", &qd), ("ht", &ht)].into_iter().for_each(|(name, at)| node.register(name, &at.access()));
        Self { node, estate: Estate::create(&qd.stub.address(), (3, 1), 10), qd, ht, _folder: folder }
    }

    fn run(&self, line: &str) -> String {
        succeeded(&self.node.command(&Vec::from_iter(line.split(' '))))
    }

    /// Whatever the exit code.
    fn json(&self, line: &str) -> Value {
        let output = self.node.command(&Vec::from_iter(line.split(' ').chain(["-o", "json"])));
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
    }

    /// Sends and consumes at `qd`, and expects exactly these messages and offsets at `ht`.
    fn flow(&mut self) {
        self.estate.send(30, None);
        self.estate.consume_from(0);
        self.estate.wait_copied(&self.ht.stub.address(), 0);
        self.estate.wait_consumed(&self.ht.stub.address(), 0);
    }

    fn wait_streams(&self, link: &str, count: u64) -> Value {
        wait(&self.node, &format!("/v1/links/{link}"), "its streams", |link| {
            link["figures"]["streams"] == count && link["state"] == "running" && link["operation"].is_null()
        })
    }
}

fn names(list: &Value) -> Vec<&str> {
    list.as_array().unwrap().iter().map(|item| item["name"].as_str().unwrap()).collect()
}

#[test]
fn topics_move_between_links_with_their_positions_and_offsets() {
    let mut world = World::start();
    world.run("link create dr --from qd --to ht");
    world.node.post("/v1/sites", &json!({ "name": "east", "stages": [["dr"]] }));
    world.flow();
    assert!(world.run("link move-topics dr estate-0 --to app --dry-run").contains("1 topic would move"));
    assert_eq!(names(&world.node.get("/v1/links")["items"]), ["dr"]);
    world.estate.send(300, None);
    world.run("link move-topics dr estate-0 --to app");
    world.flow();
    assert!(world.run("site show east").contains("app"));
    assert!(world.node.get("/v1/audit").to_string().contains("link.move-topics"));

    world.run("link update dr --exclude estate-0 --exclude estate-1");
    world.estate.send(30, None);
    assert_eq!(world.json("link create own --from qd --to ht --include estate-1 --dry-run")["left_out"], json!({}));
    world.run("link create own --from qd --to ht --include estate-1");
    world.flow();
    assert_eq!(names(&world.node.get("/v1/streams")["items"]), ["app.estate-0", "dr.estate-2", "own.estate-1"]);

    world.run("link switchover app --to ht --route-seconds 0");
    world.wait_streams("app", 2);
    world.run("link move-topics app estate-0 --to moved");
    assert_eq!(world.wait_streams("moved", 2)["primary"], "ht");
    world.run("link switchover moved --to qd --route-seconds 0");
    world.run("link move-topics moved * --to dr");
    world.wait_streams("dr", 4);
    world.node.kill9();
    world.node.start_again();
    world.flow();
    world.estate.wait_copied(&world.qd.stub.address(), 0);
    world.run("link verify dr");
}

#[test]
fn a_deleted_group_is_left_out_until_it_commits_and_the_standby_gets_its_groups_back() {
    let mut world = World::start();
    world.qd.stub.store().groups.remove(&group(1));
    assert_eq!(names(&world.json("migration assess qd")["groups"]).len(), 3, "a filtered list proves nothing");
    world.qd.stub.store().groups.insert("TOOLS_CONSUMER".to_owned(), json!({ "consumeEnable": true }));
    for line in ["migration assess qd", "migration finish qd --dry-run"] {
        let mut found = world.json(line);
        assert!(found["uncovered"].take().to_string().contains("keeps only offsets: readers-1"), "{found}");
        assert!(!found.to_string().contains("readers-1") && names(&found["groups"]).len() == 2, "{found}");
    }

    world.run("link create dr --from qd --to ht");
    let at_standby = || [0, 1, 2].map(|number| world.ht.stub.store().groups.contains_key(&group(number)));
    world.estate.wait_copied(&world.ht.stub.address(), 0);
    wait(&world.node, "/v1/links/dr", "the groups", |_| at_standby() == [true, false, true]);
    let groups = world.node.get("/v1/links/dr/groups");
    assert_eq!(names(&groups["items"]), ["readers-0", "readers-2"]);
    assert_eq!(groups["deleted"], json!(["readers-1"]));
    world.run("link sync-settings dr");
    world.ht.stub.store().groups.clear();
    world.run("link refill dr");
    world.wait_streams("dr", 3);
    [0, 2].into_iter().for_each(|number| commit(&world.qd.stub.address(), number, 0));
    wait(&world.node, "/v1/links/dr", "the live groups", |_| matches!(at_standby(), [true, _, true]));
    assert_eq!(at_standby(), [true, false, true]);

    // The pause ends rounds that have read the groups already. Without a change of the link, this takes a minute.
    world.run("link pause dr");
    wait(&world.node, "/v1/links/dr", "the pause", |link| link["state"] == "paused");
    std::thread::sleep(std::time::Duration::from_secs(1));
    world.qd.stub.store().groups.remove(&group(2));
    world.ht.stub.store().groups.clear();
    world.run("link resume dr");
    wait(&world.node, "/v1/links/dr", "the live group", |_| at_standby() == [true, false, false]);
    world.flow();
}

#[test]
fn offsets_in_a_new_queue_do_not_move_a_group_over_the_copies_of_the_old_one() {
    let mut world = World::start();
    let (qd, ht, consumed) = (world.qd.stub.address(), world.ht.stub.address(), world.estate.clone());
    world.estate.send(30, None);
    world.run("link create dr --from qd --to ht");
    world.estate.wait_copied(&ht, 0);
    consumed.wait_consumed(&ht, 0);
    assert!(world.node.stop().success());

    (0..3).for_each(|number| world.qd.stub.store().delete_topic(&topic(number)));
    let mut new = Estate::create(&qd, (3, 1), 20);
    new.send(60, None);
    new.consume_from(0);
    world.node.start_again();
    for number in 0..3 {
        wait(&world.node, &format!("/v1/streams/dr.{}", topic(number)), "its fault", |it| it["state"] == "faulted");
    }
    consumed.wait_consumed(&ht, 0);
}

#[test]
fn follow_group_counts_the_messages_that_it_passes() {
    let mut world = World::start();
    world.run("link create dr --from qd --to ht");
    world.flow();
    world.estate.send(30, None);
    world.estate.wait_copied(&world.ht.stub.address(), 0);
    commit(&world.ht.stub.address(), 0, 12);
    wait(&world.node, "/v1/links/dr/groups", "the new home", |groups| groups["items"][0]["home"] == "ht");
    world.estate.consume_from(0);
    wait(&world.node, "/v1/links/dr/groups", "the lag", |groups| groups["items"][0]["repeated_messages"] == 9);
    let plan = world.run("link resync-group dr readers-0 --dry-run");
    assert!(plan.contains("that passes 9 messages of ht"), "{plan}");
}

#[test]
fn finish_knows_nothing_of_messages_that_wait_in_rocksdb() {
    let world = World::start();
    for (setting, count) in [
        ("popConsumerKVServiceEnable=false", 0),
        ("popConsumerKVServiceEnable=true", 1),
        ("timerRocksDBEnable=true", 1),
    ] {
        world.qd.stub.store().configuration = format!("{setting}\n");
        let account = world.json("migration finish qd --dry-run");
        let unknown = account["remaining"].as_array().unwrap().iter().filter(|one| one["kind"] == "unknown");
        assert_eq!(unknown.filter(|one| one.to_string().contains("RocksDB")).count(), count, "{account}");
    }
}
