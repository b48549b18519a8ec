//! Clients as a broker or a vendor lists them.

use std::collections::BTreeSet;
use std::net::IpAddr;

/// One client at a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Connected {
    /// Name that the client gives itself. Its producers and consumers share one connection to a name server.
    pub id: String,
    /// Address as the broker sees it.
    pub ip: Option<IpAddr>,
    pub language: String,
    /// Release, such as `5.5.0`. Clients in other languages than Java name the release whose protocol they speak.
    pub version: Option<String>,
}

/// Consumers of a group at a broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConnectedGroup {
    pub consumers: Vec<Connected>,
    /// Subscriptions, including that of the retry topic.
    pub topics: BTreeSet<String>,
    pub broadcasts: bool,
    /// True if the application polls for messages itself.
    pub pulls: bool,
    pub pops: bool,
    pub filters_by_sql: bool,
}
