//! What the partitions of a source share: the description of their topic, and a few connections to each leader.
//!
//! A broker answers the requests of a connection in order. So only one request waits there for new records, for all
//! partitions that are at their end. All others are answered at once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::connection::{Connection, Request};
use super::{KafkaCluster, KafkaTopic, judge};
use crate::Outcome;
use crate::guard::Address;

/// Most connections to one leader.
const CONNECTIONS: usize = 8;
/// Time for which the description of a topic is used again.
const DESCRIPTION_AGE: Duration = Duration::from_secs(1);
/// Shortest and longest time for which a broker holds a request. It is short while records arrive, because a partition
/// that returns to its end has to wait for the next request.
const SHORT_WAIT: Duration = Duration::from_millis(16);
const LONG_WAIT: Duration = Duration::from_millis(500);
/// Pause before a request, for each partition in it. Limits the bytes that those without news cost.
const PAUSE: Duration = Duration::from_micros(100);
/// A partition without news is told so after this time.
const QUIET_TIME: Duration = Duration::from_secs(2);
const WATCH_TIMEOUT: Duration = Duration::from_secs(25);
pub(super) const READ_COMMITTED: i8 = 1;

type SharedCluster = Arc<Mutex<Arc<KafkaCluster>>>;
/// The address of a leader, and the id of the topic.
type LeaderKey = (Address, Option<i64>);

pub struct KafkaReader {
    name: String,
    cluster: SharedCluster,
    described: tokio::sync::Mutex<Option<(Instant, Option<Arc<KafkaTopic>>)>>,
    leaders: Mutex<BTreeMap<LeaderKey, Weak<Leader>>>,
}

fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

impl KafkaReader {
    #[must_use]
    pub fn new(cluster: KafkaCluster, topic: &str) -> Self {
        let (described, leaders) = Default::default();
        Self { name: topic.to_owned(), cluster: Arc::new(Mutex::new(cluster.into())), described, leaders }
    }

    /// New connections use these credentials.
    pub fn set_cluster(&self, cluster: KafkaCluster) {
        *lock(&self.cluster) = cluster.into();
    }

    #[must_use]
    pub fn cluster(&self) -> Arc<KafkaCluster> {
        Arc::clone(&lock(&self.cluster))
    }

    /// None if the topic does not exist.
    ///
    /// # Errors
    /// The reason why no server answers.
    pub async fn topic(&self) -> Result<Option<Arc<KafkaTopic>>, Outcome> {
        let mut described = self.described.lock().await;
        if let Some((_, topic)) = described.as_ref().filter(|(at, _)| at.elapsed() < DESCRIPTION_AGE) {
            return Ok(topic.clone());
        }
        let topic = self.cluster().find(&self.name).await?.map(Arc::new);
        *described = Some((Instant::now(), topic.clone()));
        Ok(topic)
    }

    pub(super) fn leader(&self, topic: &KafkaTopic, partition: i32) -> Result<Arc<Leader>, Outcome> {
        let (key, mut leaders) = ((topic.leader(partition)?.clone(), topic.id()), lock(&self.leaders));
        if let Some(leader) = leaders.get(&key).and_then(Weak::upgrade) {
            return Ok(leader);
        }
        let connections = Arc::new(Connections {
            cluster: Arc::clone(&self.cluster),
            address: key.0.clone(),
            topic: FetchTopic::default().with_topic(topic.name.clone()).with_topic_id(topic.described.topic_id),
            permits: Semaphore::new(CONNECTIONS),
            idle: Mutex::default(),
        });
        let ((waiting, arrivals), mut task) = (mpsc::channel(1_024), JoinSet::new());
        task.spawn(watch(Arc::clone(&connections), arrivals));
        let leader = Arc::new(Leader { connections, waiting, _task: task });
        leaders.retain(|_, leader| leader.strong_count() > 0);
        leaders.insert(key, Arc::downgrade(&leader));
        Ok(leader)
    }
}

/// Ends with the last of its partitions.
pub(super) struct Leader {
    pub(super) connections: Arc<Connections>,
    waiting: mpsc::Sender<Waiting>,
    _task: JoinSet<()>,
}

/// A partition at its end.
struct Waiting {
    partition: FetchPartition,
    since: Instant,
    answer: oneshot::Sender<Result<PartitionData, Outcome>>,
}

impl Leader {
    /// Returns when the partition has records or an error, or has had neither for a while.
    pub(super) async fn wait(&self, partition: FetchPartition) -> Result<PartitionData, Outcome> {
        let (answer, answered) = oneshot::channel();
        // If the task has ended, the answer is dropped.
        drop(self.waiting.send(Waiting { partition, since: Instant::now(), answer }).await);
        answered.await.map_err(Outcome::again)?
    }
}

async fn watch(connections: Arc<Connections>, mut arrivals: mpsc::Receiver<Waiting>) {
    let (mut waiting, mut wait) = (BTreeMap::<i32, Waiting>::new(), SHORT_WAIT);
    loop {
        let first = if waiting.is_empty() { Some(arrivals.recv().await) } else { None };
        if matches!(first, Some(None)) {
            return;
        }
        sleep(PAUSE.saturating_mul(waiting.len().try_into().unwrap_or(u32::MAX))).await;
        let arrived = first.flatten().into_iter().chain(std::iter::from_fn(|| arrivals.try_recv().ok()));
        waiting.extend(arrived.map(|each| (each.partition.partition, each)));
        waiting.retain(|_, each| !each.answer.is_closed());
        let partitions = waiting.values().map(|each| each.partition.clone()).collect();
        let fetched = timeout(WATCH_TIMEOUT, connections.fetch(partitions, wait)).await;
        wait = LONG_WAIT.min(wait * 2);
        match fetched.unwrap_or_else(|_| Err(Outcome::again("Kafka did not answer in time"))) {
            Ok(partitions) => {
                for data in partitions {
                    let Some(each) = waiting.remove(&data.partition_index) else { continue };
                    let has_news = data.last_stable_offset > each.partition.fetch_offset;
                    wait = if has_news { SHORT_WAIT } else { wait };
                    if has_news || data.error_code != 0 || each.since.elapsed() >= QUIET_TIME {
                        drop(each.answer.send(Ok(data)));
                    } else {
                        waiting.insert(data.partition_index, each);
                    }
                }
            }
            Err(failure) => {
                std::mem::take(&mut waiting)
                    .into_values()
                    .for_each(|each| drop(each.answer.send(Err(failure.clone()))));
            }
        }
    }
}

pub(super) struct Connections {
    cluster: SharedCluster,
    address: Address,
    pub(super) topic: FetchTopic,
    permits: Semaphore,
    idle: Mutex<Vec<Connection>>,
}

impl Connections {
    /// Sends a request that changes nothing. None if the broker does not know its `oldest` version.
    pub(super) async fn call<R: Request>(
        &self,
        request: &R,
        (oldest, newest): (i16, i16),
    ) -> Result<Option<R::Response>, Outcome> {
        let _permit = self.permits.acquire().await.map_err(Outcome::again)?;
        let mut idle = lock(&self.idle).pop();
        loop {
            let (is_new, cluster) = (idle.is_none(), Arc::clone(&lock(&self.cluster)));
            let mut connection = match idle.take() {
                Some(connection) => connection,
                None => Connection::open(&cluster, &self.address).await?,
            };
            let answer = match connection.knows::<R>(oldest) {
                true => connection.call(request, newest).await.map(Some),
                false => Ok(None),
            };
            match answer {
                Ok(_) => lock(&self.idle).push(connection),
                // The broker may have closed idle connections.
                Err(_) if !is_new => {
                    lock(&self.idle).clear();
                    continue;
                }
                Err(_) => {}
            }
            return answer;
        }
    }

    /// Returns no partition while the quota at the broker is used up. The broker then puts the next request off.
    pub(super) async fn fetch(
        &self,
        partitions: Vec<FetchPartition>,
        wait: Duration,
    ) -> Result<Vec<PartitionData>, Outcome> {
        let request = FetchRequest::default()
            .with_max_wait_ms(wait.as_millis().try_into().unwrap_or(0))
            .with_min_bytes(1)
            .with_isolation_level(READ_COMMITTED)
            .with_topics(vec![self.topic.clone().with_partitions(partitions)]);
        // Version 13 names the topic by its id, so it never reads one that was created again.
        let newest = if self.topic.topic_id.is_nil() { 12 } else { 13 };
        let answer = self.call(&request, (0, newest)).await?.ok_or_else(super::malformed)?;
        judge(answer.error_code)?;
        Ok(answer.responses.into_iter().flat_map(|topic| topic.partitions).collect())
    }
}
