//! Brokers: their list, configuration, version, dispatch lag and clock (GET_BROKER_CLUSTER_INFO, GET_BROKER_CONFIG,
//! GET_BROKER_RUNTIME_INFO).
//!
//! If the last two are refused or not supported, the result is `None` and never a guess.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use serde_json::Value;

use super::{Client, Peer, body_json};
use crate::error::{Class, Error, cap};
use crate::release::{Capability, Release};
use crate::route::BrokerInfo;
use crate::sessions::Purpose;
use crate::wire::code::{request, response};
use crate::wire::frame::{Fields, Frame};

/// Name of the broker setting that turns timers on.
pub const TIMERS: &str = "timerWheelEnable";

/// Value of `storeType` for queues in RocksDB.
const ROCKSDB: &str = "defaultRocksDB";

/// Some settings of a broker, by name. Never all of them, because they can include passwords.
pub type BrokerSettings = BTreeMap<&'static str, String>;

/// Configuration of a broker. `None` for values that the broker does not return.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BrokerLimits {
    /// Maximum size of a body, and of the encoded messages of a batch, in bytes (`maxMessageSize`).
    pub maximum_message_bytes: Option<u64>,
    /// Maximum number of messages per pull from memory.
    pub pull_messages_in_memory: Option<u64>,
    /// Maximum number of bytes per pull from memory.
    pub pull_bytes_in_memory: Option<u64>,
    /// Maximum number of messages per pull from disk.
    pub pull_messages_on_disk: Option<u64>,
    /// Maximum number of bytes per pull from disk.
    pub pull_bytes_on_disk: Option<u64>,
    /// `ASYNC_FLUSH` or `SYNC_FLUSH`.
    pub flush: Option<String>,
    /// `ASYNC_MASTER`, `SYNC_MASTER` or `SLAVE`.
    pub role: Option<String>,
    /// Delay of each delay level, from level 1 on (`messageDelayLevel`).
    pub delay_levels: Option<Vec<Duration>>,
    /// True if messages can be delayed until any time (`timerWheelEnable`), from RocketMQ 5 on.
    pub timers: Option<bool>,
    /// True if RocksDB holds the queues that consumers read (`storeType`, `combineCQPreferCQType`).
    pub rocksdb_queues: bool,
    /// True if messages can be found by their keys (`messageIndexEnable`).
    pub index: Option<bool>,
    /// True if the notes of [`crate::wire::pop`] are in a store that only the broker can read
    /// (`popConsumerKVServiceEnable`).
    pub hides_pops: Option<bool>,
    /// True if that store is open, so that it can hold notes from an earlier time (`popConsumerKVServiceInit`).
    pub has_pop_store: bool,
    /// True if all consumers pop whose queues the broker assigns (`defaultMessageRequestMode`).
    pub pops_by_default: bool,
    /// True if the broker fills light queues (`enableLmq` and `enableMultiDispatch`), from RocketMQ 4.9.3 on.
    pub light_queues: Option<bool>,
    /// True if topics may have `message.type=MIXED`.
    pub mixed_topics: Option<bool>,
}

impl BrokerLimits {
    fn from_properties(text: &str) -> Self {
        let mut limits = Self::default();
        for (name, value) in properties(text) {
            let number = || value.parse().ok();
            match name {
                "maxMessageSize" => limits.maximum_message_bytes = number(),
                "maxTransferCountOnMessageInMemory" => limits.pull_messages_in_memory = number(),
                "maxTransferBytesOnMessageInMemory" => limits.pull_bytes_in_memory = number(),
                "maxTransferCountOnMessageInDisk" => limits.pull_messages_on_disk = number(),
                "maxTransferBytesOnMessageInDisk" => limits.pull_bytes_on_disk = number(),
                "flushDiskType" => limits.flush = Some(value.to_owned()),
                "brokerRole" => limits.role = Some(value.to_owned()),
                "messageDelayLevel" => limits.delay_levels = value.split_whitespace().map(delay_level).collect(),
                "enableMixedMessageType" => limits.mixed_topics = value.parse().ok(),
                TIMERS => limits.timers = value.parse().ok(),
                "storeType" | "combineCQPreferCQType" => limits.rocksdb_queues |= value.eq_ignore_ascii_case(ROCKSDB),
                "messageIndexEnable" => limits.index = value.parse().ok(),
                "popConsumerKVServiceEnable" => limits.hides_pops = value.parse().ok(),
                "popConsumerKVServiceInit" => limits.has_pop_store = value == "true",
                "defaultMessageRequestMode" => limits.pops_by_default = value == "POP",
                "enableLmq" | "enableMultiDispatch" => {
                    let is_on = value == "true";
                    limits.light_queues = Some(is_on && limits.light_queues.unwrap_or(true));
                }
                _ => {}
            }
        }
        limits
    }
}

/// Names and values in the configuration of a broker. Apache's brokers separate them by `=`, those of rocketmq-rust by
/// `:`.
fn properties(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.lines().filter_map(|line| line.split_once(['=', ':'])).map(|(name, value)| (name.trim(), value.trim()))
}

/// True if the configuration of a broker switches a setting on.
pub(super) fn is_set(text: &str, name: &str) -> bool {
    properties(text).any(|property| property == (name, "true"))
}

/// Value of a name in the configuration of a broker; `None` if it is missing or empty.
pub(super) fn value_of(text: &str, name: &str) -> Option<String> {
    let (_, value) = properties(text).find(|(known, _)| *known == name)?;
    Some(value.to_owned()).filter(|value| !value.is_empty())
}

/// Parses `10s`, `5m`, `2h` or `1d`.
fn delay_level(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let seconds = match unit {
        "s" => 1,
        "m" => 60,
        "h" => 3_600,
        "d" => 86_400,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(seconds).map(Duration::from_secs)
}

/// Runtime information of a broker. `None` for values that the broker does not return.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BrokerRuntime {
    /// Version in the broker's form, `V5_3_3` (`brokerVersionDesc`).
    pub version: Option<String>,
    /// Bytes that are stored but not yet visible to consumers.
    pub dispatch_behind_bytes: Option<u64>,
    /// Broker clock when it responded, in ms since 1970; up to 999 ms too low. Brokers do not return their time, only
    /// the time when the store was opened and the whole seconds since then, both by the same clock.
    pub clock_ms: Option<i64>,
    /// Used space on the disk of the commit log or that of the queues, whichever is fuller, in percent.
    pub disk_percent: Option<u32>,
}

impl BrokerRuntime {
    fn from_json(body: &Value) -> Self {
        let entry = |name: &str| body.get("table").and_then(|table| table.get(name));
        let number = |name: &str| match entry(name) {
            Some(Value::String(text)) => text.parse().ok(),
            Some(Value::Number(number)) => number.as_i64(),
            _ => None,
        };
        let text = |name: &str| entry(name).and_then(Value::as_str);
        let up_ms = text("runtime").and_then(whole_seconds).and_then(|seconds| seconds.checked_mul(1_000));
        Self {
            disk_percent: ["commitLogDiskRatio", "consumeQueueDiskRatio"]
                .into_iter()
                .filter_map(|name| percent(text(name)?))
                .max(),
            version: text("brokerVersionDesc").map(str::to_owned),
            dispatch_behind_bytes: number("dispatchBehindBytes").map(|bytes| u64::try_from(bytes).unwrap_or(0)),
            clock_ms: number("bootTimestamp").zip(up_ms).and_then(|(boot, up)| boot.checked_add(up)),
        }
    }
}

/// Parses a ratio such as `0.96`. Brokers write -1 if they do not know it.
fn percent(ratio: &str) -> Option<u32> {
    format!("{:.0}", ratio.parse::<f64>().ok()? * 100.0).parse().ok()
}

/// Parses `[ 1 days, 2 hours, 3 minutes, 4 seconds ]`. From a thousand days on Java groups the digits by the broker's
/// locale. Digits of other scripts are not read.
fn whole_seconds(text: &str) -> Option<i64> {
    let mut rest = text;
    let mut total = 0_i64;
    for (word, factor) in [("days", 86_400), ("hours", 3_600), ("minutes", 60), ("seconds", 1)] {
        let (number, behind) = rest.split_once(word)?;
        if number.chars().any(char::is_alphabetic) {
            return None;
        }
        let digits: String = number.chars().filter(char::is_ascii_digit).collect();
        let part = digits.parse::<i64>().ok()?.checked_mul(factor)?;
        total = total.checked_add(part)?;
        rest = behind;
    }
    Some(total)
}

impl Client {
    /// All brokers of the cluster, sorted by name.
    pub async fn brokers(&self) -> Result<Vec<BrokerInfo>, Error> {
        self.administration().listed_brokers().await
    }

    /// Brokers listed by the name servers of this client.
    pub(crate) async fn listed_brokers(&self) -> Result<Vec<BrokerInfo>, Error> {
        let Some(hosted) = self.hosted() else { return self.brokers_of_name_servers().await };
        let brokers = Box::pin(self.hosted_brokers(hosted)).await?;
        self.update_brokers(&brokers);
        Ok(brokers)
    }

    pub(super) async fn brokers_of_name_servers(&self) -> Result<Vec<BrokerInfo>, Error> {
        let mut brokers = self.registered_brokers().await?;
        if let Some(cluster) = self.cluster() {
            brokers.retain(|info| info.cluster == cluster);
        }
        self.update_brokers(&brokers);
        Ok(brokers)
    }

    /// Runtime information of a broker's master; `None` if the broker refuses the request or fails at it. It is costly:
    /// brokers of 5.x walk their timer wheel for it.
    pub async fn broker_runtime(&self, broker: &str) -> Result<Option<BrokerRuntime>, Error> {
        Ok(self
            .runtime_table(broker, self.inner.settings.request_timeout)
            .await?
            .as_ref()
            .map(BrokerRuntime::from_json))
    }

    /// Time at which a broker was started, by its own clock. `None` if it does not tell.
    pub async fn started_at(&self, broker: &str) -> Result<Option<i64>, Error> {
        let body = self.runtime_table(broker, self.inner.settings.request_timeout).await?;
        Ok(body.and_then(|body| body.get("table")?.get("bootTimestamp")?.as_str()?.parse().ok()))
    }

    pub(super) async fn runtime_table(&self, broker: &str, timeout: Duration) -> Result<Option<Value>, Error> {
        let client = self.administration();
        let master = client.master_named(broker).await?;
        let peer = Peer { address: &master, broker: Some(broker), purpose: Purpose::Ask };
        let asked = Frame::request(request::GET_BROKER_RUNTIME_INFO, Fields::new(), Bytes::new());
        let (answer, _) = client
            .ask_over(peer, asked, timeout)
            .await
            .inspect_err(|_| client.inner.directory.mark_master_stale(broker))?;
        if answer.code == response::SUCCESS {
            return body_json(&master, &answer).map(Some);
        }
        let refused = Error::refused(&master, answer.code, answer.remark.as_deref());
        // Brokers of 5.1.4 with an IPv6 address always throw an exception.
        if refused.class() == Some(Class::Other) { Ok(None) } else { if_supported(Err(refused)) }
    }

    /// These settings of a broker's master, as far as it has them; `None` if the broker refuses the request.
    pub async fn broker_settings(&self, broker: &str, names: &[&'static str]) -> Result<Option<BrokerSettings>, Error> {
        let asked = self.ask_master_named(broker, request::GET_BROKER_CONFIG, Fields::new()).await;
        let Some((_, answer)) = if_supported(asked)? else { return Ok(None) };
        let text = String::from_utf8_lossy(&answer.body);
        let names = names.iter().filter(|name| **name != TIMERS || knows_timers(answer.version));
        Ok(Some(names.filter_map(|name| Some((*name, cap(&value_of(&text, name)?)))).collect()))
    }

    /// Configuration of a broker's master; `None` if the broker refuses the request.
    /// Concurrent callers share a response.
    pub async fn broker_limits(&self, broker: &str) -> Result<Option<BrokerLimits>, Error> {
        self.inner.limit_requests.of(broker).get(|| self.fetch_limits(broker)).await
    }

    async fn fetch_limits(&self, broker: &str) -> Result<Option<BrokerLimits>, Error> {
        let asked = self.ask_master_named(broker, request::GET_BROKER_CONFIG, Fields::new()).await;
        let Some((_, answer)) = if_supported(asked)? else { return Ok(None) };
        let limits = BrokerLimits::from_properties(&String::from_utf8_lossy(&answer.body));
        let has_timers = knows_timers(answer.version);
        Ok(Some(BrokerLimits { timers: limits.timers.map(|is_on| is_on && has_timers), ..limits }))
    }
}

/// Brokers return every line of their file, also [`TIMERS`] in a release that does not know it.
fn knows_timers(version: i32) -> bool {
    Release::from_ordinal(version).is_none_or(|release| release.has(Capability::Timers))
}

/// Maps refusals for lack of permission or support to `None`.
pub(super) fn if_supported<T>(asked: Result<T, Error>) -> Result<Option<T>, Error> {
    match asked {
        Ok(answer) => Ok(Some(answer)),
        Err(error) => match error.class() {
            Some(Class::NoPermission | Class::NotSupported) => Ok(None),
            _ => Err(error),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_read_from_properties() {
        let text = "brokerName=a\nmaxMessageSize=4194304\nflushDiskType = ASYNC_FLUSH\nno sign\n\
                    maxTransferCountOnMessageInMemory=32\nbrokerRole=ASYNC_MASTER\nmaxTransferBytesOnMessageInDisk=x\n\
                    messageDelayLevel=1s 5m 2h\ntimerWheelEnable=true";
        let limits = BrokerLimits::from_properties(text);
        assert_eq!(limits.maximum_message_bytes, Some(4_194_304));
        assert_eq!(limits.pull_messages_in_memory, Some(32));
        assert_eq!((limits.flush.as_deref(), limits.role.as_deref()), (Some("ASYNC_FLUSH"), Some("ASYNC_MASTER")));
        assert_eq!(limits.pull_bytes_on_disk, None);
        assert_eq!(limits.delay_levels, Some([1, 300, 7_200].map(Duration::from_secs).to_vec()));
        assert_eq!((limits.timers, limits.index, limits.light_queues), (Some(true), None, None));
        let light = |text| BrokerLimits::from_properties(text).light_queues;
        assert_eq!(light("enableLmq=true\nenableMultiDispatch=true"), Some(true));
        assert_eq!(light("enableMultiDispatch=false\nenableLmq=true"), Some(false));
        assert_eq!(BrokerLimits::from_properties("messageDelayLevel=1s 5x").delay_levels, None);
        assert!(!BrokerLimits::from_properties("storeType=default").rocksdb_queues);
        assert!(BrokerLimits::from_properties("storeType=defaultRocksDB\nx=y").rocksdb_queues);
    }

    #[test]
    fn a_name_ends_at_the_first_separator_of_either_kind() {
        let found = Vec::from_iter(properties("namesrvAddr=a:9876\r\nlabels:zone=1\nnothing"));
        assert_eq!(found, [("namesrvAddr", "a:9876"), ("labels", "zone=1")]);
    }

    #[test]
    fn runtime_info_has_version_dispatch_lag_and_clock() {
        let runtime = |table| BrokerRuntime::from_json(&serde_json::json!({ "table": table }));
        let whole = runtime(serde_json::json!({
            "brokerVersionDesc": "V5_3_3", "dispatchBehindBytes": "-1", "bootTimestamp": "1700000000123",
            "runtime": "[ 0 days, 1 hours, 1 minutes, 5 seconds ]"
        }));
        assert_eq!((whole.version.as_deref(), whole.dispatch_behind_bytes), (Some("V5_3_3"), Some(0)));
        assert_eq!(whole.clock_ms, Some(1_700_003_665_123));
        assert_eq!(
            runtime(serde_json::json!({ "runtime": "[ 0 days, 0 hours, 0 minutes, 1 seconds ]" })).clock_ms,
            None
        );
        assert_eq!(runtime(serde_json::json!({ "bootTimestamp": "1", "runtime": "a while" })).clock_ms, None);
        assert_eq!(BrokerRuntime::from_json(&Value::Null), BrokerRuntime::default());
    }

    #[test]
    fn a_running_time_is_read_in_any_grouping_and_never_guessed() {
        for grouped in ["1,234", "1.234", "1\u{a0}234", "1\u{202f}234", "1234"] {
            let text = format!("[ {grouped} days, 0 hours, 0 minutes, 1 seconds ]");
            assert_eq!(whole_seconds(&text), Some(1_234 * 86_400 + 1), "{text}");
        }
        for bad in [
            "",
            "[ 1 hours, 1 minutes, 1 seconds ]",
            "[ x days, 1 hours, 1 minutes, 1 seconds ]",
            "[ 1 days, \u{661} hours, 1 minutes, 1 seconds ]",
            "[ 99999999999999999 days, 0 hours, 0 minutes, 0 seconds ]",
        ] {
            assert_eq!(whole_seconds(bad), None, "{bad}");
        }
    }

    #[test]
    fn a_refusal_for_permission_or_support_is_none() {
        for code in [3, 16] {
            assert!(if_supported::<()>(Err(Error::refused("b:1", code, None))).unwrap().is_none());
        }
        assert!(if_supported::<()>(Err(Error::refused("b:1", 1, None))).is_err());
    }
}
