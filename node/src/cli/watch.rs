//! `causeway status --watch`: updates the status every second until Ctrl-C.
//!
//! On a terminal, the previous lines are overwritten. Otherwise, each stream is one line per second or, with `-o json`,
//! each status is one object per line. The state of the terminal is always restored.

use std::time::Duration;

use causeway_api::StatusAnswer;
use causeway_core::format::{seconds, time};
use causeway_replication::clock;
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::exit::{Exit, Failure};
use crate::cli::interrupt;
use crate::cli::language::translate;
use crate::cli::nodes::{about, removal, tasks};
use crate::cli::screen::{Line, Screen};
use crate::cli::status::{self, PATH, nothing, table, title};
use crate::cli::stream_text::headline;
use crate::cli::table::cut;

/// Interval between updates.
const INTERVAL: Duration = Duration::from_secs(1);

/// Timeout for a response of the node.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// Watches until Ctrl-C, or until the output is closed.
///
/// # Errors
/// [`Failure`] if the first request fails for a reason that is not temporary.
pub fn watch(session: &mut Session) -> Result<Exit, Failure> {
    let runtime = interrupt::runtime()?;
    let mut drawing = Drawing::new();
    let mut seen = None;
    let ended = runtime.block_on(async {
        let mut signals = interrupt::signals()?;
        drawing.begin(&mut session.screen);
        loop {
            let next = Instant::now() + INTERVAL;
            look(session, &mut drawing, &mut seen)?;
            if session.screen.closed() || timeout_at(next, signals.asked()).await.is_ok() {
                return Ok(Exit::Done);
            }
        }
    });
    drawing.end(&mut session.screen);
    ended
}

/// Updates the status once. If the node does not respond, shows that and tries again later.
fn look(session: &mut Session, drawing: &mut Drawing, seen: &mut Option<Instant>) -> Result<(), Failure> {
    let answer = session.api.get_within(PATH, REQUEST_TIMEOUT).and_then(|answer| {
        let status: StatusAnswer = session.api.read(&answer)?;
        Ok((answer, status))
    });
    match answer {
        Ok((answer, status)) => {
            *seen = Some(Instant::now());
            show(session, drawing, &answer, &status);
        }
        Err(failure) if matches!(failure.exit, Exit::Unavailable | Exit::TimedOut) => {
            let since = seen.map_or(String::new(), |seen| format!(" for {}", seconds(seen.elapsed().as_secs_f64())));
            let reason = failure.faults.first().map_or("", |fault| fault.message.as_str());
            let line = format!("no answer{since}: {reason}; asking again each second");
            match session.format {
                Format::Json => session.screen.remark(line),
                _ if session.screen.live => drawing.draw(&mut session.screen, vec![line]),
                _ => session.screen.line(format!("{}  {line}", time(clock::now()))),
            }
        }
        Err(failure) => return Err(failure),
    }
    Ok(())
}

fn show(session: &mut Session, drawing: &mut Drawing, answer: &Value, status: &StatusAnswer) {
    let is_drawn = session.screen.live && session.format != Format::Json;
    let mut lines = if is_drawn { status::headline(session, REQUEST_TIMEOUT) } else { Vec::new() };
    let screen = &mut session.screen;
    if session.format == Format::Json {
        screen.verbatim(answer.to_string());
    } else if screen.live {
        screen.measure();
        lines.extend(frame(status, session.format == Format::Wide, screen));
        drawing.draw(screen, lines);
    } else {
        let at = time(status.at);
        for stream in &status.streams {
            let line = headline(stream.name.as_str(), &stream.condition, &stream.figures, stream.catch_up.as_ref());
            screen.line(format!("{at}  {line}"));
        }
    }
}

/// Lines of an update.
fn frame(status: &StatusAnswer, wide: bool, screen: &Screen) -> Vec<Line> {
    let mut lines = vec![cut(&translate(&title(status)), screen.width)];
    let whole = about(status).into_iter().chain(removal(status.raft.removed.as_deref()));
    lines.extend(whole.map(|line| cut(&translate(&line), screen.width)));
    lines.extend(tasks(&status.nodes, wide, screen.width));
    lines.push(String::new());
    let mut lines: Vec<Line> = lines.into_iter().map(Line::from).collect();
    if status.streams.is_empty() {
        lines.push(cut(&translate(nothing(status)), screen.width).into());
    } else {
        lines.extend(table(status, wide).layout(screen.width));
    }
    lines.push(Line::default());
    lines.push(cut(&translate(&format!("  {}   Ctrl-C to end", time(status.at))), screen.width).into());
    lines
}

/// Overwrites the lines that were drawn before.
pub struct Drawing {
    drawn: usize,
    hidden: bool,
}

impl Default for Drawing {
    fn default() -> Self {
        Self::new()
    }
}

impl Drawing {
    #[must_use]
    pub fn new() -> Self {
        Self { drawn: 0, hidden: false }
    }

    /// Hides the cursor on a terminal.
    pub fn begin(&mut self, screen: &mut Screen) {
        if screen.live {
            screen.cursor(false);
            self.hidden = true;
        }
    }

    /// Replaces the lines that were drawn before.
    pub fn draw(&mut self, screen: &mut Screen, lines: Vec<impl Into<Line>>) {
        let lines: Vec<Line> = lines.into_iter().map(Into::into).collect();
        screen.redraw(self.drawn, &lines);
        self.drawn = lines.len();
    }

    /// Shows the cursor again.
    pub fn end(&mut self, screen: &mut Screen) {
        if std::mem::take(&mut self.hidden) {
            screen.cursor(true);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::tests::captured;

    #[test]
    fn a_drawing_replaces_the_one_before_and_gives_the_cursor_back() {
        let (mut screen, out, _) = captured(80);
        screen.live = true;
        let mut drawing = Drawing::new();
        drawing.begin(&mut screen);
        drawing.draw(&mut screen, vec!["one".to_owned(), "two".to_owned()]);
        drawing.draw(&mut screen, vec!["three\n\u{1b}[2J".to_owned()]);
        drawing.end(&mut screen);
        drawing.end(&mut screen);
        let expected = "\u{1b}[?25l\r\u{1b}[2Kone\n\r\u{1b}[2Ktwo\n\u{1b}[J\u{1b}[2A\r\u{1b}[2Kthree\\n\\u001b[2J\n\u{1b}[J\u{1b}[?25h";
        assert_eq!(out.text(), expected);
    }
}
