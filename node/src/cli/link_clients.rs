//! `causeway link clients`: lists the producers and consumers at both instances.

use std::collections::BTreeSet;

use causeway_api::clients::{ClientList, ClientView};
use causeway_core::format::UNKNOWN;

use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::WORK_TIMEOUT;
use crate::cli::language::own;
use crate::cli::link::path;
use crate::cli::stream_text::word;
use crate::cli::table::{Cell, Column, Table, Tone};

/// Shows the clients.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, name: &str) -> Result<Exit, Failure> {
    let answer = session.api.get_within(&format!("{}/clients", path(name)), WORK_TIMEOUT)?;
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    let ClientList { items, missing } = session.api.read(&answer)?;
    let headings = [
        Column::left("INSTANCE"),
        Column::left("GROUP"),
        Column::left("KIND"),
        Column::left("ADDRESS"),
        Column::left("LANGUAGE"),
        Column::left("VERSION"),
        Column::left("FOLLOWS"),
    ];
    let (mut table, mut notes) = (Table::new(headings.into()), BTreeSet::new());
    for ClientView { instance, group, id, address, language, version, kind, follows, why } in items.clone() {
        notes.extend(why.map(|why| format!("group {group}: {why}")));
        let [language, version] = [language, version].map(|text| text.unwrap_or_else(|| UNKNOWN.to_owned()).into());
        let follows = match follows {
            Some(true) => Cell::toned("yes", Tone::Good),
            Some(false) => Cell::toned("no", Tone::Busy),
            None => Cell::toned("unknown", Tone::Busy),
        };
        table.row(vec![
            instance.to_string().into(),
            group.into(),
            own(word(&kind)).into(),
            address.unwrap_or(id).into(),
            language,
            version,
            follows,
        ]);
    }
    if items.is_empty() {
        session.screen.line("no client was found");
    } else {
        session.screen.table(&table);
    }
    notes.into_iter().for_each(|note| session.screen.line(note));
    missing.into_iter().for_each(|why| session.screen.line(format!("there may be more: {why}")));
    Ok(Exit::Done)
}
