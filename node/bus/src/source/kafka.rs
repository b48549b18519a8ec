//! A Kafka topic as a source. The records of one partition stay in order on the bus.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Duration;

use bytes::Bytes;
use causeway_core::backoff::Backoff;
use causeway_core::bus::{Catalog, KafkaSource, Offsets, Position};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use causeway_core::rules::BodyFormat;
use causeway_replication::request_error::RequestError;
use causeway_runtime::readers::run::{Ended, Run, WHOLE, waits};
use causeway_targets::Outcome;
use causeway_targets::event::{KAFKA_TYPE, PARTITION_KEY};
use causeway_targets::kafka::{Fetched, KafkaCluster, KafkaPartition, KafkaRecord, KafkaTopic, Start, missing_topic};
use causeway_targets::parameters::Fault;
use futures::StreamExt as _;
use futures::future::try_join_all;
use futures::stream::FuturesUnordered;
use tokio::time::timeout;

use super::{Attributes, Outlet, write_bytes};
use crate::Buses;
use crate::cloud_event::{NewEvent, Stamp, quoted};
use crate::open::{Revealed, first_fault};

/// Interval at which partitions are listed.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(10);

/// Number of partitions whose offsets are read at once.
const AT_ONCE: usize = 16;

/// Name of a position which says that the topic was created after the source, so that all its records are new.
const CREATED_LATER: &str = "created-later";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn cluster(buses: &Buses, catalog: &Catalog, connection: &Name) -> Result<KafkaCluster, Vec<Fault>> {
    let mut revealed = Revealed::new(buses, catalog);
    revealed.add_connection("kafka", connection);
    revealed.read(KafkaCluster::new).map(|(cluster, _)| cluster)
}

async fn request<T>(request: impl Future<Output = Result<T, Outcome>>) -> Result<T, RequestError> {
    match timeout(REQUEST_TIMEOUT, request).await {
        Ok(Ok(result)) => Ok(result),
        Ok(Err(Outcome::Blocked { code, why })) => Err(RequestError::new(code, why)),
        Ok(Err(other)) => Err(RequestError::new(ErrorCode::DeliveryFailed, other.text())),
        Err(_) => Err(RequestError::new(ErrorCode::TimedOut, "Kafka did not answer in time")),
    }
}

/// Reads the secrets again each time.
fn cluster_of(buses: &Buses, origin: &KafkaSource) -> Result<KafkaCluster, RequestError> {
    cluster(buses, &buses.view().catalog, &origin.connection).map_err(first_fault)
}

/// Name of the position that holds the id of the topic to which the offset in a partition refers.
fn id_lane(partition: i32) -> String {
    format!("id:{partition}")
}

async fn offsets(
    cluster: &KafkaCluster,
    topic: &KafkaTopic,
    partitions: &[i32],
    start: Start,
) -> Result<Offsets, RequestError> {
    let mut offsets: Offsets = partitions.iter().filter_map(|number| Some((id_lane(*number), topic.id()?))).collect();
    for some in partitions.chunks(AT_ONCE) {
        let read = |number: i32| async move {
            Ok((number.to_string(), KafkaPartition::open(cluster, topic, number).await?.offset(start).await?))
        };
        offsets.extend(request(try_join_all(some.iter().copied().map(read))).await?);
    }
    Ok(offsets)
}

pub(super) async fn ends(buses: &Buses, origin: &KafkaSource) -> Result<Offsets, RequestError> {
    let cluster = cluster_of(buses, origin)?;
    match request(cluster.find(&origin.topic)).await? {
        Some(topic) => offsets(&cluster, &topic, &Vec::from_iter(topic.partitions()), Start::Latest).await,
        None => Ok([(CREATED_LATER.to_owned(), 0)].into()),
    }
}

struct Source<'r> {
    run: &'r Run,
    outlet: Outlet<'r>,
    name: &'r Name,
    origin: &'r KafkaSource,
}

enum Interrupted {
    Ended,
    Failed(RequestError),
}

impl From<Ended> for Interrupted {
    fn from(Ended: Ended) -> Self {
        Self::Ended
    }
}

impl From<RequestError> for Interrupted {
    fn from(error: RequestError) -> Self {
        Self::Failed(error)
    }
}

pub(super) async fn run(run: &Run, outlet: Outlet<'_>, name: &Name, origin: &KafkaSource) -> Result<(), Ended> {
    let source = Source { run, outlet, name, origin };
    let (mut readers, mut known, mut waits) = (FuturesUnordered::new(), BTreeSet::new(), waits());
    let mut pause = Duration::ZERO;
    loop {
        let list = async {
            tokio::time::sleep(pause).await;
            source.discover().await
        };
        let listed = tokio::select! {
            listed = run.unless_ended(list) => listed,
            Some(Ended) = readers.next() => Err(Ended),
        };
        match listed {
            Ok(Ok(partitions)) => {
                run.clear(WHOLE);
                waits.succeeded();
                pause = DISCOVERY_INTERVAL;
                for number in partitions.into_iter().filter(|number| known.insert(*number)) {
                    readers.push(source.keep_reading(number));
                }
            }
            Ok(Err(error)) => {
                run.set_problem(WHOLE, error.code, &error.why);
                pause = waits.failed();
            }
            Err(Ended) => break,
        }
    }
    run.end.stop();
    while readers.next().await.is_some() {}
    Ok(())
}

impl Source<'_> {
    /// Lists the partitions, and gives each a position. An added one is read whole, whatever its times are.
    async fn discover(&self) -> Result<Vec<i32>, RequestError> {
        let Self { run, outlet, origin, .. } = *self;
        let cluster = cluster_of(outlet.buses(), origin)?;
        let Some(topic) = request(cluster.find(&origin.topic)).await? else {
            return Err(RequestError::new(ErrorCode::DeliveryFailed, missing_topic(&origin.topic).text()));
        };
        let new: Vec<i32> = topic.partitions().filter(|number| run.position(&number.to_string()).is_none()).collect();
        let is_first = new.contains(&0) && run.position(CREATED_LATER).is_none();
        let start = if is_first && run.reader.from.0 > 0 { Start::Time(run.reader.from.0) } else { Start::Earliest };
        // Partition 0 comes last, because it stands for all.
        for (lane, offset) in offsets(&cluster, &topic, &new, start).await?.into_iter().rev() {
            run.advance(&lane, Position::at(offset));
        }
        Ok(topic.partitions().collect())
    }

    async fn keep_reading(&self, number: i32) -> Ended {
        let (run, lane, mut waits) = (self.run, number.to_string(), waits());
        run.set_end(&lane, None);
        loop {
            let waited = match self.read(number, &lane, &mut waits).await {
                Ok(()) => {
                    run.forget(&lane);
                    run.sleep(DISCOVERY_INTERVAL).await
                }
                Err(Interrupted::Failed(error)) => {
                    run.set_end(&lane, None);
                    run.back_off(&lane, &error, &mut waits).await
                }
                Err(Interrupted::Ended) => Err(Ended),
            };
            if waited.is_err() {
                return Ended;
            }
        }
    }

    /// Connects to a partition, and checks that its position still means the same record. None if the topic was created
    /// again without it.
    async fn open(&self, cluster: &KafkaCluster, number: i32, lane: &str) -> Result<Option<KafkaPartition>, Outcome> {
        let (run, topic) = (self.run, cluster.topic(&self.origin.topic).await?);
        if topic.partitions().all(|known| known != number) {
            return Ok(None);
        }
        let mut partition = KafkaPartition::open(cluster, &topic, number).await?;
        let mut is_replaced =
            run.position(&id_lane(number)).zip(topic.id()).is_some_and(|(known, id)| known.next != id);
        if let Some(Position { next, stored_at: Some(at) }) = run.position(lane).filter(|_| !is_replaced) {
            let last = partition.fetch(next - 1).await?.and_then(|fetched| fetched.records.into_iter().next());
            is_replaced = last.is_some_and(|last| last.offset + 1 == next && last.timestamp != at.0);
        }
        if is_replaced {
            self.read_again(lane, partition.offset(Start::Earliest).await?);
        }
        topic.id().into_iter().for_each(|id| run.advance(&id_lane(number), Position::at(id)));
        Ok(Some(partition))
    }

    fn read_again(&self, lane: &str, first: i64) {
        tracing::warn!(reader = %self.run.id, partition = lane, "the partition has other records now: reads it again");
        self.run.forget_skips(lane);
        self.run.advance(lane, Position::at(first));
    }

    /// Returns without an error if the partition does not exist.
    async fn read(&self, number: i32, lane: &str, waits: &mut Backoff) -> Result<(), Interrupted> {
        let Self { run, outlet, origin, .. } = *self;
        let cluster = cluster_of(outlet.buses(), origin)?;
        let Some(mut partition) = run.unless_ended(request(self.open(&cluster, number, lane))).await?? else {
            return Ok(());
        };
        while let Some(Position { next: from, .. }) = run.position(lane) {
            if let Some(until) = run.skipped_until(lane, from) {
                run.advance(lane, Position::at(until));
                continue;
            }
            let fetched = run.unless_ended(request(partition.fetch(from))).await??;
            run.clear(lane);
            waits.succeeded();
            let Some(Fetched { mut records, next, end }) = fetched else {
                let first = run.unless_ended(request(partition.offset(Start::Earliest))).await??;
                if from < first {
                    outlet.miss(run, lane, from..first).await?;
                    run.advance(lane, Position::at(first));
                } else {
                    self.read_again(lane, first);
                }
                continue;
            };
            run.set_end(lane, Some(end));
            if next > from {
                let stored_at =
                    records.last().filter(|last| last.offset + 1 == next).map(|last| Timestamp(last.timestamp));
                records.retain(|record| run.skipped_until(lane, record.offset).is_none());
                let stamp = outlet.stamp();
                let events = records.iter().map(|record| (record.offset, self.event(number, record, &stamp))).collect();
                outlet.take(run, lane, events, Position { next, stored_at }).await?;
            }
        }
        Ok(())
    }

    fn event(&self, partition: i32, record: &KafkaRecord, stamp: &Stamp) -> NewEvent {
        let (KafkaSource { connection, topic, .. }, KafkaRecord { offset, timestamp, .. }) = (self.origin, record);
        let header = |(key, value): &(String, Option<Bytes>)| {
            let mut header = format!("{{\"key\":{},", quoted(key));
            match value {
                Some(bytes) => write_bytes(&mut header, "value", bytes, Some(BodyFormat::Text)),
                None => header.push_str("\"value\":null"),
            }
            header + "}"
        };
        let headers = format!(
            "{{\"headers\":[{}],\"isReadOnly\":false}}",
            Vec::from_iter(record.headers.iter().map(header)).join(",")
        );
        let mut data = String::new();
        let _ = write!(
            data,
            "{{\"topic\":{},\"partition\":{partition},\"offset\":{offset},\"timestamp\":{timestamp},\"headers\":{headers}",
            quoted(topic)
        );
        for (name, bytes, format) in [("key", &record.key, Some(BodyFormat::Text)), ("value", &record.value, None)] {
            if let Some(bytes) = bytes {
                data.push(',');
                write_bytes(&mut data, name, bytes, format);
            }
        }
        data.push('}');
        // The time tells records apart after a topic was created again.
        let (id, subject) =
            (format!("{topic}-{partition}-{offset}-{timestamp}"), format!("acs:alikafka:{connection}:topic:{topic}"));
        let mut members = Attributes {
            id: &id,
            source: self.outlet.source(self.name, "acs:alikafka"),
            kind: KAFKA_TYPE,
            subject: &subject,
            time: *timestamp,
        }
        .with_data(data);
        members.push((PARTITION_KEY.into(), format!("\"{topic}/{partition}\"").into()));
        NewEvent::write(&members, stamp)
    }
}
