//! Makes events of the records of a topic.

use std::fmt::Write as _;

use bytes::Bytes;
use causeway_core::bus::{KafkaSource, ReadOptions};
use causeway_core::rules::BodyFormat;
use causeway_targets::event::{HOPS, HOPS_HEADER, KAFKA_TYPE, PARTITION_KEY};
use causeway_targets::kafka::KafkaRecord;

use crate::cloud_event::{NewEvent, Stamp, quoted};
use crate::source::{Attributes, Bodies, write_bytes};

pub(super) struct Records<'r> {
    origin: &'r KafkaSource,
    bodies: Bodies,
    /// The attribute of this name.
    source: &'r str,
}

impl<'r> Records<'r> {
    pub(super) fn new(source: &'r str, (origin, options): (&'r KafkaSource, &ReadOptions)) -> Self {
        Self { origin, bodies: Bodies::new(options.value_format, options), source }
    }

    pub(super) fn event(&self, (cluster_id, partition): (&str, i32), record: &KafkaRecord, stamp: &Stamp) -> NewEvent {
        let (KafkaSource { connection, topic, .. }, KafkaRecord { offset, timestamp, .. }) = (self.origin, record);
        let header = |(key, value): &(String, Option<Bytes>)| {
            let mut header = format!("{{\"key\":{},", quoted(key));
            match value {
                Some(bytes) => _ = write_bytes(&mut header, "value", bytes, Some(BodyFormat::Text)),
                None => header.push_str("\"value\":null"),
            }
            header + "}"
        };
        let headers = format!(
            "{{\"headers\":[{}],\"isReadOnly\":false}}",
            Vec::from_iter(record.headers.iter().map(header)).join(",")
        );
        let mut data = String::new();
        let _ = write!(
            data,
            "{{\"topic\":{},\"partition\":{partition},\"offset\":{offset},\"timestamp\":{timestamp},\"clusterId\":{},\"headers\":{headers}",
            quoted(topic),
            quoted(cluster_id)
        );
        if let Some(key) = &record.key {
            data.push(',');
            write_bytes(&mut data, "key", key, Some(BodyFormat::Text));
        }
        let refused = record.value.as_ref().and_then(|value| {
            data.push(',');
            self.bodies.write(&mut data, "value", value)
        });
        data.push('}');
        // The time tells records apart after a topic was created again.
        let (id, subject) =
            (format!("{topic}-{partition}-{offset}-{timestamp}"), format!("acs:alikafka:{connection}:topic:{topic}"));
        let mut members =
            Attributes { id: &id, source: self.source, kind: KAFKA_TYPE, subject: &subject, time: *timestamp }
                .with_data(data);
        members.push((PARTITION_KEY.into(), format!("\"{topic}/{partition}\"").into()));
        let hops = record.headers.iter().rfind(|(name, _)| name == HOPS_HEADER).and_then(|(_, hops)| hops.as_ref());
        let hops = hops.and_then(|hops| str::from_utf8(hops).ok()?.parse::<u32>().ok());
        members.extend(hops.map(|hops| (HOPS.into(), hops.to_string().into())));
        let mut event = NewEvent::write(&members, stamp);
        event.refused = refused;
        event
    }
}
