//! `/v1/sites/NAME:retry`, `:skip`, `:abort`: decisions about an operation that is in progress.

use std::collections::BTreeSet;

use actix_web::HttpRequest;
use actix_web::web::{Data, Path};
use causeway_api::change::{ChangePlan, ChangeQuery};
use causeway_api::site::{RetrySiteQuery, SiteView, SkipSiteQuery};
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_core::operation::OperationKind;
use causeway_core::outcome::{Refusal, SiteRefusal};
use causeway_core::site::{LinkMove, MoveState, Site, SiteCommand, SiteOperation};
use causeway_core::state::State;
use causeway_dr::judge::Consent;
use causeway_dr::sites::preview::LinkPlans;

use super::operations::refuse_for;
use super::{commit, find_to_operate, named_links};
use crate::http::answer::{Answer, Error, json};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::state::AppState;

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/sites/{name}:retry", retry, Permission::Operator)
            .if_match()
            .query::<RetrySiteQuery>()
            .answer::<SiteView>()
            .plan::<ChangePlan>(),
        Route::post("/v1/sites/{name}:skip", skip, Permission::Operator)
            .if_match()
            .query::<SkipSiteQuery>()
            .answer::<SiteView>()
            .plan::<ChangePlan>(),
        Route::post("/v1/sites/{name}:abort", abort, Permission::Operator)
            .if_match()
            .query::<ChangeQuery>()
            .answer::<SiteView>()
            .plan::<ChangePlan>(),
    ]
}

/// The named links, or all blocked ones.
fn chosen(site: &Site, operation: &SiteOperation, list: &str) -> Result<BTreeSet<Name>, Error> {
    let mut links = named_links(site, "links", list)?;
    if links.is_empty() {
        links.extend(operation.pending().filter(|one| one.state == MoveState::Blocked).map(|one| one.link.clone()));
    }
    if links.is_empty() {
        let message = format!("no link of site {} is blocked", site.spec.name);
        return Err(Error::Node { code: ErrorCode::CannotSwitch, message });
    }
    Ok(links)
}

/// Retries the links that can move now. Fails if none can.
async fn retry(app: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let RetrySiteQuery { links, force, accept_skipped, dry_run } = read_query(&request)?;
    let view = who.view(app.context.cluster.view());
    let site = find_to_operate(&who, (&view, &path), &request)?;
    let (name, version) = (&site.spec.name, site.version);
    let operation = view.site_operation((name, version))?;
    let mut moves = Vec::new();
    for link in chosen(site, operation, &links)? {
        let one = operation.pending().find(|one| one.link == link && one.state == MoveState::Blocked);
        let found = view.links.get(&link).zip(one.map(|one| &one.to));
        moves.push(found.ok_or_else(|| Refusal::from(SiteRefusal::NotBlocked { site: name.clone(), link }))?);
    }
    let _permit = app.probe_permit()?;
    let whole = app.context.cluster.view();
    let (kind, consent) = (
        operation.request.kind,
        Consent { force, skipped: accept_skipped, deadline_seconds: site.extensions.deadline_seconds },
    );
    let judged = LinkPlans::of(&app.context.dr(), who.asker(&whole, &view), kind, consent, &moves).await;
    refuse_for(judged.alive.iter().cloned().collect())?;
    let ready = || judged.links.values().filter(|link| link.state != MoveState::Blocked);
    if ready().next().is_none() {
        refuse_for(judged.blocked().collect())?;
    }
    if dry_run {
        let effects = ready().map(|ready| format!("link {} would be retried", ready.link)).chain(judged.blocked());
        return Ok(json(&ChangePlan { dry_run, effects: effects.collect() }));
    }
    check_waiting(&app, &who, (&view, site)).await?;
    judged.prepare(&app.acting(&who)).await?;
    let is_failover = operation.request.kind == OperationKind::Failover;
    let links = ready().map(|ready| (ready.link.clone(), ready.lost_seconds.filter(|_| is_failover))).collect();
    commit(&app, &who, name, SiteCommand::Retry { site: name.clone(), version, links }).await
}

async fn skip(app: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let SkipSiteQuery { links, dry_run } = read_query(&request)?;
    let view = who.view(app.context.cluster.view());
    let site = find_to_operate(&who, (&view, &path), &request)?;
    let (name, version) = (&site.spec.name, site.version);
    let operation = view.site_operation((name, version))?;
    let links = chosen(site, operation, &links)?;
    let mut effects = Vec::new();
    for link in links.iter().cloned() {
        let one = operation.pending().find(|one| one.link == link);
        let one = one.ok_or_else(|| Refusal::from(SiteRefusal::NotPending { site: name.clone(), link }))?;
        effects.push(left_out(&view, one));
    }
    if dry_run {
        return Ok(json(&ChangePlan { dry_run, effects }));
    }
    // Producers of a moving link must not wait for the check.
    if operation.pending().any(|one| one.state == MoveState::Blocked && links.contains(&one.link)) {
        check_waiting(&app, &who, (&view, site)).await?;
    }
    commit(&app, &who, name, SiteCommand::Skip { site: name.clone(), version, links }).await
}

/// Judges the later stages of a switchover again, because it may have been blocked for hours.
async fn check_waiting(app: &AppState, who: &Identity, (view, site): (&State, &Site)) -> Result<(), Error> {
    let (whole, kind) = (app.context.cluster.view(), OperationKind::Switchover);
    let operation = site.current().filter(|operation| operation.request.kind == kind);
    let waiting = operation.into_iter().flat_map(SiteOperation::pending).filter(|one| one.state == MoveState::Waiting);
    let moves = Vec::from_iter(waiting.filter_map(|one| Some((view.links.get(&one.link)?, &one.to))));
    let consent = Consent { deadline_seconds: site.extensions.deadline_seconds, ..Consent::default() };
    let links = LinkPlans::of(&app.context.dr(), who.asker(&whole, view), kind, consent, &moves).await.stopped;
    if !links.is_empty() {
        let block = SiteCommand::Block { site: site.spec.name.clone(), version: site.version, links };
        app.change(who, Command::Site(block)).await?;
    }
    Ok(())
}

async fn abort(app: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let ChangeQuery { dry_run } = read_query(&request)?;
    let view = who.view(app.context.cluster.view());
    let site = find_to_operate(&who, (&view, &path), &request)?;
    let (name, version) = (&site.spec.name, site.version);
    if !dry_run {
        return commit(&app, &who, name, SiteCommand::Abort { site: name.clone(), version }).await;
    }
    let effects = view.site_operation((name, version))?.pending().map(|one| left_out(&view, one));
    let effects = effects.chain(["links that have moved stay where they are".to_owned()]).collect();
    Ok(json(&ChangePlan { dry_run, effects }))
}

/// Effect of leaving a link out.
fn left_out(view: &State, LinkMove { link: name, to, state, .. }: &LinkMove) -> String {
    match view.links.get(name).filter(|_| *state == MoveState::Moving) {
        None => format!("link {name} would not move"),
        Some(link) if link.abortable().is_ok() => format!("link {name} would open {} to producers again", link.primary),
        Some(_) => format!("link {name} is already opening {to}, and would complete that"),
    }
}
