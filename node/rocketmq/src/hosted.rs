//! Names and routes of an instance that serves only the requests of producers and consumers. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::error::Error;
use crate::route::Route;
use crate::shared_request::SharedRequest;

/// The topics and groups that the customer of a hosted instance has named, by their full names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hosted {
    pub topics: BTreeSet<String>,
    /// Groups of applications with the topics that they consume. An empty set stands for all.
    pub groups: BTreeMap<String, BTreeSet<String>>,
}

impl Hosted {
    pub(crate) fn consumes(&self, group: &str, topic: &str) -> bool {
        let named = self.groups.get(group).map(|topics| if topics.is_empty() { &self.topics } else { topics });
        named.is_some_and(|topics| topics.contains(topic))
    }
}

/// Routes by topic, with the time at which they were read. `None` for a topic without one.
type Answers = BTreeMap<String, (Instant, Option<Arc<Route>>)>;

/// The latest answers about the named topics.
#[derive(Default)]
pub(crate) struct SeenRoutes {
    routes: Mutex<Answers>,
    pub(crate) refresh: SharedRequest<Result<(), Error>>,
}

impl fmt::Debug for SeenRoutes {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("SeenRoutes").finish_non_exhaustive()
    }
}

impl SeenRoutes {
    pub(crate) fn note(&self, topic: &str, route: Option<Arc<Route>>) {
        self.lock().insert(topic.to_owned(), (Instant::now(), route));
    }

    pub(crate) fn keep(&self, exists: impl Fn(&str) -> bool) {
        self.lock().retain(|topic, _| exists(topic));
    }

    /// The answer about a topic, unless it is older than `age`.
    pub(crate) fn recent(&self, topic: &str, age: Duration) -> Option<Option<Arc<Route>>> {
        self.lock().get(topic).filter(|(at, _)| at.elapsed() < age).map(|(_, route)| route.clone())
    }

    /// All routes, however old, in the order of their topics.
    pub(crate) fn all(&self) -> Vec<Arc<Route>> {
        self.lock().values().filter_map(|(_, route)| route.clone()).collect()
    }

    pub(crate) fn first(&self, is_wanted: impl Fn(&Route) -> bool) -> Option<Arc<Route>> {
        self.lock().values().filter_map(|(_, route)| route.as_ref()).find(|route| is_wanted(route)).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, Answers> {
        self.routes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
