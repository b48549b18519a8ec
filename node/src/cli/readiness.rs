//! `causeway link readiness`: checks that a failover would work now.

use causeway_api::readiness::{Readiness, Verdict};
use causeway_core::format::{UNKNOWN, counted, seconds};

use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::WORK_TIMEOUT;
use crate::cli::language::own;
use crate::cli::link::path;
use crate::cli::table::{Cell, Column, Table, Tone};

/// Shows the result, and fails if the link is not ready.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, name: &str) -> Result<Exit, Failure> {
    let answer = session.api.get_within(&format!("{}/readiness", path(name)), WORK_TIMEOUT)?;
    let readiness: Readiness = session.api.read(&answer)?;
    let exit = if readiness.verdict == Verdict::NotReady { Exit::Failed } else { Exit::Done };
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(exit);
    }
    let Readiness { primary, standby, verdict, rpo_seconds, lag_messages, rto_seconds, checks, uncovered, .. } =
        readiness;
    // One cause is shown once, however many checks it has prevented.
    let (checks, prevented): (Vec<_>, Vec<_>) = checks.into_iter().partition(|check| check.cause.is_none());
    let found = checks.iter().filter(|check| check.verdict == verdict).count();
    let found = counted(u64::try_from(found).unwrap_or(u64::MAX), shown(verdict).0);
    session.screen.line(match verdict {
        Verdict::Ready => format!("{standby} is ready to take over from {primary}"),
        Verdict::AtRisk => format!("{standby} is ready to take over from {primary}, {found}"),
        Verdict::NotReady => format!("{standby} is not ready to take over from {primary}: {found}"),
    });
    let lost = rpo_seconds
        .zip(lag_messages)
        .map(|(rpo, lag)| format!("up to {}, {} not copied yet", seconds(rpo), counted(lag, "message")));
    session.screen.line(format!("  RPO  {}", lost.as_deref().unwrap_or(UNKNOWN)));
    let opens = rto_seconds.map(|rto| format!("{} from the failover until producers can send", seconds(rto)));
    session.screen.line(format!("  RTO  {}", opens.as_deref().unwrap_or(UNKNOWN)));
    session.screen.line("");
    let mut table = Table::new(vec![Column::left("CHECK"), Column::left("RESULT"), Column::left("WHY").wrapped()]);
    for check in checks {
        let (word, tone) = shown(check.verdict);
        table.row(vec![own(check.subject).into(), Cell::toned(word, tone), own(check.message).into()]);
        if let Some(advice) = check.advice {
            table.note(format!("-> {advice}"), Tone::Plain);
        }
    }
    session.screen.table(&table);
    if !prevented.is_empty() {
        let subjects = Vec::from_iter(prevented.into_iter().map(|check| own(check.subject))).join(", ");
        session.screen.paragraph(format!("not checked for the causes above: {subjects}"));
    }
    uncovered.into_iter().for_each(|what| session.screen.paragraph(format!("not checked: {what}")));
    Ok(exit)
}

pub(super) fn shown(verdict: Verdict) -> (&'static str, Tone) {
    match verdict {
        Verdict::Ready => ("ok", Tone::Good),
        Verdict::AtRisk => ("warning", Tone::Busy),
        Verdict::NotReady => ("problem", Tone::Bad),
    }
}
