//! Open dead letters are counted in their topics, stay reachable, and are named by plans. On a stub broker.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use causeway_tests::estate::StubBroker;
use causeway_tests::events::{wait_count, wait_status};
use causeway_tests::members::succeeded;
use causeway_tests::scenario::node::{Node, NodeSettings};
use causeway_tests::web::{Response, Web};
use serde_json::{Value, json};
use tempfile::TempDir;

struct World {
    node: Node,
    broker: StubBroker,
    folder: TempDir,
}

impl World {
    /// The instance `qd`, whose topics have one queue each.
    fn start() -> Self {
        let (folder, broker) = (tempfile::tempdir().unwrap(), StubBroker::start());
        for topic in ["orders", "copies", "first", "second", "CAUSEWAY_BUS_shop"] {
            broker.stub.store().create_topic(topic, 1);
        }
        let node = Node::start(&folder.path().join("node"), &NodeSettings::default());
        node.register("qd", &broker.access());
        Self { node, broker, folder }
    }

    /// Returns all output. `$FOLDER` is a place for files.
    fn run(&self, script: &str) -> String {
        let folder = self.folder.path().to_str().unwrap();
        succeeded(&self.node.shell(&format!("exec 2>&1\n{script}"), &[("FOLDER", folder)]))
    }

    #[track_caller]
    fn expect(&self, script: &str, texts: &[&str]) {
        let printed = self.run(script);
        assert!(texts.iter().all(|text| printed.contains(text)), "{script}: no {texts:?} in\n{printed}");
    }

    fn send(&self, count: usize) {
        (0..count).for_each(|_| _ = self.broker.stub.store().append("orders", 0, b"no JSON", b""));
        self.broker.stub.wake();
    }

    fn wait_open(&self, open: &Value) {
        self.node.wait_for("/v1/streams/orders", &format!("{open} open"), Duration::from_secs(90), |stream| {
            stream["figures"]["open_dead_letters"] == *open
                && (open.is_null() || stream["figures"]["lag_messages"] == 0)
        });
    }

    fn restart(&mut self) {
        self.node.stop();
        self.node.start_again();
    }
}

#[test]
fn a_stream_counts_and_replays_the_dead_letters_of_all_its_topics() {
    let mut world = World::start();
    world.send(3);
    let body = json!({ "form": "JSONPATH", "value": "$.data.body.city" });
    let stream = json!({
        "name": "orders",
        "source": { "instance": "qd", "topic": "orders", "start": "earliest", "body_format": "json" },
        "target": { "instance": "qd", "topic": "copies" },
        "transform": { "body": body },
        "run": { "errors_tolerance": "all", "dead_letters": { "instance": "qd", "topic": "first" } },
    });
    world.node.post("/v1/streams", &stream);
    world.wait_open(&json!(3));
    world.run("causeway stream update orders --dead-letters qd/second");
    world.restart();
    world.wait_open(&json!(3));
    world.send(2);
    world.wait_open(&json!(5));
    assert_eq!(["first", "second"].map(|topic| world.broker.stub.store().stored(topic, 0).len()), [3, 2]);
    assert_eq!(world.node.metric("causeway_stream_open_dead_letter_messages", &[]), Some(5.0));

    world.run("causeway stream pause orders --wait");
    world.send(4);
    world.broker.stub.store().expire("first", 0, 1);
    world.expect(
        "causeway stream delete orders --dry-run",
        &["orders: 4 uncopied messages", "orders: 4 open dead letters"],
    );
    assert_eq!(world.node.get("/v1/streams/orders/failures")["dead_letters"].as_array().unwrap().len(), 4);

    world.run("causeway stream update orders --transform {} --body-format text");
    world.expect("causeway stream replay orders", &["4 messages copied"]);
    assert_eq!(world.node.get("/v1/streams/orders")["figures"]["open_dead_letters"], 0);
    let trace = world.node.get("/v1/instances/qd/message?topic=orders&broker=stub&queue=0&offset=1");
    assert_eq!(trace["counterparts"][0]["state"], "copied", "{trace:#}");
    world.run("causeway stream update orders --dead-letters qd/first");
    world.expect("causeway stream replay orders", &["0 messages copied"]);

    // Name servers answer like this while the broker of a topic is down.
    world.broker.stub.store().unlisted.insert("second".to_owned());
    world.expect("causeway stream delete orders --dry-run", &["any open dead letter; the number is not known"]);
    world.wait_open(&Value::Null);
    assert_eq!(world.node.metric("causeway_stream_open_dead_letter_messages", &[]), None);
}

#[test]
fn a_refill_keeps_the_dead_letters_of_a_link_and_makes_no_second_ones() {
    let (world, standby) = (World::start(), StubBroker::start());
    world.node.register("ht", &standby.access());
    let wait_open = |open: u64| {
        world.node.wait_for("/v1/streams/dr.orders", &format!("{open} open"), Duration::from_secs(90), |stream| {
            stream["figures"]["open_dead_letters"] == open && stream["figures"]["lag_messages"] == 0
        });
    };
    let policy = json!({
        "topics": ["orders"],
        "body_format": "json",
        "transform": { "body": { "form": "JSONPATH", "value": "$.data.body.city" } },
        "run": { "errors_tolerance": "all", "dead_letters": { "instance": "qd", "topic": "first" } },
    });
    world.send(4);
    let link = json!({
        "name": "dr", "source": "qd", "target": "ht", "topics": { "include": ["orders"] }, "start": "earliest",
        "policies": [policy],
    });
    world.node.post("/v1/links", &link);
    wait_open(4);

    // The dead letter is all that is left of the first message.
    world.broker.stub.store().expire("orders", 0, 1);
    let plan = world.run("causeway link refill dr");
    assert!(!plan.contains("given up with"), "{plan}");
    world.send(1);
    wait_open(5);
    assert_eq!(world.broker.stub.store().stored("first", 0).len(), 5);
    assert_eq!(world.node.get("/v1/streams/dr.orders/failures")["dead_letters"].as_array().unwrap().len(), 5);

    world.run("causeway stream pause dr.orders --wait");
    world.send(2);
    world
        .expect("causeway link delete dr --dry-run", &["link dr: 2 uncopied messages", "link dr: 5 open dead letters"]);
    world.run("causeway link update dr --policies '[]'");
    world.expect("causeway stream replay dr.orders", &["5 messages copied"]);
    assert_eq!(standby.stub.store().stored("orders", 0).len(), 5);
    world.run("causeway link refill dr");
    wait_open(0);
}

#[test]
fn a_target_keeps_its_dead_letters_and_plans_count_what_they_give_up() {
    let (world, status) = (World::start(), Arc::new(AtomicU16::new(400)));
    let answer = Arc::clone(&status);
    let web = Web::start(move |_| Response::new(answer.load(Ordering::SeqCst), ""));
    world.node.post("/v1/buses", &json!({ "name": "shop", "instance": "qd", "queues": 1, "traces": false }));
    world.node.post("/v1/rules", &json!({ "bus": "shop", "name": "all" }));
    world.run(&format!("causeway target allow {}", web.address()));
    let settings = format!("--type http --set url={} --set final_statuses=400", web.url("/"));
    world.run(&format!("causeway target create shop/all/hook {settings} --dead-letters qd/first"));
    let put = |ids: &[&str]| {
        let events = Vec::from_iter(ids.iter().map(|id| json!({ "id": id, "source": "test", "type": "test" })));
        world.node.post("/v1/buses/shop/events", &json!(events));
    };
    put(&["a", "b", "c"]);
    wait_count(&world.node, "hook", "dead_letters", 3);
    world.run("causeway target update shop/all/hook --dead-letters qd/second");
    put(&["d"]);
    wait_count(&world.node, "hook", "dead_letters", 4);
    world.run("causeway target update shop/all/hook --no-dead-letters");
    put(&["e", "f"]);
    wait_status(&world.node, "hook", "its stop", |status| status["state"] == "faulted");
    world.broker.stub.store().expire("first", 0, 1);

    let given_up = ["shop/all/hook: 2 undelivered events", "shop/all/hook: 3 open dead letters"];
    world.expect("causeway target delete shop/all/hook --dry-run", &given_up);
    assert_eq!(world.node.get("/v1/overview")["open_dead_letters"], 3);
    world.run("causeway rule disable shop/all");
    put(&["while disabled"]);
    world.expect("causeway rule delete shop/all --dry-run", &given_up);
    world.expect(
        "printf 'version: 1\\nrules: []' > $FOLDER/none.yaml; causeway apply -f $FOLDER/none.yaml --prune --dry-run",
        &given_up,
    );

    status.store(200, Ordering::SeqCst);
    let list: Value = serde_json::from_str(&world.run("causeway dead-letter list shop/all/hook -o json")).unwrap();
    let letters = list["items"].as_array().unwrap();
    assert_eq!(Vec::from_iter(letters.iter().map(|letter| &letter["event_id"])), ["d", "b", "c"]);
    world.expect(&format!("causeway dead-letter discard shop/all/hook {}", letters[1]["id"]), &["discarded 1 dead"]);
    let before = web.requests().len();
    world.expect("causeway dead-letter resend shop/all/hook --all", &["the target took 2 dead letters"]);
    assert_eq!(web.requests().len(), before + 2);
    assert_eq!(world.node.get("/v1/overview")["open_dead_letters"], 0);
    let deleted = world.run("causeway target delete shop/all/hook");
    assert!(deleted.contains(given_up[0]) && !deleted.contains("dead letter"), "{deleted}");
}
