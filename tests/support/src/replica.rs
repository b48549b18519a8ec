//! A replica of the state for tests of the supervisor: real commands and the real state machine, but no Raft.

use std::sync::Arc;

use causeway_core::checkpoint::Checkpoint;
use causeway_core::command::{CURRENT_VERSION, Command, Envelope, NewPartition};
use causeway_core::delivery::Delivery;
use causeway_core::ids::{ClusterId, Epoch, Incarnation, InstanceIdentity, NodeId, RuleVersion, StreamId, Timestamp};
use causeway_core::instance::InstanceSpec;
use causeway_core::name::Name;
use causeway_core::outcome::Outcome;
use causeway_core::partition::PartitionId;
use causeway_core::state::State;
use causeway_core::stream::{FilterAt, QueueMapping, RunOptions, StreamNetworks, StreamSpec};
use causeway_core::topic::{Endpoint, QueueId, StartPosition};

pub const ME: NodeId = NodeId(1);

pub const OTHER: NodeId = NodeId(2);

pub fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

/// A queue of `broker-a`.
pub fn queue(number: u32) -> QueueId {
    QueueId { broker: "broker-a".into(), queue: number }
}

/// Checkpoint for a target that contains exactly the messages of its source.
pub fn checkpoint(epoch: u64, source_next: i64) -> Checkpoint {
    Checkpoint {
        epoch: Epoch(epoch),
        rule_version: RuleVersion(0),
        source_next,
        target_next: source_next,
        source_incarnation: Incarnation(0),
        target_incarnation: Incarnation(0),
        fingerprint: None,
        last_copy: None,
    }
}

/// Settings of an instance.
pub fn instance(text: &str) -> InstanceSpec {
    InstanceSpec::new(name(text), name(text), vec!["127.0.0.1:9876".into()])
}

/// Settings of stream `orders`, from `qingdao` to `hohhot`.
pub fn stream() -> StreamSpec {
    let end = |instance: &str| Endpoint { instance: name(instance), topic: "orders".into() };
    StreamSpec {
        name: name("orders"),
        source: end("qingdao"),
        target: end("hohhot"),
        start: StartPosition::Earliest,
        rules: Arc::default(),
        run: RunOptions::default(),
        delivery: Delivery::default(),
        mapping: QueueMapping::default(),
        filter_at: FilterAt::default(),
        consumer_group: None,
        about: Arc::default(),
        networks: StreamNetworks::default(),
        extensions: Default::default(),
    }
}

/// A log whose entries are applied immediately.
#[derive(Default)]
pub struct Replica {
    pub state: State,
    /// Index of the last entry.
    pub index: u64,
    /// Time of every entry. Without it, an entry's time is its index.
    now: Option<Timestamp>,
}

impl Replica {
    /// An empty log whose entries all have the same time.
    pub fn at(now: Timestamp) -> Self {
        Self { now: Some(now), ..Self::default() }
    }

    /// Stream `orders` with `count` partitions, all owned by [`ME`] at epoch 1.
    pub fn with_partitions(count: u32) -> Self {
        let mut replica = Self::default();
        replica.apply(Command::Initialise { cluster: ClusterId(9) });
        replica.node_started(ME);
        for text in ["qingdao", "hohhot"] {
            replica.put_instance(text, None);
        }
        let Outcome::StreamCreated(stream) = replica.apply(Command::create_stream(stream())) else {
            panic!("the stream is created");
        };
        assert_eq!(stream, replica.stream());
        replica.add_partitions(0..count);
        for partition in replica.state.partitions.keys().cloned().collect::<Vec<_>>() {
            replica.assign(partition, ME);
        }
        replica
    }

    pub fn apply(&mut self, command: Command) -> Outcome {
        self.index += 1;
        let at = self.now.unwrap_or_else(|| Timestamp(i64::try_from(self.index).unwrap()));
        self.state.apply(self.index, &Envelope { version: CURRENT_VERSION, request: 0, at, command })
    }

    pub fn stream(&self) -> StreamId {
        self.state.streams[&name("orders")].id
    }

    pub fn partition(&self, number: usize) -> PartitionId {
        let stream = self.state.streams.values().next().map_or(StreamId(0), |stream| stream.id);
        PartitionId { stream, source: queue(u32::try_from(number).unwrap()).into() }
    }

    /// Assigns a partition to a node.
    pub fn assign(&mut self, partition: PartitionId, node: NodeId) {
        let epoch = self.state.partitions[&partition].epoch.next();
        self.apply(Command::Assign { partition, node, epoch });
    }

    /// Adds partitions for new source queues.
    pub fn add_partitions(&mut self, numbers: std::ops::Range<u32>) {
        let new = |number| NewPartition { source: queue(number), target: queue(number) };
        let stream = self.stream();
        self.apply(Command::AddPartitions { stream, partitions: numbers.map(new).collect() });
    }

    /// Requests that the owner hands over to a node. Adds the node if it does not exist.
    pub fn wish(&mut self, partition: PartitionId, to: NodeId) {
        if !self.state.nodes.contains_key(&to) {
            self.node_started(to);
        }
        let epoch = self.state.partitions[&partition].epoch;
        self.apply(Command::Move { partition, epoch, to });
    }

    /// Registers the start of a node's process.
    pub fn node_started(&mut self, node: NodeId) {
        self.apply(Command::NodeStarted { node, name: name("node"), region: name("here") });
    }

    pub fn pause(&mut self) {
        self.apply(Command::PauseStream { name: name("orders") });
    }

    pub fn resume(&mut self) {
        self.apply(Command::ResumeStream { name: name("orders") });
    }

    pub fn delete_stream(&mut self) {
        self.apply(Command::DeleteStream { name: name("orders") });
    }

    /// Registers an instance again with the same settings, as a new version.
    pub fn change_instance(&mut self, text: &str) {
        let version = self.state.instances[&name(text)].version;
        self.put_instance(text, Some(version));
    }

    fn put_instance(&mut self, text: &str, expected: Option<u64>) {
        let identity = InstanceIdentity(u64::try_from(text.len()).unwrap());
        self.apply(Command::put_instance(instance(text), identity, expected));
    }
}
