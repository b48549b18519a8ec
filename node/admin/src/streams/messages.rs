//! Reads a few messages of a topic across all its queues, ordered by store time, to show them to users.

use std::time::Duration;

use causeway_core::ids::Timestamp;
use causeway_rocketmq::wire::record::Record;
use causeway_rocketmq::{Client, Error, Pull, PullRequest, Queue};
use futures::{StreamExt as _, TryStreamExt as _};

/// Number of queues read concurrently.
const CONCURRENT_QUEUES: usize = 16;

/// Maximum size of messages held for one response, in bytes, unless a single one is larger.
pub(crate) const MOST_BYTES: usize = 64 * 1024 * 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Selection {
    /// The given number of newest messages.
    Newest(usize),
    /// The last messages before a store time.
    Before { until: Timestamp, most: usize },
    /// The first messages within a time range.
    Between {
        /// Earliest store time by the broker's clock.
        since: Option<Timestamp>,
        /// End of the range, exclusive.
        until: Option<Timestamp>,
        /// Maximum number of messages.
        most: usize,
    },
}

#[derive(Debug, Clone)]
pub(crate) struct Found {
    pub(crate) queue: Queue,
    pub(crate) record: Record,
}

/// Reads the selected messages, oldest first.
///
/// # Errors
/// [`Error`] if the topic is missing or a broker does not respond.
pub(crate) async fn select(client: &Client, topic: &str, selection: Selection) -> Result<Vec<Found>, Error> {
    Ok(select_or_cut(client, topic, selection).await?.0)
}

/// Like [`select`]. Also returns whether messages are missing because of [`MOST_BYTES`].
pub(crate) async fn select_or_cut(
    client: &Client,
    topic: &str,
    selection: Selection,
) -> Result<(Vec<Found>, bool), Error> {
    let route = client.refresh_route(topic).await?;
    let queues = route.readable_queues();
    let bytes = MOST_BYTES / queues.len().max(1);
    let asked = futures::stream::iter(queues).map(|queue| of_queue(client, queue, selection, bytes));
    let answers: Vec<_> = asked.buffered(CONCURRENT_QUEUES).try_collect().await?;
    let is_cut = answers.iter().any(|(_, is_cut)| *is_cut);
    let mut found: Vec<Found> = answers.into_iter().flat_map(|(found, _)| found).collect();
    found.sort_by_key(|found| (found.record.store_timestamp, found.record.queue_offset));
    match selection {
        Selection::Newest(most) | Selection::Before { most, .. } => {
            found.drain(..found.len().saturating_sub(most));
        }
        Selection::Between { most, .. } => found.truncate(most),
    }
    Ok((found, is_cut))
}

async fn of_queue(
    client: &Client,
    queue: Queue,
    selection: Selection,
    bytes: usize,
) -> Result<(Vec<Found>, bool), Error> {
    let minimum = client.minimum_offset(&queue).await?;
    let maximum = client.maximum_offset(&queue).await?;
    let (range, most, until) = match selection {
        Selection::Newest(most) => ((minimum, maximum), most, None),
        Selection::Before { until, most } => {
            ((minimum, client.offset_at(&queue, until.0).await?.min(maximum)), most, Some(until))
        }
        Selection::Between { since: None, until, most } => ((minimum, maximum), most, until),
        Selection::Between { since: Some(since), until, most } => {
            ((client.offset_at(&queue, since.0).await?.max(minimum), maximum), most, until)
        }
    };
    let mut found = match selection {
        Selection::Between { .. } => from(client, &queue, range.0, (most, bytes)).await?.0,
        Selection::Newest(_) | Selection::Before { .. } => newest(client, queue, range, (most, bytes)).await?,
    };
    let is_cut = found.len() < most.min(usize::try_from(range.1.saturating_sub(range.0)).unwrap_or(0));
    found.retain(|found| until.is_none_or(|until| found.record.store_timestamp < until.0));
    Ok((found, is_cut))
}

/// Newest messages of a queue. Reduces their number if they exceed the byte limit.
async fn newest(
    client: &Client,
    queue: Queue,
    (minimum, maximum): (i64, i64),
    (mut most, bytes): (usize, usize),
) -> Result<Vec<Found>, Error> {
    loop {
        let first = maximum.saturating_sub(i64::try_from(most).unwrap_or(i64::MAX)).max(minimum);
        let (found, is_cut) = from(client, &queue, first, (most, bytes)).await?;
        if !is_cut || found.len() >= most || most <= 1 {
            return Ok(found);
        }
        most = found.len().min(most / 2).max(1);
    }
}

/// Reads messages of a queue from an offset, limited by number and by bytes. Also returns whether there are more.
///
/// # Errors
/// [`Error`] if a broker does not respond.
pub(crate) async fn from(
    client: &Client,
    queue: &Queue,
    offset: i64,
    (most, bytes): (usize, usize),
) -> Result<(Vec<Found>, bool), Error> {
    let (minimum, maximum) = (client.minimum_offset(queue).await?, client.maximum_offset(queue).await?);
    let mut next = offset.max(minimum);
    let (mut found, mut held) = (Vec::new(), 0_usize);
    while next < maximum && found.len() < most && (found.is_empty() || held < bytes) {
        let missing = u32::try_from(most.saturating_sub(found.len())).unwrap_or(u32::MAX);
        let request = PullRequest { offset: next, maximum_messages: missing, wait: Duration::ZERO };
        let Pull::Found { records, .. } = client.pull(queue, &request).await? else { break };
        let Some(last) = records.last() else { break };
        next = last.queue_offset.saturating_add(1);
        held = Record::total_len(&records).saturating_add(held);
        found.extend(records.into_iter().map(|record| Found { queue: queue.clone(), record }));
    }
    Ok((found, next < maximum))
}

/// Reads one message. None if the queue does not return it.
///
/// # Errors
/// [`Error`] if a broker does not respond.
pub(crate) async fn one(client: &Client, queue: Queue, offset: i64) -> Result<Option<Found>, Error> {
    let request = PullRequest { offset, maximum_messages: 1, wait: Duration::ZERO };
    let Pull::Found { records, .. } = client.pull(&queue, &request).await? else { return Ok(None) };
    let record = records.into_iter().next().filter(|record| record.queue_offset == offset);
    Ok(record.map(|record| Found { queue, record }))
}
