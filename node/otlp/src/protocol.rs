//! The part of OpenTelemetry's protocol in use (packages `opentelemetry.proto`, version 1).
//!
//! Written by hand for prost; the field numbers define the protocol. A member of a oneof is an optional field here,
//! which has the same encoding. Tests compare it with OpenTelemetry's own messages.

use std::collections::BTreeMap;
use std::time::SystemTime;

use prost::Message as _;

use crate::{Attribute, Kind, Span, Value};

/// Request to `/v1/traces`.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct TraceRequest {
    #[prost(message, repeated, tag = "1")]
    pub(crate) resources: Vec<ResourceSpans>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ResourceSpans {
    #[prost(message, optional, tag = "1")]
    pub(crate) resource: Option<Resource>,
    /// Each an encoded [`ScopeSpans`].
    #[prost(bytes = "vec", repeated, tag = "2")]
    pub(crate) scopes: Vec<Vec<u8>>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ScopeSpans {
    #[prost(message, optional, tag = "1")]
    pub(crate) scope: Option<Scope>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) spans: Vec<WireSpan>,
}

/// Key of [`ScopeSpans::spans`]: field number 2, and the wire type of values with a length.
const SPANS_KEY: u8 = (2 << 3) | 2;

/// Expected size of an encoded span.
const SPAN_BYTES: usize = 512;

/// Request to `/v1/metrics`.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct MetricsRequest {
    #[prost(message, repeated, tag = "1")]
    pub(crate) resources: Vec<ResourceMetrics>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ResourceMetrics {
    #[prost(message, optional, tag = "1")]
    pub(crate) resource: Option<Resource>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) scopes: Vec<ScopeMetrics>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ScopeMetrics {
    #[prost(message, optional, tag = "1")]
    pub(crate) scope: Option<Scope>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) metrics: Vec<Metric>,
}

/// Source of the data.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Resource {
    #[prost(message, repeated, tag = "1")]
    pub(crate) attributes: Vec<KeyValue>,
}

/// Instrumentation that created the data.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Scope {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(string, tag = "2")]
    pub(crate) version: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct KeyValue {
    #[prost(string, tag = "1")]
    pub(crate) key: String,
    #[prost(message, optional, tag = "2")]
    pub(crate) value: Option<AnyValue>,
}

/// Exactly one field is set.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct AnyValue {
    #[prost(string, optional, tag = "1")]
    pub(crate) text: Option<String>,
    #[prost(int64, optional, tag = "3")]
    pub(crate) number: Option<i64>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct WireSpan {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) trace: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) span: Vec<u8>,
    #[prost(bytes = "vec", tag = "4")]
    pub(crate) parent: Vec<u8>,
    #[prost(string, tag = "5")]
    pub(crate) name: String,
    /// 1 internal, 3 client, 4 producer, 5 consumer.
    #[prost(int32, tag = "6")]
    pub(crate) kind: i32,
    /// Nanoseconds since 1970, like `ended`.
    #[prost(fixed64, tag = "7")]
    pub(crate) began: u64,
    #[prost(fixed64, tag = "8")]
    pub(crate) ended: u64,
    #[prost(message, repeated, tag = "9")]
    pub(crate) attributes: Vec<KeyValue>,
    #[prost(message, optional, tag = "15")]
    pub(crate) status: Option<Status>,
    #[prost(fixed32, tag = "16")]
    pub(crate) flags: u32,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Status {
    #[prost(string, tag = "2")]
    pub(crate) message: String,
    /// 2 for an error.
    #[prost(int32, tag = "3")]
    pub(crate) code: i32,
}

/// Exactly one of the last three fields is set.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Metric {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(string, tag = "2")]
    pub(crate) description: String,
    #[prost(string, tag = "3")]
    pub(crate) unit: String,
    #[prost(message, optional, tag = "5")]
    pub(crate) gauge: Option<Gauge>,
    #[prost(message, optional, tag = "7")]
    pub(crate) sum: Option<Sum>,
    #[prost(message, optional, tag = "9")]
    pub(crate) histogram: Option<Histogram>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Gauge {
    #[prost(message, repeated, tag = "1")]
    pub(crate) points: Vec<NumberPoint>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Sum {
    #[prost(message, repeated, tag = "1")]
    pub(crate) points: Vec<NumberPoint>,
    /// [`CUMULATIVE`].
    #[prost(int32, tag = "2")]
    pub(crate) temporality: i32,
    /// True for a counter that only grows.
    #[prost(bool, tag = "3")]
    pub(crate) is_monotonic: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Histogram {
    #[prost(message, repeated, tag = "1")]
    pub(crate) points: Vec<HistogramPoint>,
    /// [`CUMULATIVE`].
    #[prost(int32, tag = "2")]
    pub(crate) temporality: i32,
}

/// Values accumulate from the start.
pub(crate) const CUMULATIVE: i32 = 2;

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct NumberPoint {
    #[prost(fixed64, tag = "2")]
    pub(crate) began: u64,
    #[prost(fixed64, tag = "3")]
    pub(crate) at: u64,
    #[prost(double, optional, tag = "4")]
    pub(crate) value: Option<f64>,
    #[prost(message, repeated, tag = "7")]
    pub(crate) attributes: Vec<KeyValue>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct HistogramPoint {
    #[prost(fixed64, tag = "2")]
    pub(crate) began: u64,
    #[prost(fixed64, tag = "3")]
    pub(crate) at: u64,
    #[prost(fixed64, tag = "4")]
    pub(crate) count: u64,
    #[prost(double, optional, tag = "5")]
    pub(crate) sum: Option<f64>,
    /// One more than `bounds`.
    #[prost(fixed64, repeated, tag = "6")]
    pub(crate) buckets: Vec<u64>,
    #[prost(double, repeated, tag = "7")]
    pub(crate) bounds: Vec<f64>,
    #[prost(message, repeated, tag = "9")]
    pub(crate) attributes: Vec<KeyValue>,
}

/// Response to both requests.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Response {
    #[prost(message, optional, tag = "1")]
    pub(crate) partial: Option<Partial>,
}

/// Rejected part of a request.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Partial {
    #[prost(int64, tag = "1")]
    pub(crate) rejected: i64,
    #[prost(string, tag = "2")]
    pub(crate) why: String,
}

pub(crate) fn nanoseconds(time: SystemTime) -> u64 {
    let since = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_nanos()).unwrap_or_default()
}

/// An attribute with a text value.
pub(crate) fn text(key: &str, value: &str) -> KeyValue {
    KeyValue { key: key.to_owned(), value: Some(AnyValue { text: Some(value.to_owned()), number: None }) }
}

impl From<&Attribute> for KeyValue {
    fn from(attribute: &Attribute) -> Self {
        let mut converted = Self::default();
        converted.set(attribute);
        converted
    }
}

impl KeyValue {
    /// Replaces key and value, and reuses their memory.
    fn set(&mut self, (key, value): &Attribute) {
        (*key).clone_into(&mut self.key);
        let AnyValue { text, number } = self.value.get_or_insert_default();
        match value {
            Value::Text(value) => {
                value.as_ref().clone_into(text.get_or_insert_default());
                *number = None;
            }
            Value::Number(value) => (*text, *number) = (None, Some(*value)),
        }
    }
}

/// Encodes a [`ScopeSpans`] into one buffer, and the attributes that spans share only once: concatenated messages are
/// read as one.
pub(crate) fn encode_spans(scope: Scope, spans: &[Span]) -> Vec<u8> {
    let mut encoded = ScopeSpans { scope: Some(scope), spans: Vec::new() }.encode_to_vec();
    encoded.reserve(spans.len().saturating_mul(SPAN_BYTES));
    let mut known = BTreeMap::new();
    let (mut wire, mut own) = (WireSpan::default(), Vec::new());
    for span in spans {
        let shared: &mut Vec<u8> = known.entry(span.shared.as_ptr()).or_insert_with(|| {
            let attributes = span.shared.iter().map(KeyValue::from).collect();
            WireSpan { attributes, ..WireSpan::default() }.encode_to_vec()
        });
        wire.set(span);
        // Encoding fails only if the buffer is full, and vectors grow.
        let _ = wire.encode(&mut own);
        encoded.push(SPANS_KEY);
        let _ = prost::encode_length_delimiter(shared.len().saturating_add(own.len()), &mut encoded);
        encoded.extend_from_slice(shared);
        encoded.append(&mut own);
    }
    encoded
}

impl WireSpan {
    /// Replaces all fields, and reuses their memory. Leaves out the shared attributes.
    fn set(&mut self, from: &Span) {
        let Self { trace, span, parent, name, kind, began, ended, attributes, status, flags } = self;
        from.context.trace.as_slice().clone_into(trace);
        from.context.span.as_slice().clone_into(span);
        from.parent.as_slice().as_flattened().clone_into(parent);
        from.name.as_ref().clone_into(name);
        *kind = match from.kind {
            Kind::Internal => 1,
            Kind::Client => 3,
            Kind::Producer => 4,
            Kind::Consumer => 5,
        };
        (*began, *ended) = (nanoseconds(from.began), nanoseconds(from.ended.max(from.began)));
        attributes.resize_with(from.own.len(), KeyValue::default);
        attributes.iter_mut().zip(&from.own).for_each(|(attribute, own)| attribute.set(own));
        attributes.extend(from.error.map(|error| text("error.type", error)));
        *status = from.error.map(|error| Status { message: error.to_owned(), code: 2 });
        *flags = u32::from(from.context.flags);
    }
}
