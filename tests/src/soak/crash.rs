//! No message is lost, duplicated or reordered while the node is killed again and again, and brokers of both clusters
//! are restarted.
//!
//! Reading order: [`CrashPlan`], [`run`], [`report`]. After each kill, the checkpoints that the next start finds are
//! compared with the end of the target's queues. The copies between are the tail that the start has to find by reading
//! the target. A run with too few tails proves nothing and fails.

pub mod report;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::brokers::{Acl, ClusterSettings, Version};
use crate::java::{self, Numbered};
use crate::poll::back_off;
use crate::process::Process;
use crate::random::Random;
use crate::scenario::node::NodeSettings;
use crate::scenario::view::{Partition, Queue};
use crate::scenario::{NAME, PROGRESS_TIMEOUT, Scenario, ends, total};
pub use report::{CrashReport, Kill};

/// A server to restart. The masters of a cluster take turns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restart {
    /// A broker of the target, with SIGTERM.
    Target,
    /// A broker of the target, with SIGKILL.
    TargetKilled,
    /// A broker of the source, with SIGTERM.
    Source,
    /// A broker of the source, with SIGKILL.
    SourceKilled,
    /// The target's proxy, with SIGKILL.
    TargetProxy,
    /// The source's proxy, with SIGKILL.
    SourceProxy,
}

/// Moment of a kill.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// While messages arrive and are copied.
    Traffic,
    /// While a backlog is copied that grew while the node was down.
    Backlog,
    /// Right after the start, while the node waits or reads the tail.
    Start,
}

/// One kill, and the events before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Round {
    pub moment: Moment,
    /// A server that restarts while the node runs, before the kill.
    pub restart: Option<Restart>,
}

#[derive(Debug, Clone)]
pub struct CrashPlan {
    pub source: Version,
    pub target: Version,
    /// True if the node reaches both through proxies, with access control. Then each cluster has one master.
    pub proxied: bool,
    /// All messages. The source may hold a few more, because its producer repeats failed sends.
    pub messages: u64,
    /// Queues over all masters.
    pub queues: u32,
    /// Messages a second while they arrive.
    pub rate: u64,
    /// Time between two checkpoints. Longer than the default, for longer tails.
    pub checkpoint_interval_ms: u64,
    /// Time that a start waits for requests of the killed process; connection.tcp_user_timeout_ms is half a second
    /// less. `None` for the defaults.
    pub in_flight_timeout_ms: Option<u64>,
    pub rounds: Vec<Round>,
    /// Least number of restarts that have to find a tail.
    pub wanted_tails: usize,
    /// Chooses the moments within a round.
    pub seed: u64,
}

impl CrashPlan {
    /// The short form: five kills and one restart of a target broker.
    pub fn short() -> Self {
        let round = |moment, restart| Round { moment, restart };
        Self {
            source: Version::V4_9_7,
            target: Version::V5_5_0,
            proxied: false,
            messages: 20_000,
            queues: 8,
            rate: 2_000,
            checkpoint_interval_ms: 2_000,
            in_flight_timeout_ms: Some(2_500),
            rounds: vec![
                round(Moment::Traffic, None),
                round(Moment::Traffic, Some(Restart::Target)),
                round(Moment::Backlog, None),
                round(Moment::Start, None),
                round(Moment::Traffic, None),
            ],
            wanted_tails: 3,
            seed: 1,
        }
    }

    /// Between proxies, which are killed as well.
    pub fn proxied() -> Self {
        let round = |moment, restart| Round { moment, restart };
        Self {
            source: Version::V5_3_3,
            proxied: true,
            messages: 12_000,
            rounds: vec![
                round(Moment::Traffic, Some(Restart::TargetProxy)),
                round(Moment::Backlog, None),
                round(Moment::Traffic, Some(Restart::SourceProxy)),
            ],
            wanted_tails: 2,
            ..Self::short()
        }
    }

    /// The long form: twenty kills, three restarts of target brokers, two of source brokers.
    pub fn long(source: Version, target: Version) -> Self {
        let rounds = (0..20).map(|number| Round {
            moment: match number {
                3 | 8 | 14 => Moment::Backlog,
                5 | 11 | 17 => Moment::Start,
                _ => Moment::Traffic,
            },
            restart: match number {
                2 => Some(Restart::Target),
                6 => Some(Restart::Source),
                9 => Some(Restart::TargetKilled),
                13 => Some(Restart::SourceKilled),
                16 => Some(Restart::Target),
                _ => None,
            },
        });
        Self {
            source,
            target,
            messages: 200_000,
            rate: 4_000,
            in_flight_timeout_ms: None,
            rounds: rounds.collect(),
            wanted_tails: 10,
            seed: 20,
            ..Self::short()
        }
    }

    /// Parts of the messages: one for each round with traffic of its own, and one at the end.
    fn parts(&self) -> u64 {
        let rounds = self.rounds.iter().filter(|round| round.moment != Moment::Start).count();
        u64::try_from(rounds).unwrap() + 1
    }

    fn count(&self, restarts: &[Restart]) -> usize {
        self.rounds.iter().filter(|round| round.restart.is_some_and(|restart| restarts.contains(&restart))).count()
    }
}

pub fn run(plan: &CrashPlan, progress: &mut dyn FnMut(&str)) -> CrashReport {
    let started = Instant::now();
    let mut settings = NodeSettings::default().key("schedule.checkpoint_interval_ms", plan.checkpoint_interval_ms);
    if let Some(settle) = plan.in_flight_timeout_ms {
        settings = settings
            .key("replication.in_flight_timeout_ms", settle)
            .key("connection.tcp_user_timeout_ms", settle - 500);
    }
    let acl = plan.proxied.then(Acl::default);
    let settings_of = if plan.proxied { ClusterSettings::new } else { ClusterSettings::several_masters };
    let [source, target] = [plan.source, plan.target].map(|version| ClusterSettings {
        proxied: plan.proxied,
        acl: acl.clone(),
        ..settings_of(version)
    });
    let queues = plan.queues / u32::try_from(source.brokers).unwrap();
    let scenario = Scenario::start(source, target, queues, &settings);
    let mut course = Course::new(plan, scenario);
    for (number, round) in plan.rounds.iter().enumerate() {
        course.lead_up(round, progress);
        course.kill(number + 1, round);
        // In a backlog round the messages arrive first, and then the node starts.
        if plan.rounds.get(number + 1).is_none_or(|next| next.moment != Moment::Backlog) {
            course.start(progress);
        }
    }
    course.produce_beside(plan.messages - course.produced);
    course.wait_producers();
    progress("no more messages; waiting until all are copied");
    let Course { mut scenario, kills, .. } = course;
    scenario.wait_caught_up();
    let zombies = zombies(&scenario.node.partitions(NAME));
    let stopped_cleanly = scenario.node.stop().success();
    let verdict = scenario.judge();
    progress(&verdict.to_string());
    CrashReport { plan: plan.clone(), kills, verdict, zombies, stopped_cleanly, seconds: started.elapsed().as_secs() }
}

fn zombies(partitions: &[Partition]) -> u64 {
    partitions.iter().filter_map(|partition| partition.figures).map(|figures| figures.zombie_writes).sum()
}

/// A run in progress.
struct Course<'a> {
    plan: &'a CrashPlan,
    scenario: Scenario,
    random: Random,
    produced: u64,
    producers: Vec<Process>,
    kills: Vec<Kill>,
    /// Messages of the target at the last poll.
    copied: i64,
    /// Messages of the target at the last start.
    copied_at_start: i64,
}

impl<'a> Course<'a> {
    fn new(plan: &'a CrashPlan, scenario: Scenario) -> Self {
        let random = Random(plan.seed);
        let (producers, kills) = (Vec::new(), Vec::new());
        Self { plan, scenario, random, produced: 0, producers, kills, copied: 0, copied_at_start: 0 }
    }

    /// Runs a round up to the moment of its kill.
    fn lead_up(&mut self, round: &Round, progress: &mut dyn FnMut(&str)) {
        let part = self.plan.messages / self.plan.parts();
        match round.moment {
            Moment::Start => return,
            Moment::Traffic => {
                // Only new messages count, so the old ones have to be copied first.
                self.wait_copying();
                self.wait_producers();
                self.scenario.wait_caught_up();
                self.copied = total(self.scenario.target_topic());
                self.produce_beside(part);
            }
            Moment::Backlog => {
                let numbered = self.next_part(part);
                java::produce_numbered(&self.scenario.source.access(), NAME, &numbered);
                self.start(progress);
            }
        }
        let hundredth = i64::try_from(part).unwrap() / 100;
        if let Some(restart) = round.restart {
            self.wait_copied(hundredth * 5);
            self.restart_server(restart);
            self.copied = total(self.scenario.target_topic());
        }
        let share = i64::try_from(5 + self.random.below(50)).unwrap();
        self.wait_copied(hundredth * share);
    }

    fn restart_server(&mut self, restart: Restart) {
        let cluster = match restart {
            Restart::Target | Restart::TargetKilled | Restart::TargetProxy => &mut self.scenario.target,
            Restart::Source | Restart::SourceKilled | Restart::SourceProxy => &mut self.scenario.source,
        };
        let turn = self.kills.len() % cluster.brokers.len();
        let broker = &mut cluster.brokers[turn];
        match restart {
            Restart::Target | Restart::Source => broker.stop(),
            Restart::TargetKilled | Restart::SourceKilled => broker.kill9(),
            Restart::TargetProxy | Restart::SourceProxy => {
                let proxy = cluster.proxy.as_mut().expect("the plan has proxies");
                proxy.kill9();
                return proxy.restart();
            }
        }
        broker.start();
    }

    fn next_part(&mut self, messages: u64) -> Numbered {
        let first = self.produced;
        self.produced += messages;
        Numbered { first, rate: self.plan.rate, ..Numbered::new(messages) }
    }

    fn produce_beside(&mut self, messages: u64) {
        let numbered = self.next_part(messages);
        let log = self.scenario.folder().join(format!("producer-{}.log", numbered.first));
        self.producers.push(java::start_numbered(&self.scenario.source.access(), NAME, &numbered, &log));
    }

    fn wait_producers(&mut self) {
        for mut producer in self.producers.drain(..) {
            let status = producer.wait(Duration::from_secs(600));
            assert!(status.success(), "a producer failed:\n{}", producer.log_tail(40));
        }
    }

    /// Waits until every partition has started, so that new messages are copied as they arrive.
    fn wait_copying(&self) {
        let began = Instant::now();
        loop {
            let partitions = self.scenario.node.partitions(NAME);
            let copies = |partition: &Partition| matches!(partition.state.as_str(), "running" | "catching_up");
            if !partitions.is_empty() && partitions.iter().all(copies) {
                return;
            }
            assert!(began.elapsed() < PROGRESS_TIMEOUT, "not copying after {PROGRESS_TIMEOUT:?}: {partitions:#?}");
            back_off(began, Duration::from_millis(20));
        }
    }

    /// Waits until the target holds this many more messages than at the last poll, or all that will be sent.
    fn wait_copied(&self, growth: i64) {
        let deadline = Instant::now() + PROGRESS_TIMEOUT;
        let goal = (self.copied + growth).min(i64::try_from(self.produced).unwrap());
        let target = self.scenario.target_topic();
        let mut reader = target.cluster.end_reader(target.name, target.queues);
        loop {
            let copied: i64 = reader.read().expect("the target answers").values().sum();
            if copied >= goal {
                return;
            }
            assert!(
                Instant::now() < deadline,
                "{} copied at the last poll, {copied} now, waited {PROGRESS_TIMEOUT:?} for {growth} more: {:#?}",
                self.copied,
                self.scenario.node.partitions(NAME)
            );
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Kills the node and measures the queues. The tail is known after the next start.
    fn kill(&mut self, number: usize, round: &Round) {
        self.scenario.node.kill9();
        let target_ends = self.stable_target_ends();
        self.copied = target_ends.values().sum();
        self.kills.push(Kill {
            number,
            moment: round.moment,
            restart: round.restart,
            source_end: total(self.scenario.source_topic()),
            target_end: self.copied,
            copied_in_life: self.copied - self.copied_at_start,
            target_ends,
            tail: Vec::new(),
        });
    }

    /// End offsets of the target's queues when they no longer change: the kernel may still deliver data of the killed
    /// process, and a broker adds messages to queues a moment after it stores them.
    fn stable_target_ends(&self) -> BTreeMap<Queue, i64> {
        let mut last = ends(self.scenario.target_topic());
        let mut equal = 0;
        while equal < 3 {
            std::thread::sleep(Duration::from_millis(100));
            let now = ends(self.scenario.target_topic());
            equal = if now == last { equal + 1 } else { 0 };
            last = now;
        }
        last
    }

    /// Starts the node after a kill and computes the tails from the checkpoints that it found. A queue with a
    /// checkpoint of the new process counts as one without a tail.
    fn start(&mut self, progress: &mut dyn FnMut(&str)) {
        self.scenario.node.start_again();
        let partitions = self.scenario.node.partitions(NAME);
        self.copied_at_start = self.copied;
        let kill = self.kills.last_mut().expect("the node was killed before");
        kill.tail = partitions
            .iter()
            .filter(|partition| partition.checkpoint.is_none_or(|checkpoint| checkpoint.epoch < partition.epoch))
            .map(|partition| {
                let known = partition.checkpoint.map_or(0, |checkpoint| checkpoint.target_next);
                kill.target_ends.get(&partition.target).map_or(0, |end| end - known)
            })
            .collect();
        progress(&kill.to_string());
    }
}
