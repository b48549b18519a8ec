//! Cleans up after deleted topics and groups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use causeway_core::link::{Link, MAXIMUM_HOMES};
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::topic::QueueId;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::{Client, Error, Queue};
use causeway_runtime::connections::ClientPool;
use causeway_runtime::group_names::{GroupNames, is_kept};
use futures::{StreamExt as _, TryStreamExt as _};
use tokio::time::Instant;

use super::groups::{Ends, TopicQueue, offsets};
use super::needs::needs;
use crate::links::liveness::{REQUEST_TIMEOUT, in_time};
use crate::links::{CONCURRENCY, client_with_masters};

/// Time in which a loss is noticed, in ms.
pub(super) const NOTICED_WITHIN: i64 = 120_000;

/// Maximum number of groups that one command forgets.
const MOST_GROUPS: usize = 1_000;

/// What is known of the topics whose offsets are checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loss {
    /// Their queues are copied as they are, so only an offset past the end is wrong.
    PastEnd,
    Possible,
    /// They have lost messages, so no offset in a queue that began again can be trusted.
    Found,
}

/// Sets back offsets that are older than their queue. Brokers of 4.x keep those of a deleted topic, and all brokers
/// those of a queue that began again. Once the queue has grown, the group would skip its first messages.
///
/// # Errors
/// [`RequestError`] if a broker does not answer. One that refuses is left as it is.
pub(crate) async fn clamp_offsets(
    instances: &Arc<ClientPool>,
    link: &Link,
    at: &Name,
    topics: &BTreeSet<String>,
    loss: Loss,
) -> Result<(), RequestError> {
    clamp_at_brokers(instances, link, (at, |_| true), topics, loss).await
}

/// Like [`clamp_offsets`], at the brokers that `is_wanted` selects.
pub(crate) async fn clamp_at_brokers(
    instances: &Arc<ClientPool>,
    link: &Link,
    (at, is_wanted): (&Name, impl Fn(&str) -> bool),
    topics: &BTreeSet<String>,
    loss: Loss,
) -> Result<(), RequestError> {
    // A paused link can fail over too.
    if topics.is_empty() || link.spec.groups.include.is_empty() {
        return Ok(());
    }
    let ((client, masters), names) = (client_with_masters(instances, at).await?, GroupNames::of(instances.spec(at)));
    let mut queues = BTreeMap::<_, Vec<_>>::new();
    for broker in masters.into_iter().filter(|broker| is_wanted(broker)) {
        for found in unless_refused(client.committed_offsets(&broker).await)? {
            if found.offset > 0
                && topics.contains(&found.topic)
                && names.own(&found.group).is_some_and(|group| is_kept(link, &group))
            {
                let queue = QueueId { broker: broker.to_string(), queue: found.queue };
                queues.entry(TopicQueue { topic: found.topic, queue }).or_default().push((found.group, found.offset));
            }
        }
    }
    let groups_at = |end| link.homes.iter().filter(move |(_, home)| *home == end).map(|(place, _)| &place.group);
    let synced = &BTreeSet::from_iter(groups_at(link.other_instance(at))) - &groups_at(at).collect();
    let clamp = async |place: TopicQueue, mut groups: Vec<(String, i64)>| {
        let (first, end) = client.bounds_by_name(&place.queue()).await?;
        let may_be_new = loss != Loss::PastEnd && first == 0 && end > 0;
        let is_new = may_be_new && may_have_begun_again(&client, &place.queue()).await.unwrap_or(false);
        // The link writes these again, if the other instance has any.
        let is_synced = |full: &str| link.may_fill(at) && names.own(full).is_some_and(|group| synced.contains(&group));
        groups.retain(|(group, offset)| *offset > end || is_new && (loss == Loss::Found || is_synced(group)));
        if groups.is_empty() {
            return Ok(());
        }
        let recent = if end > 0 { first_recent(&client, &place.queue()).await.unwrap_or(end).min(end) } else { 0 };
        for (group, offset) in groups {
            tracing::info!(instance = %at, group, place.topic, %place.queue, offset, end, "an offset from before a loss is set back");
            unless_refused(client.write_offset_by_name(&place.queue(), &group, recent).await)?;
        }
        Ok(())
    };
    let clamped = futures::stream::iter(queues).map(|(place, groups)| clamp(place, groups));
    Ok(clamped.buffer_unordered(CONCURRENCY).map(unless_refused).try_collect().await?)
}

/// Like [`clamp_offsets`], before work that must not depend on it.
pub(crate) async fn try_clamp(
    instances: &Arc<ClientPool>,
    link: &Link,
    at: &Name,
    topics: BTreeSet<String>,
    loss: Loss,
) {
    let clamped =
        in_time(Instant::now() + REQUEST_TIMEOUT, Box::pin(clamp_offsets(instances, link, at, &topics, loss)));
    if let Err(RequestError { why, .. }) = clamped.await {
        tracing::warn!(link = %link.spec.name, instance = %at, why, "failed to check for offsets from before a loss");
    }
}

/// True if a queue has only recent messages, and its broker has deleted older ones.
async fn may_have_begun_again(client: &Client, queue: &Queue) -> Result<bool, Error> {
    Ok(first_recent(client, queue).await? == 0 && client.retained_since(&queue.broker).await?.is_some())
}

/// Offset of the first message that may be newer than a loss.
async fn first_recent(client: &Client, queue: &Queue) -> Result<i64, Error> {
    let now = clock::now().0.saturating_add(client.clock_ahead(&queue.broker).await?);
    client.offset_at(queue, now.saturating_sub(NOTICED_WITHIN)).await
}

/// Like [`clamp_offsets`], for those of some topics that an instance lacks. New messages would soon hide their old
/// offsets.
pub(crate) async fn clamp_missing(
    instances: &Arc<ClientPool>,
    link: &Link,
    at: &Name,
    mut topics: BTreeSet<String>,
) -> Result<(), RequestError> {
    if !topics.is_empty() {
        let (client, _) = client_with_masters(instances, at).await?;
        client.topics().await?.iter().for_each(|topic| _ = topics.remove(topic));
    }
    clamp_offsets(instances, link, at, &topics, Loss::Possible).await
}

fn unless_refused<T: Default>(result: Result<T, Error>) -> Result<T, Error> {
    match result {
        Err(Error::Refused { .. } | Error::TopicMissing { .. }) => Ok(T::default()),
        other => other,
    }
}

/// Groups that a link knows, and that both instances have deleted. When the link runs out of room, also those that only
/// the primary has deleted.
///
/// # Errors
/// [`RequestError`] unless every broker of the link returns its offsets.
pub(crate) async fn deleted_groups(
    instances: &Arc<ClientPool>,
    view: &State,
    link: &Link,
) -> Result<BTreeSet<String>, RequestError> {
    let way = (&link.primary, link.standby());
    let brokers = |at| view.brokers_of_link(link, at).into_iter().map(str::to_owned).collect();
    let ends = Ends::connect(instances, way).await?;
    let in_use = needs(&ends, (view, link, way), &brokers(way.0)).await?;
    let in_use = BTreeSet::from_iter(in_use.values().flat_map(BTreeMap::keys));
    let (at_standby, mut missing) = offsets(&ends.target, way.1, &brokers(way.1)).await?;
    if let Some((_, failure)) = missing.pop_first() {
        return Err(failure);
    }
    let (mut known, mut kept, has_room) = (BTreeSet::new(), BTreeSet::new(), link.homes.len() < MAXIMUM_HOMES / 2);
    for (place, home) in link.homes.iter().filter(|(place, _)| !in_use.contains(&place.group)) {
        known.insert(&place.group);
        if (has_room || home == way.1) && at_standby.contains_key(&ends.target_names.full(&place.group)) {
            kept.insert(&place.group);
        }
    }
    Ok(known.difference(&kept).take(MOST_GROUPS).map(|group| (*group).clone()).collect())
}
