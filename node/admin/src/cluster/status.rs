//! `/v1/status`, `/v1/version`, `/metrics` and `/healthz`: current state, each in a single response.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};
use std::time::Instant;

use actix_web::http::header::{CONTENT_ENCODING, VARY};
use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse, web};
use causeway_api::change::VersionAnswer;
use causeway_api::status::{
    DeletingStream, FlowStatus, InstanceSummary, NodeStatus, RaftStatus, StatusAnswer, StatusQuery, StreamStatus,
};
use causeway_cluster::REMOVED_MESSAGE;
use causeway_core::command::CURRENT_VERSION;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use causeway_core::privacy::Audience;
use causeway_core::run_state::RunState;
use causeway_core::state::State;
use causeway_replication::clock;
use causeway_runtime::status::survey::{deleting, severity, survey_for};
use causeway_runtime::telemetry::ScrapeOptions;
use causeway_texts::Language;
use serde::Deserialize;

use crate::cluster::{nodes, upgrade};
use crate::http::answer::{Answer, Error, json, takes_gzip};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::language;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::state::history::History;
use crate::state::shared_status::Written;
use crate::state::{AdminContext, AppState};
use crate::streams::status::{statuses, total_rate, worst_rpo};

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/status", show, Permission::Viewer).query::<StatusQuery>().answer::<StatusAnswer>(),
        Route::get("/v1/version", version, Permission::Viewer).answer::<VersionAnswer>(),
        Route::get("/metrics", metrics, Permission::ClusterViewer)
            .query::<MetricsQuery>()
            .answer_as::<String>("text/plain"),
        Route::get("/healthz", health, Permission::Public),
        Route::head("/healthz", health, Permission::Public),
    ]
}

async fn show(site: Data<AppState>, who: Identity, request: HttpRequest) -> Answer {
    let query: StatusQuery = read_query(&request)?;
    let view = who.view(site.context.cluster.view());
    let current = || {
        let history = site.history.lock().unwrap_or_else(PoisonError::into_inner);
        answer(who.audience(), &site.context, &view, &history, query, clock::now())
    };
    let write = || serde_json::to_vec(&current()).unwrap_or_default();
    if who.sees_everything()
        && query == StatusQuery::default()
        && let Some(written) = site.looks.shared(who.audience()).status.get(&view, Instant::now(), write)
    {
        return Ok(shared(&request, &written));
    }
    let mut answer = current();
    if !who.sees_everything() {
        // The topics of a deleted stream are not known any more.
        let is_own = |stream: &Name| !who.is_limited_to_topics() && who.includes(stream);
        answer.events.retain(|event| view.streams.contains_key(&event.stream) || is_own(&event.stream));
        // In the view of a restricted user, streams outside the scope would look like deleted ones.
        answer.deleting.clear();
    }
    Ok(json(&answer))
}

fn shared(request: &HttpRequest, written: &Written) -> HttpResponse {
    let mut response = HttpResponse::Ok();
    response.content_type("application/json").insert_header((VARY, "Accept-Encoding"));
    // Other languages are made from the plain text.
    let may_compress = takes_gzip(request) && language::of(request) == Language::English;
    match may_compress.then(|| written.gzip()).flatten() {
        Some(bytes) => response.insert_header((CONTENT_ENCODING, "gzip")).body(bytes),
        None => response.body(written.json.clone()),
    }
}

async fn version(site: Data<AppState>) -> Answer {
    let node = &site.context.node;
    Ok(json(&VersionAnswer {
        version: node.version.to_owned(),
        command_version: CURRENT_VERSION,
        node: node.id,
        cluster: VersionAnswer::cluster_text(site.context.cluster.view().cluster),
    }))
}

#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
struct MetricsQuery {
    /// Returns one series per source queue instead of one per stream.
    queues: bool,
}

async fn metrics(request: HttpRequest, site: Data<AppState>) -> Answer {
    let MetricsQuery { queues } = read_query(&request)?;
    let render = Arc::clone(&site.context.metrics);
    // Runs on a blocking thread, because many series take a while.
    let text = web::block(move || render(ScrapeOptions { queues })).await;
    let text = text.map_err(|error| Error::Node { code: ErrorCode::Internal, message: error.to_string() })?;
    Ok(HttpResponse::Ok().content_type("text/plain; version=0.0.4; charset=utf-8").body(text))
}

/// Reports only that the process responds, and whether the node was removed from its cluster. The state of streams is
/// in `/v1/status`. A removed node responds with success, because a restart by the platform would not help.
async fn health(site: Data<AppState>) -> HttpResponse {
    let text = match site.context.cluster.raft().removed {
        None => "ok\n".to_owned(),
        Some(_) => format!("removed: {REMOVED_MESSAGE}\n"),
    };
    HttpResponse::Ok().content_type("text/plain; charset=utf-8").body(text)
}

fn answer(
    audience: Audience,
    context: &AdminContext,
    view: &State,
    history: &History,
    query: StatusQuery,
    now: Timestamp,
) -> StatusAnswer {
    let streams = statuses(context, view, history, &survey_for(audience, view, &context.board), query, now);
    StatusAnswer {
        at: now,
        node: node(context),
        raft: RaftStatus { nodes: view.nodes.len(), ..context.cluster.raft() },
        nodes: nodes::shown(context),
        upgrade: upgrade::unfinished(view),
        moves: view.partitions.values().filter(|partition| partition.moving_to.is_some()).count(),
        instances: view
            .instances
            .values()
            .map(|instance| InstanceSummary { name: instance.spec.name.clone(), region: instance.spec.region.clone() })
            .collect(),
        flows: flows(&streams),
        streams,
        deleting: deleting(view, &context.board)
            .into_iter()
            .map(|(id, partitions)| DeletingStream { id, partitions })
            .collect(),
        events: history.events(audience),
    }
}

/// The node that answers.
pub(crate) fn node(AdminContext { node, .. }: &AdminContext) -> NodeStatus {
    NodeStatus {
        id: node.id,
        name: node.name.clone(),
        region: node.region.clone(),
        version: node.version.to_owned(),
        started_at: node.started_at,
    }
}

/// Arrows of the map: one per pair of regions.
fn flows(streams: &[StreamStatus]) -> Vec<FlowStatus> {
    let mut by_regions: BTreeMap<(&Name, &Name), Vec<&StreamStatus>> = BTreeMap::new();
    for stream in streams {
        by_regions.entry((&stream.source.region, &stream.target.region)).or_default().push(stream);
    }
    by_regions.into_iter().map(|((source, target), streams)| flow(source, target, &streams)).collect()
}

fn flow(source: &Name, target: &Name, streams: &[&StreamStatus]) -> FlowStatus {
    let active = || streams.iter().filter(|stream| stream.condition.state != RunState::Paused);
    let worst = active().map(|stream| stream.condition.state).max_by_key(|state| severity(*state));
    let figures = || active().map(|stream| &stream.figures);
    FlowStatus {
        source_region: source.clone(),
        target_region: target.clone(),
        streams: streams.len(),
        state: worst.unwrap_or(RunState::Paused),
        rpo_seconds: worst.and_then(|_| worst_rpo(figures())),
        copied_messages_per_second: total_rate(figures()),
    }
}

#[cfg(test)]
#[path = "status_tests.rs"]
mod tests;
