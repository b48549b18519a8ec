//! Checks that the commands and the configuration of the previous release go on working, and the requests, metrics,
//! error codes and data of every release.
//!
//! `tests/released` holds what those builds printed and stored; its README says how. A change that breaks one of these
//! tests breaks somebody's scripts, dashboards or cluster.

mod api;
mod commands;
mod configuration;
mod data;
mod metrics;
mod pages;
