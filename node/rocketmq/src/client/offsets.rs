//! First, last and by-time offsets of one queue (GET_MIN_OFFSET, GET_MAX_OFFSET, SEARCH_OFFSET_BY_TIMESTAMP).
//!
//! Only the master is asked: a slave may lag, and its response does not show that it is a slave.

use std::time::Duration;

use super::pull::PullRequest;
use super::time_search::TimeSearch;
use super::{Client, field, queue_fields};
use crate::error::Error;
use crate::route::Queue;
use crate::wire::code::request;
use crate::wire::frame::Frame;

impl Client {
    /// First offset that the queue still holds. Its end if all messages have expired.
    pub async fn minimum_offset(&self, queue: &Queue) -> Result<i64, Error> {
        let (address, answer) = self.ask_master(queue, request::GET_MIN_OFFSET, queue_fields(queue)).await?;
        self.true_minimum(queue, offset_in(&address, &answer)?, &answer).await
    }

    /// One past the last offset visible to consumers. Messages that are stored but not dispatched yet are not counted.
    pub async fn maximum_offset(&self, queue: &Queue) -> Result<i64, Error> {
        let (address, answer) = self.ask_master(queue, request::GET_MAX_OFFSET, queue_fields(queue)).await?;
        offset_in(&address, &answer)
    }

    /// First offset stored at or after `timestamp_ms` (ms since 1970 by the broker's clock), or the maximum offset.
    ///
    /// The broker's answer is checked against the messages there, because brokers before 5.1.1 return any message with
    /// that store time, or one before it. This takes one read, and a few more if the answer was wrong. Nothing is read
    /// before the beginning of the queue, because brokers warn of that, and those of 4.9 store a message about it.
    pub async fn offset_at(&self, queue: &Queue, timestamp_ms: i64) -> Result<i64, Error> {
        let mut fields = queue_fields(queue);
        fields.push("timestamp", timestamp_ms);
        let (address, answer) = self.ask_master(queue, request::SEARCH_OFFSET_BY_TIMESTAMP, fields).await?;
        let minimum = self.minimum_offset(queue).await?;
        let mut search = TimeSearch::new(timestamp_ms, field(&address, &answer, "offset")?, minimum);
        while let Some((offset, maximum_messages)) = search.next_read() {
            let request = PullRequest { offset, maximum_messages, wait: Duration::ZERO };
            search.narrow(offset, &self.pull_from_master(queue, &request).await?);
        }
        Ok(search.result())
    }

    /// First offset of a queue, and one past the last, from the master that the broker has by the cluster list. Works
    /// without a route of the topic.
    pub async fn bounds_by_name(&self, queue: &Queue) -> Result<(i64, i64), Error> {
        let (address, answer) =
            self.ask_master_named(&queue.broker, request::GET_MIN_OFFSET, queue_fields(queue)).await?;
        let (first, end) =
            (field(&address, &answer, "offset")?, self.offset_by_name(queue, request::GET_MAX_OFFSET).await?);
        Ok((if first < end { self.true_minimum(queue, first, &answer).await?.min(end) } else { first }, end))
    }

    pub(super) async fn offset_by_name(&self, queue: &Queue, code: i32) -> Result<i64, Error> {
        let (address, answer) = self.ask_master_named(&queue.broker, code, queue_fields(queue)).await?;
        field(&address, &answer, "offset")
    }
}

fn offset_in(address: &str, answer: &Frame) -> Result<i64, Error> {
    let offset: i64 = field(address, answer, "offset")?;
    if offset < 0 { Err(Error::malformed(address, format!("offset {offset}"))) } else { Ok(offset) }
}
