use std::sync::atomic::AtomicUsize;

use bytes::{BufMut as _, Bytes, BytesMut};
use causeway_rocketmq::Network;
use causeway_rocketmq::dial::DialSettings;
use futures::future::try_join_all;
use http::HeaderMap;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use prost::Message as _;
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::*;
use crate::protocol::{EmptyRequest, Status as ReplyStatus, StatusResponse};

const SHORT: Duration = Duration::from_millis(300);

/// Reaction of a server to a request that it has read completely.
#[derive(Clone, Copy, PartialEq)]
enum Server {
    Answers,
    /// Responds with the request.
    Echoes,
    Closes,
    SaysNothing,
}

/// Serves one connection. Notifies when a request has arrived.
async fn serve(server: Server) -> (Arc<str>, Arc<Notify>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = Arc::from(listener.local_addr().unwrap().to_string());
    let (arrived, reported) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let (seen, close) = (Arc::clone(&arrived), Arc::clone(&reported));
    tokio::spawn(async move {
        let socket = listener.accept().await.unwrap().0;
        let service = service_fn(move |request: Request<Incoming>| {
            let (seen, close) = (Arc::clone(&seen), Arc::clone(&close));
            async move {
                let asked = request.into_body().collect().await.unwrap().to_bytes();
                seen.notify_one();
                match server {
                    Server::Answers => return Ok::<_, !>(response(fine())),
                    Server::Echoes => return Ok(response(asked)),
                    Server::Closes => close.notify_one(),
                    Server::SaysNothing => {}
                }
                std::future::pending().await
            }
        });
        let serving = http2::Builder::new(Tasks::default()).serve_connection(TokioIo::new(socket), service);
        tokio::select! {
            () = reported.notified() => {}
            _ = serving => {}
        }
    });
    (address, arrived)
}

/// One message with a status.
fn fine() -> Bytes {
    let status = Some(ReplyStatus { code: 20_000, message: "fine".to_owned() });
    let message = StatusResponse { status }.encode_to_vec();
    let mut bytes = BytesMut::new();
    bytes.put_u8(0);
    bytes.put_u32(u32::try_from(message.len()).unwrap());
    bytes.put_slice(&message);
    bytes.freeze()
}

/// A response with the gRPC status in the trailers.
fn response(bytes: Bytes) -> Response<impl hyper::body::Body<Data = Bytes, Error = !>> {
    let trailers = HeaderMap::from_iter([("grpc-status".parse().unwrap(), "0".parse().unwrap())]);
    let frames = [Ok(Frame::data(bytes)), Ok(Frame::trailers(trailers))];
    let body = StreamBody::new(futures::stream::iter(frames));
    Response::builder().header("content-type", "application/grpc").body(body).unwrap()
}

async fn open(address: &Arc<str>) -> Channel {
    let (network, timeout) = (Network::default(), Duration::from_secs(5));
    let settings = DialSettings {
        tls: None,
        protocols: &[],
        network: &network,
        connect_timeout: timeout,
        unacknowledged: timeout,
    };
    Channel::open(address, &Dialer::new(&settings).unwrap(), false).await.unwrap()
}

async fn ask(channel: &Channel, timeout: Duration) -> Result<StatusResponse, Failure> {
    channel.ask("Heartbeat", tonic::Request::new(EmptyRequest {}), timeout).await
}

#[tokio::test]
async fn an_answer_arrives_as_it_was_sent() {
    let (address, _) = serve(Server::Answers).await;
    let answer = ask(&open(&address).await, SHORT * 20).await.unwrap();
    assert_eq!(answer.status.unwrap().message, "fine");
}

/// Sends requests of these sizes concurrently, and expects each to come back.
async fn expect_echoes(channel: &Channel, sizes: &[usize]) {
    let request = |(code, size): (i32, &usize)| ReplyStatus { code, message: "x".repeat(*size) };
    let requests: Vec<ReplyStatus> = (0..).zip(sizes).map(request).collect();
    let calls = requests.iter().map(|request| channel.ask("Echo", tonic::Request::new(request.clone()), SHORT * 100));
    let responses: Vec<ReplyStatus> = try_join_all(calls).await.unwrap();
    assert!(responses == requests, "a response differs from its request");
}

#[tokio::test]
async fn requests_and_responses_of_any_size_arrive_whole() {
    let (address, _) = serve(Server::Echoes).await;
    let channel = open(&address).await;
    let sizes = [0, 250, 1_024, 16_384, 32_768, 70_000, 4 << 20, 1];
    for size in sizes {
        expect_echoes(&channel, &[size]).await;
    }
    expect_echoes(&channel, &sizes).await;
}

#[tokio::test]
async fn concurrent_requests_share_their_writes() {
    let (address, _) = serve(Server::Echoes).await;
    let channel = open(&address).await;
    expect_echoes(&channel, &[1]).await;
    // The permit is checked before each write and each flush.
    let checks = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&checks);
    let permit: Permit = Arc::new(move || {
        counted.fetch_add(1, Ordering::SeqCst);
        true
    });
    channel.check_permit(&permit).unwrap();
    expect_echoes(&channel, &[1_024; 64]).await;
    let checks = checks.load(Ordering::SeqCst);
    assert!(checks < 64, "{checks} writes and flushes for 64 requests");
}

#[tokio::test]
async fn a_request_that_arrived_may_have_been_executed() {
    for (server, timeout) in [(Server::Closes, SHORT * 20), (Server::SaysNothing, SHORT)] {
        let (address, arrived) = serve(server).await;
        let failure = ask(&open(&address).await, timeout).await.unwrap_err();
        arrived.notified().await;
        assert!(failure.possibly_executed, "{failure:?}");
        let is_timeout = matches!(failure.error, Error::Timeout { .. });
        assert!(is_timeout == (server == Server::SaysNothing) && failure.error.is_connection(), "{failure:?}");
    }
}

#[tokio::test]
async fn a_request_for_a_connection_that_is_gone_was_never_begun() {
    let (address, _) = serve(Server::Closes).await;
    let channel = open(&address).await;
    ask(&channel, SHORT * 20).await.unwrap_err();
    let failure = ask(&channel, SHORT * 20).await.unwrap_err();
    assert!(!failure.possibly_executed && channel.is_closed(), "{failure:?}");
}

#[tokio::test]
async fn nothing_is_written_once_the_permit_is_withdrawn() {
    let (address, arrived) = serve(Server::Answers).await;
    let channel = open(&address).await;
    let is_valid = Arc::new(AtomicBool::new(true));
    let shown = Arc::clone(&is_valid);
    let permit: Permit = Arc::new(move || shown.load(Ordering::SeqCst));
    channel.check_permit(&permit).unwrap();
    ask(&channel, SHORT * 20).await.unwrap();
    arrived.notified().await;
    is_valid.store(false, Ordering::SeqCst);
    assert_eq!(channel.check_permit(&permit), Err(Failure::not_sent(Error::PermitWithdrawn)));
    // As if the permit was withdrawn right after its check.
    ask(&channel, SHORT * 20).await.unwrap_err();
    assert!(timeout(SHORT, arrived.notified()).await.is_err(), "the request arrived");
}

#[tokio::test]
async fn a_dropped_connection_ends_at_once_whatever_waits() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = Arc::from(listener.local_addr().unwrap().to_string());
    let channel = open(&address).await;
    let mut peer = listener.accept().await.unwrap().0;
    let _ = ask(&channel, SHORT).await;
    drop(channel);
    let ended =
        async { while tokio::io::AsyncReadExt::read(&mut peer, &mut [0; 1024]).await.is_ok_and(|count| count > 0) {} };
    timeout(SHORT * 20, ended).await.expect("the socket is closed");
}
