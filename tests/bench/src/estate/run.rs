//! Measures one size of an estate, from the creation of its link to a failover.

use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_tests::brokers::{Access, Cluster, ClusterSettings, Version};
use causeway_tests::estate::{Estate, QUEUES, StubBroker, create_topics};
use causeway_tests::link::LINK;
use causeway_tests::measure::page::rounded;
use causeway_tests::members::{Members, succeeded};
use causeway_tests::scenario::node::NodeSettings;

use super::Options;
use crate::arena::BODY;
use crate::floor;

/// Target topic of the minimum.
const FLOOR: &str = "floor";

/// Time after the start, in which the brokers' compilers still work.
const SETTLING: Duration = Duration::from_secs(10);

/// Time in which the partitions that read the standby become dormant, if they have just been started.
const DORMANT: Duration = Duration::from_secs(130);

const TIMEOUT: Duration = Duration::from_secs(600);

/// Rows of the report: a name and a value with its unit.
pub(super) type Figures = Vec<(String, String)>;

#[derive(Debug, Clone, Copy)]
pub(super) struct Size {
    pub(super) topics: u64,
    pub(super) is_stubbed: bool,
}

enum Broker {
    Apache(Box<Cluster>),
    Stub(StubBroker),
}

impl Broker {
    fn address(&self) -> String {
        match self {
            Self::Apache(cluster) => cluster.brokers[0].address(),
            Self::Stub(broker) => broker.stub.address(),
        }
    }

    fn access(&self) -> Access {
        match self {
            Self::Apache(cluster) => cluster.access(),
            Self::Stub(broker) => broker.access(),
        }
    }

    fn cpu_seconds(&self) -> Option<f64> {
        if let Self::Apache(cluster) = self { Some(cluster.cpu_seconds()) } else { None }
    }
}

struct Run {
    members: Members,
    /// Source and target.
    brokers: Vec<Broker>,
    target: String,
    estate: Estate,
    figures: Figures,
}

/// The creation of the link, and its cost without and with traffic. `binary` is that of the node; none for this tree's.
pub(super) fn measure_copying(topics: u64, binary: Option<PathBuf>, options: &Options) -> Figures {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let settings = NodeSettings { binary, ..NodeSettings::default() };
    let mut run = Run::start(Size { topics, is_stubbed: false }, folder.path(), &settings);
    run.estate.send(run.estate.queues(), None);
    run.estate.consume_from(0);
    run.create();
    run.steady(options);
    run.figures
}

pub(super) fn measure(size: Size, options: &Options) -> Figures {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut run = Run::start(size, folder.path(), &NodeSettings::default());
    if !size.is_stubbed {
        run.without_a_link(options);
    }
    run.create();
    run.steady(options);
    run.ask();
    run.kill_a_node();
    run.switch();
    run.figures
}

impl Run {
    fn start(Size { topics, is_stubbed }: Size, folder: &Path, settings: &NodeSettings) -> Self {
        let start = || match is_stubbed {
            true => Broker::Stub(StubBroker::start()),
            false => Broker::Apache(Box::new(Cluster::start(ClusterSettings::new(Version::V5_5_0)))),
        };
        let brokers = vec![start(), start()];
        let members = Members::found(folder, &vec!["target"; if is_stubbed { 3 } else { 1 }], settings);
        members.any().register("source", &brokers[0].access());
        members.any().register("target", &brokers[1].access());
        let (estate, target) = (Estate::create(&brokers[0].address(), (topics, QUEUES), BODY), brokers[1].address());
        Self { members, brokers, target, estate, figures: Figures::new() }
    }

    fn without_a_link(&mut self, &Options { rate, seconds, .. }: &Options) {
        create_topics(&self.target, [FLOOR.to_owned()], QUEUES);
        let copier = floor::follow(&self.estate, &self.brokers[0].address(), (&self.target, FLOOR), rate * seconds);
        self.estate.send(rate * seconds, Some(rate));
        self.note("minimum for the traffic", copier.join().expect("the minimum copies") / seconds as f64, "cores");
        self.estate.consume_from(0);
        sleep(SETTLING);
        self.load("without a link", |_| sleep(SETTLING));
    }

    fn create(&mut self) {
        let (began, before) = (Instant::now(), self.cpu_seconds().0.iter().sum::<f64>());
        self.command("link create dr --from source --to target");
        self.estate.wait_copied(&self.target, 0);
        self.note("creation: every queue is copied", began.elapsed().as_secs_f64(), "s");
        self.estate.wait_consumed(&self.target, 0);
        self.note("creation: every group has its offsets", began.elapsed().as_secs_f64(), "s");
        let used = self.cpu_seconds().0.iter().sum::<f64>() - before;
        self.note("creation: all nodes", used, "CPU-seconds");
    }

    fn steady(&mut self, &Options { rate, seconds, .. }: &Options) {
        sleep(SETTLING);
        let (before, began) = (self.requests(), Instant::now());
        self.load("idle", |_| sleep(Duration::from_secs(seconds * 2)));
        self.note(
            "idle: requests of all nodes",
            (self.requests() - before) / began.elapsed().as_secs_f64(),
            "a second",
        );
        self.load("traffic", |estate| estate.send(rate * seconds, Some(rate)));
        let batch = rate.div_ceil(2);
        self.load("traffic, and groups commit each message", |estate| {
            for _ in 0..seconds * 2 {
                let due = Instant::now() + Duration::from_millis(500);
                // A little faster, to leave time for the commits.
                estate.send(batch, Some(rate * 5 / 4));
                estate.consume_from(estate.sent - batch);
                sleep(due.saturating_duration_since(Instant::now()));
            }
        });
        self.time("the last commits are at the target", |run| {
            run.estate.wait_consumed(&run.target, run.estate.sent - batch)
        });
        self.estate.wait_copied(&self.target, 0);
        self.memory("memory");
    }

    fn ask(&mut self) {
        self.median_time("`link readiness`", |run| run.command("link readiness dr"));
        self.median_time("`link show`", |run| run.command("link show dr"));
        self.median_time("scrape", |run| _ = run.members.any().get("/metrics"));
    }

    /// The others take over; a single node is started again.
    fn kill_a_node(&mut self) {
        self.members.kill9(0);
        if self.members.count() == 1 {
            self.estate.send(self.estate.queues(), None);
            self.time("restart after a kill", |run| {
                run.members.start(0);
                run.estate.wait_copied(&run.target, 0);
            });
        } else {
            self.time("takeover of a killed node's queues", |run| {
                run.estate.send(run.estate.queues(), None);
                run.estate.wait_copied(&run.target, 0);
            });
        }
        self.wait_running(self.estate.topics);
    }

    fn switch(&mut self) {
        self.time("switchover", |run| run.command("link switchover dr --to target --route-seconds 0"));
        self.time("then every queue runs in both directions", |run| run.wait_running(run.estate.topics * 2));
        sleep(DORMANT);
        self.load("idle afterwards", |_| sleep(SETTLING * 4));
        self.memory("memory afterwards");
        self.brokers.pop();
        self.time("failover", |run| run.command("link failover dr --to source"));
    }

    fn wait_running(&self, streams: u64) {
        let began = Instant::now();
        loop {
            let (asked, link) = (Instant::now(), self.members.any().get(LINK));
            if link["figures"]["streams"] == streams && link["figures"]["lag_messages"] == 0 {
                return;
            }
            assert!(began.elapsed() < TIMEOUT, "the link does not run: {link:#}");
            sleep(Duration::from_secs(1).max(asked.elapsed() * 3));
        }
    }

    fn command(&self, line: &str) {
        succeeded(&self.members.any().command(&Vec::from_iter(line.split(' '))));
    }

    /// Requests of all nodes to brokers and name servers. The first scrape also starts the checks of readiness.
    fn requests(&self) -> f64 {
        let pages =
            Vec::from_iter(self.members.running().into_iter().map(|place| self.members.node(place).get("/metrics")));
        let lines = pages.iter().flat_map(|page| page.as_str().expect("the metrics are text").lines());
        let counters = lines.filter(|line| line.starts_with("causeway_broker_requests_total"));
        counters.filter_map(|line| line.rsplit_once(' ')?.1.parse::<f64>().ok()).sum()
    }

    fn load(&mut self, name: &str, work: impl FnOnce(&mut Estate)) {
        let (began, before) = (Instant::now(), self.cpu_seconds());
        work(&mut self.estate);
        let (seconds, after) = (began.elapsed().as_secs_f64(), self.cpu_seconds());
        let busiest = after.0.iter().zip(before.0).map(|(after, before)| after - before).fold(0.0, f64::max);
        self.note(&format!("{name}: node"), busiest / seconds, "cores");
        if let Some((after, before)) = after.1.zip(before.1) {
            self.note(&format!("{name}: brokers"), (after - before) / seconds, "cores");
        }
    }

    /// Of each node, and of Apache's servers.
    fn cpu_seconds(&mut self) -> (Vec<f64>, Option<f64>) {
        let nodes =
            self.members.running().into_iter().map(|place| self.members.node_mut(place).process().cpu_seconds());
        (nodes.collect(), self.brokers.iter().map(Broker::cpu_seconds).sum())
    }

    fn memory(&mut self, name: &str) {
        let nodes =
            self.members.running().into_iter().map(|place| self.members.node_mut(place).process().resident_mib());
        let most = nodes.fold(0.0, f64::max);
        self.note(name, most, "MiB");
    }

    fn time(&mut self, name: &str, work: impl FnOnce(&mut Self)) {
        let began = Instant::now();
        work(self);
        self.note(name, began.elapsed().as_secs_f64(), "s");
    }

    fn median_time(&mut self, name: &str, work: impl Fn(&Self)) {
        let mut times = [(); 5].map(|()| {
            let began = Instant::now();
            work(self);
            began.elapsed()
        });
        times.sort();
        self.note(name, times[2].as_secs_f64(), "s");
    }

    fn note(&mut self, name: &str, value: f64, unit: &str) {
        let value = format!("{} {unit}", rounded(value));
        eprintln!("{} topics, {name}: {value}", self.estate.topics);
        self.figures.push((name.to_owned(), value));
    }
}
