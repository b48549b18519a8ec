//! Holds that everything commit edc43e9 understood goes on working: commands, configuration, requests, metrics, error
//! codes, and the data directories that it wrote.
//!
//! `tests/released` holds what that build printed and stored; its README says how. A change that breaks one of these
//! tests breaks somebody's scripts, dashboards or cluster: keep the old word as an alias.

mod api;
mod commands;
mod configuration;
mod metrics;
mod pages;
