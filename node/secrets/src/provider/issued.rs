//! Parses credentials in the format of cloud metadata services and credential URIs.

use std::fmt;

use causeway_core::clock::parse_time;
use causeway_core::file_text::{stray_characters, without_line_end};
use causeway_core::ids::Timestamp;
use serde::{Deserialize, Deserializer};
use zeroize::Zeroizing;

#[derive(Clone)]
pub struct Found {
    /// Access key (ACL 1.0) or user name (ACL 2.0).
    pub access_key: Zeroizing<String>,
    /// Secret key that signs requests.
    pub secret: Zeroizing<String>,
    /// Security token of temporary credentials.
    pub security_token: Option<Zeroizing<String>>,
    /// Expiry, if known.
    pub expires_at: Option<Timestamp>,
}

impl fmt::Debug for Found {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Found").field("expires_at", &self.expires_at).finish_non_exhaustive()
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Document {
    #[serde(default, deserialize_with = "secret")]
    access_key_id: Option<Zeroizing<String>>,
    #[serde(default, deserialize_with = "secret")]
    access_key_secret: Option<Zeroizing<String>>,
    #[serde(default, deserialize_with = "secret")]
    security_token: Option<Zeroizing<String>>,
    expiration: Option<String>,
}

fn secret<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Zeroizing<String>>, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?;
    Ok(text.map(Zeroizing::new).filter(|text| !text.is_empty()))
}

/// Parses credentials. Errors contain nothing of the text.
pub(super) fn read(text: &str) -> Result<Found, String> {
    let document: Document = serde_json::from_str(without_line_end(text)).map_err(|error| {
        let (line, column) = (error.line(), error.column());
        format!("what it gives is no JSON object of texts, from line {line}, column {column} on")
    })?;
    let Document { access_key_id, access_key_secret, security_token, expiration } = document;
    let parts =
        [("AccessKeyId", &access_key_id), ("AccessKeySecret", &access_key_secret), ("SecurityToken", &security_token)];
    let strays = parts.into_iter().filter_map(|(name, part)| Some((name, stray_characters(part.as_ref()?)?)));
    let strays: Vec<String> = strays.map(|(name, what)| format!("{name} {what}")).collect();
    if !strays.is_empty() {
        return Err(format!("{}; write it again without that", strays.join(", ")));
    }
    let expires_at = match expiration.filter(|text| !text.is_empty()) {
        Some(text) => Some(parse_time(&text).ok_or("Expiration is not a time as 2026-11-20T08:00:00Z")?),
        None => None,
    };
    match (access_key_id, access_key_secret) {
        (Some(access_key), Some(secret)) => Ok(Found { access_key, secret, security_token, expires_at }),
        (None, _) => Err("what it gives has no AccessKeyId".to_owned()),
        (_, None) => Err("what it gives has no AccessKeySecret".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_clouds_answer_is_read() {
        let answer = r#"{
            "AccessKeyId": "STS.abc", "AccessKeySecret": "s3cret", "SecurityToken": "t0ken",
            "Expiration": "2026-11-20T08:00:05Z", "LastUpdated": "2026-11-20T02:00:05Z", "Code": "Success"
        }"#;
        let found = read(answer).unwrap();
        assert_eq!((found.access_key.as_str(), found.secret.as_str()), ("STS.abc", "s3cret"));
        assert_eq!(found.security_token.as_ref().map(|token| token.as_str()), Some("t0ken"));
        assert_eq!(found.expires_at, parse_time("2026-11-20T08:00:05Z"));
        assert!(!format!("{found:?}").contains("s3cret"));
        let whole = read(&answer.replace("05Z", "05.123Z")).unwrap();
        assert_eq!(whole.expires_at, parse_time("2026-11-20T08:00:05.123Z"));
        let lasting =
            read(r#"{"AccessKeyId":"a","AccessKeySecret":"b","SecurityToken":"","Expiration":null}"#).unwrap();
        assert!(lasting.security_token.is_none() && lasting.expires_at.is_none());
    }

    #[test]
    fn what_is_wrong_is_reported_and_never_repeated() {
        for (text, said) in [
            ("hunter2", "no JSON"),
            (r#"{"AccessKeyId":"hunter2"}"#, "AccessKeySecret"),
            (r#"{"AccessKeyId":"","AccessKeySecret":"hunter2"}"#, "AccessKeyId"),
            (r#"{"AccessKeyId":"hunter2","AccessKeySecret":["hunter2"]}"#, "no JSON object of texts"),
            (r#"{"AccessKeyId":"a","AccessKeySecret":"b","Expiration":"hunter2"}"#, "Expiration"),
            (r#"{"AccessKeyId":"a","AccessKeySecret":"b","Expiration":"2026-11-20T08:00:05.hZ"}"#, "Expiration"),
            ("[]", "no JSON"),
            (r#"{"AccessKeyId":"a","AccessKeySecret":"hunter2\n"}"#, "AccessKeySecret ends with a line end"),
        ] {
            let fault = read(text).unwrap_err();
            assert!(fault.contains(said) && !fault.contains("hunter"), "{text}: {fault}");
        }
    }
}
