//! Runs a target: reads each queue of its bus, selects events by the rule's pattern, and delivers them in batches.
//!
//! A position advances over a batch when all earlier batches of its queue are done. With a concurrency of 1 a queue has
//! one batch at a time, which keeps its order.

mod attempts;
mod pacing;

use std::collections::VecDeque;
use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use causeway_core::bus::{BusSpec, Position, Replay, RuleId, RuleSpec, Skip, TargetSpec};
use causeway_core::delivery::ErrorsTolerance;
use causeway_core::error_code::ErrorCode;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::Queue;
use causeway_rocketmq::wire::record::Record;
use causeway_rules::pattern::Pattern;
use causeway_targets::{Event, Target};
use futures::future::join_all;
use futures::stream::{FuturesOrdered, unfold};
use futures::{FutureExt as _, StreamExt as _};
use tokio::sync::Semaphore;
use zeroize::Zeroizing;

use self::pacing::Pacer;
use crate::open::{self, Opened};
use crate::queue::{self, Page, QueueReader};
use crate::run::{Ended, Run, WHOLE, waits};
use crate::topics::name_of;
use crate::trace::Recorder;

/// Bytes that one queue reads ahead, and all queues of the node together. Beyond that, each queue holds one page, so
/// that targets which wait take nothing from the others.
const QUEUE_BYTES: usize = 2 << 20;
const NODE_BYTES: usize = 128 << 20;
/// Memory of an entry besides its event, in bytes.
const ENTRY_BYTES: usize = 128;
/// Batches of a queue that may be begun for each request in flight. The others go on while some wait for a retry.
const BATCHES_PER_REQUEST: usize = 32;
/// Interval at which secrets in files are read again.
const SECRET_INTERVAL: Duration = Duration::from_secs(30);

/// What all queues of a target share.
struct Delivery<'r> {
    run: &'r Run,
    bus: &'r BusSpec,
    spec: &'r TargetSpec,
    pattern: Pattern,
    target: Box<dyn Target>,
    /// Never shown, even if the target repeats them in an answer.
    secrets: Vec<Zeroizing<String>>,
    requests: Semaphore,
    pacer: Pacer,
    recorder: Recorder,
}

/// One step in a queue.
struct Entry {
    content: Content,
    bytes: usize,
    after: Position,
}

enum Content {
    /// Messages that the pattern left out, if any.
    Filtered(u64),
    Missing(Range<i64>),
    Event(Pending),
}

/// A message that has to be delivered.
struct Pending {
    offset: i64,
    /// The event, or its text and the reason why it cannot be delivered.
    event: Result<Event, (Bytes, String)>,
    retries: u32,
}

/// One queue of the bus, or its part in a replay.
struct Lane {
    name: String,
    queue: String,
    replay: Option<u64>,
}

/// A batch was not finished.
struct Unfinished {
    /// Its first offset that is not done.
    offset: i64,
    /// Set if it needs a decision: the end of the offsets, the id of the event, and the reason.
    stop: Option<(i64, Option<String>, String)>,
}

pub(crate) async fn run(run: &Run, bus: &BusSpec, rule: &RuleSpec, spec: &TargetSpec) -> Result<(), Ended> {
    let mut waits = waits();
    let (pattern, Opened { target, secrets }) = loop {
        let pattern = Pattern::compile_for_bus(&rule.pattern)
            .map_err(|_| RequestError::new(ErrorCode::InvalidFilter, "this build cannot read the rule's pattern"));
        match pattern.and_then(|pattern| Ok((pattern, open::for_run(&run.buses, &rule.id, &spec.id)?))) {
            Ok(opened) => break opened,
            Err(error) => run.back_off(WHOLE, &error, &mut waits).await?,
        }
    };
    let delivery = Delivery {
        run,
        bus,
        spec,
        pattern,
        requests: Semaphore::new(usize::try_from(spec.concurrency.max(1)).unwrap_or(1)),
        pacer: Pacer::new(target.interval(), spec.events_per_second),
        recorder: Recorder::new(bus, &rule.id.name, &spec.id, open::hide_secrets(&secrets, &target.place())),
        target,
        secrets,
    };
    let delivery = &delivery;
    let live = queue::follow(run, &bus.topic, |queue| {
        let name = name_of(&queue);
        let lane = Lane { queue: name.clone(), name, replay: None };
        delivery.deliver_queue(QueueReader::live(run, &bus.topic, queue), lane).boxed()
    });
    let replays: Vec<_> = run.reader.replay.iter().flat_map(|replay| delivery.replays(replay)).collect();
    tokio::select! {
        _ = futures::future::join(live, join_all(replays)) => {}
        () = delivery.recorder.keep(&run.buses) => {}
        () = delivery.watch_secrets(&rule.id) => {}
    }
    delivery.recorder.flush(&run.buses).await;
    Ok(())
}

impl Delivery<'_> {
    fn replays(&self, replay: &Replay) -> Vec<impl Future<Output = ()>> {
        let read = |(name, span): (&String, &Range<i64>)| {
            let (broker, id) = name.rsplit_once('/')?;
            let queue =
                Queue { topic: self.bus.topic.topic.as_str().into(), broker: broker.into(), id: id.parse().ok()? };
            let reader = QueueReader::replay(self.run, &self.bus.topic, queue, replay.lane(name), span);
            let lane = Lane { name: reader.lane().to_owned(), queue: name.clone(), replay: Some(replay.number) };
            Some(self.deliver_queue(reader, lane))
        };
        replay.spans.iter().filter_map(read).collect()
    }

    /// Ends the run when a secret has another value, so that the next run uses it. Never returns.
    async fn watch_secrets(&self, rule: &RuleId) {
        loop {
            tokio::time::sleep(SECRET_INTERVAL).await;
            if !self.secrets.is_empty()
                && open::for_run(&self.run.buses, rule, &self.spec.id).is_ok_and(|now| now.secrets != self.secrets)
            {
                self.run.end.stop();
            }
        }
    }

    async fn deliver_queue(&self, reader: QueueReader<'_>, lane: Lane) {
        let lane = &lane;
        let mut pages = pin!(unfold(reader, |mut reader| async move { Some((reader.next().await?, reader)) }));
        let (mut waiting, mut begun) = (VecDeque::new(), FuturesOrdered::new());
        let mut held = Held { queue: 0, node: Arc::clone(&self.run.held) };
        let window = match usize::try_from(self.spec.concurrency) {
            Ok(several @ 2..) => several * BATCHES_PER_REQUEST,
            _ => 1,
        };
        let mut has_pages = true;
        loop {
            while begun.len() < window && !waiting.is_empty() && self.run.may_send().is_ok() {
                begun.push_back(self.deliver_batch(lane, self.take_batch(&mut waiting)));
            }
            tokio::select! {
                biased;
                Some((bytes, result)) = begun.next() => {
                    held.release(bytes);
                    match result {
                        Ok(after) => self.run.advance(&lane.name, after),
                        Err(unfinished) => return self.end_at(lane, unfinished),
                    }
                }
                page = pages.next(), if has_pages && held.has_room() => match page {
                    Some(page) => self.select(lane, page, &mut waiting, &mut held),
                    None => has_pages = false,
                },
                else => return,
            }
        }
    }

    fn end_at(&self, lane: &Lane, Unfinished { offset, stop }: Unfinished) {
        if self.run.position(&lane.name).is_none_or(|position| position.next < offset) {
            self.run.advance(&lane.name, Position::at(offset));
        }
        match stop {
            Some((end, event, why)) => {
                self.run.stop_at(Skip { queue: lane.name.clone(), offsets: offset..end }, event, &why)
            }
            // Also after a lost lease: the queue must not begin again within this run.
            None => self.run.end.stop(),
        }
    }

    /// Applies the pattern to a page.
    fn select(&self, lane: &Lane, page: Page, waiting: &mut VecDeque<Entry>, held: &mut Held) {
        let mut push = |content, bytes: usize, after| match (waiting.back_mut(), content) {
            (Some(Entry { content: Content::Filtered(before), after: end, .. }), Content::Filtered(more)) => {
                (*before, *end) = (*before + more, after);
            }
            (_, content) => {
                held.take(bytes + ENTRY_BYTES);
                waiting.push_back(Entry { content, bytes: bytes + ENTRY_BYTES, after });
            }
        };
        for record in &page.records {
            match self.matching(record, lane.replay) {
                Some(event) => {
                    let pending = Pending { offset: record.queue_offset, event, retries: 0 };
                    push(Content::Event(pending), record.body.len(), queue::behind(record));
                }
                None => push(Content::Filtered(1), 0, queue::behind(record)),
            }
        }
        if page.records.is_empty() {
            push(page.missing.map_or(Content::Filtered(0), Content::Missing), 0, page.after);
        }
    }

    fn matching(&self, record: &Record, replay: Option<u64>) -> Option<Result<Event, (Bytes, String)>> {
        let tested = crate::history::event_of(record).and_then(|event| {
            let event = replay.map_or_else(|| event.clone(), |number| event.replayed(number));
            Ok(self.pattern.matches(&event).map_err(|error| error.to_string())?.then_some(event))
        });
        tested.map_err(|why| (Bytes::copy_from_slice(&record.body), why)).transpose()
    }

    /// Takes entries up to the size of a batch. A gap is a batch of its own.
    fn take_batch(&self, waiting: &mut VecDeque<Entry>) -> Vec<Entry> {
        let size = self.target.batch_size().min(self.pacer.batch_size());
        let (mut batch, mut events) = (Vec::new(), 0);
        while let Some(entry) = waiting.pop_front_if(|entry| match entry.content {
            Content::Filtered(_) => true,
            Content::Missing(_) => batch.is_empty(),
            Content::Event(_) => events < size,
        }) {
            let is_gap = matches!(entry.content, Content::Missing(_));
            events += usize::from(matches!(entry.content, Content::Event(_)));
            batch.push(entry);
            if is_gap {
                break;
            }
        }
        batch
    }

    /// Returns the bytes that the batch held, and the position behind it.
    async fn deliver_batch(&self, lane: &Lane, batch: Vec<Entry>) -> (usize, Result<Position, Unfinished>) {
        let (mut bytes, mut after, mut filtered) = (0, Position::at(0), 0);
        let mut pending = Vec::with_capacity(batch.len());
        for entry in batch {
            (bytes, after) = (bytes + entry.bytes, entry.after);
            match entry.content {
                Content::Filtered(count) => filtered += count,
                Content::Event(event) => pending.push(event),
                Content::Missing(offsets) if self.spec.errors_tolerance == ErrorsTolerance::None => {
                    let why = format!("{} events were gone before they were read", offsets.end - offsets.start);
                    return (bytes, Err(Unfinished { offset: offsets.start, stop: Some((offsets.end, None, why)) }));
                }
                Content::Missing(offsets) => self.run.note_missing(&lane.name, &offsets),
            }
        }
        let delivered = self.deliver(lane, pending).await;
        if filtered > 0 && delivered.is_ok() {
            self.run.count(|counts| counts.filtered += filtered);
        }
        (bytes, delivered.map(|()| after))
    }
}

/// Bytes that a queue has read and not delivered.
struct Held {
    queue: usize,
    node: Arc<AtomicUsize>,
}

impl Held {
    fn has_room(&self) -> bool {
        self.queue == 0 || (self.queue < QUEUE_BYTES && self.node.load(Ordering::Relaxed) < NODE_BYTES)
    }

    fn take(&mut self, bytes: usize) {
        self.queue += bytes;
        self.node.fetch_add(bytes, Ordering::Relaxed);
    }

    fn release(&mut self, bytes: usize) {
        self.queue -= bytes;
        self.node.fetch_sub(bytes, Ordering::Relaxed);
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.release(self.queue);
    }
}
