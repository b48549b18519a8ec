//! Event pattern of a stream (EventBridge's `FilterPattern`): a JSON object in the shape of the event.
//!
//! ```json
//! {"data":{"systemProperties":{"TAGS":["paid","shipped"]},"userProperties":{"region":[{"prefix":"cn-"}]}}}
//! ```
//!
//! All named fields must match. A field matches if at least one entry of its array does: a value, or a condition
//! `prefix`, `suffix`, `contains`, `anything-but`, `numeric`, `cidr`, `exists`. An empty text, spaces and `{}` match
//! every event. `docs/specs/event-patterns.md` describes the whole language and its limits.
//!
//! The semantics follow EventBridge's documentation and Apache's evaluator (`tools/pattern` of rocketmq-eventbridge),
//! which refuses some documented features. Differences, each with a test in `vectors.txt`:
//!
//! | pattern | Apache | here | reason |
//! |---|---|---|---|
//! | empty text, or spaces | refused | matches every event | a stream without a filter has it |
//! | `contains` | refused | a condition | it is documented |
//! | `cidr` of IPv6 | refused | a condition | nothing speaks against it |
//! | `cidr`: first and last address, `/32` | never match | match | a block contains all its addresses |
//! | a name with a dot | a path | a name | properties have such names; the shape of the pattern is the path |
//! | `exists` on an object or an empty array | neither true nor false | the field exists | content does not matter |
//! | `exists:false` on an event without data | false | true | the field is missing |
//! | an array with objects or arrays in it | never matches | its other elements count | that is the intersection |
//! | `numeric` on a property | never matches | compares its text if that is a JSON number | a property cannot be a number |
//!
//! A pattern is compiled once. Tests that need the body come last; a pattern without such tests never reads it.

use compile::Compiler;
use condition::AnyOf;

pub use explain::{MAXIMUM_SHOWN_BYTES, Mismatch};
pub use fault::{Fault, Problem};

use crate::event::{self, Absent, Field, Fields, absent};
use crate::json::{Json, PathText, Step};
use crate::path::Part;

mod block;
mod compile;
mod condition;
mod explain;
mod fault;
mod numeric;
#[cfg(test)]
mod tests;

/// Maximum length of a pattern, in bytes. It also limits the number of fields and values.
pub const MAXIMUM_PATTERN_BYTES: usize = 10_240;

/// Maximum depth of a field, in names.
pub const MAXIMUM_DEPTH: usize = 32;

/// Maximum number of faults reported for one pattern.
pub const MAXIMUM_FAULTS: usize = 64;

const DATA: &str = "data";
const PROPERTIES: &[&str] = &["systemProperties", "userProperties"];

/// Top-level names of an event, except `data`: those of CloudEvents and EventBridge's extensions.
const ATTRIBUTES: &[&str] = &[
    "id",
    "source",
    "specversion",
    "type",
    "datacontenttype",
    "dataschema",
    "subject",
    "time",
    "aliyunaccountid",
    "aliyuneventbusname",
    "aliyunoriginalaccountid",
    "aliyunpublishaddr",
    "aliyunpublishtime",
    "aliyunregionid",
];

/// A compiled pattern. The default matches every event.
#[derive(Debug, Clone, Default)]
pub struct Pattern {
    tests: Box<[FieldTest]>,
}

/// Test of one field.
#[derive(Debug, Clone)]
struct FieldTest {
    path: Box<[Step]>,
    any_of: AnyOf,
    /// True for a property, whose text may be compared as a number.
    is_property: bool,
    /// Array of the pattern as text, for explanations.
    written: Box<str>,
}

impl Pattern {
    /// Compiles a pattern.
    ///
    /// # Errors
    /// All faults in text order, at least one and at most [`MAXIMUM_FAULTS`].
    pub fn compile(text: &str) -> Result<Self, Vec<Fault>> {
        Self::compile_with(text, Compiler::default())
    }

    /// Compiles the pattern of a rule on a bus: it may name any extension attribute, and compare `data` itself.
    ///
    /// # Errors
    /// Same as [`Self::compile`].
    pub fn compile_for_bus(text: &str) -> Result<Self, Vec<Fault>> {
        Self::compile_with(text, Compiler::of_any_shape())
    }

    fn compile_with(text: &str, mut compiler: Compiler) -> Result<Self, Vec<Fault>> {
        let whole = |problem| Err(vec![Fault { path: String::new(), problem }]);
        if text.len() > MAXIMUM_PATTERN_BYTES {
            return whole(Problem::TooLong(text.len()));
        }
        if text.trim().is_empty() {
            return Ok(Self::default());
        }
        let members = match Json::parse(text) {
            Ok(Json::Object(members)) => members,
            Ok(_) => return whole(Problem::NotAnObject),
            Err(error) => return whole(Problem::Syntax(error)),
        };
        compiler.object(&members);
        if !compiler.faults.is_empty() {
            return Err(compiler.faults);
        }
        let mut tests = compiler.tests;
        tests.sort_by_key(FieldTest::needs_body);
        Ok(Self { tests: tests.into() })
    }

    /// True if every event matches.
    #[must_use]
    pub fn matches_all(&self) -> bool {
        self.tests.is_empty()
    }

    /// True if some test reads the body.
    #[must_use]
    pub fn needs_body(&self) -> bool {
        self.tests.iter().any(FieldTest::needs_body)
    }

    /// True if some test reads a field inside the body, which requires a JSON body.
    #[must_use]
    pub fn needs_json_body(&self) -> bool {
        self.tests.iter().any(|test| test.needs_body() && test.path.len() > 2)
    }

    /// Fields of the pattern that no message has. Such a test would match no message, or all.
    pub fn absent_fields(&self) -> impl Iterator<Item = Absent> {
        self.tests.iter().filter_map(|test| absent(&test.path))
    }

    /// The fields that it tests.
    pub fn paths(&self) -> impl Iterator<Item = &[Step]> {
        self.tests.iter().map(|test| &*test.path)
    }

    /// True unless the known fields of an event rule it out.
    pub fn may_match(&self, event: &impl Fields, is_known: impl Fn(&[Step]) -> bool) -> bool {
        self.tests.iter().filter(|test| is_known(&test.path)).all(|test| {
            event.field(&test.path).map_or(true, |field| test.any_of.holds(field.as_ref(), test.is_property))
        })
    }

    /// Tests an event.
    ///
    /// # Errors
    /// [`event::Error`] if the body is needed but not available; not if another field already decides.
    pub fn matches(&self, event: &impl Fields) -> Result<bool, event::Error> {
        Ok(self.first_failing(event)?.is_none())
    }

    /// Explains why an event does not match; `None` if it does. Fields outside the body come first.
    ///
    /// # Errors
    /// Same as [`Self::matches`].
    pub fn explain(&self, event: &impl Fields) -> Result<Option<Mismatch>, event::Error> {
        let failing = self.first_failing(event)?;
        Ok(failing.map(|(test, field)| {
            let found = field.map(|field| field.into_json().to_string());
            Mismatch::new(PathText(&test.path).to_string(), found, &test.written)
        }))
    }

    fn first_failing<'e>(
        &self,
        event: &'e impl Fields,
    ) -> Result<Option<(&FieldTest, Option<Field<'e>>)>, event::Error> {
        for test in &self.tests {
            let field = event.field(&test.path)?;
            if !test.any_of.holds(field.as_ref(), test.is_property) {
                return Ok(Some((test, field)));
            }
        }
        Ok(None)
    }
}

impl FieldTest {
    fn new(path: Box<[Step]>, any_of: AnyOf, written: String) -> Self {
        let is_property = match path.as_ref() {
            [data, section, _] => {
                data.member() == Some(DATA) && section.member().is_some_and(|name| PROPERTIES.contains(&name))
            }
            _ => false,
        };
        Self { path, any_of, is_property, written: written.into() }
    }

    fn needs_body(&self) -> bool {
        Part::of(&self.path).needs_body()
    }
}
