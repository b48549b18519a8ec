//! Creates a target from its settings: adds those of its connection, and reveals the secrets.
//!
//! The API checks a target by creating it, so a target that was accepted can be run.

use std::sync::Arc;
use std::time::Duration;

use causeway_api::bus::TargetTest;
use causeway_core::bus::{Catalog, ObjectId, Parameter, ReaderId, Setting, TargetSpec};
use causeway_core::error_code::ErrorCode;
use causeway_core::instance::SecretReference;
use causeway_core::name::Name;
use causeway_core::privacy::{Reason, one_line};
use causeway_replication::request_error::RequestError;
use causeway_rules::transform::Expression;
use causeway_targets::guard::Guard;
use causeway_targets::kinds::{Driver, Kind};
use causeway_targets::parameters::{Fault, Parameters, Value};
use causeway_targets::settings::Limits;
use causeway_targets::{Outcome, Target};
use zeroize::Zeroizing;

use crate::credentials::{PART_PREFIX, Texts};
use crate::pacing::Retries;
use crate::writer::Writer;
use crate::{Buses, rocketmq_target};

/// A shorter part of a credential, in bytes, is found in any text.
const SHORTEST_PIECE: usize = 4;

pub(crate) struct Opened {
    pub(crate) target: Box<dyn Target>,
    /// Maximum number of events in one attempt.
    pub(crate) batch_size: usize,
    /// Time for which a batch waits to become full.
    pub(crate) linger: Duration,
    /// Makes the key of the events that have to arrive in order.
    pub(crate) order_by: Option<Expression>,
    pub(crate) retries: Retries,
    /// Timeout for one attempt, with connecting.
    pub(crate) timeout: Duration,
    /// The secrets that it uses.
    pub(crate) secrets: Vec<Zeroizing<String>>,
}

/// Collects parameters with their secrets in clear.
pub(crate) struct Revealed<'a> {
    buses: &'a Buses,
    catalog: &'a Catalog,
    values: Vec<Value>,
    /// Each with the name of its parameter.
    secrets: Vec<(String, Zeroizing<String>)>,
    faults: Vec<Fault>,
}

impl<'a> Revealed<'a> {
    pub(crate) fn new(buses: &'a Buses, catalog: &'a Catalog) -> Self {
        Self { buses, catalog, values: Vec::new(), secrets: Vec::new(), faults: Vec::new() }
    }

    fn refuse(&mut self, code: ErrorCode, parameter: &str, message: impl ToString) {
        self.faults.push(Fault::new(code, parameter, message));
    }

    fn reveal(&mut self, name: &str, setting: &Setting) -> Option<Zeroizing<String>> {
        let revealed = match setting {
            Setting::Text(text) => return Some(text.clone().into()),
            Setting::Sealed(sealed) => self.buses.secrets.reveal(&SecretReference::Sealed(sealed.clone())),
            Setting::Secret(secret) => match self.catalog.secrets.get(secret) {
                Some(secret) => self.buses.secrets.reveal(&secret.spec.value),
                None => {
                    let why = format!(
                        "there is no secret {secret}: an administrator sets it with causeway secret set {secret}"
                    );
                    self.faults.push(Fault::no_object(name, "secret", secret, why));
                    return None;
                }
            },
        };
        let revealed = revealed.map_err(|error| self.refuse(error.code(), name, error)).ok()?;
        self.secrets.push((name.to_owned(), revealed.clone()));
        Some(revealed)
    }

    pub(crate) fn add_constant(&mut self, name: &str, setting: &Setting) {
        let value = self.reveal(name, setting);
        self.values.push(Value { name: name.to_owned(), form: None, value, template: None });
    }

    pub(crate) fn add(&mut self, kind: &Kind, parameters: &[Parameter]) {
        for Parameter { key, form, value, template } in
            parameters.iter().filter(|each| !each.key.starts_with(PART_PREFIX))
        {
            let Some(known) = kind.key(key) else {
                self.refuse(ErrorCode::Unsupported, key, "this build does not know it");
                continue;
            };
            let value =
                value.as_ref().and_then(|value| self.reveal(&known.name, value)).filter(|value| !value.is_empty());
            let texts = Texts { value: value.as_deref().map(String::as_str), template: template.as_deref() };
            let (value, template) = texts.replaced(&known.name, |part| {
                let stored = parameters.iter().find(|each| each.key == part.key)?.value.as_ref()?;
                let secret = self.reveal(&known.name, stored)?;
                if part.reference().is_some() {
                    return Some(part.with_secret(&secret));
                }
                // A server repeats the value without its quotes, and often without a scheme or a name before it.
                let content = serde_json::from_str::<String>(&secret).unwrap_or_default();
                let pieces = content.split("; ").filter_map(|each| Some(each.split_once([' ', '='])?.1));
                let pieces = [content.as_str()].into_iter().chain(pieces.filter(|piece| piece.len() >= SHORTEST_PIECE));
                self.secrets.extend(pieces.map(|piece| (known.name.clone(), piece.to_owned().into())));
                Some(secret.to_string())
            });
            let value = value.map(Zeroizing::new);
            self.values.push(Value { name: known.name, form: form.clone(), value, template });
        }
    }

    /// Adds the parameters of a connection, which must be of this type.
    pub(crate) fn add_connection(&mut self, kind: &str, name: &Name) {
        match self.catalog.connections.get(name).map(|connection| (Kind::named(&connection.spec.kind), connection)) {
            Some((Some(found), connection)) if found.name == kind => self.add(found, &connection.spec.parameters),
            Some(_) => self.refuse(
                ErrorCode::InvalidRequest,
                "connection",
                format!("connection {name} is not of the type {kind}"),
            ),
            None => {
                let why = format!(
                    "there is no connection {name}: create it with causeway connection create {name} --type {kind}"
                );
                self.faults.push(Fault::no_object("connection", "connection", name, why));
            }
        }
    }

    /// Lets `read` take the parameters. Returns its result and the secrets, unless anything had a fault.
    pub(crate) fn read<T>(
        self,
        read: impl FnOnce(&mut Parameters) -> Option<T>,
    ) -> Result<(T, Vec<Zeroizing<String>>), Vec<Fault>> {
        // Further faults would only follow from a missing connection.
        if self.faults.iter().any(|fault| ["connection", "destination"].contains(&fault.parameter.as_str())) {
            return Err(self.faults);
        }
        let mut parameters = Parameters::new(self.values, Guard::new(&self.catalog.allow_list.rules));
        let (result, mut faults) = (read(&mut parameters), self.faults);
        parameters.faults.retain(|later| !faults.iter().any(|fault| fault.parameter == later.parameter));
        faults.append(&mut parameters.faults);
        for (name, secret) in self.secrets.iter().filter(|(_, secret)| !secret.is_empty()) {
            for fault in faults.iter_mut().filter(|fault| fault.parameter == *name) {
                fault.message = fault.message.replace(secret.as_str(), Setting::MASK);
            }
        }
        match result {
            Some(result) if faults.is_empty() => {
                Ok((result, self.secrets.into_iter().map(|(_, secret)| secret).collect()))
            }
            _ => Err(faults),
        }
    }
}

/// The fault of a type that this build lacks.
pub(crate) fn not_built(kind: &str) -> Fault {
    let message =
        format!("this build has no {kind}: install it with cargo install --path node --locked --features {kind}");
    Fault::new(ErrorCode::InvalidRequest, "", message)
}

/// Creates a target to check it.
pub(crate) fn target(writer: &Arc<Writer>, catalog: &Catalog, spec: &TargetSpec) -> Result<Opened, Vec<Fault>> {
    target_of(writer, catalog, spec, String::new())
}

fn target_of(writer: &Arc<Writer>, catalog: &Catalog, spec: &TargetSpec, owner: String) -> Result<Opened, Vec<Fault>> {
    let kind = Kind::named(&spec.kind).ok_or_else(|| vec![not_built(&spec.kind)])?;
    let mut revealed = Revealed::new(&writer.buses, catalog);
    revealed.add(kind, &spec.parameters);
    let mut bus = None;
    match &spec.uses {
        Some(ObjectId::Connection(name)) => revealed.add_connection(kind.name, name),
        Some(ObjectId::Destination(name)) => match catalog.destinations.get(name).map(|stored| &stored.spec) {
            Some(destination) => {
                revealed.add_constant("url", &destination.url);
                revealed.add_constant("method", &Setting::Text(destination.method.clone()));
                destination.connection.iter().for_each(|name| revealed.add_connection("http", name));
            }
            None => {
                let why = format!("there is no destination {name}");
                revealed.faults.push(Fault::no_object("destination", "destination", name, why));
            }
        },
        Some(ObjectId::Bus(name)) => match catalog.buses.get(name) {
            Some(found) => bus = Some(&found.spec),
            None => {
                let why = format!("there is no bus {name}");
                revealed.faults.push(Fault::no_object("bus", "bus", name, why));
            }
        },
        _ => {}
    }
    if matches!(kind.driver, Driver::NotBuilt) {
        return Err(vec![not_built(kind.name)]);
    }
    let (opened, secrets) = revealed.read(|parameters| {
        let limits = Limits::read(parameters);
        let seconds = limits.as_ref().and_then(|limits| limits.timeout_seconds.as_ref());
        parameters.timeout = seconds.map_or(parameters.timeout, |seconds| Duration::from_secs(seconds.0.into()));
        (parameters.keyed_by_source, parameters.owner) = (spec.extensions.keyed_by_source, owner);
        let target = match kind.driver {
            Driver::Here { open, .. } => open(parameters)?,
            Driver::Rocketmq => rocketmq_target::open_topic(writer, spec.topic.as_ref()?, parameters)?,
            Driver::Bus => rocketmq_target::open_bus(writer, bus?, parameters),
            Driver::NotBuilt => return None,
        };
        let Limits { batch_size, batch_milliseconds, order_by, maximum_retries, maximum_retry_seconds, .. } = limits?;
        let (most, longest) = (maximum_retries.map(|most| most.0.into()), maximum_retry_seconds.map(|time| time.0));
        let (retries, usual) = (Retries { strategy: spec.retry, most, longest }, target.batch_size());
        let batch_size = batch_size.filter(|_| usual > 1).map_or(usual, |size| size.0.into());
        let linger = Duration::from_millis(batch_milliseconds.map_or(0, |time| time.0.into()));
        Some(Opened { target, batch_size, linger, order_by, retries, timeout: parameters.timeout, secrets: Vec::new() })
    })?;
    Ok(Opened { secrets, ..opened })
}

impl Buses {
    /// Tries the settings of a target from this node, and sends no event.
    pub async fn test(self: &Arc<Self>, spec: &TargetSpec, timeout: Duration) -> TargetTest {
        let opened = target(&Writer::new(self, None, Default::default()), &self.view().catalog, spec);
        let Opened { target, secrets, .. } = match opened {
            Ok(opened) => opened,
            Err(faults) => return TargetTest { passed: false, finding: first_fault(faults).why },
        };
        let result = tokio::time::timeout(timeout, target.test()).await.unwrap_or_else(|_| Err(no_answer(timeout)));
        TargetTest {
            passed: result.is_ok(),
            finding: hide_secrets(&secrets, result.as_deref().unwrap_or_else(Outcome::text)),
        }
    }
}

pub(crate) fn no_answer(timeout: Duration) -> Outcome {
    Outcome::again(Reason::public(format!("no answer within {} s", timeout.as_secs())))
}

/// Takes the settings from the current state: a new sealing key changes them without a restart.
pub(crate) fn for_run(writer: &Arc<Writer>, reader: &ReaderId) -> Result<Opened, RequestError> {
    let catalog = Arc::clone(&writer.buses.view().catalog);
    let spec = catalog.target_of(reader);
    let spec = spec.ok_or_else(|| RequestError::new(ErrorCode::NoSuchObject, "the target is deleted"))?;
    // Databases keep these names, so their form must stay. Only an event stream can read old events when it is new.
    let owner = match reader {
        ReaderId::Target { rule, target } => format!("{}/{}/{target}", rule.bus, rule.name),
        ReaderId::Stream(name) | ReaderId::Source(name) => {
            format!("{name}@{}", catalog.streams.get(name).map_or(0, |stream| stream.created_at.0))
        }
    };
    target_of(writer, &catalog, spec, owner).map_err(first_fault)
}

/// Replaces secrets in a text of a target by the mask, and makes it one line.
pub(crate) fn hide_secrets(secrets: &[Zeroizing<String>], text: &str) -> String {
    // Servers also repeat a path or a query, so the long parts of a secret address are hidden as well.
    let addresses = secrets.iter().filter(|secret| secret.starts_with("http"));
    let parts = addresses.flat_map(|url| url.split(['/', '?', '&', '=']).skip(3)).filter(|part| part.len() >= 12);
    let secrets = secrets.iter().map(|secret| secret.as_str()).filter(|secret| !secret.is_empty());
    one_line(&secrets.chain(parts).fold(text.to_owned(), |text, secret| text.replace(secret, Setting::MASK)))
}

pub(crate) fn first_fault(faults: Vec<Fault>) -> RequestError {
    match faults.into_iter().next() {
        Some(Fault { code, parameter, message, .. }) if parameter.is_empty() => RequestError::new(code, message),
        Some(Fault { code, parameter, message, .. }) => RequestError::new(code, format!("{parameter}: {message}")),
        None => RequestError::new(ErrorCode::InvalidRequest, "its settings are incomplete"),
    }
}
