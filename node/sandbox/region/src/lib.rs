//! One embedded region: a RocketMQ name server and a broker in this process, on loopback, in a temporary folder.
//!
//! These are the servers of rocketmq-rust, so the sandbox needs nothing but Rust. Apache's own brokers are part of the
//! tests in `tests`.
//!
//! This is a crate of its own, so that a change in Causeway does not compile the servers' code again.

#![recursion_limit = "512"]

mod folder;

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::time::Duration;

use rocketmq_broker::BrokerStartupError;
use rocketmq_broker::config::broker_config::BrokerConfig;
use rocketmq_broker::config::validated::ValidatedBrokerConfig;
use rocketmq_namesrv::NamesrvConfig;
use rocketmq_observability::{TelemetryHandle, TelemetryRuntimeGuard};
use rocketmq_runtime::RuntimeContext;
use rocketmq_store::MessageStoreConfig;
use rocketmq_transport::api::ServerConfig;
use tokio::sync::oneshot;

pub use crate::folder::temporary_folder;

/// Size of a commit log file. Small, so that a sandbox that runs for hours can delete old ones.
const COMMIT_LOG_FILE_BYTES: usize = 64 * 1024 * 1024;

/// Timeout for a name server to accept connections.
const START_TIMEOUT: Duration = Duration::from_secs(20);

/// Number of times that a new region tries other ports: another process may take one before the broker listens.
const START_ATTEMPTS: u32 = 3;

/// A future is compiled in the crate that polls it. A box keeps those of the servers in this one.
pub type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("no free loopback ports were found: {0}")]
    Ports(#[source] std::io::Error),
    #[error("the embedded name server of {region} did not start: {reason}")]
    NameServer { region: String, reason: String },
    #[error("the embedded broker of {region} did not start: {reason}")]
    Broker { region: String, reason: String },
}

pub struct Region {
    pub name: String,
    pub name_server: SocketAddr,
    pub broker: SocketAddr,
    folder: PathBuf,
    runtime: RuntimeContext,
    running: Option<rocketmq_broker::BrokerBootstrap<rocketmq_broker::Running>>,
    stop_name_server: Option<oneshot::Sender<()>>,
}

impl Region {
    /// Starts a name server and a broker with their files in `folder`.
    ///
    /// # Errors
    /// [`Error`] if one of them does not start.
    pub fn start<'a>(name: &'a str, folder: &'a Path) -> Boxed<'a, Result<Self, Error>> {
        Box::pin(Self::start_servers(name, folder))
    }

    /// Starts the broker on its port and its files, unless it runs.
    ///
    /// # Errors
    /// [`Error`] if it does not start.
    pub fn start_broker(&mut self) -> Boxed<'_, Result<(), Error>> {
        Box::pin(self.boot_broker())
    }

    /// Stops the broker; its files stay.
    pub fn stop_broker(&mut self) -> Boxed<'_, ()> {
        Box::pin(async {
            if let Some(running) = self.running.take() {
                let _ = running.shutdown().await;
            }
        })
    }

    /// Stops both servers.
    pub fn stop(mut self) -> Boxed<'static, ()> {
        Box::pin(async move {
            self.stop_broker().await;
            if let Some(stop) = self.stop_name_server.take() {
                let _ = stop.send(());
            }
            let _ = self.runtime.shutdown_tasks(Duration::from_secs(5)).await;
        })
    }

    async fn start_servers(name: &str, folder: &Path) -> Result<Self, Error> {
        let runtime = RuntimeContext::from_current(format!("sandbox-{name}"));
        let (name_server, stop_name_server) = start_name_server(name, folder, &runtime).await?;
        let mut region = Self {
            name: name.to_owned(),
            name_server,
            broker: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
            folder: folder.to_owned(),
            runtime,
            running: None,
            stop_name_server: Some(stop_name_server),
        };
        for attempt in 1.. {
            region.broker.set_port(free_broker_port().map_err(Error::Ports)?);
            match region.start_broker().await {
                Ok(()) => break,
                Err(error) if attempt == START_ATTEMPTS => return Err(error),
                Err(_) => {}
            }
        }
        Ok(region)
    }

    async fn boot_broker(&mut self) -> Result<(), Error> {
        if self.running.is_some() {
            return Ok(());
        }
        let failed = |reason: String| Error::Broker { region: self.name.clone(), reason };
        let store = self.folder.join("store").to_string_lossy().into_owned();
        let port = u32::from(self.broker.port());
        let mut broker = BrokerConfig {
            broker_ip1: "127.0.0.1".into(),
            listen_port: port,
            store_path_root_dir: store.clone().into(),
            namesrv_addr: Some(self.name_server.to_string().into()),
            // Such a registration goes only to name servers that passed the broker's last check. The first check can
            // fail while the broker starts, and the next one is 30 s later.
            enable_single_topic_register: false,
            ..BrokerConfig::default()
        };
        broker.broker_identity.broker_name = format!("{}-a", self.name).into();
        broker.broker_identity.broker_cluster_name = self.name.clone().into();
        broker.broker_server_config.bind_address = "127.0.0.1".to_owned();
        broker.broker_server_config.listen_port = port;
        let store = MessageStoreConfig {
            store_path_root_dir: store.into(),
            mapped_file_size_commit_log: COMMIT_LOG_FILE_BYTES,
            ha_listen_address: Ipv4Addr::LOCALHOST.into(),
            ha_listen_port: usize::from(self.broker.port()) + 1,
            ..MessageStoreConfig::default()
        };
        let configuration =
            ValidatedBrokerConfig::try_from_parts(broker, store).map_err(|error| failed(error.to_string()))?;
        let builder =
            rocketmq_broker::Builder::new(self.runtime.service_context("broker"), TelemetryRuntimeGuard::noop());
        let initialised = builder.with_validated_config(configuration).build().initialize().await;
        let initialised = initialised.map_err(|error| failed(reason(&error)))?;
        self.running = Some(initialised.start().await.map_err(|error| failed(reason(&error)))?);
        Ok(())
    }
}

/// The phase and the component that failed, then every cause: the broker's own text names none of them.
fn reason(error: &BrokerStartupError) -> String {
    let failed = error.rollback_cause().unwrap_or(error);
    let mut text = format!("{:?} of {}: {failed}", failed.phase(), failed.component().unwrap_or("the broker"));
    let mut cause = std::error::Error::source(failed);
    while let Some(error) = cause {
        text.push_str(&format!(": {error}"));
        cause = error.source();
    }
    if failed.phase() == rocketmq_broker::BrokerStartupPhase::Readiness {
        // The broker allows no higher limit, and its error does not tell what is not ready.
        text.push_str(
            "; it does not start on a disk that is over 90 % full: free space, or set TMPDIR to another disk",
        );
    }
    text
}

async fn start_name_server(
    name: &str,
    folder: &Path,
    runtime: &RuntimeContext,
) -> Result<(SocketAddr, oneshot::Sender<()>), Error> {
    let port = free_port().map_err(Error::Ports)?;
    let home = folder.join("name-server");
    let file = |leaf: &str| home.join(leaf).to_string_lossy().into_owned();
    let configuration = NamesrvConfig {
        rocketmq_home: home.to_string_lossy().into_owned(),
        kv_config_path: file("kv-config.json"),
        config_store_path: file("name-server.properties"),
        ..NamesrvConfig::default()
    };
    let server =
        ServerConfig { listen_port: u32::from(port), bind_address: "127.0.0.1".to_owned(), ..ServerConfig::default() };
    let context = runtime.service_context("name-server");
    let builder = rocketmq_namesrv::bootstrap::Builder::new(context, TelemetryHandle::noop());
    let bootstrap = builder.set_name_server_config(configuration).set_server_config(server).build();
    let (stop, stopped) = oneshot::channel::<()>();
    let running = tokio::spawn(bootstrap.boot_with_shutdown(async move {
        let _ = stopped.await;
    }));
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let deadline = tokio::time::Instant::now() + START_TIMEOUT;
    while tokio::net::TcpStream::connect(address).await.is_err() {
        let failed = |reason: String| Error::NameServer { region: name.to_owned(), reason };
        if running.is_finished() {
            let reason = match running.await {
                Ok(Ok(())) => "it stopped at once".to_owned(),
                Ok(Err(error)) => error.to_string(),
                Err(error) => error.to_string(),
            };
            return Err(failed(reason));
        }
        if tokio::time::Instant::now() > deadline {
            return Err(failed(format!("it did not listen within {} s", START_TIMEOUT.as_secs())));
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok((address, stop))
}

fn free_port() -> std::io::Result<u16> {
    Ok(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port())
}

/// A port that is free together with the two that the broker derives from it: `port - 2` for its fast listener and
/// `port + 1` for replication.
fn free_broker_port() -> std::io::Result<u16> {
    for _ in 0..100 {
        let middle = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let port = middle.local_addr()?.port();
        let (Some(below), Some(above)) = (port.checked_sub(2), port.checked_add(1)) else { continue };
        let free = |port: u16| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
        if free(below) && free(above) {
            return Ok(port);
        }
    }
    Err(std::io::Error::new(std::io::ErrorKind::AddrInUse, "no free port triple on loopback"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_taken_port_is_named_and_the_next_one_is_used() {
        let folder = temporary_folder().expect("a temporary folder");
        let mut region = Region::start("hangzhou", folder.path()).await.expect("the region starts");
        let port = region.broker.port();
        region.stop_broker().await;
        region.broker.set_port(free_broker_port().expect("a port with free neighbours"));
        let taken = TcpListener::bind(region.broker).expect("the port is free");
        let error = region.start_broker().await.expect_err("the port is taken").to_string();
        assert!(error.contains("Listener") && error.contains("in use"), "{error}");
        drop(taken);
        region.broker.set_port(port);
        region.start_broker().await.expect("the broker starts on its files");
        region.stop().await;
    }

    #[cfg(target_os = "linux")]
    #[tokio::test(flavor = "multi_thread")]
    async fn servers_listen_on_one_loopback_address() {
        let folder = temporary_folder().expect("a temporary folder");
        let region = Region::start("hangzhou", folder.path()).await.expect("the region starts");
        let broker = region.broker.port();
        for port in [region.name_server.port(), broker - 2, broker, broker + 1] {
            let is_taken = |host| TcpListener::bind((Ipv4Addr::new(127, 0, 0, host), port)).is_err();
            assert!(is_taken(1) && !is_taken(2), "port {port}, with the broker on {broker}");
        }
        region.stop().await;
    }
}
