//! Threads and sockets of a node.
//!
//! A [`simulation`] replaces both, and so runs whole nodes in one thread. Without the feature `simulation`, the
//! compiler removes those branches.

pub mod simulation;
mod socket;
mod threads;

pub use socket::{Acceptor, Listener, Socket};
pub use threads::{spawn_blocking, spawn_thread};
