//! A site: links that are switched together, in stages.
//!
//! An operation of a site starts the [operations](crate::operation) of its links. Those of one stage run at the same
//! time. The state machine starts the next stage in the log entry that opens the last link of a stage, so no node has
//! to stay alive for it.
//!
//! ```text
//!   waiting --> moving --> moved
//!   waiting or moving --> blocked --> (retry) waiting
//!   any of these --> skipped or cancelled
//! ```
//!
//! A blocked link stops a switchover at its stage. A failover passes it, and waits for a moving link for a limited time
//! ([`SiteCommand::EndWait`]).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::extension::extensions;
use crate::ids::Timestamp;
use crate::link::Link;
use crate::name::Name;
use crate::operation::OperationKind;
use crate::outcome::SwitchRefusal;

/// Configuration of a site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteSpec {
    pub name: Name,
    /// Links by stage, in the order in which they move. No stage is empty. A link belongs to one site at most, which
    /// also limits the number of sites.
    pub stages: Vec<Vec<Name>>,
    /// The instance at the site, for links where it is not their source.
    pub homes: BTreeMap<Name, Name>,
    pub extensions: SiteSpecExtensions,
}

impl SiteSpec {
    /// All links, each with its stage, counted from 1.
    pub fn links(&self) -> impl Iterator<Item = (u32, &Name)> {
        (1..).zip(&self.stages).flat_map(|(stage, links)| links.iter().map(move |link| (stage, link)))
    }

    #[must_use]
    pub fn has(&self, link: &Name) -> bool {
        self.stages.iter().any(|links| links.contains(link))
    }

    /// The instance of a link on one side.
    #[must_use]
    pub fn instance<'a>(&'a self, link: &'a Link, side: Side) -> &'a Name {
        let home = self.homes.get(&link.spec.name).unwrap_or(&link.spec.source);
        match side {
            Side::Home => home,
            Side::Away => link.other_instance(home),
        }
    }
}

/// One of the two instances of each link of a site.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Side {
    /// The instances at the site.
    Home,
    /// The other instances.
    #[default]
    Away,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Site {
    pub spec: SiteSpec,
    /// Increases with each change of the configuration and with each operation.
    pub version: u64,
    pub created_at: Timestamp,
    /// The current operation, or the last one as its summary.
    pub operation: Option<SiteOperation>,
    pub extensions: SiteExtensions,
}

extensions! {
    SiteSpecExtensions {}
    SiteExtensions {
        /// Deadline of each link in the latest switchover, in seconds; none for the default.
        801 => deadline_seconds: Option<u32>,
        /// True if the latest operation was aborted.
        802 => is_aborted: bool,
    }
}

impl Site {
    /// The operation, unless it has ended.
    #[must_use]
    pub fn current(&self) -> Option<&SiteOperation> {
        self.operation.as_ref().filter(|operation| operation.ended.is_none())
    }
}

/// Parameters of an operation, and who asked for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteRequest {
    pub kind: OperationKind,
    pub to: Side,
    /// Seconds for which producers may keep sending with cached routes, in a switchover.
    pub route_seconds: u32,
    /// Seconds for which a failover waits for the links of a stage.
    pub stage_seconds: u32,
    pub user: Name,
    /// The user who saved the plan that `user` applied.
    pub planned_by: Option<Name>,
}

/// A switchover or failover of a site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteOperation {
    pub request: SiteRequest,
    pub began: Timestamp,
    /// Time since which no link is waiting, moving or blocked.
    pub ended: Option<Timestamp>,
    /// The latest stage that has started, counted from 1.
    pub stage: u32,
    /// All links, by stage.
    pub moves: Vec<LinkMove>,
}

impl SiteOperation {
    /// Links that are waiting, moving or blocked.
    pub fn pending(&self) -> impl Iterator<Item = &LinkMove> {
        self.moves.iter().filter(|one| !one.state.is_final())
    }

    /// True if links of a later stage wait for their start.
    #[must_use]
    pub fn has_later_stage(&self) -> bool {
        self.moves.iter().any(|one| one.stage > self.stage && one.state == MoveState::Waiting)
    }
}

/// The part of one link in an operation of a site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkMove {
    pub link: Name,
    pub stage: u32,
    /// The new primary instance.
    pub to: Name,
    /// Differs from the kind of the request if an operator has moved the link by hand.
    pub kind: OperationKind,
    pub state: MoveState,
    /// Reason why it is blocked, or was before it was skipped or cancelled.
    pub obstacle: Option<Obstacle>,
    pub began: Option<Timestamp>,
    /// Time at which the new primary was open to producers.
    pub opened: Option<Timestamp>,
    /// Upper bound for the age of messages that a failover loses, in seconds; none if unknown. Counted back from
    /// `began`, and until then from `measured`.
    pub lost_seconds: Option<u64>,
    pub measured: Timestamp,
}

/// Progress of one link in an operation of a site.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum MoveState {
    /// Its stage has not started.
    Waiting,
    /// Its switchover or failover runs.
    Moving,
    /// It cannot move. An operator has to retry or skip it.
    Blocked,
    /// The new primary is open to producers.
    Moved,
    /// The instance was its primary already.
    AlreadyThere,
    /// An operator left it out.
    Skipped,
    /// The operation was aborted before it moved.
    Cancelled,
}

impl MoveState {
    /// True if the operation has nothing more to do for the link.
    #[must_use]
    pub fn is_final(self) -> bool {
        !matches!(self, Self::Waiting | Self::Moving | Self::Blocked)
    }
}

/// The action that moves a link to an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MoveAction {
    /// None: the instance is open to producers.
    Stay,
    /// Wait for the link's own operation, which leads there.
    Join,
    /// Abort a switchover that leads away from there.
    TurnBack,
    /// Start an operation of the link.
    Begin,
}

/// Reason why a link cannot move.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Obstacle {
    #[error("link {link} {why}")]
    Refused { link: Name, why: SwitchRefusal },
    #[error("what only {standby} has waits for your decision: causeway link stranded {link}")]
    Undecided { link: Name, standby: Name },
    #[error("stream {0} is paused: causeway stream resume {0}")]
    StreamPaused(Name),
    #[error("stream {0} is stopped by a fault: causeway stream show {0}")]
    StreamFaulted(Name),
    #[error("{0} does not answer, or takes no messages: causeway instance test {0}")]
    NoAnswer(Name),
    /// Somebody aborted or replaced the link's own operation.
    #[error("another command has changed the operation of link {0}: causeway audit list")]
    Diverted(Name),
    #[error("link {0} missed its deadline, and was turned back: causeway link show {0}")]
    Expired(Name),
    #[error("link {0} was checked again, and has a problem: causeway link readiness {0}")]
    FailedCheck(Name),
}

/// Commands for sites. Those for an operation name the version of the site, so that they cannot reach a later one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SiteCommand {
    /// Creates or changes a site.
    Put {
        spec: SiteSpec,
        /// Expected current version; none if the site must not exist yet.
        expected: Option<u64>,
    },
    /// Removes a site. Its links stay.
    Delete { site: Name },
    /// Starts an operation. A failover replaces one that is in progress.
    Begin {
        site: Name,
        version: u64,
        request: SiteRequest,
        /// Versions that links must still have, if a plan is applied.
        planned: BTreeMap<Name, u64>,
        skipped: BTreeSet<Name>,
        /// Links whose new primary did not answer.
        unreachable: BTreeSet<Name>,
        /// Known bounds for the loss of a failover, by link.
        lost_seconds: BTreeMap<Name, u64>,
    },
    /// Starts blocked links again, each with a new bound for its loss.
    Retry { site: Name, version: u64, links: BTreeMap<Name, Option<u64>> },
    /// Leaves links out. Their switchovers are aborted where that is still possible.
    Skip { site: Name, version: u64, links: BTreeSet<Name> },
    /// Starts no more links, and aborts switchovers where that is still possible.
    Abort { site: Name, version: u64 },
    /// Lets a failover start the stage after this one. Does nothing if it has.
    EndWait { site: Name, version: u64, stage: u32 },
    /// Blocks those of these links that still wait for their stage.
    Block { site: Name, version: u64, links: BTreeSet<Name> },
    /// Sets the number of messages that the groups of a link may skip when its stage comes.
    Accept { link: Name, skipped: u64 },
}
