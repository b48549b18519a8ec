//! A producer and consumers of numbered messages in one queue whose oldest ones expire, at Apache's broker or a stub.

use std::fmt::Debug;
use std::ops::Range;
use std::time::{Duration, Instant, UNIX_EPOCH};

use causeway_rocketmq::wire::code::request;
use serde_json::{Value, json};

use crate::estate::call;
use crate::link::STATUS_TIMEOUT;
use crate::measure::raw;
use crate::poll::back_off;

/// The first queue of a topic.
pub struct Numbers {
    pub broker: String,
    pub topic: &'static str,
}

impl Numbers {
    /// Returns when they can be read: a broker acknowledges a message before it is in its queue.
    pub fn send(&self, numbers: Range<i64>) {
        let (mut line, mut end) = (raw::connect(&self.broker), 0);
        for number in numbers {
            let born = UNIX_EPOCH.elapsed().unwrap().as_millis().try_into().unwrap();
            let key = format!(r"UNIQ_KEY\u0001{number:032X}\u0002");
            let header = raw::header(request::SEND_MESSAGE_V2, self.topic, 0, born, &key, false);
            let answer = raw::send(&mut line, &header, number.to_string().as_bytes());
            let answer: Value = serde_json::from_slice(&answer[4..raw::parse(&answer).1]).unwrap();
            end = answer["extFields"]["queueOffset"].as_str().unwrap().parse::<i64>().unwrap() + 1;
        }
        becomes(&end, || self.offsets().end.min(end));
    }

    fn ask(&self, code: i32, mut fields: Value) -> Option<i64> {
        (fields["topic"], fields["queueId"]) = (self.topic.into(), fields["queueId"].as_str().unwrap_or("0").into());
        call(&mut raw::connect(&self.broker), code, &fields, None).ok()?["extFields"]["offset"].as_str()?.parse().ok()
    }

    /// As the broker reports them.
    pub fn offsets(&self) -> Range<i64> {
        let ask = |code| self.ask(code, json!({})).unwrap_or(0);
        ask(request::GET_MIN_OFFSET)..ask(request::GET_MAX_OFFSET)
    }

    /// Creates a group, and sets its offset.
    pub fn commit(&self, group: &str, offset: i64) {
        self.commit_in(0, group, offset);
    }

    /// The same in another queue of the topic.
    pub fn commit_in(&self, queue: u32, group: &str, offset: i64) {
        let (code, settings) = (request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, json!({ "groupName": group }));
        call(&mut raw::connect(&self.broker), code, &json!({}), Some(settings)).unwrap();
        self.ask(
            request::UPDATE_CONSUMER_OFFSET,
            json!({ "consumerGroup": group, "queueId": queue.to_string(), "commitOffset": offset.to_string() }),
        );
    }

    pub fn committed(&self, group: &str) -> Option<i64> {
        self.ask(request::QUERY_CONSUMER_OFFSET, json!({ "consumerGroup": group, "setZeroIfNotFound": "false" }))
    }

    /// All messages that the queue holds.
    pub fn held(&self) -> Vec<i64> {
        self.read(0).0
    }

    /// Consumes the rest of the queue with a group, and commits.
    pub fn consume(&self, group: &str) -> Vec<i64> {
        let (numbers, end) = self.read(self.committed(group).expect("the group has an offset"));
        self.commit(group, end);
        numbers
    }

    /// Follows the broker past expired messages, as Apache's consumers do.
    fn read(&self, mut next: i64) -> (Vec<i64>, i64) {
        let (mut line, mut frame, mut numbers) = (raw::connect(&self.broker), Vec::new(), Vec::new());
        let end = self.offsets().end;
        while next < end {
            let fields = json!({
                "consumerGroup": "TOOLS_CONSUMER", "topic": self.topic, "queueId": "0", "queueOffset": next.to_string(),
                "maxMsgNums": "32", "sysFlag": "4", "commitOffset": "0", "suspendTimeoutMillis": "0",
                "subscription": "*", "subVersion": "0", "expressionType": "TAG",
            });
            let header =
                json!({ "code": 11, "language": "CPP", "version": 401, "opaque": 1, "flag": 0, "extFields": fields });
            raw::write_frame(&mut line, &header.to_string(), &[]);
            raw::read_frame(&mut line, &mut frame);
            let (_, mut at) = raw::parse(&frame);
            let answer: Value = serde_json::from_slice(&frame[4..at]).unwrap();
            let after = answer["extFields"]["nextBeginOffset"].as_str().and_then(|offset| offset.parse().ok());
            if next == 0 && at < frame.len() && usize::try_from(raw::integer(&frame, at)).unwrap() > frame.len() {
                // For the expired first message of its commit log, 4.x returns a part of another one.
                next = 1;
                continue;
            }
            next = after.filter(|after| *after > next).unwrap_or_else(|| panic!("no progress: {answer}"));
            let length = |at| usize::try_from(raw::integer(&frame, at)).unwrap();
            while at < frame.len() {
                numbers.push(str::from_utf8(&frame[at + 88..][..length(at + 84)]).unwrap().parse().unwrap());
                at += length(at);
            }
        }
        (numbers, next)
    }

    #[track_caller]
    pub fn wait_held(&self, numbers: impl IntoIterator<Item = i64>) {
        becomes(&Vec::from_iter(numbers), || self.held());
    }

    #[track_caller]
    pub fn wait_committed(&self, group: &str, offset: i64) {
        becomes(&Some(offset), || self.committed(group));
    }
}

/// Waits for a value.
#[track_caller]
pub fn becomes<T: PartialEq + Debug>(wanted: &T, read: impl Fn() -> T) {
    let began = Instant::now();
    while read() != *wanted {
        assert!(began.elapsed() < STATUS_TIMEOUT, "found {:?}, not {wanted:?}", read());
        back_off(began, Duration::from_millis(200));
    }
}

/// Messages that a group of the link `dr` would skip, and consume again.
pub fn skipped_and_repeated(node: &crate::scenario::node::Node, group: &str) -> Option<(u64, u64)> {
    let list = node.try_get(crate::link::GROUPS)?;
    let group = list["items"].as_array()?.iter().find(|item| item["name"] == group)?;
    group["skipped_messages"].as_u64().zip(group["repeated_messages"].as_u64())
}
