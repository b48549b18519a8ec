//! Reports of other nodes, and the times at which ownerships began.

use std::collections::BTreeMap;
use std::sync::PoisonError;

use causeway_core::ids::{Epoch, NodeId, Timestamp};
use causeway_core::name::Name;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::shared_map::{Change, SharedMap};
use causeway_core::state::State;
use tokio::time::Instant;

use crate::status::{Figures, StatusBoard};

#[derive(Debug)]
pub(super) enum PeerStatus {
    /// Its last report.
    Reported(Figures),
    /// It has stopped reporting.
    Silent(Silence),
}

/// Time of the last report, or of the first request if there was none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Silence {
    /// Wall clock, for display.
    pub since: Timestamp,
    /// The same moment, for comparisons.
    pub at: Instant,
}

impl StatusBoard {
    /// Stores the report of another node.
    pub fn heard(&self, node: NodeId, figures: Figures) {
        self.set_peer(node, PeerStatus::Reported(figures));
    }

    /// Marks another node as silent. Its last report is outdated and dropped.
    pub fn unheard(&self, node: NodeId, silence: Silence) {
        self.set_peer(node, PeerStatus::Silent(silence));
    }

    /// Drops a node that is no longer a peer.
    pub fn forget(&self, node: NodeId) {
        self.peers.write().unwrap_or_else(PoisonError::into_inner).remove(&node);
        self.changes.note_all();
    }

    /// Drops all other nodes.
    pub fn forget_all(&self) {
        self.peers.write().unwrap_or_else(PoisonError::into_inner).clear();
        self.changes.note_all();
    }

    fn set_peer(&self, node: NodeId, peer: PeerStatus) {
        self.peers.write().unwrap_or_else(PoisonError::into_inner).insert(node, peer);
        self.changes.note_all();
    }

    /// Returns since when another node has been silent; none if it reports, or was never asked.
    #[must_use]
    pub fn silence(&self, node: NodeId) -> Option<Silence> {
        match self.peers.read().unwrap_or_else(PoisonError::into_inner).get(&node) {
            Some(PeerStatus::Silent(silence)) => Some(*silence),
            Some(PeerStatus::Reported(_)) | None => None,
        }
    }

    /// Checks for new owners. To be called about once per second.
    pub fn look_at_owners(&self, view: &State, now: Timestamp) {
        self.ownerships.write().unwrap_or_else(PoisonError::into_inner).look(view, now);
    }

    /// Time at which the current ownership of a partition began, or was first seen by this node.
    #[must_use]
    pub fn owned_since(&self, id: &PartitionId, committed: &Partition) -> Timestamp {
        self.ownerships.read().unwrap_or_else(PoisonError::into_inner).since(id, committed)
    }

    /// Name of a node, or its number if the name is unknown.
    pub(super) fn node_name(&self, node: NodeId) -> String {
        self.ownerships.read().unwrap_or_else(PoisonError::into_inner).name(node)
    }
}

/// Start of the current ownership of each partition, as seen by this node: these times are not part of the committed
/// state.
#[derive(Debug, Default)]
pub(super) struct Ownerships {
    /// Time of the last check.
    looked: Timestamp,
    names: BTreeMap<NodeId, Name>,
    /// As of the last check.
    partitions: SharedMap<PartitionId, Partition>,
    seen: BTreeMap<PartitionId, (Option<NodeId>, Epoch, Timestamp)>,
}

impl Ownerships {
    /// Checks for new owners. To be called about once per second.
    pub(super) fn look(&mut self, view: &State, now: Timestamp) {
        self.looked = now;
        self.names = view.nodes.iter().map(|(id, node)| (*id, node.name.clone())).collect();
        let before = std::mem::replace(&mut self.partitions, view.partitions.clone());
        for Change { key: id, now: partition, .. } in view.partitions.changes_since(&before) {
            let Some(partition) = partition else {
                self.seen.remove(id);
                continue;
            };
            let current = (partition.owner, partition.epoch);
            match self.seen.get_mut(id) {
                Some((owner, epoch, _)) if (*owner, *epoch) == current => {}
                Some(seen) => *seen = (current.0, current.1, now),
                None => drop(self.seen.insert(id.clone(), (current.0, current.1, now))),
            }
        }
    }

    /// Start of the current ownership, or when it was first seen. An ownership not seen yet began after the last check.
    pub(super) fn since(&self, id: &PartitionId, committed: &Partition) -> Timestamp {
        let seen = self.seen.get(id).filter(|(owner, epoch, _)| (*owner, *epoch) == (committed.owner, committed.epoch));
        seen.map_or(self.looked, |(_, _, since)| *since)
    }

    fn name(&self, node: NodeId) -> String {
        self.names.get(&node).map_or_else(|| format!("node {node}"), Name::to_string)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ownership_lasts_since_it_was_seen_first_and_a_new_one_since_it_was_missed() {
        let mut view = causeway_test_support::two_streams::two_streams();
        let mut ownerships = Ownerships::default();
        let id = view.partitions.keys().next().unwrap().clone();
        let since = |ownerships: &Ownerships, view: &State| ownerships.since(&id, &view.partitions[&id]).0;
        for now in [1_000, 2_000, 3_000] {
            ownerships.look(&view, Timestamp(now));
            assert_eq!(since(&ownerships, &view), 1_000);
        }
        let moved = view.partitions.get_mut(&id).unwrap();
        (moved.owner, moved.epoch) = (Some(NodeId(9)), moved.epoch.next());
        assert_eq!(since(&ownerships, &view), 3_000, "it began behind the last look");
        ownerships.look(&view, Timestamp(4_000));
        ownerships.look(&view, Timestamp(5_000));
        assert_eq!(since(&ownerships, &view), 4_000);
    }
}
