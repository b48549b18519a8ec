//! Serves one client. Requests are answered in turn, because clients send them so.

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use causeway_rocketmq::wire::code::{request, response};
use causeway_rocketmq::wire::frame::{self, FLAG_ONE_WAY, FLAG_RESPONSE, Fields, Frame, Language, Serialization};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::instances::Instances;
use crate::router::{Answer, Client, Refusal, Router};
use crate::{agent, list};

/// Maximum size of a request. A signed route request has less than a kilobyte.
const MAXIMUM_REQUEST_BYTES: usize = 8 * 1024;

/// Longest topic name that is looked up. Retry topics have the longest.
const MAXIMUM_TOPIC_BYTES: usize = 512;

/// Timeout for the next request. Clients ask every 30 seconds, and some ask their name servers in turn.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// Time in which a client applies a route.
const APPLIED: Duration = Duration::from_millis(100);

/// Returns when the client has left, was idle for long, or should ask another node.
pub(crate) async fn serve(
    mut socket: impl AsyncRead + AsyncWrite + Unpin,
    mut client: Client,
    router: &Router<impl Instances>,
    addresses: &[String],
) -> io::Result<()> {
    let mut received = BytesMut::new();
    let mut deadline = Instant::now() + IDLE_TIMEOUT;
    loop {
        let is_agent = received.starts_with(agent::COMMAND);
        if is_agent || received.starts_with(list::METHOD) {
            let response = if is_agent {
                agent::respond(&received, &router.instances)
            } else {
                list::respond(&received, addresses)
            };
            if let Some(response) = response {
                return write(&mut socket, &response).await;
            }
            if received.len() > MAXIMUM_REQUEST_BYTES {
                return Err(io::ErrorKind::InvalidData.into());
            }
        } else if let Some(bytes) = frame::split(&mut received, MAXIMUM_REQUEST_BYTES).map_err(io::Error::other)? {
            if !answer(&mut socket, &mut client, router, bytes).await? {
                return Ok(());
            }
            deadline = Instant::now() + IDLE_TIMEOUT;
            continue;
        }
        received.reserve(1024);
        if timeout_at(deadline, socket.read_buf(&mut received)).await?? == 0 {
            return Ok(());
        }
    }
}

/// Returns false if the connection is to be closed.
async fn answer(
    socket: &mut (impl AsyncWrite + Unpin),
    client: &mut Client,
    router: &Router<impl Instances>,
    bytes: Bytes,
) -> io::Result<bool> {
    let (serialization, language) = (frame::serialization(&bytes).map_err(io::Error::other)?, frame::language(&bytes));
    let asked = frame::decode(bytes).map_err(io::Error::other)?;
    if asked.is_response() || asked.is_one_way() {
        return Ok(true);
    }
    client.language = Some(language);
    let topic = asked.fields.get("topic").filter(|topic| (1..=MAXIMUM_TOPIC_BYTES).contains(&topic.len()));
    let answer = match topic {
        _ if asked.code != request::GET_ROUTEINFO_BY_TOPIC => None,
        Some(topic) => Some(router.answer(client, topic).await),
        None => Some(Answer::Missing),
    };
    let (code, remark, body) = match &answer {
        Some(Answer::Route(body)) => (response::SUCCESS, None, body.clone()),
        Some(Answer::Missing) => (response::TOPIC_NOT_EXIST, Some("the topic has no route"), Bytes::new()),
        Some(Answer::Refused(refusal)) => (response::SYSTEM_ERROR, Some(explain(*refusal)), Bytes::new()),
        None => {
            let remark = "Causeway answers only route requests: use a name server of the instance";
            (response::REQUEST_CODE_NOT_SUPPORTED, Some(remark), Bytes::new())
        }
    };
    let remark = remark.map(str::to_owned);
    let reply =
        Frame { opaque: asked.opaque, flag: FLAG_RESPONSE, remark, ..Frame::request(code, Fields::new(), body) };
    send(socket, &reply, serialization).await?;
    // Only Java's client takes requests from a name server. Without this one it rebalances within 20 seconds.
    if std::mem::take(&mut client.must_rebalance) && language == Language::Java {
        sleep(APPLIED).await;
        let fields = [("consumerGroup", "*")].into_iter().collect();
        let notice = Frame::request(request::NOTIFY_CONSUMER_IDS_CHANGED, fields, Bytes::new());
        send(socket, &Frame { flag: FLAG_ONE_WAY, ..notice }, serialization).await?;
    }
    // Java's client stays with a name server as long as it is connected.
    Ok(!matches!(answer, Some(Answer::Refused(refusal)) if refusal.is_local()))
}

fn explain(refusal: Refusal) -> &'static str {
    match refusal {
        Refusal::Outdated => "this Causeway node has no majority and cannot confirm the primary: ask another node",
        Refusal::PrimaryAway | Refusal::Away => "the name servers of the topic's instance do not answer Causeway",
        Refusal::Proxied => "clients cannot follow to an instance behind proxies: give them its address",
        Refusal::Switching => "a switchover is in progress: ask again",
        Refusal::Unlinked => "no link selects the topic any more: use a name server of its instance",
    }
}

async fn send(socket: &mut (impl AsyncWrite + Unpin), frame: &Frame, serialization: Serialization) -> io::Result<()> {
    let mut bytes = BytesMut::new();
    frame::encode(frame, serialization, &mut bytes).map_err(io::Error::other)?;
    write(socket, &bytes).await
}

async fn write(socket: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    timeout(WRITE_TIMEOUT, socket.write_all(bytes)).await?
}
