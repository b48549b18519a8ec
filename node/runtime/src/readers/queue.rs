//! Reads one queue for one reader, in order.
//!
//! A damaged message stops the reader, and by default so does a loss. Past that, messages that are gone are reported,
//! and a queue that was truncated or replaced is read again from the time of the last message that was read.

mod turns;

use std::ops::Range;
use std::sync::Arc;

use causeway_core::bus::{Position, Skip};
use causeway_core::error_code::ErrorCode;
use causeway_core::fault::Fault;
use causeway_core::ids::Timestamp;
use causeway_core::provenance::{Kind, Provenance};
use causeway_replication::Latest;
use causeway_replication::read::cursor::behind;
use causeway_replication::request_error::RequestError;
use causeway_replication::transform::past::provenance;
use causeway_rocketmq::wire::record::Record;
use tokio::sync::OwnedSemaphorePermit;

pub(super) use self::turns::Turns;
use super::brokers::TopicQueue;
use super::feed::{Feed, Page, QueueFeeds, Window};
use crate::readers::run::{Run, waits};

/// A replaced queue is read from this much before its last message, in milliseconds: its broker has another clock.
pub(super) const REWIND_MARGIN: i64 = 60_000;

/// The next part of a queue.
pub struct Part {
    /// Offsets that are gone. Such a part has no records.
    pub missing: Option<Range<i64>>,
    pub page: Option<Arc<Page>>,
    /// Indexes of the records that are for this reader.
    selected: Vec<usize>,
    pub after: Position,
    /// Set by [`QueueReader::next_in_turn`].
    turn: Option<OwnedSemaphorePermit>,
}

impl Part {
    fn up_to(after: Position) -> Self {
        Self { missing: None, page: None, selected: Vec::new(), after, turn: None }
    }

    /// The records, each with its index in the page.
    pub fn records(&self) -> impl Iterator<Item = (usize, &Record)> {
        self.selected.iter().filter_map(|index| Some((*index, self.page.as_ref()?.records.get(*index)?)))
    }
}

/// The provenance of a copy that a stream has made.
#[must_use]
pub fn copy_of(record: &Record) -> Option<Provenance<'_>> {
    provenance(record).filter(|copy| copy.kind == Kind::Copy)
}

/// What a reader reads of a queue, with a position of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    /// New messages, for ever.
    Live,
    /// The copies that were not delivered before a move.
    Copies,
    /// A time span again; with the number of the replay.
    Replay(u64),
}

pub struct QueueReader<'r> {
    run: &'r Run,
    pub queue: TopicQueue,
    pub lane: Lane,
    /// Name of its position.
    pub name: String,
    position: Option<Position>,
    until: Option<i64>,
    disabled: Vec<Range<Timestamp>>,
    feeds: Arc<QueueFeeds>,
    feed: Option<Arc<Feed>>,
}

impl<'r> QueueReader<'r> {
    /// All lanes but the live one have a span.
    pub(super) fn new(
        run: &'r Run,
        queue: TopicQueue,
        (lane, name): (Lane, String),
        span: Option<&Range<i64>>,
    ) -> Self {
        let (position, until) =
            (run.position(&name).or(span.map(|span| Position::at(span.start))), span.map(|span| span.end));
        position.into_iter().for_each(|position| run.advance(&name, position));
        run.set_end(&name, until);
        let disabled = if matches!(lane, Lane::Replay(_)) { Vec::new() } else { run.disabled_times() };
        Self { run, feeds: run.feeds.of(&queue), queue, lane, name, position, until, disabled, feed: None }
    }

    /// Waits for the next part. None at the end of the span or of the run, and if the queue is gone.
    pub async fn next(&mut self) -> Option<Part> {
        let (run, mut waits) = (self.run, waits());
        while self.position.zip(self.until).is_none_or(|(position, until)| position.next < until) {
            match run.unless_ended(self.read()).await.ok()? {
                Ok(part) => {
                    self.position = Some(part.as_ref()?.after);
                    return part;
                }
                Err(error) => run.back_off(&self.name, &error, &mut waits).await.ok()?,
            }
        }
        run.clear(&self.name);
        None
    }

    async fn read(&mut self) -> Result<Option<Part>, RequestError> {
        let run = self.run;
        let Some(position) = self.position else {
            let first = run.feeds.brokers.offset(&self.queue, Some(self.start_time().await)).await?;
            return Ok(Some(Part::up_to(Position::at(first))));
        };
        if let Some(until) = run.skipped_until(&self.name, position.next) {
            return Ok(Some(Part::up_to(Position::at(until))));
        }
        // True if the queue had nothing more when its end was last known.
        let mut was_at_end = !run.is_behind(&self.name);
        loop {
            if let Some(fault) = self.feed.as_ref().and_then(|feed| {
                let window = feed.window.borrow();
                window.fault.clone().filter(|_| window.ends_at(position))
            }) {
                self.feed = None;
                return self.after_fault(position, fault).await;
            }
            let feed = Arc::clone(self.feed.insert(run.feeds.at(&self.queue, &self.feeds, position)));
            let mut window = feed.window.clone();
            let is_failing = {
                let window = window.borrow_and_update();
                self.show(&window);
                if let Some(part) = self.take(&window, position) {
                    return Ok(Some(part));
                }
                if !window.ends_at(position) || window.fault.is_some() {
                    continue;
                }
                was_at_end = window.end.map_or(was_at_end, |end| end <= position.next);
                window.problem.is_some()
            };
            feed.want(position.next);
            if is_failing && was_at_end && self.is_gone().await {
                run.forget(&self.name);
                return Ok(None);
            }
            window
                .changed()
                .await
                .map_err(|_| RequestError::new(ErrorCode::Internal, "reading has ended, and begins again"))?;
        }
    }

    /// The time from which a queue without a position is read, by the clock of its broker.
    async fn start_time(&self) -> i64 {
        let reader = &self.run.reader;
        if !reader.begins_at_creation() {
            return reader.from.0;
        }
        let clock = self.run.feeds.brokers.clock(&self.queue).await;
        Latest { at: reader.created_at, end: None, clock }.not_before()
    }

    fn show(&self, window: &Window) {
        match &window.problem {
            Some(problem) => self.run.set_problem(&self.name, problem.code, &problem.why),
            None if window.end.is_some() => self.run.clear(&self.name),
            None => return,
        }
        self.run.set_end(&self.name, self.until.or(window.end));
    }

    async fn is_gone(&self) -> bool {
        let (topic, queue) = &self.queue;
        self.run.feeds.brokers.queues(topic).await.is_ok_and(|queues| !queues.contains(queue))
    }

    /// The offset at which a part that begins at `offset` ends at the latest.
    fn limit(&self, offset: i64) -> i64 {
        self.run.next_skip(&self.name, offset).into_iter().chain(self.until).min().unwrap_or(i64::MAX)
    }

    fn take(&self, window: &Window, position: Position) -> Option<Part> {
        let Some((page, first)) = window.find(position) else {
            // The cursor has read the record before the position.
            return (window.ends_at(position) && window.head != position).then(|| Part::up_to(window.head));
        };
        let (limit, end_of_copies) = (self.limit(position.next), self.run.end_of_copies(&self.name));
        let records = page.records.iter().enumerate().skip(first).take_while(|(_, record)| record.queue_offset < limit);
        let after = behind(records.clone().last()?.1);
        let selected =
            records.filter(|(_, record)| self.is_for_it(record, end_of_copies)).map(|(index, _)| index).collect();
        Some(Part { missing: None, page: Some(Arc::clone(page)), selected, after, turn: None })
    }

    fn is_for_it(&self, record: &Record, end_of_copies: i64) -> bool {
        let moved = self.run.moved();
        if matches!(self.lane, Lane::Replay(_)) || (moved.is_none() && self.disabled.is_empty()) {
            return true;
        }
        let copy = copy_of(record);
        let born = Timestamp(copy.as_ref().map_or(record.born_timestamp, |copy| copy.born_timestamp));
        let is_open = match moved.zip(copy).filter(|(moved, copy)| moved.stream == Some(copy.stream.stream)) {
            Some((moved, copy)) => !moved.has_done(&copy) && record.queue_offset >= end_of_copies,
            None => self.lane == Lane::Live,
        };
        is_open && !self.disabled.iter().any(|time| time.contains(&born))
    }

    /// None if the reader stops at these offsets.
    async fn gap(&self, from: i64, to: i64) -> Option<Part> {
        // Offsets that are to be skipped anyway are not missed.
        let to = to.min(self.limit(from));
        self.run.pass_gap(&self.name, from..to).await.ok()?;
        Some(Part { missing: Some(from..to), ..Part::up_to(Position::at(to)) })
    }

    async fn after_fault(&self, position: Position, fault: Fault) -> Result<Option<Part>, RequestError> {
        let (run, from) = (self.run, position.next);
        match fault {
            Fault::SourceExpired { to, .. } | Fault::SourceGap { to, .. } => Ok(self.gap(from, to).await),
            // The offsets of the replay hold other events now.
            Fault::SourceRolledBack { .. } | Fault::SourceDiverged { .. } if matches!(self.lane, Lane::Replay(_)) => {
                Ok(self.gap(from, i64::MAX).await)
            }
            Fault::SourceRolledBack { .. } | Fault::SourceDiverged { .. } => {
                let since = position.stored_at.map_or(i64::MIN, |at| at.0.saturating_sub(REWIND_MARGIN));
                let found = run.feeds.brokers.offset(&self.queue, Some(since.max(self.start_time().await))).await?;
                // The message before the position is another one as well.
                let to = found.min(from.saturating_sub(1)).max(0);
                if run.wait_until_done(&self.name, from).await.and_then(|()| run.pass_replacement(&self.name)).is_err()
                {
                    return Ok(None);
                }
                tracing::warn!(reader = %run.id, queue = self.name, from, to, "the queue was truncated or replaced: reads it again");
                Ok(Some(Part::up_to(Position::at(to))))
            }
            // It was damaged after it was read.
            Fault::DamagedRecord { offset, .. } if offset < from => Ok(Some(Part::up_to(Position::at(from)))),
            fault => {
                run.stop_at(Skip { queue: self.name.clone(), offsets: from..from + 1 }, None, &fault);
                Ok(None)
            }
        }
    }
}
