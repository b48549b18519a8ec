//! Three nodes of this build run with the data of release 0.3.0. Until the upgrade is finished they keep its version
//! and refuse new commands. `causeway-soak upgrade` mixes them with nodes of a released build, and goes back.

use causeway_core::command::{CURRENT_VERSION, OLDEST_VERSION};
use causeway_tests::members::{Members, succeeded};
use causeway_tests::released::unpack;
use causeway_tests::scenario::node::{Node, NodeSettings};
use serde_json::{Value, json};

const REGIONS: [&str; 3] = ["hohhot", "hohhot", "qingdao"];

const FINISH: &str = "causeway cluster finish-upgrade";

/// A change that the old version cannot store.
const NEW_FEATURE: [&str; 5] = ["source", "update", "nightly", "--on-loss", "continue"];

fn wait_upgrade(members: &Members, expected: &Value) {
    for place in 0..members.count() {
        members.wait(&format!("the upgrade to be {expected}"), |members| {
            (members.node(place).try_get("/v1/status")?["upgrade"] == *expected).then_some(())
        });
    }
}

#[test]
fn a_new_cluster_has_the_latest_version() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::start(folder.path(), &NodeSettings::default());
    let nodes = node.get("/v1/nodes");
    assert_eq!((&nodes["upgrade"], &nodes["items"][0]["command_version"]), (&Value::Null, &json!(CURRENT_VERSION)));
}

#[test]
fn a_newer_build_changes_nothing_until_the_upgrade_is_finished() {
    let folder = tempfile::tempdir().unwrap();
    unpack("cadf072/data.tar.gz", "node", &folder.path().join("node-1"));
    let token = std::fs::read_to_string(folder.path().join("node-1/token")).unwrap();
    let mut members = Members::grow(folder.path(), token.trim(), &REGIONS, &NodeSettings::default());
    let unfinished = json!({ "from": OLDEST_VERSION, "to": CURRENT_VERSION, "waiting_for": [] });
    wait_upgrade(&members, &unfinished);
    members.carry_on("unfinished");

    // A node without data gets a snapshot in the old form.
    members.lead(0);
    members.kill9(2);
    std::fs::remove_dir_all(members.node(2).data()).unwrap();
    members.rejoin(2);
    members.wait_whole();
    let known = members.node(2).get("/v1/instances").to_string();
    for instance in ["qd", "ht", "unfinished"] {
        assert!(known.contains(&format!("\"{instance}\"")), "{instance} is not known: {known}");
    }

    for place in [0, 1] {
        let refused = String::from_utf8(members.node(place).command(&NEW_FEATURE).stderr).unwrap();
        assert!(refused.contains("CWY-0509") && refused.contains(FINISH), "the next step is not named: {refused}");
    }
    let status = succeeded(&members.node(0).command(&["status"]));
    assert!(status.contains(FINISH), "{status}");
    succeeded(&members.command(&["finish-upgrade", "--dry-run"], None));
    members.carry_on("still-unfinished");
    wait_upgrade(&members, &unfinished);

    members.wait("the upgrade to be finished", |members| {
        members.command(&["finish-upgrade"], None).status.success().then_some(())
    });
    wait_upgrade(&members, &Value::Null);
    let trail = members.node(2).get("/v1/audit").to_string();
    assert!(trail.contains("cluster.finish_upgrade"), "{trail}");
    succeeded(&members.node(2).command(&NEW_FEATURE));

    assert!(members.stop(2).success());
    members.carry_on("without-one");
    members.start(2);
    members.wait_whole();
    for place in 0..members.count() {
        members.wait("the change to be everywhere", |members| {
            let export = members.node(place).command(&["export"]).stdout;
            String::from_utf8_lossy(&export).contains("on_loss: continue").then_some(())
        });
    }
    wait_upgrade(&members, &Value::Null);
}
