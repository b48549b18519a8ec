//! Stored form of the latest released version, for upgrade-test builds that support one version more.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::State;
use crate::audit::Trail;
use crate::bus::{Catalog, Reader, ReaderId};
use crate::codec;
use crate::ids::{ClusterId, NodeId, SealingKeyId};
use crate::instance::Instance;
use crate::link::Link;
use crate::name::Name;
use crate::network::Network;
use crate::node::{JoinToken, Node};
use crate::partition::{Partition, PartitionId};
use crate::site::Site;
use crate::stream::Stream;
use crate::user::User;

/// All fields in order. bincode encodes tuples and structs alike.
type Released = (
    Option<ClusterId>,
    BTreeMap<NodeId, Node>,
    BTreeMap<Name, Instance>,
    BTreeMap<Name, Stream>,
    BTreeMap<PartitionId, Partition>,
    BTreeMap<Name, [u8; 32]>,
    BTreeMap<[u8; 32], JoinToken>,
    NodeId,
    u16,
    BTreeMap<Name, User>,
    Trail,
    Option<SealingKeyId>,
    BTreeMap<Name, Link>,
    BTreeMap<Name, Network>,
    Arc<Catalog>,
    BTreeMap<ReaderId, Arc<Reader>>,
    BTreeMap<Name, Site>,
);

pub(super) fn encode(state: &State) -> Result<Vec<u8>, codec::Error> {
    let State {
        cluster,
        nodes,
        instances,
        streams,
        partitions,
        tokens,
        join_tokens,
        highest_node,
        cluster_version,
        users,
        audit,
        sealing_key,
        links,
        networks,
        catalog,
        readers,
        sites,
        ..
    } = state;
    codec::encode(&(
        cluster,
        nodes,
        instances,
        streams,
        partitions,
        tokens,
        join_tokens,
        highest_node,
        cluster_version,
        users,
        audit,
        sealing_key,
        links,
        networks,
        catalog,
        readers,
        sites,
    ))
}

pub(super) fn decode(bytes: &[u8]) -> Result<State, codec::Error> {
    let (
        cluster,
        nodes,
        instances,
        streams,
        partitions,
        tokens,
        join_tokens,
        highest_node,
        cluster_version,
        users,
        audit,
        sealing_key,
        links,
        networks,
        catalog,
        readers,
        sites,
    ) = codec::decode::<Released>(bytes)?;
    Ok(State {
        cluster,
        nodes,
        instances,
        streams,
        partitions,
        tokens,
        join_tokens,
        highest_node,
        cluster_version,
        users,
        audit,
        sealing_key,
        links,
        networks,
        catalog,
        readers,
        sites,
        marks: 0,
    })
}
