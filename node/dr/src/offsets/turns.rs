//! Order in which the groups of a link get their offsets written, if there are too many for one comparison.
//!
//! Groups in use come first: those that have consumed something since the node began to compare. Among the others, a
//! group that has nearly everything is more likely to be in use than one that stopped long ago. These others come first
//! in every fourth comparison, so that they get their offsets even if those in use take all the time.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use causeway_core::link::GroupTopic;
use causeway_core::state::State;

use crate::offsets::groups::{GroupLook, TargetOffsets};

/// Unused groups come first once in this number of comparisons.
const UNUSED_FIRST: u32 = 4;

/// Knowledge from earlier comparisons.
#[derive(Debug, Default)]
pub(super) struct Turns {
    groups: BTreeMap<String, Usage>,
    /// Number of comparisons since unused groups came first.
    comparisons: u32,
    /// Groups that were left out of the last comparison.
    pub(super) waiting: BTreeSet<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Usage {
    /// Sum of the consumed offsets.
    consumed: i64,
    is_in_use: bool,
    /// Number of source offsets that are copied and not consumed.
    left: i64,
}

/// Sorts groups by their turn, the next one first.
type Rank = (Reverse<bool>, Reverse<bool>, i64);

impl Turns {
    /// Takes a comparison into account.
    pub(super) fn note(&mut self, view: &State, looks: &BTreeMap<GroupTopic, GroupLook>, has_all: bool) {
        let mut now: BTreeMap<String, Usage> = BTreeMap::new();
        for (place, look) in looks {
            let (consumed, left) = progress(view, &look.standings);
            let usage = now.entry(place.group.clone()).or_default();
            usage.consumed = usage.consumed.saturating_add(consumed);
            usage.left = usage.left.saturating_add(left);
        }
        for (group, usage) in &mut now {
            let known = self.groups.get(group);
            usage.is_in_use = known.is_some_and(|known| known.is_in_use || known.consumed != usage.consumed);
        }
        if has_all {
            self.groups.clear();
        }
        self.groups.extend(now);
        self.comparisons = if self.comparisons >= UNUSED_FIRST { 1 } else { self.comparisons.saturating_add(1) };
    }

    pub(super) fn is_in_use(&self, group: &str) -> bool {
        self.groups.get(group).is_some_and(|usage| usage.is_in_use)
    }

    pub(super) fn rank(&self, group: &str) -> Rank {
        let Usage { is_in_use, left, .. } = self.groups.get(group).copied().unwrap_or_default();
        let comes_first = is_in_use == (self.comparisons < UNUSED_FIRST);
        (Reverse(comes_first), Reverse(self.waiting.contains(group)), left)
    }
}

/// Sum of the consumed offsets, and of those that are copied and not consumed.
fn progress(view: &State, standings: &[TargetOffsets]) -> (i64, i64) {
    let mut sums = (0_i64, 0_i64);
    for (id, consumed) in standings.iter().flat_map(|standing| &standing.consumed) {
        let checkpoint = view.partitions.get(id).and_then(|partition| partition.checkpoint.as_ref());
        let end = checkpoint.map_or(*consumed, |checkpoint| checkpoint.source_next);
        sums.0 = sums.0.saturating_add(*consumed);
        sums.1 = sums.1.saturating_add(end.saturating_sub(*consumed).max(0));
    }
    sums
}

#[cfg(test)]
mod tests {
    use causeway_test_support::replica::queue;
    use causeway_test_support::two_streams::{partition_at, with_a_link};

    use super::*;
    use crate::offsets::groups::TopicQueue;

    #[test]
    fn groups_in_use_come_first() {
        let mut view = with_a_link();
        let id = view.partitions.keys().next().unwrap().clone();
        view.partitions.insert(id.clone(), partition_at(100));
        let look = |consumed: i64| {
            let place = TopicQueue { topic: "orders".to_owned(), queue: queue(0) };
            let (consumed, retired, passed) = (vec![(id.clone(), consumed)], Vec::new(), 0..0);
            let standing = TargetOffsets {
                place,
                found: None,
                wanted: 1,
                committed: 1,
                reached: 1,
                clear: 1,
                consumed,
                retired,
                passed,
                is_passed_exact: false,
                unconsumed: None,
            };
            GroupLook { standings: vec![standing], ..GroupLook::default() }
        };
        let place = |group: &str| GroupTopic { group: group.to_owned(), topic: "orders".to_owned() };
        let mut turns = Turns::default();
        let mut order = |offsets: [i64; 4], waiting: &[&str]| {
            let names = ["forgotten", "level", "slow", "waits"];
            turns.note(&view, &names.iter().map(|group| place(group)).zip(offsets.map(&look)).collect(), true);
            turns.waiting = waiting.iter().map(|group| (*group).to_owned()).collect();
            let mut names = names.to_vec();
            names.sort_by_key(|group| turns.rank(group));
            names
        };
        assert_eq!(order([3, 100, 50, 40], &[]), ["level", "slow", "waits", "forgotten"]);
        assert_eq!(order([3, 100, 51, 40], &["waits"]), ["slow", "waits", "level", "forgotten"]);
        assert_eq!(order([3, 100, 51, 40], &[]), ["slow", "level", "waits", "forgotten"], "it rests for a moment");
        assert_eq!(order([3, 100, 52, 40], &["forgotten"]), ["forgotten", "level", "waits", "slow"], "its turn");
        assert_eq!(order([3, 100, 53, 40], &["forgotten"]), ["slow", "forgotten", "level", "waits"]);
    }
}
