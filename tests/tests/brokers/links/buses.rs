//! A bus under load follows its link: a switchover and back, a lost region, a failover and the return. Three nodes,
//! and two masters on each side.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{JoinHandle, sleep};
use std::time::{Duration, Instant};

use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::events::{Publisher, stored, wait_status};
use causeway_tests::java;
use causeway_tests::members::{Members, succeeded};
use causeway_tests::process::Process;
use causeway_tests::scenario::node::{Node, NodeSettings};
use causeway_tests::shop::accepting;
use causeway_tests::soak::links::journal;
use causeway_tests::web::{Response, Web};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{LINK, READINESS, STATUS_TIMEOUT, check, wait};

const REGIONS: [&str; 2] = ["qingdao", "hohhot"];
const KEYS: usize = 3;

struct World {
    nodes: Members,
    clusters: [Cluster; 2],
    /// Two targets, an event stream on the source's topic, and the target of a rule that is disabled for a while.
    fast: Web,
    late: Web,
    direct: Web,
    resting: Web,
    /// While this is set, `late` refuses everything.
    is_late: Arc<AtomicBool>,
    /// Events with a lower number were acknowledged.
    put: Arc<AtomicUsize>,
    /// Numbers of the acknowledged messages of the source's topic.
    produced: BTreeSet<i64>,
    folder: TempDir,
}

impl World {
    fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let clusters = REGIONS.map(|name| {
            Cluster::start(ClusterSettings {
                name: name.to_owned(),
                ..ClusterSettings::several_masters(Version::V5_5_0)
            })
        });
        clusters[0].admin().create_topic("orders-0", 1);
        clusters[0].admin().create_topic("paid", 4);
        let nodes = Members::found(folder.path(), &["qingdao", "hohhot", "hohhot"], &NodeSettings::default());
        REGIONS.iter().zip(&clusters).for_each(|(name, cluster)| nodes.node(1).register(name, &cluster.access()));
        let is_late = Arc::<AtomicBool>::default();
        let refuses = Arc::clone(&is_late);
        let late = Web::start(move |_| Response::new(if refuses.load(Ordering::Relaxed) { 503 } else { 200 }, ""));
        let (fast, direct, resting, put) = (accepting(), accepting(), accepting(), Arc::default());
        let world =
            Self { nodes, clusters, fast, late, direct, resting, is_late, put, produced: BTreeSet::new(), folder };
        world.run("bus create shop --instance qingdao --queues 2");
        world.run("rule create shop/all");
        world.run("rule create shop/resting");
        world.run("target create shop/all/topic --type rocketmq --set instance=qingdao --set topic=paid");
        for (command, web) in [
            ("target create shop/all/fast", &world.fast),
            ("target create shop/all/late", &world.late),
            ("target create shop/resting/resting", &world.resting),
            ("event-stream create direct --rocketmq qingdao/orders-0", &world.direct),
        ] {
            world.run(&format!("target allow {}", web.address()));
            world.run(&format!("{command} --type http --set url={}", web.url("/")));
        }
        world.run("rule disable shop/resting");
        world.run("source create orders --bus shop --rocketmq qingdao/orders-0");
        world.run("link create dr --from qingdao --to hohhot");
        world
    }

    fn node(&self) -> &Node {
        self.nodes.node(1)
    }

    fn run(&self, command: &str) -> String {
        println!("causeway {command}");
        succeeded(&self.node().command(&command.split(' ').collect::<Vec<_>>()))
    }

    fn wait_streams(&self, count: usize) {
        wait(self.node(), LINK, "all streams", |link| {
            link["operation"].is_null() && link["figures"]["stream_states"]["running"] == count
        });
    }

    fn switch_over(&self, to: &str) {
        self.run(&format!("link switchover dr --to {to} --route-seconds 2"));
        self.wait_at(to);
    }

    fn wait_at(&self, instance: &str) {
        for name in ["fast", "late", "topic", "orders", "direct"] {
            wait_status(self.node(), name, instance, |status| status["instance"] == instance);
        }
    }

    /// Puts an event of each key at one node after the other, each until it is acknowledged. Returns the failures.
    fn publish(&self, is_over: Arc<AtomicBool>) -> JoinHandle<usize> {
        let nodes = [0, 1, 2].map(|place| self.nodes.node(place).address().to_owned());
        let (publisher, put) = (Publisher::new(self.node().token()), Arc::clone(&self.put));
        std::thread::spawn(move || {
            let mut failures = 0;
            for node in nodes.iter().cycle().take_while(|_| !is_over.load(Ordering::Relaxed)) {
                let event = |number: usize| {
                    let (id, key) = (format!("put-{number}"), (number % KEYS).to_string());
                    json!({ "id": id, "source": "test", "type": "paid", "partitionkey": key, "data": number })
                };
                let events: Value = (put.load(Ordering::Relaxed)..).take(KEYS).map(event).collect();
                match publisher.put(node, "shop", &events.to_string()) {
                    Ok(()) => _ = put.fetch_add(KEYS, Ordering::Relaxed),
                    Err(_) => failures += 1,
                }
                sleep(Duration::from_millis(400));
            }
            failures
        })
    }

    /// Runs `course` while events are put, and a producer sends at whichever instance is open. Returns the failed puts.
    fn under_load(&mut self, first: u32, course: impl FnOnce(&mut Self)) -> usize {
        let producers = [0, 1].map(|region| {
            let path = self.folder.path().join(format!("sent-{region}-{first}"));
            let mut command = java::program("RovingProduce", &self.clusters[region].access());
            command.args(["--topics", "1", "--rate", "5", "--route-poll", "1000", "--out"]).arg(&path);
            command.args(["--parity", &region.to_string(), "--first", &first.to_string()]);
            (Process::start("RovingProduce", command, &path.with_extension("log")), path)
        });
        let is_over = Arc::<AtomicBool>::default();
        let publishing = self.publish(Arc::clone(&is_over));
        self.wait_for_messages();
        course(self);
        is_over.store(true, Ordering::Relaxed);
        for (mut producer, path) in producers {
            producer.terminate(STATUS_TIMEOUT);
            self.produced.extend(journal::sent(&path).iter().map(|sent| sent.number));
        }
        publishing.join().unwrap()
    }

    fn wait_for_messages(&self) {
        self.direct.wait(self.direct.requests().len() + 10);
    }

    /// Waits until each target has every acknowledged event. Returns those of `fast`, `topic`, `direct` and `late`.
    fn deliveries(&self) -> [Received; 4] {
        let of = |web: &Web| Received::of(web.requests().iter().map(|request| request.json()));
        let put = self.put.load(Ordering::Relaxed);
        self.nodes.wait("all events", |_| {
            let in_topic = stored(&self.clusters[0], "paid");
            let topic = Received::of(in_topic.iter().map(|message| serde_json::from_str(message.text()).unwrap()));
            let all = [of(&self.fast), topic, of(&self.direct), of(&self.late)];
            let lacks = all
                .iter()
                .zip([put, put, 0, put])
                .map(|(got, put)| put - got.put.range(..put).count() + self.produced.difference(&got.produced).count());
            let lacks: Vec<usize> = lacks.collect();
            println!("targets lack {lacks:?}");
            sleep(Duration::from_secs(1));
            (lacks == [0; 4]).then_some(all)
        })
    }
}

#[derive(Default)]
struct Received {
    put: BTreeSet<usize>,
    produced: BTreeSet<i64>,
    repeats: usize,
    out_of_order: usize,
}

impl Received {
    /// Panics if a repeat has another id than its event.
    fn of(events: impl Iterator<Item = Value>) -> Self {
        let (mut got, mut ids, mut latest) = (Self::default(), BTreeSet::new(), BTreeMap::new());
        for event in events {
            let (data, key) = (&event["data"], event["partitionkey"].to_string());
            let (order, id) = if let Some(number) = data.as_i64() {
                got.put.insert(number.try_into().unwrap());
                (((key, 0), number), json!(format!("put-{number}")))
            } else {
                let number: i64 = data["userProperties"]["number"].as_str().unwrap().parse().unwrap();
                got.produced.insert(number);
                (((key, number % 2), number), data["systemProperties"]["UNIQ_KEY"].clone())
            };
            assert_eq!(event["id"], id);
            if ids.insert(id.to_string()) {
                got.out_of_order += usize::from(latest.insert(order.0, order.1) > Some(order.1));
            } else {
                got.repeats += 1;
            }
        }
        got
    }
}

#[test]
fn a_bus_follows_its_link_and_survives_its_region() {
    let mut world = World::start();
    switch_over_and_back(&mut world);
    lose_the_region_and_return(&mut world);
    stay_when_the_link_is_deleted(&world);
}

fn switch_over_and_back(world: &mut World) {
    let (mut enabled, again) = (0..0, accepting());
    let failed_puts = world.under_load(0, |world| {
        world.wait_streams(4);
        world.run("site create east --stage dr");
        assert_eq!(check(&world.node().get(READINESS), "buses")["verdict"], "ready");
        assert!(world.run("link switchover dr --to hohhot --dry-run").contains("new primary"));
        world.is_late.store(true, Ordering::Relaxed);
        world.switch_over("hohhot");
        assert!(java::is_closed(&world.clusters[0].access(), "CAUSEWAY_BUS_shop"));
        enabled.start = world.put.load(Ordering::Relaxed);
        world.run("rule enable shop/resting");
        enabled.end = world.put.load(Ordering::Relaxed) + KEYS;
        world.is_late.store(false, Ordering::Relaxed);
        world.wait_for_messages();
        world.wait_streams(8);
        let trace = world.run("bus trace shop put-0");
        assert!(trace.contains("delivered"), "the records of qingdao are found at hohhot: {trace}");
        wait_status(world.node(), "late", "its backlog", |status| {
            status["lag_events"].as_u64().is_some_and(|lag| lag < 100)
        });
        // A replay that is not finished moves too.
        world.run("rule create shop/again");
        world.run(&format!("target allow {}", again.address()));
        world.run(&format!(
            "target create shop/again/again --type http --set url={} --events-per-second 1",
            again.url("/")
        ));
        world.run("bus replay shop --rule again --since 1h");
        assert!(world.run("site return east --dry-run").contains("bus shop"));
        world.run("site return east --route-seconds 2");
        world.wait_at("qingdao");
        world.run("site delete east");
        world.run("target update shop/again/again --events-per-second 0");
        world.wait_for_messages();
    });
    world.nodes.wait("the replay", |_| {
        let replayed =
            again.requests().into_iter().map(|request| request.json()).filter(|event| event["replayname"].is_string());
        (Received::of(replayed).put.range(..enabled.end).count() == enabled.end).then_some(())
    });
    world.run("rule delete shop/again");
    let all = world.deliveries();
    assert_eq!((failed_puts, all.each_ref().map(|got| got.out_of_order)), (0, [0; 4]));
    assert_eq!(all.each_ref().map(|got| got.repeats)[..3], [0; 3]);
    let after = enabled.end..world.put.load(Ordering::Relaxed);
    let got = world.nodes.wait("the enabled rule", |_| {
        let got = Received::of(world.resting.requests().iter().map(|request| request.json())).put;
        (got.range(after.clone()).count() == after.len()).then_some(got)
    });
    assert!(got.first() >= Some(&enabled.start), "{:?} was put while the rule was disabled", got.first());
}

fn lose_the_region_and_return(world: &mut World) {
    world.under_load(100_000, |world| {
        // So that the lost instance alone has events, some of which `late` has not got.
        world.is_late.store(true, Ordering::Relaxed);
        world.wait_for_messages();
        world.run("stream pause dr.CAUSEWAY_BUS_shop");
        world.wait_for_messages();
        world.nodes.kill9(0);
        world.clusters[0].brokers.iter_mut().for_each(|broker| broker.kill9());
        world.nodes.wait_leader();
        wait_status(world.node(), "orders", "an unknown lag", |status| {
            status["lag_events"].is_null() && status["state"] == "blocked"
        });
        world.is_late.store(false, Ordering::Relaxed);
        world.run("link failover dr --to hohhot --force");
        let (began, next) = (Instant::now(), format!("put-{}", world.put.load(Ordering::Relaxed) + KEYS));
        world.nodes.wait("a new event", |_| {
            world.fast.requests().iter().any(|request| request.header("x-causeway-event-id") == next).then_some(())
        });
        println!("deliveries go on {:?} after the failover", began.elapsed());
        world.wait_at("hohhot");
        world.run("source update orders --rocketmq hohhot/orders-0");
        world.run("bus create born --instance hohhot --queues 1");
        world.wait_for_messages();

        world.clusters[0].brokers.iter_mut().for_each(|broker| broker.start());
        world.nodes.start(0);
        wait(world.node(), LINK, "the end of the failover", |link| link["operation"].is_null());
        assert!(world.run("link stranded dr").contains("CAUSEWAY_BUS_shop"));
        world.nodes.wait("the decision", |_| {
            world.node().command(&["link", "stranded", "dr", "--copy"]).status.success().then_some(())
        });
        world.wait_streams(10);
        world.switch_over("qingdao");
        world.wait_for_messages();
    });
    let repeats = world.deliveries().map(|got| got.repeats);
    println!("repeats: {repeats:?} of {} events", world.put.load(Ordering::Relaxed) + world.produced.len());
}

/// As at the end of a migration.
fn stay_when_the_link_is_deleted(world: &World) {
    world.run("link delete dr");
    assert_eq!(world.node().get("/v1/buses/born")["settings"]["instance"], "qingdao");
    assert_eq!(world.node().get("/v1/sources/orders")["settings"]["rocketmq"]["instance"], "qingdao");
    world.run("bus put born --type paid");
    world.wait_at("qingdao");
}
