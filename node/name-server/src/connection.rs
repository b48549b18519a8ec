//! Serves one client. Requests are answered in turn, because clients send them so.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use causeway_core::topic::QueueId;
use causeway_rocketmq::wire::code::{request, response};
use causeway_rocketmq::wire::frame::{self, FLAG_ONE_WAY, FLAG_RESPONSE, Fields, Frame, Serialization};
use causeway_rocketmq::wire::json;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::{Instant, timeout, timeout_at};

use crate::client::{Assignment, Client, Peer};
use crate::instances::Instances;
use crate::router::{Answer, Refusal, Router};
use crate::{agent, list};

/// Maximum size of a request. A signed route request has less than a kilobyte.
const MAXIMUM_REQUEST_BYTES: usize = 8 * 1024;

/// Maximum size of a frame once the client was asked for its queues. Each takes up to 500 bytes.
const MAXIMUM_REPLY_BYTES: usize = 512 * 1024;

/// Maximum number of requests that wait while the client is asked.
const MAXIMUM_WAITING: usize = 16;

/// `RequestCode.GET_CONSUMER_STATUS_FROM_CLIENT`.
pub(crate) const CONSUMER_STATUS: i32 = 221;

/// `RequestCode.GET_CONSUMER_RUNNING_INFO`. Unlike the former, `DefaultLitePullConsumer` answers it.
pub(crate) const RUNNING_INFO: i32 = 307;

/// Longest topic name that is looked up. Retry topics have the longest.
const MAXIMUM_TOPIC_BYTES: usize = 512;

/// Timeout for the next request. Clients ask every 30 seconds, and some ask their name servers in turn.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// Time in which a client applies a route, and asks for its next topic.
const APPLIED: Duration = Duration::from_millis(100);

struct Connection<S> {
    socket: S,
    received: BytesMut,
    /// Requests that arrived while the client was asked.
    waiting: VecDeque<Bytes>,
    serialization: Serialization,
    /// Number of the last question to the client.
    question: i32,
    /// True after a question that was not written completely.
    is_broken: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    fn split(&mut self) -> io::Result<Option<Bytes>> {
        let limit = if self.question == 0 { MAXIMUM_REQUEST_BYTES } else { MAXIMUM_REPLY_BYTES };
        frame::split(&mut self.received, limit).map_err(io::Error::other)
    }

    fn next_frame(&mut self) -> io::Result<Option<Bytes>> {
        self.waiting.pop_front().map_or_else(|| self.split(), |bytes| Ok(Some(bytes)))
    }

    /// False if the client has left.
    async fn read(&mut self) -> io::Result<bool> {
        self.received.reserve(1024);
        Ok(self.socket.read_buf(&mut self.received).await? > 0)
    }

    async fn send(&mut self, frame: &Frame) -> io::Result<()> {
        let mut bytes = BytesMut::new();
        frame::encode(frame, self.serialization, &mut bytes).map_err(io::Error::other)?;
        if std::mem::replace(&mut self.is_broken, true) {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        write(&mut self.socket, &bytes).await?;
        self.is_broken = false;
        Ok(())
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Peer for Connection<S> {
    async fn queues(&mut self, group: &str, topic: &str) -> Option<BTreeSet<QueueId>> {
        let reply = self.ask(CONSUMER_STATUS, [("group", group), ("topic", topic)].into_iter().collect()).await?;
        queues(json::parse(&reply.body).ok()?.get("messageQueueTable")?, topic)
    }

    async fn assignment(&mut self, group: &str, topic: &str) -> Option<Assignment> {
        // The client does not compare the id.
        let fields = [("consumerGroup", group), ("clientId", "any"), ("jstackEnable", "false")];
        let reply = self.ask(RUNNING_INFO, fields.into_iter().collect()).await?;
        if reply.code != response::SUCCESS {
            return Some(Assignment::None);
        }
        let body = json::parse(&reply.body).ok()?;
        let subscribes = body.get("subscriptionSet").and_then(Value::as_array).is_some_and(|all| !all.is_empty());
        Some(if subscribes { Assignment::None } else { Assignment::Queues(queues(body.get("mqTable")?, topic)?) })
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    async fn ask(&mut self, code: i32, fields: Fields) -> Option<Frame> {
        self.question = self.question.checked_add(1)?;
        let question = Frame { opaque: self.question, ..Frame::request(code, fields, Bytes::new()) };
        self.send(&question).await.ok()?;
        while self.waiting.len() < MAXIMUM_WAITING {
            let Some(bytes) = self.split().ok()? else {
                self.read().await.ok().filter(|is_open| *is_open)?;
                continue;
            };
            match frame::decode(bytes.clone()) {
                Ok(reply) if reply.is_response() && reply.opaque == self.question => return Some(reply),
                Ok(late) if late.is_response() => {}
                _ if bytes.len() > MAXIMUM_REQUEST_BYTES => break,
                _ => self.waiting.push_back(bytes),
            }
        }
        None
    }
}

/// The queues of a topic in a table whose keys are objects, one for each queue.
fn queues(table: &Value, topic: &str) -> Option<BTreeSet<QueueId>> {
    let keys: Vec<Value> =
        table.as_object()?.keys().map(|key| serde_json::from_str(key).ok()).collect::<Option<_>>()?;
    let queue = |key: &Value| {
        let broker = key.get("brokerName")?.as_str()?.to_owned();
        Some(QueueId { broker, queue: key.get("queueId")?.as_u64()?.try_into().ok()? })
    };
    keys.iter().filter(|key| key.get("topic").is_none_or(|own| own == topic)).map(queue).collect()
}

/// Returns when the client has left, was idle for long, or should ask another node.
pub(crate) async fn serve(
    socket: impl AsyncRead + AsyncWrite + Unpin,
    mut client: Client,
    router: &Router<impl Instances>,
    addresses: &[String],
) -> io::Result<()> {
    let (received, waiting) = Default::default();
    let serialization = Serialization::Json;
    let mut connection = Connection { socket, received, waiting, serialization, question: 0, is_broken: false };
    let mut deadline = Instant::now() + IDLE_TIMEOUT;
    loop {
        let received = &connection.received;
        let is_agent = received.starts_with(agent::COMMAND);
        if is_agent || received.starts_with(list::METHOD) {
            let response =
                if is_agent { agent::respond(received, &router.instances) } else { list::respond(received, addresses) };
            if let Some(response) = response {
                return write(&mut connection.socket, &response).await;
            }
            if received.len() > MAXIMUM_REQUEST_BYTES {
                return Err(io::ErrorKind::InvalidData.into());
            }
        } else if let Some(bytes) = connection.next_frame()? {
            if !answer(&mut connection, &mut client, router, bytes).await? {
                return Ok(());
            }
            deadline = Instant::now() + IDLE_TIMEOUT;
            continue;
        }
        let must_rebalance = client.must_rebalance && client.is_java();
        match timeout_at(if must_rebalance { Instant::now() + APPLIED } else { deadline }, connection.read()).await {
            // Without this request the client rebalances within 20 seconds.
            Err(_) if must_rebalance => {
                client.must_rebalance = false;
                let fields = [("consumerGroup", "*")].into_iter().collect();
                let notice = Frame::request(request::NOTIFY_CONSUMER_IDS_CHANGED, fields, Bytes::new());
                connection.send(&Frame { flag: FLAG_ONE_WAY, ..notice }).await?;
            }
            Ok(Ok(true)) => {}
            ended => return ended?.map(drop),
        }
    }
}

/// Returns false if the connection is to be closed.
async fn answer(
    connection: &mut Connection<impl AsyncRead + AsyncWrite + Unpin>,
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
    connection.serialization = serialization;
    let topic = asked.fields.get("topic").filter(|topic| (1..=MAXIMUM_TOPIC_BYTES).contains(&topic.len()));
    let answer = match topic {
        _ if asked.code != request::GET_ROUTEINFO_BY_TOPIC => None,
        Some(topic) => Some(router.answer(client, connection, topic).await),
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
    connection.send(&reply).await?;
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

async fn write(socket: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    let written = async {
        socket.write_all(bytes).await?;
        socket.flush().await
    };
    timeout(WRITE_TIMEOUT, written).await?
}
