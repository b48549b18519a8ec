//! Arguments of `causeway bus ...` and `causeway source ...`.

use std::path::PathBuf;

use causeway_api::stream::PlaceSettings;
use causeway_core::bus::OnLoss;
use causeway_core::ids::Timestamp;
use causeway_core::rules::BodyFormat;
use causeway_core::stream::Durability;
use clap::{Args, Subcommand};

use crate::cli::args::Change;
use crate::cli::parse::{self, StartArgument};

/// Commands that every object of a bus has.
#[derive(Debug, Subcommand)]
pub enum ObjectCommand {
    /// List all objects of this kind
    List,
    /// Show an object and its settings
    Show {
        /// Name of the object; for a rule, BUS/NAME
        name: String,
    },
    /// Delete an unused object
    Delete {
        /// Name of the object; for a rule, BUS/NAME
        name: String,
        #[command(flatten)]
        change: Change,
    },
}

#[derive(Debug, Subcommand)]
pub enum BusCommand {
    /// Create an event bus and the topic that stores its events
    Create {
        /// Name of the bus
        name: String,
        /// Instance that stores the events
        #[arg(long, value_name = "NAME")]
        instance: String,
        /// Topic that stores the events (default: CAUSEWAY_BUS_NAME)
        #[arg(long, value_name = "TOPIC")]
        topic: Option<String>,
        /// Queues on each master, for a new topic (default: 4)
        #[arg(long, value_name = "NUMBER")]
        queues: Option<u32>,
        #[command(flatten)]
        settings: BusArguments,
    },
    /// Update a bus
    ///
    /// Options that you omit keep their values.
    Update {
        /// Name of the bus
        name: String,
        #[command(flatten)]
        settings: BusArguments,
    },
    #[command(flatten)]
    Object(ObjectCommand),
    /// Publish an event, or the CloudEvents in a file
    Put(PutArguments),
    /// List the events of a time range
    Events(EventArguments),
    /// Trace an event: the rules that matched, and each target's response
    Trace {
        /// Name of the bus
        name: String,
        /// ID of the event
        id: String,
    },
    /// Deliver the events of a time range again, alongside new events
    Replay {
        /// Name of the bus
        name: String,
        /// Rule whose targets receive the events (repeatable)
        #[arg(long = "rule", value_name = "NAME", required = true)]
        rules: Vec<String>,
        /// Start of the range: 2026-11-20T08:00:00Z, or 30m for 30 minutes ago
        #[arg(long = "since", value_name = "TIME", value_parser = parse::time_or_ago)]
        from: Timestamp,
        /// End of the range (default: now)
        #[arg(long, value_name = "TIME", value_parser = parse::time_or_ago)]
        until: Option<Timestamp>,
        #[command(flatten)]
        change: Change,
    },
    /// Cancel the replays of rules
    CancelReplay {
        /// Name of the bus
        name: String,
        /// Rule whose replays to cancel (repeatable)
        #[arg(long = "rule", value_name = "NAME", required = true)]
        rules: Vec<String>,
        #[command(flatten)]
        change: Change,
    },
}

#[derive(Debug, Args)]
pub struct BusArguments {
    /// Record the response to each delivery (default: true)
    #[arg(long, value_name = "true|false")]
    pub traces: Option<bool>,
    /// Required acknowledgement: confirmed (SEND_OK) or stored (on the master)
    #[arg(long, value_name = "confirmed|stored", value_parser = parse::word::<Durability>)]
    pub durability: Option<Durability>,
    /// Free-text description
    #[arg(long, value_name = "TEXT")]
    pub description: Option<String>,
    #[command(flatten)]
    pub change: Change,
}

#[derive(Debug, Args)]
pub struct PutArguments {
    /// Name of the bus
    pub name: String,
    /// JSON file with one CloudEvent or an array of them; - for standard input
    #[arg(short, long, value_name = "FILE", conflicts_with_all = ["kind", "data", "source", "id", "subject"])]
    pub file: Option<PathBuf>,
    /// Type of the event
    #[arg(long = "type", value_name = "TYPE", required_unless_present = "file")]
    pub kind: Option<String>,
    /// Data of the event: JSON, or else plain text
    #[arg(long, value_name = "JSON", allow_hyphen_values = true)]
    pub data: Option<String>,
    /// Source of the event (default: command-line)
    #[arg(long, value_name = "NAME")]
    pub source: Option<String>,
    /// ID of the event (default: random)
    #[arg(long, value_name = "ID")]
    pub id: Option<String>,
    /// Subject of the event
    #[arg(long, value_name = "TEXT")]
    pub subject: Option<String>,
    #[command(flatten)]
    pub change: Change,
}

#[derive(Debug, Args)]
pub struct EventArguments {
    /// Name of the bus
    pub name: String,
    /// Start of the range: 2026-11-20T08:00:00Z, or 30m for 30 minutes ago (default: 10m)
    #[arg(long = "since", value_name = "TIME", value_parser = parse::time_or_ago)]
    pub from: Option<Timestamp>,
    /// End of the range (default: now)
    #[arg(long, value_name = "TIME", value_parser = parse::time_or_ago)]
    pub until: Option<Timestamp>,
    /// Only events from this source
    #[arg(long, value_name = "NAME")]
    pub source: Option<String>,
    /// Only events of this type
    #[arg(long = "type", value_name = "TYPE")]
    pub kind: Option<String>,
    /// Only events that match this rule
    #[arg(long, value_name = "NAME")]
    pub rule: Option<String>,
    /// Maximum number of events, oldest first
    #[arg(long, value_name = "NUMBER", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub limit: u32,
}

#[derive(Debug, Subcommand)]
pub enum SourceCommand {
    /// Create a source that publishes events to a bus
    ///
    /// Choose --rocketmq, --kafka, --webhook or --schedule. Without one, the source is only a name for applications
    /// that publish through the API.
    Create {
        /// Name of the source, unique across all buses
        name: String,
        /// Bus that receives the events
        #[arg(long, value_name = "NAME")]
        bus: String,
        #[command(flatten)]
        settings: Box<SourceArguments>,
        /// When the source has lost unread events: stop (default) or continue
        #[arg(long, value_name = "stop|continue", value_parser = parse::word::<OnLoss>)]
        on_loss: Option<OnLoss>,
        #[command(flatten)]
        change: Change,
    },
    /// Update a source
    ///
    /// Options that you omit keep their values. Changing the topic resets the position.
    Update {
        /// Name of the source
        name: String,
        #[command(flatten)]
        settings: Box<SourceArguments>,
        /// When the source has lost unread events: stop (default) or continue
        #[arg(long, value_name = "stop|continue", value_parser = parse::word::<OnLoss>)]
        on_loss: Option<OnLoss>,
        #[command(flatten)]
        change: Change,
    },
    #[command(flatten)]
    Object(ObjectCommand),
    /// Retry the message that stopped a source
    Retry {
        /// Name of the source
        name: String,
        #[command(flatten)]
        change: Change,
    },
    /// Skip the message that stopped a source, and continue
    Skip {
        /// Name of the source
        name: String,
        #[command(flatten)]
        change: Change,
    },
}

#[derive(Debug, Args)]
pub struct SourceArguments {
    /// Source: each message of this RocketMQ topic
    #[arg(long, value_name = "INSTANCE/TOPIC", value_parser = parse::endpoint, group = "origin")]
    pub rocketmq: Option<PlaceSettings>,
    /// Source: each record of this Kafka topic
    #[arg(long, value_name = "CONNECTION/TOPIC", value_parser = parse::endpoint, group = "origin")]
    pub kafka: Option<PlaceSettings>,
    /// Source: each HTTP request that carries the source's token
    #[arg(long, group = "origin")]
    pub webhook: bool,
    /// Source: a cron schedule, such as "0 30 8 * * MON-FRI"
    ///
    /// The fields are second, minute, hour, day, month and weekday.
    #[arg(long, value_name = "CRON", group = "origin")]
    pub schedule: Option<String>,
    /// RocketMQ, Kafka: where to start: latest (default), earliest or a time
    #[arg(long, value_name = "POSITION", value_parser = parse::start_argument)]
    pub start: Option<StartArgument>,
    /// RocketMQ: tag filter, such as "paid || shipped"
    #[arg(long, value_name = "TAGS")]
    pub tag: Option<String>,
    /// RocketMQ: SQL92 filter on properties
    #[arg(long, value_name = "CONDITION")]
    pub sql: Option<String>,
    /// RocketMQ, Kafka: start at this consumer group's offsets, if it has any
    #[arg(long, value_name = "GROUP")]
    pub group: Option<String>,
    /// RocketMQ, Kafka: character set of bodies, such as GBK (default: UTF-8)
    #[arg(long, value_name = "NAME")]
    pub charset: Option<String>,
    /// RocketMQ, Kafka: json, text or binary (default: the first that fits)
    #[arg(long, value_name = "FORMAT", value_parser = parse::word::<BodyFormat>)]
    pub body_format: Option<BodyFormat>,
    /// Webhook: allowed HTTP method (repeatable)
    #[arg(long = "method", value_name = "METHOD")]
    pub methods: Vec<String>,
    /// Webhook: allowed IP address or CIDR block (repeatable)
    #[arg(long = "sender", value_name = "ADDRESS")]
    pub addresses: Vec<String>,
    /// Webhook: allowed host in the Referer header (repeatable)
    #[arg(long = "referer", value_name = "HOST")]
    pub referers: Vec<String>,
    /// Schedule: time zone, such as GMT+8:00
    #[arg(long, value_name = "ZONE")]
    pub time_zone: Option<String>,
    /// Schedule: JSON data of each event
    #[arg(long, value_name = "JSON")]
    pub data: Option<String>,
    /// Free-text description
    #[arg(long, value_name = "TEXT")]
    pub description: Option<String>,
}
