//! Notices a standby that has lost messages, and compares the topics of streams that wait for that.
//!
//! Each node does this for the streams whose first partition it owns. The state machine ignores a result that is
//! outdated, so a second node does no harm.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{LinkId, NodeId, StreamId, Timestamp};
use causeway_core::link::{ChoreCommand, Link, RecoveryCommand};
use causeway_core::name::Name;
use causeway_core::outcome::Outcome;
use causeway_core::partition::Partition;
use causeway_core::state::State;
use causeway_core::stream::{DesiredState, SlaveReads, Stream};
use causeway_core::topic::{Endpoint, QueueId, StartPosition};
use causeway_replication::overlap::loss::{Expected, expected, shows_loss};
use causeway_replication::overlap::{Failed, Topics, compare, compared_queues, feeders, open_partitions, pair};
use causeway_replication::ports::Queue as _;
use causeway_replication::request_error::RequestError;
use causeway_replication::rocketmq::{SourceQueue, TargetQueue, queue_of};
use causeway_runtime::connections::digests::DigestSource;
use causeway_runtime::connections::{ClientPool, Purpose};
use causeway_runtime::dead_letters::Inherited;
use causeway_runtime::group_names::is_kept;
use causeway_runtime::losses::{Losses, wait_for_dispatch};
use causeway_runtime::proposer::Proposer;
use causeway_runtime::supervisor::recognition::recognise;
use futures::StreamExt as _;
use futures::future::try_join_all;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use crate::links::board::LinkBoard;
use crate::links::liveness::{answering_brokers, is_silence};
use crate::links::{CONCURRENCY, rounds};
use crate::offsets::groups::{Ends, TopicQueue};
use crate::offsets::leftovers::{Loss, clamp_offsets, try_clamp};
use crate::offsets::needs::{Needs, in_queue, needs_at_primary};
use crate::offsets::sync::keeps_groups;
use crate::offsets::translator::is_removed;

/// Time between two looks for streams that wait, and between two checks of a standby.
const COMPARE_INTERVAL: Duration = Duration::from_secs(1);
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Number of streams per check, beside those with a fault. A loss in one leads to a check of all.
const SAMPLE: usize = 2;

/// Every so many checks, one also reads a topic of the primary. An instance in another region is only read in these,
/// by its links in turn, unless a loss is suspected.
const PRIMARY_ROUND: usize = 4;

/// While no queue has a fault, only every so many checks read at a hosted instance, which bills that.
const HOSTED_ROUND: usize = 24;

/// Number of topics that a node reads concurrently.
const READERS: usize = 8;

/// Time for which a comparison waits for other links before it reports that.
const CATCH_UP: Duration = Duration::from_secs(10);

/// Dependencies of [`keep`].
pub struct Refilling<P> {
    pub proposer: P,
    /// This node.
    pub me: NodeId,
    pub instances: Arc<ClientPool>,
    pub board: Arc<LinkBoard>,
    /// Time after which a stream that was stopped writes no more, also on a node that has not heard of it.
    pub settle: Duration,
}

/// Runs until the node stops.
pub async fn keep<P: Proposer + Sync>(refilling: Refilling<P>) {
    let links = || {
        let view = refilling.proposer.view();
        view.links.values().filter(|link| link.desired == DesiredState::Running).map(|link| link.id).collect()
    };
    let readers = Semaphore::new(READERS);
    tokio::join!(
        rounds::repeat(CHECK_INTERVAL, CONCURRENCY, links, |link, checks| refilling.check(link, checks)),
        rounds::repeat(COMPARE_INTERVAL, CONCURRENCY, links, |link, seen| refilling.compare_all(link, seen, &readers)),
        rounds::repeat(COMPARE_INTERVAL, CONCURRENCY, links, |link, examined| refilling.pass_retention(link, examined)),
    );
}

/// State of the checks of one link.
#[derive(Default)]
struct Checks {
    round: usize,
    /// Number of checks of each instance, so that they reach all streams in turn.
    turns: BTreeMap<Name, usize>,
    primary_turn: usize,
    /// The last loss of each instance after which all streams were checked.
    complete: BTreeMap<Name, Timestamp>,
}

/// When this node first saw each [`Stream::comparing_since`].
type Seen = BTreeMap<Timestamp, Instant>;

impl<P: Proposer + Sync> Refilling<P> {
    fn is_mine(&self, view: &State, stream: &Stream) -> bool {
        view.partitions_of(stream.id).find_map(|(_, partition)| partition.owner) == Some(self.me)
    }

    async fn check(&self, id: LinkId, mut checks: Checks) -> Checks {
        let view = self.proposer.view();
        let Some(link) = view.link_by_id(id).filter(|link| !link.is_moving()) else { return checks };
        let has_fault = || {
            let streams = view.streams_of_link(&link.spec.name);
            streams.flat_map(|stream| view.partitions_of(stream.id)).any(|(_, partition)| partition.fault.is_some())
        };
        let is_due = |at: &Name| {
            if view.hosted(at).is_some() {
                return checks.round.is_multiple_of(if has_fault() { PRIMARY_ROUND } else { HOSTED_ROUND });
            }
            let links = view.links.values().filter(|other| other.ends().contains(&at));
            let (before, all) = (links.clone().take_while(|other| other.id != id).count(), links.count());
            let emptied_at = view.instances.get(at).and_then(|instance| instance.extensions.emptied_at);
            !self.instances.is_far(at)
                || checks.round % (PRIMARY_ROUND * all.max(1)) == PRIMARY_ROUND * before
                || link.may_fill(at) && checks.complete.get(at).copied() != emptied_at
                || has_fault()
        };
        let reads_primary = checks.round.is_multiple_of(PRIMARY_ROUND) && is_due(&link.primary);
        for at in Vec::from_iter(fillable(link).filter(|at| is_due(at))) {
            if let Err(RequestError { code, why }) = self.check_at(&view, link, at, &mut checks).await {
                tracing::debug!(link = %link.spec.name, instance = %at, why, "failed to check for lost messages");
                if code == ErrorCode::OtherBroker {
                    // Clients refuse an emptied broker until it is recorded anew.
                    let _recorded = recognise(&self.proposer, &self.instances, at.into(), None).await;
                }
            }
        }
        if reads_primary {
            self.check_primary(&view, link, checks.primary_turn).await;
            checks.primary_turn = checks.primary_turn.wrapping_add(1);
        }
        Checks { round: checks.round.wrapping_add(1), ..checks }
    }

    /// A waiting pull does not show that its queue has begun again, and has grown to exactly its old length. And the
    /// way back is idle, so it is slow to miss its copies.
    async fn check_primary(&self, view: &State, link: &Link, turn: usize) -> Option<()> {
        let own =
            Vec::from_iter(view.selected_streams_from(link, &link.primary).filter(|stream| self.is_mine(view, stream)));
        let runs = |stream: &&Stream| stream.desired == DesiredState::Running && stream.comparing_since().is_none();
        let stream = *own.get(turn.checked_rem(own.len())?)?;
        for stream in [stream].into_iter().chain(view.opposite_of(stream)).filter(runs) {
            let queues =
                expected(view, stream, &link.primary).filter(|queue| !queue.is_lost).map(Expected::with_copies);
            if Losses::among(&self.instances, queues.collect(), &link.primary).await.ok()?.are_of_messages() {
                self.proposer.propose(Command::Chore(ChoreCommand::CheckSource { stream: stream.id })).await.ok()?;
            }
        }
        Some(())
    }

    async fn check_at(&self, view: &State, link: &Link, at: &Name, checks: &mut Checks) -> Result<(), RequestError> {
        let all =
            Vec::from_iter(view.streams_of_link(&link.spec.name).filter(|stream| link.spec.selects_stream(stream)));
        let own = Vec::from_iter(all.iter().copied().filter(|stream| self.is_mine(view, stream)));
        let turn = checks.turns.entry(at.clone()).and_modify(|turn| *turn = turn.wrapping_add(1)).or_default();
        let Some(first) = turn.wrapping_mul(SAMPLE).checked_rem(own.len()) else { return Ok(()) };
        let has_fault = |stream: &&&Stream| {
            open_partitions(view, stream).any(|(_, partition)| shows_loss(view, stream, partition, at))
        };
        let sample = Vec::from_iter(own.iter().skip(first).take(SAMPLE).chain(own.iter().find(has_fault)).copied());
        let emptied_at = view.instances.get(at).and_then(|instance| instance.extensions.emptied_at);
        if Losses::find(&self.instances, view, &sample, at).await?.streams.is_empty()
            && checks.complete.get(at).copied() == emptied_at
        {
            return Ok(());
        }
        let losses = Losses::find(&self.instances, view, &all, at).await?;
        let is_older =
            |id: &StreamId| view.stream_by_id(*id).is_some_and(|stream| Some(stream.created_at) < emptied_at);
        if losses.is_of_store || losses.is_partial || losses.streams.keys().any(is_older) {
            losses.refill(&self.proposer, &self.instances, at).await?;
            // A failover may come before the comparison.
            try_clamp(&self.instances, link, at, losses.streams.into_values().collect(), Loss::Found).await;
        }
        checks.complete.extend(emptied_at.map(|time| (at.clone(), time)));
        Ok(())
    }

    async fn compare_all(&self, id: LinkId, mut seen: Seen, readers: &Semaphore) -> Seen {
        let view = self.proposer.view();
        let Some(link) = view.link_by_id(id) else { return seen };
        let is_first = |stream: &&Stream| {
            stream.is_of_link(&link.spec.name)
                && stream.spec.source.instance == link.spec.source
                && link.spec.selects_stream(stream)
        };
        let mut waiting =
            Vec::from_iter(view.streams.values().filter(|stream| stream.comparing_since().is_some()).filter(is_first));
        let times = BTreeSet::from_iter(
            waiting.iter().filter_map(|stream| stream.comparing_since()).chain(link.extensions.reset_at),
        );
        seen = times.into_iter().map(|time| (time, seen.get(&time).copied().unwrap_or_else(Instant::now))).collect();
        let has_settled = |stream: &Stream| {
            stream.comparing_since().and_then(|time| seen.get(&time)).is_some_and(|at| at.elapsed() >= self.settle)
        };
        waiting
            .retain(|stream| has_settled(stream) && self.is_mine(&view, stream) && pair(&view, link, stream).is_some());
        let compared = async {
            if waiting.is_empty() {
                return Ok(());
            }
            // One request tells for all topics that an instance is away.
            try_join_all(link.ends().map(|at| answering_brokers(&self.instances, &view, at))).await?;
            // A failover does not wait for this.
            for at in link.ends().into_iter().filter(|at| link.may_fill(at) || link.undecided) {
                let ends = waiting.iter().flat_map(|stream| [&stream.spec.source, &stream.spec.target]);
                let topics = ends.filter(|end| end.instance == *at).map(|end| end.topic.clone()).collect();
                clamp_offsets(&self.instances, link, at, &topics, Loss::Possible).await?;
            }
            let needs = match self.needs(&view, link).await {
                Err(RequestError { code: ErrorCode::InstanceDenied | ErrorCode::InstanceRefused, why }) => {
                    tracing::warn!(link = %link.spec.name, why, "the refill cannot bring expired messages");
                    Needs::new()
                }
                needs => needs?,
            };
            let topics = &Reading {
                instances: &self.instances,
                readers,
                primary: &link.primary,
                needs: &needs,
                letters: &Inherited::default(),
                needs_bodies: true,
            };
            let results = futures::stream::iter(waiting).map(|stream| self.compare_one(stream, topics));
            results.buffer_unordered(4 * READERS).fold(Ok(()), async |all, one| all.and(one)).await
        };
        let failure = compared.await.err().map(|failure: RequestError| failure.why);
        if self.board.note_comparison(id, failure.clone()).is_none()
            && let Some(why) = failure
        {
            tracing::warn!(link = %link.spec.name, why, "failed to compare the topics of a link");
        }
        seen
    }

    /// Offsets of the groups that a refill is for. None if no operator has asked for it, because it reorders messages.
    async fn needs(&self, view: &State, link: &Link) -> Result<Needs, RequestError> {
        if !keeps_groups(link) || !link.is_refill_asked() {
            return Ok(Needs::new());
        }
        let way = (&link.primary, link.standby());
        let ends = &Ends::connect(&self.instances, way).await?;
        let brokers = ends.source_brokers.iter().map(ToString::to_string).collect();
        let mut needs = needs_at_primary(ends, view, link, &brokers).await?;
        needs.values_mut().for_each(|groups| groups.retain(|group, _| is_kept(link, group)));
        // A group that has moved to the standby left old offsets behind.
        let groups = BTreeSet::from_iter(needs.values().flat_map(BTreeMap::keys).cloned());
        let asked = futures::stream::iter(groups)
            .map(|group| async move { ends.is_used_at_standby(link, &group).await.unwrap_or(false).then_some(group) });
        let moved: BTreeSet<_> = asked.buffered(ends.concurrency()).filter_map(std::future::ready).collect().await;
        needs.values_mut().for_each(|groups| groups.retain(|group, _| !moved.contains(group)));
        Ok(needs)
    }

    /// Ends early if the result would be outdated.
    async fn compare_one(&self, stream: &Stream, topics: &Reading<'_>) -> Result<(), RequestError> {
        let mut views = self.proposer.watch();
        let is_outdated = |view: &Arc<State>| {
            view.streams
                .get(&stream.spec.name)
                .is_none_or(|now| (now.id, now.comparing_since()) != (stream.id, stream.comparing_since()))
        };
        let command = tokio::select! {
        biased;
        _ = views.wait_for(is_outdated) => None,
        command = Box::pin(self.next_command(stream.id, topics)) => command?,
        };
        let Some(command) = command else { return Ok(()) };
        let outcome = self.proposer.propose(Command::Recovery(command)).await;
        if outcome.map_err(|error| RequestError::new(ErrorCode::Unavailable, error.to_string()))?
            == (Outcome::Recorded { refused: 0 })
        {
            let lacking: u64 =
                self.proposer.view().partitions_of(stream.id).map(|(_, partition)| partition.lacking()).sum();
            tracing::info!(stream = %stream.spec.name, lacking, "the topics of a stream are compared");
        }
        Ok(())
    }

    /// The result of the comparison, or a command that has to precede it.
    async fn next_command(&self, id: StreamId, topics: &Reading<'_>) -> Result<Option<RecoveryCommand>, RequestError> {
        let view = self.proposer.view();
        let Some((stream, link)) =
            view.stream_by_id(id).and_then(|stream| Some((stream, view.link_of_stream(stream)?)))
        else {
            return Ok(None);
        };
        let Some((pair, member)) = pair(&view, link, stream).zip(stream.link.as_ref()) else { return Ok(None) };
        for at in fillable(link) {
            let losses = Losses::find(&self.instances, &view, &pair, at).await?;
            if !losses.streams.is_empty() {
                return losses.refill(&self.proposer, &self.instances, at).await.map(|()| None);
            }
        }
        // A failover may still deliver delayed messages that this standby has.
        let is_moving = |end| {
            view.links_at(end).iter().any(|(other, _)| other.id != link.id && other.undecided && other.is_moving())
        };
        if is_moving(&stream.spec.source) || is_moving(&stream.spec.target) {
            return Err(RequestError::new(ErrorCode::Busy, "the failover of another link has to end first"));
        }
        for (before, topic) in view.links_at(&view.topic_at(link, &member.topic, &link.primary)) {
            // It brings messages that have expired at this link's primary, and that its standby may still have.
            let own = view.link_stream(before, &view.topic_at(before, topic, &before.primary));
            if before.is_closed(&link.primary)
                && before.desired == DesiredState::Running
                && before.is_refill_asked()
                && own.is_none_or(|stream| stream.comparing_since().is_some())
                && answering_brokers(&self.instances, &view, &before.primary).await.is_ok()
            {
                return Ok(None);
            }
        }
        for feeder in feeders(&view, link, stream) {
            match self.wait_for(topics, &view, feeder).await {
                Err(failure) if is_silence(&failure) || failure.code == ErrorCode::TopicMissing => {
                    return Ok(Some(RecoveryCommand::Compare { stream: feeder.id }));
                }
                caught_up => caught_up?,
            }
        }
        // Messages that are stored and not readable would be copied again.
        let brokers = BTreeSet::from_iter(
            compared_queues(&view, &pair).into_iter().map(|(topic, queue)| (&topic.instance, queue.broker)),
        );
        try_join_all(brokers.iter().map(|(at, broker)| wait_for_dispatch(&self.instances, at, broker))).await?;
        let _turn = topics.readers.acquire().await;
        let needs_bodies = pair.iter().any(|stream| stream.keeps_delayed() || !stream.spec.rules.are_only_tags());
        let topics = &Reading { needs_bodies, ..*topics };
        Ok(Some(RecoveryCommand::Compared { streams: compare(topics, &view, link, &pair).await? }))
    }

    /// Waits until a stream has copied what its source holds now.
    async fn wait_for(&self, topics: &Reading<'_>, view: &State, stream: &Stream) -> Result<(), RequestError> {
        let (source, target) = (&stream.spec.source, &stream.spec.target);
        if view.partitions_of(stream.id).next().is_none() {
            answering_brokers(&self.instances, view, &source.instance).await?;
        }
        let ends = open_partitions(view, stream).map(async |(id, partition)| {
            topics.open(source, &partition.source(id).queue_id()).await?.maximum().await.map(|end| (id, end))
        });
        let ends = try_join_all(ends).await?;
        let is_through = |now: &Arc<State>| {
            let next = |id| match now.partitions.get(id)? {
                Partition { checkpoint: Some(done), .. } => Some(done.source_next),
                // It needs its target queue for a first checkpoint, also if there is nothing to copy.
                Partition { start: StartPosition::Offset(first), .. } => Some(*first),
                _ => None,
            };
            // It is compared again when it continues.
            let has_stopped = |id| {
                now.partitions.get(id).is_some_and(|partition| partition.fault.is_some() && partition.lacking() > 0)
            };
            view.partitions_of(stream.id).next().is_some()
                && ends.iter().all(|(id, end)| next(*id) >= Some(*end) || has_stopped(*id))
        };
        if timeout(CATCH_UP, self.proposer.watch().wait_for(is_through)).await.is_ok() {
            return Ok(());
        }
        let why = format!(
            "another link has to catch up from {} to {} in topic {}, or to be paused",
            source.instance, target.instance, target.topic
        );
        Err(RequestError::new(ErrorCode::Busy, why))
    }
}

/// Shared by the comparisons of one link.
struct Reading<'a> {
    instances: &'a Arc<ClientPool>,
    readers: &'a Semaphore,
    primary: &'a Name,
    needs: &'a Needs,
    letters: &'a Inherited,
    needs_bodies: bool,
}

impl Topics for Reading<'_> {
    type Queue = DigestSource;

    async fn open(&self, topic: &Endpoint, queue: &QueueId) -> Result<DigestSource, RequestError> {
        let client = self.instances.connect(&topic.instance, Purpose::Source(SlaveReads::Never)).await?;
        let direct = SourceQueue::new(client, queue_of(&topic.topic, queue));
        Ok(self.instances.digests((&topic.instance).into(), direct, self.needs_bodies))
    }

    async fn queues(&self, topic: &Endpoint) -> Result<Vec<QueueId>, RequestError> {
        let route = self.instances.connect(&topic.instance, Purpose::Lookup).await?.refresh_route(&topic.topic).await?;
        Ok(route
            .readable_queues()
            .iter()
            .filter(|queue| route.broker(&queue.broker).is_some_and(|entry| entry.broker.master.is_some()))
            .map(|queue| QueueId { broker: queue.broker.to_string(), queue: queue.id })
            .collect())
    }

    async fn is_removed(&self, DigestSource { direct: queue, .. }: &DigestSource) -> bool {
        is_removed(&TargetQueue { client: queue.client.clone(), queue: queue.queue.clone() }).await
    }

    async fn clock_ahead(&self, DigestSource { direct: queue, .. }: &DigestSource) -> i64 {
        queue.client.clock_ahead(&queue.queue.broker).await.unwrap_or(0)
    }

    async fn retained_since(
        &self,
        DigestSource { direct: queue, .. }: &DigestSource,
    ) -> Result<Option<i64>, RequestError> {
        Ok(queue.client.retained_since(&queue.queue.broker).await?)
    }

    async fn failed(&self, view: &State, stream: &Stream) -> Vec<Failed> {
        self.letters.of(self.instances, view, stream).await
    }

    fn needed_from(&self, topic: &Endpoint, queue: &QueueId) -> Option<i64> {
        let groups = in_queue(self.needs, &TopicQueue { topic: topic.topic.clone(), queue: queue.clone() });
        groups.into_values().min().filter(|_| topic.instance == *self.primary)
    }
}

fn fillable(link: &Link) -> impl Iterator<Item = &Name> {
    link.ends().into_iter().filter(|at| link.may_fill(at))
}
