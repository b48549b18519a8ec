//! Limits of a broker for reads of cold data, which has left its memory (GET_BROKER_CONFIG,
//! GET_COLD_DATA_FLOW_CTR_INFO).
//!
//! From 5.1.2 on, brokers can limit such reads per consumer group and in total, in periods of five seconds. System
//! groups are exempt and not counted. The pulls of this client name a system group, so the caller must respect the
//! limit itself. Both requests need admin rights; without them the limit is unknown and none applies.

use serde_json::Value;

use super::broker::{if_supported, is_set, value_of};
use super::{Client, body_json};
use crate::error::Error;
use crate::wire::code::request;
use crate::wire::frame::Fields;

/// Minimum allowance per period, in bytes. Brokers likewise let some messages of each queue pass after a few seconds,
/// so that no reader stops forever.
const MIN_BYTES: u64 = 64 * 1024;

/// ColdReadQuota of a broker per period of five seconds, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ColdReadLimit {
    /// For the consumer group of this client: its own limit if an admin has set one, otherwise the default per group.
    pub group: u64,
    /// For all groups together.
    pub all: u64,
    /// Bytes that counted groups had read in the current period when the broker responded.
    pub read: u64,
}

impl ColdReadLimit {
    /// Bytes left for this client besides all other groups.
    #[must_use]
    pub fn allowed(&self) -> u64 {
        self.group.min(self.all.saturating_sub(self.read)).max(MIN_BYTES)
    }

    /// `None` if the broker has no limit.
    fn from_properties(text: &str) -> Option<Self> {
        let number = |name: &str| value_of(text, name).and_then(|value| value.parse().ok()).unwrap_or(u64::MAX);
        let is_on = is_set(text, "coldDataFlowControlEnable");
        is_on.then(|| Self { group: number("cgColdReadThreshold"), all: number("globalColdReadThreshold"), read: 0 })
    }

    /// Adds the limits and counters per group.
    fn with_groups(self, info: &Value, group: &str) -> Self {
        // A negative limit allows nothing.
        let bytes =
            |value: Option<&Value>| value.and_then(Value::as_i64).map(|bytes| u64::try_from(bytes).unwrap_or(0));
        let of_group = bytes(info.get("configTable").and_then(|groups| groups.get(group)));
        Self { group: of_group.unwrap_or(self.group), read: bytes(info.get("globalAcc")).unwrap_or(0), ..self }
    }
}

impl Client {
    /// Limit of a broker's master for the consumer group of this client; `None` if there is none or the broker refuses
    /// the request.
    pub async fn cold_read_limit(&self, broker: &str) -> Result<Option<ColdReadLimit>, Error> {
        let asked = self.ask_master_named(broker, request::GET_BROKER_CONFIG, Fields::new()).await;
        let Some((_, answer)) = if_supported(asked)? else { return Ok(None) };
        let Some(limit) = ColdReadLimit::from_properties(&String::from_utf8_lossy(&answer.body)) else {
            return Ok(None);
        };
        let asked = self.ask_master_named(broker, request::GET_COLD_DATA_FLOW_CTR_INFO, Fields::new()).await;
        let Some((master, answer)) = if_supported(asked)? else { return Ok(Some(limit)) };
        Ok(Some(limit.with_groups(&body_json(&master, &answer)?, &self.inner.settings.consumer_group)))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const ON: &str = "coldDataFlowControlEnable=true\ncgColdReadThreshold=3145728\nglobalColdReadThreshold=104857600";

    #[test]
    fn only_a_broker_that_controls_cold_reads_limits_them() {
        let limit = ColdReadLimit::from_properties(ON);
        assert_eq!(limit, Some(ColdReadLimit { group: 3 << 20, all: 100 << 20, read: 0 }));
        assert_eq!(ColdReadLimit::from_properties(&ON.replace("true", "false")), None);
        assert_eq!(ColdReadLimit::from_properties("cgColdReadThreshold=3145728"), None);
    }

    #[test]
    fn what_was_set_for_the_group_counts_and_what_others_have_read_is_taken_off() {
        let general = ColdReadLimit::from_properties(ON).unwrap();
        let limit = |groups, read| general.with_groups(&json!({ "configTable": groups, "globalAcc": read }), "own");
        assert_eq!(limit(json!({ "other": 5 }), 7).allowed(), 3 << 20);
        assert_eq!(limit(json!({ "own": 9 << 20, "other": 5 }), 7).allowed(), 9 << 20);
        assert_eq!(limit(json!({ "own": 200 << 20 }), 60 << 20).allowed(), 40 << 20);
        for nothing in [limit(json!({ "own": 0 }), 0), limit(json!({ "own": -1 }), 0), limit(json!({}), 101 << 20)] {
            assert_eq!(nothing.allowed(), MIN_BYTES, "nobody stands still for good");
        }
    }
}
