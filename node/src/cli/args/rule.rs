//! Arguments of `causeway rule ...`.

use clap::{Args, Subcommand};

use crate::cli::args::Change;
use crate::cli::args::bus::ObjectCommand;
use crate::cli::args::stream::RuleOptions;
use crate::cli::parse;

/// Heading for the options that describe a message.
const MESSAGE: &str = "Message";

/// Rules.
#[derive(Debug, Subcommand)]
pub enum RuleCommand {
    /// Test filters and a transform on one message or event
    ///
    /// Shows why it matches or not, and what would be copied. Needs no node.
    Test(Box<RuleTestArguments>),
    #[command(flatten)]
    OfBus(BusRuleCommand),
}

#[derive(Debug, Subcommand)]
pub enum BusRuleCommand {
    /// Create a rule that selects events of a bus
    Create {
        /// Rule, as BUS/NAME
        name: String,
        #[command(flatten)]
        settings: BusRuleArguments,
    },
    /// Update a rule
    ///
    /// A new pattern applies to all events that its targets have not read yet.
    Update {
        /// Rule, as BUS/NAME
        name: String,
        #[command(flatten)]
        settings: BusRuleArguments,
    },
    /// Enable a rule
    ///
    /// It delivers the backlog from before it was disabled, and new events.
    Enable {
        /// Rule, as BUS/NAME
        name: String,
        #[command(flatten)]
        change: Change,
    },
    /// Disable a rule; events that arrive meanwhile are not delivered
    Disable {
        /// Rule, as BUS/NAME
        name: String,
        #[command(flatten)]
        change: Change,
    },
    #[command(flatten)]
    Object(ObjectCommand),
}

#[derive(Debug, Args)]
pub struct BusRuleArguments {
    /// Event pattern, as JSON or @FILE (default: match every event)
    #[arg(long, value_name = "JSON")]
    pub pattern: Option<String>,
    /// Description of the rule
    #[arg(long, value_name = "TEXT")]
    pub description: Option<String>,
    #[command(flatten)]
    pub change: Change,
}

/// Rules and a message, or an event.
#[derive(Debug, Args)]
pub struct RuleTestArguments {
    /// The rules.
    #[command(flatten)]
    pub rules: RuleOptions,
    /// Test this CloudEvent (JSON) instead of a message; - for standard input
    #[arg(long, value_name = "FILE", conflicts_with_all = ["message_tag", "message_keys", "properties", "body", "body_format", "topic", "instance", "region"])]
    pub event: Option<String>,
    /// Tag of the message
    #[arg(long, value_name = "TAG", help_heading = MESSAGE)]
    pub message_tag: Option<String>,
    /// Keys of the message
    #[arg(long, value_name = "KEYS", help_heading = MESSAGE)]
    pub message_keys: Option<String>,
    /// Property of the message (repeatable)
    #[arg(long = "property", value_name = "NAME=VALUE", value_parser = parse::pair, help_heading = MESSAGE)]
    pub properties: Vec<(String, String)>,
    /// Body of the message, or @FILE
    #[arg(long, value_name = "TEXT", help_heading = MESSAGE, allow_hyphen_values = true)]
    pub body: Option<String>,
    /// Topic of the message
    #[arg(long, value_name = "TOPIC", help_heading = MESSAGE)]
    pub topic: Option<String>,
    /// Name of the source instance
    #[arg(long, value_name = "NAME", help_heading = MESSAGE)]
    pub instance: Option<String>,
    /// Region of the source instance
    #[arg(long, value_name = "REGION", help_heading = MESSAGE)]
    pub region: Option<String>,
}
