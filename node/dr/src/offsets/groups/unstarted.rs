//! Finds queues that a group has not begun at the primary, although somebody has consumed their copies in its name.

use std::collections::BTreeSet;

use causeway_core::link::GroupTopic;
use causeway_core::partition::Partition;
use causeway_replication::overlap::open_partitions;
use causeway_replication::request_error::RequestError;
use futures::StreamExt as _;

use super::{Compared, Comparison, Ends, Scope, TopicQueue, restarted_at};
use crate::offsets::policy::homes_of;

/// Gives the group the offset 0 in these queues, so that a comparison includes them. Returns true if there are any.
pub(super) async fn add_offsets(ends: &Ends, scope: &Scope<'_>, compared: &mut Compared) -> Result<bool, RequestError> {
    let mut added = find(ends, scope, compared);
    let groups = &mut compared.source.groups;
    // Only its retry topic at the primary tells such a group from one that has always consumed at the standby.
    let has_home = |group: String| homes_of(scope.link, &group).next().is_some();
    let is_unknown = |full: &String| !groups.contains_key(full) && !ends.source_names.own(full).is_some_and(has_home);
    let unknown = BTreeSet::from_iter(added.iter().map(|(full, _)| full).filter(|full| is_unknown(full)).cloned());
    let asked = futures::stream::iter(unknown).map(|full| async { (ends.source.has_retry_topic(&full).await, full) });
    let mut asked = asked.buffer_unordered(ends.source.concurrency());
    let mut of_standby = BTreeSet::new();
    while let Some((has_run_here, full)) = asked.next().await {
        if !has_run_here.map_err(|error| RequestError::at(scope.way.0, &error))? {
            of_standby.insert(full);
        }
    }
    added.retain(|(full, _)| !of_standby.contains(full));
    let has_any = !added.is_empty();
    for (group, place) in added {
        groups.entry(group).or_default().insert(place, 0);
    }
    Ok(has_any)
}

/// Full names of groups, each with a queue of the primary.
fn find(ends: &Ends, scope: &Scope<'_>, Compared { source, target, .. }: &Compared) -> Vec<(String, TopicQueue)> {
    let Scope { view, link, way: (from, to), .. } = *scope;
    let mut unstarted = Vec::new();
    let has_messages = |partition: &Partition| partition.checkpoint.as_ref().is_some_and(|done| done.source_next > 0);
    for stream in view.selected_streams_from(link, from).filter(|_| link.is_closed(to)) {
        let readers = target.readers(&stream.spec.target.topic).filter_map(|full| ends.target_names.own(full));
        let readers = Vec::from_iter(readers.map(|group| ends.source_names.full(&group)));
        // A group can lose all its offsets with a topic.
        let may_be_here = |full: &str| {
            ends.source_names.own(full).zip(stream.link.as_ref()).is_some_and(|(group, member)| {
                let place = GroupTopic { group, topic: member.topic.clone() };
                let is_here = |home| home == from;
                link.homes.get(&place).map_or_else(|| homes_of(link, &place.group).all(is_here), is_here)
            })
        };
        for (id, partition) in open_partitions(view, stream).filter(|(_, partition)| has_messages(partition)) {
            let here = TopicQueue { topic: stream.spec.source.topic.clone(), queue: partition.source(id).queue_id() };
            let there = TopicQueue { topic: stream.spec.target.topic.clone(), queue: partition.target.clone() };
            let is_unstarted = |full: &&String| {
                source.groups.get(*full).map_or_else(|| may_be_here(full), |at| !at.contains_key(&here))
            };
            let at_target = |full: &str| {
                let group = ends.source_names.own(full).filter(|group| scope.selects(group))?;
                let found = *target.groups.get(&ends.target_names.full(&group))?.get(&there)?;
                // If the link wrote it, the primary has had an offset, and has dropped it with the topic.
                let is_own = partition.group_offsets.get(&group).is_some_and(|written| written.explains(found));
                // `resync-group` sets a group back only to a restart, and the primary may have messages before that.
                (!is_own || restarted_at(partition) > Some(0)).then_some(found)
            };
            let groups = readers.iter().filter(is_unstarted).filter(|full| at_target(full) > Some(0));
            unstarted.extend(groups.map(|full| (full.clone(), here.clone())));
        }
    }
    unstarted
}

/// Drops target queues without an offset that only the added offsets have brought in. The sync writes none there.
pub(super) fn drop_unplaced(comparison: &mut Comparison, before: &Comparison) {
    for (place, look) in &mut comparison.groups {
        let synced = before.groups.get(place).into_iter().flat_map(|look| &look.standings);
        let synced = BTreeSet::from_iter(synced.map(|standing| &standing.place));
        look.standings.retain(|standing| standing.found.is_some() || synced.contains(&standing.place));
    }
}
