//! One run of a reader: what its queues share, and what the supervisor reports.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use causeway_core::backoff::Backoff;
use causeway_core::bus::{Counts, Moved, OnLoss, Position, Problem, Progress, Reader, ReaderId, Replay, Skip, Stop};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::privacy::{Audience, Reason, one_line};
use causeway_core::state::State;
use causeway_core::topic::Endpoint;
use causeway_replication::lease::LeaseGuard;
use causeway_replication::request_error::RequestError;
use causeway_replication::{StopSignal, clock};
use tokio::sync::watch;

use super::feed::Feeds;
use super::queue::Turns;

/// Key of a problem that is not that of one queue.
pub const WHOLE: &str = "";

/// The run has to end: it was asked to, or it lost its lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ended;

pub struct Run {
    pub id: ReaderId,
    /// The committed state at which the run began.
    pub reader: Arc<Reader>,
    /// The topic that its positions refer to; none for a source of another kind.
    pub topic: Option<Endpoint>,
    /// The topic that it should read.
    pub(super) wanted: Option<Endpoint>,
    pub(super) on_loss: OnLoss,
    pub(super) view: watch::Receiver<Arc<State>>,
    pub lease: LeaseGuard,
    pub end: StopSignal,
    pub feeds: Arc<Feeds>,
    pub(super) turns: Turns,
    live: Mutex<Live>,
}

#[derive(Default)]
struct Live {
    positions: BTreeMap<String, Position>,
    counts: Counts,
    /// End of each queue that is read; none until it is known.
    ends: BTreeMap<String, Option<i64>>,
    problems: BTreeMap<String, Problem>,
    stop: Option<Stop>,
    /// Place and id of the event that a problem is about.
    retried: BTreeMap<String, (Skip, Option<String>)>,
    skips: Vec<Skip>,
    /// [`Moved::copies`], without queues that were replaced.
    copies: BTreeMap<String, Range<i64>>,
    /// The positions to report while later writes are not durable.
    held_back: Option<BTreeMap<String, Position>>,
}

impl Run {
    /// None if the state has no such reader.
    pub(crate) fn new(
        id: &ReaderId,
        (state, view): (&State, watch::Receiver<Arc<State>>),
        lease: LeaseGuard,
        feeds: Arc<Feeds>,
    ) -> Option<Self> {
        let reader = Arc::clone(state.readers.get(id)?);
        let mut positions = reader.progress.positions.clone();
        positions.retain(|lane, _| !Replay::is_over(lane, reader.replay.as_ref()));
        let (counts, skips) = (reader.progress.counts, reader.skips.clone());
        let copies = reader.extensions.moved.as_ref().map(|moved| moved.copies.clone()).unwrap_or_default();
        let live = Mutex::new(Live { positions, counts, skips, copies, ..Live::default() });
        let (topic, wanted) = (state.topic_read_by(id).cloned(), state.topic_for(id));
        let (on_loss, (end, turns)) = (state.catalog.on_loss_of(id), Default::default());
        Some(Self { id: id.clone(), reader, topic, wanted, on_loss, view, lease, end, feeds, turns, live })
    }

    fn live(&self) -> MutexGuard<'_, Live> {
        self.live.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// True if the reader is to run, with the owner, the settings and the topic of this run.
    pub(crate) fn is_current(&self, view: &State) -> bool {
        let is_same = |reader: &Arc<Reader>| {
            reader.runs() && (reader.epoch, reader.revision) == (self.reader.epoch, self.reader.revision)
        };
        view.readers.get(&self.id).is_some_and(is_same) && view.topic_for(&self.id) == self.wanted
    }

    pub(super) fn has_to_move(&self) -> bool {
        self.topic != self.wanted
    }

    pub(super) fn moved(&self) -> Option<&Moved> {
        self.reader.extensions.moved.as_deref()
    }

    /// Offset before which the copies in a queue have a lane of their own.
    pub(super) fn end_of_copies(&self, queue: &str) -> i64 {
        self.live().copies.get(queue).map_or(0, |span| span.end)
    }

    /// The times in which its rule was disabled, as far as the offsets to skip do not cover them.
    pub(super) fn disabled_times(&self) -> Vec<Range<Timestamp>> {
        let is_before_move =
            |time: &&Range<Timestamp>| self.has_to_move() || self.moved().is_some_and(|moved| time.start <= moved.at);
        self.reader.extensions.disabled.iter().filter(is_before_move).cloned().collect()
    }

    /// While this is set, reports keep the positions of the moment at which it was set.
    pub fn hold_back(&self, holds: bool) {
        let live = &mut *self.live();
        live.held_back = holds.then(|| live.held_back.take().unwrap_or_else(|| live.positions.clone()));
    }

    /// True if messages wait in a queue, or nothing is known about that.
    pub(super) fn may_be_behind(&self, lane: &str) -> bool {
        let is_unknown = self.live().ends.get(lane) == Some(&None);
        is_unknown || self.is_behind(lane)
    }

    pub fn report(&self) -> (Progress, Option<Stop>) {
        let live = self.live();
        let positions = live.held_back.as_ref().unwrap_or(&live.positions);
        let lag = |(lane, end): (&String, &Option<i64>)| {
            Some(u64::try_from((*end)?.saturating_sub(positions.get(lane)?.next)).unwrap_or(0))
        };
        let progress = Progress {
            positions: positions.clone(),
            counts: live.counts,
            lag: live.ends.iter().map(lag).sum::<Option<u64>>().filter(|_| !live.ends.is_empty()),
            problem: live.problems.values().min_by_key(|problem| problem.since).cloned(),
        };
        (progress, live.stop.clone())
    }

    pub fn position(&self, lane: &str) -> Option<Position> {
        self.live().positions.get(lane).copied()
    }

    /// Everything before this position is done.
    pub fn advance(&self, lane: &str, position: Position) {
        set(&mut self.live().positions, lane, position);
    }

    pub fn set_end(&self, lane: &str, end: Option<i64>) {
        set(&mut self.live().ends, lane, end);
    }

    /// Whether messages are known to wait in a queue.
    pub fn is_behind(&self, lane: &str) -> bool {
        let live = self.live();
        live.ends.get(lane).copied().flatten().zip(live.positions.get(lane)).is_some_and(|(end, at)| at.next < end)
    }

    /// A queue is not read any more. Its position stays, in case it comes back.
    pub fn forget(&self, lane: &str) {
        let mut live = self.live();
        live.ends.remove(lane);
        live.problems.remove(lane);
    }

    pub fn count(&self, change: impl FnOnce(&mut Counts)) {
        change(&mut self.live().counts);
    }

    /// Counts and logs messages that were gone before they were read.
    pub fn note_missing(&self, lane: &str, offsets: &Range<i64>) {
        tracing::warn!(reader = %self.id, queue = lane, ?offsets, "messages were gone before they were read");
        self.count(|counts| counts.missing += offsets.end.abs_diff(offsets.start));
    }

    /// The end of the range to skip that holds this offset.
    pub fn skipped_until(&self, lane: &str, offset: i64) -> Option<i64> {
        let holds_it = |skip: &&Skip| skip.queue == lane && skip.offsets.contains(&offset);
        self.live().skips.iter().find(holds_it).map(|skip| skip.offsets.end)
    }

    /// The start of the next range to skip after this offset.
    pub fn next_skip(&self, lane: &str, offset: i64) -> Option<i64> {
        let is_later = |skip: &&Skip| skip.queue == lane && skip.offsets.start > offset;
        self.live().skips.iter().filter(is_later).map(|skip| skip.offsets.start).min()
    }

    /// A queue was replaced, so its offsets hold other events.
    pub(super) fn forget_skips(&self, lane: &str) {
        let mut live = self.live();
        live.skips.retain(|skip| skip.queue != lane);
        live.copies.remove(lane);
    }

    /// Shows a problem until [`Self::clear`] is called with the same key. Logs its beginning.
    pub fn set_problem(&self, key: &str, code: ErrorCode, why: impl Into<Reason>) {
        let (why, version) = (why.into().with_code(code).map(one_line), self.view.borrow().cluster_version);
        let mut live = self.live();
        if live.problems.is_empty() {
            tracing::warn!(reader = %self.id, %code, why = why.seen_by(Audience::Everyone), "waits and retries");
        }
        let since = live.problems.get(key).map_or_else(clock::now, |problem| problem.since);
        live.problems.insert(key.to_owned(), Problem::new(code, &why, since, version));
    }

    pub(super) fn has_problem(&self, key: &str) -> bool {
        self.live().problems.contains_key(key)
    }

    /// Names the event of a problem, so that an operator can skip it.
    pub fn set_retried(&self, key: &str, at: Skip, event: Option<String>) {
        set(&mut self.live().retried, key, (at, event));
    }

    /// The event of the oldest such problem.
    pub(super) fn retrying(&self) -> Option<Stop> {
        let live = self.live();
        let all = live.retried.iter().filter_map(|(key, event)| Some((live.problems.get(key)?.since, event)));
        let (since, (at, event)) = all.min_by_key(|(since, _)| *since)?;
        let problem = Problem { code: ErrorCode::DeliveryFailed.number(), why: String::new(), since };
        Some(Stop { at: at.clone(), event: event.clone(), problem })
    }

    pub fn clear(&self, key: &str) {
        let mut live = self.live();
        live.retried.remove(key);
        if live.problems.remove(key).is_some() && live.problems.is_empty() {
            tracing::info!(reader = %self.id, "works again");
        }
    }

    /// Ends the run at events that need a decision.
    pub fn stop_at(&self, at: Skip, event: Option<String>, why: impl Into<Reason>) {
        let (code, why) = (ErrorCode::EventStopped, why.into().map(one_line));
        let (offset, cause) = (at.offsets.start, why.seen_by(Audience::Everyone));
        tracing::error!(reader = %self.id, %code, queue = at.queue, offset, event, why = cause, "stopped");
        let problem = Problem::new(code, &why, clock::now(), self.view.borrow().cluster_version);
        self.live().stop.get_or_insert(Stop { at, event, problem });
        self.end.stop();
    }

    /// Checked before anything is sent. A change counts as soon as this node has applied it, without waiting for the
    /// supervisor.
    pub fn may_send(&self) -> Result<(), Ended> {
        let is_current = self.is_current(&self.view.borrow());
        // Also near the end of a lease that is then renewed: nothing else would wake the events that wait.
        if !is_current || self.lease.check().is_err() {
            self.end.stop();
        }
        if self.end.is_stopped() { Err(Ended) } else { Ok(()) }
    }

    pub async fn unless_ended<T>(&self, work: impl Future<Output = T>) -> Result<T, Ended> {
        self.end.unless_stopped(work).await.map_err(|_| Ended)
    }

    pub async fn sleep(&self, time: Duration) -> Result<(), Ended> {
        self.unless_ended(tokio::time::sleep(time)).await
    }

    /// Shows a failure, and waits before the next attempt.
    pub async fn back_off(&self, key: &str, error: &RequestError, waits: &mut Backoff) -> Result<(), Ended> {
        self.set_problem(key, error.code, &error.why);
        self.sleep(waits.failed()).await
    }
}

/// Waits between attempts that cost an event no retry.
pub fn waits() -> Backoff {
    Backoff::new(Duration::from_millis(200), Duration::from_secs(10))
}

fn set<T>(values: &mut BTreeMap<String, T>, key: &str, value: T) {
    match values.get_mut(key) {
        Some(known) => *known = value,
        None => drop(values.insert(key.to_owned(), value)),
    }
}
