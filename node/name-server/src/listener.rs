//! Accepts clients, on a thread of its own: they are not authenticated, and must not delay the node's lease.

use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use causeway_host::{Listener, spawn_thread};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};
use tokio_rustls::TlsAcceptor;

use crate::client::Client;
use crate::instances::Connected;
use crate::node::Node;
use crate::router::Router;
use crate::{NameServerSettings, connection, tls};

/// Pause after the system refused a connection, for example for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Minimum time between two warnings about refused connections.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Time between two lists of the clients, and two looks at the links.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// Serves clients until it is dropped. Returns only after a failure.
pub async fn serve(listener: Arc<Listener>, settings: NameServerSettings, node: Node) {
    let (_alive, dropped) = oneshot::channel::<()>();
    let run = async move || {
        tokio::select! {
            failed = accept(&listener, settings, node) => failed,
            _ = dropped => Ok(()),
        }
    };
    let result = async { spawn_thread("name-server", run)?.await.map_err(io::Error::other)? }.await;
    if let Err(error) = result {
        tracing::error!(%error, "the name server failed");
    }
}

async fn accept(listener: &Listener, settings: NameServerSettings, node: Node) -> io::Result<()> {
    let (bound, mut acceptor) = (listener.address, listener.acceptor()?);
    let NameServerSettings { instance, addresses, maximum_connections, .. } = settings;
    tracing::info!(address = %bound, %instance, "the name server listens");
    let (board, secured) = (Arc::clone(&node.board), TlsAcceptor::from(Arc::clone(&node.tls)));
    let router = Rc::new(Router::new(Connected::new(node, instance.clone()), instance));
    let reported = Rc::clone(&router);
    spawn_local(async move {
        loop {
            board.set_followers(reported.roster.report(&reported.source));
            reported.instances.update_surveys();
            sleep(REPORT_INTERVAL).await;
        }
    });
    let (addresses, places) = (Rc::new(addresses), Arc::new(Semaphore::new(maximum_connections)));
    let mut next_warning = Instant::now();
    let mut warn = |why: &dyn std::fmt::Display| {
        if Instant::now() >= next_warning {
            next_warning = Instant::now() + WARNING_INTERVAL;
            tracing::warn!(%why, maximum_connections, "the name server refuses connections");
        }
    };
    loop {
        let (socket, address) = match acceptor.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                warn(&error);
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let Ok(place) = Arc::clone(&places).try_acquire_owned().inspect_err(|full| warn(full)) else { continue };
        let (router, addresses, secured) = (Rc::clone(&router), Rc::clone(&addresses), secured.clone());
        spawn_local(async move {
            let served = async {
                let local = socket.tcp().map(|tcp| tcp.set_nodelay(true).and_then(|()| tcp.local_addr()));
                let own = [local.unwrap_or(Ok(bound))?.to_string()];
                let addresses = if addresses.is_empty() { own.as_slice() } else { addresses.as_slice() };
                connection::serve(tls::open(socket, &secured).await?, Client::new(address), &router, addresses).await
            };
            if let Err(error) = served.await {
                tracing::debug!(client = %address, %error, "a connection to the name server ended");
            }
            router.roster.remove(address);
            drop(place);
        });
    }
}
