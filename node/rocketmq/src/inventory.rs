//! The topics of an instance with their queues, as its brokers have them. Does no I/O.

use std::collections::HashMap;
use std::sync::Arc;

use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::hosted::SeenRoutes;
use crate::management::Managed;
use crate::route::{BrokerInfo, Permission, Route};

/// The latest inventory of an instance.
#[derive(Debug, Default)]
pub struct SharedInventory {
    pub(crate) latest: Mutex<Latest>,
    /// In its place at a hosted instance.
    pub(crate) named: SeenRoutes,
    pub(crate) managed: Managed,
}

#[derive(Debug, Default)]
pub(crate) enum Latest {
    #[default]
    None,
    Read(Inventory),
    Failed {
        retry_at: Instant,
    },
}

#[derive(Debug)]
pub(crate) struct Inventory {
    pub(crate) at: Instant,
    pub(crate) brokers: Vec<BrokerInfo>,
    /// Of the answers that it is made of.
    pub(crate) hash: u64,
    /// One topic of each broker.
    pub(crate) samples: Vec<String>,
    /// Topics that the name servers list, each with its brokers in the order of their names.
    pub(crate) topics: HashMap<String, Vec<Queues>>,
}

#[derive(Debug)]
pub(crate) struct Queues {
    pub(crate) broker: Arc<BrokerInfo>,
    pub(crate) read: u32,
    pub(crate) write: u32,
    pub(crate) permission: Permission,
}

impl Inventory {
    pub(crate) fn confirms(&self, route: &Route) -> bool {
        let real = self.topics.get(&*route.topic).into_iter().flatten();
        let real = real.map(|Queues { broker, read, write, permission }| (&**broker, *read, *write, *permission));
        real.eq(route
            .brokers
            .iter()
            .map(|entry| (&entry.broker, entry.read_queues, entry.write_queues, entry.permission)))
    }
}
