//! What a move cost an application, by its own journal.

use std::collections::BTreeMap;

use super::journal::Journal;
use super::regions::Moved;

/// Age of the oldest message that may be repeated after a move: consumers commit every 5 s, and the link takes 2 s.
const UNCOMMITTED: i64 = 7_000;

/// Times are in milliseconds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cost {
    /// Longest time between two acknowledgements.
    pub pause: i64,
    pub failed: usize,
    /// Time from the start of the move until the producer sends to the new primary.
    pub producer: i64,
    /// The same until both consumers receive from there.
    pub consumers: i64,
    /// Longest time between two deliveries.
    pub silence: i64,
    pub repeated: usize,
    /// Of these, the messages that were first delivered by the other instance. The rest comes from rebalancing.
    pub across: usize,
    /// Repeated messages that were neither uncommitted at the start nor sent while the group was on its way.
    pub unexpected: Vec<i64>,
}

/// Cost of a move that the application followed, counted up to the time `until`.
pub fn cost(journal: &Journal, moved: &Moved, until: i64) -> Cost {
    let period = moved.began..until;
    let longest = |mut times: Vec<i64>| {
        times.sort_unstable();
        let pairs = times.windows(2).filter(|pair| period.contains(&pair[1]));
        pairs.map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
    };
    let arrived = journal.consumers_arrived(moved.to, moved.began).expect("the consumers followed");
    let (mut first, mut repeated, mut across) = (BTreeMap::new(), Vec::new(), 0);
    for delivery in &journal.deliveries {
        let earlier = *first.entry(delivery.number).or_insert(delivery);
        if !std::ptr::eq(earlier, delivery) && period.contains(&delivery.at) {
            repeated.push(delivery.number);
            across += usize::from(earlier.site != delivery.site);
        }
    }
    let sent: BTreeMap<i64, i64> = journal.sends.iter().map(|send| (send.number, send.ended)).collect();
    let expected = moved.began - UNCOMMITTED..arrived + UNCOMMITTED;
    let is_expected = |number: &i64| sent.get(number).is_some_and(|at| expected.contains(at));
    Cost {
        pause: longest(journal.sends.iter().filter(|send| send.site.is_some()).map(|send| send.ended).collect()),
        failed: journal.sends.iter().filter(|send| send.site.is_none() && period.contains(&send.began)).count(),
        producer: journal.producer_arrived(moved.to, moved.began).expect("the producer followed") - moved.began,
        consumers: arrived - moved.began,
        silence: longest(journal.deliveries.iter().map(|delivery| delivery.at).collect()),
        repeated: repeated.len(),
        across,
        unexpected: repeated.into_iter().filter(|number| !is_expected(number)).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::journal::{Delivery, Send};
    use super::super::regions::Move;
    use super::*;
    use crate::soak::links::fixture::Site::{Source, Target};

    #[test]
    fn old_messages_are_not_expected_again() {
        let sends = [(Some(Source), 1), (Some(Source), 19), (None, 21), (Some(Target), 24), (Some(Target), 25)];
        let sends =
            (0..).zip(sends).map(|(number, (site, at))| Send { number, site, began: at * 1000, ended: at * 1000 });
        let deliveries =
            [(0, Source, 0, 1), (1, Source, 1, 19), (0, Target, 0, 26), (1, Target, 1, 27), (3, Target, 0, 28)];
        let deliveries =
            deliveries.map(|(number, site, consumer, at)| Delivery { number, site, consumer, at: at * 1000 });
        let journal = Journal { sends: sends.collect(), deliveries: deliveries.to_vec(), is_complete: true };
        let found = cost(&journal, &Moved { how: Move::Failover, to: Target, began: 20_000, opened: 22_000 }, 99_000);
        let (pause, producer, consumers, silence) = (5_000, 4_000, 7_000, 7_000);
        assert_eq!(
            found,
            Cost { pause, failed: 1, producer, consumers, silence, repeated: 2, across: 2, unexpected: vec![0] }
        );
        assert_eq!(journal.missing(), [4]);
    }
}
