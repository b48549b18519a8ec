//! Groups whose consumers are still connected to the standby of a switched link, and consume nothing there.
//!
//! Consumers that follow a link keep sending heartbeats to the brokers that they left: those of Java and Go for
//! minutes, those of C++ 1.x for ever. Brokers list them like any other. Their offsets tell them apart: consumers that
//! work commit within seconds when messages wait for them.
//!
//! A mistake loses nothing. The link moves a group only over messages that it has consumed at the other instance.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_core::link::{CopyDirection, Link};
use tokio::time::Instant;

use crate::offsets::groups::TargetOffsets;
use crate::offsets::policy::Notes;

/// Time without a commit, while messages wait, after which a group is idle. Apache's clients commit every 5 s.
const PATIENCE: Duration = Duration::from_secs(15);

/// End of a copy direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    Source,
    Target,
}

impl End {
    /// The end that producers have left; `None` unless the link was switched.
    pub(super) fn left(link: &Link, (source, target): CopyDirection<'_>) -> Option<Self> {
        let ends = [(source, Self::Source), (target, Self::Target)].into_iter();
        ends.filter(|(instance, _)| link.copies_both_ways() && link.is_closed(instance)).map(|(_, end)| end).next()
    }
}

/// Groups that lag at the standby, and have not committed there since.
#[derive(Debug, Default)]
pub(super) struct IdleGroups {
    standby: Option<End>,
    groups: BTreeMap<String, Lagging>,
}

#[derive(Debug, Clone, Copy)]
struct Lagging {
    since: Instant,
    /// Sum of the offsets consumed at the source.
    consumed: i64,
}

impl IdleGroups {
    /// Takes the offsets of a comparison. `before` has those that the target had after the one before. `only`
    /// names the compared groups, unless these were all.
    pub(super) fn note<'a>(
        &mut self,
        standby: Option<End>,
        groups: impl Iterator<Item = (&'a str, Vec<&'a TargetOffsets>)>,
        before: &Notes,
        only: Option<&BTreeSet<String>>,
    ) {
        let mut known = std::mem::take(&mut self.groups);
        if std::mem::replace(&mut self.standby, standby) != standby {
            known.clear();
        }
        let Some(standby) = standby else { return };
        self.groups.extend(known.extract_if(.., |group, _| only.is_some_and(|only| !only.contains(group))));
        for (group, queues) in groups {
            let consumed = queues.iter().flat_map(|queue| &queue.consumed);
            let consumed = consumed.fold(0, |sum: i64, (_, offset)| sum.saturating_add(*offset));
            let is_moved = |queue: &&TargetOffsets| {
                let noted = before.get(&(group.to_owned(), queue.place.clone()));
                noted.is_some_and(|noted| queue.found != Some(noted.offset))
            };
            let known = known.remove(group).filter(|known| match standby {
                End::Source => known.consumed == consumed,
                End::Target => !queues.iter().any(is_moved),
            });
            let lags = queues.iter().any(|queue| match standby {
                End::Source => queue.found > Some(queue.wanted),
                End::Target => queue.found < Some(queue.wanted),
            });
            let lagging = known.or_else(|| lags.then(|| Lagging { since: Instant::now(), consumed }));
            self.groups.extend(lagging.map(|lagging| (group.to_owned(), lagging)));
        }
    }

    /// Starts anew with a group that has no consumers at the target, so that those which connect later get their time.
    pub(super) fn forget(&mut self, group: &str) {
        if self.standby == Some(End::Target) {
            self.groups.remove(group);
        }
    }

    /// True if whoever is connected to this end with the group consumes nothing.
    pub(super) fn is_idle(&self, group: &str, at: End) -> bool {
        self.standby == Some(at) && self.groups.get(group).is_some_and(|lagging| lagging.since.elapsed() >= PATIENCE)
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::Timestamp;
    use causeway_test_support::two_streams::{name, with_a_link};
    use tokio::time::advance;

    use super::*;
    use crate::offsets::policy::Noted;
    use crate::offsets::written::tests::standing;

    /// Notes a group that has `wanted` at the source and `found` at the target, which had `before`. Then time passes.
    async fn is_idle_after(idle: &mut IdleGroups, at: End, (wanted, before, found): (i64, i64, i64)) -> bool {
        let partition = with_a_link().partitions.keys().next().unwrap().clone();
        let queue = standing(&partition, Some(found), wanted);
        let queue = TargetOffsets { consumed: vec![(partition, wanted)], ..queue };
        let before = [(("g".to_owned(), queue.place.clone()), Noted { offset: before, is_written: false })].into();
        idle.note(Some(at), [("g", vec![&queue])].into_iter(), &before, None);
        advance(PATIENCE * 2 / 3).await;
        idle.is_idle("g", at)
    }

    #[tokio::test(start_paused = true)]
    async fn a_group_is_idle_at_the_source_while_it_only_advances_at_the_target() {
        let mut idle = IdleGroups::default();
        for (offsets, expected, why) in [
            ((5, 5, 5), false, "nothing waits"),
            ((5, 5, 5), false, "still nothing"),
            ((5, 5, 7), false, "it may commit yet"),
            ((5, 7, 9), true, "it did not"),
            ((6, 9, 11), false, "it consumes at both"),
        ] {
            assert_eq!(is_idle_after(&mut idle, End::Source, offsets).await, expected, "{why}");
            assert!(!idle.is_idle("g", End::Target));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_group_is_idle_at_the_target_until_somebody_else_moves_it_there() {
        let mut idle = IdleGroups::default();
        for (offsets, expected, why) in [
            ((7, 5, 5), false, "it may commit yet"),
            ((9, 5, 5), true, "it did not"),
            ((9, 9, 9), true, "the link wrote its offset"),
            ((12, 9, 10), false, "its consumers did"),
            ((14, 10, 10), true, "they stopped again"),
        ] {
            assert_eq!(is_idle_after(&mut idle, End::Target, offsets).await, expected, "{why}");
        }
        idle.forget("g");
        assert!(!is_idle_after(&mut idle, End::Target, (15, 14, 14)).await, "other consumers have connected");
        assert!(!is_idle_after(&mut idle, End::Source, (14, 15, 15)).await, "the link was switched back");
    }

    #[test]
    fn only_the_standby_of_a_switched_link_has_idle_groups() {
        let mut link = with_a_link().links[&name("dr")].clone();
        let (primary, standby) = (name("qingdao"), name("hohhot"));
        assert_eq!(End::left(&link, (&primary, &standby)), None);
        link.both_ways_since = Some(Timestamp(1));
        assert_eq!(End::left(&link, (&primary, &standby)), Some(End::Target));
        assert_eq!(End::left(&link, (&standby, &primary)), Some(End::Source));
    }
}
