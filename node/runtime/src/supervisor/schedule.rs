//! Decides when the topics of each stream are checked next.
//!
//! A stream is due when it appears, when one of its instances or their connection changes, when a switchover begins,
//! and one interval after a successful check. After a failed check it is due sooner: after 1 s, doubling up to the
//! interval. Pure: time comes from the caller.
//!
//! Nodes divide many new streams: each begins with its own share, and leaves to the next round those that have got
//! their partitions from another node meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use causeway_core::backoff::Backoff;
use causeway_core::ids::{NodeId, StreamId};
use causeway_core::link::Link;
use causeway_core::shared_map::SharedMap;
use causeway_core::state::State;
use causeway_core::stream::{DesiredState, Stream};
use tokio::time::Instant;

/// Pause after the first failure.
const FIRST_RETRY: Duration = Duration::from_secs(1);

/// More streams than this are checked at the same time, so that they share the answers of the brokers.
const MANY: usize = 64;

#[derive(Debug)]
pub struct Schedule {
    me: Option<NodeId>,
    interval: Duration,
    streams: BTreeMap<StreamId, Entry>,
    /// Streams that are not being checked, in their order.
    queue: BTreeSet<(Turn, Instant, StreamId)>,
    /// State that `streams` follow.
    seen: State,
    /// Time of the next check of all streams, if there are many.
    round: Option<Instant>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Turn {
    /// Not checked by this node yet.
    First,
    /// The same, without partitions, and in the share of another node.
    OfAnother,
    Again,
}

#[derive(Debug)]
struct Entry {
    /// [`State::connection_version`] of source and target at the last check.
    versions: [Option<u64>; 2],
    due: Instant,
    turn: Turn,
    looking: bool,
    failing: bool,
    retry: Backoff,
}

impl Entry {
    fn place(&self, id: StreamId) -> (Turn, Instant, StreamId) {
        (self.turn, self.due, id)
    }
}

impl Schedule {
    #[must_use]
    pub fn new(me: Option<NodeId>, interval: Duration) -> Self {
        Self { me, interval, streams: BTreeMap::new(), queue: BTreeSet::new(), seen: State::default(), round: None }
    }

    /// Follows the committed state. Returns the streams that need no more checks, because they are paused or deleted.
    pub fn follow(&mut self, view: &State, now: Instant) -> Vec<StreamId> {
        let (before, none) = (std::mem::replace(&mut self.seen, view.clone()), SharedMap::default());
        // A comparison needs the queues of both directions, also if one is paused.
        let runs = |stream: &&Stream| stream.desired == DesiredState::Running || stream.comparing_since().is_some();
        let ended = view.streams.changes_since(&before.streams).filter_map(|change| {
            let id = change.before.filter(runs)?.id;
            change.now.filter(runs).is_none_or(|stream| stream.id != id).then_some(id)
        });
        let gone: Vec<StreamId> = ended.collect();
        for id in &gone {
            if let Some(entry) = self.streams.remove(id) {
                self.queue.remove(&entry.place(*id));
            }
        }
        let known = if view.connects_like(&before) { &before.streams } else { &none };
        for Stream { id, spec, .. } in view.streams.changes_since(known).filter_map(|change| change.now.filter(runs)) {
            let versions = [spec.source_route(), spec.target_route()].map(|way| view.connection_version(way));
            let is_shared = view.streams.len() > MANY && view.partitions_of(*id).next().is_none();
            let turn = if is_shared && first_to_check(view, *id) != self.me { Turn::OfAnother } else { Turn::First };
            let retry = Backoff::new(FIRST_RETRY, self.interval);
            let new = Entry { versions, due: now, turn, looking: false, failing: false, retry };
            let entry = self.streams.entry(*id).or_insert(new);
            if entry.versions != versions {
                self.queue.remove(&entry.place(*id));
                (entry.versions, entry.due) = (versions, now);
                entry.retry.succeeded();
            }
            self.queue.extend((!entry.looking).then(|| entry.place(*id)));
        }
        let is_new = |link: &&Link| link.is_draining() && !before.link_by_id(link.id).is_some_and(Link::is_draining);
        for link in view.links.values().filter(is_new) {
            // Producers would wait for a queue that was added since the last check. Many checks would take longer.
            let streams = || view.selected_streams_from(link, &link.primary);
            if streams().nth(MANY).is_none() {
                streams().for_each(|stream| self.hasten(stream.id, now));
            }
        }
        gone
    }

    fn hasten(&mut self, id: StreamId, now: Instant) {
        let Some(entry) = self.streams.get_mut(&id) else { return };
        self.queue.remove(&entry.place(id));
        entry.due = now;
        self.queue.extend((!entry.looking).then(|| entry.place(id)));
    }

    /// Starts checks of streams that are due, at most `room` of them, longest due first. New streams go before all
    /// others, because they copy nothing until then.
    pub fn begin(&mut self, now: Instant, room: usize) -> Vec<StreamId> {
        let due = self.queue.iter().take_while(|(_, due, _)| *due <= now);
        let mut begun: Vec<StreamId> = due.take(room).map(|(.., id)| *id).collect();
        let round = self.round.filter(|round| *round > now && self.streams.len() > MANY);
        let next = *self.round.insert(round.unwrap_or(now + self.interval));
        begun.retain(|id| {
            let Some(entry) = self.streams.get_mut(id) else { return false };
            self.queue.remove(&entry.place(*id));
            let is_done = entry.turn == Turn::OfAnother && self.seen.partitions_of(*id).next().is_some();
            // A change during the check, or its failure, makes the stream due sooner.
            (entry.turn, entry.looking, entry.due) = (Turn::Again, !is_done, next);
            self.queue.extend(is_done.then(|| entry.place(*id)));
            !is_done
        });
        begun
    }

    /// Ends a check. Returns whether it is the first failure after a success.
    pub fn finish(&mut self, stream: StreamId, success: bool, now: Instant) -> bool {
        let Some(entry) = self.streams.get_mut(&stream) else { return false };
        self.queue.remove(&entry.place(stream));
        entry.looking = false;
        if success {
            entry.retry.succeeded();
        } else {
            entry.due = entry.due.min(now + entry.retry.failed());
        }
        self.queue.insert(entry.place(stream));
        !std::mem::replace(&mut entry.failing, !success) && !success
    }

    /// Time until the next check of a stream.
    #[must_use]
    pub fn due_in(&self, stream: StreamId, now: Instant) -> Option<Duration> {
        self.streams.get(&stream).map(|entry| entry.due.saturating_duration_since(now))
    }

    /// Time at which the next stream is due, ignoring those that are being checked.
    #[must_use]
    pub fn next_due(&self) -> Option<Instant> {
        self.queue.first().map(|(_, due, _)| *due)
    }
}

/// The node in whose share a stream is. Hashed, because the ids of streams can have any common factor.
fn first_to_check(view: &State, stream: StreamId) -> Option<NodeId> {
    view.nodes.keys().copied().min_by_key(|node| BuildHasherDefault::<DefaultHasher>::new().hash_one((node, stream)))
}

#[cfg(test)]
mod tests {
    use causeway_test_support::replica::Replica;
    use causeway_test_support::two_streams::{two_streams, with_topics};

    use super::*;

    const INTERVAL: Duration = Duration::from_secs(30);

    #[test]
    fn a_stream_is_due_when_it_appears_and_when_an_instance_changes() {
        let mut replica = Replica::with_partitions(0);
        let id = replica.stream();
        let start = Instant::now();
        let mut schedule = Schedule::new(None, INTERVAL);
        assert!(schedule.follow(&replica.state, start).is_empty());
        assert_eq!(schedule.begin(start, 8), [id]);
        assert!(schedule.begin(start, 8).is_empty(), "one look at a time");
        schedule.finish(id, true, start);
        assert_eq!(schedule.next_due(), Some(start + INTERVAL));

        replica.change_instance("hohhot");
        schedule.follow(&replica.state, start);
        assert_eq!(schedule.begin(start, 0), [], "no room");
        assert_eq!(schedule.begin(start, 1), [id]);
        replica.change_instance("hohhot");
        schedule.follow(&replica.state, start);
        schedule.finish(id, true, start);
        assert_eq!(schedule.begin(start, 1), [id], "a change during a look is looked at");
    }

    #[test]
    fn a_new_stream_goes_before_one_that_is_overdue() {
        let (mut whole, start) = (two_streams(), Instant::now());
        whole.streams.values_mut().for_each(|stream| stream.desired = DesiredState::Running);
        let ids: Vec<StreamId> = whole.streams.values().map(|stream| stream.id).collect();
        let (mut schedule, mut first) = (Schedule::new(None, INTERVAL), whole.clone());
        first.streams.retain(|_, stream| stream.id == ids[0]);
        schedule.follow(&first, start);
        assert_eq!(schedule.begin(start, 1), [ids[0]]);
        schedule.finish(ids[0], true, start);

        schedule.follow(&whole, start + INTERVAL * 3);
        assert_eq!(schedule.begin(start + INTERVAL * 3, 1), [ids[1]]);
    }

    #[test]
    fn failures_are_tried_again_with_a_doubling_pause_up_to_the_interval() {
        let replica = Replica::with_partitions(0);
        let id = replica.stream();
        let mut now = Instant::now();
        let mut schedule = Schedule::new(None, INTERVAL);
        schedule.follow(&replica.state, now);
        let mut pauses = Vec::new();
        for round in 0..7 {
            assert_eq!(schedule.begin(now, 1), [id]);
            assert_eq!(schedule.finish(id, false, now), round == 0, "the first failure is told apart");
            let due = schedule.next_due().unwrap();
            assert_eq!(schedule.due_in(id, now), Some(due - now));
            pauses.push((due - now).as_secs());
            now = due;
        }
        assert_eq!(pauses, [1, 2, 4, 8, 16, 30, 30]);
    }

    #[test]
    fn a_paused_stream_is_left_alone_and_looked_at_again_when_it_resumes() {
        let mut replica = Replica::with_partitions(0);
        let id = replica.stream();
        let now = Instant::now();
        let mut schedule = Schedule::new(None, INTERVAL);
        schedule.follow(&replica.state, now);
        assert_eq!(schedule.begin(now, 1), [id]);
        replica.pause();
        assert_eq!(schedule.follow(&replica.state, now), [id]);
        schedule.finish(id, false, now);
        assert_eq!(schedule.next_due(), None);
        replica.resume();
        schedule.follow(&replica.state, now);
        assert_eq!(schedule.begin(now, 1), [id]);
    }

    #[test]
    fn nodes_divide_new_streams_and_each_does_what_the_others_have_not_done() {
        let (mut found, now) = (with_topics(200).state, Instant::now());
        found.streams.retain(|_, stream| stream.link.is_some());
        let node = Replica::with_partitions(0).state.nodes[&NodeId(1)].clone();
        found.nodes = [1, 2].map(|id| (NodeId(id), node.clone())).into();
        let mut new = found.clone();
        new.partitions.clear();
        let [(mut one, of_one), (mut other, of_other)] = [1, 2].map(|id| {
            let mut schedule = Schedule::new(Some(NodeId(id)), INTERVAL);
            schedule.follow(&new, now);
            let begun = BTreeSet::from_iter(schedule.begin(now, 64));
            (schedule, begun)
        });
        assert_eq!((&of_one | &of_other).len(), 128);
        assert_eq!(other.begin(now, 200).len(), 136, "the first node may be down");
        one.follow(&found, now);
        let own = one.begin(now, 200).len();
        assert!(own < 64, "{own}");
        assert_eq!(one.begin(now + INTERVAL, 200).len(), 136 - own);
    }
}
