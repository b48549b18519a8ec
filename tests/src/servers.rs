//! Real servers that targets deliver to, on loopback: those in Java from Maven Central, MinIO from conda-forge, and
//! the others as Debian installs them. They are read with their makers' own clients.
//!
//! Most have the user [`USER`] with [`PASSWORD`], and speak TLS as well, with the certificate of [`Server::tls`].

mod databases;
mod debezium;
mod kafka;
mod proxies;
mod rabbitmq;
mod stores;

use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::{panicking, sleep};
use std::time::{Duration, Instant};

use tempfile::TempDir;

pub use self::databases::{Mariadb, Postgresql, Redis};
pub use self::debezium::Debezium;
pub use self::kafka::{Kafka, KafkaRecord};
pub use self::proxies::{keycloak, nginx, tinyproxy};
pub use self::rabbitmq::Rabbitmq;
pub use self::stores::{Minio, OpenSearch};
use crate::brokers::tls::TlsFiles;
use crate::ports::Ports;
use crate::process::{Process, tail};

pub const USER: &str = "causeway";
pub const PASSWORD: &str = "pass-w0rd-of-a-target";
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// Folder, ports and process of a server. Dropping it ends the process and removes the folder.
#[derive(Debug)]
pub struct Server {
    process: Option<Process>,
    name: &'static str,
    ports: Ports,
    pub tls: TlsFiles,
    folder: TempDir,
}

impl Server {
    fn new(name: &'static str) -> Self {
        let folder = tempfile::Builder::new().prefix("causeway-server-").tempdir().unwrap();
        // PostgreSQL does not run as root.
        fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o777)).unwrap();
        Self { process: None, name, ports: Ports::reserve(), tls: TlsFiles::create(&folder.path().join("tls")), folder }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn port(&self, index: u16) -> u16 {
        self.ports.at(index)
    }

    /// `127.0.0.1:PORT`
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port(0))
    }

    /// The address for TLS, where that has a port of its own.
    pub fn tls_address(&self) -> String {
        format!("127.0.0.1:{}", self.port(1))
    }

    /// Starts the process and waits until it is ready. One that ends is started again: the children of a killed one may
    /// still hold its files.
    fn start(&mut self, command: impl Fn(&Self) -> Command, is_ready: impl Fn(&Self) -> bool) {
        let began = Instant::now();
        loop {
            if self.process.as_mut().is_none_or(|process| process.ended().is_some()) {
                self.process = Some(Process::start(self.name, command(self), &self.path("log")));
            }
            sleep(Duration::from_millis(200));
            if TcpStream::connect(self.address()).is_ok() && is_ready(self) {
                return;
            }
            assert!(began.elapsed() < START_TIMEOUT, "{} does not start", self.name);
        }
    }

    pub fn set_paused(&self, is_paused: bool) {
        let process = self.process.as_ref().expect("the server runs");
        if is_paused { process.pause() } else { process.resume() }
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.path("log")).unwrap()
    }

    pub fn kill9(&mut self) {
        self.process.take().expect("the server runs").kill9();
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if panicking() {
            eprintln!("--- {}\n{}", self.name, tail(&self.path("log"), 30));
        }
    }
}

/// A program of a Debian package, also from the folders that are not on a user's path.
fn program(name: &str, package: &str) -> Command {
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let own = ["/usr/lib/rabbitmq/bin", "/usr/sbin"].map(PathBuf::from);
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut folders = versions.map(|version| version.path().join("bin")).chain(own).chain(std::env::split_paths(&path));
    let found = folders.find_map(|folder| Some(folder.join(name)).filter(|path| path.is_file()));
    Command::new(found.unwrap_or_else(|| panic!("{name} is missing: apt-get install {package}")))
}

fn text(path: &Path) -> &str {
    path.to_str().expect("the test's folders have names that are text")
}
