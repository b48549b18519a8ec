//! The Raft group, which replicates the cluster's state.
//!
//! A single-voter cluster uses the same code path as a cluster of three: propose, append, disk barrier, commit, apply,
//! reply. Only the number of nodes that must acknowledge differs.
//!
//! Suggested reading order: [`group`] (interface for the rest of a node), [`handle`] (the replica behind it), `actor`
//! (the replica's thread), `raft/ready.rs` (the nine steps that make a proposal durable), `raft/replica.rs`,
//! `raft/apply.rs`, `raft/snapshot.rs`, `raft/log_store.rs`, `raft/membership.rs`, `raft/reads.rs`; [`liveness`]
//! (leases, as granted by the leader); [`transport`] (connections between nodes); [`restore`] (backup and restore).
//!
//! This is the only crate that depends on raft-rs. Encoded messages between members leave through an [`Outbox`] and
//! arrive at [`Handle::receive`]; [`transport`] carries them without interpreting them.

mod actor;
pub mod clock;
pub mod error;
pub mod group;
pub mod handle;
pub mod liveness;
mod raft;
pub mod restore;
mod settings_fault;
#[cfg(any(test, feature = "simulation"))]
pub mod sim;
pub mod status;
pub mod transport;

pub use causeway_storage::Error as StorageError;
pub use causeway_storage::archive::{self, archive_data, is_free};
pub use causeway_storage::{inspect, replace_file, settled};
pub use error::{ChangeRefusal, Error, Fatal, MessageFault};
pub use group::{
    Backup, ErrorExplainer, Figures, Group, Joined, LeaseGrant, Network, REJOIN_HINT, REMOVED_MESSAGE, SharedData,
    SharedDataStore, StreamServer,
};
pub use handle::{Handle, start, start_with};
pub use raft::membership::{MAXIMUM_ENTRIES_BEHIND, MemberChange};
pub use raft::message::MessageKind;
pub use raft::outbox::Outbox;
pub use raft::settings::{Settings, Start};
pub use settings_fault::SettingsFault;
pub use status::{BarrierStats, MemberProgress, MemberState, MemberStatus, RaftStatus, Role};
