//! Tracks whether a request to a partition's target may still be in flight.
//!
//! ```text
//! Earlier --tail read after the wait--> Nothing --send--> Own --stored--> Uncovered --covered by progress--+
//!                                          ^               '--no response, wait, tail read-----------------+
//!                                          +---------------------------------------------------------------+
//! ```
//!
//! An instance outlives the runs of its partition within a process. It determines how long the next run waits, and what
//! an owner may claim when it releases the partition. It never reports "nothing" after a send that was cancelled,
//! dropped or ended by a panic, nor while the target has acknowledged copies that the partition's progress does not
//! cover.

use std::sync::atomic::{AtomicBool, Ordering};

use causeway_core::node::Predecessor;

/// Requests that may still be in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnItsWay {
    /// None. Every send was answered or waited out, and progress covers every acknowledged copy. All of them are
    /// readable once the target queue reaches that progress.
    Nothing,
    /// None, but progress does not cover all acknowledged copies. The target may not show them yet.
    Uncovered,
    /// A send of this process.
    Own,
    /// A send of an owner in another process, which ended without releasing the partition.
    Earlier,
}

/// Sends of one partition, as far as this process knows.
#[derive(Debug)]
pub struct InFlight {
    /// An earlier owner's requests are not waited out yet.
    earlier: AtomicBool,
    /// A send was started, and neither answered nor waited out.
    unanswered: AtomicBool,
    /// Progress does not cover all acknowledged copies.
    uncovered: AtomicBool,
    /// A run of this process has read the tail or sent something, so its progress may be ahead of the committed one.
    has_run: AtomicBool,
}

impl InFlight {
    /// Initial state of an ownership, depending on how the previous one ended.
    #[must_use]
    pub fn after(predecessor: Predecessor) -> Self {
        let earlier = matches!(predecessor, Predecessor::Ended(_));
        let [unanswered, uncovered, has_run] = [false; 3].map(AtomicBool::new);
        Self { earlier: AtomicBool::new(earlier), unanswered, uncovered, has_run }
    }

    /// State after another process has ended with every send answered. Its last progress may not be committed.
    #[must_use]
    pub fn answered() -> Self {
        let answered = Self::after(Predecessor::Nobody);
        answered.uncovered();
        answered
    }

    #[must_use]
    pub fn now(&self) -> OnItsWay {
        if self.earlier.load(Ordering::Acquire) {
            OnItsWay::Earlier
        } else if self.unanswered.load(Ordering::Acquire) {
            OnItsWay::Own
        } else if self.uncovered.load(Ordering::Acquire) {
            OnItsWay::Uncovered
        } else {
            OnItsWay::Nothing
        }
    }

    /// Returns true if the checkpoint that a run begins with covers every acknowledged copy. True if the previous owner
    /// released the partition with it, and no run followed in this process, whose progress may not be committed yet.
    #[must_use]
    pub fn is_covered_by_the_checkpoint(&self) -> bool {
        self.now() == OnItsWay::Nothing && !self.has_run.load(Ordering::Acquire)
    }

    /// A send is about to start. There is one at a time.
    pub fn begin(&self) {
        self.has_run.store(true, Ordering::Release);
        self.unanswered.store(true, Ordering::Release);
    }

    /// The send was answered: it is stored.
    pub fn stored(&self) {
        self.uncovered();
        self.unanswered.store(false, Ordering::Release);
    }

    /// The send was answered: it is not stored and never will be.
    pub fn refused(&self) {
        self.unanswered.store(false, Ordering::Release);
    }

    /// Progress no longer covers all acknowledged copies, or might not.
    pub fn uncovered(&self) {
        self.uncovered.store(true, Ordering::Release);
    }

    /// Progress covers all acknowledged copies.
    pub fn covered(&self) {
        self.uncovered.store(false, Ordering::Release);
    }

    /// The tail was read after the wait, in which everything in flight has arrived or was dropped.
    pub fn waited_out(&self) {
        self.has_run.store(true, Ordering::Release);
        self.unanswered.store(false, Ordering::Release);
        self.earlier.store(false, Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::NodeId;

    use super::*;

    #[test]
    fn begins_with_what_the_ownership_before_left() {
        for (predecessor, left) in [
            (Predecessor::Nobody, OnItsWay::Nothing),
            (Predecessor::Released(NodeId(2)), OnItsWay::Nothing),
            (Predecessor::Ended(NodeId(2)), OnItsWay::Earlier),
        ] {
            assert_eq!(InFlight::after(predecessor).now(), left);
        }
    }

    #[test]
    fn an_answer_says_nothing_of_what_others_sent_and_a_wait_of_everything() {
        let sends = InFlight::after(Predecessor::Ended(NodeId(2)));
        sends.begin();
        sends.refused();
        assert_eq!(sends.now(), OnItsWay::Earlier);
        sends.waited_out();
        assert_eq!(sends.now(), OnItsWay::Nothing);
        sends.begin();
        assert_eq!(sends.now(), OnItsWay::Own);
        sends.waited_out();
        assert_eq!(sends.now(), OnItsWay::Nothing);
    }

    #[test]
    fn what_was_acknowledged_has_to_be_covered_by_progress() {
        let sends = InFlight::after(Predecessor::Nobody);
        sends.begin();
        sends.stored();
        assert_eq!(sends.now(), OnItsWay::Uncovered);
        sends.begin();
        assert_eq!(sends.now(), OnItsWay::Own);
        sends.refused();
        assert_eq!(sends.now(), OnItsWay::Uncovered, "that is about the send before");
        sends.waited_out();
        assert_eq!(sends.now(), OnItsWay::Uncovered, "the tail was read, and nobody has counted on it yet");
        sends.covered();
        assert_eq!(sends.now(), OnItsWay::Nothing);
        assert!(!sends.is_covered_by_the_checkpoint(), "that may be older than progress");
        assert!(InFlight::after(Predecessor::Released(NodeId(2))).is_covered_by_the_checkpoint());
        let earlier = InFlight::after(Predecessor::Ended(NodeId(2)));
        assert!(!earlier.is_covered_by_the_checkpoint());
        earlier.waited_out();
        assert!(!earlier.is_covered_by_the_checkpoint(), "what the tail showed is not committed");
    }
}
