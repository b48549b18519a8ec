//! Reads and judges the ledger. Each line is `KIND NAME NUMBER PORT TIME`, with the port of the broker if it is known:
//!
//! | kind | name | meaning |
//! |---|---|---|
//! | `S`, `F` | topic | a send was acknowledged, or failed |
//! | `V` | topic | the message was rolled back or recalled |
//! | `U` | topic | a recall failed, so the message may or may not arrive |
//! | `C` | group | the message was consumed |
//! | `E` | | nothing more is sent or recalled |

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Each has a producer, and a group of the same name with two consumers.
pub const TOPICS: [&str; 5] = ["plain", "ordered", "transactional", "retried", "timed"];

/// The key of an ordered message is its number modulo this.
const KEYS: i64 = 8;

#[derive(Debug, Clone)]
pub struct Entry {
    kind: char,
    name: String,
    pub number: i64,
    pub port: u16,
    /// Milliseconds since 1970.
    pub at: i64,
}

/// Effect of a move on a group and on the producer of its topic. Times are milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cost {
    /// Longest time between two acknowledgements.
    pub pause: i64,
    pub failed_sends: usize,
    /// Longest time from an acknowledgement to the first delivery.
    pub delay: i64,
    pub repeated: usize,
    pub missing: usize,
}

#[derive(Debug, Clone)]
pub struct Book(Vec<Entry>);

fn topic_of(group: &str) -> &str {
    if ["broadcasting", "assigned", "popping"].contains(&group) { "plain" } else { group }
}

impl Book {
    pub fn parse(text: &str) -> Self {
        let entry = |line: &str| {
            let [kind, name, number, port, at] = line.split_whitespace().collect::<Vec<_>>()[..] else { return None };
            let (kind, name) = (kind.parse().ok()?, name.to_owned());
            Some(Entry { kind, name, number: number.parse().ok()?, port: port.parse().ok()?, at: at.parse().ok()? })
        };
        let lines = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));
        Self(lines.map(|line| entry(line).expect(line)).collect())
    }

    pub fn entries(&self, kind: char, name: &str) -> impl DoubleEndedIterator<Item = &Entry> {
        self.0.iter().filter(move |entry| entry.kind == kind && entry.name == name)
    }

    fn numbers(&self, kind: char, name: &str) -> BTreeSet<i64> {
        self.entries(kind, name).map(|entry| entry.number).collect()
    }

    /// Messages that were acknowledged in this time, and that the group still has to consume.
    pub fn missing(&self, group: &str, time: &Range<i64>) -> Vec<i64> {
        let topic = topic_of(group);
        let done = &(&self.numbers('C', group) | &self.numbers('V', topic)) | &self.numbers('U', topic);
        let sent = self.entries('S', topic).filter(|entry| time.contains(&entry.at));
        sent.map(|entry| entry.number).filter(|number| !done.contains(number)).collect()
    }

    /// Messages that the group consumed although they were rolled back or recalled.
    pub fn void(&self, group: &str) -> Vec<i64> {
        (&self.numbers('C', group) & &self.numbers('V', topic_of(group))).into_iter().collect()
    }

    /// Number of deliveries of other messages than the application's: the group used the other instance's offsets.
    pub fn foreign(&self, group: &str) -> usize {
        self.entries('C', group).filter(|entry| entry.number < 0).count()
    }

    /// Acknowledged messages that first arrived after a later one of their key.
    pub fn out_of_order(&self) -> Vec<i64> {
        let (mut unseen, mut highest) = (self.numbers('S', "ordered"), BTreeMap::new());
        let first = self.entries('C', "ordered").map(|entry| entry.number).filter(|number| unseen.remove(number));
        let is_late = |number: &i64| {
            let highest = highest.entry(number % KEYS).or_insert(*number);
            *highest = *number.max(highest);
            number < highest
        };
        first.filter(is_late).collect()
    }

    /// Highest number of messages that were sent to a group in this many milliseconds.
    pub fn most_sent_within(&self, group: &str, span: i64) -> usize {
        let times: Vec<i64> = self.entries('S', topic_of(group)).map(|entry| entry.at).collect();
        let from = |(place, first): (usize, &i64)| times[place..].partition_point(|at| *at < first + span);
        times.iter().enumerate().map(from).max().unwrap_or(0)
    }

    pub fn cost(&self, group: &str, time: &Range<i64>) -> Cost {
        let (mut first, mut repeated) = (BTreeMap::new(), 0);
        for entry in self.entries('C', group) {
            repeated += usize::from(first.contains_key(&entry.number) && time.contains(&entry.at));
            first.entry(entry.number).or_insert(entry.at);
        }
        let sent: Vec<&Entry> = self.entries('S', topic_of(group)).collect();
        let pairs = || sent.windows(2).filter(|pair| time.contains(&pair[1].at));
        Cost {
            pause: pairs().map(|pair| pair[1].at - pair[0].at).max().unwrap_or(0),
            failed_sends: self.entries('F', topic_of(group)).filter(|entry| time.contains(&entry.at)).count(),
            delay: pairs().filter_map(|pair| Some(first.get(&pair[1].number)? - pair[1].at)).max().unwrap_or(0),
            repeated,
            missing: self.missing(group, time).len(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_broken_promise_is_found() {
        let lines = ["S 0 1 10", "S 8 1 20", "F 9 0 30", "S 10 1 70", "S 11 1 71", "V 11 0 72"];
        let lines = lines.into_iter().chain(["C 8 1 80", "C 0 1 81", "C 0 1 82", "C 11 1 83", "C -2 1 84"]);
        let book = Book::parse(&lines.map(|line| line.replacen(' ', " ordered ", 1) + "\n").collect::<String>());
        assert_eq!([book.out_of_order(), book.missing("ordered", &(0..99)), book.void("ordered")], [[0], [10], [11]]);
        assert_eq!(book.foreign("ordered"), 1);
        assert_eq!([0, 11, 60].map(|span| book.most_sent_within("ordered", span)), [0, 2, 3]);
        let expected = Cost { pause: 50, failed_sends: 1, delay: 60, repeated: 1, missing: 1 };
        assert_eq!(book.cost("ordered", &(0..99)), expected);
    }
}
