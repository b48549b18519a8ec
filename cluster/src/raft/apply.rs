//! Step 9 of the ready loop: applies committed entries to the state.
//!
//! `causeway_core::state` defines the effect of each command, identically on all members. An entry that cannot be
//! decoded stops this node, because skipping it would make its state diverge.

use std::sync::Arc;

use ::raft::eraftpb::{ConfChange, ConfChangeV2, Entry, EntryType, HardState};
use causeway_core::command::{CURRENT_VERSION, Command, Envelope};
use causeway_core::outcome::{Outcome, Refusal};
use causeway_storage::raft_log::Position;
use protobuf::Message as _;

use super::disk::Disk;
use super::replica::Replica;
use super::{convert, entry, membership};
use crate::error::Fatal;

impl<D: Disk> Replica<D> {
    /// Applies the committed entries that raft-rs returned before and after the append, in order.
    pub(super) fn apply(&mut self, first: Vec<Entry>, second: Vec<Entry>) -> Result<(), Fatal> {
        let mut members_changed = false;
        for entry in first.into_iter().chain(second) {
            self.apply_entry(&entry)?;
            members_changed |= entry.get_entry_type() != EntryType::EntryNormal;
            self.applied = Position { index: entry.index, term: entry.term };
            self.applied_bytes = self.applied_bytes.saturating_add(u64::try_from(entry.data.len()).unwrap_or(u64::MAX));
        }
        if members_changed {
            // Otherwise a restart would return to the membership of the latest snapshot, and might wait for a majority
            // of members that no longer exist.
            self.keep_commit()?;
        }
        self.node.advance_apply_to(self.applied.index);
        Ok(())
    }

    /// Persists the commit index, so that a restart applies the same entries without a leader.
    pub(super) fn keep_commit(&mut self) -> Result<(), Fatal> {
        let commit = self.applied.index;
        if self.node.store().disk().hard_state().is_some_and(|stored| stored.commit >= commit) {
            return Ok(());
        }
        let hard_state = HardState { commit, ..self.node.raft.hard_state() };
        self.node.mut_store().stage_hard_state(&hard_state);
        self.write_and_sync(true)
    }

    fn apply_entry(&mut self, entry: &Entry) -> Result<(), Fatal> {
        let leader = self.leader();
        let (request, outcome) = match entry.get_entry_type() {
            // First entry of a new leader.
            EntryType::EntryNormal if entry.data.is_empty() => (None, Outcome::Done),
            EntryType::EntryNormal => {
                let envelope: Envelope = entry::unwrap(&entry.data, &format!("log entry {}", entry.index))?;
                let outcome = self.apply_command(entry.index, &envelope)?;
                if let Outcome::Refused(Refusal::NoSuchVersion(found)) = outcome {
                    // Older builds among the other nodes are ruled out before the command is proposed. So only this
                    // node is too old: it was downgraded.
                    let place = format!("log entry {}", entry.index);
                    return Err(Fatal::UnknownVersion { place, found, supported: CURRENT_VERSION });
                }
                (Some(envelope.request), outcome)
            }
            EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => (self.apply_membership(entry)?, Outcome::Done),
        };
        self.proposals.applied(entry.index, request, outcome, leader);
        Ok(())
    }

    fn apply_command(&mut self, index: u64, envelope: &Envelope) -> Result<Outcome, Fatal> {
        self.changed = true;
        self.has_unsaved_changes |= !matches!(envelope.command, Command::RecordProgress { .. });
        // Clones at most once per turn. Once the published view is a copy, the state is not shared any more.
        entry::replay(Arc::make_mut(&mut self.state), index, envelope)
    }

    /// Returns the request id of the change.
    fn apply_membership(&mut self, entry: &Entry) -> Result<Option<u128>, Fatal> {
        let undecodable = |error: protobuf::ProtobufError| Fatal::Undecodable {
            place: format!("log entry {}", entry.index),
            reason: error.to_string(),
        };
        let (members, request) = if entry.get_entry_type() == EntryType::EntryConfChange {
            let change = ConfChange::parse_from_bytes(&entry.data).map_err(undecodable)?;
            (self.node.apply_conf_change(&change), None)
        } else {
            let change = ConfChangeV2::parse_from_bytes(&entry.data).map_err(undecodable)?;
            (self.node.apply_conf_change(&change), membership::request(&change))
        };
        // With a membership other than that of the log, this node would follow a different group.
        let members =
            members.map_err(|error| Fatal::Raft { action: "change the membership", reason: error.to_string() })?;
        self.membership = convert::membership(&members);
        self.membership_changed();
        Ok(request)
    }
}
