//! `/v1/links/NAME/drill`: test consumer groups that take the place of real ones at the instance where those would
//! continue.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use actix_web::HttpRequest;
use actix_web::web::{Data, Path, Payload};
use causeway_api::change::{ChangePlan, ChangeQuery};
use causeway_api::drill::{Drill, EndDrillQuery, StartDrill};
use causeway_core::error_code::ErrorCode;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_dr::drills::{self, grounds, is_seen, misnamed, unready};
use causeway_dr::offsets::drills::{Grounds, drill_of, instance_of};
use causeway_replication::request_error::RequestError;
use futures::TryFutureExt as _;
use serde_json::{Value, json};

use crate::audit_record::record_by;
use crate::http::answer::{Answer, Error, RequestFault, json};
use crate::http::body::{read_json, read_query};
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::links::find;
use crate::links::topic_rights::expect_rights;
use crate::state::{AdminContext, AppState};
use crate::streams::copy_plan::within_time;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/links/{name}/drill", show, Permission::Viewer).answer::<Drill>(),
        Route::post("/v1/links/{name}/drill", start, Permission::Operator)
            .query::<ChangeQuery>()
            .body::<StartDrill>()
            .answer::<Drill>()
            .plan::<ChangePlan>(),
        Route::post("/v1/links/{name}/drill:end", end, Permission::Operator)
            .query::<EndDrillQuery>()
            .answer::<ChangePlan>(),
    ]
}

async fn show(app: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    let view = who.view(app.context.cluster.view());
    let link = find(&view, &path)?;
    let _permit = app.probe_permit()?;
    shown(&app.context, &who, &view, link).await
}

async fn shown(context: &AdminContext, who: &Identity, view: &State, link: &Link) -> Answer {
    let (dr, whole) = (context.dr(), context.cluster.view());
    Ok(json(&within_time(drills::shown(&dr, who.asker(&whole, view), link).err_into()).await?))
}

fn of_groups(RequestError { code, why }: RequestError) -> RequestFault {
    RequestFault::of(code, "groups", why)
}

async fn start(
    app: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    path: Path<String>,
    payload: Payload,
) -> Answer {
    let ChangeQuery { dry_run } = read_query(&request)?;
    let view = who.view(app.context.cluster.view());
    let link = find(&view, &path)?;
    expect_rights(&who, &link.spec)?;
    let StartDrill { groups } = read_json(&request, payload).await?;
    let groups: BTreeSet<String> = groups.into_iter().collect();
    let mut faults: Vec<RequestFault> =
        groups.iter().filter_map(|group| misnamed(link, group)).map(of_groups).collect();
    if groups.is_empty() {
        faults.push(RequestFault::of(ErrorCode::InvalidRequest, "groups", "name a consumer group"));
    }
    let sound = |group: &&String| misnamed(link, group).is_none();
    let _permit = app.probe_permit()?;
    let mut places: BTreeMap<&Name, (Grounds, Vec<&String>)> = BTreeMap::new();
    for group in groups.iter().filter(sound) {
        let instance = instance_of(link, group);
        if view.hosted(instance).is_some() {
            let why = format!("{instance} is hosted, and Causeway could not delete the group of a drill there");
            return Err(Error::field(ErrorCode::Unsupported, "groups", why));
        }
        if !places.contains_key(instance) {
            let grounds =
                within_time(async { Ok(Grounds::look(&app.context.instances, &view, link, instance).await?) });
            places.insert(instance, (grounds.await?, Vec::new()));
        }
        let Some((grounds, of_instance)) = places.get_mut(instance) else { continue };
        match unready(&view, link, (instance, grounds), group) {
            Some(fault) => faults.push(of_groups(fault)),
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
    note(&app, &who, link, "link.drill.start", [Value::Null, Value::Object(begun)]).await?;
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
    shown(&app.context, &who, &view, link).await
}

async fn end(app: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let EndDrillQuery { dry_run, force } = read_query(&request)?;
    let view = who.view(app.context.cluster.view());
    let link = find(&view, &path)?;
    expect_rights(&who, &link.spec)?;
    let _permit = app.probe_permit()?;
    let (dr, whole) = (app.context.dr(), app.context.cluster.view());
    let asker = who.asker(&whole, &view);
    let (grounds, unknown) = within_time(grounds(&dr, &view, link).err_into()).await?;
    let drills = grounds.iter().flat_map(|(instance, grounds)| {
        grounds.drills().iter().map(move |(drill, topics)| (instance, grounds, drill, topics))
    });
    let drills: Vec<_> = drills.filter(|(_, grounds, drill, _)| is_seen(asker, link, grounds, drill)).collect();
    let mut consumed = Vec::new();
    for (instance, grounds, drill, _) in &drills {
        if within_time(async { Ok(grounds.progress(drill, 0).await?) }).await?.consumers > 0 {
            consumed.push(format!("{drill} at {instance}"));
        }
    }
    if consumed.is_empty() && !force && !dry_run {
        for (instance, grounds) in &grounds {
            let moving = within_time(async { Ok(grounds.moving().await?) }).await?;
            let seen = moving.into_iter().filter(|drill| is_seen(asker, link, grounds, drill));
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
        note(&app, &who, link, "link.drill.end", [Value::Object(ended), Value::Null]).await?;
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
    app: &AppState,
    who: &Identity,
    link: &Link,
    action: &str,
    [before, after]: [Value; 2],
) -> Result<(), Error> {
    app.gate.admit_change(who, Instant::now())?;
    app.note(who, record_by(who, (action, &link.spec.name), (&before, &after))).await
}

#[cfg(test)]
#[path = "drills_tests.rs"]
mod tests;
