//! Looks at the source queue of a dormant partition: one that has no run, because its source gets only copies of what
//! its target has (ADR 42). A look decides nothing. Whatever is not plainly such a copy is left to a run.

use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_rocketmq::wire::record::Record;
use serde::{Deserialize, Serialize};

use crate::boundary::fingerprint_at;
use crate::ports::{Queue, Read};
use crate::read::validate::validate;
use crate::request_error::RequestError;
use crate::settings::ONE_PULL;
use crate::transform::passed::LoopTarget;

/// Content of a queue from an offset on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Look {
    Empty,
    /// Only copies, up to `end`. Has the fingerprints of the record before them, if there is one, and of the last.
    Copies {
        before: Option<u64>,
        end: i64,
        last: u64,
    },
    /// Another message, more than one read returns, a shorter queue, or a refusal.
    Other,
    /// The master does not answer.
    Unknown(String),
}

/// Takes one request if the queue ends at `next`, and usually a second one if it does not.
pub async fn look<Q: Queue>(queue: &Q, next: i64, target: LoopTarget) -> Look {
    match read(queue, next, target).await {
        Ok(look) => look,
        Err(RequestError { code: ErrorCode::Unreachable | ErrorCode::TimedOut | ErrorCode::Busy, why }) => {
            Look::Unknown(why)
        }
        Err(_) => Look::Other,
    }
}

async fn read<Q: Queue>(queue: &Q, next: i64, target: LoopTarget) -> Result<Look, RequestError> {
    let new = queue.maximum().await?.saturating_sub(next);
    if !(1..ONE_PULL.into()).contains(&new) {
        return Ok(if new == 0 { Look::Empty } else { Look::Other });
    }
    // One response has the copies and the record before them, so they are of the same queue.
    let first = (next - 1).max(0);
    let mut read = queue.read(first, ONE_PULL, Duration::ZERO).await?;
    let before = fingerprint_at(&read, first).filter(|_| next > 0);
    if first < read.bounds.minimum {
        read = queue.read(next, ONE_PULL, Duration::ZERO).await?;
    }
    read.records.retain(|record| record.queue_offset >= next);
    Ok(copies(&read, next, target).map_or(Look::Other, |last| Look::Copies {
        before,
        end: last.queue_offset + 1,
        last: last.fingerprint(),
    }))
}

/// The last record, if a master has returned only copies, up to the end of its queue.
fn copies(Read { records, bounds, from_slave, .. }: &Read, next: i64, target: LoopTarget) -> Option<&Record> {
    let is_copy = |record| target.original(record).is_some();
    let is_sound = !from_slave && validate(records, next) == (records.len(), None) && records.iter().all(is_copy);
    records.last().filter(|last| is_sound && last.queue_offset + 1 >= bounds.maximum)
}

#[cfg(test)]
mod tests {
    use causeway_core::checkpoint::EXPIRED;
    use causeway_core::ids::InstanceIdentity;

    use super::*;
    use crate::memory::{MemoryQueue, copy_of, message};

    const PRIMARY: InstanceIdentity = InstanceIdentity(0xa);

    fn copies(count: i64) -> MemoryQueue {
        let queue = MemoryQueue::default();
        queue.append_all((0..count).map(|offset| copy_of(PRIMARY, offset)));
        queue
    }

    async fn at(queue: &MemoryQueue, next: i64) -> Look {
        look(queue, next, LoopTarget::new(PRIMARY, "orders")).await
    }

    #[tokio::test]
    async fn copies_are_passed_with_the_record_before_them() {
        let queue = copies(20);
        let passed = |before| Look::Copies { before, end: 20, last: queue.record(19).fingerprint() };
        assert_eq!((at(&queue, 20).await, queue.reads()), (Look::Empty, 0));
        assert_eq!((at(&queue, 5).await, queue.reads()), (passed(Some(queue.record(4).fingerprint())), 1));
        assert_eq!(at(&queue, 0).await, passed(None));
        queue.retain_from(5);
        assert_eq!(at(&queue, 5).await, passed(Some(EXPIRED)));
    }

    #[tokio::test]
    async fn everything_else_is_left_to_a_run() {
        type Change = fn(&MemoryQueue);
        let changes: [(&str, Change); 7] = [
            ("a late message", |queue| _ = queue.append_all([message(1), copy_of(PRIMARY, 20)])),
            ("a copy from elsewhere", |queue| _ = queue.append_all([copy_of(InstanceIdentity(0xc), 20)])),
            ("many copies", |queue| _ = queue.append_all((20..60).map(|offset| copy_of(PRIMARY, offset)))),
            ("a shorter queue", |queue| queue.truncate(9)),
            ("retention", |queue| queue.retain_from(11)),
            ("a gap", |queue| queue.hide([15])),
            ("a slave", |queue| queue.serve_as_slave(true)),
        ];
        for (name, change) in changes {
            let queue = copies(20);
            change(&queue);
            assert_eq!(at(&queue, 10).await, Look::Other, "{name}");
        }
    }
}
