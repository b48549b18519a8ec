//! JSON of users, kept as text. [`Value`] would turn `1.10` into `1.1`, and round integers beyond 64 bits.

use std::collections::BTreeMap;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use serde_json::{Error, Value};

/// Maximum nesting, as in `serde_json`.
const MAXIMUM_DEPTH: usize = 128;

/// Members of an object, unparsed.
pub type Members<'a> = BTreeMap<String, &'a RawValue>;

/// A string as it is, and any other value as compact JSON with sorted members and with its numbers as they are written.
///
/// # Errors
/// [`Error`] if the value is nested too deeply, or a string is not Unicode.
pub fn text_of(value: &RawValue) -> Result<String, Error> {
    if value.get().starts_with('"') { serde_json::from_str(value.get()) } else { compact(value, MAXIMUM_DEPTH) }
}

fn compact(value: &RawValue, depth: usize) -> Result<String, Error> {
    let depth =
        depth.checked_sub(1).ok_or_else(|| Error::custom(format_args!("nested deeper than {MAXIMUM_DEPTH}")))?;
    let text = value.get();
    Ok(match text.chars().next() {
        Some('"') => Value::String(serde_json::from_str(text)?).to_string(),
        Some('[') => {
            let items = serde_json::from_str::<Vec<&RawValue>>(text)?.into_iter().map(|item| compact(item, depth));
            format!("[{}]", items.collect::<Result<Vec<_>, _>>()?.join(","))
        }
        Some('{') => {
            let members = serde_json::from_str::<Members<'_>>(text)?.into_iter();
            let members =
                members.map(|(name, value)| Ok(format!("{}:{}", Value::String(name), compact(value, depth)?)));
            format!("{{{}}}", members.collect::<Result<Vec<_>, Error>>()?.join(","))
        }
        _ => text.to_owned(),
    })
}

/// Reads JSON that is given as a text or as a value.
pub(crate) fn required<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    text_of(&Box::<RawValue>::deserialize(deserializer)?).map_err(D::Error::custom)
}

pub(crate) fn optional<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    let value = Option::<Box<RawValue>>::deserialize(deserializer)?;
    value.as_deref().map(text_of).transpose().map_err(D::Error::custom)
}

#[cfg(test)]
mod tests {
    use crate::bus_rule::PutRule;
    use crate::bus_source::ScheduleSettings;

    #[test]
    fn numbers_in_patterns_parameters_and_data_stay_as_written() {
        for number in ["1.10", "1e3", "1834567890123456789", "123456789012345678901234567890", "1e999"] {
            let (typed, kept) =
                (format!(r#"{{"b": [{number}], "a": "\u0078"}}"#), format!(r#"{{"a":"x","b":[{number}]}}"#));
            let parameters = format!(r#"{{"body": {{"template": {typed}}}, "keys": {number}}}"#);
            let target = format!(r#"{{"id": {number}, "type": "http", "parameters": {parameters}}}"#);
            let rule = format!(r#"{{"name": "r", "bus": "b", "pattern": {typed}, "targets": [{target}]}}"#);
            let rule: PutRule = serde_json::from_str(&rule).unwrap();
            let target = serde_json::json!(rule.targets[0]);
            assert_eq!(rule.pattern, kept);
            assert_eq!(target["parameters"]["body"]["template"], kept);
            assert_eq!([&target["id"], &target["parameters"]["keys"]], [number; 2]);
            let schedule: ScheduleSettings =
                serde_json::from_str(&format!(r#"{{"cron": "", "data": {typed}}}"#)).unwrap();
            assert_eq!(schedule.data, Some(kept));
        }
    }

    #[test]
    fn deep_nesting_is_refused() {
        let rule = format!(r#"{{"name": "r", "bus": "b", "pattern": {}{}}}"#, "[".repeat(5_000), "]".repeat(5_000));
        assert!(serde_json::from_str::<PutRule>(&rule).unwrap_err().to_string().contains("nested deeper than 128"));
    }
}
