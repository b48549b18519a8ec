//! Writes the offsets of a group at the target, unless something has changed since they were compared.

use causeway_core::state::State;
use causeway_runtime::proposer::Proposer;

use super::Visitor;
use crate::offsets::groups::{Ends, TargetOffsets, TopicQueue};
use crate::offsets::write::{Proof, write_offsets};

impl<P: Proposer + Sync> Visitor<'_, P> {
    /// Reason why the offsets of a group must not be written now.
    pub(super) async fn obstacle(&self, ends: &Ends, group: &str) -> Option<String> {
        let target = self.way.1;
        match ends.is_consumed_at_target(group).await {
            Ok(false) => None,
            Ok(true) => Some(format!("its consumers are connected to {target}")),
            Err(error) => Some(format!("cannot list its consumers at {target}: {error}")),
        }
    }

    /// Writes offsets of a group. Returns the written offsets, and an error.
    pub(super) async fn write(
        &self,
        ends: &Ends,
        group: &str,
        due: Vec<(TargetOffsets, i64)>,
    ) -> (Vec<(TopicQueue, i64)>, Option<String>) {
        let now = self.keeping.proposer.view();
        let may = || self.keeping.lease.is_valid_now();
        let due = due.into_iter().filter(|(standing, _)| self.is_kept_still(&now, standing));
        let due = due.map(|(standing, offset)| (standing.place, offset)).collect();
        write_offsets(&ends.target, &ends.target_names.full(group), due, Proof::NextLook, may).await
    }

    /// True if the copies of all partitions are still the ones that the comparison started with.
    fn is_kept_still(&self, now: &State, standing: &TargetOffsets) -> bool {
        let place = |view: &State, id| {
            let partition = view.partitions.get(id)?;
            Some((partition.epoch, partition.target_incarnation, partition.rewinds, partition.fault.is_some()))
        };
        standing.consumed.iter().all(|(id, _)| place(now, id) == place(self.view, id))
    }
}
