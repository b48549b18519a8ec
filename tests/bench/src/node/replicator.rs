//! The replicator of Apache rocketmq-connect. It has no release, so it is built from its source.
//!
//! `CAUSEWAY_CONNECT_REPOSITORY` names another place to clone it from.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_tests::brokers::{cache, once};
use causeway_tests::measure::bodies::Content;
use causeway_tests::measure::load::Load;
use causeway_tests::ports::Ports;
use causeway_tests::process::Process;
use causeway_tests::python::finished;
use serde_json::json;

use crate::arena::{Arena, BODY, COPY_TIMEOUT, Cost, QUEUES, arrivals};

const REPOSITORY: &str = "https://github.com/apache/rocketmq-connect";
const COMMIT: &str = "85da68c92f599f0a289c0e63de919ca417289f69";
const PLUGIN: &str =
    "connectors/rocketmq-replicator/target/rocketmq-replicator-0.1.0-SNAPSHOT-jar-with-dependencies.jar";
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// Cost from the first copy to the last, with its defaults, a task for each queue and no rate limit.
pub(super) fn copy(arena: &Arena, target: &str, messages: u64) -> Cost {
    let (built, folder, ports) = (build(), arena.folder().join(target), Ports::reserve());
    // Its group cannot be told where to begin, and brokers start a new one at the first message of a new topic only.
    let source = "replicator-source";
    arena.fill(source, &Load { queues: QUEUES, messages, body: BODY, content: Content::Same, rate: None });
    arena.cluster.admin().create_topic(target, QUEUES);
    arena.cluster.admin().create_group(0, "CID_RMQ_SYS_REPLICATOR_bench");
    let name_server = arena.cluster.name_servers().join(";");
    let worker = start_worker(&built, &folder, &name_server, ports.at(0));
    let mut connector = json!({
        "connector.class": "org.apache.rocketmq.replicator.ReplicatorSourceConnector",
        "src.topictags": format!("{source},*"),
        "dest.topic": target,
        "max.tasks": QUEUES.to_string(),
        "sync.tps": "100000000",
    });
    for end in ["src", "dest"] {
        let cluster = arena.cluster.settings().name.as_str();
        for (key, value) in [
            ("endpoint", &*name_server),
            ("cluster", cluster),
            ("cloud", end),
            ("region", end),
            ("acl.enable", "false"),
        ] {
            connector[format!("{end}.{key}")] = json!(value);
        }
    }
    let (began, address) = (Instant::now(), format!("http://127.0.0.1:{}/connectors/bench", ports.at(0)));
    while let Err(error) = ureq::post(&address).content_type("application/json").send(connector.to_string()) {
        assert!(began.elapsed() < START_TIMEOUT, "the worker takes no connector: {error}\n{}", worker.log_tail(20));
        sleep(Duration::from_millis(200));
    }
    arrivals(&arena.cluster, target, QUEUES, 1, START_TIMEOUT, || ());
    let before = worker.cpu_seconds();
    let [first, last] = arrivals(&arena.cluster, target, QUEUES, messages, COPY_TIMEOUT, || ());
    Cost::new(messages, worker.cpu_seconds() - before, (last - first).as_secs_f64(), worker.resident_mib())
}

fn start_worker(built: &Path, folder: &Path, name_server: &str, port: u16) -> Process {
    fs::create_dir_all(folder).expect("the folder is writable");
    let settings = folder.join("connect.conf");
    let (store, plugin) = (folder.join("store"), built.join(PLUGIN));
    let text = format!(
        "httpPort={port}\nnamesrvAddr={name_server}\nstorePathRootDir={}\npluginPaths={}\n",
        store.display(),
        plugin.display()
    );
    fs::write(&settings, text).expect("the folder is writable");
    let runtime = built.join("rocketmq-connect-runtime/target");
    let mut command = Command::new("java");
    command.env("CONNECT_HOME", built.join("distribution")).arg(format!("-Duser.home={}", folder.display()));
    command.args(["-Xms1g", "-Xmx1g", "-cp"]).arg(format!("{0}/classes:{0}/dependency/*", runtime.display()));
    command.args(["org.apache.rocketmq.connect.runtime.StandaloneConnectStartup", "-c"]).arg(settings);
    Process::start("rocketmq-connect", command, &folder.join("log"))
}

/// Folder with the built source. Builds it the first time.
fn build() -> PathBuf {
    let folder = cache().join(format!("rocketmq-connect-{COMMIT:.8}"));
    let source = folder.join("source");
    once(&folder, || {
        let repository = std::env::var("CAUSEWAY_CONNECT_REPOSITORY").unwrap_or_else(|_| REPOSITORY.to_owned());
        finished(Command::new("git").args(["clone", "-q", "--no-checkout", &repository]).arg(&source), "git");
        finished(Command::new("git").args(["checkout", "-q", COMMIT]).current_dir(&source), "git");
        let project = source.join("pom.xml");
        fs::write(&project, without_repeated_dependencies(&fs::read_to_string(&project).unwrap())).unwrap();
        let package = |folder: &Path, more: &[&str]| {
            let skipped = ["-Dmaven.test.skip", "-Drat.skip", "-Dcheckstyle.skip"];
            finished(
                Command::new("mvn").args(["-q", "-B", "package"]).args(skipped).args(more).current_dir(folder),
                "Maven",
            );
        };
        let with_libraries = ["dependency:copy-dependencies", "-DincludeScope=runtime"];
        package(&source, &[&["-pl", "rocketmq-connect-runtime", "-am"], &with_libraries[..]].concat());
        package(&source.join("connectors/rocketmq-replicator"), &[]);
    });
    source
}

/// The project declares two dependencies twice, which Maven refuses from 3.10 on.
fn without_repeated_dependencies(project: &str) -> String {
    const END: &str = "</dependency>";
    let mut seen = BTreeSet::new();
    project.split_inclusive(END).filter(|part| !part.ends_with(END) || seen.insert(part.trim_start())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_declaration_of_a_dependency_stays() {
        let [a, b, c] = ["a", "b", "c"].map(|name| format!("<dependency>{name}</dependency>"));
        let found = without_repeated_dependencies(&format!("<all>{a} {b} {c}\n\n{b}</all>"));
        assert_eq!(found, format!("<all>{a} {b} {c}</all>"));
    }
}
