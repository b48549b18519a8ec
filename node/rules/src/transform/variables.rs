//! Variables of a template and their values.

use super::fault::Reason;
use super::output::not_null;
use crate::event::{self, Field, Fields};
use crate::json::Json;
use crate::path::{self, Path};

/// Value of a variable.
#[derive(Debug, Clone, PartialEq, Eq)]
enum VariableValue {
    Path(Path),
    Literal(Json),
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Variable {
    name: String,
    meaning: VariableValue,
    used: bool,
}

/// Variables of one template, in the order of the specification. Only those in use are evaluated.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Variables(Vec<Variable>);

/// Fault of a variable: name, position, reason.
pub(super) type VariableFault = (Option<String>, Option<usize>, Reason);

impl Variables {
    /// Parses a flat JSON object; no variables for a blank text. Variables with faults keep their names, so that the
    /// template can still be checked.
    pub(super) fn parse(text: &str, faults: &mut Vec<VariableFault>) -> Self {
        let mut variables = Self::default();
        if text.trim().is_empty() {
            return variables;
        }
        let object = match Json::parse(text) {
            Ok(Json::Object(object)) => object,
            Ok(_) => {
                faults.push((None, None, Reason::ValueNotAnObject));
                return variables;
            }
            Err(error) => {
                faults.push((None, None, Reason::ValueNotJson(error)));
                return variables;
            }
        };
        for (name, value) in object {
            let meaning = meaning(value).unwrap_or_else(|(position, reason)| {
                faults.push((Some(name.clone()), position, reason));
                VariableValue::Literal(Json::Null)
            });
            if variables.0.iter().any(|variable| variable.name == name) {
                faults.push((Some(name.clone()), None, Reason::VariableTwice));
            }
            variables.0.push(Variable { name, meaning, used: false });
        }
        variables
    }

    /// Returns the number of a variable and marks it as used.
    pub(super) fn number(&mut self, name: &str) -> Option<usize> {
        let number = self.0.iter().position(|variable| variable.name == name)?;
        self.0.get_mut(number)?.used = true;
        Some(number)
    }

    /// Like [`Self::number`]. A name that is a path, such as `$.data.id`, needs no definition.
    pub(super) fn number_or_path(&mut self, name: &str) -> Result<usize, Reason> {
        if self.number(name).is_none() && name.starts_with('$') {
            let meaning = VariableValue::Path(Path::parse(name).map_err(Reason::Path)?);
            self.0.push(Variable { name: name.to_owned(), meaning, used: true });
        }
        self.number(name).ok_or_else(|| Reason::UnknownVariable(name.to_owned()))
    }

    pub(super) fn path(&self, number: usize) -> Option<&Path> {
        match &self.0.get(number)?.meaning {
            VariableValue::Path(path) => Some(path),
            VariableValue::Literal(_) => None,
        }
    }

    pub(super) fn name(&self, number: usize) -> &str {
        self.0.get(number).map_or("", |variable| &variable.name)
    }

    /// Paths of the variables in use.
    pub(super) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.0.iter().filter(|variable| variable.used).filter_map(|variable| match &variable.meaning {
            VariableValue::Path(path) => Some(path),
            VariableValue::Literal(_) => None,
        })
    }

    /// Values of the variables in use, by number; `None` for a missing value or null.
    pub(super) fn values<'e>(&'e self, event: &'e impl Fields) -> Result<Vec<Option<Field<'e>>>, event::Error> {
        let value = |variable: &'e Variable| match &variable.meaning {
            _ if !variable.used => Ok(None),
            VariableValue::Path(path) => Ok(path.find(event)?.and_then(not_null)),
            VariableValue::Literal(json) => Ok(Some(Field::Json(std::borrow::Cow::Borrowed(json)))),
        };
        self.0.iter().map(value).collect()
    }
}

fn meaning(value: Json) -> Result<VariableValue, (Option<usize>, Reason)> {
    match value {
        Json::Text(text) if text.trim_start().starts_with('$') => Path::parse(&text)
            .map(VariableValue::Path)
            .map_err(|error: path::Error| (error.position(), Reason::Variable(error))),
        Json::Text(_) | Json::Number(_) | Json::Bool(_) => Ok(VariableValue::Literal(value)),
        Json::Null | Json::Array(_) | Json::Object(_) => Err((None, Reason::VariableNotFlat)),
    }
}
