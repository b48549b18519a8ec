//! Starts and stops the readers that this node owns. They retry within their runs, so they have no back-off.

use std::collections::BTreeMap;
use std::sync::Arc;

use actix::{Actor as _, AsyncContext as _, Context, Handler};
use causeway_core::bus::ReaderId;
use causeway_core::state::State;
use causeway_replication::lease::LeaseGuard;
use tokio::time::sleep;

use super::{Deps, PAUSE, PartitionSupervisor};
use crate::proposer::Proposer;
use crate::readers::drive;
use crate::readers::run::Run;
use crate::supervisor::run_actor::{RunActor, RunEnded};

/// Runs whose last progress is not committed yet.
pub(super) type Runs = BTreeMap<ReaderId, Arc<Run>>;

impl<P: Proposer> PartitionSupervisor<P> {
    pub(super) fn reconcile_readers(
        &mut self,
        view: &Arc<State>,
        lease: Option<&LeaseGuard>,
        context: &mut Context<Self>,
    ) {
        self.readers.values().filter(|run| !run.is_current(view)).for_each(|run| run.end.stop());
        for (id, reader) in &view.readers {
            if reader.owner == Some(self.deps.me) && reader.runs() && !self.readers.contains_key(id) {
                let Some(lease) = lease else { return self.wake_with_lease(context) };
                self.start_reader(view, id, lease.clone(), context);
            }
        }
    }

    fn start_reader(&mut self, view: &Arc<State>, id: &ReaderId, lease: LeaseGuard, context: &Context<Self>) {
        let Deps { proposer, readers, shared, progress, .. } = &self.deps;
        let Some(run) = Run::new(id, (view, proposer.watch()), lease, Arc::clone(&readers.feeds)).map(Arc::new) else {
            return;
        };
        progress.readers.watch(Arc::clone(&run));
        self.readers.insert(id.clone(), Arc::clone(&run));
        let (view, work, instances, proposer) =
            (Arc::clone(view), Arc::clone(&readers.work), Arc::clone(&shared.instances), proposer.clone());
        let actor = RunActor::new(
            id.clone(),
            Box::new(|| Box::pin(drive(run, view, work, instances, proposer))),
            context.address().recipient(),
        );
        self.next_arbiter = self.next_arbiter.wrapping_add(1);
        match self.next_arbiter.checked_rem(readers.arbiters.len()).and_then(|place| readers.arbiters.get(place)) {
            Some(arbiter) => RunActor::start_in_arbiter(arbiter, move |_| actor),
            None => actor.start(),
        };
        self.running_readers += 1;
        self.count_runs();
    }
}

impl<P: Proposer> Handler<RunEnded<ReaderId>> for PartitionSupervisor<P> {
    type Result = ();

    fn handle(&mut self, RunEnded { id, .. }: RunEnded<ReaderId>, context: &mut Self::Context) {
        let committed = self.deps.progress.end_reader(&id);
        self.running_readers -= 1;
        self.count_runs();
        self.when(context, futures::future::join(committed, sleep(PAUSE)), move |supervisor, _, context| {
            supervisor.readers.remove(&id);
            supervisor.reconcile(context);
        });
    }
}
