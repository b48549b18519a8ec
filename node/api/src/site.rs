//! Sites: links that are switched together, their operations and plans.

use std::collections::{BTreeMap, BTreeSet};

use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use causeway_core::operation::OperationKind;
use causeway_core::site::{MoveState, Side, SiteSpec, SiteSpecExtensions};
use serde::{Deserialize, Serialize};

use crate::finding::{FindingView, MoveLoss};
use crate::operation::OperationView;
use crate::readiness::{Readiness, Verdict};

/// Default time for which a failover waits for the links of a stage, in seconds.
pub const USUAL_STAGE_SECONDS: u32 = 30;

/// The body of `POST /v1/sites` and `PUT /v1/sites/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PutSite {
    /// Its name.
    pub name: String,
    /// Links by stage. Links of one stage move at the same time, after those of the stage before.
    pub stages: Vec<Vec<String>>,
    /// The instance at the site, by link; the link's source when left out.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub homes: BTreeMap<String, String>,
}

impl From<&SiteSpec> for PutSite {
    fn from(SiteSpec { name, stages, homes, extensions: SiteSpecExtensions {} }: &SiteSpec) -> Self {
        Self {
            name: name.to_string(),
            stages: stages.iter().map(|links| links.iter().map(Name::to_string).collect()).collect(),
            homes: homes.iter().map(|(link, home)| (link.to_string(), home.to_string())).collect(),
        }
    }
}

/// A site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SiteView {
    /// Its name.
    pub name: Name,
    /// Links by stage.
    pub stages: Vec<Vec<Name>>,
    /// The instance at the site, for links where it is not their source.
    pub homes: BTreeMap<Name, Name>,
    /// Its links as they are now, by stage.
    pub links: Vec<SiteLink>,
    /// The current operation, or the summary of the last one.
    pub operation: Option<SiteOperationView>,
    /// Raised at each change and each operation; also the `ETag`.
    pub version: u64,
    /// When it was made.
    pub created_at: Timestamp,
}

impl SiteView {
    /// The request that leaves it as it is.
    #[must_use]
    pub fn into_request(self) -> PutSite {
        PutSite::from(&SiteSpec {
            name: self.name,
            stages: self.stages,
            homes: self.homes,
            extensions: Default::default(),
        })
    }
}

/// A link of a site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SiteLink {
    /// The link.
    pub link: Name,
    /// Its stage, counted from 1.
    pub stage: u32,
    /// Its instance at the site.
    pub home: Name,
    /// Its other instance.
    pub away: Name,
    /// The instance that takes producers.
    pub primary: Name,
    /// True if messages that only the standby has wait for a decision.
    pub undecided: bool,
    /// The link's own switchover or failover.
    pub operation: Option<OperationView>,
}

/// A switchover or failover of a site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SiteOperationView {
    /// `switchover` or `failover`.
    pub kind: OperationKind,
    /// `away` or `home`.
    pub to: Side,
    /// The user who started it.
    pub user: Name,
    /// The user who saved its plan; none without a plan.
    pub planned_by: Option<Name>,
    /// Its start.
    pub began: Timestamp,
    /// Its end; none while a link is waiting, moving or blocked.
    pub ended: Option<Timestamp>,
    /// The latest stage that has started.
    pub stage: u32,
    /// Progress or result of each link, by stage.
    pub links: Vec<LinkResult>,
}

/// Progress or result of one link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LinkResult {
    /// The link.
    pub link: Name,
    /// Its stage.
    pub stage: u32,
    /// The instance that its producers move to.
    pub to: Name,
    /// How it moves. Differs from the site's kind if somebody has moved the link by hand.
    pub kind: OperationKind,
    /// Its state.
    pub state: MoveState,
    /// Reason why it is blocked, or the condition that it waits for.
    pub why: Option<String>,
    /// Start of its move.
    pub began: Option<Timestamp>,
    /// Time at which the instance was open to producers.
    pub opened: Option<Timestamp>,
    /// Of a failover: how old what was lost is at most, in seconds before `began`; none where that was not known.
    pub lost_seconds: Option<u64>,
}

/// Query of `POST /v1/sites/NAME:switchover` and `:failover`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MoveSiteQuery {
    /// `away` from the site, or back `home`.
    pub to: Side,
    /// Check everything and answer what would be done, but do nothing.
    #[serde(default)]
    pub dry_run: bool,
    /// Like `dry_run`, and write the plan's hash into the audit trail, so that the plan can be applied.
    #[serde(default)]
    pub save_plan: bool,
    /// Links to leave out, separated by commas.
    #[serde(default)]
    pub skip: String,
    /// Of a switchover: time for which producers may use old routes, in seconds, 0 to 3,600. If it is left out: 0
    /// where all clients of all links follow, otherwise 60.
    #[serde(default)]
    pub route_seconds: Option<u32>,
    /// Time after which a switchover that has not opened the standby reopens the primary, in seconds, at most 86,400.
    /// If it is left out: 120, plus twice `route_seconds`, plus 1 for every 5 topics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_seconds: Option<u32>,
    /// Of a failover: time for which it waits for the links of a stage, in seconds, 1 to 3,600.
    #[serde(default = "usual_stage_seconds")]
    pub stage_seconds: u32,
    /// Of a switchover: number of messages that consumer groups may skip.
    #[serde(default)]
    pub accept_skipped: u64,
    /// Start despite findings that need force, such as a lost instance that still answers.
    #[serde(default)]
    pub force: bool,
}

fn usual_stage_seconds() -> u32 {
    USUAL_STAGE_SECONDS
}

/// Query of `POST /v1/sites/NAME:retry`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct RetrySiteQuery {
    /// Links, separated by commas; all blocked ones when left out.
    pub links: String,
    /// Of a switchover: number of messages that consumer groups may skip.
    pub accept_skipped: u64,
    /// Start despite findings that need force, such as a lost instance that still answers.
    pub force: bool,
    /// Check everything and answer what would be done, but do nothing.
    pub dry_run: bool,
}

/// Query of `POST /v1/sites/NAME:skip`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct SkipSiteQuery {
    /// Links, separated by commas; all blocked ones when left out.
    pub links: String,
    /// Check everything and answer what would be done, but do nothing.
    pub dry_run: bool,
}

/// Everything that an operation depends on. Also the body of `POST /v1/sites/NAME:apply`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SitePlan {
    /// The site.
    pub site: Name,
    /// Its version.
    pub version: u64,
    /// `switchover` or `failover`.
    pub kind: OperationKind,
    /// `away` or `home`.
    pub to: Side,
    /// Of a switchover: time for which producers may use old routes, in seconds.
    pub route_seconds: u32,
    /// Of a switchover: time after which a link turns back, in seconds from its own start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_seconds: Option<u32>,
    /// Of a failover: time for which it waits for the links of a stage, in seconds.
    pub stage_seconds: u32,
    /// Of a switchover: number of messages that consumer groups may skip.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accept_skipped: Option<u64>,
    /// Start despite findings that need force, such as a lost instance that still answers.
    pub force: bool,
    /// Links that are left out.
    pub skip: BTreeSet<Name>,
    /// All links of the site, by stage.
    pub links: Vec<PlannedLink>,
    /// The user who made the plan.
    pub planned_by: Name,
    /// When it was made.
    pub planned_at: Timestamp,
}

/// A link in a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PlannedLink {
    /// The link.
    pub link: Name,
    /// Its version.
    pub version: u64,
    /// Its stage.
    pub stage: u32,
    /// The instance that takes producers before.
    pub primary: Name,
    /// The instance that takes them afterwards.
    pub to: Name,
}

/// Preview of an operation of a site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SitePreview {
    /// The plan. It can be applied only if it was asked for with `save_plan`.
    pub plan: SitePlan,
    /// Expected result of each link, in the order of the plan.
    pub links: Vec<LinkPreview>,
    /// Reasons why the operation would be refused now; empty if it would start.
    pub warnings: Vec<String>,
    /// One sentence for each effect, for people.
    pub effects: Vec<String>,
}

/// Expected result of one link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LinkPreview {
    /// The link.
    pub link: Name,
    /// Number of its topics.
    pub topics: usize,
    /// `moved`, `already_there`, `skipped` or `blocked`.
    pub state: MoveState,
    /// One finding for each cause, worst first.
    #[serde(default)]
    pub findings: Vec<FindingView>,
    /// Cost in messages.
    #[serde(default)]
    pub loss: MoveLoss,
    /// Reason why it is blocked, or would be opened only in part.
    pub why: Option<String>,
    /// Age of the oldest message that would be missing, in seconds; none where that is not known.
    pub lost_seconds: Option<u64>,
}

/// Failover readiness of all links of a site.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SiteReadiness {
    /// The site.
    pub site: Name,
    /// The worst of its links; `not_ready` if one was not checked.
    pub verdict: Verdict,
    /// The largest of its links, in seconds; none where one does not know.
    pub rpo_seconds: Option<f64>,
    /// The sum over its links; none where one does not know.
    pub lag_messages: Option<u64>,
    /// Estimated time until all standbys take producers, in seconds: the slowest link of each stage, added up.
    pub rto_seconds: Option<f64>,
    /// Its links, by stage.
    pub links: Vec<Readiness>,
    /// Links that were not checked in time.
    pub unchecked: Vec<Name>,
}
