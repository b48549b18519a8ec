//! Knowledge about the end of a source queue that does not come from its reader.

use std::sync::atomic::Ordering;

use causeway_core::ids::Timestamp;

use super::{PartitionGauge, known};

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
        }
    }

    /// Last time at which everything was known to be durable at the target.
    pub(super) fn complete_at(&self) -> Option<Timestamp> {
        [&self.caught_up_at, &self.seen_empty_at].into_iter().filter_map(known).max().map(Timestamp)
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
}
