//! Counts changes of the gauges of one stream, so that readers can pass over streams in which nothing has happened.

use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Debug, Default)]
pub struct GaugeChanges {
    conditions: AtomicU64,
    counters: AtomicU64,
}

impl GaugeChanges {
    /// To be called after a state, its code, an epoch or the set of gauges has changed.
    pub fn note_condition(&self) {
        self.conditions.fetch_add(1, Ordering::Release);
    }

    /// To be called after counters have grown.
    pub fn note_counters(&self) {
        self.counters.fetch_add(1, Ordering::Release);
    }

    #[must_use]
    pub fn conditions(&self) -> u64 {
        self.conditions.load(Ordering::Acquire)
    }

    #[must_use]
    pub fn counters(&self) -> u64 {
        self.counters.load(Ordering::Acquire)
    }
}
