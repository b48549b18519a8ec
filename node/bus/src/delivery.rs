//! Runs a target: reads each queue of its bus, selects events by the rule's pattern, and delivers them in batches.
//!
//! A position advances over a batch when all earlier batches of its queue are done. With a concurrency of 1 a queue has
//! one batch at a time, which keeps its order.

mod attempts;

use std::collections::VecDeque;
use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use causeway_core::bus::{BusSpec, Position, Skip, TargetSpec};
use causeway_core::delivery::ErrorsTolerance;
use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_core::provenance::REASON_PROPERTY;
use causeway_replication::read::cursor::behind;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::wire::record::Record;
use causeway_rules::pattern::Pattern;
use causeway_runtime::readers::feed::Page;
use causeway_runtime::readers::queue::{self, Part, QueueReader};
use causeway_runtime::readers::run::{Ended, Run, WHOLE, waits};
use causeway_runtime::readers::topic::follow;
use causeway_targets::Event;
use futures::future::join_all;
use futures::stream::{FuturesOrdered, unfold};
use futures::{FutureExt as _, Stream, StreamExt as _};
use tokio::sync::Semaphore;

use crate::cloud_event::NewEvent;
use crate::open;
use crate::sender::Sender;
use crate::trace::Recorder;
use crate::writer::Writer;

/// Bytes that one queue reads ahead: usually, and while the node is short of memory.
const QUEUE_BYTES: usize = 2 << 20;
const FEW_BYTES: usize = 64 << 10;
/// Memory of an entry besides its event, in bytes.
const ENTRY_BYTES: usize = 128;
/// Batches of a queue that may be begun for each request in flight. The others go on while some wait for a retry.
const BATCHES_PER_REQUEST: usize = 32;
/// Interval at which secrets in files are read again.
const SECRET_INTERVAL: Duration = Duration::from_secs(30);

/// What all queues of a target share.
pub(crate) struct Delivery<'r> {
    run: &'r Run,
    pub(crate) writer: Arc<Writer>,
    spec: &'r TargetSpec,
    pattern: Pattern,
    sender: Sender,
    requests: Semaphore,
    /// None if deliveries are not recorded.
    recorder: Option<Recorder>,
}

/// One step in a queue.
struct Entry {
    content: Content,
    bytes: usize,
    after: Position,
    /// Keeps the page of an event in the node's budget.
    page: Option<Arc<Page>>,
}

impl Entry {
    fn new(content: Content, after: Position) -> Self {
        Self { content, bytes: 0, after, page: None }
    }
}

/// An event, or its text and the reason why it is none.
type Parsed = Result<Event, (Bytes, String)>;

enum Content {
    /// Messages that the pattern left out, if any.
    Filtered(u64),
    Missing(Range<i64>),
    Event(Pending),
}

/// A message that has to be delivered.
struct Pending {
    offset: i64,
    event: Parsed,
    /// Set if the event stands for one that its bus could not store.
    refused: Option<String>,
    /// Queue and offset of the original, if the message is a copy.
    original: Option<(String, i64)>,
    retries: u32,
}

impl Pending {
    fn id(&self) -> Option<String> {
        self.event.as_ref().ok().map(|event| event.id().to_owned())
    }

    /// The queue and offset that records of its deliveries name.
    fn place(&self, lane: &Lane) -> (String, i64) {
        self.original.clone().unwrap_or_else(|| (lane.queue.clone(), self.offset))
    }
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

impl<'r> Delivery<'r> {
    /// Waits until the target can be created.
    pub(crate) async fn open(
        run: &'r Run,
        writer: Arc<Writer>,
        pattern: &str,
        spec: &'r TargetSpec,
    ) -> Result<Self, Ended> {
        let mut waits = waits();
        let (pattern, opened) = loop {
            let pattern = Pattern::compile_for_bus(pattern)
                .map_err(|_| RequestError::new(ErrorCode::InvalidFilter, "this build cannot read the rule's pattern"));
            match pattern.and_then(|pattern| Ok((pattern, open::for_run(&writer, &run.id)?))) {
                Ok(opened) => break opened,
                Err(error) => run.back_off(WHOLE, &error, &mut waits).await?,
            }
        };
        run.clear(WHOLE);
        let requests = Semaphore::new(usize::try_from(spec.concurrency.max(1)).unwrap_or(1));
        let sender = Sender::new(opened, spec.events_per_second);
        Ok(Self { run, writer, spec, pattern, sender, requests, recorder: None })
    }

    /// Records the attempts, if the bus asks for that.
    pub(crate) fn recording(self, bus: &Arc<BusSpec>, rule: &Name) -> Self {
        let place = self.sender.place();
        Self { recorder: bus.traces.then(|| Recorder::new(bus, rule, &self.spec.id, place)), ..self }
    }

    /// Writes records and watches secrets for as long as `reading` lasts.
    pub(crate) async fn during<T>(&self, reading: impl Future<Output = T>) -> T {
        let recording = join_all(self.recorder.iter().map(|recorder| recorder.keep(&self.writer)));
        let beside = futures::future::join(recording, self.watch_secrets()).then(|_| std::future::pending());
        let result = futures::future::select(pin!(reading), pin!(beside)).await.factor_first().0;
        join_all(self.recorder.iter().map(|recorder| recorder.flush(&self.writer))).await;
        result
    }

    /// Delivers the events in the topic of the run.
    pub(crate) async fn read_bus(&self) -> Result<(), Ended> {
        follow(self.run, async |reader: QueueReader<'r>| {
            let replay = if let queue::Lane::Replay(number) = reader.lane { Some(number) } else { None };
            let lane = Lane { name: reader.name.clone(), queue: reader.queue.1.to_string(), replay };
            let parts = unfold(reader, |mut reader| async move { Some((reader.next().await?, reader)) });
            self.deliver_queue(parts.map(|part| self.entries(&part, replay)), &lane).await;
        })
        .await;
        Ok(())
    }

    /// Delivers what a source has read in one queue: a gap, or events with their offsets.
    pub(crate) async fn deliver_made(
        &self,
        queue: &str,
        missing: Option<Range<i64>>,
        events: Vec<(i64, NewEvent)>,
        after: Position,
    ) -> Result<(), Ended> {
        let made = events.into_iter().map(|(offset, event)| {
            let parsed = Event::read(&event.text).map_err(|why| (event.text.clone(), why));
            let pending =
                self.matching(offset, &parsed, None).map(|pending| Pending { refused: event.refused, ..pending });
            Entry::new(pending.map_or(Content::Filtered(1), Content::Event), Position::at(offset + 1))
        });
        let entries = made.chain([Entry::new(missing.map_or(Content::Filtered(0), Content::Missing), after)]).collect();
        let lane = Lane { name: queue.to_owned(), queue: queue.to_owned(), replay: None };
        self.deliver_queue(futures::stream::iter([entries]), &lane).await;
        self.run.may_send()
    }

    /// Ends the run when a secret has another value, so that the next run uses it. Never returns.
    async fn watch_secrets(&self) {
        loop {
            tokio::time::sleep(SECRET_INTERVAL).await;
            if !self.sender.opened.secrets.is_empty()
                && open::for_run(&self.writer, &self.run.id).is_ok_and(|now| now.secrets != self.sender.opened.secrets)
            {
                self.run.end.stop();
            }
        }
    }

    async fn deliver_queue(&self, pages: impl Stream<Item = Vec<Entry>>, lane: &Lane) {
        let (mut pages, mut waiting, mut begun, mut held) = (pin!(pages), VecDeque::new(), FuturesOrdered::new(), 0);
        let limit = || if self.run.feeds.budget.is_scarce() { FEW_BYTES } else { QUEUE_BYTES };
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
                    held -= bytes;
                    match result {
                        Ok(after) => self.run.advance(&lane.name, after),
                        Err(unfinished) => return self.end_at(lane, unfinished),
                    }
                }
                page = pages.next(), if has_pages && held < limit() => match page {
                    Some(page) => held += page.into_iter().map(|entry| push(&mut waiting, entry)).sum::<usize>(),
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

    /// Applies the pattern to a part of a bus. The first target that reads a page parses it for all.
    fn entries(&self, part: &Part, replay: Option<u64>) -> Vec<Entry> {
        let parse = |record: &Record| {
            crate::history::event_of(record).map_err(|why| (Bytes::copy_from_slice(&record.body), why))
        };
        let shared = part
            .page
            .as_ref()
            .and_then(|page| page.parsed(|records| records.iter().map(parse).collect::<Vec<Parsed>>()));
        let entries = part.records().map(|(index, record)| {
            let parsed = shared.and_then(|shared| shared.get(index).cloned()).unwrap_or_else(|| parse(record));
            let pending = self.matching(record.queue_offset, &parsed, replay).map(|pending| Pending {
                refused: record.property(REASON_PROPERTY).map(|why| String::from_utf8_lossy(why).into_owned()),
                original: crate::trace::original_of(record),
                ..pending
            });
            Entry::new(pending.map_or(Content::Filtered(1), Content::Event), behind(record))
        });
        let mut entries: Vec<Entry> = entries.collect();
        if let Some((last, page)) =
            entries.iter_mut().rfind(|entry| matches!(entry.content, Content::Event(_))).zip(part.page.as_ref())
        {
            (last.bytes, last.page) = (page.bytes, Some(Arc::clone(page)));
        }
        entries.push(Entry::new(part.missing.clone().map_or(Content::Filtered(0), Content::Missing), part.after));
        entries
    }

    /// None if the pattern leaves the event out.
    fn matching(&self, offset: i64, parsed: &Parsed, replay: Option<u64>) -> Option<Pending> {
        let tested = parsed.clone().and_then(|event| {
            let event = if let Some(number) = replay { event.replayed(number) } else { event };
            let failed = |error: String| (Bytes::copy_from_slice(event.text().as_bytes()), error);
            Ok(self.pattern.matches(&event).map_err(|error| failed(error.to_string()))?.then_some(event))
        });
        Some(Pending { offset, event: tested.transpose()?, refused: None, original: None, retries: 0 })
    }

    /// Takes entries up to the size of a batch. A gap is a batch of its own.
    fn take_batch(&self, waiting: &mut VecDeque<Entry>) -> Vec<Entry> {
        let size = self.sender.opened.batch_size;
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
        let (mut pending, mut pages) = (Vec::with_capacity(batch.len()), Vec::new());
        for entry in batch {
            pages.extend(entry.page);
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

/// Appends an entry, and returns the bytes that it adds. Messages that are left out in a row share one.
fn push(waiting: &mut VecDeque<Entry>, entry: Entry) -> usize {
    if let (Some(Entry { content: Content::Filtered(before), after, .. }), Content::Filtered(more)) =
        (waiting.back_mut(), &entry.content)
    {
        (*before, *after) = (*before + more, entry.after);
        return 0;
    }
    let bytes = entry.bytes + ENTRY_BYTES;
    waiting.push_back(Entry { bytes, ..entry });
    bytes
}
