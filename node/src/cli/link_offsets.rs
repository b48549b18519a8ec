//! `causeway link translate-offsets`: for consumers that keep their offsets themselves.

use causeway_api::own_offsets::{QueueOffset, TranslateOffsets, TranslatedOffset, TranslatedOffsets};
use causeway_core::format::UNKNOWN;
use causeway_core::name::Name;

use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::exit::{Exit, Failure};
use crate::cli::language::own;
use crate::cli::link::path;
use crate::cli::table::{Cell, Column, Table, Tone};

/// Parses `TOPIC/BROKER/QUEUE=OFFSET`.
///
/// # Errors
/// A message with an example.
pub fn parse(text: &str) -> Result<QueueOffset, String> {
    let parts = || {
        let (place, offset) = text.trim().rsplit_once('=')?;
        let ((topic, rest), offset) = (place.split_once('/')?, offset.parse().ok().filter(|offset| *offset >= 0)?);
        let (broker, queue) = rest.rsplit_once('/')?;
        Some(QueueOffset { topic: topic.to_owned(), broker: broker.to_owned(), queue: queue.parse().ok()?, offset })
    };
    parts().ok_or_else(|| "write it as orders/broker-a/0=1200".to_owned())
}

fn written(QueueOffset { topic, broker, queue, offset }: &QueueOffset) -> String {
    format!("{topic}/{broker}/{queue}={offset}")
}

/// Shows the translations, and fails if one is not known.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, name: &str, from: Name, offsets: Vec<QueueOffset>) -> Result<Exit, Failure> {
    let request = TranslateOffsets { from, offsets };
    let answer = session.api.post(&format!("{}:translate-offsets", path(name)), Some(&request))?;
    let TranslatedOffsets { to, items } = session.api.read(&answer)?;
    let exit = if items.iter().all(|item| item.to.is_some()) { Exit::Done } else { Exit::Failed };
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(exit);
    }
    if exit == Exit::Done {
        session.screen.line(format!("start the consumer with the name servers of {to}, at these offsets"));
    }
    let mut table = Table::new(vec![Column::left("FROM"), Column::left("TO"), Column::left("WHY").wrapped()]);
    for TranslatedOffset { from, to, why } in items {
        let to = to.map_or_else(|| Cell::toned(UNKNOWN, Tone::Bad), |to| written(&to).into());
        table.row(vec![written(&from).into(), to, own(why.unwrap_or_default()).into()]);
    }
    session.screen.table(&table);
    Ok(exit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_is_read_as_it_is_written() {
        assert_eq!(written(&parse("orders/hohhot.broker-a/3=1200").unwrap()), "orders/hohhot.broker-a/3=1200");
        for wrong in ["orders/0=1", "orders/a/0", "orders/a/x=1", "orders/a/0=-1"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
