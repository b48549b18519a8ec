//! Credentials of requests: bearer tokens, users' certificates and sessions, their owners, and limits for wrong ones.
//!
//! The state stores only SHA-256 hashes of tokens. A plain hash is enough, because a token has 256 random bits.
//! Comparison takes constant time and always covers all tokens. Tokens are never logged.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use actix_web::HttpRequest;
use actix_web::http::header::AUTHORIZATION;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::clock;
use causeway_runtime::secrets::{MAXIMUM_SEALED_SECRET_BYTES, SecretStore};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::http::answer::Error;
use crate::http::cookies::{BrowserSession, Proof};
use crate::http::identity::Identity;
use crate::http::lockout::Lockout;
use crate::http::quota;
use crate::http::rate_limit::RateLimiter;
use crate::http::sessions::Session;

/// Maximum length of a token, in bytes. Tokens of temporary credentials are long because they contain their
/// permissions.
const MAXIMUM_TOKEN_BYTES: usize = MAXIMUM_SEALED_SECRET_BYTES * 2;

/// Generates a token: `cwy_` and 256 random bits. The caller commits its hash, shows the token once and does not store
/// it.
///
/// # Errors
/// The operating system provides no random bytes.
pub fn draw_token() -> Result<Zeroizing<String>, getrandom::Error> {
    let mut bytes = Zeroizing::new([0_u8; 32]);
    getrandom::fill(bytes.as_mut())?;
    Ok(Zeroizing::new(format!("cwy_{}", URL_SAFE_NO_PAD.encode(bytes.as_ref()))))
}

/// Hash of a token for `Command::PutToken`.
#[must_use]
pub fn token_hash(token: &str) -> [u8; 32] {
    Sha256::digest(token.as_bytes()).into()
}

/// Number of requests that a user may send at once.
const BURST: u32 = 1_000;

/// Time after which one more request is allowed: 500 per second.
const INTERVAL: Duration = Duration::from_millis(2);

/// Counters for rate limits and wrong credentials.
#[derive(Debug)]
pub struct Gate {
    lockout: Mutex<Lockout>,
    requests: Mutex<RateLimiter>,
    changes: Mutex<RateLimiter>,
}

impl Default for Gate {
    fn default() -> Self {
        Self {
            lockout: Mutex::default(),
            requests: Mutex::new(RateLimiter::new(BURST, INTERVAL)),
            changes: Mutex::new(RateLimiter::new(quota::BURST_OF_CHANGES, quota::CHANGE_INTERVAL)),
        }
    }
}

impl Gate {
    /// Authenticates a request. `known` returns the owner of a token.
    ///
    /// # Errors
    /// [`Error::Unauthenticated`] without a token or with a wrong one, [`Error::LockedOut`] with a wrong one during a
    /// lockout.
    pub fn check(
        &self,
        address: IpAddr,
        header: Option<&str>,
        now: Instant,
        known: impl FnOnce(&str) -> Option<Identity>,
    ) -> Result<Identity, Error> {
        let token = header.and_then(bearer).ok_or(Error::Unauthenticated)?;
        known(token).map_or_else(|| Err(self.refuse(address, token, now)), Ok)
    }

    /// Counts a request of an authenticated user.
    ///
    /// # Errors
    /// [`Error::TooManyRequests`].
    pub fn admit(&self, identity: Identity, now: Instant) -> Result<Identity, Error> {
        let may = self.requests.lock().unwrap_or_else(PoisonError::into_inner).take(&identity.user, now);
        if may { Ok(identity) } else { Err(Error::TooManyRequests(identity.user)) }
    }

    /// Checks the user's rate limit for changes.
    ///
    /// # Errors
    /// [`Error::TooManyRequests`].
    pub fn admit_change(&self, identity: &Identity, now: Instant) -> Result<(), Error> {
        let changes = self.changes.lock().unwrap_or_else(PoisonError::into_inner);
        let may = quota::is_unbounded(identity) || changes.has_room(&identity.user, now);
        if may { Ok(()) } else { Err(Error::TooManyRequests(identity.user.clone())) }
    }

    /// Counts a change by the size of its audit record.
    pub fn note_change(&self, identity: &Identity, bytes: usize, now: Instant) {
        if quota::is_unbounded(identity) {
            return;
        }
        let records = u32::try_from(bytes.div_ceil(quota::RECORD_BYTES)).unwrap_or(u32::MAX);
        self.changes.lock().unwrap_or_else(PoisonError::into_inner).count(&identity.user, records, now);
    }

    /// Counts wrong credentials and returns the error for the client.
    pub fn refuse(&self, address: IpAddr, credentials: &str, now: Instant) -> Error {
        let mut lockout = self.lockout.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(count) = lockout.worth_a_line(now) {
            tracing::warn!(%address, count, "requests came with a wrong token, the last from this address");
        }
        if let Some(left) = lockout.remaining(address, now) {
            return Error::LockedOut { seconds: left.as_secs().saturating_add(1) };
        }
        lockout.failed(address, token_hash(credentials), now);
        Error::Unauthenticated
    }
}

fn bearer(header: &str) -> Option<&str> {
    let (scheme, token) = header.split_once(' ')?;
    let token = token.trim();
    let usable = scheme.eq_ignore_ascii_case("bearer") && !token.is_empty() && token.len() <= MAXIMUM_TOKEN_BYTES;
    usable.then_some(token)
}

/// User named by the client certificate of a connection. The certificate was verified during the handshake.
#[derive(Debug, Clone)]
pub(crate) struct CertifiedUser {
    pub(crate) name: Name,
    /// Expiry of the certificate. The connection may last longer.
    pub(crate) until: Timestamp,
}

impl CertifiedUser {
    /// The registered user.
    ///
    /// # Errors
    /// [`Error::Forbidden`] if the certificate has expired, or there is no such user.
    pub(crate) fn identity(&self, state: &State) -> Result<Identity, Error> {
        let Self { name, until } = self;
        if clock::now() > *until {
            return Err(Error::Forbidden(format!(
                "your certificate, that of user {name}, has ended: connect with another"
            )));
        }
        let unknown =
            || Error::Forbidden(format!("your certificate is that of user {name}, and there is no such user"));
        state.users.get(name).map(Identity::of).ok_or_else(unknown)
    }
}

/// Credentials of a request. Long-lived responses check them repeatedly.
pub(crate) enum Credentials {
    Token(Zeroizing<String>),
    Session(BrowserSession),
    Certificate(CertifiedUser),
}

impl Credentials {
    /// Credentials that authenticated a request. None if it had none.
    pub(crate) fn of(request: &HttpRequest, state: &State, secrets: &SecretStore) -> Option<Self> {
        let session = || BrowserSession::of(request, state, secrets).map(Self::Session);
        let certified = || request.conn_data::<CertifiedUser>().cloned().map(Self::Certificate);
        token_of(request).map(|token| Self::Token(Zeroizing::new(token.to_owned()))).or_else(session).or_else(certified)
    }

    /// Their current owner. None if they are no longer valid.
    pub(crate) fn identity(&self, state: &State, secrets: &SecretStore) -> Option<Identity> {
        match self {
            Self::Token(token) => owner(state, secrets, token),
            Self::Session(session) if session.expires_at <= clock::now() || !session.is_current(state) => None,
            Self::Session(session) => match &session.proof {
                Proof::Token(hash) => owner_of(state, hash),
                Proof::Temporary(token) => owner(state, secrets, token),
                Proof::User { name, version, token } => state
                    .users
                    .get(name)
                    .filter(|user| user.version == *version && user.token == *token)
                    .map(Identity::of),
            },
            Self::Certificate(user) => user.identity(state).ok(),
        }
    }
}

/// Owner of a token of the cluster, of a user or of temporary credentials.
pub(crate) fn owner(state: &State, secrets: &SecretStore, token: &str) -> Option<Identity> {
    owner_of(state, &token_hash(token)).or_else(|| Session::read(token, secrets, clock::now())?.identity(state))
}

/// Address of a client. Those without one (Unix sockets, tests) count as one client.
pub(crate) fn address_of(request: &HttpRequest) -> IpAddr {
    super::reverse_proxy::client(request).unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED))
}

/// Token of an authenticated request.
pub(crate) fn token_of(request: &HttpRequest) -> Option<&str> {
    request.headers().get(AUTHORIZATION)?.to_str().ok().and_then(bearer)
}

/// Owner of the token with this hash, unless the token was replaced.
pub(crate) fn owner_of(state: &State, hash: &[u8; 32]) -> Option<Identity> {
    let is_right = |stored: &[u8; 32]| bool::from(stored.ct_eq(hash));
    // Always compares all hashes, so that the duration reveals nothing.
    let mut found = None;
    for (name, stored) in &state.tokens {
        if is_right(stored) {
            found = Some(Identity::administrator(name.clone()));
        }
    }
    for user in state.users.values() {
        if user.token.as_ref().is_some_and(is_right) {
            found = Some(Identity::of(user));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};
    use std::time::Instant;

    use causeway_core::name::Name;

    use super::{Gate, bearer, draw_token};
    use crate::http::answer::Error;
    use crate::http::identity::Identity;
    use crate::http::lockout::{FREE_FAILURES, LONGEST_LOCK};

    const HOME: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    fn known(token: &str) -> Option<Identity> {
        (token == "right").then(|| Identity::administrator(Name::new("admin").unwrap()))
    }

    #[test]
    fn only_the_right_token_passes() {
        let (gate, now) = (Gate::default(), Instant::now());
        assert!(gate.check(HOME, Some("Bearer right"), now, known).is_ok());
        assert!(gate.check(HOME, Some("bearer  right"), now, known).is_ok());
        for wrong in [None, Some(""), Some("right"), Some("Bearer "), Some("Bearer Right"), Some("Basic right")] {
            assert!(matches!(gate.check(HOME, wrong, now, known), Err(Error::Unauthenticated)), "{wrong:?}");
        }
    }

    #[test]
    fn guessing_makes_wrong_tokens_wait_and_never_a_right_one() {
        let (gate, now) = (Gate::default(), Instant::now());
        for guess in 0..FREE_FAILURES {
            assert!(gate.check(HOME, Some(&format!("Bearer guess-{guess}")), now, known).is_err());
        }
        let locked = gate.check(HOME, Some("Bearer guess-again"), now, known);
        assert!(matches!(locked, Err(Error::LockedOut { seconds: 1.. })), "{locked:?}");
        assert!(gate.check(HOME, Some("Bearer right"), now, known).is_ok());
        let locked = gate.check(HOME, Some("Bearer guess-again"), now, known);
        assert!(matches!(locked, Err(Error::LockedOut { .. })), "a right token lets no guesses in");
        let later = gate.check(HOME, Some("Bearer guess-again"), now + LONGEST_LOCK, known);
        assert!(matches!(later, Err(Error::Unauthenticated)), "{later:?}");
    }

    #[test]
    fn requests_without_a_token_are_no_guesses() {
        let (gate, now) = (Gate::default(), Instant::now());
        for _ in 0..100 {
            assert!(gate.check(HOME, None, now, known).is_err());
        }
        assert!(gate.check(HOME, Some("Bearer right"), now, known).is_ok());
    }

    #[test]
    fn tokens_are_long_and_differ() {
        let (one, two) = (draw_token().unwrap(), draw_token().unwrap());
        assert_ne!(one, two);
        assert_eq!(one.len(), 47);
        assert_eq!(bearer(&format!("Bearer {}", *one)), Some(one.as_str()));
        assert_eq!(bearer(&format!("Bearer {}", "x".repeat(super::MAXIMUM_TOKEN_BYTES + 1))), None);
    }
}
