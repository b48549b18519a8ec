//! Drives switchovers and failovers of links, step by step.
//!
//! A single node drives an operation: the owner of the first partition that is copied to the instance which producers
//! move to. All actions are idempotent, so a node that takes over repeats the current step, and a late action of a
//! finished step changes nothing. The steps are in `causeway_core::operation`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::command::Command;
use causeway_core::ids::{LinkId, NodeId, Timestamp};
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::operation::{MAXIMUM_WAIT_TEXT, Operation, OperationStep};
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::source_queue::QueuePhase;
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::{DEAD_LETTER_PREFIX, QueueId};
use causeway_replication::lease::Lease;
use causeway_replication::rocketmq::queue_of;
use causeway_rocketmq::{Client, Queue};
use causeway_runtime::connections::{ClientPool, Purpose};
use causeway_runtime::proposer::Proposer;
use causeway_runtime::queue_life;
use futures::stream::FuturesUnordered;
use futures::{StreamExt as _, TryStreamExt as _};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use crate::links::delayed::deliver::Giving;
use crate::links::fence::Fence;
use crate::links::opening::OpenedBrokers;
use crate::links::{bus_topics, client_with_masters};

/// Time between two checks.
const INTERVAL: Duration = Duration::from_secs(1);

/// Timeout of one attempt at a link's step.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// Number of concurrent requests.
pub(super) const CONCURRENCY: usize = 16;

/// Number of queues whose ends are read concurrently. Each attempt reads all, which may be thousands in a far region.
const ENDS_CONCURRENCY: usize = 64;

/// Time without new messages after which producers have stopped sending.
const QUIET: Duration = Duration::from_secs(3);

/// Maximum number of times that topics are checked, and changed if needed, per attempt.
const MAXIMUM_CHECKS: usize = 3;

/// Number of requests per topic until all are known to be open: check, change, check again.
pub(super) const OPENING_REQUESTS: u32 = 3;

/// Dependencies of [`conduct`].
pub struct SwitchoverDriver<P> {
    /// Commits steps.
    pub proposer: P,
    /// This node.
    pub me: NodeId,
    pub lease: Lease,
    pub instances: Arc<ClientPool>,
}

/// Partitions with the source queue that each copies.
type Parts<'a> = Vec<(&'a PartitionId, &'a Partition, Queue)>;

/// Arrival of messages at the instance that producers leave.
#[derive(Debug)]
struct Arrivals {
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

/// State of a link's operation, kept between attempts.
#[derive(Debug, Default)]
struct OperationState {
    arrivals: Option<Arrivals>,
    giving: Option<Giving>,
    opened: OpenedBrokers,
}

/// Drives operations until the node stops. An unreachable instance delays its own links only.
pub async fn conduct<P: Proposer + Sync>(driver: SwitchoverDriver<P>) {
    let mut memories: BTreeMap<LinkId, OperationState> = BTreeMap::new();
    let (mut busy, mut steps) = (BTreeSet::new(), FuturesUnordered::new());
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            Some((link, memory)) = steps.next() => {
                let link: Link = link;
                busy.remove(&link.id);
                memories.insert(link.id, memory);
                // Nobody can send between two steps, so the next one begins at once.
                if driver.proposer.view().link_by_id(link.id).is_some_and(|now| step_of(now) != step_of(&link)) {
                    ticks.reset_immediately();
                }
            }
            _ = ticks.tick() => {
                let view = driver.proposer.view();
                memories.retain(|id, _| view.link_by_id(*id).is_some_and(|link| link.operation.is_some()));
                let is_mine = |link: &&Link| conductor(&view, link) == Some(driver.me) && !busy.contains(&link.id);
                let mine: Vec<Link> = view.links.values().filter(is_mine).cloned().collect();
                for link in mine.into_iter().filter(|_| driver.lease.is_valid_now()) {
                    busy.insert(link.id);
                    let (memory, driver, view) = (memories.remove(&link.id), &driver, Arc::clone(&view));
                    let memory = memory.unwrap_or_default();
                    steps.push(async move {
                        let memory = driver.go_on(&view, &link, memory).await;
                        (link, memory)
                    });
                }
            }
        }
    }
}

/// Current step of a link's operation, and its start.
fn step_of(link: &Link) -> Option<(OperationStep, Timestamp)> {
    link.operation.as_ref().map(|operation| (operation.step, operation.since))
}

/// Node that drives a link's operation; `None` if there is no operation.
fn conductor(view: &State, link: &Link) -> Option<NodeId> {
    let to = &link.operation.as_ref()?.to;
    let streams: Vec<&Stream> = view.streams_of_link(&link.spec.name).collect();
    let towards = |stream: &&&Stream| stream.spec.target.instance == *to;
    let owner = |stream: &&Stream| view.partitions_of(stream.id).find_map(|(_, partition)| partition.owner);
    streams.iter().filter(towards).find_map(owner).or_else(|| streams.iter().find_map(owner))
}

impl<P: Proposer + Sync> SwitchoverDriver<P> {
    /// Attempts the current step. Reports when it is done, or when the reason for waiting changes.
    async fn go_on(&self, view: &State, link: &Link, mut memory: OperationState) -> OperationState {
        let Some(operation) = &link.operation else { return memory };
        let from = link.other_instance(&operation.to);
        let step = async {
            match operation.step {
                OperationStep::Closing => {
                    let opened = self.open_returned(view, (link, operation), &mut memory.opened);
                    let (opened, closed) = tokio::join!(opened, self.close(view, link, from));
                    opened.and(closed)
                }
                OperationStep::Opening => self.open(view, (link, operation), &mut memory.opened).await,
                OperationStep::Fencing => {
                    self.close(view, link, from).await?;
                    self.set_fence(view, link, from, true).await
                }
                OperationStep::Draining => {
                    // Repeated, because a broker that was offline has to be closed as well.
                    self.close(view, link, from).await?;
                    self.set_fence(view, link, from, true).await?;
                    self.drain(view, (link, operation), from, &mut memory.arrivals).await
                }
                OperationStep::Delivering => {
                    // Turns away producers that stayed at the lost instance as soon as it is back.
                    let closed = self.close(view, link, from);
                    tokio::join!(self.give(view, (link, operation), &mut memory.giving), closed).0
                }
            }
        };
        let late = || Err(format!("{from} or {} answers too slowly", operation.to));
        let waits_for = timeout(STEP_TIMEOUT, step).await.unwrap_or_else(|_| late()).err();
        let waits_for: Option<String> = waits_for.map(|why| why.chars().take(MAXIMUM_WAIT_TEXT).collect());
        if waits_for.is_some() && waits_for == operation.waits_for {
            return memory;
        }
        let (name, kind, at) = (&link.spec.name, operation.kind, operation.step);
        match &waits_for {
            Some(why) => tracing::warn!(link = %name, %kind, step = ?at, %why, "an operation of a link waits"),
            None => tracing::info!(link = %name, %kind, step = ?at, "a step of an operation of a link is done"),
        }
        let report = Command::ReportStep { link: link.id, step: at, since: operation.since, waits_for };
        if let Err(error) = self.proposer.propose(report).await {
            tracing::warn!(link = %name, %kind, %error, "a step of an operation of a link could not be committed");
        }
        memory
    }

    /// True if the step that an attempt started with is still the current one, and this node still drives it.
    pub(super) fn is_current(&self, link: &Link) -> bool {
        let now = self.proposer.view();
        let current = now.links.get(&link.spec.name).filter(|current| current.id == link.id);
        self.lease.is_valid_now()
            && current
                .is_some_and(|current| step_of(current) == step_of(link) && conductor(&now, current) == Some(self.me))
    }

    async fn close(&self, view: &State, link: &Link, at: &Name) -> Result<(), String> {
        let masters = self.set_writable(view, link, at, false).await?;
        let is_there = |name: &str| masters.iter().any(|master| **master == *name);
        match brokers_at(view, link, at).into_iter().find(|name| !is_there(name)) {
            // It would come back with its topics open.
            Some(name) => Err(format!("broker {name} of {at} is away: its topics are closed when it is back")),
            None => Ok(()),
        }
    }

    /// Blocks or unblocks users through access control, if the link has a fence for the instance.
    pub(super) async fn set_fence(&self, view: &State, link: &Link, at: &Name, stands: bool) -> Result<(), String> {
        let Some(users) = link.fences.get(at) else { return Ok(()) };
        let (client, masters) = client_with_masters(&self.instances, at).await.map_err(|failure| failure.why)?;
        let (fence, goes_on) = (Fence { link: &link.spec.name, instance: at, users }, || self.is_current(link));
        if stands {
            return fence.raise((&client, &masters), &topics_at(view, link, at), &goes_on).await;
        }
        fence.lower((&client, &masters), &goes_on).await?;
        // Waits for these brokers, because nobody would remove their entries after the operation.
        let away = brokers_at(view, link, at).into_iter().find(|name| !masters.iter().any(|master| **master == **name));
        away.map_or(Ok(()), |name| Err(format!("broker {name} of {at} is away: it keeps users out until it is back")))
    }

    /// Opens or closes the link's topics at an instance. Succeeds once a check finds nothing to change. Returns the
    /// brokers that were asked.
    pub(super) async fn set_writable(
        &self,
        view: &State,
        link: &Link,
        at: &Name,
        writable: bool,
    ) -> Result<Vec<Arc<str>>, String> {
        let (client, masters) = client_with_masters(&self.instances, at).await.map_err(|failure| failure.why)?;
        let topics = Vec::from_iter(if writable { all_topics_at(view, link, at) } else { topics_at(view, link, at) });
        for _ in 0..MAXIMUM_CHECKS {
            let changes = shares(&masters, &topics)
                .map(|(master, topics)| client.set_writable(master, topics, writable, move || self.is_current(link)));
            // Awaits all of them, so that an unreachable master does not prevent changes on the others.
            let changed: Vec<_> = futures::stream::iter(changes).buffered(CONCURRENCY).collect().await;
            let changed = changed.into_iter().sum::<Result<usize, _>>();
            let changed = changed.map_err(|error| format!("the topics of {at} are not all changed: {error}"))?;
            if !self.is_current(link) {
                return Err("another node goes on with it".to_owned());
            }
            if changed == 0 {
                return Ok(masters);
            }
        }
        let state = if writable { "open" } else { "closed" };
        Err(format!("topics of {at} do not stay {state}"))
    }

    /// Succeeds once the other instance has all messages that producers sent before they noticed the switchover.
    async fn drain(
        &self,
        view: &State,
        (link, operation): (&Link, &Operation),
        from: &Name,
        arrivals: &mut Option<Arrivals>,
    ) -> Result<(), String> {
        let parts = parts(view, link, from)?;
        let client = self.instances.connect(from, Purpose::Lookup).await.map_err(|error| error.to_string())?;
        let ends = futures::stream::iter(&parts).map(|(id, _, queue)| {
            let client = &client;
            async move {
                let end = client.maximum_offset(queue).await;
                end.map(|end| ((*id).clone(), end)).map_err(|error| format!("topic {} of {from}: {error}", queue.topic))
            }
        });
        // Ordered, so that the error is the same at each attempt.
        let mut ends = ends.buffered(ENDS_CONCURRENCY).try_collect().await?;
        let known = arrivals.as_ref().filter(|arrivals| arrivals.step == operation.since);
        keep_first_ends(&mut ends, known, &parts, &bus_topics::at(view, from));
        expect_drained(operation, from, &parts, ends, arrivals)?;
        // Last, because it takes a request for each topic.
        expect_all_queues(&client, view, link, from).await
    }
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
        let route = match client.refresh_route(topic).await {
            Ok(route) => route,
            Err(causeway_rocketmq::Error::TopicMissing { .. }) => return Ok(()),
            Err(error) => return Err(format!("topic {topic} of {from}: {error}")),
        };
        let known = view.partitions_of(stream.id).map(|(id, partition)| partition.source(id).queue_id());
        let known: BTreeSet<QueueId> = known.collect();
        let new = match queue_life::queues(&route).into_keys().find(|queue| !known.contains(queue)) {
            Some(new) => Some(new),
            None => queue_life::returned(client, view, stream, &route).await,
        };
        new.map_or(Ok(()), |queue| Err(format!("queue {queue} of topic {topic} of {from} is not copied yet")))
    });
    checks.buffered(CONCURRENCY).try_collect().await
}

/// Checks that everything producers sent is copied. They may keep sending until their routes expire. After that, no
/// message may arrive for a moment. This wait is limited, because others write there as well and delayed messages fall
/// due.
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
            return Err(format!("producers may send by the routes that they know for {} s", time_limit.as_secs()));
        }
        if arrivals.since.elapsed() < QUIET && looked < time_limit.saturating_mul(2).saturating_add(QUIET) {
            return Err(format!("messages still arrive at {from}"));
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

/// Splits the topics into requests to the masters. The number of requests stays near [`CONCURRENCY`], because each
/// takes a round trip that may be long.
pub(super) fn shares<'a>(
    masters: &'a [Arc<str>],
    topics: &'a [String],
) -> impl Iterator<Item = (&'a Arc<str>, &'a [String])> {
    let share = topics.len().saturating_mul(masters.len()).div_ceil(CONCURRENCY).max(1);
    masters.iter().flat_map(move |master| topics.chunks(share).map(move |topics| (master, topics)))
}

/// Full names of the topics that a link closes at one of its instances. Those of buses stay open.
#[must_use]
pub fn topics_at(view: &State, link: &Link, at: &Name) -> BTreeSet<String> {
    &all_topics_at(view, link, at) - &bus_topics::at(view, at)
}

/// Full names of a link's topics at one of its instances that producers use. Brokers always write dead letters.
#[must_use]
pub fn all_topics_at(view: &State, link: &Link, at: &Name) -> BTreeSet<String> {
    let sources = view.selected_streams_from(link, at).map(|stream| stream.spec.source.topic.clone());
    let targets =
        view.selected_streams_from(link, link.other_instance(at)).map(|stream| stream.spec.target.topic.clone());
    sources.chain(targets).filter(|topic| !topic.starts_with(DEAD_LETTER_PREFIX)).collect()
}

/// Brokers that have the link's topics at one of its instances. A broker whose queues have ended or are retired may be
/// gone for good.
#[must_use]
pub fn brokers_at<'a>(view: &'a State, link: &'a Link, at: &'a Name) -> BTreeSet<&'a str> {
    let sources = view.selected_streams_from(link, at).flat_map(|stream| view.partitions_of(stream.id));
    let other = link.other_instance(at);
    let targets = view.selected_streams_from(link, other).flat_map(|stream| view.partitions_of(stream.id));
    let sources = sources.filter(|(_, partition)| !partition.queue.phase.is_over());
    let sources = sources.map(|(id, partition)| partition.source_broker(id));
    sources.chain(targets.map(|(_, partition)| partition.target.broker.as_str())).collect()
}

/// Partitions that copy from an instance, with their queues there, except queues that have ended. Returns an error if
/// something keeps them from copying everything. A paused stream in the other direction is an error too: the new
/// standby would miss all messages produced from then on.
fn parts<'a>(view: &'a State, link: &'a Link, from: &'a Name) -> Result<Parts<'a>, String> {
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
    Some(format!("topic {} of {from} has no stream back yet", lacking.source.topic))
}

#[cfg(test)]
mod tests;
