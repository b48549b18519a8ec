//! A network: describes how nodes connect to instances that are not directly reachable. Comparable to a cloud's VPC
//! with its vSwitches and security groups.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::extension::extensions;
use crate::ids::Timestamp;
use crate::instance::SecretReference;
use crate::name::Name;

/// Maximum number of networks in a cluster.
pub const MAXIMUM_NETWORKS: usize = 256;

/// Maximum number of paths, rules, mapped addresses and aliases of a network, each.
pub const MAXIMUM_NETWORK_ENTRIES: usize = 256;

/// Configuration of a network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkSpec {
    pub name: Name,
    /// Alternative names that requests may use: ids of a cloud's VPC, vSwitches and security groups. Unique across
    /// networks.
    pub aliases: BTreeSet<String>,
    /// Paths for connections. A node uses the first one that works.
    pub paths: Vec<PathSpec>,
    /// Replaces advertised addresses: by `host:port`, or by host for all ports.
    pub address_map: BTreeMap<String, String>,
    /// Allowed destinations, such as `10.0.0.0/8:9876-10912` or `*.example.com:9876`; empty to allow all.
    pub allow: Vec<String>,
    pub limits: NetworkLimits,
    pub extensions: NetworkSpecExtensions,
}

/// Connection limits of a network, per node. None for no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct NetworkLimits {
    /// Concurrent connections to one host.
    pub connections_per_host: Option<u32>,
    /// New connections per second, to all hosts together.
    pub new_connections_per_second: Option<u32>,
    /// Bytes per second, separately for each direction.
    pub bytes_per_second: Option<u64>,
}

/// One way to connect.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathSpec {
    /// Region whose nodes use this path; none for all nodes.
    pub region: Option<Name>,
    /// Proxy to connect through; none for a direct connection.
    pub proxy: Option<ProxySpec>,
    /// Local address to connect from.
    pub source_address: Option<IpAddr>,
    /// Local network interface to connect from.
    pub interface: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProxySpec {
    pub protocol: ProxyProtocol,
    /// Address as `host:port`.
    pub address: String,
    /// User name. Set together with `password`, or not at all.
    pub user: Option<String>,
    pub password: Option<SecretReference>,
}

/// Protocol of a proxy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ProxyProtocol {
    /// SOCKS 5.
    Socks5,
    /// HTTP CONNECT.
    Http,
}

/// A network with its current state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Network {
    pub spec: NetworkSpec,
    /// Increases with each change of `spec`; compared with `If-Match`.
    pub version: u64,
    /// Index of the log entry that last changed how connections are established.
    pub connections_changed: u64,
    pub created_at: Timestamp,
    pub extensions: NetworkExtensions,
}

extensions! {
    NetworkSpecExtensions {}
    NetworkExtensions {}
}

/// An instance, together with the network used to connect to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InstanceRoute<'a> {
    pub instance: &'a Name,
    /// Overrides the instance's own network, if set.
    pub network: Option<&'a Name>,
}

impl<'a> From<&'a Name> for InstanceRoute<'a> {
    fn from(instance: &'a Name) -> Self {
        Self { instance, network: None }
    }
}

impl NetworkSpec {
    /// Returns true if a name or alias refers to the network.
    #[must_use]
    pub fn has_name(&self, name: &str) -> bool {
        self.name.as_str() == name || self.aliases.contains(name)
    }

    /// Returns true if both establish connections in the same way. Limits are ignored, because they also apply to open
    /// connections.
    #[must_use]
    pub fn connects_like(&self, other: &Self) -> bool {
        self.paths == other.paths && self.address_map == other.address_map && self.allow == other.allow
    }

    /// Name and aliases, name first.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.name.as_str()).chain(self.aliases.iter().map(String::as_str))
    }

    /// Passwords of its proxies.
    pub fn passwords(&self) -> impl Iterator<Item = &SecretReference> {
        self.paths.iter().filter_map(|path| path.proxy.as_ref()?.password.as_ref())
    }

    pub fn passwords_mut(&mut self) -> impl Iterator<Item = &mut SecretReference> {
        self.paths.iter_mut().filter_map(|path| path.proxy.as_mut()?.password.as_mut())
    }
}
