//! Records each attempt to deliver an event, and finds the records of an event.
//!
//! Records are messages in a second topic of the bus, many in each, with the ids of their events as keys. So they last
//! as long as the events, any node finds them, and the state holds none. They never delay a delivery: what cannot be
//! written is dropped, and logged.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::BytesMut;
use causeway_api::bus_event::{Attempt, DeliveryState, EventView, RuleTrace, TargetTrace};
use causeway_core::bus::{BusSpec, Reader, ReaderId, RuleSpec};
use causeway_core::error_code::ErrorCode;
use causeway_core::format::approximate;
use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use causeway_core::stream::Durability;
use causeway_core::topic::Endpoint;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::wire::properties;
use causeway_rocketmq::wire::record::Record as Stored;
use causeway_rules::pattern::Pattern;
use causeway_runtime::readers::queue::copy_of;
use causeway_targets::Event;
use serde::{Deserialize, Serialize};

use crate::Buses;
use crate::cloud_event::index_key;
use crate::history::{event_of, view_of};
use crate::topics::{Message, hash};
use crate::writer::Writer;

const FLUSH_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum number of records of a target that wait to be written.
const MAXIMUM_WAITING: usize = 50_000;
/// Maximum size of the keys of one message, in bytes. Brokers take 32 KiB of properties.
const KEY_BYTES: usize = 16 * 1024;
const RECORDS_PER_MESSAGE: usize = 500;
const SEARCH_RETRIES: usize = 10;
const SEARCH_PAUSE: Duration = Duration::from_millis(30);

/// One attempt.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) id: String,
    pub(crate) queue: String,
    pub(crate) offset: i64,
    pub(crate) at: Timestamp,
    #[serde(rename = "ms")]
    pub(crate) milliseconds: u128,
    pub(crate) state: DeliveryState,
    pub(crate) answer: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) replay: bool,
}

/// The body of a message.
#[derive(Debug, Serialize, Deserialize)]
struct Records {
    rule: String,
    target: String,
    place: String,
    records: Vec<Record>,
}

/// Collects the records of one target.
pub(crate) struct Recorder {
    bus: Arc<BusSpec>,
    rule: String,
    target: String,
    place: String,
    /// Records, and the number of those that had no room.
    waiting: Mutex<(Vec<Record>, usize)>,
}

impl Recorder {
    pub(crate) fn new(bus: &Arc<BusSpec>, rule: &Name, target: &str, place: String) -> Self {
        Self {
            bus: Arc::clone(bus),
            rule: rule.to_string(),
            target: target.to_owned(),
            place,
            waiting: Mutex::default(),
        }
    }

    pub(crate) fn add(&self, record: Record) {
        let (records, dropped) = &mut *self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        if records.len() < MAXIMUM_WAITING { records.push(record) } else { *dropped += 1 }
    }

    /// Writes records for ever.
    pub(crate) async fn keep(&self, writer: &Writer) {
        loop {
            let pause = if self.flush(writer).await { FLUSH_INTERVAL } else { FLUSH_INTERVAL * 40 };
            tokio::time::sleep(pause).await;
        }
    }

    /// Returns whether all records were written.
    pub(crate) async fn flush(&self, writer: &Writer) -> bool {
        let (records, dropped) = std::mem::take(&mut *self.waiting.lock().unwrap_or_else(PoisonError::into_inner));
        let (mut records, mut messages) = (records.into_iter().peekable(), Vec::new());
        while records.peek().is_some() {
            let (mut keys, mut some) = (String::new(), Vec::new());
            while let Some(record) = records.next_if(|_| keys.len() < KEY_BYTES && some.len() < RECORDS_PER_MESSAGE) {
                keys.extend([if keys.is_empty() { "" } else { " " }, &index_key(&record.id)]);
                some.push(record);
            }
            let body = Records {
                rule: self.rule.clone(),
                target: self.target.clone(),
                place: self.place.clone(),
                records: some,
            };
            let mut own = BytesMut::new();
            let _ = properties::append("KEYS", keys.as_bytes(), &mut own);
            let body = serde_json::to_vec(&body).unwrap_or_default().into();
            messages.push(Message { body, properties: own.freeze(), hash: hash(self.target.as_bytes()) });
        }
        let written = if messages.is_empty() {
            Vec::new()
        } else {
            writer.write_now(&writer.buses.at_primary(&self.bus).trace_topic(), 1, &messages, Durability::Stored).await
        };
        let failure = written.into_iter().find_map(Result::err);
        if failure.is_some() || dropped > 0 {
            tracing::warn!(rule = self.rule, target = self.target, ?failure, dropped, "records of deliveries are lost");
        }
        failure.is_none()
    }
}

impl Buses {
    /// The latest events of a bus with this id, oldest first, each with what its rules did.
    ///
    /// # Errors
    /// A request failed, or a broker does not search its index.
    pub async fn find(&self, bus: &BusSpec, id: &str) -> Result<Vec<EventView>, RequestError> {
        let bus = &self.at_primary(bus);
        let stored = self.search(&bus.topic, id).await?;
        let recorded = match self.search(&bus.trace_topic(), id).await {
            Err(error) if error.code == ErrorCode::TopicMissing => Vec::new(),
            recorded => recorded?,
        };
        let recorded: Vec<Records> =
            recorded.iter().filter_map(|(_, message)| serde_json::from_slice(&message.body).ok()).collect();
        let (view, mut found) = (self.view(), Vec::new());
        for (queue, message) in stored {
            let Some(event) = event_of(&message).ok().filter(|event| event.id() == id) else { continue };
            let mut shown = view_of(&event, queue, &message);
            let reader = |rule: &RuleSpec, target: &str| {
                let id = ReaderId::Target { rule: rule.id.clone(), target: target.to_owned() };
                view.readers.get(&id).filter(|_| view.topic_read_by(&id) == Some(&bus.topic)).map(|reader| &**reader)
            };
            let rules = view.catalog.rules_of(&bus.name).map(|rule| {
                let targets = rule.spec.targets.iter().map(|target| {
                    let attempts = attempts(&recorded, &rule.spec.id.name, &target.id, &shown, original_of(&message));
                    target_trace(&target.id, attempts, reader(&rule.spec, &target.id), &shown, bus.traces)
                });
                rule_trace(&rule.spec, &event, targets.collect())
            });
            (shown.rules, shown.event) = (rules.collect(), Some(event.text().to_owned()));
            shown.warnings =
                crate::cloud_event::warnings(&event.members().map(|(name, value)| (name, value.into())).collect());
            found.push(shown);
        }
        found.sort_by_key(|event| (event.stored_at, event.offset));
        Ok(found)
    }

    /// Messages with this key on all brokers of a topic, each with the name of its queue.
    async fn search(&self, topic: &Endpoint, id: &str) -> Result<Vec<(String, Stored)>, RequestError> {
        let (client, queues) = self.topics.queues(topic).await?;
        let (mut found, key) = (Vec::new(), index_key(id));
        for broker in queues.into_iter().map(|queue| queue.broker).collect::<BTreeSet<_>>() {
            let mut messages = client.messages_with_key(&broker, &topic.topic, &key).await;
            // rocketmq-rust refuses a search while its index is a moment behind.
            for _ in 0..SEARCH_RETRIES {
                if messages.as_ref().is_err_and(|error| error.class().is_some()) {
                    tokio::time::sleep(SEARCH_PAUSE).await;
                    messages = client.messages_with_key(&broker, &topic.topic, &key).await;
                }
            }
            let messages = messages.map_err(|error| self.topics.failed(&topic.instance, &error))?.ok_or_else(|| {
                RequestError::new(
                    ErrorCode::Unsupported,
                    format!("broker {broker} does not search messages by key for this user"),
                )
            })?;
            found.extend(messages.into_iter().map(|message| (format!("{broker}/{}", message.queue_id), message)));
        }
        Ok(found)
    }
}

/// Queue and offset of the original of a copy. Records name these, so that they hold at both instances of a link.
pub(crate) fn original_of(message: &Stored) -> Option<(String, i64)> {
    copy_of(message).map(|copy| (format!("{}/{}", copy.broker, copy.queue), copy.offset))
}

fn attempts(
    recorded: &[Records],
    rule: &Name,
    target: &str,
    event: &EventView,
    original: Option<(String, i64)>,
) -> Vec<Attempt> {
    let of_target = recorded.iter().filter(|records| records.rule == rule.as_str() && records.target == target);
    let all = of_target.flat_map(|records| records.records.iter().map(|record| (&records.place, record)));
    let (queue, offset) = original.unwrap_or_else(|| (event.queue.clone(), event.offset));
    let mut own: Vec<_> =
        all.filter(|(_, record)| (&record.id, &record.queue, record.offset) == (&event.id, &queue, offset)).collect();
    own.sort_by_key(|(_, record)| record.at);
    // The index lists a message once for each time that it has the key.
    own.dedup_by_key(|(_, record)| (record.at, record.state));
    let attempt = |(place, record): (&String, &Record)| Attempt {
        at: record.at,
        took_seconds: approximate(u64::try_from(record.milliseconds).unwrap_or(0)) / 1_000.0,
        place: place.clone(),
        state: record.state,
        answer: record.answer.clone(),
        replay: record.replay,
    };
    own.into_iter().map(attempt).collect()
}

fn rule_trace(rule: &RuleSpec, event: &Event, targets: Vec<TargetTrace>) -> RuleTrace {
    let why = match Pattern::compile_for_bus(&rule.pattern).map(|pattern| pattern.explain(event)) {
        _ if targets.iter().any(|target| !target.attempts.is_empty()) => None,
        Ok(Ok(mismatch)) => mismatch.map(|mismatch| mismatch.to_string()),
        Ok(Err(error)) => Some(error.to_string()),
        Err(_) => Some("this build cannot read the pattern".to_owned()),
    };
    let matches = why.is_none();
    RuleTrace { rule: rule.id.name.to_string(), matches, why, targets: if matches { targets } else { Vec::new() } }
}

fn target_trace(
    target: &str,
    attempts: Vec<Attempt>,
    reader: Option<&Reader>,
    event: &EventView,
    traces: bool,
) -> TargetTrace {
    let (state, why) = match (attempts.last(), reader) {
        (Some(last), _) => (last.state, None),
        (None, None) => (DeliveryState::Waiting, None),
        (None, Some(reader)) => {
            let (state, why) = without_record(reader, event, traces);
            (state, Some(why))
        }
    };
    TargetTrace { target: target.to_owned(), state, why, attempts }
}

/// Explains an event without a record by the position of the target.
fn without_record(reader: &Reader, event: &EventView, traces: bool) -> (DeliveryState, String) {
    let next =
        reader.progress.positions.get(&event.queue).map(|position| position.next).min(reader.copies_done(&event.queue));
    let is_skipped = reader.skips.iter().any(|skip| skip.queue == event.queue && skip.offsets.contains(&event.offset));
    let disabled_at = reader.disabled_at.as_ref().and_then(|ends| ends.get(&event.queue));
    let passed = |why: &str| (DeliveryState::Passed, why.to_owned());
    if is_skipped || disabled_at.is_some_and(|end| event.offset >= *end) {
        return passed("it was stored while the rule was disabled");
    }
    match (&reader.stop, &reader.progress.problem) {
        _ if next > Some(event.offset) && event.stored_at <= reader.created_at => {
            passed("it was stored before the target existed")
        }
        _ if next > Some(event.offset) && !traces => passed("the bus records no deliveries"),
        _ if next > Some(event.offset) => passed(
            "no delivery is recorded: the rule was disabled or had another pattern then, or the record is late or lost",
        ),
        (Some(stop), _) => {
            (DeliveryState::Waiting, format!("the target has stopped: {}", stop.problem.reason().whole()))
        }
        _ if reader.disabled_at.is_some() => (DeliveryState::Waiting, "the rule is disabled".to_owned()),
        (None, Some(problem)) => (DeliveryState::Waiting, format!("the target waits: {}", problem.reason().whole())),
        (None, None) => (DeliveryState::Waiting, "the target has not come to it yet".to_owned()),
    }
}
