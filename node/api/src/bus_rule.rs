//! Rules of event buses with their targets, and what targets connect with.

use std::collections::BTreeMap;
use std::fmt;

use causeway_core::bus::{OnLoss, TargetSpec};
use causeway_core::delivery::{ErrorsTolerance, RetryStrategy};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use crate::bus::{is_yes, yes};
use crate::change::is_default;
use crate::instance::SecretInput;
use crate::json_text::{Members, text_of};
use crate::stream::PlaceSettings;

/// The body of `POST /v1/rules` and `PUT /v1/rules/BUS/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PutRule {
    /// Its name, unique on its bus.
    pub name: String,
    /// Its bus.
    pub bus: String,
    /// Its description.
    #[serde(default, skip_serializing_if = "is_default")]
    pub description: String,
    /// The event pattern, as text or as an object; every event when left out.
    #[serde(default = "every_event", deserialize_with = "crate::json_text::required")]
    pub pattern: String,
    /// A disabled rule delivers nothing, and never delivers the events that arrive meanwhile; true when left out.
    #[serde(default = "yes", skip_serializing_if = "is_yes")]
    pub enabled: bool,
    /// Each gets every event that matches.
    #[serde(default)]
    pub targets: Vec<TargetSettings>,
}

/// The pattern that matches every event.
#[must_use]
pub fn every_event() -> String {
    "{}".to_owned()
}

/// A target of a rule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TargetSettings {
    /// Unique in its rule. A target keeps its position for as long as it keeps its id. That of an event
    /// stream is always `target`, also when it is left out.
    #[serde(default, deserialize_with = "crate::json_text::required")]
    #[cfg_attr(feature = "schema", schemars(!default))]
    pub id: String,
    /// `http`, `rocketmq`, `kafka`, `postgresql` ...: `docs/guides/targets.md` lists them with their parameters.
    #[serde(rename = "type")]
    pub kind: String,
    /// Its parameters by name.
    #[serde(default)]
    pub parameters: BTreeMap<String, ParameterSettings>,
    /// `exponential_decay_retry` when left out.
    #[serde(default = "for_a_day")]
    pub retry: RetryStrategy,
    /// After the last retry: `none` stops the target, `all` goes on. Left out: `all` while there are `dead_letters`,
    /// and else `none`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub errors_tolerance: Option<ErrorsTolerance>,
    /// When its source has lost events: `stop` (the default) or `continue`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub on_loss: OnLoss,
    /// Gets the events that could not be delivered, as they came.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dead_letters: Option<DeadLetterSettings>,
    /// Most requests in flight; 1 when left out. With more, the events of each key stay in order.
    #[serde(default = "one")]
    pub concurrency: u32,
    /// At most so many events a second; no limit when left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events_per_second: Option<u32>,
    /// `false` gives up the order of keys above a concurrency of 1, unless there is `order_by`. Left out: unchanged,
    /// and `true` for a new target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keeps_order: Option<bool>,
    /// `false` makes the ids of messages and documents from an event's id alone, without its source. Left out:
    /// unchanged, and `true` for a new target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keyed_by_source: Option<bool>,
}

impl TargetSettings {
    /// A target with all defaults.
    #[must_use]
    pub fn new(id: &str, kind: &str) -> Self {
        Self {
            id: id.to_owned(),
            kind: kind.to_owned(),
            parameters: BTreeMap::new(),
            retry: for_a_day(),
            errors_tolerance: None,
            on_loss: OnLoss::Stop,
            dead_letters: None,
            concurrency: one(),
            events_per_second: None,
            keeps_order: None,
            keyed_by_source: None,
        }
    }

    /// The settings after a change from `before`. `keeps_order` and `keyed_by_source` are left out unless they are off.
    #[must_use]
    pub fn replacing(&self, before: Option<&Self>) -> Self {
        let off = |of: fn(&Self) -> Option<bool>| of(self).or(before.and_then(of)).filter(|is_on| !is_on);
        Self {
            keeps_order: off(|target| target.keeps_order).filter(|_| self.concurrency > 1),
            keyed_by_source: off(|target| target.keyed_by_source),
            ..self.clone()
        }
    }

    /// The tolerance in effect.
    #[must_use]
    pub fn tolerance(&self) -> ErrorsTolerance {
        self.errors_tolerance.unwrap_or(TargetSpec::default_tolerance(self.dead_letters.is_some()))
    }
}

fn for_a_day() -> RetryStrategy {
    RetryStrategy::ExponentialDecayRetry
}

fn one() -> u32 {
    1
}

/// A topic or a bus.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged, deny_unknown_fields)]
pub enum DeadLetterSettings {
    /// A RocketMQ topic; a missing one is created.
    Topic(PlaceSettings),
    /// Another bus.
    Bus {
        /// Its name.
        bus: String,
    },
}

/// A derived implementation would not ask for texts, so YAML would give it a number for the name `2026`.
impl<'de> Deserialize<'de> for DeadLetterSettings {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let wrong = || D::Error::custom("write {instance: NAME, topic: TOPIC} or {bus: NAME}");
        let mut members = BTreeMap::<String, String>::deserialize(deserializer).map_err(|_| wrong())?;
        match ["instance", "topic", "bus"].map(|name| members.remove(name)) {
            [Some(instance), Some(topic), None] if members.is_empty() => {
                Ok(Self::Topic(PlaceSettings { instance, topic }))
            }
            [None, None, Some(bus)] if members.is_empty() => Ok(Self::Bus { bus }),
            _ => Err(wrong()),
        }
    }
}

/// A constant, or a value that is made from each event. A secret is given as itself, as `secret:NAME`, or as `******`
/// to keep it.
#[derive(Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum ParameterSettings {
    /// A constant.
    Constant(String),
    /// Any form.
    Made {
        /// `ORIGINAL`, `CONSTANT`, `JSONPATH` or `TEMPLATE`; left out with a `template`, or with `path` for `value`.
        form: String,
        /// The constant, the path, or the variables of the template.
        #[serde(skip_serializing_if = "Option::is_none")]
        value: Option<String>,
        /// Text with `${variable}`. Without variables, a placeholder is a path: `${$.data.id}`.
        #[serde(skip_serializing_if = "Option::is_none")]
        template: Option<String>,
    },
    /// A constant that is sealed, for any parameter. Answers show `******`.
    Secret {
        /// The constant.
        secret: String,
    },
}

impl ParameterSettings {
    /// A constant has its short form.
    #[must_use]
    pub fn of(form: Option<&str>, value: Option<String>, template: Option<String>) -> Self {
        match form.map(|form| form.trim().to_ascii_uppercase()).filter(|form| !form.is_empty() && form != "CONSTANT") {
            Some(form) => Self::Made { form, value, template },
            None => Self::Constant(value.unwrap_or_default()),
        }
    }
}

/// A constant may be a secret.
impl fmt::Debug for ParameterSettings {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Constant(_) => "CONSTANT",
            Self::Made { form, .. } => form,
            Self::Secret { .. } => "SECRET",
        })
    }
}

impl<'de> Deserialize<'de> for ParameterSettings {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        const FORMS: &str =
            "write a text, {path: PATH}, {template: TEXT} or {form: FORM, value: VALUE, template: TEXT}";
        let given = Box::<RawValue>::deserialize(deserializer)?;
        let mut members: Members<'_> = match given.get().chars().next() {
            Some('{') => serde_json::from_str(given.get()).map_err(D::Error::custom)?,
            Some('n' | '[') => return Err(D::Error::custom(FORMS)),
            _ => return text_of(&given).map(Self::Constant).map_err(D::Error::custom),
        };
        let mut take = |name: &str| {
            let value = members.remove(name).filter(|value| value.get() != "null");
            value.map(text_of).transpose().map_err(D::Error::custom)
        };
        let secret = take("secret")?;
        match (take("form")?, take("path")?, take("value")?, take("template")?) {
            _ if !members.is_empty() => Err(D::Error::custom(FORMS)),
            (None, None, None, None) => {
                secret.map(|secret| Self::Secret { secret }).ok_or_else(|| D::Error::custom(FORMS))
            }
            _ if secret.is_some() => Err(D::Error::custom(FORMS)),
            (None, Some(path), None, None) => Ok(Self::of(Some("JSONPATH"), Some(path), None)),
            (None, None, value, Some(template)) => Ok(Self::of(Some("TEMPLATE"), value, Some(template))),
            (Some(form), None, value, template) => Ok(Self::of(Some(&form), value, template)),
            _ => Err(D::Error::custom(FORMS)),
        }
    }
}

/// The body of `POST /v1/connections` and `PUT /v1/connections/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PutConnection {
    /// Its name.
    pub name: String,
    /// Type of the targets that it is for, such as `http` or `kafka`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Its description.
    #[serde(default, skip_serializing_if = "is_default")]
    pub description: String,
    /// Address and credentials, as constants.
    #[serde(default)]
    pub parameters: BTreeMap<String, ParameterSettings>,
}

/// The body of `POST /v1/destinations` and `PUT /v1/destinations/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PutDestination {
    /// Its name.
    pub name: String,
    /// Its description.
    #[serde(default, skip_serializing_if = "is_default")]
    pub description: String,
    /// Its address, or `secret:NAME`.
    pub url: String,
    /// `POST` when left out.
    #[serde(default = "post")]
    pub method: String,
    /// A connection of the type `http`, with the credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connection: Option<String>,
}

fn post() -> String {
    "POST".to_owned()
}

/// The body of `POST /v1/secrets` and `PUT /v1/secrets/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PutSecret {
    /// Parameters name it as `secret:NAME`.
    pub name: String,
    /// Where each node finds it, or the secret itself. A sealed one is shown as `{"kept":{}}`.
    #[serde(deserialize_with = "required_secret")]
    pub value: SecretInput,
}

fn required_secret<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SecretInput, D::Error> {
    crate::instance::secret_input(deserializer)?.ok_or_else(|| serde::de::Error::custom("the secret is missing"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn parameters_have_short_forms_and_are_shown_in_one() {
        for (written, shown) in [
            (json!(5432), json!("5432")),
            (json!({ "form": "constant", "value": "a" }), json!("a")),
            (json!({ "path": "$.id" }), json!({ "form": "JSONPATH", "value": "$.id" })),
            (json!({ "form": "ORIGINAL" }), json!({ "form": "ORIGINAL" })),
            (json!({ "secret": "a" }), json!({ "secret": "a" })),
            (
                json!({ "value": { "v": "$.id" }, "template": { "id": "${v}" } }),
                json!({ "form": "TEMPLATE", "value": "{\"v\":\"$.id\"}", "template": "{\"id\":\"${v}\"}" }),
            ),
        ] {
            assert_eq!(json!(serde_json::from_value::<ParameterSettings>(written).unwrap()), shown);
        }
        for wrong in
            [json!(null), json!([]), json!({}), json!({ "paht": "$" }), json!({ "path": "$", "form": "ORIGINAL" })]
        {
            assert!(serde_json::from_value::<ParameterSettings>(wrong).is_err());
        }
    }
}

/// A type of targets and connections.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TargetType {
    /// Its name, such as `http`.
    pub name: String,
    /// Other names for it.
    pub aliases: Vec<String>,
    /// False if this build lacks it.
    pub is_built: bool,
    /// Its parameters.
    pub parameters: Vec<TargetParameter>,
}

/// A parameter of a type of targets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TargetParameter {
    /// Its name. With a dot at its end, it stands for all names that begin so.
    pub name: String,
    /// Other names for it.
    pub aliases: Vec<String>,
    /// True if it is sealed and never shown.
    pub is_secret: bool,
    /// True if it can be made from each event.
    pub is_per_event: bool,
    /// True if a connection can hold it.
    pub is_shared: bool,
    /// True if the target or its connection must have it.
    #[serde(default)]
    pub is_required: bool,
    /// The values that it takes; empty for any.
    #[serde(default)]
    pub choices: Vec<String>,
}
