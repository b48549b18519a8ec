//! Plans the switchover of a link.

use std::collections::BTreeSet;

use causeway_api::clients::ClientKind;
use causeway_api::operation::{FollowerCost, MovePlan};
use causeway_core::error_code::ErrorCode;
use causeway_core::topic::Endpoint;
use causeway_replication::request_error::RequestError;

use super::Move;
use crate::context::Context;
use crate::judge::cluster::ROUTE_INTERVAL;
use crate::judge::{Judgement, Kind};
use crate::links::bus_topics;
use crate::links::fence::Fence;
use crate::links::scope::topics_at;
use crate::moves::deadline;
use crate::observe::Facts;
use crate::text::{counted, joined, named};

/// Wait for producers that may not follow, in seconds: time for two updates of their routes.
pub const USUAL_ROUTE_SECONDS: u32 = 60;

/// Time without a message after which the producers of an instance that cannot be closed count as stopped, in seconds.
const USUAL_QUIET_SECONDS: u32 = 10;
const LEAST_QUIET_SECONDS: u32 = 3;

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

/// Says what would happen.
///
/// # Errors
/// [`RequestError`] if the options cannot be carried out.
pub async fn plan(context: &Context, switchover: &Move<'_>, options: &Options) -> Result<MovePlan, RequestError> {
    let (facts, link) = (&switchover.judgement.facts, switchover.link());
    let (view, from, to) = (facts.asker.view, &link.primary, link.standby());
    if view.hosted(from).is_some() && !options.fenced.is_empty() {
        let why = format!("{from} is hosted, and lets nobody change its users: take their rights away there");
        return Err(RequestError::new(ErrorCode::Unsupported, why));
    }
    if !view.can_close(from) {
        return without_closing(switchover, options);
    }
    let open = bus_topics::at(view, from);
    let closed = view.selected_streams_from(link, from).filter(|stream| !open.contains(&stream.spec.source.topic));
    let mut effects = vec![format!("{} at {from} would stop taking messages", counted(closed.count(), "topic"))];
    let mut reason = reason_to_wait(facts);
    if !options.fenced.is_empty() {
        let fence = Fence { link: &link.spec.name, instance: from, users: &options.fenced };
        let (users, others) =
            (joined(fence.users), joined(&fence.check(&context.instances, &topics_at(view, link, from)).await?));
        effects
            .push(format!("access control of {from} would keep {users} from sending there until producers come back"));
        if !others.is_empty() {
            effects.push(format!("these users are not fenced, and could keep sending with cached routes: {others}"));
        }
        reason.get_or_insert_with(|| "a fence refuses producers before they are handed over".to_owned());
    }
    let route_seconds = options.route_seconds.unwrap_or(if reason.is_some() { USUAL_ROUTE_SECONDS } else { 0 });
    let is_handed_over = route_seconds == 0 && reason.is_none();
    if is_handed_over {
        effects.push(handed_over());
    } else {
        effects
            .push(format!("after {route_seconds} s, and when everything is copied, {to} would be opened to producers"));
        effects.push(format!(
            "until then producers cannot send; start those that do not follow the link at {to} when it is open"
        ));
        effects.extend(reason.map(|why| if options.route_seconds.is_none() { waits_because(&why) } else { why }));
    }
    effects.push("from then on messages are copied both ways".to_owned());
    let deadline_seconds = deadline::choose(view, [link], route_seconds, options.deadline_seconds)?;
    effects.extend(deadline_seconds.map(deadline::effect));
    let is_quick = is_handed_over && !has_slow_consumers(facts);
    let followers = work_seconds(switchover).map(|work| cost(work, route_seconds, is_quick));
    Ok(MovePlan { deadline_seconds, ..switchover.plan(effects, route_seconds, followers) })
}

/// Plans a switchover away from an instance whose topics stay open.
fn without_closing(switchover: &Move<'_>, options: &Options) -> Result<MovePlan, RequestError> {
    let (view, link) = (switchover.judgement.facts.asker.view, switchover.link());
    let (from, to) = (&link.primary, link.standby());
    let quiet = options.route_seconds.unwrap_or(USUAL_QUIET_SECONDS).max(LEAST_QUIET_SECONDS);
    let deadline_seconds = deadline::choose(view, [link], quiet, options.deadline_seconds)?;
    let effects = [
        format!("the topics at {from} would stay open: stop its producers yourself"),
        format!(
            "once no message has arrived for {quiet} s, and everything is copied, {to} would be opened to producers"
        ),
        format!("messages that reach {from} later are still copied, after newer ones"),
        "from then on messages are copied both ways".to_owned(),
    ];
    let gives_up =
        |seconds| format!("after {seconds} s it would give up, and {from} stays the primary (--deadline-seconds)");
    let effects = effects.into_iter().chain(deadline_seconds.map(gives_up)).collect();
    Ok(MovePlan { deadline_seconds, ..switchover.plan(effects, quiet, None) })
}

/// Reason why it has to wait for all producers.
pub(crate) fn reason_to_wait(Facts { asker, link, instances, node, .. }: &Facts<'_>) -> Option<String> {
    // Only nodes write traces, and their topic appears with the first event of a bus.
    let view = asker.whole;
    let hosted = link.ends().into_iter().find(|at| view.hosted(at).is_some());
    let hosted = hosted.map(|at| format!("{at} is hosted, so no producer follows the link"));
    let traces = BTreeSet::from_iter(view.catalog.all_buses().map(|bus| view.primary_of(&bus.trace_topic())));
    let has_producers = |topic: Endpoint| traces.is_empty() || !traces.contains(&view.primary_of(&topic));
    // Their queues at the standby are not known yet, and may differ.
    let mut new = Vec::from_iter(instances.primary.known().into_iter().flat_map(|primary| &primary.unfollowed));
    new.retain(|topic| {
        !node.topics.left_out.contains_key(*topic) && has_producers(view.topic_at(link, topic, &link.primary))
    });
    let new = (!new.is_empty()).then(|| format!("these topics are not replicated yet: {}", named(new)));
    let mut resharded = Vec::from_iter(instances.proof.known().into_iter().flat_map(|proof| &proof.resharded));
    // Before the first move, only the stream tells which topic of the primary one of the standby belongs to.
    let sources = view.selected_streams_from(link, &link.primary).map(|stream| &stream.spec);
    let of_traces = sources.filter(|spec| !has_producers(spec.source.clone())).map(|spec| &spec.target.topic);
    let of_traces = BTreeSet::from_iter(of_traces);
    resharded.retain(|topic| {
        !of_traces.contains(topic)
            && has_producers(Endpoint { instance: link.standby().clone(), topic: (*topic).clone() })
    });
    let resharded = (!resharded.is_empty())
        .then(|| format!("these topics have other queues at {}: {}", link.standby(), named(resharded)));
    let unknown = instances.clients.failure().map(ToString::to_string);
    let of_clients = || instances.clients.known().and_then(|clients| clients.reason_to_wait(link));
    hosted.or_else(of_clients).or(unknown).or(resharded).or(new)
}

/// True if nothing is known to stay behind.
pub(super) fn is_whole(judgement: &Judgement<'_>) -> bool {
    let facts = &judgement.facts;
    let Some(primary) = facts.instances.primary.known() else { return false };
    primary.unfollowed.is_empty()
        && judgement.loss.skipped == Some(0)
        && !judgement.has(Kind::RetriesStay)
        && (primary.transactions == Some(0) || !facts.may_stay(ClientKind::Producer))
}

/// True if a consumer would only start at its next heartbeat: it pulls, or the link filters its copies.
fn has_slow_consumers(facts: &Facts<'_>) -> bool {
    let (link, mut topics) = (facts.link, facts.node.streams.iter().map(|stream| &stream.committed.spec.source.topic));
    facts.clients().any(|client| client.kind == ClientKind::Pull)
        || topics.any(|topic| !link.options_for(topic, link.standby()).rules.select_everything())
}

/// Time to close and open the topics, and to copy the rest. None if no client follows, or no pause can be promised.
fn work_seconds(switchover: &Move<'_>) -> Option<u64> {
    let judgement = &switchover.judgement;
    let is_doubtful =
        [Kind::TopicsInterrupted, Kind::WayBackMissing, Kind::UsersRefused].into_iter().any(|kind| judgement.has(kind));
    let has_followers = judgement.facts.clients().any(|client| client.follows == Some(true));
    let changes = judgement.facts.instances.proof.known()?.opens_within.saturating_mul(2);
    let work = judgement.loss.rpo()?.saturating_add(changes);
    (has_followers && !is_doubtful && switchover.objections().next().is_none()).then_some(work.as_secs())
}

fn cost(work: u64, route_seconds: u32, is_quick: bool) -> FollowerCost {
    let after = |seconds: u64| seconds.saturating_add(work);
    if is_quick {
        return FollowerCost {
            producer_pause_seconds: after(HANDED_OVER.producer_pause_seconds),
            consumer_pause_seconds: after(HANDED_OVER.consumer_pause_seconds),
            retry_pause_seconds: after(HANDED_OVER.retry_pause_seconds),
            ..HANDED_OVER
        };
    }
    // A producer may only notice at its next request for routes.
    let producers = after(u64::from(route_seconds).max(ROUTE_INTERVAL).saturating_add(STEPS_SECONDS));
    // A consumer has to get the route, send a heartbeat, and rebalance.
    let consumers = producers.saturating_add(3 * ROUTE_INTERVAL);
    FollowerCost {
        producer_pause_seconds: producers,
        consumer_pause_seconds: consumers,
        retry_pause_seconds: consumers,
        ..HANDED_OVER
    }
}

pub(crate) fn handed_over() -> String {
    "every client follows: producers would be handed over one by one, and each group after them".to_owned()
}

pub(crate) fn waits_because(why: &str) -> String {
    format!("the switchover waits for cached routes to expire, because {why}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_pauses_are_announced_only_if_every_client_is_handed_over() {
        let costs = [cost(1, 0, true), cost(1, 60, false), cost(1, 0, false)];
        let pauses = costs.map(|cost| (cost.producer_pause_seconds, cost.consumer_pause_seconds));
        assert_eq!(pauses, [(6, 36), (76, 166), (46, 136)]);
    }
}
