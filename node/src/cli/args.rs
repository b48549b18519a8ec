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
    about = "Copies Apache RocketMQ topics between regions, exactly.",
    after_help = "Exit codes: 0 done, 1 failed, 2 usage, 3 not found, 4 refused, 5 conflict, 6 unavailable, 7 timed out, \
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
const NODE: &str = "Node and answer";

/// Default address of a node.
pub(super) const ADDRESS: &str = "http://127.0.0.1:7500";

/// Options of every command that asks a node.
#[derive(Debug, Clone, Args)]
pub struct Shared {
    /// Address of the node's API; http://127.0.0.1:7500 when nothing is said
    #[arg(long, global = true, help_heading = NODE, env = "CAUSEWAY_ADDRESS", value_name = "URL")]
    pub address: Option<String>,
    /// A cluster that was kept with: causeway context set
    #[arg(long, global = true, help_heading = NODE, env = "CAUSEWAY_CONTEXT", value_name = "NAME")]
    pub context: Option<String>,
    /// PEM file of the authority that signed the node's certificate, for an https address
    #[arg(long, alias = "authority-file", global = true, help_heading = NODE, env = "CAUSEWAY_CA_FILE", value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// PEM file of your own certificate, shown to an https address in place of a token
    #[arg(long, global = true, help_heading = NODE, env = "CAUSEWAY_CERTIFICATE_FILE", value_name = "FILE")]
    pub certificate_file: Option<PathBuf>,
    /// PEM file of its key
    #[arg(long, global = true, help_heading = NODE, env = "CAUSEWAY_KEY_FILE", value_name = "FILE")]
    pub key_file: Option<PathBuf>,
    /// File that holds the API token; CAUSEWAY_TOKEN is used without it
    #[arg(long, global = true, help_heading = NODE, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Output format: table, wide (every column), json or yaml (base units)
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
    /// Run a node until it is stopped
    Run {
        /// Configuration file; see: causeway config example
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// Check a configuration file, this machine and the instances, without changing anything
    CheckConfig {
        /// Configuration file
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        /// Only read the file; connect to nothing
        #[arg(long)]
        offline: bool,
    },
    /// Configuration files
    #[command(subcommand)]
    Config(ConfigCommand),
    /// RocketMQ clusters and how to reach them
    #[command(subcommand)]
    Instance(InstanceCommand),
    /// Networks: how nodes reach instances that are not open to them
    #[command(subcommand)]
    Network(network::NetworkCommand),
    /// Links: replicate the topics of one instance to another, its standby
    #[command(subcommand)]
    Link(link::LinkCommand),
    /// Sites: links that are switched together, in stages
    #[command(subcommand)]
    Site(site::SiteCommand),
    /// Migrations: the checks before and after leaving an instance
    #[command(subcommand)]
    Migration(migration::MigrationCommand),
    /// Streams: one source topic to one target topic
    #[command(subcommand)]
    Stream(StreamCommand),
    /// Partitions: one source queue of a stream each
    #[command(subcommand)]
    Partition(PartitionCommand),
    /// Event streams: one source to one target of any type, such as a topic to Kafka, HTTP or a database
    #[command(subcommand)]
    EventStream(event_stream::EventStreamCommand),
    /// Event buses: bring events to other systems
    #[command(subcommand)]
    Bus(bus::BusCommand),
    /// Sources: what puts events on a bus
    #[command(subcommand)]
    Source(bus::SourceCommand),
    /// Rules: which events of a bus go to its targets, and which messages a stream copies
    #[command(subcommand)]
    Rule(rule::RuleCommand),
    /// Targets: where a rule delivers its events
    #[command(subcommand)]
    Target(target::TargetCommand),
    /// Dead letters: events that a target has given up
    #[command(subcommand)]
    DeadLetter(target::DeadLetterCommand),
    /// Connections: addresses and credentials that targets share
    #[command(subcommand)]
    Connection(target::ConnectionCommand),
    /// API destinations: HTTP addresses that targets share
    #[command(subcommand)]
    Destination(target::DestinationCommand),
    /// Secrets that targets and connections name
    #[command(subcommand)]
    Secret(target::SecretCommand),
    /// The nodes of a cluster: who founds it, who joins, who leads, who goes
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Manage users and their roles
    #[command(subcommand)]
    User(user::UserCommand),
    /// Show who changed what
    #[command(subcommand)]
    Audit(audit::AuditCommand),
    /// Make the cluster as a file says: show what differs, ask, do it
    Apply(apply::ApplyArguments),
    /// Show what apply would change; exit code 1 where something differs
    Diff(apply::ComparedFile),
    /// Remove what a file names
    Delete(apply::DeleteArguments),
    /// Write what the cluster has as a file for apply
    Export,
    /// Clusters by a name of yours
    #[command(subcommand)]
    Context(context::ContextCommand),
    /// Write the completions of a shell
    Completions {
        /// Which shell
        shell: clap_complete::Shell,
    },
    /// Show the state of every stream
    Status {
        /// Draw anew each second until Ctrl-C
        #[arg(long)]
        watch: bool,
    },
    /// Check that the node answers, for health checks: exit code 0, or 6 when it does not; needs no token
    Health,
    /// Explain an error code and what to do
    Explain {
        /// The code, as CWY-0301 or 301; without it all codes are listed
        code: Option<String>,
    },
    /// The administrator's token
    #[command(subcommand)]
    Token(TokenCommand),
    /// Certificates for the connections between nodes, from an authority of your own
    #[command(subcommand)]
    Certs(certs::CertsCommand),
    /// Versions of this program and of the node
    Version,
    /// Inspect the data directory of a stopped node
    Inspect {
        /// The data directory
        directory: PathBuf,
    },
}

/// The administrator's token.
#[derive(Debug, Subcommand)]
pub enum TokenCommand {
    /// Draw a new one for a node that is stopped; the old one is worth nothing afterwards
    Reset {
        /// Configuration file of the node
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
}

/// Configuration files.
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Print the whole file, every key with its meaning, unit and default
    Example,
}

/// Options of every change.
#[derive(Debug, Clone, Copy, Args)]
// A command called `change` already has a group of this name.
#[group(skip)]
pub struct Change {
    /// Check everything and say what would be done, but do nothing
    #[arg(long)]
    pub dry_run: bool,
}

/// Options for waiting.
#[derive(Debug, Clone, Copy, Args)]
pub struct Wait {
    /// Wait until it has taken effect
    #[arg(long, conflicts_with = "dry_run")]
    pub wait: bool,
    /// Give up waiting after so many seconds (exit code 7); no limit without it
    #[arg(long, value_name = "SECONDS", requires = "wait")]
    pub timeout_seconds: Option<u64>,
}

/// A decision.
#[derive(Debug, Args)]
pub struct ResolveArguments {
    /// The stream
    pub name: String,
    /// Subject of the decision.
    #[command(flatten)]
    pub which: Which,
    /// Only if it still is the fault that was raised then, in milliseconds since 1970; partition list shows it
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
    /// The source queue as BROKER/QUEUE, with .LANE behind it where the stream scatters
    #[arg(long, value_parser = parse::partition, value_name = "BROKER/QUEUE")]
    pub partition: Option<QueuePart>,
    /// Every fault of the stream, seen or not
    #[arg(long)]
    pub all: bool,
}

/// The decision; exactly one.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub struct Decision {
    /// Try again where it stopped; right after the cause was repaired
    #[arg(long)]
    pub retry: bool,
    /// Leave the range or record out and go on behind it
    #[arg(long)]
    pub skip: bool,
    /// Copy again from a position, whatever was copied before: earliest, latest, a time, timestamp:MS or offset:N
    #[arg(long, value_parser = parse::start_argument, value_name = "POSITION")]
    pub restart: Option<StartArgument>,
}

/// Partitions.
#[derive(Debug, Subcommand)]
pub enum PartitionCommand {
    /// List the queues of a stream, with their replicated offsets
    List {
        /// The stream
        stream: String,
    },
}
