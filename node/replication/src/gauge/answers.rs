//! Tracks whether the source of a partition answers. If it does not, it may have more messages than last reported.
//!
//! A broker delays its response until there is a message, up to the requested wait. So a response is overdue only after
//! that time. If no request is pending, for example while the target is blocked, nothing is overdue, but the last
//! response gets older.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

/// Time allowed for a response in addition to the requested wait.
pub const ON_ITS_WAY: Duration = Duration::from_secs(3);

/// A broker looks for pulls whose wait has ended only at this interval (`PullRequestHoldService`).
const HOLD_SCAN: Duration = Duration::from_secs(5);

/// No request is pending.
const NOTHING: u64 = u64::MAX;

/// Requests to a source and its responses, in milliseconds since `began`.
#[derive(Debug)]
pub(super) struct SourceAnswers {
    began: Instant,
    /// Time of the last response; zero before the first.
    answered: AtomicU64,
    /// Last time at which the end of the source was known, by a response or by a poll that waited for a message.
    seen: AtomicU64,
    /// Time at which the response to the oldest pending request is overdue.
    due: AtomicU64,
    /// Time until which a broker that has answered another request is known to hold this one.
    held_until: AtomicU64,
}

impl SourceAnswers {
    pub(super) fn new() -> Self {
        let [answered, seen, held_until] = Default::default();
        Self { began: Instant::now(), answered, seen, due: AtomicU64::new(NOTHING), held_until }
    }

    /// Records a request with its maximum wait. A repeated request does not extend the time for the first.
    pub(super) fn ask(&self, within: Duration) {
        let due = self.now().saturating_add(milliseconds(within.saturating_add(ON_ITS_WAY)));
        // A value stored by another thread meanwhile is just as valid.
        let _asked_before = self.due.compare_exchange(NOTHING, due, Ordering::Relaxed, Ordering::Relaxed);
    }

    pub(super) fn answered(&self) {
        self.answered.store(self.now(), Ordering::Relaxed);
        self.looked();
    }

    /// Records a response to somebody else than the reader.
    pub(super) fn looked(&self) {
        self.seen.store(self.now(), Ordering::Relaxed);
        self.due.store(NOTHING, Ordering::Relaxed);
    }

    /// Records that the broker lives, and has no message for the pending request. Its response may then be late.
    pub(super) fn held(&self) {
        self.held_until.store(self.now().saturating_add(milliseconds(ON_ITS_WAY)), Ordering::Relaxed);
    }

    /// Records that the source cannot be asked. Whatever is awaited is overdue until the next response.
    pub(super) fn lost(&self) {
        self.due.store(0, Ordering::Relaxed);
        self.held_until.store(0, Ordering::Relaxed);
    }

    /// Records that no response is awaited any more. If one is overdue, this remains so until the next response.
    pub(super) fn give_up(&self) {
        if !self.is_overdue() && self.due.swap(NOTHING, Ordering::Relaxed) != NOTHING {
            self.seen.store(self.now(), Ordering::Relaxed);
        }
    }

    /// Time since the end of the source was known. Zero while a poll waits: the source answers as soon as it has more.
    pub(super) fn age(&self) -> Duration {
        let age = || self.now().saturating_sub(self.seen.load(Ordering::Relaxed));
        if self.is_polled() { Duration::ZERO } else { Duration::from_millis(age()) }
    }

    /// True while a request is pending and not overdue.
    pub(super) fn is_polled(&self) -> bool {
        self.due.load(Ordering::Relaxed) != NOTHING && !self.is_overdue()
    }

    pub(super) fn is_overdue(&self) -> bool {
        let due = self.due.load(Ordering::Relaxed);
        self.now() > self.held_until.load(Ordering::Relaxed).clamp(due, due.saturating_add(milliseconds(HOLD_SCAN)))
    }

    /// Returns true if there was a response after `moment`.
    pub(super) fn since(&self, moment: Instant) -> bool {
        let answered = self.began.checked_add(Duration::from_millis(self.answered.load(Ordering::Relaxed)));
        answered.is_some_and(|answered| answered > moment)
    }

    fn now(&self) -> u64 {
        milliseconds(self.began.elapsed())
    }
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(NOTHING)
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const WAIT: Duration = Duration::from_secs(15);
    const MOMENT: Duration = Duration::from_millis(1);

    #[tokio::test(start_paused = true)]
    async fn a_broker_that_lives_may_answer_a_held_pull_one_scan_late() {
        for (lives, late) in [(false, ON_ITS_WAY), (true, ON_ITS_WAY + HOLD_SCAN)] {
            let (answers, began) = (SourceAnswers::new(), Instant::now());
            answers.ask(WAIT);
            while !answers.is_overdue() {
                lives.then(|| answers.held());
                advance(Duration::from_secs(1)).await;
            }
            assert_eq!(began.elapsed(), WAIT + late + Duration::from_secs(1));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_question_is_overdue_behind_its_wait_until_an_answer_comes_however_often_it_is_asked() {
        let answers = SourceAnswers::new();
        answers.ask(WAIT);
        advance(WAIT + ON_ITS_WAY).await;
        assert!(!answers.is_overdue());
        answers.ask(WAIT);
        let before = Instant::now();
        advance(MOMENT).await;
        assert!(answers.is_overdue(), "the second question does not stand for an answer to the first");
        answers.give_up();
        answers.ask(WAIT);
        assert!(answers.is_overdue() && !answers.since(before));
        answers.answered();
        assert!(!answers.is_overdue() && answers.since(before) && !answers.since(Instant::now()));
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_gets_older_while_nobody_polls() {
        let answers = SourceAnswers::new();
        answers.ask(WAIT);
        advance(WAIT).await;
        assert_eq!(answers.age(), Duration::ZERO);
        answers.give_up();
        advance(WAIT).await;
        assert_eq!(answers.age(), WAIT);
        let before = Instant::now();
        advance(MOMENT).await;
        answers.looked();
        assert!(answers.age().is_zero() && !answers.since(before), "not an answer to the reader");
        answers.lost();
        advance(MOMENT).await;
        answers.give_up();
        assert!(answers.is_overdue());
        answers.looked();
        assert!(!answers.is_overdue());
    }

    #[tokio::test(start_paused = true)]
    async fn where_nothing_is_asked_nothing_is_overdue() {
        let answers = SourceAnswers::new();
        advance(WAIT * 9).await;
        assert!(!answers.is_overdue());
        answers.ask(WAIT);
        answers.give_up();
        advance(WAIT * 9).await;
        assert!(!answers.is_overdue());
    }
}
