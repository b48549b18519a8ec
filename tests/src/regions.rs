//! A primary, a standby and nodes in two regions. All bytes between the regions cross one wire, and are counted.
//!
//! Each server and each node announces the address of a line. The process of a client tells its region.

pub mod traffic;

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::brokers::{Access, Cluster, ClusterSettings, Version};
use crate::certificates::{Authority, NodeFiles};
use crate::long_line::{End, LongLine, Wire};
use crate::members::{Members, name, succeeded};
use crate::scenario::node::NodeSettings;

/// Names of the instances, and of their regions.
pub const PRIMARY: &str = "primary";
pub const STANDBY: &str = "standby";

/// Regions of one node, and of three.
pub const ONE_NODE: &[&str] = &[STANDBY];
pub const THREE_NODES: &[&str] = &[STANDBY, STANDBY, PRIMARY];

/// Host that brokers announce.
const ANNOUNCED: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

/// Unacknowledged bytes of a connection.
const WINDOW: usize = 1 << 20;

pub struct Regions {
    pub members: Members,
    pub wire: Arc<Wire>,
    /// Each with the kind of its server.
    lines: Vec<(&'static str, LongLine)>,
    pub primary: Cluster,
    pub standby: Cluster,
    /// Addresses of the primary and the standby that lead over the wire.
    pub access: [Access; 2],
    folder: TempDir,
}

/// Bytes a second in both directions together.
#[derive(Debug, Clone)]
pub struct Crossed {
    pub all: f64,
    /// To and from brokers, name servers and nodes.
    pub by_server: BTreeMap<&'static str, f64>,
}

impl Regions {
    /// Starts everything and registers both instances. The wire has no delay and no limit yet.
    pub fn start(nodes: &[&'static str], settings: &NodeSettings) -> Self {
        let (folder, wire) = (tempfile::tempdir().unwrap(), Arc::<Wire>::default());
        let mut lines = Vec::new();
        let mut line = |kind, region: &str, listen: &str, server: &str| {
            let far = nodes.iter().enumerate().filter(|(_, own)| **own != region);
            let far = Vec::from_iter(far.map(|(place, _)| folder.path().join(name(place)).display().to_string()));
            let is_far = Box::new(move |client: &TcpStream| far.iter().any(|folder| is_of(client, folder)));
            let end = End { wire: Arc::clone(&wire), side: usize::from(region == PRIMARY), is_far };
            let line = LongLine::start_at(listen, WINDOW, end);
            line.lead_to(server);
            let address = line.address().to_string();
            lines.push((kind, line));
            address
        };
        let authority = Authority::create(&folder.path().join("authority"));
        let members = Members::found_each(folder.path(), nodes, |place, listen| {
            let files = NodeFiles::new(&folder.path().join("certificates"), &name(place));
            authority.issue(&files);
            authority.trust(&files);
            let address = line("nodes", nodes[place], "127.0.0.1:0", listen);
            let mut settings = settings.clone().text("cluster.advertise", &address);
            settings.keys.extend(files.settings().keys);
            settings
        });
        let [(primary, at_primary), (standby, at_standby)] = [PRIMARY, STANDBY].map(|region| {
            let settings = ClusterSettings { announced: Some(ANNOUNCED), ..ClusterSettings::new(Version::V5_5_0) };
            let cluster = Cluster::start(ClusterSettings { name: region.to_owned(), ..settings });
            line("brokers", region, &cluster.brokers[0].announced(), &cluster.brokers[0].address());
            let name_servers = vec![line("name servers", region, "127.0.0.1:0", &cluster.name_servers()[0])];
            let access = Access { name_servers, ..cluster.access() };
            members.any().register(region, &access);
            (cluster, access)
        });
        Self { members, wire, lines, primary, standby, access: [at_primary, at_standby], folder }
    }

    /// A process whose command has this text is in the region of the first node.
    pub fn beside_first_node(&self) -> String {
        self.folder.path().join(name(0)).display().to_string()
    }

    /// Waits until a link copies so many topics in both directions, without a lag.
    pub fn wait_both_ways(&self, link: &str, topics: u64) {
        self.members.any().wait_for(
            &format!("/v1/links/{link}"),
            "both directions",
            Duration::from_secs(600),
            |link| {
                let runs =
                    link["figures"]["stream_states"]["running"] == topics * 2 && link["figures"]["lag_messages"] == 0;
                sleep(Duration::from_secs((!runs).into()));
                runs
            },
        );
    }

    /// Runs a command at the first running node, and returns its output.
    pub fn command(&self, line: &str) -> String {
        succeeded(&self.members.any().command(&Vec::from_iter(line.split(' '))))
    }

    /// Counts the bytes that cross during some work.
    pub fn count(&self, work: impl FnOnce()) -> Crossed {
        let (before, began) = (Vec::from_iter(self.lines.iter().map(|(_, line)| line.carried())), Instant::now());
        work();
        let mut by_server = BTreeMap::new();
        for ((kind, line), before) in self.lines.iter().zip(before) {
            *by_server.entry(*kind).or_default() += (line.carried() - before) as f64 / began.elapsed().as_secs_f64();
        }
        Crossed { all: by_server.values().sum(), by_server }
    }
}

/// True if a connection comes from a process whose command names this folder.
fn is_of(client: &TcpStream, folder: &str) -> bool {
    let Some(socket) = socket_of(client) else { return false };
    let mut processes = fs::read_dir("/proc").unwrap().flatten().map(|entry| entry.path());
    processes.any(|process| {
        let command = fs::read(process.join("cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&command).contains(folder) && has_open(&process, &socket)
    })
}

/// The other end of a connection, as `/proc/PID/fd` names it.
fn socket_of(client: &TcpStream) -> Option<String> {
    let [theirs, ours] =
        [client.peer_addr().ok()?, client.local_addr().ok()?].map(|end| format!(":{:04X}", end.port()));
    // A reading can miss a socket while others come and go.
    (0..3).find_map(|_| {
        // Java opens sockets of IPv6 also to addresses of IPv4.
        let tables = ["tcp", "tcp6"].map(|table| fs::read_to_string(format!("/proc/net/{table}")).unwrap_or_default());
        tables.iter().flat_map(|table| table.lines()).find_map(|line| {
            let columns = Vec::from_iter(line.split_whitespace());
            (columns[1].ends_with(&theirs) && columns[2].ends_with(&ours)).then(|| format!("socket:[{}]", columns[9]))
        })
    })
}

fn has_open(process: &Path, socket: &str) -> bool {
    let mut files = fs::read_dir(process.join("fd")).into_iter().flatten().flatten();
    files.any(|file| fs::read_link(file.path()).is_ok_and(|target| target.as_os_str() == socket))
}
