//! Keeps reconciliations from taking the whole thread.
//!
//! Each one goes through all partitions, and each run that ends asks for one. When an instance with thousands of queues
//! is lost, that would leave no time for its failover, which runs on the same thread.

use std::time::Duration;

use actix::{AsyncContext as _, Context};

use super::PartitionSupervisor;
use crate::proposer::Proposer;

/// Number of partitions up to which each event gets its own reconciliation.
const FEW: usize = 2_000;

/// Pause for each partition, about four times what its reconciliation takes.
const PAUSE_OF_PARTITION: Duration = Duration::from_micros(10);

impl<P: Proposer> PartitionSupervisor<P> {
    /// Reconciles now. With many partitions, does so once after a pause, for all events until then.
    pub(super) fn reconcile(&mut self, context: &mut Context<Self>) {
        let partitions = self.deps.proposer.view().partitions.len();
        if partitions <= FEW {
            self.reconcile_now(context);
        } else if !std::mem::replace(&mut self.is_due, true) {
            let pause = PAUSE_OF_PARTITION.saturating_mul(u32::try_from(partitions).unwrap_or(u32::MAX));
            context.run_later(pause, |supervisor, context| {
                supervisor.is_due = false;
                supervisor.reconcile_now(context);
            });
        }
    }
}
