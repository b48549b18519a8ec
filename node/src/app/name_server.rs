//! Starts the name server for applications, if the configuration has one.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use causeway_admin::http::tls::Certificate;
use causeway_admin::settings::HttpTls;
use causeway_cluster::transport::TlsFileError;
use causeway_host::Listener;
use causeway_name_server::{CertificateFiles, NameServerSettings, Node};
use causeway_runtime::tasks::table;
use rustls::ServerConfig;

use crate::app::background::Background;
use crate::app::{Error, serve_routes};
use crate::config::NodeConfig;

pub(super) struct Bound(Arc<Listener>, NameServerSettings, Arc<ServerConfig>);

pub(super) fn bind(config: &NodeConfig) -> Result<Option<Bound>, Error> {
    let Some(settings) = &config.name_server else { return Ok(None) };
    let tls = Arc::new(tls(settings)?);
    match Listener::bind(settings.listen) {
        Ok(listener) => Ok(Some(Bound(Arc::new(listener), settings.clone(), tls))),
        Err(source) => Err(Error::NameServer { address: settings.listen, source }),
    }
}

/// Reads the files, which are read again like those of the API.
pub(crate) fn certificate(CertificateFiles { chain, key }: &CertificateFiles) -> Result<Certificate, TlsFileError> {
    Certificate::load(&HttpTls { certificate_file: chain.clone(), key_file: key.clone(), client_authority_file: None })
}

fn tls(settings: &NameServerSettings) -> Result<ServerConfig, Error> {
    let made = match &settings.certificate {
        Some(files) => certificate(files)?.into_server().map_err(|error| error.to_string()),
        None => causeway_certs::temporary::server().map_err(|error| error.to_string()),
    };
    made.map_err(|reason| Error::System { what: "TLS", reason })
}

pub(super) fn start(background: &Background, bound: Option<Bound>) {
    let Some(Bound(listener, settings, tls)) = bound else { return };
    background.keep(table::NAME_SERVER, move |on| {
        let is_ordered = Arc::new(AtomicBool::new(false));
        let node = Node {
            view: on.cluster.watch(),
            lease: on.lease.clone(),
            instances: Arc::clone(&on.instances),
            board: Arc::clone(&on.everywhere.nodes),
            serves_alone: Arc::clone(&is_ordered),
            tls: Arc::clone(&tls),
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
