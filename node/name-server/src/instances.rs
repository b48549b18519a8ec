//! Gives the router the committed state, and asks the instances for it.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::lease::Lease;
use causeway_rocketmq::{Client, Error, Queue, Route};
use causeway_runtime::connections::{ClientPool, Purpose};
use causeway_runtime::status::node::NodeBoard;
use tokio::sync::{Semaphore, watch};
use tokio::task::spawn_local;
use tokio::time::timeout;

/// Timeout of a request to an instance. Clients wait three seconds for a route.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Number of concurrent requests to the source, and to all other instances. Separate, so that a lost source does not
/// delay the routes of its standby.
const CONCURRENCY: usize = 64;

/// Reason why an instance gave no answer. The details are logged, because they are not for unknown clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Failure {
    TopicMissing,
    Unavailable,
}

pub(crate) trait Instances {
    fn view(&self) -> Arc<State>;

    /// True if this node is in touch with a majority, so that it learns of every operation.
    fn is_current(&self) -> bool;

    async fn route(&self, instance: &Name, topic: &str) -> Result<Arc<Route>, Failure>;

    /// One past the last offset.
    async fn end(&self, instance: &Name, queue: Queue) -> Result<i64, Failure>;
}

/// Parts of the node that the name server uses.
pub struct Node {
    pub view: watch::Receiver<Arc<State>>,
    pub lease: Lease,
    pub instances: Arc<ClientPool>,
    /// Receives the list of clients.
    pub board: Arc<NodeBoard>,
}

pub(crate) struct Connected {
    node: Node,
    source: Name,
    at_source: Arc<Semaphore>,
    elsewhere: Arc<Semaphore>,
}

impl Connected {
    pub(crate) fn new(node: Node, source: Name) -> Self {
        let [at_source, elsewhere] = [CONCURRENCY; 2].map(|permits| Arc::new(Semaphore::new(permits)));
        Self { node, source, at_source, elsewhere }
    }

    async fn ask<T, F>(&self, instance: &Name, ask: impl FnOnce(Client) -> F) -> Result<T, Failure>
    where
        T: 'static,
        F: Future<Output = Result<T, Error>> + 'static,
    {
        let failed = |error: &dyn Display| {
            tracing::debug!(%instance, %error, "failed to ask an instance for a client of the name server");
            Failure::Unavailable
        };
        let asked = async {
            let turns = if *instance == self.source { &self.at_source } else { &self.elsewhere };
            let turn = Arc::clone(turns).acquire_owned().await;
            let client =
                self.node.instances.connect(instance, Purpose::Lookup).await.map_err(|error| failed(&error))?;
            let request = ask(client);
            // Outlasts the timeout, and so gets past a name server that hangs. The next request begins with the one
            // that answered.
            let request = spawn_local(async move { (request.await, turn).0 });
            request.await.map_err(|error| failed(&error))?.map_err(|error| match error {
                Error::TopicMissing { .. } => Failure::TopicMissing,
                error => failed(&error),
            })
        };
        timeout(TIMEOUT, asked).await.map_err(|error| failed(&error))?
    }
}

impl Instances for Connected {
    fn view(&self) -> Arc<State> {
        Arc::clone(&self.node.view.borrow())
    }

    fn is_current(&self) -> bool {
        self.node.lease.is_valid_now()
    }

    /// Not cached: an instance gets the requests that its clients would send anyway.
    async fn route(&self, instance: &Name, topic: &str) -> Result<Arc<Route>, Failure> {
        let topic = topic.to_owned();
        self.ask(instance, |client| async move { client.refresh_route(&topic).await }).await
    }

    async fn end(&self, instance: &Name, queue: Queue) -> Result<i64, Failure> {
        self.ask(instance, |client| async move { client.maximum_offset(&queue).await }).await
    }
}
