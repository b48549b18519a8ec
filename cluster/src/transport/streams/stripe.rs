//! A connection on which this node receives byte streams. It is opened for the first stream, and closed after being
//! unused for a while. There are no retries here: the reader of an interrupted stream decides whether to open another
//! one.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use causeway_core::ids::NodeId;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

use super::super::error::{ConnectionError, Error};
use super::super::frame::Frame;
use super::super::handshake::{Connection, Endpoint, Reader, Writer};
use super::super::hello::{Expected, Purpose};
use super::super::peer_link::PeerAddress;
use super::super::refusal::Refusal;
use super::super::registry::ProcessGuard;
use super::super::settings::FRAME_OVERHEAD_BYTES;
use super::packing::{SMALL_BYTES, Unpacker};
use super::{Opening, Stream, StreamEnd};

/// Time after which an unused connection is closed.
const IDLE: Duration = Duration::from_secs(60);

/// Smaller messages are copied out of the read buffer. Otherwise, a waiting message would keep the whole buffer in
/// memory.
const COPIED_BELOW: usize = 64 * 1024;

/// State shared by the streams and their connection.
#[derive(Debug)]
pub(crate) struct Stripe {
    state: Mutex<State>,
    /// Notified when there is something to send.
    wake: Notify,
    maximum_streams: usize,
}

#[derive(Debug, Default)]
struct State {
    /// Id of the latest stream. Ids are never reused, not even on another connection.
    last: u64,
    /// Streams with a reader.
    open: HashMap<u64, OpenStream>,
    to_open: VecDeque<(u64, u64, Bytes)>,
    credits: BTreeMap<u64, u64>,
    to_close: Vec<u64>,
    has_ended: bool,
    large_messages: u64,
}

/// Receiving end of a stream.
#[derive(Debug)]
struct OpenStream {
    messages: UnboundedSender<Result<Bytes, StreamEnd>>,
    /// Remaining credit of the other side.
    allowed: i64,
}

impl Stripe {
    pub(crate) fn new(maximum_streams: usize) -> Arc<Self> {
        Arc::new(Self { state: Mutex::default(), wake: Notify::new(), maximum_streams })
    }

    /// Opens a stream without waiting. Later errors are reported as its end.
    pub(crate) fn open(self: &Arc<Self>, opening: Opening) -> Result<Stream, Error> {
        let mut state = self.lock();
        if state.has_ended {
            return Err(Error::Stopped);
        }
        if state.open.len() >= self.maximum_streams {
            return Err(Error::BufferFull);
        }
        state.last = state.last.saturating_add(1);
        let number = state.last;
        let window = u64::try_from(opening.window).unwrap_or(u64::MAX);
        let (messages, arrived) = unbounded_channel();
        state.open.insert(number, OpenStream { messages, allowed: i64::try_from(window).unwrap_or(i64::MAX) });
        state.to_open.push_back((number, window, opening.body));
        drop(state);
        self.wake.notify_one();
        let stripe = Arc::clone(self);
        Ok(Stream { number, stripe, messages: arrived, window: opening.window, taken: 0, end: None })
    }

    pub(crate) fn give_credit(&self, number: u64, bytes: usize) {
        let mut state = self.lock();
        let Some(inlet) = state.open.get_mut(&number) else { return };
        inlet.allowed = inlet.allowed.saturating_add(i64::try_from(bytes).unwrap_or(i64::MAX));
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        let credit = state.credits.entry(number).or_default();
        *credit = credit.saturating_add(bytes);
        drop(state);
        self.wake.notify_one();
    }

    /// Closes a stream whose reader was dropped.
    pub(crate) fn close(&self, number: u64) {
        let mut state = self.lock();
        if state.open.remove(&number).is_none() {
            return;
        }
        state.credits.remove(&number);
        let unsent = state.to_open.len();
        state.to_open.retain(|(waiting, ..)| *waiting != number);
        if state.to_open.len() == unsent {
            state.to_close.push(number);
            drop(state);
            self.wake.notify_one();
        }
    }

    /// The next frame to send.
    fn next(&self) -> Option<Frame> {
        let mut state = self.lock();
        if let Some(stream) = state.to_close.pop() {
            return Some(Frame::Close { stream });
        }
        if let Some((stream, bytes)) = state.credits.pop_first() {
            // For a stream that is not opened yet, credit is added to its window.
            if let Some((_, window, _)) = state.to_open.iter_mut().find(|(waiting, ..)| *waiting == stream) {
                *window = window.saturating_add(bytes);
            } else {
                return Some(Frame::Credit { stream, bytes });
            }
        }
        let (stream, window, opening) = state.to_open.pop_front()?;
        Some(Frame::Open { stream, window, opening })
    }

    fn take(&self, stream: u64, bytes: &Bytes) -> Result<(), ConnectionError> {
        let mut state = self.lock();
        state.large_messages = state.large_messages.wrapping_add((bytes.len() >= SMALL_BYTES).into());
        // Messages that were in flight when the stream was closed are ignored.
        let Some(inlet) = state.open.get_mut(&stream) else { return Ok(()) };
        if inlet.allowed <= 0 {
            return Err(ConnectionError::Overrun);
        }
        inlet.allowed = inlet.allowed.saturating_sub(i64::try_from(bytes.len()).unwrap_or(i64::MAX));
        let bytes = if bytes.len() < COPIED_BELOW { Bytes::copy_from_slice(bytes) } else { bytes.clone() };
        // The reader may have been dropped.
        let _ = inlet.messages.send(Ok(bytes));
        Ok(())
    }

    fn end(&self, stream: u64, why: StreamEnd) {
        let mut state = self.lock();
        state.credits.remove(&stream);
        if let Some(inlet) = state.open.remove(&stream) {
            let _ = inlet.messages.send(Err(why));
        }
    }

    /// Ends all streams, because the connection has ended.
    fn end_all(&self, why: &StreamEnd) {
        let mut state = self.lock();
        state.to_open.clear();
        state.credits.clear();
        state.to_close.clear();
        for inlet in std::mem::take(&mut state.open).into_values() {
            let _ = inlet.messages.send(Err(why.clone()));
        }
    }

    pub(crate) fn large_messages(&self) -> u64 {
        self.lock().large_messages
    }

    fn is_unused(&self) -> bool {
        let state = self.lock();
        state.open.is_empty() && state.to_close.is_empty()
    }

    fn has_to_open(&self) -> bool {
        !self.lock().to_open.is_empty()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Task of a stripe.
pub(crate) struct StripeTask {
    pub(crate) node: NodeId,
    pub(crate) endpoint: Arc<Endpoint>,
    pub(crate) stripe: Arc<Stripe>,
}

impl StripeTask {
    /// Connects whenever a stream is opened, until the address is removed.
    pub(crate) async fn run(self, mut at: watch::Receiver<Option<PeerAddress>>) {
        loop {
            let Some(target) = at.borrow_and_update().clone() else { return };
            let ended = tokio::select! {
                ended = self.connect_and_run(&target) => ended,
                moved = at.changed() => match moved {
                    Ok(()) => ConnectionError::ClosedLocally,
                    Err(_) => return,
                },
            };
            if at.borrow().is_none() {
                return;
            }
            tracing::debug!(node = %self.node, reason = %ended, "a connection for byte streams ended");
            self.stripe.end_all(&StreamEnd::Interrupted(ended));
        }
    }

    async fn connect_and_run(&self, target: &PeerAddress) -> ConnectionError {
        while !self.stripe.has_to_open() {
            self.stripe.wake.notified().await;
        }
        let expected = Expected { node: Some(self.node), name: Some(target.name.clone()) };
        let connection = match self.endpoint.dial(&target.address, &expected, Purpose::Streams).await {
            Ok(connection) => connection,
            Err(error) => return error,
        };
        let settings = &self.endpoint.settings;
        let Connection { process_guard, mut reader, mut writer, .. } = connection;
        reader.maximum = settings.stream_message_bytes.saturating_add(FRAME_OVERHEAD_BYTES);
        tokio::select! {
            error = self.send(&mut writer, settings.ping_every) => error,
            error = self.receive_frames(&mut reader, &process_guard) => error,
        }
    }

    async fn send(&self, writer: &mut Writer, ping_every: Duration) -> ConnectionError {
        let mut used = Instant::now();
        loop {
            while let Some(frame) = self.stripe.next() {
                if let Err(error) = writer.write(&frame).await {
                    return error;
                }
            }
            if timeout(ping_every, self.stripe.wake.notified()).await.is_err() {
                if !self.stripe.is_unused() {
                    used = Instant::now();
                } else if used.elapsed() >= IDLE {
                    return ConnectionError::ClosedLocally;
                }
                if let Err(error) = writer.write(&Frame::Ping).await {
                    return error;
                }
            }
        }
    }

    async fn receive_frames(&self, reader: &mut Reader, process_guard: &ProcessGuard) -> ConnectionError {
        let mut unpacker = Unpacker::default();
        loop {
            let frame = match reader.next().await {
                Ok(frame) => frame,
                Err(error) => return error,
            };
            process_guard.heard();
            let taken = match frame {
                Frame::Ping => Ok(()),
                Frame::Data { stream, bytes } => self.stripe.take(stream, &bytes),
                Frame::Packed(packed) => unpacker.unpack(&packed).and_then(|messages| {
                    messages.iter().try_for_each(|(stream, bytes)| self.stripe.take(*stream, bytes))
                }),
                Frame::End { stream, reason } => {
                    self.stripe.end(stream, StreamEnd::of(reason));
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
}

/// Whenever the task ends, nobody keeps waiting for messages that cannot arrive.
impl Drop for StripeTask {
    fn drop(&mut self) {
        self.stripe.lock().has_ended = true;
        self.stripe.end_all(&StreamEnd::Stopped);
    }
}
