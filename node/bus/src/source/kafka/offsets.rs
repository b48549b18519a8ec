//! Finds places in a topic: where a new source begins, and its newest records.

use std::time::Duration;

use causeway_core::bus::{KafkaSource, Offsets, ReadOptions};
use causeway_replication::request_error::RequestError;
use causeway_targets::Outcome;
use causeway_targets::kafka::{KafkaPartition, KafkaReader, KafkaTopic, Start};
use futures::future::try_join_all;

use super::records::Records;
use super::{CREATED_LATER, Failure, SERVICE, cluster_of, epoch_lane, id_lane, request};
use crate::Buses;
use crate::cloud_event::{NewEvent, Stamp};

/// Number of partitions that are asked at once.
const AT_ONCE: usize = 32;
/// Attempts to read the offsets of a group, and the pause between them.
const GROUP_ATTEMPTS: usize = 20;
const GROUP_PAUSE: Duration = Duration::from_millis(500);

pub(super) async fn offsets(
    reader: &KafkaReader,
    topic: &KafkaTopic,
    numbers: &[i32],
    start: Start,
) -> Result<Offsets, Failure> {
    let mut offsets: Offsets = numbers.iter().filter_map(|number| Some((id_lane(*number), topic.id()?))).collect();
    // All exist until the end, so that their connections stay open.
    let partitions = numbers.iter().map(|number| Ok((*number, KafkaPartition::new(reader, topic, *number)?)));
    let partitions: Vec<_> = request(std::future::ready(partitions.collect())).await?;
    for some in partitions.chunks(AT_ONCE) {
        let found = request(try_join_all(some.iter().map(|(_, partition)| partition.offset(start)))).await?;
        for ((number, partition), offset) in some.iter().zip(found) {
            offsets.insert(number.to_string(), offset);
            if partition.leader_epoch >= 0 && matches!(start, Start::Latest) {
                offsets.insert(epoch_lane(*number), partition.leader_epoch.into());
            }
        }
    }
    Ok(offsets)
}

fn reader_of(buses: &Buses, origin: &KafkaSource) -> Result<KafkaReader, RequestError> {
    Ok(KafkaReader::new(cluster_of(buses, origin)?, &origin.topic))
}

pub(crate) async fn ends(buses: &Buses, origin: &KafkaSource) -> Result<Offsets, RequestError> {
    let reader = reader_of(buses, origin)?;
    match request(reader.topic()).await? {
        Some(topic) => Ok(offsets(&reader, &topic, &Vec::from_iter(topic.partitions()), Start::Latest).await?),
        None => Ok([(CREATED_LATER.to_owned(), 0)].into()),
    }
}

pub(crate) async fn lacks_topic(buses: &Buses, origin: &KafkaSource) -> bool {
    let Ok(cluster) = cluster_of(buses, origin) else { return false };
    matches!(request(cluster.find(&origin.topic)).await, Ok(None))
}

pub(crate) async fn group_offsets(buses: &Buses, origin: &KafkaSource, group: &str) -> Result<Offsets, RequestError> {
    let cluster = cluster_of(buses, origin)?;
    let Some(topic) = request(cluster.find(&origin.topic)).await? else { return Ok(Offsets::new()) };
    let read = async {
        for _ in 1..GROUP_ATTEMPTS {
            match cluster.group_offsets(&topic, group).await {
                Err(Outcome::Again { .. }) => tokio::time::sleep(GROUP_PAUSE).await,
                result => return result,
            }
        }
        cluster.group_offsets(&topic, group).await
    };
    Ok(request(read).await?.into_iter().map(|(partition, offset)| (partition.to_string(), offset)).collect())
}

/// Events of up to `count` last records in each of the first partitions, each with its time.
pub(crate) async fn newest(
    buses: &Buses,
    settings @ (origin, _): (&KafkaSource, &ReadOptions),
    stamp: &Stamp,
    count: i64,
) -> Result<Vec<(i64, NewEvent)>, RequestError> {
    let (reader, records) = (reader_of(buses, origin)?, Records::new(SERVICE, settings));
    let Some(topic) = request(reader.topic()).await? else { return Ok(Vec::new()) };
    let read = async |number| {
        let mut partition = KafkaPartition::new(&reader, &topic, number)?;
        let (first, end) = (partition.offset(Start::Earliest).await?, partition.offset(Start::Latest).await?);
        let Some(fetch) = partition.fetch(first.max(end - count)).await? else { return Ok(Vec::new()) };
        let event = |record| records.event((&topic.cluster_id, number), record, stamp);
        let fetched = partition.committed(fetch)?;
        Ok(fetched.records.iter().map(|record| (record.timestamp, event(record))).collect())
    };
    Ok(request(try_join_all(topic.partitions().take(AT_ONCE).map(read))).await?.concat())
}
