//! Replication progress of a partition.

use serde::{Deserialize, Serialize};

use crate::ids::{Epoch, Incarnation, RuleVersion};

/// A source message and its copy: the latest one known to be durable at the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LastCopy {
    /// Offset of the message in the source queue.
    pub source_offset: i64,
    /// Offset of its copy in the target queue.
    pub target_offset: i64,
}

/// Replication progress of a partition. Never ahead of what is durable at the target.
///
/// | field | allowed change within the same incarnations |
/// |---|---|
/// | `epoch` | must equal the partition's epoch |
/// | `source_next` | stay or grow |
/// | `target_next` | stay or grow |
/// | `rule_version` | stay or grow |
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Checkpoint {
    /// Ownership epoch in which this progress was made.
    pub epoch: Epoch,
    /// Version of the rules that were applied.
    pub rule_version: RuleVersion,
    /// First source offset that is neither durable at the target nor filtered out.
    pub source_next: i64,
    /// First target offset that recovery has to scan: after the last copy known to be durable, with no own copy in
    /// between.
    pub target_next: i64,
    /// Incarnation of the source queue that `source_next` refers to.
    pub source_incarnation: Incarnation,
    /// Incarnation of the target queue that `target_next` refers to.
    pub target_incarnation: Incarnation,
    /// Fingerprint of the source record at `source_next - 1`, to detect that the source was rolled back or re-created.
    /// Zero if that record has expired; none if it was not read.
    pub fingerprint: Option<u64>,
    /// Latest copy known to be durable. None before the first.
    pub last_copy: Option<LastCopy>,
}

/// Fingerprint of a record that retention has removed. Any record in its place belongs to a queue that began again.
pub const EXPIRED: u64 = 0;
