//! The entries of one queue between reading and delivery: which events may be sent next, and how far all are done.
//!
//! Events with the same order key form a line. A line has one batch in flight, and lines go side by side.

use std::any::Any;
use std::collections::{HashMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use causeway_core::bus::Position;
use tokio::time::Instant;

/// Memory of an entry besides its event, in bytes.
const ENTRY_BYTES: usize = 128;

/// The line of an event. Those without one have no order, and any number of batches in flight.
pub(super) type Line = Option<u64>;

/// One step in a queue.
pub(super) struct Entry<E> {
    pub(super) content: Content<E>,
    pub(super) bytes: usize,
    pub(super) after: Position,
    /// Keeps what was read in the node's budget until this entry is passed.
    pub(super) memory: Option<Arc<dyn Any + Send + Sync>>,
}

impl<E> Entry<E> {
    pub(super) fn new(content: Content<E>, after: Position) -> Self {
        Self { content, bytes: 0, after, memory: None }
    }
}

pub(super) enum Content<E> {
    /// Messages that the pattern left out, if any.
    Filtered(u64),
    Missing(Range<i64>),
    Event(Line, E),
}

/// Events of one line, and the numbers of their entries.
pub(super) struct Batch<E> {
    pub(super) line: Line,
    pub(super) numbers: Vec<u64>,
    pub(super) events: Vec<E>,
}

/// Entries that are done, with all before them.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Passed {
    pub(super) after: Position,
    pub(super) filtered: u64,
    pub(super) missing: Vec<Range<i64>>,
}

struct Waiting<E> {
    number: u64,
    since: Instant,
    event: E,
}

pub(super) struct Backlog<E> {
    /// The content of an event's entry is true once it is done.
    entries: VecDeque<Entry<bool>>,
    /// Number of the first entry.
    first: u64,
    bytes: usize,
    /// Also has the empty lines with a batch in flight.
    lines: HashMap<Line, VecDeque<Waiting<E>>>,
    /// Lines that have events and may begin a batch.
    ready: VecDeque<Line>,
    /// No entry from this number on is begun or passed.
    end: u64,
}

impl<E> Backlog<E> {
    pub(super) fn new() -> Self {
        let (entries, lines, ready) = Default::default();
        Self { entries, first: 0, bytes: 0, lines, ready, end: u64::MAX }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Number of the next entry.
    fn next_number(&self) -> u64 {
        self.first.saturating_add(self.entries.len().try_into().unwrap_or(u64::MAX))
    }

    /// Messages that are left out in a row share one entry.
    pub(super) fn push(&mut self, Entry { content, bytes, after, memory }: Entry<E>) {
        let content = match content {
            Content::Filtered(more) => match self.entries.back_mut() {
                Some(Entry { content: Content::Filtered(count), after: last, .. }) => {
                    return (*count, *last) = (*count + more, after);
                }
                _ => Content::Filtered(more),
            },
            Content::Missing(offsets) => Content::Missing(offsets),
            Content::Event(line, event) => {
                let waiting = Waiting { number: self.next_number(), since: Instant::now(), event };
                let begin = || {
                    self.ready.push_back(line);
                    VecDeque::new()
                };
                self.lines.entry(line).or_insert_with(begin).push_back(waiting);
                Content::Event(line, false)
            }
        };
        self.bytes += bytes + ENTRY_BYTES;
        self.entries.push_back(Entry { content, bytes: bytes + ENTRY_BYTES, after, memory });
    }

    /// The ready lines, each with the time at which its batch is due.
    fn due(&self, size: usize, linger: Duration) -> impl Iterator<Item = (usize, Instant)> {
        self.ready.iter().enumerate().filter_map(move |(place, line)| {
            let waiting = self.lines.get(line)?;
            let first = waiting.front().filter(|first| first.number < self.end)?;
            Some((place, if waiting.len() < size { first.since + linger } else { first.since }))
        })
    }

    /// Time at which [`Self::take`] has a batch.
    pub(super) fn due_at(&self, size: usize, linger: Duration) -> Option<Instant> {
        self.due(size, linger).map(|(_, at)| at).min()
    }

    /// Takes up to `size` events of a line. Fewer are taken when the first has waited for `linger`.
    pub(super) fn take(&mut self, size: usize, linger: Duration) -> Option<Batch<E>> {
        let now = Instant::now();
        let (place, _) = self.due(size, linger).find(|(_, at)| *at <= now)?;
        let line = self.ready.remove(place)?;
        let (waiting, end) = (self.lines.get_mut(&line)?, self.end);
        let taken = std::iter::from_fn(|| waiting.pop_front_if(|next| next.number < end)).take(size);
        let (numbers, events) = taken.map(|taken| (taken.number, taken.event)).unzip();
        if line.is_none() {
            self.free(line);
        }
        Some(Batch { line, numbers, events })
    }

    fn free(&mut self, line: Line) {
        match self.lines.get(&line) {
            Some(waiting) if !waiting.is_empty() => self.ready.push_back(line),
            _ => drop(self.lines.remove(&line)),
        }
    }

    /// Ends a batch, of which the entries with these numbers are done.
    pub(super) fn finish(&mut self, line: Line, done: &[u64]) {
        self.set_done(done);
        if line.is_some() {
            self.free(line);
        }
    }

    pub(super) fn set_done(&mut self, done: &[u64]) {
        for place in done.iter().filter_map(|number| usize::try_from(number.checked_sub(self.first)?).ok()) {
            if let Some(Entry { content: Content::Event(_, is_done), .. }) = self.entries.get_mut(place) {
                *is_done = true;
            }
        }
    }

    /// Holds back an entry and all later ones. False if an earlier one is held back already.
    pub(super) fn end_before(&mut self, number: u64) -> bool {
        let is_first = number < self.end;
        self.end = self.end.min(number);
        is_first
    }

    /// True if all entries before the held back one are passed.
    pub(super) fn has_ended(&self) -> bool {
        self.first >= self.end
    }

    /// Removes the first entries, as far as they are done.
    pub(super) fn pass(&mut self) -> Option<Passed> {
        let (mut after, mut filtered, mut missing) = (None, 0, Vec::new());
        while !self.has_ended()
            && let Some(entry) = self.entries.pop_front_if(|entry| !matches!(entry.content, Content::Event(_, false)))
        {
            (self.first, self.bytes, after) = (self.first + 1, self.bytes - entry.bytes, Some(entry.after));
            match entry.content {
                Content::Filtered(count) => filtered += count,
                Content::Missing(offsets) => missing.push(offsets),
                Content::Event(..) => {}
            }
        }
        Some(Passed { after: after?, filtered, missing })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::ZERO;

    /// An event for each line, which is its offset.
    fn with(lines: &[Line]) -> Backlog<i64> {
        let mut backlog = Backlog::new();
        for (offset, line) in (0..).zip(lines) {
            backlog.push(Entry::new(Content::Event(*line, offset), Position::at(offset + 1)));
        }
        backlog
    }

    fn taken(backlog: &mut Backlog<i64>, size: usize) -> Vec<Vec<i64>> {
        std::iter::from_fn(|| backlog.take(size, NOW)).map(|batch| batch.events).collect()
    }

    #[test]
    fn a_line_has_one_batch_in_flight_and_the_position_waits_for_all() {
        let mut backlog = with(&[Some(1), Some(2), Some(1), Some(1), None, None, None]);
        assert_eq!(taken(&mut backlog, 2), [vec![0, 2], vec![1], vec![4, 5], vec![6]]);
        backlog.finish(Some(2), &[1]);
        backlog.finish(None, &[4, 5]);
        assert_eq!((backlog.pass(), taken(&mut backlog, 2).len()), (None, 0));
        backlog.finish(Some(1), &[0, 2]);
        assert_eq!(backlog.pass().unwrap().after, Position::at(3));
        assert_eq!(taken(&mut backlog, 2), [[3]]);
        backlog.finish(Some(1), &[3]);
        backlog.finish(None, &[6]);
        assert_eq!(backlog.pass().unwrap().after, Position::at(7));
        assert_eq!((backlog.bytes(), backlog.lines.len()), (0, 0));
    }

    #[test]
    fn a_failure_holds_back_later_events_and_lets_earlier_ones_finish() {
        let mut backlog = with(&[Some(1), Some(1), Some(2), Some(1), Some(2)]);
        assert_eq!(taken(&mut backlog, 1), [[0], [2]]);
        backlog.finish(Some(2), &[]);
        assert!(backlog.end_before(2) && !backlog.end_before(4));
        backlog.finish(Some(1), &[0]);
        assert_eq!((taken(&mut backlog, 9), backlog.has_ended()), (vec![vec![1]], false));
        backlog.finish(Some(1), &[1]);
        assert_eq!((backlog.pass().unwrap().after, backlog.has_ended()), (Position::at(2), true));
        assert_eq!(taken(&mut backlog, 9).len(), 0);
    }

    #[test]
    fn gaps_and_filtered_messages_count_when_they_are_passed() {
        let mut backlog = with(&[Some(1)]);
        for (content, next) in [(Content::Filtered(2), 3), (Content::Filtered(1), 4), (Content::Missing(4..9), 9)] {
            backlog.push(Entry::new(content, Position::at(next)));
        }
        assert_eq!((backlog.next_number(), backlog.pass()), (3, None));
        backlog.finish(Some(1), &[0]);
        let Passed { after, filtered, missing } = backlog.pass().unwrap();
        assert_eq!((after.next, filtered, missing.first()), (9, 3, Some(&(4..9))));
    }

    #[tokio::test(start_paused = true)]
    async fn a_batch_waits_until_it_is_full_or_old() {
        let (mut backlog, linger) = (with(&[Some(1), Some(2), Some(2)]), Duration::from_secs(3));
        assert_eq!(backlog.take(2, linger).unwrap().events, [1, 2]);
        assert!(backlog.take(2, linger).is_none());
        assert_eq!(backlog.due_at(2, linger), Some(Instant::now() + linger));
        tokio::time::advance(linger).await;
        assert_eq!(backlog.take(2, linger).unwrap().events, [0]);
    }
}
