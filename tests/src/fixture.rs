//! Two real clusters and a node between them. The source holds orders.

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::brokers::{Cluster, ClusterSettings, MASTERS, Version};
use crate::checker::dump::Message;
use crate::java;
use crate::members::succeeded;
use crate::orders::{QUEUES, held, messages};
use crate::scenario::Topic;
use crate::scenario::node::{Node, NodeSettings};

/// Topic with the orders.
pub const SOURCE: &str = "orders";

/// Number of orders at the start.
pub const ORDERS: usize = 200;

/// Ends everything when it is dropped.
pub struct Fixture {
    pub node: Node,
    pub source: Cluster,
    pub target: Cluster,
    /// Folder for the test's own files.
    pub folder: TempDir,
}

impl Fixture {
    /// Starts everything and sends the orders.
    pub fn new(source: Version, target: Version) -> Self {
        Self::with_source(ClusterSettings::new(source), target)
    }

    /// The same with settings for the source.
    pub fn with_source(source: ClusterSettings, target: Version) -> Self {
        Self::with(source, ClusterSettings::new(target))
    }

    /// The same with settings for both clusters.
    pub fn with(source: ClusterSettings, target: ClusterSettings) -> Self {
        Self::start(source, target, QUEUES)
    }

    /// The same with timers in both clusters.
    pub fn with_timers(source: Version, target: Version) -> Self {
        Self::with(ClusterSettings::with_timers(source), ClusterSettings::with_timers(target))
    }

    /// The same with two masters in both clusters. Each has one of the queues.
    pub fn with_masters(source: Version, target: Version) -> Self {
        let [source, target] = [source, target].map(ClusterSettings::several_masters);
        Self::start(source, target, QUEUES / MASTERS)
    }

    fn start(source: ClusterSettings, target: ClusterSettings, queues: u32) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let source = Cluster::start(source);
        let target = Cluster::start(ClusterSettings { name: "target".to_owned(), ..target });
        source.admin().create_topic(SOURCE, queues);
        java::send(&source.access(), SOURCE, &messages(0..ORDERS));
        let node = Node::start(&folder.path().join("node"), &NodeSettings::default());
        node.register("source", &source.access());
        node.register("target", &target.access());
        Self { node, source, target, folder }
    }

    /// Creates a stream to a topic with its own name, with these parts of a request.
    pub fn stream(&self, name: &str, filter: &Value, rest: &Value) {
        let mut body = json!({
            "name": name,
            "source": { "instance": "source", "topic": SOURCE, "start": "earliest", "filter": filter },
            "target": { "instance": "target", "topic": name },
        });
        for (part, value) in rest.as_object().unwrap() {
            match part.as_str() {
                "body_format" | "filter_at" | "consumer_group" => body["source"][part] = value.clone(),
                "mapping" => body["target"][part] = value.clone(),
                _ => body[part] = value.clone(),
            }
        }
        self.node.post("/v1/streams", &body);
    }

    /// Waits until the stream has committed the first so many orders.
    pub fn wait(&self, stream: &str, orders: usize) {
        self.node.wait_through(stream, i64::try_from(orders / 2).unwrap());
    }

    /// Messages of a topic at the target.
    pub fn copies(&self, topic: &str) -> Vec<Message> {
        held(Topic { cluster: &self.target, name: topic, queues: QUEUES }, self.folder.path())
    }

    /// Output of a command, which has to succeed.
    pub fn run(&self, arguments: &[&str]) -> String {
        succeeded(&self.node.command(arguments))
    }
}
