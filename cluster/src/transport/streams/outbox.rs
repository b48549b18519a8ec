//! Messages that wait for a connection. Small ones go first, so that new messages do not wait for the backlogs of other
//! queues. Large ones get every second turn.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep_until};

use super::super::error::ConnectionError;
use super::super::frame::Frame;
use super::super::handshake::Writer;
use super::packing::Packer;

/// Longest wait of a message that may wait for others.
const LINGER: Duration = Duration::from_millis(200);

pub(super) struct Small {
    pub(super) frame: Frame,
    pub(super) _place: OwnedSemaphorePermit,
    pub(super) is_packed: bool,
    pub(super) may_wait: bool,
}

/// Also the end of a stream, and a small message behind a large one of its stream.
pub(super) struct Large {
    pub(super) frame: Frame,
    pub(super) _place: OwnedSemaphorePermit,
    /// Tells its stream that it is still waiting.
    pub(super) _waits: Option<Arc<()>>,
}

/// Limited by the places of the messages.
#[derive(Clone)]
pub(super) struct Outbox {
    pub(super) small: UnboundedSender<Small>,
    pub(super) large: UnboundedSender<Large>,
}

pub(super) struct Sending {
    small: UnboundedReceiver<Small>,
    large: UnboundedReceiver<Large>,
    packer: Packer,
    /// Time by which the packed messages have to be sent.
    due: Option<Instant>,
}

pub(super) fn outbox() -> (Outbox, Sending) {
    let ((small, small_ones), (large, large_ones)) = (unbounded_channel(), unbounded_channel());
    (Outbox { small, large }, Sending { small: small_ones, large: large_ones, packer: Packer::default(), due: None })
}

impl Sending {
    /// Sends until the connection fails.
    pub(super) async fn run(mut self, writer: &mut Writer, ping_every: Duration) -> ConnectionError {
        loop {
            if let Err(error) = self.turn(writer, ping_every).await {
                return error;
            }
        }
    }

    async fn turn(&mut self, writer: &mut Writer, ping_every: Duration) -> Result<(), ConnectionError> {
        let large = tokio::select! {
            biased;
            Some(large) = self.large.recv() => Some(large),
            small = self.small.recv() => {
                // The other half of the connection holds a sender, and decides when it ends.
                let Some(small) = small else { return pending().await };
                self.take(small, writer).await?;
                None
            }
            () = sleep_until(self.due.unwrap_or_else(|| Instant::now() + ping_every)) => {
                return if self.due.is_some() { self.flush(writer).await } else { writer.write(&Frame::Ping).await };
            }
        };
        // Earlier messages of the large one's stream are among these.
        for _ in 0..self.small.len() {
            let Some(small) = self.small.recv().await else { break };
            self.take(small, writer).await?;
        }
        if large.is_some() || self.due.is_some_and(|due| due <= Instant::now()) {
            self.flush(writer).await?;
        }
        match large {
            Some(large) => writer.write(&large.frame).await,
            None => Ok(()),
        }
    }

    async fn take(&mut self, small: Small, writer: &mut Writer) -> Result<(), ConnectionError> {
        if !small.is_packed {
            return writer.write(&small.frame).await;
        }
        let due = Instant::now() + if small.may_wait { LINGER } else { Duration::ZERO };
        self.due = Some(self.due.map_or(due, |earlier| earlier.min(due)));
        if self.packer.add(&small.frame)? { self.flush(writer).await } else { Ok(()) }
    }

    async fn flush(&mut self, writer: &mut Writer) -> Result<(), ConnectionError> {
        self.due = None;
        match self.packer.finish()? {
            Some(frame) => writer.write(&frame).await,
            None => Ok(()),
        }
    }
}
