use std::fmt;
use std::hash::Hash;

use bytes::Bytes;
use causeway_cluster::Group;
use causeway_cluster::transport::Error;
use causeway_cluster::transport::streams::{Opening, Stream};
use causeway_core::codec;
use causeway_core::ids::NodeId;
use causeway_core::name::Name;
use causeway_core::partition::PartitionId;
use causeway_core::stream::SlaveReads;
use causeway_replication::dormant::Look;
use causeway_replication::ports::Read;
use causeway_rocketmq::TableVersion;
use futures::future::BoxFuture;

use crate::connections::nearby::{DormantQueues, FarQueue, FarTable, NearbyNodes};
use crate::relay::choice::Candidate;
use crate::relay::wire::{Answer, Ask, Wanted};
use crate::relay::{RelayedQueue, Relays, choice, looks, tables};

/// Relays among the nodes of the cluster, chosen by their committed state and the connections of this node.
pub struct Members {
    group: Group,
}

impl Members {
    #[must_use]
    pub fn new(group: Group) -> Self {
        Self { group }
    }

    /// Nodes in the region of an instance, best first for this key. Empty if this node is there itself.
    fn beside(&self, instance: &Name, key: &impl Hash) -> Vec<NodeId> {
        let (view, me) = (self.group.view(), self.group.me());
        let source_region = view.instances.get(instance).map(|instance| &instance.spec.region);
        let Some((mine, source_region)) = view.nodes.get(&me).zip(source_region) else { return Vec::new() };
        if mine.region == *source_region {
            return Vec::new();
        }
        let peers = self.group.peers();
        let is_connected = |node: &NodeId| peers.get(node).is_some_and(|peer| peer.state.is_connected());
        let candidates = view.nodes.iter().map(|(node, is)| Candidate {
            node: *node,
            region: is.region.clone(),
            draining: !is.accepts_partitions(),
            is_connected: is_connected(node),
        });
        choice::relays(me, &mine.region, source_region, candidates, key)
    }

    /// Sends a request with a single reply.
    async fn ask(&self, node: NodeId, body: Bytes) -> Option<Bytes> {
        self.open(node, Opening { body, stripe_key: 0, window: 1 }).ok()?.receive().await.ok()
    }
}

impl NearbyNodes for Members {
    fn read(&self, far: FarTable, known: Option<TableVersion>) -> BoxFuture<'_, Option<TableVersion>> {
        Box::pin(async move {
            // All nodes choose the same one for a server, so that they share its readings.
            let node = *self.beside(&far.instance, &far.table.address).first()?;
            tables::apply(self.ask(node, tables::opening(far, known.as_ref())?).await?, known).await
        })
    }

    fn read_digests(&self, place: FarQueue, offset: i64, maximum_messages: u32) -> BoxFuture<'_, Option<Read>> {
        let FarQueue { instance, version, topic, queue } = place;
        let place = RelayedQueue { instance, version, topic, queue, slave_reads: SlaveReads::MasterGone };
        Box::pin(async move {
            let node = *self.beside(&place.instance, &place.topic).first()?;
            let ask = Ask { place, leave_slave: false, wanted: Wanted::Digests { offset, maximum_messages } };
            let Answer::Batch(batch) = Answer::parse(self.ask(node, codec::encode(&ask).ok()?.into()).await?).ok()?
            else {
                return None;
            };
            batch.into_read(0)
        })
    }

    fn look<'a>(&'a self, asked: &'a DormantQueues) -> BoxFuture<'a, Option<Vec<Look>>> {
        Box::pin(async move {
            let node = *self.beside(&asked.instance, &asked.instance).first()?;
            looks::replied(&self.ask(node, looks::opening(asked)?).await?, asked)
        })
    }
}

impl Relays for Members {
    fn relays_for(&self, source: &RelayedQueue, partition: &PartitionId) -> Vec<NodeId> {
        self.beside(&source.instance, partition)
    }

    fn open(&self, node: NodeId, opening: Opening) -> Result<Stream, Error> {
        self.group.open_stream(node, opening)
    }
}

impl fmt::Debug for Members {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Members").field("me", &self.group.me()).finish()
    }
}

#[cfg(test)]
#[path = "members_tests.rs"]
mod tests;
