//! Overrides settings with environment variables: the key `http.listen` is the variable `CAUSEWAY_HTTP_LISTEN`.
//!
//! The name is `CAUSEWAY_` followed by the path of the key in capitals, with `_` for each dot. Variables take
//! precedence over the file. Unknown variables that begin with `CAUSEWAY_` are ignored, because platforms set some
//! themselves (a Kubernetes service named causeway creates `CAUSEWAY_PORT`). One that is similar to a key, or ends in a
//! unit, is reported in a note.

use crate::config::fault::{Fault, Origin};
use crate::config::file::{Draft, Setting};
use crate::config::keys;
use crate::config::keys::{Form, Key, Value};
use crate::config::suggest::distance;

/// Prefix of all variables.
pub const PREFIX: &str = "CAUSEWAY_";

/// Maximum edit distance between a variable and a similar key.
const NEAR: usize = 2;

/// Endings of keys that the variables of platforms do not have.
const UNITS: [&str; 4] = ["_MS", "_BYTES", "_PERCENT", "_PER_SECOND"];

/// Name of the variable that overrides a key.
#[must_use]
pub fn variable(key: &Key) -> String {
    format!("{PREFIX}{}", key.path.replace('.', "_").to_uppercase())
}

/// Applies overrides to the draft. Returns notes about variables that look mistyped.
pub fn apply(
    draft: &mut Draft,
    variables: impl IntoIterator<Item = (String, String)>,
    faults: &mut Vec<Fault>,
) -> Vec<String> {
    let mut notes = Vec::new();
    for (name, text) in variables.into_iter().filter(|(name, _)| name.starts_with(PREFIX)) {
        let Some(key) = keys::all().find(|key| variable(key) == name) else {
            let is_near = |variable: &String| distance(variable, &name) <= NEAR || is_abbreviation(&name, variable);
            let near = keys::all().map(variable).find(is_near);
            notes.extend(match near {
                Some(variable) => Some(format!("{name} is not read; did you mean {variable}?")),
                None if UNITS.iter().any(|unit| name.ends_with(unit)) => {
                    Some(format!("{name} is not read; list the keys with `causeway config example`"))
                }
                None => None,
            });
            continue;
        };
        let origin = Origin::Variable(name);
        match read(key, &text) {
            Some(value) => {
                draft.settings.insert(key.path, Setting { value, origin });
            }
            None => {
                let (reason, remedy) = match key.form {
                    Form::Switch => ("the value is neither true nor false", "give true or false"),
                    _ => ("the value is not an integer", "give digits only, without a unit"),
                };
                faults.push(Fault::new(key.path, origin, reason, remedy).value(&text));
            }
        }
    }
    notes.sort();
    notes
}

/// True if a variable ends within the last word of another, as `CAUSEWAY_NODE_DATA_DIR`.
fn is_abbreviation(name: &str, variable: &str) -> bool {
    variable.strip_prefix(name).is_some_and(|rest| !rest.starts_with('_')) && name.matches('_').count() > 1
}

fn read(key: &Key, text: &str) -> Option<Value> {
    match key.form {
        Form::Integer { .. } => text.trim().parse().ok().map(Value::Integer),
        Form::Switch => text.trim().parse().ok().map(Value::Switch),
        _ => Some(Value::Text(text.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    fn variables(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn a_variable_wins_over_the_file() {
        let text = "version = 1\n[http]\nlisten = \"127.0.0.1:1\"\n";
        let set = variables(&[("CAUSEWAY_HTTP_LISTEN", "127.0.0.1:2"), ("CAUSEWAY_NODE_ID", " 9 ")]);
        let config = crate::config::parse(text, "f", set).expect("valid").config;
        assert_eq!(config.http.listen.port(), 2);
        assert_eq!(config.node.id.0, 9);
    }

    #[test]
    fn strangers_are_left_alone_and_slips_are_noted() {
        let set =
            variables(&[("CAUSEWAY_PORT", "tcp://10.0.0.1:80"), ("CAUSEWAY_TOKEN", "t"), ("CAUSEWAY_NODE_IDD", "3")]);
        let loaded = crate::config::parse("version = 1", "f", set).expect("valid");
        assert_eq!(loaded.notes, ["CAUSEWAY_NODE_IDD is not read; did you mean CAUSEWAY_NODE_ID?"]);
        let short =
            variables(&[("CAUSEWAY_NODE_DATA_DIR", "/data"), ("CAUSEWAY_NODE", "n"), ("CAUSEWAY_NODE_DATA", "")]);
        let loaded = crate::config::parse("version = 1", "f", short).expect("valid");
        assert_eq!(loaded.notes, ["CAUSEWAY_NODE_DATA_DIR is not read; did you mean CAUSEWAY_NODE_DATA_DIRECTORY?"]);
        let removed = variables(&[("CAUSEWAY_REPLICATION_SETTLE_MS", "9000")]);
        let loaded = crate::config::parse("version = 1", "f", removed).expect("valid");
        assert!(loaded.notes[0].starts_with("CAUSEWAY_REPLICATION_SETTLE_MS is not read"), "{:?}", loaded.notes);
    }

    #[test]
    fn a_switch_is_set_by_its_variable_or_refused() {
        let parse = |value| crate::config::parse("version = 1", "f", variables(&[("CAUSEWAY_RELAY_ENABLED", value)]));
        assert!(!parse("false").expect("valid").config.relay.enabled);
        assert!(parse("true").expect("valid").config.relay.enabled);
        let text = parse("off").expect_err("no switch").to_string();
        assert!(text.contains("relay.enabled") && text.contains("neither true nor false"), "{text}");
    }

    #[test]
    fn a_fault_names_the_variable() {
        let set = variables(&[("CAUSEWAY_HTTP_LISTEN", "0.0.0.0:7500")]);
        let faults = crate::config::parse("version = 1", "f", set).expect_err("not loopback");
        let text = faults.to_string();
        assert!(text.contains("environment variable CAUSEWAY_HTTP_LISTEN"), "{text}");
        assert!(text.contains("CWY-0203"), "{text}");
    }
}
