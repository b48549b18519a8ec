//! `causeway-soak clients`: three nodes, two masters a side with access control, and a service for each client. Both
//! kinds of switchover with rolling restarts, a failover, and the return.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use serde_json::Value;

use super::service::{Client, Estate, Service};
use super::verdict::Verdict;
use crate::brokers::{Acl, ClusterSettings, Version};
use crate::members::Members;
use crate::ports::Ports;
use crate::scenario::markdown::{Table, grouped};
use crate::soak::follow::balancer::Balancer;
use crate::soak::follow::regions::{self, Move, Moved, Regions, TIMEOUT, name_server};
use crate::soak::links::fixture::{Progress, now};

/// Messages at the start of each queue of the target, so that its offsets differ from the source's.
const FILLER: i64 = 200;

/// Time after the start of a move at which each member of the services is restarted.
const RESTARTS: [Duration; 2] = [Duration::from_secs(10), Duration::from_secs(45)];

/// Time of undisturbed work before a move.
const STEADY: Duration = Duration::from_secs(40);

const TRACES: &str = "RMQ_SYS_TRACE_TOPIC";

#[derive(Debug, Clone, Args)]
pub(in crate::soak) struct Options {
    /// Clients; all without it
    #[arg(value_enum)]
    clients: Vec<Client>,
    /// Folder with the jars of Flink and of Apache's connector for it, which has no release; without it, no job runs
    #[arg(long, value_name = "FOLDER")]
    flink_jars: Option<PathBuf>,
}

struct Run<'a> {
    services: Vec<Service>,
    _balancer: Balancer,
    regions: Regions,
    members: Members,
    estate: Estate,
    broken: Vec<String>,
    progress: Progress<'a>,
    _ports: Ports,
}

/// Prints the report. Exit code 1 when a promise is broken.
pub(in crate::soak) fn run(options: &Options, progress: Progress<'_>) -> ExitCode {
    let mut run = Run::start(options, progress);
    // A new group starts at the end of its queues, so it can miss the first messages.
    run.wait_steady();
    let began = now();
    run.make("Switchover with `--route-seconds 60`, and rolling restarts", Move::Switchover(60), true);
    run.make("Switchover with `--route-seconds 0`, and rolling restarts", Move::Switchover(0), true);
    let late = run.estate.book().out_of_order();
    run.broken.extend((!late.is_empty()).then(|| format!("out of order in the switchovers: {late:?}")));
    run.make("Failover, with the loss of the leader", Move::Failover, false);
    progress("starting the lost brokers");
    run.members.start(0);
    run.regions.recover(run.members.node(2));
    run.make("Return by a default switchover", Move::Default, false);
    run.finish(began);
    run.broken.iter().for_each(|broken| progress(&format!("BROKEN: {broken}")));
    if !run.broken.is_empty() {
        return ExitCode::FAILURE;
    }
    let folder = run.estate.folder.clone();
    drop(run);
    std::fs::remove_dir_all(folder).unwrap();
    progress("every promise was kept");
    ExitCode::SUCCESS
}

impl<'a> Run<'a> {
    fn start(options: &Options, progress: Progress<'a>) -> Self {
        let is_possible = |client: &&Client| **client != Client::Flink || options.flink_jars.is_some();
        let all = Vec::from_iter(Client::value_variants().iter().filter(is_possible).copied());
        let clients = if options.clients.is_empty() { &all } else { &options.clients };
        let folder = tempfile::Builder::new().prefix("causeway-clients-soak-").tempdir().unwrap().keep();
        progress(&format!("starting nodes and brokers; logs and the ledger are in {}", folder.display()));
        let ports = Ports::reserve();
        let list = Vec::from_iter((0..3).map(|place| format!("127.0.0.1:{}", ports.at(place))));
        let members =
            Members::found_each(&folder, &["source", "third", "target"], |place, _| name_server(&list[place], &list));
        let acl = Acl::default();
        let settings = ClusterSettings {
            timers: true,
            acl: Some(acl.clone()),
            ..ClusterSettings::several_masters(Version::V5_5_0)
        }
        .property("traceTopicEnable", "true");
        let topics = Vec::from_iter(clients.iter().flat_map(|client| client.topics()).map(|topic| (*topic).to_owned()));
        let regions = Regions::with_topics(members.node(2), &settings, &topics, FILLER);
        let balancer = Balancer::start(regions.start_proxies(), &list, &folder);
        let estate = Estate { folder, user: acl.user, flink_jars: options.flink_jars.clone() };
        let services = clients.iter().map(|client| {
            progress(&format!("starting {}", client.title()));
            Service::start(&estate, *client, &if client.speaks_grpc() { balancer.endpoint() } else { list.join(";") })
        });
        let (services, broken) = (services.collect(), Vec::new());
        Self { services, _balancer: balancer, regions, members, estate, broken, progress, _ports: ports }
    }

    fn topics(&self) -> impl Iterator<Item = (Client, &'static str)> {
        self.services.iter().flat_map(|service| service.client.topics().iter().map(|topic| (service.client, *topic)))
    }

    /// Starts the processes that have ended.
    fn revive(&mut self) {
        for service in &mut self.services {
            if service.revive(&self.estate) > 0 {
                (self.progress)(&format!("{} had ended, and was started again", service.client.title()));
            }
        }
    }

    /// Waits until each topic has had sends and deliveries since now, and its group is synced to the standby.
    fn wait_steady(&mut self) {
        let (since, began) = (now(), Instant::now());
        loop {
            self.revive();
            let (book, groups) = (self.estate.book(), self.members.node(2).get("/v1/links/dr/groups"));
            let is_steady = |topic: &&str| {
                let group = groups["items"].as_array().unwrap().iter().find(|group| group["name"] == *topic);
                let is_active = |kind| book.entries(kind, topic).any(|entry| entry.at > since && entry.number >= 0);
                is_active('S')
                    && is_active('C')
                    && group.is_some_and(|group| group["home"] == regions::name(self.regions.primary))
            };
            let waited_for = Vec::from_iter(self.topics().map(|(_, topic)| topic).filter(|topic| !is_steady(topic)));
            if waited_for.is_empty() {
                return;
            }
            assert!(began.elapsed() < TIMEOUT, "{waited_for:?} do not work at the primary: {groups:#}");
            sleep(Duration::from_secs(3));
        }
    }

    fn tell(&self, line: &str) {
        let output = self.members.node(2).command(&Vec::from_iter(line.split(' ')));
        (self.progress)(&format!("{line}\n{}", String::from_utf8_lossy(&output.stdout)));
    }

    fn make(&mut self, title: &str, how: Move, restarts: bool) {
        self.wait_steady();
        sleep(STEADY);
        ["link clients dr", "link groups dr", "link readiness dr"].into_iter().for_each(|line| self.tell(line));
        let clients = self.members.node(2).get("/v1/links/dr/clients");
        if how == Move::Failover {
            self.members.lead(0);
            self.members.kill9(0);
            self.members.wait_leader();
        }
        (self.progress)(title);
        let moved = scope(|scope| {
            let began = Instant::now();
            for service in self.services.iter_mut().filter(|_| restarts) {
                let estate = &self.estate;
                scope.spawn(move || {
                    for (member, after) in RESTARTS.into_iter().enumerate() {
                        sleep(after.saturating_sub(began.elapsed()));
                        service.restart(estate, member);
                    }
                });
            }
            self.regions.make(self.members.node(2), how)
        });
        let traces = self.traces();
        let roll_call = self.wait_roll_call(&moved);
        self.tell("link moves dr");
        let is_traced = self.services.iter().any(|service| matches!(service.client, Client::Spring | Client::Go));
        self.broken.extend((is_traced && self.traces() == traces).then(|| format!("{title}: no traces arrive")));
        let left = self.judge(title, &moved, &clients, &roll_call);
        self.move_by_hand(&left);
    }

    fn traces(&self) -> i64 {
        self.regions.cluster(self.regions.primary).admin().messages(TRACES, 1)
    }

    /// Returns the roll call as it is two minutes after the opening, or when it is complete.
    fn wait_roll_call(&mut self, moved: &Moved) -> Value {
        let began = Instant::now();
        loop {
            self.revive();
            let roll_call = self.members.node(2).get("/v1/links/dr/moves")["items"][0]["roll_call"].take();
            if roll_call["complete"] == true && now() - moved.opened >= 120_000 {
                return roll_call;
            }
            assert!(began.elapsed() < TIMEOUT, "the roll call is not complete: {roll_call:#}");
            sleep(Duration::from_secs(2));
        }
    }

    /// Prints the table of a move. Returns the clients that have not arrived.
    fn judge(&mut self, title: &str, moved: &Moved, clients: &Value, roll_call: &Value) -> Vec<Client> {
        let (book, now) = (self.estate.book(), now());
        let mut table = Table::new(&["client", "topic", "producers' pause", "longest delay", "repeated", "result"]);
        let (mut left, mut broken) = (Vec::new(), Vec::new());
        for (client, topic) in self.topics() {
            let verdict = Verdict::of(topic, &book, (moved.opened, now), clients, roll_call);
            let cost = book.cost(topic, &(moved.began..now));
            let [pause, delay] = [cost.pause, cost.delay].map(|ms| format!("{} s", (ms + 500) / 1000));
            let works = if verdict.works { "works" } else { "does not work" };
            let result = match &verdict.named[..] {
                [] => works.to_owned(),
                named => format!("{works}; named: {}", named.join(", ")),
            };
            table.row(&[client.title().to_owned(), topic.to_owned(), pause, delay, grouped(cost.repeated), result]);
            // Go 2.1.1 can keep its old queues, and then gets the copies.
            let has_stayed = client == Client::OldGo && verdict.named == ["consumers stayed"];
            broken.extend(verdict.fault().filter(|_| !has_stayed).map(|fault| format!("{title}: {topic} {fault}")));
            left.extend((!verdict.works || !verdict.named.is_empty()).then_some(client));
        }
        self.broken.extend(broken);
        println!("## {title}\n\n{}", table.text());
        left
    }

    /// Does what the roll call and the guide advise.
    fn move_by_hand(&mut self, left: &[Client]) {
        for service in self.services.iter_mut().filter(|service| left.contains(&service.client)) {
            (self.progress)(&format!("restarting {}", service.client.title()));
            (0..2).for_each(|member| service.stop(member));
            if service.client == Client::Flink {
                self.estate.remove_checkpoints();
                service.addresses[0] = self.regions.cluster(self.regions.primary).name_servers().join(";");
            }
            service.revive(&self.estate);
        }
    }

    fn finish(&mut self, since: i64) {
        self.wait_steady();
        sleep(STEADY);
        self.estate.stop_producers();
        let began = Instant::now();
        let book = loop {
            sleep(Duration::from_secs(5));
            let book = self.estate.book();
            if self.topics().all(|(_, topic)| book.missing(topic, &(since..now())).is_empty())
                || began.elapsed() > TIMEOUT
            {
                break book;
            }
        };
        let mut table = Table::new(&["client", "topic", "acknowledged", "never delivered", "wrongly delivered"]);
        let mut broken = Vec::new();
        for (client, topic) in self.topics() {
            let sent = BTreeSet::from_iter(
                book.entries('S', topic).filter(|entry| entry.at >= since).map(|entry| entry.number),
            );
            let (missing, wrong) = (book.missing(topic, &(since..now())), book.foreign(topic) + book.void(topic).len());
            let [sent, lacking, wrongly] = [sent.len(), missing.len(), wrong].map(grouped);
            table.row(&[client.title().to_owned(), topic.to_owned(), sent, lacking, wrongly]);
            broken.extend(
                (!missing.is_empty() || wrong > 0).then(|| format!("{topic} lacks {missing:?}, or got others")),
            );
        }
        self.broken.extend(broken);
        println!("## All moves\n\n{}", table.text());
    }
}
