//! Counts the messages that each group has not consumed at the primary, and would not get at the standby.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use causeway_core::fault::{Fault, Resolution};
use causeway_core::link::{GroupTopic, Link};
use causeway_core::overlap::Span;
use causeway_core::partition::Partition;
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::StartPosition;
use causeway_replication::overlap::open_partitions;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::Client;
use causeway_runtime::application_groups::open_at;
use causeway_runtime::group_names::is_of_application;
use futures::{StreamExt as _, TryStreamExt as _};

use crate::offsets::groups::{Comparison, DeletedGroups, Ends, GroupLook, Offsets, TargetOffsets, TopicQueue, offsets};
use crate::offsets::written::written;

/// Messages that one group would skip, by cause. Upper bounds where a topic is filtered or queues are shared.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Skips {
    /// The standby has lost them to retention, or with a queue.
    pub expired: u64,
    /// They are before the start of the link, parked, or were skipped after a fault.
    pub never_copied: u64,
    /// Its offsets at the standby are past them.
    pub ahead: u64,
    /// It has no offset in their queues at the standby.
    pub unplaced: u64,
}

impl Skips {
    #[must_use]
    pub fn total(&self) -> u64 {
        [self.expired, self.never_copied, self.ahead, self.unplaced].into_iter().fold(0, u64::saturating_add)
    }
}

pub type SkipsByGroup = BTreeMap<String, Skips>;

/// The sum without groups that have no offsets at the standby: new ones get them within seconds.
pub(crate) fn lasting(all: &SkipsByGroup) -> u64 {
    all.values().map(|skips| skips.total() - skips.unplaced).fold(0, u64::saturating_add)
}

/// Offsets at the standby by full group name. They are read before those of the primary, because an offset that the
/// link writes between the two reads would seem to be ahead.
pub(crate) struct StandbyOffsets(BTreeMap<String, Offsets>);

impl StandbyOffsets {
    pub(crate) async fn read(client: &Client, view: &State, link: &Link) -> Result<Self, RequestError> {
        let brokers = view.brokers_of_link(link, link.standby()).into_iter().map(str::to_owned).collect();
        let (found, missing) = offsets(client, link.standby(), &brokers).await?;
        missing.into_values().next().map_or(Ok(Self(found)), Err)
    }

    fn get(&self, ends: &Ends, group: &str, place: &TopicQueue) -> Option<i64> {
        self.0.get(&ends.target_names.full(group))?.get(place).copied()
    }
}

/// A comparison from the primary to the standby.
pub(crate) struct Counter<'a> {
    pub(crate) ends: &'a Ends,
    pub(crate) view: &'a State,
    pub(crate) link: &'a Link,
    pub(crate) standby: &'a StandbyOffsets,
    pub(crate) comparison: &'a Comparison,
}

/// Source offsets that a group would skip, if the source still has them.
struct Gap<'a> {
    group: String,
    source: &'a TopicQueue,
    offsets: Range<i64>,
    cause: Cause,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    Unplaced,
    LeftOut,
    /// Only the messages from before this time, because a refill begins later than its link.
    Before(i64),
}

impl Counter<'_> {
    /// Leaves out excluded and deleted topics, which no move touches, and those that cannot be counted yet.
    fn streams(&self) -> impl Iterator<Item = &Stream> {
        self.view.selected_streams_from(self.link, &self.link.primary).filter(|stream| !self.is_filling(stream))
    }

    /// True until the checkpoints of a compared topic say where its missing messages are.
    fn is_filling(&self, stream: &Stream) -> bool {
        stream.comparing_since().is_some() || self.view.partitions_of(stream.id).any(|(_, part)| part.lacking() > 0)
    }

    /// The reason why some topics cannot be counted yet.
    pub(crate) fn uncounted(&self) -> Option<String> {
        let (view, link) = (self.view, self.link);
        let streams = || view.selected_streams_from(link, &link.primary);
        if view.is_comparing(link) || streams().any(|stream| self.is_filling(stream)) {
            return Some(format!("topics of {} are being filled", link.standby()));
        }
        let is_restarting = |stream: &&Stream| {
            open_partitions(view, stream).any(|(_, part)| part.is_restarted() && has_not_begun(part))
        };
        let mut earlier = view.selected_streams_from(link, link.standby());
        let waiting = streams().find(is_restarting).or_else(|| earlier.find(|stream| awaits_way_back(view, stream)))?;
        Some(format!("copying of topic {} to {} has not begun yet", waiting.link.as_ref()?.topic, link.standby()))
    }

    pub(crate) fn looks(&self) -> impl Iterator<Item = (&GroupTopic, &GroupLook)> {
        let moved = BTreeSet::from_iter(self.streams().filter_map(|stream| Some(&stream.link.as_ref()?.topic)));
        self.comparison.groups.iter().filter(move |(place, _)| moved.contains(&place.topic))
    }

    /// Leaves out groups that would skip nothing. Asks brokers only about the others.
    pub(crate) async fn count(&self) -> Result<SkipsByGroup, RequestError> {
        if let Some(failure) = self.comparison.missing.first() {
            return Err(failure.clone());
        }
        let mut all = SkipsByGroup::new();
        for (place, look) in self.looks() {
            let skips = all.entry(place.group.clone()).or_default();
            skips.expired = skips.expired.saturating_add(look.expired);
            skips.ahead =
                look.standings.iter().map(|at| self.ahead(place, look, at)).fold(skips.ahead, u64::saturating_add);
        }
        let ahead = futures::stream::iter(all.iter_mut().filter(|(_, skips)| skips.ahead > 0)).map(Ok);
        ahead
            .try_for_each_concurrent(self.ends.concurrency(), |(group, skips)| async move {
                if self.has_moved(group).await? {
                    *skips = Skips::default();
                }
                Ok::<_, RequestError>(())
            })
            .await?;
        for gap in self.existing(self.gaps()).await? {
            let skips = all.entry(gap.group).or_default();
            let count = if gap.cause == Cause::Unplaced { &mut skips.unplaced } else { &mut skips.never_copied };
            *count = count.saturating_add(length(&gap.offsets));
        }
        all.retain(|_, skips| skips.total() > 0);
        Ok(all)
    }

    /// Number of unconsumed messages that somebody else has moved the group past.
    fn ahead(&self, place: &GroupTopic, look: &GroupLook, at: &TargetOffsets) -> u64 {
        let is_both_ways = self.link.copies_both_ways();
        if self.link.has_stayed(place) {
            return 0;
        }
        let Some(found) = self.standby.get(self.ends, &place.group, &at.place).min(at.found) else { return 0 };
        // Unconsumed originals can stand before the next copy. Those that have expired are counted as such.
        let is_overtaken =
            written(self.view, &place.group, at).is_some_and(|own| own.offset < found && !own.explains(found));
        let consumed = if is_both_ways && look.expired == 0 && !is_overtaken { at.reached } else { at.wanted };
        let consumed = consumed.max(self.own_offset(&place.group, at).unwrap_or(0));
        length(&(at.unconsumed.filter(|_| look.expired == 0).map_or(consumed, |next| next.min(consumed))..found))
    }

    /// The offset that the link wrote, unless the group has gone back since.
    fn own_offset(&self, group: &str, at: &TargetOffsets) -> Option<i64> {
        let (keeper, _) = at.consumed.first()?;
        Some(self.view.partitions.get(keeper)?.group_offsets.get(group)?.offset.min(at.wanted))
    }

    /// True if the consumers of a group run at the standby alone, as in a migration that moves them first.
    async fn has_moved(&self, group: &str) -> Result<bool, RequestError> {
        let there = self.ends.is_consumed_at_target(group).await;
        let here = self.ends.is_consumed_at_source(group).await;
        Ok(there.map_err(|error| RequestError::at(self.link.standby(), &error))?
            && !here.map_err(|error| RequestError::at(&self.link.primary, &error))?)
    }

    /// Gaps of all groups of applications, also of those that the link does not select.
    fn gaps(&self) -> Vec<Gap<'_>> {
        let (view, link) = (self.view, self.link);
        let mut queues = BTreeMap::new();
        for stream in self.streams() {
            for (id, partition) in open_partitions(view, stream) {
                let (source, target) = (stream.spec.source.topic.clone(), stream.spec.target.topic.clone());
                let target = TopicQueue { topic: target, queue: partition.target.clone() };
                queues.insert(
                    TopicQueue { topic: source, queue: partition.source(id).queue_id() },
                    (target, partition, stream),
                );
            }
        }
        let (mut gaps, is_way_back) = (Vec::new(), link.primary != *link.spec.first_primary());
        for (full, consumed) in &self.comparison.at_source {
            let Some(group) = self.ends.source_names.own(full).filter(|group| is_of_application(group)) else {
                continue;
            };
            for (source, next) in consumed {
                let Some((target, partition, stream)) = queues.get(source) else { continue };
                let Some(checkpoint) = &partition.checkpoint else { continue };
                // Offsets are synced from the first copy on.
                let is_unplaced = checkpoint.last_copy.is_some()
                    && self.standby.get(self.ends, &group, target).is_none()
                    && !stream.link.as_ref().is_some_and(|member| {
                        self.link.has_stayed(&GroupTopic { group: group.clone(), topic: member.topic.clone() })
                    });
                let backlog = *next..checkpoint.source_next;
                let missed =
                    if is_unplaced { vec![(backlog, Cause::Unplaced)] } else { never_copied(partition, is_way_back) };
                for (offsets, cause) in missed.into_iter().filter(|(offsets, _)| *next < offsets.end) {
                    gaps.push(Gap {
                        group: group.clone(),
                        source,
                        offsets: offsets.start.max(*next)..offsets.end,
                        cause,
                    });
                }
            }
        }
        gaps
    }

    /// Drops groups that are deleted or closed, and messages that have expired at the primary too.
    async fn existing<'a>(&self, mut gaps: Vec<Gap<'a>>) -> Result<Vec<Gap<'a>>, RequestError> {
        let Ends { source, source_brokers, source_names, .. } = self.ends;
        if !gaps.is_empty()
            && let (open, None) = open_at(source, source_brokers).await
        {
            let others = &BTreeSet::from_iter(gaps.iter().map(|gap| source_names.full(&gap.group))) - &open;
            let DeletedGroups { names: deleted, listed, .. } = DeletedGroups::among(self.ends, others).await;
            let unused = &deleted | &(&listed - &open);
            gaps.retain(|gap| !unused.contains(&source_names.full(&gap.group)));
        }
        let key = |gap: &Gap<'a>| (gap.source, if let Cause::Before(time) = gap.cause { Some(time) } else { None });
        let asked = futures::stream::iter(BTreeSet::from_iter(gaps.iter().map(key))).map(|(at, time)| async move {
            let end = if let Some(time) = time { source.offset_at(&at.queue(), time).await? } else { i64::MAX };
            source.minimum_offset(&at.queue()).await.map(|first| ((at, time), first..end))
        });
        let held: Result<BTreeMap<_, _>, _> = asked.buffer_unordered(source.concurrency()).try_collect().await;
        let held = held.map_err(|error| RequestError::at(&self.link.primary, &error))?;
        for gap in &mut gaps {
            let Some(held) = held.get(&key(gap)) else { continue };
            gap.offsets = gap.offsets.start.max(held.start)..gap.offsets.end.min(held.end);
        }
        Ok(gaps)
    }
}

/// Its offsets cannot be translated. A fault is reported as such.
fn has_not_begun(partition: &Partition) -> bool {
    partition.checkpoint.is_none() && partition.fault.is_none()
}

/// True if a stream has brought messages to a queue that the opposite one has yet to begin. Their originals may have
/// expired.
fn awaits_way_back(view: &State, stream: &Stream) -> bool {
    let has_brought = |part: &Partition| {
        part.checkpoint.as_ref().is_some_and(|done| done.last_copy.is_some()) || part.overlap().is_some()
    };
    let brought = open_partitions(view, stream).filter(|(_, part)| has_brought(part));
    let filled = BTreeSet::from_iter(brought.map(|(_, part)| &part.target));
    let back = view.opposite_of(stream).filter(|back| view.partitions_of(back.id).next().is_some());
    back.map_or(!filled.is_empty(), |back| {
        open_partitions(view, back)
            .any(|(id, part)| has_not_begun(part) && filled.contains(&part.source(id).queue_id()))
    })
}

/// Readable source offsets that a partition has passed without a copy, beside those of its filter.
fn never_copied(partition: &Partition, is_way_back: bool) -> Vec<(Range<i64>, Cause)> {
    // The way back begins after messages that came from its target.
    let began = partition
        .activations
        .first()
        .filter(|_| partition.is_restarted() || !is_way_back)
        .map_or(0, |first| first.from);
    let before = match partition.start {
        StartPosition::Earliest => None,
        StartPosition::Latest => Some((began, Cause::LeftOut)),
        StartPosition::Offset(offset) => Some((began.min(offset), Cause::LeftOut)),
        StartPosition::Timestamp(time) => Some((began, Cause::Before(time))),
    };
    let single = left_out(partition).into_iter().map(|offset| (offset..offset.saturating_add(1), Cause::LeftOut));
    // A queue that is restarted after a loss has copies from before, which a comparison finds.
    let twins = partition.overlap().into_iter().flat_map(|overlap| &overlap.spans).filter(|span| span.is_in_order);
    let before = before.map(|(end, cause)| outside(twins, end).into_iter().map(move |gap| (gap, cause)));
    before.into_iter().flatten().chain(single).collect()
}

/// The source offsets before `end` that are in none of the spans.
pub(super) fn outside<'a>(spans: impl IntoIterator<Item = &'a Span>, end: i64) -> Vec<Range<i64>> {
    let sorted = BTreeSet::from_iter(spans.into_iter().map(|span| (span.source.start, span.source.end)));
    let (mut gaps, mut next) = (Vec::new(), 0);
    for (first, behind) in sorted.into_iter().chain([(end, end)]) {
        gaps.push(next..first.min(end));
        next = next.max(behind);
    }
    gaps.retain(|gap| !gap.is_empty());
    gaps
}

/// Offsets of messages that are parked, or that an operator skipped because they could not be copied.
pub(crate) fn left_out(partition: &Partition) -> BTreeSet<i64> {
    let recent =
        partition.resolved.iter().rev().take_while(|past| !matches!(past.resolution, Resolution::Restart { .. }));
    let skipped = recent.filter(|past| past.resolution == Resolution::Skip).filter_map(|past| match past.fault {
        Fault::BadRecord { offset, .. } | Fault::Repeated { offset, .. } => Some(offset),
        _ => None,
    });
    skipped.chain(partition.parked.iter().map(|parked| parked.offset)).collect()
}

pub(crate) fn length(offsets: &Range<i64>) -> u64 {
    u64::try_from(offsets.end.saturating_sub(offsets.start)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::Timestamp;
    use causeway_core::partition::ResolvedFault;
    use causeway_core::rules::Activation;
    use causeway_test_support::two_streams::partition_at;

    use super::*;

    #[test]
    fn gaps_lie_between_spans_in_any_order() {
        let span = |source| Span { source, queue: partition_at(0).target, target: 0..0, is_in_order: true };
        let spans = [20..30, 2..8, 3..5, 8..10].map(span);
        assert_eq!(outside(&spans, 35), [0..2, 10..20, 30..35]);
        assert_eq!(outside(&spans, 15), [0..2, 10..15]);
        assert_eq!(outside(&spans, 0), []);
    }

    #[test]
    fn a_late_start_and_skipped_messages_have_no_copies() {
        let mut partition = partition_at(50);
        partition.activations.push(Activation { version: Default::default(), from: 20 });
        for (offset, resolution) in [(30, Resolution::Skip), (31, Resolution::Retry)] {
            let fault = Fault::BadRecord { offset, reason: String::new() };
            partition.resolved.push(ResolvedFault { fault, resolution, at: Timestamp(1) });
        }
        let count = |partition: &Partition, is_way_back| -> u64 {
            never_copied(partition, is_way_back).iter().map(|(offsets, _)| length(offsets)).sum()
        };
        assert_eq!([count(&partition, false), count(&partition, true)], [21, 1]);
        partition.start = StartPosition::Earliest;
        assert_eq!(never_copied(&partition, false), [(30..31, Cause::LeftOut)]);
    }
}
