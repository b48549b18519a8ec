//! Arguments of `causeway stream ...`.

use std::path::PathBuf;

use causeway_api::stream::PlaceSettings;
use causeway_core::delivery::{ErrorsTolerance, Guarantee, RetryStrategy};
use causeway_core::ids::Timestamp;
use causeway_core::queue_part::QueuePart;
use causeway_core::rules::BodyFormat;
use causeway_core::stream::{BornTimestamp, Durability, FilterAt, QueueMapping, SlaveReads};
use clap::{Args, Subcommand};

use crate::cli::args::{Change, ResolveArguments, Wait};
use crate::cli::parse;
use crate::cli::parse::StartArgument;

/// Heading for the options that select and transform messages.
const RULES: &str = "Rules";

/// Heading for the options that control writing.
const DELIVERY: &str = "Delivery";

/// Streams.
#[derive(Debug, Subcommand)]
pub enum StreamCommand {
    /// Create a stream that copies one topic to another, and start it
    ///
    /// To replicate a whole instance with its consumer offsets, use causeway link create.
    Create(Box<CreateStreamArguments>),
    /// Update the filters, transform and options of a stream
    ///
    /// Options that you omit keep their values.
    Update(Box<UpdateStreamArguments>),
    /// List streams
    List {
        /// Only streams with this label (repeatable)
        #[arg(long = "label", value_name = "NAME=VALUE", value_parser = parse::pair)]
        labels: Vec<(String, String)>,
    },
    /// Show the state, lag and settings of a stream
    Show {
        /// Name of the stream
        name: String,
    },
    /// Show each version of the rules, and the offsets from which it applies
    RuleHistory {
        /// Name of the stream
        name: String,
    },
    /// Preview filters and a transform on real messages; copies nothing
    Preview(Box<PreviewArguments>),
    /// Compare the latest messages, or all, with their copies
    ///
    /// Exits with 1 if it finds a difference.
    Verify {
        /// Name of the stream
        name: String,
        /// Messages to compare in each queue, at most 10000
        #[arg(long, default_value_t = 1000, value_name = "NUMBER")]
        messages: u32,
        /// Compare all messages, and record the result in the audit trail
        #[arg(long, conflicts_with = "messages")]
        full: bool,
        /// Options of a full comparison.
        #[command(flatten)]
        whole: WholeOptions,
    },
    /// List dead letters and parked messages that could not be copied
    DeadLetters {
        /// Name of the stream
        name: String,
    },
    /// Retry dead letters and parked messages with the current rules
    Replay {
        /// Name of the stream
        name: String,
        /// Discard entries that fail again; dead letters stay in their topic
        #[arg(long = "discard-failing")]
        give_up_failing: bool,
    },
    /// Stop copying source queues that no longer exist
    ///
    /// Asks first if messages were not copied.
    RetireQueues(RetireQueuesArguments),
    /// Pause a stream and keep its offsets
    Pause {
        /// Name of the stream
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
        /// Options for waiting.
        #[command(flatten)]
        wait: Wait,
    },
    /// Resume a stream where it stopped
    Resume {
        /// Name of the stream
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
        /// Options for waiting.
        #[command(flatten)]
        wait: Wait,
    },
    /// Delete a stream; topics and messages stay
    Delete {
        /// Name of the stream
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
        /// Options for waiting.
        #[command(flatten)]
        wait: Wait,
    },
    /// Retry, skip or restart queues that a fault has stopped
    ///
    /// causeway stream show names the fault and its choices.
    Resolve(ResolveArguments),
}

/// Source queues to give up.
#[derive(Debug, Args)]
pub struct RetireQueuesArguments {
    /// Name of the stream
    pub name: String,
    /// Retire this queue even if it is not known to be gone (repeatable)
    #[arg(long = "queue", value_parser = parse::partition, value_name = "BROKER/QUEUE")]
    pub queues: Vec<QueuePart>,
    /// Do not ask, even if messages were not copied
    #[arg(short, long)]
    pub yes: bool,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// Options of a full comparison.
#[derive(Debug, Clone, Args)]
pub struct WholeOptions {
    /// Save the report of a full comparison to a new file
    #[arg(long, value_name = "FILE")]
    pub report: Option<PathBuf>,
    /// Rate limit of a full comparison
    #[arg(long, default_value_t = 5000, value_name = "MESSAGES", value_parser = clap::value_parser!(u32).range(1..))]
    pub messages_per_second: u32,
}

/// A new stream.
#[derive(Debug, Args)]
pub struct CreateStreamArguments {
    /// Name of the stream
    pub name: String,
    /// Source topic
    #[arg(long, value_parser = parse::endpoint, value_name = "INSTANCE/TOPIC")]
    pub from: PlaceSettings,
    /// Target topic; created if missing
    #[arg(long, value_parser = parse::endpoint, value_name = "INSTANCE/TOPIC")]
    pub to: PlaceSettings,
    /// Where to start: earliest, latest, a time, timestamp:MS or offset:N
    ///
    /// Write a time as 2026-11-20T08:00:00Z.
    #[arg(long, value_parser = parse::start_argument, default_value = "latest", value_name = "POSITION")]
    pub start: StartArgument,
    /// Queue mapping: same-queue, sharding-key or round-robin
    ///
    /// same-queue keeps the order of each queue, sharding-key that of each key, and round-robin none. The last two read
    /// each source queue once for each target queue.
    #[arg(long, value_parser = parse::word::<QueueMapping>, default_value = "same-queue", value_name = "HOW")]
    pub mapping: QueueMapping,
    /// Its state.
    #[command(flatten)]
    pub options: StreamOptions,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
    /// Options for waiting.
    #[command(flatten)]
    pub wait: Wait,
}

/// A change of a stream.
#[derive(Debug, Args)]
pub struct UpdateStreamArguments {
    /// Name of the stream
    pub name: String,
    /// Its state.
    #[command(flatten)]
    pub options: StreamOptions,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// Rules, and which messages they are tried on.
#[derive(Debug, Args)]
pub struct PreviewArguments {
    /// Stream to preview; options given here override its rules
    #[arg(required_unless_present = "from")]
    pub name: Option<String>,
    /// Source topic, instead of a stream
    #[arg(long, value_parser = parse::endpoint, value_name = "INSTANCE/TOPIC", conflicts_with = "name")]
    pub from: Option<PlaceSettings>,
    /// Target topic, to detect messages that came from there
    #[arg(long, value_parser = parse::endpoint, value_name = "INSTANCE/TOPIC", requires = "from")]
    pub to: Option<PlaceSettings>,
    /// Number of messages: the newest, or the first after --since
    #[arg(long, default_value_t = 10, value_name = "MESSAGES")]
    pub last: usize,
    /// Only messages stored from this time on, such as 2026-11-20T08:00:00Z
    #[arg(long, value_parser = parse::time, value_name = "TIME")]
    pub since: Option<Timestamp>,
    /// Only messages stored before this time
    #[arg(long, value_parser = parse::time, value_name = "TIME")]
    pub until: Option<Timestamp>,
    /// Show each message next to its copy
    #[arg(long)]
    pub full: bool,
    /// The rules.
    #[command(flatten)]
    pub rules: RuleOptions,
}

/// Options of a stream; each has a default.
#[derive(Debug, Clone, Default, PartialEq, Args)]
pub struct StreamOptions {
    /// Which are copied, and what becomes of them.
    #[command(flatten)]
    pub rules: RuleOptions,
    /// How.
    #[command(flatten)]
    pub delivery: DeliveryOptions,
    /// Its description.
    #[command(flatten)]
    pub about: AboutOptions,
}

/// Description of a stream.
#[derive(Debug, Clone, Default, PartialEq, Args)]
pub struct AboutOptions {
    /// Description of the stream
    #[arg(long, value_name = "TEXT")]
    pub description: Option<String>,
    /// Set a label; an empty value deletes it (repeatable)
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = parse::pair)]
    pub labels: Vec<(String, String)>,
}

/// The rules of a stream.
#[derive(Debug, Clone, Default, PartialEq, Args)]
pub struct RuleOptions {
    /// Tag filter: *, or tags joined by ||
    #[arg(long, value_name = "EXPRESSION", help_heading = RULES)]
    pub tag: Option<String>,
    /// SQL92 filter on properties, or @FILE; '' clears it
    ///
    /// Applies after --tag. For example: amount > 100.0 AND region = 'cn-hangzhou'
    #[arg(long, value_name = "EXPRESSION", help_heading = RULES, allow_hyphen_values = true)]
    pub sql: Option<String>,
    /// Event pattern that messages must also match, as JSON or @FILE; '' clears it
    #[arg(long, value_name = "JSON", help_heading = RULES)]
    pub pattern: Option<String>,
    /// Transform, as JSON or @FILE; '' clears it
    ///
    /// Replaces the whole transform. For example: {"body": {"form": "JSONPATH", "value": "$.data.body.order"} }
    #[arg(long, value_name = "JSON", help_heading = RULES)]
    pub transform: Option<String>,
    /// How patterns and transforms read the body: text (default), json or binary (base64)
    #[arg(long, value_parser = parse::word::<BodyFormat>, value_name = "FORMAT", help_heading = RULES)]
    pub body_format: Option<BodyFormat>,
}

/// Delivery options of a stream, and the handling of messages that cannot be copied.
#[derive(Debug, Clone, Default, PartialEq, Args)]
pub struct DeliveryOptions {
    /// Delivery guarantee: effectively-once (default) or at-least-once
    ///
    /// An instance that is reached by gRPC needs at-least-once.
    #[arg(long, value_parser = parse::word::<Guarantee>, value_name = "WHICH", help_heading = DELIVERY)]
    pub guarantee: Option<Guarantee>,
    /// Born timestamp of copies: carried (default) or exact
    ///
    /// carried keeps each message's timestamp within a second. exact keeps it to the millisecond, and is slower.
    #[arg(long, value_parser = parse::word::<BornTimestamp>, value_name = "HOW", help_heading = DELIVERY)]
    pub born_timestamp: Option<BornTimestamp>,
    /// Required acknowledgement: confirmed (SEND_OK; default) or stored (on the master)
    #[arg(long, value_parser = parse::word::<Durability>, value_name = "HOW", help_heading = DELIVERY)]
    pub durability: Option<Durability>,
    /// Where to apply --sql, or else --tag: node (default) or broker
    ///
    /// broker reads less data, but lost messages then look like filtered ones.
    #[arg(long, value_parser = parse::word::<FilterAt>, value_name = "WHO", help_heading = DELIVERY)]
    pub filter_at: Option<FilterAt>,
    /// Publish the progress as this consumer group at the source; '' clears it
    ///
    /// The group is created with consuming disabled.
    #[arg(long, value_name = "GROUP", help_heading = DELIVERY)]
    pub consumer_group: Option<String>,
    /// Network for the source, instead of the instance's; '' clears it
    #[arg(long, value_name = "NETWORK", help_heading = DELIVERY)]
    pub source_network: Option<String>,
    /// Network for the target, instead of the instance's; '' clears it
    #[arg(long, value_name = "NETWORK", help_heading = DELIVERY)]
    pub target_network: Option<String>,
    /// When to read from slaves: master-gone (default), cold-catch-up or never
    ///
    /// master-gone reads them only while the master is down, cold-catch-up also when the master suggests it.
    #[arg(long, value_parser = parse::word::<SlaveReads>, value_name = "WHEN", help_heading = DELIVERY)]
    pub slave_reads: Option<SlaveReads>,
    /// Tolerance for messages that cannot be copied: none (default) or all
    ///
    /// none stops the queue. all parks the message or makes it a dead letter, and continues.
    #[arg(long, value_parser = parse::word::<ErrorsTolerance>, value_name = "WHICH", help_heading = DELIVERY)]
    pub errors_tolerance: Option<ErrorsTolerance>,
    /// Dead-letter topic, created if missing; none parks such messages instead
    #[arg(long, value_parser = parse::endpoint_or_none, value_name = "INSTANCE/TOPIC", help_heading = DELIVERY)]
    pub dead_letters: Option<ChosenEndpoint>,
    /// Retries of refused messages: off (default), backoff-retry or exponential-decay-retry
    ///
    /// backoff-retry tries 3 times, 10 to 20 s apart. exponential-decay-retry tries for a day, 1 to 512 s apart.
    #[arg(long, value_parser = parse::word_or_off::<RetryStrategy>, value_name = "HOW", help_heading = DELIVERY)]
    pub retry: Option<ChosenRetry>,
    /// Maximum number of retries
    #[arg(long, value_name = "TIMES", help_heading = DELIVERY)]
    pub retry_attempts: Option<u32>,
    /// Maximum time for retries
    #[arg(long, value_name = "SECONDS", help_heading = DELIVERY)]
    pub retry_seconds: Option<u32>,
    /// Messages to collect before sending; 0 sends as soon as possible
    #[arg(long, value_name = "MESSAGES", help_heading = DELIVERY)]
    pub batch_messages: Option<u32>,
    /// Maximum wait for a batch to fill (default: 3)
    #[arg(long, value_name = "SECONDS", help_heading = DELIVERY)]
    pub batch_seconds: Option<u32>,
    /// Message rate limit of the whole stream; 0 for no limit
    #[arg(long, value_name = "MESSAGES", help_heading = DELIVERY)]
    pub messages_per_second: Option<u32>,
    /// Bandwidth limit of the whole stream; 0 for no limit
    #[arg(long, value_name = "BYTES", help_heading = DELIVERY)]
    pub bytes_per_second: Option<u64>,
    /// Maximum number of queues that write at the same time; 0 for no limit
    #[arg(long, value_name = "QUEUES", help_heading = DELIVERY)]
    pub maximum_tasks: Option<u32>,
}

/// An end of a stream, or `none`.
pub type ChosenEndpoint = Chosen<PlaceSettings>;

/// A retry strategy, or `off`.
pub type ChosenRetry = Chosen<RetryStrategy>;

/// Value of an option that can also remove a setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chosen<T>(pub Option<T>);
