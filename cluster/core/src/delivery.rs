//! Delivery options of a stream: guarantee, errors, retries, batching and throttling.

use serde::{Deserialize, Serialize};

use crate::ids::Timestamp;
use crate::topic::Endpoint;

/// Delivery guarantee of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Guarantee {
    /// Once and in queue order, whatever fails: after an interruption the target queue is read to find out which
    /// messages it holds.
    #[default]
    EffectivelyOnce,
    /// At least once, because a gRPC port offers no way to read the target queue. Order is kept within a message group.
    AtLeastOnce,
}

/// Reaction to a message that cannot be copied because of the message itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ErrorsTolerance {
    /// The partition stops until an operator decides. Other partitions continue.
    #[default]
    None,
    /// The message goes to the dead-letter topic, or is parked if there is none. The partition continues.
    All,
}

/// Backoff between attempts to send a message that the target refuses. Names and times are those of EventBridge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum RetryStrategy {
    /// 3 retries, 10 to 20 s apart.
    #[serde(alias = "backoff-retry")]
    BackoffRetry,
    /// 176 retries within a day: after 1 s, then doubling up to 512 s.
    #[serde(alias = "exponential-decay-retry")]
    ExponentialDecayRetry,
}

/// Retries of a message that the target refuses. They end at whichever limit is reached first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RetryPolicy {
    /// Backoff between attempts.
    pub strategy: RetryStrategy,
    /// Maximum number of retries; default: as the strategy says.
    #[serde(default)]
    pub maximum_attempts: Option<u32>,
    /// Maximum time from the first attempt to the last retry, in seconds; default: as the strategy says.
    #[serde(default)]
    pub maximum_age_seconds: Option<u32>,
}

/// Collects messages until there are enough or the oldest has waited long enough.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct BatchWindow {
    /// Number of messages to send at once. A batch that reaches its size limit earlier is sent immediately.
    pub messages: u32,
    /// Maximum wait, in seconds.
    pub seconds: u32,
}

/// Rate limits of a stream, over all partitions and nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct Throttle {
    /// Messages per second.
    pub messages_per_second: Option<u32>,
    /// Bytes of encoded messages per second.
    pub bytes_per_second: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Delivery {
    /// The guarantee that the operator accepted.
    pub guarantee: Guarantee,
    pub errors_tolerance: ErrorsTolerance,
    /// Retries of messages that the target refuses; none by default.
    pub retry: Option<RetryPolicy>,
    /// Topic for the originals of messages that cannot be copied.
    pub dead_letters: Option<Endpoint>,
    /// Batching; by default, messages are sent as soon as possible.
    pub batch_window: Option<BatchWindow>,
    pub throttle: Throttle,
    /// Number of partitions that may write concurrently; all by default.
    pub maximum_tasks: Option<u32>,
}

/// Number of records that a partition may park. It stops at the next one.
pub const MAXIMUM_PARKED: usize = 64;

/// Number of parked records in the whole cluster. Keeps the snapshot of the state at a readable size.
pub const MAXIMUM_PARKED_IN_CLUSTER: usize = 50_000;

/// Maximum length of the reason stored with a parked record, in characters.
pub const MAXIMUM_PARKED_REASON: usize = 256;

/// A record that was skipped because it could not be copied. It stays at the source until retention removes it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ParkedRecord {
    /// Source offset.
    pub offset: i64,
    /// Reason why it could not be copied.
    pub reason: String,
    /// Time at which it was parked.
    pub at: Timestamp,
}

/// Acknowledgement by the target that allows a checkpoint to advance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Durability {
    /// Only SEND_OK. After FLUSH_DISK_TIMEOUT, FLUSH_SLAVE_TIMEOUT or SLAVE_NOT_AVAILABLE, the checkpoint waits for a
    /// later SEND_OK of the same broker that covers the messages.
    #[default]
    Confirmed,
    /// Any acknowledgement that the master has stored the messages.
    Stored,
}
