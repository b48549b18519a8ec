//! CloudEvent of one message. Patterns test it, and transforms take their values from it.
//!
//! Its shape is that of EventBridge's RocketMQ source:
//!
//! ```json
//! {"id":"7F00...","source":"acs:mq","specversion":"1.0","type":"mq:Topic:SendMessage",
//!  "datacontenttype":"application/json; charset=utf-8","subject":"acs:mq:region:account:instance%topic",
//!  "time":"2021-04-08T06:01:20.766Z","aliyunpublishtime":"2021-04-08T06:01:20.925Z","aliyunregionid":"region",
//!  "data":{"topic":"orders","msgId":"7F00...","queueId":3,"queueOffset":41,
//!          "systemProperties":{"KEYS":"k","TAGS":"paid","UNIQ_KEY":"7F00..."},
//!          "userProperties":{"region":"cn-hangzhou"},"body":"..."}}
//! ```
//!
//! | field | value |
//! |---|---|
//! | `id`, `data.msgId` | the property UNIQ_KEY, or [`Message::offset_id`] for a message without it |
//! | `time`, `aliyunpublishtime` | born time and store time; missing if RFC 3339 cannot represent them |
//! | `aliyunregionid` | region label; missing if empty |
//! | `data.queueId`, `data.queueOffset` | numbers; EventBridge's own event lacks them |
//! | `data.systemProperties` | properties with a name of RocketMQ ([`is_system_property`]), as text |
//! | `data.userProperties` | all other properties, as text |
//! | `data.body` | see [`BodyFormat`] |
//!
//! `aliyuneventbusname` and the account attributes are missing, because a stream has no bus. Properties are sorted by
//! name; the last value of a repeated name counts, as for every reader. Invalid UTF-8 in a property value becomes
//! U+FFFD, as a Java consumer sees it. A property whose name is not UTF-8 is left out, because no rule can name it. If
//! the body does not match its format, reading it is an [`Error`] for this message only.
//!
//! Fields are computed on access: reading a property or an attribute never touches the body.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// Format of `data.body`: a string, which must be UTF-8; a JSON value; or a string in base64 (RFC 4648, with padding).
pub use causeway_core::rules::BodyFormat;
pub use shape::{Absent, AbsentReason, absent};
pub use system_property::{has_separator, is_system_property};
pub use time_text::rfc3339;

use crate::json::{self, Document, Json, Step};
use crate::text::decode as decode_text;

#[cfg(test)]
pub(crate) mod sample;
mod shape;
mod system_property;
#[cfg(test)]
mod tests;
mod time_text;

const TYPE: &str = "mq:Topic:SendMessage";
const CONTENT_TYPE: &str = "application/json; charset=utf-8";
const MESSAGE_ID_PROPERTY: &[u8] = b"UNIQ_KEY";

/// Attributes of an event, in the order in which they are written.
const ATTRIBUTES: &[&str] = &[
    "id",
    "source",
    "specversion",
    "type",
    "datacontenttype",
    "subject",
    "time",
    "aliyunpublishtime",
    "aliyunregionid",
];

/// Members of `data`, in the order in which they are written.
const SECTIONS: &[&str] = &["topic", "msgId", "queueId", "queueOffset", "systemProperties", "userProperties", "body"];

/// Reason why a field of an event is not available.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The message could not provide its body.
    #[error(transparent)]
    Body(#[from] BodyError),
    /// The body should be text but is not.
    #[error("the body is not UTF-8 from byte {valid_up_to} on; use the body format Binary for such bodies")]
    NotText {
        /// Number of valid UTF-8 bytes before the error.
        valid_up_to: usize,
    },
    /// The body should be JSON but is not.
    #[error("the body is not JSON: {0}")]
    NotJson(json::Error),
}

/// Reason why a message could not provide its body.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the body cannot be read: {0}")]
pub struct BodyError(pub String);

/// Access to one message. Each method is called only when a rule needs its result.
pub trait Message {
    /// Id for messages without UNIQ_KEY, based on the offset.
    fn offset_id(&self) -> Cow<'_, str>;
    /// Time when the producer created it, in milliseconds since 1970.
    fn born_time(&self) -> i64;
    /// Time when the source stored it, in milliseconds since 1970.
    fn store_time(&self) -> i64;
    fn queue_id(&self) -> i32;
    /// Offset in the source queue.
    fn queue_offset(&self) -> i64;
    /// Names and values of the properties in order, without the replicator's own.
    fn properties(&self) -> impl Iterator<Item = (&[u8], &[u8])>;
    /// Value of a property; the last one if it is repeated.
    fn property(&self, name: &[u8]) -> Option<&[u8]> {
        self.properties().filter(|property| property.0 == name).last().map(|property| property.1)
    }
    /// Body as the producer wrote it, decompressed.
    ///
    /// # Errors
    /// [`BodyError`] if it is not available.
    fn body(&self) -> Result<Cow<'_, [u8]>, BodyError>;
}

/// Origin of a stream's messages.
#[derive(Debug, Clone, Copy)]
pub struct Names<'a> {
    /// Region label; may be empty.
    pub region: &'a str,
    /// Account; may be empty.
    pub account: &'a str,
    pub instance: &'a str,
    pub topic: &'a str,
}

/// Values shared by all events of a stream.
#[derive(Debug, Clone)]
pub struct Source {
    region: Box<str>,
    topic: Box<str>,
    subject: Box<str>,
    body_format: BodyFormat,
}

impl Source {
    /// Prepares events for messages from this origin and with this body format.
    #[must_use]
    pub fn new(names: Names<'_>, body_format: BodyFormat) -> Self {
        let Names { region, account, instance, topic } = names;
        let subject = format!("acs:mq:{region}:{account}:{instance}%{topic}").into();
        Self { region: region.into(), topic: topic.into(), subject, body_format }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Field<'e> {
    Text(Cow<'e, str>),
    Json(Cow<'e, Json>),
}

impl<'e> Field<'e> {
    /// Text form: a string without its quotes, any other value as JSON.
    #[must_use]
    pub fn to_text(&self) -> Cow<'_, str> {
        match self {
            Self::Text(text) => Cow::Borrowed(text),
            Self::Json(json) => json.to_text(),
        }
    }

    #[must_use]
    pub fn into_json(self) -> Json {
        match self {
            Self::Text(text) => Json::Text(text.into_owned()),
            Self::Json(json) => json.into_owned(),
        }
    }

    fn number(number: impl Into<i64>) -> Self {
        Self::Json(Cow::Owned(Json::Number(number.into().into())))
    }
}

/// Access to fields by path: the event of a message, or an event in JSON.
pub trait Fields {
    /// Returns the field at a path; `None` if there is none.
    ///
    /// # Errors
    /// [`Error`] if the body is needed but not available.
    fn field(&self, path: &[Step]) -> Result<Option<Field<'_>>, Error>;
}

impl Fields for Json {
    fn field(&self, path: &[Step]) -> Result<Option<Field<'_>>, Error> {
        Ok(self.at(path).map(|value| Field::Json(Cow::Borrowed(value))))
    }
}

#[derive(Debug)]
pub struct Event<'m, M> {
    source: &'m Source,
    message: &'m M,
    body: OnceCell<Result<Body<'m>, Error>>,
}

#[derive(Debug)]
enum Body<'m> {
    Text(Cow<'m, str>),
    Json(Document<'m>),
}

impl<M: Message> Fields for Event<'_, M> {
    fn field(&self, path: &[Step]) -> Result<Option<Field<'_>>, Error> {
        let Some((first, rest)) = path.split_first() else {
            return self.to_json().map(|event| Some(Field::Json(Cow::Owned(event))));
        };
        match (first.member(), rest.split_first()) {
            (Some("data"), None) => self.data().map(|data| Some(Field::Json(Cow::Owned(data)))),
            (Some("data"), Some((section, rest))) => self.in_data(section.member().unwrap_or_default(), rest),
            (Some(name), None) => Ok(self.attribute(name).map(Field::Text)),
            _ => Ok(None),
        }
    }
}

impl<'m, M: Message> Event<'m, M> {
    pub fn new(source: &'m Source, message: &'m M) -> Self {
        Self { source, message, body: OnceCell::new() }
    }

    /// Returns the whole event. Its `Display` is the JSON text.
    ///
    /// # Errors
    /// [`Error`] if the body is not available.
    pub fn to_json(&self) -> Result<Json, Error> {
        let attributes = ATTRIBUTES.iter().filter_map(|name| {
            let value = self.attribute(name)?.into_owned();
            Some(((*name).to_owned(), Json::Text(value)))
        });
        let mut members: Vec<_> = attributes.collect();
        members.push(("data".to_owned(), self.data()?));
        Ok(Json::Object(members))
    }

    fn attribute(&self, name: &str) -> Option<Cow<'_, str>> {
        match name {
            "id" => Some(self.id()),
            "source" => Some(Cow::Borrowed("acs:mq")),
            "specversion" => Some(Cow::Borrowed("1.0")),
            "type" => Some(Cow::Borrowed(TYPE)),
            "datacontenttype" => Some(Cow::Borrowed(CONTENT_TYPE)),
            "subject" => Some(Cow::Borrowed(&self.source.subject)),
            "time" => rfc3339(self.message.born_time()).map(Cow::Owned),
            "aliyunpublishtime" => rfc3339(self.message.store_time()).map(Cow::Owned),
            "aliyunregionid" => Some(Cow::Borrowed(&*self.source.region)).filter(|region| !region.is_empty()),
            _ => None,
        }
    }

    fn id(&self) -> Cow<'_, str> {
        self.message.property(MESSAGE_ID_PROPERTY).map_or_else(|| self.message.offset_id(), decode_text)
    }

    fn data(&self) -> Result<Json, Error> {
        let mut members = Vec::with_capacity(SECTIONS.len());
        for section in SECTIONS {
            if let Some(field) = self.in_data(section, &[])? {
                members.push(((*section).to_owned(), field.into_json()));
            }
        }
        Ok(Json::Object(members))
    }

    fn in_data(&self, section: &str, rest: &[Step]) -> Result<Option<Field<'_>>, Error> {
        let found = match (section, rest) {
            ("body", rest) => return self.in_body(rest),
            ("topic", []) => Field::Text(Cow::Borrowed(&*self.source.topic)),
            ("msgId", []) => Field::Text(self.id()),
            ("queueId", []) => Field::number(self.message.queue_id()),
            ("queueOffset", []) => Field::number(self.message.queue_offset()),
            ("systemProperties", rest) => return Ok(self.in_properties(true, rest)),
            ("userProperties", rest) => return Ok(self.in_properties(false, rest)),
            _ => return Ok(None),
        };
        Ok(Some(found))
    }

    fn in_properties(&self, system: bool, rest: &[Step]) -> Option<Field<'_>> {
        match rest {
            [] => Some(Field::Json(Cow::Owned(self.properties(system)))),
            [Step::Member(name)] if is_system_property(name) == system => {
                self.message.property(name.as_bytes()).map(|value| Field::Text(decode_text(value)))
            }
            _ => None,
        }
    }

    fn properties(&self, system: bool) -> Json {
        let named = self.message.properties().filter_map(|(name, value)| Some((str::from_utf8(name).ok()?, value)));
        let wanted: BTreeMap<_, _> = named.filter(|(name, _)| is_system_property(name) == system).collect();
        let text = |value| Json::Text(decode_text(value).into_owned());
        Json::Object(wanted.into_iter().map(|(name, value)| (name.to_owned(), text(value))).collect())
    }

    fn in_body(&self, rest: &[Step]) -> Result<Option<Field<'_>>, Error> {
        if !rest.is_empty() && self.source.body_format != BodyFormat::Json {
            return Ok(None);
        }
        match self.body.get_or_init(|| decode(self.message.body()?, self.source.body_format)) {
            Ok(Body::Text(text)) => Ok(Some(Field::Text(Cow::Borrowed(text)))),
            Ok(Body::Json(document)) => {
                Ok(document.at(rest).map_err(Error::NotJson)?.map(|value| Field::Json(Cow::Borrowed(value))))
            }
            Err(error) => Err(error.clone()),
        }
    }
}

fn decode(bytes: Cow<'_, [u8]>, format: BodyFormat) -> Result<Body<'_>, Error> {
    match format {
        BodyFormat::Binary => Ok(Body::Text(Cow::Owned(STANDARD.encode(bytes)))),
        BodyFormat::Text => text(bytes).map(Body::Text),
        BodyFormat::Json => Document::new(text(bytes)?).map(Body::Json).map_err(Error::NotJson),
    }
}

fn text(bytes: Cow<'_, [u8]>) -> Result<Cow<'_, str>, Error> {
    let not_text = |error: std::str::Utf8Error| Error::NotText { valid_up_to: error.valid_up_to() };
    match bytes {
        Cow::Borrowed(bytes) => str::from_utf8(bytes).map(Cow::Borrowed).map_err(not_text),
        Cow::Owned(bytes) => String::from_utf8(bytes).map(Cow::Owned).map_err(|error| not_text(error.utf8_error())),
    }
}
