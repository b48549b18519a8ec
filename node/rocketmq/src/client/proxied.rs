//! Consumers that are connected to proxies in cluster mode.
//!
//! Brokers do not know them. These proxies announce their consumers to each other in a topic at the brokers: at every
//! heartbeat of a consumer, and when it leaves (`HeartbeatSyncer`, 5.1 to 5.5). A proxy in local mode is part of a
//! broker, which knows its consumers.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::Client;
use super::clock;
use super::pull::{Pull, PullRequest};
use crate::error::{Class, Error};
use crate::route::Queue;
use crate::wire::json;
use crate::wire::record::Record;

/// Topic of the announcements (`ProxyConfig.heartbeatSyncerTopicName`).
const TOPIC: &str = "DefaultHeartBeatSyncerTopic";

/// Time after a heartbeat for which its consumer counts as connected. Clients send one every 10 to 30 s.
const CONNECTED_MS: i64 = 45_000;

/// Time for which a result is reused.
const REUSE: Duration = Duration::from_secs(1);

/// Pause after a broker did not answer or refused. If it is down, its announcements go to other brokers.
const AWAY: Duration = Duration::from_secs(10);

/// Maximum number of records that a broker returns.
const RECORDS: u32 = 32;

/// Number of concurrent readers of a queue. Large sites send hundreds of heartbeats per second.
const READERS: i64 = 16;

/// Consumers of all groups that proxies have announced.
#[derive(Default)]
pub(crate) struct ProxiedConsumers(Mutex<Announcements>);

#[derive(Default)]
struct Announcements {
    read_at: Option<Instant>,
    /// Next offset to read in each queue.
    next: BTreeMap<Queue, i64>,
    /// Time until which brokers that did not answer or refused are left out.
    away: BTreeMap<Arc<str>, Instant>,
    /// Latest announcement of each consumer, by group.
    groups: BTreeMap<String, BTreeMap<Consumer, Latest>>,
}

/// A client at one of the proxies.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Consumer {
    id: String,
    proxy: String,
}

#[derive(Debug, Clone, Copy)]
struct Latest {
    /// Proxy's clock, in ms since 1970. The announcements of a proxy are spread over several queues.
    sent_ms: i64,
    is_connected: bool,
    until: Instant,
}

/// One message of a proxy.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Announcement {
    group: String,
    consumer: Consumer,
    sent_ms: i64,
    /// Broker's clock, in ms since 1970.
    stored_ms: i64,
    is_connected: bool,
}

impl Client {
    /// Client ids of the consumers of a group that are connected to proxies in cluster mode.
    pub async fn proxied_consumers(&self, group: &str) -> Result<BTreeSet<String>, Error> {
        if self.is_hosted() {
            // Its proxies list them.
            return Ok(BTreeSet::new());
        }
        let client = self.administration();
        let mut known = client.inner.proxied.0.lock().await;
        if known.read_at.is_none_or(|at| at.elapsed() >= REUSE) {
            client.read_announcements(&mut known).await?;
            known.read_at = Some(Instant::now());
        }
        Ok(known.connected(group, Instant::now()))
    }

    async fn read_announcements(&self, known: &mut Announcements) -> Result<(), Error> {
        let queues = match self.route(TOPIC).await {
            Ok(route) => route.readable_queues(),
            // No proxy in cluster mode has ever run here.
            Err(Error::TopicMissing { .. }) => Vec::new(),
            Err(error) => return Err(error),
        };
        let now = Instant::now();
        known.away.retain(|_, until| *until > now);
        for queue in queues {
            if known.away.contains_key(&queue.broker) {
                continue;
            }
            match self.read_queue(&queue, known).await {
                Err(error) if hides_announcements(&error) => {
                    tracing::debug!(broker = %queue.broker, %error, "announcements of proxies cannot be read");
                    known.away.insert(Arc::clone(&queue.broker), Instant::now() + AWAY);
                }
                read => read?,
            }
        }
        known.forget_expired(Instant::now());
        Ok(())
    }

    /// Reads the new announcements of a queue; at first, those that are recent by the broker's clock.
    async fn read_queue(&self, queue: &Queue, known: &mut Announcements) -> Result<(), Error> {
        let (next, now_ms) = match known.next.get(queue) {
            Some(next) => (*next, None),
            None => {
                let now_ms = clock::now().saturating_add(self.clock_ahead(&queue.broker).await?);
                (self.offset_at(queue, now_ms.saturating_sub(CONNECTED_MS)).await?, Some(now_ms))
            }
        };
        let end = self.maximum_offset(queue).await?;
        let mut readers = JoinSet::new();
        for part in parts(next..end) {
            readers.spawn(read(self.clone(), queue.clone(), part));
        }
        while let Some(read) = readers.join_next().await {
            // Only a runtime that shuts down ends a reader.
            for announcement in read.map_err(|_| Error::Closed)?? {
                let age = now_ms.map_or(0, |now| now.saturating_sub(announcement.stored_ms));
                known.note(announcement, age, Instant::now());
            }
        }
        known.next.insert(queue.clone(), end);
        Ok(())
    }
}

/// True if a broker's announcements cannot be read for now. A user who has rights on the topics of an application only
/// may not read them, and must not lose the offsets of all groups because of that.
fn hides_announcements(error: &Error) -> bool {
    error.is_connection()
        || matches!(error, Error::BrokerMissing { .. })
        || matches!(error.class(), Some(Class::NoPermission | Class::TopicMissing | Class::NotSupported))
}

impl Announcements {
    fn note(&mut self, announcement: Announcement, age_ms: i64, now: Instant) {
        let Announcement { group, consumer, sent_ms, is_connected, .. } = announcement;
        let left = CONNECTED_MS.saturating_sub(age_ms).clamp(0, CONNECTED_MS);
        let until = now + Duration::from_millis(u64::try_from(left).unwrap_or(0));
        let consumers = self.groups.entry(group).or_default();
        if consumers.get(&consumer).is_none_or(|latest| latest.sent_ms <= sent_ms) {
            consumers.insert(consumer, Latest { sent_ms, is_connected, until });
        }
    }

    fn connected(&self, group: &str, now: Instant) -> BTreeSet<String> {
        let consumers = self.groups.get(group).into_iter().flatten();
        let connected = consumers.filter(|(_, latest)| latest.is_connected && latest.until > now);
        connected.map(|(consumer, _)| consumer.id.clone()).collect()
    }

    fn forget_expired(&mut self, now: Instant) {
        self.groups.retain(|_, consumers| {
            consumers.retain(|_, latest| latest.until > now);
            !consumers.is_empty()
        });
    }
}

impl Announcement {
    fn of(record: &Record) -> Option<Self> {
        let data = json::parse(&record.body).ok()?;
        let text = |name: &str| data.get(name).and_then(Value::as_str).map(str::to_owned);
        Some(Self {
            group: text("group")?,
            consumer: Consumer { id: text("clientId")?, proxy: text("localProxyId").unwrap_or_default() },
            sent_ms: data.get("lastUpdateTimestamp").and_then(Value::as_i64).unwrap_or(record.store_timestamp),
            stored_ms: record.store_timestamp,
            is_connected: text("heartbeatType")? == "REGISTER",
        })
    }
}

/// Splits a range for concurrent readers.
fn parts(Range { start, end }: Range<i64>) -> Vec<Range<i64>> {
    let size = end.saturating_sub(start).saturating_add(READERS).saturating_sub(1) / READERS;
    let size = size.max(RECORDS.into());
    let starts = std::iter::successors(Some(start), |start| Some(start.saturating_add(size)));
    starts.take_while(|start| *start < end).map(|start| start..start.saturating_add(size).min(end)).collect()
}

async fn read(client: Client, queue: Queue, Range { start, end }: Range<i64>) -> Result<Vec<Announcement>, Error> {
    let (mut found, mut next) = (Vec::new(), start);
    while next < end {
        let request = PullRequest { offset: next, maximum_messages: RECORDS, wait: Duration::ZERO };
        let behind = match client.pull(&queue, &request).await? {
            Pull::Found { records, next_offset, .. } => {
                found.extend(records.iter().filter_map(Announcement::of));
                next_offset
            }
            Pull::OffsetMoved { next_offset, .. } | Pull::RetryNow { next_offset, .. } => next_offset,
            Pull::AtTail { .. } => break,
        };
        if behind <= next {
            break;
        }
        next = behind;
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::settings::ClientSettings;
    use crate::stub::{AccessControl, Stub, StubOptions};

    fn announced(client: &str, kind: &str, sent_ms: i64) -> Vec<u8> {
        let data = json!({ "heartbeatType": kind, "group": "billing", "clientId": client, "localProxyId": "p",
            "lastUpdateTimestamp": sent_ms });
        data.to_string().into_bytes()
    }

    #[tokio::test]
    async fn consumers_behind_proxies_are_connected_until_they_leave() {
        let stub = Stub::start(StubOptions::default()).await.unwrap();
        let client = Client::new(ClientSettings::new(vec![stub.address()])).unwrap();
        assert!(client.proxied_consumers("billing").await.unwrap().is_empty(), "there is no proxy");
        stub.store().create_topic(TOPIC, 2);
        let append = |queue, body: &[u8]| stub.store().append(TOPIC, queue, body, b"").unwrap();
        // The queues are read one after the other.
        append(1, &announced("gone", "REGISTER", 1));
        append(0, &announced("gone", "UNREGISTER", 2));
        for number in 0..100 {
            append(0, &announced(&format!("consumer-{number}"), "REGISTER", 3));
        }
        append(0, b"not an announcement");
        tokio::time::sleep(REUSE).await;
        assert_eq!(client.proxied_consumers("billing").await.unwrap().len(), 100);
        assert!(client.proxied_consumers("others").await.unwrap().is_empty());
        (0..99).for_each(|number| _ = append(1, &announced(&format!("consumer-{number}"), "UNREGISTER", 4)));
        tokio::time::sleep(REUSE).await;
        assert_eq!(client.proxied_consumers("billing").await.unwrap(), ["consumer-99".to_owned()].into());
    }

    #[tokio::test]
    async fn a_user_without_rights_on_the_announcements_finds_no_consumers() {
        let access_control = Some(AccessControl::Two(Vec::new()));
        let stub = Stub::start(StubOptions { access_control, ..StubOptions::default() }).await.unwrap();
        stub.store().create_topic(TOPIC, 2);
        stub.store().append(TOPIC, 0, &announced("consumer", "REGISTER", 1), b"").unwrap();
        let client = Client::new(ClientSettings::new(vec![stub.address()])).unwrap();
        assert_eq!(client.proxied_consumers("billing").await, Ok(BTreeSet::new()));
    }

    #[test]
    fn a_consumer_without_heartbeats_is_gone_after_a_while() {
        let (mut known, now) = (Announcements::default(), Instant::now());
        let consumer = |id: &str| Consumer { id: id.to_owned(), proxy: "p".to_owned() };
        for (id, age_ms) in [("new", 0), ("old", CONNECTED_MS - 1_000), ("ancient", CONNECTED_MS * 100)] {
            let (group, consumer) = ("billing".to_owned(), consumer(id));
            let announcement = Announcement { group, consumer, sent_ms: 1, stored_ms: 1, is_connected: true };
            known.note(announcement, age_ms, now);
        }
        let connected = |after| known.connected("billing", now + Duration::from_millis(after)).len();
        assert_eq!([connected(0), connected(2_000), connected(60_000)], [2, 1, 0]);
        known.forget_expired(now + Duration::from_secs(60));
        assert!(known.groups.is_empty());
    }

    #[test]
    fn a_long_range_is_split_without_gaps() {
        for (end, count) in [(0, 0), (1, 1), (40, 2), (100_000, 16)] {
            let parts = parts(0..end);
            assert_eq!(parts.len(), count, "{end}");
            let ends = parts.iter().map(|part| part.end).collect::<Vec<_>>();
            assert!(parts.iter().skip(1).map(|part| part.start).eq(ends.iter().copied().take(count.max(1) - 1)));
            assert_eq!(ends.last().copied().unwrap_or(0), end);
        }
    }
}
