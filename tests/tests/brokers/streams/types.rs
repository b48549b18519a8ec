//! Types of topics and messages from which brokers derive more than the stored message: copied with it, or refused.

use std::time::Duration;

use causeway_tests::brokers::admin::TopicSettings;
use causeway_tests::brokers::{ClusterSettings, Version};
use causeway_tests::fixture::Fixture;
use causeway_tests::java::{self, Outgoing};
use causeway_tests::orders::held;
use causeway_tests::scenario::node::NewStream;
use causeway_tests::scenario::{Topic, wait_caught_up};
use causeway_tests::steps;
use serde_json::json;

/// Queues of the topic with priorities at the source.
const PRIORITIES: u32 = 4;

/// Bytes of a body that fits into no batch.
const LARGE: usize = (4 << 20) - 64;

/// Time until the node has checked the topics of a link.
const CHECK_TIMEOUT: Duration = Duration::from_secs(100);

/// A numbered message with one property of RocketMQ.
fn message(number: usize, name: &str, value: String, body: usize) -> Outgoing {
    let properties = vec![("number".to_owned(), number.to_string()), (name.to_owned(), value)];
    Outgoing { body: vec![b'x'; body], properties, ..Outgoing::default() }
}

fn typed(name: &str, queues: u32, attribute: &str) -> TopicSettings {
    TopicSettings { attributes: format!("+{attribute}"), ..TopicSettings::new(name, queues) }
}

fn create(fixture: &Fixture, topic: &str) {
    let (source, target) = (("source", topic), ("target", topic));
    fixture.node.create_stream(&NewStream { name: topic, source, target, exact_born_timestamps: false });
}

/// Reason for which a dry run refuses a stream between these topics.
fn refusal(fixture: &Fixture, from: &str, to: &str) -> String {
    let end = |instance: &str, topic: &str| json!({ "instance": instance, "topic": topic });
    let body = json!({ "name": "planned", "source": end("source", from), "target": end("target", to) });
    let plan = fixture.node.post("/v1/streams?dry_run=true", &body);
    let mut findings = plan["findings"].as_array().unwrap().iter();
    let refused = findings.find(|finding| finding["error"]["code"] == "CWY-0307");
    refused.unwrap_or_else(|| panic!("nothing is refused: {plan:#}"))["message"].as_str().unwrap().to_owned()
}

#[test]
fn priorities_and_light_queues_are_copied_and_other_types_refused() {
    let settings = || {
        let settings = ClusterSettings::new(Version::V5_5_0).property("enableLmq", "true");
        settings.property("enableMultiDispatch", "true")
    };
    let mut fixture = Fixture::with(settings(), settings());
    steps::run(
        &mut fixture,
        &[
            ("priorities", copy_priorities),
            ("fewer queues than priorities", refuse_fewer_queues),
            ("light queues", fill_light_queues),
            ("lite topics and batches in one record", refuse_types),
        ],
    );
}

fn copy_priorities(fixture: &mut Fixture) {
    // With more queues than the source: brokers of the target would derive other ones from the priorities.
    fixture.source.admin().create_topic_with(&typed("urgent", PRIORITIES, "message.type=PRIORITY"));
    fixture.target.admin().create_topic_with(&typed("urgent", 2 * PRIORITIES, "message.type=PRIORITY"));
    let size = |number: usize| if number == 9 { LARGE } else { 10 };
    let priority = |number: usize| message(number, "_SYS_MSG_PRIORITY_", (number % 10).to_string(), size(number));
    java::send(&fixture.source.access(), "urgent", &(0..40).map(priority).collect::<Vec<_>>());
    create(fixture, "urgent");
    let urgent = |cluster, queues| Topic { cluster, name: "urgent", queues };
    let (from, to) = (urgent(&fixture.source, PRIORITIES), urgent(&fixture.target, 2 * PRIORITIES));
    wait_caught_up(&fixture.node, "urgent", from, to);
    let queues = |topic: Topic<'_>| {
        let found = held(topic, fixture.folder.path()).into_iter();
        found.map(|message| (message.queue, message.properties["number"].clone())).collect::<Vec<_>>()
    };
    let copies = queues(to);
    assert!(copies.contains(&(PRIORITIES - 1, "9".to_owned())), "the highest queue has the highest priorities");
    assert_eq!(copies, queues(from));
}

fn refuse_fewer_queues(fixture: &mut Fixture) {
    fixture.source.admin().create_topic_with(&typed("ranked", PRIORITIES, "message.type=PRIORITY"));
    fixture.target.admin().create_topic_with(&typed("narrow", PRIORITIES - 2, "message.type=PRIORITY"));
    let why = refusal(fixture, "ranked", "narrow");
    assert!(why.contains("has no queue 2; give it 4 queues on each broker"), "{why}");
}

fn fill_light_queues(fixture: &mut Fixture) {
    fixture.source.admin().create_topic("tenants", 1);
    let tenant = |number: usize| message(number, "INNER_MULTI_DISPATCH", format!("%LMQ%tenant-{}", number % 2), 10);
    java::send(&fixture.source.access(), "tenants", &(0..20).map(tenant).collect::<Vec<_>>());
    create(fixture, "tenants");
    let tenants = |cluster| Topic { cluster, name: "tenants", queues: 1 };
    wait_caught_up(&fixture.node, "tenants", tenants(&fixture.source), tenants(&fixture.target));
    for cluster in [&fixture.source, &fixture.target] {
        let ends = ["%LMQ%tenant-0", "%LMQ%tenant-1"].map(|queue| cluster.admin().maximum_offset(0, queue, 0));
        assert_eq!(ends, [10, 10], "{}", cluster.settings().name);
    }
}

fn refuse_types(fixture: &mut Fixture) {
    for (topic, attribute) in [("lite", "message.type=LITE"), ("batches", "queue.type=BatchCQ")] {
        fixture.source.admin().create_topic_with(&typed(topic, 1, attribute));
        assert!(refusal(fixture, topic, topic).contains(attribute));
        let (from, to) = (format!("source/{topic}"), format!("target/{topic}"));
        for option in ["--dry-run", "--wait"] {
            let ended = fixture.node.command(&["stream", "create", topic, "--from", &from, "--to", &to, option]);
            let error = String::from_utf8_lossy(&ended.stderr);
            assert!(!ended.status.success() && error.contains("CWY-0307"), "{ended:?}");
        }
        let why = fixture.node.wait_condition(topic, "blocked", Some("CWY-0307"));
        assert!(why.contains(attribute), "{why}");
    }
    let link = ["link", "create", "dr", "--from", "source", "--to", "target", "--prefix", "dr-", "--include", "lite"];
    fixture.run(&link);
    fixture.node.wait_for("/v1/links/dr/readiness", "the type in readiness", CHECK_TIMEOUT, |ready| {
        ready["verdict"] == "not_ready" && ready.to_string().contains("message.type=LITE")
    });
    let drift = fixture.run(&["link", "drift", "dr", "--output", "json"]);
    assert!(drift.contains("message.type") && drift.contains("LITE"), "{drift}");
}
