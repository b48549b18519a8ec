//! Disaster recovery: keeps the standby of each link ready, checks that it is, and moves applications there.
//!
//! Each module uses only those above it in this list:
//!
//! 1. [`links`]: background work at the instances, and the steps of a switchover or failover
//! 2. [`context`]; [`summary`], [`group_list`] and [`clients`], which describe a link
//! 3. [`readiness`], and the [`plan`] of a move
//! 4. [`sites`], [`failover_rule`], [`settings_sync`], [`monitor`], [`migration`]
//!
//! It knows neither HTTP nor users. Callers pass the part of the state that a user may see.

pub mod clients;
pub mod context;
pub mod delayed;
pub mod failover_rule;
pub mod group_list;
pub mod links;
pub mod migration;
pub mod monitor;
pub mod moves;
pub mod observe;
pub mod offsets;
pub mod plan;
pub mod readiness;
pub mod settings;
pub mod settings_sync;
#[cfg(test)]
mod simulation;
pub mod sites;
pub mod summary;
pub mod text;
pub mod topics;
