//! Knowledge of this node as the leader of a term, discarded with the term.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use causeway_core::ids::NodeId;
use causeway_core::node::{self, ProcessId};
use causeway_core::ownerships::Ownerships;
use causeway_core::partition::PartitionId;
use causeway_core::plan::Conditions;
use causeway_core::state::State;

use crate::clock::BootClock;
use crate::liveness::{Answer, LeaseTerms, Liveness, LivenessSnapshot};

pub(crate) struct Leadership {
    terms: LeaseTerms,
    clock: BootClock,
    term: Mutex<Option<Term>>,
}

struct Term {
    number: u64,
    liveness: Liveness,
    loads: BTreeMap<NodeId, Vec<(PartitionId, u64)>>,
    /// Number of changes of the loads.
    loads_changed: u64,
    ownerships: Ownerships,
}

impl Term {
    fn nodes(&mut self, view: &State, now: u64) -> BTreeMap<NodeId, node::Liveness> {
        self.ownerships.follow(view);
        let owners = self.ownerships.owners.keys().copied();
        let owners = owners.chain(view.readers.values().filter_map(|reader| reader.owner));
        let mut nodes = BTreeMap::new();
        for node in view.nodes.keys().copied().chain(owners) {
            nodes.entry(node).or_insert_with(|| self.liveness.of(node, now));
        }
        nodes
    }
}

impl Leadership {
    pub(crate) fn new(terms: LeaseTerms, clock: BootClock) -> Self {
        Self { terms, clock, term: Mutex::default() }
    }

    pub(crate) fn terms(&self) -> LeaseTerms {
        self.terms
    }

    /// Responds to a lease request. A majority must have confirmed this node's leadership since the request arrived.
    pub(crate) fn ask(&self, term: u64, node: NodeId, process: ProcessId, applied: u64) -> Answer {
        let now = self.clock.now().as_nanos();
        self.with(term, |known| known.liveness.ask(node, process, applied, now))
    }

    pub(crate) fn return_lease(&self, term: u64, node: NodeId, process: ProcessId) {
        let now = self.clock.now().as_nanos();
        self.with(term, |known| known.liveness.return_lease(node, process, now));
    }

    pub(crate) fn loads(&self, term: u64, node: NodeId, loads: Vec<(PartitionId, u64)>) {
        self.with(term, |known| {
            if known.loads.get(&node) != Some(&loads) {
                known.loads.insert(node, loads);
                known.loads_changed = known.loads_changed.saturating_add(1);
            }
        });
    }

    /// Liveness of all nodes, with a number that changes with their loads.
    pub(crate) fn liveness_snapshot(&self, term: u64, view: &State) -> LivenessSnapshot {
        let now = self.clock.now().as_nanos();
        self.with(term, |known| LivenessSnapshot { nodes: known.nodes(view, now), loads: known.loads_changed })
    }

    /// Liveness for display. Omits nodes of which nothing is known yet.
    pub(crate) fn shown(&self, term: u64, view: &State) -> BTreeMap<NodeId, node::Liveness> {
        let now = self.clock.now().as_nanos();
        let nodes = view.nodes.keys().copied();
        self.with(term, |known| nodes.filter_map(|node| Some((node, known.liveness.shown(node, now)?))).collect())
    }

    /// Liveness of all nodes, with a copy of the loads of all partitions.
    pub(crate) fn conditions(&self, term: u64, view: &State) -> Conditions {
        let now = self.clock.now().as_nanos();
        self.with(term, |known| {
            let nodes = known.nodes(view, now);
            let loads = known.loads.iter().flat_map(|(node, loads)| loads.iter().map(move |load| (node, load)));
            let of_owner = loads.filter(|(node, (id, _))| {
                view.partitions.get(id).is_some_and(|partition| partition.owner == Some(**node))
            });
            Conditions { nodes, bytes_per_second: of_owner.map(|(_, load)| load.clone()).collect() }
        })
    }

    /// Denies leases to nodes that are about to lose partitions.
    pub(crate) fn suspend_leases(&self, term: u64, nodes: impl IntoIterator<Item = NodeId>) {
        self.with(term, |known| known.liveness.suspend_leases(nodes));
    }

    /// Grants leases again, after all proposed assignments were applied or can no longer be.
    pub(crate) fn resume_leases(&self, term: u64) {
        self.with(term, |known| known.liveness.resume_leases());
    }

    /// Knowledge of an earlier term is discarded, as if this node had just been elected. A delayed call for an earlier
    /// term gets temporary data, so that it does not affect the current term.
    fn with<T>(&self, number: u64, look: impl FnOnce(&mut Term) -> T) -> T {
        let mut term = self.lock();
        let now = self.clock.now().as_nanos();
        let liveness = || Liveness::new(self.terms, now);
        let fresh = || Term {
            number,
            liveness: liveness(),
            loads: BTreeMap::new(),
            loads_changed: 0,
            ownerships: Ownerships::default(),
        };
        match term.as_mut() {
            Some(known) if known.number == number => look(known),
            Some(known) if known.number > number => look(&mut fresh()),
            _ => look(term.insert(fresh())),
        }
    }

    /// Ignores poisoning: at worst, the knowledge is slightly outdated.
    fn lock(&self) -> MutexGuard<'_, Option<Term>> {
        self.term.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::StreamId;
    use causeway_core::topic::QueueId;

    use super::*;
    use crate::clock::system;

    #[test]
    fn a_call_of_an_earlier_term_changes_nothing() {
        let leadership = Leadership::new(LeaseTerms::default(), system());
        let (node, process) = (NodeId(2), ProcessId(1));
        leadership.suspend_leases(5, [node]);
        // Leadership in term 3 was confirmed, but the thread was delayed.
        leadership.ask(3, node, process, 7);
        leadership.resume_leases(3);
        assert_eq!(leadership.ask(5, node, process, 9), Answer::NotNow);
        assert!(matches!(leadership.ask(6, node, process, 9), Answer::Granted { applied_at_least: 9 }));
    }

    #[test]
    fn snapshots_change_with_the_loads_but_not_when_the_same_are_reported_again() {
        let leadership = Leadership::new(LeaseTerms::default(), system());
        let (view, node) = (State::default(), NodeId(2));
        let source = QueueId { broker: "b".to_owned(), queue: 0 };
        let loads = |load| vec![(PartitionId { stream: StreamId(1), source: source.clone().into() }, load)];
        let mut seen = vec![leadership.liveness_snapshot(5, &view)];
        for load in [7, 7, 8] {
            leadership.loads(5, node, loads(load));
            seen.push(leadership.liveness_snapshot(5, &view));
        }
        assert!(seen[0] != seen[1] && seen[1] == seen[2] && seen[2] != seen[3], "{seen:?}");
    }
}
