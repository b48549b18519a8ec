//! Names a run in the log.

use causeway_core::command::Command;
use causeway_core::ids::Epoch;
use causeway_core::name::Name;
use causeway_core::outcome::Outcome;
use causeway_core::partition::PartitionId;
use causeway_core::state::State;

/// Fields of every log line about a run.
#[derive(Clone)]
pub(super) struct Subject {
    pub(super) stream: Name,
    pub(super) partition: PartitionId,
    pub(super) epoch: Epoch,
}

impl Subject {
    /// The current ownership of a partition.
    pub(super) fn about(view: &State, id: &PartitionId) -> Option<Self> {
        let stream = view.stream_name_of(id)?.clone();
        Some(Self { stream, partition: id.clone(), epoch: view.partitions.get(id)?.epoch })
    }

    /// Logs the committed consequence of an exit: a fault waits for an operator, a rewind heals by itself.
    pub(super) fn committed(&self, command: &Command, outcome: &Outcome) {
        let Self { stream, partition, epoch } = self;
        match command {
            Command::RaiseFault { fault, .. } if matches!(outcome, Outcome::NewEpoch(_)) => {
                tracing::warn!(%stream, %partition, %epoch, fault = fault.cause(), "a record is parked; copying goes on behind it");
            }
            Command::RaiseFault { fault, .. } => {
                let code = fault.code();
                tracing::error!(%stream, %partition, %epoch, %code, fault = fault.cause(), "partition stopped: action needed");
            }
            Command::Rewind { checkpoint, .. } => {
                let source_next = checkpoint.source_next;
                tracing::warn!(%stream, %partition, %epoch, source_next, "the target lost messages; copying goes back");
            }
            _ => {}
        }
    }
}
