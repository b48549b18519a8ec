//! Handshake of a connection: TCP, TLS, then the first frames.
//!
//! The side that opened the connection sends the first hello. The other side responds with its own hello if it accepts
//! the connection, and with a refusal otherwise. So receiving a hello means that the connection is accepted.

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use causeway_core::ids::NodeId;
use causeway_host::Socket;
use tokio::io::{ReadHalf, WriteHalf, split};
use tokio::time::timeout;

use super::certificate::CertificateInfo;
use super::error::{ConnectionError, Error};
use super::frame::{Frame, FrameReader, FrameWriter};
use super::hello::{Caller, Expected, Hello, Identity, Peer, Purpose};
use super::refusal::{Refusal, RefusalCode};
use super::registry::{ProcessGuard, Registry};
use super::settings::Settings;
use super::socket::{self, LINGER_BYTES, Stream};
use super::tls::Tls;
use super::traffic::Counters;
use crate::settings_fault::SettingsFault;

/// Maximum frame size during the handshake, in bytes.
const MAXIMUM_FIRST_FRAME_BYTES: usize = 4096;
/// Time for which a side keeps reading after a refusal, so that the refusal arrives.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);

/// Protection of connections.
#[derive(Debug, Clone)]
pub enum Security {
    /// None; only allowed between loopback addresses.
    Plain,
    Tls(Arc<Tls>),
}

/// Shared data for all connections of this node.
#[derive(Debug)]
pub(crate) struct Endpoint {
    pub(crate) settings: Settings,
    pub(crate) security: Security,
    pub(crate) me: Hello,
    /// The encoded `me`, for connections that carry messages and byte streams, respectively.
    hello: Bytes,
    streams_hello: Bytes,
    pub(crate) registry: Registry,
    pub(crate) traffic: Counters,
}

/// A connection after a successful handshake.
pub(crate) struct Connection {
    pub(crate) peer: Arc<Peer>,
    /// Purpose, as declared by the side that opened the connection.
    pub(crate) purpose: Purpose,
    pub(crate) process_guard: ProcessGuard,
    pub(crate) reader: Reader,
    pub(crate) writer: Writer,
}

pub(crate) type Reader = FrameReader<ReadHalf<Stream>>;
pub(crate) type Writer = FrameWriter<WriteHalf<Stream>>;

impl Endpoint {
    /// Draws a random id for this process, and validates settings and identity.
    pub(crate) fn new(settings: Settings, security: Security, identity: Identity) -> Result<Self, Error> {
        settings.validate()?;
        let fault = |setting, reason| Err(Error::Settings { faults: vec![SettingsFault { setting, reason }] });
        if identity.cluster.is_some() != (identity.node != NodeId(0)) {
            return fault("node", "must be 0 if, and only if, the node has no cluster");
        }
        if matches!(&security, Security::Tls(tls) if *tls.name() != identity.name) {
            return fault("name", "must match the certificate");
        }
        let mut process = [0; 16];
        getrandom::fill(&mut process).map_err(|error| Error::Random { reason: error.to_string() })?;
        let me = Hello { identity, process: u128::from_ne_bytes(process), purpose: Purpose::Messages };
        let for_streams = Hello { purpose: Purpose::Streams, ..me.clone() };
        let (Ok(hello), Ok(streams_hello)) = (me.encode(), for_streams.encode()) else {
            return fault("name", "cannot be sent");
        };
        let (registry, traffic) = (Registry::new(me.clone()), Counters::default());
        Ok(Self { settings, security, hello, streams_hello, registry, traffic, me })
    }

    /// Opens a connection to `address` (`host:port`).
    pub(crate) async fn dial(
        &self,
        address: &str,
        expected: &Expected,
        purpose: Purpose,
    ) -> Result<Connection, ConnectionError> {
        self.in_time(async {
            let loopback_only = matches!(self.security, Security::Plain);
            let (tcp, address) = socket::connect(address, loopback_only, &self.settings).await?;
            let (stream, certificate) = match &self.security {
                Security::Plain => plain(tcp),
                Security::Tls(tls) => secured(tls.connect(tcp, expected.name.as_ref()).await?),
            };
            let (mut reader, mut writer) = self.framed(stream);
            let hello = match purpose {
                Purpose::Messages => &self.hello,
                Purpose::Streams => &self.streams_hello,
            };
            let written = writer.write(&Frame::Hello(hello.clone())).await;
            // If the other side rejects the connection, it may close it before reading the hello. Its reason is more
            // useful than the resulting write error.
            let other = match reader.next().await {
                Ok(Frame::Hello(other)) => other,
                Ok(Frame::Refused(refusal)) => return Err(ConnectionError::Refused(Refusal::decode(&refusal))),
                Ok(frame) => return Err(ConnectionError::Unexpected { kind: frame.kind() }),
                Err(ConnectionError::Closed) => return Err(written.err().unwrap_or(ConnectionError::Closed)),
                Err(error) => return Err(error),
            };
            written?;
            let caller = Caller { address, certificate };
            match self.validate(&other, expected, caller, |_| Ok(())).await {
                // The purpose in the response is not relevant.
                Ok(((peer, _), process_guard)) => {
                    [writer.counter, reader.counter] =
                        self.traffic.of(&peer.identity.region, purpose == Purpose::Streams);
                    Ok(self.connection((peer, purpose), process_guard, reader, writer))
                }
                Err(refusal) => Err(refuse(reader, writer, refusal).await),
            }
        })
        .await
    }

    /// Accepts a connection that another node opened, unless `admit` rejects it.
    pub(crate) async fn accept(
        &self,
        tcp: Socket,
        address: SocketAddr,
        admit: impl Fn(&Peer) -> Result<(), Refusal>,
    ) -> Result<Connection, ConnectionError> {
        self.in_time(async {
            socket::configure(&tcp, &self.settings)?;
            let (stream, certificate) = match &self.security {
                Security::Plain => plain(tcp),
                Security::Tls(tls) => secured(tls.accept(tcp).await?),
            };
            let (mut reader, mut writer) = self.framed(stream);
            let other = match reader.next().await {
                Ok(Frame::Hello(other)) => other,
                Ok(frame) => return Err(ConnectionError::Unexpected { kind: frame.kind() }),
                Err(error @ (ConnectionError::Frame(_) | ConnectionError::UnexpectedTls)) => {
                    let refusal = Refusal::new(RefusalCode::Malformed, error.to_string());
                    refuse(reader, writer, refusal).await;
                    return Err(error);
                }
                Err(error) => return Err(error),
            };
            let caller = Caller { address, certificate };
            match self.validate(&other, &Expected::default(), caller, admit).await {
                Ok((peer, process_guard)) => {
                    writer.write(&Frame::Hello(self.hello.clone())).await?;
                    Ok(self.connection(peer, process_guard, reader, writer))
                }
                Err(refusal) => Err(refuse(reader, writer, refusal).await),
            }
        })
        .await
    }

    async fn in_time<T>(
        &self,
        handshake: impl Future<Output = Result<T, ConnectionError>>,
    ) -> Result<T, ConnectionError> {
        let waited = self.settings.handshake_timeout;
        timeout(waited, handshake).await.unwrap_or(Err(ConnectionError::HandshakeTimeout { waited }))
    }

    fn framed(&self, stream: Stream) -> (Reader, Writer) {
        let (read, write) = split(stream);
        let Settings { handshake_timeout, dead_after, .. } = self.settings;
        // During the handshake, only its own time limit applies. The shorter one starts with the connection.
        let silence = handshake_timeout.saturating_mul(2);
        let reader = FrameReader::new(read, MAXIMUM_FIRST_FRAME_BYTES, silence);
        (reader, FrameWriter::new(write, dead_after))
    }

    async fn validate(
        &self,
        hello: &[u8],
        expected: &Expected,
        caller: Caller,
        admit: impl Fn(&Peer) -> Result<(), Refusal>,
    ) -> Result<((Arc<Peer>, Purpose), ProcessGuard), Refusal> {
        let (peer, purpose) = self.me.validate(hello, expected, caller)?;
        admit(&peer)?;
        let process_guard = match peer.is_member {
            true => self.registry.admit(peer.identity.node, peer.process).await?,
            false => ProcessGuard::unregistered(),
        };
        Ok(((peer, purpose), process_guard))
    }

    fn connection(
        &self,
        (peer, purpose): (Arc<Peer>, Purpose),
        process_guard: ProcessGuard,
        mut reader: Reader,
        writer: Writer,
    ) -> Connection {
        reader.maximum = self.settings.maximum_frame_bytes;
        reader.silence = self.settings.dead_after;
        Connection { peer, purpose, process_guard, reader, writer }
    }
}

fn plain(tcp: Socket) -> (Stream, Option<CertificateInfo>) {
    (Box::new(tcp), None)
}

/// A TLS stream and the contents of the peer's certificate.
fn secured((stream, certificate_info): (Stream, CertificateInfo)) -> (Stream, Option<CertificateInfo>) {
    (stream, Some(certificate_info))
}

/// Sends a refusal, and closes the connection in a way that allows it to arrive.
pub(crate) async fn refuse(mut reader: Reader, mut writer: Writer, refusal: Refusal) -> ConnectionError {
    let leaving = async {
        if writer.write(&Frame::Refused(refusal.encode())).await.is_ok() && writer.close().await.is_ok() {
            reader.drain(LINGER_BYTES).await;
        }
    };
    // The connection ends here, even after a timeout.
    let _ = timeout(REFUSAL_TIMEOUT, leaving).await;
    ConnectionError::RefusedLocally(refusal)
}
