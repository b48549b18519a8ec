//! `causeway stream rule-history`: current and earlier rules of a stream.

use causeway_api::stream::{RuleHistory, RulesView};
use causeway_core::format::time;

use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::segment;
use crate::cli::language::own;
use crate::cli::rules_text::rules;
use crate::cli::table::{Cell, Column, Table, Tone};

/// Shows the versions of the rules.
///
/// # Errors
/// [`Failure`].
pub fn show(session: &mut Session, name: &str) -> Result<Exit, Failure> {
    let answer = session.api.get(&format!("/v1/streams/{}/rules", segment(name)))?;
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    let RuleHistory { versions, partitions } = session.api.read(&answer)?;
    let mut table = Table::new(vec![
        Column::right("VERSION"),
        Column::left("SINCE"),
        Column::left("UNTIL"),
        Column::left("RULES").wrapped(),
    ]);
    for RulesView { version, since, until, filter, body_format, transform } in &versions {
        let until = until.map_or_else(|| Cell::toned("now", Tone::Good), |until| time(until).into());
        let reported =
            rules(filter, *body_format, transform).into_iter().map(|(what, text)| format!("{} {text}", own(what)));
        let reported = reported.collect::<Vec<_>>().join("; ");
        table.row(vec![version.to_string().into(), time(*since).into(), until, reported.into()]);
    }
    session.screen.table(&table);
    session.screen.line("");
    let mut table = Table::new(vec![
        Column::left("PARTITION"),
        Column::right("NEXT"),
        Column::left("VERSION FROM OFFSET").wrapped(),
    ]);
    for partition in &partitions {
        let from = partition.activations.iter().map(|held| format!("{} from {}", held.version, held.from));
        let next = partition.source_next.map_or_else(String::new, |next| next.to_string());
        table.row(vec![
            partition.source.to_string().into(),
            next.into(),
            from.map(own).collect::<Vec<_>>().join(", ").into(),
        ]);
    }
    session.screen.table(&table);
    Ok(Exit::Done)
}
