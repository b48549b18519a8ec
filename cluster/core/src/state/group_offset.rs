//! Command for the offsets of consumer groups that links write.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::State;
use crate::command::GroupOffsets;
use crate::group_offset::{
    KeptOffsets, MAXIMUM_GROUP_OFFSETS, MAXIMUM_GROUP_OFFSETS_PER_COMMAND, WrittenOffset, WrittenOffsets,
};
use crate::ids::{NodeId, StreamId};
use crate::link::{ComparedPartition, ComparedStream, Link};
use crate::name::Name;
use crate::outcome::{Limit, Outcome, Refusal};
use crate::overlap::{Overlap, Span};
use crate::partition::{Partition, PartitionId};
use crate::stream::Stream;

impl State {
    /// Accepts or rejects the offsets of each partition on their own: only its current owner writes them. If there are
    /// too many in the cluster, those of further groups are rejected.
    pub(super) fn note_group_offsets(&mut self, node: NodeId, written: &[GroupOffsets]) -> Result<Outcome, Refusal> {
        let maximum = MAXIMUM_GROUP_OFFSETS_PER_COMMAND;
        if written.iter().map(|written| written.offsets.len()).sum::<usize>() > maximum {
            return Err(Refusal::LimitReached { what: Limit::GroupOffsets, maximum });
        }
        let adds = |GroupOffsets { partition, offsets, .. }: &GroupOffsets| {
            let known = self.partitions.get(partition).map(|partition| &partition.group_offsets);
            known.is_some_and(|known| offsets.keys().any(|group| !known.contains_key(group)))
        };
        // Counting goes through all partitions, and only new offsets need room.
        let all = || self.partitions.values().map(|partition| partition.group_offsets.len()).sum();
        let mut room = if written.iter().any(adds) { MAXIMUM_GROUP_OFFSETS.saturating_sub(all()) } else { 0 };
        let mut refused = 0;
        for GroupOffsets { partition, epoch, offsets } in written {
            let partition = self.partitions.get_mut(partition);
            match partition.filter(|partition| partition.owner == Some(node) && partition.epoch == *epoch) {
                Some(partition) => refused += take(Arc::make_mut(&mut partition.group_offsets), offsets, &mut room),
                None => refused += offsets.len(),
            }
        }
        Ok(Outcome::Recorded { refused })
    }

    /// True if a loss at the standby or a refill has caused the last reset of a link, and no move has followed.
    #[must_use]
    pub fn is_standby_reset(&self, link: &Link) -> bool {
        let past = &link.extensions;
        let emptied_at = self.instances.get(link.standby()).and_then(|standby| standby.extensions.emptied_at);
        past.moved_at.max(past.lost_at) < past.reset_at && past.reset_at <= emptied_at
    }

    /// The written offsets that outlast the streams in which an instance is filled again: those at the primary, which
    /// stays as it is. Without them, a group that is reset there meanwhile would look like one that has advanced at the
    /// standby.
    pub(super) fn offsets_to_keep(&self, link: &Link, filled: &Name, stale: &[&Stream]) -> WrittenOffsets {
        let mut kept = WrittenOffsets::default();
        if filled != link.standby() || !link.is_closed(filled) {
            return kept;
        }
        if self.is_standby_reset(link) {
            kept = link.extensions.written_before_refill.clone();
        }
        // Offsets also go back with a loss, which the new partitions would not know of.
        let has_fault = |stream: &Stream| self.partitions_of(stream.id).any(|(_, part)| part.fault.is_some());
        let stale = BTreeSet::from_iter(stale.iter().map(|stream| stream.id));
        for stream in self.selected_streams_from(link, filled).filter(|stream| stale.contains(&stream.id)) {
            if has_fault(stream) || self.opposite_of(stream).is_some_and(has_fault) {
                continue;
            }
            for (id, partition) in self.partitions_of(stream.id).filter(|(_, part)| !part.group_offsets.is_empty()) {
                let queue = (stream.spec.target.clone(), partition.target.clone());
                if !kept.contains_key(&queue) {
                    let groups = Arc::clone(&partition.group_offsets);
                    kept.insert(queue, KeptOffsets { groups, last_common: last_common(id, partition) });
                }
            }
        }
        kept
    }

    /// Gives the offsets that a refill has kept to the first new partition of each target queue. Leaves out a queue
    /// that may have begun again unnoticed, which would look like a reset of its groups.
    pub(super) fn restore_group_offsets(&mut self, stream: &Stream, compared: &[ComparedStream]) -> Option<()> {
        let (name, ids) = (&stream.link.as_ref()?.link, self.partition_ids(stream.id));
        let link = self.links.get(name).filter(|link| self.is_standby_reset(link));
        link.filter(|link| !link.extensions.written_before_refill.is_empty())?;
        let opposite = compared.iter().filter(|other| other.stream != stream.id).flat_map(|other| &other.partitions);
        let overlaps =
            BTreeMap::from_iter(opposite.filter_map(|ComparedPartition { partition: id, overlap, .. }| {
                Some((self.partitions.get(id)?.source(id).queue_id(), overlap))
            }));
        let kept = &mut self.links.get_mut(name)?.extensions.written_before_refill;
        for id in ids {
            let partition = self.partitions.get_mut(&id)?;
            if let Some(offsets) = kept.remove(&(stream.spec.target.clone(), partition.target.clone()))
                && overlaps.get(&partition.target).is_none_or(|overlap| fits(&offsets, overlap))
            {
                partition.group_offsets = offsets.groups;
            }
        }
        Some(())
    }

    /// Removes the written offsets of a stream that no longer belongs to a link.
    pub(super) fn forget_group_offsets(&mut self, stream: StreamId) {
        for id in self.partition_ids(stream) {
            let Some(partition) = self.partitions.get_mut(&id) else { continue };
            partition.group_offsets = Arc::default();
        }
    }
}

/// See [`KeptOffsets::last_common`].
fn last_common(id: &PartitionId, partition: &Partition) -> Option<Span> {
    let copied = partition.checkpoint.as_ref().and_then(|done| done.last_copy);
    let (source, target) = copied.map(|copy| (copy.source_offset, copy.target_offset)).or_else(|| {
        let span =
            partition.overlap()?.spans.iter().rfind(|span| span.is_in_order && span.queue == partition.target)?;
        Some((span.source.end.saturating_sub(1), span.target.end.saturating_sub(1)))
    })?;
    let one = |offset: i64| offset..offset.saturating_add(1);
    Some(Span { source: one(target), queue: partition.source(id).queue_id(), target: one(source), is_in_order: true })
}

/// False if a queue ends before an offset that was written for it, the standby lacks the message before that offset,
/// or another message has taken the place of the last common one.
fn fits(kept: &KeptOffsets, overlap: &Overlap) -> bool {
    let is_reached = |written: &WrittenOffset| {
        written.offset <= overlap.compared.end && overlap.holds(written.offset.saturating_sub(1)) != Some(false)
    };
    let is_replaced = |last: &Span| {
        let found = overlap.spans.iter().filter(|span| span.source.contains(&last.source.start));
        found.map(|span| span.may_include(last)).max() == Some(false)
    };
    kept.groups.values().all(is_reached) && !kept.last_common.as_ref().is_some_and(is_replaced)
}

/// Returns the number of offsets for which there is no room.
fn take(
    known: &mut BTreeMap<String, WrittenOffset>,
    offsets: &BTreeMap<String, Option<WrittenOffset>>,
    room: &mut usize,
) -> usize {
    let mut refused = 0;
    for (group, written) in offsets {
        match written {
            None => *room += usize::from(known.remove(group).is_some()),
            Some(written) if known.contains_key(group) => _ = known.insert(group.clone(), *written),
            Some(written) if *room > 0 => {
                known.insert(group.clone(), *written);
                *room -= 1;
            }
            Some(_) => refused += 1,
        }
    }
    refused
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;
    use crate::topic::QueueId;

    #[test]
    fn kept_offsets_do_not_fit_a_queue_with_another_message_at_the_last_common_offset() {
        let span = |source: Range<i64>, queue, target: Range<i64>, is_in_order| Span {
            source,
            queue: QueueId { broker: "broker-a".to_owned(), queue },
            target,
            is_in_order,
        };
        let kept = KeptOffsets { groups: Arc::default(), last_common: Some(span(2..3, 0, 12..13, true)) };
        for (spans, expected) in [
            (vec![span(0..5, 0, 10..15, true)], true),
            (vec![span(0..5, 0, 11..16, true)], false),
            (vec![span(0..5, 1, 10..15, true)], false),
            (vec![span(0..5, 0, 11..16, false)], true),
            (vec![span(0..5, 0, 13..18, false)], false),
            (vec![span(0..5, 1, 0..3, false), span(2..4, 0, 12..14, true)], true),
            // It has expired.
            (vec![span(3..5, 0, 13..15, true)], true),
        ] {
            let overlap = Overlap { spans, ..Overlap::default() };
            assert_eq!(fits(&kept, &overlap), expected, "{:?}", overlap.spans);
        }
    }
}
