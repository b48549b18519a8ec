//! `causeway status`: the worst cause with its next step, and the current state of all streams.

use std::collections::BTreeSet;
use std::time::Duration;

use causeway_api::situation::{Cause, Severity};
use causeway_api::{StatusAnswer, StreamStatus};
use causeway_core::format::{ago, bytes, grouped, or_unknown, rate, seconds_or_unknown};

use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::exit::{Exit, Failure};
use crate::cli::language::{own, translate};
use crate::cli::nodes::{about, removal, tasks, unfinished};
use crate::cli::screen::Line;
use crate::cli::stream_text::{behind, catch_up, catch_up_details, failed, lag, reason, shown};
use crate::cli::table::{Cell, Column, Table, Tone, wrap};

/// API path of the whole status.
pub const PATH: &str = "/v1/status";

/// Longer than the node waits for instances.
const HEADLINE_TIMEOUT: Duration = Duration::from_secs(10);

/// Shows the status once.
///
/// # Errors
/// [`Failure`].
pub fn once(session: &mut Session) -> Result<Exit, Failure> {
    let answer = session.api.get(PATH)?;
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    let status: StatusAnswer = session.api.read(&answer)?;
    for line in headline(session, HEADLINE_TIMEOUT) {
        session.screen.painted(&line);
    }
    session.screen.line(title(&status));
    for line in about(&status).into_iter().chain(removal(status.raft.removed.as_deref())) {
        session.screen.line(line);
    }
    status.upgrade.iter().for_each(|upgrade| session.screen.line(unfinished(upgrade)));
    let wide = session.format == Format::Wide;
    for line in tasks(&status.nodes, wide, session.screen.width) {
        session.screen.line(line);
    }
    // Users who are limited to some streams see no buses.
    let readers = crate::cli::bus::text::readers(session).unwrap_or_default();
    if !status.streams.is_empty() {
        session.screen.table(&table(&status, wide));
    } else if readers.is_empty() {
        session.screen.line(nothing(&status));
    }
    if !readers.is_empty() {
        session.screen.line("");
        crate::cli::bus::text::show_readers(session, &readers);
    }
    Ok(Exit::Done)
}

/// The worst cause with its next step, the further causes, and an empty line. Nothing if the node does not tell them.
pub fn headline(session: &Session, timeout: Duration) -> Vec<Line> {
    let answer = session.api.get_within("/v1/overview?limit=0", timeout).ok();
    let causes = answer.and_then(|answer| session.api.read::<Vec<Cause>>(answer.get("causes")?).ok());
    headline_of(&causes.unwrap_or_default(), session.screen.width)
}

fn headline_of(causes: &[Cause], width: usize) -> Vec<Line> {
    let Some((first, others)) = causes.split_first() else { return Vec::new() };
    let tone = match first.severity {
        Severity::Problem => Tone::Bad,
        Severity::Warning | Severity::Busy => Tone::Busy,
        Severity::Fine => Tone::Good,
    };
    let wrapped = |text: &str, indent: usize, tone| {
        let lines = wrap(&translate(text), width.saturating_sub(indent)).into_iter();
        Vec::from_iter(lines.map(|line| Line::default().gap(indent).text(line, tone)))
    };
    let mut lines = wrapped(&first.message, 0, tone);
    lines.extend(first.effect.iter().flat_map(|effect| wrapped(effect, 2, Tone::Plain)));
    lines.extend(first.advice.iter().flat_map(|advice| wrapped(&format!("next step: {advice}"), 2, Tone::Plain)));
    // Each link of a lost instance has the same message.
    let others = others
        .iter()
        .filter_map(|other| if other.message == first.message { other.effect.as_ref() } else { Some(&other.message) });
    let mut shown = BTreeSet::from_iter(&first.effect);
    let others = others.filter(|text| shown.insert(*text));
    lines.extend(others.flat_map(|text| wrapped(&format!("also: {text}"), 2, Tone::Quiet)));
    lines.push(Line::default());
    lines
}

/// Name, uptime and version of the answering node.
#[must_use]
pub fn title(status: &StatusAnswer) -> String {
    let node = &status.node;
    let leader = match status.raft.leader {
        Some(leader) if leader == node.id => String::new(),
        Some(_) if status.nodes.len() > 1 => String::new(),
        Some(leader) => format!(", led by node {leader}"),
        None => ", no leader: nothing can be changed now".to_owned(),
    };
    format!(
        "{} in {}, up {}, version {}{leader}",
        node.name,
        node.region,
        ago(node.started_at, status.at),
        node.version
    )
}

/// Text if there are no streams.
#[must_use]
pub fn nothing(status: &StatusAnswer) -> &'static str {
    match status.instances.len() {
        0 | 1 => "  no stream yet; begin with: causeway instance add NAME --region R --name-server HOST:PORT",
        _ => "  no stream yet; begin with: causeway stream create NAME --from INSTANCE/TOPIC --to INSTANCE/TOPIC",
    }
}

/// Table of streams, each with its notes.
#[must_use]
pub fn table(status: &StatusAnswer, wide: bool) -> Table {
    let mut columns = vec![
        Column::left("STREAM"),
        Column::left("STATE"),
        Column::right("RATE"),
        Column::right("LAG"),
        Column::right("BEHIND"),
        Column::right("COPIED").spare(1),
    ];
    if wide {
        columns.extend([
            Column::left("FROM"),
            Column::left("TO"),
            Column::right("QUEUES"),
            Column::right("RPO"),
            Column::right("BYTES"),
            Column::right("LEFT OUT"),
            Column::right("IN FLIGHT"),
            Column::right("OFFSET AGE"),
        ]);
    }
    let mut table = Table::new(columns);
    for stream in &status.streams {
        table.row(cells(stream, wide));
        if let Some(progress) = &stream.catch_up {
            table.note(catch_up(progress, None), Tone::Plain);
            catch_up_details(progress).for_each(|line| table.note(line, Tone::Quiet));
        }
        if let Some(failed) = failed(&stream.figures) {
            table.note(format!("{failed}: causeway stream dead-letters {}", stream.name), Tone::Bad);
        }
        let (_, tone) = shown(&stream.condition);
        for line in reason(stream.name.as_str(), &stream.condition, status.at) {
            table.note(line, tone);
        }
    }
    table
}

fn cells(stream: &StreamStatus, wide: bool) -> Vec<Cell> {
    let (word, tone) = shown(&stream.condition);
    let figures = &stream.figures;
    let mut cells = vec![
        Cell::from(stream.name.to_string()),
        Cell::toned(word, tone),
        rate(figures.copied_messages_per_second).into(),
        own(lag(figures.lag_messages)).into(),
        own(behind(figures.lag_seconds, figures.rpo_seconds)).into(),
        grouped(figures.copied_messages).into(),
    ];
    if wide {
        let left_out = figures.filtered_messages.saturating_add(figures.looped_messages);
        cells.extend([
            Cell::from(format!("{}/{}", stream.source.instance, stream.source.topic)),
            format!("{}/{}", stream.target.instance, stream.target.topic).into(),
            or_unknown(u64::try_from(stream.partitions).ok()).into(),
            own(seconds_or_unknown(figures.rpo_seconds)).into(),
            bytes(figures.copied_bytes).into(),
            grouped(left_out).into(),
            bytes(figures.in_flight_bytes).into(),
            own(seconds_or_unknown(figures.checkpoint_age_seconds)).into(),
        ]);
    }
    cells
}

#[cfg(test)]
#[path = "status_tests.rs"]
mod tests;
