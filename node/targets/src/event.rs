//! An event as a bus stores it: the JSON text of a CloudEvent.
//!
//! A field is found by skipping over the text, so only the values that a rule names are parsed.

mod exact;

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use causeway_rules::event::{self, Field, Fields};
use causeway_rules::json::{Json, Place, Step, member_places};
use causeway_rules::transform::Expression;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

pub use self::exact::{Headers, is_json_type};

/// Attribute with the number of buses that an event has passed before.
pub const HOPS: &str = "causewayhops";
/// Attribute that selects the queue of an event.
pub const PARTITION_KEY: &str = "partitionkey";
/// Attribute of an event that is delivered again by a replay.
pub const REPLAY: &str = "replayname";
/// Type of the events of a RocketMQ source.
pub const ROCKETMQ_TYPE: &str = "mq:Topic:SendMessage";
/// The property of a RocketMQ message that selects its queue.
pub const SHARDING_KEY: &str = "__SHARDINGKEY";
/// Type of the events of a Kafka source.
pub const KAFKA_TYPE: &str = "alikafka:Topic:Message";
/// Ending of a member beside a value in base64: `bodyEncoding` beside `body`. Its value is `base64`.
pub const ENCODING_SUFFIX: &str = "Encoding";

/// Ending of a member beside JSON that had white space around it: `["", "\n"]`.
pub const PADDING_SUFFIX: &str = "Padding";

/// Counts as such white space.
pub const BYTE_ORDER_MARK: char = '\u{feff}';

/// Header of a Kafka record with the [`HOPS`] of its event.
pub const HOPS_HEADER: &str = "causeway-event-hops";

/// Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    text: Arc<str>,
    id: Arc<str>,
    members: Arc<[Place]>,
    /// The name of a member has an escape.
    has_escapes: bool,
}

impl Event {
    /// Reads the body of a message on a bus.
    ///
    /// # Errors
    /// The reason why it is no event.
    pub fn read(body: &[u8]) -> Result<Self, String> {
        let text = str::from_utf8(body).map_err(|_| "the message is no event: it is not UTF-8")?.trim();
        Self::parse(text).ok_or_else(|| "the message is no event: it is no JSON with an id".to_owned())
    }

    fn parse(text: &str) -> Option<Self> {
        let members = places(text)?;
        let is_escaped = |(name, _): &Place| text.get(name.clone()).is_some_and(|name| name.contains('\\'));
        let has_escapes = text.contains('\\') && members.iter().any(is_escaped);
        let event = Self { text: text.into(), id: Arc::default(), members: members.into(), has_escapes };
        Some(Self { id: string(event.member("id")?)?.into(), ..event })
    }

    /// Name and JSON text of each member.
    pub fn members(&self) -> impl DoubleEndedIterator<Item = (Cow<'_, str>, &str)> {
        self.members
            .iter()
            .filter_map(|(name, value)| Some((plain(self.text.get(name.clone())?), self.text.get(value.clone())?)))
    }

    fn member(&self, name: &str) -> Option<&str> {
        // Most names are ruled out by their length, without a read of the text.
        let is_named = |place: &Range<usize>| match self.has_escapes {
            false if place.len() != name.len() + 2 => false,
            false => self.text.as_bytes().get(place.start + 1..place.end - 1) == Some(name.as_bytes()),
            true => self.text.get(place.clone()).is_some_and(|written| plain(written) == name),
        };
        self.members.iter().rfind(|(known, _)| is_named(known)).and_then(|(_, value)| self.text.get(value.clone()))
    }

    #[must_use]
    pub fn source(&self) -> Cow<'_, str> {
        self.attribute("source").unwrap_or_default()
    }

    /// `SOURCE#ID`. An id alone is unique only within its source.
    #[must_use]
    pub fn identity(&self) -> String {
        format!("{}#{}", self.source().replace('%', "%25").replace('#', "%23"), self.id)
    }

    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// An attribute as text.
    #[must_use]
    pub fn attribute(&self, name: &str) -> Option<Cow<'_, str>> {
        self.member(name).map(plain)
    }

    /// Events with the same key stay in order: CloudEvents' extension `partitionkey`, or else the source.
    #[must_use]
    pub fn order_key(&self) -> Cow<'_, str> {
        self.attribute(PARTITION_KEY).or_else(|| self.attribute("source")).unwrap_or_default()
    }

    /// The key of a Kafka record, the sharding key of a RocketMQ message, or else `partitionkey`.
    #[must_use]
    pub fn finest_order_key(&self) -> Option<Cow<'_, str>> {
        let own = match self.attribute("type").as_deref() {
            Some(KAFKA_TYPE) => self.raw(&["data".into(), "key".into()]),
            Some(ROCKETMQ_TYPE) => self.raw(&["data".into(), "systemProperties".into(), SHARDING_KEY.into()]),
            _ => None,
        };
        own.map(plain).or_else(|| self.attribute(PARTITION_KEY))
    }

    #[must_use]
    pub fn hops(&self) -> u32 {
        self.attribute(HOPS).and_then(|hops| hops.parse().ok()).unwrap_or(0)
    }

    /// The event with the attribute of a replay.
    #[must_use]
    pub fn replayed(&self, number: u64) -> Self {
        let members = self.text.strip_prefix('{').unwrap_or_default();
        Self::parse(&format!("{{\"{REPLAY}\":\"replay-{number}\",{members}")).unwrap_or_else(|| self.clone())
    }

    /// JSON text of the value at a path, exactly as it is stored.
    pub(crate) fn raw(&self, path: &[Step]) -> Option<&str> {
        self.written_at(path).or_else(|| self.kafka_header(path))
    }

    /// `$.data.headers.NAME` is the last header of a Kafka record with that name.
    fn kafka_header(&self, path: &[Step]) -> Option<&str> {
        let [data, headers, name] = path else { return None };
        if (data.member(), headers.member()) != (Some("data"), Some("headers")) || !self.is_kafka_record() {
            return None;
        }
        let all = self.written_at(&[data.clone(), headers.clone(), headers.clone()])?;
        let all: Vec<&RawValue> = serde_json::from_str(all).ok()?;
        let is_named = |header: &&str| member(header, "key").map(plain).as_deref() == name.member();
        member(all.into_iter().map(RawValue::get).rfind(is_named)?, "value")
    }

    fn written_at(&self, path: &[Step]) -> Option<&str> {
        let Some((first, rest)) = path.split_first() else { return Some(&self.text) };
        rest.iter().try_fold(self.member(first.member()?)?, |text, step| {
            let elements = || serde_json::from_str::<Vec<&RawValue>>(text).ok();
            match step {
                Step::Member(name) => member(text, name),
                Step::Element(index) => elements()?.get(*index).map(|raw| raw.get()),
                Step::ElementFromEnd(distance) => {
                    elements()?.iter().rev().nth(distance.checked_sub(1)?).map(|raw| raw.get())
                }
            }
        })
    }

    /// Text of an expression; empty for a path without a value.
    ///
    /// # Errors
    /// The reason why it fails for this event.
    pub fn render(&self, expression: &Expression) -> Result<Cow<'_, str>, String> {
        let takes_data = || {
            let placeholders = expression.placeholders();
            placeholders.iter().flatten().chain(expression.path()).any(|path| exact::is_data(path.steps()))
        };
        if self.member("data_base64").is_some() && takes_data() {
            let text = self.encoded_text(&["data".into()]);
            let text = text.ok_or("the data is bytes, and this needs a text: take $.data_base64")?;
            if expression.only_path().is_some() {
                return Ok(text.into());
            }
        }
        match expression.path() {
            Some(path) => Ok(self.raw(path.steps()).filter(|raw| *raw != "null").map(plain).unwrap_or_default()),
            None => Ok(expression.text(self).map_err(|error| error.to_string())?.unwrap_or_default().into()),
        }
    }

    /// Like [`Self::render`]; none without an expression, and for an empty text.
    ///
    /// # Errors
    /// The reason why it fails for this event.
    pub fn render_optional(&self, expression: Option<&Expression>) -> Result<Option<String>, String> {
        let text = expression.map(|expression| self.render(expression)).transpose()?;
        Ok(text.filter(|text| !text.is_empty()).map(Cow::into_owned))
    }

    /// Names and values of an expression whose result is a JSON object. Members without a value are left out.
    ///
    /// # Errors
    /// The reason why it fails for this event. `what` names the parameter in it.
    pub fn render_pairs(&self, expression: Option<&Expression>, what: &str) -> Result<Vec<(String, String)>, String> {
        let Some(text) = self.render_optional(expression)? else { return Ok(Vec::new()) };
        let Ok(Json::Object(members)) = Json::parse(&text) else { return Err(format!("{what} is no JSON object")) };
        let members = members.into_iter().filter(|(_, value)| *value != Json::Null);
        Ok(members.map(|(name, value)| (name, value.to_text().into_owned())).collect())
    }
}

impl Fields for Event {
    fn field(&self, path: &[Step]) -> Result<Option<Field<'_>>, event::Error> {
        let Some(raw) = self.raw(path) else {
            let field = |text: String| {
                Json::parse(&text).map_or(Field::Text(text.into()), |json| Field::Json(Cow::Owned(json)))
            };
            return Ok(self.encoded_text(path).map(field));
        };
        match string(raw) {
            Some(text) => Ok(Some(Field::Text(text))),
            None => Json::parse(raw).map(|json| Some(Field::Json(Cow::Owned(json)))).map_err(event::Error::NotJson),
        }
    }
}

/// Content of a JSON string; none for another value.
#[must_use]
pub fn string(raw: &str) -> Option<Cow<'_, str>> {
    let content = raw.strip_prefix('"')?.strip_suffix('"')?;
    if content.contains('\\') {
        Some(Json::parse(raw).ok()?.to_text().into_owned().into())
    } else {
        Some(content.into())
    }
}

/// A string without its quotes, any other value as it is written.
pub(crate) fn plain(raw: &str) -> Cow<'_, str> {
    string(raw).unwrap_or(Cow::Borrowed(raw))
}

/// Calls `each` with the name and the JSON text of each member.
///
/// # Errors
/// The text is no JSON object.
pub fn for_each_member<'t>(
    text: &'t str,
    mut each: impl FnMut(Cow<'t, str>, &'t str),
) -> Result<(), serde_json::Error> {
    for_each_written(text, |name, value| each(plain(name), value))
}

fn for_each_written<'t>(text: &'t str, each: impl FnMut(&'t str, &'t str)) -> Result<(), serde_json::Error> {
    struct Members<F>(F);

    impl<'t, F: FnMut(&'t str, &'t str)> Visitor<'t> for Members<F> {
        type Value = ();

        fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
            formatter.write_str("a JSON object")
        }

        fn visit_map<A: MapAccess<'t>>(mut self, mut members: A) -> Result<(), A::Error> {
            while let Some((name, value)) = members.next_entry::<&RawValue, &RawValue>()? {
                (self.0)(name.get(), value.get());
            }
            Ok(())
        }
    }

    let mut reader = serde_json::Deserializer::from_str(text);
    reader.deserialize_map(Members(each))?;
    reader.end()
}

/// Finds the members of an object. `serde_json` reads each raw value twice, so it gets only what the scan refuses: an
/// event may be nested to any depth.
fn places(text: &str) -> Option<Vec<Place>> {
    member_places(text).or_else(|| {
        let place = |part: &str| {
            let start = part.as_ptr().addr() - text.as_ptr().addr();
            start..start + part.len()
        };
        let mut places = Vec::new();
        for_each_written(text, |name, value| places.push((place(name), place(value)))).ok()?;
        Some(places)
    })
}

/// JSON text of the last member with this name.
fn member<'t>(text: &'t str, name: &str) -> Option<&'t str> {
    let is_named = |(written, _): &Place| text.get(written.clone()).is_some_and(|written| plain(written) == name);
    text.get(places(text)?.into_iter().rfind(is_named)?.1)
}

#[cfg(test)]
mod tests {
    use causeway_rules::pattern::Pattern;
    use causeway_rules::transform::FieldSpecification;

    use super::*;

    fn path(text: &str) -> Expression {
        Expression::compile(&FieldSpecification { form: Some("JSONPATH"), value: Some(text), template: None }).unwrap()
    }

    const TEXT: &str =
        r#"{"id":"a\"1","tenant":"t1","data":{"body":{ "n" : 1.50, "l":[1,{"x":"y"}], "\u00e4":null }}}"#;

    #[test]
    fn a_path_gives_the_value_exactly_as_it_is_stored() {
        let event = Event::read(TEXT.as_bytes()).unwrap();
        assert_eq!(event.id(), "a\"1");
        for (text, expected) in [
            ("$", TEXT),
            ("$.data.body", r#"{ "n" : 1.50, "l":[1,{"x":"y"}], "\u00e4":null }"#),
            ("$.data.body.n", "1.50"),
            ("$.data.body.l[-1].x", "y"),
            ("$.data.body.l[2]", ""),
            ("$.data.body.ä", ""),
            ("$.id.below", ""),
        ] {
            assert_eq!(event.render(&path(text)).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn a_pattern_decides_as_it_does_for_the_parsed_event() {
        let (event, parsed) = (Event::read(TEXT.as_bytes()).unwrap(), Json::parse(TEXT).unwrap());
        for (pattern, expected) in [
            (r#"{"tenant":["t1"]}"#, true),
            (r#"{"tenant":[{"anything-but":"t1"}]}"#, false),
            (r#"{"data":{"body":{"n":[{"numeric":[">",1]}]}}}"#, true),
            (r#"{"data":{"body":{"l":[1]}}}"#, true),
            (r#"{"data":{"body":{"ä":[null]}}}"#, true),
            (r#"{"data":{"other":[{"exists":true}]}}"#, false),
        ] {
            let pattern = Pattern::compile_for_bus(pattern).unwrap();
            assert_eq!(
                (pattern.matches(&event), pattern.matches(&parsed)),
                (Ok(expected), Ok(expected)),
                "{pattern:?}"
            );
        }
    }

    #[test]
    fn bytes_in_base64_arrive_as_bytes() {
        let message = Event::read(br#"{"id":"1","data":{"body":"AP8=","bodyEncoding":"base64","t":"AP8="}}"#).unwrap();
        assert_eq!(message.render_bytes(&path("$.data.body")).unwrap(), [0, 255].as_slice());
        assert_eq!(message.render_bytes(&path("$.data.t")).unwrap(), "AP8=");
        let binary = Event::read(br#"{"id":"1","data_base64":"AP8="}"#).unwrap();
        assert_eq!(binary.render_bytes(&path("$.data")).unwrap(), [0, 255].as_slice());
    }

    #[test]
    fn text_without_a_type_is_text_for_patterns_and_templates_and_bytes_are_refused() {
        let template = FieldSpecification { form: Some("TEMPLATE"), value: None, template: Some("Alert: ${$.data}") };
        let (template, pattern) = (Expression::compile(&template).unwrap(), r#"{"data":[{"prefix":"disk"},7]}"#);
        for text in ["disk full", "7"] {
            let encoded = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, text);
            let event = Event::read(format!(r#"{{"id":"1","data_base64":"{encoded}"}}"#).as_bytes()).unwrap();
            assert_eq!(event.render(&template).unwrap(), format!("Alert: {text}"));
            assert_eq!(event.render(&path("$.data")).unwrap(), text);
            assert_eq!(Pattern::compile_for_bus(pattern).unwrap().matches(&event), Ok(true), "{text}");
        }
        let binary = Event::read(br#"{"id":"1","data_base64":"AP8="}"#).unwrap();
        assert!(binary.render(&template).unwrap_err().contains("bytes"));
    }

    #[test]
    fn a_header_of_a_kafka_record_is_read_by_its_name() {
        let headers = r#"{"headers":[{"key":"a","value":"1"},{"key":"b","value":"2"},{"key":"a","value":"3"}]}"#;
        let event = format!(r#"{{"id":"1","type":"{KAFKA_TYPE}","data":{{"headers":{headers}}}}}"#);
        let event = Event::read(event.as_bytes()).unwrap();
        assert_eq!(["a", "c"].map(|name| event.render(&path(&format!("$.data.headers.{name}"))).unwrap()), ["3", ""]);
        assert_eq!(Pattern::compile_for_bus(r#"{"data":{"headers":{"b":["2"]}}}"#).unwrap().matches(&event), Ok(true));
    }

    #[test]
    fn members_are_found_with_escapes_and_at_any_depth() {
        for data in ["1".to_owned(), "[".repeat(2_000) + &"]".repeat(2_000)] {
            for name in ["ab", r"a\u0062"] {
                let text = format!(r#"{{ "id" : "1", "ab":1, "":2, "{name}":"\n", "data":{{"l":{data},"b":3}} }}"#);
                let event = Event::read(text.as_bytes()).unwrap();
                assert_eq!(Vec::from_iter(event.members().map(|(name, _)| name)), ["id", "ab", "", "ab", "data"]);
                assert_eq!(["ab", "", "a"].map(|name| event.member(name)), [Some(r#""\n""#), Some("2"), None]);
                assert_eq!(event.render(&path("$.data.b")).unwrap(), "3");
            }
        }
    }

    #[test]
    fn other_messages_are_no_events() {
        for body in [b"\xff".as_slice(), b"text", b"[1]", b"{}", b"{\"id\":1}", b"{\"id\":\"1\"} x"] {
            assert!(Event::read(body).unwrap_err().starts_with("the message is no event"), "{body:?}");
        }
    }
}
