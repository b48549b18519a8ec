//! One value that is made from an event, in any of the four forms. Parameters of the targets of a bus are such values.

use super::compile::Compiler;
use super::{Fault, FieldSpecification, Limits, OutgoingField, RecordError, Rule, record_error};
use crate::event::Fields;
use crate::path::Path;

/// Maximum size of a value, in bytes: the largest message that RocketMQ takes by default.
const MAXIMUM_BYTES: usize = 4 << 20;
const LIMITS: Limits = Limits { body_bytes: MAXIMUM_BYTES, properties_bytes: MAXIMUM_BYTES };

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expression(Rule);

impl Expression {
    /// The whole event.
    #[must_use]
    pub fn original() -> Self {
        Self(Rule::Path(Path::default()))
    }

    /// Compiles a specification. Its faults name the field `Body`.
    ///
    /// # Errors
    /// Every [`Fault`].
    pub fn compile(specification: &FieldSpecification<'_>) -> Result<Self, Vec<Fault>> {
        let mut compiler = Compiler { limits: LIMITS, faults: Vec::new() };
        compiler.field(OutgoingField::Body, specification).map(Self).ok_or(compiler.faults)
    }

    /// The value, if it is the same for every event.
    #[must_use]
    pub fn constant(&self) -> Option<&str> {
        match &self.0 {
            Rule::Constant(text) => Some(text),
            Rule::Path(_) | Rule::Template(_) => None,
        }
    }

    /// The path, if the value is a part of the event, or the whole.
    #[must_use]
    pub fn path(&self) -> Option<&Path> {
        match &self.0 {
            Rule::Path(path) => Some(path),
            Rule::Constant(_) | Rule::Template(_) => None,
        }
    }

    /// Like [`Self::path`], also for a template that is one placeholder.
    #[must_use]
    pub fn only_path(&self) -> Option<&Path> {
        if let Rule::Template(template) = &self.0 { template.only_path() } else { self.path() }
    }

    /// For each placeholder, the path whose value it inserts unchanged.
    #[must_use]
    pub fn placeholders(&self) -> Vec<Option<Path>> {
        let Rule::Template(template) = &self.0 else { return Vec::new() };
        template.placeholders().map(|path| path.cloned()).collect()
    }

    /// The value for an event; none for a path without a value.
    ///
    /// # Errors
    /// Reason why it fails for this event.
    pub fn text(&self, event: &impl Fields) -> Result<Option<String>, RecordError> {
        self.0.text(event, MAXIMUM_BYTES, false).map_err(|error| record_error(error, OutgoingField::Body, LIMITS))
    }

    /// The constant text before, between and after the placeholders; none if the whole value comes from the event.
    #[must_use]
    pub fn texts(&self) -> Option<Vec<String>> {
        match &self.0 {
            Rule::Constant(text) => Some(vec![text.clone()]),
            Rule::Template(template) => template.texts(),
            Rule::Path(_) => None,
        }
    }

    /// The value of each placeholder, for a caller that keeps them apart from [`Self::texts`].
    ///
    /// # Errors
    /// Reason why it fails for this event.
    pub fn values(&self, event: &impl Fields) -> Result<Vec<Option<String>>, RecordError> {
        let Rule::Template(template) = &self.0 else { return Ok(Vec::new()) };
        template.values(event, MAXIMUM_BYTES).map_err(|error| record_error(error, OutgoingField::Body, LIMITS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::Json;

    fn template(text: &str) -> Expression {
        let value = Some(r#"{"v":"$.data.v","n":"$.data.n","none":"$.data.none"}"#);
        Expression::compile(&FieldSpecification { form: Some("TEMPLATE"), value, template: Some(text) }).unwrap()
    }

    fn event() -> Json {
        Json::parse(r#"{"data":{"v":"<a href=\"x\">it's</a>\n","n":1.50}}"#).unwrap()
    }

    #[test]
    fn functions_escape_once_wherever_they_stand() {
        for (text, expected) in [
            ("say ${jsonEscape(v)}", r#"say <a href=\"x\">it's</a>\n"#),
            (r#"{"t":"${jsonEscape(v)}"}"#, r#"{"t":"<a href=\"x\">it's</a>\n"}"#),
            (r#"{"t":"${v}"}"#, r#"{"t":"<a href=\"x\">it's</a>\n"}"#),
            (r#"{"t":${jsonEscape(n)}}"#, r#"{"t":"1.50"}"#),
            ("<p>${htmlEscape(v)}</p>", "<p>&lt;a href=&quot;x&quot;&gt;it&#39;s&lt;/a&gt;\n</p>"),
            (r#"{"t":"${htmlEscape(v)}"}"#, r#"{"t":"&lt;a href=&quot;x&quot;&gt;it&#39;s&lt;/a&gt;\n"}"#),
            ("${htmlEscape(none):-<none>}", "<none>"),
        ] {
            assert_eq!(template(text).text(&event()).unwrap().as_deref(), Some(expected), "{text}");
        }
    }

    #[test]
    fn a_function_of_an_unknown_variable_is_a_fault() {
        let specification =
            FieldSpecification { form: Some("TEMPLATE"), value: Some("{}"), template: Some("${jsonEscape(v)}") };
        let faults = Expression::compile(&specification).unwrap_err();
        assert!(faults[0].to_string().contains("there is no variable \"v\""), "{faults:?}");
    }

    #[test]
    fn texts_and_values_are_kept_apart() {
        let statement = template("${n} a ${none}${none:-0} b");
        assert_eq!(statement.texts().unwrap(), ["", " a ", "", " b"]);
        assert_eq!(statement.values(&event()).unwrap(), [Some("1.50".to_owned()), None, Some("0".to_owned())]);
    }
}
