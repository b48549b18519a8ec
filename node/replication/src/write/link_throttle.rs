//! Limits the rate at which all streams of a link write in one direction.
//!
//! Like the throttle of a stream, each node takes a share by its partitions, and a batch is sent at once and delays the
//! next one. Streams wait in order, so busy ones use what idle ones leave. The limit can change at any time, so the
//! last batch is priced anew at each check.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use causeway_core::rate_limit::RateLimit;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::clock;
use crate::write::throttle::price;

/// Interval at which a waiting stream checks whether a window has begun or ended.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Unused time that later batches may make up for. Without it, late timers would lower the rate of small batches.
const SLACK: Duration = Duration::from_millis(50);

/// A batch takes at most this part of a second's allowance, so that other streams do not wait long behind it.
const BATCHES_PER_SECOND: u64 = 10;

/// Limit of one direction of a link on one node.
#[derive(Debug, Default)]
pub struct LinkThrottle {
    /// Read without the lock, for links without a limit.
    is_limited: AtomicBool,
    state: Mutex<State>,
    /// Held by the first waiting stream, so that the others queue up behind it.
    queue: tokio::sync::Mutex<()>,
    /// Notified when the waiting stream may have to wait less.
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    limit: RateLimit,
    /// Number of partitions on this node, and in total.
    share: (u32, u32),
    last: Option<Charge>,
}

/// A batch that delays the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Charge {
    since: Instant,
    messages: i64,
    bytes: usize,
}

/// Allows one batch. Its charge is returned if it is dropped unused.
#[derive(Debug)]
pub(crate) struct LinkTurn<'t> {
    throttle: &'t LinkThrottle,
    unused: Option<Charge>,
}

impl LinkThrottle {
    /// Sets the limit, the number of partitions that this node runs, and the total.
    pub fn set(&self, limit: RateLimit, own: u32, all: u32) {
        let share = (own.clamp(1, all.max(1)), all.max(1));
        let mut state = self.lock();
        if state.limit != limit || state.share != share {
            self.is_limited.store(!limit.is_empty(), Ordering::Relaxed);
            state.limit = limit;
            state.share = share;
            self.changed.notify_one();
        }
    }

    /// Returns true if there is a limit at some time of the week.
    #[must_use]
    pub fn is_limited(&self) -> bool {
        self.is_limited.load(Ordering::Relaxed)
    }

    /// Maximum number of messages and of bytes in a batch now.
    pub(crate) fn largest_batch(&self) -> (usize, usize) {
        if !self.is_limited() {
            return (usize::MAX, usize::MAX);
        }
        let state = self.lock();
        let (throttle, (own, all)) = (state.limit.at(clock::now()), state.share);
        let part = |rate: u64| {
            let part = (rate / BATCHES_PER_SECOND).saturating_mul(u64::from(own)) / u64::from(all.max(1));
            usize::try_from(part).unwrap_or(usize::MAX).max(1)
        };
        let messages = throttle.messages_per_second.map(u64::from);
        (messages.map_or(usize::MAX, part), throttle.bytes_per_second.map_or(usize::MAX, part))
    }

    /// Waits until a batch may be written, and charges it. A cancelled wait costs nothing.
    pub(crate) async fn turn(&self, messages: i64, bytes: usize) -> LinkTurn<'_> {
        let _first = self.queue.lock().await;
        loop {
            let wait = match self.charge(messages, bytes) {
                Ok(charge) => return LinkTurn { throttle: self, unused: Some(charge) },
                Err(wait) => wait,
            };
            tokio::select! {
                () = sleep(wait.min(CHECK_INTERVAL)) => {}
                () = self.changed.notified() => {}
            }
        }
    }

    /// Charges a batch, or returns the time until the last one is paid for.
    fn charge(&self, messages: i64, bytes: usize) -> Result<Charge, Duration> {
        let (mut state, now) = (self.lock(), Instant::now());
        let mut late = Duration::ZERO;
        if let Some(last) = state.last {
            let due = price(state.limit.at(clock::now()), state.share, last.messages, last.bytes);
            let passed = now.saturating_duration_since(last.since);
            if passed < due {
                return Err(due.saturating_sub(passed));
            }
            late = passed.saturating_sub(due).min(SLACK);
        }
        let charge = Charge { since: now.checked_sub(late).unwrap_or(now), messages, bytes };
        state.last = Some(charge);
        Ok(charge)
    }

    /// A poisoned lock is harmless, because no operation can leave the state invalid.
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl LinkTurn<'_> {
    /// Confirms that the batch was written.
    pub(crate) fn used(mut self) {
        self.unused = None;
    }
}

impl Drop for LinkTurn<'_> {
    fn drop(&mut self) {
        let Some(unused) = self.unused else { return };
        // If another batch has followed, the time has passed and cannot be returned.
        if self.throttle.lock().last.take_if(|last| *last == unused).is_some() {
            self.throttle.changed.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use causeway_core::delivery::Throttle;
    use causeway_core::rate_limit::Window;

    use super::*;
    use crate::write::throttle::StreamThrottle;

    fn messages(count: u32) -> RateLimit {
        RateLimit { usual: Throttle { messages_per_second: Some(count), bytes_per_second: None }, windows: Vec::new() }
    }

    /// A limited link, and two streams of it without limits of their own.
    fn streams(limit: RateLimit) -> (Arc<LinkThrottle>, [StreamThrottle; 2]) {
        let link = Arc::new(LinkThrottle::default());
        link.set(limit, 2, 2);
        let streams = [(); 2].map(|()| StreamThrottle::of_link(Throttle::default(), None, Arc::clone(&link)));
        (link, streams)
    }

    /// Writes batches of 100 messages, and returns the seconds that it took.
    async fn write(stream: &StreamThrottle, batches: u32) -> u64 {
        let began = Instant::now();
        for _ in 0..batches {
            stream.turn(100, 1).await.used();
        }
        began.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn streams_share_the_limit_and_a_busy_one_takes_what_others_leave() {
        let (_, [one, other]) = streams(messages(100));
        let (first, second) = tokio::join!(write(&one, 6), write(&other, 5));
        assert_eq!(first.max(second), 10);
        assert!(first.min(second) >= 8, "they take turns: {first} s and {second} s");
        let (_, [busy, _idle]) = streams(messages(100));
        assert_eq!(write(&busy, 11).await, 10);
        let (link, [quarter, _]) = streams(messages(100));
        link.set(messages(100), 1, 4);
        assert_eq!(write(&quarter, 11).await, 40);
        assert_eq!(link.largest_batch(), (2, usize::MAX));
    }

    #[tokio::test(start_paused = true)]
    async fn the_lower_one_of_the_limits_of_stream_and_link_applies() {
        for (of_stream, of_link) in [(50, 100), (100, 50)] {
            let (link, _) = streams(messages(of_link));
            let stream = StreamThrottle::of_link(messages(of_stream).usual, None, link);
            assert_eq!(write(&stream, 6).await, 10);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiting_stream_goes_on_when_the_limit_is_lifted() {
        let (link, [stream, _]) = streams(messages(1));
        assert!(stream.is_active());
        let lift = async {
            sleep(Duration::from_secs(3)).await;
            link.set(RateLimit::default(), 2, 2);
        };
        let (seconds, ()) = tokio::join!(write(&stream, 10), lift);
        assert_eq!(seconds, 3);
        assert!(!stream.is_active());
        assert_eq!(link.largest_batch(), (usize::MAX, usize::MAX));
    }

    #[tokio::test(start_paused = true)]
    async fn a_window_replaces_the_usual_limit() {
        let always = Window {
            days: BTreeSet::new(),
            from: "00:00".parse().unwrap(),
            to: "00:00".parse().unwrap(),
            utc_offset: "+08:00".parse().unwrap(),
            throttle: messages(50).usual,
        };
        let (_, [stream, _]) = streams(RateLimit { windows: vec![always], ..messages(1) });
        assert_eq!(write(&stream, 6).await, 10);
    }

    #[tokio::test(start_paused = true)]
    async fn a_batch_that_was_not_written_costs_nothing() {
        let (_, [refused, other]) = streams(messages(1));
        drop(refused.turn(1_000, 1).await);
        assert_eq!(write(&other, 1).await, 0);
    }
}
