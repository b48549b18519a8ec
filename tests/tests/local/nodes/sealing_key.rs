//! The key that seals secrets changes while all nodes of a cluster run, and not while one is down.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_tests::members::{Members, succeeded};
use causeway_tests::scenario::node::NodeSettings;
use serde_json::json;

const ROTATION_TIMEOUT: Duration = Duration::from_secs(20);

const ROTATE: [&str; 2] = ["cluster", "rotate-key"];

/// The sealing key of each node: the first one in its file.
fn keys(members: &Members) -> Vec<Vec<u8>> {
    let key = |place| fs::read(members.node(place).data().join("secret.key")).unwrap()[..32].to_vec();
    (0..members.count()).map(key).collect()
}

/// Waits until all nodes have the same key, and none of these.
fn another_key(members: &Members, old: &[&Vec<u8>]) -> Vec<u8> {
    let began = Instant::now();
    loop {
        let keys = keys(members);
        if keys.iter().all(|key| *key == keys[0] && !old.contains(&key)) {
            return keys[0].clone();
        }
        assert!(began.elapsed() < ROTATION_TIMEOUT, "nodes seal with different keys, or the old one");
        sleep(Duration::from_millis(200));
    }
}

/// Each node can read the instance's secrets: its test fails only because nothing listens there.
fn check_secrets(members: &Members) {
    for place in 0..members.count() {
        let tested = members.node(place).command(&["instance", "test", "planted"]);
        let printed = String::from_utf8_lossy(&tested.stdout) + String::from_utf8_lossy(&tested.stderr);
        assert!(printed.contains("127.0.0.1:1") && !printed.contains("sealed"), "node {place}: {printed}");
    }
}

#[test]
fn every_node_gets_a_new_key_or_keeps_the_old_one() {
    let folder = tempfile::tempdir().unwrap();
    let mut members = Members::found(folder.path(), &["here", "here", "there"], &NodeSettings::default());
    let secret = json!({ "value": "very secret" });
    let rocketmq = json!({ "name_servers": ["127.0.0.1:1"], "access_key": secret, "secret": secret });
    members.any().post("/v1/instances", &json!({ "name": "planted", "region": "r", "rocketmq": rocketmq }));
    let first = keys(&members).remove(0);
    assert!(keys(&members).iter().all(|key| *key == first));

    let printed = succeeded(&members.node(1).command(&ROTATE));
    assert!(printed.contains("2 secrets from before"), "{printed}");
    let second = another_key(&members, &[&first]);
    check_secrets(&members);

    members.stop(2);
    let refused = members.node(0).command(&ROTATE);
    let printed = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success() && printed.contains("node-3 cannot be given a new sealing key"), "{printed}");
    members.start(2);
    members.wait_whole();
    assert!(keys(&members).iter().all(|key| *key == second), "nothing has changed");
    succeeded(&members.node(0).command(&ROTATE));
    another_key(&members, &[&first, &second]);
    check_secrets(&members);
}
