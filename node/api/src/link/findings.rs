//! What a link finds at its instances: consumer groups, and messages that only one of them has.

use std::collections::BTreeMap;

use causeway_core::ids::Timestamp;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::topic::QueueId;
use serde::{Deserialize, Serialize};

/// The consumer groups of a link, as `GET /v1/links/NAME/groups` shows them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupList {
    /// The groups, in the order of their names.
    pub items: Vec<GroupView>,
    /// Always none: nothing follows.
    pub next: Option<String>,
    /// Brokers and instances that did not answer, with the reason. Offsets that only they have are unknown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
    /// Groups that are left out, because they were deleted and brokers only keep their offsets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deleted: Vec<String>,
}

/// A consumer group of a link, as `GET /v1/links/NAME/groups` shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupView {
    /// Its name, at both instances.
    pub name: String,
    /// Instance at which it is consumed: its progress is kept at the target only where that is the source. None where
    /// no check has reported yet.
    pub home: Option<Name>,
    /// In how many queues of the target it has a place.
    pub queues: usize,
    /// Messages that would be consumed again at most if its consumers went on at the target now, beside what they did
    /// not commit; none where its place is not known there.
    pub repeated_messages: Option<u64>,
    /// Messages that it has not consumed at the primary and would not get at the standby; none if that is not known.
    #[serde(default)]
    pub skipped_messages: Option<u64>,
    /// Why it is not replicated, or only in part.
    pub why: Option<String>,
    /// Why it is kept in front of what it has committed, though nothing is wrong: its consumers popped messages and
    /// have not acknowledged them. Reported by the node that syncs it.
    #[serde(default)]
    pub held_back: Option<String>,
}

/// Messages that only one instance of a link has since a failover, as `GET /v1/links/NAME/divergence` shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Divergence {
    /// The instance that has it: the one that does not take producers.
    pub instance: Name,
    /// Each of its queues that has something.
    pub queues: Vec<DivergentQueue>,
    /// True if there is more behind that: so much is looked at in one go.
    pub has_more: bool,
    /// Transactions that it has not decided yet; none if it does not tell. Each that commits becomes such a message.
    #[serde(default)]
    pub open_transactions: Option<u64>,
    /// Transactions that it has given up since the move, because no producer answered its checks; none if it does not
    /// tell. They are in its topic `TRANS_CHECK_MAX_TIME_TOPIC`, and no consumer gets them.
    #[serde(default)]
    pub discarded_transactions: Option<u64>,
}

/// Messages of a queue that were not copied from it, and did not come from the other instance either.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DivergentQueue {
    /// The stream that would copy them.
    pub stream: Name,
    /// Their queue.
    pub queue: QueueId,
    /// Their number.
    pub messages: usize,
    /// The offset from which on nothing was copied.
    pub from: i64,
    /// The offset behind the last of them.
    pub to: i64,
    /// When the first of them was stored, by the broker's clock.
    pub oldest: Timestamp,
    /// When the last of them was.
    pub newest: Timestamp,
}

/// Data that a loss would have cost, as `GET /v1/links/NAME/exposure` shows it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Exposure {
    /// The link.
    pub link: Name,
    /// One for each minute that the node saw of the last day, the oldest first.
    pub points: Vec<ExposurePoint>,
}

/// A minute of a link.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ExposurePoint {
    /// When it was looked for the last time.
    pub at: Timestamp,
    /// Age of what would have been lost, in seconds, at worst; none where that was not known at some moment.
    pub rpo_seconds: Option<f64>,
}

pub(super) fn deleted_uncopied(link: &Link) -> BTreeMap<String, u64> {
    let lossy = link.extensions.deleted.iter().filter(|(topic, gone)| gone.uncopied > 0 && link.spec.selects(topic));
    lossy.map(|(topic, gone)| (topic.clone(), gone.uncopied)).collect()
}
