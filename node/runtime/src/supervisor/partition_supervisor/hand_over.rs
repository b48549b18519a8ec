//! Releases a partition to the node that it moves to, as soon as its run here has ended.
//!
//! The proposal tells the next owner how far the partition was copied and whether requests may still be in flight. It
//! is repeated until it is committed, refused or no longer needed.
//! [`pending_releases`](crate::supervisor::pending_releases) decides whether the partition may be started in the
//! meantime.

use std::sync::Arc;
use std::time::Duration;

use actix::Context;
use causeway_core::command::Command;
use causeway_core::node::Predecessor;
use causeway_core::outcome::{Outcome, Refusal};
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::state::State;
use causeway_replication::{InFlight, OnItsWay};
use tokio::time::{error::Elapsed, sleep, timeout};

use crate::proposer::Proposer;
use crate::supervisor::partition_supervisor::{PROPOSAL_TIMEOUT, PartitionSupervisor, Subject};

/// Pause after a proposal that failed or has to be changed.
const RETRY: Duration = Duration::from_secs(1);

impl<P: Proposer> PartitionSupervisor<P> {
    /// Requests that may be in flight to the target of a partition. Knowledge of this process carries over to its next
    /// ownership if no other node owned the partition in between.
    pub(super) fn in_flight(&mut self, id: &PartitionId, partition: &Partition) -> Arc<InFlight> {
        let me = self.deps.me;
        let memory = self.memory.entry(id.clone()).or_default();
        let known = memory.in_flight.take().filter(|(epoch, _)| {
            let follows = epoch.next() == partition.epoch && partition.predecessor == Predecessor::Ended(me);
            *epoch == partition.epoch || follows
        });
        let in_flight = known.map_or_else(|| Arc::new(InFlight::after(partition.predecessor)), |(_, sends)| sends);
        memory.in_flight = Some((partition.epoch, Arc::clone(&in_flight)));
        in_flight
    }

    /// Releases a partition that does not run here.
    pub(super) fn release(&mut self, view: &State, id: &PartitionId, context: &mut Context<Self>) {
        let Some(partition) = view.partitions.get(id) else { return };
        let settled = self.in_flight(id, partition).now() == OnItsWay::Nothing;
        let epoch = partition.epoch;
        // A faulted partition takes no progress: the operator's decision is measured against the committed checkpoint.
        let progress = &self.deps.progress;
        let checkpoint = if partition.fault.is_none() { progress.uncommitted(id, epoch) } else { None };
        let node = self.deps.me;
        self.let_go(view, id, Command::Release { partition: id.clone(), node, epoch, checkpoint, settled }, context);
    }

    /// Begins the next ownership of a partition that stays here, so that an earlier release proposal is refused.
    pub(super) fn renew(&mut self, view: &State, id: &PartitionId, context: &mut Context<Self>) {
        let Some(partition) = view.partitions.get(id) else { return };
        let (node, epoch) = (self.deps.me, partition.epoch.next());
        self.let_go(view, id, Command::Assign { partition: id.clone(), node, epoch }, context);
    }

    /// Bounded: one proposal per partition at a time.
    fn let_go(&mut self, view: &State, id: &PartitionId, command: Command, context: &mut Context<Self>) {
        let Some(subject) = Subject::about(view, id) else { return };
        self.running.releases.proposed(id, subject.epoch);
        let proposer = self.deps.proposer.clone();
        let proposal = async move { timeout(PROPOSAL_TIMEOUT, proposer.propose(command)).await };
        self.when(context, proposal, |supervisor, answer, context| supervisor.let_go_of(subject, answer, context));
    }

    /// Handles the reply, or the timeout, of a proposal about an ownership.
    fn let_go_of(
        &mut self,
        subject: Subject,
        answer: Result<Result<Outcome, P::Error>, Elapsed>,
        context: &mut Context<Self>,
    ) {
        let Subject { stream, partition, epoch } = subject;
        let releases = &mut self.running.releases;
        let pause = match answer {
            Ok(Ok(Outcome::Refused(refusal))) => {
                tracing::info!(%stream, %partition, %epoch, %refusal, "partition is not let go of");
                // A newer view already shows the reason for this refusal, so decide again from that view at once.
                let is_shown = matches!(refusal, Refusal::NotMoving(_) | Refusal::StaleEpoch { .. });
                if matches!(refusal, Refusal::ProgressGoesBack(_)) {
                    // The committed checkpoint is further ahead.
                    self.deps.progress.forget(&partition, epoch);
                }
                (!is_shown).then_some(RETRY)
            }
            Ok(Ok(_)) => {
                tracing::info!(%stream, %partition, %epoch, "this ownership of the partition is over");
                releases.may_be_committed(&partition, epoch);
                self.deps.progress.forget(&partition, epoch);
                None
            }
            Ok(Err(error)) => {
                tracing::warn!(%stream, %partition, %epoch, %error, "proposal not committed; retrying");
                releases.may_be_committed(&partition, epoch);
                Some(RETRY)
            }
            Err(_) => {
                tracing::warn!(%stream, %partition, %epoch, "proposal timed out; retrying");
                releases.may_be_committed(&partition, epoch);
                Some(RETRY)
            }
        };
        let go_on = move |supervisor: &mut Self, context: &mut Context<Self>| {
            supervisor.running.releases.go_on(&partition, epoch);
            supervisor.due.insert(partition);
            supervisor.reconcile(context);
        };
        match pause {
            Some(pause) => self.when(context, sleep(pause), |supervisor, (), context| go_on(supervisor, context)),
            None => go_on(self, context),
        }
    }
}
