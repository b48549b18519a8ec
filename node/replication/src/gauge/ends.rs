//! Knowledge about the end of a source queue that does not come from its reader.

use std::sync::atomic::Ordering;
use std::time::Duration;

use causeway_core::ids::Timestamp;

use super::{PartitionGauge, UNKNOWN, known};

impl PartitionGauge {
    /// Sets the end of a source queue that nobody reads, as of `asked_at`. `copied` is the next offset that was
    /// committed before then.
    pub fn set_source_end(&self, maximum: i64, copied: Option<i64>, asked_at: Timestamp) {
        self.source_maximum.store(maximum, Ordering::Relaxed);
        self.answers.looked();
        let has_shrunk = copied.is_some_and(|next| next > maximum);
        let had_shrunk = self.has_shrunk.fetch_or(has_shrunk, Ordering::Relaxed);
        if !had_shrunk && copied.max(known(&self.durable_next)) == Some(maximum) {
            self.seen_empty_at.store(asked_at.0, Ordering::Relaxed);
        } else {
            self.quiet_at.store(UNKNOWN, Ordering::Relaxed);
        }
    }

    /// Records that a partition without a run had nothing to copy before `end`, as of `asked_at`. Its lag is known
    /// until the next look is overdue.
    pub fn set_dormant(&self, end: i64, asked_at: Timestamp, next_look: Duration) {
        self.dormant.store(true, Ordering::Relaxed);
        self.set_source(end, end);
        self.set_durable(end, None);
        self.trusts_poll.store(false, Ordering::Relaxed);
        self.seen_empty_at.store(asked_at.0, Ordering::Relaxed);
        self.answers.answered();
        self.answers.ask(next_look);
    }

    /// End of the source queue, if everything is durable at the target and a pull waits there at the master.
    #[must_use]
    pub fn waits_at(&self) -> Option<i64> {
        let waits = self.trusts_poll.load(Ordering::Relaxed) && self.answers.is_polled();
        known(&self.source_maximum).filter(|end| waits && known(&self.durable_next) == Some(*end))
    }

    /// True if a run has copied a message that is at most so old, and has not lost the source since.
    #[must_use]
    pub fn has_recent_copy(&self, within: Duration, now: Timestamp) -> bool {
        let age = known(&self.newest_store_timestamp).map(|stored| now.0.abs_diff(self.stored_at(stored).0));
        self.runs.load(Ordering::Acquire)
            && self.trusts_poll.load(Ordering::Relaxed)
            && age.is_some_and(|age| Duration::from_millis(age) <= within)
    }

    /// Records that a pull which waited at the end returned a message `now`. It could have done so at `due`.
    pub fn set_delivered(&self, due: Timestamp, now: Timestamp) {
        self.delivery_delay.store(now.0.saturating_sub(due.0).max(0), Ordering::Relaxed);
        self.delivered_at.store(now.0, Ordering::Relaxed);
    }

    /// Milliseconds by which the last such message was late. None if it came before `since`.
    #[must_use]
    pub fn delivery_delay(&self, since: Timestamp) -> Option<i64> {
        known(&self.delivered_at).filter(|at| *at >= since.0).map(|_| self.delivery_delay.load(Ordering::Relaxed))
    }

    /// Records that the broker lives, and had no message for the pull at `end` as of this time.
    pub fn confirm_quiet(&self, end: i64, as_of: Timestamp) {
        if self.waits_at() == Some(end) {
            self.quiet_at.store(as_of.0, Ordering::Relaxed);
            self.answers.held();
        }
    }

    /// Records that the queue ends at `found`, although a pull waits at `end`. That pull proves nothing.
    pub fn refute_quiet(&self, end: i64, found: i64) {
        if self.waits_at() == Some(end) {
            self.trusts_poll.store(false, Ordering::Relaxed);
            self.quiet_at.store(UNKNOWN, Ordering::Relaxed);
            self.has_shrunk.fetch_or(found < end, Ordering::Relaxed);
        }
    }

    /// Last time at which everything was known to be durable at the target.
    pub(super) fn complete_at(&self) -> Option<Timestamp> {
        [&self.caught_up_at, &self.seen_empty_at, &self.quiet_at].into_iter().filter_map(known).max().map(Timestamp)
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::Epoch;

    use super::*;

    /// All of 100 messages were copied at time 1.
    fn caught_up() -> PartitionGauge {
        let gauge = PartitionGauge::new(Epoch(1), Timestamp(0));
        gauge.set_source(100, 100);
        gauge.set_durable(100, None);
        gauge.set_caught_up(Timestamp(1));
        gauge
    }

    #[test]
    fn a_queue_that_shrank_has_no_known_lag_however_far_it_grows() {
        let gauge = caught_up();
        let shown = || (gauge.figures().lag_messages(), gauge.figures().caught_up_at);
        for end in [30, 100, 130] {
            gauge.set_source_end(end, Some(100), Timestamp(5));
            assert_eq!(shown(), (None, None), "{end}");
        }
        gauge.set_source(100, 130);
        assert_eq!(shown(), (Some(30), Some(Timestamp(1))), "a run has recognised it");
    }

    #[test]
    fn only_a_pull_at_the_end_of_a_master_can_be_confirmed() {
        let is_confirmed = |change: fn(&PartitionGauge)| {
            let gauge = caught_up();
            gauge.source_asked(std::time::Duration::from_secs(60));
            change(&gauge);
            gauge.confirm_quiet(100, Timestamp(9));
            gauge.figures().caught_up_at == Some(Timestamp(9))
        };
        assert!(is_confirmed(|_| ()));
        assert!(!is_confirmed(PartitionGauge::source_left) && !is_confirmed(PartitionGauge::source_lost));
        assert!(!is_confirmed(|gauge| gauge.set_source_of_slave(100, 100)));
        assert!(!is_confirmed(|gauge| gauge.set_source(101, 101)));
        assert!(!is_confirmed(|gauge| gauge.refute_quiet(100, 101)));
    }
}
