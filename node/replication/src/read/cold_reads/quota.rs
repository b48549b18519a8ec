//! Limit of a broker for cold reads, shared by all partitions of the node that read from it.
//!
//! All nodes pull as one consumer group, and the broker's limit applies to the group. So each node takes a share in
//! proportion to its partitions among all that read from the broker, as with the throttle of a stream.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::request_error::RequestError;

/// Time for which a reported limit is used. Afterwards it is queried again if history is still read.
pub(crate) const HOLDS: Duration = Duration::from_secs(30);

/// Timeout for querying the limit. After it, the last known limit remains valid, and the broker is queried again later.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Period to which the brokers' limits apply, in seconds.
const PERIOD_SECONDS: f64 = 5.0;

/// Cold read limit of one broker.
#[derive(Debug)]
pub struct ColdReadQuota {
    broker: String,
    /// Time of the last query. Locked during a query; meanwhile, other partitions use the last known limit.
    asked_at: tokio::sync::Mutex<Option<Instant>>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// Number of partitions on this node that read from the broker, and in total.
    share: (u32, u32),
    /// Bytes per five seconds, for all nodes together.
    limit: Option<u64>,
    /// True once a query for the limit has ended, with or without an answer.
    was_asked: bool,
    /// Bytes read since the limit is known, and the number of them that the limit has allowed so far.
    read: f64,
    allowed: f64,
    allowed_at: Instant,
}

impl State {
    /// Bytes per second for this node; none without a limit.
    fn rate(&self) -> Option<f64> {
        let (own, all) = self.share;
        let limit = f64::from(u32::try_from(self.limit?).unwrap_or(u32::MAX)).max(1.0);
        Some(limit / PERIOD_SECONDS * f64::from(own.max(1)) / f64::from(all.max(1)))
    }

    /// Adds what the limit allowed in the elapsed time, at the rate that was valid then.
    fn advance(&mut self) {
        let elapsed = self.allowed_at.elapsed();
        self.allowed_at = Instant::now();
        let more = self.rate().map_or(f64::INFINITY, |rate| rate * elapsed.as_secs_f64());
        self.allowed = (self.allowed + more).min(self.read);
    }
}

/// Position after all earlier reads.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Turn(f64);

impl ColdReadQuota {
    pub(crate) fn new(broker: &str) -> Self {
        let allowed_at = Instant::now();
        let state = State { share: (1, 1), limit: None, was_asked: false, read: 0.0, allowed: 0.0, allowed_at };
        Self { broker: broker.to_owned(), asked_at: tokio::sync::Mutex::default(), state: Mutex::new(state) }
    }

    #[must_use]
    pub fn broker(&self) -> &str {
        &self.broker
    }

    /// Bytes of history that the broker allows per five seconds, for all nodes together. None if it has no limit or
    /// does not report it.
    #[must_use]
    pub fn bytes(&self) -> Option<u64> {
        self.lock().limit
    }

    /// Returns true if the broker has a limit. None if none is known and no query for it has ended yet.
    pub(crate) fn is_limited(&self) -> Option<bool> {
        let State { limit, was_asked, .. } = *self.lock();
        (was_asked || limit.is_some()).then_some(limit.is_some())
    }

    /// Sets the number of partitions on this node that read from the broker, and the total.
    pub fn set_share(&self, own: u32, all: u32) {
        let mut state = self.lock();
        state.advance();
        state.share = (own, all);
    }

    /// Queries the limit, unless it is recent or being queried.
    pub(crate) async fn refresh<F>(&self, ask: impl FnOnce() -> F)
    where
        F: Future<Output = Result<Option<u64>, RequestError>>,
    {
        let Ok(mut asked_at) = self.asked_at.try_lock() else { return };
        if asked_at.is_some_and(|at| at.elapsed() < HOLDS) {
            return;
        }
        match timeout(REQUEST_TIMEOUT, ask()).await {
            Ok(Ok(bytes)) => self.allow(bytes),
            Ok(Err(failure)) => {
                tracing::debug!(broker = %self.broker, why = %failure.why, "it does not tell its limits")
            }
            Err(_) => tracing::debug!(broker = %self.broker, "it does not tell its limits in time"),
        }
        *asked_at = Some(Instant::now());
        self.lock().was_asked = true;
    }

    /// Sets the limit in bytes per five seconds.
    pub fn allow(&self, bytes: Option<u64>) {
        let mut state = self.lock();
        if state.limit == bytes {
            return;
        }
        tracing::info!(broker = %self.broker, bytes, "the broker's limit for reading history in 5 s changed");
        state.advance();
        state.limit = bytes;
    }

    /// Counts bytes that were read, and waits until the earlier ones are allowed.
    #[cfg(any(test, feature = "testing"))]
    pub async fn pay(&self, bytes: usize) {
        self.wait(self.count(bytes)).await;
    }

    /// Counts bytes that were read, and returns the position before them.
    pub(crate) fn count(&self, bytes: usize) -> Turn {
        let mut state = self.lock();
        state.advance();
        let place = Turn(state.read);
        state.read += f64::from(u32::try_from(bytes).unwrap_or(u32::MAX));
        place
    }

    /// Waits until the limit allows this node to read on from a position. Waiting does not block other partitions.
    pub(crate) async fn wait(&self, place: Turn) {
        loop {
            let missing = {
                let mut state = self.lock();
                state.advance();
                state.rate().map_or(0.0, |rate| (place.0 - state.allowed) / rate)
            };
            if missing <= 0.0 {
                return;
            }
            // Minimum resolution of timers.
            sleep(Duration::from_secs_f64(missing).max(Duration::from_millis(1))).await;
        }
    }

    /// A poisoned lock is harmless, because no operation can leave the state invalid.
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::future::{Ready, pending, ready};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_broker_is_asked_now_and_then_and_one_that_says_nothing_changes_nothing() {
        let quota = ColdReadQuota::new("broker-a");
        quota.refresh(|| ready(Ok(Some(500)))).await;
        quota.refresh(|| -> Ready<_> { panic!("asked again at once") }).await;
        assert_eq!(quota.bytes(), Some(500));
        tokio::time::advance(HOLDS).await;
        let began = Instant::now();
        quota.refresh(pending).await;
        assert_eq!((quota.bytes(), began.elapsed()), (Some(500), REQUEST_TIMEOUT));
        tokio::time::advance(HOLDS).await;
        quota.refresh(|| ready(Ok(None))).await;
        assert_eq!(quota.bytes(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_reads_the_share_of_its_partitions_and_none_without_a_limit_waits() {
        let quota = ColdReadQuota::new("broker-a");
        let began = Instant::now();
        quota.pay(1_000_000).await;
        quota.pay(1_000_000).await;
        assert_eq!(began.elapsed(), Duration::ZERO);
        quota.set_share(1, 2);
        quota.allow(Some(5_000));
        for _ in 0..=10 {
            quota.pay(1_000).await;
        }
        assert_eq!(began.elapsed().as_secs(), 20, "half of 1,000 bytes a second");
        quota.set_share(2, 2);
        quota.pay(1_000).await;
        assert_eq!(began.elapsed().as_secs(), 21, "the rest goes by the new share");
    }

    #[tokio::test(start_paused = true)]
    async fn who_waits_and_is_not_looked_at_keeps_nobody_waiting() {
        let quota = ColdReadQuota::new("broker-a");
        quota.allow(Some(5_000));
        quota.pay(10_000).await;
        let mut stalled = Box::pin(quota.pay(1_000));
        assert!(futures::poll!(&mut stalled).is_pending());
        let began = Instant::now();
        quota.pay(1_000).await;
        assert_eq!(began.elapsed().as_secs(), 11);
        stalled.await;
        assert_eq!(began.elapsed().as_secs(), 11);
    }
}
