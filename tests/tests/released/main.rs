//! Holds that everything commit edc43e9 understood goes on working: commands, configuration, requests, metrics, error
//! codes, and the data directories that it wrote.
//!
//! `tests/released` holds what that build printed and stored; its README says how. A change that breaks one of these
//! tests breaks somebody's scripts, dashboards or cluster: keep the old word as an alias.

mod api;
mod commands;
mod configuration;
mod data;
mod metrics;
mod pages;
mod way_back;

use std::path::{Path, PathBuf};

/// A file or folder of the repository.
fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().join(name)
}

fn read(name: &str) -> String {
    std::fs::read_to_string(path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// A file of the released build.
fn released(name: &str) -> String {
    read(&format!("tests/released/{name}"))
}

/// Fails with everything that is missing.
#[track_caller]
fn assert_none(missing: &[String], what: &str) {
    assert!(missing.is_empty(), "{what}:\n  {}", missing.join("\n  "));
}
