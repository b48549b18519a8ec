//! Settings of a cluster, and the access of a client.

use std::fmt;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use super::shape::Shape;
use super::tls::TlsFiles;
use super::version::Version;

#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// ACL 2.0 calls it the user name.
    pub access_key: String,
    /// At least 7 characters, for ACL 1.0.
    pub secret_key: String,
}

impl Credentials {
    pub fn new(access_key: &str, secret_key: &str) -> Self {
        Self { access_key: access_key.to_owned(), secret_key: secret_key.to_owned() }
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Credentials({}, ***)", self.access_key)
    }
}

/// Access control with a super user and a normal user.
#[derive(Debug, Clone)]
pub struct Acl {
    /// May do everything. Brokers use it among themselves too.
    pub admin: Credentials,
    /// May publish to every topic and consume with every group, until a test changes that.
    pub user: Credentials,
    /// More accounts for ACL 1.0, as in `plain_acl.yml`.
    pub accounts: String,
}

impl Default for Acl {
    fn default() -> Self {
        Self {
            admin: Credentials::new("causeway-admin", "admin-secret-key"),
            user: Credentials::new("causeway-user", "user-secret-key"),
            accounts: String::new(),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Slaves {
    #[default]
    None,
    /// One slave per master, which does not wait for it (ASYNC_MASTER).
    Asynchronous,
    /// One slave per master, which acknowledges a message when the slave has it (SYNC_MASTER).
    Synchronous,
}

/// Loopback address that servers announce and clients connect to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum IpVersion {
    /// 127.0.0.1.
    #[default]
    V4,
    /// ::1, for which brokers store 16-byte born hosts.
    V6,
}

/// TLS on every listener of the cluster. Plain connections are refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TlsSettings {
    /// Refuse clients without a certificate of the cluster's authority.
    pub require_client_certificate: bool,
}

/// Number of masters of a cluster as most people run it.
pub const MASTERS: u32 = 2;

/// A cluster to start.
#[derive(Debug, Clone)]
pub struct ClusterSettings {
    pub version: Version,
    pub name: String,
    /// Number of name servers. Each knows all brokers.
    pub name_servers: usize,
    /// Number of masters, named `broker-a`, `broker-b` and so on.
    pub brokers: usize,
    pub slaves: Slaves,
    /// One broker with the replicas of this shape, in place of `brokers` and `slaves`.
    pub shape: Option<Shape>,
    /// Start a proxy as well. The brokers stay reachable without it.
    pub proxied: bool,
    /// Keep the timer wheel of 5.x, which timers, popping consumers and the deletion of a topic need. A broker walks
    /// through its 38 MB at the start and for each `GET_BROKER_RUNTIME_INFO`, so tests ask for it. Release builds and
    /// clusters with a proxy have it by default.
    pub timers: bool,
    pub acl: Option<Acl>,
    pub tls: Option<TlsSettings>,
    /// Lines for every `broker.conf`. They override those of the harness.
    pub broker_properties: Vec<(String, String)>,
    /// Size in bytes of a file system for each broker, which [`Broker::fill_disk`] can fill. It is empty after a
    /// restart.
    ///
    /// [`Broker::fill_disk`]: super::broker::Broker::fill_disk
    pub disk: Option<u64>,
    /// The store of an earlier broker, moved to the only broker before its first start.
    pub store: Option<PathBuf>,
    pub ip: IpVersion,
    /// Loopback address that the brokers announce, such as 127.0.0.2, while they listen on 127.0.0.1 only. A fault
    /// proxy can then listen at the announced address and the same port. Releases from 5.0.
    pub announced: Option<Ipv4Addr>,
}

impl ClusterSettings {
    /// One name server and one master, without access control.
    pub fn new(version: Version) -> Self {
        Self {
            version,
            name: "causeway-test".to_owned(),
            name_servers: 1,
            brokers: 1,
            slaves: Slaves::None,
            shape: None,
            proxied: false,
            timers: !cfg!(debug_assertions),
            acl: None,
            tls: None,
            broker_properties: Vec::new(),
            disk: None,
            store: None,
            ip: IpVersion::V4,
            announced: None,
        }
    }

    /// The same as most people run it: with [`MASTERS`] masters.
    pub fn several_masters(version: Version) -> Self {
        Self { brokers: MASTERS as usize, ..Self::new(version) }
    }

    /// One name server and one master with [`ClusterSettings::timers`].
    pub fn with_timers(version: Version) -> Self {
        Self { timers: true, ..Self::new(version) }
    }

    pub(super) fn has_timers(&self) -> bool {
        // A master that returns to an acting one does not start without the checkpoint of its timers.
        self.timers || self.proxied || self.shape == Some(Shape::ActingMaster)
    }

    /// Adds a line to every `broker.conf`.
    pub fn property(mut self, name: &str, value: &str) -> Self {
        self.broker_properties.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Address that servers bind and announce, as RocketMQ writes it.
    pub(super) fn host(&self) -> &'static str {
        match self.ip {
            IpVersion::V4 => "127.0.0.1",
            IpVersion::V6 => "::1",
        }
    }
}

/// Access of a client to a cluster.
#[derive(Debug, Clone)]
pub struct Access {
    /// Addresses, `host:port`.
    pub name_servers: Vec<String>,
    pub credentials: Option<Credentials>,
    /// Authority and client certificate, when the cluster speaks TLS.
    pub tls: Option<TlsFiles>,
}

impl Access {
    /// All name servers in one text, for the Java client.
    pub fn name_server_list(&self) -> String {
        self.name_servers.join(";")
    }
}
