//! `causeway link moves`: shows the records of the last moves, with their roll calls.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_api::moves::{MoveList, MoveRecordView, PlanRecord, RollCallView, RollEntryView, RollTotals};
use causeway_core::format::{UNKNOWN, approximate, or_unknown, seconds, time};
use causeway_core::ids::Timestamp;
use causeway_core::link::moves::Presence;
use causeway_core::operation::OperationKind;
use causeway_dr::judge::Kind;

use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::exit::{Exit, Failure};
use crate::cli::language::own;
use crate::cli::link::path;
use crate::cli::screen::Screen;
use crate::cli::stream_text::word;
use crate::cli::table::{Cell, Column, Table, Tone};

const INTERVAL: Duration = Duration::from_secs(2);

/// Maximum wait. A waiting switchover and its roll call take less than half of it.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Shows the records. Fails if the latest move has left applications behind, or if the wait was in vain.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, name: &str, waits: bool) -> Result<Exit, Failure> {
    let began = Instant::now();
    let (answer, items) = loop {
        let answer = session.api.get(&format!("{}/moves", path(name)))?;
        let MoveList { items } = session.api.read(&answer)?;
        if !waits || !items.first().is_some_and(is_pending) || began.elapsed() > TIMEOUT {
            break (answer, items);
        }
        if began.elapsed() < INTERVAL && session.format != Format::Json {
            session.screen.remark("waiting for the roll call, which takes up to two minutes after the move");
        }
        sleep(INTERVAL);
    };
    let has_failed = |latest: &MoveRecordView| {
        waits && is_pending(latest) || latest.roll_call.as_ref().is_some_and(|all| all.left_behind() > 0)
    };
    let exit = if items.first().is_some_and(has_failed) { Exit::Failed } else { Exit::Done };
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(exit);
    }
    if items.is_empty() {
        session.screen.line("no move of this link is recorded");
    }
    for (place, record) in items.iter().enumerate() {
        if place > 0 {
            session.screen.line("");
        }
        show(&mut session.screen, record, place == 0);
    }
    Ok(exit)
}

fn is_pending(record: &MoveRecordView) -> bool {
    match &record.roll_call {
        Some(roll_call) => roll_call.open && !roll_call.complete,
        None => record.opened.is_some() || record.ended.is_none(),
    }
}

fn between(from: Timestamp, to: Timestamp) -> String {
    seconds(approximate(u64::try_from(to.0.saturating_sub(from.0)).unwrap_or(0)) / 1_000.0)
}

/// Names the delayed messages that a failover has left to the lost instance.
pub(super) fn undelivered(MoveRecordView { from, to, undelivered_messages, .. }: &MoveRecordView) -> Option<String> {
    let count = (*undelivered_messages)?;
    Some(format!(
        "delayed messages that {to} could not take: up to {count}; they arrive only if {from} returns, and the log has \
         their keys"
    ))
}

fn show(screen: &mut Screen, record: &MoveRecordView, is_latest: bool) {
    let MoveRecordView { kind, from, to, began, steps, opened, ended, lost_seconds, plan, roll_call, .. } = record;
    let at = time(*began);
    screen.line(match kind {
        OperationKind::Switchover => format!("switchover from {from} to {to} at {at}"),
        OperationKind::Failover => format!("failover from {from} to {to} at {at}"),
    });
    let ends = steps.iter().skip(1).map(|next| Some(next.since)).chain([*ended]);
    let took = steps.iter().zip(ends).map(|(step, end)| {
        [own(word(&step.step)), end.map_or_else(|| own("in progress"), |end| between(step.since, end))].join(" ")
    });
    let mut field = |label: &str, value: String| screen.field(label, 11, &own(value));
    field("steps", Vec::from_iter(took).join(", "));
    match (opened, ended) {
        (Some(opened), _) => field("opened", format!("{} after the start", between(*began, *opened))),
        (None, Some(_)) => field("opened", "never: the move was given up".to_owned()),
        (None, None) => {}
    }
    if *kind == OperationKind::Failover {
        field("lost", lost_seconds.map_or_else(|| UNKNOWN.to_owned(), |age| format!("at most the last {age} s")));
    }
    if let Some(sentence) = undelivered(record) {
        field("also lost", sentence);
    }
    if let Some(PlanRecord { findings, not_copied_messages, skipped_messages, repeated_messages, .. }) = plan {
        let [behind, skipped, repeated] = [*not_copied_messages, *skipped_messages, *repeated_messages].map(or_unknown);
        field("plan", format!("messages not copied yet: {behind}, skipped: {skipped}, repeated: {repeated}"));
        if !findings.is_empty() {
            field("findings", Vec::from_iter(findings.iter().map(|name| finding(name))).join("\n"));
        }
    }
    let Some(roll_call) = roll_call else {
        if is_latest && is_pending(record) {
            screen.line("the roll call is not complete yet: add --wait");
        }
        return;
    };
    field("topics", totals(roll_call.topics));
    field("groups", totals(roll_call.groups));
    show_entries(screen, roll_call, is_latest);
}

/// A kind of finding in words. One of a later release keeps its name.
fn finding(name: &str) -> &str {
    Kind::ALL.iter().find(|kind| kind.name() == name).map_or(name, |kind| kind.meaning())
}

fn shown(state: Presence) -> String {
    own(match state {
        Presence::Stayed => "stayed",
        Presence::Silent => "silent",
        Presence::Unknown => UNKNOWN,
        Presence::Awaited => "awaited",
        Presence::Quiet => "quiet",
        Presence::Arrived => "arrived",
    })
}

fn totals(all: RollTotals) -> String {
    let others = [
        (all.stayed, Presence::Stayed),
        (all.silent, Presence::Silent),
        (all.unknown, Presence::Unknown),
        (all.awaited, Presence::Awaited),
        (all.quiet, Presence::Quiet),
    ];
    let others = others.into_iter().filter(|(count, _)| *count > 0);
    let others = others.map(|(count, state)| [count.to_string(), shown(state)].join(" "));
    let arrived = match all.last_arrival_seconds {
        Some(last) => own(format!("{} arrived within {last} s", all.arrived)),
        None => own(format!("{} arrived", all.arrived)),
    };
    Vec::from_iter([arrived].into_iter().chain(others)).join(", ")
}

/// Of an earlier move, it lists only the applications that were left behind.
fn show_entries(screen: &mut Screen, roll_call: &RollCallView, is_latest: bool) {
    let headings = ["TOPIC", "GROUP", "STATE"].map(Column::left).into_iter().chain([Column::left("HOSTS").wrapped()]);
    let (mut table, mut remedies) = (Table::new(headings.collect()), BTreeMap::<_, BTreeSet<_>>::new());
    let items = Vec::from_iter(roll_call.items.iter().filter(|item| is_latest || item.state.is_left_behind()));
    for RollEntryView { topic, group, state, hosts, advice, .. } in items.iter().copied().cloned() {
        let tone = match state {
            Presence::Arrived => Tone::Good,
            Presence::Stayed | Presence::Silent => Tone::Bad,
            Presence::Unknown | Presence::Awaited | Presence::Quiet => Tone::Busy,
        };
        if let Some(advice) = advice.filter(|_| is_latest) {
            remedies.entry(advice).or_default().insert(group.as_ref().unwrap_or(&topic).clone());
        }
        let group = group.unwrap_or_else(|| own("its producers"));
        table.row(vec![topic.into(), group.into(), Cell::toned(shown(state), tone), hosts.join(" ").into()]);
    }
    if !items.is_empty() {
        screen.table(&table);
    }
    for (advice, names) in remedies {
        screen.verbatim([Vec::from_iter(names).join(", "), own(advice)].join(": "));
    }
    if !roll_call.knows_traffic {
        screen.line("no node had watched the traffic before this move, so silent applications are not listed");
    }
    match (roll_call.complete, roll_call.open) {
        (true, _) => {}
        (false, true) => screen.line("the roll call is not complete yet: add --wait"),
        (false, false) => screen.line("the roll call was not completed"),
    }
}
