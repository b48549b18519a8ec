//! Limits the memory of the events that a source has made and not yet handed over, for all its queues together.
//!
//! A source that holds nothing may always read. So it exceeds the node's budget by one read at most, and one whose
//! target is down does not stop the others.

use std::sync::Arc;

use causeway_replication::ReadAheadBudget;
use causeway_replication::read::budget::Hold;
use tokio::sync::{Mutex, watch};

/// Most bytes of one source.
const MAXIMUM_BYTES: usize = 32 << 20;

pub(crate) struct Allowance {
    budget: Arc<ReadAheadBudget>,
    held: watch::Sender<usize>,
    /// Queues take turns.
    turn: Mutex<()>,
}

/// Bytes of an allowance. Released on drop.
pub(crate) struct Share {
    bytes: usize,
    held: watch::Sender<usize>,
    _hold: Hold,
}

impl Allowance {
    pub(crate) fn new(budget: &Arc<ReadAheadBudget>) -> Self {
        Self { budget: Arc::clone(budget), held: watch::Sender::default(), turn: Mutex::default() }
    }

    /// Waits until there is room.
    pub(crate) async fn reserve(&self, bytes: usize) -> Share {
        let _turn = self.turn.lock().await;
        let has_room = |held: &usize| *held == 0 || held + bytes <= MAXIMUM_BYTES && !self.budget.is_scarce();
        drop(self.held.subscribe().wait_for(has_room).await);
        self.count(bytes)
    }

    /// Counts memory that is in use already.
    pub(crate) fn count(&self, bytes: usize) -> Share {
        self.held.send_modify(|held| *held += bytes);
        Share { bytes, held: self.held.clone(), _hold: Hold::new(Arc::clone(&self.budget), bytes) }
    }
}

impl Share {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.held.send_modify(|held| *held -= self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_source_waits_at_its_own_limit_and_at_that_of_the_node_unless_it_holds_nothing() {
        let budget = Arc::new(ReadAheadBudget::new(3 * MAXIMUM_BYTES));
        let [first, second] = [(); 2].map(|()| Allowance::new(&budget));
        let reserve = |source: &Allowance, bytes| source.reserve(bytes).now_or_never();
        let all = reserve(&first, MAXIMUM_BYTES).unwrap();
        assert!(reserve(&first, 1).is_none());
        let _most = reserve(&second, MAXIMUM_BYTES - 10).unwrap();
        assert!(reserve(&second, 1).is_none(), "the budget is scarce");
        assert!(reserve(&Allowance::new(&budget), 2 * MAXIMUM_BYTES).is_some());
        drop(all);
        assert!(reserve(&second, 1).is_some());
        assert_eq!(budget.held(), MAXIMUM_BYTES - 10);
    }
}
