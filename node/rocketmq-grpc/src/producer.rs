//! Sends messages through a proxy.
//!
//! The proxy chooses the queue: by message group, so that a group stays in one queue, or round-robin.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use causeway_rocketmq::{Class, Error, Permit, Refusal};

use crate::body::BodyEncoding;
use crate::client::Client;
use crate::outcome::{SendOutcome, UNKNOWN_TOPIC, classify_failure, classify_response};
use crate::protocol::{Message, SendRequest, SystemProperties};
use crate::request_context::Role;
use crate::route::{MessageType, Route};
use crate::session::ServerSettings;
use crate::settings::ProxySettings;

/// Epoch of message ids: 2021, in seconds since 1970.
const MESSAGE_ID_EPOCH: Duration = Duration::from_secs(1_609_459_200);

/// A message to send.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OutgoingMessage {
    pub topic: String,
    /// Body, compressed according to `encoding`.
    pub body: Bytes,
    /// Compression of the body: plain or zlib; others cannot be sent.
    pub encoding: BodyEncoding,
    /// Tag, without `|`.
    pub tag: Option<String>,
    /// Keys for searches.
    pub keys: Vec<String>,
    /// User properties. Names reserved by RocketMQ are refused.
    pub properties: BTreeMap<String, String>,
    /// Id by which consumers recognize the message. Reuse it when sending again after an unknown outcome. `None`
    /// creates a new one.
    pub message_id: Option<String>,
    /// Time and order of the delivery.
    pub delivery: Delivery,
    /// Creation time; `None` for now.
    pub born: Option<SystemTime>,
    /// Trace context in the form of RocketMQ's clients.
    pub trace_context: Option<String>,
}

/// Time and order of a delivery. A topic accepts only messages of its own type.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Delivery {
    /// At once, unordered.
    #[default]
    Normal,
    /// Ordered within this message group, if the group has at most one send in flight.
    Fifo(String),
    /// Not before this time; proxies allow one day by default.
    Delayed(SystemTime),
}

pub struct Producer {
    client: Client,
    /// Random part of message ids.
    random: [u8; 8],
    sent: AtomicU32,
}

impl Producer {
    /// Creates a producer and registers these topics at the proxy; it may also send to others. Connects on the first
    /// request.
    ///
    /// # Errors
    /// [`Error::Settings`] and [`Error::Tls`].
    pub fn new(settings: &ProxySettings, topics: Vec<String>) -> Result<Self, Error> {
        let mut random = [0; 8];
        getrandom::fill(&mut random).map_err(|error| Error::Settings(format!("no random bytes: {error}")))?;
        Ok(Self { client: Client::new(settings, Role::Producer { topics })?, random, sent: AtomicU32::new(0) })
    }

    /// Returns the route of a topic, including its message types.
    ///
    /// # Errors
    /// [`causeway_rocketmq::Class::TopicMissing`] if the topic does not exist, and those of any request.
    pub async fn route(&self, topic: &str) -> Result<Route, Error> {
        self.client.route(topic).await
    }

    /// Returns the limits of the proxy. Connects if there is no connection.
    ///
    /// # Errors
    /// Those of connecting.
    pub async fn server_settings(&self) -> Result<ServerSettings, Error> {
        self.client.server_settings().await
    }

    /// Sends a message once. If the call is cancelled, the outcome is unknown.
    pub async fn send(&self, message: &OutgoingMessage) -> SendOutcome {
        self.send_permitted(message, None).await
    }

    /// Like [`Self::send`], with a write permit that is checked after connecting, and before every write. Once it is
    /// withdrawn, nothing more is written, and the outcome is [`Refusal::PermitWithdrawn`], or unknown if the request
    /// was begun.
    pub async fn send_permitted(&self, message: &OutgoingMessage, permit: Option<&Permit>) -> SendOutcome {
        let Some(encoding) = message.encoding.number() else {
            let why = format!("the protocol does not support bodies compressed with {:?}", message.encoding);
            return SendOutcome::NotStored(Refusal::Illegal(why));
        };
        let request = SendRequest { messages: vec![self.wire(message, encoding)] };
        match self.client.ask_permitted("SendMessage", request, permit).await {
            Ok((address, answer)) => match classify_response(&address, &answer) {
                outcome @ SendOutcome::NotStored(Refusal::Authentication(_)) => {
                    self.client.request_context.report_refused_credentials();
                    outcome
                }
                SendOutcome::NotStored(Refusal::Busy(words)) if words.contains(UNKNOWN_TOPIC) => {
                    SendOutcome::NotStored(Box::pin(self.explain_unknown_topic(&message.topic, words)).await)
                }
                outcome => outcome,
            },
            Err(failure) => classify_failure(failure),
        }
    }

    /// Distinguishes a missing topic from an unavailable broker, whose route is known.
    async fn explain_unknown_topic(&self, topic: &str, words: String) -> Refusal {
        match self.client.route(topic).await {
            Err(error) if error.class() == Some(Class::TopicMissing) => Refusal::TopicMissing(error.to_string()),
            _ => Refusal::Busy(words),
        }
    }

    /// Unregisters at the proxy and closes the connection. Every later call fails with [`Error::Closed`].
    pub async fn close(&self) {
        self.client.close().await;
    }

    fn wire(&self, message: &OutgoingMessage, body_encoding: i32) -> Message {
        let (kind, message_group, delivery) = match &message.delivery {
            Delivery::Normal => (MessageType::Normal, None, None),
            Delivery::Fifo(group) => (MessageType::Fifo, Some(group.clone()), None),
            Delivery::Delayed(until) => (MessageType::Delay, None, Some(*until)),
        };
        let system = SystemProperties {
            tag: message.tag.clone(),
            keys: message.keys.clone(),
            message_id: message.message_id.clone().unwrap_or_else(|| self.new_message_id()),
            body_encoding,
            message_type: kind.number(),
            born_timestamp: Some(message.born.unwrap_or_else(SystemTime::now).into()),
            delivery_timestamp: delivery.map(Into::into),
            message_group,
            trace_context: message.trace_context.clone(),
            ..SystemProperties::default()
        };
        Message {
            topic: self.client.request_context.resource(&message.topic),
            properties: message.properties.clone(),
            system: Some(system),
            body: message.body.clone(),
        }
    }

    /// Creates an id of version 1 of Apache's clients: `01`, eight random bytes of this producer, seconds, a counter.
    fn new_message_id(&self) -> String {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let seconds = now.saturating_sub(MESSAGE_ID_EPOCH).as_secs() & u64::from(u32::MAX);
        let count = self.sent.fetch_add(1, Ordering::Relaxed);
        format!("01{}{seconds:08X}{count:08X}", hex::encode_upper(self.random))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn producer() -> Producer {
        Producer::new(&ProxySettings::new(vec!["127.0.0.1:1".to_owned()]), Vec::new()).unwrap()
    }

    #[test]
    fn the_kind_of_delivery_makes_the_type() {
        let until = SystemTime::UNIX_EPOCH + Duration::from_millis(1_500);
        for (delivery, kind, group, delivered) in [
            (Delivery::Normal, MessageType::Normal, None, None),
            (Delivery::Fifo("g".to_owned()), MessageType::Fifo, Some("g".to_owned()), None),
            (Delivery::Delayed(until), MessageType::Delay, None, Some(until)),
        ] {
            let message = OutgoingMessage { delivery, ..OutgoingMessage::default() };
            let system = producer().wire(&message, 1).system.unwrap();
            assert_eq!(MessageType::of(system.message_type), kind);
            assert_eq!(system.message_group, group);
            assert_eq!(system.delivery_timestamp.and_then(crate::protocol::Seconds::time), delivered);
        }
    }

    #[test]
    fn ids_differ_unless_they_are_given() {
        let producer = producer();
        let ids: Vec<String> = (0..2).map(|_| producer.new_message_id()).collect();
        assert!(ids[0] != ids[1] && ids.iter().all(|id| id.len() == 34 && id.starts_with("01")), "{ids:?}");
        let message = OutgoingMessage { message_id: Some("mine".to_owned()), ..OutgoingMessage::default() };
        assert_eq!(producer.wire(&message, 1).system.unwrap().message_id, "mine");
    }

    #[tokio::test]
    async fn what_cannot_be_said_or_sent_is_not_stored() {
        let producer = producer();
        let frame = OutgoingMessage { encoding: BodyEncoding::Lz4, ..OutgoingMessage::default() };
        assert!(matches!(producer.send(&frame).await, SendOutcome::NotStored(Refusal::Illegal(_))));
        let nobody = producer.send(&OutgoingMessage::default()).await;
        let SendOutcome::NotStored(Refusal::NotConnected(Error::Unreachable { .. })) = nobody else {
            panic!("{nobody:?}")
        };
        producer.close().await;
        let closed = producer.send(&OutgoingMessage::default()).await;
        assert_eq!(closed, SendOutcome::NotStored(Refusal::NotConnected(Error::Closed)));
    }
}
