//! Brokers of a registered instance, as the committed state knows them. Clients accept no others.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{InstanceIdentity, Timestamp};
use causeway_core::instance::{Instance, StoreMark};
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::{BrokerInfo, KnownBrokers, Route, StoredMessage};
use tokio::sync::watch;
use tokio::time::Instant;

/// Time after which the same brokers are verified again.
const VERIFY_AFTER: Duration = Duration::from_secs(20);

/// Part of the known brokers that a client relies on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BrokerTrust {
    /// Names, clusters and stored messages.
    Committed,
    /// Names and clusters as the name servers list them, to find out which broker is which.
    Listed,
}

pub(super) struct CommittedBrokers {
    pub(super) view: watch::Receiver<Arc<State>>,
    pub(super) instance: Name,
    pub(super) trust: BrokerTrust,
}

impl fmt::Debug for CommittedBrokers {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "brokers of {} ({:?})", self.instance, self.trust)
    }
}

impl KnownBrokers for CommittedBrokers {
    fn cluster(&self) -> Option<String> {
        let view = self.view.borrow();
        let instance = view.instances.get(&self.instance).filter(|_| self.trust == BrokerTrust::Committed);
        instance.and_then(cluster_of).map(str::to_owned)
    }

    fn stored(&self, broker: &str) -> Vec<StoredMessage> {
        let view = self.view.borrow();
        let instance = view.instances.get(&self.instance).filter(|_| self.trust == BrokerTrust::Committed);
        let known = instance.and_then(|instance| instance.brokers.get(broker));
        // The newest is the least likely to have expired.
        known.iter().flat_map(|known| known.marks.iter().rev()).map(stored_message).collect()
    }
}

/// Listed brokers that may be known under another name, each with the reason. Their queues are not copied yet.
pub type Unconfirmed = BTreeMap<String, RequestError>;

/// Results of verifications a short time ago, so that many streams of an instance share one.
#[derive(Default)]
pub(crate) struct VerifiedLists {
    results: Mutex<BTreeMap<InstanceIdentity, Verified>>,
    turns: Mutex<BTreeMap<Way, Arc<Turn>>>,
    renewals: Mutex<BTreeMap<InstanceIdentity, Arc<tokio::sync::Mutex<()>>>>,
}

/// An instance, and the network that replaces its own.
type Way = (InstanceIdentity, Option<Name>);

/// Held during a verification. Has the last error that was not noted as a result, and its time.
type Turn = tokio::sync::Mutex<Option<(Instant, RequestError)>>;

struct Verified {
    at: Instant,
    /// The instance as it was then.
    instance: Instance,
    listed: Vec<BrokerInfo>,
    result: Result<Unconfirmed, RequestError>,
}

impl VerifiedLists {
    /// Returns a recent result for these brokers, or that of `verify`. Only one verification runs at a time, because it
    /// goes through all partitions. Callers that have waited for it share its error too.
    pub(crate) async fn get(
        &self,
        instance: &Instance,
        network: Option<&Name>,
        listed: &[BrokerInfo],
        verify: impl Future<Output = Result<Unconfirmed, RequestError>>,
    ) -> Result<Unconfirmed, RequestError> {
        let (called, key) = (Instant::now(), (instance.identity, network.cloned()));
        let turn = Arc::clone(self.turns.lock().unwrap_or_else(PoisonError::into_inner).entry(key).or_default());
        let mut failure = turn.lock().await;
        if let Some(result) = self.recent(instance, listed) {
            return result;
        }
        if let Some((_, error)) = failure.as_ref().filter(|(at, _)| *at > called) {
            return Err(error.clone());
        }
        let result = verify.await;
        match &result {
            // Such a failure may end at any time.
            Err(error) if error.code != ErrorCode::OtherBroker => *failure = Some((Instant::now(), error.clone())),
            _ => self.note(instance, listed.to_vec(), result.clone()),
        }
        result
    }

    /// Runs `renew`, unless another caller is doing that for the instance. Then it waits for that one.
    pub(crate) async fn renew(&self, instance: &Instance, renew: impl Future) {
        let renewals = || self.renewals.lock().unwrap_or_else(PoisonError::into_inner);
        let renewal = Arc::clone(renewals().entry(instance.identity).or_default());
        match renewal.try_lock() {
            Ok(_turn) => drop(renew.await),
            Err(_) => drop(renewal.lock().await),
        }
    }

    /// Result for the same brokers. A doubt counts only until something else is known of the instance.
    fn recent(&self, instance: &Instance, listed: &[BrokerInfo]) -> Option<Result<Unconfirmed, RequestError>> {
        let verified = self.results.lock().unwrap_or_else(PoisonError::into_inner);
        let known = verified.get(&instance.identity)?;
        let is_clear = known.result.as_ref().is_ok_and(Unconfirmed::is_empty);
        let is_same = known.listed == listed && (is_clear || known.instance == *instance);
        (is_same && known.at.elapsed() < VERIFY_AFTER).then(|| known.result.clone())
    }

    /// True if a recent verification has left no doubt about any of the brokers of a route.
    pub(crate) fn covers(&self, instance: &Instance, route: &Route) -> bool {
        let verified = self.results.lock().unwrap_or_else(PoisonError::into_inner);
        verified.get(&instance.identity).is_some_and(|known| {
            known.at.elapsed() < VERIFY_AFTER
                && known.result.as_ref().is_ok_and(Unconfirmed::is_empty)
                && route.brokers.iter().all(|entry| known.listed.contains(&entry.broker))
        })
    }

    fn note(&self, instance: &Instance, listed: Vec<BrokerInfo>, result: Result<Unconfirmed, RequestError>) {
        let known = Verified { at: Instant::now(), instance: instance.clone(), listed, result };
        self.results.lock().unwrap_or_else(PoisonError::into_inner).insert(instance.identity, known);
    }
}

/// RocketMQ cluster of an instance: the configured one, or that of its known brokers. None if it is not known, or if
/// the brokers belong to several.
#[must_use]
pub fn cluster_of(instance: &Instance) -> Option<&str> {
    if let Some(cluster) = &instance.spec.cluster {
        return Some(cluster);
    }
    let known = instance.brokers.values().map(|broker| broker.cluster.as_str());
    let clusters: BTreeSet<&str> = known.filter(|cluster| !cluster.is_empty()).collect();
    clusters.first().copied().filter(|_| clusters.len() == 1)
}

/// True if both instances are the same RocketMQ cluster according to their settings. Addresses are comparable only
/// within one network. Clusters with different names may share name servers.
#[must_use]
pub fn are_one_cluster(view: &State, one: &Name, other: &Name) -> bool {
    let (Some(one), Some(other)) = (view.instances.get(one), view.instances.get(other)) else { return false };
    if cluster_of(one).zip(cluster_of(other)).is_some_and(|(one, other)| one != other) {
        return false;
    }
    let (one, other) = (&one.spec, &other.spec);
    let knows = |server| other.name_servers.contains(server) || other.administration.contains(server);
    one.network == other.network && one.name_servers.iter().chain(&one.administration).any(knows)
}

/// Names under which the cluster of an instance is registered, including this one.
#[must_use]
pub fn aliases<'a>(view: &'a State, instance: &Name) -> BTreeSet<&'a Name> {
    view.instances.keys().filter(|other| *other == instance || are_one_cluster(view, instance, other)).collect()
}

/// The form that the client compares.
pub(crate) fn stored_message(mark: &StoreMark) -> StoredMessage {
    let StoreMark { topic, queue, offset, position, stored_at } = mark.clone();
    StoredMessage { topic, queue, offset, position, stored_at: stored_at.0 }
}

/// The form that is committed.
pub(crate) fn store_mark(message: StoredMessage) -> StoreMark {
    let StoredMessage { topic, queue, offset, position, stored_at } = message;
    StoreMark { topic, queue, offset, position, stored_at: Timestamp(stored_at) }
}

#[cfg(test)]
mod tests {
    use causeway_core::instance::KnownBroker;
    use causeway_test_support::replica::{Replica, name};

    use super::*;

    #[test]
    fn the_cluster_is_the_configured_one_or_that_of_all_known_brokers() {
        let mut instance = Replica::with_partitions(0).state.instances[&name("qingdao")].clone();
        assert_eq!(cluster_of(&instance), None);
        for (broker, cluster, expected) in [("a", "", None), ("b", "mine", Some("mine")), ("c", "other", None)] {
            let known = KnownBroker { cluster: cluster.to_owned(), marks: Vec::new() };
            instance.brokers.insert(broker.to_owned(), known);
            assert_eq!(cluster_of(&instance), expected, "{broker}");
        }
        instance.spec.cluster = Some("mine".to_owned());
        assert_eq!(cluster_of(&instance), Some("mine"));
    }
}
