//! Storage interface of a replica. Simulations replace it by a simulated disk.

use std::time::Duration;

use causeway_core::ids::ClusterId;
use causeway_core::partition::PartitionId;
use causeway_storage::raft_log::{LogEntry, Position};
use causeway_storage::raft_meta::HardState;
use causeway_storage::raft_store::Write;
use causeway_storage::routing::Route;
use causeway_storage::snapshot_file::Snapshot;
use causeway_storage::{Db, Error};

/// An open data directory. Writes are visible immediately and durable after the next [`Disk::barrier`]; snapshots are
/// durable as soon as they are written. Each call is atomic unless stated otherwise.
pub(crate) trait Disk {
    /// Term, vote and commit index; none in a new directory.
    fn hard_state(&self) -> Option<HardState>;
    /// Last position replaced by a snapshot; index 0 if there is none.
    fn compacted(&self) -> Position;
    /// Index of the last entry; the compacted index if the log is empty.
    fn last_index(&self) -> u64;
    /// Number of log entries.
    fn entries(&self) -> u64;
    /// Stored size of all entries, in bytes.
    fn bytes(&self) -> u64;
    /// Term of an index from the compacted position to the last entry, both inclusive; none outside.
    fn term(&self, index: u64) -> Option<u64>;
    /// Reads an entry; none if the index is outside the log.
    fn read(&self, index: u64) -> Result<Option<LogEntry>, Error>;
    /// Writes log entries and hard state atomically.
    fn write(&mut self, write: &Write) -> Result<(), Error>;
    /// Removes all entries up to `index`, in several steps. A crash may leave some of them.
    fn compact(&mut self, index: u64) -> Result<(), Error>;
    /// Blocks until all previous writes are durable. Returns the time that it took.
    fn barrier(&mut self) -> Result<Duration, Error>;
    /// Log indexes of all snapshots, latest first.
    fn snapshots(&self) -> Result<Vec<u64>, Error>;
    fn read_snapshot(&self, index: u64) -> Result<Snapshot, Error>;
    /// Writes a snapshot, then removes all but the latest ones.
    fn write_snapshot(&mut self, snapshot: &Snapshot) -> Result<(), Error>;
    fn remove_snapshot(&mut self, index: u64) -> Result<(), Error>;
    /// Permanently binds the directory to a cluster. Does nothing if it is bound to the same cluster already.
    fn bind_cluster(&mut self, cluster: ClusterId) -> Result<(), Error>;
    /// Replaces the stored copy of partition owners, which is only for inspection.
    fn replace_routes(&mut self, routes: &[Route]) -> Result<(), Error>;

    /// The same for some of them.
    fn update_routes(&mut self, routes: &[Route], gone: &[PartitionId]) -> Result<(), Error>;
    /// Moves inconsistent data aside, and returns the error to report.
    fn quarantine(self, reason: &str) -> Error;
}

impl Disk for Db {
    fn hard_state(&self) -> Option<HardState> {
        self.raft.hard_state()
    }

    fn compacted(&self) -> Position {
        self.raft.compacted()
    }

    fn last_index(&self) -> u64 {
        self.raft.last_index()
    }

    fn entries(&self) -> u64 {
        self.raft.entries()
    }

    fn bytes(&self) -> u64 {
        self.raft.bytes()
    }

    fn term(&self, index: u64) -> Option<u64> {
        self.raft.term(index)
    }

    fn read(&self, index: u64) -> Result<Option<LogEntry>, Error> {
        self.raft.read(index)
    }

    fn write(&mut self, write: &Write) -> Result<(), Error> {
        self.raft.write(write)
    }

    fn compact(&mut self, index: u64) -> Result<(), Error> {
        self.raft.compact(index)
    }

    fn barrier(&mut self) -> Result<Duration, Error> {
        self.barrier.wait()
    }

    fn snapshots(&self) -> Result<Vec<u64>, Error> {
        self.snapshots.indexes()
    }

    fn read_snapshot(&self, index: u64) -> Result<Snapshot, Error> {
        self.snapshots.read(index)
    }

    fn write_snapshot(&mut self, snapshot: &Snapshot) -> Result<(), Error> {
        self.snapshots.write(snapshot)
    }

    fn remove_snapshot(&mut self, index: u64) -> Result<(), Error> {
        self.snapshots.remove(index)
    }

    fn bind_cluster(&mut self, cluster: ClusterId) -> Result<(), Error> {
        Db::bind_cluster(self, cluster)
    }

    fn replace_routes(&mut self, routes: &[Route]) -> Result<(), Error> {
        self.routing.replace(routes)
    }

    fn update_routes(&mut self, routes: &[Route], gone: &[PartitionId]) -> Result<(), Error> {
        self.routing.update(routes, gone)
    }

    fn quarantine(self, reason: &str) -> Error {
        Db::quarantine(self, reason)
    }
}
