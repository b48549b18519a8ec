//! What the clients of an instance share on one node: the budget of its brokers, the inventory of its topics, and its
//! tables.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_rocketmq::{Budget, ClientSettings, RequestKind, Requests, SharedInventory, Tables};

use super::InstanceRoute;

#[derive(Debug, Default)]
pub struct Budgets(Mutex<BTreeMap<Name, Shared>>);

#[derive(Debug)]
struct Shared {
    budget: Arc<Budget>,
    /// By network and [`State::connection_version`].
    inventories: BTreeMap<(Option<Name>, u64), Readings>,
}

type Readings = (Arc<SharedInventory>, Arc<Tables>);

impl Budgets {
    /// Puts the shared parts into the settings of a new client.
    pub(super) fn share(
        &self,
        (way, version): (InstanceRoute<'_>, u64),
        per_second: u32,
        tables: Tables,
        settings: &mut ClientSettings,
    ) {
        let mut all = self.lock();
        let new = || Shared { budget: Arc::new(Budget::per_second(per_second)), inventories: BTreeMap::new() };
        let Shared { budget, inventories } = all.entry(way.instance.clone()).or_insert_with(new);
        settings.budget = Arc::clone(budget);
        let entry = inventories.entry((way.network.cloned(), version));
        let (inventory, tables) = entry.or_insert_with(|| (Arc::default(), Arc::new(tables))).clone();
        (settings.inventory, settings.tables) = (inventory, Some(tables));
        inventories.retain(|_, (inventory, _)| Arc::strong_count(inventory) > 1);
    }

    /// Requests so far, by instance and address.
    #[must_use]
    pub fn requests(&self) -> Vec<(Name, String, Requests)> {
        let all = self.lock();
        let of_instances = all.iter().flat_map(|(instance, shared)| {
            shared.budget.requests().into_iter().map(|(address, requests)| (instance.clone(), address, requests))
        });
        of_instances.collect()
    }

    pub(super) fn keep_current(&self, view: &State) {
        self.lock().retain(|instance, _| view.instances.contains_key(instance));
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Name, Shared>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Sums up the bytes of the servers of each instance: those sent, and those received.
#[must_use]
pub fn bytes_by_kind(requests: &[(Name, String, Requests)]) -> BTreeMap<(&Name, RequestKind), [u64; 2]> {
    let mut sums = BTreeMap::<_, [u64; 2]>::new();
    for (instance, _, Requests { bytes, .. }) in requests {
        for (kind, [sent, received]) in bytes {
            let sum = sums.entry((instance, *kind)).or_default();
            *sum = [sum[0].saturating_add(*sent), sum[1].saturating_add(*received)];
        }
    }
    sums
}
