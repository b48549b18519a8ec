//! Failover readiness of a link.

use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use serde::{Deserialize, Serialize};

use crate::finding::{FindingView, MoveLoss};

/// Failover readiness of a link, as `GET /v1/links/NAME/readiness` shows it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Readiness {
    /// The link.
    pub link: Name,
    /// When it was looked.
    pub at: Timestamp,
    /// The instance that would be lost.
    pub primary: Name,
    /// The instance that would take over.
    pub standby: Name,
    /// The worst of the checks.
    pub verdict: Verdict,
    /// Age of what would be lost, in seconds; none where a stream does not know.
    pub rpo_seconds: Option<f64>,
    /// Messages that would be lost; none where a stream does not know.
    pub lag_messages: Option<u64>,
    /// Estimated time from the failover until producers send to the standby, in seconds. Includes the time that
    /// following clients take to notice. None if the standby could not take over.
    pub rto_seconds: Option<f64>,
    /// Result of each check.
    pub checks: Vec<Check>,
    /// One finding for each cause, worst first.
    #[serde(default)]
    pub findings: Vec<FindingView>,
    /// Cost in messages.
    #[serde(default)]
    pub loss: MoveLoss,
    /// What no check covers.
    #[serde(default)]
    pub uncovered: Vec<String>,
}

/// Rating of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// It is as it should be.
    Ready,
    /// A failover would work, with warnings.
    AtRisk,
    /// A failover would not work, or lose more than it has to.
    NotReady,
}

/// One thing that a failover counts on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Check {
    /// What: `copying`, `topics`, `copies`, `standby`, `settings`, `consumers`, `clients`, `transactions`, `delayed`,
    /// `decision`, `rehearsal`, or `objective`, `rule`, `routes` and `buses` if the link has them.
    pub subject: String,
    /// Its rating.
    pub verdict: Verdict,
    /// In one sentence.
    pub message: String,
    /// Next step; none if it is ready.
    pub advice: Option<String>,
    /// Kind of its worst finding; none if it has no finding.
    #[serde(default)]
    pub kind: Option<String>,
    /// Kind of the finding of another check that kept this one from being made.
    #[serde(default)]
    pub cause: Option<String>,
}
