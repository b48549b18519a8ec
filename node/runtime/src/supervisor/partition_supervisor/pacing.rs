//! Keeps reconciliations from taking the whole thread.
//!
//! Each one goes through the partitions that are due, and each run that ends asks for one. When a large instance
//! is lost, that would leave no time for its failover, which runs on the same thread. So a pause follows each
//! reconciliation, and all events within it share the next one.

use std::time::Duration;

use actix::{AsyncContext as _, Context};
use tokio::time::Instant;

use super::PartitionSupervisor;
use crate::proposer::Proposer;

/// Pause for each such partition and for each stream, about four times what its reconciliation takes.
const PAUSE_OF_PARTITION: Duration = Duration::from_micros(10);

#[derive(Debug, Default)]
pub(super) struct Pacing {
    /// End of the pause after the last reconciliation.
    pause_ends: Option<Instant>,
    /// A timer already waits for that end.
    is_due: bool,
}

impl<P: Proposer> PartitionSupervisor<P> {
    /// Reconciles now, or at the end of the current pause.
    pub(super) fn reconcile(&mut self, context: &mut Context<Self>) {
        if self.pacing.is_due {
            return;
        }
        let left = self.pacing.pause_ends.map(|end| end.saturating_duration_since(Instant::now()));
        if let Some(left) = left.filter(|left| !left.is_zero()) {
            self.pacing.is_due = true;
            context.run_later(left, Self::reconcile_and_pause);
        } else {
            self.reconcile_and_pause(context);
        }
    }

    fn reconcile_and_pause(&mut self, context: &mut Context<Self>) {
        let partitions =
            u32::try_from(self.reconcile_now(context).saturating_add(self.seen.streams.len())).unwrap_or(u32::MAX);
        let pause_ends = Instant::now().checked_add(PAUSE_OF_PARTITION.saturating_mul(partitions));
        self.pacing = Pacing { pause_ends, is_due: false };
    }
}
