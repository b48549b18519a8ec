//! `/v1/links/NAME:switchover`, `:failover`, `:abort`: changes the instance of a link that accepts producers.
//!
//! A request only commits the operation. A node that copies messages carries it out
//! ([`causeway_runtime::links::switchover_driver`]).

use std::collections::BTreeSet;
use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::web::{Data, Path};
use actix_web::{HttpRequest, web};
use causeway_api::change::{ChangePlan, ChangeQuery};
use causeway_api::operation::SwitchoverQuery;
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::operation::{MAXIMUM_FENCED_USERS, OperationKind, OperationStep};
use causeway_core::outcome::Refusal;
use causeway_core::run_state::RunState;
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_runtime::links::fence::Fence;
use causeway_runtime::links::switchover_driver::{brokers_at, lacking_stream_back, topics_at, unready};
use causeway_runtime::links::{bus_topics, client_and_masters};
use causeway_runtime::status::survey::StreamSurvey;
use futures::future::join_all;
use tokio::time::{Instant, timeout_at};

use crate::http::answer::{Answer, Error, check_version, json};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::routing;
use crate::instances::probe::counted;
use crate::links::failover::failover;
use crate::links::topic_rights::expect_rights;
use crate::links::{answer, buses, find, surveys};
use crate::state::{AdminContext, AppState};

/// Time within which an instance must respond.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum time to wait for producers, in seconds.
const MAXIMUM_ROUTE_SECONDS: u32 = 3_600;

/// Maximum number of topics that a dry run names as delays.
const MAXIMUM_DELAYS: usize = 20;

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
    let silent_at_standby = silent_brokers(&site.context, (&view, link), &to).await?;
    let silent_at_primary = silent_brokers(&site.context, (&view, link), from).await.map_err(|error| {
        let message = format!("{error}; if {from} is lost: causeway link failover {} --to {to}", link.spec.name);
        Error::Instance { code: error.code(), message }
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
        let streams = surveys(&site.context, &view).remove(&link.spec.name).unwrap_or_default();
        for (instance, silent) in [(from, silent_at_primary), (&to, silent_at_standby)] {
            let waits = format!("the switchover would wait for {} of {instance}: no answer", joined(&silent));
            effects.extend((!silent.is_empty()).then_some(waits));
        }
        effects.extend(lacking_stream_back(&view, link, from));
        effects.extend(delays(&streams, from));
        effects.extend(buses::warnings(&view, link, who.sees_everything()));
        return Ok(json(&ChangePlan { dry_run, effects }));
    }
    begin(&site, &who, link, (OperationKind::Switchover, &to), (route_seconds, None), fenced).await
}

/// Names the topics of an instance for which a switchover would wait, because they are not copied now, and those of
/// which it would leave messages behind.
pub(crate) fn delays(streams: &[StreamSurvey<'_>], from: &Name) -> Vec<String> {
    let delay = |stream: &StreamSurvey<'_>| {
        let topic = &stream.committed.spec.source.topic;
        let why = stream.condition.why.as_ref().map(|why| format!(" ({why})")).unwrap_or_default();
        let state = match stream.condition.state {
            RunState::Running | RunState::CatchingUp if stream.leaves_messages() => {
                return Some(format!("messages of topic {topic} would stay behind{why}"));
            }
            RunState::Running | RunState::CatchingUp => return None,
            RunState::Blocked if stream.is_slow() => return None,
            RunState::Blocked => "interrupted",
            RunState::Faulted => "stopped by a fault",
            RunState::Paused | RunState::Pausing => "paused",
            RunState::Ready | RunState::Starting | RunState::Deleting => "not copied yet",
        };
        Some(format!("the switchover would wait for topic {topic}, which is {state}{why}"))
    };
    let own = streams.iter().filter(|stream| stream.committed.spec.source.instance == *from);
    let mut delays: Vec<String> = own.filter_map(delay).collect();
    if let Some(more) = delays.len().checked_sub(MAXIMUM_DELAYS).filter(|more| *more > 0) {
        delays.truncate(MAXIMUM_DELAYS);
        delays.push(format!("and for {}", counted(more, "other topic")));
    }
    delays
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

pub(crate) fn joined<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    names.into_iter().map(String::as_str).collect::<Vec<_>>().join(", ")
}

pub(super) async fn begin(
    site: &AppState,
    who: &Identity,
    link: &Link,
    (kind, to): (OperationKind, &Name),
    (route_seconds, lost_seconds): (u32, Option<u64>),
    fenced: BTreeSet<String>,
) -> Answer {
    let (name, to) = (link.spec.name.clone(), to.clone());
    let begin = |link| Command::BeginOperation { link, kind, to: to.clone(), route_seconds, lost_seconds, fenced };
    site.change(who, begin(name.clone())).await?;
    tracing::info!(link = %name, %kind, %to, "an operation of a link begins");
    answer(site, who, name.as_str(), StatusCode::OK)
}

/// Brokers with topics of the link that do not respond. Fails if none does.
pub(super) async fn silent_brokers(
    context: &AdminContext,
    (view, link): (&State, &Link),
    name: &Name,
) -> Result<BTreeSet<String>, Error> {
    Ok(brokers_without(&answering_brokers(context, name).await?, (view, link), name))
}

/// Brokers with topics of the link at an instance, except these.
pub(crate) fn brokers_without(
    others: &BTreeSet<String>,
    (view, link): (&State, &Link),
    name: &Name,
) -> BTreeSet<String> {
    brokers_at(view, link, name).into_iter().filter(|broker| !others.contains(*broker)).map(str::to_owned).collect()
}

/// Brokers of an instance that respond. Fails if none does. The name servers are no proof, because they list brokers
/// for a while after their end.
pub(crate) async fn answering_brokers(context: &AdminContext, name: &Name) -> Result<BTreeSet<String>, Error> {
    let unreachable = |why| RequestError { code: ErrorCode::Unreachable, why };
    let late = |_| unreachable(format!("{name} does not answer within {} s", REQUEST_TIMEOUT.as_secs()));
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let (client, masters) =
        timeout_at(deadline, client_and_masters(&context.instances, name)).await.map_err(late)??;
    let answers = join_all(masters.iter().map(|master| timeout_at(deadline, client.broker_runtime(master)))).await;
    let answered = masters.iter().zip(answers).filter(|(_, answer)| matches!(answer, Ok(Ok(_))));
    let answered: BTreeSet<String> = answered.map(|(master, _)| master.to_string()).collect();
    if answered.is_empty() {
        return Err(unreachable(format!("no broker of {name} answers")).into());
    }
    Ok(answered)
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
