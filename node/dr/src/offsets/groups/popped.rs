//! Combines the two comparisons of a group that pops: by its acknowledged offsets, and by its committed ones.

use std::collections::BTreeMap;

use causeway_core::group_offset::WrittenOffset;
use causeway_core::link::GroupTopic;

use super::{GroupLook, Scope, TargetOffsets, TopicQueue};
use crate::offsets::written::written;

type Looks = BTreeMap<GroupTopic, GroupLook>;

/// `may_stay` tells the source brokers that hide what the group has finished, and whose earlier offsets were safe.
pub(super) fn combine(
    scope: &Scope<'_>,
    mut acknowledged: Looks,
    committed: Looks,
    may_stay: impl Fn(&str) -> bool,
) -> Looks {
    let whole = committed.into_values().flat_map(|look| look.standings);
    let whole: BTreeMap<TopicQueue, TargetOffsets> = whole.map(|standing| (standing.place.clone(), standing)).collect();
    for (place, look) in &mut acknowledged {
        for standing in &mut look.standings {
            let Some(whole) = whole.get(&standing.place) else { continue };
            standing.committed = whole.wanted;
            let sources =
                standing.consumed.iter().map(|(id, _)| Some(scope.view.partitions.get(id)?.source_broker(id)));
            if sources.map(|broker| broker.is_some_and(&may_stay)).min() == Some(true) {
                // An operator who asks for a single group distrusts the offset at the target.
                let found = standing.found.filter(|_| scope.group.is_none());
                let found = found.map(|offset| WrittenOffset { offset, replaced: None });
                stay(standing, whole, written(scope.view, &place.group, standing).or(found));
            }
        }
    }
    acknowledged
}

/// Leaves a group at the offset that was written for it, in place of the start of the queue.
fn stay(standing: &mut TargetOffsets, committed: &TargetOffsets, earlier: Option<WrittenOffset>) {
    let Some((found, earlier)) = standing.found.zip(earlier) else { return };
    // An operator's write is recorded before it arrives.
    let offset = if earlier.explains(found) { earlier.offset } else { earlier.offset.min(found) };
    // The group was reset at the source.
    if offset > committed.wanted {
        return;
    }
    standing.wanted = standing.wanted.max(offset);
    standing.reached = standing.reached.max(offset);
    standing.clear = standing.clear.max(offset.min(committed.clear));
    standing.unconsumed = committed.unconsumed;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(wanted: i64, found: Option<i64>) -> TargetOffsets {
        TargetOffsets {
            place: TopicQueue::first_of("orders"),
            found,
            wanted,
            committed: wanted,
            reached: wanted,
            clear: wanted,
            consumed: Vec::new(),
            retired: Vec::new(),
            passed: 0..0,
            is_passed_exact: false,
            unconsumed: None,
        }
    }

    #[test]
    fn a_group_with_hidden_pops_stays_where_the_link_left_it() {
        for (found, earlier, expected, why) in [
            (Some(40), Some(40), 40, "the node has restarted"),
            (Some(70), Some(40), 40, "somebody has moved it"),
            (Some(30), Some(40), 30, "the target has lost the last write"),
            (Some(10), Some(40), 40, "the write is on its way"),
            (Some(70), None, 0, "the link has not written it"),
            (None, Some(40), 0, "the target has lost the group"),
            (Some(120), Some(120), 0, "it was reset at the source"),
        ] {
            let mut standing = at(0, found);
            stay(&mut standing, &at(100, found), earlier.map(|offset| WrittenOffset { offset, replaced: Some(10) }));
            assert_eq!((standing.wanted, standing.given(false)), (expected, Some(expected)), "{why}");
        }
    }
}
