//! Backups of the state, and restoring a cluster from one.
//!
//! ```text
//!   running member --backup--> bytes ---------------+
//!   directory of a stopped one --salvage--> Snapshot +--restore--> directory of a new single-node cluster
//! ```
//!
//! Nodes of the old cluster stop when the new one rejects them, or when they find its copies. Until then, both clusters
//! write the same copies, so the caller has to stop those that still run.

use std::path::Path;
use std::time::SystemTime;

use causeway_core::clock::timestamp;
use causeway_core::command::Envelope;
use causeway_core::ids::{ClusterId, NodeId};
use causeway_core::state::State;
use causeway_core::state::restore::{BEGINNINGS, INDEX_JUMP};
use causeway_storage::archive::build_staged;
use causeway_storage::db::{self, DEFAULT_CACHE_BYTES, Db};
use causeway_storage::raft_log::{EntryKind, Position};
use causeway_storage::raft_meta::HardState;
use causeway_storage::raft_store::Write;
pub use causeway_storage::snapshot_file::Snapshot;
use causeway_storage::snapshot_file::{Membership, SnapshotHeader};

use crate::error::{Error, Fatal};
use crate::raft::membership::changed;
use crate::raft::settings::Start;
use crate::raft::{entry, request_id, snapshot};

/// Result of a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Restored {
    /// Id of the only node.
    pub node: NodeId,
    /// Id of the cluster. It is kept, because it identifies existing copies at the targets.
    pub cluster: ClusterId,
}

/// Contents of a stopped node's data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Salvaged {
    pub held: Snapshot,
    /// True if the node is certainly the only voter, so that it can simply be restarted.
    pub only_voter: bool,
}

/// Creates a backup of a state.
pub(crate) fn backup(state: &State, position: Position) -> Result<Snapshot, Error> {
    let header = SnapshotHeader {
        position,
        membership: Membership::default(),
        command_version: state.stored_version(),
        made_here: false,
    };
    let state = state.to_snapshot().map_err(|error| Error::Unstorable { reason: error.to_string() })?;
    Ok(Snapshot { header, state })
}

/// Decodes a backup. Fails if it is invalid, damaged, or of a newer version.
pub fn read(bytes: &[u8], path: &Path) -> Result<Snapshot, Error> {
    let read = Snapshot::from_bytes(bytes, path).map_err(|error| Error::from(Fatal::Storage(error)))?;
    decode(&read)?;
    Ok(read)
}

/// Reads the data directory of a stopped node: the latest snapshot, and the complete log after it. That includes
/// entries that are not known to be committed, because a lost majority can no longer tell which ones were.
pub fn salvage(directory: &Path, node: NodeId) -> Result<Salvaged, Error> {
    let settings = db::Settings { directory: directory.into(), node, cache_bytes: DEFAULT_CACHE_BYTES };
    let disk = Db::open(&settings).map_err(|error| Error::from(Fatal::Storage(error)))?;
    let (disk, base) = snapshot::choose(disk, &Start::Join)?;
    let (mut state, mut position) = (base.state, base.position);
    let committed = disk.raft.hard_state().map_or(0, |known| known.commit);
    let mut only_voter = is_only_voter(&base.membership, node);
    let mut membership = Some(base.membership);
    for index in position.index.saturating_add(1)..=disk.raft.last_index() {
        let read = disk.raft.read(index).map_err(|error| Error::from(Fatal::Storage(error)))?;
        let Some(found) = read else { break };
        if found.kind == EntryKind::Normal && !found.data.is_empty() {
            let envelope: Envelope = entry::unwrap(&found.data, &format!("log entry {index}"))?;
            // The proposer already has its reply, or will never get one.
            let _outcome = entry::replay(&mut state, index, &envelope)?;
        }
        if found.kind != EntryKind::Normal {
            membership = membership.and_then(|before| changed(&before, found.kind, &found.data));
            // An uncommitted membership change may or may not take effect, so the node must be the only voter both with
            // and without it.
            let before = only_voter || index <= committed;
            only_voter = before && membership.as_ref().is_some_and(|behind| is_only_voter(behind, node));
        }
        position = found.position;
    }
    Ok(Salvaged { held: backup(&state, position)?, only_voter })
}

fn is_only_voter(membership: &Membership, node: NodeId) -> bool {
    membership.voters == [node] && membership.voters_outgoing.is_empty()
}

/// Initialises an empty data directory as the only node of a cluster with this state. Fails if the directory belongs to
/// a node, or if the state has no cluster id.
pub fn restore(directory: &Path, from: &Snapshot) -> Result<Restored, Error> {
    let (mut state, cluster) = verify(from)?;
    // Two restores from the same backup must not assign the same ids either.
    let beginning = request_id().ok_or_else(|| Error::Unstorable { reason: "no random data".to_owned() })?;
    let beginning = u16::try_from(beginning % u128::from(BEGINNINGS)).unwrap_or_default();
    let node = state.reset_for_restore(beginning, timestamp(SystemTime::now()));
    let (index, term) = (from.header.position.index, from.header.position.term);
    let jump = INDEX_JUMP.saturating_mul(u64::from(beginning).saturating_add(1));
    let position = Position { index: index.saturating_add(jump), term: term.saturating_add(1) };
    let membership = Membership { voters: vec![node], ..Membership::default() };
    let first = snapshot::stored(&state, position, membership)?;
    let hard_state = Some(HardState { term: position.term, vote: NodeId(0), commit: position.index });
    let write = Write { reset: Some(position), entries: Vec::new(), hard_state };
    let settings = db::Settings { directory: directory.into(), node, cache_bytes: DEFAULT_CACHE_BYTES };
    let built = build_staged(&settings, |db| {
        db.snapshots.write(&first)?;
        db.raft.write(&write)?;
        db.barrier.wait()?;
        db.bind_cluster(cluster)
    });
    built.map_err(|error| Error::from(Fatal::Storage(error)))?;
    Ok(Restored { node, cluster })
}

/// Checks that a cluster can be restored from a backup.
pub fn verify(from: &Snapshot) -> Result<(State, ClusterId), Error> {
    let state = decode(from)?;
    let no_cluster = || Fatal::Undecodable {
        place: "the backup".to_owned(),
        reason: "its cluster was never initialised".to_owned(),
    };
    let cluster = state.cluster.ok_or_else(no_cluster)?;
    Ok((state, cluster))
}

fn decode(from: &Snapshot) -> Result<State, Error> {
    entry::verify_version(from.header.command_version, "the backup")?;
    State::from_snapshot(from.header.command_version, &from.state)
        .map_err(|error| Fatal::Undecodable { place: "the backup".to_owned(), reason: error.to_string() }.into())
}

#[cfg(test)]
mod tests {
    use ::raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2};
    use causeway_core::command::{CURRENT_VERSION, Command};
    use causeway_core::ids::Timestamp;
    use causeway_core::node::{NodeSpec, ProcessId};
    use causeway_core::plan::MemberChange;
    use causeway_storage::raft_log::LogEntry;
    use protobuf::Message as _;

    use super::*;
    use crate::group::Group;
    use crate::group::join::{self, DirectoryState};
    use crate::raft::sample::{name, settings, token};

    async fn started(directory: &Path, node: NodeId, start: Start) -> Group {
        let settings = crate::Settings { start, ..crate::Settings::new(directory, node) };
        Group::start(settings, ProcessId(1)).await.unwrap()
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_cluster_is_restored_from_a_backup_and_from_a_stopped_node() {
        let first = tempfile::tempdir().unwrap();
        let start = settings(first.path()).start;
        let group = started(first.path(), NodeId(1), start).await;
        group.propose(Command::Initialise { cluster: ClusterId(9) }).await.unwrap();
        let spec = NodeSpec { name: name("one"), region: name("here"), address: None, supports: CURRENT_VERSION };
        let start = Command::StartNode { node: NodeId(1), spec: spec.clone(), process: ProcessId(1) };
        group.propose(start).await.unwrap();
        group.propose(token(1)).await.unwrap();
        let backup = read(&group.backup(false).await.unwrap().bytes, Path::new("backup")).unwrap();
        group.propose(token(2)).await.unwrap();
        let applied = group.status().applied;
        group.stop().await.unwrap();
        let Salvaged { held: salvaged, only_voter } = salvage(first.path(), NodeId(1)).unwrap();
        assert!(salvaged.header.position.index >= applied && only_voter);

        for (from, tokens) in [(backup, 1), (salvaged, 2)] {
            let directory = tempfile::tempdir().unwrap();
            let restored = restore(directory.path(), &from).unwrap();
            assert_eq!((restored.cluster, restored.node.0 > 500), (ClusterId(9), true));
            let DirectoryState::Node { identity, start } = join::directory_state(directory.path()).unwrap() else {
                panic!("unused")
            };
            assert_eq!(identity.node, restored.node);
            let group = started(directory.path(), restored.node, start).await;
            assert!(group.status().ready, "it decides alone");
            assert_eq!(group.view().tokens.len(), tokens);
            let start = Command::StartNode { node: restored.node, spec: spec.clone(), process: ProcessId(2) };
            group.propose(start).await.unwrap();
            group.propose(token(3)).await.unwrap();
            assert!(group.status().applied > INDEX_JUMP, "what is numbered by the log is never numbered alike");
            let started_at = group.view().nodes[&restored.node].started_at;
            assert!(started_at > Timestamp(0));
            group.change_member(MemberChange::AddLearner(NodeId(restored.node.0 + 1))).await.unwrap();
            group.stop().await.unwrap();
            assert!(salvage(directory.path(), restored.node).unwrap().only_voter, "it can go on as it is");
            let again = restore(directory.path(), &from);
            assert!(again.is_err(), "it is a node's by now, and another beginning has another node: {again:?}");
        }
    }

    /// Returns true if a node with these initial voters and one appended membership change counts as the only voter.
    fn decides(voters: &[u64], kind: ConfChangeType, committed: bool) -> bool {
        let directory = tempfile::tempdir().unwrap();
        let settings =
            db::Settings { directory: directory.path().into(), node: NodeId(1), cache_bytes: DEFAULT_CACHE_BYTES };
        let voters = voters.iter().copied().map(NodeId).collect();
        let (mut disk, base) = snapshot::choose(Db::open(&settings).unwrap(), &Start::Found { voters }).unwrap();
        let mut single = ConfChangeSingle::default();
        single.set_change_type(kind);
        single.node_id = 2;
        let mut change = ConfChangeV2::default();
        change.set_changes(vec![single]);
        let position = Position { index: base.position.index + 1, term: 1 };
        let entry = LogEntry { position, kind: EntryKind::MembersChange, data: change.write_to_bytes().unwrap() };
        let commit = if committed { position.index } else { base.position.index };
        let hard_state = Some(HardState { term: 1, vote: NodeId(1), commit });
        disk.raft.write(&Write { reset: None, entries: vec![entry], hard_state }).unwrap();
        disk.barrier.wait().unwrap();
        drop(disk);
        salvage(directory.path(), NodeId(1)).unwrap().only_voter
    }

    #[test]
    fn a_node_is_the_only_voter_only_if_no_pending_change_adds_another() {
        use ConfChangeType::{AddLearnerNode, AddNode, RemoveNode};
        for (voters, kind, committed, alone) in [
            (&[1][..], AddLearnerNode, true, true),
            (&[1], AddLearnerNode, false, true),
            (&[1], AddNode, true, false),
            (&[1], AddNode, false, false),
            (&[1, 2], RemoveNode, true, true),
            (&[1, 2], RemoveNode, false, false),
            (&[1, 2], AddLearnerNode, true, true),
            (&[1, 2, 3], RemoveNode, true, false),
        ] {
            assert_eq!(decides(voters, kind, committed), alone, "{voters:?} {kind:?}, committed: {committed}");
        }
    }

    #[test]
    fn a_file_that_is_not_a_backup_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        assert!(read(b"CWYSNAP but not one", Path::new("backup")).is_err());
        let never_began = backup(&State::default(), Position { index: 3, term: 1 }).unwrap();
        assert!(restore(directory.path(), &never_began).is_err());
        assert_eq!(join::directory_state(directory.path()).unwrap(), DirectoryState::Empty);
    }
}
