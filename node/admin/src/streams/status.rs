//! Status and figures of streams. `GET /v1/streams/NAME:status` shows those of one, `/v1/status` those of all.

use std::collections::BTreeMap;
use std::sync::PoisonError;

use actix_web::HttpRequest;
use actix_web::web::{Data, Path};
use causeway_api::status::{
    ConditionView, DifferenceView, EndpointStatus, HistoryPoint, StatusQuery, StreamFigures, StreamStatus,
    VerifiedFigures,
};
use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use causeway_core::run_state::RunState;
use causeway_core::state::State;
use causeway_core::topic::Endpoint;
use causeway_core::verified::Difference;
use causeway_replication::gauge::{PartitionFigures, ReadPath};
use causeway_replication::{clock, namespace};
use causeway_runtime::status::survey::{StreamSurvey, survey_one_for};
use causeway_runtime::telemetry::rates::{
    RatePoint, checkpoint_age_seconds, lag_messages, lag_seconds, worst_rpo_seconds,
};

use crate::http::answer::{Answer, json};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::state::history::History;
use crate::state::{AdminContext, AppState};
use crate::streams::find;

pub(crate) async fn show(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let query: StatusQuery = read_query(&request)?;
    let view = who.view(site.context.cluster.view());
    let survey = survey_one_for(who.audience(), &view, &site.context.board, find(&view, &path)?);
    let history = site.history.lock().unwrap_or_else(PoisonError::into_inner);
    Ok(json(&stream_status(&site.context, &view, &history, &survey, query, clock::now())))
}

/// Status of each stream.
pub(crate) fn statuses(
    context: &AdminContext,
    view: &State,
    history: &History,
    surveys: &[StreamSurvey<'_>],
    query: StatusQuery,
    now: Timestamp,
) -> Vec<StreamStatus> {
    surveys.iter().map(|stream| stream_status(context, view, history, stream, query, now)).collect()
}

fn stream_status(
    context: &AdminContext,
    view: &State,
    history: &History,
    survey: &StreamSurvey<'_>,
    query: StatusQuery,
    now: Timestamp,
) -> StreamStatus {
    let spec = &survey.committed.spec;
    let points = match query.history_since {
        Some(since) => points(context.rates.snapshot(survey.committed.id), since),
        None => Vec::new(),
    };
    StreamStatus {
        name: spec.name.clone(),
        source: endpoint(view, &spec.source),
        target: endpoint(view, &spec.target),
        desired: survey.committed.desired,
        condition: condition(survey),
        partitions: survey.partitions.len(),
        partition_states: states(survey),
        figures: figures(context, survey, now),
        catch_up: history.catch_up(survey),
        history: points,
    }
}

/// State of a stream, with the reason and the time of the next attempt.
pub(crate) fn condition(survey: &StreamSurvey<'_>) -> ConditionView {
    ConditionView { slow: survey.is_slow(), retry_at: survey.retry_at(), ..survey.condition.clone().into() }
}

fn endpoint(view: &State, end: &Endpoint) -> EndpointStatus {
    // An instance used by a stream cannot be deleted. If it were missing, its name would be the best label.
    let region = view.instances.get(&end.instance).map_or(&end.instance, |instance| &instance.spec.region);
    EndpointStatus {
        instance: end.instance.clone(),
        region: region.clone(),
        topic: namespace::shown(view, end.instance.as_str(), &end.topic),
    }
}

fn points(points: Vec<RatePoint>, since: i64) -> Vec<HistoryPoint> {
    let shown = |point: RatePoint| HistoryPoint {
        at: point.at,
        copied_messages_per_second: point.rates.map(|rates| rates.written_messages),
        lag_messages: point.lag_messages,
        lag_seconds: point.lag_seconds,
    };
    points.into_iter().filter(|point| point.at.0 > since).map(shown).collect()
}

/// Number of partitions in each state.
pub(crate) fn states(survey: &StreamSurvey<'_>) -> BTreeMap<RunState, usize> {
    let mut states = BTreeMap::new();
    for partition in &survey.partitions {
        let count: &mut usize = states.entry(partition.condition.state).or_default();
        *count = count.saturating_add(1);
    }
    states
}

/// Metrics of a stream, calculated from its partitions and the sampled totals.
pub(crate) fn figures(context: &AdminContext, survey: &StreamSurvey<'_>, now: Timestamp) -> StreamFigures {
    let known: Vec<&PartitionFigures> = survey.current().filter_map(|partition| partition.figures.as_ref()).collect();
    let all_known = known.len() == survey.current().count();
    let view = context.cluster.view();
    let (direct_partitions, relayed_partitions) = read_paths(&view, &known);
    let totals = context.rates.totals(survey.committed.id).unwrap_or_default();
    // Rates are unknown, not zero, if the owner of a partition does not report.
    let rates = context.rates.rates(survey.committed.id).filter(|_| all_known);
    StreamFigures {
        read_messages: totals.read_messages,
        copied_messages: totals.written_messages,
        copied_bytes: totals.written_bytes,
        filtered_messages: totals.filtered_messages,
        looped_messages: totals.looped_messages,
        dead_letter_messages: totals.dead_letter_messages,
        open_dead_letters: context.board.letters.of_stream(&view, survey.committed),
        parked_messages: survey.parked_messages(),
        zombie_writes: totals.zombie_writes,
        possible_duplicates: totals.possible_duplicates,
        in_flight_bytes: known.iter().map(|figures| figures.in_flight_bytes).fold(0, u64::saturating_add),
        direct_partitions,
        relayed_partitions,
        read_messages_per_second: rates.map(|rates| rates.read_messages),
        copied_messages_per_second: rates.map(|rates| rates.written_messages),
        copied_bytes_per_second: rates.map(|rates| rates.written_bytes),
        lag_messages: if all_known { lag_messages(&known) } else { None },
        lag_seconds: if all_known { lag_seconds(&known, now) } else { None },
        rpo_seconds: if all_known { worst_rpo_seconds(&known, now) } else { None },
        checkpoint_age_seconds: if all_known { checkpoint_age_seconds(&known, now) } else { None },
        verified: verified(survey),
    }
}

/// Results of verification, for all partitions whose owner reports.
fn verified(survey: &StreamSurvey<'_>) -> VerifiedFigures {
    let mut all = VerifiedFigures::default();
    for (id, found) in survey.partitions.iter().filter_map(|part| Some((part.id, &part.figures.as_ref()?.verified))) {
        all.compared_messages = all.compared_messages.saturating_add(found.messages);
        all.up_to = all.up_to.max(found.up_to);
        all.differences = found.differences.iter().copied().fold(all.differences, u64::saturating_add);
        let view =
            |&Difference { kind, offset }: &Difference| DifferenceView { kind, source: id.source.clone(), offset };
        all.first.extend(found.first.iter().map(view));
    }
    all
}

/// Number of running partitions read directly, and through each relaying node.
fn read_paths(view: &State, known: &[&PartitionFigures]) -> (usize, BTreeMap<Name, usize>) {
    let (mut direct, mut relayed) = (0_usize, BTreeMap::new());
    for path in known.iter().filter(|figures| figures.runs).filter_map(|figures| figures.read_path) {
        match path {
            ReadPath::Direct => direct = direct.saturating_add(1),
            ReadPath::Relay(node) => {
                // The node may have been removed a moment ago.
                if let Some(node) = view.nodes.get(&node) {
                    let count: &mut usize = relayed.entry(node.name.clone()).or_default();
                    *count = count.saturating_add(1);
                }
            }
        }
    }
    (direct, relayed)
}

/// Highest RPO of several streams. None if one is unknown.
pub(crate) fn worst_rpo<'a>(figures: impl Iterator<Item = &'a StreamFigures>) -> Option<f64> {
    figures.map(|figures| figures.rpo_seconds).try_fold(0.0_f64, |worst, rpo| Some(worst.max(rpo?)))
}

/// Total write rate of several streams. None if one is unknown.
pub(crate) fn total_rate<'a>(figures: impl Iterator<Item = &'a StreamFigures>) -> Option<f64> {
    figures.map(|figures| figures.copied_messages_per_second).try_fold(0.0_f64, |sum, rate| Some(sum + rate?))
}
