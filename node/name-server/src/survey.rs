//! Watches the instances of switched links in the background, so that a silent one delays no route.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use causeway_core::ids::Timestamp;
use causeway_core::link::MAXIMUM_HOMES;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_rocketmq::Client;
use causeway_runtime::connections::{ClientPool, Purpose};
use futures::StreamExt as _;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{sleep, timeout};

use crate::placement::links_from;

const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// A broker that takes longer is silent. Clients wait as long for a heartbeat.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Time between two searches for groups that keep their own offsets. Each operation starts one as well.
const SEARCH_INTERVAL: Duration = Duration::from_secs(600);
const SEARCH_TIMEOUT: Duration = Duration::from_secs(30);

const CONCURRENCY: usize = 32;

/// Knowledge about one instance.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    /// Masters that answered the last probe.
    pub(crate) answering: BTreeSet<Arc<str>>,
    /// Topics by broadcasting group. A group stays listed while its consumers restart.
    pub(crate) broadcasts: BTreeMap<String, BTreeSet<String>>,
    /// Groups whose consumers assign their queues. They stay listed too.
    pub(crate) assigning: BTreeSet<String>,
    /// True once the search of the last operation has ended.
    pub(crate) is_complete: bool,
}

struct Watched {
    survey: Rc<RefCell<Survey>>,
    /// Start of the last operation.
    operation: Option<Timestamp>,
    task: JoinHandle<()>,
}

impl Drop for Watched {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Default)]
pub(crate) struct Surveys(RefCell<BTreeMap<Name, Watched>>);

impl Surveys {
    pub(crate) fn of(&self, instance: &Name) -> Rc<RefCell<Survey>> {
        self.0.borrow().get(instance).map(|watched| Rc::clone(&watched.survey)).unwrap_or_default()
    }

    /// Starts and ends the watches.
    pub(crate) fn update(&self, view: &State, source: &Name, pool: &Arc<ClientPool>) {
        let mut wanted: BTreeMap<&Name, Option<Timestamp>> = BTreeMap::new();
        for link in links_from(view, source).filter(|link| link.copies_both_ways() || link.operation.is_some()) {
            for instance in [&link.spec.source, &link.spec.target] {
                let latest = wanted.entry(instance).or_default();
                *latest = link.operation.as_ref().map(|operation| operation.began).max(*latest);
            }
        }
        self.0.borrow_mut().retain(|instance, _| wanted.contains_key(instance));
        for (instance, operation) in wanted {
            if self.0.borrow().get(instance).is_none_or(|watched| watched.operation < operation) {
                let survey = self.of(instance);
                survey.borrow_mut().is_complete = false;
                let watch = Watch { pool: Arc::clone(pool), instance: instance.clone(), survey: Rc::clone(&survey) };
                let watched = Watched { survey, operation, task: spawn_local(watch.run()) };
                self.0.borrow_mut().insert(instance.clone(), watched);
            }
        }
    }
}

struct Watch {
    pool: Arc<ClientPool>,
    instance: Name,
    survey: Rc<RefCell<Survey>>,
}

impl Watch {
    async fn run(self) {
        self.probe().await;
        let probes = async {
            loop {
                sleep(PROBE_INTERVAL).await;
                self.probe().await;
            }
        };
        let searches = async {
            loop {
                let is_away = self.survey.borrow().answering.is_empty();
                if !is_away && timeout(SEARCH_TIMEOUT, self.search()).await != Ok(Some(())) {
                    let instance = &self.instance;
                    tracing::warn!(%instance, "failed to list broadcasting groups: they skip messages if they move");
                }
                self.survey.borrow_mut().is_complete = true;
                sleep(if is_away { PROBE_INTERVAL } else { SEARCH_INTERVAL }).await;
            }
        };
        tokio::join!(probes, searches);
    }

    async fn client(&self) -> Option<Client> {
        self.pool.connect(&self.instance, Purpose::Lookup).await.ok()
    }

    async fn probe(&self) {
        let mut answering = BTreeSet::new();
        if let Some(client) = &self.client().await
            && let Ok(brokers) = client.brokers().await
        {
            let probes = futures::stream::iter(brokers).map(|broker| async move {
                timeout(PROBE_TIMEOUT, client.answers(&broker.name)).await.ok()?.then_some(broker.name)
            });
            answering = probes.buffer_unordered(CONCURRENCY).filter_map(std::future::ready).collect().await;
        }
        self.survey.borrow_mut().answering = answering;
    }

    /// `None` if a broker did not answer everything.
    async fn search(&self) -> Option<()> {
        let (client, brokers) = (self.client().await?, self.survey.borrow().answering.clone());
        let searches = futures::stream::iter(&brokers).map(|broker| self.search_at(&client, broker));
        searches.buffer_unordered(CONCURRENCY).collect::<Vec<_>>().await.into_iter().collect()
    }

    async fn search_at(&self, client: &Client, broker: &str) -> Option<()> {
        let groups = futures::stream::iter(client.groups(broker).await.ok()?.into_keys());
        let asked = groups.map(|group| async move { (client.connected_group(broker, &group).await, group) });
        let (mut asked, mut result) = (asked.buffer_unordered(CONCURRENCY), Some(()));
        while let Some((found, group)) = asked.next().await {
            let Survey { broadcasts: known, assigning, .. } = &mut *self.survey.borrow_mut();
            match found {
                Ok(found) if found.pulls && found.topics.is_empty() && assigning.len() < MAXIMUM_HOMES => {
                    assigning.insert(group);
                }
                Ok(found) if !found.broadcasts || found.topics.is_empty() => {}
                Ok(found) if known.len() < MAXIMUM_HOMES => _ = known.insert(group, found.topics),
                _ => result = None,
            }
        }
        result
    }
}
