//! Verifies that the source queue is still the one that was copied, by reading the last copied record again.
//!
//! Offsets are only valid within one incarnation of a queue. After a restart, a reconnection, or a change between
//! master and slave, the last copied record is read again. If another record is there, the queue was truncated,
//! restored or re-created, and continuing would mix two incarnations. This check must precede any use of records from
//! the new connection.

use std::time::Duration;

use causeway_core::checkpoint::{Checkpoint, EXPIRED};
use causeway_core::error_code::ErrorCode;
use causeway_core::fault::Fault;
use causeway_rocketmq::wire::record::Record;

use crate::ports::Last;
use crate::ports::{Queue, Read};
use crate::request_error::RequestError;

/// The last copied record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Boundary {
    pub(crate) offset: i64,
    /// Identifies it.
    pub(crate) witness: Witness,
}

/// Identifies a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Witness {
    /// The record itself was read.
    Fingerprint(u64),
    /// Only the time at which it was stored is known.
    StoredAt(i64),
    /// Only its copy is known. Bodies are copied unchanged.
    Copy { body_crc: u32, body_length: usize },
}

impl Boundary {
    /// Boundary after records that were left out; none if the last one was not read.
    pub(crate) fn behind(last: &Last) -> Option<Self> {
        last.fingerprint.map(|fingerprint| Self { offset: last.offset, witness: Witness::Fingerprint(fingerprint) })
    }

    /// Boundary after a record.
    pub(crate) fn of(record: &Record) -> Self {
        Self { offset: record.queue_offset, witness: Witness::Fingerprint(record.fingerprint()) }
    }

    fn is(&self, record: &Record) -> bool {
        match self.witness {
            Witness::StoredAt(time) => record.store_timestamp == time,
            Witness::Fingerprint(fingerprint) => record.fingerprint() == fingerprint,
            Witness::Copy { body_crc, body_length } => record.body_crc == body_crc && record.body.len() == body_length,
        }
    }
}

/// Compares the record at the boundary with the copied one. Returns no fault if they match, or if the master no longer
/// has the record, so that nothing can be concluded. A slave must return the same record; a missing or different one
/// counts as an outage of the master, not as a fault. Also returns who answered, as in [`Read::answered`], because the
/// result is valid for that server only.
pub(crate) async fn check<Q: Queue>(
    queue: &Q,
    boundary: &Boundary,
) -> Result<(Option<Fault>, (bool, u64)), RequestError> {
    let read = queue.read(boundary.offset, 1, Duration::ZERO).await?;
    Ok((judge(&read, boundary)?, read.answered()))
}

/// Returns a fault if a queue is not the one that a checkpoint was made in. Without a fingerprint, nothing shows that.
///
/// # Errors
/// [`RequestError`] if the source does not answer.
pub async fn check_source<Q: Queue>(queue: &Q, checkpoint: &Checkpoint) -> Result<Option<Fault>, RequestError> {
    let Some(fingerprint) = checkpoint.fingerprint.filter(|_| checkpoint.source_next > 0) else { return Ok(None) };
    let boundary = Boundary { offset: checkpoint.source_next - 1, witness: Witness::Fingerprint(fingerprint) };
    Ok(check(queue, &boundary).await?.0)
}

/// Fingerprint for a checkpoint at the offset after this one, from a read of it.
pub(crate) fn fingerprint_at(read: &Read, offset: i64) -> Option<u64> {
    let record = read.records.first().filter(|record| record.queue_offset == offset);
    record.map(Record::fingerprint).or((!read.from_slave && offset < read.bounds.minimum).then_some(EXPIRED))
}

/// A slave that lags says nothing about the queue.
pub(crate) fn slave_ends_at(maximum: i64) -> RequestError {
    let why = format!("the slave that answers ends at offset {maximum}, before what was copied from its master");
    RequestError::new(ErrorCode::Unreachable, why)
}

fn judge(read: &Read, boundary: &Boundary) -> Result<Option<Fault>, RequestError> {
    let offset = boundary.offset;
    if let Some(record) = read.records.first().filter(|record| record.queue_offset == offset) {
        let has_diverged = !boundary.is(record);
        if has_diverged && read.from_slave {
            let why =
                format!("the slave that answers has another record at offset {offset} than the one that was copied");
            return Err(RequestError::new(ErrorCode::Unreachable, why));
        }
        return Ok(has_diverged.then_some(Fault::SourceDiverged { offset }));
    }
    let (minimum, maximum) = (read.bounds.minimum, read.bounds.maximum);
    let ends_before = minimum <= offset && maximum <= offset;
    match (read.from_slave, ends_before) {
        (true, true) => Err(slave_ends_at(maximum)),
        (true, false) => {
            let why = format!(
                "the slave that answers does not show the last copied record, offset {offset}, with a queue from \
                 {minimum} to {maximum}: nothing says that it is the queue that was copied"
            );
            Err(RequestError::new(ErrorCode::Unreachable, why))
        }
        (false, true) => Ok(Some(Fault::SourceRolledBack { copied: offset.saturating_add(1), maximum })),
        (false, false) => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::{MemoryQueue, message};

    #[tokio::test]
    async fn the_same_record_passes_and_another_one_does_not() {
        let queue = MemoryQueue::default();
        queue.append_all((0..5).map(message));
        let record = queue.record(3);
        let boundary = Boundary::of(&record);
        let check = async || check(&queue, &boundary).await.map(|(fault, _)| fault);
        assert_eq!(check().await, Ok(None));
        queue.truncate(3);
        assert_eq!(check().await, Ok(Some(Fault::SourceRolledBack { copied: 4, maximum: 3 })));
        queue.append_all((100..105).map(message));
        assert_eq!(check().await, Ok(Some(Fault::SourceDiverged { offset: 3 })));
        queue.retain_from(4);
        assert_eq!(check().await, Ok(None), "nothing can be told any more");
    }

    #[tokio::test]
    async fn a_copy_is_a_witness_too_and_a_slave_that_lags_or_diverged_is_an_outage() {
        let queue = MemoryQueue::default();
        queue.append_all((0..5).map(message));
        let record = queue.record(4);
        let witness = Witness::Copy { body_crc: record.body_crc, body_length: record.body.len() };
        assert_eq!(check(&queue, &Boundary { offset: 4, witness }).await, Ok((None, (false, 0))));
        let fault = check(&queue, &Boundary { offset: 3, witness }).await;
        assert_eq!(fault, Ok((Some(Fault::SourceDiverged { offset: 3 }), (false, 0))));
        queue.hide([4]);
        assert_eq!(check(&queue, &Boundary { offset: 4, witness }).await, Ok((None, (false, 0))));
        queue.serve_as_slave(true);
        assert!(check(&queue, &Boundary { offset: 4, witness }).await.is_err(), "it vouches for nothing");
        assert!(check(&queue, &Boundary { offset: 3, witness }).await.is_err());
        queue.truncate(4);
        assert!(check(&queue, &Boundary { offset: 4, witness }).await.is_err());
    }
}
