//! Three nodes are upgraded one after the other to a build with one more version of the command set. Until the upgrade
//! is finished, nothing changes and a downgrade is possible; new commands are refused. No brokers are needed.

use causeway_tests::members::{Members, name, succeeded};
use causeway_tests::product;
use causeway_tests::scenario::build;
use causeway_tests::scenario::node::{Node, NodeSettings};
use serde_json::{Value, json};

const REGIONS: [&str; 3] = ["hohhot", "hohhot", "qingdao"];

/// Version of the command set of each build.
const OLD: u64 = 6;
const NEW: u64 = 7;

const FINISH: &str = "causeway cluster finish-upgrade";

fn marks(node: &Node) -> (u64, u64) {
    let seen = node.get("/v1/marks");
    let number = |field: &str| seen[field].as_u64().unwrap_or_else(|| panic!("no {field}: {seen}"));
    (number("committed_version"), number("marks"))
}

/// Restarts a running node with another build.
fn replace(members: &mut Members, place: usize, binary: &std::path::Path) {
    assert!(members.stop(place).success(), "{} did not end with success", name(place));
    members.node_mut(place).set_binary(binary);
    members.start(place);
    members.wait_whole();
}

/// Waits until every node reports these builds of all nodes.
fn have_builds(members: &Members, expected: [u64; 3]) {
    members.wait(&format!("all nodes to know that the builds are {expected:?}"), |members| {
        (0..members.count()).all(|place| seen_from(members, place).as_deref() == Some(&expected)).then_some(())
    });
}

fn seen_from(members: &Members, place: usize) -> Option<Vec<u64>> {
    let mut seen: Vec<_> =
        members.members_from(place)?.into_iter().map(|member| (member.name, member.command_version)).collect();
    seen.sort();
    Some(seen.into_iter().map(|(_, version)| version.into()).collect())
}

/// Makes this node the leader.
fn lead(members: &Members, place: usize) {
    members.wait(&format!("{} to lead", name(place)), |members| {
        if members.leader() == Some(place) {
            return Some(());
        }
        let _ = members.command(&["transfer-leader", "--to", &name(place)], None);
        None
    });
}

#[test]
fn a_newer_build_changes_nothing_until_the_upgrade_is_finished() {
    let new = build::next();
    let folder = tempfile::tempdir().unwrap();
    let mut members = Members::found(folder.path(), &REGIONS, &NodeSettings::default());
    let old = product::binary();
    members.carry_on("all-old");
    have_builds(&members, [OLD; 3]);
    assert_eq!(members.node(0).get("/v1/nodes")["upgrade"], Value::Null, "a new cluster has the latest version");

    replace(&mut members, 0, &new);
    members.carry_on("one-new");
    have_builds(&members, [NEW, OLD, OLD]);
    assert_eq!(members.node(0).refused("/v1/marks", &Value::Null), "CWY-0509");

    // A downgrade in the middle is possible.
    replace(&mut members, 0, &old);
    members.carry_on("all-old-again");
    have_builds(&members, [OLD; 3]);

    replace(&mut members, 0, &new);
    replace(&mut members, 1, &new);
    have_builds(&members, [NEW, NEW, OLD]);

    // A node of the old build gets a snapshot from a leader of the new one.
    lead(&members, 0);
    members.kill9(2);
    std::fs::remove_dir_all(members.node(2).data()).unwrap();
    members.rejoin(2);
    members.wait_whole();
    let known = members.node(2).get("/v1/instances").to_string();
    for instance in ["all-old", "one-new", "all-old-again"] {
        assert!(known.contains(&format!("\"{instance}\"")), "{instance} is not known: {known}");
    }
    members.carry_on("two-new");
    let refused = members.node(0).try_post("/v1/marks", &json!({})).unwrap();
    let why = refused["error"]["message"].as_str().unwrap_or_default();
    assert!(why.contains(&name(2)) && why.contains(&OLD.to_string()), "who holds it back is not named: {refused}");
    assert_eq!(marks(members.node(1)), (OLD, 0));
    let nodes = succeeded(&members.node(0).command(&["cluster", "nodes"]));
    assert!(nodes.contains(&format!("still to be upgraded: {}", name(2))), "{nodes}");
    for place in [0, 2] {
        assert_eq!(members.node(place).refused("/v1/cluster/upgrade:finish", &Value::Null), "CWY-0509");
    }

    replace(&mut members, 2, &new);
    have_builds(&members, [NEW; 3]);
    members.carry_on("all-new");
    let refused = members.node(0).try_post("/v1/marks", &json!({})).unwrap();
    assert!(refused.to_string().contains(FINISH), "the next step is not named: {refused}");
    let status = succeeded(&members.node(0).command(&["status"]));
    assert!(status.contains(FINISH), "{status}");
    succeeded(&members.command(&["finish-upgrade", "--dry-run"], None));

    // A downgrade is still possible after all nodes had the new build.
    replace(&mut members, 1, &old);
    members.carry_on("one-old-again");
    replace(&mut members, 1, &new);
    have_builds(&members, [NEW; 3]);
    assert_eq!(marks(members.node(1)), (OLD, 0));

    members.wait("the upgrade to be finished", |members| {
        members.command(&["finish-upgrade"], None).status.success().then_some(())
    });
    members.wait("the version to rise", |members| (marks(members.node(2)).0 == NEW).then_some(()));
    assert_eq!(members.node(2).get("/v1/status")["upgrade"], Value::Null);
    let trail = members.node(2).get("/v1/audit").to_string();
    assert!(trail.contains("cluster.finish_upgrade"), "{trail}");
    members.node(2).post("/v1/marks", &json!({}));
    for place in 0..members.count() {
        members.wait("the mark to be everywhere", |members| (marks(members.node(place)) == (NEW, 1)).then_some(()));
    }

    // From now on a downgrade is impossible, and the node says so.
    assert!(members.stop(2).success());
    members.node_mut(2).set_binary(&old);
    let (status, log) = members.start_in_vain(2);
    assert_eq!(status.code(), Some(1), "{log}");
    let versions = format!("command version is {NEW}, but only versions up to {OLD} are supported");
    for words in ["was written by a newer Causeway", &versions, "CWY-0507"] {
        assert!(log.contains(words), "missing: {words}\n{log}");
    }
    members.carry_on("without-the-downgraded-one");
    members.node_mut(2).set_binary(&new);
    members.start(2);
    members.wait_whole();
    assert_eq!(marks(members.node(2)), (NEW, 1));
}
