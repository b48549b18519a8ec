//! Times of requests to a target: its rate limit, and the waits between retries.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use causeway_core::backoff::Backoff;
use causeway_core::delivery::RetryStrategy;
use tokio::time::Instant;

/// Unused time that later requests may make up for. Timers are late by a millisecond, which would cap every rate.
const SLACK: Duration = Duration::from_millis(5);
/// A paced batch holds the events of at most this time.
const BATCH_TIME: Duration = Duration::from_millis(100);
/// Longest pause that a target can ask for.
const LONGEST_PAUSE: Duration = Duration::from_secs(3_600);

/// Spaces events evenly.
pub(crate) struct Pacer {
    interval: Duration,
    next: Mutex<Instant>,
}

impl Pacer {
    pub(crate) fn new(least: Duration, events_per_second: Option<u32>) -> Self {
        let wanted = events_per_second.and_then(|rate| Duration::from_secs(1).checked_div(rate));
        Self { interval: least.max(wanted.unwrap_or_default()), next: Mutex::new(Instant::now()) }
    }

    pub(crate) fn batch_size(&self) -> usize {
        let events = BATCH_TIME.as_nanos().checked_div(self.interval.as_nanos());
        events.and_then(|events| usize::try_from(events.max(1)).ok()).unwrap_or(usize::MAX)
    }

    /// Reserves the time of so many events, and returns how long to wait for it.
    pub(crate) fn reserve(&self, events: usize) -> Duration {
        let (mut next, now) = (self.next.lock().unwrap_or_else(PoisonError::into_inner), Instant::now());
        let turn = (*next).max(now.checked_sub(SLACK).unwrap_or(now));
        *next = turn + self.interval.saturating_mul(u32::try_from(events).unwrap_or(u32::MAX));
        turn.saturating_duration_since(now)
    }

    /// Sends nothing for a while, because the target asked for that.
    pub(crate) fn pause(&self, time: Duration) {
        let mut next = self.next.lock().unwrap_or_else(PoisonError::into_inner);
        *next = (*next).max(Instant::now() + time.min(LONGEST_PAUSE));
    }
}

/// When an event is tried again.
pub(crate) struct Retries {
    pub(crate) strategy: RetryStrategy,
    /// Replaces the number that the strategy has.
    pub(crate) most: Option<u32>,
    /// No retry begins later than this after the first failure.
    pub(crate) longest: Option<Duration>,
}

impl Retries {
    /// Wait before a retry, counted from 1; none if there is no such retry. `random` is any number.
    pub(crate) fn wait(&self, retry: u32, age: Duration, random: u32) -> Option<Duration> {
        let (usual, wait) = match self.strategy {
            RetryStrategy::BackoffRetry => (3, Duration::from_millis(10_000 + u64::from(random % 10_000))),
            RetryStrategy::ExponentialDecayRetry => {
                (176, Backoff::after(Duration::from_secs(1), Duration::from_secs(512), retry))
            }
        };
        (retry <= self.most.unwrap_or(usual) && self.longest.is_none_or(|longest| age + wait <= longest))
            .then_some(wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_are_those_of_eventbridge() {
        let waits = |strategy, random| {
            let retries = Retries { strategy, most: None, longest: None };
            Vec::from_iter((1..).map_while(|retry| retries.wait(retry, Duration::ZERO, random)))
        };
        assert_eq!(waits(RetryStrategy::BackoffRetry, 0), [Duration::from_secs(10); 3]);
        assert_eq!(waits(RetryStrategy::BackoffRetry, 19_999), [Duration::from_millis(19_999); 3]);
        let seconds: Vec<u64> = waits(RetryStrategy::ExponentialDecayRetry, 0).iter().map(Duration::as_secs).collect();
        assert_eq!(seconds[..11], [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 512]);
        assert_eq!((seconds.len(), seconds.iter().sum::<u64>()), (176, 511 + 167 * 512));
    }

    #[test]
    fn limits_end_the_retries_sooner() {
        let longest = Some(Duration::from_secs(10));
        let retries = Retries { strategy: RetryStrategy::ExponentialDecayRetry, most: Some(2), longest };
        let wait = |(retry, age)| retries.wait(retry, Duration::from_secs(age), 0).map(|wait| wait.as_secs());
        assert_eq!([(2, 8), (2, 9), (3, 0)].map(wait), [Some(2), None, None]);
    }

    #[tokio::test(start_paused = true)]
    async fn events_are_spaced_by_the_stricter_limit_and_wait_for_a_pause() {
        let pacer = Pacer::new(Duration::from_millis(1), Some(100));
        assert_eq!((pacer.batch_size(), Pacer::new(Duration::from_secs(3), Some(100)).batch_size()), (10, 1));
        assert_eq!([10, 1, 1].map(|events| pacer.reserve(events).as_millis()), [0, 100, 110]);
        tokio::time::advance(Duration::from_secs(60)).await;
        assert_eq!([1, 1].map(|events| pacer.reserve(events).as_millis()), [0, 5], "idle time is not saved up");
        pacer.pause(Duration::MAX);
        assert_eq!(pacer.reserve(1), LONGEST_PAUSE);
    }
}
