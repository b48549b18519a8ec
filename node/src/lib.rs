//! The program `causeway`: commands, configuration, and the start and stop of a node.
//!
//! Reading order: [`app`] (start and stop), [`config`], [`cli`], [`shutdown`]. `causeway-runtime` contains the parts
//! that run on a node, `causeway-replication` the data path, and `causeway-admin` the HTTP API.

pub mod app;
#[cfg(feature = "cli")]
pub mod cli;
pub mod config;
pub mod logs;
pub mod printable;
pub mod shutdown;
