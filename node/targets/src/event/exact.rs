//! Gives targets the bytes that a source has read. JSON holds them as base64, or without the white space around them.

use std::borrow::Cow;
use std::cell::RefCell;
use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use causeway_rules::event::{self, Field, Fields};
use causeway_rules::json::{Json, Step};
use causeway_rules::transform::Expression;
use serde::de::IgnoredAny;

use super::{BYTE_ORDER_MARK, ENCODING_SUFFIX, Event, KAFKA_TYPE, PADDING_SUFFIX, plain, string};

/// Names and values, in order. A name may repeat.
pub type Headers = Vec<(String, Option<Bytes>)>;

/// Stands for bytes while a template is filled. It never leaves the process, so no event can contain it.
static MARK: LazyLock<String> = LazyLock::new(|| format!("bytes{:016x}", RandomState::new().hash_one(0)));

/// True for a media type that the JSON format of CloudEvents counts as JSON.
#[must_use]
pub fn is_json_type(content_type: &str) -> bool {
    let media = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    media.ends_with("/json") || media.ends_with("+json")
}

pub(super) fn is_data(path: &[Step]) -> bool {
    matches!(path, [only] if only.member() == Some("data"))
}

fn decode(text: &str) -> Result<Bytes, String> {
    STANDARD.decode(text).map(Bytes::from).map_err(|_| "the value is marked as base64, and is none".to_owned())
}

fn guess_type(body: &[u8]) -> &'static str {
    match str::from_utf8(body) {
        Ok(text) if text.trim_start().starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok() => {
            "application/json; charset=utf-8"
        }
        Ok(_) => "text/plain; charset=utf-8",
        Err(_) => "application/octet-stream",
    }
}

impl Event {
    /// The member that a source has written beside one of `data`, or beside the value of a header.
    fn beside(&self, path: &[Step], suffix: &str) -> Option<&str> {
        let (last, parent) = path.split_last()?;
        let is_of_source = is_data(parent) || parent.get(1).and_then(Step::member) == Some("headers");
        if !is_of_source || !self.text.contains(suffix) {
            return None;
        }
        self.raw(&[parent, &[format!("{}{suffix}", last.member()?).as_str().into()]].concat())
    }

    /// `$.data`, if it is UTF-8 in base64: it came without a type, or as JSON that does not parse.
    pub(crate) fn encoded_text(&self, path: &[Step]) -> Option<String> {
        let encoded = is_data(path).then(|| self.member("data_base64")).flatten()?;
        if self.attribute("datacontenttype").is_some_and(|kind| !is_json_type(&kind)) {
            return None;
        }
        String::from_utf8(decode(&string(encoded)?).ok()?.into()).ok()
    }

    /// The bytes at a path, if the event holds them in base64.
    pub(crate) fn binary(&self, path: &[Step]) -> Result<Option<Bytes>, String> {
        let encoded = if is_data(path) {
            self.member("data_base64")
        } else {
            self.beside(path, ENCODING_SUFFIX).filter(|encoding| *encoding == "\"base64\"").and_then(|_| self.raw(path))
        };
        encoded.and_then(string).map(|text| decode(&text)).transpose()
    }

    /// None for null, and for a missing value.
    pub(crate) fn bytes_at(&self, path: &[Step]) -> Result<Option<Bytes>, String> {
        Ok(self.binary(path)?.or_else(|| {
            let text = plain(self.raw(path).filter(|raw| *raw != "null")?);
            let padding =
                self.beside(path, PADDING_SUFFIX).and_then(|raw| serde_json::from_str::<[String; 2]>(raw).ok());
            let [before, after] = padding
                .filter(|both| both.concat().trim_start_matches(BYTE_ORDER_MARK).trim().is_empty())
                .unwrap_or_default();
            Some([&before, &*text, &after].concat().into())
        }))
    }

    /// Like [`Self::render`], but bytes stay bytes.
    ///
    /// # Errors
    /// The reason why it fails for this event.
    pub fn render_bytes(&self, expression: &Expression) -> Result<Bytes, String> {
        match expression.only_path().map_or(Ok(None), |path| self.bytes_at(path.steps()))? {
            Some(bytes) => Ok(bytes),
            None => Ok(self.render(expression)?.into_owned().into()),
        }
    }

    /// The media type of a body from [`Self::render_bytes`].
    pub(crate) fn content_type(&self, expression: &Expression, body: &[u8]) -> Cow<'_, str> {
        self.declared_type(expression).unwrap_or_else(|| guess_type(body).into())
    }

    fn declared_type(&self, expression: &Expression) -> Option<Cow<'_, str>> {
        let path = expression.only_path()?.steps();
        if path.is_empty() {
            return Some("application/cloudevents+json".into());
        }
        // A string loses its quotes, so it is no JSON any more.
        let is_altered =
            self.member("data_base64").is_none() && self.member("data").is_none_or(|raw| raw.starts_with(['"', 'n']));
        self.attribute("datacontenttype")
            .filter(|kind| is_data(path) && !kind.is_empty() && !(is_altered && is_json_type(kind)))
    }

    /// True if an expression leads to null, or to the value of a Kafka record that has none. A path with a typing error
    /// must not delete anything.
    pub(crate) fn is_tombstone(&self, expression: &Expression) -> bool {
        expression.path().is_some_and(|path| match self.raw(path.steps()) {
            Some(raw) => raw == "null",
            None => self.is_kafka_record() && path.steps() == ["data".into(), "value".into()],
        })
    }

    pub(crate) fn is_kafka_record(&self) -> bool {
        self.attribute("type").as_deref() == Some(KAFKA_TYPE)
    }

    /// The elements of an expression whose result is a JSON array.
    ///
    /// # Errors
    /// The reason why it fails for this event.
    pub fn render_list(&self, expression: &Expression) -> Result<Vec<Bytes>, String> {
        let marked = Marked { event: self, found: RefCell::default() };
        let Ok(Json::Array(all)) = Json::parse(&marked.render(expression)?) else {
            return Err("the arguments are no JSON array".to_owned());
        };
        Ok(all.iter().map(|value| marked.restore(value)).collect())
    }

    /// Headers from a JSON object, whose members without a value are left out, or from the list of a Kafka source.
    ///
    /// # Errors
    /// The reason why it fails for this event.
    pub fn render_headers(&self, expression: Option<&Expression>) -> Result<Headers, String> {
        let marked = Marked { event: self, found: RefCell::default() };
        let text = expression.map(|expression| marked.render(expression)).transpose()?;
        let Some(text) = text.filter(|text| !text.is_empty()) else { return Ok(Vec::new()) };
        marked.headers(&text)
    }

    /// The headers of a Kafka source's event.
    pub(crate) fn kafka_headers(&self) -> Result<Headers, String> {
        let listed = self.raw(&["data".into(), "headers".into(), "headers".into()]).unwrap_or("[]");
        Marked { event: self, found: RefCell::default() }.headers(listed)
    }
}

/// An event with marks in place of its bytes.
struct Marked<'e> {
    event: &'e Event,
    found: RefCell<Vec<(String, Bytes)>>,
}

impl Marked<'_> {
    fn render(&self, expression: &Expression) -> Result<String, String> {
        Ok(expression.text(self).map_err(|error| error.to_string())?.unwrap_or_default())
    }

    fn headers(&self, text: &str) -> Result<Headers, String> {
        let (json, wrong) = (Json::parse(text).unwrap_or(Json::Null), || "headers is no JSON object".to_owned());
        let listed = |header: &Json| {
            let value = header.get("value").filter(|value| **value != Json::Null).map(|value| {
                if header.get("valueEncoding").is_some() {
                    decode(&self.in_base64(&value.to_text()))
                } else {
                    Ok(self.restore(value))
                }
            });
            Ok((self.in_base64(&header.get("key").ok_or_else(wrong)?.to_text()), value.transpose()?))
        };
        match json.get("isReadOnly").and(json.get("headers")).unwrap_or(&json) {
            Json::Array(all) => all.iter().map(listed).collect(),
            Json::Object(all) => Ok(all
                .iter()
                .filter(|(_, value)| *value != Json::Null)
                .map(|(name, value)| (self.in_base64(name), Some(self.restore(value))))
                .collect()),
            _ => Err(wrong()),
        }
    }

    /// Bytes that are only a part of a value stay base64.
    fn restore(&self, value: &Json) -> Bytes {
        let text = value.to_text();
        let whole = self.found.borrow().iter().find(|(mark, _)| *mark == text).map(|(_, bytes)| bytes.clone());
        whole.unwrap_or_else(|| self.in_base64(&text).into())
    }

    fn in_base64(&self, text: &str) -> String {
        self.found
            .borrow()
            .iter()
            .fold(text.to_owned(), |text, (mark, bytes)| text.replace(mark, &STANDARD.encode(bytes)))
    }
}

impl Fields for Marked<'_> {
    fn field(&self, path: &[Step]) -> Result<Option<Field<'_>>, event::Error> {
        let bytes = self.event.binary(path).ok().flatten().filter(|_| self.event.encoded_text(path).is_none());
        let Some(bytes) = bytes else { return self.event.field(path) };
        let mut found = self.found.borrow_mut();
        let mark = format!("{}.{}.", *MARK, found.len());
        found.push((mark.clone(), bytes));
        Ok(Some(Field::Text(mark.into())))
    }
}
