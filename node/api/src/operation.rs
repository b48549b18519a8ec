//! Switchovers and failovers of links: how they are asked for, and how far one is.

use causeway_core::ids::Timestamp;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::operation::{Operation, OperationKind, OperationStep, StopCause, Unfinished, Unopened};
use serde::{Deserialize, Serialize};

use crate::finding::{FindingView, MoveLoss, MoveVerdict};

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
    /// Of a switchover: when it turns back, unless it has opened the standby.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline: Option<Timestamp>,
    /// Commands that end the wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
}

impl OperationView {
    /// The operation of a link; none if it has none.
    #[must_use]
    pub fn of(link: &Link) -> Option<Self> {
        let Operation { kind, to, step, since, waits_for, lost_seconds, route_seconds: _, began } =
            link.operation.clone()?;
        let seconds = link.advancing_switchover().and(link.extensions.deadline_seconds);
        let deadline = seconds.map(|seconds| Timestamp(began.0.saturating_add(i64::from(seconds) * 1_000)));
        let advice = (waits_for.is_some() && link.extensions.stopping.is_none()).then(|| advice(link, kind, step));
        let waits_for = waits_for.or_else(|| link.extensions.progress.clone());
        Some(Self { kind, to, step, since, waits_for, lost_seconds, deadline, advice })
    }
}

fn advice(link: &Link, kind: OperationKind, step: OperationStep) -> String {
    let (name, standby) = (&link.spec.name, link.standby());
    let abort = format!("to stop waiting: causeway link abort {name}");
    match (kind, step) {
        (OperationKind::Failover, OperationStep::Closing) => {
            format!("{abort}; if {standby} is gone for good: causeway instance replace {standby} --with INSTANCE")
        }
        (OperationKind::Failover, OperationStep::Opening) => format!("{abort}; {}", if_lost(link)),
        _ => abort,
    }
}

fn if_lost(link: &Link) -> String {
    format!("if {} is lost: causeway link failover {} --to {}", link.primary, link.spec.name, link.standby())
}

/// A switchover or failover that stopped before it had opened its new primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UnfinishedView {
    /// `switchover` or `failover`.
    pub kind: OperationKind,
    /// The instance that was to take producers.
    pub to: Name,
    /// The step in which it stopped.
    pub step: OperationStep,
    /// `deadline` or `abort`.
    pub cause: StopCause,
    /// When it stopped.
    pub at: Timestamp,
    /// The cause, and the condition that it waited for.
    pub why: String,
    /// The next command.
    pub advice: String,
}

impl UnfinishedView {
    /// None if the latest operation of the link has not stopped early.
    #[must_use]
    pub fn of(link: &Link) -> Option<Self> {
        let Unfinished { operation: Operation { kind, to, step, waits_for, .. }, cause, at } =
            link.extensions.unfinished.clone()?;
        let stopped = match cause {
            StopCause::Deadline => format!("the switchover to {to} missed its deadline, and was turned back"),
            StopCause::Abort => format!("the move to {to} was aborted"),
        };
        let (name, why) = (&link.spec.name, Vec::from_iter([stopped].into_iter().chain(waits_for)).join(": "));
        let advice = match cause {
            _ if link.undecided => format!("causeway link stranded {name}"),
            StopCause::Deadline => {
                format!("remove the cause or raise --deadline-seconds, then: causeway link switchover {name} --to {to}")
            }
            StopCause::Abort => format!("causeway link readiness {name}"),
        };
        Some(Self { kind, to, step, cause, at, why, advice })
    }
}

/// A primary that is not known to be wholly open. The link opens the rest as soon as it can.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UnopenedView {
    /// True if producers can send to some of its brokers.
    pub usable: bool,
    /// The part that is missing, and what to do.
    pub why: String,
}

impl UnopenedView {
    /// None if the link has nothing left to open.
    #[must_use]
    pub fn of(link: &Link) -> Option<Self> {
        let Unopened { instance, why, is_usable, .. } = link.unopened()?;
        let why = format!("{instance} is not wholly open, and the link keeps trying: {why}");
        Some(Self { usable: *is_usable, why: if *is_usable { why } else { format!("{why}; {}", if_lost(link)) } })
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
    /// 30 s by default. If it is left out: 0 where all clients follow, otherwise 60.
    #[serde(default)]
    pub route_seconds: Option<u32>,
    /// Time after which a switchover that has not opened the standby reopens the primary, in seconds, at most 86,400.
    /// If it is left out: 120, plus twice `route_seconds`, plus 1 for every 5 topics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_seconds: Option<u32>,
    /// Start despite findings that need force.
    #[serde(default)]
    pub force: bool,
    /// Number of messages that consumer groups may skip.
    #[serde(default)]
    pub accept_skipped: u64,
    /// Users of the instance that producers leave, separated by commas: its access control keeps them from sending to
    /// topics of the link until producers are to come back.
    #[serde(default)]
    pub fence_users: String,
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

/// The answer to the dry run of a switchover or failover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MovePlan {
    /// True, because nothing was moved.
    pub dry_run: bool,
    /// The answer that the same request would get without `dry_run`.
    #[serde(default)]
    pub verdict: MoveVerdict,
    /// One finding for each cause, worst first.
    #[serde(default)]
    pub findings: Vec<FindingView>,
    /// Cost in messages.
    #[serde(default)]
    pub loss: MoveLoss,
    /// Sentences for people: the verdict, each finding and each effect.
    pub effects: Vec<String>,
    /// Time for which the move would wait for producers with old routes, in seconds.
    pub route_seconds: u32,
    /// Of a switchover: time after which it would turn back, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_seconds: Option<u32>,
    /// Age of the oldest message that would be missing at the new primary, in seconds; none if it is not known.
    pub lost_seconds: Option<u64>,
    /// Effect on clients that follow; none if there are none, or if something would hold the move up.
    pub followers: Option<FollowerCost>,
}

/// Upper bounds for clients that follow with default settings, in seconds. They leave out those that the plan names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FollowerCost {
    /// Time in which a producer cannot send.
    pub producer_pause_seconds: u64,
    /// Time by which a message reaches its consumer late.
    pub consumer_pause_seconds: u64,
    /// Time by which a retry reaches its consumer late.
    pub retry_pause_seconds: u64,
    /// A group may get the messages of this time again.
    pub repeated_seconds: u64,
}
