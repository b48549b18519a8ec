//! `causeway audit ...`: shows the changes by users, and verifies the audit trail.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::Path;

use causeway_api::audit::AuditRecord;
use causeway_api::expected::reworded;
use causeway_core::audit::Change;
use causeway_core::format::time;
use serde_json::{Value, json};

use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::args::audit::AuditCommand;
use crate::cli::exit::{Exit, Failure};
use crate::cli::language::own_around;
use crate::cli::table::{Cell, Column, Table, Tone};

/// Executes the command.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, command: &AuditCommand) -> Result<Exit, Failure> {
    match command {
        AuditCommand::List { last } => list(session, *last),
        AuditCommand::Export => {
            for record in session.api.list("/v1/audit")? {
                session.screen.verbatim(record.to_string());
            }
            Ok(Exit::Done)
        }
        AuditCommand::Verify { file } => verify(session, file.as_deref()),
    }
}

fn list(session: &mut Session, last: usize) -> Result<Exit, Failure> {
    let all = session.api.list("/v1/audit")?;
    let items = all.get(all.len().saturating_sub(last)..).unwrap_or_default();
    if session.format == Format::Json {
        session.screen.json(&json!({ "items": items, "next": Value::Null }));
        return Ok(Exit::Done);
    }
    if items.is_empty() {
        session.screen.line("nobody changed anything yet");
        return Ok(Exit::Done);
    }
    let mut table = Table::new(vec![
        Column::right("NUMBER"),
        Column::left("WHEN"),
        Column::left("USER"),
        Column::left("FROM").spare(1),
        Column::left("ACTION"),
        Column::left("RESULT"),
        Column::left("CHANGES").wrapped(),
    ]);
    for item in items {
        let record: AuditRecord = session.api.read(item)?;
        let tone = if record.result == "done" { Tone::Good } else { Tone::Bad };
        table.row(vec![
            record.number.to_string().into(),
            time(record.at).into(),
            record.user.to_string().into(),
            record.address.into(),
            format!("{} {}", record.action, record.subject).trim_end().to_owned().into(),
            Cell::toned(&record.result, tone),
            listed(&record.changes).into(),
        ]);
    }
    session.screen.table(&table);
    Ok(Exit::Done)
}

/// Lists changes. Their fields and values are not translated.
pub(super) fn listed(changes: &[Change]) -> String {
    let shown = |change: &Change| {
        if !change.after.is_empty() || change.before.is_empty() {
            return change.to_string();
        }
        own_around([&change.field, &change.before], |[field, before]| format!("{field} no longer {before}"))
    };
    changes.iter().map(shown).collect::<Vec<_>>().join("; ")
}

/// Verifies the trail of the cluster, and that it continues an earlier export.
fn verify(session: &mut Session, file: Option<&Path>) -> Result<Exit, Failure> {
    let kept = session.api.list("/v1/audit")?;
    let kept = kept.iter().map(|item| session.api.read(item)).collect::<Result<Vec<AuditRecord>, _>>()?;
    let mut findings: Vec<String> = breaks(&kept).into_iter().map(|found| format!("in the cluster: {found}")).collect();
    let exported = file.map(read).transpose()?;
    if let Some(exported) = &exported {
        findings.extend(breaks(exported).into_iter().map(|found| format!("in the file: {found}")));
        findings.extend(between(exported, &kept));
    }
    let redacted = kept.iter().chain(exported.iter().flatten()).filter(|record| record.redacted);
    let redacted: BTreeSet<u64> = redacted.map(|record| record.number).collect();
    if !redacted.is_empty() {
        let numbers = redacted.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
        session
            .screen
            .remark(format!("only a node can check the hashes of records with masked credentials: {numbers}"));
    }
    if session.format == Format::Json {
        session.screen.json(&json!({ "intact": findings.is_empty(), "records": kept.len(), "findings": findings }));
    } else if findings.is_empty() {
        let last = kept
            .last()
            .map_or_else(String::new, |last| format!(", the last is {} with hash {}", last.number, last.hash));
        session.screen.line(format!("nothing was changed or left out: {} records are kept{last}", kept.len()));
        if exported.is_some() {
            session.screen.line("  they continue those of the file");
        } else if let Some(first) = kept.first().filter(|first| first.number > 1) {
            session
                .screen
                .line(format!("  those before {} are in your exports only: check them as well", first.number));
        }
    } else {
        findings.iter().for_each(|finding| session.screen.line(finding));
    }
    Ok(if findings.is_empty() { Exit::Done } else { Exit::Failed })
}

fn read(path: &Path) -> Result<Vec<AuditRecord>, Failure> {
    let unreadable = |why: &dyn std::fmt::Display| Failure::usage(format!("{} cannot be read: {why}", path.display()));
    let file = File::open(path).map_err(|error| unreadable(&error))?;
    let mut records = Vec::new();
    for (number, line) in (1_u64..).zip(BufReader::new(file).lines()) {
        let line = line.map_err(|error| unreadable(&error))?;
        let record = serde_json::from_str(&line).map_err(|error| {
            unreadable(&format_args!("line {number} is no record of causeway audit export: {}", reworded(&error)))
        })?;
        records.push(record);
    }
    if records.is_empty() {
        return Err(unreadable(&"it holds no record"));
    }
    Ok(records)
}

/// Finds the first record that was changed or is missing. Later ones depend on it, so they are not reported.
fn breaks(records: &[AuditRecord]) -> Option<String> {
    if let Some(changed) = records.iter().find(|record| !record.redacted && !record.is_intact()) {
        return Some(format!("record {} was changed: its hash belongs to something else", changed.number));
    }
    let mut pairs = records.iter().zip(records.iter().skip(1));
    let (one, next) =
        pairs.find(|(one, next)| next.previous != one.hash || next.number != one.number.saturating_add(1))?;
    Some(format!("records are missing or were replaced between {} and {}", one.number, next.number))
}

/// Finds a gap or a contradiction between an export and the records in the cluster.
fn between(exported: &[AuditRecord], kept: &[AuditRecord]) -> Option<String> {
    let last = exported.last()?;
    // A masked record has no hash to check, so it is compared.
    let differs = |record: &&AuditRecord| kept.iter().any(|own| own.number == record.number && own != *record);
    if let Some(record) = exported.iter().filter(|record| record.redacted).find(differs) {
        return Some(format!("record {} is another one in the cluster than in the file", record.number));
    }
    let same = kept.iter().find(|record| record.number == last.number);
    match (same, kept.first()) {
        (Some(same), _) if same.hash == last.hash => None,
        (Some(same), _) => Some(format!("record {} is another one in the cluster than in the file", same.number)),
        (None, Some(first)) if first.previous == last.hash => None,
        (None, Some(first)) if first.number > last.number => Some(format!(
            "the file ends at record {} and the cluster keeps those from {} on: an export is missing in between",
            last.number, first.number
        )),
        (None, _) => Some(format!("the cluster has nothing from record {} of the file on", last.number)),
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::audit::{Record, Request};
    use causeway_core::ids::Timestamp;
    use causeway_core::name::Name;

    use super::*;

    fn trail(count: u64) -> Vec<AuditRecord> {
        let mut previous = [0; 32];
        let record = |number: u64| {
            let request = Request {
                user: Name::new("ann").unwrap(),
                address: String::new(),
                action: "stream.pause".to_owned(),
                subject: number.to_string(),
                changes: Vec::new(),
            };
            let result = "done".to_owned();
            let mut record = Record { number, at: Timestamp(1), request, result, hash: previous };
            record.hash = record.digest(&previous);
            let shown = AuditRecord::new(&record, &previous);
            previous = record.hash;
            shown
        };
        (1..=count).map(record).collect()
    }

    #[test]
    fn a_cut_and_an_edit_are_found() {
        let whole = trail(5);
        assert_eq!(breaks(&whole), None);
        let mut edited = whole.clone();
        edited[2].user = Name::new("bob").unwrap();
        assert!(breaks(&edited).unwrap().starts_with("record 3 was changed"));
        let mut cut = whole.clone();
        cut.remove(2);
        assert_eq!(breaks(&cut).unwrap(), "records are missing or were replaced between 2 and 4");
    }

    #[test]
    fn a_trail_continues_what_was_exported() {
        let whole = trail(5);
        for kept in [&whole[..], &whole[2..], &whole[3..]] {
            assert_eq!(between(&whole[..3], kept), None);
        }
        assert!(between(&whole[..3], &whole[4..]).unwrap().contains("an export is missing"));
        assert!(between(&whole, &whole[..3]).unwrap().contains("nothing from record 5"));
        let mut disguised = trail(5);
        (disguised[1].subject, disguised[1].redacted) = ("other".to_owned(), true);
        assert!(breaks(&disguised).is_none() && between(&disguised, &whole).unwrap().starts_with("record 2 is"));
        let mut other = trail(5);
        other[2].hash = "0".repeat(64);
        assert!(between(&whole[..3], &other).unwrap().contains("another one in the cluster"));
    }
}
