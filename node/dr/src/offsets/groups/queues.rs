//! The queues of a link's target that take part in a comparison, and where their messages are at the source.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use causeway_core::link::GroupTopic;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::source_queue::QueuePhase;
use causeway_core::stream::Stream;
use causeway_core::topic::Endpoint;
use causeway_replication::overlap::open_partitions;
use causeway_replication::rocketmq::TargetQueue;
use causeway_rocketmq::Client;
use causeway_runtime::queue_life::can_be_consumed;

use super::common::Common;
use super::tables::Missing;
use super::{Ends, GroupLook, Offsets, Part, Retired, Scope, TargetOffsets, TopicQueue, restarted_at, stand, unfed};
use crate::offsets::translator::{Found, OffsetTranslator, Question, Wanted};
use crate::offsets::way_back::{BEFORE_ALL, WayBack, WaysBack, has_new_target, ways_back};

pub(super) struct Queues<'a> {
    scope: &'a Scope<'a>,
    /// Partitions by the target queue that they are copied into. Queues that nothing is copied into are compared as
    /// well if they are copied back: producers may use them.
    parts: BTreeMap<TopicQueue, Vec<Part<'a>>>,
    retired: BTreeMap<TopicQueue, Retired>,
    ways_back: WaysBack<'a>,
    common: Common<'a>,
    unfed: BTreeMap<TopicQueue, &'a str>,
    /// Source and target queues, by source topic, where a refill has brought a queue's very first message again.
    refilled: BTreeMap<String, Vec<(TopicQueue, TopicQueue)>>,
    owns_standby: bool,
    /// True if the link was created over topics that applications may have used at its target.
    has_adopted: bool,
    /// Target queues by a source queue that has messages of them.
    by_source: BTreeMap<TopicQueue, Vec<TopicQueue>>,
}

impl<'a> Queues<'a> {
    /// `has_topic` selects topics by their names at the source.
    pub(super) fn new(ends: &Ends, scope: &'a Scope<'_>, has_topic: impl Fn(&str) -> bool) -> Self {
        let streams_back = scope.view.selected_streams_from(scope.link, scope.way.1);
        let streams_back = Vec::from_iter(streams_back.filter(|stream| has_topic(&stream.spec.target.topic)));
        // Only the way back knows which of the messages that a comparison had found at the target are consumed.
        let has_fault = |stream: &&Stream| open_partitions(scope.view, stream).any(|(_, part)| part.fault.is_some());
        let owns_standby = scope.link.owns_standby() && !streams_back.iter().any(has_fault);
        let ways_back = ways_back(scope.view, streams_back.into_iter(), &ends.target_brokers);
        let (mut parts, retired) = scope.parts(&ends.source_brokers, &has_topic, &ways_back);
        // Only the partitions of this direction know where a group is among the messages that were compared.
        let is_known = |back: &WayBack<'_>| {
            let there = || scope.view.opposite_of(scope.view.stream_by_id(back.id.stream)?);
            back.partition.overlap().is_none()
                || there().is_some_and(|there| scope.view.partitions_of(there.id).next().is_some())
        };
        for (place, _) in ways_back.iter().filter(|(_, back)| (scope.includes)(back.partition) && is_known(back)) {
            parts.entry(place.clone()).or_default();
        }
        parts.retain(|_, parts| parts.is_empty() || scope.is_kept(parts));
        let streams = scope
            .view
            .selected_streams_from(scope.link, scope.way.0)
            .filter(|stream| has_topic(&stream.spec.source.topic));
        let streams = Vec::from_iter(streams);
        let unfed = unfed::queues(ends, scope, &streams);
        parts.extend(unfed.keys().map(|place| (place.clone(), Vec::new())));
        let common = Common::new(scope.view, streams.into_iter(), &ends.source_brokers);
        let mut refilled: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let mut by_source: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (place, parts) in &parts {
            for Part { source, partition, .. } in parts.iter().filter(|_| scope.link.is_closed(scope.way.1)) {
                if partition.overlap().is_some_and(|overlap| overlap.target_end > 0 && overlap.holds(0) == Some(false))
                {
                    refilled.entry(source.topic.clone()).or_default().push((source.clone(), place.clone()));
                }
            }
            for source in BTreeSet::from_iter(sources(parts, ways_back.get(place)).chain(common.sources(place))) {
                by_source.entry(source.clone()).or_insert_with(|| Vec::with_capacity(1)).push(place.clone());
            }
        }
        let has_adopted = scope.link.extensions.compares_topics && !scope.link.owns_standby();
        Self { scope, parts, retired, ways_back, common, unfed, refilled, owns_standby, has_adopted, by_source }
    }

    /// A group's offsets with 0 in refilled queues that it has begun at neither instance; none if there are none.
    /// Its consumers would start at 0 at the source, but at the end where the first messages have expired.
    pub(super) fn with_refilled(&self, consumed: &Offsets, present: Option<&Offsets>) -> Option<Offsets> {
        let topics = BTreeSet::from_iter(consumed.keys().map(|at| &at.topic).filter(|_| !self.refilled.is_empty()));
        let queues = topics.into_iter().filter_map(|topic| self.refilled.get(topic)).flatten();
        let unstarted = queues.filter(|(source, place)| {
            !consumed.contains_key(source) && present.is_none_or(|present| !present.contains_key(place))
        });
        let added = Vec::from_iter(unstarted.map(|(source, _)| (source.clone(), 0)));
        (!added.is_empty()).then(|| consumed.clone().into_iter().chain(added).collect())
    }

    /// Queues of the source and of the target.
    pub(super) fn places(&self) -> [Vec<&TopicQueue>; 2] {
        [self.by_source.keys().collect(), self.parts.keys().collect()]
    }

    /// Leaves out the queues that need one of these brokers.
    pub(super) fn leave_out(&mut self, of_source: &Missing, of_target: &Missing) {
        self.parts.retain(|place, parts| {
            !of_target.contains_key(&place.queue.broker)
                && !sources(parts, self.ways_back.get(place))
                    .chain(self.common.sources(place))
                    .any(|source| of_source.contains_key(&source.queue.broker))
        });
    }

    pub(super) fn are_shared(&self) -> bool {
        !self.retired.is_empty() || self.parts.values().any(|parts| parts.len() > 1)
    }

    pub(super) fn first_partitions(&self) -> BTreeSet<PartitionId> {
        self.parts.values().filter_map(|parts| parts.first()).map(|first| first.id.clone()).collect()
    }

    /// Queues with messages of which a group may have consumed some.
    fn of(&self, consumed: &Offsets) -> BTreeMap<&TopicQueue, &Vec<Part<'a>>> {
        let places = consumed.keys().filter_map(|source| self.by_source.get(source)).flatten();
        places.filter_map(|place| self.parts.get_key_value(place)).collect()
    }

    /// True if a group has moved from the standby to the primary in all these topics, and no record of it is left to
    /// forget. Its offsets at the source are then those that the other direction writes.
    pub(super) fn has_moved_on(&self, group: &str, consumed: &Offsets, present: Option<&Offsets>) -> bool {
        let Scope { link, way: (source, target), .. } = *self.scope;
        let has_moved = |(place, parts): (&TopicQueue, &Vec<Part<'_>>)| {
            let is_home = |part: &Part<'_>| {
                link.homes.get(&GroupTopic { group: group.to_owned(), topic: part.topic.to_owned() }) == Some(target)
            };
            parts.first().is_some_and(is_home)
                && present.is_some_and(|present| present.contains_key(place))
                && parts.iter().all(|part| !part.partition.group_offsets.contains_key(group))
        };
        link.is_closed(source)
            && link.operation.is_none()
            && self.of(consumed).into_iter().map(has_moved).min() == Some(true)
    }

    /// Highest offset of these groups in each partition, if it is past the checkpoint.
    pub(super) fn past_checkpoints<'b>(&self, groups: impl Iterator<Item = &'b Offsets>) -> BTreeMap<PartitionId, i64> {
        let mut highest = BTreeMap::new();
        for consumed in groups {
            for (part, offset) in self.of(consumed).into_values().flat_map(|parts| consumed_of(parts, consumed)) {
                if part.partition.checkpoint.as_ref().is_some_and(|done| done.source_next < offset) {
                    let known = highest.entry(part.id.clone()).or_default();
                    *known = offset.max(*known);
                }
            }
        }
        highest
    }

    /// Offsets to translate in order to place these groups at the target.
    pub(super) fn questions<'b>(
        &self,
        ends: &Ends,
        groups: impl Iterator<Item = &'b Offsets>,
    ) -> BTreeMap<&'a PartitionId, Question<'a>> {
        let question = |wanted, partition, client: &Client, place: &TopicQueue| {
            let copies = TargetQueue { client: client.clone(), queue: place.queue() };
            Question { wanted, partition, copies, offsets: BTreeSet::new() }
        };
        let mut questions = BTreeMap::new();
        for consumed in groups {
            for (place, parts) in self.of(consumed) {
                for (part, offset) in consumed_of(parts, consumed) {
                    let new = || question(Wanted::Place, part.partition, &ends.target, place);
                    questions.entry(part.id).or_insert_with(new).offsets.insert(offset);
                }
                if let Some(back) = self.ways_back.get(place)
                    && let Some(offset) = consumed.get(&back.copies).filter(|offset| back.can_translate(**offset))
                {
                    let new = || question(Wanted::Passed, back.partition, &ends.source, &back.copies);
                    questions.entry(back.id).or_insert_with(new).offsets.insert(*offset);
                }
            }
        }
        questions
    }

    /// End of the messages that only the target had when the link was created. The way back leaves them out, so no
    /// group has consumed them at the source.
    fn end_of_uncopied(&self, place: &TopicQueue) -> Option<i64> {
        let overlap = self.ways_back.get(place).filter(|_| self.has_adopted)?.partition.overlap()?;
        let (end, common) = (overlap.compared.end, self.common.last_row(place));
        overlap.is_inherited().then_some(if common.end < end { end } else { common.start })
    }

    /// Offsets of a group at the target. `unknown` gives the reason why its offset in a source queue says nothing.
    pub(super) fn look(
        &self,
        group: &str,
        (consumed, present): (&Offsets, Option<&Offsets>),
        (found, translator): (&Found, &OffsetTranslator),
        unknown: impl Fn(&TopicQueue) -> Option<String>,
    ) -> BTreeMap<GroupTopic, GroupLook> {
        let (mut looks, none_retired) = (BTreeMap::new(), Retired::default());
        for (place, parts) in self.of(consumed) {
            let back = self.ways_back.get(place);
            let offset = present.and_then(|present| present.get(place)).copied();
            let mut passed = passed(parts, back, (consumed, offset), found);
            if offset.is_some() && offset < self.end_of_uncopied(place) {
                passed = Some(Ok(self.common.last_row(place)));
            }
            let topic = match (parts.first(), back) {
                // Its broker may no longer have the queue.
                (_, Some(back)) if offset.is_none() && back.partition.queue.phase.is_over() => continue,
                (Some(first), _) => first.topic,
                // Nothing reads it, so nobody would notice that it has begun again.
                (None, Some(back)) if matches!(back.partition.queue.phase, QueuePhase::Retired(_)) => continue,
                (None, Some(back)) if passed.is_some() => back.topic,
                (None, _) => {
                    let Some(topic) = self.unfed.get(place) else { continue };
                    let Range { start, end } = self.common.last_row(place);
                    let start = if self.owns_standby { BEFORE_ALL } else { start };
                    passed = Some(Ok(start..end.max(offset.unwrap_or(0))));
                    topic
                }
            };
            let of_parts = consumed_of(parts, consumed);
            let earlier = parts.iter().find_map(|part| part.partition.overlap()).filter(|_| back.is_none());
            let earlier = earlier.map_or(0..0, |overlap| {
                if self.owns_standby { BEFORE_ALL..overlap.copies_from } else { self.common.last_row(place) }
            });
            let passed = sources(parts, back)
                .chain(self.common.sources(place))
                .find_map(&unknown)
                .map_or(passed.unwrap_or(Ok(earlier)), Err);
            let look = looks.entry(GroupTopic { group: group.to_owned(), topic: topic.to_owned() }).or_default();
            stand(look, (place, self.retired.get(place).unwrap_or(&none_retired)), &of_parts, present, (found, passed));
            if let Some(standing) = look.standings.last_mut().filter(|standing| standing.place == *place) {
                standing.is_passed_exact = back.is_some_and(|back| back.is_exact(&standing.passed, consumed));
                standing.unconsumed =
                    back.and_then(|back| translator.next_original(back.id, *consumed.get(&back.copies)?));
                self.common.hold_back(standing, consumed);
                let is_relayed = |part: &Part<'_>| self.scope.is_relayed(group, &part.source.topic);
                let to_old_primary = self.scope.link.copies_both_ways() && self.scope.link.is_closed(self.scope.way.1);
                hold_before_lost(standing, &of_parts, is_relayed, to_old_primary);
            }
        }
        looks
    }
}

/// Keeps a group in its place while it needs messages that the source has lost. The target may still have them, and
/// nothing says where. They had expired before a comparison, or the group gets them at a third instance. A group that
/// has consumed nothing may also have stayed at an old primary, without a trace.
fn hold_before_lost(
    standing: &mut TargetOffsets,
    consumed: &[(&Part<'_>, i64)],
    is_relayed: impl Fn(&Part<'_>) -> bool,
    to_old_primary: bool,
) {
    let Some(found) = standing.found else { return };
    let is_before = |(part, next): &(&Part<'_>, i64)| {
        let is_before_comparison = part.partition.overlap().is_some_and(|overlap| {
            // A queue that has begun again shows no expired messages.
            let needs_expired = || *next < overlap.compared.start || (*next == 0 && is_relayed(part));
            found < overlap.copies_from && overlap.spans.iter().all(|span| *next < span.source.start) && needs_expired()
        });
        let is_before_restart = Some(*next) <= restarted_at(part.partition) && !has_new_target(part.partition);
        is_before_comparison || (is_before_restart && (to_old_primary && *next == 0 || is_relayed(part)))
    };
    if consumed.iter().any(is_before) {
        let TargetOffsets { wanted, committed, clear, reached, .. } = standing;
        let offsets = [wanted, committed, clear].into_iter().chain(consumed.iter().all(is_before).then_some(reached));
        offsets.for_each(|offset| *offset = found.min(*offset));
    }
}

/// Messages produced at the target that a group has consumed. If there are none, and no copy can place the group, the
/// range ends before the first. `present` is the group's offset in the target queue.
fn passed(
    parts: &[Part<'_>],
    back: Option<&WayBack<'_>>,
    (consumed, present): (&Offsets, Option<i64>),
    found: &Found,
) -> Option<Result<Range<i64>, String>> {
    // End of the target queue, if the source's messages had expired before one was copied.
    let bare_ends = parts.iter().map(|Part { partition, .. }| {
        let checkpoint = partition.checkpoint.as_ref().filter(|checkpoint| checkpoint.last_copy.is_none())?;
        (partition.activations.first()?.from > 0).then_some(checkpoint.target_next)
    });
    let bare_end = bare_ends.reduce(|one, other| Some(one?.max(other?))).flatten();
    let Some(back) = back else { return (bare_end == Some(0)).then_some(Ok(BEFORE_ALL..0)) };
    // The queue for the copies may not exist yet, or no longer.
    let is_unplaced = consumed.get(&back.copies).is_none_or(|offset| !back.can_translate(*offset));
    if !parts.is_empty() && is_unplaced && present.is_none() {
        return Some(Ok(BEFORE_ALL..back.partition.activations.first().map_or(0, |first| first.from)));
    }
    let is_at_start = bare_end.is_some() || consumed.get(&back.copies) == Some(&0);
    Some(back.passed(found, consumed, present)?.map(|passed| {
        let begins = passed.is_empty() && (present.is_none() || is_at_start && passed.start == 0);
        if begins { BEFORE_ALL..passed.start } else { passed }
    }))
}

/// Source queues with the originals or the copies of the messages in one target queue.
fn sources<'b>(parts: &'b [Part<'_>], back: Option<&'b WayBack<'_>>) -> impl Iterator<Item = &'b TopicQueue> {
    parts.iter().map(|part| &part.source).chain(back.map(|back| &back.copies))
}

impl Scope<'_> {
    /// True if a group has stayed at the standby of another link, which writes its offsets in this topic of the source.
    fn is_relayed(&self, group: &str, topic: &str) -> bool {
        let links = self.view.links_at(&Endpoint { instance: self.way.0.clone(), topic: topic.to_owned() });
        links.into_iter().any(|(other, topic)| {
            let place = GroupTopic { group: group.to_owned(), topic: topic.to_owned() };
            other.id != self.link.id && other.primary == *self.way.0 && other.has_stayed(&place)
        })
    }

    /// Partitions by the target queue that they are copied into, and the retired ones. `masters` are the brokers of the
    /// source. Leaves out queues that no included partition copies into or from.
    fn parts(
        &self,
        masters: &[Arc<str>],
        has_topic: impl Fn(&str) -> bool,
        ways_back: &WaysBack<'_>,
    ) -> (BTreeMap<TopicQueue, Vec<Part<'_>>>, BTreeMap<TopicQueue, Retired>) {
        let mut retired: BTreeMap<TopicQueue, Retired> = BTreeMap::new();
        let mut parts: BTreeMap<TopicQueue, Vec<Part<'_>>> = BTreeMap::new();
        for stream in
            self.view.selected_streams_from(self.link, self.way.0).filter(|stream| has_topic(&stream.spec.source.topic))
        {
            let [source, target] = [&stream.spec.source.topic, &stream.spec.target.topic];
            let topic = stream.link.as_ref().map_or(source.as_str(), |member| member.topic.as_str());
            // A queue that ended before anything was copied keeps no group back.
            let is_used = |partition: &Partition| partition.checkpoint.is_some() || !partition.queue.phase.is_over();
            let used = Vec::from_iter(self.view.partitions_of(stream.id).filter(|(_, partition)| is_used(partition)));
            let included = used.iter().filter(|(_, partition)| (self.includes)(partition));
            let included: BTreeSet<_> = included.map(|(_, partition)| &partition.target).collect();
            for (id, partition) in used {
                let place = TopicQueue { topic: target.clone(), queue: partition.target.clone() };
                if !included.contains(&place.queue)
                    && !ways_back.get(&place).is_some_and(|back| (self.includes)(back.partition))
                {
                    continue;
                }
                if can_be_consumed(id, partition, masters) {
                    let source = TopicQueue { topic: source.clone(), queue: partition.source(id).queue_id() };
                    parts.entry(place).or_insert_with(|| Vec::with_capacity(1)).push(Part {
                        topic,
                        source,
                        id,
                        partition,
                    });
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
}

/// Consumed offsets in the source queues that are copied into one target queue; 0 where the group has not started.
fn consumed_of<'a, 'b>(parts: &'b [Part<'a>], consumed: &Offsets) -> Vec<(&'b Part<'a>, i64)> {
    parts.iter().map(|part| (part, consumed.get(&part.source).copied().unwrap_or(0))).collect()
}
