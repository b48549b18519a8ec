//! The supervisor with the real state machine and a broker in memory, for what real brokers do not do on request: lose
//! the end of a queue, or expire its beginning. `tests/tests/buses` has the rest.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use std::sync::{Arc, Mutex};
use std::time::Duration;

use actix::Actor as _;
use causeway_api::bus::PutBus;
use causeway_core::bus::{BusCommand, Decision, Object, Reader, ReaderId};
use causeway_core::clock::{BootClock, BootInstant};
use causeway_core::command::Command;
use causeway_core::ids::{ClusterId, InstanceIdentity};
use causeway_core::instance::InstanceSpec;
use causeway_core::outcome::Outcome;
use causeway_core::state::State;
use causeway_replication::lease::LeaseKeeper;
use causeway_rocketmq::stub::{Stub, StubOptions};
use causeway_rocketmq::wire::record::decode_all;
use causeway_runtime::connections::ClientPool;
use causeway_runtime::connections::settings::ConnectionSettings;
use causeway_runtime::proposer::Proposer;
use causeway_runtime::readers::Readers;
use causeway_runtime::secrets::SecretStore;
use causeway_runtime::supervisor::checkpoint_keeper::{Keeping, keep};
use causeway_runtime::supervisor::launch::{Shared, launch};
use causeway_runtime::supervisor::partition_supervisor::{Deps, PartitionSupervisor};
use causeway_test_support::replica::{ME, Replica, name};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::Buses;
use crate::settings::Checker;

const BUS: &str = "CAUSEWAY_BUS_shop";

#[derive(Clone)]
struct Log(Arc<(Mutex<Replica>, watch::Sender<Arc<State>>)>);

impl Log {
    fn apply(&self, command: Command) -> Outcome {
        let mut replica = self.0.0.lock().unwrap();
        let outcome = replica.apply(command);
        self.0.1.send_replace(Arc::new(replica.state.clone()));
        outcome
    }
}

impl Proposer for Log {
    type Error = !;

    async fn propose(&self, command: Command) -> Result<Outcome, !> {
        Ok(self.apply(command))
    }

    fn view(&self) -> Arc<State> {
        Arc::clone(&self.0.1.borrow())
    }

    fn watch(&self) -> watch::Receiver<Arc<State>> {
        self.0.1.subscribe()
    }
}

/// A bus with one queue, and a target that writes the id of each event to the topic `out`. It has no lease at first.
struct Rig {
    stub: Stub,
    log: Log,
    lease: LeaseKeeper,
    id: ReaderId,
    _stop: watch::Sender<bool>,
    _folder: tempfile::TempDir,
}

impl Rig {
    async fn start(tolerance: &str) -> Self {
        let (stub, folder) = (Stub::start(StubOptions::default()).await.unwrap(), tempfile::tempdir().unwrap());
        [BUS, "out"].into_iter().for_each(|topic| stub.store().create_topic(topic, 1));
        let log = Log(Arc::new((Mutex::default(), watch::Sender::default())));
        log.apply(Command::Initialise { cluster: ClusterId(1) });
        log.apply(Command::NodeStarted { node: ME, name: name("node"), region: name("here") });
        let instance = InstanceSpec::new(name("here"), name("here"), vec![stub.address()]);
        log.apply(Command::put_instance(instance, InstanceIdentity(1), None));
        let secrets = Arc::new(SecretStore::open(folder.path()).unwrap());
        let pool =
            Arc::new(ClientPool::new(log.watch(), Arc::clone(&secrets), ConnectionSettings::default(), name("here")));
        let buses = Arc::new(Buses::new(log.watch(), Arc::clone(&pool), secrets));
        let put = |object| {
            log.apply(Command::Bus(BusCommand::Put { object, expected: None, ends: [("stub/0".to_owned(), 0)].into() }))
        };
        let bus = PutBus { traces: false, ..PutBus::new("shop", "here") };
        put(Object::Bus(Arc::new(Checker::new(&buses, &log.view()).bus(&bus).unwrap())));
        let parameters = json!({ "instance": "here", "topic": "out", "body": { "path": "$.id" } });
        let target =
            json!({ "id": "out", "type": "rocketmq", "errors_tolerance": tolerance, "parameters": parameters });
        let rule = serde_json::from_value(json!({ "bus": "shop", "name": "all", "targets": [target] })).unwrap();
        put(Object::Rule(Arc::new(Checker::new(&buses, &log.view()).rule(&rule).unwrap())));
        let (id, epoch) = log.view().readers.iter().map(|(id, reader)| (id.clone(), reader.epoch)).next().unwrap();
        log.apply(Command::Bus(BusCommand::Assign { reader: id.clone(), epoch, node: ME }));
        let (lease, interval) = (
            LeaseKeeper::new(BootClock::driven_by(|| BootInstant::from_nanos(1)), Duration::ZERO),
            Duration::from_millis(10),
        );
        let (shared, progress) = (Shared::new(pool, Arc::default()), Arc::default());
        let (stop, stopped) = watch::channel(false);
        actix::spawn(keep(
            Keeping { me: ME, proposer: log.clone(), progress: Arc::clone(&progress), interval },
            stopped,
        ));
        PartitionSupervisor::new(Deps {
            me: ME,
            proposer: log.clone(),
            readers: Readers::new(&shared, log.watch(), Arc::clone(&buses).work()),
            shared,
            lease: lease.lease(),
            board: Arc::default(),
            progress,
            arbiters: Vec::new(),
            launcher: Arc::new(launch),
        })
        .start();
        Self { stub, log, lease, id, _stop: stop, _folder: folder }
    }

    fn grant_lease(&mut self) {
        self.lease.renew(BootInstant::from_nanos(1).saturating_add(Duration::from_secs(3_600)));
    }

    /// Stores events with these ids, later than all before.
    async fn append(&self, ids: &[&str]) {
        sleep(Duration::from_millis(2)).await;
        for id in ids {
            self.stub.store().append(BUS, 0, json!({ "id": id }).to_string().as_bytes(), b"").unwrap();
        }
        self.stub.wake();
    }

    async fn wait(&self, wanted: impl Fn(&Reader) -> bool) -> Arc<Reader> {
        let mut view = self.log.watch();
        let found = timeout(Duration::from_secs(30), view.wait_for(|view| wanted(&view.readers[&self.id]))).await;
        assert!(found.map(drop).is_ok(), "{:?}", self.log.view().readers);
        Arc::clone(&self.log.view().readers[&self.id])
    }

    /// The bodies at the target, once there are so many.
    async fn delivered(&self, count: u64) -> Vec<String> {
        self.wait(|reader| reader.progress.counts.delivered >= count).await;
        let body = |stored| String::from_utf8(decode_all(&stored).unwrap()[0].body.to_vec()).unwrap();
        self.stub.store().stored("out", 0).into_iter().map(body).collect()
    }
}

#[test]
fn events_that_expired_stop_a_strict_target_until_they_are_skipped() {
    actix::System::new().block_on(async {
        let mut rig = Rig::start("none").await;
        rig.append(&["a", "b", "c"]).await;
        rig.stub.store().expire(BUS, 0, 2);
        rig.grant_lease();
        let at = rig.wait(|reader| reader.stop.is_some()).await.stop.clone().unwrap().at;
        assert_eq!((at.offsets.clone(), rig.delivered(0).await.len()), (0..2, 0));
        rig.log.apply(Command::Bus(BusCommand::Decide { reader: rig.id.clone(), at, decision: Decision::Skip }));
        assert_eq!(rig.delivered(1).await, ["c"]);
    });
}

#[test]
fn a_tolerant_target_counts_what_expired_and_what_is_no_event() {
    actix::System::new().block_on(async {
        let mut rig = Rig::start("all").await;
        rig.append(&["a", "b", "c"]).await;
        rig.stub.store().append(BUS, 0, b"from another producer", b"");
        rig.append(&["d"]).await;
        rig.stub.store().expire(BUS, 0, 2);
        rig.grant_lease();
        assert_eq!(rig.delivered(2).await, ["c", "d"]);
        let counts = rig.wait(|_| true).await.progress.counts;
        assert_eq!((counts.missing, counts.dropped), (2, 1));
    });
}

/// As after a slave was promoted: the offsets of delivered events hold other events.
#[test]
fn no_event_is_passed_when_a_queue_has_lost_its_end() {
    actix::System::new().block_on(async {
        for later in [&["x"][..], &["x", "y", "z"]] {
            let mut rig = Rig::start("none").await;
            rig.grant_lease();
            rig.append(&["a", "b", "c"]).await;
            rig.wait(|reader| reader.progress.positions["stub/0"].next == 3).await;
            rig.lease.revoke();
            rig.stub.drop_connections();
            rig.stub.store().truncate(BUS, 0, 2);
            rig.append(later).await;
            rig.grant_lease();
            let all = [&["a", "b", "c", "a"], later].concat();
            assert_eq!(rig.delivered(u64::try_from(all.len()).unwrap()).await, all);
        }
    });
}

#[test]
fn a_skipped_offset_is_read_when_its_queue_has_another_event_there() {
    actix::System::new().block_on(async {
        let mut rig = Rig::start("none").await;
        rig.stub.store().append(BUS, 0, b"no event", b"");
        rig.append(&["a"]).await;
        rig.grant_lease();
        let at = rig.wait(|reader| reader.stop.is_some()).await.stop.clone().unwrap().at;
        rig.log.apply(Command::Bus(BusCommand::Decide { reader: rig.id.clone(), at, decision: Decision::Skip }));
        rig.wait(|reader| reader.progress.positions["stub/0"].next == 2).await;
        rig.stub.store().truncate(BUS, 0, 2);
        rig.append(&["x"]).await;
        rig.stub.drop_connections();
        assert_eq!(rig.delivered(2).await, ["a", "x"]);
    });
}

#[test]
fn nothing_is_delivered_without_a_lease() {
    actix::System::new().block_on(async {
        let mut rig = Rig::start("none").await;
        rig.grant_lease();
        rig.append(&["a"]).await;
        rig.wait(|reader| reader.progress.positions["stub/0"].next == 1).await;
        rig.lease.revoke();
        rig.append(&["b"]).await;
        sleep(Duration::from_millis(500)).await;
        assert_eq!(rig.delivered(1).await, ["a"]);
        rig.grant_lease();
        assert_eq!(rig.delivered(2).await, ["a", "b"]);
    });
}
