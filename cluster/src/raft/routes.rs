//! Updates the stored copy of partition owners. It is only for inspection, so it needs no barrier, and may lag.

use std::collections::BTreeSet;

use causeway_core::partition::{Partition, PartitionId};
use causeway_core::shared_map::SharedMap;
use causeway_storage::Error;
use causeway_storage::routing::Route;

use crate::raft::disk::Disk;

/// Number of routes that one tick stores. More would delay heartbeats.
const AT_ONCE: usize = 200;

#[derive(Default)]
pub(super) struct StoredRoutes {
    /// None before this process has stored any.
    seen: Option<SharedMap<PartitionId, Partition>>,
    /// Partitions whose stored routes differ from `seen`.
    outdated: BTreeSet<PartitionId>,
}

impl StoredRoutes {
    pub(super) fn follow(
        &mut self,
        disk: &mut impl Disk,
        now: &SharedMap<PartitionId, Partition>,
    ) -> Result<(), Error> {
        let Some(before) = self.seen.replace(now.clone()) else {
            return disk.replace_routes(&Vec::from_iter(now.iter().map(route)));
        };
        let is_same = |(was, is): (&Partition, &Partition)| {
            (was.owner, was.epoch, &was.target) == (is.owner, is.epoch, &is.target)
        };
        let moved = now.changes_since(&before).filter(|change| !change.before.zip(change.now).is_some_and(is_same));
        self.outdated.extend(moved.map(|change| change.key.clone()));
        Ok(())
    }

    pub(super) fn store_some(&mut self, disk: &mut impl Disk) -> Result<(), Error> {
        let Some(seen) = self.seen.as_ref().filter(|_| !self.outdated.is_empty()) else { return Ok(()) };
        let (mut routes, mut gone) = (Vec::new(), Vec::new());
        for id in std::iter::from_fn(|| self.outdated.pop_first()).take(AT_ONCE) {
            match seen.get_key_value(&id) {
                Some(partition) => routes.push(route(partition)),
                None => gone.push(id),
            }
        }
        disk.update_routes(&routes, &gone)
    }
}

fn route((id, partition): (&PartitionId, &Partition)) -> Route {
    Route { partition: id.clone(), target: partition.target.clone(), owner: partition.owner, epoch: partition.epoch }
}
