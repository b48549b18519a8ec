//! A plain client of RocketMQ's protocol for applications and checkers. It shares only the codec with the product.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;
use std::time::{Duration, UNIX_EPOCH};

use bytes::BytesMut;
use causeway_host::simulation::{self, Stream};
use causeway_rocketmq::wire::code::{request, response};
use causeway_rocketmq::wire::frame::{self as codec, Frame, MAX_FRAME_BYTES, Serialization};
use causeway_rocketmq::wire::record::{Record, decode_all};
use causeway_rocketmq::wire::{json, sign};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use crate::world::ADMIN;

pub(crate) const UPDATE_BROKER_CONFIG: i32 = 25;
pub(crate) const HEARTBEAT: i32 = 34;
pub(crate) const UPDATE_ACCOUNT: i32 = 50;
pub(crate) const CLEAN_EXPIRED_QUEUES: i32 = 306;

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(30);

/// Apache's servers close a connection that has been idle for 120 s.
const LONGEST_IDLE: Duration = Duration::from_secs(100);

/// A request with these fields.
macro_rules! frame {
    ($code:expr $(, $name:ident = $value:expr)* $(,)?) => {
        $crate::wire::request_with($code, &[$((stringify!($name), &$value)),*])
    };
}
pub(crate) use frame;

pub(crate) fn request_with(code: i32, fields: &[(&str, &dyn Display)]) -> Frame {
    let mut request = Frame::request(code, Default::default(), Default::default());
    fields.iter().for_each(|(name, value)| request.fields.push(name, value));
    request
}

pub(crate) fn carrying(request: Frame, body: impl ToString) -> Frame {
    Frame { body: body.to_string().into(), ..request }
}

pub(crate) fn now_ms() -> i64 {
    UNIX_EPOCH.elapsed().unwrap().as_millis() as i64
}

pub(crate) fn sign(request: &mut Frame, (user, secret): (&str, &str)) {
    let credentials = sign::Credentials::new(user, &secret.to_owned().into(), None).unwrap();
    sign::sign(&credentials, &mut request.fields, &request.body);
}

pub(crate) async fn connect(address: &str) -> io::Result<Box<dyn Stream>> {
    match simulation::connect(address) {
        Some(stream) => stream,
        None => Ok(Box::new(TcpStream::connect(address).await?)),
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Queue {
    /// Of its broker.
    pub(crate) address: String,
    pub(crate) topic: &'static str,
    pub(crate) id: u64,
}

/// The connections of one client.
pub(crate) struct Wire {
    signs: bool,
    timeout: Duration,
    /// With the time of their last answer.
    connections: BTreeMap<String, (Box<dyn Stream>, BytesMut, Instant)>,
    heartbeats: BTreeMap<String, Instant>,
}

impl Wire {
    pub(crate) fn new(signs: bool, timeout: Duration) -> Self {
        Self { signs, timeout, connections: BTreeMap::new(), heartbeats: BTreeMap::new() }
    }

    /// True if the caller has to send a heartbeat now. A broker closes the connection of a client that sends none.
    pub(crate) fn take_heartbeat(&mut self, address: &str) -> bool {
        let silence = self.heartbeats.get(address).map_or(Duration::MAX, Instant::elapsed);
        if silence >= 3 * HEARTBEAT_INTERVAL {
            self.disconnect(address);
        }
        let is_due = silence >= HEARTBEAT_INTERVAL || !self.connections.contains_key(address);
        self.heartbeats.extend(is_due.then(|| (address.to_owned(), Instant::now())));
        is_due
    }

    pub(crate) fn disconnect(&mut self, address: &str) {
        self.connections.remove(address);
    }

    /// `None` if the server does not answer.
    pub(crate) async fn ask(&mut self, address: &str, mut request: Frame) -> Option<Frame> {
        if self.signs {
            sign(&mut request, ADMIN);
        }
        let (mut stream, mut received) = match self.connections.remove(address) {
            Some((stream, received, used_at)) if used_at.elapsed() < LONGEST_IDLE => (stream, received),
            _ => (connect(address).await.ok()?, BytesMut::new()),
        };
        let exchange = async {
            let mut bytes = BytesMut::new();
            codec::encode(&request, Serialization::RocketMq, &mut bytes).unwrap();
            stream.write_all(&bytes).await.ok()?;
            loop {
                received.reserve(4_096);
                match codec::split(&mut received, MAX_FRAME_BYTES).unwrap().map(|bytes| codec::decode(bytes).unwrap()) {
                    Some(answer) if answer.is_response() => return Some(answer),
                    Some(_notice) => {}
                    None => _ = stream.read_buf(&mut received).await.ok().filter(|read| *read > 0)?,
                }
            }
        };
        let answer = timeout(self.timeout, exchange).await.ok()??;
        self.connections.insert(address.to_owned(), (stream, received, Instant::now()));
        Some(answer)
    }

    /// For requests that a running server does not refuse.
    pub(crate) async fn expect(&mut self, address: &str, request: Frame) -> Frame {
        match self.ask(address, request.clone()).await {
            Some(answer) if answer.code == response::SUCCESS => answer,
            other => panic!("{address} answers {request:?} with {other:?}"),
        }
    }

    pub(crate) async fn topics(&mut self, broker: &str) -> Value {
        body(&self.expect(broker, frame!(request::GET_ALL_TOPIC_CONFIG)).await)["topicConfigTable"].take()
    }

    /// The minimum or maximum of a queue.
    pub(crate) async fn bound(&mut self, queue: &Queue, code: i32) -> i64 {
        let request = frame!(code, topic = queue.topic, queueId = queue.id);
        self.expect(&queue.address, request).await.fields.parse("offset").unwrap()
    }

    pub(crate) async fn committed(&mut self, queue: &Queue, group: &str) -> Option<i64> {
        let request =
            frame!(request::QUERY_CONSUMER_OFFSET, consumerGroup = group, topic = queue.topic, queueId = queue.id);
        let answer = self.ask(&queue.address, request).await.expect("a running broker answers");
        answer.fields.parse("offset").ok().filter(|_| answer.code == response::SUCCESS)
    }

    pub(crate) async fn commit(&mut self, queue: &Queue, group: &str, offset: i64) {
        let Queue { address, topic, id } = queue;
        let code = request::UPDATE_CONSUMER_OFFSET;
        self.expect(address, frame!(code, consumerGroup = group, topic = topic, queueId = id, commitOffset = offset))
            .await;
    }

    /// Reads at most so many messages, and follows the broker's corrections as Apache's consumers do. Returns them with
    /// the next offset.
    pub(crate) async fn read(&mut self, queue: &Queue, mut next: i64, most: usize) -> (Vec<Record>, i64) {
        let mut records = Vec::new();
        while records.len() < most {
            let pull = frame!(
                request::PULL_MESSAGE,
                consumerGroup = "TOOLS_CONSUMER",
                topic = queue.topic,
                queueId = queue.id,
                queueOffset = next,
                maxMsgNums = (most - records.len()).min(32),
                sysFlag = 4,
                commitOffset = 0,
                suspendTimeoutMillis = 0,
                subscription = "*",
                subVersion = 0,
                expressionType = "TAG",
            );
            let answer = self.ask(&queue.address, pull).await.expect("a running broker answers");
            let Some(after) = answer.fields.parse("nextBeginOffset").ok().filter(|after| *after != next) else { break };
            next = match decode_all(&answer.body) {
                Ok(found) if found.iter().all(|record| &*record.topic == queue.topic) => {
                    records.extend(found);
                    after
                }
                // For the expired first message of its commit log, 4.9 returns a part of another one.
                _ => next + 1,
            };
        }
        (records, next)
    }
}

pub(crate) fn body(answer: &Frame) -> Value {
    json::parse(&answer.body).unwrap()
}
