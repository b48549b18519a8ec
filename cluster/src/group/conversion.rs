//! Converts a cluster of an older format, with one log entry. ADR 52 has the reasons.
//!
//! Until that entry is committed, a node takes part in Raft, but proposes nothing else and writes no snapshot.

use std::time::Duration;

use causeway_core::command::{CURRENT_VERSION, OLDEST_VERSION};
use tokio::time::sleep;

use super::Group;
use crate::error::Error;
use crate::transport::{LinkState, PeerStatus};

const RETRY_INTERVAL: Duration = Duration::from_millis(100);

impl Group {
    /// Waits until this node has a state that needs no conversion. That needs a majority: the caller limits the time.
    ///
    /// Fails with [`Error::OlderNodeRuns`], and if the replica stops.
    pub async fn convert(&self) -> Result<(), Error> {
        // A node that has just joined has no state yet.
        if self.watch().wait_for(|view| view.cluster_version > 0).await.is_err() {
            return Err(self.ended().await);
        }
        let from = self.view().cluster_version;
        if from >= OLDEST_VERSION {
            return Ok(());
        }
        tracing::info!(from, "the data has an older format; its conversion needs a majority of the voters");
        while self.view().needs_conversion() {
            match self.try_conversion().await {
                Err(error) if !error.is_temporary() => return Err(error),
                _ => sleep(RETRY_INTERVAL).await,
            }
        }
        tracing::info!(from, to = self.view().cluster_version, "the data is converted");
        Ok(())
    }

    async fn try_conversion(&self) -> Result<(), Error> {
        // The others may have converted the cluster, or finished its upgrade with the previous release.
        self.read_barrier().await?;
        let (view, peers) = (self.view(), self.peers());
        if let Some(older) = peers.values().find(|peer| self.hinders_conversion(peer)) {
            return Err(Error::OlderNodeRuns { node: older.at.name.clone(), format: view.cluster_version });
        }
        let others = view.nodes.iter().filter(|(id, node)| **id != self.me() && node.address.is_some());
        let mut links = others.map(|(id, _)| peers.get(id).map(|peer| &peer.state));
        let has_tried_all =
            self.shared.wire.get().is_none() || links.all(|link| !matches!(link, None | Some(LinkState::Connecting)));
        if view.needs_conversion() && has_tried_all && self.status().ready {
            self.shared.handle.convert().await?;
        }
        Ok(())
    }

    /// True if the cluster needs a conversion, and this peer runs an older release.
    pub(super) fn hinders_conversion(&self, other: &PeerStatus) -> bool {
        matches!(&other.state, LinkState::Connected { peer, .. } if peer.identity.command_version < CURRENT_VERSION)
            && self.view().needs_conversion()
    }
}
