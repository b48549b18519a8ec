//! Topics, groups and offsets of a cluster, as an operator changes them. Users and policies are in `users`.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::broker::Broker;
use super::cluster::Cluster;
use super::remoting::{Answer, Remote};

const UPDATE_AND_CREATE_TOPIC: i32 = 17;
const GET_ALL_TOPIC_CONFIG: i32 = 21;
const GET_TOPIC_CONFIG: i32 = 351;
const QUERY_CONSUMER_OFFSET: i32 = 14;
const UPDATE_AND_CREATE_SUBSCRIPTIONGROUP: i32 = 200;
pub(super) const GET_MAX_OFFSET: i32 = 30;
const GET_CONSUMER_CONNECTION_LIST: i32 = 203;
const GET_ROUTE: i32 = 105;
const GET_ALL_CONSUMER_OFFSET: i32 = 43;
const GET_ALL_SUBSCRIPTIONGROUP_CONFIG: i32 = 201;
const WIPE_WRITE_PERMISSION_OF_BROKER: i32 = 205;
const GET_ALL_TOPICS: i32 = 206;
pub(super) const UPDATE_BROKER_CONFIG: i32 = 25;
const UPDATE_COLD_DATA_FLOW_CTR_CONFIG: i32 = 2001;
const DELETE_TOPIC_IN_BROKER: i32 = 215;
const DELETE_TOPIC_IN_NAME_SERVER: i32 = 216;

const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Clone)]
pub struct TopicSettings {
    pub name: String,
    /// Readable queues per broker.
    pub read_queues: u32,
    /// Writable queues per broker.
    pub write_queues: u32,
    /// 4 allows reading, 2 writing.
    pub permission: u32,
    /// Attributes as RocketMQ writes them, such as `+message.type=FIFO`. Releases from 5.0.
    pub attributes: String,
}

impl TopicSettings {
    pub fn new(name: &str, queues: u32) -> Self {
        Self {
            name: name.to_owned(),
            read_queues: queues,
            write_queues: queues,
            permission: 6,
            attributes: String::new(),
        }
    }
}

/// Requests to one cluster, signed as its super user where it has access control. Every method panics when a broker
/// refuses.
#[derive(Debug, Clone, Copy)]
pub struct Admin<'a> {
    pub(super) remote: &'a Remote,
    pub(super) cluster: &'a Cluster,
}

impl Admin<'_> {
    /// Creates a topic with `queues` queues on every broker and waits until all name servers publish it.
    pub fn create_topic(&self, name: &str, queues: u32) {
        self.create_topic_with(&TopicSettings::new(name, queues));
    }

    /// Creates or changes a topic on every broker and waits until all name servers publish it.
    pub fn create_topic_with(&self, topic: &TopicSettings) {
        let (read, write) = (topic.read_queues.to_string(), topic.write_queues.to_string());
        let permission = topic.permission.to_string();
        let mut fields = vec![
            ("topic", topic.name.as_str()),
            ("defaultTopic", "TBW102"),
            ("readQueueNums", &read),
            ("writeQueueNums", &write),
            ("perm", &permission),
            ("topicFilterType", "SINGLE_TAG"),
            ("topicSysFlag", "0"),
            ("order", "false"),
        ];
        if !topic.attributes.is_empty() {
            fields.push(("attributes", &topic.attributes));
        }
        for broker in self.everywhere() {
            self.accepted(&broker.address(), UPDATE_AND_CREATE_TOPIC, &fields, &[]);
        }
        let wanted: Vec<&str> = self.cluster.brokers.iter().map(|broker| broker.name()).collect();
        self.until(&format!("topic {} in every route", topic.name), || {
            self.cluster.name_servers().iter().all(|server| {
                let queues = self.route(server, &topic.name);
                wanted.iter().all(|name| {
                    queues.iter().any(|queue| {
                        queue["brokerName"] == **name
                            && queue["readQueueNums"] == topic.read_queues
                            && queue["writeQueueNums"] == topic.write_queues
                            && queue["perm"] == topic.permission
                    })
                })
            })
        });
    }

    /// Deletes a topic from every broker and name server.
    pub fn delete_topic(&self, name: &str) {
        for broker in self.everywhere() {
            self.accepted(&broker.address(), DELETE_TOPIC_IN_BROKER, &[("topic", name)], &[]);
        }
        for server in self.cluster.name_servers() {
            self.accepted(&server, DELETE_TOPIC_IN_NAME_SERVER, &[("topic", name)], &[]);
        }
        self.until(&format!("topic {name} gone"), || {
            self.cluster.name_servers().iter().all(|server| self.route(server, name).is_empty())
        });
    }

    /// Offset that the next message of a queue gets at the master `broker`.
    pub fn maximum_offset(&self, broker: usize, topic: &str, queue: u32) -> i64 {
        self.offset(&self.cluster.brokers[broker].address(), GET_MAX_OFFSET, topic, queue)
    }

    /// Offset that a consumer group has committed at the master `broker`.
    pub fn group_offset(&self, broker: usize, group: &str, topic: &str, queue: u32) -> Option<i64> {
        let queue = queue.to_string();
        let fields = [("consumerGroup", group), ("topic", topic), ("queueId", &queue), ("setZeroIfNotFound", "false")];
        let answer = self.remote.call(&self.cluster.brokers[broker].address(), QUERY_CONSUMER_OFFSET, &fields, &[]);
        answer.ok().filter(|answer| answer.code == 0).as_ref().and_then(offset_of)
    }

    /// Consumers of a group at the first master, as it lists them.
    pub fn consumers(&self, group: &str) -> Vec<Value> {
        let (address, fields) = (self.cluster.brokers[0].address(), [("consumerGroup", group)]);
        let answer = self.remote.call(&address, GET_CONSUMER_CONNECTION_LIST, &fields, &[]).unwrap();
        let body: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        body["connectionSet"].as_array().cloned().unwrap_or_default()
    }

    pub fn create_group(&self, broker: usize, group: &str) {
        self.put_group(broker, &json!({ "groupName": group }));
    }

    /// Creates or changes a consumer group at the master `broker`. Settings that are left out get their defaults.
    pub fn put_group(&self, broker: usize, settings: &Value) {
        let address = self.cluster.brokers[broker].address();
        let body = settings.to_string();
        let answer = self.remote.call(&address, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[], body.as_bytes());
        assert!(answer.is_ok_and(|answer| answer.code == 0), "{address} does not take the group {settings}");
    }

    /// Lists of the cluster that contain a word: `groups` and `offsets` of the master `broker`, `topics` of the name
    /// servers.
    pub fn traces(&self, broker: usize, word: &str) -> Vec<&'static str> {
        let master = self.cluster.brokers[broker].address();
        let servers = self.cluster.name_servers().into_iter().map(|server| ("topics", server, GET_ALL_TOPICS));
        let lists = [
            ("groups", master.clone(), GET_ALL_SUBSCRIPTIONGROUP_CONFIG),
            ("offsets", master, GET_ALL_CONSUMER_OFFSET),
        ];
        let names = |(list, address, code): (&'static str, String, i32)| {
            let answer =
                self.remote.call(&address, code, &[], &[]).unwrap_or_else(|error| panic!("{address}: {error:?}"));
            assert_eq!(answer.code, 0, "{address} does not list its {list}");
            String::from_utf8_lossy(&answer.body).contains(word).then_some(list)
        };
        lists.into_iter().chain(servers).filter_map(names).collect()
    }

    /// Number of messages that the master `broker` has handed to readers.
    pub fn served(&self, broker: usize) -> u64 {
        const GET_BROKER_RUNTIME_INFO: i32 = 28;
        let answer =
            self.remote.call(&self.cluster.brokers[broker].address(), GET_BROKER_RUNTIME_INFO, &[], &[]).unwrap();
        serde_json::from_slice::<Value>(&answer.body).unwrap()["table"]["msgGetTotalTodayNow"]
            .as_str()
            .unwrap()
            .parse()
            .unwrap()
    }

    /// Number of messages that a topic has received, over all masters.
    pub fn messages(&self, topic: &str, queues: u32) -> i64 {
        let brokers = 0..self.cluster.brokers.len();
        brokers.map(|broker| (0..queues).map(|queue| self.maximum_offset(broker, topic, queue)).sum::<i64>()).sum()
    }

    /// Waits until the slave of master `index` knows a topic and holds all messages that the master has now.
    pub fn wait_replicated(&self, index: usize, topic: &str, queues: u32) {
        let slave = self.cluster.slaves[self.cluster.slave_of(index)].address();
        let ends: Vec<i64> = (0..queues).map(|queue| self.maximum_offset(index, topic, queue)).collect();
        self.until(&format!("the slave to hold {topic}"), || {
            // Releases before 5.0 cannot return one topic; newer ones answer the old request in pages.
            let code = if self.cluster.settings().version.is_five() { GET_TOPIC_CONFIG } else { GET_ALL_TOPIC_CONFIG };
            let answer = self.remote.call(&slave, code, &[("topic", topic)], &[]);
            let known = answer.is_ok_and(|answer| {
                answer.code == 0 && String::from_utf8_lossy(&answer.body).contains(&format!("\"{topic}\""))
            });
            known
                && (0..queues).zip(&ends).all(|(queue, end)| {
                    let queue = queue.to_string();
                    let fields = [("topic", topic), ("queueId", queue.as_str())];
                    let answer = self.remote.call(&slave, GET_MAX_OFFSET, &fields, &[]);
                    answer.is_ok_and(|answer| offset_of(&answer) >= Some(*end))
                })
        });
    }

    pub fn set_broker_property(&self, broker: usize, name: &str, value: &str) {
        let body = format!("{name}={value}\n");
        self.accepted(&self.cluster.brokers[broker].address(), UPDATE_BROKER_CONFIG, &[], body.as_bytes());
    }

    /// Takes the write permission of the master `broker` out of all routes, so that producers leave it. It lasts until
    /// the broker restarts or one of its topics changes.
    pub fn wipe_write_permission(&self, broker: usize) {
        let name = self.cluster.brokers[broker].name();
        for server in self.cluster.name_servers() {
            self.accepted(&server, WIPE_WRITE_PERMISSION_OF_BROKER, &[("brokerName", name)], &[]);
        }
    }

    /// Sends a request to one name server alone, as a tool with only its address does.
    pub fn tell_name_server(&self, index: usize, code: i32, fields: &[(&str, &str)], body: &str) {
        self.accepted(&self.cluster.name_servers()[index], code, fields, body.as_bytes());
    }

    /// Limits the bytes that a group may read in five seconds from disk at the master `broker`. Releases from 5.1.2.
    pub fn limit_cold_reads(&self, broker: usize, group: &str, bytes: u64) {
        let (address, body) = (self.cluster.brokers[broker].address(), format!("{group}={bytes}\n"));
        self.accepted(&address, UPDATE_COLD_DATA_FLOW_CTR_CONFIG, &[], body.as_bytes());
    }

    /// All running brokers that take changes. From 5.0 on a slave copies its master's topics only once a minute and
    /// never its users, so it gets the changes too. Before 5.0 it copies every ten seconds and refuses changes.
    pub(super) fn everywhere(&self) -> impl Iterator<Item = &Broker> {
        let takes_changes = |slave: &&Broker| self.cluster.settings().version.is_five() && slave.is_started();
        self.cluster
            .brokers
            .iter()
            .filter(|broker| broker.is_started())
            .chain(self.cluster.slaves.iter().filter(takes_changes))
    }

    fn route(&self, server: &str, topic: &str) -> Vec<Value> {
        let fields = [("topic", topic), ("acceptStandardJsonOnly", "true")];
        let Ok(answer) = self.remote.call(server, GET_ROUTE, &fields, &[]) else { return Vec::new() };
        // Before 4.9.4 the rest of a route is no standard JSON.
        let route = String::from_utf8_lossy(&answer.body);
        let (_, queues) = route.split_once("\"queueDatas\":").unwrap_or_default();
        serde_json::Deserializer::from_str(queues).into_iter().next().and_then(Result::ok).unwrap_or_default()
    }

    fn offset(&self, address: &str, code: i32, topic: &str, queue: u32) -> i64 {
        let answer = self.accepted(address, code, &[("topic", topic), ("queueId", &queue.to_string())], &[]);
        offset_of(&answer).unwrap_or_else(|| panic!("{address} answered request {code} without an offset"))
    }

    pub(super) fn accepted(&self, address: &str, code: i32, fields: &[(&str, &str)], body: &[u8]) -> Answer {
        let answer = self.remote.call(address, code, fields, body);
        let answer = answer.unwrap_or_else(|error| panic!("{address} does not answer request {code}: {error}"));
        assert_eq!(answer.code, 0, "{address} refused request {code}: {}", answer.remark);
        answer
    }

    fn until(&self, what: &str, reached: impl Fn() -> bool) {
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        while !reached() {
            assert!(Instant::now() < deadline, "waited {CHANGE_TIMEOUT:?} for {what}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}

pub(super) fn offset_of(answer: &Answer) -> Option<i64> {
    answer.fields.get("offset").and_then(|offset| offset.parse().ok())
}
