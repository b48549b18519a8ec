//! A name server for applications. It answers route requests with the brokers of each link's primary, so that
//! producers and consumers follow a switchover or failover without a restart. Messages never pass through it.
//!
//! ```text
//!   listener -> connection -> router -> placement (the instance of a topic)
//!                  |-> agent    |-> handover (keeps the order of a producer that moves)
//!                  |            |-> relocation (moves a consumer with its offsets)
//!                  |            |-> survey (brokers that answer, groups that keep their own offsets)
//!                  '-> list     '-> instances (routes and queue ends) -> body (the route for the client)
//! ```
//!
//! At brokers it changes only the offsets of consumers that move. ADR 24 and 32 have the reasons for its rules.

mod agent;
mod body;
mod client;
mod connection;
mod handover;
mod instances;
mod list;
mod listener;
mod node;
mod placement;
mod relocation;
mod roster;
mod router;
mod survey;
#[cfg(test)]
mod tests;
mod tls;

use std::net::SocketAddr;
use std::path::PathBuf;

use causeway_core::name::Name;

pub use listener::serve;
pub use node::Node;

/// The section `[name_server]` of the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NameServerSettings {
    pub listen: SocketAddr,
    /// The instance whose name servers are replaced: the source of the links.
    pub instance: Name,
    /// Addresses of all nodes that serve this instance, for the list over HTTP.
    pub addresses: Vec<String>,
    pub maximum_connections: usize,
    /// None if clients that speak TLS get a self-signed certificate.
    pub certificate: Option<CertificateFiles>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateFiles {
    /// PEM file with the certificate and its intermediates.
    pub chain: PathBuf,
    pub key: PathBuf,
}
