//! Offsets that a consumer keeps itself, and their translation to the other instance of a link.

use causeway_core::name::Name;
use serde::{Deserialize, Serialize};

/// Maximum number of offsets in a request.
pub const MAXIMUM_OFFSETS: usize = 1_024;

/// The body of `POST /v1/links/NAME:translate-offsets`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TranslateOffsets {
    /// The instance that the consumer has read.
    pub from: Name,
    /// Its offsets there, at most 1,024.
    pub offsets: Vec<QueueOffset>,
}

/// A position in a queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct QueueOffset {
    /// Its name at the brokers.
    pub topic: String,
    /// In a request, also the name under which nodes serve it, such as `hohhot.broker-a`.
    pub broker: String,
    /// Id of the queue.
    pub queue: u32,
    /// The next offset to consume.
    pub offset: i64,
}

/// The answer of `POST /v1/links/NAME:translate-offsets`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TranslatedOffsets {
    /// The other instance.
    pub to: Name,
    /// In the order of the request.
    pub items: Vec<TranslatedOffset>,
}

/// The translation of one offset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TranslatedOffset {
    /// As in the request.
    pub from: QueueOffset,
    /// The position from which no unconsumed message is skipped; none if it is not known.
    pub to: Option<QueueOffset>,
    /// Reason why it is not known, or a warning: many messages may be repeated, or the offset could not be checked.
    pub why: Option<String>,
}
