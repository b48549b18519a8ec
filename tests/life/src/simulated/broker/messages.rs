//! Sends, pulls and delayed messages.

use std::net::SocketAddr;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use causeway_rocketmq::wire::code::{request, response};
use causeway_rocketmq::wire::frame::Frame;
use causeway_rocketmq::wire::record::{Record, body_crc, encode_record};
use causeway_rocketmq::wire::{batch, properties};
use tokio::sync::Notify;

use super::store::Queue;
use super::{Broker, DELAY_TOPIC, Refusal, TIMER_TOPIC};
use crate::simulated::serve::{field, with_numbers};
use crate::wire::now_ms;

pub(super) const DELAY_SECONDS: [i64; 18] =
    [1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1_200, 1_800, 3_600, 7_200];

const PULL_MESSAGES: usize = 32;

const FULL: &str = "service not available now. It may be caused by one of the following reasons: the broker's disk is \
                    full, messages are put to the slave, message store has been shut down, etc.";

impl Broker {
    pub(super) fn send(&mut self, asked: &Frame, from: SocketAddr) -> Result<Frame, Refusal> {
        let (name, queue_id) = (field(asked, "b"), asked.fields.parse("e").unwrap());
        let topic = self.topic(name)?;
        self.check_queue(queue_id, topic.read_queue_nums.max(topic.write_queue_nums))?;
        if self.is_full {
            return Err((response::SERVICE_NOT_AVAILABLE, FULL.into()));
        }
        let messages = if asked.code == request::SEND_BATCH_MESSAGE {
            batch::decode(&asked.body).map(Result::unwrap).collect()
        } else {
            let (flag, properties) = (asked.fields.parse("h").unwrap(), field(asked, "i").to_owned().into());
            vec![batch::InnerMessage { flag, body: asked.body.clone(), properties }]
        };
        let offsets = Vec::from_iter(messages.into_iter().map(|message| {
            self.accept(Record {
                topic: name.into(),
                queue_id,
                flag: message.flag,
                sys_flag: asked.fields.parse("f").unwrap(),
                born_timestamp: asked.fields.parse("g").unwrap(),
                born_host: from,
                store_host: self.address,
                reconsume_times: asked.fields.parse("j").unwrap_or(0),
                body_crc: body_crc(&message.body),
                body: message.body,
                properties: message.properties,
                queue_offset: 0,
                physical_offset: 0,
                store_timestamp: 0,
                prepared_transaction_offset: 0,
            })
        }));
        Ok(with_numbers(&[("msgId", 0), ("queueId", queue_id.into()), ("queueOffset", offsets[0])]))
    }

    fn check_queue(&self, queue: u32, queues: u32) -> Result<(), Refusal> {
        let code = if self.is_old { response::SYSTEM_ERROR } else { response::INVALID_PARAMETER };
        if queue < queues { Ok(()) } else { Err((code, format!("request queueId[{queue}] is illegal"))) }
    }

    /// Stores a message, or lets it wait. Returns its offset.
    fn accept(&mut self, record: Record) -> i64 {
        let timer = number(&record, "TIMER_DELIVER_MS").filter(|time| !self.is_old && *time > now_ms());
        let (topic, queue_id, due) = match (number(&record, "DELAY").filter(|level| *level > 0), timer) {
            (Some(level), _) => (DELAY_TOPIC, level as u32 - 1, now_ms() + 1_000 * DELAY_SECONDS[level as usize - 1]),
            (None, Some(time)) => (TIMER_TOPIC, 0, time),
            (None, None) => return self.store(record).queue_offset,
        };
        let mut added = vec![("REAL_TOPIC", record.topic.to_string()), ("REAL_QID", record.queue_id.to_string())];
        added.extend(timer.map(|time| ("TIMER_OUT_MS", ((time - 1) / 1_000 * 1_000).to_string())));
        let stored =
            self.store(Record { topic: topic.into(), queue_id, properties: extended(&record, &added), ..record });
        self.disk.waiting.insert((due, stored.physical_offset), stored.clone());
        stored.queue_offset
    }

    fn store(&mut self, record: Record) -> Record {
        if let Some(arrivals) = self.arrivals.get(&(record.topic.to_string(), record.queue_id)) {
            arrivals.notify_waiters();
        }
        self.disk.store.append(record)
    }

    pub(super) fn deliver_due(&mut self) {
        let later = self.disk.waiting.split_off(&(now_ms(), 0));
        for record in std::mem::replace(&mut self.disk.waiting, later).into_values() {
            if &*record.topic != TIMER_TOPIC {
                self.disk.delivered.insert(record.queue_id + 1, record.queue_offset + 1);
            }
            if record.physical_offset >= self.disk.store.oldest.position {
                let topic = str::from_utf8(record.property("REAL_TOPIC").unwrap()).unwrap().into();
                // Brokers encode the properties before they clear these two (`TimerMessageStore.convertMessage`).
                self.store(Record { topic, queue_id: number(&record, "REAL_QID").unwrap() as u32, ..record });
            }
        }
    }

    pub(super) fn queue(&self, asked: &Frame) -> &Queue {
        self.disk.store.queue(field(asked, "topic"), asked.fields.parse("queueId").unwrap())
    }

    pub(in crate::simulated) fn arrivals(&mut self, pull: &Frame) -> Rc<Notify> {
        let queue = (field(pull, "topic").to_owned(), pull.fields.parse("queueId").unwrap());
        Rc::clone(self.arrivals.entry(queue).or_default())
    }

    pub(in crate::simulated) fn has_outgrown(&self, pull: &Frame) -> bool {
        self.queue(pull).end > pull.fields.parse("queueOffset").unwrap()
    }

    pub(super) fn pull(&mut self, asked: &Frame) -> Result<Frame, Refusal> {
        self.ensure_group(field(asked, "consumerGroup"));
        self.check_queue(asked.fields.parse("queueId").unwrap(), self.topic(field(asked, "topic"))?.read_queue_nums)?;
        let (queue, offset) = (self.queue(asked), asked.fields.parse("queueOffset").unwrap());
        let most =
            if offset < queue.minimum { 0 } else { PULL_MESSAGES.min(asked.fields.parse("maxMsgNums").unwrap()) };
        let found = &queue.from(offset)[..most.min(queue.from(offset).len())];
        let (code, status, next) = match found.last() {
            Some(last) => (response::SUCCESS, "FOUND", last.queue_offset + 1),
            None if queue.end == 0 && offset == 0 => (response::PULL_NOT_FOUND, "NO_MESSAGE_IN_QUEUE", 0),
            None if queue.end == 0 => (response::PULL_OFFSET_MOVED, "NO_MESSAGE_IN_QUEUE", 0),
            None if offset < queue.minimum => (response::PULL_OFFSET_MOVED, "OFFSET_TOO_SMALL", queue.minimum),
            None if offset == queue.end => (response::PULL_NOT_FOUND, "OFFSET_OVERFLOW_ONE", offset),
            None if offset > queue.end => (response::PULL_OFFSET_MOVED, "OFFSET_OVERFLOW_BADLY", queue.end),
            None => (response::PULL_RETRY_IMMEDIATELY, "MESSAGE_WAS_REMOVING", queue.end),
        };
        let numbers = [
            ("nextBeginOffset", next),
            ("minOffset", queue.minimum),
            ("maxOffset", queue.end),
            ("suggestWhichBrokerId", 0),
        ];
        Ok(Frame { code, remark: Some(status.into()), body: encoded(found), ..with_numbers(&numbers) })
    }

    pub(super) fn query(&self, asked: &Frame) -> Result<Frame, Refusal> {
        let queues = self.disk.store.topics.get(field(asked, "topic")).into_iter().flat_map(|queues| queues.values());
        let has_key = |record: &&Record| {
            let keys = ["UNIQ_KEY", "KEYS"].into_iter().filter_map(|name| record.property(name));
            keys.flat_map(|keys| keys.split(|byte| *byte == b' ')).any(|key| key == field(asked, "key").as_bytes())
        };
        let body = encoded(queues.flat_map(|queue| &queue.records).filter(has_key));
        if body.is_empty() {
            return Err((response::QUERY_NOT_FOUND, "can not find message, maybe time range not correct".into()));
        }
        Ok(Frame { body, ..Frame::default() })
    }
}

fn number(record: &Record, property: &str) -> Option<i64> {
    str::from_utf8(record.property(property)?).ok()?.parse().ok()
}

fn extended(record: &Record, added: &[(&str, String)]) -> Bytes {
    let mut all = BytesMut::new();
    properties::retain(&record.properties, |_| true, &mut all);
    added.iter().for_each(|(name, value)| properties::append_valid(name, value.as_bytes(), &mut all));
    all.freeze()
}

fn encoded<'a>(records: impl IntoIterator<Item = &'a Record>) -> Bytes {
    let mut bytes = BytesMut::new();
    records.into_iter().for_each(|record| encode_record(record, &mut bytes).unwrap());
    bytes.freeze()
}
