//! Compares orders with what was sent, as they arrive.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::order::{Lane, Order};

/// Number of orders by lane.
pub(crate) type Counts = BTreeMap<Lane, u64>;

/// Missing orders of a lane that are kept by number; the rest are only counted.
const MISSING_LIMIT: usize = 10_000;

/// Differences that are described.
const EXAMPLES: usize = 8;

/// Result of the comparison so far.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Verdict {
    /// Copies that are identical and in order.
    pub(crate) verified: u64,
    /// Orders behind the last copy of their lane. The ledger counts them.
    pub(crate) not_copied_yet: u64,
    /// Orders that did not arrive although a later one did.
    pub(crate) missing: u64,
    pub(crate) doubled: u64,
    /// Copies that arrived after later ones.
    pub(crate) out_of_order: u64,
    /// Copies that differ from the order in at least one byte.
    pub(crate) altered: u64,
    /// Descriptions of the first differences.
    pub(crate) examples: Vec<String>,
}

impl Verdict {
    /// Returns true if all copies so far are right.
    #[must_use]
    pub(crate) fn is_clean(&self) -> bool {
        self.missing == 0 && self.doubled == 0 && self.out_of_order == 0 && self.altered == 0
    }
}

/// State of the comparison, by lane.
#[derive(Debug, Default)]
pub(crate) struct Comparison {
    next: Counts,
    missing: BTreeMap<Lane, BTreeSet<u64>>,
    verdict: Verdict,
}

impl Comparison {
    /// Compares one parsed message. Messages have to come in the order of their queue.
    pub(crate) fn add(&mut self, parsed: Result<Order, String>) {
        let order = match parsed {
            Ok(order) => order,
            Err(reason) => {
                self.verdict.altered += 1;
                return self.example(reason);
            }
        };
        let next = self.next.entry(order.lane).or_default();
        let expected = *next;
        if order.sequence >= expected {
            *next = order.sequence + 1;
            self.verdict.verified += 1;
            if order.sequence > expected {
                self.miss(order.lane, expected, order.sequence);
            }
            return;
        }
        let arrived_late = self.missing.get_mut(&order.lane).is_some_and(|missing| missing.remove(&order.sequence));
        if arrived_late {
            self.verdict.missing -= 1;
            self.verdict.out_of_order += 1;
            self.example(format!("order {order} arrived after later ones"));
        } else {
            self.verdict.doubled += 1;
            self.example(format!("order {order} arrived twice"));
        }
    }

    fn miss(&mut self, lane: Lane, from: u64, to: u64) {
        let missing = self.missing.entry(lane).or_default();
        let room = MISSING_LIMIT.saturating_sub(missing.len());
        missing.extend((from..to).take(room));
        self.verdict.missing += to - from;
        let [first, last] = [from, to - 1].map(|sequence| Order { lane, sequence });
        self.example(format!("orders {first} to {last} are missing"));
    }

    /// Number of sent orders behind the last one that arrived in their lane.
    pub(crate) fn behind<'a>(&self, sent: impl Iterator<Item = (&'a Lane, &'a u64)>) -> u64 {
        sent.map(|(lane, sent)| sent.saturating_sub(self.next.get(lane).copied().unwrap_or_default())).sum()
    }

    #[must_use]
    pub(crate) fn verdict(&self) -> &Verdict {
        &self.verdict
    }

    fn example(&mut self, text: String) {
        if self.verdict.examples.len() < EXAMPLES {
            self.verdict.examples.push(text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::place::Place;

    const LANE: Lane = Lane { origin: Place::Qingdao, queue: 0 };

    fn judged(sequences: &[u64], sent: u64) -> Verdict {
        let mut comparison = Comparison::default();
        for sequence in sequences {
            comparison.add(Ok(Order { lane: LANE, sequence: *sequence }));
        }
        Verdict { not_copied_yet: comparison.behind([(&LANE, &sent)].into_iter()), ..comparison.verdict }
    }

    #[test]
    fn every_seeded_fault_is_found() {
        assert!(judged(&[0, 1, 2, 3], 4).is_clean());
        let lost = judged(&[0, 1, 3], 4);
        assert_eq!((lost.missing, lost.doubled, lost.out_of_order), (1, 0, 0));
        let slow = judged(&[0, 1], 4);
        assert_eq!((slow.not_copied_yet, slow.missing), (2, 0));
        let doubled = judged(&[0, 1, 1, 2, 3], 4);
        assert_eq!((doubled.missing, doubled.doubled, doubled.out_of_order), (0, 1, 0));
        let swapped = judged(&[0, 2, 1, 3], 4);
        assert_eq!((swapped.missing, swapped.doubled, swapped.out_of_order), (0, 0, 1));
        let mut comparison = Comparison::default();
        let mut body = Order { lane: LANE, sequence: 0 }.body();
        body[100] ^= 1;
        comparison.add(Order::parse(&body));
        assert_eq!(comparison.verdict().altered, 1);
    }
}
