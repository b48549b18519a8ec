//! Random shapes of links between four instances, which are lost, return empty or from a backup, and are replaced.
//!
//! Real code: the state machine, the copy loop, the check for losses and the comparison. Queues are in memory.
//!
//! | id | invariant |
//! |---|---|
//! | S1 | the links of a topic have one primary |
//! | S2 | no instance has a message twice |
//! | S3 | once all instances are back, each has every message that any of them has |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use causeway_cluster::sim::{Random, run_seeds};
use causeway_core::command::{Command, NewPartition, Progress};
use causeway_core::ids::{ClusterId, InstanceIdentity, StreamId};
use causeway_core::link::{Link, LinkSpec, RecoveryCommand};
use causeway_core::name::Name;
use causeway_core::operation::OperationKind;
use causeway_core::outcome::Outcome;
use causeway_core::stream::{DesiredState, Stream};
use causeway_core::topic::{Endpoint, QueueId};
use causeway_replication::memory::{MemoryQueue, Message, message};
use causeway_replication::memory_sink::MemorySink;
use causeway_replication::overlap::loss::expected;
use causeway_replication::overlap::{Topics, compare, feeders, pair};
use causeway_replication::request_error::RequestError;
use causeway_replication::scene::{Scene, a_run};
use causeway_replication::stream_rules::key;
use causeway_replication::{PartitionExit, PartitionJob};
use causeway_test_support::replica::{ME, Replica, instance, name};

const STEPS: usize = 150;

/// Each queue has a broker of its own.
fn queue(number: u32) -> QueueId {
    QueueId { broker: number.to_string(), queue: 0 }
}

struct World {
    random: Random,
    replica: Replica,
    queues: BTreeMap<Name, Vec<MemorySink>>,
    lost: BTreeSet<Name>,
    /// Lengths of the queues at the last backup.
    backups: BTreeMap<Name, Vec<usize>>,
    produced: u64,
    events: Vec<String>,
}

impl Topics for World {
    type Queue = MemoryQueue;

    async fn open(&self, topic: &Endpoint, queue: &QueueId) -> Result<MemoryQueue, RequestError> {
        Ok(self.sink(topic, queue).queue)
    }

    async fn clock_ahead(&self, _: &MemoryQueue) -> i64 {
        0
    }
}

impl World {
    fn new(seed: u64) -> Self {
        let (replica, queues, lost, backups, events) = Default::default();
        let mut world = Self { random: Random::new(seed), replica, queues, lost, backups, produced: 0, events };
        world.replica.apply(Command::Initialise { cluster: ClusterId(1) });
        world.replica.node_started(ME);
        world.add_instance();
        for _ in 0..world.random.within(2..4) {
            let from = world.pick(world.queues.keys().cloned().collect()).unwrap();
            let to = world.add_instance();
            world.link(from, to);
        }
        world
    }

    fn pick<T>(&mut self, items: Vec<T>) -> Option<T> {
        let index = self.random.pick(&Vec::from_iter(0..items.len()))?;
        items.into_iter().nth(index)
    }

    fn sink(&self, topic: &Endpoint, queue: &QueueId) -> MemorySink {
        self.queues[&topic.instance][queue.broker.parse::<usize>().unwrap()].clone()
    }

    fn add_instance(&mut self) -> Name {
        let new = format!("site-{}", self.queues.len());
        self.replica.apply(Command::put_instance(instance(&new), InstanceIdentity(self.replica.index), None));
        let count = self.random.pick(&[2, 2, 2, 1, 3]).unwrap();
        self.queues.insert(name(&new), (0..count).map(|_| MemorySink::default()).collect());
        name(&new)
    }

    fn operate(&mut self, event: &str, command: Command) -> bool {
        let is_done = !matches!(self.replica.apply(command), Outcome::Refused(_));
        let role = |link: &Link| match link.extensions {
            ref it if it.is_spare => " spare",
            ref it if it.declared.is_some() => " follower",
            _ => "",
        };
        let links = self
            .replica
            .state
            .links
            .values()
            .map(|link| format!("{}: {} > {}{}", link.spec.name, link.primary, link.standby(), role(link)));
        self.events.extend(is_done.then(|| format!("{event} {:?}", Vec::from_iter(links))));
        is_done
    }

    fn link(&mut self, source: Name, target: Name) {
        let spec = LinkSpec {
            name: name(&format!("link-{}", self.replica.index)),
            source,
            target,
            ..crate::topics::tests::link()
        };
        self.operate("create", Command::put_link(spec.clone(), None));
        let link = &self.replica.state.links[&spec.name];
        let follow = Command::FollowTopic { link: link.id, found: self.replica.state.found_topic(link, "orders") };
        if let Outcome::Refused(_) = self.replica.apply(follow) {
            self.operate("refused", Command::DeleteLink { name: spec.name, keep_streams: false });
        }
    }

    fn links(&self) -> Vec<Link> {
        self.replica.state.links.values().filter(|link| !link.extensions.is_spare).cloned().collect()
    }

    fn instances(&self) -> BTreeSet<Name> {
        self.links().iter().flat_map(Link::ends).cloned().collect()
    }

    fn primaries(&self) -> Vec<Name> {
        let links = self.links();
        self.instances().into_iter().filter(|at| links.iter().all(|link| link.standby() != at)).collect()
    }

    fn is_reachable(&self, stream: &Stream) -> bool {
        stream.spec.instances().all(|at| !self.lost.contains(at))
    }

    fn held(&self, at: &Name) -> Vec<Bytes> {
        let mut bodies =
            Vec::from_iter(self.queues[at].iter().flat_map(|sink| sink.queue.records()).map(|record| record.body));
        bodies.sort();
        bodies
    }

    fn produce(&mut self, at: &Name) {
        for sink in self.queues[at].iter().filter(|_| !self.lost.contains(at)) {
            self.produced += 1;
            sink.queue
                .append_all([Message { born_timestamp: self.replica.index.cast_signed(), ..message(self.produced) }]);
        }
    }

    /// Gives a link its streams and partitions, and ends its operation if it can.
    fn discover(&mut self, link: &Link) {
        for found in Vec::from_iter(self.replica.state.pending_topics(link)) {
            self.replica.apply(Command::FollowTopic { link: link.id, found });
        }
        for found in self.replica.state.topics_without_reverse_stream(link) {
            self.replica.apply(Command::FollowTopic { link: link.id, found });
        }
        let view = self.replica.state.clone();
        for stream in
            view.streams_of_link(&link.spec.name).filter(|stream| view.partitions_of(stream.id).next().is_none())
        {
            let [from, to] = [&stream.spec.source, &stream.spec.target]
                .map(|end| u32::try_from(self.queues[&end.instance].len()).unwrap());
            let partitions = (0..from)
                .filter(|_| self.is_reachable(stream))
                .map(|number| NewPartition { source: queue(number), target: queue(number % to) })
                .collect();
            self.replica.apply(Command::AddPartitions { stream: stream.id, partitions });
            for id in Vec::from_iter(self.replica.state.partitions_of(stream.id).map(|(id, _)| id.clone())) {
                self.replica.assign(id, ME);
            }
        }
        while let Some(link) = self.replica.state.link_by_id(link.id)
            && let Some(operation) = &link.operation
            && (link.is_moving() || !self.lost.contains(link.standby()))
        {
            self.replica.apply(Command::ReportStep {
                link: link.id,
                step: operation.step,
                since: operation.since,
                waits_for: None,
            });
        }
    }

    /// Runs each partition of a stream with this chance. True if all have reached their end.
    async fn copy(&mut self, id: StreamId, per_mille: u64) -> bool {
        let view = self.replica.state.clone();
        let runs = |stream: &&Stream| stream.desired == DesiredState::Running && stream.comparing_since().is_none();
        let Some(stream) = view.stream_by_id(id).filter(runs).filter(|stream| self.is_reachable(stream)) else {
            return false;
        };
        let [from, to] = [&stream.spec.source, &stream.spec.target].map(|end| &view.instances[&end.instance]);
        for (id, partition) in view.partitions_of(id) {
            if partition.fault.is_some() || !self.random.chance(per_mille) {
                return false;
            }
            let run = PartitionJob {
                id: id.clone(),
                stream: key(&view, stream),
                spec: Arc::new(stream.spec.clone()),
                partition: partition.clone(),
                source_identity: from.identity,
                target_identity: to.identity,
                delayed_lost_at: to.delayed_lost_at(),
                ..a_run()
            };
            let scene = Scene {
                source: self.sink(&stream.spec.source, &id.source.queue_id()).queue,
                sink: self.sink(&stream.spec.target, &partition.target),
                run,
            };
            let exit = scene.play_for(50).await;
            let progress = Vec::from_iter(
                scene.checkpoint_so_far().map(|checkpoint| Progress { partition: id.clone(), checkpoint }),
            );
            self.replica.apply(Command::RecordProgress { node: ME, progress });
            let (partition, epoch) = (id.clone(), partition.epoch);
            match exit {
                PartitionExit::TargetRewound { checkpoint, .. } => {
                    self.operate("rewind", Command::Rewind { partition, epoch, checkpoint })
                }
                PartitionExit::Fault(fault) => {
                    self.operate(&fault.to_string(), Command::RaiseFault { partition, epoch, fault })
                }
                _ => continue,
            };
            return false;
        }
        view.partitions_of(id).next().is_some()
    }

    /// Reports what an instance has lost. True if there is something.
    async fn check(&mut self, at: &Name) -> bool {
        let (view, mut streams) = (self.replica.state.clone(), Vec::new());
        for stream in view.streams_using(&Endpoint { instance: at.clone(), topic: "orders".to_owned() }) {
            for queue in expected(&view, stream, at) {
                streams
                    .extend(queue.is_lost(&self.sink(queue.topic, &queue.queue)).await.unwrap().then_some(stream.id));
            }
        }
        !streams.is_empty()
            && self.operate(
                &format!("refill {at}"),
                Command::Recovery(RecoveryCommand::NoteLoss { instance: at.clone(), streams }),
            )
    }

    async fn compare(&mut self, link: &Link) {
        let view = self.replica.state.clone();
        let Some(stream) = view.streams_of_link(&link.spec.name).find(|stream| self.is_reachable(stream)) else {
            return;
        };
        let link = view.link_of_stream(stream).unwrap();
        let has_lost = self.check(link.standby()).await;
        let Some(pair) = pair(&view, link, stream).filter(|_| !has_lost) else { return };
        for feeder in feeders(&view, link, stream) {
            if !self.is_reachable(feeder) {
                self.operate("stop a feeder", Command::Recovery(RecoveryCommand::Compare { stream: feeder.id }));
            } else if !self.copy(feeder.id, 1_000).await {
                return;
            }
        }
        let streams = compare(self, &view, link, &pair).await.unwrap();
        self.operate(&format!("compare {}", link.spec.name), Command::Recovery(RecoveryCommand::Compared { streams }));
    }

    async fn work(&mut self, link: &Link, per_mille: u64) {
        self.discover(link);
        self.compare(link).await;
        for stream in Vec::from_iter(self.replica.state.streams_of_link(&link.spec.name).map(|stream| stream.id)) {
            self.copy(stream, per_mille).await;
        }
    }

    fn switch(&mut self, link: &Link, kind: OperationKind) {
        let (name, to) = (link.spec.name.clone(), link.standby().clone());
        let begin = Command::BeginOperation {
            link: name.clone(),
            kind,
            to,
            route_seconds: 0,
            lost_seconds: None,
            fenced: BTreeSet::new(),
        };
        if !self.lost.contains(link.standby()) && self.operate(&format!("{kind} {name}"), begin) {
            self.discover(&self.replica.state.links[&name].clone());
        }
    }

    fn decide(&mut self, link: &Link) {
        if link.undecided && !self.lost.contains(link.standby()) && !self.replica.state.is_comparing(link) {
            let (link, of) = (link.spec.name.clone(), link.standby().clone());
            self.operate(
                &format!("decide {link}"),
                Command::SkipUncopied { link, of, stretches: Vec::new(), is_decided: true },
            );
        }
    }

    async fn bring_back(&mut self, at: &Name) {
        let lengths = match self.random.within(0..3) {
            0 => vec![0; self.queues[at].len()],
            1 => self.backups.get(at).cloned().unwrap_or_default(),
            _ => Vec::new(),
        };
        self.backups.remove(at);
        self.events.push(format!("{at} returns, cut to {lengths:?}"));
        self.queues[at].iter().zip(lengths).for_each(|(sink, length)| sink.queue.truncate(length));
        self.check(at).await;
    }

    async fn step(&mut self) {
        let (link, primary) = (self.pick(self.links()).unwrap(), self.primaries().remove(0));
        let standby = link.standby().clone();
        match self.random.within(0..100) {
            0..25 => self.produce(&primary),
            25..28 => {
                self.lost.insert(primary);
                self.switch(&link, OperationKind::Failover);
            }
            28..38 if self.lost.contains(&primary) => self.switch(&link, OperationKind::Failover),
            28..32 if !link.undecided => {
                let streams =
                    self.replica.state.streams_from(&link.spec.name, &link.primary).next().map(|stream| stream.id);
                if let Some(stream) = streams
                    && self.copy(stream, 1_000).await
                {
                    self.switch(&link, OperationKind::Switchover);
                }
            }
            38..40 => _ = self.lost.insert(standby),
            40..52 if self.lost.remove(&standby) => self.bring_back(&standby).await,
            52..56 => self.decide(&link),
            56..60 => {
                _ = self.backups.insert(
                    standby.clone(),
                    self.queues[&standby].iter().map(|sink| sink.queue.records().len()).collect(),
                )
            }
            60..62 if self.lost.contains(&standby) => {
                let by = self.add_instance();
                self.operate("replace", Command::Recovery(RecoveryCommand::Replace { instance: standby, by }));
            }
            62..64 => {
                let other = self.pick(self.instances().into_iter().filter(|at| *at != standby).collect()).unwrap();
                self.link(other, standby);
            }
            _ => self.work(&link, 700).await,
        }
    }

    fn judge(&self) -> Result<(), String> {
        if self.primaries().len() != 1 {
            return Err(format!("breaks S1: {:?}", self.primaries()));
        }
        let twice = self
            .queues
            .keys()
            .find_map(|at| Some((at, self.held(at).windows(2).find(|pair| pair[0] == pair[1])?[0].clone())));
        twice.map_or(Ok(()), |twice| Err(format!("breaks S2: {twice:?}")))
    }

    async fn run(&mut self) -> Result<(), String> {
        for _ in 0..STEPS {
            self.step().await;
            self.judge()?;
        }
        self.lost.clear();
        self.events.push("all are back".to_owned());
        for _ in 0..8 {
            for id in Vec::from_iter(self.links().iter().map(|link| link.id)) {
                let link = self.replica.state.link_by_id(id).unwrap().clone();
                self.decide(&link);
                self.work(&link, 1_000).await;
                self.judge()?;
            }
        }
        let held = BTreeMap::from_iter(self.instances().into_iter().map(|at| (self.held(&at), at)));
        if held.len() == 1 {
            Ok(())
        } else {
            Err(format!("breaks S3: {:?}", Vec::from_iter(held.iter().map(|(bodies, at)| (at, bodies.len())))))
        }
    }
}

#[test]
fn every_shape_keeps_one_primary_and_each_message_once() {
    let run = |seed| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let mut world = World::new(seed);
        let (result, events) = (runtime.block_on(world.run()), world.events.join("\n"));
        result
            .map_err(|why| {
                format!("{events}\n{why}\nalone: CAUSEWAY_SIMULATION_FIRST={seed} CAUSEWAY_SIMULATION_SEEDS=1")
            })
            .map(|()| events)
    };
    let mut unseen = vec!["failover", "switchover", "refill", "replace", "spare", "follower", "refused", "decide"];
    let done =
        run_seeds(super::SEEDS, Duration::from_secs(3), run, |events| unseen.retain(|word| !events.contains(word)));
    assert!(
        done.unwrap_or_else(|violation| panic!("{violation}")) < super::SEEDS || unseen.is_empty(),
        "never happened: {unseen:?}"
    );
}
