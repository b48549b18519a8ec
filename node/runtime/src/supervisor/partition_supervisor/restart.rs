//! Ends all runs of a process, and tells the next one where no request can be in flight.
//!
//! That knowledge holds for one ownership, as it does within a process: the next run skips its wait only if its epoch
//! follows directly, and this node was the owner before.

use std::sync::Arc;

use actix::{Handler, Message, MessageResult};
use causeway_cluster::settled::Settled;
use causeway_replication::{InFlight, OnItsWay};
use tokio::sync::watch;

use super::PartitionSupervisor;
use crate::proposer::Proposer;

/// Stops every run, and starts and releases nothing any more. Returns the number of runs, which goes down to zero.
#[derive(Debug, Message)]
#[rtype(result = "watch::Receiver<usize>")]
pub struct Drain;

/// Asks for the ownerships whose runs have ended with every send answered. There are none before [`Drain`].
#[derive(Debug, Message)]
#[rtype(result = "Settled")]
pub struct ListSettled;

impl<P: Proposer> PartitionSupervisor<P> {
    /// Takes over what the previous process of this node knew when it stopped.
    #[must_use]
    pub fn after(mut self, settled: Settled) -> Self {
        for (id, epoch) in settled {
            self.memory.entry(id).or_default().in_flight = Some((epoch, Arc::new(InFlight::answered())));
        }
        self
    }
}

impl<P: Proposer> Handler<Drain> for PartitionSupervisor<P> {
    type Result = MessageResult<Drain>;

    fn handle(&mut self, _: Drain, _: &mut Self::Context) -> Self::Result {
        self.draining = true;
        self.readers.values().for_each(|run| run.end.stop());
        let view = self.deps.proposer.view();
        for id in self.slots.keys().cloned().collect::<Vec<_>>() {
            self.stop(&view, &id);
        }
        MessageResult(self.runs.subscribe())
    }
}

impl<P: Proposer> Handler<ListSettled> for PartitionSupervisor<P> {
    type Result = MessageResult<ListSettled>;

    fn handle(&mut self, _: ListSettled, _: &mut Self::Context) -> Self::Result {
        let ended = self.memory.iter().filter(|(id, _)| self.draining && !self.running.runs.contains_key(*id));
        let settled = ended.filter_map(|(id, memory)| {
            let (epoch, in_flight) = memory.in_flight.as_ref()?;
            matches!(in_flight.now(), OnItsWay::Nothing | OnItsWay::Uncovered).then(|| (id.clone(), *epoch))
        });
        MessageResult(settled.collect())
    }
}
