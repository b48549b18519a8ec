//! Confirms many cached routes together, with a few requests for each broker in place of one for each topic.
//!
//! Name servers cannot list all routes, but they build them from the topics of the masters, and those can. What name
//! servers add applies to a whole broker (`brokerPermission`, `wipeWritePerm`), so one route of each shows it. A route
//! that is not confirmed is fetched as usual.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::try_join_all;
use tokio::time::{Instant, timeout};

use super::Client;
use super::group::RETRY_TOPIC;
use super::topic::table_from_json;
use crate::error::{Class, Error};
use crate::inventory::{Inventory, Latest, Queues};
use crate::route::{BrokerInfo, Permission, Route};
use crate::wire::code::request::GET_ALL_TOPIC_CONFIG;
use crate::wire::frame::Fields;

/// Fewer routes are fetched one by one.
const FEWEST_ROUTES: usize = 64;

/// Number of topics in a table that cost about as much as one request.
const TOPICS_PER_REQUEST: usize = 20;

/// A silent broker delays the routes of the others by this much.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Pauses after a failure, and after a refusal, which brokers log.
const AFTER_FAILURE: Duration = Duration::from_secs(15);
const AFTER_REFUSAL: Duration = Duration::from_secs(600);

impl Inventory {
    fn new(brokers: Vec<BrokerInfo>, listed: Vec<String>, tables: &[Bytes], hash: u64) -> Result<Self, Error> {
        let mut topics: HashMap<_, _> = listed.into_iter().map(|topic| (topic, Vec::new())).collect();
        let mut samples = Vec::new();
        for (broker, text) in brokers.iter().cloned().map(Arc::new).zip(tables) {
            let table = table_from_json(text, |topic| topics.contains_key(topic) && !topic.starts_with(RETRY_TOPIC));
            let table = table.ok_or_else(|| Error::malformed(&broker.name, "topic settings"))?.topics;
            let sample = table.iter().max_by_key(|(_, settings)| settings.permission == Permission::READ_WRITE);
            samples.extend(sample.map(|(topic, _)| topic.clone()));
            for (topic, settings) in table {
                let (read, write, permission) = (settings.read_queues, settings.write_queues, settings.permission);
                topics.entry(topic).or_default().push(Queues { broker: Arc::clone(&broker), read, write, permission });
            }
        }
        Ok(Self { at: Instant::now(), brokers, hash, samples, topics })
    }
}

impl Client {
    /// The cached route of a topic, if its brokers and queues were the same at most `age` ago. `None` if they were not,
    /// or if fetching the route is the cheaper way to find out.
    pub async fn confirmed_route(&self, topic: &str, age: Duration) -> Option<Arc<Route>> {
        let (route, routes) = self.inner.directory.undoubted(topic)?;
        if routes < FEWEST_ROUTES || route.is_proxied || route.order.is_some() || self.is_hosted() {
            return None;
        }
        let mut latest = self.inner.settings.inventory.latest.lock().await;
        match &*latest {
            Latest::Read(known) if known.at.elapsed() <= age => {}
            Latest::Read(known) if known.topics.len() / TOPICS_PER_REQUEST > routes => return None,
            Latest::Failed { retry_at } if Instant::now() < *retry_at => return None,
            _ => {
                *latest = match timeout(TIMEOUT, Box::pin(self.read_inventory(std::mem::take(&mut *latest)))).await {
                    Ok(Ok(Some(inventory))) => Latest::Read(inventory),
                    Ok(Err(error)) if matches!(error.class(), Some(Class::NoPermission | Class::NotSupported)) => {
                        Latest::Failed { retry_at: Instant::now() + AFTER_REFUSAL }
                    }
                    _ => Latest::Failed { retry_at: Instant::now() + AFTER_FAILURE },
                };
            }
        }
        let Latest::Read(inventory) = &*latest else { return None };
        inventory.confirms(&route).then(|| {
            self.inner.directory.confirm(&route, inventory.at);
            route
        })
    }

    /// `None` if a broker has no master, or if the name servers show its topics otherwise than it has them.
    async fn read_inventory(&self, before: Latest) -> Result<Option<Inventory>, Error> {
        let (brokers, listed) = tokio::try_join!(self.brokers(), self.topics())?;
        let Some(masters) = brokers.iter().map(|info| info.master.as_ref()).collect::<Option<Vec<_>>>() else {
            return Ok(None);
        };
        let tables = try_join_all(
            masters.into_iter().map(|master| self.ask_success(master, GET_ALL_TOPIC_CONFIG, Fields::new())),
        )
        .await?;
        let tables = Vec::from_iter(tables.into_iter().map(|answer| answer.body));
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one((&listed, &tables));
        let inventory = match before {
            Latest::Read(known) if known.hash == hash && known.brokers == brokers => known,
            _ => Inventory::new(brokers, listed, &tables, hash)?,
        };
        let routes = try_join_all(inventory.samples.iter().map(|topic| self.refresh_route(topic))).await?;
        Ok(routes.iter().all(|route| inventory.confirms(route)).then(|| Inventory { at: Instant::now(), ..inventory }))
    }
}
