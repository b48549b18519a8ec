//! The simulated network of a thread. While it is installed, nodes start no threads and open no sockets.

use std::cell::RefCell;
use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;

/// One end of a connection.
pub trait Stream: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin> Stream for T {}

/// Accepted connections, each with the address of its client.
pub type Incoming = mpsc::Receiver<(Box<dyn Stream>, SocketAddr)>;

pub trait Network {
    /// Connects to `host:port`.
    fn connect(&self, address: &str) -> io::Result<Box<dyn Stream>>;

    /// Accepts connections until the result is dropped.
    fn listen(&self, address: SocketAddr) -> Incoming;
}

thread_local! {
    static NETWORK: RefCell<Option<Rc<dyn Network>>> = const { RefCell::new(None) };
}

/// Installs the network of this thread.
#[cfg(feature = "simulation")]
pub fn set_network(network: Rc<dyn Network>) {
    NETWORK.set(Some(network));
}

#[inline]
pub(crate) fn network() -> Option<Rc<dyn Network>> {
    if cfg!(feature = "simulation") { NETWORK.with_borrow(Clone::clone) } else { None }
}

#[inline]
#[must_use]
pub fn is_active() -> bool {
    network().is_some()
}

/// Connects to a simulated server. `None` if this thread uses the real network.
#[inline]
#[must_use]
pub fn connect(address: &str) -> Option<io::Result<Box<dyn Stream>>> {
    Some(network()?.connect(address))
}
