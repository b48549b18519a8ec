//! Popped and unacknowledged messages of a broker, computed from the notes that the broker keeps.
//!
//! The broker puts a message that is not acknowledged in time into a retry topic of its group. The message is finished
//! when that copy, or a later one, is. Copies contain the time of the first pop, which identifies the check point.

use std::collections::{BTreeMap, BTreeSet};

use causeway_core::link::GroupTopic;
use causeway_replication::topic_name::RETRY_PREFIX;
use causeway_rocketmq::wire::pop::{Pop, PopNote};

/// A pop with the offsets of its messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Popped {
    pub(super) pop: Pop,
    pub(super) invisible_ms: i64,
    pub(super) offsets: Vec<i64>,
}

/// Unfinished messages of a pop.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Given {
    offsets: BTreeSet<i64>,
    invisible_ms: i64,
    /// True if the broker has put them into a retry topic.
    is_revived: bool,
}

/// State of one broker.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    given: BTreeMap<Pop, Given>,
    /// Check points in the revive log that the broker has not processed yet, with their invisible times.
    ahead: BTreeMap<(u32, i64), (Pop, i64)>,
    /// Groups that pop.
    groups: BTreeSet<String>,
    /// True if only `groups` is updated.
    is_closed: bool,
}

impl Ledger {
    /// Applies a note. The order has to be that of the broker.
    pub(super) fn note(&mut self, note: PopNote) {
        match note {
            PopNote::CheckPoint { pop, invisible_ms, offsets } => {
                if !self.groups.contains(&pop.group) {
                    self.groups.insert(pop.group.clone());
                }
                if self.is_closed {
                    return;
                }
                let new = || Given { offsets: BTreeSet::new(), invisible_ms, is_revived: false };
                let given = self.given.entry(pop).or_insert_with(new);
                // The broker rewrites a check point that it could not revive, with more time.
                (given.invisible_ms, given.is_revived) = (invisible_ms, false);
                given.offsets.extend(offsets);
            }
            PopNote::Acknowledged { pop, offsets } => {
                let Some(given) = self.given.get_mut(&pop) else { return };
                given.offsets.retain(|offset| !offsets.contains(offset));
                if given.offsets.is_empty() {
                    self.given.remove(&pop);
                }
            }
        }
    }

    /// Records the position of a check point in the revive log. Ignores check points that are already acknowledged, as
    /// most are.
    pub(super) fn is_due(&mut self, place: (u32, i64), pop: Pop, invisible_ms: i64) {
        if self.given.contains_key(&pop) {
            self.ahead.insert(place, (pop, invisible_ms));
        }
    }

    /// Drops all pops. From now on, only records which groups pop.
    pub(super) fn close(&mut self) {
        self.given.clear();
        self.ahead.clear();
        self.is_closed = true;
    }

    /// Records that the broker has processed a queue of the revive log up to an offset.
    pub(super) fn revive(&mut self, queue: u32, to: i64) {
        while let Some((place, _)) = self.ahead.range((queue, i64::MIN)..=(queue, to)).next() {
            let place = *place;
            let Some((pop, invisible_ms)) = self.ahead.remove(&place) else { return };
            if let Some(given) = self.given.get_mut(&pop).filter(|given| given.invisible_ms == invisible_ms) {
                given.is_revived = true;
            }
        }
    }

    /// Drops messages of retry topics that were put there again, because only the later copies count.
    pub(super) fn settle_copies(&mut self) {
        self.given.retain(|pop, given| !given.is_revived || !pop.topic.starts_with(RETRY_PREFIX));
    }

    /// Groups that have popped.
    pub(super) fn groups(&self) -> &BTreeSet<String> {
        &self.groups
    }

    /// Topics with messages that were put into a retry topic and may be unfinished.
    pub(super) fn revived(&self) -> BTreeSet<GroupTopic> {
        let is_revived = |pop: &Pop, given: &Given| given.is_revived && !pop.topic.starts_with(RETRY_PREFIX);
        let revived = self.given.iter().filter(|(pop, given)| is_revived(pop, given));
        revived.map(|(pop, _)| GroupTopic { group: pop.group.clone(), topic: pop.topic.clone() }).collect()
    }

    /// Unacknowledged offsets of a group in a retry topic. Such a topic has a single queue.
    pub(super) fn copies(&self, place: &GroupTopic) -> BTreeSet<i64> {
        self.of(place).flat_map(|(_, given)| given.offsets.iter().copied()).collect()
    }

    /// Drops the finished pops among those whose messages were put into a retry topic. `waiting` has the pop times of
    /// the messages that are still there; all other pops are finished. Returns the times in it that belong to no known
    /// pop.
    pub(super) fn settle(&mut self, place: &GroupTopic, waiting: &BTreeSet<i64>) -> BTreeSet<i64> {
        let mut unknown = waiting.clone();
        let mut done = Vec::new();
        for (pop, given) in self.of(place) {
            unknown.remove(&pop.at);
            if given.is_revived && !waiting.contains(&pop.at) {
                done.push(pop.clone());
            }
        }
        for pop in done {
            self.given.remove(&pop);
        }
        unknown
    }

    /// Adds a pop from before the first note, whose messages wait in a retry topic.
    pub(super) fn recall(&mut self, popped: Popped) {
        let Popped { pop, invisible_ms, offsets } = popped;
        let offsets = offsets.into_iter().collect();
        self.groups.insert(pop.group.clone());
        self.given.entry(pop).or_insert(Given { offsets, invisible_ms, is_revived: true });
    }

    /// Unacknowledged messages of a group: each pop with its first offset and the number of messages.
    pub(super) fn of_group(&self, group: &str) -> impl Iterator<Item = (&Pop, i64, usize)> {
        let first = Pop { group: group.to_owned(), topic: String::new(), queue: 0, at: i64::MIN, from: i64::MIN };
        let given = self.given.range(first..).take_while(move |(pop, _)| pop.group == group);
        given.filter_map(|(pop, given)| Some((pop, *given.offsets.first()?, given.offsets.len())))
    }

    /// Number of pops in memory.
    pub(super) fn len(&self) -> usize {
        self.given.len().max(self.ahead.len())
    }

    fn of<'a>(&'a self, place: &'a GroupTopic) -> impl Iterator<Item = (&'a Pop, &'a Given)> {
        let GroupTopic { group, topic } = place;
        let first = Pop { group: group.clone(), topic: topic.clone(), queue: 0, at: i64::MIN, from: i64::MIN };
        self.given.range(first..).take_while(move |(pop, _)| pop.group == *group && pop.topic == *topic)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(topic: &str) -> GroupTopic {
        GroupTopic { group: "g".to_owned(), topic: topic.to_owned() }
    }

    fn pop(topic: &str, at: i64, from: i64) -> Pop {
        Pop { group: "g".to_owned(), topic: topic.to_owned(), queue: 0, at, from }
    }

    fn given(pop: Pop, invisible_ms: i64, offsets: &[i64]) -> PopNote {
        PopNote::CheckPoint { pop, invisible_ms, offsets: offsets.to_vec() }
    }

    fn first(ledger: &Ledger) -> Option<i64> {
        ledger.of_group("g").filter(|(pop, ..)| pop.topic == "orders").map(|(_, first, _)| first).min()
    }

    #[test]
    fn a_message_is_in_hand_until_it_is_acknowledged() {
        let mut ledger = Ledger::default();
        ledger.note(given(pop("orders", 1, 4), 60, &[4, 5, 7]));
        ledger.note(given(pop("orders", 2, 8), 60, &[8]));
        assert_eq!((first(&ledger), ledger.groups().len()), (Some(4), 1));
        ledger.note(PopNote::Acknowledged { pop: pop("orders", 1, 4), offsets: vec![4, 7] });
        assert_eq!((first(&ledger), ledger.of_group("g").count()), (Some(5), 2));
        // Extending the invisible time creates another check point and acknowledges the first one.
        ledger.note(given(pop("orders", 3, 5), 60, &[5]));
        ledger.note(PopNote::Acknowledged { pop: pop("orders", 1, 4), offsets: vec![5] });
        assert_eq!(first(&ledger), Some(5));
        ledger.note(PopNote::Acknowledged { pop: pop("orders", 3, 5), offsets: vec![5] });
        ledger.note(PopNote::Acknowledged { pop: pop("orders", 2, 8), offsets: vec![8] });
        assert_eq!((first(&ledger), ledger.len()), (None, 0));
    }

    #[test]
    fn a_message_that_came_back_is_in_hand_until_its_last_copy_is_acknowledged() {
        let mut ledger = Ledger::default();
        ledger.note(given(pop("orders", 1, 4), 60, &[4, 5]));
        ledger.is_due((3, 0), pop("orders", 1, 4), 60);
        ledger.revive(3, -1);
        assert!(ledger.revived().is_empty(), "the broker has not come to it");
        ledger.revive(3, 0);
        assert_eq!(ledger.revived(), [place("orders")].into());
        assert!(ledger.settle(&place("orders"), &[1].into()).is_empty());
        assert_eq!(first(&ledger), Some(4), "its copy waits");
        // The copy is popped, and is put back as well.
        ledger.note(given(pop("%RETRY%g_orders", 70, 0), 60, &[0]));
        ledger.is_due((1, 8), pop("%RETRY%g_orders", 70, 0), 60);
        ledger.revive(1, 8);
        assert_eq!(ledger.copies(&place("%RETRY%g_orders")), [0].into());
        assert_eq!(ledger.revived(), [place("orders")].into());
        ledger.settle_copies();
        assert!(ledger.copies(&place("%RETRY%g_orders")).is_empty(), "the next copy counts");
        assert!(ledger.settle(&place("orders"), &BTreeSet::new()).is_empty());
        assert_eq!((first(&ledger), ledger.len()), (None, 0));
    }

    #[test]
    fn check_points_of_what_is_acknowledged_take_no_room() {
        let mut ledger = Ledger::default();
        ledger.note(given(pop("orders", 1, 4), 60, &[4]));
        ledger.note(PopNote::Acknowledged { pop: pop("orders", 1, 4), offsets: vec![4] });
        ledger.is_due((3, 0), pop("orders", 1, 4), 60);
        assert_eq!(ledger.len(), 0);
    }

    #[test]
    fn a_closed_ledger_still_tells_who_pops() {
        let mut ledger = Ledger::default();
        ledger.note(given(pop("orders", 1, 4), 60, &[4]));
        ledger.close();
        ledger.note(given(Pop { group: "h".to_owned(), ..pop("orders", 2, 5) }, 60, &[5]));
        assert_eq!((ledger.len(), ledger.groups().len()), (0, 2));
    }

    #[test]
    fn a_check_point_that_is_written_again_is_not_done_with_by_the_first_one() {
        let mut ledger = Ledger::default();
        ledger.note(given(pop("orders", 1, 4), 60, &[4]));
        ledger.is_due((0, 0), pop("orders", 1, 4), 60);
        ledger.note(given(pop("orders", 1, 4), 70, &[4]));
        ledger.revive(0, 0);
        assert!(ledger.revived().is_empty());
        ledger.is_due((0, 5), pop("orders", 1, 4), 70);
        ledger.revive(0, 9);
        assert_eq!(ledger.revived().len(), 1);
    }

    #[test]
    fn what_was_popped_before_the_first_note_is_asked_for() {
        let mut ledger = Ledger::default();
        assert_eq!(ledger.settle(&place("orders"), &[1, 2].into()), [1, 2].into());
        ledger.recall(Popped { pop: pop("orders", 1, 4), invisible_ms: 60, offsets: vec![4, 5] });
        assert_eq!(ledger.settle(&place("orders"), &[1, 2].into()), [2].into());
        assert_eq!(first(&ledger), Some(4));
        assert!(ledger.settle(&place("orders"), &BTreeSet::new()).is_empty());
        assert_eq!(first(&ledger), None);
    }
}
