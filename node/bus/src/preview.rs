//! Tries an event stream on the newest events of its source, and delivers nothing.

use std::sync::Arc;
use std::time::Duration;

use causeway_core::bus::{EventSource, EventStreamSpec, Origin};
use causeway_core::topic::Endpoint;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::wire::record::Record;
use causeway_rocketmq::{Pull, PullRequest};
use causeway_rules::pattern::Pattern;
use causeway_targets::Event;
use futures::future::try_join_all;

use crate::Buses;
use crate::cloud_event::{NewEvent, Stamp};
use crate::history::event_of;
use crate::open::{self, hide_secrets};
use crate::source::rocketmq::{Messages, SERVICE};
use crate::warnings::expressions;
use crate::writer::Writer;

/// Number of events that are tried.
const EVENTS: u8 = 10;
/// Number of queues that are read.
const QUEUES: usize = 32;
/// Characters of a value that are shown.
const SHOWN: usize = 200;

/// An event, or the reason why it would be given up. None if the source leaves its message out.
type Sample = Option<Result<Event, String>>;

fn sample(event: NewEvent) -> Result<Event, String> {
    event.refused.map_or_else(|| Event::read(&event.text), Err)
}

impl Buses {
    /// What an event stream would do, one sentence each. They show the content of events.
    ///
    /// # Errors
    /// A request failed.
    pub async fn preview(self: &Arc<Self>, stream: &EventStreamSpec) -> Result<Vec<String>, RequestError> {
        let mut samples = self.newest_events(stream).await?;
        samples.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
        samples.truncate(EVENTS.into());
        let pattern = Pattern::compile_for_bus(&stream.pattern).unwrap_or_default();
        let read = || samples.iter().filter_map(|(_, sample)| sample.as_ref());
        let (selected, others): (Vec<_>, Vec<_>) = read().flatten().partition(|it| pattern.matches(*it) == Ok(true));
        let mut lines = Vec::from_iter(
            (!samples.is_empty())
                .then(|| format!("of the newest events, it selects {} of {}", selected.len(), samples.len())),
        );
        lines.extend(read().find_map(|it| it.as_ref().err()).map(|why| format!("an event would be given up: {why}")));
        let Some(event) = selected.first() else {
            let mismatch = others.first().and_then(|event| pattern.explain(*event).ok()?);
            lines.extend(mismatch.map(|why| format!("the pattern leaves the newest one out: {why}")));
            return Ok(lines);
        };
        lines.extend(expressions(&stream.target).map(|(name, expression)| match event.render(&expression) {
            Ok(text) if text.is_empty() => format!("for the newest one, {name} would be empty"),
            Ok(text) => {
                format!("for the newest one, {name} would be {:?}", String::from_iter(text.chars().take(SHOWN)))
            }
            Err(why) => format!("for the newest one, {name} would fail: {why}"),
        }));
        lines.extend(self.refusal(stream, &selected).map(|why| format!("the target would give an event up: {why}")));
        Ok(lines)
    }

    /// The first reason for which the target cannot convert one of these events.
    fn refusal(self: &Arc<Self>, stream: &EventStreamSpec, events: &[&Event]) -> Option<String> {
        let writer = Writer::new(self, None, stream.durability);
        let opened = open::target(&writer, &self.view().catalog, &stream.target).ok()?;
        events.iter().find_map(|event| opened.target.check(event).err()).map(|why| hide_secrets(&opened.secrets, &why))
    }

    /// Each with its time.
    async fn newest_events(&self, stream: &EventStreamSpec) -> Result<Vec<(i64, Sample)>, RequestError> {
        let (stamp, options) = (Stamp::of_stream(&self.region_of(stream), clock::now()), &stream.extensions.options);
        Ok(match &stream.source {
            EventSource::Read(Origin::Rocketmq(origin)) => {
                let Some(messages) = Messages::new(self, SERVICE, (origin, options)) else { return Ok(Vec::new()) };
                let event = |record| messages.selects(record).then(|| sample(messages.event(record, "", &stamp)?));
                let records = self.newest_records(&origin.topic).await?;
                records.iter().map(|record| (record.store_timestamp, event(record))).collect()
            }
            #[cfg(feature = "kafka")]
            EventSource::Read(Origin::Kafka(origin)) => {
                let events = crate::source::kafka::newest(self, (origin, options), &stamp, EVENTS.into()).await?;
                events.into_iter().map(|(at, event)| (at, Some(sample(event)))).collect()
            }
            EventSource::Bus(name) => {
                let topic = self.view().catalog.buses.get(name).map(|bus| bus.spec.topic.clone());
                let Some(topic) = topic else { return Ok(Vec::new()) };
                let records = self.newest_records(&topic).await?;
                records.iter().map(|record| (record.store_timestamp, Some(event_of(record)))).collect()
            }
            _ => Vec::new(),
        })
    }

    async fn newest_records(&self, topic: &Endpoint) -> Result<Vec<Record>, RequestError> {
        let topic = self.view().primary_of(topic);
        let (client, queues) = self.topics.queues(&topic).await?;
        let read = async |queue| {
            let (first, end) = (client.minimum_offset(queue).await?, client.maximum_offset(queue).await?);
            let offset = first.max(end - i64::from(EVENTS));
            let request = PullRequest { offset, maximum_messages: EVENTS.into(), wait: Duration::ZERO };
            Ok(if let Pull::Found { records, .. } = client.pull(queue, &request).await? { records } else { Vec::new() })
        };
        let found = try_join_all(queues.iter().take(QUEUES).map(read)).await;
        let mut records =
            Vec::from_iter(found.map_err(|error| self.topics.failed(&topic.instance, &error))?.into_iter().flatten());
        records.sort_by_key(|record| std::cmp::Reverse((record.store_timestamp, record.queue_offset)));
        records.truncate(EVENTS.into());
        Ok(records)
    }
}
