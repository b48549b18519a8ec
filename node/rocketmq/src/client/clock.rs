//! Clocks and disks of brokers (GET_BROKER_RUNTIME_INFO).
//!
//! A broker stamps messages with its own clock. Times of this machine must be converted before they are compared with
//! store times. Brokers do not return their time, only the time when the store was opened and the whole seconds since
//! then. They report both to administrators only.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::{Instant, timeout};

use super::Client;
use crate::error::Error;

/// Time after which a clock is read again. Brokers need up to seconds for a response.
const LIFETIME: Duration = Duration::from_secs(600);

/// The same for a disk. Brokers check theirs every ten seconds.
const DISK_LIFETIME: Duration = Duration::from_secs(5);

/// A broker rests for this multiple of the time that its answer took.
const REST_FACTOR: u32 = 50;

const ALIVE_WITHIN: Duration = Duration::from_secs(2);

/// Range of the time by which a broker's clock is ahead of this machine's, in ms. Negative if it is behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockDifference {
    pub at_least: i64,
    pub at_most: i64,
}

impl ClockDifference {
    /// Compares a broker's time, truncated to a second, with the times of this machine before the request and after the
    /// response. All are in ms since 1970.
    #[must_use]
    pub fn between(reported: i64, asked: i64, answered: i64) -> Self {
        // Times of this machine are truncated to a millisecond, so the later one may be up to one more.
        let at_least = reported.saturating_sub(answered.saturating_add(1));
        Self { at_least, at_most: reported.saturating_add(1_000).saturating_sub(asked) }
    }

    /// Part of the difference that is certain: zero if the clocks may agree.
    #[must_use]
    pub fn certain(self) -> i64 {
        if self.at_least > 0 { self.at_least } else { self.at_most.min(0) }
    }
}

/// Last measured differences, by broker.
#[derive(Default)]
pub(crate) struct BrokerClocks {
    brokers: Mutex<HashMap<String, Arc<tokio::sync::Mutex<Option<Measured>>>>>,
}

#[derive(Clone, Copy)]
struct Measured {
    at: Instant,
    difference: Option<ClockDifference>,
    disk_percent: Option<u32>,
    /// Time for which the broker is left alone, however new a figure is wanted.
    rest: Duration,
}

impl BrokerClocks {
    fn of(&self, broker: &str) -> Arc<tokio::sync::Mutex<Option<Measured>>> {
        let mut brokers = self.brokers.lock().unwrap_or_else(PoisonError::into_inner);
        match brokers.get(broker) {
            Some(known) => Arc::clone(known),
            None => Arc::clone(brokers.entry(broker.to_owned()).or_default()),
        }
    }
}

impl Client {
    /// Difference between the clocks of a broker's master and this machine, at most ten minutes old; `None` if the
    /// broker does not report its clock. Concurrent callers share a request.
    pub async fn clock_difference(&self, broker: &str) -> Result<Option<ClockDifference>, Error> {
        Ok(self.measure(broker, LIFETIME).await?.difference)
    }

    /// Used space on the disks of a broker's master in percent, at most five seconds old. `None` if it does not tell
    /// within `patience`, or still rests after a slow answer.
    pub async fn disk_percent(&self, broker: &str, patience: Duration) -> Option<u32> {
        let (client, broker) = (self.clone(), broker.to_owned());
        // Outlasts the caller, so that a slow broker is noted. At most one request is in flight.
        let limit = self.inner.settings.request_timeout.saturating_mul(2);
        let measuring =
            tokio::spawn(async move { timeout(limit, client.measure(&broker, DISK_LIFETIME)).await.ok()?.ok() });
        let measured = timeout(patience, measuring).await.ok()?.ok()??;
        measured.disk_percent.filter(|_| measured.at.elapsed() < DISK_LIFETIME)
    }

    async fn measure(&self, broker: &str, lifetime: Duration) -> Result<Measured, Error> {
        let known = self.inner.clocks.of(broker);
        let mut known = known.lock().await;
        let is_recent = |measured: &Measured| measured.at.elapsed() < lifetime.max(measured.rest);
        if let Some(measured) = known.filter(is_recent) {
            return Ok(measured);
        }
        let (asked, began) = (now(), Instant::now());
        let measured = match self.broker_runtime(broker).await {
            // The broker is alive, and only too slow for this request.
            Err(Error::Timeout { .. }) if timeout(ALIVE_WITHIN, self.answers(broker)).await == Ok(true) => {
                let difference = known.and_then(|known| known.difference);
                Measured { at: Instant::now(), difference, disk_percent: None, rest: LIFETIME }
            }
            runtime => {
                let runtime = runtime?.unwrap_or_default();
                let difference = runtime.clock_ms.map(|reported| ClockDifference::between(reported, asked, now()));
                Measured {
                    at: Instant::now(),
                    difference,
                    disk_percent: runtime.disk_percent,
                    rest: began.elapsed().saturating_mul(REST_FACTOR).min(LIFETIME),
                }
            }
        };
        Ok(*known.insert(measured))
    }

    /// Time by which a broker's clock is certainly ahead of this machine's, in ms. Negative if it is behind. Zero if
    /// the broker does not report its clock.
    pub async fn clock_ahead(&self, broker: &str) -> Result<i64, Error> {
        Ok(self.clock_difference(broker).await?.map_or(0, ClockDifference::certain))
    }
}

/// Time of this machine, in ms since 1970.
pub(super) fn now() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_certain_difference_counts() {
        for (reported, certain) in
            [(10_000, 0), (9_000, 0), (10_300, 100), (8_000, -1_000), (3_610_000, 3_599_800), (-3_590_000, -3_599_000)]
        {
            assert_eq!(ClockDifference::between(reported, 10_000, 10_199).certain(), certain, "{reported}");
        }
        let extreme = ClockDifference::between(i64::MAX, i64::MIN, i64::MIN);
        assert!(extreme.at_least > 0 && extreme.at_most >= extreme.at_least);
    }
}
