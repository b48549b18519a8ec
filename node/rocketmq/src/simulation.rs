//! Replaces the network of one thread, so that the real client can talk to simulated servers on a paused clock.

use std::cell::RefCell;

use tokio::io::DuplexStream;

use crate::error::Error;

/// Opens a connection to an address; `None` refuses it.
pub type Connect = Box<dyn Fn(&str) -> Option<DuplexStream>>;

thread_local! {
    static NETWORK: RefCell<Option<Connect>> = const { RefCell::new(None) };
}

/// Sets the network of this thread; `None` for the real one.
pub fn set_network(connect: Option<Connect>) {
    NETWORK.set(connect);
}

/// `None` if this thread uses the real network.
pub(crate) fn connect(address: &str) -> Option<Result<DuplexStream, Error>> {
    NETWORK
        .with_borrow(|connect| Some(connect.as_ref()?(address).ok_or_else(|| Error::unreachable(address, "refused"))))
}
