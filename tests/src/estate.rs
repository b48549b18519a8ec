//! Many topics with a consumer group each, at one broker of Apache or at a stub.

use std::net::TcpStream;
use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_rocketmq::stub::{Stub, StubOptions};
use causeway_rocketmq::wire::code::request;
use serde_json::{Value, json};
use tokio::runtime::{Builder, Runtime};

use crate::brokers::Access;
use crate::measure::load::properties;
use crate::measure::raw::{connect, header, parse, read_frame, send, write_frame};

/// Queues of each topic, as `mqadmin` creates them.
pub const QUEUES: u64 = 8;

/// Number of topics or groups that one request creates.
const BATCH: usize = 500;

/// Timeout for all queues together.
const TIMEOUT: Duration = Duration::from_secs(300);

/// A stub on a thread of its own.
pub struct StubBroker {
    pub stub: Stub,
    _runtime: Runtime,
}

impl StubBroker {
    pub fn start() -> Self {
        Self::with(StubOptions::default())
    }

    pub fn with(options: StubOptions) -> Self {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        Self { stub: runtime.block_on(Stub::start(options)).unwrap(), _runtime: runtime }
    }

    pub fn access(&self) -> Access {
        Access { name_servers: vec![self.stub.address()], credentials: None, tls: None }
    }
}

/// The topics, and what was sent to them. Messages go to all queues in turn.
#[derive(Debug, Clone)]
pub struct Estate {
    broker: String,
    pub topics: u64,
    queues_each: u64,
    pub sent: u64,
    body: Vec<u8>,
}

pub fn topic(number: u64) -> String {
    format!("estate-{number}")
}

pub fn group(number: u64) -> String {
    format!("readers-{number}")
}

impl Estate {
    /// Creates topics and groups. Each queue gets a message of `body` bytes, which its group has consumed.
    pub fn create(broker: &str, (topics, queues_each): (u64, u64), body: usize) -> Self {
        Self::create_empty(broker, (topics, queues_each));
        let mut estate = Self { broker: broker.to_owned(), topics, queues_each, sent: 0, body: vec![b'x'; body] };
        estate.send(estate.queues(), None);
        estate.consume_from(0);
        estate
    }

    /// Creates only the topics and groups.
    pub fn create_empty(broker: &str, (topics, queues_each): (u64, u64)) {
        let mut line = connect(broker);
        for numbers in Vec::from_iter(0..topics).chunks(BATCH) {
            create_topics(broker, numbers.iter().copied().map(topic), queues_each);
            let groups = Vec::from_iter(numbers.iter().map(|number| json!({ "groupName": group(*number) })));
            let body = json!({ "groupConfigList": groups });
            call(&mut line, request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST, &json!({}), Some(body)).unwrap();
        }
    }

    /// Sends and consumes at another broker from now on. It has to have copies of all messages.
    pub fn move_to(&mut self, broker: &str) {
        broker.clone_into(&mut self.broker);
    }

    pub fn queues(&self) -> u64 {
        self.topics * self.queues_each
    }

    /// Topic, queue and offset of a message.
    pub fn place(&self, message: u64) -> (u64, u64, u64) {
        (message % self.topics, message / self.topics % self.queues_each, message / self.queues())
    }

    /// Topic, queue and end of each queue that has got a message since the one with the number `first`.
    pub fn ends(&self, first: u64) -> impl Iterator<Item = (u64, u64, u64)> {
        let last = (first.max(self.sent - self.queues())..self.sent).map(|message| self.place(message));
        last.map(|(number, queue, offset)| (number, queue, offset + 1))
    }

    /// Sends further messages one by one, at most `rate` of them a second.
    pub fn send(&mut self, messages: u64, rate: Option<u64>) {
        let (mut line, began) = (connect(&self.broker), Instant::now());
        for count in 1..=messages {
            let (number, queue, offset) = self.place(self.sent);
            let header = header(request::SEND_MESSAGE_V2, &topic(number), queue, 1, &properties(queue, offset), false);
            send(&mut line, &header, &self.body);
            self.sent += 1;
            let due = Duration::from_micros(rate.map_or(0, |rate| count * 1_000_000 / rate));
            sleep(due.saturating_sub(began.elapsed()));
        }
    }

    /// Commits the offsets after all messages from the number `first` on.
    pub fn consume_from(&self, first: u64) {
        let mut line = connect(&self.broker);
        for (number, queue, end) in self.ends(first) {
            let mut fields = queue_fields(number, queue);
            fields["commitOffset"] = end.to_string().into();
            call(&mut line, request::UPDATE_CONSUMER_OFFSET, &fields, None).unwrap();
        }
    }

    /// Waits until each queue of another broker has exactly as many messages, from the number `first` on.
    pub fn wait_copied(&self, target: &str, first: u64) {
        self.wait_for_ends(target, request::GET_MAX_OFFSET, first);
    }

    /// The same for the offsets of the groups.
    pub fn wait_consumed(&self, target: &str, first: u64) {
        self.wait_for_ends(target, request::QUERY_CONSUMER_OFFSET, first);
    }

    fn wait_for_ends(&self, target: &str, code: i32, first: u64) {
        let (mut line, began) = (connect(target), Instant::now());
        for (number, queue, end) in self.ends(first) {
            loop {
                let answer = call(&mut line, code, &queue_fields(number, queue), None).unwrap_or_default();
                let found = answer["extFields"]["offset"].as_str().map_or(0, |offset| offset.parse().unwrap());
                if found == end {
                    break;
                }
                let may_follow = found < end && began.elapsed() < TIMEOUT;
                assert!(may_follow, "request {code} finds {found} in queue {queue} of {}, not {end}", topic(number));
                sleep(Duration::from_millis(50));
            }
        }
    }
}

/// Sets the offset of a topic's group in its first queue.
pub fn commit(broker: &str, number: u64, offset: u64) {
    let mut fields = queue_fields(number, 0);
    fields["commitOffset"] = offset.to_string().into();
    call(&mut connect(broker), request::UPDATE_CONSUMER_OFFSET, &fields, None).unwrap();
}

/// Creates topics in one request.
pub fn create_topics(broker: &str, names: impl IntoIterator<Item = String>, queues: u64) {
    let settings = |name| json!({ "topicName": name, "readQueueNums": queues, "writeQueueNums": queues, "perm": 6 });
    let body = json!({ "topicConfigList": Vec::from_iter(names.into_iter().map(settings)) });
    call(&mut connect(broker), request::UPDATE_AND_CREATE_TOPIC_LIST, &json!({}), Some(body)).unwrap();
}

fn queue_fields(number: u64, queue: u64) -> Value {
    json!({ "topic": topic(number), "queueId": queue.to_string(), "consumerGroup": group(number) })
}

/// The header of the response, as an error unless the request has succeeded.
pub(crate) fn call(line: &mut TcpStream, code: i32, fields: &Value, body: Option<Value>) -> Result<Value, Value> {
    let header =
        json!({ "code": code, "language": "CPP", "version": 401, "opaque": 1, "flag": 0, "extFields": fields });
    write_frame(line, &header.to_string(), body.map(|body| body.to_string()).unwrap_or_default().as_bytes());
    let mut frame = Vec::new();
    read_frame(line, &mut frame);
    let (code, body) = parse(&frame);
    let header = serde_json::from_slice(&frame[4..body]).unwrap();
    if code == 0 { Ok(header) } else { Err(header) }
}
