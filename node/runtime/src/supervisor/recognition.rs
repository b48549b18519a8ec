//! Finds out which broker is which, by what they store, and commits it.
//!
//! | broker in the cluster list | its store | action |
//! |---|---|---|
//! | known | has its known messages | records newer messages now and then |
//! | known or new | has those of a known broker that is gone or does not answer | renames that one |
//! | new | has those of a known broker that still answers, or cannot be compared | its queues wait |
//! | known | was emptied, and perhaps filled again | records it anew |
//! | known | has older messages in the place of the known ones | an operator decides |
//! | new | a known broker is gone, and none of its messages is left to compare | an operator decides |
//! | new | anything else | records it |
//!
//! Partitions of a renamed broker go on where they stopped. While an operator has to decide, no queues are added, so
//! that nothing is copied twice. Every node does this: a report that comes late changes nothing.
//!
//! Name servers list a lost broker for up to two minutes, so an old name and a new one can be listed together. Proxies
//! list no brokers: there the route of a topic takes the place of the list, and only renames are recorded.

mod proof;
#[cfg(test)]
mod tests;

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use causeway_core::command::{BrokerChange, Command, RenamedBroker};
use causeway_core::error_code::ErrorCode;
use causeway_core::instance::{Instance, KnownBroker, MAXIMUM_STORE_MARKS, StoreMark};
use causeway_core::name::Name;
use causeway_core::network::InstanceRoute;
use causeway_core::outcome::Outcome;
use causeway_core::state::State;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::{BrokerInfo, Class, Client, Queue, Route, StoredMessage};
use futures::future::join_all;

use self::proof::{Proof, Store, Use, compare, proofs, uses};
use crate::connections::known_brokers::{Unconfirmed, cluster_of, store_mark};
use crate::connections::{ClientPool, Purpose};
use crate::proposer::Proposer;

/// Age of the newest known message at which newer ones are recorded, in ms. Brokers keep messages for days.
const RENEW_AFTER: i64 = 3_600_000;

/// Number of brokers asked concurrently.
const CONCURRENCY: usize = 32;

/// Maximum number of queues of a broker that are searched for messages. Many are empty.
const SAMPLED_QUEUES: usize = 8;

/// Verifies the brokers of an instance, and commits what changed. `route` is used if the instance lists no brokers.
///
/// # Errors
/// [`RequestError`] if it is not clear which brokers belong to the instance, or which one a broker is.
pub async fn recognise<P: Proposer>(
    proposer: &P,
    instances: &Arc<ClientPool>,
    way: InstanceRoute<'_>,
    route: Option<&Route>,
) -> Result<Unconfirmed, RequestError> {
    let view = proposer.view();
    let Some(instance) = view.instances.get(way.instance).filter(|_| !view.uses_grpc(way.instance)) else {
        return Ok(Unconfirmed::new());
    };
    let client = instances.connect(way, Purpose::Recognise).await?;
    let failed = |error| RequestError::at(way.instance, &error);
    let listed = if client.is_hosted() { None } else { Some(client.brokers().await) };
    let listed = match listed {
        Some(Ok(listed)) => listed,
        Some(Err(error))
            if matches!(error.class(), None | Some(Class::Busy | Class::Unavailable | Class::Authentication)) =>
        {
            return Err(failed(error));
        }
        // Proxies list no brokers, and a hosted instance shows only those of the named topics.
        _ => {
            let Some(Route { topic, .. }) = route else { return Ok(Unconfirmed::new()) };
            // Asked again, because this client has to learn the addresses too.
            let route = client.refresh_route(topic).await.map_err(failed)?;
            let listed = route.brokers.iter().map(|entry| entry.broker.clone()).collect();
            return BrokerCheck { view: &view, instance, client, listed, topic: Some(topic) }.run(proposer).await;
        }
    };
    let verify = async {
        let listed = of_instance(&view, instance, listed.clone())?;
        BrokerCheck { view: &view, instance, client, listed, topic: None }.run(proposer).await
    };
    instances.verified.get(instance, way.network, &listed, Box::pin(verify)).await
}

/// Drops brokers of other clusters from a list.
///
/// # Errors
/// [`RequestError`] that names the clusters if nothing says which one is meant, or if that one is not there.
fn of_instance(view: &State, instance: &Instance, listed: Vec<BrokerInfo>) -> Result<Vec<BrokerInfo>, RequestError> {
    let used = LazyCell::new(|| BTreeSet::from_iter(uses(view, instance).map(|used| used.broker)));
    let is_known = |broker: &BrokerInfo| instance.brokers.contains_key(&*broker.name) || used.contains(&*broker.name);
    let all: BTreeSet<String> = listed.iter().map(|broker| broker.cluster.clone()).collect();
    let known = cluster_of(instance);
    let clusters = match known {
        Some(cluster) => BTreeSet::from([cluster.to_owned()]),
        None if all.len() > 1 => {
            let in_use: BTreeSet<String> =
                listed.iter().filter(|broker| is_known(broker)).map(|broker| broker.cluster.clone()).collect();
            // While a cluster gets another name, its brokers are in two, and all of them are known.
            let is_renamed = || listed.iter().all(|broker| instance.brokers.contains_key(&*broker.name));
            if in_use.is_empty() || (in_use.len() > 1 && !is_renamed()) {
                return Err(several_clusters(&instance.spec.name, &all));
            }
            in_use
        }
        None => all.clone(),
    };
    // The cluster of a known broker may have another name by now.
    let is_ours = |broker: &BrokerInfo| clusters.contains(&broker.cluster) || is_known(broker);
    let ours: Vec<BrokerInfo> = listed.into_iter().filter(is_ours).collect();
    match known {
        Some(cluster) if ours.is_empty() && !all.is_empty() => Err(no_such_cluster(&instance.spec.name, cluster, &all)),
        _ => Ok(ours),
    }
}

/// True if a partition reads from a broker, or writes to it.
#[must_use]
pub fn is_used(view: &State, instance: &Instance, broker: &str) -> bool {
    uses(view, instance).any(|used| used.broker == broker)
}

/// Error for an instance whose name servers know several RocketMQ clusters.
fn several_clusters(instance: &Name, clusters: &BTreeSet<String>) -> RequestError {
    let names: Vec<&str> = clusters.iter().map(String::as_str).collect();
    let why = format!(
        "the name servers of instance {instance} know several RocketMQ clusters: {}; say which one it is with: \
         causeway instance update {instance} --cluster NAME",
        names.join(", ")
    );
    RequestError { code: ErrorCode::OtherBroker, why }
}

/// Error for an instance whose name servers know only brokers of other clusters, under names that are not known.
fn no_such_cluster(instance: &Name, cluster: &str, clusters: &BTreeSet<String>) -> RequestError {
    let names: Vec<&str> = clusters.iter().map(String::as_str).collect();
    let why = format!(
        "the name servers of instance {instance} list no broker of RocketMQ cluster {cluster}, only of {}; if that is \
         its new name: causeway instance update {instance} --cluster NAME",
        names.join(", ")
    );
    RequestError { code: ErrorCode::OtherBroker, why }
}

/// Brokers of an instance as they are now.
struct BrokerCheck<'a> {
    view: &'a State,
    instance: &'a Instance,
    client: Client,
    listed: Vec<BrokerInfo>,
    /// Set if `listed` has only the brokers of this topic.
    topic: Option<&'a str>,
}

#[derive(Default)]
struct Changes {
    /// Brokers by their previous names.
    renamed: BTreeMap<String, BrokerInfo>,
    /// Known names with a store that was emptied.
    emptied: BTreeSet<Arc<str>>,
    unconfirmed: Unconfirmed,
}

impl Changes {
    fn rename(&mut self, from: String, to: &BrokerInfo, missing: &mut Vec<&str>) {
        missing.retain(|name| *name != from);
        self.renamed.insert(from, to.clone());
    }

    /// Drops renames to a name that stays in use and has no marks, as after `accept-broker`. They would be refused, and
    /// accepting the broker once more would change nothing.
    fn keep_accepted(&mut self, instance: &Instance) {
        let freed = BTreeSet::from_iter(self.renamed.keys().cloned());
        let stays =
            |name: &str| !freed.contains(name) && instance.brokers.get(name).is_some_and(|it| it.marks.is_empty());
        let kept = self.renamed.extract_if(.., |_, to| stays(&to.name));
        self.emptied.extend(kept.map(|(_, to)| to.name));
    }
}

impl BrokerCheck<'_> {
    async fn run<P: Proposer>(&self, proposer: &P) -> Result<Unconfirmed, RequestError> {
        let changes = self.changes().await?;
        let recorded = if self.topic.is_none() { self.records(&changes).await } else { Vec::new() };
        if !recorded.is_empty() {
            commit(proposer, Command::NoteBrokers { instance: self.instance.identity, brokers: recorded }).await?;
        }
        let Changes { renamed, mut unconfirmed, .. } = changes;
        for (from, to) in renamed.iter().filter(|(from, _)| !renamed.values().any(|to| *to.name == ***from)) {
            unconfirmed.insert(from.clone(), self.same_store(from, &to.name));
        }
        if !renamed.is_empty() {
            self.rename(proposer, renamed).await?;
        }
        Ok(unconfirmed)
    }

    async fn changes(&self) -> Result<Changes, RequestError> {
        let mut known: BTreeSet<&str> = self.instance.brokers.keys().map(String::as_str).collect();
        known.extend(uses(self.view, self.instance).map(|used| used.broker));
        let is_known = |broker: &&BrokerInfo| known.contains(&*broker.name);
        let (listed, new): (Vec<&BrokerInfo>, Vec<&BrokerInfo>) = self.listed.iter().partition(is_known);
        let masters: Vec<&BrokerInfo> = listed.into_iter().filter(|broker| broker.master.is_some()).collect();
        // Known brokers that showed their own store, and those that showed another one.
        let (mut present, mut replaced) = (Vec::new(), Vec::new());
        for masters in masters.chunks(CONCURRENCY) {
            let stores = join_all(masters.iter().map(|broker| self.own_store(&broker.name))).await;
            for (broker, store) in masters.iter().zip(stores) {
                match store {
                    Store::Same => present.push(&*broker.name),
                    Store::Other | Store::Foreign => replaced.push((*broker, store)),
                    Store::Unknown => {}
                }
            }
        }
        let mut missing: Vec<&str> = known.into_iter().filter(|name| !present.contains(name)).collect();
        if let Some(topic) = self.topic {
            let of_topic = uses(self.view, self.instance).filter(|used| used.queue().0 == topic);
            let expected: BTreeSet<&str> = of_topic.map(|used| used.broker).collect();
            missing.retain(|name| expected.contains(name));
        }
        let mut changes = Changes::default();
        for names in present.chunks(CONCURRENCY) {
            let outdated =
                join_all(names.iter().map(async |name| self.has_lost_marks(name).await.then(|| (*name).into())));
            changes.emptied.extend(outdated.await.into_iter().flatten());
        }
        for (broker, store) in replaced {
            match self.earlier_name(broker, &missing).await? {
                Earlier::Found(from) => changes.rename(from, broker, &mut missing),
                _ if store == Store::Foreign => return Err(self.foreign(&broker.name)),
                _ => _ = changes.emptied.insert(Arc::clone(&broker.name)),
            }
        }
        for broker in new {
            let candidates = [missing.as_slice(), present.as_slice()].concat();
            let unconfirmed = match self.earlier_name(broker, &candidates).await {
                Ok(Earlier::None) => continue,
                Ok(Earlier::Found(twin)) if present.contains(&twin.as_str()) => self.same_store(&broker.name, &twin),
                Ok(Earlier::Found(from)) => {
                    changes.rename(from, broker, &mut missing);
                    continue;
                }
                Ok(Earlier::Undecided(gone)) => return Err(self.undecided(&broker.name, &gone)),
                Err(RequestError { code, why }) => {
                    RequestError { code, why: format!("broker {} is new and cannot be identified: {why}", broker.name) }
                }
            };
            changes.unconfirmed.insert(broker.name.to_string(), unconfirmed);
        }
        changes.keep_accepted(self.instance);
        Ok(changes)
    }

    /// Records of the brokers that are not renamed, and not unconfirmed.
    async fn records(&self, Changes { renamed, emptied, unconfirmed }: &Changes) -> Vec<BrokerChange> {
        let is_renamed = |name: &str| renamed.contains_key(name) || renamed.values().any(|to| *to.name == *name);
        let is_recorded = |broker: &&BrokerInfo| !is_renamed(&broker.name) && !unconfirmed.contains_key(&*broker.name);
        let brokers: Vec<&BrokerInfo> = self.listed.iter().filter(is_recorded).collect();
        let mut records = Vec::new();
        for brokers in brokers.chunks(CONCURRENCY) {
            let recorded = brokers.iter().map(|broker| self.record(broker, emptied.contains(&broker.name)));
            records.extend(join_all(recorded).await.into_iter().flatten());
        }
        records
    }

    /// Compares the store of a broker with what is known under its name.
    async fn own_store(&self, broker: &str) -> Store {
        let compared = compare(&self.client, broker, &self.proofs(broker)).await;
        compared.unwrap_or_else(|error| {
            tracing::debug!(instance = %self.instance.spec.name, broker, %error, "not verified");
            Store::Unknown
        })
    }

    /// True if only checkpoints prove a store: it was emptied and filled again between two looks. Clients know only the
    /// marks, and would refuse it.
    async fn has_lost_marks(&self, broker: &str) -> bool {
        let marks = Vec::from_iter(self.proofs(broker).into_iter().filter(Proof::is_mark));
        compare(&self.client, broker, &marks).await == Ok(Store::Other)
    }

    fn proofs(&self, broker: &str) -> Vec<Proof> {
        proofs(self.view, self.instance, broker)
    }

    /// Finds the first of these known brokers whose store a broker has.
    async fn earlier_name(&self, broker: &BrokerInfo, known: &[&str]) -> Result<Earlier, RequestError> {
        let mut earlier = Earlier::None;
        let known: Vec<&str> = known.iter().copied().filter(|name| **name != *broker.name).collect();
        for known in known.chunks(CONCURRENCY) {
            let stores = join_all(known.iter().map(|name| self.store_of(&broker.name, name))).await;
            for (name, store) in known.iter().zip(stores) {
                let is_listed = || self.listed.iter().any(|listed| *listed.name == **name);
                match store? {
                    Some(Store::Same) => return Ok(Earlier::Found((*name).to_owned())),
                    Some(Store::Unknown) if !is_listed() => earlier = Earlier::Undecided((*name).to_owned()),
                    _ => {}
                }
            }
        }
        Ok(earlier)
    }

    /// Compares the store of a broker with what is known under another name; none if nothing is.
    async fn store_of(&self, broker: &str, name: &str) -> Result<Option<Store>, RequestError> {
        let proofs = self.proofs(name);
        if proofs.is_empty() {
            return Ok(None);
        }
        let compared = compare(&self.client, broker, &proofs).await;
        compared.map(Some).map_err(|error| RequestError::at(&self.instance.spec.name, &error))
    }

    fn undecided(&self, broker: &str, gone: &str) -> RequestError {
        let name = &self.instance.spec.name;
        let why = format!(
            "broker {broker} of instance {name} is new and broker {gone} is gone, and no message is left that tells \
             whether they are the same. If they are: causeway instance rename-broker {name} {gone} {broker}. If not: \
             causeway instance accept-broker {name} {broker}"
        );
        RequestError { code: ErrorCode::OtherBroker, why }
    }

    fn same_store(&self, broker: &str, twin: &str) -> RequestError {
        let name = &self.instance.spec.name;
        let why = format!(
            "broker {broker} of instance {name} stores the messages of broker {twin}, so its queues are not copied a \
             second time. If it is meant to be another broker: causeway instance accept-broker {name} {broker}"
        );
        RequestError { code: ErrorCode::OtherBroker, why }
    }

    fn foreign(&self, broker: &str) -> RequestError {
        let name = &self.instance.spec.name;
        let why = format!(
            "broker {broker} of instance {name} has older messages in the place of those that it had: its store is \
             another one. If that is right: causeway instance accept-broker {name} {broker}"
        );
        RequestError { code: ErrorCode::OtherBroker, why }
    }

    /// Changes that record a broker with messages that identify its store; empty if the record is recent.
    async fn record(&self, broker: &BrokerInfo, is_anew: bool) -> Vec<BrokerChange> {
        let before = self.instance.brokers.get(&*broker.name).cloned();
        if !is_anew && before.as_ref().is_some_and(|known| is_recent(known, &broker.cluster)) {
            return Vec::new();
        }
        let mut marks = self.sample(&broker.name, &broker.name).await;
        // A record has to keep one message of the previous one, and keeps all of them while the broker does not answer.
        let kept = if marks.is_empty() { MAXIMUM_STORE_MARKS } else { 1 };
        let known = before.iter().filter(|_| !is_anew).flat_map(|known| known.marks.iter().rev());
        marks.extend(known.take(kept).cloned());
        marks.sort_by_key(|mark| (mark.stored_at, mark.position));
        marks.dedup();
        let after = Some(KnownBroker { cluster: broker.cluster.clone(), marks });
        let change = |before, after| BrokerChange { name: broker.name.to_string(), before, after };
        match before {
            before if before == after => Vec::new(),
            Some(known) if is_anew => vec![change(Some(known), None), change(None, after)],
            before => vec![change(before, after)],
        }
    }

    /// Messages from the middle and the end of some queues that are used under `known`, read from `broker`. The end may
    /// be lost with a master, and the beginning expires first.
    async fn sample(&self, known: &str, broker: &str) -> Vec<StoreMark> {
        let queue_of = |used: Use<'_>| {
            let (topic, id) = used.queue();
            (topic.to_owned(), id)
        };
        let used = uses(self.view, self.instance).filter(|used| used.broker == known);
        let queues: BTreeMap<String, u32> = used.map(queue_of).collect();
        let (mut marks, wanted) = (Vec::new(), MAXIMUM_STORE_MARKS.saturating_sub(1));
        for (topic, id) in queues.into_iter().take(SAMPLED_QUEUES) {
            if marks.len() >= wanted {
                break;
            }
            let queue = Queue { topic: topic.into(), broker: broker.into(), id };
            let Ok((begin, end)) = self.client.bounds_by_name(&queue).await else { continue };
            let middle = begin.saturating_add(end.saturating_sub(begin) / 2);
            for offset in BTreeSet::from([middle, end.saturating_sub(1)]) {
                if (begin..end).contains(&offset)
                    && let Ok(pulled) = self.client.pull_one(&queue, offset).await
                {
                    let mark = pulled.message_at(offset).map(|record| store_mark(StoredMessage::of(record)));
                    marks.extend(mark.filter(|mark| !self.is_of_another(known, mark)));
                }
            }
        }
        marks.truncate(wanted);
        marks.sort_by_key(|mark| (mark.stored_at, mark.position));
        marks
    }

    /// Brokers that are filled alike can store messages at the same position in the same millisecond. A record with
    /// such a mark would be refused, as that of a renamed broker.
    fn is_of_another(&self, broker: &str, mark: &StoreMark) -> bool {
        self.instance.brokers.iter().any(|(other, known)| other != broker && known.marks.contains(mark))
    }

    /// Commits new names. Other nodes find out the same: what they report late is refused, because the records of the
    /// brokers have changed by then.
    async fn rename<P: Proposer>(
        &self,
        proposer: &P,
        renamed: BTreeMap<String, BrokerInfo>,
    ) -> Result<(), RequestError> {
        let (mut recorded, mut brokers) = (Vec::new(), Vec::new());
        for (from, BrokerInfo { name: to, cluster, .. }) in renamed {
            let before = self.instance.brokers.get(&from).cloned();
            let known = match before.clone().filter(|known| !known.marks.is_empty()) {
                Some(known) => known,
                // Without messages, two records could not be distinguished.
                None => {
                    let known = KnownBroker { cluster, marks: self.sample(&from, &to).await };
                    recorded.push(BrokerChange { name: from.clone(), before, after: Some(known.clone()) });
                    known
                }
            };
            brokers.push(RenamedBroker { from, to: to.to_string(), known });
        }
        let (instance, name) = (self.instance.identity, &self.instance.spec.name);
        if !recorded.is_empty() {
            commit(proposer, Command::NoteBrokers { instance, brokers: recorded }).await?;
        }
        let names: Vec<String> = brokers.iter().map(|broker| format!("{} is {} now", broker.from, broker.to)).collect();
        let outcome = commit(proposer, Command::RenameBrokers { instance, brokers: brokers.clone() }).await?;
        if let Outcome::Refused(refusal) = outcome {
            let now = proposer.view();
            let known = |broker: &RenamedBroker| now.instances.get(name)?.brokers.get(&broker.to);
            if brokers.iter().all(|broker| known(broker).is_some_and(|known| known.shares_store(&broker.known))) {
                // The check of another stream or node was faster.
                return Ok(());
            }
            // No retry frees the name of a known broker.
            let stays =
                |name: &String| self.instance.brokers.contains_key(name) && brokers.iter().all(|it| it.from != *name);
            if let Some(RenamedBroker { from, to, .. }) = brokers.iter().find(|broker| stays(&broker.to)) {
                return Err(self.same_store(to, from));
            }
            let why = format!("brokers of instance {name} have other names, which is not recorded: {refusal}");
            return Err(RequestError { code: ErrorCode::OtherBroker, why });
        }
        tracing::warn!(instance = %name, brokers = names.join(", "), "brokers have other names; copying goes on there");
        Ok(())
    }
}

/// Name that the broker of a store had before.
enum Earlier {
    None,
    Found(String),
    /// A broker is gone, and nothing is left to compare.
    Undecided(String),
}

fn is_recent(known: &KnownBroker, cluster: &str) -> bool {
    let newest = known.marks.last().map_or(0, |mark| mark.stored_at.0);
    known.cluster == cluster && known.marks.len() > 1 && clock::now().0.saturating_sub(newest) < RENEW_AFTER
}

async fn commit<P: Proposer>(proposer: &P, command: Command) -> Result<Outcome, RequestError> {
    proposer.propose(command).await.map_err(|error| {
        let why = format!("failed to commit the list of brokers: {error}");
        RequestError { code: ErrorCode::Unavailable, why }
    })
}
