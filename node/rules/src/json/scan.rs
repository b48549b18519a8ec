//! Checks JSON text in one pass without allocating, and finds the items of an array or object.
//!
//! It accepts the arrays and objects that [`super::Json::parse`] accepts, and gives no reason for the others. Each
//! function returns the bytes after what it has read. On bodies with many short strings, it is three times as fast as
//! `serde_json`, and faster than the SIMD parsers (ADR 27).

use std::ops::Range;

use super::MAXIMUM_DEPTH;

/// Places of a member's name, with its quotes, and of its value.
pub type Place = (Range<usize>, Range<usize>);

/// Checks an object, and finds its members. None for other text, and for an object that is nested too deeply.
#[must_use]
pub fn member_places(text: &str) -> Option<Vec<Place>> {
    visible(text.as_bytes()).strip_prefix(b"{")?;
    let place = |part: &[u8], margin: usize| {
        let start = part.as_ptr().addr() - text.as_ptr().addr();
        start - margin..start + part.len() + margin
    };
    let mut places = Vec::with_capacity(16);
    split(text, |name, value| places.push((place(name, 1), place(value, 0))))?;
    Some(places)
}

/// Checks an array or object, and passes name and value of each item to `found`. Names are as written, without their
/// quotes, and empty in an array. Items may have been passed although the text is refused.
pub(super) fn split<'t>(text: &'t str, found: impl FnMut(&'t [u8], &'t [u8])) -> Option<()> {
    let rest = items(visible(text.as_bytes()), 0, found)?;
    visible(rest).is_empty().then_some(())
}

fn items<'t>(bytes: &'t [u8], depth: usize, mut found: impl FnMut(&'t [u8], &'t [u8])) -> Option<&'t [u8]> {
    let (closing, mut rest) = match bytes {
        _ if depth >= MAXIMUM_DEPTH => return None,
        [b'{', rest @ ..] => (b'}', visible(rest)),
        [b'[', rest @ ..] => (b']', visible(rest)),
        _ => return None,
    };
    if let Some(rest) = rest.strip_prefix(&[closing]) {
        return Some(rest);
    }
    loop {
        let mut name = rest.get(..0)?;
        if closing == b'}' {
            let inside = rest.strip_prefix(b"\"")?;
            let after = string(inside)?;
            (_, name) = before(inside, after).split_last()?;
            rest = visible(visible(after).strip_prefix(b":")?);
        }
        let after = match rest {
            [b'"', inside @ ..] => string(inside),
            [b'{' | b'[', ..] => skip_items(rest, depth.saturating_add(1)),
            [b'-', digits @ ..] | digits @ [b'0'..=b'9', ..] => number(digits),
            _ => ["true", "false", "null"].iter().find_map(|word| rest.strip_prefix(word.as_bytes())),
        }?;
        found(name, before(rest, after));
        match visible(after) {
            [b',', next @ ..] => rest = visible(next),
            other => return other.strip_prefix(&[closing]),
        }
    }
}

fn skip_items(bytes: &[u8], depth: usize) -> Option<&[u8]> {
    items(bytes, depth, |_, _| {})
}

/// Reads a string from after its opening quote. Most have no escape, and this part is small enough to be inlined.
#[inline]
fn string(bytes: &[u8]) -> Option<&[u8]> {
    match skip_plain(bytes) {
        [b'"', rest @ ..] => Some(rest),
        other => rest_of_string(other),
    }
}

/// Reads the rest of a string from where [`skip_plain`] has stopped.
#[cold]
fn rest_of_string(mut bytes: &[u8]) -> Option<&[u8]> {
    loop {
        bytes = skip_plain(match bytes {
            [b'"', rest @ ..] => return Some(rest),
            [b'\\', rest @ ..] => escape(rest)?,
            [0x20..=0xff, rest @ ..] => rest,
            _ => return None,
        });
    }
}

/// Skips to the next quote, backslash or control character, eight bytes at a time. May stop early in the last seven.
#[inline]
fn skip_plain(mut bytes: &[u8]) -> &[u8] {
    let each = |byte| u64::from_le_bytes([byte; 8]);
    // Sets the top bit of the first byte that is below the limit, and of none before it.
    let below = |word: u64, limit| word.wrapping_sub(each(limit)) & !word & each(0x80);
    while let Some((chunk, rest)) = bytes.split_first_chunk() {
        let word = u64::from_le_bytes(*chunk);
        let special = below(word, 0x20) | below(word ^ each(b'"'), 1) | below(word ^ each(b'\\'), 1);
        if special != 0 {
            let plain = usize::try_from(special.trailing_zeros() / 8).unwrap_or_default();
            return bytes.get(plain..).unwrap_or_default();
        }
        bytes = rest;
    }
    bytes
}

/// Reads an escape from after its backslash.
fn escape(bytes: &[u8]) -> Option<&[u8]> {
    match bytes {
        [b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't', rest @ ..] => Some(rest),
        [b'u', rest @ ..] => rest
            .split_first_chunk::<4>()
            .filter(|(digits, _)| digits.iter().all(u8::is_ascii_hexdigit))
            .map(|(_, rest)| rest),
        _ => None,
    }
}

/// Reads a number from after its sign.
fn number(bytes: &[u8]) -> Option<&[u8]> {
    let mut rest = bytes.strip_prefix(b"0").or_else(|| digits(bytes))?;
    if let [b'.', fraction @ ..] = rest {
        rest = digits(fraction)?;
    }
    match rest {
        [b'e' | b'E', b'+' | b'-', exponent @ ..] | [b'e' | b'E', exponent @ ..] => digits(exponent),
        _ => Some(rest),
    }
}

/// Reads one digit or more.
fn digits(bytes: &[u8]) -> Option<&[u8]> {
    let count = bytes.iter().take_while(|byte| byte.is_ascii_digit()).count();
    bytes.get(count..).filter(|_| count > 0)
}

/// Skips white space.
fn visible(mut bytes: &[u8]) -> &[u8] {
    while let [b' ' | b'\t' | b'\r' | b'\n', rest @ ..] = bytes {
        bytes = rest;
    }
    bytes
}

/// The part of `bytes` before `rest`, which is its end.
fn before<'t>(bytes: &'t [u8], rest: &[u8]) -> &'t [u8] {
    bytes.get(..bytes.len().saturating_sub(rest.len())).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::Json;

    fn assert_like_parser(text: &str) {
        let is_container = matches!(Json::parse(text), Ok(Json::Array(_) | Json::Object(_)));
        assert_eq!(split(text, |_, _| {}).is_some(), is_container, "{text:?}");
    }

    /// Calls `check` with every sequence of up to `length` pieces.
    fn each_sequence(start: &str, pieces: &[&str], length: usize, check: &impl Fn(&str)) {
        check(start);
        if let Some(length) = length.checked_sub(1) {
            pieces.iter().for_each(|piece| each_sequence(&format!("{start}{piece}"), pieces, length, check));
        }
    }

    #[test]
    fn items_come_in_order_and_as_written() {
        let mut found = Vec::new();
        split(r#" { "a" : [1, {"b":2}] , "\"":-0.5e+3,"":"x" } "#, |name, value| found.push((name, value))).unwrap();
        let expected = [("a", r#"[1, {"b":2}]"#), ("\\\"", "-0.5e+3"), ("", r#""x""#)];
        assert_eq!(found, expected.map(|(name, value)| (name.as_bytes(), value.as_bytes())));
    }

    #[test]
    fn every_short_structure_is_judged_as_by_the_parser() {
        each_sequence("", &["[", "]", "{", "}", ",", ":", "\"a\"", " "], 6, &assert_like_parser);
        let pieces = ["{", "}", "\"a\":", "true", "nul", "l", "false", ",", "\n", "\u{c}"];
        each_sequence("{", &pieces, 5, &assert_like_parser);
    }

    #[test]
    fn every_short_number_is_judged_as_by_the_parser() {
        let check = |number: &str| assert_like_parser(&format!("[{number}]"));
        each_sequence("", &["0", "7", "-", "+", ".", "e", "E"], 6, &check);
    }

    #[test]
    fn every_short_escape_is_judged_as_by_the_parser() {
        let pieces = ["\\", "\\u", "\\ud7ff", "\\uD800", "\\udbff", "\\udc00", "\\udfff", "\\ue000", "00", "+", "\""];
        each_sequence("", &pieces, 4, &|string| assert_like_parser(&format!("[\"{string}\"]")));
    }

    #[test]
    fn every_character_is_judged_as_by_the_parser_at_every_position_of_a_string() {
        for character in ('\0'..='\u{ff}').chain(['中', '😀']) {
            for (left, right) in (0..18).flat_map(|left| [0, 3, 9].map(|right| ("x".repeat(left), "#".repeat(right)))) {
                assert_like_parser(&format!("[\"{left}{character}{right}\"]"));
                assert_like_parser(&format!("[\"{left}\\{character}{right}\"]"));
            }
        }
    }
}
