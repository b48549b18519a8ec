//! Options that `causeway link create` and `update` share.

use causeway_api::rate_limit::RateWindow;
use causeway_core::link::Pattern;
use causeway_core::settings_sync::SettingsSync;
use clap::Args;

use crate::cli::args::stream::Chosen;
use crate::cli::{link_limit, parse};

/// Which topics a link replicates, and how.
#[derive(Debug, Clone, Default, PartialEq, Args)]
pub struct SelectionOptions {
    /// Topics to replicate; * is a wildcard (repeatable)
    ///
    /// Replaces the current list. A new link includes all topics.
    #[arg(long, value_name = "PATTERN")]
    pub include: Vec<Pattern>,
    /// Topics to leave out (repeatable; replaces the current list)
    #[arg(long, value_name = "PATTERN", conflicts_with = "exclude_none")]
    pub exclude: Vec<Pattern>,
    /// Clear the list of excluded topics
    #[arg(long = "no-exclude")]
    pub exclude_none: bool,
    /// Replicate the delayed messages of all topics before they are due
    ///
    /// By default a link does so for its own topics, where rights and instances allow.
    #[arg(long)]
    pub delayed: bool,
    /// Replicate delayed messages only when they are due; a failover lacks the others
    #[arg(long, conflicts_with = "delayed")]
    pub no_delayed: bool,
    /// Consumer groups whose offsets to sync; * is a wildcard (repeatable)
    ///
    /// Replaces the current list. A new one-way link syncs all groups.
    #[arg(long = "group", value_name = "PATTERN", conflicts_with = "no_groups")]
    pub groups: Vec<Pattern>,
    /// Consumer groups to leave out (repeatable; replaces the current list)
    #[arg(long = "exclude-group", value_name = "PATTERN", conflicts_with = "no_groups")]
    pub excluded_groups: Vec<Pattern>,
    /// Do not sync consumer offsets
    #[arg(long)]
    pub no_groups: bool,
    /// Consumer groups whose dead letters to replicate (repeatable)
    ///
    /// Replaces the current list; * is a wildcard. By default: those of the groups that consume its topics.
    #[arg(long = "dead-letters", value_name = "PATTERN", conflicts_with = "no_dead_letters")]
    pub dead_letters: Vec<Pattern>,
    /// Do not replicate dead letters
    #[arg(long)]
    pub no_dead_letters: bool,
    /// Filters and options for some topics, as JSON or @FILE
    ///
    /// The first policy that matches a topic applies. For example: [{"topics": ["orders*"], "filter": {"tag": "paid"}
    /// }]
    #[arg(long, value_name = "JSON")]
    pub policies: Option<String>,
    /// RPO objective: seconds of messages that a failover may lose, or none
    #[arg(long, value_name = "SECONDS", value_parser = parse::seconds_or_none)]
    pub rpo_seconds: Option<Chosen<u32>>,
    /// RTO objective: time from a failover until producers can send, or none
    #[arg(long, value_name = "SECONDS", value_parser = parse::seconds_or_none)]
    pub rto_seconds: Option<Chosen<u32>>,
    /// Fail over automatically after the primary is silent for this long
    ///
    /// Needs a voter in a third region. none turns it off.
    #[arg(long, value_name = "SECONDS", value_parser = parse::seconds_or_none)]
    pub fail_over_after: Option<Chosen<u32>>,
    /// Fail over automatically only if replication lag was at most this
    #[arg(long, value_name = "SECONDS")]
    pub maximum_loss: Option<u32>,
    /// Message rate limit of the whole link; 0 for no limit
    #[arg(long, value_name = "MESSAGES")]
    pub messages_per_second: Option<u32>,
    /// Bandwidth limit of the whole link; 0 for no limit
    #[arg(long, value_name = "BYTES")]
    pub bytes_per_second: Option<u64>,
    /// Different limits for a time window (repeatable)
    ///
    /// Replaces the current windows. For example: 'mon-fri 09:00-18:00 +08:00 messages=500 bytes=1000000'
    #[arg(long = "rate-window", value_name = "WINDOW", value_parser = link_limit::window)]
    pub rate_windows: Vec<RateWindow>,
    /// Clear all time windows
    #[arg(long, conflicts_with = "rate_windows")]
    pub no_rate_windows: bool,
    /// Sync automatically: none, settings (default), users or users-without-tls
    ///
    /// users covers settings, ACL users and permissions. users-without-tls also allows sending their passwords in plain
    /// text.
    #[arg(long, value_name = "WHAT", value_parser = parse::word::<SettingsSync>)]
    pub sync_settings: Option<SettingsSync>,
    /// Description of the link
    #[arg(long, value_name = "TEXT")]
    pub description: Option<String>,
}
