//! Gives the router the committed state, and asks the instances for it.

use std::cell::RefCell;
use std::fmt::Display;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_rocketmq::{Client, Error, Queue, Route};
use causeway_runtime::connections::Purpose;
use tokio::sync::Semaphore;
use tokio::task::spawn_local;
use tokio::time::timeout;

use crate::node::Node;
use crate::relocation::Position;
use crate::survey::{Survey, Surveys};

/// Timeout of a request to an instance. Clients wait three seconds for a route.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Number of concurrent requests to the source, and to all other instances. Separate, so that a lost source does not
/// delay the routes of its standby.
const CONCURRENCY: usize = 64;

/// Number of offsets that are translated concurrently, for all clients.
const TRANSLATIONS: usize = 256;

/// Reason why an instance gave no answer. The details are logged, because they are not for unknown clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Failure {
    TopicMissing,
    Unavailable,
    /// The topic has logical queues, and this route.
    Static(Bytes),
}

pub(crate) trait Instances {
    fn view(&self) -> Arc<State>;

    /// True if this node is in touch with a majority, so that it learns of every operation.
    fn is_current(&self) -> bool;

    /// True if an operator vouches that no link fails over while this node has no majority.
    fn serves_alone(&self) -> bool;

    async fn route(&self, instance: &Name, topic: &str) -> Result<Arc<Route>, Failure>;

    /// One past the last offset.
    async fn end(&self, instance: &Name, queue: Queue) -> Result<i64, Failure>;

    fn survey(&self, instance: &Name) -> Rc<RefCell<Survey>>;

    /// Gives a group the corresponding offset at the link's other instance.
    async fn translate(&self, position: Position<'_>) -> Result<(), Failure>;
}

pub(crate) struct Connected {
    node: Node,
    source: Name,
    at_source: Arc<Semaphore>,
    elsewhere: Arc<Semaphore>,
    translations: Semaphore,
    surveys: Surveys,
}

impl Connected {
    pub(crate) fn new(node: Node, source: Name) -> Self {
        let [at_source, elsewhere] = [CONCURRENCY; 2].map(|permits| Arc::new(Semaphore::new(permits)));
        Self {
            node,
            source,
            at_source,
            elsewhere,
            translations: Semaphore::new(TRANSLATIONS),
            surveys: Surveys::default(),
        }
    }

    pub(crate) fn update_surveys(&self) {
        self.surveys.update(&self.view(), &self.source, &self.node.instances);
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

    fn serves_alone(&self) -> bool {
        self.node.serves_alone.load(Ordering::Relaxed)
    }

    /// Not cached: an instance gets the requests that its clients would send anyway.
    async fn route(&self, instance: &Name, topic: &str) -> Result<Arc<Route>, Failure> {
        let topic = topic.to_owned();
        let ask = |client: Client| async move {
            match client.refresh_route(&topic).await {
                Err(Error::Unsupported { .. }) => Ok(Err(Failure::Static(client.route_body(&topic).await?))),
                route => route.map(Ok),
            }
        };
        self.ask(instance, ask).await?
    }

    fn survey(&self, instance: &Name) -> Rc<RefCell<Survey>> {
        self.surveys.of(instance)
    }

    async fn translate(&self, position: Position<'_>) -> Result<(), Failure> {
        let _turn = self.translations.acquire().await;
        position.translate(&self.node).await.ok_or(Failure::Unavailable)
    }

    async fn end(&self, instance: &Name, queue: Queue) -> Result<i64, Failure> {
        self.ask(instance, |client| async move { client.maximum_offset(&queue).await }).await
    }
}
