//! The machines of a history. Everything else reaches brokers and nodes by their protocols, alike in both worlds.

use std::path::Path;

use futures::future::LocalBoxFuture;

use crate::act::{INSTANCES, NODES};
use crate::history::{Feature, Setup};

/// Access key and secret with which applications and checkers sign.
pub(crate) const ADMIN: (&str, &str) = ("causeway-admin", "admin-secret-key");

pub(crate) const CLUSTER: &str = "life";

#[derive(Debug, Clone, Copy)]
pub(crate) enum BrokerChange {
    /// Also adds a broker.
    Start,
    Stop,
    Kill,
    /// Removes the store of a broker that does not run.
    Empty,
    /// Copies the store, as a slave has it that receives nothing more.
    CopyStore,
    /// Gives that copy to a broker that does not run.
    UseCopy,
    /// Copies the store, and replaces an earlier backup.
    BackUp,
    /// Gives the backup to a broker that does not run.
    Restore,
    CloseFiles,
    /// Lets retention delete the closed files; all files if none is closed.
    Expire,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Server {
    Broker(usize),
    NameServer(usize),
}

/// A fault of one server. [`Act`](crate::act::Act) describes each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    Cut,
    Full,
    Down,
    Empty,
    Stale,
}

#[derive(Debug, Clone)]
pub(crate) enum NodeChange {
    Start(Enrolment),
    Stop,
    Kill,
    Freeze,
    /// Cuts its lines to the other nodes.
    Isolate,
    /// Ends `Freeze` and `Isolate`.
    Resume,
}

/// The command that runs before a node starts.
#[derive(Debug, Clone)]
pub(crate) enum Enrolment {
    None,
    Init,
    Join { peer: String, token: String },
    Rejoin { peer: String, token: String },
}

#[derive(Debug, Clone)]
pub(crate) struct NodeAddresses {
    pub(crate) api: String,
    pub(crate) peer: String,
    pub(crate) routes: String,
}

#[derive(Debug, Clone)]
pub(crate) struct InstanceAddresses {
    pub(crate) name_servers: Vec<String>,
    /// The HTTP proxy through which nodes have to connect.
    pub(crate) proxy: Option<String>,
}

pub(crate) trait World {
    /// Starts the next instance, with two masters.
    fn add_instance(&mut self) -> LocalBoxFuture<'_, InstanceAddresses>;

    fn broker_address(&self, instance: usize, broker: usize) -> String;

    fn change_broker(&mut self, instance: usize, broker: usize, change: BrokerChange) -> LocalBoxFuture<'_, ()>;

    /// Cuts or repairs the line between all nodes and an instance.
    fn set_cut(&mut self, instance: usize, is_cut: bool);

    /// Begins or ends a fault. Returns false if this world has no such faults.
    fn set_fault(&mut self, instance: usize, server: Server, fault: Option<Fault>) -> bool;

    fn node_addresses(&self, node: usize) -> NodeAddresses;

    /// `routed` is the `name_server.instance` of a node that starts. The first start returns the administrator's token.
    fn change_node(&mut self, node: usize, change: NodeChange, routed: usize) -> LocalBoxFuture<'_, Option<String>>;
}

/// The configuration file of a node. Each is in the region of one instance, and has the default settings unless
/// a feature needs others.
pub(crate) fn configuration(
    setup: &Setup,
    node: usize,
    data: &Path,
    addresses: &NodeAddresses,
    routed: usize,
) -> String {
    let (NodeAddresses { api, peer, routes }, name, region) = (addresses, NODES[node], INSTANCES[node]);
    let dormant =
        if setup.has(Feature::Dormant) { "[replication]\ndormant_from_queues = 1\nwatch_ms = 10000\n" } else { "" };
    let unverified = if setup.has(Feature::Unverified) { "[verification]\nmessages_per_second = 0\n" } else { "" };
    format!(
        "version = 1\n[node]\nname = {name:?}\nregion = {region:?}\ndata_directory = {data:?}\n[http]\nlisten = {api:?}\n\
         [cluster]\nlisten = {peer:?}\n[name_server]\nlisten = {routes:?}\ninstance = {:?}\n{dormant}{unverified}",
        INSTANCES[routed]
    )
}
