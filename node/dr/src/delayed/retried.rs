//! Messages that consumers sent back for a retry, as a link stores them. They wait like delayed messages, each for the
//! retry topic of its group, and name the topic that they come from.

use bytes::BytesMut;
use causeway_replication::topic_name::RETRY_PREFIX;
use causeway_rocketmq::wire::properties;
use causeway_rocketmq::wire::record::Record;

use crate::delayed::stored::Kept;

/// Property with the topic that a message was consumed from. Consumers see this topic.
const ORIGIN: &str = "RETRY_TOPIC";

impl Kept {
    /// Group that retries the message; `None` for a message that was produced with a delay.
    pub(super) fn retried_by(&self) -> Option<&str> {
        self.topic.strip_prefix(RETRY_PREFIX)
    }

    /// Unique among all stored messages. Several groups may retry the same message.
    pub(crate) fn key(&self) -> String {
        match self.retried_by() {
            Some(_) => format!("{} {}", self.unique_key, self.topic),
            None => self.unique_key.clone(),
        }
    }
}

/// Topic that a retried message was consumed from.
pub(super) fn origin(record: &Record) -> Option<&str> {
    std::str::from_utf8(record.property(ORIGIN)?).ok()
}

/// Replaces the topic that a message was consumed from.
pub(super) fn with_origin(record: Record, topic: &str) -> Record {
    let mut written = BytesMut::new();
    properties::retain(&record.properties, |name| name != ORIGIN.as_bytes(), &mut written);
    // Cannot fail: names of topics only contain characters that are allowed in properties.
    let named = properties::append(ORIGIN, topic.as_bytes(), &mut written);
    if named.is_err() { record } else { Record { properties: written.freeze(), ..record } }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use causeway_replication::memory::{MemoryQueue, message};

    use super::*;
    use crate::delayed::stored::Due;

    #[test]
    fn a_message_that_is_tried_again_names_its_group_and_its_topic() {
        let queue = MemoryQueue::default();
        queue.append_all([message(0)]);
        let properties = Bytes::from_static(b"KEYS\x01k\x02RETRY_TOPIC\x01orders\x02");
        let record = Record { properties, ..queue.record(0) };
        assert_eq!(origin(&record), Some("orders"));
        assert_eq!(
            &with_origin(record.clone(), "qd-orders").properties[..],
            b"KEYS\x01k\x02RETRY_TOPIC\x01qd-orders\x02"
        );

        let kept = |topic: &str, key: &str| {
            let (topic, unique_key) = (topic.to_owned(), key.to_owned());
            Kept { topic, queue: 0, unique_key, due: Due::Level(3), takes_back: None }
        };
        assert_eq!(
            (kept("%RETRY%billing", "A").retried_by(), kept("orders", "A").retried_by()),
            (Some("billing"), None)
        );
        let keys = [kept("%RETRY%billing", "A"), kept("%RETRY%audit", "A"), kept("orders", "A")];
        let keys = keys.map(|kept| kept.key());
        assert_eq!(keys, ["A %RETRY%billing", "A %RETRY%audit", "A"]);
    }
}
