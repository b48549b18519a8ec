//! Arguments of `causeway link ...`.

mod selection;

use causeway_api::own_offsets::QueueOffset;
use causeway_core::link::Pattern;
use causeway_core::name::Name;
use causeway_core::queue_part::QueuePart;
use clap::{Args, Subcommand};

pub use self::selection::SelectionOptions;
use crate::cli::args::Change;
use crate::cli::args::stream::WholeOptions;
use crate::cli::parse;
use crate::cli::parse::StartArgument;

/// Links.
#[derive(Debug, Subcommand)]
pub enum LinkCommand {
    /// Replicate the topics and consumer offsets of an instance to a standby
    ///
    /// The link creates one stream for each selected topic, including topics that appear later.
    Create(Box<CreateLinkArguments>),
    /// Update the topics, groups and options of a link
    ///
    /// Options that you omit keep their values.
    Update(Box<UpdateLinkArguments>),
    /// Move topics to another link between the same instances
    ///
    /// Replicated offsets and consumer offsets are kept.
    MoveTopics {
        /// Name of the link
        name: String,
        /// Topics to move; * is a wildcard
        #[arg(required = true, value_name = "TOPIC", value_delimiter = ',')]
        topics: Vec<Pattern>,
        /// Link to move them to; created with the same settings if missing
        #[arg(long, value_name = "LINK")]
        to: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// List links
    List,
    /// Show the state, RPO, settings and streams of a link
    Show {
        /// Name of the link
        name: String,
        /// List all streams, even if there are more than 20
        #[arg(long)]
        all: bool,
    },
    /// Compare every message of a link with its copy
    ///
    /// The result is recorded in the audit trail.
    Verify {
        /// Name of the link
        name: String,
        /// How.
        #[command(flatten)]
        whole: WholeOptions,
    },
    /// Stop replicating source queues that no longer exist
    ///
    /// Covers all streams of the link. Asks first if messages were not copied.
    RetireQueues(RetireLinkQueuesArguments),
    /// Pause replication and keep the offsets
    Pause {
        /// Name of the link
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Resume replication where it stopped
    Resume {
        /// Name of the link
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Show the offset sync of each consumer group
    Groups {
        /// Name of the link
        name: String,
    },
    /// Reset a group's offsets at the standby, and sync them again
    ///
    /// The link stops syncing a group whose consumers commit at the standby, as after a trial run. Stop those consumers
    /// first. The group then continues where it stopped at the primary.
    ResyncGroup {
        /// Name of the link
        name: String,
        /// Consumer group
        group: String,
        /// Use its committed offsets: it pulls, or has acknowledged all that it has popped
        #[arg(long)]
        committed: bool,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Show settings of topics and groups that differ at the standby
    ///
    /// Each difference comes with its effect on applications after a switchover or failover.
    Drift {
        /// Name of the link
        name: String,
        /// Also compare ACL users and their permissions
        #[arg(long)]
        with_users: bool,
        /// Allow instances without TLS; all their passwords are sent in plain text
        #[arg(long, requires = "with_users")]
        without_tls: bool,
        /// Read the primary's users from this plain_acl.yml (repeatable)
        ///
        /// For brokers with ACL 1.0 that do not list their users.
        #[arg(long, requires = "with_users", value_name = "FILE")]
        acl_file: Vec<std::path::PathBuf>,
    },
    /// Copy missing settings of topics and groups to the standby
    ///
    /// Changes that could harm applications are only listed, for you to make by hand.
    SyncSettings {
        /// Name of the link
        name: String,
        /// Also sync ACL users, with their passwords and permissions
        #[arg(long)]
        with_users: bool,
        /// Allow instances without TLS; all their passwords are sent in plain text
        #[arg(long, requires = "with_users")]
        without_tls: bool,
        /// Read the primary's users from this plain_acl.yml (repeatable)
        ///
        /// For brokers with ACL 1.0 that do not list their users.
        #[arg(long, requires = "with_users", value_name = "FILE")]
        acl_file: Vec<std::path::PathBuf>,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Test consumers at the standby with test groups, without switching
    #[command(subcommand)]
    Drill(DrillCommand),
    /// Switch over as planned: make the standby the primary without loss
    ///
    /// Both instances must be up. Closes the primary to producers, copies the remaining messages, then opens the
    /// standby. Afterwards messages are copied both ways.
    ///
    /// Run it with --dry-run first to see the checks and the expected pause.
    Switchover {
        /// Name of the link
        name: String,
        /// Standby that becomes the primary
        #[arg(long, value_name = "INSTANCE")]
        to: String,
        /// Time to wait for producers' cached routes to expire
        ///
        /// Use twice the clients' route refresh interval. Default: 0 if all clients follow the link without a restart,
        /// otherwise 60.
        #[arg(long, value_name = "SECONDS")]
        route_seconds: Option<u32>,
        /// Abort and reopen the primary if the standby is not open by then
        ///
        /// Default: 120, plus twice --route-seconds, plus 1 for every 5 topics.
        #[arg(long, value_name = "SECONDS")]
        deadline_seconds: Option<u32>,
        /// Deny these users, separated by commas, sending to the old primary
        ///
        /// Needs RocketMQ's ACL 2.0. Lasts until you switch back.
        #[arg(long, value_name = "USERS", default_value = "", hide_default_value = true)]
        fence_users: String,
        /// Accepted risks.
        #[command(flatten)]
        consent: Consent,
        /// Return at once instead of showing the progress
        #[arg(long)]
        no_wait: bool,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Fail over: open the standby for producers because the primary is lost
    ///
    /// Messages that were not copied yet are stranded on the old primary. When it returns, Causeway closes it to
    /// producers, and causeway link stranded lists those messages.
    ///
    /// If the primary still works, use causeway link switchover instead.
    Failover {
        /// Name of the link
        name: String,
        /// Standby that becomes the primary
        #[arg(long, value_name = "INSTANCE")]
        to: String,
        /// Fail over despite problems, such as a primary that still responds
        ///
        /// --dry-run lists the problems. Messages that were not copied yet are stranded.
        #[arg(long)]
        force: bool,
        /// Return at once instead of showing the progress
        #[arg(long)]
        no_wait: bool,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// List producers and consumers, and whether they follow a switchover
    ///
    /// A client follows if it finds the new primary without a restart.
    Clients {
        /// Name of the link
        name: String,
    },
    /// Show recent switchovers and failovers, and which applications arrived
    ///
    /// Exits with 1 if the latest one left an application behind.
    Moves {
        /// Name of the link
        name: String,
        /// Wait until all applications are checked (up to two minutes after the move)
        #[arg(long)]
        wait: bool,
    },
    /// Translate offsets that a consumer stores itself, as Flink does
    ///
    /// Prints the matching offsets at the other instance. Exits with 1 if one cannot be translated.
    TranslateOffsets {
        /// Name of the link
        name: String,
        /// Instance that the offsets belong to
        #[arg(long)]
        from: Name,
        /// Next offset to consume in each queue, such as orders/broker-a/0=1200
        #[arg(required = true, value_name = "TOPIC/BROKER/QUEUE=OFFSET", value_parser = crate::cli::link_offsets::parse)]
        offsets: Vec<QueueOffset>,
    },
    /// Check that the standby is ready to take over, and show RPO and RTO
    ///
    /// Exits with 1 if it is not ready.
    Readiness {
        /// Name of the link
        name: String,
    },
    /// List, copy or skip messages stranded on the old primary
    ///
    /// After a failover, replication from the old primary waits until you choose --copy or --skip. Decide before its
    /// retention deletes the messages.
    Stranded {
        /// Name of the link
        name: String,
        /// Copy them to the new primary, where they arrive after newer messages
        #[arg(long, conflicts_with = "drop")]
        copy: bool,
        /// Never copy them; they stay on the old primary
        #[arg(long = "skip")]
        drop: bool,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Copy the messages and consumer offsets that the standby lacks
    ///
    /// Compares all topics first. Use it when the standby has lost data or has new brokers.
    Refill {
        /// Name of the link
        name: String,
        /// Refill even if groups could then skip messages that only the standby has
        #[arg(long)]
        force: bool,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Abort a switchover, or stop waiting for a lost primary
    ///
    /// A switchover that has not opened the standby yet is rolled back. After a failover, the new primary stays, and
    /// the old one is not closed to producers when it returns.
    Abort {
        /// Name of the link
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Delete a link and its streams; topics and messages stay
    Delete {
        /// Name of the link
        name: String,
        /// Keep its streams as standalone streams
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
    /// Create test groups at the replicated offsets
    ///
    /// Each is named DRILL-GROUP. Run a copy of the application with that group at the standby. The real groups are not
    /// changed.
    Start {
        /// Name of the link
        name: String,
        /// Consumer group to test (repeatable)
        #[arg(long = "group", required = true, value_name = "GROUP")]
        groups: Vec<String>,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Show the progress of the test groups
    Show {
        /// Name of the link
        name: String,
    },
    /// Delete all test groups, with their offsets, retries and dead letters
    End {
        /// Name of the link
        name: String,
        /// Delete them even if consumers are still connected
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
    /// Name of the link
    pub name: String,
    /// Retire all queues of this broker, which is gone for good (repeatable)
    #[arg(long = "broker", value_name = "BROKER")]
    pub brokers: Vec<String>,
    /// Retire this queue even if it is not known to be gone (repeatable)
    #[arg(long = "queue", value_parser = parse::partition, value_name = "BROKER/QUEUE")]
    pub queues: Vec<QueuePart>,
    /// Instance of the queues, if both have a broker of that name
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
    /// Name of the link, and prefix of the names of its streams
    pub name: String,
    /// Primary: the instance to replicate
    #[arg(long, value_name = "INSTANCE")]
    pub from: String,
    /// Standby: the instance to replicate to
    #[arg(long, value_name = "INSTANCE")]
    pub to: String,
    /// Replicate both ways, between topics of the same name (active-active)
    #[arg(long)]
    pub two_way: bool,
    /// Prefix for topic names at the standby
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub prefix: String,
    /// Give one topic another name at the standby (repeatable)
    #[arg(long = "rename", value_name = "TOPIC=NAME", value_parser = parse::pair)]
    pub renamed: Vec<(String, String)>,
    /// Where to start in existing topics: earliest, latest or a time
    ///
    /// Write a time as 2026-11-20T08:00:00Z. Topics that appear later are copied in full.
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
    /// Name of the link
    pub name: String,
    /// Which topics, and how.
    #[command(flatten)]
    pub selection: SelectionOptions,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// Risks of a move that the operator accepts.
#[derive(Debug, Clone, Copy, Args)]
pub struct Consent {
    /// Proceed despite the problems that --dry-run marks as needing --force
    #[arg(long)]
    pub force: bool,
    /// Proceed even if consumer groups would skip up to this many messages
    #[arg(long, value_name = "MESSAGES")]
    pub accept_skipped: Option<u64>,
}

impl Consent {
    /// Parameters to append to a query.
    #[must_use]
    pub fn query(self) -> String {
        let skipped = self.accept_skipped.map(|count| format!("&accept_skipped={count}")).unwrap_or_default();
        [if self.force { "&force=true" } else { "" }, &skipped].concat()
    }
}
