//! A copy keeps every field, between releases of Apache's brokers and with every kind of message.
//!
//! The short form copies between the oldest and the newest release in both directions and to the one between. Its 5.5.0
//! source uses IPv6, so that stored records have 16-byte hosts. The long form copies all nine pairs with exact and with
//! carried born timestamps, and from an IPv6 source. One node runs all streams at once. Clusters have two masters, and
//! those behind a proxy one.
//!
//! Apache's client fills each source once (see `tests/java/Produce.java`), reads both sides back, and they are compared
//! field by field.

pub mod pairs;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::thread::panicking;
use std::time::Instant;

use tempfile::TempDir;

use crate::brokers::admin::TopicSettings;
use crate::brokers::{Acl, Cluster, ClusterSettings, IpVersion, Version};
use crate::checker::Rules;
use crate::checker::dump::{Line, Lines, Message};
use crate::java;
use crate::scenario::markdown::{Table, grouped, heading};
use crate::scenario::node::{NewStream, Node, NodeSettings};
use crate::scenario::{Topic, Verdict, copy_rules, dump, judge_dumps, wait_caught_up};

use pairs::{Pair, Side};

/// Topic of the messages at every source.
const SET: &str = "fidelity";

/// Queues on each master.
const QUEUES: u32 = 4;

/// Kinds of messages that every source holds, as `Produce.java` names them in the property `case`. Other kinds are
/// compared as well, but may be missing.
const CASES: [&str; 24] = [
    "every-byte",
    "length-1",
    "length-65536",
    "separators",
    "largest",
    "compressed-LZ4-4194304",
    "compressed-ZSTD-4194304",
    "compressed-ZLIB-4194304",
    "compressed-untyped",
    "unicode",
    "large-property",
    "many-properties",
    "keys",
    "no-wait",
    "request",
    "tags",
    "flag",
    "reconsumed",
    "born",
    "batch",
    "empty",
    "repeated-id",
    "fifo",
    "committed",
];

/// Kinds that become visible only after a delay.
const MATURED: [&str; 2] = ["delay-level-1", "delay-level-2"];

/// Kinds that only 5.x sources have.
const TIMERS: [&str; 2] = ["timer-delay", "timer-deliver"];

/// Result of one pair.
#[derive(Debug)]
pub struct Outcome {
    pub pair: Pair,
    pub verdict: Verdict,
    /// Further faults: a kind of message that is missing, FIFO order, born hosts.
    pub problems: Vec<String>,
    /// Number of kinds of messages at the target.
    pub kinds: usize,
}

impl Outcome {
    pub fn is_good(&self) -> bool {
        self.verdict.is_good() && self.problems.is_empty()
    }
}

#[derive(Debug)]
pub struct FidelityReport {
    pub outcomes: Vec<Outcome>,
    pub seconds: u64,
}

impl FidelityReport {
    pub fn failures(&self) -> Vec<String> {
        let failed = self.outcomes.iter().filter(|outcome| !outcome.is_good());
        failed
            .map(|outcome| format!("{}: {:?}\n{}", outcome.pair.stream(), outcome.problems, outcome.verdict))
            .collect()
    }

    /// The report for the documentation.
    pub fn markdown(&self, command: &str) -> String {
        let mut table = Table::new(&[
            "source",
            "target",
            "born timestamps",
            "messages",
            "identical",
            "lost",
            "doubled",
            "out of order",
            "altered",
            "originals kept",
            "kinds",
            "verdict",
        ]);
        for outcome in &self.outcomes {
            let Outcome { pair, verdict, kinds, .. } = outcome;
            let report = &verdict.report;
            table.row(&[
                pair.source.shown(),
                pair.target.shown(),
                if pair.exact { "exact" } else { "carried" }.to_owned(),
                grouped(i64::try_from(report.source_messages).unwrap()),
                grouped(i64::try_from(report.identical).unwrap()),
                report.lost.to_string(),
                report.duplicated.to_string(),
                report.out_of_order.to_string(),
                (report.altered + report.moved + report.foreign + report.corrupt).to_string(),
                verdict.findings.with_original.to_string(),
                kinds.to_string(),
                if outcome.is_good() { "pass" } else { "FAIL" }.to_owned(),
            ]);
        }
        let failures = self.failures();
        let mut text = heading("Fidelity", command, failures.is_empty());
        text.push_str(
            "One node copies all pairs at once, between clusters with two masters. Every field of every message is compared. Born \
             timestamps are on the message (`exact`) or in its provenance (`carried`).\n\n",
        );
        write!(
            text,
            "{}\n*Originals kept*: copies whose delay, timer or transaction properties were removed and are kept in \
             `CAUSEWAY_ORIGINAL`. The whole run took {} seconds.\n",
            table.text(),
            self.seconds
        )
        .unwrap();
        for failure in failures {
            write!(text, "\n```\n{failure}\n```\n").unwrap();
        }
        text
    }
}

/// Clusters, node and folder of dumps, which stays after a panic.
#[derive(Debug)]
struct Suite {
    node: Node,
    sources: BTreeMap<Side, Cluster>,
    targets: BTreeMap<Side, Cluster>,
    folder: Option<TempDir>,
}

impl Drop for Suite {
    fn drop(&mut self) {
        if panicking()
            && let Some(folder) = self.folder.take()
        {
            eprintln!("--- dumps are kept in {}", folder.keep().display());
        }
    }
}

/// Copies all pairs and compares the copies.
pub fn run(pairs: &[Pair], progress: &mut dyn FnMut(&str)) -> FidelityReport {
    let started = Instant::now();
    let suite = start(pairs, progress);
    let folder = suite.folder.as_ref().expect("there is a folder").path();
    for pair in pairs {
        let (source, target) = (pair.source.name("source"), pair.target.name("target"));
        let (stream, topic) = (pair.stream(), pair.stream());
        let new = NewStream {
            name: &stream,
            source: (&source, SET),
            target: (&target, &topic),
            exact_born_timestamps: pair.exact,
        };
        suite.node.create_stream(&new);
    }
    let mut dumps: BTreeMap<Side, PathBuf> = BTreeMap::new();
    let mut outcomes = Vec::new();
    for pair in pairs {
        let stream = pair.stream();
        let source = Topic { cluster: &suite.sources[&pair.source.cluster()], name: SET, queues: QUEUES };
        let target = Topic { cluster: &suite.targets[&pair.target.cluster()], name: &stream, queues: QUEUES };
        suite.node.wait_stream(&stream, "known with its queues", |stream| stream.partitions > 0);
        wait_caught_up(&suite.node, &stream, source, target);
        let original =
            dumps.entry(pair.source.cluster()).or_insert_with(|| dump(source, folder, &pair.source.name("source")));
        let copy = dump(target, folder, &stream);
        let mut rules = Rules { born_timestamp: pair.exact, ..copy_rules() };
        if pair.target.proxied {
            // Brokers up to 5.3 add a property of the proxy to each message.
            rules.overwritten.insert("TRANSFER_FLAG".to_owned());
        }
        let verdict = judge_dumps(original, &copy, SET, &rules);
        let (problems, kinds) = contents(pair, original, &copy);
        let outcome = Outcome { pair: *pair, verdict, problems, kinds };
        progress(&format!("{stream}: {}", if outcome.is_good() { "identical" } else { "DIFFERENT" }));
        outcomes.push(outcome);
    }
    FidelityReport { outcomes, seconds: started.elapsed().as_secs() }
}

fn start(pairs: &[Pair], progress: &mut dyn FnMut(&str)) -> Suite {
    let folder = tempfile::Builder::new().prefix("causeway-fidelity-").tempdir().unwrap();
    let node = Node::start(&folder.path().join("node"), &NodeSettings::default());
    let mut suite = Suite { node, sources: BTreeMap::new(), targets: BTreeMap::new(), folder: Some(folder) };
    let proxied: BTreeSet<Side> =
        pairs.iter().flat_map(|pair| [pair.source, pair.target]).filter(|side| side.proxied).collect();
    let settings_of = if proxied.is_empty() { ClusterSettings::several_masters } else { ClusterSettings::new };
    let cluster = |side: Side, role: &str| {
        let ip = if side.ipv6 { IpVersion::V6 } else { IpVersion::V4 };
        let mut settings = settings_of(side.version);
        if side.version < Version::V4_9_4 {
            // These count properties too, and would not take the largest body.
            settings = settings.property("maxMessageSize", &((4 << 20) + (64 << 10)).to_string());
        }
        Cluster::start(ClusterSettings {
            name: side.cluster().name(role),
            ip,
            timers: true,
            proxied: proxied.iter().any(|proxied| proxied.cluster() == side.cluster()),
            acl: (!proxied.is_empty()).then(Acl::default),
            ..settings
        })
    };
    let mut registered = BTreeSet::new();
    for pair in pairs {
        let source = suite.sources.entry(pair.source.cluster()).or_insert_with(|| {
            progress(&format!("starting and filling {}", pair.source.name("source")));
            let cluster = cluster(pair.source, "source");
            cluster.admin().create_topic(SET, QUEUES);
            java::produce_fidelity_set(&cluster.access(), SET, 7, pair.source.version.is_five());
            cluster
        });
        let target = suite.targets.entry(pair.target.cluster()).or_insert_with(|| {
            progress(&format!("starting {}", pair.target.name("target")));
            cluster(pair.target, "target")
        });
        if pair.target.proxied {
            // Proxies create no topics, and refuse messages of another type than the topic's. A FIFO topic takes copies
            // of all types.
            let (name, attributes) = (pair.stream(), "+message.type=FIFO".to_owned());
            target.admin().create_topic_with(&TopicSettings { attributes, ..TopicSettings::new(&name, QUEUES) });
        }
        for (cluster, side, role) in [(source, pair.source, "source"), (target, pair.target, "target")] {
            let name = side.name(role);
            if registered.insert(name.clone()) {
                let access = if side.proxied { cluster.entrance() } else { cluster.access() };
                suite.node.register(&name, &access);
            }
        }
    }
    suite
}

/// Checks that no kind of message is missing on both sides.
fn contents(pair: &Pair, source: &Path, target: &Path) -> (Vec<String>, usize) {
    let mut problems = Vec::new();
    let mut kinds: BTreeMap<String, usize> = BTreeMap::new();
    let mut sequences: BTreeMap<String, i64> = BTreeMap::new();
    let mut fifo = 0;
    // Brokers add the cluster to a single message from 4.6.0 on, and the others from 5.0.0. A proxy hides those.
    let mut of_broker = BTreeMap::new();
    if pair.target.version > Version::V4_5_2 {
        of_broker.insert("CLUSTER", pair.target.cluster().name("target"));
    }
    if pair.target.version.is_five() && !pair.target.proxied {
        of_broker.extend([("MSG_REGION", "DefaultRegion".to_owned()), ("TRACE_ON", "true".to_owned())]);
    }
    for copy in messages(target) {
        for (name, _) in of_broker.extract_if(.., |name, value| copy.properties.get(*name) != Some(value)) {
            problems.push(format!("a copy has {name} = {:?}", copy.properties.get(name)));
        }
        if let Some(case) = copy.properties.get("case") {
            *kinds.entry(case.clone()).or_default() += 1;
        }
        if let (Some(shard), Some(sequence)) = (copy.properties.get("__SHARDINGKEY"), copy.properties.get("sequence")) {
            let sequence: i64 = sequence.parse().expect("a sequence is a number");
            fifo += 1;
            if sequences.insert(shard.clone(), sequence).is_some_and(|before| before >= sequence) {
                problems.push(format!("sharding key {shard}: {sequence} stands too late"));
            }
        }
    }
    let timers: &[&str] = if pair.source.version.is_five() { &TIMERS } else { &[] };
    let wanted = CASES.iter().chain(&MATURED).chain(timers);
    problems.extend(wanted.filter(|case| !kinds.contains_key(**case)).map(|case| format!("no message of kind {case}")));
    if kinds.contains_key("rolled-back") {
        problems.push("a rolled back transaction was copied".to_owned());
    }
    if fifo != 100 {
        problems.push(format!("{fifo} messages with a sharding key, not 100"));
    }
    let host = if pair.source.ipv6 { "/[0:0:0:0:0:0:0:1]" } else { "/127.0.0.1:" };
    if !messages(source).any(|message| message.born_host.starts_with(host)) {
        problems.push(format!("no source message was born at {host}"));
    }
    (problems, kinds.len())
}

fn messages(path: &Path) -> impl Iterator<Item = Message> {
    let lines = Lines::open(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    lines.filter_map(|line| match line.unwrap_or_else(|error| panic!("a dump cannot be read: {error}")) {
        (_, Line::Message(message)) => Some(message),
        (_, Line::Header(_)) => None,
    })
}
