//! Status reports of the nodes, and the leader's knowledge about all of them, for users and metrics.
//!
//! A node measures its own values on every request, and keeps the last report of each other node. Only failover rules
//! base a decision on them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::sync::atomic::AtomicU64;
use std::sync::{PoisonError, RwLock};

use causeway_api::node_figures::{NodeFigures, NodeLiveness};
use causeway_core::ids::NodeId;
use causeway_core::name::Name;
use serde::{Deserialize, Serialize};

/// The leader's knowledge about a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LeaderKnowledge {
    pub liveness: Option<NodeLiveness>,
    /// Missing log entries; none if the node is not a member.
    pub behind_entries: Option<u64>,
}

/// Status report of a node.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeReport {
    pub figures: NodeFigures,
    /// The leader's knowledge about every node. Empty on other nodes.
    pub known: BTreeMap<NodeId, LeaderKnowledge>,
    /// Nodes to which it has no connection.
    pub unreached: Vec<NodeId>,
    pub observations: Observations,
    /// Always true. Nodes of 0.3.0 trust [`Self::followers`] only with it.
    pub reports_followers: bool,
    /// `None` if the node is no name server.
    pub followers: Option<Followers>,
    /// `None` in its first seconds.
    pub cross_region: Option<CrossRegionRates>,
}

/// Bytes a second that a node exchanges with other regions, by region and purpose.
pub type CrossRegionRates = BTreeMap<Name, BTreeMap<String, u64>>;

/// Clients that are connected to a node's name server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Followers {
    /// The instance whose name servers the node replaces.
    pub instance: Name,
    /// True if the list is cut off.
    pub has_more: bool,
    /// One for each connection.
    pub clients: Vec<Follower>,
}

/// A client that has asked a node for a route.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Follower {
    pub ip: IpAddr,
    /// `JAVA`, `CPP` or `OTHER`.
    pub language: String,
    /// Groups whose retry topics it asked for. Producers, and consumers that broadcast or pull, ask for none.
    pub groups: BTreeSet<String>,
    /// True if it stays at the source, because no link syncs one of its groups.
    pub stays: bool,
    /// True if it has got no route lately. Brokers may not know it, or it has turned to another node.
    pub is_idle: bool,
}

/// Whether an instance answers a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Observation {
    Answers,
    /// No broker has answered for this many seconds.
    Silent(u64),
}

/// Observations of the instances of links with a failover rule.
pub type Observations = BTreeMap<Name, Observation>;

/// Creates the report of this node.
pub type Measure = Box<dyn Fn() -> NodeReport + Send + Sync>;

pub struct NodeBoard {
    me: NodeId,
    measure: Measure,
    /// Time of the last backup that this node has served, in seconds since 1970.
    pub backup_at: AtomicU64,
    observations: RwLock<Observations>,
    followers: RwLock<Option<Followers>>,
    reported: RwLock<BTreeMap<NodeId, NodeReport>>,
}

impl NodeBoard {
    /// Starts with this node only. `measure` is called for each report and must not block.
    #[must_use]
    pub fn new(me: NodeId, measure: Measure) -> Self {
        Self {
            me,
            measure,
            backup_at: AtomicU64::default(),
            observations: RwLock::default(),
            followers: RwLock::default(),
            reported: RwLock::default(),
        }
    }

    #[must_use]
    pub fn own(&self) -> NodeReport {
        let observations = self.observations.read().unwrap_or_else(PoisonError::into_inner).clone();
        let followers = self.followers.read().unwrap_or_else(PoisonError::into_inner).clone();
        NodeReport { observations, reports_followers: true, followers, ..(self.measure)() }
    }

    /// Sets the clients of this node's name server.
    pub fn set_followers(&self, followers: Followers) {
        *self.followers.write().unwrap_or_else(PoisonError::into_inner) = Some(followers);
    }

    /// Sets what this node has observed.
    pub fn observe(&self, observations: Observations) {
        *self.observations.write().unwrap_or_else(PoisonError::into_inner) = observations;
    }

    /// Sets the last report of another node; none if it has been silent for too long.
    pub fn set(&self, node: NodeId, report: Option<NodeReport>) {
        let mut reported = self.reported.write().unwrap_or_else(PoisonError::into_inner);
        match report {
            Some(report) => drop(reported.insert(node, report)),
            None => drop(reported.remove(&node)),
        }
    }

    /// Drops the reports of other nodes.
    pub fn forget_others(&self) {
        self.reported.write().unwrap_or_else(PoisonError::into_inner).clear();
    }

    #[must_use]
    pub fn all(&self) -> BTreeMap<NodeId, NodeReport> {
        let mut all = self.reported.read().unwrap_or_else(PoisonError::into_inner).clone();
        all.insert(self.me, self.own());
        all
    }
}

/// Returns the leader's knowledge about each node; empty without a leader. If two nodes report that they lead, the one
/// with the later term counts.
#[must_use]
pub fn known(reports: &BTreeMap<NodeId, NodeReport>) -> BTreeMap<NodeId, LeaderKnowledge> {
    let leaders = reports.values().filter(|report| report.figures.leads);
    leaders.max_by_key(|report| report.figures.term).map(|report| report.known.clone()).unwrap_or_default()
}

impl fmt::Debug for NodeBoard {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("NodeBoard").field("me", &self.me).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use causeway_api::node_figures::{LeaseState, RelayFigures};

    use super::*;

    fn report(leads: bool, term: u64, liveness: NodeLiveness) -> NodeReport {
        let known = LeaderKnowledge { liveness: Some(liveness), behind_entries: Some(0) };
        let known = if leads { BTreeMap::from([(NodeId(3), known)]) } else { BTreeMap::new() };
        NodeReport { figures: NodeFigures { leads, term, ..NodeFigures::default() }, known, ..NodeReport::default() }
    }

    #[test]
    fn every_node_shows_what_the_latest_leader_knows_and_forgets_who_is_silent() {
        let board = NodeBoard::new(NodeId(1), Box::new(|| report(false, 4, NodeLiveness::Up)));
        assert!(known(&board.all()).is_empty(), "nobody leads");
        board.set(NodeId(2), Some(report(true, 3, NodeLiveness::Up)));
        board.set(NodeId(4), Some(report(true, 4, NodeLiveness::Down)));
        let liveness = |node| known(&board.all()).get(&node).and_then(|known: &LeaderKnowledge| known.liveness);
        assert_eq!(liveness(NodeId(3)), Some(NodeLiveness::Down), "the leader of term 3 does not know yet");
        assert_eq!(liveness(NodeId(9)), None);
        board.set(NodeId(4), None);
        assert_eq!((liveness(NodeId(3)), board.all().len()), (Some(NodeLiveness::Up), 2));
    }

    #[test]
    fn what_another_release_says_is_understood_as_far_as_it_goes() {
        let reported = serde_json::json!({ "figures": { "term": 7, "lease": "held", "unheard_of": 1 }, "more": [] });
        let report: NodeReport = serde_json::from_value(reported).unwrap();
        assert_eq!((report.figures.term, report.figures.lease), (7, LeaseState::Held));
        assert_eq!(report.figures.relay, RelayFigures::default());
    }
}
