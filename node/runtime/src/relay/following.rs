//! One stream that an owner reads from a relay: splits batches into reads, and grows the stream's window.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use causeway_cluster::transport::streams::{Stream, StreamEnd};
use causeway_core::ids::NodeId;
use causeway_replication::ports::{Bounds, Read};
use causeway_replication::read::budget::Hold;
use causeway_replication::request_error::RequestError;
use causeway_replication::traces::Contexts;
use futures::FutureExt as _;
use tokio::time::{Instant, timeout};

use crate::relay::stats::{Figures, Ongoing};
use crate::relay::wire::{Answer, Answered, Batch, Malformed, Piece, Refusal};

/// A window grows if the reader waited for a full window of bytes within this time.
const STEADY: Duration = Duration::from_secs(2);

/// Number of time limits that a message may wait while its connection carries a backlog.
const LIMITS_IN_A_QUEUE: usize = 20;

/// Reason why a relay returned nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Setback {
    /// The relay works, but its source fails.
    #[error("{}", .0.why)]
    Source(RequestError),
    #[error(transparent)]
    Ended(#[from] StreamEnd),
    #[error("the stream was not opened: {0}")]
    NotOpened(#[from] causeway_cluster::transport::Error),
    #[error(transparent)]
    Refused(Refusal),
    #[error("the relay did not answer within {0:?}")]
    Silent(Duration),
    #[error(transparent)]
    Malformed(#[from] Malformed),
    #[error("the relay answered another question")]
    Unexpected,
}

/// A stream of batches, and its position.
pub(crate) struct Following {
    pub(crate) node: NodeId,
    stream: Stream,
    /// Share of the window budget.
    hold: Hold,
    longest_window: usize,
    /// Next offset.
    next: i64,
    answered: Option<(Answered, Bounds)>,
    ready: VecDeque<Piece>,
    /// Traced messages among the ready records; none if the relay does not trace.
    traces: Option<Contexts>,
    /// An empty batch arrived and was not returned yet.
    is_at_end: bool,
    /// Bytes that the reader had to wait for, and since when they are counted.
    waited_for: (usize, Instant),
    _received: Ongoing,
    figures: Arc<Figures>,
}

impl Following {
    pub(crate) fn new(
        node: NodeId,
        stream: Stream,
        hold: Hold,
        longest_window: usize,
        from: i64,
        figures: Arc<Figures>,
    ) -> Self {
        Self {
            node,
            stream,
            hold,
            longest_window,
            next: from,
            answered: None,
            ready: VecDeque::new(),
            traces: None,
            is_at_end: false,
            waited_for: (0, Instant::now()),
            _received: figures.receives(),
            figures,
        }
    }

    /// Next offset.
    pub(crate) fn position(&self) -> i64 {
        self.next
    }

    /// True if a batch has arrived.
    pub(crate) fn has_answered(&self) -> bool {
        self.answered.is_some()
    }

    /// Maximum number of bytes in flight.
    pub(crate) fn window(&self) -> usize {
        self.stream.window()
    }

    /// Returns the next read, of at most `at_most` messages, and the connection that it came from. Safe to cancel: no
    /// message is lost.
    pub(crate) async fn next(&mut self, at_most: usize, limit: Duration) -> Result<(Read, Answered), Setback> {
        loop {
            if let Some(read) = self.hand_out(at_most) {
                return Ok(read);
            }
            let batch = self.receive(limit).await?;
            self.is_at_end = batch.pieces.is_empty();
            self.answered = Some((batch.answered, batch.bounds));
            self.ready = batch.pieces.into();
            self.traces = batch.traces;
        }
    }

    async fn receive(&mut self, limit: Duration) -> Result<Batch, Setback> {
        let (message, was_waited_for) = match self.stream.receive().now_or_never() {
            Some(message) => (message?, false),
            None => (self.wait(limit).await?, true),
        };
        self.figures.received(message.len());
        if was_waited_for {
            self.widen(message.len());
        }
        match parse(message)? {
            Answer::Batch(batch) => Ok(batch),
            _ => Err(Setback::Unexpected),
        }
    }

    /// A message may take longer than `limit` while it waits behind those of other streams. To read directly would only
    /// fill the line more.
    async fn wait(&mut self, limit: Duration) -> Result<bytes::Bytes, Setback> {
        for _ in 0..LIMITS_IN_A_QUEUE {
            let before = self.stream.large_messages();
            match timeout(limit, self.stream.receive()).await {
                Ok(message) => return Ok(message?),
                Err(_) if self.stream.large_messages() == before => break,
                Err(_) => {}
            }
        }
        Err(Setback::Silent(limit))
    }

    /// Called when the reader had to wait for the network: a larger window may increase the throughput.
    fn widen(&mut self, bytes: usize) {
        let (so_far, since) = self.waited_for;
        let (so_far, since) = if since.elapsed() > STEADY { (0, Instant::now()) } else { (so_far, since) };
        self.waited_for = (so_far.saturating_add(bytes), since);
        let window = self.stream.window();
        let more = window.min(self.longest_window.saturating_sub(window));
        if self.waited_for.0 >= window && more > 0 && self.hold.grow(more) {
            self.stream.widen(more);
            self.waited_for = (0, Instant::now());
        }
    }

    fn hand_out(&mut self, at_most: usize) -> Option<(Read, Answered)> {
        let (answered, bounds) = self.answered?;
        let (records, left_out) = match self.ready.pop_front() {
            Some(Piece::Records(mut records)) => {
                if records.len() > at_most {
                    let rest = records.split_off(at_most);
                    self.ready.push_front(Piece::Records(rest));
                }
                (records, None)
            }
            Some(Piece::LeftOut(left_out)) => (Vec::new(), Some(left_out)),
            None if std::mem::take(&mut self.is_at_end) => (Vec::new(), None),
            None => return None,
        };
        let last = left_out.map(|left_out| left_out.last.offset);
        if let Some(last) = last.or_else(|| records.last().map(|record| record.queue_offset)) {
            self.next = last.saturating_add(1);
        }
        let traces = self.traces.as_mut().map(|traces| {
            let later = traces.partition_point(|(offset, _)| *offset < self.next);
            let rest = traces.split_off(later);
            std::mem::replace(traces, rest)
        });
        let Answered { from_slave, connection, .. } = answered;
        Some((Read { records, left_out, bounds, from_slave, traces, connection }, answered))
    }
}

impl Batch {
    /// The reply to a single read. None if it has left out messages.
    pub(super) fn into_read(self, connection: u64) -> Option<Read> {
        let mut records = Vec::new();
        for piece in self.pieces {
            let Piece::Records(mut more) = piece else { return None };
            records.append(&mut more);
        }
        let (bounds, from_slave) = (self.bounds, self.answered.from_slave);
        Some(Read { records, left_out: None, bounds, from_slave, traces: None, connection })
    }
}

/// Parses a reply. Errors reported by the relay become a setback.
pub(crate) fn parse(message: bytes::Bytes) -> Result<Answer, Setback> {
    match Answer::parse(message)? {
        Answer::Failed(failure) => Err(Setback::Source(failure)),
        Answer::Refused(refusal) => Err(Setback::Refused(refusal)),
        answer => Ok(answer),
    }
}
