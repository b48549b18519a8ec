//! Runs the Java programs of `tests/java`, which use Apache's own client.
//!
//! The programs are compiled once per machine into the broker cache, in a folder named by the hash of their sources.
//! Beside it lies an archive of their classes and the client's, which halves the processor time of a start.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use base64::Engine as _;
use serde::Deserialize;
use serde_json::Value;

use crate::brokers::{Access, cache, client_jars, once};
use crate::checker::hex_digest;
use crate::ports::{Ports, shared_folder};
use crate::process::Process;

const SOURCES: [(&str, &str); 15] = [
    ("Arguments.java", include_str!("../java/Arguments.java")),
    ("Bridge.java", include_str!("../java/Bridge.java")),
    ("Consume.java", include_str!("../java/Consume.java")),
    ("Dump.java", include_str!("../java/Dump.java")),
    ("GroupConsume.java", include_str!("../java/GroupConsume.java")),
    ("Held.java", include_str!("../java/Held.java")),
    ("Journal.java", include_str!("../java/Journal.java")),
    ("Json.java", include_str!("../java/Json.java")),
    ("NumberedProduce.java", include_str!("../java/NumberedProduce.java")),
    ("Produce.java", include_str!("../java/Produce.java")),
    ("Raw.java", include_str!("../java/Raw.java")),
    ("RovingProduce.java", include_str!("../java/RovingProduce.java")),
    ("Select.java", include_str!("../java/Select.java")),
    ("Send.java", include_str!("../java/Send.java")),
    ("Usage.java", include_str!("../java/Usage.java")),
];

/// Options for a JVM with a small heap.
pub(crate) const fn small_jvm(compilers: &'static str) -> [&'static str; 5] {
    ["-Xms64m", "-Xmx512m", "-XX:+UseSerialGC", compilers, "-XX:-UsePerfData"]
}

/// Options for programs that run for seconds.
pub(crate) const SMALL_JVM: [&str; 5] = small_jvm("-XX:TieredStopAtLevel=1");

/// Compilers of a server's JVM. In tests, servers live only for seconds, and the optimising compiler does not pay off.
/// Benchmarks and soaks are release builds and need it: a broker of 5.x reads its whole timer wheel for each
/// `GET_BROKER_RUNTIME_INFO` (`TimerWheel.getAllNum`), and every takeover waits for that.
pub(crate) const SERVER_COMPILERS: &str =
    if cfg!(debug_assertions) { "-XX:TieredStopAtLevel=1" } else { "-XX:TieredStopAtLevel=4" };

/// Output of a Java program: one JSON value per line.
pub type Report = Vec<Value>;

/// Sends the fidelity set to a topic and waits until all of it is visible. `timers` adds arbitrary delays, which
/// releases before 5.0 do not have. Returns the number of messages.
pub fn produce_fidelity_set(access: &Access, topic: &str, seed: u64, timers: bool) -> u64 {
    let report = run(
        "Produce",
        access,
        &[("topic", topic), ("seed", &seed.to_string()), ("timer", if timers { "true" } else { "false" })],
    );
    report.last().and_then(|line| line["visible"].as_u64()).unwrap_or_else(|| panic!("Produce printed no count"))
}

/// Numbered messages over all queues of a topic.
#[derive(Debug, Clone)]
pub struct Numbered {
    pub messages: u64,
    /// Number of the first one.
    pub first: u64,
    /// Messages a second over all queues; 0 for no limit.
    pub rate: u64,
    /// Bytes of a body, at least 8.
    pub body: usize,
    /// Messages of a batch.
    pub batch: usize,
    /// Seconds after which the producer gives up a queue that cannot be written.
    pub deadline: u64,
}

impl Numbered {
    /// Small messages in batches of 16, without a limit of the rate.
    pub fn new(messages: u64) -> Self {
        Self { messages, first: 0, rate: 0, body: 128, batch: 16, deadline: 120 }
    }

    fn arguments(&self, topic: &str) -> Vec<(&'static str, String)> {
        vec![
            ("topic", topic.to_owned()),
            ("messages", self.messages.to_string()),
            ("first", self.first.to_string()),
            ("rate", self.rate.to_string()),
            ("body", self.body.to_string()),
            ("batch", self.batch.to_string()),
            ("deadline", self.deadline.to_string()),
        ]
    }
}

/// Sends numbered messages. Returns one line per queue with the number of acknowledged ones.
pub fn produce_numbered(access: &Access, topic: &str, numbered: &Numbered) -> Report {
    let arguments = numbered.arguments(topic);
    let borrowed: Vec<(&str, &str)> = arguments.iter().map(|(name, value)| (*name, value.as_str())).collect();
    run("NumberedProduce", access, &borrowed)
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outgoing {
    /// Index of its queue among all queues of the topic.
    pub queue: usize,
    /// Empty for none.
    pub tag: String,
    /// Empty for none.
    pub keys: String,
    /// `LZ4`, `ZSTD` or `ZLIB`; none for a body that is not compressed.
    pub compression: Option<&'static str>,
    pub body: Vec<u8>,
    /// Also those of RocketMQ itself, such as `__SHARDINGKEY`.
    pub properties: Vec<(String, String)>,
}

impl Outgoing {
    fn line(&self) -> String {
        let body = base64::engine::general_purpose::STANDARD.encode(&self.body);
        let queue = self.queue.to_string();
        let compression = self.compression.unwrap_or("NONE");
        let mut parts = vec![queue.as_str(), &self.tag, &self.keys, compression, &body];
        parts.extend(self.properties.iter().flat_map(|(name, value)| [name.as_str(), value.as_str()]));
        parts.join("\t") + "\n"
    }
}

/// Sends messages in their order.
pub fn send(access: &Access, topic: &str, messages: &[Outgoing]) {
    let mut command = program("Send", access);
    fed(command.args(["--topic", topic]), messages.iter().map(Outgoing::line));
}

/// Returns true if a topic has no queue for producers.
pub fn is_closed(access: &Access, topic: &str) -> bool {
    let mut command = program("Send", access);
    let asked = try_feed(command.args(["--topic", topic, "--attempts", "1"]), []);
    asked.is_err_and(|why| why.contains("Can not find Message Queue for this topic"))
}

/// Messages that a broker returns for SQL92 expressions: the value of a property of each, by queue and offset. The
/// broker needs `enablePropertyFilter`.
pub fn select(access: &Access, topic: &str, property: &str, expressions: &[&str]) -> Vec<Vec<String>> {
    let mut command = program("Select", access);
    let lines = expressions.iter().map(|expression| format!("{expression}\n"));
    let report = fed(command.args(["--topic", topic, "--property", property]), lines);
    let values = |line: &Value| line["found"].as_str().unwrap().split(',').map(str::to_owned).collect::<Vec<_>>();
    report.iter().map(|line| values(line).into_iter().filter(|value| !value.is_empty()).collect()).collect()
}

/// A message that a consumer received.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Consumed {
    pub queue: u32,
    pub offset: i64,
    /// Value of the requested property.
    pub value: String,
}

/// Consumes a topic with a group as an application does, until so many messages were consumed or no more arrive.
pub fn consume(access: &Access, topic: &str, group: &str, property: &str, messages: Option<usize>) -> Vec<Consumed> {
    let messages = messages.unwrap_or(usize::MAX >> 1).to_string();
    let arguments = [("topic", topic), ("group", group), ("property", property), ("messages", &messages)];
    let report = run("Consume", access, &arguments);
    report.into_iter().map(|line| serde_json::from_value(line).unwrap()).collect()
}

/// Runs a program with these lines as its input.
pub(crate) fn fed(command: &mut Command, lines: impl IntoIterator<Item = String>) -> Report {
    try_feed(command, lines).unwrap_or_else(|why| panic!("{why}"))
}

fn try_feed(command: &mut Command, lines: impl IntoIterator<Item = String>) -> Result<Report, String> {
    let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut input = process.stdin.take().unwrap();
    // A program that ends early prints its reason, which is reported below.
    let _ = lines.into_iter().try_for_each(|line| input.write_all(line.as_bytes()));
    drop(input);
    let output = process.wait_with_output().unwrap();
    if !output.status.success() {
        return Err(format!("{command:?} failed:\n{}", String::from_utf8_lossy(&output.stderr)));
    }
    Ok(String::from_utf8_lossy(&output.stdout).lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
}

/// Starts sending numbered messages in the background. The report goes to `log`.
pub fn start_numbered(access: &Access, topic: &str, numbered: &Numbered, log: &Path) -> Process {
    let mut command = program("NumberedProduce", access);
    for (name, value) in numbered.arguments(topic) {
        command.arg(format!("--{name}")).arg(value);
    }
    Process::start("NumberedProduce", command, log)
}

/// Reads all messages of a topic with Apache's pull consumer into `out`, one JSON line per message; see
/// [`crate::checker::dump`]. Returns the number of messages per queue and, in the last line, the totals with time and
/// processor time.
pub fn dump(access: &Access, topic: &str, out: &Path) -> Report {
    run("Dump", access, &[("topic", topic), ("out", &out.display().to_string())])
}

/// Command of the plain Java bridge, for benchmarks. It ends after `messages` messages.
pub fn bridge(source: &Access, target: &Access, topics: (&str, &str), messages: u64, batches: bool) -> Command {
    // The default JVM, because the small one of the other programs would make the comparison unfair.
    let mut command = command("Bridge", source, &["-Xms512m", "-Xmx512m"]);
    command.args(["--target-name-server", &target.name_server_list(), "--topic", topics.0, "--target-topic", topics.1]);
    command.args(["--messages", &messages.to_string(), "--mode", if batches { "batch" } else { "single" }]);
    command
}

/// Runs a program, which has to succeed.
pub fn run(name: &str, access: &Access, arguments: &[(&str, &str)]) -> Report {
    let mut command = program(name, access);
    for (name, value) in arguments {
        command.arg(format!("--{name}")).arg(value);
    }
    let output = command.stdin(Stdio::null()).output().unwrap_or_else(|error| panic!("cannot start `java`: {error}"));
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success(),
        "{name} failed with {}:\n{printed}\n{}",
        output.status,
        String::from_utf8_lossy(&output.stderr)
    );
    printed.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

/// Command that runs a program against a cluster. The caller adds its other arguments.
pub fn program(name: &str, access: &Access) -> Command {
    command(name, access, &SMALL_JVM)
}

fn command(name: &str, access: &Access, options: &[&str]) -> Command {
    let jar = programs();
    let archive = archive(&jar);
    let mut command = java(options, &jar);
    if archive.exists() {
        command.arg(format!("-XX:SharedArchiveFile={}", archive.display()));
    }
    if let Some(tls) = &access.tls {
        command.args(tls.client_options());
    }
    if let Some(credentials) = &access.credentials {
        command.env("CAUSEWAY_ACCESS_KEY", &credentials.access_key);
        command.env("CAUSEWAY_SECRET_KEY", &credentials.secret_key);
    }
    command.arg(name).args(["--name-server", &access.name_server_list()]);
    command
}

/// The caller adds the name of a program, after other options for the JVM.
fn java(options: &[&str], jar: &Path) -> Command {
    let home = shared_folder("java");
    let mut command = Command::new("java");
    command.args(options).args(["-Xlog:cds*=off", "-Drocketmq.client.logLevel=WARN"]);
    command.arg(format!("-Duser.home={}", home.display()));
    command.arg("-cp").arg(format!("{}:{}/*", jar.display(), client_jars().display()));
    command
}

/// Fetches and compiles everything for the programs, for tests that run them without a network.
pub fn prepare() {
    programs();
}

/// Jar with the programs. An archive cannot contain classes from a folder.
fn programs() -> PathBuf {
    let classes = compiled("java", &SOURCES, &client_jars());
    let folder = classes.with_extension("archive");
    let jar = folder.join("programs.jar");
    once(&folder, || {
        let output =
            Command::new("jar").args(["--create", "--file"]).arg(&jar).arg("-C").arg(&classes).arg(".").output();
        let output = output.unwrap_or_else(|error| panic!("cannot start `jar`: {error}. Install a JDK 17."));
        assert!(output.status.success(), "jar failed:\n{}", String::from_utf8_lossy(&output.stderr));
        // Ends with 1 because nothing listens there, and has loaded most classes by then. A JVM crashes with half an
        // archive, so it gets its name when it is whole.
        let (nothing, archive) = (Ports::reserve(), archive(&jar));
        let new = archive.with_extension("new");
        let mut command = java(&SMALL_JVM, &jar);
        command.arg(format!("-XX:ArchiveClassesAtExit={}", new.display())).arg("Send");
        command.args(["--name-server", &format!("127.0.0.1:{}", nothing.at(0)), "--topic", "none", "--attempts", "1"]);
        if command.stdin(Stdio::null()).output().is_ok_and(|output| output.status.code() == Some(1)) {
            let _ = fs::rename(new, archive);
        }
    });
    jar
}

fn archive(jar: &Path) -> PathBuf {
    jar.with_file_name("archive.jsa")
}

/// Folder with the classes of these sources. Compiles them the first time, against the jars of a folder.
pub(crate) fn compiled(name: &str, sources: &[(&str, &str)], jars: &Path) -> PathBuf {
    let text: String = sources.iter().map(|(name, source)| format!("{name}\n{source}\n")).collect();
    let folder = cache().join(format!("{name}-{}", &hex_digest(text.as_bytes())[..16]));
    once(&folder, || {
        let paths = sources.iter().map(|(name, source)| {
            let path = folder.join(name);
            fs::write(&path, source).unwrap();
            path
        });
        let output = Command::new("javac")
            .args(["-nowarn", "-encoding", "UTF-8", "-cp"])
            .arg(jars.join("*"))
            .arg("-d")
            .arg(&folder)
            .args(paths)
            .output()
            .unwrap_or_else(|error| {
                panic!("the tests compile Java programs: cannot start `javac`: {error}. Install a JDK 17.")
            });
        assert!(output.status.success(), "javac failed:\n{}", String::from_utf8_lossy(&output.stderr));
    });
    folder
}
