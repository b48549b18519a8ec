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
        self.queues == Queues::All && self.route.brokers.iter().any(|broker| broker.permission.is_writable())
    }
}

/// Brokers of other instances than the source are called `INSTANCE.BROKER`.
///
/// Clients know a queue by its broker's name. Under the same name, a consumer would pull from the new broker with the
/// offsets of the old one, and commit them. A prefix keeps the order of the queues, on which sharding depends.
pub(crate) fn write(source: &Name, parts: &[Part]) -> Bytes {
    let (mut brokers, mut queues) = (Vec::new(), Vec::new());
    for part in parts {
        for entry in &part.route.brokers {
            let broker = &entry.broker;
            let name = match &part.instance {
                instance if instance == source => broker.name.to_string(),
                instance => format!("{instance}.{}", broker.name),
            };
            let members = broker.slaves.iter().chain(broker.master.iter().map(|master| (&MASTER_ID, master)));
            let members: Map<String, Value> = members.map(|(id, at)| (id.to_string(), json!(&**at))).collect();
            brokers.push(json!({ "brokerAddrs": members, "brokerName": name, "cluster": broker.cluster }));
            let permission = match part.queues {
                Queues::All => entry.permission,
                Queues::Readable => entry.permission.writable(false),
                Queues::None => Permission(0),
            };
            queues.push(json!({
                "brokerName": name,
                "perm": permission.0,
                "readQueueNums": entry.read_queues,
                "topicSysFlag": entry.topic_sys_flag,
                "writeQueueNums": entry.write_queues,
            }));
        }
    }
    if parts.iter().all(|part| part.queues == Queues::None) {
        let perm = Permission::READ_WRITE.writable(false).0;
        let queue = json!({ "brokerName": PLACEHOLDER, "perm": perm, "readQueueNums": 1, "writeQueueNums": 0 });
        queues.push(queue);
    }
    // Without white space, which the client for Go would take as part of an address.
    json!({ "brokerDatas": brokers, "filterServerTable": {}, "queueDatas": queues }).to_string().into()
}
