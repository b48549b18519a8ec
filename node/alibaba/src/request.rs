//! A request, and its signature by `ACS3-HMAC-SHA256`.

use std::collections::BTreeMap;

use bytes::Bytes;
use causeway_core::format::time;
use causeway_core::ids::Timestamp;
use causeway_rocketmq::Credentials;
use http::Method;
use http_body_util::Full;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

const SCHEME: &str = "ACS3-HMAC-SHA256";
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

#[derive(Debug)]
pub(crate) struct Request<'a> {
    pub(crate) method: Method,
    pub(crate) version: &'static str,
    pub(crate) action: &'static str,
    pub(crate) path: &'a [&'a str],
    pub(crate) query: &'a [(&'static str, &'a str)],
    pub(crate) body: Option<Value>,
}

impl Request<'_> {
    pub(crate) fn signed(
        &self,
        host: &str,
        credentials: &Credentials,
        (now, nonce): (Timestamp, &str),
    ) -> Result<http::Request<Full<Bytes>>, http::Error> {
        let encoded = |text: &str| utf8_percent_encode(text, RESERVED).to_string();
        let path = format!("/{}", Vec::from_iter(self.path.iter().map(|segment| encoded(segment))).join("/"));
        let query = BTreeMap::from_iter(self.query.iter().copied()).into_iter();
        let query = Vec::from_iter(query.map(|(name, value)| format!("{name}={}", encoded(value)))).join("&");
        let body = self.body.as_ref().map(Value::to_string).unwrap_or_default();
        let (payload, date) = (hex::encode(Sha256::digest(&body)), time(now).replace(" UTC", "Z").replace(' ', "T"));
        let mut headers = BTreeMap::from([
            ("accept", "application/json"),
            ("host", host),
            ("user-agent", "causeway"),
            ("x-acs-action", self.action),
            ("x-acs-content-sha256", &payload),
            ("x-acs-date", &date),
            ("x-acs-signature-nonce", nonce),
            ("x-acs-version", self.version),
        ]);
        headers.extend(self.body.as_ref().map(|_| ("content-type", "application/json; charset=utf-8")));
        if let Some(token) = credentials.security_token() {
            headers.extend([("x-acs-accesskey-id", credentials.access_key()), ("x-acs-security-token", token)]);
        }
        let names = Vec::from_iter(headers.keys().copied()).join(";");
        let lines = String::from_iter(headers.iter().flat_map(|(name, value)| [name, ":", value, "\n"]));
        let canonical = format!("{}\n{path}\n{query}\n{lines}\n{names}\n{payload}", self.method);
        let text = format!("{SCHEME}\n{}", hex::encode(Sha256::digest(canonical)));
        let (key, signature) = (credentials.access_key(), hex::encode(credentials.hmac_sha256(text.as_bytes())));
        let uri = if query.is_empty() { path } else { format!("{path}?{query}") };
        let request = http::Request::builder().method(&self.method).uri(uri).header("content-length", body.len());
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        request
            .header("authorization", format!("{SCHEME} Credential={key},SignedHeaders={names},Signature={signature}"))
            .body(Full::from(body))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The expected value is from `Utils.get_authorization` of alibabacloud-tea-openapi 0.4.8.
    #[test]
    fn the_signature_is_that_of_the_sdk() {
        let request = Request {
            method: Method::POST,
            version: "2022-08-01",
            action: "CreateTopic",
            path: &["instances", "rmq-1", "topics", "a%b|c"],
            query: &[("b", "x y*~"), ("A", "订单")],
            body: Some(json!({ "messageType": "FIFO" })),
        };
        let credentials = Credentials::new("key", &"secret".to_owned().into(), Some("token")).unwrap();
        let signed = request.signed("api.example", &credentials, (Timestamp(1_795_340_750_000), "1")).unwrap();
        let signature = signed.headers()["authorization"].to_str().unwrap().rsplit('=').next();
        assert_eq!(signature, Some("9c03cc7be0b8021c6ca2e3439f5adaf2202f53ba478fc5c11826dd4f1a9a3906"));
    }
}
