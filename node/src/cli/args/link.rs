//! Arguments of `causeway link ...`.

use causeway_api::own_offsets::QueueOffset;
use causeway_api::rate_limit::RateWindow;
use causeway_core::link::Pattern;
use causeway_core::name::Name;
use causeway_core::queue_part::QueuePart;
use causeway_core::settings_sync::SettingsSync;
use clap::{Args, Subcommand};

use crate::cli::args::Change;
use crate::cli::args::stream::{Chosen, WholeOptions};
use crate::cli::link_limit;
use crate::cli::parse;
use crate::cli::parse::StartArgument;

/// Links.
#[derive(Debug, Subcommand)]
pub enum LinkCommand {
    /// Create a link: it finds the topics of an instance and keeps each ready in another one
    Create(Box<CreateLinkArguments>),
    /// Change which topics a link selects and how they are copied; what is not given stays as it is
    Update(Box<UpdateLinkArguments>),
    /// Move topics to another link between the same instances, with their positions and group offsets
    MoveTopics {
        /// The link
        name: String,
        /// Names of its topics, where * stands for anything
        #[arg(required = true, value_name = "TOPIC", value_delimiter = ',')]
        topics: Vec<Pattern>,
        /// The link that gets them; a missing one is created with the same settings
        #[arg(long, value_name = "LINK")]
        to: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// List links
    List,
    /// Show a link with its streams
    Show {
        /// Its name
        name: String,
        /// List every stream, also of a large link
        #[arg(long)]
        all: bool,
    },
    /// Compare everything that both ends of a link's streams hold; the result is written into the audit trail
    Verify {
        /// Its name
        name: String,
        /// How.
        #[command(flatten)]
        whole: WholeOptions,
    },
    /// Give up source queues that have ended, of all streams of a link; asks if messages were not copied
    RetireQueues(RetireLinkQueuesArguments),
    /// Stop all streams of a link and keep everything
    Pause {
        /// Its name
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Let all streams of a link go on where they stopped
    Resume {
        /// Its name
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Show how far consumer groups are at the target, and who moves them
    Groups {
        /// The link
        name: String,
    },
    /// Let a consumer group follow its progress at the source again, after its consumers moved it at the target
    #[command(alias = "follow-group")]
    ResyncGroup {
        /// The link
        name: String,
        /// The group
        group: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Show which settings of topics and consumer groups differ at the standby, and what would go wrong there
    Drift {
        /// The link
        name: String,
        /// Compare users of access control and what they may do as well
        #[arg(long)]
        with_users: bool,
        /// Also where an instance has no TLS: the passwords of all its users cross the network in clear text
        #[arg(long, requires = "with_users")]
        without_tls: bool,
        /// Take the primary's users from this plain_acl.yml (ACL 1.0), for brokers that do not tell them; repeatable
        #[arg(long, requires = "with_users", value_name = "FILE")]
        acl_file: Vec<std::path::PathBuf>,
    },
    /// Give the standby the settings that it lacks, as far as that hurts nobody
    #[command(alias = "align")]
    SyncSettings {
        /// The link
        name: String,
        /// Create and change users of access control and what they may do as well, with their passwords
        #[arg(long)]
        with_users: bool,
        /// Also where an instance has no TLS: the passwords of all its users cross the network in clear text
        #[arg(long, requires = "with_users")]
        without_tls: bool,
        /// Take the primary's users from this plain_acl.yml (ACL 1.0), for brokers that do not tell them; repeatable
        #[arg(long, requires = "with_users", value_name = "FILE")]
        acl_file: Vec<std::path::PathBuf>,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Prove with a copy of an application that consumers would go on at the other instance; nothing real is touched
    #[command(subcommand)]
    Drill(DrillCommand),
    /// Have producers move to the other instance, both being well: nothing is lost, and messages are copied both ways
    /// from then on
    Switchover {
        /// The link
        name: String,
        /// The instance that producers move to
        #[arg(long, value_name = "INSTANCE")]
        to: String,
        /// Time for which producers may use old routes, in seconds: twice the time after which clients ask
        /// for routes; by default 0 if all clients follow, otherwise 60
        #[arg(long, value_name = "SECONDS")]
        route_seconds: Option<u32>,
        /// Reopen the primary if the standby is not open after this time; by default 120, plus twice
        /// --route-seconds, plus 1 for every 5 topics
        #[arg(long, value_name = "SECONDS")]
        deadline_seconds: Option<u32>,
        /// Users of the instance that producers leave, separated by commas: its access control (RocketMQ's ACL 2.0)
        /// keeps them from sending there until producers are to come back
        #[arg(long, value_name = "USERS", default_value = "", hide_default_value = true)]
        fence_users: String,
        /// Accepted risks.
        #[command(flatten)]
        consent: Consent,
        /// Do not stay to show how far it is
        #[arg(long)]
        no_wait: bool,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Have producers move to the other instance, this one being lost
    Failover {
        /// The link
        name: String,
        /// The instance that producers move to
        #[arg(long, value_name = "INSTANCE")]
        to: String,
        /// Also where the instance that is left still answers; what was not copied from it yet is missing
        #[arg(long)]
        force: bool,
        /// Do not stay to show how far it is
        #[arg(long)]
        no_wait: bool,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// List the producers and consumers at both instances, and whether they follow a move
    Clients {
        /// The link
        name: String,
    },
    /// Show the last moves, and which applications have arrived; exit code 1 where one was left behind
    Moves {
        /// The link
        name: String,
        /// Wait until the roll call of the latest move is complete
        #[arg(long)]
        wait: bool,
    },
    /// Translate offsets that a consumer keeps itself to the other instance; exit code 1 where one is not known
    TranslateOffsets {
        /// The link
        name: String,
        /// The instance that the consumer has read
        #[arg(long)]
        from: Name,
        /// The next offset to consume in each queue, such as orders/broker-a/0=1200
        #[arg(required = true, value_name = "TOPIC/BROKER/QUEUE=OFFSET", value_parser = crate::cli::link_offsets::parse)]
        offsets: Vec<QueueOffset>,
    },
    /// Check whether the standby is ready to take over, with RPO and RTO; exit code 1 where it is not
    Readiness {
        /// The link
        name: String,
    },
    /// Show what only the instance has that a failover left: it was not copied, and waits there for your decision
    #[command(alias = "divergence")]
    Stranded {
        /// The link
        name: String,
        /// Copy it: it arrives late
        #[arg(long, conflicts_with = "drop")]
        copy: bool,
        /// Skip it for good; it stays at that instance
        #[arg(long = "skip", alias = "drop")]
        drop: bool,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Compare all topics, and copy the messages and group offsets that the standby lacks
    Refill {
        /// The link
        name: String,
        /// Refill although groups could then skip messages that only the standby has
        #[arg(long)]
        force: bool,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Take a switchover back that has not opened the other instance yet, or wait no longer for an instance that was
    /// lost
    Abort {
        /// The link
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Remove a link with its streams; nothing changes at either instance
    Delete {
        /// Its name
        name: String,
        /// Leave its streams as streams of their own
        #[arg(long)]
        keep_streams: bool,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
}

/// Drills.
#[derive(Debug, Subcommand)]
pub enum DrillCommand {
    /// Create groups at the other instance that stand where the real ones would go on now, called DRILL-GROUP
    Start {
        /// The link
        name: String,
        /// The real group; repeatable
        #[arg(long = "group", required = true, value_name = "GROUP")]
        groups: Vec<String>,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Show how far the consumers of a drill are
    Show {
        /// The link
        name: String,
    },
    /// Remove the groups of all drills of a link, with their offsets, retries and dead letters
    End {
        /// The link
        name: String,
        /// Also where consumers are still connected
        #[arg(long)]
        force: bool,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
}

/// Source queues of a link to give up.
#[derive(Debug, Args)]
pub struct RetireLinkQueuesArguments {
    /// The link
    pub name: String,
    /// A broker that will not come back: all its queues, even if they have not ended; repeatable
    #[arg(long = "broker", value_name = "BROKER")]
    pub brokers: Vec<String>,
    /// A queue that will not come back, even if it has not ended; repeatable
    #[arg(long = "queue", value_parser = parse::partition, value_name = "BROKER/QUEUE")]
    pub queues: Vec<QueuePart>,
    /// Only queues of this instance, where both have brokers of the same name
    #[arg(long, value_name = "INSTANCE")]
    pub from: Option<String>,
    /// Do not ask, even if messages were not copied
    #[arg(short, long)]
    pub yes: bool,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// A new link.
#[derive(Debug, Args)]
pub struct CreateLinkArguments {
    /// Its name; those of its streams begin with it
    pub name: String,
    /// The instance whose topics are replicated
    #[arg(long, value_name = "INSTANCE")]
    pub from: String,
    /// The instance that they are replicated to, the standby
    #[arg(long, value_name = "INSTANCE")]
    pub to: String,
    /// Copy both ways, between topics of the same names
    #[arg(long)]
    pub two_way: bool,
    /// Prefix of topic names at the target
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub prefix: String,
    /// The whole name of one topic at the target; repeatable
    #[arg(long = "rename", value_name = "TOPIC=NAME", value_parser = parse::pair)]
    pub renamed: Vec<(String, String)>,
    /// Start position in topics that exist already: earliest, latest or a time as 2026-11-20T08:00:00Z. Of later topics
    /// every message is copied
    #[arg(long, value_parser = parse::start_argument, default_value = "earliest", value_name = "POSITION")]
    pub start: StartArgument,
    /// Which topics, and how.
    #[command(flatten)]
    pub selection: SelectionOptions,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// A change of a link.
#[derive(Debug, Args)]
pub struct UpdateLinkArguments {
    /// Its name
    pub name: String,
    /// Which topics, and how.
    #[command(flatten)]
    pub selection: SelectionOptions,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// Which topics a link replicates, and how.
#[derive(Debug, Clone, Default, PartialEq, Args)]
pub struct SelectionOptions {
    /// Topics of these names, with * for anything; repeatable, and all together replace those before. A new link
    /// includes all
    #[arg(long, value_name = "PATTERN")]
    pub include: Vec<Pattern>,
    /// But none of these names; repeatable, and all together replace those before
    #[arg(long, value_name = "PATTERN", conflicts_with = "exclude_none")]
    pub exclude: Vec<Pattern>,
    /// Exclude nothing any more
    #[arg(long = "no-exclude", alias = "exclude-none")]
    pub exclude_none: bool,
    /// Replicate messages as well that are not due yet: after a failover the standby delivers them at their time. Each
    /// is copied twice
    #[arg(long)]
    pub delayed: bool,
    /// Copy messages when they are due, and no sooner
    #[arg(long, conflicts_with = "delayed")]
    pub no_delayed: bool,
    /// Replicate the offsets of these consumer groups, with * for anything; repeatable, and all together replace those
    /// before. A new one-way link replicates all
    #[arg(long = "group", value_name = "PATTERN", conflicts_with = "no_groups")]
    pub groups: Vec<Pattern>,
    /// But not of these; repeatable, and all together replace those before
    #[arg(long = "exclude-group", value_name = "PATTERN", conflicts_with = "no_groups")]
    pub excluded_groups: Vec<Pattern>,
    /// Replicate no consumer group's offsets
    #[arg(long)]
    pub no_groups: bool,
    /// Replicate the dead letters of these consumer groups, with * for anything; repeatable, and all together replace
    /// those before. A new link replicates none
    #[arg(long = "dead-letters", value_name = "PATTERN", conflicts_with = "no_dead_letters")]
    pub dead_letters: Vec<Pattern>,
    /// Replicate no dead letters
    #[arg(long)]
    pub no_dead_letters: bool,
    /// Policies for topics, as [{"topics":["orders*"],"filter":{"tag":"paid"},"run":{...}}]; @FILE reads it from a
    /// file. The first policy that names a topic decides
    #[arg(long, value_name = "JSON")]
    pub policies: Option<String>,
    /// Objective for the age of the messages that a failover may lose; none removes it
    #[arg(long, value_name = "SECONDS", value_parser = parse::seconds_or_none)]
    pub rpo_seconds: Option<Chosen<u32>>,
    /// Objective for the time from a failover until the standby takes producers; none removes it
    #[arg(long, value_name = "SECONDS", value_parser = parse::seconds_or_none)]
    pub rto_seconds: Option<Chosen<u32>>,
    /// Fail over without an operator when the primary has not answered for this long; none turns that off
    #[arg(long, value_name = "SECONDS", value_parser = parse::seconds_or_none)]
    pub fail_over_after: Option<Chosen<u32>>,
    /// With --fail-over-after: only if copying was at most this far behind
    #[arg(long, value_name = "SECONDS")]
    pub maximum_loss: Option<u32>,
    /// Copy at most so many messages a second, over all topics and nodes; 0 for no limit
    #[arg(long, value_name = "MESSAGES")]
    pub messages_per_second: Option<u32>,
    /// Copy at most so many bytes a second, over all topics and nodes; 0 for no limit
    #[arg(long, value_name = "BYTES")]
    pub bytes_per_second: Option<u64>,
    /// Other limits at certain times, as 'mon-fri 09:00-18:00 +08:00 messages=500 bytes=1000000'; repeatable, and all
    /// together replace those before
    #[arg(long = "rate-window", value_name = "WINDOW", value_parser = link_limit::window)]
    pub rate_windows: Vec<RateWindow>,
    /// Remove all windows
    #[arg(long, conflicts_with = "rate_windows")]
    pub no_rate_windows: bool,
    /// What the link keeps in step at the standby by itself: none, settings, users (with settings and rights) or
    /// users-without-tls
    #[arg(long, value_name = "WHAT", value_parser = parse::word::<SettingsSync>)]
    pub sync_settings: Option<SettingsSync>,
    /// Description of the link
    #[arg(long, value_name = "TEXT")]
    pub description: Option<String>,
}

/// Risks of a move that the operator accepts.
#[derive(Debug, Clone, Copy, Args)]
pub struct Consent {
    /// Start despite the problems for which the dry run names this flag
    #[arg(long)]
    pub force: bool,
    /// Start a switchover although consumer groups would skip up to this number of messages
    #[arg(long, value_name = "MESSAGES")]
    pub accept_skipped: Option<u64>,
}

impl Consent {
    /// Parameters to append to a query. None without flags, because earlier releases refuse them.
    #[must_use]
    pub fn query(self) -> String {
        let skipped = self.accept_skipped.map(|count| format!("&accept_skipped={count}")).unwrap_or_default();
        [if self.force { "&force=true" } else { "" }, &skipped].concat()
    }
}
