//! Event buses: sources put events on a bus, rules select them, and targets deliver them.
//!
//! A bus is a topic of an instance, so the state holds no events. It holds the [`Catalog`], which users write, and a
//! [`Reader`] for each target and for each source that reads, which records how far it has come.

mod command;
mod reader;
mod spec;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use self::command::{BusCommand, BusRefusal, Decision, Report};
pub use self::reader::{
    Counts, Offsets, Position, Problem, Progress, Reader, ReaderExtensions, ReaderId, Replay, Skip, Stop,
};
pub use self::spec::{
    BusSpec, BusSpecExtensions, ConnectionSpec, ConnectionSpecExtensions, DeadLetters, DestinationSpec,
    DestinationSpecExtensions, KafkaSource, Origin, Parameter, RocketmqSource, RuleSpec, RuleSpecExtensions,
    ScheduleSource, SecretSpec, SecretSpecExtensions, Setting, SourceSpec, SourceSpecExtensions, TargetSpec,
    TargetSpecExtensions, WebhookSource, same_key,
};
use crate::ids::Timestamp;
use crate::name::Name;

/// Name of the bus that EventBridge's clients expect to exist. Buses that they create go to its instance.
pub const DEFAULT_BUS: &str = "default";
/// Maximum number of objects of one kind, and of readers.
pub const MAXIMUM_OBJECTS: usize = 2_000;
/// Maximum size of all objects together, in bytes. Keeps the snapshot of the state at a readable size.
pub const MAXIMUM_BYTES: usize = 32 << 20;

/// An object with its version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored<T> {
    pub spec: Arc<T>,
    /// Log index of the last change; compared with `If-Match`.
    pub version: u64,
    pub created_at: Timestamp,
    /// Encoded size of `spec`.
    pub(crate) bytes: usize,
}

/// Everything that users have configured for buses.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Catalog {
    pub buses: BTreeMap<Name, Stored<BusSpec>>,
    pub sources: BTreeMap<Name, Stored<SourceSpec>>,
    pub rules: BTreeMap<RuleId, Stored<RuleSpec>>,
    pub connections: BTreeMap<Name, Stored<ConnectionSpec>>,
    pub destinations: BTreeMap<Name, Stored<DestinationSpec>>,
    pub secrets: BTreeMap<Name, Stored<SecretSpec>>,
    pub allow_list: AllowList,
}

/// Addresses that targets and sources may connect to, besides registered instances.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct AllowList {
    pub rules: Vec<String>,
    pub version: u64,
}

/// Names of rules are unique within their bus.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RuleId {
    pub bus: Name,
    pub name: Name,
}

impl fmt::Display for RuleId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.bus, self.name)
    }
}

/// An object of any kind.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Object {
    Bus(Arc<BusSpec>),
    Source(Arc<SourceSpec>),
    Rule(Arc<RuleSpec>),
    Connection(Arc<ConnectionSpec>),
    Destination(Arc<DestinationSpec>),
    Secret(Arc<SecretSpec>),
}

/// Kind and name of an object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ObjectId {
    Bus(Name),
    Source(Name),
    Rule(RuleId),
    Connection(Name),
    Destination(Name),
    Secret(Name),
}

impl ObjectId {
    /// The kind, as commands call it.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Bus(_) => "bus",
            Self::Source(_) => "source",
            Self::Rule(_) => "rule",
            Self::Connection(_) => "connection",
            Self::Destination(_) => "destination",
            Self::Secret(_) => "secret",
        }
    }

    /// The name, for a rule with that of its bus.
    #[must_use]
    pub fn name(&self) -> String {
        match self {
            Self::Rule(rule) => rule.to_string(),
            Self::Bus(name)
            | Self::Source(name)
            | Self::Connection(name)
            | Self::Destination(name)
            | Self::Secret(name) => name.to_string(),
        }
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}", self.kind(), self.name())
    }
}

impl Object {
    #[must_use]
    pub fn id(&self) -> ObjectId {
        match self {
            Self::Bus(bus) => ObjectId::Bus(bus.name.clone()),
            Self::Source(source) => ObjectId::Source(source.name.clone()),
            Self::Rule(rule) => ObjectId::Rule(rule.id.clone()),
            Self::Connection(connection) => ObjectId::Connection(connection.name.clone()),
            Self::Destination(destination) => ObjectId::Destination(destination.name.clone()),
            Self::Secret(secret) => ObjectId::Secret(secret.name.clone()),
        }
    }

    /// Objects that must exist for as long as this one does.
    #[must_use]
    pub fn needs(&self) -> Vec<ObjectId> {
        match self {
            Self::Bus(_) | Self::Secret(_) => Vec::new(),
            Self::Source(source) => {
                let connection = match &source.origin {
                    Origin::Kafka(kafka) => Some(ObjectId::Connection(kafka.connection.clone())),
                    _ => None,
                };
                [ObjectId::Bus(source.bus.clone())].into_iter().chain(connection).collect()
            }
            Self::Rule(rule) => {
                let of_targets = rule.targets.iter().flat_map(TargetSpec::needs);
                [ObjectId::Bus(rule.id.bus.clone())].into_iter().chain(of_targets).collect()
            }
            Self::Connection(connection) => connection.parameters.iter().filter_map(Parameter::secret).collect(),
            Self::Destination(destination) => {
                let connection = destination.connection.clone().map(ObjectId::Connection);
                connection.into_iter().chain(destination.url.secret()).collect()
            }
        }
    }

    /// Instances that must exist for as long as this object does.
    #[must_use]
    pub fn instances(&self) -> Vec<&Name> {
        match self {
            Self::Bus(bus) => vec![&bus.topic.instance],
            Self::Source(source) => match &source.origin {
                Origin::Rocketmq(rocketmq) => vec![&rocketmq.topic.instance],
                _ => Vec::new(),
            },
            Self::Rule(rule) => rule.targets.iter().flat_map(TargetSpec::topics).map(|topic| &topic.instance).collect(),
            Self::Connection(_) | Self::Destination(_) | Self::Secret(_) => Vec::new(),
        }
    }
}

impl Catalog {
    /// An object and its version.
    #[must_use]
    pub fn get(&self, id: &ObjectId) -> Option<(Object, u64)> {
        fn of<T>(stored: Option<&Stored<T>>, object: fn(Arc<T>) -> Object) -> Option<(Object, u64)> {
            stored.map(|stored| (object(Arc::clone(&stored.spec)), stored.version))
        }
        match id {
            ObjectId::Bus(name) => of(self.buses.get(name), Object::Bus),
            ObjectId::Source(name) => of(self.sources.get(name), Object::Source),
            ObjectId::Rule(rule) => of(self.rules.get(rule), Object::Rule),
            ObjectId::Connection(name) => of(self.connections.get(name), Object::Connection),
            ObjectId::Destination(name) => of(self.destinations.get(name), Object::Destination),
            ObjectId::Secret(name) => of(self.secrets.get(name), Object::Secret),
        }
    }

    #[must_use]
    pub fn created_at(&self, id: &ObjectId) -> Option<Timestamp> {
        match id {
            ObjectId::Bus(name) => self.buses.get(name).map(|stored| stored.created_at),
            ObjectId::Source(name) => self.sources.get(name).map(|stored| stored.created_at),
            ObjectId::Rule(rule) => self.rules.get(rule).map(|stored| stored.created_at),
            ObjectId::Connection(name) => self.connections.get(name).map(|stored| stored.created_at),
            ObjectId::Destination(name) => self.destinations.get(name).map(|stored| stored.created_at),
            ObjectId::Secret(name) => self.secrets.get(name).map(|stored| stored.created_at),
        }
    }

    /// All objects with their sizes.
    pub(crate) fn sized(&self) -> impl Iterator<Item = (Object, usize)> {
        fn of<K, T>(
            all: &BTreeMap<K, Stored<T>>,
            object: fn(Arc<T>) -> Object,
        ) -> impl Iterator<Item = (Object, usize)> {
            all.values().map(move |stored| (object(Arc::clone(&stored.spec)), stored.bytes))
        }
        of(&self.rules, Object::Rule)
            .chain(of(&self.sources, Object::Source))
            .chain(of(&self.buses, Object::Bus))
            .chain(of(&self.destinations, Object::Destination))
            .chain(of(&self.connections, Object::Connection))
            .chain(of(&self.secrets, Object::Secret))
    }

    pub fn objects(&self) -> impl Iterator<Item = Object> {
        self.sized().map(|(object, _)| object)
    }

    /// Objects that need this one.
    pub fn users_of(&self, id: &ObjectId) -> impl Iterator<Item = ObjectId> {
        self.objects().filter(move |object| object.needs().contains(id)).map(|object| object.id())
    }

    /// The instance whose topic a reader reads; none for a source of another kind.
    #[must_use]
    pub fn instance_of(&self, reader: &ReaderId) -> Option<&Name> {
        match reader {
            ReaderId::Target { rule, .. } => Some(&self.buses.get(&rule.bus)?.spec.topic.instance),
            ReaderId::Source(name) => match &self.sources.get(name)?.spec.origin {
                Origin::Rocketmq(rocketmq) => Some(&rocketmq.topic.instance),
                _ => None,
            },
        }
    }

    /// Rules of a bus, by name.
    pub fn rules_of(&self, bus: &Name) -> impl Iterator<Item = &Stored<RuleSpec>> {
        self.rules.values().filter(move |rule| rule.spec.id.bus == *bus)
    }
}
