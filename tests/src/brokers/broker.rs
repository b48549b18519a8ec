//! One broker: its process and its store on disk.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::admin::UPDATE_BROKER_CONFIG;
use super::class_archive;
use super::name_server::CLUSTER_INFO;
use super::remoting::Remote;
use super::server_files::{self, BrokerFacts, Shared};
use super::timer_slack::{slow_down_pollers, with_timer_slack};
use crate::jvm::Jvm;
use crate::ports::Ports;
use crate::process::{Process, tail};

/// GET_BROKER_RUNTIME_INFO: succeeds once a broker serves.
const RUNTIME_INFO: i32 = 28;

/// A broker of a cluster. After its end it keeps its store and can start again.
#[derive(Debug)]
pub struct Broker {
    name: String,
    first_name: String,
    id: u64,
    role: &'static str,
    home: PathBuf,
    store: PathBuf,
    ports: Ports,
    name_servers: Vec<String>,
    /// Lines of its shape for `broker.conf`.
    pub(super) lines: String,
    shared: Arc<Shared>,
    remote: Remote,
    process: Option<Jvm>,
    /// [`Broker::starts`] before the current process.
    earlier_starts: usize,
}

impl Broker {
    pub(super) fn new(
        shared: &Arc<Shared>,
        remote: &Remote,
        name_servers: &[String],
        folder: &Path,
        name: &str,
        (id, role): (u64, &'static str),
    ) -> Self {
        let home = folder.join(format!("{name}-{id}"));
        Self {
            name: name.to_owned(),
            first_name: name.to_owned(),
            id,
            role,
            store: home.join("store"),
            home,
            ports: Ports::reserve(),
            name_servers: name_servers.to_vec(),
            lines: String::new(),
            shared: shared.clone(),
            remote: remote.clone(),
            process: None,
            earlier_starts: 0,
        }
    }

    /// A master and its slave have the same name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Name before any [`Broker::rename`]. Causeway calls partitions and the origin of copies after it.
    pub fn first_name(&self) -> &str {
        &self.first_name
    }

    /// 0 for a master.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Port for clients.
    pub fn port(&self) -> u16 {
        self.ports.at(2)
    }

    /// Address where the broker listens, as RocketMQ writes it (an IPv6 host without brackets).
    pub fn address(&self) -> String {
        format!("{}:{}", self.shared.settings.host(), self.port())
    }

    /// Address that clients get: [`Broker::address`], unless the settings announce another host.
    pub fn announced(&self) -> String {
        self.shared.settings.announced.map_or_else(|| self.address(), |host| format!("{host}:{}", self.port()))
    }

    /// Folder of the commit log, the consume queues and the broker's own state.
    pub fn store(&self) -> &Path {
        &self.store
    }

    pub(super) fn process(&self) -> &Jvm {
        self.process.as_ref().unwrap_or_else(|| panic!("{} is not running", self.name))
    }

    pub fn is_started(&self) -> bool {
        self.process.is_some()
    }

    /// Starts the process on the broker's ports and store and waits until it serves.
    pub fn start(&mut self) {
        self.launch();
        self.wait_ready();
    }

    /// Kills the process (SIGKILL). Data in the page cache stays.
    pub fn kill9(&mut self) {
        if let Some(process) = self.process.take() {
            process.end(Signal::KILL);
        }
    }

    /// Stops the process (SIGTERM) and waits for its end.
    pub fn stop(&mut self) {
        if let Some(process) = self.process.take() {
            process.end(Signal::TERM);
        }
    }

    pub fn restart(&mut self) {
        self.stop();
        self.start();
    }

    /// Gives a stopped broker another name over the same store.
    pub fn rename(&mut self, name: &str) {
        assert!(self.process.is_none(), "stop {} before it gets another name", self.name);
        self.name = name.to_owned();
    }

    /// Lets a stopped broker register at these name servers as well.
    pub fn register_at(&mut self, name_servers: &[String]) {
        assert!(self.process.is_none(), "stop {} before it gets other name servers", self.name);
        self.name_servers.extend_from_slice(name_servers);
    }

    /// Pauses the process (SIGSTOP).
    pub fn pause(&self) {
        self.process().signal(Signal::STOP);
    }

    /// Resumes a paused process (SIGCONT).
    pub fn resume(&self) {
        self.process().signal(Signal::CONT);
    }

    /// Fills the file system that [`ClusterSettings::disk`] gave the broker to 94 %: it refuses messages, and still
    /// runs. Returns when the broker has noticed. It checks every ten seconds, from a minute after its start.
    ///
    /// [`ClusterSettings::disk`]: super::settings::ClusterSettings::disk
    pub fn fill_disk(&self) {
        let size = self.shared.settings.disk.expect("the broker has a disk of its own");
        let disk = rustix::fs::statvfs(self.seen_store()).unwrap();
        let used = size.saturating_sub(disk.f_bfree * disk.f_frsize);
        let filler = vec![1; usize::try_from((size / 100 * 94).saturating_sub(used)).unwrap()];
        let log = || std::fs::read_to_string(self.log()).unwrap().matches("so mark disk full").count();
        let (before, deadline) = (log(), Instant::now() + Duration::from_secs(120));
        std::fs::write(self.filler(), filler).unwrap();
        while log() == before {
            assert!(Instant::now() < deadline, "{} does not notice its full disk:\n{}", self.name, self.log_tail(60));
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    /// Removes the file of [`Broker::fill_disk`].
    pub fn free_disk(&self) {
        std::fs::remove_file(self.filler()).unwrap();
    }

    fn filler(&self) -> PathBuf {
        self.seen_store().join("filler")
    }

    /// The store as the process sees it.
    fn seen_store(&self) -> PathBuf {
        let root = PathBuf::from(format!("/proc/{}/root", self.process().id()));
        root.join(self.store.strip_prefix("/").unwrap())
    }

    pub fn has_logged(&self, text: &str) -> bool {
        String::from_utf8_lossy(&std::fs::read(self.log()).unwrap()).contains(text)
    }

    /// The last lines that the broker printed and logged.
    pub fn log_tail(&self, lines: usize) -> String {
        tail(&self.log(), lines)
    }

    fn log(&self) -> PathBuf {
        self.home.join("output.log")
    }

    pub(super) fn launch(&mut self) {
        assert!(self.process.is_none(), "{} is running already", self.name);
        self.earlier_starts = self.starts();
        let name_servers = self.name_servers.join(";");
        let facts = BrokerFacts {
            name: &self.name,
            id: self.id,
            role: self.role,
            port: self.port(),
            store: &self.store,
            name_servers: &name_servers,
            lines: &self.lines,
        };
        let program = server_files::broker(&self.shared, &self.home, &facts);
        self.process = Some(with_timer_slack(|| match self.shared.settings.disk {
            Some(bytes) => {
                let command = server_files::on_own_disk(&program.command(), &self.store, bytes);
                Jvm::Own(Process::start(&self.name, command, &self.log()))
            }
            None => Jvm::start(&program, self.shared.pool().as_deref(), &self.log()),
        }));
    }

    /// Waits until the broker answers and every name server lists this address.
    pub(super) fn wait_ready(&mut self) {
        let deadline = Instant::now() + Duration::from_secs(120);
        let known = format!("\"{}\"", self.announced());
        loop {
            let listed = |server: &String| {
                let answer = self.remote.call(server, CLUSTER_INFO, &[], &[]);
                answer.is_ok_and(|answer| String::from_utf8_lossy(&answer.body).contains(&known))
            };
            // A broker answers with an exception while it starts. For each answer, 5.x goes through its whole timer
            // wheel, so the name servers are asked first.
            let serves =
                || self.remote.call(&self.address(), RUNTIME_INFO, &[], &[]).is_ok_and(|answer| answer.code == 0);
            if self.name_servers.iter().all(listed) && serves() {
                slow_down_pollers(self.process().id());
                return class_archive::write(&self.shared.jars, self.process().id());
            }
            let process = self.process.as_mut().unwrap_or_else(|| panic!("{} was never started", self.name));
            if process.has_ended() || Instant::now() > deadline {
                panic!("broker {} does not start:\n{}", self.name, self.log_tail(60));
            }
            self.ask_to_register();
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// Number of starts that the broker has completed.
    fn starts(&self) -> usize {
        String::from_utf8_lossy(&std::fs::read(self.log()).unwrap_or_default()).matches("boot success").count()
    }

    /// 5.x registers only with name servers that it has probed. A quick start ends before the first probe, and the next
    /// registration is ten seconds later. Setting the broker's permission, even unchanged, makes it register at once.
    fn ask_to_register(&self) {
        let settings = &self.shared.settings;
        if settings.version.is_five() && settings.shape.is_none() && self.starts() > self.earlier_starts {
            let own = settings.broker_properties.iter().rfind(|(name, _)| name == "brokerPermission");
            let line = format!("brokerPermission={}", own.map_or("6", |(_, permission)| permission));
            // After a failure, the broker still registers by itself.
            let _ = self.remote.call(&self.address(), UPDATE_BROKER_CONFIG, &[], line.as_bytes());
        }
    }

    /// Makes a stopped slave the master of its broker name, on other ports and with its own store.
    pub(super) fn become_master(&mut self) {
        assert!(self.process.is_none(), "stop the slave before it is promoted");
        self.id = 0;
        self.role = "ASYNC_MASTER";
        self.ports = Ports::reserve();
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.ports.hold();
    }
}
