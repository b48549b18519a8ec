//! Frame format of a connection.
//!
//! | bytes | contents |
//! |---|---|
//! | 4 | length of the rest, big-endian; checked against the limit before any allocation |
//! | 1 | kind |
//! | 8 | id of a request, message or stream, big-endian, if the kind has one |
//! | 4, 8 | pieces only: index of the piece and size of the whole message, both big-endian |
//! | 8 | open and credit only: number of bytes that the other side may send, big-endian |
//! | rest | body |
//!
//! Parts: [`Frame`]; [`take`], the pure decoder; [`FrameReader`] and [`FrameWriter`], which add time limits.

use std::io;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::error::Elapsed;
use tokio::time::timeout;

use super::error::ConnectionError;
use super::traffic::Counter;

/// Minimum buffer size for reading, and maximum size allocated ahead of the received data, in bytes.
const READ_BYTES: usize = 16 * 1024;
const READ_AHEAD_BYTES: usize = 512 * 1024;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Frame {
    /// Identity of the sender; the first frame of each side.
    Hello(Bytes),
    /// Reason for rejecting the connection; the last frame of a side.
    Refused(Bytes),
    /// Keeps the connection alive.
    Ping,
    Raft(Bytes),
    /// Part of a Raft message.
    Piece {
        message: u64,
        index: u32,
        total_bytes: u64,
        bytes: Bytes,
    },
    /// Result of a message in pieces: accepted if the reason is empty.
    PieceAnswer {
        message: u64,
        reason: Bytes,
    },
    Request {
        id: u64,
        body: Bytes,
    },
    Response {
        id: u64,
        body: Bytes,
    },
    /// The request was not processed, because too many are in progress.
    Busy {
        id: u64,
    },
    /// The request ended without a response.
    Failed {
        id: u64,
    },
    /// Opens a byte stream, with the initial number of bytes that may be sent.
    Open {
        stream: u64,
        window: u64,
        opening: Bytes,
    },
    /// A message of a byte stream.
    Data {
        stream: u64,
        bytes: Bytes,
    },
    /// Several data frames, compressed as the next part of one Zstandard stream for the whole connection.
    Packed(Bytes),
    /// Allows sending more bytes.
    Credit {
        stream: u64,
        bytes: u64,
    },
    /// End of a byte stream by the sender, with the code of the reason.
    End {
        stream: u64,
        reason: u8,
    },
    /// End of a byte stream by the receiver.
    Close {
        stream: u64,
    },
}

/// Reason why a frame is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// Longer than this connection allows.
    #[error("a frame of {bytes} bytes, the maximum is {maximum}")]
    TooLarge {
        /// Length according to the frame.
        bytes: usize,
        /// Limit.
        maximum: usize,
    },
    /// Start of a TLS record.
    #[error("a TLS record instead of a frame")]
    Tls,
    #[error("a frame of the unknown kind {kind}")]
    UnknownKind { kind: u8 },
    /// The length does not match the kind.
    #[error("a frame of kind {kind} with a wrong length")]
    WrongLength { kind: u8 },
}

/// Result of [`take`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Taken {
    /// A frame, removed from the buffer.
    Frame(Frame),
    /// Minimum number of missing bytes.
    Missing(usize),
}

const HELLO: u8 = 1;
const REFUSED: u8 = 2;
const PING: u8 = 3;
const RAFT: u8 = 4;
const PIECE: u8 = 5;
const PIECE_ANSWER: u8 = 6;
const REQUEST: u8 = 7;
const RESPONSE: u8 = 8;
const BUSY: u8 = 9;
const FAILED: u8 = 10;
const OPEN: u8 = 11;
const DATA: u8 = 12;
const CREDIT: u8 = 13;
const END: u8 = 14;
const CLOSE: u8 = 15;
const PACKED: u8 = 16;

impl Frame {
    /// Name of the kind, for error messages.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Hello(_) => "hello",
            Self::Refused(_) => "refused",
            Self::Ping => "ping",
            Self::Raft(_) => "raft",
            Self::Piece { .. } => "piece",
            Self::PieceAnswer { .. } => "piece answer",
            Self::Request { .. } => "request",
            Self::Response { .. } => "response",
            Self::Busy { .. } => "busy",
            Self::Failed { .. } => "failed",
            Self::Open { .. } => "open",
            Self::Data { .. } => "data",
            Self::Packed(_) => "packed",
            Self::Credit { .. } => "credit",
            Self::End { .. } => "end",
            Self::Close { .. } => "close",
        }
    }

    /// Header and body.
    pub(crate) fn parts(&self) -> Result<(Bytes, Bytes), FrameError> {
        let (kind, number, body) = match self {
            Self::Hello(body) => (HELLO, None, body.clone()),
            Self::Refused(body) => (REFUSED, None, body.clone()),
            Self::Ping => (PING, None, Bytes::new()),
            Self::Raft(body) => (RAFT, None, body.clone()),
            Self::Piece { message, bytes, .. } => (PIECE, Some(*message), bytes.clone()),
            Self::PieceAnswer { message, reason } => (PIECE_ANSWER, Some(*message), reason.clone()),
            Self::Request { id, body } => (REQUEST, Some(*id), body.clone()),
            Self::Response { id, body } => (RESPONSE, Some(*id), body.clone()),
            Self::Busy { id } => (BUSY, Some(*id), Bytes::new()),
            Self::Failed { id } => (FAILED, Some(*id), Bytes::new()),
            Self::Open { stream, opening, .. } => (OPEN, Some(*stream), opening.clone()),
            Self::Data { stream, bytes } => (DATA, Some(*stream), bytes.clone()),
            Self::Packed(body) => (PACKED, None, body.clone()),
            Self::Credit { stream, .. } => (CREDIT, Some(*stream), Bytes::new()),
            Self::End { stream, .. } => (END, Some(*stream), Bytes::new()),
            Self::Close { stream } => (CLOSE, Some(*stream), Bytes::new()),
        };
        let mut fields = BytesMut::new();
        fields.put_u8(kind);
        if let Some(number) = number {
            fields.put_u64(number);
        }
        match self {
            Self::Piece { index, total_bytes, .. } => {
                fields.put_u32(*index);
                fields.put_u64(*total_bytes);
            }
            Self::Open { window: bytes, .. } | Self::Credit { bytes, .. } => fields.put_u64(*bytes),
            Self::End { reason, .. } => fields.put_u8(*reason),
            _ => {}
        }
        let bytes = fields.len().saturating_add(body.len());
        let Ok(length) = u32::try_from(bytes) else {
            return Err(FrameError::TooLarge { bytes, maximum: usize::try_from(u32::MAX).unwrap_or(usize::MAX) });
        };
        let mut head = BytesMut::with_capacity(4 + fields.len());
        head.put_u32(length);
        head.put(fields);
        Ok((head.freeze(), body))
    }
}

/// Removes the first frame from the buffer, if it is complete. Fails if the frame is invalid, or longer than `maximum`
/// bytes without the length field.
pub(crate) fn take(buffer: &mut BytesMut, maximum: usize) -> Result<Taken, FrameError> {
    let Some(head) = buffer.first_chunk::<4>() else { return Ok(Taken::Missing(4_usize.saturating_sub(buffer.len()))) };
    let bytes = usize::try_from(u32::from_be_bytes(*head)).unwrap_or(usize::MAX);
    if bytes > maximum {
        // Content types of alert and handshake, followed by the major version of all TLS versions.
        let is_tls = matches!(head, [0x15 | 0x16, 3, ..]);
        return Err(if is_tls { FrameError::Tls } else { FrameError::TooLarge { bytes, maximum } });
    }
    let missing = bytes.saturating_add(4).saturating_sub(buffer.len());
    if missing > 0 {
        return Ok(Taken::Missing(missing));
    }
    buffer.advance(4);
    parse(buffer.split_to(bytes).freeze()).map(Taken::Frame)
}

fn parse(mut rest: Bytes) -> Result<Frame, FrameError> {
    let Ok(kind) = rest.try_get_u8() else { return Err(FrameError::WrongLength { kind: 0 }) };
    let wrong = |_| FrameError::WrongLength { kind };
    let frame = match kind {
        HELLO => Frame::Hello(rest),
        REFUSED => Frame::Refused(rest),
        PING if rest.is_empty() => Frame::Ping,
        RAFT => Frame::Raft(rest),
        PACKED => Frame::Packed(rest),
        PIECE => {
            let message = rest.try_get_u64().map_err(wrong)?;
            let index = rest.try_get_u32().map_err(wrong)?;
            let total_bytes = rest.try_get_u64().map_err(wrong)?;
            Frame::Piece { message, index, total_bytes, bytes: rest }
        }
        PIECE_ANSWER => Frame::PieceAnswer { message: rest.try_get_u64().map_err(wrong)?, reason: rest },
        REQUEST => Frame::Request { id: rest.try_get_u64().map_err(wrong)?, body: rest },
        RESPONSE => Frame::Response { id: rest.try_get_u64().map_err(wrong)?, body: rest },
        BUSY | FAILED | CREDIT | END | CLOSE => {
            let id = rest.try_get_u64().map_err(wrong)?;
            let frame = match kind {
                BUSY => Frame::Busy { id },
                FAILED => Frame::Failed { id },
                CREDIT => Frame::Credit { stream: id, bytes: rest.try_get_u64().map_err(wrong)? },
                END => Frame::End { stream: id, reason: rest.try_get_u8().map_err(wrong)? },
                _ => Frame::Close { stream: id },
            };
            if !rest.is_empty() {
                return Err(FrameError::WrongLength { kind });
            }
            frame
        }
        OPEN => {
            let stream = rest.try_get_u64().map_err(wrong)?;
            let window = rest.try_get_u64().map_err(wrong)?;
            Frame::Open { stream, window, opening: rest }
        }
        DATA => Frame::Data { stream: rest.try_get_u64().map_err(wrong)?, bytes: rest },
        PING => return Err(FrameError::WrongLength { kind }),
        _ => return Err(FrameError::UnknownKind { kind }),
    };
    Ok(frame)
}

/// Reads frames. Cancel-safe: a partially read frame is kept.
#[derive(Debug)]
pub(crate) struct FrameReader<R> {
    stream: R,
    buffer: BytesMut,
    /// Maximum frame size, in bytes without the length field.
    pub(crate) maximum: usize,
    /// Maximum time without data.
    pub(crate) silence: Duration,
    pub(crate) counter: Counter,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub(crate) fn new(stream: R, maximum: usize, silence: Duration) -> Self {
        Self { stream, buffer: BytesMut::new(), maximum, silence, counter: Counter::default() }
    }

    /// Reads the next frame. After an error, nothing more can be read.
    pub(crate) async fn next(&mut self) -> Result<Frame, ConnectionError> {
        loop {
            let missing = match take(&mut self.buffer, self.maximum)? {
                Taken::Frame(frame) => return Ok(frame),
                Taken::Missing(missing) => missing,
            };
            // Growing moves what was read, so the end of a frame uses the room that is left.
            if self.buffer.spare_capacity_mut().len() < missing.min(READ_AHEAD_BYTES) {
                self.buffer.reserve(missing.clamp(READ_BYTES, READ_AHEAD_BYTES));
            }
            match timeout(self.silence, self.stream.read_buf(&mut self.buffer)).await {
                Ok(Ok(0)) => return Err(ConnectionError::Closed),
                Ok(Ok(bytes)) => self.counter.add(bytes),
                Ok(Err(error)) => return Err(error.into()),
                Err(_) => return Err(ConnectionError::Silent { waited: self.silence }),
            }
        }
    }

    /// Discards data until the other side closes the connection, at most `bytes`.
    pub(crate) async fn drain(&mut self, bytes: usize) {
        let mut read = 0_usize;
        while read < bytes {
            self.buffer.clear();
            self.buffer.reserve(READ_BYTES);
            match self.stream.read_buf(&mut self.buffer).await {
                Ok(0) | Err(_) => return,
                Ok(more) => read = read.saturating_add(more),
            }
        }
    }
}

/// Writes frames. After a cancelled or failed call, nothing more can be written.
#[derive(Debug)]
pub(crate) struct FrameWriter<W> {
    stream: W,
    /// Maximum time in which the other side receives no data.
    stall: Duration,
    pub(crate) counter: Counter,
}

impl<W: AsyncWrite + Unpin> FrameWriter<W> {
    pub(crate) fn new(stream: W, stall: Duration) -> Self {
        Self { stream, stall, counter: Counter::default() }
    }

    /// Writes a frame. Header and body are written separately, to avoid copying the body.
    pub(crate) async fn write(&mut self, frame: &Frame) -> Result<(), ConnectionError> {
        let (head, body) = frame.parts()?;
        let mut rest = head.chain(body);
        tracing::trace!(kind = frame.kind(), bytes = rest.remaining(), "a frame is sent");
        self.counter.add(rest.remaining());
        while rest.has_remaining() {
            let written = timeout(self.stall, self.stream.write_buf(&mut rest)).await;
            if self.checked(written)? == 0 {
                return Err(ConnectionError::Closed);
            }
        }
        let flushed = timeout(self.stall, self.stream.flush()).await;
        self.checked(flushed)
    }

    /// Closes the sending direction.
    pub(crate) async fn close(&mut self) -> Result<(), ConnectionError> {
        let closed = timeout(self.stall, self.stream.shutdown()).await;
        self.checked(closed)
    }

    fn checked<T>(&self, done: Result<io::Result<T>, Elapsed>) -> Result<T, ConnectionError> {
        match done {
            Ok(done) => Ok(done?),
            Err(_) => Err(ConnectionError::Stalled { waited: self.stall }),
        }
    }
}

#[cfg(test)]
#[path = "frame_tests.rs"]
mod tests;
