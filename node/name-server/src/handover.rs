//! Keeps the order of a producer that moves from one instance to the other without a pause of the whole link.
//!
//! The producer first gets a route without writable queues. It gets the new one when everything that the old instance
//! held after that is copied, so that its next message is stored behind the copy of its last one.

use std::collections::BTreeMap;
use std::time::Duration;

use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::state::State;
use causeway_replication::rocketmq::queue_of;
use futures::{StreamExt as _, TryStreamExt as _};
use tokio::time::Instant;

use crate::instances::{Failure, Instances};

/// Time in which sends that were in flight reach the old instance.
const IN_FLIGHT: Duration = Duration::from_millis(300);

/// Maximum time that a producer waits for its copies.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// Number of queues whose ends are read concurrently.
const CONCURRENCY: usize = 8;

#[derive(Debug)]
pub(crate) struct Handover {
    from: Name,
    /// Time at which the producer lost its writable queues.
    closed: Instant,
    /// Time of its next request.
    waits_since: Option<Instant>,
    ends: Option<BTreeMap<PartitionId, i64>>,
}

impl Handover {
    pub(crate) fn begin(from: Name) -> Self {
        Self { from, closed: Instant::now(), waits_since: None, ends: None }
    }

    /// True once the producer may send to the other instance.
    pub(crate) async fn is_done(&mut self, instances: &impl Instances, view: &State, link: &Link, topic: &str) -> bool {
        let waited = self.waits_since.get_or_insert_with(Instant::now).elapsed();
        if self.ends.is_none() && self.closed.elapsed() >= IN_FLIGHT {
            self.ends = ends(instances, view, link, (&self.from, topic)).await.ok();
        }
        let is_copied = |(id, end): (&PartitionId, &i64)| {
            let copied = |partition: &Partition| {
                partition.checkpoint.as_ref().is_some_and(|checkpoint| checkpoint.source_next >= *end)
            };
            view.partitions.get(id).is_none_or(copied)
        };
        if self.ends.as_ref().is_some_and(|ends| ends.iter().all(is_copied)) {
            return true;
        }
        if waited >= TIMEOUT {
            tracing::warn!(
                link = %link.spec.name, topic, from = %self.from,
                "a producer moves before its last messages are copied: they will arrive out of order"
            );
        }
        waited >= TIMEOUT
    }
}

async fn ends(
    instances: &impl Instances,
    view: &State,
    link: &Link,
    (from, topic): (&Name, &str),
) -> Result<BTreeMap<PartitionId, i64>, Failure> {
    let streams = view.selected_streams_from(link, from).filter(|stream| stream.spec.source.topic == topic);
    let partitions = streams.flat_map(|stream| view.partitions_of(stream.id));
    let partitions = partitions.filter(|(_, partition)| !partition.queue.phase.is_over());
    let ends = futures::stream::iter(partitions).map(|(id, partition)| async move {
        let queue = queue_of(topic, &partition.source(id).queue_id());
        Ok((id.clone(), instances.end(from, queue).await?))
    });
    ends.buffer_unordered(CONCURRENCY).try_collect().await
}
