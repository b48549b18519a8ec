//! Writes the body of a route response (Apache `TopicRouteData`).

use std::sync::Arc;

use bytes::Bytes;
use causeway_core::name::Name;
use causeway_rocketmq::route::MASTER_ID;
use causeway_rocketmq::{Permission, Route};
use serde_json::{Map, Value, json};

/// Broker of the only queue in a route without usable queues. It has no address.
///
/// Consumers of Java fail to rebalance over no queue at all, and then keep the ones that they have.
const PLACEHOLDER: &str = "(switchover)";

/// Queues that a client may use, if the topic's own permission allows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Queues {
    All,
    Readable,
    Writable,
    /// All, although a switchover has closed the topic.
    Reopened,
    /// The brokers stay in the route, because consumers need one to rebalance and to commit.
    None,
}

/// The route of a topic at one instance.
#[derive(Debug, Clone)]
pub(crate) struct Part {
    pub(crate) instance: Name,
    pub(crate) route: Arc<Route>,
    pub(crate) queues: Queues,
}

impl Part {
    pub(crate) fn is_writable(&self) -> bool {
        self.route.brokers.iter().any(|broker| self.permission(broker.permission).is_writable())
    }

    fn permission(&self, own: Permission) -> Permission {
        match self.queues {
            Queues::All => own,
            Queues::Readable => own.writable(false),
            Queues::Writable => Permission(0).writable(own.is_writable()),
            Queues::Reopened => own.writable(true),
            Queues::None => Permission(0),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Body {
    pub(crate) parts: Vec<Part>,
    /// Without brokers, a consumer of Java asks again at its next rebalance.
    pub(crate) has_brokers: bool,
    /// True if a route without usable queues names the [`PLACEHOLDER`].
    pub(crate) has_placeholder: bool,
}

impl Body {
    pub(crate) fn of(parts: Vec<Part>) -> Self {
        Self { parts, has_brokers: true, has_placeholder: true }
    }

    /// Brokers of other instances than the source are called `INSTANCE.BROKER`.
    ///
    /// Clients know a queue by its broker's name. Under the same name, a consumer would pull from the new broker with
    /// the offsets of the old one, and commit them. A prefix keeps the order of the queues, on which sharding depends.
    pub(crate) fn write(&self, source: &Name) -> Bytes {
        let (mut brokers, mut queues, mut order) = (Vec::new(), Vec::new(), Vec::new());
        for part in &self.parts {
            let prefix = if part.instance == *source { String::new() } else { format!("{}.", part.instance) };
            for entry in &part.route.brokers {
                let (broker, name) = (&entry.broker, format!("{prefix}{}", entry.broker.name));
                let members = broker.slaves.iter().chain(broker.master.iter().map(|master| (&MASTER_ID, master)));
                let members: Map<String, Value> = members.map(|(id, at)| (id.to_string(), json!(&**at))).collect();
                if self.has_brokers {
                    brokers.push(json!({ "brokerAddrs": members, "brokerName": name, "cluster": broker.cluster }));
                }
                queues.push(json!({
                    "brokerName": name,
                    "perm": part.permission(entry.permission).0,
                    "readQueueNums": entry.read_queues,
                    "topicSysFlag": entry.topic_sys_flag,
                    "writeQueueNums": entry.write_queues,
                }));
            }
            // Producers use these queues whatever their permission.
            let listed = part.route.order.iter().filter(|_| part.is_writable());
            order.extend(listed.flat_map(|list| list.split_terminator(';')).map(|entry| format!("{prefix}{entry}")));
        }
        if self.has_placeholder && self.parts.iter().all(|part| part.queues == Queues::None) {
            let perm = Permission::READ_WRITE.writable(false).0;
            queues.push(json!({ "brokerName": PLACEHOLDER, "perm": perm, "readQueueNums": 1, "writeQueueNums": 0 }));
        }
        let mut body = json!({ "brokerDatas": brokers, "filterServerTable": {}, "queueDatas": queues });
        if let Some(fields) = body.as_object_mut().filter(|_| !order.is_empty()) {
            fields.insert("orderTopicConf".to_owned(), order.join(";").into());
        }
        // Without white space, which the client for Go would take as part of an address.
        body.to_string().into()
    }
}
