//! Starts services. Each process has a producer, and a consumer in a group that is called like the topic.
//!
//! The arguments of a process are `ADDRESS TOPIC LEDGER MEMBER`, and its user is in `ACCESS_KEY` and `SECRET_KEY`. All
//! append to one [ledger](Book). The body of a message is its number: twice the time in ms, plus the member.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use clap::ValueEnum;

use crate::brokers::{Credentials, fetch, grpc_client_jars};
use crate::process::Process;
use crate::soak::ledger::book::Book;
use crate::{java, python};

const SERVICE: (&str, &str) = ("Service.java", include_str!("../../../java/services/Service.java"));
const SPRING: (&str, &str) = ("SpringService", include_str!("../../../java/services/SpringService.java"));
const GRPC: (&str, &str) = ("GrpcService", include_str!("../../../java/services/GrpcService.java"));
const FLINK: (&str, &str) = ("FlinkService", include_str!("../../../java/services/FlinkService.java"));

/// Time for a process to end after SIGTERM.
const STOP: Duration = Duration::from_secs(90);

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Client {
    Spring,
    Go,
    OldGo,
    Cpp,
    JavaGrpc,
    GoGrpc,
    PythonGrpc,
    Flink,
}

impl Client {
    pub fn title(self) -> &'static str {
        match self {
            Self::Spring => "Spring starter 2.3.6",
            Self::Go => "Go 2.1.2",
            Self::OldGo => "Go 2.1.1",
            Self::Cpp => "C++, in Python 0.4.4",
            Self::JavaGrpc => "gRPC, Java 5.2.2",
            Self::GoGrpc => "gRPC, Go 5.1.3",
            Self::PythonGrpc => "gRPC, Python 5.1.2",
            Self::Flink => "Flink connector",
        }
    }

    pub fn topics(self) -> &'static [&'static str] {
        match self {
            Self::Spring => &["plain", "ordered", "transactional", "requests", "failing"],
            Self::Go => &["go"],
            Self::OldGo => &["old-go"],
            Self::Cpp => &["cpp"],
            Self::JavaGrpc => &["java-grpc"],
            Self::GoGrpc => &["go-grpc"],
            Self::PythonGrpc => &["python-grpc"],
            Self::Flink => &["flink"],
        }
    }

    pub fn speaks_grpc(self) -> bool {
        matches!(self, Self::JavaGrpc | Self::GoGrpc | Self::PythonGrpc)
    }
}

/// What all services share.
#[derive(Debug, Clone)]
pub struct Estate {
    /// For the ledger, logs and programs.
    pub folder: PathBuf,
    pub user: Credentials,
    /// Folder with the jars of Flink and its connector.
    pub flink_jars: Option<PathBuf>,
}

impl Estate {
    fn ledger(&self) -> PathBuf {
        self.folder.join("ledger")
    }

    pub fn book(&self) -> Book {
        Book::parse(&fs::read_to_string(self.ledger()).unwrap_or_default())
    }

    pub fn stop_producers(&self) {
        fs::write(self.ledger().with_extension("stop"), "").unwrap();
    }

    /// Lets Flink's next start be without state.
    pub fn remove_checkpoints(&self) {
        fs::remove_dir_all(self.ledger().with_extension("checkpoints")).unwrap();
    }

    /// Fetches and compiles a program, so that its start takes no longer than a user's.
    pub fn prepare(&self, client: Client) {
        self.program(client);
    }

    /// Starts member 0 or 1 of a service. `address` is a list of name servers, or the endpoint for gRPC.
    pub fn start(&self, client: Client, member: usize, address: &str) -> Process {
        let (topic, mut command) = (client.topics()[0], self.program(client));
        command.args([address, topic]).arg(self.ledger()).arg(member.to_string());
        command.env("ACCESS_KEY", &self.user.access_key).env("SECRET_KEY", &self.user.secret_key);
        command.env("HOME", &self.folder).env_remove("NAMESRV_ADDR");
        Process::start(client.title(), command, &self.folder.join(format!("{topic}-{member}.log")))
    }

    fn program(&self, client: Client) -> Command {
        match client {
            Client::Spring => self.java(SPRING, &fetch("spring", include_str!("../../../brokers/spring-2.3.6.xml"))),
            Client::JavaGrpc => self.java(GRPC, &grpc_client_jars()),
            Client::Flink => self.java(FLINK, self.flink_jars.as_ref().expect("Flink needs --flink-jars")),
            Client::Go => {
                let mut command = self.go("go", "remoting");
                command.env("TRACE", "1");
                command
            }
            Client::OldGo => self.go("old", "remoting"),
            Client::GoGrpc => self.go("go", "grpc"),
            Client::Cpp => python::command("service_cpp.py", include_str!("../../../python/follow.txt")),
            Client::PythonGrpc => python::command("service_grpc.py", include_str!("../../../python/apache.txt")),
        }
    }

    fn java(&self, (class, source): (&str, &str), jars: &Path) -> Command {
        let classes = java::compiled("service", &[SERVICE, (&format!("{class}.java"), source)], jars);
        let mut command = Command::new("java");
        command.args(java::SMALL_JVM).arg(format!("-Duser.home={}", self.folder.display()));
        // Flink's start scripts open these too.
        command.args(["lang", "util"].map(|package| format!("--add-opens=java.base/java.{package}=ALL-UNNAMED")));
        command.arg("-cp").arg(format!("{}:{}/*", classes.display(), jars.display())).arg(format!("services.{class}"));
        command
    }

    fn go(&self, module: &str, package: &str) -> Command {
        let binary = self.folder.join(format!("{module}-{package}"));
        if !binary.exists() {
            let mut build = Command::new("go");
            build.args(["build", &format!("-modfile={module}.mod"), "-o"]).arg(&binary).arg(format!("./{package}"));
            python::finished(build.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("go")), "Go");
        }
        Command::new(binary)
    }
}

/// Two processes with one client.
#[derive(Debug)]
pub struct Service {
    pub client: Client,
    /// What each member is started with.
    pub addresses: [String; 2],
    members: [Process; 2],
}

impl Service {
    pub fn start(estate: &Estate, client: Client, address: &str) -> Self {
        let members = [0, 1].map(|member| estate.start(client, member, address));
        Self { client, addresses: [address.to_owned(), address.to_owned()], members }
    }

    pub fn stop(&mut self, member: usize) {
        if self.members[member].ended().is_none() {
            self.members[member].terminate(STOP);
        }
    }

    pub fn restart(&mut self, estate: &Estate, member: usize) {
        self.stop(member);
        self.members[member] = estate.start(self.client, member, &self.addresses[member]);
    }

    /// Starts the members that have ended, as a supervisor does. Returns their number.
    pub fn revive(&mut self, estate: &Estate) -> usize {
        let ended = Vec::from_iter((0..2).filter(|member| self.members[*member].ended().is_some()));
        ended.iter().for_each(|member| self.restart(estate, *member));
        ended.len()
    }
}
