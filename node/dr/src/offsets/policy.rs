//! Decides from the offsets at a link's target which ones to write, and which ones others have moved.
//!
//! The committed record of what the link wrote last shows who moved a group, whatever happened in the meantime: a
//! restart, a pause, or the absence of a broker. Without a record, the offsets of the previous comparisons have to do.

use std::collections::{BTreeMap, BTreeSet};

use causeway_core::group_offset::WrittenOffset;
use causeway_core::link::{CopyDirection, GroupTopic, Link, MAXIMUM_HOMES};
use causeway_core::name::Name;
use causeway_core::state::State;

use crate::offsets::groups::{GroupLook, TargetOffsets, TopicQueue};

/// Last known offsets of groups in queues of the target.
pub(super) type Notes = BTreeMap<(String, TopicQueue), Noted>;

/// An offset read from the target or written to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Noted {
    pub(super) offset: i64,
    /// True if this node wrote it.
    pub(super) is_written: bool,
}

/// Decision for a group in a topic of the target.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Judgement {
    /// Offsets to write, with the last known offset at the target.
    pub(super) due: Vec<(TargetOffsets, Option<i64>)>,
    /// True if somebody else moved the offset.
    pub(super) is_moved: bool,
    /// True if the group is ahead of its consumers at the source. Two-way links only.
    pub(super) is_ahead: bool,
    /// True if it is past the offset that the link wrote last, and past a message that is unconsumed at the source.
    pub(super) has_advanced: bool,
    /// True if it is past such a message, whoever has set its offset.
    pub(super) is_past_unconsumed: bool,
    /// Brokers of the target with an offset that is lower than it was: somebody reset it, or they were killed.
    pub(super) gone_back: BTreeSet<String>,
    /// A queue in which the target has a smaller offset than this node wrote.
    pub(super) not_taken: Option<TopicQueue>,
}

/// Compares the offsets at the target with the translated ones. `written` returns the committed record of a queue. With
/// a two-way link, a group may have been ahead at the target before its consumers moved away, so only an offset that
/// advances now shows that they are back.
pub(super) fn judge(
    group: &str,
    look: &GroupLook,
    noted: &Notes,
    written: impl Fn(&TargetOffsets) -> Option<WrittenOffset>,
    is_both_ways: bool,
) -> Judgement {
    let mut judgement = Judgement::default();
    for standing in &look.standings {
        let noted = noted.get(&(group.to_owned(), standing.place.clone()));
        let written = written(standing);
        let author = standing.found.zip(written).map(|(found, written)| author(found, written, noted));
        if author == Some(Author::Others) && !is_both_ways {
            judgement.is_moved = true;
            continue;
        }
        let is_past_written = written.is_some_and(|written| standing.found > Some(written.offset));
        let is_past_unconsumed = standing.unconsumed.is_some_and(|next| Some(next) < standing.found);
        judgement.is_past_unconsumed |= is_past_unconsumed;
        judgement.has_advanced |= is_past_written && is_past_unconsumed;
        let confirmed = match written {
            Some(written) => written.replaced.is_none().then_some(written.offset),
            None => noted.map(|noted| noted.offset),
        };
        // Where the group would be placed: it passes no message that was produced here and is unconsumed.
        let wanted = standing.unconsumed.map_or(standing.wanted, |next| next.min(standing.wanted));
        if standing.found.is_some_and(|found| Some(found) < confirmed.min(Some(wanted))) {
            judgement.gone_back.insert(standing.place.queue.broker.clone());
        }
        if noted.is_some_and(|noted| noted.is_written && standing.found.is_none_or(|found| found < noted.offset)) {
            judgement.not_taken.get_or_insert_with(|| standing.place.clone());
        }
        // The group went back at the source, over copies of messages that were produced here.
        if author == Some(Author::Link) && is_past_unconsumed {
            judgement.due.push((TargetOffsets { wanted, ..standing.clone() }, standing.found));
            continue;
        }
        let due = match (standing.found, noted) {
            // Brokers can lose the offsets of a group.
            (None, _) => true,
            (Some(found), _) if found < standing.wanted => true,
            (Some(found), _) if found == standing.wanted => false,
            // The group went back at the source, to before the offset written here.
            (Some(_), _) if author == Some(Author::Link) => true,
            // Written before this node knew of messages that are popped and unacknowledged. If the offset has advanced
            // since it was noted, the consumers moved it.
            (Some(found), noted) if found <= standing.committed && noted.is_none_or(|noted| noted.offset >= found) => {
                true
            }
            (Some(found), Some(noted)) if noted.is_written && noted.offset == found => true,
            (Some(found), Some(noted)) if is_both_ways => {
                judgement.is_moved |= found > noted.offset;
                judgement.is_ahead = true;
                judgement.has_advanced |= is_past_written;
                false
            }
            // Ahead of the source, and either unchanged since the last comparison or advanced from the offset written
            // here. It is therefore not a newer write of another node.
            (Some(found), Some(noted)) if noted.is_written || noted.offset == found => {
                judgement.is_moved = true;
                false
            }
            _ => false,
        };
        if due {
            judgement.due.push((standing.clone(), standing.found.or(noted.map(|noted| noted.offset))));
        }
    }
    judgement
}

/// Gives a group that has stayed at the standby the offset 0 in queues that it has not begun there. Once their first
/// messages have expired, its consumers would start at the end.
pub(super) fn place_at_start(look: &GroupLook) -> Option<Judgement> {
    let unstarted = look.standings.iter().filter(|at| at.found.is_none());
    let due = Vec::from_iter(unstarted.map(|at| (TargetOffsets { wanted: 0, ..at.clone() }, Some(0))));
    (look.is_present && !due.is_empty()).then(|| Judgement { due, ..Judgement::default() })
}

/// True if writing `offset` advances a queue in which no consumer has committed since the link last wrote.
pub(super) fn advances_own(found: Option<i64>, written: Option<WrittenOffset>, offset: i64) -> bool {
    found.is_none_or(|found| found < offset && written.is_some_and(|written| written.explains(found)))
}

/// Author of the offset that the target has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Author {
    Link,
    Others,
}

/// A broker that was killed comes back with earlier offsets than were written. An offset that advances although it is
/// behind the written one belongs to consumers that somebody set back. What this node wrote before another one did does
/// not show that it advances.
fn author(found: i64, written: WrittenOffset, noted: Option<&Noted>) -> Author {
    let is_outdated = |noted: &Noted| noted.is_written && !written.explains(noted.offset);
    let is_restored = found < written.offset && noted.is_none_or(|noted| noted.offset >= found || is_outdated(noted));
    if written.explains(found) || is_restored { Author::Link } else { Author::Others }
}

/// Offsets at the target after a comparison. Remembers those that a broker has lost, and if the comparison is not
/// complete also those that it lacks.
pub(super) fn noted_now(looks: &BTreeMap<GroupTopic, GroupLook>, mut before: Notes, is_complete: bool) -> Notes {
    let mut noted = if is_complete { BTreeMap::new() } else { std::mem::take(&mut before) };
    for (place, look) in looks {
        for standing in &look.standings {
            let key = (place.group.clone(), standing.place.clone());
            let known = before.get(&key).or_else(|| noted.get(&key)).copied();
            let seen = standing.found.map(|offset| {
                let is_same = known.is_some_and(|known| known.is_written && known.offset == offset);
                Noted { offset, is_written: is_same || offset == standing.wanted }
            });
            noted.extend(seen.or(known).map(|now| (key, now)));
        }
    }
    noted
}

/// Drops the offsets of groups that are no longer followed. An outdated one would later pass for a commit.
pub(super) fn forget_noted(noted: &mut Notes, groups: &BTreeSet<String>) {
    for group in groups {
        let [first, end] = [group.clone(), format!("{group}\0")].map(|group| (group, TopicQueue::first_of("")));
        noted.extract_if(first..end, |_, _| true).for_each(drop);
    }
}

/// Homes of groups that are new in a topic: the target if they already have offsets there, otherwise the source.
pub(super) fn first_homes(
    view: &State,
    link: &Link,
    (source, target): CopyDirection<'_>,
    looks: &BTreeMap<GroupTopic, GroupLook>,
) -> BTreeMap<GroupTopic, Name> {
    let room = MAXIMUM_HOMES.saturating_sub(link.homes.len());
    let new = looks.iter().filter(|(place, _)| !link.homes.contains_key(*place)).take(room);
    // After a reset, the offsets at the standby are those that earlier streams left there.
    let is_behind = |standing: &TargetOffsets| standing.found <= Some(standing.wanted);
    let has_common = |look: &GroupLook| look.standings.iter().any(|standing| !standing.passed.is_empty());
    let continues = |topic: &str, look: &GroupLook| {
        link.extensions.compares_topics
            && look.standings.iter().all(is_behind)
            && (has_common(look) || may_have_outlived_source(view, link, topic))
    };
    let home = |GroupTopic { group, topic }: &GroupTopic, look: &GroupLook| {
        let is_inherited = link.is_closed(target) && (link.owns_standby() || continues(topic, look));
        // Whoever reads a further topic at the standby under the name of such a group is rehearsing.
        let is_rehearsal = link.is_closed(source) && is_only_at(link, group, target);
        // Asked for one offset, brokers of 4.x answer 0 in place of none.
        let is_blank = view.hosted(target).is_some() && look.standings.iter().all(|at| at.found <= Some(0));
        if is_rehearsal || look.is_present && !is_inherited && !is_blank { target } else { source }
    };
    new.map(|(place, look)| (place.clone(), home(place, look).clone())).collect()
}

/// True if all that a comparison found at the standby can be copies of messages that have expired at the primary.
fn may_have_outlived_source(view: &State, link: &Link, topic: &str) -> bool {
    let stream = view.link_stream(link, &view.topic_at(link, topic, &link.primary));
    let partitions = stream.into_iter().flat_map(|stream| view.partitions_of(stream.id));
    let overlaps = Vec::from_iter(partitions.filter_map(|(_, partition)| partition.overlap()));
    overlaps.iter().any(|overlap| overlap.compared.start > 0)
        && overlaps.iter().all(|overlap| overlap.target_end <= overlap.compared.start)
}

/// True if the link knows a group, and this instance is its home in every topic.
fn is_only_at(link: &Link, group: &str, at: &Name) -> bool {
    homes_of(link, group).map(|home| home == at).min() == Some(true)
}

/// The home of a group in each of its topics.
pub(crate) fn homes_of<'a>(link: &'a Link, group: &str) -> impl Iterator<Item = &'a Name> {
    let homes = link.homes.range(GroupTopic { group: group.to_owned(), topic: String::new() }..);
    homes.take_while(move |(place, _)| place.group == group).map(|(_, home)| home)
}

#[cfg(test)]
mod tests {
    use causeway_test_support::replica::queue;

    use super::*;

    /// Decision for one queue that has `found`, should have 10, and had `noted` at the last comparison.
    fn judged(found: Option<i64>, noted: Option<Noted>, is_both_ways: bool) -> (usize, bool) {
        let Judgement { due, is_moved, is_ahead, .. } = judgement(found, noted, None, is_both_ways);
        assert!(is_ahead || !(is_both_ways && is_moved));
        (due.len(), is_moved)
    }

    fn judgement(
        found: Option<i64>,
        noted: Option<Noted>,
        written: Option<WrittenOffset>,
        is_both_ways: bool,
    ) -> Judgement {
        let place = TopicQueue { topic: "orders".to_owned(), queue: queue(0) };
        let standing = TargetOffsets {
            place: place.clone(),
            found,
            wanted: 10,
            committed: 11,
            reached: 10,
            clear: 10,
            consumed: Vec::new(),
            retired: Vec::new(),
            passed: 0..0,
            is_passed_exact: false,
            unconsumed: None,
        };
        let look = GroupLook { standings: vec![standing], ..GroupLook::default() };
        let noted = noted.map(|noted| (("g".to_owned(), place), noted)).into_iter().collect();
        judge("g", &look, &noted, |_| written, is_both_ways)
    }

    #[test]
    fn an_offset_that_the_target_did_not_take_is_reported() {
        let noted = |is_written| Some(Noted { offset: 6, is_written });
        for (found, noted, expected, why) in [
            (Some(4), noted(true), true, "it answered success and has an earlier one"),
            (None, noted(true), true, "it has none"),
            (Some(6), noted(true), false, "it has it"),
            (Some(8), noted(true), false, "somebody went on from there"),
            (Some(4), noted(false), false, "somebody else wrote it"),
            (None, None, false, "it never had one"),
        ] {
            assert_eq!(judgement(found, noted, None, false).not_taken.is_some(), expected, "{why}");
        }
    }

    #[test]
    fn what_lacks_behind_is_written_and_what_others_moved_is_theirs() {
        let written = |offset| Some(Noted { offset, is_written: true });
        let seen = |offset| Some(Noted { offset, is_written: false });
        for (found, noted, expected, why) in [
            (None, None, (1, false), "no offset yet"),
            (None, written(4), (1, false), "the broker lost it"),
            (Some(4), written(4), (1, false), "the source went on"),
            (Some(4), seen(4), (1, false), "another node wrote it"),
            (Some(4), written(6), (1, false), "the broker went back"),
            (Some(7), written(5), (1, false), "another node wrote meanwhile"),
            (Some(10), written(10), (0, false), "nothing to do"),
            (Some(11), seen(11), (1, false), "messages that it has popped are not acknowledged"),
            (Some(11), written(10), (0, true), "its consumers moved it, among messages that were popped at the source"),
            (Some(12), written(12), (1, false), "the source went back"),
            (Some(12), None, (0, false), "another node may know more"),
            (Some(12), seen(11), (0, false), "it still moves"),
            (Some(12), seen(12), (0, true), "seen twice"),
            (Some(12), written(10), (0, true), "moved on since this node wrote it"),
        ] {
            assert_eq!(judged(found, noted, false), expected, "{why}");
        }
    }

    #[test]
    fn the_committed_record_shows_who_moved_a_group() {
        let written = |offset, replaced| Some(WrittenOffset { offset, replaced });
        let seen = |offset| Some(Noted { offset, is_written: false });
        let wrote = |offset| Some(Noted { offset, is_written: true });
        for (found, noted, written, expected, why) in [
            (12, None, written(12, None), (1, false), "the source went back while nobody looked"),
            (12, seen(12), written(12, None), (1, false), "the same, seen twice"),
            (12, None, written(8, Some(12)), (1, false), "the node stopped before it wrote"),
            (12, None, written(20, None), (1, false), "both brokers went back"),
            (12, seen(11), written(20, None), (0, true), "it was set back at the target and is consumed there"),
            (9, wrote(5), written(20, None), (1, false), "another node wrote, and the broker went back"),
            (12, None, written(11, None), (0, true), "its consumers moved it while nobody looked"),
            (9, None, written(8, None), (0, true), "the same, and the source is further"),
            (9, None, written(9, None), (1, false), "the source went on"),
            (10, None, written(10, None), (0, false), "nothing to do"),
        ] {
            let Judgement { due, is_moved, .. } = judgement(Some(found), noted, written, false);
            assert_eq!((due.len(), is_moved), expected, "{why}");
        }
        let both_ways = judgement(Some(12), seen(12), written(12, None), true);
        assert_eq!((both_ways.due.len(), both_ways.is_ahead), (1, false));
        let both_ways = judgement(Some(12), seen(12), written(11, None), true);
        assert_eq!((both_ways.due.len(), both_ways.is_moved, both_ways.is_ahead), (0, false, true));
    }

    #[test]
    fn beside_connected_consumers_the_link_only_advances_its_own_offsets() {
        let written = Some(WrittenOffset { offset: 5, replaced: None });
        assert!(advances_own(Some(5), written, 9) && advances_own(None, None, 9));
        assert!(!advances_own(Some(5), written, 3), "it would set them back");
        assert!(!advances_own(Some(2), written, 9), "an operator set them back");
        assert!(!advances_own(Some(6), written, 9) && !advances_own(Some(5), None, 9));
    }

    #[test]
    fn offsets_at_an_absent_broker_are_remembered() {
        let place = TopicQueue { topic: "orders".to_owned(), queue: queue(0) };
        let before = Notes::from([(("g".to_owned(), place), Noted { offset: 7, is_written: true })]);
        assert_eq!(noted_now(&BTreeMap::new(), before.clone(), false), before);
        assert!(noted_now(&BTreeMap::new(), before, true).is_empty());
    }

    #[test]
    fn where_messages_go_both_ways_only_a_group_that_moves_is_consumed_there() {
        let seen = |offset| Some(Noted { offset, is_written: false });
        for (found, noted, expected, why) in [
            (Some(12), seen(12), (0, false), "it was there before"),
            (Some(12), seen(11), (0, true), "it moves"),
            (Some(12), None, (0, false), "nobody knows yet"),
            (Some(11), seen(10), (0, true), "it moves among messages that were popped at the source"),
            (Some(4), seen(2), (1, false), "it lacks behind"),
            (Some(12), Some(Noted { offset: 12, is_written: true }), (1, false), "the source went back"),
        ] {
            assert_eq!(judged(found, noted, true), expected, "{why}");
        }
    }
}
