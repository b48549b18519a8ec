//! Tells from which offset on the consumer groups of an instance still need the messages of a queue.

use std::collections::{BTreeMap, BTreeSet};

use causeway_core::link::{CopyDirection, GroupTopic, Link};
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_runtime::group_names::is_of_application;

use crate::offsets::groups::{DeletedGroups, Ends, TopicQueue, offsets};
use crate::offsets::stream_groups::StreamGroups;

/// Committed offsets by queue and group. Names of groups have no namespace.
pub(crate) type Needs = BTreeMap<TopicQueue, BTreeMap<String, i64>>;

/// Offsets of applications at the first instance, without those that deleted groups have left behind.
///
/// # Errors
/// [`RequestError`] unless each of these brokers returns its offsets.
pub(crate) async fn needs(
    ends: &Ends,
    (view, link, (at, _)): (&State, &Link, CopyDirection<'_>),
    brokers: &BTreeSet<String>,
) -> Result<Needs, RequestError> {
    let (mut groups, mut missing) = offsets(&ends.source, at, brokers).await?;
    if let Some((_, failure)) = missing.pop_first() {
        return Err(failure);
    }
    let deleted = DeletedGroups::among(ends, groups.keys().cloned().collect()).await;
    groups.retain(|full, _| !deleted.names.contains(full));
    let of_streams = StreamGroups::default().left_out(ends, view, link, at).await;
    let mut needs = Needs::new();
    for (group, offsets) in ends.source_names.of_groups(groups) {
        if is_of_application(&group) && !of_streams.iter().any(|GroupTopic { group: other, .. }| *other == group) {
            for (place, offset) in offsets {
                needs.entry(place).or_default().insert(group.clone(), offset);
            }
        }
    }
    Ok(needs)
}

/// Like [`needs`] at the primary, with the groups that have lost their offsets in a topic when it was created again.
///
/// # Errors
/// [`RequestError`] unless each of these brokers returns its offsets.
pub(crate) async fn needs_at_primary(
    ends: &Ends,
    view: &State,
    link: &Link,
    brokers: &BTreeSet<String>,
) -> Result<Needs, RequestError> {
    let at = &link.primary;
    let mut needs = needs(ends, (view, link, (at, link.standby())), brokers).await?;
    let readers = link
        .homes
        .iter()
        .filter(|(_, home)| *home == at)
        .map(|(place, _)| (TopicQueue::first_of(&view.topic_at(link, &place.topic, at).topic), &place.group));
    let known =
        BTreeSet::from_iter(needs.iter().flat_map(|(place, groups)| groups.keys().map(|group| (&place.topic, group))));
    let unstarted = Vec::from_iter(readers.filter(|(first, group)| !known.contains(&(&first.topic, group))));
    let full = |group: &str| ends.source_names.full(group);
    let deleted = DeletedGroups::among(ends, unstarted.iter().map(|(_, group)| full(group)).collect()).await;
    for (first, group) in unstarted.into_iter().filter(|(_, group)| !deleted.names.contains(&full(group))) {
        needs.entry(first).or_default().insert(group.clone(), 0);
    }
    Ok(needs)
}

/// Offsets in a queue of all groups that read its topic. A group without one needs the whole queue.
pub(crate) fn in_queue<'a>(needs: &'a Needs, place: &TopicQueue) -> BTreeMap<&'a String, i64> {
    let first = TopicQueue::first_of(&place.topic);
    let readers =
        needs.range(first..).take_while(|(at, _)| at.topic == place.topic).flat_map(|(_, groups)| groups.keys());
    let own = needs.get(place);
    readers.map(|group| (group, own.and_then(|own| own.get(group)).copied().unwrap_or(0))).collect()
}
