//! Gives live messages priority over history, and respects the brokers' limits for cold reads.
//!
//! *History* is what a source stored longer ago than [`HistorySettings::after`]. Partitions that read newer messages
//! are *live*, and are never delayed by any of this. Partitions that read history are throttled in two ways: while
//! others of their node are live, they copy only for a share of the time; and they comply with the limit of the
//! source's broker.
//!
//! Parts: [`HistoryReads`] coordinates the partitions of a node, [`ColdReadQuota`] tracks the limit of one broker, and
//! [`ThrottledSource`] pauses before reads.

pub(crate) mod quota;
pub(crate) mod throttled_source;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use causeway_core::name::Name;
use tokio::time::Instant;

pub use crate::read::cold_reads::quota::ColdReadQuota;
pub use crate::read::cold_reads::throttled_source::ThrottledSource;

use crate::clock;

/// Time for which a node counts as live after reading a live message. Live partitions read continuously, and each
/// response extends it.
const LIVE: Duration = Duration::from_secs(1);

/// Minimum time between two pauses. Timers have a resolution of milliseconds, and a read may take less.
const SLICE: Duration = Duration::from_millis(50);

/// Maximum pause in favour of live messages, regardless of the time before it.
const LONGEST_REST: Duration = Duration::from_secs(5);

/// Settings for copying history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistorySettings {
    /// Messages stored longer ago are history.
    pub after: Duration,
    /// Share of the time for which a partition copies history while others are live, in percent: 1 to 100.
    pub share_percent: u32,
}

impl Default for HistorySettings {
    fn default() -> Self {
        Self { after: Duration::from_secs(3_600), share_percent: 50 }
    }
}

/// Instance name and broker name.
type Broker = (Name, String);

/// Coordinates the partitions of a node while some of them read history.
#[derive(Debug)]
pub struct HistoryReads {
    settings: HistorySettings,
    began: Instant,
    /// Time until which the node counts as live, in milliseconds since `began`.
    live_until: AtomicU64,
    /// Limits of brokers, kept while a partition reads from them.
    brokers: Mutex<BTreeMap<Broker, Weak<ColdReadQuota>>>,
}

impl Default for HistoryReads {
    fn default() -> Self {
        Self::new(HistorySettings::default())
    }
}

impl HistoryReads {
    /// Initial state of a node.
    #[must_use]
    pub fn new(settings: HistorySettings) -> Self {
        Self { settings, began: Instant::now(), live_until: AtomicU64::new(0), brokers: Mutex::default() }
    }

    /// Brokers that limit cold reads, with the names of their instances.
    #[must_use]
    pub fn limits(&self) -> Vec<(Name, Arc<ColdReadQuota>)> {
        let brokers = self.brokers.lock().unwrap_or_else(PoisonError::into_inner);
        let known = brokers.iter().filter_map(|((instance, _), quota)| Some((instance.clone(), quota.upgrade()?)));
        known.filter(|(_, quota)| quota.bytes().is_some()).collect()
    }

    /// The limit of a broker for this node.
    pub fn quota(&self, instance: &Name, broker: &str) -> Arc<ColdReadQuota> {
        let mut brokers = self.brokers.lock().unwrap_or_else(PoisonError::into_inner);
        brokers.retain(|_, quota| quota.strong_count() > 0);
        let known = brokers.entry((instance.clone(), broker.to_owned())).or_default();
        known.upgrade().unwrap_or_else(|| {
            let quota = Arc::new(ColdReadQuota::new(broker));
            *known = Arc::downgrade(&quota);
            quota
        })
    }

    /// Returns true if a message is history, by the time at which the source stored it (ms since 1970, by this node's
    /// clock).
    fn is_history(&self, stored: i64) -> bool {
        let age = u64::try_from(clock::now().0.saturating_sub(stored)).unwrap_or(0);
        Duration::from_millis(age) > self.settings.after
    }

    /// Records that a live message was read.
    fn live_read(&self) {
        self.live_until.store(milliseconds(self.began.elapsed().saturating_add(LIVE)), Ordering::Relaxed);
    }

    /// Pause for a partition that has copied history for `busy` since its last pause.
    fn rest_after(&self, busy: Duration) -> Option<Duration> {
        let share = self.settings.share_percent.clamp(1, 100);
        let has_live_messages = milliseconds(self.began.elapsed()) < self.live_until.load(Ordering::Relaxed);
        let rests = share < 100 && busy >= SLICE && has_live_messages;
        rests.then(|| (busy.saturating_mul(100_u32.saturating_sub(share)) / share).min(LONGEST_REST))
    }
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn reads(share_percent: u32) -> HistoryReads {
        HistoryReads::new(HistorySettings { share_percent, ..HistorySettings::default() })
    }

    #[tokio::test(start_paused = true)]
    async fn a_rest_is_as_long_as_the_share_wants_it_and_only_beside_live_messages() {
        let busy = Duration::from_millis(100);
        for (share, rest) in [(50, Some(100)), (80, Some(25)), (10, Some(900)), (1, Some(5_000)), (100, None)] {
            let reads = reads(share);
            assert_eq!(reads.rest_after(busy), None, "nobody is live");
            reads.live_read();
            assert_eq!(reads.rest_after(busy), rest.map(Duration::from_millis), "{share} %");
            assert_eq!(reads.rest_after(SLICE / 2), None, "too short to be measured");
            advance(LIVE).await;
            assert_eq!(reads.rest_after(busy), None, "nobody is live any more");
        }
    }

    #[test]
    fn what_is_history_depends_on_when_it_was_stored() {
        let (reads, now) = (reads(50), clock::now().0);
        assert!(reads.is_history(now - 3_700_000) && reads.is_history(0));
        assert!(!reads.is_history(now - 3_500_000) && !reads.is_history(now + 3_700_000), "clocks differ");
    }

    #[test]
    fn partitions_of_a_broker_share_what_it_allows_for_as_long_as_one_reads_from_it() {
        let (reads, instance) = (reads(50), Name::new("qingdao").unwrap());
        let quota = reads.quota(&instance, "broker-a");
        assert!(Arc::ptr_eq(&quota, &reads.quota(&instance, "broker-a")));
        assert!(!Arc::ptr_eq(&quota, &reads.quota(&Name::new("hohhot").unwrap(), "broker-a")));
        assert!(reads.limits().is_empty(), "nothing is limited");
        quota.allow(Some(100));
        assert_eq!(reads.limits().len(), 1);
        drop(quota);
        assert!(reads.limits().is_empty());
    }
}
