//! Networks: made, shown, changed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use causeway_core::ids::Timestamp;
use causeway_core::instance::SecretReference;
use causeway_core::name::Name;
use causeway_core::network::{
    Network, NetworkLimits, NetworkSpec, NetworkSpecExtensions, PathSpec, ProxyProtocol, ProxySpec,
};
use serde::{Deserialize, Serialize};

use crate::instance::{SecretInput, secret_input};
pub(crate) use crate::stream::is_default;

/// The body of `POST /v1/networks` and `PUT /v1/networks/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PutNetwork {
    /// Its name.
    pub name: String,
    /// Aliases for requests, such as the identifiers of a cloud's VPC, vSwitches and security groups.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub aliases: BTreeSet<String>,
    /// The paths that connections may take; a node takes the first one that works. Left out: that of its machine.
    #[serde(default = "direct")]
    pub paths: Vec<NetworkPath>,
    /// Real addresses for advertised ones: `host:port`, or a host for all of its ports.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub address_map: BTreeMap<String, String>,
    /// Allowed addresses, as `10.0.0.0/8:9876-10912` or `*.example.com:9876`; everything when left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow: Vec<String>,
    /// Rate limits, for each node; none when left out.
    #[serde(default, skip_serializing_if = "is_default")]
    pub limits: NetworkLimits,
}

/// One path that connections may take.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NetworkPath {
    /// The region whose nodes take it; all nodes when left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// Proxy that makes the connection; the node itself when left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<NetworkProxy>,
    /// The address of the node's machine that connections begin at.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_address: Option<IpAddr>,
    /// The interface of the node's machine that they leave by.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interface: Option<String>,
}

/// A proxy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NetworkProxy {
    /// Its protocol.
    pub protocol: ProxyProtocol,
    /// Its address, as `host:port`.
    pub address: String,
    /// The user that it knows the node as; together with `password`, or neither.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// That user's password. A sealed one is shown as `{"kept":{}}`, which a change takes as well.
    #[serde(default, deserialize_with = "secret_input", skip_serializing_if = "Option::is_none")]
    pub password: Option<SecretInput>,
}

/// A network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NetworkView {
    /// Its name.
    pub name: Name,
    /// Aliases for requests.
    pub aliases: BTreeSet<String>,
    /// The paths that connections may take.
    pub paths: Vec<NetworkPath>,
    /// Real addresses for advertised ones.
    pub address_map: BTreeMap<String, String>,
    /// Allowed addresses; all if none is given.
    pub allow: Vec<String>,
    /// Rate limits, for each node; `null` for no limit.
    pub limits: NetworkLimits,
    /// The instances that are reached by it.
    pub instances: Vec<Name>,
    /// Raised at each change; also the `ETag`.
    pub version: u64,
    /// When it was made.
    pub created_at: Timestamp,
}

fn direct() -> Vec<NetworkPath> {
    vec![NetworkPath::default()]
}

impl NetworkView {
    /// A network, without its secrets.
    #[must_use]
    pub fn new(network: &Network, instances: Vec<Name>) -> Self {
        let Network { spec, version, created_at, .. } = network;
        let PutNetwork { aliases, paths, address_map, allow, limits, .. } = PutNetwork::from(spec);
        let (name, version, created_at) = (spec.name.clone(), *version, *created_at);
        Self { name, aliases, paths, address_map, allow, limits, instances, version, created_at }
    }

    /// The request that leaves it as it is.
    #[must_use]
    pub fn into_request(self) -> PutNetwork {
        let Self { name, aliases, paths, address_map, allow, limits, .. } = self;
        PutNetwork { name: name.to_string(), aliases, paths, address_map, allow, limits }
    }
}

impl From<&NetworkSpec> for PutNetwork {
    fn from(spec: &NetworkSpec) -> Self {
        let NetworkSpec { name, aliases, paths, address_map, allow, limits, extensions: NetworkSpecExtensions {} } =
            spec.clone();
        let paths = paths.into_iter().map(NetworkPath::from).collect();
        Self { name: name.to_string(), aliases, paths, address_map, allow, limits }
    }
}

impl From<PathSpec> for NetworkPath {
    fn from(path: PathSpec) -> Self {
        let PathSpec { region, proxy, source_address, interface } = path;
        let region = region.map(|region| region.to_string());
        Self { region, proxy: proxy.map(NetworkProxy::from), source_address, interface }
    }
}

impl From<ProxySpec> for NetworkProxy {
    fn from(proxy: ProxySpec) -> Self {
        let ProxySpec { protocol, address, user, password } = proxy;
        let password = password.map(|password| match password {
            SecretReference::Environment(name) => SecretInput::Env(name),
            SecretReference::File(path) => SecretInput::File(path),
            SecretReference::Sealed(_) => SecretInput::Kept {},
        });
        Self { protocol, address, user, password }
    }
}
