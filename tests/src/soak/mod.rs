//! Long tests for a release: `causeway-soak NAME`.
//!
//! [`fidelity`], [`crash`], [`failover`], [`chaos`], [`promotion`], [`slave_reads`], [`rotation`], [`events`],
//! [`follow`] and [`sql92`] have a short form in `tests/tests`, for every change. [`clients`], [`crowd`],
//! [`api_fuzz`], [`links`], [`masters`], [`upgrade`] and `shapes` have none. [`command`] reads the arguments and writes
//! the reports.

pub mod api_fuzz;
pub mod chaos;
pub mod clients;
pub mod command;
mod compare;
pub mod crash;
pub mod crowd;
pub mod events;
pub mod failover;
pub mod fidelity;
pub mod follow;
pub mod ledger;
pub mod links;
pub mod masters;
pub mod promotion;
pub mod rotation;
mod shapes;
pub mod slave_reads;
pub mod sql92;
pub mod upgrade;
