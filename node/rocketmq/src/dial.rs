//! Connections for protocols that this crate does not speak, with the same network paths, allow-list, limits and TLS as
//! its own.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::error::Error;
pub use crate::network::Held;
use crate::network::Network;
use crate::socket::{Connection, SocketOptions, Transport, begin, connect};
use crate::tls::{Connector, TlsSettings};

#[derive(Debug, Clone)]
pub struct Dialer {
    options: SocketOptions,
}

#[derive(Debug, Clone)]
pub struct DialSettings<'a> {
    /// Uses TLS when set. Never falls back to plain text.
    pub tls: Option<&'a TlsSettings>,
    /// Protocols offered by ALPN, such as `h2`.
    pub protocols: &'a [&'a str],
    /// Network that provides the paths and the allow-list.
    pub network: &'a Network,
    /// Timeout for the TCP connection and the TLS handshake together, per network path.
    pub connect_timeout: Duration,
    /// Time that sent bytes may stay unacknowledged before the kernel closes the connection.
    pub unacknowledged: Duration,
}

impl Dialer {
    /// Loads the certificates. Does not connect yet.
    ///
    /// # Errors
    /// [`Error::Settings`] and [`Error::Tls`].
    pub fn new(settings: &DialSettings<'_>) -> Result<Self, Error> {
        let faults = settings.network.faults();
        if !faults.is_empty() {
            return Err(Error::Settings(faults.join("; ")));
        }
        let tls = settings.tls.map(|tls| Connector::new(tls, settings.protocols)).transpose()?;
        Ok(Self {
            options: SocketOptions {
                connect_timeout: settings.connect_timeout,
                user_timeout: settings.unacknowledged,
                abort_on_close: true,
                tls,
                network: Arc::new(settings.network.clone()),
            },
        })
    }

    /// Connects to `address` (`host:port`) over the first network path that works.
    ///
    /// # Errors
    /// Connection errors of [`Error`]. Nothing but a handshake was sent then.
    pub async fn dial(&self, address: &str) -> Result<Stream, Error> {
        connect(address, &self.options).await.map(Stream)
    }
}

/// An open connection. Dropping it resets it and discards bytes that the kernel has not delivered.
#[derive(Debug)]
pub struct Stream(Connection);

impl Stream {
    /// Time that the network's limits hold this connection back. Add it to timeouts for responses.
    #[must_use]
    pub fn held(&self) -> Held {
        self.0.admission.held.clone()
    }
}

impl Transport {
    fn poll_read(&mut self, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Plain(stream) => Pin::new(stream).poll_read(context, buffer),
            Self::Layered(stream) => Pin::new(stream.as_mut()).poll_read(context, buffer),
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Connection { transport, admission, first_answer } = &mut self.get_mut().0;
        ready!(admission.received.poll_ready(context));
        let before = buffer.filled().len();
        match admission.received.step() {
            None => ready!(transport.poll_read(context, buffer))?,
            Some(step) => {
                let room = buffer.remaining().min(step);
                let mut part = ReadBuf::new(buffer.initialize_unfilled_to(room));
                ready!(transport.poll_read(context, &mut part))?;
                let read = part.filled().len();
                buffer.advance(read);
            }
        }
        let count = buffer.filled().len().saturating_sub(before);
        admission.received.record(count);
        first_answer.record(count);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Connection { transport, admission, .. } = &mut self.get_mut().0;
        ready!(admission.sent.poll_ready(context));
        // A step contains only the first non-empty slice; the caller writes the rest in the next call.
        let first = slices.iter().find(|slice| !slice.is_empty()).map_or(&[][..], |slice| &**slice);
        let step = admission.sent.step().map(|step| [IoSlice::new(begin(first, step))]);
        let slices = step.as_ref().map_or(slices, |step| step.as_slice());
        let written = match transport {
            Transport::Plain(stream) => ready!(Pin::new(stream).poll_write_vectored(context, slices))?,
            Transport::Layered(stream) => ready!(Pin::new(stream.as_mut()).poll_write_vectored(context, slices))?,
        };
        admission.sent.record(written);
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().0.transport {
            Transport::Plain(stream) => Pin::new(stream).poll_flush(context),
            Transport::Layered(stream) => Pin::new(stream.as_mut()).poll_flush(context),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().0.transport {
            Transport::Plain(stream) => Pin::new(stream).poll_shutdown(context),
            Transport::Layered(stream) => Pin::new(stream.as_mut()).poll_shutdown(context),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tokio::time::Instant;

    use super::*;
    use crate::network::{AllowRule, Limits};

    fn settings(network: &Network) -> DialSettings<'_> {
        let second = Duration::from_secs(1);
        DialSettings { tls: None, protocols: &[], network, connect_timeout: second, unacknowledged: second }
    }

    #[tokio::test]
    async fn bytes_pass_both_ways_and_the_end_is_a_reset() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let network = Network::default();
        let dialer = Dialer::new(&settings(&network)).unwrap();
        let mut stream = dialer.dial(&listener.local_addr().unwrap().to_string()).await.unwrap();
        let mut peer = listener.accept().await.unwrap().0;
        let mut bytes = [0; 4];
        stream.write_all(b"ping").await.unwrap();
        peer.read_exact(&mut bytes).await.unwrap();
        assert_eq!(&bytes, b"ping");
        peer.write_all(b"pong").await.unwrap();
        stream.read_exact(&mut bytes).await.unwrap();
        assert_eq!(&bytes, b"pong");
        drop(stream);
        assert_eq!(peer.read(&mut bytes).await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
    }

    #[tokio::test]
    async fn the_allow_list_holds_here_as_well() {
        let allow = vec!["10.0.0.0/8".parse::<AllowRule>().unwrap()];
        let network = Network { allow, ..Network::default() };
        let refused = Dialer::new(&settings(&network)).unwrap().dial("127.0.0.1:9").await.unwrap_err();
        assert!(matches!(refused, Error::NotAllowed { .. }), "{refused}");
    }

    #[tokio::test]
    async fn a_connection_keeps_to_the_limits_both_ways() {
        const BYTES: usize = 64 * 1024;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let network = Network::default();
        let limits = Limits { bytes_per_second: Some(128 * 1024), ..Limits::default() };
        network.limiter.set(Limits { connections_per_host: Some(1), ..limits });
        let dialer = Dialer::new(&settings(&network)).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let stream = dialer.dial(&address).await.unwrap();
        let refused = dialer.dial(&address).await.unwrap_err();
        assert!(refused.to_string().contains("allows 1 connection to one host"), "{refused}");
        let mut peer = listener.accept().await.unwrap().0;
        let began = Instant::now();
        let (mut reads, mut writes) = tokio::io::split(stream);
        let (mut here, mut there, sent) = (vec![0; BYTES], vec![0; BYTES], vec![7; BYTES]);
        let near = async {
            let (wrote, read) = tokio::join!(writes.write_all(&sent), reads.read_exact(&mut here));
            wrote.and(read.map(drop)).unwrap();
        };
        let far = async {
            peer.write_all(&sent).await.unwrap();
            peer.read_exact(&mut there).await.unwrap();
        };
        tokio::join!(near, far);
        assert!(here == sent && there == sent);
        // Half a second each way at the same time, but for the last step.
        assert!(began.elapsed() > Duration::from_millis(400), "{:?}", began.elapsed());
    }
}
