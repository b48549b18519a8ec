//! Counts the bytes that an estate sends between two regions.

use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_tests::estate::{QUEUES, create_topics};
use causeway_tests::java;
use causeway_tests::measure::bodies::Content;
use causeway_tests::measure::page::{processor, rounded, section};
use causeway_tests::process::Process;
use causeway_tests::regions::traffic::{BODY, Traffic, topic};
use causeway_tests::regions::{Crossed, ONE_NODE, PRIMARY, Regions, STANDBY, THREE_NODES};
use causeway_tests::scenario::markdown::Table;
use causeway_tests::scenario::node::NodeSettings;
use clap::Args;

use super::run::Figures;

/// Messages a second.
const RATE: u64 = 100;

/// 20 Mbit/s.
const BYTES_PER_SECOND: u64 = 2_500_000;

/// Time in which the checks after a start or a move end.
const SETTLING: Duration = Duration::from_secs(25);

/// Time in which the bridge asks for the route and the offsets of each topic, one after the other.
const BRIDGE_START: Duration = Duration::from_secs(420);

#[derive(Debug, Args)]
pub(super) struct LineOptions {
    /// Count the bytes between two regions instead, with these round trips in milliseconds
    #[arg(long, num_args = 1.., value_name = "MILLISECONDS")]
    pub(super) line: Vec<u64>,
    /// With --line: numbers of nodes. Of three, one is beside the primary
    #[arg(long, num_args = 1.., default_values_t = [1, 3], value_parser = one_of::<1, 3>)]
    nodes: Vec<u64>,
    /// With --line: numbers of links. Ten are measured only without traffic
    #[arg(long, num_args = 1.., default_values_t = [1, 10], value_parser = one_of::<1, 10>)]
    links: Vec<u64>,
    /// With --line: number of topics
    #[arg(long, default_value_t = 500)]
    line_topics: u64,
    /// With --line: measure a Java bridge at the standby too, with the first round trip. It copies no offsets
    #[arg(long)]
    bridge: bool,
    /// With --line: measure this binary too
    #[arg(long, value_name = "FILE")]
    against: Option<PathBuf>,
}

fn one_of<const ONE: u64, const OTHER: u64>(text: &str) -> Result<u64, String> {
    text.parse().ok().filter(|number| [ONE, OTHER].contains(number)).ok_or(format!("write {ONE} or {OTHER}"))
}

pub(super) fn run(options: &LineOptions, seconds: u64) -> String {
    let conditions = format!(
        "{} topics of {QUEUES} queues on RocketMQ 5.5.0, with three groups each that commit every 5 s ({}). The line has \
         20 Mbit/s. Figures count both directions, with TLS between nodes and without packet headers. Traffic is {RATE} \
         messages a second into random queues: {} kB/s of bodies. One run each.",
        options.line_topics,
        processor(),
        RATE * BODY as u64 / 1_000
    );
    let mut out = section("Bytes between regions", &conditions);
    for &links in &options.links {
        let (mut heads, mut runs) = (vec![format!("{links} link{}", if links == 1 { "" } else { "s" })], Vec::new());
        for (&nodes, &round_trip) in
            options.nodes.iter().flat_map(|nodes| options.line.iter().map(move |time| (nodes, time)))
        {
            for binary in [None].into_iter().chain(options.against.iter().map(Some)) {
                let other = if binary.is_some() { ", other binary" } else { "" };
                heads.push(format!("{nodes} node{}, {round_trip} ms{other}", if nodes == 1 { "" } else { "s" }));
                let settings = NodeSettings { binary: binary.cloned(), ..NodeSettings::default() };
                let nodes = if nodes == 1 { ONE_NODE } else { THREE_NODES };
                runs.push(Run::start(nodes, &settings, round_trip, (options.line_topics, seconds)).measure(links));
            }
        }
        if options.bridge && links == 1 {
            heads.push(format!("Java bridge, {} ms", options.line[0]));
            runs.push(
                Run::start(ONE_NODE, &NodeSettings::default(), options.line[0], (options.line_topics, seconds))
                    .bridge(),
            );
        }
        let mut table = Table::new(&Vec::from_iter(heads.iter().map(String::as_str)));
        for (name, _) in &runs[0] {
            let value = |run: &Figures| run.iter().find(|(row, _)| row == name).map(|(_, value)| value.clone());
            table.row(&Vec::from_iter(
                [name.clone()].into_iter().chain(runs.iter().map(|run| value(run).unwrap_or_default())),
            ));
        }
        out += &format!("{}\n", table.text());
    }
    out
}

struct Run {
    regions: Regions,
    traffic: Traffic,
    topics: u64,
    seconds: u64,
    figures: Figures,
}

impl Run {
    fn start(nodes: &[&'static str], settings: &NodeSettings, round_trip: u64, (topics, seconds): (u64, u64)) -> Self {
        let regions = Regions::start(nodes, settings);
        regions.wire.set_one_way(Duration::from_millis(round_trip) / 2);
        regions.wire.set_bytes_per_second(BYTES_PER_SECOND);
        let traffic = Traffic::create(&regions.primary.brokers[0].address(), topics);
        Self { regions, traffic, topics, seconds, figures: Figures::new() }
    }

    /// The bridge ends when it has sent every message, so its end shows that it has kept up.
    fn bridge(mut self) -> Figures {
        let topics = Vec::from_iter((0..self.topics).map(topic));
        create_topics(&self.regions.standby.brokers[0].address(), topics.clone(), QUEUES);
        let (messages, [source, target]) = (self.topics * QUEUES + 2 * RATE * self.seconds, &self.regions.access);
        let mut command = java::bridge(source, target, (&topics.join(","), ""), messages, false);
        command.args(["--beside", &self.regions.beside_first_node()]);
        let folder = tempfile::tempdir().expect("a temporary folder");
        let mut bridge = Process::start("bridge", command, &folder.path().join("log"));
        sleep(BRIDGE_START);
        self.idle("no traffic");
        // The broker has closed the idle connection.
        self.traffic.move_to(&self.regions.primary.brokers[0].address());
        for (name, content) in [("random bodies", Content::Noise), ("JSON orders", Content::Json)] {
            let crossed = self.regions.count(|| self.traffic.run(content, RATE, self.seconds));
            self.note_bytes(name, &crossed);
        }
        assert!(bridge.wait(SETTLING).success(), "{}", bridge.log_tail(20));
        self.figures
    }

    fn measure(mut self, links: u64) -> Figures {
        let [primary, standby] = [&self.regions.primary, &self.regions.standby].map(|at| at.brokers[0].address());
        for link in 0..links {
            let topics = if links == 1 { "orders*".to_owned() } else { format!("orders{link}-*") };
            self.regions.command(&format!("link create dr{link} --from {PRIMARY} --to {STANDBY} --include {topics}"));
        }
        self.time("creation", |run| {
            run.traffic.wait_copied(&standby);
            run.traffic.wait_synced(&standby);
        });
        self.idle("no traffic");
        if links > 1 {
            return self.scraped();
        }
        self.load("random bodies", Content::Noise, &standby);
        self.load("JSON orders", Content::Json, &standby);
        self.time("readiness", |run| _ = run.regions.members.any().command(&["link", "readiness", "dr0"]));
        self.time("switchover", |run| {
            run.regions.command(&format!("link switchover dr0 --to {STANDBY} --route-seconds 0 --force"));
        });
        self.time("then both directions run", |run| run.regions.wait_both_ways("dr0", run.topics));
        self.traffic.move_to(&standby);
        self.idle("after it: no traffic");
        self.load("after it: random bodies, groups move", Content::Noise, &primary);
        self.load("after it: random bodies", Content::Noise, &primary);
        self.scraped()
    }

    /// Comes last, because the leader checks the readiness of links from its first scrape on.
    fn scraped(mut self) -> Figures {
        let members = &self.regions.members;
        members.running().into_iter().for_each(|place| _ = members.node(place).get("/metrics"));
        self.idle("no traffic, metrics are scraped");
        self.figures
    }

    fn idle(&mut self, name: &str) {
        sleep(SETTLING);
        let crossed = self.regions.count(|| sleep(Duration::from_secs(self.seconds * 2)));
        self.note_bytes(name, &crossed);
    }

    fn load(&mut self, name: &str, content: Content, target: &str) {
        let crossed = self.regions.count(|| self.traffic.run(content, RATE, self.seconds));
        self.note_bytes(name, &crossed);
        self.traffic.wait_copied(target);
        self.traffic.wait_synced(target);
        // Few enough that reading them back takes no time.
        self.traffic.run(content, RATE, 1);
        self.time(&format!("{name}: offsets arrive"), |run| run.traffic.wait_synced(target));
    }

    fn time(&mut self, name: &str, work: impl FnOnce(&mut Self)) {
        let began = Instant::now();
        work(self);
        self.note(name, format!("{} s", rounded(began.elapsed().as_secs_f64())));
    }

    fn note_bytes(&mut self, name: &str, Crossed { all, by_server }: &Crossed) {
        assert!(*all > 0.0, "nothing has crossed the line");
        self.note(name, format!("{} kB/s", rounded(all / 1_000.0)));
        eprintln!("  bytes a second: {by_server:.0?}");
    }

    fn note(&mut self, name: &str, value: String) {
        eprintln!("{name}: {value}");
        self.figures.push((name.to_owned(), value));
    }
}
