//! Passes the progress of a run to the cluster, and reports when it is committed.
//!
//! ```text
//! pipeline --store--> newest --take_changed--> proposer --> committed --committed--> waiters
//!                                             ^                                         |
//!                                             +-------------- awaited ------------------+
//! ```
//!
//! Only the newest checkpoint is kept, so nothing queues up behind a slow proposer. The pipeline stores only
//! checkpoints that the stream's durability policy allows, so none is ahead of the target.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use causeway_core::checkpoint::Checkpoint;
use causeway_core::ids::RuleVersion;
use causeway_core::partition::PartitionId;
use tokio::sync::{Notify, watch};

#[derive(Debug)]
pub struct ProgressCell {
    inner: Mutex<Inner>,
    /// Rank of the newest committed checkpoint, which can be the last one of the run before.
    committed: watch::Sender<Option<Rank>>,
    proposer: Option<(PartitionId, Arc<ProgressSignals>)>,
}

/// Shared by the cells of one proposer, so that it need not go through all of them.
#[derive(Debug, Default)]
pub struct ProgressSignals {
    /// Notified when a run starts to wait for a commit.
    pub awaited: Notify,
    changed: Mutex<Vec<PartitionId>>,
}

impl ProgressSignals {
    /// Partitions with a new checkpoint. A cell names its partition again only after that one was taken.
    pub fn take_changed(&self) -> Vec<PartitionId> {
        std::mem::take(&mut self.changed.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Orders checkpoints. At the same offsets, the one with newer rules is the later one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    source_next: i64,
    target_next: i64,
    rule_version: RuleVersion,
}

impl Rank {
    fn of(&Checkpoint { source_next, target_next, rule_version, .. }: &Checkpoint) -> Self {
        Self { source_next, target_next, rule_version }
    }
}

#[derive(Debug, Default)]
struct Inner {
    newest: Option<Checkpoint>,
    changed: bool,
}

impl Default for ProgressCell {
    fn default() -> Self {
        Self { inner: Mutex::default(), committed: watch::Sender::new(None), proposer: None }
    }
}

impl ProgressCell {
    /// Creates a cell that tells the proposer when it changes, and when a run waits for a commit.
    #[must_use]
    pub fn telling(partition: PartitionId, signals: Arc<ProgressSignals>) -> Self {
        Self { proposer: Some((partition, signals)), ..Self::default() }
    }

    /// Stores a newer checkpoint.
    pub fn store(&self, checkpoint: Checkpoint) {
        let mut inner = self.lock();
        inner.newest = Some(checkpoint);
        if !std::mem::replace(&mut inner.changed, true)
            && let Some((partition, signals)) = &self.proposer
        {
            signals.changed.lock().unwrap_or_else(PoisonError::into_inner).push(partition.clone());
        }
    }

    /// Returns the newest checkpoint, unless it was taken before. The caller must propose it to the cluster.
    #[must_use]
    pub fn take_changed(&self) -> Option<Checkpoint> {
        let mut inner = self.lock();
        if !std::mem::take(&mut inner.changed) {
            return None;
        }
        inner.newest.clone()
    }

    /// The newest checkpoint of this run, taken or not.
    #[must_use]
    pub fn newest(&self) -> Option<Checkpoint> {
        self.lock().newest.clone()
    }

    /// Records that a checkpoint was committed.
    pub fn committed(&self, checkpoint: &Checkpoint) {
        let rank = Rank::of(checkpoint);
        self.committed.send_modify(|known| *known = (*known).max(Some(rank)));
    }

    /// Version of the rules in the newest checkpoint that was recorded as committed.
    pub(crate) fn committed_rule_version(&self) -> Option<RuleVersion> {
        self.committed.borrow().map(|rank| rank.rule_version)
    }

    /// Waits until this checkpoint of this run, or a newer one, is committed. Never returns if the partition has a new
    /// owner; the run is about to be stopped then.
    pub async fn wait_committed(&self, checkpoint: &Checkpoint) {
        let rank = Rank::of(checkpoint);
        let mut committed = self.committed.subscribe();
        let is_reached = |known: &Option<Rank>| *known >= Some(rank);
        if !is_reached(&committed.borrow())
            && let Some((_, signals)) = &self.proposer
        {
            signals.awaited.notify_one();
        }
        // The sender lives as long as `self`, so this completes only when the value is there.
        let _reached = committed.wait_for(is_reached).await;
    }

    /// A poisoned lock is harmless, because no operation can leave the state invalid.
    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::StreamId;
    use causeway_test_support::replica::checkpoint;
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn only_the_newest_is_taken_and_only_once() {
        let cell = ProgressCell::default();
        assert_eq!(cell.take_changed(), None);
        cell.store(checkpoint(1, 1));
        cell.store(checkpoint(1, 2));
        assert_eq!(cell.take_changed(), Some(checkpoint(1, 2)));
        assert_eq!(cell.take_changed(), None);
        assert_eq!(cell.newest(), Some(checkpoint(1, 2)));
    }

    #[test]
    fn a_waiter_waits_for_its_checkpoint_or_a_newer_one() {
        let signals = Arc::new(ProgressSignals::default());
        let (awaited, cell) =
            (&signals.awaited, ProgressCell::telling(PartitionId::first_of(StreamId(1)), Arc::clone(&signals)));
        let wanted = checkpoint(1, 5);
        assert!(awaited.notified().now_or_never().is_none());
        assert!(cell.wait_committed(&wanted).now_or_never().is_none());
        assert!(awaited.notified().now_or_never().is_some(), "whoever carries progress on is told");
        cell.committed(&checkpoint(1, 4));
        assert!(cell.wait_committed(&wanted).now_or_never().is_none());
        cell.committed(&checkpoint(1, 6));
        cell.committed(&checkpoint(1, 3));
        assert!(awaited.notified().now_or_never().is_some());
        assert!(cell.wait_committed(&wanted).now_or_never().is_some());
        assert!(awaited.notified().now_or_never().is_none(), "nobody waits for what is there");
    }
}
