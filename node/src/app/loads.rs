//! Reports the load of this node's partitions to the leader, which then balances bytes instead of partitions.

use std::sync::Arc;
use std::time::Duration;

use causeway_cluster::Group;
use causeway_core::partition::PartitionId;
use causeway_runtime::status::StatusBoard;
use causeway_runtime::telemetry::RateHistory;
use tokio::time::MissedTickBehavior;

/// Interval between reports.
const INTERVAL: Duration = Duration::from_secs(5);

/// Minimum rate of a reported partition. The leader counts every partition as a small load anyway.
const LEAST_BYTES_PER_SECOND: f64 = 4096.0;

/// Maximum number of partitions in a report, busiest first. Limits its size to a few hundred KiB.
const MAXIMUM_PARTITIONS: usize = 4_096;

/// Reports until dropped. A lost report is replaced by the next one.
pub(super) async fn report(cluster: Group, board: Arc<StatusBoard>, rates: Arc<RateHistory>) {
    let mut ticks = tokio::time::interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let busy = rates.busy_partitions(LEAST_BYTES_PER_SECOND).into_iter();
        let loads = busiest(busy.filter(|(id, _)| board.gauge(id).is_some_and(|gauge| gauge.figures().runs)));
        if let Err(error) = cluster.report_loads(loads).await {
            tracing::debug!(%error, "loads were not reported");
        }
    }
}

fn busiest(rates: impl Iterator<Item = (PartitionId, f64)>) -> Vec<(PartitionId, u64)> {
    let busy = rates.filter(|(_, bytes)| *bytes >= LEAST_BYTES_PER_SECOND);
    let mut loads: Vec<_> = busy.map(|(id, bytes)| (id, whole(bytes))).collect();
    loads.sort_by(|(left_id, left), (right_id, right)| right.cmp(left).then_with(|| left_id.cmp(right_id)));
    loads.truncate(MAXIMUM_PARTITIONS);
    loads
}

/// Truncates a rate to an integer.
#[expect(clippy::as_conversions, clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it saturates")]
fn whole(bytes: f64) -> u64 {
    bytes as u64
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::StreamId;
    use causeway_core::topic::QueueId;

    use super::*;

    fn partition(queue: u32) -> PartitionId {
        PartitionId { stream: StreamId(1), source: QueueId { broker: "a".to_owned(), queue }.into() }
    }

    #[test]
    fn the_busiest_are_reported_first_and_the_quiet_ones_not_at_all() {
        let rates = [(1, 5_000.7), (2, 100.0), (3, 9_000.0)];
        let reported = busiest(rates.into_iter().map(|(queue, bytes)| (partition(queue), bytes)));
        assert_eq!(reported, [(partition(3), 9_000), (partition(1), 5_000)]);
        let many = (0..5_000).map(|queue| (partition(queue), f64::from(queue) + 4_096.0));
        let reported = busiest(many);
        assert_eq!(reported.len(), MAXIMUM_PARTITIONS);
        assert_eq!(reported[0].1, 9_095);
    }
}
