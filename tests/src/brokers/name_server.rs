use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::remoting::Remote;
use super::server_files::{self, Shared};
use super::timer_slack::slow_down_pollers;
use crate::jvm::Jvm;
use crate::ports::Ports;
use crate::process::tail;

/// GET_BROKER_CLUSTER_INFO: the brokers that a name server knows.
pub(super) const CLUSTER_INFO: i32 = 106;

#[derive(Debug)]
pub(super) struct NameServer {
    pub(super) address: String,
    pub(super) process: Jvm,
    log: PathBuf,
    ports: Ports,
}

impl NameServer {
    /// Starts the process. [`NameServer::wait_ready`] waits until it serves.
    pub(super) fn start(shared: &Shared, home: &Path) -> Self {
        let ports = Ports::reserve();
        let program = server_files::name_server(shared, home, ports.at(0));
        let log = home.join("output.log");
        let process = Jvm::start(&program, shared.pool().as_deref(), &log);
        let host = shared.settings.host();
        let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
        Self { address: format!("{host}:{}", ports.at(0)), process, log, ports }
    }

    pub(super) fn wait_ready(&mut self, remote: &Remote) {
        let deadline = Instant::now() + Duration::from_secs(120);
        while remote.call(&self.address, CLUSTER_INFO, &[], &[]).is_err() {
            if self.process.has_ended() || Instant::now() > deadline {
                panic!("the name server does not start:\n{}", self.log_tail(40));
            }
            std::thread::sleep(Duration::from_millis(25));
        }
        slow_down_pollers(self.process.id());
    }

    pub(super) fn log_tail(&self, lines: usize) -> String {
        tail(&self.log, lines)
    }
}

impl Drop for NameServer {
    fn drop(&mut self) {
        self.ports.hold();
    }
}
