//! Keeps the offsets of consumer groups at the targets of links up to date, so that consumers can move there at any
//! time.
//!
//! Compares the offsets of both ends twice a second and advances those that lag at the target. An offset only advances
//! over copies of consumed messages, so it stops at messages that somebody else wrote to the topic. The next comparison
//! shows whether the target stored it.
//!
//! The last write to a broker wins, so nothing is written while consumers of the group are connected to the target,
//! unless they have left it and only keep their connection (`idle_groups`). Each group has a home per topic: the
//! instance where its consumers advance it. Once they do so at the target, the link stops writing there; a two-way link
//! syncs to the source instead. Homes are committed, because a node that takes over could not work them out.
//!
//! Consumers that follow a switched link are connected to both instances, and move one by one. So there an offset also
//! advances while they are connected, as long as it is the one that the link wrote.
//!
//! The owner of the partition that is copied into a queue does this for the queue, while its lease is valid.
//!
//! If there are more groups than one comparison can serve, those in use come first, and the others get their turn in
//! the next comparisons.

mod deliveries;
mod homes;
mod past_end;
mod plan;
mod rests;
mod sources;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{LinkId, NodeId, Timestamp};
use causeway_core::link::{CopyDirection, GroupTopic, Link, MAXIMUM_HOMES};
use causeway_core::name::Name;
use causeway_core::outcome::Outcome;
use causeway_core::partition::Partition;
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_core::topic::Endpoint;
use causeway_replication::clock;
use causeway_replication::lease::Lease;
use causeway_replication::request_error::RequestError;
use causeway_runtime::connections::ClientPool;
use causeway_runtime::proposer::Proposer;
use causeway_runtime::status::StatusBoard;
use futures::StreamExt as _;
use futures::future::join_all;
use tokio::time::{Instant, timeout};

use self::plan::Plan;
use crate::links::board::{GroupRemarks, LinkBoard};
use crate::links::rounds;
use crate::offsets::failure_log::FailureLog;
use crate::offsets::group_creation::{GroupCreation, KnownGroups};
use crate::offsets::groups::{Compared, look_again};
use crate::offsets::groups::{Ends, Scope, TargetOffsets, TopicQueue};
use crate::offsets::idle_groups::{End, IdleGroups};
use crate::offsets::leftovers::{Loss, try_clamp};
use crate::offsets::policy::{
    Judgement, Noted, Notes, advances_own, first_homes, forget_noted, judge, noted_now, place_at_start,
};
use crate::offsets::pops::{Pops, rewound};
use crate::offsets::shared_queues::SharedQueues;
use crate::offsets::stream_groups::{StreamGroups, named_at};
use crate::offsets::translator::OffsetTranslator;
use crate::offsets::turns::Turns;
use crate::offsets::written::{Changes, Corrector, commit, inherited, written};

/// Time between the starts of two comparisons of a link. An offset is to arrive within two seconds of its commit,
/// and may also wait for a checkpoint and for the comparison itself.
const INTERVAL: Duration = Duration::from_millis(500);

/// Timeout of one comparison of a link, including all writes.
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// Time after which a comparison serves no further groups, so that those in use do not wait for all others.
const TURN: Duration = Duration::from_secs(5);

/// Number of groups served between two looks at the clock.
const BATCH: usize = 128;

/// Number of links, and of the queues of a group, that are served concurrently.
const CONCURRENCY: usize = 16;

/// State of one direction of a link, kept between comparisons.
#[derive(Debug, Default)]
struct SyncState {
    /// The reset of the link after which all this was found.
    reset_at: Option<Timestamp>,
    compared: Compared,
    translator: OffsetTranslator,
    pops: Pops,
    noted: Notes,
    known: KnownGroups,
    of_streams: StreamGroups,
    turns: Turns,
    idle: IdleGroups,
    shared: SharedQueues,
    corrector: Corrector,
    levels: deliveries::Levels,
    unreached: past_end::Unreached,
    /// Reason why the queues of some brokers are left out.
    absent: Option<String>,
    remarks: GroupRemarks,
    log: FailureLog,
    rests: rests::Rests,
}

/// Offsets of a group to write, by topic.
type Due<'a> = Vec<(&'a GroupTopic, Judgement, Option<String>)>;

impl SyncState {
    /// Forgets what a reset of the link has outdated. Filling the standby leaves the primary as it is, and the noted
    /// offsets show that a group was set back there meanwhile. Where a committed record is kept, the comparison decides
    /// if that still holds.
    fn follow_reset(&mut self, view: &State, link: &Link, (source, target): CopyDirection<'_>) {
        if self.reset_at != link.extensions.reset_at {
            let old = std::mem::replace(self, Self { reset_at: link.extensions.reset_at, ..Self::default() });
            if link.is_closed(source) && view.is_standby_reset(link) {
                self.noted = old.noted;
                self.noted.retain(|(_, TopicQueue { topic, queue }), _| {
                    let topic = Endpoint { instance: target.clone(), topic: topic.clone() };
                    !link.extensions.written_before_refill.contains_key(&(topic, queue.clone()))
                });
            }
        }
    }

    /// Records a problem of a group. Keeps the smallest text, so that it does not depend on the order of replies.
    fn note_failure(&mut self, group: &str, why: String) {
        match self.remarks.failures.get(group) {
            Some(known) if *known <= why => {}
            _ => drop(self.remarks.failures.insert(group.to_owned(), why)),
        }
    }

    /// Logs when brokers begin or cease to be absent. Groups in the queues of the others are synced all the same.
    fn note_absent(&mut self, link: &Name, why: Option<String>) {
        match &why {
            Some(why) if self.absent.is_none() => {
                tracing::warn!(%link, %why, "consumer group offsets are synced only at the other brokers");
            }
            None if self.absent.is_some() => tracing::info!(%link, "consumer group offsets are synced at all brokers"),
            _ => {}
        }
        self.absent = why;
    }
}

/// Dependencies of [`keep`].
pub struct OffsetSync<P> {
    /// Commits homes and written offsets.
    pub proposer: P,
    /// This node.
    pub me: NodeId,
    pub lease: Lease,
    pub instances: Arc<ClientPool>,
    /// Positions of this node's copies.
    pub status: Arc<StatusBoard>,
    /// Receives problems for display.
    pub board: Arc<LinkBoard>,
}

/// State of a link, by the source of each direction.
type Memories = BTreeMap<Name, SyncState>;

/// Syncs offsets until the node stops.
pub async fn keep<P: Proposer + Sync>(keeping: OffsetSync<P>) {
    let keeping = &keeping;
    let links = || {
        let view = keeping.proposer.view();
        view.links.values().filter(|link| keeps_groups(link)).map(|link| link.id).collect()
    };
    rounds::repeat(INTERVAL, CONCURRENCY, links, |link, memories| sync(keeping, link, memories)).await;
}

/// Compares both ends of a link in each direction, once.
async fn sync<P: Proposer + Sync>(keeping: &OffsetSync<P>, id: LinkId, mut memories: Memories) -> Memories {
    if !keeping.lease.is_valid_now() {
        // Another node may be writing by now.
        return Memories::new();
    }
    let view = keeping.proposer.view();
    let Some(link) = view.link_by_id(id).filter(|link| keeps_groups(link)) else { return memories };
    let visits = link.copy_directions().into_iter().map(|way| {
        let mut memory = memories.remove(way.0).unwrap_or_default();
        memory.follow_reset(&view, link, way);
        let visitor = Visitor { keeping, view: &view, link, way };
        async move {
            if !memory.rests.is_due(visitor.view, link) {
                return (way.0.clone(), memory);
            }
            let GroupRemarks { failures: before, hidden, .. } = std::mem::take(&mut memory.remarks);
            let late = || format!("the check timed out after {} s", CHECK_TIMEOUT.as_secs());
            let visited = timeout(CHECK_TIMEOUT, visitor.visit(&mut memory)).await;
            // The plan of a failover names them while brokers are away.
            if !matches!(visited, Ok(Ok(None))) {
                memory.remarks.hidden.extend(hidden);
            }
            match visited.map_or_else(|_| Err(late()), |visited| visited.map_err(|failure| failure.why)) {
                Ok(absent) => memory.note_absent(&link.spec.name, absent.map(|failure| failure.why)),
                Err(why) => {
                    memory.compared = Compared::default();
                    memory.remarks.failures.insert(String::new(), why);
                }
            }
            let waiting = memory.turns.waiting.iter().filter_map(|group| before.get_key_value(group));
            memory.remarks.failures.extend(waiting.map(|(group, why)| (group.clone(), why.clone())));
            memory.remarks.waiting = memory.turns.waiting.clone();
            let GroupRemarks { failures, held_back, waiting, .. } = &memory.remarks;
            memory.compared.due.add(failures.keys().chain(held_back.keys()).chain(waiting).cloned());
            memory.log.note(link, &memory.remarks.failures, clock::now());
            memory.rests.note(
                visitor.view,
                link,
                std::mem::take(&mut memory.compared.has_changed) || !waiting.is_empty(),
            );
            (way.0.clone(), memory)
        }
    });
    let memories: Memories = join_all(visits).await.into_iter().collect();
    let mut remarks = GroupRemarks::default();
    for SyncState { remarks: of_way, .. } in memories.values() {
        remarks.failures.extend(of_way.failures.clone());
        remarks.held_back.extend(of_way.held_back.clone());
        remarks.hidden.extend(of_way.hidden.clone());
        remarks.waiting.extend(of_way.waiting.clone());
    }
    keeping.board.note_groups(id, remarks);
    memories
}

/// True if the link currently syncs the offsets of groups.
#[must_use]
pub fn keeps_groups(link: &Link) -> bool {
    link.desired == DesiredState::Running && !link.spec.groups.include.is_empty()
}

struct Visitor<'a, P> {
    keeping: &'a OffsetSync<P>,
    view: &'a State,
    link: &'a Link,
    /// Groups are consumed at the first instance, and their offsets are kept in sync at the second.
    way: CopyDirection<'a>,
}

impl<P: Proposer + Sync> Visitor<'_, P> {
    /// Compares the groups in the queues that this node is responsible for, and writes the offsets that lag. Returns a
    /// problem that concerns only a part of the link.
    async fn visit(&self, memory: &mut SyncState) -> Result<Option<RequestError>, RequestError> {
        let (link, (_, target)) = (self.link, self.way);
        let includes = |partition: &Partition| partition.owner == Some(self.keeping.me);
        let mut streams = self.view.streams_of_link(&link.spec.name);
        if !streams.any(|stream| self.view.partitions_of(stream.id).any(|(_, partition)| includes(partition))) {
            memory.turns.waiting.clear();
            return Ok(None);
        }
        let ends = Ends::connect(&self.keeping.instances, self.way).await?;
        let left_out = &memory.of_streams.left_out(&ends, self.view, link, self.way.0).await;
        let scope = Scope { view: self.view, link, way: self.way, includes: &includes, group: None, left_out };
        let mut comparison =
            look_again(&ends, &scope, &mut memory.compared, &mut memory.translator, Some(&mut memory.pops)).await?;
        // Read after the offsets: a node commits homes and offsets before it writes to the target.
        let now = self.keeping.proposer.view();
        for (place, look) in &mut comparison.groups {
            // The wanted offsets of such a group come from the record, which an operator may have changed by now.
            if memory.pops.is_hidden(&ends.source_names.full(&place.group)) {
                look.standings.retain(|at| written(self.view, &place.group, at) == written(&now, &place.group, at));
            }
        }
        let looks = &comparison.groups;
        let Some(link) = self.same_link(&now) else {
            memory.compared = Compared::default();
            return Ok(None);
        };
        self.clamp_past_end(&comparison, &mut memory.unreached).await;
        let new = first_homes(&now, link, self.way, looks);
        // Their offsets may be those of a deleted topic with the same name.
        let at_standby = BTreeSet::from_iter(new.iter().filter(|(_, home)| link.is_closed(home)).map(|(at, _)| at));
        let topics = at_standby.iter().map(|place| now.topic_at(link, &place.topic, link.standby()).topic);
        try_clamp(&self.keeping.instances, link, link.standby(), topics.collect(), Loss::Possible).await;
        memory.compared.due.add(at_standby.iter().map(|place| place.group.clone()));
        self.settle(new.clone(), false).await?;
        self.settle(self.deleted_at_standby(&ends, &comparison).await, true).await?;
        self.settle(self.lost_at_primary(&ends, &comparison).await, true).await?;
        let mut due: BTreeMap<&str, Due<'_>> = BTreeMap::new();
        for (place, look) in looks {
            let why = match link.homes.get(place).or_else(|| new.get(place)) {
                // Synced in the other direction.
                Some(home) if home == target && self.link.copies_both_ways() => {
                    if let Some(judgement) = place_at_start(look).filter(|_| link.is_closed(target)) {
                        due.entry(&place.group).or_default().push((place, judgement, None));
                    }
                    continue;
                }
                Some(home) if home == target => {
                    format!("its consumers have committed offsets at {target}, so the link does not overwrite them")
                }
                Some(_) if at_standby.contains(place) => continue,
                Some(_) => {
                    let full = ends.source_names.full(&place.group);
                    memory.remarks.held_back.extend(memory.pops.reported(&full).map(|why| (place.group.clone(), why)));
                    memory.remarks.hidden.extend(memory.pops.is_hidden(&full).then(|| place.group.clone()));
                    let written = |standing: &TargetOffsets| {
                        written(&now, &place.group, standing).or_else(|| inherited(&now, link, target, standing))
                    };
                    let judgement = judge(&place.group, look, &memory.noted, written, self.link.copies_both_ways());
                    tracing::trace!(link = %link.spec.name, %target, place.group, ?look, "a group is compared");
                    if judgement.is_ahead && comparison.only.is_none() {
                        self.forget_way_back(&mut memory.translator, &place.topic);
                    }
                    if !look.standings.iter().all(TargetOffsets::is_settled) {
                        memory.compared.due.add([place.group.clone()]);
                    }
                    due.entry(&place.group).or_default().push((place, judgement, look.failure.clone()));
                    continue;
                }
                None => format!("the link knows {MAXIMUM_HOMES} groups in topics already, and no more"),
            };
            memory.note_failure(&place.group, why);
        }
        let queues = |due: &Due<'_>| {
            let looks = due.iter().filter_map(|(place, ..)| looks.get(*place));
            looks.flat_map(|look| &look.standings).collect()
        };
        memory.idle.note(
            End::left(link, self.way),
            due.iter().map(|(group, due)| (*group, queues(due))),
            &memory.noted,
            comparison.only.as_ref(),
        );
        let has_all = comparison.is_complete() && !self.view.is_comparing(self.link);
        for group in rewound(&comparison, &memory.remarks.hidden) {
            memory.pops.note_rewound(&ends.source_names.full(group));
        }
        memory.noted = noted_now(looks, std::mem::take(&mut memory.noted), has_all);
        forget_noted(&mut memory.noted, &comparison.moved_on);
        memory.turns.note(&now, looks, comparison.only.is_none());
        memory.shared.note(self.view, &comparison);
        let states = (self.view, &*now);
        if memory.corrector.correct(&self.keeping.proposer, states, (link, self.way), &comparison).await? {
            memory.compared.due.add(looks.keys().map(|place| place.group.clone()));
        }
        let mut due: Vec<(&str, Due<'_>)> = due.into_iter().collect();
        due.sort_by_key(|(group, _)| memory.turns.rank(group));
        memory.turns.waiting = due.iter().map(|(group, _)| (*group).to_owned()).collect();
        // A stream may have taken the name before the link brought the group.
        let mut replaceable: BTreeSet<String> = named_at(self.view, target).into_keys().map(str::to_owned).collect();
        for (place, _) in looks.iter().filter(|(_, look)| look.is_present) {
            replaceable.remove(&ends.target_names.full(&place.group));
        }
        let mut creation = GroupCreation::new(&ends, &link.spec.name, target, replaceable);
        // From here on, because slow brokers can take a whole turn to tell their offsets.
        let (mut due, began) = (due.into_iter().peekable(), Instant::now());
        while due.peek().is_some() && began.elapsed() < TURN {
            let batch: Vec<_> = due.by_ref().take(BATCH).collect();
            let groups: Vec<&str> = batch.iter().map(|(group, _)| *group).collect();
            self.serve(&ends, &mut creation, batch.into_iter().flat_map(|(_, due)| due).collect(), memory).await?;
            groups.into_iter().for_each(|group| _ = memory.turns.waiting.remove(group));
        }
        if !memory.turns.waiting.is_empty() {
            let waiting = memory.turns.waiting.len();
            tracing::debug!(link = %link.spec.name, waiting, "consumer groups in use come first, others wait");
        }
        if comparison.is_complete() && link.is_closed(target) && link.operation.is_none() {
            let synced =
                looks.iter().filter(|(place, look)| look.is_present && link.homes.get(*place) == Some(self.way.0));
            let wanted = synced.flat_map(|(place, look)| {
                look.standings.iter().map(|standing| (standing.place.queue.broker.clone(), place.group.clone()))
            });
            let creation = GroupCreation::new(&ends, &link.spec.name, target, BTreeSet::new());
            creation.restore(wanted.collect(), &mut memory.known).await;
        }
        let is_wanted = |group: &str| memory.turns.is_in_use(group) && !link.copies_both_ways();
        _ = timeout(INTERVAL / 2, memory.shared.read_ahead(self.view, &ends.target, &comparison, is_wanted)).await;
        Ok(comparison.missing.into_iter().next())
    }

    /// Writes the offsets of some groups, and creates those that are missing at the target.
    async fn serve(
        &self,
        ends: &Ends,
        creation: &mut GroupCreation<'_>,
        due: Due<'_>,
        memory: &mut SyncState,
    ) -> Result<(), RequestError> {
        let wanted = due.iter().flat_map(|(place, judgement, _)| {
            judgement.due.iter().map(|(standing, _)| (standing.place.queue.broker.clone(), place.group.clone()))
        });
        let refused = creation.create(wanted.collect(), &mut memory.known).await;
        let known = &*memory;
        let plans = due.into_iter().filter(|(place, ..)| !refused.contains_key(&place.group));
        let plans = futures::stream::iter(plans).map(|(place, judgement, failure)| async move {
            let plan = self.plan(ends, known, &place.group, judgement).await;
            (place, Plan { why: plan.why.or(failure), ..plan })
        });
        let plans: Vec<_> = plans.buffer_unordered(ends.concurrency()).collect().await;
        let mut failures: Vec<(String, String)> = refused.into_iter().collect();
        let mut moved = BTreeMap::new();
        let mut due: BTreeMap<&str, Vec<(TargetOffsets, i64)>> = BTreeMap::new();
        for (place, plan) in plans {
            if plan.is_moved {
                moved.insert(place.clone(), self.way.1.clone());
            }
            failures.extend(plan.why.map(|why| (place.group.clone(), why)));
            due.entry(&place.group).or_default().extend(plan.due);
        }
        failures.extend(self.hold_back_unverified(ends, &mut due).await);
        due.retain(|_, due| !due.is_empty());
        let free = futures::stream::iter(due).map(|(group, due)| async move {
            let obstacle = self.obstacle(ends, group).await;
            (group, due, obstacle)
        });
        let free: Vec<_> = free.buffer_unordered(ends.concurrency()).collect().await;
        free.iter().filter(|(.., obstacle)| obstacle.is_none()).for_each(|(group, ..)| memory.idle.forget(group));
        let (mut free, mut consumed): (Vec<_>, Vec<_>) =
            free.into_iter().partition(|(group, _, why)| why.is_none() || memory.idle.is_idle(group, End::Target));
        if End::left(self.link, self.way).is_some() {
            for (group, due, why) in &mut consumed {
                let untouched = due.extract_if(.., |(standing, offset)| {
                    advances_own(standing.found, written(self.view, group, standing), *offset)
                });
                free.push((group, untouched.collect(), why.clone()));
            }
            consumed.retain(|(_, due, _)| !due.is_empty());
        }
        let offsets = free.iter().flat_map(|(group, due, _)| {
            due.iter().map(|(standing, _)| (ends.target_names.full(group), standing.place.clone()))
        });
        let changed = memory.compared.changed_at_target(ends, offsets.collect()).await;
        free.retain(|(group, ..)| !changed.contains(&ends.target_names.full(group)));
        let mut changes = Changes::new(self.view);
        for (group, due, _) in &free {
            due.iter().for_each(|(standing, offset)| changes.write(group, standing, *offset));
        }
        commit(&self.keeping.proposer, changes).await?;
        let writes = futures::stream::iter(free).map(|(group, due, obstacle)| async move {
            let (written, mut why) = self.write(ends, group, due).await;
            // Consumers that connected in the meantime started at the previous offset or at this one: some messages may
            // be redelivered.
            if obstacle.is_none() && !written.is_empty() && matches!(ends.is_consumed_at_target(group).await, Ok(true))
            {
                why = Some(format!("its consumers connected to {} while its offsets were being written", self.way.1));
            }
            (group, written, why)
        });
        let writes: Vec<_> = writes.buffer_unordered(ends.concurrency()).collect().await;
        for (group, written, why) in writes {
            let written = written.into_iter().map(|(queue, offset)| {
                let noted = Noted { offset, is_written: true };
                ((group.to_owned(), queue), noted)
            });
            memory.noted.extend(written);
            failures.extend(why.map(|why| (group.to_owned(), why)));
        }
        memory.known.forget(&failures.iter().map(|(group, _)| group.as_str()).collect());
        let consumed = consumed.into_iter().filter_map(|(group, _, why)| Some((group.to_owned(), why?)));
        for (group, why) in failures.into_iter().chain(consumed) {
            memory.note_failure(&group, why);
        }
        self.settle(moved, true).await
    }

    /// None after a reset. That drops the records of written offsets, which then look like those of consumers. Also
    /// none once topics have gone to another link: their groups would look new here, and get the wrong home. Also none
    /// after a pause: offsets that were read since then must not reach the target.
    fn same_link<'b>(&self, now: &'b State) -> Option<&'b Link> {
        let (reset_at, spec) = (self.link.extensions.reset_at, &self.link.spec);
        let link = now.link_by_id(self.link.id).filter(|link| keeps_groups(link));
        link.filter(|link| link.extensions.reset_at == reset_at && link.spec.selects_like(spec))
    }

    async fn settle(&self, homes: BTreeMap<GroupTopic, Name>, seen: bool) -> Result<(), RequestError> {
        if homes.is_empty() || self.same_link(&self.keeping.proposer.view()).is_none() {
            return Ok(());
        }
        tracing::debug!(link = %self.link.spec.name, from = %self.way.0, ?homes, seen, "groups get their homes");
        match self.keeping.proposer.propose(Command::SetGroupHomes { link: self.link.id, homes, seen }).await {
            Ok(Outcome::Refused(refusal)) => Err(unsettled(&refusal)),
            Ok(_) => Ok(()),
            Err(error) => Err(unsettled(&error)),
        }
    }
}

fn unsettled(why: &impl Display) -> RequestError {
    let why = format!("failed to commit where groups are consumed: {why}");
    RequestError { code: ErrorCode::Unavailable, why }
}
