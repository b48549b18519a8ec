//! Events of a bus: put, listed, traced and replayed.

use causeway_core::ids::Timestamp;
use serde::{Deserialize, Serialize};

/// The answer of `POST /v1/buses/NAME/events`. Its status is 200 only if every event is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PutEventsAnswer {
    /// Number of events that are stored.
    pub stored: usize,
    /// Up to 20 reasons why receivers of CloudEvents may refuse some of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Query of `GET /v1/buses/NAME/events`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct EventQuery {
    /// Only events with this id, whenever they were stored, and with their traces.
    pub id: Option<String>,
    /// Only events that were stored from this time on; the last ten minutes when left out.
    pub from: Option<Timestamp>,
    /// Only events that were stored before this time.
    pub until: Option<Timestamp>,
    /// Only events of this source.
    pub source: Option<String>,
    /// Only events of this type.
    #[serde(rename = "type")]
    pub kind: Option<String>,
    /// Only events with this subject.
    pub subject: Option<String>,
    /// Only events that the pattern of this rule matches.
    pub rule: Option<String>,
    /// The `next` of the answer before. A page may be empty and still have one.
    pub after: Option<String>,
    /// At most so many events, 1 to 1,000; 100 when left out.
    pub limit: Option<u32>,
}

/// An event on a bus.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct EventView {
    /// Its id.
    pub id: String,
    /// Its source.
    pub source: String,
    /// Its type.
    #[serde(rename = "type")]
    pub kind: String,
    /// Time at which the broker stored it.
    pub stored_at: Timestamp,
    /// Its queue, as `BROKER/NUMBER`.
    pub queue: String,
    /// Its offset there.
    pub offset: i64,
    /// Its JSON, exactly as it is stored. Only when an `id` was asked for.
    pub event: Option<String>,
    /// What each rule of the bus did with it. Only when an `id` was asked for.
    pub rules: Vec<RuleTrace>,
    /// Reasons why receivers of CloudEvents may refuse it. Only when an `id` was asked for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// What a rule did with an event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RuleTrace {
    /// Its name.
    pub rule: String,
    /// True if a delivery is recorded, or if its pattern matches as it is now.
    pub matches: bool,
    /// The reason why it does not match.
    pub why: Option<String>,
    /// Its targets, if it matches.
    pub targets: Vec<TargetTrace>,
}

/// What a target did with an event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TargetTrace {
    /// Its id.
    pub target: String,
    /// The result of the last attempt, or where the target stands if none is recorded.
    pub state: DeliveryState,
    /// An explanation, if no attempt is recorded.
    pub why: Option<String>,
    /// The latest attempts, oldest first.
    pub attempts: Vec<Attempt>,
}

/// State of the delivery of an event to a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DeliveryState {
    /// The target has not come to it yet.
    Waiting,
    /// It failed, and is tried again.
    Retrying,
    /// The target took it.
    Delivered,
    /// It failed for good, and is a dead letter.
    DeadLetter,
    /// It failed for good, and is dropped.
    Dropped,
    /// It failed for good, and the target stopped at it.
    Stopped,
    /// The target has passed it without a record.
    Passed,
}

impl DeliveryState {
    /// As people read it.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Retrying => "retrying",
            Self::Delivered => "delivered",
            Self::DeadLetter => "dead letter",
            Self::Dropped => "dropped",
            Self::Stopped => "stopped",
            Self::Passed => "passed",
        }
    }
}

/// One attempt to deliver an event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "DeliveryAttempt"))]
pub struct Attempt {
    /// Time at which it began.
    pub at: Timestamp,
    /// Time until its answer.
    pub took_seconds: f64,
    /// Where it went.
    pub place: String,
    /// Its result.
    pub state: DeliveryState,
    /// The target's answer, or the reason why there was none.
    pub answer: String,
    /// True if it was part of a replay.
    pub replay: bool,
}

/// The body of `POST /v1/buses/NAME:replay`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct StartReplay {
    /// The rules whose targets get the events again.
    pub rules: Vec<String>,
    /// Events that were stored from this time on.
    pub from: Timestamp,
    /// And before this time; now when left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
}

/// The body of `POST /v1/buses/NAME:cancel-replay`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CancelReplay {
    /// The rules whose replays end.
    pub rules: Vec<String>,
}
