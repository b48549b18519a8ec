//! Formats nodes as text: a table, a summary, and moving queues.

use causeway_api::node::Upgrade;
use causeway_api::node_figures::{LeaseState, NodeFigures, NodeLiveness};
use causeway_api::{MoveView, NodeList, NodeView, StatusAnswer, StrangeMember};
use causeway_cluster::REMOVED_MESSAGE;
use causeway_core::format::{UNKNOWN, ago, bytes, counted, grouped, or_unknown, seconds};
use causeway_core::ids::{NodeId, Timestamp};

use crate::cli::language::{own, translate};
use crate::cli::table::{Cell, Column, Table, Tone, wrap};

/// Table of nodes with their problems, followed by members of the Raft group that are no nodes.
#[must_use]
pub fn table(list: &NodeList, wide: bool, now: Timestamp) -> Table {
    let mut columns = vec![
        Column::left("NODE"),
        Column::right("ID").spare(5),
        Column::left("REGION"),
        Column::left("ROLE"),
        Column::left("STATE"),
        Column::right("QUEUES"),
        Column::right("LAG").spare(2),
        Column::right("LEASE").spare(3),
        Column::right("RELAYS").spare(4),
        Column::right("UP").spare(1),
    ];
    if wide {
        columns.extend([
            Column::left("ADDRESS"),
            Column::left("CONNECTION"),
            Column::right("TERM"),
            Column::right("APPLIED"),
            Column::right("BEHIND"),
            Column::right("RELAYED"),
            Column::right("SENT"),
            Column::right("RECEIVED"),
            Column::right("FALLBACKS"),
            Column::right("TAKEOVERS"),
            Column::right("STARTS"),
            Column::right("TASK RESTARTS"),
            Column::right("COMMANDS"),
            Column::left("VERSION"),
        ]);
    }
    let mut table = Table::new(columns);
    for node in &list.items {
        table.row(cells(node, wide, now));
        if node.member.is_none() {
            let note = if node.starts == 0 {
                "let in, not started: the leader makes it a member of the Raft group when it has"
            } else {
                "no member of the Raft group: the leader makes it one"
            };
            table.note(note, Tone::Busy);
        }
        if let Some(line) = remarks(node.connection.as_deref()) {
            table.note(line, Tone::Bad);
        }
        for (running, note) in failed_tasks(node) {
            table.note(note, if running { Tone::Busy } else { Tone::Bad });
        }
    }
    for member in &list.strange_members {
        table.row(strange_cells(member, wide));
        table.note(
            "a member of the Raft group that is no node of the cluster: the leader takes it out when the voters that \
             remain are a majority without it",
            Tone::Bad,
        );
        if let Some(line) = remarks(member.connection.as_deref()) {
            table.note(line, Tone::Bad);
        }
    }
    table
}

fn strange_cells(member: &StrangeMember, wide: bool) -> Vec<Cell> {
    let unknown = || Cell::from(UNKNOWN);
    let role = if member.leader { "leader".to_owned() } else { member.member.to_string() };
    let state = Cell::toned("removed", Tone::Bad);
    let mut cells = vec![unknown(), member.id.to_string().into(), unknown(), role.into(), state];
    cells.extend(std::iter::repeat_with(unknown).take(5));
    if wide {
        let connection = member.connection.clone().unwrap_or_else(|| UNKNOWN.to_owned());
        cells.extend([
            unknown(),
            own(connection).into(),
            unknown(),
            unknown(),
            or_unknown(member.behind_entries).into(),
        ]);
        cells.extend(std::iter::repeat_with(unknown).take(9));
    }
    cells
}

fn cells(node: &NodeView, wide: bool, now: Timestamp) -> Vec<Cell> {
    let (state, tone) = state(node);
    // The last reported figures are shown for a while, but not for a node that is known to be down.
    let figures = node.figures.as_ref().filter(|_| node.liveness != Some(NodeLiveness::Down));
    let of = |read: fn(&NodeFigures) -> u64| or_unknown(figures.map(read));
    let started = if node.starts == 0 { "not started".to_owned() } else { ago(node.started_at, now) };
    let mut cells = vec![
        Cell::from(format!("{}{}", node.name, if node.answers { " *" } else { "" })),
        node.id.to_string().into(),
        node.region.to_string().into(),
        own(role(node)).into(),
        Cell::toned(state, tone),
        own(partitions(node)).into(),
        of(|figures| figures.apply_lag_entries).into(),
        lease(figures),
        of(|figures| figures.relay.served_streams).into(),
        own(started).into(),
    ];
    if wide {
        let connection = if node.answers { "this node" } else { node.connection.as_deref().unwrap_or(UNKNOWN) };
        let size = |read: fn(&NodeFigures) -> u64| figures.map_or_else(|| UNKNOWN.to_owned(), |of| bytes(read(of)));
        cells.extend([
            Cell::from(node.address.clone().unwrap_or_else(|| UNKNOWN.to_owned())),
            own(connection).into(),
            of(|figures| figures.term).into(),
            of(|figures| figures.applied_index).into(),
            or_unknown(node.behind_entries).into(),
            size(|figures| figures.relay.raw_bytes).into(),
            size(|figures| figures.relay.sent_bytes).into(),
            size(|figures| figures.relay.received_bytes).into(),
            of(|figures| figures.relay.fallbacks).into(),
            of(|figures| figures.takeovers).into(),
            grouped(node.starts).into(),
            of(|figures| figures.tasks.values().map(|task| task.restarts).sum()).into(),
            node.command_version.to_string().into(),
            figures.map_or_else(|| UNKNOWN.to_owned(), |figures| figures.version.clone()).into(),
        ]);
    }
    cells
}

/// Current role, and the future one if it differs.
fn role(node: &NodeView) -> String {
    match node.member {
        _ if node.leader => "leader".to_owned(),
        Some(member) if member == node.role => member.to_string(),
        Some(member) => format!("{member}, to be {}", node.role),
        None => format!("to be {}", node.role),
    }
}

/// State according to the leader or, if that is unknown, to the node that answers.
fn known(node: &NodeView) -> &'static str {
    node.liveness.map(NodeLiveness::word).unwrap_or(match &node.connection {
        None if node.answers => "up",
        None => UNKNOWN,
        Some(connection) if connection == "connected" => "connected",
        Some(_) => "out of reach",
    })
}

fn state(node: &NodeView) -> (String, Tone) {
    let reported = known(node);
    let goes = match (node.leaving, node.draining) {
        (true, _) => ", stopping",
        (false, true) if node.partitions == 0 => ", drained",
        (false, true) => ", draining",
        (false, false) => "",
    };
    let tone = match reported {
        "up" | "connected" if !goes.is_empty() => Tone::Busy,
        "up" | "connected" => Tone::Good,
        "silent" => Tone::Busy,
        "down" | "out of reach" => Tone::Bad,
        _ => Tone::Plain,
    };
    (format!("{reported}{goes}"), tone)
}

/// `5`, `5 (2 leaving)`, `5 (2 leaving, 1 arriving)`.
#[must_use]
pub fn partitions(node: &NodeView) -> String {
    let count = |count: usize| grouped(u64::try_from(count).unwrap_or(u64::MAX));
    let moving = [(node.leaving_partitions, "leaving"), (node.arriving_partitions, "arriving")];
    let moving = moving.into_iter().filter(|(number, _)| *number > 0);
    let moving: Vec<String> = moving.map(|(number, word)| format!("{} {word}", count(number))).collect();
    match moving.as_slice() {
        [] => count(node.partitions),
        moving => format!("{} ({})", count(node.partitions), moving.join(", ")),
    }
}

fn lease(figures: Option<&NodeFigures>) -> Cell {
    match figures.map(|figures| (figures.lease, figures.lease_seconds)) {
        None => UNKNOWN.into(),
        Some((LeaseState::None, _)) => Cell::toned("none", Tone::Bad),
        Some((LeaseState::Unlimited, _)) => own("not needed").into(),
        Some((LeaseState::Held, left)) => own(left.map_or_else(|| "held".to_owned(), seconds)).into(),
    }
}

fn remarks(connection: Option<&str>) -> Option<String> {
    let connection = connection?;
    (connection != "connected" && connection != "connecting").then(|| format!("not reached by this node: {connection}"))
}

/// Message that the answering node was removed, with the reason and the way to return. Empty if it was not.
#[must_use]
pub fn removal(removed: Option<&str>) -> Vec<String> {
    let Some(why) = removed else { return Vec::new() };
    let sentences = REMOVED_MESSAGE.split_inclusive(". ").chain([why]);
    sentences.map(|sentence| format!("  {}", sentence.trim())).collect()
}

/// Message that an upgrade is not finished, with the next step.
#[must_use]
pub fn unfinished(upgrade: &Upgrade) -> String {
    let old: Vec<&str> = upgrade.waiting_for.iter().map(|name| name.as_str()).collect();
    let line = match old.as_slice() {
        [] => "upgrade not finished, new features are off; enable them, with no downgrade afterwards: causeway cluster finish-upgrade"
            .to_owned(),
        old => format!("upgrade not finished, new features are off; still to be upgraded: {}", old.join(", ")),
    };
    format!("  {line}")
}

/// Background tasks that have ended: true if the task is running again, and the message of its node.
fn failed_tasks(node: &NodeView) -> impl Iterator<Item = (bool, &str)> {
    let tasks = node.figures.iter().flat_map(|figures| figures.tasks.values());
    tasks.filter_map(|task| Some((task.running, task.note.as_deref()?)))
}

/// Background tasks that have ended, in lines of at most `width` characters. With `wide`, also the number of running
/// ones.
#[must_use]
pub fn tasks(nodes: &[NodeView], wide: bool, width: usize) -> Vec<String> {
    let mut reported = Vec::new();
    if let Some(own) = nodes.iter().find(|node| node.answers && wide).and_then(|node| node.figures.as_ref()) {
        let running = own.tasks.values().filter(|task| task.running).count();
        reported.push(format!("{running} of {} background tasks run", own.tasks.len()));
    }
    for node in nodes {
        let of = if nodes.len() > 1 { format!("{}: ", node.name) } else { String::new() };
        reported.extend(failed_tasks(node).map(|(_, note)| format!("{of}{note}")));
    }
    let lines = reported.iter().flat_map(|text| wrap(&translate(text), width.saturating_sub(2)));
    lines.map(|line| format!("  {line}")).collect()
}

/// Leader and term.
#[must_use]
pub fn who_leads(nodes: &[NodeView]) -> String {
    let term = nodes.iter().find(|node| node.answers).and_then(|node| node.figures.as_ref()).map(|own| own.term);
    let term = term.map_or(String::new(), |term| format!(" in term {}", grouped(term)));
    match nodes.iter().find(|node| node.leader) {
        Some(leader) => format!("led by {}{term}", leader.name),
        None => format!("no leader{term}: nothing can be changed now"),
    }
}

/// Number of partitions that move between nodes; none if it is 0.
#[must_use]
pub fn on_their_way(moves: usize) -> Option<String> {
    let moves = u64::try_from(moves).unwrap_or(u64::MAX);
    (moves > 0).then(|| format!("{} moving to another node", counted(moves, "queue")))
}

/// Summary of a cluster in one line; none for a node that is alone.
#[must_use]
pub fn about(status: &StatusAnswer) -> Option<String> {
    if status.nodes.len() < 2 {
        return None;
    }
    let mut parts = vec![counted(u64::try_from(status.nodes.len()).unwrap_or(u64::MAX), "node")];
    parts.push(who_leads(&status.nodes));
    let worth_telling = status.nodes.iter().filter(|node| {
        let word = known(node);
        !matches!(word, "up" | "connected") || node.draining || node.leaving
    });
    parts.extend(worth_telling.map(|node| format!("{} {}", node.name, state(node).0)));
    if status.raft.apply_lag_entries > 0 {
        parts.push(format!("this one {} behind", counted_entries(status.raft.apply_lag_entries)));
    }
    parts.extend(on_their_way(status.moves));
    let relayed = status.streams.iter().flat_map(|stream| stream.figures.relayed_partitions.values()).sum::<usize>();
    if relayed > 0 {
        let relayed = counted(u64::try_from(relayed).unwrap_or(u64::MAX), "queue");
        parts.push(format!("{relayed} read through another node"));
    }
    Some(format!("  {}", parts.join(", ")))
}

fn counted_entries(entries: u64) -> String {
    if entries == 1 { "1 entry".to_owned() } else { format!("{} entries", grouped(entries)) }
}

/// Table of partitions that move between nodes.
#[must_use]
pub fn moves_table(moves: &[MoveView], nodes: &[NodeView]) -> Table {
    let name = |id: NodeId| {
        let node = nodes.iter().find(|node| node.id == id);
        node.map_or_else(|| own(format!("node {id}")), |node| node.name.to_string())
    };
    let mut table =
        Table::new(vec![Column::left("STREAM"), Column::left("QUEUE"), Column::left("FROM"), Column::left("TO")]);
    for one in moves {
        let (from, to) = (name(one.from), name(one.to));
        table.row(vec![one.stream.to_string().into(), one.source.to_string().into(), from.into(), to.into()]);
    }
    table
}

#[cfg(test)]
#[path = "nodes_tests.rs"]
pub(crate) mod tests;
