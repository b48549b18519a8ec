//! Starts the name server for applications, if the configuration has one.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use causeway_host::Listener;
use causeway_name_server::{NameServerSettings, Node};
use causeway_runtime::tasks::table;

use crate::app::background::Background;
use crate::app::{Error, serve_routes};
use crate::config::NodeConfig;

pub(super) struct Bound(Arc<Listener>, NameServerSettings);

pub(super) fn bind(config: &NodeConfig) -> Result<Option<Bound>, Error> {
    let Some(settings) = &config.name_server else { return Ok(None) };
    match Listener::bind(settings.listen) {
        Ok(listener) => Ok(Some(Bound(Arc::new(listener), settings.clone()))),
        Err(source) => Err(Error::NameServer { address: settings.listen, source }),
    }
}

pub(super) fn start(background: &Background, bound: Option<Bound>) {
    let Some(Bound(listener, settings)) = bound else { return };
    background.keep(table::NAME_SERVER, move |on| {
        let is_ordered = Arc::new(AtomicBool::new(false));
        let node = Node {
            view: on.cluster.watch(),
            lease: on.lease.clone(),
            instances: Arc::clone(&on.instances),
            board: Arc::clone(&on.everywhere.nodes),
            serves_alone: Arc::clone(&is_ordered),
        };
        let served = causeway_name_server::serve(Arc::clone(&listener), settings.clone(), node);
        async move {
            tokio::select! {
                () = served => {}
                () = serve_routes::watch(&on, &is_ordered) => {}
            }
        }
    });
}
