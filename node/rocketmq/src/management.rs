//! The API with which a vendor lets its customers administer a hosted instance, and what it has told so far.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::Instant;

use crate::connected::ConnectedGroup;
use crate::error::Error;

pub type Answer<'a, T> = BoxFuture<'a, Result<T, Error>>;

/// Takes the place of the requests of administrators. All names are full ones, as brokers know them.
pub trait Management: fmt::Debug + Send + Sync {
    /// All topics, each with its `message.type`.
    fn topics(&self) -> Answer<'_, BTreeMap<String, String>>;

    fn groups(&self) -> Answer<'_, BTreeSet<String>>;

    /// Topics that a group consumes; `None` if the vendor tells them only while it has consumers, and it has none.
    fn subscriptions<'a>(&'a self, group: &'a str) -> Answer<'a, Option<BTreeSet<String>>>;

    /// Consumers of a group, without their subscriptions.
    fn consumers<'a>(&'a self, group: &'a str) -> Answer<'a, ConnectedGroup>;

    fn create_topic<'a>(&'a self, topic: &'a str, message_type: &'a str) -> Answer<'a, ()>;

    fn create_group<'a>(&'a self, group: &'a str, delivery: Delivery) -> Answer<'a, ()>;

    /// True if [`Self::set_writable`] is supported.
    fn can_close(&self) -> bool;

    fn set_writable<'a>(&'a self, topic: &'a str, writable: bool) -> Answer<'a, ()>;
}

/// Settings of a new group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Delivery {
    pub is_ordered: bool,
    pub retries: u64,
}

impl Default for Delivery {
    /// As in Apache's `SubscriptionGroupConfig`.
    fn default() -> Self {
        Self { is_ordered: false, retries: 16 }
    }
}

/// Shared by the clients of an instance on one node.
#[derive(Debug, Default)]
pub(crate) struct Managed {
    /// That of the first client, so that all keep to one rate of requests.
    pub(crate) api: OnceLock<Arc<dyn Management>>,
    /// Held while the lists are read, and while subscriptions are.
    pub(crate) listing: tokio::sync::Mutex<()>,
    pub(crate) subscribing: tokio::sync::Mutex<()>,
    /// Held while a group is created, which is asked for once for each broker.
    pub(crate) creating: tokio::sync::Mutex<()>,
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
pub(crate) struct Known {
    /// Time of the last attempt to read the lists, and the time that they took when they were last read.
    pub(crate) asked_at: Option<Instant>,
    pub(crate) took: Option<Duration>,
    /// The last failure, until they have been read once.
    pub(crate) failure: Option<(Instant, Error)>,
    pub(crate) topics: BTreeMap<String, String>,
    pub(crate) groups: BTreeMap<String, Subscriptions>,
}

/// Topics in which the offsets of a group are read. None is forgotten while it exists, because offsets stay too.
#[derive(Debug, Default)]
pub(crate) struct Subscriptions {
    pub(crate) topics: BTreeSet<String>,
    pub(crate) asked_at: Option<Instant>,
    /// Set if nothing has told its topics, so that its offsets have to be looked for: the pairs of a topic and a broker
    /// where it has none.
    pub(crate) searched: Option<BTreeSet<(Arc<str>, Arc<str>)>>,
}

impl Managed {
    pub(crate) fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Known {
    pub(crate) fn may_have(&self, topic: &str) -> bool {
        self.took.is_none() || self.topics.contains_key(topic)
    }

    pub(crate) fn replace(&mut self, topics: BTreeMap<String, String>, groups: BTreeSet<String>) {
        self.groups.retain(|group, _| groups.contains(group));
        for group in groups {
            self.groups.entry(group).or_default().topics.retain(|topic| topics.contains_key(topic));
        }
        self.topics = topics;
    }
}
