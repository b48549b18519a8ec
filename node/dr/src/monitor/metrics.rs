//! Metrics of links. Reads only memory: [`monitor`](super) asks the brokers.
//!
//! One node reports them for the whole cluster, so a sum over nodes counts everything once.

use std::cmp::Reverse;
use std::time::Instant;

use causeway_api::link::GroupList;
use causeway_api::node_figures::NodeFigures;
use causeway_api::readiness::Verdict;
use causeway_core::format::approximate;
use causeway_core::ids::Timestamp;
use causeway_core::link::Link;
use causeway_core::link::moves::{Presence, Role, RollCall};
use causeway_core::state::State;
use causeway_runtime::status::StatusBoard;
use causeway_runtime::status::survey::{StreamSurvey, survey};
use causeway_runtime::telemetry::scrape::STATES;
use causeway_runtime::telemetry::{Series, names};

use super::results::{LinkMonitor, Measurement};
use crate::context::acts;
use crate::links::board::LinkBoard;
use crate::loss::{Loss, protects};
use crate::roll_call::open_move;
use crate::summary::by_link;

/// Maximum number of consumer groups of a link with a series of their own.
const MOST_GROUPS: usize = 20;

/// Age from which a comparison of settings is not reported, in milliseconds: three of its intervals.
const DRIFT_MAXIMUM_AGE: i64 = 900_000;

const VERDICTS: [(Verdict, &str); 3] =
    [(Verdict::Ready, "ready"), (Verdict::AtRisk, "at_risk"), (Verdict::NotReady, "not_ready")];

const PRESENCES: [(Presence, &str); 6] = [
    (Presence::Arrived, "arrived"),
    (Presence::Stayed, "stayed"),
    (Presence::Silent, "silent"),
    (Presence::Awaited, "awaited"),
    (Presence::Quiet, "quiet"),
    (Presence::Unknown, "unknown"),
];

/// Input of a scrape.
#[derive(Debug, Clone, Copy)]
pub struct Sources<'a> {
    pub view: &'a State,
    /// Status of this node.
    pub node: &'a NodeFigures,
    /// Partitions of all nodes.
    pub everywhere: &'a StatusBoard,
    pub links: &'a LinkBoard,
    pub monitor: &'a LinkMonitor,
    pub now: Timestamp,
}

/// Adds the metrics of all links.
pub fn collect(page: &mut dyn Series, sources: &Sources<'_>) {
    let Sources { view, node, everywhere, links, monitor, now } = *sources;
    monitor.want();
    let is_reporting = acts(node);
    // A spare has no RPO and no standby to alert on.
    let active = || view.links.iter().filter(|(_, link)| !link.extensions.is_spare);
    for (name, link) in active() {
        page.count(&names::LINK_EXPIRED, &[("link", name.as_str())], links.expired(link.id));
        page.count(&names::LINK_REPORTING, &[("link", name.as_str())], u64::from(is_reporting));
    }
    if !is_reporting || view.links.is_empty() {
        return;
    }
    let streams = by_link(survey(view, everywhere));
    for (name, link) in active() {
        let own = ("link", name.as_str());
        committed(page, own, link);
        open_move(link, now).iter().flat_map(|record| &record.roll_call).for_each(|all| roll_call(page, own, all));
        copying(page, own, link, streams.get(name).map_or(&[][..], Vec::as_slice), now);
        let is_recent = |at: Timestamp| now.0.saturating_sub(at.0) < DRIFT_MAXIMUM_AGE;
        let drift = links.drift(link.id).filter(|_| links.compared_at(link.id).is_some_and(is_recent));
        page.add(&names::LINK_DRIFT, &[own], drift.map(|drift| number(drift.len())));
        if let Some(measurement) = monitor.current(link, Instant::now()) {
            readiness(page, own, &measurement);
            measurement.groups.iter().for_each(|list| groups(page, own, list));
        }
    }
}

/// The label `link` with its value.
type Own<'a> = (&'static str, &'a str);

fn committed(page: &mut dyn Series, own: Own<'_>, link: &Link) {
    let labels = [own, ("primary", link.primary.as_str()), ("standby", link.standby().as_str())];
    page.count(&names::LINK_INFORMATION, &labels, 1);
    page.add(&names::LINK_RPO_OBJECTIVE, &[own], link.spec.objective.rpo_seconds.map(f64::from));
    page.add(&names::LINK_RTO_OBJECTIVE, &[own], link.spec.objective.rto_seconds.map(f64::from));
    page.count(&names::LINK_UNDECIDED, &[own], u64::from(link.undecided));
}

fn roll_call(page: &mut dyn Series, own: Own<'_>, roll_call: &RollCall) {
    for (role, kind) in [(Role::Producers, "producers"), (Role::Consumers, "consumers")] {
        for (presence, state) in PRESENCES {
            let count = roll_call.count(role, presence);
            page.count(&names::LINK_ROLL_CALL, &[own, ("kind", kind), ("state", state)], count.into());
        }
    }
}

fn copying(page: &mut dyn Series, own: Own<'_>, link: &Link, streams: &[StreamSurvey<'_>], now: Timestamp) {
    let Loss { rpo_seconds, not_copied, .. } = Loss::of(link, streams, now);
    page.add(&names::LINK_RPO, &[own], rpo_seconds);
    page.add(&names::LINK_LAG, &[own], not_copied.map(approximate));
    for (state, word) in STATES {
        let count = streams.iter().filter(|stream| stream.condition.state == state).count();
        page.value(&names::LINK_STREAMS, &[own, ("state", word)], number(count));
    }
    for stream in streams.iter().filter(|stream| protects(link, stream)) {
        page.count(&names::LINK_STREAM_INFORMATION, &[own, ("stream", stream.committed.spec.name.as_str())], 1);
    }
}

fn readiness(page: &mut dyn Series, own: Own<'_>, Measurement { began, readiness, .. }: &Measurement) {
    page.value(&names::LINK_CHECK_AGE, &[own], began.elapsed().as_secs_f64());
    page.add(&names::LINK_RTO, &[own], readiness.rto_seconds);
    for (verdict, word) in VERDICTS {
        page.count(&names::LINK_READINESS, &[own, ("verdict", word)], u64::from(readiness.verdict == verdict));
        for check in &readiness.checks {
            let labels = [own, ("check", check.subject.as_str()), ("verdict", word)];
            page.count(&names::LINK_CHECK, &labels, u64::from(check.verdict == verdict));
        }
    }
}

fn groups(page: &mut dyn Series, own: Own<'_>, GroupList { items, missing, .. }: &GroupList) {
    let known = items.iter().filter_map(|group| Some((group.repeated_messages?, group.name.as_str())));
    let mut known: Vec<(u64, &str)> = known.collect();
    // A broker that did not answer may have further groups.
    if missing.is_empty() {
        let unsynced = items.iter().filter(|group| group.why.is_some() || group.repeated_messages.is_none());
        page.value(&names::LINK_GROUPS, &[own], number(items.len()));
        page.value(&names::LINK_UNSYNCED_GROUPS, &[own], number(unsynced.count()));
        let total = known.iter().map(|(repeated, _)| *repeated).fold(0, u64::saturating_add);
        page.add(&names::LINK_REPEATED, &[own], (known.len() == items.len()).then(|| approximate(total)));
    }
    known.sort_by_key(|(repeated, _)| Reverse(*repeated));
    for (repeated, group) in known.into_iter().take(MOST_GROUPS) {
        page.count(&names::LINK_GROUP_REPEATED, &[own, ("group", group)], repeated);
    }
}

fn number(count: usize) -> f64 {
    approximate(u64::try_from(count).unwrap_or(u64::MAX))
}

#[cfg(test)]
#[path = "metrics_tests.rs"]
pub(super) mod tests;
