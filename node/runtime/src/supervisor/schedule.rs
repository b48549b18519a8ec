//! Decides when the topics of each stream are checked next.
//!
//! A stream is due when it appears, when one of its instances or their connection changes, and one interval after a
//! successful check. After a failed check it is due sooner: after 1 s, doubling up to the interval. Pure: time comes
//! from the caller.

use std::collections::BTreeMap;
use std::time::Duration;

use causeway_core::backoff::Backoff;
use causeway_core::ids::StreamId;
use causeway_core::state::State;
use causeway_core::stream::{DesiredState, StreamSpec};
use tokio::time::Instant;

/// Pause after the first failure.
const FIRST_RETRY: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct Schedule {
    interval: Duration,
    streams: BTreeMap<StreamId, Entry>,
}

#[derive(Debug)]
struct Entry {
    /// [`State::connection_version`] of source and target at the last check.
    versions: [Option<u64>; 2],
    due: Instant,
    /// False until its first check begins.
    was_checked: bool,
    looking: bool,
    failing: bool,
    retry: Backoff,
}

impl Schedule {
    #[must_use]
    pub fn new(interval: Duration) -> Self {
        Self { interval, streams: BTreeMap::new() }
    }

    /// Follows the committed state. Returns the streams that need no more checks, because they are paused or deleted.
    pub fn follow(&mut self, view: &State, now: Instant) -> Vec<StreamId> {
        let running = view.streams.values().filter(|stream| stream.desired == DesiredState::Running);
        let versions =
            |spec: &StreamSpec| [spec.source_route(), spec.target_route()].map(|way| view.connection_version(way));
        let mut wanted: BTreeMap<StreamId, [Option<u64>; 2]> =
            running.map(|stream| (stream.id, versions(&stream.spec))).collect();
        let mut gone = Vec::new();
        self.streams.retain(|id, entry| match wanted.remove(id) {
            None => {
                gone.push(*id);
                false
            }
            Some(versions) => {
                if entry.versions != versions {
                    (entry.versions, entry.due) = (versions, now);
                    entry.retry.succeeded();
                }
                true
            }
        });
        for (id, versions) in wanted {
            self.streams.insert(
                id,
                Entry {
                    versions,
                    due: now,
                    was_checked: false,
                    looking: false,
                    failing: false,
                    retry: Backoff::new(FIRST_RETRY, self.interval),
                },
            );
        }
        gone
    }

    /// Starts checks of streams that are due, at most `room` of them, longest due first. New streams go before all
    /// others, because they copy nothing until then.
    pub fn begin(&mut self, now: Instant, room: usize) -> Vec<StreamId> {
        if room == 0 {
            return Vec::new();
        }
        let mut due: Vec<_> = self.streams.iter_mut().filter(|(_, entry)| !entry.looking && entry.due <= now).collect();
        due.sort_by_key(|(_, entry)| (entry.was_checked, entry.due));
        let begun = due.into_iter().take(room).map(|(id, entry)| {
            (entry.was_checked, entry.looking) = (true, true);
            // A change during the check makes the stream due again. Otherwise the end of the check sets the time.
            entry.due = now + self.interval;
            *id
        });
        begun.collect()
    }

    /// Ends a check. Returns whether it is the first failure after a success.
    pub fn finish(&mut self, stream: StreamId, success: bool, now: Instant) -> bool {
        let Some(entry) = self.streams.get_mut(&stream) else { return false };
        entry.looking = false;
        if success {
            entry.failing = false;
            entry.retry.succeeded();
            return false;
        }
        entry.due = entry.due.min(now + entry.retry.failed());
        !std::mem::replace(&mut entry.failing, true)
    }

    /// Time until the next check of a stream.
    #[must_use]
    pub fn due_in(&self, stream: StreamId, now: Instant) -> Option<Duration> {
        self.streams.get(&stream).map(|entry| entry.due.saturating_duration_since(now))
    }

    /// Time at which the next stream is due, ignoring those that are being checked.
    #[must_use]
    pub fn next_due(&self) -> Option<Instant> {
        self.streams.values().filter(|entry| !entry.looking).map(|entry| entry.due).min()
    }
}

#[cfg(test)]
mod tests {
    use causeway_test_support::replica::Replica;
    use causeway_test_support::two_streams::two_streams;

    use super::*;

    const INTERVAL: Duration = Duration::from_secs(30);

    #[test]
    fn a_stream_is_due_when_it_appears_and_when_an_instance_changes() {
        let mut replica = Replica::with_partitions(0);
        let id = replica.stream();
        let start = Instant::now();
        let mut schedule = Schedule::new(INTERVAL);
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
        let (mut schedule, mut first) = (Schedule::new(INTERVAL), whole.clone());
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
        let mut schedule = Schedule::new(INTERVAL);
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
        let mut schedule = Schedule::new(INTERVAL);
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
}
