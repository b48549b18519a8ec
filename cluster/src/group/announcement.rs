//! Announces to the cluster that a node's process has started, and its current address.
//!
//! Other nodes connect to a node at the address in the state. If the address has changed, they cannot reach it. The
//! node then knows no leader and cannot report the change itself. However, it can connect to others. Each connected
//! node forwards the announcement to the leader once, and uses the new address from then on. So a leader can be elected
//! even if the node's vote is needed.

use std::collections::BTreeMap;
use std::sync::Arc;

use causeway_core::command::Command;
use causeway_core::ids::NodeId;
use causeway_core::node::NodeSpec;
use causeway_core::outcome::Outcome;
use causeway_core::state::State;
use tokio::sync::watch;

use super::ask::unexpected;
use super::rpc::{Answer, Request};
use super::{CATCH_UP_TIMEOUT, FORWARDING_TIMEOUT, Group};
use crate::error::Error;
use crate::transport::{PeerAddress, PeerStatus};

/// Addresses that nodes announced, until they are in the state.
#[derive(Debug, Clone)]
pub(super) struct AnnouncedAddresses(Arc<watch::Sender<BTreeMap<NodeId, AnnouncedAddress>>>);

/// An announced address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct AnnouncedAddress {
    address: String,
    /// Number of the node's starts in the state at that time. Obsolete after any later start, which updates the state.
    starts: u64,
}

impl Default for AnnouncedAddresses {
    fn default() -> Self {
        Self(Arc::new(watch::Sender::default()))
    }
}

impl AnnouncedAddresses {
    /// Records the address that a node announced.
    pub(super) fn note(&self, node: NodeId, address: Option<&String>, view: &State) {
        let (Some(address), Some(known)) = (address, view.nodes.get(&node)) else { return };
        let place = AnnouncedAddress { address: address.clone(), starts: known.starts };
        let current = known.address.as_ref() == Some(address);
        self.0.send_if_modified(|places| {
            places.retain(|node, place| view.nodes.get(node).is_some_and(|is| is.starts == place.starts));
            if current {
                // It is back at its address in the state, possibly before the other one was committed.
                return places.remove(&node).is_some();
            }
            if places.get(&node) == Some(&place) {
                return false;
            }
            tracing::info!(%node, address = place.address, "a node has a new address");
            places.insert(node, place);
            true
        });
    }

    /// Notifies about new announcements.
    pub(super) fn watch(&self) -> watch::Receiver<BTreeMap<NodeId, AnnouncedAddress>> {
        self.0.subscribe()
    }

    /// Replaces outdated addresses in `peers`.
    pub(super) fn correct(&self, view: &State, peers: &mut BTreeMap<NodeId, PeerAddress>) {
        for (node, place) in &*self.0.borrow() {
            let stands = view.nodes.get(node).is_some_and(|is| is.starts == place.starts);
            if let Some(peer) = peers.get_mut(node).filter(|_| stands) {
                peer.address.clone_from(&place.address);
            }
        }
    }
}

impl Group {
    /// Records the start of this process and the node's description in the state. If no leader is reachable, each
    /// connected node is asked to forward it. Fails with [`Error::NotLeader`] if these nodes know no leader either.
    pub async fn announce_start(&self, spec: NodeSpec) -> Result<Outcome, Error> {
        let (node, process) = (self.shared.me, self.shared.process);
        let alone = match self.propose(Command::StartNode { node, spec: spec.clone(), process }).await {
            Err(error @ Error::NotLeader { .. }) => error,
            answered => return answered,
        };
        let request = Request::AnnounceStart { spec, process };
        let limit = self.shared.handle.proposal_timeout().saturating_add(FORWARDING_TIMEOUT.saturating_mul(2));
        let connected = |(node, peer): (NodeId, PeerStatus)| {
            (peer.state.is_connected() && !self.hinders_conversion(&peer)).then_some(node)
        };
        for peer in self.peers().into_iter().filter_map(connected) {
            match self.ask(peer, &request, limit).await {
                Ok(Answer::Outcome { outcome, applied }) => {
                    self.wait_for(applied, CATCH_UP_TIMEOUT).await;
                    return Ok(outcome);
                }
                Ok(other) => return Err(unexpected(other)),
                Err(error) => tracing::debug!(%peer, %error, "a node did not forward the start of this node"),
            }
        }
        Err(alone)
    }
}
