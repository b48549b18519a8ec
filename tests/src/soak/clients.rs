//! Services with the clients that people run, in their default settings, through moves with rolling restarts. Each
//! loses nothing, or Causeway names it.
//!
//! Reading order: [`service`] (starts one), [`verdict`] (judges it after a move), [`command`] (the soak).

pub mod command;
pub mod service;
pub mod verdict;
