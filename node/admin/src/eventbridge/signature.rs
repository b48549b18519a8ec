//! Verifies request signatures of both schemes used by Alibaba Cloud's SDKs.
//!
//! - `ACS3-HMAC-SHA256` (Python, Java Tea, TypeScript, Go): the header `Authorization` signs method, path, query, the
//!   headers listed by the client, and the hash of the body.
//! - `HMAC-SHA1`, "RPC" (Java async, optional in others): the parameter `Signature` signs all parameters of query and
//!   form. The signing key is the secret followed by `&`.
//!
//! The older SDKs sign with `HMAC-SHA1` in the header `Authorization`: method, some headers and the path, but not the
//! body, which only TLS protects.
//!
//! Signatures are compared in constant time. Both schemes are tested with captured requests of the SDKs
//! (`testdata/requests.json`).

use std::collections::BTreeMap;

use actix_web::http::header::HeaderMap;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use causeway_core::ids::Timestamp;
use hmac::{Hmac, KeyInit, Mac};
use sha1::Sha1;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use crate::eventbridge::encoding::{canonical, decoded, encoded};
use crate::eventbridge::fault::Fault;

const SCHEME: &str = "ACS3-HMAC-SHA256";

/// Headers that an `ACS3` request must sign. Otherwise, relevant values could be changed in transit.
const MUST_BE_SIGNED: [&str; 6] =
    ["host", "x-acs-action", "x-acs-content-sha256", "x-acs-date", "x-acs-signature-nonce", "x-acs-version"];

/// A request as received.
#[derive(Debug, Clone, Copy)]
pub(super) struct Received<'r> {
    /// `POST` or `GET`.
    pub(super) method: &'r str,
    /// Path, not decoded.
    pub(super) path: &'r str,
    /// Query, not decoded.
    pub(super) query: &'r str,
    pub(super) headers: &'r HeaderMap,
    pub(super) body: &'r [u8],
}

/// Identity claimed by a request, and its proof.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Claim {
    /// Id of an access key.
    pub(super) access_key: String,
    /// Security token of temporary credentials.
    pub(super) security_token: Option<String>,
    /// Time of signing by the client's clock.
    pub(super) signed_at: Timestamp,
    /// Unique number of the request.
    pub(super) nonce: String,
    /// Requested action. Covered by the signature.
    pub(super) action: String,
    /// Requested API version. Covered by the signature.
    pub(super) version: String,
    proof: Proof,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Proof {
    /// Signed text, and the signature as lower-case hexadecimal digits.
    Acs3 { text: String, signature: String },
    /// Signed text, and the signature in base64.
    OlderSdk { text: String, signature: String },
    /// Signed values, and the signature in base64.
    Rpc { method: String, parameters: BTreeMap<String, String>, signature: String },
}

impl Claim {
    /// Parses the claim of a request.
    ///
    /// # Errors
    /// A [`Fault`] if the request is not signed, or its body was changed.
    pub(super) fn read(received: Received<'_>) -> Result<Self, Fault> {
        match header(received.headers, "authorization") {
            Some(value) => Self::of_headers(received, value),
            None => Self::of_parameters(received),
        }
    }

    fn of_headers(received: Received<'_>, authorization: &str) -> Result<Self, Fault> {
        let parts = authorization.strip_prefix(SCHEME).ok_or_else(|| {
            Fault::signature(format!("the Authorization header is signed in another way than {SCHEME}"))
        })?;
        let part = |name: &str| {
            let found = parts.split(',').find_map(|part| part.trim().strip_prefix(name)?.strip_prefix('='));
            found.ok_or_else(|| Fault::signature(format!("the Authorization header has no {name}")))
        };
        let (access_key, signed, signature) = (part("Credential")?, part("SignedHeaders")?, part("Signature")?);
        // Sorted and without duplicates, so that the signed text is never longer than the request.
        if !signed.split(';').is_sorted_by(|one, next| one < next) {
            return Err(Fault::signature("the signed headers are not sorted, or one is named twice".to_owned()));
        }
        if let Some(missing) = MUST_BE_SIGNED.iter().find(|name| !signed.split(';').any(|signed| signed == **name)) {
            return Err(Fault::signature(format!("the header {missing} is not signed")));
        }
        let payload = hex::encode(Sha256::digest(received.body));
        if header(received.headers, "x-acs-content-sha256") != Some(&payload) {
            return Err(Fault::signature("the body is not the one that x-acs-content-sha256 tells of".to_owned()));
        }
        let headers: String =
            signed.split(';').map(|name| format!("{name}:{}\n", joined(received.headers, name))).collect();
        let query = canonical(&decoded(received.query.as_bytes()));
        let request = format!("{}\n{}\n{query}\n{headers}\n{signed}\n{payload}", received.method, received.path);
        let required = |name| header(received.headers, name).ok_or_else(|| Fault::missing(name));
        Ok(Self {
            access_key: access_key.to_owned(),
            security_token: header(received.headers, "x-acs-security-token").map(str::to_owned),
            signed_at: time_of(required("x-acs-date")?)?,
            nonce: required("x-acs-signature-nonce")?.to_owned(),
            action: required("x-acs-action")?.to_owned(),
            version: required("x-acs-version")?.to_owned(),
            proof: Proof::Acs3 {
                text: format!("{SCHEME}\n{}", hex::encode(Sha256::digest(request))),
                signature: signature.to_owned(),
            },
        })
    }

    fn of_parameters(received: Received<'_>) -> Result<Self, Fault> {
        let mut all = decoded(received.query.as_bytes());
        all.extend(decoded(received.body));
        let signature = all.remove("Signature").ok_or_else(|| Fault::missing("Signature"))?;
        let required = |name: &str| all.get(name).cloned().ok_or_else(|| Fault::missing(name));
        if required("SignatureMethod")? != "HMAC-SHA1" {
            return Err(Fault::signature("SignatureMethod has to be HMAC-SHA1".to_owned()));
        }
        Ok(Self {
            access_key: required("AccessKeyId")?,
            security_token: all.get("SecurityToken").cloned(),
            signed_at: time_of(&required("Timestamp")?)?,
            nonce: required("SignatureNonce")?,
            action: required("Action")?,
            version: required("Version")?,
            proof: Proof::Rpc { method: received.method.to_owned(), parameters: all, signature },
        })
    }

    /// Parses the claim of an older SDK. `action` follows from the path, which is signed.
    ///
    /// # Errors
    /// A [`Fault`] if the request is not signed.
    pub(super) fn of_older_sdk(received: Received<'_>, action: &str) -> Result<Self, Fault> {
        let Received { method, path, query, headers, .. } = received;
        let required = |name| header(headers, name).ok_or_else(|| Fault::missing(name));
        let parts = required("authorization")?
            .strip_prefix("acs")
            .and_then(|rest| rest.trim_start_matches([':', ' ']).split_once(':'));
        let (access_key, signature) =
            parts.ok_or_else(|| Fault::signature("the Authorization header is not acs:KEY:SIGNATURE".to_owned()))?;
        let date = required("date")?;
        let malformed = |_| Fault::of("InvalidTimeStamp.Format", "The header Date is not well formatted.".to_owned());
        let optional = |name| header(headers, name).unwrap_or_default();
        let mut text = format!("{method}\n{}\n{}\n{date}\n", optional("content-md5"), optional("content-type"));
        let mut signed: Vec<&str> =
            headers.keys().map(|name| name.as_str()).filter(|name| name.starts_with("x-acs")).collect();
        signed.sort_unstable();
        signed.into_iter().for_each(|name| text.extend([name, ":", optional(name), "\n"]));
        text.push_str(path);
        for (number, (name, value)) in decoded(query.as_bytes()).iter().enumerate() {
            text.extend([if number == 0 { "?" } else { "&" }, name, "=", value]);
        }
        Ok(Self {
            access_key: access_key.to_owned(),
            security_token: header(headers, "x-acs-security-token").map(str::to_owned),
            signed_at: causeway_core::clock::timestamp(httpdate::parse_http_date(date).map_err(malformed)?),
            nonce: required("x-acs-signature-nonce")?.to_owned(),
            action: action.to_owned(),
            version: String::new(),
            proof: Proof::OlderSdk { text, signature: signature.to_owned() },
        })
    }

    /// True if the request was signed with this secret.
    pub(super) fn is_proven_by(&self, secret: &str) -> bool {
        match &self.proof {
            Proof::Acs3 { text, signature } => {
                let expected = mac::<Hmac<Sha256>>(secret.as_bytes(), text);
                hex::encode(expected).as_bytes().ct_eq(signature.as_bytes()).into()
            }
            Proof::OlderSdk { text, signature } => STANDARD
                .encode(mac::<Hmac<Sha1>>(secret.as_bytes(), text))
                .as_bytes()
                .ct_eq(signature.as_bytes())
                .into(),
            Proof::Rpc { method, parameters, signature } => {
                let key = zeroize::Zeroizing::new(format!("{secret}&"));
                let proves = |text: &String| {
                    let expected = STANDARD.encode(mac::<Hmac<Sha1>>(key.as_bytes(), text));
                    expected.as_bytes().ct_eq(signature.as_bytes())
                };
                let proven = texts(method, parameters)
                    .iter()
                    .map(proves)
                    .fold(subtle::Choice::from(0), |any, proves| any | proves);
                proven.into()
            }
        }
    }
}

/// Candidates for the signed text, because some clients omit empty parameters. They are several times as long as the
/// request, so they are created only after the access key was found.
fn texts(method: &str, parameters: &BTreeMap<String, String>) -> Vec<String> {
    let text = |parameters: &BTreeMap<String, String>| format!("{method}&%2F&{}", encoded(&canonical(parameters)));
    let mut texts = vec![text(parameters)];
    if parameters.values().any(String::is_empty) {
        let filled = parameters.iter().filter(|(_, value)| !value.is_empty());
        texts.push(text(&filled.map(|(name, value)| (name.clone(), value.clone())).collect()));
    }
    texts
}

fn mac<M: Mac + KeyInit>(key: &[u8], text: &str) -> Vec<u8> {
    // HMAC accepts keys of any length.
    M::new_from_slice(key).map(|mac| mac.chain_update(text).finalize().into_bytes().to_vec()).unwrap_or_default()
}

fn header<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    headers.get(name)?.to_str().ok().map(str::trim)
}

/// All values of a header, sorted and joined.
fn joined(headers: &HeaderMap, name: &str) -> String {
    let mut values: Vec<&str> = headers.get_all(name).filter_map(|value| value.to_str().ok()).map(str::trim).collect();
    values.sort_unstable();
    values.join(",")
}

/// Parses a time such as `2026-11-22T09:45:50Z`.
fn time_of(text: &str) -> Result<Timestamp, Fault> {
    causeway_core::clock::parse_time(text).ok_or_else(|| {
        Fault::of("InvalidTimeStamp.Format", "Specified time stamp or date value is not well formatted.".to_owned())
    })
}

#[cfg(test)]
mod tests {
    use actix_web::http::header::{HeaderName, HeaderValue};
    use serde::Deserialize;

    use super::*;

    #[derive(Deserialize)]
    struct Captured {
        client: String,
        method: String,
        target: String,
        headers: BTreeMap<String, String>,
        body: String,
        access_key_id: String,
        access_key_secret: String,
    }

    fn captured() -> Vec<Captured> {
        serde_json::from_str(include_str!("testdata/requests.json")).unwrap()
    }

    fn claim(
        request: &Captured,
        target: &str,
        headers: &BTreeMap<String, String>,
        body: &[u8],
    ) -> Result<Claim, Fault> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let headers = headers.iter().map(|(name, value)| {
            let name = HeaderName::from_bytes(name.as_bytes()).unwrap();
            (name, HeaderValue::from_bytes(value.as_bytes()).unwrap())
        });
        let headers: HeaderMap = headers.collect();
        Claim::read(Received { method: &request.method, path, query, headers: &headers, body })
    }

    /// True if a request is accepted for its access key.
    fn passes(request: &Captured, target: &str, headers: &BTreeMap<String, String>, body: &[u8]) -> bool {
        let claim = claim(request, target, headers, body);
        claim.is_ok_and(|claim| {
            claim.access_key == request.access_key_id && claim.is_proven_by(&request.access_key_secret)
        })
    }

    #[test]
    fn every_captured_request_is_proven_by_its_secret_and_by_no_other() {
        let requests = captured();
        assert_eq!(requests.len(), 16);
        for request in requests {
            let claim = claim(&request, &request.target, &request.headers, request.body.as_bytes());
            let claim = claim.unwrap_or_else(|fault| panic!("{}: {fault:?}", request.client));
            assert!(claim.is_proven_by(&request.access_key_secret), "{}", request.client);
            assert!(!claim.is_proven_by("another"), "{}", request.client);
            assert_eq!(claim.security_token.is_some(), request.client.contains("STS"), "{}", request.client);
            assert!(claim.signed_at.0 > 1_795_000_000_000 && claim.nonce.len() >= 32, "{claim:?}");
            assert!(!claim.action.is_empty() && claim.version == "2020-04-01", "{claim:?}");
        }
    }

    /// Headers that are not signed may change.
    #[test]
    fn a_request_with_one_changed_byte_is_refused() {
        for request in captured() {
            let body = request.body.as_bytes();
            for at in 0..body.len() {
                let mut changed = body.to_vec();
                changed[at] = if changed[at] == b'x' { b'y' } else { b'x' };
                // A character and its escaped form are the same parameter.
                if decoded(&changed) != decoded(body) {
                    assert!(
                        !passes(&request, &request.target, &request.headers, &changed),
                        "{} at {at}",
                        request.client
                    );
                }
            }
            for at in 1..request.target.len() {
                let mut changed = request.target.clone().into_bytes();
                changed[at] = if changed[at] == b'x' { b'y' } else { b'x' };
                let changed = String::from_utf8(changed).unwrap();
                let query = |target: &str| decoded(target.split_once('?').map_or("", |(_, query)| query).as_bytes());
                if query(&changed) != query(&request.target) || !changed.contains('?') {
                    assert!(!passes(&request, &changed, &request.headers, body), "{} {changed}", request.client);
                }
            }
            let signed = request.headers.get("authorization").cloned().unwrap_or_default();
            for (name, value) in request.headers.iter().filter(|(name, _)| signed.contains(name.as_str())) {
                let mut headers = request.headers.clone();
                headers.insert(name.clone(), format!("{value}x"));
                assert!(!passes(&request, &request.target, &headers, body), "{} {name}", request.client);
            }
        }
    }

    #[test]
    fn what_counts_has_to_be_signed() {
        for (instead, said) in [("", "host is not signed"), ("host;host;", "one is named twice")] {
            let mut request = captured().remove(0);
            let authorization = request.headers["authorization"].replace("host;", instead);
            request.headers.insert("authorization".to_owned(), authorization);
            let fault = claim(&request, &request.target, &request.headers, request.body.as_bytes()).unwrap_err();
            assert!(fault.message.contains(said), "{fault:?}");
        }
    }
}
