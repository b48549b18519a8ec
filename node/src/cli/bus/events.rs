//! `causeway bus put`, `events` and `trace`.

use std::io::Read as _;
use std::path::Path;

use causeway_api::List;
use causeway_api::bus_event::{DeliveryState, EventView, PutEventsAnswer};
use causeway_bus::cloud_event::{MAXIMUM_REQUEST_BYTES, quoted};
use causeway_core::error_code::ErrorCode;
use causeway_core::file_text::decode;
use causeway_core::format::{counted, seconds, time, word};
use causeway_texts::literal;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::Noun;
use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::args::bus::{EventArguments, PutArguments};
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::{WORK_TIMEOUT, segment};
use crate::cli::language::own;
use crate::cli::stream_text::{done, query};
use crate::cli::table::{Column, Table, Tone};

/// Maximum number of events in one answer.
const PAGE: usize = 1_000;

pub(super) fn put(session: &mut Session, arguments: PutArguments) -> Result<Exit, Failure> {
    let PutArguments { name, file, kind, data, source, id, subject, change } = arguments;
    let random = || Ok::<_, getrandom::Error>(format!("{:016x}{:016x}", getrandom::u64()?, getrandom::u64()?));
    let id = id.map_or_else(random, Ok).map_err(|error| Failure::new(ErrorCode::Internal, error.to_string()))?;
    let text = match &file {
        Some(file) => read(file)?,
        None => {
            let source = source.unwrap_or_else(|| "command-line".to_owned());
            let mut text = json!({ "id": id, "source": source, "type": kind, "subject": subject }).to_string();
            text.pop();
            let data =
                data.map(|data| if serde_json::from_str::<&RawValue>(&data).is_ok() { data } else { quoted(&data) });
            text.extend(data.map(|data| format!(",\"data\":{data}")));
            text + "}"
        }
    };
    let events =
        RawValue::from_string(text).map_err(|error| Failure::usage(format!("the file is no JSON: {error}")))?;
    let mut answer =
        session.api.post(&format!("{}/events{}", Noun::Bus.path(&name), query(change.dry_run)), Some(&events))?;
    let PutEventsAnswer { stored, warnings } = session.api.read(&answer)?;
    warnings.into_iter().for_each(|warning| session.screen.remark(warning));
    let said = match file {
        _ if change.dry_run => "the bus would take it; nothing was stored (--dry-run)".to_owned(),
        Some(_) => format!("bus {name} has stored {}", counted(u64::try_from(stored).unwrap_or(0), "event")),
        None => {
            answer.as_object_mut().into_iter().for_each(|answer| drop(answer.insert("id".to_owned(), json!(id))));
            let (shown, typed) = (literal(&id), word(&id));
            format!("event {shown} is stored\n  trace it with: causeway bus trace {name} {typed}")
        }
    };
    done(session, &answer, said)
}

fn read(path: &Path) -> Result<String, Failure> {
    let unreadable = |why: &dyn std::fmt::Display| Failure::usage(format!("{} cannot be read: {why}", path.display()));
    let input: Box<dyn std::io::Read> = if path == Path::new("-") {
        Box::new(std::io::stdin())
    } else {
        Box::new(std::fs::File::open(path).map_err(|error| unreadable(&error))?)
    };
    // In UTF-16 a file is twice as large as its request.
    let (mut bytes, limit) = (Vec::new(), MAXIMUM_REQUEST_BYTES * 2);
    if input
        .take(u64::try_from(limit + 1).unwrap_or(u64::MAX))
        .read_to_end(&mut bytes)
        .map_err(|error| unreadable(&error))?
        > limit
    {
        return Err(unreadable(&format_args!("a request has at most {MAXIMUM_REQUEST_BYTES} bytes")));
    }
    decode(&bytes).map(|text| text.to_string()).map_err(|error| unreadable(&error))
}

pub(super) fn list(session: &mut Session, arguments: &EventArguments) -> Result<Exit, Failure> {
    let EventArguments { name, from, until, source, kind, rule, limit } = arguments;
    let (from, until) = (from.map(|at| at.0.to_string()), until.map(|at| at.0.to_string()));
    let (limit, mut events, mut after) = (usize::try_from(*limit).unwrap_or(usize::MAX), Vec::<EventView>::new(), None);
    // The first page fixes the end, so that the list ends although events keep coming.
    let until = until.or_else(|| Some(causeway_replication::clock::now().0.saturating_add(1).to_string()));
    loop {
        let mut path = format!("{}/events?limit={}", Noun::Bus.path(name), (limit - events.len()).min(PAGE));
        for (key, value) in
            [("from", &from), ("until", &until), ("source", source), ("type", kind), ("rule", rule), ("after", &after)]
        {
            path.extend(value.as_ref().map(|value| format!("&{key}={}", segment(value))));
        }
        let page: List<EventView> = session.api.read(&session.api.get_within(&path, WORK_TIMEOUT)?)?;
        events.extend(page.items);
        after = page.next;
        if after.is_none() || events.len() >= limit {
            break;
        }
    }
    if session.format == Format::Json {
        session.screen.json(&json!(List { items: events, next: after }));
        return Ok(Exit::Done);
    }
    let mut table = Table::new(vec![
        Column::left("STORED"),
        Column::left("ID"),
        Column::left("SOURCE").spare(1),
        Column::left("TYPE").spare(2),
    ]);
    for event in &events {
        table.row(vec![time(event.stored_at).into(), (&event.id).into(), (&event.source).into(), (&event.kind).into()]);
    }
    if events.is_empty() {
        session.screen.line("no event in this time; look further back with --since 2h");
    } else {
        session.screen.table(&table);
    }
    if after.is_some() {
        session.screen.remark("there are later ones: raise --limit, or begin later with --since");
    }
    Ok(Exit::Done)
}

pub(super) fn trace(session: &mut Session, bus: &str, id: &str) -> Result<Exit, Failure> {
    let answer: Value =
        session.api.get_within(&format!("{}/events?id={}", Noun::Bus.path(bus), segment(id)), WORK_TIMEOUT)?;
    let events = session.api.read::<List<EventView>>(&answer)?.items;
    if events.is_empty() {
        let failure = Failure::new(
            ErrorCode::NoSuchObject,
            format!("bus {bus} has no event {}: it was never stored, or has expired", literal(id)),
        );
        return Err(failure.advise(format!("see the latest ones with: causeway bus events {bus}")));
    }
    if session.format == Format::Json {
        return done(session, &answer, "");
    }
    for event in events {
        let EventView { id, source, kind, stored_at, queue, offset, .. } = &event;
        let [id, kind, source] = [id, kind, source].map(|data| literal(data));
        session.screen.line(format!("event {id}, {kind} from {source}"));
        session.screen.line(format!("  stored {}, in {queue} at offset {offset}", time(*stored_at)));
        event.warnings.iter().for_each(|warning| session.screen.line(format!("  {warning}")));
        let columns =
            vec![Column::left("RULE"), Column::left("TARGET"), Column::left("STATE"), Column::left("WHY").wrapped()];
        let mut table = Table::new(columns);
        for rule in &event.rules {
            if rule.targets.is_empty() {
                let (state, why) =
                    rule.why.as_deref().map_or(("matches", "the rule has no target"), |why| ("no match", why));
                table.row(vec![(&rule.rule).into(), "".into(), own(state).into(), own(why).into()]);
            }
            for target in &rule.targets {
                let why = target.why.clone().or_else(|| target.attempts.last().map(|last| last.answer.clone()));
                let tone = match target.state {
                    DeliveryState::Delivered => Tone::Good,
                    DeliveryState::Waiting | DeliveryState::Retrying => Tone::Busy,
                    DeliveryState::Passed => Tone::Quiet,
                    _ => Tone::Bad,
                };
                let state = crate::cli::table::Cell::toned(target.state.word(), tone);
                table.row(vec![
                    (&rule.rule).into(),
                    (&target.target).into(),
                    state,
                    own(why.unwrap_or_default()).into(),
                ]);
                for attempt in &target.attempts {
                    let (replay, took) = (if attempt.replay { " (replay)" } else { "" }, seconds(attempt.took_seconds));
                    table.note(
                        format!("{}{replay}  {}  {took}  {}", time(attempt.at), attempt.place, attempt.answer),
                        Tone::Quiet,
                    );
                }
            }
        }
        if table.is_empty() {
            session.screen.line("  the bus has no rule");
        } else {
            session.screen.table(&table);
        }
        if session.format == Format::Wide {
            session.screen.verbatim(event.event.as_deref().unwrap_or_default());
        }
    }
    Ok(Exit::Done)
}
