//! `/v1/sites/NAME:switchover`, `:failover`, `:apply`: moves the producers of all links of a site.
//!
//! A request only commits the operation. The state machine starts its links, stage by stage.

use std::collections::BTreeMap;

use actix_web::HttpRequest;
use actix_web::http::StatusCode;
use actix_web::web::{Data, Path, Payload};
use causeway_api::change::ChangeQuery;
use causeway_api::site::{MoveSiteQuery, SitePlan, SitePreview, SiteView};
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::operation::OperationKind;
use causeway_core::site::{Site, SiteCommand, SiteRequest};
use causeway_core::state::State;
use causeway_dr::moves::plan::switchover::USUAL_ROUTE_SECONDS;
use causeway_dr::sites::preview::{self, LinkPlans};
use causeway_replication::clock;

use super::{answer, find_to_operate, named_links, plans};
use crate::http::answer::{Answer, Error, RequestFault, json};
use crate::http::body::{read_json, read_query};
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::links::operations::expect_majority;
use crate::state::AppState;

/// Maximum time to wait for producers or for a stage, in seconds.
const MAXIMUM_SECONDS: u32 = 3_600;

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/sites/{name}:switchover", switchover, Permission::Operator)
            .if_match()
            .query::<MoveSiteQuery>()
            .answer::<SiteView>()
            .plan::<SitePreview>(),
        Route::post("/v1/sites/{name}:failover", failover, Permission::Operator)
            .if_match()
            .query::<MoveSiteQuery>()
            .answer::<SiteView>()
            .plan::<SitePreview>(),
        Route::post("/v1/sites/{name}:apply", apply, Permission::Operator)
            .if_match()
            .query::<ChangeQuery>()
            .body::<SitePlan>()
            .answer::<SiteView>()
            .plan::<SitePreview>(),
    ]
}

async fn switchover(app: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    move_site(&app, &who, (&request, &path), OperationKind::Switchover).await
}

async fn failover(app: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    move_site(&app, &who, (&request, &path), OperationKind::Failover).await
}

async fn move_site(
    app: &AppState,
    who: &Identity,
    (request, name): (&HttpRequest, &str),
    kind: OperationKind,
) -> Answer {
    let MoveSiteQuery {
        to,
        dry_run,
        save_plan,
        skip,
        route_seconds,
        deadline_seconds,
        stage_seconds,
        force,
        accept_skipped,
    } = read_query(request)?;
    let (chooses_wait, route_seconds) = (route_seconds.is_none(), route_seconds.unwrap_or(USUAL_ROUTE_SECONDS));
    let limits = [("route_seconds", route_seconds, 0), ("stage_seconds", stage_seconds, 1)].into_iter();
    let faults = limits.filter(|(_, seconds, least)| !(*least..=MAXIMUM_SECONDS).contains(seconds));
    let faults = faults.map(|(field, _, least)| {
        RequestFault::of(ErrorCode::InvalidRequest, field, format!("it is {least} to {MAXIMUM_SECONDS} seconds"))
    });
    let faults: Vec<RequestFault> = faults.collect();
    if !faults.is_empty() {
        return Err(Error::Invalid(faults));
    }
    let view = who.view(app.context.cluster.view());
    let site = find_to_operate(who, (&view, name), request)?;
    let plan = SitePlan {
        site: site.spec.name.clone(),
        version: site.version,
        kind,
        to,
        route_seconds,
        deadline_seconds,
        stage_seconds,
        force,
        accept_skipped: (accept_skipped > 0).then_some(accept_skipped),
        skip: named_links(site, "skip", &skip)?,
        links: plans::planned_links(&view, site, to),
        planned_by: who.user.clone(),
        planned_at: clock::now(),
    };
    let (preview, judged) = preview(app, who, (&view, site), plan, chooses_wait).await?;
    if save_plan && !dry_run {
        plans::save(app, who, &preview.plan).await?;
    }
    if save_plan || dry_run { Ok(json(&preview)) } else { begin(app, who, (preview, judged), false).await }
}

async fn apply(
    app: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    path: Path<String>,
    payload: Payload,
) -> Answer {
    let ChangeQuery { dry_run } = read_query(&request)?;
    let view = who.view(app.context.cluster.view());
    let site = find_to_operate(&who, (&view, &path), &request)?;
    let plan: SitePlan = read_json(&request, payload).await?;
    plans::expect_valid(&view, site, &plan)?;
    let (preview, judged) = preview(&app, &who, (&view, site), plan, false).await?;
    if dry_run { Ok(json(&preview)) } else { begin(&app, &who, (preview, judged), true).await }
}

async fn preview(
    app: &AppState,
    who: &Identity,
    (view, site): (&State, &Site),
    plan: SitePlan,
    chooses_wait: bool,
) -> Result<(SitePreview, LinkPlans), Error> {
    let (_permit, whole) = (app.probe_permit()?, app.context.cluster.view());
    Ok(preview::preview(&app.context.dr(), who.asker(&whole, view), site, plan, chooses_wait).await?)
}

/// Commits the operation, unless the preview has reasons against it.
async fn begin(app: &AppState, who: &Identity, found: (SitePreview, LinkPlans), is_saved: bool) -> Answer {
    let (SitePreview { plan, warnings, .. }, judged) = found;
    expect_majority(app, None)?;
    refuse_for(warnings)?;
    judged.prepare(&app.acting(who)).await?;
    let LinkPlans { links, stopped: unreachable, .. } = judged;
    let SitePlan { site, version, kind, to, route_seconds, stage_seconds, skip, planned_by, .. } = plan;
    let route_seconds = if kind == OperationKind::Switchover { route_seconds } else { 0 };
    let (user, planned_by) = (who.user.clone(), is_saved.then_some(planned_by));
    let planned: BTreeMap<_, _> =
        plan.links.into_iter().filter(|_| is_saved).map(|planned| (planned.link, planned.version)).collect();
    let begin = SiteCommand::Begin {
        site: site.clone(),
        version,
        request: SiteRequest { kind, to, route_seconds, stage_seconds, user, planned_by },
        planned,
        skipped: skip,
        unreachable,
        lost_seconds: links
            .into_iter()
            .filter(|_| kind == OperationKind::Failover)
            .filter_map(|(name, link)| Some((name, link.lost_seconds?)))
            .collect(),
    };
    app.change(who, Command::Site(begin).with_deadline(plan.deadline_seconds)).await?;
    tracing::info!(%site, %kind, ?to, "an operation of a site begins");
    answer(app, who, site.as_str(), StatusCode::OK)
}

/// Fails with all reasons, if there are any.
pub(super) fn refuse_for(reasons: Vec<String>) -> Result<(), Error> {
    let fault = |message| RequestFault::new(ErrorCode::CannotSwitch, message);
    if reasons.is_empty() { Ok(()) } else { Err(Error::Invalid(reasons.into_iter().map(fault).collect())) }
}
