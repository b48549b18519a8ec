//! Errors of a specification, and errors of single messages.

use std::fmt;

use crate::{event, json, path};

use super::template::MAXIMUM_DEPTH;
use super::{MARKER, MAXIMUM_CHARACTERS};

/// Field set by a transform.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum OutgoingField {
    Body,
    Properties,
    Keys,
    Tags,
    ShardingKey,
}

/// Name in the API.
impl fmt::Display for OutgoingField {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Body => "Body",
            Self::Properties => "Properties",
            Self::Keys => "Keys",
            Self::Tags => "Tags",
            Self::ShardingKey => "ShardingKey",
        })
    }
}

/// Member of a field's specification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Member {
    Form,
    Value,
    Template,
}

/// Fault of a specification, with a correction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    pub field: OutgoingField,
    /// Member of the specification.
    pub member: Member,
    /// Variable that has the fault, if any.
    pub variable: Option<String>,
    /// Position in bytes from the start of the member or of the variable's value.
    pub position: Option<usize>,
    pub reason: Reason,
}

/// The alternate form leaves the field out.
impl fmt::Display for Fault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !out.alternate() {
            write!(out, "{}.", self.field)?;
        }
        write!(out, "{:?}", self.member)?;
        if let Some(variable) = &self.variable {
            write!(out, ", variable {variable}")?;
        }
        // The message of a path error contains its position.
        if let (Some(position), false) = (self.position, matches!(self.reason, Reason::Path(_) | Reason::Variable(_))) {
            write!(out, ", at byte {position}")?;
        }
        write!(out, ": {}", self.reason)
    }
}

impl std::error::Error for Fault {}

/// Kind of a fault in a specification.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Reason {
    /// No Form.
    #[error("write one of ORIGINAL, CONSTANT, JSONPATH, TEMPLATE")]
    NoForm,
    /// Unknown Form.
    #[error("{0:?} is not a form: write one of ORIGINAL, CONSTANT, JSONPATH, TEMPLATE")]
    UnknownForm(String),
    /// ORIGINAL for a field other than the body.
    #[error("ORIGINAL is the whole event and is for the Body: leave the field out to keep that of the source message")]
    OriginalIsForTheBody,
    #[error("write a path, as in $.data.body")]
    NoPath,
    #[error("write the text with ${{name}} where the value of a variable belongs")]
    NoTemplate,
    /// Longer than [`MAXIMUM_CHARACTERS`].
    #[error("{0} characters are more than {MAXIMUM_CHARACTERS}")]
    TooLong(usize),
    /// Invalid path of the form JSONPATH.
    #[error("{0}; for a fixed text use the form CONSTANT")]
    Path(path::Error),
    /// Invalid path of a variable.
    #[error("{0}; a fixed text that begins with $ is written into the Template")]
    Variable(path::Error),
    /// The variables are not JSON.
    #[error("variables are a JSON object, as in {{\"name\":\"$.data.body\"}}: {0}")]
    ValueNotJson(json::Error),
    /// The variables are not an object.
    #[error("variables are a JSON object, as in {{\"name\":\"$.data.body\"}}")]
    ValueNotAnObject,
    /// A variable is null, an array or an object.
    #[error("a variable is a path or a fixed text, number or truth value")]
    VariableNotFlat,
    /// Two variables have the same name.
    #[error("there is another variable of that name")]
    VariableTwice,
    /// A placeholder is not closed.
    #[error("the placeholder has no }}: close it, or write $${{ for the text ${{")]
    NotClosed,
    #[error("the placeholder has no name: write that of a variable, or $${{ for the text ${{")]
    NoName,
    /// A placeholder names an unknown variable.
    #[error("there is no variable {0:?}: add it to the Value, or write $${{ for the text ${{")]
    UnknownVariable(String),
    /// The same in a parameter of a target, where paths are written into the template.
    #[error("there is no variable {0:?}: write a path, as in ${{$.data.id}}, or write $${{ for the text ${{")]
    NotAPath(String),
    /// The template begins like JSON but is not.
    #[error("the template begins like JSON, but {0} is missing here; a text that is not JSON begins with ${{:-}}")]
    TemplateNotJson(&'static str),
    /// The template is nested too deep.
    #[error("arrays and objects of a template are nested at most {MAXIMUM_DEPTH} deep")]
    TooDeep,
    /// The default of a placeholder for a JSON value is not JSON.
    #[error("without quotes around the placeholder its default is JSON up to the first }}, as in ${{name:-0}}")]
    DefaultNotJson,
    /// Two members of an object have the same name.
    #[error("the object has another member {0:?}")]
    NameTwice(String),
    /// The value of the marker is not a single placeholder.
    #[error("the value of {MARKER} is one placeholder without a default, as in \"${{userProperties}}\"")]
    MarkerValue,
    /// The properties can never be an object.
    #[error("properties are a JSON object, as in {{\"name\":\"${{variable}}\"}}")]
    PropertiesNotAnObject,
    /// A property reserved by RocketMQ or this cluster.
    #[error("the property {0:?} cannot be set: RocketMQ or this cluster reserves the name")]
    ReservedProperty(String),
    /// A property that another field sets.
    #[error("the property {0:?} is set by the field {1}")]
    OwnField(String, OutgoingField),
    /// A constant that fails for every message.
    #[error("every message would be refused: {0}")]
    Never(RecordError),
}

/// Reason why one message cannot be transformed. Caused by the message, not by the target.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The body is needed but not available.
    #[error(transparent)]
    Event(#[from] event::Error),
    /// The path of the body has no value.
    #[error("the path of the body has no value in this message")]
    NoBody,
    /// The body would be too long.
    #[error("the body would be longer than {limit} bytes")]
    BodyTooLong { limit: usize },
    /// Properties, keys, tag and sharding key together would be too long.
    #[error("the properties with keys, tag and sharding key would be longer than {limit} bytes")]
    PropertiesTooLong { limit: usize },
    /// The properties are not JSON.
    #[error("the properties are not JSON: {0}")]
    PropertiesNotJson(json::Error),
    /// The properties are JSON but not an object.
    #[error("the properties are JSON, but not an object")]
    PropertiesNotAnObject,
    /// A property without a name.
    #[error("a property has no name")]
    NoPropertyName,
    /// A value contains a separator of properties.
    #[error("{field} cannot hold the characters U+0001 and U+0002{}", of(name.as_deref()))]
    Separator {
        field: OutgoingField,
        /// Name of the property, if the field is the properties.
        name: Option<String>,
    },
    /// The value of a marker is not an object.
    #[error("{field}: {MARKER} needs an object, but the variable {variable:?} is not one")]
    NotAnObject { field: OutgoingField, variable: String },
}

fn of(name: Option<&str>) -> String {
    name.map(|name| format!(", as its property {name:?} does")).unwrap_or_default()
}
