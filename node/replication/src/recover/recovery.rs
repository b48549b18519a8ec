//! Determines where copying continues, from the actual content of the target queue.
//!
//! ```text
//! wait ------> is the last copy of the checkpoint still there? --no--> search back --found--> TargetRewound
//!                    | yes                                                 '--not found--> TargetLost
//!                    v
//!              read from target_next to the end, continue after the newest own copy without a gap before it
//! ```
//!
//! A crash, a takeover, an unknown outcome and a new connection all take this path. It never sends anything.
//!
//! - `last_copy` proves that no acknowledged copy is lost. `target_next` only says from where on there may be unknown
//!   copies.
//! - Every copy found in the tail counts as progress, even though its acknowledgement is unknown. If a less complete
//!   master loses it later, the search back finds out.
//! - Over the connection that acknowledged everything, recovery starts from the newest copy instead of the durable one,
//!   and reads only what follows. Otherwise it might read a long range that waits for durability.

use std::mem::{Discriminant, discriminant};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::checkpoint::{Checkpoint, LastCopy};
use causeway_core::error_code::ErrorCode;
use causeway_core::fault::Fault;
use causeway_core::ids::Epoch;
use tokio::time::sleep;

use crate::boundary::{Boundary, Witness};
use crate::condition::Condition;
use crate::exit::PartitionExit;
use crate::ports::Sink;
use crate::recover::late::LateCopies;
use crate::recover::settle::{InFlightWait, wait_until_readable};
use crate::recover::tail::{CopyFinder, CopyState, Halt, OwnCopy};
use crate::request_error::RequestError;
use crate::settings::{CONFIRMATION_ROUNDS, ReplicateSettings};

/// Reason for reading the tail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The run begins. Requests of another owner may still be stored.
    Start,
    /// The outcome of the last send is unknown.
    Unknown,
    /// Every send was answered. The connection changed, a message was refused, or a regular check is due.
    Check,
    /// The last batch was stored in this range, which is below earlier acknowledged copies or follows a copy that is
    /// gone. There may be a gap before it.
    Stray {
        /// Target offset of its first message.
        from: i64,
        /// Target offset after its last message.
        to: i64,
        /// True if it is as durable as the target is configured for.
        full: bool,
    },
}

/// State of a run when it has to read the tail.
#[derive(Debug, Clone)]
pub(crate) struct RecoveryInput {
    /// Durable position.
    pub(crate) durable: Checkpoint,
    /// Position up to which messages are copied, durable or not.
    pub(crate) reached: Checkpoint,
    /// Connection over which they were acknowledged.
    pub(crate) verified: Option<u64>,
    /// Target offset below which the run knows every copy and has counted the duplicates, as long as every send is
    /// answered.
    pub(crate) complete_to: i64,
    /// True if the range after that is scanned for copies of a dead owner.
    pub(crate) watches: bool,
    /// True if this run is not the first of its partition, so that an earlier one may have sent something.
    pub(crate) had_owner: bool,
    /// Wait for requests of earlier runs.
    pub(crate) in_flight_wait: InFlightWait,
    /// Source offsets of damaged records that an operator decided to skip. They are not used for comparisons.
    pub(crate) passed_over: Vec<i64>,
    /// Shows a long wait for acknowledged copies.
    pub(crate) condition: Arc<Condition>,
}

/// Position from which copying continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Resumed {
    pub(crate) source_next: i64,
    /// Target offset from which the next recovery reads.
    pub(crate) target_next: i64,
    pub(crate) last_copy: Option<LastCopy>,
    /// Source records that are read again and compared before copying continues: the one before `source_next`, and an
    /// older one.
    pub(crate) boundaries: [Option<Boundary>; 2],
    /// End of the target queue, where the next copy is expected.
    pub(crate) end: i64,
    /// Copies not counted before that are or will be duplicates, or that an earlier owner wrote after the tail was
    /// read.
    pub(crate) late: LateCopies,
    /// True if others write to the target queue.
    pub(crate) shared: bool,
}

impl Resumed {
    /// Source offset after the newest copy. The next copy accounts for everything from there on.
    pub(crate) fn after_last_copy(&self) -> i64 {
        self.last_copy.map_or(self.source_next, |copy| copy.source_offset.saturating_add(1))
    }
}

/// Recovery from the target's tail, over any number of attempts. Results of an attempt stay valid for the next one over
/// the same connection. Another connection may lead to another master.
pub(crate) struct TailRecovery {
    cause: Cause,
    input: RecoveryInput,
    connection: Option<u64>,
    waited: bool,
    /// True while acknowledged copies may only be hidden. Attempts that confirm their loss do not wait for them again.
    must_show: bool,
    /// True if recovery starts from the newest copy (`reached`), not the durable one. Then the run knows every
    /// copy below `complete_to`, and only the range after it must be read.
    from_newest: bool,
    tail: Tail,
    /// Copies after the lost ones. A rewind leaves them in place and copies their messages again.
    left_behind: u64,
}

impl TailRecovery {
    pub(crate) fn new(cause: Cause, input: RecoveryInput) -> Self {
        let tail = Tail::after(&input.durable, 0, None);
        Self {
            cause,
            input,
            connection: None,
            waited: false,
            must_show: false,
            from_newest: false,
            tail,
            left_behind: 0,
        }
    }

    /// Number of copies that will be duplicates after the rewind requested by the last attempt.
    pub(crate) fn left_behind(&self) -> u64 {
        self.left_behind
    }

    /// Position up to which the target was read. Shows whether a failed attempt made progress.
    pub(crate) fn read_to(&self) -> i64 {
        self.tail.next
    }

    /// Reads the tail once. Returns the connection used and the position from which copying continues.
    pub(crate) async fn attempt<K: Sink>(
        &mut self,
        sink: &K,
        own: &CopyFinder,
        settings: &ReplicateSettings,
    ) -> Result<(u64, Resumed), Halt> {
        self.left_behind = 0;
        // Connects first, so that a change of the connection before the next send is noticed.
        let connection = sink.connect().await?;
        if self.connection.replace(connection) != Some(connection) {
            // Another connection may lead to a master without the copies that wait for durability.
            let has_newest = self.input.verified == Some(connection) || self.input.reached == self.input.durable;
            self.begin(self.cause == Cause::Check && has_newest);
            self.waited = false;
            self.must_show = self.input.verified == Some(connection);
        }
        if self.input.verified == Some(connection)
            && let Some(resumed) = self.unchanged(sink, own).await?
        {
            return Ok((connection, resumed));
        }
        let end = self.settled_end(sink, settings).await?;
        let minimum = sink.minimum().await?;
        let effective_end = if let Cause::Stray { from, .. } = self.cause { from.min(end) } else { end };
        // | last copy | end of the queue | result |
        // |---|---|---|
        // | still there, or removed by retention | `target_next` or later | read the tail |
        // | still there, or removed by retention | before `target_next` | others' messages are lost: set it back |
        // | gone | anywhere | acknowledged copies are lost: rewind to the newest remaining one |
        // | there, but unreadable | anywhere | try again; a fault if it stays so |
        // | none yet | `target_next` or later | read the tail |
        // | none yet | before `target_next` | set it back |
        //
        // After `Cause::Stray`, the queue counts as ending where the last batch was stored (`effective_end`). A loss
        // found from the newest position is examined again from the durable one.
        let last = loop {
            let base = self.base();
            let copy_state = match base.last_copy {
                Some(copy) => Some(own.copy_state(sink, copy).await?),
                None => None,
            };
            if let (Some(CopyState::Unreadable), Some(copy)) = (copy_state, base.last_copy) {
                let (from, to) = (copy.target_offset, copy.target_offset.saturating_add(1));
                return Err(Halt::Unreadable(Fault::TargetTailGone { from, to }));
            }
            let is_gone = matches!(copy_state, Some(CopyState::Replaced | CopyState::BeyondEnd));
            if (is_gone || effective_end < base.target_next) && *base != self.input.durable {
                // Some copies that wait for durability are lost. Start again from the durable position to find out how
                // much.
                self.begin(false);
                continue;
            }
            match base.last_copy.filter(|_| !is_gone) {
                Some(copy) if effective_end < base.target_next => {
                    return Err(others_lost(base, copy.target_offset.saturating_add(1).max(minimum).min(end)));
                }
                None if is_gone || effective_end < base.target_next => {
                    let (halt, left_behind) = rewind(sink, own, base, minimum, end, settings).await?;
                    self.left_behind = left_behind;
                    return Err(halt);
                }
                _ => {}
            }
            break if let Some(CopyState::Present(found)) = copy_state { Some(found) } else { None };
        };
        // Every copy before `complete_to` is known. The range after it is only read while watching for late copies.
        if let Some(complete_to) = self.complete_to() {
            self.tail.next =
                self.tail.next.max(if self.input.watches { complete_to } else { end }).max(minimum).min(end);
        }
        if minimum > self.tail.next {
            return Err(Fault::TargetTailGone { from: self.tail.next, to: minimum }.into());
        }
        let tail = &mut self.tail;
        own.scan(sink, tail.next, end, |seen| tail.see(seen)).await?;
        if tail.is_superseded {
            return Err(Halt::Superseded);
        }
        Ok((connection, self.resumed(last, end)))
    }

    /// The regular check of an idle queue, in one request. None unless the last copy and the end are as the run knows.
    async fn unchanged<K: Sink>(&self, sink: &K, own: &CopyFinder) -> Result<Option<Resumed>, RequestError> {
        let Checkpoint { last_copy, target_next, .. } = *self.base();
        let Some(end) = self.complete_to().filter(|end| *end >= target_next) else { return Ok(None) };
        let read = match sink.read(last_copy.map_or(end, |copy| copy.target_offset), 1, Duration::ZERO).await {
            Err(failure) if last_copy.is_none() || failure.code == ErrorCode::Malformed => return Ok(None),
            read => read?,
        };
        let found = read
            .records
            .first()
            .and_then(|record| own.recognise(record))
            .filter(|found| Some(found.place) == last_copy);
        let stands = found.is_some()
            || (read.records.is_empty() && last_copy.is_none_or(|copy| copy.target_offset < read.bounds.minimum));
        Ok((stands && read.bounds.maximum == end).then(|| self.resumed(found, end)))
    }

    /// Starts reading after the copies that the run knows.
    fn begin(&mut self, from_newest: bool) {
        self.from_newest = from_newest;
        let counted_to = match self.cause {
            Cause::Stray { from, .. } => self.input.complete_to.min(from),
            _ => self.input.complete_to,
        };
        // At its start, a run finds copies that earlier runs wrote in time.
        let late_from = (self.cause != Cause::Start).then_some(counted_to);
        self.tail = Tail::after(self.base(), counted_to, late_from);
    }

    /// Checkpoint from which recovery starts.
    fn base(&self) -> &Checkpoint {
        if self.from_newest { &self.input.reached } else { &self.input.durable }
    }

    /// Waits until each earlier request has either been stored or never will be. Returns the end of the target queue.
    async fn settled_end<K: Sink>(&mut self, sink: &K, settings: &ReplicateSettings) -> Result<i64, RequestError> {
        let wait = match self.cause {
            Cause::Start if self.input.had_owner => self.input.in_flight_wait.duration(settings),
            Cause::Unknown => Some(settings.settle_own),
            Cause::Start | Cause::Check | Cause::Stray { .. } => None,
        };
        if let Some(wait) = wait.filter(|_| !self.waited) {
            // The wait begins when the broker answers: after a suspension, it answers first and then executes what it
            // has received.
            sink.maximum().await?;
            sleep(wait).await;
        }
        self.waited = true;
        let expected = match self.cause {
            Cause::Start => self.input.durable.target_next,
            Cause::Unknown | Cause::Check => self.input.reached.target_next,
            Cause::Stray { to, .. } => to,
        };
        let end = sink.maximum().await?;
        let is_covered = match self.cause {
            Cause::Start => self.input.in_flight_wait == InFlightWait::Covered,
            Cause::Check => true,
            Cause::Unknown | Cause::Stray { .. } => false,
        };
        if is_covered && end >= expected {
            // The queue has only acknowledged copies, and all of them are readable.
            return Ok(end);
        }
        let report = |failure: &RequestError| self.input.condition.blocked(failure);
        let end = wait_until_readable(sink, expected, self.must_show, settings, report).await?;
        self.must_show &= end >= expected;
        Ok(end)
    }

    fn complete_to(&self) -> Option<i64> {
        self.from_newest.then_some(self.input.complete_to)
    }

    fn resumed(&self, last: Option<OwnCopy>, end: i64) -> Resumed {
        let (base, tail) = (self.base(), &self.tail);
        let before = base.source_next.saturating_sub(1);
        let remembered =
            base.fingerprint.map(|fingerprint| Boundary { offset: before, witness: Witness::Fingerprint(fingerprint) });
        // Without a fingerprint, the copy itself identifies its source record, even if that is further back.
        let is_compared = |copy: &Boundary| !self.input.passed_over.contains(&copy.offset);
        let known = remembered.or_else(|| last.map(boundary).filter(is_compared));
        let after = tail
            .newest
            .map(|copy| copy.place.target_offset.saturating_add(1))
            .or(self.complete_to().map(|offset| offset.min(end)));
        Resumed {
            source_next: tail.source_next,
            target_next: after.map_or(base.target_next, |after| after.max(base.target_next)),
            last_copy: tail.newest.map(|copy| copy.place).or(base.last_copy),
            boundaries: match tail.newest {
                Some(newest) => [Some(boundary(newest)), known],
                None => [known, None],
            },
            end,
            late: tail.late,
            shared: tail.shared,
        }
    }
}

/// Content of the tail.
struct Tail {
    /// Next target offset to read.
    next: i64,
    newest: Option<OwnCopy>,
    /// Duplicates below this target offset were counted before.
    counted_to: i64,
    /// Copies of an epoch before `epoch` are late from this target offset on. None at the start of a run, when they are
    /// expected.
    late_from: Option<i64>,
    epoch: Epoch,
    late: LateCopies,
    shared: bool,
    /// True if a cluster that was restored later wrote one of the copies.
    is_superseded: bool,
    source_next: i64,
}

impl Tail {
    fn after(base: &Checkpoint, counted_to: i64, late_from: Option<i64>) -> Self {
        let &Checkpoint { target_next: next, source_next, epoch, .. } = base;
        let late = LateCopies::default();
        Self {
            next,
            newest: None,
            counted_to,
            late_from,
            epoch,
            late,
            shared: false,
            is_superseded: false,
            source_next,
        }
    }

    fn see(&mut self, seen: Option<OwnCopy>) {
        self.next = self.next.saturating_add(1);
        let Some(copy) = seen else {
            self.shared = true;
            return;
        };
        self.is_superseded |= copy.epoch.is_of_later_cluster(self.epoch);
        // The previous copy is missing: the target lost it and stored this one later.
        let follows_gap = copy.previous_copy_end > self.source_next;
        let counts = if follows_gap || copy.place.source_offset < self.source_next {
            copy.place.target_offset >= self.counted_to
        } else {
            self.source_next = copy.place.source_offset.saturating_add(1);
            self.newest = Some(copy);
            copy.epoch < self.epoch && self.late_from.is_some_and(|from| copy.place.target_offset >= from)
        };
        if counts {
            self.late.see(copy);
        }
    }
}

fn boundary(copy: OwnCopy) -> Boundary {
    Boundary { offset: copy.place.source_offset, witness: copy.witness }
}

/// The target lost messages, but none of our copies. Only the target offset of the checkpoint must be set back, because
/// new copies will have lower offsets.
fn others_lost(durable: &Checkpoint, target_next: i64) -> Halt {
    Halt::Exit(PartitionExit::TargetRewound { checkpoint: Checkpoint { target_next, ..durable.clone() }, lost: 0 })
}

/// Copies that the checkpoint covers are lost. Finds the newest remaining one, from which copying continues, and counts
/// the copies of later messages. There is a gap before these copies, and their messages are copied again.
async fn rewind<K: Sink>(
    sink: &K,
    own: &CopyFinder,
    durable: &Checkpoint,
    minimum: i64,
    end: i64,
    settings: &ReplicateSettings,
) -> Result<(Halt, u64), RequestError> {
    let low = end.saturating_sub(i64::from(settings.search_back_messages)).max(minimum);
    let mut seen = Vec::new();
    let wanted = |copy: &OwnCopy| {
        seen.push(*copy);
        copy.place.source_offset < durable.source_next
    };
    let found = own.newest(sink, low, end, settings.batch_messages, wanted).await?;
    // The partition's first batch may have revealed the loss. The next tail read finds it.
    if let Some(first) = seen.iter().min_by_key(|copy| copy.place.target_offset)
        && found.is_none()
        && durable.last_copy.is_none()
        && first.previous_copy_end <= durable.source_next
    {
        return Ok((others_lost(durable, first.place.target_offset), 0));
    }
    let source_next = match found {
        Some(copy) => copy.place.source_offset.saturating_add(1),
        // No copy was acknowledged before, so none is lost.
        None if durable.last_copy.is_none() => durable.source_next,
        None => {
            let fault = Fault::TargetLost { queue: own.source.to_string(), below: end };
            return Ok((fault.into(), 0));
        }
    };
    let left_behind = seen.into_iter().filter(|copy| copy.place.source_offset >= source_next).count();
    let lost = u64::try_from(durable.source_next.saturating_sub(source_next)).unwrap_or(0);
    let checkpoint = Checkpoint {
        source_next,
        target_next: end,
        fingerprint: durable.fingerprint.filter(|_| source_next == durable.source_next),
        last_copy: found.map(|copy| copy.place),
        ..durable.clone()
    };
    let halt = Halt::Exit(PartitionExit::TargetRewound { checkpoint, lost });
    Ok((halt, u64::try_from(left_behind).unwrap_or(u64::MAX)))
}

/// Confirms findings by repetition, because a rewind may create duplicates, and a fault stops the partition.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    last: Option<(Discriminant<PartitionExit>, Option<ErrorCode>)>,
    alike: u32,
    all: u32,
}

impl Findings {
    /// Records a finding. Returns whether it was the same often enough in a row, or whether there were enough findings
    /// of any kind.
    pub(crate) fn confirm(&mut self, exit: &PartitionExit, confirmations: u32) -> bool {
        let code = if let PartitionExit::Fault(fault) = exit { Some(fault.code()) } else { None };
        let kind = Some((discriminant(exit), code));
        self.alike = if self.last == kind { self.alike.saturating_add(1) } else { 1 };
        self.last = kind;
        self.all = self.all.saturating_add(1);
        self.alike >= confirmations || self.all >= confirmations.saturating_mul(CONFIRMATION_ROUNDS)
    }
}
