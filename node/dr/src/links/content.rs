//! Checks that an instance still holds the messages that a link has copied.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use causeway_core::error_code::ErrorCode;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::overlap::loss::{Expected, expected, shows_loss};
use causeway_replication::overlap::open_partitions;
use causeway_replication::request_error::RequestError;
use causeway_runtime::connections::ClientPool;
use causeway_runtime::losses::Losses;
use tokio::time::timeout;

use crate::links::liveness::{REQUEST_TIMEOUT, silence};

/// Number of streams whose queues are read: those with the most messages. A broker loses its store as a whole.
const SAMPLE: usize = 8;

/// Topics that have lost messages. At the primary, a deleted topic does not count.
pub(crate) async fn lost(
    instances: &Arc<ClientPool>,
    view: &State,
    link: &Link,
    at: &Name,
) -> Result<Vec<String>, RequestError> {
    let losses = find(instances, sample(view, link, at).map(Expected::with_copies).collect(), at).await?;
    let is_certain = losses.is_of_store || losses.is_partial || at == link.standby();
    Ok(BTreeSet::from_iter(losses.streams.into_values()).into_iter().filter(|_| is_certain).collect())
}

/// True if the standby is seen to have a loss for which a running link fills it again.
pub(crate) async fn awaits_refill(instances: &Arc<ClientPool>, view: &State, link: &Link) -> bool {
    let at = link.standby();
    let is_acted_on = |lost: Losses| lost.is_of_store || lost.is_partial;
    link.may_fill(at) && find(instances, sample(view, link, at).collect(), at).await.is_ok_and(is_acted_on)
}

/// Topics that one broker lacks, or that have lost messages there. The other brokers may be away.
pub(crate) async fn lost_at_broker(
    instances: &Arc<ClientPool>,
    view: &State,
    link: &Link,
    (at, broker): (&Name, &str),
) -> Result<BTreeSet<String>, RequestError> {
    let queues = sample(view, link, at).filter(|expected| expected.queue.broker == broker).map(Expected::with_copies);
    Ok(find(instances, queues.collect(), at).await?.streams.into_values().collect())
}

fn sample<'a>(view: &'a State, link: &'a Link, at: &'a Name) -> impl Iterator<Item = Expected<'a>> {
    let mut streams = Vec::from_iter(link.ends().into_iter().flat_map(|from| view.selected_streams_from(link, from)));
    streams.sort_by_cached_key(|stream| {
        let weights = open_partitions(view, stream).map(|(_, partition)| {
            let copied = partition.checkpoint.as_ref().map(|done| done.source_next);
            (shows_loss(view, stream, partition, link.standby()), copied)
        });
        Reverse(weights.max())
    });
    streams.into_iter().take(SAMPLE).flat_map(|stream| expected(view, stream, at))
}

async fn find(instances: &Arc<ClientPool>, queues: Vec<Expected<'_>>, at: &Name) -> Result<Losses, RequestError> {
    let losses = timeout(REQUEST_TIMEOUT, Losses::among(instances, queues, at)).await;
    losses.map_err(|_| RequestError::new(ErrorCode::TimedOut, silence(at)))?
}
