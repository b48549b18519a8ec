//! Relay: a node in the source's region reads, the owner near the target writes, and only Causeway's own stream crosses
//! the distance between them.
//!
//! ```text
//!   source region                                            target region
//!   broker <--pulls-- serve, follow ==batches, credit==> RelaySource <--reads-- the partition's loop
//!                       filter, compress                    '--direct pulls, if no relay works--> broker
//! ```
//!
//! A stock broker returns few messages per pull, so pulls have to be near it. A relay forwards the records in batches,
//! without the messages that the stream's filter drops, and compressed if that saves enough. It makes no other
//! decisions and keeps no state: a read with any irregularity is forwarded unchanged, and the owner checks it again,
//! through the relay or directly. After an interruption, reading continues at the owner's next offset.
//!
//! Modules: [`Relays`] (how an owner reaches relaying nodes), `source` (a source read through them), `following` (one
//! of its streams), `selection` (chooses a relay or direct reads); `serve` and `follow` (the relaying side); `wire`
//! (messages between both sides), `compression`; [`choice`] (ranks nodes as relays), [`members`] (the cluster's nodes
//! as relays); `tables` (offsets, topics and groups of brokers, as differences), `looks` (queues of dormant
//! partitions).

pub mod choice;
pub(crate) mod compression;
mod follow;
mod following;
mod looks;
pub mod members;
#[cfg(test)]
pub(crate) mod pipeline_tests;
pub(crate) mod prefilter;
pub(crate) mod selection;
mod serve;
pub mod settings;
pub(crate) mod source;
pub(crate) mod sources;
pub(crate) mod stats;
mod tables;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
mod wire;

use std::fmt;
use std::sync::Arc;

use causeway_cluster::transport::Error;
use causeway_cluster::transport::streams::{Opening, Stream};
use causeway_core::ids::{InstanceIdentity, NodeId};
use causeway_core::name::Name;
use causeway_core::partition::PartitionId;
use causeway_core::rules::Rules;
use causeway_replication::gauge::PartitionGauge;
use causeway_replication::transform::passed::LoopTarget;
use causeway_replication::{ReadAheadBudget, Share};

pub use crate::relay::compression::Compression;
pub use crate::relay::settings::RelaySettings;
pub use crate::relay::sources::server;
pub use crate::relay::stats::Figures;
pub use crate::relay::wire::RelayedQueue;

/// A target that no message has passed.
pub(crate) const NOWHERE: InstanceIdentity = InstanceIdentity(0);

/// Access of an owner to the nodes that relay for it.
pub trait Relays: Send + Sync + 'static {
    /// Nodes that can relay a partition's source to this node now, best first. Empty if the source should be read
    /// directly. Must not block.
    fn relays_for(&self, source: &RelayedQueue, partition: &PartitionId) -> Vec<NodeId>;

    /// Opens a byte stream served by the node.
    ///
    /// # Errors
    /// Those of [`causeway_cluster::transport::Transport::open_stream`].
    fn open(&self, node: NodeId, opening: Opening) -> Result<Stream, Error>;
}

/// Shared by all relayed sources of the node.
#[derive(Clone)]
pub struct Relaying {
    pub relays: Arc<dyn Relays>,
    /// Limits the windows of all streams of the node: the bytes that are in flight to it or buffered here. A new stream
    /// always gets a small one, and grows only while there is room.
    pub windows: Arc<ReadAheadBudget>,
    pub settings: RelaySettings,
    pub figures: Arc<Figures>,
}

#[derive(Clone)]
pub struct RelayedSource {
    pub relaying: Relaying,
    pub place: RelayedQueue,
    pub partition: PartitionId,
    /// Shows whether the partition is read directly or through a relay.
    pub gauge: Arc<PartitionGauge>,
    pub region: Name,
    /// Topic name as rules see it: without the namespace of its instance.
    pub topic: String,
    /// Applied by the relay: the filters of the stream, without its transform.
    pub rules: Rules,
    /// Messages that this lane copies; none if the whole queue is copied.
    pub(crate) share: Option<Share>,
    /// Messages that have passed this topic are loops.
    pub target: LoopTarget,
    /// Maximum number of messages per pull.
    pub pull_messages: u32,
}

impl fmt::Debug for RelayedSource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("RelayedSource").field("place", &self.place).finish_non_exhaustive()
    }
}
