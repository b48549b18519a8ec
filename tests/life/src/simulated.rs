//! The simulated world: three whole nodes and models of Apache's servers, in one thread.
//!
//! Nodes run their production code, from Raft and sled to the HTTP API. Only time, random numbers and the network are
//! replaced, so a history takes the same course each time.

mod broker;
mod defect;
pub(crate) mod meter;
mod name_server;
mod network;
mod scheduler;
mod serve;
mod system;

use std::cell::RefCell;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use causeway::app::{Node, enroll};
use causeway::config::{self, NodeConfig};
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::sleep;

use self::broker::Broker;
pub(crate) use self::defect::Defect;
use self::name_server::NameServer;
use self::network::{Host, Network};
use self::scheduler::{Order, Orders};
use crate::act::{BROKERS, NODES};
use crate::history::{Feature, Setup};
use crate::world::{
    BrokerChange, Enrolment, Fault, InstanceAddresses, NodeAddresses, NodeChange, Server, World, configuration,
};

/// Time that a process needs to start.
const START_TIME: Duration = Duration::from_secs(1);

struct Simulated {
    setup: Setup,
    defect: Option<Defect>,
    folder: PathBuf,
    network: Rc<Network>,
    orders: Rc<Orders>,
    instances: Vec<Vec<Machine<Broker>>>,
    name_servers: Vec<Vec<Machine<NameServer>>>,
    /// Asks a node to stop. It drops the inner sender when it has.
    stops: [Option<oneshot::Sender<oneshot::Sender<()>>>; 3],
}

struct Machine<T> {
    server: Rc<RefCell<T>>,
    process: Option<JoinHandle<()>>,
}

impl<T> Machine<T> {
    fn new(server: T) -> Self {
        Self { server: Rc::new(RefCell::new(server)), process: None }
    }
}

/// Runs `main` in a new world. Call it once in a process: libraries count some of their seeds in static variables.
pub(crate) fn run<F>(
    setup: Setup,
    defect: Option<Defect>,
    main: impl FnOnce(Box<dyn World>) -> F + Send + 'static,
) -> F::Output
where
    F: Future<Output: Send> + 'static,
{
    // In memory where that is possible, because Raft waits for the disk.
    let directory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
    let folder = directory.path().to_owned();
    let simulate = move || {
        system::set_seed(setup.seed);
        system::set_elapsed(Duration::ZERO);
        let (network, orders) = (Rc::new(Network::default()), Rc::new(Orders::default()));
        causeway_host::simulation::set_network(network.clone());
        let round_trip = Duration::from_millis(if setup.has(Feature::SlowLines) { 80 } else { 20 });
        let (instances, name_servers, stops) = Default::default();
        let world = Simulated {
            setup,
            defect,
            folder,
            network: network.clone(),
            orders: orders.clone(),
            instances,
            name_servers,
            stops,
        };
        scheduler::run(&network, &orders, round_trip, main(Box::new(world)))
    };
    // A new thread has not drawn the keys of its hash maps yet.
    std::thread::Builder::new().stack_size(64 << 20).spawn(simulate).unwrap().join().unwrap()
}

fn address(port: usize) -> SocketAddr {
    ([127, 0, 0, 1], port as u16).into()
}

fn name_server_address(instance: usize, index: usize) -> SocketAddr {
    address(10_000 + 100 * instance + 50 * index)
}

impl Simulated {
    fn set_name_server(&mut self, instance: usize, index: usize, fault: Option<Fault>) {
        let Machine { server, process } = &mut self.name_servers[instance][index];
        let address = name_server_address(instance, index);
        server.borrow_mut().set_fault(fault);
        self.network.set_server_cut(address, fault == Some(Fault::Cut));
        if fault == Some(Fault::Down) {
            process.take().unwrap().abort();
        } else if process.is_none() {
            let incoming = self.network.listen_as(Host::Instance(instance), address);
            *process = Some(spawn_local(serve::name_server(Rc::clone(server), incoming)));
        }
    }
}

impl World for Simulated {
    fn add_instance(&mut self) -> LocalBoxFuture<'_, InstanceAddresses> {
        let (instance, indexes) = (self.instances.len(), 0..self.setup.name_servers());
        let name_servers = Vec::from_iter(indexes.clone().map(|_| Machine::new(NameServer::default())));
        let port = 10_000 + 100 * instance;
        let machines = BROKERS.iter().zip(1..).map(|(name, number)| {
            let name_servers = name_servers.iter().map(|machine| Rc::clone(&machine.server)).collect();
            Machine::new(Broker::new(name, address(port + number), (&self.setup, instance), name_servers))
        });
        self.instances.push(machines.collect());
        self.name_servers.push(name_servers);
        indexes.clone().for_each(|index| self.set_name_server(instance, index, None));
        Box::pin(async move {
            for broker in 0..2 {
                self.change_broker(instance, broker, BrokerChange::Start).await;
            }
            let name_servers = indexes.map(|index| name_server_address(instance, index).to_string()).collect();
            InstanceAddresses { name_servers, proxy: None }
        })
    }

    fn broker_address(&self, instance: usize, broker: usize) -> String {
        self.instances[instance][broker].server.borrow().address.to_string()
    }

    fn change_broker(&mut self, instance: usize, broker: usize, change: BrokerChange) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            let Machine { server: broker, process } = &mut self.instances[instance][broker];
            match change {
                BrokerChange::Start => {
                    sleep(START_TIME).await;
                    let incoming = self.network.listen_as(Host::Instance(instance), broker.borrow().address);
                    *process = Some(spawn_local(serve::broker(Rc::clone(broker), incoming, self.defect)));
                }
                BrokerChange::Stop | BrokerChange::Kill => process.take().unwrap().abort(),
                _ => {}
            }
            broker.borrow_mut().change(change);
        })
    }

    fn set_cut(&mut self, instance: usize, is_cut: bool) {
        self.network.set_cut(Host::Instance(instance), is_cut);
    }

    fn set_fault(&mut self, instance: usize, server: Server, fault: Option<Fault>) -> bool {
        match server {
            Server::Broker(index) => {
                let mut broker = self.instances[instance][index].server.borrow_mut();
                broker.is_full = fault == Some(Fault::Full);
                self.network.set_server_cut(broker.address, fault == Some(Fault::Cut));
            }
            Server::NameServer(index) => self.set_name_server(instance, index, fault),
        }
        true
    }

    fn node_addresses(&self, node: usize) -> NodeAddresses {
        let [api, peer, routes] = [7_001, 8_001, 9_001].map(|port| address(port + node).to_string());
        NodeAddresses { api, peer, routes }
    }

    fn change_node(&mut self, node: usize, change: NodeChange, routed: usize) -> LocalBoxFuture<'_, Option<String>> {
        Box::pin(async move {
            let order = |order| self.orders.borrow_mut().push((node, order));
            match change {
                NodeChange::Start(enrolment) => {
                    let text = configuration(
                        &self.setup,
                        node,
                        &self.folder.join(NODES[node]),
                        &self.node_addresses(node),
                        routed,
                    );
                    let config = config::parse(&text, NODES[node], []).unwrap().config;
                    let ((started, token), (stop, stopped)) = (oneshot::channel(), oneshot::channel());
                    order(Order::Start(run_node(config, enrolment, started, stopped).boxed_local()));
                    self.stops[node] = Some(stop);
                    return token.await.expect("the node starts");
                }
                NodeChange::Stop => {
                    let (running, ended) = oneshot::channel();
                    self.stops[node].take().unwrap().send(running).unwrap();
                    let _dropped = ended.await;
                    order(Order::Kill);
                }
                NodeChange::Kill => order(Order::Kill),
                NodeChange::Freeze => order(Order::SetFrozen(true)),
                NodeChange::Isolate => self.network.set_cut(Host::Node(node), true),
                NodeChange::Resume => {
                    order(Order::SetFrozen(false));
                    self.network.set_cut(Host::Node(node), false);
                }
            }
            None
        })
    }
}

async fn run_node(
    config: NodeConfig,
    enrolment: Enrolment,
    started: oneshot::Sender<Option<String>>,
    stop: oneshot::Receiver<oneshot::Sender<()>>,
) {
    match enrolment {
        Enrolment::None => sleep(START_TIME).await,
        Enrolment::Init => _ = enroll::found(&config).unwrap(),
        Enrolment::Join { peer, token } => _ = enroll::join(&config, &peer, &token).await.unwrap(),
        Enrolment::Rejoin { peer, token } => _ = enroll::rejoin(&config, &peer, &token).await.unwrap(),
    }
    let node = Node::start(config).await.unwrap();
    started.send(node.first_token()).unwrap();
    let _running = tokio::select! {
        Ok(running) = stop => Some(running),
        () = node.ended() => None,
    };
    node.stop().await.expect("a node does not end by itself");
}
