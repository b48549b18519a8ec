//! Traces the messages of a source queue, on the node that copies them or on a relay.
//!
//! The context of a message's next span is created before the span begins, because the copy carries it. Completed spans
//! are collected until [`MessageTracer::flush`], so that the exporter is locked only once for many of them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use causeway_otlp::{Attribute, Identifiers, Kind, Span, SpanContext, Value};
use causeway_rocketmq::wire::record::Record;

use crate::traces::{Contexts, PARENT_PROPERTY, SYSTEM_PROPERTY, Sampling, Tracer};

/// Property with the producer's message id.
const MESSAGE_ID: &str = "UNIQ_KEY";

/// Describes a queue in traces.
#[derive(Debug, Clone, Copy)]
pub struct At<'a> {
    pub instance: &'a str,
    pub topic: &'a str,
    /// Broker name, and queue id on that broker.
    pub queue: (&'a str, u32),
    /// The stream that copies; none on a relay.
    pub stream: Option<&'a str>,
}

/// Common attributes of all spans of one kind.
#[derive(Debug)]
pub struct Step {
    name: Arc<str>,
    kind: Kind,
    attributes: Arc<[Attribute]>,
}

impl Step {
    fn new(operation: &'static str, kind: Kind, at: At<'_>) -> Self {
        let (broker, queue) = at.queue;
        let mut attributes = vec![
            ("messaging.system", Value::from("rocketmq")),
            ("messaging.operation.name", Value::from(operation)),
            ("messaging.destination.name", Value::from(at.topic)),
            ("messaging.destination.partition.id", Value::from(format!("{broker}-{queue}").as_str())),
            ("causeway.instance", Value::from(at.instance)),
        ];
        if kind != Kind::Internal {
            attributes.push(("messaging.operation.type", Value::from(operation)));
        }
        attributes.extend(at.stream.map(|stream| ("causeway.stream", Value::from(stream))));
        Self { name: format!("{operation} {}", at.topic).into(), kind, attributes: attributes.into() }
    }
}

/// A traced message that was read.
#[derive(Debug)]
pub struct Started {
    /// Context of the previous span.
    before: SpanContext,
    began: SystemTime,
    offset: i64,
    id: Option<Value>,
}

/// A traced message that is about to be sent to the target or to another node.
#[derive(Debug)]
pub struct Onward {
    /// Context of its next span, which has not ended yet.
    pub context: SpanContext,
    /// Position among the messages that are sent together.
    place: i64,
    before: SpanContext,
    began: SystemTime,
    offset: i64,
    id: Option<Value>,
}

impl Onward {
    /// Sets the position among the messages that are sent together.
    pub(crate) fn at(self, place: i64) -> Self {
        Self { place, ..self }
    }
}

/// Result of applying the rules to a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Kept,
    /// Excluded, for this reason.
    LeftOut(&'static str),
    Bad,
}

pub struct MessageTracer {
    tracer: Arc<Tracer>,
    sampling: Sampling,
    identifiers: Identifiers,
    receive: Step,
    process: Step,
    onward: Step,
    /// Times of the request and of the response for the next records.
    asked: SystemTime,
    answered: SystemTime,
    /// The records to trace, if the reader already decided that.
    decided: Option<VecDeque<(i64, SpanContext)>>,
    over: Vec<Span>,
}

impl MessageTracer {
    /// Creates the tracer of a node that copies from one queue to the other.
    pub(crate) fn of_copies(tracer: &Arc<Tracer>, from: At<'_>, to: At<'_>) -> Self {
        Self::new(tracer, tracer.sampling(), from, Step::new("send", Kind::Producer, to))
    }

    /// Creates the tracer of a relay. The node for which it reads determines the sampling rates.
    pub fn of_relay(tracer: &Arc<Tracer>, sampling: Sampling, from: At<'_>) -> Self {
        Self::new(tracer, sampling, from, Step::new("relay", Kind::Internal, from))
    }

    fn new(tracer: &Arc<Tracer>, sampling: Sampling, from: At<'_>, onward: Step) -> Self {
        Self {
            tracer: Arc::clone(tracer),
            sampling,
            identifiers: tracer.identifiers(),
            receive: Step::new("receive", Kind::Client, from),
            process: Step::new("process", Kind::Consumer, from),
            onward,
            asked: SystemTime::UNIX_EPOCH,
            answered: SystemTime::UNIX_EPOCH,
            decided: None,
            over: Vec::new(),
        }
    }

    /// Sets the response time of the next records. `decided` contains the contexts from a relay that already traces
    /// them.
    pub fn answered(&mut self, after: Duration, decided: Option<Contexts>) {
        self.answered = SystemTime::now();
        self.asked = self.answered.checked_sub(after).unwrap_or(self.answered);
        self.decided = decided.map(VecDeque::from);
    }

    /// Starts tracing a record; none if it is not sampled.
    pub fn begin(&mut self, record: &Record) -> Option<Started> {
        let offset = record.queue_offset;
        if let Some(decided) = &mut self.decided {
            while decided.pop_front_if(|(traced, _)| *traced < offset).is_some() {}
            let (_, before) = decided.pop_front_if(|(traced, _)| *traced == offset)?;
            return Some(started(before, record));
        }
        let is_drawn = self.identifiers.happens(self.sampling.begun_per_million);
        if !is_drawn && self.sampling.continued_per_million == 0 {
            return None;
        }
        let producer = producer_context(record);
        let is_traced = producer.map_or(is_drawn, |producer| {
            producer.is_sampled() && producer.millionth() < self.sampling.continued_per_million
        });
        if !is_traced {
            return None;
        }
        let context = match producer {
            Some(producer) => self.next(producer),
            None => SpanContext::first(self.identifiers.trace(), self.identifiers.span()),
        };
        let started = started(context, record);
        let stored = Duration::from_millis(u64::try_from(record.store_timestamp).unwrap_or_default());
        let stored = SystemTime::UNIX_EPOCH.checked_add(stored).unwrap_or(self.asked);
        self.over.push(Span {
            context,
            parent: producer.map(|producer| producer.span),
            name: Arc::clone(&self.receive.name),
            kind: self.receive.kind,
            // At the end of a queue, the request is older than the message.
            began: self.asked.max(stored).min(self.answered),
            ended: self.answered,
            shared: Arc::clone(&self.receive.attributes),
            own: own(offset, started.id.as_ref()),
            error: None,
        });
        Some(started)
    }

    fn next(&mut self, before: SpanContext) -> SpanContext {
        SpanContext { span: self.identifiers.span(), ..before }
    }

    /// Ends the processing span. Returns the next one if the message is copied.
    pub fn judged(&mut self, started: Started, outcome: Outcome) -> Option<Onward> {
        let Started { before, began, offset, id } = started;
        let context = self.next(before);
        let mut own = own(offset, id.as_ref());
        if let Outcome::LeftOut(reason) = outcome {
            own.push(("causeway.left_out", Value::from(reason)));
        }
        let ended = SystemTime::now();
        self.over.push(Span {
            context,
            parent: Some(before.span),
            name: Arc::clone(&self.process.name),
            kind: self.process.kind,
            began,
            ended,
            shared: Arc::clone(&self.process.attributes),
            own,
            error: (outcome == Outcome::Bad).then_some("bad_record"),
        });
        (outcome == Outcome::Kept).then(|| self.onward(Started { before: context, began: ended, offset, id }))
    }

    /// Starts the span for sending a message.
    pub fn onward(&mut self, started: Started) -> Onward {
        let Started { before, began, offset, id } = started;
        Onward { context: self.next(before), place: 0, before, began, offset, id }
    }

    /// Ends the spans of sent messages, which began at `since`, or when each message was ready. `first` is the target
    /// offset of the first message of the send; `error` is a short code if they were not stored.
    pub fn gone(
        &mut self,
        onward: &[Onward],
        since: Option<SystemTime>,
        first: Option<i64>,
        error: Option<&'static str>,
    ) {
        let ended = SystemTime::now();
        self.over.reserve(onward.len());
        for gone in onward {
            let mut own = own(gone.offset, gone.id.as_ref());
            let stored = first.map(|first| first.saturating_add(gone.place));
            own.extend(stored.map(|stored| ("causeway.target_offset", Value::Number(stored))));
            self.over.push(Span {
                context: gone.context,
                parent: Some(gone.before.span),
                name: Arc::clone(&self.onward.name),
                kind: self.onward.kind,
                began: since.unwrap_or(gone.began),
                ended,
                shared: Arc::clone(&self.onward.attributes),
                own,
                error,
            });
        }
        self.flush();
    }

    /// Exports all completed spans.
    pub(crate) fn flush(&mut self) {
        if !self.over.is_empty() {
            self.tracer.export(std::mem::take(&mut self.over));
        }
    }
}

impl std::fmt::Debug for MessageTracer {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("MessageTracer").field("sampling", &self.sampling).finish_non_exhaustive()
    }
}

/// Trace context set by the producer.
fn producer_context(record: &Record) -> Option<SpanContext> {
    if !SpanContext::may_occur_in(&record.properties) {
        return None;
    }
    [PARENT_PROPERTY, SYSTEM_PROPERTY].into_iter().find_map(|name| SpanContext::parse(record.property(name)?))
}

fn started(before: SpanContext, record: &Record) -> Started {
    let id = record.property(MESSAGE_ID).and_then(|id| std::str::from_utf8(id).ok()).map(Value::from);
    Started { before, began: SystemTime::now(), offset: record.queue_offset, id }
}

/// Attributes of every span, with room for one more.
fn own(offset: i64, id: Option<&Value>) -> Vec<Attribute> {
    let mut own = Vec::with_capacity(3);
    own.push(("causeway.source_offset", Value::Number(offset)));
    own.extend(id.map(|id| ("messaging.message.id", id.clone())));
    own
}
