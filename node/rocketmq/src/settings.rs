//! Settings of a client: addresses, credentials, timeouts, and when to read slaves.
//!
//! [`ClientSettings::validate`] checks them once. Nothing here reads the environment or a file; the caller resolves
//! references to secrets first.

use std::sync::Arc;
use std::time::Duration;

use crate::budget::Budget;
use crate::credentials::LiveCredentials;
use crate::error::Error;
use crate::hosted::Hosted;
use crate::inventory::SharedInventory;
use crate::known_brokers::KnownBrokers;
use crate::management::Management;
use crate::network::{Network, is_host_and_port};
use crate::tables::Tables;
use crate::tls::TlsSettings;

/// Maximum number of connections for sends per broker.
const MAX_SEND_CONNECTIONS: usize = 64;

/// Settings of a [`crate::Client`].
#[derive(Debug, Clone)]
pub struct ClientSettings {
    /// Name servers as `host:port`, tried in turn until one answers.
    pub name_servers: Vec<String>,
    /// Name servers that know the brokers themselves, for admin requests. Needed when `name_servers` are proxies, which
    /// do not answer these; otherwise empty.
    pub administration: Vec<String>,
    /// Limits routes, broker lists and new topics to the cluster with this name. `None` for the one that
    /// `known_brokers` name, or else all registered clusters.
    pub cluster: Option<String>,
    /// Brokers that may answer. Each new connection is verified. `None` to accept every broker.
    pub known_brokers: Option<Arc<dyn KnownBrokers>>,
    /// Instance named in every request, for servers that several instances share; empty if there is none.
    pub namespace: String,
    /// Set if the instance serves only the requests of producers and consumers.
    pub hosted: Option<Arc<Hosted>>,
    /// The API of the vendor of a hosted instance.
    pub management: Option<Arc<dyn Management>>,
    /// Signs every request when set.
    pub credentials: Option<LiveCredentials>,
    /// Uses TLS for name servers and brokers when set. Never falls back to plain text.
    pub tls: Option<TlsSettings>,
    /// Paths, allow-list and limits for connections.
    pub network: Network,
    /// Timeout for the TCP connection and the TLS handshake together, per network path.
    pub connect_timeout: Duration,
    /// Timeout for one response. A long poll adds its own wait.
    pub request_timeout: Duration,
    /// Time that sent bytes may stay unacknowledged before the kernel drops the connection. After an owner is lost, its
    /// successor must wait longer than this for requests in flight.
    pub unacknowledged: Duration,
    /// Consumer group named in pulls. Names that begin with `CID_RMQ_SYS_` need no registration at the broker.
    pub consumer_group: String,
    /// Producer group named in sends.
    pub producer_group: String,
    pub slave_reads: SlaveReads,
    /// Connections for sends per broker and client. Queues are spread over them, so that closing one (as a cancelled or
    /// timed-out send does) affects few others.
    pub send_connections: usize,
    /// Also sends to topics without write permission. Brokers accept such messages: the permission only hides the
    /// queues from producers, which reserves a topic for the replicator.
    pub sends_to_closed_topics: bool,
    /// True for a client of partitions. Its requests for the ends of queues do not wait for the budget.
    pub copies: bool,
    pub budget: Arc<Budget>,
    /// Clients that reach the same brokers in the same way may share it.
    pub inventory: Arc<SharedInventory>,
    /// The same. Without it, each caller reads whole tables itself.
    pub tables: Option<Arc<Tables>>,
}

/// Conditions for reading a slave instead of its master. A slave may lag or have diverged, so pulls report `from_slave`
/// and the caller verifies the boundary before it trusts the data. Use `Never` where a read must prove the content of
/// the master, as for the tail of a target queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SlaveReads {
    /// Only when the route has no master or the master is unreachable.
    #[default]
    WhenMasterIsGone,
    /// Also when the master suggests it, as it does for data that has left its memory.
    ColdCatchUp,
    Never,
}

impl ClientSettings {
    /// Settings with defaults for everything but the addresses.
    pub fn new(name_servers: Vec<String>) -> Self {
        Self {
            name_servers,
            administration: Vec::new(),
            cluster: None,
            known_brokers: None,
            namespace: String::new(),
            hosted: None,
            management: None,
            credentials: None,
            tls: None,
            network: Network::default(),
            connect_timeout: Duration::from_secs(3),
            request_timeout: Duration::from_secs(10),
            unacknowledged: Duration::from_millis(1_300),
            consumer_group: "CID_RMQ_SYS_CAUSEWAY".to_owned(),
            producer_group: "CAUSEWAY_PRODUCER".to_owned(),
            slave_reads: SlaveReads::default(),
            send_connections: 4,
            sends_to_closed_topics: false,
            copies: false,
            budget: Arc::default(),
            inventory: Arc::default(),
            tables: None,
        }
    }

    /// Validates all fields. The error lists all problems, joined by `; `.
    pub fn validate(&self) -> Result<(), Error> {
        let mut faults = Vec::new();
        if self.name_servers.is_empty() {
            faults.push("no name server given".to_owned());
        }
        for address in self.name_servers.iter().chain(&self.administration) {
            if !is_host_and_port(address) {
                faults.push(format!("name server `{address}` is not host:port"));
            }
        }
        for (name, group) in [("consumer group", &self.consumer_group), ("producer group", &self.producer_group)] {
            if !is_resource_name(group) {
                faults.push(format!("{name} `{group}` must consist of 1 to 255 letters, digits or `%|-_`"));
            }
        }
        faults.extend(impossible_waits(self.connect_timeout, self.request_timeout, self.unacknowledged));
        if self.send_connections == 0 || self.send_connections > MAX_SEND_CONNECTIONS {
            faults.push(format!("send connections must be 1 to {MAX_SEND_CONNECTIONS}"));
        }
        faults.extend(self.network.faults());
        if faults.is_empty() { Ok(()) } else { Err(Error::Settings(faults.join("; "))) }
    }
}

/// Problems of the connect, request and TCP user timeouts.
pub fn impossible_waits(
    connect: Duration,
    request: Duration,
    unacknowledged: Duration,
) -> impl Iterator<Item = String> {
    let waits = [("connect timeout", connect), ("request timeout", request), ("TCP user timeout", unacknowledged)];
    let is_possible = |wait: Duration| (Duration::from_millis(1)..=Duration::from_secs(600)).contains(&wait);
    let impossible = waits.into_iter().filter(move |(_, wait)| !is_possible(*wait));
    impossible.map(|(name, wait)| format!("{name} {wait:?} is not between 1 ms and 10 minutes"))
}

/// Valid topic and group names as in `TopicValidator`, with the longer limit of retry topics.
pub(crate) fn is_resource_name(text: &str) -> bool {
    !text.is_empty()
        && text.len() <= 255
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'%' | b'|' | b'-' | b'_'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_faults_are_reported_at_once() {
        let mut settings = ClientSettings::new(vec!["no-port".into(), "ok:9876".into()]);
        settings.consumer_group = "white space".into();
        settings.connect_timeout = Duration::ZERO;
        settings.send_connections = 0;
        let Err(Error::Settings(text)) = settings.validate() else { panic!("accepted") };
        for part in ["no-port", "white space", "connect timeout", "send connections"] {
            assert!(text.contains(part), "{part} missing in {text}");
        }
        assert!(!text.contains("ok:9876"));
    }
}
