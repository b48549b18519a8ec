//! Writes events to a topic: one request to each leader, which waits for all replicas in sync.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use causeway_core::clock::timestamp;
use causeway_rules::transform::Expression;
use futures::future::join_all;
use kafka_protocol::ResponseError::{CorruptMessage, InvalidRecord, InvalidTimestamp};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ApiVersionsRequest, ProduceRequest, TopicName};

use super::connection::Connection;
use super::{KafkaCluster, KafkaRecord, KafkaTopic, check_topic, judge, malformed, missing_topic, records};
use crate::event::HOPS_HEADER;
use crate::guard::Address;
use crate::mirror::{CAME_FROM_THERE, MIRRORED_FROM, Mirrored, kafka_topic};
use crate::parameters::Parameters;
use crate::sessions::{self, Protocol};
use crate::settings::{Compression, KafkaMessage};
use crate::{Event, Outcome, Target};

/// Size of a batch that stays below the 1 MiB that brokers take by default, in bytes.
const BATCH_BYTES: usize = 1_000_000;
/// Most topics that a session looks up for one attempt, and that it remembers.
const NEW_TOPICS: usize = 8;
const KNOWN_TOPICS: usize = 1_000;

struct Kafka {
    cluster: KafkaCluster,
    message: KafkaMessage,
    timeout: Duration,
    /// End of the pause that a broker's quota demands.
    throttled_until: Mutex<Instant>,
}

#[derive(Default)]
struct Session {
    /// By name.
    topics: BTreeMap<String, KafkaTopic>,
    connections: BTreeMap<Address, Connection>,
}

struct Item {
    /// None for the topic of the settings.
    topic: Option<String>,
    record: KafkaRecord,
    partition: Option<i32>,
    /// Selects the partition if none is given.
    hash: i32,
    /// The topics that a mirrored message has come from.
    came_from: Vec<String>,
}

/// Records by topic and partition.
type Batches<'r> = BTreeMap<(&'r str, i32), Vec<&'r KafkaRecord>>;

pub(crate) fn open(parameters: &mut Parameters) -> Option<Box<dyn Target>> {
    let (cluster, message) = (KafkaCluster::new(parameters), KafkaMessage::read(parameters)?);
    parameters.try_out("headers", message.headers.as_ref(), |event, headers| event.render_headers(Some(headers)));
    if message.dynamic_topic.is_none() {
        parameters.required("topic", message.topic.as_ref())?;
    }
    let throttled_until = Instant::now().into();
    Some(sessions::target(Kafka { cluster: cluster?, message, timeout: parameters.timeout, throttled_until }))
}

fn number<T: std::str::FromStr>(event: &Event, expression: Option<&Expression>) -> Result<Option<T>, String> {
    event.render_optional(expression)?.map(|text| text.parse().map_err(|_| format!("{text} is no integer"))).transpose()
}

fn positive_hash(key: &[u8]) -> i32 {
    murmur2(key).cast_signed() & i32::MAX
}

/// The record of an event before the parameters change it. Without a key, events that share a queue of the bus share a
/// partition, so that they stay in order.
fn whole(event: &Event) -> Item {
    let (value, timestamp) = (Some(event.text().to_owned().into()), timestamp(SystemTime::now()).0);
    let record = KafkaRecord { timestamp, value, ..KafkaRecord::default() };
    Item {
        topic: None,
        record,
        partition: None,
        hash: positive_hash(event.order_key().as_bytes()),
        came_from: Vec::new(),
    }
}

/// The same for a mirror. A record of Kafka stays unchanged. Messages of RocketMQ share a partition if they share their
/// sharding key, or without one their queue.
fn mirrored(event: &Event) -> Result<Item, String> {
    let message = Mirrored::of(event)?;
    let field = |name: &str| event.raw(&["data".into(), name.into()]).filter(|_| event.is_kafka_record());
    let (timestamp, partition) = (
        field("timestamp").and_then(|time| time.parse().ok()).unwrap_or_else(|| timestamp(SystemTime::now()).0),
        field("partition").and_then(|number| number.parse().ok()),
    );
    let (headers, came_from) = match event.is_kafka_record() {
        true => (event.kafka_headers()?, Vec::new()),
        false => (message.marked_headers(), message.topics),
    };
    let hash = positive_hash(event.finest_order_key().unwrap_or_default().as_bytes());
    let record = KafkaRecord { offset: 0, timestamp, key: message.key, value: message.body, headers };
    Ok(Item { topic: None, record, partition, hash, came_from })
}

impl Protocol for Kafka {
    type Session = Session;
    type Item = Item;

    const BATCH_SIZE: usize = 1_000;

    fn place(&self) -> String {
        format!(
            "kafka://{}/{}",
            self.cluster.bootstrap.first().map(ToString::to_string).unwrap_or_default(),
            self.message.topic.as_deref().unwrap_or_default()
        )
    }

    fn prepare(&self, event: &Event) -> Result<Item, String> {
        let KafkaMessage { key, body, headers, timestamp: time, partition, mirror, .. } = &self.message;
        let mut item = if *mirror { mirrored(event)? } else { whole(event) };
        item.topic = event.render_optional(self.message.dynamic_topic.as_ref())?;
        match (&item.topic, &self.message.topic) {
            (Some(name), _) if name.starts_with("__") => return Err("its topic is one of Kafka's own".to_owned()),
            (Some(name), _) => check_topic(name)?,
            (None, None) => return Err("dynamic_topic has no value for it".to_owned()),
            (None, Some(_)) => {}
        }
        if let Some(key) = key {
            item.record.key = match key.path() {
                Some(path) if event.is_kafka_record() => event.bytes_at(path.steps())?,
                _ => Some(event.render_bytes(key)?).filter(|key| !key.is_empty()),
            };
            item.hash = item.record.key.as_deref().map_or(item.hash, positive_hash);
        }
        if let Some(body) = body {
            item.record.value =
                Some(event.render_bytes(body)?).filter(|value| !value.is_empty() || !event.is_tombstone(body));
        }
        if !mirror || headers.is_some() {
            let mark = item.record.headers.pop_if(|(name, _)| name == MIRRORED_FROM);
            item.record.headers = event.render_headers(headers.as_ref())?.into_iter().chain(mark).collect();
        }
        if !mirror {
            let is_whole = body.as_ref().is_none_or(|body| *body == Expression::original());
            let own = [
                ("causeway-event-id", event.id().into()),
                ("causeway-event-source", event.source()),
                (HOPS_HEADER, event.hops().saturating_add(1).to_string().into()),
            ];
            for (name, value) in
                own.into_iter().chain(is_whole.then(|| ("content-type", "application/cloudevents+json".into())))
            {
                item.record.headers.retain(|(given, _)| given != name);
                item.record.headers.push((name.to_owned(), Some(value.into_owned().into())));
            }
        }
        item.record.timestamp = number(event, time.as_ref())?.unwrap_or(item.record.timestamp);
        if partition.is_some() {
            item.partition = number(event, partition.as_ref())?;
        }
        match item.partition {
            Some(negative @ ..0) => Err(format!("there is no partition {negative}")),
            _ => Ok(item),
        }
    }

    async fn connect(&self) -> Result<Session, Outcome> {
        let mut session = Session::default();
        if let Some(name) = &self.message.topic {
            session.topics.insert(name.clone(), self.cluster.topic(name).await?);
        }
        Ok(session)
    }

    async fn test(&self, Session { topics, .. }: Session) -> Result<&'static str, Outcome> {
        let Some(topic) = topics.values().next() else {
            self.cluster.ask_any(&ApiVersionsRequest::default(), 0).await?;
            return Ok("a broker accepts the login");
        };
        let leaders: Result<BTreeSet<&Address>, _> = topic.partitions().map(|number| topic.leader(number)).collect();
        for leader in leaders? {
            Connection::open(&self.cluster, leader).await?;
        }
        Ok("the leader of each partition accepts the login")
    }

    async fn send(
        &self,
        Session { topics, connections }: &mut Session,
        items: &[Item],
    ) -> Result<Vec<Outcome>, Outcome> {
        // A request that times out while the broker puts it off would be stored all the same.
        let pause = self.throttled_until.lock().unwrap_or_else(PoisonError::into_inner).duration_since(Instant::now());
        if pause > self.timeout / 4 {
            return Err(Outcome::after(Some(pause), "the quota at the broker is used up"));
        }
        let missing = self.look_up(topics, items).await?;
        let (mut by_leader, mut partitions, mut bytes) = (BTreeMap::<&Address, Batches<'_>>::new(), Vec::new(), 0);
        for item @ Item { record, partition, hash, came_from, .. } in items {
            let name = self.topic_of(item);
            let Some(topic) = topics.get(name) else { break };
            if !came_from.is_empty() && came_from.contains(&kafka_topic(&topic.cluster_id, name)) {
                partitions.push(None);
                continue;
            }
            let partition = partition.unwrap_or(hash % i32::try_from(topic.leaders.len()).unwrap_or(i32::MAX).max(1));
            let leader = topic.leader(partition);
            bytes += record.size();
            if !partitions.is_empty() && (bytes > BATCH_BYTES || leader.is_err()) {
                break;
            }
            if let Err(Outcome::Blocked { why, .. }) = &leader
                && self.has_partitions_of_events()
            {
                return Ok(vec![Outcome::unclear(why.clone())]);
            }
            by_leader.entry(leader?).or_default().entry((name, partition)).or_default().push(record);
            partitions.push(Some((name, partition)));
        }
        if partitions.is_empty() {
            return Ok(Vec::from_iter(missing));
        }
        let mut sends = Vec::new();
        for (leader, batches) in &by_leader {
            let sending = self.produce(leader, connections.remove(leader), batches);
            // Ends before the attempt does, so that a silent leader repeats no records of the others.
            sends.push(tokio::time::timeout(self.timeout.mul_f64(0.9), sending));
        }
        let mut outcomes = BTreeMap::new();
        for (result, (leader, batches)) in join_all(sends).await.into_iter().zip(&by_leader) {
            match result.unwrap_or_else(|_| Err(Outcome::again(format!("{leader} does not answer")))) {
                Ok((connection, answers)) => {
                    connections.insert((*leader).clone(), connection);
                    outcomes.extend(answers);
                }
                Err(failure) => outcomes.extend(batches.keys().map(|place| (*place, failure.clone()))),
            }
        }
        let outcome = |place: Option<(&str, i32)>| match place {
            Some(place) => outcomes.get(&place).cloned().unwrap_or_else(malformed),
            None => Outcome::Ignored(CAME_FROM_THERE),
        };
        Ok(partitions.into_iter().map(outcome).collect())
    }
}

impl Kafka {
    fn topic_of<'a>(&'a self, item: &'a Item) -> &'a str {
        item.topic.as_ref().or(self.message.topic.as_ref()).map_or("", String::as_str)
    }

    /// Adds the topics of the first items. Returns the outcome of an item whose topic is missing.
    async fn look_up(
        &self,
        topics: &mut BTreeMap<String, KafkaTopic>,
        items: &[Item],
    ) -> Result<Option<Outcome>, Outcome> {
        if topics.len() > KNOWN_TOPICS {
            topics.clear();
        }
        for _ in 0..NEW_TOPICS {
            let Some(item) = items.iter().find(|item| !topics.contains_key(self.topic_of(item))) else { break };
            let name = self.topic_of(item);
            match self.cluster.find(name).await? {
                Some(topic) => drop(topics.insert(name.to_owned(), topic)),
                None => return Ok(Some(Outcome::unclear(missing_topic(name).text()))),
            }
        }
        Ok(None)
    }

    /// True if a partition that the topic lacks may be the fault of one event. A mirror waits for it to be added.
    fn has_partitions_of_events(&self) -> bool {
        !self.message.mirror && self.message.partition.as_ref().is_some_and(|partition| partition.constant().is_none())
    }

    /// Returns the connection, and the outcome of each partition.
    async fn produce<'r>(
        &self,
        leader: &Address,
        connection: Option<Connection>,
        batches: &Batches<'r>,
    ) -> Result<(Connection, Vec<((&'r str, i32), Outcome)>), Outcome> {
        let mut connection = match connection {
            Some(connection) => connection,
            None => Connection::open(&self.cluster, leader).await?,
        };
        let compression = self.message.compression.unwrap_or(Compression::None);
        let mut data = BTreeMap::<&str, Vec<_>>::new();
        for ((topic, partition), batch) in batches {
            let batch = records::encode(batch, compression);
            data.entry(topic)
                .or_default()
                .push(PartitionProduceData::default().with_index(*partition).with_records(batch));
        }
        let data = data.into_iter().map(|(topic, partitions)| {
            TopicProduceData::default().with_name(TopicName(topic.to_owned().into())).with_partition_data(partitions)
        });
        let request = ProduceRequest::default()
            .with_acks(-1)
            .with_timeout_ms(self.timeout.as_millis().try_into().unwrap_or(i32::MAX))
            .with_topic_data(data.collect());
        let answer = connection.call(&request, 9).await?;
        // The records of a throttled request are stored.
        let mut until = self.throttled_until.lock().unwrap_or_else(PoisonError::into_inner);
        *until = (*until).max(Instant::now() + Duration::from_millis(answer.throttle_time_ms.try_into().unwrap_or(0)));
        let answers = answer
            .responses
            .iter()
            .flat_map(|topic| topic.partition_responses.iter().map(move |each| (topic.name.as_str(), each)));
        let answers: BTreeMap<_, _> = answers.map(|(topic, each)| ((topic, each.index), each)).collect();
        let outcomes = batches.keys().filter_map(|place| {
            let each = answers.get(place)?;
            let outcome = match judge(each.error_code) {
                Ok(()) => Outcome::Done(format!("stored in partition {}", each.index).into()),
                // The time is that of this node's clock.
                Err(failure)
                    if each.error_code == InvalidTimestamp.code()
                        && self.message.timestamp.is_none()
                        && !self.message.mirror =>
                {
                    Outcome::again(failure.reason())
                }
                Err(failure)
                    if [InvalidRecord.code(), CorruptMessage.code()].contains(&each.error_code)
                        && self.message.key.is_none()
                        && !self.message.mirror =>
                {
                    let why = format!("{}: a compacted topic needs a key", failure.text());
                    Outcome::blocked(failure.reason().with_private(why))
                }
                Err(failure) => failure,
            };
            Some((*place, outcome))
        });
        Ok((connection, outcomes.collect()))
    }
}

/// Hash of Apache Kafka's default partitioner, so that a key has the same partition as with its producers.
fn murmur2(bytes: &[u8]) -> u32 {
    const M: u32 = 0x5bd1_e995;
    let (words, rest) = bytes.as_chunks::<4>();
    let mut hash = 0x9747_b28c ^ u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    for word in words {
        let word = u32::from_le_bytes(*word).wrapping_mul(M);
        hash = hash.wrapping_mul(M) ^ (word ^ (word >> 24)).wrapping_mul(M);
    }
    if !rest.is_empty() {
        hash = (hash ^ rest.iter().rev().fold(0, |tail, byte| (tail << 8) | u32::from(*byte))).wrapping_mul(M);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(M);
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Values of Apache Kafka's `Utils.murmur2`.
    #[test]
    fn keys_hash_as_in_apaches_producer() {
        for (key, expected) in [("21", -973_932_308), ("foobar", -790_332_482), ("abc", 479_470_107)] {
            assert_eq!(murmur2(key.as_bytes()).cast_signed(), expected, "{key}");
        }
    }
}
