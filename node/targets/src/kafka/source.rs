//! Reads the committed records of a partition. Positions are the caller's: no consumer group is joined.

use std::collections::BTreeSet;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{FetchRequest, ListOffsetsRequest};

use super::connection::Connection;
use super::{KafkaCluster, KafkaRecord, KafkaTopic, judge, malformed, records};
use crate::Outcome;

/// Size of a response, in bytes. A broker always returns the first batch, whatever its size.
const FETCH_BYTES: i32 = 1 << 20;
/// No further batch of a response is decompressed after so many bytes.
const PLAIN_BYTES: usize = 8 << 20;
/// Time for which a broker holds a fetch at the end of a partition, in milliseconds.
const WAIT: i32 = 1_000;
const READ_COMMITTED: i8 = 1;

/// A place in a partition.
#[derive(Debug, Clone, Copy)]
pub enum Start {
    Earliest,
    /// Before the first open transaction.
    Latest,
    /// Milliseconds since 1970.
    Time(i64),
}

pub struct Fetched {
    /// Their offsets have gaps where a topic is compacted, and around transactions.
    pub records: Vec<KafkaRecord>,
    pub next: i64,
    /// Includes open transactions.
    pub end: i64,
}

/// One partition, with a connection of its own: a broker answers the requests of a connection in order.
pub struct KafkaPartition {
    connection: Connection,
    topic: FetchTopic,
    number: i32,
}

impl KafkaPartition {
    /// # Errors
    /// The reason why its leader does not answer.
    pub async fn open(cluster: &KafkaCluster, topic: &KafkaTopic, number: i32) -> Result<Self, Outcome> {
        let connection = Connection::open(cluster, topic.leader(number)?).await?;
        Ok(Self {
            connection,
            topic: FetchTopic::default().with_topic(topic.name.clone()).with_topic_id(topic.described.topic_id),
            number,
        })
    }

    /// # Errors
    /// The request failed.
    pub async fn offset(&mut self, start: Start) -> Result<i64, Outcome> {
        match start {
            Start::Earliest => self.offset_at(-2).await,
            Start::Latest => self.offset_at(-1).await,
            Start::Time(at) => {
                // The end is read first: a record that arrives in between must not be passed.
                let (end, found) = (self.offset_at(-1).await?, self.offset_at(at.max(0)).await?);
                Ok(if found < 0 { end } else { found })
            }
        }
    }

    async fn offset_at(&mut self, time: i64) -> Result<i64, Outcome> {
        let partition = ListOffsetsPartition::default().with_partition_index(self.number).with_timestamp(time);
        let topic = ListOffsetsTopic::default().with_name(self.topic.topic.clone()).with_partitions(vec![partition]);
        let request = ListOffsetsRequest::default()
            .with_replica_id((-1).into())
            .with_isolation_level(READ_COMMITTED)
            .with_topics(vec![topic]);
        let found = self
            .connection
            .call(&request, 5)
            .await?
            .topics
            .pop()
            .and_then(|mut topic| topic.partitions.pop())
            .ok_or_else(malformed)?;
        judge(found.error_code).map(|()| found.offset)
    }

    /// Reads from an offset on, and waits a moment for the first record. None if retention has passed the offset, or
    /// the partition is shorter now.
    ///
    /// # Errors
    /// The request failed.
    pub async fn fetch(&mut self, offset: i64) -> Result<Option<Fetched>, Outcome> {
        let partition = FetchPartition::default()
            .with_partition(self.number)
            .with_fetch_offset(offset)
            .with_partition_max_bytes(FETCH_BYTES);
        let request = FetchRequest::default()
            .with_max_wait_ms(WAIT)
            .with_min_bytes(1)
            .with_isolation_level(READ_COMMITTED)
            .with_topics(vec![self.topic.clone().with_partitions(vec![partition])]);
        // Version 13 names the topic by its id, so it never reads one that was created again.
        let version = if self.topic.topic_id.is_nil() { 12 } else { 13 };
        loop {
            let mut answer = self.connection.call(&request, version).await?;
            judge(answer.error_code)?;
            match answer.responses.pop().and_then(|mut topic| topic.partitions.pop()) {
                // The broker puts the next request off by itself.
                None if answer.throttle_time_ms > 0 => {}
                None => return Err(malformed()),
                Some(data) if data.error_code == ResponseError::OffsetOutOfRange.code() => return Ok(None),
                Some(data) => return judge(data.error_code).and_then(|()| committed(data, offset)).map(Some),
            }
        }
    }
}

/// A broker returns the batches of aborted transactions too, with a list of their beginnings.
fn committed(data: PartitionData, from: i64) -> Result<Fetched, Outcome> {
    let (mut bytes, mut aborted) = (data.records.unwrap_or_default(), data.aborted_transactions.unwrap_or_default());
    aborted.sort_by_key(|transaction| std::cmp::Reverse(transaction.first_offset));
    let (mut fetched, mut aborting, mut size) =
        (Fetched { records: Vec::new(), next: from, end: data.high_watermark }, BTreeSet::new(), 0);
    while size < PLAIN_BYTES
        && let Some(batch) = records::decode(&mut bytes)
    {
        let batch = match batch {
            Err(_) if fetched.next > from => break,
            batch => batch.map_err(Outcome::again)?,
        };
        while let Some(begun) = aborted.pop_if(|transaction| transaction.first_offset < batch.next) {
            aborting.insert(begun.producer_id.0);
        }
        fetched.next = fetched.next.max(batch.next);
        if batch.is_marker {
            aborting.retain(|producer| Some(*producer) != batch.transaction);
        } else if batch.transaction.is_none_or(|producer| !aborting.contains(&producer)) {
            size += batch.records.iter().map(KafkaRecord::size).sum::<usize>();
            fetched.records.extend(batch.records.into_iter().filter(|record| record.offset >= from));
        }
    }
    Ok(fetched)
}
