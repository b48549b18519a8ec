//! The latest range of the target queue that holds only copies of this partition, each once, acknowledged to the
//! current run.

use std::ops::Range;
use std::sync::{MutexGuard, PoisonError};

use super::PartitionGauge;

#[derive(Debug, Default)]
pub(super) struct Row {
    offsets: Range<i64>,
    /// Source offset of the last copy.
    last: Option<i64>,
}

impl PartitionGauge {
    /// Records that copies were stored in this range of target offsets. `last` is the source offset of the last one.
    pub fn stored(&self, copies: Range<i64>, last: Option<i64>) {
        let mut row = self.lock_row();
        let start = if copies.start == row.offsets.end { row.offsets.start } else { copies.start };
        *row = Row { offsets: start..copies.end, last };
    }

    /// The range of target offsets.
    #[must_use]
    pub fn row(&self) -> Range<i64> {
        self.lock_row().offsets.clone()
    }

    /// The same, with the source offset of its last copy; none if it is empty.
    #[must_use]
    pub fn row_with_last(&self) -> Option<(Range<i64>, i64)> {
        let row = self.lock_row();
        Some((row.offsets.clone(), row.last?))
    }

    /// Discards the range, because the content of the target queue is not known any more.
    pub fn end_row(&self) {
        *self.lock_row() = Row::default();
    }

    fn lock_row(&self) -> MutexGuard<'_, Row> {
        self.row.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
