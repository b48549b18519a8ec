//! Delays moves that only balance the load between nodes.
//!
//! Such a move interrupts its partition, so it has to be based on meaningful loads. It must not hit a partition that
//! has just started to settle, which would then start over elsewhere. Both need some time after a change of the leader
//! (a new leader knows no loads), of the nodes that are up, or of the owners. The load of a partition is unknown until
//! its new owner has reported it, and at first includes the backlog that is being caught up.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_core::ids::NodeId;
use causeway_core::node::Liveness;
use causeway_core::ownerships::Ownerships;
use causeway_core::state::State;
use tokio::time::Instant;

/// Required time without changes. Nodes report their loads every five seconds.
pub const COOLDOWN: Duration = Duration::from_secs(15);

/// Time since the last change.
#[derive(Debug, Default)]
pub struct RebalanceCooldown {
    since: Option<(Instant, Seen)>,
    ownerships: Ownerships,
}

#[derive(Debug, PartialEq, Eq)]
struct Seen {
    term: u64,
    up: BTreeSet<NodeId>,
    /// Sum of all epochs, which increases with every new ownership.
    ownerships: u64,
    moving: usize,
}

impl RebalanceCooldown {
    /// Compares the cluster with the last check. Returns whether nothing has changed for [`COOLDOWN`] and no partition
    /// is moving.
    pub fn look(&mut self, term: u64, view: &State, nodes: &BTreeMap<NodeId, Liveness>, now: Instant) -> bool {
        let up = nodes.iter().filter(|(_, liveness)| **liveness == Liveness::Up).map(|(node, _)| *node);
        self.ownerships.follow(view);
        let seen = Seen { term, up: up.collect(), ownerships: self.ownerships.epochs, moving: self.ownerships.moving };
        let is_at_rest = seen.moving == 0;
        match &self.since {
            Some((since, before)) if *before == seen => is_at_rest && now.saturating_duration_since(*since) >= COOLDOWN,
            _ => {
                self.since = Some((now, seen));
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use causeway_test_support::replica::{ME, OTHER, Replica};

    use super::*;

    fn nodes(up: &[NodeId]) -> BTreeMap<NodeId, Liveness> {
        up.iter().map(|node| (*node, Liveness::Up)).collect()
    }

    #[test]
    fn every_change_of_leader_nodes_and_owners_begins_the_wait_anew() {
        let mut replica = Replica::with_partitions(2);
        let mut cooldown = RebalanceCooldown::default();
        let mut now = Instant::now();
        let mut waits_anew = |what: &str, term: u64, state: &State, up: &[NodeId]| {
            assert!(!cooldown.look(term, state, &nodes(up), now), "{what}");
            now += COOLDOWN - Duration::from_millis(1);
            assert!(!cooldown.look(term, state, &nodes(up), now), "{what}");
            now += Duration::from_millis(1);
            assert!(cooldown.look(term, state, &nodes(up), now), "{what}");
        };
        waits_anew("the first look", 1, &replica.state, &[ME]);
        waits_anew("another leader", 2, &replica.state, &[ME]);
        waits_anew("a node comes", 2, &replica.state, &[ME, OTHER]);
        replica.assign(replica.partition(0), OTHER);
        waits_anew("a new owner", 2, &replica.state, &[ME, OTHER]);
        replica.node_started(ME);
        waits_anew("a node starts", 2, &replica.state, &[ME, OTHER]);
        waits_anew("a node goes", 2, &replica.state, &[ME]);
    }
}
