//! Writes to the target: batches, sends, durability, dead letters.

pub mod batching;
#[cfg(test)]
pub(crate) mod batching_tests;
pub(crate) mod buffers;
pub mod dead_letters;
pub(crate) mod durability;
pub(crate) mod link_throttle;
pub mod replay;
pub(crate) mod resend;
pub(crate) mod send_errors;
pub(crate) mod sink;
pub(crate) mod throttle;
