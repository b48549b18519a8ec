//! JSON parameters as clients write them: names in any case, numbers as text, and empty texts for what is not set.

use causeway_bus::credentials::is_credential;
use causeway_core::bus::Setting;
use serde_json::{Map, Value};

use crate::eventbridge::fault::Fault;
use crate::eventbridge::parameters::Parameters;

/// A JSON object. Any other value has no members.
#[derive(Debug, Clone, Copy)]
pub(in crate::eventbridge) struct Members<'v>(pub(in crate::eventbridge) &'v Value);

impl<'v> Members<'v> {
    fn get(self, name: &str) -> Option<&'v Value> {
        let found = self.0.as_object()?.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value).filter(|value| !value.is_null())
    }

    pub(in crate::eventbridge) fn object(self, name: &str) -> Self {
        Self(self.get(name).unwrap_or(&Value::Null))
    }

    pub(in crate::eventbridge) fn is_empty(self) -> bool {
        self.0.as_object().is_none_or(Map::is_empty)
    }

    /// A string as it is, any other value as JSON. None for an empty one.
    pub(in crate::eventbridge) fn text(self, name: &str) -> Option<String> {
        self.get(name).map(text).filter(|text| !text.is_empty())
    }

    pub(in crate::eventbridge) fn list(self, name: &str) -> impl Iterator<Item = Self> {
        self.get(name).and_then(Value::as_array).into_iter().flatten().map(Self)
    }

    pub(in crate::eventbridge) fn texts(self, name: &str) -> Vec<String> {
        self.list(name).map(|each| text(each.0)).filter(|text| !text.is_empty()).collect()
    }

    /// A whole number, also with `.0`, as some SDKs send it.
    pub(in crate::eventbridge) fn number(self, name: &str) -> Result<Option<i64>, Fault> {
        let parse = |text: String| {
            text.strip_suffix(".0").unwrap_or(&text).parse().map_err(|_| Fault::invalid(name, "it is no whole number"))
        };
        self.text(name).map(parse).transpose()
    }

    /// The members with these names, in this spelling.
    pub(in crate::eventbridge) fn only(self, names: &[&str]) -> Map<String, Value> {
        names.iter().filter_map(|name| Some(((*name).to_owned(), self.get(name)?.clone()))).collect()
    }
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

impl Parameters {
    /// A parameter with a JSON object; null if it is missing.
    pub(in crate::eventbridge) fn json_object(&self, name: &str) -> Result<Value, Fault> {
        Ok(self.object::<Map<String, Value>>(name)?.map_or(Value::Null, Value::Object))
    }
}

/// Reads an annotation.
pub(super) fn kept(annotation: Option<&String>) -> Map<String, Value> {
    let mut members = annotation.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    // Version 6 stored them in clear.
    hide_credentials(&mut members);
    members
}

/// Masks the credentials among the members, and among pairs of `Key` and `Value`, at any depth.
fn hide_credentials(members: &mut Map<String, Value>) {
    let key = members.get("Key").and_then(Value::as_str).map(is_credential);
    // The data of a schedule is the user's own.
    for (name, value) in members.iter_mut().filter(|(name, _)| !name.eq_ignore_ascii_case("UserData")) {
        let is_secret = key.map_or_else(|| is_credential(name), |is_secret| is_secret && name == "Value");
        match value {
            Value::String(text) if is_secret && !text.is_empty() && !text.starts_with(Setting::SECRET_PREFIX) => {
                Setting::MASK.clone_into(text);
            }
            Value::Object(members) => hide_credentials(members),
            Value::Array(items) => items.iter_mut().filter_map(Value::as_object_mut).for_each(hide_credentials),
            _ => {}
        }
    }
}

/// Writes an annotation.
pub(super) fn annotation(mut members: Map<String, Value>) -> Result<Option<String>, Fault> {
    const MAXIMUM_BYTES: usize = 32 * 1024;
    hide_credentials(&mut members);
    let text = Value::Object(members).to_string();
    if text.len() > MAXIMUM_BYTES {
        return Err(Fault::of("InvalidArgument", format!("The parameters are longer than {MAXIMUM_BYTES} bytes.")));
    }
    Ok(Some(text))
}
