//! The command line: `causeway NOUN VERB NAME`.

use std::path::PathBuf;

use causeway_core::queue_part::QueuePart;
use clap::{Args, Parser, Subcommand, ValueEnum};

pub mod apply;
pub mod audit;
pub mod broker;
pub mod bus;
pub mod certs;
pub mod cluster;
pub mod context;
pub mod event_stream;
pub mod instance;
pub mod link;
pub mod migration;
pub mod network;
pub mod rule;
pub mod site;
pub mod stream;
pub mod target;
pub mod user;

pub use crate::cli::args::broker::{AcceptBroker, RenameBroker};
pub use crate::cli::args::cluster::{ClusterCommand, NodeChange};
pub use crate::cli::args::instance::{
    AddInstance, ChangeInstance, ConnectionOptions, InstanceCommand, Kind, ServerProtocol,
};
pub use crate::cli::args::stream::StreamCommand;

use crate::cli::parse;
use crate::cli::parse::StartArgument;

/// Everything that can be typed.
#[derive(Debug, Parser)]
#[command(
    name = "causeway",
    version,
    about = "Replicates Apache RocketMQ between regions, for disaster recovery, migration and integration.",
    after_help = "Exit codes: 0 done, 1 failed, 2 usage, 3 not found, 4 refused, 5 conflict, 6 unavailable, 7 timeout, \
                  130 interrupted.",
    disable_help_subcommand = true
)]
pub struct Arguments {
    /// Address of the node, credentials, and output format.
    #[command(flatten)]
    pub shared: Shared,
    /// Next step.
    #[command(subcommand)]
    pub command: Command,
}

/// Heading for the options in [`Shared`].
const NODE: &str = "Connection and output";

/// Default address of a node.
pub(super) const ADDRESS: &str = "http://127.0.0.1:7500";

/// Options of every command that asks a node.
#[derive(Debug, Clone, Args)]
pub struct Shared {
    /// Address of a node's API (default: http://127.0.0.1:7500)
    #[arg(long, global = true, help_heading = NODE, env = "CAUSEWAY_ADDRESS", hide_env_values = true, value_name = "URL")]
    pub address: Option<String>,
    /// Use a context saved with causeway context set
    #[arg(long, global = true, help_heading = NODE, env = "CAUSEWAY_CONTEXT", hide_env_values = true, value_name = "NAME")]
    pub context: Option<String>,
    /// CA certificate (PEM) that verifies an https address
    #[arg(long, global = true, help_heading = NODE, env = "CAUSEWAY_CA_FILE", hide_env_values = true, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Client certificate (PEM) to use instead of a token
    #[arg(long, global = true, help_heading = NODE, env = "CAUSEWAY_CERTIFICATE_FILE", hide_env_values = true, value_name = "FILE")]
    pub certificate_file: Option<PathBuf>,
    /// Private key (PEM) of the client certificate
    #[arg(long, global = true, help_heading = NODE, env = "CAUSEWAY_KEY_FILE", hide_env_values = true, value_name = "FILE")]
    pub key_file: Option<PathBuf>,
    /// File with the API token (default: $CAUSEWAY_TOKEN)
    #[arg(long, global = true, help_heading = NODE, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// table, wide (all columns), json or yaml
    #[arg(short, long, global = true, help_heading = NODE, value_enum, default_value_t = Format::Table, value_name = "FORMAT", hide_possible_values = true)]
    pub output: Format,
}

/// Output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For people, as wide as the terminal
    Table,
    /// For people, with every column
    Wide,
    /// For programs: base units, milliseconds since 1970
    Json,
    /// The same as YAML
    Yaml,
}

/// Next step.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a node in the foreground
    Run {
        /// Configuration file; causeway config example prints one
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// Check a configuration file, this machine and the instances
    ///
    /// Changes nothing.
    CheckConfig {
        /// Configuration file
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        /// Check only the file, without connecting to anything
        #[arg(long)]
        offline: bool,
    },
    /// Print an example configuration
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Register RocketMQ clusters (instances) and test the access to them
    #[command(subcommand)]
    Instance(InstanceCommand),
    /// Reach private instances through proxies and address maps
    #[command(subcommand)]
    Network(network::NetworkCommand),
    /// Replicate an instance to a standby, switch over and fail over
    #[command(subcommand)]
    Link(link::LinkCommand),
    /// Switch over or fail over several links together, in stages
    #[command(subcommand)]
    Site(site::SiteCommand),
    /// Assess a migration, and check that the old instance can be shut down
    #[command(subcommand)]
    Migration(migration::MigrationCommand),
    /// Copy one RocketMQ topic to another, with filters and a transform
    #[command(subcommand)]
    Stream(StreamCommand),
    /// Show the replication progress of each queue of a stream
    #[command(subcommand)]
    Partition(PartitionCommand),
    /// Deliver one source to Kafka, HTTP, a database or another target
    #[command(subcommand)]
    EventStream(event_stream::EventStreamCommand),
    /// Route events from many sources to many targets
    #[command(subcommand)]
    Bus(bus::BusCommand),
    /// Publish to a bus from a topic, a webhook or a schedule
    #[command(subcommand)]
    Source(bus::SourceCommand),
    /// Select the events of a bus, and test filters and transforms
    #[command(subcommand)]
    Rule(rule::RuleCommand),
    /// Deliver the events of a rule to another system
    #[command(subcommand)]
    Target(target::TargetCommand),
    /// Inspect and resend events that a target failed to deliver
    #[command(subcommand)]
    DeadLetter(target::DeadLetterCommand),
    /// Share addresses and credentials between targets and sources
    #[command(subcommand)]
    Connection(target::ConnectionCommand),
    /// Share HTTP endpoints between targets
    #[command(subcommand)]
    Destination(target::DestinationCommand),
    /// Store passwords and tokens for targets and connections
    #[command(subcommand)]
    Secret(target::SecretCommand),
    /// Add, drain, back up and upgrade Causeway's nodes
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Manage users, roles and credentials
    #[command(subcommand)]
    User(user::UserCommand),
    /// List, export and verify the audit trail
    #[command(subcommand)]
    Audit(audit::AuditCommand),
    /// Create and update objects from a YAML file
    ///
    /// Shows the changes and asks before it applies them.
    Apply(apply::ApplyArguments),
    /// Show the changes that apply would make
    ///
    /// Exits with 1 if the cluster differs from the file.
    Diff(apply::ComparedFile),
    /// Delete the objects that a YAML file lists
    Delete(apply::DeleteArguments),
    /// Print all objects as a YAML file for apply
    Export,
    /// Save the address and credentials of a Causeway cluster under a name
    #[command(subcommand)]
    Context(context::ContextCommand),
    /// Print a shell completion script
    Completions {
        /// Shell to print the script for
        shell: clap_complete::Shell,
    },
    /// Show the worst problem, the next step and the state of every stream
    Status {
        /// Refresh every second until Ctrl-C
        #[arg(long)]
        watch: bool,
    },
    /// Check that a node responds, for liveness probes
    ///
    /// Needs no token. Exits with 6 if the node does not respond.
    Health,
    /// Explain an error code and what to do
    Explain {
        /// Error code, such as CWY-0301 or 301 (default: list all codes)
        code: Option<String>,
    },
    /// Reset the administrator's token
    #[command(subcommand)]
    Token(TokenCommand),
    /// Issue and renew TLS certificates with your own CA
    #[command(subcommand)]
    Certs(certs::CertsCommand),
    /// Show the versions of this program and of the node
    Version,
    /// Inspect the data directory of a stopped node
    Inspect {
        /// Data directory of the node
        directory: PathBuf,
    },
}

/// The administrator's token.
#[derive(Debug, Subcommand)]
pub enum TokenCommand {
    /// Generate a new administrator's token for a stopped node
    ///
    /// The old token stops working when the node starts again.
    Reset {
        /// Configuration file of the node
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
}

/// Configuration files.
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Print a configuration file that explains every key and its default
    Example,
}

/// Options of every change.
#[derive(Debug, Clone, Copy, Args)]
// A command called `change` already has a group of this name.
#[group(skip)]
pub struct Change {
    /// Validate and show the effects, but change nothing
    #[arg(long)]
    pub dry_run: bool,
}

/// Options for waiting.
#[derive(Debug, Clone, Copy, Args)]
pub struct Wait {
    /// Wait until the change has taken effect
    #[arg(long, conflicts_with = "dry_run")]
    pub wait: bool,
    /// Timeout for --wait; exits with 7 (default: none)
    #[arg(long, value_name = "SECONDS", requires = "wait")]
    pub timeout_seconds: Option<u64>,
}

/// A decision.
#[derive(Debug, Args)]
pub struct ResolveArguments {
    /// Name of the stream
    pub name: String,
    /// Subject of the decision.
    #[command(flatten)]
    pub which: Which,
    /// Act only on the fault raised at this time (Unix milliseconds)
    ///
    /// causeway partition list shows the time.
    #[arg(long, value_name = "MS", requires = "partition")]
    pub fault_since: Option<i64>,
    /// The decision.
    #[command(flatten)]
    pub decision: Decision,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// Subject of the decision; exactly one.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub struct Which {
    /// Source queue to resolve
    ///
    /// Append .LANE if the stream spreads the queue over several target queues.
    #[arg(long, value_parser = parse::partition, value_name = "BROKER/QUEUE")]
    pub partition: Option<QueuePart>,
    /// Resolve all faults of the stream, including ones you have not seen
    #[arg(long)]
    pub all: bool,
}

/// The decision; exactly one.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub struct Decision {
    /// Retry at the same offset, after you have fixed the cause
    #[arg(long)]
    pub retry: bool,
    /// Skip the failing message or range, and continue after it
    #[arg(long)]
    pub skip: bool,
    /// Restart at earliest, latest, a time, timestamp:MS or offset:N
    ///
    /// Earlier copies are ignored, so messages can be duplicated.
    #[arg(long, value_parser = parse::start_argument, value_name = "POSITION")]
    pub restart: Option<StartArgument>,
}

/// Partitions.
#[derive(Debug, Subcommand)]
pub enum PartitionCommand {
    /// List the queues of a stream, with their replicated offsets
    List {
        /// Name of the stream
        stream: String,
    },
}
