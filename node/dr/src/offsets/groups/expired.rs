//! Counts the messages that groups still need, and that the target has lost to retention or with a queue.
//!
//! The target held a source message as a copy, as its original, or as a twin that a comparison found. A queue is asked
//! only if a group is before such a message, and the translation of its offset has not shown that it is still there.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use causeway_core::error_code::ErrorCode;
use causeway_core::fault::{Fault, Resolution};
use causeway_core::ids::Timestamp;
use causeway_core::link::{CopyDirection, Link};
use causeway_core::partition::{Partition, PartitionId, ResolvedFault};
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::{QueueId, StartPosition};
use causeway_replication::overlap::open_partitions;
use causeway_replication::ports::Queue as _;
use causeway_replication::recover::expiry::expired_twins;
use causeway_replication::recover::offset_map::OffsetMap;
use causeway_replication::request_error::RequestError;
use causeway_replication::rocketmq::{TargetQueue, queue_of};
use causeway_rocketmq::Client;
use futures::StreamExt as _;
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout_at};

use super::{Comparison, Ends, GroupLook, Offsets, TopicQueue};
use crate::offsets::skips::outside;
use crate::offsets::translator::{OffsetTranslator, is_removed};
use crate::offsets::way_back::has_new_target;

/// Number of source queues that are examined concurrently.
const CONCURRENCY: usize = 128;

type Part<'a> = (&'a PartitionId, &'a Partition);

/// A source queue, and the offsets of groups in it.
struct Subject<'a> {
    stream: &'a Stream,
    /// Partitions that copy it, and those that copy into it.
    there: Vec<Part<'a>>,
    back: Vec<Part<'a>>,
    /// Queues of the target topic that have ended or are retired.
    gone: Vec<QueueId>,
    offsets: BTreeSet<i64>,
    is_at_standby: bool,
    /// Set once the route of the target topic is read again. Shared by the queues of a topic.
    refreshed: Arc<OnceCell<()>>,
}

#[derive(Default)]
struct Deleted {
    /// Offsets that the source still holds, sorted by their starts. They may overlap.
    ranges: Vec<Range<i64>>,
    /// First offsets of the target queues that were asked.
    minimums: BTreeMap<QueueId, i64>,
}

/// Sets [`GroupLook::expired`] and [`GroupLook::refilled`], or else [`GroupLook::failure`].
pub(crate) async fn count_expired(
    ends: &Ends,
    (view, link, way): (&State, &Link, CopyDirection<'_>),
    translator: &OffsetTranslator,
    comparison: &mut Comparison,
    deadline: Instant,
) {
    let mut subjects = subjects(view, link, way);
    let mut readers = BTreeMap::<&str, Vec<_>>::new();
    for of in comparison.groups.keys() {
        readers.entry(&of.topic).or_default().extend(comparison.at_source.get(&ends.source_names.full(&of.group)));
    }
    for (place, subject) in &mut subjects {
        let groups = subject.stream.link.as_ref().and_then(|member| readers.get(member.topic.as_str()));
        subject.offsets.extend(groups.into_iter().flatten().map(|consumed| next_offset(consumed, place)));
    }
    let reads = Vec::from_iter(subjects.iter().map(|(place, subject)| async move {
        let late = |_| Err(RequestError::new(ErrorCode::TimedOut, "its oldest message was not found in time"));
        let read = Box::pin(subject.deleted(ends, view, translator, place));
        (place, (subject, timeout_at(deadline, read).await.unwrap_or_else(late)))
    }));
    let mut found = BTreeMap::<&str, Vec<_>>::new();
    for (place, (subject, deleted)) in futures::stream::iter(reads).buffered(CONCURRENCY).collect::<Vec<_>>().await {
        let Some(member) = &subject.stream.link else { continue };
        found.entry(&member.topic).or_default().push((place, deleted));
    }
    for (of, look) in &mut comparison.groups {
        let Some(consumed) = comparison.at_source.get(&ends.source_names.full(&of.group)) else { continue };
        let mut minimums = BTreeMap::new();
        for (place, deleted) in found.get(of.topic.as_str()).into_iter().flatten() {
            match deleted {
                Ok(deleted) => {
                    look.expired =
                        look.expired.saturating_add(count_from(&deleted.ranges, next_offset(consumed, place)));
                    minimums.extend(&deleted.minimums);
                }
                Err(RequestError { why, .. }) => {
                    look.failure.get_or_insert_with(|| format!("{} {}: {why}", place.topic, place.queue));
                }
            }
        }
        count_repeated(view, look, &minimums);
    }
}

/// A group needs all messages of a queue that was added since it last consumed the topic.
fn next_offset(consumed: &Offsets, place: &TopicQueue) -> i64 {
    consumed.get(place).copied().unwrap_or(0)
}

/// Deleted messages cannot be consumed again. Refilled ones can, because they follow newer ones.
fn count_repeated(view: &State, look: &mut GroupLook, minimums: &BTreeMap<&QueueId, &i64>) {
    for standing in &mut look.standings {
        if let Some((minimum, found)) = minimums.get(&standing.place.queue).zip(standing.found) {
            standing.reached -= standing.reached.min(**minimum).saturating_sub(found).max(0);
        }
        let refilled = standing.consumed.iter().filter_map(|(id, offset)| {
            let overlap = view.partitions.get(id)?.overlap().filter(|overlap| standing.wanted < overlap.target_end)?;
            Some(overlap.lacking_from(0).saturating_sub(overlap.lacking_from(*offset)))
        });
        look.refilled = refilled.fold(look.refilled, u64::saturating_add);
    }
}

/// Number of offsets from this one on that are in any of the sorted ranges.
fn count_from(ranges: &[Range<i64>], mut next: i64) -> u64 {
    let lengths = ranges.iter().map(|range| {
        let start = range.start.max(next);
        next = next.max(range.end);
        u64::try_from(range.end.saturating_sub(start)).unwrap_or(0)
    });
    lengths.sum()
}

fn subjects<'a>(view: &'a State, link: &'a Link, (from, _): CopyDirection<'a>) -> BTreeMap<TopicQueue, Subject<'a>> {
    let mut subjects = BTreeMap::new();
    for stream in view.selected_streams_from(link, from) {
        let place = |queue| TopicQueue { topic: stream.spec.source.topic.clone(), queue };
        let back = view.opposite_of(stream).into_iter().flat_map(|back| view.partitions_of(back.id));
        let back = Vec::from_iter(back.filter(|(_, partition)| !partition.queue.is_replaced()));
        let gone = back.iter().filter(|(_, partition)| partition.queue.phase.is_over());
        let gone = Vec::from_iter(gone.map(|(id, partition)| partition.source(id).queue_id()));
        let refreshed = Arc::default();
        for (id, partition) in open_partitions(view, stream).filter(|(_, partition)| !partition.has_unknown_lag()) {
            let new = || Subject {
                stream,
                there: Vec::new(),
                back: Vec::new(),
                gone: gone.clone(),
                offsets: BTreeSet::new(),
                is_at_standby: link.is_closed(from),
                refreshed: Arc::clone(&refreshed),
            };
            subjects.entry(place(partition.source(id).queue_id())).or_insert_with(new).there.push((id, partition));
        }
        for (id, partition) in back {
            subjects.entry(place(partition.target.clone())).and_modify(|subject| subject.back.push((id, partition)));
        }
    }
    subjects
}

/// Source offsets that a partition did not copy again when its target queue had lost everything, or was retired.
fn before_lost_target(partition: &Partition) -> Option<Range<i64>> {
    let was_lost = last_restart(partition).is_some_and(|restart| matches!(restart.fault, Fault::TargetLost { .. }));
    (was_lost || has_new_target(partition)).then_some(0..partition.activations.first()?.from)
}

/// A time after the copies that a partition made before its source lost messages. They cannot place a group there.
fn lost_originals(partition: &Partition) -> Option<Timestamp> {
    let restart = last_restart(partition)?;
    matches!(restart.fault, Fault::SourceRolledBack { .. } | Fault::SourceDiverged { .. }).then_some(restart.at)
}

/// None if a comparison has followed it, which says what the other instance has.
fn last_restart(partition: &Partition) -> Option<&ResolvedFault> {
    let last = partition.resolved.iter().rfind(|past| matches!(past.resolution, Resolution::Restart { .. }));
    last.filter(|_| partition.overlap().is_none())
}

fn open(client: &Client, topic: &str, queue: &QueueId) -> TargetQueue {
    TargetQueue { client: client.clone().urgent(), queue: queue_of(topic, queue) }
}

impl Deleted {
    async fn minimum(&mut self, ends: &Ends, topic: &str, queue: &QueueId) -> Result<i64, RequestError> {
        if let Some(known) = self.minimums.get(queue) {
            return Ok(*known);
        }
        let opened = open(&ends.target, topic, queue);
        let minimum = if is_removed(&opened).await { i64::MAX } else { opened.minimum().await? };
        self.minimums.insert(queue.clone(), minimum);
        Ok(minimum)
    }
}

impl Subject<'_> {
    async fn deleted(
        &self,
        ends: &Ends,
        view: &State,
        translator: &OffsetTranslator,
        place: &TopicQueue,
    ) -> Result<Deleted, RequestError> {
        let (mut deleted, mut ranges) = (Deleted::default(), Vec::new());
        let Some(&slowest) = self.offsets.first() else { return Ok(deleted) };
        let (topic, cluster) = (&self.stream.spec.target.topic, view.cluster.unwrap_or_default());
        let source = open(&ends.source, &place.topic, &place.queue);
        let mut start = None;
        deleted.minimums.extend(self.gone.iter().map(|queue| (queue.clone(), i64::MAX)));
        for &(id, partition) in &self.there {
            let Some(checkpoint) = &partition.checkpoint else { continue };
            if checkpoint.last_copy.is_some_and(|last| slowest <= last.source_offset)
                && !translator.has_found_copy(id, slowest)
            {
                let minimum = deleted.minimum(ends, topic, &partition.target).await?;
                let (map, target) =
                    (OffsetMap::of_link(cluster, id, partition), open(&ends.target, topic, &partition.target));
                ranges.push(map.copied_before(&target, checkpoint, minimum).await?);
            }
            // From the primary, they count as never copied.
            ranges.extend(before_lost_target(partition).filter(|_| self.is_at_standby));
            let Some(overlap) = partition.overlap().filter(|overlap| slowest < overlap.compared.end) else { continue };
            let queues = BTreeSet::from_iter(overlap.spans.iter().map(|span| &span.queue).chain([&partition.target]));
            if queues.len() > 1 || checkpoint.last_copy.is_none() && !overlap.spans.is_empty() {
                // No partition would notice that a queue without its copies is removed.
                self.refreshed.get_or_try_init(|| async { ends.target.refresh_route(topic).await.map(drop) }).await?;
            }
            for queue in queues {
                let minimum = deleted.minimum(ends, topic, queue).await?;
                // Messages that a filter drops have no twins either.
                if minimum > 0 || self.stream.spec.rules.select_everything() {
                    ranges.extend(expired_twins(partition, queue, minimum));
                }
            }
            if self.is_at_standby && !overlap.is_inherited() && self.stream.spec.rules.select_everything() {
                // The primary has lost these, and the stream had passed them before the comparison.
                ranges.extend(outside(&overlap.spans, overlap.compared.start));
            }
            if !self.is_at_standby && overlap.is_inherited() && self.stream.spec.rules.select_everything() {
                // Only this instance had these when it was the standby, and the way back leaves them out.
                ranges.extend(outside(&overlap.spans, overlap.compared.end));
            }
            // A refill brings what an earlier primary has given up.
            let is_given_up = partition.start == self.stream.spec.start && view.starts_after_given_up(self.stream);
            start = (overlap.compared.start > 0 && !self.is_at_standby && !is_given_up).then_some(partition.start);
        }
        for &(id, partition) in &self.back {
            if let Some(before) = lost_originals(partition) {
                let by_broker = before.0.saturating_add(source.client.clock_ahead(&source.queue.broker).await?);
                let end = source.client.offset_at(&source.queue, by_broker).await?;
                ranges.push(0..end);
            }
            let Some(checkpoint) = &partition.checkpoint else { continue };
            if checkpoint.last_copy.is_some_and(|last| slowest <= last.target_offset) {
                let minimum = deleted.minimum(ends, topic, &partition.source(id).queue_id()).await?;
                let mut map = OffsetMap::of_link(cluster, id, partition);
                ranges.push(map.copies_of_earlier(&source, checkpoint, slowest, minimum).await?);
            }
        }
        ranges.retain(|range| range.start.max(slowest) < range.end);
        if !ranges.is_empty() {
            let first = match start {
                // A comparison also leaves out messages that the target never held.
                Some(StartPosition::Timestamp(time)) => source.client.offset_at(&source.queue, time).await?,
                _ => source.minimum().await?,
            };
            deleted.ranges.extend(ranges.into_iter().map(|range| range.start.max(first)..range.end));
            deleted.ranges.sort_by_key(|range| range.start);
        }
        Ok(deleted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_in_several_ranges_counts_once() {
        let ranges = [0..10, 2..5, 8..12, 20..25];
        assert_eq!([0, 9, 15, 25].map(|offset| count_from(&ranges, offset)), [17, 8, 5, 0]);
    }
}
