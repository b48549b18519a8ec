//! Opens, configures and closes TCP sockets.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use causeway_host::{Socket, simulation};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use super::error::ConnectionError;
use super::settings::Settings;

/// Limits for reading on after the last message. Closing a socket with unread data resets the connection, which
/// discards what the other side has not read yet.
const LINGER: Duration = Duration::from_secs(1);
pub(crate) const LINGER_BYTES: usize = 64 * 1024;
/// The operating system rounds the keepalive time to seconds.
const SHORTEST_KEEPALIVE: Duration = Duration::from_secs(1);

pub(crate) trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// A TCP connection, with or without TLS.
pub(crate) type Stream = Box<dyn Duplex>;

/// Connects to one of the addresses that `address` (`host:port`) resolves to.
pub(crate) async fn connect(
    address: &str,
    loopback_only: bool,
    settings: &Settings,
) -> Result<(Socket, SocketAddr), ConnectionError> {
    let unreachable = |reason: String| ConnectionError::Unreachable { address: address.to_owned(), reason };
    let found = lookup_host(address).await.map_err(|error| unreachable(error.to_string()))?;
    connect_to_any(found.collect(), unreachable, loopback_only, settings).await
}

/// Connects to the first address that answers. Each one has its share of the time, so that one that does not answer
/// leaves enough to the others.
async fn connect_to_any(
    addresses: Vec<SocketAddr>,
    unreachable: impl Fn(String) -> ConnectionError,
    loopback_only: bool,
    settings: &Settings,
) -> Result<(Socket, SocketAddr), ConnectionError> {
    let share = settings.handshake_timeout / u32::try_from(addresses.len()).unwrap_or(u32::MAX).max(1);
    let mut last = unreachable("the host name has no address".to_owned());
    for (position, address) in (1_usize..).zip(&addresses) {
        if loopback_only && !address.ip().is_loopback() {
            return Err(ConnectionError::PlainBeyondLoopback { address: *address });
        }
        // The handshake of the last one needs time as well, and the caller limits that.
        let time = if position == addresses.len() { settings.handshake_timeout } else { share / 2 };
        match timeout(time, open(*address, settings)).await {
            Ok(Ok(stream)) => return Ok((stream, *address)),
            Ok(Err(error)) => last = unreachable(error.to_string()),
            Err(_) => last = unreachable(format!("{address} does not answer")),
        }
    }
    Err(last)
}

async fn open(address: SocketAddr, settings: &Settings) -> io::Result<Socket> {
    if let Some(stream) = simulation::connect(&address.to_string()) {
        return stream.map(Socket::Simulated);
    }
    let stream = TcpStream::connect(address).await?;
    // If nobody listens on a local port, the kernel may select this very port as the local one, and connect the socket
    // to itself.
    if stream.local_addr()? == stream.peer_addr()? {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    let socket = Socket::Tcp(stream);
    configure(&socket, settings)?;
    Ok(socket)
}

pub(crate) fn configure(socket: &Socket, settings: &Settings) -> io::Result<()> {
    let Some(stream) = socket.tcp() else { return Ok(()) };
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    let every = settings.ping_every.max(SHORTEST_KEEPALIVE);
    let idle = settings.dead_after.max(SHORTEST_KEEPALIVE);
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(idle).with_interval(every))?;
    // A dead peer is detected earlier, by missing pings. This limits how long the kernel tries to send the remaining
    // data of a closed connection.
    socket.set_tcp_user_timeout(Some(settings.dead_after.saturating_mul(2)))?;
    // Unsent data in the kernel delays heartbeats, because it cannot be overtaken. This limits it to about one piece.
    // Older kernels without this option only delay heartbeats more during large messages.
    let unsent = u32::try_from(settings.piece_bytes).unwrap_or(u32::MAX);
    if let Err(error) = socket.set_tcp_notsent_lowat(unsent) {
        tracing::debug!(%error, "the kernel does not support limiting unsent data");
    }
    Ok(())
}

/// Closes a connection in a way that allows the last message to arrive.
pub(crate) async fn linger(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    let leaving = async {
        if stream.shutdown().await.is_err() {
            return;
        }
        let mut read = 0;
        let mut bytes = [0; 4096];
        while read < LINGER_BYTES {
            match stream.read(&mut bytes).await {
                Ok(0) | Err(_) => return,
                Ok(more) => read += more,
            }
        }
    };
    // The connection ends here, even after a timeout.
    let _ = timeout(LINGER, leaving).await;
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use socket2::SockRef;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpSocket, TcpStream};
    use tokio::time::timeout;

    use super::{ConnectionError, Settings, connect, connect_to_any, linger};

    #[tokio::test]
    async fn options_are_set_on_the_socket() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (stream, _) = connect(&address, true, &Settings::default()).await.unwrap();
        let socket = SockRef::from(stream.tcp().unwrap());
        assert!(socket.tcp_nodelay().unwrap() && socket.keepalive().unwrap());
        assert_eq!(socket.tcp_user_timeout().unwrap(), Some(Settings::default().dead_after * 2));
        assert_eq!(socket.tcp_keepalive_time().unwrap(), Settings::default().dead_after);
    }

    #[tokio::test]
    async fn plain_connections_do_not_leave_the_machine() {
        let refused = connect("192.0.2.1:9", true, &Settings::default()).await.unwrap_err();
        assert!(matches!(refused, ConnectionError::PlainBeyondLoopback { .. }), "{refused}");
        let unknown = connect("localhost:nowhere", true, &Settings::default()).await.unwrap_err();
        assert!(matches!(unknown, ConnectionError::Unreachable { .. }), "{unknown}");
    }

    #[tokio::test]
    async fn an_address_that_does_not_answer_leaves_time_to_the_next_one() {
        let deaf = TcpSocket::new_v4().unwrap();
        deaf.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let deaf = deaf.listen(0).unwrap();
        let address = deaf.local_addr().unwrap();
        // The kernel drops further attempts once the queue of accepted connections is full.
        let mut waiting = Vec::new();
        while let Ok(stream) = timeout(Duration::from_millis(200), TcpStream::connect(address)).await {
            waiting.push(stream.unwrap());
        }
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addresses = vec![address, listener.local_addr().unwrap()];
        let settings = Settings { handshake_timeout: Duration::from_secs(2), ..Settings::default() };
        let unreachable = |reason| ConnectionError::Unreachable { address: "two".to_owned(), reason };
        let connected = timeout(settings.handshake_timeout, connect_to_any(addresses, unreachable, true, &settings));
        let (_, found) = connected.await.expect("in time").unwrap();
        assert_eq!(found, listener.local_addr().unwrap());
    }

    #[tokio::test]
    async fn a_refusal_arrives_while_the_peer_still_sends() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut far, _) = listener.accept().await.unwrap();
        near.write_all(&[0; 1000]).await.unwrap();
        far.write_all(b"last words").await.unwrap();
        let leaving = tokio::spawn(linger(far));
        let mut words = Vec::new();
        near.read_to_end(&mut words).await.unwrap();
        near.write_all(&[0; 1000]).await.unwrap();
        assert_eq!(words, b"last words");
        drop(near);
        leaving.await.unwrap();
    }
}
