//! One application with every kind of producer and consumer follows the moves of a link, and keeps its own ledger.

pub mod book;
pub mod command;
mod plan;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;

use self::book::{Book, TOPICS};
use self::plan::{CHECK_SECONDS, announced};
use super::follow::application::java;
use super::follow::regions::{Move, Moved, Regions, TIMEOUT};
use super::links::fixture::now;
use crate::brokers::{Access, ClusterSettings, Version, broker_jars, client_jars};
use crate::process::Process;
use crate::scenario::markdown::{Table, grouped};
use crate::scenario::node::Node;

const SOURCE: (&str, &str) = ("Ledger", include_str!("../../java/Ledger.java"));

/// Messages at the start of each queue of the target, so that its offsets differ from the source's.
const FILLER: i64 = 200;

/// Time after which a message whose recall did not work has arrived.
const RECALLED: Duration = Duration::from_secs(15);

#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// Use the client of 4.9.7 in place of 5.5.1.
    pub is_old: bool,
    /// Time for which transactions stay open.
    pub open_seconds: u32,
}

pub struct Ledger {
    process: Process,
    path: PathBuf,
    settings: Settings,
    /// Groups that have to consume everything.
    pub groups: Vec<&'static str>,
}

/// Starts both clusters and their link.
pub fn regions(node: &Node) -> Regions {
    let settings = ClusterSettings { timers: true, ..ClusterSettings::several_masters(Version::V5_5_0) }
        .property("recallMessageEnable", "true")
        .property("defaultMessageRequestMode", "POP")
        .property("transactionCheckInterval", &(CHECK_SECONDS * 1000).to_string())
        .property("transactionCheckMax", "45");
    Regions::with_topics(node, &settings, &TOPICS.map(str::to_owned), FILLER)
}

impl Ledger {
    /// Returns when every group has consumed.
    pub fn start(name_servers: &[String], folder: &Path, settings: Settings) -> Self {
        let mut ledger = Self::launch(name_servers, folder, settings, &[]);
        ledger.wait(|book, group| book.entries('C', group).next().is_none().then(|| "has not started".to_owned()));
        ledger
    }

    /// Starts the application as written for 4.x, with a delay level. Continues a ledger that the folder has.
    pub fn start_of_4(access: &Access, folder: &Path, delay_level: u8) -> Self {
        // Offsets of the broadcasting consumer belong to one cluster.
        let _ = std::fs::remove_dir_all(folder.join(".rocketmq_offsets"));
        let (level, began) = (delay_level.to_string(), now());
        let mut environment = vec![("DELAY_LEVEL", level.as_str())];
        if let Some(user) = &access.credentials {
            environment.extend([("ACCESS_KEY", user.access_key.as_str()), ("SECRET_KEY", &user.secret_key)]);
        }
        let mut ledger =
            Self::launch(&access.name_servers, folder, Settings { is_old: true, open_seconds: 10 }, &environment);
        ledger.wait(|book, topic| {
            let sent = book.entries('S', topic).filter(|entry| entry.at > began).count();
            (TOPICS.contains(&topic) && sent < 6).then(|| "is not sent to".to_owned())
        });
        ledger
    }

    fn launch(name_servers: &[String], folder: &Path, settings: Settings, environment: &[(&str, &str)]) -> Self {
        let (version, jars) = if settings.is_old { ("4", broker_jars(Version::V4_9_7)) } else { ("5", client_jars()) };
        let (mut command, path) = (java(&format!("ledger-{version}"), SOURCE, &jars, folder), folder.join("ledger"));
        command.arg(name_servers.join(";")).arg(&path).args([&settings.open_seconds.to_string(), version]);
        command.envs(environment.iter().copied());
        let process = Process::start("ledger", command, &path.with_extension("log"));
        let groups = TOPICS.into_iter().chain(["broadcasting", "assigned"]);
        let groups: Vec<_> = groups.chain((!settings.is_old).then_some("popping")).collect();
        Self { process, path, settings, groups }
    }

    pub fn book(&self) -> Book {
        Book::parse(&std::fs::read_to_string(&self.path).unwrap_or_default())
    }

    /// Waits until no group has an obstacle.
    fn wait(&mut self, obstacle: impl Fn(&Book, &str) -> Option<String>) {
        let began = Instant::now();
        loop {
            let book = self.book();
            let found = self.groups.iter().find_map(|group| Some(format!("{group} {}", obstacle(&book, group)?)));
            let Some(why) = found else { return };
            let goes_on = self.process.ended().is_none() && began.elapsed() < TIMEOUT;
            assert!(goes_on, "{why}:\n{}", self.process.log_tail(20));
            sleep(Duration::from_secs(1));
        }
    }

    /// Waits until the brokers have had a heartbeat of each producer, and the clients are known to follow.
    pub fn wait_listed(node: &Node) -> Vec<Value> {
        let list = node.wait_for("/v1/links/dr/clients", "clients that follow", TIMEOUT / 2, |list| {
            let clients = list["items"].as_array().unwrap();
            let sends = |topic| clients.iter().any(|client| client["group"] == format!("{topic}-producer"));
            let follows = |client: &Value| client["follows"] == true || client["kind"] == "assigned";
            TOPICS.iter().all(sends) && clients.iter().all(follows) && list["missing"][0].is_null()
        });
        list["items"].as_array().unwrap().clone()
    }

    /// Makes a switchover, prints its cost, and holds it against its plan. Returns the time until all had followed.
    pub fn switch_over(&mut self, regions: &mut Regions, node: &Node, how: Move) -> Range<i64> {
        let plan = regions.plan(node, how);
        assert_eq!(announced(&plan, "/lost_seconds"), 0);
        assert!(how != Move::Default || plan["route_seconds"] == 0, "{plan:#}");
        let moved = regions.make(node, how);
        self.wait_followed(regions, &moved);
        let time = moved.began..now();
        // The next move would bring the application back to the messages that it has left behind.
        self.wait_consumed(&(0..time.end));
        println!("### {how:?}\n\n{plan:#}\n\n{}", self.report(&time));
        self.expect_as_planned(&plan, &time, 0);
        self.expect_sound();
        time
    }

    /// Waits until producers and groups work at the new primary. Other kinds of consumers stay where they are.
    pub fn wait_followed(&mut self, regions: &Regions, moved: &Moved) {
        let ports: Vec<u16> = regions.cluster(moved.to).brokers.iter().map(|broker| broker.port()).collect();
        self.wait(|book, group| {
            let is_used = |port: &u16| book.entries('C', group).any(|at| at.port == *port && at.at > moved.opened);
            let sent = book.entries('S', group).next_back();
            let sends =
                sent.is_some_and(|sent| sent.at > moved.opened && (sent.port == 0 || ports.contains(&sent.port)));
            (TOPICS.contains(&group) && !(sends && ports.iter().all(is_used))).then(|| "has not followed".to_owned())
        });
    }

    /// Waits until everything that was acknowledged in this time is consumed.
    pub fn wait_consumed(&mut self, time: &Range<i64>) {
        self.wait(|book, group| {
            let missing = book.missing(group, time);
            (!missing.is_empty()).then(|| format!("lacks {missing:?}"))
        });
    }

    /// Stops the producers, and waits until everything is consumed.
    pub fn finish(&mut self) {
        std::fs::write(self.path.with_extension("stop"), "").unwrap();
        self.wait(|book, _| book.entries('E', "-").next().is_none().then(|| "still gets messages".to_owned()));
        if !self.settings.is_old {
            sleep(RECALLED);
        }
        self.wait_consumed(&(0..now()));
    }

    /// Checks that no group got a message out of order, or one that it must not get.
    pub fn expect_sound(&self) {
        let book = self.book();
        assert_eq!(book.out_of_order(), [0; 0], "out of order");
        for group in &self.groups {
            assert_eq!(book.void(group), [0; 0], "{group} got messages that were rolled back or recalled");
            assert_eq!(book.foreign(group), 0, "{group} used offsets of the other instance");
        }
    }

    /// A table of each group's cost in this time.
    pub fn report(&self, time: &Range<i64>) -> String {
        let mut table =
            Table::new(&["group", "producer's pause", "failed sends", "longest delay", "repeated", "missing"]);
        let book = self.book();
        for group in &self.groups {
            let cost = book.cost(group, time);
            let [pause, delay] = [cost.pause, cost.delay].map(|ms| format!("{}.{} s", ms / 1000, ms % 1000 / 100));
            let [failed, repeated, missing] = [cost.failed_sends, cost.repeated, cost.missing].map(grouped);
            table.row(&[(*group).to_owned(), pause, failed, delay, repeated, missing]);
        }
        table.text().to_owned()
    }
}
