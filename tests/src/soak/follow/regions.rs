//! Two clusters whose brokers have the same names, the link `dr` between them, and its moves.

use std::process::Output;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::application::{Application, Kind};
use super::journal::TARGET_OFFSET;
use crate::brokers::{Cluster, ClusterSettings, MASTERS, Proxy, Version};
use crate::java::{self, Numbered};
use crate::members::succeeded;
use crate::scenario::node::{NewStream, Node, NodeSettings};
use crate::scenario::view::Partition;
use crate::soak::links::fixture::{Site, now};

/// Queues of a topic on each master.
const QUEUES: u32 = 2;

pub const TIMEOUT: Duration = Duration::from_secs(400);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Move {
    /// A switchover without flags.
    Default,
    /// With these `--route-seconds`.
    Switchover(u32),
    /// The brokers of the primary are killed first.
    Failover,
    /// A failover, after all servers of the primary are paused: they accept connections and answer nothing.
    Silence,
}

/// A move that was made. Times are milliseconds since 1970.
#[derive(Debug, Clone, Copy)]
pub struct Moved {
    pub how: Move,
    pub to: Site,
    pub began: i64,
    /// End of the command.
    pub opened: i64,
}

pub struct Regions {
    source: Cluster,
    target: Cluster,
    pub primary: Site,
}

/// Settings of a node that is a name server at `listen`.
pub fn name_server(listen: &str, all: &[String]) -> NodeSettings {
    let settings = NodeSettings::default().text("name_server.listen", listen);
    settings.text("name_server.instance", "source").text("name_server.addresses", &all.join(";"))
}

pub fn name(site: Site) -> &'static str {
    if site == Site::Source { "source" } else { "target" }
}

impl Regions {
    /// Creates the topics of these applications, and waits until the link copies them.
    pub fn start(node: &Node, kinds: &[Kind]) -> Self {
        // A broker without timers fails to delete a topic.
        let settings = ClusterSettings { timers: true, ..ClusterSettings::several_masters(Version::V5_5_0) };
        Self::with_topics(node, &settings, &kinds.iter().map(|kind| kind.name()).collect::<Vec<_>>(), TARGET_OFFSET)
    }

    /// Each queue of the target begins with at least `offset` other messages.
    pub fn with_topics(node: &Node, settings: &ClusterSettings, topics: &[String], offset: i64) -> Self {
        let [source, target] = ["source", "target"].map(|name| {
            let cluster = Cluster::start(ClusterSettings { name: name.to_owned(), ..settings.clone() });
            topics.iter().for_each(|topic| cluster.admin().create_topic(topic, QUEUES));
            node.register(name, &cluster.access());
            cluster
        });
        // The first messages of the target have passed the topic of the source, so the link does not copy them back.
        let filler = Numbered::new(offset.unsigned_abs() * u64::from(QUEUES * MASTERS));
        let queues = usize::try_from(QUEUES * MASTERS).unwrap();
        let fill = |name: &String| {
            java::produce_numbered(&source.access(), name, &filler);
            node.create_stream(&NewStream {
                name,
                source: ("source", name),
                target: ("target", name),
                exact_born_timestamps: false,
            });
            // A producer repeats a batch that has timed out, so a queue can have more.
            let is_filled = |partition: &Partition| partition.checkpoint.is_some_and(|at| at.source_next >= offset);
            node.wait_stream(name, "filled", |_| {
                node.partitions(name).iter().filter(|partition| is_filled(partition)).count() == queues
            });
            succeeded(&node.command(&["stream", "delete", name]));
            source.admin().delete_topic(name);
            source.admin().create_topic(name, QUEUES);
        };
        scope(|scope| topics.iter().for_each(|name| drop(scope.spawn(|| fill(name)))));
        let create = ["link", "create", "dr", "--from", "source", "--to", "target"];
        succeeded(&node.command(&create));
        node.wait_for("/v1/links/dr", "every stream to run", TIMEOUT, |link| {
            link["figures"]["stream_states"]["running"] == topics.len()
        });
        Self { source, target, primary: Site::Source }
    }

    /// Starts a proxy of the source and one of the target.
    pub fn start_proxies(&self) -> [Proxy; 2] {
        [&self.source, &self.target].map(Cluster::start_proxy)
    }

    /// Waits until an application works at the source, and its group has offsets in all queues of the target.
    pub fn wait_ready(&self, application: &mut Application) {
        application.wait("start", |journal| journal.consumers_arrived(Site::Source, 0).is_some());
        let (began, name, admin) = (Instant::now(), application.kind.name(), self.target.admin());
        for (broker, queue) in (0..self.target.brokers.len()).flat_map(|broker| (0..QUEUES).map(move |id| (broker, id)))
        {
            while admin.group_offset(broker, &name, &name, queue) < Some(TARGET_OFFSET) {
                assert!(began.elapsed() < TIMEOUT, "the offsets of {name} are not synced");
                sleep(Duration::from_millis(300));
            }
        }
    }

    fn standby(&self) -> Site {
        if self.primary == Site::Source { Site::Target } else { Site::Source }
    }

    /// Pauses all servers of the primary.
    pub fn silence(&mut self) {
        self.at(self.primary).set_paused(true);
    }

    /// Loses the primary if the move is a failover, and runs the move's command.
    fn command(&mut self, node: &Node, how: Move, flags: &[&str]) -> Output {
        let (verb, flag) = match how {
            Move::Default => ("switchover", None),
            Move::Switchover(seconds) => ("switchover", Some(format!("--route-seconds={seconds}"))),
            Move::Failover | Move::Silence => ("failover", Some("--force".to_owned())),
        };
        match how {
            Move::Silence => self.silence(),
            Move::Failover => self.at(self.primary).brokers.iter_mut().for_each(|broker| broker.kill9()),
            Move::Default | Move::Switchover(_) => {}
        }
        let output = node.command(
            &[&["link", verb, "dr", "--to", name(self.standby())], flag.as_deref().as_slice(), flags].concat(),
        );
        succeeded(&output);
        output
    }

    /// The result of the move's dry run.
    pub fn plan(&mut self, node: &Node, how: Move) -> Value {
        serde_json::from_slice(&self.command(node, how, &["--dry-run", "--output", "json"]).stdout).unwrap()
    }

    /// Makes the other instance the primary.
    pub fn make(&mut self, node: &Node, how: Move) -> Moved {
        let (to, began) = (self.standby(), now());
        self.command(node, how, &[]);
        self.primary = to;
        Moved { how, to, began, opened: now() }
    }

    /// Starts the brokers that were lost in a failover, and copies what only they have.
    pub fn recover(&mut self, node: &Node) {
        let lost = self.standby();
        self.at(lost).brokers.iter_mut().filter(|broker| !broker.is_started()).for_each(|broker| broker.start());
        self.at(lost).set_paused(false);
        node.wait_for("/v1/links/dr", "the end of the failover", TIMEOUT, |link| link["operation"].is_null());
        succeeded(&node.command(&["link", "stranded", "dr", "--copy"]));
    }

    pub fn cluster(&self, site: Site) -> &Cluster {
        if site == Site::Source { &self.source } else { &self.target }
    }

    fn at(&mut self, site: Site) -> &mut Cluster {
        if site == Site::Source { &mut self.source } else { &mut self.target }
    }
}

/// Waits until the producer and both consumers of an application work at the new primary.
pub fn wait_followed(application: &mut Application, moved: &Moved) {
    application.wait(&format!("follow {moved:?}"), |journal| {
        let produces = journal.producer_arrived(moved.to, moved.opened);
        produces.and_then(|since| journal.consumers_arrived(moved.to, since)).is_some()
    });
}
