//! `/v1/links/NAME/drill`: test consumer groups that take the place of real ones at the instance where those would
//! continue.
//!
//! Drills are searched at both instances, because the standby at the start of a drill may be the primary by now.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use actix_web::web::{Data, Path, Payload};
use actix_web::{HttpRequest, web};
use causeway_api::change::{ChangePlan, ChangeQuery};
use causeway_api::drill::{Drill, DrillGroup, DrillState, EndDrillQuery, StartDrill};
use causeway_core::audit::Change;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_dr::offsets::drills::{Grounds, Progress, drill_of, instance_of};
use causeway_dr::text::counted;
use causeway_replication::clock;
use causeway_replication::topic_name::check_group;
use causeway_runtime::group_names::{DRILL_PREFIX, is_kept};
use serde_json::{Value, json};

use crate::audit_record::record_by;
use crate::http::answer::{Answer, Error, RequestFault, json};
use crate::http::body::{read_json, read_query};
use crate::http::identity::Identity;
use crate::http::routing;
use crate::links::find;
use crate::links::topic_rights::expect_rights;
use crate::state::{AdminContext, AppState};
use crate::streams::copy_plan::within_time;

pub(crate) fn routes(config: &mut web::ServiceConfig) {
    let drill = "/v1/links/{name:[^/:]+}/drill";
    config
        .service(routing::resource(&format!("{drill}:end")).route(web::post().to(end)))
        .service(routing::resource(drill).route(web::get().to(show)).route(web::post().to(start)));
}

async fn show(site: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    let view = who.view(site.context.cluster.view());
    let link = find(&view, &path)?;
    let _permit = site.probe_permit()?;
    Ok(json(&within_time(shown(&site.context, &who, &view, link)).await?))
}

/// Current state of all drills of a link.
async fn shown(context: &AdminContext, who: &Identity, view: &State, link: &Link) -> Result<Drill, Error> {
    let (grounds, unknown) = grounds(context, view, link).await?;
    let mut groups = Vec::new();
    for (instance, grounds) in &grounds {
        for drill in grounds.drills().keys().filter(|drill| is_seen(who, (view, link), grounds, drill)) {
            let progress = grounds.progress(drill, clock::now().0).await?;
            let since = begun(&context.cluster.view(), drill, instance);
            groups.push(of_group(drill, instance, since, progress));
        }
    }
    Ok(Drill { groups, unknown })
}

/// Reads both instances of a link. Also returns the reason for each one that failed. Fails if both did.
async fn grounds(
    context: &AdminContext,
    view: &State,
    link: &Link,
) -> Result<(Vec<(Name, Grounds)>, BTreeMap<Name, String>), Error> {
    let (mut found, mut unknown, mut failure) = (Vec::new(), BTreeMap::new(), None);
    for instance in [link.standby(), &link.primary] {
        match Grounds::look(&context.instances, view, link, instance).await {
            Ok(grounds) => found.push((instance.clone(), grounds)),
            Err(error) => {
                unknown.insert(instance.clone(), error.why.clone());
                failure = failure.or(Some(error));
            }
        }
    }
    match failure {
        Some(error) if found.is_empty() => Err(error.into()),
        _ => Ok((found, unknown)),
    }
}

/// True if a user may know of a drill. One without an offset in topics of the link may belong to another link, unless
/// it was started with this one.
fn is_seen(who: &Identity, (view, link): (&State, &Link), grounds: &Grounds, drill: &str) -> bool {
    let is_started_here = || {
        let own = view.audit.records().filter(|record| record.request.subject == link.spec.name.as_str());
        let mut starts = own.filter(|record| record.request.action == "link.drill.start");
        starts.any(|record| record.request.changes.iter().any(|change| change.field == drill))
    };
    who.sees_everything() || grounds.has_place(view, link, drill) || is_started_here()
}

/// Start time of a drill that exists at an instance now. Brokers do not store it, so it is read from the audit trail.
/// None for a drill that consumers recreated after its end.
fn begun(view: &State, drill: &str, instance: &Name) -> Option<Timestamp> {
    let records = view.audit.records().rev().filter(|record| record.request.action.starts_with("link.drill."));
    let mut changes = records.flat_map(|record| record.request.changes.iter().map(move |change| (record.at, change)));
    let is_there = |value: &str| value == instance.as_str();
    let is_meant = |change: &Change| change.field == drill && (is_there(&change.before) || is_there(&change.after));
    let (at, last) = changes.find(|(_, change)| is_meant(change))?;
    (!last.after.is_empty()).then_some(at)
}

fn of_group(drill: &str, instance: &Name, since: Option<Timestamp>, progress: Progress) -> DrillGroup {
    let Progress { consumers, queues, messages_left, consumed_to_ms, is_level } = progress;
    let left = counted(usize::try_from(messages_left).unwrap_or(usize::MAX), "message");
    let (state, why) = match (consumers, queues, is_level) {
        (0, ..) => {
            let why = format!("no consumer is connected: start a copy of the application as {drill}");
            (DrillState::Waiting, why)
        }
        (_, 0, _) => (DrillState::Waiting, "its consumers subscribe to no topic where it has a place".to_owned()),
        (_, _, false) => (DrillState::Consuming, format!("{left} to go")),
        (_, _, true) => (DrillState::Level, "it has everything but what has just arrived".to_owned()),
    };
    let (name, instance, consumed_to) = (drill.to_owned(), instance.clone(), consumed_to_ms.map(Timestamp));
    DrillGroup { name, instance, since, consumers, messages_left, consumed_to, state, why }
}

async fn start(
    site: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    path: Path<String>,
    payload: Payload,
) -> Answer {
    let ChangeQuery { dry_run } = read_query(&request)?;
    let view = who.view(site.context.cluster.view());
    let link = find(&view, &path)?;
    expect_rights(&who, &link.spec)?;
    let StartDrill { groups } = read_json(&request, payload).await?;
    let groups: BTreeSet<String> = groups.into_iter().collect();
    let mut faults: Vec<RequestFault> = groups.iter().filter_map(|group| misnamed(link, group)).collect();
    if groups.is_empty() {
        faults.push(RequestFault::of(ErrorCode::InvalidRequest, "groups", "name a consumer group"));
    }
    let sound = |group: &&String| misnamed(link, group).is_none();
    let _permit = site.probe_permit()?;
    let mut places: BTreeMap<&Name, (Grounds, Vec<&String>)> = BTreeMap::new();
    for group in groups.iter().filter(sound) {
        let instance = instance_of(link, group);
        if !places.contains_key(instance) {
            let grounds =
                within_time(async { Ok(Grounds::look(&site.context.instances, &view, link, instance).await?) });
            places.insert(instance, (grounds.await?, Vec::new()));
        }
        let Some((grounds, of_instance)) = places.get_mut(instance) else { continue };
        match unready(&view, link, (instance, grounds), group) {
            Some(fault) => faults.push(fault),
            None => of_instance.push(group),
        }
    }
    if !faults.is_empty() {
        return Err(Error::Invalid(faults));
    }
    let all = || places.iter().flat_map(|(instance, (_, groups))| groups.iter().map(move |group| (*instance, *group)));
    if dry_run {
        let effect = |(instance, group): (&Name, &String)| {
            format!("group {} would be created at {instance}, where {group} would go on", drill_of(group))
        };
        return Ok(json(&ChangePlan { dry_run, effects: all().map(effect).collect() }));
    }
    let begun = all().map(|(instance, group)| (drill_of(group), json!(instance))).collect();
    note(&site, &who, link, "link.drill.start", [Value::Null, Value::Object(begun)]).await?;
    for (instance, (grounds, groups)) in &places {
        let registered = view.instances.get(*instance);
        let is_included = |topic: &str| registered.is_some_and(|instance| who.includes_topic(&instance.spec, topic));
        for group in groups {
            within_time(async { Ok(grounds.begin(group, &is_included).await?) }).await.map_err(|error| {
                let message = format!("{error}; end the drill before you start it again");
                Error::Instance { code: error.code(), message }
            })?;
        }
    }
    tracing::info!(link = %link.spec.name, ?groups, "a drill is started");
    // Reads the state from the brokers instead of assuming that the requests took effect.
    Ok(json(&within_time(shown(&site.context, &who, &view, link)).await?))
}

/// Reason why a group cannot have a drill, independent of the instance's state.
fn misnamed(link: &Link, group: &str) -> Option<RequestFault> {
    let fault = |code, message: String| Some(RequestFault::of(code, "groups", message));
    if let Err(why) = check_group(group) {
        return fault(ErrorCode::InvalidRequest, format!("{group:?}: {why}"));
    }
    if group.starts_with(DRILL_PREFIX) {
        return fault(
            ErrorCode::InvalidRequest,
            format!("{group} is a drill's group: name the one that it stands for"),
        );
    }
    if !is_kept(link, group) {
        let message = format!("link {} does not keep the progress of {group}", link.spec.name);
        return fault(ErrorCode::GroupNotSynced, message);
    }
    let why = check_group(&drill_of(group)).err()?;
    fault(ErrorCode::InvalidRequest, format!("{group} needs {DRILL_PREFIX} before its name: {why}"))
}

/// Reason why a drill of a group cannot start at an instance now.
fn unready(view: &State, link: &Link, (instance, grounds): (&Name, &Grounds), group: &str) -> Option<RequestFault> {
    let (name, drill) = (&link.spec.name, drill_of(group));
    if grounds.has(&drill) {
        let message = format!("{drill} is at {instance} already: end that drill first, causeway link drill end {name}");
        return Some(RequestFault::of(ErrorCode::NameTaken, "groups", message));
    }
    let message = format!("{group} has no place at {instance} yet: look at causeway link groups {name}");
    let fault = RequestFault::of(ErrorCode::GroupNotSynced, "groups", message);
    (!grounds.has_place(view, link, group)).then_some(fault)
}

async fn end(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let EndDrillQuery { dry_run, force } = read_query(&request)?;
    let view = who.view(site.context.cluster.view());
    let link = find(&view, &path)?;
    expect_rights(&who, &link.spec)?;
    let _permit = site.probe_permit()?;
    let (grounds, unknown) = within_time(grounds(&site.context, &view, link)).await?;
    let drills = grounds.iter().flat_map(|(instance, grounds)| {
        grounds.drills().iter().map(move |(drill, topics)| (instance, grounds, drill, topics))
    });
    let drills: Vec<_> = drills.filter(|(_, grounds, drill, _)| is_seen(&who, (&view, link), grounds, drill)).collect();
    let mut consumed = Vec::new();
    for (instance, grounds, drill, _) in &drills {
        if within_time(async { Ok(grounds.progress(drill, 0).await?) }).await?.consumers > 0 {
            consumed.push(format!("{drill} at {instance}"));
        }
    }
    if consumed.is_empty() && !force && !dry_run {
        for (instance, grounds) in &grounds {
            let moving = within_time(async { Ok(grounds.moving().await?) }).await?;
            let seen = moving.into_iter().filter(|drill| is_seen(&who, (&view, link), grounds, drill));
            consumed.extend(seen.map(|drill| format!("{drill} at {instance}")));
        }
    }
    let consumed = consumed.join(", ");
    if !consumed.is_empty() && !force && !dry_run {
        let message = format!("consumers are connected as {consumed}: end them first, or use --force");
        return Err(Error::Node { code: ErrorCode::GroupActive, message });
    }
    let would = if dry_run { "would be" } else { "is" };
    let effect = |(instance, _, drill, topics): &(&Name, &Grounds, &String, &Vec<String>)| {
        let topics: String = topics.iter().map(|topic| format!(" and {topic}")).collect();
        format!("group {drill} {would} removed from {instance}, with its offsets{topics}")
    };
    let mut effects: Vec<String> = drills.iter().map(effect).collect();
    if !dry_run && !effects.is_empty() {
        let ended = drills.iter().map(|(instance, _, drill, _)| ((*drill).clone(), json!(instance))).collect();
        note(&site, &who, link, "link.drill.end", [Value::Object(ended), Value::Null]).await?;
        for (_, grounds, drill, _) in &drills {
            within_time(async { Ok(grounds.end(drill).await?) }).await?;
        }
        tracing::info!(link = %link.spec.name, ?effects, "a drill is ended");
    }
    if effects.is_empty() {
        effects.push("there is no drill".to_owned());
    }
    if !consumed.is_empty() {
        effects.push(format!("consumers are connected as {consumed} and bring it back: end them, and ask again"));
    }
    let left = unknown
        .into_iter()
        .map(|(instance, why)| format!("ask again when {instance} answers, it may have more: {why}"));
    effects.extend(left);
    Ok(json(&ChangePlan { dry_run, effects }))
}

/// Records a change at an instance before it is made.
async fn note(
    site: &AppState,
    who: &Identity,
    link: &Link,
    action: &str,
    [before, after]: [Value; 2],
) -> Result<(), Error> {
    site.gate.admit_change(who, Instant::now())?;
    site.note(who, record_by(who, (action, &link.spec.name), (&before, &after))).await
}

#[cfg(test)]
#[path = "drills_tests.rs"]
mod tests;
