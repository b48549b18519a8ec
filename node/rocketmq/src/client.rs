//! Client of one RocketMQ cluster: routes, connections and the helpers that all requests use.
//!
//! Each family of requests has its own file in `client/`; field names are those of Apache's header classes. Requests
//! are signed when credentials are set. The client retries only with the next name server and, where the settings allow
//! it, with a slave; callers back off between attempts. The next request reopens a lost connection. Sends go to masters
//! only and are never repeated.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use clock::BrokerClocks;
use dispatch::Dispatched;
use futures::future::Either;
use proxied::ProxiedConsumers;
use pull::suggestions::Suggestions;
use tokio::sync::Semaphore;

use self::batches::NewTopics;
use self::broker::BrokerLimits;
pub(crate) use self::fields::{body_json, field, hash, queue_fields, with_address};
use crate::budget::RequestKind;
use crate::directory::Directory;
use crate::error::{Class, Error, cap, classify};
use crate::route::{BrokerInfo, BrokerRoute, Queue, Route};
use crate::session::{ExchangeOptions, Failure, Session};
use crate::sessions::{Purpose, Sessions};
use crate::settings::ClientSettings;
use crate::shared_request::{ByBroker, SharedRequest};
use crate::socket::SocketOptions;
use crate::tls::Connector;
use crate::wire::code::response::{GO_AWAY, SUCCESS};
use crate::wire::frame::{Fields, Frame, Serialization};

pub(crate) mod access;
pub(crate) mod accounts;
mod batch_properties;
mod batches;
pub(crate) mod broker;
pub(crate) mod clock;
pub(crate) mod cold_reads;
pub(crate) mod connected;
mod delayed;
pub(crate) mod dispatch;
mod fields;
pub(crate) mod following;
pub(crate) mod group;
pub(crate) mod held_back;
mod hosted;
mod hosted_offsets;
mod identity;
pub(crate) mod index;
mod inventory;
pub(crate) mod kind;
mod managed;
mod name_servers;
pub(crate) mod offset_table;
mod offsets;
pub(crate) mod probe;
mod proxied;
pub(crate) mod pull;
mod releases;
pub(crate) mod retention;
pub(crate) mod rights;
mod routes;
pub(crate) mod send;
pub(crate) mod survey;
mod tables;
mod time_search;
pub(crate) mod topic;
pub(crate) mod transactions;
pub(crate) mod undelivered;

/// Interval at which [`Client::close`] checks for sends in flight.
const CLOSE_STEP: Duration = Duration::from_millis(5);

/// Half of what a connection admits (`session::turns`).
const CONCURRENCY: usize = 256;

/// Talks to one RocketMQ cluster. Cheap to clone. Needs a tokio runtime with I/O and time.
///
/// The tasks that read connections run on the runtime of the request that opened them. With several runtime threads,
/// give each thread its own client: a response then never has to wake another thread.
#[derive(Clone)]
pub struct Client {
    pub(crate) inner: Arc<Inner>,
    /// True if it reads the ends of queues without waiting for the budget.
    is_urgent: bool,
}

pub(crate) struct Inner {
    pub(crate) settings: ClientSettings,
    pub(crate) directory: Directory,
    pub(crate) sessions: Sessions,
    /// Slaves that masters suggest for reading. Used only with `SlaveReads::ColdCatchUp`.
    pub(crate) suggestions: Suggestions,
    further_pages: Semaphore,
    dispatch_requests: ByBroker<SharedRequest<Result<Option<Dispatched>, Error>>>,
    limit_requests: ByBroker<SharedRequest<Result<Option<BrokerLimits>, Error>>>,
    held_back: ByBroker<held_back::Kept>,
    deletions: ByBroker<retention::Deletions>,
    new_topics: ByBroker<NewTopics>,
    pub(crate) clocks: BrokerClocks,
    pub(crate) proxied: ProxiedConsumers,
    /// Serves admin requests when the name servers of this client cannot.
    administration: Option<Client>,
    closed: AtomicBool,
}

/// Server of a request.
#[derive(Clone, Copy)]
pub(crate) struct Peer<'a> {
    pub(crate) address: &'a Arc<str>,
    /// Broker that has to answer; `None` for a name server, and where only the address is known.
    pub(crate) broker: Option<&'a str>,
    pub(crate) purpose: Purpose,
}

impl Client {
    /// Validates the settings and loads the certificates. Does not connect yet.
    pub fn new(settings: ClientSettings) -> Result<Self, Error> {
        settings.validate()?;
        let tls = settings.tls.as_ref().map(|tls| Connector::new(tls, &[])).transpose()?;
        let sessions = Sessions::new(SocketOptions {
            connect_timeout: settings.connect_timeout,
            user_timeout: settings.unacknowledged,
            abort_on_close: false,
            tls,
            network: Arc::new(settings.network.clone()),
        });
        let directory = Directory::new(&settings.name_servers);

        let clocks = BrokerClocks::default();
        let administration = match settings.administration.clone() {
            addresses if addresses.is_empty() => None,
            name_servers => {
                Some(Self::new(ClientSettings { name_servers, administration: Vec::new(), ..settings.clone() })?)
            }
        };
        let closed = AtomicBool::new(false);
        let inner = Inner {
            settings,
            directory,
            sessions,
            suggestions: Suggestions::default(),
            further_pages: Semaphore::new(pull::backlog::PAGES_IN_FLIGHT),
            dispatch_requests: ByBroker::default(),
            limit_requests: ByBroker::default(),
            held_back: ByBroker::default(),
            deletions: ByBroker::default(),
            new_topics: ByBroker::default(),
            clocks,
            proxied: ProxiedConsumers::default(),
            administration,
            closed,
        };
        Ok(Self { is_urgent: inner.settings.copies, inner: Arc::new(inner) })
    }

    /// The same client for a caller that applications wait for. It reads the ends of queues outside the budget.
    #[must_use]
    pub fn urgent(self) -> Self {
        Self { is_urgent: true, ..self }
    }

    /// Number of small requests that a caller with many should have in flight. A far broker then takes few round trips.
    #[must_use]
    pub fn concurrency(&self) -> usize {
        if self.is_hosted() { hosted::CONCURRENCY } else { CONCURRENCY }
    }

    /// Client that reaches the brokers directly when this one goes through a proxy. Needed for system topics, which
    /// proxies do not expose.
    #[must_use]
    pub fn administration(&self) -> &Self {
        self.inner.administration.as_ref().unwrap_or(self)
    }

    /// Client for admin requests, if they take another path to the brokers than messages.
    pub(crate) fn other_administration(&self) -> Option<&Self> {
        self.inner.administration.as_ref()
    }

    /// Number of the connection that sends to this queue use; 0 if there is none. It changes with every new connection,
    /// also when the queue moves to another master. To be sure of the end of a queue, verify it again whenever this
    /// number has changed and pass the verified number with the next send.
    pub fn connection_generation(&self, queue: &Queue) -> u64 {
        let Some(cached) = self.inner.directory.peek(&queue.topic) else { return 0 };
        let master = cached.broker(&queue.broker).and_then(|entry| entry.broker.master.clone());
        master.and_then(|master| self.inner.sessions.generation(&master, self.stripe(queue))).unwrap_or(0)
    }

    /// Opens a connection for sends to this queue if there is none, and returns its generation.
    pub async fn connect_for_send(&self, queue: &Queue) -> Result<u64, Error> {
        let (_, session) = self.send_session(queue).await?;
        Ok(session.generation())
    }

    /// Refuses new requests, waits for sends in flight (at most the request timeout), and closes all connections.
    pub async fn close(&self) {
        self.inner.closed.store(true, Ordering::Release);
        let waiting = async {
            while self.inner.sessions.sends_in_flight() > 0 {
                tokio::time::sleep(CLOSE_STEP).await;
            }
        };
        // All were answered, or the timeout expired: close either way.
        let _all_answered = tokio::time::timeout(self.inner.settings.request_timeout, waiting).await;
        self.inner.sessions.close_all();
        if let Some(administration) = &self.inner.administration {
            Box::pin(administration.close()).await;
        }
    }

    /// Address of the master and the live connection for sends to a queue.
    pub(crate) async fn send_session(&self, queue: &Queue) -> Result<(Arc<str>, Arc<Session>), Error> {
        self.check_open()?;
        let route = self.route(&queue.topic).await?;
        let entry = self.broker_of(&route, queue)?;
        let Some(master) = &entry.broker.master else {
            self.inner.directory.mark_stale(&queue.topic);
            return Err(Error::BrokerMissing { broker: queue.broker.to_string(), role: "master" });
        };
        if !entry.permission.is_writable() && !self.inner.settings.sends_to_closed_topics {
            // An operator who removes the permission wants the queues to drain. Brokers do not enforce it themselves.
            self.inner.directory.mark_stale(&queue.topic);
            return Err(Error::ReadOnly { topic: queue.topic.to_string(), broker: queue.broker.to_string() });
        }
        match self.open_for_send(queue, master).await {
            Ok(session) => Ok((Arc::clone(master), session)),
            Err(error) => {
                self.inner.directory.mark_stale(&queue.topic);
                Err(error)
            }
        }
    }

    async fn open_for_send(&self, queue: &Queue, master: &Arc<str>) -> Result<Arc<Session>, Error> {
        let session = self.inner.sessions.get(master, self.stripe(queue)).await?;
        self.identify(&session, master, Some(&queue.broker)).await?;
        Ok(session)
    }

    fn stripe(&self, queue: &Queue) -> Purpose {
        let count = u64::try_from(self.inner.settings.send_connections).unwrap_or(1).max(1);
        Purpose::Send(usize::try_from(hash(queue) % count).unwrap_or(0))
    }

    pub(crate) fn check_open(&self) -> Result<(), Error> {
        if self.inner.closed.load(Ordering::Acquire) { Err(Error::Closed) } else { Ok(()) }
    }

    /// Adds the fields that every request carries; the signature comes last.
    pub(crate) fn sign(&self, request: &mut Frame) {
        let namespace = &self.inner.settings.namespace;
        if !namespace.is_empty() {
            // As `NamespaceRpcHook` of Apache's client does.
            request.fields.push("nsd", true);
            request.fields.push("ns", namespace);
        }
        if let Some(credentials) = &self.inner.settings.credentials {
            credentials.sign(&mut request.fields, &request.body);
        }
    }

    /// Reports refused credentials to the renewal task. Returns an error with the reason if they could not be renewed.
    pub(crate) fn expired(&self, address: &str, answer: &Frame) -> Option<Error> {
        let remark = answer.remark.as_deref().unwrap_or_default();
        if answer.code == SUCCESS || classify(answer.code, remark) != Class::Authentication {
            return None;
        }
        let reason = self.inner.settings.credentials.as_ref()?.refuse()?;
        Some(Error::Expired { address: address.to_owned(), remark: cap(remark), reason: reason.to_string() })
    }

    /// Sends an idempotent request and returns the response, whatever its code. Also returns the generation of the
    /// connection.
    pub(crate) async fn ask_over(
        &self,
        Peer { address, broker, purpose }: Peer<'_>,
        request: Frame,
        timeout: Duration,
    ) -> Result<(Frame, u64), Error> {
        self.check_open()?;
        let session = self.inner.sessions.get(address, purpose).await?;
        self.identify(&session, address, broker).await?;
        let answer = self.exchange(&session, address, request, timeout).await?;
        Ok((answer, session.generation()))
    }

    /// Signs an idempotent request and sends it over a connection.
    ///
    /// Every held pull contains this future, and an `async fn` would add two copies of the request to it.
    pub(crate) fn exchange(
        &self,
        session: &Session,
        address: &str,
        request: Frame,
        timeout: Duration,
    ) -> impl Future<Output = Result<Frame, Error>> {
        if tables::is_table(request.code) {
            return Either::Left(Either::Left(Box::pin(self.exchange_table(session, address, request, timeout))));
        }
        if self.is_repeated(&request) {
            return Either::Left(Either::Right(Box::pin(self.exchange_repeated(session, address, request, timeout))));
        }
        Either::Right(self.exchange_unshared(session, address, request, timeout))
    }

    fn exchange_unshared(
        &self,
        session: &Session,
        address: &str,
        request: Frame,
        timeout: Duration,
    ) -> impl Future<Output = Result<Frame, Error>> {
        if releases::depends_on_release(request.code) {
            return Either::Left(Box::pin(self.exchange_by_release(session, address, request, timeout)));
        }
        Either::Right(self.exchange_unchanged(session, address, request, timeout))
    }

    async fn exchange_unchanged(
        &self,
        session: &Session,
        address: &str,
        mut request: Frame,
        timeout: Duration,
    ) -> Result<Frame, Error> {
        let settings = &self.inner.settings;
        if self.is_hosted() && !hosted::is_for_clients(request.code) {
            return Ok(releases::refusal(hosted::CLIENTS_ONLY.to_owned()));
        }
        let kind = RequestKind::of(request.code, self.is_urgent);
        if kind == RequestKind::Admin {
            settings.budget.wait(address, timeout).await?;
        }
        settings.budget.count(address, kind, 1);
        self.sign(&mut request);
        let options = ExchangeOptions {
            timeout,
            serialization: Serialization::RocketMq,
            permit: None,
            close_if_abandoned: false,
        };
        let (code, sent) = (request.code, request.encoded_len());
        let answer = session.exchange(request, options).await.map_err(|Failure { error, .. }| error)?;
        settings.budget.count_bytes(address, kind, [sent, answer.encoded_len()]);
        tracing::trace!(address, code, sent, received = answer.encoded_len(), "a request is answered");
        if kind != RequestKind::Route {
            name_servers::expect_forwarded(&answer)?;
            // The version of a vendor's broker is none of Apache's releases.
            if !session.release.initialized() && !self.is_hosted() {
                releases::note(session, address, &answer)?;
            }
        }
        if answer.code == GO_AWAY {
            // The server is shutting down: the next request opens a new connection.
            self.inner.sessions.retire(address);
        }
        self.expired(address, &answer).map_or(Ok(answer), Err)
    }

    /// Sends an idempotent request with the default timeout. Any code but success is an error.
    pub(crate) async fn ask_success(&self, address: &Arc<str>, code: i32, fields: Fields) -> Result<Frame, Error> {
        let peer = Peer { address, broker: None, purpose: Purpose::Ask };
        self.ask_peer(peer, Frame::request(code, fields, Bytes::new())).await
    }

    /// Like [`Self::ask_success`], with a body, for a broker that is known by its name.
    pub(crate) async fn ask_broker(
        &self,
        broker: &str,
        master: &Arc<str>,
        code: i32,
        fields: Fields,
        body: Bytes,
    ) -> Result<Frame, Error> {
        let peer = Peer { address: master, broker: Some(broker), purpose: Purpose::Ask };
        self.ask_peer(peer, Frame::request(code, fields, body)).await
    }

    async fn ask_peer(&self, peer: Peer<'_>, request: Frame) -> Result<Frame, Error> {
        let (answer, _) = self.ask_over(peer, request, self.inner.settings.request_timeout).await?;
        if answer.code == SUCCESS {
            Ok(answer)
        } else {
            Err(Error::refused(peer.address, answer.code, answer.remark.as_deref()))
        }
    }

    /// Address of the master that holds a queue.
    pub(crate) async fn master_of(&self, queue: &Queue) -> Result<Arc<str>, Error> {
        let route = self.route(&queue.topic).await?;
        let entry = self.broker_of(&route, queue)?;
        entry.broker.master.clone().ok_or_else(|| {
            self.inner.directory.mark_stale(&queue.topic);
            Error::BrokerMissing { broker: queue.broker.to_string(), role: "master" }
        })
    }

    /// Broker of a queue in a route. If the route does not list it, the route is marked as stale.
    pub(crate) fn broker_of<'a>(&self, route: &'a Route, queue: &Queue) -> Result<&'a BrokerRoute, Error> {
        route.broker(&queue.broker).ok_or_else(|| {
            self.inner.directory.mark_stale(&queue.topic);
            Error::BrokerMissing { broker: queue.broker.to_string(), role: "entry" }
        })
    }

    /// Address of a broker's master, from the cache or else from the cluster list. If the list is not available, as at
    /// proxies, a stale address is still tried.
    pub(crate) async fn master_named(&self, broker: &str) -> Result<Arc<str>, Error> {
        if let Some(administration) = &self.inner.administration {
            return Box::pin(administration.master_named(broker)).await;
        }
        if let Some(master) = self.inner.directory.fresh_master(broker) {
            return Ok(master);
        }
        let brokers = match self.listed_brokers().await {
            Ok(brokers) => brokers,
            Err(error) => return self.inner.directory.master(broker).ok_or(error),
        };
        let found = brokers.into_iter().find(|info| &*info.name == broker).and_then(|info| info.master);
        found.ok_or_else(|| Error::BrokerMissing { broker: broker.to_owned(), role: "master" })
    }

    /// Sends a request to a broker's master. If the connection fails, the next request looks the master up in the
    /// cluster list, because the routes of idle topics are not refreshed.
    pub(crate) async fn ask_master_named(
        &self,
        broker: &str,
        code: i32,
        fields: Fields,
    ) -> Result<(Arc<str>, Frame), Error> {
        if let Some(administration) = &self.inner.administration {
            return Box::pin(administration.ask_master_named(broker, code, fields)).await;
        }
        let master = self.master_named(broker).await?;
        match self.ask_broker(broker, &master, code, fields, Bytes::new()).await {
            Ok(answer) => Ok((master, answer)),
            Err(error) => {
                if error.is_connection() {
                    self.inner.directory.mark_master_stale(broker);
                }
                Err(error)
            }
        }
    }

    /// Sends a request to the master of a queue. If the connection fails, the route is marked as stale.
    pub(crate) async fn ask_master(
        &self,
        queue: &Queue,
        code: i32,
        fields: Fields,
    ) -> Result<(Arc<str>, Frame), Error> {
        let master = self.master_of(queue).await?;
        match self.ask_broker(&queue.broker, &master, code, fields, Bytes::new()).await {
            Ok(answer) => Ok((master, answer)),
            Err(error) => {
                if error.is_connection() {
                    self.inner.directory.mark_stale(&queue.topic);
                }
                Err(error)
            }
        }
    }

    /// Caches broker addresses and drops connections to masters that changed.
    pub(crate) fn update_brokers(&self, brokers: &[BrokerInfo]) {
        for address in self.inner.directory.update_brokers(brokers) {
            self.inner.sessions.retire(&address);
        }
    }
}
