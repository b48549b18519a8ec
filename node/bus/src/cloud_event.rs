//! Checks CloudEvents 1.0, and writes them in the form in which a bus stores them.
//!
//! Values keep their text, so that numbers and member order arrive as they were sent. Codes are those of EventBridge.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use causeway_core::privacy::one_line;
use causeway_core::provenance::REASON_PROPERTY;
use causeway_rocketmq::wire::properties;
use causeway_rules::event::rfc3339;
use causeway_targets::Event;
use causeway_targets::event::{HOPS, PARTITION_KEY, REPLAY, for_each_member, is_json_type, string};
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use crate::Account;
use crate::topics::{Message, hash};

mod warnings;

pub use self::warnings::warnings;

/// Maximum size of an event that is put, in bytes. EventBridge takes 256 KB.
pub const MAXIMUM_EVENT_BYTES: usize = 1 << 20;
/// Maximum number of events in a request. EventBridge takes 16.
pub const MAXIMUM_EVENTS: usize = 1_000;
/// Maximum size of a request with events, in bytes.
pub const MAXIMUM_REQUEST_BYTES: usize = 4 << 20;
/// Maximum number of buses that an event passes. More can only be a loop.
pub(crate) const MAXIMUM_HOPS: u32 = 8;
/// Maximum lengths of the id, and of the other attributes, in bytes.
pub(crate) const MAXIMUM_ID_BYTES: usize = 512;
const MAXIMUM_ATTRIBUTE_BYTES: usize = 4_096;
const MAXIMUM_ATTRIBUTES: usize = 128;
/// The attribute with which EventBridge's older SDKs name the bus.
pub const BUS_ATTRIBUTE: &str = "aliyuneventbusname";
/// Attributes that the bus sets, whatever the sender wrote.
const STAMPED: [&str; 7] = [
    BUS_ATTRIBUTE,
    "aliyunpublishtime",
    "aliyunregionid",
    "aliyunaccountid",
    "aliyunoriginalaccountid",
    "aliyunpublishaddr",
    REPLAY,
];
const JSON_TYPE: &str = "\"application/json; charset=utf-8\"";

/// Name and JSON text of each member of an event.
pub type Members<'t> = Vec<(Cow<'t, str>, Cow<'t, str>)>;

/// The attributes that a bus adds, as JSON.
pub struct Stamp {
    members: String,
    now: String,
}

impl Stamp {
    /// For events that pass no bus.
    pub(crate) fn of_stream(region: &str, now: Timestamp) -> Self {
        let now = quoted(&rfc3339(now.0).unwrap_or_default());
        let mut members = format!("\"aliyunpublishtime\":{now}");
        members.extend((!region.is_empty()).then(|| format!(",\"aliyunregionid\":{}", quoted(region))));
        Self { members, now }
    }

    pub(crate) fn new(bus: &Name, Account { region, id }: &Account, sender: Option<IpAddr>, now: Timestamp) -> Self {
        let now = quoted(&rfc3339(now.0).unwrap_or_default());
        let mut members = format!(
            "\"{BUS_ATTRIBUTE}\":\"{bus}\",\"aliyunpublishtime\":{now},\"aliyunregionid\":\"{region}\",\
             \"aliyunaccountid\":\"{id}\",\"aliyunoriginalaccountid\":\"{id}\""
        );
        if let Some(sender) = sender {
            let _ = write!(members, ",\"aliyunpublishaddr\":\"{}\"", sender.to_canonical());
        }
        Self { members, now }
    }
}

/// An event that is ready to be stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewEvent {
    pub id: String,
    kind: String,
    /// Hash of its order key.
    pub(crate) hash: u64,
    pub(crate) text: Bytes,
    /// Set if its body cannot be read, or was too large to be carried. Targets give it up for this reason.
    pub(crate) refused: Option<String>,
}

/// Reason why an event is not taken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejected {
    /// The code that EventBridge has for it.
    pub code: &'static str,
    pub message: String,
}

fn rejected(code: &'static str, message: impl Into<String>) -> Rejected {
    Rejected { code, message: message.into() }
}

/// A text as a JSON string.
#[must_use]
pub fn quoted(text: &str) -> String {
    serde_json::to_string(text).unwrap_or_default()
}

/// Splits a JSON array of events.
///
/// # Errors
/// It is none, or it has too many.
pub fn batch(text: &str) -> Result<Vec<&str>, String> {
    let events: Vec<&RawValue> =
        serde_json::from_str(text).map_err(|error| format!("it is no JSON array of events: {error}"))?;
    if events.len() > MAXIMUM_EVENTS {
        return Err(format!("a request has at most {MAXIMUM_EVENTS} events, not {}", events.len()));
    }
    Ok(events.into_iter().map(RawValue::get).collect())
}

/// Splits the JSON of an event. An attribute that is null is left out, and data that is null stays.
///
/// # Errors
/// It is no JSON object, or it is too large.
pub fn members(text: &str) -> Result<Members<'_>, Rejected> {
    if text.len() > MAXIMUM_EVENT_BYTES {
        return Err(too_large());
    }
    split(text)
}

fn split(text: &str) -> Result<Members<'_>, Rejected> {
    let mut members: Members<'_> = Vec::with_capacity(12);
    for_each_member(text, |name, value| {
        members.extend((value != "null" || name == "data").then(|| (name, value.into())))
    })
    .map_err(|error| rejected("EventInvalid", format!("an event is a JSON object: {error}")))?;
    if members.iter().filter(|(name, _)| name == "data" || name == "data_base64").count() > 1 {
        members.retain(|(_, value)| value != "null");
    }
    Ok(members)
}

fn too_large() -> Rejected {
    rejected("EventSizeExceed", format!("the event is larger than {MAXIMUM_EVENT_BYTES} bytes"))
}

/// The last member with this name, if it is a string.
#[must_use]
pub fn text_of<'m>(members: &'m Members<'_>, name: &str) -> Option<Cow<'m, str>> {
    members.iter().rev().find(|(known, _)| known == name).and_then(|(_, value)| string(value))
}

/// The member for data that came as bytes: JSON or text if its media type says so and it is, else base64. Without a
/// type, only objects and arrays count as JSON.
#[must_use]
pub fn data_member(content_type: Option<&str>, bytes: &[u8]) -> (Cow<'static, str>, Cow<'static, str>) {
    let kind = content_type.unwrap_or_default().to_ascii_lowercase();
    let media = kind.split(';').next().unwrap_or_default().trim();
    let is_text =
        !is_json_type(media) && (media.starts_with("text/") || media.ends_with("xml") || media.ends_with("urlencoded"));
    let charset = kind.split_once("charset=").map_or("utf-8", |(_, name)| name.trim_start_matches('"'));
    let is_utf8 = charset.starts_with("utf-8")
        || charset.starts_with("utf8")
        || (bytes.is_ascii() && !charset.starts_with("utf"));
    let text = str::from_utf8(bytes).ok();
    let json = text.map(|text| text.trim_start_matches('\u{feff}').trim_ascii());
    let json = json.filter(|json| content_type.map_or_else(|| json.starts_with(['{', '[']), is_json_type));
    match (json, text) {
        (Some(json), _) if serde_json::from_str::<IgnoredAny>(json).is_ok() => ("data".into(), json.to_owned().into()),
        (_, Some(text)) if is_text && is_utf8 => ("data".into(), quoted(text).into()),
        _ => ("data_base64".into(), format!("\"{}\"", STANDARD.encode(bytes)).into()),
    }
}

impl NewEvent {
    /// Checks an event that somebody puts.
    ///
    /// # Errors
    /// Its first fault.
    pub fn accept(mut members: Members<'_>, stamp: &Stamp) -> Result<Self, Rejected> {
        check(&members)?;
        if let Some(encoded) = text_of(&members, "data_base64") {
            let bytes =
                STANDARD.decode(&*encoded).map_err(|_| rejected("EventInvalid", "data_base64 is not base64"))?;
            let data = data_member(text_of(&members, "datacontenttype").as_deref(), &bytes);
            members.retain(|(name, _)| name != "data_base64");
            members.push(data);
        }
        let event = Self::write(&members, stamp);
        // Bytes count with their own length, which base64 adds a third to.
        let encoded = members.iter().find(|(name, _)| name == "data_base64").map_or(0, |(_, text)| text.len());
        if event.text.len() - encoded / 4 > MAXIMUM_EVENT_BYTES + stamp.members.len() + 256 {
            Err(too_large())
        } else {
            Ok(event)
        }
    }

    /// An event that a source makes, or that is checked already.
    pub(crate) fn write(members: &Members<'_>, stamp: &Stamp) -> Self {
        let size: usize = members.iter().map(|(name, value)| name.len() + value.len() + 4).sum();
        let mut text = String::with_capacity(size + stamp.members.len() + 128);
        text.push('{');
        let mut push = |name: &str, value: &str| text.extend(["\"", name, "\":", value, ","]);
        for (name, value) in members.iter().filter(|(name, _)| !STAMPED.contains(&&**name)) {
            push(name, value);
        }
        for (name, value) in [("specversion", "\"1.0\""), ("datacontenttype", JSON_TYPE), ("time", &stamp.now)] {
            if !members.iter().any(|(known, _)| known == name || (name == "datacontenttype" && known == "data_base64"))
            {
                push(name, value);
            }
        }
        text.extend([&stamp.members, "}"]);
        let attribute = |name| text_of(members, name).unwrap_or_default();
        let key =
            members.iter().find(|(name, _)| name == PARTITION_KEY).map(|(_, key)| string(key).unwrap_or(key.clone()));
        Self {
            id: attribute("id").into_owned(),
            kind: attribute("type").into_owned(),
            hash: hash(key.unwrap_or_else(|| attribute("source")).as_bytes()),
            text: text.into(),
            refused: None,
        }
    }

    /// The same event for another bus.
    pub(crate) fn forward(event: &Event, stamp: &Stamp) -> Result<Self, String> {
        let mut members = split(event.text()).map_err(|fault| fault.message)?;
        members.retain(|(name, _)| name != HOPS);
        members.push((HOPS.into(), next_hop(event)?.to_string().into()));
        check(&members).map_err(|fault| fault.message)?;
        Ok(Self::write(&members, stamp))
    }

    /// The same event of a source without the body of its message, which names where that is.
    pub(crate) fn without_body(&self, why: &str) -> Option<Self> {
        let object = |members: Members<'_>| {
            format!(
                "{{{}}}",
                members.iter().map(|(name, value)| format!("{}:{value}", quoted(name))).collect::<Vec<_>>().join(",")
            )
        };
        let mut members = split(str::from_utf8(&self.text).ok()?).ok()?;
        let (_, data) = members.iter_mut().find(|(name, _)| name == "data")?;
        let mut kept = split(data).ok()?;
        kept.retain(|(name, _)| !name.starts_with("body") && !name.starts_with("value"));
        *data = object(kept).into();
        Some(Self { text: object(members).into(), refused: Some(one_line(why)), ..self.clone() })
    }

    /// The message on the bus: the type is its tag, and the id its key.
    pub(crate) fn message(&self) -> Message {
        let mut own = BytesMut::with_capacity(self.id.len() + self.kind.len() + 12);
        // Neither is empty or has a control character.
        let _ = properties::append("KEYS", index_key(&self.id).as_bytes(), &mut own);
        let _ = properties::append("TAGS", self.kind.as_bytes(), &mut own);
        let _ = properties::append(REASON_PROPERTY, self.refused.as_deref().unwrap_or_default().as_bytes(), &mut own);
        Message { body: self.text.clone(), properties: own.freeze(), hash: self.hash }
    }
}

/// Number of buses that an event will have passed when it leaves this one.
pub(crate) fn next_hop(event: &Event) -> Result<u32, String> {
    let hops = event.hops().saturating_add(1);
    if hops > MAXIMUM_HOPS {
        return Err(format!("the event has passed {MAXIMUM_HOPS} buses, so it runs in a loop"));
    }
    Ok(hops)
}

/// The key under which brokers index an event. They split keys at spaces.
pub(crate) fn index_key(id: &str) -> Cow<'_, str> {
    let is_odd = |letter: char| letter == ' ' || letter.is_control();
    if id.contains(is_odd) { id.replace(is_odd, "_").into() } else { id.into() }
}

fn check(members: &Members<'_>) -> Result<(), Rejected> {
    if members.len() > MAXIMUM_ATTRIBUTES {
        let message = format!("the event has more than {MAXIMUM_ATTRIBUTES} attributes");
        return Err(rejected("EventExtensionsAttributeExceedLimit", message));
    }
    for (number, (name, value)) in members.iter().enumerate() {
        let is_same =
            |other: &str| other == name || [other, name].iter().all(|each| ["data", "data_base64"].contains(each));
        if members.iter().take(number).any(|(earlier, _)| is_same(earlier)) {
            return Err(rejected("EventInvalid", format!("the event has {} twice", name.trim_end_matches("_base64"))));
        }
        if name != "data" {
            check_attribute(name, value)?;
        }
    }
    let missing = [("id", "EventIdEmpty"), ("source", "EventSourceInvalid"), ("type", "EventTypeInvalid")];
    match missing.into_iter().find(|(name, _)| !members.iter().any(|(known, _)| known == name)) {
        Some((name, code)) => Err(rejected(code, format!("the event has no {name}"))),
        None => Ok(()),
    }
}

fn check_attribute(name: &str, value: &str) -> Result<(), Rejected> {
    let (code, is_required, maximum) = match name {
        "id" => ("EventIdEmpty", true, MAXIMUM_ID_BYTES),
        "source" => ("EventSourceInvalid", true, MAXIMUM_ATTRIBUTE_BYTES),
        "type" => ("EventTypeInvalid", true, MAXIMUM_ID_BYTES),
        "subject" => ("EventSubjectInvalid", false, MAXIMUM_ATTRIBUTE_BYTES),
        "specversion" if value == "\"1.0\"" => return Ok(()),
        "specversion" => return Err(rejected("EventSpecversionInvalid", "specversion must be \"1.0\"")),
        "datacontenttype" => ("EventContentTypeInvalid", false, MAXIMUM_ATTRIBUTE_BYTES),
        "time" | "dataschema" => ("EventInvalid", false, MAXIMUM_ATTRIBUTE_BYTES),
        "data_base64" => ("EventInvalid", false, usize::MAX),
        _ => return check_extension(name, value),
    };
    match string(value) {
        None => Err(rejected(code, format!("{name} is no string"))),
        Some(text) if is_required && text.trim().is_empty() => Err(rejected(code, format!("{name} is empty"))),
        Some(text) if text.len() > maximum => Err(rejected(code, format!("{name} is longer than {maximum} bytes"))),
        Some(text) if text.contains(char::is_control) => Err(rejected(code, format!("{name} has a control character"))),
        Some(_) => Ok(()),
    }
}

fn check_extension(name: &str, value: &str) -> Result<(), Rejected> {
    let invalid = |why: &str| {
        let shown: String = name.chars().take(64).collect();
        Err(rejected("EventExtensionsAttributeInvalid", format!("the attribute {shown:?} {why}")))
    };
    if name.is_empty() || name.len() > 128 || !name.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        invalid("has a name that is not 1 to 128 letters and digits; other values belong into data")
    } else if value.starts_with(['{', '[']) {
        invalid("is no string, number or truth value; other values belong into data")
    } else if value.len() > MAXIMUM_ATTRIBUTE_BYTES {
        invalid(&format!("is longer than {MAXIMUM_ATTRIBUTE_BYTES} bytes"))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn stamp(bus: &str) -> Stamp {
        let account = Account { region: "hohhot".to_owned(), id: "7".to_owned() };
        Stamp::new(&Name::new(bus).unwrap(), &account, Some([10, 0, 0, 1].into()), Timestamp(0))
    }

    fn accept(more: Value) -> Result<Value, &'static str> {
        let mut event = json!({ "id": "1", "source": "shop", "type": "paid" });
        event.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let text = event.to_string();
        let accepted = members(&text).and_then(|members| NewEvent::accept(members, &stamp("orders")));
        accepted.map(|event| serde_json::from_slice(&event.text).unwrap()).map_err(|fault| fault.code)
    }

    #[test]
    fn defaults_and_the_attributes_of_the_bus_are_added() {
        let event = accept(json!({ "aliyunregionid": "forged", "replayname": "forged", "subject": null, "n": 1 }));
        let expected = json!({
            "id": "1", "source": "shop", "type": "paid", "n": 1, "specversion": "1.0",
            "datacontenttype": "application/json; charset=utf-8", "time": "1970-01-01T00:00:00.000Z",
            "aliyuneventbusname": "orders", "aliyunpublishtime": "1970-01-01T00:00:00.000Z", "aliyunregionid": "hohhot",
            "aliyunaccountid": "7", "aliyunoriginalaccountid": "7", "aliyunpublishaddr": "10.0.0.1",
        });
        assert_eq!(event, Ok(expected));
    }

    #[test]
    fn data_in_base64_is_decoded_where_its_type_says_so() {
        let data = |kind: &str, bytes: &[u8]| {
            let event = accept(json!({ "datacontenttype": kind, "data_base64": STANDARD.encode(bytes) })).unwrap();
            (event["data"].clone(), event["data_base64"].clone())
        };
        assert_eq!(data("application/json; charset=utf-8", br#"{"x":"1"}"#), (json!({ "x": "1" }), Value::Null));
        assert_eq!(data("application/json", b"{broken"), (Value::Null, json!("e2Jyb2tlbg==")));
        assert_eq!(data("text/plain", "订单".as_bytes()), (json!("订单"), Value::Null));
        assert_eq!(data("image/png", b"{}"), (Value::Null, json!("e30=")));
        assert_eq!(data("text/plain", b"\xff"), (Value::Null, json!("/w==")));
    }

    #[test]
    fn each_fault_has_the_code_of_eventbridge() {
        for (more, code) in [
            (json!({ "id": null }), "EventIdEmpty"),
            (json!({ "id": " " }), "EventIdEmpty"),
            (json!({ "id": 1 }), "EventIdEmpty"),
            (json!({ "source": "a\u{1}b" }), "EventSourceInvalid"),
            (json!({ "type": "t".repeat(513) }), "EventTypeInvalid"),
            (json!({ "specversion": "0.3" }), "EventSpecversionInvalid"),
            (json!({ "a\"b": 1 }), "EventExtensionsAttributeInvalid"),
            (json!({ "tenant": {} }), "EventExtensionsAttributeInvalid"),
            (json!({ "data": 1, "data_base64": "" }), "EventInvalid"),
            (json!({ "data_base64": "!" }), "EventInvalid"),
            (json!({ "data": "x".repeat(MAXIMUM_EVENT_BYTES) }), "EventSizeExceed"),
        ] {
            assert_eq!(accept(more).unwrap_err(), code);
        }
    }

    #[test]
    fn an_event_that_circles_between_buses_is_refused() {
        let mut event = Event::read(br#"{"id":"1","source":"s","type":"t","data":1.50}"#).unwrap();
        for _ in 0..MAXIMUM_HOPS {
            event = Event::read(&NewEvent::forward(&event, &stamp("next")).unwrap().text).unwrap();
        }
        assert!(event.text().contains("\"data\":1.50") && event.text().matches(BUS_ATTRIBUTE).count() == 1);
        assert!(NewEvent::forward(&event, &stamp("next")).unwrap_err().contains("loop"));
    }
}
