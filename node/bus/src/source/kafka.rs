//! A Kafka topic as a source. The records of one partition stay in order on the bus.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Duration;

use causeway_core::backoff::Backoff;
use causeway_core::bus::{Catalog, KafkaSource, Offsets, Position};
use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_core::rules::BodyFormat;
use causeway_replication::request_error::RequestError;
use causeway_targets::Outcome;
use causeway_targets::event::PARTITION_KEY;
use causeway_targets::kafka::{Fetched, KafkaClient, KafkaCluster, KafkaRecord, Start};
use causeway_targets::parameters::Fault;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use serde_json::json;
use tokio::time::timeout;

use super::{Attributes, Outlet, write_bytes};
use crate::Buses;
use crate::cloud_event::{NewEvent, Stamp, quoted};
use crate::open::{Revealed, first_fault};
use causeway_runtime::readers::run::{Ended, Run, WHOLE, waits};

const TYPE: &str = "alikafka:Topic:Message";
/// Interval at which partitions are listed.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(30);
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
        Ok(Err(Outcome::Again { why, .. } | Outcome::Never(why))) => {
            Err(RequestError::new(ErrorCode::DeliveryFailed, why))
        }
        Ok(Err(Outcome::Done(_))) | Err(_) => {
            Err(RequestError::new(ErrorCode::TimedOut, "Kafka did not answer in time"))
        }
    }
}

/// Reads the secrets again each time.
async fn connect(buses: &Buses, origin: &KafkaSource) -> Result<KafkaClient, RequestError> {
    let cluster = cluster(buses, &buses.view().catalog, &origin.connection).map_err(first_fault)?;
    request(cluster.connect()).await
}

pub(super) async fn ends(buses: &Buses, origin: &KafkaSource) -> Result<Offsets, RequestError> {
    let (client, mut ends) = (connect(buses, origin).await?, Offsets::new());
    for number in request(client.partitions(&origin.topic)).await? {
        let partition = request(client.partition(&origin.topic, number)).await?;
        ends.insert(number.to_string(), request(partition.offset(Start::Latest)).await?);
    }
    Ok(ends)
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
            request(connect(outlet.buses(), origin).await?.partitions(&origin.topic)).await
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
    async fn keep_reading(&self, number: i32) -> Ended {
        let (lane, mut waits) = (number.to_string(), waits());
        self.run.set_end(&lane, None);
        while let Err(Interrupted::Failed(error)) = self.read(number, &lane, &mut waits).await {
            if self.run.back_off(&lane, &error, &mut waits).await.is_err() {
                break;
            }
        }
        Ended
    }

    async fn read(&self, number: i32, lane: &str, waits: &mut Backoff) -> Result<(), Interrupted> {
        let Self { run, outlet, origin, .. } = *self;
        let client = run.unless_ended(connect(outlet.buses(), origin)).await??;
        let partition = request(client.partition(&origin.topic, number)).await?;
        let mut next = match run.position(lane) {
            Some(position) => position.next,
            None if run.reader.from.0 == 0 => request(partition.offset(Start::Earliest)).await?,
            None => request(partition.offset(Start::Time(run.reader.from.0))).await?,
        };
        loop {
            next = run.skipped_until(lane, next).unwrap_or(next);
            run.advance(lane, Position::at(next));
            match run.unless_ended(request(partition.fetch(next))).await?? {
                Fetched::Records { records, end } => {
                    run.set_end(lane, Some(end));
                    next = records.last().map_or(next, |last| last.offset + 1);
                    let stamp = self.outlet.stamp();
                    let events =
                        records.iter().map(|record| (record.offset, self.event(number, record, &stamp))).collect();
                    self.outlet.take(run, lane, events, Position::at(next)).await?;
                }
                Fetched::NoRecord => next += 1,
                Fetched::OutOfRange => {
                    let first = request(partition.offset(Start::Earliest)).await?;
                    if next < first {
                        outlet.miss(run, lane, next..first).await?;
                    } else {
                        run.forget_skips(lane);
                        tracing::warn!(reader = %run.id, partition = number, "the partition is shorter now: reads it again");
                    }
                    next = first;
                }
            }
            run.clear(lane);
            waits.succeeded();
        }
    }

    fn event(&self, partition: i32, record: &KafkaRecord, stamp: &Stamp) -> NewEvent {
        let (KafkaSource { connection, topic, .. }, KafkaRecord { offset, timestamp, .. }) = (self.origin, record);
        let header = |(key, value): (&String, &Vec<u8>)| json!({ "key": key, "value": String::from_utf8_lossy(value) });
        let headers = json!({ "headers": record.headers.iter().map(header).collect::<Vec<_>>(), "isReadOnly": false });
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
            kind: TYPE,
            subject: &subject,
            time: *timestamp,
        }
        .with_data(data);
        members.push((PARTITION_KEY.into(), format!("\"{topic}/{partition}\"").into()));
        NewEvent::write(&members, stamp)
    }
}
