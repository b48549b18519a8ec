//! A Causeway node as a process, and its API.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output, Stdio};
use std::thread::panicking;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::{Value, json};

use super::build;
use super::view::{Partition, Stream, decoded};
use crate::brokers::Access;
use crate::poll::back_off;
use crate::ports::Ports;
use crate::process::{Process, tail};
use crate::product::{self, Answer, Product};

const STATE_TIMEOUT: Duration = Duration::from_secs(120);

/// Settings of a node besides its folder and port.
#[derive(Debug, Clone, Default)]
pub struct NodeSettings {
    /// Configuration keys (`section.key`) with their values as TOML.
    pub keys: BTreeMap<String, String>,
    pub environment: Vec<(String, String)>,
    /// The binary, unless it is the one under test.
    pub binary: Option<PathBuf>,
}

impl NodeSettings {
    /// Sets a configuration key to a number.
    pub fn key(mut self, path: &str, value: u64) -> Self {
        self.keys.insert(path.to_owned(), value.to_string());
        self
    }

    /// Sets a configuration key to a text.
    pub fn text(mut self, path: &str, value: &str) -> Self {
        self.keys.insert(path.to_owned(), format!("{value:?}"));
        self
    }
}

/// A stream to create, from the earliest message on.
#[derive(Debug, Clone, Copy)]
pub struct NewStream<'a> {
    pub name: &'a str,
    /// Instance and topic.
    pub source: (&'a str, &'a str),
    /// Instance and topic.
    pub target: (&'a str, &'a str),
    /// Handling of born timestamps.
    pub exact_born_timestamps: bool,
}

/// A node with its own folder. Dropping it kills the process. After a panic the end of its log is printed.
#[derive(Debug)]
pub struct Node {
    folder: PathBuf,
    address: String,
    product: Product,
    ports: Ports,
}

impl Node {
    /// Starts a new node in an empty folder and waits until it answers.
    pub fn start(folder: &Path, settings: &NodeSettings) -> Self {
        let mut node = Self::configured(folder, Ports::reserve(), settings);
        node.start_first();
        node
    }

    /// A node that will join others: configured, without data, and not started.
    pub fn member(folder: &Path, name: &str, region: &str, settings: &NodeSettings) -> Self {
        Self::member_with(folder, name, region, |_| settings.clone())
    }

    /// The same, with settings that depend on its address for other nodes.
    pub fn member_with(folder: &Path, name: &str, region: &str, settings: impl FnOnce(&str) -> NodeSettings) -> Self {
        let ports = Ports::reserve();
        let listen = format!("127.0.0.1:{}", ports.at(1));
        let settings = settings(&listen).text("node.name", name).text("node.region", region);
        Self::configured(folder, ports, &settings.text("cluster.listen", &listen))
    }

    /// A node whose data are in `folder` already, with its administrator's token; [`Node::start_again`] starts it.
    pub fn kept(folder: &Path, token: &str, settings: &NodeSettings) -> Self {
        let mut node = Self::configured(folder, Ports::reserve(), settings);
        node.set_token(token);
        node
    }

    fn configured(folder: &Path, ports: Ports, settings: &NodeSettings) -> Self {
        build::ensure();
        let address = format!("127.0.0.1:{}", ports.at(0));
        let environment: Vec<(&str, &str)> =
            settings.environment.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        let config = configuration(folder, &address, settings);
        let mut product = Product::new(folder, &config, &address, &environment);
        settings.binary.iter().for_each(|binary| product.set_binary(binary));
        Self { folder: folder.to_owned(), address, product, ports }
    }

    /// Starts a node that founds a cluster, and waits until it has printed the administrator's token.
    pub fn start_first(&mut self) {
        self.product.start();
        assert!(self.product.token().is_some(), "the first start printed no token:\n{}", tail(&self.log(), 40));
    }

    /// Address for other nodes.
    pub fn peer_address(&self) -> String {
        format!("127.0.0.1:{}", self.ports.at(1))
    }

    /// Address of the API, `host:port`.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Path of the configuration file.
    pub fn config(&self) -> PathBuf {
        self.folder.join("causeway.toml")
    }

    /// Token of the administrator.
    pub fn token(&self) -> &str {
        self.product.token().unwrap_or_default()
    }

    /// Sets the token for requests. A node that joins a cluster prints none.
    pub fn set_token(&mut self, token: &str) {
        self.product.set_token(token);
    }

    /// Starts the process again, on the same data and port, and waits until it answers.
    pub fn start_again(&mut self) {
        self.product.start();
    }

    /// Starts the process without waiting for it.
    pub fn launch(&mut self) {
        self.product.launch();
    }

    /// Sets the binary for the next starts and commands.
    pub fn set_binary(&mut self, binary: &Path) {
        self.product.set_binary(binary);
    }

    pub fn kill9(&mut self) {
        self.product.kill9();
    }

    /// Sends SIGTERM and waits for the end.
    pub fn stop(&mut self) -> ExitStatus {
        self.product.stop()
    }

    pub fn process(&mut self) -> &mut Process {
        self.product.process()
    }

    /// Path of the data directory.
    pub fn data(&self) -> PathBuf {
        self.folder.join("data")
    }

    /// Path of the log.
    pub fn log(&self) -> PathBuf {
        self.product.log()
    }

    /// GET; `None` when there is no answer, or no successful one.
    pub fn try_get(&self, path: &str) -> Option<Value> {
        self.product.get(path).filter(|answer| (200..300).contains(&answer.status)).map(|answer| answer.body)
    }

    /// GET, which has to succeed.
    pub fn get(&self, path: &str) -> Value {
        accepted(path, self.product.get(path))
    }

    /// Value of the first series of this name whose labels contain these texts.
    pub fn metric(&self, name: &str, labels: &[&str]) -> Option<f64> {
        let page = self.get("/metrics");
        page.as_str().expect("the metrics are text").lines().find_map(|line| {
            let (series, value) = line.rsplit_once(' ')?;
            let found = series.strip_prefix(name)?.strip_prefix('{')?;
            labels.iter().all(|label| found.contains(*label)).then(|| value.parse().expect("a value is a number"))
        })
    }

    /// Polls a path until the answer is as wanted.
    pub fn wait_for(&self, path: &str, what: &str, timeout: Duration, wanted: impl Fn(&Value) -> bool) -> Value {
        let began = Instant::now();
        loop {
            let found = self.try_get(path).unwrap_or_default();
            if wanted(&found) {
                return found;
            }
            assert!(began.elapsed() < timeout, "waited for {what}: {found:#}");
            back_off(began, Duration::from_millis(100));
        }
    }

    /// POST, which has to succeed.
    pub fn post(&self, path: &str, body: &Value) -> Value {
        accepted(path, self.product.post(path, body))
    }

    /// POST with any result.
    pub fn try_post(&self, path: &str, body: &Value) -> Option<Value> {
        self.product.post(path, body).map(|answer| answer.body)
    }

    /// POST that has to be refused. Returns the error code.
    pub fn refused(&self, path: &str, body: &Value) -> String {
        let answer = self.product.post(path, body).unwrap_or_else(|| panic!("nothing answers {path}"));
        let code = answer.body["error"]["code"].as_str();
        assert!(answer.status >= 400, "{path} was accepted: {}", answer.body);
        code.unwrap_or_else(|| panic!("{path} answers {} without a code: {}", answer.status, answer.body)).to_owned()
    }

    /// Runs a command against this node.
    pub fn command(&self, arguments: &[&str]) -> Output {
        let mut command = self.product.command();
        command.env("CAUSEWAY_ADDRESS", format!("http://{}", self.address));
        command.env("CAUSEWAY_TOKEN", self.token());
        output(command.args(arguments))
    }

    /// Runs lines of the shell, in which `causeway` is a command against this node. The first failure ends them.
    pub fn shell(&self, script: &str, environment: &[(&str, &str)]) -> Output {
        let mut command = Command::new("sh");
        command.arg("-ec").arg(format!("causeway() {{ \"$0\" \"$@\"; }}\n{script}")).arg(product::binary());
        command.env("CAUSEWAY_ADDRESS", format!("http://{}", self.address)).env("CAUSEWAY_TOKEN", self.token());
        output(command.envs(environment.iter().copied()))
    }

    /// Registers a cluster as an instance.
    pub fn register(&self, name: &str, access: &Access) {
        self.post("/v1/instances", &instance(name, access));
    }

    pub fn create_stream(&self, stream: &NewStream<'_>) {
        let born_timestamp = if stream.exact_born_timestamps { "exact" } else { "carried" };
        let body = json!({
            "name": stream.name,
            "source": { "instance": stream.source.0, "topic": stream.source.1, "start": "earliest" },
            "target": { "instance": stream.target.0, "topic": stream.target.1 },
            "run": { "born_timestamp": born_timestamp },
        });
        self.post("/v1/streams", &body);
    }

    pub fn stream(&self, name: &str) -> Stream {
        decoded(&self.get(&format!("/v1/streams/{name}")))
    }

    /// Partitions of a stream, sorted by source queue.
    pub fn partitions(&self, stream: &str) -> Vec<Partition> {
        #[derive(Deserialize)]
        struct Items {
            items: Vec<Partition>,
            next: Option<String>,
        }
        let list: Items = decoded(&self.get(&format!("/v1/streams/{stream}/partitions?limit=1000")));
        assert!(list.next.is_none(), "the list of partitions has more than one page");
        let mut items = list.items;
        items.sort_by(|one, other| one.source.cmp(&other.source));
        items
    }

    /// Waits until a stream has this state and error code. Returns the reason for people.
    pub fn wait_condition(&self, stream: &str, state: &str, code: Option<&str>) -> String {
        let wanted = |found: &Stream| found.state == state && found.code.as_deref() == code;
        self.wait_stream(stream, &format!("{state} ({code:?})"), wanted).why.unwrap_or_default()
    }

    /// Waits until every partition of a stream has committed this source offset.
    pub fn wait_through(&self, stream: &str, source_next: i64) {
        self.wait_stream(stream, &format!("through to {source_next}"), |found| {
            let partitions = self.partitions(stream);
            let there =
                |partition: &Partition| partition.checkpoint.is_some_and(|place| place.source_next == source_next);
            found.partitions > 0 && partitions.len() == found.partitions && partitions.iter().all(there)
        });
    }

    /// Waits until a stream is as wanted.
    pub fn wait_stream(&self, name: &str, what: &str, wanted: impl Fn(&Stream) -> bool) -> Stream {
        let began = Instant::now();
        loop {
            let found = self.stream(name);
            if wanted(&found) {
                return found;
            }
            assert!(
                began.elapsed() < STATE_TIMEOUT,
                "waited {STATE_TIMEOUT:?} for stream {name} to be {what}; it is {found:?}"
            );
            back_off(began, Duration::from_millis(50));
        }
    }

    /// Tests an instance and returns the result.
    pub fn test_instance(&self, name: &str, topic: Option<&str>) -> Value {
        let query = topic.map_or(String::new(), |topic| format!("?topic={topic}"));
        self.post(&format!("/v1/instances/{name}:test{query}"), &json!({}))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if panicking() {
            eprintln!("--- causeway\n{}", tail(&self.product.log(), 60));
        }
    }
}

/// Runs a command that needs no node.
pub fn causeway(arguments: &[&str]) -> Output {
    build::ensure();
    output(Command::new(product::binary()).args(arguments))
}

/// Request that registers a cluster.
pub fn instance(name: &str, access: &Access) -> Value {
    let mut rocketmq = json!({ "name_servers": access.name_servers });
    if let Some(credentials) = &access.credentials {
        rocketmq["access_key"] = json!({ "value": credentials.access_key });
        rocketmq["secret"] = json!({ "value": credentials.secret_key });
    }
    if let Some(tls) = &access.tls {
        rocketmq["tls"] = json!({
            "certificate_authority_file": tls.authority,
            "certificate_file": tls.client_certificate,
            "key_file": tls.client_key,
        });
    }
    json!({ "name": name, "region": name, "rocketmq": rocketmq })
}

fn output(command: &mut Command) -> Output {
    command.env(product::UNWRAPPED.0, product::UNWRAPPED.1);
    command.stdin(Stdio::null()).output().unwrap_or_else(|error| panic!("cannot start {command:?}: {error}"))
}

fn accepted(path: &str, answer: Option<Answer>) -> Value {
    let answer = answer.unwrap_or_else(|| panic!("nothing answers {path}"));
    assert!((200..300).contains(&answer.status), "{path} answers {}: {:#}", answer.status, answer.body);
    answer.body
}

fn configuration(folder: &Path, address: &str, settings: &NodeSettings) -> String {
    let mut sections: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    sections.insert("node", vec![format!("data_directory = {:?}", folder.join("data").display().to_string())]);
    sections.insert("http", vec![format!("listen = {address:?}")]);
    for (path, value) in &settings.keys {
        let (section, name) = path.split_once('.').unwrap_or_else(|| panic!("{path} has no section"));
        sections.entry(section).or_default().push(format!("{name} = {value}"));
    }
    let mut text = "version = 1\n".to_owned();
    for (section, lines) in sections {
        write!(text, "\n[{section}]\n{}\n", lines.join("\n")).unwrap();
    }
    text
}
