//! MirrorMaker 2 between two topics of one Kafka broker, for orientation.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use causeway_tests::brokers::fetch;
use causeway_tests::process::Process;
use causeway_tests::servers::Kafka;

use crate::arena::{BODY, Cost, QUEUES};

const LOAD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/peers/KafkaLoad.java");

/// Its defaults, except for what a single broker needs, a task for each partition, and no tasks but the copy.
const SETTINGS: &str = "clusters=source,target
source->target.enabled=true
source->target.topics=bench
tasks.max=4
emit.heartbeats.enabled=false
emit.checkpoints.enabled=false
sync.topic.acls.enabled=false
replication.factor=1
offset-syncs.topic.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
config.storage.replication.factor=1";

/// Cost from the first copy to the last.
pub(super) fn copy(folder: &Path, messages: u64) -> Cost {
    let jars = fetch("mirror-maker-4.1.1", include_str!("../../peers/mirror-maker-4.1.1.xml"));
    let java = || {
        let mut command = Command::new("java");
        command.args(["-Xms1g", "-Xmx1g", "-cp"]).arg(jars.join("*"));
        command
    };
    let kafka = Kafka::start(&[]);
    let address = kafka.0.address();
    let mut load = java();
    load.args([LOAD, &address, "bench", "source.bench", &QUEUES.to_string(), &messages.to_string(), &BODY.to_string()]);
    let mut load = load.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().expect("Java starts");
    let mut lines = BufReader::new(load.stdout.take().expect("a pipe")).lines().map_while(Result::ok);
    let mut wait_for = |word: &str| assert_eq!(lines.next().as_deref(), Some(word), "KafkaLoad failed");
    wait_for("filled");
    let settings = folder.join("mirror-maker.properties");
    let servers = format!("source.bootstrap.servers={address}\ntarget.bootstrap.servers={address}");
    fs::write(&settings, format!("{SETTINGS}\n{servers}\n")).expect("the folder is writable");
    let mut command = java();
    command.arg("org.apache.kafka.connect.mirror.MirrorMaker").arg(settings).args(["--clusters", "target"]);
    let process = Process::start("MirrorMaker 2", command, &folder.join("mirror-maker.log"));
    wait_for("first");
    let (began, before) = (Instant::now(), process.cpu_seconds());
    wait_for("last");
    let seconds = began.elapsed().as_secs_f64();
    let cost = Cost::new(messages, process.cpu_seconds() - before, seconds, process.resident_mib());
    load.wait().expect("KafkaLoad ends");
    cost
}
