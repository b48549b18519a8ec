//! `/v1/streams/NAME/partitions`: shows partitions with all their metrics, and resolves their faults.

use actix_web::HttpRequest;
use actix_web::web::{Data, Path, Payload};
use causeway_api::change::ListQuery;
use causeway_api::error::help;
use causeway_api::partition::{
    FaultView, PartitionFiguresView, PartitionView, ReadPathView, ResolveQuery, ResolveRequest, ResolvedView,
};
use causeway_api::status::ConditionView;
use causeway_api::{List, ResolveAnswer};
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::outcome::{Outcome, Refusal};
use causeway_core::partition::{Partition, PartitionId, RaisedFault};
use causeway_core::privacy::Audience;
use causeway_core::queue_part::{InvalidQueuePart, QueuePart};
use causeway_core::run_state::RunState;
use causeway_core::skip::Skip;
use causeway_core::state::State;
use causeway_core::topic::StartPosition;
use causeway_replication::clock;
use causeway_replication::gauge::{PartitionFigures, ReadPath};
use causeway_runtime::status::survey::{PartitionSurvey, rpo_seconds, survey_one_for};

use crate::http::answer::{Answer, Error, json};
use crate::http::body::{read_json, read_query};
use crate::http::identity::Identity;
use crate::http::paging;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::state::{AdminContext, AppState, latest};
use crate::streams;
use crate::streams::decision;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/streams/{name}/partitions", list, Permission::Viewer)
            .query::<ListQuery>()
            .answer::<List<PartitionView>>(),
        Route::get("/v1/streams/{name}/partitions/{broker:[^/]+}/{queue:[0-9.]+}", show, Permission::Viewer)
            .answer::<PartitionView>(),
        Route::post(
            "/v1/streams/{name}/partitions/{broker:[^/]+}/{queue:[0-9.]+}:resolve",
            resolve,
            Permission::Operator,
        )
        .query::<ResolveQuery>()
        .body::<ResolveRequest>()
        .answer::<ResolveAnswer>(),
    ]
}

async fn list(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let query: ListQuery = read_query(&request)?;
    let after = query.after.as_deref().map(part_named).transpose()?;
    let view = who.view(site.context.cluster.view());
    let stream = streams::find(&view, &path)?;
    let survey = survey_one_for(who.audience(), &view, &site.context.board, stream);
    let now = clock::now();
    let rest = survey
        .partitions
        .into_iter()
        .filter(|partition| after.as_ref().is_none_or(|after| partition.id.source > *after));
    let named = rest.map(|partition| (&partition.id.source, partition));
    Ok(json(&paging::first_of(named, query.limit, |partition| shown(who.audience(), &site.context, partition, now))?))
}

/// Parses the cursor `next` of a list of partitions.
fn part_named(text: &str) -> Result<QueuePart, Error> {
    text.parse().map_err(|error: InvalidQueuePart| Error::field(ErrorCode::InvalidRequest, "after", error.to_string()))
}

async fn show(site: Data<AppState>, who: Identity, path: Path<(String, String, String)>) -> Answer {
    let view = who.view(site.context.cluster.view());
    let (id, _) = find(&view, &path)?;
    let stream = streams::find(&view, &path.0)?;
    let survey = survey_one_for(who.audience(), &view, &site.context.board, stream);
    let found = survey.partitions.into_iter().find(|partition| *partition.id == id);
    let partition = found.ok_or_else(|| Error::Refused(Refusal::NoSuchPartition(id.source.to_string())))?;
    Ok(json(&shown(who.audience(), &site.context, partition, clock::now())))
}

async fn resolve(
    site: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    path: Path<(String, String, String)>,
    payload: Payload,
) -> Answer {
    let query: ResolveQuery = read_query(&request)?;
    let mut decided: ResolveRequest = read_json(&request, payload).await?;
    let view = who.view(site.context.cluster.view());
    let (id, partition) = find(&view, &path)?;
    let Some(raised) = &partition.fault else {
        return Err(Error::Refused(Refusal::NotFaulted(id.source.to_string())));
    };
    if query.fault_since.is_some_and(|since| since != raised.since) {
        return Err(Error::Refused(Refusal::FaultChanged(raised.fault.clone())));
    }
    let mut end = site.context.board.partitions().get(&id).and_then(|figures| figures.source_maximum);
    let spec = &streams::find(&view, &path.0)?.spec;
    if let ResolveRequest::Restart { start: start @ StartPosition::Latest } = &mut decided
        && !view.uses_grpc(&spec.source.instance)
    {
        let offset = latest::end_of(&site.context, spec, &partition.source(&id).queue_id()).await?;
        (*start, end) = (StartPosition::Offset(offset), Some(offset));
    }
    let mut answer = decision::explain(partition, raised, decided, end, clock::now())?;
    if query.dry_run {
        return Ok(json(&answer));
    }
    let raised = raised.clone();
    let fault = raised.fault.cause();
    let command = Command::DecideFault { partition: id.clone(), raised, resolution: decided.into() };
    answer.dry_run = false;
    if let Outcome::NewEpoch(epoch) = site.change(&who, command).await? {
        answer.epoch = Some(epoch);
    }
    tracing::info!(stream = %path.0, partition = %id.source, decision = ?decided, %fault, "a fault was resolved");
    Ok(json(&answer))
}

pub(crate) fn find<'a>(
    view: &'a State,
    path: &(String, String, String),
) -> Result<(PartitionId, &'a Partition), Error> {
    let (name, broker, queue) = path;
    let stream = streams::find(view, name)?;
    let named = format!("{broker}/{queue}");
    let id = named.parse().ok().map(|source| PartitionId { stream: stream.id, source });
    let found = id.and_then(|id| view.partitions.get_key_value(&id));
    let (id, partition) =
        found.ok_or_else(|| Error::Refused(Refusal::NoSuchPartition(format!("{named} of stream {name}"))))?;
    Ok((id.clone(), partition))
}

/// JSON of a fault. `committed` is the committed position: the next source offset.
#[must_use]
pub fn fault_view(raised: &RaisedFault, committed: Option<i64>) -> FaultView {
    let code = raised.fault.code();
    let skip_to = match Skip::of(&raised.fault, committed) {
        Ok(Skip::ContinueAt { source_next, .. }) => Some(source_next),
        Ok(Skip::TrustCheckpoint { .. }) => committed,
        Err(_) => None,
    };
    FaultView {
        code: code.to_string(),
        message: raised.fault.to_string(),
        help: help(code),
        since: raised.since,
        skip_to,
        detail: raised.fault.clone(),
    }
}

fn shown(audience: Audience, context: &AdminContext, partition: PartitionSurvey<'_>, now: Timestamp) -> PartitionView {
    let PartitionSurvey { id, committed, condition, figures } = partition;
    let retry_at = figures.as_ref().filter(|_| condition.state == RunState::Blocked).and_then(|known| known.retry_at);
    let slow = figures.as_ref().is_some_and(|figures| figures.slow);
    let condition = ConditionView { slow, retry_at, ..condition.into() };
    let position = committed.checkpoint.as_ref().map(|checkpoint| checkpoint.source_next);
    let resolved = committed.resolved.iter().map(|past| ResolvedView {
        fault: past.fault.seen_by(audience),
        decision: past.resolution.into(),
        at: past.at,
    });
    let raised = committed.fault.as_ref().map(|it| RaisedFault { fault: it.fault.seen_by(audience), since: it.since });
    let mut parked = committed.parked.clone();
    parked.iter_mut().for_each(|record| audience.hide(&mut record.reason));
    PartitionView {
        source: id.source.clone(),
        target: committed.target.clone(),
        condition,
        owner: committed.owner,
        epoch: committed.epoch,
        generation: committed.generation,
        start: committed.start,
        source_incarnation: committed.source_incarnation,
        target_incarnation: committed.target_incarnation,
        checkpoint: committed.checkpoint.clone(),
        fault: raised.map(|raised| fault_view(&raised, position)),
        resolved: resolved.collect(),
        rewinds: committed.rewinds,
        activations: committed.activations.clone(),
        parked,
        figures: figures.map(|figures| figures_view(context, id, &figures, now)),
    }
}

fn figures_view(
    context: &AdminContext,
    id: &PartitionId,
    figures: &PartitionFigures,
    now: Timestamp,
) -> PartitionFiguresView {
    let (read_path, relay) = match figures.read_path.filter(|_| figures.runs) {
        None => (None, None),
        Some(ReadPath::Direct) => (Some(ReadPathView::Direct), None),
        Some(ReadPath::Relay(node)) => (Some(ReadPathView::Relay), Some(node)),
    };
    PartitionFiguresView {
        read_path,
        relay,
        dormant: figures.dormant && figures.condition.state == RunState::Running,
        read_messages: figures.read_messages,
        read_bytes: figures.read_bytes,
        slave_read_messages: figures.slave_read_messages,
        copied_messages: figures.written_messages,
        copied_bytes: figures.written_bytes,
        filtered_messages: figures.filtered_messages,
        looped_messages: figures.looped_messages,
        dead_letter_messages: figures.dead_letter_messages,
        zombie_writes: figures.zombie_writes,
        possible_duplicates: figures.possible_duplicates,
        in_flight_bytes: figures.in_flight_bytes,
        source_next: figures.source_next,
        source_maximum: figures.source_maximum,
        durable_next: figures.durable_next,
        lag_messages: figures.lag_messages(),
        lag_seconds: figures.lag_seconds(now),
        rpo_seconds: rpo_seconds(figures, now),
        copied_messages_per_second: context.rates.partition_rates(id).map(|rates| rates.written_messages),
        caught_up_at: figures.caught_up_at,
        checkpoint_at: figures.checkpoint_at,
    }
}
