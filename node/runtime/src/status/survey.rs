//! Computes the state of each partition and stream from the committed state and the metrics. Pure.
//!
//! State of a partition; the first matching row applies:
//!
//! | committed or measured | shown as |
//! |---|---|
//! | the source queue has ended or is retired | `paused`, with what was not copied |
//! | a fault was raised | `faulted` |
//! | the stream is paused, and a run has not ended here | `pausing` |
//! | the stream is paused | `paused` |
//! | no owner | `ready` |
//! | metrics of the current ownership are known | their state |
//! | otherwise, for example if the owner has been silent for some seconds | `starting` |
//!
//! The report of an owner is dropped after three seconds of silence (`app/peer_status.rs`). It is then unknown whether
//! the owner copies, until it reports again or the partition has another owner, which begins in `starting` as well.
//! `blocked` is only reported by owners, also if the relay that reads the source for them is silent.
//!
//! State of a stream; the first matching row applies:
//!
//! | | shown as |
//! |---|---|
//! | the stream is paused, and a partition is `pausing` | `pausing` |
//! | the stream is paused | `paused`; the reason counts the faulted partitions |
//! | a condition applies to the whole stream, and no partition is in a worse state | that condition |
//! | no partition | `ready` |
//! | otherwise | the worst state of its partitions, by [`severity`] |
//!
//! A condition of the whole stream with the state `running` is a note: it stops nothing, and is appended to the reason.
//! It is left out if all partitions copy and one of them has recovered since, until the next check confirms it.
//! Partitions whose source queue has ended count only if there are no others. They are named in such a note until they
//! are retired, see [`queue_life`].
//!
//! The start time of a stream's state is that of its first partition in this state, except for `running`, where it is
//! that of the last partition. A partition without a report is `ready` or `starting` since the start of its current
//! ownership, or since the last report if its owner fell silent.

use std::collections::BTreeMap;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{Epoch, StreamId, Timestamp};
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::privacy::Audience;
use causeway_core::run_state::{Condition, RunState};
use causeway_core::source_queue::QueuePhase;
use causeway_core::state::State;
use causeway_core::stream::{DesiredState, Stream};
use causeway_replication::gauge::PartitionFigures;

use crate::queue_life;
use crate::status::StatusBoard;

/// Rank of a state: the highest is the worst.
#[must_use]
pub fn severity(state: RunState) -> u8 {
    match state {
        RunState::Running => 0,
        RunState::CatchingUp => 1,
        RunState::Paused => 2,
        RunState::Pausing => 3,
        RunState::Ready => 4,
        RunState::Starting => 5,
        RunState::Blocked => 6,
        RunState::Faulted => 7,
        RunState::Deleting => 8,
    }
}

#[derive(Debug, Clone)]
pub struct PartitionSurvey<'a> {
    pub id: &'a PartitionId,
    pub committed: &'a Partition,
    pub condition: Condition,
    /// Metrics of the current ownership; none if unknown to this node.
    pub figures: Option<PartitionFigures>,
}

impl PartitionSurvey<'_> {
    fn is_current(&self) -> bool {
        !self.committed.queue.phase.is_over()
    }
}

#[derive(Debug, Clone)]
pub struct StreamSurvey<'a> {
    pub committed: &'a Stream,
    pub condition: Condition,
    /// Sorted by source queue.
    pub partitions: Vec<PartitionSurvey<'a>>,
    /// Time of the next check of the topics, if the last one failed.
    pub next_check: Option<Timestamp>,
}

impl<'a> StreamSurvey<'a> {
    /// Partitions whose source queue has not ended. The others have no lag: nothing more can be copied.
    pub fn current(&self) -> impl Iterator<Item = &PartitionSurvey<'a>> {
        self.partitions.iter().filter(|partition| partition.is_current())
    }

    /// Returns true if a source queue has ended before everything was copied, and nobody has retired it.
    #[must_use]
    pub fn leaves_messages(&self) -> bool {
        let committed = self.partitions.iter().map(|partition| partition.committed);
        let mut ended = committed.filter(|committed| matches!(committed.queue.phase, QueuePhase::Ended(_)));
        ended.any(|committed| committed.uncopied().is_some_and(|messages| messages > 0))
    }

    /// The survey for operators, if this one for everyone may lack a reason of the stream.
    #[must_use]
    pub fn for_operators(&self, view: &'a State, board: &StatusBoard) -> Option<Self> {
        let is_hidden = self.condition.code.is_some_and(ErrorCode::can_quote);
        is_hidden.then(|| survey_one_for(Audience::Operators, view, board, self.committed))
    }

    /// Number of parked messages.
    #[must_use]
    pub fn parked_messages(&self) -> usize {
        self.partitions.iter().map(|part| part.committed.parked.len()).fold(0, usize::saturating_add)
    }

    /// Returns true if copying continues despite the condition, slower than it could.
    #[must_use]
    pub fn is_slow(&self) -> bool {
        let mut shown = self.of_condition().peekable();
        let copies = matches!(self.condition.state, RunState::Running | RunState::CatchingUp);
        if copies { shown.any(|part| part.slow) } else { shown.peek().is_some() && shown.all(|part| part.slow) }
    }

    /// Time of the next attempt of a blocked partition, or of the next check of the topics.
    #[must_use]
    pub fn retry_at(&self) -> Option<Timestamp> {
        if self.condition.state != RunState::Blocked {
            return None;
        }
        self.of_condition().filter_map(|part| part.retry_at).min().or(self.next_check)
    }

    /// Metrics of the partitions that are in the state of the stream.
    fn of_condition(&self) -> impl Iterator<Item = &PartitionFigures> {
        let state = self.condition.state;
        let those = self.partitions.iter().filter(move |part| part.condition.state == state);
        those.filter_map(|part| part.figures.as_ref())
    }
}

/// Measured state of a partition.
#[derive(Debug, Clone, Copy)]
pub struct Measured<'a> {
    pub epoch: Epoch,
    pub condition: &'a Condition,
    /// A run has not ended.
    pub runs: bool,
}

/// Local knowledge about an ownership.
#[derive(Debug, Clone, Default)]
pub struct Ownership {
    /// Start of the ownership, or when it was first seen.
    pub since: Timestamp,
    /// Name of the owner and time of its last report, if it fell silent.
    pub silent: Option<(String, Timestamp)>,
}

impl Ownership {
    fn of(id: &PartitionId, committed: &Partition, view: &State, board: &StatusBoard) -> Self {
        let silence = committed.owner.and_then(|owner| Some((owner, board.silence(owner)?.since)));
        let named = |(owner, since)| {
            let name = view.nodes.get(&owner).map_or_else(|| owner.to_string(), |node| node.name.to_string());
            (name, since)
        };
        Self { since: board.owned_since(id, committed), silent: silence.map(named) }
    }
}

/// Surveys every stream, sorted by name. No reason quotes a message.
#[must_use]
pub fn survey<'a>(view: &'a State, board: &StatusBoard) -> Vec<StreamSurvey<'a>> {
    survey_for(Audience::Everyone, view, board)
}

#[must_use]
pub fn survey_for<'a>(audience: Audience, view: &'a State, board: &StatusBoard) -> Vec<StreamSurvey<'a>> {
    view.streams.values().map(|stream| survey_one_for(audience, view, board, stream)).collect()
}

/// Surveys one stream. No reason quotes a message.
#[must_use]
pub fn survey_one<'a>(view: &'a State, board: &StatusBoard, stream: &'a Stream) -> StreamSurvey<'a> {
    survey_one_for(Audience::Everyone, view, board, stream)
}

#[must_use]
pub fn survey_one_for<'a>(
    audience: Audience,
    view: &'a State,
    board: &StatusBoard,
    stream: &'a Stream,
) -> StreamSurvey<'a> {
    let measured: Vec<_> = {
        let reading = board.read();
        let mut all = reading.of(stream.id).into_iter().peekable();
        // Both are sorted.
        let of = |(id, committed)| {
            while all.next_if(|(next, _)| *next < id).is_some() {}
            (id, committed, all.next_if(|(next, _)| *next == id).map(|(_, figures)| figures.into_owned()))
        };
        view.partitions_of(stream.id).map(of).collect()
    };
    let look = |(id, committed, mut figures): (&'a PartitionId, &'a Partition, Option<PartitionFigures>)| {
        if let Some(Condition { why: Some(why), code: Some(code), .. }) = figures.as_mut().map(|it| &mut it.condition)
            && code.can_quote()
        {
            audience.hide(why);
        }
        let measured = figures.as_ref().map(|figures| Measured {
            epoch: figures.epoch,
            condition: &figures.condition,
            runs: figures.runs,
        });
        let is_reported =
            committed.owner.is_some() && measured.is_some_and(|measured| is_present(measured.epoch, committed));
        let ownership = if is_reported { Ownership::default() } else { Ownership::of(id, committed, view, board) };
        let condition = partition_condition(audience, stream, committed, measured, &ownership);
        let condition = queue_life::condition(id, committed, condition);
        let figures = figures.filter(|figures| is_present(figures.epoch, committed));
        PartitionSurvey { id, committed, condition, figures: figures.map(|figures| with_committed(figures, committed)) }
    };
    let partitions: Vec<_> = measured.into_iter().map(look).collect();
    let has_current = partitions.iter().any(PartitionSurvey::is_current);
    let shown = partitions.iter().filter(|partition| partition.is_current() || !has_current);
    let conditions: Vec<_> = shown.map(|partition| &partition.condition).collect();
    let condition = stream_condition(stream, board.stream(stream.id).as_ref(), &conditions);
    let ended = queue_life::ended(stream, partitions.iter().map(|partition| (partition.id, partition.committed)));
    let condition = with_note(condition, ended.filter(|_| stream.desired == DesiredState::Running));
    StreamSurvey { committed: stream, condition, partitions, next_check: board.next_check(stream.id) }
}

/// Appends a note to the reason of a condition.
fn with_note(condition: Condition, note: Option<String>) -> Condition {
    let whys: Vec<String> = condition.why.into_iter().chain(note).collect();
    Condition { why: (!whys.is_empty()).then(|| whys.join("; ")), ..condition }
}

/// True if the metrics belong to the committed ownership. A node may know of a later one first.
fn is_present(measured: Epoch, committed: &Partition) -> bool {
    measured >= committed.epoch
}

/// Raises the durable offset to the committed one, which a new owner may not have confirmed yet. If the source queue
/// has ended, its end is committed as well.
fn with_committed(figures: PartitionFigures, committed: &Partition) -> PartitionFigures {
    let checkpoint = committed.checkpoint.as_ref().map(|checkpoint| checkpoint.source_next);
    let figures = PartitionFigures { durable_next: figures.durable_next.max(checkpoint), ..figures };
    if committed.has_unknown_lag() {
        return PartitionFigures { source_maximum: None, caught_up_at: None, ..figures };
    }
    let source_maximum = committed.queue.phase.end().map(|end| end.end).or(figures.source_maximum);
    PartitionFigures { source_maximum, ..figures }
}

/// Deleted streams with runs that have not ended here, and the number of those runs.
#[must_use]
pub fn deleting(view: &State, board: &StatusBoard) -> BTreeMap<StreamId, usize> {
    let mut deleting = BTreeMap::new();
    for (id, figures) in board.partitions() {
        if figures.runs && view.stream_by_id(id.stream).is_none() {
            let count: &mut usize = deleting.entry(id.stream).or_default();
            *count = count.saturating_add(1);
        }
    }
    deleting
}

/// Reason shown for a stream that was created without being started.
const NOT_STARTED: &str = "it was not started yet: causeway stream resume starts it";

/// State of a partition; see the first table of this module.
#[must_use]
pub fn partition_condition(
    audience: Audience,
    stream: &Stream,
    committed: &Partition,
    measured: Option<Measured<'_>>,
    ownership: &Ownership,
) -> Condition {
    if let Some(raised) = &committed.fault {
        let (why, code) = (Some(raised.fault.seen_by(audience).to_string()), Some(raised.fault.code()));
        return Condition { state: RunState::Faulted, since: raised.since, why, code };
    }
    if stream.desired == DesiredState::Paused {
        let runs = measured.is_some_and(|measured| measured.runs);
        let state = if runs { RunState::Pausing } else { RunState::Paused };
        return plain(state, stream.changed_at, None);
    }
    if let Some(since) = stream.comparing_since() {
        return plain(
            RunState::Starting,
            since,
            Some("both topics are compared first, so that no message is stored twice"),
        );
    }
    let since = ownership.since.max(stream.changed_at);
    let present = measured.filter(|measured| is_present(measured.epoch, committed));
    match (committed.owner, present, &ownership.silent) {
        (None, _, _) => plain(RunState::Ready, since, Some("no node runs it yet")),
        (Some(_), Some(measured), _) => measured.condition.clone(),
        (Some(_), None, Some((owner, heard))) => {
            let why = format!("its owner {owner} has not reported since then: whether it copies is not known");
            plain(RunState::Starting, since.max(*heard), Some(&why))
        }
        (Some(_), None, None) => plain(RunState::Starting, since, Some("its owner has not reported it yet")),
    }
}

/// State of a stream; see the second table of this module.
#[must_use]
pub fn stream_condition(stream: &Stream, whole: Option<&Condition>, partitions: &[&Condition]) -> Condition {
    if stream.extensions.is_deleted {
        return plain(RunState::Paused, stream.changed_at, Some("its topic was deleted"));
    }
    if stream.desired == DesiredState::Paused {
        let pausing = partitions.iter().filter(|condition| condition.state == RunState::Pausing).count();
        if pausing > 0 {
            let why = format!("sends of {} are in flight", counted(pausing));
            return plain(RunState::Pausing, stream.changed_at, Some(&why));
        }
        let faulted = partitions.iter().filter(|condition| condition.state == RunState::Faulted).count();
        let why = (faulted > 0)
            .then(|| format!("{} stopped by a fault: action needed after the stream is resumed", counted(faulted)));
        return Condition { state: RunState::Paused, since: stream.changed_at, why, code: None };
    }
    if stream.desired == DesiredState::Ready {
        return plain(RunState::Ready, stream.created_at, Some(NOT_STARTED));
    }
    let worst = partitions.iter().max_by_key(|condition| severity(condition.state));
    let copies = |state| matches!(state, RunState::Running | RunState::CatchingUp);
    let recovered = partitions.iter().map(|condition| condition.since).max();
    let is_outdated = |note: &&Condition| {
        copies(note.state) && recovered > Some(note.since) && partitions.iter().all(|condition| copies(condition.state))
    };
    match (whole.filter(|note| !is_outdated(note)), worst) {
        (Some(note), Some(worst)) if note.state == RunState::Running => {
            with_note(combined(worst.state, partitions), note.why.clone())
        }
        (Some(whole), None) => whole.clone(),
        (Some(whole), Some(worst)) if severity(whole.state) >= severity(worst.state) => whole.clone(),
        (None, None) => plain(RunState::Ready, stream.created_at, Some("reading the source topic's queues")),
        (_, Some(worst)) => combined(worst.state, partitions),
    }
}

/// Combines the conditions of the partitions in the worst state.
fn combined(state: RunState, partitions: &[&Condition]) -> Condition {
    let members: Vec<_> = partitions.iter().filter(|condition| condition.state == state).collect();
    let times = members.iter().map(|condition| condition.since);
    let since = if state == RunState::Running { times.max() } else { times.min() }.unwrap_or_default();
    let reported = members.iter().filter(|condition| condition.why.is_some()).min_by_key(|condition| condition.since);
    let why = reported.and_then(|condition| condition.why.as_deref()).map(|why| {
        let part = partitions.len() > 1 && members.len() < partitions.len();
        if part { format!("{} of {}: {why}", counted(members.len()), partitions.len()) } else { why.to_owned() }
    });
    Condition { state, since, why, code: reported.and_then(|condition| condition.code) }
}

fn counted(partitions: usize) -> String {
    if partitions == 1 { "1 queue".to_owned() } else { format!("{partitions} queues") }
}

fn plain(state: RunState, since: Timestamp, why: Option<&str>) -> Condition {
    Condition { state, since, why: why.map(str::to_owned), code: None }
}

/// Upper bound for the age of the messages that would be lost if the source failed at `now`.
///
/// While messages are left to copy, this is the lag. Otherwise, or if the source does not answer, it is the time since
/// the source was last known to have nothing else, or since the newest durable message: later messages could be lost.
/// None if nothing is known.
#[must_use]
pub fn rpo_seconds(figures: &PartitionFigures, now: Timestamp) -> Option<f64> {
    let caught_up = figures.caught_up_at;
    match figures.lag_messages() {
        Some(0) => caught_up.map(|at| seconds_between(at, now)),
        Some(_) => figures.lag_seconds(now),
        None => {
            let newest = figures.newest_stored_at();
            caught_up.map(|at| seconds_between(newest.map_or(at, |newest| newest.max(at)), now))
        }
    }
}

/// Seconds between two times; zero if the clock was set back.
#[must_use]
pub fn seconds_between(earlier: Timestamp, later: Timestamp) -> f64 {
    let milliseconds = later.0.saturating_sub(earlier.0);
    Duration::from_millis(u64::try_from(milliseconds).unwrap_or(0)).as_secs_f64()
}

#[cfg(test)]
#[path = "survey_tests.rs"]
mod tests;
