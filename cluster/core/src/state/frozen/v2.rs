//! State in the form of versions 1 and 2.

use serde::Deserialize;

use super::StateV4;
use crate::compat::frozen::Map;
use crate::compat::identifiers::*;
use crate::compat::v4::{InstanceV1, PartitionV4, StreamV4};
use crate::compat::v6::*;

#[derive(Deserialize)]
pub(crate) struct StateV2 {
    cluster: Option<ClusterId>,
    nodes: Map<NodeId, NodeV2>,
    instances: Map<Name, InstanceV1>,
    streams: Map<Name, StreamV4>,
    partitions: Map<PartitionId, PartitionV2>,
    tokens: Map<Name, [u8; 32]>,
}

#[derive(Deserialize)]
struct NodeV2 {
    name: Name,
    region: Name,
    starts: u64,
    started_at: Timestamp,
}

#[derive(Deserialize)]
struct PartitionV2 {
    generation: Generation,
    target: QueueId,
    start: StartPosition,
    source_incarnation: Incarnation,
    target_incarnation: Incarnation,
    epoch: Epoch,
    owner: Option<NodeId>,
    checkpoint: Option<Checkpoint>,
    fault: Option<RaisedFault>,
    resolved: Vec<ResolvedFault>,
    rewinds: u64,
}

impl StateV2 {
    /// Converts to the next form. `version` is the one that the snapshot was written with.
    pub(super) fn upgraded(self, version: u16) -> StateV4 {
        StateV4 {
            cluster: self.cluster,
            highest_node: self.nodes.iter().map(|(id, _)| *id).max().unwrap_or_default(),
            nodes: self.nodes.into_iter().map(|(id, node)| (id, node.upgraded())).collect(),
            instances: self.instances,
            streams: self.streams,
            partitions: self.partitions.into_iter().map(|(id, partition)| (id, partition.upgraded())).collect(),
            tokens: self.tokens,
            join_tokens: Map::new(),
            cluster_version: version,
        }
    }
}

impl NodeV2 {
    fn upgraded(self) -> Node {
        Node {
            name: self.name,
            region: self.region,
            address: None,
            role: MemberRole::Voter,
            draining: false,
            leaving: false,
            supports: 2,
            process: ProcessId::default(),
            starts: self.starts,
            started_at: self.started_at,
            admitted_by: None,
        }
    }
}

impl PartitionV2 {
    fn upgraded(self) -> PartitionV4 {
        PartitionV4 {
            generation: self.generation,
            target: self.target,
            start: self.start,
            source_incarnation: self.source_incarnation,
            target_incarnation: self.target_incarnation,
            epoch: self.epoch,
            predecessor: self.owner.map_or(Predecessor::Nobody, Predecessor::Ended),
            owner: self.owner,
            moving_to: None,
            checkpoint: self.checkpoint,
            fault: self.fault,
            resolved: self.resolved,
            rewinds: self.rewinds,
        }
    }
}
