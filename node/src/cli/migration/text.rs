//! Assessments and accounts for people. The conclusion comes last, where a terminal stops.

use std::cmp::Reverse;

use causeway_api::migration::{Assessment, MigrationAccount, ObstacleSeverity, Remainder};
use causeway_core::format::{UNKNOWN, approximate, bytes, counted, grouped, or_unknown, seconds_or_unknown, time};

use crate::cli::language::{own, own_around};
use crate::cli::screen::Screen;
use crate::cli::stream_text::word;
use crate::cli::table::{Column, Table};

/// Rows of a table and names of a list, unless all are asked for.
const ROWS: usize = 30;
const NAMES: usize = 8;

/// Writes the first rows of a table, and nothing if it has none.
fn table<const N: usize>(
    screen: &mut Screen,
    most: usize,
    columns: [Column; N],
    mut rows: impl Iterator<Item = [String; N]>,
) {
    let mut table = Table::new(columns.into());
    rows.by_ref().take(most).for_each(|row| table.row(row.map(Into::into).into()));
    if table.is_empty() {
        return;
    }
    screen.table(&table);
    match rows.count() {
        0 => {}
        more => screen.line(format!("{more} more are shown with -o wide")),
    }
    screen.line("");
}

fn list<T: ToString>(names: impl IntoIterator<Item = T>, most: usize) -> String {
    let mut names = names.into_iter();
    let shown = names.by_ref().take(most).map(|name| name.to_string()).collect::<Vec<_>>().join(", ");
    match names.count() {
        0 if shown.is_empty() => "-".to_owned(),
        0 => shown,
        more => format!("{shown} (+{more})"),
    }
}

fn known(text: Option<String>) -> String {
    text.unwrap_or_else(|| own(UNKNOWN))
}

fn in_use(is_unused: bool) -> String {
    own(if is_unused { "no" } else { "yes" })
}

fn number(count: usize) -> u64 {
    count.try_into().unwrap_or(u64::MAX)
}

pub(super) fn assessment(screen: &mut Screen, found: &Assessment, is_wide: bool) {
    let (rows, names) = if is_wide { (usize::MAX, usize::MAX) } else { (ROWS, NAMES) };
    inventory(screen, found, rows, names);
    let duration = |seconds: Option<u64>| seconds_or_unknown(seconds.map(approximate));
    let columns = [
        Column::left("WAVE"),
        Column::left("IN USE"),
        Column::right("SIZE"),
        Column::right("TIME TO COPY"),
        Column::left("TOPICS").wrapped(),
        Column::left("GROUPS").wrapped(),
    ];
    let waves = found.waves.iter().map(|wave| {
        let (topics, groups) = (list(&wave.topics, names), list(&wave.groups, names));
        [
            wave.name.clone(),
            in_use(wave.unused),
            bytes(wave.size_bytes),
            own(duration(wave.copy_seconds)),
            topics,
            groups,
        ]
    });
    table(screen, usize::MAX, columns, waves);
    for obstacle in &found.obstacles {
        let (severity, subjects) = (own(word(&obstacle.severity)), list(&obstacle.subjects, names));
        screen.verbatim(format!("{severity} [{}] {subjects}", kind(&obstacle.kind)));
        screen.verbatim(format!("  {}\n  -> {}\n", own(&obstacle.message), own(&obstacle.advice)));
    }
    found.uncovered.iter().for_each(|what| screen.line(format!("not checked: {what}")));
    found.missing.iter().for_each(|why| screen.line(format!("the assessment is incomplete: {why}")));
    screen.line("");
    let unused_topics = found.topics.iter().filter(|topic| topic.unused).map(|topic| &topic.name);
    let unused_groups = found.groups.iter().filter(|group| group.unused).map(|group| &group.name);
    let (size, rate) = (bytes(found.size_bytes), bytes(found.bytes_per_second));
    screen.field("unused topics", 16, &list(unused_topics, names));
    screen.field("unused groups", 16, &list(unused_groups, names));
    screen.field("broker users", 16, &known(found.users.as_ref().map(|users| list(users, names))));
    screen.field("estimated size", 16, &size);
    screen.field("estimated time", 16, &format!("{} ({rate}/s)", own(duration(found.copy_seconds))));
    let bandwidth = found.cross_region_bytes_per_second.map(|line| {
        let (with, without) = (bytes(line.with_relay), bytes(line.without_relay));
        own_around([&with, &without], |[with, without]| {
            format!("{with}/s between regions with a node in each, otherwise {without}/s")
        })
    });
    screen.field("bandwidth", 16, &known(bandwidth));
    let count = |severity| found.obstacles.iter().filter(|obstacle| obstacle.severity == severity).count();
    let counts = [
        (found.topics.len(), "topic"),
        (found.groups.len(), "group"),
        (count(ObstacleSeverity::Problem), "problem"),
        (count(ObstacleSeverity::Warning), "warning"),
    ];
    let counts = counts.map(|(count, noun)| own(counted(number(count), noun)));
    screen.verbatim(format!("{}: {}", found.old, counts.join(", ")));
}

/// A kind as JSON and the guide spell it.
fn kind(kind: &impl serde::Serialize) -> String {
    word(kind).replace('-', "_")
}

fn inventory(screen: &mut Screen, found: &Assessment, rows: usize, names: usize) {
    let brokers =
        found.brokers.iter().map(|one| [one.instance.to_string(), one.name.clone(), known(one.version.clone())]);
    table(screen, rows, [Column::left("INSTANCE"), Column::left("BROKER"), Column::left("VERSION")], brokers);
    let mut topics = Vec::from_iter(&found.topics);
    topics.sort_by_key(|topic| Reverse((topic.messages_last_hour, topic.messages)));
    let columns = [
        Column::left("TOPIC"),
        Column::left("IN USE"),
        Column::right("MESSAGES"),
        Column::right("LAST HOUR"),
        Column::right("SIZE"),
        Column::left("KINDS").wrapped(),
    ];
    let topics = topics.into_iter().map(|one| {
        let (recent, size) = (own(or_unknown(one.messages_last_hour)), known(one.size_bytes.map(bytes)));
        [
            one.name.clone(),
            in_use(one.unused),
            grouped(one.messages),
            recent,
            size,
            list(one.kinds.iter().map(own), names),
        ]
    });
    table(screen, rows, columns, topics);
    let columns = [
        Column::left("GROUP"),
        Column::left("IN USE"),
        Column::right("CLIENTS"),
        Column::right("BACKLOG"),
        Column::left("TOPICS").wrapped(),
    ];
    let groups = found.groups.iter().map(|one| {
        [
            one.name.clone(),
            in_use(one.unused),
            one.clients.to_string(),
            grouped(one.backlog_messages),
            list(&one.topics, names),
        ]
    });
    table(screen, rows, columns, groups);
    let columns = [
        Column::left("CLIENT"),
        Column::left("GROUP"),
        Column::left("KIND"),
        Column::left("LANGUAGE"),
        Column::left("VERSION"),
    ];
    let clients = found.clients.iter().cloned();
    let clients = clients.map(|one| [one.id, one.group, own(word(&one.kind)), known(one.language), known(one.version)]);
    table(screen, rows, columns, clients);
    let settings = found.settings.iter().map(|one| [one.name.clone(), list(&one.old, names), list(&one.new, names)]);
    table(
        screen,
        rows,
        [Column::left("SETTING"), Column::left("OLD").wrapped(), Column::left("NEW").wrapped()],
        settings,
    );
}

pub(super) fn account(screen: &mut Screen, account: &MigrationAccount) {
    let (old, all) = (&account.old, usize::MAX);
    if !account.finished {
        for Remainder { kind: which, message, advice, .. } in &account.remaining {
            screen.verbatim(format!("[{}] {}\n  -> {}", kind(which), own(message), own(advice)));
        }
        account.until.into_iter().for_each(|until| screen.line(format!("the last wait ends by {}", time(until))));
        return;
    }
    let columns = [
        Column::left("TOPIC"),
        Column::left("RESULT"),
        Column::right("MESSAGES"),
        Column::right("NOT COPIED"),
        Column::left("COPIED TO").wrapped(),
    ];
    let topics = account.topics.iter().map(|one| {
        [
            one.name.clone(),
            own(word(&one.outcome)),
            grouped(one.messages),
            grouped(one.only_here_messages),
            list(&one.copied_to, all),
        ]
    });
    table(screen, all, columns, topics);
    let columns = [
        Column::left("GROUP"),
        Column::right("BACKLOG"),
        Column::left("CONTINUES AT"),
        Column::left("TOPICS").wrapped(),
    ];
    let groups = account.groups.iter();
    let groups = groups.map(|one| {
        [one.name.clone(), grouped(one.backlog_messages), list(&one.continues_at, all), list(&one.topics, all)]
    });
    table(screen, all, columns, groups);
    account.abandoned.iter().for_each(|one| screen.line(format!("abandoned: {}", one.message)));
    account.uncovered.iter().for_each(|what| screen.line(format!("not checked: {what}")));
    screen.line(if account.links.is_empty() {
        format!("found nothing that still needs {old}: delete its links, then shut it down")
    } else {
        format!("nothing of these links was found that still needs {old}: keep them until the whole instance passes")
    });
}
