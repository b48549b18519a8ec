//! Verifies a server by an authority, or by a pin: its own certificate among the trusted ones.
//!
//! Apache's TLS guide makes certificates of X.509 version 1, which name no host and which rustls cannot read. A pin
//! replaces only the chain. The dates, the names if there are any, and the proof of the key are still checked.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, DigitallySignedStruct, Error, InconsistentKeys, RootCertStore, SignatureScheme};
use x509_parser::asn1_rs::Any;
use x509_parser::prelude::{FromDer as _, X509Certificate, X509Version};

use super::words::NeedsPin;

/// Decides which servers are trusted.
#[derive(Debug)]
pub struct Verifier {
    /// `None` accepts every certificate whose key the server holds.
    trusted: Option<Trusted>,
    algorithms: WebPkiSupportedAlgorithms,
}

#[derive(Debug)]
struct Trusted {
    authorities: RootCertStore,
    pins: Vec<CertificateDer<'static>>,
}

impl Verifier {
    /// Trusts servers that show one of these certificates, or one that an authority among them has signed.
    pub fn new(certificates: Vec<CertificateDer<'static>>) -> Result<Self, Error> {
        let mut authorities = RootCertStore::empty();
        for certificate in &certificates {
            // The key of a server that an authority has signed must not vouch for other servers.
            if !parse(certificate).is_ok_and(|parsed| !parsed.is_ca() && parsed.issuer() != parsed.subject()) {
                authorities.add(certificate.clone())?;
            }
        }
        Ok(Self { trusted: Some(Trusted { authorities, pins: certificates }), ..Self::accepting_any() })
    }

    pub(super) fn accepting_any() -> Self {
        Self { trusted: None, algorithms: causeway_host::crypto_provider().signature_verification_algorithms }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(Trusted { authorities, pins }) = &self.trusted else { return Ok(ServerCertVerified::assertion()) };
        let parsed = parse(certificate)?;
        let has_names = !matches!(parsed.subject_alternative_name(), Ok(None));
        if pins.iter().any(|pin| pin == certificate) {
            verify_dates(&parsed, now)?;
        } else if parsed.version() == X509Version::V1 {
            return Err(NeedsPin("the server's certificate is of X.509 version 1").into());
        } else if parsed.is_ca() {
            return Err(NeedsPin("the server shows the certificate of an authority as its own").into());
        } else if !has_names {
            return Err(NeedsPin("the server's certificate has no alternative name").into());
        } else {
            let (own, algorithms) = (ParsedCertificate::try_from(certificate)?, self.algorithms.all);
            verify_server_cert_signed_by_trust_anchor(&own, authorities, intermediates, now, algorithms)?;
        }
        if has_names {
            verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(certificate).is_ok() {
            return rustls::crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms);
        }
        let parsed = parse(certificate)?;
        let key = parsed.public_key();
        let kind = contents(contents(key.raw)?)?;
        // In TLS 1.2 a scheme leaves the curve open.
        let schemes = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signature.scheme);
        let mut algorithms = schemes.flat_map(|(_, algorithms)| *algorithms);
        let algorithm = algorithms.find(|algorithm| *algorithm.public_key_alg_id() == *kind);
        algorithm
            .and_then(|found| found.verify_signature(&key.subject_public_key.data, message, signature.signature()).ok())
            .map(|()| HandshakeSignatureValid::assertion())
            .ok_or_else(|| CertificateError::BadSignature.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let parsed = parse(certificate)?;
        verify_tls13_signature_with_raw_key(message, &parsed.public_key().raw.into(), signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// A client's certificate of any X.509 version, with its key.
pub fn client_identity(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<Arc<SingleCertAndKey>, Error> {
    let key = causeway_host::crypto_provider().key_provider.load_private_key(key)?;
    let own = parse(chain.first().ok_or(Error::NoCertificatesPresented)?)?.public_key().raw.to_vec();
    if key.public_key().is_some_and(|public| *public != *own) {
        return Err(InconsistentKeys::KeyMismatch.into());
    }
    Ok(Arc::new(CertifiedKey::new(chain, key).into()))
}

fn parse(certificate: &[u8]) -> Result<X509Certificate<'_>, CertificateError> {
    X509Certificate::from_der(certificate).map(|(_, parsed)| parsed).map_err(|_| CertificateError::BadEncoding)
}

/// The first element in DER, without its tag and length.
fn contents(der: &[u8]) -> Result<&[u8], CertificateError> {
    Any::from_der(der).map(|(_, element)| element.data).map_err(|_| CertificateError::BadEncoding)
}

fn verify_dates(certificate: &X509Certificate<'_>, now: UnixTime) -> Result<(), CertificateError> {
    match i64::try_from(now.as_secs()).unwrap_or(i64::MAX) {
        now if now < certificate.validity().not_before.timestamp() => Err(CertificateError::NotValidYet),
        now if now > certificate.validity().not_after.timestamp() => Err(CertificateError::Expired),
        _ => Ok(()),
    }
}
