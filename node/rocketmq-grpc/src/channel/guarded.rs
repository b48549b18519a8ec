//! A socket that sends nothing more once the write permit of a request is withdrawn.
//!
//! HTTP/2 buffers requests and writes them when the server has room for them, so a check before a request is not
//! enough.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};

use causeway_rocketmq::{Error, Permit};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The latest write permit of a connection. Without one, every write is allowed.
#[derive(Clone, Default)]
pub(super) struct LatestPermit(Arc<Mutex<Option<Permit>>>);

impl LatestPermit {
    pub(super) fn set(&self, permit: &Permit) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::clone(permit));
    }

    fn check(&self) -> io::Result<()> {
        let latest = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_valid = latest.as_ref().is_none_or(|permitted| permitted());
        if is_valid { Ok(()) } else { Err(io::Error::other(Error::PermitWithdrawn)) }
    }
}

/// Checks the permit directly before each write. A failed check ends the connection, with all that it has buffered.
pub(super) struct GuardedSocket<S> {
    pub(super) socket: S,
    pub(super) permit: LatestPermit,
}

impl<S: AsyncRead + Unpin> AsyncRead for GuardedSocket<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for GuardedSocket<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.permit.check()?;
        Pin::new(&mut self.get_mut().socket).poll_write(context, bytes)
    }

    /// TLS may still have bytes to send.
    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.permit.check()?;
        Pin::new(&mut self.get_mut().socket).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_shutdown(context)
    }
}
