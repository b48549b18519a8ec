//! Delayed and timed messages that a broker has not delivered: their topics, and when the last is due.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use serde_json::Value;

use super::delayed::{DELAY_LEVEL_TOPIC, next_offsets};
use super::pull::{Pull, PullRequest};
use super::{Client, body_json};
use crate::error::Error;
use crate::route::Queue;
use crate::wire::code::request;
use crate::wire::frame::Fields;
use crate::wire::properties::UNIQUE_KEY;
use crate::wire::record::Record;

const TIMER_TOPIC: &str = "rmq_sys_wheel_timer";
const LONGEST_TIMER: &str = "timerMaxDelaySec";

/// A timer is delivered when its slot ends (`timerPrecisionMs`).
const SLOT_MS: i64 = 1_000;

/// Number of the newest messages that are read of each queue.
const MAXIMUM_READ: i64 = 10_000;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Undelivered {
    pub messages: u64,
    /// All are due by this time of the broker's clock, in ms since 1970.
    pub until_ms: Option<i64>,
}

impl Undelivered {
    pub fn add(&mut self, messages: u64, until_ms: Option<i64>) {
        *self = Self { messages: self.messages.saturating_add(messages), until_ms: self.until_ms.max(until_ms) };
    }
}

/// By the full name of the destination; `None` for messages that were counted and not read.
type ByTopic = BTreeMap<Option<String>, Undelivered>;

impl Client {
    /// Undelivered messages at a broker's master, whose clock shows `now_ms`. `None` if it does not tell its delay
    /// levels.
    pub async fn undelivered(&self, broker: &str, now_ms: i64) -> Result<Option<ByTopic>, Error> {
        let client = self.administration();
        let limits = client.broker_limits(broker).await?.unwrap_or_default();
        let Some(levels) = limits.delay_levels else { return Ok(None) };
        let delivered = next_offsets(&client.table_or_null(broker, request::GET_ALL_DELAY_OFFSET).await?);
        let mut found = ByTopic::new();
        let queue = |id| Queue { topic: DELAY_LEVEL_TOPIC.into(), broker: broker.into(), id };
        let queues: Vec<_> = (0..).map(queue).zip(levels).collect();
        let bounds =
            futures::future::try_join_all(queues.iter().map(|(queue, _)| client.bounds_by_name(queue))).await?;
        for ((queue, delay), (first, end)) in queues.iter().zip(bounds) {
            let waiting = delivered.get(&queue.id).copied().unwrap_or(0).max(first)..end;
            let delay = i64::try_from(delay.as_millis()).unwrap_or(i64::MAX);
            let mut unread = u64::try_from(end.saturating_sub(waiting.start)).unwrap_or(0);
            let mut last_due = None;
            let note = |record: &Record| {
                last_due = Some(record.store_timestamp.saturating_add(delay));
                found.entry(text(record, "REAL_TOPIC")).or_default().add(1, last_due);
                unread = unread.saturating_sub(1);
            };
            if_readable(client.read_newest(queue, waiting, MAXIMUM_READ, note).await)?;
            if unread > 0 {
                found.entry(None).or_default().add(unread, last_due.or(Some(now_ms.saturating_add(delay))));
            }
        }
        if limits.timers == Some(true) {
            for (topic, timers) in client.undelivered_timers(broker, now_ms).await? {
                found.entry(topic).or_default().add(timers.messages, timers.until_ms);
            }
        }
        Ok(Some(found))
    }

    /// Shows the last `most` messages of a range to `note`, oldest first. Leaves out those that have expired.
    pub async fn read_newest(
        &self,
        queue: &Queue,
        offsets: Range<i64>,
        most: i64,
        mut note: impl FnMut(&Record),
    ) -> Result<(), Error> {
        let mut offset = offsets.start.max(offsets.end.saturating_sub(most));
        while offset < offsets.end {
            let request = PullRequest { offset, maximum_messages: 32, wait: Duration::ZERO };
            let next = match self.pull_from_master(queue, &request).await? {
                Pull::Found { records, next_offset, .. } => {
                    records.iter().filter(|record| record.queue_offset < offsets.end).for_each(&mut note);
                    next_offset
                }
                Pull::OffsetMoved { next_offset, .. } | Pull::RetryNow { next_offset, .. } => next_offset,
                Pull::AtTail { .. } => break,
            };
            if next <= offset {
                break;
            }
            offset = next;
        }
        Ok(())
    }

    /// The broker's counters lack the newest timers and all times, so the newest messages are read as well.
    async fn undelivered_timers(&self, broker: &str, now_ms: i64) -> Result<ByTopic, Error> {
        let queue = Queue { topic: TIMER_TOPIC.into(), broker: broker.into(), id: 0 };
        let (first, end) = self.bounds_by_name(&queue).await?;
        let mut timers = Timers::default();
        if_readable(self.read_newest(&queue, first.max(0)..end, MAXIMUM_READ, |record| timers.note(record)).await)?;
        let is_whole = timers.read >= end.saturating_sub(first.max(0));
        let mut found = timers.due_after(now_ms);
        let settings = self.broker_settings(broker, &[LONGEST_TIMER]).await?.unwrap_or_default();
        let longest = settings.get(LONGEST_TIMER).and_then(|seconds| seconds.parse::<i64>().ok());
        let latest = longest.map(|seconds| now_ms.saturating_add(seconds.saturating_mul(1_000)));
        let counters = self.table_or_null(broker, request::GET_TIMER_METRICS).await?;
        for (topic, counter) in counters.get("timingCount").and_then(Value::as_object).into_iter().flatten() {
            let known = found.entry(Some(topic.clone())).or_default();
            let more = counter.get("count").and_then(Value::as_u64).unwrap_or(0).saturating_sub(known.messages);
            if more > 0 && !topic.starts_with("rmq_sys_") {
                known.add(more, if is_whole { Some(now_ms) } else { latest });
            }
        }
        found.retain(|_, timers| timers.messages > 0);
        Ok(found)
    }

    async fn table_or_null(&self, broker: &str, code: i32) -> Result<Value, Error> {
        let (master, answer) = self.ask_master_named(broker, code, Fields::new()).await?;
        if answer.body.is_empty() { Ok(Value::Null) } else { body_json(&master, &answer) }
    }
}

/// Brokers before 4.7.1 serve no delay level, and none serves those above 18. Their messages are still counted.
fn if_readable(read: Result<(), Error>) -> Result<(), Error> {
    match read {
        Err(Error::TopicMissing { .. } | Error::BrokerMissing { .. } | Error::Refused { .. }) => Ok(()),
        read => read,
    }
}

fn text(record: &Record, property: &str) -> Option<String> {
    record.property(property).map(|value| String::from_utf8_lossy(value).into_owned())
}

#[derive(Default)]
struct Timers {
    read: i64,
    /// Topic, slot and unique key. A broker stores a long timer several times.
    waiting: BTreeSet<(Option<String>, i64, String)>,
}

impl Timers {
    fn note(&mut self, record: &Record) {
        self.read += 1;
        let Some(slot) = text(record, "TIMER_OUT_MS").and_then(|time| time.parse().ok()) else { return };
        let topic = text(record, "REAL_TOPIC");
        if let Some(recalled) = text(record, "TIMER_DEL_UNIQKEY") {
            // Newer brokers write the topic and a plus sign before the key.
            self.waiting.remove(&(topic, slot, recalled.rsplit('+').next().unwrap_or_default().to_owned()));
        } else {
            let key = text(record, UNIQUE_KEY).unwrap_or_else(|| record.queue_offset.to_string());
            self.waiting.insert((topic, slot, key));
        }
    }

    fn due_after(self, now_ms: i64) -> ByTopic {
        let mut found = ByTopic::new();
        for (topic, slot, _) in self.waiting {
            let due = slot.saturating_add(SLOT_MS);
            if due > now_ms {
                found.entry(topic).or_default().add(1, Some(due));
            }
        }
        found
    }
}
