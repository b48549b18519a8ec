//! `/v1/links`: plans, creates, shows, changes, pauses, resumes and deletes links.

pub(crate) mod defaults;
pub mod divergence;
pub mod drift;
pub mod drills;
pub mod exposure;
pub mod groups;
pub mod operations;
mod own_offsets;
pub(crate) mod readiness;
mod recovery;
pub(crate) mod rights;
pub(crate) mod settings_sync;
mod topic_move;
pub(crate) mod topic_rights;

use std::collections::{BTreeMap, BTreeSet};

use actix_web::HttpRequest;
use actix_web::http::StatusCode;
use actix_web::web::{Data, Path, Payload};
use causeway_api::List;
use causeway_api::change::{ChangePlan, ChangeQuery, ListQuery};
use causeway_api::link::{CreateLink, DeleteLinkQuery, LinkPlan, LinkView, PlannedTopic};
use causeway_api::verification::VerificationNote;
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::link::{Direction, Link, LinkSpec, Protection, Selection};
use causeway_core::name::Name;
use causeway_core::outcome::Refusal;
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_dr::judge::cluster::undecidable_without;
use causeway_dr::migration::finish::warnings;
use causeway_dr::summary::{shown, shown_with, surveys};
use causeway_dr::text::{counted, named};
use causeway_dr::topics::size::expect_within_limits;
use causeway_dr::topics::{look, refused_types, ways};
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use serde_json::json;

use crate::difference::differences;
use crate::given_up;
use crate::http::answer::{Answer, Error, check_version, json, required_version, versioned};
use crate::http::body::{read_json, read_query};
use crate::http::identity::Identity;
use crate::http::paging;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::instances::{hosted, releases};
use crate::links::topic_rights::with_origin;
use crate::state::{AdminContext, AppState};
use crate::streams::held_copies;
use crate::streams::verification::write_down;
use crate::validate;

/// Maximum length of a changed value in a plan, in characters.
const MOST_CHARACTERS: usize = 200;

pub(crate) fn routes() -> Vec<Route> {
    let mut routes = vec![
        Route::get("/v1/links", list, Permission::Viewer).query::<ListQuery>().answer::<List<LinkView>>(),
        Route::post("/v1/links", create, Permission::Operator)
            .query::<ChangeQuery>()
            .body::<CreateLink>()
            .created::<LinkView>()
            .plan::<LinkPlan>(),
        Route::get("/v1/links/{name}", show, Permission::Viewer).answer::<LinkView>(),
        Route::put("/v1/links/{name}", change, Permission::Operator)
            .query::<ChangeQuery>()
            .body::<CreateLink>()
            .answer::<LinkView>()
            .plan::<ChangePlan>(),
        Route::delete("/v1/links/{name}", delete, Permission::Operator)
            .query::<DeleteLinkQuery>()
            .answer::<ChangePlan>(),
        Route::post("/v1/links/{name}:pause", pause, Permission::Operator)
            .if_match()
            .query::<ChangeQuery>()
            .answer::<LinkView>()
            .plan::<ChangePlan>(),
        Route::post("/v1/links/{name}:resume", resume, Permission::Operator)
            .if_match()
            .query::<ChangeQuery>()
            .answer::<LinkView>()
            .plan::<ChangePlan>(),
        Route::post("/v1/links/{name}:verified", note_verification, Permission::Operator)
            .body::<VerificationNote>()
            .answer::<ChangePlan>(),
    ];
    routes.extend(recovery::routes());
    routes.extend(own_offsets::routes());
    routes.extend(topic_move::routes());
    routes
}

async fn list(site: Data<AppState>, who: Identity, request: HttpRequest) -> Answer {
    let query: ListQuery = read_query(&request)?;
    let view = who.view(site.context.cluster.view());
    let streams = surveys(who.audience(), &site.context.dr(), &view);
    let shown = |link: &Link| {
        let own = streams.get(&link.spec.name).map_or(&[][..], Vec::as_slice);
        shown_with(&site.context.dr(), &view, link, own)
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
    Ok(versioned(status, link.version, &shown(who.audience(), &site.context.dr(), &view, link)))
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
    who.expect_link_events(&whole, None, &spec)?;
    let spec = with_origin(&who, &whole, None, spec);
    settings_sync::expect_allowed(&who, None, &spec)?;
    if whole.links.contains_key(&spec.name) {
        return Err(Error::Refused(Refusal::LinkExists(spec.name)));
    }
    hosted::expect_listing(&site.context.instances, &spec).await?;
    expect_size(&site, &whole, &spec).await?;
    recovery::expect_shape(&site, &spec).await?;
    if query.dry_run {
        site.dry_run(&who, Command::put_link(spec.clone(), None))?;
        let _permit = site.probe_permit()?;
        return Ok(json(&plan(&site.context, &who, &whole, &spec).await?));
    }
    put(&site, &who, spec, None, StatusCode::CREATED).await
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
    if [&body.source, &body.target] == link.declared().map(Name::as_str) {
        [body.source, body.target] = link.ends().map(Name::to_string);
    }
    let before = CreateLink::from(&link.spec);
    let named = std::mem::replace(&mut body.primary, before.primary);
    if named.is_some_and(|named| named != link.primary.as_str()) {
        let message = "only a switchover or failover changes the primary of a link";
        return Err(Error::field(ErrorCode::InvalidRequest, "primary", message));
    }
    // A client that does not know of these settings must not remove them.
    let stays = |what| !body.defaults.contains(&what);
    body.dead_letters = body.dead_letters.or(before.dead_letters.filter(|_| stays(Protection::DeadLetters)));
    body.sync_settings = body.sync_settings.or(before.sync_settings.filter(|_| stays(Protection::SyncSettings)));
    body.objective = body.objective.or(before.objective);
    body.failover_rule = body.failover_rule.or(before.failover_rule);
    body.rate_limit = body.rate_limit.or(before.rate_limit);
    let spec = validate::link(&body, &view, clock::now()).map_err(Error::Invalid)?;
    if spec.name != link.spec.name || !link.spec.can_change_to(&spec) {
        return Err(Error::Refused(Refusal::LinkFixedAtCreation(link.spec.name.clone())));
    }
    who.expect_link(&view, &spec)?;
    who.expect_link_events(&site.context.cluster.view(), Some(&link.spec), &spec)?;
    settings_sync::expect_allowed(&who, Some(&link.spec), &spec)?;
    check_version(&request, link.version)?;
    let expected = required_version(&request)?;
    if spec.topics != link.spec.topics {
        expect_size(&site, &view, &spec).await?;
        recovery::expect_shape(&site, &spec).await?;
    }
    let spec = with_origin(&who, &view, Some(&link.spec), spec);
    if query.dry_run {
        let command = Command::put_link(spec.clone(), Some(expected));
        site.dry_run(&who, command.clone())?;
        let mut effects = effects(&view, link, &spec);
        effects.extend(given_up::warnings(&site, &command).await);
        return Ok(json(&ChangePlan { dry_run: true, effects }));
    }
    put(&site, &who, spec, Some(expected), StatusCode::OK).await
}

async fn expect_size(site: &AppState, view: &State, spec: &LinkSpec) -> Result<(), Error> {
    let counted = expect_within_limits(&site.context.instances, view, spec).await;
    counted.map_err(|RequestError { code, why }| Error::Node { code, message: why })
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
    effects.extend(defaults::changes(&link.spec, wanted));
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
        warnings: Vec::from_iter(recovery::warnings(view, spec)),
    };
    let link = recovery::planned(view, spec);
    let mut ends = BTreeSet::new();
    for way in ways(spec) {
        let topics = look(&context.instances, view, spec, way).await;
        let mut topics = topics.map_err(|RequestError { code, why }| Error::Node { code, message: why })?;
        plan.warnings.extend(defaults::admit(context, who, view, (&link, way), &mut topics).await);
        plan.left_out.extend(topics.unfit);
        let refused = refused_types(&context.instances, way.0, &topics.selected).await;
        let refused = refused.map_err(|RequestError { code, why }| Error::Node { code, message: why })?;
        let warning =
            |(topic, why): (String, String)| format!("topic {topic} of {} cannot be copied: exclude it ({why})", way.0);
        plan.warnings.extend(refused.into_iter().map(warning));
        if !link.extensions.compares_topics && !link.extensions.is_spare {
            plan.warnings.extend(held_copies::of_link(context, spec, &topics.selected).await);
        }
        for found in topics.selected.into_iter().chain(topics.delayed) {
            ends.extend([found.source.clone(), found.target.clone()]);
            let name = link.stream_name(&found, |name| view.streams.contains_key(name));
            let refusal = match view.adoptable(&link, &found) {
                Ok(None) => view.duplicate_of(&link.stream(name, &found)).cloned().map(Refusal::DuplicateStream),
                adoptable => adoptable.err(),
            };
            match refusal {
                Some(refusal) => {
                    let refusal = who.reported(Error::Refused(refusal));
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
        Direction::OneWay => &[spec.first_primary()],
        Direction::TwoWay => &[&spec.source, &spec.target],
    };
    plan.warnings.extend(lost.iter().find_map(|instance| undecidable_without(view, instance)));
    plan.warnings.extend(releases::of_link(&context.instances, spec).await);
    // Users who are limited to topics must not learn of other groups.
    let groups = if who.is_limited_to_topics() { Selection::default() } else { spec.groups.clone() };
    let link = Link { spec: LinkSpec { groups, ..link.spec }, ..link };
    plan.warnings.extend(hosted::creations(&context.instances, &link, &plan.would_follow).await);
    plan.warnings.extend(rights::warnings(context, view, &link, &ends).await);
    Ok(plan)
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
    site.context.cluster.view().expect_deletable(&name, keep_streams)?;
    let (uncompared, streams): (Vec<_>, Vec<_>) =
        view.streams_of_link(&name).partition(|stream| keep_streams && stream.comparing_since().is_some());
    let streams = counted(streams.len(), "stream");
    // A deletion never fails for lack of a permit.
    let warnings = match site.probe_permit() {
        Ok(_permit) => warnings(&site.context.dr(), link, who.sees_everything()).await,
        Err(_) => vec!["warning: the node is too busy to check what remains at the instances".to_owned()],
    };
    let command = Command::DeleteLink { name: name.clone(), keep_streams };
    if dry_run {
        site.dry_run(&who, command.clone())?;
    }
    let given_up = given_up::warnings(&site, &command).await;
    if !dry_run {
        // The link may have changed during the check.
        check_version(&request, find(&who.view(site.context.cluster.view()), &path)?.version)?;
        site.change(&who, command).await?;
        tracing::info!(link = %name, keep_streams, "a link was removed");
    }
    let would = if dry_run { "would be" } else { "is" };
    let streams = match keep_streams {
        true => format!("{streams} of it kept, each by itself from then on"),
        false => format!(
            "{streams} of it removed as well, and replicated offsets forgotten: a new link would have to read \
             every topic"
        ),
    };
    let kept = "topics, and what was copied, stay as they are at both instances".to_owned();
    let mut effects = vec![format!("link {name} {would} removed"), streams, kept];
    if !uncompared.is_empty() {
        let names = named(uncompared.iter().map(|stream| &stream.spec.name));
        effects.push(format!(
            "these streams cannot be kept, because their topics were excluded before a comparison: {names}"
        ));
    }
    effects.extend(link.fences.iter().map(|(instance, users)| {
        let users = users.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        format!("access control of {instance} goes on keeping {users} from sending: see mqadmin listAcl")
    }));
    effects.extend(warnings.into_iter().chain(given_up));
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

#[cfg(test)]
mod defaults_tests;
#[cfg(test)]
#[path = "links/tests.rs"]
mod tests;
