//! Keeps the offsets of consumer groups at the standby.
//!
//! - Reading: [`groups`] compares offsets at both ends, with the [`translator`], `way_back` (messages produced at the
//!   target) and [`pops`] (popped but unacknowledged messages). [`stream_groups`] only show the progress of streams.
//!   [`skips`] counts the messages that a move would cost each group.
//! - Deciding: `policy`, with `idle_groups` (consumers that have left and are still connected) and `shared_queues`.
//! - Writing: [`sync`] takes the groups in `turns`, records the [`written`] offsets, and uses `group_creation`,
//!   [`mod@write`] and the `failure_log`. [`drills`] create test groups. `leftovers` cleans up.

pub mod drills;
mod failure_log;
mod group_creation;
pub mod groups;
mod idle_groups;
pub(crate) mod leftovers;
pub(crate) mod needs;
pub(crate) mod policy;
pub mod pops;
mod shared_queues;
pub mod skips;
pub(crate) mod stopped;
pub mod stream_groups;
pub mod sync;
pub mod translator;
mod turns;
mod way_back;
pub mod write;
pub mod written;
