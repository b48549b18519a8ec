//! HTTP server: addresses, limits and routes.
//!
//! It has its own thread and runtime, so that clients cannot delay replication. Without a certificate it binds only to
//! loopback addresses, because tokens would be sent in plain text.

pub(crate) mod access;
mod connections;
mod dry_runs;
mod error_pages;
mod page;
#[cfg(test)]
pub(crate) mod router_tests;
#[cfg(feature = "simulation")]
mod simulated;

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use actix_web::body::MessageBody;
use actix_web::dev::{ServerHandle, ServiceFactory, ServiceRequest, ServiceResponse};
use actix_web::http::KeepAlive;
use actix_web::middleware::from_fn;
use actix_web::web::{Data, ServiceConfig};
use actix_web::{App, HttpRequest, HttpServer, web};
use causeway_api::status::StatusQuery;
use causeway_bus::source::webhook;
use causeway_cluster::transport::TlsFileError;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_host::Listener;
use causeway_replication::clock;
use causeway_runtime::status::survey::survey;
use causeway_runtime::tasks::sharing::repeat_gently;
use causeway_runtime::tasks::{Tasks, table};
use rustix::net::sockopt::set_tcp_user_timeout;

use crate::cluster::{key_rotation, nodes, status, upgrade};
use crate::eventbridge::older_sdk;
use crate::http::answer::{Answer, Error as Refused};
use crate::http::routing::{self, Route};
use crate::http::tls::Certificate;
use crate::http::{guard, language, tls};
use crate::instances::{self, networks};
use crate::links::{self, divergence, drift, drills, exposure, groups, operations, readiness};
use crate::settings::HttpSection;
use crate::state::looks::Snapshots;
use crate::state::{AdminContext, AppState};
use crate::streams::status::statuses;
use crate::streams::{self, failures, partitions, preview, retired_queues, rule_history, rules, verification, watch};
use crate::users::{self, audit, session, sign_on};

/// Number of threads that handle requests.
const WORKERS: usize = 2;
/// Timeout for receiving the head of a request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(5);
/// Time after which an idle connection is closed.
const KEEP_ALIVE: Duration = Duration::from_secs(30);
/// Time after which a connection is closed if the client does not receive the data sent to it.
const UNREAD: Duration = Duration::from_secs(30);
/// Time for finishing requests in flight when the server stops.
const STOP_TIMEOUT_SECONDS: u64 = 5;
/// Interval of reading the state of streams, for events and catch-ups.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Reason why the API does not start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Configure a certificate, or bind to 127.0.0.1 or [::1] and connect through a tunnel.
    #[error("the API listens only on loopback addresses without a certificate; {0} is none")]
    UnsafeBind(SocketAddr),
    /// Fix the file.
    #[error("the API's certificate: {0}")]
    Certificate(#[from] TlsFileError),
    /// Choose another port, or stop the program that uses this one.
    #[error("the API cannot listen on {address}: {source}")]
    Bind { address: SocketAddr, source: io::Error },
    /// The operating system provides no thread or runtime.
    #[error("the API's thread does not start: {0}")]
    Thread(String),
}

impl Error {
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::UnsafeBind(_) => ErrorCode::UnsafeBind,
            Self::Certificate(_) => ErrorCode::CertificateUnusable,
            Self::Bind { .. } => ErrorCode::AddressUnusable,
            Self::Thread(_) => ErrorCode::Internal,
        }
    }
}

/// The running API. Dropping it does not stop the server; [`Self::stop`] does.
#[derive(Debug)]
pub struct AdminServer {
    /// Address of the server, including the port chosen for port 0.
    pub address: SocketAddr,
    /// `None` in a simulation.
    handle: Option<ServerHandle>,
    looks: Arc<Snapshots>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl AdminServer {
    /// Stops listening, finishes requests in flight (for at most five seconds) and waits until the thread ends.
    pub async fn stop(&self) {
        // Ends the responses of `/v1/watch`, which would otherwise last forever.
        self.looks.end();
        if let Some(handle) = &self.handle {
            handle.stop(true).await;
        }
        let thread = self.thread.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(thread) = thread {
            let joined = tokio::task::spawn_blocking(move || thread.join()).await;
            if !matches!(joined, Ok(Ok(()))) {
                tracing::error!("the API's thread panicked");
            }
        }
    }
}

/// Socket reserved for the API. Clients that connect wait until [`start`].
#[derive(Debug)]
pub struct Bound {
    listener: Listener,
    certificate: Option<Certificate>,
}

/// Binds the address of the API.
///
/// # Errors
/// [`Error`] if the certificate is unusable, or the address requires one or is in use.
pub fn bind(section: &HttpSection) -> Result<Bound, Error> {
    let HttpSection { listen, tls } = section;
    let listen = *listen;
    if tls.is_none() && !listen.ip().is_loopback() {
        return Err(Error::UnsafeBind(listen));
    }
    let certificate = tls.as_ref().map(Certificate::load).transpose()?;
    let failed = |source| Error::Bind { address: listen, source };
    let listener = Listener::bind(listen).map_err(failed)?;
    // Connections inherit this option: the kernel closes those whose data is not acknowledged.
    let unread = u32::try_from(UNREAD.as_millis()).unwrap_or(u32::MAX);
    if let Some(tcp) = &listener.tcp {
        set_tcp_user_timeout(tcp, unread).map_err(|error| failed(error.into()))?;
    }
    Ok(Bound { listener, certificate })
}

/// Starts the API.
///
/// # Errors
/// [`Error`] if the listener is unusable or no thread can be started.
pub fn start(context: AdminContext, bound: Bound, tasks: &Tasks) -> Result<AdminServer, Error> {
    #[cfg(feature = "simulation")]
    if causeway_host::simulation::is_active() {
        return simulated::start(context, &bound.listener, tasks);
    }
    let Bound { listener: Listener { address, tcp }, certificate } = bound;
    let listener = tcp.ok_or_else(|| Error::Bind { address, source: io::ErrorKind::Unsupported.into() })?;
    let tls = certificate.map(Certificate::into_server).transpose();
    let tls = tls.map_err(|error| Error::Thread(format!("it speaks no TLS: {error}")))?;
    let (sender, receiver) = std::sync::mpsc::sync_channel(1);
    let tasks = tasks.clone();
    let run = move || {
        actix_web::rt::System::new().block_on(async move {
            let state = start_state(context, &tasks);
            let looks = Arc::clone(&state.looks);
            let limit = connections::Limit::new();
            let server = HttpServer::new(move || application(&state))
                .workers(WORKERS)
                .max_connections(limit.0.div_ceil(WORKERS))
                .on_connect(move |connection, data| {
                    data.insert(limit.clone());
                    tls::note_user(connection, data);
                })
                .client_request_timeout(HEAD_TIMEOUT)
                .client_disconnect_timeout(Duration::from_secs(1))
                .keep_alive(KeepAlive::Timeout(KEEP_ALIVE))
                .shutdown_timeout(STOP_TIMEOUT_SECONDS)
                .disable_signals();
            let server = match tls {
                Some(tls) => server.listen_rustls_0_23(listener, tls),
                None => server.listen(listener),
            };
            match server {
                Ok(server) => {
                    let running = server.run();
                    // The receiver waits below. If it is gone, so is the caller, and the server ends with the process.
                    let _sent = sender.send(Ok((running.handle(), looks)));
                    let serving = tasks.spawn(table::HTTP_SERVER, async {
                        if let Err(error) = running.await {
                            tracing::error!(%error, "the API ended");
                        }
                    });
                    // `tasks` reports a panic of the server.
                    let _ended = serving.await;
                }
                Err(error) => {
                    let _sent = sender.send(Err(error));
                }
            }
        });
    };
    let thread = std::thread::Builder::new().name("admin".to_owned()).spawn(run);
    let thread = thread.map_err(|error| Error::Thread(error.to_string()))?;
    let started = receiver.recv().map_err(|_| Error::Thread("it ended at once".to_owned()))?;
    let (handle, looks) = started.map_err(|source| Error::Bind { address, source })?;
    Ok(AdminServer { address, handle: Some(handle), looks, thread: Mutex::new(Some(thread)) })
}

/// Creates the state of the handlers, and starts the task that keeps it current.
fn start_state(context: AdminContext, tasks: &Tasks) -> Data<AppState> {
    let state = Data::new(AppState::new(context));
    let watched = state.clone();
    tasks.keep(table::STATUS_WATCH, move || keep_looking(watched.clone()));
    state
}

/// All routes behind their middleware.
fn application(
    state: &Data<AppState>,
) -> App<
    impl ServiceFactory<
        ServiceRequest,
        Config = (),
        Response = ServiceResponse<impl MessageBody + use<>>,
        Error = actix_web::Error,
        InitError = (),
    > + use<>,
> {
    App::new()
        .configure(|config| routes(config, state))
        .wrap(from_fn(access::require_token))
        .wrap(from_fn(guard::protect))
        .wrap(from_fn(language::translate))
        .wrap(from_fn(connections::shed))
}

/// Adds all routes. Also used by tests.
pub(crate) fn routes(config: &mut ServiceConfig, site: &Data<AppState>) {
    config
        .app_data(site.clone())
        .app_data(site.context.console.reverse_proxy.clone())
        .app_data(
            web::PathConfig::default()
                .error_handler(|_, request| Refused::NoSuchPath(request.path().to_owned()).into()),
        )
        .configure(page::routes)
        .configure(error_pages::routes)
        .service(web::resource(webhook::PATH).to(crate::buses::events::hook))
        .service(web::resource(format!("{}{{action:.+}}", older_sdk::PREFIX)).route(web::post().to(older_sdk::handle)))
        .configure(|config| routing::register(config, declared()))
        .default_service(web::to(no_such_path));
}

/// The routes of the API, with those of health checks and of signing in.
pub(crate) fn declared() -> Vec<Route> {
    let modules = [
        // Routes are tried in their order, and these get by far the most requests.
        crate::buses::events::routes(),
        status::routes(),
        crate::cluster::ready::routes(),
        watch::routes(),
        crate::overview::routes(),
        session::routes(),
        sign_on::routes(),
        crate::messages::routes(),
        streams::history::routes(),
        instances::routes(),
        networks::routes(),
        nodes::routes(),
        key_rotation::routes(),
        upgrade::routes(),
        links::routes(),
        drift::routes(),
        groups::routes(),
        drills::routes(),
        operations::routes(),
        divergence::routes(),
        readiness::routes(),
        crate::sites::routes(),
        crate::migrations::routes(),
        partitions::routes(),
        failures::routes(),
        retired_queues::routes(),
        preview::routes(),
        rule_history::routes(),
        exposure::routes(),
        rules::routes(),
        verification::routes(),
        streams::routes(),
        crate::buses::routes(),
        users::routes(),
        audit::routes(),
        dry_runs::routes(),
    ];
    modules.into_iter().flatten().collect()
}

async fn no_such_path(request: HttpRequest) -> Answer {
    Err(Refused::NoSuchPath(request.path().to_owned()))
}

/// Records the state of all streams about once per second, and commits what requests have left waiting.
async fn keep_looking(site: Data<AppState>) {
    tokio::join!(repeat_gently(POLL_INTERVAL, || look(&site, clock::now())), site.keep_committing_deferred());
}

/// Records the state of all streams, for events, catch-ups and clients of `/v1/watch`.
pub(crate) fn look(site: &AppState, now: Timestamp) {
    let view = site.context.cluster.view();
    let mut history = site.history.lock().unwrap_or_else(PoisonError::into_inner);
    history.look(&view, &site.context.board, now);
    if site.looks.are_wanted() {
        let streams = survey(&view, &site.context.board);
        let private = Vec::from_iter(streams.iter().filter_map(|one| one.for_operators(&view, &site.context.board)));
        let [streams, private] =
            [streams, private].map(|all| statuses(&site.context, &view, &history, &all, StatusQuery::default(), now));
        site.looks.show(now, streams, private);
    }
    drop(history);
    site.bus_history.lock().unwrap_or_else(PoisonError::into_inner).sample(&view, now);
    exposure::look(site, &view, now);
}

#[cfg(test)]
mod tests;
