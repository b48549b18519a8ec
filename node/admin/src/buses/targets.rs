//! Requests about one target: its health check, and its dead letters.

use std::time::Duration;

use actix_web::HttpRequest;
use actix_web::web::{Data, Payload};
use causeway_api::List;
use causeway_api::bus::{TargetTest, TestTarget};
use causeway_api::change::ChangeQuery;
use causeway_api::dead_letter::{CloseDeadLetters, DeadLetterQuery, DeadLettersClosed, EventDeadLetter};
use causeway_bus::dead_letters::{Letters, PAGE};
use causeway_bus::warnings;
use causeway_core::bus::{BusCommand, BusRefusal, Decision, Object, ReaderId, RuleId, TargetSpec};
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_core::outcome::Refusal;
use causeway_core::state::State;
use causeway_replication::clock;
use futures::future::join_all;

use crate::http::answer::{Answer, Error, json};
use crate::http::body::{read_json, read_query};
use crate::http::cookies::later;
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::state::AppState;

/// Timeouts of a health check: on request, and in a dry run.
const TEST_TIMEOUT: Duration = Duration::from_secs(15);
const PLAN_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn routes() -> Vec<Route> {
    let closing = |decision| move |site, who, request, payload| close(site, who, request, payload, decision);
    vec![
        Route::post("/v1/targets:test", test, Permission::BusOperator).body::<TestTarget>().answer::<TargetTest>(),
        Route::get("/v1/dead-letters", list, Permission::BusOperator)
            .query::<DeadLetterQuery>()
            .answer::<List<EventDeadLetter>>(),
        Route::post("/v1/dead-letters:resend", closing(Decision::Retry), Permission::BusOperator)
            .query::<ChangeQuery>()
            .body::<CloseDeadLetters>()
            .answer::<DeadLettersClosed>(),
        Route::post("/v1/dead-letters:discard", closing(Decision::Skip), Permission::BusOperator)
            .query::<ChangeQuery>()
            .body::<CloseDeadLetters>()
            .answer::<DeadLettersClosed>(),
    ]
}

/// The user's target `BUS/RULE/ID`, or that of an event stream.
fn find(site: &AppState, who: &Identity, name: &str) -> Result<(ReaderId, TargetSpec), Error> {
    let id = match *Vec::from_iter(name.splitn(3, '/')) {
        [bus, rule, target] => Name::long(bus)
            .ok()
            .zip(Name::long(rule).ok())
            .map(|(bus, name)| ReaderId::Target { rule: RuleId { bus, name }, target: target.to_owned() }),
        _ => Name::long(name).ok().map(ReaderId::Stream),
    };
    let id = id.ok_or_else(|| {
        Error::field(ErrorCode::InvalidRequest, "target", "write BUS/RULE/ID, or the name of an event stream")
    })?;
    let view = site.context.cluster.view();
    match view.catalog.target_of(&id).filter(|_| who.owns(&view, &id.object())) {
        Some(spec) => Ok((id, spec.clone())),
        None => Err(Refusal::from(BusRefusal::NoSuchReader(id)).into()),
    }
}

async fn test(site: Data<AppState>, who: Identity, request: HttpRequest, payload: Payload) -> Answer {
    let TestTarget { target } = read_json(&request, payload).await?;
    let ((_, spec), _permit) = (find(&site, &who, &target)?, site.probe_permit()?);
    Ok(json(&site.context.buses.test(&spec, TEST_TIMEOUT).await))
}

fn targets_of(object: &Object) -> Vec<(ReaderId, &TargetSpec)> {
    match object {
        Object::Rule(rule) => rule
            .targets
            .iter()
            .map(|spec| (ReaderId::Target { rule: rule.id.clone(), target: spec.id.clone() }, spec))
            .collect(),
        Object::Stream(stream) => vec![(ReaderId::Stream(stream.name.clone()), &stream.target)],
        _ => Vec::new(),
    }
}

/// One sentence for each target that would treat failed events differently.
pub(super) fn changed_failures(view: &State, object: &Object) -> Vec<String> {
    let said = |(id, after): (ReaderId, _)| warnings::of_changed_target(&id, view.catalog.target_of(&id)?, after);
    targets_of(object).into_iter().filter_map(said).collect()
}

/// Tests each new or changed target; true marks a failure. That refuses nothing: its server may come later.
pub(super) async fn test_changed(site: &AppState, object: &Object) -> Vec<(bool, String)> {
    let mut targets = targets_of(object);
    targets.retain(|(id, spec)| site.context.cluster.view().catalog.target_of(id) != Some(spec));
    let permit = site.probe_permit();
    join_all(targets.into_iter().map(async |(id, spec)| {
        if let Err(busy) = &permit {
            return (false, format!("{id} is not tested: {busy}"));
        }
        match site.context.buses.test(spec, PLAN_TIMEOUT).await {
            TargetTest { passed: true, finding } => (false, format!("{id} passes its test: {finding}")),
            TargetTest { passed: false, finding } => (true, format!("{id} fails its test: {finding}")),
        }
    }))
    .await
}

/// What an event stream would make of the newest events, for a user who may see them.
pub(super) async fn preview(site: &AppState, who: &Identity, object: &Object) -> Vec<String> {
    let (Object::Stream(stream), true, Ok(_permit)) = (object, who.sees_messages(), site.probe_permit()) else {
        return Vec::new();
    };
    let why = match tokio::time::timeout(PLAN_TIMEOUT, site.context.buses.preview(stream)).await {
        Ok(Ok(lines)) => return lines,
        Ok(Err(error)) => error.why,
        Err(_) => format!("no answer within {} s", PLAN_TIMEOUT.as_secs()),
    };
    vec![format!("the newest events cannot be tried: {why}")]
}

async fn list(site: Data<AppState>, who: Identity, request: HttpRequest) -> Answer {
    let DeadLetterQuery { target, id, after } = read_query(&request)?;
    let ((reader, _), _permit) = (find(&site, &who, &target)?, site.probe_permit()?);
    Ok(json(&Letters::of(&site.context.buses, &reader)?.list(id, after.as_deref()).await?))
}

async fn close(
    site: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    payload: Payload,
    decision: Decision,
) -> Answer {
    let ChangeQuery { dry_run } = read_query(&request)?;
    let asked: CloseDeadLetters = read_json(&request, payload).await?;
    let (reader, _) = find(&site, &who, &asked.target)?;
    if asked.all != asked.ids.is_empty() || asked.ids.len() > PAGE {
        return Err(Error::field(ErrorCode::InvalidRequest, "ids", format!("name 1 to {PAGE} dead letters, or all")));
    }
    // A task of its own, so that what was sent is noted although the client has gone.
    let work = actix_web::rt::spawn(async move {
        let (_permit, until) = (site.probe_permit()?, later(clock::now(), Letters::LOCK));
        let closing = async { Letters::of(&site.context.buses, &reader)?.close(&asked, decision, dry_run).await };
        if dry_run {
            return Ok(json(&closing.await?.0));
        }
        site.change(&who, Command::Bus(BusCommand::LockDeadLetters { reader: reader.clone(), until })).await?;
        let result = closing.await;
        let closed = result.as_ref().map(|(_, closed)| closed.clone()).unwrap_or_default();
        site.conclude(
            &who,
            Command::Bus(BusCommand::CloseDeadLetters { reader, locked_until: until, decision, closed }),
        )
        .await
        .map_err(|error| Error::Unavailable {
            why: format!("dead letters may have been sent that are still listed: {error}"),
            leader: None,
            nothing_done: false,
        })?;
        Ok(json(&result?.0))
    });
    work.await.map_err(|error| Error::Node { code: ErrorCode::Internal, message: error.to_string() })?
}
