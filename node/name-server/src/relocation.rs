//! Moves a Java push consumer after the producers, when it has not seen a pause of the link.
//!
//! A rebalance reads the queues of a topic, and then fetches the route if the last one named no broker. So a route
//! without brokers makes the consumer drop its old queues and fetch the new ones, without starting them. Its retry
//! topic has no brokers either, so the same thread asks for that before it starts them. That request waits until the
//! consumer's offsets are translated. A consumer that leaves this sequence only repeats messages. See ADR 32.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_core::name::Name;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::state::State;
use causeway_core::topic::QueueId;
use causeway_replication::recover::offset_map::{Advance, OffsetMap, Reach};
use causeway_replication::rocketmq::{TargetQueue, queue_of};
use causeway_runtime::connections::Purpose;
use tokio::time::{Instant, timeout};

use crate::node::Node;

/// Ends just before the consumer's next request. By then every producer has asked, and has left the old instance.
pub(crate) const WAIT: Duration = Duration::from_secs(25);

/// Time after a poll by which the client's heartbeat has begun. A consumer that starts queues during a heartbeat does
/// not announce its new subscription, and brokers refuse its pulls for 30 seconds.
pub(crate) const HEARTBEAT: Duration = Duration::from_millis(1_200);

/// Age at which an unfinished move no longer affects the routes of retries.
const EXPIRY: Duration = Duration::from_secs(100);

/// Maximum wait for a checkpoint that covers the last consumed copy.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The consumer reads the old instance, which gets all copies.
    Waiting,
    /// It has had a route without brokers since this time.
    Dropping(Instant),
    /// It has the new route, and commits its old queues.
    Committing,
}

/// The move of one client in one topic.
#[derive(Debug)]
pub(crate) struct Relocation {
    pub(crate) stage: Stage,
    pub(crate) began: Instant,
    pub(crate) link: Name,
    pub(crate) from: Name,
    /// The client's queues at the old instance, by group.
    pub(crate) queues: BTreeMap<String, BTreeSet<QueueId>>,
}

impl Relocation {
    /// True while the new route has to wait. The consumer still reads its old queues.
    pub(crate) fn awaits_heartbeat(&self) -> bool {
        matches!(self.stage, Stage::Dropping(since) if since.elapsed() < HEARTBEAT)
    }

    /// True from the round of requests in which the consumer is told to drop its queues, until it does.
    pub(crate) fn is_imminent(&self) -> bool {
        self.stage != Stage::Committing && (WAIT..EXPIRY).contains(&self.began.elapsed())
    }
}

/// The offset of a group in a queue that its consumer has left.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Position<'a> {
    pub(crate) link: &'a Name,
    pub(crate) from: &'a Name,
    pub(crate) topic: &'a str,
    pub(crate) group: &'a str,
    pub(crate) queue: &'a QueueId,
}

impl<'a> Position<'a> {
    /// The sound partition that copies a queue of the topic.
    fn copier(&self, view: &'a State, at: &'a Name, queue: &QueueId) -> Option<(&'a PartitionId, &'a Partition)> {
        let stream = view.streams_from(self.link, at).find(|stream| stream.spec.source.topic == self.topic)?;
        let is_it = |id, partition: &Partition| partition.fault.is_none() && partition.source(id).queue_id() == *queue;
        view.partitions_of(stream.id).find(|(id, partition)| is_it(id, partition))
    }

    /// Advances the group at the other instance, only over messages that it has consumed. `None` after a failure.
    pub(crate) async fn translate(self, node: &Node) -> Option<()> {
        let view = node.view.borrow().clone();
        let (cluster, to) = (view.cluster?, view.links.get(self.link)?.other_instance(self.from));
        let (id, forth) = self.copier(&view, self.from, self.queue)?;
        let open = async |instance, queue| {
            let client = node.instances.connect(instance, Purpose::Lookup).await.ok()?;
            let queue = queue_of(self.topic, queue);
            let offset = client.group_offset(&queue, self.group).await.ok()??;
            Some((TargetQueue { client, queue }, offset))
        };
        let (old, new) = tokio::join!(open(self.from, self.queue), open(to, &forth.target));
        let ((old, consumed), (new, found)) = (old?, new?);
        // Messages of the new instance whose copies the group has consumed.
        let mut passed = 0..0;
        if let Some((id, _)) = self.copier(&view, to, &forth.target).filter(|(_, back)| back.target == *self.queue) {
            let copied = |view: &State| Some(view.partitions.get(id)?.checkpoint.as_ref()?.target_next);
            let mut views = node.view.clone();
            _ = timeout(CHECKPOINT_TIMEOUT, views.wait_for(|view| copied(view) >= Some(consumed))).await;
            let back = views.borrow().partitions.get(id)?.clone();
            let end =
                OffsetMap::of_link(cluster, id, &back).passed(&old, back.checkpoint.as_ref()?, consumed).await.ok()?;
            passed = back.activations.first().map_or(end, |first| first.from)..end;
        }
        let (copies, end) = (OffsetMap::of_link(cluster, id, forth), new.client.maximum_offset(&new.queue).await.ok()?);
        // Messages that both instances had before the link are no copies of it, and may count as passed.
        let common = view.partitions_of(id.stream).flat_map(|(other, partition)| {
            let spans = partition.overlap().into_iter().flat_map(|overlap| &overlap.spans);
            spans
                .filter(|span| span.queue == forth.target)
                .filter_map(move |span| span.limit(if other == id { consumed } else { 0 }, Some(found)))
        });
        let end = common.fold(end, i64::min);
        let mut from = found;
        while node.lease.is_valid_now() {
            let reach = Reach { from, to: end, clear: from, row: 0..0, passed: &passed };
            let (Advance::To(next) | Advance::Others(next)) =
                OffsetMap::advance(&[(&copies, consumed)], &new, reach).await.ok()?;
            if next <= from {
                return Some(());
            }
            new.client.write_group_offset(&new.queue, self.group, next).await.ok()?;
            from = next;
        }
        None
    }
}
