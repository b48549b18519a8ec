//! Reads and writes YAML without changing any scalar.
//!
//! YAML libraries guess the type of a plain scalar where the target does not name one: `NO` becomes false, `0532`
//! becomes 532.0, and `1.10` becomes 1.1. Here a scalar keeps its text, and the field that receives it decides. In a
//! field for any JSON, only JSON's own spellings of numbers, `true`, `false` and `null` are not strings.
//!
//! Reading order: `tree` (syntax), `read` (types), `write`.

pub(super) mod acl_file;
mod read;
#[cfg(test)]
mod tests;
mod tree;
mod write;

use std::fmt;

use causeway_api::expected::in_words;
use serde::de::{DeserializeOwned, Expected, Unexpected};

pub(super) use self::write::to_string;

/// Reads a document.
///
/// # Errors
/// The first fault.
pub(super) fn from_str<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
    let root = tree::parse(text)?;
    T::deserialize(read::Reader { node: &root, key: "" }).map_err(|error| error.at(root.line, ""))
}

/// A fault in a document. Never repeats a value of the wrong type, which may be a secret.
#[derive(Debug)]
pub(super) struct Error {
    /// Counted from 1; 0 until it is known.
    pub(super) line: usize,
    message: String,
}

impl Error {
    fn new(line: usize, message: impl fmt::Display) -> Self {
        Self { line, message: message.to_string() }
    }

    /// Adds a line and its key, unless the fault has a more exact place.
    fn at(self, line: usize, key: &str) -> Self {
        match key {
            _ if self.line > 0 => self,
            "" => Self { line, ..self },
            _ => Self::new(line, format_args!("{key}: {}", self.message)),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "line {}: {}", self.line, self.message)
    }
}

impl std::error::Error for Error {}

impl serde::de::Error for Error {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self::new(0, message)
    }

    fn invalid_type(_: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::custom(format_args!("expected {}", in_words(&expected.to_string())))
    }

    fn invalid_value(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::invalid_type(found, expected)
    }

    fn invalid_length(_: usize, expected: &dyn Expected) -> Self {
        Self::invalid_type(Unexpected::Seq, expected)
    }
}
