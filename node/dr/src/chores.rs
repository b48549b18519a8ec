//! Notices deleted groups, topics that were deleted or created again, and streams that copy into retired queues.
//!
//! | a topic of a one-way link is | result |
//! |---|---|
//! | deleted at the primary | the link leaves it out; its copy stays as it is |
//! | deleted at the standby only, or missing right after a failover | it is filled again |
//! | deleted at both | its streams are removed |
//! | created again, or its copy is opened at the primary | it gets new streams |
//!
//! A broker that has lost its store lacks topics too, and a failover has to open those. So a topic counts as deleted
//! only if each of its brokers says that it is missing, one still has another topic of the link, and none has lost one.
//! A two-way link waits until the topic is deleted at both instances.
//!
//! Every node does this. The state machine ignores outdated reports.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_api::bus;
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{LinkId, StreamId, Timestamp};
use causeway_core::link::{ChoreCommand, DeletedTopic, Direction, Link, RecoveryCommand};
use causeway_core::name::Name;
use causeway_core::partition::Partition;
use causeway_core::partition::PartitionId;
use causeway_core::run_state::RunState;
use causeway_core::source_queue::QueuePhase;
use causeway_core::state::State;
use causeway_core::stream::{DesiredState, Stream};
use causeway_core::topic::Endpoint;
use causeway_replication::clock;
use causeway_replication::overlap::loss::{Expected, expected};
use causeway_replication::overlap::open_partitions;
use causeway_replication::request_error::RequestError;
use causeway_runtime::connections::Purpose;
use causeway_runtime::losses::Losses;
use causeway_runtime::proposer::Proposer;
use futures::future::join_all;
use tokio::time::{Instant, timeout};

use crate::context::Context;
use crate::links::liveness::REQUEST_TIMEOUT;
use crate::links::routes::{Tables, read_table};
use crate::links::{CONCURRENCY, client_with_masters, rounds};
use crate::offsets::leftovers::{Loss, clamp_offsets, deleted_groups};

/// Time between two rounds. Most only read memory.
const INTERVAL: Duration = Duration::from_secs(2);

/// Every so many rounds, one asks the instances without a new suspicion.
const FULL_ROUND: u32 = 5;

/// Every so many rounds, one looks for deleted groups.
const GROUP_ROUND: u32 = 60;

/// Time after which a copy is made again. An operator may be deleting the topic at both instances.
const REFILL_AFTER: Duration = Duration::from_secs(20);

/// Time after which a comparison may be waiting for a deleted topic, in ms.
const SLOW_COMPARISON: i64 = 20_000;

/// Time in which a missing topic is noticed, in ms.
const NOTICED_WITHIN: i64 = 30_000;

/// Time for which uncopied messages of a topic are shown after its copy is gone too, in ms.
const SHOWN_FOR: i64 = 86_400_000;

#[derive(Default)]
struct Memory {
    round: u32,
    /// Last known ends of source queues that are not copied that far.
    ends: BTreeMap<PartitionId, i64>,
    /// Streams whose source topic may be missing, and for how many rounds.
    suspects: BTreeMap<StreamId, u32>,
    /// Streams whose target topic is missing, and since when.
    without_copy: BTreeMap<StreamId, Instant>,
}

/// Runs until the node stops.
pub async fn keep<P: Proposer + Sync>(proposer: P, context: Context) {
    let (proposer, context) = (&proposer, &context);
    let links = || {
        let view = proposer.view();
        let runs = |link: &&Link| link.desired == DesiredState::Running;
        view.links.values().filter(runs).map(|link| link.id).collect()
    };
    let round = |id: LinkId, mut memory: Memory| async move {
        let view = proposer.view();
        if let Some(link) = view.link_by_id(id).filter(|link| !link.extensions.is_spare) {
            Round { proposer, context, view: &view, link }.run(&mut memory).await;
        }
        Memory { round: memory.round.wrapping_add(1), ..memory }
    };
    rounds::repeat(INTERVAL, CONCURRENCY, links, round).await;
}

struct Round<'a, P> {
    proposer: &'a P,
    context: &'a Context,
    view: &'a State,
    link: &'a Link,
}

impl<'a, P: Proposer + Sync> Round<'a, P> {
    async fn run(&self, memory: &mut Memory) {
        let (view, link, is_full) = (self.view, self.link, memory.round.is_multiple_of(FULL_ROUND));
        if is_full && link.copies_both_ways() {
            let streams = link.ends().into_iter().flat_map(|from| view.selected_streams_from(link, from));
            for stream in streams.filter(|stream| view.needs_retarget(link, stream)) {
                self.commit(ChoreCommand::Retarget { stream: stream.id }).await;
            }
            self.retarget_delayed().await;
        }
        self.read_figures(memory);
        // From the second round on, so that messages in flight have arrived.
        if memory.suspects.values().any(|rounds| *rounds > 1 && (is_full || *rounds <= FULL_ROUND)) {
            self.note_deleted(memory).await;
        }
        if memory.round % GROUP_ROUND == GROUP_ROUND - 1
            && !link.homes.is_empty()
            && !view.is_comparing(link)
            && link.operation.is_none()
            && let Ok(Ok(groups)) = timeout(REQUEST_TIMEOUT, deleted_groups(&self.context.instances, view, link)).await
            && !groups.is_empty()
        {
            self.commit(ChoreCommand::ForgetGroups { link: link.id, groups }).await;
        }
        if link.is_draining() {
            self.review_deleted().await;
        } else if is_full && !link.is_moving() {
            self.review_deleted().await;
            if !self.is_two_way()
                && let Err(RequestError { why, .. }) = self.refill_copies(memory).await
            {
                tracing::debug!(link = %link.spec.name, why, "failed to look for deleted topics at the standby");
            }
        }
    }

    /// Replaces the streams that copy delayed messages to a retired broker. No opposite stream reads their topics.
    async fn retarget_delayed(&self) {
        let (view, link, at) = (self.view, self.link, self.link.standby());
        let delayed = || view.streams_from(&link.spec.name, &link.primary).filter(|stream| stream.keeps_delayed());
        if delayed().next().is_none() || link.is_moving() {
            return;
        }
        let read = view.streams_from(&link.spec.name, at).flat_map(|stream| view.partitions_of(stream.id));
        let retired = read.filter(|(_, partition)| matches!(partition.queue.phase, QueuePhase::Retired(_)));
        let retired = &BTreeSet::from_iter(retired.map(|(id, partition)| partition.source_broker(id)))
            - &view.brokers_of_link(link, at);
        let is_stranded =
            |stream: &&Stream| open_partitions(view, stream).any(|(_, part)| retired.contains(&*part.target.broker));
        let streams = Vec::from_iter(delayed().filter(is_stranded).map(|stream| stream.id));
        if !streams.is_empty() {
            let loss = RecoveryCommand::NoteLoss { instance: at.clone(), streams };
            let is_committed = self.proposer.propose(Command::Recovery(loss)).await.is_ok();
            tracing::info!(link = %link.spec.name, ?retired, is_committed, "delayed messages are copied to other brokers");
        }
    }

    fn is_two_way(&self) -> bool {
        self.link.spec.direction == Direction::TwoWay
    }

    /// True if each broker of the link at an instance has told its topics.
    fn is_complete(&self, at: &Name, tables: &Tables) -> bool {
        !tables.is_empty() && self.view.brokers_of_link(self.link, at).iter().all(|broker| tables.contains_key(*broker))
    }

    async fn commit(&self, chore: ChoreCommand) {
        let link = &self.link.spec.name;
        match self.proposer.propose(Command::Chore(chore.clone())).await {
            Ok(_) => tracing::info!(%link, ?chore, "a link adapts to a change of its topics"),
            Err(error) => tracing::warn!(%link, ?chore, %error, "failed to commit a change of a link's topics"),
        }
    }

    fn outgoing(&self) -> impl Iterator<Item = &'a Stream> + use<'a, P> {
        self.view.selected_streams_from(self.link, &self.link.primary)
    }

    /// Some topics at the masters of an instance that answer.
    async fn tables(&self, at: &Name, topics: impl Iterator<Item = String>) -> Tables {
        let topics = Vec::from_iter(topics);
        if topics.is_empty() {
            return Tables::new();
        }
        let listed = timeout(REQUEST_TIMEOUT, client_with_masters(&self.context.instances, at)).await;
        let Ok(Ok((client, masters))) = listed else { return Tables::new() };
        let tables = join_all(masters.iter().map(|master| read_table(&client, master, &topics))).await;
        masters.into_iter().zip(tables).filter_map(|(master, table)| Some((master, table.ok()?))).collect()
    }

    fn read_figures(&self, memory: &mut Memory) {
        let (gone, before) = (self.context.links.findings(self.link.id).gone, std::mem::take(&mut memory.suspects));
        memory.ends.retain(|id, _| self.view.partitions.contains_key(id));
        for stream in self.outgoing() {
            let mut is_suspect = stream.link.as_ref().is_some_and(|member| gone.contains(&member.topic));
            // A refill right after the deletion leaves a stream that waits for its queues.
            is_suspect |= stream.comparing_since().is_some_and(|since| Some(since) == self.link.extensions.refilled_at)
                && self.context.board.stream(stream.id).is_some_and(|now| now.code == Some(ErrorCode::TopicMissing));
            // No partition runs, so none would tell.
            is_suspect |=
                stream.comparing_since().is_some_and(|since| clock::now().0.saturating_sub(since.0) > SLOW_COMPARISON)
                    && self.view.partitions_of(stream.id).next().is_some();
            self.context.board.visit(stream.id, |id, figures| {
                // Name servers can keep the route of a topic that was deleted only at its brokers.
                is_suspect |= figures.condition.state == RunState::Blocked
                    && figures.condition.code == Some(ErrorCode::TopicMissing);
                let end = figures.source_maximum.max(memory.ends.remove(id));
                memory.ends.extend(end.filter(|_| end > figures.durable_next).map(|end| (id.clone(), end)));
            });
            let rounds = before.get(&stream.id).map_or(1, |rounds| rounds.saturating_add(1));
            memory.suspects.extend(is_suspect.then_some((stream.id, rounds)));
        }
    }

    async fn note_deleted(&self, memory: &Memory) {
        let (view, link, at) = (self.view, self.link, &self.link.primary);
        let suspects = Vec::from_iter(self.outgoing().filter(|stream| memory.suspects.get(&stream.id) > Some(&1)));
        let (here, there) = tokio::join!(
            self.tables(at, suspects.iter().map(|stream| stream.spec.source.topic.clone())),
            self.tables(link.standby(), suspects.iter().map(|stream| stream.spec.target.topic.clone())),
        );
        let mut missing = Vec::from_iter(suspects.into_iter().filter(|stream| !has(&here, &stream.spec.source.topic)));
        if self.is_two_way() {
            let is_known = self.is_complete(link.standby(), &there);
            missing.retain(|stream| is_known && !has(&there, &stream.spec.target.topic));
        }
        let mut stores = BTreeMap::new();
        for broker in here.keys().filter(|_| !missing.is_empty()) {
            stores.insert(&**broker, self.has_its_store(broker, memory).await);
        }
        for stream in missing {
            let copy = &stream.spec.target.topic;
            let may_have_copy = there.is_empty() || has(&there, copy);
            let brokers = self.brokers_of(stream, may_have_copy);
            // The link before this one fills it again.
            let is_filled = view.links_at(&stream.spec.source).iter().any(|(other, topic)| {
                other.id != link.id && other.may_fill(at) && !other.extensions.deleted.contains_key(*topic)
            });
            let known = brokers.iter().filter_map(|broker| stores.get(broker).copied().unwrap_or(Some(false)));
            if known.min() != Some(true) || is_filled {
                continue;
            }
            if may_have_copy && self.may_have_lacked_as_standby(stream) {
                self.commit(ChoreCommand::CopyAgain { stream: stream.id }).await;
                continue;
            }
            let uncopied = view.partitions_of(stream.id).filter_map(|(id, partition)| {
                let copied = partition.checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.source_next);
                u64::try_from(memory.ends.get(id)?.saturating_sub(copied)).ok()
            });
            let uncopied = uncopied.fold(0, u64::saturating_add);
            if uncopied > 0 {
                tracing::warn!(stream = %stream.spec.name, uncopied, "a topic was deleted before it was copied");
            }
            let is_copy_closed = !there.is_empty() && !is_open(&there, copy);
            let topic = DeletedTopic { instance: at.clone(), at: clock::now(), uncopied, is_copy_closed };
            self.commit(ChoreCommand::Deleted { stream: stream.id, topic }).await;
        }
    }

    /// True right after a failover. The topic may have been missing before it, so nobody has given up its messages.
    fn may_have_lacked_as_standby(&self, stream: &Stream) -> bool {
        let failover = self.link.extensions.lost_at.filter(|at| !self.link.has_drained() && stream.created_at < *at);
        failover.is_some_and(|at| clock::now().0.saturating_sub(at.0) < NOTICED_WITHIN)
    }

    /// Brokers of the primary that must confirm the deletion of a topic. Empty if it is missing for another reason: it
    /// went with a retired broker, or the link has yet to create it.
    fn brokers_of(&self, stream: &Stream, may_have_copy: bool) -> BTreeSet<&'a str> {
        let (view, link) = (self.view, self.link);
        if view.partitions_of(stream.id).next().is_some() {
            return open_partitions(view, stream).map(|(id, partition)| partition.source_broker(id)).collect();
        }
        // Only a switchover proves that the new primary had the topic.
        let has_failed_over = link.undecided || !link.has_drained();
        let is_awaited = may_have_copy
            && view.opposite_of(stream).is_some_and(|opposite| has_failed_over || !has_copied(view, opposite));
        if is_awaited { BTreeSet::new() } else { view.brokers_of_link(link, &link.primary) }
    }

    /// True if a broker of the primary still has the longest queue of the link's other topics; none if it had none.
    async fn has_its_store(&self, broker: &str, memory: &Memory) -> Option<bool> {
        let (suspects, mut others): (Vec<_>, Vec<_>) =
            self.outgoing().partition(|stream| memory.suspects.contains_key(&stream.id));
        others.retain(|stream| has_copied(self.view, stream));
        // Only a queue that is older than a new store would show that there was another one.
        if let Some(started) = self.new_store(broker).await
            && suspects.iter().any(|stream| stream.created_at < started)
        {
            let is_original = |(_, partition): (_, &Partition)| {
                !partition.is_restarted() && partition.overlap().is_none_or(|overlap| overlap.at < started)
            };
            others.retain(|stream| stream.created_at < started && self.view.partitions_of(stream.id).all(is_original));
        }
        let queues = others.into_iter().flat_map(|stream| expected(self.view, stream, &self.link.primary));
        // Buses and their targets create their topics again.
        let is_proof = |known: &Expected<'_>| {
            self.view.readers.is_empty() || (known.end > 0 && !known.topic.topic.contains(bus::TOPIC_PREFIX))
        };
        let longest =
            queues.filter(|known| known.queue.broker == broker && is_proof(known)).max_by_key(|known| known.end)?;
        let losses = Losses::among(&self.context.instances, vec![longest], &self.link.primary).await;
        Some(losses.is_ok_and(|losses| losses.streams.is_empty()))
    }

    /// Time of a broker's start, if it may have started without any message.
    async fn new_store(&self, broker: &str) -> Option<Timestamp> {
        let client = self.context.instances.connect(&self.link.primary, Purpose::Lookup).await.ok()?;
        let (started, ahead) = (client.started_at(broker).await.ok()??, client.clock_ahead(broker).await.ok()?);
        (!client.has_stored_before(broker, started).await.ok()?).then(|| Timestamp(started.saturating_sub(ahead)))
    }

    /// Finds deleted topics that are in use again, or gone at both instances.
    async fn review_deleted(&self) {
        let (view, link) = (self.view, self.link);
        let deleted = || link.extensions.deleted.iter().filter(|(topic, _)| link.spec.selects(topic));
        let sides = [link.standby(), &link.primary].map(|at| async move {
            (at, self.tables(at, deleted().map(|(topic, _)| view.topic_at(link, topic, at).topic)).await)
        });
        let sides = join_all(sides).await;
        let mut is_complete = sides.iter().all(|(at, tables)| self.is_complete(at, tables));
        let ends = |topic| sides.iter().map(move |(at, tables)| (view.topic_at(link, topic, at).topic, tables));
        let forgotten = Vec::from_iter(
            deleted().filter(|(topic, _)| is_complete && ends(topic).all(|(name, tables)| !has(tables, &name))),
        );
        for at in link.ends() {
            let topics = forgotten.iter().map(|(topic, _)| view.topic_at(link, topic, at).topic).collect();
            is_complete &= clamp_offsets(&self.context.instances, link, at, &topics, Loss::Possible).await.is_ok();
        }
        for (topic, gone) in deleted() {
            let (mut exists, mut used_at) = (false, None);
            for (at, tables) in &sides {
                let end = view.topic_at(link, topic, at);
                exists |= has(tables, &end.topic);
                let is_used = if **at == gone.instance || self.is_two_way() {
                    has(tables, &end.topic)
                } else {
                    // A failover does not wait for this look.
                    (**at == link.primary || link.extensions.lost_at > Some(gone.at))
                        && is_open(tables, &end.topic)
                        && (gone.is_copy_closed || self.has_messages_since(&end, gone.at).await.unwrap_or(false))
                };
                used_at = used_at.or(is_used.then_some(end.instance));
            }
            let (link, topic, noticed) = (link.id, topic.clone(), gone.at);
            let is_shown = gone.uncopied > 0 && clock::now().0.saturating_sub(noticed.0) < SHOWN_FOR;
            if let Some(instance) = used_at {
                self.commit(ChoreCommand::Recreated { link, topic, noticed, instance }).await;
            } else if is_complete && !exists && !is_shown {
                self.commit(ChoreCommand::Forget { link, topic, noticed }).await;
            }
        }
    }

    async fn has_messages_since(&self, end: &Endpoint, time: Timestamp) -> Result<bool, RequestError> {
        let client = self.context.instances.connect(&end.instance, Purpose::Lookup).await?;
        for queue in client.refresh_route(&end.topic).await?.readable_queues() {
            let by_broker = time.0.saturating_add(client.clock_ahead(&queue.broker).await?);
            if client.offset_at(&queue, by_broker).await? < client.maximum_offset(&queue).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Fills topics again that only the standby lacks.
    async fn refill_copies(&self, memory: &mut Memory) -> Result<(), RequestError> {
        let (view, instances, at) = (self.view, &self.context.instances, self.link.standby());
        let before = std::mem::take(&mut memory.without_copy);
        let client = instances.connect(at, Purpose::Lookup).await?;
        let Ok(listed) = timeout(REQUEST_TIMEOUT, client.topics()).await else { return Ok(()) };
        let listed = BTreeSet::from_iter(listed?);
        let mut due = Vec::new();
        for stream in self.outgoing().filter(|stream| stream.desired == DesiredState::Running) {
            if !listed.contains(&stream.spec.target.topic) || memory.suspects.contains_key(&stream.id) {
                let since = before.get(&stream.id).copied().unwrap_or_else(Instant::now);
                memory.without_copy.insert(stream.id, since);
                due.extend((since.elapsed() >= REFILL_AFTER).then_some(stream));
            }
        }
        let here = self.tables(&self.link.primary, due.iter().map(|stream| stream.spec.source.topic.clone())).await;
        due.retain(|stream| has(&here, &stream.spec.source.topic));
        let losses = Losses::find(instances, view, &due, at).await?;
        if losses.streams.is_empty() { Ok(()) } else { losses.refill(self.proposer, instances, at).await }
    }
}

fn has(tables: &Tables, topic: &str) -> bool {
    tables.values().any(|table| table.contains_key(topic))
}

fn is_open(tables: &Tables, topic: &str) -> bool {
    tables.values().filter_map(|table| table.get(topic)).any(|settings| settings.permission.is_writable())
}

fn has_copied(view: &State, stream: &Stream) -> bool {
    view.partitions_of(stream.id).any(|(_, partition)| partition.checkpoint.is_some())
}
