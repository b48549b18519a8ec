//! Log of the messages that an instance received in place of a lost one. It is stored in a topic of that instance, and
//! read by every node that copies from the lost one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use causeway_core::delayed::delivered_topic;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{InstanceIdentity, Timestamp};
use causeway_core::name::Name;
use causeway_core::network::InstanceRoute;
use causeway_replication::clock;
use causeway_replication::ports::Queue as _;
use causeway_replication::request_error::RequestError;
use causeway_replication::rocketmq::TargetQueue;
use causeway_replication::transform::given::Given;
use causeway_replication::write::dead_letters::{DeadLetterResult, posted};
use causeway_rocketmq::{Client, Content, Error, OutgoingBatch, Queue, TopicSettings};
use tokio::time::{Instant, timeout};

use crate::connections::{ClientPool, Purpose};

/// Number of records per read.
const PULL: u32 = 32;

/// Time for which the absence of the topic is cached. Usually no instance was ever lost.
const ABSENCE_CACHE_TIME: Duration = Duration::from_secs(2);

/// Time for which a stream waits for the log of an instance that is neither its source nor its target.
const THIRD_TIMEOUT: Duration = Duration::from_secs(3);

/// Messages that one instance received in place of another one, as far as they were read.
#[derive(Debug, Default)]
struct DeliveredLog {
    absent_at: Option<Instant>,
    /// Start and result of the last read. It holds for all callers that were waiting by then.
    last_read: Option<(Instant, Result<(), RequestError>)>,
    next: BTreeMap<Arc<str>, i64>,
    given: Arc<Given>,
}

/// Locked during a read, so that concurrent callers wait for its result.
type Shared = Arc<tokio::sync::Mutex<DeliveredLog>>;

/// Delivered messages of all instances. Each log is read once per node; after that, only new records are.
#[derive(Debug, Default)]
pub struct GivenMessages(Mutex<BTreeMap<Name, Logs>>);

/// The logs at one instance, by the lost one.
#[derive(Debug, Default)]
struct Logs {
    /// They were read after this loss.
    emptied_at: Option<Timestamp>,
    by_lost: BTreeMap<InstanceIdentity, Shared>,
}

impl GivenMessages {
    /// Has the logs of an instance read again after a loss. If they are gone, so are the messages that they name.
    pub(crate) fn note_loss(&self, at: &Name, emptied_at: Option<Timestamp>) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let logs = all.entry(at.clone()).or_default();
        if logs.emptied_at < emptied_at {
            *logs = Logs { emptied_at, ..Logs::default() };
        }
    }

    /// Messages that an instance has received in place of the lost one.
    ///
    /// # Errors
    /// [`RequestError`] if the instance does not answer.
    pub(crate) async fn of(
        &self,
        instances: &Arc<ClientPool>,
        way: InstanceRoute<'_>,
        lost: InstanceIdentity,
    ) -> Result<Arc<Given>, RequestError> {
        let known = self.log(way.instance, lost);
        if let Ok(known) = known.try_lock()
            && known.absent_at.is_some_and(|at| at.elapsed() < ABSENCE_CACHE_TIME)
        {
            return Ok(Arc::clone(&known.given));
        }
        self.read(instances, way, lost).await
    }

    /// Like [`Self::of`], after a failover. Each broker logs its own messages, and the route of the log omits one that
    /// is away. So the broker has to be there before and after the read.
    ///
    /// # Errors
    /// [`RequestError`] if the instance does not answer, or the broker has no master.
    pub(crate) async fn of_broker(
        &self,
        instances: &Arc<ClientPool>,
        (way, broker): (InstanceRoute<'_>, &str),
        lost: InstanceIdentity,
    ) -> Result<Arc<Given>, RequestError> {
        expect_master(instances, way, broker).await?;
        let given = self.read(instances, way, lost).await?;
        expect_master(instances, way, broker).await.map(|()| given)
    }

    /// Like [`Self::of`], for an instance that must not hold a stream up. If it is away, what was read earlier counts.
    pub(crate) async fn of_third(
        &self,
        instances: &Arc<ClientPool>,
        at: &Name,
        lost: InstanceIdentity,
    ) -> Option<Arc<Given>> {
        let read = timeout(THIRD_TIMEOUT, self.read(instances, at.into(), lost)).await.ok().and_then(Result::ok);
        read.or_else(|| Some(Arc::clone(&self.log(at, lost).try_lock().ok()?.given)))
    }

    async fn read(
        &self,
        instances: &Arc<ClientPool>,
        way: InstanceRoute<'_>,
        lost: InstanceIdentity,
    ) -> Result<Arc<Given>, RequestError> {
        let (known, called) = (self.log(way.instance, lost), Instant::now());
        let mut known = known.lock().await;
        let read = match known.last_read.take().filter(|(began, _)| *began > called) {
            Some(shared) => shared,
            None => (Instant::now(), Box::pin(known.read_on(instances, way, lost)).await),
        };
        known.last_read.insert(read).1.clone().map(|()| Arc::clone(&known.given))
    }

    fn log(&self, at: &Name, lost: InstanceIdentity) -> Shared {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(all.entry(at.clone()).or_default().by_lost.entry(lost).or_default())
    }
}

impl DeliveredLog {
    async fn read_on(
        &mut self,
        instances: &Arc<ClientPool>,
        way: InstanceRoute<'_>,
        lost: InstanceIdentity,
    ) -> Result<(), RequestError> {
        let client = instances.connect(way, Purpose::Lookup).await?;
        if client.is_hosted() {
            // It gets no delayed messages, and refuses requests about topics that are not its customer's.
            return Ok(());
        }
        let route = match client.refresh_route(&delivered_topic(lost)).await {
            Ok(route) => route,
            Err(Error::TopicMissing { .. }) => {
                self.absent_at = Some(Instant::now());
                return Ok(());
            }
            Err(error) => return Err(RequestError::at(way.instance, &error)),
        };
        for queue in route.readable_queues() {
            let broker = Arc::clone(&queue.broker);
            let next = self.next.get(&broker).copied().unwrap_or_default();
            let (next, keys) = read(&TargetQueue { client: client.clone(), queue }, next).await?;
            if !keys.is_empty() {
                let given = Arc::make_mut(&mut self.given);
                keys.iter().for_each(|key| given.add(key));
            }
            self.next.insert(broker, next);
        }
        Ok(())
    }
}

/// Reads all lines from an offset on. Also returns the next offset.
async fn read(queue: &TargetQueue, mut next: i64) -> Result<(i64, Vec<String>), RequestError> {
    let bounds = queue.bounds().await?;
    next = next.max(bounds.minimum);
    let mut keys = Vec::new();
    while next < bounds.maximum {
        let read = queue.read(next, PULL, Duration::ZERO).await?;
        let Some(last) = read.records.last() else { break };
        let texts = read.records.iter().filter_map(|record| std::str::from_utf8(&record.body).ok());
        keys.extend(texts.flat_map(str::lines).map(str::to_owned));
        next = last.queue_offset.saturating_add(1);
    }
    Ok((next, keys))
}

/// Passes if the name servers refuse to list their brokers.
async fn expect_master(instances: &Arc<ClientPool>, way: InstanceRoute<'_>, broker: &str) -> Result<(), RequestError> {
    match instances.connect(way, Purpose::Lookup).await?.brokers().await {
        Ok(brokers) if brokers.iter().any(|info| *info.name == *broker && info.master.is_some()) => Ok(()),
        Ok(_) => {
            Err(RequestError::new(ErrorCode::Unreachable, format!("broker {broker} of {} has no master", way.instance)))
        }
        Err(Error::Refused { .. }) => Ok(()),
        Err(error) => Err(RequestError::at(way.instance, &error)),
    }
}

/// Creates the topic of a log if it is missing.
pub async fn prepare(client: &Client, topic: &str) -> Result<(), Error> {
    match client.refresh_route(topic).await {
        Err(Error::TopicMissing { .. }) => client.create_topic(topic, &TopicSettings::with_queues(1)).await,
        found => found.map(drop),
    }
}

/// Appends lines to the log of a broker.
pub async fn write_down(client: &Client, broker: &str, topic: &str, lines: &[String]) -> Result<(), RequestError> {
    // The broker is newer than the topic, or has lost it.
    if !client.route(topic).await.is_ok_and(|route| route.broker(broker).is_some()) {
        client.create_topic_on(broker, topic, &TopicSettings::with_queues(1)).await?;
        client.refresh_route(topic).await?;
    }
    let queue = Queue { topic: topic.into(), broker: broker.into(), id: 0 };
    let content = Content::Single { body: Bytes::from(lines.join("\n")), properties: Bytes::new(), flag: 0 };
    let sent = client.send(&queue, OutgoingBatch::new(content, clock::now().0)).await;
    match posted(sent, causeway_core::stream::Durability::Stored) {
        DeadLetterResult::Safe | DeadLetterResult::Weak(_) => Ok(()),
        DeadLetterResult::Refused(why) => Err(RequestError::new(ErrorCode::InstanceRefused, why)),
        DeadLetterResult::Again(failure) => Err(failure),
    }
}
