//! `/v1/sites/NAME:switchover`, `:failover`, `:apply`: moves the producers of all links of a site.
//!
//! A request only commits the operation. The state machine starts its links, stage by stage.

use std::collections::{BTreeMap, BTreeSet};

use actix_web::http::StatusCode;
use actix_web::web::{Data, Path, Payload};
use actix_web::{HttpRequest, web};
use causeway_api::change::ChangeQuery;
use causeway_api::site::{LinkPreview, MoveSiteQuery, SitePlan, SitePreview};
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::operation::OperationKind;
use causeway_core::site::{MoveState, Site, SiteCommand, SiteRequest};
use causeway_core::state::State;
use causeway_dr::context::Asker;
use causeway_dr::moves::deadline;
use causeway_dr::plan::switchover::{USUAL_ROUTE_SECONDS, handed_over, waits_because};
use causeway_dr::readiness::buses;
use causeway_dr::sites::preview::{Findings, topics};
use causeway_dr::text::counted;
use causeway_replication::clock;

use super::{ONE, answer, find_to_operate, links_of, named_links, plans};
use crate::http::answer::{Answer, Error, RequestFault, json};
use crate::http::body::{read_json, read_query};
use crate::http::identity::Identity;
use crate::http::routing;
use crate::state::AppState;

/// Maximum time to wait for producers or for a stage, in seconds.
const MAXIMUM_SECONDS: u32 = 3_600;

pub(super) fn routes(config: &mut web::ServiceConfig) {
    config
        .service(routing::resource(&format!("{ONE}:switchover")).route(web::post().to(switchover)))
        .service(routing::resource(&format!("{ONE}:failover")).route(web::post().to(failover)))
        .service(routing::resource(&format!("{ONE}:apply")).route(web::post().to(apply)));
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
    let MoveSiteQuery { to, dry_run, save_plan, skip, route_seconds, deadline_seconds, stage_seconds, force } =
        read_query(request)?;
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
        skip: named_links(site, "skip", &skip)?,
        links: plans::planned_links(&view, site, to),
        planned_by: who.user.clone(),
        planned_at: clock::now(),
    };
    let (preview, findings) = preview(app, who, (&view, site), plan, chooses_wait).await?;
    if save_plan && !dry_run {
        plans::save(app, who, &preview.plan).await?;
    }
    if save_plan || dry_run { Ok(json(&preview)) } else { begin(app, who, (preview, findings), false).await }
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
    let (preview, findings) = preview(&app, &who, (&view, site), plan, false).await?;
    if dry_run { Ok(json(&preview)) } else { begin(&app, &who, (preview, findings), true).await }
}

/// Examines all links that a plan does not skip. With `chooses_wait`, it waits only if a client needs that.
async fn preview(
    app: &AppState,
    who: &Identity,
    (view, site): (&State, &Site),
    mut plan: SitePlan,
    chooses_wait: bool,
) -> Result<(SitePreview, Findings), Error> {
    let included = links_of(view, site).filter(|(_, link)| !plan.skip.contains(&link.spec.name));
    let moves: Vec<_> = included.map(|(_, link)| (link, site.spec.instance(link, plan.to))).collect();
    let _permit = app.probe_permit()?;
    let whole = app.context.cluster.view();
    let findings =
        Findings::of(&app.context.dr(), Asker::now(&whole, view, who.sees_everything()), plan.kind, &moves).await;
    let chooses_wait = chooses_wait && plan.kind == OperationKind::Switchover;
    if chooses_wait && findings.reason_to_wait.is_none() {
        plan.route_seconds = 0;
    }
    let links = links_of(view, site).map(|(_, link)| {
        findings.links.get(&link.spec.name).cloned().unwrap_or_else(|| LinkPreview {
            link: link.spec.name.clone(),
            topics: topics(view, link),
            state: MoveState::Skipped,
            why: None,
            lost_seconds: None,
        })
    });
    let links: Vec<LinkPreview> = links.collect();
    let moves_any = links.iter().any(|link| link.state == MoveState::Moved);
    let mut warnings: Vec<String> = Vec::new();
    if plan.kind == OperationKind::Switchover {
        warnings.extend(view.expect_idle_site(&plan.site).err().map(|refusal| refusal.to_string()));
    }
    // In an emergency, one link must not keep the others from moving.
    if plan.kind == OperationKind::Switchover || !moves_any {
        warnings.extend(findings.blocked());
    }
    warnings.extend(findings.alive().filter(|_| !plan.force));
    if warnings.is_empty() && !moves_any {
        warnings.push(format!("no link of site {} has to move", plan.site));
    }
    let mut effects = if moves_any { effects(site, &plan, &links, &findings) } else { Vec::new() };
    if plan.kind == OperationKind::Switchover {
        let links = moves.iter().map(|(link, _)| *link);
        plan.deadline_seconds = deadline::choose(view, links, plan.route_seconds, plan.deadline_seconds)?;
        effects.extend(plan.deadline_seconds.filter(|_| moves_any).map(deadline::effect));
    }
    effects.extend(findings.reason_to_wait.clone().map(|why| if chooses_wait { waits_because(&why) } else { why }));
    effects.extend(findings.warnings.iter().cloned());
    // Links between the same instances have the same warnings.
    let staying = moves.iter().flat_map(|(link, _)| buses::warnings(view, link, who.sees_everything()));
    effects.extend(staying.filter(|_| moves_any).collect::<BTreeSet<_>>());
    Ok((SitePreview { plan, links, warnings, effects }, findings))
}

fn effects(site: &Site, plan: &SitePlan, links: &[LinkPreview], findings: &Findings) -> Vec<String> {
    let moving = || links.iter().filter(|link| link.state == MoveState::Moved);
    let topics = counted(moving().map(|link| link.topics).sum::<usize>(), "topic");
    let mut effects = vec![format!("{} with {topics} would move, stage by stage", counted(moving().count(), "link"))];
    if plan.kind == OperationKind::Switchover {
        let seconds = plan.route_seconds;
        if seconds == 0 && findings.reason_to_wait.is_none() {
            effects.push(handed_over());
            return effects;
        }
        effects.push(format!("each link would wait {seconds} s for producers, and until everything is copied"));
        effects.push("until then its producers cannot send; later stages keep running".to_owned());
        return effects;
    }
    let lost = moving().try_fold(0, |most, link| Some(link.lost_seconds?.max(most)));
    effects.push(match lost {
        Some(seconds) => format!("messages of the last {seconds} s would be lost, or come back with their instance"),
        None => "how much would be lost is not known".to_owned(),
    });
    effects.push(format!("a stage would hold up the next one for at most {} s", plan.stage_seconds));
    effects.extend(site.current().map(|_| "this would replace the operation that is in progress".to_owned()));
    effects
}

/// Commits the operation, unless the preview has reasons against it.
async fn begin(app: &AppState, who: &Identity, found: (SitePreview, Findings), is_saved: bool) -> Answer {
    let (SitePreview { plan, warnings, .. }, findings) = found;
    refuse_for(warnings)?;
    findings.prepare(&app.acting(who), &app.context.cluster.view()).await?;
    let Findings { links, unreachable, .. } = findings;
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
    let fault = |message| RequestFault { code: ErrorCode::CannotSwitch, field: None, message };
    if reasons.is_empty() { Ok(()) } else { Err(Error::Invalid(reasons.into_iter().map(fault).collect())) }
}
