//! Forms that people type into files and that are not ambiguous: a position as the command takes it, and one text where
//! a list belongs. Answers never use them.

use std::fmt;

use causeway_core::clock::parse_time;
use causeway_core::ids::Timestamp;
use causeway_core::topic::StartPosition;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};

/// Numbers that can only be milliseconds since 1970: from 1973 to 5138. Seconds and offsets are smaller, microseconds
/// larger.
const MILLISECONDS: std::ops::Range<i64> = 100_000_000_000..100_000_000_000_000;

/// A text is no position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("write earliest, latest, a time as 2026-11-20T08:00:00Z, timestamp:MS or offset:N")]
pub struct InvalidStart;

/// Reads a position as it is typed in commands and files.
///
/// # Errors
/// [`InvalidStart`].
pub fn parse_start(text: &str) -> Result<StartPosition, InvalidStart> {
    let text = text.trim();
    let number = |text: &str| text.parse::<i64>().ok().filter(|number| *number >= 0);
    let position = match text.split_once(':') {
        _ if text == "earliest" => Some(StartPosition::Earliest),
        _ if text == "latest" => Some(StartPosition::Latest),
        Some(("offset", offset)) => number(offset).map(StartPosition::Offset),
        Some(("timestamp", milliseconds)) => number(milliseconds).map(StartPosition::Timestamp),
        _ => time(text).map(|at| StartPosition::Timestamp(at.0)),
    };
    position.ok_or(InvalidStart)
}

/// Parses a time, or milliseconds since 1970.
#[must_use]
pub fn time(text: &str) -> Option<Timestamp> {
    let text = text.trim();
    let number = text.parse::<i64>().ok().filter(|number| MILLISECONDS.contains(number));
    number.map(Timestamp).or_else(|| parse_time(text))
}

/// Reads a position as an object, as a number of milliseconds, or as [`parse_start`] does.
pub(crate) fn start<'de, D: Deserializer<'de>>(deserializer: D) -> Result<StartPosition, D::Error> {
    struct Start;

    impl<'de> Visitor<'de> for Start {
        type Value = StartPosition;

        fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
            formatter
                .write_str("earliest, latest, a time as 2026-11-20T08:00:00Z, {\"timestamp\": MS} or {\"offset\": N}")
        }

        fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
            parse_start(text).map_err(E::custom)
        }

        fn visit_i64<E: Error>(self, number: i64) -> Result<Self::Value, E> {
            self.visit_str(&number.to_string())
        }

        fn visit_u64<E: Error>(self, number: u64) -> Result<Self::Value, E> {
            self.visit_str(&number.to_string())
        }

        fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
            match Position::deserialize(MapAccessDeserializer::new(map))? {
                Position::Earliest => Ok(StartPosition::Earliest),
                Position::Latest => Ok(StartPosition::Latest),
                Position::Timestamp(Time::Milliseconds(at)) => Ok(StartPosition::Timestamp(at)),
                Position::Timestamp(Time::Text(text)) => {
                    time(&text).map(|at| StartPosition::Timestamp(at.0)).ok_or_else(|| A::Error::custom(InvalidStart))
                }
                Position::Offset(offset) => Ok(StartPosition::Offset(offset)),
            }
        }
    }

    deserializer.deserialize_any(Start)
}

/// Position as an object.
#[derive(serde::Deserialize)]
#[serde(rename_all = "snake_case")]
enum Position {
    Earliest,
    Latest,
    Timestamp(Time),
    Offset(i64),
}

#[derive(serde::Deserialize)]
#[serde(untagged, expecting = "write the time in milliseconds or as \"2026-11-20T08:00:00Z\"")]
enum Time {
    Milliseconds(i64),
    Text(String),
}

/// Reads a list of texts, or a single text as a list of one.
pub(crate) fn texts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    struct Texts;

    impl<'de> Visitor<'de> for Texts {
        type Value = Vec<String>;

        fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
            formatter.write_str("a list of texts")
        }

        fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
            Ok(vec![text.to_owned()])
        }

        fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Self::Value, A::Error> {
            Vec::deserialize(SeqAccessDeserializer::new(list))
        }
    }

    deserializer.deserialize_any(Texts)
}

/// Reads a text that a change can remove: `null` is an empty text, and differs from one that is left out.
pub(crate) fn removable_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    Option::deserialize(deserializer).map(|text: Option<String>| Some(text.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const AT: StartPosition = StartPosition::Timestamp(1_797_854_593_988);

    #[test]
    fn a_position_is_read_in_the_forms_that_people_paste() {
        for text in [
            "2026-12-21T12:03:13.988Z",
            "2026-12-21T20:03:13.988+08:00",
            "2026-12-21 12:03:13.988 UTC",
            " 2026-12-21T12:03:13.988Z\n",
            "1797854593988",
            "timestamp:1797854593988",
        ] {
            assert_eq!(parse_start(text), Ok(AT), "{text}");
        }
        assert_eq!(parse_start("timestamp:7"), Ok(StartPosition::Timestamp(7)));
        assert_eq!(parse_start("offset:7"), Ok(StartPosition::Offset(7)));
        for ambiguous in ["42", "1797854593", "1797854593988000", "-1", "2026-12-21T12:03:13", "timestamp:x", ""] {
            assert_eq!(parse_start(ambiguous), Err(InvalidStart), "{ambiguous}");
        }
    }

    #[test]
    fn requests_and_files_accept_the_same_forms() {
        for (typed, position) in [
            (json!("earliest"), StartPosition::Earliest),
            (json!("latest"), StartPosition::Latest),
            (json!({ "latest": null }), StartPosition::Latest),
            (json!("2026-12-21T12:03:13.988Z"), AT),
            (json!("1797854593988"), AT),
            (json!(1_797_854_593_988_i64), AT),
            (json!({ "timestamp": 1_797_854_593_988_i64 }), AT),
            (json!({ "timestamp": "2026-12-21T12:03:13.988Z" }), AT),
            (json!("offset:42"), StartPosition::Offset(42)),
            (json!({ "offset": 42 }), StartPosition::Offset(42)),
        ] {
            assert_eq!(start(&typed).unwrap(), position, "{typed}");
        }
        for (wrong, reported) in [
            (json!("now"), "write earliest, latest, a time"),
            (json!(42), "write earliest, latest, a time"),
            (json!([]), "expected earliest, latest, a time"),
            (json!({ "offset": 1, "timestamp": 2 }), "fewer elements"),
            (json!({ "ofset": 1 }), "unknown variant"),
            (json!({ "offset": "x" }), "invalid type"),
            (json!({ "timestamp": "now" }), "write earliest, latest, a time"),
            (json!({ "timestamp": [] }), "write the time in milliseconds"),
        ] {
            let fault = start(&wrong).unwrap_err().to_string();
            assert!(fault.contains(reported), "{wrong}: {fault}");
        }
    }

    #[test]
    fn one_text_is_a_list_of_one() {
        for (typed, expected) in [(json!("a;b"), vec!["a;b"]), (json!(["a", "b"]), vec!["a", "b"]), (json!([]), vec![])]
        {
            assert_eq!(texts(&typed).unwrap(), expected);
        }
        assert!(texts(&json!([7])).is_err() && texts(&json!(7)).is_err());
    }
}
