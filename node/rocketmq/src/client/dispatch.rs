//! Dispatch progress of a broker: how much of its commit log is visible to consumers (GET_BROKER_RUNTIME_INFO).
//!
//! A message becomes visible when the broker dispatches it to its queue, in the order of the log. With SYNC_FLUSH,
//! brokers of 5.3 dispatch only flushed data (`CommitLog.getConfirmOffset`) and `dispatchBehindBytes` counts from
//! there, so unflushed bytes are added here. With `allAckInSyncStateSet` they dispatch only data that the slaves have;
//! no number shows that. With `storeType=defaultRocksDB` a dispatched message is only handed over to RocksDB, which
//! makes it visible later (`RocksDBConsumeQueueStore.putMessagePositionInfoWrapper`); no number shows that either.
//!
//! Brokers build this table one request at a time, in a few to some hundred milliseconds. Concurrent callers of the
//! same broker share a response. Otherwise a node that takes over many partitions would wait once for each.

use std::time::Duration;

use serde_json::Value;

use super::Client;
use crate::error::Error;

/// Timeout of the table. A starved broker needs half a minute, and a retry would only take another of its threads.
const SLOW_TABLE: Duration = Duration::from_secs(60);

const SYNC_FLUSH: &str = "SYNC_FLUSH";

/// Positions in a broker's commit log, in bytes. Comparable only within the same broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Dispatched {
    /// End of the stored data.
    pub stored: i64,
    /// Everything before this position is visible to consumers.
    pub shown: i64,
    /// True if `shown` is exact. Otherwise it may be ahead by the data that the broker dispatched while it built the
    /// table. A second response with the same result is then reliable.
    pub exact: bool,
    /// True if everything before `shown` becomes visible only some time later.
    pub deferred: bool,
}

/// Numbers of the runtime table. A broker reads them one after the other: the end of its log, the dispatch lag, the
/// unflushed bytes (`AdminBrokerProcessor.prepareRuntimeInfo` of 4.9.4, 4.9.7, 5.2.0, 5.3.3 and 5.5.0). So the first
/// two combined are never ahead. If only flushed data is visible, the third may miss what was flushed after the second
/// was read.
struct Table {
    stored: i64,
    behind: i64,
    unflushed: i64,
}

impl Client {
    /// Dispatch progress of a broker's master; `None` if the broker refuses the request.
    pub async fn dispatched(&self, broker: &str) -> Result<Option<Dispatched>, Error> {
        self.inner.dispatch_requests.of(broker).get(|| self.fetch_dispatch(broker)).await
    }

    async fn fetch_dispatch(&self, broker: &str) -> Result<Option<Dispatched>, Error> {
        // A silent broker fails the second request within the usual timeout.
        let (runtime, limits) = tokio::try_join!(self.runtime_table(broker, SLOW_TABLE), self.broker_limits(broker))?;
        let Some(table) = runtime.as_ref().and_then(Table::read) else { return Ok(None) };
        let shows_flushed_only = limits.as_ref().is_none_or(|limits| limits.flush.as_deref() == Some(SYNC_FLUSH));
        let deferred = limits.is_some_and(|limits| limits.rocksdb_queues);
        let unflushed = if shows_flushed_only { table.unflushed } else { 0 };
        let shown = table.stored.saturating_sub(table.behind).saturating_sub(unflushed);
        Ok(Some(Dispatched { stored: table.stored, shown, exact: !shows_flushed_only, deferred }))
    }
}

impl Table {
    fn read(body: &Value) -> Option<Self> {
        let table = body.get("table")?;
        let number = |name: &str| match table.get(name) {
            Some(Value::String(text)) => text.parse().ok(),
            Some(Value::Number(number)) => number.as_i64(),
            _ => None,
        };
        let unflushed = table.get("remainHowManyDataToFlush").and_then(Value::as_str).and_then(bytes_of);
        Some(Self {
            // Without this number, a lag of zero is still usable.
            stored: number("commitLogMaxOffset").unwrap_or(0),
            behind: number("dispatchBehindBytes")?.max(0),
            unflushed: unflushed.unwrap_or(0),
        })
    }
}

/// Parses `17 B` or `1.2 MiB` as written by `MixAll.humanReadableByteCount`, in some locales with a comma. Rounds up.
fn bytes_of(text: &str) -> Option<i64> {
    let (number, unit) = text.trim().split_once(' ')?;
    let factor = match unit.as_bytes().first()? {
        b'B' => return number.parse().ok(),
        b'K' => 1_i64 << 10,
        b'M' => 1 << 20,
        b'G' => 1 << 30,
        _ => 1 << 40,
    };
    let (whole, tenths) = number.split_once(['.', ','])?;
    let tenths = whole.parse::<i64>().ok()?.checked_mul(10)?.checked_add(tenths.parse().ok()?)?;
    // One tenth more than written covers the rounding.
    tenths.checked_add(1)?.checked_mul(factor)?.checked_div(10)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_table_is_read_as_brokers_write_it() {
        let body = json!({ "table": { "commitLogMaxOffset": "5000", "dispatchBehindBytes": "120",
            "remainHowManyDataToFlush": "1.5 KiB" } });
        let table = Table::read(&body).unwrap();
        assert_eq!((table.stored, table.behind, table.unflushed), (5_000, 120, 1_638));
        let table = Table::read(&json!({ "table": { "dispatchBehindBytes": -3 } })).unwrap();
        assert_eq!((table.stored, table.behind, table.unflushed), (0, 0, 0));
        assert!(Table::read(&json!({ "table": {} })).is_none());
    }

    #[test]
    fn sizes_for_people_are_rounded_up() {
        let sizes =
            [("0 B", 0), ("1023 B", 1_023), ("1.0 KiB", 1_126), ("2,0 MiB", 2_202_009), ("1.0 GiB", 1_181_116_006)];
        for (text, bytes) in sizes {
            assert_eq!(bytes_of(text), Some(bytes), "{text}");
        }
        for text in ["", "B", "1.0", "x KiB", "1.x KiB", "12 KiB"] {
            assert_eq!(bytes_of(text), None, "{text}");
        }
    }
}
