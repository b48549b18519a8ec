//! `--wait`: shows the progress of a stream until it has reached a state.

use std::time::Duration;

use causeway_api::{StatusAnswer, StreamStatus};
use causeway_core::error_code::ErrorCode;
use causeway_core::format::counted;
use causeway_core::ids::StreamId;
use causeway_core::run_state::RunState;
use causeway_core::stream::DesiredState;
use serde_json::json;
use tokio::time::{Instant, timeout_at};

use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::exit::{Exit, Failure, known};
use crate::cli::interrupt;
use crate::cli::language::translate;
use crate::cli::status::PATH;
use crate::cli::stream_text::headline;
use crate::cli::table::cut;
use crate::cli::watch::Drawing;

/// Polling interval.
const INTERVAL: Duration = Duration::from_millis(500);

/// State to wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// The stream is running and has caught up with its source, or was never started.
    CaughtUp,
    /// The stream is paused and no request is in flight.
    Paused,
    /// The stream with this id is deleted, and no request of it is in flight.
    Gone(StreamId),
}

/// Result of a poll.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Reached,
    NotYet,
    /// The stream needs a decision of an operator, or cannot reach the state.
    Stuck,
}

/// Last status of the stream that was shown.
#[derive(Debug, Default)]
struct Printed {
    line: String,
    /// Error code of the problem in the line.
    code: Option<ErrorCode>,
}

/// Waits for the state. Ctrl-C ends only the wait, with an exit code that does not claim success.
///
/// # Errors
/// [`Failure`] if the stream needs a decision, after the timeout, or if the node is unreachable.
pub fn wait(session: &mut Session, name: &str, goal: Goal, limit_seconds: Option<u64>) -> Result<Exit, Failure> {
    let runtime = interrupt::runtime()?;
    let mut drawing = Drawing::new();
    let deadline = limit_seconds.and_then(|limit| Instant::now().checked_add(Duration::from_secs(limit)));
    let ended = runtime.block_on(async {
        let mut signals = interrupt::signals()?;
        drawing.begin(&mut session.screen);
        let mut reported = Printed::default();
        loop {
            let next = Instant::now() + INTERVAL;
            if let Some(exit) = look(session, name, goal, &mut drawing, &mut reported)? {
                return Ok(exit);
            }
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                return Err(too_late(name, &reported));
            }
            if session.screen.closed() || timeout_at(next, signals.asked()).await.is_ok() {
                session.screen.remark(format!("no longer waiting; {name} goes on, see: causeway status"));
                return Ok(Exit::Interrupted);
            }
        }
    });
    drawing.end(&mut session.screen);
    ended
}

fn too_late(name: &str, reported: &Printed) -> Failure {
    Failure::new(reported.code.unwrap_or(ErrorCode::TimedOut), format!("not there in time: {}", reported.line))
        .exit(Exit::TimedOut)
        .advise(format!("it goes on; why it is not there: causeway stream show {name}"))
}

fn look(
    session: &mut Session,
    name: &str,
    goal: Goal,
    drawing: &mut Drawing,
    reported: &mut Printed,
) -> Result<Option<Exit>, Failure> {
    let answer = session.api.get(PATH)?;
    let status: StatusAnswer = session.api.read(&answer)?;
    let stream = status.streams.iter().find(|stream| stream.name.as_str() == name);
    let sending = match goal {
        Goal::Gone(id) => status.deleting.iter().find(|deleting| deleting.id == id).map(|deleting| deleting.partitions),
        Goal::CaughtUp | Goal::Paused => None,
    };
    let line = match (stream, sending) {
        (None, Some(partitions)) => {
            let queues = counted(u64::try_from(partitions).unwrap_or(u64::MAX), "queue");
            format!("{name} deleting: sends of {queues} are in flight")
        }
        (None, None) => format!("{name} is no more"),
        (Some(stream), _) => headline(name, &stream.condition, &stream.figures, stream.catch_up.as_ref()),
    };
    tell(session, drawing, &reported.line, &line);
    *reported = Printed { line, code: stream.and_then(what_keeps) };
    match (judge(stream, sending.is_some(), goal), stream) {
        (Verdict::NotYet, _) => Ok(None),
        (Verdict::Reached, _) => {
            if session.format == Format::Json {
                session.screen.json(&stream.map_or_else(|| json!({ "deleted": name }), |stream| json!(stream)));
            }
            Ok(Some(Exit::Done))
        }
        (Verdict::Stuck, stream) => Err(stuck(name, stream)),
    }
}

/// Overwrites a line on a terminal. Otherwise, writes a line only when the text before the numbers changes.
fn tell(session: &mut Session, drawing: &mut Drawing, reported: &str, line: &str) {
    let screen = &mut session.screen;
    if session.format != Format::Json {
        let words = |line: &str| line.split("  ").next().unwrap_or_default().to_owned();
        if screen.live {
            drawing.draw(screen, vec![cut(&translate(line), screen.width)]);
        } else if words(line) != words(reported) {
            screen.line(line);
        }
    }
}

/// Error code of the problem that stops a stream. None for a stream that copies, whose error code is only a warning.
fn what_keeps(stream: &StreamStatus) -> Option<ErrorCode> {
    match stream.condition.state {
        RunState::CatchingUp | RunState::Running => None,
        _ => stream.condition.code.as_deref().and_then(known),
    }
}

/// True if a stream with this problem can never run between its topics, however long one waits.
pub(super) fn is_permanent(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::Unsupported | ErrorCode::SameTopic)
}

fn judge(stream: Option<&StreamStatus>, sends: bool, goal: Goal) -> Verdict {
    let Some(stream) = stream else {
        return match goal {
            Goal::Gone(_) if sends => Verdict::NotYet,
            Goal::Gone(_) => Verdict::Reached,
            Goal::CaughtUp | Goal::Paused => Verdict::Stuck,
        };
    };
    match (goal, stream.condition.state) {
        (Goal::CaughtUp, RunState::Running) => Verdict::Reached,
        // It copies nothing until somebody starts it.
        (Goal::CaughtUp, RunState::Ready) if stream.desired == DesiredState::Ready => Verdict::Reached,
        (Goal::Paused, RunState::Paused) if stream.figures.in_flight_bytes == 0 => Verdict::Reached,
        (Goal::CaughtUp, RunState::Faulted | RunState::Deleting) => Verdict::Stuck,
        (Goal::CaughtUp, RunState::Blocked) if what_keeps(stream).is_some_and(is_permanent) => Verdict::Stuck,
        // The partitions of a stream that was just resumed are still paused for a moment.
        (Goal::CaughtUp, RunState::Paused) if stream.desired == DesiredState::Paused => Verdict::Stuck,
        _ => Verdict::NotYet,
    }
}

fn stuck(name: &str, stream: Option<&StreamStatus>) -> Failure {
    let Some(stream) = stream else {
        return Failure::new(ErrorCode::NoSuchStream, format!("{name} was deleted in the meantime"));
    };
    let condition = &stream.condition;
    let why = condition.why.clone().unwrap_or_else(|| "it was paused or is being deleted".to_owned());
    let code = condition.code.as_deref().and_then(known).unwrap_or(ErrorCode::InvalidRequest);
    let mut failure = Failure::new(code, format!("{name} does not get there by itself: {why}")).exit(Exit::Failed);
    if condition.state == RunState::Faulted {
        failure = failure.advise(format!("action needed: causeway partition list {name}"));
    } else if is_permanent(code) {
        failure = failure.advise(format!("remove the cause, or the stream: causeway stream delete {name}"));
    }
    failure
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::tests::stream_in;

    #[test]
    fn each_goal_is_reached_in_its_state_only() {
        use RunState::{Blocked, CatchingUp, Faulted, Paused, Pausing, Ready, Running, Starting};
        let gone = Goal::Gone(StreamId(7));
        for (goal, state, expected) in [
            (Goal::CaughtUp, Running, Verdict::Reached),
            (Goal::CaughtUp, CatchingUp, Verdict::NotYet),
            (Goal::CaughtUp, Starting, Verdict::NotYet),
            (Goal::CaughtUp, Ready, Verdict::NotYet),
            (Goal::CaughtUp, Blocked, Verdict::NotYet),
            (Goal::CaughtUp, Faulted, Verdict::Stuck),
            (Goal::CaughtUp, Paused, Verdict::NotYet),
            (Goal::Paused, Running, Verdict::NotYet),
            (Goal::Paused, Pausing, Verdict::NotYet),
            (Goal::Paused, Paused, Verdict::Reached),
            (gone, Running, Verdict::NotYet),
        ] {
            assert_eq!(judge(Some(&stream_in(state)), false, goal), expected, "{goal:?} {state:?}");
        }
        assert_eq!(judge(None, true, gone), Verdict::NotYet, "its last sends may still land");
        assert_eq!(judge(None, false, gone), Verdict::Reached);
        assert_eq!(judge(None, false, Goal::CaughtUp), Verdict::Stuck);
        let not_started = StreamStatus { desired: DesiredState::Ready, ..stream_in(Ready) };
        assert_eq!(judge(Some(&not_started), false, Goal::CaughtUp), Verdict::Reached);
        let mut draining = stream_in(Paused);
        draining.figures.in_flight_bytes = 1;
        assert_eq!(judge(Some(&draining), false, Goal::Paused), Verdict::NotYet);
        draining.desired = DesiredState::Paused;
        assert_eq!(judge(Some(&draining), false, Goal::CaughtUp), Verdict::Stuck);
    }

    #[test]
    fn a_stream_that_can_never_run_ends_the_wait() {
        for (code, expected) in [(ErrorCode::Unsupported, Verdict::Stuck), (ErrorCode::TopicMissing, Verdict::NotYet)] {
            let mut stream = stream_in(RunState::Blocked);
            stream.condition.code = Some(code.to_string());
            assert_eq!(judge(Some(&stream), false, Goal::CaughtUp), expected);
        }
    }
}
