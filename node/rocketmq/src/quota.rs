//! Stays below the quota of an instance that throttles its clients.
//!
//! The quota is not known, and applications share it. After a refusal, the rate falls to half of what the instance has
//! just accepted. It then grows so slowly that the next refusal is minutes away.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

const SECOND: Duration = Duration::from_secs(1);

/// Lowest rate, in messages a second. From the highest one on, there is no limit again.
const SLOWEST: u32 = 10;
const FASTEST: u32 = 1_000_000;

/// At this interval, the rate grows by a sixtieth, and at least by [`LEAST_GROWTH`].
const GROWTH_INTERVAL: Duration = Duration::from_secs(10);
const LEAST_GROWTH: u32 = 5;

/// Number of the largest requests that make up one second.
const REQUESTS_PER_SECOND: u32 = 10;

/// Time for which no batch is tried at an instance that has refused one.
const WITHOUT_BATCHES: Duration = Duration::from_secs(3_600);

/// The limits that an instance has shown. Its clients on a node share them.
#[derive(Debug, Default)]
pub(crate) struct Quota {
    pub(crate) sends: Pace,
    pub(crate) pulls: Pace,
    batch_refused_at: Mutex<Option<Instant>>,
}

impl Quota {
    pub(crate) fn note_refused_batch(&self) {
        *lock(&self.batch_refused_at) = Some(Instant::now());
    }

    pub(crate) fn takes_batches(&self) -> bool {
        lock(&self.batch_refused_at).is_none_or(|at| at.elapsed() >= WITHOUT_BATCHES)
    }
}

/// The rate of messages in one direction.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    state: Mutex<State>,
    /// Held by the first caller that waits.
    queue: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct State {
    limit: Option<Limit>,
    /// Start of the current second, and the messages accepted in it and in the one before.
    second: Option<Instant>,
    accepted: [u32; 2],
}

#[derive(Debug)]
struct Limit {
    per_second: u32,
    changed_at: Instant,
    /// Time from which on the rate allows the next request.
    free_at: Instant,
}

impl State {
    fn advance(&mut self, now: Instant) {
        let [current, _] = self.accepted;
        match self.second.map(|began| now.saturating_duration_since(began).as_secs()) {
            Some(0) => return,
            Some(1) => self.accepted = [0, current],
            _ => self.accepted = [0, 0],
        }
        self.second = Some(now);
    }
}

impl Pace {
    /// Most messages that a request should have; `None` without a limit.
    pub(crate) fn largest_request(&self) -> Option<u32> {
        lock(&self.state).limit.as_ref().map(|limit| limit.per_second / REQUESTS_PER_SECOND)
    }

    /// Waits until the rate allows a request, and charges its messages. A cancelled wait costs nothing.
    pub(crate) async fn wait(&self, messages: u32) {
        let free_at = || lock(&self.state).limit.as_ref().map(|limit| limit.free_at).filter(|at| *at > Instant::now());
        let _first = self.queue.lock().await;
        while let Some(time) = free_at() {
            sleep_until(time).await;
        }
        self.charge(messages);
    }

    /// Delays the next request by the time that these messages take.
    pub(crate) fn charge(&self, messages: u32) {
        let (mut state, now) = (lock(&self.state), Instant::now());
        let Some(limit) = &mut state.limit else { return };
        let time = SECOND.saturating_mul(messages).checked_div(limit.per_second).unwrap_or_default();
        limit.free_at = limit.free_at.max(now) + time;
        if now.saturating_duration_since(limit.changed_at) >= GROWTH_INTERVAL {
            limit.per_second = limit.per_second.saturating_add(LEAST_GROWTH.max(limit.per_second / 60));
            limit.changed_at = now;
        }
        state.limit.take_if(|limit| limit.per_second >= FASTEST);
    }

    pub(crate) fn note_accepted(&self, messages: u32) {
        let mut state = lock(&self.state);
        state.advance(Instant::now());
        let [current, _] = &mut state.accepted;
        *current = current.saturating_add(messages);
    }

    /// Lowers the rate after a request for so many messages was throttled, and leaves the next second to applications.
    /// Returns the new rate; `None` for a request that was sent before the last change.
    pub(crate) fn note_throttled(&self, messages: u32) -> Option<u32> {
        let (mut state, now) = (lock(&self.state), Instant::now());
        state.advance(now);
        let tried = state.accepted.into_iter().fold(messages, u32::max);
        let too_fast = match &state.limit {
            Some(limit) if now.saturating_duration_since(limit.changed_at) < SECOND => return None,
            Some(limit) => tried.min(limit.per_second),
            None => tried,
        };
        let per_second = SLOWEST.max(too_fast / 2);
        state.limit = Some(Limit { per_second, changed_at: now, free_at: now + SECOND });
        Some(per_second)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// Sends for half an hour beside an application that needs `others` of 500 messages a second. Returns the number
    /// of messages, and of seconds in which the quota was used up.
    async fn send_beside(others: u32) -> (u32, usize) {
        let (pace, began) = (Pace::default(), Instant::now());
        let (mut used, mut throttled) = (BTreeMap::<u64, u32>::new(), Vec::new());
        while began.elapsed() < Duration::from_secs(1_800) {
            let messages = pace.largest_request().unwrap_or(2_048);
            pace.wait(messages).await;
            let second = began.elapsed().as_secs();
            let own = used.entry(second).or_default();
            if *own + messages + others > 500 {
                throttled.push(second);
                pace.note_throttled(messages);
            } else {
                *own += messages;
                pace.note_accepted(messages);
            }
        }
        (used.values().sum(), throttled.len())
    }

    #[tokio::test(start_paused = true)]
    async fn a_backlog_uses_most_of_the_free_quota_and_seldom_all() {
        for others in [0, 300] {
            let (messages, throttled) = send_beside(others).await;
            assert!(messages > (500 - others) * 1_800 * 6 / 10, "{messages} beside {others}");
            assert!(throttled <= 15, "throttled in {throttled} seconds beside {others}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn concurrent_refusals_lower_the_rate_once() {
        let pace = Pace::default();
        pace.note_accepted(400);
        assert_eq!([pace.note_throttled(50), pace.note_throttled(50)], [Some(200), None]);
        tokio::time::sleep(SECOND * 5).await;
        assert_eq!(pace.note_throttled(1), Some(SLOWEST));
        assert_eq!(pace.largest_request(), Some(1));
    }
}
