//! Hosts with their own networks: namespaces of the kernel, connected by virtual wires.
//!
//! A [`Host`] reaches itself and the other ends of its wires. It has no other interface and no route. Processes and
//! threads that start in [`Host::run`] stay there. The host ends with its value, also after a panic, and its wires end
//! with it.

use std::fs::File;
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::panic::resume_unwind;
use std::path::Path;
use std::process::Command;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::process::Process;

const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Line that a host prints when it exists.
const READY: &str = "ready";

#[derive(Debug)]
pub struct Host {
    name: String,
    /// Sleeps in the namespace, which lives as long as this process.
    resident: Process,
}

impl Host {
    /// Starts a host without wires. Its log is in `folder`.
    ///
    /// # Panics
    /// When there is no `unshare` or `ip` (Debian: util-linux, iproute2), or the process is not root.
    pub fn start(name: &str, folder: &Path) -> Self {
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-c", "ip link set lo up && echo \"$0\" && exec sleep infinity", READY]);
        let mut resident = Process::start(name, command, &folder.join(format!("{name}.log")));
        let deadline = Instant::now() + START_TIMEOUT;
        while resident.log_tail(1) != READY {
            assert!(
                resident.ended().is_none() && Instant::now() < deadline,
                "no host {name}: hosts of tests need root, and `ip` of iproute2\n{}",
                resident.log_tail(10)
            );
            sleep(Duration::from_millis(10));
        }
        Self { name: name.to_owned(), resident }
    }

    /// Connects two hosts, with an address at each end. They reach each other there, and no network behind.
    pub fn wire(&self, own: Ipv4Addr, other: &Self, its: Ipv4Addr) {
        let (here, there) = (self.resident.id().to_string(), other.resident.id().to_string());
        let ends = (format!("to-{}", other.name), format!("to-{}", self.name));
        // Interface names have at most 15 characters.
        let [to_other, to_self] = [&ends.0, &ends.1].map(|end| end.chars().take(15).collect::<String>());
        let link = ["link", "add", "name", &to_other, "netns", &here, "type", "veth"];
        ip(&[&link[..], &["peer", "name", &to_self, "netns", &there]].concat());
        for (host, end, address, peer) in [(self, &to_other, own, its), (other, &to_self, its, own)] {
            host.run(|| {
                ip(&["address", "add", &address.to_string(), "peer", &peer.to_string(), "dev", end]);
                ip(&["link", "set", "dev", end, "up"]);
            });
        }
    }

    /// Runs a function as a program of this host.
    pub fn run<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        // A namespace belongs to a thread, so the caller stays in its own.
        scope(|scope| {
            let working = scope.spawn(|| {
                self.enter();
                work()
            });
            working.join().unwrap_or_else(|panic| resume_unwind(panic))
        })
    }

    fn enter(&self) {
        let path = format!("/proc/{}/ns/net", self.resident.id());
        let space = File::open(&path).unwrap_or_else(|error| panic!("host {} is gone: {path}: {error}", self.name));
        let entered = move_into_link_name_space(space.as_fd(), Some(LinkNameSpaceType::Network));
        entered.unwrap_or_else(|error| panic!("host {} cannot be entered: {error}", self.name));
    }
}

fn ip(arguments: &[&str]) {
    let output = Command::new("ip").args(arguments).output();
    let output = output.unwrap_or_else(|error| panic!("cannot start `ip`: {error}. Install iproute2."));
    assert!(output.status.success(), "ip {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}
