//! The places of the open dead letters in one topic. Each message is read once, for all owners together.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use causeway_core::bus::{ClosedSpan, Reader};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::StreamId;
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::QueueId;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::wire::record::Record;
use causeway_rocketmq::{Client, Queue};

use super::{LetterPlace, LetterTopic, Owner, TARGET_PROPERTY, first_unreplayed, is_open};

/// Maximum number of runs of one topic, which take about 10 MB. Beyond it the counts are unknown.
const MAXIMUM_RUNS: usize = 100_000;

/// Messages of one pull.
const PAGE: u32 = 32;

#[derive(Debug, Clone)]
pub(super) struct Index {
    topic: LetterTopic,
    /// Each with its reader at the last update; none for a stream.
    owners: BTreeMap<Owner, Option<Arc<Reader>>>,
    queues: BTreeMap<QueueId, QueueIndex>,
}

#[derive(Debug, Clone, Default)]
struct QueueIndex {
    end: i64,
    /// First offset that is not read.
    next: i64,
    /// Offset and store time of the last message that was read. Another time there shows that the queue was replaced.
    witness: Option<(i64, i64)>,
    /// Ascending, and never empty.
    open: BTreeMap<Owner, Vec<Run>>,
}

/// Dead letters of a stream in a row, or one of a target.
#[derive(Debug, Clone)]
struct Run {
    offsets: Range<i64>,
    /// None for a stream.
    span: Option<ClosedSpan>,
}

impl Index {
    /// Continues an earlier index, unless that has passed over the dead letters of one of these owners.
    pub(super) fn new(topic: &LetterTopic, owners: &BTreeSet<Owner>, view: &State, earlier: Option<&Self>) -> Self {
        let earlier = earlier.filter(|earlier| owners.iter().all(|owner| earlier.owners.contains_key(owner)));
        let reader = |owner: &Owner| if let Owner::Target(id) = owner { view.readers.get(id).cloned() } else { None };
        Self {
            topic: topic.clone(),
            owners: owners.iter().map(|owner| (owner.clone(), reader(owner))).collect(),
            queues: earlier.map(|earlier| earlier.queues.clone()).unwrap_or_default(),
        }
    }

    pub(super) fn has_open(&self) -> bool {
        self.queues.values().any(|queue| !queue.open.is_empty())
    }

    /// The reader of a target at the last update.
    pub(super) fn reader(&self, owner: &Owner) -> Option<&Arc<Reader>> {
        self.owners.get(owner)?.as_ref()
    }

    /// Offset of an owner's first open dead letter in a queue, or of the first message that is not read.
    pub(super) fn first(&self, owner: &Owner, queue: &QueueId) -> Option<i64> {
        let queue = self.queues.get(queue).filter(|_| self.owners.contains_key(owner))?;
        Some(queue.open.get(owner).and_then(|runs| runs.first()).map_or(queue.next, |run| run.offsets.start))
    }

    /// Leaves out those that were closed since the last update. None if the owner is new to it.
    pub(super) fn count(&self, view: &State, owner: &Owner) -> Option<u64> {
        let then = self.owners.get(owner)?.as_ref();
        let now = if let Owner::Target(id) = owner { view.readers.get(id) } else { None };
        // To compare each dead letter with each closed span is too slow for every status.
        let changed = now.filter(|now| {
            then.is_none_or(|then| {
                (then.created_at, &then.extensions.closed_letters) != (now.created_at, &now.extensions.closed_letters)
            })
        });
        let of_queue = |(id, queue): (&QueueId, &QueueIndex)| -> u64 {
            let first = start(&self.topic, view, owner, id, queue.end);
            queue.open.get(owner).into_iter().flatten().map(|run| run.open(first, changed)).sum()
        };
        Some(self.queues.iter().map(of_queue).sum())
    }

    /// Reads what is new, and drops what is closed or gone. What was read is kept if that fails or is cancelled.
    pub(super) async fn update(&mut self, client: &Client, view: &State) -> Result<(), RequestError> {
        let queues = self.topic.queues(client).await.map_err(|error| RequestError::of(&self.topic.end, &error))?;
        let Self { topic, owners, queues: known } = self;
        for (id, queue) in known.iter_mut() {
            queue.open.retain(|owner, runs| {
                let Some(reader) = owners.get(owner) else { return false };
                let first = start(topic, view, owner, id, queue.end);
                runs.retain(|run| run.open(first, reader.as_ref()) > 0);
                !runs.is_empty()
            });
        }
        let targets = owners.iter().filter_map(|(owner, reader)| match owner {
            Owner::Target(id) => Some((id.to_string().into_bytes(), (owner, reader.as_ref()?))),
            Owner::Stream(_) => None,
        });
        let mut streams = BTreeMap::new();
        for owner in owners.keys() {
            if let Owner::Stream(id) = owner
                && let Some(stream) = view.stream_by_id(*id)
            {
                streams.extend(stream.extensions.predecessors.keys().chain([id]).map(|writer| (*writer, stream)));
            }
        }
        let reading = Reading { topic, client, view, owners, streams, targets: targets.collect() };
        for queue in &queues {
            let runs: usize = known.values().flat_map(|queue| queue.open.values()).map(Vec::len).sum();
            let room = MAXIMUM_RUNS.saturating_sub(runs);
            reading.update(known.entry(id_of(queue)).or_default(), queue, room).await?;
        }
        // A broker that is down leaves the route, and may return with its dead letters.
        let brokers = view.instances.get(&topic.end.instance).map(|instance| &instance.brokers);
        let is_away = |name: &str| {
            !queues.is_empty()
                && queues.iter().all(|queue| *queue.broker != *name)
                && brokers.is_some_and(|brokers| brokers.contains_key(name))
        };
        let listed = BTreeSet::from_iter(queues.iter().map(id_of));
        known.retain(|id, queue| listed.contains(id) || (is_away(&id.broker) && !queue.open.is_empty()));
        match known.keys().find(|id| !listed.contains(*id)) {
            Some(QueueId { broker, .. }) => {
                Err(RequestError::new(ErrorCode::Unreachable, format!("broker {broker} has dead letters and is away")))
            }
            None => Ok(()),
        }
    }
}

impl Run {
    /// Number of its dead letters from an offset on that a target has not closed.
    fn open(&self, first: i64, target: Option<&Arc<Reader>>) -> u64 {
        let is_closed = self.span.as_ref().zip(target).is_some_and(|(span, target)| !is_open(target, span));
        if is_closed { 0 } else { u64::try_from(self.offsets.end - self.offsets.start.max(first)).unwrap_or(0) }
    }
}

/// What an update needs for each queue.
struct Reading<'r> {
    topic: &'r LetterTopic,
    client: &'r Client,
    view: &'r State,
    owners: &'r BTreeMap<Owner, Option<Arc<Reader>>>,
    /// By their own ids, and by those of their predecessors.
    streams: BTreeMap<StreamId, &'r Stream>,
    /// By the value of [`TARGET_PROPERTY`].
    targets: BTreeMap<Vec<u8>, (&'r Owner, &'r Arc<Reader>)>,
}

impl Reading<'_> {
    /// Takes one request if the queue has nothing new and nothing open.
    async fn update(&self, index: &mut QueueIndex, queue: &Queue, mut room: usize) -> Result<(), RequestError> {
        let Self { topic, client, view, owners, .. } = *self;
        let end = client.maximum_offset(queue).await.map_err(|error| RequestError::of(&topic.end, &error))?;
        if end < index.next || (end > index.next && self.is_replaced(index, queue).await?) {
            *index = QueueIndex::default();
        }
        index.end = end;
        if let Some(first) = index.open.values().filter_map(|runs| Some(runs.first()?.offsets.start)).min() {
            // A pull, because old brokers report an earlier minimum for a queue that has expired as a whole.
            let retained = topic.read(client, queue, first, 1).await?.first().map_or(end, |first| first.queue_offset);
            index.open.retain(|_, runs| {
                runs.retain(|run| run.offsets.end > retained);
                runs.iter_mut().take(1).for_each(|run| run.offsets.start = run.offsets.start.max(retained));
                !runs.is_empty()
            });
        }
        let id = id_of(queue);
        let unreplayed = owners.keys().map(|owner| start(topic, view, owner, &id, end)).min();
        index.next = index.next.max(unreplayed.unwrap_or(end));
        while index.next < end {
            if room == 0 {
                let why = format!("topic {} has too many open dead letters to count them", topic.end.topic);
                return Err(RequestError::new(ErrorCode::Unsupported, why));
            }
            let records = topic.read(client, queue, index.next, PAGE).await?;
            let Some(last) = records.last() else {
                index.next = end;
                break;
            };
            for (owner, run) in records.iter().filter_map(|record| self.letter(queue, record, end)) {
                let runs = index.open.entry(owner).or_default();
                match runs.last_mut().filter(|last| run.span.is_none() && last.offsets.end == run.offsets.start) {
                    Some(last) => last.offsets.end = run.offsets.end,
                    None => {
                        runs.push(run);
                        room = room.saturating_sub(1);
                    }
                }
            }
            index.witness = Some((last.queue_offset, last.store_timestamp));
            index.next = last.queue_offset.max(index.next) + 1;
            index.end = index.end.max(index.next);
        }
        Ok(())
    }

    async fn is_replaced(&self, index: &QueueIndex, queue: &Queue) -> Result<bool, RequestError> {
        let Some((offset, stored_at)) = index.witness else { return Ok(false) };
        let found = self.topic.read(self.client, queue, offset, 1).await?;
        Ok(found.first().is_some_and(|found| found.queue_offset == offset && found.store_timestamp != stored_at))
    }

    /// None unless the message is an open dead letter of one of the owners.
    fn letter(&self, queue: &Queue, record: &Record, end: i64) -> Option<(Owner, Run)> {
        let offsets = record.queue_offset..record.queue_offset + 1;
        if let Some(letter) = LetterPlace::of(queue, end, record) {
            let stream = self.streams.get(&letter.writer.stream)?;
            let is_open = self.topic.is_open_for(self.view, stream, &letter);
            return is_open.then_some((Owner::Stream(stream.id), Run { offsets, span: None }));
        }
        let (owner, reader) = *self.targets.get(record.property(TARGET_PROPERTY)?)?;
        let span = self.topic.span(queue, record);
        is_open(reader, &span).then(|| (owner.clone(), Run { offsets, span: Some(span) }))
    }
}

/// The offset before which an owner has no open dead letter in a queue with this end.
fn start(topic: &LetterTopic, view: &State, owner: &Owner, queue: &QueueId, end: i64) -> i64 {
    let stream = if let Owner::Stream(id) = owner { view.stream_by_id(*id) } else { None };
    let replayed = stream.and_then(|stream| stream.letter_topics().find(|(known, _)| **known == topic.end));
    first_unreplayed(replayed.and_then(|(_, replayed)| replayed.get(queue)), end)
}

fn id_of(queue: &Queue) -> QueueId {
    QueueId { broker: queue.broker.to_string(), queue: queue.id }
}
