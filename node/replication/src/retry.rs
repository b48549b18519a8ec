//! Waits between attempts: exponential back-off with jitter and a timeout.
//!
//! Only used for requests that provably changed nothing, and for reads, so no message can be lost.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use causeway_core::backoff::Backoff;
use causeway_core::ids::InstanceIdentity;
use tokio::time::{Instant, sleep};

use crate::settings::ReplicateSettings;

/// Waits grow with the partitions that wait for the same instance, and reach the longest back-off at this number.
/// Otherwise the attempts of a large link would take the time that its failover needs.
const CROWD: u32 = 10_000;

/// The partitions of a node that wait to retry, by instance.
#[derive(Debug, Default)]
pub struct Retries(Mutex<BTreeMap<InstanceIdentity, Waiting>>);

impl Retries {
    pub(crate) fn at(&self, instance: InstanceIdentity) -> Waiting {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(instance).or_default().clone()
    }
}

/// Each partition holds a weak reference while it waits, so that a cancelled wait stops counting too.
#[derive(Debug, Clone, Default)]
pub(crate) struct Waiting(Arc<()>);

/// Retry state of one operation.
#[derive(Debug)]
pub(super) struct Retry {
    backoff: Backoff,
    timeout: Duration,
    /// Start of the first of the consecutive failed attempts.
    since: Option<Instant>,
    /// End of the last wait.
    last: Option<Instant>,
    random: Random,
    waiting: Waiting,
    /// Least wait for each of them.
    wait_of_partition: Duration,
}

/// Random numbers from a seed instead of the system, so that simulations are reproducible.
#[derive(Debug)]
pub(super) struct Random(u64);

impl Random {
    pub(super) fn new(seed: u64) -> Self {
        Self(seed | 1)
    }

    /// Xorshift (Marsaglia, 2003). Sufficient to prevent partitions from retrying in lockstep.
    pub(super) fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }
}

impl Retry {
    pub(super) fn new(settings: &ReplicateSettings, seed: u64, waiting: Waiting) -> Self {
        Self {
            backoff: Backoff::new(settings.retry_first, settings.retry_longest),
            timeout: settings.retry_timeout,
            since: None,
            last: None,
            random: Random::new(seed),
            waiting,
            wait_of_partition: settings.retry_longest / CROWD,
        }
    }

    /// Resets the state after a successful attempt.
    pub(super) fn succeeded(&mut self) {
        self.since = None;
        self.backoff.succeeded();
    }

    /// Waits before the next attempt. Returns `false` if attempts have failed for longer than the retry timeout.
    /// `announce` receives the length of the wait.
    pub(super) async fn wait(&mut self, announce: impl FnOnce(Duration)) -> bool {
        self.wait_since(Instant::now(), announce).await
    }

    /// Same after an attempt that took some time and began at `began`.
    pub(super) async fn wait_since(&mut self, began: Instant, announce: impl FnOnce(Duration)) -> bool {
        // An attempt that began long after the last wait starts a new series of failures, even if no success was
        // reported. A single long attempt does not.
        if self.last.is_some_and(|last| began.saturating_duration_since(last) > self.timeout) {
            self.succeeded();
        }
        let since = *self.since.get_or_insert(began);
        if since.elapsed() >= self.timeout {
            return false;
        }
        let others = u32::try_from(Arc::weak_count(&self.waiting.0)).unwrap_or(u32::MAX);
        let _counted = Arc::downgrade(&self.waiting.0);
        let wait = self.backoff.failed().max(self.wait_of_partition.saturating_mul(others).min(self.timeout));
        let wait = self.jittered(wait);
        announce(wait);
        sleep(wait).await;
        self.last = Some(Instant::now());
        true
    }

    /// Reduces a wait to a random value between half of it and all of it.
    fn jittered(&mut self, wait: Duration) -> Duration {
        let thousandths = u32::try_from(self.random.next() % 501).unwrap_or(0).saturating_add(500);
        wait.saturating_mul(thousandths) / 1000
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn waits_double_up_to_the_longest_and_end_with_the_retry_timeout() {
        let settings = ReplicateSettings::default();
        let mut retry = Retry::new(&settings, 7, Waiting::default());
        let began = Instant::now();
        let mut waits = Vec::new();
        loop {
            let before = Instant::now();
            let mut announced = Duration::ZERO;
            if !retry.wait(|wait| announced = wait).await {
                break;
            }
            // A timer ends with the next millisecond.
            assert!(before.elapsed().saturating_sub(announced) < Duration::from_millis(2));
            waits.push(before.elapsed());
        }
        assert!(began.elapsed() >= settings.retry_timeout);
        assert!(began.elapsed() <= settings.retry_timeout + settings.retry_longest);
        assert!(waits[0] >= settings.retry_first / 2 && waits[0] <= settings.retry_first);
        assert!(waits.iter().all(|wait| *wait <= settings.retry_longest));
        assert!(*waits.last().unwrap() >= settings.retry_longest / 2);
        retry.succeeded();
        assert!(retry.wait(|_| {}).await);
    }

    #[tokio::test(start_paused = true)]
    async fn attempts_that_take_longer_than_the_retry_timeout_end_too_and_a_failure_long_after_is_a_new_row() {
        let settings = ReplicateSettings::default();
        let mut retry = Retry::new(&settings, 7, Waiting::default());
        let long = settings.retry_timeout + Duration::from_secs(2);
        assert!(retry.wait(|_| {}).await);
        sleep(long).await;
        assert!(retry.wait(|_| {}).await, "nothing failed meanwhile");
        let began = Instant::now();
        sleep(long).await;
        assert!(!retry.wait_since(began, |_| {}).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_crowd_retries_slowly_and_delays_neither_another_instance_nor_a_later_failure() {
        let (settings, retries) = (ReplicateSettings::default(), Retries::default());
        let first_wait = async |instance| {
            let began = Instant::now();
            Retry::new(&settings, 7, retries.at(InstanceIdentity(instance))).wait(|_| {}).await;
            began.elapsed()
        };
        let waits = futures::future::join_all(std::iter::repeat_n(1, 10_000).chain([2]).map(&first_wait)).await;
        assert!(waits.iter().filter(|wait| wait.as_secs() < 1).count() <= 4_001);
        assert!(waits[10_000].max(first_wait(1).await) <= settings.retry_first);
    }
}
