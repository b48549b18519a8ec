//! One HTTP/2 connection to a proxy, and gRPC calls over it.
//!
//! This module connects and disconnects itself instead of leaving that to tonic. A send must know whether its request
//! may have been executed, and an abandoned connection must not deliver anything later.

use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use causeway_rocketmq::dial::{Dialer, Held, Stream as Socket};
use causeway_rocketmq::{Error, Permit};
use futures::Stream;
use http::uri::PathAndQuery;
use http::{Request, Response, Uri};
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper::rt::Executor;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::task::JoinSet;
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::{Status, Streaming};
use tonic_prost::ProstCodec;
use tower_service::Service;

use crate::channel::coalescing::CoalescingSocket;
use crate::channel::codec::UnaryCodec;
use crate::channel::guarded::{GuardedSocket, LatestPermit};
use crate::error::{connection_lost, from_status};
use crate::protocol::SERVICE;

mod coalescing;
mod codec;
mod guarded;

/// Maximum size of a protocol message in both directions, in bytes. Proxies accept bodies of 4 MiB by default.
const MAXIMUM_MESSAGE_BYTES: usize = 64 << 20;

/// A failed call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) error: Error,
    /// True if the server may have executed the request.
    pub(crate) possibly_executed: bool,
}

impl Failure {
    pub(crate) fn not_sent(error: Error) -> Self {
        Self { error, possibly_executed: false }
    }
}

/// An open connection. Dropping it ends all calls on it.
pub(crate) struct Channel {
    address: Arc<str>,
    origin: Uri,
    sender: SendRequest<Body>,
    /// Time during which a network limit kept the connection from moving bytes.
    held: Held,
    permit: LatestPermit,
    tasks: Tasks,
}

impl Channel {
    /// Connects to `address` (`host:port`). Sends no request.
    pub(crate) async fn open(address: &Arc<str>, dialer: &Dialer, has_tls: bool) -> Result<Self, Error> {
        let socket: Socket = dialer.dial(address).await?;
        let scheme = if has_tls { "https" } else { "http" };
        let origin = format!("{scheme}://{address}").parse::<Uri>();
        let origin = origin.map_err(|error| Error::Settings(format!("proxy `{address}`: {error}")))?;
        let (tasks, held, permit) = (Tasks::default(), socket.held(), LatestPermit::default());
        // In this order, so that the permit is checked when buffered bytes leave.
        let socket = CoalescingSocket::new(GuardedSocket { socket, permit: permit.clone() });
        let shaken = Builder::new(tasks.clone())
            .timer(TokioTimer::new())
            .adaptive_window(true)
            .handshake(TokioIo::new(socket))
            .await;
        let (sender, connection) = shaken.map_err(|error| connection_lost(address, &error))?;
        tasks.execute(async move {
            // Callers that wait for a response get the reason as well.
            let _ = connection.await;
        });
        Ok(Self { address: Arc::clone(address), origin, sender, held, permit, tasks })
    }

    pub(crate) fn address(&self) -> &Arc<str> {
        &self.address
    }

    /// True if no further request can be sent.
    pub(crate) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Checks the write permit of the next request. From then on, it also guards every write of the connection.
    pub(crate) fn check_permit(&self, permit: &Permit) -> Result<(), Failure> {
        if !permit() {
            return Err(Failure::not_sent(Error::PermitWithdrawn));
        }
        self.permit.set(permit);
        Ok(())
    }

    /// Sends a request and returns its response.
    pub(crate) async fn ask<Q, A>(
        &self,
        method: &'static str,
        request: tonic::Request<Q>,
        timeout: Duration,
    ) -> Result<A, Failure>
    where
        Q: prost::Message + 'static,
        A: prost::Message + Default + 'static,
    {
        self.within(method, timeout, async |mut grpc, path| {
            let codec = UnaryCodec::<Q, A>::new(request.get_ref());
            Ok(grpc.unary(timed(request, timeout), path, codec).await?.into_inner())
        })
        .await
    }

    /// Sends a request and passes each of its responses to `take`.
    pub(crate) async fn collect<Q, A>(
        &self,
        method: &'static str,
        request: tonic::Request<Q>,
        timeout: Duration,
        mut take: impl FnMut(A),
    ) -> Result<(), Failure>
    where
        Q: prost::Message + 'static,
        A: prost::Message + Default + 'static,
    {
        self.within(method, timeout, async |mut grpc, path| {
            let codec = ProstCodec::<Q, A>::default();
            let mut answers = grpc.server_streaming(timed(request, timeout), path, codec).await?.into_inner();
            while let Some(answer) = answers.message().await? {
                take(answer);
            }
            Ok(())
        })
        .await
    }

    /// Opens a bidirectional stream, which may stay open. Returns when the response headers arrive.
    pub(crate) async fn open_stream<Q, A>(
        &self,
        method: &'static str,
        requests: tonic::Request<impl Stream<Item = Q> + Send + 'static>,
        timeout: Duration,
    ) -> Result<Streaming<A>, Failure>
    where
        Q: prost::Message + 'static,
        A: prost::Message + Default + 'static,
    {
        self.within(method, timeout, async |mut grpc, path| {
            Ok(grpc.streaming(requests, path, ProstCodec::<Q, A>::default()).await?.into_inner())
        })
        .await
    }

    async fn within<T>(
        &self,
        method: &'static str,
        timeout: Duration,
        call: impl AsyncFnOnce(Grpc<Once>, PathAndQuery) -> Result<T, Status>,
    ) -> Result<T, Failure> {
        let left = Arc::new(AtomicBool::new(false));
        let failure = |error| Failure { error, possibly_executed: left.load(Ordering::Relaxed) };
        let path = format!("/{SERVICE}/{method}").parse::<PathAndQuery>();
        let path = path.map_err(|error| Failure::not_sent(Error::Settings(error.to_string())))?;
        let once = Once { sender: self.sender.clone(), left: Arc::clone(&left) };
        let mut grpc = Grpc::with_origin(once, self.origin.clone())
            .max_decoding_message_size(MAXIMUM_MESSAGE_BYTES)
            .max_encoding_message_size(MAXIMUM_MESSAGE_BYTES);
        let answered = self.held.within(timeout, async {
            grpc.ready().await.map_err(|error| connection_lost(&self.address, &error))?;
            call(grpc, path).await.map_err(|status| from_status(&self.address, method, timeout, &status))
        });
        match answered.await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(error)) => Err(failure(error)),
            Err(_) => {
                let (address, request) = (self.address.to_string(), method.to_owned());
                Err(failure(Error::Timeout { address, request, after: timeout }))
            }
        }
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        // The tasks reference each other, so dropping them is not enough.
        self.tasks.lock().abort_all();
    }
}

/// Sends the client's timeout to the server, which then ends a long poll in time.
fn timed<Q>(mut request: tonic::Request<Q>, timeout: Duration) -> tonic::Request<Q> {
    request.set_timeout(timeout);
    request
}

/// The connection for one call. Records whether the request may have left.
struct Once {
    sender: SendRequest<Body>,
    left: Arc<AtomicBool>,
}

impl Service<Request<Body>> for Once {
    type Response = Response<Incoming>;
    type Error = hyper::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.sender.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let left = Arc::clone(&self.left);
        left.store(true, Ordering::Relaxed);
        let answer = self.sender.try_send_request(request);
        Box::pin(async move {
            answer.await.map_err(|mut failed| {
                // A request that is returned was never started.
                left.store(failed.take_message().is_none(), Ordering::Relaxed);
                failed.into_error()
            })
        })
    }
}

/// Tasks of one connection. They end with it and close the socket; otherwise they would run until every stream has
/// ended.
#[derive(Clone, Default)]
struct Tasks(Arc<Mutex<JoinSet<()>>>);

impl Tasks {
    fn lock(&self) -> MutexGuard<'_, JoinSet<()>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for Tasks {
    fn execute(&self, task: F) {
        let mut tasks = self.lock();
        while tasks.try_join_next().is_some() {}
        tasks.spawn(task);
    }
}

#[cfg(test)]
mod tests;
