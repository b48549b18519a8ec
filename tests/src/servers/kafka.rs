//! An Apache Kafka broker. The first one is the controller too. Its second port demands TLS and a password.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde::Deserialize;

use super::{PASSWORD, Server, USER, text};
use crate::brokers::kafka_jars;
use crate::java::{SERVER_COMPILERS, SMALL_JVM, compiled, fed, small_jvm};
use crate::python::finished;

const SOURCES: [(&str, &str); 2] = [
    ("KafkaTool.java", include_str!("../../java/KafkaTool.java")),
    ("Json.java", include_str!("../../java/Json.java")),
];

#[derive(Debug)]
pub struct Kafka(pub Server);

/// A record as Apache's consumer returns it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct KafkaRecord {
    pub partition: u32,
    pub key: Option<String>,
    pub value: String,
    /// The header with the id of its event.
    pub id: Option<String>,
}

fn java(class: &str, options: &[&str]) -> Command {
    let jars = kafka_jars();
    let mut command = Command::new("java");
    command.args(options).arg("-cp");
    command.arg(format!("{}:{}/*", text(&compiled("kafka-tool", &SOURCES, &jars)), text(&jars))).arg(class);
    command
}

impl Kafka {
    /// Starts it with these topics, which have three partitions each.
    pub fn start(topics: &[&str]) -> Self {
        let server = Server::new("kafka");
        let started = Self::with(1, server.port(2), server);
        fed(started.tool("create").args(topics), []);
        started
    }

    /// Starts a further broker of the same cluster.
    #[must_use]
    pub fn add_broker(&self, id: u32) -> Self {
        Self::with(id, self.0.port(2), Server::new("kafka"))
    }

    fn with(id: u32, controller: u16, server: Server) -> Self {
        let read = |path| fs::read_to_string(path).unwrap();
        fs::write(server.path("keys.pem"), read(&server.tls.server_key) + &read(&server.tls.server_certificate))
            .unwrap();
        let (plain, secure) = (server.address(), server.tls_address());
        let (role, listener) =
            if id == 1 { (",controller", format!(",CONTROLLER://127.0.0.1:{controller}")) } else { Default::default() };
        let (data, keys, settings) = (server.path("data"), server.path("keys.pem"), server.path("server.properties"));
        let login = "sasl.jaas.config=org.apache.kafka.common.security";
        let properties = [
            format!("process.roles=broker{role}\nnode.id={id}\ncontroller.listener.names=CONTROLLER"),
            format!("controller.quorum.voters=1@127.0.0.1:{controller}\nlog.dirs={}", text(&data)),
            format!("listeners=PLAINTEXT://{plain},SASL_SSL://{secure}{listener}"),
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT".to_owned(),
            format!("ssl.keystore.type=PEM\nssl.keystore.location={}", text(&keys)),
            "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512\nconnections.max.reauth.ms=6000".to_owned(),
            format!(
                r#"listener.name.sasl_ssl.plain.{login}.plain.PlainLoginModule required user_{USER}="{PASSWORD}";"#
            ),
            format!("listener.name.sasl_ssl.scram-sha-512.{login}.scram.ScramLoginModule required;"),
            "transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1".to_owned(),
            "transaction.state.log.num.partitions=1\noffsets.topic.replication.factor=1".to_owned(),
            "offsets.topic.num.partitions=1\nunclean.leader.election.interval.ms=2000".to_owned(),
            "auto.create.topics.enable=false\nlog.cleaner.dedupe.buffer.size=2097152".to_owned(),
        ];
        fs::write(&settings, properties.join("\n")).unwrap();
        let mut format = java("kafka.tools.StorageTool", &SMALL_JVM);
        format.args(["format", "--cluster-id", "Y2F1c2V3YXktdGVzdHMtMQ", "--config", text(&settings), "--add-scram"]);
        finished(format.arg(format!("SCRAM-SHA-512=[name={USER},password={PASSWORD}]")), "a JDK 25");
        let mut started = Self(server);
        started.start_again();
        started
    }

    /// Returns when it listens; it serves a moment later.
    pub fn start_again(&mut self) {
        let command = |server: &Server| {
            let mut command = java("kafka.Kafka", &small_jvm(SERVER_COMPILERS));
            command.arg(server.path("server.properties"));
            command
        };
        self.0.start(command, |_| true);
    }

    /// The file of each partition of a small topic, with its length.
    pub fn lengths(&self, topic: &str) -> [(PathBuf, u64); 3] {
        let files = [0, 1, 2].map(|partition| self.0.path(&format!("data/{topic}-{partition}/{:020}.log", 0)));
        files.map(|file| (file.clone(), file.metadata().unwrap().len()))
    }

    /// Loses what was written since [`Self::lengths`], as in a power failure.
    pub fn truncate(&mut self, lengths: &[(PathBuf, u64)]) {
        self.0.kill9();
        for (file, length) in lengths {
            fs::File::options().write(true).open(file).unwrap().set_len(*length).unwrap();
        }
        self.start_again();
    }

    fn tool(&self, action: &str) -> Command {
        let mut command = java("KafkaTool", &SMALL_JVM);
        command.args([&self.0.address(), action]);
        command
    }

    /// Sends keys and values in one transaction. `compression` is `none`, `gzip`, `snappy`, `lz4` or `zstd`.
    pub fn produce(&self, topic: &str, compression: &str, records: &[(&str, &str)]) {
        let lines = records.iter().map(|(key, value)| format!("{key}\t{value}\n"));
        fed(self.tool("produce").args([topic, compression]), lines);
    }

    /// Runs an action of `KafkaTool.java`, and returns the lines that it prints.
    pub fn run(&self, action: &str, arguments: &[&str]) -> Vec<String> {
        finished(self.tool(action).args(arguments), "a JDK 25").lines().map(str::to_owned).collect()
    }

    /// All records of a topic, in the order of each partition.
    pub fn read(&self, topic: &str) -> Vec<KafkaRecord> {
        let printed = finished(self.tool("read").arg(topic), "a JDK 25");
        printed.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}
