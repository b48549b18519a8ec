//! Finds copies of one partition in a target queue, with a limited number of reads.

use std::time::Duration;

use causeway_core::checkpoint::LastCopy;
use causeway_core::error_code::ErrorCode;

use super::PULL;
use crate::ports::Queue;
use crate::recover::tail::{CopyFinder, OwnCopy};
use crate::request_error::RequestError;

/// Maximum number of reads per search, besides those of jumps. If nobody else writes to the queue, bisection needs
/// fewer.
const MOST_READS: u32 = 128;

/// Number of records without a copy after which a search tries to jump over the rest.
const NEAR: i64 = 128;

/// Maximum number of rows of copies that a jump goes back over.
const MOST_ROWS: u32 = 4;

/// Searches the first copy of a source offset or a later one. The last copy is such a copy.
pub(super) struct Search<'a, Q> {
    queue: &'a Q,
    own: &'a CopyFinder,
    offset: i64,
    last: LastCopy,
    reads: u32,
    /// True if the result is only the oldest copy that is left.
    pub(super) is_unproven: bool,
}

impl<'a, Q: Queue> Search<'a, Q> {
    pub(super) fn new(queue: &'a Q, own: &'a CopyFinder, offset: i64, last: LastCopy) -> Self {
        Self { queue, own, offset, last, reads: 0, is_unproven: false }
    }

    pub(super) async fn run(&mut self, minimum: i64) -> Result<i64, RequestError> {
        // `after` is such a copy, `before` an earlier one. The result is in `low..high`, or it is `after`. No such copy
        // is between `high` and `after`.
        let (mut after, mut before): (LastCopy, Option<LastCopy>) = (self.last, None);
        let (mut low, mut high) = (minimum, after.target_offset.saturating_add(1));
        let (mut wanted, mut stride, mut has_probed) = (1, 1_i64, false);
        while low < high {
            // Only between two known copies: further back may be a long range without any.
            let halving = before.is_some() && self.reads > 6 && self.reads.is_multiple_of(2);
            let nearest = LastCopy { target_offset: after.target_offset.min(high), ..after };
            let guess = if halving { low.midpoint(high) } else { self.guess(before, nearest, stride) };
            stride = stride.saturating_mul(2);
            let from = guess.clamp(low, high.saturating_sub(1));
            let near = if has_probed { high } else { high.min(from.saturating_add(NEAR)) };
            let mut copies = self.copies(from, near, wanted).await?;
            if copies.is_empty() && near < high {
                if let Some(copy) = self.probe(near, high).await?.filter(|copy| copy.previous_copy_end <= self.offset) {
                    return Ok(copy.place.target_offset);
                }
                has_probed = true;
                copies = self.copies(near, high, PULL).await?;
            }
            wanted = PULL;
            let is_after = |copy: &&OwnCopy| copy.place.source_offset >= self.offset;
            let Some(first) = copies.iter().find(is_after) else {
                match copies.last() {
                    Some(last) => (before, low) = (Some(last.place), last.place.target_offset.saturating_add(1)),
                    None => high = from,
                }
                continue;
            };
            if first.previous_copy_end <= self.offset {
                return Ok(first.place.target_offset);
            }
            (after, high) = (first.place, from);
        }
        if before.is_none() {
            // Retention removed the earlier copies.
            self.is_unproven = true;
            return Ok(after.target_offset);
        }
        // There are late copies in between, or some copies are missing.
        let why = format!("the copies around source offset {} do not follow each other at the target", self.offset);
        Err(RequestError::new(ErrorCode::Busy, why))
    }

    /// First copy from a target offset on. No message before the source offset of this search may have a copy.
    pub(super) async fn first_from(mut self, from: i64) -> Result<Option<OwnCopy>, RequestError> {
        let end = self.last.target_offset.saturating_add(1);
        if from >= end {
            return Ok(None);
        }
        let near = end.min(from.saturating_add(NEAR));
        if let Some(copy) = self.copies(from, near, 1).await?.first() {
            return Ok(Some(*copy));
        }
        if let Some(copy) = Box::pin(self.jump(near, end)).await? {
            return Ok(Some(copy));
        }
        Ok(self.copies(near, end, PULL).await?.first().copied())
    }

    /// First copy in a range, if it is proved by the place of the copy before it.
    async fn jump(&self, low: i64, mut high: i64) -> Result<Option<OwnCopy>, RequestError> {
        for _ in 0..MOST_ROWS {
            let Some(copy) = self.probe(low, high).await? else { break };
            if copy.previous_copy_end <= self.offset {
                return Ok(Some(copy));
            }
            let mut previous = Self::new(self.queue, self.own, copy.previous_copy_end.saturating_sub(1), copy.place);
            match previous.run(self.queue.minimum().await?).await {
                Ok(previous) if (low..copy.place.target_offset).contains(&previous) => {
                    high = previous.saturating_add(1)
                }
                Ok(_) => return Ok(Some(copy)),
                Err(failure) if failure.code == ErrorCode::Busy => break,
                Err(failure) => return Err(failure),
            }
        }
        Ok(None)
    }

    /// Bisects a range that begins with many messages of other producers, such as a backlog from before a switchover.
    /// Returns the earliest copy of the offset or a later one that it sees; it passes over unread records.
    async fn probe(&self, mut low: i64, mut high: i64) -> Result<Option<OwnCopy>, RequestError> {
        let mut earliest = None;
        while low < high {
            let middle = low.midpoint(high);
            let read = self.queue.read(middle, PULL, Duration::ZERO).await?;
            let mut copies = read.records.iter().filter_map(|record| self.own.recognise(record));
            match copies.find(|copy| copy.place.source_offset >= self.offset) {
                Some(copy) if copy.previous_copy_end <= self.offset => return Ok(Some(copy)),
                Some(copy) => (earliest, high) = (Some(copy), middle),
                None => low = middle.saturating_add(1),
            }
        }
        Ok(earliest)
    }

    /// Estimates the target offset by interpolation between two known copies. Without an earlier copy, assumes that
    /// one of `stride` messages is a copy.
    fn guess(&self, before: Option<LastCopy>, after: LastCopy, stride: i64) -> i64 {
        let Some(before) = before else {
            let copies = after.source_offset.saturating_sub(self.offset);
            return after.target_offset.saturating_sub(copies.saturating_mul(stride));
        };
        let part = |from: i64, to: i64| i128::from(to).saturating_sub(i128::from(from)).max(0);
        let whole = part(before.source_offset, after.source_offset).max(1);
        let places = part(before.target_offset, after.target_offset);
        let ahead = places.saturating_mul(part(before.source_offset, self.offset)).checked_div(whole).unwrap_or(0);
        // Starts a few records earlier, so that one read returns both the result and the copy before it.
        let ahead = i64::try_from(ahead).unwrap_or(i64::MAX).saturating_sub(i64::from(PULL / 4));
        before.target_offset.saturating_add(ahead)
    }

    /// First copies from an offset on, from a single read, which may include some after `end`. Empty if there is none
    /// before `end`.
    async fn copies(&mut self, from: i64, end: i64, wanted: u32) -> Result<Vec<OwnCopy>, RequestError> {
        let (mut next, mut wanted) = (from, wanted);
        while next < end {
            if self.reads >= MOST_READS {
                let why = format!("no copy was found near offset {from} of the target in {MOST_READS} reads");
                return Err(RequestError::new(ErrorCode::Busy, why));
            }
            self.reads = self.reads.saturating_add(1);
            let read = self.queue.read(next, wanted, Duration::ZERO).await?;
            let copies: Vec<OwnCopy> = read.records.iter().filter_map(|record| self.own.recognise(record)).collect();
            if !copies.is_empty() {
                return Ok(copies);
            }
            let behind = read.records.last().map(|record| record.queue_offset.saturating_add(1));
            let behind = behind.unwrap_or(read.bounds.minimum);
            if behind <= next {
                let why = format!("the target returns nothing at offset {next} although copies stand behind it");
                return Err(RequestError::new(ErrorCode::InstanceRefused, why));
            }
            (next, wanted) = (behind, PULL);
        }
        Ok(Vec::new())
    }
}
