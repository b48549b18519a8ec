//! Health of instances, for the headline and the map. They are asked only while somebody looks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use causeway_api::situation::{ClientCount, Health};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{StreamId, Timestamp};
use causeway_core::name::Name;
use causeway_core::run_state::RunState;
use causeway_core::state::State;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use causeway_runtime::status::survey::StreamSurvey;
use causeway_runtime::telemetry::rates::POINT_MILLISECONDS;
use tokio::time::Instant;

use crate::context::Context;
use crate::links::liveness::{REQUEST_TIMEOUT, answering_brokers, is_silence};
use crate::loss::protects;
use crate::text::joined;

/// Interval at which an instance is asked. The request before has ended by then.
const INTERVAL: Duration = REQUEST_TIMEOUT;
/// Age from which an answer is not used. Large clusters are surveyed only every few seconds.
const MAXIMUM_AGE: Duration = Duration::from_secs(15);
/// Interval at which clients are counted, which takes a request for each group.
const CLIENTS_INTERVAL: Duration = Duration::from_secs(60);

/// The latest answers of all instances.
#[derive(Debug, Default)]
pub struct HealthBoard(Mutex<Board>);

#[derive(Debug, Default)]
struct Board {
    instances: BTreeMap<Name, Watched>,
    revision: u64,
}

#[derive(Debug, Default)]
struct Watched {
    asked: Option<Instant>,
    answer: Option<(Instant, Answer)>,
    clients: Option<(Instant, ClientCount)>,
}

/// Result of asking an instance.
#[derive(Debug, Clone)]
pub struct Answer {
    /// Brokers that answer. Fails if none does.
    pub brokers: Result<BTreeSet<String>, RequestError>,
    /// Start of the first request in a row that had this result.
    pub since: Timestamp,
}

impl Watched {
    fn current(&self, now: Instant) -> Option<&Answer> {
        self.answer.as_ref().filter(|(at, _)| now.saturating_duration_since(*at) < MAXIMUM_AGE).map(|(_, is)| is)
    }
}

impl HealthBoard {
    fn lock(&self) -> MutexGuard<'_, Board> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The instances that the caller has to [`ask`](Self::ask) now. Drops deleted ones.
    pub fn due(&self, view: &State, now: Instant) -> Vec<Name> {
        let instances = &mut self.lock().instances;
        instances.retain(|name, _| view.instances.contains_key(name));
        let is_due = |name: &&Name| {
            let asked = &mut instances.entry((*name).clone()).or_default().asked;
            let is_due = asked.is_none_or(|at| now.saturating_duration_since(at) >= INTERVAL);
            *asked = if is_due { Some(now) } else { *asked };
            is_due
        };
        view.instances.keys().filter(|name| !view.uses_grpc(name)).filter(is_due).cloned().collect()
    }

    /// Asks an instance, and counts its clients if that is wanted and due.
    pub async fn ask(&self, context: &Context, name: &Name, counts_clients: bool) {
        let (view, since) = (context.cluster.view(), clock::now());
        let brokers = answering_brokers(&context.instances, &view, name).await;
        let counts_clients = counts_clients && brokers.is_ok() && view.links.values().any(|link| link.has(name));
        drop(view);
        self.note(name, Answer { brokers, since }, Instant::now());
        if counts_clients && self.is_count_due(name) {
            let since = Instant::now().checked_sub(CLIENTS_INTERVAL / 2).unwrap_or_else(Instant::now);
            let census = context.links.clients.of(&context.instances, name, since).await;
            let count = BTreeSet::from_iter(census.members.iter().map(|member| &member.client.id)).len();
            if let Some(watched) = self.lock().instances.get_mut(name) {
                watched.clients = Some((Instant::now(), ClientCount { count, complete: census.missing.is_empty() }));
            }
        }
    }

    /// Counts that overlap share one census.
    fn is_count_due(&self, name: &Name) -> bool {
        let is_due = |watched: &Watched| watched.clients.is_none_or(|(at, _)| at.elapsed() >= CLIENTS_INTERVAL);
        self.lock().instances.get(name).is_some_and(is_due)
    }

    fn note(&self, name: &Name, answer: Answer, now: Instant) {
        let Board { instances, revision } = &mut *self.lock();
        let Some(watched) = instances.get_mut(name) else { return };
        let result = |answer: &Answer| answer.brokers.clone().map_err(|failure| is_silence(&failure));
        let same = watched.current(now).filter(|before| result(before) == result(&answer));
        *revision += u64::from(same.is_none());
        watched.answer = Some((now, Answer { since: same.map_or(answer.since, |before| before.since), ..answer }));
    }

    /// Grows whenever an instance answers in another way than before.
    pub fn revision(&self) -> u64 {
        self.lock().revision
    }

    /// None if the instance has not been asked lately.
    pub fn answer(&self, name: &Name, now: Instant) -> Option<Answer> {
        self.lock().instances.get(name)?.current(now).cloned()
    }

    /// None if they have not been counted lately.
    pub fn clients(&self, name: &Name) -> Option<ClientCount> {
        let (at, clients) = self.lock().instances.get(name)?.clients?;
        (at.elapsed() < CLIENTS_INTERVAL * 2).then_some(clients)
    }
}

/// The health of an instance, from this node's request and from the streams of all nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observed {
    /// With the brokers that answer.
    Answers(BTreeSet<String>),
    /// It does not answer this node, but its streams run.
    Unreached(RequestError),
    /// With the time since which it is silent at least.
    Silent(RequestError, Timestamp),
    /// With the reason, if it was asked.
    Unknown(Option<String>),
}

impl Observed {
    /// An instance is not called silent while another node still reads from it.
    /// `last_answer` is the last time at which a stream is known to have had an answer from its source.
    pub fn of(
        view: &State,
        (name, answer): (&Name, Option<Answer>),
        streams: &[StreamSurvey<'_>],
        last_answer: impl Fn(StreamId) -> Option<Timestamp>,
    ) -> Self {
        let Some(Answer { brokers, since }) = answer else { return Self::Unknown(None) };
        let failure = match brokers {
            Ok(brokers) => return Self::Answers(brokers),
            Err(failure) if is_silence(&failure) => failure,
            Err(failure) => return Self::Unknown(Some(failure.why)),
        };
        // The way back of a link can be dormant, and then notices nothing.
        let readers = streams.iter().filter(|stream| {
            stream.committed.spec.source.instance == *name
                && stream.current().next().is_some()
                && view.link_of_stream(stream.committed).is_none_or(|link| protects(link, stream))
        });
        if readers.clone().any(|stream| matches!(stream.condition.state, RunState::Running | RunState::CatchingUp)) {
            return Self::Unreached(failure);
        }
        let unanswered = readers.clone().map(|stream| &stream.condition);
        let unanswered = unanswered.filter(|is| matches!(is.code, Some(ErrorCode::Unreachable | ErrorCode::TimedOut)));
        let interrupted = unanswered.map(|is| is.since).max();
        // A stream may have been interrupted by its target first. Answers are noted only at the end of each point.
        let answered = readers.filter_map(|stream| last_answer(stream.committed.id)).max();
        let answered = answered.map(|at| Timestamp(at.0.saturating_add(POINT_MILLISECONDS)));
        Self::Silent(failure, interrupted.map_or(since, |at| answered.unwrap_or(at).max(at).min(since)))
    }

    /// Its health with the reason.
    #[must_use]
    pub fn shown(&self, view: &State, name: &Name) -> (Health, Option<String>) {
        match self {
            Self::Answers(answering) => {
                let links = view.links.values().filter(|link| link.has(name));
                let used = links.flat_map(|link| view.brokers_of_link(link, name));
                let away = BTreeSet::from_iter(used.filter(|broker| !answering.contains(*broker)).map(str::to_owned));
                if away.is_empty() {
                    (Health::Up, None)
                } else {
                    (Health::Degraded, Some(format!("no answer from {} of {name}", joined(&away))))
                }
            }
            Self::Unreached(failure) => (Health::Unreached, Some(failure.why.clone())),
            Self::Silent(failure, _) => (Health::Down, Some(failure.why.clone())),
            Self::Unknown(why) => (Health::Unknown, why.clone()),
        }
    }

    #[must_use]
    pub fn silent_since(&self) -> Option<Timestamp> {
        if let Self::Silent(_, since) = self { Some(*since) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use causeway_test_support::two_streams::{NOW, name};

    use super::*;
    use crate::judge::tests::{sound, state};

    fn failed(code: ErrorCode, since: i64) -> Answer {
        Answer { brokers: Err(RequestError::new(code, "no")), since: Timestamp(since) }
    }

    #[test]
    fn a_silence_counts_from_its_first_request_unless_nobody_looked_in_between() {
        let (view, board, at, began) = (state(), HealthBoard::default(), name("qingdao"), Instant::now());
        let after = |seconds| began + Duration::from_secs(seconds);
        assert_eq!([0, 4, 5].map(|second| board.due(&view, after(second)).len()), [2, 0, 2]);
        let note = |second: u16, code| {
            board.note(&at, failed(code, second.into()), after(second.into()));
            (board.answer(&at, after(second.into())).unwrap().since.0, board.revision())
        };
        assert_eq!([note(1, ErrorCode::Unreachable), note(6, ErrorCode::TimedOut)], [(1, 1), (1, 1)]);
        assert!(board.answer(&at, after(21)).is_none());
        assert_eq!(note(60, ErrorCode::TimedOut), (60, 2));
    }

    #[test]
    fn an_instance_is_silent_only_if_no_stream_reads_from_it() {
        let (view, at) = (state(), name("qingdao"));
        let mut streams = sound(&view).node.streams;
        let observed = |code, streams: &[_]| Observed::of(&view, (&at, Some(failed(code, NOW.0))), streams, |_| None);
        assert!(matches!(observed(ErrorCode::Unreachable, &streams), Observed::Unreached(_)));
        let condition = &mut streams[0].condition;
        (condition.state, condition.code) = (RunState::Blocked, Some(ErrorCode::Unreachable));
        condition.since = Timestamp(NOW.0 - 40_000);
        assert_eq!(observed(ErrorCode::Unreachable, &streams).silent_since(), Some(Timestamp(NOW.0 - 40_000)));
        // Its target was away first.
        let (answer, later) = (Some(failed(ErrorCode::Unreachable, NOW.0)), Some(Timestamp(NOW.0 - 18_000)));
        assert_eq!(
            Observed::of(&view, (&at, answer), &streams, |_| later).silent_since(),
            Some(Timestamp(NOW.0 - 8_000))
        );
        // A refusal is an answer.
        assert_eq!(observed(ErrorCode::Unauthenticated, &streams).silent_since(), None);
        // An older fault says nothing about the silence.
        streams[0].condition.code = Some(ErrorCode::TopicMissing);
        assert_eq!(observed(ErrorCode::Unreachable, &streams).silent_since(), Some(NOW));
    }
}
