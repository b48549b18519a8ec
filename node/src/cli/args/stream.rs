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
    /// Create a stream; it starts at once
    Create(Box<CreateStreamArguments>),
    /// Change the rules and options of a stream; what is not given stays as it is
    Update(Box<UpdateStreamArguments>),
    /// List streams
    List {
        /// Only those with this label; repeatable
        #[arg(long = "label", value_name = "NAME=VALUE", value_parser = parse::pair)]
        labels: Vec<(String, String)>,
    },
    /// Show a stream
    Show {
        /// Its name
        name: String,
    },
    /// Show the rules that a stream has and had, and from where on each queue is copied by them
    #[command(alias = "history")]
    RuleHistory {
        /// Its name
        name: String,
    },
    /// Try rules on messages that the source holds now; changes nothing
    Preview(Box<PreviewArguments>),
    /// Compare the last messages of each source queue with their copies, or all; fails where something is wrong
    Verify {
        /// The stream
        name: String,
        /// Number of messages of each queue, at most 10000
        #[arg(long, default_value_t = 1000, value_name = "NUMBER")]
        messages: u32,
        /// Everything that both ends hold; the result is written into the audit trail
        #[arg(long, conflicts_with = "messages")]
        full: bool,
        /// Options of a full comparison.
        #[command(flatten)]
        whole: WholeOptions,
    },
    /// Show messages that could not be copied: parked ones and dead letters
    #[command(alias = "failures")]
    DeadLetters {
        /// The stream
        name: String,
    },
    /// Try messages again that could not be copied, by the stream's present rules
    Replay {
        /// The stream
        name: String,
        /// Take those off the list that still cannot be copied; dead letters stay in their topic
        #[arg(long = "discard-failing", alias = "give-up-failing")]
        give_up_failing: bool,
    },
    /// Give up source queues that have ended; asks if messages were not copied
    RetireQueues(RetireQueuesArguments),
    /// Stop copying and keep everything
    Pause {
        /// Its name
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
        /// Options for waiting.
        #[command(flatten)]
        wait: Wait,
    },
    /// Go on copying where it stopped
    Resume {
        /// Its name
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
        /// Options for waiting.
        #[command(flatten)]
        wait: Wait,
    },
    /// Remove a stream; nothing changes at either instance
    Delete {
        /// Its name
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
        /// Options for waiting.
        #[command(flatten)]
        wait: Wait,
    },
    /// Decide about queues that are stopped by a fault
    Resolve(ResolveArguments),
}

/// Source queues to give up.
#[derive(Debug, Args)]
pub struct RetireQueuesArguments {
    /// The stream
    pub name: String,
    /// A queue that will not come back, even if it has not ended; repeatable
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
    /// Keep the report of everything in this file, which must not exist yet
    #[arg(long, value_name = "FILE")]
    pub report: Option<PathBuf>,
    /// Compare at most so many messages a second where everything is compared
    #[arg(long, default_value_t = 5000, value_name = "MESSAGES", value_parser = clap::value_parser!(u32).range(1..))]
    pub messages_per_second: u32,
}

/// A new stream.
#[derive(Debug, Args)]
pub struct CreateStreamArguments {
    /// Its name
    pub name: String,
    /// Source
    #[arg(long, value_parser = parse::endpoint, value_name = "INSTANCE/TOPIC")]
    pub from: PlaceSettings,
    /// Target; the topic is created where it does not exist
    #[arg(long, value_parser = parse::endpoint, value_name = "INSTANCE/TOPIC")]
    pub to: PlaceSettings,
    /// Start position: earliest, latest, a time as 2026-11-20T08:00:00Z, timestamp:MS or offset:N
    #[arg(long, value_parser = parse::start_argument, default_value = "latest", value_name = "POSITION")]
    pub start: StartArgument,
    /// Which target queue takes a message: same-queue (all order is kept), sharding-key (messages with one key keep
    /// theirs) or round-robin (none do). The last two read each source queue once for each target queue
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
    /// Its name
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
    /// A stream whose rules are tried, with what is typed here in place of what it has
    #[arg(required_unless_present = "from")]
    pub name: Option<String>,
    /// Or where messages come from
    #[arg(long, value_parser = parse::endpoint, value_name = "INSTANCE/TOPIC", conflicts_with = "name")]
    pub from: Option<PlaceSettings>,
    /// And where copies would go, to see which messages came from there
    #[arg(long, value_parser = parse::endpoint, value_name = "INSTANCE/TOPIC", requires = "from")]
    pub to: Option<PlaceSettings>,
    /// Number of messages: the newest, or the first of a time
    #[arg(long, default_value_t = 10, value_name = "MESSAGES")]
    pub last: usize,
    /// The first that were stored since then, as 2026-11-20T08:00:00Z
    #[arg(long, value_parser = parse::time, value_name = "TIME")]
    pub since: Option<Timestamp>,
    /// And before then
    #[arg(long, value_parser = parse::time, value_name = "TIME")]
    pub until: Option<Timestamp>,
    /// Show each message beside what would be copied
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
    /// Something to find streams by; repeatable. An empty value takes the label away
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = parse::pair)]
    pub labels: Vec<(String, String)>,
}

/// The rules of a stream.
#[derive(Debug, Clone, Default, PartialEq, Args)]
pub struct RuleOptions {
    /// Which messages: *, or tags joined by ||
    #[arg(long, value_name = "EXPRESSION", help_heading = RULES)]
    pub tag: Option<String>,
    /// And of those, the ones for which this is true: amount > 100.0 AND region = 'cn-hangzhou'; @FILE reads it from a
    /// file; '' for all
    #[arg(long, value_name = "EXPRESSION", help_heading = RULES, allow_hyphen_values = true)]
    pub sql: Option<String>,
    /// And of those, the ones that match this event pattern, as JSON; @FILE reads it from a file; '' for all
    #[arg(long, value_name = "JSON", help_heading = RULES)]
    pub pattern: Option<String>,
    /// Transform, as {"body":{"form":"JSONPATH","value":"$.data.body.order"}}; @FILE reads it from a file;
    /// '' for nothing. It takes the place of the whole transform
    #[arg(long, value_name = "JSON", help_heading = RULES)]
    pub transform: Option<String>,
    /// Format of the body for pattern and transform: text, as usual, json (its fields) or binary (base64)
    #[arg(long, value_parser = parse::word::<BodyFormat>, value_name = "FORMAT", help_heading = RULES)]
    pub body_format: Option<BodyFormat>,
}

/// Delivery options of a stream, and the handling of messages that cannot be copied.
#[derive(Debug, Clone, Default, PartialEq, Args)]
pub struct DeliveryOptions {
    /// Delivery guarantee: effectively-once, or at-least-once, which has to be accepted where
    /// an instance is reached by gRPC (new streams: effectively-once)
    #[arg(long, value_parser = parse::word::<Guarantee>, value_name = "WHICH", help_heading = DELIVERY)]
    pub guarantee: Option<Guarantee>,
    /// Born timestamps of copies: carried (a batch has that of its first message) or exact (each copy its own; slower)
    /// (new streams: carried)
    #[arg(long, value_parser = parse::word::<BornTimestamp>, value_name = "HOW", help_heading = DELIVERY)]
    pub born_timestamp: Option<BornTimestamp>,
    /// Which acknowledgement counts as durable: confirmed (SEND_OK) or stored (on the master) (new streams: confirmed)
    #[arg(long, value_parser = parse::word::<Durability>, value_name = "HOW", help_heading = DELIVERY)]
    pub durability: Option<Durability>,
    /// Side that applies --sql, or else --tag: node, or broker, which reads less but hides
    /// whether anything is missing among that (new streams: node)
    #[arg(long, value_parser = parse::word::<FilterAt>, value_name = "WHO", help_heading = DELIVERY)]
    pub filter_at: Option<FilterAt>,
    /// Show progress at the source as that of this consumer group, which is created closed for consumers; '' for none
    #[arg(long, value_name = "GROUP", help_heading = DELIVERY)]
    pub consumer_group: Option<String>,
    /// Reach the source by this network in place of the instance's own; '' for that again
    #[arg(long, value_name = "NETWORK", help_heading = DELIVERY)]
    pub source_network: Option<String>,
    /// Reach the target by this network in place of the instance's own; '' for that again
    #[arg(long, value_name = "NETWORK", help_heading = DELIVERY)]
    pub target_network: Option<String>,
    /// When the source's slaves may be read: master-gone (only while the master is down), cold-catch-up (also when the
    /// master suggests it) or never (new streams: master-gone)
    #[arg(long, value_parser = parse::word::<SlaveReads>, value_name = "WHEN", help_heading = DELIVERY)]
    pub slave_reads: Option<SlaveReads>,
    /// When a message itself is the reason that it cannot be copied: none (its queue stops) or all (it becomes a dead
    /// letter or is parked, and copying goes on) (new streams: none)
    #[arg(long, value_parser = parse::word::<ErrorsTolerance>, value_name = "WHICH", help_heading = DELIVERY)]
    pub errors_tolerance: Option<ErrorsTolerance>,
    /// Topic for the originals of such messages; created where it does not exist; none to park them
    #[arg(long, value_parser = parse::endpoint_or_none, value_name = "INSTANCE/TOPIC", help_heading = DELIVERY)]
    pub dead_letters: Option<ChosenEndpoint>,
    /// Send a message that the target refuses again: backoff-retry (3 times, 10 to 20 s apart), exponential-decay-retry
    /// (for a day, 1 to 512 s apart) or off (new streams: off)
    #[arg(long, value_parser = parse::word_or_off::<RetryStrategy>, value_name = "HOW", help_heading = DELIVERY)]
    pub retry: Option<ChosenRetry>,
    /// At most so many times
    #[arg(long, value_name = "TIMES", help_heading = DELIVERY)]
    pub retry_attempts: Option<u32>,
    /// At most for so long
    #[arg(long, value_name = "SECONDS", help_heading = DELIVERY)]
    pub retry_seconds: Option<u32>,
    /// Gather so many messages before they are sent; 0 to send as is quickest
    #[arg(long, value_name = "MESSAGES", help_heading = DELIVERY)]
    pub batch_messages: Option<u32>,
    /// But let none wait for longer than this (new streams: 3)
    #[arg(long, value_name = "SECONDS", help_heading = DELIVERY)]
    pub batch_seconds: Option<u32>,
    /// Write at most so many messages a second, over all queues; 0 for no limit
    #[arg(long, value_name = "MESSAGES", help_heading = DELIVERY)]
    pub messages_per_second: Option<u32>,
    /// Write at most so many bytes a second, over all queues; 0 for no limit
    #[arg(long, value_name = "BYTES", help_heading = DELIVERY)]
    pub bytes_per_second: Option<u64>,
    /// Let at most so many queues write at a time; 0 for all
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
