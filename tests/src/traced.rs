//! An application with OpenTelemetry's Java SDK, which is part of Apache's broker 5.5.0: `tests/java/Traced.java`.

use std::process::{Command, Stdio};

use crate::brokers::{Access, Version, broker_jars};
use crate::collector::Collector;
use crate::java::compiled;

const SOURCE: &str = include_str!("../java/Traced.java");

/// Sends so many messages, each in its own span.
pub fn produce(access: &Access, topic: &str, messages: usize, collector: &Collector) {
    run("produce", access, topic, messages, collector);
}

/// Consumes so many messages, each in a span that continues the trace of the message.
pub fn consume(access: &Access, topic: &str, messages: usize, collector: &Collector) {
    run("consume", access, topic, messages, collector);
}

fn run(part: &str, access: &Access, topic: &str, messages: usize, collector: &Collector) {
    let jars = broker_jars(Version::V5_5_0);
    let classes = compiled("traced", &[("Traced.java", SOURCE)], &jars);
    let scratch = tempfile::tempdir().unwrap();
    let mut program = Command::new("java");
    program.args(["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"]);
    program.arg(format!("-Duser.home={}", scratch.path().display()));
    program.arg("-cp").arg(format!("{}:{}/*", classes.display(), jars.display())).args(["Traced", part]);
    program.args([&access.name_server_list(), topic, &messages.to_string(), &collector.endpoint()]);
    let output = program.stdin(Stdio::null()).output();
    let output = output.unwrap_or_else(|error| panic!("cannot start `java`: {error}. Install a JDK 25."));
    let [printed, errors] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(output.status.success(), "Traced failed:\n{printed}\n{errors}");
}
