//! Targets on registered instances: a RocketMQ topic, or another bus.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BytesMut;
use causeway_core::bus::BusSpec;
use causeway_core::topic::Endpoint;
use causeway_replication::namespace;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::wire::properties;
use causeway_rocketmq::{Error, UNIQUE_KEY};
use causeway_rules::event::is_system_property;
use causeway_rules::transform::{Change, Expression, Limits, OutgoingField, Specification, Transform};
use causeway_targets::event::{ROCKETMQ_TYPE, SHARDING_KEY};
use causeway_targets::mirror::{CAME_FROM_THERE, Mirrored, TAG, rocketmq_topic};
use causeway_targets::parameters::Parameters;
use causeway_targets::settings::FromParameter as _;
use causeway_targets::{Event, Outcome, Target, prepare};
use futures::FutureExt as _;
use futures::future::{BoxFuture, try_join_all};
use sha2::{Digest as _, Sha256};

use crate::Buses;
use crate::cloud_event::{NewEvent, index_key, next_hop};
use crate::topics::{Message, NotWritten, Written, hash};
use crate::writer::Writer;

/// Queues on each master of a topic that a target creates.
pub(crate) const QUEUES: u32 = 4;
/// Property with the number of buses that a message has passed. A source carries it on, so that loops end.
pub(crate) const HOPS_PROPERTY: &str = "CAUSEWAY_BUS_HOPS";
/// Property with the id of the event.
const ID_PROPERTY: &str = "CAUSEWAY_EVENT_ID";
/// Brokers take 32 KiB of properties; the rest is for those that are added here.
const LIMITS: Limits = Limits { body_bytes: 4 << 20, properties_bytes: 30 * 1024 };
const BATCH_SIZE: usize = 1_000;

struct TopicTarget {
    writer: Arc<Writer>,
    topic: Endpoint,
    body: Expression,
    /// Everything but the body.
    transform: Transform,
    keyed_by_source: bool,
    /// Set for a mirror: the name of its topic in the messages that have come from there.
    mirror: Option<String>,
}

pub(crate) fn open_topic(
    writer: &Arc<Writer>,
    topic: &Endpoint,
    parameters: &mut Parameters,
) -> Option<Box<dyn Target>> {
    let (body, mirrors) = (parameters.body("body"), bool::read(parameters, "mirror")?);
    for name in ["body", "properties", "keys", "tags", "sharding_key"] {
        if mirrors && parameters.specification(name).is_some() {
            parameters.refuse(name, "a mirror takes it from the message: leave it out");
        }
    }
    let instance = topic.instance.as_str();
    let mirror =
        mirrors.then(|| rocketmq_topic(instance, &namespace::shown(&writer.buses.view(), instance, &topic.topic)));
    let specification = Specification {
        body: None,
        properties: parameters.specification("properties"),
        keys: parameters.specification("keys"),
        tags: parameters.specification("tags"),
        sharding_key: parameters.specification("sharding_key"),
    };
    match Transform::parse(&specification, LIMITS) {
        Ok(transform) => Some(Box::new(TopicTarget {
            writer: Arc::clone(writer),
            topic: topic.clone(),
            body,
            transform,
            keyed_by_source: parameters.keyed_by_source,
            mirror,
        })),
        Err(faults) => {
            for fault in faults {
                let name = match fault.field {
                    OutgoingField::ShardingKey => "sharding_key".to_owned(),
                    field => field.to_string().to_ascii_lowercase(),
                };
                parameters.refuse(&name, fault.to_string().trim_start_matches(&format!("{}.", fault.field)));
            }
            None
        }
    }
}

impl TopicTarget {
    fn convert(&self, event: &Event) -> Result<Option<Message>, String> {
        match &self.mirror {
            Some(own) => self.mirrored(event, own),
            None => self.message(event).map(Some),
        }
    }

    /// None if the message has come from this topic.
    fn mirrored(&self, event: &Event, own: &str) -> Result<Option<Message>, String> {
        let message = Mirrored::of(event)?;
        if message.came_from(own) {
            return Ok(None);
        }
        // The last header of a name counts, as for Kafka's consumers.
        let mut all = BTreeMap::from_iter(message.marked_headers());
        if let Some(name) =
            all.keys().find(|name| is_system_property(name) && ![TAG, SHARDING_KEY].contains(&name.as_str()))
        {
            return Err(format!("its header {name} would be a system property of RocketMQ"));
        }
        all.insert("KEYS".to_owned(), message.key);
        all.insert(UNIQUE_KEY.to_owned(), Some(unique_key(event, self.keyed_by_source).into()));
        let mut written = BytesMut::with_capacity(256);
        for (name, value) in
            all.iter().filter_map(|(name, value)| Some((name, value.as_ref().filter(|value| !value.is_empty())?)))
        {
            if str::from_utf8(value).is_err() || properties::append(name, value, &mut written).is_err() {
                return Err(format!("RocketMQ cannot hold its {name:?}: it is no text, or has the byte 1 or 2"));
            }
        }
        if written.len() > LIMITS.properties_bytes {
            return Err(format!("its headers have more than {} bytes", LIMITS.properties_bytes));
        }
        let body =
            message.body.filter(|body| !body.is_empty()).ok_or("it has no value, and RocketMQ takes no empty body")?;
        let key = all.get(SHARDING_KEY).cloned().flatten().unwrap_or_else(|| event.order_key().into_owned().into());
        Ok(Some(Message { body, properties: written.freeze(), hash: hash(&key) }))
    }

    fn message(&self, event: &Event) -> Result<Message, String> {
        let outgoing = self.transform.apply(event).map_err(|error| error.to_string())?;
        let mut own = BytesMut::with_capacity(256);
        // Fails only for an empty value, which is left out: the transform has refused separators.
        let mut set =
            |name: &str, value: &str| properties::append(name, value.as_bytes(), &mut own).unwrap_or_default();
        let user = outgoing.properties.unwrap_or_default();
        if !user.iter().any(|(name, _)| name == UNIQUE_KEY) {
            set(UNIQUE_KEY, &unique_key(event, self.keyed_by_source));
        }
        user.iter()
            .filter(|(name, _)| name != HOPS_PROPERTY && name != ID_PROPERTY)
            .for_each(|(name, value)| set(name, value));
        match &outgoing.keys {
            Change::Keep => set("KEYS", &index_key(event.id())),
            Change::Set(keys) => set("KEYS", keys),
            Change::Remove => {}
        }
        if let Change::Set(tag) = &outgoing.tags {
            set("TAGS", tag);
        }
        let hash = match &outgoing.sharding_key {
            Change::Set(key) => {
                set(SHARDING_KEY, key);
                hash(key.as_bytes())
            }
            Change::Keep | Change::Remove => hash(event.order_key().as_bytes()),
        };
        set(ID_PROPERTY, event.id());
        set(HOPS_PROPERTY, &next_hop(event)?.to_string());
        Ok(Message { body: event.render_bytes(&self.body)?, properties: own.freeze(), hash })
    }
}

/// The id that RocketMQ's consumers see: the same for each delivery of an event, and that of the original message if
/// the event was one.
fn unique_key(event: &Event, keyed_by_source: bool) -> String {
    let id = event.id();
    let may_be_message = !keyed_by_source || event.attribute("type").as_deref() == Some(ROCKETMQ_TYPE);
    if may_be_message && id.len() >= 32 && id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return id.to_owned();
    }
    hex::encode_upper(
        Sha256::digest(if keyed_by_source { event.identity() } else { id.to_owned() }).get(..16).unwrap_or_default(),
    )
}

impl Target for TopicTarget {
    fn test(&self) -> BoxFuture<'_, Result<&'static str, Outcome>> {
        test(&self.writer.buses, &self.topic).boxed()
    }

    fn check(&self, event: &Event) -> Result<(), String> {
        self.convert(event).map(drop)
    }

    fn place(&self) -> String {
        format!("{}/{}", self.topic.instance, self.topic.topic)
    }

    fn batch_size(&self) -> usize {
        BATCH_SIZE
    }

    fn deliver<'a>(&'a self, events: &'a [Event]) -> BoxFuture<'a, Vec<Outcome>> {
        async move {
            let messages = match prepare(events, |event| self.convert(event)) {
                Ok(messages) => messages,
                Err(outcomes) => return outcomes,
            };
            let are_sent = Vec::from_iter(messages.iter().map(Option::is_some));
            let messages = Vec::from_iter(messages.into_iter().flatten());
            let written =
                if messages.is_empty() { Vec::new() } else { self.writer.write(&self.topic, QUEUES, &messages).await };
            let mut written = outcomes(written).into_iter();
            are_sent
                .into_iter()
                .map_while(|is_sent| if is_sent { written.next() } else { Some(Outcome::Ignored(CAME_FROM_THERE)) })
                .collect()
        }
        .boxed()
    }
}

struct BusTarget {
    writer: Arc<Writer>,
    bus: Arc<BusSpec>,
}

pub(crate) fn open_bus(writer: &Arc<Writer>, bus: &Arc<BusSpec>, parameters: &mut Parameters) -> Box<dyn Target> {
    if parameters.body("body") != Expression::original() {
        parameters.refuse("body", "a bus gets the event as it is: leave the body out, or write ORIGINAL");
    }
    Box::new(BusTarget { writer: Arc::clone(writer), bus: Arc::clone(bus) })
}

impl Target for BusTarget {
    fn test(&self) -> BoxFuture<'_, Result<&'static str, Outcome>> {
        test(&self.writer.buses, &self.bus.topic).boxed()
    }

    fn place(&self) -> String {
        format!("bus {}", self.bus.name)
    }

    fn batch_size(&self) -> usize {
        BATCH_SIZE
    }

    fn deliver<'a>(&'a self, events: &'a [Event]) -> BoxFuture<'a, Vec<Outcome>> {
        async move {
            let stamp = self.writer.buses.stamp(&self.bus, None);
            match prepare(events, |event| NewEvent::forward(event, &stamp)) {
                Ok(events) => outcomes(self.writer.put(&self.bus, &events).await),
                Err(outcomes) => outcomes,
            }
        }
        .boxed()
    }
}

/// An outage of an instance costs no retry, as for streams: it says nothing about the event.
fn outcomes(written: Vec<Written>) -> Vec<Outcome> {
    let outcome = |written| match written {
        Ok(()) => Outcome::Done("stored".into()),
        Err(NotWritten::Refused(why)) => Outcome::never(why),
        Err(NotWritten::Failed(error)) => Outcome::Blocked { code: error.code, why: error.why.into() },
    };
    written.into_iter().map(outcome).collect()
}

async fn test(buses: &Buses, topic: &Endpoint) -> Result<&'static str, Outcome> {
    let Endpoint { instance, topic } = &buses.view().primary_of(topic);
    let blocked = |error: RequestError| Outcome::Blocked { code: error.code, why: error.why.into() };
    let client = buses.topics.client(instance).await.map_err(blocked)?;
    let failed = |error| blocked(buses.topics.failed(instance, &error));
    let queues = match client.refresh_route(topic).await {
        Err(Error::TopicMissing { .. }) => {
            // Name servers say the same when all brokers are down.
            client.topic_settings(topic).await.map_err(failed)?;
            return Ok("the brokers answer; the first event creates the topic");
        }
        route => route.map_err(failed)?.write_queues(),
    };
    try_join_all(queues.iter().map(|queue| client.maximum_offset(queue))).await.map_err(failed)?;
    Ok("the brokers of the topic answer; the right to write is not confirmed")
}
