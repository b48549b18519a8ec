//! State and metrics of targets and sources. They are committed, so every node shows the same.

use causeway_api::bus::{ReaderStatus, StopView};
use causeway_api::bus_rule::{TargetParameter, TargetType};
use causeway_core::bus::{Counts, Origin, Reader, ReaderId, Stop};
use causeway_core::error_code::ErrorCode;
use causeway_core::privacy::Audience;
use causeway_core::run_state::RunState;
use causeway_core::state::State;
use causeway_runtime::dead_letters::Census;
use causeway_runtime::telemetry::{Series, names};
use causeway_targets::kinds::{Driver, KINDS, Key, Kind, Use};

/// Type of a source, as commands call it.
#[must_use]
pub fn kind_of(origin: &Origin) -> &'static str {
    match origin {
        Origin::Application => "application",
        Origin::Rocketmq(_) => "rocketmq",
        Origin::Kafka(_) => "kafka",
        Origin::Webhook(_) => "webhook",
        Origin::Schedule(_) => "schedule",
    }
}

/// The status of all sources that read, then of all targets.
pub fn all(audience: Audience, view: &State, letters: &Census) -> impl Iterator<Item = ReaderStatus> {
    view.readers.iter().filter_map(move |(id, reader)| of(audience, view, letters, id, reader))
}

/// The types of targets, for forms.
#[must_use]
pub fn target_types() -> Vec<TargetType> {
    let parameter = |(key, is_shared): (&Key, bool)| TargetParameter {
        name: key.name.to_owned(),
        aliases: key.aliases.iter().map(ToString::to_string).collect(),
        is_secret: key.usage == Use::Secret,
        is_per_event: key.usage == Use::PerEvent,
        is_shared,
        is_required: key.is_required,
        choices: key.choices.iter().map(ToString::to_string).collect(),
    };
    let shown = |kind: &Kind| TargetType {
        name: kind.name.to_owned(),
        aliases: kind.aliases.iter().map(ToString::to_string).collect(),
        is_built: !matches!(kind.driver, Driver::NotBuilt),
        parameters: kind.keys().map(parameter).collect(),
    };
    KINDS.iter().map(shown).collect()
}

/// Only operators get the id of an event, and a reason that can quote one.
#[must_use]
pub fn of(audience: Audience, view: &State, letters: &Census, id: &ReaderId, reader: &Reader) -> Option<ReaderStatus> {
    let (bus, rule, name, kind) = match id {
        ReaderId::Stream(name) => {
            let kind = &view.catalog.target_of(id)?.kind;
            (name.clone(), None, name.to_string(), Kind::named(kind).map_or(kind.as_str(), |kind| kind.name))
        }
        ReaderId::Source(name) => {
            let source = &view.catalog.sources.get(name)?.spec;
            (source.bus.clone(), None, name.to_string(), kind_of(&source.origin))
        }
        ReaderId::Target { rule, target } => {
            let kind = &view.catalog.rules.get(rule)?.spec.target(target)?.kind;
            (
                rule.bus.clone(),
                Some(rule.name.clone()),
                target.clone(),
                Kind::named(kind).map_or(kind.as_str(), |kind| kind.name),
            )
        }
    };
    let lag = reported_lag(view, id, reader);
    let (state, problem) = match (&reader.stop, &reader.progress.problem) {
        _ if reader.disabled_at.is_some() => (RunState::Paused, None),
        (Some(stop), _) => (RunState::Faulted, Some(&stop.problem)),
        (None, Some(problem)) => (RunState::Blocked, Some(problem)),
        (None, None) if reader.owner.is_none() || lag.is_none() => (RunState::Starting, None),
        (None, None) => (RunState::Running, None),
    };
    let stop = |Stop { at, event, .. }: &Stop| StopView {
        queue: at.queue.clone(),
        from: at.offsets.start,
        until: at.offsets.end,
        event: event.clone().filter(|_| audience == Audience::Operators),
    };
    Some(ReaderStatus {
        bus,
        rule,
        name,
        kind: kind.to_owned(),
        state,
        since: problem.map(|problem| problem.since),
        why: problem.map(|problem| problem.reason().seen_by(audience).to_owned()),
        code: problem.and_then(|problem| ErrorCode::of_number(problem.code)),
        stop: reader.stop.as_ref().map(stop),
        retrying: reader.extensions.retrying.as_ref().filter(|_| state == RunState::Blocked).map(stop),
        open_dead_letters: letters.of_target(view, id, reader),
        node: reader.owner.and_then(|owner| view.nodes.get(&owner)).map(|node| node.name.clone()),
        lag_events: lag.filter(|_| reader.runs()),
        replay_events: reader.replay_left(),
        counts: reader.progress.counts,
        is_event_stream: matches!(id, ReaderId::Stream(_)),
        instance: view.topic_read_by(id).map(|topic| topic.instance.clone()),
    })
}

/// The lag that a reader has last reported. That at the old primary of a link says nothing about the new one.
#[must_use]
pub fn reported_lag(view: &State, id: &ReaderId, reader: &Reader) -> Option<u64> {
    reader.progress.lag.filter(|_| view.topic_read_by(id) == view.topic_for(id).as_ref())
}

/// Adds the metrics of all readers. Only the leader calls this, so that a sum over nodes counts everything once.
pub fn collect(page: &mut dyn Series, view: &State, letters: &Census) {
    for status in all(Audience::Everyone, view, letters) {
        let rule = status.rule.as_ref().map_or("", |rule| rule.as_str());
        let labels = [
            ("bus", if status.is_event_stream { "" } else { status.bus.as_str() }),
            ("rule", rule),
            ("name", &status.name),
        ];
        let with = |label| [labels[0], labels[1], labels[2], label];
        let Counts { delivered, filtered, retries, dead_letters, dropped, missing } = status.counts;
        for (result, count) in [
            ("delivered", delivered),
            ("filtered", filtered),
            ("dead_letter", dead_letters),
            ("dropped", dropped),
            ("missing", missing),
        ] {
            page.count(&names::BUS_EVENTS, &with(("result", result)), count);
        }
        page.count(&names::BUS_RETRIES, &labels, retries);
        page.count(&names::BUS_OPEN_DEAD_LETTERS, &labels, status.open_dead_letters);
        status.lag_events.into_iter().for_each(|lag| page.count(&names::BUS_LAG, &labels, lag));
        for (state, word) in [
            (RunState::Starting, "starting"),
            (RunState::Running, "running"),
            (RunState::Paused, "paused"),
            (RunState::Blocked, "blocked"),
            (RunState::Faulted, "faulted"),
        ] {
            page.count(&names::BUS_STATE, &with(("state", word)), u64::from(status.state == state));
        }
    }
}
