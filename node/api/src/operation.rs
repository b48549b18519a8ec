//! Switchovers and failovers of links: how they are asked for, and how far one is.

use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use causeway_core::operation::{Operation, OperationKind, OperationStep};
use serde::{Deserialize, Serialize};

/// A switchover or failover that is under way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OperationView {
    /// `switchover` or `failover`.
    pub kind: OperationKind,
    /// The instance that takes producers when it is over.
    pub to: Name,
    /// `closing` (producers are sent away from the other instance), `fencing` (access control keeps users from sending
    /// there), `draining` (what they still send there is waited for and copied), `opening`, or `giving` (delayed
    /// messages of the lost instance are given to the other one).
    pub step: OperationStep,
    /// When the step began.
    pub since: Timestamp,
    /// Condition that the step waits for.
    pub waits_for: Option<String>,
    /// Of a failover: how old what was lost is at most, in seconds; none where that was not known.
    pub lost_seconds: Option<u64>,
}

impl From<&Operation> for OperationView {
    fn from(operation: &Operation) -> Self {
        let Operation { kind, to, step, since, waits_for, lost_seconds, route_seconds: _, began: _ } =
            operation.clone();
        Self { kind, to, step, since, waits_for, lost_seconds }
    }
}

/// Query of `POST /v1/links/NAME:switchover`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SwitchoverQuery {
    /// The instance that producers move to.
    pub to: Name,
    /// Check everything and answer what would be done, but do nothing.
    #[serde(default)]
    pub dry_run: bool,
    /// Time for which producers may use old routes, in seconds, 0 to 3,600: clients ask for routes every
    /// 30 s by default.
    #[serde(default = "usual_route_seconds")]
    pub route_seconds: u32,
    /// Users of the instance that producers leave, separated by commas: its access control keeps them from sending to
    /// topics of the link until producers are to come back.
    #[serde(default)]
    pub fence_users: String,
}

pub(crate) fn usual_route_seconds() -> u32 {
    60
}

/// Query of `POST /v1/links/NAME:failover`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct FailoverQuery {
    /// The instance that producers move to. The same request again changes nothing.
    pub to: Name,
    /// Check everything and answer what would be done, but do nothing.
    #[serde(default)]
    pub dry_run: bool,
    /// Also where the instance that is left still answers: what was not copied from it yet is lost.
    #[serde(default)]
    pub force: bool,
}
