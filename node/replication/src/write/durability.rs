//! Tracks how far a partition's copies are durable, which limits its checkpoint.
//!
//! | acknowledgement | policy `Confirmed` | policy `Stored` |
//! |---|---|---|
//! | full SUCCESS | the checkpoint advances to it, past everything before | advances |
//! | stored, but not flushed or not on a slave | the checkpoint waits for the next full one | advances |
//! | nothing sent, all records left out | advances unless it waits | advances |
//! | none: the copy was found in the tail after a restart or an unknown outcome | advances unless it waits | advances |
//!
//! A later full SUCCESS also covers earlier copies, because a broker's log is flushed and replicated in order. Over a
//! new connection, which may lead to another master, the tail is read first. So a checkpoint never exceeds what the
//! target has shown or acknowledged.
//!
//! Only the run that sent a copy knows how it was acknowledged. The next run counts every copy that it finds. If a less
//! complete master loses one later, recovery misses the last copy of the checkpoint and copies it again.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use causeway_core::checkpoint::{Checkpoint, LastCopy};
use causeway_core::ids::{RuleVersion, Timestamp};
use causeway_core::stream::Durability;

use crate::gauge::PartitionGauge;
use crate::progress::ProgressCell;
use crate::recover::recovery::{Cause, Resumed};
use crate::write::batching::PreparedSend;
use crate::write::sink::Ack;

/// Converts acknowledgements into checkpoints.
pub(crate) struct CheckpointTracker {
    policy: Durability,
    progress: Arc<ProgressCell>,
    gauge: Arc<PartitionGauge>,
    /// Position up to which messages are copied, durable or not.
    reached: Checkpoint,
    /// Durable position: the newest one stored in the progress cell, or the one that the run began with.
    durable: Checkpoint,
    waits: bool,
}

impl CheckpointTracker {
    /// Begins after a checkpoint that is committed or about to be. Further copies use the given version of the rules.
    pub(crate) fn new(
        policy: Durability,
        progress: Arc<ProgressCell>,
        gauge: Arc<PartitionGauge>,
        durable: Checkpoint,
        rule_version: RuleVersion,
    ) -> Self {
        gauge.set_durable(durable.source_next, None);
        let reached = Checkpoint { rule_version, ..durable.clone() };
        Self { policy, progress, gauge, reached, durable, waits: false }
    }

    /// Durable position, from which recovery continues.
    pub(crate) fn durable(&self) -> &Checkpoint {
        &self.durable
    }

    /// Position up to which messages are copied, durable or not.
    pub(crate) fn reached(&self) -> &Checkpoint {
        &self.reached
    }

    /// First source offset that is not copied yet.
    pub(crate) fn reached_next(&self) -> i64 {
        self.reached.source_next
    }

    /// Returns true if the checkpoint waits for durability.
    pub(crate) fn waits(&self) -> bool {
        self.waits
    }

    /// Continues at the position found in the target's tail. A batch with [`Cause::Stray`] was acknowledged, but its
    /// acknowledgement is not recorded yet.
    pub(crate) fn resumed(&mut self, resumed: &Resumed, cause: Cause) {
        if let Cause::Stray { full: false, .. } = cause {
            self.waits = self.policy == Durability::Confirmed;
        }
        if resumed.source_next == self.durable.source_next {
            self.reached.fingerprint = self.durable.fingerprint;
        } else if resumed.source_next != self.reached.source_next {
            // The record before the new position is another one.
            self.reached.fingerprint = None;
        }
        self.reached.source_next = resumed.source_next;
        self.reached.target_next = resumed.target_next.max(self.durable.target_next);
        self.reached.last_copy = resumed.last_copy;
        resumed.late.report(&self.gauge);
        if !self.waits {
            self.store(None);
        }
    }

    /// Advances past a batch that was copied, or whose records were all left out.
    pub(crate) fn advance(&mut self, ready: &PreparedSend, ack: Option<Ack>) {
        let Some(last) = ready.last else { return };
        self.reached.source_next = last.offset.saturating_add(1);
        self.reached.fingerprint = last.fingerprint;
        if let (Some(ack), Some(source_offset)) = (ack, ready.last_copied) {
            self.reached.target_next = ack.offset.saturating_add(ready.messages);
            self.reached.last_copy =
                Some(LastCopy { source_offset, target_offset: self.reached.target_next.saturating_sub(1) });
            self.waits = self.policy == Durability::Confirmed && !ack.full;
            let messages = u64::try_from(ready.messages).unwrap_or(0);
            self.gauge.written_messages.fetch_add(messages, Ordering::Relaxed);
            self.gauge.written_bytes.fetch_add(u64::try_from(ready.bytes).unwrap_or(0), Ordering::Relaxed);
        }
        self.gauge.filtered_messages.fetch_add(ready.filtered, Ordering::Relaxed);
        self.gauge.looped_messages.fetch_add(ready.looped, Ordering::Relaxed);
        self.gauge.dead_letter_messages.fetch_add(u64::from(ready.letter.is_some()), Ordering::Relaxed);
        if !self.waits {
            self.store(Some(last.store_timestamp));
        }
    }

    /// Notes that everything that the source had at this time is copied, and durable unless the checkpoint waits.
    pub(crate) fn at_end(&self, as_of: Timestamp) {
        if !self.waits {
            self.gauge.set_caught_up(as_of);
        }
    }

    fn store(&mut self, newest_store_timestamp: Option<i64>) {
        if self.durable != self.reached {
            self.durable = self.reached.clone();
            self.progress.store(self.durable.clone());
        }
        self.gauge.set_durable(self.durable.source_next, newest_store_timestamp);
    }
}
