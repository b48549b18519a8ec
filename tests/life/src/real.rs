//! The real world: three processes of the built binary, and Apache's servers with their own retention.
//!
//! Two acts have stand-ins. A slave is a copy of its master's store, and a node that is cut off is frozen. Servers
//! have no [`Fault`]s.

mod line;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use causeway_tests::brokers::{Acl, Cluster, ClusterSettings, Credentials, Version};
use causeway_tests::members::succeeded;
use causeway_tests::ports::Ports;
use causeway_tests::product::Product;
use futures::future::{LocalBoxFuture, ready};

use self::line::Line;
use crate::act::{BROKERS, NODES};
use crate::history::{Feature, Setup};
use crate::world::{
    ADMIN, BrokerChange, CLUSTER, Enrolment, Fault, InstanceAddresses, NodeAddresses, NodeChange, Server, World,
    configuration,
};

struct Real {
    setup: Setup,
    folder: PathBuf,
    nodes: BTreeMap<usize, Product>,
    ports: [Ports; NODES.len()],
    instances: Vec<(Cluster, Line)>,
    /// The files that retention deletes next, by instance and broker.
    closed: BTreeMap<(usize, usize), BTreeSet<PathBuf>>,
}

/// Runs `main` in a new world. The nodes keep their data and logs in `folder`.
pub(crate) fn run<F: Future>(setup: Setup, folder: &Path, main: impl FnOnce(Box<dyn World>) -> F) -> F::Output {
    let ((nodes, instances, closed), ports) = (Default::default(), NODES.map(|_| Ports::reserve()));
    let world = Real { setup, folder: folder.to_owned(), nodes, ports, instances, closed };
    // Changes of machines block this thread, so the lines need another one.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    runtime.block_on(main(Box::new(world)))
}

impl Real {
    fn start_node(&mut self, node: usize, enrolment: Enrolment, routed: usize) {
        let (folder, addresses) = (self.folder.join(NODES[node]), self.node_addresses(node));
        let configuration = configuration(&self.setup, node, &folder.join("data"), &addresses, routed);
        let mut product = Product::new(&folder, &configuration, &addresses.api, &[]);
        let enrol = |arguments: &[&str], token: &str| {
            let mut command = product.command();
            command.arg("cluster").args(arguments).args(["--config", "causeway.toml"]);
            succeeded(&command.env("CAUSEWAY_JOIN_TOKEN", token).output().unwrap());
        };
        match &enrolment {
            Enrolment::None => {}
            Enrolment::Init => enrol(&["init"], ""),
            Enrolment::Join { peer, token } => enrol(&["join", "--peer", peer], token),
            Enrolment::Rejoin { peer, token } => enrol(&["rejoin", "--peer", peer], token),
        }
        if let Some(token) = self.nodes.get(&0).and_then(Product::token) {
            product.set_token(token);
        }
        product.start();
        self.nodes.insert(node, product);
    }
}

impl World for Real {
    fn add_instance(&mut self) -> LocalBoxFuture<'_, InstanceAddresses> {
        let version = if self.setup.is_old(self.instances.len()) { Version::V4_9_7 } else { Version::V5_5_0 };
        let acl = self
            .setup
            .has(Feature::Passwords)
            .then(|| Acl { admin: Credentials::new(ADMIN.0, ADMIN.1), ..Acl::default() });
        let settings = ClusterSettings {
            name: CLUSTER.to_owned(),
            timers: true,
            name_servers: self.setup.name_servers(),
            acl,
            ..ClusterSettings::several_masters(version)
        };
        Box::pin(async {
            let (cluster, line) = (Cluster::start(settings.ageing()), Line::start().await);
            let addresses =
                InstanceAddresses { name_servers: cluster.name_servers(), proxy: Some(line.address.to_string()) };
            self.instances.push((cluster, line));
            addresses
        })
    }

    fn broker_address(&self, instance: usize, broker: usize) -> String {
        self.instances[instance].0.brokers[broker].address()
    }

    fn change_broker(&mut self, instance: usize, index: usize, change: BrokerChange) -> LocalBoxFuture<'_, ()> {
        let (cluster, _) = &mut self.instances[instance];
        let Some(broker) = cluster.brokers.get_mut(index) else {
            cluster.add_master(BROKERS[index]);
            return Box::pin(ready(()));
        };
        let is_backup = matches!(change, BrokerChange::BackUp | BrokerChange::Restore);
        let store = broker.store().to_owned();
        let copy = store.with_extension(if is_backup { "backup" } else { "slave" });
        match change {
            BrokerChange::Start => broker.start(),
            BrokerChange::Stop => broker.stop(),
            BrokerChange::Kill => broker.kill9(),
            BrokerChange::Empty => {
                self.closed.remove(&(instance, index));
                fs::remove_dir_all(store).unwrap();
            }
            BrokerChange::CopyStore | BrokerChange::BackUp => {
                if copy.exists() {
                    fs::remove_dir_all(&copy).unwrap();
                }
                broker.pause();
                succeeded(&Command::new("cp").args(["-a", "--sparse=always"]).args([store, copy]).output().unwrap());
                broker.resume();
            }
            BrokerChange::UseCopy | BrokerChange::Restore => {
                fs::remove_dir_all(&store).and_then(|()| fs::rename(copy, store)).unwrap()
            }
            BrokerChange::CloseFiles => _ = self.closed.insert((instance, index), cluster.admin().close_files(index)),
            BrokerChange::Expire => {
                let admin = cluster.admin();
                admin.expire(&self.closed.remove(&(instance, index)).unwrap_or_else(|| admin.close_files(index)));
            }
        }
        Box::pin(ready(()))
    }

    fn set_cut(&mut self, instance: usize, is_cut: bool) {
        self.instances[instance].1.is_cut.send_replace(is_cut);
    }

    fn set_fault(&mut self, _: usize, _: Server, _: Option<Fault>) -> bool {
        false
    }

    fn node_addresses(&self, node: usize) -> NodeAddresses {
        let [api, peer, routes] = [0, 1, 2].map(|port| format!("127.0.0.1:{}", self.ports[node].at(port)));
        NodeAddresses { api, peer, routes }
    }

    fn change_node(&mut self, node: usize, change: NodeChange, routed: usize) -> LocalBoxFuture<'_, Option<String>> {
        match (change, self.nodes.get_mut(&node)) {
            (NodeChange::Start(enrolment), _) => self.start_node(node, enrolment, routed),
            (NodeChange::Stop, Some(product)) => assert!(product.stop().success(), "{} fails to stop", NODES[node]),
            (NodeChange::Kill, Some(product)) => _ = product.kill9(),
            (NodeChange::Freeze | NodeChange::Isolate, Some(product)) => product.process().pause(),
            (NodeChange::Resume, Some(product)) => product.process().resume(),
            (_, None) => panic!("{} was never started", NODES[node]),
        }
        Box::pin(ready(self.nodes[&node].token().map(str::to_owned)))
    }
}
