//! Starts the name server for applications, if the configuration has one.

use std::net::TcpListener;
use std::sync::Arc;

use causeway_name_server::{NameServerSettings, Node};
use causeway_runtime::tasks::table;

use crate::app::Error;
use crate::app::background::Background;
use crate::config::NodeConfig;

pub(super) struct Bound(Arc<TcpListener>, NameServerSettings);

pub(super) fn bind(config: &NodeConfig) -> Result<Option<Bound>, Error> {
    let Some(settings) = &config.name_server else { return Ok(None) };
    match causeway_name_server::bind(settings) {
        Ok(listener) => Ok(Some(Bound(Arc::new(listener), settings.clone()))),
        Err(source) => Err(Error::NameServer { address: settings.listen, source }),
    }
}

pub(super) fn start(background: &Background, bound: Option<Bound>) {
    let Some(Bound(listener, settings)) = bound else { return };
    background.keep(table::NAME_SERVER, move |on| {
        let node =
            Node { view: on.cluster.watch(), lease: on.lease, instances: on.instances, board: on.everywhere.nodes };
        causeway_name_server::serve(Arc::clone(&listener), settings.clone(), node)
    });
}
