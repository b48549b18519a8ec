//! Sources: make events from messages, requests and times, and hand them to a bus or a target.

#[cfg(feature = "kafka")]
pub(crate) mod kafka;
mod rocketmq;
pub(crate) mod schedule;
pub mod webhook;

use std::fmt::Write as _;
use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use causeway_core::bus::{BusSpec, Offsets, Origin, Position, Skip};
use causeway_core::name::Name;
use causeway_core::rules::BodyFormat;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use causeway_rules::event::rfc3339;
use causeway_runtime::readers::run::{Ended, Run, waits};
use causeway_targets::event::{ENCODING_SUFFIX, PADDING_SUFFIX};
use serde::de::IgnoredAny;

use crate::Buses;
use crate::cloud_event::{Members, NewEvent, Stamp, quoted};
use crate::delivery::Delivery;
use crate::topics::NotWritten;
use crate::writer::Writer;

/// Takes the events of a source.
#[derive(Clone, Copy)]
pub(crate) enum Outlet<'r> {
    Bus(&'r Writer, &'r BusSpec),
    /// The target of an event stream.
    Target(&'r Delivery<'r>),
}

impl<'r> Outlet<'r> {
    fn buses(self) -> &'r Buses {
        match self {
            Self::Bus(writer, _) => &writer.buses,
            Self::Target(delivery) => &delivery.writer.buses,
        }
    }

    fn stamp(self) -> Stamp {
        match self {
            Self::Bus(writer, bus) => writer.buses.stamp(bus, None),
            Self::Target(_) => Stamp::of_stream(clock::now()),
        }
    }

    /// The attribute `source`. In EventBridge, that of an event stream names the service.
    fn source(self, name: &'r Name, service: &'r str) -> &'r str {
        match self {
            Self::Bus(..) => name.as_str(),
            Self::Target(_) => service,
        }
    }

    /// Takes the events of one queue, each with its offset, and advances to `after`.
    async fn take(self, run: &Run, lane: &str, events: Vec<(i64, NewEvent)>, after: Position) -> Result<(), Ended> {
        match self {
            Self::Bus(writer, bus) => store(run, (writer, bus), lane, events, after).await,
            Self::Target(delivery) => delivery.deliver_made(lane, None, events, after).await,
        }
    }

    /// Passes messages that were gone before they were read, unless the target tolerates no errors.
    async fn miss(self, run: &Run, lane: &str, offsets: Range<i64>) -> Result<(), Ended> {
        match self {
            Self::Bus(..) => run.note_missing(lane, &offsets),
            Self::Target(delivery) => {
                delivery.deliver_made(lane, Some(offsets.clone()), Vec::new(), Position::at(offsets.end)).await?
            }
        }
        Ok(())
    }
}

pub(crate) async fn run(run: &Run, outlet: Outlet<'_>, name: &Name, origin: &Origin) -> Result<(), Ended> {
    match origin {
        Origin::Rocketmq(origin) => rocketmq::run(run, outlet, name, origin).await,
        Origin::Schedule(origin) => schedule::run(run, outlet, name, origin).await,
        #[cfg(feature = "kafka")]
        Origin::Kafka(origin) => kafka::run(run, outlet, name, origin).await,
        _ => {
            let fault = crate::open::not_built("kafka");
            run.set_problem(causeway_runtime::readers::run::WHOLE, fault.code, &fault.message);
            run.unless_ended(std::future::pending()).await
        }
    }
}

impl Buses {
    /// The ends of the partitions at which a new Kafka source begins. Empty for another origin.
    ///
    /// # Errors
    /// A request failed.
    pub async fn kafka_ends(&self, origin: &Origin) -> Result<Offsets, RequestError> {
        match origin {
            #[cfg(feature = "kafka")]
            Origin::Kafka(origin) => kafka::ends(self, origin).await,
            _ => Ok(Offsets::new()),
        }
    }
}

/// The attributes of an event that a source makes.
struct Attributes<'a> {
    id: &'a str,
    source: &'a str,
    kind: &'a str,
    subject: &'a str,
    /// Milliseconds since 1970.
    time: i64,
}

impl Attributes<'_> {
    fn with_data(&self, data: String) -> Members<'static> {
        let texts = [("id", self.id), ("source", self.source), ("type", self.kind), ("subject", self.subject)];
        let mut members: Members<'static> =
            texts.into_iter().map(|(name, text)| (name.into(), quoted(text).into())).collect();
        members.extend(rfc3339(self.time).map(|time| ("time".into(), quoted(&time).into())));
        members.push(("data".into(), data.into()));
        members
    }
}

/// Writes bytes as a member of a JSON object. Bytes that do not have the wanted format get the next one that fits:
/// JSON, text, base64. Without a wanted format, only objects and arrays count as JSON.
fn write_bytes(out: &mut String, name: &str, bytes: &[u8], format: Option<BodyFormat>) {
    let is_json = |text: &str| {
        let may_be =
            format.map_or_else(|| text.trim_start().starts_with(['{', '[']), |format| format == BodyFormat::Json);
        may_be && serde_json::from_str::<IgnoredAny>(text).is_ok()
    };
    let _ = match str::from_utf8(bytes).ok().filter(|_| format != Some(BodyFormat::Binary)) {
        Some(text) if is_json(text) => {
            let (before, rest) = text.split_at(text.len() - text.trim_start().len());
            let (json, after) = rest.split_at(rest.trim_end().len());
            if json.len() < text.len() {
                let _ = write!(out, "\"{name}{PADDING_SUFFIX}\":[{},{}],", quoted(before), quoted(after));
            }
            write!(out, "\"{name}\":{json}")
        }
        Some(text) => write!(out, "\"{name}\":{}", quoted(text)),
        None => write!(out, "\"{name}\":\"{}\",\"{name}{ENCODING_SUFFIX}\":\"base64\"", STANDARD.encode(bytes)),
    };
}

/// Stores the events of one queue, each with its offset, and advances to `after`. Waits for as long as the bus's
/// instance is away. An event that is refused is stored without its body; if that fails too, the source stops.
async fn store(
    run: &Run,
    (writer, bus): (&Writer, &BusSpec),
    lane: &str,
    events: Vec<(i64, NewEvent)>,
    after: Position,
) -> Result<(), Ended> {
    let (mut offsets, mut events): (Vec<i64>, Vec<NewEvent>) = events.into_iter().unzip();
    let (mut waits, key) = (waits(), format!("{lane}@bus"));
    while let Some(first) = offsets.first().copied() {
        run.may_send()?;
        let written = writer.put(bus, &events).await;
        let stored = written.iter().filter(|written| written.is_ok()).count();
        run.count(|counts| counts.delivered += u64::try_from(stored).unwrap_or(0));
        let mut results = written.iter();
        offsets.retain(|_| results.next().is_some_and(Result::is_err));
        let mut results = written.iter();
        events.retain(|_| results.next().is_some_and(Result::is_err));
        let offset = offsets.first().copied().unwrap_or(first);
        match written.into_iter().find_map(Result::err) {
            None => run.clear(&key),
            Some(NotWritten::Failed(error)) => run.back_off(&key, &error, &mut waits).await?,
            Some(NotWritten::Refused(why)) => {
                let why = format!("the bus refuses the event: {why}");
                let Some(event) = events.first_mut() else { break };
                // A node of an earlier release would deliver it.
                let may_shrink = event.refused.is_none() && writer.buses.view().buses_follow_links();
                *event = event
                    .without_body(&why)
                    .filter(|_| may_shrink)
                    .ok_or_else(|| stop_at(run, lane, offset, Some(event.id.clone()), &why))?;
            }
        }
    }
    run.advance(lane, after);
    Ok(())
}

/// Stops a source at a message. Everything before it is stored.
fn stop_at(run: &Run, lane: &str, offset: i64, id: Option<String>, why: &str) -> Ended {
    run.advance(lane, Position::at(offset));
    run.stop_at(Skip { queue: lane.to_owned(), offsets: offset..offset + 1 }, id, why);
    Ended
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_get_the_first_format_that_fits() {
        let written = |bytes: &[u8], format| {
            let mut out = String::new();
            write_bytes(&mut out, "body", bytes, format);
            out
        };
        assert_eq!(written(b"{\"n\": 1.50}\n", None), r#""bodyPadding":["","\n"],"body":{"n": 1.50}"#);
        assert_eq!(written(b"{} }", None), r#""body":"{} }""#);
        assert_eq!(written(b"007", None), r#""body":"007""#);
        assert_eq!(written(b"7", Some(BodyFormat::Json)), r#""body":7"#);
        assert_eq!(written(b"{}", Some(BodyFormat::Text)), r#""body":"{}""#);
        assert_eq!(written(b"\xff", Some(BodyFormat::Json)), r#""body":"/w==","bodyEncoding":"base64""#);
        assert_eq!(written(b"{}", Some(BodyFormat::Binary)), r#""body":"e30=","bodyEncoding":"base64""#);
    }
}
