//! Lets clients read the tables of an instance in another region through a node there.

use std::fmt;
use std::sync::{Arc, OnceLock, Weak};

use causeway_core::name::Name;
use causeway_core::network::InstanceRoute;
use causeway_core::state::State;
use causeway_core::topic::QueueId;
use causeway_replication::ports::Read;
use causeway_rocketmq::{Nearby, Table, TableVersion};
use futures::future::BoxFuture;
use tokio::sync::watch;

use super::ClientPool;

/// A table of an instance, as of a [`State::connection_version`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct WatchedTable {
    pub instance: Name,
    pub version: u64,
    pub table: Table,
}

/// The same for a queue.
#[derive(Debug, Clone)]
pub struct WatchedQueue {
    pub instance: Name,
    pub version: u64,
    pub topic: String,
    pub queue: QueueId,
}

/// Access to the nodes in the regions of instances.
pub trait Watchers: Send + Sync {
    /// See [`Nearby::read`].
    fn read(&self, table: WatchedTable, known: Option<TableVersion>) -> BoxFuture<'_, Option<TableVersion>>;

    /// Reads messages with zeros in place of their bodies. None if there is no such node, or after any failure.
    fn read_digests(&self, place: WatchedQueue, offset: i64, maximum_messages: u32) -> BoxFuture<'_, Option<Read>>;
}

pub(super) struct InstanceNearby {
    instance: Name,
    /// None if it is reached through another network than its own, which other nodes are not asked for.
    version: Option<u64>,
    region: Name,
    view: watch::Receiver<Arc<State>>,
    watchers: Arc<OnceLock<Weak<dyn Watchers>>>,
}

impl ClientPool {
    /// The caller keeps them alive: they hold the cluster, whose server holds this pool.
    pub fn watch_through(&self, watchers: Weak<dyn Watchers>) {
        self.watchers.get_or_init(|| watchers);
    }

    pub(crate) fn watchers(&self) -> Option<Arc<dyn Watchers>> {
        self.watchers.get()?.upgrade()
    }

    pub(super) fn nearby(&self, way: InstanceRoute<'_>, version: u64) -> InstanceNearby {
        InstanceNearby {
            instance: way.instance.clone(),
            version: way.network.is_none().then_some(version),
            region: self.region.clone(),
            view: self.view.clone(),
            watchers: Arc::clone(&self.watchers),
        }
    }
}

impl Nearby for InstanceNearby {
    fn is_far(&self) -> bool {
        self.view.borrow().instances.get(&self.instance).is_some_and(|instance| instance.spec.region != self.region)
    }

    fn read<'a>(&'a self, table: &'a Table, known: Option<TableVersion>) -> BoxFuture<'a, Option<TableVersion>> {
        Box::pin(async move {
            let table = WatchedTable { instance: self.instance.clone(), version: self.version?, table: table.clone() };
            self.watchers.get()?.upgrade()?.read(table, known).await
        })
    }
}

impl fmt::Debug for InstanceNearby {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("InstanceNearby").field("instance", &self.instance).finish_non_exhaustive()
    }
}
