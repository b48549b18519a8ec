//! Named string fields of a remoting header (`extFields` in Apache's classes).
//!
//! All text is in one growing `String`, so building or decoding a header costs two allocations, whatever the number of
//! fields.
//!
//! An empty value equals a missing field. The binary header reads an empty value back as Java `null`
//! (`RocketMQSerializable.readStr`), and a broker that verifies a signature then concatenates the word "null" for it
//! (`AclUtils.combineRequestContent`). So empty values are never stored, sent or signed.

use std::fmt::{self, Display, Write as _};
use std::str::FromStr;

use super::frame::Error;

/// Fields whose values are hidden in `Debug` output.
const SECRET: [&str; 2] = ["Signature", "SecurityToken"];

/// Ordered (name, value) pairs. If a name is repeated, its last value counts, as in the `HashMap` of the peer.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Fields {
    text: String,
    ends: Vec<End>,
}

/// End of a pair in `text`. It starts where the previous one ends.
#[derive(Clone, Copy, PartialEq, Eq)]
struct End {
    name: usize,
    value: usize,
}

impl Fields {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends a field, formatted with `Display`. An empty name or value adds nothing.
    pub fn push(&mut self, name: &str, value: impl Display) {
        let start = self.text.len();
        self.text.push_str(name);
        let name_end = self.text.len();
        let written = write!(self.text, "{value}");
        if written.is_err() || name.is_empty() || self.text.len() == name_end {
            self.text.truncate(start);
            return;
        }
        self.ends.push(End { name: name_end, value: self.text.len() });
    }

    /// Creates an empty set with room for this many bytes of text and fields.
    pub(crate) fn with_capacity(bytes: usize, count: usize) -> Self {
        Self { text: String::with_capacity(bytes), ends: Vec::with_capacity(count) }
    }

    /// Like [`Self::push`], for a value that is already text.
    pub(super) fn push_text(&mut self, name: &str, value: &str) {
        if name.is_empty() || value.is_empty() {
            return;
        }
        self.text.push_str(name);
        let name_end = self.text.len();
        self.text.push_str(value);
        self.ends.push(End { name: name_end, value: self.text.len() });
    }

    /// Last value of a field.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        (0..self.ends.len()).rev().filter_map(|index| self.pair(index)).find(|pair| pair.0 == name).map(|pair| pair.1)
    }

    /// Parses the value of a required field.
    ///
    /// # Errors
    /// [`Error::MissingField`] if it is missing, [`Error::BadField`] if it is not a `T`.
    pub fn parse<T: FromStr>(&self, name: &'static str) -> Result<T, Error> {
        self.parse_optional(name)?.ok_or(Error::MissingField { name })
    }

    /// Parses the value of an optional field.
    ///
    /// # Errors
    /// [`Error::BadField`] if it is present and not a `T`.
    pub fn parse_optional<T: FromStr>(&self, name: &'static str) -> Result<Option<T>, Error> {
        self.get(name).map(|value| value.parse().map_err(|_| Error::BadField { name })).transpose()
    }

    /// All pairs in order, including repeated names.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        (0..self.ends.len()).filter_map(|index| self.pair(index))
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// Size in a binary header, where each name and value has its length before it.
    pub(super) fn encoded_len(&self) -> usize {
        self.text.len().saturating_add(self.len().saturating_mul(6))
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// Removes every pair with this name.
    pub fn remove(&mut self, name: &str) {
        if self.get(name).is_some() {
            *self = self.iter().filter(|pair| pair.0 != name).collect();
        }
    }

    fn pair(&self, index: usize) -> Option<(&str, &str)> {
        let end = self.ends.get(index)?;
        let start = match index.checked_sub(1) {
            Some(previous) => self.ends.get(previous)?.value,
            None => 0,
        };
        Some((self.text.get(start..end.name)?, self.text.get(end.name..end.value)?))
    }
}

impl<N: AsRef<str>, V: Display> FromIterator<(N, V)> for Fields {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(pairs: I) -> Self {
        let mut fields = Self::new();
        for (name, value) in pairs {
            fields.push(name.as_ref(), value);
        }
        fields
    }
}

impl fmt::Debug for Fields {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = self.iter().map(|(name, value)| (name, if SECRET.contains(&name) { "***" } else { value }));
        formatter.debug_map().entries(shown).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_value_of_a_name_wins_and_empty_ones_are_absent() {
        let mut fields = Fields::new();
        fields.push("queueId", 3);
        fields.push("topic", "a");
        fields.push("queueId", -4);
        fields.push("i", "");
        fields.push("", "x");
        assert_eq!(fields.parse::<i32>("queueId").unwrap(), -4);
        assert_eq!(fields.get("i"), None);
        assert_eq!(fields.len(), 3);
        assert_eq!(fields.iter().collect::<Vec<_>>(), [("queueId", "3"), ("topic", "a"), ("queueId", "-4")]);
        fields.remove("queueId");
        assert_eq!(fields.iter().collect::<Vec<_>>(), [("topic", "a")]);
    }

    #[test]
    fn a_missing_and_a_wrong_field_are_different_errors() {
        let fields: Fields = [("offset", "twelve")].into_iter().collect();
        assert_eq!(fields.parse::<i64>("offset"), Err(Error::BadField { name: "offset" }));
        assert_eq!(fields.parse::<i64>("minOffset"), Err(Error::MissingField { name: "minOffset" }));
        assert_eq!(fields.parse_optional::<i64>("minOffset"), Ok(None));
    }

    #[test]
    fn secrets_do_not_show() {
        let fields: Fields = [("Signature", "c2VjcmV0"), ("AccessKey", "me")].into_iter().collect();
        let shown = format!("{fields:?}");
        assert!(shown.contains("me") && !shown.contains("c2VjcmV0"), "{shown}");
    }
}
