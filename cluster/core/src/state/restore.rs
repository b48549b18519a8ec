//! Prepares the state of a cluster that is restored from a backup, or from a single remaining node.
//!
//! The old cluster may have continued after the backup. The ids, versions and epochs that it has assigned since are
//! missing in the backup, but occur in provenance at targets and on other nodes. Therefore all new ones are far higher.

use std::sync::Arc;

use super::State;
use crate::ids::{Epoch, NodeId, Timestamp};

/// Increment of the log index, from which ids of streams and versions derive. Far more than the entries that a cluster
/// commits between two backups: 1,000 entries a second reach it after two years.
pub const INDEX_JUMP: u64 = 1 << 36;

/// Number of different values of `beginning` in [`State::reset_for_restore`]. Versions are numbers in JSON, which many
/// programs read exactly only up to 2^53. Even eight restores in a row stay below that.
pub const BEGINNINGS: u16 = 1 << 14;

/// An epoch is an era times this, plus a counter that never gets as high. Each restore starts a later era.
const ERA_LENGTH: u64 = 1 << 32;

/// Room for ownership changes between the epochs of two restores in the same era.
const EPOCH_JUMP: u64 = 1 << 17;

/// Era of a restore at the start of 2026. Earlier builds drew lower ones at random.
const FIRST_ERA: (Timestamp, u64) = (Timestamp(1_767_225_600_000), 1 << 17);

/// Time after which a restore gets the next era, in milliseconds. Epochs then stay below 2^53 until 2063.
const ERA_MILLISECONDS: u64 = 600_000;

/// Increment of node ids.
const NODE_JUMP: u64 = 1_000;

impl Epoch {
    /// Returns true if this epoch was assigned by a cluster that was restored later than the one of `other`.
    #[must_use]
    pub fn is_of_later_cluster(self, other: Self) -> bool {
        self.0 / ERA_LENGTH > other.0 / ERA_LENGTH
    }
}

impl State {
    /// Removes all nodes and join tokens, and returns the id of the restored cluster's only node. Its log must start at
    /// least [`INDEX_JUMP`] above the index of the state. Partitions keep their former owners until they are assigned
    /// to the new node, so that it recovers what these left in flight.
    ///
    /// `beginning` distinguishes several restores from the same state: the increments grow with it. Epochs grow with
    /// the time as well, so that the latest restore has the highest ones, whichever backup it starts from.
    pub fn reset_for_restore(&mut self, beginning: u16, now: Timestamp) -> NodeId {
        let times = u64::from(beginning).saturating_add(1);
        let elapsed = u64::try_from(now.0.saturating_sub(FIRST_ERA.0.0)).unwrap_or(0);
        let era = FIRST_ERA.1.saturating_add(elapsed / ERA_MILLISECONDS);
        self.nodes.clear();
        self.join_tokens.clear();
        // The node may not have that key. It encrypts with its own one, and can still decrypt with those that it has.
        self.sealing_key = None;
        for partition in self.partitions.values_mut() {
            partition.moving_to = None;
            // The old cluster may have written later ones since, which would look as if consumers had.
            partition.group_offsets = Arc::default();
            let era = era.max((partition.epoch.0 / ERA_LENGTH).saturating_add(1));
            partition.epoch = Epoch(era.saturating_mul(ERA_LENGTH).saturating_add(EPOCH_JUMP.saturating_mul(times)));
        }
        self.links.values_mut().for_each(|link| link.extensions.written_before_refill.clear());
        self.highest_node = NodeId(self.highest_node.0.saturating_add(NODE_JUMP.saturating_mul(times)));
        self.highest_node
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_stay_exact_in_json_after_several_restores() {
        let largest = INDEX_JUMP * u64::from(BEGINNINGS);
        assert!(largest * 8 <= 1 << 53, "{largest}");
    }
}
