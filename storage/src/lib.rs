//! Durable storage of a node: a sled database with a real disk barrier, and snapshots in separate files.
//!
//! Suggested reading order: [`db`] (data directory), [`codec`] (encoding of values), [`barrier`] (durability),
//! [`raft_store`] with its trees [`raft_log`] and [`raft_meta`], [`snapshot_file`], [`routing`], [`archive`] (replacing
//! the contents of a directory), [`starts`], [`settled`], [`removed`], [`inspect`].
//!
//! This is the only crate that depends on sled. It does not know the rules of Raft: it returns exactly what was stored,
//! or an error, and never repairs anything silently.

pub mod archive;
pub mod barrier;
pub mod codec;
pub mod db;
mod durable_file;
pub mod error;
mod identity;
pub mod inspect;
mod lock;
mod meta;
pub mod raft_log;
pub mod raft_meta;
pub mod raft_store;
pub mod removed;
pub mod routing;
pub mod settled;
pub mod snapshot_file;
pub mod starts;
mod table;

pub use db::{Db, Settings};
pub use durable_file::replace as replace_file;
pub use error::Error;

#[cfg(test)]
mod tests {
    use causeway_test_support::golden::check;

    use super::*;

    #[test]
    fn stored_values_have_the_released_bytes() {
        check::<routing::Route>("route");
        check::<snapshot_file::SnapshotHeader>("snapshot");
        check::<identity::Identity>("identity");
        check::<raft_meta::HardState>("vote");
        check::<settled::Settled>("settled");
    }
}
