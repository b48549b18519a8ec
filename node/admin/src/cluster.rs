//! Resources of the cluster: nodes, sealing key, status, upgrade.

pub(crate) mod key_rotation;
pub mod node_changes;
pub mod nodes;
pub(crate) mod ready;
pub mod status;
pub(crate) mod upgrade;
