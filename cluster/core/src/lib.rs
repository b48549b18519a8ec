//! Vocabulary and replicated state machine of Causeway.
//!
//! Everything in this crate is deterministic: no clock, randomness, I/O or threads. Time comes from the
//! [`command::Envelope`], ids come from the log index or the proposer, and all maps are ordered. Replicas that apply
//! the same log therefore have identical [`state::State`].
//!
//! Suggested reading order: [`ids`], [`instance`], [`network`], [`topic`], [`stream`], [`rules`], [`delivery`],
//! [`link`], [`operation`], [`site`], [`queue_part`], [`source_queue`], [`partition`], [`checkpoint`],
//! [`group_offset`], [`node`], [`user`], [`provenance`], [`command`], [`outcome`], [`state`], `extension`,
//! [`frozen`], [`compat`], [`error_code`].

pub mod about;
pub mod audit;
pub mod backoff;
pub mod bus;
pub mod checkpoint;
pub mod clock;
pub mod codec;
pub mod command;
pub mod compat;
pub mod delayed;
pub mod delivery;
pub mod error_code;
mod extension;
pub mod failover_rule;
pub mod fault;
pub mod file_text;
pub mod findings;
pub mod format;
pub mod frozen;
pub mod group_offset;
pub mod ids;
pub mod instance;
pub mod link;
pub mod name;
pub mod network;
pub mod node;
pub mod objective;
pub mod operation;
pub mod outcome;
pub mod overlap;
pub mod ownerships;
pub mod partition;
mod pattern;
pub mod plan;
pub mod privacy;
pub mod provenance;
pub mod queue_part;
pub mod rate_limit;
pub mod rules;
pub mod run_state;
pub mod session;
pub mod settings_sync;
pub mod shared_map;
pub mod site;
pub mod skip;
pub mod source_queue;
pub mod state;
pub mod stream;
pub mod topic;
pub mod user;
pub mod verified;
mod version;
