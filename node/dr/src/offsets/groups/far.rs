//! Decides which offsets are read from a broker in another region that has a large table, and no node beside it.
//!
//! | read | when |
//! |---|---|
//! | the offsets of groups that are behind, because only these can advance | every 2 s; less often while one stands still |
//! | an offset at the target | before it is written, and afterwards |
//! | the whole table | every 30 s; when the link, a stream or a home changes; when a single offset is not as expected |

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Duration;

use causeway_core::link::GroupTopic;
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::QueueId;
use causeway_replication::clock;
use tokio::time::Instant;

use super::tables::OffsetTables;
use super::{Compared, Ends, Scope, TopicQueue};

/// Counted on the wall clock, so that all links of a node share one reading.
const WHOLE_EVERY_MS: i64 = 30_000;

/// Consumers commit every 5 s.
const PAUSE: Duration = Duration::from_secs(2);

/// An offset that has stood still is read again after this part of that time.
const STANDING_PARTS: u32 = 6;

/// Full name of a group, and a queue.
pub(in crate::offsets) type GroupQueue = (String, TopicQueue);

#[derive(Debug, Default)]
pub(super) struct Far {
    /// Brokers whose tables are costly, each with the period in which it was last read as a whole.
    whole_in: BTreeMap<String, i64>,
    /// Those of which the last reading has covered only some offsets.
    partial: BTreeSet<String>,
    /// Offsets for the next reading.
    wanted: BTreeSet<GroupQueue>,
    behind: BTreeMap<GroupQueue, Standing>,
    listed_at: Option<Instant>,
}

#[derive(Debug, Clone, Copy)]
struct Standing {
    offset: i64,
    since: Instant,
    read_at: Instant,
}

pub(super) fn period() -> i64 {
    clock::now().0 / WHOLE_EVERY_MS
}

impl Far {
    pub(super) fn want_whole(&mut self) {
        self.whole_in.clear();
    }

    pub(super) fn want(&mut self, offsets: impl IntoIterator<Item = GroupQueue>) {
        self.wanted.extend(offsets.into_iter().filter(|(_, place)| self.whole_in.contains_key(&place.queue.broker)));
    }

    /// The offsets to read at a broker; none for all.
    pub(super) fn take(&mut self, broker: &str, period: i64) -> Option<Vec<GroupQueue>> {
        let wanted = self.wanted.extract_if(.., |(_, place)| place.queue.broker == broker).collect();
        (self.whole_in.get(broker) == Some(&period)).then_some(wanted)
    }

    pub(super) fn note_partial(&mut self, broker: &str) {
        self.partial.insert(broker.to_owned());
    }

    /// `period` is set if the table was read, and is costly.
    pub(super) fn note_whole(&mut self, broker: &str, period: Option<i64>) {
        self.partial.remove(broker);
        self.whole_in.remove(broker);
        self.whole_in.extend(period.map(|period| (broker.to_owned(), period)));
    }

    /// True if the offset may have changed unnoticed since the last comparison.
    pub(super) fn is_unsure(&self, place: &TopicQueue) -> bool {
        self.partial.contains(&place.queue.broker)
    }

    /// True if work that was last done `at` is due again. It reads other tables of the broker, so with costly ones all
    /// links do it at the same time.
    pub(super) fn is_turn(&self, at: Instant, every: Duration) -> bool {
        let is_next_period = || self.whole_in.values().any(|last| *last != period()) && period() % 2 == 0;
        match self.whole_in.is_empty() {
            true => at.elapsed() >= every,
            false => at.elapsed() >= every * 2 || at.elapsed() >= every / 2 && is_next_period(),
        }
    }

    fn is_listing_due(&self) -> bool {
        !self.whole_in.is_empty() && self.listed_at.is_none_or(|at| at.elapsed() >= PAUSE)
    }

    /// Takes all offsets that are behind now, and wants those that are due.
    fn follow(&mut self, behind: Vec<(GroupQueue, i64)>) {
        let (now, mut before, mut due) = (Instant::now(), std::mem::take(&mut self.behind), Vec::new());
        for (place, offset) in behind {
            let known = before.remove(&place).filter(|known| known.offset == offset);
            let mut standing = known.unwrap_or(Standing { offset, since: now, read_at: now });
            if standing.read_at.elapsed() >= standing.since.elapsed() / STANDING_PARTS {
                standing.read_at = now;
                due.push(place.clone());
            }
            self.behind.insert(place, standing);
        }
        self.listed_at = Some(now);
        self.want(due);
    }
}

impl Compared {
    /// To be called before these offsets are written at the target. Returns the full names of the groups that must not
    /// be, because they may have changed since they were compared.
    pub(in crate::offsets) async fn changed_at_target(
        &mut self,
        ends: &Ends,
        offsets: Vec<GroupQueue>,
    ) -> BTreeSet<String> {
        self.target.far.want(offsets.iter().cloned());
        self.target.changed_among(&ends.target, offsets).await
    }
}

/// Has the next reading of the source cover the groups that are behind in the `compared` queues.
pub(super) fn want_behind(source: &mut OffsetTables, ends: &Ends, scope: &Scope<'_>, compared: &HashSet<u64>) {
    if !source.far.is_listing_due() {
        return;
    }
    let (view, link, (from, to), mut behind) = (scope.view, scope.link, scope.way, BTreeMap::new());
    for stream in view.streams_of_link(&link.spec.name) {
        let (Some(member), is_read) = (&stream.link, stream.spec.source.instance == *from) else { continue };
        let topic = if is_read { &stream.spec.source.topic } else { &stream.spec.target.topic };
        for full in source.readers(topic) {
            let Some(group) = ends.source_names.own(full).filter(|group| scope.selects(group)) else { continue };
            // The link itself advances a group that consumes at the other end.
            let home = link.homes.get(&GroupTopic { group, topic: member.topic.clone() });
            let Some(offsets) = source.groups.get(full).filter(|_| home != Some(to)) else { continue };
            // One key serves all queues: this runs for each of them every few seconds.
            let mut place = TopicQueue { topic: topic.clone(), queue: QueueId { broker: String::new(), queue: 0 } };
            for (broker, queue, end) in queue_ends(view, stream, is_read) {
                broker.clone_into(&mut place.queue.broker);
                place.queue.queue = queue;
                if let Some(offset) = offsets.get(&place).filter(|offset| **offset < end)
                    && compared.contains(&place.digest())
                {
                    behind.insert((full.clone(), place.clone()), *offset);
                }
            }
        }
    }
    source.far.follow(Vec::from_iter(behind));
}

/// Broker, number and end of each queue that a stream reads, or of each that it writes, as far as it has seen them.
fn queue_ends<'a>(view: &'a State, stream: &Stream, is_read: bool) -> impl Iterator<Item = (&'a str, u32, i64)> {
    view.partitions_of(stream.id).filter_map(move |(id, partition)| {
        let checkpoint = partition.checkpoint.as_ref()?;
        Some(match is_read {
            true => (partition.source_broker(id), id.source.queue, checkpoint.source_next),
            false => (partition.target.broker.as_str(), partition.target.queue, checkpoint.target_next),
        })
    })
}

#[cfg(test)]
mod tests {
    use causeway_test_support::replica::queue;
    use tokio::time::advance;

    use super::*;

    fn place() -> GroupQueue {
        ("billing".to_owned(), TopicQueue { topic: "orders".to_owned(), queue: queue(0) })
    }

    #[tokio::test(start_paused = true)]
    async fn an_offset_is_read_less_often_while_it_stands_still() {
        let (mut far, broker) = (Far::default(), queue(0).broker);
        far.note_whole(&broker, Some(1));
        let mut reads = async |seconds: u64, offset: &dyn Fn(u64) -> i64| {
            let mut reads = 0;
            for second in (0..seconds).step_by(2) {
                far.follow(vec![(place(), offset(second))]);
                reads += far.take(&broker, 1).unwrap().len();
                advance(PAUSE).await;
            }
            reads
        };
        assert_eq!(reads(60, &|second| (second / 6).cast_signed()).await, 30);
        assert_eq!(reads(12, &|_| 20).await, 6);
        assert!((5..25).contains(&reads(600, &|_| 20).await));
        assert_eq!(reads(12, &|_| 21).await, 6);
    }

    #[test]
    fn a_table_is_read_as_a_whole_once_in_a_period_and_always_if_it_is_cheap() {
        let (mut far, broker) = (Far::default(), queue(0).broker);
        assert_eq!(far.take(&broker, 1), None);
        far.note_whole(&broker, Some(1));
        far.want([place()]);
        assert_eq!([1, 1, 2].map(|period| far.take(&broker, period)), [Some(vec![place()]), Some(Vec::new()), None]);
        far.note_whole(&broker, None);
        assert_eq!(far.take(&broker, 1), None);
    }
}
