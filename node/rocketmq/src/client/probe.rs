//! Probes of a broker: does it answer, and does it store a message and return it?

use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::send::{Content, OutgoingBatch, encode};
use super::topic::TopicSettings;
use super::{Client, Peer, clock, queue_fields};
use crate::error::{Class, Error};
use crate::outcome::{Durability, SendOutcome, classify_response};
use crate::route::Queue;
use crate::sessions::Purpose;
use crate::wire::code::request::QUERY_CONSUMER_OFFSET;

/// Topic of the probes, without a namespace.
pub const PROBE_TOPIC: &str = "CAUSEWAY_PROBE";

/// Time in which a stored probe has to become readable.
const VISIBLE_WITHIN: Duration = Duration::from_secs(4);

/// Number of sends to a busy broker. Apache's producers make as many.
const ATTEMPTS: u32 = 3;

const PAUSE: Duration = Duration::from_millis(50);

/// Result of [`Client::probe`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Probe {
    /// The message was stored and read back.
    Returned(Durability),
    NotStored(Error),
    /// The message was stored, and the read failed.
    NotRead(Error),
    /// The message was stored, and its queue does not show it.
    Hidden,
}

impl Client {
    /// True if a broker's master responds, even with an error. Also asks a master that the name servers no longer list.
    /// The request is cheap, and does not wait for the broker's admin threads.
    pub async fn answers(&self, broker: &str) -> bool {
        if self.is_hosted() {
            return self.ping(broker).await.is_ok();
        }
        let client = self.administration();
        let directory = &client.inner.directory;
        let Some(master) = (match directory.master(broker) {
            None => client.master_named(broker).await.ok(),
            known => known,
        }) else {
            return false;
        };
        let mut fields = queue_fields(&Queue { topic: PROBE_TOPIC.into(), broker: broker.into(), id: 0 });
        fields.push("consumerGroup", &client.inner.settings.consumer_group);
        fields.push("setZeroIfNotFound", false);
        let asked = client.ask_broker(broker, &master, QUERY_CONSUMER_OFFSET, fields, Bytes::new()).await;
        !matches!(
            asked,
            Err(Error::Unreachable { .. }
                | Error::ConnectionLost { .. }
                | Error::Timeout { .. }
                | Error::OtherBroker { .. })
        )
    }

    /// Sends a small message to a broker's master and reads it back. Creates the topic there if it is missing. Needs no
    /// route.
    pub async fn probe(&self, broker: &str, topic: &str) -> Probe {
        let (client, queue) = (self.administration(), Queue { topic: topic.into(), broker: broker.into(), id: 0 });
        if self.is_hosted() && !self.route(topic).await.is_ok_and(|route| route.broker(broker).is_some()) {
            return Probe::NotStored(Error::NotCreated(format!("topic {topic}")));
        }
        let (offset, durability) = match client.store_probe(&queue).await {
            Ok(stored) => stored,
            Err(error) => return Probe::NotStored(error),
        };
        let deadline = Instant::now() + VISIBLE_WITHIN;
        loop {
            match client.shows(&queue, offset).await {
                Ok(true) => return Probe::Returned(durability),
                Ok(false) if Instant::now() < deadline => sleep(PAUSE).await,
                Ok(false) => return Probe::Hidden,
                Err(error) => return Probe::NotRead(error),
            }
        }
    }

    async fn shows(&self, queue: &Queue, offset: i64) -> Result<bool, Error> {
        // Brokers warn of a read beyond the end.
        Ok(self.bounds_by_name(queue).await?.1 > offset
            && self.pull_one(queue, offset).await?.message_at(offset).is_some())
    }

    async fn store_probe(&self, queue: &Queue) -> Result<(i64, Durability), Error> {
        for _ in 1..ATTEMPTS {
            match self.send_probe(queue).await {
                Err(error) if error.class() == Some(Class::TopicMissing) => {
                    self.create_topic_on(&queue.broker, &queue.topic, &TopicSettings::with_queues(1)).await?
                }
                Err(error) if error.class() == Some(Class::Busy) => sleep(PAUSE).await,
                sent => return sent,
            }
        }
        self.send_probe(queue).await
    }

    async fn send_probe(&self, queue: &Queue) -> Result<(i64, Durability), Error> {
        let (settings, master) = (&self.inner.settings, self.master_named(&queue.broker).await?);
        let content = Content::Single {
            body: Bytes::from_static(b"probe"),
            properties: Bytes::from_static(b"TAGS\x01probe\x02"),
            flag: 0,
        };
        let request = encode(queue, &OutgoingBatch::new(content, clock::now()), &settings.producer_group, false)
            .map_err(|refusal| Error::Settings(format!("{refusal:?}")))?;
        let peer = Peer { address: &master, broker: Some(&queue.broker), purpose: Purpose::Ask };
        let (answer, _) = self.ask_over(peer, request, settings.request_timeout).await?;
        match classify_response(&master, &answer) {
            SendOutcome::Stored { offset, durability, .. } => Ok((offset, durability)),
            SendOutcome::Unknown(error) => Err(error),
            SendOutcome::NotStored(_) => Err(Error::refused(&master, answer.code, answer.remark.as_deref())),
        }
    }
}
