//! Topics, groups, offsets, clients and users (`AdminBrokerProcessor`, `ConsumerManageProcessor`).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;

use causeway_rocketmq::wire::code::{request, response};
use causeway_rocketmq::wire::frame::Frame;
use serde::Serialize;
use serde_json::{Value, json};

use super::messages::DELAY_SECONDS;
use super::{Broker, Refusal, TIMER_TOPIC, Topic};
use crate::api::{items, text};
use crate::simulated::serve::{field, unsupported, with_body, with_numbers};
use crate::wire::{CLEAN_EXPIRED_QUEUES, HEARTBEAT, UPDATE_ACCOUNT, UPDATE_BROKER_CONFIG};
use crate::world::CLUSTER;

const LIST_ACCOUNTS: i32 = 54;

impl Broker {
    pub(super) fn administer(&mut self, asked: &Frame, from: SocketAddr) -> Result<Frame, Refusal> {
        let (topic, body) = (field(asked, "topic"), || serde_json::from_slice::<Value>(&asked.body).unwrap());
        match asked.code {
            request::UPDATE_AND_CREATE_TOPIC => self.put_topic(asked)?,
            request::DELETE_TOPIC_IN_BROKER => {
                self.disk.topics.remove(topic);
                self.disk.store.topics.remove(topic);
                self.arrivals.retain(|_, waiting| Rc::strong_count(waiting) > 1);
                self.offsets.retain(|key, _| self.is_old || !key.starts_with(&format!("{topic}@")));
            }
            request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP => self.put_group(&body()),
            request::DELETE_SUBSCRIPTIONGROUP => {
                let group = field(asked, "groupName");
                self.disk.groups.remove(group);
                self.offsets.retain(|key, _| !key.ends_with(&format!("@{group}")));
            }
            request::UPDATE_CONSUMER_OFFSET => self.commit(asked)?,
            HEARTBEAT => {
                for consumer in items(&body()["consumerDataSet"]) {
                    self.ensure_group(text(&consumer["groupName"]));
                    self.ensure_topic(&format!("%RETRY%{}", text(&consumer["groupName"])), 1);
                }
                self.clients.insert(from, body());
            }
            UPDATE_BROKER_CONFIG => {
                let line = str::from_utf8(&asked.body).unwrap();
                self.permission = line.strip_prefix("brokerPermission=").unwrap().parse().unwrap();
                self.version += 1;
                self.register(None);
            }
            CLEAN_EXPIRED_QUEUES => self.disk.store.clean_expired_queues(),
            UPDATE_ACCOUNT => _ = self.users.insert(field(asked, "accessKey").into(), field(asked, "secretKey").into()),
            request::AUTH_CREATE_USER | request::AUTH_UPDATE_USER => {
                self.users.insert(field(asked, "username").into(), text(&body()["password"]).into());
            }
            _ => return self.report(asked),
        }
        Ok(Frame::default())
    }

    /// Answers the requests that change nothing.
    fn report(&self, asked: &Frame) -> Result<Frame, Refusal> {
        let offset = |offset| with_numbers(&[("offset", offset)]);
        let users = |entry: fn((&String, &String)) -> Value| Value::from_iter(self.users.iter().map(entry));
        Ok(match asked.code {
            request::GET_MIN_OFFSET => offset(self.queue(asked).minimum),
            request::GET_MAX_OFFSET => offset(self.queue(asked).end),
            request::SEARCH_OFFSET_BY_TIMESTAMP => {
                let (queue, time) = (self.queue(asked), asked.fields.parse("timestamp").unwrap());
                offset(if self.is_old { queue.nearest_to(time) } else { queue.first_at(time) })
            }
            request::GET_EARLIEST_MSG_STORETIME => {
                let queue = self.queue(asked);
                let first = queue.records.first().filter(|first| first.queue_offset == queue.minimum);
                with_numbers(&[("timestamp", first.map_or(-1, |first| first.store_timestamp))])
            }
            request::QUERY_CONSUMER_OFFSET => offset(self.committed(asked)?),
            request::QUERY_MESSAGE => self.query(asked)?,
            request::GET_ALL_CONSUMER_OFFSET => {
                let answer = table("offsetTable", &self.offsets);
                Frame { body: [&answer.body[..], &vec![b' '; self.padding]].concat().into(), ..answer }
            }
            request::GET_ALL_DELAY_OFFSET => table("offsetTable", &self.disk.delivered),
            request::GET_ALL_TOPIC_CONFIG => table("topicConfigTable", &self.disk.topics),
            request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG => table("subscriptionGroupTable", &self.disk.groups),
            request::GET_TOPIC_CONFIG if !self.is_old => with_body(json!(self.topic(field(asked, "topic"))?)),
            request::GET_TOPIC_STATS_INFO => self.queue_table([field(asked, "topic")])?,
            request::GET_CONSUME_STATS => {
                let suffix = format!("@{}", field(asked, "consumerGroup"));
                let topics = self.offsets.keys().filter_map(|key| key.strip_suffix(&suffix));
                self.queue_table(topics.filter(|topic| self.topic(topic).is_ok()))?
            }
            request::GET_TIMER_METRICS if !self.is_old => {
                let timers = self.disk.waiting.values().filter(|record| &*record.topic == TIMER_TOPIC);
                table("timingCount", &json!({ "all": { "count": timers.count() } }))
            }
            request::GET_BROKER_CONFIG => with_body(self.configuration()),
            request::GET_BROKER_RUNTIME_INFO => table("table", &self.runtime()),
            request::GET_CONSUMER_CONNECTION_LIST => self.consumers(field(asked, "consumerGroup"))?,
            request::GET_ALL_PRODUCER_INFO => {
                let mut groups = BTreeMap::<_, Vec<_>>::new();
                for (producer, client) in self.connected("producerDataSet") {
                    groups.entry(text(&producer["groupName"])).or_default().push(client);
                }
                table("data", &groups)
            }
            request::GET_PRODUCER_CONNECTION_LIST | request::VIEW_BROKER_STATS_DATA => {
                return Err((response::SYSTEM_ERROR, format!("[{}] not exist", field(asked, "producerGroup"))));
            }
            LIST_ACCOUNTS if self.is_old => table(
                "plainAccessConfigs",
                &users(|(name, secret)| json!({ "accessKey": name, "secretKey": secret, "admin": true })),
            ),
            request::AUTH_LIST_USER if !self.is_old => {
                with_body(users(|(name, secret)| json!({ "username": name, "password": secret, "userType": "Super" })))
            }
            request::AUTH_LIST_ACL if !self.is_old => Frame::default(),
            _ => unsupported(asked),
        })
    }

    pub(super) fn ensure_topic(&mut self, name: &str, queues: u32) -> &mut Topic {
        self.disk.topics.entry(name.to_owned()).or_insert_with(|| Topic {
            read_queue_nums: queues,
            write_queue_nums: queues,
            perm: 6,
            topic_filter_type: "SINGLE_TAG".into(),
            attributes: (!self.is_old).then(BTreeMap::new),
        })
    }

    fn put_topic(&mut self, asked: &Frame) -> Result<(), Refusal> {
        let changes = Vec::from_iter(field(asked, "attributes").split_terminator(','));
        if field(asked, "topicFilterType").is_empty() {
            return Err((response::SYSTEM_ERROR, "topicFilterType = [null] value invalid".into()));
        }
        if let Some(change) = changes.iter().find(|change| !self.is_old && !change.starts_with(['+', '-'])) {
            return Err((response::SYSTEM_ERROR, format!("delete attribute format is wrong: {change}")));
        }
        let name = field(asked, "topic");
        let before = self.disk.topics.get(name).cloned();
        let topic = self.ensure_topic(name, 0);
        [topic.read_queue_nums, topic.write_queue_nums, topic.perm] =
            ["readQueueNums", "writeQueueNums", "perm"].map(|name| asked.fields.parse(name).unwrap());
        topic.topic_filter_type = field(asked, "topicFilterType").into();
        if let Some(attributes) = &mut topic.attributes {
            let added = changes.iter().filter_map(|change| change.strip_prefix('+')?.split_once('='));
            attributes.extend(added.map(|(name, value)| (name.into(), value.into())));
        }
        // Brokers of 5.x skip an update that changes nothing.
        let is_change = self.is_old || before.as_ref() != self.disk.topics.get(name);
        self.version += u64::from(is_change);
        self.register(is_change.then_some(name));
        Ok(())
    }

    pub(super) fn ensure_group(&mut self, name: &str) {
        if !self.disk.groups.contains_key(name) {
            self.put_group(&json!({ "groupName": name }));
        }
    }

    fn put_group(&mut self, given: &Value) {
        let mut settings =
            json!({ "consumeEnable": true, "consumeBroadcastEnable": true, "retryQueueNums": 1, "retryMaxTimes": 16 });
        settings.as_object_mut().unwrap().extend(given.as_object().unwrap().clone());
        self.disk.groups.insert(text(&given["groupName"]).into(), settings);
    }

    fn commit(&mut self, asked: &Frame) -> Result<(), Refusal> {
        let (topic, group) = (field(asked, "topic"), field(asked, "consumerGroup"));
        if !self.is_old {
            let missing = || (response::SUBSCRIPTION_GROUP_NOT_EXIST, format!("Group {group} not exist!"));
            self.disk.groups.get(group).ok_or_else(missing)?;
            self.topic(topic)?;
        }
        let queue =
            asked.fields.parse("queueId").map_err(|_| (response::INVALID_PARAMETER, "QueueId is null".into()))?;
        self.offsets
            .entry(format!("{topic}@{group}"))
            .or_default()
            .insert(queue, asked.fields.parse("commitOffset").unwrap());
        Ok(())
    }

    fn committed(&self, asked: &Frame) -> Result<i64, Refusal> {
        let queues = self.offsets.get(&format!("{}@{}", field(asked, "topic"), field(asked, "consumerGroup")));
        let (queue, is_consumer) = (self.queue(asked), field(asked, "setZeroIfNotFound") != "false");
        match queues.and_then(|queues| queues.get(&asked.fields.parse("queueId").ok()?)) {
            Some(offset) => Ok(offset + if is_consumer { self.offset_error } else { 0 }),
            None if queue.minimum == 0 && (self.is_old || (is_consumer && queue.end > 0)) => Ok(0),
            None => Err((response::QUERY_NOT_FOUND, "Not found".into())),
        }
    }

    /// The queues of topics, with the fields of both statistics.
    fn queue_table<'a>(&self, topics: impl IntoIterator<Item = &'a str>) -> Result<Frame, Refusal> {
        let mut rows = BTreeMap::new();
        for topic in topics {
            for id in 0..self.topic(topic)?.write_queue_nums {
                let queue = self.disk.store.queue(topic, id);
                let last = queue.records.last().map_or(0, |last| last.store_timestamp);
                let row = json!({ "minOffset": queue.minimum, "maxOffset": queue.end, "brokerOffset": queue.end, "lastUpdateTimestamp": last });
                rows.insert(json!({ "topic": topic, "brokerName": self.name, "queueId": id }).to_string(), row);
            }
        }
        Ok(table("offsetTable", &rows))
    }

    fn configuration(&self) -> String {
        let (Self { name, permission, .. }, has_users) = (self, !self.users.is_empty());
        let own = if self.is_old {
            format!("aclEnable={has_users}")
        } else {
            format!(
                "authenticationEnabled={has_users}\nauthorizationEnabled={has_users}\ntimerWheelEnable=true\nenableMixedMessageType=true"
            )
        };
        format!(
            "brokerName={name}\nbrokerClusterName={CLUSTER}\nbrokerPermission={permission}\nbrokerRole=ASYNC_MASTER\n\
             maxMessageSize=4194304\nmaxTransferCountOnMessageInMemory=32\nmessageIndexEnable=true\nfileReservedTime=72\n\
             autoCreateSubscriptionGroup=true\nmessageDelayLevel={}\n{own}",
            DELAY_SECONDS.map(|seconds| format!("{seconds}s")).join(" ")
        )
    }

    fn runtime(&self) -> Value {
        json!({
            "brokerVersionDesc": if self.is_old { "V4_9_7" } else { "V5_5_0" },
            "bootTimestamp": self.started_at.to_string(),
            "runtime": format!("[ 0 days, 0 hours, 0 minutes, {} seconds ]", self.uptime().as_secs()),
            "dispatchBehindBytes": "0",
            "commitLogDiskRatio": if self.is_full { "0.94" } else { "0.4" },
            "commitLogMinOffset": self.disk.store.oldest.position.to_string(),
            "earliestMessageTimeStamp": self.disk.store.oldest.began_at.to_string(),
        })
    }

    /// Entries of one list in the heartbeats, each with its connection.
    fn connected(&self, list: &'static str) -> impl Iterator<Item = (&Value, Value)> {
        self.clients.iter().flat_map(move |(from, heartbeat)| {
            let client =
                json!({ "clientId": heartbeat["clientID"], "clientAddr": from, "remoteIP": from, "language": "CPP" });
            items(&heartbeat[list]).iter().map(move |entry| (entry, client.clone()))
        })
    }

    fn consumers(&self, group: &str) -> Result<Frame, Refusal> {
        let (entries, clients): (Vec<_>, Vec<_>) =
            self.connected("consumerDataSet").filter(|(entry, _)| entry["groupName"] == group).unzip();
        let mut body = Value::clone(entries.first().ok_or((response::CONSUMER_NOT_ONLINE, "not online".into()))?);
        body["subscriptionTable"] =
            items(&body["subscriptionDataSet"]).iter().map(|one| (text(&one["topic"]), one.clone())).collect();
        body["connectionSet"] = clients.into();
        Ok(with_body(body))
    }
}

fn table(name: &str, rows: &impl Serialize) -> Frame {
    with_body(serde_json::to_string(&BTreeMap::from([(name, rows)])).unwrap())
}
