//! Collects the progress of partitions, and tracks which of it is being committed.
//!
//! ```text
//! cell changed --collect--> in flight --settle--> committed: cell and gauge are updated
//!      ^                        |
//!      +------ newer wins ------+-- not committed: reported again, unless the ownership has ended
//! ```
//!
//! Shared by the supervisor, which adds and removes partitions, and the checkpoint keeper, which collects. Locks are
//! held for a few steps in memory only. Guarantees:
//! - The last progress of an ended run is kept until it is committed.
//! - A cell is notified only of checkpoints in the committed state.
//! - No partition's progress waits for that of others.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use causeway_core::bus::ReaderId;
use causeway_core::checkpoint::Checkpoint;
use causeway_core::command::Progress;
use causeway_core::ids::{Epoch, Timestamp};
use causeway_core::partition::PartitionId;
use causeway_core::state::State;
use causeway_replication::gauge::PartitionGauge;
use causeway_replication::{ProgressCell, ProgressSignals};
use tokio::sync::oneshot;

use crate::readers::board::ReaderBoard;

#[derive(Debug, Default)]
pub struct ProgressBoard {
    partitions: Mutex<Partitions>,
    signals: Arc<ProgressSignals>,
    pub(crate) readers: ReaderBoard,
}

#[derive(Debug, Default)]
struct Partitions {
    watched: BTreeMap<PartitionId, Watched>,
    /// Includes all that have progress to report, and none in flight.
    due: BTreeSet<PartitionId>,
    in_flight: Vec<PartitionId>,
    /// Last partition of a collection that was full. The next one starts behind it, so that every partition gets its
    /// turn.
    collected_to: Option<PartitionId>,
}

#[derive(Debug)]
struct Watched {
    /// None after the end of the run.
    cell: Option<Arc<ProgressCell>>,
    gauge: Arc<PartitionGauge>,
    /// To be proposed, or proposed again.
    waiting: Option<Checkpoint>,
    /// Proposed, without a reply yet.
    in_flight: Option<Checkpoint>,
}

impl Watched {
    fn sample(&mut self) {
        if let Some(newer) = self.cell.as_ref().and_then(|cell| cell.take_changed()) {
            self.waiting = Some(newer);
        }
    }

    /// Returns progress to report now.
    fn report(&mut self, id: &PartitionId) -> Option<Progress> {
        self.sample();
        if self.in_flight.is_some() {
            return None;
        }
        let checkpoint = self.waiting.take()?;
        self.in_flight = Some(checkpoint.clone());
        Some(Progress { partition: id.clone(), checkpoint })
    }

    fn is_over(&self) -> bool {
        self.cell.is_none() && self.waiting.is_none() && self.in_flight.is_none()
    }
}

impl ProgressBoard {
    /// Starts to watch a run. The run stores its progress in the returned cell.
    pub fn watch(&self, id: &PartitionId, gauge: Arc<PartitionGauge>) -> Arc<ProgressCell> {
        let cell = Arc::new(ProgressCell::telling(id.clone(), Arc::clone(&self.signals)));
        let mut partitions = self.lock();
        let entry = partitions.watched.entry(id.clone()).or_insert_with(|| Watched {
            cell: None,
            gauge: Arc::clone(&gauge),
            waiting: None,
            in_flight: None,
        });
        entry.sample();
        (entry.cell, entry.gauge) = (Some(Arc::clone(&cell)), gauge);
        cell
    }

    /// Stops watching a run that has ended. Its last progress is kept until it is committed.
    pub fn unwatch(&self, id: &PartitionId) {
        let mut partitions = self.lock();
        if let Some(entry) = partitions.watched.get_mut(id) {
            entry.sample();
            entry.cell = None;
            if entry.is_over() {
                partitions.watched.remove(id);
            }
        }
    }

    /// Has the last progress of a reader committed soon. The result completes then.
    pub(crate) fn end_reader(&self, id: &ReaderId) -> oneshot::Receiver<()> {
        let committed = self.readers.end(id);
        self.signals.awaited.notify_one();
        committed
    }

    /// Returns when a run has started to wait for a commit: before its first send, after a loss at the target, or
    /// before a fault.
    pub async fn awaited(&self) {
        self.signals.awaited.notified().await;
    }

    /// Returns progress that is not committed yet, of at most `maximum` partitions. If there are more, the next
    /// collection continues behind the last one. Must be followed by [`Self::settle`] or [`Self::failed`].
    pub fn collect(&self, maximum: usize) -> Vec<Progress> {
        let Partitions { watched, due, in_flight, collected_to } = &mut *self.lock();
        due.extend(self.signals.take_changed());
        let (mut last, mut progress) = (collected_to.take(), Vec::new());
        while progress.len() < maximum {
            let behind = (last.as_ref().map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
            let Some(id) = due.range::<PartitionId, _>(behind).next().or_else(|| due.first()).cloned() else { break };
            last = due.take(&id);
            if let Some(report) = watched.get_mut(&id).and_then(|entry| entry.report(&id)) {
                progress.push(report);
                in_flight.push(id);
            }
        }
        if progress.len() >= maximum {
            *collected_to = last;
        }
        progress
    }

    /// Handles a committed collection, whose result is in `view`. Returns the partitions whose report was refused.
    /// Either another ownership or a recreated queue is current, and the run is about to be stopped. Or a run restarted
    /// under the same epoch reported less than is already committed, which resolves itself as soon as it has caught up.
    pub fn settle(&self, view: &State, now: Timestamp) -> Vec<PartitionId> {
        let Partitions { watched, due, in_flight, .. } = &mut *self.lock();
        let mut refused = Vec::new();
        for id in &std::mem::take(in_flight) {
            let Some(entry) = watched.get_mut(id) else { continue };
            let Some(reported) = entry.in_flight.take() else { continue };
            let committed = view.partitions.get(id).and_then(|partition| partition.checkpoint.as_ref());
            if committed == Some(&reported) {
                entry.gauge.set_checkpointed(now);
            } else {
                refused.push(id.clone());
            }
            // A run that reported less than is committed may wait for that checkpoint, and would not be notified
            // otherwise.
            if let Some(committed) = committed.filter(|committed| covers(committed, &reported))
                && let Some(cell) = &entry.cell
            {
                cell.committed(committed);
            }
            if entry.is_over() {
                watched.remove(id);
            } else if entry.waiting.is_some() {
                due.insert(id.clone());
            }
        }
        refused
    }

    /// Handles a collection that failed or has an unknown result. Reporting it again is harmless.
    pub fn failed(&self) {
        let Partitions { watched, due, in_flight, .. } = &mut *self.lock();
        for id in in_flight.drain(..) {
            if let Some(entry) = watched.get_mut(&id)
                && let Some(reported) = entry.in_flight.take()
            {
                entry.waiting.get_or_insert(reported);
                due.insert(id);
            }
        }
    }

    /// Returns the last progress of this epoch that is not known to be committed; none while the partition runs.
    #[must_use]
    pub fn uncommitted(&self, id: &PartitionId, epoch: Epoch) -> Option<Checkpoint> {
        let partitions = self.lock();
        let entry = partitions.watched.get(id).filter(|entry| entry.cell.is_none())?;
        entry.waiting.as_ref().or(entry.in_flight.as_ref()).filter(|last| last.epoch == epoch).cloned()
    }

    /// Drops the unreported progress of an ownership that has ended: it would be refused.
    pub fn forget(&self, id: &PartitionId, epoch: Epoch) {
        let mut partitions = self.lock();
        let Some(entry) = partitions.watched.get_mut(id) else { return };
        entry.waiting.take_if(|last| last.epoch == epoch && entry.cell.is_none());
        if entry.is_over() {
            partitions.watched.remove(id);
        }
    }

    /// True if nothing is left to report.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.readers.is_clean()
            && self.lock().watched.values_mut().all(|entry| {
                entry.sample();
                entry.waiting.is_none() && entry.in_flight.is_none()
            })
    }

    /// Safe after a panic of another holder: every step leaves the map consistent.
    fn lock(&self) -> MutexGuard<'_, Partitions> {
        self.partitions.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// True if the committed checkpoint is as far as the reported one, in the same ownership and the same queues.
fn covers(committed: &Checkpoint, reported: &Checkpoint) -> bool {
    let of = |checkpoint: &Checkpoint| (checkpoint.epoch, checkpoint.source_incarnation, checkpoint.target_incarnation);
    let place = |checkpoint: &Checkpoint| (checkpoint.source_next, checkpoint.target_next);
    of(committed) == of(reported) && place(committed) >= place(reported)
}
