//! Targets that refuse messages: a real broker is busy, full, read-only or forbids the user, or a message is too large.
//! The table in `docs/guides/rules.md` describes the same cases.

use causeway_tests::brokers::{Acl, Cluster, ClusterSettings, Version};
use causeway_tests::java::{self, Outgoing};
use causeway_tests::orders::{QUEUES, expected, held, messages, numbers};
use causeway_tests::scenario::Topic;
use causeway_tests::scenario::node::{Node, NodeSettings};
use serde_json::json;

const SOURCE: &str = "orders";
/// Stops at a message that the target refuses.
const STRICT: &str = "strict";
/// Makes it a dead letter.
const TOLERANT: &str = "tolerant";
const DEAD: &str = "orders-dead";
/// Orders during each fault.
const ORDERS: usize = 20;
/// More than the target accepts, less than the source does.
const LARGE: usize = 100_000;

/// A state in which the target refuses every message.
struct Refusal {
    what: &'static str,
    code: &'static str,
    begin: fn(&Cluster),
    end: fn(&Cluster),
}

const REFUSALS: [Refusal; 4] = [
    Refusal {
        what: "flow control",
        code: "CWY-0305",
        // A busy broker refuses sends in the same way as a slave.
        begin: |target| target.admin().set_broker_property(0, "brokerRole", "SLAVE"),
        end: |target| target.admin().set_broker_property(0, "brokerRole", "ASYNC_MASTER"),
    },
    Refusal {
        what: "read-only",
        code: "CWY-0302",
        begin: |target| target.admin().set_broker_property(0, "brokerPermission", "4"),
        end: |target| target.admin().set_broker_property(0, "brokerPermission", "6"),
    },
    Refusal {
        what: "permission removed",
        code: "CWY-0302",
        begin: |target| target.admin().allow(&Acl::default().user, &[("Topic:*", &["Sub", "Get"])]),
        end: |target| target.admin().allow(&Acl::default().user, &[("Topic:*", &["Pub", "Sub", "Get"])]),
    },
    Refusal {
        what: "disk full",
        code: "CWY-0305",
        begin: |target| target.brokers[0].fill_disk(),
        end: |target| target.brokers[0].free_disk(),
    },
];

#[test]
fn refused_messages_arrive_later_and_impossible_ones_are_reported() {
    let folder = tempfile::tempdir().unwrap();
    let source = Cluster::start(ClusterSettings::new(Version::V4_9_7));
    let target = ClusterSettings { name: "target".to_owned(), ..ClusterSettings::new(Version::V5_5_0) };
    let target = ClusterSettings { acl: Some(Acl::default()), disk: Some(256 << 20), ..target };
    let target = Cluster::start(target.property("maxMessageSize", "65536"));
    source.admin().create_topic(SOURCE, QUEUES);
    let node = Node::start(&folder.path().join("node"), &NodeSettings::default());
    node.register("source", &source.access());
    node.register("target", &target.user_access());
    let tolerance = json!({
        "errors_tolerance": "all",
        "retry": { "strategy": "exponential_decay_retry", "maximum_attempts": 1 },
        "dead_letters": { "instance": "source", "topic": DEAD },
    });
    for (stream, run) in [(STRICT, json!({})), (TOLERANT, tolerance)] {
        target.admin().create_topic(stream, QUEUES);
        node.post(
            "/v1/streams",
            &json!({
                "name": stream,
                "source": { "instance": "source", "topic": SOURCE, "start": "earliest" },
                "target": { "instance": "target", "topic": stream },
                "run": run,
            }),
        );
    }
    let copies = |topic| held(Topic { cluster: &target, name: topic, queues: QUEUES }, folder.path());
    let wait = |stream, orders: usize| node.wait_through(stream, i64::try_from(orders / 2).unwrap());
    let wait_both = |orders| {
        wait(STRICT, orders);
        wait(TOLERANT, orders);
    };

    let mut sent = ORDERS;
    java::send(&source.access(), SOURCE, &messages(0..sent));
    for Refusal { what, code, begin, end } in REFUSALS {
        wait_both(sent);
        begin(&target);
        java::send(&source.access(), SOURCE, &messages(sent..sent + ORDERS));
        for stream in [STRICT, TOLERANT] {
            let why = node.wait_condition(stream, "blocked", Some(code));
            eprintln!("{what}: {stream} is blocked: {why}");
        }
        end(&target);
        sent += ORDERS;
    }
    wait_both(sent);

    let mut last = messages(sent..sent + ORDERS);
    let large = sent + 4;
    last[4] = Outgoing { body: vec![b'x'; LARGE], compression: None, ..messages(large..large + 1).remove(0) };
    java::send(&source.access(), SOURCE, &last);
    sent += ORDERS;
    wait(TOLERANT, sent);
    assert_eq!(
        numbers(&copies(TOLERANT)),
        expected(0..sent, |order| order.0 != large),
        "order around what is left out"
    );
    let letters = held(Topic { cluster: &source, name: DEAD, queues: QUEUES }, folder.path());
    let dead: Vec<&str> = letters.iter().map(|letter| letter.properties["number"].as_str()).collect();
    assert_eq!(dead, [large.to_string()], "only what the target never takes spends attempts");

    node.wait_condition(STRICT, "faulted", Some("CWY-0406"));
    let behind = numbers(&copies(STRICT));
    assert_eq!(behind[&1], expected(0..sent, |_| true)[&1], "the other queue continues");
    assert_eq!(behind[&0], expected(0..large, |_| true)[&0], "nothing passes it");
    target.admin().set_broker_property(0, "maxMessageSize", "4194304");
    let resolved = node.command(&["stream", "resolve", STRICT, "--all", "--retry"]);
    assert!(resolved.status.success(), "{resolved:?}");
    wait(STRICT, sent);
    assert_eq!(numbers(&copies(STRICT)), expected(0..sent, |_| true), "every message, once, in its order");
}
