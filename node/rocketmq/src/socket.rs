//! One TCP or TLS connection to a server, split into a read half and a write half. Both halves respect the network's
//! limits.
//!
//! Dropping both halves closes the connection. With [`SocketOptions::abort_on_close`] it also discards bytes that the
//! kernel has not delivered. Neither half is ever shut down in order, because that would deliver such bytes after the
//! owner gave up.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BytesMut;
use causeway_host::simulation::{self, Stream};
use socket2::SockRef;
use tokio::io::{AsyncReadExt as _, AsyncWrite, ReadHalf, WriteHalf, split};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout};

use crate::error::Error;
use crate::network::{self, Admission, ConnectionSlot, FirstAnswer, Held, Network, NetworkPath, Throttle};
use crate::tls::Connector;

#[derive(Debug, Clone)]
pub(crate) struct SocketOptions {
    /// Timeout for the TCP connection and the TLS handshake together, per network path.
    pub(crate) connect_timeout: Duration,
    /// Time that sent bytes may stay unacknowledged before the kernel closes the connection (`TCP_USER_TIMEOUT`).
    pub(crate) user_timeout: Duration,
    /// `SO_LINGER` 0: closing resets the connection and drops undelivered bytes. Used for sends: a late delivery would
    /// be a write after the sender lost its right to write.
    pub(crate) abort_on_close: bool,
    pub(crate) tls: Option<Connector>,
    /// Network whose paths may be used.
    pub(crate) network: Arc<Network>,
}

#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) transport: Transport,
    pub(crate) admission: Admission,
    pub(crate) first_answer: FirstAnswer,
}

#[derive(Debug)]
pub(crate) enum Transport {
    Plain(TcpStream),
    /// TLS, or a connection of a simulation.
    Layered(Box<dyn Stream>),
}

impl Connection {
    /// Returns both halves and the time that limits held the connection back.
    pub(crate) fn split(self) -> (ReadSide, WriteSide, Held) {
        let Admission { received, sent, held, slot } = self.admission;
        let (reads, writes) = match self.transport {
            Transport::Plain(stream) => {
                let (read, write) = stream.into_split();
                (Reads::Plain(read), Writes::Plain(QuietWriteHalf(Some(write))))
            }
            Transport::Layered(stream) => {
                let (read, write) = split(stream);
                (Reads::Layered(read), Writes::Layered(write))
            }
        };
        (
            ReadSide { reads, throttle: received, first_answer: self.first_answer, _slot: slot },
            WriteSide { writes, throttle: sent },
            held,
        )
    }
}

/// Read half. The connection counts towards the limits as long as it lives.
pub(crate) struct ReadSide {
    reads: Reads,
    throttle: Throttle,
    first_answer: FirstAnswer,
    _slot: ConnectionSlot,
}

enum Reads {
    Plain(OwnedReadHalf),
    Layered(ReadHalf<Box<dyn Stream>>),
}

/// Write half.
pub(crate) struct WriteSide {
    writes: Writes,
    throttle: Throttle,
}

enum Writes {
    Plain(QuietWriteHalf),
    Layered(WriteHalf<Box<dyn Stream>>),
}

/// Write half that does not send FIN when dropped, unlike tokio's.
struct QuietWriteHalf(Option<OwnedWriteHalf>);

impl Drop for QuietWriteHalf {
    fn drop(&mut self) {
        if let Some(half) = self.0.take() {
            half.forget();
        }
    }
}

/// Connects to `address` (`host:port`) over the first network path that works.
pub(crate) async fn connect(address: &str, options: &SocketOptions) -> Result<Connection, Error> {
    let target = options.network.mapped_address(address);
    if let Some(stream) = simulation::connect(address) {
        let admission = options.network.admit(&target, options.connect_timeout).await?;
        return Ok(Connection {
            transport: Transport::Layered(stream.map_err(|error| Error::unreachable(address, error))?),
            admission,
            first_answer: FirstAnswer::default(),
        });
    }
    let mut failures = Vec::new();
    for path in &options.network.paths {
        match connect_over(path, address, &target, options).await {
            Ok(opened) => return Ok(opened),
            Err(error) => failures.push(error),
        }
    }
    Err(combine_errors(address, &options.network.name, failures))
}

async fn connect_over(
    path: &NetworkPath,
    address: &str,
    target: &str,
    options: &SocketOptions,
) -> Result<Connection, Error> {
    let (network, connect_timeout, began) = (&options.network, options.connect_timeout, Instant::now());
    let late = |_: Elapsed| {
        let by = path.proxy.as_ref().map(|proxy| format!("proxy {}: ", proxy.address)).unwrap_or_default();
        Error::unreachable(address, format!("{by}no connection within {connect_timeout:?}"))
    };
    let found = timeout(connect_timeout, network.resolve(path, target)).await.map_err(late)??;
    let left = connect_timeout.saturating_sub(began.elapsed());
    // Time spent waiting for a limit does not count as the server's.
    let admission = network.admit(target, connect_timeout).await?;
    let opening = open(address, network::open(path, target, found, left), options);
    let (transport, first_answer) = timeout(left, opening).await.map_err(late)??;
    Ok(Connection { transport, admission, first_answer })
}

/// Combines the errors of all paths. The result has the kind of the first error that an operator can fix.
fn combine_errors(address: &str, network: &str, mut failures: Vec<Error>) -> Error {
    if failures.is_empty() {
        return Error::unreachable(address, format!("network {network} has no path for this node"));
    }
    let is_own = |error: &Error| matches!(error, Error::NotAllowed { .. } | Error::LimitReached { .. });
    if failures.len() == 1 || failures.iter().all(is_own) {
        return failures.swap_remove(0);
    }
    let reason = |error: &Error| match error {
        Error::Unreachable { reason, .. } | Error::ProxyDenied { reason, .. } | Error::Tls { reason, .. } => {
            reason.clone()
        }
        other => other.to_string(),
    };
    let reason = failures.iter().map(reason).collect::<Vec<_>>().join("; and then: ");
    let address = address.to_owned();
    match failures.iter().find(|error| matches!(error, Error::ProxyDenied { .. } | Error::Tls { .. })) {
        Some(Error::ProxyDenied { .. }) => Error::ProxyDenied { address, reason },
        Some(_) => Error::Tls { address, reason },
        None => Error::Unreachable { address, reason },
    }
}

async fn open(
    address: &str,
    stream: impl Future<Output = Result<(TcpStream, FirstAnswer), Error>>,
    options: &SocketOptions,
) -> Result<(Transport, FirstAnswer), Error> {
    let (stream, first_answer) = stream.await?;
    configure(&stream, options).map_err(|error| Error::unreachable(address, error))?;
    let transport = match &options.tls {
        None => Transport::Plain(stream),
        Some(connector) => Transport::Layered(Box::new(connector.connect(address, stream).await?)),
    };
    Ok((transport, first_answer))
}

fn configure(stream: &TcpStream, options: &SocketOptions) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    socket.set_tcp_user_timeout(Some(options.user_timeout))?;
    if options.abort_on_close {
        socket.set_linger(Some(Duration::ZERO))?;
    }
    Ok(())
}

impl ReadSide {
    pub(crate) fn is_plain(&self) -> bool {
        matches!(self.reads, Reads::Plain(_))
    }

    /// Reads available bytes into the spare capacity of the buffer; 0 at the end of the stream.
    pub(crate) async fn read(&mut self, buffer: &mut BytesMut) -> io::Result<usize> {
        poll_fn(|context| self.throttle.poll_ready(context)).await;
        let step = self.throttle.step().and_then(|step| u64::try_from(step).ok());
        let count = match (&mut self.reads, step) {
            (Reads::Plain(half), None) => half.read_buf(buffer).await?,
            (Reads::Layered(half), None) => half.read_buf(buffer).await?,
            (Reads::Plain(half), Some(step)) => half.take(step).read_buf(buffer).await?,
            (Reads::Layered(half), Some(step)) => half.take(step).read_buf(buffer).await?,
        };
        self.throttle.record(count);
        self.first_answer.record(count);
        Ok(count)
    }
}

impl WriteSide {
    /// Ready when the bandwidth limit allows the next write.
    pub(crate) fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.throttle.poll_ready(context)
    }

    /// Writes part of `head` followed by `body` without joining them. Returns the number of bytes written.
    pub(crate) fn poll_write(
        &mut self,
        context: &mut Context<'_>,
        head: &[u8],
        body: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.throttle.poll_ready(context));
        let (head, body) = match self.throttle.step() {
            None => (head, body),
            Some(step) => (begin(head, step), begin(body, step.saturating_sub(head.len()))),
        };
        let slices = [IoSlice::new(head), IoSlice::new(body)];
        let slices: &[IoSlice<'_>] = if body.is_empty() {
            slices.split_at(1).0
        } else if head.is_empty() {
            slices.split_at(1).1
        } else {
            &slices
        };
        let written = match &mut self.writes {
            Writes::Plain(QuietWriteHalf(Some(half))) => ready!(Pin::new(half).poll_write_vectored(context, slices))?,
            Writes::Plain(QuietWriteHalf(None)) => 0,
            Writes::Layered(half) => ready!(Pin::new(half).poll_write_vectored(context, slices))?,
        };
        self.throttle.record(written);
        if written == 0 { Poll::Ready(Err(io::ErrorKind::WriteZero.into())) } else { Poll::Ready(Ok(written)) }
    }

    /// Flushes the TLS buffer. Does nothing for a plain connection.
    pub(crate) fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.writes {
            Writes::Plain(_) => Poll::Ready(Ok(())),
            Writes::Layered(half) => Pin::new(half).poll_flush(context),
        }
    }
}

/// The first `most` bytes, or all if there are fewer.
pub(crate) fn begin(bytes: &[u8], most: usize) -> &[u8] {
    bytes.get(..most).unwrap_or(bytes)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    async fn opened(abort_on_close: bool) -> (ReadSide, WriteSide, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let second = Duration::from_secs(1);
        let network = Arc::default();
        let options =
            SocketOptions { connect_timeout: second * 30, user_timeout: second, abort_on_close, tls: None, network };
        let (read, write, _) = connect(&listener.local_addr().unwrap().to_string(), &options).await.unwrap().split();
        (read, write, listener.accept().await.unwrap().0)
    }

    #[tokio::test]
    async fn a_connection_for_sends_is_reset_and_another_one_ends_in_order() {
        for (abort_on_close, kind) in [(true, Some(io::ErrorKind::ConnectionReset)), (false, None)] {
            let (read, write, mut peer) = opened(abort_on_close).await;
            drop(write);
            drop(read);
            assert_eq!(peer.read(&mut [0; 8]).await.err().map(|error| error.kind()), kind);
        }
    }

    #[tokio::test]
    async fn dropping_the_writing_side_alone_sends_nothing() {
        let (read, write, peer) = opened(false).await;
        drop(write);
        tokio::task::yield_now().await;
        let nothing = peer.try_read(&mut [0; 8]).unwrap_err();
        assert_eq!(nothing.kind(), io::ErrorKind::WouldBlock);
        drop(read);
    }

    #[tokio::test]
    async fn options_are_set_on_the_socket() {
        let (_read, write, _peer) = opened(true).await;
        let Writes::Plain(QuietWriteHalf(Some(half))) = &write.writes else { panic!("not plain") };
        let socket = SockRef::from(half.as_ref());
        assert!(socket.tcp_nodelay().unwrap());
        assert_eq!(socket.linger().unwrap(), Some(Duration::ZERO));
        assert_eq!(socket.tcp_user_timeout().unwrap(), Some(Duration::from_secs(1)));
    }
}
