//! Continuous verification: each node compares source messages with their copies, for the partitions that it owns.
//!
//! Partitions take turns, a few messages at a time, and [`keep`] has a budget for the whole node, so that the load is
//! negligible. Verification only reads, and skips partitions that lag, are blocked or have a fault.
//! [`VerificationCursor`] stores the position in each partition, and reports a difference only after a second check
//! confirms it. [`pair`] prepares a comparison, also for those that operators request.

pub mod pair;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use causeway_core::delivery::Guarantee;
use causeway_core::ids::{NodeId, Timestamp};
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::run_state::RunState;
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_replication::lease::Lease;
use causeway_replication::request_error::RequestError;
use causeway_replication::verify::cursor::{CheckResult, VerificationCursor};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::connections::ClientPool;
use crate::status::StatusBoard;
use crate::verification::pair::Pair;

/// Minimum time between two checks of a partition.
const ROUND: Duration = Duration::from_secs(5);

/// Pause after a check without new messages, if an instance is hosted and may bill its requests.
const HOSTED_REST: Duration = Duration::from_secs(120);

/// Target for the time in which all partitions are checked once, if the budget allows it, in seconds.
const WANTED_ROUND: u32 = 60;

/// Timeout of one check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(20);

/// Minimum and maximum number of messages per check.
const FEWEST: i64 = 32;
const MOST: i64 = 1_000;

/// Cost of a check without new messages, in messages.
const LEAST_COST: u64 = 4;

/// Dependencies of [`keep`].
pub struct Keeping {
    /// Committed state.
    pub view: watch::Receiver<Arc<State>>,
    /// This node.
    pub me: NodeId,
    /// Proves that this node still owns its partitions.
    pub lease: Lease,
    pub instances: Arc<ClientPool>,
    /// Receives the results for display.
    pub board: Arc<StatusBoard>,
    /// Budget in messages per second, for both ends and all partitions. At least 1.
    pub messages_per_second: u32,
}

/// Verifies copies until the node stops.
pub async fn keep(keeping: Keeping) {
    let mut cursors: BTreeMap<PartitionId, VerificationCursor> = BTreeMap::new();
    let mut resting_until = BTreeMap::new();
    loop {
        let round = Instant::now() + ROUND;
        let mut due = keeping.due();
        resting_until.retain(|_, until| Instant::now() < *until);
        due.retain(|id| !resting_until.contains_key(id));
        cursors.retain(|id, _| keeping.owns(id));
        let most = share(keeping.messages_per_second, due.len());
        for id in due {
            let cursor = cursors.entry(id.clone()).or_default();
            let read = match timeout(CHECK_TIMEOUT, keeping.look(&id, cursor, most)).await {
                Ok(Ok(read)) => read,
                Ok(Err(failure)) => {
                    tracing::debug!(partition = %id, %failure, "copies could not be compared");
                    0
                }
                Err(_) => 0,
            };
            if read == 0 && keeping.is_hosted(&id) {
                resting_until.insert(id, Instant::now() + HOSTED_REST);
            }
            sleep(pause(read, keeping.messages_per_second)).await;
        }
        sleep_until(round).await;
    }
}

/// Number of messages per check when this many partitions take turns. Each message is read at both ends.
fn share(messages_per_second: u32, partitions: usize) -> i64 {
    let round = i64::from(messages_per_second).saturating_mul(i64::from(WANTED_ROUND));
    let partitions = i64::try_from(partitions).unwrap_or(i64::MAX).saturating_mul(2).max(1);
    round.checked_div(partitions).unwrap_or(0).clamp(FEWEST, MOST)
}

/// Pause after reading this many messages.
fn pause(read: u64, messages_per_second: u32) -> Duration {
    let thousandths = read.max(LEAST_COST).saturating_mul(1_000);
    Duration::from_millis(thousandths.checked_div(messages_per_second.into()).unwrap_or(0))
}

impl Keeping {
    fn latest(&self) -> Arc<State> {
        Arc::clone(&self.view.borrow())
    }

    fn owns(&self, id: &PartitionId) -> bool {
        self.latest().partitions.get(id).is_some_and(|partition| partition.owner == Some(self.me))
    }

    fn is_hosted(&self, id: &PartitionId) -> bool {
        let view = self.latest();
        view.stream_by_id(id.stream).is_some_and(|stream| stream.spec.instances().any(|at| view.hosted(at).is_some()))
    }

    fn due(&self) -> Vec<PartitionId> {
        let view = self.latest();
        let due = view.partitions.iter().filter(|(id, partition)| self.is_steady(&view, id, partition));
        due.map(|(id, _)| id.clone()).collect()
    }

    /// True if this node owns the partition and copies it without problems. Copying takes precedence over verification.
    fn is_steady(&self, view: &State, id: &PartitionId, partition: &Partition) -> bool {
        partition.owner == Some(self.me)
            && partition.moving_to.is_none()
            && partition.fault.is_none()
            && !partition.queue.phase.is_over()
            && self.lease.is_valid_now()
            && view.stream_by_id(id.stream).is_some_and(|stream| {
                let shows_queues = stream.spec.delivery.guarantee == Guarantee::EffectivelyOnce;
                stream.desired == DesiredState::Running && shows_queues
            })
            && self.board.gauge(id).is_some_and(|gauge| gauge.condition().state == RunState::Running)
    }

    /// Compares the next messages of a partition. Returns the number of messages read.
    async fn look(&self, id: &PartitionId, cursor: &mut VerificationCursor, most: i64) -> Result<u64, RequestError> {
        let view = self.latest();
        let is_steady = |view: &State| view.partitions.get(id).is_some_and(|found| self.is_steady(view, id, found));
        if !is_steady(&view) {
            return Ok(0);
        }
        let Some(pair) = Pair::connect(&self.instances, &view, id).await? else { return Ok(0) };
        let CheckResult { read, found } = cursor.look((&pair.digests, &pair.target), &pair.subject(), most).await?;
        let now = self.latest();
        let epoch = |view: &State| view.partitions.get(id).map(|partition| partition.epoch);
        // A change in the meantime may have caused the difference.
        let Some(found) = found.filter(|_| is_steady(&now) && epoch(&now) == epoch(&view)) else { return Ok(read) };
        if let Some(gauge) = self.board.gauge(id) {
            gauge.verified().add(found.findings.compared, found.newest.map(Timestamp), found.findings.each());
            gauge.changes.note_counters();
        }
        if found.findings.count() > 0 {
            let (stream, epoch) = (view.stream_name_of(id).map(ToString::to_string), epoch(&view).unwrap_or_default());
            for (kind, offsets) in found.findings.differences().into_iter().filter(|(_, offsets)| !offsets.is_empty()) {
                let (stream, kind, count) = (stream.as_deref().unwrap_or_default(), kind.word(), offsets.len());
                let first = offsets.first().copied().unwrap_or_default();
                tracing::error!(%stream, partition = %id, %epoch, kind, count, first, "copies differ from their source");
            }
        }
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_budget_is_shared_by_all_partitions() {
        assert_eq!([1, 8, 100, 5_000].map(|partitions| share(100, partitions)), [1_000, 375, 32, 32]);
        assert_eq!([share(1, 1), share(1, 0)], [32, 60]);
        assert_eq!(pause(750, 100), Duration::from_millis(7_500));
        assert_eq!(pause(0, 100), Duration::from_millis(40), "a look that finds nothing new has its price");
    }
}
