//! Checks whether the standby could take over now, the expected data loss, and the duration.
//!
//! Each check is a pure function of its input. Only [`assess`] queries instances.

pub mod buses;
pub mod majority;
pub mod objective;
mod primary;
pub(crate) mod rule;

use std::collections::BTreeSet;

use causeway_api::link::{GroupList, GroupView, LinkFigures};
use causeway_api::readiness::{Check, Readiness, Verdict};
use causeway_core::audit::Trail;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::link::{Direction, Link};
use causeway_core::name::Name;
use causeway_core::run_state::RunState;
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_core::verified::Verified;
use causeway_replication::clock;
use causeway_replication::gauge::PartitionFigures;
use causeway_replication::request_error::RequestError;
use causeway_runtime::status::survey::StreamSurvey;

use crate::context::Context;
use crate::group_list::groups;
use crate::links::board::{Findings, KnownDrift};
use crate::links::delayed::backlog;
use crate::links::delayed::backlog::Waiting;
use crate::links::offset_sync::keeps_groups;
use crate::links::standby::{Standby, look};
use crate::summary::{figures, findings, surveys};
use crate::text::{counted, named};

/// Maximum age of the last rehearsal, in days.
const REHEARSED_DAYS: i64 = 180;

const DAY_MILLISECONDS: i64 = 86_400_000;

/// Readiness of a link, and the consumer groups that were compared for it.
pub type Assessment = (Readiness, Option<GroupList>);

/// Runs all checks. `view` is the part of `whole` that the user may see.
pub async fn assess(context: &Context, whole: &State, view: &State, link: &Link, sees_buses: bool) -> Assessment {
    let instances = &context.instances;
    let (closed, standby, consumers, waiting) = tokio::join!(
        primary::closed(context, view, link),
        look(instances, view, link),
        groups(context, view, link),
        backlog::look(instances, (&link.primary, link.standby()))
    );
    let (now, findings) = (clock::now(), findings(context, view, link));
    let streams = surveys(context, view).remove(&link.spec.name).unwrap_or_default();
    let LinkFigures { rpo_seconds, lag_messages, .. } = figures(context, link, &streams, now);
    let whole_standby = standby.as_ref().ok().filter(|standby| standby.away.is_empty());
    let rto_seconds = whole_standby.map(|standby| standby.opens_within.as_secs_f64());
    let suspect = if whole_standby.is_some() { &link.primary } else { link.standby() };
    let compared = consumers.as_ref().ok().cloned();
    let mut checks = vec![
        copying(link, &streams, suspect),
        primary::add(topics(link, &findings, suspect), &link.primary, closed),
        copies(&streams),
        of_standby(link, standby),
        settings(link, context.links.drift(link.id)),
        of_consumers(link, consumers, suspect),
        of_delayed(link, waiting),
        check("decision", majority::rate(&*context.cluster, view, link)),
        rehearsal(&whole.audit, link, now),
    ];
    checks.extend(objective::check(link, &streams, rto_seconds, now));
    checks.extend(rule::check(context, view, link));
    checks.extend(buses::check(view, link, sees_buses));
    let readiness = Readiness {
        link: link.spec.name.clone(),
        at: now,
        primary: link.primary.clone(),
        standby: link.standby().clone(),
        verdict: checks.iter().map(|check| check.verdict).max().unwrap_or(Verdict::NotReady),
        rpo_seconds,
        lag_messages,
        rto_seconds,
        checks,
    };
    (readiness, compared)
}

fn check(subject: &str, (verdict, message, advice): (Verdict, String, Option<String>)) -> Check {
    Check { subject: subject.to_owned(), verdict, message, advice }
}

/// Lag of several streams, as far as it is known.
#[derive(Debug, Default, PartialEq, Eq)]
struct KnownLag<'a> {
    messages: u64,
    /// Source brokers with a known lag in all queues.
    known: BTreeSet<&'a str>,
    /// Source brokers with an unknown lag in some queues.
    unknown: BTreeSet<&'a str>,
}

impl<'a> KnownLag<'a> {
    fn of(streams: &'a [&'a StreamSurvey<'a>]) -> Self {
        let mut lag = Self::default();
        for partition in streams.iter().flat_map(|stream| stream.current()) {
            let broker = partition.committed.source_broker(partition.id);
            match partition.figures.as_ref().and_then(PartitionFigures::lag_messages) {
                Some(messages) => {
                    lag.messages = lag.messages.saturating_add(messages);
                    lag.known.insert(broker);
                }
                None => {
                    lag.unknown.insert(broker);
                }
            }
        }
        lag.known.retain(|broker| !lag.unknown.contains(broker));
        lag
    }
}

/// Checks that every topic is copied from the primary. `suspect` is the instance to test if one does not answer.
fn copying(link: &Link, streams: &[StreamSurvey<'_>], suspect: &Name) -> Check {
    let name = &link.spec.name;
    let protects = |stream: &&StreamSurvey<'_>| {
        stream.committed.spec.source.instance == link.primary && link.spec.selects_stream(stream.committed)
    };
    let protecting: Vec<_> = streams.iter().filter(protects).collect();
    let in_states = |states: &[RunState]| -> Vec<&Name> {
        let found = protecting.iter().filter(|stream| states.contains(&stream.condition.state));
        found.map(|stream| &stream.committed.spec.name).collect()
    };
    let stopped =
        in_states(&[RunState::Paused, RunState::Pausing, RunState::Blocked, RunState::Faulted, RunState::Deleting]);
    let late = in_states(&[RunState::Ready, RunState::Starting, RunState::CatchingUp]);
    let reported = if link.desired == DesiredState::Paused {
        let advice = format!("causeway link resume {name}");
        (Verdict::NotReady, "the link is paused: nothing is copied".to_owned(), Some(advice))
    } else if protecting.is_empty() {
        (Verdict::NotReady, "no topic is copied yet".to_owned(), Some(format!("causeway link show {name}")))
    } else if let Some(first) = stopped.first() {
        let message = format!("{} not copied now: {}", is_or_are(stopped.len(), "topic"), named(&stopped));
        let why = protecting.iter().find(|stream| stream.committed.spec.name == **first);
        let why = why.and_then(|stream| stream.condition.why.as_ref());
        let message = why.map_or_else(|| message.clone(), |why| format!("{message}; {why}"));
        let lag = KnownLag::of(&protecting);
        let is_away = |stream: &&StreamSurvey<'_>| {
            matches!(stream.condition.code, Some(ErrorCode::Unreachable | ErrorCode::TimedOut))
        };
        if !protecting.iter().any(is_away) {
            (Verdict::NotReady, message, Some(format!("causeway stream show {first}")))
        } else if *suspect != link.primary {
            (Verdict::NotReady, message, Some(format!("causeway instance test {suspect}")))
        } else if !lag.known.is_empty() && !lag.unknown.is_empty() {
            let waiting = is_or_are(usize::try_from(lag.messages).unwrap_or(usize::MAX), "message");
            let (away, others) = (named(&lag.unknown), named(&lag.known));
            let message = format!(
                "no answer from {away} of {suspect}, so the lag there is not known; {waiting} not copied yet from \
                 {others}"
            );
            (Verdict::AtRisk, message, Some(format!("causeway instance test {suspect}")))
        } else {
            // An unreachable primary is the case for which the standby exists, so it is no reason against a failover.
            let (primary, standby) = (&link.primary, link.standby());
            let advice = format!("where {primary} is lost: causeway link failover {name} --to {standby}");
            (Verdict::AtRisk, message, Some(advice))
        }
    } else if !late.is_empty() {
        let message = format!("{} still being copied: {}", is_or_are(late.len(), "topic"), named(&late));
        (Verdict::AtRisk, message, Some("wait until they have caught up".to_owned()))
    } else if let Some(stream) = protecting.iter().find(|stream| stream.leaves_messages()) {
        let (name, why) = (&stream.committed.spec.name, stream.condition.why.as_deref().unwrap_or_default());
        (Verdict::AtRisk, format!("{name} is not copied whole: {why}"), Some(format!("causeway stream show {name}")))
    } else {
        (Verdict::Ready, format!("{} copied to the end", is_or_are(protecting.len(), "topic")), None)
    };
    check("copying", reported)
}

fn is_or_are(count: usize, thing: &str) -> String {
    format!("{} {}", counted(count, thing), if count == 1 { "is" } else { "are" })
}

/// Checks that the link follows every selected topic.
fn topics(link: &Link, findings: &Findings, suspect: &Name) -> Check {
    let reported = match (&findings.failure, findings.left_out.first_key_value()) {
        (Some(RequestError { why, .. }), _) => {
            let message = format!("new topics are not found now: {why}");
            (Verdict::AtRisk, message, Some(format!("causeway instance test {suspect}")))
        }
        (None, Some((topic, why))) => {
            let message = format!("{} left out; {topic}: {why}", is_or_are(findings.left_out.len(), "selected topic"));
            (Verdict::AtRisk, message, Some(format!("causeway link show {}", link.spec.name)))
        }
        (None, None) => (Verdict::Ready, "every selected topic is followed".to_owned(), None),
    };
    check("topics", reported)
}

/// Checks that verification found no differences between copies and their sources.
fn copies(streams: &[StreamSurvey<'_>]) -> Check {
    let mut compared = 0_u64;
    let mut wrong = Vec::new();
    for stream in streams {
        let figures = stream.partitions.iter().filter_map(|partition| partition.figures.as_ref());
        let verified: Vec<&Verified> = figures.map(|figures| &figures.verified).collect();
        compared = verified.iter().map(|verified| verified.messages).fold(compared, u64::saturating_add);
        if verified.iter().any(|verified| verified.differences != [0; 5]) {
            wrong.push(&stream.committed.spec.name);
        }
    }
    let reported = if let Some(first) = wrong.first() {
        let message =
            format!("copies of {} differ from their sources: {}", counted(wrong.len(), "topic"), named(&wrong));
        (Verdict::AtRisk, message, Some(format!("causeway stream verify {first}")))
    } else if compared == 0 {
        (Verdict::Ready, "no message was compared with its copy yet".to_owned(), None)
    } else {
        let compared = counted(usize::try_from(compared).unwrap_or(usize::MAX), "message");
        (Verdict::Ready, format!("{compared} compared with their copies, and nothing differs"), None)
    };
    check("copies", reported)
}

/// Checks that the standby has the settings of the primary.
fn settings(link: &Link, drift: Option<KnownDrift>) -> Check {
    let advice = || Some(format!("causeway link drift {}", link.spec.name));
    let reported = match drift.map(|drift| drift.len()) {
        None => (Verdict::AtRisk, "this node has not compared the settings yet".to_owned(), advice()),
        Some(0) => (Verdict::Ready, format!("{} has the settings of {}", link.standby(), link.primary), None),
        Some(count) => (Verdict::AtRisk, format!("{} at {}", differs(count), link.standby()), advice()),
    };
    check("settings", reported)
}

fn differs(count: usize) -> String {
    format!("{} differ{}", counted(count, "setting"), if count == 1 { "s" } else { "" })
}

/// Checks that all brokers of the standby respond, have all topics and reject producers.
fn of_standby(link: &Link, found: Result<Standby, RequestError>) -> Check {
    let name = link.standby();
    let reported = match found {
        Err(RequestError { why, .. }) => (
            Verdict::NotReady,
            format!("{name} could not take over: {why}"),
            Some(format!("causeway instance test {name}")),
        ),
        Ok(Standby { away, .. }) if !away.is_empty() => {
            let brokers = named(away.iter().map(|(broker, why)| format!("{broker} ({why})")));
            let message = format!("{} of {name} cannot take over: {brokers}", counted(away.len(), "broker"));
            (Verdict::NotReady, message, Some(format!("causeway instance test {name}")))
        }
        Ok(Standby { missing, .. }) if !missing.is_empty() => {
            let message = format!("{} missing at {name}: {}", is_or_are(missing.len(), "topic"), named(missing));
            (Verdict::NotReady, message, Some(format!("causeway link show {}", link.spec.name)))
        }
        Ok(Standby { open, .. }) if link.is_closed(name) && !open.is_empty() => {
            let message = format!("producers can write to {} at {name}: {}", counted(open.len(), "topic"), named(open));
            let advice = format!(
                "if you opened them because {} is lost: causeway link failover {} --to {name}; otherwise take the \
                 write permission from them",
                link.primary, link.spec.name
            );
            (Verdict::AtRisk, message, Some(advice))
        }
        Ok(Standby { topics, .. }) => {
            let state = if link.is_closed(name) { " and closed to producers" } else { "" };
            (Verdict::Ready, format!("{name} answers; {} there{state}", is_or_are(topics, "topic")), None)
        }
    };
    check("standby", reported)
}

/// Checks that consumers could continue at their current offsets. `suspect` is the instance to test if one does not
/// answer.
fn of_consumers(link: &Link, groups: Result<GroupList, RequestError>, suspect: &Name) -> Check {
    let name = &link.spec.name;
    let reported = match groups {
        Err(_) if !keeps_groups(link) => {
            let message =
                "no consumer group's offsets are replicated: each would begin where its settings say".to_owned();
            let advice =
                (link.spec.direction == Direction::OneWay).then(|| format!("causeway link update {name} --group '*'"));
            (if advice.is_some() { Verdict::AtRisk } else { Verdict::Ready }, message, advice)
        }
        Err(error) => {
            let message = format!("offsets of consumer groups are unknown: {error}");
            (Verdict::AtRisk, message, Some(format!("causeway instance test {suspect}")))
        }
        Ok(GroupList { missing, .. }) if !missing.is_empty() => {
            let message = format!("offsets of consumer groups are known only in part: {}", missing.join("; "));
            (Verdict::AtRisk, message, Some(format!("causeway link groups {name}")))
        }
        Ok(GroupList { items: groups, .. }) => {
            let is_unkept = |group: &&GroupView| group.why.is_some() || group.repeated_messages.is_none();
            let unkept: BTreeSet<&String> = groups.iter().filter(is_unkept).map(|group| &group.name).collect();
            let repeated = groups.iter().filter_map(|group| group.repeated_messages).fold(0, u64::saturating_add);
            let repeated = counted(usize::try_from(repeated).unwrap_or(usize::MAX), "message");
            if unkept.is_empty() {
                let message = format!(
                    "{} replicated; {repeated} would be consumed again",
                    is_or_are(groups.len(), "consumer group")
                );
                (Verdict::Ready, message, None)
            } else {
                let message = format!(
                    "{} not replicated, or only in part: {}",
                    is_or_are(unkept.len(), "consumer group"),
                    named(unkept)
                );
                (Verdict::AtRisk, message, Some(format!("causeway link groups {name}")))
            }
        }
    };
    check("consumers", reported)
}

/// Checks what would happen to delayed messages that are not due yet.
fn of_delayed(link: &Link, waiting: Result<Waiting, RequestError>) -> Check {
    let (name, primary, standby) = (&link.spec.name, &link.primary, link.standby());
    let reported = match waiting {
        Err(RequestError { why, .. }) => {
            (Verdict::AtRisk, format!("how many messages wait for their time at {primary} is not known: {why}"), None)
        }
        Ok(Waiting { messages: None, .. }) => {
            (Verdict::Ready, format!("{primary} does not tell how many messages wait for their time"), None)
        }
        Ok(Waiting { messages: Some(0), .. }) => {
            (Verdict::Ready, format!("no message waits for its time at {primary}"), None)
        }
        Ok(Waiting { messages: Some(count), obstacle }) => {
            let messages = counted(usize::try_from(count).unwrap_or(usize::MAX), "message");
            if let Some(obstacle) = obstacle.filter(|_| link.spec.delayed) {
                (Verdict::AtRisk, format!("{messages} are not due yet; {obstacle}"), None)
            } else if link.spec.delayed {
                let message = format!("{messages} that are not due yet would be delivered at {standby}");
                (Verdict::Ready, message, None)
            } else {
                let message = format!("{messages} that are not due yet would be lost with {primary}");
                (Verdict::AtRisk, message, Some(format!("causeway link update {name} --delayed")))
            }
        }
    };
    check("delayed", reported)
}

/// Checks that a switchover or failover was carried out recently.
fn rehearsal(trail: &Trail, link: &Link, now: Timestamp) -> Check {
    let name = &link.spec.name;
    let is_rehearsal = |action: &str| matches!(action, "link.switchover" | "link.failover");
    let last = trail.records().rev().find(|record| {
        is_rehearsal(&record.request.action) && record.request.subject == name.as_str() && record.result == "done"
    });
    let days = last.map(|last| now.0.saturating_sub(last.at.0).max(0) / DAY_MILLISECONDS);
    let advice = || Some(format!("causeway link switchover {name} --to {} --dry-run", link.standby()));
    let reported = match days {
        _ if link.spec.direction == Direction::TwoWay => {
            (Verdict::Ready, "both instances take producers: there is nothing to switch".to_owned(), None)
        }
        None => (Verdict::AtRisk, "the audit trail knows of no switchover".to_owned(), advice()),
        Some(days) if days > REHEARSED_DAYS => {
            (Verdict::AtRisk, format!("the last switchover was {days} days ago"), advice())
        }
        Some(0) => (Verdict::Ready, "the last switchover was today".to_owned(), None),
        Some(days) => {
            let days = usize::try_from(days).unwrap_or(usize::MAX);
            (Verdict::Ready, format!("the last switchover was {} ago", counted(days, "day")), None)
        }
    };
    check("rehearsal", reported)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use causeway_core::error_code::ErrorCode;
    use causeway_core::partition::PartitionId;
    use causeway_runtime::status::StatusBoard;
    use causeway_runtime::status::survey::survey;

    use super::*;
    use causeway_test_support::two_streams::{name, two_streams, with_a_link};

    #[test]
    fn the_standby_has_to_be_there_whole_and_closed() {
        let view = with_a_link();
        let link = &view.links[&name("dr")];
        let sound = Standby { topics: 2, ..Standby::default() };
        let some = BTreeSet::from(["orders".to_owned()]);
        let away = RequestError { code: ErrorCode::Unreachable, why: "no broker answers".to_owned() };
        let half = BTreeMap::from([("broker-b".to_owned(), "it has no master".to_owned())]);
        for (found, expected) in [
            (Ok(sound.clone()), Verdict::Ready),
            (Ok(Standby { open: some.clone(), ..sound.clone() }), Verdict::AtRisk),
            (Ok(Standby { away: half, ..sound.clone() }), Verdict::NotReady),
            (Ok(Standby { missing: some, ..sound }), Verdict::NotReady),
            (Err(away), Verdict::NotReady),
        ] {
            let check = of_standby(link, found);
            assert_eq!((check.verdict, check.advice.is_none()), (expected, expected == Verdict::Ready), "{check:?}");
        }
    }

    #[test]
    fn consumers_go_on_where_all_groups_have_their_places() {
        let view = with_a_link();
        let link = &view.links[&name("dr")];
        let group = |repeated_messages, why: Option<&str>| GroupView {
            name: "billing".to_owned(),
            home: None,
            queues: 1,
            repeated_messages,
            why: why.map(str::to_owned),
            held_back: None,
        };
        let list = |items| GroupList { items, ..GroupList::default() };
        let verdict = |groups| of_consumers(link, Ok(list(groups)), &link.primary).verdict;
        assert_eq!(verdict(vec![group(Some(4), None)]), Verdict::Ready);
        assert_eq!(verdict(vec![group(Some(4), None), group(None, None)]), Verdict::AtRisk);
        assert_eq!(verdict(vec![group(Some(0), Some("it is left alone"))]), Verdict::AtRisk);
        let partly = GroupList { missing: vec!["broker b does not answer".to_owned()], ..list(Vec::new()) };
        let check = of_consumers(link, Ok(partly), &link.primary);
        assert!(check.verdict == Verdict::AtRisk && check.message.contains("broker b"), "{check:?}");
    }

    #[test]
    fn settings_that_were_not_compared_are_not_taken_for_equal() {
        let view = with_a_link();
        let link = &view.links[&name("dr")];
        assert_eq!(settings(link, None).verdict, Verdict::AtRisk);
        assert_eq!(settings(link, Some(KnownDrift::new())).verdict, Verdict::Ready);
    }

    #[test]
    fn the_lag_is_reported_as_far_as_it_is_known() {
        let (mut view, board) = (two_streams(), StatusBoard::default());
        let ids: Vec<PartitionId> = view.partitions.keys().take(2).cloned().collect();
        for id in &ids {
            board.partition(id, view.partitions[id].epoch, Timestamp(1)).set_durable(3, None);
        }
        board.gauge(&ids[0]).unwrap().set_source(3, 8);
        view.partitions.get_mut(&ids[1]).unwrap().queue.broker = Some("other".to_owned());
        let streams = survey(&view, &board);
        let orders = [&streams[0]];
        let lag = KnownLag::of(&orders);
        assert_eq!((lag.messages, lag.known.len()), (5, 1));
        assert_eq!(lag.unknown, BTreeSet::from(["other"]));
    }
}
