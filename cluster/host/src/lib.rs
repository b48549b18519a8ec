//! Threads, sockets and cryptography of a node.
//!
//! A [`simulation`] replaces the first two, and so runs whole nodes in one thread. Without the feature
//! `simulation`, the compiler removes those branches.

pub mod simulation;
mod socket;
mod threads;
mod tls;

pub use socket::{Acceptor, Listener, Socket};
pub use threads::{spawn_blocking, spawn_thread};
pub use tls::crypto_provider;
