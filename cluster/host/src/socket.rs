//! TCP sockets, or their simulated counterparts.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};

use crate::simulation::{self, Incoming, Stream};

/// A bound address that belongs to no runtime yet.
#[derive(Debug)]
pub struct Listener {
    /// With the port that the system chose for port 0.
    pub address: SocketAddr,
    /// `None` in a simulation.
    pub tcp: Option<std::net::TcpListener>,
}

impl Listener {
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        if simulation::is_active() {
            return Ok(Self { address, tcp: None });
        }
        let tcp = std::net::TcpListener::bind(address)?;
        tcp.set_nonblocking(true)?;
        Ok(Self { address: tcp.local_addr()?, tcp: Some(tcp) })
    }

    /// Starts to accept connections in the current runtime.
    pub fn acceptor(&self) -> io::Result<Acceptor> {
        match (&self.tcp, simulation::network()) {
            (Some(tcp), _) => TcpListener::from_std(tcp.try_clone()?).map(Acceptor::Tcp),
            (None, Some(network)) => Ok(Acceptor::Simulated(network.listen(self.address))),
            (None, None) => Err(io::ErrorKind::NetworkDown.into()),
        }
    }
}

#[derive(Debug)]
pub enum Acceptor {
    Tcp(TcpListener),
    Simulated(Incoming),
}

impl Acceptor {
    /// Returns the next connection and the address of its client. Cancel safe.
    pub async fn accept(&mut self) -> io::Result<(Socket, SocketAddr)> {
        match self {
            Self::Tcp(listener) => listener.accept().await.map(|(tcp, from)| (Socket::Tcp(tcp), from)),
            Self::Simulated(incoming) => {
                let (stream, from) = incoming.recv().await.ok_or(io::ErrorKind::NetworkDown)?;
                Ok((Socket::Simulated(stream), from))
            }
        }
    }
}

#[derive(Debug)]
pub enum Socket {
    Tcp(TcpStream),
    Simulated(Box<dyn Stream>),
}

impl Socket {
    /// The socket of the system, for its options.
    #[must_use]
    pub fn tcp(&self) -> Option<&TcpStream> {
        match self {
            Self::Tcp(tcp) => Some(tcp),
            Self::Simulated(_) => None,
        }
    }

    fn stream(self: Pin<&mut Self>) -> Pin<&mut dyn Stream> {
        match self.get_mut() {
            Self::Tcp(tcp) => Pin::new(tcp),
            Self::Simulated(stream) => Pin::new(stream),
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_read(context, buffer)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.stream().poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream().poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.tcp().is_some()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_shutdown(context)
    }
}
