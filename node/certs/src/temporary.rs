//! Self-signed certificate for a server whose clients want encryption and verify nothing.

use std::fmt::Display;

use rcgen::{CertifiedKey, generate_simple_self_signed};
use rustls::ServerConfig;
use rustls::pki_types::PrivatePkcs8KeyDer;

use crate::Error;

/// Creates a configuration for TLS 1.2 and 1.3 with a new key, which is never stored.
///
/// # Errors
/// [`Error::Making`].
pub fn server() -> Result<ServerConfig, Error> {
    let CertifiedKey { cert, signing_key } = generate_simple_self_signed(["causeway".to_owned()]).map_err(failed)?;
    let key = PrivatePkcs8KeyDer::from(signing_key.serialize_der());
    let versions = ServerConfig::builder_with_provider(causeway_host::crypto_provider());
    let clients = versions.with_safe_default_protocol_versions().map_err(failed)?;
    clients.with_no_client_auth().with_single_cert(vec![cert.der().clone()], key.into()).map_err(failed)
}

fn failed(error: impl Display) -> Error {
    Error::Making(error.to_string())
}
