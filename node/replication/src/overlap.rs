//! Finds the messages that two topics of a link have in common, whatever way they took (ADR 36).
//!
//! [`compare`] turns the result of `matching` into the overlap of each partition. [`loss`] tells when a standby needs
//! that.

pub mod loss;
mod matching;
mod ranges;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::link::{ComparedPartition, ComparedStream, Link};
use causeway_core::overlap::Overlap;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::provenance::Provenance;
use causeway_core::rules::TransformRules;
use causeway_core::state::State;
use causeway_core::stream::{DesiredState, Stream};
use causeway_core::topic::{Endpoint, QueueId, StartPosition};
use causeway_rocketmq::wire::record::Record;
use futures::future::try_join_all;

use self::matching::{Expired, Identity, Matching, Outlived, Scan, identity};
use crate::boundary::fingerprint_at;
use crate::ports::{Queue, Read, Source};
use crate::request_error::RequestError;
use crate::stream_rules::rulebook;

/// Shortest time for which brokers can be set to keep messages, in ms.
const SHORTEST_RETENTION: i64 = 3_600_000;

/// Time by which a message may be born after one that follows it in its queue, in ms: the timeout of a send.
const DISORDER: i64 = 3_000;

/// Time after a failover in which the streams from the lost instance may still write, in ms.
const LAST_WRITES: i64 = 60_000;

/// The source message of a dead letter.
#[derive(Debug, Clone)]
pub struct Failed {
    queue: QueueId,
    offset: i64,
    identity: Identity,
}

impl Failed {
    #[must_use]
    pub fn of(letter: &Provenance<'_>, record: &Record) -> Self {
        let queue = QueueId { broker: letter.broker.to_string(), queue: letter.queue };
        Self { queue, offset: letter.offset, identity: identity(record, true) }
    }
}

/// Opens the queues of instances.
pub trait Topics {
    type Queue: Source;

    fn open(&self, topic: &Endpoint, queue: &QueueId) -> impl Future<Output = Result<Self::Queue, RequestError>>;

    /// The readable queues of a topic, if it can have others than those of its partitions.
    fn queues(&self, topic: &Endpoint) -> impl Future<Output = Result<Vec<QueueId>, RequestError>>;

    /// True if the queue's broker has the topic with fewer read queues.
    fn is_removed(&self, queue: &Self::Queue) -> impl Future<Output = bool>;

    /// Milliseconds by which the clock of a queue's broker is ahead of the cluster's.
    fn clock_ahead(&self, queue: &Self::Queue) -> impl Future<Output = i64>;

    /// Store time of the oldest message of a queue's broker, if that is known to have deleted older ones.
    fn retained_since(&self, queue: &Self::Queue) -> impl Future<Output = Result<Option<i64>, RequestError>>;

    /// The messages whose open dead letters a stream has taken over. To try them again would store them twice.
    fn failed(&self, view: &State, stream: &Stream) -> impl Future<Output = Vec<Failed>>;

    /// Offset of the slowest consumer group in a queue, if it is to get messages that the other instance has deleted.
    fn needed_from(&self, topic: &Endpoint, queue: &QueueId) -> Option<i64>;
}

/// Streams of other links that must have caught up before a topic is compared. Otherwise they could bring a message to
/// one end that the other has, and it would be copied there again. Stopped streams are compared later.
#[must_use]
pub fn feeders<'a>(view: &'a State, link: &Link, stream: &Stream) -> Vec<&'a Stream> {
    let matters = |other: &&Stream| {
        view.link_of_stream(other).is_some_and(|of| {
            of.id != link.id && other.desired == DesiredState::Running && other.comparing_since().is_none()
        })
    };
    let into =
        |end: &Endpoint| Vec::from_iter(view.streams_using(end).into_iter().filter(|other| other.spec.target == *end));
    [into(&stream.spec.source), into(&stream.spec.target)].concat().into_iter().filter(matters).collect()
}

/// Partitions whose source queue can still be read.
pub fn open_partitions<'a>(
    view: &'a State,
    stream: &Stream,
) -> impl Iterator<Item = (&'a PartitionId, &'a Partition)> + use<'a> {
    view.partitions_of(stream.id).filter(|(_, partition)| !partition.queue.phase.is_over())
}

/// A stream that waits for a comparison, and its opposite; none until the queues of both are known.
#[must_use]
pub fn pair<'a>(view: &'a State, link: &Link, stream: &'a Stream) -> Option<Vec<&'a Stream>> {
    let pair = Vec::from_iter([stream].into_iter().chain(view.opposite_of(stream)));
    let is_known =
        |stream: &&Stream| stream.comparing_since().is_some() && view.partitions_of(stream.id).next().is_some();
    (pair.len() == link.copy_directions().len() && pair.iter().all(is_known)).then_some(pair)
}

/// The source and target queues of a [`pair`].
#[must_use]
pub fn compared_queues<'a>(view: &State, pair: &[&'a Stream]) -> BTreeSet<(&'a Endpoint, QueueId)> {
    BTreeSet::from_iter(pair.iter().flat_map(|stream| {
        open_partitions(view, stream).flat_map(|(id, partition)| {
            [(&stream.spec.source, partition.source(id).queue_id()), (&stream.spec.target, partition.target.clone())]
        })
    }))
}

/// Reads both topics of a [`pair`].
///
/// # Errors
/// [`RequestError`] if a master does not return its messages.
pub async fn compare<T: Topics>(
    topics: &T,
    view: &State,
    link: &Link,
    pair: &[&Stream],
) -> Result<Vec<ComparedStream>, RequestError> {
    let mut queues = compared_queues(view, pair);
    // Earlier streams and other links may have copied into further queues.
    for Stream { spec, .. } in pair {
        queues.extend(topics.queues(&spec.target).await?.into_iter().map(|queue| (&spec.target, queue)));
    }
    let is_unread = |topic: &Endpoint, queue: &QueueId| {
        let reader = pair.iter().find(|stream| stream.spec.source == *topic);
        reader
            .is_some_and(|stream| open_partitions(view, stream).all(|(id, part)| part.source(id).queue_id() != *queue))
    };
    let scans = queues.into_iter().map(async |(topic, id)| {
        let (is_primary, queue) = (topic.instance == link.primary, topics.open(topic, &id).await?);
        if is_primary && is_unread(topic, &id) && topics.is_removed(&queue).await {
            // Only the way back has it as its target, which must not hold up the copies to the standby.
            let end = queue.maximum().await?;
            return Ok(Scan::new(is_primary, queue, id, end..end, None));
        }
        Scan::open(is_primary, queue, id).await
    });
    let keeps_bodies = pair.iter().all(|stream| stream.spec.rules.transform == TransformRules::default());
    let mut matching = Matching::new(try_join_all(scans).await?, keeps_bodies);
    for stream in pair {
        if !stream.spec.rules.select_everything() {
            matching.filters.insert(stream.spec.source.instance == link.primary, rulebook(view, stream, &[], None)?);
        }
        let mut failed = BTreeMap::<_, BTreeMap<_, _>>::new();
        if open_partitions(view, stream).any(|(_, part)| part.checkpoint.is_none() || part.lacking() > 0) {
            for Failed { queue, offset, identity } in topics.failed(view, stream).await {
                failed.entry(queue).or_default().insert(offset, identity);
            }
        }
        for (id, partition) in open_partitions(view, stream) {
            let part = Part { link, stream, id, partition };
            part.exclude_unwanted(topics, view, &mut matching).await?;
            if let Some((queue, failed)) = failed.remove_entry(&partition.source(id).queue_id()) {
                matching.scan_mut(part.reads_primary(), &queue)?.hold_failed(&failed).await;
            }
        }
    }
    matching.run().await?;
    let mut compared = Vec::new();
    for stream in pair {
        let partitions =
            open_partitions(view, stream).map(|(id, partition)| Part { link, stream, id, partition }.result(&matching));
        let since = stream.comparing_since().unwrap_or_default();
        compared.push(ComparedStream { stream: stream.id, since, partitions: try_join_all(partitions).await? });
    }
    Ok(compared)
}

#[derive(Clone, Copy)]
struct Part<'a> {
    link: &'a Link,
    stream: &'a Stream,
    id: &'a PartitionId,
    partition: &'a Partition,
}

impl Part<'_> {
    fn reads_primary(self) -> bool {
        self.stream.spec.source.instance == self.link.primary
    }

    /// Excludes messages that the target lacks for a reason: they are from before the link, an operator has dropped
    /// them, or the target's retention has removed them and no group needs them.
    async fn exclude_unwanted<T: Topics>(
        self,
        topics: &T,
        view: &State,
        matching: &mut Matching<T::Queue>,
    ) -> Result<(), RequestError> {
        let (link, from) = (self.link, &self.stream.spec.source.instance);
        let target = matching.scan(!self.reads_primary(), &self.partition.target)?;
        let has_removed = target.offsets.start > 0;
        // A standby may be too young for its old messages, and gets them. A primary must not get consumed ones again.
        let born_before = if link.is_closed(from) {
            target.oldest.or(has_removed.then_some(i64::MAX))
        } else {
            target.oldest.filter(|_| has_removed)
        };
        let source = self.partition.source(self.id).queue_id();
        let outlived_before = match target.oldest {
            _ if !link.is_closed(from) || matching.scan(self.reads_primary(), &source)?.offsets.is_empty() => None,
            _ if has_removed => born_before.map(|time| time.saturating_add(DISORDER)),
            // A queue whose messages have all expired may have begun again at 0.
            oldest if oldest.is_none() || oldest > matching.scan(self.reads_primary(), &source)?.oldest => {
                topics.retained_since(&target.queue).await?
            }
            _ => None,
        };
        let scan = matching.scan_mut(self.reads_primary(), &source)?;
        if let Some(checkpoint) = &self.partition.checkpoint {
            scan.held.insert(scan.offsets.start..checkpoint.source_next.min(scan.offsets.end));
            return Ok(());
        }
        // As an operator has chosen for a restart.
        match self.partition.start {
            StartPosition::Offset(first) => scan.held.insert(scan.offsets.start..first.min(scan.offsets.end)),
            StartPosition::Latest if !self.partition.resolved.is_empty() => scan.held.insert(scan.offsets.clone()),
            _ => {}
        }
        let ahead = topics.clock_ahead(&scan.queue).await;
        let by_broker = |time: Timestamp| time.0.saturating_add(ahead);
        let parted =
            link.extensions.lost_at.filter(|_| link.undecided).or(link.extensions.reset_at).unwrap_or_default();
        scan.expired = born_before.map(|born_before| Expired {
            born_before,
            stored_before: by_broker(parted).saturating_sub(SHORTEST_RETENTION),
        });
        if let Some(offset) = topics.needed_from(&self.stream.spec.source, &source) {
            // All groups have consumed the earlier ones, however young they are. Some would get them again.
            // Those from after the old checkpoint or the refill's start have never been there.
            let uncopied = link.extensions.uncopied_before_refill.get(&(self.stream.spec.source.clone(), source));
            let offset = uncopied.map_or(offset, |first| offset.min(*first));
            let began = link.extensions.reset_at.filter(|_| self.partition.resolved.is_empty());
            let stored_before = began.map_or(i64::MAX, by_broker);
            let expired = |time: i64| Expired { born_before: time.saturating_add(DISORDER), stored_before };
            (scan.expired, scan.needed_from) = (born_before.or(has_removed.then_some(i64::MAX)).map(expired), offset);
        }
        let has_failed_over = link.extensions.lost_at.is_some() || link.undecided;
        scan.outlived = outlived_before.zip(view.instances.get(&link.primary)).map(|(born_before, primary)| Outlived {
            primary: primary.identity,
            born_before,
            drained_at: if has_failed_over { 0 } else { view.drained_at(link).map_or(0, by_broker) },
        });
        scan.passed_on_since = self.passed_on_since(view).map(by_broker);
        scan.produced_since = by_broker(link.produced_since(from));
        let start = match self.partition.start {
            StartPosition::Timestamp(time) if link.spec.start == StartPosition::Latest => {
                Some(by_broker(Timestamp(time)))
            }
            StartPosition::Timestamp(time) => Some(time),
            _ => None,
        };
        // A drop that has left the decision open has not seen all messages, so they are listed again.
        let is_complete = |at: &Timestamp| !link.undecided || Some(*at) < link.extensions.lost_at;
        let dropped =
            link.extensions.dropped_at.get(from).copied().filter(|at| link.is_closed(from) && is_complete(at));
        if let Some(time) = start.max(dropped.map(by_broker)) {
            let first = scan.queue.offset_at(time).await?;
            scan.held.insert(scan.offsets.start..first.min(scan.offsets.end));
        }
        Ok(())
    }

    /// For a standby whose link has followed a switchover. That has brought the new primary all that the old one had
    /// passed on, so a copy that it lacks has expired there. Only a failover leaves copies that no primary has had.
    fn passed_on_since(self, view: &State) -> Option<Timestamp> {
        let (link, spec) = (self.link, &self.stream.spec);
        let others = |end| view.links_at(end).into_iter().map(|(other, _)| other).filter(|other| other.id != link.id);
        let has_led = |other: &Link| {
            let past = &other.extensions;
            other.primary == link.primary && past.moved_at > past.lost_at.max(past.reset_at)
        };
        let has_followed = link.is_closed(&spec.source.instance)
            && others(&spec.source).next().is_none()
            && others(&spec.target).any(has_led);
        (has_followed && !link.is_refill_asked())
            .then(|| Timestamp(view.last_failover(link).map_or(0, |at| at.0.saturating_add(LAST_WRITES))))
    }

    async fn result<Q: Queue>(self, matching: &Matching<Q>) -> Result<ComparedPartition, RequestError> {
        let scan = matching.scan(self.reads_primary(), &self.partition.source(self.id).queue_id())?;
        let target_end = matching.scan(!self.reads_primary(), &self.partition.target)?.offsets.end;
        let (first, copies_from) = match &self.partition.checkpoint {
            Some(checkpoint) => {
                (checkpoint.source_next, self.partition.overlap().map_or(0, |overlap| overlap.copies_from))
            }
            None => (scan.held.first_gap(scan.offsets.start), target_end),
        };
        let mut fingerprint = None;
        if self.partition.checkpoint.is_none() && first > 0 {
            fingerprint = fingerprint_at(&from_master(&scan.queue, first - 1, 1).await?, first - 1);
        }
        let (held, is_cut) = scan.held.longest_from(first);
        let (compared, is_inexact) = (first..scan.offsets.end.max(first), is_cut || matching.has_forgotten);
        let overlap = Overlap {
            at: Timestamp::default(),
            compared,
            held,
            spans: scan.spans.coarse(),
            target_end,
            copies_from,
            is_inexact,
        };
        Ok(ComparedPartition { partition: self.id.clone(), overlap, fingerprint })
    }
}

async fn from_master<Q: Queue>(queue: &Q, offset: i64, messages: u32) -> Result<Read, RequestError> {
    let read = queue.read(offset, messages, Duration::ZERO).await?;
    if read.from_slave {
        return Err(RequestError::new(
            ErrorCode::Unreachable,
            "a slave answers in place of its master, and may lack messages",
        ));
    }
    Ok(read)
}
