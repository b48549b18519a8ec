//! Parameters of a request, from query and form together.
//!
//! An object is sent as JSON text. Older SDKs spread it over several parameters with dots in their names, such as
//! `RunOptions.BatchWindow.CountBasedWindow`. Both forms are supported.

use std::collections::BTreeMap;

use causeway_api::expected::reworded;
use causeway_api::json_text::{Members, text_of};
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use crate::eventbridge::encoding::decoded;
use crate::eventbridge::fault::Fault;

/// Maximum depth of a spread object. All objects of EventBridge are less deep.
const MAXIMUM_STEPS: usize = 8;

/// Members that hold JSON of the user, as a text or as a value.
const OF_USERS: [&str; 3] = ["Value", "Template", "UserData"];

/// Parses JSON. A member of the user becomes a text if its numbers would change otherwise.
fn parse(text: &str) -> Result<Value, serde_json::Error> {
    let mut value = serde_json::from_str(text)?;
    keep_numbers(&mut value, text)?;
    Ok(value)
}

/// `text` is the JSON that `value` was parsed from.
fn keep_numbers(value: &mut Value, text: &str) -> Result<(), serde_json::Error> {
    match value {
        Value::Array(items) => {
            let written: Vec<&RawValue> = serde_json::from_str(text)?;
            items.iter_mut().zip(written).try_for_each(|(item, written)| keep_numbers(item, written.get()))?;
        }
        Value::Object(members) => {
            for (name, written) in serde_json::from_str::<Members<'_>>(text)? {
                let Some(member) = members.get_mut(&name).filter(|member| !member.is_string()) else { continue };
                if OF_USERS.iter().any(|known| known.eq_ignore_ascii_case(&name)) {
                    let (exact, parsed) = (text_of(written)?, member.to_string());
                    if exact != parsed {
                        *member = Value::String(exact);
                    }
                } else {
                    keep_numbers(member, written.get())?;
                }
            }
        }
        _ => {}
    }
    Ok(())
}

/// Parameters of a request. An empty value mostly counts as missing, because some clients omit empty parameters.
#[derive(Debug)]
pub(super) struct Parameters(BTreeMap<String, String>);

impl Parameters {
    /// Parses query and form. The form takes precedence.
    pub(super) fn read(query: &str, form: &[u8]) -> Self {
        let mut all = decoded(query.as_bytes());
        all.extend(decoded(form));
        Self(all)
    }

    /// Parses the JSON object of an older SDK.
    pub(super) fn of_json(body: &[u8]) -> Result<Self, Fault> {
        let invalid = |error| Fault::invalid("The body", format_args!("it is no JSON object: {}", reworded(&error)));
        let members: Members<'_> =
            if body.is_empty() { Members::new() } else { serde_json::from_slice(body).map_err(invalid)? };
        let given = members.into_iter().filter(|(_, value)| !["null", "\"\""].contains(&value.get()));
        given.map(|(name, value)| Ok((name, text_of(value).map_err(invalid)?))).collect::<Result<_, _>>().map(Self)
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.new_text(name).filter(|text| !text.is_empty())
    }

    /// The value of a parameter that a change may leave out, or make empty.
    pub(super) fn new_text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Value of a mandatory parameter.
    pub(super) fn required(&self, name: &str) -> Result<&str, Fault> {
        self.text(name).ok_or_else(|| Fault::missing(name))
    }

    pub(super) fn number(&self, name: &str) -> Result<Option<u64>, Fault> {
        let number = |text: &str| text.parse().map_err(|_| Fault::invalid(name, "it is no whole number"));
        self.text(name).map(number).transpose()
    }

    /// Decodes an object.
    pub(super) fn object<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Fault> {
        let value = match self.text(name) {
            Some(text) => parse(text).map_err(|error| Fault::invalid(name, format_args!("it is no JSON: {error}")))?,
            None => match self.spread(name) {
                Some(value) => value,
                None => return Ok(None),
            },
        };
        let read = serde_path_to_error::deserialize(value).map_err(|error| {
            let (path, why) = (error.path().to_string(), reworded(error.inner()));
            Fault::invalid(&if path == "." { name.to_owned() } else { format!("{name}.{path}") }, why)
        })?;
        Ok(Some(read))
    }

    /// Assembles an object from parameters with dots in their names.
    fn spread(&self, name: &str) -> Option<Value> {
        let prefix = format!("{name}.");
        let members = self.0.range(prefix.clone()..).take_while(|(key, _)| key.starts_with(&prefix));
        let mut object = Map::new();
        for (key, value) in members.filter(|(_, value)| !value.is_empty()) {
            let mut at = &mut object;
            let mut steps = key.get(prefix.len()..).unwrap_or_default().splitn(MAXIMUM_STEPS, '.').peekable();
            while let Some(step) = steps.next() {
                if steps.peek().is_none() {
                    at.insert(step.to_owned(), Value::String(value.clone()));
                    break;
                }
                let inner = at.entry(step).or_insert_with(|| Value::Object(Map::new()));
                let Value::Object(inner) = inner else { break };
                at = inner;
            }
        }
        (!object.is_empty()).then_some(Value::Object(object))
    }

    /// Parses names and values such as `Tags.1.Key=env&Tags.1.Value=prod`.
    pub(super) fn pairs(&self, name: &str) -> BTreeMap<String, String> {
        let numbered = (1_u32..).map(|number| format!("{name}.{number}."));
        let keys = numbered.map_while(|prefix| Some((self.text(&format!("{prefix}Key"))?.to_owned(), prefix)));
        keys.map(|(key, prefix)| (key, self.text(&format!("{prefix}Value")).unwrap_or_default().to_owned())).collect()
    }

    /// Parses a list such as `TagKey.1=env&TagKey.2=team`.
    pub(super) fn list(&self, name: &str) -> Vec<String> {
        (1_u32..).map_while(|number| self.text(&format!("{name}.{number}")).map(str::to_owned)).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn objects_come_as_json_or_spread() {
        let form = br#"A=%7B%22b%22%3A%7B%22c%22%3A1%7D%7D&D.b.c=1&D.e=x&D2.e=y&Tags.1.Key=env&Tags.1.Value=prod&Tags.2.Key=t&L.1=a&L.2=b"#;
        let parameters = Parameters::read("Q=1&L.2=ignored", form);
        assert_eq!(parameters.object::<Value>("A").unwrap(), Some(json!({ "b": { "c": 1 } })));
        assert_eq!(parameters.object::<Value>("D").unwrap(), Some(json!({ "b": { "c": "1" }, "e": "x" })));
        assert_eq!(parameters.object::<Value>("E").unwrap(), None);
        let deep = Parameters::read("", format!("A{}=1", ".b".repeat(100_000)).as_bytes());
        let deep = deep.object::<Value>("A").unwrap().unwrap().to_string();
        assert_eq!(deep.matches('{').count(), MAXIMUM_STEPS);
        let tags = parameters.pairs("Tags");
        assert_eq!(tags, [("env", "prod"), ("t", "")].map(|(key, value)| (key.to_owned(), value.to_owned())).into());
        assert_eq!(
            (parameters.list("L"), parameters.number("Q").unwrap()),
            (vec!["a".to_owned(), "b".to_owned()], Some(1))
        );
    }

    #[test]
    fn numbers_of_users_stay_as_written() {
        let body = br#"{"P":{"a":[1.10]},"T":[{"Value":1.10,"N":1,"UserData":{"n":18446744073709551617}}]}"#;
        let parameters = Parameters::of_json(body).unwrap();
        assert_eq!(parameters.text("P"), Some(r#"{"a":[1.10]}"#));
        let expected = json!([{ "Value": "1.10", "N": 1, "UserData": r#"{"n":18446744073709551617}"# }]);
        assert_eq!(parameters.object::<Value>("T").unwrap(), Some(expected));
    }

    #[test]
    fn a_fault_names_its_parameter() {
        let parameters = Parameters::read("A=%7B&N=x&S=%7B%22b%22%3A%22x%22%7D", b"");
        assert!(parameters.object::<Value>("A").unwrap_err().message.starts_with("A: it is no JSON"));
        assert_eq!(parameters.number("N").unwrap_err().message, "N: it is no whole number");
        assert_eq!(parameters.required("X").unwrap_err().code, "MissingX");
        let typed = parameters.object::<BTreeMap<String, u64>>("S").unwrap_err();
        assert!(typed.message.starts_with("S.b: invalid type: string \"x\", expected a whole number"), "{typed:?}");
    }
}
