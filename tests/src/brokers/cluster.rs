//! A whole cluster.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::thread::panicking;

use rustix::process::Signal;
use tempfile::TempDir;

use super::admin::Admin;
use super::broker::Broker;
use super::end_reader::EndReader;
use super::fetch::broker_jars;
use super::group_offsets::GroupOffsets;
use super::name_server::NameServer;
use super::popper::Popper;
use super::proxy::Proxy;
use super::remoting::Remote;
use super::server_files::Shared;
use super::settings::{Access, ClusterSettings, Slaves};
use super::shape::Shape;
use super::tls::TlsFiles;
use super::version::AclGeneration;
use crate::jvm::pool;
use crate::process::is_paused;

/// Running name servers and brokers with their own folder. Dropping it ends all processes and removes the folder. After
/// a panic the folder stays, and the ends of all logs are printed.
#[derive(Debug)]
pub struct Cluster {
    /// Masters, in order of their names at first.
    pub brokers: Vec<Broker>,
    /// Slaves that are not promoted. A promoted one moves to [`Cluster::brokers`].
    pub slaves: Vec<Broker>,
    pub proxy: Option<Proxy>,
    name_servers: Vec<NameServer>,
    shared: Arc<Shared>,
    remote: Remote,
    folder: Option<TempDir>,
}

impl Cluster {
    /// Starts a cluster and returns when every broker serves and every name server lists it.
    pub fn start(settings: ClusterSettings) -> Self {
        // A slave of that generation cannot sign its requests to the master, so its replication would never start.
        let slaves_must_sign = settings.acl.is_some() && settings.slaves != Slaves::None;
        let can_sign = settings.version.acl_generation() == AclGeneration::Two;
        assert!(can_sign || !slaves_must_sign, "{} has no slaves under access control", settings.version);
        // A pooled broker writes some files after its cluster is dropped. They go with the pool.
        let parent = pool::of_this_run().unwrap_or_else(std::env::temp_dir);
        let folder = tempfile::Builder::new().prefix("causeway-cluster-").tempdir_in(parent).unwrap();
        let path = folder.path().to_owned();
        let tls = settings.tls.map(|_| TlsFiles::create(&path.join("tls")));
        let remote = Remote {
            credentials: settings.acl.as_ref().map(|acl| acl.admin.clone()),
            tls: tls.as_ref().map(TlsFiles::client_config),
        };
        let shared = Arc::new(Shared { jars: broker_jars(settings.version), settings, tls });
        let mut name_servers: Vec<NameServer> = (0..shared.settings.name_servers)
            .map(|index| NameServer::start(&shared, &path.join(format!("namesrv-{index}"))))
            .collect();
        for server in &mut name_servers {
            server.wait_ready(&remote);
        }
        let (brokers, slaves) = (Vec::new(), Vec::new());
        let mut cluster = Self { brokers, slaves, proxy: None, name_servers, shared, remote, folder: Some(folder) };
        match cluster.settings().shape {
            Some(shape) => cluster.start_shape(shape, &path),
            None => cluster.start_brokers(&path),
        }
        cluster.create_normal_user();
        cluster.proxy = cluster.settings().proxied.then(|| cluster.start_proxy());
        cluster
    }

    fn start_shape(&mut self, shape: Shape, folder: &Path) {
        let addresses = self.name_servers();
        let role = |id| if id == 0 || shape == Shape::DLedger { "ASYNC_MASTER" } else { "SLAVE" };
        let new = |id| Broker::new(&self.shared, &self.remote, &addresses, folder, "broker-a", (id, role(id)));
        self.brokers = (0..shape.replicas()).map(new).collect();
        for index in 0..self.brokers.len() {
            self.brokers[index].lines = shape.broker_lines(&self.brokers[index], &self.brokers, &addresses[0]);
        }
        self.slaves = self.brokers.split_off(1);
        self.start_replicas();
    }

    fn start_brokers(&mut self, folder: &Path) {
        let addresses = self.name_servers();
        let settings = &self.shared.settings;
        let master = if settings.slaves == Slaves::Synchronous { "SYNC_MASTER" } else { "ASYNC_MASTER" };
        for index in 0..settings.brokers {
            let letter = char::from(b'a' + u8::try_from(index).unwrap());
            let name = format!("broker-{letter}");
            let new = |kind| Broker::new(&self.shared, &self.remote, &addresses, folder, &name, kind);
            self.brokers.push(new((0, master)));
            if settings.slaves != Slaves::None {
                self.slaves.push(new((1, "SLAVE")));
            }
        }
        if let Some(kept) = &settings.store {
            let [broker] = &self.brokers[..] else { panic!("a kept store is that of one broker") };
            fs::create_dir_all(broker.store().parent().unwrap()).unwrap();
            fs::rename(kept, broker.store()).unwrap_or_else(|error| panic!("cannot move {}: {error}", kept.display()));
        }
        // A slave learns its master's address when it registers, so masters come first.
        for broker in &mut self.brokers {
            broker.launch();
        }
        for broker in &mut self.brokers {
            broker.wait_ready();
        }
        for slave in &mut self.slaves {
            slave.launch();
        }
        for slave in &mut self.slaves {
            slave.wait_ready();
        }
    }

    /// ACL 1.0 reads its users from a file. ACL 2.0 has only the super user at first.
    fn create_normal_user(&self) {
        let settings = &self.shared.settings;
        if let (Some(acl), AclGeneration::Two) = (&settings.acl, settings.version.acl_generation()) {
            self.admin().create_user(&acl.user);
            self.admin().allow(&acl.user, &[("Topic:*", &["Pub", "Sub", "Get"]), ("Group:*", &["Sub", "Get"])]);
        }
    }

    /// Pauses or resumes all masters and name servers.
    pub fn set_paused(&self, is_paused: bool) {
        let signal = if is_paused { Signal::STOP } else { Signal::CONT };
        self.name_servers.iter().for_each(|server| server.process.signal(signal));
        self.brokers.iter().for_each(if is_paused { Broker::pause } else { Broker::resume });
    }

    pub fn settings(&self) -> &ClusterSettings {
        &self.shared.settings
    }

    pub fn name_servers(&self) -> Vec<String> {
        self.name_servers.iter().map(|server| server.address.clone()).collect()
    }

    /// Access for a client; with access control, as the super user.
    pub fn access(&self) -> Access {
        Access {
            name_servers: self.name_servers(),
            credentials: self.shared.settings.acl.as_ref().map(|acl| acl.admin.clone()),
            tls: self.shared.tls.clone(),
        }
    }

    /// The same through the proxy, where there is one.
    pub fn entrance(&self) -> Access {
        let access = self.access();
        let name_servers = self.proxy.as_ref().map(|proxy| vec![proxy.remoting_address()]);
        Access { name_servers: name_servers.unwrap_or(access.name_servers), ..access }
    }

    /// The same as the normal user.
    pub fn user_access(&self) -> Access {
        Access { credentials: self.shared.settings.acl.as_ref().map(|acl| acl.user.clone()), ..self.access() }
    }

    /// Starts a proxy of the cluster's version before all of its brokers, with the same access control.
    pub fn start_proxy(&self) -> Proxy {
        assert!(self.settings().has_timers(), "a proxy pops messages, so its brokers need timers");
        let folder = self.folder.as_ref().expect("a cluster has a folder until it ends").path();
        Proxy::start(&self.shared, &self.name_servers(), folder)
    }

    pub fn admin(&self) -> Admin<'_> {
        Admin { remote: &self.remote, cluster: self }
    }

    /// Reader of the end offsets of a topic, for many polls a second.
    pub fn end_reader(&self, topic: &str, queues: u32) -> EndReader {
        let masters = self.brokers.iter().map(|broker| (broker.name().to_owned(), broker.address()));
        EndReader::new(self.remote.clone(), masters.collect(), topic, queues)
    }

    /// Offsets of all consumer groups at the master `broker`, for many polls a second.
    pub fn group_offsets_of(&self, broker: usize) -> GroupOffsets {
        GroupOffsets::new(&self.remote, &self.brokers[broker].address())
    }

    pub fn popper(&self, group: &str) -> Popper {
        Popper::new(&self.remote, &self.brokers[0].address(), self.brokers[0].name(), group)
    }

    /// Index in [`Cluster::slaves`] of the slave of master `index`.
    pub fn slave_of(&self, index: usize) -> usize {
        let name = self.brokers[index].name();
        let place = self.slaves.iter().position(|slave| slave.name() == name);
        place.unwrap_or_else(|| panic!("{name} has no slave"))
    }

    /// Processor seconds of all running servers.
    pub fn cpu_seconds(&self) -> f64 {
        let servers = self.name_servers.iter().map(|server| &server.process);
        let brokers = self.brokers.iter().chain(&self.slaves).filter(|broker| broker.is_started()).map(Broker::process);
        servers.chain(brokers).map(|process| process.cpu_seconds()).sum()
    }

    /// Starts another master, which has no topics yet.
    pub fn add_master(&mut self, name: &str) {
        let mut broker = self.new_master(name);
        broker.start();
        self.brokers.push(broker);
    }

    /// Starts another master over a copy of the store of master `index`, which has to be paused or stopped.
    pub fn add_copy_of_master(&mut self, index: usize, name: &str) {
        let mut broker = self.new_master(name);
        std::fs::create_dir_all(broker.store()).unwrap();
        let mut copy = std::process::Command::new("cp");
        copy.args(["-a", "--sparse=always", "-T"]).args([self.brokers[index].store(), broker.store()]);
        assert!(copy.status().unwrap().success(), "{copy:?} failed");
        broker.start();
        self.brokers.push(broker);
    }

    fn new_master(&self, name: &str) -> Broker {
        let folder = self.folder.as_ref().expect("a cluster has a folder until it ends").path();
        Broker::new(&self.shared, &self.remote, &self.name_servers(), folder, name, (0, "ASYNC_MASTER"))
    }

    /// Makes the slave of master `index` the master, as an operator does by hand. The old master has to be gone. The
    /// slave is stopped, and its store started as broker id 0 on another port. Messages that the slave had not received
    /// are lost.
    pub fn promote_slave(&mut self, index: usize) {
        assert!(!self.brokers[index].is_started(), "end the old master before its slave is promoted");
        let mut slave = self.slaves.remove(self.slave_of(index));
        slave.stop_or_kill();
        slave.become_master();
        slave.start();
        self.brokers[index] = slave;
    }
}

impl Broker {
    /// A paused process ignores SIGTERM, so it is killed.
    fn stop_or_kill(&mut self) {
        if self.is_started() {
            if is_paused(self.process().id()) { self.kill9() } else { self.stop() }
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let Some(folder) = self.folder.take() else { return };
        if panicking() {
            for server in &self.name_servers {
                eprintln!("--- name server {}\n{}", server.address, server.log_tail(15));
            }
            for broker in self.brokers.iter().chain(&self.slaves) {
                eprintln!("--- broker {} {}\n{}", broker.name(), broker.id(), broker.log_tail(40));
            }
            eprintln!("--- everything is kept in {}", folder.keep().display());
        } else {
            // Processes first: a running broker would leave files behind.
            self.brokers.clear();
            self.slaves.clear();
            self.name_servers.clear();
        }
    }
}
