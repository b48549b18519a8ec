//! Readiness, links and sites agree about messages that a group would skip.

use causeway_tests::estate::{Estate, commit, group, topic};
use causeway_tests::link::{GROUPS, LINK, READINESS, check, wait};
use serde_json::{Value, json};

use crate::stub_pair::{CREATE, Pair};

const SWITCHOVER: &str = "link switchover dr --to target --route-seconds 0";

/// Exit code, and the output on one line.
fn outcome(pair: &Pair, line: &str) -> (i32, String) {
    let output = pair.node.command(&Vec::from_iter(line.split(' ')));
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    println!("$ {line}\n{printed}");
    (output.status.code().unwrap(), Vec::from_iter(printed.split_whitespace()).join(" "))
}

#[track_caller]
fn expect(pair: &Pair, line: &str, exit: i32, words: &str) {
    let (code, printed) = outcome(pair, line);
    assert!(code == exit && printed.contains(words), "{line} ends with {code}: {printed}");
}

fn wait_skipped(pair: &Pair, messages: u64) -> Value {
    wait(&pair.node, READINESS, "the count", |found| {
        found["loss"]["skipped_messages"] == messages && found["lag_messages"] == 0
    })
}

/// Topics of 100 messages each, of which their groups have consumed 70.
fn lagging(topics: u64) -> (Pair, Estate) {
    let pair = Pair::start();
    let mut estate = Estate::create(&pair.source.stub.address(), (topics, 1), 16);
    estate.send(69 * topics, None);
    estate.consume_from(0);
    estate.send(30 * topics, None);
    (pair, estate)
}

fn wait_synced(pair: &Pair, path: &str, home: &str) {
    wait(&pair.node, path, "the offsets", |groups| {
        groups["items"][0]["repeated_messages"] == 0 && groups["items"][0]["home"] == home
    });
}

#[test]
fn a_trial_consumer_at_the_standby_stops_a_switchover_in_either_direction() {
    let (pair, _) = lagging(1);
    pair.run(CREATE);
    wait_synced(&pair, GROUPS, "source");
    commit(&pair.target.stub.address(), 0, 100);
    let readiness = wait_skipped(&pair, 30);
    assert_eq!(readiness["loss"]["groups"], json!([{ "name": "readers-0", "skipped_messages": 30 }]));
    assert_eq!(check(&readiness, "decision")["kind"], "regions_unknown");
    assert_eq!(pair.node.get(GROUPS)["items"][0]["skipped_messages"], 30);
    expect(&pair, "link readiness dr", 1, "not ready");
    let plan = outcome(&pair, &format!("{SWITCHOVER} --dry-run"));
    assert!(
        plan.0 == 0 && plan.1.starts_with("it would be refused problem: group readers-0 would skip 30"),
        "{plan:?}"
    );
    expect(&pair, SWITCHOVER, 5, "causeway link resync-group dr readers-0");
    expect(&pair, &format!("{SWITCHOVER} --force --accept-skipped 29"), 5, "--accept-skipped 30");
    expect(&pair, "link failover dr --to target --force --dry-run", 0, "warning: group readers-0 would skip 30");
    assert!(pair.node.get(LINK)["operation"].is_null());

    pair.run("link resync-group dr readers-0");
    wait_skipped(&pair, 0);
    pair.run(SWITCHOVER);
    expect(&pair, "link list", 0, " target source ");
    // The link sees the group arrive by offsets that advance.
    wait(&pair.node, LINK, "the way back", |link| link["figures"]["stream_states"]["running"] == 2);
    wait_skipped(&pair, 0);
    commit(&pair.target.stub.address(), 0, 80);
    wait_synced(&pair, GROUPS, "target");
    commit(&pair.source.stub.address(), 0, 95);
    wait_skipped(&pair, 15);
    let back = "link switchover dr --to source --route-seconds 0";
    expect(&pair, back, 5, "would skip 15 messages");
    pair.run(&format!("{back} --accept-skipped 15"));
    let trail = pair.run("audit export");
    let accepted = Vec::from_iter(trail.lines().filter(|record| record.contains("link.accept")));
    assert!(matches!(accepted[..], [one] if one.contains("skips_ahead") && one.contains("\"15\"")), "{trail}");
}

#[test]
fn a_group_without_offsets_at_the_primary_skips_only_if_it_has_run_there() {
    let pair = Pair::start();
    pair.source.stub.store().create_topic(&topic(0), 1);
    for _ in 0..5 {
        pair.source.stub.store().append(&topic(0), 0, b"order", b"").unwrap();
    }
    for broker in [&pair.source, &pair.target] {
        broker.stub.store().groups.insert(group(0), json!({ "groupName": group(0), "consumeEnable": true }));
    }
    pair.run(CREATE);
    wait(&pair.node, LINK, "the copies", |_| pair.target.stub.store().stored(&topic(0), 0).len() == 5);
    wait_skipped(&pair, 0);
    commit(&pair.target.stub.address(), 0, 3);
    assert_eq!(pair.node.get(GROUPS)["items"], json!([]));

    pair.source.stub.store().create_topic(&format!("%RETRY%{}", group(0)), 1);
    wait_skipped(&pair, 3);
    expect(&pair, SWITCHOVER, 5, "causeway link resync-group dr readers-0");
    pair.run("link resync-group dr readers-0");
    wait_skipped(&pair, 0);
}

#[test]
fn a_site_adds_up_a_late_start_and_a_group_that_no_link_selects() {
    let (pair, mut estate) = lagging(2);
    std::thread::sleep(std::time::Duration::from_secs(2));
    let now = causeway_core::format::time(causeway_replication::clock::now());
    let now = now.replace(" UTC", "Z").replace(' ', "T");
    pair.run(&format!("{CREATE} --include {} --start {now}", topic(0)));
    pair.run(&format!("link create other --from source --to target --include {} --no-groups", topic(1)));
    estate.send(2, None);
    wait_synced(&pair, GROUPS, "source");
    assert_eq!(check(&wait_skipped(&pair, 30), "consumers")["kind"], "skips_never_copied");
    wait(&pair.node, "/v1/links/other/readiness", "the backlog", |found| found["loss"]["skipped_messages"] == 31);
    pair.node.post("/v1/sites", &json!({ "name": "east", "stages": [["dr", "other"]] }));
    let switchover = "site switchover east --route-seconds 0 --accept-skipped";
    expect(&pair, &format!("{switchover} 60 --dry-run"), 1, "--accept-skipped 61");
    assert_ne!(outcome(&pair, &format!("{switchover} 60")).0, 0);
    // Messages that have expired at the primary are no loss of the move.
    pair.source.stub.store().expire(&topic(0), 0, 90);
    wait_skipped(&pair, 10);
    expect(&pair, &format!("{switchover} 41"), 0, "2 of 2 links have switched");
}

fn site_of_two_stages() -> Pair {
    let (pair, _) = lagging(2);
    for (number, link) in [(0, "dr"), (1, "first")] {
        pair.run(&format!("link create {link} --from source --to target --include {}", topic(number)));
        wait_synced(&pair, &format!("/v1/links/{link}/groups"), "source");
    }
    pair.run("site create east --stage first --stage dr");
    pair
}

#[test]
fn a_later_stage_skips_no_more_than_was_accepted() {
    for (offset, state) in [(80, "moved"), (81, "blocked")] {
        let pair = site_of_two_stages();
        commit(&pair.target.stub.address(), 0, 80);
        wait_skipped(&pair, 10);
        pair.run("site switchover east --route-seconds 8 --accept-skipped 10 --no-wait");
        commit(&pair.target.stub.address(), 0, offset);
        wait(&pair.node, "/v1/sites/east", state, |site| site["operation"]["links"][1]["state"] == state);
    }
}

#[test]
fn a_site_that_was_blocked_judges_its_later_stages_again() {
    let pair = site_of_two_stages();
    pair.run("site switchover east --route-seconds 3 --no-wait");
    pair.run("link abort first");
    commit(&pair.target.stub.address(), 0, 100);
    expect(&pair, "site skip east", 1, "link dr was checked again");
    assert!(pair.node.get(LINK)["operation"].is_null());
    expect(&pair, "site retry east", 5, "--accept-skipped 30");
    pair.run("site retry east --accept-skipped 30");
    assert_eq!(pair.node.get(LINK)["primary"], "target");
}
