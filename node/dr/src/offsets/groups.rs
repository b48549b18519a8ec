//! Compares the offsets of consumer groups at both ends of a link, and computes their offsets at the target.
//!
//! A broker returns all offsets of all groups in one reply. [`OffsetTranslator`] translates source offsets into target
//! offsets. If several source queues are copied into one, a group continues at the first message that it has not
//! consumed in any of them: some messages may be redelivered, none is skipped.
//!
//! With a two-way link, the target's queues also hold messages that were produced there. The group has consumed such a
//! message if it has consumed its copy at the source.

mod backlog;
mod common;
mod deleted;
mod due;
mod ends;
mod expired;
mod far;
mod popped;
mod queues;
mod subscriptions;
mod tables;
mod unfed;
mod unstarted;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::Range;

use causeway_core::link::{CopyDirection, GroupTopic, Link};
use causeway_core::name::Name;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::state::State;
use causeway_core::topic::QueueId;
use causeway_replication::request_error::RequestError;
use causeway_replication::rocketmq::queue_of;
use causeway_rocketmq::{Client, Queue};
use causeway_runtime::group_names::is_kept;

pub(crate) use self::backlog::discount_backlogs;
pub(super) use self::deleted::DeletedGroups;
pub(crate) use self::deleted::lists_all_groups;
use self::due::DueGroups;
pub use self::ends::Ends;
pub(crate) use self::expired::count_expired;
use self::queues::Queues;
use self::tables::{OffsetTables, has_topic};
use crate::offsets::pops::Pops;
use crate::offsets::translator::{Found, OffsetTranslator};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicQueue {
    /// Full name, as the instance uses it.
    pub topic: String,
    pub queue: QueueId,
}

impl TopicQueue {
    /// Lower bound of the queues of a topic, for range scans.
    pub(super) fn first_of(topic: &str) -> Self {
        Self { topic: topic.to_owned(), queue: QueueId { broker: String::new(), queue: 0 } }
    }

    /// Converts it to the type of the client.
    #[must_use]
    pub fn queue(&self) -> Queue {
        queue_of(&self.topic, &self.queue)
    }
}

/// Next offsets of one group, by queue.
pub(super) type Offsets = BTreeMap<TopicQueue, i64>;

/// Offsets of a group in one queue of the target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TargetOffsets {
    pub place: TopicQueue,
    /// Current offset at the target.
    pub found: Option<i64>,
    /// Target offset that corresponds to the offset consumed at the source. If several queues are copied into this one,
    /// there may be unconsumed copies between `clear` and this offset.
    pub wanted: i64,
    /// Target offset that corresponds to the offset committed at the source. Larger than `wanted` if the group has
    /// popped messages and not acknowledged them.
    pub committed: i64,
    /// Offset after the last copy that the group has consumed at the source. Larger than `wanted` if several queues are
    /// copied into this one and the group is not equally far in them.
    pub reached: i64,
    /// All copies before this offset are consumed.
    pub clear: i64,
    /// Consumed source offset of each partition that is copied into the queue.
    pub consumed: Vec<(PartitionId, i64)>,
    /// Partitions that were copied into the queue, and whose source queues nobody can consume any more.
    pub retired: Vec<PartitionId>,
    /// Messages produced at the target whose copies the group has consumed at the source.
    pub passed: Range<i64>,
    /// True if it is known to have consumed none of the later messages produced at the target.
    pub is_passed_exact: bool,
    /// The first of them whose copy it has yet to consume, if that is known. It can be before `wanted`.
    pub unconsumed: Option<i64>,
}

impl TargetOffsets {
    /// True if nothing has to be written until the group or its queues change. It may stand before `wanted`, at a
    /// message that it has yet to consume.
    pub(super) fn is_settled(&self) -> bool {
        self.found == Some(self.unconsumed.map_or(self.wanted, |next| next.min(self.wanted)))
    }

    /// Offset to set when an operator asks for it. `None` if the group may not have consumed the messages produced at
    /// the target.
    #[must_use]
    pub fn given(&self, is_both_ways: bool) -> Option<i64> {
        if !is_both_ways {
            Some(self.clear)
        } else if self.passed != (0..0) || self.is_passed_exact {
            // A group that has consumed none of them belongs before the first.
            Some(self.wanted.min(self.passed.end.max(self.passed.start)))
        } else {
            // Going back passes none.
            (self.found > Some(self.wanted)).then_some(self.wanted)
        }
    }
}

/// Offsets of a group in one topic of a link.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupLook {
    /// True if the target has an offset of the group for any queue of the topic.
    pub is_present: bool,
    pub standings: Vec<TargetOffsets>,
    /// Reason why the offsets of some queues are unknown.
    pub failure: Option<String>,
    /// Unconsumed messages that the source holds and the target's retention has deleted. An upper bound with a filter.
    pub expired: u64,
    /// Consumed messages that a refill has put after unconsumed ones, so that a move repeats them.
    pub refilled: u64,
}

/// Result of a comparison.
#[derive(Debug, Default)]
pub struct Comparison {
    pub groups: BTreeMap<GroupTopic, GroupLook>,
    /// Errors of brokers that did not return their offsets. Queues that need them are left out.
    pub missing: Vec<RequestError>,
    /// First partition of each target queue that was compared.
    pub compared: BTreeSet<PartitionId>,
    /// Groups that were not compared in a topic, because they show the progress of a stream there.
    pub left_out: BTreeSet<GroupTopic>,
    /// Groups that were not compared, because the source has deleted them and only keeps their offsets.
    pub deleted: BTreeSet<String>,
    /// Set if only these groups were compared, because nothing has changed for the others.
    pub only: Option<BTreeSet<String>>,
    /// Those of them that were passed over, because they consume at the target. Translating their offsets would read
    /// each copy at the source again.
    pub moved_on: BTreeSet<String>,
    /// Highest offset of a compared group in each partition, if it is past the checkpoint.
    pub past_checkpoints: BTreeMap<PartitionId, i64>,
    /// Committed offsets at the source, by the full names of their groups. Only [`look`] sets them.
    pub at_source: BTreeMap<String, Offsets>,
}

impl Comparison {
    /// True if what it lacks does not exist.
    pub(super) fn is_complete(&self) -> bool {
        self.missing.is_empty() && self.only.is_none()
    }
}

/// What one comparison leaves for the next, which then looks only at groups for which something has changed. It must
/// not be used again after a comparison has failed or was cancelled.
#[derive(Debug, Default)]
pub(super) struct Compared {
    pub(super) due: DueGroups,
    /// Set when an offset has changed at either end.
    pub(super) has_changed: bool,
    source: OffsetTables,
    target: OffsetTables,
    deleted: DeletedGroups,
}

/// A partition and the queue that it copies.
struct Part<'a> {
    /// Name without the instance's namespace.
    topic: &'a str,
    source: TopicQueue,
    id: &'a PartitionId,
    partition: &'a Partition,
}

impl Part<'_> {
    /// End of the copies from before a restart that a group has reached, until a new copy can place the group.
    fn end_before_restart(&self, consumed: i64) -> Option<i64> {
        let checkpoint = self.partition.checkpoint.as_ref().filter(|checkpoint| checkpoint.last_copy.is_none())?;
        (1..=consumed).contains(&restarted_at(self.partition)?).then_some(checkpoint.target_next)
    }
}

/// Source offset at which a partition continued after its last restart.
pub(super) fn restarted_at(partition: &Partition) -> Option<i64> {
    let first = partition.activations.first()?;
    partition.is_restarted().then_some(first.from)
}

/// Partitions that were copied into a target queue, and whose source queues nobody can consume any more.
#[derive(Default)]
struct Retired {
    partitions: Vec<PartitionId>,
    /// End of their copies.
    end: i64,
}

/// Selects the groups and queues to compare.
pub struct Scope<'a> {
    /// Committed state.
    pub view: &'a State,
    pub link: &'a Link,
    /// Groups are consumed at the first instance, and their offsets are kept in sync at the second.
    pub way: CopyDirection<'a>,
    /// Selects target queues by the first partition that is copied into them.
    pub includes: &'a (dyn Fn(&Partition) -> bool + Sync),
    /// A single group; `None` for all that the link selects.
    pub group: Option<&'a str>,
    /// Offsets that are the progress of streams: see [`stream_groups`](crate::offsets::stream_groups).
    pub left_out: &'a BTreeSet<GroupTopic>,
}

impl Scope<'_> {
    fn selects(&self, group: &str) -> bool {
        self.group.is_none_or(|only| only == group) && is_kept(self.link, group)
    }
}

/// Compares the offsets of groups in the topics of a link. Without `pops`, committed offsets count as consumed.
///
/// # Errors
/// [`RequestError`] if no broker of an instance returns the offsets of its groups.
pub async fn look(
    ends: &Ends,
    scope: &Scope<'_>,
    translator: &mut OffsetTranslator,
    mut pops: Option<&mut Pops>,
) -> Result<Comparison, RequestError> {
    let mut compared = Compared::default();
    let mut comparison = look_again(ends, scope, &mut compared, translator, pops.as_deref_mut()).await?;
    if comparison.missing.is_empty() && unstarted::add_offsets(ends, scope, &mut compared).await? {
        compared.due = DueGroups::default();
        let before = comparison;
        comparison = look_again(ends, scope, &mut compared, translator, pops).await?;
        unstarted::drop_unplaced(&mut comparison, &before);
    }
    compared.source.groups.retain(|group, _| !compared.deleted.names.contains(group));
    Ok(Comparison { at_source: compared.source.groups, ..comparison })
}

/// Like [`look`], for the groups that are due.
pub(super) async fn look_again(
    ends: &Ends,
    scope: &Scope<'_>,
    Compared { due, has_changed, source, target, deleted }: &mut Compared,
    translator: &mut OffsetTranslator,
    pops: Option<&mut Pops>,
) -> Result<Comparison, RequestError> {
    let names = &ends.source_names;
    let all = due.follow(ends, scope, source);
    let [source_brokers, target_brokers] = due.brokers.clone();
    if due.has_news || scope.link.is_moving() {
        source.far.want_whole();
        target.far.want_whole();
    }
    far::want_behind(source, ends, scope, &due.queues[0]);
    let missing_sources = source.refresh(&ends.source, scope.way.0, &source_brokers).await?;
    let is_selected = |full: &String| names.own(full).is_some_and(|group| scope.selects(&group));
    let pops = match pops {
        Some(pops) => {
            let reported = source_brokers.iter().filter(|broker| !missing_sources.contains_key(*broker));
            pops.follow(&ends.source, reported, &source.groups, &is_selected).await;
            &*pops
        }
        None => &Pops::default(),
    };
    subscriptions::tell_target(ends, scope, source);
    let missing_targets = target.refresh(&ends.target, scope.way.1, &target_brokers).await?;
    *has_changed |= subscriptions::tell_source(ends, scope, target);
    let [of_source, of_target] = &due.queues;
    let [at_source, at_target] = [source.take_changed(of_source), target.take_changed(of_target)];
    *has_changed |= !(at_source.is_empty() && at_target.is_empty());
    due.add(at_source.iter().chain(pops.groups()).filter_map(|full| names.own(full)));
    due.add(at_target.iter().filter_map(|full| ends.target_names.own(full)));
    let only =
        due.take(std::mem::take(&mut source.has_removed) || pops.has_gap(), [&missing_sources, &missing_targets]);
    let moved =
        std::mem::take(&mut source.moved).into_iter().filter(|full| at_source.contains(full) && is_selected(full));
    let [compared, _] = &due.queues;
    let takes_part = |full: &String| {
        let has_queue = |at: &Offsets| at.keys().any(|place| compared.contains(&place.digest()));
        is_selected(full) && source.groups.get(full).is_some_and(has_queue)
    };
    // Queues join the comparison one by one, and bring their groups.
    let is_new = |full: &String| deleted.has_missed(full) && takes_part(full);
    let has_new = match &only {
        Some(only) => only.iter().any(|group| is_new(&names.full(group))),
        None => source.groups.keys().any(is_new),
    };
    let is_due = deleted.is_due(moved, std::mem::take(&mut target.has_removed) || only.is_none());
    // A broker can answer a moment before the name servers list it.
    let is_listed = |broker: &String| ends.source_brokers.iter().any(|listed| **listed == **broker);
    if (is_due || has_new) && missing_sources.is_empty() && source_brokers.iter().all(is_listed) {
        deleted.read(ends, source.groups.keys().filter(|full| takes_part(full)).cloned().collect()).await;
    }
    let deleted = BTreeSet::from_iter(deleted.names.iter().filter_map(|full| names.own(full)));
    let mut selected: BTreeMap<String, &Offsets> = match &only {
        Some(only) => {
            only.iter().filter_map(|group| Some((group.clone(), source.groups.get(&names.full(group))?))).collect()
        }
        None => source.groups.iter().filter_map(|(full, offsets)| Some((names.own(full)?, offsets))).collect(),
    };
    selected.retain(|group, _| scope.selects(group) && !deleted.contains(group));
    let topics: HashSet<&str> =
        selected.values().flat_map(|offsets| offsets.keys()).map(|place| place.topic.as_str()).collect();
    let mut queues = all.unwrap_or_else(|| Queues::new(ends, scope, |topic| only.is_none() || topics.contains(topic)));
    queues.leave_out(&missing_sources, &missing_targets);
    let completed = Vec::from_iter(selected.iter().filter_map(|(group, committed)| {
        let present = target.groups.get(&ends.target_names.full(group));
        Some((group.clone(), queues.with_refilled(committed, present)?))
    }));
    selected.extend(completed.iter().map(|(group, offsets)| (group.clone(), offsets)));
    let past_checkpoints = queues.past_checkpoints(selected.values().copied());
    let is_routine = only.is_some() && missing_sources.is_empty() && missing_targets.is_empty();
    let moved_on = selected.extract_if(.., |group, consumed| {
        is_routine && queues.has_moved_on(group, consumed, target.groups.get(&ends.target_names.full(group)))
    });
    let moved_on = moved_on.map(|(group, _)| group).collect();
    // Groups that pop have committed more than they have consumed.
    let popped = selected
        .iter()
        .filter_map(|(group, committed)| Some((group, pops.acknowledged(&names.full(group), committed)?)));
    let popped: BTreeMap<&String, Offsets> = popped.collect();
    let questions = queues.questions(ends, selected.values().copied().chain(popped.values()));
    let found = translator.answer(scope.view.cluster.unwrap_or_default(), questions, only.is_none()).await;
    let look = |group: &String, consumed: &Offsets| {
        let (here, there) = (names.full(group), target.groups.get(&ends.target_names.full(group)));
        queues.look(group, (consumed, there), (&found, translator), |source| pops.unknown(&here, source))
    };
    let mut looks = BTreeMap::new();
    for (group, committed) in &selected {
        let Some(consumed) = popped.get(group) else {
            looks.extend(look(group, committed));
            continue;
        };
        let may_stay = |broker: &str| pops.may_stay(&names.full(group), broker);
        looks.extend(popped::combine(scope, look(group, consumed), look(group, committed), may_stay));
    }
    looks.retain(|place, _| !scope.left_out.contains(place));
    let missing = missing_sources.into_values().chain(missing_targets.into_values()).collect();
    Ok(Comparison {
        groups: looks,
        deleted,
        missing,
        compared: queues.first_partitions(),
        past_checkpoints,
        moved_on,
        left_out: scope.left_out.clone(),
        only,
        at_source: BTreeMap::new(),
    })
}

/// Offsets of all groups of an instance by their full names, and the errors of brokers that did not return theirs.
pub(super) async fn offsets(
    client: &Client,
    instance: &Name,
    brokers: &BTreeSet<String>,
) -> Result<(BTreeMap<String, Offsets>, BTreeMap<String, RequestError>), RequestError> {
    let mut tables = OffsetTables::default();
    let missing = tables.refresh(client, instance, brokers).await?;
    Ok((tables.groups, missing))
}

/// Adds the group's offsets in a queue of the target. Adds none until a message that it could have consumed is copied.
fn stand(
    look: &mut GroupLook,
    (place, retired): (&TopicQueue, &Retired),
    consumed: &[(&Part<'_>, i64)],
    present: Option<&Offsets>,
    (found, passed): (&Found, Result<Range<i64>, String>),
) {
    look.is_present |= present.is_some_and(|present| has_topic(present, &place.topic));
    // End of each partition's copies, if the group has consumed all of them.
    let ends = consumed.iter().map(|(part, offset)| {
        let checkpoint = part.partition.checkpoint.as_ref()?;
        let is_through = checkpoint.last_copy.is_none_or(|last| *offset > last.source_offset);
        is_through.then_some(checkpoint.target_next)
    });
    let ends: Vec<Option<i64>> = ends.collect();
    // Offset up to which the group has consumed each partition, and whether unconsumed copies start there.
    let answers = consumed.iter().zip(&ends).filter_map(|((part, offset), end)| match end {
        // New copies of this partition can only appear after those of the others.
        Some(end) if consumed.len() > 1 => Some(Ok((*end, false))),
        _ => found.get(part.id)?.get(offset).cloned()?.transpose().map(|place| Ok((place?, true))),
    });
    let answers = answers.collect::<Result<Vec<(i64, bool)>, String>>();
    let (places, passed) = match answers.and_then(|places| Ok((places, passed?))) {
        Ok(known) => known,
        Err(why) => {
            look.failure = Some(format!("{} {}: {why}", place.topic, place.queue));
            return;
        }
    };
    let nearest = places.iter().map(|(place, _)| *place).min();
    let furthest = places.iter().map(|(place, _)| *place).max();
    let behind_copies = places.iter().filter(|(_, is_end)| *is_end).map(|(place, _)| *place).min().or(furthest);
    let is_through = ends.iter().all(Option::is_some);
    let (clear, wanted) = match ends.into_iter().collect::<Option<Vec<i64>>>() {
        // The group has consumed every copy, and the messages produced after them as well.
        Some(ends) if !passed.is_empty() => {
            (ends.into_iter().min().unwrap_or(passed.end), behind_copies.unwrap_or(0).max(passed.end))
        }
        _ => {
            let Some((clear, wanted)) = nearest.zip(behind_copies) else { return };
            (clear, wanted)
        }
    };
    let found = present.and_then(|present| present.get(place)).copied();
    // A group that has passed the copies of a retired or restarted queue has nothing to go back for.
    let earlier =
        consumed.iter().filter_map(|(part, offset)| part.end_before_restart(*offset)).fold(retired.end, i64::max);
    let wanted = found.filter(|_| is_through).map_or(wanted, |found| wanted.max(found.min(earlier)));
    // A queue with only such copies keeps the group before those that it has not consumed.
    let waiting = found.filter(|_| consumed.is_empty()).map_or(0, |found| (wanted.min(retired.end) - found).max(0));
    look.standings.push(TargetOffsets {
        place: place.clone(),
        found,
        wanted,
        committed: wanted,
        reached: furthest.unwrap_or(wanted).max(wanted) - waiting,
        clear,
        consumed: consumed.iter().map(|(part, offset)| (part.id.clone(), *offset)).collect(),
        retired: retired.partitions.clone(),
        passed,
        is_passed_exact: false,
        unconsumed: None,
    });
}

#[cfg(test)]
#[path = "groups_tests.rs"]
mod tests;
