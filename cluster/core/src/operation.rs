//! Switchover and failover of a link: making the other instance the primary.
//!
//! ```text
//!   switchover   closing --> (fencing) --> draining --> opening --> done
//!                   '-- abort -'-------------'-----------^  (of the old primary)
//!   failover     opening --> delivering --> closing --> done
//! ```
//!
//! The current step is part of the replicated state, and the actions of a step are idempotent: after a crash, the step
//! is simply run again. From the first operation on, the link copies in both directions, so that neither late messages
//! at the old primary nor new messages at the new one are missed.
//!
//! Brokers accept messages for closed topics from producers with cached routes. If an operator asks for it, access
//! control denies sending to selected users ([`Link::fences`](crate::link::Link::fences)) until that instance is opened
//! again.
//!
//! Every operation ends. The deadline of a switchover acts like an abort. Opening cannot be taken back blindly, because
//! producers may have arrived. So both only let the driver [give that step up](OperationCommand::GiveUp).

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::ids::{LinkId, Timestamp};
use crate::name::Name;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum OperationKind {
    /// Planned, with both instances healthy. No message is lost.
    Switchover,
    /// One instance is lost, together with the messages that were not copied.
    Failover,
}

impl fmt::Display for OperationKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Switchover => "switchover",
            Self::Failover => "failover",
        })
    }
}

/// Current step of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum OperationStep {
    /// Removing the routes to queues of the old primary, so that producers leave it.
    Closing,
    /// Waiting until producers with cached routes have stopped sending, and everything is copied.
    Draining,
    /// Publishing routes to queues of the new primary.
    Opening,
    /// Delivering the lost instance's pending delayed messages at the new primary, if the link replicates them.
    #[serde(rename = "giving")]
    Delivering,
    /// Denying some users to send to the old primary.
    Fencing,
}

/// Maximum length of [`Operation::waits_for`], in characters. Longer texts are truncated.
pub const MAXIMUM_WAIT_TEXT: usize = 300;

/// Maximum number of users that a switchover can deny sending.
pub const MAXIMUM_FENCED_USERS: usize = 64;

/// A switchover or failover in progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    pub kind: OperationKind,
    /// The new primary instance.
    pub to: Name,
    pub step: OperationStep,
    /// Start of the operation.
    pub began: Timestamp,
    /// Start of the current step.
    pub since: Timestamp,
    /// Seconds for which producers may keep sending with cached routes.
    pub route_seconds: u32,
    /// Upper bound for the age of messages that the failover loses, in seconds; none if unknown.
    pub lost_seconds: Option<u64>,
    /// Reason why the current step is not complete.
    pub waits_for: Option<String>,
}

impl Operation {
    /// True if the last attempt at the step has failed.
    #[must_use]
    pub fn is_held_up(&self) -> bool {
        self.waits_for.is_some()
    }
}

/// Reason why an operation has to end before it is complete.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum StopCause {
    /// An operator aborted it.
    Abort,
    /// Its deadline has passed.
    Deadline,
}

/// An operation that did not open its new primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unfinished {
    /// As it was when it stopped.
    pub operation: Operation,
    pub cause: StopCause,
    pub at: Timestamp,
}

/// A primary that an operation could not open completely. The link keeps trying.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unopened {
    pub instance: Name,
    pub why: String,
    /// Masters whose topics were opened, and are not changed again.
    pub opened: BTreeSet<String>,
    /// True if producers can send to some broker.
    pub is_usable: bool,
}

/// Commands that end operations, or report their results. Each is ignored if the link has moved on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OperationCommand {
    /// The deadline of the switchover that began then has passed.
    Expire { link: LinkId, began: Timestamp },
    /// Stops waiting in the step `opening` that started then.
    ///
    /// | opening | result |
    /// |---|---|
    /// | the old primary, or a usable new one | the step is done |
    /// | an unusable one, in a switchover | a failover to the old primary |
    /// | an unusable one, in a failover | the operation ends |
    GiveUp { link: LinkId, since: Timestamp, rest: Unopened },
    /// Reports a later attempt at an [`Unopened`] primary. No `rest` means that it is open.
    Reopened { link: LinkId, version: u64, rest: Option<Unopened> },
    /// The failover that began then could not deliver so many delayed messages at the new primary.
    Undelivered { link: LinkId, began: Timestamp, messages: u64 },
}
