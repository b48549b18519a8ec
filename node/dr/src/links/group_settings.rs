//! Reads single settings of a consumer group.

use serde_json::Value;

/// Number of queues over which brokers spread the retries of a group.
pub(crate) const RETRY_QUEUES: &str = "retryQueueNums";

/// False if brokers refuse the consumers of a group.
pub(crate) const MAY_CONSUME: &str = "consumeEnable";

/// True if a group is closed to consumers.
#[must_use]
pub(crate) fn is_closed(settings: &Value) -> bool {
    settings.get(MAY_CONSUME) == Some(&Value::Bool(false))
}

/// Number of queues that the group's retry topic needs.
#[must_use]
pub(crate) fn retry_queues(settings: &Value) -> u32 {
    let queues = settings.get(RETRY_QUEUES).and_then(Value::as_u64).and_then(|queues| u32::try_from(queues).ok());
    queues.unwrap_or(1).max(1)
}
