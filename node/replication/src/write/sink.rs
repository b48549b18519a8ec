//! Target side of a run. It has at most one batch in flight, sends only with a valid lease, and only if it has read the
//! target's tail.
//!
//! | result of the send | action |
//! |---|---|
//! | stored at the expected offset | acknowledged |
//! | stored at a higher offset | own copies in between are reported: a dead owner wrote them |
//! | the same, and the last copy is gone | the target lost it, and others filled the queue again: the tail is read |
//! | stored at a lower offset | the target lost messages: the tail is read |
//! | stored in another queue | a fault: order is lost, and sending again would store a duplicate |
//! | not stored: busy, full, forbidden, unreachable | blocked and retried; does not count as an attempt |
//! | not stored: this message is refused | sends one by one to find the bad record, and retries it as configured |
//! | not stored: too many messages for the quota | the tail is read, and smaller batches are packed |
//! | the connection is not the verified one, also while idle | the tail is read |
//! | unknown | the tail is read before anything is sent again |
//! | not started, or aborted before its last bytes, because the lease has expired | the run ends |

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use causeway_core::checkpoint::LastCopy;
use causeway_core::delivery::RetryPolicy;
use causeway_core::error_code::ErrorCode;
use causeway_core::fault::Fault;
use causeway_core::ids::Epoch;
use causeway_rocketmq::{Durability, OutgoingBatch, SendOutcome};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, sleep_until};

use crate::condition::Condition;
use crate::exit::PartitionExit;
use crate::gauge::PartitionGauge;
use crate::in_flight::InFlight;
use crate::lease::{LeaseGuard, LeaseLost};
use crate::ports::Sink;
use crate::recover::late::LateCopies;
use crate::recover::recovery::{Cause, Resumed};
use crate::recover::tail::{CopyFinder, CopyState, OwnCopy};
use crate::recover::watch::{Stretch, Watch};
use crate::request_error::RequestError;
use crate::retry::{Retry, Waiting};
use crate::settings::ReplicateSettings;
use crate::stop::StopSignal;
use crate::write::batching::PreparedSend;
use crate::write::resend::Resend;
use crate::write::send_errors::{Judgement, judge};
use crate::write::throttle::StreamThrottle;

/// Maximum number of messages between two own batches that are scanned while the watch is closed.
const LONGEST_JUMP: i64 = 10_000;

/// Interval at which an idle target is checked: whether the last copy is still there, and where the queue ends, so that
/// the next check has little to read.
const TAIL_CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Acknowledgement of a stored send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Ack {
    /// Target offset of its first message.
    pub(crate) offset: i64,
    /// True if it is as durable as the target is configured for.
    pub(crate) full: bool,
}

/// Reason why copying is interrupted.
#[derive(Debug, PartialEq)]
pub(crate) enum Interruption {
    /// The target's tail must be read.
    Resume(Cause),
    /// One of the records below this source offset is refused. They are sent one by one.
    OneByOne(i64),
    Exit(PartitionExit),
}

impl From<PartitionExit> for Interruption {
    fn from(exit: PartitionExit) -> Self {
        Self::Exit(exit)
    }
}

impl From<Fault> for Interruption {
    fn from(fault: Fault) -> Self {
        Self::Exit(PartitionExit::Fault(fault))
    }
}

pub(crate) struct TargetWriter<K> {
    pub(crate) sink: K,
    params: WriterParams,
    /// Waits between requests that changed nothing.
    retry: Retry,
    /// Counts the attempts for a message that the target refuses.
    resend: Resend,
    /// Response time of the last send.
    answered_within: Duration,
    /// Connection over which the tail was read. Another one may not send.
    verified: Option<u64>,
    /// Target offset of the next copy, if nobody else writes to the queue.
    expected: i64,
    last_copy: Option<LastCopy>,
    /// True if others write to the target queue.
    shared: bool,
    /// Watches for late copies of a dead owner.
    late_watch: Watch,
    /// When to check the connection and the tail, unless something is stored before.
    next_connection_check: Instant,
    next_tail_check: Instant,
}

/// Parameters of a writer, without its queue.
pub(crate) struct WriterParams {
    /// Held while a batch is in flight, because other partitions may write to the same queue.
    pub(crate) target_lock: Arc<Mutex<()>>,
    /// Rate limit of the stream; none if it has no limits.
    pub(crate) throttle: Option<Arc<StreamThrottle>>,
    pub(crate) own: CopyFinder,
    /// Epoch of the run, and its lease, which ends if copies of a later cluster are found.
    pub(crate) owner: (Epoch, LeaseGuard),
    pub(crate) settings: Arc<ReplicateSettings>,
    pub(crate) condition: Arc<Condition>,
    pub(crate) gauge: Arc<PartitionGauge>,
    pub(crate) stop: StopSignal,
    /// Records every send.
    pub(crate) in_flight: Arc<InFlight>,
    /// Id of the target queue.
    pub(crate) queue: u32,
    /// True if the run is not the first of its partition, so that an earlier one may have sent something.
    pub(crate) had_owner: bool,
    /// Limit of attempts for a refused message.
    pub(crate) resends: Option<RetryPolicy>,
    /// Seed for the jitter of waits.
    pub(crate) seed: u64,
    pub(crate) waiting: Waiting,
}

impl<K: Sink> TargetWriter<K> {
    pub(crate) fn new(sink: K, params: WriterParams) -> Self {
        let now = Instant::now();
        Self {
            sink,
            retry: Retry::new(&params.settings, params.seed, params.waiting.clone()),
            resend: Resend::new(params.resends, params.seed),
            answered_within: Duration::ZERO,
            verified: None,
            expected: 0,
            last_copy: None,
            shared: false,
            late_watch: Watch::default(),
            next_connection_check: now + params.settings.poll_wait,
            next_tail_check: now + TAIL_CHECK_INTERVAL,
            params,
        }
    }

    /// Records that the tail was read over this connection.
    pub(crate) fn verified(&mut self, connection: u64, resumed: &Resumed, cause: Cause) {
        if self.verified.replace(connection) == Some(connection) && cause == Cause::Check {
            // Only checks have failed, and this one succeeded.
            self.retry.succeeded();
        }
        if cause != Cause::Check || resumed.end != self.expected {
            self.params.gauge.end_row();
        }
        self.last_copy = resumed.last_copy;
        self.expected = resumed.end;
        self.shared |= resumed.shared;
        let may_land_late = match cause {
            Cause::Start => self.params.had_owner,
            Cause::Unknown | Cause::Stray { .. } => true,
            Cause::Check => false,
        };
        if may_land_late {
            self.late_watch.open(self.params.settings.watch, self.params.settings.settle_own);
        }
        self.schedule_checks();
    }

    /// Connection over which the tail was read.
    pub(crate) fn verified_connection(&self) -> Option<u64> {
        self.verified
    }

    /// Target offset below which this run knows every copy of its partition, as long as every send is answered.
    pub(crate) fn complete_to(&self) -> i64 {
        self.expected
    }

    /// Returns true if messages of others are scanned for copies of a dead owner: while the watch is open, and until
    /// another producer was seen in the queue.
    pub(crate) fn watches(&self) -> bool {
        !self.shared || self.late_watch.is_open()
    }

    fn schedule_checks(&mut self) {
        let now = Instant::now();
        self.next_connection_check = now + self.params.settings.poll_wait;
        self.next_tail_check = self.late_watch.next_look(now).unwrap_or(now + TAIL_CHECK_INTERVAL);
    }

    /// Ends the watch for late copies if its time was over at `began`, when a tail read or a send began. Either has
    /// shown everything stored until then. Ranges that could not be read are scanned once more.
    pub(crate) async fn end_watch_if_due(&mut self, began: Instant) {
        for (from, to) in self.late_watch.looked(began) {
            let rest = Box::pin(self.scan_for_late_copies(from, to)).await.unwrap_or(Some((from, to)));
            rest.into_iter().for_each(warn_unread);
        }
    }

    /// Sends a batch, and retries until it is stored. A stop request takes effect only between sends, so that every
    /// send is answered.
    pub(crate) async fn write(
        &mut self,
        ready: &PreparedSend,
        lease: &LeaseGuard,
    ) -> Result<Option<Ack>, Interruption> {
        let (Some(message), Some(first)) = (&ready.message, ready.first_copied) else { return Ok(None) };
        loop {
            let began = Instant::now();
            let outcome = match self.send_in_turn(ready, message, lease).await? {
                Ok(outcome) => outcome,
                Err(failure) => {
                    self.wait(&failure).await?;
                    continue;
                }
            };
            let refused = match outcome {
                SendOutcome::Stored { queue_id, .. } if queue_id != self.params.queue => {
                    // Not retried, unlike a refused record, because the whole batch is stored.
                    let to = ready.last_copied.unwrap_or(first).saturating_add(1);
                    let asked = self.params.queue;
                    return Err(Fault::StoredElsewhere { from: first, to, asked, found: queue_id }.into());
                }
                SendOutcome::Stored { offset, durability, .. } => {
                    self.retry.succeeded();
                    let ack = Ack { offset, full: durability == Durability::Full };
                    self.stored(ack, ready).await?;
                    self.end_watch_if_due(began).await;
                    return Ok(Some(ack));
                }
                SendOutcome::Unknown(error) => {
                    let failure = RequestError::from(error);
                    self.wait(&failure).await?;
                    return Err(Interruption::Resume(Cause::Unknown));
                }
                SendOutcome::NotStored(refusal) => refusal,
            };
            let failure = match judge(refused) {
                Judgement::Withdrawn => return Err(PartitionExit::LeaseLost.into()),
                Judgement::OtherConnection => return Err(Interruption::Resume(Cause::Check)),
                Judgement::BadRecord(reason) if ready.messages == 1 => {
                    self.pause_before_resend(first, reason).await?;
                    continue;
                }
                Judgement::BadRecord(_) if self.sink.is_too_many(ready.messages) => {
                    return Err(Interruption::Resume(Cause::Check));
                }
                Judgement::BadRecord(_) => {
                    return Err(Interruption::OneByOne(ready.last_copied.unwrap_or(first).saturating_add(1)));
                }
                Judgement::Failed(failure) => failure,
            };
            self.wait(&failure).await?;
        }
    }

    /// Waits before a message that the target refuses is sent again. Fails if no attempt is left.
    async fn pause_before_resend(&mut self, offset: i64, reason: String) -> Result<(), Interruption> {
        let Some(pause) = self.resend.pause(offset) else { return Err(Fault::BadRecord { offset, reason }.into()) };
        let (attempt, seconds) = (self.resend.attempts(), pause.as_secs());
        let why = format!("the target refuses source offset {offset}: {reason}; attempt {attempt} in {seconds} s");
        self.params.condition.blocked(&RequestError::new(ErrorCode::BadRecord, why));
        self.params.condition.retry_in(pause);
        Ok(self.params.stop.unless_stopped(sleep(pause)).await?)
    }

    /// Checks connection and target regularly while there is nothing to send, and returns when the tail must be read.
    /// This detects a target that lost acknowledged copies even if the source is idle. May be dropped at any await and
    /// called again.
    pub(crate) async fn check_while_idle(&mut self, lease: &LeaseGuard) -> Interruption {
        loop {
            sleep_until(self.next_connection_check.min(self.next_tail_check)).await;
            if let Err(LeaseLost) = lease.check() {
                // Ends the run now, not at the next message, which would have to wait until the next run has settled.
                return PartitionExit::LeaseLost.into();
            }
            if Instant::now() >= self.next_tail_check {
                return Interruption::Resume(Cause::Check);
            }
            match Box::pin(self.sink.connect()).await {
                Ok(connection) if self.verified == Some(connection) => {
                    self.next_connection_check = Instant::now() + self.params.settings.poll_wait;
                    continue;
                }
                Ok(_) => {}
                Err(failure) => {
                    if let Err(exit) = Box::pin(self.wait(&failure)).await {
                        return exit.into();
                    }
                }
            }
            return Interruption::Resume(Cause::Check);
        }
    }

    /// Response time of the last send.
    pub(crate) fn answered_within(&self) -> Duration {
        self.answered_within
    }

    /// Sends within the limits of the stream and its link. A refused send gives up its turn, so that other partitions
    /// can write before it is retried.
    async fn send_in_turn(
        &mut self,
        ready: &PreparedSend,
        message: &OutgoingBatch,
        lease: &LeaseGuard,
    ) -> Result<Result<SendOutcome, RequestError>, Interruption> {
        let throttle = self.params.throttle.as_ref().filter(|throttle| throttle.is_active()).cloned();
        let turn = match &throttle {
            Some(throttle) => Some(self.params.stop.unless_stopped(throttle.turn(ready.messages, ready.bytes)).await?),
            None => None,
        };
        self.params.stop.unless_stopped(self.sink.wait_for_quota(message)).await?;
        let began = Instant::now();
        let sent = self.send(message, lease).await;
        self.answered_within = began.elapsed();
        if let (Some(turn), Ok(Ok(SendOutcome::Stored { .. }))) = (turn, &sent) {
            turn.used();
        }
        sent
    }

    /// Sends once. The inner error is a failure to connect: nothing was sent.
    async fn send(
        &self,
        message: &OutgoingBatch,
        lease: &LeaseGuard,
    ) -> Result<Result<SendOutcome, RequestError>, Interruption> {
        let _locked = self.params.stop.unless_stopped(self.params.target_lock.lock()).await?;
        let connection = match self.params.stop.unless_stopped(pin!(self.sink.connect())).await? {
            Ok(connection) => connection,
            Err(failure) => return Ok(Err(failure)),
        };
        if self.verified != Some(connection) {
            return Err(Interruption::Resume(Cause::Check));
        }
        // Checked after everything that may take time. The client checks the permit again directly before the last
        // bytes.
        lease.check().map_err(|LeaseLost| PartitionExit::LeaseLost)?;
        let message =
            OutgoingBatch { expected_generation: Some(connection), permit: lease.permit(), ..message.clone() };
        self.params.in_flight.begin();
        let outcome = self.sink.send(message).await;
        match outcome {
            SendOutcome::Stored { .. } => self.params.in_flight.stored(),
            SendOutcome::NotStored(_) => self.params.in_flight.refused(),
            SendOutcome::Unknown(_) => {}
        }
        Ok(Ok(outcome))
    }

    /// Compares where a batch was stored with where it was expected.
    async fn stored(&mut self, Ack { offset, full }: Ack, ready: &PreparedSend) -> Result<(), Interruption> {
        let end = offset.saturating_add(ready.messages);
        let stray = Interruption::Resume(Cause::Stray { from: offset, to: end, full });
        if offset < self.expected {
            return Err(stray);
        }
        if offset > self.expected {
            if !Box::pin(self.last_copy_stands()).await {
                return Err(stray);
            }
            if self.watches() {
                Box::pin(self.scan_between_batches(self.expected, offset)).await?;
            }
        }
        self.expected = end;
        self.params.gauge.stored(offset..end, ready.last_copied);
        let place = |source_offset| LastCopy { source_offset, target_offset: end.saturating_sub(1) };
        self.last_copy = ready.last_copied.map(place).or(self.last_copy);
        self.schedule_checks();
        Ok(())
    }

    /// Returns true if the last copy is still in its place. If another message is there, the target lost the copy
    /// although the connection stayed open, and others filled the queue again. If this cannot be determined in time,
    /// returns `false`, so that the tail is read: after the next copy, this one is never checked again.
    async fn last_copy_stands(&self) -> bool {
        let Some(copy) = self.last_copy else { return true };
        let look = async || match self.params.own.copy_state(&self.sink, copy).await {
            Ok(CopyState::Present(_) | CopyState::Retired) => Ok(true),
            Ok(CopyState::Replaced) => Ok(false),
            Ok(CopyState::BeyondEnd | CopyState::Unreadable) | Err(_) => Err(()),
        };
        self.until_shown(look).await.unwrap_or(false)
    }

    /// Retries a check of messages before an acknowledged send, because the target may not show them yet. Gives up
    /// after `settle_own`.
    async fn until_shown<T, E>(&self, look: impl AsyncFn() -> Result<T, E>) -> Result<T, E> {
        let (began, settings) = (Instant::now(), &self.params.settings);
        loop {
            match look().await {
                Err(_) if began.elapsed() < settings.settle_own => sleep(settings.settle_poll).await,
                looked => return looked,
            }
        }
    }

    /// Scans a range without expected copies for own copies. They are only reported: the order of offsets alone
    /// determines where copying continues. After a stop, progress stays before the unread range, so that the next run
    /// finds the copies when it reads the tail.
    async fn scan_between_batches(&mut self, from: i64, to: i64) -> Result<(), PartitionExit> {
        let from = if self.late_watch.is_open() { from } else { from.max(to.saturating_sub(LONGEST_JUMP)) };
        let Some(stretch) = self.scan_for_late_copies(from, to).await? else { return Ok(()) };
        let given_up = if self.late_watch.is_open() { self.late_watch.keep(stretch) } else { Some(stretch) };
        given_up.into_iter().for_each(warn_unread);
        Ok(())
    }

    /// Counts and reports own copies in a range that contains no acknowledged one. Returns the part that could not be
    /// read. If a stop interrupts the scan, nothing is counted, because the next scan does it.
    async fn scan_for_late_copies(&mut self, from: i64, to: i64) -> Result<Option<Stretch>, PartitionExit> {
        let WriterParams { own, owner: (epoch, lease), stop, settings, .. } = &self.params;
        let began = Instant::now();
        let (mut next, mut late, mut foreign) = (from, LateCopies::default(), false);
        loop {
            let rest = next;
            let see = |seen: Option<OwnCopy>| {
                next = next.saturating_add(1);
                match seen {
                    Some(copy) => late.see(copy),
                    None => foreign = true,
                }
            };
            match stop.unless_stopped(own.scan(&self.sink, rest, to, see)).await? {
                Err(_) if began.elapsed() < settings.settle_own => sleep(settings.settle_poll).await,
                _ => break,
            }
        }
        self.shared |= foreign;
        late.report(&self.params.gauge);
        if late.supersede(*epoch) {
            lease.supersede();
        }
        Ok((next < to).then_some((next, to)))
    }

    /// Shows an error and waits before the next attempt. Ends the run after the retry timeout.
    pub(crate) async fn wait(&mut self, failure: &RequestError) -> Result<(), PartitionExit> {
        self.wait_since(Instant::now(), failure).await
    }

    /// Same for an error of the source, before its own reader exists.
    pub(crate) async fn wait_for_source(&mut self, failure: &RequestError) -> Result<(), PartitionExit> {
        self.wait_or(Instant::now(), failure, PartitionExit::source_unavailable).await
    }

    /// Same after an attempt that took some time and began at `began`.
    pub(crate) async fn wait_since(&mut self, began: Instant, failure: &RequestError) -> Result<(), PartitionExit> {
        self.wait_or(began, failure, PartitionExit::target_unavailable).await
    }

    async fn wait_or(
        &mut self,
        began: Instant,
        failure: &RequestError,
        exit: fn(RequestError) -> PartitionExit,
    ) -> Result<(), PartitionExit> {
        self.params.condition.blocked(failure);
        let announce = |wait| self.params.condition.retry_in(wait);
        if self.params.stop.unless_stopped(self.retry.wait_since(began, announce)).await? {
            return Ok(());
        }
        Err(exit(failure.clone()))
    }
}

impl<K> Drop for TargetWriter<K> {
    fn drop(&mut self) {
        // The next run begins after these ranges.
        self.late_watch.give_up().into_iter().for_each(warn_unread);
    }
}

fn warn_unread((from, to): Stretch) {
    tracing::warn!(from, to, "others' messages in the target queue were not looked through for late copies");
}
