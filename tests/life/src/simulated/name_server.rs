//! A model of Apache's name server (`RouteInfoManager`). Registrations add and change topics, and never remove one.
//!
//! A registration with a known version only adds topics. So a change that was missed stays missed until the next one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use causeway_rocketmq::wire::code::{request, response};
use causeway_rocketmq::wire::frame::Frame;
use serde_json::{Value, json};

use super::broker::Topic;
use super::serve::{field, refusal, unsupported, with_body};
use crate::world::{CLUSTER, Fault};

#[derive(Default)]
pub(super) struct NameServer {
    brokers: BTreeMap<&'static str, Listing>,
    is_unreachable: bool,
}

struct Listing {
    address: SocketAddr,
    version: u64,
    topics: BTreeMap<String, Topic>,
    /// Topics whose next change of permission gets lost.
    racing: BTreeSet<String>,
}

impl NameServer {
    pub(super) fn set_fault(&mut self, fault: Option<Fault>) {
        self.is_unreachable = fault.is_some_and(|fault| fault != Fault::Stale);
        match fault {
            Some(Fault::Down | Fault::Empty) => self.brokers.clear(),
            Some(Fault::Stale) => {
                self.brokers.values_mut().for_each(|listing| listing.racing = listing.topics.keys().cloned().collect());
            }
            _ => {}
        }
    }

    /// `changed` is the topic whose update causes the registration. It changes no other one.
    pub(super) fn register(
        &mut self,
        (broker, address, version): (&'static str, SocketAddr, u64),
        topics: impl Iterator<Item = (String, Topic)>,
        changed: Option<&str>,
    ) {
        if self.is_unreachable {
            return;
        }
        let new = || Listing { address, version, topics: BTreeMap::new(), racing: BTreeSet::new() };
        let listing = self.brokers.entry(broker).or_insert_with(new);
        let is_new = std::mem::replace(&mut listing.version, version) != version;
        for (name, topic) in topics {
            let is_taken = match (listing.topics.get(&name), changed) {
                (None, _) => true,
                (Some(_), None) => is_new,
                (Some(known), Some(changed)) => {
                    is_new && name == changed && (known.perm == topic.perm || !listing.racing.remove(&name))
                }
            };
            listing.topics.extend(is_taken.then_some((name, topic)));
        }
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
                let topics = BTreeSet::from_iter(self.brokers.values().flat_map(|listing| listing.topics.keys()));
                with_body(json!({ "topicList": topics }))
            }
            request::DELETE_TOPIC_IN_NAMESRV => {
                self.brokers.values_mut().for_each(|listing| drop(listing.topics.remove(topic)));
                Frame::default()
            }
            _ => unsupported(asked),
        }
    }

    fn entry(&self, name: &str) -> Value {
        json!({ "brokerName": name, "cluster": CLUSTER, "brokerAddrs": { "0": self.brokers[name].address } })
    }

    fn route(&self, topic: &str) -> Frame {
        let rows = self.brokers.iter().filter_map(|(name, Listing { topics, .. })| {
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
