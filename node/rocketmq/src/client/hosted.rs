//! Answers an administrator's questions at a hosted instance, with the requests of producers and consumers.
//!
//! | question | answer |
//! |---|---|
//! | topics, their queues, brokers | the routes of the named topics |
//! | groups | the named ones |
//! | all offsets of a broker | [`hosted_offsets`](super::hosted_offsets) |
//! | anything else | refused as not supported, without a request: vendors refuse it in many ways, and may bill it |
//!
//! [`managed`](super::managed) supplies the names if the vendor has an API.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use serde_json::{Value, json};

use super::connected::{Connected, ConnectedGroup};
use super::pull::PullRequest;
use super::rights::impossible_pull;
use super::survey::QueueExtent;
use super::topic::{BrokerTopic, TopicSettings};
use super::{Client, body_json, queue_fields};
use crate::directory::MAX_AGE;
use crate::error::{Class, Error, cap};
use crate::hosted::{Hosted, SeenRoutes};
use crate::route::{BrokerInfo, BrokerRoute, Queue, Route};
use crate::wire::code::{request, response};

/// Age up to which a route counts as read now, so that the brokers of a topic share it.
const JUST_NOW: Duration = Duration::from_secs(1);

/// Age at which the route of a named topic is read for a list. Streams read theirs more often.
const LIST_AGE: Duration = MAX_AGE.saturating_mul(2);

/// The same for a topic that has had none, and is about to be created.
const MISSING_AGE: Duration = Duration::from_secs(10);

pub(super) const CONCURRENCY: usize = 16;

/// Remark of a request that is not sent.
pub(super) const CLIENTS_ONLY: &str = "a hosted instance serves only the requests of producers and consumers";

/// True for the requests that Apache's proxy serves (`RemotingProtocolServer`).
pub(super) fn is_for_clients(code: i32) -> bool {
    matches!(
        code,
        request::GET_ROUTEINFO_BY_TOPIC
            | request::SEND_MESSAGE_V2
            | request::SEND_BATCH_MESSAGE
            | request::PULL_MESSAGE
            | request::QUERY_CONSUMER_OFFSET
            | request::UPDATE_CONSUMER_OFFSET
            | request::SEARCH_OFFSET_BY_TIMESTAMP
            | request::GET_MAX_OFFSET
            | request::GET_MIN_OFFSET
            | request::GET_CONSUMER_CONNECTION_LIST
            | request::GET_CONSUMER_LIST_BY_GROUP
    )
}

impl Client {
    /// True if the client sends only the requests of producers and consumers.
    #[must_use]
    pub fn is_hosted(&self) -> bool {
        self.hosted().is_some()
    }

    /// The group that the client pulls with.
    #[must_use]
    pub fn own_group(&self) -> &str {
        &self.inner.settings.consumer_group
    }

    pub(super) fn hosted(&self) -> Option<&Hosted> {
        self.inner.settings.hosted.as_deref()
    }

    fn seen(&self) -> &SeenRoutes {
        &self.inner.settings.inventory.named
    }

    /// Lets lists agree with every route that was read, so that a broker does not seem to have lost a topic.
    pub(super) fn note_route(&self, topic: &str, fetched: &Result<Arc<Route>, Error>) {
        let is_listed = || self.is_managed() && self.managed().known().may_have(topic);
        if self.hosted().is_some_and(|hosted| hosted.topics.contains(topic)) || is_listed() {
            match fetched {
                Ok(route) => self.seen().note(topic, Some(Arc::clone(route))),
                Err(Error::TopicMissing { .. }) => self.seen().note(topic, None),
                Err(_) => {}
            }
        }
    }

    async fn recent_route(&self, topic: &str, age: Duration) -> Result<Option<Arc<Route>>, Error> {
        if let Some(route) = self.seen().recent(topic, age) {
            return Ok(route);
        }
        match Box::pin(self.refresh_route(topic)).await {
            Err(Error::TopicMissing { .. }) => Ok(None),
            fetched => fetched.map(Some),
        }
    }

    pub(super) async fn named_topics(&self, hosted: &Hosted) -> Result<Vec<String>, Error> {
        Box::pin(self.follow_lists()).await?;
        let known = self.managed().known();
        Ok(if self.is_managed() {
            known.topics.keys().cloned().collect()
        } else {
            hosted.topics.iter().cloned().collect()
        })
    }

    /// Routes of the named topics that exist.
    pub(super) async fn named_routes(&self, hosted: &Hosted) -> Result<Vec<Arc<Route>>, Error> {
        let topics = self.named_topics(hosted).await?;
        let outdated = || {
            let is_known = |topic: &&String| {
                self.seen().recent(topic, MISSING_AGE).or(self.seen().recent(topic, LIST_AGE).filter(Option::is_some))
            };
            Vec::from_iter(topics.iter().filter(|topic| is_known(topic).is_none()))
        };
        let refresh = || async {
            let reads = Vec::from_iter(outdated().into_iter().map(|topic| self.recent_route(topic, JUST_NOW)));
            futures::stream::iter(reads).buffered(CONCURRENCY).try_collect::<Vec<_>>().await.map(drop)
        };
        if !outdated().is_empty() {
            self.seen().refresh.get(refresh).await?;
        }
        Ok(self.seen().all())
    }

    pub(super) async fn hosted_topics(&self, hosted: &Hosted) -> Result<Vec<String>, Error> {
        Ok(self.named_routes(hosted).await?.iter().map(|route| route.topic.to_string()).collect())
    }

    pub(super) async fn hosted_brokers(&self, hosted: &Hosted) -> Result<Vec<BrokerInfo>, Error> {
        if hosted.topics.is_empty() && !self.is_managed() {
            return Err(Error::NotNamed("any topic".to_owned()));
        }
        let routes = match self.named_routes(hosted).await {
            // Without its API, the topics that this node copies have to do.
            Err(error) if self.is_managed() && self.managed().known().took.is_none() => {
                Some(self.seen().all()).filter(|routes| !routes.is_empty()).ok_or(error)?
            }
            routes => routes?,
        };
        let mut brokers = Vec::from_iter(routes.iter().flat_map(|route| &route.brokers).map(|entry| &entry.broker));
        brokers.sort_by_key(|info| (&info.name, info.master.is_none()));
        brokers.dedup_by_key(|info| Arc::clone(&info.name));
        Ok(brokers.into_iter().cloned().collect())
    }

    /// Fails unless a broker itself answers. A proxy does so in any case.
    pub(super) async fn ping(&self, broker: &str) -> Result<(), Error> {
        let route = self.seen().first(|route| route.broker(broker).is_some()).or_else(|| self.seen().first(|_| true));
        let named = self.hosted().and_then(|hosted| hosted.topics.first()).map_or("", String::as_str);
        let topic = route.as_ref().map_or(named, |route| &route.topic);
        let mut fields = queue_fields(&Queue { topic: topic.into(), broker: broker.into(), id: 0 });
        fields.push("consumerGroup", self.own_group());
        match self.ask_master_named(broker, request::QUERY_CONSUMER_OFFSET, fields).await {
            Err(error) if matches!(error.class(), None | Some(Class::Other | Class::Unavailable)) => Err(error),
            _ => Ok(()),
        }
    }

    pub(super) async fn hosted_topic(&self, topic: &str) -> Result<Option<Vec<BrokerTopic>>, Error> {
        // Only for the type of the topic.
        _ = Box::pin(self.follow_lists()).await;
        let of = |entry: &BrokerRoute| BrokerTopic {
            broker: Arc::clone(&entry.broker.name),
            settings: self.shown(topic, entry),
        };
        Ok(self.recent_route(topic, JUST_NOW).await?.map(|route| route.brokers.iter().map(of).collect()))
    }

    /// A route also lacks a broker that is away, so only the broker can tell that it does not have the topic.
    pub(super) async fn hosted_topic_on(&self, broker: &str, topic: &str) -> Result<Option<TopicSettings>, Error> {
        let route = self.recent_route(topic, JUST_NOW).await?;
        if let Some(entry) = route.as_ref().and_then(|route| route.broker(broker)) {
            return Ok(Some(self.shown(topic, entry)));
        }
        match self.pull_nothing(broker, topic, self.own_group()).await {
            Err(error) if error.class() == Some(Class::TopicMissing) => Ok(None),
            // Access control of Alibaba Cloud 4.0 refuses a topic that does not exist.
            Err(error) if error.class() == Some(Class::NoPermission) && route.is_none() => Ok(None),
            Err(error) if error.class() != Some(Class::InvalidParameter) => Err(error),
            _ => Err(Error::BrokerMissing { broker: broker.to_owned(), role: "entry" }),
        }
    }

    pub(super) async fn hosted_table<'a>(
        &self,
        broker: &str,
        topics: impl IntoIterator<Item = &'a str>,
    ) -> Result<BTreeMap<String, TopicSettings>, Error> {
        let read = |topic: &'a str| async move {
            Ok(self.hosted_topic_on(broker, topic).await?.map(|settings| (topic.to_owned(), settings)))
        };
        let reads = Vec::from_iter(topics.into_iter().map(read));
        self.ping(broker).await?;
        let found: Result<Vec<_>, Error> = futures::stream::iter(reads).buffered(CONCURRENCY).try_collect().await;
        Ok(found?.into_iter().flatten().collect())
    }

    /// Pulls from a queue that no topic has. A broker checks the group and the topic first.
    async fn pull_nothing(&self, broker: &str, topic: &str, group: &str) -> Result<(), Error> {
        let mut fields = impossible_pull(topic, group);
        fields.push("bname", broker);
        self.ask_master_named(broker, request::PULL_MESSAGE, fields).await.map(drop)
    }

    /// Fails if a broker would refuse a consumer of this group in a topic. Brokers may create a missing group.
    pub async fn expect_consumable(&self, queue: &Queue, group: &str) -> Result<(), Error> {
        match self.pull_nothing(&queue.broker, &queue.topic, group).await {
            Err(error) if error.class() == Some(Class::InvalidParameter) => Ok(()),
            answered => answered,
        }
    }

    /// The named groups, and the client's own as one that no application consumes with.
    pub(super) async fn hosted_groups(&self, hosted: &Hosted) -> Result<BTreeMap<String, Value>, Error> {
        Box::pin(self.follow_lists()).await?;
        let known = self.managed().known();
        let named = hosted.groups.keys().filter(|_| !self.is_managed()).chain(known.groups.keys()).map(String::as_str);
        let settings = |name: &str| json!({ "groupName": name, "consumeEnable": name != self.own_group() });
        Ok(named.chain([self.own_group()]).map(|name| (name.to_owned(), settings(name))).collect())
    }

    /// The consumers of a group, by the first way that the instance allows. Its API is slow and may be billed, so it
    /// comes last unless `wants_details`.
    pub(super) async fn hosted_consumers(
        &self,
        broker: &str,
        group: &str,
        wants_details: bool,
    ) -> Result<ConnectedGroup, Error> {
        let is_named = self.hosted().is_some_and(|hosted| hosted.groups.contains_key(group));
        if !is_named && !self.is_managed() && group != self.own_group() {
            return Ok(ConnectedGroup::default());
        }
        let is_refused = |answer: &Result<ConnectedGroup, Error>| {
            matches!(answer.as_ref().err().and_then(Error::class), Some(Class::NotSupported | Class::NoPermission))
        };
        let mut answer = self.connections_of(broker, group).await;
        if is_refused(&answer) && !(wants_details && self.is_managed()) {
            answer = self.consumer_list(broker, group).await;
        }
        if let Some(api) = self.management().filter(|_| is_refused(&answer)) {
            answer = api.consumers(group).await;
        }
        let is_unlisted = || self.is_managed() && !self.managed().known().groups.contains_key(group);
        match answer {
            Err(error) if matches!(error.class(), Some(Class::GroupMissing | Class::NotFound)) && is_unlisted() => {
                Ok(ConnectedGroup::default())
            }
            answer => answer,
        }
    }

    /// The consumers of a group by the request with which they share their queues. It tells only their names.
    async fn consumer_list(&self, broker: &str, group: &str) -> Result<ConnectedGroup, Error> {
        let fields = [("consumerGroup", group), ("bname", broker)].into_iter().collect();
        let (master, answer) = match self.ask_master_named(broker, request::GET_CONSUMER_LIST_BY_GROUP, fields).await {
            Err(Error::Refused { code: response::SYSTEM_ERROR, remark, .. }) if remark.starts_with("no consumer") => {
                return Ok(ConnectedGroup::default());
            }
            answered => answered?,
        };
        let body = body_json(&master, &answer)?;
        let ids = body.get("consumerIdList").and_then(Value::as_array);
        let ids = ids.ok_or_else(|| Error::malformed(&master, "consumers of the group"))?;
        let client = |id: &str| Connected { id: cap(id), ip: None, language: String::new(), version: None };
        let consumers = ids.iter().filter_map(Value::as_str).map(client).collect();
        Ok(ConnectedGroup { consumers, ..ConnectedGroup::default() })
    }

    pub(super) async fn hosted_extent(&self, queue: Queue) -> Result<QueueExtent, Error> {
        let (first, end) = self.bounds_by_name(&queue).await?;
        let (offsets, mut latest_ms) = (first.max(0)..end.max(0), None);
        if !offsets.is_empty() {
            let request = PullRequest { offset: end.saturating_sub(1), maximum_messages: 1, wait: Duration::ZERO };
            let last = self.pull(&queue, &request).await?;
            latest_ms = last.message_at(request.offset).map(|record| record.store_timestamp);
        }
        Ok(QueueExtent { queue, offsets, latest_ms })
    }

    /// The settings that a route shows.
    fn shown(&self, topic: &str, entry: &BrokerRoute) -> TopicSettings {
        let BrokerRoute { read_queues, write_queues, permission, topic_sys_flag, .. } = *entry;
        let plain = TopicSettings { attributes: self.listed_attributes(topic), ..TopicSettings::with_queues(0) };
        TopicSettings { read_queues, write_queues, permission, topic_sys_flag, ..plain }
    }
}
