//! Two clusters with two masters and many topics each, a node with a link between them, and the Java clients.

use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use serde_json::Value;
use tempfile::TempDir;

use super::condition::Condition;
use super::copies::{Differences, compare};
use super::journal::{self, Message};
use super::progress::Groups;
use crate::brokers::{Cluster, ClusterSettings, MASTERS, Version};
use crate::java;
use crate::members::succeeded;
use crate::process::Process;
use crate::scenario::node::{Node, NodeSettings, instance};

/// Timeout without any progress.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(180);

/// Time without output after which consumers have consumed everything.
const SILENCE: Duration = Duration::from_secs(8);

const REGION: &str = "local";

/// Regions of the two instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Placement {
    /// That of the node. It reads offsets twice a second, which the limits on repeats assume.
    WithNode,
    /// One each, and the node in a third. Only then can a link be ready for a failover.
    Apart,
}

/// Receives the progress of a scenario.
pub type Progress<'a> = &'a dyn Fn(&str);

/// Number of topics, clients and messages.
#[derive(Debug, Clone, Copy)]
pub struct Size {
    pub topics: u32,
    /// Queues of each topic on each master.
    pub queues: u32,
    pub groups: u32,
    pub topics_of_group: u32,
    /// Messages a second over all topics.
    pub rate: u32,
    /// Time of undisturbed work between two events.
    pub steady: Duration,
    /// Milliseconds between two route requests of a producer. Consumers ask every 30 s.
    pub route_poll: u32,
    /// Seconds that a switchover waits for producers.
    pub route_seconds: u32,
}

impl Size {
    /// Some of the consumer groups, and their topics.
    pub fn groups(&self, first: u32, count: u32) -> Groups {
        let topics_of_group = self.topics_of_group.min(self.topics).into();
        Groups { first: first.into(), count: count.into(), topics: self.topics.into(), topics_of_group }
    }

    pub fn all_groups(&self) -> Groups {
        self.groups(0, self.groups)
    }

    /// Queues of all topics at all masters.
    pub fn all_queues(&self) -> u32 {
        self.topics * self.queues * MASTERS
    }
}

/// An instance of the link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Site {
    /// Primary instance at first.
    Source,
    /// Standby instance at first.
    Target,
}

/// A Java program in the background that writes a journal.
#[derive(Debug)]
pub struct Client {
    pub process: Process,
    pub journal: PathBuf,
}

impl Client {
    /// Stops it and waits for its end, when its journal is complete.
    pub fn stop(&mut self) {
        self.process.terminate(Duration::from_secs(120));
    }

    /// Waits until it has written nothing for a while.
    pub fn wait_silent(&self) {
        let (mut known, mut since) = (self.length(), Instant::now());
        while since.elapsed() < SILENCE {
            sleep(Duration::from_millis(200));
            let now = self.length();
            if now != known {
                (known, since) = (now, Instant::now());
            }
        }
    }

    fn length(&self) -> u64 {
        std::fs::metadata(&self.journal).map_or(0, |data| data.len())
    }

    fn wait_until(&mut self, failure: &str, wanted: impl Fn(&Self) -> bool) {
        let began = Instant::now();
        while !wanted(self) {
            let is_running = self.process.ended().is_none() && began.elapsed() < PROGRESS_TIMEOUT;
            assert!(is_running, "the clients {failure}:\n{}", self.process.log_tail(40));
            sleep(Duration::from_millis(50));
        }
    }
}

/// Two clusters and a node with the link `dr`.
pub struct LinkFixture {
    pub node: Node,
    pub source: Cluster,
    pub target: Cluster,
    pub size: Size,
    condition: Condition,
    folder: TempDir,
}

impl LinkFixture {
    /// Starts everything, creates the link with these options, and waits until it copies all topics.
    pub fn new(versions: (Version, Version), size: Size, options: &[&str], progress: Progress<'_>) -> Self {
        Self::under(Condition::Plain, versions, size, options, progress)
    }

    /// The same under a condition.
    pub fn under(
        condition: Condition,
        versions: (Version, Version),
        size: Size,
        options: &[&str],
        progress: Progress<'_>,
    ) -> Self {
        let fixture = Self::unlinked(condition, versions, (size, Placement::WithNode), progress);
        let began = Instant::now();
        let create = ["link", "create", "dr", "--from", "source", "--to", "target"];
        fixture.run(&[&create, options, condition.options()].concat());
        let ways = if options.contains(&"--two-way") { 2 } else { 1 };
        fixture.wait_link("every stream to run", |link| {
            link["figures"]["stream_states"]["running"] == size.topics * ways
                && link["figures"]["partitions"] == size.all_queues() * ways
        });
        progress(&format!("the link copies all of them after {:.1} s", began.elapsed().as_secs_f64()));
        fixture
    }

    /// Starts everything and creates the topics.
    pub fn unlinked(
        condition: Condition,
        (source, target): (Version, Version),
        (size, placement): (Size, Placement),
        progress: Progress<'_>,
    ) -> Self {
        progress(&format!("starting Apache RocketMQ {source} and {target}"));
        let [source, target] = [("source", source), ("target", target)].map(|(name, version)| {
            Cluster::start(ClusterSettings {
                name: name.to_owned(),
                timers: true,
                ..ClusterSettings::several_masters(version)
            })
        });
        progress(&format!("creating {} topics with {} queues", size.topics, size.all_queues()));
        for topic in 0..size.topics {
            source.admin().create_topic(&name(topic), size.queues);
            if condition == Condition::Shared {
                target.admin().create_topic(&name(topic), condition.target_queues(size.queues));
            }
        }
        Self { condition, ..Self::without_link(source, target, size, placement) }
    }

    /// Starts a node that knows two running clusters.
    pub fn without_link(source: Cluster, target: Cluster, size: Size, placement: Placement) -> Self {
        let folder = tempfile::Builder::new().prefix("causeway-link-soak-").tempdir().unwrap();
        let node = Node::start(&folder.path().join("node"), &NodeSettings::default().text("node.region", REGION));
        for (name, cluster) in [("source", &source), ("target", &target)] {
            let mut request = instance(name, &cluster.access());
            if placement == Placement::WithNode {
                request["region"] = REGION.into();
            }
            node.post("/v1/instances", &request);
        }
        Self { node, source, target, size, condition: Condition::Plain, folder }
    }

    /// Output of a command, which has to succeed.
    pub fn run(&self, arguments: &[&str]) -> String {
        succeeded(&self.node.command(arguments))
    }

    pub fn at(&self, site: Site) -> &Cluster {
        match site {
            Site::Source => &self.source,
            Site::Target => &self.target,
        }
    }

    /// Waits until the link is as wanted.
    pub fn wait_link(&self, what: &str, wanted: impl Fn(&Value) -> bool) -> Value {
        self.node.wait_for("/v1/links/dr", what, PROGRESS_TIMEOUT, wanted)
    }

    /// Starts producers of all topics and waits for the first message. With `roves` they switch to the other cluster
    /// when they cannot send.
    pub fn produce(&self, site: Site, roves: bool, journal: &str) -> Client {
        let Size { topics, rate, route_poll, .. } = self.size;
        let (parity, other) = match site {
            Site::Source => (0, Site::Target),
            Site::Target => (1, Site::Source),
        };
        let options = [("parity", parity), ("topics", topics), ("rate", rate), ("route-poll", route_poll)];
        let other = if roves { self.at(other).access().name_server_list() } else { String::new() };
        let mut client = self.start("RovingProduce", site, journal, &options, &[("other-name-server", &other)]);
        client.wait_until("send nothing", |client| client.length() > 0);
        client
    }

    /// Starts consumers of groups and waits until all of them are connected.
    pub fn consume(&self, site: Site, groups: Groups, journal: &str) -> Client {
        let number = |number: i64| u32::try_from(number).unwrap();
        let options = [
            ("first", number(groups.first)),
            ("groups", number(groups.count)),
            ("topics", number(groups.topics)),
            ("topics-of-group", number(groups.topics_of_group)),
            ("queues", self.queues(site)),
            ("pops", u32::from(self.condition == Condition::Popped)),
        ];
        let mut client = self.start("GroupConsume", site, journal, &options, &[]);
        client.wait_until("do not start", |client| client.process.log_tail(3).contains("started"));
        client
    }

    fn start(
        &self,
        program: &str,
        site: Site,
        journal: &str,
        options: &[(&str, u32)],
        texts: &[(&str, &str)],
    ) -> Client {
        let path = self.folder.path().join(journal);
        let mut command = java::program(program, &self.at(site).access());
        for (option, number) in options {
            command.arg(format!("--{option}")).arg(number.to_string());
        }
        for (option, text) in texts {
            command.arg(format!("--{option}")).arg(text);
        }
        command.arg("--out").arg(&path);
        Client { process: Process::start(program, command, &path.with_extension("log")), journal: path }
    }

    /// All messages of a cluster, read with Apache's client.
    pub fn held(&self, site: Site) -> Vec<Message> {
        let path = self.folder.path().join("held");
        let (topics, queues) = (self.size.topics.to_string(), self.queues(site).to_string());
        let options = [("topics", &*topics), ("queues", &*queues), ("out", path_text(&path))];
        java::run("Held", &self.at(site).access(), &options);
        journal::held(&path)
    }

    /// Differences between both clusters, without messages that the link leaves out.
    pub fn compare(&self, source: &[Message], target: &[Message]) -> Differences {
        let queues = [Site::Source, Site::Target].map(|site| (self.queues(site) * MASTERS).into());
        let mut differences = compare(source, target, queues);
        differences.only_source.retain(|message| self.condition.selects(message));
        differences
    }

    /// Waits until both clusters hold the same number of messages and no more arrive, or until nothing has changed for
    /// long. Producers have to be stopped.
    pub fn wait_copied(&self, progress: Progress<'_>) {
        let (mut known, mut since) = ((0, 0), Instant::now());
        let mut reported = Instant::now();
        while since.elapsed() < PROGRESS_TIMEOUT {
            let now = (self.total(Site::Source), self.total(Site::Target));
            if now != known {
                (known, since) = (now, Instant::now());
            } else if self.is_copied(now) && since.elapsed() > Duration::from_secs(3) {
                return;
            }
            if reported.elapsed() > Duration::from_secs(15) {
                reported = Instant::now();
                progress(&format!("{} messages at the source, {} at the target", now.0, now.1));
            }
            sleep(Duration::from_millis(500));
        }
    }

    /// Lets clients work for the time in the size.
    pub fn let_work(&self, what: &str, progress: Progress<'_>) {
        progress(&format!("{what} for {} s", self.size.steady.as_secs()));
        sleep(self.size.steady);
    }

    fn is_copied(&self, (at_source, at_target): (i64, i64)) -> bool {
        match self.condition {
            Condition::Filtered => {
                self.node.try_get("/v1/links/dr").is_some_and(|link| link["figures"]["lag_messages"] == 0)
            }
            Condition::Plain | Condition::Shared | Condition::Popped => at_source == at_target,
        }
    }

    /// Queues of a topic on each master.
    fn queues(&self, site: Site) -> u32 {
        match site {
            Site::Source => self.size.queues,
            Site::Target => self.condition.target_queues(self.size.queues),
        }
    }

    fn total(&self, site: Site) -> i64 {
        let topics = self.size.topics;
        let ends = |topic| self.at(site).end_reader(&name(topic), self.queues(site)).read();
        (0..topics).map(|topic| ends(topic).expect("the cluster answers").values().sum::<i64>()).sum()
    }
}

/// Name of a topic.
pub fn name(topic: u32) -> String {
    format!("orders-{topic}")
}

/// Now, in milliseconds since 1970.
pub fn now() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock after 1970");
    i64::try_from(since.as_millis()).expect("a time of this age")
}

fn path_text(path: &Path) -> &str {
    path.to_str().expect("the soak's folders have names that are text")
}
