//! Brokers and name servers that register topics as Apache's do (`AdminBrokerProcessor`, `RouteInfoManager`).

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use causeway_rocketmq::wire::code::{request, response};
use causeway_rocketmq::wire::frame::{FLAG_RESPONSE, Fields, Frame};
use causeway_rocketmq::wire::record::{Record, body_crc, encode_record};
use serde_json::{Value, json};
use tokio::time::Instant;

pub(super) const BROKERS: [&str; 2] = ["a", "b"];
pub(super) const NAME_SERVERS: [&str; 2] = ["x", "y"];
pub(super) const TOPICS: [&str; 2] = ["refunds", "stock"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// Requests vanish.
    Silent,
    /// Connections are refused. A name server starts empty afterwards.
    Down,
    /// A broker refuses messages.
    Full,
    /// A name server has restarted, and no broker reaches it.
    Empty,
    /// A name server notes the version of a registration and not its topics, as after a race of two.
    Stale,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Topic {
    pub(super) is_open: bool,
    pub(super) end: i64,
    has_other_filter: bool,
}

/// Topics of a broker, as it has them or as a name server does.
#[derive(Debug, Clone, Default)]
pub(super) struct Table {
    version: u64,
    pub(super) topics: BTreeMap<String, Topic>,
}

#[derive(Debug)]
pub(super) struct Instance {
    name: &'static str,
    pub(super) brokers: BTreeMap<&'static str, Table>,
    /// Tables by name server and broker.
    pub(super) registered: BTreeMap<(&'static str, &'static str), Table>,
    pub(super) faults: BTreeMap<&'static str, (Fault, Range<Instant>)>,
}

impl Instance {
    pub(super) fn new(name: &'static str, is_open: bool) -> Self {
        let topics = TOPICS.map(|topic| (topic.to_owned(), Topic { is_open, ..Topic::default() }));
        let brokers = BROKERS.map(|broker| (broker, Table { version: 1, topics: topics.clone().into() })).into();
        let mut instance = Self { name, brokers, registered: BTreeMap::new(), faults: BTreeMap::new() };
        instance.register_all();
        instance
    }

    pub(super) fn address(&self, server: &str) -> String {
        format!("{server}.{}.invalid:1", self.name)
    }

    pub(super) fn fault(&self, server: &str) -> Option<Fault> {
        self.faults.get(server).filter(|(_, time)| time.contains(&Instant::now())).map(|(fault, _)| *fault)
    }

    pub(super) fn is_away(&self, server: &str) -> bool {
        matches!(self.fault(server), Some(Fault::Silent | Fault::Down))
    }

    pub(super) fn spoil(&mut self, server: &'static str, fault: Fault, until: Instant) {
        self.faults.insert(server, (fault, Instant::now()..until));
        if matches!(fault, Fault::Down | Fault::Empty) {
            self.registered.retain(|key, _| key.0 != server && key.1 != server);
        }
    }

    /// The periodic registration of all topics.
    pub(super) fn register_all(&mut self) {
        BROKERS.into_iter().for_each(|broker| self.register(broker, None));
    }

    fn register(&mut self, broker: &'static str, only: Option<&str>) {
        for server in NAME_SERVERS {
            let (fault, real) = (self.fault(server), &self.brokers[broker]);
            let is_refused = only.is_some() && !self.registered.contains_key(&(server, broker));
            if is_refused || self.is_away(broker) || fault.is_some_and(|fault| fault != Fault::Stale) {
                continue;
            }
            let known = self.registered.entry((server, broker)).or_default();
            let is_new = std::mem::replace(&mut known.version, real.version) != real.version && fault.is_none();
            for (name, topic) in real.topics.iter().filter(|(name, _)| only.is_none_or(|only| only == *name)) {
                if is_new || !known.topics.contains_key(name) {
                    known.topics.insert(name.clone(), topic.clone());
                }
            }
        }
    }

    pub(super) fn answer(&mut self, server: &'static str, asked: &Frame) -> Frame {
        let answer =
            if BROKERS.contains(&server) { self.as_broker(server, asked) } else { self.as_name_server(server, asked) };
        Frame {
            opaque: asked.opaque,
            flag: FLAG_RESPONSE,
            ..answer.unwrap_or_else(|| status(response::TOPIC_NOT_EXIST))
        }
    }

    /// `None` if the topic is missing.
    fn as_name_server(&self, server: &str, asked: &Frame) -> Option<Frame> {
        let known = self.registered.iter().filter(|(key, _)| key.0 == server).map(|(key, table)| (key.1, table));
        let entry =
            |broker| json!({ "brokerName": broker, "cluster": "c", "brokerAddrs": { "0": self.address(broker) } });
        if asked.code == request::GET_BROKER_CLUSTER_INFO {
            let table: BTreeMap<_, _> = known.map(|(broker, _)| (broker, entry(broker))).collect();
            return Some(body(json!({ "brokerAddrTable": table }).to_string()));
        }
        let topic = asked.fields.get("topic")?;
        let (brokers, queues): (Vec<_>, Vec<_>) =
            known.filter_map(|(broker, table)| Some((entry(broker), table.topics.get(topic)?.json(broker)))).unzip();
        (!brokers.is_empty()).then(|| body(json!({ "brokerDatas": brokers, "queueDatas": queues }).to_string()))
    }

    fn as_broker(&mut self, broker: &'static str, asked: &Frame) -> Option<Frame> {
        let name = asked.fields.get("topic").or(asked.fields.get("b")).unwrap_or_default();
        let (is_full, table) = (self.fault(broker) == Some(Fault::Full), self.brokers.get_mut(broker)?);
        Some(match asked.code {
            request::GET_BROKER_CONFIG => body(format!("brokerName={broker}\nbrokerPermission=6")),
            request::GET_TOPIC_CONFIG => body(table.topics.get(name)?.json(broker).to_string()),
            request::GET_MIN_OFFSET => numbers(&[("offset", 0)]),
            request::GET_MAX_OFFSET => numbers(&[("offset", table.topics.get(name)?.end)]),
            request::SEND_MESSAGE_V2 if is_full => status(response::SERVICE_NOT_AVAILABLE),
            request::SEND_MESSAGE_V2 => {
                let end = &mut table.topics.get_mut(name)?.end;
                *end += 1;
                numbers(&[("queueId", 0), ("queueOffset", *end - 1)])
            }
            request::PULL_MESSAGE => {
                let (offset, end) = (asked.fields.parse("queueOffset").unwrap(), table.topics.get(name)?.end);
                Frame {
                    body: record(name, offset),
                    ..numbers(&[("nextBeginOffset", offset + 1), ("minOffset", 0), ("maxOffset", end)])
                }
            }
            request::UPDATE_AND_CREATE_TOPIC => {
                let topic = table.topics.entry(name.to_owned()).or_default();
                let wanted =
                    (asked.fields.get("perm") == Some("6"), asked.fields.get("topicFilterType") == Some("MULTI_TAG"));
                if (topic.is_open, topic.has_other_filter) != wanted {
                    (topic.is_open, topic.has_other_filter) = wanted;
                    table.version += 1;
                    self.register(broker, Some(name));
                }
                status(response::SUCCESS)
            }
            // Also for the runtime figures, like 5.1.4 on IPv6.
            _ => status(response::SYSTEM_ERROR),
        })
    }
}

impl Topic {
    fn json(&self, broker: &str) -> Value {
        let (perm, filter) =
            (if self.is_open { 6 } else { 4 }, if self.has_other_filter { "MULTI_TAG" } else { "SINGLE_TAG" });
        json!({
            "brokerName": broker, "readQueueNums": 1, "writeQueueNums": 1, "perm": perm, "topicFilterType": filter,
        })
    }
}

fn status(code: i32) -> Frame {
    Frame { code, ..Frame::default() }
}

fn body(text: String) -> Frame {
    Frame { body: text.into(), ..status(response::SUCCESS) }
}

fn numbers(named: &[(&str, i64)]) -> Frame {
    let mut fields = Fields::new();
    named.iter().for_each(|(name, number)| fields.push(name, *number));
    Frame { fields, ..status(response::SUCCESS) }
}

fn record(topic: &str, queue_offset: i64) -> Bytes {
    let (host, body) = (([127, 0, 0, 1], 1).into(), Bytes::from_static(b"body"));
    let record = Record {
        queue_id: 0,
        flag: 0,
        queue_offset,
        physical_offset: 0,
        sys_flag: 0,
        born_timestamp: 0,
        born_host: host,
        store_timestamp: 0,
        store_host: host,
        reconsume_times: 0,
        prepared_transaction_offset: 0,
        body_crc: body_crc(&body),
        body,
        topic: topic.into(),
        properties: Bytes::new(),
    };
    let mut bytes = BytesMut::new();
    encode_record(&record, &mut bytes).unwrap();
    bytes.freeze()
}
