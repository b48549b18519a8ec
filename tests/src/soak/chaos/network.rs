//! The network between the nodes of a cluster on one machine: delay between regions, and cut links.
//!
//! Every node is reached through a [`Junction`], which finds the connecting node by its process.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::members::name;
use crate::proxy::{Direction, Junction};

/// The junctions before all nodes, by place.
#[derive(Debug)]
pub struct Network {
    regions: Vec<String>,
    folder: PathBuf,
    junctions: Vec<Junction>,
}

/// A cut between two nodes: from the first to the second, and back with `both_ways`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cut {
    pub from: usize,
    pub to: usize,
    pub both_ways: bool,
}

impl Network {
    /// A network without nodes. `folder` contains their folders.
    pub fn new(regions: &[&str], folder: &Path) -> Self {
        let regions = regions.iter().map(|region| (*region).to_owned()).collect();
        Self { regions, folder: folder.to_owned(), junctions: Vec::new() }
    }

    /// Puts a junction before the next node, which listens at `listen`. Returns the address for others. Bytes from and
    /// to other regions are delayed.
    pub fn add(&mut self, listen: &str, delay: Duration) -> String {
        let (place, count) = (self.junctions.len(), self.regions.len());
        let (folder, nodes) = (self.folder.clone(), count);
        // Clients that are no nodes, such as `cluster join`, belong to the last group.
        let way = move |ends| node_of(ends, &folder, nodes).unwrap_or(nodes);
        let junction = Junction::start(listen, count + 1, way);
        for from in (0..count).filter(|from| self.regions[*from] != self.regions[place]) {
            junction.set_delay(from, delay);
        }
        let address = junction.address().to_string();
        self.junctions.push(junction);
        address
    }

    /// Connections between nodes that were identified.
    pub fn connections(&self) -> u64 {
        let of_nodes = 0..self.regions.len();
        self.junctions.iter().flat_map(|junction| of_nodes.clone().map(|way| junction.connections_accepted(way))).sum()
    }

    /// Cuts a link, or restores it.
    pub fn set_cut(&self, cut: Cut, is_cut: bool) {
        self.set_one_way(cut.from, cut.to, is_cut);
        if cut.both_ways {
            self.set_one_way(cut.to, cut.from, is_cut);
        }
    }

    /// Two nodes use connections that either of them opened.
    fn set_one_way(&self, from: usize, to: usize, is_cut: bool) {
        self.junctions[to].set_stalled(from, Direction::ToServer, is_cut);
        self.junctions[from].set_stalled(to, Direction::ToClient, is_cut);
    }
}

/// Place of the node whose process owns the client's end of a connection. Its command line contains its folder.
fn node_of(ends: [SocketAddr; 2], folder: &Path, nodes: usize) -> Option<usize> {
    let inode = inode_of(ends)?;
    let wanted = format!("socket:[{inode}]");
    let processes = fs::read_dir("/proc").ok()?.flatten().map(|entry| entry.path());
    for process in processes {
        let Ok(command) = fs::read(process.join("cmdline")) else { continue };
        let command = String::from_utf8_lossy(&command);
        let is_of = |place: &usize| command.contains(&format!("{}/", folder.join(name(*place)).display()));
        let Some(place) = (0..nodes).find(is_of) else { continue };
        let has_it = fs::read_dir(process.join("fd"))
            .into_iter()
            .flatten()
            .flatten()
            .any(|entry| fs::read_link(entry.path()).is_ok_and(|target| target.as_os_str() == wanted.as_str()));
        if has_it {
            return Some(place);
        }
    }
    None
}

/// Inode of the socket with this local and remote IPv4 address. Several sockets can share the local one.
fn inode_of(ends: [SocketAddr; 2]) -> Option<u64> {
    let [SocketAddr::V4(local), SocketAddr::V4(remote)] = ends else { return None };
    let ends = [local, remote].map(|end| format!("{:08X}:{:04X}", u32::from(*end.ip()).swap_bytes(), end.port()));
    let table = fs::read_to_string("/proc/net/tcp").ok()?;
    table.lines().skip(1).find_map(|line| {
        let mut fields = line.split_whitespace().skip(1);
        (ends == [fields.next()?, fields.next()?]).then(|| fields.nth(6)?.parse().ok())?
    })
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};
    use std::os::fd::AsRawFd as _;
    use std::os::unix::fs::MetadataExt as _;

    use super::{inode_of, node_of};

    #[test]
    fn a_client_is_identified_by_its_socket() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        // The server's end has the local address of the listener.
        for socket in &[client, listener.accept().unwrap().0] {
            let ends = [socket.local_addr().unwrap(), socket.peer_addr().unwrap()];
            let inode = std::fs::metadata(format!("/proc/self/fd/{}", socket.as_raw_fd())).unwrap().ino();
            assert_eq!(inode_of(ends), Some(inode));
            assert_eq!(node_of(ends, std::path::Path::new("/no/such/folder"), 3), None);
        }
    }
}
