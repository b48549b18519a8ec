//! A value of an event with its JSON type, which decides how it is written to a column.

use bytes::Bytes;
use causeway_core::clock::{EPOCH, WrittenTime};
use causeway_rules::json::Json;
use causeway_rules::path::Path;
use jiff::SignedDuration;

use crate::Event;
use crate::event::plain;

/// Largest exponent of a number that is written out. No exact type of MySQL has more digits.
const MAXIMUM_EXPONENT: u32 = 65;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Value {
    Text(String),
    /// As it is written.
    Number(String),
    Bool(bool),
    /// An object or an array.
    Json(String),
    Bytes(Bytes),
    /// Made by the template. The database reads it like a quoted constant.
    Literal(String),
}

/// True for JSON without escapes, and without white space outside of its strings.
fn is_compact(json: &str) -> bool {
    !json.contains('\\') && json.split('"').step_by(2).all(|part| !part.bytes().any(|byte| byte.is_ascii_whitespace()))
}

/// Formats a time since 1970 in UTC. None outside the years -9999 to 9999.
pub(super) fn timestamp(since_epoch: SignedDuration) -> Option<String> {
    let time = EPOCH.checked_add(since_epoch).ok()?;
    Some(format!("{}{}", time.strftime("%F %T"), fraction(time.subsec_nanosecond().unsigned_abs())))
}

/// The fraction of a second with its point, in 0, 3, 6 or 9 digits.
pub(super) fn fraction(nanoseconds: u32) -> String {
    match nanoseconds {
        0 => String::new(),
        _ if nanoseconds.is_multiple_of(1_000_000) => format!(".{:03}", nanoseconds / 1_000_000),
        _ if nanoseconds.is_multiple_of(1_000) => format!(".{:06}", nanoseconds / 1_000),
        _ => format!(".{nanoseconds:09}"),
    }
}

impl Value {
    /// None for null, and for a missing value.
    pub(crate) fn at(event: &Event, path: &Path, as_bytes: bool) -> Result<Option<Self>, String> {
        if let Some(text) = event.encoded_text(path.steps()) {
            return Ok(Some(Self::Text(text)));
        }
        let bytes = if as_bytes { event.binary(path.steps())? } else { None };
        Ok(bytes.map(Self::Bytes).or_else(|| Self::of(event.raw(path.steps())?)))
    }

    pub(crate) fn of(json: &str) -> Option<Self> {
        Some(match json.bytes().next()? {
            b'n' => return None,
            b't' | b'f' => Self::Bool(json == "true"),
            b'"' => Self::Text(plain(json).into_owned()),
            b'{' | b'[' if is_compact(json) => Self::Json(json.to_owned()),
            b'{' | b'[' => {
                Self::Json(Json::parse(json).map_or_else(|_| json.to_owned(), |compact| compact.to_string()))
            }
            _ => Self::Number(json.to_owned()),
        })
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Self::Text(text) | Self::Number(text) | Self::Json(text) | Self::Literal(text) => text.as_bytes(),
            Self::Bool(true) => b"true",
            Self::Bool(false) => b"false",
            Self::Bytes(bytes) => bytes,
        }
    }

    /// A string in the form that a column of JSON takes. None if it holds an object or an array, and is meant as that.
    pub(crate) fn json_string(&self) -> Option<String> {
        let Self::Text(text) = self else { return None };
        let is_document = text.trim_start().starts_with(['{', '[']) && Json::parse(text).is_ok();
        serde_json::to_string(text).ok().filter(|_| !is_document)
    }

    /// A time with its offset from UTC: of RFC 3339, or with `+0800` as Java writes it, or with PostgreSQL's `+08`.
    pub(crate) fn time(&self) -> Option<WrittenTime> {
        WrittenTime::parse(str::from_utf8(self.bytes()).ok()?)
    }

    /// Such a time in UTC. After the year 9999, text that servers refuse: given the original, they may drop its offset.
    pub(crate) fn utc(&self) -> Option<String> {
        let refused = || format!("out of range: {}", String::from_utf8_lossy(self.bytes()));
        Some(timestamp(self.time()?.since_epoch).unwrap_or_else(refused))
    }

    /// A number without an exponent, and without zeros at the end of its fraction: `7` for `7.0`.
    pub(crate) fn decimal(&self) -> Option<String> {
        let text = str::from_utf8(self.bytes()).ok()?;
        let (sign, text) = text.split_at(usize::from(text.starts_with('-')));
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let exponent = exponent.parse::<i32>().ok().filter(|exponent| exponent.unsigned_abs() <= MAXIMUM_EXPONENT)?;
        let zeros = "0".repeat(usize::try_from(exponent.unsigned_abs()).ok()?);
        let (digits, point) = if exponent < 0 {
            ([&zeros, whole, fraction].concat(), whole.len())
        } else {
            ([whole, fraction, &zeros].concat(), whole.len() + zeros.len())
        };
        if whole.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let (whole, fraction) = digits.split_at(point);
        let (whole, fraction) = (whole.trim_start_matches('0'), fraction.trim_end_matches('0'));
        Some(format!("{sign}{whole:0>1}{}{fraction}", if fraction.is_empty() { "" } else { "." }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_loses_only_its_white_space() {
        for json in [r#"{"a b":[1.10,"c d"]}"#, r#"{"a b": [1.10,"c d"]}"#, r#"{"a\u0020b":[1.10,"c d"]}"#] {
            assert_eq!(Value::of(json), Some(Value::Json(r#"{"a b":[1.10,"c d"]}"#.to_owned())));
        }
    }

    #[test]
    fn times_with_an_offset_are_converted_and_other_text_is_not() {
        let utc = |text: &str| Value::Text(text.to_owned()).utc();
        for (text, expected) in [
            ("2026-01-02T03:04:05.678+08:00", "2026-01-01 19:04:05.678"),
            ("2026-01-02T03:04:05.5+0800", "2026-01-01 19:04:05.500"),
            ("2026-01-02 03:04:05.00001+08", "2026-01-01 19:04:05.000010"),
            ("2026-1-2 3:04:05 -0330", "2026-01-02 06:34:05"),
            ("1969-12-31t23:59:59.1234567891z", "1969-12-31 23:59:59.123456789"),
            ("2016-12-31T23:59:60Z", "2017-01-01 00:00:00"),
            ("0000-01-01T00:00:00Z", "0000-01-01 00:00:00"),
            ("9999-12-31T23:59:59.999999Z", "9999-12-31 23:59:59.999999"),
            ("9999-12-31T23:59:59-08:00", "out of range: 9999-12-31T23:59:59-08:00"),
        ] {
            assert_eq!(utc(text).as_deref(), Some(expected), "{text}");
        }
        for text in ["infinity", "2026-01-02", "2026-01-02 03:04:05", "0000-00-00 00:00:00Z", "20260102T03Z", "a b c"] {
            assert_eq!(utc(text), None, "{text}");
        }
    }

    #[test]
    fn numbers_are_written_out_exactly() {
        let decimal = |text: &str| Value::Number(text.to_owned()).decimal().unwrap_or_default();
        let found = ["7.0", "1E+3", "-12.50e-3", "9.007199254740993e15", "0", "1e999", "e1", "七"].map(decimal);
        assert_eq!(found, ["7", "1000", "-0.0125", "9007199254740993", "0", "", "", ""]);
    }
}
