//! Ways to spoil a standby or one of its name servers. Readiness objects to each. A switchover is refused where
//! applications would fail, and repairs stale routes.

mod ways;

use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_tests::brokers::admin::TopicSettings;
use causeway_tests::brokers::{Access, Cluster, ClusterSettings, Version};
use causeway_tests::fixture::SOURCE;
use causeway_tests::java::{self, Outgoing};
use causeway_tests::link::{GROUPS, LINK, READINESS, STATUS_TIMEOUT, check, wait};
use causeway_tests::members::succeeded;
use causeway_tests::orders::{QUEUES, messages};
use causeway_tests::proxy::FaultProxy;
use causeway_tests::scenario::node::{Node, NodeSettings};
use serde_json::{Value, json};

use self::ways::{SETTINGS, WAYS, Way, register_queues};

const SWITCHOVER: [&str; 7] = ["link", "switchover", "dr", "--route-seconds", "0", "--to", "target"];

struct Scene {
    node: Node,
    source: Cluster,
    target: Cluster,
    /// The node's path to the second name server of the target.
    path: FaultProxy,
}

impl Scene {
    fn wait_sound(&self) {
        wait(&self.node, READINESS, "a sound standby", |found| {
            ["standby", "settings"].iter().all(|subject| check(found, subject)["verdict"] == "ready")
        });
    }

    fn wait_synced(&self, name: &str) {
        wait(&self.node, GROUPS, "the offsets of the group", |groups| {
            groups["items"]
                .as_array()
                .into_iter()
                .flatten()
                .any(|group| group["name"] == name && group["repeated_messages"] == 0 && group["why"].is_null())
        });
    }

    /// Spoils again until it shows, because the next registration of the broker undoes some ways.
    fn expect_objection(&self, way: &Way) {
        let began = Instant::now();
        loop {
            (way.spoil)(self);
            let (standby, plan) = std::thread::scope(|scope| {
                let plan =
                    scope.spawn(|| self.node.command(&[&SWITCHOVER[..], &["--dry-run", "--output", "json"]].concat()));
                (check(&self.node.get(READINESS), "standby"), plan.join().unwrap())
            });
            let printed = String::from_utf8_lossy(&[plan.stdout, plan.stderr].concat()).into_owned();
            let is_named = standby.to_string().contains(way.words) && printed.contains(way.words);
            let verdict = if way.is_refused { "not_ready" } else { "at_risk" };
            if is_named && standby["verdict"] == verdict && plan.status.success() != way.is_refused {
                return println!("{}: {}", way.what, standby["message"]);
            }
            assert!(began.elapsed() < STATUS_TIMEOUT / 3, "{}: {standby:#}\n{printed}", way.what);
            sleep(Duration::from_millis(200));
        }
    }
}

#[test]
fn readiness_objects_to_a_spoiled_standby_or_applications_work_after_the_move() {
    let folder = tempfile::tempdir().unwrap();
    let settings = || {
        SETTINGS
            .iter()
            .fold(ClusterSettings::new(Version::V5_5_0), |settings, [name, value, ..]| settings.property(name, value))
    };
    let target = Cluster::start(ClusterSettings {
        name: "target".to_owned(),
        name_servers: 2,
        disk: Some(256 << 20),
        ..settings()
    });
    let source = Cluster::start(settings());
    source.admin().create_topic(SOURCE, QUEUES);
    java::send(&source.access(), SOURCE, &messages(0..20));
    java::consume(&source.access(), SOURCE, "billing", "number", Some(20));
    let path = FaultProxy::start("127.0.0.1:0", &target.name_servers()[1]);
    let node = Node::start(&folder.path().join("node"), &NodeSettings::default());
    node.register("source", &source.access());
    node.register(
        "target",
        &Access { name_servers: vec![target.name_servers().remove(0), path.address().to_string()], ..target.access() },
    );
    succeeded(&node.command(&["link", "create", "dr", "--from", "source", "--to", "target"]));
    let scene = Scene { node, source, target, path };
    scene.wait_synced("billing");
    scene.wait_sound();

    for [name, sound, spoiled, consequence] in SETTINGS {
        scene.target.admin().set_broker_property(0, name, spoiled);
        let found = check(&scene.node.get(READINESS), "settings").to_string();
        assert!([name, consequence, "at_risk"].iter().all(|words| found.contains(words)), "{found}");
        scene.target.admin().set_broker_property(0, name, sound);
    }
    for way in &WAYS {
        scene.expect_objection(way);
        (way.mend)(&scene);
        scene.wait_sound();
    }
    keep_the_primary_open_while_the_disk_is_full(&scene);
    repair_stale_routes(&scene);
    bring_back_what_is_born_at_the_standby(&scene);
    count_messages_in_new_queues(&scene);
}

fn keep_the_primary_open_while_the_disk_is_full(scene: &Scene) {
    scene.target.brokers[0].fill_disk();
    let standby = check(&scene.node.get(READINESS), "standby");
    assert!(standby["verdict"] == "not_ready" && standby.to_string().contains("code 14"), "{standby:#}");
    let refusal = scene.node.refused("/v1/links/dr:switchover?to=target", &json!({}));
    assert_eq!(refusal, "CWY-0125");
    assert!(!java::is_closed(&scene.source.access(), SOURCE));
    scene.target.brokers[0].free_disk();
    scene.wait_sound();
}

/// The broker has the topic open already, so that opening it changes nothing. Its name servers do not know that.
fn repair_stale_routes(scene: &Scene) {
    let Scene { node, source, target, .. } = scene;
    target.admin().create_topic(SOURCE, QUEUES);
    target.admin().wipe_write_permission(0);
    target.admin().create_topic("local", QUEUES);
    java::send(&target.access(), "local", &messages(0..2));
    register_queues(scene, 0, 4);
    register_queues(scene, 1, 4);
    assert!(java::is_closed(&target.access(), SOURCE));
    succeeded(&node.command(&SWITCHOVER));
    assert!(java::is_closed(&source.access(), SOURCE));
    for (name_server, first) in target.name_servers().into_iter().zip([20, 30]) {
        let alone = Access { name_servers: vec![name_server], ..target.access() };
        assert!(!java::is_closed(&alone, SOURCE));
        java::send(&alone, SOURCE, &messages(first..first + 10));
        assert_eq!(consumed(&alone, SOURCE, "billing"), Vec::from_iter(first..first + 10));
    }
}

fn consumed(access: &Access, topic: &str, group: &str) -> Vec<usize> {
    let found = java::consume(access, topic, group, "number", None);
    let mut numbers: Vec<usize> = found.iter().map(|message| message.value.parse().unwrap()).collect();
    numbers.sort_unstable();
    numbers
}

fn bring_back_what_is_born_at_the_standby(scene: &Scene) {
    let Scene { node, source, target, .. } = scene;
    target.admin().create_topic("born", QUEUES);
    java::send(&target.access(), "born", &messages(0..20));
    assert_eq!(consumed(&target.access(), "born", "young").len(), 20);
    java::send(&target.access(), "born", &messages(20..50));
    scene.wait_synced("young");
    let link = wait(node, LINK, "both topics in both ways", |link| {
        link["figures"]["stream_states"] == json!({ "running": 4 })
    });
    assert!(link["left_out"]["local"].to_string().contains("before the move"), "{link:#}");
    succeeded(&node.command(&[&SWITCHOVER[..6], &["source"]].concat()));
    java::send(&source.access(), "born", &messages(50..60));
    assert_eq!(consumed(&source.access(), "born", "young"), Vec::from_iter(20..60));
    assert_eq!(["born", "local"].map(|topic| java::is_closed(&target.access(), topic)), [true, false]);
}

fn count_messages_in_new_queues(Scene { node, source, .. }: &Scene) {
    source.admin().create_topic_with(&TopicSettings { write_queues: 2 * QUEUES, ..TopicSettings::new(SOURCE, QUEUES) });
    java::send(
        &source.access(),
        SOURCE,
        &Vec::from_iter(messages(0..28).into_iter().map(|message| Outgoing { queue: message.queue + 2, ..message })),
    );
    let copying = check(&node.get(READINESS), "copying");
    assert_eq!(copying["verdict"], "not_ready");
    let plan = node.post("/v1/links/dr:switchover?to=target&dry_run=true", &json!({}));
    for answer in [copying, plan, node.get("/v1/links/dr/drift")].iter().map(Value::to_string) {
        assert!(answer.contains("28 messages"), "{answer}");
    }
}
