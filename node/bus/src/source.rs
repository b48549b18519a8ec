//! Sources: make events from messages, requests and times, and hand them to a bus or a target.

#[cfg(feature = "kafka")]
pub(crate) mod kafka;
pub(crate) mod rocketmq;
pub(crate) mod schedule;
pub mod webhook;

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use causeway_core::bus::{BusSpec, EventStreamSpec, Offsets, Origin, Position, ReadOptions, Skip};
use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_core::rules::BodyFormat;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use causeway_rules::event::rfc3339;
use causeway_runtime::readers::run::{Ended, Run, waits};
use causeway_targets::event::{BYTE_ORDER_MARK, ENCODING_SUFFIX, PADDING_SUFFIX};
use encoding_rs::Encoding;
use serde::de::IgnoredAny;
use tokio::sync::mpsc;

use crate::cloud_event::{Members, NewEvent, Stamp, quoted};
use crate::delivery::Delivery;
use crate::made::Made;
use crate::topics::NotWritten;
use crate::writer::Writer;
use crate::{Account, Buses};

/// Takes the events of a source.
#[derive(Clone, Copy)]
pub(crate) enum Outlet<'r> {
    Bus(&'r Writer, &'r BusSpec),
    /// The target of an event stream, and the region of its source.
    Target(&'r Delivery<'r>, &'r str),
}

impl<'r> Outlet<'r> {
    fn buses(self) -> &'r Buses {
        match self {
            Self::Bus(writer, _) => &writer.buses,
            Self::Target(delivery, _) => &delivery.writer.buses,
        }
    }

    fn stamp(self) -> Stamp {
        match self {
            Self::Bus(writer, bus) => writer.buses.stamp(bus, None),
            Self::Target(_, region) => Stamp::of_stream(region, clock::now()),
        }
    }

    /// The attribute `source`. In EventBridge, that of an event stream names the service.
    fn source(self, name: &'r Name, service: &'r str) -> &'r str {
        match self {
            Self::Bus(..) => name.as_str(),
            Self::Target(..) => service,
        }
    }

    /// Opens the way for one queue. The future delivers while the source reads on, and ends after the inlet is dropped.
    fn open(self, run: &'r Run, lane: &'r str) -> (Inlet, impl Future<Output = Result<(), Ended>>) {
        let (sender, mut receiver) = mpsc::channel::<Made>(1);
        let taking = async move {
            match self {
                Self::Target(delivery, _) => delivery.deliver_made(lane, receiver).await,
                Self::Bus(writer, bus) => {
                    while let Some(Made { missing, events, filtered, after, share }) = receiver.recv().await {
                        missing.iter().for_each(|offsets| run.note_missing(lane, offsets));
                        store(run, (writer, bus), lane, events, after).await?;
                        run.count(|counts| counts.filtered += filtered);
                        drop(share);
                    }
                }
            }
            run.may_send()
        };
        (Inlet(sender), taking)
    }

    /// Takes one read, and returns when it is done.
    async fn take(self, run: &'r Run, lane: &'r str, made: Made) -> Result<(), Ended> {
        let (inlet, taking) = self.open(run, lane);
        inlet.put(made).await?;
        drop(inlet);
        taking.await
    }
}

struct Inlet(mpsc::Sender<Made>);

impl Inlet {
    /// Waits until the next read can be put, so that a queue whose target waits reserves no memory.
    async fn ready(&self) -> Result<(), Ended> {
        self.0.reserve().await.map(drop).map_err(|_| Ended)
    }

    async fn put(&self, made: Made) -> Result<(), Ended> {
        self.0.send(made).await.map_err(|_| Ended)
    }
}

pub(crate) async fn run(
    run: &Run,
    outlet: Outlet<'_>,
    name: &Name,
    (origin, options): (&Origin, &ReadOptions),
) -> Result<(), Ended> {
    match origin {
        Origin::Rocketmq(origin) => rocketmq::run(run, outlet, name, (origin, options)).await,
        Origin::Schedule(origin) => schedule::run(run, outlet, name, origin).await,
        #[cfg(feature = "kafka")]
        Origin::Kafka(origin) => kafka::run(run, outlet, name, (origin, options)).await,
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

    /// True if the topic of a source is known not to exist.
    pub async fn lacks_topic(&self, origin: &Origin) -> bool {
        match origin {
            Origin::Rocketmq(origin) => {
                let topic = self.view().primary_of(&origin.topic);
                self.topics.queues(&topic).await.is_err_and(|error| error.code == ErrorCode::TopicMissing)
            }
            #[cfg(feature = "kafka")]
            Origin::Kafka(origin) => kafka::lacks_topic(self, origin).await,
            _ => false,
        }
    }

    /// The offsets that a consumer group has committed in the topic of a source.
    ///
    /// # Errors
    /// A request failed.
    pub async fn group_offsets(&self, origin: &Origin, group: &str) -> Result<Offsets, RequestError> {
        match origin {
            Origin::Rocketmq(origin) => rocketmq::group_offsets(self, origin, group).await,
            #[cfg(feature = "kafka")]
            Origin::Kafka(origin) => kafka::group_offsets(self, origin, group).await,
            _ => Ok(Offsets::new()),
        }
    }

    /// The region that the events of an event stream name; empty for none.
    pub(crate) fn region_of(&self, stream: &EventStreamSpec) -> String {
        match stream.source.topic() {
            Some(topic) => Account::of(&self.view(), &topic.instance).region,
            None => stream.extensions.options.region.clone().unwrap_or_default(),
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

/// How the bodies of a source are read.
#[derive(Clone, Copy)]
struct Bodies {
    format: Option<BodyFormat>,
    charset: Option<&'static Encoding>,
}

/// The encoding with this name. Browsers know the same ones.
pub(crate) fn charset(name: &str) -> Option<&'static Encoding> {
    Encoding::for_label_no_replacement(name.as_bytes())
}

impl Bodies {
    fn new(format: Option<BodyFormat>, options: &ReadOptions) -> Self {
        Self { format, charset: options.charset.as_deref().and_then(charset) }
    }

    /// Like [`write_bytes`]. Returns the reason if the body is not what the source demands.
    fn write(self, out: &mut String, name: &str, body: &[u8]) -> Option<String> {
        let is_json = match self.charset.map(|charset| charset.decode(body)) {
            Some((_, charset, true)) => {
                write_bytes(out, name, body, Some(BodyFormat::Binary));
                return Some(format!("its body is no text in {}, which its source demands", charset.name()));
            }
            Some((text, ..)) => write_bytes(out, name, text.as_bytes(), self.format),
            None => write_bytes(out, name, body, self.format),
        };
        let charset = self.charset.unwrap_or(encoding_rs::UTF_8).name();
        (!is_json && self.format == Some(BodyFormat::Json))
            .then(|| format!("its body is no JSON in {charset}, which its source demands"))
    }
}

/// Writes bytes as a member of a JSON object. Bytes that do not have the wanted format get the next one that fits:
/// JSON, text, base64. Without a wanted format, only objects and arrays count as JSON.
/// Returns true if they are JSON.
fn write_bytes(out: &mut String, name: &str, bytes: &[u8], format: Option<BodyFormat>) -> bool {
    let text = str::from_utf8(bytes).ok().filter(|_| format != Some(BodyFormat::Binary));
    let unmarked = text.map(|text| text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text)).unwrap_or_default();
    let may_be =
        format.map_or_else(|| unmarked.trim_start().starts_with(['{', '[']), |format| format == BodyFormat::Json);
    let is_json = may_be && serde_json::from_str::<IgnoredAny>(unmarked).is_ok();
    let _ = match text {
        Some(text) if is_json => {
            let (before, rest) = text.split_at(text.len() - unmarked.trim_start().len());
            let (json, after) = rest.split_at(rest.trim_end().len());
            if json.len() < text.len() {
                let _ = write!(out, "\"{name}{PADDING_SUFFIX}\":[{},{}],", quoted(before), quoted(after));
            }
            write!(out, "\"{name}\":{json}")
        }
        Some(text) => write!(out, "\"{name}\":{}", quoted(text)),
        None => write!(out, "\"{name}\":\"{}\",\"{name}{ENCODING_SUFFIX}\":\"base64\"", STANDARD.encode(bytes)),
    };
    is_json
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
                *event = event
                    .without_body(&why)
                    .filter(|_| event.refused.is_none())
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
        assert_eq!(written("\u{feff}[]".as_bytes(), None), "\"bodyPadding\":[\"\u{feff}\",\"\"],\"body\":[]");
        assert_eq!(written(b"{} }", None), r#""body":"{} }""#);
        assert_eq!(written(b"007", None), r#""body":"007""#);
        assert_eq!(written(b"7", Some(BodyFormat::Json)), r#""body":7"#);
        assert_eq!(written(b"{}", Some(BodyFormat::Text)), r#""body":"{}""#);
        assert_eq!(written(b"\xff", Some(BodyFormat::Json)), r#""body":"/w==","bodyEncoding":"base64""#);
        assert_eq!(written(b"{}", Some(BodyFormat::Binary)), r#""body":"e30=","bodyEncoding":"base64""#);
    }
}
