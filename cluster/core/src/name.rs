//! Names of instances, streams, nodes and other objects.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Maximum length of a name, in bytes.
pub const MAXIMUM_NAME_BYTES: usize = 64;

/// Maximum length of the name of a stream or of an object of a bus, in bytes: the limit of EventBridge.
pub const MAXIMUM_LONG_NAME_BYTES: usize = 127;

/// A name: 1 to 64 of `a-z`, `A-Z`, `0-9`, `.`, `_` and `-`, starting with a letter or digit. Those of
/// streams and of the objects of buses have up to 127.
///
/// Names appear in URL paths, metric labels and file names, so characters that would need escaping are not allowed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(try_from = "String", into = "String")]
pub struct Name(String);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a name is 1 to {maximum} letters, digits, '.', '_' or '-', and starts with a letter or digit")]
pub struct InvalidName {
    maximum: usize,
}

impl Name {
    pub fn new(text: impl Into<String>) -> Result<Self, InvalidName> {
        Self::within(text.into(), MAXIMUM_NAME_BYTES)
    }

    /// Name of a stream, or of an object of a bus.
    pub fn long(text: impl Into<String>) -> Result<Self, InvalidName> {
        Self::within(text.into(), MAXIMUM_LONG_NAME_BYTES)
    }

    fn within(text: String, maximum: usize) -> Result<Self, InvalidName> {
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-');
        let starts_well = text.bytes().next().is_some_and(|byte| byte.is_ascii_alphanumeric());
        if text.len() > maximum || !starts_well || !text.bytes().all(allowed) {
            return Err(InvalidName { maximum });
        }
        Ok(Self(text))
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for Name {
    type Error = InvalidName;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::long(text)
    }
}

impl std::str::FromStr for Name {
    type Err = InvalidName;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::new(text)
    }
}

impl From<Name> for String {
    fn from(name: Name) -> Self {
        name.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// Replaces all characters other than letters, digits and `-` by `_`, for use in names of topics and streams.
#[must_use]
pub fn plain(text: &str) -> String {
    let allowed = |letter: char| if letter.is_ascii_alphanumeric() || letter == '-' { letter } else { '_' };
    text.chars().map(allowed).collect()
}

#[cfg(test)]
mod tests {
    use super::Name;

    #[test]
    fn names_that_would_need_escaping_are_rejected() {
        for good in ["orders", "QD-1", "a.b_c-d", "0"] {
            assert!(Name::new(good).is_ok(), "{good}");
        }
        for bad in ["", "-x", ".x", "a b", "a/b", "ä", "a%b", &"x".repeat(65)] {
            assert!(Name::new(bad).is_err(), "{bad}");
        }
    }
}
