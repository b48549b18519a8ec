//! The message behind an event of a RocketMQ or Kafka source, for targets that mirror it into the other system.
//!
//! A mirrored message lists the topics that it has come from. No mirror writes it to one of those, so two directions do
//! not loop.

use bytes::Bytes;
use causeway_rules::json::Step;

use crate::Event;
use crate::event::{Headers, ROCKETMQ_TYPE, SHARDING_KEY, for_each_member, plain};

/// Property or header with the topics that a message has come from, separated by spaces.
pub const MIRRORED_FROM: &str = "CAUSEWAY_MIRRORED_FROM";
/// A system property of RocketMQ that is a header in Kafka, like [`SHARDING_KEY`].
pub const TAG: &str = "TAGS";
/// Answer of a target for a message that it has left out.
pub const CAME_FROM_THERE: &str = "not written, because it came from this topic";

/// Most topics that a message passes. More are a loop through a cluster that has two names.
const MAXIMUM_TOPICS: usize = 8;

#[derive(Debug, PartialEq, Eq)]
pub struct Mirrored {
    /// None for a tombstone.
    pub body: Option<Bytes>,
    pub key: Option<Bytes>,
    /// With [`TAG`] and [`SHARDING_KEY`], and without [`MIRRORED_FROM`].
    pub headers: Headers,
    /// The last one is its source.
    pub topics: Vec<String>,
}

#[must_use]
pub fn rocketmq_topic(instance: &str, topic: &str) -> String {
    format!("rocketmq:{instance}/{topic}")
}

pub(crate) fn kafka_topic(cluster_id: &str, topic: &str) -> String {
    format!("kafka:{cluster_id}/{topic}")
}

fn data(names: &[&str]) -> Vec<Step> {
    ["data"].iter().chain(names).map(|name| (*name).into()).collect()
}

impl Mirrored {
    /// # Errors
    /// The event is not that of such a source, or runs in a loop.
    pub fn of(event: &Event) -> Result<Self, String> {
        let text = |names: &[&str]| event.raw(&data(names)).map(plain);
        let (body, key, mut headers, source) = if event.is_kafka_record() {
            let source = kafka_topic(&text(&["clusterId"]).unwrap_or_default(), &text(&["topic"]).unwrap_or_default());
            (event.bytes_at(&data(&["value"]))?, event.bytes_at(&data(&["key"]))?, event.kafka_headers()?, source)
        } else if event.attribute("type").as_deref() == Some(ROCKETMQ_TYPE) {
            let system = |name: &str| text(&["systemProperties", name]).map(|value| Bytes::from(value.into_owned()));
            let mut headers = Headers::new();
            let add = |name: std::borrow::Cow<'_, str>, value| {
                headers.push((name.into_owned(), Some(plain(value).into_owned().into())))
            };
            for_each_member(event.raw(&data(&["userProperties"])).unwrap_or("{}"), add)
                .map_err(|_| "its userProperties are no object")?;
            headers.extend(
                [TAG, SHARDING_KEY].into_iter().filter_map(|name| Some((name.to_owned(), Some(system(name)?)))),
            );
            // acs:mq:REGION:ACCOUNT:INSTANCE%TOPIC
            let subject = event.attribute("subject").unwrap_or_default();
            let place = subject.splitn(5, ':').nth(4).and_then(|place| place.split_once('%'));
            let (instance, topic) = place.ok_or("its subject names no topic")?;
            (event.bytes_at(&data(&["body"]))?, system("KEYS"), headers, rocketmq_topic(instance, topic))
        } else {
            return Err("mirror takes only the events of a RocketMQ or Kafka source".to_owned());
        };
        let earlier = headers.extract_if(.., |(name, _)| name == MIRRORED_FROM).filter_map(|(_, value)| value).last();
        let earlier = String::from_utf8_lossy(earlier.as_deref().unwrap_or_default());
        let topics = Vec::from_iter(earlier.split_whitespace().map(str::to_owned).chain([source]));
        if topics.len() > MAXIMUM_TOPICS {
            return Err(format!("it has passed {MAXIMUM_TOPICS} mirrors, so it runs in a loop"));
        }
        Ok(Self { body, key, headers, topics })
    }

    /// True if it has been mirrored before, from this topic.
    #[must_use]
    pub fn came_from(&self, topic: &str) -> bool {
        self.topics.iter().any(|passed| passed == topic)
    }

    /// Its headers at the target.
    #[must_use]
    pub fn marked_headers(&self) -> Headers {
        self.headers.iter().cloned().chain([(MIRRORED_FROM.to_owned(), Some(self.topics.join(" ").into()))]).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::event::KAFKA_TYPE;

    fn mirrored(event: &serde_json::Value) -> Result<Mirrored, String> {
        Mirrored::of(&Event::read(event.to_string().as_bytes()).unwrap())
    }

    #[test]
    fn a_message_keeps_its_parts_and_remembers_its_topics() {
        let data = json!({
            "systemProperties": { "KEYS": "k1 k2", "TAGS": "paid", "DELAY": "3" },
            "userProperties": { MIRRORED_FROM: "kafka:c/t", "city": "呼" }, "body": "AP8=", "bodyEncoding": "base64",
        });
        let event = json!({ "id": "1", "type": ROCKETMQ_TYPE, "subject": "acs:mq:r:1:qingdao%%DLQ%t", "data": data });
        let message = mirrored(&event).unwrap();
        assert_eq!((message.body.as_deref(), message.key.as_deref()), (Some(&[0, 255][..]), Some(&b"k1 k2"[..])));
        let expected = [("city", "呼"), (TAG, "paid"), (MIRRORED_FROM, "kafka:c/t rocketmq:qingdao/%DLQ%t")];
        assert_eq!(message.marked_headers(), expected.map(|(name, value)| (name.to_owned(), Some(value.into()))));
        assert!(message.came_from("kafka:c/t") && !message.came_from("kafka:other/t"));
    }

    #[test]
    fn other_events_and_endless_chains_are_refused() {
        assert!(mirrored(&json!({ "id": "1", "type": "order" })).unwrap_err().contains("only the events"));
        let headers = json!({ "headers": [{ "key": MIRRORED_FROM, "value": "a b c d e f g h" }] });
        let event = json!({ "id": "1", "type": KAFKA_TYPE, "data": { "headers": headers } });
        assert!(mirrored(&event).unwrap_err().contains("loop"));
    }
}
