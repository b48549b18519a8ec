//! Follows a queue on the relaying side: reads continuously near the broker, drops messages that the stream's filter
//! drops, and sends the others in batches.
//!
//! A read with an invalid record or a gap is forwarded unchanged and unfiltered, and ends the stream. An error is
//! reported and ends the stream too. The owner checks the cause itself, and opens a new stream.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use causeway_cluster::transport::streams::StreamSender;
use causeway_replication::ports::{Bounds, Queue as _, Read, Source};
use causeway_replication::read::recreation::RecreationGuard;
use causeway_replication::read::validate::validate;
use causeway_replication::traces::{MessageTracer, Onward, Started};
use causeway_rocketmq::wire::record::Record;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use crate::relay::compression::{Compression, Packer};
use crate::relay::prefilter::Screen;
use crate::relay::stats::Figures;
use crate::relay::wire::{Answer, Answered, BatchWriter, Follow, Unsendable};

/// Maximum time for which reads of a backlog are collected into one batch.
const LONGEST_GATHERING: Duration = Duration::from_millis(20);

/// An empty reply that arrives faster than this was not delayed by the broker. The next read waits for [`PAUSE`].
const NO_WAIT: Duration = Duration::from_millis(50);
const PAUSE: Duration = Duration::from_millis(100);

/// Upper limit for the wait that an owner requests at the end of a queue.
const LONGEST_WAIT: Duration = Duration::from_secs(60);

/// Batches above this size, in bytes, are compressed on a blocking thread, so that they do not hold up other tasks.
const LONG_WORK: usize = 1024 * 1024;

/// Messages that a stock broker returns for one pull.
const PAGE: u32 = 32;

/// The stream is closed, nothing more can be sent.
pub(crate) struct Over;

pub(crate) struct Following<S> {
    pub(crate) source: RecreationGuard<S>,
    pub(crate) follow: Follow,
    pub(crate) screen: Box<Screen>,
    pub(crate) process: u128,
    pub(crate) sender: StreamSender,
    pub(crate) packer: Packer,
    pub(crate) figures: Arc<Figures>,
    /// None if tracing is disabled.
    pub(crate) tracer: Option<MessageTracer>,
}

struct Position {
    next: i64,
    /// Most messages of the next read.
    at_most: u32,
    /// True if the last read did not reach the end of the queue.
    is_behind: bool,
}

/// Batch that is being collected.
struct Gathered {
    writer: BatchWriter,
    traced: Vec<Onward>,
    answered: Answered,
    bounds: Bounds,
}

impl Gathered {
    fn new(read: &Read, answered: Answered) -> Self {
        Self { writer: BatchWriter::new(), traced: Vec::new(), answered, bounds: read.bounds }
    }

    /// Includes traces in the batch if requested.
    fn traced(self, is_traced: bool) -> Self {
        if is_traced { Self { writer: self.writer.traced(), ..self } } else { self }
    }
}

impl<S: Source> Following<S> {
    /// Sends batches until the stream ends with another reply, or the reader is gone.
    ///
    /// A batch takes one of the `places` while the queue has a backlog. Without one it is a single page, so that any
    /// number of queues needs little memory.
    pub(crate) async fn run(mut self, places: &Semaphore) {
        let next = self.follow.from;
        self.source.begin_at(next).await;
        let mut position = Position { next, at_most: self.follow.maximum_messages.max(1), is_behind: false };
        loop {
            // If nothing can be sent, the reason cannot be reported either.
            let Ok(goes_on) = self.batch(&mut position, places).await else { return };
            if !goes_on {
                return;
            }
        }
    }

    /// Collects and sends one batch. Returns whether the stream continues.
    async fn batch(
        &mut self,
        Position { next, at_most, is_behind }: &mut Position,
        places: &Semaphore,
    ) -> Result<bool, Over> {
        if !self.sender.has_credit() {
            self.figures.waited_for_credit();
            self.sender.wait_for_credit().await;
        }
        let mut place = is_behind.then(|| places.try_acquire().ok()).flatten();
        let began = Instant::now();
        let batch_bytes = usize::try_from(self.follow.batch_bytes).unwrap_or(usize::MAX);
        let mut gathered: Option<Gathered> = None;
        loop {
            let wait = if gathered.is_none() { self.follow.wait.min(LONGEST_WAIT) } else { Duration::ZERO };
            let asked = Instant::now();
            let messages = if place.is_some() { *at_most } else { PAGE.min(*at_most) };
            let read = match self.source.read(*next, messages, wait).await {
                Ok(read) => read,
                Err(failure) => {
                    self.flush(gathered).await?;
                    self.send(Answer::Failed(failure).short()).await?;
                    return Ok(false);
                }
            };
            let answered = self.answered(&read);
            // All records of a batch come from the same broker connection.
            if gathered.as_ref().is_some_and(|gathered| gathered.answered != answered) {
                self.flush(gathered.take()).await?;
            }
            let Bounds { minimum, maximum } = read.bounds;
            let is_at_end = read.records.is_empty() && *next >= minimum && *next == maximum.max(minimum);
            let is_sound = validate(&read.records, *next) == (read.records.len(), None);
            if !is_sound || (read.records.is_empty() && !is_at_end) {
                self.flush(gathered).await?;
                self.give_on(&read, answered).await?;
                return Ok(false);
            }
            if is_at_end && gathered.is_none() && asked.elapsed() < NO_WAIT.min(wait) {
                sleep(PAUSE).await;
            }
            let is_traced = self.tracer.is_some();
            let empty = || Gathered::new(&read, answered).traced(is_traced);
            if let Some(tracer) = &mut self.tracer {
                tracer.answered(asked.elapsed(), None);
            }
            gathered.get_or_insert_with(empty).writer.reserve(&read.records);
            for record in &read.records {
                if gathered.as_ref().is_some_and(|gathered| !gathered.writer.has_room(record)) {
                    self.flush(gathered.take()).await?;
                }
                let batch = gathered.get_or_insert_with(empty);
                if let Some(reason) = self.screen.leaves_out(record) {
                    batch.writer.leave_out(record, reason);
                    self.trace(record, |tracer, started| drop(tracer.judged(started, reason.outcome())));
                } else if batch.writer.add(record).is_ok() {
                    self.trace(record, |tracer, started| {
                        let onward = tracer.onward(started);
                        batch.writer.trace(record.queue_offset, onward.context);
                        batch.traced.push(onward);
                    });
                } else {
                    self.flush(gathered).await?;
                    self.send(Answer::Failed(Unsendable.into()).short()).await?;
                    return Ok(false);
                }
            }
            let batch = gathered.get_or_insert_with(empty);
            batch.bounds = read.bounds;
            *at_most = at_most.saturating_mul(2).min(self.follow.pull_messages.max(1));
            if let Some(last) = read.records.last() {
                *next = last.queue_offset.saturating_add(1);
            }
            let is_full = batch.writer.bytes() >= batch_bytes;
            *is_behind = *next < maximum;
            place = place.or_else(|| is_behind.then(|| places.try_acquire().ok()).flatten());
            if is_full || !*is_behind || place.is_none() || began.elapsed() >= LONGEST_GATHERING {
                self.flush(gathered).await?;
                return Ok(true);
            }
        }
    }

    /// Forwards a read unchanged.
    async fn give_on(&mut self, read: &Read, answered: Answered) -> Result<(), Over> {
        let mut gathered = Gathered::new(read, answered);
        if read.records.iter().try_for_each(|record| gathered.writer.add(record)).is_err() {
            return self.send(Answer::Failed(Unsendable.into()).short()).await;
        }
        self.flush(Some(gathered)).await
    }

    async fn flush(&mut self, gathered: Option<Gathered>) -> Result<(), Over> {
        let Some(Gathered { writer, traced, answered, bounds }) = gathered else { return Ok(()) };
        let (raw, left_out) = (writer.bytes(), writer.left_out());
        let compression = if self.sender.compresses(raw) { Compression::Off } else { self.packer.choose(raw) };
        let (message, is_packed) = if compression != Compression::Off && raw > LONG_WORK {
            let packing = causeway_host::spawn_blocking(move || writer.finish(answered, bounds, compression));
            packing.await.map_err(|_| Over)?
        } else {
            writer.finish(answered, bounds, compression)
        };
        if compression != Compression::Off {
            self.packer.learn(is_packed);
        }
        self.figures.relayed(raw, message.len(), left_out);
        // It only says that the queue is still at its end.
        let is_empty = raw == 0 && left_out == 0;
        let sent =
            if is_empty { self.sender.send_soon(message).await.map_err(|_| Over) } else { self.send(message).await };
        if let Some(tracer) = &mut self.tracer {
            tracer.gone(&traced, None, None, sent.is_err().then_some("reader_gone"));
        }
        sent
    }

    /// Calls `then` if the record is traced.
    fn trace(&mut self, record: &Record, then: impl FnOnce(&mut MessageTracer, Started)) {
        if let Some(tracer) = &mut self.tracer
            && let Some(started) = tracer.begin(record)
        {
            then(tracer, started);
        }
    }

    async fn send(&mut self, message: Bytes) -> Result<(), Over> {
        self.sender.send(message).await.map_err(|_| Over)
    }

    fn answered(&self, read: &Read) -> Answered {
        Answered { process: self.process, connection: read.connection, from_slave: read.from_slave }
    }
}
