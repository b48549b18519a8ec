//! Lets clients read the tables of an instance in another region through a node there.

use std::fmt;
use std::sync::{Arc, OnceLock, Weak};

use causeway_core::name::Name;
use causeway_core::network::InstanceRoute;
use causeway_core::state::State;
use causeway_core::topic::QueueId;
use causeway_replication::dormant::Look;
use causeway_replication::ports::Read;
use causeway_replication::transform::passed::LoopTarget;
use causeway_rocketmq::{Nearby, Table, TableVersion};
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::ClientPool;

/// A table of an instance, as of a [`State::connection_version`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct FarTable {
    pub instance: Name,
    pub version: u64,
    pub table: Table,
}

/// The same for a queue.
#[derive(Debug, Clone)]
pub struct FarQueue {
    pub instance: Name,
    pub version: u64,
    pub topic: String,
    pub queue: QueueId,
}

/// Source queues of dormant partitions at an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DormantQueues {
    pub instance: Name,
    pub version: u64,
    pub queues: Vec<DormantQueue>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DormantQueue {
    pub topic: String,
    pub queue: QueueId,
    pub next: i64,
    pub target: LoopTarget,
}

/// Access to the nodes in the regions of instances.
pub trait NearbyNodes: Send + Sync {
    /// See [`Nearby::read`].
    fn read(&self, table: FarTable, known: Option<TableVersion>) -> BoxFuture<'_, Option<TableVersion>>;

    /// Reads messages with zeros in place of their bodies. None if there is no such node, or after any failure.
    fn read_digests(&self, place: FarQueue, offset: i64, maximum_messages: u32) -> BoxFuture<'_, Option<Read>>;

    /// Has one of them call [`ClientPool::look_directly`]. None if there is no such node, or after any failure.
    fn look<'a>(&'a self, asked: &'a DormantQueues) -> BoxFuture<'a, Option<Vec<Look>>>;
}

pub(super) struct InstanceNearby {
    instance: Name,
    /// None if it is reached through another network than its own, which other nodes are not asked for.
    version: Option<u64>,
    region: Name,
    view: watch::Receiver<Arc<State>>,
    nearby_nodes: Arc<OnceLock<Weak<dyn NearbyNodes>>>,
}

impl ClientPool {
    /// The caller keeps them alive: they hold the cluster, whose server holds this pool.
    pub fn read_through(&self, nearby_nodes: Weak<dyn NearbyNodes>) {
        self.nearby_nodes.get_or_init(|| nearby_nodes);
    }

    /// True if an instance is in another region than this node.
    #[must_use]
    pub fn is_far(&self, instance: &Name) -> bool {
        is_far(&self.view.borrow(), instance, &self.region)
    }

    pub(super) fn nearby_nodes(&self) -> Option<Arc<dyn NearbyNodes>> {
        self.nearby_nodes.get()?.upgrade()
    }

    pub(super) fn nearby(&self, way: InstanceRoute<'_>, version: u64) -> InstanceNearby {
        InstanceNearby {
            instance: way.instance.clone(),
            version: way.network.is_none().then_some(version),
            region: self.region.clone(),
            view: self.view.clone(),
            nearby_nodes: Arc::clone(&self.nearby_nodes),
        }
    }
}

fn is_far(view: &State, instance: &Name, region: &Name) -> bool {
    view.instances.get(instance).is_some_and(|instance| instance.spec.region != *region)
}

impl Nearby for InstanceNearby {
    fn is_far(&self) -> bool {
        is_far(&self.view.borrow(), &self.instance, &self.region)
    }

    fn read<'a>(&'a self, table: &'a Table, known: Option<TableVersion>) -> BoxFuture<'a, Option<TableVersion>> {
        Box::pin(async move {
            let table = FarTable { instance: self.instance.clone(), version: self.version?, table: table.clone() };
            self.nearby_nodes.get()?.upgrade()?.read(table, known).await
        })
    }
}

impl fmt::Debug for InstanceNearby {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("InstanceNearby").field("instance", &self.instance).finish_non_exhaustive()
    }
}
