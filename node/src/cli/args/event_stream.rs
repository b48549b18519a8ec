//! Arguments of `causeway event-stream ...`.

use causeway_core::stream::Durability;
use clap::{Args, Subcommand};

use crate::cli::args::Change;
use crate::cli::args::bus::{ObjectCommand, SourceArguments};
use crate::cli::args::target::TargetArguments;
use crate::cli::parse;

#[derive(Debug, Subcommand)]
pub enum EventStreamCommand {
    /// Create an event stream from one source to one target, and start it
    ///
    /// Choose the source with --rocketmq, --kafka, --bus, --webhook or --schedule. Configure the target with --type and
    /// --set.
    Create {
        /// Name of the event stream
        name: String,
        /// Type of the target, such as http, kafka or postgresql
        ///
        /// One of: http, destination, dingtalk, feishu, wecom, rocketmq, bus, kafka, postgresql, mysql, elasticsearch,
        /// rabbitmq, redis, s3.
        #[arg(long = "type", value_name = "TYPE")]
        kind: String,
        #[command(flatten)]
        settings: Box<EventStreamArguments>,
    },
    /// Update an event stream and keep its position
    ///
    /// Options that you omit keep their values.
    Update {
        /// Name of the event stream
        name: String,
        #[command(flatten)]
        settings: Box<EventStreamArguments>,
    },
    #[command(flatten)]
    Object(ObjectCommand),
    /// Pause an event stream and keep its position
    Pause(Named),
    /// Resume an event stream where it stopped
    Resume(Named),
    /// Retry the event that stopped an event stream
    Retry(Named),
    /// Skip the event that stopped an event stream, and continue
    Skip(Named),
}

#[derive(Debug, Args)]
pub struct Named {
    /// Name of the event stream
    pub name: String,
    #[command(flatten)]
    pub change: Change,
}

#[derive(Debug, Args)]
pub struct EventStreamArguments {
    /// Source: the events of this bus
    #[arg(long, value_name = "NAME", group = "origin")]
    pub bus: Option<String>,
    #[command(flatten)]
    pub source: SourceArguments,
    /// Webhook: instance that buffers requests until they are delivered
    #[arg(long, value_name = "NAME")]
    pub instance: Option<String>,
    /// Event pattern, as JSON or @FILE (default: match every event)
    #[arg(long, value_name = "JSON")]
    pub pattern: Option<String>,
    /// Required acknowledgement: confirmed (SEND_OK) or stored (on the master)
    #[arg(long, value_name = "confirmed|stored", value_parser = parse::word::<Durability>)]
    pub durability: Option<Durability>,
    #[command(flatten)]
    pub target: TargetArguments,
}
