//! Checks that producers and consumers would get the queues of each topic. Pure.

use std::collections::{BTreeMap, BTreeSet};

use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::topic::QueueId;
use causeway_runtime::queue_life::unreadable_queues;

use super::Proof;
use crate::links::routes::{Routes, Tables, Unanswered};
use crate::links::scope::topics_at;
use crate::text::named;

/// Checks the topics as the brokers have them. A topic whose queues are not known yet is the matter of its stream.
pub(super) fn check_queues(view: &State, link: &Link, at: &Name, tables: &Tables, proof: &mut Proof) {
    let [mut missing, mut unreadable, mut unwritable] = [const { BTreeSet::new() }; 3];
    let topics = topics_at(view, link, at);
    for stream in view.selected_streams_from(link, link.other_instance(at)) {
        let Some(topic) = topics.get(&stream.spec.target.topic) else { continue };
        let partitions = || view.partitions_of(stream.id).filter(|(_, partition)| !partition.queue.phase.is_over());
        let copied = partitions().map(|(id, partition)| (partition.source(id).queue_id(), &partition.target)).collect();
        let counts = tables.iter().filter_map(|(broker, table)| Some((&**broker, table.get(topic)?.write_queues)));
        proof.resharded.extend((!keeps_positions(&copied, counts)).then(|| topic.clone()));
        for (_, partition) in partitions() {
            match tables.get(partition.target.broker.as_str()).map(|table| table.get(topic)) {
                Some(None) => _ = missing.insert(topic),
                Some(Some(real)) if real.read_queues <= partition.target.queue => _ = unreadable.insert(topic),
                _ => {}
            }
        }
    }
    for topic in &topics {
        let found = || tables.values().filter_map(|table| table.get(topic));
        unreadable.extend(found().any(|real| unreadable_queues(real) > 0).then_some(topic));
        unwritable.extend((found().map(|real| real.write_queues).max() == Some(0)).then_some(topic));
        proof.open.extend(found().any(|real| real.permission.is_writable()).then(|| topic.clone()));
    }
    proof.lacks_queues |= !(unreadable.is_empty() && unwritable.is_empty());
    proof.missing.extend(missing.iter().map(|topic| (*topic).clone()));
    proof.problems.extend(some(missing).map(|topics| format!("topics are missing at its brokers: {topics}")));
    proof.problems.extend(some(unreadable).map(|topics| format!("consumers cannot read all queues of {topics}")));
    proof.problems.extend(some(unwritable).map(|topics| format!("producers get no queue of {topics}")));
}

/// True if each queue is copied to the queue at the same position, and the brokers have no further ones.
fn keeps_positions<'a>(copied: &BTreeMap<QueueId, &QueueId>, counts: impl Iterator<Item = (&'a str, u32)>) -> bool {
    let queues = counts.flat_map(|(broker, count)| (0..count).map(move |queue| (broker, queue)));
    copied.values().map(|target| (target.broker.as_str(), target.queue)).eq(queues)
}

/// Checks what each name server tells its clients.
pub(super) fn check_routes(routes: &Routes, tables: &Tables, proof: &mut Proof) {
    proof.name_servers = routes.listings.len();
    for (address, Unanswered { why, is_down }) in &routes.unanswered {
        let findings = if *is_down && proof.name_servers > 0 { &mut proof.warnings } else { &mut proof.problems };
        findings.push(format!("name server {address} gives no routes ({why})"));
    }
    proof.problems.extend(routes.unlisted(tables));
    for broker in tables.keys() {
        let masters: BTreeSet<_> = routes.listings.values().filter_map(|listing| listing.masters.get(broker)).collect();
        if masters.len() > 1 {
            proof.problems.push(format!("the name servers disagree about the master of {broker}: {}", named(masters)));
        }
    }
    let mut stale: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for found in routes.differences(tables) {
        stale.entry(found.name_server).or_default().insert(found.topic);
        proof.open.extend(found.is_offered().then(|| found.topic.to_owned()));
    }
    for (address, topics) in stale {
        proof
            .warnings
            .push(format!("name server {address} has stale routes, which a move would repair: {}", named(topics)));
    }
    for (address, listing) in &routes.listings {
        let misled = listing.routes.values().filter(|route| {
            let lacks = |broker: &str| tables.get(broker).is_some_and(|table| !table.contains_key(&*route.topic));
            route.brokers.iter().any(|entry| entry.permission.is_writable() && lacks(&entry.broker.name))
                || route.order.as_ref().is_some_and(|order| !has_queues(tables, &route.topic, order))
        });
        let misled = some(misled.map(|route| &route.topic));
        proof.problems.extend(
            misled.map(|topics| format!("name server {address} leads producers to queues that do not exist: {topics}")),
        );
    }
}

/// True if all queues of an `orderTopicConf` exist. Producers use them in place of the route.
fn has_queues(tables: &Tables, topic: &str, order: &str) -> bool {
    let exists = |part: &str| {
        let (broker, queues) = part.split_once(':')?;
        Some(queues.parse::<u32>().ok()? <= tables.get(broker)?.get(topic)?.read_queues)
    };
    order.split_terminator(';').all(|part| exists(part) == Some(true))
}

/// The names as text; none if there are none.
fn some<T: ToString>(names: impl IntoIterator<Item = T>) -> Option<String> {
    Some(named(names)).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_keep_their_queues_only_if_these_match_one_by_one() {
        let queue = |(broker, queue): (&str, u32)| QueueId { broker: broker.to_owned(), queue };
        let keeps = |targets: [(&str, u32); 2], counts: &[(&str, u32)]| {
            let targets = targets.map(queue);
            keeps_positions(
                &[("a", 0), ("b", 0)].map(queue).into_iter().zip(&targets).collect(),
                counts.iter().copied(),
            )
        };
        assert!(keeps([("x", 0), ("x", 1)], &[("x", 2)]));
        assert!(!keeps([("x", 0), ("x", 1)], &[("x", 3)]));
        assert!(!keeps([("x", 0), ("x", 0)], &[("x", 1)]));
        assert!(!keeps([("y", 0), ("x", 0)], &[("x", 1), ("y", 1)]));
    }
}
