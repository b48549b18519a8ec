//! Sends requests to an endpoint of Alibaba Cloud's APIs.

use std::net::IpAddr;
use std::str::FromStr;
use std::time::{Duration, SystemTime};

use causeway_core::clock::timestamp;
use causeway_rocketmq::dial::{DialSettings, Dialer};
use causeway_rocketmq::error::cap;
use causeway_rocketmq::{Class, ClientSettings, Error, LiveCredentials, TlsSettings, Trust};
use http::{StatusCode, Uri};
use http_body_util::{BodyExt as _, Limited};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until, timeout};

use crate::request::Request;

/// Time between two requests. The API of 4.0 takes ten a second from the whole account.
const INTERVAL: Duration = Duration::from_millis(200);

/// Pauses after requests that were throttled.
const PAUSES: [Duration; 3] = [Duration::from_secs(1), Duration::from_secs(2), Duration::from_secs(4)];

const TIMEOUT: Duration = Duration::from_secs(10);
const MAXIMUM_ANSWER_BYTES: usize = 16 << 20;

/// Address of an API. Its answers contain passwords, so only one on this machine may be without TLS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// As in the header `Host`.
    host: String,
    /// With the port.
    address: String,
    has_tls: bool,
}

impl FromStr for Endpoint {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const FORM: &str = "write it as https://HOST or https://HOST:PORT";
        let uri: Uri = text.parse().map_err(|_| FORM)?;
        let is_bare = uri.path_and_query().is_none_or(|rest| rest == "/") && !text.contains('@');
        let authority = uri.authority().filter(|authority| is_bare && !authority.host().is_empty()).ok_or(FORM)?;
        let is_local = authority.host().trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        let has_tls = match uri.scheme_str() {
            None | Some("https") => true,
            Some("http") if is_local => false,
            Some(_) => return Err(FORM),
        };
        let address =
            format!("{}:{}", authority.host(), authority.port_u16().unwrap_or(if has_tls { 443 } else { 80 }));
        Ok(Self { host: authority.to_string(), address, has_tls })
    }
}

#[derive(Debug)]
pub(crate) struct Api {
    endpoint: Endpoint,
    dialer: Dialer,
    credentials: LiveCredentials,
    /// Time from which on the next request may be sent.
    free_at: Mutex<Instant>,
}

impl Api {
    pub(crate) fn new(endpoint: &str, credentials: LiveCredentials, settings: &ClientSettings) -> Result<Self, Error> {
        let endpoint: Endpoint = endpoint.parse().map_err(|why| Error::Settings(format!("{endpoint}: {why}")))?;
        let tls = TlsSettings { trust: Trust::System, client_certificate: None, server_name: None };
        let dialer = Dialer::new(&DialSettings {
            tls: endpoint.has_tls.then_some(&tls),
            protocols: &["http/1.1"],
            network: &settings.network,
            connect_timeout: settings.connect_timeout,
            unacknowledged: settings.unacknowledged,
        })?;
        Ok(Self { endpoint, dialer, credentials, free_at: Mutex::new(Instant::now()) })
    }

    /// Returns the JSON of the answer. A throttled request has not been executed, and is repeated.
    pub(crate) async fn call(&self, request: Request<'_>) -> Result<Value, Error> {
        let mut pauses = PAUSES.into_iter();
        loop {
            let mut free_at = self.free_at.lock().await;
            sleep_until(*free_at).await;
            *free_at = Instant::now() + INTERVAL;
            drop(free_at);
            let (address, action) = (self.endpoint.address.clone(), request.action.to_owned());
            let late = |_| Error::Timeout { address, request: action, after: TIMEOUT };
            let error = match timeout(TIMEOUT, Box::pin(self.exchange(&request))).await.map_err(late)? {
                Err(error) if error.class() == Some(Class::Busy) => error,
                answered => return answered,
            };
            let pause = pauses.next().ok_or(error)?;
            let mut free_at = self.free_at.lock().await;
            *free_at = (Instant::now() + pause).max(*free_at);
        }
    }

    async fn exchange(&self, request: &Request<'_>) -> Result<Value, Error> {
        let Endpoint { host, address, .. } = &self.endpoint;
        let lost = |error: &dyn ToString| Error::ConnectionLost { address: address.clone(), reason: error.to_string() };
        let mut nonce = [0; 16];
        getrandom::fill(&mut nonce).map_err(|error| lost(&error))?;
        let signed = request.signed(host, &self.credentials.now(), (timestamp(SystemTime::now()), &hex::encode(nonce)));
        let signed = signed.map_err(|error| Error::Settings(format!("the credentials cannot be sent: {error}")))?;
        let stream = TokioIo::new(self.dialer.dial(address).await?);
        let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await.map_err(|e| lost(&e))?;
        let answer = async move {
            let (head, body) = sender.send_request(signed).await.map_err(|error| lost(&error))?.into_parts();
            let body = Limited::new(body, MAXIMUM_ANSWER_BYTES).collect().await.map_err(|error| lost(&error))?;
            Ok::<_, Error>((head.status, body.to_bytes()))
        };
        // The connection ends with its sender.
        let (status, body) = tokio::join!(answer, connection).0?;
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        if status.is_success() && body.get("success") != Some(&Value::Bool(false)) {
            return Ok(body);
        }
        let (class, remark) = refusal(status, &body);
        let remark = cap(&format!("{}: {remark}", request.action));
        Err(match (class == Class::Authentication).then(|| self.credentials.refuse()).flatten() {
            Some(reason) => Error::Expired { address: address.clone(), remark, reason: reason.to_string() },
            None => Error::Refused { address: address.clone(), code: status.as_u16().into(), class, remark },
        })
    }

    /// A text that an answer has to contain.
    pub(crate) fn text<'a>(&self, answer: &'a Value, pointer: &str) -> Result<&'a str, Error> {
        answer.pointer(pointer).and_then(Value::as_str).ok_or_else(|| self.malformed(pointer))
    }

    /// A list that an answer has to contain. An empty one in its place would say that everything was deleted.
    pub(crate) fn list<'a>(&self, answer: &'a Value, pointer: &str) -> Result<&'a [Value], Error> {
        answer.pointer(pointer).and_then(Value::as_array).map(Vec::as_slice).ok_or_else(|| self.malformed(pointer))
    }

    pub(crate) fn malformed(&self, what: &str) -> Error {
        Error::Malformed { address: self.endpoint.address.clone(), reason: what.to_owned() }
    }
}

/// The entries of a list that may be left out.
pub(crate) fn entries<'a>(answer: &'a Value, pointer: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    answer.pointer(pointer).and_then(Value::as_array).into_iter().flatten()
}

pub(crate) fn member<'a>(entry: &'a Value, name: &str) -> &'a str {
    entry.get(name).and_then(Value::as_str).unwrap_or_default()
}

/// The gateway writes its members in capitals, the API of 5.0 in small letters.
fn refusal(status: StatusCode, body: &Value) -> (Class, String) {
    let [code, message] = [["Code", "code"], ["Message", "message"]]
        .map(|names| names.map(|name| member(body, name)).into_iter().max().unwrap_or_default());
    let has = |texts: &[&str]| texts.iter().any(|text| code.contains(text));
    let class = match status.as_u16() {
        // Their messages repeat the signed text, with the security token.
        _ if has(&["Signature", "InvalidAccessKey", "SecurityToken"]) => return (Class::Authentication, code.into()),
        _ if has(&["Throttling", "FLOW_CONTROL"]) => Class::Busy,
        _ if has(&["Forbidden", "NoPermission", "AUTH_"]) => Class::NoPermission,
        429 => Class::Busy,
        401 | 403 => Class::NoPermission,
        404 => Class::NotFound,
        500.. => Class::Unavailable,
        _ => Class::InvalidParameter,
    };
    (class, format!("{code} {message}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_local_endpoint_is_without_tls() {
        let address = |text: &str| text.parse().ok().map(|Endpoint { address, has_tls, .. }| (address, has_tls));
        assert_eq!(address("ons.cn-qingdao.aliyuncs.com"), Some(("ons.cn-qingdao.aliyuncs.com:443".into(), true)));
        assert_eq!(address("https://api.example:8443/"), Some(("api.example:8443".into(), true)));
        assert_eq!(address("http://127.0.0.1:81"), Some(("127.0.0.1:81".into(), false)));
        for text in ["http://api.example", "https://api.example/v1", "https://me@api.example", "ftp://a", ""] {
            assert_eq!(address(text), None, "{text}");
        }
    }

    #[test]
    fn a_refusal_has_a_class_and_never_the_signed_text() {
        let cases = [
            (400, json!({ "Code": "Throttling.User", "Message": "wait" }), Class::Busy, "Throttling.User wait"),
            (200, json!({ "code": "Forbidden.RAM", "message": "no" }), Class::NoPermission, "Forbidden.RAM no"),
            (404, json!({ "code": "Instance.NotFound", "message": "no" }), Class::NotFound, "Instance.NotFound no"),
            (
                400,
                json!({ "Code": "SignatureDoesNotMatch", "Message": "x-acs-security-token:secret" }),
                Class::Authentication,
                "SignatureDoesNotMatch",
            ),
        ];
        for (status, body, class, remark) in cases {
            assert_eq!(refusal(StatusCode::from_u16(status).unwrap(), &body), (class, remark.to_owned()));
        }
    }
}
