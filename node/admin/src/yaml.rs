//! Parses YAML for nodes and the command line: [`tree`] (syntax), [`acl_file`] (users of access control 1.0).

pub mod acl_file;
pub mod tree;

use std::fmt;

use causeway_api::expected::in_words;
use serde::de::{Expected, Unexpected};

/// A fault in a document. Never repeats a value of the wrong type, which may be a secret.
#[derive(Debug)]
pub struct Error {
    /// Counted from 1; 0 until it is known.
    pub line: usize,
    message: String,
}

impl Error {
    fn new(line: usize, message: impl fmt::Display) -> Self {
        Self { line, message: message.to_string() }
    }

    /// Adds a line and its key, unless the fault has a more exact place.
    #[must_use]
    pub fn at(self, line: usize, key: &str) -> Self {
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
