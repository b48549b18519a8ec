//! Lists the events of a time span, and finds the offsets of one for a replay.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use causeway_api::List;
use causeway_api::bus_event::{EventQuery, EventView};
use causeway_core::bus::{BusSpec, Offsets, Replay};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::topic::Endpoint;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::wire::compression::decompress;
use causeway_rocketmq::wire::record::Record;
use causeway_rocketmq::{Pull, PullRequest, Queue};
use causeway_rules::pattern::Pattern;
use causeway_targets::Event;

use crate::Buses;
use crate::topics::name_of;

/// A list without a time begins this much ago, in milliseconds.
const USUAL_SPAN: i64 = 10 * 60_000;
/// Maximum number of messages that one request reads.
const MAXIMUM_READ: usize = 10_000;
/// Maximum size of a message that was compressed, in bytes.
const LARGEST_BODY: usize = 64 << 20;

pub(crate) fn event_of(record: &Record) -> Result<Event, String> {
    Event::read(&decompress(record.sys_flag, &record.body, LARGEST_BODY).map_err(|error| error.to_string())?)
}

pub(crate) fn view_of(event: &Event, queue: String, record: &Record) -> EventView {
    let attribute = |name| event.attribute(name).unwrap_or_default().into_owned();
    EventView {
        id: event.id().to_owned(),
        source: attribute("source"),
        kind: attribute("type"),
        stored_at: Timestamp(record.store_timestamp),
        queue,
        offset: record.queue_offset,
        event: None,
        rules: Vec::new(),
        warnings: Vec::new(),
    }
}

/// The part of a queue that is not listed yet.
struct Cursor {
    queue: Queue,
    offsets: Range<i64>,
    read: VecDeque<Record>,
}

/// Reads `broker-a/0=12,broker-a/1=7`.
pub(crate) fn parse_next(text: &str) -> Result<Offsets, RequestError> {
    let offset =
        |part: &str| part.rsplit_once('=').and_then(|(queue, offset)| Some((queue.to_owned(), offset.parse().ok()?)));
    let offsets: Option<Offsets> = text.split(',').map(offset).collect();
    offsets
        .ok_or_else(|| RequestError::new(ErrorCode::InvalidRequest, "this is not the next page of an earlier answer"))
}

impl Buses {
    /// A replay of the events that were stored in a time span.
    ///
    /// # Errors
    /// A request failed.
    pub async fn replay_of(
        &self,
        topic: &Endpoint,
        from: Timestamp,
        until: Option<Timestamp>,
    ) -> Result<Replay, RequestError> {
        let first = self.topics.offsets(topic, Some(from)).await?;
        let ends = self.topics.offsets(topic, until).await?;
        let span = |(queue, start): (String, i64)| {
            Some((queue.clone(), start..*ends.get(&queue).filter(|end| start < **end)?))
        };
        let spans: BTreeMap<_, _> = first.into_iter().filter_map(span).collect();
        Ok(Replay { number: 0, from, until: until.unwrap_or_else(clock::now), spans })
    }

    /// Events in the order in which they were stored.
    ///
    /// # Errors
    /// A request failed, or `after` is not from an earlier answer.
    pub async fn list(
        &self,
        bus: &BusSpec,
        query: &EventQuery,
        pattern: &Pattern,
        limit: usize,
    ) -> Result<List<EventView>, RequestError> {
        let bus = &self.at_primary(bus);
        let starts = match &query.after {
            Some(text) => parse_next(text)?,
            None => {
                let usual = Timestamp(query.until.unwrap_or_else(clock::now).0.saturating_sub(USUAL_SPAN));
                self.topics.offsets(&bus.topic, Some(query.from.unwrap_or(usual))).await?
            }
        };
        let ends = self.topics.offsets(&bus.topic, query.until).await?;
        let (client, queues) = self.topics.queues(&bus.topic).await?;
        let cursor = |queue: Queue| {
            let offsets = *starts.get(&name_of(&queue))?..*ends.get(&name_of(&queue))?;
            Some(Cursor { queue, offsets, read: VecDeque::new() })
        };
        let (mut cursors, mut items) = (queues.into_iter().filter_map(cursor).collect::<Vec<_>>(), Vec::new());
        for _ in 0..MAXIMUM_READ {
            for cursor in cursors.iter_mut().filter(|cursor| cursor.read.is_empty() && !cursor.offsets.is_empty()) {
                let request = PullRequest { offset: cursor.offsets.start, maximum_messages: 32, wait: Duration::ZERO };
                match client
                    .pull(&cursor.queue, &request)
                    .await
                    .map_err(|error| self.topics.failed(&bus.topic.instance, &error))?
                {
                    Pull::Found { records, .. } => cursor.read = records.into(),
                    other if other.bounds().0 > request.offset => cursor.offsets.start = other.bounds().0,
                    _ => cursor.offsets.start = cursor.offsets.end,
                }
            }
            cursors.retain(|cursor| !cursor.offsets.is_empty());
            let oldest =
                cursors.iter_mut().min_by_key(|cursor| cursor.read.front().map(|record| record.store_timestamp));
            let Some(cursor) = oldest.filter(|_| items.len() < limit) else { break };
            let Some(record) = cursor.read.pop_front() else { continue };
            cursor.offsets.start = record.queue_offset + 1;
            if let Some(event) = event_of(&record).ok().filter(|event| is_wanted(event, query, pattern)) {
                items.push(view_of(&event, name_of(&cursor.queue), &record));
            }
        }
        let open = cursors.iter().filter(|cursor| !cursor.offsets.is_empty());
        let next: Vec<String> =
            open.map(|cursor| format!("{}={}", name_of(&cursor.queue), cursor.offsets.start)).collect();
        Ok(List { items, next: (!next.is_empty()).then(|| next.join(",")) })
    }
}

fn is_wanted(event: &Event, query: &EventQuery, pattern: &Pattern) -> bool {
    let has = |name, wanted: &Option<String>| wanted.is_none() || event.attribute(name).as_deref() == wanted.as_deref();
    has("source", &query.source)
        && has("type", &query.kind)
        && has("subject", &query.subject)
        && pattern.matches(event) == Ok(true)
}
