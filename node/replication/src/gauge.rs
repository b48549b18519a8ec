//! Live status and metrics of a running partition. The data path writes atomics without waiting; readers take a
//! snapshot. Unknown values are `None`, never zero.

mod answers;
mod changes;
mod ends;
mod rests;
mod row;

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{Epoch, NodeId, Timestamp};
use causeway_core::run_state::{Condition, RunState};
use causeway_core::verified::Verified;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::gauge::answers::SourceAnswers;

pub use crate::gauge::answers::ON_ITS_WAY;
pub use crate::gauge::changes::GaugeChanges;
pub use crate::gauge::rests::{RestFigures, RestReason, Rests};

/// Path by which a source is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReadPath {
    /// The owner reads from the broker directly.
    Direct,
    /// The given node, which is near the source, reads and forwards the messages.
    Relay(NodeId),
}

/// Time after which the source is asked for its end if nobody reads it.
const UNREAD: Duration = Duration::from_secs(2);

/// Time for which the source is taken to hold nothing more after its last response.
const EMPTY: Duration = Duration::from_secs(10);

/// Value of an atomic that is not known yet.
const UNKNOWN: i64 = i64::MIN;

/// Values for a [`ReadPath`] without a node id.
const PATH_UNKNOWN: u64 = u64::MAX;
const PATH_DIRECT: u64 = 0;

/// Live metrics of one partition. All counters start when the gauge is created.
#[derive(Debug)]
pub struct PartitionGauge {
    /// Shared by the gauges of a stream.
    pub changes: Arc<GaugeChanges>,
    counts_since: Timestamp,
    /// Messages read from the source.
    pub read_messages: AtomicU64,
    /// Bytes of stored records read from the source.
    pub read_bytes: AtomicU64,
    /// Number of read messages that came from a slave of the source.
    pub slave_read_messages: AtomicU64,
    /// Messages written to the target.
    pub written_messages: AtomicU64,
    /// Bytes of encoded messages written to the target.
    pub written_bytes: AtomicU64,
    /// Messages excluded by the filter.
    pub filtered_messages: AtomicU64,
    /// Messages excluded because they had already passed the target.
    pub looped_messages: AtomicU64,
    /// Messages that could not be copied and became dead letters.
    pub dead_letter_messages: AtomicU64,
    /// Late copies of a dead owner found at the target.
    pub zombie_writes: AtomicU64,
    /// Messages that the target may have twice, because its gRPC port cannot be searched for them.
    pub possible_duplicates: AtomicU64,
    /// Bytes read ahead and not yet acknowledged by the target.
    pub in_flight_bytes: AtomicU64,
    /// Pauses while reading history.
    pub rests: Rests,
    source_next: AtomicI64,
    source_maximum: AtomicI64,
    durable_next: AtomicI64,
    newest_store_timestamp: AtomicI64,
    source_clock_ahead: AtomicI64,
    caught_up_at: AtomicI64,
    /// Same while no run reads the source.
    seen_empty_at: AtomicI64,
    /// Same as concluded from a pull that an answering broker holds.
    quiet_at: AtomicI64,
    /// Time of the last response to a pull that waited at the end, and the milliseconds by which it was late.
    delivered_at: AtomicI64,
    delivery_delay: AtomicI64,
    /// The master answered last, and nothing has contradicted it since.
    trusts_poll: AtomicBool,
    checkpoint_at: AtomicI64,
    read_path: AtomicU64,
    epoch: AtomicU64,
    runs: AtomicBool,
    dormant: AtomicBool,
    /// The source may hold more than it has delivered, and does not say how much.
    has_unseen: AtomicBool,
    /// The source queue was seen to end before what was copied, and no run has read it since.
    has_shrunk: AtomicBool,
    /// Copying continues, slower than it could.
    slow: AtomicBool,
    retry_at: AtomicI64,
    answers: SourceAnswers,
    condition: Mutex<Condition>,
    row: Mutex<row::Row>,
    verified: Mutex<Verified>,
}

impl PartitionGauge {
    /// Creates the gauge of a partition of which nothing is known yet.
    #[must_use]
    pub fn new(epoch: Epoch, now: Timestamp) -> Self {
        Self {
            changes: Arc::default(),
            counts_since: now,
            read_messages: AtomicU64::new(0),
            read_bytes: AtomicU64::new(0),
            slave_read_messages: AtomicU64::new(0),
            written_messages: AtomicU64::new(0),
            written_bytes: AtomicU64::new(0),
            filtered_messages: AtomicU64::new(0),
            looped_messages: AtomicU64::new(0),
            dead_letter_messages: AtomicU64::new(0),
            zombie_writes: AtomicU64::new(0),
            possible_duplicates: AtomicU64::new(0),
            in_flight_bytes: AtomicU64::new(0),
            rests: Rests::default(),
            source_next: AtomicI64::new(UNKNOWN),
            source_maximum: AtomicI64::new(UNKNOWN),
            durable_next: AtomicI64::new(UNKNOWN),
            newest_store_timestamp: AtomicI64::new(UNKNOWN),
            source_clock_ahead: AtomicI64::new(0),
            caught_up_at: AtomicI64::new(UNKNOWN),
            seen_empty_at: AtomicI64::new(UNKNOWN),
            quiet_at: AtomicI64::new(UNKNOWN),
            delivered_at: AtomicI64::new(UNKNOWN),
            delivery_delay: AtomicI64::new(0),
            trusts_poll: AtomicBool::new(false),
            checkpoint_at: AtomicI64::new(UNKNOWN),
            read_path: AtomicU64::new(PATH_UNKNOWN),
            epoch: AtomicU64::new(epoch.0),
            runs: AtomicBool::new(false),
            dormant: AtomicBool::new(false),
            has_unseen: AtomicBool::new(false),
            has_shrunk: AtomicBool::new(false),
            slow: AtomicBool::new(false),
            retry_at: AtomicI64::new(UNKNOWN),
            answers: SourceAnswers::new(),
            condition: Mutex::new(Condition { state: RunState::Starting, since: now, why: None, code: None }),
            row: Mutex::default(),
            verified: Mutex::default(),
        }
    }

    /// Sets the next read position and the end of the source queue (the offset after its newest message).
    pub fn set_source(&self, next: i64, maximum: i64) {
        self.source_next.store(next, Ordering::Relaxed);
        self.source_maximum.store(maximum, Ordering::Relaxed);
        self.has_shrunk.store(false, Ordering::Relaxed);
        self.trusts_poll.store(true, Ordering::Relaxed);
    }

    /// Same after a response of a slave. It may lag, so a higher end reported by its master is kept.
    pub fn set_source_of_slave(&self, next: i64, maximum: i64) {
        self.source_next.store(next, Ordering::Relaxed);
        self.source_maximum.fetch_max(maximum, Ordering::Relaxed);
        self.trusts_poll.store(false, Ordering::Relaxed);
    }

    /// Records that a request is pending, which the source should answer within this time.
    pub fn source_asked(&self, within: Duration) {
        self.answers.ask(within);
    }

    /// Records any response of the source.
    pub fn source_answered(&self) {
        self.answers.answered();
    }

    /// Records that no request to the source is pending any more.
    pub fn source_left(&self) {
        self.answers.give_up();
    }

    /// Records that the source cannot be asked, so that its content is unknown until its next response.
    pub fn source_lost(&self) {
        self.answers.lost();
        self.trusts_poll.store(false, Ordering::Relaxed);
    }

    /// Returns true if nobody reads the source, so that its end has to be asked for.
    #[must_use]
    pub fn is_unread(&self) -> bool {
        self.answers.age() >= UNREAD
    }

    /// Sets the first source offset that is not durable at the target, and the store timestamp (ms) of the newest
    /// durable source message.
    pub fn set_durable(&self, next: i64, newest_store_timestamp: Option<i64>) {
        self.durable_next.store(next, Ordering::Relaxed);
        if let Some(timestamp) = newest_store_timestamp {
            self.newest_store_timestamp.store(timestamp, Ordering::Relaxed);
        }
    }

    /// Sets the time by which the clock of the source's broker is ahead of this node's, in ms. Negative if behind.
    pub fn set_source_clock_ahead(&self, milliseconds: i64) {
        self.source_clock_ahead.store(milliseconds, Ordering::Relaxed);
    }

    /// Converts a store timestamp of the source to this node's clock.
    #[must_use]
    pub fn stored_at(&self, store_timestamp: i64) -> Timestamp {
        Timestamp(store_timestamp.saturating_sub(self.source_clock_ahead.load(Ordering::Relaxed)))
    }

    /// Records whether a source that lists no queues may hold more than it has delivered.
    pub fn set_unseen(&self, has_unseen: bool) {
        self.has_unseen.store(has_unseen, Ordering::Relaxed);
    }

    /// Records that everything that the source has shown was durable at the target at this time.
    pub fn set_caught_up(&self, now: Timestamp) {
        if !self.has_unseen.load(Ordering::Relaxed) {
            self.caught_up_at.store(now.0, Ordering::Relaxed);
            self.quiet_at.store(UNKNOWN, Ordering::Relaxed);
        }
    }

    /// Last time at which a run saw that everything was durable at the target.
    #[must_use]
    pub fn caught_up_at(&self) -> Option<Timestamp> {
        known(&self.caught_up_at).map(Timestamp)
    }

    /// Records that a checkpoint was committed.
    pub fn set_checkpointed(&self, now: Timestamp) {
        self.checkpoint_at.store(now.0, Ordering::Relaxed);
    }

    /// Sets the path of the last response.
    pub fn set_read_path(&self, path: ReadPath) {
        let path = match path {
            ReadPath::Direct => PATH_DIRECT,
            ReadPath::Relay(node) => node.0,
        };
        self.read_path.store(path, Ordering::Relaxed);
    }

    /// Sets the epoch of a new ownership.
    pub fn set_epoch(&self, epoch: Epoch) {
        self.epoch.store(epoch.0, Ordering::Relaxed);
        self.changes.note_condition();
    }

    /// Records whether a run is active. It is, until all its sends have ended.
    pub fn set_runs(&self, runs: bool) {
        if !runs {
            self.end_row();
        }
        self.dormant.store(false, Ordering::Relaxed);
        self.runs.store(runs, Ordering::Release);
        self.changes.note_condition();
    }

    /// Changes the state. `since` changes only with the state or code. During an outage it does not change, even if the
    /// code does.
    pub fn set_condition(&self, state: RunState, code: Option<ErrorCode>, why: Option<String>, now: Timestamp) {
        let mut condition = self.condition.lock().unwrap_or_else(PoisonError::into_inner);
        let is_same = condition.state == state && (condition.code == code || state == RunState::Blocked);
        let since = if is_same { condition.since } else { now };
        let is_news = !is_same || code.is_some();
        *condition = Condition { state, since, why, code };
        if self.slow.swap(false, Ordering::Relaxed) || is_news {
            self.changes.note_condition();
        }
        self.retry_at.store(UNKNOWN, Ordering::Relaxed);
    }

    /// Records that copying continues despite the current condition. Reset by the next one.
    pub fn set_slow(&self) {
        self.slow.store(true, Ordering::Relaxed);
    }

    /// Records when the failed request is retried. Reset by the next condition.
    pub fn set_retry_in(&self, wait: Duration, now: Timestamp) {
        let wait = i64::try_from(wait.as_millis()).unwrap_or(i64::MAX);
        self.retry_at.store(now.0.saturating_add(wait), Ordering::Relaxed);
    }

    /// Results of verifying its copies.
    pub fn verified(&self) -> MutexGuard<'_, Verified> {
        self.verified.lock().unwrap_or_else(PoisonError::into_inner)
    }

    #[must_use]
    pub fn condition(&self) -> Condition {
        self.condition.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns true if the source has answered since then.
    #[must_use]
    pub fn answered_since(&self, at: Instant) -> bool {
        self.answers.since(at)
    }

    /// Snapshot of all values.
    #[must_use]
    pub fn figures(&self) -> PartitionFigures {
        let read_path = match self.read_path.load(Ordering::Relaxed) {
            PATH_UNKNOWN => None,
            PATH_DIRECT => Some(ReadPath::Direct),
            node => Some(ReadPath::Relay(NodeId(node))),
        };
        let durable_next = known(&self.durable_next);
        // An old response shows a backlog, which only grows, but not that there is none.
        let holds = |maximum: &i64| self.answers.age() < EMPTY || durable_next.is_none_or(|next| next < *maximum);
        let is_silent = self.answers.is_overdue() || self.has_unseen.load(Ordering::Relaxed);
        let is_comparable = !self.has_shrunk.load(Ordering::Relaxed);
        let source_maximum = known(&self.source_maximum).filter(|_| is_comparable && !is_silent).filter(holds);
        PartitionFigures {
            counts_since: self.counts_since,
            read_path,
            epoch: Epoch(self.epoch.load(Ordering::Relaxed)),
            runs: self.runs.load(Ordering::Acquire),
            dormant: self.dormant.load(Ordering::Relaxed),
            condition: self.condition(),
            slow: self.slow.load(Ordering::Relaxed),
            retry_at: known(&self.retry_at).map(Timestamp),
            read_messages: self.read_messages.load(Ordering::Relaxed),
            read_bytes: self.read_bytes.load(Ordering::Relaxed),
            slave_read_messages: self.slave_read_messages.load(Ordering::Relaxed),
            written_messages: self.written_messages.load(Ordering::Relaxed),
            written_bytes: self.written_bytes.load(Ordering::Relaxed),
            filtered_messages: self.filtered_messages.load(Ordering::Relaxed),
            looped_messages: self.looped_messages.load(Ordering::Relaxed),
            dead_letter_messages: self.dead_letter_messages.load(Ordering::Relaxed),
            zombie_writes: self.zombie_writes.load(Ordering::Relaxed),
            possible_duplicates: self.possible_duplicates.load(Ordering::Relaxed),
            in_flight_bytes: self.in_flight_bytes.load(Ordering::Relaxed),
            rests: self.rests.figures(),
            source_next: known(&self.source_next),
            source_maximum,
            durable_next,
            newest_store_timestamp: known(&self.newest_store_timestamp),
            source_clock_ahead: self.source_clock_ahead.load(Ordering::Relaxed),
            caught_up_at: self.complete_at().filter(|_| is_comparable),
            checkpoint_at: known(&self.checkpoint_at).map(Timestamp),
            verified: self.verified().clone(),
        }
    }
}

fn known(cell: &AtomicI64) -> Option<i64> {
    Some(cell.load(Ordering::Relaxed)).filter(|value| *value != UNKNOWN)
}

/// Snapshot of a [`PartitionGauge`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionFigures {
    /// Start time of the counters, by the clock of the counting node. If it changes, the counters have started again.
    pub counts_since: Timestamp,
    /// Path of the last response of the source; none before the first one.
    pub read_path: Option<ReadPath>,
    /// Epoch of the current ownership.
    pub epoch: Epoch,
    /// True if a run is active.
    pub runs: bool,
    /// True if it has no run, and its queue is checked now and then.
    pub dormant: bool,
    pub condition: Condition,
    /// True if copying continues despite the condition, slower than it could.
    pub slow: bool,
    /// Time of the next attempt of a failed request.
    pub retry_at: Option<Timestamp>,
    /// Messages read from the source.
    pub read_messages: u64,
    /// Bytes of stored records read from the source.
    pub read_bytes: u64,
    /// Number of read messages that came from a slave of the source.
    pub slave_read_messages: u64,
    /// Messages written to the target.
    pub written_messages: u64,
    /// Bytes of encoded messages written to the target.
    pub written_bytes: u64,
    /// Messages excluded by the filter.
    pub filtered_messages: u64,
    /// Messages excluded because they had already passed the target.
    pub looped_messages: u64,
    /// Messages that could not be copied and became dead letters.
    pub dead_letter_messages: u64,
    /// Late copies of a dead owner found at the target.
    pub zombie_writes: u64,
    /// Messages that the target may have twice.
    pub possible_duplicates: u64,
    /// Bytes read ahead and not yet acknowledged.
    pub in_flight_bytes: u64,
    /// Pauses while reading history.
    pub rests: RestFigures,
    /// Next source offset to read.
    pub source_next: Option<i64>,
    /// Offset after the newest source message, as of the last response. None while the source, or the relay that reads
    /// it, does not answer, and while a gRPC port may hold more than it has delivered.
    pub source_maximum: Option<i64>,
    /// First source offset that is not durable at the target.
    pub durable_next: Option<i64>,
    /// Store timestamp (ms) of the newest source message that is durable at the target.
    pub newest_store_timestamp: Option<i64>,
    /// Time by which the clock of the source's broker is ahead of the node's, in ms; negative if it is behind.
    pub source_clock_ahead: i64,
    /// Last time at which everything at the source was known to be durable at the target.
    pub caught_up_at: Option<Timestamp>,
    /// Time of the last committed checkpoint.
    pub checkpoint_at: Option<Timestamp>,
    /// Results of verifying its copies.
    pub verified: Verified,
}

impl PartitionFigures {
    /// Number of source messages that are not durable at the target yet.
    #[must_use]
    pub fn lag_messages(&self) -> Option<u64> {
        let (maximum, durable) = (self.source_maximum?, self.durable_next?);
        Some(u64::try_from(maximum.saturating_sub(durable)).unwrap_or(0))
    }

    /// Snapshot while the relay that reads the source does not answer, so that the content of the source is unknown.
    #[must_use]
    pub fn without_source(self, relay: &str, since: Timestamp) -> Self {
        let copies = matches!(self.condition.state, RunState::Running | RunState::CatchingUp);
        let why = format!("{relay}, which reads its source for it, does not answer");
        let code = Some(ErrorCode::Unreachable);
        let blocked = Condition { state: RunState::Blocked, since, why: Some(why), code };
        let (condition, slow) = if copies { (blocked, false) } else { (self.condition, self.slow) };
        Self { source_maximum: None, condition, slow, ..self }
    }

    /// Time at which the newest durable source message was stored, by the node's clock.
    #[must_use]
    pub fn newest_stored_at(&self) -> Option<Timestamp> {
        Some(Timestamp(self.newest_store_timestamp?.saturating_sub(self.source_clock_ahead)))
    }

    /// Lag of the target in seconds: zero at the end of the queue, otherwise the age of the newest source message that
    /// is durable at the target. This is an upper bound for the age of the oldest message that is not.
    #[must_use]
    pub fn lag_seconds(&self, now: Timestamp) -> Option<f64> {
        if self.lag_messages()? == 0 {
            return Some(0.0);
        }
        let reference = self.newest_stored_at().max(self.caught_up_at)?;
        let milliseconds = now.0.saturating_sub(reference.0).max(0);
        Some(Duration::from_millis(u64::try_from(milliseconds).unwrap_or(0)).as_secs_f64())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_of_the_source_does_not_change_the_lag() {
        let now = Timestamp(100_000_000);
        for ahead in [-3_600_000, 0, 3_600_000] {
            let gauge = PartitionGauge::new(Epoch(1), now);
            gauge.set_source_clock_ahead(ahead);
            gauge.set_source(5, 9);
            gauge.set_durable(5, Some(now.0 + ahead - 7_000));
            assert_eq!(gauge.figures().lag_seconds(now), Some(7.0), "{ahead}");
            gauge.set_caught_up(gauge.stored_at(now.0 + ahead - 2_000));
            assert_eq!(gauge.figures().lag_seconds(now), Some(2.0), "{ahead}");
        }
    }
}
