//! Writes to one queue: single messages (SEND_MESSAGE_V2) and batches (SEND_BATCH_MESSAGE).
//!
//! Header names are the single letters of `SendMessageRequestHeaderV2`. The request names a default topic that no
//! broker has, so a missing topic is refused instead of created with other queue counts. The client never sends a
//! message that the broker would delay unasked, hide as half of a transaction, or corrupt by address bits, and it never
//! sends twice.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use super::Client;
use super::group::RETRY_TOPIC;
use crate::budget::RequestKind;
use crate::error::{Class, Error, FLOW_CONTROL, classify};
use crate::outcome::{Refusal, SendOutcome, classify_response};
use crate::release::{Capability, Release};
use crate::route::Queue;
use crate::session::{ExchangeOptions, Failure};
use crate::wire::code::request::{SEND_BATCH_MESSAGE, SEND_MESSAGE_V2};
use crate::wire::code::response::SUCCESS;
use crate::wire::frame::{Fields, Frame, Serialization};
use crate::wire::{batch, properties, sys_flag};

/// Default topic whose settings a broker copies when the real topic is missing. It does not exist, so the broker
/// refuses with "no topic".
pub(super) const NO_DEFAULT_TOPIC: &str = "CAUSEWAY_CREATES_TOPICS_ITSELF";

/// Properties that make a broker store a single message elsewhere: delay it, or hide it as half of a transaction. Use
/// [`Delay`] for a delay.
const DIVERTING: [&str; 6] =
    ["DELAY", "TIMER_DELIVER_MS", "TIMER_DELAY_SEC", "TIMER_DELAY_MS", "TIMER_DEL_UNIQKEY", "TRAN_MSG"];

/// Property that marks a copy for a proxy. The proxy then skips the check of the topic's message type, which copies of
/// delayed and transactional messages no longer match.
const COPY: &str = "TRANSFER_FLAG\x01true\x02";

/// Remark of a proxy that refuses a message because of its type (`DefaultTopicMessageTypeValidator`).
const OTHER_TYPE: &str = "TopicMessageType validate failed";

/// Write permit of a send. Checked directly before every write, including the last one. Must be fast and must not
/// block.
pub type Permit = Arc<dyn Fn() -> bool + Send + Sync>;

/// One send: a batch that is appended atomically, or a single message.
#[derive(Clone)]
pub struct OutgoingBatch {
    pub content: Content,
    /// Number of messages in the content.
    pub messages: u32,
    /// Bits of [`sys_flag`]: compression flag and type only. Shared by all messages.
    pub sys_flag: i32,
    /// Born timestamp of all messages, in ms since 1970.
    pub born_timestamp: i64,
    /// Reconsume times of all messages.
    pub reconsume_times: i32,
    /// Delay before consumers see the message; `None` for no delay. Only a single message can be delayed.
    pub delay: Option<Delay>,
    /// Refuses with [`Refusal::ConnectionChanged`] unless this is still the generation of the connection.
    pub expected_generation: Option<u64>,
    /// Write permit. Once withdrawn, nothing more is written, the connection is closed if the frame was begun, and the
    /// outcome is [`Refusal::PermitWithdrawn`].
    pub permit: Option<Permit>,
}

/// Delay before consumers see a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delay {
    /// Until this time, in ms since 1970 by the broker's clock, in steps of one second. Needs RocketMQ 5 with timers
    /// enabled.
    Until(i64),
    /// A delay level, from 1 on; [`crate::BrokerLimits::delay_levels`] lists their durations.
    Level(u32),
}

/// Messages of a send.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Content {
    /// Inner messages as encoded by [`crate::wire::batch`].
    Batch(Bytes),
    /// One message. Most brokers refuse an empty body here; a batch may contain empty ones.
    Single {
        /// Body as it is to be stored.
        body: Bytes,
        /// Property string in UTF-8.
        properties: Bytes,
        /// Flag set by the producer.
        flag: i32,
    },
}

impl OutgoingBatch {
    pub fn new(content: Content, born_timestamp: i64) -> Self {
        Self::counted(content.messages(), content, born_timestamp)
    }

    /// For a caller that knows the number of messages. To count those of a large batch misses the CPU's cache for each.
    pub fn counted(messages: u32, content: Content, born_timestamp: i64) -> Self {
        Self {
            content,
            messages,
            sys_flag: 0,
            born_timestamp,
            reconsume_times: 0,
            delay: None,
            expected_generation: None,
            permit: None,
        }
    }
}

impl fmt::Debug for OutgoingBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, bytes) = match &self.content {
            Content::Batch(messages) => ("batch", messages.len()),
            Content::Single { body, .. } => ("single", body.len()),
        };
        f.debug_struct("OutgoingBatch").field("kind", &kind).field("bytes", &bytes).finish_non_exhaustive()
    }
}

impl Client {
    /// Sends to the queue's master and waits for the response, for at most the connect timeout plus the request
    /// timeout.
    ///
    /// The caller must send one message at a time per queue, because brokers reorder pipelined sends. If the call is
    /// cancelled or times out while the broker could still execute the request, the connection is closed, so the
    /// request is executed soon or never.
    pub async fn send(&self, queue: &Queue, message: OutgoingBatch) -> SendOutcome {
        let is_typed = self.inner.directory.is_typed(&queue.topic);
        let outcome = self.try_send(queue, message.clone(), is_typed).await.unwrap_or_else(SendOutcome::NotStored);
        match &outcome {
            SendOutcome::NotStored(Refusal::Illegal(remark)) if !is_typed && remark.contains(OTHER_TYPE) => {
                self.inner.directory.mark_typed(&queue.topic);
                self.try_send(queue, message, true).await.unwrap_or_else(SendOutcome::NotStored)
            }
            _ => outcome,
        }
    }

    /// Number of messages that a batch should have at most, once the instance has throttled sends or refused a batch.
    #[must_use]
    pub fn largest_batch(&self) -> Option<u32> {
        let quota = &self.inner.settings.budget.quota;
        if quota.takes_batches() { quota.sends.largest_request() } else { Some(1) }
    }

    /// True if [`Self::send`] would refuse a batch with so many messages as too large. One that was packed just before
    /// the rate fell is still sent.
    #[must_use]
    pub fn is_too_many(&self, messages: u32) -> bool {
        self.largest_batch().is_some_and(|largest| messages / 2 >= largest)
    }

    /// Waits until the quota of the instance has room for a send, if it has throttled any.
    pub async fn wait_for_quota(&self, message: &OutgoingBatch) {
        let pace = &self.inner.settings.budget.quota.sends;
        if pace.largest_request().is_some() && !self.is_too_many(message.messages) {
            Box::pin(pace.wait(message.messages)).await;
        }
    }

    async fn try_send(
        &self,
        queue: &Queue,
        mut message: OutgoingBatch,
        is_typed: bool,
    ) -> Result<SendOutcome, Refusal> {
        let settings = &self.inner.settings;
        let (quota, messages) = (&settings.budget.quota, message.messages);
        if self.is_too_many(messages) {
            return Err(Refusal::TooLarge(format!("the instance takes no batch of {messages} messages")));
        }
        if !quota.takes_batches() {
            message.content = message.content.unbatched().unwrap_or(message.content);
        }
        // For a topic of retries, access control before RocketMQ 5.5 checks this group instead of the topic.
        let is_retry = queue.topic.starts_with(RETRY_TOPIC);
        let group = if is_retry { &settings.consumer_group } else { &settings.producer_group };
        let mut request = encode(queue, &message, group, is_typed)?;
        self.sign(&mut request);
        let (address, session) = self.send_session(queue).await.map_err(Refusal::NotConnected)?;
        let generation = session.generation();
        if message.expected_generation.is_some_and(|expected| expected != generation) {
            return Err(Refusal::ConnectionChanged(generation));
        }
        let options = ExchangeOptions {
            timeout: self.inner.settings.request_timeout,
            serialization: Serialization::RocketMq,
            permit: message.permit.as_deref(),
            close_if_abandoned: true,
        };
        self.inner.settings.budget.count(&address, RequestKind::Send, 1);
        let sent = request.encoded_len();
        match session.exchange(request, options).await {
            Ok(reply) => {
                self.inner.settings.budget.count_bytes(&address, RequestKind::Send, [sent, reply.encoded_len()]);
                if reply.code != SUCCESS
                    && let Some(sent) = Box::pin(self.send_unbatched(queue, &message, is_typed, &reply)).await
                {
                    return sent;
                }
                if reply.code == FLOW_CONTROL
                    && let Some(per_second) = quota.sends.note_throttled(messages)
                {
                    tracing::warn!(%address, per_second, "the instance throttles sends; fewer are made from now on");
                }
                let outcome = match (classify_response(&address, &reply), self.expired(&address, &reply)) {
                    (SendOutcome::NotStored(_), Some(expired)) => SendOutcome::NotStored(Refusal::Expired(expired)),
                    (outcome, _) => outcome,
                };
                if matches!(outcome, SendOutcome::Stored { .. }) {
                    quota.sends.note_accepted(messages);
                } else {
                    self.inner.directory.mark_stale(&queue.topic);
                }
                Ok(outcome)
            }
            Err(Failure { error: Error::PermitWithdrawn, .. }) => Err(Refusal::PermitWithdrawn),
            Err(Failure { error: Error::TooLarge { what, size, limit }, .. }) => {
                Err(Refusal::TooLarge(format!("{what} of {size} bytes, limit {limit}")))
            }
            Err(Failure { error, possibly_executed }) => {
                self.inner.directory.mark_stale(&queue.topic);
                if possibly_executed { Ok(SendOutcome::Unknown(error)) } else { Err(Refusal::NotConnected(error)) }
            }
        }
    }

    /// Sends the message of a refused batch alone; `None` unless the server may refuse all batches. Old brokers with
    /// DLedger do, and before 4.7.0 all brokers for retries. Vendors do not say whether they do.
    async fn send_unbatched(
        &self,
        queue: &Queue,
        message: &OutgoingBatch,
        is_typed: bool,
        reply: &Frame,
    ) -> Option<Result<SendOutcome, Refusal>> {
        let Content::Batch(_) = message.content else { return None };
        let (quota, remark) = (&self.inner.settings.budget.quota, reply.remark.as_deref().unwrap_or_default());
        let is_old =
            Release::from_ordinal(reply.version).is_some_and(|release| !release.has(Capability::DledgerBatches));
        match classify(reply.code, remark) {
            Class::NotSupported if quota.takes_batches() => {
                quota.note_refused_batch();
                Some(self.try_send(queue, message.clone(), is_typed).await)
            }
            Class::MessageIllegal if (is_old || self.is_hosted()) && !remark.contains(OTHER_TYPE) => {
                let alone = OutgoingBatch { content: message.content.unbatched()?, ..message.clone() };
                let sent = self.try_send(queue, alone, is_typed).await;
                if self.is_hosted() && matches!(sent, Ok(SendOutcome::Stored { .. })) {
                    quota.note_refused_batch();
                }
                Some(sent)
            }
            _ => None,
        }
    }
}

impl Content {
    fn messages(&self) -> u32 {
        match self {
            Self::Batch(bytes) => batch::count(bytes),
            Self::Single { .. } => 1,
        }
    }

    /// The only message of a batch.
    fn unbatched(&self) -> Option<Self> {
        let Self::Batch(bytes) = self else { return None };
        let mut messages = batch::decode(bytes);
        let only = messages.next()?.ok().filter(|_| messages.next().is_none())?;
        Some(Self::Single { body: only.body, properties: only.properties, flag: only.flag })
    }
}

pub(super) fn encode(queue: &Queue, message: &OutgoingBatch, group: &str, is_typed: bool) -> Result<Frame, Refusal> {
    if sys_flag::for_resend(message.sys_flag) != message.sys_flag {
        return Err(Refusal::Illegal(format!("sysFlag {:#x} has bits that hide or corrupt a copy", message.sys_flag)));
    }
    let (code, body, flag, properties) = match &message.content {
        Content::Batch(_) if message.delay.is_some() => {
            return Err(Refusal::Illegal("a batch cannot be delayed".into()));
        }
        Content::Batch(messages) => (SEND_BATCH_MESSAGE, messages, 0, Cow::Borrowed("")),
        Content::Single { body, properties, flag } => {
            (SEND_MESSAGE_V2, body, *flag, delayed(checked(properties)?, message.delay))
        }
    };
    let properties = if is_typed { Cow::Owned(format!("{properties}{COPY}")) } else { properties };
    let mut fields = Fields::with_capacity(properties.len().saturating_add(256), 16);
    fields.push("a", group);
    fields.push("b", &queue.topic);
    fields.push("c", NO_DEFAULT_TOPIC);
    fields.push("d", 4);
    fields.push("e", queue.id);
    fields.push("f", message.sys_flag);
    fields.push("g", message.born_timestamp);
    fields.push("h", flag);
    // Brokers up to 5.3 append the header properties of a batch to every inner message, so a batch has none except the
    // mark for a proxy. An empty field is not sent.
    fields.push("i", &*properties);
    fields.push("j", message.reconsume_times);
    fields.push("k", false);
    if queue.topic.starts_with(RETRY_TOPIC) {
        // Otherwise a broker may count the last retry as one too many and move the message to the dead letters.
        fields.push("l", i32::MAX);
    }
    fields.push("m", code == SEND_BATCH_MESSAGE);
    fields.push("n", &queue.broker);
    if code == SEND_BATCH_MESSAGE {
        // Proxies read the broker name of a batch from this field.
        fields.push("bname", &queue.broker);
    }
    Ok(Frame::request(code, fields, body.clone()))
}

fn delayed(properties: &str, delay: Option<Delay>) -> Cow<'_, str> {
    let (name, value) = match delay {
        None => return Cow::Borrowed(properties),
        Some(Delay::Until(time)) => ("TIMER_DELIVER_MS", time),
        Some(Delay::Level(level)) => ("DELAY", level.into()),
    };
    Cow::Owned(format!("{properties}{name}\x01{value}\x02"))
}

fn checked(text: &[u8]) -> Result<&str, Refusal> {
    if let Some(name) = DIVERTING.iter().find(|name| properties::get(text, name).is_some()) {
        return Err(Refusal::Illegal(format!("property {name} would divert the message")));
    }
    std::str::from_utf8(text)
        .map_err(|_| Refusal::Illegal("properties are not UTF-8; send the message in a batch".into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue(topic: &str) -> Queue {
        Queue { topic: topic.into(), broker: "b".into(), id: 3 }
    }

    fn encode(queue: &Queue, message: &OutgoingBatch, group: &str) -> Result<Frame, Refusal> {
        super::encode(queue, message, group, false)
    }

    #[test]
    fn a_proxy_is_told_of_a_copy_in_the_properties_of_the_request() {
        for (message, expected) in
            [(batch(), COPY.to_owned()), (single(b"KEYS\x01k\x02"), format!("KEYS\x01k\x02{COPY}"))]
        {
            let frame = super::encode(&queue("t"), &message, "g", true).unwrap();
            assert_eq!(frame.fields.get("i"), Some(&*expected));
        }
    }

    fn single(properties: &'static [u8]) -> OutgoingBatch {
        let properties = Bytes::from_static(properties);
        OutgoingBatch::new(Content::Single { body: Bytes::from_static(b"x"), properties, flag: 5 }, 1_700_000_000_123)
    }

    fn batch() -> OutgoingBatch {
        OutgoingBatch::new(Content::Batch(Bytes::from_static(b"inner")), 9)
    }

    #[test]
    fn a_batch_has_no_header_properties_and_no_default_topic() {
        let frame = encode(&queue("t"), &batch(), "g").unwrap();
        assert_eq!((frame.code, &frame.body[..]), (320, &b"inner"[..]));
        let value = |name| frame.fields.get(name);
        assert_eq!(value("i"), None);
        assert_eq!((value("m"), value("e"), value("n")), (Some("true"), Some("3"), Some("b")));
        assert_ne!(value("c"), Some("TBW102"));
    }

    #[test]
    fn a_single_message_keeps_flag_properties_and_born_timestamp() {
        let frame = encode(&queue("t"), &single(b"KEYS\x01k\x02"), "g").unwrap();
        let value = |name| frame.fields.get(name);
        assert_eq!((frame.code, value("h"), value("i")), (310, Some("5"), Some("KEYS\x01k\x02")));
        assert_eq!((value("g"), value("m")), (Some("1700000000123"), Some("false")));
    }

    #[test]
    fn a_single_message_is_delayed_where_that_is_asked_for_and_a_batch_never() {
        for (delay, expected) in [
            (Delay::Until(1_700_000_009_000), "KEYS\x01k\x02TIMER_DELIVER_MS\x011700000009000\x02"),
            (Delay::Level(3), "KEYS\x01k\x02DELAY\x013\x02"),
        ] {
            let message = OutgoingBatch { delay: Some(delay), ..single(b"KEYS\x01k\x02") };
            assert_eq!(encode(&queue("t"), &message, "g").unwrap().fields.get("i"), Some(expected));
            let refused = encode(&queue("t"), &OutgoingBatch { delay: Some(delay), ..batch() }, "g");
            assert!(matches!(refused, Err(Refusal::Illegal(_))));
        }
    }

    #[test]
    fn what_a_broker_would_divert_or_corrupt_is_refused_here() {
        for properties in
            [&b"DELAY\x013\x02"[..], b"A\x01b\x02TRAN_MSG\x01true\x02", b"TIMER_DELIVER_MS\x011\x02", b"\xff"]
        {
            let refused = encode(&queue("t"), &single(properties), "g");
            assert!(matches!(refused, Err(Refusal::Illegal(_))), "{properties:?}");
        }
        for sys_flag in [sys_flag::TRANSACTION_PREPARED, sys_flag::BORN_HOST_V6, sys_flag::INNER_BATCH, 0x100] {
            let refused = encode(&queue("t"), &OutgoingBatch { sys_flag, ..batch() }, "g");
            assert!(matches!(refused, Err(Refusal::Illegal(_))), "{sys_flag:#x}");
        }
        let compressed = OutgoingBatch { sys_flag: sys_flag::COMPRESSED | 0x200, ..batch() };
        assert!(encode(&queue("t"), &compressed, "g").is_ok());
    }
}
