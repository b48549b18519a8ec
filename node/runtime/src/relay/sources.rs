//! Opens the registered instances as sources for relaying.

use std::sync::Arc;

use bytes::Bytes;
use causeway_cluster::StreamServer;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::dormant::Look;
use causeway_replication::rocketmq::SourceQueue;
use causeway_replication::traces::Tracer;
use causeway_rocketmq::{Client, Queue};
use tokio::sync::watch;

use crate::connections::nearby::{DormantQueues, FarTable};
use crate::connections::{ClientPool, Purpose};
use crate::relay::serve::{Origins, Server};
use crate::relay::settings::RelaySettings;
use crate::relay::stats::Figures;
use crate::relay::wire::{Refusal, RelayedQueue};

/// Sources by the committed state.
struct Registered {
    instances: Arc<ClientPool>,
    view: watch::Receiver<Arc<State>>,
}

/// Server that relays the registered instances to other nodes, to be passed to
/// [`causeway_cluster::Group::serve_streams`]. `process` has to be unique for each process.
#[must_use]
pub fn server(
    instances: Arc<ClientPool>,
    view: watch::Receiver<Arc<State>>,
    process: u128,
    settings: &RelaySettings,
    figures: Arc<Figures>,
    tracer: Option<Arc<Tracer>>,
) -> Arc<dyn StreamServer> {
    Arc::new(Server::new(Registered { instances, view }, process, settings, figures).tracing(tracer))
}

impl Registered {
    async fn client(&self, instance: &Name, version: u64, purpose: Purpose) -> Result<Client, Refusal> {
        let is_wanted = || self.view.borrow().connection_version(instance) == Some(version);
        if !is_wanted() {
            return Err(Refusal::OtherVersion);
        }
        let connected = self.instances.connect(instance, purpose).await;
        let client = connected.map_err(|error| Refusal::NoClient(error.to_string()))?;
        // Versions only increase. If the version is the same before and after, the client belongs to it.
        if is_wanted() { Ok(client) } else { Err(Refusal::OtherVersion) }
    }
}

impl Origins for Registered {
    type Source = SourceQueue;

    async fn open(&self, place: &RelayedQueue) -> Result<SourceQueue, Refusal> {
        let client = self.client(&place.instance, place.version, Purpose::Relay(place.slave_reads)).await?;
        let (topic, broker) = (Arc::from(place.topic.as_str()), Arc::from(place.queue.broker.as_str()));
        // No broker-side filter: the relay filters more precisely, and has to see every message.
        Ok(SourceQueue::new(client, Queue { topic, broker, id: place.queue.queue }))
    }

    async fn table(&self, FarTable { instance, version, table }: &FarTable) -> Option<Bytes> {
        self.client(instance, *version, Purpose::Lookup).await.ok()?.read_table(table).await.ok()
    }

    async fn look(&self, asked: &DormantQueues) -> Option<Vec<Look>> {
        let is_wanted = || self.view.borrow().connection_version(&asked.instance) == Some(asked.version);
        is_wanted().then_some(())?;
        let found = self.instances.look_directly(asked).await;
        is_wanted().then_some(found)
    }
}
