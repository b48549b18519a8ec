//! A fault in a configuration, with the location, the value, the reason and a remedy.
//!
//! Never shows the value of a key that may contain a secret.

use std::fmt;

use causeway_core::error_code::ErrorCode;

/// Location of a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// A line of a file, counted from 1.
    Line {
        /// Path as given by the operator.
        file: String,
        line: usize,
    },
    Variable(String),
    /// A default or a missing value.
    Nowhere,
}

impl fmt::Display for Origin {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line { file, line } => write!(formatter, "{file} line {line}"),
            Self::Variable(name) => write!(formatter, "environment variable {name}"),
            Self::Nowhere => formatter.write_str("not set"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    pub code: ErrorCode,
    /// Path of the key, or of the file.
    pub key: String,
    pub origin: Origin,
    /// Value as given. None if it is missing or may be secret.
    pub value: Option<String>,
    pub reason: String,
    pub remedy: String,
}

impl Fault {
    /// Creates a fault that shows no value.
    pub fn new(key: impl Into<String>, origin: Origin, reason: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            code: ErrorCode::InvalidConfiguration,
            key: key.into(),
            origin,
            value: None,
            reason: reason.into(),
            remedy: remedy.into(),
        }
    }

    /// Adds the value as given, shortened to fit on a line.
    #[must_use]
    pub fn value(mut self, value: impl fmt::Display) -> Self {
        const LONGEST: usize = 80;
        let text = value.to_string();
        let mut shown: String = text.chars().filter(|c| !c.is_control()).take(LONGEST).collect();
        if text.chars().nth(LONGEST).is_some() {
            shown.push_str("...");
        }
        self.value = Some(shown);
        self
    }

    /// Replaces the error code.
    #[must_use]
    pub fn code(mut self, code: ErrorCode) -> Self {
        self.code = code;
        self
    }
}

/// Writes the key with its value and location, then the reason, then the remedy.
impl fmt::Display for Fault {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.key)?;
        if let Some(value) = &self.value {
            write!(formatter, " = {value}")?;
        }
        if self.origin != Origin::Nowhere {
            write!(formatter, "  ({})", self.origin)?;
        }
        write!(formatter, "\n    {}: {}\n    -> {}", self.code, self.reason, self.remedy)
    }
}

/// All faults of a configuration; never empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Faults(Vec<Fault>);

impl Faults {
    /// Sorts the faults: unknown keys first, because they explain others, then by line.
    #[must_use]
    pub fn new(mut faults: Vec<Fault>) -> Self {
        let line = |fault: &Fault| if let Origin::Line { line, .. } = &fault.origin { *line } else { usize::MAX };
        faults.sort_by_key(|fault| (fault.reason != UNKNOWN, line(fault)));
        Self(faults)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Fault> {
        self.0.iter()
    }
}

/// Reason of all faults about unknown keys.
pub(crate) const UNKNOWN: &str = "there is no such key";

impl std::error::Error for Faults {}

impl fmt::Display for Faults {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = self.0.len();
        let noun = if count == 1 { "fault" } else { "faults" };
        write!(formatter, "the configuration has {count} {noun}:")?;
        for fault in &self.0 {
            write!(formatter, "\n  {fault}")?;
        }
        Ok(())
    }
}
