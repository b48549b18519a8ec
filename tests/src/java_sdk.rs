//! Alibaba Cloud's SDK for Java: `tests/java/EventStreaming.java` uses it to create an event streaming.

use std::process::Command;

use crate::brokers::sdk_jars;
use crate::java::compiled;
use crate::python::{Steps, finished, steps};

const SOURCE: &str = include_str!("../java/EventStreaming.java");

/// Runs the program, which has to succeed.
pub fn run(arguments: &[&str]) -> Steps {
    let jars = sdk_jars();
    let classes = compiled("event-streaming", &[("EventStreaming.java", SOURCE)], &jars);
    let mut program = Command::new("java");
    program.args(["-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-cp"]);
    program.arg(format!("{}:{}/*", classes.display(), jars.display())).arg("EventStreaming").args(arguments);
    steps(&finished(&mut program, "a JDK 25"))
}
