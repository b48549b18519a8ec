//! Received messages.

use std::collections::BTreeMap;
use std::time::SystemTime;

use bytes::Bytes;
use causeway_rocketmq::Error;

use crate::body::{BodyEncoding, verify};
use crate::protocol::{Message, Seconds};
use crate::route::MessageType;

/// Broker property that becomes the trace context.
const TRACE_CONTEXT: &str = "TRACE_CONTEXT";

/// Acknowledges a received message. Valid until the invisible time ends.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Receipt {
    pub(super) handle: String,
    pub(super) message_id: String,
}

impl Receipt {
    /// Restores a stored receipt from its handle and message id.
    #[must_use]
    pub fn of(handle: &str, message_id: &str) -> Self {
        Self { handle: handle.to_owned(), message_id: message_id.to_owned() }
    }

    /// Name of the broker that delivered the message, from a handle of Apache's proxies (`ReceiptHandle`); `None` if
    /// another server wrote it.
    #[must_use]
    pub fn broker(&self) -> Option<&str> {
        let parts: Vec<&str> = self.handle.split(' ').collect();
        let is_number = |place: usize| parts.get(place).is_some_and(|part| part.parse::<i64>().is_ok());
        // Start offset, time, invisible time, revive queue, kind of topic, broker, queue, offset.
        let is_apache = [0, 1, 2, 3, 6, 7].into_iter().all(is_number);
        parts.get(5).copied().filter(|broker| is_apache && !broker.is_empty())
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceivedMessage {
    pub receipt: Receipt,
    /// Id set by the producer.
    pub message_id: String,
    /// Body as stored, compressed according to `encoding`.
    pub body: Bytes,
    pub encoding: BodyEncoding,
    pub tag: Option<String>,
    pub keys: Vec<String>,
    /// User properties.
    pub properties: BTreeMap<String, String>,
    /// Message type used by the producer.
    pub kind: MessageType,
    /// Message group in which it is ordered.
    pub message_group: Option<String>,
    /// Number of this delivery, from 1.
    pub delivery_attempt: u32,
    /// Queue id at its broker. A redelivered message can come from a retry queue.
    pub queue_id: i32,
    /// Offset in that queue.
    pub queue_offset: Option<i64>,
    /// Time when the producer created it.
    pub born: Option<SystemTime>,
    /// Address of the producer.
    pub born_host: String,
    /// Time when the broker stored it.
    pub stored: Option<SystemTime>,
    /// Address of the broker.
    pub store_host: String,
    /// Trace context of the producer.
    pub trace_context: Option<String>,
}

/// Content of a response.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Received {
    /// Messages that could be read.
    pub messages: Vec<ReceivedMessage>,
    /// Error of a message that could not be read; `None` if there is none. Such messages are delivered again after
    /// their invisible time.
    pub unreadable: Option<Error>,
}

impl Received {
    /// Reads messages from the proxy at `address`. An unreadable message does not affect the others.
    pub(super) fn read(address: &str, messages: Vec<Message>) -> Self {
        let mut received = Self::default();
        for message in messages {
            match ReceivedMessage::read(address, message) {
                Ok(message) => received.messages.push(message),
                Err(error) => received.unreadable = Some(error),
            }
        }
        received
    }
}

impl ReceivedMessage {
    /// Reads a message from the proxy at `address`.
    ///
    /// # Errors
    /// [`Error::Malformed`] if it has no receipt, or its body does not match the checksum.
    pub(super) fn read(address: &str, message: Message) -> Result<Self, Error> {
        let Message { mut properties, system, body, .. } = message;
        let system = system.unwrap_or_default();
        let Some(handle) = system.receipt_handle else {
            let reason = format!("message {} without a receipt", system.message_id);
            return Err(Error::Malformed { address: address.to_owned(), reason });
        };
        if let Some(digest) = &system.body_digest {
            verify(address, &body, digest)?;
        }
        if system.trace_context.is_some() {
            // Apache's proxies do not recognize this property as their own.
            properties.remove(TRACE_CONTEXT);
        }
        Ok(Self {
            receipt: Receipt { handle, message_id: system.message_id.clone() },
            message_id: system.message_id,
            encoding: BodyEncoding::of(system.body_encoding, &body),
            body,
            tag: system.tag.filter(|tag| !tag.is_empty()),
            keys: system.keys,
            properties,
            kind: MessageType::of(system.message_type),
            message_group: system.message_group,
            delivery_attempt: system.delivery_attempt.and_then(|count| u32::try_from(count).ok()).unwrap_or(1),
            queue_id: system.queue_id,
            queue_offset: system.queue_offset,
            born: system.born_timestamp.and_then(Seconds::time),
            born_host: system.born_host,
            stored: system.store_timestamp.and_then(Seconds::time),
            store_host: system.store_host,
            trace_context: system.trace_context,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::{Digest, SystemProperties};

    fn message(checksum: &str, receipt: Option<&str>) -> Message {
        let system = SystemProperties {
            message_id: "id".to_owned(),
            receipt_handle: receipt.map(str::to_owned),
            body_digest: Some(Digest { kind: 2, checksum: checksum.to_owned() }),
            ..SystemProperties::default()
        };
        Message { system: Some(system), body: Bytes::from_static(b"123456789"), ..Message::default() }
    }

    #[test]
    fn a_damaged_message_and_one_that_cannot_be_acknowledged_are_reported() {
        let sound = "25F9E794323B453885F5181F1B624D0B";
        let read = ReceivedMessage::read("p:1", message(sound, Some("receipt"))).unwrap();
        assert_eq!((read.receipt.handle.as_str(), read.delivery_attempt), ("receipt", 1));
        for broken in [message(sound, None), message("00", Some("receipt"))] {
            assert!(matches!(ReceivedMessage::read("p:1", broken), Err(Error::Malformed { .. })));
        }
    }

    #[test]
    fn a_receipt_names_its_broker_where_apache_wrote_it() {
        let broker = |handle: &str| Receipt::of(handle, "id").broker().map(str::to_owned);
        assert_eq!(broker("12 1766333333333 30000 4 0 broker-a 3 17 90210"), Some("broker-a".to_owned()));
        assert_eq!(broker("12 1766333333333 30000 4 0 broker-a 3 17"), Some("broker-a".to_owned()));
        for other in ["", "receipt", "a b c d e f g h", "12 1766333333333 30000 4 0 broker-a"] {
            assert_eq!(broker(other), None, "{other}");
        }
    }

    #[test]
    fn a_message_that_cannot_be_read_takes_no_other_with_it() {
        let sound = || message("25F9E794323B453885F5181F1B624D0B", Some("receipt"));
        let Received { messages, unreadable } = Received::read("p:1", vec![sound(), message("00", None), sound()]);
        assert_eq!(messages.len(), 2);
        assert!(matches!(unreadable, Some(Error::Malformed { .. })), "{unreadable:?}");
        assert_eq!(Received::read("p:1", vec![sound()]).unreadable, None);
    }
}
