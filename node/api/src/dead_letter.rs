//! Dead letters of targets.

use causeway_core::ids::Timestamp;
use serde::{Deserialize, Serialize};

/// Query of `GET /v1/dead-letters`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DeadLetterQuery {
    /// `BUS/RULE/ID`, or the name of an event stream.
    pub target: String,
    /// Only this dead letter, with its event.
    pub id: Option<String>,
    /// The `next` of the answer before. A page has up to 100 dead letters; it may be empty and still have one.
    pub after: Option<String>,
}

/// A dead letter that was neither sent again nor discarded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct EventDeadLetter {
    /// Names it in requests, until its link moves.
    pub id: String,
    /// Time at which the target gave it up.
    pub failed_at: Timestamp,
    /// The reason for that, or for the failure of this request.
    pub why: String,
    /// Id of its event; none if the message is no event.
    pub event_id: Option<String>,
    /// Source of its event.
    pub source: Option<String>,
    /// Its JSON. Only when an `id` was asked for.
    pub event: Option<String>,
}

/// The body of `POST /v1/dead-letters:resend` and `:discard`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CloseDeadLetters {
    /// `BUS/RULE/ID`, or the name of an event stream.
    pub target: String,
    /// Up to 100 dead letters.
    #[serde(default)]
    pub ids: Vec<String>,
    /// True for all, in place of `ids`.
    #[serde(default)]
    pub all: bool,
    /// With `all`: the `next` of the answer before.
    pub after: Option<String>,
}

/// The answer to it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DeadLettersClosed {
    /// True when nothing was changed.
    pub dry_run: bool,
    /// Dead letters that the target took, or that are discarded.
    pub closed: u64,
    /// Those that failed again. They stay.
    pub failed: Vec<EventDeadLetter>,
    /// Set if there may be more. None after trouble of the target, which ends the work.
    pub next: Option<String>,
}
