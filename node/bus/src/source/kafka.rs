//! A Kafka topic as a source. The records of one partition stay in order on the bus.

mod offsets;
mod records;

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use causeway_core::backoff::Backoff;
use causeway_core::bus::{Catalog, KafkaSource, Position, ReadOptions};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use causeway_core::privacy::Reason;
use causeway_replication::request_error::RequestError;
use causeway_runtime::readers::run::{Ended, Run, WHOLE, waits};
use causeway_targets::Outcome;
use causeway_targets::kafka::{Fetched, KafkaCluster, KafkaPartition, KafkaReader, KafkaTopic, Start, missing_topic};
use causeway_targets::parameters::Fault;
use futures::StreamExt as _;
use futures::future::join;
use futures::stream::FuturesUnordered;
use tokio::sync::watch;
use tokio::time::timeout;

use self::offsets::offsets;
pub(crate) use self::offsets::{ends, group_offsets, lacks_topic, newest};
use self::records::Records;
use super::{Inlet, Made, Outlet};
use crate::Buses;
use crate::allowance::Allowance;
use crate::open::{Revealed, first_fault};

/// The attribute `source` in an event stream.
const SERVICE: &str = "acs:alikafka";

/// Interval at which partitions are listed.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(10);

/// Memory that one read is expected to take, in bytes.
const READ_BYTES: usize = 4 << 20;

const UNKNOWN_EPOCH: i32 = -1;

/// Name of a position which says that the topic was created after the source, so that all its records are new.
const CREATED_LATER: &str = "created-later";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn cluster(buses: &Buses, catalog: &Catalog, connection: &Name) -> Result<KafkaCluster, Vec<Fault>> {
    let mut revealed = Revealed::new(buses, catalog);
    revealed.add_connection("kafka", connection);
    revealed.read(KafkaCluster::new).map(|(cluster, _)| cluster)
}

/// A failed request, with the public form of its reason.
struct Failure(ErrorCode, Reason);

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Self {
        Self(error.code, error.why.into())
    }
}

impl From<Failure> for RequestError {
    fn from(Failure(code, why): Failure) -> Self {
        Self::new(code, why.whole())
    }
}

async fn request<T>(request: impl Future<Output = Result<T, Outcome>>) -> Result<T, Failure> {
    match timeout(REQUEST_TIMEOUT, request).await {
        Ok(Ok(result)) => Ok(result),
        Ok(Err(Outcome::Blocked { code, why })) => Err(Failure(code, why)),
        Ok(Err(other)) => Err(Failure(ErrorCode::DeliveryFailed, other.reason())),
        Err(_) => Err(Failure(ErrorCode::TimedOut, "Kafka did not answer in time".into())),
    }
}

fn cluster_of(buses: &Buses, origin: &KafkaSource) -> Result<KafkaCluster, RequestError> {
    cluster(buses, &buses.view().catalog, &origin.connection).map_err(first_fault)
}

/// Name of the position that holds the id of the topic to which the offset in a partition refers.
fn id_lane(partition: i32) -> String {
    format!("id:{partition}")
}

/// Name of the position that holds the leader's epoch of the last record that is done, or of an earlier one.
fn epoch_lane(partition: i32) -> String {
    format!("epoch:{partition}")
}

struct Source<'r> {
    run: &'r Run,
    outlet: Outlet<'r>,
    origin: &'r KafkaSource,
    records: Records<'r>,
    /// Set by the first listing that has the secrets.
    reader: OnceLock<KafkaReader>,
    allowance: Allowance,
    /// The topic at its last listing.
    listed: watch::Sender<Option<Arc<KafkaTopic>>>,
}

/// Why a partition is opened again.
enum Again {
    /// It has another leader. The old one may never say so, if it is cut off from the others.
    Elected,
    /// It is shorter than the position.
    Shrunk,
}

enum Interrupted {
    Ended,
    Failed(Failure),
}

impl From<Ended> for Interrupted {
    fn from(Ended: Ended) -> Self {
        Self::Ended
    }
}

impl From<Failure> for Interrupted {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

pub(super) async fn run(
    run: &Run,
    outlet: Outlet<'_>,
    name: &Name,
    settings @ (origin, _): (&KafkaSource, &ReadOptions),
) -> Result<(), Ended> {
    let source = Source {
        run,
        outlet,
        origin,
        records: Records::new(outlet.source(name, SERVICE), settings),
        reader: OnceLock::new(),
        allowance: Allowance::new(&run.feeds.budget),
        listed: watch::Sender::default(),
    };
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
            Ok(Err(Failure(code, why))) => {
                run.set_problem(WHOLE, code, why);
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
    /// Reads the secrets again each time.
    fn reader(&self) -> Result<&KafkaReader, Failure> {
        let cluster = cluster_of(self.outlet.buses(), self.origin)?;
        let Some(reader) = self.reader.get() else {
            return Ok(self.reader.get_or_init(|| KafkaReader::new(cluster, &self.origin.topic)));
        };
        reader.set_cluster(cluster);
        Ok(reader)
    }

    /// Lists the partitions, and gives each a position. An added one is read whole, whatever its times are.
    async fn discover(&self) -> Result<Vec<i32>, Failure> {
        let (Self { run, origin, .. }, reader) = (self, self.reader()?);
        let Some(topic) = request(reader.topic()).await? else {
            return Err(Failure(ErrorCode::DeliveryFailed, missing_topic(&origin.topic).reason()));
        };
        let new: Vec<i32> = topic.partitions().filter(|number| run.position(&number.to_string()).is_none()).collect();
        let is_first = new.contains(&0) && run.position(CREATED_LATER).is_none();
        let start = if is_first && run.reader.from.0 > 0 { Start::Time(run.reader.from.0) } else { Start::Earliest };
        // Partition 0 comes last, because it stands for all.
        for (lane, offset) in offsets(reader, &topic, &new, start).await?.into_iter().rev() {
            run.advance(&lane, Position::at(offset));
        }
        let partitions = topic.partitions().collect();
        self.listed.send_replace(Some(topic));
        Ok(partitions)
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
                Err(Interrupted::Failed(Failure(code, why))) => {
                    run.set_end(&lane, None);
                    run.set_problem(&lane, code, why);
                    run.sleep(waits.failed()).await
                }
                Err(Interrupted::Ended) => Err(Ended),
            };
            if waited.is_err() {
                return Ended;
            }
        }
    }

    /// Checks that the position in a partition still means the same record. None if the topic was created again
    /// without that partition, or if the source stops at a loss.
    async fn open(&self, reader: &KafkaReader, number: i32, lane: &str) -> Result<Option<KafkaPartition>, Outcome> {
        let (run, topic) = (self.run, reader.topic().await?.ok_or_else(|| missing_topic(&self.origin.topic))?);
        if topic.partitions().all(|known| known != number) {
            return Ok(None);
        }
        let mut partition = KafkaPartition::new(reader, &topic, number)?;
        let mut is_replaced =
            run.position(&id_lane(number)).zip(topic.id()).is_some_and(|(known, id)| known.next != id);
        let epoch = run.position(&epoch_lane(number)).and_then(|epoch| i32::try_from(epoch.next).ok());
        if let Some((epoch, position)) = epoch.filter(|epoch| *epoch >= 0 && !is_replaced).zip(run.position(lane))
            && let Some((epoch, end)) = partition.end_of_epoch(epoch).await?.filter(|(_, end)| *end < position.next)
        {
            if run.pass_replacement(lane).is_err() {
                return Ok(None);
            }
            tracing::warn!(reader = %run.id, partition = lane, offset = end, "the partition has lost records: goes on where it differs");
            run.advance(lane, Position::at(end));
            run.advance(&epoch_lane(number), Position::at(epoch.into()));
        }
        if let Some(Position { next, stored_at: Some(at) }) = run.position(lane).filter(|_| !is_replaced) {
            let last = partition.fetch(next - 1).await?.map(|fetch| partition.committed(fetch)).transpose()?;
            let last = last.and_then(|fetched| fetched.records.into_iter().next());
            is_replaced = last.is_some_and(|last| last.offset + 1 == next && last.timestamp != at.0);
        }
        if is_replaced && self.read_again(number, partition.offset(Start::Earliest).await?).is_err() {
            return Ok(None);
        }
        topic.id().into_iter().for_each(|id| run.advance(&id_lane(number), Position::at(id)));
        Ok(Some(partition))
    }

    fn read_again(&self, number: i32, first: i64) -> Result<(), Ended> {
        self.run.pass_replacement(&number.to_string())?;
        tracing::warn!(reader = %self.run.id, partition = number, "the partition has other records now: reads it again");
        self.run.advance(&epoch_lane(number), Position::at(UNKNOWN_EPOCH.into()));
        self.run.advance(&number.to_string(), Position::at(first));
        Ok(())
    }

    /// Returns without an error if the partition does not exist.
    async fn read(&self, number: i32, lane: &str, waits: &mut Backoff) -> Result<(), Interrupted> {
        let Self { run, outlet, .. } = *self;
        let (reader, mut was_short_at) = (self.reader.get().ok_or(Ended)?, None);
        while let Some(mut partition) = run.unless_ended(request(self.open(reader, number, lane))).await?? {
            let ((inlet, taking), mut epochs) = (outlet.open(run, lane), VecDeque::new());
            let (read, taken) = join(self.fetch((&mut partition, number), inlet, &mut epochs, waits), taking).await;
            self.note_epoch(number, &mut epochs);
            taken?;
            let position = run.position(lane);
            // The next opening looks for the place where the logs diverge, which old brokers do not tell.
            if matches!(read?, Again::Shrunk) && std::mem::replace(&mut was_short_at, position) == position {
                self.read_again(number, run.unless_ended(request(partition.offset(Start::Earliest))).await??)?;
            }
        }
        Ok(())
    }

    /// Keeps the epoch of the last read that is done. `epochs` has each with the offset behind its first read.
    fn note_epoch(&self, number: i32, epochs: &mut VecDeque<(i32, i64)>) {
        let done = self.run.position(&number.to_string()).map_or(0, |position| position.next);
        while let Some((epoch, _)) = epochs.pop_front_if(|(_, next)| *next <= done) {
            self.run.advance(&epoch_lane(number), Position::at(epoch.into()));
        }
    }

    /// Reads ahead of the position, as far as the inlet takes it.
    async fn fetch(
        &self,
        (partition, number): (&mut KafkaPartition, i32),
        inlet: Inlet,
        epochs: &mut VecDeque<(i32, i64)>,
        waits: &mut Backoff,
    ) -> Result<Again, Interrupted> {
        let (run, lane) = (self.run, &number.to_string());
        let mut from = run.position(lane).ok_or(Ended)?.next;
        let mut end = run.unless_ended(request(partition.offset(Start::Latest))).await??;
        run.set_end(lane, Some(end));
        while self.listed.borrow().as_ref().is_none_or(|topic| topic.leader_epoch(number) <= partition.leader_epoch) {
            inlet.ready().await?;
            self.note_epoch(number, epochs);
            if let Some(until) = run.skipped_until(lane, from) {
                from = until;
                epochs.push_back((UNKNOWN_EPOCH, from));
                inlet.put(Made::new(Vec::new(), Position::at(until))).await?;
                continue;
            }
            // At the end, a fetch waits for records, and must not keep other partitions from reading.
            let reserve = || run.unless_ended(self.allowance.reserve(READ_BYTES));
            let room = if from < end { Some(reserve().await?) } else { None };
            let fetch = async { if room.is_some() { partition.fetch(from).await } else { partition.wait(from).await } };
            let fetch = run.unless_ended(request(fetch)).await??;
            run.clear(lane);
            waits.succeeded();
            let Some(fetch) = fetch else {
                let first = run.unless_ended(request(partition.offset(Start::Earliest))).await??;
                if from >= first {
                    return Ok(Again::Shrunk);
                }
                run.pass_gap(lane, from..first).await?;
                inlet.put(Made { missing: Some(from..first), ..Made::new(Vec::new(), Position::at(first)) }).await?;
                from = first;
                epochs.push_back((UNKNOWN_EPOCH, from));
                continue;
            };
            run.set_end(lane, Some(fetch.end()));
            end = fetch.stable_end();
            if fetch.is_empty() {
                // A batch that is too large for a shared response comes with the next one.
                end = if room.is_some() { from } else { end };
                continue;
            }
            let room = if let Some(room) = room { room } else { reserve().await? };
            let fetched = request(std::future::ready(partition.committed(fetch))).await?;
            if fetched.next > from {
                epochs.extend(
                    epochs
                        .back()
                        .is_none_or(|(last, _)| *last != fetched.epoch)
                        .then_some((fetched.epoch, fetched.next)),
                );
                from = fetched.next;
                let made = self.made(partition, number, fetched);
                drop(room);
                inlet.put(made).await?;
            }
        }
        Ok(Again::Elected)
    }

    fn made(&self, partition: &KafkaPartition, number: i32, Fetched { records, next, .. }: Fetched) -> Made {
        let (lane, stamp) = (number.to_string(), self.outlet.stamp());
        let stored_at = records.last().filter(|last| last.offset + 1 == next).map(|last| Timestamp(last.timestamp));
        let wanted = records.iter().filter(|record| self.run.skipped_until(&lane, record.offset).is_none());
        let events =
            wanted.map(|record| (record.offset, self.records.event((&partition.cluster_id, number), record, &stamp)));
        let made = Made::new(events.collect(), Position { next, stored_at });
        Made { share: Some(self.allowance.count(made.bytes())), ..made }
    }
}
