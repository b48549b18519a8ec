//! Arguments of `causeway site ...`.

use std::path::PathBuf;

use causeway_api::site::USUAL_STAGE_SECONDS;
use clap::{Args, Subcommand};

use crate::cli::args::Change;
use crate::cli::args::link::Consent;
use crate::cli::parse;

/// Sites.
#[derive(Debug, Subcommand)]
pub enum SiteCommand {
    /// Group links into a site, to switch them together in stages
    Create(SiteArguments),
    /// Update the stages or home instances of a site
    ///
    /// Options that you omit keep their values.
    Update(SiteArguments),
    /// List sites
    List,
    /// Show a site and the progress or result of its last operation
    Show {
        /// Name of the site
        name: String,
    },
    /// Check that all standbys are ready to take over, and show RPO and RTO
    ///
    /// Exits with 1 if one is not ready.
    Readiness {
        /// Name of the site
        name: String,
    },
    /// Switch all links away from their home instances, without loss
    ///
    /// Runs a switchover of each link, stage by stage. Run it with --dry-run first.
    Switchover(SiteSwitchover),
    /// Switch all links back to their home instances, without loss
    Return(SiteSwitchover),
    /// Fail over all links because their home instances are lost
    ///
    /// Opens the standbys for producers, stage by stage. Messages that were not copied yet are stranded on the old
    /// primaries.
    Failover {
        /// Fail over to the home instances, because the others are lost
        #[arg(long)]
        to_home: bool,
        /// Fail over despite problems, such as a primary that still responds
        ///
        /// --dry-run lists the problems. Messages that were not copied yet are stranded.
        #[arg(long)]
        force: bool,
        /// Maximum wait for one stage before the next one starts
        #[arg(long, default_value_t = USUAL_STAGE_SECONDS, value_name = "SECONDS")]
        stage_seconds: u32,
        /// Options of every operation.
        #[command(flatten)]
        options: MoveOptions,
    },
    /// Run a plan that was saved with --save-plan
    ///
    /// Refused if the site or one of its links has changed since.
    Apply {
        /// File of the saved plan
        file: PathBuf,
        /// Options of a change that is followed.
        #[command(flatten)]
        followed: Followed,
    },
    /// Show the progress of an operation until it ends
    ///
    /// Exits with 1 if a link is blocked or was cancelled.
    Wait {
        /// Name of the site
        name: String,
    },
    /// Retry the blocked links of an operation
    Retry {
        /// Name of the site
        name: String,
        /// Only this link (repeatable; default: all blocked links)
        #[arg(long = "link", value_name = "LINK")]
        links: Vec<String>,
        /// Accepted risks.
        #[command(flatten)]
        consent: Consent,
        /// Options of a change that is followed.
        #[command(flatten)]
        followed: Followed,
    },
    /// Skip links, so that the operation continues without them
    Skip {
        /// Name of the site
        name: String,
        /// Only this link (repeatable; default: all blocked links)
        #[arg(long = "link", value_name = "LINK")]
        links: Vec<String>,
        /// Options of a change that is followed.
        #[command(flatten)]
        followed: Followed,
    },
    /// Abort an operation; links that have switched stay switched
    ///
    /// Starts no more links, and rolls back switchovers that have not opened their standby yet.
    Abort {
        /// Name of the site
        name: String,
        /// Options of a change that is followed.
        #[command(flatten)]
        followed: Followed,
    },
    /// List or copy messages stranded on the old primaries
    Stranded {
        /// Name of the site
        name: String,
        /// Copy them to the new primaries, where they arrive after newer messages
        #[arg(long)]
        copy: bool,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Test consumers at all standbys with test groups, without switching
    #[command(subcommand)]
    Drill(SiteDrillCommand),
    /// Delete a site; its links stay
    Delete {
        /// Name of the site
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
}

/// A new or changed site.
#[derive(Debug, Args)]
pub struct SiteArguments {
    /// Name of the site
    pub name: String,
    /// Links of one stage, separated by commas (repeat for each stage, in order)
    #[arg(long = "stage", value_name = "LINKS")]
    pub stages: Vec<String>,
    /// Home instance of a link (repeatable; default: the link's source)
    #[arg(long = "home", value_name = "LINK=INSTANCE", value_parser = parse::pair)]
    pub homes: Vec<(String, String)>,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// A switchover of a site.
#[derive(Debug, Args)]
pub struct SiteSwitchover {
    /// Time to wait for producers' cached routes to expire
    ///
    /// Use twice the clients' route refresh interval. Default: 0 if all clients follow the link without a restart,
    /// otherwise 60.
    #[arg(long, value_name = "SECONDS")]
    pub route_seconds: Option<u32>,
    /// Abort and reopen the primary if the standby is not open by then
    ///
    /// Default: 120, plus twice --route-seconds, plus 1 for every 5 topics.
    #[arg(long, value_name = "SECONDS")]
    pub deadline_seconds: Option<u32>,
    /// Options of every operation.
    #[command(flatten)]
    pub options: MoveOptions,
    /// Accepted risks.
    #[command(flatten)]
    pub consent: Consent,
}

/// Options of every operation of a site.
#[derive(Debug, Args)]
pub struct MoveOptions {
    /// Name of the site
    pub name: String,
    /// Skip this link (repeatable)
    #[arg(long, value_name = "LINK")]
    pub skip: Vec<String>,
    /// Save the plan to a new file for causeway site apply; switch nothing
    #[arg(long, value_name = "FILE", conflicts_with = "dry_run")]
    pub save_plan: Option<PathBuf>,
    /// Options of a change that is followed.
    #[command(flatten)]
    pub followed: Followed,
}

/// Options of a change whose progress is shown.
#[derive(Debug, Args)]
pub struct Followed {
    /// Return at once instead of showing the progress
    #[arg(long)]
    pub no_wait: bool,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// Drills of a site.
#[derive(Debug, Subcommand)]
pub enum SiteDrillCommand {
    /// Create test groups at the replicated offsets
    ///
    /// Each is named DRILL-GROUP. Run a copy of the application with that group at the standby. The real groups are not
    /// changed.
    Start {
        /// Name of the site
        name: String,
        /// Consumer group to test (repeatable; default: all synced groups)
        #[arg(long = "group", value_name = "GROUP")]
        groups: Vec<String>,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Show the progress of the test groups
    Show {
        /// Name of the site
        name: String,
    },
    /// Delete all test groups, with their offsets, retries and dead letters
    End {
        /// Name of the site
        name: String,
        /// Delete them even if consumers are still connected
        #[arg(long)]
        force: bool,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
}
