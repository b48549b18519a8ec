//! Log and hard state of a replica, changed together atomically.
//!
//! Writes do not wait for the disk. Call [`crate::barrier::Barrier::wait`] before anybody relies on them.

use sled::Transactional;
use sled::transaction::{ConflictableTransactionError, TransactionError};

use crate::error::Error;
use crate::raft_log::{LogEntry, Position, RaftLog};
use crate::raft_meta::{HardState, RaftMeta};
use crate::table::Batch;

/// Number of compacted entries that are removed in one batch.
const COMPACTION_BATCH: usize = 1024;

/// Changes of one turn of a replica, written atomically.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Write {
    /// Position of an installed snapshot, which replaces the whole log.
    pub reset: Option<Position>,
    /// Consecutive entries, which replace existing ones from the first index on.
    pub entries: Vec<LogEntry>,
    pub hard_state: Option<HardState>,
}

/// The trees `raft_log` and `raft_meta`.
pub struct RaftStore {
    meta: RaftMeta,
    log: RaftLog,
    hard_state: Option<HardState>,
}

impl RaftStore {
    pub(crate) fn open(db: &sled::Db) -> Result<Self, Error> {
        let meta = RaftMeta::open(db)?;
        meta.table().check()?;
        let hard_state = meta.hard_state()?;
        let compacted = meta.compacted()?.unwrap_or_default();
        let log = RaftLog::open(db, compacted)?;
        log.table().check()?;
        Ok(Self { meta, log, hard_state })
    }

    /// None in a new directory.
    #[must_use]
    pub fn hard_state(&self) -> Option<HardState> {
        self.hard_state
    }

    /// Last position that was replaced by a snapshot; index 0 if there is none.
    #[must_use]
    pub fn compacted(&self) -> Position {
        self.log.compacted()
    }

    /// Index of the last entry; the compacted index if the log is empty.
    #[must_use]
    pub fn last_index(&self) -> u64 {
        self.log.last_index()
    }

    /// Number of log entries.
    #[must_use]
    pub fn entries(&self) -> u64 {
        self.log.entries()
    }

    /// Stored size of all entries, in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.log.bytes()
    }

    /// Term of an index from the compacted position to the last entry, both inclusive; none outside.
    #[must_use]
    pub fn term(&self, index: u64) -> Option<u64> {
        self.log.term(index)
    }

    /// Reads an entry; none if the index is outside the log.
    pub fn read(&self, index: u64) -> Result<Option<LogEntry>, Error> {
        self.log.read(index)
    }

    /// Writes everything atomically. Durable after the next barrier.
    ///
    /// After [`Error::OutOfOrder`] and [`Error::Unstorable`], nothing was changed. After [`Error::Database`], that is
    /// unknown.
    pub fn write(&mut self, write: &Write) -> Result<(), Error> {
        let mut log_batch = Batch::default();
        let mut meta_batch = Batch::default();
        if let Some(hard_state) = &write.hard_state {
            self.meta.stage_hard_state(&mut meta_batch, hard_state)?;
        }
        if let Some(reset) = write.reset {
            if let Some(entry) = write.entries.first() {
                return Err(Error::OutOfOrder { index: entry.position.index, last: reset.index });
            }
            self.meta.stage_compacted(&mut meta_batch, reset)?;
            self.log.stage_truncation(&mut log_batch, self.log.compacted().index);
        }
        let append = self.log.stage_append(&mut log_batch, &write.entries)?;
        self.commit(log_batch, meta_batch)?;
        if let Some(reset) = write.reset {
            self.log.reset(reset);
        }
        self.log.appended(append);
        self.hard_state = write.hard_state.or(self.hard_state);
        Ok(())
    }

    /// Removes all entries up to `index`, which must be covered by a durable snapshot. Not durable before the next
    /// barrier, which does no harm: the entries may reappear, and are removed again.
    pub fn compact(&mut self, index: u64) -> Result<(), Error> {
        if index <= self.log.compacted().index {
            return Ok(());
        }
        let Some(term) = self.log.term(index) else {
            return Err(Error::OutOfOrder { index, last: self.log.last_index() });
        };
        let compacted = Position { index, term };
        let mut batch = Batch::default();
        self.meta.stage_compacted(&mut batch, compacted)?;
        self.meta.table().apply(batch)?;
        while self.log.drop_compacted(compacted, COMPACTION_BATCH)? {}
        Ok(())
    }

    /// Uses a batch if only one tree changes. If both do, a transaction is needed, which is slower because it reads
    /// before writing.
    fn commit(&self, log_batch: Batch, meta_batch: Batch) -> Result<(), Error> {
        if meta_batch.is_empty() {
            return self.log.table().apply(log_batch);
        }
        if log_batch.is_empty() {
            return self.meta.table().apply(meta_batch);
        }
        let result = (self.log.table().tree(), self.meta.table().tree()).transaction(|(log, meta)| {
            log.apply_batch(log_batch.rows())?;
            meta.apply_batch(meta_batch.rows())?;
            Ok::<(), ConflictableTransactionError<!>>(())
        });
        match result {
            Ok(()) => Ok(()),
            Err(TransactionError::Abort(never)) => match never {},
            Err(TransactionError::Storage(error)) => Err(Error::database("write")(error)),
        }
    }
}
