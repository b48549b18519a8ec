//! The largest link that can be made.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::group_offset::MAXIMUM_GROUP_OFFSETS;
use causeway_core::link::{CopyDirection, LinkSpec, MAXIMUM_HOMES};
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_runtime::connections::ClientPool;
use futures::future::join_all;
use tokio::time::{Instant, timeout_at};

use crate::links::client_and_masters;
use crate::topics::{look, ways};

/// With more, not even one consumer group of each topic and queue could be recorded.
pub const MAXIMUM_TOPICS: usize = MAXIMUM_HOMES;
pub const MAXIMUM_QUEUES: usize = MAXIMUM_GROUP_OFFSETS;

/// A link can be made while its instances are away.
const PATIENCE: Duration = Duration::from_secs(5);

/// Counts what a link selects, as far as its instances tell.
///
/// # Errors
/// [`RequestError`] if it is too much.
pub async fn expect_within_limits(
    instances: &Arc<ClientPool>,
    view: &State,
    link: &LinkSpec,
) -> Result<(), RequestError> {
    for way in ways(link) {
        if let Some((topics, queues)) = count(instances, view, link, way).await
            && (topics > MAXIMUM_TOPICS || queues > MAXIMUM_QUEUES)
        {
            let why = format!(
                "the link selects {topics} topics with {queues} queues at {}, and the limit is {MAXIMUM_TOPICS} topics \
                 and {MAXIMUM_QUEUES} queues: divide them among several clusters with --include or --exclude",
                way.0
            );
            return Err(RequestError::new(ErrorCode::InvalidRequest, why));
        }
    }
    Ok(())
}

/// Numbers of topics and queues.
async fn count(
    instances: &Arc<ClientPool>,
    view: &State,
    link: &LinkSpec,
    way: CopyDirection<'_>,
) -> Option<(usize, usize)> {
    let deadline = Instant::now() + PATIENCE;
    let listed = async { tokio::try_join!(look(instances, view, link, way), client_and_masters(instances, way.0)) };
    let (topics, (client, masters)) = timeout_at(deadline, listed).await.ok()?.ok()?;
    let names: BTreeSet<&str> = topics.selected.iter().map(|found| found.source.topic.as_str()).collect();
    let tables = join_all(masters.iter().map(|master| timeout_at(deadline, client.topic_table(master, &names)))).await;
    let settings = tables.into_iter().flatten().flatten().flat_map(|table| table.topics.into_values());
    let queues = settings.map(|topic| topic.read_queues.max(topic.write_queues)).fold(0, u32::saturating_add);
    Some((names.len(), queues.try_into().ok()?))
}
