//! Sums over all partitions, kept up to date by differences.

use std::collections::BTreeMap;

use crate::ids::NodeId;
use crate::partition::{Partition, PartitionId};
use crate::shared_map::SharedMap;
use crate::state::State;

#[derive(Debug, Default)]
pub struct Ownerships {
    seen: SharedMap<PartitionId, Partition>,
    /// Number of partitions of each node that has any.
    pub owners: BTreeMap<NodeId, usize>,
    /// Sum of all epochs, which increases with every new ownership.
    pub epochs: u64,
    pub moving: usize,
}

impl Ownerships {
    pub fn follow(&mut self, view: &State) {
        let before = std::mem::replace(&mut self.seen, view.partitions.clone());
        for change in view.partitions.changes_since(&before) {
            if let Some(was) = change.before {
                self.epochs = self.epochs.wrapping_sub(was.epoch.0);
                self.moving -= usize::from(was.moving_to.is_some());
                was.owner.into_iter().for_each(|owner| *self.owners.entry(owner).or_default() -= 1);
            }
            if let Some(is) = change.now {
                self.epochs = self.epochs.wrapping_add(is.epoch.0);
                self.moving += usize::from(is.moving_to.is_some());
                is.owner.into_iter().for_each(|owner| *self.owners.entry(owner).or_default() += 1);
            }
        }
        self.owners.retain(|_, partitions| *partitions > 0);
    }
}
