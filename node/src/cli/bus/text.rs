//! Shows the objects of buses, and the state of targets and sources, to people.

use causeway_api::bus::{ObjectView, PutBus, ReaderStatus};
use causeway_core::format::{ago, counted, grouped, or_unknown, time, word};
use causeway_core::run_state::RunState;
use causeway_replication::clock;
use causeway_texts::literal;
use serde_json::Value;

use super::Noun;
use crate::cli::args::Format;
use crate::cli::exit::Failure;
use crate::cli::language::own;
use crate::cli::table::{Cell, Column, Table, Tone};
use crate::cli::{Session, yaml};

/// The state of all targets and reading sources.
///
/// # Errors
/// [`Failure`].
pub fn readers(session: &Session) -> Result<Vec<ReaderStatus>, Failure> {
    session.api.read::<causeway_api::List<ReaderStatus>>(&session.api.get("/v1/targets")?).map(|list| list.items)
}

fn state(reader: &ReaderStatus) -> Cell {
    match reader.state {
        RunState::Paused if reader.is_event_stream => Cell::toned("paused", Tone::Quiet),
        RunState::Running => Cell::toned("running", Tone::Good),
        RunState::Paused => Cell::toned("disabled", Tone::Quiet),
        RunState::Blocked => Cell::toned("retrying", Tone::Busy),
        RunState::Faulted => Cell::toned("stopped", Tone::Bad),
        _ => Cell::toned("starting", Tone::Busy),
    }
}

pub fn show_readers(session: &mut Session, readers: &[ReaderStatus]) {
    let wide = session.format == Format::Wide;
    let mut columns = vec![
        Column::left("TARGET OR SOURCE"),
        Column::left("TYPE").spare(3),
        Column::left("STATE"),
        Column::right("BEHIND"),
        Column::right("DELIVERED").spare(1),
        Column::right("FILTERED").spare(4),
        Column::right("RETRIES").spare(2),
    ];
    columns.extend(["NODE", "INSTANCE"].map(Column::left).into_iter().filter(|_| wide));
    let mut table = Table::new(columns);
    for reader in readers {
        let (noun, name) = match &reader.rule {
            Some(rule) => ("target", format!("{}/{rule}/{}", reader.bus, reader.name)),
            None if reader.is_event_stream => ("event-stream", reader.name.clone()),
            None => ("source", reader.name.clone()),
        };
        let counts = reader.counts;
        let node = reader.node.as_ref().map(ToString::to_string).unwrap_or_default();
        let figures = [
            or_unknown(reader.lag_events),
            grouped(counts.delivered),
            grouped(counts.filtered),
            grouped(counts.retries),
            node,
            reader.instance.as_ref().map(ToString::to_string).unwrap_or_default(),
        ];
        table.row(
            [(&name).into(), (&reader.kind).into(), state(reader)].into_iter().chain(figures.map(Cell::from)).collect(),
        );
        if let Some((why, since)) = reader.why.as_ref().zip(reader.since) {
            let code = reader.code.map(|code| format!(" ({code})")).unwrap_or_default();
            table.note(format!("for {}: {why}{code}", ago(since, clock::now())), Tone::Bad);
        }
        if let Some(stop) = reader.stop.as_ref().or(reader.retrying.as_ref()) {
            let name = word(&name);
            let event = stop.event.as_ref().map(|id| format!("at event {}; ", literal(id))).unwrap_or_default();
            table.note(
                format!("{event}continue with: causeway {noun} retry {name}, or causeway {noun} skip {name}"),
                Tone::Bad,
            );
        }
        let lost = [
            (counts.dead_letters, "became dead letters"),
            (counts.dropped, "dropped"),
            (counts.missing, "gone before they were read"),
        ];
        let lost: Vec<String> = lost
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, how)| format!("{} {how}", grouped(*count)))
            .collect();
        if !lost.is_empty() {
            table.note(format!("not delivered: {}", lost.join(", ")), Tone::Bad);
        }
        if reader.open_dead_letters > 0 {
            table.note(
                format!("{} open: causeway dead-letter list {}", grouped(reader.open_dead_letters), word(&name)),
                Tone::Bad,
            );
        }
        if let Some(left) = reader.replay_events.filter(|left| *left > 0) {
            table.note(format!("replays: {} left", counted(left, "event")), Tone::Busy);
        }
    }
    session.screen.table(&table);
}

pub(super) fn list(session: &mut Session, noun: Noun, views: &[ObjectView<Value>]) {
    if views.is_empty() {
        let verb = if noun == Noun::Secret { "set" } else { "create" };
        return session.screen.line(format!("no {} yet; see: causeway {} {verb} --help", noun.prose(), noun.word()));
    }
    let has_state = matches!(noun, Noun::Bus | Noun::Rule | Noun::Source | Noun::EventStream);
    let columns = [Column::left("NAME")].into_iter().chain(has_state.then_some(Column::left("STATE")));
    let mut table = Table::new(columns.chain([Column::left("SETTINGS").wrapped()]).collect());
    for view in views {
        let order = [RunState::Faulted, RunState::Blocked, RunState::Starting, RunState::Running, RunState::Paused];
        let worst = order.into_iter().find_map(|state| view.status.iter().find(|status| status.state == state));
        let state = has_state.then(|| worst.map_or_else(|| Cell::toned("ready", Tone::Quiet), state));
        table.row(
            [(&view.name).into()].into_iter().chain(state).chain([own(summary(noun, &view.settings)).into()]).collect(),
        );
    }
    session.screen.table(&table);
}

/// The settings that tell an object from others.
fn summary(noun: Noun, settings: &Value) -> String {
    let text = |pointer: &str| settings.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    let has = |member: &str| settings.get(member).is_some();
    match noun {
        Noun::Bus => {
            let topic =
                if has("topic") { text("/topic").to_owned() } else { PutBus::new(text("/name"), "").usual_topic() };
            format!("{}/{topic}", text("/instance"))
        }
        Noun::Rule => {
            let targets = settings.get("targets").and_then(Value::as_array).map_or(0, Vec::len);
            let pattern = text("/pattern").split_whitespace().collect::<Vec<_>>().join(" ");
            format!("{pattern} to {}", counted(u64::try_from(targets).unwrap_or(0), "target"))
        }
        Noun::Source => format!("{} to bus {}", origin(settings), text("/bus")),
        Noun::EventStream => {
            let from = match text("/source/bus") {
                "" => settings.get("source").map(origin).unwrap_or_default(),
                bus => format!("bus {bus}"),
            };
            format!("{from} -> {}", text("/target/type"))
        }
        Noun::Connection => text("/type").to_owned(),
        Noun::Destination => format!("{} {}", text("/method"), text("/url")),
        Noun::Secret => match (text("/value/env"), text("/value/file")) {
            ("", "") => "sealed".to_owned(),
            (name, "") => format!("env:{name}"),
            (_, path) => format!("file:{}", literal(path)),
        },
    }
}

pub(super) fn show(session: &mut Session, noun: Noun, view: &ObjectView<Value>) {
    session.screen.line(format!(
        "{} {}, created {}: {}",
        noun.prose(),
        view.name,
        time(view.created_at),
        summary(noun, &view.settings)
    ));
    for line in yaml::to_string(&view.settings).unwrap_or_default().lines() {
        session.screen.verbatim(format!("  {line}"));
    }
    if let Some(path) = &view.webhook_path {
        session.screen.line(format!("  address: {}{path}", session.api.address()));
    }
    view.warnings.iter().for_each(|warning| session.screen.line(format!("  warning: {warning}")));
    if !view.status.is_empty() {
        session.screen.line("");
        show_readers(session, &view.status);
    }
}

fn origin(settings: &Value) -> String {
    let text = |pointer: &str| settings.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    match ["rocketmq", "kafka", "schedule", "webhook"].into_iter().find(|kind| settings.get(kind).is_some()) {
        Some("rocketmq") => format!("RocketMQ {}/{}", text("/rocketmq/instance"), text("/rocketmq/topic")),
        Some("kafka") => format!("Kafka {}/{}", text("/kafka/connection"), text("/kafka/topic")),
        Some("schedule") => format!("schedule {} {}", text("/schedule/cron"), text("/schedule/time_zone")),
        other => other.unwrap_or("programs").to_owned(),
    }
}
