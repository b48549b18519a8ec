//! Puts events on buses, and reads topics and the state of targets.

use std::time::Duration;

use serde_json::Value;

use crate::brokers::Cluster;
use crate::measure::raw::{Stored, messages};
use crate::scenario::node::Node;

const TIMEOUT: Duration = Duration::from_secs(120);

/// A program that puts CloudEvents, over one connection to each node.
#[derive(Debug)]
pub struct Publisher {
    agent: ureq::Agent,
    authorization: String,
}

impl Publisher {
    pub fn new(token: &str) -> Self {
        let agent = ureq::Agent::config_builder().timeout_global(Some(Duration::from_secs(30))).build().new_agent();
        Self { agent, authorization: format!("Bearer {token}") }
    }

    /// Puts a JSON array of events.
    ///
    /// # Errors
    /// They are not known to be stored.
    pub fn put(&self, node: &str, bus: &str, events: &str) -> Result<(), ureq::Error> {
        let request = self.agent.post(format!("http://{node}/v1/buses/{bus}/events"));
        let request = request.header("authorization", &self.authorization);
        request.content_type("application/cloudevents-batch+json").send(events)?.body_mut().read_to_vec().map(drop)
    }
}

/// Waits until the status of the target or source with this name is as wanted, and returns it.
pub fn wait_status(node: &Node, name: &str, what: &str, wanted: impl Fn(&Value) -> bool) -> Value {
    let own = |all: &Value| all["items"].as_array()?.iter().find(|status| status["name"] == name).cloned();
    let all = node
        .wait_for("/v1/targets", &format!("{name}: {what}"), TIMEOUT, |all| own(all).is_some_and(|own| wanted(&own)));
    own(&all).unwrap()
}

/// Waits until a count of a target or source has this value.
pub fn wait_count(node: &Node, name: &str, count: &str, value: usize) -> Value {
    wait_status(node, name, &format!("{value} {count}"), |status| status["counts"][count] == value)
}

/// All messages of a topic with four queues on each master, in the order of each queue.
pub fn stored(cluster: &Cluster, topic: &str) -> Vec<Stored> {
    let queues = cluster.brokers.iter().enumerate().flat_map(|broker| (0..4).map(move |queue| (broker, queue)));
    let read = |((index, broker), queue): ((usize, &crate::brokers::broker::Broker), u32)| {
        let count = usize::try_from(cluster.admin().maximum_offset(index, topic, queue)).unwrap();
        messages(&broker.address(), topic, queue, count)
    };
    queues.flat_map(read).collect()
}
