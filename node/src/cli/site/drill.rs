//! `causeway site drill ...`: the drills of all links of a site.
//!
//! A drill belongs to a consumer group at an instance, so links with the same standby share it. Nothing about it is
//! committed: after a failure, the same command continues.

use std::collections::BTreeSet;

use causeway_api::ChangePlan;
use causeway_api::drill::{Drill, StartDrill};
use causeway_api::link::GroupList;
use causeway_api::site::{SiteLink, SiteView};
use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_dr::offsets::drills::drill_of;
use serde_json::{Value, json};

use super::read;
use crate::cli::args::site::SiteDrillCommand;
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::WORK_TIMEOUT;
use crate::cli::stream_text::{effects, query};
use crate::cli::{Session, link, link_drill};

pub(super) fn execute(session: &mut Session, command: SiteDrillCommand) -> Result<Exit, Failure> {
    match command {
        SiteDrillCommand::Start { name, groups, change } => {
            start(session, &read(session, &name)?, &groups, change.dry_run)
        }
        SiteDrillCommand::Show { name } => show(session, &read(session, &name)?),
        SiteDrillCommand::End { name, force, change } => end(session, &read(session, &name)?, force, change.dry_run),
    }
}

fn path(link: &Name) -> String {
    format!("{}/drill", link::path(link.as_str()))
}

fn of_link(session: &Session, link: &Name) -> Result<Drill, Failure> {
    session.api.read(&session.api.get_within(&path(link), WORK_TIMEOUT)?)
}

/// Drills of all links, each once.
fn of_site(session: &Session, site: &SiteView) -> Result<Drill, Failure> {
    let (mut all, mut seen) = (Drill::default(), BTreeSet::new());
    for SiteLink { link, .. } in &site.links {
        let Drill { groups, unknown } = of_link(session, link)?;
        all.groups.extend(groups.into_iter().filter(|group| seen.insert((group.instance.clone(), group.name.clone()))));
        all.unknown.extend(unknown);
    }
    Ok(all)
}

fn show(session: &mut Session, site: &SiteView) -> Result<Exit, Failure> {
    let drill = json!(of_site(session, site)?);
    link_drill::show(session, &drill).map(|_| Exit::Done)
}

/// Starts each drill with the first link that has offsets of its group. Drills that exist stay as they are.
fn start(session: &mut Session, site: &SiteView, wanted: &[String], dry_run: bool) -> Result<Exit, Failure> {
    let running = of_site(session, site)?.groups.into_iter().map(|group| (group.instance, group.name));
    let (mut covered, mut found, mut starts) = (running.collect::<BTreeSet<_>>(), BTreeSet::new(), Vec::new());
    for SiteLink { link, home, away, primary, .. } in &site.links {
        let standby = if primary == home { away } else { home };
        let listed = match session.api.get_within(&format!("{}/groups", link::path(link.as_str())), WORK_TIMEOUT) {
            Err(failure) if failure.has(ErrorCode::GroupNotSynced) => {
                failure.faults.iter().for_each(|fault| session.screen.remark(&fault.message));
                continue;
            }
            listed => session.api.read::<GroupList>(&listed?)?,
        };
        let mut groups = Vec::new();
        for group in listed.items.into_iter().filter(|group| wanted.is_empty() || wanted.contains(&group.name)) {
            if group.repeated_messages.is_none() {
                session.screen.remark(format!("link {link} has no offsets of {} at {standby} yet", group.name));
                continue;
            }
            found.insert(group.name.clone());
            // A group that is still consumed at the standby would continue at the primary.
            let at = if group.home.as_ref() == Some(standby) { primary } else { standby };
            groups.extend(covered.insert((at.clone(), drill_of(&group.name))).then_some(group.name));
        }
        starts.extend((!groups.is_empty()).then_some((link, StartDrill { groups })));
    }
    let missing: Vec<&str> = wanted.iter().filter(|group| !found.contains(*group)).map(String::as_str).collect();
    if found.is_empty() || !missing.is_empty() {
        let message = match missing.join(", ") {
            none if none.is_empty() => format!("no link of site {} has offsets of a consumer group", site.name),
            groups => format!("no link of site {} has offsets of {groups}", site.name),
        };
        return Err(Failure::new(ErrorCode::GroupNotSynced, message).advise("nothing was changed"));
    }
    // All links are checked before the first one changes anything.
    let mut plan = ChangePlan { dry_run, effects: Vec::new() };
    for (link, body) in &starts {
        let answer = session.api.post(&format!("{}{}", path(link), query(true)), Some(body))?;
        plan.effects.extend(session.api.read::<ChangePlan>(&answer)?.effects);
    }
    if dry_run {
        return effects(session, &json!(plan));
    }
    for (link, body) in &starts {
        session.api.post(&path(link), Some(body))?;
    }
    show(session, site)
}

fn end(session: &mut Session, site: &SiteView, force: bool, dry_run: bool) -> Result<Exit, Failure> {
    let mut plan = ChangePlan { dry_run, effects: Vec::new() };
    for SiteLink { link, .. } in &site.links {
        if of_link(session, link)? == Drill::default() {
            continue;
        }
        let answer =
            session.api.post(&format!("{}:end?dry_run={dry_run}&force={force}", path(link)), None::<&Value>)?;
        for effect in session.api.read::<ChangePlan>(&answer)?.effects {
            if !plan.effects.contains(&effect) {
                plan.effects.push(effect);
            }
        }
    }
    if plan.effects.is_empty() {
        plan.effects.push("there is no drill".to_owned());
    }
    effects(session, &json!(plan))
}
