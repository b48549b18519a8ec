//! Lists, creates and closes at a hosted instance through the [`Management`] of its vendor.
//!
//! Vendors limit and bill these requests, so answers are kept. While the API fails, the last ones stay in use: copying
//! and moves go on without it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};

use super::Client;
use super::topic::{MESSAGE_TYPE, TopicSettings};
use crate::error::Error;
use crate::management::{Delivery, Managed, Management, Subscriptions};
use crate::route::Route;

/// Age at which topics and groups are listed again, and at which the topics of a group are asked for again.
const LIST_AGE: Duration = Duration::from_secs(60);
const SUBSCRIPTIONS_AGE: Duration = Duration::from_secs(300);

/// Time for which the failure of the first listing answers further callers.
const FAILURE_AGE: Duration = Duration::from_secs(15);

/// Time for which callers wait for newer answers than those that there are.
const PATIENCE: Duration = Duration::from_secs(3);

/// A change has to show in the route within so many pauses. Proxies keep a route for 20 s.
const ROUTE_PAUSE: Duration = Duration::from_secs(1);
const ROUTE_PAUSES: usize = 25;

impl Client {
    /// True if a vendor's API lists and creates its topics and groups.
    #[must_use]
    pub fn is_managed(&self) -> bool {
        self.inner.settings.management.is_some()
    }

    /// True if topics can be closed to producers.
    #[must_use]
    pub fn can_close(&self) -> bool {
        self.management().map_or(!self.is_hosted(), Management::can_close)
    }

    pub fn management(&self) -> Option<&dyn Management> {
        let own = self.inner.settings.management.as_ref()?;
        Some(&**self.managed().api.get_or_init(|| Arc::clone(own)))
    }

    pub(super) fn managed(&self) -> &Managed {
        &self.inner.settings.inventory.managed
    }

    /// Lists topics and groups if that is due. Fails only if they were never listed.
    pub(super) async fn follow_lists(&self) -> Result<(), Error> {
        let Some(api) = self.management() else { return Ok(()) };
        let _turn = self.managed().listing.lock().await;
        let (asked_at, took, failure) = {
            let known = self.managed().known();
            (known.asked_at, known.took, known.failure.clone())
        };
        let Some(took) = took else {
            if let Some((_, error)) = failure.filter(|(at, _)| at.elapsed() < FAILURE_AGE) {
                return Err(error);
            }
            let read = self.read_lists(api).await;
            self.managed().known().failure = read.clone().err().map(|error| (Instant::now(), error));
            return read;
        };
        if asked_at.is_none_or(|at| at.elapsed() >= LIST_AGE) {
            let error = match timeout(PATIENCE + took * 2, self.read_lists(api)).await {
                Ok(read) => read.err().map(|error| error.to_string()),
                Err(late) => Some(late.to_string()),
            };
            if let Some(error) = error {
                self.managed().known().asked_at = Some(Instant::now());
                tracing::warn!(error, "the management API does not list topics and groups; new ones are not seen");
            }
        }
        Ok(())
    }

    async fn read_lists(&self, api: &dyn Management) -> Result<(), Error> {
        let began = Instant::now();
        let (topics, groups) = tokio::try_join!(api.topics(), api.groups())?;
        self.inner.settings.inventory.named.keep(|topic| topics.contains_key(topic));
        let mut known = self.managed().known();
        known.replace(topics, groups);
        (known.asked_at, known.took) = (Some(began), Some(began.elapsed()));
        Ok(())
    }

    /// Asks for the topics of all new groups, and of older ones for a moment. The offsets of a new one are searched for
    /// if that tells nothing.
    pub(super) async fn follow_subscriptions(&self) {
        let Some(api) = self.management() else { return };
        let _turn = self.managed().subscribing.lock().await;
        let mut due = Vec::from_iter(self.managed().known().groups.iter().filter_map(|(group, known)| {
            let is_due = known.asked_at.is_none_or(|at| at.elapsed() >= SUBSCRIPTIONS_AGE);
            (is_due && group != self.own_group()).then(|| (known.asked_at, group.clone()))
        }));
        due.sort();
        let deadline = Instant::now() + PATIENCE;
        for (asked_at, group) in due {
            if asked_at.is_some() && Instant::now() >= deadline {
                break;
            }
            let topics = timeout(PATIENCE, api.subscriptions(&group)).await.ok().and_then(Result::ok).flatten();
            if let Some(known) = self.managed().known().groups.get_mut(&group) {
                if asked_at.is_none() && topics.is_none() && known.topics.is_empty() {
                    known.searched = Some(BTreeSet::new());
                }
                known.asked_at = Some(Instant::now());
                known.topics.extend(topics.into_iter().flatten());
            }
        }
    }

    /// Has the offsets of a group in a topic read from now on. Returns true if they were not.
    pub fn note_subscription(&self, group: &str, topic: &str) -> bool {
        let mut known = self.managed().known();
        let topics = known.groups.get_mut(group).map(|known| &mut known.topics);
        topics.is_some_and(|topics| !topics.contains(topic) && topics.insert(topic.to_owned()))
    }

    /// Creates a topic unless it exists, and waits until its route stops growing.
    pub(super) async fn create_managed_topic(
        &self,
        api: &dyn Management,
        topic: &str,
        settings: &TopicSettings,
    ) -> Result<(), Error> {
        self.follow_lists().await?;
        let message_type = settings.attributes.get(MESSAGE_TYPE).map_or("NORMAL", String::as_str);
        let is_listed = || self.managed().known().topics.contains_key(topic);
        if !is_listed() {
            self.unless_present(api, api.create_topic(topic, message_type).await, is_listed).await?;
        }
        self.managed().known().topics.entry(topic.to_owned()).or_insert_with(|| message_type.to_owned());
        let mut before = 0;
        let is_settled = |route: &Route| std::mem::replace(&mut before, route.brokers.len()) == route.brokers.len();
        self.wait_for_route(topic, is_settled).await.then_some(()).ok_or(Error::TopicMissing { topic: topic.into() })
    }

    /// Creates a group unless it exists. The vendor does that at all brokers.
    pub(super) async fn create_managed_group(&self, api: &dyn Management, settings: &Value) -> Result<(), Error> {
        let group = settings.get("groupName").and_then(Value::as_str).unwrap_or_default();
        self.follow_lists().await?;
        let _turn = self.managed().creating.lock().await;
        let is_listed = || self.managed().known().groups.contains_key(group);
        if is_listed() {
            return Ok(());
        }
        let is_ordered = settings.get("consumeMessageOrderly").and_then(Value::as_bool).unwrap_or_default();
        let retries = settings.get("retryMaxTimes").and_then(Value::as_u64).unwrap_or(Delivery::default().retries);
        self.unless_present(api, api.create_group(group, Delivery { is_ordered, retries }).await, is_listed).await?;
        let unused = || Subscriptions { asked_at: Some(Instant::now()), ..Subscriptions::default() };
        self.managed().known().groups.entry(group.to_owned()).or_insert_with(unused);
        Ok(())
    }

    /// Drops the error of a creation if somebody else was first, or only the answer was lost.
    async fn unless_present(
        &self,
        api: &dyn Management,
        created: Result<(), Error>,
        is_listed: impl Fn() -> bool,
    ) -> Result<(), Error> {
        let Err(error) = created else { return Ok(()) };
        let _turn = self.managed().listing.lock().await;
        let is_recent = self.managed().known().asked_at.is_some_and(|at| at.elapsed() < PATIENCE);
        if !is_recent {
            self.read_lists(api).await?;
        }
        if is_listed() { Ok(()) } else { Err(error) }
    }

    /// Opens or closes a topic at all brokers, and refuses other changes.
    ///
    /// Only routes tell whether a topic is closed, and one that seems open would never be opened again. So it stays
    /// closed only if its route shows that.
    pub(super) async fn change_hosted_topic(
        &self,
        broker: &str,
        topic: &str,
        settings: &TopicSettings,
    ) -> Result<(), Error> {
        let (refusal, writable) = (Error::NotChanged(format!("topic {topic}")), settings.permission.is_writable());
        let Some(api) = self.management().filter(|api| api.can_close()) else { return Err(refusal) };
        let route = self.refresh_route(topic).await?;
        if route.broker(broker).is_none_or(|entry| entry.write_queues != settings.write_queues) {
            return Err(refusal);
        }
        let is_done = |route: &Route| route.brokers.iter().any(|entry| entry.permission.is_writable()) == writable;
        if is_done(&route) {
            return Ok(());
        }
        api.set_writable(topic, writable).await?;
        if self.wait_for_route(topic, is_done).await {
            return Ok(());
        }
        if !writable {
            api.set_writable(topic, true).await?;
        }
        Err(refusal)
    }

    async fn wait_for_route(&self, topic: &str, mut is_done: impl FnMut(&Route) -> bool) -> bool {
        for _ in 0..ROUTE_PAUSES {
            if self.refresh_route(topic).await.is_ok_and(|route| is_done(&route)) {
                return true;
            }
            sleep(ROUTE_PAUSE).await;
        }
        false
    }

    /// Attributes of a topic, as far as the vendor lists them.
    pub(super) fn listed_attributes(&self, topic: &str) -> BTreeMap<String, String> {
        let message_type = self.managed().known().topics.get(topic).cloned();
        message_type.map(|value| (MESSAGE_TYPE.to_owned(), value)).into_iter().collect()
    }
}
