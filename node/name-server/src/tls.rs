//! Accepts TLS and plain connections on the same port, as Apache's name servers do by default.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, BufReader};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use crate::connection::IDLE_TIMEOUT;

/// First byte of a TLS handshake. A frame that began with it would have over 300 MB.
const HANDSHAKE: u8 = 0x16;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Stream for S {}

/// Waits for the client's first byte, and completes the handshake if it begins one.
pub(crate) async fn open(socket: impl Stream + 'static, acceptor: &TlsAcceptor) -> io::Result<Box<dyn Stream>> {
    // Larger reads bypass the buffer.
    let mut socket = BufReader::with_capacity(1, socket);
    if timeout(IDLE_TIMEOUT, socket.fill_buf()).await??.first() != Some(&HANDSHAKE) {
        return Ok(Box::new(socket));
    }
    Ok(Box::new(timeout(HANDSHAKE_TIMEOUT, acceptor.accept(socket)).await??))
}
