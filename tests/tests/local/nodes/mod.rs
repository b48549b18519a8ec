//! Nodes without brokers: faults of a cluster, upgrades and the sealing key.

mod conversion;
mod faults;
mod rolling_upgrade;
mod sealing_key;
