//! Arguments of `causeway migration ...`.

use std::path::PathBuf;

use causeway_api::migration::{USUAL_BYTES_PER_SECOND, USUAL_QUIET_SECONDS};
use causeway_core::link::Pattern;
use clap::{Args, Subcommand};

use crate::cli::args::{Change, Wait};

/// Migrations.
#[derive(Debug, Subcommand)]
pub enum MigrationCommand {
    /// Read an instance, say what would break in a move, and propose waves; exit code 1 if there is a problem
    Assess(AssessArguments),
    /// Check that nothing remains at the old instance, and account for each topic and group; exit code 4 if something
    /// remains
    Finish(FinishArguments),
}

#[derive(Debug, Args)]
pub struct AssessArguments {
    /// The instance to leave
    pub old: String,
    /// The instance to move to
    pub new: Option<String>,
    /// Write the waves into this new file, for `causeway apply`
    #[arg(long, value_name = "FILE", requires = "new")]
    pub waves: Option<PathBuf>,
    /// Rate of copying that the estimate assumes
    #[arg(long, value_name = "BYTES", default_value_t = USUAL_BYTES_PER_SECOND)]
    pub bytes_per_second: u64,
    /// List users even if their passwords then cross the network in plain text
    #[arg(long)]
    pub without_tls: bool,
}

#[derive(Debug, Args)]
pub struct FinishArguments {
    /// The instance to leave
    pub old: String,
    /// Check only the topics of this link; can be repeated
    #[arg(long = "link", value_name = "NAME")]
    pub links: Vec<String>,
    /// Write the account into this new file as well, as JSON
    #[arg(long, value_name = "FILE", conflicts_with = "dry_run")]
    pub account: Option<PathBuf>,
    /// Leave the messages of these topics behind; can be repeated
    #[arg(long = "abandon-topic", value_name = "PATTERN")]
    pub abandon_topics: Vec<Pattern>,
    /// Leave the clients, backlog, retries and dead letters of these groups behind; can be repeated
    #[arg(long = "abandon-group", value_name = "PATTERN")]
    pub abandon_groups: Vec<Pattern>,
    /// Do without these brokers, which are gone for good; can be repeated
    #[arg(long = "abandon-broker", value_name = "PATTERN")]
    pub abandon_brokers: Vec<Pattern>,
    /// Time for which no producer may have sent
    #[arg(long, value_name = "SECONDS", default_value_t = USUAL_QUIET_SECONDS)]
    pub quiet_seconds: u32,
    #[command(flatten)]
    pub change: Change,
    #[command(flatten)]
    pub wait: Wait,
}
