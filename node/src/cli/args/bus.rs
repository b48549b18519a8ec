//! Arguments of `causeway bus ...` and `causeway source ...`.

use std::path::PathBuf;

use causeway_api::stream::PlaceSettings;
use causeway_core::ids::Timestamp;
use causeway_core::rules::BodyFormat;
use causeway_core::stream::Durability;
use clap::{Args, Subcommand};

use crate::cli::args::Change;
use crate::cli::parse::{self, StartArgument};

/// Commands that every object of a bus has.
#[derive(Debug, Subcommand)]
pub enum ObjectCommand {
    /// List them
    List,
    /// Show one with its settings
    Show {
        /// Its name; BUS/NAME for a rule
        name: String,
    },
    /// Delete one that nothing else uses
    #[command(alias = "remove")]
    Delete {
        /// Its name; BUS/NAME for a rule
        name: String,
        #[command(flatten)]
        change: Change,
    },
}

#[derive(Debug, Subcommand)]
pub enum BusCommand {
    /// Create a bus, and its topic
    #[command(alias = "add")]
    Create {
        /// Its name
        name: String,
        /// The instance that keeps its events
        #[arg(long, value_name = "NAME")]
        instance: String,
        /// Its topic there; CAUSEWAY_BUS_NAME without it
        #[arg(long, value_name = "TOPIC")]
        topic: Option<String>,
        /// Queues of a new topic on each master; 4 without it
        #[arg(long, value_name = "NUMBER")]
        queues: Option<u32>,
        #[command(flatten)]
        settings: BusArguments,
    },
    /// Change a bus; what is not given stays
    #[command(alias = "change")]
    Update {
        /// Its name
        name: String,
        #[command(flatten)]
        settings: BusArguments,
    },
    #[command(flatten)]
    Object(ObjectCommand),
    /// Put an event on a bus, or the CloudEvents of a file
    Put(PutArguments),
    /// List the events of a time span
    Events(EventArguments),
    /// Show where an event is: when it was stored, which rules matched, and what each target answered
    Trace {
        /// Name of the bus
        name: String,
        /// Id of the event
        id: String,
    },
    /// Deliver the events of a time span again, beside new ones
    Replay {
        /// Name of the bus
        name: String,
        /// A rule whose targets get them; repeatable
        #[arg(long = "rule", value_name = "NAME", required = true)]
        rules: Vec<String>,
        /// Events that were stored from this time on: 2026-11-20T08:00:00Z, or 30m for 30 minutes ago
        #[arg(long = "since", alias = "from", value_name = "TIME", value_parser = parse::time_or_ago)]
        from: Timestamp,
        /// And before this time; now without it
        #[arg(long, value_name = "TIME", value_parser = parse::time_or_ago)]
        until: Option<Timestamp>,
        #[command(flatten)]
        change: Change,
    },
    /// End the replays of rules
    CancelReplay {
        /// Name of the bus
        name: String,
        /// A rule; repeatable
        #[arg(long = "rule", value_name = "NAME", required = true)]
        rules: Vec<String>,
        #[command(flatten)]
        change: Change,
    },
}

#[derive(Debug, Args)]
pub struct BusArguments {
    /// Whether the answer to each delivery is recorded; true for a new bus without it
    #[arg(long, value_name = "true|false")]
    pub traces: Option<bool>,
    /// The acknowledgement that events need: confirmed (by slave and disk, as the broker is configured) or stored
    #[arg(long, value_name = "confirmed|stored", value_parser = parse::word::<Durability>)]
    pub durability: Option<Durability>,
    /// Its description
    #[arg(long, value_name = "TEXT")]
    pub description: Option<String>,
    #[command(flatten)]
    pub change: Change,
}

#[derive(Debug, Args)]
pub struct PutArguments {
    /// Name of the bus
    pub name: String,
    /// File with the JSON of a CloudEvent or of an array of them; - for standard input
    #[arg(short, long, value_name = "FILE", conflicts_with_all = ["kind", "data", "source", "id", "subject"])]
    pub file: Option<PathBuf>,
    /// Type of the event
    #[arg(long = "type", value_name = "TYPE", required_unless_present = "file")]
    pub kind: Option<String>,
    /// Its data: JSON, or else a text
    #[arg(long, value_name = "JSON", allow_hyphen_values = true)]
    pub data: Option<String>,
    /// Its source; command-line without it
    #[arg(long, value_name = "NAME")]
    pub source: Option<String>,
    /// Its id; a random one without it
    #[arg(long, value_name = "ID")]
    pub id: Option<String>,
    /// Its subject
    #[arg(long, value_name = "TEXT")]
    pub subject: Option<String>,
    #[command(flatten)]
    pub change: Change,
}

#[derive(Debug, Args)]
pub struct EventArguments {
    /// Name of the bus
    pub name: String,
    /// Events that were stored from this time on: 2026-11-20T08:00:00Z, or 30m for 30 minutes ago; 10m without it
    #[arg(long = "since", alias = "from", value_name = "TIME", value_parser = parse::time_or_ago)]
    pub from: Option<Timestamp>,
    /// And before this time
    #[arg(long, value_name = "TIME", value_parser = parse::time_or_ago)]
    pub until: Option<Timestamp>,
    /// Only those of this source
    #[arg(long, value_name = "NAME")]
    pub source: Option<String>,
    /// Only those of this type
    #[arg(long = "type", value_name = "TYPE")]
    pub kind: Option<String>,
    /// Only those that the pattern of this rule matches
    #[arg(long, value_name = "NAME")]
    pub rule: Option<String>,
    /// At most so many, oldest first
    #[arg(long, value_name = "NUMBER", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub limit: u32,
}

#[derive(Debug, Subcommand)]
pub enum SourceCommand {
    /// Create a source; without a kind it is a name for programs that put events
    #[command(alias = "add")]
    Create {
        /// Its name, unique among all buses
        name: String,
        /// The bus that gets its events
        #[arg(long, value_name = "NAME")]
        bus: String,
        #[command(flatten)]
        settings: Box<SourceArguments>,
        #[command(flatten)]
        change: Change,
    },
    /// Change a source; what is not given stays. With another topic it begins anew
    #[command(alias = "change")]
    Update {
        /// Its name
        name: String,
        #[command(flatten)]
        settings: Box<SourceArguments>,
        #[command(flatten)]
        change: Change,
    },
    #[command(flatten)]
    Object(ObjectCommand),
    /// Try the message again at which a source has stopped
    Retry {
        /// Its name
        name: String,
        #[command(flatten)]
        change: Change,
    },
    /// Give up the message at which a source has stopped, and go on
    Skip {
        /// Its name
        name: String,
        #[command(flatten)]
        change: Change,
    },
}

#[derive(Debug, Args)]
pub struct SourceArguments {
    /// Each message of this topic becomes an event
    #[arg(long, value_name = "INSTANCE/TOPIC", value_parser = parse::endpoint, group = "origin")]
    pub rocketmq: Option<PlaceSettings>,
    /// Each record of this topic becomes an event
    #[arg(long, value_name = "CONNECTION/TOPIC", value_parser = parse::endpoint, group = "origin")]
    pub kafka: Option<PlaceSettings>,
    /// Each HTTP request with the source's token becomes an event
    #[arg(long, group = "origin")]
    pub webhook: bool,
    /// An event at these times: second, minute, hour, day, month, weekday, as "0 30 8 * * MON-FRI"
    #[arg(long, value_name = "CRON", group = "origin")]
    pub schedule: Option<String>,
    /// RocketMQ, Kafka: latest, earliest or a time; latest without it
    #[arg(long, value_name = "POSITION", value_parser = parse::start_argument)]
    pub start: Option<StartArgument>,
    /// RocketMQ: only messages with these tags, as "paid || shipped"
    #[arg(long, value_name = "TAGS")]
    pub tag: Option<String>,
    /// RocketMQ: only messages whose properties fit this SQL92 condition
    #[arg(long, value_name = "CONDITION")]
    pub sql: Option<String>,
    /// RocketMQ, Kafka: begin at the offsets of this consumer group, where it has some
    #[arg(long, value_name = "GROUP")]
    pub group: Option<String>,
    /// RocketMQ, Kafka: the encoding of bodies, as GBK; UTF-8 without it
    #[arg(long, value_name = "NAME")]
    pub charset: Option<String>,
    /// RocketMQ, Kafka: json, text or binary; without it the first of these that a body fits
    #[arg(long, value_name = "FORMAT", value_parser = parse::word::<BodyFormat>)]
    pub body_format: Option<BodyFormat>,
    /// Webhook: accept only this method; repeatable
    #[arg(long = "method", value_name = "METHOD")]
    pub methods: Vec<String>,
    /// Webhook: accept only senders at this address or block; repeatable
    #[arg(long = "sender", value_name = "ADDRESS")]
    pub addresses: Vec<String>,
    /// Webhook: accept only requests with this host as their referer; repeatable
    #[arg(long = "referer", value_name = "HOST")]
    pub referers: Vec<String>,
    /// Schedule: its offset from UTC, as GMT+8:00
    #[arg(long, value_name = "ZONE")]
    pub time_zone: Option<String>,
    /// Schedule: JSON that each event carries
    #[arg(long, value_name = "JSON")]
    pub data: Option<String>,
    /// Its description
    #[arg(long, value_name = "TEXT")]
    pub description: Option<String>,
}
