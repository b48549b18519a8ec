//! Fixtures shared by the unit tests of several crates.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

pub mod captured;
pub mod golden;
pub mod replica;
pub mod two_streams;
