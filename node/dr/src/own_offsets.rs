//! Translates offsets that a consumer keeps itself, as Flink's connector does. Changes nothing.
//!
//! A queue of the other instance holds copies, and after a move also messages that were produced there. The result is
//! before the first unconsumed message of both kinds. Copies name their originals, so a lost instance is not needed.

use std::time::Duration;

use causeway_api::own_offsets::{QueueOffset, TranslatedOffset, TranslatedOffsets};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::ClusterId;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::{Endpoint, QueueId};
use causeway_replication::recover::offset_map::{Advance, OffsetMap, Reach};
use causeway_replication::request_error::RequestError;
use causeway_replication::rocketmq::{TargetQueue, queue_of};
use causeway_rocketmq::Client;
use causeway_runtime::connections::Purpose;
use futures::StreamExt as _;
use tokio::time::Instant;

use crate::context::Context;
use crate::links::CONCURRENCY;
use crate::links::liveness::{REQUEST_TIMEOUT, answering_brokers, in_time};

/// Timeout of all translations together.
const TIMEOUT: Duration = Duration::from_secs(40);

type Copier<'a> = (&'a PartitionId, &'a Partition);

struct Translation<'a> {
    view: &'a State,
    link: &'a Link,
    cluster: ClusterId,
    from: &'a Name,
    /// None if that instance does not answer.
    old: Option<Client>,
    new: Client,
}

/// Translates offsets of `from`, which is an instance of the link.
///
/// # Errors
/// [`RequestError`] if the other instance cannot be used.
pub async fn translate(
    context: &Context,
    view: &State,
    link: &Link,
    (from, offsets): (&Name, Vec<QueueOffset>),
) -> Result<TranslatedOffsets, RequestError> {
    let (to, deadline, instances) = (link.other_instance(from), Instant::now() + TIMEOUT, &context.instances);
    let (old, new) = tokio::join!(answering_brokers(instances, view, from), answering_brokers(instances, view, to));
    new?;
    let old = if old.is_ok() { instances.connect(from, Purpose::Lookup).await.ok() } else { None };
    let (new, cluster) = (instances.connect(to, Purpose::Lookup).await?, view.cluster.unwrap_or_default());
    let translation = &Translation { view, link, cluster, from, old, new };
    let items = futures::stream::iter(offsets).map(|from| async move {
        match in_time(deadline, translation.one(&from)).await {
            Ok((to, why)) => TranslatedOffset { from, to: Some(to), why },
            Err(failure) => TranslatedOffset { from, to: None, why: Some(failure.why) },
        }
    });
    Ok(TranslatedOffsets { to: to.clone(), items: items.buffered(CONCURRENCY).collect().await })
}

fn refused(why: impl Into<String>) -> RequestError {
    RequestError::new(ErrorCode::InvalidRequest, why)
}

impl<'a> Translation<'a> {
    /// The partition that copies a queue, if it is alone in its target queue.
    fn copier(&self, stream: &Stream, queue: &QueueId) -> Result<Copier<'a>, RequestError> {
        let all = || self.view.partitions_of(stream.id).filter(|(_, partition)| !partition.queue.is_replaced());
        let found = all().find(|(id, partition)| partition.source(id).queue_id() == *queue);
        let (id, partition) = found.ok_or_else(|| refused("the link does not copy this queue"))?;
        if all().any(|(other, beside)| other != id && beside.target == partition.target) {
            return Err(refused("several queues are copied into one: start the consumer by time instead"));
        }
        Ok((id, partition))
    }

    /// The position at the other instance, with a warning.
    async fn one(&self, wanted: &QueueOffset) -> Result<(QueueOffset, Option<String>), RequestError> {
        let (view, link, offset) = (self.view, self.link, wanted.offset);
        let stream = view.link_stream(link, &Endpoint { instance: self.from.clone(), topic: wanted.topic.clone() });
        let stream = stream.filter(|stream| link.spec.selects_stream(stream));
        let stream = stream.ok_or_else(|| refused(format!("the link does not copy this topic from {}", self.from)))?;
        let broker = wanted.broker.strip_prefix(&format!("{}.", self.from)).unwrap_or(&wanted.broker);
        let source = QueueId { broker: broker.to_owned(), queue: wanted.queue };
        let (id, forth) = self.copier(stream, &source)?;
        let checkpoint = forth.checkpoint.as_ref().filter(|_| !view.is_comparing(link));
        let checkpoint = checkpoint.ok_or_else(|| refused("copying has not begun in this queue: ask again later"))?;
        let began = forth.activations.first().map(|first| first.from);
        if let Some(first) = began.max(forth.overlap().map(|all| all.compared.end)).filter(|first| offset < *first)
            && (forth.overlap().is_some() || *self.from == *link.spec.first_primary())
        {
            return Err(refused(format!(
                "the link copies this queue from offset {first} on: consume up to there first"
            )));
        }
        let old = self.old.clone().map(|client| TargetQueue { client, queue: queue_of(&wanted.topic, &source) });
        if let Some(TargetQueue { client, queue }) = &old
            && let Ok(end) = client.maximum_offset(queue).await
            && offset > end
        {
            return Err(refused(format!("this queue ends at offset {end} at {}", self.from)));
        }

        let new = TargetQueue { client: self.new.clone(), queue: queue_of(&stream.spec.target.topic, &forth.target) };
        let mut copies = OffsetMap::of_link(self.cluster, id, forth);
        let first_copy = match checkpoint.last_copy.filter(|last| offset <= last.source_offset) {
            Some(_) => copies.of(&new, checkpoint, offset).await?.unwrap_or(0),
            None => checkpoint.target_next,
        };
        let (first_own, why) = self.first_own(stream, (&source, &forth.target), (old.as_ref(), &new), offset).await?;
        // Both bounds come from checkpoints, which are some seconds old.
        let (from, end) = (first_copy.min(first_own), new.client.maximum_offset(&new.queue).await?);
        let reach = Reach { from, to: end, clear: from, row: 0..0, passed: &(0..first_own) };
        let (Advance::To(next) | Advance::Others(next)) = OffsetMap::advance(&[(&copies, offset)], &new, reach).await?;
        let (topic, QueueId { broker, queue }) = (stream.spec.target.topic.clone(), forth.target.clone());
        let copied = Some(checkpoint.source_next).filter(|copied| old.is_none() && offset > *copied);
        let beyond = copied
            .map(|end| format!("the link has copied this queue only up to offset {end}: check that yours is right"));
        Ok((QueueOffset { topic, broker, queue, offset: next }, why.or(beyond)))
    }

    /// An offset of the other instance before which the consumer has had all messages that were produced there.
    async fn first_own(
        &self,
        stream: &Stream,
        (source, target): (&QueueId, &QueueId),
        (old, new): (Option<&TargetQueue>, &TargetQueue),
        offset: i64,
    ) -> Result<(i64, Option<String>), RequestError> {
        let link = self.link;
        if !link.copies_both_ways() {
            return Ok((i64::MAX, None));
        }
        let back = self.view.opposite_of(stream).and_then(|back| self.copier(back, target).ok());
        let back = back.filter(|(_, back)| back.target == *source);
        let copied = back.and_then(|(id, back)| Some((id, back, back.checkpoint.as_ref()?)));
        let Some((id, back, checkpoint)) = copied else {
            // Nothing was copied back yet, as after the first failover.
            let since = link.both_ways_since.filter(|_| self.from == link.spec.first_primary());
            let Some(since) = since else {
                return Err(refused("copying has not begun in this queue: ask again later"));
            };
            let ahead = new.client.clock_ahead(&new.queue.broker).await?;
            return Ok((new.client.offset_at(&new.queue, since.0.saturating_add(ahead)).await?, None));
        };
        if checkpoint.last_copy.is_none_or(|last| offset > last.target_offset) {
            return Ok((checkpoint.source_next, None));
        }
        let (mut copies, began) = (OffsetMap::of_link(self.cluster, id, back), back.activations.first());
        let found = match old {
            Some(old) => {
                let found = copies.first_unconsumed(old, checkpoint, offset);
                in_time(Instant::now() + REQUEST_TIMEOUT * 2, found).await.ok()
            }
            None => None,
        };
        let exact = found.filter(|_| copies.has_found_next(offset));
        let why =
            || format!("{} does not tell which copies were consumed, so many messages may be repeated", self.from);
        Ok(exact.map_or_else(|| (began.map_or(0, |first| first.from), Some(why())), |exact| (exact, None)))
    }
}
