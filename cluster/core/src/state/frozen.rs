//! Frozen forms of the state in versions 1 to 6. Their parts are in [`crate::compat`].

pub(crate) mod v2;

use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::State;
use crate::codec;
use crate::compat::frozen::{Frozen, Map, frozen};
use crate::compat::identifiers::*;
use crate::compat::v4::*;
use crate::compat::v5::*;
use crate::compat::v6::*;

frozen! {
    struct StateV4 = state::State {
        cluster: Option<ClusterId>, nodes: Map<NodeId, Node>, instances: Map<Name, InstanceV1>,
        streams: Map<Name, StreamV4>, partitions: Map<PartitionId, PartitionV4>, tokens: Map<Name, [u8; 32]>,
        join_tokens: Map<[u8; 32], JoinToken>, highest_node: NodeId, cluster_version: u16,
    } later { stream_names, users, audit, sealing_key, links, networks, catalog, readers, sites, extensions };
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

/// Encodes a state in the frozen form of `version`, which is at least 3.
pub(super) fn encode_state(version: u16, state: &State) -> Result<Vec<u8>, codec::Error> {
    fn encode<F: Frozen<State> + Serialize>(state: &State) -> Result<Vec<u8>, codec::Error> {
        codec::encode(&F::freeze(state).ok_or(codec::Error::Newer)?)
    }
    match version {
        ..=4 => encode::<StateV4>(state),
        5 => encode::<StateV5>(state),
        _ => encode::<StateV6>(state),
    }
}

/// Decodes a state from the frozen form of `version`.
pub(super) fn decode_state(version: u16, bytes: &[u8]) -> Result<State, codec::Error> {
    fn decode<F: Frozen<State> + DeserializeOwned>(bytes: &[u8]) -> Result<State, codec::Error> {
        codec::decode(bytes).map(F::thaw)
    }
    match version {
        ..=2 => codec::decode::<v2::StateV2>(bytes).map(|old| old.upgraded(version).thaw()),
        3..=4 => decode::<StateV4>(bytes),
        5 => decode::<StateV5>(bytes),
        _ => decode::<StateV6>(bytes),
    }
}
