//! TLS connections to name servers and brokers.
//!
//! The crypto provider is set explicitly, so nothing depends on a process-wide default. There is no fallback to plain
//! text, and certificates are always verified unless [`Trust::AnyCertificateInsecure`] was chosen.

mod trust;
mod words;

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

pub use self::trust::{Verifier, client_identity};
pub use self::words::explain;
use self::words::in_words;
use crate::error::Error;

/// Authorities of the system, read once. `SSL_CERT_FILE` and `SSL_CERT_DIR` name others.
pub static SYSTEM: LazyLock<Vec<CertificateDer<'static>>> = LazyLock::new(|| {
    let all = rustls_native_certs::load_native_certs().certs.into_iter();
    all.filter(|certificate| RootCertStore::empty().add(certificate.clone()).is_ok()).collect()
});

/// TLS settings for one cluster.
#[derive(Debug, Clone)]
pub struct TlsSettings {
    /// Accepted server certificates.
    pub trust: Trust,
    /// Sent to servers that request a client certificate.
    pub client_certificate: Option<ClientCertificate>,
    /// Name that server certificates must contain instead of the host of the address. Brokers are usually registered by
    /// IP address, while their certificates contain a name.
    pub server_name: Option<String>,
}

/// Accepted server certificates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Trust {
    /// Certificates in this PEM file, and those issued by a CA in it.
    AuthorityFile(PathBuf),
    /// Certificates issued by the authorities of the system, or those of `SSL_CERT_FILE` and `SSL_CERT_DIR`.
    System,
    /// Any certificate: encrypts, but does not authenticate the server. For test clusters.
    AnyCertificateInsecure,
}

/// Client certificate and its key, as PEM files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientCertificate {
    /// Certificate chain, the client's own certificate first.
    pub chain: PathBuf,
    pub key: PathBuf,
}

/// Loaded TLS settings. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Connector {
    connector: TlsConnector,
    server_name: Option<ServerName<'static>>,
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connector").field("server_name", &self.server_name).finish_non_exhaustive()
    }
}

impl Connector {
    /// Reads the files and builds the configuration. Offers `protocols` by ALPN, in order of preference.
    pub(crate) fn new(settings: &TlsSettings, protocols: &[&str]) -> Result<Self, Error> {
        let provider = causeway_host::crypto_provider();
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| fault("protocol versions", error))?;
        let verifier = match &settings.trust {
            Trust::AuthorityFile(path) => {
                Verifier::new(certificates(path)?).map_err(|error| file(path, in_words(&error)))?
            }
            Trust::System => {
                Verifier::new(SYSTEM.clone()).map_err(|error| fault("authorities of the system", error))?
            }
            Trust::AnyCertificateInsecure => Verifier::accepting_any(),
        };
        let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match &settings.client_certificate {
            None => builder.with_no_client_auth(),
            Some(client) => {
                let key = private_key(&client.key)?;
                let identity = client_identity(certificates(&client.chain)?, key);
                builder.with_client_cert_resolver(identity.map_err(|error| file(&client.chain, in_words(&error)))?)
            }
        };
        config.alpn_protocols = protocols.iter().map(|protocol| protocol.as_bytes().to_vec()).collect();
        let server_name = match &settings.server_name {
            None => None,
            Some(name) => Some(ServerName::try_from(name.clone()).map_err(|error| fault(name, error))?),
        };
        Ok(Self { connector: TlsConnector::from(Arc::new(config)), server_name })
    }

    /// Performs the handshake on a new connection to `address` (`host:port`).
    pub(crate) async fn connect(&self, address: &str, stream: TcpStream) -> Result<TlsStream<TcpStream>, Error> {
        let name = match &self.server_name {
            Some(name) => name.clone(),
            None => {
                let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
                let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
                ServerName::try_from(host).map_err(|error| fault(address, error))?
            }
        };
        self.connector.connect(name, stream).await.map_err(|error| fault(address, explain(&error)))
    }
}

fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, Error> {
    PrivateKeyDer::from_pem_file(path).map_err(|error| match error {
        pem::Error::Io(_) => file(path, error),
        _ => file(path, "holds no key in PEM without a password; `openssl pkey` removes a password"),
    })
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_file_iter(path).map_err(|error| file(path, error))?.collect();
    let found = found.map_err(|error| file(path, error))?;
    if found.is_empty() { Err(file(path, "holds no certificate")) } else { Ok(found) }
}

fn file(path: &Path, reason: impl ToString) -> Error {
    fault(&path.display().to_string(), reason)
}

fn fault(address: &str, reason: impl ToString) -> Error {
    Error::Tls { address: address.to_owned(), reason: reason.to_string() }
}
