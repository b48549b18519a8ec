//! Producers and consumers at the instances of a link.

use causeway_core::name::Name;
use serde::{Deserialize, Serialize};

/// The answer of `GET /v1/links/NAME/clients`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClientList {
    /// Clients at the primary, then those at the standby.
    pub items: Vec<ClientView>,
    /// Reasons why there may be more.
    pub missing: Vec<String>,
}

/// A producer or consumer at one instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClientView {
    /// The instance whose brokers know it.
    pub instance: Name,
    /// Its producer group or consumer group.
    pub group: String,
    /// The name that it gives itself.
    pub id: String,
    /// Its IP address as the brokers see it; none behind a proxy.
    pub address: Option<String>,
    /// Such as `JAVA`, `GO` or `CPP`; none behind a proxy.
    pub language: Option<String>,
    /// Its release, or the release whose protocol it speaks.
    pub version: Option<String>,
    /// How it sends or consumes.
    pub kind: ClientKind,
    /// True if it gets its routes from the nodes; none if that is not known.
    pub follows: Option<bool>,
    /// What a move would mean for it; none if it comes along.
    pub why: Option<String>,
}

/// How a client sends or consumes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ClientKind {
    /// It sends. Brokers do not tell to which topics.
    Producer,
    /// A push consumer that shares the queues with its group.
    Push,
    /// A pull consumer that subscribes.
    Pull,
    /// A pull consumer that chooses its queues itself.
    Assigned,
    /// A consumer that gets every message, and keeps its offsets itself.
    Broadcasting,
    /// A consumer whose broker keeps track of each message.
    Pop,
    /// A consumer behind a proxy in cluster mode.
    Proxied,
}
