//! Nodes without brokers: faults of a cluster, an upgrade and the sealing key.

mod faults;
mod rolling_upgrade;
mod sealing_key;
