//! Limits the rate at which the partitions of a stream write, and how many of them write concurrently.
//!
//! The configured limits apply to the whole stream. Each node takes a share in proportion to the partitions that it
//! runs, so no coordination is needed while messages flow. Batches are charged afterwards: a batch is sent at once, and
//! the next one waits until the rate allows it. Partitions wait in order, and a cancelled wait costs nothing.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub(crate) use causeway_core::delivery::Throttle;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use crate::write::link_throttle::{LinkThrottle, LinkTurn};

const SECOND: u128 = 1_000_000_000;

/// Limits of one stream on one node.
#[derive(Debug)]
pub struct StreamThrottle {
    throttle: Throttle,
    maximum_tasks: Option<u32>,
    link: Option<Arc<LinkThrottle>>,
    state: Mutex<State>,
    /// Notified when a partition has written, or when more of them may write.
    freed: Notify,
    /// Held by the first waiting partition, so that the others queue up behind it.
    queue: tokio::sync::Mutex<()>,
    /// Notified when unused capacity was returned, so that the waiting partition checks again.
    returned: Notify,
}

#[derive(Debug)]
struct State {
    /// Number of partitions on this node, and in total.
    share: (u32, u32),
    writing: u32,
    /// Time from which on the rate allows the next batch.
    paid_at: Instant,
}

/// Allows a partition to write, until it is dropped.
#[derive(Debug)]
pub(crate) struct Turn<'p> {
    pace: &'p StreamThrottle,
    /// Charged time, which is returned unless the turn is used.
    price: Duration,
    of_link: Option<LinkTurn<'p>>,
}

impl StreamThrottle {
    /// Creates the throttle of a stream; none if it has no limits.
    #[must_use]
    pub fn new(throttle: Throttle, maximum_tasks: Option<u32>) -> Option<Self> {
        let created = Self::with(throttle, maximum_tasks, None);
        created.has_own_limits().then_some(created)
    }

    /// Creates the throttle of a link's stream. It needs one even without limits, because its link may get one.
    #[must_use]
    pub fn of_link(throttle: Throttle, maximum_tasks: Option<u32>, link: Arc<LinkThrottle>) -> Self {
        Self::with(throttle, maximum_tasks, Some(link))
    }

    fn with(throttle: Throttle, maximum_tasks: Option<u32>, link: Option<Arc<LinkThrottle>>) -> Self {
        Self {
            throttle,
            maximum_tasks,
            link,
            state: Mutex::new(State { share: (1, 1), writing: 0, paid_at: Instant::now() }),
            freed: Notify::new(),
            queue: tokio::sync::Mutex::default(),
            returned: Notify::new(),
        }
    }

    /// Returns true if the stream itself has limits.
    #[must_use]
    pub fn has_own_limits(&self) -> bool {
        self.throttle != Throttle::default() || self.maximum_tasks.is_some()
    }

    /// Returns true if batches need a turn. Takes no lock.
    pub(crate) fn is_active(&self) -> bool {
        self.has_own_limits() || self.link().is_some_and(LinkThrottle::is_limited)
    }

    pub(crate) fn link(&self) -> Option<&LinkThrottle> {
        self.link.as_deref()
    }

    /// Sets the number of partitions that this node runs, and the total.
    pub fn set_share(&self, own: u32, all: u32) {
        self.lock().share = (own.clamp(1, all.max(1)), all.max(1));
        self.freed.notify_one();
    }

    /// Waits until a batch may be written, and charges it. The charge is returned if the turn is dropped unused.
    pub(crate) async fn turn(&self, messages: i64, bytes: usize) -> Turn<'_> {
        let mut turn = self.task().await;
        let _first = self.queue.lock().await;
        loop {
            let paid_at = self.lock().paid_at;
            if paid_at <= Instant::now() {
                break;
            }
            tokio::select! {
                () = sleep_until(paid_at) => {}
                () = self.returned.notified() => {}
            }
        }
        // Still first in the queue, so that a stream takes one place in that of its link, however many partitions wait.
        if let Some(link) = self.link().filter(|link| link.is_limited()) {
            turn.of_link = Some(link.turn(messages, bytes).await);
        }
        let share = self.lock().share;
        turn.price = price(self.throttle, share, messages, bytes);
        self.lock().paid_at = Instant::now() + turn.price;
        turn
    }

    async fn task(&self) -> Turn<'_> {
        loop {
            {
                let mut state = self.lock();
                let (own, all) = state.share;
                let allowed =
                    self.maximum_tasks.map(|tasks| (u64::from(tasks) * u64::from(own) / u64::from(all)).max(1));
                if allowed.is_none_or(|allowed| u64::from(state.writing) < allowed) {
                    state.writing = state.writing.saturating_add(1);
                    return Turn { pace: self, price: Duration::ZERO, of_link: None };
                }
            }
            self.freed.notified().await;
        }
    }

    /// A poisoned lock is harmless, because no operation can leave the state invalid.
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Time that a batch of this size takes at a node's share of the allowed rate.
pub(super) fn price(throttle: Throttle, (own, all): (u32, u32), messages: i64, bytes: usize) -> Duration {
    let Throttle { messages_per_second, bytes_per_second } = throttle;
    let time = |amount: u128, rate: Option<u64>| {
        let nanoseconds = rate.map(|rate| {
            (amount * SECOND * u128::from(all)).checked_div(u128::from(rate) * u128::from(own)).unwrap_or(SECOND)
        });
        Duration::from_nanos(u64::try_from(nanoseconds.unwrap_or(0)).unwrap_or(u64::MAX))
    };
    let of_messages = time(u128::try_from(messages).unwrap_or(0), messages_per_second.map(u64::from));
    of_messages.max(time(u128::try_from(bytes).unwrap_or(u128::MAX >> 64), bytes_per_second))
}

impl Turn<'_> {
    /// Confirms that the batch was written.
    pub(crate) fn used(mut self) {
        self.price = Duration::ZERO;
        if let Some(turn) = self.of_link.take() {
            turn.used();
        }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut state = self.pace.lock();
        state.paid_at = state.paid_at.checked_sub(self.price).unwrap_or(state.paid_at);
        state.writing = state.writing.saturating_sub(1);
        drop(state);
        self.pace.freed.notify_one();
        if !self.price.is_zero() {
            self.pace.returned.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn throttle(messages: u32, bytes: u64) -> Throttle {
        let some = |value: u64| Some(value).filter(|value| *value > 0);
        Throttle { messages_per_second: Some(messages).filter(|it| *it > 0), bytes_per_second: some(bytes) }
    }

    async fn seconds_for(pace: &StreamThrottle, batches: u32, messages: i64, bytes: usize) -> u64 {
        let began = Instant::now();
        for _ in 0..=batches {
            pace.turn(messages, bytes).await.used();
        }
        began.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn what_was_written_is_paid_for_before_more_is() {
        assert!(StreamThrottle::new(Throttle::default(), None).is_none());
        assert_eq!(seconds_for(&StreamThrottle::new(throttle(100, 0), None).unwrap(), 10, 50, 1_000_000).await, 5);
        assert_eq!(seconds_for(&StreamThrottle::new(throttle(0, 1000), None).unwrap(), 10, 50, 2000).await, 20);
        let both = StreamThrottle::new(throttle(100, 1000), None).unwrap();
        assert_eq!(seconds_for(&both, 10, 50, 2000).await, 20, "the dearer one counts");
        let quarter = StreamThrottle::new(throttle(100, 0), None).unwrap();
        quarter.set_share(1, 4);
        assert_eq!(seconds_for(&quarter, 10, 50, 100).await, 20, "for a quarter of the partitions a quarter");
    }

    #[tokio::test(start_paused = true)]
    async fn a_turn_that_nothing_was_written_in_costs_nothing() {
        let pace = StreamThrottle::new(throttle(1, 0), None).unwrap();
        let began = Instant::now();
        for _ in 0..100 {
            drop(pace.turn(1000, 1).await);
        }
        assert_eq!(began.elapsed(), Duration::ZERO);
        let refused = pace.turn(1000, 1).await;
        let gives_up = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            drop(refused);
        };
        let (_next, ()) = tokio::join!(pace.turn(1, 1), gives_up);
        assert_eq!(began.elapsed().as_secs(), 1, "whoever waited for it does not any more");
    }

    #[tokio::test(start_paused = true)]
    async fn only_so_many_write_at_a_time_and_whoever_gives_up_takes_no_place() {
        let pace = StreamThrottle::new(Throttle::default(), Some(2)).unwrap();
        let (first, second) = (pace.turn(1, 1).await, pace.turn(1, 1).await);
        assert!(pace.turn(1, 1).now_or_never().is_none());
        drop(first);
        let third = pace.turn(1, 1).now_or_never();
        assert!(third.is_some());
        drop((second, third));
        pace.set_share(1, 2);
        let _only = pace.turn(1, 1).await;
        assert!(pace.turn(1, 1).now_or_never().is_none(), "the other one is another node's");
    }
}
