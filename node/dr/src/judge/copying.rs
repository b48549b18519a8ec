//! Findings about the primary, its topics and their copies.

use std::collections::BTreeSet;

use causeway_core::format::approximate;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::partition::{MAXIMUM_RESOLVED_FAULTS, Partition};
use causeway_core::rate_limit::RateLimit;
use causeway_core::run_state::RunState;
use causeway_core::site::Obstacle;
use causeway_core::stream::DesiredState;
use causeway_core::verified::DifferenceKind;
use causeway_replication::gauge::PartitionFigures;
use causeway_runtime::status::survey::{PartitionSurvey, StreamSurvey};

use super::{Finding, Streams, any};
use crate::links::scope::has_moved;
use crate::observe::{Fact, Facts};
use crate::offsets::skips::left_out;

/// Smallest backlog whose duration is estimated. The rate of a link with less says little about its speed.
const LONG_BACKLOG: u64 = 100_000;

pub(super) fn find(facts: &Facts<'_>) -> Vec<Finding> {
    [vec![liveness(facts), backlog(facts)], streams(facts), topics(facts), copies(facts)]
        .into_iter()
        .flatten()
        .flatten()
        .collect()
}

fn liveness(facts: &Facts<'_>) -> Option<Finding> {
    Some(match &facts.instances.silent_at_primary {
        Fact::NotAsked => return None,
        Fact::Unknown(failure) => Finding::PrimaryAway(failure.clone()),
        Fact::Known(silent) if silent.is_empty() => Finding::PrimaryAnswers,
        Fact::Known(silent) => {
            let answers =
                |part: &&PartitionSurvey<'_>| silent.iter().all(|away| away != part.committed.source_broker(part.id));
            let others = facts.outgoing().flat_map(StreamSurvey::current).filter(answers);
            Finding::PrimaryBrokersAway(
                silent.clone(),
                others.filter_map(|part| part.figures.as_ref()?.lag_messages()).sum(),
            )
        }
    })
}

/// A backlog that would outlast the deadline. A switchover lifts the link's rate limit, so its speed is then unknown.
fn backlog(facts: &Facts<'_>) -> Option<Finding> {
    let behind = facts.outgoing().filter(|stream| progress(stream) == Progress::Behind).flat_map(StreamSurvey::current);
    let messages = behind.filter_map(|part| part.figures.as_ref()?.lag_messages()).sum();
    let is_measured =
        messages >= LONG_BACKLOG && facts.node.rate > 0.0 && facts.link.spec.rate_limit == RateLimit::default();
    let seconds = is_measured.then(|| approximate(messages) / facts.node.rate)?;
    (seconds > f64::from(facts.asker.view.usual_deadline(facts.link, 0)))
        .then_some(Finding::LongBacklog(messages, seconds))
}

/// None if there are none.
fn some<'a>(streams: impl Iterator<Item = &'a StreamSurvey<'a>>) -> Option<Streams> {
    let mut streams = streams.peekable();
    let why = streams.peek()?.condition.why.clone();
    Some(Streams { why, names: streams.map(|stream| stream.committed.spec.name.clone()).collect() })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Current,
    Behind,
    Interrupted,
    /// An operator has to act.
    Stopped,
}

fn progress(stream: &StreamSurvey<'_>) -> Progress {
    let has_ended = !stream.partitions.is_empty() && stream.current().next().is_none();
    match stream.condition.state {
        _ if has_ended && stream.committed.desired == DesiredState::Running => Progress::Current,
        RunState::Running => Progress::Current,
        RunState::Blocked if !stream.is_slow() => Progress::Interrupted,
        RunState::Blocked | RunState::Ready | RunState::Starting | RunState::CatchingUp => Progress::Behind,
        // A switchover does not need the copies of delayed messages.
        _ if stream.committed.keeps_delayed() => Progress::Interrupted,
        RunState::Paused | RunState::Pausing | RunState::Faulted | RunState::Deleting => Progress::Stopped,
    }
}

fn streams(facts: &Facts<'_>) -> Vec<Option<Finding>> {
    let (view, link) = (facts.asker.view, facts.link);
    let with = |wanted| some(facts.outgoing().filter(|stream| progress(stream) == wanted));
    let stopped = with(Progress::Stopped);
    let obstacle = view.switchover_obstacle(link, &link.primary).and_then(|obstacle| match obstacle {
        Obstacle::Undecided { .. } => Some(Finding::Undecided(obstacle)),
        _ => stopped.is_none().then_some(Finding::WayBackStopped(obstacle)),
    });
    let mut without_way_back = view.topics_without_reverse_stream(link).into_iter().map(|found| found.source);
    let has_unknown_lag = facts.outgoing().flat_map(StreamSurvey::current).any(|part| part.committed.has_unknown_lag());
    let is_filtered = |stream: &&StreamSurvey<'_>| {
        !stream.committed.keeps_delayed() && !stream.committed.spec.rules.select_everything()
    };
    vec![
        (link.desired == DesiredState::Paused).then_some(Finding::LinkPaused),
        (facts
            .node
            .streams
            .iter()
            .all(|stream| stream.committed.keeps_delayed() || !link.spec.selects_stream(stream.committed)))
        .then_some(Finding::NoTopics),
        stopped.map(Finding::TopicsStopped),
        with(Progress::Interrupted).map(Finding::TopicsInterrupted),
        with(Progress::Behind).map(Finding::TopicsBehind),
        some(facts.outgoing().filter(|stream| stream.leaves_messages())).map(Finding::QueuesEnded),
        some(facts.outgoing().filter(is_filtered)).map(Finding::TopicsFiltered),
        some(facts.outgoing().filter(|stream| may_have_left_out(stream))).map(Finding::SkipsUncounted),
        has_unknown_lag.then_some(Finding::LagUnknown),
        obstacle,
        some(facts.node.streams.iter().filter(|stream| is_stuck_way_back(link, stream)))
            .map(Finding::WayBackInterrupted),
        without_way_back.find(|end| end.instance == link.primary).map(|end| Finding::WayBackMissing(end.topic)),
    ]
}

/// True if a stream from the standby has messages to read, and cannot go on.
fn is_stuck_way_back(link: &Link, stream: &StreamSurvey<'_>) -> bool {
    let is_stuck = |part: &PartitionSurvey<'_>| {
        matches!(part.condition.state, RunState::Blocked | RunState::Faulted)
            && part.figures.as_ref().and_then(PartitionFigures::lag_messages) > Some(0)
    };
    stream.committed.spec.target.instance == link.primary
        && link.spec.selects_stream(stream.committed)
        && matches!(progress(stream), Progress::Interrupted | Progress::Stopped)
        && stream.current().any(is_stuck)
}

/// True if a stream may have passed messages without a copy, and without a record of their offsets.
fn may_have_left_out(stream: &StreamSurvey<'_>) -> bool {
    let has_forgotten =
        |partition: &Partition| partition.resolved.len() >= MAXIMUM_RESOLVED_FAULTS && !left_out(partition).is_empty();
    stream.committed.spec.delivery.dead_letters.is_some() || stream.current().any(|part| has_forgotten(part.committed))
}

fn topics(facts: &Facts<'_>) -> Vec<Option<Finding>> {
    let (link, left_out) = (facts.link, &facts.node.topics.left_out);
    let mut found = vec![
        facts.instances.primary.failure().cloned().map(Finding::PrimaryUnknown),
        link.unopened().map(|rest| Finding::PrimaryUnopened(rest.why.clone())),
        facts.node.topics.failure.clone().map(Finding::TopicsUnknown),
        left_out
            .first_key_value()
            .map(|(topic, why)| Finding::TopicsLeftOut(left_out.len(), topic.clone(), why.clone())),
    ];
    let Some(primary) = facts.instances.primary.known() else { return found };
    let unreadable = || primary.unread.iter().filter(|(_, unread)| unread.unreadable > 0);
    let messages = unreadable().map(|(_, unread)| unread.unreadable).sum();
    // Brokers that elect another master can undo a switchover.
    let was_opened = has_moved(link) && link.operation.is_none();
    found.extend([
        any(unreadable().map(|(topic, _)| topic.clone()), |topics| Finding::QueuesUnreadable(topics, messages)),
        Some(primary.uncounted()).filter(|messages| *messages > 0).map(Finding::NewQueues),
        any(primary.unfollowed.iter().filter(|topic| !left_out.contains_key(*topic)).cloned(), Finding::TopicsNew),
        any(primary.closed.iter().filter(|_| was_opened).cloned(), Finding::TopicsClosed),
        any(primary.silent_name_servers.clone(), Finding::NameServersSilent),
    ]);
    found
}

fn copies(facts: &Facts<'_>) -> Vec<Option<Finding>> {
    use DifferenceKind::{Different, Missing};
    let (view, link) = (facts.asker.view, facts.link);
    let is_due = |stream: &StreamSurvey<'_>| view.needs_retarget(link, stream.committed);
    if view.is_comparing(link) || facts.outgoing().any(is_due) {
        // New streams have no checkpoints that would show a loss.
        let lost = facts.instances.primary.known().into_iter().flat_map(|primary| &primary.missing);
        let lost =
            BTreeSet::from_iter(lost.chain(facts.instances.lost_at_primary.known().into_iter().flatten()).cloned());
        return vec![Some(Finding::Comparing(facts.node.comparison.clone())), any(lost, Finding::PrimaryLostMessages)];
    }
    let lacking = facts.outgoing().flat_map(StreamSurvey::current).map(lacking).sum();
    let lost = |topics: &Fact<Vec<String>>| topics.known().cloned().unwrap_or_default();
    let unknown = |at: &Name, lost: &Fact<_>| Some(Finding::CopiesUnknown(at.clone(), lost.failure()?.clone()));
    let selected = || facts.node.streams.iter().filter(|stream| facts.link.spec.selects_stream(stream.committed));
    let lacks_copies = |stream: &&StreamSurvey<'_>| {
        stream.committed.spec.source.instance == *facts.from
            && differences(stream).any(|kind| matches!(kind, Missing | Different))
    };
    let differs = |stream: &&StreamSurvey<'_>| !lacks_copies(stream) && differences(stream).next().is_some();
    let is_inexact = |stream: &&StreamSurvey<'_>| {
        stream.current().any(|part| part.committed.overlap().is_some_and(|overlap| overlap.is_inexact))
    };
    vec![
        (lacking > 0).then_some(Finding::Filling(lacking)),
        any(lost(&facts.instances.lost_at_standby), Finding::StandbyLostMessages),
        any(lost(&facts.instances.lost_at_primary), Finding::PrimaryLostMessages),
        some(selected().filter(lacks_copies)).map(Finding::CopiesMissing),
        some(selected().filter(differs)).map(Finding::CopiesDiffer),
        some(selected().filter(is_inexact)).map(Finding::ComparisonInexact),
        unknown(facts.link.standby(), &facts.instances.lost_at_standby)
            .or_else(|| unknown(&facts.link.primary, &facts.instances.lost_at_primary)),
    ]
}

/// Messages that a comparison found missing, and that are not copied yet. The checkpoint is a moment behind.
fn lacking(PartitionSurvey { committed, figures, .. }: &PartitionSurvey<'_>) -> u64 {
    let copied = committed.overlap().zip(figures.as_ref().and_then(|figures| figures.durable_next));
    copied.map_or(u64::MAX, |(overlap, next)| overlap.lacking_from(next)).min(committed.lacking())
}

/// Kinds of differences that verification has found.
fn differences<'a>(stream: &'a StreamSurvey<'_>) -> impl Iterator<Item = DifferenceKind> + 'a {
    let counts = stream.partitions.iter().filter_map(|part| Some(part.figures.as_ref()?.verified.differences));
    counts
        .flat_map(|counts| DifferenceKind::ALL.into_iter().zip(counts))
        .filter(|(_, count)| *count > 0)
        .map(|(kind, _)| kind)
}
