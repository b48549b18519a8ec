//! Deleted topics and retired brokers of a link, and additions to the records of its moves.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Link;
use super::moves::{RecordedPlan, RollCall};
use crate::ids::{LinkId, StreamId, Timestamp};
use crate::name::Name;

/// A topic that was deleted at the primary. The link neither copies, opens nor creates it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedTopic {
    /// The primary at that time.
    pub instance: Name,
    /// Time at which that was noticed.
    pub at: Timestamp,
    /// Number of its messages that were seen and not copied.
    pub uncopied: u64,
    /// True if its copy was known to be closed to producers.
    pub is_copy_closed: bool,
}

/// Proposed by nodes. Each is ignored if it is outdated. `noticed` is [`DeletedTopic::at`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChoreCommand {
    /// The source topic of a stream from the primary was deleted.
    Deleted { stream: StreamId, topic: DeletedTopic },
    /// A deleted topic is in use again at an instance. It gets new streams.
    Recreated { link: LinkId, topic: String, noticed: Timestamp, instance: Name },
    /// The copy of a deleted topic is gone too. Removes its streams.
    Forget { link: LinkId, topic: String, noticed: Timestamp },
    /// Finds other queues for the messages of a stream's retired target queues.
    Retarget { stream: StreamId },
    /// Removes the homes and written offsets of deleted groups, which would otherwise fill the link.
    ForgetGroups { link: LinkId, groups: BTreeSet<String> },
    /// Restarts the partitions of a stream, which then compare the last message that they have read or written.
    CheckSource { stream: StreamId },
    /// A failover has gone to an instance that lacks the source topic of this stream.
    CopyAgain { stream: StreamId },
    /// Adds the plan to the record of the move that began then. The latest plan counts.
    NotePlan { link: LinkId, began: Timestamp, plan: RecordedPlan },
    /// Replaces the roll call of the move that began then.
    NoteRollCall { link: LinkId, began: Timestamp, roll_call: RollCall },
}

impl Link {
    /// True if an operator has caused the last reset.
    #[must_use]
    pub fn is_refill_asked(&self) -> bool {
        self.extensions.refilled_at.is_some_and(|at| Some(at) == self.extensions.reset_at)
    }
}
