//! Resources of the cluster: nodes, sealing key, status.

pub(crate) mod key_rotation;
pub mod node_changes;
pub mod nodes;
pub(crate) mod ready;
pub mod status;
#[cfg(feature = "next-commands")]
pub(crate) mod upgrade_test;
