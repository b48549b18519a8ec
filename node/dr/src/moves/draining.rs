//! Decides when the instance that producers leave is copied to its end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::ids::Timestamp;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::operation::Operation;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::source_queue::QueuePhase;
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::QueueId;
use causeway_replication::rocketmq::queue_of;
use causeway_rocketmq::{Client, Pull, PullRequest, Queue};
use causeway_runtime::connections::{ClientPool, Purpose};
use causeway_runtime::queue_life;
use futures::{StreamExt as _, TryStreamExt as _};
use tokio::time::Instant;

use crate::links::{CONCURRENCY, bus_topics, is_delivery};

/// Number of queues whose ends are read concurrently. Each attempt reads all, which may be thousands in a far region.
const ENDS_CONCURRENCY: usize = 256;

/// Number of the newest messages of a queue that show whether producers still send.
const NEWEST: u32 = 32;

/// Time without new messages after which producers have stopped sending.
const QUIET: Duration = Duration::from_secs(3);

/// Partitions with the source queue that each copies.
type Parts<'a> = Vec<(&'a PartitionId, &'a Partition, Queue)>;

/// Arrival of messages at the instance that producers leave.
#[derive(Debug)]
pub(super) struct Arrivals {
    /// Start of the step that this belongs to.
    step: Timestamp,
    /// Time of this node's first check.
    began: Instant,
    /// Ends of its queues, and the time since which they have not changed.
    ends: BTreeMap<PartitionId, i64>,
    since: Instant,
    /// True once `ends` is final. Later messages are copied as well, but not waited for.
    is_over: bool,
}

impl Arrivals {
    /// True if a message from a producer would prolong the wait.
    fn is_listening(&self, operation: &Operation) -> bool {
        !self.is_over && self.began.elapsed().saturating_add(QUIET).as_secs() >= operation.route_seconds.into()
    }
}

/// Succeeds once the other instance has all messages that producers sent before they noticed the switchover.
pub(super) async fn drain(
    instances: &Arc<ClientPool>,
    view: &State,
    link: &Link,
    operation: &Operation,
    from: &Name,
    arrivals: &mut Option<Arrivals>,
) -> Result<(), String> {
    let parts = parts(view, link, from)?;
    let client = instances.connect(from, Purpose::Lookup).await.map_err(|error| error.to_string())?.urgent();
    let ends = futures::stream::iter(&parts).map(|(id, _, queue)| {
        let client = &client;
        async move {
            let end = client.maximum_offset(queue).await;
            end.map(|end| ((*id).clone(), end))
                .map_err(|error| format!("cannot read topic {} at {from}: {error}", queue.topic))
        }
    });
    // Ordered, so that the error is the same at each attempt.
    let mut ends = ends.buffered(ENDS_CONCURRENCY).try_collect().await?;
    let known = arrivals.as_ref().filter(|arrivals| arrivals.step == operation.since);
    keep_first_ends(&mut ends, known, &parts, &bus_topics::written_at(view, from));
    if let Some(known) = arrivals.as_mut().filter(|known| {
        known.step == operation.since && (known.is_listening(operation) || !client.can_close() && !known.is_over)
    }) {
        pass_deliveries(&client, &parts, &ends, &mut known.ends).await;
    }
    if !client.can_close() {
        expect_quiet(operation, from, &ends, arrivals)?;
    }
    expect_drained(operation, from, &parts, ends, arrivals)?;
    // Last, because it takes a request for each topic.
    expect_all_queues(&client, view, link, from).await
}

/// Moves the `known` ends of queues whose newest messages no producer has sent, so that they count as quiet.
async fn pass_deliveries(
    client: &Client,
    parts: &Parts<'_>,
    ends: &BTreeMap<PartitionId, i64>,
    known: &mut BTreeMap<PartitionId, i64>,
) {
    let grown = parts.iter().filter_map(|(id, _, queue)| Some((*id, queue, *known.get(*id)?..*ends.get(*id)?)));
    let reads = grown.filter(|(.., new)| !new.is_empty()).map(|(id, queue, new)| async move {
        let offset = new.start.max(new.end.saturating_sub(NEWEST.into()));
        let read = client.pull(queue, &PullRequest { offset, maximum_messages: NEWEST, wait: Duration::ZERO }).await;
        matches!(read, Ok(Pull::Found { records, .. }) if records.iter().all(is_delivery))
            .then(|| (id.clone(), new.end))
    });
    let passed: Vec<_> = futures::stream::iter(reads).buffered(CONCURRENCY).collect().await;
    known.extend(passed.into_iter().flatten());
}

/// Keeps the ends that open topics had at the first check. They never become quiet, and are copied later as well.
fn keep_first_ends(
    ends: &mut BTreeMap<PartitionId, i64>,
    known: Option<&Arrivals>,
    parts: &Parts<'_>,
    open: &BTreeSet<String>,
) {
    let ids = parts.iter().filter(|(_, _, queue)| open.contains(&*queue.topic)).map(|(id, ..)| *id);
    ends.extend(ids.filter_map(|id| Some((id.clone(), *known?.ends.get(id)?))));
}

/// Checks that every queue of the topics is copied. Discovery may not have looked since a queue was added or came back.
async fn expect_all_queues(client: &Client, view: &State, link: &Link, from: &Name) -> Result<(), String> {
    let streams: Vec<&Stream> = view.selected_streams_from(link, from).collect();
    let checks = futures::stream::iter(&streams).map(|stream| async move {
        let topic = &stream.spec.source.topic;
        // The way back would create a topic again whose deletion is not recorded yet.
        let awaits_deletion = view.partitions_of(stream.id).any(|(_, partition)| !partition.queue.phase.is_over());
        let route = match client.refresh_route(topic).await {
            Ok(route) => route,
            Err(causeway_rocketmq::Error::TopicMissing { .. }) if !awaits_deletion => return Ok(()),
            Err(error) => return Err(format!("cannot read topic {topic} at {from}: {error}")),
        };
        let known = view.partitions_of(stream.id).map(|(id, partition)| partition.source(id).queue_id());
        let known: BTreeSet<QueueId> = known.collect();
        let new = match queue_life::queues(&route).into_keys().find(|queue| !known.contains(queue)) {
            Some(new) => Some(new),
            None => queue_life::returned(client, view, stream, &route).await,
        };
        new.map_or(Ok(()), |queue| Err(format!("queue {queue} of topic {topic} of {from} is not copied yet")))
    });
    checks.buffered(client.concurrency()).try_collect().await
}

/// Starts the wait again whenever a message arrives at an instance whose topics stay open. Only the operator can stop
/// its producers, so only the deadline ends this.
fn expect_quiet(
    operation: &Operation,
    from: &Name,
    ends: &BTreeMap<PartitionId, i64>,
    arrivals: &mut Option<Arrivals>,
) -> Result<(), String> {
    let now = Instant::now();
    arrivals.take_if(|known| known.step != operation.since || !known.is_over && known.ends != *ends);
    let known = arrivals.get_or_insert_with(|| Arrivals {
        step: operation.since,
        began: now,
        ends: ends.clone(),
        since: now,
        is_over: false,
    });
    let quiet = QUIET.as_secs().max(operation.route_seconds.into());
    if known.since.elapsed().as_secs() < quiet {
        return Err(format!(
            "{from} cannot close its topics, and must receive no message for {quiet} s: stop its producers"
        ));
    }
    Ok(())
}

/// Checks that everything producers sent is copied. They may keep sending until their routes expire. After that, no
/// message may arrive for a moment. This wait is limited, because some producers never update their routes.
fn expect_drained(
    operation: &Operation,
    from: &Name,
    parts: &Parts<'_>,
    ends: BTreeMap<PartitionId, i64>,
    arrivals: &mut Option<Arrivals>,
) -> Result<(), String> {
    let (now, time_limit) = (Instant::now(), Duration::from_secs(operation.route_seconds.into()));
    let known = arrivals.take().filter(|arrivals| arrivals.step == operation.since);
    let begin = || Arrivals { step: operation.since, began: now, ends: ends.clone(), since: now, is_over: false };
    let arrivals = arrivals.insert(known.unwrap_or_else(begin));
    if arrivals.is_over {
        // Queues that were found since then hold messages as well.
        ends.into_iter().for_each(|(id, end)| _ = arrivals.ends.entry(id).or_insert(end));
    } else {
        if arrivals.ends != ends {
            (arrivals.ends, arrivals.since) = (ends, now);
        }
        let looked = arrivals.began.elapsed();
        if looked < time_limit {
            return Err(format!("producers may still use cached routes for {} s", time_limit.as_secs()));
        }
        if arrivals.since.elapsed() < QUIET && looked < time_limit.saturating_mul(2).saturating_add(QUIET) {
            return Err(if arrivals.since == arrivals.began {
                format!("{from} must receive no message for {} s", QUIET.as_secs())
            } else {
                format!("messages still arrive at {from}")
            });
        }
        arrivals.is_over = true;
    }
    let is_behind = |id: &PartitionId, partition: &Partition| {
        let copied = partition.checkpoint.as_ref().map(|checkpoint| checkpoint.source_next);
        copied < arrivals.ends.get(id).copied()
    };
    let Some((id, partition, queue)) = parts.iter().find(|(id, partition, _)| is_behind(id, partition)) else {
        return Ok(());
    };
    let topic = &queue.topic;
    Err(match queue_life::explained(id, partition).filter(|_| partition.queue.phase == QueuePhase::Unreadable) {
        Some(why) => format!("topic {topic} of {from} is not copied to its end: {why}"),
        None => format!("topic {topic} of {from} is not copied to its end yet"),
    })
}

/// Partitions that copy from an instance, with their queues there, except queues that have ended. Returns an error if
/// something keeps them from copying everything. A paused stream in the other direction is an error too: the new
/// standby would miss all messages produced from then on.
pub(super) fn parts<'a>(view: &'a State, link: &'a Link, from: &'a Name) -> Result<Parts<'a>, String> {
    if let Some(why) = unready(view, link, from).or_else(|| lacking_stream_back(view, link, from)) {
        return Err(why);
    }
    let mut parts = Vec::new();
    for stream in view.selected_streams_from(link, from) {
        if view.partitions_of(stream.id).next().is_none() {
            return Err(format!("the queues of stream {} are not known yet", stream.spec.name));
        }
        for (id, partition) in view.partitions_of(stream.id).filter(|(_, partition)| !partition.queue.phase.is_over()) {
            parts.push((id, partition, queue_of(&stream.spec.source.topic, &partition.source(id).queue_id())));
        }
    }
    Ok(parts)
}

/// Reason why a switchover away from an instance cannot finish until an operator acts.
#[must_use]
pub fn unready(view: &State, link: &Link, from: &Name) -> Option<String> {
    view.switchover_obstacle(link, from).map(|obstacle| obstacle.to_string())
}

/// Names a topic that is not copied from an instance yet. Its stream follows within seconds, unless it is refused.
#[must_use]
pub fn lacking_stream_back(view: &State, link: &Link, from: &Name) -> Option<String> {
    let lacking = view.topics_without_reverse_stream(link).into_iter().find(|found| found.source.instance == *from)?;
    Some(format!("topic {} is not replicated back to {from} yet", lacking.source.topic))
}

#[cfg(test)]
mod tests;
