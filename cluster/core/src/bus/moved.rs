//! The move of a reader to the other instance of a link.
//!
//! A queue there holds copies of the messages of the instance that was left, and messages of its own. The reader first
//! reads the copies that it has not delivered, in all queues, and then everything else. That keeps the order of a key,
//! whichever queue it has at each instance.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::bus::{Offsets, Position};
use crate::ids::{Incarnation, StreamId, Timestamp};
use crate::partition::PartitionId;
use crate::provenance::Provenance;
use crate::topic::{Endpoint, QueueId};

/// A producer's clock may be ahead by this much, in milliseconds, without causing repeats.
const CLOCK_MARGIN: i64 = 10_000;

/// Positions of a reader, translated for another topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Translation {
    pub topic: Endpoint,
    /// First offsets that may hold an undelivered message of that topic's own.
    pub offsets: Offsets,
    pub moved: Moved,
    /// What an unfinished replay reads there.
    pub replay: BTreeMap<String, Range<i64>>,
    /// Number of undelivered messages that have no copy and will get none.
    pub missing: u64,
}

/// What a reader keeps of its latest move.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moved {
    /// Set when the move is applied.
    pub at: Timestamp,
    /// Copies the topic that was left.
    pub stream: Option<StreamId>,
    /// Positions in that topic, by the partitions of the stream.
    pub left: BTreeMap<PartitionId, LeftQueue>,
    /// Offsets whose copies are read first, by queue.
    pub copies: BTreeMap<String, Range<i64>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftQueue {
    pub incarnation: Incarnation,
    /// The queue's own messages before this position are done.
    pub position: Position,
    /// Its copies before this offset are done.
    pub copies_done: i64,
}

impl Moved {
    /// Name of the position among the copies of a queue.
    #[must_use]
    pub fn lane(queue: &str) -> String {
        format!("copies:{queue}")
    }

    /// True if the original of a copy was done before the move.
    #[must_use]
    pub fn has_done(&self, copy: &Provenance<'_>) -> bool {
        let source = QueueId { broker: copy.broker.to_string(), queue: copy.queue }.into();
        let left = self.left.get(&PartitionId { stream: copy.stream.stream, source });
        // A broker that has lost the end of a queue gives the same offsets to later messages.
        let is_older = copy.born_timestamp <= self.at.0.saturating_add(CLOCK_MARGIN);
        is_older && left.is_some_and(|left| left.incarnation == copy.incarnation && copy.offset < left.position.next)
    }
}
