//! Checked pages of a source queue, for readers of events. They come from the same [`fetch`] as the records of a copy.

use std::sync::Arc;
use std::time::Duration;

use causeway_core::bus::Position;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{InstanceIdentity, Timestamp};
use causeway_rocketmq::wire::record::Record;

use crate::boundary::{Boundary, Witness};
use crate::condition::Condition;
use crate::gauge::PartitionGauge;
use crate::ports::Source;
use crate::read::fetch::{ReadPosition, Reading, fetch};
use crate::{PartitionExit, ReplicateSettings, Retries};

/// Valid records without a gap; none at the end of the queue.
#[derive(Debug)]
pub struct Records {
    pub records: Vec<Record>,
    pub after: Position,
    /// End of the queue; none if a slave answered.
    pub end: Option<i64>,
}

/// Position behind a record.
#[must_use]
pub fn behind(record: &Record) -> Position {
    Position { next: record.queue_offset.saturating_add(1), stored_at: Some(Timestamp(record.store_timestamp)) }
}

pub struct Cursor<S> {
    reading: Arc<Reading<S>>,
    place: ReadPosition,
    position: Position,
}

impl<S: Source> Cursor<S> {
    /// Begins at a position. While a read is retried, the condition of `gauge` has the reason.
    ///
    /// # Errors
    /// The source is unavailable.
    pub async fn open(
        source: S,
        mut position: Position,
        gauge: Arc<PartitionGauge>,
        settings: Arc<ReplicateSettings>,
        (retries, instance): (&Retries, InstanceIdentity),
    ) -> Result<Self, PartitionExit> {
        let offset = position.next.saturating_sub(1);
        if position.stored_at.is_none() && offset >= 0 {
            // Without the record before it, nothing would show that the queue is created again.
            match source.read(offset, 1, Duration::ZERO).await {
                Ok(read) => {
                    position =
                        read.records.first().filter(|record| record.queue_offset == offset).map_or(position, behind)
                }
                Err(failure) if failure.code == ErrorCode::Malformed => {}
                Err(failure) => return Err(PartitionExit::source_unavailable(failure)),
            }
        }
        let boundary = position.stored_at.map(|time| Boundary { offset, witness: Witness::StoredAt(time.0) });
        let (condition, seed) = (Arc::new(Condition::new(gauge)), position.next.unsigned_abs());
        let reading =
            Arc::new(Reading { compared_end: 0, source, settings, condition, seed, waiting: retries.at(instance) });
        Ok(Self { reading, place: ReadPosition::new(position.next, boundary, None), position })
    }

    /// Waits for records, up to the end of a long poll. Cancellable without loss.
    ///
    /// # Errors
    /// A confirmed fault of the queue, or an outage beyond the retry timeout.
    pub async fn next(&mut self) -> Result<Records, PartitionExit> {
        let mut fetched = fetch(Arc::clone(&self.reading), self.place).await?;
        if fetched.left_out.is_some() {
            // A relay leaves out what has passed too many instances. It forwards a single read unchanged.
            fetched = fetch(Arc::clone(&self.reading), ReadPosition { at_most: 1, ..self.place }).await?;
        }
        self.place = fetched.place;
        self.position = fetched.records.last().map_or(self.position, behind);
        self.reading.condition.flowing(0, false);
        let from_slave = self.place.answered.is_some_and(|(from_slave, _)| from_slave);
        Ok(Records {
            records: fetched.records,
            after: self.position,
            end: (!from_slave).then_some(fetched.bounds.maximum),
        })
    }
}
