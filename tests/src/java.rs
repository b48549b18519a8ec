//! Runs the Java programs of `tests/java`, which use Apache's own client.
//!
//! The programs are compiled once per machine into the broker cache, in a folder named by the hash of their sources.
//! Beside it lies an archive of their classes and the client's, which halves the processor time of a start.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use base64::Engine as _;
use serde::Deserialize;
use serde_json::Value;

use crate::brokers::{Access, cache, client_jars, once};
use crate::checker::hex_digest;
use crate::jvm::Program;
use crate::jvm::pool::{self, Lease};
use crate::ports::{Ports, shared_folder};
use crate::process::Process;

const SOURCES: [(&str, &str); 19] = [
    pool::RESIDENT,
    ("Applications.java", include_str!("../java/Applications.java")),
    ("Arguments.java", include_str!("../java/Arguments.java")),
    ("Bridge.java", include_str!("../java/Bridge.java")),
    ("Closed.java", include_str!("../java/Closed.java")),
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
    ("Services.java", include_str!("../java/Services.java")),
    ("Usage.java", include_str!("../java/Usage.java")),
];

/// Programs that stop their clients and end with `Resident.exit`, so that they can run in the pool of JVMs.
const POOLED: [&str; 7] = ["Closed", "Consume", "Dump", "NumberedProduce", "Produce", "Select", "Send"];

const POOLED_TIMEOUT: Duration = Duration::from_secs(600);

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
    run_with_input("Send", access, &[("topic", topic)], messages.iter().map(Outgoing::line).collect());
}

/// Returns true if a topic has no queue for producers.
pub fn is_closed(access: &Access, topic: &str) -> bool {
    run("Closed", access, &[("topic", topic)])[0]["closed"].as_bool().unwrap()
}

/// Messages that a broker returns for SQL92 expressions: the value of a property of each, by queue and offset. The
/// broker needs `enablePropertyFilter`.
pub fn select(access: &Access, topic: &str, property: &str, expressions: &[&str]) -> Vec<Vec<String>> {
    let lines = expressions.iter().map(|expression| format!("{expression}\n"));
    let report = run_with_input("Select", access, &[("topic", topic), ("property", property)], lines.collect());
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
    let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut input = process.stdin.take().unwrap();
    // A program that ends early prints its reason, which is reported below.
    let _ = lines.into_iter().try_for_each(|line| input.write_all(line.as_bytes()));
    drop(input);
    let output = process.wait_with_output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?} failed with {}:\n{printed}\n{errors}", output.status);
    report(&printed)
}

fn report(printed: &str) -> Report {
    printed.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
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
    run_with_input(name, access, arguments, String::new())
}

fn run_with_input(name: &str, access: &Access, arguments: &[(&str, &str)], input: String) -> Report {
    let mut program = client(name, access, &SMALL_JVM);
    program.arguments.extend(arguments.iter().flat_map(|(name, value)| [format!("--{name}"), (*value).to_owned()]));
    // The client reads its TLS settings once for the JVM.
    let Some(pool) = pool::of_this_run().filter(|_| POOLED.contains(&name) && access.tls.is_none()) else {
        return fed(program.command().envs(credentials(access)), [input]);
    };
    program.properties.extend(credentials(access).map(|(name, value)| format!("-D{name}={value}")));
    let folder = tempfile::tempdir().unwrap();
    let [input_file, output_file] = ["input", "output"].map(|name| folder.path().join(name));
    fs::write(&input_file, input).unwrap();
    let mut lease = Lease::start(&pool, &program, &input_file, &output_file);
    let has_returned = lease.has_returned(POOLED_TIMEOUT);
    let printed = fs::read_to_string(output_file).unwrap();
    assert!(has_returned, "{name} {arguments:?} failed:\n{printed}");
    report(&printed)
}

/// Command that runs a program against a cluster. The caller adds its other arguments.
pub fn program(name: &str, access: &Access) -> Command {
    command(name, access, &SMALL_JVM)
}

fn command(name: &str, access: &Access, options: &[&str]) -> Command {
    let mut command = client(name, access, options).command();
    command.envs(credentials(access));
    command
}

fn credentials(access: &Access) -> impl Iterator<Item = (&str, &String)> {
    let keys = access.credentials.iter();
    keys.flat_map(|keys| [("CAUSEWAY_ACCESS_KEY", &keys.access_key), ("CAUSEWAY_SECRET_KEY", &keys.secret_key)])
}

fn client(name: &str, access: &Access, options: &[&str]) -> Program {
    let jar = programs();
    let archive = archive(&jar);
    let mut program = java(name, options, &jar);
    if archive.exists() {
        program.options.push(format!("-XX:SharedArchiveFile={}", archive.display()));
    }
    if let Some(tls) = &access.tls {
        program.options.extend(tls.client_options());
    }
    program.arguments = vec!["--name-server".to_owned(), access.name_server_list()];
    program
}

fn java(name: &str, options: &[&str], jar: &Path) -> Program {
    let home = format!("-Duser.home={}", shared_folder("java").display());
    let options = [options, &["-Xlog:cds*=off", "-Drocketmq.client.logLevel=WARN", &home]].concat();
    Program {
        options: options.into_iter().map(str::to_owned).collect(),
        class_path: format!("{}:{}/*", jar.display(), client_jars().display()),
        main_class: name.to_owned(),
        ..Program::default()
    }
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
        let output = output.unwrap_or_else(|error| panic!("cannot start `jar`: {error}. Install a JDK 25."));
        assert!(output.status.success(), "jar failed:\n{}", String::from_utf8_lossy(&output.stderr));
        // Ends with 1 because nothing listens there, and has loaded most classes by then. A JVM crashes with half an
        // archive, so it gets its name when it is whole.
        let (nothing, archive) = (Ports::reserve(), archive(&jar));
        let new = archive.with_extension("new");
        let mut program = java("Closed", &SMALL_JVM, &jar);
        program.options.push(format!("-XX:ArchiveClassesAtExit={}", new.display()));
        let mut command = program.command();
        command.args(["--name-server", &format!("127.0.0.1:{}", nothing.at(0)), "--topic", "none"]);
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
            .args(SMALL_JVM.map(|option| format!("-J{option}")))
            .args(["-nowarn", "-encoding", "UTF-8", "-cp"])
            .arg(jars.join("*"))
            .arg("-d")
            .arg(&folder)
            .args(paths)
            .output()
            .unwrap_or_else(|error| {
                panic!("the tests compile Java programs: cannot start `javac`: {error}. Install a JDK 25.")
            });
        assert!(output.status.success(), "javac failed:\n{}", String::from_utf8_lossy(&output.stderr));
    });
    folder
}
