//! Decodes snapshots, and has the frozen forms of the state in versions 5 and 6.

use std::sync::Arc;

use crate::codec;
use crate::frozen::identifiers::*;
use crate::frozen::v5::*;
use crate::frozen::v6::*;
use crate::frozen::{Frozen, Map, frozen};
use crate::state::State;

/// The first snapshot of each cluster up to version 8: an empty state, in the form of version 3.
const EMPTY_V3: [u8; 9] = [0; 9];

frozen! {
    struct StateV5 = state::State {
        cluster: Option<ClusterId>, nodes: Map<NodeId, Node>, instances: Map<Name, InstanceV5>,
        streams: Map<Name, Stream>, partitions: Map<PartitionId, PartitionV5>, tokens: Map<Name, [u8; 32]>,
        join_tokens: Map<[u8; 32], JoinToken>, highest_node: NodeId, cluster_version: u16, users: Map<Name, UserV5>,
        audit: Trail, sealing_key: Option<SealingKeyId>, links: Map<Name, LinkV5>, networks: Map<Name, Network>,
    } later { stream_names, catalog, readers, sites, extensions };
    struct StateV6 = state::State {
        cluster: Option<ClusterId>, nodes: Map<NodeId, Node>, instances: Map<Name, Instance>,
        streams: Map<Name, Stream>, partitions: Map<PartitionId, Partition>, tokens: Map<Name, [u8; 32]>,
        join_tokens: Map<[u8; 32], JoinToken>, highest_node: NodeId, cluster_version: u16, users: Map<Name, User>,
        audit: Trail, sealing_key: Option<SealingKeyId>, links: Map<Name, Link>, networks: Map<Name, Network>,
        catalog: Arc<Catalog>, readers: Map<ReaderId, Arc<Reader>>, sites: Map<Name, Site>,
    } later { stream_names, extensions };
}

impl State {
    /// Decodes a snapshot that was written with `version`.
    pub fn from_snapshot(version: u16, bytes: &[u8]) -> Result<Self, codec::Error> {
        match version {
            3 if bytes == EMPTY_V3 => Ok(Self::default()),
            ..5 => Err(codec::Error::Unreleased(version)),
            5 => codec::decode(bytes).map(StateV5::thaw),
            6 => codec::decode(bytes).map(StateV6::thaw),
            _ => codec::decode(bytes),
        }
    }
}
