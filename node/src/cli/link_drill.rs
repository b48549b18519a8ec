//! `causeway link drill ...`: tests a failover with a copy of an application.

use std::collections::BTreeSet;

use causeway_api::InstanceView;
use causeway_api::drill::{Drill, DrillGroup, DrillState, StartDrill};
use causeway_core::format::{grouped, time};
use serde_json::Value;

use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::args::link::DrillCommand;
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::segment;
use crate::cli::language::own;
use crate::cli::link::path;
use crate::cli::stream_text::{effects, query};
use crate::cli::table::{Cell, Column, Table, Tone};

/// Executes the command.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, command: DrillCommand) -> Result<Exit, Failure> {
    match command {
        DrillCommand::Start { name, groups, change } => start(session, &name, groups, change.dry_run),
        DrillCommand::Show { name } => {
            let answer = session.api.get(&format!("{}/drill", path(&name)))?;
            show(session, &answer).map(|_| Exit::Done)
        }
        DrillCommand::End { name, force, change } => {
            let path = format!("{}/drill:end?dry_run={}&force={force}", path(&name), change.dry_run);
            let answer = session.api.post(&path, None::<&Value>)?;
            effects(session, &answer)
        }
    }
}

fn start(session: &mut Session, name: &str, groups: Vec<String>, dry_run: bool) -> Result<Exit, Failure> {
    let path = format!("{}/drill{}", path(name), query(dry_run));
    let answer = session.api.post(&path, Some(&StartDrill { groups }))?;
    if dry_run {
        return effects(session, &answer);
    }
    let Some(drill) = show(session, &answer)? else { return Ok(Exit::Done) };
    let instances: BTreeSet<_> = drill.groups.iter().map(|group| &group.instance).collect();
    for instance in instances {
        let found = session.api.get(&format!("/v1/instances/{}", segment(instance.as_str())))?;
        let found: InstanceView = session.api.read(&found)?;
        session.screen.line(format!("  name servers of {instance}: {}", found.rocketmq.name_servers.join(";")));
    }
    session.screen.line(format!("  how far it is: causeway link drill show {name}"));
    session.screen.line(format!("  in the end:    causeway link drill end {name}"));
    Ok(Exit::Done)
}

/// Shows a drill. Returns it if the output was text.
pub(super) fn show(session: &mut Session, answer: &Value) -> Result<Option<Drill>, Failure> {
    if session.format == Format::Json {
        session.screen.json(answer);
        return Ok(None);
    }
    let drill: Drill = session.api.read(answer)?;
    let mut table = Table::new(vec![
        Column::left("GROUP"),
        Column::left("AT"),
        Column::left("SINCE").spare(2),
        Column::right("CONSUMERS"),
        Column::right("LEFT"),
        Column::left("CONSUMED TO").spare(1),
        Column::left("STATE"),
        Column::left("WHY").wrapped(),
    ]);
    for DrillGroup { name, instance, since, consumers, messages_left, consumed_to, state, why } in &drill.groups {
        let (word, tone) = match state {
            DrillState::Waiting => ("waiting", Tone::Busy),
            DrillState::Consuming => ("consuming", Tone::Busy),
            DrillState::Level => ("level", Tone::Good),
        };
        table.row(vec![
            name.as_str().into(),
            instance.as_str().into(),
            since.map_or_else(|| "?".to_owned(), time).into(),
            consumers.to_string().into(),
            grouped(*messages_left).into(),
            consumed_to.map(time).unwrap_or_default().into(),
            Cell::toned(word, tone),
            own(why.as_str()).into(),
        ]);
    }
    if table.is_empty() {
        session.screen.line("there is no drill");
    } else {
        session.screen.table(&table);
    }
    for (instance, why) in &drill.unknown {
        session.screen.line(format!("  {instance} may have more: {why}"));
    }
    Ok(Some(drill))
}
