//! Disaster recovery: keeps the standby of each link ready, checks that it is, and moves applications there.
//!
//! Each module uses only those above it in this list:
//!
//! 1. [`links`]: parts that all others share
//! 2. [`topics`], [`offsets`], [`settings`] and [`delayed`]: background work that keeps the standby ready
//! 3. [`context`]; [`loss`], [`summary`], [`group_list`], [`drills`], [`clients`], [`own_offsets`] and [`roll_call`],
//!    which describe a link
//! 4. [`health`] and [`observe`] read facts, and the [`judge`] turns them into findings and verdicts
//! 5. [`readiness`], [`moves`], [`sites`], [`failover_rule`], [`monitor`], [`headline`] and [`migration`] ask the
//!    judge; [`settings_sync`] aligns settings
//!
//! It knows neither HTTP nor users. Callers pass the part of the state that a user may see.

pub mod chores;
pub mod clients;
pub mod context;
pub mod delayed;
pub mod drills;
pub mod failover_rule;
pub mod group_list;
pub mod headline;
pub mod health;
pub mod judge;
pub mod links;
pub mod loss;
pub mod migration;
pub mod monitor;
pub mod moves;
pub mod observe;
pub mod offsets;
pub mod own_offsets;
pub mod readiness;
pub mod roll_call;
pub mod settings;
pub mod settings_sync;
pub mod sites;
pub mod stranded;
pub mod summary;
pub mod text;
pub mod topics;
