//! Number of delayed messages that wait at a broker (GET_ALL_DELAY_OFFSET, GET_TIMER_METRICS).

use std::collections::BTreeMap;

use serde_json::Value;
use tokio::task::JoinSet;

use super::broker::if_supported;
use super::{Client, body_json};
use crate::error::{Class, Error};
use crate::release::Capability;
use crate::route::Queue;
use crate::wire::code::request;
use crate::wire::frame::Fields;

/// Topic that holds messages with a delay level: level 1 in queue 0, and so on. From Apache's `TopicValidator`.
pub(super) const DELAY_LEVEL_TOPIC: &str = "SCHEDULE_TOPIC_XXXX";

/// Number of delay levels by default.
const USUAL_LEVELS: u32 = 18;

impl Client {
    /// Number of delayed messages of all topics at a broker's master; `None` if the broker refuses the request.
    ///
    /// # Errors
    /// [`Error`] if the broker does not respond.
    pub async fn waiting_messages(&self, broker: &str) -> Result<Option<u64>, Error> {
        let asked = self.ask_master_named(broker, request::GET_ALL_DELAY_OFFSET, Fields::new()).await;
        let Some((master, answer)) = if_supported(asked)? else { return Ok(None) };
        // The body is empty until the first delayed message was delivered.
        let delivered = if answer.body.is_empty() { Value::Null } else { body_json(&master, &answer)? };
        let delivered = next_offsets(&delivered);
        let limits = self.broker_limits(broker).await?.unwrap_or_default();
        let levels = limits.delay_levels.and_then(|levels| u32::try_from(levels.len()).ok()).unwrap_or(USUAL_LEVELS);
        let levels = delivered.last_key_value().map_or(levels, |(last, _)| levels.max(last.saturating_add(1)));
        let mut counts = JoinSet::new();
        for id in 0..levels {
            let queue = Queue { topic: DELAY_LEVEL_TOPIC.into(), broker: broker.into(), id };
            let (client, next) = (self.administration().clone(), delivered.get(&id).copied());
            counts.spawn(async move { client.waiting_in(&queue, next).await });
        }
        // Without a timer wheel, the broker answers with an error.
        let timers = if limits.timers == Some(false) { Ok(0) } else { self.waiting_timers(broker).await };
        let Some(mut waiting) = if_supported(timers)? else { return Ok(None) };
        while let Some(count) = counts.join_next().await {
            // Only the end of the runtime cancels a count.
            let Some(count) = if_supported(count.unwrap_or(Err(Error::Closed)))? else { return Ok(None) };
            waiting = waiting.saturating_add(count);
        }
        Ok(Some(waiting))
    }

    /// True if some delayed messages of a broker cannot be read, because it lacks the topic that they wait in.
    pub async fn hides_delayed_messages(&self, broker: &str) -> Result<bool, Error> {
        if !self.broker_lacks(broker, Capability::ReadableDelays).await? {
            return Ok(false);
        }
        let topic = self.topic_settings_on(broker, DELAY_LEVEL_TOPIC).await?;
        Ok(!topic.is_some_and(|topic| topic.permission.is_readable() && topic.read_queues >= USUAL_LEVELS))
    }

    /// Number of messages in the queue of a delay level from `next` on. Brokers do not list a level before its first
    /// delivery; then all of its messages wait.
    async fn waiting_in(&self, queue: &Queue, next: Option<i64>) -> Result<u64, Error> {
        // By name, because the topic has no route before 4.7.1.
        let end = self.offset_by_name(queue, request::GET_MAX_OFFSET).await?;
        let next = match next {
            Some(next) => next,
            None if end == 0 => 0,
            None => self.offset_by_name(queue, request::GET_MIN_OFFSET).await?,
        };
        Ok(u64::try_from(end.saturating_sub(next)).unwrap_or(0))
    }

    /// 0 for brokers before RocketMQ 5.
    async fn waiting_timers(&self, broker: &str) -> Result<u64, Error> {
        let asked = self.ask_master_named(broker, request::GET_TIMER_METRICS, Fields::new()).await;
        let (master, answer) = match asked {
            Err(error) if error.class() == Some(Class::NotSupported) => return Ok(0),
            asked => asked?,
        };
        Ok(if answer.body.is_empty() { 0 } else { timers(&body_json(&master, &answer)?) })
    }
}

/// Next offset of each delay level's queue.
pub(super) fn next_offsets(body: &Value) -> BTreeMap<u32, i64> {
    let levels = body.get("offsetTable").and_then(Value::as_object);
    let queues = levels.into_iter().flatten().filter_map(|(level, next)| {
        let queue = level.parse::<u32>().ok()?.checked_sub(1)?;
        Some((queue, next.as_i64()?))
    });
    queues.collect()
}

/// Number of messages with a timer, without the broker's own, such as notes of popped messages.
fn timers(body: &Value) -> u64 {
    let topics = body.get("timingCount").and_then(Value::as_object).into_iter().flatten();
    let topics = topics.filter(|(topic, _)| !topic.starts_with("rmq_sys_"));
    let counts = topics.filter_map(|(_, metric)| metric.get("count")?.as_u64());
    counts.fold(0, u64::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::json::parse;

    #[test]
    fn levels_and_timers_are_read_as_fastjson_writes_them() {
        let levels = parse(br#"{"dataVersion":{"counter":1},"offsetTable":{1:0,5:12}}"#).unwrap();
        assert_eq!(next_offsets(&levels), BTreeMap::from([(0, 0), (4, 12)]));
        let metrics = parse(br#"{"timingCount":{"orders":{"count":10,"timeStamp":9},"refunds":{"count":2},"rmq_sys_REVIVE_LOG_c":{"count":7}}}"#).unwrap();
        assert_eq!((timers(&metrics), timers(&Value::Null)), (12, 0));
    }
}
