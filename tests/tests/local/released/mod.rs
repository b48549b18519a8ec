//! Checks that everything the released builds understood goes on working: commands, configuration,
//! requests, metrics, error codes, and the data that they wrote.
//!
//! `tests/released` holds what those builds printed and stored; its README says how. A change that breaks one of these
//! tests breaks somebody's scripts, dashboards or cluster: keep the old word as an alias.

mod api;
mod commands;
mod configuration;
mod data;
mod metrics;
mod pages;
