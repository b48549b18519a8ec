//! Arguments of `causeway target ...`, `connection`, `destination` and `secret`.

use causeway_api::stream::PlaceSettings;
use causeway_core::delivery::{ErrorsTolerance, RetryStrategy};
use clap::{Args, Subcommand};

use crate::cli::args::Change;
use crate::cli::args::bus::ObjectCommand;
use crate::cli::parse::{self, SecretArgument};

#[derive(Debug, Subcommand)]
pub enum TargetCommand {
    /// Add a target to a rule; it gets the events that are stored from now on
    #[command(alias = "add")]
    Create {
        /// BUS/RULE/ID
        name: String,
        /// http, destination, dingtalk, feishu, wecom, rocketmq, bus, kafka, postgresql, mysql, elasticsearch,
        /// rabbitmq, redis or s3
        #[arg(long = "type", value_name = "TYPE")]
        kind: String,
        #[command(flatten)]
        settings: Box<TargetArguments>,
    },
    /// Change a target; what is not given stays, and so does its position
    #[command(alias = "change")]
    Update {
        /// BUS/RULE/ID
        name: String,
        #[command(flatten)]
        settings: Box<TargetArguments>,
    },
    /// List targets with their state
    List,
    /// Remove a target from its rule, with the events that it has not delivered
    #[command(alias = "remove")]
    Delete {
        /// BUS/RULE/ID
        name: String,
        #[command(flatten)]
        change: Change,
    },
    /// Check that a target can be reached with its settings; no event is sent
    Test {
        /// BUS/RULE/ID, or the name of an event stream
        name: String,
    },
    /// Try the event again at which a target waits or has stopped
    Retry {
        /// BUS/RULE/ID
        name: String,
        #[command(flatten)]
        change: Change,
    },
    /// Give up the event at which a target waits or has stopped, and go on
    Skip {
        /// BUS/RULE/ID
        name: String,
        #[command(flatten)]
        change: Change,
    },
    /// Let targets and sources connect to addresses; without any, show the allow-list
    Allow {
        /// As hooks.example.com:443, *.example.com or 10.0.0.0/8:5432. An address that is not public must be named
        /// itself
        #[arg(value_name = "RULE")]
        rules: Vec<String>,
        #[command(flatten)]
        change: Change,
    },
    /// Take rules off the allow-list; targets that need them wait
    Disallow {
        /// As the allow-list shows them
        #[arg(value_name = "RULE", required = true)]
        rules: Vec<String>,
        #[command(flatten)]
        change: Change,
    },
}

#[derive(Debug, Args)]
pub struct ParameterArguments {
    /// A constant parameter, as url=https://hooks.example.com/in; a secret is secret:NAME. Repeatable
    #[arg(long = "set", value_name = "NAME=VALUE", value_parser = parse::pair)]
    pub constants: Vec<(String, String)>,
    /// A parameter that is sealed; its value is the next line of standard input. Repeatable
    #[arg(long = "stdin", value_name = "NAME")]
    pub from_input: Vec<String>,
    /// Remove a parameter; repeatable
    #[arg(long = "unset", value_name = "NAME")]
    pub removed: Vec<String>,
}

#[derive(Debug, Args)]
pub struct TargetArguments {
    #[command(flatten)]
    pub parameters: ParameterArguments,
    /// A parameter that is a part of each event, as 'body=$.data.body'; repeatable
    #[arg(long = "path", value_name = "NAME=PATH", value_parser = parse::pair)]
    pub paths: Vec<(String, String)>,
    /// A parameter that is made from each event, as 'text=Order ${$.data.body.id} is paid'; repeatable
    #[arg(long = "template", value_name = "NAME=TEXT", value_parser = parse::pair)]
    pub templates: Vec<(String, String)>,
    /// exponential-decay-retry (for a day) or backoff-retry (three times)
    #[arg(long, value_name = "STRATEGY", value_parser = parse::word::<RetryStrategy>)]
    pub retry: Option<RetryStrategy>,
    /// After the last retry: none stops the target, all goes on. Without it: all with dead letters, else none
    #[arg(long, value_name = "none|all", value_parser = parse::word::<ErrorsTolerance>)]
    pub errors_tolerance: Option<ErrorsTolerance>,
    /// Topic for events that could not be delivered
    #[arg(long, value_name = "INSTANCE/TOPIC", value_parser = parse::endpoint, group = "letters")]
    pub dead_letters: Option<PlaceSettings>,
    /// Bus for them
    #[arg(long, value_name = "NAME", group = "letters")]
    pub dead_letter_bus: Option<String>,
    /// Keep no dead letters any more
    #[arg(long, group = "letters")]
    pub no_dead_letters: bool,
    /// Most requests in flight; 1 without it. With more, the events of each key stay in order
    #[arg(long, value_name = "NUMBER")]
    pub concurrency: Option<u32>,
    /// At most so many events a second; 0 for no limit
    #[arg(long, value_name = "NUMBER")]
    pub events_per_second: Option<u32>,
    #[command(flatten)]
    pub change: Change,
}

#[derive(Debug, Subcommand)]
pub enum ConnectionCommand {
    /// Create a connection; a target takes it with --set connection=NAME
    #[command(alias = "add")]
    Create {
        /// Its name
        name: String,
        /// http, kafka, postgresql, mysql, elasticsearch, rabbitmq, redis or s3
        #[arg(long = "type", value_name = "TYPE")]
        kind: String,
        #[command(flatten)]
        settings: ConnectionArguments,
    },
    /// Change a connection; what is not given stays. Its targets reconnect
    #[command(alias = "change")]
    Update {
        /// Its name
        name: String,
        #[command(flatten)]
        settings: ConnectionArguments,
    },
    #[command(flatten)]
    Object(ObjectCommand),
}

#[derive(Debug, Args)]
pub struct ConnectionArguments {
    #[command(flatten)]
    pub parameters: ParameterArguments,
    /// Its description
    #[arg(long, value_name = "TEXT")]
    pub description: Option<String>,
    #[command(flatten)]
    pub change: Change,
}

#[derive(Debug, Subcommand)]
pub enum DestinationCommand {
    /// Create an API destination; a target takes it with --type destination --set destination=NAME
    #[command(alias = "add")]
    Create {
        /// Its name
        name: String,
        /// Its address, or secret:NAME
        #[arg(long, value_name = "URL")]
        url: String,
        #[command(flatten)]
        settings: DestinationArguments,
    },
    /// Change an API destination; what is not given stays
    #[command(alias = "change")]
    Update {
        /// Its name
        name: String,
        /// Its address, or secret:NAME
        #[arg(long, value_name = "URL")]
        url: Option<String>,
        #[command(flatten)]
        settings: DestinationArguments,
    },
    #[command(flatten)]
    Object(ObjectCommand),
}

#[derive(Debug, Args)]
pub struct DestinationArguments {
    /// Its HTTP method; POST for a new one without it
    #[arg(long, value_name = "METHOD")]
    pub method: Option<String>,
    /// A connection of the type http, with the credentials
    #[arg(long, value_name = "NAME")]
    pub connection: Option<String>,
    /// Its description
    #[arg(long, value_name = "TEXT")]
    pub description: Option<String>,
    #[command(flatten)]
    pub change: Change,
}

#[derive(Debug, Subcommand)]
pub enum SecretCommand {
    /// Create or change a secret; parameters name it as secret:NAME
    Set {
        /// Its name
        name: String,
        /// Where it is: env:NAME, file:/path (both on every node) or stdin
        #[arg(long, value_name = "WHERE", value_parser = parse::secret, default_value = "stdin")]
        from: SecretArgument,
        #[command(flatten)]
        change: Change,
    },
    #[command(flatten)]
    Object(ObjectCommand),
}

#[derive(Debug, Subcommand)]
pub enum DeadLetterCommand {
    /// List the open dead letters of a target, with their reasons
    List {
        /// BUS/RULE/ID, or the name of an event stream
        target: String,
        /// At most so many
        #[arg(long, value_name = "NUMBER", default_value_t = 100)]
        limit: usize,
    },
    /// Show a dead letter with its event
    Show {
        /// BUS/RULE/ID, or the name of an event stream
        target: String,
        /// As the list shows it
        id: String,
    },
    /// Send dead letters to their target again, and to no other
    Resend(ChosenLetters),
    /// Take dead letters off the list without sending them
    Discard(ChosenLetters),
}

#[derive(Debug, Args)]
pub struct ChosenLetters {
    /// BUS/RULE/ID, or the name of an event stream
    pub target: String,
    /// As the list shows it
    #[arg(value_name = "ID", required_unless_present = "all")]
    pub ids: Vec<String>,
    /// All open dead letters of the target
    #[arg(long, conflicts_with = "ids")]
    pub all: bool,
    #[command(flatten)]
    pub change: Change,
}
