//! Serves the API on a simulated network, in the caller's thread.

use std::sync::{Arc, Mutex};

use actix_http::HttpService;
use actix_service::{Service as _, ServiceFactory as _, map_config};
use actix_web::dev::AppConfig;
use causeway_host::Listener;
use causeway_runtime::tasks::{Tasks, table};

use super::{AdminContext, AdminServer, Error, HEAD_TIMEOUT, application, start_state};

pub(super) fn start(context: AdminContext, listener: &Listener, tasks: &Tasks) -> Result<AdminServer, Error> {
    let address = listener.address;
    let mut acceptor = listener.acceptor().map_err(|source| Error::Bind { address, source })?;
    let state = start_state(context, tasks);
    let routes = map_config(application(&state), |()| AppConfig::default());
    tasks.spawn(table::HTTP_SERVER, async move {
        let server = HttpService::build().client_request_timeout(HEAD_TIMEOUT).h1(routes);
        let Ok(service) = server.new_service(()).await else { return };
        while let Ok((socket, from)) = acceptor.accept().await {
            tokio::task::spawn_local(service.call((socket, Some(from))));
        }
    });
    Ok(AdminServer { address, handle: None, looks: Arc::clone(&state.looks), thread: Mutex::default() })
}
