//! Messages of an instance: the search for one, and what became of it.

use std::collections::BTreeMap;

use causeway_core::audit::Change;
use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use serde::{Deserialize, Serialize};

use crate::rule::MessageView;

/// Query of `GET /v1/instances/NAME/messages`. Without key, id and time it asks for the newest messages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct MessageQuery {
    /// Only this topic; all topics that the user may read when left out.
    pub topic: Option<String>,
    /// One of the keys that the producer has set.
    pub key: Option<String>,
    /// The id that producers and consumers see (`UNIQ_KEY`).
    pub id: Option<String>,
    /// Only messages that were stored from this time on.
    pub since: Option<Timestamp>,
    /// Only messages that were stored before this time.
    pub until: Option<Timestamp>,
    /// At most so many messages, 1 to 100; 20 when left out.
    pub limit: Option<u8>,
}

/// The result of a search.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MessageList {
    /// In the order in which they were stored, each with the beginning of its body.
    pub items: Vec<StoredMessage>,
    /// True if there may be more.
    pub has_more: bool,
    /// Topics that could not be searched whole, with the reason.
    pub unsearched: BTreeMap<String, String>,
}

/// Where a message is stored. The query of `GET /v1/instances/NAME/message`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MessagePlace {
    /// Its topic.
    pub topic: String,
    /// Its broker.
    pub broker: String,
    /// Number of its queue.
    pub queue: u32,
    /// Its offset there.
    pub offset: i64,
}

/// A message at an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StoredMessage {
    /// Its instance.
    pub instance: Name,
    /// Its place there.
    pub place: MessagePlace,
    /// Time at which its producer sent it.
    pub born_at: Timestamp,
    /// Time at which the broker stored it.
    pub stored_at: Timestamp,
    /// Its properties and body.
    pub message: MessageView,
}

/// A message, and the same message at the other end of each stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MessageTrace {
    /// The message, with up to 256 KiB of its body.
    pub found: StoredMessage,
    /// Its original if it is a copy, and its copy by each stream that reads its topic.
    pub counterparts: Vec<Counterpart>,
    /// Its own instance first, then each instance that links connect with its topic.
    #[serde(default)]
    pub instances: Vec<MessageAtInstance>,
}

/// A message at one instance, and the consumer groups there.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MessageAtInstance {
    /// The instance.
    pub instance: Name,
    /// False for a standby of the topic. Null without a one-way link that the user may see.
    pub is_primary: Option<bool>,
    /// `original` or `copied` if the message was read there.
    pub state: CounterpartState,
    /// The reason, if it was not found there, or if its groups are unknown.
    pub why: Option<String>,
    /// Its place there.
    pub place: Option<MessagePlace>,
    /// Groups with offsets in the topic at its broker; null if unknown. For a user with a scope, only those that the
    /// user's links select.
    pub groups: Option<Vec<MessageConsumer>>,
}

/// Position of a consumer group relative to a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MessageConsumer {
    /// The group.
    pub group: String,
    /// Meaning of its offset.
    pub state: Consumption,
    /// Its committed offset in the message's queue: the next one to consume.
    pub offset: Option<i64>,
}

/// State of a message by a group's committed offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Consumption {
    /// The group has committed a later offset. It may also have filtered the message out, or be retrying it.
    Consumed,
    /// A link has written a later offset, because the group is past the message at another instance.
    Synced,
    /// The offset is later, but the group may pop messages. Then the message need not be acknowledged.
    Delivered,
    /// The group has not committed a later offset.
    Pending,
    /// The group has no offset in this queue.
    Unknown,
}

/// A message at the other end of a stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Counterpart {
    /// The stream.
    pub stream: Name,
    /// What is at its other end.
    pub state: CounterpartState,
    /// The reason, if the message was not found there.
    pub why: Option<String>,
    /// The message there.
    pub found: Option<StoredMessage>,
    /// What differs: `before` is of the original, `after` of the copy. Bodies are compared whole.
    pub differences: Vec<Change>,
}

/// What is at the other end of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum CounterpartState {
    /// The original of this copy.
    Original,
    /// A copy of this message.
    Copied,
    /// The stream has not come to it yet.
    Waiting,
    /// The stream does not copy it.
    LeftOut,
    /// It is not there.
    Missing,
    /// The other end cannot be asked.
    Unknown,
}
