//! Writes events to a topic: one request to each leader, which waits for all replicas in sync.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use causeway_core::clock::timestamp;
use causeway_rules::transform::{Expression, FieldSpecification};
use futures::future::join_all;
use kafka_protocol::ResponseError::{InvalidRecord, InvalidTimestamp};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ProduceRequest, TopicName};

use super::connection::Connection;
use super::{KafkaCluster, KafkaRecord, KafkaTopic, judge, malformed, records};
use crate::guard::Address;
use crate::parameters::Parameters;
use crate::sessions::{self, Protocol};
use crate::settings::KafkaMessage;
use crate::{Event, Outcome, Target};

/// Size of a batch that stays below the 1 MiB that brokers take by default, in bytes.
const BATCH_BYTES: usize = 1_000_000;

struct Kafka {
    cluster: KafkaCluster,
    message: KafkaMessage,
    body: Expression,
    timeout: Duration,
    /// End of the pause that a broker's quota demands.
    throttled_until: Mutex<Instant>,
}

struct Session {
    topic: KafkaTopic,
    connections: BTreeMap<Address, Connection>,
}

struct Item {
    record: KafkaRecord,
    partition: Option<i32>,
    /// Selects the partition if none is given.
    hash: i32,
}

/// Records by partition.
type Batches<'r> = BTreeMap<i32, Vec<&'r KafkaRecord>>;

pub(crate) fn open(parameters: &mut Parameters) -> Option<Box<dyn Target>> {
    let (cluster, mut message) = (KafkaCluster::new(parameters), KafkaMessage::read(parameters)?);
    if let KafkaMessage { mirror: true, key, body, headers, timestamp, partition, .. } = &mut message {
        for (part, name) in
            [(key, "key"), (body, "value"), (headers, "headers"), (timestamp, "timestamp"), (partition, "partition")]
        {
            let path = format!("$.data.{name}");
            part.get_or_insert(
                Expression::compile(&FieldSpecification { form: Some("JSONPATH"), value: Some(&path), template: None })
                    .ok()?,
            );
        }
    }
    parameters.try_out("headers", message.headers.as_ref(), |event, headers| event.render_headers(Some(headers)));
    let (body, throttled_until) = (message.body.take().unwrap_or_else(Expression::original), Instant::now().into());
    Some(sessions::target(Kafka { cluster: cluster?, message, body, timeout: parameters.timeout, throttled_until }))
}

fn number<T: std::str::FromStr>(event: &Event, expression: Option<&Expression>) -> Result<Option<T>, String> {
    event.render_optional(expression)?.map(|text| text.parse().map_err(|_| format!("{text} is no integer"))).transpose()
}

impl Protocol for Kafka {
    type Session = Session;
    type Item = Item;

    const BATCH_SIZE: usize = 1_000;

    fn place(&self) -> String {
        format!(
            "kafka://{}/{}",
            self.cluster.bootstrap.first().map(ToString::to_string).unwrap_or_default(),
            self.message.topic
        )
    }

    fn prepare(&self, event: &Event) -> Result<Item, String> {
        let KafkaMessage { key, headers, timestamp: time, partition, mirror, .. } = &self.message;
        if *mirror && !event.is_kafka_record() {
            return Err("mirror takes only the events of a Kafka source".to_owned());
        }
        let key = match key.as_ref().map(|key| (key, key.path())) {
            Some((_, Some(path))) if event.is_kafka_record() => event.bytes_at(path.steps())?,
            Some((key, _)) => Some(event.render_bytes(key)?).filter(|key| !key.is_empty()),
            None => None,
        };
        let mut headers = event.render_headers(headers.as_ref())?;
        if !mirror {
            let content_type =
                (self.body == Expression::original()).then(|| ("content-type", "application/cloudevents+json".into()));
            for (name, value) in [("causeway-event-id", event.id().into()), ("causeway-event-source", event.source())]
                .into_iter()
                .chain(content_type)
            {
                headers.retain(|(given, _)| given != name);
                headers.push((name.to_owned(), Some(value.into_owned().into())));
            }
        }
        // Without a key, events that share a queue of the bus share a partition, so that they stay in order.
        let hash = key.as_deref().map_or_else(|| murmur2(event.order_key().as_bytes()), murmur2);
        let value =
            Some(event.render_bytes(&self.body)?).filter(|value| !value.is_empty() || !event.is_tombstone(&self.body));
        let timestamp = number(event, time.as_ref())?.unwrap_or_else(|| timestamp(SystemTime::now()).0);
        let record = KafkaRecord { offset: 0, timestamp, key, value, headers };
        let partition = number(event, partition.as_ref())?;
        if let Some(negative @ ..0) = partition {
            return Err(format!("there is no partition {negative}"));
        }
        Ok(Item { record, partition, hash: hash.cast_signed() & i32::MAX })
    }

    async fn connect(&self) -> Result<Session, Outcome> {
        Ok(Session { topic: self.cluster.topic(&self.message.topic).await?, connections: BTreeMap::new() })
    }

    async fn test(&self, Session { topic, mut connections }: Session) -> Result<&'static str, Outcome> {
        for partition in topic.leaders.keys() {
            let leader = topic.leader(*partition)?;
            if !connections.contains_key(leader) {
                connections.insert(leader.clone(), Connection::open(&self.cluster, leader).await?);
            }
        }
        Ok("the leader of each partition accepts the login")
    }

    async fn send(
        &self,
        Session { topic, connections }: &mut Session,
        items: &[Item],
    ) -> Result<Vec<Outcome>, Outcome> {
        // A request that times out while the broker puts it off would be stored all the same.
        let pause = self.throttled_until.lock().unwrap_or_else(PoisonError::into_inner).duration_since(Instant::now());
        if pause > self.timeout / 4 {
            return Err(Outcome::after(Some(pause), "the quota at the broker is used up"));
        }
        let count = i32::try_from(topic.leaders.len()).unwrap_or(i32::MAX).max(1);
        let (mut by_leader, mut partitions, mut bytes) = (BTreeMap::<&Address, Batches<'_>>::new(), Vec::new(), 0);
        for Item { record, partition, hash } in items {
            let partition = partition.unwrap_or(hash % count);
            let leader = topic.leader(partition);
            bytes += record.size();
            if !partitions.is_empty() && (bytes > BATCH_BYTES || leader.is_err()) {
                break;
            }
            if let Err(Outcome::Blocked { why, .. }) = &leader
                && self.has_partitions_of_events()
            {
                return Ok(vec![Outcome::unclear(why)]);
            }
            by_leader.entry(leader?).or_default().entry(partition).or_default().push(record);
            partitions.push(partition);
        }
        let mut sends = Vec::new();
        for (leader, batches) in &by_leader {
            let sending = self.produce(leader, connections.remove(leader), &topic.name, batches);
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
                Err(failure) => outcomes.extend(batches.keys().map(|partition| (*partition, failure.clone()))),
            }
        }
        Ok(partitions.iter().map(|partition| outcomes.get(partition).cloned().unwrap_or_else(malformed)).collect())
    }
}

impl Kafka {
    /// True if a partition that the topic lacks may be the fault of one event. A mirror waits for it to be added.
    fn has_partitions_of_events(&self) -> bool {
        !self.message.mirror && self.message.partition.as_ref().is_some_and(|partition| partition.constant().is_none())
    }

    /// Returns the connection, and the outcome of each partition.
    async fn produce(
        &self,
        leader: &Address,
        connection: Option<Connection>,
        topic: &TopicName,
        batches: &Batches<'_>,
    ) -> Result<(Connection, Vec<(i32, Outcome)>), Outcome> {
        let mut connection = match connection {
            Some(connection) => connection,
            None => Connection::open(&self.cluster, leader).await?,
        };
        let data = batches
            .iter()
            .map(|(partition, batch)| {
                PartitionProduceData::default().with_index(*partition).with_records(records::encode(batch))
            })
            .collect();
        let request = ProduceRequest::default()
            .with_acks(-1)
            .with_timeout_ms(self.timeout.as_millis().try_into().unwrap_or(i32::MAX))
            .with_topic_data(vec![TopicProduceData::default().with_name(topic.clone()).with_partition_data(data)]);
        let answer = connection.call(&request, 9).await?;
        // The records of a throttled request are stored.
        let mut until = self.throttled_until.lock().unwrap_or_else(PoisonError::into_inner);
        *until = (*until).max(Instant::now() + Duration::from_millis(answer.throttle_time_ms.try_into().unwrap_or(0)));
        let answers = answer.responses.iter().flat_map(|topic| &topic.partition_responses).map(|each| {
            let outcome = match judge(each.error_code) {
                Ok(()) => Outcome::Done(format!("stored in partition {}", each.index).into()),
                // The time is that of this node's clock.
                Err(failure) if each.error_code == InvalidTimestamp.code() && self.message.timestamp.is_none() => {
                    Outcome::again(failure.text())
                }
                Err(failure) if each.error_code == InvalidRecord.code() && self.message.key.is_none() => {
                    Outcome::blocked(format!("{}: a compacted topic needs a key", failure.text()))
                }
                Err(failure) => failure,
            };
            (each.index, outcome)
        });
        Ok((connection, answers.collect()))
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
