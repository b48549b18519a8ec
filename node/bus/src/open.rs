//! Creates a target from its settings: adds those of its connection, and reveals the secrets.
//!
//! The API checks a target by creating it, so a target that was accepted can be run.

use std::collections::BTreeMap;
use std::sync::Arc;

use causeway_core::bus::{Catalog, ObjectId, Parameter, ReaderId, Setting, TargetSpec};
use causeway_core::error_code::ErrorCode;
use causeway_core::instance::SecretReference;
use causeway_core::name::Name;
use causeway_replication::request_error::RequestError;
use causeway_targets::Target;
use causeway_targets::guard::Guard;
use causeway_targets::kinds::{Driver, Kind};
use causeway_targets::parameters::{Fault, Parameters, Value};
use zeroize::Zeroizing;

use crate::credentials::{PART_PREFIX, Texts};
use crate::writer::Writer;
use crate::{Buses, rocketmq_target};

/// A shorter part of a credential, in bytes, is found in any text.
const SHORTEST_PIECE: usize = 4;

pub(crate) struct Opened {
    pub(crate) target: Box<dyn Target>,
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
        self.faults.push(Fault { code, parameter: parameter.to_owned(), message: message.to_string() });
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
                    self.refuse(ErrorCode::NoSuchObject, name, why);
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
            let value = value.or_else(|| template.as_deref().map(inline_variables)).map(Zeroizing::new);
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
                self.refuse(ErrorCode::NoSuchObject, "connection", why);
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
    Fault { code: ErrorCode::InvalidRequest, parameter: String::new(), message }
}

pub(crate) fn target(writer: &Arc<Writer>, catalog: &Catalog, spec: &TargetSpec) -> Result<Opened, Vec<Fault>> {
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
            None => revealed.refuse(ErrorCode::NoSuchObject, "destination", format!("there is no destination {name}")),
        },
        Some(ObjectId::Bus(name)) => match catalog.buses.get(name) {
            Some(found) => bus = Some(&found.spec),
            None => revealed.refuse(ErrorCode::NoSuchObject, "bus", format!("there is no bus {name}")),
        },
        _ => {}
    }
    let opened = match kind.driver {
        Driver::Here { open, .. } => revealed.read(open),
        Driver::Rocketmq => {
            revealed.read(|parameters| rocketmq_target::open_topic(writer, spec.topic.as_ref()?, parameters))
        }
        Driver::Bus => revealed.read(|parameters| Some(rocketmq_target::open_bus(writer, bus?, parameters))),
        Driver::NotBuilt => Err(vec![not_built(kind.name)]),
    };
    opened.map(|(target, secrets)| Opened { target, secrets })
}

/// Takes the settings from the current state: a new sealing key changes them without a restart.
pub(crate) fn for_run(writer: &Arc<Writer>, reader: &ReaderId) -> Result<Opened, RequestError> {
    let catalog = Arc::clone(&writer.buses.view().catalog);
    let spec = catalog.target_of(reader);
    let spec = spec.ok_or_else(|| RequestError::new(ErrorCode::NoSuchObject, "the target is deleted"))?;
    target(writer, &catalog, spec).map_err(first_fault)
}

/// Replaces secrets in a text of a target by the mask, and makes it one line.
pub(crate) fn hide_secrets(secrets: &[Zeroizing<String>], text: &str) -> String {
    // Servers also repeat a path or a query, so the long parts of a secret address are hidden as well.
    let addresses = secrets.iter().filter(|secret| secret.starts_with("http"));
    let parts = addresses.flat_map(|url| url.split(['/', '?', '&', '=']).skip(3)).filter(|part| part.len() >= 12);
    let secrets = secrets.iter().map(|secret| secret.as_str()).filter(|secret| !secret.is_empty());
    causeway_runtime::readers::cause::one_line(
        &secrets.chain(parts).fold(text.to_owned(), |text, secret| text.replace(secret, Setting::MASK)),
    )
}

pub(crate) fn first_fault(faults: Vec<Fault>) -> RequestError {
    match faults.into_iter().next() {
        Some(Fault { code, parameter, message }) if parameter.is_empty() => RequestError::new(code, message),
        Some(Fault { code, parameter, message }) => RequestError::new(code, format!("{parameter}: {message}")),
        None => RequestError::new(ErrorCode::InvalidRequest, "its settings are incomplete"),
    }
}

/// Variables of a template that has none: each placeholder with a path, such as `${$.data.id}`, is its own variable.
fn inline_variables(template: &str) -> String {
    let placeholders = template.split("${").skip(1).filter_map(|rest| rest.split_once('}')).map(|(inside, _)| inside);
    let names = placeholders.map(|inside| inside.split_once(":-").map_or(inside, |(name, _)| name));
    let paths = names.map(|name| match name.strip_suffix(')').and_then(|call| call.split_once('(')) {
        Some((_, argument)) if !name.starts_with('$') => argument.trim(),
        _ => name,
    });
    let variables: BTreeMap<&str, &str> = paths.filter(|path| path.starts_with('$')).map(|path| (path, path)).collect();
    serde_json::to_string(&variables).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_with_paths_need_no_variables() {
        let variables = inline_variables("${$.id} ${$.a:-none} ${htmlEscape($.b)} ${name} ${$.id} ${$.open");
        assert_eq!(variables, r#"{"$.a":"$.a","$.b":"$.b","$.id":"$.id"}"#);
    }
}
