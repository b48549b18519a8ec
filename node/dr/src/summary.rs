//! State and figures of a link, from those of its streams. Reads only memory.

use std::collections::BTreeMap;

use causeway_api::link::{LinkFigures, LinkView};
use causeway_api::status::ConditionView;
use causeway_core::ids::{NodeId, Timestamp};
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::privacy::Audience;
use causeway_core::run_state::{Condition, RunState};
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use causeway_runtime::status::node::NodeReport;
use causeway_runtime::status::survey::{StreamSurvey, severity, survey_for};

use crate::context::Context;
use crate::links::board::Findings;
use crate::loss::{Loss, is_comparing, protects};

pub fn shown(audience: Audience, context: &Context, view: &State, link: &Link) -> LinkView {
    let streams = surveys(audience, context, view).remove(&link.spec.name).unwrap_or_default();
    shown_with(context, view, link, &streams)
}

/// Results of the last search for topics. Does not name streams that the view lacks.
pub fn findings(context: &Context, view: &State, link: &Link) -> Findings {
    let mut findings = context.links.findings(link.id);
    for (topic, _) in findings.twins.iter().filter(|(_, twin)| !view.streams.contains_key(*twin)) {
        let why = "another stream already copies between these topics: messages that both select would be duplicated";
        findings.left_out.insert(topic.clone(), why.to_owned());
    }
    findings
}

pub fn shown_with(context: &Context, view: &State, link: &Link, streams: &[StreamSurvey<'_>]) -> LinkView {
    let findings = findings(context, view, link);
    let condition = condition(link, findings.failure.as_ref(), streams);
    let worst = worst(link, streams);
    let (slow, retry_at) = worst.map_or((false, None), |worst| (worst.is_slow(), worst.retry_at()));
    let condition = ConditionView { slow, retry_at, ..condition.into() };
    let mut figures = figures(context, link, streams, clock::now());
    figures.cross_region_bytes_per_second = cross_region(view, link, &context.nodes.all());
    let shown = LinkView::new(link, condition, figures);
    let differences = context.links.drift(link.id).map(|drift| drift.len());
    let rate_limit_now = shown.rate_limit.is_some().then(|| link.rate_limit().at(clock::now()));
    LinkView {
        left_out: findings.left_out,
        gone: findings.gone,
        differences,
        rate_limit_now,
        comparing: is_comparing(link, streams),
        ..shown
    }
}

fn cross_region(view: &State, link: &Link, reports: &BTreeMap<NodeId, NodeReport>) -> Option<BTreeMap<String, u64>> {
    let regions = link.ends().map(|at| view.instances.get(at).map(|instance| &instance.spec.region));
    let mut sums = BTreeMap::<String, u64>::new();
    for node in view.nodes.keys() {
        let rates = reports.get(node)?.cross_region.as_ref()?.iter();
        for (purpose, rate) in rates.filter(|(region, _)| regions.contains(&Some(region))).flat_map(|(_, rates)| rates)
        {
            let sum = sums.entry(purpose.clone()).or_default();
            *sum = sum.saturating_add(*rate);
        }
    }
    Some(sums).filter(|sums| !sums.is_empty())
}

/// The worst state of the streams that should run. A failed search for topics is added to the reason.
fn condition(link: &Link, failure: Option<&RequestError>, streams: &[StreamSurvey<'_>]) -> Condition {
    let plain = |state, why: Option<String>| Condition { state, since: link.changed_at, why, code: None };
    if link.desired == DesiredState::Paused {
        return plain(RunState::Paused, None);
    }
    if link.extensions.is_spare {
        return plain(RunState::Ready, Some("it is a spare, because other links connect its instances".to_owned()));
    }
    let worst = worst(link, streams);
    let blocked =
        failure.map(|RequestError { code, why }| (Some(*code), format!("this node cannot look for topics: {why}")));
    match (worst, blocked) {
        (None, Some((code, why))) => Condition { code, ..plain(RunState::Blocked, Some(why)) },
        (None, None) if is_comparing(link, streams) => {
            plain(RunState::Starting, Some("its topics get new streams".to_owned()))
        }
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
    let active = streams.iter().filter(|stream| is_active(stream));
    active.filter(|_| link.desired != DesiredState::Paused).max_by_key(|stream| severity(stream.condition.state))
}

/// Status of the streams of all links. Reading it at once avoids copying all metrics for every link.
pub fn surveys<'a>(audience: Audience, context: &Context, view: &'a State) -> BTreeMap<Name, Vec<StreamSurvey<'a>>> {
    by_link(survey_for(audience, view, &context.board))
}

/// Groups streams by their link.
pub fn by_link(streams: Vec<StreamSurvey<'_>>) -> BTreeMap<Name, Vec<StreamSurvey<'_>>> {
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
pub fn figures(context: &Context, link: &Link, streams: &[StreamSurvey<'_>], now: Timestamp) -> LinkFigures {
    let is_counted = |stream: &&StreamSurvey<'_>| !link.spec.implies_delayed(stream.committed);
    let mut figures = LinkFigures { streams: streams.iter().filter(is_counted).count(), ..LinkFigures::default() };
    for stream in streams.iter().filter(is_counted) {
        let count = figures.stream_states.entry(stream.condition.state).or_default();
        *count = usize::saturating_add(*count, 1);
        figures.partitions = figures.partitions.saturating_add(stream.partitions.len());
    }
    let Loss { rpo_seconds, not_copied, .. } = Loss::of(link, streams, now);
    let active = Vec::from_iter(streams.iter().filter(|stream| is_active(stream) && protects(link, stream)));
    let is_reported = active.iter().flat_map(|stream| stream.current()).all(|partition| partition.figures.is_some());
    if is_reported && !active.is_empty() && !is_comparing(link, streams) {
        let rates = active.iter().map(|stream| Some(context.rates.rates(stream.committed.id)?.written_messages));
        figures.copied_messages_per_second = rates.sum();
    }
    LinkFigures { rpo_seconds, lag_messages: not_copied, ..figures }
}

/// True if a stream should run, and has not lost all of its queues.
fn is_active(stream: &StreamSurvey<'_>) -> bool {
    stream.committed.desired == DesiredState::Running
        && (stream.partitions.is_empty() || stream.current().next().is_some())
}
