//! Reads the committed records of a partition. Positions are the caller's: no consumer group is joined.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{ListOffsetsRequest, OffsetForLeaderEpochRequest};

use super::reader::{Leader, READ_COMMITTED};
use super::{KafkaReader, KafkaRecord, KafkaTopic, judge, malformed, records};
use crate::Outcome;

/// Smallest and largest size of a response, in bytes. A broker always returns the first batch, whatever its size.
const FEWEST_BYTES: usize = 32 << 10;
const MOST_BYTES: usize = 1 << 20;
/// No further batch of a response is decompressed after so many bytes.
const PLAIN_BYTES: usize = 1 << 20;

/// A place in a partition.
#[derive(Debug, Clone, Copy)]
pub enum Start {
    Earliest,
    /// Before the first open transaction.
    Latest,
    /// Milliseconds since 1970.
    Time(i64),
}

/// A response that is not decompressed yet.
pub struct Fetch {
    data: PartitionData,
    from: i64,
}

impl Fetch {
    fn of(data: PartitionData, from: i64) -> Result<Option<Self>, Outcome> {
        if data.error_code == ResponseError::OffsetOutOfRange.code() {
            return Ok(None);
        }
        judge(data.error_code).map(|()| Some(Self { data, from }))
    }

    /// The end of the partition, with open transactions.
    #[must_use]
    pub fn end(&self) -> i64 {
        self.data.high_watermark
    }

    /// The end before the first open transaction.
    #[must_use]
    pub fn stable_end(&self) -> i64 {
        self.data.last_stable_offset
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.data.records.as_ref().is_none_or(|bytes| bytes.is_empty())
    }
}

pub struct Fetched {
    /// Their offsets have gaps where a topic is compacted, and around transactions.
    pub records: Vec<KafkaRecord>,
    pub next: i64,
    /// Epoch of the leader that has stored the record before `next`; negative if unknown.
    pub epoch: i32,
}

/// One partition at its leader.
pub struct KafkaPartition {
    leader: Arc<Leader>,
    number: i32,
    /// A broker that has another one refuses requests.
    pub leader_epoch: i32,
    pub cluster_id: String,
    fetch_bytes: usize,
}

impl KafkaPartition {
    /// # Errors
    /// It has no leader.
    pub fn new(reader: &KafkaReader, topic: &KafkaTopic, number: i32) -> Result<Self, Outcome> {
        Ok(Self {
            leader: reader.leader(topic, number)?,
            number,
            leader_epoch: topic.leader_epoch(number),
            cluster_id: topic.cluster_id.clone(),
            fetch_bytes: FEWEST_BYTES,
        })
    }

    /// # Errors
    /// The request failed.
    pub async fn offset(&self, start: Start) -> Result<i64, Outcome> {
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

    async fn offset_at(&self, time: i64) -> Result<i64, Outcome> {
        let partition = ListOffsetsPartition::default()
            .with_partition_index(self.number)
            .with_timestamp(time)
            .with_current_leader_epoch(self.leader_epoch);
        let topic = ListOffsetsTopic::default()
            .with_name(self.leader.connections.topic.topic.clone())
            .with_partitions(vec![partition]);
        let request = ListOffsetsRequest::default()
            .with_replica_id((-1).into())
            .with_isolation_level(READ_COMMITTED)
            .with_topics(vec![topic]);
        let answer = self.leader.connections.call(&request, (0, 5)).await?;
        let found = answer.and_then(|mut answer| answer.topics.pop()?.partitions.pop()).ok_or_else(malformed)?;
        judge(found.error_code).map(|()| found.offset)
    }

    /// The last epoch up to this one that the leader knows, and the offset at which it ends there. Records that a
    /// reader has got from that epoch or a later one are gone from this offset on. None if the broker cannot tell.
    ///
    /// # Errors
    /// The request failed.
    pub async fn end_of_epoch(&self, epoch: i32) -> Result<Option<(i32, i64)>, Outcome> {
        let partition = OffsetForLeaderPartition::default()
            .with_partition(self.number)
            .with_current_leader_epoch(self.leader_epoch)
            .with_leader_epoch(epoch);
        let topic = OffsetForLeaderTopic::default()
            .with_topic(self.leader.connections.topic.topic.clone())
            .with_partitions(vec![partition]);
        let request = OffsetForLeaderEpochRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);
        // Earlier versions are for brokers only.
        let Some(mut answer) = self.leader.connections.call(&request, (3, 4)).await? else { return Ok(None) };
        let found = answer.topics.pop().and_then(|mut topic| topic.partitions.pop()).ok_or_else(malformed)?;
        judge(found.error_code)?;
        Ok((found.end_offset >= 0).then_some((found.leader_epoch, found.end_offset)))
    }

    /// Reads from an offset on. None if retention has passed the offset, or the partition is shorter now.
    ///
    /// # Errors
    /// The request failed.
    pub async fn fetch(&self, offset: i64) -> Result<Option<Fetch>, Outcome> {
        loop {
            let wanted = vec![self.wanted(offset, self.fetch_bytes)];
            match self.leader.connections.fetch(wanted, Duration::ZERO).await?.pop() {
                Some(data) => return Fetch::of(data, offset),
                None => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    }

    /// Like [`Self::fetch`] at the end of the partition: waits a moment for records, and returns only the first few.
    ///
    /// # Errors
    /// The request failed.
    pub async fn wait(&self, offset: i64) -> Result<Option<Fetch>, Outcome> {
        Fetch::of(self.leader.wait(self.wanted(offset, FEWEST_BYTES)).await?, offset)
    }

    fn wanted(&self, offset: i64, bytes: usize) -> FetchPartition {
        FetchPartition::default()
            .with_partition(self.number)
            .with_fetch_offset(offset)
            .with_current_leader_epoch(self.leader_epoch)
            .with_partition_max_bytes(bytes.try_into().unwrap_or(i32::MAX))
    }

    /// Decompresses the first batches of a response, and asks for about as much from now on. A broker returns those of
    /// aborted transactions too, with a list of their beginnings.
    ///
    /// # Errors
    /// The first batch cannot be read.
    pub fn committed(&mut self, Fetch { data, from }: Fetch) -> Result<Fetched, Outcome> {
        let (mut bytes, mut aborted) =
            (data.records.unwrap_or_default(), data.aborted_transactions.unwrap_or_default());
        aborted.sort_by_key(|transaction| std::cmp::Reverse(transaction.first_offset));
        let (mut fetched, mut aborting) = (Fetched { records: Vec::new(), next: from, epoch: -1 }, BTreeSet::new());
        let (received, mut size) = (bytes.len(), 0);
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
            (fetched.next, fetched.epoch) = (fetched.next.max(batch.next), batch.epoch);
            if batch.is_marker {
                aborting.retain(|producer| Some(*producer) != batch.transaction);
            } else if batch.transaction.is_none_or(|producer| !aborting.contains(&producer)) {
                size += batch.records.iter().map(KafkaRecord::size).sum::<usize>();
                fetched.records.extend(batch.records.into_iter().filter(|record| record.offset >= from));
            }
        }
        let wanted = if size < PLAIN_BYTES { received * 2 } else { received - bytes.len() };
        self.fetch_bytes = wanted.clamp(FEWEST_BYTES, MOST_BYTES);
        Ok(fetched)
    }
}
