//! Commands that restore the protection of a link after a loss.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::ids::{StreamId, Timestamp};
use crate::name::Name;
use crate::overlap::Overlap;
use crate::partition::PartitionId;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecoveryCommand {
    /// An instance has lost messages that these streams have read or written. Their topics get new streams.
    NoteLoss { instance: Name, streams: Vec<StreamId> },
    /// The same for all topics of a link at its standby, with the brokers that are there now.
    Refill { link: Name },
    /// Gives the place of an instance in all links to another one.
    Replace { instance: Name, by: Name },
    /// Stops a stream and its opposite until their topics are compared.
    Compare { stream: StreamId },
    /// Commits a comparison, and lets its streams run. Ignored if one of them has changed since.
    Compared { streams: Vec<ComparedStream> },
    /// A refill that waits for all brokers of the link except these, given by instance and name.
    RefillWithout { link: Name, silent: BTreeSet<(Name, String)> },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComparedStream {
    pub stream: StreamId,
    /// [`Stream::comparing_since`](crate::stream::Stream::comparing_since) at the start of the comparison.
    pub since: Timestamp,
    pub partitions: Vec<ComparedPartition>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComparedPartition {
    pub partition: PartitionId,
    /// A partition without a checkpoint begins at the start of its compared range.
    pub overlap: Overlap,
    /// Fingerprint of the source record before that range.
    pub fingerprint: Option<u64>,
}
