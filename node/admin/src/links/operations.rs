//! `/v1/links/NAME:switchover`, `:failover`, `:abort`: changes the instance of a link that accepts producers.
//!
//! A request only commits the operation. A node that copies messages carries it out
//! ([`causeway_dr::links::switchover_driver`]).

use std::collections::BTreeSet;

use actix_web::http::StatusCode;
use actix_web::web::{Data, Path};
use actix_web::{HttpRequest, web};
use causeway_api::change::{ChangePlan, ChangeQuery};
use causeway_api::operation::{FailoverQuery, SwitchoverQuery};
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::operation::{MAXIMUM_FENCED_USERS, OperationKind, OperationStep};
use causeway_core::outcome::Refusal;
use causeway_dr::links::bus_topics;
use causeway_dr::links::fence::Fence;
use causeway_dr::links::liveness::silent_brokers;
use causeway_dr::links::switchover_driver::{lacking_stream_back, topics_at, unready};
use causeway_dr::plan::failover::Findings;
use causeway_dr::plan::switchover::delays;
use causeway_dr::readiness::buses;
use causeway_dr::readiness::majority::by_hand;
use causeway_dr::summary::surveys;
use causeway_dr::text::{counted, joined};

use crate::http::answer::{Answer, Error, check_version, json};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::routing;
use crate::links::topic_rights::expect_rights;
use crate::links::{answer, find};
use crate::state::AppState;

/// Maximum time to wait for producers, in seconds.
const MAXIMUM_ROUTE_SECONDS: u32 = 3_600;

/// Maximum length of the name of a fenced user, in bytes.
const MAXIMUM_USER_BYTES: usize = 128;

pub(crate) fn routes(config: &mut web::ServiceConfig) {
    let one = "/v1/links/{name:[^/:]+}";
    config
        .service(routing::resource(&format!("{one}:switchover")).route(web::post().to(switchover)))
        .service(routing::resource(&format!("{one}:failover")).route(web::post().to(failover)))
        .service(routing::resource(&format!("{one}:abort")).route(web::post().to(abort)));
}

async fn switchover(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let SwitchoverQuery { to, dry_run, route_seconds, fence_users } = read_query(&request)?;
    if route_seconds > MAXIMUM_ROUTE_SECONDS {
        let message = format!("it is at most {MAXIMUM_ROUTE_SECONDS}");
        return Err(Error::field(ErrorCode::InvalidRequest, "route_seconds", message));
    }
    let fenced = users_of(&fence_users)?;
    let view = who.view(site.context.cluster.view());
    let link = find(&view, &path)?;
    expect_rights(&who, &link.spec)?;
    check_version(&request, link.version)?;
    view.expect_switchable(&link.spec.name, OperationKind::Switchover, &to)?;
    let from = &link.primary;
    if let Some(why) = unready(&view, link, from) {
        let message = format!("link {} cannot be switched now: {why}", link.spec.name);
        return Err(Error::Node { code: ErrorCode::CannotSwitch, message });
    }
    let _permit = site.probe_permit()?;
    let silent_at_standby = silent_brokers(&site.context.instances, (&view, link), &to).await?;
    let silent_at_primary = silent_brokers(&site.context.instances, (&view, link), from).await.map_err(|error| {
        let message = format!("{error}; if {from} is lost: causeway link failover {} --to {to}", link.spec.name);
        Error::Instance { code: error.code, message }
    })?;
    let mut fence = Vec::new();
    if !fenced.is_empty() {
        let asked = Fence { link: &link.spec.name, instance: from, users: &fenced };
        let others = asked.check(&site.context.instances, &topics_at(&view, link, from)).await?;
        let users = joined(&fenced);
        fence.push(format!("access control of {from} would keep {users} from sending there until producers come back"));
        if !others.is_empty() {
            let others = joined(&others);
            fence.push(format!("others could go on by the routes that they know, if they send there: {others}"));
        }
    }
    if dry_run {
        let open = bus_topics::at(&view, from);
        let closed = view.selected_streams_from(link, from).filter(|stream| !open.contains(&stream.spec.source.topic));
        let topics = counted(closed.count(), "topic");
        let mut effects = vec![
            format!("{topics} at {from} would stop taking messages"),
            format!("after {route_seconds} s, and when everything is copied, {to} would be opened to producers"),
            format!(
                "until then producers cannot send; start those that do not follow the link at {to} when it is open"
            ),
            "from then on messages are copied both ways".to_owned(),
        ];
        effects.splice(1..1, fence);
        let streams = surveys(&site.context.dr(), &view).remove(&link.spec.name).unwrap_or_default();
        for (instance, silent) in [(from, silent_at_primary), (&to, silent_at_standby)] {
            let waits = format!("the switchover would wait for {} of {instance}: no answer", joined(&silent));
            effects.extend((!silent.is_empty()).then_some(waits));
        }
        effects.extend(lacking_stream_back(&view, link, from));
        effects.extend(delays(&streams, from));
        effects.extend(buses::warnings(&view, link, who.sees_everything()));
        return Ok(json(&ChangePlan { dry_run, effects }));
    }
    let (name, kind) = (link.spec.name.clone(), OperationKind::Switchover);
    site.change(&who, Command::BeginOperation { link: name, kind, to, route_seconds, lost_seconds: None, fenced })
        .await?;
    tracing::info!(link = %link.spec.name, %kind, to = %link.standby(), "an operation of a link begins");
    answer(&site, &who, &path, StatusCode::OK)
}

async fn failover(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let FailoverQuery { to, dry_run, force } = read_query(&request)?;
    let view = who.view(site.context.cluster.view());
    let link = find(&view, &path)?;
    expect_rights(&who, &link.spec)?;
    check_version(&request, link.version)?;
    view.expect_switchable(&link.spec.name, OperationKind::Failover, &to)?;
    if let Some(why) = site.context.cluster.no_majority() {
        return Err(Error::Unavailable { why: format!("{why}; {}", by_hand(link)), leader: None, nothing_done: true });
    }
    let _permit = site.probe_permit()?;
    let findings = Findings::of(&site.context.dr(), &view, link).await?;
    if dry_run {
        let effects = [findings.effects(&view, link), buses::warnings(&view, link, who.sees_everything())].concat();
        return Ok(json(&ChangePlan { dry_run, effects }));
    }
    if let Some(message) = findings.objection(link).filter(|_| !force) {
        return Err(Error::Node { code: ErrorCode::CannotSwitch, message });
    }
    findings.commit(&site.acting(&who), &view, link).await?;
    answer(&site, &who, &path, StatusCode::OK)
}

/// Parses a comma-separated list of users.
fn users_of(list: &str) -> Result<BTreeSet<String>, Error> {
    let users: BTreeSet<String> =
        list.split(',').map(str::trim).filter(|user| !user.is_empty()).map(str::to_owned).collect();
    let is_short = users.iter().all(|user| user.len() <= MAXIMUM_USER_BYTES);
    if users.len() <= MAXIMUM_FENCED_USERS && is_short {
        return Ok(users);
    }
    let message = format!("these are at most {MAXIMUM_FENCED_USERS} names of {MAXIMUM_USER_BYTES} bytes each");
    Err(Error::field(ErrorCode::InvalidRequest, "fence_users", message))
}

async fn abort(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let query: ChangeQuery = read_query(&request)?;
    let view = who.view(site.context.cluster.view());
    let link = find(&view, &path)?;
    expect_rights(&who, &link.spec)?;
    check_version(&request, link.version)?;
    let name = link.spec.name.clone();
    if query.dry_run {
        let operation = link.abortable().map_err(|why| Refusal::CannotSwitch { link: name.clone(), why })?;
        let effect = match operation.kind {
            OperationKind::Failover if operation.step == OperationStep::Delivering => {
                format!("delayed messages that were not given yet would come when {} is back", link.standby())
            }
            OperationKind::Failover => {
                format!("{} would not be closed to producers when it comes back", link.standby())
            }
            OperationKind::Switchover => format!("{} would be opened to producers again", link.primary),
        };
        let fence = link.fences.get(&link.primary).filter(|_| operation.kind == OperationKind::Switchover);
        let fence = fence.map(|users| format!("{} could send there as before", joined(users)));
        let effects = [effect].into_iter().chain(fence).collect();
        return Ok(json(&ChangePlan { dry_run: true, effects }));
    }
    site.change(&who, Command::AbortOperation { link: name.clone() }).await?;
    tracing::info!(link = %name, "an operation of a link is aborted");
    answer(&site, &who, name.as_str(), StatusCode::OK)
}

#[cfg(test)]
#[path = "operations_tests.rs"]
mod tests;
