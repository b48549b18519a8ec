//! Writes to RocketMQ topics: those of buses, targets, dead letters and traces.
//!
//! Each queue has one send in flight. Whatever arrives meanwhile goes into the next one, so many small requests cost a
//! broker little more than one large one.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use causeway_core::bus::Offsets;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use causeway_core::stream::Durability;
use causeway_core::topic::Endpoint;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use causeway_replication::write::dead_letters::{DeadLetterResult, posted};
use causeway_rocketmq::wire::batch::{self, Batch};
use causeway_rocketmq::wire::compression::compress;
use causeway_rocketmq::wire::sys_flag::COMPRESSED;
use causeway_rocketmq::{Client, Content, Error, OutgoingBatch, Queue, Route, TopicSettings};
use causeway_runtime::connections::{ClientPool, Purpose};
use futures::future::{join_all, try_join_all};
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Size of a send, in bytes, unless one message is larger. Brokers take 4 MiB by default.
const BATCH_BYTES: usize = 1 << 20;
/// A larger message is compressed, in bytes. It is sent alone.
const LARGE_BYTES: usize = (4 << 20) - (64 << 10);
/// A larger send would exceed a frame.
const FRAME_BYTES: usize = 15 << 20;
/// Maximum size of everything that waits for one queue, in bytes.
const WAITING_BYTES: usize = 32 << 20;
/// Pauses between queries for the route of a new topic, in milliseconds.
const ROUTE_PAUSES: [u64; 6] = [20, 100, 300, 1_000, 1_000, 2_000];

/// Time in which a proxy has read a route again.
const PROXY_PAUSE: Duration = Duration::from_millis(500);

pub(crate) struct Message {
    pub(crate) body: Bytes,
    pub(crate) properties: Bytes,
    /// Messages with the same hash go to the same queue.
    pub(crate) hash: u64,
}

/// Reason why a message is not known to be stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NotWritten {
    /// The broker never takes this message.
    Refused(String),
    /// It may be sent again, and may then be stored twice.
    Failed(RequestError),
}

pub type Written = Result<(), NotWritten>;

/// A send that the master has stored.
pub(crate) struct Ack {
    pub(crate) client: Client,
    pub(crate) queue: Queue,
    pub(crate) connection: u64,
    pub(crate) sent_at: Instant,
    pub(crate) answered_at: Instant,
    /// Set if its slave or its disk has not confirmed it.
    pub(crate) unconfirmed: Option<RequestError>,
}

type Sent = Result<Arc<Ack>, NotWritten>;

#[derive(Clone, Copy)]
pub(crate) struct WriteOptions {
    /// Queues on each master of a topic that has to be created.
    pub(crate) queues: u32,
    /// Also uses closed queues, so that each key keeps its queue while a link closes or opens broker after broker.
    pub(crate) to_closed: bool,
}

/// Messages of one caller for one queue, encoded as a batch.
struct Part {
    client: Client,
    bytes: Bytes,
    sys_flag: i32,
    written: oneshot::Sender<Sent>,
}

/// Parts that wait for a queue. A queue is listed for as long as a task sends to it.
type Waiting = HashMap<(Name, Queue), (usize, VecDeque<Part>)>;

pub struct Topics {
    instances: Arc<ClientPool>,
    waiting: Arc<Mutex<Waiting>>,
}

/// Name of a queue in positions.
pub(crate) fn name_of(queue: &Queue) -> String {
    format!("{}/{}", queue.broker, queue.id)
}

/// FNV-1a, which is the same on every node and in every release.
pub(crate) fn hash(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

/// Selects a queue by rendezvous hashing: when a broker comes or goes, only the keys of its queues move.
fn select(seeds: &[u64], key: u64) -> usize {
    let weight = |seed: u64| {
        // The finaliser of SplitMix64.
        let mixed = ((seed ^ key) ^ ((seed ^ key) >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    };
    seeds.iter().enumerate().max_by_key(|(_, seed)| weight(**seed)).map_or(0, |(index, _)| index)
}

impl Topics {
    pub(crate) fn new(instances: Arc<ClientPool>) -> Self {
        Self { instances, waiting: Arc::default() }
    }

    /// A client that reads from masters only.
    pub(crate) async fn client(&self, instance: &Name) -> Result<Client, RequestError> {
        Ok(self.instances.connect(instance, Purpose::Target).await?)
    }

    /// Describes a failed request, and has the next client load certificates again if that may help.
    pub(crate) fn failed(&self, instance: &Name, error: &Error) -> RequestError {
        let error = RequestError::at(instance, error);
        self.instances.forget_refused(instance, error.code);
        error
    }

    /// The readable queues of a topic.
    pub(crate) async fn queues(&self, topic: &Endpoint) -> Result<(Client, Vec<Queue>), RequestError> {
        let client = self.client(&topic.instance).await?;
        let route = client.route(&topic.topic).await.map_err(|error| self.failed(&topic.instance, &error))?;
        Ok((client, route.readable_queues()))
    }

    /// For each queue of a topic, the first offset that was stored at or after a time; without a time, its end.
    ///
    /// # Errors
    /// A request failed.
    pub async fn offsets(&self, topic: &Endpoint, at: Option<Timestamp>) -> Result<Offsets, RequestError> {
        let (client, queues) = self.queues(topic).await?;
        let client = &client;
        let offsets = try_join_all(queues.iter().map(|queue| async move {
            let offset = match at {
                Some(at) => client.offset_at(queue, at.0).await,
                None => client.maximum_offset(queue).await,
            };
            offset.map(|offset| (name_of(queue), offset))
        }));
        Ok(offsets.await.map_err(|error| self.failed(&topic.instance, &error))?.into_iter().collect())
    }

    /// Creates a topic on every master, unless one of them has it.
    ///
    /// # Errors
    /// A request failed.
    pub async fn ensure(&self, topic: &Endpoint, queues: u32) -> Result<(), RequestError> {
        let client = self.client(&topic.instance).await?;
        route(&client, &topic.topic, queues).await.map(drop).map_err(|error| self.failed(&topic.instance, &error))
    }

    /// Stores messages, and returns a result for each. After a failure, no later message of that queue is sent.
    pub(crate) async fn write(&self, topic: &Endpoint, options: WriteOptions, messages: &[Message]) -> Vec<Sent> {
        let WriteOptions { queues, to_closed } = options;
        let writable = async {
            let purpose = if to_closed { Purpose::LinkTarget } else { Purpose::Target };
            let client = self.instances.connect(&topic.instance, purpose).await?;
            let failed = |error| self.failed(&topic.instance, &error);
            let mut route = route(&client, &topic.topic, queues).await.map_err(failed)?;
            if !to_closed && route.brokers.iter().all(|entry| !entry.permission.is_writable()) {
                // It may have been opened since the route was cached.
                route = client.refresh_route(&topic.topic).await.map_err(failed)?;
            }
            let mut queues = if to_closed { route.write_queues() } else { route.writable_queues() };
            queues.retain(|queue| route.broker(&queue.broker).is_some_and(|of| of.broker.master.is_some()));
            if queues.is_empty() {
                let why = format!("topic {} of instance {} has no writable queue", topic.topic, topic.instance);
                return Err(RequestError::new(ErrorCode::InstanceDenied, why));
            }
            Ok((client, queues))
        };
        let (client, queues) = match writable.await {
            Ok(found) => found,
            Err(error) => return vec![Err(NotWritten::Failed(error)); messages.len()],
        };
        let seeds: Vec<u64> =
            queues.iter().map(|queue| hash(queue.broker.as_bytes()).wrapping_add(queue.id.into())).collect();
        let mut by_queue: BTreeMap<usize, Vec<(usize, &Message)>> = BTreeMap::new();
        for (number, message) in messages.iter().enumerate() {
            by_queue.entry(select(&seeds, message.hash)).or_default().push((number, message));
        }
        let mut sends = Vec::with_capacity(by_queue.len());
        for (queue, messages) in by_queue.iter().filter_map(|(index, messages)| Some((queues.get(*index)?, messages))) {
            sends.push(self.write_in_order(&client, &topic.instance, queue, messages));
        }
        let mut results: Vec<(usize, Sent)> = join_all(sends).await.into_iter().flatten().collect();
        if results
            .iter()
            .any(|(_, sent)| matches!(sent, Err(NotWritten::Failed(error)) if error.code == ErrorCode::TopicMissing))
        {
            // Name servers keep the route if brokers restart quickly with empty disks. The caller sends again.
            let _tried_with_next_send = create_missing(&client, &topic.topic, options.queues).await;
        }
        results.sort_unstable_by_key(|(number, _)| *number);
        results.into_iter().map(|(_, written)| written).collect()
    }

    async fn write_in_order(
        &self,
        client: &Client,
        instance: &Name,
        queue: &Queue,
        mut rest: &[(usize, &Message)],
    ) -> Vec<(usize, Sent)> {
        let (mut results, mut limit) = (Vec::with_capacity(rest.len()), BATCH_BYTES);
        while !rest.is_empty() {
            let large = rest.first().map(|(_, message)| *message).filter(|message| message.body.len() > LARGE_BYTES);
            let ((count, encoded), sys_flag) = match compressed(large).await {
                Some(message) => (encode([&message].into_iter(), limit), COMPRESSED),
                None => (encode(rest.iter().map(|(_, message)| *message), limit), 0),
            };
            let written = match encoded {
                Ok(bytes) if bytes.len() > FRAME_BYTES => {
                    Err(NotWritten::Refused(format!("it has {} bytes", bytes.len())))
                }
                Ok(bytes) => self.send(client, (instance.clone(), queue.clone()), bytes, sys_flag).await,
                Err(error) => Err(NotWritten::Refused(error.to_string())),
            };
            let done = match &written {
                // Sent one by one, only the message at fault is refused.
                Err(NotWritten::Refused(_)) if count > 1 => {
                    limit = 0;
                    continue;
                }
                Err(NotWritten::Failed(_)) => rest.len(),
                _ => count,
            };
            let (done, later) = rest.split_at(done);
            results.extend(done.iter().map(|(number, _)| (*number, written.clone())));
            rest = later;
        }
        if let Some((_, Err(NotWritten::Failed(error)))) = results.last() {
            self.instances.forget_refused(instance, error.code);
        }
        results
    }

    async fn send(&self, client: &Client, key: (Name, Queue), bytes: Bytes, sys_flag: i32) -> Sent {
        let failed = |code, why: &str| Err(NotWritten::Failed(RequestError::new(code, why)));
        let (written, result) = oneshot::channel();
        let is_first = {
            let mut waiting = lock(&self.waiting);
            let is_first = !waiting.contains_key(&key);
            let (size, parts) = waiting.entry(key.clone()).or_default();
            if *size > WAITING_BYTES {
                return failed(ErrorCode::Busy, "more events arrive than the broker stores: try again in a moment");
            }
            *size += bytes.len();
            parts.push_back(Part { client: client.clone(), bytes, sys_flag, written });
            is_first
        };
        if is_first {
            // A task of its own, because the caller may be dropped while others wait.
            tokio::spawn(Sender { waiting: Arc::clone(&self.waiting), key, is_done: false }.run());
        }
        result.await.unwrap_or_else(|_| failed(ErrorCode::Unavailable, "the send was cut off"))
    }
}

fn lock(waiting: &Mutex<Waiting>) -> MutexGuard<'_, Waiting> {
    waiting.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn compressed(message: Option<&Message>) -> Option<Message> {
    let Message { body, properties, hash } = message?;
    let body = body.clone();
    let body = tokio::task::spawn_blocking(move || compress(&body)).await.ok()?.ok()?.into();
    Some(Message { body, properties: properties.clone(), hash: *hash })
}

/// Encodes the first messages up to a size: at least one. Returns their number.
fn encode<'m>(
    messages: impl Iterator<Item = &'m Message> + Clone,
    limit: usize,
) -> (usize, Result<Bytes, batch::Error>) {
    let (mut count, mut size) = (0, 0);
    for length in messages.clone().map(|message| batch::encoded_len(message.body.len(), message.properties.len())) {
        if count > 0 && size + length > limit {
            break;
        }
        (count, size) = (count + 1, size + length);
    }
    let mut batch = Batch::new(size);
    batch.begin(BytesMut::with_capacity(size));
    let pushed =
        messages.take(count).try_for_each(|message| batch.push(0, &message.body, &message.properties).map(drop));
    (count, pushed.map(|()| batch.take()))
}

/// Sends what waits for one queue. However it ends, no caller is left waiting.
struct Sender {
    waiting: Arc<Mutex<Waiting>>,
    key: (Name, Queue),
    is_done: bool,
}

impl Sender {
    async fn run(mut self) {
        while let Some(parts) = self.next() {
            let bytes = match parts.as_slice() {
                [only] => only.bytes.clone(),
                several => several.iter().map(|part| &*part.bytes).collect::<Vec<_>>().concat().into(),
            };
            let Some(last) = parts.last() else { break };
            let (written, is_joined) = (self.send(last, bytes).await, parts.len() > 1);
            for part in parts {
                let is_unclear = is_joined && matches!(written, Err(NotWritten::Refused(_)));
                let written = if is_unclear { self.send(&part, part.bytes.clone()).await } else { written.clone() };
                let _gone = part.written.send(written);
            }
        }
    }

    /// Takes the parts of the next send. Without any, the queue is free for another task.
    fn next(&mut self) -> Option<Vec<Part>> {
        let mut waiting = lock(&self.waiting);
        let (size, parts) = waiting.get_mut(&self.key)?;
        let (mut taken, mut bytes) = (Vec::<Part>::new(), 0);
        while let Some(part) = parts.pop_front_if(|part| {
            taken.first().is_none_or(|first| first.sys_flag == part.sys_flag && bytes + part.bytes.len() <= BATCH_BYTES)
        }) {
            *size -= part.bytes.len();
            // A caller that is gone may have lost its lease.
            if !part.written.is_closed() {
                bytes += part.bytes.len();
                taken.push(part);
            }
        }
        self.is_done = taken.is_empty();
        if self.is_done {
            waiting.remove(&self.key);
        }
        (!self.is_done).then_some(taken)
    }

    async fn send(&self, Part { client, sys_flag, .. }: &Part, bytes: Bytes) -> Sent {
        let batch = OutgoingBatch { sys_flag: *sys_flag, ..OutgoingBatch::new(Content::Batch(bytes), clock::now().0) };
        client.wait_for_quota(&batch).await;
        let (queue, sent_at) = (self.key.1.clone(), Instant::now());
        let connection = client.connect_for_send(&queue).await.map_err(|error| NotWritten::Failed(error.into()))?;
        let unconfirmed = match posted(client.send(&queue, batch).await, Durability::Confirmed) {
            DeadLetterResult::Safe => None,
            DeadLetterResult::Weak(error) => Some(error),
            DeadLetterResult::Refused(why) => return Err(NotWritten::Refused(why)),
            DeadLetterResult::Again(error) => return Err(NotWritten::Failed(error)),
        };
        Ok(Arc::new(Ack {
            client: client.clone(),
            queue,
            connection,
            sent_at,
            answered_at: Instant::now(),
            unconfirmed,
        }))
    }
}

impl Drop for Sender {
    fn drop(&mut self) {
        if !self.is_done {
            lock(&self.waiting).remove(&self.key);
        }
    }
}

async fn create_missing(client: &Client, topic: &str, queues: u32) -> Result<(), Error> {
    if client.topic_settings(topic).await?.is_none() {
        client.create_topic(topic, &TopicSettings::with_queues(queues)).await?;
        tracing::info!(topic, "created a topic");
    }
    Ok(())
}

async fn route(client: &Client, topic: &str, queues: u32) -> Result<Arc<Route>, Error> {
    let mut route = client.route(topic).await;
    if matches!(route, Err(Error::TopicMissing { .. })) {
        match create_missing(client, topic, queues).await {
            // Its customer may have created it. A proxy repeats its last answer once, while it asks again.
            Err(refusal @ Error::NotCreated(_)) => {
                tokio::time::sleep(PROXY_PAUSE).await;
                return client.refresh_route(topic).await.map_err(|_| refusal);
            }
            created => created?,
        }
    }
    for pause in ROUTE_PAUSES {
        if !matches!(route, Err(Error::TopicMissing { .. })) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(pause)).await;
        route = client.refresh_route(topic).await;
    }
    route
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_spread_evenly_and_only_those_of_a_lost_queue_move() {
        let seeds: Vec<u64> = (0..8).map(|id| hash(b"broker-a").wrapping_add(id)).collect();
        let mut counts = [0; 8];
        for key in (0..8_000).map(|number: u32| hash(number.to_string().as_bytes())) {
            let (before, after) = (select(&seeds, key), select(&seeds[..7], key));
            assert!(before == after || before == 7);
            counts[before] += 1;
        }
        assert!(counts.iter().all(|count| (850..1_150).contains(count)), "{counts:?}");
    }
}
