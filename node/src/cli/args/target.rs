//! Arguments of `causeway target ...`, `connection`, `destination` and `secret`.

use causeway_api::stream::PlaceSettings;
use causeway_core::bus::OnLoss;
use causeway_core::delivery::{ErrorsTolerance, RetryStrategy};
use clap::{Args, Subcommand};

use crate::cli::args::Change;
use crate::cli::args::bus::ObjectCommand;
use crate::cli::args::stream::Chosen;
use crate::cli::parse::{self, SecretArgument};

#[derive(Debug, Subcommand)]
pub enum TargetCommand {
    /// Create a target for a rule; it receives events from now on
    Create {
        /// Target, as BUS/RULE/ID
        name: String,
        /// Type of the target, such as http, kafka or postgresql
        ///
        /// One of: http, destination, dingtalk, feishu, wecom, rocketmq, bus, kafka, postgresql, mysql, elasticsearch,
        /// rabbitmq, redis, s3.
        #[arg(long = "type", value_name = "TYPE")]
        kind: String,
        #[command(flatten)]
        settings: Box<TargetArguments>,
    },
    /// Update a target and keep its position
    ///
    /// Options that you omit keep their values.
    Update {
        /// Target, as BUS/RULE/ID
        name: String,
        #[command(flatten)]
        settings: Box<TargetArguments>,
    },
    /// List targets with their state
    List,
    /// Delete a target; its backlog is not delivered
    Delete {
        /// Target, as BUS/RULE/ID
        name: String,
        #[command(flatten)]
        change: Change,
    },
    /// Test the connection to a target, without sending an event
    Test {
        /// Target, as BUS/RULE/ID, or the name of an event stream
        name: String,
    },
    /// Retry the event that blocks a target
    Retry {
        /// Target, as BUS/RULE/ID
        name: String,
        #[command(flatten)]
        change: Change,
    },
    /// Skip the event that blocks a target, and continue
    Skip {
        /// Target, as BUS/RULE/ID
        name: String,
        #[command(flatten)]
        change: Change,
    },
    /// Add addresses to the allow-list of targets and sources, or show it
    Allow {
        /// Address, such as hooks.example.com:443, *.example.com or 10.0.0.0/8:5432
        ///
        /// A private address must be listed itself; a host name that resolves to it is not enough.
        #[arg(value_name = "RULE")]
        rules: Vec<String>,
        #[command(flatten)]
        change: Change,
    },
    /// Delete addresses from the allow-list; targets that need them wait
    Disallow {
        /// Entry, as causeway target allow prints it
        #[arg(value_name = "RULE", required = true)]
        rules: Vec<String>,
        #[command(flatten)]
        change: Change,
    },
}

#[derive(Debug, Args)]
pub struct ParameterArguments {
    /// Set a parameter to a constant, or to secret:NAME (repeatable)
    #[arg(long = "set", value_name = "NAME=VALUE", value_parser = parse::pair)]
    pub constants: Vec<(String, String)>,
    /// Read a parameter from a line of standard input, and encrypt it (repeatable)
    #[arg(long = "stdin", value_name = "NAME")]
    pub from_input: Vec<String>,
    /// Delete a parameter (repeatable)
    #[arg(long = "unset", value_name = "NAME")]
    pub removed: Vec<String>,
}

#[derive(Debug, Args)]
pub struct TargetArguments {
    #[command(flatten)]
    pub parameters: ParameterArguments,
    /// Take a parameter from each event, such as 'body=$.data.body' (repeatable)
    #[arg(long = "path", value_name = "NAME=PATH", value_parser = parse::pair)]
    pub paths: Vec<(String, String)>,
    /// Build a parameter from a template (repeatable)
    ///
    /// For example: 'text=Order ${$.data.body.id} is paid'
    #[arg(long = "template", value_name = "NAME=TEXT", value_parser = parse::pair)]
    pub templates: Vec<(String, String)>,
    /// Retry strategy: exponential-decay-retry (for a day) or backoff-retry (3 times)
    #[arg(long, value_name = "STRATEGY", value_parser = parse::word::<RetryStrategy>)]
    pub retry: Option<RetryStrategy>,
    /// After the last retry: none stops the target, all continues
    ///
    /// default means all while the target keeps dead letters, and else none.
    #[arg(long, value_name = "none|all|default", value_parser = parse::word_or_default::<ErrorsTolerance>)]
    pub errors_tolerance: Option<Chosen<ErrorsTolerance>>,
    /// When the source has lost unread events: stop (default) or continue
    #[arg(long, value_name = "stop|continue", value_parser = parse::word::<OnLoss>)]
    pub on_loss: Option<OnLoss>,
    /// Dead-letter topic for events that could not be delivered
    #[arg(long, value_name = "INSTANCE/TOPIC", value_parser = parse::endpoint, group = "letters")]
    pub dead_letters: Option<PlaceSettings>,
    /// Dead-letter bus, instead of a topic
    #[arg(long, value_name = "NAME", group = "letters")]
    pub dead_letter_bus: Option<String>,
    /// Stop keeping dead letters
    #[arg(long, group = "letters")]
    pub no_dead_letters: bool,
    /// Maximum requests in flight; each key stays in order (default: 1)
    #[arg(long, value_name = "NUMBER")]
    pub concurrency: Option<u32>,
    /// Rate limit; 0 for no limit
    #[arg(long, value_name = "NUMBER")]
    pub events_per_second: Option<u32>,
    #[command(flatten)]
    pub change: Change,
}

#[derive(Debug, Subcommand)]
pub enum ConnectionCommand {
    /// Create a connection; targets use it with --set connection=NAME
    Create {
        /// Name of the connection
        name: String,
        /// Type: http, kafka, postgresql, mysql, elasticsearch, rabbitmq, redis or s3
        #[arg(long = "type", value_name = "TYPE")]
        kind: String,
        #[command(flatten)]
        settings: ConnectionArguments,
    },
    /// Update a connection; its targets reconnect
    ///
    /// Options that you omit keep their values.
    Update {
        /// Name of the connection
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
    /// Free-text description
    #[arg(long, value_name = "TEXT")]
    pub description: Option<String>,
    #[command(flatten)]
    pub change: Change,
}

#[derive(Debug, Subcommand)]
pub enum DestinationCommand {
    /// Create an API destination
    ///
    /// Targets use it with --type destination --set destination=NAME.
    Create {
        /// Name of the destination
        name: String,
        /// URL of the endpoint, or secret:NAME
        #[arg(long, value_name = "URL")]
        url: String,
        #[command(flatten)]
        settings: DestinationArguments,
    },
    /// Update an API destination
    ///
    /// Options that you omit keep their values.
    Update {
        /// Name of the destination
        name: String,
        /// URL of the endpoint, or secret:NAME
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
    /// HTTP method (default: POST)
    #[arg(long, value_name = "METHOD")]
    pub method: Option<String>,
    /// Connection of type http that holds the credentials
    #[arg(long, value_name = "NAME")]
    pub connection: Option<String>,
    /// Free-text description
    #[arg(long, value_name = "TEXT")]
    pub description: Option<String>,
    #[command(flatten)]
    pub change: Change,
}

#[derive(Debug, Subcommand)]
pub enum SecretCommand {
    /// Create or update a secret; parameters refer to it as secret:NAME
    Set {
        /// Name of the secret
        name: String,
        /// Value of the secret: env:NAME, file:/path or stdin
        ///
        /// Variables and files must exist on every node.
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
    /// List the pending dead letters of a target, with their errors
    List {
        /// Target, as BUS/RULE/ID, or the name of an event stream
        target: String,
        /// Maximum number of dead letters
        #[arg(long, value_name = "NUMBER", default_value_t = 100)]
        limit: usize,
    },
    /// Show a dead letter with its event
    Show {
        /// Target, as BUS/RULE/ID, or the name of an event stream
        target: String,
        /// ID from causeway dead-letter list
        id: String,
    },
    /// Resend dead letters to their target only
    Resend(ChosenLetters),
    /// Discard dead letters without sending them
    Discard(ChosenLetters),
}

#[derive(Debug, Args)]
pub struct ChosenLetters {
    /// Target, as BUS/RULE/ID, or the name of an event stream
    pub target: String,
    /// ID from causeway dead-letter list
    #[arg(value_name = "ID", required_unless_present = "all")]
    pub ids: Vec<String>,
    /// All pending dead letters of the target
    #[arg(long, conflicts_with = "ids")]
    pub all: bool,
    #[command(flatten)]
    pub change: Change,
}
