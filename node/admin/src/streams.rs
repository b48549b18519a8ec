//! `/v1/streams`: plans, creates, shows, changes, pauses, resumes and deletes streams.

pub mod change;
pub mod copy_plan;
pub mod decision;
pub(crate) mod failures;
pub(crate) mod filters;
pub(crate) mod grpc_plan;
pub(crate) mod held_copies;
pub(crate) mod history;
pub(crate) mod messages;
pub mod partitions;
pub mod preview;
pub(crate) mod replays;
pub(crate) mod retired_queues;
pub(crate) mod rule_check;
pub mod rule_history;
pub mod rules;
pub(crate) mod status;
pub(crate) mod trial;
pub(crate) mod verification;
pub(crate) mod watch;

use actix_web::HttpRequest;
use actix_web::http::StatusCode;
use actix_web::web::{Data, Path, Payload};
use causeway_api::change::{ChangePlan, ChangeQuery, ListQuery};
use causeway_api::status::StatusQuery;
use causeway_api::stream::{CreateStream, StreamView};
use causeway_api::{List, StreamPlan, StreamStatus};
use causeway_core::command::{Command, ExpectedStream};
use causeway_core::name::Name;
use causeway_core::outcome::Refusal;
use causeway_core::state::State;
use causeway_core::stream::{DesiredState, Stream, StreamNetworks, StreamSpec};
use causeway_core::user::Role;
use causeway_replication::{clock, namespace};
use causeway_runtime::status::survey::{StreamSurvey, survey_one_for};

use crate::http::answer::{Answer, Error, check_version, json, required_version, versioned};
use crate::http::body::{read_json, read_query};
use crate::http::identity::Identity;
use crate::http::paging;
use crate::http::permission::{Permission, expect_whole};
use crate::http::routing::Route;
use crate::http::scope::ends;
use crate::instances::hosted;
use crate::state::AppState;
use crate::streams::change::differences;
use crate::{given_up, validate};

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/streams", list, Permission::Viewer).query::<ListQuery>().answer::<List<StreamView>>(),
        Route::post("/v1/streams", create, Permission::Operator)
            .query::<ChangeQuery>()
            .body::<CreateStream>()
            .created::<StreamView>()
            .plan::<StreamPlan>(),
        Route::get("/v1/streams/{name}", show, Permission::Viewer).answer::<StreamView>(),
        Route::put("/v1/streams/{name}", change, Permission::Operator)
            .query::<ChangeQuery>()
            .body::<CreateStream>()
            .answer::<StreamView>()
            .plan::<ChangePlan>(),
        Route::delete("/v1/streams/{name}", delete, Permission::Operator).query::<ChangeQuery>().answer::<ChangePlan>(),
        Route::post("/v1/streams/{name}:pause", pause, Permission::Operator)
            .if_match()
            .query::<ChangeQuery>()
            .answer::<StreamView>()
            .plan::<ChangePlan>(),
        Route::post("/v1/streams/{name}:resume", resume, Permission::Operator)
            .if_match()
            .query::<ChangeQuery>()
            .answer::<StreamView>()
            .plan::<ChangePlan>(),
        Route::get("/v1/streams/{name}:status", status::show, Permission::Viewer)
            .query::<StatusQuery>()
            .answer::<StreamStatus>(),
    ]
}

async fn list(site: Data<AppState>, who: Identity, request: HttpRequest) -> Answer {
    let query: ListQuery = read_query(&request)?;
    let view = who.view(site.context.cluster.view());
    Ok(json(&paging::page_of(view.streams.iter(), &query, |stream| shown(&site, &who, &view, stream))?))
}

async fn show(site: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    let view = who.view(site.context.cluster.view());
    let stream = find(&view, &path)?;
    Ok(versioned(StatusCode::OK, stream.version, &shown(&site, &who, &view, stream)))
}

async fn create(site: Data<AppState>, who: Identity, request: HttpRequest, payload: Payload) -> Answer {
    let query: ChangeQuery = read_query(&request)?;
    let body: CreateStream = read_json(&request, payload).await?;
    if let Ok(name) = Name::long(&body.name) {
        who.expect_included(&name)?;
    }
    let whole = site.context.cluster.view();
    who.expect_topics(&whole, ends(&body))?;
    let spec = validate::new_stream(&body, &whole, clock::now()).map_err(Error::Invalid);
    let spec = spec.map_err(|error| who.reported(error))?;
    expect_ways(&who, &StreamNetworks::default(), &spec)?;
    hosted::expect_own_groups(&site.context.instances, &spec).await?;
    if query.dry_run {
        site.dry_run(&who, Command::create_stream(spec.clone()))?;
        let _permit = site.probe_permit()?;
        return Ok(json(&copy_plan::plan(&site.context, &spec).await?));
    }
    let name = spec.name.clone();
    site.change(&who, Command::create_stream(spec)).await.map_err(|error| who.reported(error))?;
    tracing::info!(stream = %name, "a stream was created");
    let view = site.context.cluster.view();
    let stream = find(&view, name.as_str())?;
    Ok(versioned(StatusCode::CREATED, stream.version, &shown(&site, &who, &view, stream)))
}

async fn change(
    site: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    path: Path<String>,
    payload: Payload,
) -> Answer {
    let query: ChangeQuery = read_query(&request)?;
    let body: CreateStream = read_json(&request, payload).await?;
    let view = who.view(site.context.cluster.view());
    let stream = find(&view, &path)?;
    // Validates against all streams, including those that the user cannot see.
    let whole = site.context.cluster.view();
    who.expect_topics(&whole, ends(&body))?;
    let spec = validate::changed_stream(&body, stream, &whole, clock::now()).map_err(Error::Invalid);
    let spec = spec.map_err(|error| who.reported(error))?;
    check_version(&request, stream.version)?;
    let before = ExpectedStream::Version(required_version(&request)?);
    stream.spec.can_change_to(&spec).map_err(Error::Refused)?;
    expect_ways(&who, &stream.spec.networks, &spec)?;
    if query.dry_run {
        let mut effects = differences(&stream.spec, &spec);
        let command = Command::PutStream { spec, before };
        site.dry_run(&who, command.clone())?;
        effects.extend(given_up::warnings(&site, &command).await);
        return Ok(json(&ChangePlan { dry_run: true, effects }));
    }
    let name = spec.name.clone();
    site.change(&who, Command::PutStream { spec, before }).await.map_err(|error| who.reported(error))?;
    tracing::info!(stream = %name, "a stream was changed");
    let view = site.context.cluster.view();
    let stream = find(&view, name.as_str())?;
    Ok(versioned(StatusCode::OK, stream.version, &shown(&site, &who, &view, stream)))
}

/// Requires an administrator for choosing the network of an instance, because that bypasses the restrictions of the
/// instance's own one.
fn expect_ways(who: &Identity, before: &StreamNetworks, wanted: &StreamSpec) -> Result<(), Error> {
    if wanted.networks == *before { Ok(()) } else { expect_whole(who, Role::Admin) }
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
    let stream = find(&view, name)?;
    check_version(request, stream.version)?;
    if query.dry_run {
        let effects = vec![effect_of(stream, desired, view.partitions_of(stream.id).count())];
        return Ok(json(&ChangePlan { dry_run: true, effects }));
    }
    let name = stream.spec.name.clone();
    site.change(who, command_for(&name, desired)).await?;
    tracing::info!(stream = %name, ?desired, "a stream was paused or resumed");
    let view = site.context.cluster.view();
    let stream = find(&view, name.as_str())?;
    Ok(versioned(StatusCode::OK, stream.version, &shown(site, who, &view, stream)))
}

/// Command that starts or pauses a stream.
pub(crate) fn command_for(name: &Name, desired: DesiredState) -> Command {
    let name = name.clone();
    match desired {
        DesiredState::Paused => Command::PauseStream { name },
        DesiredState::Running | DesiredState::Ready => Command::ResumeStream { name },
    }
}

fn effect_of(stream: &Stream, desired: DesiredState, partitions: usize) -> String {
    let name = &stream.spec.name;
    match (stream.desired == desired, desired) {
        (true, DesiredState::Paused) => format!("none: stream {name} is paused already"),
        (true, _) => format!("none: stream {name} is not paused"),
        (false, DesiredState::Running) if stream.desired == DesiredState::Ready => {
            format!("stream {name} would start to copy")
        }
        (false, DesiredState::Paused) => {
            format!(
                "stream {name} would stop after the sends in flight; {partitions} queues keep their replicated offsets"
            )
        }
        (false, DesiredState::Running | DesiredState::Ready) => {
            format!("stream {name} would go on behind what is at the target already, in {partitions} queues")
        }
    }
}

async fn delete(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let query: ChangeQuery = read_query(&request)?;
    let view = who.view(site.context.cluster.view());
    let stream = find(&view, &path)?;
    check_version(&request, stream.version)?;
    let name = stream.spec.name.clone();
    let partitions = view.partitions_of(stream.id).count();
    let command = Command::DeleteStream { name: name.clone() };
    if query.dry_run {
        site.dry_run(&who, command.clone())?;
    }
    let given_up = given_up::warnings(&site, &command).await;
    if !query.dry_run {
        // The stream may have changed during the count.
        check_version(&request, find(&who.view(site.context.cluster.view()), &path)?.version)?;
        site.change(&who, command).await?;
        tracing::info!(stream = %name, "a stream was removed");
    }
    let (would, are) = if query.dry_run { ("would be", "would be") } else { ("was", "were") };
    let mut effects = vec![
        format!("stream {name} {would} removed and the replicated offsets of its {partitions} queues {are} forgotten"),
        format!(
            "topic {} and what was copied to {} stay as they are",
            stream.spec.source.topic, stream.spec.target.topic
        ),
        "a new stream or link between these topics copies those messages again, unless it starts later".to_owned(),
    ];
    effects.extend(given_up);
    Ok(json(&ChangePlan { dry_run: query.dry_run, effects }))
}

pub(crate) fn find<'a>(view: &'a State, name: &str) -> Result<&'a Stream, Error> {
    let missing = || Error::NoSuchPath(format!("stream with the name {name:?}"));
    let name = Name::long(name).map_err(|_| missing())?;
    view.streams.get(&name).ok_or(Error::Refused(Refusal::NoSuchStream(name)))
}

fn shown(site: &AppState, who: &Identity, view: &State, stream: &Stream) -> StreamView {
    let survey: StreamSurvey<'_> = survey_one_for(who.audience(), view, &site.context.board, stream);
    let (states, figures) = (status::states(&survey), status::figures(&site.context, &survey, clock::now()));
    with_usual_names(view, StreamView::new(stream, status::condition(&survey), states, figures))
}

/// Replaces internal names of topics and groups with those that users have written, without namespace.
fn with_usual_names(view: &State, mut stream: StreamView) -> StreamView {
    let StreamView { source, target, run, .. } = &mut stream;
    source.topic = namespace::shown(view, &source.instance, &source.topic);
    source.consumer_group = source.consumer_group.as_ref().map(|group| namespace::shown(view, &source.instance, group));
    target.topic = namespace::shown(view, &target.instance, &target.topic);
    if let Some(letters) = &mut run.dead_letters {
        letters.topic = namespace::shown(view, &letters.instance, &letters.topic);
    }
    stream
}
