//! In-memory name server and broker for tests and client benchmarks.
//!
//! A [`Stub`] responds to the requests of the client as a 5.x broker does and keeps everything in memory. It does not
//! guarantee any order for pipelined requests. [`Fault`]s replace single responses, and a [`ForwardProxy`] hides
//! servers that must not be reachable directly. The stub proves nothing about real brokers.

mod access_control;
mod forward;
mod serve;
pub mod store;

use std::collections::{HashMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use rustls::ServerConfig;
use tokio::net::TcpListener;
use tokio::sync::{Notify, watch};
use tokio_rustls::TlsAcceptor;

pub use self::access_control::AccessControl;
pub use self::forward::{ForwardOptions, ForwardProxy};
use crate::credentials::LiveCredentials;
use crate::stub::store::Store;

/// Behaviour of a stub.
#[derive(Clone, Default)]
pub struct StubOptions {
    /// Refuses requests that are not signed with these credentials (code 16).
    pub credentials: Option<LiveCredentials>,
    /// Refuses requests that the client has no right to.
    pub access_control: Option<AccessControl>,
    /// Refuses requests that do not name this instance (code 16); empty for no check.
    pub namespace: String,
    /// Uses TLS.
    pub tls: Option<Arc<ServerConfig>>,
    /// Refuses pulls like a slave without `slaveReadEnable`.
    pub refuses_pulls: bool,
    /// Refuses admin requests with code 3, like a proxy.
    pub is_proxy: bool,
    /// Version in the header of its responses, as a position in Apache's `MQVersion`.
    pub version: i32,
}

/// Fault applied to the next request with a given code.
#[derive(Debug, Clone)]
pub enum Fault {
    /// Executes it, writes half of the response and closes the connection.
    CloseMidFrame,
    /// Closes the connection without executing it or responding.
    Close,
    /// Executes it and closes the connection without a response.
    ExecuteThenClose,
    /// Announces a response of this many bytes, sends a few, and keeps the connection open.
    Announce(u32),
    /// Sends these bytes instead of a response.
    Garbage(Bytes),
    /// Responds with this code and remark without executing it.
    Answer(i32, String),
    /// Executes it and responds after a delay.
    Delay(Duration),
    /// Neither executes it nor responds; the connection stays open.
    Silence,
    /// First sends a request of its own, as brokers do for notifications, then responds.
    NotifyFirst,
    /// First sends a response to an unknown request, then the right one.
    StrayFirst,
}

/// A running stub. Dropping it stops it.
pub struct Stub {
    address: SocketAddr,
    shared: Arc<Shared>,
    stop: watch::Sender<u64>,
}

pub(crate) struct Shared {
    pub(crate) options: StubOptions,
    pub(crate) store: Mutex<Store>,
    /// Notified whenever a message was stored, by topic and queue.
    stored: Mutex<HashMap<(String, usize), Arc<Notify>>>,
    faults: Mutex<HashMap<i32, VecDeque<Fault>>>,
    accepted: AtomicU64,
    requests: Mutex<HashMap<i32, u64>>,
}

impl Stub {
    /// Listens on a free port of the loopback interface.
    pub async fn start(options: StubOptions) -> io::Result<Self> {
        Self::start_at("127.0.0.1:0", options).await
    }

    pub async fn start_at(address: &str, options: StubOptions) -> io::Result<Self> {
        let listener = TcpListener::bind(address).await?;
        let address = listener.local_addr()?;
        let shared = Arc::new(Shared {
            store: Mutex::new(Store::new(address, options.version)),
            options,
            stored: Mutex::default(),
            faults: Mutex::default(),
            accepted: AtomicU64::new(0),
            requests: Mutex::default(),
        });
        let (stop, stopped) = watch::channel(0);
        tokio::spawn(accept(listener, Arc::clone(&shared), stopped));
        Ok(Self { address, shared, stop })
    }

    /// `host:port` of the stub, which is both name server and broker.
    pub fn address(&self) -> String {
        self.address.to_string()
    }

    /// Locks the store for preparation or inspection.
    pub fn store(&self) -> MutexGuard<'_, Store> {
        lock(&self.shared.store)
    }

    /// Wakes long polls after the store was changed directly.
    pub fn wake(&self) {
        lock(&self.shared.stored).values().for_each(|stored| stored.notify_waiters());
    }

    /// Applies a fault to the next request with this code. Several faults queue up.
    pub fn fault(&self, code: i32, fault: Fault) {
        lock(&self.shared.faults).entry(code).or_default().push_back(fault);
    }

    /// Closes every connection; new ones are accepted.
    pub fn drop_connections(&self) {
        self.stop.send_modify(|round| *round = round.wrapping_add(1));
    }

    /// Number of accepted connections.
    pub fn accepted(&self) -> u64 {
        self.shared.accepted.load(Ordering::Relaxed)
    }

    /// Numbers of complete requests, by code.
    pub fn all_requests(&self) -> HashMap<i32, u64> {
        lock(&self.shared.requests).clone()
    }

    /// Number of complete requests received with this code.
    pub fn requests(&self, code: i32) -> u64 {
        lock(&self.shared.requests).get(&code).copied().unwrap_or(0)
    }
}

impl Shared {
    pub(crate) fn stored(&self, (topic, queue): (&str, usize)) -> Arc<Notify> {
        Arc::clone(lock(&self.stored).entry((topic.to_owned(), queue)).or_default())
    }

    pub(crate) fn next_fault(&self, code: i32) -> Option<Fault> {
        let count = &mut *lock(&self.requests);
        let count = count.entry(code).or_default();
        *count = count.saturating_add(1);
        lock(&self.faults).get_mut(&code).and_then(VecDeque::pop_front)
    }
}

async fn accept(listener: TcpListener, shared: Arc<Shared>, mut stopped: watch::Receiver<u64>) {
    loop {
        // A closed channel means that the stub was dropped.
        let stream = tokio::select! {
            accepted = listener.accept() => accepted,
            changed = stopped.changed() => if changed.is_err() { return } else { continue },
        };
        let Ok((stream, peer)) = stream else { continue };
        shared.accepted.fetch_add(1, Ordering::Relaxed);
        // The stub writes small pieces; waiting to combine them would only slow tests down.
        let _not_essential = stream.set_nodelay(true);
        let (shared, mut stopped) = (Arc::clone(&shared), stopped.clone());
        stopped.mark_unchanged();
        tokio::spawn(async move {
            let serving = async {
                match shared.options.tls.clone() {
                    None => {
                        let (read, write) = tokio::io::split(stream);
                        serve::serve(read, write, peer, &shared).await;
                    }
                    Some(config) => {
                        if let Ok(stream) = TlsAcceptor::from(config).accept(stream).await {
                            let (read, write) = tokio::io::split(stream);
                            serve::serve(read, write, peer, &shared).await;
                        }
                    }
                }
            };
            tokio::select! {
                () = serving => {}
                _ = stopped.changed() => {}
            }
        });
    }
}

/// Ignores poisoning: the lock guards plain test data.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
