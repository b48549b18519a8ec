//! Stops a reader whose source has lost messages, unless its settings or an operator let it continue.

use std::ops::Range;
use std::time::Duration;

use causeway_core::bus::{OnLoss, Skip};
use causeway_core::privacy::Reason;

use super::run::{Ended, Run};

const REPLACED: &str = "its queue was truncated or created again, so unread events may be lost";

/// Stands for the queue of the events that a move leaves behind. No broker has a `:` in its name.
const UNCOPIED: &str = "link:uncopied";
/// Stands for the queue of the times that a schedule has missed.
const MISSED: &str = "schedule:missed";
/// Interval at which a reader that is about to stop checks whether its deliveries are done.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

impl Run {
    /// Passes offsets that are gone, or stops there.
    pub async fn pass_gap(&self, lane: &str, offsets: Range<i64>) -> Result<(), Ended> {
        if self.on_loss == OnLoss::Continue {
            return Ok(());
        }
        self.wait_until_done(lane, offsets.start).await?;
        let why = format!("{} events were gone before they were read", offsets.end.abs_diff(offsets.start));
        self.stop_at(Skip { queue: lane.to_owned(), offsets }, None, Reason::public(why));
        Err(Ended)
    }

    #[must_use]
    pub fn stops_at_loss(&self) -> bool {
        self.on_loss == OnLoss::Stop
    }

    /// Passes the missed times of a schedule if an operator has skipped them, or stops. `first` identifies them.
    pub fn pass_missed_times(&self, first: i64, count: u64) -> Result<(), Ended> {
        if self.skipped_until(MISSED, first).is_some() {
            return Ok(());
        }
        let why = format!("at least {count} scheduled times were missed, which are too many to make up");
        let offsets = first..first.saturating_add_unsigned(count);
        self.stop_at(Skip { queue: MISSED.to_owned(), offsets }, None, Reason::public(why));
        Err(Ended)
    }

    /// Waits until all that was read before `next` is done. The source cannot return those messages again.
    pub(super) async fn wait_until_done(&self, lane: &str, next: i64) -> Result<(), Ended> {
        while self.position(lane).is_some_and(|position| position.next != next) {
            self.sleep(CHECK_INTERVAL).await?;
        }
        Ok(())
    }

    /// Permits reading a truncated or recreated queue again, or stops. One decision covers all queues in which the
    /// reader has not moved since, because a topic is recreated as a whole.
    pub fn pass_replacement(&self, lane: &str) -> Result<(), Ended> {
        let position = self.position(lane);
        let is_decided = self.reader.skips.iter().any(Skip::is_replacement)
            && position.as_ref() == self.reader.progress.positions.get(lane);
        if self.on_loss == OnLoss::Continue || is_decided {
            self.forget_skips(lane);
            return Ok(());
        }
        let at = Skip::replacement(lane, position.map_or(0, |position| position.next));
        self.stop_at(at, None, Reason::public(REPLACED.to_owned()));
        Err(Ended)
    }

    /// Number of the events without a copy that an operator has not skipped yet.
    pub(super) fn unskipped(&self, uncopied: u64) -> u64 {
        uncopied.saturating_sub(self.skipped_uncopied().unsigned_abs())
    }

    /// Lets a move leave so many further events behind, or stops.
    pub(super) fn pass_uncopied(&self, count: u64) -> Result<(), Ended> {
        if self.on_loss == OnLoss::Continue || count == 0 {
            return Ok(());
        }
        let from = self.skipped_uncopied();
        let why = format!("{count} events were gone before they were read: the new primary has no copy of them");
        self.stop_at(
            Skip { queue: UNCOPIED.to_owned(), offsets: from..from.saturating_add_unsigned(count) },
            None,
            Reason::public(why),
        );
        Err(Ended)
    }

    fn skipped_uncopied(&self) -> i64 {
        let skips = self.reader.skips.iter().filter(|skip| skip.queue == UNCOPIED);
        skips.map(|skip| skip.offsets.end).max().unwrap_or(0)
    }
}
