//! Users of clusters with access control: a link copies them to the standby on request, and a switchover can keep them
//! from sending to the old primary.

use std::process::Output;

use causeway_tests::brokers::{Access, Acl, Cluster, ClusterSettings, Credentials, Version};
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};
use causeway_tests::orders::messages;
use causeway_tests::{guide, java};
use serde_json::Value;

use super::{GROUPS, LINK, link, wait};

/// Rights of the users in these tests.
const RIGHTS: [(&str, &[&str]); 2] = [("Topic:*", &["Pub", "Sub", "Get"]), ("Group:*", &["Sub", "Get"])];

/// Two instances with access control, and a node that is a super user of both.
fn fixture() -> Fixture {
    let guarded = |version| ClusterSettings { acl: Some(Acl::default()), ..ClusterSettings::with_timers(version) };
    Fixture::with(guarded(Version::V5_5_0), guarded(Version::V5_5_1))
}

/// Access of a user to a cluster.
fn as_user(cluster: &Cluster, user: &Credentials) -> Access {
    Access { credentials: Some(user.clone()), ..cluster.access() }
}

fn user(name: &str, secret: &str) -> Credentials {
    Credentials::new(name, secret)
}

/// Output of a command, with its errors.
fn printed(output: &Output) -> String {
    [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text)).concat()
}

/// Differences as `kind name setting primary/standby result`.
fn differences(answer: &str) -> Vec<String> {
    let answer: Value = serde_json::from_str(answer).unwrap();
    let line = |found: &Value| {
        let text = |field: &str| found[field].as_str().unwrap_or_default().to_owned();
        let [kind, name, setting, result] = ["kind", "name", "setting", "result"].map(text);
        let values = ["at_primary", "at_standby"].map(text).join("/");
        format!("{kind} {name} {setting} {values} {result}").trim_end().to_owned()
    };
    answer["differences"].as_array().unwrap().iter().map(line).collect()
}

#[test]
fn users_are_copied_only_on_request_and_passwords_appear_nowhere() {
    let fixture = fixture();
    let (source, target) = (fixture.source.admin(), fixture.target.admin());
    let (shop, gone) = (user("shop", "shop-s3cret"), user("gone", "gone-s3cret"));
    for user in [&shop, &gone] {
        source.create_user(user);
        source.allow(user, &RIGHTS);
    }
    target.create_user(&gone);
    target.allow(&gone, &[("Topic:qd-*", &["Pub"]), ("Group:*", &["Sub", "Get"]), ("Topic:stock", &["Pub"])]);
    source.change_user(&gone, false);
    let local = user("local", "local-s3cret");
    target.create_user(&local);

    link(&fixture, &["--prefix", "qd-"]);
    let before = target.users();
    let json = |arguments: &[&str]| fixture.run(&[arguments, &["--output", "json"]].concat());
    assert_eq!(differences(&json(&["link", "drift", "dr"])), [""; 0], "users only on request");
    let planted = [
        "user gone status disable/enable",
        "user local exists false/true",
        "user shop exists true/false",
        "policy causeway-user Topic:* none/allow Get, Pub, Sub",
        "policy causeway-user Topic:qd-* allow Get, Pub, Sub/none",
        "policy gone Topic:qd-* allow Get, Pub, Sub/allow Pub",
        "policy shop Group:* allow Get, Sub/none",
        "policy shop Topic:qd-* allow Get, Pub, Sub/none",
    ];
    assert_eq!(differences(&json(&["link", "drift", "dr", "--with-users"])), planted);
    let outcome = |line: &str, done: &str| {
        let stays = ["user local", "policy causeway-user Topic:* "].iter().any(|kept| line.starts_with(kept));
        format!("{line} {}", if stays { "left" } else { done })
    };
    let plan = differences(&json(&["link", "sync-settings", "dr", "--with-users", "--dry-run"]));
    assert_eq!(plan, planted.map(|line| outcome(line, "would_align")));
    assert_eq!(differences(&json(&["link", "sync-settings", "dr"])), [""; 0], "users only on request");
    assert_eq!(target.users(), before, "nothing was changed");

    let aligned = fixture.node.command(&["link", "sync-settings", "dr", "--with-users", "--output", "json"]);
    assert_eq!(differences(&String::from_utf8_lossy(&aligned.stdout)), planted.map(|line| outcome(line, "aligned")));
    let after = target.users();
    let rights = ["allow Group:* Get,Sub", "allow Topic:qd-* Get,Pub,Sub"].map(str::to_owned);
    assert_eq!(after["shop"], ("enable".to_owned(), rights.to_vec()));
    assert_eq!(after["local"], before["local"]);
    assert_eq!((after["gone"].0.as_str(), after["gone"].1.len()), ("disable", 3), "what only it has stays");
    let consumed = java::consume(&as_user(&fixture.target, &shop), "qd-orders", "billing", "number", Some(10));
    assert!(consumed.len() >= 10, "an application continues there without a change");

    // Another password is a difference as well.
    let shop = user("shop", "another-s3cret");
    source.change_user(&shop, true);
    let shown = fixture.node.command(&["link", "drift", "dr", "--with-users"]);
    assert!(
        printed(&shown).contains("differs") && printed(&shown).contains("sync-settings dr --with-users"),
        "{}",
        printed(&shown)
    );
    let again = fixture.node.command(&["link", "sync-settings", "dr", "--with-users"]);
    assert!(printed(&again).contains("  synced"), "{}", printed(&again));
    let consumed = java::consume(&as_user(&fixture.target, &shop), "qd-orders", "billing", "number", Some(10));
    assert!(consumed.len() >= 10, "with the new password");

    // On request, the link copies users by itself.
    let late = user("late", "late-s3cret");
    source.create_user(&late);
    source.allow(&late, &RIGHTS);
    fixture.run(&["link", "update", "dr", "--sync-settings", "users"]);
    wait(&fixture.node, "/v1/audit", "the rights of the new user", |audit| audit.to_string().contains("policy late"));
    assert_eq!(target.users()["late"], ("enable".to_owned(), rights.to_vec()));

    let audit = fixture.node.get("/v1/audit").to_string();
    assert!(audit.contains("settings-sync"), "{audit}");
    assert!(audit.contains("link.align") && audit.contains("user shop password"), "{audit}");
    let log = std::fs::read_to_string(fixture.node.log()).unwrap();
    for text in [printed(&aligned), printed(&shown), printed(&again), audit, log] {
        assert!(!text.contains("s3cret"), "{text}");
    }
}

/// A team that is limited to its streams cannot link or read the orders of another team. A link that it made with
/// wider rights is out of its reach once it loses them.
fn expect_safe_from_another_team(fixture: &mut Fixture) {
    let admin = fixture.node.token().to_owned();
    fixture.run(&["user", "create", "payments", "--role", "operator", "--streams", "payments-*"]);
    let made: Value = serde_json::from_str(&fixture.run(&["user", "token", "payments", "--output", "json"])).unwrap();
    let limited = made["token"].as_str().unwrap();
    let refused = |fixture: &Fixture, arguments: &[&str], why: &str| {
        let output = fixture.node.command(arguments);
        assert!(!output.status.success() && printed(&output).contains(why), "{}", printed(&output));
    };

    fixture.node.set_token(limited);
    let names = ["--include", SOURCE, "--prefix", "payments-"];
    let create = [&["link", "create", "payments-dr", "--from", "source", "--to", "target"], &names[..]].concat();
    refused(fixture, &create, "may only use the topics of its streams");
    refused(fixture, &["stream", "preview", "--from", "source/orders"], "not source/orders");

    fixture.node.set_token(&admin);
    fixture.run(&["user", "update", "payments", "--all-topics"]);
    fixture.node.set_token(limited);
    fixture.run(&create);
    wait(&fixture.node, "/v1/links/payments-dr", "its stream", |link| link["figures"]["streams"] == 1);
    let switchover = ["link", "switchover", "payments-dr", "--to", "target", "--fence-users", "shop", "--no-wait"];

    fixture.node.set_token(&admin);
    fixture.run(&["user", "update", "payments", "--topics", "payments*"]);
    fixture.node.set_token(limited);
    refused(fixture, &switchover, "there is no link payments-dr");
    refused(fixture, &["stream", "preview", "--from", "source/orders"], "not source/orders");

    fixture.node.set_token(&admin);
    fixture.run(&["link", "delete", "payments-dr"]);
}

/// No switchover starts while the standby lacks the users of applications.
fn expect_users_at_the_standby(fixture: &Fixture) {
    let settings = || super::check(&fixture.node.get(super::READINESS), "settings");
    let found = settings();
    assert!(found["verdict"] == "not_ready" && found.to_string().contains("free, shop, web"), "{found}");
    let refused = fixture.node.command(&["link", "switchover", "dr", "--to", "target"]);
    assert!(refused.status.code() == Some(5) && printed(&refused).contains("--with-users"), "{refused:?}");
    fixture.run(&["link", "sync-settings", "dr", "--with-users"]);
    assert_eq!(settings()["verdict"], "ready", "{}", settings());
}

#[test]
fn fenced_users_cannot_send_until_the_switch_back_and_keep_their_rights() {
    let mut fixture = fixture();
    let [shop, web, free] = ["shop", "web", "free"].map(|name| user(name, "a-s3cret"));
    for user in [&shop, &web, &free] {
        fixture.source.admin().create_user(user);
        fixture.source.admin().allow(user, &RIGHTS);
    }
    fixture.source.admin().allow(&web, &[("Topic:orders", &["Pub", "Sub", "Get"])]);
    fixture.source.admin().allow(&shop, &[("Topic:stock", &["Pub"])]);
    link(&fixture, &[]);
    let before = fixture.source.admin().users();
    let sends = |fixture: &Fixture| [&shop, &web, &free].map(|user| fixture.source.admin().sends(user, SOURCE));
    expect_safe_from_another_team(&mut fixture);
    assert_eq!((fixture.source.admin().users(), sends(&fixture)), (before.clone(), [true; 3]));

    let switchover = ["link", "switchover", "dr", "--to", "target", "--fence-users"];
    let refused = fixture.node.command(&[&switchover[..], &["causeway-admin,nobody", "--dry-run"]].concat());
    let why = printed(&refused);
    assert!(!refused.status.success() && why.contains("itself signs as") && why.contains("no user nobody"), "{why}");
    let plan = fixture.run(&[&switchover[..], &["shop,web", "--dry-run"]].concat());
    assert!(plan.contains("keep shop, web from sending") && plan.contains("causeway-user, free"), "{plan}");
    assert_eq!((fixture.source.admin().users(), sends(&fixture)), (before.clone(), [true; 3]), "nothing was changed");

    expect_users_at_the_standby(&fixture);

    // The node dies while users are fenced, and the switchover is aborted.
    fixture.run(&[&switchover[..], &["shop,web", "--route-seconds", "600", "--no-wait"]].concat());
    wait(&fixture.node, LINK, "a step", |link| link["operation"]["step"] != "closing");
    fixture.node.kill9();
    fixture.node.start_again();
    wait(&fixture.node, LINK, "the fence", |link| link["operation"]["step"] == "draining");
    assert_eq!(sends(&fixture), [false, false, true], "brokers take what they are sent for a closed topic");
    let consumed = java::consume(&as_user(&fixture.source, &web), SOURCE, "billing", "number", Some(10));
    assert!(consumed.len() >= 10, "only sending is denied");
    fixture.run(&["link", "abort", "dr"]);
    wait(&fixture.node, LINK, "the end", |link| link["operation"].is_null());
    assert_eq!((fixture.source.admin().users(), sends(&fixture)), (before.clone(), [true; 3]));

    // After a completed switchover the fence stays until producers may come back.
    fixture.run(&[&switchover[..], &["shop,web", "--route-seconds", "2"]].concat());
    assert_eq!(sends(&fixture), [false, false, true]);
    let shown = fixture.run(&["link", "show", "dr"]);
    assert!(shown.contains("shop, web may not send to source"), "{shown}");
    assert!(fixture.node.get("/v1/audit").to_string().contains("fenced_users"));
    java::send(&fixture.target.access(), SOURCE, &messages(ORDERS..ORDERS + 20));
    wait(&fixture.node, "/v1/streams/dr.back.orders", "the way back", |stream| stream["state"] == "running");
    // Both queues, with the messages that were sent to a closed topic.
    let sent = i64::try_from(ORDERS + 20).unwrap() / 2;
    fixture.node.wait_stream("dr.back.orders", "through", |_| {
        let partitions = fixture.node.partitions("dr.back.orders");
        partitions.iter().all(|partition| partition.checkpoint.is_some_and(|checkpoint| checkpoint.source_next >= sent))
    });
    fixture.run(&["link", "switchover", "dr", "--to", "source", "--route-seconds", "2"]);
    assert_eq!((fixture.source.admin().users(), sends(&fixture)), (before, [true; 3]));
    assert_eq!(fixture.node.get(LINK)["fences"], Value::Null);
}

#[test]
fn a_link_needs_the_policies_of_the_guide() {
    let fixture = fixture();
    let (causeway, shop) = (guide::user(), user("shop", "a-s3cret"));
    for (name, cluster) in [("primary", &fixture.source), ("standby", &fixture.target)] {
        cluster.admin().create_user(&causeway);
        fixture.node.register(name, &as_user(cluster, &causeway));
    }
    fixture.source.admin().create_user(&shop);
    fixture.source.admin().allow(&shop, &RIGHTS);
    let create = ["link", "create", "dr", "--from", "primary", "--to", "standby"];
    let plan = fixture.run(&[&create[..], &["--dry-run"]].concat());
    for warning in [
        "the user of primary lacks PUB, SUB, GET, CREATE on topic orders; SUB on group CID_RMQ",
        "the user of standby lacks LIST on topic *; PUB, SUB, GET, CREATE on topic orders; LIST on group *; SUB on",
        "; GET on the cluster",
        "standby: in RocketMQ 5.5.1, with access control, retries cannot be read",
    ] {
        assert!(plan.contains(warning), "{plan}");
    }
    ["link", "drills", "users"].into_iter().for_each(|part| guide::grant(&fixture.source, part));
    ["link", "lists", "drills", "users"].into_iter().for_each(|part| guide::grant(&fixture.target, part));
    let plan = fixture.run(&[&create[..], &["--dry-run"]].concat());
    assert!(!plan.contains("lacks"), "{plan}");

    fixture.run(&create);
    wait(&fixture.node, LINK, "the stream", |link| link["figures"]["streams"] == 1);
    fixture.wait("dr.orders", ORDERS);
    java::consume(&fixture.source.access(), SOURCE, "billing", "number", Some(70));
    wait(&fixture.node, GROUPS, "the progress of billing", |groups| {
        let billing = groups["items"].as_array().and_then(|items| items.iter().find(|item| item["name"] == "billing"));
        billing.is_some_and(|billing| billing["repeated_messages"] == 0 && billing["why"].is_null())
    });

    fixture.run(&["link", "drill", "start", "dr", "--group", "billing"]);
    fixture.target.admin().create_topic("%DLQ%DRILL-billing", 1);
    fixture.run(&["link", "drill", "end", "dr"]);
    assert!(fixture.target.admin().traces(0, "DRILL-").is_empty());

    fixture.run(&["link", "sync-settings", "dr", "--with-users"]);
    assert!(fixture.target.admin().users().contains_key("shop"));
    fixture.run(&["link", "switchover", "dr", "--to", "standby", "--route-seconds", "2", "--fence-users", "shop"]);
    assert!(!fixture.source.admin().sends(&shop, SOURCE));
    fixture.run(&["link", "switchover", "dr", "--to", "primary", "--route-seconds", "2"]);
    assert!(fixture.source.admin().sends(&shop, SOURCE));
}

mod soak {
    use super::super::{READINESS, check};
    use super::*;

    #[test]
    fn a_link_that_may_not_read_delayed_messages_is_made_and_counts_them() {
        let (fixture, causeway) = (fixture(), guide::user());
        for (name, cluster) in [("primary", &fixture.source), ("standby", &fixture.target)] {
            cluster.admin().create_user(&causeway);
            ["link", "lists"].into_iter().for_each(|part| guide::grant(cluster, part));
            fixture.node.register(name, &as_user(cluster, &causeway));
        }
        fixture.source.admin().deny(&causeway, &[("Topic:SCHEDULE_TOPIC_XXXX", &["Sub"])]);
        let mut delayed = messages(ORDERS..ORDERS + 10);
        delayed.iter_mut().for_each(|message| message.properties.extend([("DELAY".to_owned(), "18".to_owned())]));
        java::send(&fixture.source.access(), SOURCE, &delayed);

        fixture.run(&["link", "create", "dr", "--from", "primary", "--to", "standby"]);
        wait(&fixture.node, LINK, "the stream", |link| link["figures"]["streams"] == 1);
        fixture.wait("dr.orders", ORDERS);
        let readiness = wait(&fixture.node, READINESS, "the count of delayed messages", |readiness| {
            check(readiness, "delayed").to_string().contains("10 messages are not due yet; they are not copied")
        });
        assert_eq!(readiness["verdict"], "at_risk", "{readiness:#}");
    }
}
