//! Events since the start of the node: state changes of streams, and the start of each catch-up.
//!
//! Updated once per second by the server, never by a request, so that the result does not depend on the frequency of
//! requests. Limited to 100 events and one note per existing stream.

use std::collections::{BTreeMap, VecDeque};

use causeway_api::status::{CatchUp, EventView};
use causeway_core::format::approximate;
use causeway_core::ids::{StreamId, Timestamp};
use causeway_core::name::Name;
use causeway_core::privacy::Audience;
use causeway_core::run_state::{Condition, RunState};
use causeway_core::state::State;
use causeway_replication::gauge::PartitionFigures;
use causeway_runtime::status::StatusBoard;
use causeway_runtime::status::changes::StreamChanges;
use causeway_runtime::status::survey::{StreamSurvey, seconds_between, survey_one};

/// Maximum number of state changes.
pub const MAXIMUM_EVENTS: usize = 100;

/// Number of updates over which the rate of a catch-up is measured.
const RATE_SAMPLES: usize = 10;

#[derive(Debug)]
struct Note {
    name: Name,
    condition: Condition,
    /// Backlog at the beginning of the current catch-up.
    began: Option<Backlog>,
    /// Remaining messages at the latest updates of the current catch-up.
    left: VecDeque<(Timestamp, u64)>,
}

/// Position of a stream in its source queues, summed over all queues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backlog {
    /// Sum of the next offsets to become durable.
    pub durable: i64,
    /// Number of messages at the source but not at the target.
    pub left: u64,
}

#[derive(Debug, Default)]
pub struct History {
    changes: StreamChanges,
    notes: BTreeMap<StreamId, Note>,
    /// Each with the reason for operators, where that differs.
    events: VecDeque<(EventView, Option<String>)>,
}

impl History {
    /// Updates the history with the streams that have changed or catch up.
    pub fn look(&mut self, view: &State, board: &StatusBoard, now: Timestamp) {
        let mut due = self.changes.take(view, board).conditions;
        let catches_up = |note: &Note| note.began.is_some() || note.condition.state == RunState::CatchingUp;
        due.extend(self.notes.iter().filter(|(_, note)| catches_up(note)).map(|(id, _)| *id));
        let mut streams = Vec::new();
        for id in due {
            if let Some(stream) = view.stream_by_id(id) {
                streams.push(stream);
            } else if let Some(note) = self.notes.remove(&id) {
                self.note_event(event(now, note.name, Some(note.condition.state), None, None), None);
            }
        }
        streams.sort_by_key(|stream| &stream.spec.name);
        for stream in streams {
            let survey = survey_one(view, board, stream);
            self.look_at(&survey, survey.for_operators(view, board).and_then(|whole| whole.condition.why), now);
        }
    }

    fn look_at(&mut self, stream: &StreamSurvey<'_>, private: Option<String>, now: Timestamp) {
        let (id, condition) = (stream.committed.id, &stream.condition);
        let before = self.notes.get(&id).map(|note| (note.condition.state, note.condition.code));
        // A busy instance refuses and accepts messages many times a minute, which is no change.
        let is_same = before == Some((condition.state, condition.code)) || (before.is_some() && stream.is_slow());
        if !is_same {
            let from = before.map(|(state, _)| state);
            let name = stream.committed.spec.name.clone();
            self.note_event(event(now, name, from, Some(condition.state), Some(condition)), private);
        }
        let fresh = || Note {
            name: stream.committed.spec.name.clone(),
            condition: condition.clone(),
            began: None,
            left: VecDeque::new(),
        };
        let note = self.notes.entry(id).or_insert_with(fresh);
        if !is_same {
            note.condition = condition.clone();
        }
        match backlog(stream).filter(|_| condition.state == RunState::CatchingUp) {
            Some(backlog) => {
                note.began = note.began.or(Some(backlog));
                if note.left.len() >= RATE_SAMPLES {
                    note.left.pop_front();
                }
                note.left.push_back((now, backlog.left));
            }
            None => (note.began, note.left) = (None, VecDeque::new()),
        }
    }

    fn note_event(&mut self, event: EventView, private: Option<String>) {
        if self.events.len() >= MAXIMUM_EVENTS {
            self.events.pop_back();
        }
        self.events.push_front((event, private));
    }

    /// Latest state changes, newest first.
    #[must_use]
    pub fn events(&self, audience: Audience) -> Vec<EventView> {
        let shown = |(event, private): (EventView, Option<String>)| EventView {
            why: private.filter(|_| audience == Audience::Operators).or(event.why),
            ..event
        };
        self.events.iter().cloned().map(shown).collect()
    }

    /// Progress of a stream's catch-up. None in any other state.
    #[must_use]
    pub fn catch_up(&self, stream: &StreamSurvey<'_>) -> Option<CatchUp> {
        if stream.condition.state != RunState::CatchingUp {
            return None;
        }
        let (note, current) = (self.notes.get(&stream.committed.id), backlog(stream));
        let began = note.and_then(|note| note.began);
        let left = current.map(|current| current.left);
        let pace = note.and_then(|note| pace(&note.left)).filter(|pace| *pace > 0.0);
        Some(CatchUp {
            percent: current.zip(began).and_then(|(current, began)| percent(began, current)),
            remaining_messages: left,
            eta_seconds: left.zip(pace).map(|(left, pace)| approximate(left) / pace),
            copied_up_to: copied_up_to(stream),
            slowed_by: slowed_by(stream),
        })
    }
}

/// Store time up to which all messages are copied. None if it is unknown for a partition with a backlog.
fn copied_up_to(stream: &StreamSurvey<'_>) -> Option<Timestamp> {
    let behind = |figures: &&PartitionFigures| figures.lag_messages() != Some(0);
    let all: Option<Vec<_>> = stream.current().map(|partition| partition.figures.as_ref()).collect();
    let newest = all?.into_iter().filter(behind).map(|figures| figures.newest_store_timestamp);
    newest.min().flatten().map(Timestamp)
}

/// Reason why a partition reads old messages more slowly than possible. A broker's limit takes precedence over the
/// priority of live messages.
fn slowed_by(stream: &StreamSurvey<'_>) -> Option<String> {
    let reasons = stream.partitions.iter().filter_map(|partition| partition.figures.as_ref()?.rests.reason.as_ref());
    reasons.max().map(ToString::to_string)
}

/// Rate at which a backlog shrinks, in messages per second, including new messages. Negative if it grows.
fn pace(left: &VecDeque<(Timestamp, u64)>) -> Option<f64> {
    let ((start, before), (end, after)) = (left.front()?, left.back()?);
    let seconds = seconds_between(*start, *end);
    (seconds > 0.0).then(|| (approximate(*before) - approximate(*after)) / seconds)
}

/// Backlog of a stream. None without partitions, or if it is unknown for one of them.
#[must_use]
pub fn backlog(stream: &StreamSurvey<'_>) -> Option<Backlog> {
    let mut sum = Backlog { durable: 0, left: 0 };
    for partition in stream.current() {
        let figures = partition.figures.as_ref()?;
        sum.durable = sum.durable.saturating_add(figures.durable_next?);
        sum.left = sum.left.saturating_add(figures.lag_messages()?);
    }
    (!stream.partitions.is_empty()).then_some(sum)
}

/// Progress since the start of a catch-up, in percent. None if offsets decreased in the meantime.
fn percent(began: Backlog, current: Backlog) -> Option<f64> {
    let done = u64::try_from(current.durable.checked_sub(began.durable)?).ok()?;
    let whole = done.checked_add(current.left).filter(|whole| *whole > 0)?;
    Some(approximate(done) * 100.0 / approximate(whole))
}

fn event(
    at: Timestamp,
    stream: Name,
    from: Option<RunState>,
    to: Option<RunState>,
    reason: Option<&Condition>,
) -> EventView {
    let why = reason.and_then(|condition| condition.why.clone());
    let code = reason.and_then(|condition| condition.code).map(|code| code.to_string());
    EventView { at, stream, from, to, why, code }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use causeway_core::ids::Timestamp;
    use causeway_core::privacy::Audience;
    use causeway_core::run_state::RunState;
    use causeway_replication::gauge::RestReason;
    use causeway_runtime::status::StatusBoard;
    use causeway_runtime::status::survey::survey;

    use super::{Backlog, History, MAXIMUM_EVENTS, percent};
    use crate::tests::two_streams;

    #[test]
    fn percent_counts_from_the_beginning_and_includes_new_messages() {
        let at = |durable, left| Backlog { durable, left };
        assert_eq!(percent(at(100, 400), at(100, 400)), Some(0.0));
        assert_eq!(percent(at(100, 400), at(200, 300)), Some(25.0));
        assert_eq!(percent(at(100, 400), at(300, 600)), Some(25.0));
        assert_eq!(percent(at(100, 400), at(500, 0)), Some(100.0));
        assert_eq!(percent(at(100, 400), at(50, 450)), None, "a restart went back");
        assert_eq!(percent(at(0, 0), at(0, 0)), None);
    }

    #[test]
    fn only_changes_are_events_and_a_deletion_is_one() {
        let (mut view, board, mut history) = (two_streams(), StatusBoard::default(), History::default());
        for second in 0..5 {
            history.look(&view, &board, Timestamp(second));
        }
        assert_eq!(history.events(Audience::Everyone).len(), 2);
        assert!(history.events(Audience::Everyone).iter().all(|event| event.from.is_none()));
        let name = view.streams.keys().next().unwrap().clone();
        view.streams.remove(&name);
        history.look(&view, &board, Timestamp(9));
        let newest = history.events(Audience::Everyone).remove(0);
        assert_eq!((newest.at, newest.stream, newest.to), (Timestamp(9), name, None));
    }

    #[test]
    fn a_catch_up_is_measured_from_where_it_was_first_seen() {
        let (mut view, board, mut history) = (two_streams(), StatusBoard::default(), History::default());
        view.partitions.retain(|id, _| id.source.queue == 0);
        view.streams.retain(|name, _| name.as_str() == "orders");
        let (id, committed) = view.partitions.iter().next().unwrap();
        let gauge = board.partition(id, committed.epoch, Timestamp(0));
        gauge.set_condition(RunState::CatchingUp, None, None, Timestamp(0));
        gauge.set_source(0, 1000);
        gauge.set_durable(200, Some(5));
        history.look(&view, &board, Timestamp(1_000));
        let seen = survey(&view, &board);
        assert_eq!(history.catch_up(&seen[0]).unwrap().eta_seconds, None, "one look shows no pace");
        gauge.set_durable(600, Some(9));
        gauge.rests.add(&RestReason::LiveFirst { share_percent: 50 }, Duration::from_secs(1));
        history.look(&view, &board, Timestamp(3_000));
        let catch_up = history.catch_up(&survey(&view, &board)[0]).unwrap();
        assert_eq!((catch_up.percent, catch_up.remaining_messages), (Some(50.0), Some(400)));
        assert_eq!(catch_up.eta_seconds, Some(2.0), "400 messages in 2 s");
        assert_eq!(catch_up.copied_up_to, Some(Timestamp(9)));
        assert_eq!(catch_up.slowed_by.as_deref(), Some("live messages go first (share 50 %)"));
        let limit = RestReason::BrokerLimit { broker: "broker-a".to_owned(), bytes: 3 << 20 };
        for reason in [limit, RestReason::LiveFirst { share_percent: 50 }] {
            gauge.rests.add(&reason, Duration::from_secs(1));
        }
        let slowed_by = history.catch_up(&survey(&view, &board)[0]).unwrap().slowed_by;
        assert_eq!(slowed_by.as_deref(), Some("broker-a allows 3 MiB of history in 5 s"));
        gauge.set_source(600, 3000);
        history.look(&view, &board, Timestamp(4_000));
        assert_eq!(history.catch_up(&survey(&view, &board)[0]).unwrap().eta_seconds, None, "it grows");
        gauge.set_condition(RunState::Running, None, None, Timestamp(5_000));
        assert_eq!(history.catch_up(&survey(&view, &board)[0]), None);
    }

    #[test]
    fn a_slow_stream_does_not_change_its_state_with_each_refusal() {
        let (mut view, board, mut history) = (two_streams(), StatusBoard::default(), History::default());
        view.partitions.retain(|id, _| id.source.queue == 0);
        let (id, committed) = view.partitions.iter().next().unwrap();
        let gauge = board.partition(id, committed.epoch, Timestamp(0));
        let mut show = |state, is_slow, second| {
            gauge.set_condition(state, None, None, Timestamp(second));
            if is_slow {
                gauge.set_slow();
            }
            history.look(&view, &board, Timestamp(second));
            history.events(Audience::Everyone).len()
        };
        let begun = show(RunState::Running, false, 0);
        for second in 1..9 {
            let state = if second % 2 == 0 { RunState::Blocked } else { RunState::CatchingUp };
            assert_eq!(show(state, true, second), begun);
        }
        assert_eq!(show(RunState::Running, false, 9), begun);
        assert_eq!(show(RunState::Blocked, false, 10), begun + 1, "an outage is a change");
    }

    #[test]
    fn events_are_bounded() {
        let (view, board, mut history) = (two_streams(), StatusBoard::default(), History::default());
        let (id, committed) = view.partitions.iter().next().unwrap();
        let gauge = board.partition(id, committed.epoch, Timestamp(0));
        for second in 0..300 {
            let state = if second % 2 == 0 { RunState::Blocked } else { RunState::Faulted };
            gauge.set_condition(state, None, None, Timestamp(second));
            history.look(&view, &board, Timestamp(second));
        }
        assert_eq!(history.events(Audience::Everyone).len(), MAXIMUM_EVENTS);
        assert_eq!(history.events(Audience::Everyone)[0].at, Timestamp(299));
    }
}
