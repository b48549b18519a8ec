//! Sessions of browsers. A sealed cookie holds the session, so every node can read it and none stores it.
//!
//! The cookie counts only together with the session's key in the header `Causeway-Session`. Scripts cannot read the
//! cookie, and pages of other origins cannot read the key. So neither a forged request is accepted, nor a cookie that a
//! browser has sent to another port of the same host.

use std::time::Duration;

use actix_web::HttpRequest;
use actix_web::http::header::{COOKIE, HeaderName, SET_COOKIE};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use causeway_core::session::SessionId;
use causeway_core::state::State;
use causeway_runtime::secrets::SecretStore;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;
use zeroize::Zeroizing;

use super::generation;
use super::reverse_proxy::is_secure;
use crate::http::answer::Error;

const KEY_HEADER: &str = "causeway-session";

/// What a user signed in with. The session ends with it.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Proof {
    /// SHA-256 of a token.
    Token([u8; 32]),
    /// The security token of temporary credentials.
    Temporary(String),
    /// Single sign-on of a user, until the user or the user's token is changed.
    User { name: Name, version: u64, token: Option<[u8; 32]> },
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct BrowserSession {
    pub(crate) proof: Proof,
    pub(crate) key: String,
    pub(crate) expires_at: Timestamp,
}

impl BrowserSession {
    pub(crate) fn new(proof: Proof, lifetime: Duration, now: Timestamp, state: &State) -> Result<Self, Error> {
        // Part of the key, because nodes of earlier releases refuse a cookie with a further field.
        let key = format!("{}.{}", random_text()?, generation::of(state));
        Ok(Self { proof, key, expires_at: later(now, lifetime) })
    }

    /// False once the cluster was restored.
    pub(crate) fn is_current(&self, state: &State) -> bool {
        generation::is_current(state, self.key.split_once('.').and_then(|(_, number)| number.parse().ok()))
    }

    pub(crate) fn id(&self) -> SessionId {
        SessionId { expires_at: self.expires_at, hash: Sha256::digest(&self.key).into() }
    }

    /// The session whose cookie and key a request has. It may have expired.
    pub(crate) fn of(request: &HttpRequest, state: &State, secrets: &SecretStore) -> Option<Self> {
        let key = request.headers().get(KEY_HEADER)?;
        let session: Self = Cookie::SESSION.read(request, state, secrets)?;
        bool::from(session.key.as_bytes().ct_eq(key.as_bytes())).then_some(session)
    }
}

/// A kind of cookie that scripts cannot read.
pub(crate) struct Cookie {
    purpose: &'static str,
    same_site: &'static str,
}

impl Cookie {
    pub(crate) const SESSION: Self = Self { purpose: "session", same_site: "Strict" };
    /// A single sign-on under way. The browser must send it when the provider leads it back.
    pub(crate) const SIGN_ON: Self = Self { purpose: "sign-on", same_site: "Lax" };

    /// Has the cluster's id, because browsers share cookies between all ports of a host, such as those of tunnels.
    fn name(&self, request: &HttpRequest, state: &State) -> String {
        let prefix = if is_secure(request) { "__Host-" } else { "" };
        let cluster = state.cluster.map(|cluster| cluster.to_string()).unwrap_or_default();
        format!("{prefix}causeway-{}-{cluster}", self.purpose)
    }

    pub(crate) fn read<T: DeserializeOwned>(
        &self,
        request: &HttpRequest,
        state: &State,
        secrets: &SecretStore,
    ) -> Option<T> {
        let name = self.name(request, state);
        // Cookies of other programs on the host may contain any bytes.
        let mut cookies =
            request.headers().get_all(COOKIE).flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
        let value = cookies.find_map(|cookie| cookie.trim_ascii().strip_prefix(name.as_bytes())?.strip_prefix(b"="))?;
        serde_json::from_str(&secrets.open_session(&URL_SAFE_NO_PAD.decode(value).ok()?).ok()?).ok()
    }

    /// The header that sets the cookie.
    pub(crate) fn set(
        &self,
        request: &HttpRequest,
        (state, secrets): (&State, &SecretStore),
        content: &impl Serialize,
        lifetime: Duration,
    ) -> Result<(HeaderName, String), Error> {
        let text = Zeroizing::new(serde_json::to_string(content).unwrap_or_default());
        let value = URL_SAFE_NO_PAD.encode(secrets.seal_session(&text, state.sealing_key)?);
        Ok(self.header(request, state, &value, lifetime))
    }

    /// The header that deletes the cookie.
    pub(crate) fn delete(&self, request: &HttpRequest, state: &State) -> (HeaderName, String) {
        self.header(request, state, "", Duration::ZERO)
    }

    fn header(&self, request: &HttpRequest, state: &State, value: &str, lifetime: Duration) -> (HeaderName, String) {
        let (name, seconds, same_site) = (self.name(request, state), lifetime.as_secs(), self.same_site);
        let secure = if is_secure(request) { ";Secure" } else { "" };
        (SET_COOKIE, format!("{name}={value};Path=/;Max-Age={seconds};HttpOnly;SameSite={same_site}{secure}"))
    }
}

pub(crate) fn later(now: Timestamp, time: Duration) -> Timestamp {
    Timestamp(now.0.saturating_add(i64::try_from(time.as_millis()).unwrap_or(i64::MAX)))
}

/// 256 random bits as text for URLs and headers.
pub(crate) fn random_text() -> Result<String, Error> {
    let mut bytes = [0_u8; 32];
    getrandom::fill(&mut bytes).map_err(no_random_bytes)?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}

pub(crate) fn no_random_bytes(error: getrandom::Error) -> Error {
    Error::Node { code: ErrorCode::Internal, message: format!("the operating system gives no random bytes: {error}") }
}
