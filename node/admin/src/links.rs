//! `/v1/links`: plans, creates, shows, changes, pauses, resumes and deletes links.

pub(crate) mod buses;
pub mod divergence;
pub mod drift;
pub mod drills;
pub mod exposure;
pub(crate) mod failover;
pub(crate) mod failover_rule;
pub mod groups;
mod majority;
pub mod metrics;
pub(crate) mod monitor;
mod names;
pub(crate) mod objective;
pub mod operations;
mod primary;
pub(crate) mod readiness;
pub(crate) mod rights;
pub(crate) mod settings_sync;
pub(crate) mod topic_rights;

use std::collections::{BTreeMap, BTreeSet};

use actix_web::http::StatusCode;
use actix_web::web::{Data, Path, Payload};
use actix_web::{HttpRequest, web};
use causeway_api::change::{ChangePlan, ChangeQuery, ListQuery};
use causeway_api::link::{CreateLink, DeleteLinkQuery, LinkFigures, LinkPlan, LinkView, PlannedTopic};
use causeway_api::status::ConditionView;
use causeway_core::command::Command;
use causeway_core::ids::Timestamp;
use causeway_core::link::{Direction, Link, LinkSpec, Selection};
use causeway_core::name::Name;
use causeway_core::node::MemberRole;
use causeway_core::outcome::Refusal;
use causeway_core::run_state::{Condition, RunState};
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use causeway_runtime::links::board::Findings;
use causeway_runtime::links::topics::{look, refused_types, ways};
use causeway_runtime::status::survey::{StreamSurvey, severity, survey};
use serde_json::json;

use crate::difference::differences;
use crate::http::answer::{Answer, Error, check_version, json, required_version, versioned};
use crate::http::body::{read_json, read_query};
use crate::http::identity::Identity;
use crate::http::{paging, routing};
use crate::instances::probe::counted;
use crate::links::topic_rights::with_origin;
use crate::state::{AdminContext, AppState};
use crate::streams::status;
use crate::streams::verification::write_down;
use crate::validate;

/// Maximum length of a changed value in a plan, in characters.
const MOST_CHARACTERS: usize = 200;

pub(crate) fn routes(config: &mut web::ServiceConfig) {
    let one = "/v1/links/{name:[^/:]+}";
    config
        .service(routing::resource("/v1/links").route(web::get().to(list)).route(web::post().to(create)))
        .service(routing::resource(&format!("{one}:pause")).route(web::post().to(pause)))
        .service(routing::resource(&format!("{one}:resume")).route(web::post().to(resume)))
        .service(routing::resource(&format!("{one}:verified")).route(web::post().to(note_verification)))
        .service(
            routing::resource(one)
                .route(web::get().to(show))
                .route(web::put().to(change))
                .route(web::delete().to(delete)),
        );
}

async fn list(site: Data<AppState>, who: Identity, request: HttpRequest) -> Answer {
    let query: ListQuery = read_query(&request)?;
    let view = who.view(site.context.cluster.view());
    let streams = surveys(&site.context, &view);
    let shown = |link: &Link| {
        let own = streams.get(&link.spec.name).map_or(&[][..], Vec::as_slice);
        shown_with(&site.context, &view, link, own)
    };
    Ok(json(&paging::page_of(view.links.iter(), &query, shown)?))
}

async fn show(site: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    answer(&site, &who, &path, StatusCode::OK)
}

/// Response with the current state of a link.
pub(crate) fn answer(site: &AppState, who: &Identity, name: &str, status: StatusCode) -> Answer {
    let view = who.view(site.context.cluster.view());
    let link = find(&view, name)?;
    Ok(versioned(status, link.version, &shown(&site.context, &view, link)))
}

async fn create(site: Data<AppState>, who: Identity, request: HttpRequest, payload: Payload) -> Answer {
    let query: ChangeQuery = read_query(&request)?;
    let body: CreateLink = read_json(&request, payload).await?;
    if let Ok(name) = Name::new(&body.name) {
        who.expect_included(&name)?;
    }
    let whole = site.context.cluster.view();
    let spec = validate::link(&body, &whole, clock::now()).map_err(Error::Invalid)?;
    who.expect_link(&whole, &spec)?;
    settings_sync::expect_allowed(&who, None, &spec)?;
    if whole.links.contains_key(&spec.name) {
        return Err(Error::Refused(Refusal::LinkExists(spec.name)));
    }
    if query.dry_run {
        let _permit = site.probe_permit()?;
        return Ok(json(&plan(&site.context, &who, &whole, &spec).await?));
    }
    put(&site, &who, with_origin(&who, None, spec), None, StatusCode::CREATED).await
}

async fn change(
    site: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    path: Path<String>,
    payload: Payload,
) -> Answer {
    let query: ChangeQuery = read_query(&request)?;
    let mut body: CreateLink = read_json(&request, payload).await?;
    let view = who.view(site.context.cluster.view());
    let link = find(&view, &path)?;
    // A client that does not know of these settings must not remove them.
    body.dead_letters = body.dead_letters.or_else(|| CreateLink::from(&link.spec).dead_letters);
    body.objective = body.objective.or_else(|| CreateLink::from(&link.spec).objective);
    body.failover_rule = body.failover_rule.or_else(|| CreateLink::from(&link.spec).failover_rule);
    body.rate_limit = body.rate_limit.or_else(|| CreateLink::from(&link.spec).rate_limit);
    body.sync_settings = body.sync_settings.or(Some(link.spec.sync_settings));
    let spec = validate::link(&body, &view, clock::now()).map_err(Error::Invalid)?;
    if spec.name != link.spec.name || !link.spec.can_change_to(&spec) {
        return Err(Error::Refused(Refusal::LinkFixedAtCreation(link.spec.name.clone())));
    }
    who.expect_link(&view, &spec)?;
    settings_sync::expect_allowed(&who, Some(&link.spec), &spec)?;
    check_version(&request, link.version)?;
    let expected = required_version(&request)?;
    if query.dry_run {
        return Ok(json(&ChangePlan { dry_run: true, effects: effects(&view, link, &spec) }));
    }
    put(&site, &who, with_origin(&who, Some(&link.spec), spec), Some(expected), StatusCode::OK).await
}

async fn put(site: &AppState, who: &Identity, spec: LinkSpec, expected: Option<u64>, status: StatusCode) -> Answer {
    let name = spec.name.clone();
    let done = site.change(who, Command::put_link(spec, expected)).await;
    done.map_err(|error| who.reported(error))?;
    tracing::info!(link = %name, new = expected.is_none(), "a link was created or changed");
    answer(site, who, name.as_str(), status)
}

/// Changed settings, and streams that would stop or continue.
fn effects(view: &State, link: &Link, wanted: &LinkSpec) -> Vec<String> {
    let changes = differences(&json!(CreateLink::from(&link.spec)), &json!(CreateLink::from(wanted)), MOST_CHARACTERS);
    let mut effects: Vec<String> = changes.iter().map(ToString::to_string).collect();
    for stream in view.streams_of_link(&link.spec.name) {
        match (link.spec.selects_stream(stream), wanted.selects_stream(stream)) {
            (true, false) => effects.push(format!("stream {} would stop and keep its place", stream.spec.name)),
            (false, true) => effects.push(format!("stream {} would go on where it stopped", stream.spec.name)),
            _ => {}
        }
    }
    if effects.is_empty() {
        effects.push("none: the link is like that already".to_owned());
    }
    effects
}

async fn plan(context: &AdminContext, who: &Identity, view: &State, spec: &LinkSpec) -> Result<LinkPlan, Error> {
    let mut plan = LinkPlan {
        link: CreateLink::from(spec),
        would_follow: Vec::new(),
        left_out: BTreeMap::new(),
        warnings: Vec::new(),
    };
    let link = Link::new(Default::default(), spec.clone(), 0, Timestamp(0));
    let mut ends = BTreeSet::new();
    for way in ways(spec) {
        let topics = look(&context.instances, view, spec, way).await;
        let topics = topics.map_err(|RequestError { code, why }| Error::Node { code, message: why })?;
        plan.left_out.extend(topics.unfit);
        let refused = refused_types(&context.instances, way.0, &topics.selected).await;
        let refused = refused.map_err(|RequestError { code, why }| Error::Node { code, message: why })?;
        let warning =
            |(topic, why): (String, String)| format!("topic {topic} of {} cannot be copied: exclude it ({why})", way.0);
        plan.warnings.extend(refused.into_iter().map(warning));
        for found in topics.selected.into_iter().chain(topics.delayed) {
            ends.extend([found.source.clone(), found.target.clone()]);
            let name = link.stream_name(&found, |name| view.streams.contains_key(name));
            match view.duplicate_of(&link.stream(name, &found)) {
                Some(twin) => {
                    let refusal = who.reported(Error::Refused(Refusal::DuplicateStream(twin.clone())));
                    plan.left_out.insert(found.topic, refusal.answer().error.message);
                }
                None => plan.would_follow.push(PlannedTopic {
                    source: way.0.clone(),
                    topic: found.topic,
                    target_topic: found.target.topic,
                }),
            }
        }
    }
    let lost: &[&Name] = match spec.direction {
        Direction::OneWay => &[&spec.source],
        Direction::TwoWay => &[&spec.source, &spec.target],
    };
    plan.warnings.extend(lost.iter().find_map(|instance| undecidable_without(view, instance)));
    // Users who are limited to topics must not learn of other groups.
    let groups = if who.is_limited_to_topics() { Selection::default() } else { spec.groups.clone() };
    let link = Link { spec: LinkSpec { groups, ..link.spec }, ..link };
    plan.warnings.extend(rights::warnings(context, view, &link, &ends).await);
    Ok(plan)
}

/// Reason why the cluster would lose its majority together with the region of an instance. None if it would not.
pub(crate) fn undecidable_without(view: &State, instance: &Name) -> Option<String> {
    let region = &view.instances.get(instance)?.spec.region;
    let voters = || view.nodes.values().filter(|node| node.role == MemberRole::Voter);
    let (all, lost) = (voters().count(), voters().filter(|node| node.region == *region).count());
    let is_majority_left = all.saturating_sub(lost) > all / 2;
    (!is_majority_left).then(|| {
        let all = counted(all, "voter");
        format!("region {region}, where {instance} is, has {lost} of {all}: without it nothing can be decided")
    })
}

async fn pause(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    set_desired(&site, &who, &request, &path, DesiredState::Paused).await
}

async fn resume(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    set_desired(&site, &who, &request, &path, DesiredState::Running).await
}

async fn set_desired(
    site: &AppState,
    who: &Identity,
    request: &HttpRequest,
    name: &str,
    desired: DesiredState,
) -> Answer {
    let query: ChangeQuery = read_query(request)?;
    let view = who.view(site.context.cluster.view());
    let link = find(&view, name)?;
    check_version(request, link.version)?;
    let name = link.spec.name.clone();
    let (command, verb) = match desired {
        DesiredState::Paused => (Command::PauseLink { name: name.clone() }, "stop after the sends in flight"),
        _ => (Command::ResumeLink { name: name.clone() }, "go on behind what is at the target already"),
    };
    if query.dry_run {
        let selected = view.streams_of_link(&name).filter(|stream| link.spec.selects_stream(stream));
        let others = selected.filter(|stream| stream.desired != desired).count();
        let effects = vec![format!("{} of link {name} would {verb}", counted(others, "stream"))];
        return Ok(json(&ChangePlan { dry_run: true, effects }));
    }
    site.change(who, command).await?;
    tracing::info!(link = %name, ?desired, "a link was paused or resumed");
    answer(site, who, name.as_str(), StatusCode::OK)
}

async fn delete(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let DeleteLinkQuery { dry_run, keep_streams } = read_query(&request)?;
    let view = who.view(site.context.cluster.view());
    let link = find(&view, &path)?;
    check_version(&request, link.version)?;
    let name = link.spec.name.clone();
    site.context.cluster.view().expect_no_site(&name, None).map_err(Refusal::from)?;
    let streams = counted(view.streams_of_link(&name).count(), "stream");
    if !dry_run {
        site.change(&who, Command::DeleteLink { name: name.clone(), keep_streams }).await?;
        tracing::info!(link = %name, keep_streams, "a link was removed");
    }
    let would = if dry_run { "would be" } else { "is" };
    let streams = match keep_streams {
        true => format!("{streams} of it kept, each by itself from then on"),
        false => format!(
            "{streams} of it removed as well, and replicated offsets forgotten: a new link would copy every topic anew"
        ),
    };
    let kept = "topics, and what was copied, stay as they are at both instances".to_owned();
    let mut effects = vec![format!("link {name} {would} removed"), streams, kept];
    effects.extend(link.fences.iter().map(|(instance, users)| {
        let users = users.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        format!("access control of {instance} goes on keeping {users} from sending: see mqadmin listAcl")
    }));
    Ok(json(&ChangePlan { dry_run, effects }))
}

async fn note_verification(
    site: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    path: Path<String>,
    payload: Payload,
) -> Answer {
    let name = find(&who.view(site.context.cluster.view()), &path)?.spec.name.clone();
    write_down(&site, &who, ("link.verify", &name), (&request, payload)).await
}

pub(crate) fn find<'a>(view: &'a State, name: &str) -> Result<&'a Link, Error> {
    let missing = || Error::NoSuchPath(format!("link with the name {name:?}"));
    let name = Name::new(name).map_err(|_| missing())?;
    view.links.get(&name).ok_or(Error::Refused(Refusal::NoSuchLink(name)))
}

fn shown(context: &AdminContext, view: &State, link: &Link) -> LinkView {
    let streams = surveys(context, view).remove(&link.spec.name).unwrap_or_default();
    shown_with(context, view, link, &streams)
}

/// Results of the last search for topics. Does not name streams that the view lacks.
pub(crate) fn findings(context: &AdminContext, view: &State, link: &Link) -> Findings {
    let mut findings = context.links.findings(link.id);
    for why in findings.left_out.values_mut() {
        if let Some(unnamed) = without_unseen_stream(view, why) {
            *why = unnamed;
        }
    }
    findings
}

/// Replaces the stream that a refusal begins with, if the view lacks it.
fn without_unseen_stream(view: &State, why: &str) -> Option<String> {
    let (name, rest) = why.strip_prefix("stream ")?.split_once(' ')?;
    let is_seen = view.streams.contains_key(&Name::long(name).ok()?);
    (!is_seen).then(|| format!("another stream {rest}"))
}

pub(crate) fn shown_with(context: &AdminContext, view: &State, link: &Link, streams: &[StreamSurvey<'_>]) -> LinkView {
    let findings = findings(context, view, link);
    let condition = condition(link, findings.failure.as_ref(), streams);
    let worst = worst(link, streams);
    let (slow, retry_at) = worst.map_or((false, None), |worst| (worst.is_slow(), worst.retry_at()));
    let condition = ConditionView { slow, retry_at, ..condition.into() };
    let shown = LinkView::new(link, condition, figures(context, link, streams, clock::now()));
    let differences = context.links.drift(link.id).map(|drift| drift.len());
    let rate_limit_now = shown.rate_limit.is_some().then(|| link.rate_limit().at(clock::now()));
    LinkView { left_out: findings.left_out, gone: findings.gone, differences, rate_limit_now, ..shown }
}

/// The worst state of the streams that should run. A failed search for topics is added to the reason.
fn condition(link: &Link, failure: Option<&RequestError>, streams: &[StreamSurvey<'_>]) -> Condition {
    let plain = |state, why: Option<String>| Condition { state, since: link.changed_at, why, code: None };
    if link.desired == DesiredState::Paused {
        return plain(RunState::Paused, None);
    }
    let worst = worst(link, streams);
    let blocked =
        failure.map(|RequestError { code, why }| (Some(*code), format!("this node cannot look for topics: {why}")));
    match (worst, blocked) {
        (None, Some((code, why))) => Condition { code, ..plain(RunState::Blocked, Some(why)) },
        (None, None) if streams.is_empty() => plain(RunState::Ready, Some("no topic was found yet".to_owned())),
        (None, None) => plain(RunState::Paused, Some("all of its streams are paused".to_owned())),
        (Some(worst), blocked) => {
            let named = worst.condition.why.as_ref().map(|why| format!("{}: {why}", worst.committed.spec.name));
            let whys: Vec<String> = named.into_iter().chain(blocked.map(|(_, why)| why)).collect();
            Condition { why: (!whys.is_empty()).then(|| whys.join("; ")), ..worst.condition.clone() }
        }
    }
}

/// The running stream in the worst state; none if the link is paused.
fn worst<'a>(link: &Link, streams: &'a [StreamSurvey<'a>]) -> Option<&'a StreamSurvey<'a>> {
    let active = streams.iter().filter(|stream| stream.committed.desired == DesiredState::Running);
    active.filter(|_| link.desired != DesiredState::Paused).max_by_key(|stream| severity(stream.condition.state))
}

/// Status of the streams of all links. Reading it at once avoids copying all metrics for every link.
pub(crate) fn surveys<'a>(context: &AdminContext, view: &'a State) -> BTreeMap<Name, Vec<StreamSurvey<'a>>> {
    by_link(survey(view, &context.board))
}

/// Groups streams by their link.
pub(crate) fn by_link(streams: Vec<StreamSurvey<'_>>) -> BTreeMap<Name, Vec<StreamSurvey<'_>>> {
    let mut by_link: BTreeMap<Name, Vec<StreamSurvey<'_>>> = BTreeMap::new();
    for stream in streams {
        if let Some(member) = &stream.committed.link {
            by_link.entry(member.link.clone()).or_default().push(stream);
        }
    }
    by_link
}

/// Summarises the metrics of a link. Lag and RPO cover only streams from the primary: copies to the instance that
/// accepts producers can be late, but no data is at risk.
pub(crate) fn figures(
    context: &AdminContext,
    link: &Link,
    streams: &[StreamSurvey<'_>],
    now: Timestamp,
) -> LinkFigures {
    let mut figures = LinkFigures { streams: streams.len(), ..LinkFigures::default() };
    for stream in streams {
        let count = figures.stream_states.entry(stream.condition.state).or_default();
        *count = usize::saturating_add(*count, 1);
        figures.partitions = figures.partitions.saturating_add(stream.partitions.len());
    }
    let active = streams.iter().filter(|stream| stream.committed.desired == DesiredState::Running);
    let protects = |stream: &&StreamSurvey<'_>| {
        link.spec.direction == Direction::TwoWay || stream.committed.spec.source.instance == link.primary
    };
    let active: Vec<_> = active.filter(protects).map(|stream| status::figures(context, stream, now)).collect();
    if !active.is_empty() {
        let mut lags = active.iter().map(|figures| figures.lag_messages);
        figures.lag_messages = lags.try_fold(0_u64, |sum, lag| Some(sum.saturating_add(lag?)));
        figures.rpo_seconds = status::worst_rpo(active.iter());
        figures.copied_messages_per_second = status::total_rate(active.iter());
    }
    figures
}

#[cfg(test)]
#[path = "links/tests.rs"]
mod tests;
