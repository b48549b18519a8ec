//! Plans the switchover of a link.

use std::collections::BTreeSet;
use std::time::Duration;

use causeway_api::clients::ClientKind;
use causeway_api::operation::{FollowerCost, MovePlan};
use causeway_api::readiness::Verdict;
use causeway_core::error_code::ErrorCode;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::operation::OperationKind;
use causeway_core::run_state::RunState;
use causeway_replication::request_error::RequestError;
use causeway_runtime::status::survey::StreamSurvey;

use super::{announced, silent_brokers};
use crate::context::{Asker, Context};
use crate::links::bus_topics;
use crate::links::fence::Fence;
use crate::links::liveness::answering_brokers;
use crate::links::scope::topics_at;
use crate::moves::deadline;
use crate::moves::draining::{lacking_stream_back, unready};
use crate::readiness::applications::ROUTE_INTERVAL;
use crate::readiness::other_links;
use crate::readiness::{Assessment, assess, buses};
use crate::summary::surveys;
use crate::text::{counted, joined, named};
use crate::topics::primary::Primary;

/// Maximum number of topics that a dry run names as delays.
const MAXIMUM_DELAYS: usize = 20;

/// Wait for producers that may not follow, in seconds: time for two updates of their routes.
pub const USUAL_ROUTE_SECONDS: u32 = 60;

/// Time that the steps of a switchover take beside that wait and the changes of topics, in seconds.
const STEPS_SECONDS: u64 = 15;

/// Cost of being handed over. The tests of the ledger hold an application against it.
///
/// Brokers refuse a consumer for 30 s if it rebalances during its heartbeat. A queue of retries can also be without a
/// consumer until all members of the group have the new route.
const HANDED_OVER: FollowerCost = FollowerCost {
    producer_pause_seconds: 5,
    consumer_pause_seconds: 35,
    retry_pause_seconds: 65,
    repeated_seconds: 60,
};

/// Readiness checks whose warnings matter to a switchover as they are.
const SHARED_CHECKS: [&str; 5] = ["topics", "standby", "settings", "consumers", "clients"];

/// Choices of the operator.
#[derive(Debug, Default)]
pub struct Options {
    /// None to let the clients decide.
    pub route_seconds: Option<u32>,
    /// None for the default.
    pub deadline_seconds: Option<u32>,
    /// Users to keep from sending to the old primary.
    pub fenced: BTreeSet<String>,
}

/// What the checks of readiness mean for the switchover of one link.
#[derive(Debug)]
pub struct Findings {
    /// Reason why it has to wait for all producers.
    pub reason_to_wait: Option<String>,
    /// What would hold it up, or stay behind.
    pub delays: Vec<String>,
    pub warnings: Vec<String>,
    /// True if nothing is known to stay behind.
    pub is_whole: bool,
    has_followers: bool,
    /// True if a consumer would only start at its next heartbeat: it pulls, or the link filters its copies.
    has_slow_consumers: bool,
    /// Time to close and open the topics, and to copy what is left, in seconds; none if it is not known.
    work_seconds: Option<u64>,
}

impl Findings {
    /// Runs the checks. Fails if an instance does not answer, or if applications could not work at the standby.
    pub async fn of(context: &Context, asker: Asker<'_>, link: &Link) -> Result<Self, RequestError> {
        let (view, name, from, to) = (asker.view, &link.spec.name, &link.primary, link.standby());
        let answering =
            answering_brokers(&context.instances, view, from).await.map_err(|RequestError { code, why }| {
                RequestError::new(code, format!("{why}; if {from} is lost: causeway link failover {name} --to {to}"))
            })?;
        let Assessment { readiness, standby, primary, clients, .. } = assess(context, asker, link).await;
        let (standby, primary) = (standby?, primary.ok());
        if !standby.obstacles().is_empty() {
            let why = format!("{to} could not take over: {}", standby.obstacles().join("; "));
            return Err(RequestError::new(ErrorCode::CannotSwitch, why));
        }
        let streams = surveys(context, view).remove(name).unwrap_or_default();
        let silent = joined(&silent_brokers(view, link, from, &answering));
        let silent =
            (!silent.is_empty()).then(|| format!("the switchover would wait for {silent} of {from}: no answer"));
        let unreadable =
            primary.as_ref().and_then(Primary::unreadable).map(|why| format!("the switchover would wait: {why}"));
        let delays: Vec<String> = [silent, unreadable, lacking_stream_back(view, link, from)]
            .into_iter()
            .flatten()
            .chain(delays(&streams, from))
            .collect();
        let shared = readiness
            .checks
            .into_iter()
            .filter(|check| check.verdict != Verdict::Ready && SHARED_CHECKS.contains(&&*check.subject));
        let mut warnings: Vec<String> = shared.map(|check| check.message).collect();
        let stays = |kind| clients.at(from).any(|client| client.kind == kind && client.follows != Some(true));
        let transactions = primary.as_ref().and_then(|primary| primary.transactions);
        let open = |count| counted(count, "open transaction");
        warnings.extend(match transactions {
            Some(0) => None,
            Some(count) if stays(ClientKind::Producer) => {
                Some(format!("keep a producer of each group at {from} until it has decided {}", open(count)))
            }
            Some(count) => {
                Some(format!("{from} would decide {} with their producers, and the link would copy them", open(count)))
            }
            None => Some(format!("how many transactions are open at {from} is not known")),
        });
        warnings.extend(stays(ClientKind::Push).then(|| {
            format!("waiting retries stay at {from}: keep a consumer of each group there until they are done")
        }));
        let leaves_some = streams.iter().any(StreamSurvey::leaves_messages)
            || primary.is_none_or(|primary| !primary.unfollowed.is_empty());
        let behind = readiness
            .rpo_seconds
            .and_then(|seconds| Duration::try_from_secs_f64(seconds.max(0.0)).ok())
            .filter(|_| delays.is_empty());
        let resharded = (!standby.resharded.is_empty())
            .then(|| format!("these topics have other queues at {to}: {}", named(&standby.resharded)));
        Ok(Self {
            reason_to_wait: clients.reason_to_wait(link).or(resharded),
            is_whole: !(leaves_some
                || stays(ClientKind::Push)
                || stays(ClientKind::Producer) && transactions != Some(0)),
            has_followers: clients.at(from).any(|client| client.follows == Some(true)),
            has_slow_consumers: clients.at(from).any(|client| client.kind == ClientKind::Pull)
                || streams
                    .iter()
                    .any(|stream| !link.options_for(&stream.committed.spec.source.topic, to).rules.select_everything()),
            work_seconds: behind.map(|behind| behind.saturating_add(standby.opens_within.saturating_mul(2)).as_secs()),
            delays,
            warnings,
        })
    }

    fn cost(&self, route_seconds: u32) -> Option<FollowerCost> {
        let work = self.work_seconds.filter(|_| self.has_followers)?;
        let (waited, after) = (u64::from(route_seconds), |seconds: u64| seconds.saturating_add(work));
        if waited == 0 && self.reason_to_wait.is_none() && !self.has_slow_consumers {
            return Some(FollowerCost {
                producer_pause_seconds: after(HANDED_OVER.producer_pause_seconds),
                consumer_pause_seconds: after(HANDED_OVER.consumer_pause_seconds),
                retry_pause_seconds: after(HANDED_OVER.retry_pause_seconds),
                ..HANDED_OVER
            });
        }
        // A producer may only notice at its next request for routes.
        let producers = after(waited.max(ROUTE_INTERVAL).saturating_add(STEPS_SECONDS));
        // A consumer has to get the route, send a heartbeat, and rebalance.
        let consumers = producers.saturating_add(3 * ROUTE_INTERVAL);
        Some(FollowerCost {
            producer_pause_seconds: producers,
            consumer_pause_seconds: consumers,
            retry_pause_seconds: consumers,
            ..HANDED_OVER
        })
    }
}

/// Checks that a link can be switched now, and says what would happen.
///
/// # Errors
/// [`RequestError`] with what stands against it.
pub async fn plan(
    context: &Context,
    asker: Asker<'_>,
    link: &Link,
    options: &Options,
) -> Result<MovePlan, RequestError> {
    let (view, from, to) = (asker.view, &link.primary, link.standby());
    if let Some(why) = unready(view, link, from) {
        return Err(RequestError::new(
            ErrorCode::CannotSwitch,
            format!("link {} cannot be switched now: {why}", link.spec.name),
        ));
    }
    let mut findings = Findings::of(context, asker, link).await?;
    let open = bus_topics::at(view, from);
    let closed = view.selected_streams_from(link, from).filter(|stream| !open.contains(&stream.spec.source.topic));
    let mut effects = vec![format!("{} at {from} would stop taking messages", counted(closed.count(), "topic"))];
    if !options.fenced.is_empty() {
        let fence = Fence { link: &link.spec.name, instance: from, users: &options.fenced };
        let (users, others) =
            (joined(fence.users), joined(&fence.check(&context.instances, &topics_at(view, link, from)).await?));
        effects
            .push(format!("access control of {from} would keep {users} from sending there until producers come back"));
        effects.extend(
            (!others.is_empty())
                .then(|| format!("others could go on by the routes that they know, if they send there: {others}")),
        );
        findings
            .reason_to_wait
            .get_or_insert_with(|| "a fence refuses producers before they are handed over".to_owned());
    }
    let reason = findings.reason_to_wait.clone();
    let route_seconds = options.route_seconds.unwrap_or(if reason.is_some() { USUAL_ROUTE_SECONDS } else { 0 });
    if route_seconds == 0 && reason.is_none() {
        effects.push(handed_over());
    } else {
        effects
            .push(format!("after {route_seconds} s, and when everything is copied, {to} would be opened to producers"));
        effects.push(format!(
            "until then producers cannot send; start those that do not follow the link at {to} when it is open"
        ));
        effects.extend(reason.map(|why| if options.route_seconds.is_none() { waits_because(&why) } else { why }));
    }
    let followers = findings.cost(route_seconds);
    effects.extend(followers.map(announced));
    let deadline_seconds = deadline::choose(view, [link], route_seconds, options.deadline_seconds)?;
    effects.push("from then on messages are copied both ways".to_owned());
    effects.extend(deadline_seconds.map(deadline::effect));
    effects.extend(other_links::effects(asker, link, OperationKind::Switchover));
    effects.extend([findings.delays, findings.warnings, buses::warnings(view, link, asker.sees_everything)].concat());
    Ok(MovePlan {
        dry_run: true,
        effects,
        route_seconds,
        deadline_seconds,
        lost_seconds: findings.is_whole.then_some(0),
        followers,
    })
}

#[must_use]
pub fn handed_over() -> String {
    "every client follows: producers would be handed over one by one, and each group after them".to_owned()
}

#[must_use]
pub fn waits_because(why: &str) -> String {
    format!("it waits because {why}")
}

/// Names the topics of an instance for which a switchover would wait, because they are not copied now, and those of
/// which it would leave messages behind.
fn delays(streams: &[StreamSurvey<'_>], from: &Name) -> Vec<String> {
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

#[cfg(test)]
mod tests {
    use causeway_core::ids::Timestamp;
    use causeway_core::source_queue::{QueueEnd, QueuePhase};
    use causeway_runtime::status::StatusBoard;
    use causeway_runtime::status::survey::survey;
    use causeway_test_support::two_streams::{name, two_streams};

    use super::*;

    #[test]
    fn short_pauses_are_announced_only_if_every_client_is_handed_over() {
        let pauses = |route_seconds, reason: Option<&str>, has_slow_consumers| {
            let findings = Findings {
                reason_to_wait: reason.map(str::to_owned),
                delays: Vec::new(),
                warnings: Vec::new(),
                is_whole: true,
                has_followers: true,
                has_slow_consumers,
                work_seconds: Some(1),
            };
            findings.cost(route_seconds).map(|cost| (cost.producer_pause_seconds, cost.consumer_pause_seconds)).unwrap()
        };
        assert_eq!([pauses(0, None, false), pauses(60, None, false)], [(6, 36), (76, 166)]);
        assert_eq!([pauses(0, Some("Go"), false), pauses(0, None, true)], [(46, 136); 2]);
    }

    #[test]
    fn a_dry_run_names_each_topic_that_is_not_copied_now() {
        let (view, board) = (two_streams(), StatusBoard::default());
        let set = |queue_of: &str, state, why: Option<&str>| {
            let stream = view.streams[&name(queue_of)].id;
            for (id, partition) in view.partitions_of(stream) {
                let gauge = board.partition(id, partition.epoch, Timestamp(0));
                gauge.set_condition(state, None, why.map(str::to_owned), Timestamp(0));
            }
        };
        set("payments", RunState::Running, None);
        set("orders", RunState::Blocked, Some("broker-a is down"));
        let found = |from: &str| delays(&survey(&view, &board), &name(from));
        assert_eq!(
            found("qingdao"),
            ["the switchover would wait for topic orders, which is interrupted (broker-a is down)"]
        );
        assert!(found("hohhot").is_empty());
    }

    #[test]
    fn a_dry_run_names_each_topic_with_messages_that_cannot_be_copied_any_more() {
        let (mut view, board) = (two_streams(), StatusBoard::default());
        for (id, partition) in &view.partitions {
            let gauge = board.partition(id, partition.epoch, Timestamp(0));
            gauge.set_condition(RunState::Running, None, None, Timestamp(0));
        }
        let first = view.partitions.values_mut().next().unwrap();
        first.queue.phase = QueuePhase::Ended(QueueEnd { begin: 0, end: 7 });
        let found = delays(&survey(&view, &board), &name("qingdao"));
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(
            found[0].starts_with("messages of topic orders would stay behind (1 source queue has ended; 7 messages")
        );
    }
}
