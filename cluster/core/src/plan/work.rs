//! Partitions and readers as the planner sees them: work with an owner.

use crate::bus::{BusCommand, ReaderId};
use crate::command::Command;
use crate::ids::{Epoch, NodeId};
use crate::partition::PartitionId;
use crate::state::State;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work<'a> {
    Partition(&'a PartitionId),
    Reader(&'a ReaderId),
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Ownership {
    pub(super) owner: Option<NodeId>,
    pub(super) epoch: Epoch,
    /// True if the owner is asked to release the work.
    pub(super) is_moving: bool,
    /// The next owner. That of a reader is chosen after its release.
    pub(super) moving_to: Option<NodeId>,
}

pub(super) fn all(view: &State) -> impl Iterator<Item = (Work<'_>, Ownership)> {
    let partitions = view.partitions.iter().map(|(id, partition)| {
        let (owner, epoch, moving_to) = (partition.owner, partition.epoch, partition.moving_to);
        (Work::Partition(id), Ownership { owner, epoch, is_moving: moving_to.is_some(), moving_to })
    });
    partitions.chain(view.readers.iter().map(|(id, reader)| {
        (
            Work::Reader(id),
            Ownership { owner: reader.owner, epoch: reader.epoch, is_moving: reader.revoked, moving_to: None },
        )
    }))
}

impl Work<'_> {
    /// Ends the ownership of this epoch without asking the owner.
    pub(super) fn assign(self, epoch: Epoch, node: NodeId) -> Command {
        match self {
            Self::Partition(id) => Command::Assign { partition: id.clone(), node, epoch: epoch.next() },
            Self::Reader(id) => Command::Bus(BusCommand::Assign { reader: id.clone(), epoch, node }),
        }
    }

    /// Asks the owner of this epoch to release the work.
    pub(super) fn move_to(self, epoch: Epoch, to: NodeId) -> Command {
        match self {
            Self::Partition(id) => Command::Move { partition: id.clone(), epoch, to },
            Self::Reader(id) => Command::Bus(BusCommand::Revoke { reader: id.clone(), epoch }),
        }
    }
}

/// The node that a command takes work from without a release.
#[must_use]
pub fn loser(view: &State, command: &Command) -> Option<NodeId> {
    let (owner, next) = match command {
        Command::Assign { partition, node, .. } => (view.partitions.get(partition)?.owner, node),
        Command::Bus(BusCommand::Assign { reader, node, .. }) => (view.readers.get(reader)?.owner, node),
        _ => return None,
    };
    owner.filter(|owner| owner != next)
}
