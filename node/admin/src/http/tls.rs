//! TLS certificates of the API and of its users. All files are reloaded while the node runs.

use std::any::Any;
use std::fmt;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use actix_tls::accept::rustls_0_23::TlsStream;
use actix_web::dev::Extensions;
use actix_web::rt::net::TcpStream;
use causeway_certs::certificate;
use causeway_cluster::transport::{TlsFileError, certificates, key};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::version::{TLS12, TLS13};
use rustls::{DigitallySignedStruct, DistinguishedName, RootCertStore, ServerConfig, SignatureScheme};

use crate::http::auth::CertifiedUser;
use crate::settings::HttpTls;

/// Maximum age of a file's contents when a client connects.
const FRESH: Duration = Duration::from_secs(60);

/// Certificate of the server, and verification of clients' certificates.
#[derive(Debug)]
pub struct Certificate {
    shown: Fresh<Arc<CertifiedKey>>,
    clients: Option<Fresh<Arc<dyn ClientCertVerifier>>>,
}

impl Certificate {
    /// Reads the files.
    ///
    /// # Errors
    /// [`TlsFileError`], which names the file.
    pub fn load(files: &HttpTls) -> Result<Self, TlsFileError> {
        let HttpTls { certificate_file, key_file, client_authority_file } = files.clone();
        let shown = Fresh::new(move || read(&certificate_file, &key_file))?;
        let clients = client_authority_file.map(|file| Fresh::new(move || clients_of(&file))).transpose()?;
        Ok(Self { shown, clients })
    }

    /// Creates a configuration for TLS 1.2 and 1.3.
    ///
    /// # Errors
    /// [`rustls::Error`] if the cryptography does not support these versions.
    pub fn into_server(self) -> Result<ServerConfig, rustls::Error> {
        let Self { shown, clients } = self;
        let versions = ServerConfig::builder_with_provider(causeway_host::crypto_provider());
        let versions = versions.with_protocol_versions(&[&TLS13, &TLS12])?;
        let clients: Arc<dyn ClientCertVerifier> = match clients {
            Some(clients) => Arc::new(clients),
            None => WebPkiClientVerifier::no_client_auth(),
        };
        let mut config = versions.with_client_cert_verifier(clients).with_cert_resolver(Arc::new(shown));
        // Disables resumption: a resumed session would not ask for the client's certificate again, even after its
        // expiry.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(config)
    }
}

/// Contents of files, reloaded when older than [`FRESH`].
struct Fresh<T> {
    read: Box<dyn Fn() -> Result<T, TlsFileError> + Send + Sync>,
    latest: Mutex<(T, Instant)>,
}

impl<T> fmt::Debug for Fresh<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Fresh(..)")
    }
}

impl<T: Clone> Fresh<T> {
    fn new(read: impl Fn() -> Result<T, TlsFileError> + Send + Sync + 'static) -> Result<Self, TlsFileError> {
        let latest = Mutex::new((read()?, Instant::now()));
        Ok(Self { read: Box::new(read), latest })
    }

    /// Latest contents. If the files cannot be read, the previous ones remain in use.
    fn latest(&self) -> T {
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        if latest.1.elapsed() > FRESH {
            latest.1 = Instant::now();
            match (self.read)() {
                Ok(read) => latest.0 = read,
                Err(error) => {
                    tracing::warn!(%error, "failed to read a TLS file again; its previous contents stay in use")
                }
            }
        }
        latest.0.clone()
    }
}

fn read(certificate_file: &Path, key_file: &Path) -> Result<Arc<CertifiedKey>, TlsFileError> {
    let (chain, key) = (certificates(certificate_file)?, key(key_file)?);
    let certified = CertifiedKey::from_der(chain, key, &causeway_host::crypto_provider());
    certified.map(Arc::new).map_err(|_| TlsFileError::KeyMismatch { path: key_file.to_owned() })
}

/// Accepts certificates signed by these authorities, and clients without a certificate.
fn clients_of(file: &Path) -> Result<Arc<dyn ClientCertVerifier>, TlsFileError> {
    let unusable = |reason: String| TlsFileError::Malformed { path: file.to_owned(), reason };
    let mut authorities = RootCertStore::empty();
    for authority in certificates(file)? {
        authorities.add(authority).map_err(|error| unusable(error.to_string()))?;
    }
    let provider = causeway_host::crypto_provider();
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(authorities), provider);
    verifier.allow_unauthenticated().build().map_err(|error| unusable(error.to_string()))
}

/// Stores the user named by the client's certificate with the connection.
pub(crate) fn note_user(connection: &dyn Any, known: &mut Extensions) {
    let Some(stream) = connection.downcast_ref::<TlsStream<TcpStream>>() else { return };
    let (_, session) = stream.get_ref();
    let shown = session.peer_certificates().and_then(<[_]>::first);
    let Some(shown) = shown.and_then(|shown| certificate::Certificate::parse(shown).ok()) else { return };
    if let Some(name) = shown.user() {
        known.insert(CertifiedUser { name, until: shown.not_after });
    }
}

impl ResolvesServerCert for Fresh<Arc<CertifiedKey>> {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.latest())
    }
}

/// Uses the latest authorities.
impl ClientCertVerifier for Fresh<Arc<dyn ClientCertVerifier>> {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    /// Without hints, clients send the certificate that they have. The authorities may change while a reference is
    /// held.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        shown: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.latest().verify_client_cert(shown, between, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.latest().verify_tls12_signature(message, shown, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.latest().verify_tls13_signature(message, shown, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.latest().supported_verify_schemes()
    }
}
