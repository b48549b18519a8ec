//! A partition: one source queue of a stream, or one lane of it. The unit that is assigned to nodes.
//!
//! ```text
//!   AddPartitions          Assign                  RaiseFault
//!  --------------> idle ----------> owned(epoch) -------------> faulted
//!                                    |  ^    ^                     |
//!                                    '--'    '---- DecideFault ----'
//! ```
//!
//! Each command that leads to `owned` starts a new epoch. From `owned` to `owned`:
//!
//! - `Assign`: a new owner, because the old one is down; or the same one, to cancel a release.
//! - `Move`, then `Release`: a new owner. The old one reports whether requests may be in flight.
//! - `StartNode`, `Rewind`, `SkipUncopied`, `RenameBrokers`, and `NoteQueues` for a queue that comes back: the same
//!   owner.
//! - `RaiseFault` for a message, if the stream tolerates errors: the same owner. The message is parked.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::checkpoint::Checkpoint;
use crate::delivery::ParkedRecord;
use crate::extension::extensions;
use crate::fault::{Fault, Resolution};
use crate::group_offset::WrittenOffset;
use crate::ids::{Epoch, Generation, Incarnation, NodeId, StreamId, Timestamp};
use crate::node::Predecessor;
use crate::overlap::Overlap;
use crate::queue_part::QueuePart;
use crate::rules::{Activation, MAXIMUM_PAST_RULES};
use crate::source_queue::{QueueEnd, SourceQueue};
use crate::topic::{QueueId, StartPosition};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PartitionId {
    pub stream: StreamId,
    /// The source queue as it was called when it was found. Also names it in provenance, so it never changes.
    /// [`Partition::source`] has its current name.
    pub source: QueuePart,
}

impl PartitionId {
    /// Lower bound of the ids of a stream's partitions, for range scans.
    #[must_use]
    pub fn first_of(stream: StreamId) -> Self {
        Self { stream, source: QueuePart { broker: String::new(), queue: 0, lane: 0 } }
    }
}

impl fmt::Display for PartitionId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}", self.stream, self.source)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    pub node: NodeId,
    pub epoch: Epoch,
}

/// A resolved fault, kept so that the history of a queue can be explained.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResolvedFault {
    pub fault: Fault,
    pub resolution: Resolution,
    pub at: Timestamp,
}

/// Number of resolved faults that a partition keeps.
pub const MAXIMUM_RESOLVED_FAULTS: usize = 16;

/// A partition with its current state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    /// Reserved; always 0. Restarting a queue raises its incarnation instead.
    pub generation: Generation,
    /// Target queue of all its copies. Fixed at creation, so that order is kept when queues are added.
    pub target: QueueId,
    /// Start position, used as long as there is no checkpoint.
    pub start: StartPosition,
    /// Raised by a restart after a fault: offsets of the source queue before and after it cannot be compared.
    pub source_incarnation: Incarnation,
    /// Raised by a rewind: offsets of the target queue before and after it cannot be compared.
    pub target_incarnation: Incarnation,
    /// Current epoch, the highest ever assigned.
    pub epoch: Epoch,
    /// None before the first assignment.
    pub owner: Option<NodeId>,
    /// The next owner, once the current one has released the partition; none if no move was requested.
    pub moving_to: Option<NodeId>,
    /// End of the previous ownership: with or without requests that may still be in flight.
    pub predecessor: Predecessor,
    /// None before the first progress.
    pub checkpoint: Option<Checkpoint>,
    /// Current fault, which stops the partition.
    pub fault: Option<RaisedFault>,
    /// Latest resolved faults, oldest first.
    pub resolved: Vec<ResolvedFault>,
    /// Number of times that the target had lost acknowledged messages, which were copied again.
    pub rewinds: u64,
    /// Highest source offset reached before a rewind, in the current incarnation of the source queue; see
    /// [`Partition::furthest`].
    pub furthest_next: i64,
    /// Offsets from which rule versions apply, in the current incarnation of the source queue; oldest first.
    pub activations: Vec<Activation>,
    /// Records that were skipped because they could not be copied; oldest first.
    pub parked: Vec<ParkedRecord>,
    /// Life of the source queue.
    pub queue: SourceQueue,
    /// Offsets in the target queue that were written last for consumer groups, by group. Only with a link.
    pub group_offsets: Arc<BTreeMap<String, WrittenOffset>>,
    pub extensions: PartitionExtensions,
}

extensions! {
    PartitionExtensions {
        701 => overlap: Option<Arc<Overlap>>,
        /// True if it reads its queue from the beginning once its fault is resolved.
        920 => must_read_again: bool,
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaisedFault {
    pub fault: Fault,
    pub since: Timestamp,
}

impl Partition {
    /// True if at most the checkpoint and the offsets of groups have moved.
    #[must_use]
    pub fn has_only_progressed(&self, before: &Self) -> bool {
        let Self {
            checkpoint,
            group_offsets: _,
            furthest_next: _,
            generation,
            target,
            start,
            source_incarnation,
            target_incarnation,
            epoch,
            owner,
            moving_to,
            predecessor,
            fault,
            resolved,
            rewinds,
            activations,
            parked,
            queue,
            extensions,
        } = self;
        checkpoint.is_some() == before.checkpoint.is_some()
            && (generation, target, start) == (&before.generation, &before.target, &before.start)
            && (source_incarnation, target_incarnation, epoch)
                == (&before.source_incarnation, &before.target_incarnation, &before.epoch)
            && (owner, moving_to, predecessor) == (&before.owner, &before.moving_to, &before.predecessor)
            && (fault, resolved, rewinds) == (&before.fault, &before.resolved, &before.rewinds)
            && (activations, parked, queue) == (&before.activations, &before.parked, &before.queue)
            && *extensions == before.extensions
    }

    /// Result of the last comparison of its topics.
    #[must_use]
    pub fn overlap(&self) -> Option<&Overlap> {
        self.extensions.overlap.as_deref()
    }

    /// Number of messages that the target lacked at that comparison, and still does.
    #[must_use]
    pub fn lacking(&self) -> u64 {
        let both = self.overlap().zip(self.checkpoint.as_ref()).filter(|_| !self.queue.phase.is_over());
        both.map_or(0, |(overlap, checkpoint)| overlap.lacking_from(checkpoint.source_next))
    }

    /// The current owner and epoch, if there is an owner.
    #[must_use]
    pub fn assignment(&self) -> Option<Assignment> {
        self.owner.map(|node| Assignment { node, epoch: self.epoch })
    }

    /// The source queue under its current name, to read from.
    #[must_use]
    pub fn source(&self, id: &PartitionId) -> QueuePart {
        QueuePart { broker: self.source_broker(id).to_owned(), ..id.source.clone() }
    }

    /// Current name of the broker that has the source queue.
    #[must_use]
    pub fn source_broker<'a>(&'a self, id: &'a PartitionId) -> &'a str {
        self.queue.broker.as_deref().unwrap_or(&id.source.broker)
    }

    /// Number of source offsets that were not copied before the queue ended; none if its end is not known.
    #[must_use]
    pub fn uncopied(&self) -> Option<u64> {
        let QueueEnd { begin, end } = self.queue.phase.end()?;
        let next = self.checkpoint.as_ref().map_or(begin, |checkpoint| checkpoint.source_next);
        Some(u64::try_from(end.saturating_sub(next)).unwrap_or_default())
    }

    /// True if copying has begun again, after a fault or in another target queue.
    #[must_use]
    pub fn is_restarted(&self) -> bool {
        self.source_incarnation != Incarnation::default()
    }

    /// True if offsets do not tell which messages the target lacks: one of the queues has lost messages, or copying was
    /// restarted and has no position yet.
    #[must_use]
    pub fn has_unknown_lag(&self) -> bool {
        let is_restarted = self.checkpoint.is_none() && self.is_restarted();
        let fault = self.fault.as_ref().map(|raised| &raised.fault);
        is_restarted
            || matches!(fault, Some(Fault::SourceRolledBack { .. } | Fault::SourceDiverged { .. }))
            || matches!(fault, Some(Fault::TargetLost { .. } | Fault::TargetTailGone { .. }))
    }

    /// First source offset to which no rules were applied yet. Ahead of the checkpoint after a rewind.
    #[must_use]
    pub fn furthest(&self) -> i64 {
        let next = self.checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.source_next);
        next.max(self.furthest_next)
    }

    /// Stores a checkpoint, and records a change of the rule version.
    pub(crate) fn advance(&mut self, checkpoint: &Checkpoint) {
        let version = checkpoint.rule_version;
        if let (Some(old), true) = (&self.checkpoint, self.activations.is_empty())
            && old.rule_version != version
        {
            // Progress from before rule versions were recorded.
            self.activations.push(Activation { version: old.rule_version, from: 0 });
        }
        if self.activations.last().is_none_or(|latest| latest.version != version) {
            if self.activations.len() > MAXIMUM_PAST_RULES {
                self.activations.remove(0);
            }
            let from = checkpoint.source_next.max(self.furthest());
            self.activations.push(Activation { version, from });
        }
        self.checkpoint = Some(checkpoint.clone());
    }

    /// Forgets the position, and reads the source queue as a new one.
    pub(crate) fn restart(&mut self, start: StartPosition) {
        self.start = start;
        self.source_incarnation = self.source_incarnation.next();
        self.checkpoint = None;
        self.furthest_next = 0;
        self.activations.clear();
        self.extensions.overlap = None;
    }

    /// Restarts it if it must read its queue again. A fault needs its decision first, so that no loss goes unnoticed.
    pub(crate) fn read_again_if_due(&mut self) {
        if self.fault.is_none() && std::mem::take(&mut self.extensions.must_read_again) {
            self.restart(StartPosition::Earliest);
            self.start_epoch();
        }
    }

    /// Starts a new epoch with the same owner, who then recovers what it left in flight under the old one.
    pub(crate) fn start_epoch(&mut self) {
        self.epoch = self.epoch.next();
        self.predecessor = self.owner.map_or(self.predecessor, Predecessor::Ended);
    }
}
