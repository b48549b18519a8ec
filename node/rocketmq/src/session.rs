//! One connection shared by many requests. A number matches each response to its request.
//!
//! ```text
//!   exchange() --+--> writer lock --> head, body --> socket
//!                |                                     |
//!                +--- waits --- Pending <--- reader task
//! ```
//!
//! No task per request: the caller writes, and one reader task per connection splits frames off one buffer. The reader
//! runs on the runtime that opened the session; use a client on one runtime thread for the least cost.
//!
//! A broker executes a frame only after its last bytes arrived (measured on 4.9.7, 5.3.3 and 5.5.0). So a request whose
//! last bytes never reached the kernel was provably not executed. Every exit that may leave bytes in flight closes the
//! connection, and nothing is ever written behind a partial frame.
//!
//! The write permit is checked directly before each write, and a large frame with a permit ends with a write of a few
//! bytes. A window remains between the check and the end of that system call: a process or machine that is suspended
//! right there still hands the frame over when it resumes. The kernel delivers bytes that it has accepted until its
//! user timeout.

mod pipeline;
mod turns;

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::sync::{Mutex, OnceCell, oneshot};
use tokio::task::AbortHandle;
use tokio::time::Instant;

use self::turns::Turns;
use crate::error::Error;
use crate::network::Held;
use crate::pending::{Answer, Pending};
use crate::release::Release;
use crate::socket::{ReadSide, SocketOptions, WriteSide, connect};
use crate::wire::frame::{self, Frame, MAX_FRAME_BYTES, Serialization};

/// Write permit, checked directly before bytes of a request leave; `false` holds them back. Must be fast, because it
/// runs before each write.
pub(crate) type PermitCheck<'a> = &'a (dyn Fn() -> bool + Send + Sync);

/// A larger frame with a permit ends with a write of its own. The kernel copies this much in some microseconds. While
/// it copies a batch of 1 MiB the process may be suspended for much longer, long after the permit was checked.
const LARGE_FRAME_BYTES: usize = 64 * 1024;

/// Size of that last write. The broker cannot execute the frame without it, so a single byte would be enough.
const LAST_WRITE_BYTES: usize = 64;

/// Smallest and largest buffer offered to a read while the size of the next frame is not known.
const READ_ROOM: (usize, usize) = (16 * 1024, 512 * 1024);

/// Options of one exchange.
pub(crate) struct ExchangeOptions<'a> {
    /// Timeout for the whole exchange, including the wait for the connection.
    pub(crate) timeout: Duration,
    /// Format of the header.
    pub(crate) serialization: Serialization,
    /// Checked before every write, including the one with the last bytes.
    pub(crate) permit: Option<PermitCheck<'a>>,
    /// Closes the connection if the request is abandoned without a response, so that it cannot be executed much later.
    pub(crate) close_if_abandoned: bool,
}

/// Reason why there is no response.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) error: Error,
    /// `false`: the last bytes of the request never left, so no peer can have executed it.
    pub(crate) possibly_executed: bool,
}

pub(crate) struct Session {
    pending: Arc<Pending>,
    writer: Mutex<Option<Writer>>,
    turns: Turns,
    reader: AbortHandle,
    /// Time during which a network limit kept the connection from moving bytes.
    held: Held,
    generation: u64,
    /// Name of the broker that answers, once it was verified; `None` if it reports none.
    pub(crate) identity: OnceCell<Option<String>>,
    /// Release of the broker, once it has responded; `None` if it reports none.
    pub(crate) release: OnceCell<Option<Release>>,
    /// Properties that the broker leaves to the sender of a batch, once it was asked.
    pub(crate) batch_properties: OnceCell<Bytes>,
    opened: Instant,
    /// Time of the last use, in milliseconds since `opened`.
    used: AtomicU64,
}

struct Writer {
    side: WriteSide,
    /// Reused for every header.
    head: BytesMut,
    /// A frame is partially written: no other may follow.
    partial_frame: bool,
}

impl Session {
    /// Connects and starts the reader. `generation` is unique among the connections of this process.
    pub(crate) async fn open(address: Arc<str>, options: &SocketOptions, generation: u64) -> Result<Self, Error> {
        let (read, write, held) = connect(&address, options).await?.split();
        let pending = Arc::new(Pending::new(address));
        let reader = tokio::spawn(receive(read, Arc::clone(&pending))).abort_handle();
        let writer = Mutex::new(Some(Writer { side: write, head: BytesMut::new(), partial_frame: false }));
        let (identity, opened, used) = (OnceCell::new(), Instant::now(), AtomicU64::new(0));
        let (turns, release, batch_properties) = (Turns::default(), OnceCell::new(), OnceCell::new());
        Ok(Self { pending, writer, turns, reader, held, generation, identity, release, batch_properties, opened, used })
    }

    /// The number passed to [`Self::open`].
    pub(crate) fn generation(&self) -> u64 {
        self.generation
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.pending.is_closed()
    }

    /// Number of requests in flight.
    pub(crate) fn waiting(&self) -> usize {
        self.pending.len()
    }

    /// Time since the last send.
    pub(crate) fn idle(&self) -> Duration {
        self.opened.elapsed().saturating_sub(Duration::from_millis(self.used.load(Ordering::Relaxed)))
    }

    /// Closes the connection. Every waiting request fails with `reason`.
    pub(crate) fn close(&self, reason: Error) {
        self.pending.lose(reason);
        self.reader.abort();
        // A task that is writing now notices the close before its next write and drops the writer itself.
        if let Ok(mut writer) = self.writer.try_lock() {
            writer.take();
        }
    }

    /// Sends a request and waits for its response, whatever the response code. Sets `request.opaque`; all other fields
    /// must be complete and signed.
    pub(crate) async fn exchange(&self, mut request: Frame, options: ExchangeOptions<'_>) -> Result<Frame, Failure> {
        let millis = u64::try_from(self.opened.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.used.store(millis, Ordering::Relaxed);
        let _turn = self.turn(request.code, options.timeout).await.map_err(Failure::not_sent)?;
        let (opaque, answer) = self.pending.register().map_err(Failure::not_sent)?;
        request.opaque = opaque;
        let code = request.code;
        let received_before = self.pending.received();
        let call = Call { session: self, opaque, stage: AtomicU8::new(QUEUED), close: options.close_if_abandoned };
        let answered = pin!(self.write_and_wait(request, &options, &call, answer));
        match self.held.within(options.timeout, answered).await {
            Ok(Ok(frame)) => {
                call.stage.store(DONE, Ordering::Relaxed);
                Ok(frame)
            }
            Ok(Err(error)) => {
                let possibly_executed = call.stage.load(Ordering::Relaxed) == WRITTEN;
                Err(Failure { error, possibly_executed })
            }
            Err(_) => {
                let possibly_executed = call.stage.load(Ordering::Relaxed) == WRITTEN;
                let address = self.pending.address().to_string();
                let error = Error::Timeout { address, request: code.to_string(), after: options.timeout };
                if possibly_executed && self.pending.received() == received_before {
                    // Nothing at all arrived in the meantime: the connection itself may be broken.
                    self.close(error.clone());
                }
                Err(Failure { error, possibly_executed })
            }
        }
    }

    async fn write_and_wait(
        &self,
        request: Frame,
        options: &ExchangeOptions<'_>,
        call: &Call<'_>,
        answer: oneshot::Receiver<Answer>,
    ) -> Result<Frame, Error> {
        self.write(std::slice::from_ref(&request), options, &call.stage).await?;
        // A pull may be held for long.
        drop(request);
        answer.await.unwrap_or_else(|_| Err(self.pending.reason()))
    }

    /// Writes the requests as if they were one frame.
    async fn write(&self, requests: &[Frame], options: &ExchangeOptions<'_>, stage: &AtomicU8) -> Result<(), Error> {
        let Some((request, before)) = requests.split_last() else { return Ok(()) };
        let mut slot = self.writer.lock().await;
        let Some(writer) = slot.as_mut().filter(|writer| !writer.partial_frame && !self.pending.is_closed()) else {
            slot.take();
            return Err(self.pending.reason());
        };
        // Do not start a frame that would stay half-written for lack of bandwidth.
        poll_fn(|context| writer.side.poll_ready(context)).await;
        writer.head.clear();
        for earlier in before {
            frame::encode(earlier, options.serialization, &mut writer.head).map_err(unencodable)?;
        }
        frame::encode_head(request, request.body.len(), options.serialization, &mut writer.head)
            .map_err(unencodable)?;
        let mut progress =
            Progress::new(writer.head.len().saturating_add(request.body.len()), options.permit.is_some());
        let outcome =
            poll_fn(|context| self.poll_send(context, writer, &request.body, options, &mut progress, stage)).await;
        match outcome {
            Ok(()) => {
                stage.store(WRITTEN, Ordering::Relaxed);
                writer.partial_frame = false;
                Ok(())
            }
            Err(error) => {
                if writer.partial_frame {
                    slot.take();
                    self.pending.lose(match &error {
                        Error::PermitWithdrawn => self.connection_lost("a half-written frame was abandoned"),
                        other => other.clone(),
                    });
                    self.reader.abort();
                }
                Err(error)
            }
        }
    }

    /// Writes until the kernel has accepted everything. The permit is checked before each attempt, so the last bytes
    /// are never handed over on a check older than a few instructions. `Ready(Ok)` means that they were handed over;
    /// pending or an error means that they were not.
    fn poll_send(
        &self,
        context: &mut Context<'_>,
        writer: &mut Writer,
        body: &[u8],
        options: &ExchangeOptions<'_>,
        progress: &mut Progress,
        stage: &AtomicU8,
    ) -> Poll<Result<(), Error>> {
        loop {
            if self.pending.is_closed() {
                return Poll::Ready(Err(self.pending.reason()));
            }
            if progress.is_partial() {
                // Flush what TLS still buffers of an earlier part first: the permit check covers only the next part.
                match writer.side.poll_flush(context) {
                    Poll::Ready(Ok(())) => {}
                    Poll::Ready(Err(error)) => return Poll::Ready(Err(socket_error(self.pending.address(), &error))),
                    Poll::Pending => return self.stall(context),
                }
            }
            if options.permit.is_some_and(|permitted| !permitted()) {
                return Poll::Ready(Err(Error::PermitWithdrawn));
            }
            writer.partial_frame = true;
            stage.store(WRITING, Ordering::Relaxed);
            let mut step = Poll::Ready(Ok(0));
            if !progress.is_complete() {
                let (head, body) = progress.next_part(&writer.head, body);
                step = writer.side.poll_write(context, head, body);
            }
            if let Poll::Ready(Ok(count)) = step {
                progress.sent = progress.sent.saturating_add(count);
                if !progress.is_complete() {
                    continue;
                }
                // No permit check between the last bytes and their flush: they may have left already.
                step = writer.side.poll_flush(context).map_ok(|()| 0);
            }
            match step {
                Poll::Ready(Ok(_)) => return Poll::Ready(Ok(())),
                Poll::Pending if progress.sent == 0 => {
                    // Nothing has left, so the connection outlives this request if it is abandoned now.
                    writer.partial_frame = false;
                    stage.store(QUEUED, Ordering::Relaxed);
                    return self.stall(context);
                }
                Poll::Ready(Err(error)) => return Poll::Ready(Err(socket_error(self.pending.address(), &error))),
                Poll::Pending => return self.stall(context),
            }
        }
    }

    /// Waits for space in the socket buffer or for the connection to close.
    fn stall(&self, context: &Context<'_>) -> Poll<Result<(), Error>> {
        self.pending.stall(context.waker());
        if self.pending.is_closed() { Poll::Ready(Err(self.pending.reason())) } else { Poll::Pending }
    }

    fn connection_lost(&self, reason: impl ToString) -> Error {
        connection_lost(self.pending.address(), reason)
    }
}

/// Write position within a frame.
struct Progress {
    sent: usize,
    total: usize,
    /// Start of the final part that gets its own write; equals `total` if there is none.
    last_write_from: usize,
}

impl Progress {
    fn new(total: usize, has_permit: bool) -> Self {
        let holds_back = has_permit && total > LARGE_FRAME_BYTES;
        let last_write_from = if holds_back { total.saturating_sub(LAST_WRITE_BYTES) } else { total };
        Self { sent: 0, total, last_write_from }
    }

    fn is_partial(&self) -> bool {
        self.sent > 0 && !self.is_complete()
    }

    fn is_complete(&self) -> bool {
        self.sent >= self.total
    }

    /// Parts of head and body that the next write may contain.
    fn next_part<'a>(&self, head: &'a [u8], body: &'a [u8]) -> (&'a [u8], &'a [u8]) {
        let end = if self.sent < self.last_write_from { self.last_write_from } else { self.total };
        let within = |part: &'a [u8], before: usize| {
            let (from, to) = (self.sent.saturating_sub(before), end.saturating_sub(before).min(part.len()));
            part.get(from..to).unwrap_or_default()
        };
        (within(head, 0), within(body, head.len()))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl Failure {
    pub(crate) fn not_sent(error: Error) -> Self {
        Self { error, possibly_executed: false }
    }
}

const QUEUED: u8 = 0;
const WRITING: u8 = 1;
const WRITTEN: u8 = 2;
const DONE: u8 = 3;

/// A request in flight. Dropping it before the response arrives releases its number. If the peer could still execute
/// the request or the frame is half-written, it also closes the connection.
struct Call<'a> {
    session: &'a Session,
    opaque: i32,
    stage: AtomicU8,
    close: bool,
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        let stage = self.stage.load(Ordering::Relaxed);
        if stage == DONE {
            return;
        }
        self.session.pending.forget(self.opaque);
        if stage == WRITING || (stage == WRITTEN && self.close) {
            self.session.close(self.session.connection_lost("a request was abandoned without a response"));
        }
    }
}

/// Reads frames until the connection ends and passes responses to the waiting requests.
async fn receive(mut source: ReadSide, pending: Arc<Pending>) {
    let reason = match receive_frames(&mut source, &pending).await {
        Ok(()) if pending.received() == 0 && source.is_plain() => connection_lost(
            pending.address(),
            "closed before the first response: the server may require TLS, or a proxy on the path ended",
        ),
        Ok(()) => connection_lost(pending.address(), "closed by the peer"),
        Err(error) => error,
    };
    // Close first, then notify: a task that learns of the loss can rely on the socket being closed on this side.
    drop(source);
    pending.lose(reason);
}

async fn receive_frames(source: &mut ReadSide, pending: &Pending) -> Result<(), Error> {
    let address = pending.address();
    let malformed = |error: frame::Error| Error::malformed(address, error);
    let mut buffer = BytesMut::with_capacity(READ_ROOM.0);
    let mut expected = READ_ROOM.0;
    loop {
        while let Some(bytes) = frame::split(&mut buffer, MAX_FRAME_BYTES).map_err(malformed)? {
            // Grow to the frame size at once and shrink slowly, so that a steady flow needs one read per frame.
            expected = bytes.len().saturating_add(1024).max(expected - expected / 8).clamp(READ_ROOM.0, READ_ROOM.1);
            let frame = frame::decode(bytes).map_err(malformed)?;
            if frame.is_response() {
                pending.complete(frame);
            } else {
                // Brokers send notifications such as group changes; an unregistered client needs none of them.
                tracing::trace!(code = frame.code, %address, "request from the server ignored");
            }
        }
        if buffer.is_empty() {
            buffer.reserve(expected);
        }
        match source.read(&mut buffer).await {
            Ok(0) if buffer.is_empty() => return Ok(()),
            Ok(0) => return Err(connection_lost(address, "closed by the peer in the middle of a frame")),
            Ok(_) => {}
            Err(error) => return Err(socket_error(address, &error)),
        }
    }
}

/// Maps a socket error. With TLS 1.3, a server's refusal of the client certificate arrives only here.
fn socket_error(address: &str, error: &io::Error) -> Error {
    if error.get_ref().is_some_and(|inner| inner.is::<rustls::Error>()) {
        return Error::Tls { address: address.to_owned(), reason: crate::tls::explain(error) };
    }
    match error.kind() {
        io::ErrorKind::TimedOut => connection_lost(address, "sent bytes were not acknowledged in time"),
        _ => connection_lost(address, error),
    }
}

fn connection_lost(address: &str, reason: impl ToString) -> Error {
    Error::ConnectionLost { address: address.to_owned(), reason: reason.to_string() }
}

fn unencodable(error: frame::Error) -> Error {
    match error {
        frame::Error::FrameLength { length, limit } => {
            Error::TooLarge { what: "frame", size: usize::try_from(length).unwrap_or(usize::MAX), limit }
        }
        frame::Error::HeaderLength { length, .. } => {
            Error::TooLarge { what: "header", size: length, limit: frame::MAX_HEADER_BYTES }
        }
        other => Error::Settings(other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_parts_of_a_frame_are_the_frame_and_the_last_one_is_held_back_if_it_is_large(
            (head, body) in (1_usize..3_000, prop_oneof![0_usize..300, 62_000_usize..67_000, 900_000_usize..1_100_000]),
            has_permit: bool,
            takes in prop::collection::vec(1_usize..400_000, 1..40),
        ) {
            let frame: Vec<u8> = (0..=250_u8).cycle().take(head + body).collect();
            let (head, body) = frame.split_at(head);
            let mut progress = Progress::new(frame.len(), has_permit);
            let (mut written, mut last) = (Vec::new(), 0);
            let mut takes = takes.into_iter().chain([400_000]).cycle();
            while !progress.is_complete() {
                let (first, second) = progress.next_part(head, body);
                let part = [first, second].concat();
                prop_assert!(!part.is_empty());
                last = part.len();
                // A socket takes what it has room for.
                let taken = last.min(takes.next().unwrap());
                written.extend_from_slice(&part[..taken]);
                progress.sent += taken;
            }
            prop_assert!(written == frame);
            if has_permit && frame.len() > LARGE_FRAME_BYTES {
                prop_assert!(last <= LAST_WRITE_BYTES);
            }
        }
    }

    #[test]
    fn a_frame_of_the_usual_kind_leaves_in_one_write() {
        for (total, has_permit, whole) in [
            (200, true, true),
            (LARGE_FRAME_BYTES, true, true),
            (LARGE_FRAME_BYTES + 1, true, false),
            (1 << 20, false, true),
        ] {
            let frame = vec![0; total];
            let (head, body) = frame.split_at(100);
            let (first, second) = Progress::new(total, has_permit).next_part(head, body);
            assert_eq!(first.len() + second.len() == total, whole, "{total} {has_permit}");
        }
    }
}
