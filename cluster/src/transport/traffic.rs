//! Counts the bytes of the connections that this node has opened, so that a sum over all nodes has each byte once.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use causeway_core::name::Name;

/// Bytes of frames to and from the nodes of one region, without TLS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Traffic {
    pub region: Name,
    /// True for byte streams; false for Raft messages and requests.
    pub is_of_streams: bool,
    /// Those sent, and those received.
    pub bytes: [u64; 2],
}

/// The default counts nothing.
#[derive(Debug, Clone, Default)]
pub(crate) struct Counter(Option<Arc<AtomicU64>>);

impl Counter {
    pub(crate) fn add(&self, bytes: usize) {
        if let Some(count) = &self.0 {
            count.fetch_add(u64::try_from(bytes).unwrap_or(0), Ordering::Relaxed);
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Counters(Mutex<BTreeMap<(Name, bool), Counts>>);

type Counts = [Arc<AtomicU64>; 2];

impl Counters {
    /// For the bytes sent, and those received.
    pub(crate) fn of(&self, region: &Name, is_of_streams: bool) -> [Counter; 2] {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.entry((region.clone(), is_of_streams)).or_default().clone().map(|count| Counter(Some(count)))
    }

    pub(crate) fn read(&self) -> Vec<Traffic> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let read = all.iter().map(|((region, is_of_streams), counts)| Traffic {
            region: region.clone(),
            is_of_streams: *is_of_streams,
            bytes: counts.each_ref().map(|count| count.load(Ordering::Relaxed)),
        });
        read.collect()
    }
}
