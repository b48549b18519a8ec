//! Committed record of the offsets that links write at their targets.
//!
//! Every offset is recorded before it is written. So the record shows whether somebody else has moved a group since,
//! also to a node that was away. The record of a target queue is part of the first partition that is copied into it;
//! queues that nothing is copied into have none.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_core::command::{Command, GroupOffsets};
use causeway_core::error_code::ErrorCode;
use causeway_core::group_offset::{MAXIMUM_GROUP_OFFSETS, MAXIMUM_GROUP_OFFSETS_PER_COMMAND, WrittenOffset};
use causeway_core::ids::NodeId;
use causeway_core::link::{CopyDirection, Link};
use causeway_core::name::Name;
use causeway_core::outcome::Outcome;
use causeway_core::partition::PartitionId;
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_runtime::proposer::Proposer;
use tokio::time::Instant;

use crate::offsets::groups::{Comparison, TargetOffsets};

/// Number of recorded offsets in a cluster from which groups that are gone are forgotten. Until then a group that is
/// created again is recognised.
const CROWDED: usize = MAXIMUM_GROUP_OFFSETS / 2;

/// Pause of corrections after the cluster did not record some.
const CROWDED_PAUSE: Duration = Duration::from_secs(60);

/// Offset that was written last for a group in a queue of the target. Another partition may have been the first when it
/// was recorded, because partitions are added and retired. So the record that explains the current offset counts, also
/// if its partition is not compared any more.
#[must_use]
pub fn written(view: &State, group: &str, standing: &TargetOffsets) -> Option<WrittenOffset> {
    let is_there = |written: &WrittenOffset| standing.found.is_some_and(|found| written.explains(found));
    let records = standing.consumed.iter().filter_map(|(id, _)| record_in(view, id, group));
    let nearest = records.max_by_key(|written| (is_there(written), written.offset))?;
    let retired = standing.retired.iter().filter_map(|id| record_in(view, id, group));
    std::iter::once(nearest).chain(retired).find(is_there).or(Some(nearest))
}

/// An offset that a standby had before its topic was compared counts as the link's own: an earlier stream wrote it, or
/// it is from a backup, where it can be ahead of the messages.
pub(super) fn inherited(view: &State, link: &Link, at: &Name, standing: &TargetOffsets) -> Option<WrittenOffset> {
    let was_compared = standing
        .consumed
        .iter()
        .any(|(id, _)| view.partitions.get(id).is_some_and(|partition| partition.overlap().is_some()));
    let is_unused = link.owns_standby() && link.is_closed(at) && link.extensions.moved_at < link.extensions.reset_at;
    standing.found.filter(|_| was_compared && is_unused).map(|offset| WrittenOffset { offset, replaced: None })
}

fn record_in(view: &State, partition: &PartitionId, group: &str) -> Option<WrittenOffset> {
    view.partitions.get(partition)?.group_offsets.get(group).copied()
}

/// Changes to the record, by the node that owns the partitions. They are refused for partitions that have another owner
/// by now.
#[derive(Debug)]
pub struct Changes<'a> {
    view: &'a State,
    count: usize,
    by_owner: BTreeMap<NodeId, BTreeMap<PartitionId, GroupOffsets>>,
}

impl<'a> Changes<'a> {
    /// Takes owners and epochs from this state.
    #[must_use]
    pub fn new(view: &'a State) -> Self {
        Self { view, count: 0, by_owner: BTreeMap::new() }
    }

    /// Records an offset that is about to be written.
    pub fn write(&mut self, group: &str, standing: &TargetOffsets, offset: i64) {
        let replaced = standing.found.filter(|found| *found != offset);
        if let Some((keeper, _)) = standing.consumed.first() {
            self.put(group, keeper, Some(WrittenOffset { offset, replaced }));
        }
    }

    fn put(&mut self, group: &str, keeper: &PartitionId, written: Option<WrittenOffset>) {
        let assignment = self.view.partitions.get(keeper).and_then(|partition| partition.assignment());
        let Some(assignment) = assignment else { return };
        let new = || GroupOffsets { partition: keeper.clone(), epoch: assignment.epoch, offsets: BTreeMap::new() };
        let partitions = self.by_owner.entry(assignment.node).or_default();
        partitions.entry(keeper.clone()).or_insert_with(new).offsets.insert(group.to_owned(), written);
        self.count = self.count.saturating_add(1);
    }

    /// Commands that commit the changes.
    #[must_use]
    pub fn into_commands(self) -> Vec<Command> {
        let of_owner = |(owner, partitions): (_, BTreeMap<_, _>)| {
            let written = partitions.into_values();
            Command::note_group_offsets(owner, written)
        };
        self.by_owner.into_iter().flat_map(of_owner).collect()
    }
}

/// Commits changes. Returns the number of offsets that the cluster did not record.
///
/// # Errors
/// [`RequestError`] if the outcome is unknown.
pub(super) async fn commit<P: Proposer>(proposer: &P, changes: Changes<'_>) -> Result<usize, RequestError> {
    let failed = |why: String| RequestError::new(ErrorCode::Unavailable, format!("offsets cannot be recorded: {why}"));
    let mut left_out = 0_usize;
    for command in changes.into_commands() {
        match proposer.propose(command).await {
            Ok(Outcome::Recorded { refused }) => left_out = left_out.saturating_add(refused),
            Ok(Outcome::Refused(refusal)) => return Err(failed(refusal.to_string())),
            Ok(_) => {}
            Err(error) => return Err(failed(error.to_string())),
        }
    }
    Ok(left_out)
}

/// Corrects the record after each comparison, unless there was no room for the last corrections.
#[derive(Debug, Default)]
pub(super) struct Corrector {
    crowded_until: Option<Instant>,
}

impl Corrector {
    /// Returns true if further corrections may be left for the same groups.
    pub(super) async fn correct<P: Proposer>(
        &mut self,
        proposer: &P,
        states: (&State, &State),
        (link, way): (&Link, CopyDirection<'_>),
        comparison: &Comparison,
    ) -> Result<bool, RequestError> {
        if self.crowded_until.is_some_and(|until| until > Instant::now()) {
            return Ok(false);
        }
        let changes = corrections(states, link, way, comparison);
        let is_full = changes.count >= MAXIMUM_GROUP_OFFSETS_PER_COMMAND;
        self.crowded_until = (commit(proposer, changes).await? > 0).then(|| Instant::now() + CROWDED_PAUSE);
        Ok(is_full)
    }
}

/// Corrections to the record after a comparison, some thousand offsets at a time. Adds offsets that are as they should
/// be and have no record yet, and drops what an offset has replaced once the target has it. Forgets groups that are
/// consumed at the target. `before` is the state that the comparison started with, `now` a later one.
fn corrections<'a>(
    (before, now): (&'a State, &State),
    link: &Link,
    way: CopyDirection<'_>,
    comparison: &Comparison,
) -> Changes<'a> {
    let mut changes = Changes::new(before);
    let mut places = comparison.groups.iter();
    while changes.count < MAXIMUM_GROUP_OFFSETS_PER_COMMAND
        && let Some((place, look)) = places.next()
    {
        let Some(home) = link.homes.get(place) else { continue };
        for standing in &look.standings {
            let known = written(now, &place.group, standing);
            let reached = standing
                .found
                .filter(|found| *found == standing.wanted || known.is_some_and(|known| known.offset == *found));
            let right = match reached {
                _ if home != way.0 => None,
                Some(offset) if known.is_none_or(|known| known.explains(offset)) => {
                    Some(WrittenOffset { offset, replaced: None })
                }
                _ => continue,
            };
            let Some(((first, _), others)) = standing.consumed.split_first() else { continue };
            if record_in(now, first, &place.group) != right {
                changes.put(&place.group, first, right);
                // It may be refused, and then the others are still needed.
                continue;
            }
            // Records of partitions that are no longer the first are outdated.
            for (id, _) in others.iter().filter(|(id, _)| record_in(now, id, &place.group).is_some()) {
                changes.put(&place.group, id, None);
            }
        }
    }
    let recorded = || now.partitions.values().map(|partition| partition.group_offsets.len()).sum::<usize>();
    if comparison.is_complete() && recorded() > CROWDED {
        let present: BTreeSet<&str> = comparison.groups.keys().map(|place| place.group.as_str()).collect();
        let kept = comparison.compared.iter().filter_map(|id| Some((id, now.partitions.get(id)?)));
        let kept = kept.flat_map(|(id, partition)| partition.group_offsets.keys().map(move |group| (id, group)));
        let room = MAXIMUM_GROUP_OFFSETS_PER_COMMAND.saturating_sub(changes.count);
        for (id, group) in kept.filter(|(_, group)| !present.contains(group.as_str())).take(room) {
            changes.put(group, id, None);
        }
    }
    changes
}

#[cfg(test)]
pub(super) mod tests {
    use causeway_core::command::{CURRENT_VERSION, Envelope};
    use causeway_core::ids::Timestamp;
    use causeway_core::link::GroupTopic;
    use causeway_test_support::replica::queue;
    use causeway_test_support::two_streams::{name, with_a_link};

    use super::*;
    use crate::offsets::groups::{GroupLook, TopicQueue};

    pub(in crate::offsets) fn standing(keeper: &PartitionId, found: Option<i64>, wanted: i64) -> TargetOffsets {
        TargetOffsets {
            place: TopicQueue { topic: "orders".to_owned(), queue: queue(0) },
            found,
            wanted,
            committed: wanted,
            reached: wanted,
            clear: wanted,
            consumed: vec![(keeper.clone(), 5)],
            retired: Vec::new(),
            passed: 0..0,
            is_passed_exact: false,
            unconsumed: None,
        }
    }

    fn apply(state: &mut State, commands: Vec<Command>) -> usize {
        for command in &commands {
            let envelope =
                Envelope { version: CURRENT_VERSION, request: 0, at: Timestamp(0), command: command.clone() };
            assert_eq!(state.apply(1_000, &envelope), Outcome::Recorded { refused: 0 });
        }
        commands.len()
    }

    #[test]
    fn what_is_written_is_part_of_the_committed_state() {
        let mut state = with_a_link();
        let keeper = state.partitions.keys().next().unwrap().clone();
        let standing = standing(&keeper, Some(4), 9);
        let mut changes = Changes::new(&state);
        changes.write("billing", &standing, 9);
        let recorded = changes.into_commands();
        assert_eq!(apply(&mut state, recorded), 1);
        let expected = WrittenOffset { offset: 9, replaced: Some(4) };
        assert_eq!(written(&state, "billing", &standing), Some(expected));
        assert_eq!(written(&state, "shipping", &standing), None);
    }

    #[test]
    fn the_record_follows_what_the_target_has() {
        let mut state = with_a_link();
        let keeper = state.partitions.keys().next().unwrap().clone();
        let mut link = state.links[&name("dr")].clone();
        let place = GroupTopic { group: "billing".to_owned(), topic: "orders".to_owned() };
        link.homes.insert(place.clone(), name("qingdao"));
        let (source, target) = (name("qingdao"), name("hohhot"));
        let mut correct = |link: &Link, found, wanted| {
            let look = GroupLook { standings: vec![standing(&keeper, found, wanted)], ..GroupLook::default() };
            let comparison = Comparison { groups: [(place.clone(), look)].into(), ..Comparison::default() };
            let corrections = corrections((&state, &state), link, (&source, &target), &comparison).into_commands();
            apply(&mut state, corrections);
            written(&state, "billing", &standing(&keeper, found, wanted)).map(|written| written.offset)
        };
        assert_eq!(correct(&link, Some(4), 9), None, "not written by this link");
        assert_eq!(correct(&link, Some(9), 9), Some(9), "an earlier release wrote it");
        assert_eq!(correct(&link, Some(12), 12), Some(9), "its consumers moved it there");
        link.homes.insert(place.clone(), name("hohhot"));
        assert_eq!(correct(&link, Some(12), 12), None);
    }

    #[test]
    fn the_record_is_found_when_another_partition_becomes_the_first() {
        let mut state = with_a_link();
        let ids: Vec<PartitionId> = state.partitions.keys().take(2).cloned().collect();
        let of = |ids: &[PartitionId], found| {
            let consumed = ids.iter().map(|id| (id.clone(), 5)).collect();
            TargetOffsets { consumed, ..standing(&ids[0], found, 12) }
        };
        // The first partition was retired in between.
        for (standing, offset) in [(of(&ids, Some(2)), 5), (of(&ids[1..], Some(5)), 12)] {
            let mut changes = Changes::new(&state);
            changes.write("billing", &standing, offset);
            let commands = changes.into_commands();
            apply(&mut state, commands);
        }
        let standing = of(&ids, Some(12));
        assert_eq!(written(&state, "billing", &standing).map(|written| written.offset), Some(12));

        let mut link = state.links[&name("dr")].clone();
        let place = GroupTopic { group: "billing".to_owned(), topic: "orders".to_owned() };
        link.homes.insert(place.clone(), name("qingdao"));
        let look = GroupLook { standings: vec![standing], ..GroupLook::default() };
        let comparison = Comparison { groups: [(place, look)].into(), ..Comparison::default() };
        let (source, target) = (name("qingdao"), name("hohhot"));
        // The old record goes only after the new one is committed: a new epoch of the first partition refuses that one.
        for expected in [[Some(12), Some(12)], [Some(12), None]] {
            let commands = corrections((&state, &state), &link, (&source, &target), &comparison).into_commands();
            apply(&mut state, commands);
            let records = ids.iter().map(|id| record_in(&state, id, "billing").map(|written| written.offset));
            assert_eq!(records.collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn an_outdated_record_does_not_hide_that_of_a_retired_partition() {
        let mut state = with_a_link();
        let ids: Vec<PartitionId> = state.partitions.keys().take(2).cloned().collect();
        for (id, offset) in ids.iter().zip([5, 12]) {
            let mut changes = Changes::new(&state);
            changes.write("billing", &standing(id, None, offset), offset);
            let commands = changes.into_commands();
            apply(&mut state, commands);
        }
        let standing = |found| TargetOffsets { retired: vec![ids[1].clone()], ..standing(&ids[0], Some(found), 20) };
        let offset = |found| written(&state, "billing", &standing(found)).unwrap().offset;
        assert_eq!([offset(12), offset(13)], [12, 5]);
    }
}
