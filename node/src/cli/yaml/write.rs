//! Writes YAML in which control characters are escaped. Only double quotes allow escapes.

use std::fmt;

use serde::de::{Deserializer, MapAccess, Visitor};
use serde::ser::Error as _;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;
use serde_saphyr::DoubleQuoted;

use crate::printable::printable;

/// Writes a document, with fields in the order of their declaration.
///
/// # Errors
/// If the value has no form in JSON.
pub(in crate::cli) fn to_string(value: &impl Serialize) -> Result<String, serde_json::Error> {
    let json = serde_json::to_string_pretty(value)?;
    // JSON is YAML too.
    let text = serde_saphyr::to_string(&serde_json::from_str::<Ordered>(&json)?).unwrap_or_else(|_| json + "\n");
    Ok(printable(&text).into_owned())
}

/// Unlike [`Value`], keeps the order of fields.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Ordered {
    Text(Text),
    List(Vec<Ordered>),
    Object(Fields),
    Other(Value),
}

#[derive(Deserialize)]
#[serde(transparent)]
struct Text(String);

impl Text {
    fn needs_escapes(&self) -> bool {
        printable(&self.0) != self.0
    }
}

impl Serialize for Text {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.needs_escapes() { DoubleQuoted(&self.0).serialize(serializer) } else { self.0.serialize(serializer) }
    }
}

struct Fields(Vec<(Text, Ordered)>);

impl Serialize for Fields {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // The library ignores `DoubleQuoted` in keys.
        if self.0.iter().any(|(name, _)| name.needs_escapes()) {
            return Err(S::Error::custom("key"));
        }
        serializer.collect_map(self.0.iter().map(|(name, value)| (name, value)))
    }
}

impl<'de> Deserialize<'de> for Fields {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Fields {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(field) = map.next_entry()? {
            self.0.push(field);
        }
        Ok(self)
    }
}
