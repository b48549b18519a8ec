//! Templates: text with placeholders for the values of variables.
//!
//! A template is JSON ([`super::json_template`]) if its first character after white space is `{` or `[`, or if it is a
//! JSON string as a whole. Any other template is plain text, into which values are inserted unchanged. Everything
//! except placeholders stays as written, so a template without placeholders is its own result.

use std::borrow::Cow;
use std::fmt::{self, Write as _};

use super::escape::{self, Escape};
use super::fault::Reason;
use super::json_template;
use super::output::{Output, members};
use super::placeholder::{InvalidPlaceholder, Segment, split};
use super::variables::Variables;
use crate::event::{self, Field, Fields};
use crate::json::{self, Json};
use crate::path::Path;

/// Maximum nesting of arrays and objects in a template.
pub(super) const MAXIMUM_DEPTH: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Piece {
    Text(String),
    Value(Insertion),
    Spread(Spread),
}

/// Format of an inserted value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum InsertFormat {
    /// Plain text.
    Plain,
    /// Text inside the quotes of a JSON string.
    InString,
    /// A JSON value.
    Json,
}

/// Inserts the value of a variable, or else the default, unchanged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Insertion {
    pub(super) variable: usize,
    pub(super) default: Option<String>,
    pub(super) format: InsertFormat,
    pub(super) escape: Option<Escape>,
}

impl Insertion {
    /// Compiles a placeholder; records a fault if its variable does not exist.
    pub(super) fn compile(
        (name, default): (&str, Option<&str>),
        format: InsertFormat,
        position: usize,
        variables: &mut Variables,
        faults: &mut Vec<(usize, Reason)>,
    ) -> Option<Self> {
        // A variable may have a name that looks like a call.
        let call = Escape::of_call(name).filter(|_| variables.number(name).is_none());
        let (escape, name) = call.map_or((None, name), |(escape, argument)| (Some(escape), argument));
        let variable = variables.number_or_path(name).map_err(|reason| faults.push((position, reason))).ok()?;
        Some(Self { variable, default: default.map(str::to_owned), format, escape })
    }
}

/// Inserts the members of a variable's object at the end of the enclosing object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Spread {
    pub(super) variable: usize,
    /// Names of the members before it, as JSON strings; these take precedence.
    pub(super) names: Vec<Vec<Piece>>,
}

/// Reason why a template has no result for a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum WriteError {
    /// The result exceeds the limit.
    TooLong,
    /// The event is not available.
    Event(event::Error),
    /// The variable of a marker is not an object.
    NotAnObject(String),
}

impl From<fmt::Error> for WriteError {
    fn from(_: fmt::Error) -> Self {
        Self::TooLong
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Template {
    pieces: Vec<Piece>,
    variables: Variables,
}

/// Properties of a compiled template that do not depend on a message.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// Faults and their positions.
    pub(super) faults: Vec<(usize, Reason)>,
    /// Constant names in the outermost object, with their positions.
    pub(super) names: Vec<(usize, String)>,
    /// True if the result can be a JSON object.
    pub(super) may_be_object: bool,
}

impl Template {
    pub(super) fn compile(text: &str, mut variables: Variables) -> (Self, Findings) {
        let mut findings = Findings::default();
        let pieces = if json_template::is_json(text) {
            json_template::compile(text, &mut variables, &mut findings)
        } else {
            plain(text, &mut variables, &mut findings)
        };
        (Self { pieces: merged(pieces), variables }, findings)
    }

    /// The result, if it is the same for every message.
    pub(super) fn constant(&self) -> Option<&str> {
        match &*self.pieces {
            [] => Some(""),
            [Piece::Text(text)] => Some(text),
            _ => None,
        }
    }

    /// The text around the placeholders, which has one part more than there are placeholders. None for a template that
    /// spreads an object.
    pub(super) fn texts(&self) -> Option<Vec<String>> {
        let mut texts = vec![String::new()];
        for piece in &self.pieces {
            match piece {
                Piece::Text(text) => texts.last_mut()?.push_str(text),
                Piece::Value(_) => texts.push(String::new()),
                Piece::Spread(_) => return None,
            }
        }
        Some(texts)
    }

    /// The value of each placeholder as plain text; none where it has neither a value nor a default.
    pub(super) fn values(&self, event: &impl Fields, limit: usize) -> Result<Vec<Option<String>>, WriteError> {
        let values = self.variables.values(event).map_err(WriteError::Event)?;
        let (mut texts, mut left) = (Vec::new(), limit);
        for piece in &self.pieces {
            let Piece::Value(insertion) = piece else { continue };
            let mut output = Output::new(left);
            insert(insertion, &values, &mut output)?;
            let is_there = values.get(insertion.variable).is_some_and(Option::is_some) || insertion.default.is_some();
            let text = output.into_text();
            left = left.saturating_sub(text.len());
            texts.push(is_there.then_some(text));
        }
        Ok(texts)
    }

    /// For each placeholder, the path whose value it inserts unchanged.
    pub(super) fn placeholders(&self) -> impl Iterator<Item = Option<&Path>> {
        self.pieces.iter().filter_map(|piece| match piece {
            Piece::Value(insertion) => {
                Some(self.variables.path(insertion.variable).filter(|_| insertion.escape.is_none()))
            }
            Piece::Text(_) | Piece::Spread(_) => None,
        })
    }

    /// The path of a template that is one placeholder.
    pub(super) fn only_path(&self) -> Option<&Path> {
        self.placeholders().next().flatten().filter(|_| self.pieces.len() == 1)
    }

    /// Paths whose values the template needs.
    pub(super) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.variables.paths()
    }

    /// Writes the result for an event, at most `limit` bytes.
    pub(super) fn write(&self, event: &impl Fields, limit: usize) -> Result<String, WriteError> {
        let values = self.variables.values(event).map_err(WriteError::Event)?;
        let mut output = Output::new(limit);
        self.write_pieces(&self.pieces, &values, &mut output)?;
        Ok(output.into_text())
    }

    fn write_pieces(&self, pieces: &[Piece], values: &[Option<Field<'_>>], out: &mut Output) -> Result<(), WriteError> {
        for piece in pieces {
            match piece {
                Piece::Text(text) => out.write_str(text)?,
                Piece::Value(insertion) => insert(insertion, values, out)?,
                Piece::Spread(spread) => self.spread(spread, values, out)?,
            }
        }
        Ok(())
    }

    fn spread(&self, spread: &Spread, values: &[Option<Field<'_>>], out: &mut Output) -> Result<(), WriteError> {
        let Some(Some(value)) = values.get(spread.variable) else { return Ok(()) };
        let not_an_object = || WriteError::NotAnObject(self.variables.name(spread.variable).to_owned());
        let parsed: Json;
        let object = match value {
            Field::Json(json) if matches!(**json, Json::Object(_)) => &**json,
            // A body in text format can still contain a JSON object.
            other => {
                parsed = Json::parse(&other.to_text()).map_err(|_: json::Error| not_an_object())?;
                &parsed
            }
        };
        let Json::Object(object) = object else { return Err(not_an_object()) };
        let mut taken = Vec::with_capacity(spread.names.len());
        for name in &spread.names {
            // Names are limited by the template and by the maximum output for this message.
            let mut written = Output::new(out.limit().saturating_add(2));
            self.write_pieces(name, values, &mut written)?;
            if let Ok(Json::Text(name)) = Json::parse(&written.into_text()) {
                taken.push(name);
            }
        }
        let mut separator = if spread.names.is_empty() { "" } else { "," };
        for (name, value) in members(object, &taken) {
            write!(out, "{separator}\"")?;
            out.push_escaped(name)?;
            write!(out, "\":{value}")?;
            separator = ",";
        }
        Ok(())
    }
}

fn insert(insertion: &Insertion, values: &[Option<Field<'_>>], out: &mut Output) -> fmt::Result {
    let value = values.get(insertion.variable).and_then(Option::as_ref);
    let escaped = match (value, insertion.escape, insertion.format) {
        (Some(value), Some(Escape::Html), _) => Some(Field::Text(Cow::Owned(escape::html(&value.to_text())))),
        (Some(value), Some(Escape::Json), InsertFormat::Plain) => return out.push_escaped(&value.to_text()),
        (Some(value), Some(Escape::Json), InsertFormat::Json) => Some(Field::Text(value.to_text())),
        // Inside a JSON string every value is escaped, so the function has nothing to add.
        _ => None,
    };
    match (escaped.as_ref().or(value), &insertion.default, insertion.format) {
        (Some(value), _, InsertFormat::Plain) => out.write_str(&value.to_text()),
        (Some(value), _, InsertFormat::InString) => out.push_escaped(&value.to_text()),
        (Some(value), _, InsertFormat::Json) => out.push_json(value),
        (None, Some(default), _) => out.write_str(default),
        (None, None, InsertFormat::Json) => out.write_str("null"),
        (None, None, InsertFormat::Plain | InsertFormat::InString) => Ok(()),
    }
}

/// Converts an invalid placeholder in a text that begins at `start` into a fault.
pub(super) fn placeholder_fault(broken: InvalidPlaceholder, start: usize) -> (usize, Reason) {
    match broken {
        InvalidPlaceholder::NotClosed { position } => (start.saturating_add(position), Reason::NotClosed),
        InvalidPlaceholder::NoName { position } => (start.saturating_add(position), Reason::NoName),
    }
}

fn plain(text: &str, variables: &mut Variables, findings: &mut Findings) -> Vec<Piece> {
    let mut pieces = Vec::new();
    for segment in split(text) {
        match segment {
            Ok(Segment::Text { text, .. }) => pieces.push(Piece::Text(text.to_owned())),
            Ok(Segment::Placeholder { position, name, default }) => {
                let faults = &mut findings.faults;
                let insertion = Insertion::compile((name, default), InsertFormat::Plain, position, variables, faults);
                pieces.extend(insertion.map(Piece::Value));
            }
            Err(error) => findings.faults.push(placeholder_fault(error, 0)),
        }
    }
    // A text that begins with letters is never an object, whatever is inserted after them.
    let begin = pieces.iter().find_map(|piece| match piece {
        Piece::Text(text) => text.trim_start().chars().next(),
        Piece::Value(_) | Piece::Spread(_) => Some('{'),
    });
    findings.may_be_object = begin.is_none_or(|begin| begin == '{');
    pieces
}

/// Joins adjacent texts.
fn merged(pieces: Vec<Piece>) -> Vec<Piece> {
    let mut merged: Vec<Piece> = Vec::with_capacity(pieces.len());
    for piece in pieces {
        match (merged.last_mut(), piece) {
            (Some(Piece::Text(before)), Piece::Text(text)) => before.push_str(&text),
            (_, piece) => merged.push(piece),
        }
    }
    merged
}
