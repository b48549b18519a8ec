//! Reads source records that may be copied: contiguous, valid, and from the incarnation of the queue that was copied.
//!
//! ```text
//!   read --valid--> records
//!     |--empty at the end--> no records yet
//!     |--failed--> wait, check the boundary, read again ... until the retry timeout: SourceUnavailable
//!     |--another connection, master or slave--> check the boundary, read again
//!     '--anomaly--> read again, one record at a time; if it persists, or another one appears each time: a fault
//! ```
//!
//! Only responses of a master lead to faults, which name the exact range. An anomaly at a slave counts as an outage of
//! the master until the master itself has answered. Offsets suggested by the broker are ignored.

use std::sync::Arc;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::fault::Fault;
use causeway_rocketmq::wire::record::Record;
use tokio::time::{Instant, sleep};

use crate::boundary;
use crate::boundary::Boundary;
use crate::condition::Condition;
use crate::exit::PartitionExit;
use crate::ports::{Bounds, LeftOut, Read, Source};
use crate::read::validate::{Flaw, validate};
use crate::request_error::RequestError;
use crate::retry::{Retry, Waiting};
use crate::settings::{CONFIRMATION_ROUNDS, LONGEST_SEARCH, MAXIMUM_PROBES, ReplicateSettings};
use crate::traces::Contexts;

/// The broker did not wait before a faster response without records.
const NO_WAIT: Duration = Duration::from_millis(50);

/// Parameters for reading, without the position.
pub(crate) struct Reading<S> {
    pub(crate) source: S,
    pub(crate) settings: Arc<ReplicateSettings>,
    pub(crate) condition: Arc<Condition>,
    /// Seed for the jitter of waits.
    pub(crate) seed: u64,
    /// End of the queue when a link compared it. If it is shorter now, the result would apply to other messages.
    pub(crate) compared_end: i64,
    pub(crate) waiting: Waiting,
}

/// Position from which reading continues.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReadPosition {
    /// Next offset to read.
    pub(crate) next: i64,
    /// Last record before it that can be identified; none before the first read.
    pub(crate) boundary: Option<Boundary>,
    /// An older boundary, with more reliable identification.
    pub(crate) older: Option<Boundary>,
    /// True if the boundary was checked since the last failure.
    pub(crate) trusted: bool,
    /// Last responder: whether it is a slave, and the connection.
    pub(crate) answered: Option<(bool, u64)>,
    /// Maximum number of messages per request. Set to 1 after an unreadable response, and doubled after each readable
    /// one. A response with an invalid frame closes the connection, and would do so again after a reconnect.
    pub(crate) at_most: u32,
}

impl ReadPosition {
    /// Position at an offset, with the known records before it.
    pub(crate) fn new(next: i64, boundary: Option<Boundary>, older: Option<Boundary>) -> Self {
        Self { next, boundary, older, trusted: false, answered: None, at_most: u32::MAX }
    }

    /// Advances past a valid record. If it cannot be identified later, the previous boundary is kept.
    fn passed(&mut self, last: i64, boundary: Option<Boundary>) {
        self.at_most = self.at_most.saturating_mul(2);
        self.next = last.saturating_add(1);
        if boundary.is_some() {
            self.boundary = boundary;
            self.older = None;
        }
    }

    /// Records the responder. If it changed, the response is not used, because the boundary was not checked there.
    fn heard(&mut self, read: &Read) -> Result<(), Setback> {
        let answered = read.answered();
        let is_flipped = self.answered.replace(answered).is_some_and(|before| before != answered);
        if is_flipped { Err(Setback::Flipped) } else { Ok(()) }
    }
}

/// Result of a read.
#[derive(Debug)]
pub(crate) struct Fetched {
    /// Contiguous from the old position; empty at the end of the queue.
    pub(crate) records: Vec<Record>,
    /// Records that were left out, starting at the old position; `records` is then empty.
    pub(crate) left_out: Option<LeftOut>,
    /// Position from which reading continues.
    pub(crate) place: ReadPosition,
    pub(crate) bounds: Bounds,
    /// Response time.
    pub(crate) after: Duration,
    /// The records to trace, if the reader already decided that.
    pub(crate) traces: Option<Contexts>,
}

/// Reason why an attempt returned nothing.
enum Setback {
    /// The request failed and is retried.
    Failed(RequestError),
    /// Another server or connection answers now.
    Flipped,
    /// An anomaly, which must be confirmed.
    Suspect(Fault),
}

impl From<RequestError> for Setback {
    fn from(failure: RequestError) -> Self {
        Self::Failed(failure)
    }
}

/// Consecutive anomalies.
#[derive(Default)]
struct Doubts {
    last: Option<ErrorCode>,
    alike: u32,
    all: u32,
    /// An anomaly that does not allow skipping records.
    gravest: Option<Fault>,
}

impl Doubts {
    /// Adds an anomaly at `offset`. Returns a fault once it is confirmed.
    ///
    /// If the anomalies keep changing, none of their ranges is certain. The fault is then one that does not allow
    /// skipping, or one that only skips the record at the offset.
    fn add(&mut self, fault: Fault, offset: i64, confirmations: u32) -> Option<Fault> {
        let code = Some(fault.code());
        self.alike = if self.last == code { self.alike.saturating_add(1) } else { 1 };
        self.last = code;
        self.all = self.all.saturating_add(1);
        if self.alike >= confirmations {
            return Some(fault);
        }
        if self.all >= confirmations.saturating_mul(CONFIRMATION_ROUNDS) {
            let reason = format!("the broker answers differently each time it is asked, at last: {fault}");
            return Some(self.gravest.take().unwrap_or(Fault::DamagedRecord { offset, reason }));
        }
        if fault.skip_to().is_none() {
            self.gravest = Some(fault);
        }
        None
    }
}

/// Reads until there is a result. At the end of the queue, returns no records after the long poll.
pub(crate) async fn fetch<S: Source>(
    reading: Arc<Reading<S>>,
    mut place: ReadPosition,
) -> Result<Fetched, PartitionExit> {
    let settings = &reading.settings;
    let mut retry = Retry::new(settings, reading.seed, reading.waiting.clone());
    let mut doubts = Doubts::default();
    let mut flips = 0_u32;
    loop {
        let failure = match attempt(&reading, &mut place).await {
            Ok(fetched) => return Ok(fetched),
            Err(Setback::Suspect(fault)) => {
                // A queue that has begun again can outgrow its old length before the next attempt.
                place.trusted &= !matches!(fault, Fault::SourceRolledBack { .. });
                if let Some(fault) = doubts.add(fault, place.next, settings.confirmations) {
                    return Err(PartitionExit::Fault(fault));
                }
                reading.source.leave_slave();
                // Does not count as a success. An outage interrupted by anomalies still ends with the retry timeout.
                sleep(settings.confirmation_wait).await;
                continue;
            }
            Err(Setback::Flipped) => {
                let failure = RequestError::new(ErrorCode::Unreachable, "the source answers over ever new connections");
                // A single change is a reconnection, which only costs a check of the boundary.
                flips = flips.saturating_add(1);
                if flips > 1 {
                    reading.condition.source_blocked(&failure);
                }
                failure
            }
            Err(Setback::Failed(failure)) => {
                reading.condition.source_blocked(&failure);
                reading.source.leave_slave();
                if matches!(failure.code, ErrorCode::InstanceDenied | ErrorCode::InstanceRefused)
                    && let Ok(bounds) = Box::pin(reading.source.bounds()).await
                {
                    if place.next < bounds.minimum {
                        return Err(PartitionExit::Fault(Fault::SourceExpired {
                            from: place.next,
                            to: bounds.minimum,
                        }));
                    }
                    // The lag of a queue that takes messages and cannot be read yet.
                    reading.condition.refused(bounds.maximum);
                }
                failure
            }
        };
        doubts = Doubts::default();
        place.trusted = false;
        if !retry.wait(|wait| reading.condition.retry_in(wait)).await {
            return Err(PartitionExit::source_unavailable(failure));
        }
    }
}

async fn attempt<S: Source>(reading: &Reading<S>, place: &mut ReadPosition) -> Result<Fetched, Setback> {
    let (source, settings) = (&reading.source, &reading.settings);
    if !place.trusted {
        for boundary in place.older.iter().chain(&place.boundary) {
            let (fault, answered) = match Box::pin(boundary::check(source, boundary)).await {
                Err(failure) if failure.code == ErrorCode::Malformed => {
                    return Err(Setback::Suspect(Box::pin(damaged(source, boundary.offset, failure)).await?));
                }
                checked => checked?,
            };
            if let Some(fault) = fault {
                return Err(Setback::Suspect(fault));
            }
            // The server that confirmed the boundary must also answer the read. Another one may have another
            // incarnation of the queue.
            place.answered = Some(answered);
        }
        place.trusted = true;
        // At the end of an idle queue, the next response takes a whole long poll. This read reports success earlier.
        if let Ok(look) = source.read(place.next, 1, Duration::ZERO).await {
            place.heard(&look)?;
            let Bounds { minimum, maximum } = look.bounds;
            if look.records.is_empty() && minimum <= place.next && maximum == place.next {
                return Ok(found(Vec::new(), *place, look.bounds));
            }
        }
    }
    let asked = Instant::now();
    let read = if place.at_most == 1 {
        None
    } else {
        match source.read(place.next, settings.pull_messages.min(place.at_most), settings.poll_wait).await {
            Err(failure) if failure.code == ErrorCode::Malformed => None,
            read => Some(read?),
        }
    };
    let Some(read) = read else {
        place.at_most = 1;
        let records = Box::pin(single(reading, place)).await?;
        let bounds = Box::pin(source.bounds()).await?;
        return Ok(found(records, *place, bounds));
    };
    place.heard(&read)?;
    let Bounds { minimum, maximum } = read.bounds;
    if !read.from_slave && (place.next..reading.compared_end).contains(&maximum.max(minimum)) {
        return Err(Setback::Suspect(Fault::SourceRolledBack { copied: reading.compared_end, maximum }));
    }
    if let Some(left_out) = read.left_out.filter(|left_out| left_out.first == place.next) {
        let mut place = *place;
        place.passed(left_out.last.offset, Boundary::behind(&left_out.last));
        return Ok(Fetched { left_out: Some(left_out), ..found(Vec::new(), place, read.bounds) });
    }
    let (sound, flaw) = validate(&read.records, place.next);
    if sound > 0 {
        let mut records = read.records;
        records.truncate(sound);
        let found = found(records, *place, read.bounds);
        return Ok(Fetched { after: asked.elapsed(), traces: read.traces, ..found });
    }
    let is_at_end = flaw.is_none() && place.next >= minimum && place.next == maximum.max(minimum);
    if read.from_slave && !is_at_end {
        return Err(lacking(place.next, read.bounds).into());
    }
    if let Some(flaw) = flaw {
        let records = Box::pin(again(reading, place, flaw)).await?;
        return Ok(found(records, *place, read.bounds));
    }
    if place.next < minimum {
        return Err(Setback::Suspect(Fault::SourceExpired { from: place.next, to: minimum }));
    }
    if place.next > maximum.max(minimum) {
        return Err(Setback::Suspect(Fault::SourceRolledBack { copied: place.next, maximum }));
    }
    if place.next < maximum {
        let records = Box::pin(again(reading, place, Flaw::Hole(maximum))).await?;
        return Ok(found(records, *place, read.bounds));
    }
    if asked.elapsed() < NO_WAIT.min(settings.poll_wait) {
        sleep(settings.retry_first).await;
    }
    Ok(found(Vec::new(), *place, read.bounds))
}

fn found(records: Vec<Record>, mut place: ReadPosition, bounds: Bounds) -> Fetched {
    if let Some(last) = records.last() {
        place.passed(last.queue_offset, Some(Boundary::of(last)));
    }
    Fetched { records, left_out: None, place, bounds, after: Duration::ZERO, traces: None }
}

/// A slave does not have the record at `next`. Its master may have it.
fn lacking(next: i64, bounds: Bounds) -> RequestError {
    let Bounds { minimum, maximum } = bounds;
    if next > maximum.max(minimum) {
        return boundary::slave_ends_at(maximum);
    }
    let why = format!(
        "the slave that answers has no sound record at offset {next}, with a queue from {minimum} to {maximum}: only its \
         master can tell what is there"
    );
    RequestError::new(ErrorCode::Unreachable, why)
}

/// Reads one record from the last responder; from a slave only if its master is unavailable.
async fn one<S: Source>(source: &S, place: &mut ReadPosition, offset: i64) -> Result<Read, Setback> {
    source.leave_slave();
    let read = source.read(offset, 1, Duration::ZERO).await?;
    place.heard(&read)?;
    Ok(read)
}

/// Reads a single record again that was invalid in a larger response.
async fn again<S: Source>(reading: &Reading<S>, place: &mut ReadPosition, flaw: Flaw) -> Result<Vec<Record>, Setback> {
    let offset = place.next;
    let damaged = |reason: String| Setback::Suspect(Fault::DamagedRecord { offset, reason });
    let read = one(&reading.source, place, offset).await?;
    let (sound, second) = validate(&read.records, offset);
    if sound > 0 {
        let mut records = read.records;
        records.truncate(sound);
        return Ok(records);
    }
    if read.from_slave {
        return Err(lacking(offset, read.bounds).into());
    }
    Err(match second.unwrap_or(flaw) {
        Flaw::Hole(behind) => Setback::Suspect(hole(&reading.source, place, behind).await?),
        Flaw::Misplaced(other) => damaged(format!("the broker gives the record of offset {other} in its place")),
        Flaw::Checksum => damaged("its body does not match its checksum".to_owned()),
        Flaw::InnerBatch => {
            let reason = "it is a batch inside one record: topics with queue.type=BatchCQ cannot be copied".to_owned();
            Setback::Suspect(Fault::BadRecord { offset, reason })
        }
    })
}

/// Reads a single record after an unreadable response. If that is unreadable too, the record is damaged.
async fn single<S: Source>(reading: &Reading<S>, place: &mut ReadPosition) -> Result<Vec<Record>, Setback> {
    match again(reading, place, Flaw::Hole(place.next.saturating_add(1))).await {
        Err(Setback::Failed(failure)) if failure.code == ErrorCode::Malformed => {
            Err(Setback::Suspect(damaged(&reading.source, place.next, failure).await?))
        }
        answered => answered,
    }
}

/// Fault for an unreadable response with a single record: the record is damaged, provided that the broker works.
async fn damaged<S: Source>(source: &S, offset: i64, failure: RequestError) -> Result<Fault, RequestError> {
    source.bounds().await?;
    Ok(Fault::DamagedRecord { offset, reason: failure.why })
}

/// Fault for a hole: either retention has removed the messages meanwhile, or they are missing. A broker first removes
/// messages and later updates the minimum offset of its queues, so the bounds of an earlier response may be outdated.
async fn hole<S: Source>(source: &S, place: &mut ReadPosition, behind: i64) -> Result<Fault, Setback> {
    let from = place.next;
    let to = end_of_hole(source, place, behind).await?;
    let Bounds { minimum, maximum } = source.bounds().await?;
    if from < minimum && minimum <= maximum {
        return Ok(Fault::SourceExpired { from, to: minimum });
    }
    Ok(Fault::SourceGap { from, to })
}

/// First offset after a hole that begins at `place`. If there is a record at `behind`, it is known to exist.
///
/// An offset is only known to be missing if it was requested itself. A broker that cannot read a message skips the rest
/// of its log file, so a record after a jump says nothing about those before it. Therefore, offsets are probed one by
/// one, and jumps only limit the search. After [`MAXIMUM_PROBES`] offsets or [`LONGEST_SEARCH`], the hole is reported
/// to end at the first offset that was not probed, so that a decision never skips it.
async fn end_of_hole<S: Source>(source: &S, place: &mut ReadPosition, behind: i64) -> Result<i64, Setback> {
    let (began, from) = (Instant::now(), place.next);
    let first = from.saturating_add(1);
    let mut end = behind.max(first);
    let mut probe = first;
    while probe < end {
        if probe.saturating_sub(first) >= MAXIMUM_PROBES || began.elapsed() >= LONGEST_SEARCH {
            tracing::warn!(from, asked_to = probe, behind = end, "the end of a hole was not reached");
            return Ok(probe);
        }
        match one(source, place, probe).await {
            Ok(read) => {
                if let Some(record) = read.records.first().filter(|record| record.queue_offset >= probe) {
                    end = end.min(record.queue_offset);
                }
            }
            // There is a record, but it is unreadable.
            Err(Setback::Failed(failure)) if failure.code == ErrorCode::Malformed => return Ok(probe),
            Err(setback) => return Err(setback),
        }
        probe = probe.saturating_add(1);
    }
    Ok(end)
}
