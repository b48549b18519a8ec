//! One run: an operator moves a link there and back while servers and nodes fail.

mod endings;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::BytesMut;
use causeway_cluster::sim::Random;
use causeway_core::command::{Command, NewPartition};
use causeway_core::ids::{NodeId, Timestamp};
use causeway_core::link::{FoundTopic, Link};
use causeway_core::name::Name;
use causeway_core::operation::{OperationCommand, OperationKind, OperationStep};
use causeway_core::outcome::Outcome;
use causeway_core::state::State;
use causeway_core::topic::{Endpoint, QueueId};
use causeway_host::simulation::{Incoming, Network, Stream, set_network};
use causeway_replication::lease::Lease;
use causeway_rocketmq::wire::frame::{self, Frame, Serialization};
use causeway_runtime::connections::ClientPool;
use causeway_runtime::connections::settings::ConnectionSettings;
use causeway_runtime::proposer::Proposer;
use causeway_runtime::secrets::SecretStore;
use causeway_test_support::replica::checkpoint;
use causeway_test_support::two_streams::{Replica, name, with_a_link};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::sync::watch;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use super::servers::{BROKERS, Fault, Instance, NAME_SERVERS, TOPICS};
use crate::links::liveness::answering_brokers;
use crate::moves::deadline::enforce;
use crate::moves::driver::{SwitchoverDriver, conduct};

/// Seconds with faults and new moves, and further seconds in which the last move has to end.
const STORMY: u64 = 120;
const CALM: u64 = 150;

/// Longest fault, in seconds.
const LONGEST_FAULT: u64 = 40;

struct World {
    began: Instant,
    random: Random,
    replica: Replica,
    view: watch::Sender<Arc<State>>,
    instances: BTreeMap<Name, Instance>,
    /// Start of the last move.
    moved: Instant,
    events: Vec<String>,
}

#[derive(Clone)]
struct Shared(Arc<Mutex<World>>);

impl Shared {
    fn get(&self) -> MutexGuard<'_, World> {
        self.0.lock().unwrap()
    }
}

impl Proposer for Shared {
    type Error = &'static str;

    async fn propose(&self, command: Command) -> Result<Outcome, Self::Error> {
        let delay = self.get().random.within(1..300);
        sleep(Duration::from_millis(delay)).await;
        let mut world = self.get();
        if world.random.chance(100) { Err("lost") } else { Ok(world.apply(command)) }
    }

    fn view(&self) -> Arc<State> {
        Arc::clone(&self.get().view.borrow())
    }

    fn watch(&self) -> watch::Receiver<Arc<State>> {
        self.get().view.subscribe()
    }
}

impl World {
    fn new(seed: u64) -> Self {
        let instances =
            [("qingdao", true), ("hohhot", false)].map(|(at, is_open)| (name(at), Instance::new(at, is_open)));
        let mut replica = Replica::default();
        (replica.state, replica.index) = (with_a_link(), 100);
        let link = replica.state.links[&name("dr")].clone();
        for (at, instance) in &instances {
            replica.state.instances.get_mut(at).unwrap().spec.name_servers =
                NAME_SERVERS.map(|server| instance.address(server)).into();
            for topic in TOPICS {
                let [source, target] =
                    [at, link.other_instance(at)].map(|at| Endpoint { instance: at.clone(), topic: topic.to_owned() });
                replica.apply(Command::FollowTopic {
                    link: link.id,
                    found: FoundTopic { topic: topic.to_owned(), source, target },
                });
            }
        }
        for stream in Vec::from_iter(replica.state.streams_of_link(&link.spec.name).map(|stream| stream.id)) {
            let queues = BROKERS.map(|broker| QueueId { broker: broker.to_owned(), queue: 0 });
            let partitions = queues.map(|queue| NewPartition { source: queue.clone(), target: queue }).into();
            replica.apply(Command::AddPartitions { stream, partitions });
        }
        let (began, view) = (Instant::now(), watch::Sender::new(Arc::new(replica.state.clone())));
        Self {
            began,
            random: Random::new(seed),
            replica,
            view,
            instances: instances.into(),
            moved: began,
            events: Vec::new(),
        }
    }

    fn link(&self) -> Link {
        self.replica.state.links[&name("dr")].clone()
    }

    fn note(&mut self, event: &str) {
        self.events.push(format!("{:?} {event}", self.began.elapsed()));
    }

    fn expect(&mut self, holds: bool, invariant: &str) {
        if !holds {
            self.note(&format!("breaks {invariant}"));
        }
    }

    fn publish(&self) {
        self.view.send_replace(Arc::new(self.replica.state.clone()));
    }

    fn is_closed(&self, at: &Name) -> bool {
        self.instances[at].brokers.values().all(|table| TOPICS.iter().all(|topic| !table.topics[*topic].is_open))
    }

    fn is_copied(&self, from: &Name) -> bool {
        let state = &self.replica.state;
        state.streams_from(&name("dr"), from).all(|stream| {
            state.partitions_of(stream.id).all(|(id, partition)| {
                let end = self.instances[from].brokers[&*id.source.broker].topics[&stream.spec.source.topic].end;
                partition.checkpoint.as_ref().is_some_and(|checkpoint| checkpoint.source_next == end)
            })
        })
    }

    fn apply(&mut self, command: Command) -> Outcome {
        if matches!(command, Command::Operation(OperationCommand::Expire { .. })) {
            self.note("deadline");
        }
        let (before, outcome) = (self.link(), self.replica.apply(command));
        self.publish();
        let link = self.link();
        match &link.operation {
            Some(operation) => {
                self.note(&format!(
                    "{} to {}: {:?} {:?}",
                    operation.kind, operation.to, operation.step, operation.waits_for
                ));
                if operation.kind == OperationKind::Switchover && link.primary != before.primary {
                    self.expect(self.is_closed(&before.primary) && self.is_copied(&before.primary), "D2");
                }
            }
            None if is_busy(&before) && !is_busy(&link) => {
                self.note("the move ends");
                let Instance { brokers, registered, .. } = &self.instances[&link.primary];
                let is_open = brokers
                    .values()
                    .chain(registered.values())
                    .flat_map(|table| table.topics.values())
                    .all(|topic| topic.is_open);
                self.expect(is_open && self.is_closed(link.standby()), "D3");
            }
            None => {}
        }
        outcome
    }

    fn answer(&mut self, at: &Name, server: &'static str, asked: &Frame) -> Frame {
        if asked.fields.get("topicFilterType") == Some("MULTI_TAG") {
            self.note(&format!("repair at {at}"));
        }
        if asked.fields.get("perm") == Some("4")
            && let Some(operation) = self.link().operation
            && operation.kind == OperationKind::Switchover
        {
            let standby = &self.instances[&operation.to];
            let is_unfit = standby.faults.iter().any(|(server, (fault, time))| {
                let is_harmless = *fault == Fault::Stale || *fault == Fault::Down && NAME_SERVERS.contains(server);
                !is_harmless && time.contains(&self.moved) && time.contains(&Instant::now())
            });
            self.expect(!is_unfit || operation.to == *at, "D1");
        }
        self.instances.get_mut(at).unwrap().answer(server, asked)
    }

    /// Producers send to open topics, and copying catches up now and then.
    fn flow(&mut self, owner: NodeId) {
        let view = Arc::clone(&self.view.borrow());
        for stream in view.streams_of_link(&name("dr")) {
            let Endpoint { instance, topic } = &stream.spec.source;
            for (id, _) in view.partitions_of(stream.id) {
                let can_copy = self.instances.values().all(|instance| instance.fault(&id.source.broker).is_none());
                let table = self.instances.get_mut(instance).unwrap().brokers.get_mut(&*id.source.broker).unwrap();
                let (topic, partition) =
                    (table.topics.get_mut(topic).unwrap(), self.replica.state.partitions.get_mut(id).unwrap());
                topic.end += i64::from(topic.is_open);
                partition.owner = Some(owner);
                if can_copy && self.random.chance(300) {
                    partition.checkpoint = Some(checkpoint(1, topic.end));
                }
            }
        }
        self.publish();
    }

    fn spoil(&mut self) {
        let at = name(self.random.pick(&["qingdao", "hohhot"]).unwrap());
        let (servers, faults): (_, &[Fault]) = match self.random.chance(400) {
            true => (BROKERS, &[Fault::Silent, Fault::Down, Fault::Full]),
            false => (NAME_SERVERS, &[Fault::Silent, Fault::Down, Fault::Empty, Fault::Stale, Fault::Stale]),
        };
        let (server, fault) = (self.random.pick(&servers).unwrap(), self.random.pick(faults).unwrap());
        let seconds = self.random.within(1..LONGEST_FAULT);
        self.note(&format!("{server} of {at} is {fault:?} for {seconds} s"));
        self.instances.get_mut(&at).unwrap().spoil(server, fault, Instant::now() + Duration::from_secs(seconds));
    }

    fn operate(&mut self) {
        let (link, dr) = (self.link(), name("dr"));
        let switching = link.operation.as_ref().filter(|operation| operation.kind == OperationKind::Switchover);
        let kind = match () {
            () if self.random.chance(10) => OperationKind::Failover,
            () if switching.is_some_and(|operation| operation.step != OperationStep::Opening)
                && self.random.chance(20) =>
            {
                self.note("abort");
                return drop(self.apply(Command::AbortOperation { link: dr }));
            }
            () if link.operation.is_some() => return,
            () if link.undecided => {
                let of = link.standby().clone();
                return drop(self.apply(Command::SkipUncopied {
                    link: dr,
                    of,
                    stretches: Vec::new(),
                    is_decided: true,
                }));
            }
            () if self.random.chance(200) => OperationKind::Switchover,
            () => return,
        };
        let (to, route_seconds) = (link.standby().clone(), self.random.pick(&[0, 5]).unwrap());
        let deadline = self.random.pick(&[20, 600]);
        self.begin(kind, to, route_seconds, deadline);
    }

    fn begin(&mut self, kind: OperationKind, to: Name, route_seconds: u32, deadline: Option<u32>) {
        self.moved = Instant::now();
        let begin = Command::BeginOperation {
            link: name("dr"),
            kind,
            to,
            route_seconds,
            lost_seconds: None,
            fenced: BTreeSet::new(),
        };
        self.apply(begin.with_deadline(deadline));
    }
}

fn is_busy(link: &Link) -> bool {
    link.operation.is_some() || link.unopened().is_some()
}

impl Network for Shared {
    fn connect(&self, address: &str) -> std::io::Result<Box<dyn Stream>> {
        Ok(Box::new(connect(self, address).ok_or(std::io::ErrorKind::ConnectionRefused)?))
    }

    fn listen(&self, _: std::net::SocketAddr) -> Incoming {
        unreachable!("drivers only connect")
    }
}

fn connect(world: &Shared, address: &str) -> Option<DuplexStream> {
    let at = name(address.split('.').nth(1)?);
    let server = BROKERS.into_iter().chain(NAME_SERVERS).find(|server| address.starts_with(server))?;
    let is_down = world.get().instances[&at].fault(server) == Some(Fault::Down);
    (!is_down).then(|| {
        let (near, far) = tokio::io::duplex(1 << 16);
        tokio::spawn(serve(world.clone(), at, server, far));
        near
    })
}

async fn serve(world: Shared, at: Name, server: &'static str, mut stream: DuplexStream) -> Option<()> {
    let mut received = BytesMut::new();
    while stream.read_buf(&mut received).await.ok()? > 0 {
        let mut answers = BytesMut::new();
        while let Some(bytes) = frame::split(&mut received, 1 << 16).unwrap() {
            let mut world = world.get();
            match world.instances[&at].fault(server) {
                Some(Fault::Down) => return None,
                Some(Fault::Silent) => {}
                _ => frame::encode(
                    &world.answer(&at, server, &frame::decode(bytes).unwrap()),
                    Serialization::RocketMq,
                    &mut answers,
                )
                .unwrap(),
            }
        }
        sleep(Duration::from_millis(70)).await;
        stream.write_all(&answers).await.ok()?;
    }
    None
}

/// Asks an instance again and again whether it is lost.
async fn observe(world: Shared, pool: Arc<ClientPool>, at: Name) {
    loop {
        let (began, answering) = (Instant::now(), answering_brokers(&pool, &world.view(), &at).await);
        let is_sound = |broker| world.get().instances[&at].faults.get(broker).is_none_or(|(_, time)| time.end < began);
        let holds = answering.is_ok() || !BROKERS.into_iter().any(is_sound);
        world.get().expect(holds, "D5");
        sleep(Duration::from_secs(7)).await;
    }
}

fn pool(shared: &Shared, secrets: &Arc<SecretStore>) -> Arc<ClientPool> {
    let pool = ClientPool::new(shared.watch(), Arc::clone(secrets), ConnectionSettings::default(), name("here"));
    // Made here, because the pool would make them on another thread.
    ["qingdao", "hohhot"].iter().for_each(|at| drop(pool.client(&name(at)).unwrap()));
    Arc::new(pool)
}

async fn node(proposer: Shared, me: NodeId, instances: Arc<ClientPool>) {
    let timer = enforce(proposer.clone(), Timestamp(0));
    tokio::join!(timer, conduct(SwitchoverDriver { proposer, me, lease: Lease::unlimited(), instances }));
}

/// Returns the events of the run.
pub(super) async fn run(seed: u64) -> Vec<String> {
    let (shared, folder) = (Shared(Arc::new(Mutex::new(World::new(seed)))), tempfile::tempdir().unwrap());
    let (network, names) = (shared.clone(), [name("qingdao"), name("hohhot")]);
    set_network(Some(std::rc::Rc::new(network)));
    let secrets = Arc::new(SecretStore::open(folder.path()).unwrap());
    let pool = || pool(&shared, &secrets);
    let start = |me| spawn_local(node(shared.clone(), me, pool()));
    let (mut owner, mut nodes) = (NodeId(1), BTreeMap::from([NodeId(1), NodeId(2)].map(|me| (me, start(me)))));
    names.iter().for_each(|at| drop(spawn_local(observe(shared.clone(), pool(), at.clone()))));
    for second in 0..STORMY + CALM {
        // Out of step with the drivers, so that faults meet all parts of an attempt.
        sleep(Duration::from_millis(1_037)).await;
        if second < STORMY && shared.get().random.chance(20) {
            nodes.insert(owner, start(owner)).unwrap().abort();
        }
        let mut world = shared.get();
        if second < STORMY {
            if world.random.chance(30) {
                owner = NodeId(3 - owner.0);
                world.note("takeover");
            }
            if world.random.chance(100) {
                world.spoil();
            }
            world.operate();
        } else if !is_busy(&world.link()) {
            break;
        }
        if second % 10 == 0 {
            world.instances.values_mut().for_each(Instance::register_all);
        }
        world.flow(owner);
    }
    let mut world = shared.get();
    let has_ended = !is_busy(&world.link());
    world.expect(has_ended, "D4");
    std::mem::take(&mut world.events)
}
