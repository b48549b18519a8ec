//! An in-memory queue for tests. Behaves like a broker, and simulates its failures on request. Used as a source
//! directly, and as the storage of a target in `memory_sink`.
//!
//! Uses nothing of the code under test except for the interfaces in `ports`, so that its content can be used to verify
//! that code.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{ClusterId, Epoch, Generation, Incarnation, InstanceIdentity, StreamId};
use causeway_core::provenance::{PROPERTY, ProvenanceWriter, StreamKey};
use causeway_rocketmq::wire::record::{Record, body_crc};
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::Instant;

use crate::ports::{Bounds, Queue, Read, Source};
use crate::request_error::RequestError;

/// Maximum number of messages per response, as with an unmodified broker.
const PULL: usize = 32;

#[derive(Debug, Clone, Default)]
pub struct Message {
    pub flag: i32,
    pub body: Bytes,
    pub properties: Bytes,
    pub sys_flag: i32,
    pub born_timestamp: i64,
    pub reconsume_times: i32,
}

/// A copy of a message of the topic `orders` at an instance.
pub fn copy_of(instance: InstanceIdentity, offset: i64) -> Message {
    let key = StreamKey { cluster: ClusterId(1), stream: StreamId(2), generation: Generation(0) };
    let mut properties = format!("{PROPERTY}\x01").into_bytes();
    let stamp = ProvenanceWriter::new(key, Epoch(1), instance, "b", "orders", 0, Incarnation(0));
    stamp.write(&mut properties, &[], offset..=offset, 1);
    properties.push(2);
    Message { properties: properties.into(), ..message(0) }
}

/// A message with a number.
pub fn message(number: u64) -> Message {
    Message {
        body: Bytes::from(format!("message {number}")),
        properties: Bytes::from(format!("KEYS\x01{number}\x02")),
        born_timestamp: 1_000 + i64::try_from(number / 3).unwrap(),
        ..Message::default()
    }
}

#[derive(Clone, Default)]
pub struct MemoryQueue {
    inner: Arc<Mutex<Inner>>,
    grown: Arc<Notify>,
}

#[derive(Default)]
struct Inner {
    records: Vec<Record>,
    minimum: usize,
    /// Never repeated, so that a replaced record differs from the original.
    stored: i64,
    /// Offsets that the broker silently omits.
    hidden: BTreeSet<i64>,
    /// Times from which on the record at an offset, and those after it, can be read.
    shown_from: BTreeMap<usize, Instant>,
    /// Time until which nothing is answered.
    frozen_until: Option<Instant>,
    /// Offsets of records that cannot be decoded.
    undecodable: BTreeSet<i64>,
    from_slave: bool,
    connection: u64,
    failing: u32,
    refuses_reads: bool,
    failing_after: Option<u64>,
    reads: u64,
    /// Number of messages that the last read asked for.
    asked: u32,
    history_limit: Option<u64>,
}

impl MemoryQueue {
    pub fn append_all(&self, messages: impl IntoIterator<Item = Message>) -> i64 {
        let mut inner = self.inner.lock().unwrap();
        let first = inner.records.len();
        for message in messages {
            let queue_offset = i64::try_from(inner.records.len()).unwrap();
            inner.stored += 1;
            let host = SocketAddr::from((Ipv4Addr::LOCALHOST, 10911));
            let record = Record {
                queue_id: 0,
                flag: message.flag,
                queue_offset,
                physical_offset: inner.stored * 1000,
                sys_flag: message.sys_flag,
                born_timestamp: message.born_timestamp,
                born_host: host,
                store_timestamp: 5_000 + inner.stored,
                store_host: host,
                reconsume_times: message.reconsume_times,
                prepared_transaction_offset: 0,
                body_crc: body_crc(&message.body),
                body: message.body,
                topic: "orders".into(),
                properties: message.properties,
            };
            inner.records.push(record);
        }
        drop(inner);
        self.grown.notify_waiters();
        i64::try_from(first).unwrap()
    }

    pub fn record(&self, offset: i64) -> Record {
        self.records()[usize::try_from(offset).unwrap()].clone()
    }

    pub fn records(&self) -> Vec<Record> {
        self.inner.lock().unwrap().records.clone()
    }

    /// Loses everything from an offset on.
    pub fn truncate(&self, length: usize) {
        let mut inner = self.inner.lock().unwrap();
        inner.records.truncate(length);
        inner.shown_from.split_off(&length);
    }

    /// Stores further messages, but makes them readable only after a while.
    pub fn show_later(&self, wait: Duration) {
        let mut inner = self.inner.lock().unwrap();
        let next = inner.records.len();
        inner.shown_from.insert(next, Instant::now() + wait);
    }

    /// Answers nothing for a while.
    pub fn freeze(&self, wait: Duration) {
        let (mut inner, until) = (self.inner.lock().unwrap(), Instant::now() + wait);
        inner.frozen_until = inner.frozen_until.max(Some(until));
    }

    pub fn answers(&self) -> Result<(), RequestError> {
        let is_frozen = self.inner.lock().unwrap().frozen_until.is_some_and(|until| Instant::now() < until);
        if is_frozen { Err(RequestError::new(ErrorCode::Unreachable, "the broker is frozen")) } else { Ok(()) }
    }

    /// Removes everything before an offset.
    pub fn retain_from(&self, minimum: usize) {
        self.inner.lock().unwrap().minimum = minimum;
    }

    pub fn hide(&self, offsets: impl IntoIterator<Item = i64>) {
        self.inner.lock().unwrap().hidden.extend(offsets);
    }

    pub fn make_undecodable(&self, offset: i64) {
        self.inner.lock().unwrap().undecodable.insert(offset);
    }

    pub fn corrupt(&self, offset: usize) {
        self.inner.lock().unwrap().records[offset].body = Bytes::from_static(b"other bytes");
    }

    /// Uses another connection for the next responses.
    pub fn reconnect(&self) {
        self.inner.lock().unwrap().connection += 1;
    }

    pub fn serve_as_slave(&self, from_slave: bool) {
        self.inner.lock().unwrap().from_slave = from_slave;
    }

    /// Number of messages that the last read asked for.
    pub fn asked(&self) -> u32 {
        self.inner.lock().unwrap().asked
    }

    pub fn fail_reads(&self, times: u32) {
        self.inner.lock().unwrap().failing = times;
    }

    /// Refuses reads and tells its bounds, like a queue that takes messages and is no read queue.
    pub fn refuse_reads(&self) {
        self.inner.lock().unwrap().refuses_reads = true;
    }

    /// Fails after this number of further reads.
    pub fn fail_reads_after(&self, reads: u64) {
        let mut inner = self.inner.lock().unwrap();
        inner.failing_after = Some(inner.reads + reads);
    }

    /// Sets the limit for cold reads, in bytes per five seconds.
    pub fn limit_history(&self, bytes: Option<u64>) {
        self.inner.lock().unwrap().history_limit = bytes;
    }

    pub fn reads(&self) -> u64 {
        self.inner.lock().unwrap().reads
    }

    /// Number of stored records, and of those that are readable.
    pub fn lengths(&self) -> (usize, usize) {
        let inner = self.inner.lock().unwrap();
        (inner.records.len(), Self::shown(&inner))
    }

    fn shown(inner: &Inner) -> usize {
        let hidden = inner.shown_from.iter().find(|(_, from)| Instant::now() < **from);
        hidden.map_or(inner.records.len(), |(offset, _)| inner.records.len().min(*offset))
    }

    fn ends(inner: &Inner) -> Bounds {
        let maximum = i64::try_from(Self::shown(inner)).unwrap();
        Bounds { minimum: i64::try_from(inner.minimum).unwrap().min(maximum), maximum }
    }

    fn read_now(&self, offset: i64, maximum_messages: u32) -> Result<Read, RequestError> {
        let mut inner = self.inner.lock().unwrap();
        inner.reads += 1;
        let has_failed = inner.failing_after.is_some_and(|last| inner.reads > last);
        if inner.failing > 0 || has_failed {
            inner.failing = inner.failing.saturating_sub(1);
            return Err(RequestError::new(ErrorCode::Unreachable, "the broker does not answer"));
        }
        if inner.refuses_reads {
            return Err(RequestError::new(ErrorCode::InstanceRefused, "queueId[4] is illegal"));
        }
        let bounds = Self::ends(&inner);
        let mut records = Vec::new();
        if (bounds.minimum..bounds.maximum).contains(&offset) {
            let most = PULL.min(usize::try_from(maximum_messages).unwrap());
            let visible = inner.records[usize::try_from(offset).unwrap()..Self::shown(&inner)].iter();
            records.extend(visible.filter(|record| !inner.hidden.contains(&record.queue_offset)).take(most).cloned());
        }
        if records.iter().any(|record| inner.undecodable.contains(&record.queue_offset)) {
            return Err(RequestError::new(ErrorCode::Malformed, "record at byte 0 has a bad size"));
        }
        let (from_slave, connection) = (inner.from_slave, inner.connection);
        Ok(Read { records, left_out: None, bounds, from_slave, traces: None, connection })
    }
}

impl Queue for MemoryQueue {
    async fn read(&self, offset: i64, maximum_messages: u32, wait: Duration) -> Result<Read, RequestError> {
        yield_now().await;
        self.answers()?;
        self.inner.lock().unwrap().asked = maximum_messages;
        let grown = self.grown.notified();
        let read = self.read_now(offset, maximum_messages)?;
        if read.records.is_empty() && offset == read.bounds.maximum && !wait.is_zero() {
            // The next response is returned at once, whether the queue has grown or the wait has ended.
            let _grew = tokio::time::timeout(wait, grown).await;
            return self.read_now(offset, maximum_messages);
        }
        Ok(read)
    }

    async fn bounds(&self) -> Result<Bounds, RequestError> {
        yield_now().await;
        self.answers()?;
        Ok(Self::ends(&self.inner.lock().unwrap()))
    }
}

impl Source for MemoryQueue {
    async fn offset_at(&self, timestamp: i64) -> Result<i64, RequestError> {
        yield_now().await;
        let inner = self.inner.lock().unwrap();
        let before = inner.records.iter().take_while(|record| record.store_timestamp < timestamp).count();
        Ok(i64::try_from(before).unwrap())
    }

    async fn history_limit(&self) -> Result<Option<u64>, RequestError> {
        Ok(self.inner.lock().unwrap().history_limit)
    }
}
