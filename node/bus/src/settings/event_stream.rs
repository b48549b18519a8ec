//! Event streams.

use causeway_api::bus::PutBus;
use causeway_api::event_stream::{EventSourceSettings, PutEventStream};
use causeway_core::about::About;
use causeway_core::bus::{
    EventSource, EventStreamSpec, EventStreamSpecExtensions, Origin, Setting, TargetSpec, same_key,
};
use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_replication::topic_name::Access;
use causeway_rules::pattern::Pattern;

use super::source::shown_origin;
use super::{Checked, Checker, shown_target};

const MAXIMUM_ABOUT_BYTES: usize = 64 * 1024;

impl Checker<'_> {
    /// # Errors
    /// All faults.
    pub fn event_stream(mut self, request: &PutEventStream) -> Checked<EventStreamSpec> {
        let name = self.name("name", &request.name);
        let before = name.as_ref().and_then(|name| self.view.catalog.streams.get(name)).map(|stored| &stored.spec);
        // What stays is not checked again: an address that has left the allow-list must not prevent a pause.
        let (source, options) = match before.filter(|before| shown_source(self.view, before) == request.source) {
            Some(same) => (Some(same.source.clone()), same.extensions.options.clone()),
            None => {
                let mut inner = Checker::new(self.buses, self.view);
                let source = inner.event_source(request, before.map(|before| &before.source));
                let kept = before.map(|before| &before.extensions.options);
                let options = inner.read_options(&request.source.clone().into(), kept);
                self.add_below("source", inner.faults);
                (source, options)
            }
        };
        for fault in Pattern::compile_for_bus(&request.pattern).err().unwrap_or_default() {
            self.add(ErrorCode::InvalidFilter, "pattern", fault);
        }
        let wanted = request.clone().normalized().target;
        let (bus, kept) = (request.source.bus.as_deref().unwrap_or_default(), before.map(|before| &before.target));
        let target = self.target("target", bus, &wanted, kept);
        let read = source.as_ref().and_then(EventSource::topic).map(|topic| self.view.primary_of(topic));
        let is_read = |topic| Some(self.view.primary_of(topic)) == read;
        // One that exists can still be paused.
        let is_new_loop = |target: &TargetSpec| {
            kept != Some(target) && source.as_ref().is_some_and(|source| writes_to_kafka_source(source, target))
        };
        if target.as_ref().is_some_and(|target| target.topics().any(is_read) || is_new_loop(target)) {
            self.refuse("target", "it would write into the topic that it reads: name another one");
        }
        let changed = source.as_ref().zip(target.as_ref().filter(|target| kept != Some(target)));
        if let Some(other) = changed.and_then(|ends| opposite_mirror(self.view, request, ends)) {
            let why = format!(
                "event stream {other} mirrors the other way, so records would run in a loop: delete it, or give one a pattern"
            );
            self.refuse("target", why);
        }
        if request.desired == DesiredState::Ready && before.is_some_and(|before| before.desired != DesiredState::Ready)
        {
            self.refuse("desired", "it has been started: write running or paused");
        }
        let about = About::from(request.about.clone());
        if about.text_bytes() > MAXIMUM_ABOUT_BYTES {
            self.refuse("about", format_args!("it is longer than {MAXIMUM_ABOUT_BYTES} bytes"));
        }
        let (pattern, PutEventStream { desired, durability, .. }) = (request.pattern.clone(), request.clone());
        self.end(name.zip(source).zip(target).map(|((name, source), target)| EventStreamSpec {
            name,
            about,
            source,
            pattern,
            target,
            desired,
            durability,
            extensions: EventStreamSpecExtensions { options },
        }))
    }

    fn event_source(&mut self, request: &PutEventStream, before: Option<&EventSource>) -> Option<EventSource> {
        let (kept, kept_topic) = match before {
            Some(EventSource::Webhook { webhook, topic }) => {
                (Some(Origin::Webhook(webhook.clone())), Some(topic.topic.clone()))
            }
            _ => (None, None),
        };
        let EventSourceSettings { bus, instance, .. } = &request.source;
        match (self.origin(&request.source.clone().into(), kept.as_ref())?, bus, instance) {
            (Origin::Application, Some(bus), None) => return self.existing_bus("bus", bus).map(EventSource::Bus),
            (Origin::Webhook(webhook), None, Some(instance)) => {
                let topic = kept_topic.unwrap_or_else(|| {
                    PutBus::new(&request.name, instance).usual_topic().replacen("BUS", "WEBHOOK", 1)
                });
                return Some(EventSource::Webhook { webhook, topic: self.topic("", instance, &topic, Access::Write)? });
            }
            (Origin::Webhook(_), None, None) => self.refuse("instance", "name the instance at which requests wait"),
            (origin, None, None) if origin.reads() => return Some(EventSource::Read(origin)),
            _ => self.refuse("", "write one of rocketmq, kafka, bus, schedule, and webhook with instance"),
        }
        None
    }
}

fn writes_to_kafka_source(source: &EventSource, target: &TargetSpec) -> bool {
    let Some(origin @ Origin::Kafka(kafka)) = source.origin() else { return false };
    let topic = target.parameters.iter().find(|parameter| same_key(&parameter.key, "topic"));
    target.uses == origin.connection()
        && topic.and_then(|topic| topic.value.as_ref()).is_some_and(|topic| topic.to_string().trim() == kafka.topic)
}

/// Finds an event stream that mirrors all records back. A mirror between Kafka topics leaves no mark on them.
fn opposite_mirror<'v>(
    view: &'v State,
    request: &PutEventStream,
    (source, target): (&EventSource, &TargetSpec),
) -> Option<&'v Name> {
    let mirrors_all = |pattern: &str, target: &TargetSpec| {
        let mut settings = target.parameters.iter().filter(|parameter| same_key(&parameter.key, "mirror"));
        let is_true = |value: &Setting| value.to_string().trim().eq_ignore_ascii_case("true");
        settings.any(|mirror| mirror.value.as_ref().is_some_and(is_true))
            && Pattern::compile_for_bus(pattern).is_ok_and(|pattern| pattern.paths().next().is_none())
    };
    let is_opposite = |other: &EventStreamSpec| {
        writes_to_kafka_source(&other.source, target)
            && writes_to_kafka_source(source, &other.target)
            && mirrors_all(&other.pattern, &other.target)
            && mirrors_all(&request.pattern, target)
    };
    let mut others = view.catalog.streams.iter().filter(|(name, _)| name.as_str() != request.name);
    others.find(|(_, other)| is_opposite(&other.spec)).map(|(name, _)| name)
}

fn shown_source(view: &State, stream: &EventStreamSpec) -> EventSourceSettings {
    let options = &stream.extensions.options;
    match &stream.source {
        EventSource::Read(origin) => shown_origin(view, origin, options).into(),
        EventSource::Bus(bus) => EventSourceSettings { bus: Some(bus.to_string()), ..Default::default() },
        EventSource::Webhook { webhook, topic } => EventSourceSettings {
            instance: Some(topic.instance.to_string()),
            ..shown_origin(view, &Origin::Webhook(webhook.clone()), options).into()
        },
    }
}

#[must_use]
pub fn shown_event_stream(view: &State, stream: &EventStreamSpec) -> PutEventStream {
    PutEventStream {
        name: stream.name.to_string(),
        source: shown_source(view, stream),
        pattern: stream.pattern.clone(),
        target: shown_target(view, &stream.target),
        desired: stream.desired,
        durability: stream.durability,
        about: (&stream.about).into(),
    }
    .normalized()
}
