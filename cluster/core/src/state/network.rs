//! Commands for networks.

use super::{Entry, State, expect_version};
use crate::instance::{AlibabaVersion, Hosted, Protocol};
use crate::name::Name;
use crate::network::{InstanceRoute, MAXIMUM_NETWORKS, Network, NetworkSpec};
use crate::outcome::{Limit, Outcome, Refusal};
use crate::stream::{Stream, StreamNetworks};

impl State {
    /// The network with this name or alias.
    #[must_use]
    pub fn network_by_name(&self, name: &str) -> Option<&Network> {
        self.networks.values().find(|network| network.spec.has_name(name))
    }

    /// A name or alias in `spec` that belongs to another network.
    #[must_use]
    pub fn name_conflict<'a>(&self, spec: &'a NetworkSpec) -> Option<&'a str> {
        spec.names().find(|name| self.network_by_name(name).is_some_and(|other| other.spec.name != spec.name))
    }

    #[must_use]
    pub fn uses_grpc(&self, instance: &Name) -> bool {
        self.instances.get(instance).is_some_and(|instance| instance.spec.protocol == Protocol::Grpc)
    }

    /// Named topics and groups of an instance that serves only producers and consumers.
    #[must_use]
    pub fn hosted(&self, instance: &Name) -> Option<&Hosted> {
        self.instances.get(instance)?.spec.extensions.hosted.as_ref()
    }

    /// The same, unless the API of a vendor lists and creates topics and groups there.
    #[must_use]
    pub fn named_only(&self, instance: &Name) -> Option<&Hosted> {
        self.instances.get(instance)?.spec.named_only()
    }

    /// True if topics of the instance can be closed to producers.
    #[must_use]
    pub fn can_close(&self, instance: &Name) -> bool {
        let alibaba = self.instances.get(instance).and_then(|instance| instance.spec.extensions.alibaba.as_ref());
        self.hosted(instance).is_none() || alibaba.is_some_and(|alibaba| alibaba.version() == AlibabaVersion::Four)
    }

    /// Increases whenever existing connections to an instance have to be replaced, because the instance changed, or
    /// because its network now establishes connections differently.
    #[must_use]
    pub fn connection_version<'a>(&self, way: impl Into<InstanceRoute<'a>>) -> Option<u64> {
        let way = way.into();
        if let Some(network) = way.network {
            // Both numbers only grow, so their sum reflects a change of either. The instance's own network also counts,
            // because it determines how long credentials are kept.
            let own = self.connection_version(way.instance)?;
            return Some(own.saturating_add(self.networks.get(network)?.connections_changed));
        }
        let instance = self.instances.get(way.instance)?;
        let network = instance.spec.network.as_ref().and_then(|network| self.networks.get(network));
        // Versions never exceed the index of the log entry that set them, so each change raises the maximum.
        Some(instance.version.max(network.map_or(0, |network| network.connections_changed)))
    }

    pub(super) fn put_network(
        &mut self,
        spec: &NetworkSpec,
        expected: Option<u64>,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        if let Some(taken) = self.name_conflict(spec) {
            return Err(Refusal::NetworkExists(taken.to_owned()));
        }
        let known = self.networks.len();
        let version = match (self.networks.get_mut(&spec.name), expected) {
            (Some(_), None) => return Err(Refusal::NetworkExists(spec.name.to_string())),
            (None, Some(_)) => return Err(Refusal::NoSuchNetwork(spec.name.clone())),
            (Some(network), Some(expected)) => {
                expect_version(expected, network.version)?;
                if network.spec == *spec {
                    return Ok(Outcome::Changed(network.version));
                }
                if !network.spec.connects_like(spec) {
                    network.connections_changed = entry.index;
                }
                network.spec = spec.clone();
                network.version = network.version.saturating_add(1);
                network.version
            }
            (None, None) if known >= MAXIMUM_NETWORKS => {
                return Err(Refusal::LimitReached { what: Limit::Networks, maximum: MAXIMUM_NETWORKS });
            }
            (None, None) => {
                let version = entry.first_version();
                let (spec, connections_changed) = (spec.clone(), entry.index);
                let network = Network {
                    spec,
                    version,
                    connections_changed,
                    created_at: entry.at,
                    extensions: Default::default(),
                };
                self.networks.insert(network.spec.name.clone(), network);
                version
            }
        };
        Ok(Outcome::Changed(version))
    }

    /// The reason why a network cannot be removed, if an instance or stream uses it.
    #[must_use]
    pub fn network_usage(&self, name: &Name) -> Option<Refusal> {
        let network = name.clone();
        if let Some(user) = self.instances.values().find(|instance| instance.spec.network.as_ref() == Some(name)) {
            return Some(Refusal::NetworkInUse { network, instance: user.spec.name.clone() });
        }
        let goes_by_it = |stream: &&Stream| {
            let StreamNetworks { source, target } = &stream.spec.networks;
            [source, target].into_iter().flatten().any(|network| network == name)
        };
        let user = self.streams.values().find(goes_by_it)?;
        Some(Refusal::NetworkUsedByStream { network, stream: user.spec.name.clone() })
    }

    pub(super) fn delete_network(&mut self, name: &Name) -> Result<Outcome, Refusal> {
        if let Some(refusal) = self.network_usage(name) {
            return Err(refusal);
        }
        self.networks.remove(name).map(|_| Outcome::Done).ok_or_else(|| Refusal::NoSuchNetwork(name.clone()))
    }
}
