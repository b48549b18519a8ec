//! Holds back offsets whose source queue may not be the one that was copied.
//!
//! A partition needs some time to notice that its queue was emptied or created again. Offsets in the new queue would
//! meanwhile move groups over the copies of the old one, which only the target still has.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_core::partition::PartitionId;
use causeway_replication::rocketmq::{SourceQueue, queue_of};
use causeway_replication::{check_source, clock};
use causeway_runtime::proposer::Proposer;
use futures::StreamExt as _;
use tokio::time::sleep;

use super::{TURN, Visitor};
use crate::offsets::groups::{Ends, TargetOffsets};

/// Time for which a copied message vouches for its queue. Apache's consumers commit every five seconds, so groups that
/// keep up cost no request.
const VOUCHES_FOR: Duration = Duration::from_secs(6);

/// Reads at a time. The source is often far away.
const CONCURRENCY: usize = 64;

impl<P: Proposer + Sync> Visitor<'_, P> {
    /// Removes those offsets from `due`, and returns their groups with the reason. Queues that cannot be checked in one
    /// turn wait for the next comparison.
    pub(super) async fn hold_back_unverified(
        &self,
        ends: &Ends,
        due: &mut BTreeMap<&str, Vec<(TargetOffsets, i64)>>,
    ) -> Vec<(String, String)> {
        let ids = due.values().flatten().flat_map(|(standing, _)| to_check(standing));
        let checks = futures::stream::iter(BTreeSet::from_iter(ids.cloned())).map(|id| async move {
            let failure = self.source_failure(ends, &id).await;
            (id, failure)
        });
        let checked: BTreeMap<_, _> = checks.buffer_unordered(CONCURRENCY).take_until(sleep(TURN)).collect().await;
        let mut failures = Vec::new();
        for (group, due) in due {
            due.retain(|(standing, _)| {
                to_check(standing).all(|id| {
                    failures.extend(checked.get(id).cloned().flatten().map(|why| ((*group).to_owned(), why)));
                    checked.get(id) == Some(&None)
                })
            });
        }
        failures
    }

    async fn source_failure(&self, ends: &Ends, id: &PartitionId) -> Option<String> {
        if self.keeping.status.gauge(id).is_some_and(|gauge| gauge.has_recent_copy(VOUCHES_FOR, clock::now())) {
            return None;
        }
        let partition = self.view.partitions.get(id).filter(|partition| !partition.queue.phase.is_over())?;
        let topic = &self.view.stream_by_id(id.stream)?.spec.source.topic;
        let queue = SourceQueue::new(ends.source.clone(), queue_of(topic, &partition.source(id).queue_id()));
        match Box::pin(check_source(&queue, partition.checkpoint.as_ref()?)).await {
            Ok(fault) => fault.map(|_| format!("{} has lost messages of {topic}", self.way.0)),
            Err(failure) => Some(failure.why),
        }
    }
}

/// The first offset of a group replaces none, so a new link does not read all its queues once more.
fn to_check(standing: &TargetOffsets) -> impl Iterator<Item = &PartitionId> {
    standing.consumed.iter().map(|(id, _)| id).filter(|_| standing.found.is_some())
}
