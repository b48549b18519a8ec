//! Arguments of `causeway event-stream ...`.

use causeway_core::stream::Durability;
use clap::{Args, Subcommand};

use crate::cli::args::Change;
use crate::cli::args::bus::{ObjectCommand, SourceArguments};
use crate::cli::args::target::TargetArguments;
use crate::cli::parse;

#[derive(Debug, Subcommand)]
pub enum EventStreamCommand {
    /// Create an event stream, and start it
    Create {
        /// Its name
        name: String,
        /// http, destination, dingtalk, feishu, wecom, rocketmq, bus, kafka, postgresql, mysql, elasticsearch,
        /// rabbitmq, redis or s3
        #[arg(long = "type", value_name = "TYPE")]
        kind: String,
        #[command(flatten)]
        settings: Box<EventStreamArguments>,
    },
    /// Change an event stream; what is not given stays, and so does its position
    Update {
        /// Its name
        name: String,
        #[command(flatten)]
        settings: Box<EventStreamArguments>,
    },
    #[command(flatten)]
    Object(ObjectCommand),
    /// Stop delivering, and keep the position
    Pause(Named),
    /// Go on from that position
    Resume(Named),
    /// Try the event again at which it has stopped
    Retry(Named),
    /// Give up the event at which it has stopped, and go on
    Skip(Named),
}

#[derive(Debug, Args)]
pub struct Named {
    /// Its name
    pub name: String,
    #[command(flatten)]
    pub change: Change,
}

#[derive(Debug, Args)]
pub struct EventStreamArguments {
    /// Take the events of this bus
    #[arg(long, value_name = "NAME", group = "origin")]
    pub bus: Option<String>,
    #[command(flatten)]
    pub source: SourceArguments,
    /// Webhook: the instance at which requests wait until they are delivered
    #[arg(long, value_name = "NAME")]
    pub instance: Option<String>,
    /// Event pattern; @FILE reads it from a file. Every event without it
    #[arg(long, value_name = "JSON")]
    pub pattern: Option<String>,
    /// The acknowledgement that events need: confirmed (by slave and disk, as the broker is configured) or stored
    #[arg(long, value_name = "confirmed|stored", value_parser = parse::word::<Durability>)]
    pub durability: Option<Durability>,
    #[command(flatten)]
    pub target: TargetArguments,
}
