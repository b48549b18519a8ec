//! Creates and changes many topics or groups in one request (UPDATE_AND_CREATE_TOPIC_LIST,
//! UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST). A broker saves its whole table after each request, so single ones take
//! time by the square of their number.
//!
//! A batch is only ever a first attempt; single requests do the rest, and report errors. Older brokers do not know it,
//! and newer ones report success without any change if one of its topics is as wanted already
//! (`AdminBrokerProcessor.updateAndCreateTopicList`).
//!
//! Access control does not look at the names in a batch. So a client with credentials first checks its right for each.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use futures::StreamExt as _;
use futures::future::join_all;
use serde_json::{Map, Value, json};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::Client;
use super::group::for_another_broker;
use super::rights::{Action, Resource, Right};
use super::topic::{SLAVE_TIMEOUT, TopicSettings};
use crate::error::Error;
use crate::wire::code::request::{UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST, UPDATE_AND_CREATE_TOPIC_LIST};
use crate::wire::frame::Fields;

/// Fewer topics or groups are sent one by one.
const FEWEST: usize = 4;

/// Number of concurrent requests for single topics.
const CONCURRENCY: usize = 32;

/// Topics that wait for their creation at one broker.
pub(super) struct NewTopics {
    /// Weak, so that nothing is created for a caller that has given up.
    waiting: Mutex<Vec<Weak<NewTopic>>>,
    /// Held while a request is in flight.
    sending: tokio::sync::Mutex<()>,
    /// For those that take a request each after all. Each occupies one of the broker's 16 admin threads.
    singles: Semaphore,
}

impl Default for NewTopics {
    fn default() -> Self {
        Self { waiting: Mutex::default(), sending: ().into(), singles: Semaphore::new(8) }
    }
}

struct NewTopic {
    name: String,
    settings: TopicSettings,
    is_taken: AtomicBool,
}

impl Client {
    /// Like [`Self::create_topic_on`]. Callers that come while a request is in flight share the next one.
    pub(super) async fn create_topic_with_others(
        &self,
        broker: &str,
        topic: &str,
        settings: &TopicSettings,
    ) -> Result<(), Error> {
        let topics = self.inner.new_topics.of(broker);
        let waiting = || topics.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        let own = Arc::new(NewTopic { name: topic.to_owned(), settings: settings.clone(), is_taken: false.into() });
        waiting().push(Arc::downgrade(&own));
        let sending = topics.sending.lock().await;
        if !own.is_taken.load(Ordering::Relaxed) {
            let batch: Vec<_> = waiting().drain(..).filter_map(|topic| topic.upgrade()).collect();
            batch.iter().for_each(|topic| topic.is_taken.store(true, Ordering::Relaxed));
            if batch.len() < FEWEST {
                return self.create_topic_on(broker, topic, settings).await;
            }
            let batch: Vec<_> = batch.iter().map(|topic| (topic.name.clone(), topic.settings.clone())).collect();
            if self.may_create(broker, batch.iter().map(|(name, _)| Resource::of_topic(name)).collect()).await {
                self.put_topics(broker, &self.master_named(broker).await?, &batch).await;
            }
        }
        drop(sending);
        let found = self.administration().settings_alone(&self.master_named(broker).await?, topic).await;
        if found.is_ok_and(|found| found.as_ref() == Some(settings)) {
            return Ok(());
        }
        let _turn = topics.singles.acquire().await;
        self.create_topic_on(broker, topic, settings).await
    }

    /// Tries [`Self::set_writable`] in one request to the master, and one to each slave. Returns true if the master
    /// has accepted it, which does not prove a change.
    pub async fn set_writable_together(
        &self,
        broker: &str,
        topics: &[String],
        writable: bool,
        goes_on: impl Fn() -> bool,
    ) -> bool {
        let Some(master) = self.master_named(broker).await.ok().filter(|_| topics.len() >= FEWEST) else {
            return false;
        };
        let names: BTreeSet<&str> = topics.iter().map(String::as_str).collect();
        let change = async |address: &Arc<str>| {
            let Ok(table) = self.table_of(address, |topic| names.contains(topic)).await else { return false };
            let due = table.topics.into_iter().filter(|(_, present)| present.permission.is_writable() != writable);
            let due: Vec<_> = due.map(|(topic, present)| (topic, present.with_writable(writable))).collect();
            goes_on() && self.put_topics(broker, address, &due).await
        };
        if !self.may_create(broker, topics.iter().map(|topic| Resource::of_topic(topic)).collect()).await
            || !change(&master).await
        {
            return false;
        }
        let client = self.administration();
        let slaves = client.inner.directory.broker(broker).map(|info| info.slaves).unwrap_or_default();
        if join_all(slaves.values().map(|slave| timeout(SLAVE_TIMEOUT, change(slave))))
            .await
            .iter()
            .any(|done| *done != Ok(true))
        {
            let shares = topics.chunks(topics.len().div_ceil(CONCURRENCY));
            join_all(shares.map(|topics| client.set_writable_on_slaves(broker, topics, writable, &goes_on))).await;
        }
        true
    }

    /// Tries [`Self::create_group`] for all of these in one request. Returns true if they are created.
    pub async fn create_groups(&self, broker: &str, mut groups: Vec<Value>) -> bool {
        let names =
            groups.iter().filter_map(|group| Some(Resource::Group(group.get("groupName")?.as_str()?.to_owned())));
        let names = names.collect();
        if groups.len() < FEWEST || !self.may_create(broker, names).await {
            return false;
        }
        let Ok(master) = self.master_named(broker).await else { return false };
        groups.iter_mut().for_each(for_another_broker);
        self.put(broker, &master, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST, json!({ "groupConfigList": groups })).await
    }

    async fn may_create(&self, broker: &str, resources: Vec<Resource>) -> bool {
        if self.inner.settings.credentials.is_none() {
            return true;
        }
        let checks = futures::stream::iter(resources).map(|resource| async move {
            let missing = self.missing_rights(broker, &[Right { resource, action: Action::Create }]).await;
            missing.is_ok_and(|missing| missing.is_empty())
        });
        checks.buffer_unordered(self.concurrency()).all(std::future::ready).await
    }

    async fn put_topics(&self, broker: &str, address: &Arc<str>, topics: &[(String, TopicSettings)]) -> bool {
        // A broker that gets a name twice stores the topics, and does not register them.
        let topics: BTreeMap<_, _> = topics.iter().map(|(name, settings)| (name, described(name, settings))).collect();
        let topics = Vec::from_iter(topics.into_values());
        self.put(broker, address, UPDATE_AND_CREATE_TOPIC_LIST, json!({ "topicConfigList": topics })).await
    }

    async fn put(&self, broker: &str, address: &Arc<str>, code: i32, body: Value) -> bool {
        let asked =
            self.administration().ask_broker(broker, address, code, Fields::new(), body.to_string().into()).await;
        asked.inspect_err(|error| tracing::debug!(broker, code, %error, "a batch is not taken")).is_ok()
    }
}

fn described(name: &str, settings: &TopicSettings) -> Value {
    let attributes: Map<_, _> =
        settings.attributes.iter().map(|(name, value)| (format!("+{name}"), json!(value))).collect();
    json!({
        "topicName": name,
        "readQueueNums": settings.read_queues,
        "writeQueueNums": settings.write_queues,
        "perm": settings.permission.0,
        "topicFilterType": settings.filter_type,
        "topicSysFlag": settings.topic_sys_flag,
        "order": settings.order,
        "attributes": attributes,
    })
}
