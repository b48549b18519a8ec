//! Checks whether the standby could take over now, the expected data loss, and the duration.
//!
//! Each check is a pure function of its input. Only [`assess`] queries instances.

pub(crate) mod applications;
pub mod buses;
mod content;
mod instances;
pub mod majority;
pub mod objective;
pub mod other_links;
pub(crate) mod rule;

use std::collections::BTreeSet;
use std::time::Duration;

use causeway_api::link::{GroupList, GroupView};
use causeway_api::readiness::{Check, Readiness, Verdict};
use causeway_core::audit::Trail;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::link::{Direction, Link};
use causeway_core::name::Name;
use causeway_core::run_state::RunState;
use causeway_core::stream::DesiredState;
use causeway_core::verified::Verified;
use causeway_replication::clock;
use causeway_replication::gauge::PartitionFigures;
use causeway_replication::request_error::RequestError;
use causeway_runtime::status::survey::StreamSurvey;

use self::objective::Loss;
use crate::clients::{Clients, name_servers};
use crate::context::{Asker, Context};
use crate::delayed::backlog;
use crate::delayed::backlog::Waiting;
use crate::group_list::groups;
use crate::observe::proof::{Proof, prove};
use crate::offsets::sync::keeps_groups;
use crate::settings::own_groups::keep_own_groups;
use crate::settings::{self, Difference, Scope};
use crate::summary::{findings, surveys};
use crate::text::{counted, named};
use crate::topics::primary::{self, Primary};

/// Maximum age of the last rehearsal, in days.
const REHEARSED_DAYS: i64 = 180;

const DAY_MILLISECONDS: i64 = 86_400_000;

/// Readiness of a link, and what was found for it.
#[derive(Debug)]
pub struct Assessment {
    pub readiness: Readiness,
    /// None if no offsets are synced, or no instance answered.
    pub groups: Option<GroupList>,
    pub standby: Result<Proof, RequestError>,
    pub primary: Result<Primary, RequestError>,
    pub clients: Clients,
}

/// Runs all checks afresh.
pub async fn assess(context: &Context, asker: Asker<'_>, link: &Link) -> Assessment {
    let (instances, Asker { whole, view, .. }) = (&context.instances, asker);
    // Boxed, because together they are too large for the stack of a request.
    let (primary, standby, drift, consumers, clients, waiting, content) = tokio::join!(
        Box::pin(primary::look(instances, whole, link)),
        Box::pin(prove(instances, whole, link, link.standby())),
        Box::pin(differences(context, asker, link)),
        Box::pin(groups(context, view, link)),
        Box::pin(Clients::of(context, asker, link)),
        Box::pin(backlog::look(instances, (&link.primary, link.standby()))),
        Box::pin(content::check(context, view, link))
    );
    let (now, findings) = (clock::now(), findings(context, view, link));
    let streams = surveys(context, view).remove(&link.spec.name).unwrap_or_default();
    let Loss { rpo_seconds, lag_messages } = Loss::of(link, &streams, now).with(primary.as_ref().ok());
    let whole_standby = standby.as_ref().ok().filter(|standby| standby.away.is_empty());
    let name_servers = name_servers(context, whole, link);
    let noticed = applications::noticed_within(whole, link, &name_servers);
    let rto = whole_standby.filter(|standby| standby.problems.is_empty()).map(|standby| standby.opens_within + noticed);
    let rto_seconds = rto.as_ref().map(Duration::as_secs_f64);
    let suspect = if whole_standby.is_some() { &link.primary } else { link.standby() };
    let compared = consumers.as_ref().ok().cloned();
    let mut checks = vec![
        instances::with_unread(copying(link, &streams, suspect), link, primary.as_ref().ok()),
        instances::topics(link, &findings, &primary, suspect),
        content.unwrap_or_else(|| copies(&streams)),
        instances::standby(link, &standby),
        instances::settings(link, drift),
        of_consumers(link, consumers, suspect),
        applications::clients(link, &clients),
        applications::transactions(link, primary.as_ref().ok()),
        of_delayed(link, waiting),
        check("decision", majority::rate(&*context.cluster, view, link)),
        rehearsal(&whole.audit, link, now),
    ];
    checks.extend(objective::compare(link, rpo_seconds, rto_seconds));
    checks.extend(applications::routes(whole, link, &name_servers));
    checks.extend(rule::check(context, view, link));
    checks.extend(buses::check(view, link, asker.sees_everything));
    if link.extensions.is_spare {
        checks.clear();
    }
    checks.extend(other_links::check(asker, link, primary.as_ref().ok()));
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
        uncovered: applications::uncovered(link),
    };
    Assessment { readiness, groups: compared, standby, primary, clients }
}

/// Settings that differ, as far as the user may know of them.
async fn differences(context: &Context, asker: Asker<'_>, link: &Link) -> Result<Vec<Difference>, RequestError> {
    let (ends, mut found) =
        settings::look(&context.instances, asker.whole, link, Scope::Settings, &context.links).await?;
    if !asker.sees_everything {
        keep_own_groups(&ends, asker.view, link, &mut found).await?;
    }
    Ok(found.differences)
}

/// A check with these warnings, or with the sentence `otherwise` if there are none.
fn warned(subject: &str, warnings: &[String], advice: String, otherwise: String) -> Check {
    if warnings.is_empty() {
        return check(subject, (Verdict::Ready, otherwise, None));
    }
    check(subject, (Verdict::AtRisk, warnings.join("; "), Some(advice)))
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
            (Verdict::AtRisk, format!("{primary} does not tell how many messages wait for their time"), None)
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
    // Earlier releases stored only the first move. A switchover that was aborted is none.
    let first = link.both_ways_since.filter(|since| *since != link.created_at && !link.owns_standby());
    let last = link.extensions.moved_at.or(link.both_ways_since.and(last).map(|record| record.at)).or(first);
    let days = last.map(|last| now.0.saturating_sub(last.0).max(0) / DAY_MILLISECONDS);
    let advice = || Some(format!("causeway link switchover {name} --to {} --dry-run", link.standby()));
    let reported = match days {
        _ if link.spec.direction == Direction::TwoWay => {
            (Verdict::Ready, "both instances take producers: there is nothing to switch".to_owned(), None)
        }
        None => (Verdict::AtRisk, "the link has never been switched".to_owned(), advice()),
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

    use causeway_core::command::{CURRENT_VERSION, Command};
    use causeway_core::operation::OperationKind;
    use causeway_core::partition::PartitionId;
    use causeway_core::state::State;
    use causeway_runtime::status::StatusBoard;
    use causeway_runtime::status::survey::survey;

    use super::*;
    use causeway_test_support::two_streams::{NOW, Replica, name, two_streams, with_a_link};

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

    #[test]
    fn the_last_rehearsal_outlasts_the_audit_trail() {
        let mut replica = Replica::at(NOW);
        (replica.state, replica.index) = (with_a_link(), 100);
        let after = |view: &State, days: i64| {
            rehearsal(&Trail::default(), &view.links[&name("dr")], Timestamp(NOW.0 + 10 + days * DAY_MILLISECONDS))
        };
        assert_eq!(after(&replica.state, 0).verdict, Verdict::AtRisk);
        let (link, kind, to) = (name("dr"), OperationKind::Failover, name("hohhot"));
        replica.state.cluster_version = CURRENT_VERSION;
        replica.state.links.get_mut(&link).unwrap().both_ways_since = Some(Timestamp(1));
        replica.apply(Command::BeginOperation {
            link,
            kind,
            to,
            route_seconds: 0,
            lost_seconds: None,
            fenced: BTreeSet::new(),
        });
        assert_eq!(after(&replica.state, 3).message, "the last switchover was 3 days ago");
        assert_eq!(after(&replica.state, 181).verdict, Verdict::AtRisk);
    }
}
