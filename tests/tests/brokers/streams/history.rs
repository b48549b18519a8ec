//! A long backlog gets less throughput than live messages and respects the limit of its broker, and no message is lost.

use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_tests::brokers::{ClusterSettings, Version};
use causeway_tests::checker::Rules;
use causeway_tests::java::{self, Numbered};
use causeway_tests::scenario::node::{NewStream, Node, NodeSettings};
use causeway_tests::scenario::{NAME, Scenario, Topic, copy_rules, judge, wait_caught_up};

/// Topic of the source, whose broker limits reads.
const ARCHIVE: &str = "archive";

/// Topic of the target without a limit, which is copied the other way.
const LEDGER: &str = "ledger";

/// Consumer group of Causeway's pulls.
const GROUP: &str = "CID_RMQ_SYS_CAUSEWAY";

const STATUS_TIMEOUT: Duration = Duration::from_secs(30);

/// Seconds for which a stream was throttled for a reason.
fn rested(node: &Node, stream: &str, reason: &str) -> f64 {
    let labels = [format!("stream=\"{stream}\""), format!("reason=\"{reason}\"")];
    let value = node.metric("causeway_stream_history_rest_seconds_total", &[&labels[0], &labels[1]]);
    value.unwrap_or_else(|| panic!("no series of {stream} for {reason}"))
}

#[test]
fn a_backlog_yields_to_live_messages_and_respects_the_broker_s_limit() {
    let began = Instant::now();
    let step = |what: &str| println!("[{:>5.1} s] {what}", began.elapsed().as_secs_f64());
    let limited = ClusterSettings::new(Version::V5_3_3).property("coldDataFlowControlEnable", "true");
    let settings = NodeSettings::default().key("cold_reads.after_ms", 1_000);
    let scenario = Scenario::start(limited, ClusterSettings::new(Version::V5_3_3), 2, &settings);
    let (node, source, target) = (&scenario.node, &scenario.source, &scenario.target);
    for (cluster, name, messages) in [(source, ARCHIVE, 1_000), (target, LEDGER, 4_000)] {
        cluster.admin().create_topic(name, 1);
        java::produce_numbered(&cluster.access(), name, &Numbered { body: 1_000, ..Numbered::new(messages) });
    }
    source.admin().limit_cold_reads(0, GROUP, 512 * 1024);
    step("the backlogs are there");

    let live = Numbered { rate: 500, ..Numbered::new(1_500) };
    let mut producer = java::start_numbered(&source.access(), NAME, &live, &scenario.folder().join("producer.log"));
    node.wait_for(&format!("/v1/streams/{NAME}:status"), "live messages", STATUS_TIMEOUT, |status| {
        status["figures"]["copied_messages"].as_u64() > Some(0)
    });
    // By then the last messages are old enough to count as history.
    sleep(Duration::from_secs(1));
    for (name, from, to) in [(ARCHIVE, "source", "target"), (LEDGER, "target", "source")] {
        let (source, target) = ((from, name), (to, name));
        node.create_stream(&NewStream { name, source, target, exact_born_timestamps: false });
    }
    let why = "broker-a allows 512 KiB of history in 5 s";
    let path = format!("/v1/streams/{ARCHIVE}:status");
    let status = node.wait_for(&path, "the reason", STATUS_TIMEOUT, |status| status["catch_up"]["slowed_by"] == why);
    assert!(status["catch_up"]["copied_up_to"].is_i64(), "{status:#}");
    let shown = String::from_utf8(node.command(&["stream", "show", ARCHIVE]).stdout).unwrap();
    assert!(shown.contains("copied up to 2") && shown.contains(why), "{shown}");
    step("the history is copied slowly");

    assert!(producer.wait(STATUS_TIMEOUT).success(), "{}", producer.log_tail(20));
    wait_caught_up(node, NAME, scenario.source_topic(), scenario.target_topic());
    let status = node.get(&path);
    assert_eq!(status["state"], "catching_up", "all live messages arrived before the history: {status:#}");
    step("all live messages are copied");

    let ends = |name| [source, target].map(|cluster| Topic { cluster, name, queues: 1 });
    let ([archive, archived], [recorded, ledger]) = (ends(ARCHIVE), ends(LEDGER));
    wait_caught_up(node, LEDGER, ledger, recorded);
    wait_caught_up(node, ARCHIVE, archive, archived);
    step("the history is copied");
    let rests = [(ARCHIVE, "broker_limit"), (LEDGER, "live_first"), (LEDGER, "broker_limit"), (NAME, "live_first")];
    let [archived_slowly, gave_way, unlimited, live] = rests.map(|(stream, reason)| rested(node, stream, reason));
    println!("{ARCHIVE} rested for {archived_slowly} s, {LEDGER} for {gave_way} s");
    // More than a megabyte at 100 KiB a second.
    assert!(archived_slowly > 8.0, "{archived_slowly} s");
    assert!(gave_way > 0.0 && unlimited <= 0.0 && live <= 0.0, "{gave_way} s, {unlimited} s, {live} s");

    let rules = Rules { born_timestamp: false, ..copy_rules() };
    for (from, to) in [(scenario.source_topic(), scenario.target_topic()), (archive, archived), (ledger, recorded)] {
        let verdict = judge(from, to, &scenario.folder().join(from.name), &rules);
        assert!(verdict.is_good(), "{}: {verdict}", from.name);
    }
    step("every message is there once");
}
