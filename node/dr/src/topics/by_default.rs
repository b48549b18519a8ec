//! Decides which delay topics and dead-letter topics a link copies by default.
//!
//! Nobody has asked for them, so they must neither block the link nor bring it messages that it would not copy
//! otherwise. A topic gets a stream only if it belongs to the link, and both instances allow that. Readiness counts the
//! messages of the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::delayed::{delivered_topic, finished_topic, is_delay_topic};
use causeway_core::link::{CopyDirection, FoundTopic, Link};
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::{DEAD_LETTER_PREFIX, Endpoint};
use causeway_replication::ports::Queue as _;
use causeway_replication::request_error::RequestError;
use causeway_replication::rocketmq::TargetQueue;
use causeway_replication::topic_name::is_ordinary;
use causeway_rocketmq::{Client, Error, Route};
use causeway_runtime::connections::{ClientPool, Purpose};
use causeway_runtime::rights::{CREATION, TARGET};
use futures::future::try_join_all;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use super::Topics;
use crate::links::client_with_masters;

/// Longest time after which a topic that was left out is examined again.
const RECHECK: Duration = Duration::from_secs(60);

/// Reason why a topic that a link selects only by default gets no stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeftOut {
    /// Its group consumes no topic of the link, or another stream copies it.
    NotNeeded,
    /// A failover would lack its messages.
    Lacking(String),
}

impl From<RequestError> for LeftOut {
    fn from(failure: RequestError) -> Self {
        Self::Lacking(failure.why)
    }
}

/// Examines the topics of one direction.
pub struct Examiner<'a> {
    instances: &'a Arc<ClientPool>,
    view: &'a State,
    link: &'a Link,
    way: CopyDirection<'a>,
    topics: &'a Topics,
    /// The groups that consume topics of the link, by their full names. True if all their topics are copied unchanged.
    groups: OnceCell<Result<BTreeMap<String, bool>, RequestError>>,
}

impl<'a> Examiner<'a> {
    /// `topics` are those of the way's source.
    #[must_use]
    pub fn new(
        instances: &'a Arc<ClientPool>,
        view: &'a State,
        link: &'a Link,
        way: CopyDirection<'a>,
        topics: &'a Topics,
    ) -> Self {
        Self { instances, view, link, way, topics, groups: OnceCell::new() }
    }

    /// Changes nothing at the instances.
    ///
    /// # Errors
    /// [`LeftOut`] if the topic is to get no stream.
    pub async fn admit(&self, found: &FoundTopic) -> Result<(), LeftOut> {
        self.expect_own(found).await?;
        self.expect_readable(&found.source).await?;
        self.expect_usable(&found.target, is_delay_topic(&found.topic)).await
    }

    /// Checks that dead letters come only from topics whose messages reach the other instance as they are.
    pub(crate) async fn expect_own(&self, found: &FoundTopic) -> Result<(), LeftOut> {
        let Some(group) = found.source.topic.strip_prefix(DEAD_LETTER_PREFIX) else { return Ok(()) };
        if self.copied_by_others(&found.source.topic) {
            return Err(LeftOut::NotNeeded);
        }
        if self.link.is_mirror() && self.link.spec.topics.selects_all_with_prefix("") {
            return Ok(());
        }
        let groups = self.groups.get_or_init(|| self.read_groups()).await.as_ref().map_err(Clone::clone)?;
        match groups.get(group).ok_or(LeftOut::NotNeeded)? {
            true => Ok(()),
            false => Err(LeftOut::Lacking(
                "the group also consumes messages that the link excludes, filters or transforms".to_owned(),
            )),
        }
    }

    /// True if a stream outside the link copies all messages of a topic the same way.
    fn copied_by_others(&self, topic: &str) -> bool {
        let source = Endpoint { instance: self.way.0.clone(), topic: topic.to_owned() };
        let copies = |stream: &Stream| {
            let link = self.view.link_of_stream(stream);
            link.is_none_or(|link| link.id != self.link.id && link.spec.selects_stream(stream))
                && stream.spec.target.instance == *self.way.1
                && stream.spec.rules.keep_everything()
        };
        self.view.streams_reading(&source).into_iter().any(copies)
    }

    async fn read_groups(&self) -> Result<BTreeMap<String, bool>, RequestError> {
        let (client, masters) = client_with_masters(self.instances, self.way.0).await?;
        let tables = try_join_all(masters.iter().map(|master| client.committed_offsets(master))).await;
        let mut consumed = BTreeMap::<_, BTreeSet<_>>::new();
        for offset in tables.map_err(|error| RequestError::at(self.way.0, &error))?.into_iter().flatten() {
            // Brokers keep the offsets in deleted topics.
            if is_ordinary(&offset.topic) && self.topics.all.contains(&offset.topic) {
                consumed.entry(offset.group).or_default().insert(offset.topic);
            }
        }
        let own = BTreeMap::from_iter(self.topics.selected.iter().map(|own| (&own.source.topic, &own.topic)));
        let is_copied = |topic: &String| {
            own.get(topic).is_some_and(|name| self.link.options_for(name, self.way.0).rules.keep_everything())
                || self.copied_by_others(topic)
        };
        let groups = consumed.into_iter().filter(|(_, topics)| topics.iter().any(|topic| own.contains_key(topic)));
        Ok(groups.map(|(group, topics)| (group, topics.iter().all(is_copied))).collect())
    }

    /// Pulls once, which tries the rights and any proxy.
    async fn expect_readable(&self, source: &Endpoint) -> Result<(), LeftOut> {
        let client = self.instances.connect(&source.instance, Purpose::Lookup).await.map_err(RequestError::from)?;
        let route = route(&client, source).await?;
        let queue = route.and_then(|route| route.readable_queues().into_iter().next()).ok_or_else(|| closed(source))?;
        Ok(TargetQueue { client, queue }.read(0, 1, Duration::ZERO).await.map(drop)?)
    }

    /// Checks that the target could store the copies, and deliver delayed messages in a failover.
    async fn expect_usable(&self, target: &Endpoint, is_delayed: bool) -> Result<(), LeftOut> {
        let (at, failed) = (&target.instance, |error| RequestError::at(&target.instance, &error));
        let (client, masters) = client_with_masters(self.instances, at).await?;
        let exists = route(&client, target).await?.is_some();
        let lost = self.view.instances.get(self.way.0).map(|lost| lost.identity).filter(|_| is_delayed);
        let logs = Vec::from_iter(lost.into_iter().flat_map(|lost| [delivered_topic(lost), finished_topic(lost)]));
        let to_create = logs.iter().chain((!exists).then_some(&target.topic));
        let mut rights = BTreeSet::from_iter(to_create.flat_map(|topic| CREATION.for_topic(topic)));
        rights.extend(logs.iter().chain([&target.topic]).flat_map(|topic| TARGET.for_topic(topic)));
        let has_user = self.view.instances.get(at).is_some_and(|instance| instance.spec.credentials.is_some());
        let rights = if has_user { Vec::from_iter(rights) } else { Vec::new() };
        for master in &masters {
            if let Some(missing) = client.missing_rights(master, &rights).await.map_err(failed)?.first() {
                let (action, resource) = (missing.right.action, &missing.right.resource);
                return Err(LeftOut::Lacking(format!("the user of {at} lacks {action} on {resource}")));
            }
            if is_delayed
                && client.broker_limits(master).await.map_err(failed)?.is_none_or(|limits| limits.index == Some(false))
            {
                return Err(LeftOut::Lacking(format!(
                    "broker {master} of {at} hides its settings, or has messageIndexEnable off"
                )));
            }
        }
        Ok(())
    }
}

/// None if the topic is missing. Fails if a broker lets nobody read it: copies are read back too.
async fn route(client: &Client, end: &Endpoint) -> Result<Option<Arc<Route>>, LeftOut> {
    match client.refresh_route(&end.topic).await {
        Ok(route) if route.brokers.iter().all(|broker| broker.permission.is_readable()) => Ok(Some(route)),
        Ok(_) => Err(closed(end)),
        Err(Error::TopicMissing { .. }) => Ok(None),
        Err(error) => Err(RequestError::at(&end.instance, &error).into()),
    }
}

fn closed(Endpoint { instance, topic }: &Endpoint) -> LeftOut {
    LeftOut::Lacking(format!("{instance} lets nobody read topic {topic}: allow it with mqadmin updateTopicPerm"))
}

/// Topics that were left out, each with the first time and that of its next examination. The pause between two is as
/// long as the topic has been left out, because a new group has no offsets for its first seconds.
#[derive(Debug, Default)]
pub(super) struct Waiting(BTreeMap<Endpoint, (Instant, Instant)>);

impl Waiting {
    pub(super) fn is_due(&self, source: &Endpoint) -> bool {
        self.0.get(source).is_none_or(|(_, next)| *next <= Instant::now())
    }

    pub(super) fn any_is_due(&self) -> bool {
        self.0.keys().any(|source| self.is_due(source))
    }

    pub(super) fn put_off(&mut self, source: Endpoint) {
        let now = Instant::now();
        let (first, next) = self.0.entry(source).or_insert((now, now));
        *next = now + first.elapsed().min(RECHECK);
    }

    /// Has a topic examined in the next check.
    pub(super) fn keep_due(&mut self, source: Endpoint) {
        self.0.insert(source, (Instant::now(), Instant::now()));
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(&Endpoint) -> bool) {
        self.0.retain(|source, _| keeps(source));
    }
}

#[cfg(test)]
mod tests;
