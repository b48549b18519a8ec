//! Accounts for every acknowledged order: whether both regions have it, and whether the group has consumed it.

use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::Serialize;

use crate::comparison::{Comparison, Counts, Verdict};
use crate::order::{Lane, Order};
use crate::place::Place;

/// The ledger at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Account {
    /// Orders that a broker acknowledged.
    pub(crate) sent: u64,
    #[serde(flatten)]
    pub(crate) verdict: Verdict,
    /// Orders that only the old primary has, and that wait for a decision.
    pub(crate) stranded: u64,
    /// Orders that the group has received at least once.
    pub(crate) consumed: u64,
    pub(crate) not_consumed_yet: u64,
    /// Orders that the group did not receive although it received a later one.
    pub(crate) skipped: u64,
    /// Deliveries of orders that the group had received before. A failover causes some.
    pub(crate) repeated: u64,
}

impl Account {
    /// Orders that both regions have.
    pub(crate) fn copied(&self) -> u64 {
        self.sent.saturating_sub(self.verdict.not_copied_yet + self.stranded + self.verdict.missing)
    }

    pub(crate) fn is_clean(&self) -> bool {
        self.verdict.is_clean() && self.skipped == 0
    }

    /// True if each order has one exact copy, and was consumed.
    pub(crate) fn is_whole(&self) -> bool {
        self.is_clean() && self.verdict.verified == self.sent && self.consumed == self.sent
    }
}

/// State of the orders that only the standby has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    /// The link is still to copy them.
    Pending,
    Stranded,
    /// The link has nothing left to copy.
    Missing,
}

/// Shared by the producer and all readers.
#[derive(Debug, Default)]
pub(crate) struct Ledger(Mutex<Books>);

#[derive(Debug, Default)]
struct Books {
    sent: Counts,
    /// Orders in the region that acknowledged them. A copy that came back would be doubled here.
    originals: Comparison,
    /// Orders in the other region.
    copies: Comparison,
    deliveries: Comparison,
}

impl Ledger {
    /// Number of acknowledged orders by lane.
    pub(crate) fn sent(&self) -> Counts {
        self.books().sent.clone()
    }

    pub(crate) fn next_sequence(&self, lane: Lane) -> u64 {
        self.books().sent.get(&lane).copied().unwrap_or_default()
    }

    pub(crate) fn acknowledged(&self, lane: Lane, count: u64) {
        *self.books().sent.entry(lane).or_default() += count;
    }

    /// Notes a message of a region. They have to come in the order of their queue.
    pub(crate) fn stored(&self, place: Place, body: &[u8]) {
        let (order, mut books) = (Order::parse(body), self.books());
        if order.as_ref().is_ok_and(|order| order.lane.origin == place) {
            books.originals.add(order);
        } else {
            books.copies.add(order);
        }
    }

    pub(crate) fn consumed(&self, body: &[u8]) {
        let order = Order::parse(body);
        self.books().deliveries.add(order);
    }

    /// Number of orders that this region acknowledged, and that are behind the last copy.
    pub(crate) fn only_at(&self, place: Place) -> u64 {
        self.books().only_at(place)
    }

    /// True if these orders were all read back in both regions, and consumed.
    pub(crate) fn covers(&self, sent: &Counts) -> bool {
        let books = self.books();
        [&books.originals, &books.copies, &books.deliveries].iter().all(|seen| seen.behind(sent.iter()) == 0)
    }

    pub(crate) fn account(&self, standby: Place, fate: Fate) -> Account {
        let books = self.books();
        let (originals, deliveries) = (books.originals.verdict(), books.deliveries.verdict());
        let mut verdict = books.copies.verdict().clone();
        verdict.missing += originals.missing;
        verdict.doubled += originals.doubled;
        verdict.out_of_order += originals.out_of_order;
        verdict.examples.extend_from_slice(&originals.examples);
        verdict.not_copied_yet = books.only_at(standby.other());
        let mut stranded = 0;
        *match fate {
            Fate::Pending => &mut verdict.not_copied_yet,
            Fate::Stranded => &mut stranded,
            Fate::Missing => &mut verdict.missing,
        } += books.only_at(standby);
        let (sent, skipped) = (books.sent.values().sum::<u64>(), deliveries.missing);
        let not_consumed_yet = books.deliveries.behind(books.sent.iter());
        let consumed = sent.saturating_sub(not_consumed_yet + skipped);
        Account { sent, verdict, stranded, consumed, not_consumed_yet, skipped, repeated: deliveries.doubled }
    }

    fn books(&self) -> MutexGuard<'_, Books> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Books {
    fn only_at(&self, place: Place) -> u64 {
        self.copies.behind(self.sent.iter().filter(|(lane, _)| lane.origin == place))
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;
    use crate::place::Place::{Hohhot, Qingdao};

    fn bodies(origin: Place, sequences: Range<u64>) -> impl Iterator<Item = Vec<u8>> {
        sequences.map(move |sequence| Order { lane: Lane { origin, queue: 0 }, sequence }.body())
    }

    /// Qingdao took ten orders and copied six, the group had consumed five, and Hohhot took three more.
    fn after_a_failover(resumed_at: u64) -> Ledger {
        let ledger = Ledger::default();
        ledger.acknowledged(Lane { origin: Qingdao, queue: 0 }, 10);
        ledger.acknowledged(Lane { origin: Hohhot, queue: 0 }, 3);
        bodies(Qingdao, 0..10).for_each(|body| ledger.stored(Qingdao, &body));
        bodies(Qingdao, 0..6).chain(bodies(Hohhot, 0..3)).for_each(|body| ledger.stored(Hohhot, &body));
        let delivered = bodies(Qingdao, 0..5).chain(bodies(Qingdao, resumed_at..6)).chain(bodies(Hohhot, 0..3));
        delivered.for_each(|body| ledger.consumed(&body));
        ledger
    }

    fn bring_back(ledger: &Ledger) -> Account {
        bodies(Hohhot, 0..3).for_each(|body| ledger.stored(Qingdao, &body));
        for body in bodies(Qingdao, 6..10) {
            ledger.stored(Hohhot, &body);
            ledger.consumed(&body);
        }
        ledger.account(Qingdao, Fate::Pending)
    }

    #[test]
    fn stranded_orders_keep_the_ledger_open_until_they_are_copied_and_consumed() {
        let ledger = after_a_failover(3);
        let account = ledger.account(Qingdao, Fate::Stranded);
        assert_eq!((account.copied(), account.verdict.not_copied_yet, account.stranded), (6, 3, 4));
        assert_eq!((account.consumed, account.not_consumed_yet, account.repeated), (9, 4, 2));
        assert!(account.is_clean() && !account.is_whole() && !ledger.covers(&ledger.sent()));
        let dropped = ledger.account(Qingdao, Fate::Missing);
        assert_eq!((dropped.stranded, dropped.verdict.missing, dropped.is_clean()), (0, 4, false));
        assert!(bring_back(&ledger).is_whole() && ledger.covers(&ledger.sent()));
    }

    #[test]
    fn an_offset_that_is_too_far_and_a_copy_that_comes_back_are_found() {
        let skipping = bring_back(&after_a_failover(6));
        assert_eq!((skipping.skipped, skipping.consumed, skipping.is_whole()), (1, 12, false));
        let ledger = after_a_failover(5);
        bodies(Qingdao, 0..1).for_each(|body| ledger.stored(Qingdao, &body));
        let looping = bring_back(&ledger);
        assert_eq!((looping.verdict.doubled, looping.is_whole()), (1, false));
    }
}
