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
    /// Create a site: links that are switched together, in stages
    Create(SiteArguments),
    /// Change the stages or homes of a site; what is not given stays as it is
    Update(SiteArguments),
    /// List sites
    List,
    /// Show a site with the progress or summary of its last operation
    Show {
        /// The site
        name: String,
    },
    /// Check whether all standbys are ready to take over, with RPO and RTO; exit code 1 if one is not
    Readiness {
        /// The site
        name: String,
    },
    /// Move the producers of all links away from the site without loss, stage by stage
    Switchover(SiteSwitchover),
    /// Move the producers of all links back to the site without loss, stage by stage
    Return(SiteSwitchover),
    /// Open the standbys of all links for producers because the site is lost, stage by stage
    Failover {
        /// Fail over to the site, because the other instances are lost
        #[arg(long)]
        to_home: bool,
        /// Also where the instance that is left still answers; what was not copied from it yet is missing
        #[arg(long)]
        force: bool,
        /// Longest wait for the links of a stage before the next one starts, in seconds
        #[arg(long, default_value_t = USUAL_STAGE_SECONDS, value_name = "SECONDS")]
        stage_seconds: u32,
        /// Options of every operation.
        #[command(flatten)]
        options: MoveOptions,
    },
    /// Apply a saved plan; refused if the site or a link has changed since
    Apply {
        /// File that --save-plan wrote
        file: PathBuf,
        /// Options of a change that is followed.
        #[command(flatten)]
        followed: Followed,
    },
    /// Show the progress of an operation until it ends; exit code 1 if a link is blocked or was cancelled
    Wait {
        /// The site
        name: String,
    },
    /// Start blocked links again
    Retry {
        /// The site
        name: String,
        /// Only this link; repeatable. Without it, all blocked links
        #[arg(long = "link", value_name = "LINK")]
        links: Vec<String>,
        /// Accepted risks.
        #[command(flatten)]
        consent: Consent,
        /// Options of a change that is followed.
        #[command(flatten)]
        followed: Followed,
    },
    /// Leave links out of the operation, so that it continues without them
    Skip {
        /// The site
        name: String,
        /// Only this link; repeatable. Without it, all blocked links
        #[arg(long = "link", value_name = "LINK")]
        links: Vec<String>,
        /// Options of a change that is followed.
        #[command(flatten)]
        followed: Followed,
    },
    /// Start no more links, and take back switchovers that have not opened yet; links that have moved stay
    Abort {
        /// The site
        name: String,
        /// Options of a change that is followed.
        #[command(flatten)]
        followed: Followed,
    },
    /// Show the messages that a failover left behind, for all links
    #[command(alias = "divergence")]
    Stranded {
        /// The site
        name: String,
        /// Copy them: they arrive late
        #[arg(long)]
        copy: bool,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Run drills of consumer groups in all links; nothing real is touched
    #[command(subcommand)]
    Drill(SiteDrillCommand),
    /// Remove a site; its links stay
    Delete {
        /// The site
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
}

/// A new or changed site.
#[derive(Debug, Args)]
pub struct SiteArguments {
    /// The site
    pub name: String,
    /// Links that move at the same time, separated by commas; repeat it for each stage, in their order
    #[arg(long = "stage", value_name = "LINKS")]
    pub stages: Vec<String>,
    /// The instance of a link that is at the site, if it is not the link's source; repeatable
    #[arg(long = "home", value_name = "LINK=INSTANCE", value_parser = parse::pair)]
    pub homes: Vec<(String, String)>,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// A switchover of a site.
#[derive(Debug, Args)]
pub struct SiteSwitchover {
    /// Time for which producers may use old routes, in seconds: twice the time after which clients ask
    /// for routes; by default 0 if all clients follow, otherwise 60
    #[arg(long, value_name = "SECONDS")]
    pub route_seconds: Option<u32>,
    /// Reopen the primary if the standby is not open after this time; by default 120, plus twice
    /// --route-seconds, plus 1 for every 5 topics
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
    /// The site
    pub name: String,
    /// Leave this link out; repeatable
    #[arg(long, value_name = "LINK")]
    pub skip: Vec<String>,
    /// Move nothing, and write the plan to a new file for: causeway site apply
    #[arg(long, value_name = "FILE", conflicts_with = "dry_run")]
    pub save_plan: Option<PathBuf>,
    /// Options of a change that is followed.
    #[command(flatten)]
    pub followed: Followed,
}

/// Options of a change whose progress is shown.
#[derive(Debug, Args)]
pub struct Followed {
    /// Do not stay to show how far it is
    #[arg(long)]
    pub no_wait: bool,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// Drills of a site.
#[derive(Debug, Subcommand)]
pub enum SiteDrillCommand {
    /// Create groups at the other instance that stand where the real ones would go on now, called DRILL-GROUP
    Start {
        /// The site
        name: String,
        /// The real group; repeatable. Without it, all groups whose offsets the links replicate
        #[arg(long = "group", value_name = "GROUP")]
        groups: Vec<String>,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Show how far the consumers of a drill are
    Show {
        /// The site
        name: String,
    },
    /// Remove the groups of all drills of a site, with their offsets, retries and dead letters
    End {
        /// The site
        name: String,
        /// Also where consumers are still connected
        #[arg(long)]
        force: bool,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
}
