//! The supervisor with the real state machine and a broker in memory, for what real brokers do not do on request: lose
//! the end of a queue, or expire its beginning. `tests/tests/buses` has the rest.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use std::sync::{Arc, Mutex};
use std::time::Duration;

use actix::Actor as _;
use causeway_api::bus::PutBus;
use causeway_api::bus_rule::PutRule;
use causeway_core::bus::{BusCommand, Decision, Object, Reader, ReaderId, Skip};
use causeway_core::clock::{BootClock, BootInstant};
use causeway_core::command::Command;
use causeway_core::delivery::ErrorsTolerance;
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
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::Buses;
use crate::settings::{Checker, shown_rule};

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
    buses: Arc<Buses>,
    lease: LeaseKeeper,
    id: ReaderId,
    _stop: watch::Sender<bool>,
    _folder: tempfile::TempDir,
}

impl Rig {
    /// `settings` are further members of the target.
    async fn start(settings: Value) -> Self {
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
        let mut target = json!({ "id": "out", "type": "rocketmq", "parameters": parameters });
        target.as_object_mut().unwrap().extend(settings.as_object().unwrap().clone());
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
        Self { stub, log, buses, lease, id, _stop: stop, _folder: folder }
    }

    /// Changes the rule as a client does: reads its settings, edits them, and sends them back.
    fn edit(&self, edit: impl FnOnce(&mut PutRule)) -> ErrorsTolerance {
        let view = self.log.view();
        let stored = view.catalog.rules.values().next().unwrap();
        let mut rule = shown_rule(&view, &stored.spec);
        edit(&mut rule);
        let object = Object::Rule(Arc::new(Checker::new(&self.buses, &view).rule(&rule).unwrap()));
        self.log.apply(Command::Bus(BusCommand::Put { object, expected: Some(stored.version), ends: [].into() }));
        self.log.view().catalog.target_of(&self.id).unwrap().errors_tolerance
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

    /// Waits for a stop, and skips it.
    async fn skip(&self) -> Skip {
        let at = self.wait(|reader| reader.stop.is_some()).await.stop.clone().unwrap().at;
        let (reader, decision) = (self.id.clone(), Decision::Skip);
        self.log.apply(Command::Bus(BusCommand::Decide { reader, at: at.clone(), decision }));
        at
    }

    /// The bodies at the target, once there are so many.
    async fn delivered(&self, count: u64) -> Vec<String> {
        self.wait(|reader| reader.progress.counts.delivered >= count).await;
        let body = |stored| String::from_utf8(decode_all(&stored).unwrap()[0].body.to_vec()).unwrap();
        self.stub.store().stored("out", 0).into_iter().map(body).collect()
    }
}

fn dead_letters() -> Value {
    json!({ "instance": "here", "topic": "failed" })
}

#[test]
fn events_that_expired_stop_a_target_until_they_are_skipped_whatever_failures_it_tolerates() {
    actix::System::new().block_on(async {
        for settings in [json!({}), json!({ "dead_letters": dead_letters() }), json!({ "errors_tolerance": "all" })] {
            let mut rig = Rig::start(settings).await;
            rig.append(&["a", "b", "c"]).await;
            rig.stub.store().expire(BUS, 0, 2);
            rig.grant_lease();
            assert_eq!((rig.skip().await.offsets, rig.delivered(1).await), (0..2, vec!["c".to_owned()]));
        }
    });
}

#[test]
fn a_source_stops_at_expired_messages_until_it_may_continue() {
    actix::System::new().block_on(async {
        let mut rig = Rig::start(json!({})).await;
        rig.stub.store().create_topic("in", 1);
        (0..3).for_each(|_| _ = rig.stub.store().append("in", 0, b"text", b""));
        rig.stub.store().expire("in", 0, 2);
        rig.grant_lease();
        rig.id = ReaderId::Source(name("in"));
        let put = |on_loss: &str| {
            let origin = json!({ "instance": "here", "topic": "in" });
            let source = json!({ "name": "in", "bus": "shop", "rocketmq": origin, "on_loss": on_loss });
            let (view, ends) = (rig.log.view(), [("stub/0".to_owned(), 0)].into());
            let source = Checker::new(&rig.buses, &view).source(&serde_json::from_value(source).unwrap()).unwrap();
            let (object, expected) = (Object::Source(Arc::new(source)), view.catalog.get(&rig.id.object()));
            rig.log.apply(Command::Bus(BusCommand::Put {
                object,
                expected: expected.map(|(_, version)| version),
                ends,
            }));
        };
        put("stop");
        let epoch = rig.log.view().readers[&rig.id].epoch;
        rig.log.apply(Command::Bus(BusCommand::Assign { reader: rig.id.clone(), epoch, node: ME }));
        let stopped = rig.wait(|reader| reader.stop.is_some()).await;
        assert_eq!((stopped.stop.clone().unwrap().at.offsets, stopped.progress.counts.delivered), (0..2, 0));
        put("continue");
        assert_eq!(rig.wait(|reader| reader.progress.counts.delivered == 1).await.progress.counts.missing, 2);
    });
}

#[test]
fn a_default_tolerance_follows_the_dead_letters_and_a_chosen_one_stays() {
    use ErrorsTolerance::{All, None as Stops};
    actix::System::new().block_on(async {
        for (chosen, expected) in [(None, [All, Stops]), (Some(Stops), [Stops; 2]), (Some(All), [All; 2])] {
            let rig = Rig::start(json!({ "errors_tolerance": chosen })).await;
            let added = rig.edit(|rule| rule.targets[0].dead_letters = serde_json::from_value(dead_letters()).unwrap());
            assert_eq!([added, rig.edit(|rule| rule.targets[0].dead_letters = None)], expected, "{chosen:?}");
        }
    });
}

#[test]
fn a_tolerant_target_counts_what_expired_and_what_is_no_event() {
    actix::System::new().block_on(async {
        let mut rig = Rig::start(json!({ "errors_tolerance": "all", "on_loss": "continue" })).await;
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
            let mut rig = Rig::start(json!({})).await;
            rig.grant_lease();
            rig.append(&["a", "b", "c"]).await;
            rig.wait(|reader| reader.progress.positions["stub/0"].next == 3).await;
            rig.lease.revoke();
            rig.stub.drop_connections();
            rig.stub.store().truncate(BUS, 0, 2);
            rig.append(later).await;
            rig.grant_lease();
            assert_eq!(rig.skip().await, Skip::replacement("stub/0", 3));
            let all = [&["a", "b", "c", "a"], later].concat();
            assert_eq!(rig.delivered(u64::try_from(all.len()).unwrap()).await, all);
        }
    });
}

#[test]
fn a_skipped_offset_is_read_when_its_queue_has_another_event_there() {
    actix::System::new().block_on(async {
        let mut rig = Rig::start(json!({})).await;
        rig.stub.store().append(BUS, 0, b"no event", b"");
        rig.append(&["a"]).await;
        rig.grant_lease();
        rig.skip().await;
        rig.wait(|reader| reader.progress.positions["stub/0"].next == 2).await;
        rig.stub.store().truncate(BUS, 0, 2);
        rig.append(&["x"]).await;
        rig.stub.drop_connections();
        assert!(rig.skip().await.is_replacement());
        assert_eq!(rig.delivered(2).await, ["a", "x"]);
    });
}

#[test]
fn nothing_is_delivered_without_a_lease() {
    actix::System::new().block_on(async {
        let mut rig = Rig::start(json!({})).await;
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

#[test]
fn a_schedule_makes_up_old_times_or_stops_unless_it_may_continue() {
    // The log of the rig has its entries in January 1970, so all times since then were missed.
    let begin = async |cron: &str, on_loss: &str| {
        let mut rig = Rig::start(json!({})).await;
        rig.grant_lease();
        rig.id = ReaderId::Source(name("clock"));
        let source = json!({ "name": "clock", "bus": "shop", "schedule": { "cron": cron }, "on_loss": on_loss });
        let view = rig.log.view();
        let source = Checker::new(&rig.buses, &view).source(&serde_json::from_value(source).unwrap()).unwrap();
        let object = Object::Source(Arc::new(source));
        rig.log.apply(Command::Bus(BusCommand::Put { object, expected: None, ends: [].into() }));
        let epoch = rig.log.view().readers[&rig.id].epoch;
        rig.log.apply(Command::Bus(BusCommand::Assign { reader: rig.id.clone(), epoch, node: ME }));
        rig
    };
    actix::System::new().block_on(async {
        let (yearly, daily) = ("0 0 0 1 7 *", "0 0 12 * * *");
        let rig = begin(yearly, "stop").await;
        assert_eq!(rig.wait(|reader| reader.progress.counts.delivered >= 50).await.progress.counts.missing, 0);
        let rig = begin(yearly, "continue").await;
        assert!(rig.wait(|reader| reader.progress.counts.missing >= 50).await.progress.counts.delivered <= 1);
        let rig = begin(daily, "stop").await;
        let skipped = rig.skip().await.offsets;
        let has_passed = |reader: &Reader| reader.progress.positions.values().any(|at| at.next > skipped.end);
        let counts = rig.wait(has_passed).await.progress.counts;
        assert_eq!((counts.dropped, counts.missing), (skipped.end.abs_diff(skipped.start), 0));
        assert!(counts.dropped > 10_000 && counts.delivered <= 1, "{counts:?}");
    });
}
