//! Stored form of the state, by version of the command set.
//!
//! The forms of older versions are in [`crate::compat`]. Those of versions 4 and 5 are also still written.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::State;
#[cfg(feature = "next-commands")]
use super::next;
use super::stream_names::StreamNames;
use crate::audit::Trail;
use crate::codec;
use crate::command::CURRENT_VERSION;
#[cfg(feature = "next-commands")]
use crate::command::RELEASED_VERSION;
use crate::compat::{StateV2, StateV4, StateV5, StreamV4};
use crate::instance::Instance;
use crate::link::Link;
use crate::name::Name;
use crate::partition::Partition;
use crate::user::User;

/// Oldest version whose form is still written.
const OLDEST_WRITTEN: u16 = 3;

impl State {
    /// Version of the form that [`State::to_snapshot`] writes. It follows the cluster's version, so that nodes of older
    /// builds can read snapshots during an upgrade, also if they are downgraded in the middle of it.
    #[must_use]
    pub fn stored_version(&self) -> u16 {
        self.cluster_version.clamp(OLDEST_WRITTEN, CURRENT_VERSION)
    }

    /// Encodes the state in the form of [`State::stored_version`].
    pub fn to_snapshot(&self) -> Result<Vec<u8>, codec::Error> {
        match self.stored_version() {
            ..=4 => codec::encode(&StateV4::try_from(self.clone())?),
            5 => codec::encode(&StateV5::try_from(self.clone())?),
            #[cfg(feature = "next-commands")]
            6..=RELEASED_VERSION => next::encode(self),
            _ => codec::encode(self),
        }
    }

    /// Decodes a snapshot that was written with `version`.
    pub fn from_snapshot(version: u16, bytes: &[u8]) -> Result<Self, codec::Error> {
        match version {
            0..=2 => codec::decode::<StateV2>(bytes).map(|old| old.upgraded(version).into()),
            3..=4 => codec::decode::<StateV4>(bytes).map(Self::from),
            5 => codec::decode::<StateV5>(bytes).map(Self::from),
            #[cfg(feature = "next-commands")]
            6..=RELEASED_VERSION => next::decode(bytes),
            _ => codec::decode(bytes),
        }
    }
}

/// Fails if the state uses what only later versions support.
impl TryFrom<State> for StateV4 {
    type Error = codec::Error;

    fn try_from(state: State) -> Result<Self, codec::Error> {
        let streams = state.streams.into_iter().map(|(name, stream)| Ok((name, StreamV4::try_from(stream)?)));
        let direct = |(name, instance): (Name, Instance)| Ok((name, instance.to_v1().ok_or(codec::Error::Newer)?));
        Ok(Self {
            cluster: state.cluster,
            nodes: state.nodes,
            instances: state.instances.into_iter().map(direct).collect::<Result<_, codec::Error>>()?,
            streams: streams.collect::<Result<_, codec::Error>>()?,
            partitions: state.partitions.into_iter().map(|(id, partition)| (id, partition.into())).collect(),
            tokens: state.tokens,
            join_tokens: state.join_tokens,
            highest_node: state.highest_node,
            cluster_version: state.cluster_version,
        })
    }
}

impl From<StateV4> for State {
    fn from(stored: StateV4) -> Self {
        Self {
            cluster: stored.cluster,
            nodes: stored.nodes,
            instances: stored.instances.into_iter().map(|(name, instance)| (name, instance.into())).collect(),
            streams: stored.streams.into_iter().map(|(name, stream)| (name, stream.into())).collect(),
            partitions: stored.partitions.into_iter().map(|(id, partition)| (id, partition.into())).collect(),
            tokens: stored.tokens,
            join_tokens: stored.join_tokens,
            highest_node: stored.highest_node,
            cluster_version: stored.cluster_version,
            users: BTreeMap::new(),
            audit: Trail::default(),
            sealing_key: None,
            links: BTreeMap::new(),
            networks: BTreeMap::new(),
            stream_names: StreamNames::default(),
            catalog: Arc::default(),
            readers: BTreeMap::new(),
            sites: BTreeMap::new(),
            #[cfg(feature = "next-commands")]
            marks: 0,
        }
    }
}

/// Fails if the state uses what only later versions support.
impl TryFrom<State> for StateV5 {
    type Error = codec::Error;

    fn try_from(state: State) -> Result<Self, codec::Error> {
        if !state.sites.is_empty() {
            return Err(codec::Error::Newer);
        }
        Ok(Self {
            cluster: state.cluster,
            nodes: state.nodes,
            instances: converted(state.instances, Instance::into_v5)?,
            streams: state.streams,
            partitions: converted(state.partitions, Partition::into_v5)?,
            tokens: state.tokens,
            join_tokens: state.join_tokens,
            highest_node: state.highest_node,
            cluster_version: state.cluster_version,
            users: converted(state.users, User::into_v5)?,
            audit: state.audit,
            sealing_key: state.sealing_key,
            links: converted(state.links, Link::into_v5)?,
            networks: state.networks,
        })
    }
}

/// Converts all values to an older form. Fails if it cannot express one.
fn converted<K: Ord, V, Old>(
    values: BTreeMap<K, V>,
    convert: impl Fn(V) -> Option<Old>,
) -> Result<BTreeMap<K, Old>, codec::Error> {
    let each = |(key, value): (K, V)| Ok((key, convert(value).ok_or(codec::Error::Newer)?));
    values.into_iter().map(each).collect()
}

impl From<StateV5> for State {
    fn from(stored: StateV5) -> Self {
        Self {
            cluster: stored.cluster,
            nodes: stored.nodes,
            instances: stored.instances.into_iter().map(|(name, instance)| (name, instance.into())).collect(),
            streams: stored.streams,
            partitions: stored.partitions.into_iter().map(|(id, partition)| (id, partition.into())).collect(),
            tokens: stored.tokens,
            join_tokens: stored.join_tokens,
            highest_node: stored.highest_node,
            cluster_version: stored.cluster_version,
            users: stored.users.into_iter().map(|(name, user)| (name, user.into())).collect(),
            audit: stored.audit,
            sealing_key: stored.sealing_key,
            links: stored.links.into_iter().map(|(name, link)| (name, link.into())).collect(),
            networks: stored.networks,
            stream_names: StreamNames::default(),
            catalog: Arc::default(),
            readers: BTreeMap::new(),
            sites: BTreeMap::new(),
            #[cfg(feature = "next-commands")]
            marks: 0,
        }
    }
}
