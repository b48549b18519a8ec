//! Detects a topic that was deleted and created again between two reads over the same connection.
//!
//! A broker holds a pull at the end of a queue until that offset exists. If the topic is created again meanwhile and
//! outgrows its old length, the pull returns messages of the new queue, and nothing in the response shows it. The last
//! record that was read does: another one is in its place, also if it had expired.
//!
//! Reading it again after every pull would double the requests. But the commit log must have grown by the rest of the
//! old queue and the beginning of the new one, which are at least as many records as the old queue had. So it is read
//! again only after such a jump, which a queue with steady traffic does not see.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_rocketmq::wire::record::Record;

use crate::boundary::fingerprint_at;
use crate::ports::{Bounds, LeftOut, Queue, Read, Source};
use crate::request_error::RequestError;

/// Size of a record without body, topic and properties, in bytes.
const SMALLEST_RECORD: i64 = 91;

/// A source whose reads fail if its queue was created again. The reader then compares the last copied record, as after
/// any failure, and raises the fault. Clones share their state.
#[derive(Clone)]
pub struct RecreationGuard<S> {
    source: S,
    last: Arc<Mutex<Option<LastRead>>>,
}

/// A record that was read, or had expired. Another one at its offset belongs to a new queue.
#[derive(Debug, Clone, Copy)]
pub struct KnownRecord {
    pub offset: i64,
    fingerprint: u64,
}

impl KnownRecord {
    /// The last record that a read from an offset has identified.
    pub fn last_of(read: &Read, offset: i64) -> Option<Self> {
        if let Some(LeftOut { last, .. }) = read.left_out {
            return last.fingerprint.map(|fingerprint| Self { offset: last.offset, fingerprint });
        }
        let expired = || fingerprint_at(read, offset).map(|fingerprint| Self { offset, fingerprint });
        read.records.last().map(Self::of).or_else(expired)
    }

    fn of(record: &Record) -> Self {
        Self { offset: record.queue_offset, fingerprint: record.fingerprint() }
    }

    /// Compares it with a later read of its offset.
    ///
    /// # Errors
    /// [`RequestError`] if another record is there. One that has expired proves nothing.
    pub fn expect_in(self, read: &Read) -> Result<(), RequestError> {
        let found = read.records.first().filter(|record| record.queue_offset == self.offset);
        if found.is_none_or(|record| record.fingerprint() == self.fingerprint) {
            return Ok(());
        }
        let why = format!("the source has another message at offset {} than when it was read", self.offset);
        Err(RequestError::new(ErrorCode::InstanceRefused, why))
    }
}

#[derive(Clone, Copy)]
struct LastRead {
    record: KnownRecord,
    /// Position in the commit log.
    position: i64,
    /// End of the queue at that time.
    end: i64,
}

impl LastRead {
    fn of(read: &Read) -> Option<Self> {
        read.records.last().map(|record| Self::at(record, read))
    }

    fn at(record: &Record, read: &Read) -> Self {
        Self { record: KnownRecord::of(record), position: record.physical_offset, end: read.bounds.maximum }
    }

    /// True if the commit log has room for a new queue between this record and a later one.
    fn leaves_room_before(&self, record: &Record) -> bool {
        let between = record.physical_offset.saturating_sub(self.position);
        record.queue_offset > self.record.offset && between >= self.end.saturating_mul(SMALLEST_RECORD)
    }
}

/// True if the commit log has room for a new queue between two records of a read, which may come from several pulls.
fn jumps_within(read: &Read) -> bool {
    // The pulls asked only for records that the queue had at the first one.
    let room = read.records.last().map_or(0, |last| last.queue_offset.saturating_mul(SMALLEST_RECORD));
    read.records.iter().zip(read.records.iter().skip(1)).any(|(record, next)| {
        let between = next.physical_offset.saturating_sub(record.physical_offset);
        between >= room && between.saturating_sub(i64::try_from(record.encoded_len()).unwrap_or(0)) >= room
    })
}

impl<S: Source> RecreationGuard<S> {
    pub fn new(source: S) -> Self {
        Self { source, last: Arc::default() }
    }

    /// Reads the record before an offset, for a reader that has not compared it itself.
    pub async fn begin_at(&self, offset: i64) {
        if offset > 0 {
            // The next read reports why this one failed.
            let _ = self.read(offset.saturating_sub(1), 1, Duration::ZERO).await;
        }
    }

    fn last(&self) -> MutexGuard<'_, Option<LastRead>> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn expect_unchanged(&self, known: KnownRecord) -> Result<(), RequestError> {
        known.expect_in(&self.source.read(known.offset, 1, Duration::ZERO).await?)
    }
}

impl<S: Source> Queue for RecreationGuard<S> {
    async fn read(&self, offset: i64, maximum_messages: u32, wait: Duration) -> Result<Read, RequestError> {
        let read = self.source.read(offset, maximum_messages, wait).await?;
        let Some(first) = read.records.first() else {
            if let Some(record) = KnownRecord::last_of(&read, offset) {
                *self.last() = Some(LastRead { record, position: 0, end: 0 });
            }
            return Ok(read);
        };
        let before = *self.last();
        let before = before.filter(|before| before.leaves_room_before(first));
        if let Some(before) = before.or_else(|| jumps_within(&read).then(|| LastRead::at(first, &read))) {
            // Boxed, because every read contains this future.
            Box::pin(self.expect_unchanged(before.record)).await?;
        }
        *self.last() = LastRead::of(&read);
        Ok(read)
    }

    async fn bounds(&self) -> Result<Bounds, RequestError> {
        self.source.bounds().await
    }
}

impl<S: Source> Source for RecreationGuard<S> {
    async fn offset_at(&self, timestamp: i64) -> Result<i64, RequestError> {
        self.source.offset_at(timestamp).await
    }

    fn leave_slave(&self) {
        self.source.leave_slave();
    }

    async fn history_limit(&self) -> Result<Option<u64>, RequestError> {
        self.source.history_limit().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::{MemoryQueue, message};

    fn guarded(messages: u64) -> (MemoryQueue, RecreationGuard<MemoryQueue>) {
        let queue = MemoryQueue::default();
        queue.append_all((0..messages).map(message));
        (queue.clone(), RecreationGuard::new(queue))
    }

    async fn first_at(guard: &RecreationGuard<MemoryQueue>, offset: i64) -> Result<Option<i64>, RequestError> {
        Ok(guard.read(offset, 32, Duration::ZERO).await?.records.first().map(|record| record.queue_offset))
    }

    #[tokio::test]
    async fn a_queue_that_is_created_again_and_outgrows_the_old_one_is_not_read_on() {
        let (queue, guard) = guarded(20);
        guard.begin_at(20).await;
        queue.truncate(0);
        queue.append_all((100..130).map(message));
        for _ in 0..2 {
            assert!(first_at(&guard, 20).await.unwrap_err().why.contains("another message at offset 19"));
        }
        assert_eq!(first_at(&guard, 0).await, Ok(Some(0)), "an operator restarts it");
    }

    #[tokio::test]
    async fn a_jump_within_a_read_has_its_first_record_read_again() {
        let (queue, guard) = guarded(140);
        // Messages of other queues.
        queue.truncate(40);
        queue.append_all([message(7)]);
        assert_eq!((first_at(&guard, 20).await, queue.reads()), (Ok(Some(20)), 2));
    }

    #[tokio::test]
    async fn steady_traffic_costs_no_request_and_a_jump_of_the_commit_log_one() {
        let (queue, guard) = guarded(64);
        assert_eq!([first_at(&guard, 0).await, first_at(&guard, 32).await], [Ok(Some(0)), Ok(Some(32))]);
        assert_eq!(queue.reads(), 2);
        for (next, has_expired, reads) in [(64, false, 4), (65, true, 6)] {
            // Messages of other queues.
            queue.append_all((0..100).map(message));
            queue.truncate(next);
            queue.append_all([message(7)]);
            queue.retain_from(if has_expired { next } else { 0 });
            let offset = i64::try_from(next).unwrap();
            assert_eq!((first_at(&guard, offset).await, queue.reads()), (Ok(Some(offset)), reads));
        }
    }
}
