//! Translates an offset of a source queue into the target offset of the first copy of that or a later message.
//!
//! A consumer group that has consumed everything before one offset has consumed everything before the other, regardless
//! of filters and other producers. Copies are in source order, and each records from which source offset on it accounts
//! for. So a single record proves the result, and few reads find it.

mod search;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use causeway_core::checkpoint::{Checkpoint, LastCopy};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{ClusterId, Incarnation};
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::provenance::{Provenance, StreamKey};
use causeway_rocketmq::wire::record::Record;
use tokio::time::Instant;

use self::search::Search;
use crate::ports::Queue;
use crate::recover::adoption::last_maker;
use crate::recover::tail::{CopyFinder, OwnCopy};
use crate::request_error::RequestError;

/// Number of records per read of a search. The first read requests one, which is the right one if nothing is filtered.
pub(super) const PULL: u32 = 32;

/// Number of records before the first copy that are searched for those of another cluster.
const ADOPTION_SEARCH: i64 = 10_000;

/// Time for which a failed search is not repeated, because it needs many reads.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// Maximum number of records that one call of [`OffsetMap::advance`] reads.
pub(super) const LONGEST_WALK: i64 = 1024;

/// Translates the offsets of one partition, and caches recent results.
#[derive(Debug, Clone)]
pub struct OffsetMap {
    own: CopyFinder,
    /// Incarnation of the target, and number of rewinds. If either changes, copies have other target offsets.
    target: (Incarnation, u64),
    /// Source offset at which copying began or was restarted, or a later one.
    began: Option<i64>,
    /// No message before this source offset has a copy.
    originals_from: i64,
    /// Whether copying began after the copies of another cluster; none until that matters.
    has_adopted: Option<bool>,
    /// There is no copy before this target offset.
    copies_from: i64,
    /// True if the source queue has ended or is retired, so that the partition does not notice lost copies.
    is_over: bool,
    found: BTreeMap<i64, i64>,
    /// Those of them whose copy was not seen.
    unproven: BTreeSet<i64>,
    missed: BTreeMap<i64, (RequestError, Instant)>,
    /// For the opposite direction, by target offset: the source offsets after the previous copy, and of the next one.
    passed: BTreeMap<i64, (i64, Option<i64>)>,
}

/// Range in which a consumer group can be advanced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Advance {
    /// To this offset, which is the requested one or the limit of one call.
    To(i64),
    /// To this offset, where a message of another producer is.
    Others(i64),
}

/// Range over which a consumer group may be advanced.
#[derive(Debug)]
pub struct Reach<'a> {
    /// Current offset of the group.
    pub from: i64,
    /// Maximum offset.
    pub to: i64,
    /// Before this offset, there is no copy that the group has not consumed.
    pub clear: i64,
    /// Range that is known to contain only copies.
    pub row: Range<i64>,
    /// Range in which the group has consumed the messages of other producers at the other instance.
    pub passed: &'a Range<i64>,
}

impl OffsetMap {
    pub fn new(cluster: ClusterId, id: &PartitionId, partition: &Partition) -> Self {
        let stream = StreamKey { cluster, stream: id.stream, generation: partition.generation };
        let own = CopyFinder { stream, source: id.source.queue_id(), incarnation: partition.source_incarnation };
        let (found, missed, passed) = Default::default();
        Self {
            own,
            target: Self::life(partition),
            began: Self::began(partition),
            originals_from: 0,
            has_adopted: partition.overlap().map(|_| false),
            copies_from: partition.overlap().map_or(0, |overlap| overlap.copies_from),
            is_over: partition.queue.phase.is_over(),
            found,
            unproven: BTreeSet::new(),
            missed,
            passed,
        }
    }

    /// For a partition of a link. Unlike the oldest streams, it has recorded where it began, so a search can end at its
    /// first copy.
    pub fn of_link(cluster: ClusterId, id: &PartitionId, partition: &Partition) -> Self {
        let map = Self::new(cluster, id, partition);
        let is_exact = partition.activations.len() == 1 && partition.rewinds == 0;
        Self { originals_from: map.began.filter(|_| is_exact).unwrap_or(0), ..map }
    }

    fn began(partition: &Partition) -> Option<i64> {
        partition.activations.first().map(|first| first.from)
    }

    fn life(partition: &Partition) -> (Incarnation, u64) {
        (partition.target_incarnation, partition.rewinds)
    }

    /// Returns true if the cached results are still valid.
    pub fn holds_for(&self, partition: &Partition) -> bool {
        self.own.incarnation == partition.source_incarnation
            && self.own.stream.generation == partition.generation
            && self.target == Self::life(partition)
            && self.began == Self::began(partition)
            && self.is_over == partition.queue.phase.is_over()
    }

    /// Returns true if both are about the same copies.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.own == other.own && self.target == other.target
    }

    /// Source offset and target offset of a record, if it is a copy of this partition.
    pub(super) fn recognise(&self, record: &Record) -> Option<LastCopy> {
        self.own.recognise(record).map(|copy| copy.place)
    }

    /// Whether a group at this source offset is past a record; none if it is no copy of this partition.
    ///
    /// A group that [has passed a restart](has_passed_restart) is past all earlier copies: their originals are
    /// consumed, copied again, or gone from the source.
    fn is_past(&self, record: &Record, offset: i64) -> Option<bool> {
        if let Some(copy) = self.own.recognise(record) {
            return Some(copy.place.source_offset < offset);
        }
        let (maker, copy) = CopyFinder::of(record)?;
        let is_before_restart = maker.incarnation < self.own.incarnation
            && (maker.stream, &maker.source) == (self.own.stream, &self.own.source);
        is_before_restart
            .then(|| copy.offset < offset || self.began.is_some_and(|began| has_passed_restart(began, offset)))
    }

    /// Removes cached results, in both directions, except for these offsets.
    pub fn keep_only(&mut self, offsets: &BTreeSet<i64>) {
        self.passed.retain(|offset, _| offsets.contains(offset));
        self.found.retain(|offset, _| offsets.contains(offset));
        self.unproven.retain(|offset| offsets.contains(offset));
        self.missed.retain(|offset, (_, at)| offsets.contains(offset) && at.elapsed() < RETRY_INTERVAL);
    }

    /// Target offset for a source offset, limited to durable copies; none if there is no copy yet.
    ///
    /// # Errors
    /// [`RequestError`] if the target does not answer, or if no record proves the result.
    pub async fn of<Q: Queue>(
        &mut self,
        queue: &Q,
        checkpoint: &Checkpoint,
        offset: i64,
    ) -> Result<Option<i64>, RequestError> {
        let Some(last) = checkpoint.last_copy else { return Ok(None) };
        if offset > last.source_offset {
            return Ok(Some(last.target_offset.saturating_add(1)));
        }
        if let Some(found) = self.found.get(&offset) {
            return Ok(Some(*found));
        }
        if let Some((failure, _)) = self.missed.get(&offset).filter(|(_, at)| at.elapsed() < RETRY_INTERVAL) {
            return Err(failure.clone());
        }
        let minimum = queue.minimum().await?.max(self.copies_from);
        let mut search = Search::new(queue, &self.own, offset.max(self.originals_from), last);
        let found = search.run(minimum).await;
        self.unproven.extend(search.is_unproven.then_some(offset));
        if let Ok(first) = found
            && self.began.is_some_and(|began| offset < began)
        {
            self.expect_none_adopted(queue, first.saturating_sub(ADOPTION_SEARCH).max(minimum)..first).await?;
        }
        match &found {
            Ok(found) => _ = self.found.insert(offset, *found),
            Err(failure) if failure.code == ErrorCode::Busy => {
                self.missed.insert(offset, (failure.clone(), Instant::now()));
            }
            Err(_) => {}
        }
        found.map(Some)
    }

    /// Target offset after the last copy of a message before a source offset; none if there is no such copy. Unlike the
    /// result of [`Self::of`], it is before the messages of other producers that follow this copy.
    ///
    /// # Errors
    /// As for [`Self::of`].
    pub async fn end_of_copies_before<Q: Queue>(
        &mut self,
        queue: &Q,
        checkpoint: &Checkpoint,
        offset: i64,
    ) -> Result<Option<i64>, RequestError> {
        let Some(next) = self.of(queue, checkpoint, offset).await? else { return Ok(None) };
        let (_, rewinds) = self.target;
        let Some(last) = checkpoint.last_copy.filter(|last| offset <= last.source_offset && rewinds == 0) else {
            return Ok(Some(next));
        };
        let Some(copy) = self.first_from(queue, last, next).await? else { return Ok(Some(next)) };
        if copy.previous_copy_end <= self.originals_from {
            return Ok(None);
        }
        let previous = self.of(queue, checkpoint, copy.previous_copy_end.saturating_sub(1)).await?;
        Ok(previous.filter(|previous| *previous < next).map(|previous| previous.saturating_add(1)))
    }

    /// Source offset of the last copy among the messages just before `end`.
    ///
    /// # Errors
    /// [`RequestError`] if the target does not answer.
    pub async fn last_before<Q: Queue>(&self, queue: &Q, end: i64) -> Result<Option<i64>, RequestError> {
        let low = end.saturating_sub(LONGEST_WALK).max(queue.minimum().await?);
        Ok(self.own.newest(queue, low, end, 0, |_| true).await?.map(|copy| copy.place.source_offset))
    }

    /// False if the queue ends before the last copy, or has another message in its place.
    ///
    /// # Errors
    /// [`RequestError`] if the target does not answer.
    pub async fn is_intact<Q: Queue>(&self, queue: &Q, last: LastCopy) -> Result<bool, RequestError> {
        let read = queue.read(last.target_offset, 1, Duration::ZERO).await?;
        let found = read.records.first().filter(|record| record.queue_offset == last.target_offset);
        Ok(last.target_offset < read.bounds.maximum && found.is_none_or(|record| self.recognise(record).is_some()))
    }

    /// True if [`Self::of`] has seen the first copy from this source offset on, so that none of them had expired.
    pub fn has_found_copy(&self, offset: i64) -> bool {
        self.found.contains_key(&offset) && !self.unproven.contains(&offset)
    }

    /// Source offsets up to the last one whose copy is before a target offset.
    ///
    /// # Errors
    /// [`RequestError`] if the target does not answer.
    pub async fn copied_before<Q: Queue>(
        &self,
        queue: &Q,
        checkpoint: &Checkpoint,
        place: i64,
    ) -> Result<Range<i64>, RequestError> {
        let Some(last) = checkpoint.last_copy.filter(|_| place > self.copies_from) else { return Ok(0..0) };
        let next = self.first_from(queue, last, place).await?;
        Ok(self.originals_from..next.map_or(last.source_offset.saturating_add(1), |copy| copy.previous_copy_end))
    }

    /// Target offsets from `place` on, from the first to the last copy of a message before a source offset.
    ///
    /// # Errors
    /// As for [`Self::of`].
    pub async fn copies_of_earlier<Q: Queue>(
        &mut self,
        queue: &Q,
        checkpoint: &Checkpoint,
        place: i64,
        offset: i64,
    ) -> Result<Range<i64>, RequestError> {
        let Some(last) = checkpoint.last_copy.filter(|_| offset > self.originals_from) else { return Ok(0..0) };
        let first = self.first_from(queue, last, place).await?.filter(|copy| copy.place.source_offset < offset);
        let Some(start) = first.map(|copy| copy.place.target_offset) else { return Ok(0..0) };
        Ok(start..self.end_of_copies_before(queue, checkpoint, offset).await?.unwrap_or(start))
    }

    /// Fails if this partition continued after copies of another cluster in this range. A group that is placed at its
    /// first copy would skip them.
    async fn expect_none_adopted<Q: Queue>(&mut self, queue: &Q, range: Range<i64>) -> Result<(), RequestError> {
        if self.has_adopted.is_none() {
            let is_adopted = |copy: &Provenance<'_>| {
                copy.stream.cluster != self.own.stream.cluster && copy.offset.checked_add(1) == self.began
            };
            self.has_adopted = Some(last_maker(queue, range, is_adopted).await?.is_some());
        }
        let why = "the group has not yet consumed all messages that an earlier cluster copied";
        if self.has_adopted == Some(true) { Err(RequestError::new(ErrorCode::GroupNotSynced, why)) } else { Ok(()) }
    }

    /// First source offset that a consumer may not have consumed, if it has consumed the target up to `consumed`.
    /// Everything before was copied before that offset, or is never copied. 0 if nothing is certain.
    ///
    /// # Errors
    /// [`RequestError`] if the target does not answer.
    pub async fn passed<Q: Queue>(
        &mut self,
        queue: &Q,
        checkpoint: &Checkpoint,
        consumed: i64,
    ) -> Result<i64, RequestError> {
        let Some(last) = checkpoint.last_copy.filter(|last| consumed <= last.target_offset) else {
            return Ok(checkpoint.source_next);
        };
        let (_, rewinds) = self.target;
        if rewinds > 0 {
            // Messages that were copied again follow later copies.
            return Ok(0);
        }
        if let Some((found, _)) = self.passed.get(&consumed) {
            return Ok(*found);
        }
        if consumed < queue.minimum().await? {
            // Messages removed by retention may not have been consumed, and the source may still have them.
            return Ok(0);
        }
        let found = self.first_from(queue, last, consumed).await?;
        let found = found.map_or((0, None), |copy| (copy.previous_copy_end, Some(copy.place.source_offset)));
        self.passed.insert(consumed, found);
        Ok(found.0)
    }

    /// True if [`Self::passed`] has found the next copy after this target offset, so that even a result of 0 is exact.
    pub fn has_found_next(&self, consumed: i64) -> bool {
        self.passed.contains_key(&consumed)
    }

    /// Source offset of the nearest copy from this target offset on that [`Self::passed`] has seen.
    pub fn next_original(&self, consumed: i64) -> Option<i64> {
        self.passed.range(consumed..).find_map(|(_, (_, next))| *next)
    }

    /// Like [`Self::passed`], and also past the messages before the next copy, which were left out.
    ///
    /// # Errors
    /// [`RequestError`] if the target does not answer.
    pub async fn first_unconsumed<Q: Queue>(
        &mut self,
        queue: &Q,
        checkpoint: &Checkpoint,
        consumed: i64,
    ) -> Result<i64, RequestError> {
        let passed = self.passed(queue, checkpoint, consumed).await?;
        let Some(last) = checkpoint.last_copy.filter(|_| self.has_found_next(consumed)) else {
            return Ok(passed);
        };
        Ok(self.first_from(queue, last, consumed).await?.map_or(passed, |copy| copy.place.source_offset))
    }

    /// First copy from a target offset on.
    async fn first_from<Q: Queue>(
        &self,
        queue: &Q,
        mut last: LastCopy,
        from: i64,
    ) -> Result<Option<OwnCopy>, RequestError> {
        if self.is_over {
            last.target_offset = last.target_offset.min(queue.maximum().await?.saturating_sub(1));
        }
        Search::new(queue, &self.own, self.originals_from, last).first_from(from.max(self.copies_from)).await
    }

    /// Determines how far a group can be advanced that has consumed some partitions up to these source offsets.
    /// Advances only over copies that it has consumed.
    ///
    /// # Errors
    /// [`RequestError`] if the target does not answer.
    pub async fn advance<Q: Queue>(
        consumed: &[(&Self, i64)],
        queue: &Q,
        Reach { from, to, clear, row, passed }: Reach<'_>,
    ) -> Result<Advance, RequestError> {
        let (mut next, end) = (from, from.saturating_add(LONGEST_WALK).min(to));
        loop {
            if row.start <= next && clear <= row.end {
                next = next.max(clear.min(to));
            }
            if next >= end {
                return Ok(Advance::To(next));
            }
            let read = queue.read(next, PULL, Duration::ZERO).await?;
            let before = next;
            for record in &read.records {
                if record.queue_offset != next || next >= to {
                    break;
                }
                match consumed.iter().find_map(|(places, offset)| places.is_past(record, *offset)) {
                    Some(true) => next = next.saturating_add(1),
                    Some(false) => return Ok(Advance::To(next)),
                    None if passed.contains(&next) => next = next.saturating_add(1),
                    None => return Ok(Advance::Others(next)),
                }
            }
            if next == before {
                if read.bounds.minimum <= next {
                    return Ok(Advance::To(next));
                }
                // Retention removed messages that the group had not consumed.
                next = read.bounds.minimum.min(to);
            }
        }
    }
}

/// True if a group has consumed a message from after a restart at `began`, or if the whole queue began again. An idle
/// group may belong to the target, where it still needs the copies of messages that the source has lost.
#[must_use]
pub fn has_passed_restart(began: i64, consumed: i64) -> bool {
    began == 0 || began < consumed
}

#[cfg(test)]
mod tests;
