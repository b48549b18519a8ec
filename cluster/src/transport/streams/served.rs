//! A connection on which this node serves byte streams to another one.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::{AbortHandle, JoinSet};

use super::super::error::ConnectionError;
use super::super::frame::Frame;
use super::super::handler::Handler;
use super::super::handshake::{Connection, Reader};
use super::super::hello::Peer;
use super::super::refusal::Refusal;
use super::super::registry::ProcessGuard;
use super::super::settings::{FRAME_OVERHEAD_BYTES, Settings};
use super::credit::Credit;
use super::outbox::{Large, Outbox, Small, outbox};
use super::packing::SMALL_BYTES;
use super::{MAXIMUM_OPENING_BYTES, NotServed, StreamEnd};

/// Number of end frames that may wait, in addition to the open streams.
const SPARE_ENDS: usize = 64;

/// Total size of the small messages that may wait on a connection.
const SMALL_ROOM_BYTES: usize = 16 * SMALL_BYTES;

/// Sends the messages of one stream.
pub struct StreamSender {
    stream: u64,
    credit: Arc<Credit>,
    shared: Arc<Shared>,
    /// Shared with its messages that wait among the large ones.
    waits: Arc<()>,
    allows_compression: bool,
}

/// The sending half of a connection.
struct Shared {
    outbox: Outbox,
    /// These limit the size of the waiting messages.
    small_room: Arc<Semaphore>,
    room: Arc<Semaphore>,
    room_bytes: usize,
    maximum: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// Larger than [`Settings::stream_message_bytes`].
    #[error("the message has {bytes} bytes, the maximum is {maximum}")]
    TooLarge { bytes: usize, maximum: usize },
    #[error("the stream's connection ended")]
    Closed,
}

impl StreamSender {
    /// Sends a message as soon as there is credit and space on the connection. The message may still be lost.
    /// Cancel-safe: a cancelled call has not sent anything.
    pub async fn send(&mut self, message: Bytes) -> Result<(), SendError> {
        self.enqueue(message, false).await
    }

    /// Like [`Self::send`], for a message that may wait a moment to share a frame with others.
    pub async fn send_soon(&mut self, message: Bytes) -> Result<(), SendError> {
        self.enqueue(message, true).await
    }

    async fn enqueue(&mut self, message: Bytes, may_wait: bool) -> Result<(), SendError> {
        let (Shared { outbox, small_room, room, room_bytes, maximum, .. }, bytes) = (&*self.shared, message.len());
        if bytes > *maximum {
            return Err(SendError::TooLarge { bytes, maximum: *maximum });
        }
        self.credit.wait_and_take(bytes).await;
        let refund = Refund { credit: &self.credit, bytes };
        let is_small = bytes < SMALL_BYTES && Arc::strong_count(&self.waits) == 1;
        let (room, places) = if is_small { (small_room, bytes) } else { (room, bytes.min(*room_bytes)) };
        let place = Arc::clone(room).acquire_many_owned(u32::try_from(places).unwrap_or(u32::MAX)).await;
        let (frame, _place) =
            (Frame::Data { stream: self.stream, bytes: message }, place.map_err(|_| SendError::Closed)?);
        refund.spend();
        let is_queued = match is_small {
            true => outbox.small.send(Small { frame, _place, is_packed: self.compresses(bytes), may_wait }).is_ok(),
            false => outbox.large.send(Large { frame, _place, _waits: Some(Arc::clone(&self.waits)) }).is_ok(),
        };
        if is_queued { Ok(()) } else { Err(SendError::Closed) }
    }

    /// Lets small messages be compressed together with those of other streams. To be called before the first one.
    pub fn set_compression(&mut self, is_allowed: bool) {
        self.allows_compression = is_allowed;
    }

    /// True if the connection compresses a message of this size.
    #[must_use]
    pub fn compresses(&self, bytes: usize) -> bool {
        self.allows_compression && bytes < SMALL_BYTES
    }

    /// Waits until [`Self::has_credit`].
    pub async fn wait_for_credit(&mut self) {
        self.credit.wait_and_take(0).await;
    }

    /// Returns true if there is credit for the next message. Without it, [`Self::send`] waits.
    #[must_use]
    pub fn has_credit(&self) -> bool {
        self.credit.is_left()
    }

    #[must_use]
    pub fn maximum_message_bytes(&self) -> usize {
        self.shared.maximum
    }
}

/// Returns the credit of a message that was not sent.
struct Refund<'a> {
    credit: &'a Credit,
    bytes: usize,
}

impl Refund<'_> {
    fn spend(mut self) {
        self.bytes = 0;
    }
}

impl Drop for Refund<'_> {
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.credit.add(u64::try_from(self.bytes).unwrap_or(u64::MAX));
        }
    }
}

impl fmt::Debug for StreamSender {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("StreamSender").field("stream", &self.stream).finish_non_exhaustive()
    }
}

/// Runs the connection until it ends, and returns the reason. All tasks that serve its streams have ended by then.
pub(crate) async fn serve<H: Handler>(
    connection: Connection,
    handler: Arc<H>,
    settings: Settings,
    mut stop: watch::Receiver<bool>,
) -> ConnectionError {
    let Connection { peer, process_guard, mut reader, mut writer, .. } = connection;
    reader.maximum = MAXIMUM_OPENING_BYTES.saturating_add(FRAME_OVERHEAD_BYTES);
    let (outbox, sending) = outbox();
    let room_bytes = settings.stream_buffer_bytes.min(Semaphore::MAX_PERMITS);
    let shared = Arc::new(Shared {
        outbox,
        small_room: Arc::new(Semaphore::new(SMALL_ROOM_BYTES)),
        room: Arc::new(Semaphore::new(room_bytes)),
        room_bytes,
        maximum: settings.stream_message_bytes,
    });
    let mut served = Served {
        peer,
        process_guard,
        handler,
        streams: HashMap::new(),
        tasks: JoinSet::new(),
        shared,
        ends: Arc::new(Semaphore::new(settings.streams.min(Semaphore::MAX_PERMITS / 2).saturating_add(SPARE_ENDS))),
        settings: settings.clone(),
    };
    let ended = tokio::select! {
        error = served.receive_frames(&mut reader) => error,
        error = sending.run(&mut writer, settings.ping_every) => error,
        _ = stop.wait_for(|stop| *stop) => ConnectionError::ClosedLocally,
    };
    served.tasks.shutdown().await;
    ended
}

struct Served<H> {
    peer: Arc<Peer>,
    process_guard: ProcessGuard,
    handler: Arc<H>,
    streams: HashMap<u64, Serving>,
    /// Each task returns the id of its stream.
    tasks: JoinSet<u64>,
    shared: Arc<Shared>,
    /// One permit per stream that is open, or whose end frame is waiting.
    ends: Arc<Semaphore>,
    settings: Settings,
}

struct Serving {
    credit: Arc<Credit>,
    task: AbortHandle,
}

impl<H: Handler> Served<H> {
    async fn receive_frames(&mut self, reader: &mut Reader) -> ConnectionError {
        loop {
            let frame = tokio::select! {
                frame = reader.next() => frame,
                Some(ended) = self.tasks.join_next() => {
                    // Streams whose task panicked or was aborted are removed with the next one that ends.
                    match ended {
                        Ok(stream) => drop(self.streams.remove(&stream)),
                        Err(_) => self.streams.retain(|_, serving| !serving.task.is_finished()),
                    }
                    continue;
                }
            };
            let frame = match frame {
                Ok(frame) => frame,
                Err(error) => return error,
            };
            self.process_guard.heard();
            let taken = match frame {
                Frame::Ping => Ok(()),
                Frame::Open { stream, window, opening } => self.open(stream, window, opening),
                Frame::Credit { stream, bytes } => {
                    // The stream may have ended meanwhile.
                    if let Some(serving) = self.streams.get(&stream) {
                        serving.credit.add(bytes);
                    }
                    Ok(())
                }
                Frame::Close { stream } => {
                    if let Some(serving) = self.streams.remove(&stream) {
                        serving.task.abort();
                    }
                    Ok(())
                }
                Frame::Refused(refusal) => Err(ConnectionError::Refused(Refusal::decode(&refusal))),
                other => Err(ConnectionError::Unexpected { kind: other.kind() }),
            };
            if let Err(error) = taken {
                return error;
            }
        }
    }

    fn open(&mut self, stream: u64, window: u64, opening: Bytes) -> Result<(), ConnectionError> {
        let is_known = self.streams.contains_key(&stream);
        if is_known {
            return Err(ConnectionError::Unexpected { kind: "open" });
        }
        // Closes the connection if the other side keeps opening streams without reading how they end.
        let place = Arc::clone(&self.ends).try_acquire_owned().map_err(|_| ConnectionError::Overrun)?;
        let outgoing = self.shared.outbox.large.clone();
        let mut ending = EndReport { stream, end: StreamEnd::Busy, place: Some(place), outgoing };
        // Includes tasks that are being aborted.
        if self.tasks.len() >= self.settings.streams {
            return Ok(());
        }
        ending.end = StreamEnd::Failed;
        let credit = Arc::new(Credit::new(window));
        let (shared, waits) = (Arc::clone(&self.shared), Arc::default());
        let sender = StreamSender { stream, credit: Arc::clone(&credit), shared, waits, allows_compression: false };
        let (handler, peer) = (Arc::clone(&self.handler), Arc::clone(&self.peer));
        let task = self.tasks.spawn(async move {
            let served = handler.serve_stream(peer, opening, sender).await;
            ending.become_known(match served {
                Ok(()) => StreamEnd::Complete,
                Err(NotServed::NotSupported) => StreamEnd::NotServed,
                Err(NotServed::UnknownNode) => StreamEnd::UnknownNode,
            });
            stream
        });
        self.streams.insert(stream, Serving { credit, task });
        Ok(())
    }
}

/// Sends the reason for the end of a stream, after all of its messages. Also after a panic.
struct EndReport {
    stream: u64,
    end: StreamEnd,
    place: Option<OwnedSemaphorePermit>,
    outgoing: UnboundedSender<Large>,
}

impl EndReport {
    fn become_known(mut self, end: StreamEnd) {
        self.end = end;
    }
}

impl Drop for EndReport {
    fn drop(&mut self) {
        if let Some((reason, place)) = self.end.number().zip(self.place.take()) {
            // The connection may have ended.
            let _ = self.outgoing.send(Large {
                frame: Frame::End { stream: self.stream, reason },
                _place: place,
                _waits: None,
            });
        }
    }
}
