//! Compares the offsets of consumer groups at both ends of a link, and computes their offsets at the target.
//!
//! A broker returns all offsets of all groups in one reply. [`OffsetTranslator`] translates source offsets into target
//! offsets. If several source queues are copied into one, a group continues at the first message that it has not
//! consumed in any of them: some messages may be redelivered, none is skipped.
//!
//! With a two-way link, the target's queues also hold messages that were produced there. The group has consumed such a
//! message if it has consumed its copy at the source.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use causeway_core::link::{CopyDirection, GroupTopic, Link};
use causeway_core::name::Name;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::state::State;
use causeway_core::topic::QueueId;
use causeway_replication::request_error::{RequestError, code_of};
use causeway_replication::rocketmq::{TargetQueue, queue_of};
use causeway_rocketmq::{Client, Error, Queue};
use causeway_runtime::connections::ClientPool;
use causeway_runtime::group_names::{GroupNames, is_kept};
use causeway_runtime::queue_life::can_be_consumed;
use futures::StreamExt as _;

use crate::links::client_and_masters;
use crate::links::offset_translator::{Found, OffsetTranslator, Question, Wanted};
use crate::links::offsets::{consumers, is_consumed};
use crate::links::pops::Pops;
use crate::links::way_back::{WaysBack, ways_back};

/// Number of brokers asked concurrently.
const CONCURRENCY: usize = 8;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicQueue {
    /// Full name, as the instance uses it.
    pub topic: String,
    pub queue: QueueId,
}

impl TopicQueue {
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
}

impl TargetOffsets {
    /// Offset to set when an operator asks for it. `None` if the group may not have consumed the messages produced at
    /// the target.
    #[must_use]
    pub fn given(&self, is_both_ways: bool) -> Option<i64> {
        if is_both_ways {
            return (!self.passed.is_empty()).then(|| self.wanted.min(self.passed.end));
        }
        Some(self.clear)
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
}

/// Clients of both instances of a copy direction.
pub struct Ends {
    pub source: Client,
    pub target: Client,
    pub source_names: GroupNames,
    pub target_names: GroupNames,
    /// Brokers of the source that have a master.
    pub source_brokers: Vec<Arc<str>>,
    /// Brokers of the target that have a master.
    pub target_brokers: Vec<Arc<str>>,
}

impl Ends {
    /// Connects to both instances.
    ///
    /// # Errors
    /// [`RequestError`] if an instance cannot be used.
    pub async fn connect(instances: &Arc<ClientPool>, (from, to): CopyDirection<'_>) -> Result<Self, RequestError> {
        let (source, source_brokers) = client_and_masters(instances, from).await?;
        let (target, target_brokers) = client_and_masters(instances, to).await?;
        let [source_names, target_names] = [from, to].map(|name| GroupNames::of(instances.spec(name)));
        Ok(Self { source, target, source_names, target_names, source_brokers, target_brokers })
    }

    /// True if consumers of the group are connected to the source.
    ///
    /// # Errors
    /// [`Error`] if a broker does not answer.
    pub async fn is_consumed_at_source(&self, group: &str) -> Result<bool, Error> {
        is_consumed(&self.source, &self.source_brokers, &self.source_names.full(group)).await
    }

    /// True if the group has consumers of its own at the target. Those that follow a switched link do not count: they
    /// are connected to both instances.
    ///
    /// # Errors
    /// [`Error`] if a broker does not answer.
    pub async fn is_used_at_standby(&self, link: &Link, group: &str) -> Result<bool, Error> {
        if link.both_ways_since.is_none() {
            return self.is_consumed_at_target(group).await;
        }
        let there = consumers(&self.target, &self.target_brokers, &self.target_names.full(group)).await?;
        Ok(!there.is_subset(&consumers(&self.source, &self.source_brokers, &self.source_names.full(group)).await?))
    }

    /// True if consumers of the group are connected to the target.
    ///
    /// # Errors
    /// [`Error`] if a broker does not answer.
    pub async fn is_consumed_at_target(&self, group: &str) -> Result<bool, Error> {
        is_consumed(&self.target, &self.target_brokers, &self.target_names.full(group)).await
    }
}

/// A partition and the queue that it copies.
struct Part<'a> {
    /// Name without the instance's namespace.
    topic: &'a str,
    source: TopicQueue,
    id: &'a PartitionId,
    partition: &'a Partition,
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
    /// Offsets that are the progress of streams: see [`stream_groups`](super::stream_groups).
    pub left_out: &'a BTreeSet<GroupTopic>,
}

impl Scope<'_> {
    /// Partitions by the target queue that they are copied into, and the retired ones. `masters` are the brokers of the
    /// source.
    fn parts(&self, masters: &[Arc<str>]) -> (BTreeMap<TopicQueue, Vec<Part<'_>>>, BTreeMap<TopicQueue, Retired>) {
        let mut retired: BTreeMap<TopicQueue, Retired> = BTreeMap::new();
        let mut parts: BTreeMap<TopicQueue, Vec<Part<'_>>> = BTreeMap::new();
        for stream in self.view.streams_from(&self.link.spec.name, self.way.0) {
            let [source, target] = [&stream.spec.source.topic, &stream.spec.target.topic];
            let topic = stream.link.as_ref().map_or(source.as_str(), |member| member.topic.as_str());
            // A queue that ended before anything was copied keeps no group back.
            let is_used = |partition: &Partition| partition.checkpoint.is_some() || !partition.queue.phase.is_over();
            for (id, partition) in self.view.partitions_of(stream.id).filter(|(_, partition)| is_used(partition)) {
                let place = TopicQueue { topic: target.clone(), queue: partition.target.clone() };
                if can_be_consumed(id, partition, masters) {
                    let source = TopicQueue { topic: source.clone(), queue: partition.source(id).queue_id() };
                    parts.entry(place).or_default().push(Part { topic, source, id, partition });
                } else if let Some(checkpoint) = &partition.checkpoint {
                    let retired = retired.entry(place).or_default();
                    retired.partitions.push(id.clone());
                    retired.end = retired.end.max(checkpoint.target_next);
                }
            }
        }
        (parts, retired)
    }

    /// Skips queues whose copying has not started, because offsets cannot be translated yet, and those with a fault
    /// that awaits a decision, because source offsets may now stand for other messages than the copied ones.
    fn is_kept(&self, parts: &[Part<'_>]) -> bool {
        let is_sound = |part: &Part<'_>| part.partition.checkpoint.is_some() && part.partition.fault.is_none();
        parts.iter().all(is_sound) && parts.first().is_some_and(|first| (self.includes)(first.partition))
    }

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
    pops: Option<&mut Pops>,
) -> Result<Comparison, RequestError> {
    let (mut parts, retired) = scope.parts(&ends.source_brokers);
    let streams_back = scope.view.streams_from(&scope.link.spec.name, scope.way.1);
    let ways_back = ways_back(scope.view, streams_back, &ends.target_brokers);
    // Queues that nothing is copied into are compared as well: producers may use them.
    let is_alone = |place: &TopicQueue| !parts.contains_key(place);
    let mut alone: Vec<_> = ways_back.iter().filter(|(place, _)| is_alone(place)).collect();
    alone.retain(|(_, back)| (scope.includes)(back.partition));
    parts.retain(|_, parts| scope.is_kept(parts));
    let mut brokers = [BTreeSet::new(), alone.iter().map(|(place, _)| place.queue.broker.clone()).collect()];
    for part in parts.values().flatten() {
        brokers[0].insert(part.source.queue.broker.clone());
        brokers[1].insert(part.partition.target.broker.clone());
    }
    let copied_back = parts.keys().filter_map(|place| ways_back.get(place)).chain(alone.iter().map(|(_, back)| *back));
    brokers[0].extend(copied_back.map(|back| back.copies.queue.broker.clone()));
    let [source_brokers, target_brokers] = brokers;
    let (committed, missing_sources) = offsets(&ends.source, scope.way.0, &source_brokers).await?;
    let pops = match pops {
        Some(pops) => {
            let reported = source_brokers.iter().filter(|broker| !missing_sources.contains_key(*broker));
            pops.follow(ends.source.administration(), reported, &committed).await;
            &*pops
        }
        None => &Pops::default(),
    };
    let (present, missing_targets) = offsets(&ends.target, scope.way.1, &target_brokers).await?;
    let is_known = |place: &TopicQueue| {
        let copies = ways_back.get(place).map(|back| &back.copies.queue.broker);
        !missing_targets.contains_key(&place.queue.broker)
            && !copies.is_some_and(|broker| missing_sources.contains_key(broker))
    };
    parts.retain(|place, parts| {
        is_known(place) && !parts.iter().any(|part| missing_sources.contains_key(&part.source.queue.broker))
    });
    alone.retain(|(place, _)| is_known(place));
    let missing = missing_sources.into_values().chain(missing_targets.into_values()).collect();
    let names = &ends.source_names;
    let mut selected: BTreeMap<String, Offsets> = names.of_groups(committed);
    selected.retain(|group, _| scope.selects(group));
    // Groups that pop have committed more than they have consumed.
    let popped = selected
        .iter()
        .filter_map(|(group, committed)| Some((group, pops.acknowledged(&names.full(group), committed)?)));
    let popped: BTreeMap<&String, Offsets> = popped.collect();

    let questions = questions(ends, &parts, &ways_back, selected.values().chain(popped.values()));
    let found = translator.answer(scope.view.cluster.unwrap_or_default(), questions).await;
    let none_retired = Retired::default();
    let look = |group: &String, consumed: &Offsets| {
        let mut looks: BTreeMap<GroupTopic, GroupLook> = BTreeMap::new();
        let (here, there) = (names.full(group), present.get(&ends.target_names.full(group)));
        let copied = parts.iter().filter_map(|(place, parts)| {
            let back = ways_back.get(place);
            let mut sources = parts.iter().map(|part| &part.source).chain(back.map(|back| &back.copies));
            let passed = match sources.find_map(|source| pops.unknown(&here, source)) {
                Some(why) => Err(why),
                None => back.and_then(|back| back.passed(&found, consumed)).unwrap_or(Ok(0..0)),
            };
            Some((place, parts.first()?.topic, consumed_of(parts, consumed)?, passed))
        });
        let alone = alone.iter().filter_map(|(place, back)| {
            let passed = back.passed(&found, consumed)?;
            Some((*place, back.topic, Vec::new(), pops.unknown(&here, &back.copies).map_or(passed, Err)))
        });
        for (place, topic, of_parts, passed) in copied.chain(alone) {
            let key = GroupTopic { group: group.clone(), topic: topic.to_owned() };
            let place = (place, retired.get(place).unwrap_or(&none_retired));
            stand(looks.entry(key).or_default(), place, &of_parts, there, (&found, passed));
        }
        looks
    };
    let mut looks = BTreeMap::new();
    for (group, committed) in &selected {
        let Some(consumed) = popped.get(group) else {
            looks.extend(look(group, committed));
            continue;
        };
        let mut of_group = look(group, consumed);
        let whole = look(group, committed).into_values().flat_map(|look| look.standings);
        let whole: BTreeMap<TopicQueue, i64> = whole.map(|standing| (standing.place, standing.wanted)).collect();
        for standing in of_group.values_mut().flat_map(|look| &mut look.standings) {
            standing.committed = whole.get(&standing.place).copied().unwrap_or(standing.wanted);
        }
        looks.extend(of_group);
    }
    looks.retain(|place, _| !scope.left_out.contains(place));
    let compared = parts.values().filter_map(|parts| parts.first()).map(|first| first.id.clone()).collect();
    Ok(Comparison { groups: looks, missing, compared, left_out: scope.left_out.clone() })
}

/// Offsets of all groups of an instance by their full names, and the errors of brokers that did not return theirs.
pub(super) async fn offsets(
    client: &Client,
    instance: &Name,
    brokers: &BTreeSet<String>,
) -> Result<(BTreeMap<String, Offsets>, BTreeMap<String, RequestError>), RequestError> {
    let (mut all, mut missing): (BTreeMap<String, Offsets>, BTreeMap<String, RequestError>) = Default::default();
    let asked = brokers.iter().map(|broker| async move { (broker.clone(), client.committed_offsets(broker).await) });
    let mut asked = futures::stream::iter(asked).buffer_unordered(CONCURRENCY);
    while let Some((broker, committed)) = asked.next().await {
        match committed {
            Ok(committed) => {
                for offset in committed {
                    let queue = QueueId { broker: broker.clone(), queue: offset.queue };
                    let place = TopicQueue { topic: offset.topic, queue };
                    all.entry(offset.group).or_default().insert(place, offset.offset);
                }
            }
            Err(error) => {
                let why =
                    format!("broker {broker} of {instance} does not tell the offsets of consumer groups: {error}");
                missing.insert(broker, RequestError { code: code_of(&error), why });
            }
        }
    }
    match missing.pop_first() {
        Some((_, failure)) if missing.len().saturating_add(1) == brokers.len() => Err(failure),
        first => {
            missing.extend(first);
            Ok((all, missing))
        }
    }
}

/// Consumed offsets in the source queues that are copied into one target queue. `None` if the group has consumed none
/// of them; 0 for queues that it has not started.
fn consumed_of<'a, 'b>(parts: &'b [Part<'a>], consumed: &Offsets) -> Option<Vec<(&'b Part<'a>, i64)>> {
    let known: Vec<Option<i64>> = parts.iter().map(|part| consumed.get(&part.source).copied()).collect();
    let offsets = || known.iter().map(|offset| offset.unwrap_or_default());
    known.iter().any(Option::is_some).then(|| parts.iter().zip(offsets()).collect())
}

/// Offsets to translate in order to place these groups at the target.
fn questions<'a, 'b>(
    ends: &Ends,
    parts: &BTreeMap<TopicQueue, Vec<Part<'a>>>,
    ways_back: &WaysBack<'a>,
    groups: impl Iterator<Item = &'b Offsets> + Clone,
) -> BTreeMap<&'a PartitionId, Question<'a>> {
    let question = |wanted, partition, client: &Client, place: &TopicQueue| {
        let copies = TargetQueue { client: client.clone(), queue: place.queue() };
        Question { wanted, partition, copies, offsets: BTreeSet::new() }
    };
    let mut questions = BTreeMap::new();
    for (place, parts) in parts {
        for (part, offset) in groups.clone().filter_map(|consumed| consumed_of(parts, consumed)).flatten() {
            let new = || question(Wanted::Place, part.partition, &ends.target, place);
            questions.entry(part.id).or_insert_with(new).offsets.insert(offset);
        }
    }
    for back in ways_back.values() {
        for offset in groups.clone().filter_map(|consumed| consumed.get(&back.copies)) {
            let new = || question(Wanted::Passed, back.partition, &ends.source, &back.copies);
            questions.entry(back.id).or_insert_with(new).offsets.insert(*offset);
        }
    }
    questions
}

/// Adds the group's offsets in a queue of the target. Adds none until a message that it could have consumed is copied.
fn stand(
    look: &mut GroupLook,
    (place, retired): (&TopicQueue, &Retired),
    consumed: &[(&Part<'_>, i64)],
    present: Option<&Offsets>,
    (found, passed): (&Found, Result<Range<i64>, String>),
) {
    let first = TopicQueue { topic: place.topic.clone(), queue: QueueId { broker: String::new(), queue: 0 } };
    let known = present.and_then(|present| present.range(first..).next());
    look.is_present |= known.is_some_and(|(known, _)| known.topic == place.topic);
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
    // A group that has passed the copies of a retired queue has nothing to go back for.
    let wanted = found.filter(|_| is_through).map_or(wanted, |found| wanted.max(found.min(retired.end)));
    look.standings.push(TargetOffsets {
        place: place.clone(),
        found,
        wanted,
        committed: wanted,
        reached: furthest.unwrap_or(wanted).max(wanted),
        clear,
        consumed: consumed.iter().map(|(part, offset)| (part.id.clone(), *offset)).collect(),
        retired: retired.partitions.clone(),
        passed,
    });
}

#[cfg(test)]
#[path = "groups_tests.rs"]
mod tests;
