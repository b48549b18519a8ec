//! Credentials that change and expire, at brokers with access control.

use causeway_tests::brokers::{Acl, ClusterSettings, Credentials, Version};
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};
use causeway_tests::java;
use causeway_tests::orders::{expected, messages, numbers};
use causeway_tests::soak::rotation::{Keys, RotationPlan, change_credentials, run};
use serde_json::json;

/// The short form of `causeway-soak rotation`.
#[test]
fn passwords_change_every_ten_seconds_and_each_message_arrives_once_and_in_time() {
    let report = run(RotationPlan::short(), &mut |step| println!("{step}"));
    let failures = report.failures();
    assert!(failures.is_empty(), "{}\n{}", failures.join("\n"), report.markdown("test"));
}

#[test]
fn a_stream_with_expired_credentials_is_blocked_until_there_are_new_ones() {
    let guarded = ClusterSettings { acl: Some(Acl::default()), ..ClusterSettings::new(Version::V5_5_0) };
    let fixture = Fixture::with(ClusterSettings::new(Version::V4_9_7), guarded);
    let (keys, user) = (Keys::new(), Acl::default().user);
    keys.give("target", &user, "2999-01-01T00:00:00Z");
    let file = format!("file:{}", keys.file("target").display());
    let unnamed = ["instance", "update", "target", "--credentials", "command:/bin/true"];
    let refused = fixture.node.command(&unnamed);
    let why = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(!refused.status.success() && why.contains("node.credential_providers"), "{why}");
    change_credentials(&fixture.node, "target", &file);
    fixture.target.admin().create_topic("copies", 2);
    fixture.stream("copies", &json!({}), &json!({}));
    fixture.wait("copies", ORDERS);

    keys.give("target", &user, "2020-01-01T00:00:00Z");
    java::send(&fixture.source.access(), SOURCE, &messages(ORDERS..2 * ORDERS));
    fixture.wait("copies", 2 * ORDERS);
    let shown = fixture.run(&["instance", "show", "target"]);
    assert!(shown.contains(&file) && shown.contains("(CWY-0311)"), "a clock alone stops nothing: {shown}");

    let renewed = Credentials::new(&user.access_key, "another-s3cret");
    fixture.target.admin().change_user(&renewed, true);
    java::send(&fixture.source.access(), SOURCE, &messages(2 * ORDERS..3 * ORDERS));
    let why = fixture.node.wait_condition("copies", "blocked", Some("CWY-0311"));
    assert!(why.contains(&file) && why.contains("ended at 2020-01-01"), "{why}");
    keys.give("target", &renewed, "2999-01-01T00:00:00Z");
    fixture.wait("copies", 3 * ORDERS);
    assert_eq!(numbers(&fixture.copies("copies")), expected(0..3 * ORDERS, |_| true));
    let tested = fixture.run(&["instance", "show", "target"]);
    assert!(tested.contains("good until 2999-01-01") && !tested.contains("CWY"), "{tested}");
}
