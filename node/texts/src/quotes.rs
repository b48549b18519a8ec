//! Finds the quoted parts of a message. They hold the data of users, and are never translated.

use std::borrow::Cow;
use std::ops::Range;

/// Data of a user for a placeholder of a message: as it is if it is one word, else in quotes.
#[must_use]
pub fn literal(data: &str) -> Cow<'_, str> {
    if data.contains(char::is_whitespace) { Cow::Owned(format!("{data:?}")) } else { Cow::Borrowed(data) }
}

/// The line with `_` for each byte of its quoted parts.
pub(crate) fn masked(line: &str) -> String {
    let mut masked = line.to_owned();
    for range in quoted(line) {
        masked.replace_range(range.clone(), &"_".repeat(range.len()));
    }
    masked
}

/// Ranges of bytes from each opening quote to its closing one, both included. Apostrophes open nothing.
pub(crate) fn quoted(line: &str) -> Vec<Range<usize>> {
    let bytes = line.as_bytes();
    let is_in_word = |at: Option<usize>| at.and_then(|at| bytes.get(at)).is_some_and(u8::is_ascii_alphanumeric);
    let (mut found, mut from) = (Vec::new(), 0);
    for (start, quote) in bytes.iter().enumerate().filter(|(_, byte)| b"\"'`".contains(byte)) {
        // Some messages name the sign itself, as in "end it with ', and ...".
        let is_named = match quote {
            b'"' => bytes.get(start.saturating_sub(1)..start + 2) == Some(b"(\")"),
            _ => matches!(bytes.get(start + 1), Some(b' ' | b',')),
        };
        if start < from || is_named || is_in_word(start.checked_sub(1)) {
            continue;
        }
        let mut is_escaped = false;
        let end = bytes.iter().enumerate().skip(start + 1).find(|(at, byte)| {
            let closes = *byte == quote && !is_escaped && !is_in_word(Some(at + 1));
            is_escaped = **byte == b'\\' && !is_escaped;
            closes
        });
        // A value that was cut short has no closing quote.
        let cut = || line.get(start..)?.find("...").filter(|_| *quote == b'"').map(|length| start + length);
        if let Some(end) = end.map(|(at, _)| at + 1).or_else(cut) {
            found.push(start..end);
            from = end;
        }
    }
    found
}
