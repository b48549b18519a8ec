//! Packs records into batches, as decided by the stream's rules.
//!
//! Pure. [`Batcher::stage`] packs records as they arrive, while their bytes are still in the CPU cache.
//! [`Batcher::take`] returns the next send, and [`Batcher::give_back`] recycles its memory.
//!
//! - All messages of a batch have the same compression flags and reconsume count. They also share the born timestamp
//!   of the first, so a batch ends before a message whose own is further from that than the stream allows.
//! - Each body is copied once, into the batch.
//! - A message that is too large for a batch, or that brokers also put into light queues, is sent alone. Messages with
//!   empty bodies are always sent in a batch, because brokers refuse them otherwise.
//! - The order never changes, and no record that should be copied is left out. A record that cannot be copied is a
//!   fault, or is replaced by a [`Letter`] if the stream has a dead-letter topic.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use causeway_core::fault::Fault;
use causeway_core::stream::BornTimestamp;
use causeway_rocketmq::wire::batch::{self, Batch};
use causeway_rocketmq::wire::record::Record;
use causeway_rocketmq::wire::{properties, sys_flag};
use causeway_rocketmq::{Content, OutgoingBatch};

use crate::message_types::LIGHT_QUEUES;
use crate::ports::{Last, LeftOut};
use crate::traces::{MessageTracer, Onward, Outcome};
use crate::transform::filter::Verdict;
use crate::transform::past::Past;
use crate::transform::property_writer::PropertyWriter;
use crate::transform::rulebook::Rulebook;
use crate::write::buffers::Buffers;
use crate::write::dead_letters::Letter;

/// Limits for the size of a send.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    /// Closes a batch at this many encoded bytes, if it has more than one message.
    pub(crate) batch_bytes: usize,
    /// Closes a batch at this many messages.
    pub(crate) batch_messages: usize,
    /// Limit of the target for a body and for a batch.
    pub(crate) message_bytes: usize,
    /// Which messages may share a born timestamp; none if the target stores that of each message.
    pub(crate) born_timestamp: Option<BornTimestamp>,
}

/// A send, with the source records that it covers.
#[derive(Debug, Default)]
pub(crate) struct PreparedSend {
    /// The request; none if all records were left out.
    pub(crate) message: Option<OutgoingBatch>,
    /// Dead letter for the single record that this covers, if it cannot be copied.
    pub(crate) letter: Option<Letter>,
    /// Number of messages to send.
    pub(crate) messages: i64,
    /// Encoded size of the messages.
    pub(crate) bytes: usize,
    /// Source offset of the first covered record, copied or left out.
    pub(crate) first: Option<i64>,
    /// Source offset of the first message to send.
    pub(crate) first_copied: Option<i64>,
    /// Source offset of the last message to send.
    pub(crate) last_copied: Option<i64>,
    /// The last covered record, copied or left out.
    pub(crate) last: Option<Last>,
    /// Number of records that the filter left out.
    pub(crate) filtered: u64,
    /// Number of records that had already passed the target.
    pub(crate) looped: u64,
    /// Size of the covered records, or of their transformed versions where these are larger.
    pub(crate) source_bytes: usize,
    /// Spans of traced messages.
    pub(crate) traced: Vec<Onward>,
}

/// Attributes that all messages of a batch share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Shared {
    sys_flag: i32,
    reconsume_times: i32,
    born_timestamp: i64,
}

#[derive(Debug)]
pub(crate) struct Batcher {
    rules: Rulebook,
    writer: PropertyWriter,
    limits: Limits,
    /// The limits without [`Self::shrink_batches`].
    widest: Limits,
    buffers: Arc<Buffers>,
    /// True if records that cannot be copied become dead letters.
    writes_letters: bool,
    /// Source offset of the record that the target refused, and the reason.
    refused: Option<(i64, String)>,
    /// Complete sends, in order.
    closed: VecDeque<PreparedSend>,
    /// Their source bytes. With a send for each message there are hundreds of them, too many to add up for each send.
    closed_bytes: usize,
    /// The send that receives further records. Its `message` and `bytes` are set when it is closed.
    open: PreparedSend,
    batch: Batch,
    shared: Option<Shared>,
    /// Size of the last batch.
    previous: usize,
    /// Records below this source offset are sent one by one.
    alone_below: i64,
    /// Number of bytes by which transforms enlarged records since the last call of `take_growth`.
    grown: usize,
    /// None if tracing is off.
    tracer: Option<MessageTracer>,
}

/// Result of adding a record.
enum Added {
    Batch,
    /// It is sent alone.
    Single(OutgoingBatch),
    /// It belongs to the next send.
    Next,
}

impl Batcher {
    pub(crate) fn new(rules: Rulebook, writer: PropertyWriter, limits: Limits, buffers: Arc<Buffers>) -> Self {
        Self {
            rules,
            writer,
            limits,
            widest: limits,
            buffers,
            writes_letters: false,
            refused: None,
            closed: VecDeque::new(),
            closed_bytes: 0,
            open: PreparedSend::default(),
            batch: Batch::new(limits.message_bytes),
            shared: None,
            previous: 0,
            alone_below: i64::MIN,
            grown: 0,
            tracer: None,
        }
    }

    /// Sets the tracer.
    pub(crate) fn trace(&mut self, tracer: Option<MessageTracer>) {
        self.tracer = tracer;
    }

    pub(crate) fn tracer(&mut self) -> Option<&mut MessageTracer> {
        self.tracer.as_mut()
    }

    /// Discards all staged records. The next copy follows the copy of the record before this source offset.
    pub(crate) fn restart(&mut self, after_last_copy: i64) {
        self.closed.clear();
        self.closed_bytes = 0;
        self.open = PreparedSend::default();
        self.shared = None;
        self.batch = Batch::new(self.limits.message_bytes);
        self.writer.continue_after(after_last_copy);
    }

    /// Limits further batches to a number of messages and of bytes. A single message may be larger.
    pub(crate) fn shrink_batches(&mut self, (messages, bytes): (usize, usize)) {
        self.limits.batch_messages = self.widest.batch_messages.min(messages);
        self.limits.batch_bytes = self.widest.batch_bytes.min(bytes);
    }

    /// Sends the records below a source offset one by one, to find the one that the target refuses.
    pub(crate) fn one_by_one_below(&mut self, offset: i64) {
        self.alone_below = offset;
    }

    /// Sets whether the target fills light queues. If not, their messages need no sends of their own.
    pub(crate) fn fill_light_queues(&mut self, fills: bool) {
        self.writer.fill_light_queues(fills);
    }

    /// Sets the properties that each message of a batch gets in place of the broker's.
    pub(crate) fn add_in_batches(&mut self, properties: Bytes) {
        self.writer.add_in_batches(properties);
    }

    /// Makes records that cannot be copied dead letters from now on.
    pub(crate) fn write_letters(&mut self) {
        self.writes_letters = true;
    }

    /// Marks a record that the target refused, so that it becomes a dead letter when it is staged again. Returns
    /// `false` if the stream has no dead letters, or if the record was marked before without success.
    pub(crate) fn refuse(&mut self, offset: i64, reason: &str) -> bool {
        let is_known = self.refused.as_ref().is_some_and(|(known, _)| *known == offset);
        if self.writes_letters && !is_known {
            self.refused = Some((offset, reason.to_owned()));
        }
        self.writes_letters && !is_known
    }

    /// History of a record before it reached the source.
    pub(crate) fn past<'r>(&self, record: &'r Record) -> Past<'r> {
        self.rules.past(record)
    }

    /// Recycles the memory of an answered send.
    pub(crate) fn give_back(&self, sent: PreparedSend) {
        if let Some(Content::Batch(bytes)) = sent.message.map(|message| message.content) {
            self.buffers.give_back(bytes);
        }
    }

    /// Packs records that follow the staged ones.
    ///
    /// # Errors
    /// [`Fault::BadRecord`] for the first record that cannot be sent, unless it becomes a dead letter. The records
    /// before it are staged, those after it are not.
    pub(crate) fn stage(&mut self, records: &[Record]) -> Result<(), Fault> {
        for (position, record) in records.iter().enumerate() {
            // A send that is closed here ends with the previous record, from the same or the last response.
            let before = position.checked_sub(1).and_then(|before| records.get(before));
            if let Err(reason) = self.stage_one(record, before) {
                self.close(before);
                if !self.writes_letters {
                    return Err(Fault::BadRecord { offset: record.queue_offset, reason });
                }
                self.push_closed(PreparedSend::of_letter(Letter { record: record.clone(), reason }));
            }
        }
        if let Some(last) = records.last().filter(|_| self.open.first.is_some()) {
            self.open.last = Some(Last::of(last));
        }
        if let Some(tracer) = &mut self.tracer {
            tracer.flush();
        }
        Ok(())
    }

    /// Returns and resets the number of bytes by which transforms enlarged records.
    pub(crate) fn take_growth(&mut self) -> usize {
        std::mem::take(&mut self.grown)
    }

    /// Covers a range that the reader left out. It must follow the staged records.
    pub(crate) fn pass_over(&mut self, left_out: &LeftOut) {
        self.open.filtered = self.open.filtered.saturating_add(left_out.filtered);
        self.open.looped = self.open.looped.saturating_add(left_out.looped);
        self.open.first.get_or_insert(left_out.first);
        self.open.last = Some(left_out.last);
    }

    /// # Errors
    /// The reason why the record cannot be sent.
    fn stage_one(&mut self, record: &Record, before: Option<&Record>) -> Result<(), String> {
        let offset = record.queue_offset;
        if let Some((_, reason)) = self.refused.as_ref().filter(|(refused, _)| *refused == offset) {
            return Err(reason.clone());
        }
        let (mut single, mut held) = (None, record.encoded_len());
        let started = self.tracer.as_mut().and_then(|tracer| tracer.begin(record));
        let judged = self.rules.judge(record);
        let onward = started.zip(self.tracer.as_mut()).and_then(|(started, tracer)| {
            let outcome = judged.as_ref().map_or(Outcome::Bad, |judged| judged.verdict.outcome());
            tracer.judged(started, outcome)
        });
        let judged = judged?;
        match judged.verdict {
            Verdict::Filtered => self.open.filtered = self.open.filtered.saturating_add(1),
            Verdict::Looped => self.open.looped = self.open.looped.saturating_add(1),
            Verdict::Elsewhere => {}
            Verdict::Keep(past) => {
                if offset < self.alone_below {
                    // Skipped records before it must be recorded even if this one is refused.
                    self.close(before);
                }
                let outgoing = judged.changed.as_deref().unwrap_or(record);
                let has_its_body = (outgoing.body_crc, outgoing.body.len()) == (record.body_crc, record.body.len());
                self.writer.body_was(if has_its_body { None } else { Some(record) });
                self.writer.trace(onward.as_ref().map(|onward| onward.context));
                loop {
                    if self.shared.is_none() && self.batch.capacity() == 0 {
                        self.batch.begin(self.buffers.take(self.previous));
                    }
                    match add(&mut self.writer, &mut self.batch, &mut self.shared, &self.limits, outgoing, &past)? {
                        Added::Batch => break,
                        Added::Single(message) => {
                            single = Some(message);
                            break;
                        }
                        Added::Next => self.close(before),
                    }
                }
                let growth = judged.changed.as_ref().map_or(0, |changed| changed.encoded_len().saturating_sub(held));
                (held, self.grown) = (held.saturating_add(growth), self.grown.saturating_add(growth));
                self.open.traced.extend(onward.map(|onward| onward.at(self.open.messages)));
                self.open.messages = self.open.messages.saturating_add(1);
                self.open.first_copied.get_or_insert(offset);
                self.open.last_copied = Some(offset);
                self.writer.continue_after(offset.saturating_add(1));
            }
        }
        self.open.first.get_or_insert(offset);
        self.open.source_bytes = self.open.source_bytes.saturating_add(held);
        if single.is_some() || (self.open.messages > 0 && offset < self.alone_below) {
            self.open.message = single;
            self.close(Some(record));
        }
        Ok(())
    }

    /// The next complete send; if there is none, whatever is staged so far. None if nothing is staged.
    pub(crate) fn take(&mut self) -> Option<PreparedSend> {
        if self.closed.is_empty() {
            self.close(None);
        }
        let ready = self.closed.pop_front()?;
        if self.closed.is_empty() {
            // An idle queue holds no buffers.
            self.closed.shrink_to_fit();
        }
        self.closed_bytes = self.closed_bytes.saturating_sub(ready.source_bytes);
        Some(ready)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.closed.is_empty() && self.open.first.is_none()
    }

    /// Source offset of the first staged record.
    pub(crate) fn position(&self) -> Option<i64> {
        self.closed.front().unwrap_or(&self.open).first
    }

    /// Returns true if a send is complete, or has at least this many source bytes.
    pub(crate) fn holds(&self, source_bytes: usize) -> bool {
        !self.closed.is_empty() || self.open.source_bytes >= source_bytes
    }

    /// Completes the open send, and returns the number of complete sends.
    pub(crate) fn complete(&mut self) -> usize {
        self.close(None);
        self.closed.len()
    }

    /// Number of staged messages.
    pub(crate) fn messages(&self) -> i64 {
        self.closed.iter().chain([&self.open]).map(|ready| ready.messages).sum()
    }

    /// Source bytes of all staged records.
    pub(crate) fn staged_bytes(&self) -> usize {
        self.closed_bytes.saturating_add(self.open.source_bytes)
    }

    /// Completes the open send, unless it is empty. `last` is its last record; none if that is already set.
    fn close(&mut self, last: Option<&Record>) {
        if self.open.first.is_none() {
            return;
        }
        let mut ready = std::mem::take(&mut self.open);
        if let Some(last) = last {
            ready.last = Some(Last::of(last));
        }
        if let Some(shared) = self.shared.take() {
            self.previous = self.batch.len();
            let messages = u32::try_from(self.batch.count()).unwrap_or(u32::MAX);
            ready.message = Some(outgoing(messages, Content::Batch(self.batch.take()), shared));
        }
        ready.bytes = ready.message.as_ref().map_or(0, |message| match &message.content {
            Content::Batch(bytes) => bytes.len(),
            Content::Single { body, properties, .. } => batch::encoded_len(body.len(), properties.len()),
        });
        self.push_closed(ready);
    }

    fn push_closed(&mut self, ready: PreparedSend) {
        self.closed_bytes = self.closed_bytes.saturating_add(ready.source_bytes);
        self.closed.push_back(ready);
    }
}

impl PreparedSend {
    /// Returns true for a single message that brokers also put into light queues.
    pub(crate) fn is_in_light_queues(&self) -> bool {
        match self.message.as_ref().map(|message| &message.content) {
            Some(Content::Single { properties, .. }) => properties::get(properties, LIGHT_QUEUES).is_some(),
            _ => false,
        }
    }

    fn of_letter(letter: Letter) -> Self {
        let last = Last::of(&letter.record);
        let source_bytes = letter.record.encoded_len();
        Self { first: Some(last.offset), last: Some(last), source_bytes, letter: Some(letter), ..Self::default() }
    }
}

/// Adds a record to the batch or makes a single send of it. Fails with the reason if neither is possible.
fn add(
    writer: &mut PropertyWriter,
    batch: &mut Batch,
    shared: &mut Option<Shared>,
    limits: &Limits,
    record: &Record,
    past: &Past<'_>,
) -> Result<Added, String> {
    let own = Shared {
        sys_flag: sys_flag::for_resend(record.sys_flag),
        reconsume_times: record.reconsume_times,
        born_timestamp: past.born(record),
    };
    let expected = writer.expected_length(record);
    let needed = batch::encoded_len(record.body.len(), expected);
    let needs_own_send = !record.body.is_empty() && writer.needs_own_send(record);
    if let Some(shared) = shared {
        let differs = needs_own_send
            || shared.sys_flag != own.sys_flag
            || shared.reconsume_times != own.reconsume_times
            || limits.born_timestamp.is_some_and(|born| !born.allows(own.born_timestamp, shared.born_timestamp));
        let is_full = batch.count() >= limits.batch_messages
            || batch.len().saturating_add(needed) > limits.batch_bytes.min(limits.message_bytes);
        if differs || is_full {
            return Ok(Added::Next);
        }
    }
    writer.share_born(limits.born_timestamp.and(shared.map(|shared| shared.born_timestamp)));
    if needed <= limits.message_bytes && !needs_own_send {
        // The size is an estimate until the properties are written. A further message must not exceed the limit of a
        // batch.
        let usual = if batch.is_empty() { limits.message_bytes } else { limits.batch_bytes };
        batch.set_limit(usual.min(limits.message_bytes));
        let pushed = if PropertyWriter::is_surely_short(record) {
            batch.push_with(record.flag, &record.body, expected, |out| writer.write(record, past, out))
        } else {
            let properties = writer.checked(record, past).map_err(|error| error.to_string())?;
            batch.push(record.flag, &record.body, &properties)
        };
        match pushed {
            Ok(_) => {
                shared.get_or_insert(own);
                return Ok(Added::Batch);
            }
            Err(batch::Error::Full { .. }) if shared.is_some() => return Ok(Added::Next),
            Err(batch::Error::Full { .. }) => {}
            Err(error) => return Err(error.to_string()),
        }
    }
    if record.body.is_empty() {
        return Err("the target takes it neither in a batch nor, because its body is empty, alone".to_owned());
    }
    if record.body.len() > limits.message_bytes {
        let (size, limit) = (record.body.len(), limits.message_bytes);
        return Err(format!("its body of {size} bytes is larger than the {limit} that the target takes"));
    }
    let properties = writer.checked_alone(record, past).map_err(|error| error.to_string())?;
    let content =
        Content::Single { body: Bytes::clone(&record.body), properties: properties.freeze(), flag: record.flag };
    Ok(Added::Single(outgoing(1, content, own)))
}

fn outgoing(messages: u32, content: Content, shared: Shared) -> OutgoingBatch {
    OutgoingBatch {
        sys_flag: shared.sys_flag,
        reconsume_times: shared.reconsume_times,
        ..OutgoingBatch::counted(messages, content, shared.born_timestamp)
    }
}
