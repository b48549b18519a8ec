//! Recovers after a crash or an ambiguous reply: reads the end of the target queue and continues after the last copy.

pub(crate) mod adoption;
#[cfg(test)]
pub(crate) mod duplicates;
pub mod expiry;
pub(crate) mod late;
pub mod offset_map;
pub(crate) mod recovery;
#[cfg(test)]
pub(crate) mod recovery_tests;
pub(crate) mod settle;
pub mod shared_queue;
pub(crate) mod tail;
pub(crate) mod watch;
#[cfg(test)]
pub(crate) mod watch_tests;
