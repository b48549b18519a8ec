//! Messages produced at a link's target, and how far groups have consumed them through their copies.
//!
//! A two-way link copies them to the source, where the groups are consumed. The copies carry the offsets of their
//! originals, so an offset among the copies gives the offset up to which the originals are consumed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use causeway_core::ids::Incarnation;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_runtime::queue_life::can_be_consumed;

use crate::offsets::groups::{Offsets, TopicQueue};
use crate::offsets::translator::{Found, OLDEST};

/// Start of the passed messages in a queue that was compared: its spans hold a group back where that is needed. The
/// range is never empty, so the group gets its first offset also in an empty queue.
pub(super) const BEFORE_ALL: i64 = -1;

/// A partition that copies a queue of the target to the source.
pub(super) struct WayBack<'a> {
    /// Name without the instance's namespace.
    pub(super) topic: &'a str,
    /// Queue that holds the copies.
    pub(super) copies: TopicQueue,
    /// True if that queue was taken away.
    is_removed: bool,
    pub(super) id: &'a PartitionId,
    pub(super) partition: &'a Partition,
}

/// By the original queue.
pub(super) type WaysBack<'a> = BTreeMap<TopicQueue, WayBack<'a>>;

/// Partitions of these streams, by original queue. Leaves out streams with a filter: a message that is filtered out is
/// consumed nowhere, so their copies prove nothing. `masters` are the brokers that have the originals.
pub(super) fn ways_back<'a>(
    view: &'a State,
    streams: impl Iterator<Item = &'a Stream>,
    masters: &[Arc<str>],
) -> WaysBack<'a> {
    let whole = streams.filter(|stream| stream.spec.rules.select_everything());
    let partitions = whole.flat_map(|stream| {
        let topic = stream.link.as_ref().map_or(stream.spec.target.topic.as_str(), |member| member.topic.as_str());
        let readers = view.opposite_of(stream).into_iter().flat_map(|opposite| view.partitions_of(opposite.id));
        let ended = readers.filter(|(_, reader)| reader.queue.phase.end().is_some() && !reader.queue.is_replaced());
        let ended = BTreeSet::from_iter(ended.map(|(id, reader)| reader.source(id).queue_id()));
        let partitions = view.partitions_of(stream.id);
        partitions.filter(move |(id, partition)| can_be_consumed(id, partition, masters)).map(move |(id, partition)| {
            let source = TopicQueue { topic: stream.spec.source.topic.clone(), queue: partition.source(id).queue_id() };
            let copies = TopicQueue { topic: stream.spec.target.topic.clone(), queue: partition.target.clone() };
            (source, WayBack { topic, copies, is_removed: ended.contains(&partition.target), id, partition })
        })
    });
    partitions.filter(|(_, back)| back.partition.fault.is_none()).collect()
}

/// True if the earlier copies of a partition, and their spans, went with a retired queue.
pub(super) fn has_new_target(partition: &Partition) -> bool {
    ![partition.source_incarnation, partition.target_incarnation].contains(&Incarnation::default())
}

impl WayBack<'_> {
    /// False for an offset among copies that cannot be read any more. Only a node that had read them could translate
    /// it, so the sync would disagree with `resync-group`.
    pub(super) fn can_translate(&self, offset: i64) -> bool {
        let last = self.partition.checkpoint.as_ref().and_then(|done| done.last_copy);
        !self.is_removed || last.is_none_or(|last| last.target_offset < offset)
    }

    /// Originals that a group has consumed. `None` if it has not started with their copies. Messages from before
    /// copying started have no copy, so the range starts after them and the group has to consume them at the target.
    ///
    /// Retention may have deleted the copies that would place the group. It then keeps the offset that is `present` at
    /// the target, but passes no original whose copy still exists.
    pub(super) fn passed(
        &self,
        found: &Found,
        consumed: &Offsets,
        present: Option<i64>,
    ) -> Option<Result<Range<i64>, String>> {
        let answers = found.get(self.id)?;
        let overlap = self.partition.overlap().filter(|_| !has_new_target(self.partition));
        // Messages that both instances had get no copies, so none would show that the group has passed them.
        let after_held = |end| {
            overlap
                .and_then(|overlap| overlap.held.iter().find(|held| held.contains(&end)))
                .map_or(end, |held| held.end)
        };
        let end = match answers.get(consumed.get(&self.copies)?)?.clone().transpose() {
            Some(end) => end.map(after_held),
            None => answers.get(&OLDEST)?.clone().map(|oldest| oldest.min(present).unwrap_or(0)),
        };
        let began = self.partition.activations.first().map(|first| first.from);
        let first = if overlap.is_some() { Some(BEFORE_ALL) } else { began };
        Some(end.map(|end| first.unwrap_or(end)..end))
    }

    /// True if a group has consumed no original after those that it has passed. After a rewind, an end of 0 means that
    /// nothing is certain. Messages that both instances had are consumed without copies.
    pub(super) fn is_exact(&self, passed: &Range<i64>, consumed: &Offsets) -> bool {
        consumed.get(&self.copies).is_some_and(|offset| passed.end > 0 || *offset == 0 || self.partition.rewinds == 0)
            && self.partition.checkpoint.is_some()
            && self
                .partition
                .overlap()
                .is_none_or(|overlap| overlap.held.is_empty() || overlap.compared.end <= passed.end)
    }
}
