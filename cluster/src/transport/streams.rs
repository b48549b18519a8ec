//! Byte streams between nodes: bulk data on separate connections, so that it never delays Raft messages.
//!
//! The receiving side opens a stream ([`super::Transport::open_stream`]) and reads messages from it. The other side
//! serves it ([`super::Handler::serve_stream`]). The messages of a stream arrive complete, exactly once and in order,
//! or the stream ends. Each stream uses one of a few connections to its node, and ends with that connection. The reader
//! can then open another stream to continue where it was interrupted.
//!
//! Flow control is based on credits: a side only sends as many bytes as the reader has allowed. So a slow reader only
//! delays its own stream, with at most the window plus one message waiting. Reading messages returns their credit.
//!
//! Parts: [`Stream`] (for the reader), [`StreamSender`] (for the serving side); `stripe.rs` and `stripes.rs`
//! (connections that this node opened), `served.rs` (connections that other nodes opened), `outbox.rs`,
//! `packing.rs`, `credit.rs`.

mod credit;
mod outbox;
mod packing;
mod served;
mod stripe;
mod stripes;

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::mpsc::UnboundedReceiver;

pub use served::StreamSender;
pub(crate) use served::serve;
use stripe::Stripe;
pub(crate) use stripes::Stripes;

use super::error::ConnectionError;

/// Maximum size of [`Opening::body`], in bytes.
pub const MAXIMUM_OPENING_BYTES: usize = 64 * 1024;

#[derive(Clone, PartialEq, Eq)]
pub struct Opening {
    /// Request for the other side; at most [`MAXIMUM_OPENING_BYTES`].
    pub body: Bytes,
    /// Streams with the same key share a connection.
    pub stripe_key: u64,
    /// Number of bytes that may be in flight or waiting, in addition to one message; at least 1.
    pub window: usize,
}

impl fmt::Debug for Opening {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Opening({} bytes, window {})", self.body.len(), self.window)
    }
}

/// Reason why a stream ended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StreamEnd {
    /// The other side has sent everything.
    #[error("the stream is complete")]
    Complete,
    /// The other side does not serve such streams.
    #[error("the other side does not serve such streams")]
    NotServed,
    /// The other side does not know this node as a member of its cluster, or not yet.
    #[error("the other side does not know this node as a member of its cluster")]
    UnknownNode,
    /// The other side serves the maximum number of streams per connection.
    #[error("the other side serves too many streams")]
    Busy,
    /// The other side failed while serving the stream.
    #[error("the other side failed to serve the stream")]
    Failed,
    /// A reason of a later version.
    #[error("the other side ended the stream for the unknown reason {0}")]
    Unknown(u8),
    /// The connection failed or ended. Messages that were not received yet are lost.
    #[error("the stream was interrupted: {0}")]
    Interrupted(ConnectionError),
    /// The transport was shut down, or the node is no longer a peer.
    #[error("the transport was shut down or the peer removed")]
    Stopped,
}

impl StreamEnd {
    /// Code of the reason; none for reasons that are not sent.
    fn number(&self) -> Option<u8> {
        Some(match self {
            Self::Complete => 1,
            Self::NotServed => 2,
            Self::Busy => 3,
            Self::Failed => 4,
            Self::UnknownNode => 5,
            Self::Unknown(number) => *number,
            Self::Interrupted(_) | Self::Stopped => return None,
        })
    }

    fn of(number: u8) -> Self {
        match number {
            1 => Self::Complete,
            2 => Self::NotServed,
            3 => Self::Busy,
            4 => Self::Failed,
            5 => Self::UnknownNode,
            other => Self::Unknown(other),
        }
    }
}

/// Reason for not serving a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NotServed {
    /// This node does not serve such streams.
    NotSupported,
    /// The requester is not a member of the cluster, as far as this node knows.
    UnknownNode,
}

/// A stream that this node opened. Dropping it stops the sender.
pub struct Stream {
    number: u64,
    stripe: Arc<Stripe>,
    messages: UnboundedReceiver<Result<Bytes, StreamEnd>>,
    window: usize,
    /// Size of received messages whose credit was not returned yet.
    taken: usize,
    end: Option<StreamEnd>,
}

impl Stream {
    /// Receives the next message. Cancel-safe. After the last message, every call returns the reason for the end.
    pub async fn receive(&mut self) -> Result<Bytes, StreamEnd> {
        if let Some(end) = &self.end {
            return Err(end.clone());
        }
        match self.messages.recv().await {
            Some(Ok(message)) => {
                self.taken = self.taken.saturating_add(message.len());
                // Small amounts are accumulated, because each credit needs a frame.
                if self.taken >= self.window / 4 {
                    self.stripe.give_credit(self.number, std::mem::take(&mut self.taken));
                }
                Ok(message)
            }
            Some(Err(end)) => {
                self.end = Some(end.clone());
                Err(end)
            }
            None => {
                self.end = Some(StreamEnd::Stopped);
                Err(StreamEnd::Stopped)
            }
        }
    }

    /// Number of bytes that may be in flight or waiting, in addition to one message.
    #[must_use]
    pub fn window(&self) -> usize {
        self.window
    }

    /// Number of large messages that its connection has received for all streams. They wait for each other.
    #[must_use]
    pub fn large_messages(&self) -> u64 {
        self.stripe.large_messages()
    }

    /// Enlarges the window.
    pub fn widen(&mut self, bytes: usize) {
        self.window = self.window.saturating_add(bytes);
        self.stripe.give_credit(self.number, bytes);
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.stripe.close(self.number);
    }
}

impl fmt::Debug for Stream {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Stream").field("number", &self.number).field("window", &self.window).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::{ConnectionError, StreamEnd};

    #[test]
    fn every_end_reason_survives_encoding() {
        for number in 0..=u8::MAX {
            assert_eq!(StreamEnd::of(number).number(), Some(number));
        }
        for end in [StreamEnd::Interrupted(ConnectionError::Closed), StreamEnd::Stopped] {
            assert_eq!(end.number(), None, "{end}");
        }
    }
}
