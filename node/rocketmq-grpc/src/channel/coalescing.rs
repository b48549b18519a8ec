//! A socket that writes concurrent requests with one system call.
//!
//! The HTTP/2 library flushes after each request body of 1,024 bytes or more (`h2::codec::framed_write`), and also
//! whenever its task is polled. So a flush that follows a write only wakes that task, and the next flush sends
//! everything. No timer is involved: a request that is alone leaves at once.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf};

/// Maximum number of bytes that wait for a flush.
const BUFFER_BYTES: usize = 32 * 1024;

pub(super) struct CoalescingSocket<S> {
    socket: BufWriter<S>,
    is_written_since_flush: bool,
}

impl<S: AsyncWrite> CoalescingSocket<S> {
    pub(super) fn new(socket: S) -> Self {
        Self { socket: BufWriter::with_capacity(BUFFER_BYTES, socket), is_written_since_flush: false }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for CoalescingSocket<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CoalescingSocket<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.socket).poll_write(context, bytes);
        self.is_written_since_flush |= written.is_ready();
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if std::mem::take(&mut self.is_written_since_flush) {
            context.waker().wake_by_ref();
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
