//! A node of today converts older data, and writes the forms of the previous release until its upgrade is finished.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Duration;

use causeway_core::command::{CURRENT_VERSION, Envelope, OLDEST_VERSION};
use causeway_core::state::State;
use causeway_storage::db::{self, DEFAULT_CACHE_BYTES, Db};
use causeway_storage::raft_log::EntryKind;
use causeway_storage::snapshot_file::Snapshot;
use causeway_tests::members::succeeded;
use causeway_tests::scenario::node::{Node, NodeSettings};
use serde_json::json;

/// Files and folders that the previous release keeps in a data directory.
const FILES: [&str; 7] = ["IDENTITY", "LOCK", "SETTLED", "STARTS", "database", "secret.key", "snapshots"];

/// Latest version that the log and the snapshots of a stopped node need.
fn stored_version(directory: &Path) -> u16 {
    let node = db::identity_of(directory).unwrap().unwrap().node;
    let db = Db::open(&db::Settings { directory: directory.into(), node, cache_bytes: DEFAULT_CACHE_BYTES }).unwrap();
    let snapshots = db.snapshots.indexes().unwrap().into_iter().map(|index| db.snapshots.read(index).unwrap());
    let mut versions: BTreeSet<u16> = snapshots.map(|snapshot| snapshot.header.command_version).collect();
    for index in db.raft.compacted().index + 1..=db.raft.last_index() {
        let entry = db.raft.read(index).unwrap().unwrap();
        if let (EntryKind::Normal, Some((version, rest))) = (entry.kind, entry.data.split_first_chunk()) {
            let envelope: Envelope = causeway_core::codec::decode(rest).unwrap();
            versions.extend([u16::from_be_bytes(*version), envelope.command.since()]);
        }
    }
    versions.pop_last().unwrap()
}

/// Takes a backup, and returns the version of its form.
fn backup_version(node: &Node, file: &Path) -> u16 {
    succeeded(&node.command(&["cluster", "backup", file.to_str().unwrap()]));
    let backup = Snapshot::from_bytes(&fs::read(file).unwrap(), file).unwrap();
    State::from_snapshot(backup.header.command_version, &backup.state).unwrap();
    backup.header.command_version
}

/// Takes a running node that has copied with the data directory of the released build.
pub(crate) fn check(node: &mut Node, folder: &Path) {
    let unfinished = json!({ "from": OLDEST_VERSION, "to": CURRENT_VERSION, "waiting_for": [] });
    assert_eq!(node.get("/v1/status")["upgrade"], unfinished);
    let backup = folder.join("before");
    assert_eq!(backup_version(node, &backup), OLDEST_VERSION);
    assert!(node.stop().success());
    assert_eq!(stored_version(&node.data()), OLDEST_VERSION);
    for file in fs::read_dir(node.data()).unwrap().map(|file| file.unwrap().file_name()) {
        assert!(FILES.contains(&file.to_str().unwrap()), "the previous release does not know {file:?}");
    }

    // Neither a restore nor a restart finishes the upgrade.
    let mut restored = Node::member(&folder.join("restored"), "node-1", "here", &NodeSettings::default());
    restored.set_token(node.token());
    let config = restored.config();
    succeeded(&restored.command(&[
        "cluster",
        "restore",
        backup.to_str().unwrap(),
        "--config",
        config.to_str().unwrap(),
    ]));
    restored.start_again();
    restored.wait_for("/v1/status", "its start", Duration::from_secs(120), |status| status["upgrade"] == unfinished);
    assert!(restored.stop().success());
    node.start_again();
    assert_eq!(node.get("/v1/status")["upgrade"], unfinished);

    succeeded(&node.command(&["cluster", "finish-upgrade"]));
    assert_eq!(backup_version(node, &folder.join("after")), CURRENT_VERSION);
    assert!(node.stop().success());
    assert_eq!(stored_version(&node.data()), CURRENT_VERSION);
}
