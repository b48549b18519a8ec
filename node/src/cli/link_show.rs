//! `causeway link show`: a summary, what is wrong, the settings, and the streams.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use causeway_api::StreamView;
use causeway_api::link::LinkView;
use causeway_core::format::{bytes, counted, or_unknown, seconds, seconds_or_unknown, time};
use causeway_core::link::Protection;
use causeway_core::link::{Direction, Pattern};
use causeway_core::run_state::RunState;
use causeway_core::settings_sync::SettingsSync;
use causeway_runtime::status::survey::severity;

use super::link::{path, streams};
use crate::cli::args::Format;
use crate::cli::exit::{Exit, Failure};
use crate::cli::language::{own, own_around};
use crate::cli::parse::start_text;
use crate::cli::stream_text::{shown, word};
use crate::cli::table::{Cell, Column, Table};
use crate::cli::{Session, link_limit, link_operation};

/// Of more streams than this, only those that need attention are listed, and at most as many.
const LISTED: usize = 20;

pub(super) fn show(session: &mut Session, name: &str, all: bool) -> Result<Exit, Failure> {
    let answer = session.api.get(&path(name))?;
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    let link: LinkView = session.api.read(&answer)?;
    let mut streams = streams(session, link.name.as_str())?;
    streams.sort_by_key(|stream| Reverse((severity(stream.condition.state), stream.condition.why.is_some())));
    let most = if all { usize::MAX } else { LISTED };
    let is_cut = streams.len().max(link.left_out.len()).max(link.gone.len()) > most;
    for (title, text) in details(&link, &streams, most) {
        session.screen.field(title, 13, &text);
    }
    let mut table = Table::new(vec![
        Column::left("TOPIC"),
        Column::left("STATE"),
        Column::left("AS"),
        Column::left("STREAM"),
        Column::right("LAG"),
        Column::right("RPO"),
        Column::left("WHY").wrapped(),
    ]);
    let is_listed =
        |stream: &StreamView| !is_cut || stream.condition.state != RunState::Running || stream.condition.why.is_some();
    for stream in streams.into_iter().filter(is_listed).take(most) {
        let (word, tone) = shown(&stream.condition);
        table.row(vec![
            format!("{}/{}", stream.source.instance, stream.source.topic).into(),
            Cell::toned(word, tone),
            stream.target.topic.into(),
            stream.name.to_string().into(),
            or_unknown(stream.figures.lag_messages).into(),
            own(seconds_or_unknown(stream.figures.rpo_seconds)).into(),
            own(stream.condition.why.unwrap_or_default()).into(),
        ]);
    }
    if !table.is_empty() {
        session.screen.line("");
        session.screen.table(&table);
    }
    if is_cut {
        session.screen.line("");
        session.screen.line(own(format!("for all topics: causeway link show {} --all", link.name)));
    }
    Ok(Exit::Done)
}

/// Settings and state of a link, as titles and texts.
fn details(link: &LinkView, streams: &[StreamView], most: usize) -> Vec<(&'static str, String)> {
    let joined = |patterns: &[Pattern]| patterns.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let (state, figures) = (shown(&link.condition).0, &link.figures);
    let why = link.condition.why.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
    let (rpo, lag) = (seconds_or_unknown(figures.rpo_seconds), or_unknown(figures.lag_messages));
    let mut rows = vec![
        ("link", format!("{} from {} to {}, {}", link.name, link.source, link.target, word(&link.direction))),
        ("state", format!("{state} since {}{why}", time(link.condition.since))),
        (
            "data",
            format!("RPO {rpo}, lag {lag} over {}", {
                counted(u64::try_from(figures.partitions).unwrap_or(u64::MAX), "queue")
            }),
        ),
    ];
    if link.direction == Direction::OneWay {
        rows.insert(2, ("producers", format!("at {}", link.primary)));
    }
    if link.both_ways_since.is_some() {
        rows.insert(3, ("back", format!("messages sent to {} are also copied to {}", link.target, link.source)));
    }
    if let Some([source, target]) = &link.declared {
        rows.push((
            "direction",
            format!("it was created from {source} to {target}, and now copies from the new primary"),
        ));
    }
    if streams.len() > 1 {
        rows.push(("streams", by_state(streams)));
    }
    rows.extend(figures.cross_region_bytes_per_second.as_ref().map(|rates| ("bandwidth", bandwidth(rates))));
    if link.undecided {
        let other = if link.primary == link.source { &link.target } else { &link.source };
        let decide = format!("causeway link stranded {}", link.name);
        rows.push((
            "stranded",
            format!("a failover may have left messages stranded on {other}; action needed: {decide}"),
        ));
    }
    rows.extend(link.operation.as_ref().map(|operation| ("operation", link_operation::line(operation))));
    if let Some(operation) = &link.operation {
        rows.extend(operation.deadline.map(|at| ("deadline", time(at))));
        rows.extend(operation.advice.clone().map(|advice| ("next", advice)));
    }
    if let Some(last) = &link.unfinished {
        rows.push(("last move", format!("{}: {}; {}", time(last.at), last.why, last.advice)));
    }
    rows.extend(link.unopened.as_ref().map(|rest| ("warning", rest.why.clone())));
    rows.extend(link.deleted_uncopied.iter().take(most).map(|(topic, count)| {
        ("warning", format!("{topic} was deleted with at least {} not copied", counted(*count, "message")))
    }));
    rows.extend(link.fences.iter().map(|(instance, users)| {
        let users = users.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        ("fence", format!("{users} may not send to {instance} until producers come back"))
    }));
    rows.extend(link.left_out.iter().take(most).map(|(topic, why)| ("left out", format!("{topic}: {why}"))));
    rows.extend(
        link.gone.iter().take(most).map(|topic| ("gone", format!("{topic} does not exist any more; its copy stays"))),
    );
    if let Some(differences) = link.differences.filter(|count| *count > 0) {
        let settings = counted(u64::try_from(differences).unwrap_or(u64::MAX), "setting");
        rows.push(("drift", format!("{settings} with another value: causeway link drift {}", link.name)));
    }
    rows.push(("topics", joined(&link.topics.include)));
    if !link.topics.exclude.is_empty() {
        rows.push(("without", joined(&link.topics.exclude)));
    }
    let has_own_letters = link.by_default.contains(&Protection::DeadLetters);
    let letters = link.dead_letters.as_ref().filter(|_| !has_own_letters);
    for (title, groups) in [("groups", link.groups.as_ref()), ("dead letters", letters)] {
        let Some(groups) = groups else { continue };
        let kept = if groups.include.is_empty() { "none".to_owned() } else { joined(&groups.include) };
        let without =
            if groups.exclude.is_empty() { String::new() } else { format!(" without {}", joined(&groups.exclude)) };
        rows.push((title, format!("{kept}{without}")));
    }
    if has_own_letters {
        rows.push(("dead letters", "those of the groups that consume its topics".to_owned()));
    }
    if link.delayed {
        rows.push(("delayed", "copied before they are due".to_owned()));
    }
    if let Some(objective) = link.objective {
        let parts = [("RPO", objective.rpo_seconds), ("RTO", objective.rto_seconds)].into_iter();
        let parts = parts.filter_map(|(what, limit)| Some(format!("{what} {}", seconds(f64::from(limit?)))));
        rows.push(("objective", parts.collect::<Vec<_>>().join(", ")));
    }
    if let Some(rule) = link.failover_rule.and_then(|rule| rule.into_rule()) {
        let (after, loss) = (seconds(rule.after_seconds.into()), seconds(rule.maximum_loss_seconds.into()));
        rows.push(("failover", format!("automatic after {after}, if the lag is at most {loss}")));
    }
    rows.extend(link_limit::rows(link));
    let synced = match link.sync_settings.unwrap_or_default() {
        SettingsSync::None => None,
        SettingsSync::Settings => Some("settings of topics and groups"),
        SettingsSync::Users => Some("settings, users and rights"),
        SettingsSync::UsersWithoutTls => Some("settings, users and rights, also without TLS"),
    };
    rows.extend(synced.map(|what| ("synced", what.to_owned())));
    rows.push(("start", start_text(link.start)));
    rows.extend(link.policies.iter().map(|policy| ("policy", format!("for {}", joined(&policy.topics)))));
    rows.iter_mut().for_each(|(_, words)| *words = own(&*words));
    if !link.about.description.is_empty() {
        rows.push(("about", link.about.description.clone()));
    }
    rows
}

/// The sum, and the purposes from the largest on.
fn bandwidth(rates: &BTreeMap<String, u64>) -> String {
    let mut parts = Vec::from_iter(rates.iter().filter(|(_, rate)| **rate > 0));
    parts.sort_by_key(|(_, rate)| Reverse(**rate));
    let parts = Vec::from_iter(parts.into_iter().map(|(purpose, rate)| format!("{purpose} {}/s", bytes(*rate))));
    let all = bytes(rates.values().copied().fold(0, u64::saturating_add));
    own_around([&all, &parts.join(", ")], |[all, parts]| {
        format!("{all}/s between regions in the last minute, for all links ({parts})")
    })
}

/// Number of streams in each state, the worst first.
fn by_state(streams: &[StreamView]) -> String {
    let mut counts = BTreeMap::new();
    for StreamView { condition, .. } in streams {
        let count: &mut usize = counts.entry((Reverse(severity(condition.state)), shown(condition).0)).or_default();
        *count = count.saturating_add(1);
    }
    Vec::from_iter(counts.into_iter().map(|((_, state), count)| format!("{count} {state}"))).join(", ")
}
