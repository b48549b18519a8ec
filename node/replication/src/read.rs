//! Reads the source: fetches, validates, reads ahead, throttles cold reads.

pub mod budget;
pub(crate) mod cold_reads;
pub mod cursor;
pub(crate) mod fetch;
#[cfg(test)]
pub(crate) mod fetch_tests;
pub mod recreation;
pub(crate) mod source;
pub(crate) mod start;
pub mod validate;
