//! Users with exactly the rights of the guide, at brokers with access control 1.0 and 2.0.

use causeway_tests::brokers::{Access, Acl, Cluster, ClusterSettings, Credentials, Version};
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};
use causeway_tests::orders::{QUEUES, expected, messages, numbers};
use causeway_tests::scenario::node::NewStream;
use causeway_tests::{guide, java, steps};
use serde_json::json;

/// Account without any right.
const STRANGER: &str = "- accessKey: stranger\n  secretKey: your-secret\n  admin: false\n";

const OWN_GROUP: &str = "SUB on group CID_RMQ_SYS_CAUSEWAY";

fn register(fixture: &Fixture, name: &str, cluster: &Cluster, user: Credentials) {
    fixture.node.register(name, &Access { credentials: Some(user), ..cluster.access() });
}

/// Rights that a dry run of the stream reports as missing.
fn lacking(fixture: &Fixture, from: &str, to: &str) -> Vec<String> {
    let body = json!({
        "name": SOURCE,
        "source": { "instance": from, "topic": SOURCE, "start": "earliest" },
        "target": { "instance": to, "topic": SOURCE },
    });
    let plan = fixture.node.post("/v1/streams?dry_run=true", &body);
    let messages = plan["findings"].as_array().unwrap().iter().filter_map(|finding| finding["message"].as_str());
    messages.filter_map(|message| message.strip_prefix("the user lacks ")).map(str::to_owned).collect()
}

/// A stream copies, and continues after a crash of the node, which then reads back the target.
fn assert_copies(fixture: &mut Fixture) {
    assert_eq!(lacking(fixture, "reader", "writer"), [""; 0]);
    let (source, target) = (("reader", SOURCE), ("writer", SOURCE));
    fixture.node.create_stream(&NewStream { name: SOURCE, source, target, exact_born_timestamps: false });
    fixture.wait(SOURCE, ORDERS);
    fixture.node.kill9();
    fixture.node.start_again();
    java::send(&fixture.source.access(), SOURCE, &messages(ORDERS..2 * ORDERS));
    fixture.wait(SOURCE, 2 * ORDERS);
    assert_eq!(numbers(&fixture.copies(SOURCE)), expected(0..2 * ORDERS, |_| true));
    fixture.run(&["stream", "verify", SOURCE, "--full"]);
}

#[test]
fn a_stream_needs_the_accounts_of_the_guide_with_access_control_1() {
    let guarded = |version, name| {
        let accounts = guide::account(name) + STRANGER;
        ClusterSettings { acl: Some(Acl { accounts, ..Acl::default() }), ..ClusterSettings::new(version) }
    };
    let mut fixture = Fixture::with(guarded(Version::V4_9_7, "source"), guarded(Version::V5_2_0, "target"));
    for (name, cluster) in [("reader", &fixture.source), ("writer", &fixture.target)] {
        register(&fixture, name, cluster, guide::user());
        register(&fixture, &format!("no-{name}"), cluster, Credentials::new("stranger", "your-secret"));
    }
    let dry_run = |fixture: &mut Fixture| {
        let expected = [
            format!("SUB on topic orders; {OWN_GROUP}"),
            format!("PUB, SUB, CREATE (admin: true) on topic orders; {OWN_GROUP}"),
        ];
        assert_eq!(lacking(fixture, "no-reader", "no-writer"), expected);
        assert_eq!(lacking(fixture, "reader", "writer"), ["CREATE (admin: true) on topic orders"]);
    };
    let copying = |fixture: &mut Fixture| {
        fixture.target.admin().create_topic(SOURCE, QUEUES);
        assert_copies(fixture);
    };
    steps::run(&mut fixture, &[("the dry run", dry_run), ("copying", copying)]);
}

#[test]
fn a_stream_needs_the_policies_of_the_guide_with_access_control_2() {
    let guarded = |version| ClusterSettings { acl: Some(Acl::default()), ..ClusterSettings::new(version) };
    let mut fixture = Fixture::with(guarded(Version::V5_3_3), guarded(Version::V5_5_0));
    for (name, cluster) in [("reader", &fixture.source), ("writer", &fixture.target)] {
        cluster.admin().create_user(&guide::user());
        register(&fixture, name, cluster, guide::user());
    }
    let dry_run = |fixture: &mut Fixture| {
        let expected = [
            format!("SUB, GET on topic orders; {OWN_GROUP}"),
            format!("PUB, SUB, GET, CREATE on topic orders; {OWN_GROUP}"),
        ];
        // Twice, because a dry run that made the topic would not find this right missing again.
        for _ in 0..2 {
            assert_eq!(lacking(fixture, "reader", "writer"), expected);
        }
    };
    let copying = |fixture: &mut Fixture| {
        guide::grant(&fixture.source, "source");
        guide::grant(&fixture.target, "target");
        // The node also makes the topic.
        assert_copies(fixture);
    };
    steps::run(&mut fixture, &[("the dry run", dry_run), ("copying", copying)]);
}
