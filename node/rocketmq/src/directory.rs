//! Cache of topic routes and broker addresses, and the order of the name servers. Does no I/O.
//!
//! A route is used for [`MAX_AGE`]. An older one is still used while one caller fetches a new one, so an outage of all
//! name servers does not stop a flow whose brokers are healthy.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::route::{BrokerInfo, Route};

/// Age at which a route is refreshed.
pub(crate) const MAX_AGE: Duration = Duration::from_secs(30);

/// Minimum interval between background refreshes after a failure. Also the maximum age of a route that lacks a master,
/// because it will change soon.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// Time during which an unreachable master is skipped while a slave serves.
const AVOID_MASTER: Duration = Duration::from_secs(5);

/// Time without use after which a route makes room for new ones. Nobody asks for those of deleted topics.
const UNUSED_AFTER: Duration = Duration::from_secs(3_600);

/// Minimum interval between two searches for unused routes.
const PRUNE_INTERVAL: Duration = Duration::from_secs(300);

/// Maximum number of cached routes.
const MAX_TOPICS: usize = 100_000;

pub(crate) struct Directory {
    name_servers: Vec<Arc<str>>,
    current: AtomicUsize,
    /// Name servers that did not answer, and when they are asked beside the first one again.
    resting: Mutex<HashMap<Arc<str>, Instant>>,
    routes: Mutex<HashMap<Arc<str>, RouteEntry>>,
    pruned_at: Mutex<Instant>,
    brokers: Mutex<HashMap<Arc<str>, BrokerEntry>>,
    /// Topics whose proxy checks the message type, so copies must be marked.
    typed: Mutex<HashSet<Arc<str>>>,
}

struct RouteEntry {
    route: Arc<Route>,
    /// Time of the next refresh.
    due: Instant,
    /// A broker did not behave as the route says.
    is_stale: bool,
}

struct BrokerEntry {
    info: BrokerInfo,
    avoid_master_until: Option<Instant>,
    /// A request to the master failed since a response last named it.
    is_master_stale: bool,
}

/// A cached route.
pub(crate) struct CachedRoute {
    pub(crate) route: Arc<Route>,
    /// True if this caller must refresh the route. No other caller will for a while.
    pub(crate) refresh: bool,
}

impl Directory {
    /// Starts with the name servers only.
    pub(crate) fn new(name_servers: &[String]) -> Self {
        Self {
            name_servers: name_servers.iter().map(|address| address.as_str().into()).collect(),
            current: AtomicUsize::new(0),
            resting: Mutex::default(),
            routes: Mutex::default(),
            pruned_at: Mutex::new(Instant::now()),
            brokers: Mutex::default(),
            typed: Mutex::default(),
        }
    }

    /// All name servers, beginning with the one that answered last.
    pub(crate) fn name_servers(&self) -> Vec<Arc<str>> {
        let count = self.name_servers.len();
        let first = self.current.load(Ordering::Relaxed).checked_rem(count).unwrap_or(0);
        self.name_servers.iter().cycle().skip(first).take(count).cloned().collect()
    }

    /// Moves a name server to the front because it answered.
    pub(crate) fn answered(&self, address: &str) {
        if let Some(position) = self.name_servers.iter().position(|known| &**known == address) {
            self.current.store(position, Ordering::Relaxed);
        }
    }

    /// Notes that a name server did not answer.
    pub(crate) fn rest(&self, address: &Arc<str>) {
        lock(&self.resting).insert(Arc::clone(address), Instant::now() + RETRY_AFTER);
    }

    /// True if a name server has just failed to answer.
    pub(crate) fn rests(&self, address: &str) -> bool {
        lock(&self.resting).get(address).is_some_and(|until| Instant::now() < *until)
    }

    /// Cached route. When it is due, exactly one caller is asked to refresh it.
    pub(crate) fn cached(&self, topic: &str) -> Option<CachedRoute> {
        let mut routes = lock(&self.routes);
        let cached = routes.get_mut(topic)?;
        let now = Instant::now();
        let refresh = now >= cached.due;
        if refresh {
            cached.due = now + RETRY_AFTER;
        }
        Some(CachedRoute { route: Arc::clone(&cached.route), refresh })
    }

    /// Cached route, whatever its age.
    pub(crate) fn peek(&self, topic: &str) -> Option<Arc<Route>> {
        lock(&self.routes).get(topic).map(|cached| Arc::clone(&cached.route))
    }

    /// Cached route, unless it is marked as stale, and the number of all cached routes.
    pub(crate) fn undoubted(&self, topic: &str) -> Option<(Arc<Route>, usize)> {
        let routes = lock(&self.routes);
        routes.get(topic).filter(|cached| !cached.is_stale).map(|cached| (Arc::clone(&cached.route), routes.len()))
    }

    /// Lets a cached route count as fetched at this time.
    pub(crate) fn confirm(&self, route: &Arc<Route>, at: Instant) {
        if let Some(cached) = lock(&self.routes).get_mut(&route.topic)
            && Arc::ptr_eq(&cached.route, route)
            && !cached.is_stale
        {
            cached.due = cached.due.max(at + MAX_AGE);
        }
    }

    /// Caches a route. Returns addresses whose role as a master changed: connections to them must not be reused.
    pub(crate) fn keep(&self, route: Route) -> (Arc<Route>, Vec<Arc<str>>) {
        let route = Arc::new(route);
        let mut routes = lock(&self.routes);
        if lock(&self.pruned_at).elapsed() >= PRUNE_INTERVAL {
            routes.retain(|_, cached| cached.due.elapsed() < UNUSED_AFTER);
            *lock(&self.pruned_at) = Instant::now();
        }
        if routes.len() >= MAX_TOPICS && !routes.contains_key(&route.topic) {
            routes.clear();
        }
        let is_whole = route.brokers.iter().all(|entry| entry.broker.master.is_some());
        let due = Instant::now() + if is_whole { MAX_AGE } else { RETRY_AFTER };
        routes.insert(Arc::clone(&route.topic), RouteEntry { route: Arc::clone(&route), due, is_stale: false });
        drop(routes);
        // A route without a master may only reflect one topic's view of an acting master, so it does not override other
        // responses.
        let named = route.brokers.iter().map(|entry| &entry.broker);
        let changed =
            self.update_brokers(named.filter(|info| info.master.is_some() || self.broker(&info.name).is_none()));
        (route, changed)
    }

    /// Makes a route due now because one of its brokers did not behave as the route says. At most once per
    /// [`RETRY_AFTER`], however many callers report it.
    pub(crate) fn mark_stale(&self, topic: &str) {
        if let Some(cached) = lock(&self.routes).get_mut(topic) {
            let now = Instant::now();
            cached.is_stale = true;
            if cached.due > now + RETRY_AFTER {
                cached.due = now;
            }
        }
    }

    /// True if a proxy refused a message of this topic because of its type.
    pub(crate) fn is_typed(&self, topic: &str) -> bool {
        lock(&self.typed).contains(topic)
    }

    /// Marks a topic whose proxy refused a message because of its type.
    pub(crate) fn mark_typed(&self, topic: &Arc<str>) {
        let mut typed = lock(&self.typed);
        if typed.len() >= MAX_TOPICS {
            typed.clear();
        }
        typed.insert(Arc::clone(topic));
    }

    /// Removes the route of a deleted topic.
    pub(crate) fn forget(&self, topic: &str) {
        lock(&self.routes).remove(topic);
    }

    /// Caches broker addresses. Returns addresses that gained or lost the role of master.
    pub(crate) fn update_brokers<'a>(&self, brokers: impl IntoIterator<Item = &'a BrokerInfo>) -> Vec<Arc<str>> {
        let brokers: Vec<&BrokerInfo> = brokers.into_iter().collect();
        let mut known = lock(&self.brokers);
        let mut changed = Vec::new();
        for info in brokers {
            match known.get_mut(&info.name) {
                Some(entry) if entry.info == *info => entry.is_master_stale = false,
                Some(entry) => {
                    if entry.info.master != info.master {
                        // Both the old master and the slave that was promoted.
                        changed.extend(entry.info.master.clone());
                        changed.extend(info.master.clone());
                        entry.avoid_master_until = None;
                    }
                    entry.info = info.clone();
                    entry.is_master_stale = false;
                }
                None => {
                    let entry = BrokerEntry { info: info.clone(), avoid_master_until: None, is_master_stale: false };
                    known.insert(Arc::clone(&info.name), entry);
                }
            }
        }
        changed
    }

    /// Addresses of a broker, from the last response that named it.
    pub(crate) fn broker(&self, name: &str) -> Option<BrokerInfo> {
        lock(&self.brokers).get(name).map(|known| known.info.clone())
    }

    /// Names of the brokers that are listed at an address, as master or slave. Several at a proxy.
    pub(crate) fn names_at(&self, address: &str) -> Vec<Arc<str>> {
        let is_there = |info: &BrokerInfo| {
            let mut listed = info.master.iter().chain(info.slaves.values());
            listed.any(|listed| **listed == *address)
        };
        let known = lock(&self.brokers);
        known.iter().filter(|(_, entry)| is_there(&entry.info)).map(|(name, _)| Arc::clone(name)).collect()
    }

    pub(crate) fn master(&self, name: &str) -> Option<Arc<str>> {
        lock(&self.brokers).get(name).and_then(|known| known.info.master.clone())
    }

    /// Master of a broker, unless a request to it failed since a response last named it.
    pub(crate) fn fresh_master(&self, name: &str) -> Option<Arc<str>> {
        let known = lock(&self.brokers);
        known.get(name).filter(|known| !known.is_master_stale).and_then(|known| known.info.master.clone())
    }

    /// Marks the master as uncertain after a failed request. It may have changed.
    pub(crate) fn mark_master_stale(&self, name: &str) {
        if let Some(known) = lock(&self.brokers).get_mut(name) {
            known.is_master_stale = true;
        }
    }

    /// Skips an unreachable master for a while.
    pub(crate) fn avoid_master(&self, name: &str) {
        if let Some(known) = lock(&self.brokers).get_mut(name) {
            known.avoid_master_until = Some(Instant::now() + AVOID_MASTER);
        }
    }

    /// True while the master is skipped.
    pub(crate) fn master_is_avoided(&self, name: &str) -> bool {
        let known = lock(&self.brokers);
        known.get(name).and_then(|known| known.avoid_master_until).is_some_and(|until| Instant::now() < until)
    }
}

/// Ignores poisoning: operations on the guarded map cannot stop half-way, so its content is still valid.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::route::{BrokerRoute, Permission};

    fn info(master: Option<&str>) -> BrokerInfo {
        BrokerInfo {
            name: "a".into(),
            cluster: "c".into(),
            master: master.map(Into::into),
            slaves: BTreeMap::from([(1, "h:9".into())]),
        }
    }

    fn route(master: Option<&str>) -> Route {
        let entry = BrokerRoute {
            broker: info(master),
            read_queues: 1,
            write_queues: 1,
            permission: Permission::READ_WRITE,
            topic_sys_flag: 0,
        };
        Route { topic: "t".into(), brokers: vec![entry], is_proxied: false, order: None }
    }

    #[tokio::test(start_paused = true)]
    async fn unused_routes_make_room() {
        let directory = Directory::new(&[]);
        for number in 0..1_000 {
            directory.keep(Route { topic: number.to_string().into(), ..route(None) });
            tokio::time::advance(UNUSED_AFTER / 10).await;
        }
        assert!(lock(&directory.routes).len() <= 11 && directory.peek("991").is_some());
    }

    #[test]
    fn the_name_server_that_answered_is_asked_first() {
        let directory = Directory::new(&["x:1".into(), "y:1".into(), "z:1".into()]);
        directory.answered("y:1");
        let order: Vec<_> = directory.name_servers().iter().map(ToString::to_string).collect();
        assert_eq!(order, ["y:1", "z:1", "x:1"]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_old_route_is_refreshed_by_one_caller_and_used_by_all() {
        let directory = Directory::new(&["x:1".into()]);
        assert!(directory.cached("t").is_none());
        directory.keep(route(Some("h:1")));
        assert!(!directory.cached("t").unwrap().refresh);
        tokio::time::advance(MAX_AGE).await;
        assert!(directory.cached("t").unwrap().refresh);
        assert!(!directory.cached("t").unwrap().refresh);
        tokio::time::advance(RETRY_AFTER).await;
        assert!(directory.cached("t").unwrap().refresh);
    }

    #[tokio::test(start_paused = true)]
    async fn a_route_without_a_master_is_fetched_again_soon() {
        let directory = Directory::new(&["x:1".into()]);
        directory.keep(route(None));
        assert!(!directory.cached("t").unwrap().refresh);
        tokio::time::advance(RETRY_AFTER).await;
        assert!(directory.cached("t").unwrap().refresh);
    }

    #[test]
    fn a_changed_master_is_reported_with_both_addresses() {
        let directory = Directory::new(&["x:1".into()]);
        assert!(directory.keep(route(Some("h:1"))).1.is_empty());
        assert!(directory.keep(route(Some("h:1"))).1.is_empty());
        let changed: Vec<_> = directory.keep(route(Some("h:2"))).1.iter().map(ToString::to_string).collect();
        assert_eq!(changed, ["h:1", "h:2"]);
        assert!(directory.keep(route(None)).1.is_empty());
        assert_eq!(directory.master("a").as_deref(), Some("h:2"));
        assert_eq!(directory.update_brokers([&info(None)]).len(), 1);
        assert_eq!(directory.master("a"), None);
    }

    #[tokio::test(start_paused = true)]
    async fn an_avoided_master_is_tried_again_later_and_a_new_one_at_once() {
        let directory = Directory::new(&["x:1".into()]);
        directory.keep(route(Some("h:1")));
        directory.avoid_master("a");
        assert!(directory.master_is_avoided("a"));
        tokio::time::advance(AVOID_MASTER).await;
        assert!(!directory.master_is_avoided("a"));
        directory.avoid_master("a");
        directory.keep(route(Some("h:2")));
        assert!(!directory.master_is_avoided("a"));
    }
}
