//! The states that people see.

use crate::error_code::ErrorCode;
use crate::ids::Timestamp;
use serde::{Deserialize, Serialize};

/// The states of streams and partitions that people see.
///
/// ```text
/// ready -> starting -> catching_up <-> running
///              ^            |             |
///              +- blocked <-+-------------+     heals itself
///                 faulted <-+-------------+     action needed
///   pausing -> paused, deleting                 asked for
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum RunState {
    /// Exists; nothing runs yet.
    Ready,
    /// Settling and reading the target's tail.
    Starting,
    /// Copying a backlog.
    CatchingUp,
    /// At the end of the source queue.
    Running,
    /// Stopped by the operator.
    Paused,
    /// Stopped by the operator, and the sends under way have not ended.
    Pausing,
    /// Source, target or credentials are unavailable; heals itself.
    Blocked,
    /// Needs a decision.
    Faulted,
    /// Being removed.
    Deleting,
}

/// A state, since when, and why in one sentence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// The state.
    pub state: RunState,
    /// Since when.
    pub since: Timestamp,
    /// Why, in one sentence; none where the state says it all.
    pub why: Option<String>,
    /// The stable code of the reason.
    pub code: Option<ErrorCode>,
}

/// Desired state of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DesiredState {
    /// Copies messages.
    Running,
    /// Copies nothing, keeps its progress.
    Paused,
    /// Not started yet.
    Ready,
}
