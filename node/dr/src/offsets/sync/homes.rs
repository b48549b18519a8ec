//! Finds groups whose home no longer has their offsets.

use std::collections::BTreeMap;

use causeway_core::link::GroupTopic;
use causeway_core::name::Name;
use causeway_core::partition::PartitionId;
use causeway_runtime::proposer::Proposer;

use super::{CONCURRENCY, Visitor};
use crate::offsets::groups::{Comparison, Ends, TargetOffsets};

impl<P: Proposer + Sync> Visitor<'_, P> {
    /// Groups that stayed at the standby in a move, and were deleted there or lost their offsets. They belong to the
    /// primary from now on.
    pub(super) async fn deleted_at_standby(&self, ends: &Ends, comparison: &Comparison) -> BTreeMap<GroupTopic, Name> {
        let (link, (source, target)) = (self.link, self.way);
        let has_stayed = |place: &&GroupTopic| link.homes.get(*place) == Some(link.standby());
        let mut deleted = Vec::new();
        if link.is_closed(source) {
            for group in &comparison.deleted {
                let first = GroupTopic { group: group.clone(), topic: String::new() };
                let places = link.homes.range(first..).map(|(place, _)| place);
                deleted.extend(places.take_while(|place| place.group == *group).filter(has_stayed));
            }
        } else if link.is_closed(target) && link.copies_both_ways() && comparison.missing.is_empty() {
            // A new queue has no offset either. One that has lost them is filled again.
            let is_refilled = |(id, next): &(PartitionId, i64)| {
                *next > 0 && self.view.partitions.get(id).is_some_and(|partition| partition.overlap().is_some())
            };
            let absent = comparison.groups.iter().filter(|(_, look)| {
                let mut unplaced = look.standings.iter().filter(|at| at.found.is_none() && !at.consumed.is_empty());
                unplaced.any(|at| !look.is_present || at.wanted > 0 && at.consumed.iter().any(is_refilled))
            });
            for place in absent.map(|(place, _)| place).filter(has_stayed).take(CONCURRENCY) {
                deleted.extend((ends.is_consumed_at_target(&place.group).await == Ok(false)).then_some(place));
            }
        }
        deleted.into_iter().map(|place| (place.clone(), link.primary.clone())).collect()
    }

    /// Groups without offsets in a topic of the primary to which a refill has brought their consumed messages back.
    /// They would repeat these, or start at the end once these have expired. The offsets of the standby count until
    /// consumers commit at the primary.
    pub(super) async fn lost_at_primary(&self, ends: &Ends, comparison: &Comparison) -> BTreeMap<GroupTopic, Name> {
        let (link, (source, target)) = (self.link, self.way);
        let mut homes = BTreeMap::new();
        // After a failover all groups are at the primary, and the offsets at the standby may be those of an old topic.
        let past = &link.extensions;
        let has_failed_over = link.undecided || past.refilled_undecided || past.lost_at > past.refilled_at;
        if !link.is_closed(source) || !link.is_refill_asked() || has_failed_over || !comparison.missing.is_empty() {
            return homes;
        }
        let has_filled = |(id, next): &(PartitionId, i64)| {
            let overlap = self.view.partitions.get(id).and_then(|partition| partition.overlap());
            overlap.is_some_and(|found| found.target_end == 0 && found.lacking_from(*next) < found.lacking_from(0))
        };
        let is_refilled = |at: &TargetOffsets| at.wanted > 0 && at.consumed.iter().any(has_filled);
        let lost = comparison.groups.iter().filter(|(place, look)| {
            !look.is_present && link.homes.get(*place) == Some(target) && look.standings.iter().any(is_refilled)
        });
        for (place, _) in lost.take(CONCURRENCY) {
            if ends.is_consumed_at_target(&place.group).await == Ok(false) {
                homes.insert(place.clone(), source.clone());
            }
        }
        homes
    }
}
