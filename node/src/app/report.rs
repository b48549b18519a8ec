//! Reports the status of this node to users, metrics and other nodes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use causeway_api::node_figures::{LeaseState, NodeFigures};
use causeway_cluster::transport::Tls;
use causeway_cluster::{Group, REMOVED_MESSAGE, RaftStatus};
use causeway_core::clock::timestamp;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::NodeId;
use causeway_core::name::Name;
use causeway_replication::lease::Lease;
use causeway_runtime::connections::ClientPool;
use causeway_runtime::relay;
use causeway_runtime::status::node::{LeaderKnowledge, NodeReport};
use causeway_runtime::tasks::Tasks;
use causeway_runtime::telemetry::changes::Changes;
use causeway_runtime::telemetry::cross_region::{Crossed, Meter, crossed};
use tokio::time::MissedTickBehavior;

/// Interval between checks for changes.
const INTERVAL: Duration = Duration::from_secs(1);

/// Sources of the report.
#[derive(Clone)]
pub(super) struct Reporter {
    pub(super) group: Group,
    pub(super) lease: Lease,
    pub(super) relay: Arc<relay::Figures>,
    /// None without TLS.
    pub(super) tls: Option<Arc<Tls>>,
    pub(super) changes: Arc<Changes>,
    pub(super) tasks: Tasks,
    pub(super) region: Name,
    pub(super) instances: Arc<ClientPool>,
    pub(super) meter: Arc<Meter>,
}

impl Reporter {
    /// Reads all current values.
    pub(super) fn report(&self) -> NodeReport {
        let (status, counted) = (self.group.status(), self.changes.counted());
        let expiry = self.tls.as_ref().map(|tls| tls.expiry());
        let (lease, remaining) = permission(&self.lease);
        let figures = NodeFigures {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            leads: status.leader == Some(self.group.me()),
            term: status.term,
            applied_index: status.applied,
            apply_lag_entries: status.committed.saturating_sub(status.applied),
            lease,
            lease_seconds: remaining.map(|remaining| remaining.as_secs_f64()),
            lease_losses: self.lease.losses(),
            takeovers: counted.takeovers,
            moves_in: counted.moves_in,
            relay: self.relay.sample(),
            certificate_expires_at: expiry.map(|expiry| timestamp(expiry.certificate)),
            authorities_expire_at: expiry.map(|expiry| timestamp(expiry.authorities)),
            tasks: self.tasks.figures(),
        };
        let unreached =
            self.connected().into_iter().filter(|(_, is_connected)| !is_connected).map(|(node, _)| node).collect();
        NodeReport {
            figures,
            unreached,
            known: self.known(&status),
            cross_region: self.meter.rates(),
            ..NodeReport::default()
        }
    }

    pub(super) fn crossed(&self) -> Vec<Crossed> {
        crossed(&self.group.view(), &self.region, &self.instances.budgets.requests(), self.group.traffic())
    }

    /// Liveness and lag of all nodes. Only a leader knows them; empty on other nodes.
    fn known(&self, status: &RaftStatus) -> BTreeMap<NodeId, LeaderKnowledge> {
        let Some(nodes) = self.group.liveness() else { return BTreeMap::new() };
        let mut known: BTreeMap<NodeId, LeaderKnowledge> = nodes
            .into_iter()
            .map(|(node, liveness)| (node, LeaderKnowledge { liveness: Some(liveness), behind_entries: None }))
            .collect();
        for member in &status.members {
            if let Some(progress) = member.progress {
                let behind = status.last_index.saturating_sub(progress.matched);
                known.entry(member.node).or_default().behind_entries = Some(behind);
            }
        }
        known
    }

    /// Connection state of each other node.
    pub(super) fn connected(&self) -> BTreeMap<NodeId, bool> {
        let peers = self.group.peers().into_iter();
        peers.map(|(node, peer)| (node, peer.state.is_connected())).collect()
    }

    /// Counts changes and logs once if this node was removed. Runs until dropped.
    pub(super) async fn watch(self) {
        let mut reported = false;
        let mut ticks = tokio::time::interval(INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let members = self.group.status().members.iter().map(|member| (member.node, member.is_voter())).collect();
            let dropped = self.group.peers().into_iter().map(|(node, peer)| (node, peer.buffered.dropped));
            self.changes.look(self.group.view(), members, dropped);
            self.meter.sample(self.crossed());
            if self.lease.is_superseded() {
                self.group.note_superseded();
            }
            if let Some(why) = self.group.removed().filter(|_| !reported) {
                reported = true;
                tell(&why);
            }
        }
    }
}

/// Logs that this node was removed, which is final.
fn tell(why: &str) {
    tracing::error!(code = %ErrorCode::NoSuchNode, why, "{REMOVED_MESSAGE}");
}

/// State of the node's lease, and the remaining time if it expires.
fn permission(lease: &Lease) -> (LeaseState, Option<Duration>) {
    if lease.is_unlimited() {
        return (LeaseState::Unlimited, None);
    }
    match lease.remaining() {
        Duration::ZERO => (LeaseState::None, None),
        remaining => (LeaseState::Held, Some(remaining)),
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::clock::{BootClock, BootInstant};
    use causeway_replication::lease::LeaseKeeper;
    use causeway_test_support::captured::Lines;

    use super::*;

    #[test]
    fn a_node_that_was_removed_says_so_with_its_code_and_what_to_do() {
        let lines = Lines::default();
        let _listening = lines.listen();
        tell("node 2 was removed from the cluster");
        let reported = lines.about("node 2 was removed from the cluster");
        assert!(reported[0].contains("ERROR") && reported[0].contains("code=CWY-0115"), "{reported:?}");
        assert!(reported[0].contains("causeway cluster rejoin --peer HOST:PORT"), "{reported:?}");
    }

    #[test]
    fn a_lease_is_reported_with_what_is_left_of_it() {
        let clock = BootClock::driven_by(|| BootInstant::from_nanos(1_000));
        let mut keeper = LeaseKeeper::new(clock, Duration::ZERO);
        let lease = keeper.lease();
        assert_eq!(permission(&lease), (LeaseState::None, None));
        keeper.renew(BootInstant::from_nanos(3_000));
        let left = Some(Duration::from_nanos(2_000));
        assert_eq!(permission(&lease), (LeaseState::Held, left));
        keeper.revoke();
        assert_eq!(permission(&lease), (LeaseState::None, None));
        assert_eq!(permission(&Lease::unlimited()), (LeaseState::Unlimited, None));
    }
}
