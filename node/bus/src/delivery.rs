//! Runs a target: reads each queue of its bus, selects events by the rule's pattern, and delivers them in batches.
//!
//! A position advances over an event when all earlier ones of its queue are done. `order` says which events wait for
//! each other, and `backlog` which may be sent next.

mod attempts;
mod backlog;
mod order;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use causeway_core::bus::{BusSpec, Position, Skip, TargetSpec};
use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_core::privacy::Reason;
use causeway_core::provenance::REASON_PROPERTY;
use causeway_replication::read::cursor::behind;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::wire::record::Record;
use causeway_rules::json::Step;
use causeway_rules::pattern::Pattern;
use causeway_runtime::readers::queue::{self, Part, QueueReader};
use causeway_runtime::readers::run::{Ended, Run, WHOLE, waits};
use causeway_runtime::readers::topic::follow;
use causeway_targets::Event;
use futures::future::join_all;
use futures::stream::{FuturesUnordered, poll_fn, unfold};
use futures::{FutureExt as _, Stream, StreamExt as _};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use self::backlog::{Backlog, Batch, Content, Line, Passed};
use self::order::Order;
use crate::made::Made;
use crate::open;
use crate::requests::Requests;
use crate::sender::Sender;
use crate::trace::Recorder;
use crate::writer::Writer;

/// Bytes that one queue reads ahead: usually, and while the node is short of memory.
const QUEUE_BYTES: usize = 2 << 20;
const FEW_BYTES: usize = 64 << 10;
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
    order: Order,
    requests: Requests,
    /// None if deliveries are not recorded.
    recorder: Option<Recorder>,
}

type Entry = backlog::Entry<Pending>;

/// An event, or its text and the reason why it is none.
type Parsed = Result<Event, (Bytes, String)>;

/// A message that has to be delivered.
struct Pending {
    offset: i64,
    event: Parsed,
    /// Set if its body cannot be read, or its bus could not store that.
    refused: Option<String>,
    /// Queue and offset of the original, if the message is a copy.
    original: Option<(String, i64)>,
    retries: u32,
    /// Time of its first failure.
    failed_at: Option<Instant>,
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
    stop: Option<(i64, Option<String>, Reason)>,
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
        let sender = Sender::new(opened, spec.events_per_second);
        let order = Order::of(spec, &sender.opened);
        let requests = Requests::new(most_requests(spec), matches!(order, Order::Key { .. }));
        Ok(Self { run, writer, spec, pattern, sender, order, requests, recorder: None })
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

    /// Delivers what a source reads in one queue, until the channel is closed and empty.
    pub(crate) async fn deliver_made(&self, queue: &str, mut made: mpsc::Receiver<Made>) {
        let lane = Lane { name: queue.to_owned(), queue: queue.to_owned(), replay: None };
        self.deliver_queue(poll_fn(|context| made.poll_recv(context)).map(|made| self.entries_of(made)), &lane).await;
    }

    fn entries_of(&self, Made { missing, events, filtered, after, share }: Made) -> Vec<Entry> {
        let gap = missing.map(|offsets| Entry::new(Content::Missing(offsets.clone()), Position::at(offsets.end)));
        let events = events.into_iter().map(|(offset, event)| {
            let parsed = Event::read(&event.text).map_err(|why| (event.text.clone(), why));
            let pending = self.matching(offset, parsed, event.refused, None);
            Entry::new(self.content(pending), Position::at(offset + 1))
        });
        let mut entries = Vec::from_iter(gap.into_iter().chain(events));
        if let Some((last, share)) = last_event(&mut entries).zip(share) {
            last.bytes = share.bytes();
            last.memory = Some(Arc::new(share));
        }
        entries.push(Entry::new(Content::Filtered(filtered), after));
        entries
    }

    fn content(&self, pending: Option<Pending>) -> Content<Pending> {
        pending.map_or(Content::Filtered(1), |event| Content::Event(self.order.line(event.event.as_ref().ok()), event))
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
        // For the first events of batches that wait. It holds no more than the backlog does.
        let (partly_done, mut first_parts) = mpsc::unbounded_channel();
        let (mut pages, mut backlog, mut begun) = (pin!(pages), Backlog::new(), FuturesUnordered::new());
        let (size, window) = (self.sender.opened.batch_size, most_requests(self.spec) * BATCHES_PER_REQUEST);
        let (mut has_pages, mut unfinished) = (true, None);
        loop {
            self.advance(lane, backlog.pass());
            if let Some(unfinished) = unfinished.take_if(|_| backlog.has_ended()) {
                return self.end_at(lane, unfinished);
            }
            let limit = if self.run.feeds.budget.is_scarce() { FEW_BYTES } else { QUEUE_BYTES };
            let reads = has_pages && unfinished.is_none() && backlog.bytes() < limit;
            // A batch does not wait for events that cannot come.
            let linger = if reads { self.sender.opened.linger } else { Duration::ZERO };
            let may_begin = |begun: usize| begun < window && self.run.may_send().is_ok();
            while may_begin(begun.len())
                && let Some(batch) = backlog.take(size, linger)
            {
                begun.push(self.deliver_batch(lane, batch, &partly_done));
            }
            let due = (!linger.is_zero() && may_begin(begun.len())).then(|| backlog.due_at(size, linger)).flatten();
            tokio::select! {
                biased;
                Some((line, done, failure)) = begun.next() => {
                    backlog.finish(line, &done);
                    if let Some((_, failure)) = failure.filter(|(number, _)| backlog.end_before(*number)) {
                        unfinished = Some(failure);
                    }
                }
                Some(done) = first_parts.recv(), if !begun.is_empty() => backlog.set_done(&done),
                page = pages.next(), if reads => match page {
                    Some(page) => page.into_iter().for_each(|entry| backlog.push(entry)),
                    None => has_pages = false,
                },
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {}
                else => return,
            }
        }
    }

    fn advance(&self, lane: &Lane, passed: Option<Passed>) {
        let Some(Passed { after, filtered, missing }) = passed else { return };
        missing.iter().for_each(|offsets| self.run.note_missing(&lane.name, offsets));
        self.run.count(|counts| counts.filtered += filtered);
        self.run.advance(&lane.name, after);
    }

    fn end_at(&self, lane: &Lane, Unfinished { offset, stop }: Unfinished) {
        if self.run.position(&lane.name).is_none_or(|position| position.next < offset) {
            self.run.advance(&lane.name, Position::at(offset));
        }
        match stop {
            Some((end, event, why)) => {
                self.run.stop_at(Skip { queue: lane.name.clone(), offsets: offset..end }, event, why)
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
            let refused = record.property(REASON_PROPERTY).map(|why| String::from_utf8_lossy(why).into_owned());
            let pending = self.matching(record.queue_offset, parsed, refused, replay);
            let pending = pending.map(|pending| Pending { original: crate::trace::original_of(record), ..pending });
            Entry::new(self.content(pending), behind(record))
        });
        let mut entries: Vec<Entry> = entries.collect();
        if let Some((last, page)) = last_event(&mut entries).zip(part.page.clone()) {
            last.bytes = page.bytes;
            last.memory = Some(page);
        }
        entries.push(Entry::new(part.missing.clone().map_or(Content::Filtered(0), Content::Missing), part.after));
        entries
    }

    /// None if the pattern leaves the event out. The body of a refused one is unknown, so it decides nothing.
    fn matching(&self, offset: i64, parsed: Parsed, refused: Option<String>, replay: Option<u64>) -> Option<Pending> {
        let is_known = |path: &[Step]| !matches!(path.get(1).and_then(Step::member), Some("body" | "value"));
        let tested = parsed.and_then(|event| {
            let event = if let Some(number) = replay { event.replayed(number) } else { event };
            let failed = |error: String| (Bytes::copy_from_slice(event.text().as_bytes()), error);
            let matches = match refused {
                Some(_) => self.pattern.may_match(&event, is_known),
                None => self.pattern.matches(&event).map_err(|error| failed(error.to_string()))?,
            };
            Ok(matches.then_some(event))
        });
        Some(Pending { offset, event: tested.transpose()?, refused, original: None, retries: 0, failed_at: None })
    }

    /// Returns the numbers of the entries that are done, and the first one that is not.
    async fn deliver_batch(
        &self,
        lane: &Lane,
        batch: Batch<Pending>,
        partly_done: &mpsc::UnboundedSender<Vec<u64>>,
    ) -> (Line, Vec<u64>, Option<(u64, Unfinished)>) {
        let Batch { line, mut numbers, events } = batch;
        let offsets = Vec::from_iter(events.iter().map(|event| event.offset));
        let mut told = 0;
        let waits_at = |open| {
            let done = offsets.partition_point(|offset| *offset < open);
            let new = numbers.get(std::mem::replace(&mut told, done)..done).filter(|new| !new.is_empty());
            drop(new.map(|new| partly_done.send(new.to_vec())));
        };
        let failure = self.deliver(lane, events, waits_at).await.err().and_then(|unfinished| {
            let open = numbers.split_off(offsets.partition_point(|offset| *offset < unfinished.offset));
            Some((*open.first()?, unfinished))
        });
        (line, numbers, failure)
    }
}

fn most_requests(spec: &TargetSpec) -> usize {
    usize::try_from(spec.concurrency.max(1)).unwrap_or(1)
}

fn last_event(entries: &mut [Entry]) -> Option<&mut Entry> {
    entries.iter_mut().rfind(|entry| matches!(entry.content, Content::Event(..)))
}
