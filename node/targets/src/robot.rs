//! Robots of chat groups: DingTalk, Feishu and WeCom.
//!
//! All three answer HTTP 200 with a code of their own, and close for a while if they get too many messages.

use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use causeway_core::clock::timestamp;
use causeway_rules::json::Json;
use causeway_rules::transform::Expression;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use hmac::{Hmac, KeyInit as _, Mac as _};
use http::Method;
use serde_json::{Value, json};
use sha2::Sha256;

use crate::http_client::{HttpClient, HttpRequest};
use crate::parameters::{Parameters, Url};
use crate::{Event, Outcome, Target, settings};

/// Maximum size of a request to any of them, in bytes.
const MAXIMUM_BYTES: usize = 20 * 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Vendor {
    DingTalk,
    Feishu,
    WeCom,
}

enum Content {
    /// The vendor's JSON of a message.
    Message(Expression),
    Text(Expression),
}

struct Robot {
    vendor: Vendor,
    client: HttpClient,
    url: Url,
    secret: Option<String>,
    content: Content,
}

pub(crate) fn open(vendor: Vendor, parameters: &mut Parameters) -> Option<Box<dyn Target>> {
    let (client, secret) = (HttpClient::new(parameters), settings::RobotKey::read(parameters)?.secret_key);
    let settings::Robot { url, text, body, .. } = settings::Robot::read(parameters)?;
    let content = match (body, text) {
        (Some(body), None) => Some(Content::Message(body)),
        (None, Some(text)) => Some(Content::Text(text)),
        _ => parameters.checked("text", None, "give either text, or body with the JSON of a message"),
    };

    Some(Box::new(Robot { vendor, client: client?, url, secret, content: content? }))
}

impl Robot {
    fn request(&self, event: &Event, milliseconds: i64) -> Result<HttpRequest, String> {
        let message = match (&self.content, self.vendor) {
            (Content::Message(message), _) => event.render(message)?.into_owned(),
            (Content::Text(text), Vendor::Feishu) => {
                json!({ "msg_type": "text", "content": { "text": event.render(text)? } }).to_string()
            }
            (Content::Text(text), _) => {
                json!({ "msgtype": "text", "text": { "content": event.render(text)? } }).to_string()
            }
        };
        let Ok(Json::Object(mut members)) = Json::parse(&message) else {
            return Err("the body is no JSON object".to_owned());
        };
        let mut query = Vec::new();
        match (&self.secret, self.vendor) {
            (Some(secret), Vendor::DingTalk) => {
                let sign = sign(secret, &format!("{milliseconds}\n{secret}"));
                query = vec![("timestamp".to_owned(), milliseconds.to_string()), ("sign".to_owned(), sign)];
            }
            (Some(secret), Vendor::Feishu) => {
                let seconds = (milliseconds / 1_000).to_string();
                members.retain(|(name, _)| name != "timestamp" && name != "sign");
                members.push(("sign".to_owned(), Json::Text(sign(&format!("{seconds}\n{secret}"), ""))));
                members.push(("timestamp".to_owned(), Json::Text(seconds)));
            }
            _ => {}
        }
        let body = Json::Object(members).to_string();
        if body.len() > MAXIMUM_BYTES {
            return Err(format!("the message has {} bytes, and robots take {MAXIMUM_BYTES}", body.len()));
        }
        Ok(HttpRequest::new(Method::POST, self.url.with_query(&query)?, "application/json; charset=utf-8", body))
    }

    async fn push(&self, event: &Event) -> Result<Outcome, Outcome> {
        let request = self.request(event, timestamp(SystemTime::now()).0).map_err(Outcome::never)?;
        let response = self.client.send(request).await?;
        let answer: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let first = |names: [&str; 3]| names.into_iter().find_map(|name| answer.get(name));
        let message = first(["errmsg", "msg", "StatusMessage"]).and_then(Value::as_str).unwrap_or_default();
        match first(["errcode", "code", "StatusCode"]).and_then(Value::as_i64) {
            Some(code) if response.status.is_success() || response.status.as_u16() == 400 => {
                Ok(judge(self.vendor, code, message))
            }
            None if response.status.is_success() => Err(Outcome::again("the answer is not that of a robot")),
            _ => Err(Outcome::after(response.retry_after, response.summary())),
        }
    }
}

fn judge(vendor: Vendor, code: i64, message: &str) -> Outcome {
    let why = crate::answer(code, message);
    let lacks_keyword = message.contains("keyword") || message.contains("关键词");
    match (vendor, code) {
        (_, 0) => Outcome::Done(why.whole().to_owned().into()),
        (Vendor::DingTalk, 130_101 | 410_100) => Outcome::after(Some(Duration::from_secs(600)), why),
        (Vendor::DingTalk, 660_026) | (Vendor::Feishu, 11_232) | (Vendor::WeCom, 45_009) => {
            Outcome::after(Some(Duration::from_secs(60)), why)
        }
        // A wrong signature, address of the sender or token, or a robot that was switched off.
        (Vendor::DingTalk, 310_000) if !lacks_keyword => Outcome::blocked(why),
        (Vendor::DingTalk, 300_001 | 300_005 | 400_013 | 400_101 | 400_102 | 400_106)
        | (Vendor::Feishu, 19_001 | 19_007 | 19_021 | 19_022)
        | (Vendor::WeCom, 93_000 | 93_004) => Outcome::blocked(why),
        // A missing keyword, or a message that is malformed, empty, too long or forbidden.
        (Vendor::DingTalk, 310_000 | 40_035 | 400_105 | 430_101..=430_104)
        | (Vendor::Feishu, 19_002 | 19_024)
        | (Vendor::WeCom, 40_008 | 40_058 | 44_004 | 45_002) => Outcome::Never(why),
        _ => Outcome::again(why),
    }
}

fn sign(key: &str, text: &str) -> String {
    // HMAC accepts keys of any length.
    let mac = Hmac::<Sha256>::new_from_slice(key.as_bytes());
    mac.map(|mac| STANDARD.encode(mac.chain_update(text).finalize().into_bytes())).unwrap_or_default()
}

impl Target for Robot {
    fn place(&self) -> String {
        self.url.origin()
    }

    /// 20 messages a minute; for Feishu 100. A little less, because requests do not arrive evenly.
    fn interval(&self) -> Duration {
        Duration::from_millis(if self.vendor == Vendor::Feishu { 620 } else { 3_100 })
    }

    fn test(&self) -> BoxFuture<'_, Result<&'static str, Outcome>> {
        self.client.reach(&self.url.uri).boxed()
    }

    fn deliver<'a>(&'a self, events: &'a [Event]) -> BoxFuture<'a, Vec<Outcome>> {
        async move {
            let Some(event) = events.first() else { return Vec::new() };
            vec![self.push(event).await.unwrap_or_else(|failure| failure)]
        }
        .boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_inside_http_200_decide() {
        let closed = |outcome| matches!(outcome, Outcome::Again { after: Some(after), .. } if after.as_secs() >= 60);
        assert!(closed(judge(Vendor::DingTalk, 410_100, "")) && closed(judge(Vendor::WeCom, 45_009, "")));
        assert!(closed(judge(Vendor::Feishu, 11_232, "")));
        assert!(matches!(judge(Vendor::DingTalk, 310_000, "sign not match"), Outcome::Blocked { .. }));
        assert!(matches!(judge(Vendor::DingTalk, 310_000, "keywords not in content"), Outcome::Never(_)));
        assert!(matches!(judge(Vendor::Feishu, 19_021, "sign match fail"), Outcome::Blocked { .. }));
        assert_eq!(judge(Vendor::WeCom, 0, "ok"), Outcome::Done("[0]ok".into()));
    }
}
