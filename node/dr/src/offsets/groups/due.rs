//! Decides which groups a comparison looks at. Offsets and copies count only in the queues that this node compares.
//!
//! | change since the last comparison | groups |
//! |---|---|
//! | an offset at either end, or a home | that group |
//! | a stream or a partition | those with offsets in its topic |
//! | only new copies, in a queue that gets nothing else | those that have consumed one of them |
//! | none, but the group pops, or its offsets were not yet as wanted | that group |
//! | the link, the masters, the brokers that answer; a source offset is gone; or a minute has passed | all |

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::ids::StreamId;
use causeway_core::link::{GroupTopic, Link};
use causeway_core::partition::Partition;
use causeway_core::shared_map::SharedMap;
use causeway_core::state::State;
use tokio::time::Instant;

use super::queues::Queues;
use super::tables::{Missing, OffsetTables};
use super::{Ends, Scope, TopicQueue};

/// Interval at which all groups are compared. What is known of those that are gone is dropped then.
const ALL_EVERY: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(in crate::offsets) struct DueGroups {
    /// None for all.
    groups: Option<BTreeSet<String>>,
    seen: State,
    /// As at the last comparison of all groups, and its time.
    setting: Option<(Setting, Instant)>,
    /// Brokers of the source and of the target that are read.
    pub(super) brokers: [BTreeSet<String>; 2],
    /// Those that did not answer the last time.
    missing: [Vec<String>; 2],
    /// Digests of the queues of the source and of the target that are compared.
    pub(super) queues: [HashSet<u64>; 2],
    /// True if several source queues are copied into one.
    shares_queues: bool,
    /// True if the link, a stream or a home has changed since the comparison before. Others may have written offsets.
    pub(super) has_news: bool,
}

/// What all groups depend on.
#[derive(Debug, PartialEq)]
struct Setting {
    /// Without its homes.
    link: Link,
    versions: [Option<u64>; 2],
    masters: [Vec<Arc<str>>; 2],
    left_out: BTreeSet<GroupTopic>,
}

impl DueGroups {
    pub(in crate::offsets) fn add(&mut self, groups: impl IntoIterator<Item = String>) {
        if let Some(due) = &mut self.groups {
            due.extend(groups);
        }
    }

    /// Takes the changes of the committed state. Returns all queues if all groups are due.
    pub(super) fn follow<'a>(
        &mut self,
        ends: &Ends,
        scope: &'a Scope<'_>,
        source: &OffsetTables,
    ) -> Option<Queues<'a>> {
        let Scope { view, link, way, .. } = *scope;
        let before = std::mem::replace(&mut self.seen, view.clone());
        let setting = Setting {
            link: Link { homes: SharedMap::default(), ..link.clone() },
            versions: [way.0, way.1].map(|instance| view.connection_version(instance)),
            masters: [ends.source_brokers.clone(), ends.target_brokers.clone()],
            left_out: scope.left_out.clone(),
        };
        // A broker that is away may have lost its last queue of the link, and is not to be waited for any more.
        let changed_streams = view.streams_changed_since(&before);
        let is_outdated = self.missing.iter().any(|brokers| !brokers.is_empty()) && !changed_streams.is_empty();
        let homes = before.link_by_id(link.id).into_iter().flat_map(|known| link.homes.changes_since(&known.homes));
        let moved = Vec::from_iter(homes.map(|change| change.key.group.clone()));
        let is_own = |id: &StreamId| view.stream_by_id(*id).is_some_and(|stream| stream.is_of_link(&link.spec.name));
        self.has_news = self.setting.as_ref().is_none_or(|(known, _)| *known != setting)
            || changed_streams.iter().any(is_own)
            || !moved.is_empty();
        if is_outdated
            || self.setting.as_ref().is_none_or(|(known, at)| *known != setting || source.far.is_turn(*at, ALL_EVERY))
        {
            (self.groups, self.setting) = (None, Some((setting, Instant::now())));
            (self.brokers, self.queues, self.shares_queues) = Default::default();
            let all = Queues::new(ends, scope, |_| true);
            self.include(&all);
            return Some(all);
        }
        let topic_of = |stream| {
            let spec = &view.stream_by_id(stream)?.spec;
            [&spec.source, &spec.target].into_iter().find(|end| end.instance == *way.0).map(|end| end.topic.as_str())
        };
        let topics: HashSet<&str> = changed_streams.into_iter().filter_map(topic_of).collect();
        if !topics.is_empty() {
            self.include(&Queues::new(ends, scope, |topic| topics.contains(topic)));
        }
        for change in view.partitions.changes_since(&before.partitions) {
            let Some((was, now)) = change.before.zip(change.now).filter(|(was, now)| was.checkpoint != now.checkpoint)
            else {
                continue;
            };
            let Some(topic) = topic_of(change.key.stream) else { continue };
            let first_new = appended_from(was, now).filter(|_| !self.shares_queues && !link.copies_both_ways());
            let place = TopicQueue { topic: topic.to_owned(), queue: now.source(change.key).queue_id() };
            // A partition that copies back has its target at this end.
            let back = || TopicQueue { queue: now.target.clone(), ..place.clone() };
            let [compared, _] = &self.queues;
            if !compared.contains(&place.digest()) && !compared.contains(&back().digest()) {
                continue;
            }
            let has_new = |group: &&String| {
                first_new.is_none()
                    || source.groups.get(*group).and_then(|offsets| offsets.get(&place).copied()) > first_new
            };
            self.add(source.readers(topic).filter(has_new).filter_map(|full| ends.source_names.own(full)));
        }
        self.add(topics.iter().flat_map(|topic| source.readers(topic)).filter_map(|full| ends.source_names.own(full)));
        self.add(moved);
        None
    }

    fn include(&mut self, queues: &Queues<'_>) {
        for ((brokers, digests), places) in self.brokers.iter_mut().zip(&mut self.queues).zip(queues.places()) {
            brokers.extend(places.iter().map(|place| place.queue.broker.clone()));
            digests.extend(places.into_iter().map(TopicQueue::digest));
        }
        self.shares_queues |= queues.are_shared();
    }

    /// The groups to compare now; none for all.
    pub(super) fn take(&mut self, wants_all: bool, missing: [&Missing; 2]) -> Option<BTreeSet<String>> {
        let before = std::mem::replace(&mut self.missing, missing.map(|brokers| brokers.keys().cloned().collect()));
        self.groups.replace(BTreeSet::new()).filter(|_| !wants_all && before == self.missing)
    }
}

/// Source offset of the first new copy, if the new copies follow the earlier ones without a gap at either end.
fn appended_from(before: &Partition, now: &Partition) -> Option<i64> {
    let (before, now) = (before.checkpoint.as_ref()?.last_copy?, now.checkpoint.as_ref()?.last_copy?);
    let grown = now.source_offset.checked_sub(before.source_offset).filter(|grown| *grown >= 0)?;
    (before.target_offset.checked_add(grown)? == now.target_offset).then(|| before.source_offset.saturating_add(1))
}

#[cfg(test)]
mod tests {
    use causeway_core::checkpoint::{Checkpoint, LastCopy};
    use causeway_core::ids::NodeId;
    use causeway_rocketmq::stub::{Stub, StubOptions};
    use causeway_rocketmq::{Client, ClientSettings};
    use causeway_runtime::group_names::GroupNames;
    use causeway_test_support::replica::{checkpoint, name, queue};
    use causeway_test_support::two_streams::with_topics;

    use super::*;
    use crate::offsets::groups::{Compared, look_again};
    use crate::offsets::translator::OffsetTranslator;

    const OTHER: NodeId = NodeId(9);

    fn copied(last: i64) -> Option<Checkpoint> {
        Some(Checkpoint {
            last_copy: Some(LastCopy { source_offset: last, target_offset: last }),
            ..checkpoint(1, last + 1)
        })
    }

    async fn broker(topics: usize) -> (Stub, Client) {
        let stub = Stub::start(StubOptions::default()).await.unwrap();
        stub.store().broker = queue(0).broker;
        (0..topics).for_each(|number| stub.store().create_topic(&format!("t{number}"), 1));
        let client = Client::new(ClientSettings::new(vec![stub.address()])).unwrap();
        (stub, client)
    }

    async fn commit(client: &Client, number: usize, offset: i64) {
        let place = TopicQueue { topic: format!("t{number}"), queue: queue(0) };
        client.write_group_offset(&place.queue(), &format!("g{number}"), offset).await.unwrap();
    }

    #[tokio::test]
    async fn only_groups_with_a_change_are_compared_whatever_their_number() {
        for topics in [20, 200] {
            let ((_source, source), (_target, target)) = (broker(topics).await, broker(topics).await);
            let [source_brokers, target_brokers] = [(); 2].map(|()| vec![queue(0).broker.into()]);
            let [source_names, target_names] = [None, None].map(GroupNames::of);
            let ends = Ends { source, target, source_names, target_names, source_brokers, target_brokers };
            let mut view = with_topics(topics).state;
            view.partitions.values_mut().for_each(|partition| partition.checkpoint = copied(4));
            for number in 0..topics {
                commit(&ends.source, number, 5).await;
            }
            let (mut known, mut translator) = (Compared::default(), OffsetTranslator::default());
            let mut compare = async |view: &State| {
                let (link, left_out) = (&view.links[&name("dr")], &BTreeSet::new());
                let scope = Scope {
                    view,
                    link,
                    way: (&link.spec.source, &link.spec.target),
                    includes: &|partition| partition.owner != Some(OTHER),
                    group: None,
                    left_out,
                };
                let groups = look_again(&ends, &scope, &mut known, &mut translator, None).await.unwrap().groups;
                Vec::from_iter(
                    groups.iter().map(|(place, look)| format!("{}={}", place.group, look.standings[0].wanted)),
                )
            };
            assert_eq!([compare(&view).await.len(), compare(&view).await.len()], [topics, 0]);
            view.links.get_mut(&name("dr")).unwrap().version += 1;
            assert_eq!(compare(&view).await.len(), topics);
            commit(&ends.source, 3, 7).await;
            commit(&ends.target, 8, 1).await;
            assert_eq!(compare(&view).await, ["g3=5", "g8=5"]);

            // What happens in the queue of another node is found as soon as this one takes it over.
            let mut others = view.clone();
            others.links.get_mut(&name("dr")).unwrap().version += 1;
            view.links.clone_from(&others.links);
            let (moved, _) = view.partitions_of(view.streams[&name("dr.t4")].id).next().unwrap();
            others.partitions.get_mut(moved).unwrap().owner = Some(OTHER);
            assert_eq!(compare(&others).await.len(), topics - 1);
            commit(&ends.source, 4, 7).await;
            assert!(compare(&others).await.is_empty());
            assert_eq!(compare(&view).await, ["g4=5"]);
            commit(&ends.target, 4, 1).await;
            assert_eq!(compare(&view).await, ["g4=5"]);

            view.partitions.values_mut().for_each(|partition| partition.checkpoint = copied(6));
            assert_eq!(compare(&view).await, ["g3=7", "g4=7"]);
        }
    }
}
