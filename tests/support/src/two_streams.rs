//! A cluster with two streams from `qingdao` to `hohhot`, optionally with a link. Uses the plain state machine without
//! Raft.

use std::sync::Arc;

use causeway_core::bus::{
    BusCommand, BusSpec, DeadLetters, Object, Origin, RocketmqSource, RuleId, RuleSpec, SourceSpec, TargetSpec,
};
use causeway_core::checkpoint::Checkpoint;
use causeway_core::command::{Command, NewPartition};
use causeway_core::delivery::{ErrorsTolerance, RetryStrategy};
use causeway_core::ids::{InstanceIdentity, StreamId, Timestamp};
use causeway_core::instance::InstanceSpec;
use causeway_core::link::{Direction, FoundTopic, LinkSpec, Pattern, Selection, TopicMapping};
use causeway_core::outcome::Outcome;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::state::State;
use causeway_core::stream::{Stream, StreamSpec};
use causeway_core::topic::{Endpoint, StartPosition};

use crate::replica::{self, ME, queue};
pub use crate::replica::{Replica, name};

/// Current time in tests.
pub const NOW: Timestamp = Timestamp(1_763_800_000_000);

/// A stream that copies the topic of the same name.
fn stream_spec(text: &str) -> StreamSpec {
    let end = |instance: &str| Endpoint { instance: name(instance), topic: text.to_owned() };
    let (source, target) = (end("qingdao"), end("hohhot"));
    StreamSpec { name: name(text), source, target, start: StartPosition::Latest, ..replica::stream() }
}

fn instance(text: &str) -> InstanceSpec {
    let name_server = if text == "hohhot" { "127.0.0.1:2" } else { "127.0.0.1:1" };
    InstanceSpec::new(name(text), name(text), vec![name_server.to_owned()])
}

impl Replica {
    /// `orders` (stream 3, queues 0 and 1) and `payments` (stream 4, queue 0), all owned by node 1.
    pub fn with_two_streams() -> Self {
        let mut replica = Self::at(NOW);
        for text in ["qingdao", "hohhot"] {
            let identity = InstanceIdentity(u64::from(text.len() == 7));
            replica.apply(Command::put_instance(instance(text), identity, None));
        }
        for (stream, queues) in [("orders", 2), ("payments", 1)] {
            let spec = stream_spec(stream);
            let Outcome::StreamCreated(stream) = replica.apply(Command::create_stream(spec)) else { panic!() };
            for queue in 0..queues {
                replica.own(stream, queue);
            }
        }
        replica
    }

    fn own(&mut self, stream: StreamId, number: u32) {
        let partitions = vec![NewPartition { source: queue(number), target: queue(number) }];
        self.apply(Command::AddPartitions { stream, partitions });
        self.assign(PartitionId { stream, source: queue(number).into() }, ME);
    }
}

pub fn two_streams() -> State {
    Replica::with_two_streams().state
}

pub fn orders() -> Stream {
    two_streams().streams[&name("orders")].clone()
}

pub fn partition() -> Partition {
    two_streams().partitions.values().next().unwrap().clone()
}

pub fn partition_at(source_next: i64) -> Partition {
    let checkpoint = Checkpoint { target_next: 0, ..replica::checkpoint(1, source_next) };
    Partition { checkpoint: Some(checkpoint), ..partition() }
}

/// The two streams, and link `dr`, which copies topic `refunds`.
pub fn with_a_link() -> State {
    linked(&["refunds"]).state
}

/// Like [`with_a_link`], with bus `shop` at an instance. The link copies all of its topics: `events`, `events_TRACE`,
/// the dead letters in `failed`, `refunds` which source `reader` reads, and `paid` which target `writer` writes.
pub fn with_a_bus(instance: &str) -> State {
    let mut replica = linked(&["refunds", "events", "events_TRACE", "failed", "paid"]);
    let end = |topic: &str| Endpoint { instance: name(instance), topic: topic.to_owned() };
    let (bus, description) = (name("shop"), String::new);
    let origin =
        RocketmqSource { topic: end("refunds"), tag: "*".to_owned(), start: StartPosition::Latest, body_format: None };
    let target = TargetSpec {
        id: "writer".to_owned(),
        kind: "rocketmq".to_owned(),
        parameters: Vec::new(),
        uses: None,
        topic: Some(end("paid")),
        retry: RetryStrategy::BackoffRetry,
        errors_tolerance: ErrorsTolerance::All,
        dead_letters: Some(DeadLetters::Topic(end("failed"))),
        concurrency: 1,
        events_per_second: None,
        annotation: None,
        extensions: Default::default(),
    };
    let objects = [
        Object::Bus(Arc::new(BusSpec {
            name: bus.clone(),
            description: description(),
            topic: end("events"),
            queues: 1,
            traces: true,
            extensions: Default::default(),
        })),
        Object::Source(Arc::new(SourceSpec {
            name: name("reader"),
            bus: bus.clone(),
            description: description(),
            origin: Origin::Rocketmq(origin),
            annotation: None,
            extensions: Default::default(),
        })),
        Object::Rule(Arc::new(RuleSpec {
            id: RuleId { bus, name: name("all") },
            description: description(),
            pattern: "{}".to_owned(),
            enabled: true,
            targets: vec![target],
            extensions: Default::default(),
        })),
    ];
    for object in objects {
        let outcome = replica.apply(Command::Bus(BusCommand::Put { object, expected: None, ends: Default::default() }));
        assert!(matches!(outcome, Outcome::Changed(_)), "{outcome:?}");
    }
    replica.state
}

fn linked(topics: &[&str]) -> Replica {
    let mut replica = Replica::with_two_streams();
    let all = Selection { include: vec![Pattern::new("*").unwrap()], exclude: Vec::new() };
    let spec = LinkSpec {
        name: name("dr"),
        source: name("qingdao"),
        target: name("hohhot"),
        direction: Direction::OneWay,
        topics: all.clone(),
        delayed: false,
        groups: all,
        mapping: TopicMapping::default(),
        start: StartPosition::Earliest,
        policies: Vec::new(),
        about: Arc::default(),
        dead_letters: Selection::default(),
        objective: Default::default(),
        failover_rule: None,
        rate_limit: Default::default(),
        sync_settings: Default::default(),
        extensions: Default::default(),
    };
    replica.apply(Command::put_link(spec, None));
    let link = replica.state.links[&name("dr")].id;
    for &topic in topics {
        let end = |instance: &str| Endpoint { instance: name(instance), topic: topic.to_owned() };
        let found = FoundTopic { topic: topic.to_owned(), source: end("qingdao"), target: end("hohhot") };
        replica.apply(Command::FollowTopic { link, found });
    }
    replica
}

/// Like [`with_a_link`], with so many topics `t0`, `t1` and so on, of one partition each.
pub fn with_topics(count: usize) -> Replica {
    let topics: Vec<String> = (0..count).map(|number| format!("t{number}")).collect();
    let mut replica = linked(&Vec::from_iter(topics.iter().map(String::as_str)));
    for stream in replica.state.clone().streams_of_link(&name("dr")) {
        replica.own(stream.id, 0);
    }
    replica
}
