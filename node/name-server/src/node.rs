//! Dependencies of the name server.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use causeway_core::state::State;
use causeway_replication::lease::Lease;
use causeway_runtime::connections::ClientPool;
use causeway_runtime::status::node::NodeBoard;
use tokio::sync::watch;
use tokio_rustls::rustls::ServerConfig;

/// Parts of the node that the name server uses.
pub struct Node {
    pub view: watch::Receiver<Arc<State>>,
    pub lease: Lease,
    pub instances: Arc<ClientPool>,
    /// Receives the list of clients.
    pub board: Arc<NodeBoard>,
    /// Set by `causeway cluster serve-routes`.
    pub serves_alone: Arc<AtomicBool>,
    /// For clients that begin with a TLS handshake.
    pub tls: Arc<ServerConfig>,
}
