//! Mutual TLS 1.3 between nodes: trusted authorities, own certificate, and reloading both at runtime.
//!
//! The crypto provider is passed explicitly, so nothing depends on a process-wide default. There is no session
//! resumption: every connection needs a full handshake, so replaced and expired certificates take effect with the next
//! one.

use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::SystemTime;

use causeway_core::name::Name;
use causeway_host::Socket;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WebPkiServerVerifier, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ParsedCertificate, VerifierBuilderError, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{ClientConfig, DigitallySignedStruct, Error as RustlsError, RootCertStore, ServerConfig, SignatureScheme};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::certificate::{CertificateInfo, CertificateProblem, certificate_name, server_name};
use super::error::ConnectionError;
use super::pem::{TlsFileError, certificates, key};
use super::socket::{Stream, linger};

/// Paths of a node's certificates and key, in PEM format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    /// Trusted authorities.
    pub authorities: PathBuf,
    /// Certificate chain, starting with the node's certificate.
    pub chain: PathBuf,
    /// Private key of the node. Only accessible to its owner.
    pub key: PathBuf,
}

/// Expiry of certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Expiry {
    /// Expiry of the node's certificate.
    pub certificate: SystemTime,
    /// Earliest expiry of an authority.
    pub authorities: SystemTime,
}

/// Certificates and key of a node, ready for handshakes.
pub struct Tls {
    files: TlsFiles,
    name: Name,
    active: RwLock<Arc<Active>>,
}

struct Active {
    acceptor: TlsAcceptor,
    /// For a peer with a known name, which is verified during the TLS handshake.
    to_known: TlsConnector,
    /// For a peer with an unknown name. The name in its hello is compared with its certificate.
    to_unknown: TlsConnector,
    expiry: Expiry,
}

impl Tls {
    /// Reads the files, and verifies that other nodes would accept the certificate.
    pub fn load(files: TlsFiles, name: Name) -> Result<Self, TlsFileError> {
        let active = RwLock::new(Arc::new(Active::load(&files, &name)?));
        Ok(Self { files, name, active })
    }

    /// Reads the files again. Existing connections continue, new ones use the new certificates. After an error, the
    /// previous ones stay in use. Blocks for reading the files.
    pub fn reload(&self) -> Result<(), TlsFileError> {
        let new = Arc::new(Active::load(&self.files, &self.name)?);
        *self.active.write().unwrap_or_else(PoisonError::into_inner) = new;
        Ok(())
    }

    /// Expiry of the certificates in use.
    #[must_use]
    pub fn expiry(&self) -> Expiry {
        self.active().expiry
    }

    /// The name for which the certificate was verified.
    pub(crate) fn name(&self) -> &Name {
        &self.name
    }

    fn active(&self) -> Arc<Active> {
        Arc::clone(&self.active.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Performs the handshake as the client.
    pub(crate) async fn connect(
        &self,
        tcp: Socket,
        to: Option<&Name>,
    ) -> Result<(Stream, CertificateInfo), ConnectionError> {
        let active = self.active();
        let (connector, name) = match to {
            Some(name) => (&active.to_known, server_name(name)),
            None => (&active.to_unknown, server_name(&self.name)),
        };
        let Some(name) = name else {
            return Err(ConnectionError::UnusableName { name: to.unwrap_or(&self.name).clone() });
        };
        let stream = connector.connect(name, tcp).await?;
        let certificate_info = certificate_info(stream.get_ref().1.peer_certificates())?;
        Ok((Box::new(stream), certificate_info))
    }

    /// Performs the handshake as the server.
    pub(crate) async fn accept(&self, tcp: Socket) -> Result<(Stream, CertificateInfo), ConnectionError> {
        let active = self.active();
        match active.acceptor.accept(tcp).into_fallible().await {
            Ok(stream) => {
                let certificate_info = certificate_info(stream.get_ref().1.peer_certificates())?;
                Ok((Box::new(stream), certificate_info))
            }
            Err((error, tcp)) => {
                linger(tcp).await;
                Err(error.into())
            }
        }
    }
}

/// Shows neither key nor certificates, only their files.
impl fmt::Debug for Tls {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { files, name, .. } = self;
        formatter.debug_struct("Tls").field("files", files).field("name", name).finish_non_exhaustive()
    }
}

fn certificate_info(shown: Option<&[CertificateDer<'_>]>) -> Result<CertificateInfo, ConnectionError> {
    let first = shown.and_then(<[_]>::first).ok_or(ConnectionError::Certificate(CertificateProblem::Missing))?;
    CertificateInfo::read(first).map_err(ConnectionError::Certificate)
}

impl Active {
    fn load(files: &TlsFiles, name: &Name) -> Result<Self, TlsFileError> {
        let provider = causeway_host::crypto_provider();
        let problem = |problem| TlsFileError::Certificate { path: files.chain.clone(), problem };
        let (roots, authorities) = authorities(files)?;
        let chain = certificates(&files.chain)?;
        let key = key(&files.key)?;
        let (own, between) = chain.split_first().ok_or_else(|| problem(CertificateProblem::Missing))?;
        let certificate_info = CertificateInfo::read(own).map_err(problem)?;
        let expected = server_name(name).filter(|_| certificate_info.is_for(name));
        let Some(expected) = expected else {
            return Err(TlsFileError::OtherName { path: files.chain.clone(), expected: certificate_name(name) });
        };
        let unusable = |error: VerifierBuilderError| TlsFileError::malformed(&files.authorities, error);
        let servers = WebPkiServerVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider));
        let servers = servers.build().map_err(unusable)?;
        let clients = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider));
        let clients = clients.build().map_err(unusable)?;
        // Verifies the certificate as the other nodes will do, as a server and as a client.
        let now = UnixTime::now();
        let refused = |error| problem(problem_of(&error));
        servers.verify_server_cert(own, between, &expected, &[], now).map_err(refused)?;
        clients.verify_client_cert(own, between, now).map_err(refused)?;

        let expiry = Expiry { certificate: certificate_info.expires_at, authorities };
        let unknown =
            Arc::new(AnyNodeVerifier { servers: Arc::clone(&servers), roots, provider: Arc::clone(&provider) });
        let acceptor = server(&provider, clients, &chain, &key).map_err(|error| own_fault(files, &error))?;
        let to_known = client(&provider, servers, &chain, &key).map_err(|error| own_fault(files, &error))?;
        let to_unknown = client(&provider, unknown, &chain, &key).map_err(|error| own_fault(files, &error))?;
        Ok(Self { acceptor, to_known, to_unknown, expiry })
    }
}

/// The trusted authorities and their earliest expiry.
fn authorities(files: &TlsFiles) -> Result<(Arc<RootCertStore>, SystemTime), TlsFileError> {
    let path = &files.authorities;
    let mut roots = RootCertStore::empty();
    let mut first_end = None;
    for certificate in certificates(path)? {
        let end = CertificateInfo::read(&certificate).map_err(|error| TlsFileError::malformed(path, error))?.expires_at;
        first_end = Some(first_end.map_or(end, |first: SystemTime| first.min(end)));
        roots.add(certificate).map_err(|error| TlsFileError::malformed(path, error))?;
    }
    let first_end = first_end.ok_or_else(|| TlsFileError::malformed(path, "contains no certificate"))?;
    Ok((Arc::new(roots), first_end))
}

fn server(
    provider: &Arc<CryptoProvider>,
    clients: Arc<dyn ClientCertVerifier>,
    chain: &[CertificateDer<'static>],
    key: &PrivateKeyDer<'static>,
) -> Result<TlsAcceptor, RustlsError> {
    let builder = ServerConfig::builder_with_provider(Arc::clone(provider)).with_protocol_versions(&[&TLS13])?;
    let builder = builder.with_client_cert_verifier(clients);
    let mut config = builder.with_single_cert(chain.to_vec(), key.clone_key())?;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

fn client(
    provider: &Arc<CryptoProvider>,
    servers: Arc<dyn ServerCertVerifier>,
    chain: &[CertificateDer<'static>],
    key: &PrivateKeyDer<'static>,
) -> Result<TlsConnector, RustlsError> {
    let builder = ClientConfig::builder_with_provider(Arc::clone(provider)).with_protocol_versions(&[&TLS13])?;
    let builder = builder.dangerous().with_custom_certificate_verifier(servers);
    let mut config = builder.with_client_auth_cert(chain.to_vec(), key.clone_key())?;
    config.resumption = Resumption::disabled();
    // Unnecessary, because the other side has a single certificate. It would also reveal the name of the node.
    config.enable_sni = false;
    Ok(TlsConnector::from(Arc::new(config)))
}

fn own_fault(files: &TlsFiles, error: &RustlsError) -> TlsFileError {
    match error {
        RustlsError::InconsistentKeys(_) => TlsFileError::KeyMismatch { path: files.key.clone() },
        other => TlsFileError::malformed(&files.key, other),
    }
}

fn problem_of(error: &RustlsError) -> CertificateProblem {
    match error {
        RustlsError::InvalidCertificate(problem) => problem.into(),
        other => CertificateProblem::Unusable { reason: other.to_string() },
    }
}

/// Accepts every server certificate signed by a trusted authority, regardless of its name.
#[derive(Debug)]
struct AnyNodeVerifier {
    servers: Arc<WebPkiServerVerifier>,
    roots: Arc<RootCertStore>,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for AnyNodeVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, RustlsError> {
        let certificate = ParsedCertificate::try_from(end_entity)?;
        let algorithms = self.provider.signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&certificate, &self.roots, intermediates, now, algorithms)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, RustlsError> {
        self.servers.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, RustlsError> {
        self.servers.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.servers.supported_verify_schemes()
    }
}
