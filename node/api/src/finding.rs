//! Findings and verdicts, which readiness and the plans of moves share.

use serde::{Deserialize, Serialize};

/// Effect of a finding on a move, or the worst effect of all findings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum MoveVerdict {
    /// Nothing was found.
    #[default]
    Allowed,
    /// The move starts all the same.
    Warning,
    /// The move starts only with `force`.
    NeedsForce,
    /// The move starts only if `accept_skipped` covers the messages that groups would skip.
    NeedsAcceptance,
    /// The move does not start. In readiness: the standby is not ready.
    Refused,
}

impl MoveVerdict {
    /// True if the move does not start as it was asked for.
    #[must_use]
    pub fn stops(self) -> bool {
        self > Self::Warning
    }
}

/// One cause that matters to a move.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FindingView {
    /// Stable name for scripts, such as `skips_expired`. The page "Verdicts" lists all.
    pub kind: String,
    /// The check of readiness that it belongs to.
    pub subject: String,
    /// Its effect.
    pub verdict: MoveVerdict,
    /// The cause, for people.
    pub message: String,
    /// Next step.
    pub advice: Option<String>,
}

/// Cost of a move in messages. Each figure is none if it is not known.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MoveLoss {
    /// Messages that are not copied yet. A switchover waits for them; a failover leaves them behind.
    pub not_copied_messages: Option<u64>,
    /// Further messages that groups have not consumed and would not get. A message counts once for each group.
    pub skipped_messages: Option<u64>,
    /// Messages that groups would consume again.
    pub repeated_messages: Option<u64>,
    /// The groups that would skip messages.
    pub groups: Vec<GroupLoss>,
}

/// A consumer group that would skip messages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupLoss {
    /// Its name.
    pub name: String,
    /// Their number.
    pub skipped_messages: u64,
}
