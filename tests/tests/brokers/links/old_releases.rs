//! Links from brokers that never answer a request that they do not know, and back to them.

use causeway_rocketmq::stub::{Stub, StubOptions};
use causeway_tests::brokers::admin::TopicSettings;
use causeway_tests::brokers::{Acl, Cluster, ClusterSettings, Shape, Version};
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};
use causeway_tests::orders::{QUEUES, expected, held, messages, numbers};
use causeway_tests::scenario::Topic;
use causeway_tests::{java, steps};
use tokio::runtime::Runtime;

use super::{GROUPS, LINK, READINESS, check, link, wait};

const CONSUMED: usize = 70;

#[test]
fn the_oldest_release_is_left_for_the_newest_and_returned_to() {
    there_and_back(ClusterSettings::new(Version::V4_4_0));
}

/// Not in the default profile of nextest.
mod soak {
    use super::*;

    #[test]
    fn with_dledger_of_4_5_2() {
        there_and_back(ClusterSettings { shape: Some(Shape::DLedger), ..ClusterSettings::new(Version::V4_5_2) });
    }

    #[test]
    fn with_access_control_of_4_7_1() {
        there_and_back(ClusterSettings { acl: Some(Acl::default()), ..ClusterSettings::new(Version::V4_7_1) });
    }

    #[test]
    fn from_4_9_0() {
        there_and_back(ClusterSettings::new(Version::V4_9_0));
    }
}

fn there_and_back(source: ClusterSettings) {
    let mut fixture = Fixture::with_source(source, Version::V5_5_1);
    steps::run(
        &mut fixture,
        &[
            ("limits are told beforehand", tell_limits),
            ("an older broker", refuse_older_broker),
            ("the index", find_by_key),
            ("there and back", switch_over_and_back),
            ("delayed messages", keep_delayed_messages),
            ("a deleted group, and another link", delete_group_and_move_topic),
        ],
    );
}

/// Output of a command, whether it succeeds or not.
fn printed(fixture: &Fixture, command: &str) -> String {
    let output = fixture.node.command(&Vec::from_iter(command.split(' ')));
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    println!("$ causeway {command}\n{printed}");
    Vec::from_iter(printed.split_whitespace()).join(" ")
}

fn tell_limits(fixture: &mut Fixture) {
    let limit = format!("in RocketMQ {}, maxMessageSize counts properties", fixture.source.settings().version);
    let tested = printed(fixture, "instance test source");
    assert!(tested.contains("source can be used") && tested.contains(&limit));
    assert!(printed(fixture, "link create dr --from source --to target --dry-run").contains(&limit));
    let probe = format!("instance probe {}", fixture.source.brokers[0].address());
    assert!(printed(fixture, &probe).contains("answers as a broker"));
}

fn refuse_older_broker(fixture: &mut Fixture) {
    let runtime = Runtime::new().unwrap();
    let stub = runtime.block_on(Stub::start(StubOptions { version: 277, ..StubOptions::default() })).unwrap();
    let refused = printed(fixture, &format!("instance add older --region r --name-server {}", stub.address()));
    assert!(refused.contains("CWY-0307") && refused.contains("is RocketMQ 4.3.2"));
    assert!(!printed(fixture, "instance list").contains("older"));
}

/// Access control from 4.7.0 on leaves a field of this request out of the signature.
fn find_by_key(fixture: &mut Fixture) {
    let held = held(Topic { cluster: &fixture.source, name: SOURCE, queues: QUEUES }, fixture.folder.path());
    let client = crate::batches::client(fixture.source.access());
    let asked = client.messages_of_key("broker-a", SOURCE, &held[0].properties["UNIQ_KEY"]);
    assert_eq!(Runtime::new().unwrap().block_on(asked).unwrap().unwrap().len(), 1);
}

/// Consumes at the primary, and waits until the standby has the offsets.
fn consume(fixture: &Fixture, cluster: &Cluster, wanted: Option<usize>) -> Vec<usize> {
    let found = java::consume(&cluster.access(), SOURCE, "billing", "number", wanted);
    let offsets =
        |cluster: &Cluster| [0, 1].map(|queue| cluster.admin().group_offset(0, "billing", SOURCE, queue).unwrap_or(0));
    wait(&fixture.node, GROUPS, "the offsets", |_| offsets(&fixture.source) == offsets(&fixture.target));
    found.iter().map(|message| message.value.parse().unwrap()).collect()
}

fn switch_over_and_back(fixture: &mut Fixture) {
    let (old, new, all) = (&fixture.source, &fixture.target, ORDERS + 60);
    link(fixture, &[]);
    let mut received = consume(fixture, old, Some(CONSUMED));
    expect_standby(fixture);
    fixture.run(&["link", "switchover", "dr", "--to", "target", "--route-seconds", "2"]);
    assert!(java::is_closed(&old.access(), SOURCE));
    java::send(&new.access(), SOURCE, &messages(ORDERS..all));
    wait(&fixture.node, LINK, "the way back", |link| link["figures"]["streams"] == 2);
    fixture.wait("dr.back.orders", all);
    received.extend(consume(fixture, new, Some(CONSUMED)));
    expect_standby(fixture);

    fixture.run(&["link", "drill", "start", "dr", "--group", "billing"]);
    fixture.run(&["link", "drill", "end", "dr"]);
    assert_eq!(fixture.run(&["link", "drill", "end", "dr"]), "there is no drill\n");

    fixture.run(&["link", "switchover", "dr", "--to", "source", "--route-seconds", "2"]);
    received.extend(consume(fixture, old, None));
    received.sort_unstable();
    assert_eq!(received, Vec::from_iter(0..all));
    for cluster in [old, new] {
        let held = held(Topic { cluster, name: SOURCE, queues: QUEUES }, fixture.folder.path());
        assert_eq!(numbers(&held), expected(0..all, |_| true));
    }
}

fn expect_standby(fixture: &Fixture) {
    wait(&fixture.node, READINESS, "a ready standby", |found| check(found, "standby")["verdict"] == "ready");
    for command in ["link readiness dr", "link drift dr", "link clients dr"] {
        assert!(!printed(fixture, command).contains("not answer"));
    }
}

fn keep_delayed_messages(fixture: &mut Fixture) {
    let mut delayed = messages(1_000..1_007);
    delayed.iter_mut().for_each(|message| message.properties.push(("DELAY".to_owned(), "18".to_owned())));
    java::send(&fixture.source.access(), SOURCE, &delayed);
    fixture.run(&["link", "update", "dr", "--delayed"]);
    let says =
        |words| wait(&fixture.node, READINESS, words, |found| check(found, "delayed").to_string().contains(words));
    if fixture.source.settings().version < Version::V4_7_1 {
        says("7 messages are not due yet; broker broker-a of source lets nobody read them");
        let topic = TopicSettings { permission: 4, ..TopicSettings::new("SCHEDULE_TOPIC_XXXX", 18) };
        fixture.source.admin().create_topic_with(&topic);
    }
    says("7 messages that are not due yet would be delivered at target");
    wait(&fixture.node, LINK, "their copies", |_| {
        fixture.target.admin().messages("CAUSEWAY_DELAYED_dr_LEVELS", 18) == 7
    });
}

fn delete_group_and_move_topic(fixture: &mut Fixture) {
    fixture.run(&["link", "pause", "dr"]);
    wait(&fixture.node, LINK, "the pause", |link| link["state"] == "paused");
    let mut offsets = fixture.source.group_offsets_of(0);
    offsets.commit("retired", SOURCE, 0, 1);
    offsets.delete_group("retired");
    assert!(printed(fixture, "migration assess source target").contains("source keeps only offsets: retired"));

    fixture.run(&["link", "move-topics", "dr", SOURCE, "--to", "app"]);
    fixture.run(&["link", "resume", "app"]);
    java::send(&fixture.source.access(), SOURCE, &messages(2_000..2_010));
    assert_eq!(consume(fixture, &fixture.source, Some(10)).len(), 10);
    let (source, target) = (fixture.source.admin(), fixture.target.admin());
    wait(&fixture.node, "/v1/links/app/groups", "the copies", |groups| {
        groups["deleted"][0] == "retired"
            && target.messages(SOURCE, QUEUES) == source.messages(SOURCE, QUEUES)
            && target.messages("CAUSEWAY_DELAYED_app_LEVELS", 18) == 7
    });
    assert_eq!(target.traces(0, "retired"), [""; 0]);
    fixture.run(&["link", "verify", "app"]);
}
