//! Arguments of `causeway migration ...`.

use std::path::PathBuf;

use causeway_api::migration::{USUAL_BYTES_PER_SECOND, USUAL_QUIET_SECONDS};
use causeway_core::link::Pattern;
use clap::{Args, Subcommand};

use crate::cli::args::{Change, Wait};

/// Migrations.
#[derive(Debug, Subcommand)]
pub enum MigrationCommand {
    /// Find what would break in a migration, and propose waves
    ///
    /// A wave is a set of topics and groups that move together, by one link. Changes nothing at the instances. Exits
    /// with 1 if it finds a problem.
    Assess(AssessArguments),
    /// Check that the old instance can be shut down
    ///
    /// Looks for remaining clients, messages and transactions, and accounts for each topic and group. Exits with 4 if
    /// the instance is still needed.
    Finish(FinishArguments),
}

#[derive(Debug, Args)]
pub struct AssessArguments {
    /// Instance to migrate from
    pub old: String,
    /// Instance to migrate to
    pub new: Option<String>,
    /// Save the waves to a new file for causeway apply
    #[arg(long, value_name = "FILE", requires = "new")]
    pub waves: Option<PathBuf>,
    /// Bandwidth to assume for the time estimate
    #[arg(long, value_name = "BYTES", default_value_t = USUAL_BYTES_PER_SECOND)]
    pub bytes_per_second: u64,
    /// List users even without TLS; their passwords are sent in plain text
    #[arg(long)]
    pub without_tls: bool,
}

#[derive(Debug, Args)]
pub struct FinishArguments {
    /// Instance to migrate from
    pub old: String,
    /// Check only the topics of this link (repeatable)
    #[arg(long = "link", value_name = "NAME")]
    pub links: Vec<String>,
    /// Also save the report to a new file, as JSON
    #[arg(long, value_name = "FILE", conflicts_with = "dry_run")]
    pub account: Option<PathBuf>,
    /// Abandon the remaining messages of these topics (repeatable)
    #[arg(long = "abandon-topic", value_name = "PATTERN")]
    pub abandon_topics: Vec<Pattern>,
    /// Abandon the clients, backlog, retries and dead letters of these groups (repeatable)
    #[arg(long = "abandon-group", value_name = "PATTERN")]
    pub abandon_groups: Vec<Pattern>,
    /// Ignore these brokers, which are gone for good (repeatable)
    #[arg(long = "abandon-broker", value_name = "PATTERN")]
    pub abandon_brokers: Vec<Pattern>,
    /// Require that no producer has sent for this long
    #[arg(long, value_name = "SECONDS", default_value_t = USUAL_QUIET_SECONDS)]
    pub quiet_seconds: u32,
    #[command(flatten)]
    pub change: Change,
    #[command(flatten)]
    pub wait: Wait,
}
