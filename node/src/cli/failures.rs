//! `causeway stream dead-letters` and `replay`: messages that could not be copied.

use causeway_api::failure::{FailureList, ReplayAnswer, ReplayRequest, StillFailing};
use causeway_core::format::{counted, time};

use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::segment;
use crate::cli::language::own;
use crate::cli::table::{Column, Table};

/// Shows the messages.
///
/// # Errors
/// [`Failure`].
pub fn show(session: &mut Session, name: &str) -> Result<Exit, Failure> {
    let answer = session.api.get(&format!("/v1/streams/{}/failures", segment(name)))?;
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    let FailureList { parked, dead_letters, has_more } = session.api.read(&answer)?;
    if parked.is_empty() && dead_letters.is_empty() && !has_more {
        session.screen.line(format!("no message of stream {name} waits to be tried again"));
        return Ok(Exit::Done);
    }
    let mut table = Table::new(vec![
        Column::left("MESSAGE"),
        Column::left("SINCE").spare(1),
        Column::left("IS"),
        Column::left("BECAUSE").wrapped(),
    ]);
    let parked = parked.into_iter().map(|record| (record.source, record.offset, record.at, "parked", record.reason));
    let letters = dead_letters
        .into_iter()
        .map(|letter| (letter.source.into(), letter.offset, letter.at, "dead letter", letter.reason));
    for (source, offset, at, what, reason) in parked.chain(letters) {
        table.row(vec![format!("{source} {offset}").into(), time(at).into(), own(what).into(), own(reason).into()]);
    }
    session.screen.table(&table);
    if has_more {
        session.screen.line("there are more dead letters behind these");
    }
    session.screen.line(format!("after fixing the rules or the target, retry them: causeway stream replay {name}"));
    Ok(Exit::Done)
}

/// Tries to copy all messages again.
///
/// # Errors
/// [`Failure`].
pub fn replay(session: &mut Session, name: &str, give_up_failing: bool) -> Result<Exit, Failure> {
    let mut all = ReplayAnswer::default();
    loop {
        let body = ReplayRequest { give_up_failing };
        let answer = session.api.post(&format!("/v1/streams/{}:replay", segment(name)), Some(&body))?;
        let ReplayAnswer { copied, left_out, failed, has_more } = session.api.read(&answer)?;
        let is_new = |one: &StillFailing| {
            all.failed.iter().all(|known| (&known.source, known.offset) != (&one.source, one.offset))
        };
        let moves_on = copied > 0 || left_out > 0 || failed.is_empty() || give_up_failing || failed.iter().any(is_new);
        all.copied = all.copied.saturating_add(copied);
        all.left_out = all.left_out.saturating_add(left_out);
        // Messages that still fail are tried again in each round.
        all.failed.retain(|known| !failed.contains(known));
        all.failed.extend(failed);
        if !has_more || !moves_on {
            break;
        }
        if session.format != Format::Json {
            session.screen.line(format!("{} so far", counted(all.copied, "message")));
        }
    }
    let exit = if all.failed.is_empty() || give_up_failing { Exit::Done } else { Exit::Failed };
    if session.format == Format::Json {
        session.screen.json(&serde_json::to_value(&all).unwrap_or_default());
        return Ok(exit);
    }
    session.screen.line(format!(
        "{} copied, {} left out by the present rules, {} still cannot be copied",
        counted(all.copied, "message"),
        all.left_out,
        all.failed.len()
    ));
    for failing in &all.failed {
        session.screen.line(format!("  {} {}: {}", failing.source, failing.offset, failing.reason));
    }
    if exit == Exit::Failed {
        session.screen.line("they stay on the list; --discard-failing takes them off");
    }
    Ok(exit)
}
