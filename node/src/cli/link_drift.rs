//! `causeway link drift` and `sync-settings`: settings that differ between the primary and the standby.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use causeway_admin::http::body::MAXIMUM_BODY_BYTES;
use causeway_admin::yaml::acl_file;
use causeway_api::acl_file::AlignRequest;
use causeway_api::drift::{AlignResult, AlignedDifference, Alignment, DifferenceView, Drift};
use causeway_core::format::{self, time};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::WORK_TIMEOUT;
use crate::cli::language::{current, own};
use crate::cli::link::path;
use crate::cli::stream_text::word;
use crate::cli::table::{Cell, Column, Table, Tone};

/// Options for the users of access control.
pub struct Users {
    pub with_users: bool,
    pub without_tls: bool,
    pub acl_file: Vec<PathBuf>,
}

/// Reads a file; `-` is standard input.
fn bytes_of(path: &Path) -> std::io::Result<Zeroizing<Vec<u8>>> {
    let input: Box<dyn std::io::Read> =
        if path == Path::new("-") { Box::new(std::io::stdin()) } else { Box::new(std::fs::File::open(path)?) };
    let mut bytes = Zeroizing::new(Vec::with_capacity(MAXIMUM_BODY_BYTES + 1));
    if input.take(u64::try_from(MAXIMUM_BODY_BYTES + 1).unwrap_or(u64::MAX)).read_to_end(&mut bytes)?
        > MAXIMUM_BODY_BYTES
    {
        return Err(std::io::Error::other(format!("it is larger than {MAXIMUM_BODY_BYTES} bytes")));
    }
    Ok(bytes)
}

fn align(session: &Session, name: &str, users: &Users, dry_run: bool) -> Result<Value, Failure> {
    let Users { with_users, without_tls, acl_file: paths } = users;
    let read = |path: &PathBuf| (path.display().to_string(), bytes_of(path).map_err(|error| error.to_string()));
    let file = acl_file::read(&Vec::from_iter(paths.iter().map(read))).map_err(Failure::usage)?;
    let body = (!paths.is_empty()).then(|| AlignRequest { acl_file: Some(file), acl_files: Vec::new() });
    let query = format!("?dry_run={dry_run}&with_users={with_users}&without_tls={without_tls}");
    session.api.post(&format!("{}:align{query}", path(name)), body.as_ref())
}

fn drift(session: &Session, name: &str, users: &Users) -> Result<Value, Failure> {
    if users.acl_file.is_empty() {
        let query = format!("?with_users={}&without_tls={}", users.with_users, users.without_tls);
        return session.api.get_within(&format!("{}/drift{query}", path(name)), WORK_TIMEOUT);
    }
    // A file needs a request with a body. It also lets its sender test passwords, which is for administrators.
    let Alignment { standby, differences, has_more, .. } = session.api.read(&align(session, name, users, true)?)?;
    let primary = session.api.read(session.api.get(&path(name))?.get("primary").unwrap_or(&Value::Null))?;
    let differences = differences.into_iter().map(|aligned| aligned.difference).collect();
    Ok(json!(Drift { primary, standby, differences, has_more }))
}

/// Shows the differences.
///
/// # Errors
/// [`Failure`].
pub fn show(session: &mut Session, name: &str, users: &Users) -> Result<Exit, Failure> {
    let Users { with_users, without_tls, .. } = *users;
    let answer = drift(session, name, users)?;
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    let Drift { primary, standby, differences, has_more } = session.api.read(&answer)?;
    if differences.is_empty() {
        let compared = if with_users { "topics, consumer groups and users" } else { "topics and consumer groups" };
        session.screen.line(format!("{compared} at {standby} have the settings of {primary}"));
        return Ok(Exit::Done);
    }
    let mut table = table("SINCE");
    let can_align = differences.iter().any(|difference| difference.is_alignable);
    for difference in differences {
        table.row(row(&difference, time(difference.since).into()));
        table.note(why(&difference), Tone::Plain);
    }
    session.screen.table(&table);
    say_if_more(session, has_more);
    if can_align {
        let files = users.acl_file.iter().map(|file| format!(" --acl-file {}", format::word(file)));
        let users: String = with_users.then(|| " --with-users".to_owned()).into_iter().chain(files).collect();
        let clear = if without_tls { " --without-tls" } else { "" };
        session
            .screen
            .line(format!("fix all that does not say \"by hand\": causeway link sync-settings {name}{users}{clear}"));
    }
    Ok(Exit::Done)
}

/// Copies the settings to the standby, or shows the effects of a dry run.
///
/// # Errors
/// [`Failure`].
pub fn sync_settings(session: &mut Session, name: &str, users: &Users, dry_run: bool) -> Result<Exit, Failure> {
    let answer = align(session, name, users, dry_run)?;
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    let Alignment { standby, differences, has_more, .. } = session.api.read(&answer)?;
    if differences.is_empty() {
        session.screen.line(format!("{standby} lacks no settings"));
        return Ok(Exit::Done);
    }
    let mut table = table("RESULT");
    for AlignedDifference { difference, result } in differences {
        let (word, tone, note) = match result {
            AlignResult::Aligned => ("synced", Tone::Good, None),
            AlignResult::WouldAlign => {
                ("would sync", Tone::Good, Some(format!("until it is synced: {}", why(&difference))))
            }
            AlignResult::Left => ("not synced", Tone::Bad, Some(why(&difference))),
        };
        table.row(row(&difference, Cell::data(current().heading(word), tone)));
        note.into_iter().for_each(|note| table.note(note, Tone::Plain));
    }
    session.screen.table(&table);
    say_if_more(session, has_more);
    if dry_run {
        session.screen.line("nothing was changed (--dry-run)");
    }
    Ok(Exit::Done)
}

fn table(fourth: &'static str) -> Table {
    Table::new(vec![
        Column::left("OF"),
        Column::left("SETTING"),
        Column::left("AT PRIMARY").wrapped(),
        Column::left("AT STANDBY").wrapped(),
        Column::left(fourth).spare(u8::from(fourth == "SINCE")),
    ])
}

fn row(difference: &DifferenceView, last: Cell) -> Vec<Cell> {
    let DifferenceView { kind, name, setting, at_primary, at_standby, .. } = difference;
    let value = |value: &str| match (setting.as_str(), value) {
        ("exists", "true") => current().heading("yes").into(),
        ("exists", "false") => current().heading("no").into(),
        _ => own(value).into(),
    };
    vec![own(format!("{} {name}", word(kind))).into(), own(setting).into(), value(at_primary), value(at_standby), last]
}

/// The harm of a difference, and what to do if it cannot be synced.
fn why(DifferenceView { why, by_hand, .. }: &DifferenceView) -> String {
    let by_hand = by_hand.as_ref().map(|what| format!("; by hand: {what}")).unwrap_or_default();
    format!("{why}{by_hand}")
}

fn say_if_more(session: &mut Session, has_more: bool) {
    if has_more {
        session.screen.line("more differences are shown once these are fixed");
    }
}
