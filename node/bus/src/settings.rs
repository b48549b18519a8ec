//! Converts requests into the objects of buses, or reports all their faults at once; and converts objects back.
//!
//! Nothing here changes anything or opens a connection.

mod event_stream;
mod parameters;
mod rule;
mod source;

use std::sync::Arc;

use causeway_api::SecretInput;
use causeway_api::bus::PutBus;
use causeway_api::bus_rule::{PutConnection, PutDestination, PutSecret};
use causeway_core::bus::{
    BusSpec, BusSpecExtensions, ConnectionSpec, DestinationSpec, ObjectId, Parameter, SecretSpec, Setting,
};
use causeway_core::error_code::ErrorCode;
use causeway_core::instance::SecretReference;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::topic::Endpoint;
use causeway_replication::namespace;
use causeway_replication::topic_name::{self, Access};
use causeway_rocketmq::AllowRule;
use causeway_runtime::secrets::parse_reference;
use causeway_targets::kinds::{Driver, KINDS, Kind, Known, Use};
use causeway_targets::settings::{FromParameter as _, HttpMethod};

use crate::Buses;
use crate::credentials::masked_url;
use crate::open::{Revealed, not_built};

pub use causeway_targets::parameters::{Fault, Missing};

pub use self::event_stream::shown_event_stream;
pub use self::parameters::{has_url, secrets_in_clear, shown_parameters};
pub use self::rule::{MAXIMUM_CONCURRENCY, shown_rule, shown_target};
pub use self::source::shown_source;

const MAXIMUM_DESCRIPTION: usize = 1_024;
const MAXIMUM_QUEUES: u32 = 64;
const MAXIMUM_ALLOW_RULES: usize = 1_000;

/// Checks one request against the committed state.
pub struct Checker<'a> {
    buses: &'a Arc<Buses>,
    view: &'a State,
    faults: Vec<Fault>,
}

/// The result of a check. Faults name their fields.
pub type Checked<T> = Result<T, Vec<Fault>>;

impl<'a> Checker<'a> {
    #[must_use]
    pub fn new(buses: &'a Arc<Buses>, view: &'a State) -> Self {
        Self { buses, view, faults: Vec::new() }
    }

    fn add(&mut self, code: ErrorCode, field: &str, message: impl ToString) {
        self.faults.push(Fault::new(code, field, message));
    }

    fn refuse(&mut self, field: &str, message: impl ToString) {
        self.add(ErrorCode::InvalidRequest, field, message);
    }

    /// Adds the faults of parameters below a field, unless such a parameter has one already.
    fn add_below(&mut self, field: &str, faults: Vec<Fault>) {
        let before = self.faults.len();
        for fault in faults {
            let field =
                [field, &fault.parameter].into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(".");
            if !self.faults.iter().take(before).any(|known| known.parameter == field) {
                self.faults.push(Fault { parameter: field, ..fault });
            }
        }
    }

    fn end<T>(mut self, value: Option<T>) -> Checked<T> {
        if value.is_none() && self.faults.is_empty() {
            self.refuse("", "the request is incomplete");
        }
        value.filter(|_| self.faults.is_empty()).ok_or(self.faults)
    }

    fn name(&mut self, field: &str, text: &str) -> Option<Name> {
        Name::long(text).map_err(|error| self.refuse(field, error)).ok()
    }

    fn description(&mut self, text: &str) -> String {
        if text.chars().count() > MAXIMUM_DESCRIPTION {
            self.refuse("description", format_args!("it has more than {MAXIMUM_DESCRIPTION} characters"));
        }
        text.to_owned()
    }

    /// A bus that exists.
    fn existing_bus(&mut self, field: &str, text: &str) -> Option<Name> {
        let name = self.name(field, text)?;
        if !self.view.catalog.buses.contains_key(&name) {
            self.faults.push(Fault::no_object(field, "bus", &name, format!("there is no bus {name}")));
        }
        Some(name)
    }

    /// A topic of a registered instance that has queues and offsets.
    fn topic(&mut self, field: &str, instance: &str, topic: &str, access: Access) -> Option<Endpoint> {
        let at = |part: &str| if field.is_empty() { part.to_owned() } else { format!("{field}.{part}") };
        let registered = Name::new(instance.trim()).ok().and_then(|name| self.view.instances.get(&name));
        match registered {
            None => {
                let why = format!("there is no instance {instance:?}");
                let fault = Fault::no_object(&at("instance"), "instance", instance.trim(), why);
                self.faults.push(Fault { code: ErrorCode::NoSuchInstance, ..fault });
            }
            Some(found) if self.view.uses_grpc(&found.spec.name) => {
                self.refuse(
                    &at("instance"),
                    "buses need name servers or the remoting port of a proxy, not its gRPC port",
                );
            }
            Some(_) => {}
        }
        let full =
            registered.map_or_else(|| topic.trim().to_owned(), |found| namespace::within(&found.spec, topic.trim()));
        if let Err(error) = topic_name::check(topic.trim(), access).and_then(|()| topic_name::check(&full, access)) {
            self.refuse(&at("topic"), error);
        }
        Some(Endpoint { instance: registered?.spec.name.clone(), topic: full })
    }

    fn kind(&mut self, field: &str, text: &str) -> Option<&'static Kind> {
        let kind = Kind::named(text);
        match kind.map(|kind| (kind.name, kind.driver)) {
            None => {
                let known: Vec<&str> = KINDS.iter().map(|kind| kind.name).collect();
                self.refuse(field, format_args!("there is no type {text:?}: write one of {}", known.join(", ")));
            }
            Some((name, Driver::NotBuilt)) => self.refuse(field, not_built(name).message),
            Some(_) => return kind,
        }
        None
    }

    fn seal(&mut self, field: &str, secret: &str) -> Option<Vec<u8>> {
        match self.buses.secrets.seal(secret, self.view.sealing_key) {
            Ok(SecretReference::Sealed(sealed)) => Some(sealed),
            Ok(_) => None,
            Err(error) => {
                self.add(if error.is_unfit() { ErrorCode::InvalidRequest } else { error.code() }, field, error);
                None
            }
        }
    }

    /// # Errors
    /// All faults.
    pub fn bus(mut self, request: &PutBus) -> Checked<BusSpec> {
        let (name, description) = (self.name("name", &request.name), self.description(&request.description));
        let topic = request.topic.clone().unwrap_or_else(|| request.usual_topic());
        let topic = self.topic("", &request.instance, &topic, Access::Write);
        let room = topic_name::MAXIMUM_TOPIC_BYTES - BusSpec::TRACE_SUFFIX.len();
        if topic.as_ref().is_some_and(|topic| topic.topic.len() > room) {
            self.refuse("topic", format_args!("the topic of a bus has at most {room} bytes"));
        }
        if !(1..=MAXIMUM_QUEUES).contains(&request.queues) {
            self.refuse("queues", format_args!("a bus has 1 to {MAXIMUM_QUEUES} queues"));
        }
        let PutBus { queues, traces, durability, .. } = *request;
        self.end(name.zip(topic).map(|(name, topic)| BusSpec {
            name,
            description,
            topic,
            queues,
            traces,
            extensions: BusSpecExtensions { durability },
        }))
    }

    /// # Errors
    /// All faults.
    pub fn connection(mut self, request: &PutConnection) -> Checked<ConnectionSpec> {
        let (name, description) = (self.name("name", &request.name), self.description(&request.description));
        let before = name.as_ref().and_then(|name| self.view.catalog.connections.get(name)).map(|stored| &stored.spec);
        let Some(kind) = self.kind("type", &request.kind) else { return self.end(None) };
        let Driver::Here { check, .. } = kind.driver else { return self.without_connections(kind) };
        if kind.shared.is_empty() {
            return self.without_connections(kind);
        }
        let kept = before.map(|before| before.parameters.as_slice()).unwrap_or_default();
        let parameters = self.parameters("parameters", kind, &request.parameters, kept);
        // An HTTP target has its own address, so only a proxy can redirect it.
        let can_redirect = kind.name != "http" || has_proxy(&parameters);
        if let Some(before) = before.filter(|_| can_redirect && !self.is_same_place(kind, &request.parameters, kept)) {
            self.refuse_move("parameters", &ObjectId::Connection(before.name.clone()));
            let destinations = self.view.catalog.destinations.values().map(|stored| &stored.spec);
            for destination in destinations.filter(|destination| destination.connection.as_ref() == Some(&before.name))
            {
                let id = ObjectId::Destination(destination.name.clone());
                self.refuse_move("parameters", &id);
                if masked_url(destination.url.to_string()) == Setting::MASK {
                    self.refuse(
                        "parameters",
                        format_args!("{id} would send its secret address there: give it a new connection"),
                    );
                }
            }
        }
        for parameter in parameters.iter().filter(|each| kind.key(&each.key).is_some_and(|known| !known.is_shared)) {
            self.refuse(&format!("parameters.{}", parameter.key), "it belongs to a target, not to a connection");
        }
        let mut revealed = Revealed::new(self.buses, &self.view.catalog);
        revealed.add(kind, &parameters);
        let read = revealed.read(|parameters| {
            check(parameters);
            Some(())
        });
        self.add_below("parameters", read.err().unwrap_or_default());
        let annotation =
            before.filter(|before| before.parameters == parameters).and_then(|before| before.annotation.clone());
        self.end(name.map(|name| ConnectionSpec {
            name,
            description,
            kind: kind.name.to_owned(),
            parameters,
            annotation,
            extensions: Default::default(),
        }))
    }

    fn without_connections<T>(mut self, kind: &Kind) -> Checked<T> {
        self.refuse("type", format_args!("targets of the type {} have no connections", kind.name));
        self.end(None)
    }

    /// # Errors
    /// All faults.
    pub fn destination(mut self, request: &PutDestination) -> Checked<DestinationSpec> {
        let (name, description) = (self.name("name", &request.name), self.description(&request.description));
        let connection = request.connection.as_ref().and_then(|name| self.name("connection", name));
        let before = name.as_ref().and_then(|name| self.view.catalog.destinations.get(name)).map(|stored| &stored.spec);
        let known = Known { name: "url".to_owned(), usage: Use::Url, is_shared: false };
        let used = connection.as_ref().and_then(|name| self.view.catalog.connections.get(name));
        let has_new_proxy = before.is_some_and(|before| before.connection != connection)
            && used.is_some_and(|used| has_proxy(&used.spec.parameters));
        let kept = before.map(|before| &before.url).filter(|_| !has_new_proxy);
        let url = self.setting("url", &known, &request.url, false, kept);
        // The query may have a new token.
        let place = |url: &Setting| self.clear(url).and_then(|url| url.split('?').next().map(str::to_owned));
        if let Some(before) =
            before.filter(|before| has_new_proxy || url.as_ref().is_some_and(|url| place(url) != place(&before.url)))
        {
            self.refuse_move("url", &ObjectId::Destination(before.name.clone()));
        }
        let method = request.method.clone();
        let mut revealed = Revealed::new(self.buses, &self.view.catalog);
        url.iter().for_each(|url| revealed.add_constant("url", url));
        revealed.add_constant("method", &Setting::Text(method.clone()));
        connection.iter().for_each(|name| revealed.add_connection("http", name));
        let read =
            revealed.read(|parameters| parameters.url("url").zip(parameters.choice("method", HttpMethod::CHOICES)));
        self.add_below("", read.err().unwrap_or_default());
        self.end(name.zip(url).map(|(name, url)| DestinationSpec {
            name,
            description,
            url,
            method,
            connection,
            extensions: Default::default(),
        }))
    }

    /// # Errors
    /// All faults.
    pub fn secret(mut self, request: &PutSecret) -> Checked<SecretSpec> {
        let name = self.name("name", &request.name);
        let before = name.as_ref().and_then(|name| self.view.catalog.secrets.get(name));
        let mut place = |text: String| {
            let reference = parse_reference(&text).map_err(|error| self.refuse("value", error)).ok()?;
            self.buses.secrets.check_place(&reference).map_err(|error| self.refuse("value", error)).ok()?;
            Some(reference)
        };
        let value = match &request.value {
            SecretInput::Env(name) => place(format!("env:{name}")),
            SecretInput::File(path) => place(format!("file:{path}")),
            SecretInput::Value(secret) => self.seal("value", secret.expose()).map(SecretReference::Sealed),
            SecretInput::Kept {} => {
                if before.is_none() {
                    self.refuse("value", "there is no secret to keep: give it");
                }
                before.map(|before| before.spec.value.clone())
            }
        };
        self.end(name.zip(value).map(|(name, value)| SecretSpec { name, value, extensions: Default::default() }))
    }

    /// Returns the rules without repetitions.
    ///
    /// # Errors
    /// All faults.
    pub fn allow_list(mut self, rules: &[String]) -> Checked<Vec<String>> {
        if rules.len() > MAXIMUM_ALLOW_RULES {
            self.refuse("allow", format_args!("it has more than {MAXIMUM_ALLOW_RULES} rules"));
            return self.end(None);
        }
        let mut kept = Vec::new();
        for (number, rule) in rules.iter().map(|rule| rule.trim().to_owned()).enumerate() {
            if let Err(error) = rule.parse::<AllowRule>() {
                self.refuse(&format!("allow[{number}]"), error);
            }
            if !kept.contains(&rule) {
                kept.push(rule);
            }
        }
        self.end(Some(kept))
    }
}

fn has_proxy(parameters: &[Parameter]) -> bool {
    let http = Kind::named("http");
    parameters.iter().filter_map(|each| http?.key(&each.key)).any(|known| known.name == "proxy")
}

/// A topic without the namespace of its instance.
fn shown_topic(view: &State, topic: &Endpoint) -> String {
    namespace::shown(view, topic.instance.as_str(), &topic.topic)
}

#[must_use]
pub fn shown_bus(view: &State, bus: &BusSpec) -> PutBus {
    let usual = PutBus::new(bus.name.as_str(), bus.topic.instance.as_str());
    let (topic, description) = (Some(shown_topic(view, &bus.topic)), bus.description.clone());
    PutBus {
        topic,
        queues: bus.queues,
        traces: bus.traces,
        durability: bus.extensions.durability,
        description,
        ..usual
    }
    .normalized()
}

#[must_use]
pub fn shown_connection(connection: &ConnectionSpec) -> PutConnection {
    PutConnection {
        name: connection.name.to_string(),
        kind: connection.kind.clone(),
        description: connection.description.clone(),
        parameters: shown_parameters(&connection.kind, &connection.parameters),
    }
}

#[must_use]
pub fn shown_destination(destination: &DestinationSpec) -> PutDestination {
    PutDestination {
        name: destination.name.to_string(),
        description: destination.description.clone(),
        url: masked_url(destination.url.to_string()),
        method: destination.method.clone(),
        connection: destination.connection.as_ref().map(Name::to_string),
    }
}

#[must_use]
pub fn shown_secret(secret: &SecretSpec) -> PutSecret {
    let value = match &secret.value {
        SecretReference::Environment(name) => SecretInput::Env(name.clone()),
        SecretReference::File(path) => SecretInput::File(path.clone()),
        SecretReference::Sealed(_) => SecretInput::Kept {},
    };
    PutSecret { name: secret.name.to_string(), value }
}
