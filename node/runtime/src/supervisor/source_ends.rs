//! Asks sources for the ends of queues that nobody reads, so that the lag of their partitions stays true.
//!
//! Nobody reads the source of a paused or faulted partition, or of one whose target is away or slow. A gRPC port lists
//! no queues, so the lag of its streams is unknown meanwhile.

mod idle;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use causeway_core::name::Name;
use causeway_core::network::InstanceRoute;
use causeway_core::partition::Partition;
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::QueueId;
use causeway_replication::clock;
use causeway_replication::gauge::PartitionGauge;
use causeway_replication::rocketmq::queue_of;
use causeway_rocketmq::Client;
use futures::StreamExt as _;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::connections::{ClientPool, Purpose};
use crate::status::StatusBoard;

/// Pause between two rounds.
const INTERVAL: Duration = Duration::from_secs(2);

/// Timeout for all queues of a broker.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Number of brokers asked concurrently, and of queues per broker.
const BROKERS_AT_ONCE: usize = 16;
const QUEUES_AT_ONCE: usize = 64;

/// A broker, by instance, network and name.
type Broker = (Name, Option<Name>, String);

/// A source queue that nobody reads.
#[derive(Clone)]
struct Unread {
    topic: String,
    queue: QueueId,
    gauge: Arc<PartitionGauge>,
    /// Committed next offset.
    copied: Option<i64>,
}

/// Asks until the node stops.
pub async fn keep(view: watch::Receiver<Arc<State>>, instances: Arc<ClientPool>, board: Arc<StatusBoard>) {
    tokio::join!(keep_unread(&view, &instances, &board), idle::keep(&view, &instances, &board));
}

async fn keep_unread(view: &watch::Receiver<Arc<State>>, instances: &Arc<ClientPool>, board: &StatusBoard) {
    loop {
        sleep(INTERVAL).await;
        let latest = Arc::clone(&view.borrow());
        let brokers = futures::stream::iter(unread(&latest, board));
        brokers.for_each_concurrent(BROKERS_AT_ONCE, |(broker, queues)| ask(instances, broker, queues)).await;
    }
}

/// Source queues of this node's partitions that nobody reads.
fn unread(view: &State, board: &StatusBoard) -> BTreeMap<Broker, Vec<Unread>> {
    let mut unread: BTreeMap<Broker, Vec<Unread>> = BTreeMap::new();
    let has_source = |partition: &Partition| !partition.queue.phase.is_over() && !partition.queue.is_replaced();
    for (id, gauge) in board.gauges(PartitionGauge::is_unread) {
        let Some(partition) = view.partitions.get(&id).filter(|partition| has_source(partition)) else { continue };
        let Some(Stream { spec, .. }) = view.stream_by_id(id.stream) else { continue };
        let InstanceRoute { instance, network } = spec.source_route();
        if view.uses_grpc(instance) {
            continue;
        }
        let queue = partition.source(&id).queue_id();
        let broker = (instance.clone(), network.cloned(), queue.broker.clone());
        let copied = partition.checkpoint.as_ref().map(|checkpoint| checkpoint.source_next);
        unread.entry(broker).or_default().push(Unread { topic: spec.source.topic.clone(), queue, gauge, copied });
    }
    // Unknown lags first, so that every queue gets its turn where a round is too short for all.
    for queues in unread.values_mut() {
        queues.sort_by_cached_key(|queue| queue.gauge.figures().lag_messages().is_some());
    }
    unread
}

async fn ask(instances: &Arc<ClientPool>, (instance, network, _): Broker, queues: Vec<Unread>) {
    let route = InstanceRoute { instance: &instance, network: network.as_ref() };
    let asking = async {
        // A partition or the search for new queues reports the reason if this fails.
        if let Ok(client) = instances.connect(route, Purpose::Lookup).await {
            let queues = futures::stream::iter(queues.clone());
            queues.for_each_concurrent(QUEUES_AT_ONCE, |unread| ask_end(&client, unread)).await;
        }
    };
    let _in_time = timeout(TIMEOUT, asking).await;
    for unread in queues.iter().filter(|unread| unread.gauge.is_unread()) {
        unread.gauge.source_lost();
    }
}

async fn ask_end(client: &Client, Unread { topic, queue, gauge, copied }: Unread) {
    let asked_at = clock::now();
    if let Ok(end) = client.maximum_offset(&queue_of(&topic, &queue)).await {
        gauge.set_source_end(end, copied, asked_at);
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::Timestamp;
    use causeway_core::run_state::RunState;
    use causeway_test_support::two_streams::two_streams;
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_what_nobody_reads_is_asked_for_and_a_backlog_at_a_paused_partition_is_seen() {
        let (view, board) = (two_streams(), StatusBoard::default());
        let ids: Vec<_> = view.partitions.keys().cloned().collect();
        let gauges: Vec<_> =
            ids.iter().map(|id| board.partition(id, view.partitions[id].epoch, Timestamp(0))).collect();
        for gauge in &gauges {
            gauge.set_condition(RunState::Paused, None, None, Timestamp(0));
            gauge.set_source(10, 10);
            gauge.set_durable(10, None);
            gauge.source_answered();
        }
        let asked = || unread(&view, &board).values().map(Vec::len).sum::<usize>();
        assert_eq!(asked(), 0, "read a moment ago");
        advance(Duration::from_secs(12)).await;
        gauges[0].source_answered();
        assert_eq!(asked(), gauges.len() - 1);
        let lag = || gauges[1].figures().lag_messages();
        assert_eq!(lag(), None, "unknown, not zero");
        gauges[1].set_source_end(2_010, Some(10), Timestamp(5));
        assert_eq!((lag(), gauges[1].figures().caught_up_at), (Some(2_000), None));
        gauges[1].set_source_end(10, Some(10), Timestamp(7));
        assert_eq!((lag(), gauges[1].figures().caught_up_at), (Some(0), Some(Timestamp(7))));
        assert_eq!(gauges[1].caught_up_at(), None, "no run saw it");
        gauges[1].source_lost();
        advance(Duration::from_millis(1)).await;
        assert_eq!(lag(), None);
    }
}
