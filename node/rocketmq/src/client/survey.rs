//! Reads the topics of a broker without their routes (GET_TOPIC_STATS_INFO), and its Java clients
//! (GET_PRODUCER_CONNECTION_LIST).

use std::collections::BTreeMap;
use std::ops::Range;

use futures::future::try_join_all;
use serde_json::Value;

use super::connected::{Connected, INNER_PRODUCER, clients};
use super::topic::{TopicSettings, table_from_json};
use super::{Client, body_json, field, queue_fields};
use crate::error::Error;
use crate::route::Queue;
use crate::wire::code::{request, response};
use crate::wire::frame::Fields;

/// The messages that a queue retains.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueExtent {
    pub queue: Queue,
    pub offsets: Range<i64>,
    /// Store time of the newest one, in ms since 1970, if the broker tells it.
    pub latest_ms: Option<i64>,
}

impl Client {
    /// All topics of a broker's master, including system topics.
    pub async fn all_topics_on(&self, broker: &str) -> Result<BTreeMap<String, TopicSettings>, Error> {
        if let Some(hosted) = self.hosted() {
            let topics = self.named_topics(hosted).await?;
            return self.hosted_table(broker, topics.iter().map(String::as_str)).await;
        }
        let (master, answer) = self.ask_master_named(broker, request::GET_ALL_TOPIC_CONFIG, Fields::new()).await?;
        let table = table_from_json(&answer.body, |_| true);
        Ok(table.ok_or_else(|| Error::malformed(&master, "topic settings"))?.topics)
    }

    /// The first `queues` queues of a topic on a broker's master, from 5.0 on in one request.
    pub async fn queue_extents(&self, broker: &str, topic: &str, queues: u32) -> Result<Vec<QueueExtent>, Error> {
        let first = Queue { topic: topic.into(), broker: broker.into(), id: 0 };
        if self.is_hosted() {
            return try_join_all((0..queues).map(|id| self.hosted_extent(Queue { id, ..first.clone() }))).await;
        }
        let fields = [("topic", topic)].into_iter().collect();
        let (master, answer) = self.ask_master_named(broker, request::GET_TOPIC_STATS_INFO, fields).await?;
        let listed = extents(&first, &body_json(&master, &answer)?);
        let mut listed = listed.ok_or_else(|| Error::malformed(&master, "offsets of a topic"))?;
        let mut all = Vec::new();
        for id in 0..queues {
            all.push(match listed.remove(&id) {
                Some(extent) if extent.offsets.is_empty() => extent,
                Some(extent) => {
                    let Range { start, end } = extent.offsets;
                    QueueExtent {
                        offsets: self.true_minimum(&extent.queue, start, &answer).await?.min(end)..end,
                        ..extent
                    }
                }
                // Brokers of 4.x list only writable queues.
                None => {
                    let queue = Queue { id, ..first.clone() };
                    let (start, end) = self.bounds_by_name(&queue).await?;
                    QueueExtent { queue, offsets: start.max(0)..end.max(0), latest_ms: None }
                }
            });
        }
        Ok(all)
    }

    /// Like [`Self::offset_at`] in one request, but it can be off by a message or a batch.
    pub async fn offset_near(&self, queue: &Queue, timestamp_ms: i64) -> Result<i64, Error> {
        let mut fields = queue_fields(queue);
        fields.push("timestamp", timestamp_ms);
        let (master, answer) =
            self.ask_master_named(&queue.broker, request::SEARCH_OFFSET_BY_TIMESTAMP, fields).await?;
        field(&master, &answer, "offset")
    }

    /// All Java clients of a broker, producers and consumers alike. Brokers that do not list their producers answer
    /// this too.
    pub async fn java_clients(&self, broker: &str) -> Result<Vec<Connected>, Error> {
        let fields = [("producerGroup", INNER_PRODUCER)].into_iter().collect();
        match self.ask_master_named(broker, request::GET_PRODUCER_CONNECTION_LIST, fields).await {
            Err(Error::Refused { code: response::SYSTEM_ERROR, remark, .. }) if remark.contains(INNER_PRODUCER) => {
                Ok(Vec::new())
            }
            answered => {
                let (master, answer) = answered?;
                Ok(clients(body_json(&master, &answer)?.get("connectionSet"), "clientAddr"))
            }
        }
    }
}

/// Parses a table whose keys are objects, one for each queue.
fn extents(first: &Queue, body: &Value) -> Option<BTreeMap<u32, QueueExtent>> {
    let rows = body.get("offsetTable")?.as_object()?.iter().map(|(key, row)| {
        let id = serde_json::from_str::<Value>(key).ok()?.get("queueId")?.as_u64()?.try_into().ok()?;
        let number = |name: &str| row.get(name)?.as_i64();
        let offsets = number("minOffset")?..number("maxOffset")?;
        let latest_ms = number("lastUpdateTimestamp").filter(|time| *time > 0);
        Some((id, QueueExtent { queue: Queue { id, ..first.clone() }, offsets, latest_ms }))
    });
    rows.collect()
}
