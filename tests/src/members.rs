//! A cluster of several nodes as processes, founded and joined with the command line as a user does it.
//!
//! Each node has its own folder with configuration, data and log. Requests go to running nodes only, so a dead or
//! paused one never blocks a test.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Output};
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::Value;

use crate::poll::back_off;
use crate::scenario::node::{Node, NodeSettings};
use crate::scenario::view::{Member, Partition, Queue, decoded};

const CLUSTER_TIMEOUT: Duration = Duration::from_secs(60);

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// State of a node's process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProcessState {
    Runs,
    Paused,
    Stopped,
}

/// The nodes of one cluster. Places count from 0; node `place` is called `node-{place + 1}`.
#[derive(Debug)]
pub struct Members {
    nodes: Vec<Node>,
    states: Vec<ProcessState>,
    folder: PathBuf,
}

impl Members {
    /// Founds a cluster with the first region, and adds a voter for each further one. Returns when every node is a
    /// member and connected to the leader.
    pub fn found(folder: &Path, regions: &[&str], settings: &NodeSettings) -> Self {
        Self::found_each(folder, regions, |_, _| settings.clone())
    }

    /// The same, with settings of each node by its place and its address for other nodes.
    pub fn found_each(folder: &Path, regions: &[&str], settings: impl FnMut(usize, &str) -> NodeSettings) -> Self {
        let mut members = Self::configured(folder, regions, settings);
        let config = members.nodes[0].config();
        succeeded(&members.nodes[0].command(&["cluster", "init", "--config", text(&config)]));
        members.nodes[0].start_first();
        members.join_others()
    }

    /// Starts the first node with the data that are in its folder already, and adds a voter for each further region.
    pub fn grow(folder: &Path, token: &str, regions: &[&str], settings: &NodeSettings) -> Self {
        let mut members = Self::configured(folder, regions, |_, _| settings.clone());
        members.nodes[0].set_token(token);
        members.start(0);
        members.wait_whole();
        members.join_others()
    }

    fn configured(folder: &Path, regions: &[&str], mut settings: impl FnMut(usize, &str) -> NodeSettings) -> Self {
        let mut nodes = Vec::new();
        for (place, region) in regions.iter().enumerate() {
            let name = name(place);
            nodes.push(Node::member_with(&folder.join(&name), &name, region, |listen| settings(place, listen)));
        }
        let states = vec![ProcessState::Stopped; nodes.len()];
        Self { nodes, states, folder: folder.to_owned() }
    }

    fn join_others(mut self) -> Self {
        self.states[0] = ProcessState::Runs;
        for place in 1..self.nodes.len() {
            self.join(place);
        }
        self.wait_whole();
        self
    }

    fn join(&mut self, place: usize) {
        let file = self.join_token(0, place);
        let (at, config) = (self.nodes[0].peer_address(), self.nodes[place].config());
        let arguments = ["cluster", "join", "--peer", &at, "--join-token-file", text(&file), "--config", text(&config)];
        succeeded(&self.nodes[place].command(&arguments));
        let administrator = self.nodes[0].token().to_owned();
        self.nodes[place].set_token(&administrator);
        self.start(place);
    }

    /// Creates a token for the node at `place`, at another node. Returns its file.
    #[must_use]
    pub fn join_token(&self, at: usize, place: usize) -> PathBuf {
        let printed = succeeded(&self.nodes[at].command(&["--output", "json", "cluster", "token"]));
        let answer: Value = serde_json::from_str(&printed).expect("cluster token prints JSON when it is asked to");
        let token = answer["token"].as_str().expect("the answer has a token");
        let file = self.folder.join(format!("join-token-{}", place + 1));
        std::fs::write(&file, token).unwrap();
        file
    }

    pub fn count(&self) -> usize {
        self.nodes.len()
    }

    pub fn node(&self, place: usize) -> &Node {
        &self.nodes[place]
    }

    /// A node, to change how its process starts.
    pub fn node_mut(&mut self, place: usize) -> &mut Node {
        &mut self.nodes[place]
    }

    /// Places of the running nodes.
    pub fn running(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|place| self.states[*place] == ProcessState::Runs).collect()
    }

    /// A running node.
    pub fn any(&self) -> &Node {
        let place = self.running().into_iter().next().expect("a node runs");
        &self.nodes[place]
    }

    /// Starts a node and waits until its API answers, which it does without a quorum too.
    pub fn start(&mut self, place: usize) {
        self.nodes[place].start_again();
        self.states[place] = ProcessState::Runs;
    }

    /// Starts a node that is expected to fail. Returns its exit status and output.
    pub fn start_in_vain(&mut self, place: usize) -> (ExitStatus, String) {
        let log = self.nodes[place].log();
        let before = std::fs::read_to_string(&log).unwrap_or_default().len();
        self.nodes[place].launch();
        let status = self.nodes[place].process().wait(CLUSTER_TIMEOUT);
        (status, std::fs::read_to_string(&log).unwrap_or_default().split_off(before))
    }

    /// Waits until a running node ends by itself.
    pub fn wait_ended(&mut self, place: usize) -> ExitStatus {
        self.states[place] = ProcessState::Stopped;
        self.nodes[place].process().wait(CLUSTER_TIMEOUT)
    }

    pub fn kill9(&mut self, place: usize) {
        self.nodes[place].kill9();
        self.states[place] = ProcessState::Stopped;
    }

    /// Sends SIGTERM and waits for the end.
    pub fn stop(&mut self, place: usize) -> ExitStatus {
        self.states[place] = ProcessState::Stopped;
        self.nodes[place].stop()
    }

    /// Pauses a node (SIGSTOP). Its connections stay open.
    pub fn pause(&mut self, place: usize) {
        self.nodes[place].process().pause();
        self.states[place] = ProcessState::Paused;
    }

    /// Resumes a paused node (SIGCONT).
    pub fn resume(&mut self, place: usize) {
        self.nodes[place].process().resume();
        self.states[place] = ProcessState::Runs;
    }

    /// Runs `causeway cluster ...` against a running node, if possible another one than `but`.
    pub fn command(&self, arguments: &[&str], but: Option<usize>) -> Output {
        let running = self.running();
        let place = running.iter().find(|place| Some(**place) != but).or(running.first()).expect("a node runs");
        let arguments: Vec<&str> = std::iter::once("cluster").chain(arguments.iter().copied()).collect();
        self.nodes[*place].command(&arguments)
    }

    /// Waits until the running nodes commit a new instance with this name: they have a quorum.
    pub fn carry_on(&self, instance: &str) {
        let added = ["instance", "add", instance, "--region", "nowhere", "--name-server", "127.0.0.1:9"];
        // At the end of an election a node may still refuse it, or commit it without an answer.
        self.wait("a committed change", |members| {
            let output = members.any().command(&added);
            let is_there = String::from_utf8_lossy(&output.stderr).contains("CWY-0103");
            (output.status.success() || is_there).then_some(())
        });
    }

    /// Gives a node without data a new number, and starts it.
    pub fn rejoin(&mut self, place: usize) {
        let other = self.running().into_iter().next().expect("a node runs");
        // Nodes of one machine have no certificates, so the request needs a token.
        let file = self.join_token(other, place);
        let (at, config) = (self.nodes[other].peer_address(), self.nodes[place].config());
        let arguments =
            ["cluster", "rejoin", "--peer", &at, "--join-token-file", text(&file), "--config", text(&config)];
        succeeded(&self.nodes[place].command(&arguments));
        self.start(place);
    }

    /// The running node that reports itself as leader.
    pub fn leader(&self) -> Option<usize> {
        let leads = |place: &usize| {
            self.members_from(*place)
                .is_some_and(|members| members.iter().any(|member| member.answers && member.leader))
        };
        self.running().into_iter().find(leads)
    }

    /// Makes a node the leader.
    pub fn lead(&self, place: usize) {
        self.wait(&format!("{} to lead", name(place)), |members| {
            if members.leader() == Some(place) {
                return Some(());
            }
            let _ = members.command(&["transfer-leader", "--to", &name(place)], None);
            None
        });
    }

    pub fn wait_leader(&self) -> usize {
        self.wait("a leader", |members| members.leader())
    }

    /// Waits until every running node has its configured role, voter or learner, and is connected to the leader.
    /// Returns the leader.
    pub fn wait_whole(&self) -> usize {
        let wanted: BTreeSet<String> = self.running().into_iter().map(name).collect();
        self.wait("every running node to be a member that is up", |members| {
            let leader = members.leader()?;
            let seen = members.members_from(leader)?;
            let is_up = |member: &&Member| {
                member.liveness.as_deref() == Some("up") && member.member.as_deref() == Some(member.role.as_str())
            };
            let up: BTreeSet<String> = seen.iter().filter(is_up).map(|member| member.name.clone()).collect();
            up.is_superset(&wanted).then_some(leader)
        })
    }

    /// All nodes, as the running node at `place` reports them.
    pub fn members_from(&self, place: usize) -> Option<Vec<Member>> {
        #[derive(Deserialize)]
        struct Items {
            items: Vec<Member>,
        }
        self.nodes[place].try_get("/v1/nodes").map(|answer| decoded::<Items>(&answer).items)
    }

    /// Owner of each source queue of a stream. Where running nodes differ, the latest epoch wins, because a node may
    /// lag.
    pub fn owners(&self, stream: &str) -> BTreeMap<Queue, Option<usize>> {
        self.partitions(stream).into_iter().map(|(queue, partition)| (queue, self.place_of(partition.owner))).collect()
    }

    /// Partitions of a stream, each from the running node with its latest epoch. Among several, the owner wins, because
    /// only it has the figures.
    pub fn partitions(&self, stream: &str) -> BTreeMap<Queue, Partition> {
        let mut latest: BTreeMap<Queue, Partition> = BTreeMap::new();
        for place in self.running() {
            for partition in self.nodes[place].partitions(stream) {
                let is_owner = self.place_of(partition.owner) == Some(place);
                let is_newer = latest
                    .get(&partition.source)
                    .is_none_or(|known| known.epoch < partition.epoch || known.epoch == partition.epoch && is_owner);
                if is_newer {
                    latest.insert(partition.source.clone(), partition);
                }
            }
        }
        latest
    }

    /// Place of the node with a number. Numbers follow the order of joining.
    pub fn place_of(&self, id: Option<u64>) -> Option<usize> {
        let place = usize::try_from(id?.checked_sub(1)?).ok()?;
        (place < self.nodes.len()).then_some(place)
    }

    /// Waits until something is as wanted. After a timeout the message contains the state of all nodes.
    pub fn wait<T>(&self, what: &str, wanted: impl Fn(&Self) -> Option<T>) -> T {
        let began = Instant::now();
        loop {
            if let Some(found) = wanted(self) {
                return found;
            }
            if began.elapsed() > CLUSTER_TIMEOUT {
                let seen: Vec<_> =
                    self.running().into_iter().map(|place| (name(place), self.members_from(place))).collect();
                panic!("waited {CLUSTER_TIMEOUT:?} for {what}: {seen:#?}");
            }
            back_off(began, POLL_INTERVAL);
        }
    }
}

/// Name of the node at a place.
pub fn name(place: usize) -> String {
    format!("node-{}", place + 1)
}

fn text(path: &Path) -> &str {
    path.to_str().expect("the test's folders have names that are text")
}

/// Output of a command, which has to succeed.
pub fn succeeded(output: &Output) -> String {
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(
        output.status.success(),
        "a command failed with {}:\n{printed}\n{}",
        output.status,
        String::from_utf8_lossy(&output.stderr)
    );
    printed
}
