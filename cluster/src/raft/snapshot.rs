//! Snapshots of the state: creating them, loading one at startup, sending and installing them.
//!
//! The log is only compacted up to the older of the two latest snapshots, so a single unreadable snapshot does no harm.

use std::sync::Arc;

use ::raft::eraftpb;
use causeway_core::codec;
use causeway_core::ids::NodeId;
use causeway_core::state::State;
use causeway_storage::raft_log::Position;
use causeway_storage::raft_meta::HardState;
use causeway_storage::raft_store::Write;
use causeway_storage::snapshot_file::{Membership, Snapshot, SnapshotHeader};

use super::disk::Disk;
use super::replica::Replica;
use super::settings::Start;
use super::{convert, entry};
use crate::error::Fatal;

/// First position of a new cluster. Not 0, so that members that join later lack the start of the log and receive a
/// snapshot. Only a snapshot contains the initial membership.
const GENESIS: Position = Position { index: 1, term: 1 };

/// Initial contents of a replica; empty by default.
#[derive(Default)]
pub(crate) struct InitialContents {
    pub(crate) position: Position,
    pub(crate) membership: Membership,
    pub(crate) state: State,
}

/// Loads the latest usable snapshot. An empty directory gets an initial one, or waits for that of a leader.
pub(crate) fn choose<D: Disk>(mut disk: D, start: &Start) -> Result<(D, InitialContents), Fatal> {
    match start {
        Start::Found { voters } if disk.hard_state().is_none() => return genesis(disk, voters),
        // A joining node stores a term before it has a log.
        _ if disk.last_index() == 0 => return Ok((disk, InitialContents::default())),
        _ => {}
    }
    for index in disk.snapshots()? {
        match disk.read_snapshot(index) {
            Ok(snapshot) if fits(&disk, snapshot.header.position) => return Ok((disk, base(&snapshot)?)),
            Ok(Snapshot { header, .. }) if header.made_here && header.position.index > disk.last_index() => {
                let reason = format!("there is a snapshot at {index}, but the log ends at {}", disk.last_index());
                return Err(disk.quarantine(&reason).into());
            }
            Ok(_) => {
                // Otherwise it would count as one of the latest snapshots, so that a needed one would be removed.
                tracing::warn!(index, "removed a snapshot that was received but never installed");
                disk.remove_snapshot(index)?;
            }
            Err(error) if error.is_damage() => tracing::warn!(index, %error, "ignored a damaged snapshot"),
            Err(error) => return Err(error.into()),
        }
    }
    Err(Fatal::NoSnapshot { compacted: disk.compacted().index })
}

/// The latest snapshot that is usable for a follower. A follower ignores snapshots from before it became a member, so
/// the leader would send them again and again. Snapshots from before the start of the log are not usable either.
pub(super) fn for_follower(
    disk: &impl Disk,
    minimum: u64,
    to: NodeId,
) -> Result<Option<eraftpb::Snapshot>, causeway_storage::Error> {
    let minimum = minimum.max(disk.compacted().index);
    for index in disk.snapshots()?.into_iter().filter(|index| *index >= minimum) {
        match disk.read_snapshot(index) {
            Ok(Snapshot { header, .. }) if !header.membership.contains(to) => {}
            Ok(Snapshot { header, state }) => {
                let data = [header.command_version.to_be_bytes().as_slice(), &state].concat();
                return Ok(Some(convert::raft_snapshot(header.position, &header.membership, data)));
            }
            Err(error) if error.is_damage() => tracing::warn!(index, %error, "cannot send a damaged snapshot"),
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

fn fits(disk: &impl Disk, position: Position) -> bool {
    position.index >= disk.compacted().index && disk.term(position.index) == Some(position.term)
}

fn base(snapshot: &Snapshot) -> Result<InitialContents, Fatal> {
    let SnapshotHeader { position, membership, command_version, .. } = &snapshot.header;
    let place = format!("the snapshot at {}", position.index);
    entry::verify_version(*command_version, &place)?;
    let state = State::from_snapshot(*command_version, &snapshot.state)
        .map_err(|error| Fatal::Undecodable { place, reason: error.to_string() })?;
    Ok(InitialContents { position: *position, membership: membership.clone(), state })
}

fn genesis<D: Disk>(mut disk: D, voters: &[NodeId]) -> Result<(D, InitialContents), Fatal> {
    let membership = Membership { voters: voters.to_vec(), ..Membership::default() };
    let base = InitialContents { position: GENESIS, membership, state: State::default() };
    disk.write_snapshot(&stored(&base.state, base.position, base.membership.clone())?)?;
    disk.write(&Write {
        reset: Some(GENESIS),
        entries: Vec::new(),
        hard_state: Some(HardState { term: GENESIS.term, vote: NodeId(0), commit: GENESIS.index }),
    })?;
    disk.barrier()?;
    Ok((disk, base))
}

/// Encodes a state, and verifies that it can be decoded again. An unreadable snapshot must never replace the log.
pub(crate) fn stored(state: &State, position: Position, membership: Membership) -> Result<Snapshot, Fatal> {
    let place = || format!("the snapshot at {}", position.index);
    let undecodable = |error: codec::Error| Fatal::Undecodable { place: place(), reason: error.to_string() };
    let bytes = state.to_snapshot().map_err(undecodable)?;
    let command_version = state.stored_version();
    let back = State::from_snapshot(command_version, &bytes).map_err(undecodable)?;
    if back != *state {
        return Err(Fatal::Undecodable { place: place(), reason: "decoding it gives a different state".to_owned() });
    }
    let header = SnapshotHeader { position, membership, command_version, made_here: true };
    Ok(Snapshot { header, state: bytes })
}

/// A state with more partitions is encoded on another thread, because heartbeats would be late.
const MANY_PARTITIONS: usize = 5_000;

/// A state of several times that size gets its snapshots as many times less often, up to this factor.
const RAREST: u64 = 8;

/// Number of entries that one turn removes from the log. More would delay heartbeats, and can cost a leader its office.
const COMPACTED_AT_ONCE: u64 = 1_000;

impl<D: Disk> Replica<D> {
    /// Creates a snapshot if enough entries were applied since the last one, or if a follower needs it. Then compacts
    /// the log up to the previous snapshot.
    pub(super) fn snapshot_if_due(&mut self) -> Result<(), Fatal> {
        // The release that wrote the data must be able to open it until the conversion is committed.
        if self.state.needs_conversion() {
            return Ok(());
        }
        self.compact_some()?;
        if let Some(encoding) = self.encoding.take_if(|encoding| encoding.is_finished()) {
            self.keep_snapshot(&encoding.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?)?;
        }
        let entries = self.applied.index.saturating_sub(self.snapshot.index);
        let rarer = u64::try_from(self.state.partitions.len() / MANY_PARTITIONS).unwrap_or(RAREST).clamp(1, RAREST);
        let full = entries >= self.snapshot_every_entries.saturating_mul(rarer)
            || self.applied_bytes >= self.snapshot_every_bytes.saturating_mul(rarer);
        if self.encoding.is_some() || (!self.node.mut_store().take_snapshot_wanted() && !full) {
            return Ok(());
        }
        self.applied_bytes = 0;
        let (state, position, membership) = (Arc::clone(&self.state), self.applied, self.membership.clone());
        let encode = move || stored(&state, position, membership);
        if self.state.partitions.len() > MANY_PARTITIONS {
            self.encoding = std::thread::Builder::new().name("snapshot".to_owned()).spawn(encode.clone()).ok();
        }
        if self.encoding.is_none() {
            self.keep_snapshot(&encode()?)?;
        }
        Ok(())
    }

    fn keep_snapshot(&mut self, snapshot: &Snapshot) -> Result<(), Fatal> {
        let (previous, position) = (self.snapshot.index, snapshot.header.position);
        let disk = self.node.mut_store().disk_mut();
        disk.write_snapshot(snapshot)?;
        if previous < position.index {
            // What the turns have not removed since the last snapshot, so that the log stays bounded.
            disk.compact(std::mem::replace(&mut self.compact_to, previous))?;
        }
        self.snapshot = position;
        tracing::debug!(index = self.snapshot.index, bytes = snapshot.state.len(), "snapshot created");
        self.compact_some()
    }

    fn compact_some(&mut self) -> Result<(), Fatal> {
        let disk = self.node.mut_store().disk_mut();
        let compacted = disk.compacted().index;
        if compacted < self.compact_to {
            disk.compact(self.compact_to.min(compacted.saturating_add(COMPACTED_AT_ONCE)))?;
        }
        Ok(())
    }

    /// Step 2 of the ready loop: installs a snapshot of the leader. The file is durable before the log is replaced.
    pub(super) fn install_snapshot(&mut self, snapshot: &eraftpb::Snapshot) -> Result<(), Fatal> {
        if snapshot.is_empty() {
            return Ok(());
        }
        let position = convert::snapshot_position(snapshot);
        let membership = convert::membership(snapshot.get_metadata().get_conf_state());
        let (command_version, bytes) =
            entry::split(&snapshot.data, &format!("the received snapshot at {}", position.index))?;
        let header = SnapshotHeader { position, membership: membership.clone(), command_version, made_here: false };
        let file = Snapshot { header, state: bytes.to_vec() };
        let state = base(&file)?.state;
        self.node.mut_store().disk_mut().write_snapshot(&file)?;
        self.node.mut_store().stage_reset(position);
        self.proposals.replaced_by_snapshot(position.index);
        self.state = Arc::new(state);
        self.encoding = None;
        self.membership = membership;
        self.applied = position;
        self.snapshot = position;
        self.applied_bytes = 0;
        self.changed = true;
        self.has_unsaved_changes = true;
        tracing::info!(index = position.index, "installed a snapshot of another member");
        Ok(())
    }
}
