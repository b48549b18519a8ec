//! The causes and the instances of `GET /v1/overview`.

use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use serde::{Deserialize, Serialize};

/// Urgency of a cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "CauseSeverity"))]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Somebody has to act.
    Problem,
    /// Somebody should look.
    Warning,
    /// It ends by itself.
    Busy,
    /// Nothing is wrong.
    Fine,
}

/// One reason for the present state, with its next step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Cause {
    /// Stable name for scripts, such as `primary_away`. Those of links are kinds of findings. More may be added.
    pub kind: String,
    /// Its urgency.
    pub severity: Severity,
    /// The cause in a few words.
    pub message: String,
    /// The risk.
    pub effect: Option<String>,
    /// The error behind it.
    pub why: Option<String>,
    /// The next step, usually a command.
    pub advice: Option<String>,
    /// The link that it is about.
    pub link: Option<Name>,
    /// The site that moves this link.
    pub site: Option<Name>,
    /// The instance that does not answer.
    pub instance: Option<Name>,
}

/// An instance as the node that answers sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MapInstance {
    /// Its name.
    pub name: Name,
    /// Its region.
    pub region: Name,
    /// True if it takes the producers of a link.
    pub primary: bool,
    /// True if a link has it as its standby.
    pub standby: bool,
    /// Health of its brokers.
    pub health: Health,
    /// The reason, unless it is `up`.
    pub why: Option<String>,
    /// If it is `down`: it has not answered since this time, or longer.
    pub silent_since: Option<Timestamp>,
    /// Its clients, counted once a minute while somebody watches. Only of links, and for users without limits.
    pub clients: Option<ClientCount>,
}

/// Health of an instance, by the brokers that answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "InstanceHealth"))]
#[serde(rename_all = "snake_case")]
pub enum Health {
    /// Some do, among them all that links use.
    Up,
    /// A broker that a link uses does not.
    Degraded,
    /// None answers this node, but streams still read from them or have not timed out yet.
    Unreached,
    /// None does.
    Down,
    /// This node cannot ask them, or has no recent answer.
    Unknown,
}

/// Programs that are connected to an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClientCount {
    /// Number of different client ids.
    pub count: usize,
    /// False if a broker did not list all of its clients.
    pub complete: bool,
}
