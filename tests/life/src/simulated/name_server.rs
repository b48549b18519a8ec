//! A model of Apache's name server (`RouteInfoManager`). Registrations add and change topics, and never remove one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use causeway_rocketmq::wire::code::{request, response};
use causeway_rocketmq::wire::frame::Frame;
use serde_json::{Value, json};

use super::broker::Topic;
use super::serve::{field, refusal, unsupported, with_body};
use crate::world::CLUSTER;

#[derive(Default)]
pub(super) struct NameServer {
    brokers: BTreeMap<&'static str, (SocketAddr, BTreeMap<String, Topic>)>,
}

impl NameServer {
    pub(super) fn register(
        &mut self,
        broker: &'static str,
        address: SocketAddr,
        topics: impl Iterator<Item = (String, Topic)>,
    ) {
        self.brokers.entry(broker).or_insert((address, BTreeMap::new())).1.extend(topics);
    }

    pub(super) fn unregister(&mut self, broker: &str) {
        self.brokers.remove(broker);
    }

    pub(super) fn answer(&mut self, asked: &Frame) -> Frame {
        let topic = field(asked, "topic");
        match asked.code {
            request::GET_ROUTEINFO_BY_TOPIC => self.route(topic),
            request::GET_BROKER_CLUSTER_INFO => {
                let brokers = BTreeMap::from_iter(self.brokers.keys().map(|name| (name, self.entry(name))));
                let clusters = (!brokers.is_empty()).then(|| (CLUSTER, Vec::from_iter(brokers.keys())));
                with_body(json!({ "brokerAddrTable": brokers, "clusterAddrTable": BTreeMap::from_iter(clusters) }))
            }
            request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER | request::GET_TOPICS_BY_CLUSTER => {
                let topics = BTreeSet::from_iter(self.brokers.values().flat_map(|(_, topics)| topics.keys()));
                with_body(json!({ "topicList": topics }))
            }
            request::DELETE_TOPIC_IN_NAMESRV => {
                self.brokers.values_mut().for_each(|(_, topics)| drop(topics.remove(topic)));
                Frame::default()
            }
            _ => unsupported(asked),
        }
    }

    fn entry(&self, name: &str) -> Value {
        json!({ "brokerName": name, "cluster": CLUSTER, "brokerAddrs": { "0": self.brokers[name].0 } })
    }

    fn route(&self, topic: &str) -> Frame {
        let rows = self.brokers.iter().filter_map(|(name, (_, topics))| {
            let Topic { read_queue_nums: read, write_queue_nums: write, perm, .. } = topics.get(topic)?;
            let queues = json!({ "brokerName": name, "readQueueNums": read, "writeQueueNums": write, "perm": perm });
            Some((self.entry(name), queues))
        });
        let (brokers, queues): (Vec<_>, Vec<_>) = rows.unzip();
        if brokers.is_empty() {
            return refusal(
                response::TOPIC_NOT_EXIST,
                format!("No topic route info in name server for the topic: {topic}"),
            );
        }
        with_body(format!(r#"{{"brokerDatas":{},"queueDatas":{}}}"#, Value::from(brokers), Value::from(queues)))
    }
}
