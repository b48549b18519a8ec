//! Counts the backlog of groups that only the standby still has. A refill forgets where they stand in it.

use std::collections::BTreeMap;
use std::time::Duration;

use causeway_core::link::Link;
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_runtime::group_names::is_kept;
use tokio::time::Instant;

use crate::context::Context;
use crate::group_list::{Subject, looks};
use crate::links::liveness::in_time;
use crate::offsets::groups::{Ends, TopicQueue};
use crate::offsets::needs::needs;
use crate::offsets::skips::length;

const TIMEOUT: Duration = Duration::from_secs(20);

/// Upper bounds by group, for the groups that have any.
///
/// # Errors
/// [`RequestError`] if a broker that may have some does not answer.
pub async fn backlogs(context: &Context, view: &State, link: &Link) -> Result<BTreeMap<String, u64>, RequestError> {
    let mut counts = BTreeMap::new();
    if link.is_closed(link.standby()) {
        let both = async { tokio::try_join!(of_removed_queues(context, view, link), of_staying(context, view, link)) };
        let (removed, staying) = in_time(Instant::now() + TIMEOUT, Box::pin(both)).await?;
        for (group, count) in removed.into_iter().chain(staying).filter(|(_, count)| *count > 0) {
            *counts.entry(group).or_default() += count;
        }
    }
    Ok(counts)
}

/// Copies whose source queues at the primary have ended or are retired.
async fn of_removed_queues(context: &Context, view: &State, link: &Link) -> Result<Vec<(String, u64)>, RequestError> {
    let (mut copied_to, mut counts) = (BTreeMap::<TopicQueue, i64>::new(), Vec::new());
    for stream in view.selected_streams_from(link, &link.primary) {
        for (_, partition) in view.partitions_of(stream.id) {
            let is_removed = partition.queue.phase.is_over() && !partition.queue.is_replaced();
            if let Some(last) = partition.checkpoint.as_ref().and_then(|done| done.last_copy).filter(|_| is_removed) {
                let place = TopicQueue { topic: stream.spec.target.topic.clone(), queue: partition.target.clone() };
                let end = copied_to.entry(place).or_default();
                *end = last.target_offset.saturating_add(1).max(*end);
            }
        }
    }
    if copied_to.is_empty() {
        return Ok(counts);
    }
    let way = (link.standby(), &link.primary);
    let (ends, brokers) =
        (Ends::connect(&context.instances, way).await?, copied_to.keys().map(|at| at.queue.broker.clone()).collect());
    for (place, mut groups) in needs(&ends, (view, link, way), &brokers).await? {
        let Some(&end) = copied_to.get(&place) else { continue };
        groups.retain(|group, next| *next < end && is_kept(link, group));
        if !groups.is_empty() {
            let first = ends.source.minimum_offset(&place.queue()).await?;
            counts.extend(groups.into_iter().map(|(group, next)| (group, length(&(next.max(first)..end)))));
        }
    }
    Ok(counts)
}

/// Messages that the primary has lost before a group came there.
async fn of_staying(context: &Context, view: &State, link: &Link) -> Result<Vec<(String, u64)>, RequestError> {
    if !link.copies_both_ways() || !link.homes.values().any(|home| home == link.standby()) {
        return Ok(Vec::new());
    }
    let (_, comparison) = looks(context, (view, link), (link.standby(), &link.primary), Subject::All).await?;
    let staying = comparison.groups.into_iter().filter(|(place, _)| link.has_stayed(place));
    Ok(staying.map(|(place, look)| (place.group, look.expired)).collect())
}
