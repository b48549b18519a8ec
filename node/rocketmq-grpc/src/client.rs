//! Connection to the proxies of an instance, shared by producers and consumers: one connection with one registration,
//! renewed on demand.
//!
//! Reconnects are limited: a caller waits for at most one attempt per address, and the delay between failed attempts
//! doubles up to one second.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use causeway_rocketmq::dial::{DialSettings, Dialer};
use causeway_rocketmq::{Error, Permit};
use tokio::time::{Instant, sleep_until};

use crate::channel::{Channel, Failure};
use crate::code;
use crate::protocol::{RouteRequest, RouteResponse, Status, StatusResponse, TerminationRequest};
use crate::request_context::{RequestContext, Role, endpoints};
use crate::route::Route;
use crate::session::{ServerSettings, Session};
use crate::settings::ProxySettings;

/// Delay after the first failed attempt.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(50);
/// Maximum delay.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Connection to the proxies of an instance.
pub(crate) struct Client {
    addresses: Vec<Arc<str>>,
    /// Index of the address to try first: the one that worked last.
    preferred: AtomicUsize,
    has_tls: bool,
    dialer: Dialer,
    pub(crate) request_context: Arc<RequestContext>,
    live: Mutex<Option<Arc<Session>>>,
    /// Held while connecting.
    attempts: tokio::sync::Mutex<Option<Attempt>>,
    closed: AtomicBool,
}

/// The last, failed attempt.
struct Attempt {
    ended: Instant,
    error: Error,
    retry_delay: Duration,
}

impl Client {
    /// Validates the settings and loads the certificates. Does not connect yet.
    pub(crate) fn new(settings: &ProxySettings, role: Role) -> Result<Self, Error> {
        settings.validate()?;
        let dialer = Dialer::new(&DialSettings {
            tls: settings.tls.as_ref(),
            protocols: &["h2"],
            network: &settings.network,
            connect_timeout: settings.connect_timeout,
            unacknowledged: settings.unacknowledged,
        })?;
        Ok(Self {
            addresses: settings.addresses.iter().map(|address| Arc::from(address.as_str())).collect(),
            preferred: AtomicUsize::new(0),
            has_tls: settings.tls.is_some(),
            dialer,
            request_context: Arc::new(RequestContext::new(settings, role)?),
            live: Mutex::default(),
            attempts: tokio::sync::Mutex::default(),
            closed: AtomicBool::new(false),
        })
    }

    /// Returns the live session or opens a new one.
    pub(crate) async fn session(&self) -> Result<Arc<Session>, Error> {
        match self.usable()? {
            Some(session) => Ok(session),
            // The future is large. On the heap, it is not part of every request.
            None => Box::pin(self.open_session()).await,
        }
    }

    /// Opens a session, unless another caller does so first.
    async fn open_session(&self) -> Result<Arc<Session>, Error> {
        let asked = Instant::now();
        let mut last = self.attempts.lock().await;
        if let Some(session) = self.usable()? {
            return Ok(session);
        }
        let mut retry_delay = MIN_RETRY_DELAY;
        if let Some(attempt) = last.as_ref() {
            // Another caller's attempt failed while this one waited.
            if attempt.ended > asked {
                return Err(attempt.error.clone());
            }
            sleep_until(attempt.ended + attempt.retry_delay).await;
            retry_delay = MAX_RETRY_DELAY.min(attempt.retry_delay * 2);
        }
        match self.connect().await {
            Ok(session) => {
                *last = None;
                let session = Arc::new(session);
                *self.lock() = Some(Arc::clone(&session));
                // If the client was closed in the meantime, this call removes the session again.
                self.usable()?;
                Ok(session)
            }
            Err(error) => {
                self.request_context.report_refusal(&error);
                *last = Some(Attempt { ended: Instant::now(), error: error.clone(), retry_delay });
                Err(error)
            }
        }
    }

    /// Tries each address once, beginning with the one that worked last.
    async fn connect(&self) -> Result<Session, Error> {
        let first = self.preferred.load(Ordering::Relaxed);
        let mut failures = Vec::new();
        for (index, address) in self.addresses.iter().enumerate().cycle().skip(first).take(self.addresses.len()) {
            let opened = Channel::open(address, &self.dialer, self.has_tls).await;
            let begun = match opened {
                Ok(channel) => Session::begin(channel, &self.request_context).await,
                Err(error) => Err(error),
            };
            match begun {
                Ok(session) => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return Ok(session);
                }
                Err(error) => failures.push(error),
            }
        }
        // An error that an operator can fix is more useful than an outage.
        let most_useful = failures.iter().position(|error| !error.is_connection()).unwrap_or_default();
        Err(failures.into_iter().nth(most_useful).unwrap_or(Error::Closed))
    }

    /// Settings that the server requests from this client.
    pub(crate) async fn server_settings(&self) -> Result<ServerSettings, Error> {
        Ok(self.session().await?.settings())
    }

    /// Sends a request and returns the response with the address of the proxy.
    pub(crate) async fn ask<Q, A>(&self, method: &'static str, content: Q) -> Result<(Arc<str>, A), Failure>
    where
        Q: prost::Message + 'static,
        A: prost::Message + Default + 'static,
    {
        self.ask_permitted(method, content, None).await
    }

    /// Like [`Self::ask`], with a write permit. It is checked after connecting, and before every write.
    pub(crate) async fn ask_permitted<Q, A>(
        &self,
        method: &'static str,
        content: Q,
        permit: Option<&Permit>,
    ) -> Result<(Arc<str>, A), Failure>
    where
        Q: prost::Message + 'static,
        A: prost::Message + Default + 'static,
    {
        let session = self.session().await.map_err(Failure::not_sent)?;
        let request = self.request_context.request(content).map_err(Failure::not_sent)?;
        let channel = session.channel();
        if let Some(permit) = permit {
            channel.check_permit(permit)?;
        }
        let answer =
            self.handle_outcome(&session, channel.ask(method, request, self.request_context.request_timeout).await)?;
        Ok((Arc::clone(channel.address()), answer))
    }

    /// Reports refused credentials. After a connection error, the next request uses a new connection.
    pub(crate) fn handle_outcome<T>(&self, session: &Session, outcome: Result<T, Failure>) -> Result<T, Failure> {
        if let Err(Failure { error, .. }) = &outcome {
            self.request_context.report_refusal(error);
        }
        if outcome.as_ref().is_err_and(|failure| failure.error.is_connection()) {
            session.end();
        }
        outcome
    }

    /// Like [`code::check`]. Also reports refused credentials to the renewal task.
    pub(crate) fn check(&self, address: &str, status: Option<&Status>) -> Result<(), Error> {
        code::check(address, status).inspect_err(|error| self.request_context.report_refusal(error))
    }

    /// Returns the route of a topic.
    pub(crate) async fn route(&self, topic: &str) -> Result<Route, Error> {
        let address = Arc::clone(self.session().await?.channel().address());
        let request =
            RouteRequest { topic: self.request_context.resource(topic), endpoints: Some(endpoints(&address)) };
        let (address, answer): (_, RouteResponse) =
            self.ask("QueryRoute", request).await.map_err(|failure| failure.error)?;
        self.check(&address, answer.status.as_ref())?;
        Ok(Route::new(answer.queues))
    }

    /// Unregisters at the proxy and closes the connection.
    pub(crate) async fn close(&self) {
        self.closed.store(true, Ordering::SeqCst);
        let Some(session) = self.lock().take() else { return };
        let Ok(request) = self.request_context.request(TerminationRequest { group: self.request_context.group() })
        else {
            return;
        };
        let reported: Result<StatusResponse, Failure> =
            session.channel().ask("NotifyClientTermination", request, self.request_context.request_timeout).await;
        if let Err(Failure { error, .. }) = reported {
            tracing::debug!(%error, "failed to unregister at a proxy; it will time the client out");
        }
    }

    fn usable(&self) -> Result<Option<Arc<Session>>, Error> {
        if self.closed.load(Ordering::SeqCst) {
            self.lock().take();
            return Err(Error::Closed);
        }
        Ok(self.lock().as_ref().filter(|session| !session.has_ended()).cloned())
    }

    fn lock(&self) -> MutexGuard<'_, Option<Arc<Session>>> {
        self.live.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use causeway_rocketmq::{Credentials, LiveCredentials};
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn an_answer_that_refuses_the_credentials_has_them_renewed() {
        let live = LiveCredentials::new(Credentials::new("key", &"secret".to_owned().into(), None).unwrap());
        let settings =
            ProxySettings { credentials: Some(live.clone()), ..ProxySettings::new(vec!["127.0.0.1:1".to_owned()]) };
        let client = Client::new(&settings, Role::Producer { topics: Vec::new() }).unwrap();
        for (code, is_refused) in [(code::OK, false), (code::FORBIDDEN, false), (code::UNAUTHORIZED, true)] {
            let status = Status { code, message: "check signature failed.".to_owned() };
            assert_eq!(client.check("p:1", Some(&status)).is_ok(), code == code::OK);
            assert_eq!(live.refused().now_or_never().is_some(), is_refused, "{code}");
        }
    }
}
