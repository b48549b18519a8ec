//! Limits of networks. All clients of this node share one limiter per network, regardless of their instance.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use causeway_core::name::Name;
use causeway_core::network::{NetworkLimits, NetworkSpec};
use causeway_core::state::State;
use causeway_rocketmq::{Limiter, Limits, Tally};

#[derive(Debug, Default)]
pub struct Limiters(Mutex<BTreeMap<Name, Limiter>>);

impl Limiters {
    /// Limiter of a network, updated to its current limits.
    pub(super) fn of(&self, spec: &NetworkSpec) -> Limiter {
        let limiter = self.lock().entry(spec.name.clone()).or_default().clone();
        limiter.set(limits(spec.limits));
        limiter
    }

    /// Applies changes of networks, also to open connections.
    pub(super) fn keep_current(&self, view: &State) {
        self.lock().retain(|name, limiter| {
            let network = view.networks.get(name);
            network.into_iter().for_each(|network| limiter.set(limits(network.spec.limits)));
            network.is_some()
        });
    }

    /// Total waiting time that the limits of each network have caused.
    #[must_use]
    pub fn tallies(&self) -> Vec<(Name, Tally)> {
        self.lock().iter().map(|(name, limiter)| (name.clone(), limiter.tally())).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Name, Limiter>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn limits(limits: NetworkLimits) -> Limits {
    let NetworkLimits { connections_per_host, new_connections_per_second, bytes_per_second } = limits;
    Limits { connections_per_host, new_connections_per_second, bytes_per_second }
}

#[cfg(test)]
mod tests {
    use causeway_core::command::Command;
    use causeway_core::network::PathSpec;
    use causeway_test_support::replica::{Replica, name};

    use super::*;

    #[test]
    fn clients_of_a_network_have_one_limiter_until_it_is_removed() {
        let (limiters, mut replica) = (Limiters::default(), Replica::with_partitions(0));
        let (aliases, address_map, limits) = ([].into(), [].into(), NetworkLimits::default());
        let (paths, allow) = (vec![PathSpec::default()], Vec::new());
        let spec = NetworkSpec {
            name: name("vpc-1"),
            aliases,
            paths,
            address_map,
            allow,
            limits,
            extensions: Default::default(),
        };
        replica.apply(Command::PutNetwork { spec: spec.clone(), expected: None });
        let limiter = limiters.of(&spec);
        let other = NetworkLimits { connections_per_host: Some(3), ..limits };
        let expected = Some(replica.state.networks[&name("vpc-1")].version);
        replica.apply(Command::PutNetwork { spec: NetworkSpec { limits: other, ..spec }, expected });
        limiters.keep_current(&replica.state);
        assert_eq!(limiter.limits().connections_per_host, Some(3), "also for clients that were there before");
        assert_eq!(limiters.tallies(), [(name("vpc-1"), Tally::default())]);
        replica.apply(Command::DeleteNetwork { name: name("vpc-1") });
        limiters.keep_current(&replica.state);
        assert!(limiters.tallies().is_empty());
    }
}
