//! A name server for applications. It answers route requests with the brokers of each link's primary, so that
//! producers and consumers follow a switchover or failover without a restart. Messages never pass through it.
//!
//! ```text
//!   listener -> connection -> router -> placement (the instance of a topic)
//!                  |-> agent    |-> handover (keeps the order of a producer that moves)
//!                  '-> list     '-> instances (routes and queue ends) -> body (the route for the client)
//! ```
//!
//! It changes nothing, neither at brokers nor in the replicated state. ADR 24 has the reasons for its rules.

mod agent;
mod body;
mod connection;
mod handover;
mod instances;
mod list;
mod listener;
mod placement;
mod roster;
mod router;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;

use causeway_core::name::Name;

pub use instances::Node;
pub use listener::{bind, serve};

/// The section `[name_server]` of the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NameServerSettings {
    pub listen: SocketAddr,
    /// The instance whose name servers are replaced: the source of the links.
    pub instance: Name,
    /// Addresses of all nodes that serve this instance, for the list over HTTP.
    pub addresses: Vec<String>,
    pub maximum_connections: usize,
}
