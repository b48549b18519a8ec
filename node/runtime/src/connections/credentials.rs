//! Signing credentials of registered instances: resolved for the first client, then renewed while in use.
//!
//! | source | resolved again |
//! |---|---|
//! | a file | every second |
//! | a program or an address | after three quarters of the remaining lifetime; every five minutes without an expiry |
//! | the environment, the committed state | every hour, though they rarely change |
//! | any | when a broker rejects them; with a growing delay while they are rejected again |
//!
//! All clients of an instance share its credentials. Each request is signed separately, so new credentials take effect
//! without a new connection. Credentials that cannot be renewed stay in use until a broker rejects them: the broker
//! decides about their validity, not a clock.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use causeway_api::ErrorBody;
use causeway_api::instance::CredentialsView;
use causeway_core::backoff::Backoff;
use causeway_core::error_code::ErrorCode;
use causeway_core::format::time;
use causeway_core::ids::Timestamp;
use causeway_core::instance::{CredentialProvider, CredentialReferences, CredentialSource, SecretReference};
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::clock;
use causeway_rocketmq::{Credentials, LiveCredentials};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until};

use crate::connections::Error;
use crate::secrets;
use crate::secrets::SecretStore;

/// Interval for files.
const FILE: Duration = Duration::from_secs(1);

/// Interval for credentials without an expiry.
const LASTING: Duration = Duration::from_secs(300);

/// Shortest and longest interval.
const SHORTEST: Duration = Duration::from_secs(5);
const LONGEST: Duration = Duration::from_secs(3600);

/// Longest delay after failures and rejections.
const FRUITLESS: Duration = Duration::from_secs(60);

/// Delay after the second rejection in a row. Doubles with each further one.
const REFUSED: Duration = Duration::from_millis(100);

/// Interval for checking that the registration of the instance is unchanged.
const POLL_INTERVAL: Duration = Duration::from_secs(60);

/// State of an instance's credentials on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CredentialState {
    /// Time since which requests are signed with them.
    pub since: Timestamp,
    /// Expiry, if known.
    pub expires_at: Option<Timestamp>,
    /// Reason why they could not be renewed, with its stable code.
    pub failure: Option<(ErrorCode, String)>,
}

impl From<CredentialState> for CredentialsView {
    fn from(CredentialState { since, expires_at, failure }: CredentialState) -> Self {
        Self { since, expires_at, error: failure.map(|(code, why)| ErrorBody::new(code, why, None)) }
    }
}

/// Resolves, caches and renews credentials.
pub struct CredentialKeeper {
    view: watch::Receiver<Arc<State>>,
    secrets: Arc<SecretStore>,
    held: Mutex<BTreeMap<Name, Arc<Held>>>,
    /// Notified when credentials were added that are not being renewed yet.
    added: Notify,
}

/// Credentials of one instance. Valid while its connection settings are unchanged.
struct Held {
    instance: Name,
    /// [`State::connection_version`] for which they were resolved.
    version: u64,
    live: LiveCredentials,
    state: Mutex<CredentialState>,
}

/// Credentials with their expiry.
type Issued = (Credentials, Option<Timestamp>);

/// Resolves credentials. Blocks for up to ten seconds.
pub(super) fn find(secrets: &SecretStore, instance: &Name, source: &CredentialSource) -> Result<Issued, Error> {
    look(secrets, instance, source).map_err(|source| Error::Secret { instance: instance.clone(), source })
}

fn look(secrets: &SecretStore, instance: &Name, source: &CredentialSource) -> Result<Issued, secrets::Error> {
    let found = secrets.credentials(instance, source)?;
    let token = found.security_token.as_ref().map(|token| token.as_str());
    let credentials = Credentials::new(&found.access_key, &found.secret, token);
    Ok((credentials.map_err(|_| secrets::Error::Unfit { what: "empty" })?, found.expires_at))
}

impl CredentialKeeper {
    pub(super) fn new(view: watch::Receiver<Arc<State>>, secrets: Arc<SecretStore>) -> Self {
        Self { view, secrets, held: Mutex::default(), added: Notify::new() }
    }

    /// Credentials for clients of an instance. The first call resolves them, like [`find`].
    pub(super) fn live(&self, name: &Name, version: u64, source: &CredentialSource) -> Result<LiveCredentials, Error> {
        let same = |held: &&Arc<Held>| held.version == version;
        if let Some(held) = self.lock().get(name).filter(same) {
            return Ok(held.live.clone());
        }
        // Resolved outside the lock, because it may take long. Of several concurrent results, the first one is kept.
        let (credentials, expires_at) = find(&self.secrets, name, source)?;
        let state = CredentialState { since: clock::now(), expires_at, failure: None };
        let new = Held { instance: name.clone(), version, live: credentials.into(), state: Mutex::new(state) };
        let mut all = self.lock();
        if let Some(held) = all.get(name).filter(same) {
            return Ok(held.live.clone());
        }
        let live = new.live.clone();
        all.insert(name.clone(), Arc::new(new));
        self.added.notify_one();
        Ok(live)
    }

    /// State of an instance's credentials; `None` if this node has not needed any.
    #[must_use]
    pub fn state(&self, name: &Name) -> Option<CredentialState> {
        self.lock().get(name).map(|held| held.state().clone())
    }

    pub(super) fn keep_current(&self, view: &State) {
        self.lock().retain(|name, held| view.connection_version(name) == Some(held.version));
    }

    /// Renews all credentials until the node stops.
    pub async fn keep(&self) {
        let (mut renewing, mut known) = (FuturesUnordered::new(), Vec::<Arc<Held>>::new());
        loop {
            let all: Vec<_> = self.lock().values().cloned().collect();
            let is_new = |held: &&Arc<Held>| !known.iter().any(|old| Arc::ptr_eq(old, held));
            renewing.extend(all.iter().filter(is_new).map(|held| self.renew(Arc::clone(held))));
            known = all;
            tokio::select! {
                () = self.added.notified() => {}
                Some(()) = renewing.next() => {}
            }
        }
    }

    /// Renews the credentials of one instance until its registration changes.
    async fn renew(&self, held: Arc<Held>) {
        let (mut last, mut refusals, mut failures) = (Instant::now(), 0, 0);
        while let Some(source) = self.source(&held) {
            let next = last + pause(&source, held.left(), failures);
            let is_refused = tokio::select! {
                () = sleep_until(next.min(Instant::now() + POLL_INTERVAL)) => false,
                () = held.live.refused() => true,
            };
            if is_refused {
                let rest = if refusals == 0 { Duration::ZERO } else { Backoff::after(REFUSED, FRUITLESS, refusals) };
                sleep_until(next.min(Instant::now() + rest)).await;
            } else if Instant::now() < next {
                continue;
            }
            // The registration may have changed in the meantime.
            let Some(source) = self.source(&held) else { return };
            let (secrets, name, asked) = (Arc::clone(&self.secrets), held.instance.clone(), source.clone());
            let found = causeway_host::spawn_blocking(move || look(&secrets, &name, &asked)).await;
            last = Instant::now();
            // A panic has already been logged. Try again.
            let Ok(found) = found else { continue };
            failures = if found.is_err() { failures + 1 } else { 0 };
            held.take(found, &source);
            // Counted even if the credentials are new: they may be rejected as well, and requesting them has a cost.
            refusals = if is_refused { refusals + 1 } else { 0 };
        }
    }

    /// Current source of the credentials; `None` if the registration has changed. Read each time, because resealing a
    /// secret changes its bytes but not the version.
    fn source(&self, held: &Held) -> Option<CredentialSource> {
        let view = self.view.borrow();
        let is_current = view.connection_version(&held.instance) == Some(held.version);
        view.instances.get(&held.instance).filter(|_| is_current)?.spec.credentials.clone()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Name, Arc<Held>>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Held {
    fn state(&self) -> MutexGuard<'_, CredentialState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Remaining lifetime.
    fn left(&self) -> Option<Duration> {
        let left = self.state().expires_at?.0.saturating_sub(clock::now().0);
        Some(Duration::from_millis(u64::try_from(left).unwrap_or(0)))
    }

    /// Starts to use the new credentials, or records the error.
    fn take(&self, found: Result<Issued, secrets::Error>, source: &CredentialSource) {
        let (now, instance) = (clock::now(), &self.instance);
        let mut state = self.state();
        let mut are_others = false;
        let failure = match found {
            Ok((credentials, expires_at)) => {
                are_others = self.live.replace(credentials);
                state.expires_at = expires_at;
                expires_at.filter(|at| *at <= now).map(|at| (ErrorCode::CredentialsExpired, ended(source, at)))
            }
            Err(error) => Some((error.code(), error.to_string())),
        };
        if are_others {
            state.since = now;
            let expires_at = state.expires_at.map(time);
            tracing::info!(%instance, expires_at, "requests are signed with other credentials from now on");
        }
        if state.failure != failure {
            if let Some((code, failure)) = &failure {
                tracing::warn!(%instance, %code, failure, "credentials cannot be renewed; those that there are stay in use");
            }
            self.live.set_failure(failure.as_ref().map(|(_, why)| why.clone()));
            state.failure = failure;
        }
    }
}

fn ended(source: &CredentialSource, at: Timestamp) -> String {
    let provider = source.provider().map(ToString::to_string).unwrap_or_default();
    format!("{provider} gives credentials that ended at {}", time(at))
}

/// Delay after the last attempt until credentials are resolved again.
fn pause(source: &CredentialSource, left: Option<Duration>, failures: u32) -> Duration {
    let is_file = |part: &SecretReference| matches!(part, SecretReference::File(_));
    match source {
        CredentialSource::Provider(CredentialProvider::File(_)) => FILE,
        CredentialSource::Provider(CredentialProvider::Environment(_)) => LONGEST,
        CredentialSource::Provider(CredentialProvider::Command(_) | CredentialProvider::Http(_)) => match left {
            _ if failures > 0 => Backoff::after(SHORTEST, FRUITLESS, failures),
            Some(left) => (left * 3 / 4).clamp(SHORTEST, LONGEST),
            None => LASTING,
        },
        CredentialSource::Parts(CredentialReferences { access_key, secret, security_token }) => {
            let has_file = is_file(access_key) || is_file(secret) || security_token.as_ref().is_some_and(is_file);
            if has_file { FILE } else { LONGEST }
        }
    }
}

#[cfg(test)]
#[path = "credentials_tests.rs"]
mod tests;
