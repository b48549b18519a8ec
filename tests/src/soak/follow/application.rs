//! Starts applications: each has a producer, and two consumers in a group that is called like their topic.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::ValueEnum;

use super::journal::Journal;
use crate::brokers::{Version, broker_jars, client_jars, grpc_client_jars};
use crate::process::Process;
use crate::{java, python};

/// Timeout for anything that an application is expected to do.
const TIMEOUT: Duration = Duration::from_secs(240);

const REMOTING: (&str, &str) = ("Follow", include_str!("../../../java/Follow.java"));
const GRPC: (&str, &str) = ("FollowGrpc", include_str!("../../../java/FollowGrpc.java"));

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    /// Java 5.5.1
    Java,
    /// Java 4.9.7
    OldJava,
    /// Java 5.5.1 that asks for routes and sends heartbeats every second
    QuickJava,
    Go,
    Python,
    /// Java 5.2.2 for gRPC, through HAProxy
    Grpc,
}

impl Kind {
    pub fn title(self) -> &'static str {
        match self {
            Self::Java => "Java 5.5.1",
            Self::OldJava => "Java 4.9.7",
            Self::QuickJava => "Java 5.5.1, intervals of 1 s",
            Self::Go => "Go 2.1.2",
            Self::Python => "Python 0.4.4 (C++)",
            Self::Grpc => "Java 5.2.2, gRPC",
        }
    }

    /// Name of its topic and of its group.
    pub fn name(self) -> String {
        self.to_possible_value().expect("every kind has a name").get_name().to_owned()
    }
}

#[derive(Debug)]
pub struct Application {
    pub kind: Kind,
    process: Process,
    journal: PathBuf,
}

impl Application {
    /// `list` is the `host:port` of a node's name server, or the endpoint for gRPC.
    pub fn start(kind: Kind, list: &str, folder: &Path) -> Self {
        let name = kind.name();
        let (journal, log) = (folder.join(&name), folder.join(format!("{name}.log")));
        let interval = if kind == Kind::QuickJava { "1000" } else { "30000" };
        let arguments = [list, &name, journal.to_str().unwrap(), interval];
        let start = |mut command: Command| {
            command.args(arguments).env("HOME", folder).env_remove("NAMESRV_ADDR");
            Process::start(&name, command, &log)
        };
        let process = match kind {
            Kind::Java | Kind::QuickJava => start(java("follow", REMOTING, &client_jars(), folder)),
            Kind::OldJava => start(java("follow-4.9", REMOTING, &broker_jars(Version::V4_9_7), folder)),
            Kind::Grpc => start(java("follow-grpc", GRPC, &grpc_client_jars(), folder)),
            Kind::Go => start(go(folder)),
            Kind::Python => python::start("follow.py", include_str!("../../../python/follow.txt"), &arguments, &log),
        };
        Self { kind, process, journal }
    }

    pub fn journal(&self) -> Journal {
        Journal::read(&self.journal)
    }

    /// Returns false after a timeout.
    pub fn try_wait(&mut self, wanted: impl Fn(&Journal) -> bool) -> bool {
        let began = Instant::now();
        while !wanted(&self.journal()) {
            assert!(self.process.ended().is_none(), "{} ended:\n{}", self.kind.title(), self.process.log_tail(40));
            if began.elapsed() > TIMEOUT {
                return false;
            }
            sleep(Duration::from_millis(300));
        }
        true
    }

    pub fn wait(&mut self, what: &str, wanted: impl Fn(&Journal) -> bool) {
        assert!(self.try_wait(wanted), "{} did not {what}:\n{}", self.kind.title(), self.process.log_tail(40));
    }

    /// Stops the producer, and gives the consumers time to receive everything.
    pub fn finish(&mut self) -> Journal {
        std::fs::write(self.journal.with_extension("stop"), "").unwrap();
        self.try_wait(|journal| journal.is_complete && journal.missing().is_empty());
        self.journal()
    }
}

pub fn java(name: &str, (class, source): (&str, &str), jars: &Path, home: &Path) -> Command {
    let classes = java::compiled(name, &[(&format!("{class}.java"), source)], jars);
    let mut command = Command::new("java");
    command.args(java::SMALL_JVM).arg(format!("-Duser.home={}", home.display()));
    command.arg("-cp").arg(format!("{}:{}/*", classes.display(), jars.display())).arg(class);
    command
}

fn go(folder: &Path) -> Command {
    let (sources, binary) = (Path::new(env!("CARGO_MANIFEST_DIR")).join("go"), folder.join("follow"));
    python::finished(Command::new("go").args(["build", "-o"]).arg(&binary).current_dir(sources), "Go");
    Command::new(binary)
}
