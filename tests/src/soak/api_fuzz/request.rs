//! Requests, random changes of them, and their signatures.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha1::Sha1;

use crate::random::Random;

#[derive(Debug)]
pub(super) struct Credentials {
    /// Id of the access key.
    pub(super) id: String,
    pub(super) secret: String,
    /// Token for `/v1`.
    pub(super) token: String,
}

/// A request without a signature.
#[derive(Debug, Clone)]
pub(super) enum Request {
    /// An action of EventBridge, with its form.
    Action { name: String, form: Vec<(String, String)> },
    /// A request to `/v1`.
    Resource { method: &'static str, target: String, body: String },
}

const SOURCE: &str = r#"{"SourceRocketMQParameters":{"InstanceId":"source","Topic":"orders","Tag":"a||b","Offset":"CONSUME_FROM_TIMESTAMP","Timestamp":1670656652009,"GroupID":"GID_x","BodyDataType":"JSON","FilterType":"Tag"}}"#;
const SINK: &str = r#"{"SinkRocketMQParameters":{"InstanceId":{"Form":"CONSTANT","Value":"target"},"Topic":{"Form":"CONSTANT","Value":"mine"},"Body":{"Form":"JSONPATH","Value":"$.data.body"},"Tags":{"Form":"TEMPLATE","Value":"{\"t\":\"$.data.systemProperties.TAGS\"}","Template":"x-${t}"}}}"#;
const OPTIONS: &str = r#"{"MaximumTasks":2,"ErrorsTolerance":"ALL","RetryStrategy":{"PushRetryStrategy":"BACKOFF_RETRY","MaximumRetryAttempts":2,"MaximumEventAgeInSeconds":512},"BatchWindow":{"CountBasedWindow":100,"TimeBasedWindow":3}}"#;
const PATTERN: &str = r#"{"source":[{"prefix":"acs"}],"data":{"userProperties":{"n":[{"numeric":[">",5]}]}}}"#;
const STREAM: &str = r#"{"name":"mine","source":{"instance":"source","topic":"orders","start":{"timestamp":1670656652009},"filter":{"sql":"a BETWEEN 1 AND 3 OR b IS NULL","pattern":"{\"data\":{\"topic\":[\"orders\"]}}"},"body_format":"json"},"transform":{"body":{"form":"json_path","path":"$.data.body"}},"target":{"instance":"target","topic":"mine"},"run":{"maximum_tasks":4}}"#;
const RULES: &str = r#"{"filter":{"tag":"a||b","sql":"n > 5 AND s CONTAINS 'x'","pattern":"{\"data\":{\"body\":{\"a\":[{\"anything-but\":[1]}]}}}"},"message":{"region":"r","instance":"i","topic":"t","tag":"a","keys":"k","properties":{"n":"7","s":"axb"},"body":"{\"a\":2}","body_format":"json"}}"#;

const ACTIONS: [(&str, &[(&str, &str)]); 11] = [
    (
        "CreateEventStreaming",
        &[
            ("EventStreamingName", "mine"),
            ("Description", "copy"),
            ("Source", SOURCE),
            ("Sink", SINK),
            ("RunOptions", OPTIONS),
            ("FilterPattern", PATTERN),
            ("Tags.1.Key", "env"),
            ("Tags.1.Value", "test"),
        ],
    ),
    (
        "UpdateEventStreaming",
        &[("EventStreamingName", "mine"), ("Source", SOURCE), ("Sink", SINK), ("RunOptions.MaximumTasks", "2")],
    ),
    ("GetEventStreaming", &[("EventStreamingName", "mine")]),
    ("StartEventStreaming", &[("EventStreamingName", "mine")]),
    ("PauseEventStreaming", &[("EventStreamingName", "mine")]),
    ("DeleteEventStreaming", &[("EventStreamingName", "mine"), ("Force", "True")]),
    ("ListEventStreamings", &[("Limit", "10"), ("NamePrefix", "m"), ("NextToken", "0"), ("SinkArn", "acs:mq:dst")]),
    ("TestEventPattern", &[("Event", r#"{"id":"1","source":"acs.mq","data":{}}"#), ("EventPattern", PATTERN)]),
    ("UpdateEventStreamingBusinessOption", &[("EventStreamingName", "mine"), ("BusinessMode", "EventNumMode")]),
    ("TagResources", &[("ResourceId.1", "mine"), ("Tag.1.Key", "env"), ("Tag.1.Value", "test")]),
    ("ListTagResources", &[("ResourceId.1", "mine"), ("ResourceType", "EVENTSTREAMING")]),
];

const RESOURCES: [(&str, &str, &str); 12] = [
    ("POST", "/v1/streams?dry_run=true", STREAM),
    ("POST", "/v1/streams", STREAM),
    ("DELETE", "/v1/streams/mine", ""),
    ("GET", "/v1/streams/mine", ""),
    ("GET", "/v1/streams?limit=10", ""),
    ("GET", "/v1/streams/mine/partitions?limit=10", ""),
    ("GET", "/v1/streams/mine/failures?limit=10", ""),
    ("POST", "/v1/streams/mine:pause", ""),
    ("POST", "/v1/streams/mine:replay", r#"{"give_up_failing":true}"#),
    ("POST", "/v1/rules:test", RULES),
    ("POST", "/v1/identity:assume", r#"{"seconds":900}"#),
    ("GET", "/v1/audit?limit=10", ""),
];

/// Words with a meaning for one of the parsers.
const WORDS: [&str; 32] = [
    "\"",
    "{",
    "}",
    "[",
    ",",
    ":",
    "\\",
    "\\ud800",
    "null",
    "-1",
    "18446744073709551616",
    "1e999",
    "0.1",
    "''",
    "$..*",
    "${",
    "$.a[?(@.b)]",
    "%00",
    "%",
    "&",
    "=",
    "/",
    "..",
    "\u{202e}",
    "\u{0}",
    "\r\n",
    "\r\n\r\n",
    "\r\nContent-Length: 5",
    "\r\nTransfer-Encoding: chunked",
    "\r\nExpect: 100-continue",
    "\r\nUpgrade: h2c",
    " HTTP/1.0",
];

impl Request {
    /// A request that clients send.
    pub(super) fn any(random: &mut Random) -> Self {
        let of = |random: &mut Random, length: usize| random.below(length as u64) as usize;
        if random.below(2) == 0 {
            let (name, form) = ACTIONS[of(random, ACTIONS.len())];
            let form = form.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
            return Self::Action { name: name.to_owned(), form };
        }
        let (method, target, body) = RESOURCES[of(random, RESOURCES.len())];
        Self::Resource { method, target: target.to_owned(), body: body.to_owned() }
    }

    /// Changes one of its texts.
    pub(super) fn change_part(&mut self, random: &mut Random) {
        let text = match self {
            Self::Action { name, form } => {
                let at = random.below(form.len() as u64 * 2 + 1) as usize;
                match form.get_mut(at / 2) {
                    Some((_, value)) if at.is_multiple_of(2) => value,
                    Some((name, _)) => name,
                    None => name,
                }
            }
            Self::Resource { target, body, .. } if body.is_empty() || random.below(4) == 0 => target,
            Self::Resource { body, .. } => body,
        };
        let mut bytes = std::mem::take(text).into_bytes();
        change(&mut bytes, random);
        *text = String::from_utf8_lossy(&bytes).into_owned();
        if let Self::Resource { target, .. } = self {
            // It stays one line; [`Change::Byte`] breaks lines.
            target.retain(|c| c.is_ascii_graphic());
            if !target.starts_with('/') {
                target.insert(0, '/');
            }
        }
    }

    /// The bytes of the request, with its signature or token.
    pub(super) fn signed(&self, user: &Credentials, random: &mut Random) -> Vec<u8> {
        let (method, target, kind, authorization, body) = match self {
            Self::Action { name, form } => {
                let query = signed_query(name, form, user, random);
                ("POST", format!("/?{query}"), "x-www-form-urlencoded", String::new(), encoded(form))
            }
            Self::Resource { method, target, body } => {
                let authorization = format!("Authorization: Bearer {}\r\n", user.token);
                (*method, target.clone(), "json", authorization, body.clone())
            }
        };
        let length = body.len();
        let head = format!(
            "{method} {target} HTTP/1.1\r\nHost: localhost\r\n{authorization}Connection: close\r\n\
             Content-Type: application/{kind}\r\nContent-Length: {length}\r\n\r\n"
        );
        [head.into_bytes(), body.into_bytes()].concat()
    }
}

/// A signed query for a form, with the "RPC" scheme of Alibaba Cloud.
fn signed_query(action: &str, form: &[(String, String)], user: &Credentials, random: &mut Random) -> String {
    let now = jiff::Timestamp::now();
    let (time, now) = (format!("{now:.0}"), now.as_second());
    let nonce = format!("{:x}-{:x}-{now}", random.below(u64::MAX), random.below(u64::MAX));
    let own = [
        ("AccessKeyId", user.id.as_str()),
        ("Action", action),
        ("SignatureMethod", "HMAC-SHA1"),
        ("SignatureNonce", &nonce),
        ("Timestamp", &time),
        ("Version", "2020-04-01"),
    ];
    let own = own.map(|(name, value)| (name.to_owned(), value.to_owned()));
    // The last value of a name counts.
    let all: BTreeMap<_, _> = own.iter().chain(form).cloned().collect();
    let text = format!("POST&%2F&{}", escaped(&encoded(&all.into_iter().collect::<Vec<_>>())));
    let mac = Hmac::<Sha1>::new_from_slice(format!("{}&", user.secret).as_bytes()).expect("a key of any length");
    let signature = STANDARD.encode(mac.chain_update(text).finalize().into_bytes());
    format!("{}&Signature={}", encoded(&own), escaped(&signature))
}

fn encoded(pairs: &[(String, String)]) -> String {
    let pairs = pairs.iter().map(|(name, value)| format!("{}={}", escaped(name), escaped(value)));
    pairs.collect::<Vec<_>>().join("&")
}

fn escaped(text: &str) -> String {
    text.bytes().fold(String::new(), |mut out, byte| {
        match byte {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' => out.push(char::from(byte)),
            _ => write!(out, "%{byte:02X}").expect("a text takes everything"),
        }
        out
    })
}

/// Makes up to four changes: another byte, a missing or repeated piece, or an inserted word.
pub(super) fn change(bytes: &mut Vec<u8>, random: &mut Random) {
    for _ in 0..=random.below(4) {
        let at = random.below(bytes.len() as u64 + 1) as usize;
        let end = (at + 1 + random.below(16) as usize).min(bytes.len());
        match random.below(6) {
            0 => bytes.iter_mut().skip(at).take(1).for_each(|byte| *byte = random.below(256) as u8),
            1 => drop(bytes.drain(at..end)),
            2 => drop(bytes.splice(at..at, bytes[at..end].to_vec())),
            3 => drop(bytes.splice(at..at, bytes[at..end].repeat(random.below(2_000) as usize))),
            _ => drop(bytes.splice(at..at, WORDS[random.below(WORDS.len() as u64) as usize].bytes())),
        }
    }
}
