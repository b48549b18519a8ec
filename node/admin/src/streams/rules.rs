//! `/v1/rules:test`: tries rules on one message before a stream uses them. Contacts no broker and changes nothing.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

use actix_web::HttpRequest;
use actix_web::web::Payload;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use causeway_api::rule::{RuleFilter, RuleMessage, RuleTest, RuleTestAnswer};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::InstanceIdentity;
use causeway_core::rules::{Rules, TransformRules};
use causeway_replication::clock;
use causeway_rocketmq::wire::record::{Record, body_crc};
use causeway_rules::event::{BodyError, Message, Names, has_separator};
use causeway_rules::json::Json;

use crate::http::answer::{Answer, Error, RequestFault, json};
use crate::http::body::read_json;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::streams::filters::{Filters, quoted};
use crate::streams::trial::{Ruling, Trial, together};
use crate::validate::rule_faults;

const TAGS: &str = "TAGS";
const KEYS: &str = "KEYS";

pub(crate) fn routes() -> Vec<Route> {
    vec![Route::post("/v1/rules:test", test, Permission::Viewer).body::<RuleTest>().answer::<RuleTestAnswer>()]
}

async fn test(request: HttpRequest, payload: Payload) -> Answer {
    let asked: RuleTest = read_json(&request, payload).await?;
    Ok(json(&try_rules(&asked).map_err(Error::Invalid)?))
}

/// Tries rules on a message or an event.
///
/// # Errors
/// All faults of the request, each with its field.
pub fn try_rules(asked: &RuleTest) -> Result<RuleTestAnswer, Vec<RequestFault>> {
    let mut faults = Vec::new();
    if asked.filter == RuleFilter::default() && asked.transform == TransformRules::default() {
        let why =
            "there is no rule to try: give a tag expression, an SQL92 expression, an event pattern or a transform";
        add(&mut faults, "filter", why.to_owned());
    }
    let answer = match (&asked.message, &asked.event) {
        (Some(message), None) => on_message(asked, message, &mut faults),
        (None, Some(event)) => on_event(asked, event, &mut faults),
        (message, _) => {
            Filters::compile(&asked.filter, &mut faults);
            let (field, why) = match message {
                Some(_) => ("event", "give either a message or an event, not both"),
                None => ("message", "give a message or an event to try the rules on"),
            };
            add(&mut faults, field, why.to_owned());
            None
        }
    };
    answer.filter(|_| faults.is_empty()).ok_or(faults)
}

fn add(faults: &mut Vec<RequestFault>, field: &str, why: String) {
    faults.push(RequestFault::of(ErrorCode::InvalidRequest, field, why));
}

fn on_message(asked: &RuleTest, message: &RuleMessage, faults: &mut Vec<RequestFault>) -> Option<RuleTestAnswer> {
    let RuleFilter { tag, sql, pattern } = asked.filter.clone();
    let rules = Rules {
        tag_expression: tag.unwrap_or_default(),
        sql,
        pattern,
        body_format: message.body_format,
        transform: asked.transform.clone(),
    };
    faults.extend(rule_faults(&rules).map(|fault| {
        let field = fault.field.map(|field| match field.as_str() {
            "source.body_format" => "message.body_format".to_owned(),
            field => field.trim_start_matches("source.").to_owned(),
        });
        RequestFault { field, ..fault }
    }));
    let record = record(message, faults);
    if !faults.is_empty() {
        return None;
    }
    let names = Names { region: &message.region, account: "", instance: &message.instance, topic: &message.topic };
    // No instance has the identity 0, so the message never counts as already copied to the target.
    match Trial::new(&rules, &asked.filter, names, InstanceIdentity(0).into()) {
        Ok(trial) => {
            let Ruling { rules, outgoing } = trial.judge(&record);
            Some(RuleTestAnswer { outcome: together(&rules), rules, outgoing })
        }
        Err(found) => {
            faults.extend(found);
            None
        }
    }
}

/// Record as stored by a broker.
fn record(message: &RuleMessage, faults: &mut Vec<RequestFault>) -> Record {
    let body = if message.body_is_base64 {
        STANDARD.decode(&message.body).unwrap_or_else(|error| {
            add(faults, "message.body", format!("it is no base64: {error}"));
            Vec::new()
        })
    } else {
        message.body.clone().into_bytes()
    };
    let properties = properties(message, faults);
    let properties: String = properties.iter().map(|(name, value)| format!("{name}\u{1}{value}\u{2}")).collect();
    let nowhere = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
    let now = clock::now().0;
    Record {
        queue_id: 0,
        flag: 0,
        queue_offset: 0,
        physical_offset: 0,
        sys_flag: 0,
        born_timestamp: now,
        born_host: nowhere,
        store_timestamp: now,
        store_host: nowhere,
        reconsume_times: 0,
        prepared_transaction_offset: 0,
        body_crc: body_crc(&body),
        body: Bytes::from(body),
        topic: message.topic.as_str().into(),
        properties: Bytes::from(properties),
    }
}

/// Properties of a message, including its tag and keys.
fn properties(message: &RuleMessage, faults: &mut Vec<RequestFault>) -> BTreeMap<String, String> {
    let mut properties = message.properties.clone();
    for (name, value) in &message.properties {
        if name.is_empty() || has_separator(name) || has_separator(value) {
            let why =
                format!("{} cannot be a property: its name is empty, or it holds \\u0001 or \\u0002", quoted(name));
            add(faults, "message.properties", why);
        }
    }
    for (field, name, value) in [("tag", TAGS, &message.tag), ("keys", KEYS, &message.keys)] {
        let Some(value) = value else { continue };
        if has_separator(value) {
            add(faults, &format!("message.{field}"), "it cannot hold \\u0001 or \\u0002".to_owned());
        }
        if properties.insert(name.to_owned(), value.clone()).is_some() {
            add(faults, "message.properties", format!("{name} is given as `{field}` already"));
        }
    }
    // Readers ignore a property without a value.
    properties.retain(|_, value| !value.is_empty());
    properties
}

/// Tries rules on an event. Events can come from any source, so no property name is rejected.
fn on_event(asked: &RuleTest, event: &str, faults: &mut Vec<RequestFault>) -> Option<RuleTestAnswer> {
    let filters = Filters::compile_for(&asked.filter, true, faults);
    if asked.transform != TransformRules::default() {
        add(faults, "transform", "a transform is tried on a message, not on an event".to_owned());
    }
    let event = match Json::parse(event) {
        Ok(event @ Json::Object(_)) => event,
        Ok(_) => {
            add(faults, "event", "an event is a JSON object".to_owned());
            return None;
        }
        Err(error) => {
            add(faults, "event", format!("it is no JSON: {error}"));
            return None;
        }
    };
    let rules = filters.judge(&Collected(properties_of(&event)), &event);
    Some(RuleTestAnswer { outcome: together(&rules), rules, outgoing: None })
}

/// Properties contained in an event. They are text in events made from messages; numbers are converted as written.
fn properties_of(event: &Json) -> BTreeMap<String, String> {
    let sections = ["systemProperties", "userProperties"].into_iter();
    let objects = sections.filter_map(|section| match event.get("data")?.get(section)? {
        Json::Object(members) => Some(members),
        _ => None,
    });
    objects.flatten().map(|(name, value)| (name.clone(), value.to_text().into_owned())).collect()
}

/// Message of which only the properties are known.
struct Collected(BTreeMap<String, String>);

impl Message for Collected {
    fn offset_id(&self) -> Cow<'_, str> {
        Cow::Borrowed("")
    }

    fn born_time(&self) -> i64 {
        0
    }

    fn store_time(&self) -> i64 {
        0
    }

    fn queue_id(&self) -> i32 {
        0
    }

    fn queue_offset(&self) -> i64 {
        0
    }

    fn properties(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.0.iter().map(|(name, value)| (name.as_bytes(), value.as_bytes()))
    }

    fn body(&self) -> Result<Cow<'_, [u8]>, BodyError> {
        Err(BodyError("an event has none beside its data".to_owned()))
    }
}

#[cfg(test)]
#[path = "rules_tests.rs"]
mod tests;
