//! Arguments of commands for the brokers of an instance.

use clap::Args;

use crate::cli::args::Change;

/// A renamed broker.
#[derive(Debug, Args)]
pub struct RenameBroker {
    /// Name of the instance
    pub instance: String,
    /// Old name of the broker
    pub broker: String,
    /// New name of the broker
    pub to: String,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// A broker whose present store is accepted.
#[derive(Debug, Args)]
pub struct AcceptBroker {
    /// Name of the instance
    pub instance: String,
    /// Name of the broker
    pub broker: String,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}
