//! Sets back offsets that are past the end of their source queue.
//!
//! A stopped group keeps its offset when a queue begins again. Once the queue has grown, the group seems to have
//! consumed the new messages. After a switchover these are copies, and it would skip their originals.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_core::partition::PartitionId;
use causeway_core::state::State;
use causeway_replication::clock;
use causeway_runtime::proposer::Proposer;
use tokio::time::Instant;

use super::Visitor;
use crate::offsets::groups::Comparison;
use crate::offsets::leftovers::{Loss, try_clamp};

/// Time for which consumers of a busy queue may be ahead of the partition that copies it.
const LEAD: Duration = Duration::from_secs(2);

/// The highest offset of a group that each partition has yet to reach, and since when.
pub(super) type Unreached = BTreeMap<PartitionId, (i64, Instant)>;

impl<P: Proposer + Sync> Visitor<'_, P> {
    /// Asks the brokers only about topics in which a partition has caught up, and has not reached a group.
    pub(super) async fn clamp_past_end(&self, comparison: &Comparison, unreached: &mut Unreached) {
        for (id, offset) in &comparison.past_checkpoints {
            if unreached.get(id).is_none_or(|(known, _)| known < offset) {
                unreached.insert(id.clone(), (*offset, Instant::now()));
            }
        }
        unreached.retain(|id, (offset, _)| {
            let partition = self.view.partitions.get(id).filter(|partition| partition.fault.is_none());
            partition.and_then(|partition| partition.checkpoint.as_ref()).is_some_and(|done| done.source_next < *offset)
        });
        let now = self.keeping.proposer.view();
        let due = unreached.extract_if(.., |id, (offset, since)| {
            if end_of_copies(&now, id) >= Some(*offset) {
                return false;
            }
            // Another node copies it, into a shared queue.
            let Some(gauge) = self.keeping.status.gauge(id) else { return since.elapsed() >= LEAD };
            let figures = gauge.figures();
            figures.lag_messages() == Some(0)
                && figures.source_maximum < Some(*offset)
                && (since.elapsed() >= LEAD || !gauge.has_recent_copy(LEAD, clock::now()))
        });
        let streams = due.filter_map(|(id, _)| self.view.stream_by_id(id.stream));
        let topics = BTreeSet::from_iter(streams.map(|stream| stream.spec.source.topic.clone()));
        try_clamp(&self.keeping.instances, self.link, self.way.0, topics, Loss::PastEnd).await;
    }
}

/// End of the copies that the opposite direction has written into a partition's source queue. The partition passes them
/// late, above all while it is dormant. After a restart, they may be those of an earlier queue.
fn end_of_copies(view: &State, id: &PartitionId) -> Option<i64> {
    let queue = view.partitions.get(id).filter(|partition| !partition.is_restarted())?.source(id).queue_id();
    let writers = view.partitions_of(view.opposite_of(view.stream_by_id(id.stream)?)?.id).map(|(_, writer)| writer);
    let writers = writers.filter(|writer| writer.target == queue && !writer.queue.phase.is_over());
    writers
        .filter(|writer| writer.fault.is_none())
        .filter_map(|writer| Some(writer.checkpoint.as_ref()?.target_next))
        .max()
}
