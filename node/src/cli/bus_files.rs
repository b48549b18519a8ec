//! The objects of buses in files for `causeway apply`: converts them to and from the JSON of requests.

use causeway_api::SecretInput;
use causeway_api::bus::{AllowList, ObjectView};
use causeway_api::bus_rule::TargetSettings;
use causeway_bus::credentials::{masked, masked_url};
use causeway_bus::settings::secrets_in_clear;
use causeway_core::error_code::ErrorCode;
use serde_json::{Value, json};

use crate::cli::Session;
use crate::cli::bus::Noun;
use crate::cli::declaration::Declaration;
use crate::cli::exit::Failure;

/// Kind, name and settings of an object.
pub type BusObject = (Noun, String, Value);

impl Declaration {
    /// True if the file says anything about buses.
    #[must_use]
    pub fn has_buses(&self) -> bool {
        self.allow.is_some() || !self.bus_objects().is_empty()
    }

    /// In the order of their creation, and in the form in which a node shows them.
    #[must_use]
    pub fn bus_objects(&self) -> Vec<BusObject> {
        let mut all = Vec::new();
        all.extend(self.secrets.iter().map(|each| (Noun::Secret, each.name.clone(), json!(each))));
        all.extend(self.connections.iter().map(|each| (Noun::Connection, each.name.clone(), json!(each))));
        all.extend(self.destinations.iter().map(|each| (Noun::Destination, each.name.clone(), json!(each))));
        all.extend(self.buses.iter().map(|each| (Noun::Bus, each.name.clone(), json!(each.clone().normalized()))));
        all.extend(self.rules.iter().map(|each| (Noun::Rule, format!("{}/{}", each.bus, each.name), json!(each))));
        all.extend(
            self.event_streams
                .iter()
                .map(|each| (Noun::EventStream, each.name.clone(), json!(each.clone().normalized()))),
        );
        all.extend(self.sources.iter().map(|each| (Noun::Source, each.name.clone(), json!(each))));
        all
    }

    /// Secrets that stand in the file itself.
    #[must_use]
    pub fn bus_faults(&self) -> Vec<String> {
        let of_connections =
            self.connections.iter().map(|each| (format!("connection {}", each.name), &each.kind, &each.parameters));
        let of_targets = self.rules.iter().flat_map(|rule| {
            rule.targets
                .iter()
                .map(|each| (format!("target {}/{}/{}", rule.bus, rule.name, each.id), &each.kind, &each.parameters))
        });
        let of_streams = self
            .event_streams
            .iter()
            .map(|each| (format!("event stream {}", each.name), &each.target.kind, &each.target.parameters));
        let parameters = of_connections.chain(of_targets).chain(of_streams).flat_map(|(object, kind, parameters)| {
            let fault =
                move |key| format!("{object} has {key} in clear: write secret:NAME, and list NAME under secrets");
            secrets_in_clear(kind, parameters).into_iter().map(fault)
        });
        let secrets = self.secrets.iter().filter(|secret| matches!(secret.value, SecretInput::Value(_)));
        let fault =
            |name| format!("secret {name} is in clear: write {{env: NAME}} or {{file: PATH}}, which the node reads");
        parameters.chain(secrets.map(|secret| fault(&secret.name))).collect()
    }

    /// Adds the objects of a cluster. A user who may not see them gets none.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn add_buses_of(&mut self, session: &Session) -> Result<(), Failure> {
        let present = match PresentBuses::read(session) {
            Err(failure) if failure.has(ErrorCode::Forbidden) => return Ok(()),
            present => present?,
        };
        self.allow = Some(present.allow.allow).filter(|rules| !rules.is_empty());
        for (_, (noun, _, settings)) in &present.objects {
            match noun {
                Noun::Secret => self.secrets.push(session.api.read(settings)?),
                Noun::Connection => self.connections.push(session.api.read(settings)?),
                Noun::Destination => self.destinations.push(session.api.read(settings)?),
                Noun::Bus => self.buses.push(session.api.read(settings)?),
                Noun::Rule => self.rules.push(session.api.read(settings)?),
                Noun::EventStream => self.event_streams.push(session.api.read(settings)?),
                Noun::Source => self.sources.push(session.api.read(settings)?),
            }
        }
        Ok(())
    }
}

/// Settings of an object as a node would show them: with the mask in place of credentials in addresses and headers.
#[must_use]
pub fn masked_settings(mut settings: Value) -> Value {
    if let Some(targets) = settings.get_mut("targets").and_then(Value::as_array_mut) {
        targets.iter_mut().for_each(|target| *target = masked_settings(target.take()));
    }
    if let Some(target) = settings.get_mut("target") {
        *target = masked_settings(target.take());
    }
    if let Some(Value::String(url)) = settings.get_mut("url") {
        *url = masked_url(std::mem::take(url));
    }
    let kind = settings.get("type").and_then(Value::as_str).unwrap_or_default().to_owned();
    for (key, value) in settings.get_mut("parameters").and_then(Value::as_object_mut).into_iter().flatten() {
        if let Ok(written) = serde_json::from_value(value.clone()) {
            *value = json!(masked(&kind, key, written));
        }
    }
    settings
}

/// Settings of an object as they take effect on one that has these `now`, so that a default equals its value.
#[must_use]
pub fn in_effect(mut settings: Value, now: Option<&Value>) -> Value {
    let read = |target: &Value| serde_json::from_value::<TargetSettings>(target.clone()).ok();
    let mut now = now.cloned().unwrap_or_default();
    let present: Vec<_> = targets_in(&mut now).filter_map(|target| read(target)).collect();
    for target in targets_in(&mut settings) {
        if let Some(wanted) = read(target) {
            let before = present.iter().find(|before| (&before.id, &before.kind) == (&wanted.id, &wanted.kind));
            *target = json!(TargetSettings { errors_tolerance: Some(wanted.tolerance()), ..wanted.replacing(before) });
        }
    }
    settings
}

fn targets_in(settings: &mut Value) -> impl Iterator<Item = &mut Value> {
    settings.as_object_mut().into_iter().flatten().flat_map(|(name, value)| match (name.as_str(), value) {
        ("targets", Value::Array(targets)) => targets.as_mut_slice(),
        ("target", target) => std::slice::from_mut(target),
        _ => &mut [],
    })
}

/// The objects of a cluster's buses with their versions.
#[derive(Debug)]
pub struct PresentBuses {
    pub allow: AllowList,
    pub objects: Vec<(u64, BusObject)>,
}

impl PresentBuses {
    /// # Errors
    /// [`Failure`].
    pub fn read(session: &Session) -> Result<Self, Failure> {
        let (allow, mut objects) = (session.api.read(&session.api.get("/v1/allow-list")?)?, Vec::new());
        for noun in Noun::ALL {
            for item in session.api.list(&noun.collection())? {
                let ObjectView { name, version, settings, .. } = session.api.read(&item)?;
                objects.push((version, (noun, name, settings)));
            }
        }
        Ok(Self { allow, objects })
    }

    /// Version and settings of an object.
    #[must_use]
    pub fn find(&self, noun: Noun, name: &str) -> Option<(u64, Value)> {
        let found = self.objects.iter().find(|(_, (kind, known, _))| *kind == noun && known == name);
        found.map(|(version, (.., settings))| (*version, settings.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_default_tolerance_compares_as_its_value() {
        let left_out = json!({ "type": "http", "dead_letters": { "bus": "failed" } });
        let named = json!({ "type": "http", "dead_letters": { "bus": "failed" }, "errors_tolerance": "all" });
        let stream = |target: Value| in_effect(json!({ "target": target }), None);
        assert_eq!(stream(left_out), stream(named.clone()));
        let rule = in_effect(json!({ "targets": [named, { "type": "http" }] }), None);
        assert_eq!([0, 1].map(|at| rule["targets"][at]["errors_tolerance"].clone()), ["all", "none"]);
    }

    #[test]
    fn a_file_that_leaves_out_keys_and_order_keeps_them() {
        let file = json!({ "target": { "type": "http", "concurrency": 4 } });
        let mut now = file.clone();
        (now["target"]["keeps_order"], now["target"]["keyed_by_source"]) = (json!(false), json!(false));
        assert_eq!(in_effect(file.clone(), Some(&now)), in_effect(now.clone(), None));
        let mut on = file.clone();
        (on["target"]["keeps_order"], on["target"]["keyed_by_source"]) = (json!(true), json!(true));
        assert_ne!(in_effect(on.clone(), Some(&now)), in_effect(now, None));
        assert_eq!(in_effect(on, Some(&file)), in_effect(file, None));
    }
}
