//! Finds out what a move would do, and what stands against it. Dry runs and operations use the same findings.

pub mod failover;
pub mod switchover;
