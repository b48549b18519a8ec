//! Incremental reader for a queue in which a broker stores its own notes.

use std::ops::Range;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::wire::pop::Unreadable;
use causeway_rocketmq::wire::record::Record;
use causeway_rocketmq::{Client, Pull, PullReason, PullRequest, Queue, Subscription};
use futures::{StreamExt as _, TryStreamExt as _};

use crate::offsets::pops::CONCURRENCY;

/// Number of offsets read sequentially, while the ranges after them are read concurrently. A broker returns at most 32
/// records per request, and the round trip may be long.
const STRETCH: i64 = 256;

/// Maximum number of records that a broker returns.
const RECORDS: u32 = 32;

/// A queue and the next offset to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Log {
    pub(super) queue: Queue,
    pub(super) next: i64,
}

/// Extracts data from a record, if it contains any. The record is dropped immediately, because it may be a user's
/// message of any size.
pub(super) type Take<T> = fn(&Record) -> Result<Option<T>, Unreadable>;

/// Extracted data in the order of the log, and the offsets that are left: from the next one to the end of the queue.
pub(super) type Reading<T> = (Vec<T>, Range<i64>);

/// One pass over a log. It ends where the log ended at its first read, because a busy broker always has more.
#[derive(Debug, Default)]
pub(super) struct Pass {
    end: Option<i64>,
}

/// A queue has lost its end, so it may no longer hold the records that were read.
#[derive(Debug)]
pub(super) struct Lost;

impl Pass {
    /// Advances a log after its records were processed. Returns true if the pass continues.
    pub(super) fn advance(&mut self, log: &mut Log, left: Range<i64>) -> Result<bool, Lost> {
        if left.start < log.next {
            return Err(Lost);
        }
        let is_further = left.start > log.next;
        log.next = left.start;
        Ok(is_further && left.start < *self.end.get_or_insert(left.end))
    }
}

impl Log {
    /// Starts at the first record stored at or after a time, in ms since 1970.
    pub(super) async fn since(client: &Client, queue: Queue, at: i64) -> Result<Self, RequestError> {
        let next = client.offset_at(&queue, at).await?;
        Ok(Self { queue, next })
    }

    /// Reads the next records that match a subscription, several thousand at most. The next offset is unchanged at the
    /// end of the queue, and smaller if the queue has lost its end. [`Pass::advance`] stores it.
    pub(super) async fn read<T>(
        &self,
        client: &Client,
        subscription: Option<&Subscription>,
        take: Take<T>,
    ) -> Result<Reading<T>, RequestError> {
        let (records, next, end) = self.pull(client, subscription, self.next).await?;
        let mut taken = taken(records, take)?;
        if end.saturating_sub(next) <= STRETCH {
            return Ok((taken, next..end));
        }
        let starts = (0..).map(|stretch: i64| next.saturating_add(stretch.saturating_mul(STRETCH)));
        let starts: Vec<i64> = starts.take_while(|start| *start < end).take(CONCURRENCY).collect();
        let read_to = |start: i64| start.saturating_add(STRETCH).min(end);
        let stretches = starts.iter().map(|start| self.stretch(client, subscription, take, *start..read_to(*start)));
        let stretches: Vec<Vec<T>> = futures::stream::iter(stretches).buffered(CONCURRENCY).try_collect().await?;
        taken.extend(stretches.into_iter().flatten());
        Ok((taken, starts.last().map_or(next, |start| read_to(*start))..end))
    }

    /// Reads the next records with a single request.
    pub(super) async fn read_once(
        &self,
        client: &Client,
        subscription: Option<&Subscription>,
    ) -> Result<Reading<Record>, RequestError> {
        let (records, next, end) = self.pull(client, subscription, self.next).await?;
        Ok((records, next..end))
    }

    async fn stretch<T>(
        &self,
        client: &Client,
        subscription: Option<&Subscription>,
        take: Take<T>,
        Range { start, end: to }: Range<i64>,
    ) -> Result<Vec<T>, RequestError> {
        let (mut all, mut next) = (Vec::new(), start);
        while next < to {
            let (records, behind, _) = self.pull(client, subscription, next).await?;
            all.extend(taken(records.into_iter().filter(|record| record.queue_offset < to), take)?);
            if behind <= next {
                return Err(self.unclear());
            }
            next = behind;
        }
        Ok(all)
    }

    /// Records, next offset, and end of the queue.
    async fn pull(
        &self,
        client: &Client,
        subscription: Option<&Subscription>,
        offset: i64,
    ) -> Result<(Vec<Record>, i64, i64), RequestError> {
        let request = PullRequest { offset, maximum_messages: RECORDS, wait: Duration::ZERO };
        let (pulled, _) = client.pull_matching(&self.queue, &request, subscription).await?;
        match pulled {
            // A slave may lack the latest notes.
            Pull::Found { from_slave: true, .. } | Pull::AtTail { from_slave: true, .. } => {
                let why = format!("the master of {} does not answer", self.queue.broker);
                Err(RequestError::new(ErrorCode::Unreachable, why))
            }
            Pull::Found { records, next_offset, maximum_offset, .. } => Ok((records, next_offset, maximum_offset)),
            Pull::RetryNow { reason: PullReason::NoMatchedMessage, next_offset, maximum_offset, .. } => {
                Ok((Vec::new(), next_offset, maximum_offset))
            }
            Pull::AtTail { .. } => Ok((Vec::new(), offset, offset)),
            // The offset is expired, or the queue has lost its end.
            Pull::OffsetMoved { next_offset, maximum_offset, .. } => Ok((Vec::new(), next_offset, maximum_offset)),
            _ => Err(self.unclear()),
        }
    }

    fn unclear(&self) -> RequestError {
        let Queue { topic, broker, id } = &self.queue;
        RequestError::new(ErrorCode::Unavailable, format!("{topic} {broker}/{id} cannot be read on"))
    }
}

fn taken<T>(records: impl IntoIterator<Item = Record>, take: Take<T>) -> Result<Vec<T>, Unreadable> {
    records.into_iter().filter_map(|record| take(&record).transpose()).collect()
}

/// Reads the next part of several logs concurrently.
pub(super) async fn together<'a, K: Clone + 'a, T>(
    client: &Client,
    logs: impl Iterator<Item = (&'a K, &'a Log)>,
    subscription: Option<&Subscription>,
    take: Take<T>,
) -> Vec<(K, Result<Reading<T>, RequestError>)> {
    let readings = logs.map(|(key, log)| async move { (key.clone(), log.read(client, subscription, take).await) });
    futures::stream::iter(readings).buffer_unordered(CONCURRENCY).collect().await
}

#[cfg(test)]
mod tests {
    use causeway_rocketmq::ClientSettings;
    use causeway_rocketmq::stub::{Stub, StubOptions};

    use super::*;

    #[tokio::test]
    async fn nothing_but_what_is_asked_for_is_kept_of_long_queues() {
        let stub = Stub::start(StubOptions::default()).await.unwrap();
        stub.store().create_topic("orders", 1);
        for _ in 0..700 {
            stub.store().append("orders", 0, b"somebody's message", b"").unwrap();
        }
        let client = Client::new(ClientSettings::new(vec![stub.address()])).unwrap();
        let log = Log { queue: Queue { topic: "orders".into(), broker: "stub".into(), id: 0 }, next: 3 };
        let even: Take<i64> = |record| Ok(Some(record.queue_offset).filter(|offset| offset % 2 == 0));
        let (offsets, left) = log.read(&client, None, even).await.unwrap();
        assert_eq!((offsets, left), ((4..700).step_by(2).collect(), 700..700));
    }
}
