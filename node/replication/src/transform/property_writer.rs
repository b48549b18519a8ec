//! Writes the properties of a copy: those that the target may get, those that had to be removed, and the provenance.
//!
//! The body is not changed here. If the stream's rules changed it before, the copy records the original checksum and
//! length. Properties are rewritten in one pass, directly into the batch.
//!
//! A broker adds its own properties. Up to version 5.3.3, it writes the total length into 16 bits without a check,
//! which corrupts its log. So the properties of a copy are limited to [`PROPERTIES_LIMIT`]. If they are longer, first
//! the trace context and then the topic name are omitted (the stream also identifies the topic). If they are still too
//! long, the record is reported as bad. Nothing else is ever omitted.

use bytes::{Bytes, BytesMut};
use causeway_core::delayed::is_delay_topic;
use causeway_core::ids::InstanceIdentity;
use causeway_core::provenance::seal::{SEAL_PROPERTY, Seal, SealWriter, checksum};
use causeway_core::provenance::{
    HOP_PROPERTIES, ORIGINAL_PROPERTY, PROPERTY, ProvenanceWriter, SOURCE_BODY_PROPERTY, TOPICS_PROPERTY,
};
use causeway_otlp::SpanContext;
use causeway_rocketmq::UNIQUE_KEY;
use causeway_rocketmq::wire::properties::{self, Mark, Remembered};
use causeway_rocketmq::wire::record::Record;

use crate::message_types::{LIGHT_QUEUES, LITE_TOPIC, PRIORITY, names_light_queues};
use crate::traces::{PARENT_PROPERTY, SYSTEM_PROPERTY};
use crate::transform::past::Past;

/// Reserved for properties of the broker: region, trace switch, cluster name, and an id for a single message.
const BROKER_ADDS: usize = 320;

/// Maximum length of the properties, in bytes. A record can hold 32,767.
pub(crate) const PROPERTIES_LIMIT: usize = 32_767 - BROKER_ADDS;

/// Properties up to this length cannot exceed the limit, because preserving them at most triples their size.
const SURELY_SHORT: usize = 8 * 1024;

/// Approximate additional length of a traced copy's properties: its context, and the preserved one.
const TRACE_BYTES: usize = 160;

/// Properties that have an effect in a message that is sent alone, and none in a batch.
const ONLY_ALONE: [&str; 3] = [PRIORITY, LIGHT_QUEUES, LITE_TOPIC];

/// The properties of a copy would be too long, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("its properties with provenance would be {0} bytes, and a broker takes {PROPERTIES_LIMIT}")]
pub(crate) struct TooLong(usize);

/// Formats the value of [`SOURCE_BODY_PROPERTY`].
pub(crate) fn body_reference(body_crc: u32, length: usize) -> String {
    format!("{body_crc:08x}.{length}")
}

/// Writes the properties of a partition's copies, with reusable buffers.
#[derive(Debug)]
pub(crate) struct PropertyWriter {
    full: ProvenanceWriter,
    without_topic: ProvenanceWriter,
    remembered: Remembered,
    provenance: Vec<u8>,
    seal: SealWriter,
    original: Vec<u8>,
    /// Source offset after the last copy; none if unknown.
    after_last_copy: Option<i64>,
    /// Original checksum and length of the next copy's body, if it was changed.
    source_body: Option<String>,
    /// Born timestamp that the next copy is stored with; none for its own.
    shared_born: Option<i64>,
    /// Trace context for the next copy.
    trace: Option<SpanContext>,
    light_queues: Mark,
    /// True for stored delayed messages: light queues get them when they are due.
    stores_delayed: bool,
    /// False if the target is known to fill no light queues.
    fills_light_queues: bool,
    /// True if the next copy is sent alone.
    is_alone: bool,
    /// Properties of the target's broker, if it does not add them to the messages of a batch.
    of_broker: Bytes,
}

impl PropertyWriter {
    /// `stamp` creates the partition's provenance writer for a topic name.
    pub(crate) fn new(topic: &str, stamp: impl Fn(&str) -> ProvenanceWriter) -> Self {
        Self {
            full: stamp(topic),
            without_topic: stamp(""),
            remembered: Remembered::default(),
            provenance: Vec::new(),
            seal: SealWriter::default(),
            original: Vec::new(),
            after_last_copy: None,
            source_body: None,
            shared_born: None,
            trace: None,
            light_queues: Mark::new(LIGHT_QUEUES),
            stores_delayed: is_delay_topic(topic),
            fills_light_queues: true,
            is_alone: false,
            of_broker: Bytes::new(),
        }
    }

    /// Sets the trace context of the next copy. The producer's context is preserved in another property. None if the
    /// message is not traced.
    pub(crate) fn trace(&mut self, context: Option<SpanContext>) {
        self.trace = context;
    }

    /// Sets the original record of the next copy's body; none if the body is unchanged.
    pub(crate) fn body_was(&mut self, of: Option<&Record>) {
        self.source_body = of.map(|record| body_reference(record.body_crc, record.body.len()));
    }

    /// Sets the born timestamp that the next copy gets from its batch; none if it keeps its own.
    pub(crate) fn share_born(&mut self, born_timestamp: Option<i64>) {
        self.shared_born = born_timestamp;
    }

    /// Records that the next copy follows the copy of the record before this source offset.
    pub(crate) fn continue_after(&mut self, offset: i64) {
        self.after_last_copy = Some(offset);
    }

    /// Sets whether the target fills light queues.
    pub(crate) fn fill_light_queues(&mut self, fills: bool) {
        self.fills_light_queues = fills;
    }

    /// Sets the properties that each message of a batch gets in place of the broker's.
    pub(crate) fn add_in_batches(&mut self, properties: Bytes) {
        self.of_broker = properties;
    }

    /// Returns true if [`Self::write`] may be used for a record without checking the resulting length.
    pub(crate) fn is_surely_short(record: &Record) -> bool {
        record.properties.len() <= SURELY_SHORT
    }

    /// Appends the properties of a record's copy.
    pub(crate) fn write(&mut self, record: &Record, past: &Past<'_>, out: &mut BytesMut) {
        self.write_with(record, past, false, out);
        out.extend_from_slice(&self.of_broker);
    }

    /// Returns the properties of a record's copy, shortened if necessary.
    ///
    /// # Errors
    /// [`TooLong`] if they are still too long.
    pub(crate) fn checked(&mut self, record: &Record, past: &Past<'_>) -> Result<BytesMut, TooLong> {
        let mut out = BytesMut::new();
        // A message is never rejected because of its trace context.
        let traced = self.trace.is_some().then_some((false, self.trace));
        for (without_topic, trace) in traced.into_iter().chain([(false, None), (true, None)]) {
            out.clear();
            self.trace = trace;
            self.write_with(record, past, without_topic, &mut out);
            if out.len() <= PROPERTIES_LIMIT {
                if !self.is_alone {
                    out.extend_from_slice(&self.of_broker);
                }
                return Ok(out);
            }
        }
        Err(TooLong(out.len()))
    }

    /// Returns true if the record is in light queues, which brokers fill only with messages that are sent alone.
    pub(crate) fn needs_own_send(&self, record: &Record) -> bool {
        self.fills_light_queues
            && !self.stores_delayed
            && self.light_queues.occurs_in(&record.properties)
            && record.property(LIGHT_QUEUES).is_some_and(names_light_queues)
    }

    /// Same as [`Self::checked`], for a copy that is sent alone.
    ///
    /// # Errors
    /// [`TooLong`] if they are still too long.
    pub(crate) fn checked_alone(&mut self, record: &Record, past: &Past<'_>) -> Result<BytesMut, TooLong> {
        self.is_alone = true;
        let written = self.checked(record, past);
        self.is_alone = false;
        written
    }

    /// Estimated length of the properties of a record's copy.
    pub(crate) fn expected_length(&self, record: &Record) -> usize {
        let body = self.source_body.as_ref().map_or(0, |body| body.len() + SOURCE_BODY_PROPERTY.len() + 2);
        let trace = if self.trace.is_some() { TRACE_BYTES } else { 0 };
        let seal = if self.full.is_sealed() { SEAL_PROPERTY.len() + 2 + self.seal.value().len() } else { 0 };
        let own = PROPERTY.len() + 2 + seal + body + trace + self.of_broker.len();
        record.properties.len().saturating_add(self.provenance.len()).saturating_add(own)
    }

    fn write_with(&mut self, record: &Record, past: &Past<'_>, without_topic: bool, out: &mut BytesMut) {
        self.remembered.clear();
        let own: &[&str] = if matches!(past, Past::Unmarked) { &[] } else { &HOP_PROPERTIES };
        let with_effect;
        let own = if self.is_alone {
            self.write_only_alone(record, out);
            with_effect = [own, &ONLY_ALONE].concat();
            with_effect.as_slice()
        } else {
            own
        };
        let unique_key = match self.trace {
            None => properties::splice(&record.properties, own, &mut self.remembered, out),
            Some(context) => {
                self.splice_traced(record, own, context, out);
                record.property(UNIQUE_KEY)
            }
        };
        let (none, original): (&[InstanceIdentity], _) = (&[], || record.property(ORIGINAL_PROPERTY));
        let (passed, earlier) = match past {
            // What was removed from a copy says nothing about a message that was made of it.
            Past::Unmarked | Past::SentAgain { .. } => (none, None),
            Past::Produced => (none, original()),
            Past::Copied(before) => (before.chain.as_slice(), original()),
            Past::Illegible(value) => {
                self.remembered.add(PROPERTY.as_bytes(), value);
                (none, original())
            }
        };
        self.write_original(earlier, out);
        self.provenance.clear();
        let stamp = if without_topic { &self.without_topic } else { &self.full };
        let offset = record.queue_offset;
        let accounts_from = self.after_last_copy.map_or(offset, |after| after.min(offset));
        stamp.write(&mut self.provenance, passed, accounts_from..=offset, past.born(record));
        // The writer of the provenance escapes all text.
        properties::append_valid(PROPERTY, &self.provenance, out);
        // A seal of another cluster is renewed in any case, or its count of doubts would start again.
        if self.full.is_sealed() || (!matches!(past, Past::Unmarked) && record.property(SEAL_PROPERTY).is_some()) {
            self.write_seal(record, unique_key, past, out);
        }
        if let Past::Copied(before) = past {
            add(TOPICS_PROPERTY, super::passed::topics(record, before).as_bytes(), out);
        }
        if let Some(body) = &self.source_body {
            add(SOURCE_BODY_PROPERTY, body.as_bytes(), out);
        }
    }

    /// Seals the provenance that was written last.
    fn write_seal(&mut self, record: &Record, unique_key: Option<&[u8]>, past: &Past<'_>, out: &mut BytesMut) {
        self.seal.set(Seal {
            provenance: checksum(&self.provenance),
            unique_key: unique_key.map(checksum),
            born_timestamp: self.shared_born.unwrap_or_else(|| past.born(record)),
            reconsume_times: record.reconsume_times,
            doubts: past.doubts(record),
        });
        properties::append_valid(SEAL_PROPERTY, self.seal.value(), out);
    }

    /// Keeps the light queues. Preserves the priority elsewhere: brokers would derive another queue from it.
    fn write_only_alone(&mut self, record: &Record, out: &mut BytesMut) {
        let is_light = self.needs_own_send(record);
        for name in ONLY_ALONE {
            match record.property(name) {
                Some(value) if is_light && name != PRIORITY => add(name, value, out),
                Some(value) => self.remembered.add(name.as_bytes(), value),
                None => {}
            }
        }
    }

    /// Replaces the producer's trace context by that of the copy, and preserves it.
    fn splice_traced(&mut self, record: &Record, own: &[&str], context: SpanContext, out: &mut BytesMut) {
        let context = context.to_string();
        let names = [PARENT_PROPERTY, SYSTEM_PROPERTY];
        let earlier @ [_, system] = names.map(|name| record.property(name));
        for (name, before) in names.into_iter().zip(earlier) {
            if let Some(before) = before {
                self.remembered.add(name.as_bytes(), before);
            }
        }
        properties::splice(&record.properties, &[own, &names].concat(), &mut self.remembered, out);
        add(PARENT_PROPERTY, context.as_bytes(), out);
        if system.is_some() {
            add(SYSTEM_PROPERTY, context.as_bytes(), out);
        }
    }

    /// Writes the properties removed by earlier hops first, which preserves the order of the hops.
    fn write_original(&mut self, earlier: Option<&[u8]>, out: &mut BytesMut) {
        self.original.clear();
        if let Some(earlier) = earlier {
            if Remembered::decode(earlier).is_ok() {
                self.original.extend_from_slice(earlier);
            } else {
                self.remembered.add(ORIGINAL_PROPERTY.as_bytes(), earlier);
            }
        }
        self.original.extend_from_slice(self.remembered.encoded());
        if !self.original.is_empty() {
            add(ORIGINAL_PROPERTY, &self.original, out);
        }
    }
}

/// Cannot fail, because our own names and values are not empty and have no separators.
fn add(name: &str, value: &[u8], out: &mut BytesMut) {
    if let Err(error) = properties::append(name, value, out) {
        tracing::error!(%error, name, "a property of our own cannot be written");
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::{ClusterId, Epoch, Generation, Incarnation, StreamId};
    use causeway_core::provenance::{Provenance, StreamKey};

    use super::*;
    use crate::memory::{MemoryQueue, message};

    fn writer() -> PropertyWriter {
        let key = StreamKey { cluster: ClusterId(1), stream: StreamId(2), generation: Generation(0) };
        let stamp = |topic: &str| {
            ProvenanceWriter::new(key, Epoch(3), InstanceIdentity(0xa), "broker-a", topic, 1, Incarnation(0))
        };
        PropertyWriter::new("orders", stamp)
    }

    fn record(properties: Vec<u8>) -> Record {
        let queue = MemoryQueue::default();
        queue.append_all([message(0)]);
        Record { properties: Bytes::from(properties), queue_offset: 41, born_timestamp: 1000, ..queue.record(0) }
    }

    fn written(record: &Record, past: &Past<'_>) -> Bytes {
        let mut out = BytesMut::new();
        writer().write(record, past, &mut out);
        out.freeze()
    }

    #[test]
    fn a_produced_message_keeps_its_properties_and_gets_provenance() {
        let copy =
            written(&record(b"KEYS\x01k\x02mine\x01x\x02CLUSTER\x01c\x02WAIT\x01false\x02".to_vec()), &Past::Produced);
        assert!(copy.starts_with(b"KEYS\x01k\x02mine\x01x\x02CAUSEWAY"), "{copy:?}");
        let provenance = Provenance::parse(properties::get(&copy, PROPERTY).unwrap()).unwrap();
        assert_eq!((provenance.offset, provenance.born_timestamp), (41, 1000));
        assert_eq!(provenance.chain, [InstanceIdentity(0xa)]);
        assert_eq!(properties::get(&copy, ORIGINAL_PROPERTY), Some(&b"WAIT=false;"[..]));
    }

    #[test]
    fn a_copied_message_continues_its_chain_and_keeps_the_first_born_timestamp_and_originals() {
        let old = b"1;c;0000000000000009-1.0;5;00000000000000cc;b;t;3.0;7;17";
        let source =
            record([b"DELAY\x013\x02CAUSEWAY\x01", &old[..], b"\x02CAUSEWAY_ORIGINAL\x01PGROUP=p;\x02"].concat());
        let copy = written(&source, &Past::Copied(Provenance::parse(old).unwrap()));
        let provenance = Provenance::parse(properties::get(&copy, PROPERTY).unwrap()).unwrap();
        assert_eq!(provenance.chain, [InstanceIdentity(0xcc), InstanceIdentity(0xa)]);
        assert_eq!((provenance.offset, provenance.born_timestamp), (41, 17));
        assert_eq!(properties::get(&copy, ORIGINAL_PROPERTY), Some(&b"PGROUP=p;DELAY=3;"[..]));
        assert_eq!(properties::iter(&copy).filter(|pair| pair.0 == PROPERTY.as_bytes()).count(), 1);
        assert_eq!(properties::get(&copy, "DELAY"), None);
    }

    #[test]
    fn a_traced_copy_carries_its_own_context_and_remembers_the_producer_s() {
        const PRODUCER: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        let context = SpanContext::parse(PRODUCER.replace("b7ad", "aaaa").as_bytes()).unwrap();
        let traced = |properties: &str| {
            let (mut writer, mut out) = (writer(), BytesMut::new());
            writer.trace(Some(context));
            writer.write(&record(properties.as_bytes().to_vec()), &Past::Unmarked, &mut out);
            out.freeze()
        };
        let own = context.to_string();
        let copy = traced(&format!("traceparent\x01{PRODUCER}\x02tracestate\x01a=b\x02"));
        assert_eq!(properties::get(&copy, "traceparent"), Some(own.as_bytes()));
        assert_eq!(properties::get(&copy, "tracestate"), Some(&b"a=b"[..]), "it goes with every step");
        let original = Remembered::decode(properties::get(&copy, ORIGINAL_PROPERTY).unwrap()).unwrap();
        assert_eq!(original, [(b"traceparent".to_vec(), PRODUCER.as_bytes().to_vec())]);
        let copy = traced(&format!("TRACE_CONTEXT\x01{PRODUCER}\x02"));
        for name in ["traceparent", "TRACE_CONTEXT"] {
            assert_eq!(properties::get(&copy, name), Some(own.as_bytes()), "whoever consumes it looks at either");
        }
        let copy = traced("");
        assert_eq!((properties::get(&copy, "TRACE_CONTEXT"), properties::get(&copy, ORIGINAL_PROPERTY)), (None, None));
    }

    #[test]
    fn a_message_that_leaves_no_room_for_a_trace_is_copied_without() {
        let sized = |length: usize| record([b"k\x01".to_vec(), vec![b'v'; length - 3], vec![2]].concat());
        let context = SpanContext::first([1; 16], [2; 8]);
        let mut writer = writer();
        let mut written = |length: usize, context| {
            writer.trace(context);
            writer.checked(&sized(length), &Past::Produced).map(|copy| properties::get(&copy, "traceparent").is_some())
        };
        let room = (PROPERTIES_LIMIT - 200..).take_while(|length| written(*length, None).is_ok()).last().unwrap();
        assert_eq!(written(room, Some(context)), Ok(false));
        assert_eq!(written(room - 200, Some(context)), Ok(true));
    }

    #[test]
    fn a_copy_that_is_sent_alone_keeps_its_light_queues_and_no_priority() {
        let source = record(b"_SYS_MSG_PRIORITY_\x015\x02INNER_MULTI_DISPATCH\x01%LMQ%a\x02KEYS\x01k\x02".to_vec());
        let original = |copy: &[u8]| {
            let original = properties::get(copy, ORIGINAL_PROPERTY).map(|text| Remembered::decode(text).unwrap());
            original
                .unwrap_or_default()
                .into_iter()
                .map(|(name, _)| String::from_utf8(name).unwrap())
                .collect::<Vec<_>>()
        };
        let alone = writer().checked_alone(&source, &Past::Unmarked).unwrap();
        assert_eq!(properties::get(&alone, LIGHT_QUEUES), Some(&b"%LMQ%a"[..]));
        assert_eq!((properties::get(&alone, PRIORITY), properties::get(&alone, "KEYS")), (None, Some(&b"k"[..])));
        assert_eq!(original(&alone), [PRIORITY]);
        let in_batch = written(&source, &Past::Unmarked);
        assert_eq!(properties::get(&in_batch, PRIORITY), Some(&b"5"[..]));
        assert_eq!(original(&in_batch), [LIGHT_QUEUES]);
        let of_topic = record(b"INNER_MULTI_DISPATCH\x01%LMQ%a,orders\x02".to_vec());
        assert!(writer().needs_own_send(&source) && !writer().needs_own_send(&of_topic));
        let stored = writer().checked_alone(&of_topic, &Past::Unmarked).unwrap();
        assert_eq!((properties::get(&stored, LIGHT_QUEUES), original(&stored)), (None, vec![LIGHT_QUEUES.to_owned()]));
    }

    #[test]
    fn what_somebody_else_wrote_under_our_names_is_remembered() {
        let source = record(b"CAUSEWAY\x01hello\x02CAUSEWAY_ORIGINAL\x01not ours\x02".to_vec());
        let copy = written(&source, &Past::Illegible(b"hello"));
        let original = Remembered::decode(properties::get(&copy, ORIGINAL_PROPERTY).unwrap()).unwrap();
        let expected = [(&b"CAUSEWAY"[..], &b"hello"[..]), (b"CAUSEWAY_ORIGINAL", b"not ours")];
        assert_eq!(original, expected.map(|(name, value)| (name.to_vec(), value.to_vec())));
    }

    #[test]
    fn properties_near_the_limit_lose_the_topic_name_first_and_are_refused_then() {
        let sized = |length: usize| record([b"k\x01".to_vec(), vec![b'v'; length - 3], vec![2]].concat());
        let mut writer = writer();
        let (mut full, mut shortened, mut refused) = (0, 0, 0);
        for length in PROPERTIES_LIMIT - 200..PROPERTIES_LIMIT {
            match writer.checked(&sized(length), &Past::Produced) {
                Err(TooLong(bytes)) => {
                    assert!(bytes > PROPERTIES_LIMIT);
                    refused += 1;
                }
                Ok(copy) => {
                    assert!(copy.len() <= PROPERTIES_LIMIT);
                    let provenance = Provenance::parse(properties::get(&copy, PROPERTY).unwrap()).unwrap();
                    if provenance.topic == "orders" { full += 1 } else { shortened += 1 }
                }
            }
        }
        assert!(full > 0 && refused > 0);
        assert_eq!(shortened, "orders".len());
    }

    #[test]
    fn a_copy_in_a_batch_gets_the_properties_of_the_target_also_at_the_limit() {
        let (mut writer, mut out) = (writer(), BytesMut::new());
        writer.add_in_batches(Bytes::from_static(b"CLUSTER\x01target\x02"));
        let short = record(b"CLUSTER\x01source\x02".to_vec());
        writer.write(&short, &Past::Unmarked, &mut out);
        assert_eq!(properties::get(&out, "CLUSTER"), Some(&b"target"[..]));
        assert_eq!(properties::get(&writer.checked_alone(&short, &Past::Unmarked).unwrap(), "CLUSTER"), None);
        let room = PROPERTIES_LIMIT - written(&short, &Past::Unmarked).len();
        let longest = record([b"k\x01".to_vec(), vec![b'v'; room - 3], vec![2]].concat());
        let copy = writer.checked(&longest, &Past::Unmarked).unwrap();
        assert_eq!(&copy[PROPERTIES_LIMIT..], b"CLUSTER\x01target\x02");
    }

    #[test]
    fn a_property_string_that_is_surely_short_is() {
        let worst = record([b"DELAY\x01".to_vec(), vec![1; SURELY_SHORT - 7], vec![2]].concat());
        assert!(PropertyWriter::is_surely_short(&worst));
        assert!(written(&worst, &Past::Produced).len() <= PROPERTIES_LIMIT);
    }
}
