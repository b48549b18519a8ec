//! `/v1/links/NAME:switchover`, `:failover`, `:abort`: changes the instance of a link that accepts producers.
//!
//! A request only commits the operation. A node that copies messages carries it out
//! ([`causeway_dr::moves::driver`]).

use std::collections::BTreeSet;

use actix_web::HttpRequest;
use actix_web::http::StatusCode;
use actix_web::web::{Data, Path};
use causeway_api::change::{ChangePlan, ChangeQuery};
use causeway_api::link::LinkView;
use causeway_api::operation::{FailoverQuery, MovePlan, SwitchoverQuery};
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::operation::{MAXIMUM_FENCED_USERS, OperationKind, OperationStep};
use causeway_core::outcome::{Refusal, SwitchRefusal};
use causeway_dr::judge::Consent;
use causeway_dr::judge::cluster::by_hand;
use causeway_dr::moves::plan::switchover::Options;
use causeway_dr::moves::plan::{self, Move};
use causeway_dr::text::joined;

use crate::http::answer::{Answer, Error, check_version, json};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::links::topic_rights::expect_rights;
use crate::links::{answer, find};
use crate::state::AppState;

/// Maximum time to wait for producers, in seconds.
const MAXIMUM_ROUTE_SECONDS: u32 = 3_600;

/// Maximum length of the name of a fenced user, in bytes.
const MAXIMUM_USER_BYTES: usize = 128;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/links/{name}:switchover", switchover, Permission::Operator)
            .if_match()
            .query::<SwitchoverQuery>()
            .answer::<LinkView>()
            .plan::<MovePlan>(),
        Route::post("/v1/links/{name}:failover", failover, Permission::Operator)
            .if_match()
            .query::<FailoverQuery>()
            .answer::<LinkView>()
            .plan::<MovePlan>(),
        Route::post("/v1/links/{name}:abort", abort, Permission::Operator)
            .if_match()
            .query::<ChangeQuery>()
            .answer::<LinkView>()
            .plan::<ChangePlan>(),
    ]
}

async fn switchover(app: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let SwitchoverQuery { to, dry_run, route_seconds, deadline_seconds, fence_users, force, accept_skipped } =
        read_query(&request)?;
    if route_seconds > Some(MAXIMUM_ROUTE_SECONDS) {
        let message = format!("it is at most {MAXIMUM_ROUTE_SECONDS}");
        return Err(Error::field(ErrorCode::InvalidRequest, "route_seconds", message));
    }
    let options = Options { route_seconds, deadline_seconds, fenced: users_of(&fence_users)? };
    let whole = app.context.cluster.view();
    let view = who.view(whole.clone());
    let link = find(&view, &path)?;
    expect_rights(&who, &link.spec)?;
    check_version(&request, link.version)?;
    whole.expect_switchable(&link.spec.name, OperationKind::Switchover, &to)?;
    let _permit = app.probe_permit()?;
    if !dry_run {
        expect_majority(&app, None)?;
    }
    let (dr, consent) = (app.context.dr(), Consent { force, skipped: accept_skipped, deadline_seconds });
    let judged = Move::of(&dr, who.asker(&whole, &view), link, OperationKind::Switchover, consent).await;
    judged.expect_allowed(dry_run)?;
    let plan = plan::switchover::plan(&dr, &judged, &options).await?;
    if dry_run {
        return Ok(json(&plan));
    }
    if let Some(accepted) = judged.accepted() {
        accepted.record(&app.acting(&who)).await?;
    }
    let (route_seconds, fenced) = (plan.route_seconds, options.fenced);
    let (name, kind) = (link.spec.name.clone(), OperationKind::Switchover);
    let begin = Command::BeginOperation { link: name, kind, to, route_seconds, lost_seconds: None, fenced };
    app.change(&who, begin.with_deadline(plan.deadline_seconds)).await?;
    tracing::info!(link = %link.spec.name, %kind, to = %link.standby(), "an operation of a link begins");
    answer(&app, &who, &path, StatusCode::OK)
}

async fn failover(app: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let FailoverQuery { to, dry_run, force } = read_query(&request)?;
    let whole = app.context.cluster.view();
    let view = who.view(whole.clone());
    let link = find(&view, &path)?;
    expect_rights(&who, &link.spec)?;
    check_version(&request, link.version)?;
    whole.expect_switchable(&link.spec.name, OperationKind::Failover, &to)?;
    expect_majority(&app, Some(by_hand(link)))?;
    let _permit = app.probe_permit()?;
    let consent = Consent { force, ..Consent::default() };
    let judged = Move::of(&app.context.dr(), who.asker(&whole, &view), link, OperationKind::Failover, consent).await;
    judged.expect_allowed(dry_run)?;
    if dry_run {
        return Ok(json(&plan::failover::plan(&judged)));
    }
    plan::failover::begin(&judged, &app.acting(&who)).await?;
    answer(&app, &who, &path, StatusCode::OK)
}

/// Fails as every change does while nothing can be committed.
pub(crate) fn expect_majority(app: &AppState, advice: Option<String>) -> Result<(), Error> {
    let Some(why) = app.context.cluster.no_majority() else { return Ok(()) };
    let why = Vec::from_iter([why].into_iter().chain(advice)).join("; ");
    Err(Error::Unavailable { why, leader: None, nothing_done: true })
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

async fn abort(app: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let query: ChangeQuery = read_query(&request)?;
    let view = who.view(app.context.cluster.view());
    let link = find(&view, &path)?;
    expect_rights(&who, &link.spec)?;
    check_version(&request, link.version)?;
    let name = link.spec.name.clone();
    if query.dry_run {
        let idle = || Refusal::CannotSwitch { link: name.clone(), why: SwitchRefusal::NotInProgress };
        let operation = link.operation.as_ref().ok_or_else(idle)?;
        let effect = match operation.kind {
            _ if operation.step == OperationStep::Opening && link.advancing_switchover().is_some() => format!(
                "{} would stay the primary if producers can send there; otherwise the link would fail over to {}",
                link.primary,
                link.standby()
            ),
            _ if operation.step == OperationStep::Opening => {
                format!("the link would stop waiting for {}, and open the rest when it can", link.primary)
            }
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
    app.change(&who, Command::AbortOperation { link: name.clone() }).await?;
    tracing::info!(link = %name, "an operation of a link is aborted");
    answer(&app, &who, name.as_str(), StatusCode::OK)
}

#[cfg(test)]
#[path = "operations_tests.rs"]
mod tests;
