//! Connections between the nodes of a cluster: frames over TCP with mutual TLS.
//!
//! Each node opens one connection to each of its peers, on which it sends Raft messages and requests, and receives the
//! responses. Messages and requests of the peer arrive on the connection that the peer opened. Raft tolerates lost
//! messages, so they are dropped instead of blocking the sender. A request either gets a response, or fails within its
//! time limit and tells whether it may have been processed.
//!
//! Suggested reading order: [`Transport`] and [`Handler`] (the interface); `transport/frame.rs` (the format),
//! `hello.rs` and `handshake.rs` (accepting connections), `tls.rs`, `registry.rs`; `peer_link.rs`, `lanes.rs`,
//! `outbound.rs` (to a peer); `server.rs`, `inbound.rs` (from a peer); `pieces.rs`, `large.rs` (messages that are too
//! large for one frame); [`streams`] (bulk data, on separate connections).
//!
//! All resources are limited by [`Settings`]. The contents of messages are not interpreted here.

mod budget;
mod certificate;
mod error;
mod frame;
mod handler;
mod handshake;
mod hello;
mod inbound;
mod lanes;
mod large;
mod outbound;
mod peer_link;
mod pem;
mod pieces;
mod private;
mod refusal;
mod registry;
mod server;
mod settings;
mod single_request;
mod socket;
pub mod streams;
mod tls;
mod traffic;
mod waiting;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;

use causeway_core::ids::NodeId;
use causeway_core::name::Name;
use causeway_host::Listener;
use tokio::runtime;
use tokio::sync::watch;
use tokio::task::JoinSet;

pub use certificate::{CertificateProblem, NAME_SUFFIX, certificate_name};
pub use error::{ConnectionError, Error};
pub use frame::FrameError;
pub use handler::Handler;
pub use handshake::Security;
pub use hello::{Identity, PROTOCOL, Peer};
pub use lanes::Buffered;
pub use peer_link::{LinkState, PeerAddress, PeerStatus};
pub use pem::{TlsFileError, certificates, key};
pub use refusal::{Refusal, RefusalCode};
pub use server::RejectedConnection;
pub use settings::Settings;
pub use single_request::{Answer, Caller};
pub use tls::{Expiry, Tls, TlsFiles};
pub use traffic::Traffic;

use handshake::Endpoint;
use large::Completion;
use peer_link::{PeerLink, Unreachable};
use server::{RejectedConnectionList, Server};
use streams::{Opening, Stream, Stripes};

/// All connections of a node. Dropping it closes them without waiting.
pub struct Transport {
    endpoint: Arc<Endpoint>,
    address: SocketAddr,
    peers: RwLock<BTreeMap<NodeId, PeerConnections>>,
    unreachable: Unreachable,
    rejected_connections: Arc<RejectedConnectionList>,
    stop: watch::Sender<bool>,
    tasks: Mutex<JoinSet<()>>,
    /// Runs the tasks, so that peers can also be set from a thread without a runtime.
    runtime: runtime::Handle,
    /// Reads and serves byte streams.
    bulk: runtime::Handle,
}

/// The connections to one peer.
#[derive(Clone)]
struct PeerConnections {
    link: Arc<PeerLink>,
    stripes: Arc<Stripes>,
}

impl Transport {
    /// Listens on `address` and accepts connections of other nodes. Must be called in a tokio runtime, which then runs
    /// everything except for byte streams. These run in `bulk`, so that they never delay Raft messages.
    ///
    /// Fails with [`Error::Settings`], also if identity or certificate do not match, with
    /// [`Error::PlainBeyondLoopback`], and with [`Error::Bind`].
    pub async fn bind<H: Handler>(
        settings: Settings,
        security: Security,
        me: Identity,
        address: SocketAddr,
        handler: Arc<H>,
        bulk: runtime::Handle,
    ) -> Result<Self, Error> {
        if matches!(security, Security::Plain) && !address.ip().is_loopback() {
            return Err(Error::PlainBeyondLoopback { address });
        }
        let endpoint = Arc::new(Endpoint::new(settings, security, me)?);
        let bind = |error: std::io::Error| Error::Bind { address, reason: error.to_string() };
        let listener = Listener::bind(address).map_err(bind)?;
        let (address, acceptor) = (listener.address, listener.acceptor().map_err(bind)?);
        let (stop, stopped) = watch::channel(false);
        let rejected_connections = Arc::<RejectedConnectionList>::default();
        let (served, list) = (Arc::clone(&handler), Arc::clone(&rejected_connections));
        let server = Server::new(Arc::clone(&endpoint), served, list, stopped, bulk.clone());
        let mut tasks = JoinSet::new();
        tasks.spawn(server.run(acceptor));
        Ok(Self {
            endpoint,
            address,
            peers: RwLock::default(),
            unreachable: Arc::new(move |node| handler.unreachable(node)),
            rejected_connections,
            stop,
            tasks: Mutex::new(tasks),
            runtime: runtime::Handle::current(),
            bulk,
        })
    }

    /// The listen address, with the actual port if port 0 was requested.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets the peers. Connections to remaining peers stay open, unless their address has changed; all others are
    /// closed. Ignores this node itself, and does nothing after [`Transport::shutdown`].
    pub fn set_peers(&self, peers: BTreeMap<NodeId, PeerAddress>) {
        let mut known = self.peers.write().unwrap_or_else(PoisonError::into_inner);
        if *self.stop.borrow() {
            return;
        }
        let mut tasks = self.tasks.lock().unwrap_or_else(PoisonError::into_inner);
        while tasks.try_join_next().is_some() {}
        known.retain(|node, connections| {
            let stays = peers.contains_key(node);
            if !stays {
                connections.link.end();
                // The tasks end on their own.
                drop(connections.stripes.end());
            }
            stays
        });
        for (node, at) in peers {
            if node == self.endpoint.me.identity.node {
                continue;
            }
            if let Some(connections) = known.get(&node) {
                connections.link.set_address(at.clone());
                connections.stripes.set_address(at);
                continue;
            }
            let stripes = Stripes::new(node, at.clone(), Arc::clone(&self.endpoint), self.bulk.clone());
            let (link, work) = PeerLink::new(node, at, Arc::clone(&self.endpoint), Arc::clone(&self.unreachable));
            tasks.spawn_on(work, &self.runtime);
            known.insert(node, PeerConnections { link: Arc::new(link), stripes: Arc::new(stripes) });
        }
    }

    /// Sends a Raft message or drops it, without waiting. Messages larger than [`Settings::whole_message_bytes`] are
    /// sent in pieces, and later messages may overtake them.
    ///
    /// After an error, the message is lost. An accepted message may be lost as well.
    pub fn send_raft(&self, to: NodeId, message: Vec<u8>) -> Result<(), Error> {
        self.connections(to)?.link.send_raft(message)
    }

    /// Sends a Raft message that contains a snapshot, in pieces. Calls `done` exactly once: successfully if the other
    /// side's [`Handler::raft`] has received it. `done` may be called before this method returns, and must not block.
    pub fn send_snapshot(&self, to: NodeId, message: Vec<u8>, done: impl FnOnce(Result<(), Error>) + Send + 'static) {
        let done = Completion::new(done);
        match self.connections(to) {
            Ok(connections) => connections.link.send_snapshot(message, done),
            Err(error) => done.report(Err(error)),
        }
    }

    /// Sends a request to a peer and waits for the response. Without a connection, the request waits for the current
    /// connection attempt. [`Error::outcome_is_unknown`] tells whether the peer may have processed a failed request.
    pub async fn request(&self, to: NodeId, body: Vec<u8>, limit: Duration) -> Result<Vec<u8>, Error> {
        self.connections(to)?.link.request(body, limit).await
    }

    /// Sends a request to the node at `address` (`host:port`), over a separate connection. Without `expected_name`, any
    /// node with a valid certificate may respond. Errors are those of [`Transport::request`].
    pub async fn request_at(
        &self,
        address: &str,
        expected_name: Option<Name>,
        body: Vec<u8>,
        limit: Duration,
    ) -> Result<Answer, Error> {
        let mut stop = self.stop.subscribe();
        tokio::select! {
            answer = single_request::request_at(&self.endpoint, address, expected_name, body, limit) => answer,
            _ = stop.wait_for(|stop| *stop) => Err(Error::Stopped),
        }
    }

    /// Opens a byte stream from a peer, where [`Handler::serve_stream`] serves it. Does not wait; later errors are
    /// reported as the end of the stream. If this call fails, nothing was sent.
    pub fn open_stream(&self, to: NodeId, opening: Opening) -> Result<Stream, Error> {
        self.connections(to)?.stripes.open(opening)
    }

    /// Connection status by peer.
    #[must_use]
    pub fn peers(&self) -> BTreeMap<NodeId, PeerStatus> {
        let peers = self.peers.read().unwrap_or_else(PoisonError::into_inner);
        peers.iter().filter_map(|(node, connections)| Some((*node, connections.link.status()?))).collect()
    }

    /// Bytes so far on the connections that this node has opened.
    #[must_use]
    pub fn traffic(&self) -> Vec<Traffic> {
        self.endpoint.traffic.read()
    }

    /// Latest rejected connections, oldest first; at most 32.
    #[must_use]
    pub fn rejected_connections(&self) -> Vec<RejectedConnection> {
        self.rejected_connections.all()
    }

    /// Closes all connections and waits until every task has ended. Waiting requests fail.
    pub async fn shutdown(&self) {
        self.stop.send_replace(true);
        let mut streams = Vec::new();
        for connections in
            std::mem::take(&mut *self.peers.write().unwrap_or_else(PoisonError::into_inner)).into_values()
        {
            connections.link.end();
            streams.push(connections.stripes.end());
        }
        let tasks = std::mem::take(&mut *self.tasks.lock().unwrap_or_else(PoisonError::into_inner));
        for mut tasks in streams.into_iter().chain([tasks]) {
            while tasks.join_next().await.is_some() {}
        }
    }

    fn connections(&self, to: NodeId) -> Result<PeerConnections, Error> {
        let peers = self.peers.read().unwrap_or_else(PoisonError::into_inner);
        match peers.get(&to) {
            Some(connections) => Ok(connections.clone()),
            None if *self.stop.borrow() => Err(Error::Stopped),
            None => Err(Error::UnknownPeer { node: to }),
        }
    }
}
