//! Topics, queues, routes and group offsets of a stub, and its responses.

mod retention;
mod tables;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::SocketAddr;
use std::ops::Range;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use serde_json::{Map, Value, json};

use super::serve::answer_to;
use crate::client::retention::keeps_old_minimum;
use crate::wire::batch;
use crate::wire::code::{request, response};
use crate::wire::frame::{Fields, Frame};
use crate::wire::record::{Record, body_crc, decode_all, encode_record};

/// Maximum number of messages and bytes per pull, as in brokers for messages in memory.
const PULL_MESSAGES: usize = 32;
const PULL_BYTES: usize = 256 * 1024;

/// Number of entries of a queue that a pull looks at.
const PULL_ENTRIES: i64 = 800;

/// Maximum size of a body or batch.
const MAX_MESSAGE_BYTES: usize = 4 * 1024 * 1024;

/// All data of a stub.
pub struct Store {
    address: SocketAddr,
    /// Broker name in routes and cluster lists.
    pub broker: String,
    /// Cluster name in routes, cluster lists and the configuration.
    pub cluster: String,
    /// Route responses by topic. A topic without an entry gets a route to this stub.
    pub routes: HashMap<String, Value>,
    /// Broker addresses by id in the cluster list; `None` for this stub's own address.
    pub listed: Option<Value>,
    /// Further brokers in the cluster list: name, cluster and address of the master.
    pub others: Vec<(String, String, String)>,
    /// Broker id that pull responses suggest for the next pull.
    pub suggested: u64,
    /// Numbers of read and write queues, for topics where they differ from the number of queues.
    pub queue_counts: HashMap<String, (usize, usize)>,
    /// Topics of this stub that the name server does not know.
    pub unlisted: BTreeSet<String>,
    /// Raw bodies of route responses by topic, for invalid JSON.
    pub raw_routes: HashMap<String, Bytes>,
    /// Clock of the broker in ms since 1970, which it also reports; `None` for the clock of this machine.
    pub clock: Option<i64>,
    /// Further lines of the broker's configuration.
    pub configuration: String,
    /// Searches by time like brokers before 5.1.1.
    pub searches_loosely: bool,
    keeps_old_minimum: bool,
    /// Time after the newest record that has expired.
    retained_since: Option<i64>,
    topics: BTreeMap<String, Topic>,
    /// Settings of consumer groups. Removing one leaves its offsets, as at old brokers.
    pub groups: Map<String, Value>,
    /// By `topic@group` and queue.
    group_offsets: BTreeMap<String, BTreeMap<usize, i64>>,
    physical: i64,
}

struct Topic {
    queues: Vec<Log>,
    attributes: BTreeMap<String, String>,
    permission: u32,
}

#[derive(Default)]
struct Log {
    first: i64,
    /// Reported in place of `first`.
    old_minimum: Option<i64>,
    damaged: Range<i64>,
    /// Returned in place of the first record of the commit log, once that has expired.
    stray: Option<Bytes>,
    records: Vec<Bytes>,
    /// Stored after `records`, and not readable yet.
    undispatched: Vec<Bytes>,
}

impl Log {
    fn end(&self) -> i64 {
        self.first.saturating_add(i64::try_from(self.records.len()).unwrap_or(i64::MAX))
    }

    /// Offset of the first record stored at or after a time, or the end.
    fn first_at(&self, timestamp: i64) -> i64 {
        let is_later = |record: &Bytes| {
            decode_all(record).is_ok_and(|found| found.iter().any(|record| record.store_timestamp >= timestamp))
        };
        let earlier = self.records.iter().take_while(|record| !is_later(record)).count();
        self.first.saturating_add(i64::try_from(earlier).unwrap_or(i64::MAX))
    }

    /// Offset of some record with this store time, or of the last one before it.
    fn nearest_to(&self, timestamp: i64) -> i64 {
        if self.records.is_empty() {
            return 0;
        }
        let first = self.first_at(timestamp);
        let behind = self.first_at(timestamp.saturating_add(1));
        let inside = behind.saturating_sub(first) / 2;
        if first == behind { first.saturating_sub(1).max(self.first) } else { first.saturating_add(inside) }
    }
}

impl Store {
    pub(super) fn new(address: SocketAddr, version: i32) -> Self {
        Self {
            address,
            broker: "stub".to_owned(),
            cluster: "stub".to_owned(),
            routes: HashMap::new(),
            listed: None,
            others: Vec::new(),
            suggested: 0,
            queue_counts: HashMap::new(),
            unlisted: BTreeSet::new(),
            raw_routes: HashMap::new(),
            clock: None,
            configuration: String::new(),
            searches_loosely: keeps_old_minimum(version),
            keeps_old_minimum: keeps_old_minimum(version),
            retained_since: None,
            topics: BTreeMap::new(),
            groups: Map::new(),
            group_offsets: BTreeMap::new(),
            physical: 0,
        }
    }

    /// Creates a topic with this many empty queues.
    pub fn create_topic(&mut self, topic: &str, queues: usize) {
        let queues = (0..queues).map(|_| Log::default()).collect();
        self.topics.insert(topic.to_owned(), Topic { queues, attributes: BTreeMap::new(), permission: 6 });
    }

    /// Deletes a topic. Committed group offsets stay.
    pub fn delete_topic(&mut self, topic: &str) {
        self.topics.remove(topic);
    }

    /// Stores a message and returns its queue offset; `None` if the queue does not exist.
    pub fn append(&mut self, topic: &str, queue: usize, body: &[u8], properties: &[u8]) -> Option<i64> {
        let millis = self.now();
        let message = Incoming { flag: 0, body, properties, sys_flag: 0, born_timestamp: millis, reconsume_times: 0 };
        self.store(topic, queue, self.address, &message)
    }

    /// All stored records of a queue, encoded.
    pub fn stored(&self, topic: &str, queue: usize) -> Vec<Bytes> {
        self.log(topic, queue).map(|log| log.records.clone()).unwrap_or_default()
    }

    /// Removes the last records of a queue, like a promoted slave that never received them.
    pub fn truncate(&mut self, topic: &str, queue: usize, count: usize) {
        if let Some(log) = self.log_mut(topic, queue) {
            log.records.truncate(log.records.len().saturating_sub(count));
        }
    }

    /// Hides the last records of a queue and all later ones, like a broker that rebuilds its queues after a crash.
    pub fn undo_dispatch(&mut self, topic: &str, queue: usize, count: usize) {
        if let Some(log) = self.log_mut(topic, queue) {
            log.undispatched.splice(..0, log.records.drain(log.records.len().saturating_sub(count)..));
        }
    }

    /// Makes all records readable.
    pub fn dispatch(&mut self) {
        let logs = self.topics.values_mut().flat_map(|topic| &mut topic.queues);
        logs.for_each(|log| log.records.append(&mut log.undispatched));
    }

    /// Route response that this stub would give for its own topic.
    pub fn own_route(&self, topic: &str) -> Option<Value> {
        let known = self.topics.get(topic)?;
        let (read, write) = self.counts_of(topic, known);
        Some(json!({
            "brokerDatas": [{"brokerName": self.broker, "cluster": self.cluster,
                "brokerAddrs": {"0": self.address.to_string()}}],
            "queueDatas": [{"brokerName": self.broker, "readQueueNums": read, "writeQueueNums": write,
                "perm": known.permission, "topicSysFlag": 0}],
            "filterServerTable": {}}))
    }

    fn counts_of(&self, topic: &str, known: &Topic) -> (usize, usize) {
        self.queue_counts.get(topic).copied().unwrap_or((known.queues.len(), known.queues.len()))
    }

    /// Executes a request. Also returns whether a message was stored.
    pub(super) fn execute(&mut self, asked: &Frame, peer: SocketAddr, is_proxy: bool) -> (Frame, bool) {
        let mut stored = false;
        let answer = match asked.code {
            request::GET_ROUTEINFO_BY_TOPIC => self.route(asked),
            request::PULL_MESSAGE => self.pull(asked),
            request::SEND_MESSAGE_V2 | request::SEND_BATCH_MESSAGE => {
                let answer = self.send(asked, peer);
                stored = answer.code == response::SUCCESS;
                answer
            }
            request::GET_MIN_OFFSET | request::GET_MAX_OFFSET | request::SEARCH_OFFSET_BY_TIMESTAMP => {
                self.offset(asked)
            }
            request::QUERY_CONSUMER_OFFSET | request::UPDATE_CONSUMER_OFFSET => self.group(asked),
            _ if is_proxy => unsupported(asked),
            request::GET_BROKER_CLUSTER_INFO => self.cluster(asked),
            request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER => {
                with_json(asked, &json!({"topicList": self.topics.keys().collect::<Vec<_>>()}))
            }
            request::GET_TOPICS_BY_CLUSTER => {
                let is_own = asked.fields.get("cluster") == Some(self.cluster.as_str());
                with_json(asked, &json!({"topicList": self.topics.keys().filter(|_| is_own).collect::<Vec<_>>()}))
            }
            request::UPDATE_AND_CREATE_TOPIC => self.create(asked),
            request::DELETE_TOPIC_IN_BROKER => {
                self.delete_topic(asked.fields.get("topic").unwrap_or_default());
                answer_to(asked, response::SUCCESS, None)
            }
            request::DELETE_TOPIC_IN_NAMESRV => self.forget(asked),
            request::GET_EARLIEST_MSG_STORETIME => self.oldest_time(asked),
            request::GET_TOPIC_CONFIG => self.settings(asked),
            request::GET_BROKER_RUNTIME_INFO => {
                let logs = self.topics.values().flat_map(|topic| &topic.queues);
                let behind: usize = logs.flat_map(|log| &log.undispatched).map(Bytes::len).sum();
                let mut table = json!({"dispatchBehindBytes": behind.to_string(), "brokerVersionDesc": "V5_3_3",
                    "commitLogMinOffset": self.retained_since.map_or("0", |_| "1"),
                    "earliestMessageTimeStamp": self.retained_since.unwrap_or(-1).to_string()});
                if let (Some(clock), Some(table)) = (self.clock, table.as_object_mut()) {
                    table.insert("bootTimestamp".to_owned(), json!(clock.to_string()));
                    table.insert("runtime".to_owned(), json!("[ 0 days, 0 hours, 0 minutes, 0 seconds ]"));
                }
                with_json(asked, &json!({ "table": table }))
            }
            request::GET_BROKER_CONFIG => {
                let Self { broker, cluster, configuration, .. } = self;
                let text = format!(
                    "maxMessageSize={MAX_MESSAGE_BYTES}\nmaxTransferCountOnMessageInMemory={PULL_MESSAGES}\n\
                     brokerName={broker}\nbrokerClusterName={cluster}\n{configuration}"
                );
                Frame { body: text.into(), ..answer_to(asked, response::SUCCESS, None) }
            }
            _ => self.tables(asked),
        };
        (answer, stored)
    }

    fn route(&self, asked: &Frame) -> Frame {
        let topic = asked.fields.get("topic").unwrap_or_default();
        if let Some(body) = self.raw_routes.get(topic) {
            return Frame { body: body.clone(), ..answer_to(asked, response::SUCCESS, None) };
        }
        let own = || self.own_route(topic).filter(|_| !self.unlisted.contains(topic));
        match self.routes.get(topic).cloned().or_else(own) {
            Some(route) => with_json(asked, &route),
            None => {
                let remark = format!("No topic route info in name server for the topic: {topic}");
                answer_to(asked, response::TOPIC_NOT_EXIST, Some(remark))
            }
        }
    }

    fn cluster(&self, asked: &Frame) -> Frame {
        let addresses = self.listed.clone().unwrap_or_else(|| json!({"0": self.address.to_string()}));
        let (name, cluster) = (&self.broker, &self.cluster);
        let mut brokers =
            BTreeMap::from([(name, json!({"brokerName": name, "cluster": cluster, "brokerAddrs": addresses}))]);
        let mut clusters = BTreeMap::from([(cluster, vec![name])]);
        for (name, cluster, address) in &self.others {
            brokers.insert(name, json!({"brokerName": name, "cluster": cluster, "brokerAddrs": {"0": address}}));
            clusters.entry(cluster).or_default().push(name);
        }
        with_json(asked, &json!({"brokerAddrTable": brokers, "clusterAddrTable": clusters}))
    }

    fn pull(&self, asked: &Frame) -> Frame {
        let (topic, queue) = named_queue(asked, "topic", "queueId");
        let Some(log) = self.log(topic, queue) else { return missing(asked, topic) };
        if self.queue_counts.get(topic).is_some_and(|(read, _)| queue >= *read) {
            return answer_to(asked, response::SYSTEM_ERROR, Some(format!("queueId[{queue}] is illegal")));
        }
        let offset: i64 = asked.fields.parse("queueOffset").unwrap_or(0);
        let wanted = asked.fields.parse("maxMsgNums").unwrap_or(PULL_MESSAGES).min(PULL_MESSAGES);
        let mut body = BytesMut::new();
        let mut next = offset;
        let (code, status) = if log.end() == 0 && offset == 0 {
            (response::PULL_NOT_FOUND, "NO_MESSAGE_IN_QUEUE")
        } else if offset < log.reported_minimum() {
            next = log.reported_minimum();
            (response::PULL_OFFSET_MOVED, "OFFSET_TOO_SMALL")
        } else if offset > log.end() {
            next = log.end();
            (response::PULL_OFFSET_MOVED, "OFFSET_OVERFLOW_BADLY")
        } else if offset == log.end() {
            (response::PULL_NOT_FOUND, "OFFSET_OVERFLOW_ONE")
        } else {
            next = log.end().min(offset.saturating_add(PULL_ENTRIES));
            for (at, record) in (offset..next).filter_map(|at| Some((at, log.readable(at)?))).take(wanted) {
                if !body.is_empty() && body.len().saturating_add(record.len()) > PULL_BYTES {
                    break;
                }
                body.extend_from_slice(record);
                next = at.saturating_add(1);
            }
            if body.is_empty() {
                (response::PULL_RETRY_IMMEDIATELY, "MESSAGE_WAS_REMOVING")
            } else {
                (response::SUCCESS, "FOUND")
            }
        };
        let mut fields = Fields::new();
        fields.push("suggestWhichBrokerId", self.suggested);
        fields.push("nextBeginOffset", next);
        fields.push("minOffset", log.reported_minimum());
        fields.push("maxOffset", log.end());
        Frame { fields, body: body.freeze(), ..answer_to(asked, code, Some(status.to_owned())) }
    }

    fn send(&mut self, asked: &Frame, peer: SocketAddr) -> Frame {
        let (topic, queue) = named_queue(asked, "b", "e");
        if asked.body.len() > MAX_MESSAGE_BYTES {
            return answer_to(asked, response::MESSAGE_ILLEGAL, Some("the message is illegal".to_owned()));
        }
        if !self.topics.contains_key(topic) {
            return missing(asked, topic);
        }
        let number = |name: &'static str| asked.fields.parse::<i32>(name).unwrap_or(0);
        let shared = Incoming {
            flag: number("h"),
            body: &asked.body,
            properties: asked.fields.get("i").unwrap_or_default().as_bytes(),
            sys_flag: number("f"),
            born_timestamp: asked.fields.parse("g").unwrap_or(0),
            reconsume_times: number("j"),
        };
        let mut first = None;
        if asked.code == request::SEND_MESSAGE_V2 {
            first = self.store(topic, queue, peer, &shared);
        } else {
            let Ok(messages) = batch::decode(&asked.body).collect::<Result<Vec<_>, _>>() else {
                return answer_to(asked, response::SYSTEM_ERROR, Some("java.nio.BufferUnderflowException".to_owned()));
            };
            for inner in &messages {
                let (body, properties) = (&inner.body[..], &inner.properties[..]);
                let stored = self.store(topic, queue, peer, &Incoming { flag: inner.flag, body, properties, ..shared });
                first = first.or(stored);
            }
        }
        let Some(offset) = first else {
            return answer_to(asked, response::INVALID_PARAMETER, Some(format!("request queueId[{queue}] is illegal")));
        };
        let mut fields = Fields::new();
        fields.push("msgId", format!("{:032X}", self.physical));
        fields.push("queueId", queue);
        fields.push("queueOffset", offset);
        Frame { fields, ..answer_to(asked, response::SUCCESS, None) }
    }

    fn store(&mut self, topic: &str, queue: usize, peer: SocketAddr, message: &Incoming<'_>) -> Option<i64> {
        let (physical, store_host, store_timestamp) = (self.physical, self.address, self.now());
        let log = self.log_mut(topic, queue)?;
        let record = Record {
            queue_id: u32::try_from(queue).ok()?,
            flag: message.flag,
            queue_offset: log.end().checked_add(i64::try_from(log.undispatched.len()).ok()?)?,
            physical_offset: physical,
            sys_flag: message.sys_flag,
            born_timestamp: message.born_timestamp,
            born_host: peer,
            store_timestamp,
            store_host,
            reconsume_times: message.reconsume_times,
            prepared_transaction_offset: 0,
            body_crc: body_crc(message.body),
            body: Bytes::copy_from_slice(message.body),
            topic: topic.into(),
            properties: Bytes::copy_from_slice(message.properties),
        };
        let mut encoded = BytesMut::new();
        encode_record(&record, &mut encoded).ok()?;
        let size = i64::try_from(encoded.len()).ok()?;
        let records = if log.undispatched.is_empty() { &mut log.records } else { &mut log.undispatched };
        records.push(encoded.freeze());
        self.physical = physical.saturating_add(size);
        Some(record.queue_offset)
    }

    fn offset(&self, asked: &Frame) -> Frame {
        let (topic, queue) = named_queue(asked, "topic", "queueId");
        let Some(log) = self.log(topic, queue) else { return missing(asked, topic) };
        let offset = match asked.code {
            request::GET_MIN_OFFSET => log.reported_minimum(),
            request::SEARCH_OFFSET_BY_TIMESTAMP => {
                let timestamp = asked.fields.parse("timestamp").unwrap_or(0);
                if self.searches_loosely { log.nearest_to(timestamp) } else { log.first_at(timestamp) }
            }
            _ => log.end(),
        };
        let mut fields = Fields::new();
        fields.push("offset", offset);
        Frame { fields, ..answer_to(asked, response::SUCCESS, None) }
    }

    /// Removes the queues of one cluster from a route response, or the whole response if no cluster is named.
    fn forget(&mut self, asked: &Frame) -> Frame {
        let topic = asked.fields.get("topic").unwrap_or_default();
        if let Some(cluster) = asked.fields.get("clusterName") {
            let own = (&self.broker, &self.cluster);
            let brokers: Vec<_> = self.others.iter().map(|(name, of, _)| (name, of)).chain([own]).collect();
            let is_of = |queue: &Value| {
                let broker = queue.get("brokerName").and_then(Value::as_str);
                brokers.iter().any(|(name, of)| *of == cluster && broker == Some(name.as_str()))
            };
            let route = self.routes.get_mut(topic).and_then(|route| route.get_mut("queueDatas")?.as_array_mut());
            if let Some(queues) = route {
                queues.retain(|queue| !is_of(queue));
            }
        } else {
            self.routes.remove(topic);
        }
        answer_to(asked, response::SUCCESS, None)
    }

    fn now(&self) -> i64 {
        self.clock.unwrap_or_else(|| {
            let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
        })
    }

    fn log(&self, topic: &str, queue: usize) -> Option<&Log> {
        self.topics.get(topic)?.queues.get(queue)
    }

    fn log_mut(&mut self, topic: &str, queue: usize) -> Option<&mut Log> {
        self.topics.get_mut(topic)?.queues.get_mut(queue)
    }
}

/// A message as received in a request.
struct Incoming<'a> {
    flag: i32,
    body: &'a [u8],
    properties: &'a [u8],
    sys_flag: i32,
    born_timestamp: i64,
    reconsume_times: i32,
}

pub(super) fn named_queue<'a>(asked: &'a Frame, topic: &'static str, queue: &'static str) -> (&'a str, usize) {
    (asked.fields.get(topic).unwrap_or_default(), asked.fields.parse(queue).unwrap_or(usize::MAX))
}

fn missing(asked: &Frame, topic: &str) -> Frame {
    answer_to(asked, response::TOPIC_NOT_EXIST, Some(format!("topic[{topic}] not exist, apply first please!")))
}

fn unsupported(asked: &Frame) -> Frame {
    let remark = format!(" request type {} not supported", asked.code);
    answer_to(asked, response::REQUEST_CODE_NOT_SUPPORTED, Some(remark))
}

fn with_json(asked: &Frame, value: &Value) -> Frame {
    Frame { body: value.to_string().into(), ..answer_to(asked, response::SUCCESS, None) }
}
