//! `causeway link ...`

use causeway_api::StreamView;
use causeway_api::about::AboutSettings;
use causeway_api::expected::reworded;
use causeway_api::link::{
    CreateLink, GroupList, LinkPlan, LinkView, MappingSettings, PolicySettings, SelectionSettings,
};
use causeway_core::format::{or_unknown, rate, seconds_or_unknown};
use causeway_core::link::Direction;
use serde_json::{Value, json};

use super::link_show;
use crate::cli::args::Format;
use crate::cli::args::link::{CreateLinkArguments, LinkCommand, SelectionOptions, UpdateLinkArguments};
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::{WORK_TIMEOUT, segment};
use crate::cli::language::own;
use crate::cli::rule::rule_text;
use crate::cli::stream_text::{done, effects, query, shown};
use crate::cli::table::{Cell, Column, Table};
use crate::cli::{
    Session, link_clients, link_drift, link_drill, link_moves, link_offsets, link_operation, link_queues, readiness,
    verify_whole,
};

/// Executes the command.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, command: LinkCommand) -> Result<Exit, Failure> {
    match command {
        LinkCommand::Create(arguments) => create(session, *arguments),
        LinkCommand::Update(arguments) => update(session, *arguments),
        LinkCommand::MoveTopics { name, topics, to, change } => {
            let path = format!("{}:move-topics{}", path(&name), query(change.dry_run));
            let answer = session.api.post(&path, Some(&json!({ "to": to, "topics": topics })))?;
            effects(session, &answer)
        }
        LinkCommand::List => list(session),
        LinkCommand::Show { name, all } => link_show::show(session, &name, all),
        LinkCommand::Verify { name, whole } => verify_whole::link(session, &name, &whole),
        LinkCommand::RetireQueues(arguments) => link_queues::execute(session, &arguments),
        LinkCommand::Pause { name, change } => set(session, &name, "pause", change.dry_run),
        LinkCommand::Resume { name, change } => set(session, &name, "resume", change.dry_run),
        LinkCommand::Groups { name } => groups(session, &name),
        LinkCommand::Clients { name } => link_clients::execute(session, &name),
        LinkCommand::Moves { name, wait } => link_moves::execute(session, &name, wait),
        LinkCommand::TranslateOffsets { name, from, offsets } => link_offsets::execute(session, &name, from, offsets),
        LinkCommand::Readiness { name } => readiness::execute(session, &name),
        LinkCommand::ResyncGroup { name, group, committed, change } => {
            // A node of 0.3.0 refuses a parameter that it does not know.
            let query = format!("dry_run={}{}", change.dry_run, if committed { "&committed=true" } else { "" });
            let path = format!("{}/groups/{}:follow?{query}", path(&name), segment(&group));
            let answer = session.api.post(&path, None::<&Value>)?;
            effects(session, &answer)
        }
        LinkCommand::Drift { name, with_users, without_tls, acl_file } => {
            link_drift::show(session, &name, &link_drift::Users { with_users, without_tls, acl_file })
        }
        LinkCommand::SyncSettings { name, with_users, without_tls, acl_file, change } => link_drift::sync_settings(
            session,
            &name,
            &link_drift::Users { with_users, without_tls, acl_file },
            change.dry_run,
        ),
        LinkCommand::Switchover {
            name,
            to,
            route_seconds,
            deadline_seconds,
            fence_users,
            consent,
            no_wait,
            change,
        } => {
            let (to, users) = (segment(&to), segment(&fence_users));
            let wait = route_seconds.map(|seconds| format!("&route_seconds={seconds}")).unwrap_or_default();
            let deadline = deadline_seconds.map(|seconds| format!("&deadline_seconds={seconds}")).unwrap_or_default();
            let parts = format!("to={to}{wait}{deadline}&fence_users={users}{}", consent.query());
            link_operation::begin(session, &name, ("switchover", &parts), change.dry_run, !no_wait)
        }
        LinkCommand::Failover { name, to, force, no_wait, change } => {
            let parts = format!("to={}&force={force}", segment(&to));
            link_operation::begin(session, &name, ("failover", &parts), change.dry_run, !no_wait)
        }
        LinkCommand::Stranded { name, copy, drop, change } if copy || drop => {
            let decision = if copy { "copy" } else { "drop" };
            let path = format!("{}/divergence:{decision}{}", path(&name), query(change.dry_run));
            let answer = session.api.post(&path, None::<&Value>)?;
            effects(session, &answer)
        }
        LinkCommand::Stranded { name, .. } => link_operation::divergence(session, &name),
        LinkCommand::Drill(command) => link_drill::execute(session, command),
        LinkCommand::Refill { name, force, change } => {
            let force = if force { "&force=true" } else { "" };
            let request = format!("{}:refill?dry_run={}{force}", path(&name), change.dry_run);
            let answer = session.api.post(&request, None::<&Value>)?;
            effects(session, &answer)
        }
        LinkCommand::Abort { name, change } => {
            link_operation::begin(session, &name, ("abort", ""), change.dry_run, true)
        }
        LinkCommand::Delete { name, keep_streams, change } => {
            let query = match (change.dry_run, keep_streams) {
                (dry_run, false) => query(dry_run),
                (false, true) => "?keep_streams=true",
                (true, true) => "?dry_run=true&keep_streams=true",
            };
            let answer = session.api.delete(&format!("{}{query}", path(&name)))?;
            effects(session, &answer)
        }
    }
}

pub(super) fn path(name: &str) -> String {
    format!("/v1/links/{}", segment(name))
}

/// Reads the streams of a link.
///
/// # Errors
/// [`Failure`].
pub(super) fn streams(session: &Session, link: &str) -> Result<Vec<StreamView>, Failure> {
    let mut streams = Vec::new();
    for item in session.api.list("/v1/streams")? {
        let stream: StreamView = session.api.read(&item)?;
        let is_member = stream.link.as_ref().is_some_and(|name| name.as_str() == link);
        streams.extend(is_member.then_some(stream));
    }
    Ok(streams)
}

fn create(session: &mut Session, arguments: CreateLinkArguments) -> Result<Exit, Failure> {
    let CreateLinkArguments { name, from, to, two_way, prefix, renamed, start, selection, change } = arguments;
    let mut body = CreateLink {
        name: name.clone(),
        source: from,
        target: to,
        primary: None,
        direction: if two_way { Direction::TwoWay } else { Direction::OneWay },
        topics: SelectionSettings::default(),
        delayed: None,
        groups: None,
        dead_letters: None,
        mapping: MappingSettings { prefix, renamed: renamed.into_iter().collect() },
        start: start.position,
        policies: Vec::new(),
        about: AboutSettings::default(),
        objective: None,
        failover_rule: None,
        rate_limit: None,
        sync_settings: None,
        defaults: Default::default(),
    };
    put_into(selection, &mut body)?;
    let answer = session.api.post(&format!("/v1/links{}", query(change.dry_run)), Some(&body));
    let answer = answer.map_err(|failure| start.named_in("start", failure))?;
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    if change.dry_run {
        let plan: LinkPlan = session.api.read(&answer)?;
        return planned(session, &plan);
    }
    session.screen.line(format!("link {name} is created; it starts replicating within seconds"));
    session.screen.line(format!("  see it: causeway link show {name}"));
    Ok(Exit::Done)
}

/// Applies the options to a link and keeps all other settings.
fn put_into(selection: SelectionOptions, link: &mut CreateLink) -> Result<(), Failure> {
    let SelectionOptions {
        include,
        exclude,
        exclude_none,
        delayed,
        no_delayed,
        groups,
        excluded_groups,
        no_groups,
        dead_letters,
        no_dead_letters,
        policies,
        rpo_seconds,
        rto_seconds,
        fail_over_after,
        maximum_loss,
        messages_per_second,
        bytes_per_second,
        rate_windows,
        no_rate_windows,
        sync_settings,
        description,
    } = selection;
    link.delayed = (delayed || no_delayed).then_some(delayed).or(link.delayed);
    if no_groups {
        link.groups = Some(SelectionSettings::NOTHING);
    } else if !groups.is_empty() || !excluded_groups.is_empty() {
        let present = link.groups.take().unwrap_or_default();
        let include = if groups.is_empty() { present.include } else { groups };
        let exclude = if excluded_groups.is_empty() { present.exclude } else { excluded_groups };
        link.groups = Some(SelectionSettings { include, exclude });
    }
    if no_dead_letters {
        link.dead_letters = Some(SelectionSettings::NOTHING);
    } else if !dead_letters.is_empty() {
        let exclude = link.dead_letters.take().map(|present| present.exclude).unwrap_or_default();
        link.dead_letters = Some(SelectionSettings { include: dead_letters, exclude });
    }
    if !include.is_empty() {
        link.topics.include = include;
    }
    if exclude_none || !exclude.is_empty() {
        link.topics.exclude = exclude;
    }
    if let Some(typed) = policies {
        link.policies = parse_policies(&rule_text(typed)?)?;
    }
    if let Some(chosen) = rpo_seconds {
        link.objective.get_or_insert_default().rpo_seconds = chosen.0;
    }
    if let Some(chosen) = rto_seconds {
        link.objective.get_or_insert_default().rto_seconds = chosen.0;
    }
    match fail_over_after.map(|chosen| chosen.0) {
        Some(None) => link.failover_rule = Some(Default::default()),
        Some(seconds) => link.failover_rule.get_or_insert_default().after_seconds = seconds,
        None => {}
    }
    if maximum_loss.is_some() {
        link.failover_rule.get_or_insert_default().maximum_loss_seconds = maximum_loss;
    }
    if let Some(count) = messages_per_second {
        link.rate_limit.get_or_insert_default().messages_per_second = (count > 0).then_some(count);
    }
    if let Some(count) = bytes_per_second {
        link.rate_limit.get_or_insert_default().bytes_per_second = (count > 0).then_some(count);
    }
    if no_rate_windows || !rate_windows.is_empty() {
        link.rate_limit.get_or_insert_default().windows = rate_windows;
    }
    link.sync_settings = sync_settings.or(link.sync_settings);
    if let Some(description) = description {
        link.about.description = description;
    }
    Ok(())
}

fn parse_policies(typed: &str) -> Result<Vec<PolicySettings>, Failure> {
    serde_json::from_str(typed).map_err(|error| {
        let example = r#"[{"topics":["orders*"],"filter":{"tag":"paid"}}]"#;
        Failure::usage(format!("--policies has no policies: {}; write them as {example}", reworded(&error)))
    })
}

fn planned(session: &mut Session, plan: &LinkPlan) -> Result<Exit, Failure> {
    let mut table = Table::new(vec![Column::left("WOULD FOLLOW"), Column::left("FROM"), Column::left("AS")]);
    for planned in &plan.would_follow {
        let (topic, target) = (planned.topic.as_str(), planned.target_topic.as_str());
        table.row(vec![topic.into(), planned.source.to_string().into(), target.into()]);
    }
    if table.is_empty() {
        session.screen.line("no topic matches now; matching topics would be replicated when they appear");
    } else {
        session.screen.table(&table);
    }
    for (topic, why) in &plan.left_out {
        session.screen.line(format!("  left out   {topic}: {why}"));
    }
    for warning in &plan.warnings {
        session.screen.line(format!("  warning    {warning}"));
    }
    session.screen.line("nothing was changed (--dry-run)");
    Ok(Exit::Done)
}

fn update(session: &mut Session, arguments: UpdateLinkArguments) -> Result<Exit, Failure> {
    let UpdateLinkArguments { name, selection, change } = arguments;
    if selection == SelectionOptions::default() {
        return Err(Failure::usage("say what changes, for example --exclude '*-test'"));
    }
    let answer = session.api.get(&path(&name))?;
    let now: LinkView = session.api.read(&answer)?;
    let (version, mut body) = (now.version, now.into_request());
    put_into(selection, &mut body)?;
    let answer = session.api.put(&format!("{}{}", path(&name), query(change.dry_run)), version, &body)?;
    if change.dry_run {
        return effects(session, &answer);
    }
    done(session, &answer, format!("link {name} is changed, and its streams with it"))
}

fn set(session: &mut Session, name: &str, verb: &str, dry_run: bool) -> Result<Exit, Failure> {
    let answer = session.api.post(&format!("{}:{verb}{}", path(name), query(dry_run)), None::<&Value>)?;
    if dry_run {
        return effects(session, &answer);
    }
    let sentence = match verb {
        "pause" => {
            format!("link {name} is paused and keeps its offsets; continue with: causeway link resume {name}")
        }
        _ => format!("link {name} is resumed"),
    };
    done(session, &answer, sentence)
}

fn list(session: &mut Session) -> Result<Exit, Failure> {
    let items = session.api.list("/v1/links")?;
    if session.format == Format::Json {
        session.screen.json(&json!({ "items": items, "next": Value::Null }));
        return Ok(Exit::Done);
    }
    if items.is_empty() {
        session
            .screen
            .line("there is no link; create one with: causeway link create NAME --from INSTANCE --to INSTANCE");
        return Ok(Exit::Done);
    }
    let mut table = Table::new(vec![
        Column::left("LINK"),
        Column::left("STATE"),
        Column::left("PRIMARY"),
        Column::left("STANDBY"),
        Column::right("STREAMS"),
        Column::right("LAG"),
        Column::right("RPO"),
        Column::right("RATE").spare(1),
    ]);
    for item in &items {
        let link: LinkView = session.api.read(item)?;
        let (word, tone) = shown(&link.condition);
        let standby = if link.primary == link.source { &link.target } else { &link.source };
        let ways = if link.direction == Direction::TwoWay { "both ways" } else { "" };
        table.row(vec![
            Cell::from(link.name.to_string()),
            Cell::toned(word, tone),
            link.primary.to_string().into(),
            own(format!("{standby} {ways}").trim_end()).into(),
            link.figures.streams.to_string().into(),
            or_unknown(link.figures.lag_messages).into(),
            own(seconds_or_unknown(link.figures.rpo_seconds)).into(),
            rate(link.figures.copied_messages_per_second).into(),
        ]);
    }
    session.screen.table(&table);
    Ok(Exit::Done)
}

fn groups(session: &mut Session, name: &str) -> Result<Exit, Failure> {
    let answer = session.api.get_within(&format!("{}/groups", path(name)), WORK_TIMEOUT)?;
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    let GroupList { items, missing, deleted, .. } = session.api.read(&answer)?;
    if !deleted.is_empty() {
        session.screen.line(format!("deleted groups are left out: {}", deleted.join(", ")));
    }
    for why in &missing {
        session.screen.line(format!("  not known   {why}"));
    }
    if items.is_empty() {
        session.screen.line("no consumer group has consumed anything that is copied yet");
        return Ok(Exit::Done);
    }
    let mut table = Table::new(vec![
        Column::left("GROUP"),
        Column::left("CONSUMES AT"),
        Column::right("QUEUES"),
        Column::right("CONSUMED AGAIN"),
        Column::right("SKIPPED"),
        Column::left("WHY").wrapped(),
    ]);
    for group in items {
        table.row(vec![
            group.name.into(),
            group.home.map_or_else(|| "?".to_owned(), |home| home.to_string()).into(),
            group.queues.to_string().into(),
            or_unknown(group.repeated_messages).into(),
            or_unknown(group.skipped_messages).into(),
            own(group.why.or(group.held_back).unwrap_or_default()).into(),
        ]);
    }
    session.screen.table(&table);
    Ok(Exit::Done)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policies_are_read_and_a_wrong_one_is_reported_with_an_example() {
        let policies = parse_policies(r#"[{"topics":["orders*"],"filter":{"tag":"paid"}}]"#).unwrap();
        assert_eq!(policies[0].filter.tag, "paid");
        let wrong = parse_policies(r#"{"topics":["orders*"]}"#).unwrap_err().to_string();
        assert!(wrong.contains("write them as [{"), "{wrong}");
    }
}
