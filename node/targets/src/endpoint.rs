//! Address and TLS of a database or a queue.

use std::sync::Arc;

use rustls::ClientConfig;

use crate::guard::{Address, Guard};
use crate::parameters::Parameters;
use crate::settings::{Certificates, Server};

pub(crate) struct Endpoint {
    pub(crate) guard: Guard,
    pub(crate) address: Address,
    /// Set with `tls`, and with any certificate.
    pub(crate) tls: Option<Arc<ClientConfig>>,
}

impl Endpoint {
    pub(crate) fn new(parameters: &mut Parameters, port: u16, tls_port: u16) -> Option<Self> {
        let (server, certificates) = (Server::read(parameters), Certificates::read(parameters)?);
        let (config, Server { address, tls }) = (certificates.config(parameters), server?);
        let has_tls = tls || certificates.ca_certificate.or(certificates.client_certificate).is_some();
        let mut addresses = parameters.addresses("address", &address, if has_tls { tls_port } else { port })?;
        let address =
            parameters.checked("address", addresses.pop().filter(|_| addresses.is_empty()), "write one HOST:PORT")?;
        Some(Self { guard: parameters.guard.clone(), address, tls: has_tls.then_some(config?) })
    }
}
