//! Ports for servers under test, reserved across all test processes of a user.
//!
//! A broker listens on three related ports and uses them again after a restart, so "bind port 0" does not work. A lock
//! on a file reserves a block for as long as the value lives. The blocks are below the range for outgoing connections.

use std::fs::{File, OpenOptions, create_dir_all};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, Ipv6Addr, TcpListener};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

const FIRST: u16 = 20_000;
const BLOCK: u16 = 4;
const BLOCKS: u16 = 3_000;

/// Four consecutive ports, reserved until it is dropped.
#[derive(Debug)]
pub struct Ports {
    base: u16,
    lock: File,
}

impl Ports {
    /// Reserves the next free block.
    pub fn reserve() -> Self {
        let folder = shared_folder("ports");
        // Processes start at different blocks, so that they rarely try the same one.
        let start = u16::try_from(u64::from(std::process::id()) * 37 % u64::from(BLOCKS)).unwrap();
        for step in 0..BLOCKS {
            let base = FIRST + (start + step) % BLOCKS * BLOCK;
            let path = folder.join(format!("{base}.lock"));
            let lock = OpenOptions::new().create(true).truncate(false).write(true).open(&path);
            let lock = lock.unwrap_or_else(|error| panic!("cannot open {}: {error}", path.display()));
            if lock.try_lock().is_ok() && !is_held(&lock) && free(base) {
                return Self { base, lock };
            }
        }
        panic!("no free ports between {FIRST} and {}", FIRST + BLOCK * BLOCKS);
    }

    /// The port with this index (0 to 3).
    pub fn at(&self, index: u16) -> u16 {
        assert!(index < BLOCK, "a block has {BLOCK} ports");
        self.base + index
    }

    /// Keeps the block reserved for the next minute, also after this process. Servers in the pool of JVMs stop after
    /// their test, and must not reach those of another test meanwhile.
    pub(crate) fn hold(&self) {
        self.lock.set_modified(SystemTime::now() + Duration::from_secs(60)).unwrap();
    }
}

fn is_held(lock: &File) -> bool {
    lock.metadata().unwrap().modified().unwrap() > SystemTime::now()
}

/// Temporary folder that all test processes of this user share. Another user could not write to it.
pub(crate) fn shared_folder(name: &str) -> PathBuf {
    let folder = std::env::temp_dir().join(format!("causeway-test-{name}-{}", rustix::process::getuid().as_raw()));
    create_dir_all(&folder).unwrap_or_else(|error| panic!("cannot create {}: {error}", folder.display()));
    folder
}

fn free(base: u16) -> bool {
    (base..base + BLOCK).all(|port| {
        // Other errors come from a machine without IPv6.
        TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).is_ok()
            && !TcpListener::bind((Ipv6Addr::LOCALHOST, port)).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_reservations_never_share_a_port() {
        let first = Ports::reserve();
        let second = Ports::reserve();
        assert!(first.at(0).abs_diff(second.at(0)) >= BLOCK);
    }

    #[test]
    fn a_held_block_is_not_reserved_again() {
        let ports = Ports::reserve();
        let held = ports.at(0);
        ports.hold();
        drop(ports);
        assert_ne!(Ports::reserve().at(0), held);
    }

    #[test]
    fn a_port_in_use_is_not_reserved() {
        let ports = Ports::reserve();
        let held = TcpListener::bind((Ipv4Addr::LOCALHOST, ports.at(2))).unwrap();
        assert!(!free(ports.at(0)));
        drop(held);
    }
}
